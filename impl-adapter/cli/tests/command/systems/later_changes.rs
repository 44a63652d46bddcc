//! A schedule gives the verdict of a search after its target file has gained a service, and if recovery is slow.

use super::whole_systems::Target;

#[test]
fn steps_that_name_their_services_run_after_another_is_added() {
    let keys = "survives = 'crashes'\n[roles.cache]\nstart = 'sleep 9999'\nready = 'true'
                [roles.db]\nstart = '{here}/node'\nready = 'test -e up'";
    let node = "[ -e up ] && assert always false kept; >up; sleep 9999";
    let target = Target::new(keys, &[("node", node)]);
    let crash = "nodes 1 quiet survives crashes; @0ms crash";
    target.replay(&format!("{crash} db"), 1, "The assertion `kept` failed in db.");
    // The number may now be that of another service.
    target.replay(&format!("{crash} n1"), 2, "have 2 nodes, not 1");
}

#[test]
#[ignore = "needs python3"]
fn a_written_schedule_waits_for_recovery_as_long_as_a_search() {
    for (seconds, settle, code) in [(50, "", 0), (50, "settle 15s", 3), (9999, "", 3)] {
        let keys = "nodes = 1\nstart = '{here}/node {port}'\nclient = 'redis'\npromise = 'recovers'
                    survives = 'crashes'\nlargest-value = 0\nlongest-timeout = '1s'";
        let node = format!(
            "[ -e up ] && sleep {seconds}; >up; exec /usr/bin/python3 -S ${{0%/*}}/store.py $1 1"
        );
        let target = Target::new(keys, &[("node", &node)]);
        target.write("store.py", include_str!("resp_store.py"));
        let steps = "survives crashes; @0ms c0 -> n1 put k1 1; @+10ms crash n1";
        target.write("steps", &format!("nodes 1 quiet version 4 {settle} {steps}"));
        target.expect("replay steps --target my.toml --time virtual", code, "");
    }
}
