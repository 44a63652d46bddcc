//! Compares containers with Docker. Each test names its source: the Compose Specification (`05-services.md`), or a
//! function of docker/compose or moby/moby. No engine runs here.

use super::containers::with_image;
use super::whole_systems::Target;
use serde_json::{Value, json};
use std::process::Command;

/// Answers each connection at port 80 with the address of its peer.
const SERVE: &str = "s = create_server(('', 80))\nwhile True:\n c, peer = s.accept(); c.send(peer[0].encode()); c.close()";

/// A service that runs a script of the shell.
fn shell(script: &str, mut keys: Value) -> Value {
    keys["image"] = "small:1".into();
    keys["command"] = json!(["sh", "-c", script]);
    keys
}

/// A service that runs a script in the Python of this machine, and then stays.
fn python(script: &str, keys: Value) -> Value {
    let mut keys = shell("", keys);
    let script = format!("from socket import *\nfrom time import sleep\n{script}\nsleep(9999)");
    keys["command"] = json!(["python3", "-uSc", script]);
    let bind = |path| json!({ "type": "bind", "source": path, "target": path, "read_only": true });
    keys["volumes"] = json!([bind("/usr"), bind("/lib")]);
    keys
}

/// Adds a health check, without which a smoke test has no evidence.
fn checked(mut service: Value) -> Value {
    service["healthcheck"] = json!({ "test": ["CMD", "id"], "interval": "100ms" });
    service
}

fn after(service: &str, condition: &str) -> Value {
    json!({ service: { "condition": format!("service_{condition}") } })
}

fn project(keys: &str, scripts: &[(&str, &str)]) -> Target {
    with_image(&format!("extends = 'compose.json'\nsettle = '5s'\n{keys}"), scripts, "")
}

/// Replays a schedule on the latest kernel.
#[track_caller]
fn replay(target: &Target, steps: &str, code: i32, expected: &str) -> String {
    target.write("steps", steps);
    target.expect("replay steps --target my.toml --time virtual --log", code, expected)
}

#[track_caller]
fn run(target: &Target, services: &Value, steps: &str, code: i32, expected: &str) -> String {
    target.write(
        "compose.json",
        &json!({ "services": services, "networks": { "front": { "name": "shop_front" } } })
            .to_string(),
    );
    replay(target, steps, code, expected)
}

/// `shouldWaitForDependency` in Compose's `convergence.go` waits neither for `service_started` nor for a scale of 0.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn depends_on_does_not_wait_for_a_port() {
    let target = project("", &[]);
    for (delay, kernel, code, expected) in
        [(5, 4, 2, "api ended"), (0, 4, 0, "passed"), (5, 3, 2, "api ended")]
    {
        let services = json!({
            "db": python(&format!("sleep({delay})\n{SERVE}"), json!({ "expose": [80], "depends_on": after("off", "healthy") })),
            "api": python("create_connection(('db', 80))", json!({ "depends_on": after("db", "started") })),
            "off": shell("", json!({ "scale": 0 })),
        });
        run(&target, &services, &format!("nodes 2 quiet kernel {kernel}"), code, expected);
    }
}

/// `monitor` and `handleProbeResult` in Moby's `daemon/health.go`, and `checkDependencyHealthy` in Compose.
#[test]
fn a_health_check_obeys_its_timing() {
    let target = project("", &[]);
    for (mut check, code, expected) in [
        // The first check comes after the moment in which the service only seems healthy.
        (json!({ "interval": "10s" }), 2, "db did not become healthy within 33s"),
        (json!({ "interval": "10s", "retries": 10 }), 0, "passed"),
        (json!({ "interval": "10s", "start_period": "1m30s" }), 0, "passed"),
        (json!({ "interval": "2m0s", "retries": 1, "timeout": "500ms" }), 2, "timeout of 500ms"),
    ] {
        check["test"] = json!(["CMD-SHELL", "sleep 1; stat /up"]);
        let script = ">/up; sleep 4; rm /up; sleep 96; >/up; sleep 9999";
        let services = json!({
            "db": shell(script, json!({ "healthcheck": check })),
            "api": shell("sleep 9999", json!({ "depends_on": after("db", "healthy") })),
        });
        run(&target, &services, "nodes 2 quiet", code, expected);
    }
}

