//! Each call on a file can fail or be short, and a short search finds the program that overlooks it.

use super::whole_systems::{Target, actions};

const LIMITS: &str = "disturb:erofs:100..100:lasting disturb:disk-space:100..100:lasting";

fn store(survives: &str, mistake: &str) -> Target {
    let keys = format!(
        "version = 6\npromise = 'keeps-writes'\nlargest-value = 0\nsurvives = '{survives}'\ntime = 'virtual'\n\
         [roles.store]\nport = 80\nstart = '/usr/bin/python3 -S {{here}}/store.py {{dir}} {mistake}'\n\
         client = 'http /{{key}}'"
    );
    let target = Target::new(&keys, &[]);
    target.write("store.py", include_str!("failing_calls.py"));
    target
}

/// Searches for a mistake, and checks that the steps of its failure pass without it.
fn assert_found(survives: &str, mistake: &str, step: &str, note: &str) {
    let result = store(survives, mistake).check("--cases 40 --shrink-seconds 1ms", 1, note);
    let steps = actions(&result).join("; ");
    assert!(steps.contains(step), "{mistake}: {steps}");
    let fixed = store(survives, "");
    fixed.write("steps", result["counterexample"]["schedule"].as_str().expect("it has failed"));
    fixed.expect("replay steps --target my.toml", 0, "passed");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_search_finds_a_failed_read_in_a_recovery_and_a_failed_rename() {
    let survives = "crashes disk-errors";
    assert_found(survives, "read", "fails its next read", "`values`: the read failed with EIO");
    assert_found(
        survives,
        "rename",
        "fails its next rename",
        "`next`: the rename failed with ENOSPC",
    );
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn soak_a_search_finds_each_other_overlooked_result() {
    for (survives, mistake, step, note) in [
        ("crashes", "short-read", "shortens its next read", "`values`: the read transferred"),
        ("crashes", "short-write", "shortens its 2nd write", "`next`: the write transferred"),
        ("crashes", "open", " open", "`values`: the open failed with EIO"),
        ("crashes", "lookup", "next lookup", "`values`: the lookup failed with EIO"),
        ("crashes", "listing", "next listing", "`.`: the listing failed with EIO"),
        ("crashes", "truncation", "next truncation", "`next`: the truncation failed with EIO"),
        ("power-loss", "directory-sync", "sync", "lost acknowledged write"),
        ("power-loss", "repeated-sync", "sync", "succeeded, but wrote nothing"),
        ("", "close", "next close", "`next`: the close failed with EIO"),
        ("", "removal", "next removal", "`lock`: the removal failed with EIO"),
    ] {
        assert_found(&format!("{survives} disk-errors"), mistake, step, note);
    }
    for (claim, error) in LIMITS.split(' ').zip(["EROFS", "ENOSPC"]) {
        assert_found(claim, "any-change", "disturb store", &format!("failed with {error}"));
    }
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn soak_a_program_that_ends_at_each_error_passes() {
    let survives = format!("crashes power-loss disk-errors {LIMITS}");
    store(&survives, "").check("--cases 300", 0, "passed");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_limit_of_the_disk_acts_in_virtual_time_until_it_ends() {
    let store = store(LIMITS, "");
    for (name, wait, code, text) in [
        ("erofs", 0, 0, "2 of its 2 steps took effect"),
        ("disk-space", 0, 0, "2 of its 2 steps took effect"),
        ("erofs", 2, 3, "no effect"),
    ] {
        let steps = format!("@0ms disturb store {name} 100 for 1s; @+{wait}s c0 -> store put k1 1");
        store.write("steps", &format!("nodes 1 quiet survives {LIMITS}; {steps}"));
        store.expect("replay steps --target my.toml", code, text);
    }
}
