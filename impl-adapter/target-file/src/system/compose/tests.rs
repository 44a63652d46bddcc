//! Tests of the roles that the services of a Compose file become.

use super::reader::parse_project;
use super::*;
use serde_json::{Value, json};

fn read_services(services: &Value) -> Result<Translation, String> {
    let project = parse_project(json!({ "name": "shop", "services": services }))?;
    let found = translate(&project, Path::new("/nowhere"));
    found
        .and_then(|found| found.errors.clone().finish(found))
        .map_err(|it| schism::Error::from(it).to_string())
}

#[test]
fn services_become_roles() {
    let found = read_services(&json!({
        "my_db": {
            "image": "postgres:17", "environment": { "A": "{id}", "UNSET": null }, "user": "70:71", "mem_limit": "1g",
            "healthcheck": { "test": ["CMD-SHELL", "pg_isready || exit 1"] }, "stop_grace_period": "1m30s",
            "ports": [{ "target": 5432, "protocol": "tcp" }], "networks": { "back": { "aliases": ["sql"] } },
            "volumes": [
                { "type": "volume", "source": "data", "target": "/data" },
                { "type": "bind", "source": "/init", "target": "/init", "read_only": true },
                { "type": "tmpfs", "target": "/run" },
            ],
        },
        "migrate": { "image": "m", "depends_on": { "my_db": { "condition": "service_healthy" } } },
        "api": {
            "build": { "context": "." }, "command": ["serve", "a b"], "restart": "unless-stopped", "deploy": { "replicas": 2 },
            "depends_on": { "migrate": { "condition": "service_completed_successfully" } },
        },
    }))
    .expect("it is valid");
    let expected = r#"
        survives = "crashes partitions down:1"
        [roles.my-db]
        image = "postgres:17"
        env = { A = "{brace}id}" }
        unset-env = ["UNSET"]
        image-user = "70:71"
        health = "/bin/sh -c 'pg_isready || exit 1'"
        health-timing = {}
        stop-timeout = "90000ms"
        port = 5432
        networks = ["back"]
        aliases = ["my_db", "sql@back", "shop-my_db-{id}"]
        volumes = ["data:/data:", "/init:/init:ro"]
        tmpfs = ["/run"]
        [roles.migrate]
        image = "m"
        env = {}
        aliases = ["migrate", "shop-migrate-{id}"]
        after = ["my-db"]
        depends-on = { my-db = "healthy" }
        once = true
        [roles.api]
        image = "shop-api"
        env = {}
        start = "serve 'a b'"
        restart = "unless-stopped"
        nodes = 2
        aliases = ["api", "shop-api-{id}"]
        depends-on = { migrate = "completed" }
        after = ["migrate"]"#;
    assert_eq!(found.keys, expected.parse::<Table>().expect("it is valid"));
    assert_eq!(found.left_out, ["`mem_limit` of my_db"]);
}

#[test]
fn options_of_mounts_and_health_checks_are_kept_or_named() {
    let mount = |source: &str| json!({ "type": "volume", "source": source, "target": format!("/{source}") });
    let service = json!({
        "image": "a", "volumes": [mount("one"), mount("two")], "tmpfs": ["/t:size=1k,ro"],
        "healthcheck": { "start_period": "2m0s" },
    });
    let volumes = json!({ "one": { "name": "same" }, "two": { "name": "same" } });
    let project = json!({ "services": { "db": service }, "volumes": volumes });
    let project = parse_project(project).expect("it is valid");
    let Translation { keys, left_out, .. } =
        translate(&project, Path::new("/nowhere")).expect("it is valid");
    assert_eq!(keys["roles"]["db"]["volumes"], vec!["one:/one:", "one:/two:"].into());
    assert_eq!(keys["roles"]["db"]["tmpfs"], vec!["/t:ro"].into());
    assert_eq!(keys["start-timeout"].as_str(), Some("210000ms"));
    assert_eq!(left_out, ["the options of `tmpfs` of db"]);
}

#[test]
fn options_of_ports_and_dependencies_are_kept_or_named() {
    let ports = json!([
        { "target": 53, "published": "53", "protocol": "udp", "host_ip": "10.1.1.1" },
        { "target": 80, "published": "8080-8081", "mode": "ingress", "host_ip": "127.0.0.1" },
    ]);
    let optional = |condition| json!({ "condition": condition, "required": false });
    let waits = json!({ "seed": optional("service_completed_successfully"), "db": optional("service_healthy") });
    let services = json!({
        "db": { "image": "a" }, "seed": { "image": "a", "scale": 2 },
        "web": { "image": "a", "ports": ports, "depends_on": waits },
    });
    let Translation { keys, left_out, .. } = read_services(&services).expect("it is valid");
    assert_eq!(keys["roles"]["web"]["publish"], vec!["53:53/udp", "8080-8081:80"].into());
    assert_eq!(keys["roles"]["web"]["depends-on"]["seed"].as_str(), Some("ended"));
    let expected = [
        "the replicas of the job seed",
        "`ports.host_ip` of web",
        "`depends_on.db.required` of web",
    ];
    assert_eq!(left_out, expected);
}