/// `ShouldRestart` in Moby's `restartmanager.go`.
#[test]
fn restart_policies_apply_to_jobs_and_have_limits() {
    let target = project("", &[]);
    let twice = "[ -e /b ] || { [ -e /a ] && >/b; >/a; exit 1; }";
    for (of_job, of_api, code, expected) in [
        ("on-failure", "on-failure:2", 0, "passed"),
        ("on-failure:1", "always", 2, "the job migrate"),
        ("on-failure:2", "on-failure:1", 2, "api ended"),
    ] {
        let waits = after("migrate", "completed_successfully");
        let services = json!({
            "migrate": shell(twice, json!({ "restart": of_job })),
            "api": checked(shell(&format!("{twice}; sleep 9999"), json!({ "restart": of_api, "depends_on": waits }))),
        });
        run(&target, &services, "nodes 1 quiet", code, expected);
    }
}

/// `ShouldRestart` leaves a container stopped that exits with 0 under `on-failure`.
#[test]
fn a_service_may_exit_with_0_only_if_it_does_so_without_faults() {
    let target = project("", &[]);
    for (script, code, expected) in [
        ("[ -e /done ] && exit 1; sleep 3; >/done", 0, "seed has completed"),
        ("[ -e /seen ] && exit 0; >/seen; sleep 9999", 1, "seed ended (exit status: 0)"),
    ] {
        let seed = shell(script, json!({ "restart": "on-failure" }));
        let services = json!({ "db": checked(shell("sleep 9999", json!({}))), "seed": seed });
        let steps =
            "nodes 2 quiet survives crashes; @1s crash seed; @2s restart seed; @9s crash seed";
        run(&target, &services, steps, code, expected);
    }
}

/// `handleIPQuery` in Moby's `libnetwork/resolver.go` shuffles, and "aliases" in the specification are network-scoped.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn names_resolve_for_running_containers_of_a_common_network() {
    let script = "def find(name):
        try: return tuple(gethostbyname_ex(name)[2])
        except OSError: return ()
assert '127.0.0.11' in open('/etc/resolv.conf').read() and find('near') and not find('far')
assert find('near.shop_front') and not find('far.shop_front') and open('/.dockerenv')
assert getaddrinfo('localhost', 1, AF_INET6)[0][4][0] == '::1' and 'api' in open('/etc/hosts').read()
for _ in range(3): sleep(2); print('orders', len({find('db') for _ in range(20)}), 'of', len(find('db')))";
    let networks = json!({ "front": { "aliases": ["near"] }, "back": { "aliases": ["far"] } });
    let services = json!({
        "api": checked(python(script, json!({ "networks": { "front": null } }))),
        "db": shell("sleep 9999", json!({ "scale": 2, "networks": networks })),
    });
    let steps = "nodes 3 quiet survives crashes; @3s crash db-1; @5s crash db-2; @7s restart db-1";
    let report = run(&project("", &[]), &services, steps, 0, "orders 2 of 2");
    assert!(report.contains("orders 1 of 1") && report.contains("orders 1 of 0"), "{report}");
}

/// "ipv4_address", "extra_hosts" and "ports" in the specification.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn fixed_addresses_extra_hosts_and_published_ports_lead_to_a_container() {
    let test = "exec /usr/bin/python3 -Sc \"import socket; assert socket.create_connection(('localhost', 8080)).recv(9)\"";
    let script = "sleep(2); ask = lambda *to: create_connection(to).recv(99).decode()
