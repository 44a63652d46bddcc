//! Schedules without a version, which may have been written for an earlier release.

use super::whole_systems::{IDLE_NODE, Target};

/// Tests have this variable since version 4. Without it, the script works only once.
const WORKS_ONCE_BEFORE_4: &str = "test -n \"$ANTITHESIS_STOP_FAULTS\" || mkdir /tmp/once";
const HINT: &str = "To keep that failure, add `version 3`";

#[test]
fn no_command_passes_a_schedule_that_fails_on_an_earlier_version() {
    let scripts = [("tests/parallel_driver_a", WORKS_ONCE_BEFORE_4), ("tests/finally_a", "")];
    let target = Target::new(IDLE_NODE, &scripts);
    let write = |name, version| {
        let step = "@0ms run parallel_driver_a";
        target.write(name, &format!("nodes 1 quiet {version}; {step}; {step}"));
    };
    write("proptest-regressions/my.toml/old.schedule", "");
    target.expect("check my.toml --cases 1 --seed 1", 3, HINT);
    for (version, code, text) in
        [("", 1, HINT), ("version 3", 1, "FAILED"), ("version 4", 0, "passed")]
    {
        write("steps", version);
        target.expect("replay steps --target my.toml", code, text);
    }
    write("steps", "");
    target.expect("replay steps --target my.toml --bisect", 1, HINT);
    target.expect("confirm steps --target my.toml --cases 1", 1, HINT);
    target.expect("inspect steps --target my.toml --run true", 0, HINT);
    write("own.schedule", "");
    target.expect("check own.schedule --on my.toml --vary --cases 1", 3, HINT);
}

#[test]
fn a_target_that_never_works_on_an_earlier_version_passes_with_a_remark() {
    let needs_version_4 = "test -n \"$ANTITHESIS_STOP_FAULTS\"";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", needs_version_4)]);
    target.write("steps", "nodes 1 quiet; @1s run parallel_driver_a");
    target.expect(
        "replay steps --target my.toml",
        0,
        "with `version 3` in its header, the schedule fails",
    );
}

#[test]
fn a_run_with_a_quiet_period_is_not_tried_on_versions_without_them() {
    let test = "if [ -n \"$ANTITHESIS_STOP_FAULTS\" ]; then $ANTITHESIS_STOP_FAULTS 1; else mkdir /tmp/once; fi";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", test)]);
    target.write("steps", "nodes 1 quiet; @0ms run parallel_driver_a; @2s run parallel_driver_a");
    target.expect("replay steps --target my.toml", 0, "passed");
}
