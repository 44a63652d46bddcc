//! Correct systems that the checker could accuse of its own mistakes, and what a user sees of a run.

use super::{Store, replay, require_redis, schism, text, wait_ms};
use std::fs;
use std::process::{Command, Stdio};

const PUT: &str = "; @0ms c0 -> n1 put k1 1";

#[test]
#[ignore = "needs real time and redis-server"]
fn soak_the_operator_tells_replicas_that_were_starting_or_frozen() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let target = r#"extends = "redis-wait"
        start = """sh -c '[ -e appendonlydir ] && sleep 1; exec redis-server --port {port} --bind {host} \
                   --save "" --appendonly yes --repl-diskless-sync no "$@"' sh {follower}"""
        client-timeout = "2s""#;
    fs::write(folder.path().join("my.toml"), target).expect("there is room");
    for faults in [
        "crash n2; @+0ms crash n3; @+0ms restart n3; @+0ms crash n1; @+0ms restart n2",
        "pause n3; @+0ms crash n1; @+0ms resume n3",
    ] {
        let steps = format!("nodes 3 quiet survives crashes pauses; @0ms {faults}");
        replay(folder.path(), "my.toml", &steps, 0);
    }
}

#[test]
#[ignore = "needs real time, python3 and namespaces"]
fn a_full_temporary_folder_is_named_and_no_failure() {
    let store = Store::new("", "");
    let puts: String = (1..20).map(|key| format!("; @+0ms c0 -> n1 put k{key} 1")).collect();
    fs::write(store.folder.path().join("steps"), format!("nodes 1 quiet{puts}"))
        .expect("there is room");
    for limit in ["size=40k", "nr_inodes=12"] {
        let script = r#"mkdir -p small && mount -t tmpfs -o "$1" none small &&
            TMPDIR=$PWD/small "$2" replay steps --target my.toml --time real"#;
        let arguments = ["-rm", "sh", "-c", script, "sh", limit, env!("CARGO_BIN_EXE_schism")];
        let output = Command::new("unshare").args(arguments).current_dir(&store.folder).output();
        let output = output.expect("it runs");
        assert_eq!(output.status.code(), Some(3), "{}", text(&output));
        assert!(text(&output).contains("/small is full"), "{}", text(&output));
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn the_retries_of_the_checker_are_no_failed_writes() {
    let steps = format!("survives crashes{PUT}; @+0ms crash n1");
    Store::new("electing", "").assert_verdict(&steps, 0, "2 writes acknowledged");
}

#[test]
#[ignore = "needs real time and python3"]
fn each_folder_is_prepared_unless_the_file_allows_copies() {
    // `ready` fails in a copy.
    let keys =
        "prepare = 'sh -c \"pwd > place\"'\nready = 'grep -qxF {dir} place'\nstart-timeout = '10s'";
    Store::new("", keys).assert_verdict(PUT, 0, "");
    let store = Store::new("", "prepare = 'sh -c \"echo >> {here}/runs\"'\nprepare-once = true");
    store.assert_verdict(PUT, 0, "");
    assert_eq!(fs::read(store.folder.path().join("runs")).expect("it has run"), b"\n");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_failed_start_keeps_the_log_and_prints_no_escape_codes() {
    let store = Store::new("broken", "");
    let (code, report) = store.replay(PUT, &[]);
    let path = "target/schism/failed-start/n1.log";
    assert_eq!(code, 2, "{report}");
    assert!(
        ["ERROR: no certificate", "ABC", path].iter().all(|part| report.contains(part)),
        "{report}"
    );
    let log = fs::read_to_string(store.folder.path().join(path)).expect("it is kept");
    assert_eq!(log.lines().count(), 22);
}

#[test]
#[ignore = "needs real time and python3"]
fn soak_a_replay_has_the_chosen_number_of_runs() {
    let crash = format!("survives crashes{PUT}; @+0ms crash n1");
    let scenario =
        format!("{PUT}; @+0ms expect all take writes within 10s; @+0ms c0 -> n1 put k1 2");
    for (flags, steps, line) in [
        ("", &crash, "runs all 3 passed"),
        ("", &scenario, "runs all 3 passed"),
        ("memory", &crash, "runs 3 of 3 failed like this"),
    ] {
        let store = Store::new(flags, "prepare = 'sh -c \"echo >> {here}/runs\"'");
        let (_, report) = store.replay(steps, &["--runs", "3"]);
        assert!(report.contains(line), "{report}");
        // One more cluster tries the set-up.
        assert_eq!(fs::read(store.folder.path().join("runs")).expect("it has run").len(), 4);
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn ctrl_c_ends_a_replay_with_a_report() {
    let store = Store::new("", "prepare = 'sh -c \"echo >> {here}/runs\"'");
    let folder = store.folder.path();
    fs::write(folder.join("steps"), format!("nodes 1 quiet{PUT}")).expect("there is room");
    let mut command = schism(&["replay", "steps", "--target", "my.toml", "--runs", "9999"], folder);
    let running = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
    let has_run = (0..6_000).any(|_| {
        wait_ms(10);
        fs::read(folder.join("runs")).is_ok_and(|runs| runs.len() >= 3)
    });
    Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("it exists");
    let output = running.wait_with_output().expect("it ends");
    assert!(has_run && output.status.code() == Some(130), "{}", text(&output));
    assert!(text(&output).contains(" of 9999 runs; none failed"), "{}", text(&output));
}