print('found', gethostbyname('db'), ask('old', 80), ask('outer', 8080))";
    let at = |address| json!({ "back": { "ipv4_address": address } });
    let ports = json!([{ "target": 80, "published": "8080" }]);
    let services = json!({
        "db": python(&SERVE.replace("''", "'10.5.0.2'"), json!({ "networks": at("10.5.0.2"), "ports": ports })),
        "api": python(script, json!({ "networks": at("10.5.0.3"), "extra_hosts": ["old=10.5.0.2", "outer=host-gateway"] })),
    });
    let target = project("tests = 'tests'", &[("tests/eventually_answers", test)]);
    let steps = "nodes 2 quiet survives moves; @1s disturb db new-address";
    run(&target, &services, steps, 0, "found 10.5.0.2 10.5.0.3 10.5.0.3");
}

/// "ports", "environment" and `required` of "depends_on" in the specification.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn ranges_of_ports_optional_jobs_and_variables_without_a_value_are_honoured() {
    let test = "exec /usr/bin/python3 -Sc \"import socket
for port in 8080, 8081: assert socket.create_connection(('localhost', port)).recv(9)\"";
    let target = project("tests = 'tests'", &[("tests/eventually_answers", test)]);
    let seed = json!({ "condition": "service_completed_successfully", "required": false });
    let web = json!({
        "scale": 2, "ports": [{ "target": 80, "published": "8080-8081" }],
        "environment": { "FROM": null }, "depends_on": { "seed": seed },
    });
    let services = json!({
        "agent": python("", json!({ "ports": [{ "target": 53, "published": "8080", "protocol": "udp" }] })),
        "seed": shell("exit 1", json!({})),
        "web": python(&format!("import os; assert 'FROM' not in os.environ\n{SERVE}"), web),
    });
    run(&target, &services, "nodes 3 quiet", 0, "passed");
}

/// `waitDependencies` in Compose never looks at ports.
#[test]
fn a_published_port_may_stay_closed_unless_the_target_file_names_it() {
    let ports = json!([{ "target": 5678, "published": "5678" }]);
    let services = json!({ "api": checked(shell("sleep 9999", json!({ "ports": ports }))) });
    let steps = "nodes 1 quiet survives crashes; @1s crash api";
    let target = project("start-timeout = '5s'", &[]);
    run(&target, &services, steps, 0, "passed");
    let check = "check my.toml --seed 1 --jobs 1 --cases 1";
    target.expect(check, 0, "the port of api: nothing listened");
    let target = project("start-timeout = '5s'\nroles.api.port = 5678", &[]);
    run(&target, &services, steps, 2, "does not listen");
}

#[test]
fn a_report_names_the_ports_and_health_checks_that_it_did_not_check() {
    let ports = [81, 82].map(|port| json!({ "target": port, "published": port }));
    let api = shell("sleep 9999", json!({ "ports": ports }));
    let (target, check) = (project("", &[]), "check my.toml --seed 1 --jobs 1 --cases 1");
    target.write("compose.json", &json!({ "services": { "api": api } }).to_string());
    target.expect(check, 3, "all requests: no client or test ran");
    target.write("compose.json", &json!({ "services": { "api": checked(api) } }).to_string());
    target.expect(check, 0, "the published ports of api");
}

/// `copyExistingContents` in Moby gives a new volume the owner and the mode of the image's directory.
#[test]
fn a_user_needs_permission_to_change_a_volume() {
    let script = "for path in /open/new /closed/new /closed/old /missing/new; do
        if true 2>/dev/null >>$path; then found=$found+; else found=$found-; fi; done
        rm -f /closed/old 2>/dev/null || found=$found-; echo found $found $(stat -c %a /open) .; sleep 9999";
    let preparation = "mkdir -p root/closed root/open; chmod 755 root/closed; chmod 777 root/open
        echo >root/closed/old; chmod 644 root/closed/old";
    let target = with_image("extends = 'compose.json'\nsettle = '5s'", &[], preparation);
    let volumes = ["open", "closed", "missing"]
        .map(|name| json!({ "type": "volume", "source": name, "target": format!("/{name}") }));
    for (user, version, expected) in [("app", 5, "+----"), ("root", 5, "++++"), ("app", 4, "+----")]
    {
        let api = checked(shell(script, json!({ "user": user, "volumes": volumes })));
        let steps = format!("nodes 1 quiet version {version}");
        run(&target, &json!({ "api": api }), &steps, 0, &format!("found {expected} 777 ."));
    }
}

