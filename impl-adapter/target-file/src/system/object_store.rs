//! The key `s3-bucket`, which makes a role an S3-compatible object store. The key only supplies defaults for other
//! keys, so the store runs like any other role.
//!
//! The server is SeaweedFS. The MinIO of conda-forge accepts a write with `If-Match` to an object that does not exist,
//! which would make correct locks fail.

use super::document::{Document, Keys};
use super::errors::{KeyErrors, invalid, table_of};
use super::{Role, Topology};
use crate::disturbances::{DISK_SPACE, call_error};
use schism::Nemesis;
use schism_core::fault::{FaultKind, HostFault};
use toml::Value;

pub(super) const KEY: &str = "s3-bucket";
pub(super) const PROGRAM: &str = "weed";
pub(super) const INSTALLATION: &str = "conda install -c conda-forge seaweedfs";
const PORT: i64 = 8333;

/// The parts of the server reach each other on the loopback interface, which no partition cuts.
const START: &str = "weed server -dir={dir} -ip=127.0.0.1 -ip.bind=0.0.0.0 -s3 -s3.port={port} -s3.port.iceberg=0 \
    -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=64 -volume.minFreeSpace=0 -volume.preStopSeconds=0";
/// In its first 15 s, the server can delay a write by more than the timeout of a client.
const WARM_UP_SECONDS: u32 = 16;

/// The faults of a process, its clock or its disk. They never hit the store, which stands for a managed service.
/// SeaweedFS does not sync its writes, and guards conditional writes with a lock that expires.
const LOCAL_FAULTS: [FaultKind; 10] = [
    FaultKind::Crashes,
    FaultKind::PowerLoss,
    FaultKind::Stops,
    FaultKind::Pauses,
    FaultKind::Hurry,
    FaultKind::Slowness,
    FaultKind::DiskErrors,
    FaultKind::Clocks,
    FaultKind::DiskLies,
    FaultKind::Damage,
];

/// The rule of S3, without dots.
fn is_bucket_name(name: &str) -> bool {
    (3..=63).contains(&name.len())
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && name.trim_matches('-') == name
}

