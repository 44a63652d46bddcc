//! Roles in a small image, and Compose files. The soak runs real images; see `tests/compose`.

use super::whole_systems::Target;
use serde_json::json;
use std::fs;
use std::process::Command;

/// One node, which runs the script `node` and is ready when that has written `/dev/shm/up`.
const NODE: &str =
    "settle = '2s'\nsurvives = 'crashes stops power-loss'\n[roles.app]\nimage = 'small:1'
    volumes = './node:/node:ro'\nstart = '/node'\nhealth = 'stat /dev/shm/up'";
const STAY: &str = ">/dev/shm/up; while sleep 1; do :; done";

pub(super) fn with_image(keys: &str, scripts: &[(&str, &str)], preparation: &str) -> Target {
    let target = Target::new(keys, scripts);
    let script = format!("{preparation}\n{}", include_str!("small_image.sh"));
    let made = Command::new("sh").args(["-ec", &script]).current_dir(&target.0).status();
    assert!(made.expect("sh runs").success());
    target
}

#[test]
fn an_entrypoint_is_process_1_and_drops_to_its_user() {
    let node = r#"if [ "$(id -u)" = 0 ]; then chown app: .; exec setpriv --reuid app --regid app --clear-groups /node; fi
        echo "as $$ $(id) $FROM $PWD $(stat -c %u:%g .) $(cat seed)"; trap 'echo got USR1; exit' USR1"#;
    let target = with_image(NODE, &[("node", &format!("{node}\n{STAY}"))], "");
    let steps = "nodes 1 quiet survives stops; @0ms stop n1";
    let report = target.replay(steps, 0, "got USR1");
    let expected = "as 1 uid=70(app) gid=71(app) groups=71(app) image /data 70:71 seed";
    assert!(report.matches(expected).count() >= 2, "{report}");
}

#[test]
fn a_power_loss_takes_only_what_the_container_has_written() {
    let keys = NODE.replace("./node:/node:ro", "./node:/node:ro ./bound:/bound");
    for (sync, code, expected) in
        [("sync", 0, "found old new real new"), (":", 1, "found old real .")]
    {
        let node = format!(
            r#"if [ -e started ]; then
                 echo found $(cat /etc/setting /bound) .; [ "$(cat /etc/setting)" != old ] || exit 1
               else >started; sync; (sleep 2; echo new >>/etc/setting; echo new >>/bound; {sync}) & fi
               {STAY}"#
        );
        let target = with_image(&keys, &[("node", &node)], "echo real >bound");
        for kernel in [2, 3] {
            let steps =
                format!("nodes 1 quiet kernel {kernel} survives power-loss; @3s power-loss n1");
            target.replay(&steps, code, expected);
        }
        assert_eq!(fs::read_to_string(target.0.path().join("bound")).expect("it stays"), "real\n");
    }
}

#[test]
fn an_upgrade_keeps_only_the_volumes() {
    let node = format!(
        "echo found $FROM $(cat /etc/setting seed) .; echo x >/etc/setting; echo x >seed; {STAY}"
    );
    let keys = format!("{NODE}\n[roles.app.upgraded]\nenv.FROM = 'second'");
    let target = with_image(&keys, &[("node", &node)], "");
    let steps =
        "nodes 1 quiet survives crashes upgrades; @0ms crash n1; @1s restart n1; @2s upgrade n1";
    let report = target.replay(steps, 0, "found second old x .");
    assert!(report.contains("found image x x ."), "{report}");
}

#[test]
fn tests_come_from_an_image_and_a_failure_names_its_digest() {
    let folder = "root/opt/antithesis/test/v1/main";
    let preparation = format!("mkdir -p {folder}; mv tests/finally_a {folder}");
    let keys = "survives = ''\ntests-image = 'small:1'\nroles.db.image = 'small:1'";
    let test = [("tests/finally_a", "echo it sees $(cat /etc/setting); exit 1")];
    let target = with_image(keys, &test, &preparation);
    target.expect("check my.toml --seed 1 --jobs 1 --cases 1", 1, "it sees old");
    let sum = Command::new("sha256sum")
        .arg("config.json")
        .current_dir(&target.0)
        .output()
        .expect("it runs");
    let mut saved =
        fs::read_dir(target.0.path().join("proptest-regressions/my.toml")).expect("it is saved");
    let saved =
        saved.find_map(|file| fs::read_to_string(file.ok()?.path()).ok()).expect("it is saved");
    assert!(saved.contains(&*String::from_utf8_lossy(&sum.stdout[..64])), "{saved}");
}

#[test]
fn a_compose_file_alone_checks_the_health_of_its_services() {
    // A stale file keeps the broken service from starting its work again.
    for (guard, code, expected) in [
        ("[ -e /pid ] && sleep 9999", 1, "app does not become healthy"),
        ("[ -e /pid ] && { >/dev/shm/up; sleep 20; exit 1; }", 1, "app ended (exit status: 1)"),
        (":", 0, "any check of idle, for lack of a health check"),
    ] {
        let command = ["sh", "-c", &format!("{guard}; echo $$$$ >/pid; >/dev/shm/up; sleep 9999")];
        let healthcheck = json!({ "test": ["CMD", "stat", "/dev/shm/up"] });
        let app = json!({ "image": "small:1", "command": command, "healthcheck": healthcheck });
        let target = with_image("extends = 'compose.json'\nsettle = '2s'", &[], "");
        let services = json!({ "services": { "app": app, "idle": { "image": "small:1" } } });
        target.write("compose.json", &services.to_string());
        target.replay(
            "nodes 2 quiet survives crashes; @0ms crash app",
            code,
            ["passed", expected][code as usize],
        );
        if code == 0 {
            target.expect("check compose.json --seed 1 --jobs 1 --cases 1", 0, expected);
        }
    }
}