/// The expected errors are those that the same script gets in a directory of Linux.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn only_its_owner_can_change_the_attributes_of_a_file_in_a_volume() {
    let script = "from os import *
import errno
chdir('/files')
mkdir('sticky'); chmod('sticky', 0o1777); mkdir('closed', 0o700); mkdir('open'); chmod('open', 0o777); mkdir('open/sub')
for name, mode in ('kept', 0o644), ('shared', 0o666), ('sticky/kept', 0o666), ('closed/shared', 0o666), ('tool', 0o744), ('open/given', 0o6755):
    close(open(name, O_CREAT)); chmod(name, mode)
chown('open/given', 70, 0)
given = stat('open/given').st_mode
setgroups([]); setgid(71); setuid(70)
close(open('sticky/own', O_CREAT))
def attempt(call):
    try: eval(call)
    except OSError as error: return errno.errorcode[error.errno]
    return 'ok'
print('found', *map(attempt, CALLS), oct(given), oct(stat('open/given').st_mode), '.')";
    let calls = [
        ("chmod('.', 0o777)", "EPERM"),
        ("fchmod(open('shared', O_RDWR), 0o600)", "EPERM"),
        ("chmod('open/given', 0o2700)", "ok"),
        ("chown('shared', 70, 71)", "EPERM"),
        ("utime('kept')", "EACCES"),
        ("utime('shared')", "ok"),
        ("utime('shared', (1, 1))", "EPERM"),
        ("utime('sticky/own', (1, 1))", "ok"),
        ("open('kept', O_NOATIME)", "EPERM"),
        ("unlink('sticky/kept')", "EPERM"),
        ("rename('sticky/kept', 'sticky/new')", "EPERM"),
        ("rename('sticky/own', 'sticky/kept')", "EPERM"),
        ("unlink('sticky/own')", "ok"),
        ("rename('open/sub', 'sticky/sub')", "EACCES"),
        ("rename('open/sub', 'open/new')", "ok"),
        ("link('kept', 'open/link')", "EPERM"),
        ("link('shared', 'open/link')", "ok"),
        ("open('closed/shared', O_RDWR)", "EACCES"),
        ("stat('closed/missing')", "EACCES"),
        ("stat('closed')", "ok"),
        ("chdir('closed')", "EACCES"),
        ("execv('tool', ['tool'])", "EACCES"),
    ];
    let script = script.replace("CALLS", &json!(calls.map(|(call, _)| call)).to_string());
    let mut api = checked(python(&script, json!({})));
    let volume = json!({ "type": "volume", "source": "files", "target": "/files" });
    api["volumes"].as_array_mut().expect("it is a list").push(volume);
    let results = calls.map(|(_, result)| result).join(" ");
    let expected = format!("found {results} 0o100755 0o100700 .");
    run(&project("", &[]), &json!({ "api": api }), "nodes 1 quiet version 6", 0, &expected);
}

#[test]
fn a_volume_has_one_owner_and_mode_that_a_job_can_change() {
    let mount = |path: &str| json!([{ "type": "volume", "source": "files", "target": path }]);
    let script = "echo >/other/new && echo found $(stat -c '%u %a' /other) .; sleep 9999";
    let waits = after("prepare", "completed_successfully");
    let api = json!({ "user": "app", "volumes": mount("/other"), "depends_on": waits });
    let services = json!({
        "prepare": shell("chown app /empty", json!({ "volumes": mount("/empty") })),
        "api": checked(shell(script, api)),
    });
    let preparation = "mkdir -p root/empty; chmod 750 root/empty";
    let target = with_image("extends = 'compose.json'\nsettle = '5s'", &[], preparation);
    run(&target, &services, "nodes 1 quiet", 0, "found 70 750 .");
}