impl Document {
    /// If a role is a store, gives all programs its variables, and lets the other roles wait for it.
    pub(super) fn connect_object_store(&mut self) {
        let names = self.keys.values.keys();
        let names = names.filter_map(|path| path.strip_prefix("roles.")?.strip_suffix('.'));
        let (stores, others): (Vec<String>, Vec<String>) = names
            .filter(|name| !name.contains('.'))
            .map(str::to_owned)
            .partition(|name| self.keys.is_set(&(table_of(name) + KEY)));
        let Some(store) = stores.first() else { return };
        if let Some(second) = stores.get(1) {
            let text = format!("`{store}` is an object store already, and a system can have one");
            self.errors.add(invalid(KEY, text).within(&table_of(second)));
        }
        let values = &mut self.keys.values;
        let own = |key: &str| values.get(&(table_of(store) + key));
        let port = own("port").and_then(Value::as_integer).unwrap_or(PORT);
        let bucket = own(KEY).and_then(Value::as_str).unwrap_or_default().to_owned();
        for (name, value) in [
            ("AWS_ENDPOINT_URL", &*format!("http://{store}:{port}")),
            ("AWS_ACCESS_KEY_ID", "schism-access-key"),
            ("AWS_SECRET_ACCESS_KEY", "schism-secret-key"),
            ("AWS_REGION", "us-east-1"),
            ("AWS_DEFAULT_REGION", "us-east-1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            // The crate `object_store` reads these two.
            ("AWS_BUCKET", &bucket),
            ("AWS_ALLOW_HTTP", "true"),
        ] {
            values.entry(format!("env.{name}")).or_insert(value.into());
        }
        for other in others {
            let after = values.entry(table_of(&other) + "after").or_insert("".into());
            let earlier = after.as_str().unwrap_or_default();
            if !earlier.split([' ', ',']).any(|name| name == store) {
                *after = format!("{earlier} {store}").trim().into();
            }
        }
    }
}

/// The keys of the store. Those of the top level describe the user's programs, so it inherits only `path` and the
/// credentials.
pub(super) fn keys_of_store(top: &Keys, own: &Keys, table: &str, errors: &mut KeyErrors) -> Keys {
    let bucket = own.values.get(KEY).and_then(Value::as_str).unwrap_or_default();
    if !is_bucket_name(bucket) {
        let text = format!("expected 3 to 63 lowercase letters, digits and `-`, found {bucket:?}");
        errors.add(invalid(KEY, text).within(table));
    }
    let mut own = own.clone();
    for key in ["nodes", "once", "image", "network-of"] {
        if own.is_set(key) && own.values[key] != Value::Integer(1) {
            errors.add(invalid(key, "an object store is one node that runs `weed`").within(table));
            own.remove("", key);
        }
    }
    // The address in the variables needs a fixed port.
    own.values.retain(|key, value| key != "port" || value.is_integer());
    let mut defaults = top.clone();
    defaults.values.retain(|key, _| {
        matches!(key, "path" | "env.AWS_ACCESS_KEY_ID" | "env.AWS_SECRET_ACCESS_KEY")
    });
    let bucket = if is_bucket_name(bucket) { bucket } else { "invalid" };
    let create =
        format!("echo s3.bucket.create -name {bucket} | weed shell -master=127.0.0.1:9333");
    let built_in = [
        ("port", Value::from(PORT)),
        ("start", START.into()),
        ("setup", format!("sh -c 'sleep {WARM_UP_SECONDS}; {create}'").into()),
        // This also creates the volumes of the bucket, so that no case has to.
        ("ready", format!("http://{{host}}:9333/dir/assign?collection={bucket}").into()),
    ];
    defaults.values.extend(built_in.map(|(key, value)| (key.to_owned(), value)));
    defaults.overridden_by(&own)
}

impl Topology {
    pub(super) fn object_store(&self) -> Option<&Role> {
        self.roles.iter().find(|role| role.spec.source.keys.s3_bucket.is_some())
    }

    /// The names of the roles that have nodes and are not the store.
    fn roles_beside(&self, store: &Role) -> Vec<&str> {
        let others = self.roles.iter().filter(|it| it.name != store.name && !it.numbers.is_empty());
        others.map(|role| &*role.name).collect()
    }

    /// Limits the local faults that name no role to the roles other than the store.
    pub(super) fn exempt_object_store(&self, mut claim: Nemesis) -> Nemesis {
        let Some(store) = self.object_store() else { return claim };
        for kind in LOCAL_FAULTS {
            if claim.includes(kind) && claim.roles(kind).next().is_none() {
                claim = match &self.roles_beside(store)[..] {
                    [] => claim.without(kind),
                    others => others.iter().fold(claim, |claim, role| claim.only_of(role, kind)),
                };
            }
        }
        claim
    }

    /// Refuses a fault model under which the store itself could lose writes or exit.
    pub(super) fn verify_faults_of_store(&self, claim: &Nemesis) -> Result<(), String> {
        let Some(store) = self.object_store() else { return Ok(()) };
        let name = &store.name;
        let hits_store = |kind: &FaultKind| {
            claim.includes(*kind)
                && (claim.roles(*kind).next().is_none() || claim.roles(*kind).any(|it| it == name))
        };
        if let Some(word) = LOCAL_FAULTS.into_iter().find(hits_store).map(FaultKind::word) {
            let advice = match self.roles_beside(store).first() {
                Some(other) => format!("name another role, as in `{word} of {other}`"),
                None => "remove that word".to_owned(),
            };
            return Err(format!("`{word}` must not hit the object store `{name}`; {advice}"));
        }
        let is_local = |word: &&str| {
            HostFault::parse(word).is_some_and(HostFault::may_end_program)
                || call_error(word).is_some()
                || *word == DISK_SPACE
        };
        match claim.disturbances().iter().map(|it| &*it.name).find(is_local) {
            Some(word) => Err(format!(
                "`{word}` cannot be limited to roles, and the object store `{name}` does not tolerate it"
            )),
            None => Ok(()),
        }
    }
}
