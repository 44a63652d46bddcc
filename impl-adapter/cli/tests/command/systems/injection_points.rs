//! A short search finds bugs at later writes, in periodic work, at timers and behind blocked replies, and the steps that
//! aim at these points hit them.

use super::whole_systems::{Target, actions};

fn target(survives: &str, store: &str, proxy: Option<&str>) -> Target {
    let role = |name: &str, bugs: &str| {
        format!(
            "[roles.{name}]\nport = 80\nstart = '/usr/bin/python3 -S {{here}}/node.py {name} {bugs}'\n"
        )
    };
    let proxy = proxy.map_or_else(String::new, |bugs| role("proxy", bugs) + "after = 'store'\n");
    let keys = format!(
        "version = 6\npromise = 'keeps-writes'\nlargest-value = 0\nsurvives = '{survives}'\n{}{proxy}client = 'http /{{key}}'",
        role("store", store)
    );
    let target = Target::new(&keys, &[]);
    target.write("node.py", include_str!("injection_points.py"));
    target
}

/// Searches for a bug, checks that its steps pass on the `fixed` system, and returns them.
fn find(buggy: &Target, fixed: &Target, cases: u32, failure: &str) -> String {
    let result = buggy.check(&format!("--cases {cases} --shrink-seconds 1ms"), 1, failure);
    fixed.write("steps", result["counterexample"]["schedule"].as_str().expect("it has failed"));
    fixed.expect("replay steps --target my.toml", 0, "passed");
    actions(&result).join("; ")
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_crash_hits_the_second_write_of_an_instant_and_work_that_runs_every_ten_seconds() {
    let store = |bugs| target("crashes", bugs, None);
    let steps = find(&store("two-writes strict"), &store("two-writes"), 30, "ends by itself");
    assert!(steps.contains("before it writes journal for the 2nd time"), "{steps}");
    let steps = find(&store("long-record strict"), &store("long-record"), 150, "ends by itself");
    assert!(steps.contains("writes journal for the 1"), "{steps}");
    find(&store("periodic empties-first"), &store("periodic"), 40, "lost acknowledged write");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn an_ending_exposes_what_a_failed_snapshot_has_forgotten() {
    let store = |bugs| target("crashes disk-errors", bugs, None);
    let steps =
        find(&store("periodic forgets-changes"), &store("periodic"), 60, "lost acknowledged write");
    assert!(steps.contains("disk store fails"), "{steps}");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_disk_error_hits_the_write_with_its_number() {
    let store = target("disk-errors", "two-writes", None);
    let replay = |nth: u32, code, text| {
        let put = "@+0ms c0 -> store put k1 1";
        let header = "nodes 1 quiet version 6 survives disk-errors";
        store.write(
            "steps",
            &format!("{header}; @0ms disk store fails its {nth}th write; {put}; {put}"),
        );
        store.expect("replay steps --target my.toml", code, text)
    };
    replay(4, 0, "3 of its 3 steps took effect");
    replay(50, 3, "no effect");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_reply_stays_blocked_until_its_caller_gives_up_under_each_kind_of_fault() {
    for (survives, word) in [("delays", "delay"), ("holds", "hold"), ("loss", "lose")] {
        let proxy = |bugs| target(survives, "", Some(bugs));
        let steps = find(&proxy("impatient"), &proxy(""), 60, "SIGABRT");
        assert!(steps.contains(&format!("and {word} for 70s")), "{steps}");
    }
    // A search finds this one earlier, in the trial for timeouts.
    let steps = "@0ms intercept the 1st reply of store to proxy and pause for 70s; @+0ms c0 -> proxy put k1 1";
    for (bugs, code, text) in [("impatient", 1, "SIGABRT"), ("", 0, "2 of its 2 steps took effect")]
    {
        let proxy = target("pauses", "", Some(bugs));
        proxy.write("steps", &format!("nodes 2 quiet version 6 survives pauses; {steps}"));
        proxy.expect("replay steps --target my.toml", code, text);
    }
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_request_crosses_an_idle_timeout_and_a_retry_loses_its_reply() {
    let proxy = |survives, bugs| target(survives, "", Some(bugs));
    find(&proxy("delays", "trusts-idle"), &proxy("delays", ""), 30, "SIGABRT");
    let steps =
        find(&proxy("link-resets", "third-attempt"), &proxy("link-resets", ""), 80, "SIGABRT");
    assert!(steps.contains("intercept the 2nd reply"), "{steps}");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_step_can_make_the_first_write_of_a_cluster() {
    let store = target("crashes", "", None);
    let steps = "@0ms skip-setup-write; @+0ms c0 -> store get k1000000; @+0ms c0 -> store put k1 1";
    store.write("steps", &format!("nodes 1 quiet version 6; {steps}"));
    store.expect("replay steps --target my.toml --log", 0, "answers c0 get k1000000: nothing");
}