/// `createTar` in Compose's `secrets.go`.
#[test]
fn an_inline_config_gets_its_owner_and_mode() {
    let grant = json!({ "source": "own", "uid": "70", "gid": "71", "mode": "0440" });
    let script = "echo found $(stat -c '%u %g %a' /own); sleep 9999";
    let api = checked(shell(script, json!({ "configs": [grant] })));
    let file = json!({ "services": { "api": api }, "configs": { "own": { "content": "a" } } });
    let target = project("", &[]);
    target.write("compose.json", &file.to_string());
    replay(&target, "nodes 1 quiet", 0, "found 70 71 440");
}

/// "network_mode" in the specification.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn an_attached_service_shares_the_loopback_and_is_judged() {
    let target = project("", &[]);
    for (rest, restart, code, expected) in [
        ("", "no", 0, "peer 127.0.0.1"),
        ("raise OSError", "no", 1, "proxy ended by itself"),
        ("raise OSError", "always", 1, "proxy keeps dying"),
    ] {
        let script = format!(
            "sleep(5); print('peer', create_connection(('localhost', 80)).recv(99).decode())\n{rest}"
        );
        let proxy = python(&script, json!({ "network_mode": "service:db", "restart": restart }));
        let services = json!({ "db": python(SERVE, json!({})), "proxy": checked(proxy) });
        run(&target, &services, "nodes 1 quiet survives crashes; @1s crash db", code, expected);
    }
}

/// `injectConfigs` in Compose's `secrets.go`.
#[test]
#[ignore = "needs some seconds"]
fn a_project_has_inline_configs_and_64_containers_and_leaves_a_service_out() {
    let target = project("roles.agent = false", &[]);
    let keys = json!({ "configs": ["own"], "tty": true, "depends_on": after("agent", "healthy") });
    let services = json!({
        "api": checked(shell("sleep 2; cat /own; cat", keys)),
        "worker": shell("exec sleep 9999", json!({ "scale": 63 })),
        "agent": { "image": "./missing.tar", "network_mode": "host", "post_start": [1] },
    });
    let file = json!({ "services": services, "configs": { "own": { "content": "a = {id}\n" } } });
    target.write("compose.json", &file.to_string());
    replay(&target, "nodes 64 quiet survives crashes; @1s crash n64", 0, "a = {id}");
    target.expect(
        "show compose.json",
        2,
        "`post_start` is not supported; `network_mode: host` is not",
    );
}

#[test]
fn a_test_does_not_end_the_watch_for_late_exits() {
    let target = project("tests = 'tests'", &[("tests/eventually_nothing", ":")]);
    let api = shell("[ -e /seen ] && sleep 20 && exit 1; >/seen; sleep 9999", json!({}));
    run(
        &target,
        &json!({ "api": api }),
        "nodes 1 quiet survives crashes; @1s crash api",
        1,
        "api ended",
    );
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn an_exit_after_a_call_to_an_outside_host_fails_only_after_a_fault() {
    let target = project("", &[]);
    for (condition, code) in [("os.path.exists('/seen')", 1), ("True", 2)] {
        let script = format!(
            "import os; sleep(1)\nif {condition}: gethostbyname('errors.example')\nopen('/seen', 'w')"
        );
        let services = json!({ "api": python(&script, json!({})) });
        let steps = "nodes 1 quiet survives crashes; @3s crash api";
        run(&target, &services, steps, code, "after it asked for the host `errors.example`");
    }
}

/// In Antithesis, the program restores killed containers, overlapping requests merge, and faults resume afterwards.
#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_quiet_period_ends_faults_and_keeps_new_ones_away() {
    let connect = "/usr/bin/python3 -Sc \"import socket; socket.create_connection(('db', 80), 1)\"";
    let test = format!(
        "set -e; for time in 10 1; do $ANTITHESIS_STOP_FAULTS $time; done; sleep 8; {connect}; sleep 4; {connect}"
    );
    let target = project("tests = 'tests'", &[("tests/parallel_driver_a", &test)]);
    let services = json!({ "db": python(SERVE, json!({})) });
    for (second, code, expected) in
        [(5, 0, "`@5s crash db`: a program has asked"), (12, 1, "parallel_driver_a ended")]
    {
        let steps = format!(
            "nodes 1 quiet survives crashes; @0ms crash db; @1s run parallel_driver_a; @{second}s crash db; @30s restart db"
        );
        run(&target, &services, &steps, code, expected);
    }
}

