//! Runs the target file of the how-to on CRDTs.

use super::whole_systems::Target;

fn map(keys: &str) -> Target {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/howto/crdt/map.toml");
    Target::new(&format!("extends = '{file}'\n{keys}"), &[])
}

#[test]
#[ignore = "needs Python, and some seconds"]
fn an_earlier_write_may_win_only_under_the_promise_eventual() {
    let steps = "nodes 2 quiet; @0ms c1 -> n2 put k1 1; @+0ms c0 -> n1 put k1 2";
    map("").replay(steps, 0, "a write that lost to an earlier one");
    map("promise = 'keeps-writes'").replay(steps, 1, "keeps writes");
}

#[test]
#[ignore = "needs Python, and some seconds"]
fn one_of_the_first_cases_outlasts_the_replication_delay() {
    map("").check("--cases 2", 0, "passed");
    map("env.BUG = 'sends-once'").check("--cases 4 --shrink-seconds 1", 1, "the nodes differ");
}
