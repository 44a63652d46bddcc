//! Jobs that run again at an upgrade.

use super::whole_systems::Target;

const CLAIM: &str = "nodes 3 quiet settle 5s survives crashes upgrades downgrades";

/// A database, a job with these keys, two nodes that have a second version, and a job after those.
fn with_migration(keys: &str, migration: &str) -> Target {
    let keys = format!(
        "tests = 'tests'\n[roles.db]\nstart = 'sleep 9999'
         [roles.schema]\nonce = true\nafter = 'db'\n{keys}
         [roles.api]\nnodes = 2\nafter = 'schema'\nstart = 'sleep 9999'
         upgraded = {{ start = \"sh -c 'echo second version; sleep 9999'\" }}
         [roles.tidy]\nonce = true\nafter = 'api'\nupgraded = {{ start = 'true' }}"
    );
    Target::new(&keys, &[("migrate", migration), ("tests/finally_a", "")])
}

#[test]
fn a_job_runs_once_before_the_roles_that_wait_for_it_and_after_the_others() {
    let keys = "start = '{here}/migrate 1'\nupgraded = { start = '{here}/migrate 2' }";
    let target = with_migration(keys, "sleep 1; mkdir schema-$1");
    let steps = "@0ms upgrade api-1; @2s downgrade api-1; @3s upgrade api-1";
    let report = target.replay(&format!("{CLAIM}; {steps}"), 0, "passed");
    assert_eq!(report.matches("the job schema has run").count(), 1, "{report}");
    assert!(report.find("the job schema") < report.find("┆ second version"), "{report}");
    assert!(!report.contains("the job tidy"), "{report}");
    let both = format!("{CLAIM}; @0ms upgrade api-1; @2s upgrade api-2");
    let report = target.replay(&both, 0, "the job tidy has run");
    assert!(report.rfind("┆ second version") < report.find("the job tidy"), "{report}");
}

#[test]
fn a_job_waits_for_its_database() {
    let target = with_migration("start = '{here}/migrate'\nupgraded = {}", "");
    let steps = format!("{CLAIM}; @0ms crash db; @1s upgrade api-1; @9s restart db");
    let report = target.replay(&steps, 0, "the job schema has run");
    assert!(report.find("restart db") < report.find("the job schema"), "{report}");
}

#[test]
fn a_job_that_fails_at_an_upgrade_fails_the_run() {
    let migration = "[ -e table ] && echo error: the table exists && exit 1; >table";
    let steps = format!("{CLAIM}; @0ms upgrade api-1");
    let again = with_migration("start = '{here}/migrate'\nupgraded = {}", migration);
    again.replay(&steps, 1, "migrate` failed: error: the table exists");
    with_migration("start = '{here}/migrate'", migration).replay(&steps, 0, "passed");
}