#[test]
#[ignore = "needs openssl"]
fn a_certificate_of_today_is_valid() {
    let keys = "nodes = 1\nstart = 'sleep 9999'\nsurvives = ''\ntests = 'tests'\nenv.FILE = '{here}/mock.crt'";
    let target =
        Target::new(keys, &[("tests/eventually_valid", "openssl verify -CAfile $FILE $FILE")]);
    let words = "req -x509 -newkey ed25519 -nodes -days 1 -subj /CN=mock -keyout key -out mock.crt";
    let made = Command::new("openssl").args(words.split(' ')).current_dir(&target.0).output();
    assert!(made.expect("it is installed").status.success());
    replay(&target, "nodes 1 quiet", 0, "mock.crt: OK");
    target.write("my.toml", &format!("{keys}\ndate = 2150-01-01"));
    replay(&target, "nodes 1 quiet", 1, "has expired");
}

#[test]
fn init_claims_resets_and_moves_for_a_compose_file() {
    let target = project("", &[]);
    target.expect("init compose", 2, "there is no Compose file");
    let services = json!({ "services": { "api": shell("sleep 9999", json!({})) } });
    target.write("compose.json", &services.to_string());
    target.expect("init compose", 0, "check system.toml");
    target.expect("show system.toml", 0, "link-resets moves");
}

#[test]
#[ignore = "needs Compose"]
fn soak_the_warnings_of_compose_are_passed_on() {
    let target = with_image("extends = 'compose.yaml'", &[], "");
    let service = "image: 'small:1', command: sleep 9999, environment: {A: '${NEVER_SET}'}";
    target.write("compose.yaml", &format!("services: {{api: {{{service}}}}}"));
    target.write("steps", "nodes 1 quiet version 7");
    for (command, code) in [("show my.toml", 0), ("replay steps --target my.toml", 3)] {
        target.expect(command, code, "Compose says: The \"NEVER_SET\" variable is not set");
    }
}

#[test]
#[ignore = "needs Compose"]
fn soak_a_hand_over_has_all_files_of_a_compose_project() {
    let target = with_image("extends = 'compose.yaml'", &[], "");
    let service = "extends: {file: parts/base.yaml, service: base}, env_file: settings, secrets: [key], configs: [own]";
    let rest = "secrets: {key: {file: unread}}\nconfigs: {own: {content: text}}";
    target.write("compose.yaml", &format!("services: {{api: {{{service}}}}}\n{rest}"));
    let base =
        "services: {base: {image: 'small:1', command: sh -c 'cat /own; sleep 3; exit $$CODE'}}";
    for (name, text) in [
        ("parts/base.yaml", base),
        ("settings", "CODE=7"),
        ("unread", ""),
        ("steps", "nodes 1 quiet"),
    ] {
        target.write(name, text);
    }
    let report = target.expect(
        "replay steps --target my.toml --hand-over out",
        1,
        "place fails in the same way passwords",
    );
    assert!(
        report.contains("files/parts/base.yaml") && !report.contains("inline-files"),
        "{report}"
    );
}
