//! Classifies each key of the Compose schema that the translation does not honour, so that none is dropped silently.
//! The honoured keys are the fields of the types in `project.rs`.

use super::project::Others;
use serde_json::Value;

/// The treatment of a key that is not honoured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Treatment {
    /// The programs behave in the same way without it.
    Harmless,
    /// The system runs without it, and the report names it.
    LeftOut,
    /// It is an error.
    Refused,
}

use Treatment::{Harmless, LeftOut, Refused};

/// The keys of one kind of object in a Compose file.
pub(super) struct Level {
    /// Comes before the name of a key in messages.
    pub prefix: &'static str,
    /// Each text lists keys. `KEY=VALUE` applies only to that value, or to its beginning if it ends with a colon, and
    /// takes precedence over `KEY`.
    pub rows: &'static [(Treatment, &'static str)],
    /// For keys that a later schema adds. A level that has ever accepted them must not refuse them.
    pub unknown: Treatment,
}

/// Compose resolves `include`, so only handwritten JSON still has it. `models` matters only if a service uses one.
pub(super) const PROJECT: Level = Level {
    prefix: "",
    rows: &[(Harmless, "models version"), (LeftOut, "include")],
    unknown: LeftOut,
};

/// A system call that needs a missing privilege or device is reported when it happens. Compose resolves `env_file` and
/// `extends`, so only JSON files still have them.
pub(super) const SERVICE: Level = Level {
    prefix: "",
    rows: &[
        (
            Harmless,
            "annotations attach develop isolation label_file labels logging profiles pull_policy pull_refresh_after",
        ),
        (
            LeftOut,
            "blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count cpu_percent cpu_period cpu_quota \
             cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset device_cgroup_rules devices dns dns_opt dns_search \
             domainname env_file external_links gpus group_add ipc mac_address mem_limit mem_reservation \
             mem_swappiness memswap_limit oom_kill_disable oom_score_adj pid pids_limit privileged runtime \
             security_opt shm_size storage_opt sysctls tty ulimits userns_mode uts",
        ),
        (
            Refused,
            "credential_spec extends ipc=service: models pid=service: post_start pre_stop provider use_api_socket",
        ),
    ],
    unknown: Refused,
};

/// On a single host, `mode: global` means one container. The name of a service resolves to the addresses of its
/// replicas, as with `endpoint_mode: dnsrr`. Only Swarm reads the other harmless keys.
pub(super) const DEPLOY: Level = Level {
    prefix: "deploy.",
    rows: &[
        (
            Harmless,
            "endpoint_mode=dnsrr labels mode=global mode=replicated placement rollback_config update_config",
        ),
        (LeftOut, "endpoint_mode mode resources"),
    ],
    unknown: Refused,
};

/// The specification defines both keys, but Compose ignores them; see `getRestartPolicy` in its `pkg/compose/create.go`.
pub(super) const RESTART_POLICY: Level = Level {
    prefix: "deploy.restart_policy.",
    rows: &[(LeftOut, "delay window")],
    unknown: LeftOut,
};

/// `restart` applies only to commands such as `docker compose restart`, and not to a crash.
pub(super) const DEPENDENCY: Level =
    Level { prefix: "depends_on.", rows: &[(Harmless, "restart")], unknown: LeftOut };

pub(super) const HEALTH_CHECK: Level =
    Level { prefix: "healthcheck.", rows: &[], unknown: LeftOut };

pub(super) const PORT: Level =
    Level { prefix: "ports.", rows: &[(Harmless, "app_protocol mode name")], unknown: Refused };

/// An entry in the `networks` of a service. A container has one interface, so priorities decide nothing.
pub(super) const ATTACHMENT: Level = Level {
    prefix: "networks.",
    rows: &[
        (Harmless, "gw_priority priority"),
        (LeftOut, "driver_opts interface_name ipv6_address link_local_ips mac_address"),
    ],
    unknown: Refused,
};

/// An entry in the top-level `networks`.
pub(super) const NETWORK: Level = Level {
    prefix: "",
    rows: &[
        (Harmless, "attachable driver=bridge enable_ipv4=true labels"),
        (LeftOut, "driver driver_opts enable_ipv4=false enable_ipv6 external internal ipam"),
    ],
    unknown: LeftOut,
};

/// An entry in the `volumes` of a service. `image` belongs to a type of mount that is refused.
pub(super) const MOUNT: Level =
    Level { prefix: "volumes.", rows: &[(Harmless, "consistency image")], unknown: LeftOut };

pub(super) const BIND_OPTIONS: Level = Level {
    prefix: "volumes.bind.",
    rows: &[
        (Harmless, "propagation=private propagation=rprivate recursive=enabled selinux"),
        (LeftOut, "propagation recursive"),
    ],
    unknown: LeftOut,
};

pub(super) const VOLUME_OPTIONS: Level = Level {
    prefix: "volumes.volume.",
    rows: &[(Harmless, "labels"), (Refused, "subpath")],
    unknown: Refused,
};

pub(super) const TMPFS_OPTIONS: Level =
    Level { prefix: "volumes.tmpfs.", rows: &[(LeftOut, "mode size")], unknown: LeftOut };

/// An entry in the top-level `volumes`.
pub(super) const VOLUME: Level = Level {
    prefix: "volumes.",
    rows: &[(Harmless, "driver=local labels"), (LeftOut, "driver driver_opts external")],
    unknown: LeftOut,
};

/// An entry in the `secrets` of a service.
pub(super) const SECRET_GRANT: Level = Level { prefix: "secrets.", rows: &[], unknown: LeftOut };
pub(super) const CONFIG_GRANT: Level = Level { prefix: "configs.", ..SECRET_GRANT };

/// An entry in the top-level `secrets`.
pub(super) const SECRET: Level = Level {
    prefix: "secrets.",
    rows: &[(Harmless, "labels"), (Refused, "driver driver_opts external template_driver")],
    unknown: Refused,
};
pub(super) const CONFIG: Level = Level { prefix: "configs.", ..SECRET };

/// Whether a value differs from the defaults that Compose prints.
pub(super) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(entries) => entries.values().any(is_set),
        _ => true,
    }
}

impl Level {
    fn entries(&self) -> impl Iterator<Item = (Treatment, &'static str)> {
        let rows = self.rows.iter();
        rows.flat_map(|&(treatment, keys)| keys.split_whitespace().map(move |key| (treatment, key)))
    }

    /// The treatment of a key, and its name in a message. The name has a value only if the table has that value, since
    /// others can be secret.
    fn classify(&self, key: &str, value: &Value) -> (Treatment, String) {
        let name = format!("{}{}", self.prefix, key.escape_debug());
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let by_value = self.entries().find_map(|(treatment, entry)| {
            let wanted = entry.strip_prefix(key)?.strip_prefix('=')?;
            let matches = text == wanted || (wanted.ends_with(':') && text.starts_with(wanted));
            matches.then(|| (treatment, format!("{name}: {wanted}")))
        });
        by_value.unwrap_or_else(|| {
            if !is_set(value) || key.starts_with("x-") {
                return (Harmless, name);
            }
            let row = self.entries().find(|(_, entry)| *entry == key);
            (row.map_or(self.unknown, |(treatment, _)| treatment), name)
        })
    }

    /// The names of the keys of an object that get this treatment.
    pub(super) fn select(&self, object: &Others, wanted: Treatment) -> Vec<String> {
        let all = object.iter().map(|(key, value)| self.classify(key, value));
        all.filter(|(treatment, _)| *treatment == wanted).map(|(_, name)| name).collect()
    }
}
