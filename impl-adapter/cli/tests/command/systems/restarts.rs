//! The key `restart`, in both kinds of time.

use super::require_redis;
use super::whole_systems::Target;

const CRASH: &str = "nodes 1 quiet settle 20s survives crashes; @0ms crash app";

/// A node that runs these commands in each life but the first. `$life` counts from 1.
fn later_lives(keys: &str, commands: &str) -> Target {
    let keys = format!(
        "tests = 'tests'\n[roles.app]\nstart = '{{here}}/node'\nready = 'test -e lives'\n{keys}"
    );
    let node = format!(
        "echo >>lives; life=$(wc -l <lives); [ $life = 1 ] || {{ {commands}; }}; exec sleep 9999"
    );
    Target::new(&keys, &[("node", &node), ("tests/finally_a", "sleep 1")])
}

#[test]
fn a_supervised_exit_is_no_failure_and_is_counted() {
    let commands = "[ $life -gt 4 ] || { echo cannot connect; exit 3; }";
    later_lives("", commands).replay(CRASH, 1, "a node ends by itself");
    let report =
        later_lives("restart = 'always'", commands).replay(CRASH, 0, "starts again in 400ms");
    assert!(report.contains("app ended by itself 3 times"), "{report}");
}

#[test]
fn a_node_that_keeps_dying_fails_with_its_output() {
    for commands in [
        "echo cannot connect; exit 3",
        "sleep 8; [ $life = 3 ] || sleep 4; echo cannot connect; kill -ABRT $$",
    ] {
        // The first exit must fall within the run.
        let commands = format!("[ $life = 2 ] && exit 1; {commands}");
        let steps = CRASH.replace("20s", "40s");
        let report = later_lives("restart = true", &commands).replay(&steps, 1, "app keeps dying");
        assert!(report.contains("The last output of app: cannot connect"), "{report}");
    }
}

#[test]
fn a_node_keeps_dying_although_its_lives_outlast_the_settle_time() {
    let target = later_lives("restart = 'always'", "sleep 3; exit 1");
    let steps =
        "nodes 1 quiet settle 2s linger 5s survives crashes; @0ms crash app; @+1s restart app";
    target.replay(steps, 1, "app keeps dying");
}

#[test]
fn a_node_that_has_died_once_before_the_faults_end_must_outlast_that_life() {
    let steps =
        "nodes 1 quiet settle 60s linger 26s survives crashes; @0ms crash app; @+1s restart app";
    later_lives("restart = 'always'", "sleep 25; exit 1").replay(steps, 1, "app keeps dying");
    later_lives("restart = 'always'", "[ $life != 2 ] || { sleep 25; exit 1; }")
        .replay(steps, 0, "1 time");
}

#[test]
fn a_node_may_die_for_as_long_as_faults_last() {
    let target = later_lives("restart = 'always 10s'", "[ $life -gt 7 ] || exit 1");
    target.replay(&format!("{CRASH}; @1s restart app; @55s restart app"), 0, "6 times");
    target.replay(CRASH, 1, "app keeps dying");
}

#[test]
fn on_failure_does_not_restart_a_node_that_succeeds() {
    let exit = |status| format!("[ $life -gt 2 ] || exit {status}");
    later_lives("restart = 'on-failure'", &exit(0)).replay(CRASH, 1, "a node ends by itself");
    later_lives("restart = 'on-failure'", &exit(1)).replay(CRASH, 0, "1 time");
    later_lives("restart = 'unless-stopped'", &exit(0)).replay(CRASH, 0, "1 time");
}

#[test]
fn a_node_that_begins_to_die_during_the_last_test_is_watched() {
    let target = later_lives("restart = 'always'", "[ $life = 2 ] && sleep 0.5; exit 1");
    target.replay(CRASH, 1, "app keeps dying");
}

#[test]
fn a_node_is_restarted_in_the_set_up_until_it_has_died_for_too_long() {
    let keys = "tests = 'tests'\nrestart = 'always'
        [roles.app]\nstart = '{here}/node'\nready = 'test -e up'";
    for (lives, code, expected) in
        [(3, 0, "2 times"), (99, 2, "the set-up failed: app keeps dying")]
    {
        let node =
            format!("echo >>lives; [ $(wc -l <lives) = {lives} ] || exit 1; >up; sleep 9999");
        let target = Target::new(keys, &[("node", &node), ("tests/finally_a", "")]);
        target.write("steps", "nodes 1 quiet");
        target.expect("replay steps --target my.toml", code, expected);
    }
}

#[test]
#[ignore = "needs real time and redis-server"]
fn both_kinds_of_time_restart_a_server() {
    require_redis();
    let keys = "nodes = 1\nstart = '{here}/node {port}'\nclient = 'redis'\npromise = 'linearizable'
        restart = 'on-failure 20ms'\nsettle = '2s'";
    for (deaths, code, expected) in [("1|3|4", 0, "3 times"), ("[2-9]|??*", 1, "n1 keeps dying")] {
        let node = format!(
            "echo >>lives; case $(wc -l <lives) in {deaths}) exit 1; esac
             exec redis-server --port $1 --bind 127.0.0.1 --appendonly yes --appendfsync always"
        );
        let target = Target::new(keys, &[("node", &node)]);
        let steps = "nodes 1 quiet survives crashes; @0ms c0 -> n1 put k1 1; @+0ms crash n1";
        target.write("steps", steps);
        for time in ["virtual", "real --runs 1"] {
            target.expect(&format!("replay steps --target my.toml --time {time}"), code, expected);
        }
    }
}