#[test]
fn a_key_that_is_not_supported_is_refused_by_its_name() {
    for (key, value, expected) in [
        ("pid", json!("service:b"), "`pid: service:` is not supported"),
        ("network_mode", json!("host"), "`network_mode: host` is not supported"),
        (
            "deploy",
            json!({ "new": 1, "newer": 1 }),
            "`deploy.new` is not supported; `deploy.newer`",
        ),
        ("platform", json!("linux/arm64"), "`platform` must be linux/amd64"),
        ("volumes_from", json!(["container:b"]), "`volumes_from`"),
        ("volumes", json!([{ "type": "volume", "target": "x:/d" }]), "`x:/d` is no path"),
        (
            "volumes",
            json!([{ "type": "bind", "source": "/no/such", "bind": { "create_host_path": false } }]),
            "/no/such does not exist",
        ),
        ("volumes", json!([{ "type": "npipe" }]), "`volumes` of the type \"npipe\""),
    ] {
        let error = read_services(&json!({ "a": { "image": "a", key: value } })).err().expect(key);
        assert!(error.starts_with("the service `a`: ") && error.contains(expected), "{error}");
    }
    let short = read_services(&json!({ "a": { "command": "run it" } })).err().unwrap_or_default();
    assert!(short.starts_with("`services.a.command` has a short form"), "{short}");
    assert!(read_services(&json!({ "a": { "image": "a", "tty": false, "x-own": 1 } })).is_ok());
}

/// A project that uses each kind of object.
fn full_project() -> Value {
    let mount = |kind: &str| json!({ "type": kind, "source": "data", "target": format!("/{kind}"), kind: {} });
    let service = json!({
        "image": "a", "deploy": { "restart_policy": { "condition": "any" } }, "depends_on": { "db": {} }, "healthcheck": {},
        "ports": [{ "target": 80 }], "networks": { "back": {} },
        "volumes": [mount("bind"), mount("volume"), mount("tmpfs")],
        "secrets": [{ "source": "key" }], "configs": [{ "source": "key" }],
    });
    json!({
        "services": { "a": service, "db": { "image": "a" } },
        "networks": { "back": {}, "unused": { "internal": true } }, "volumes": { "data": {} },
        "secrets": { "key": { "file": "/" } }, "configs": { "key": { "file": "/" } },
    })
}

/// Translates the full project with one more key in the object at a JSON pointer.
fn translate_with(pointer: &str, key: &str, value: Value) -> Translation {
    let mut project = full_project();
    project.pointer_mut(pointer).expect(pointer)[key] = value;
    translate(&parse_project(project).expect(key), Path::new("/nowhere")).expect(key)
}

/// For each kind of object: its harmless keys, those that are left out, and those that are refused. `future` stands for
/// a key of a later schema.
const EXPECTED_KEYS: [(&str, [&str; 3]); 18] = [
    ("", ["version models x-own", "include future", ""]),
    (
        "/services/a",
        [
            "build develop labels logging profiles",
            "env_file group_add sysctls ulimits",
            "credential_spec extends models post_start pre_stop provider use_api_socket future",
        ],
    ),
    ("/services/a/deploy", ["placement update_config", "endpoint_mode mode resources", "future"]),
    ("/services/a/deploy/restart_policy", ["", "delay window future", ""]),
    ("/services/a/depends_on/db", ["restart", "condition future", ""]),
    ("/services/a/healthcheck", ["", "future", ""]),
    ("/services/a/ports/0", ["app_protocol mode name", "host_ip protocol", "future"]),
    ("/services/a/networks/back", ["gw_priority priority", "ipv6_address mac_address", "future"]),
    ("/services/a/volumes/0", ["consistency", "future", ""]),
    ("/services/a/volumes/0/bind", ["selinux", "propagation recursive future", ""]),
    ("/services/a/volumes/1/volume", ["labels", "", "subpath future"]),
    ("/services/a/volumes/2/tmpfs", ["", "mode size future", ""]),
    ("/services/a/secrets/0", ["", "gid mode uid future", ""]),
    ("/services/a/configs/0", ["", "gid mode uid future", ""]),
    (
        "/networks/back",
        [
            "attachable labels name",
            "driver driver_opts enable_ipv6 external internal ipam future",
            "",
        ],
    ),
    ("/volumes/data", ["labels name", "driver driver_opts external future", ""]),
    ("/secrets/key", ["labels name", "", "driver driver_opts external template_driver future"]),
    ("/configs/key", ["labels name", "", "external template_driver future"]),
];

