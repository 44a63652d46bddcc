//! A judge and a final test command wait for a view that lags, as the built-in checks do.

use super::whole_systems::{IDLE_NODE, Target};

/// The lag of a view in seconds, with the exit code and a part of the report. The settle time is 15 s.
const LAGS: [(u32, i32, &str); 3] =
    [(2, 0, "passed"), (25, 3, "replication is slow"), (9999, 1, "the view is stale")];

const WRITE: &str = "date +%s >/tmp/written";

fn is_visible(lag: u32) -> String {
    format!("[ $(date +%s) -ge $(($(cat /tmp/written || echo 0) + {lag})) ]")
}

#[track_caller]
fn replay(target: &Target, schedule: &str, code: i32, expected: &str) {
    target.write("steps", schedule);
    target.expect("replay steps --target my.toml --time virtual", code, expected);
}

#[test]
fn the_final_reads_go_on_until_the_judge_accepts_them() {
    let keys = "nodes = 1\nstart = 'sleep 9999'\nready = 'true'\nclient = '{here}/client'
        operations = ['add', 'list?']\npromise = 'recovers'\nsurvives = ''\njudge = '{here}/judge'";
    // The message is the same without any read.
    let judge = r#"grep '"ok"' | tail -1 | grep -q '"result":true' && exit
        echo 'event 2: the view is stale'; exit 1"#;
    for (lag, code, expected) in LAGS {
        let client = format!(
            r#"while read -r line; do case $line in *add*) {WRITE}; echo '{{"ok":1}}'; continue;; esac
            if {}; then echo '{{"ok":true}}'; else echo '{{"ok":false}}'; fi; done"#,
            is_visible(lag)
        );
        let target = Target::new(keys, &[("client", &client), ("judge", judge)]);
        replay(&target, "nodes 1 quiet settle 15s; @0ms c0 -> n1 add", code, expected);
    }
}

#[test]
fn a_final_test_gets_a_pause_if_it_needs_one() {
    for (lag, code, expected) in LAGS {
        let check = format!("{} || {{ echo the view is stale; exit 1; }}", is_visible(lag));
        let scripts = [("tests/serial_driver_a", WRITE), ("tests/finally_a", &check)];
        let target = Target::new(IDLE_NODE, &scripts);
        replay(&target, "nodes 1 quiet settle 15s; @0ms run serial_driver_a", code, expected);
    }
}

/// The second driver loses the data. Without it, the test fails at once too, but only because the view lags.
#[test]
fn shrinking_keeps_the_step_without_which_a_final_test_only_needs_a_pause() {
    let check = format!("[ ! -e /tmp/lost ] && {} || exit 1", is_visible(2));
    let scripts = [
        ("tests/serial_driver_write", WRITE),
        ("tests/serial_driver_lose", "touch /tmp/lost"),
        ("tests/finally_a", &check),
    ];
    let target = Target::new(IDLE_NODE, &scripts);
    let steps =
        "@0ms run serial_driver_lose; @+0ms run serial_driver_write; @+0ms run serial_driver_write";
    target.write("steps", &format!("nodes 1 quiet settle 15s; {steps}"));
    target.expect("shrink steps --target my.toml --time virtual", 0, "run serial_driver_lose");
    target.check("--cases 8", 1, "run serial_driver_lose");
}

#[test]
fn a_final_test_that_would_pass_the_second_time_fails() {
    let check = "[ -e /tmp/tried ] || { touch /tmp/tried; exit 1; }";
    let target = Target::new(IDLE_NODE, &[("tests/eventually_a", check)]);
    replay(&target, "nodes 1 quiet", 1, "the test eventually_a failed");
}
