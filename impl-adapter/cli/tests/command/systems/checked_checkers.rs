//! Mistakes in judges, facts and actions, none of which may lead to a silent pass or a false alarm.

use super::whole_systems::Target;

const STEPS: &str = "nodes 1 quiet; @0ms c0 -> n1 take";
const CANNOT_FAIL: &str = "untested whether the `judge` can fail";
/// The start of a judge that goes on only if a result is not 7.
const EXPECTS_SEVEN: &str = r#"[ "$(grep '"result"' | grep -vc '"result":7,')" = 0 ] && exit"#;

/// A target whose node runs a script and sleeps, and whose client always gets 7.
fn target(keys: &str, node: &str, judge: &str) -> Target {
    let keys = format!(
        "nodes = 1\nstart = '{{here}}/node'\nready = 'test -e up'\nclient = '{{here}}/client'
         operations = 'take'\npromise = 'recovers'\n{keys}"
    );
    let client = r#"while read -r line; do echo '{"ok":7}'; done"#;
    let node = format!("{node}\n>up; exec sleep 9999");
    Target::new(&keys, &[("node", &node), ("client", client), ("judge", judge)])
}

#[track_caller]
fn replay(target: &Target, options: &str, code: i32, expected: &str) -> String {
    target.write("steps", STEPS);
    target.expect(&format!("replay steps --target my.toml {options}"), code, expected)
}

fn judged_by(judge: &str) -> Target {
    target("judge = '{here}/judge'\nsurvives = ''", "", judge)
}

#[test]
fn a_pass_says_if_the_judge_accepts_corrupted_answers() {
    judged_by("cat >/dev/null").check("--cases 2", 0, CANNOT_FAIL);
    judged_by("cat >/dev/null").replay(STEPS, 0, CANNOT_FAIL);
    let strict = judged_by(&format!("echo 'event 1: a log'; {EXPECTS_SEVEN}; echo wrong; exit 1"));
    let report = strict.replay(STEPS, 0, "passed");
    assert!(!report.contains(CANNOT_FAIL), "{report}");
}

#[test]
fn the_message_of_a_judge_is_not_lost() {
    for (ending, code, expected) in [
        ("echo 'event 3: twice' >&2", 3, "blamed an event, but exited with 0: event 3: twice"),
        ("echo token=7 twice >&2; exit 1", 1, "The judge rejects the run: token=7 twice"),
    ] {
        let judge = format!("echo checking; [ $(grep -c c0) = 0 ] && exit; {ending}");
        judged_by(&judge).replay(STEPS, code, expected);
    }
}

#[test]
fn a_failure_that_a_new_judge_does_not_find_is_no_verdict() {
    let judge = r#"while read -r line; do case $line in *'"end"'*)
        number=${line#*:}; echo "$message"; echo "${verdict:-pass} ${number%%,*}"; verdict=fail message=seen
    esac; done"#;
    let keys = "judge = '{here}/judge'\njudge-stays-alive = true\nsurvives = ''";
    target(keys, "", judge).check("--cases 2", 3, "may keep state between runs: seen");
}

#[test]
fn expected_facts_must_arrive() {
    let keys = "survives = ''\nfacts.electd = 'took (?<term>\\d+)'";
    for (node, code, expected) in [
        ("", 3, "no fact arrived"),
        ("echo took 1server: started", 3, "no fact arrived"),
        ("echo took 15ms again", 0, "did you mean `elected`?"),
    ] {
        replay(&target(keys, node, ""), "--time virtual", code, expected);
    }
    target(keys, "", "").check("--cases 1", 3, "no fact arrived");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_pass_names_a_file_of_facts_that_was_never_flushed() {
    const LISTENER: &str =
        "import socket, time; s = socket.create_server(('127.0.0.1', $PORT)); time.sleep(999)";
    for options in ["--time virtual", "--time real --runs 1"] {
        for node in ["", r#"exec 3>>"$SCHISM_FACTS""#] {
            let server = format!("{node}\n>up; exec /usr/bin/python3 -S -c \"{LISTENER}\"");
            let report = replay(&target("env.PORT = '{port}'", &server, ""), options, 0, "pass");
            assert_eq!(report.contains("but none arrived"), !node.is_empty(), "{report}");
        }
    }
}

#[test]
fn actions_that_always_fail_are_no_faults() {
    for (command, code, expected) in
        [("false", 3, "the action tidy never succeeded"), ("true", 0, "passed")]
    {
        let keys = format!("survives = 'actions'\nactions.tidy = 'env {command}'");
        target(&keys, "", "").check("--cases 3", code, expected);
    }
}