#[test]
fn each_level_names_the_keys_that_it_does_not_honour() {
    for (pointer, lists) in EXPECTED_KEYS {
        for (list, counts) in lists.into_iter().zip([(0, 0), (1, 0), (0, 1)]) {
            for key in list.split_whitespace() {
                let Translation { left_out, errors, .. } = translate_with(pointer, key, json!("1"));
                assert_eq!(
                    (left_out.len(), errors.0.len()),
                    counts,
                    "{pointer}/{key}: {left_out:?}"
                );
                let error = errors.finish(()).err().map(|it| schism::Error::from(it).to_string());
                for text in left_out.iter().chain(&error) {
                    assert!(text.contains(&format!("{key}`")), "{text}");
                }
            }
        }
    }
}

#[test]
fn the_value_of_a_key_can_decide_its_treatment() {
    for (key, value, expected) in [
        ("driver", json!("bridge"), ""),
        ("ipam", json!({}), ""),
        ("internal", json!(false), ""),
        ("enable_ipv4", json!(true), ""),
        ("enable_ipv4", json!(false), "`enable_ipv4: false` of the network back"),
    ] {
        assert_eq!(translate_with("/networks/back", key, value).left_out.concat(), expected);
    }
}

#[test]
fn the_parts_of_deploy_that_are_not_honoured_are_named() {
    let policy = |condition: &str| json!({ "condition": condition, "max_attempts": 2 });
    for (key, value, expected) in [
        ("restart_policy", policy("on-failure"), ""),
        ("restart_policy", policy("none"), ""),
        ("restart_policy", policy("any"), "`deploy.restart_policy.max_attempts` of a"),
        ("restart_policy", json!({ "max_attempts": 2 }), "`deploy.restart_policy` of a"),
        ("mode", json!("replicated"), ""),
        ("mode", json!("global"), ""),
        ("mode", json!("replicated-job"), "`deploy.mode` of a"),
        ("endpoint_mode", json!("dnsrr"), ""),
        ("endpoint_mode", json!("vip"), "`deploy.endpoint_mode` of a"),
    ] {
        assert_eq!(translate_with("/services/a/deploy", key, value).left_out.concat(), expected);
    }
    let services = json!({ "a": { "image": "a", "scale": 3, "deploy": { "replicas": 2 } } });
    assert_eq!(read_services(&services).expect("it is valid").left_out, ["`scale` of a"]);
}

#[test]
fn a_host_port_that_some_replicas_lack_is_named() {
    for (published, expected) in [
        ("8080", "`ports.published: 8080` of a for all but 1 of its 2 replicas"),
        ("8080-8081", ""),
        ("", ""),
    ] {
        let ports = json!([{ "target": 80, "published": published }]);
        let services = json!({ "a": { "image": "a", "scale": 2, "ports": ports } });
        assert_eq!(read_services(&services).expect("it is valid").left_out.concat(), expected);
    }
}

#[test]
fn a_volume_with_unknown_permissions_does_not_enforce_them() {
    for (pointer, key, expected) in [
        ("/volumes/data", "labels", "data:/volume:"),
        ("/volumes/data", "external", "data:/volume:noperm"),
        ("/services/a", "group_add", "data:/volume:noperm"),
    ] {
        let keys = translate_with(pointer, key, json!(true)).keys;
        assert_eq!(keys["roles"][role_name("a")]["volumes"][1].as_str(), Some(expected));
    }
}

#[test]
fn the_changes_to_a_job_are_named() {
    let waits = json!({ "seed": { "condition": "service_completed_successfully" } });
    let services = json!({
        "seed": { "image": "a", "restart": "always", "healthcheck": { "test": ["CMD", "id"] } },
        "web": { "image": "a", "depends_on": waits },
    });
    let left_out = read_services(&services).expect("it is valid").left_out;
    assert_eq!(left_out, ["the restarts of the job seed after a success", "`healthcheck` of seed"]);
}

#[test]
fn each_warning_of_compose_is_kept_once() {
    let unset = r#"level=warning msg="The \"A\" variable is not set.""#;
    let log = format!("time=\"1\" {unset}\r\ntime=\"2\" {unset}\n\nanother format\n");
    let found = Vec::from_iter(super::reader::parse_warnings(&log));
    assert_eq!(found, ["The \"A\" variable is not set.", "another format"]);
}
