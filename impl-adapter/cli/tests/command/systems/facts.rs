//! Target files whose programs report facts, through their file or their output.

use super::whole_systems::Target;
use schism_live::processes::System;

const NODES: &str =
    "nodes = 2\nstart = '{here}/node {id}'\nsurvives = 'crashes'\ntests = 'tests'\nsettle = '5s'\n";
const RAFT: &str = "protocol = 'raft'";
const IDLE: &str = "nodes 2 quiet survives crashes\n@1s run parallel_driver_idle";
const RESTART: &str =
    "nodes 2 quiet survives crashes\n@1s crash n1\n@2s restart n1\n@3s run parallel_driver_idle";

/// In the script, `fact NAME FIELDS` appends to the file of facts, and `$life` counts the starts from 1.
fn target(keys: &str, script: &str) -> Target {
    let prelude = r#"fact() { echo "{\"fact\":\"$1\"${2:+,$2}}" >>"$SCHISM_FACTS"; }
                     echo >>lives; life=$(wc -l <lives)"#;
    let script = format!("{prelude}\n{script}\nexec sleep 9999");
    Target::new(
        &format!("{NODES}{keys}"),
        &[("node", &script), ("tests/parallel_driver_idle", "true")],
    )
}

#[track_caller]
fn replay(target: &Target, steps: &str, code: i32, expected: &str) -> String {
    target.write("steps", steps);
    target.expect("replay steps --target my.toml", code, expected)
}

#[test]
fn two_leaders_in_a_term_are_found_in_the_file_and_in_the_output() {
    let pattern = r"facts.elected = 'leader of term (?<term>\d+)$'";
    for (keys, report) in [
        ("", r#"fact elected "\"term\":$term""#),
        (pattern, r#"printf '\033[32mleader of term %s\033[0m\n' $term"#),
    ] {
        replay(
            &target(keys, &format!("term=3; {report}")),
            IDLE,
            1,
            "n1 and n2 were both elected leader of term 3",
        );
        replay(
            &target(keys, &format!("term=$1; {report}")),
            IDLE,
            0,
            "1 of 20 replication rules were checked",
        );
    }
}

#[test]
fn a_log_with_exact_facts_skips_no_index() {
    let snapshot = r#"fact exact; boot; fact snapshot '"index":2'"#;
    for (start, index, code, expected) in [
        ("fact exact; boot", 3, 1, "the log of n1 skips index 2"),
        ("fact exact; boot", 2, 0, "passed"),
        (snapshot, 3, 0, "passed"),
        ("boot", 3, 0, "passed"),
    ] {
        let script = format!(
            r#"boot() {{ fact booted '"applied":0,"last":0'; fact appended '"index":1,"term":1'; }}
               {start}; [ $1 = 2 ] || fact appended '"index":{index},"term":1'"#
        );
        replay(&target(RAFT, &script), IDLE, code, expected);
    }
}

#[test]
fn a_restarted_follower_must_apply_its_entries_again_without_a_write() {
    let script = r#"fact exact; fact booted "\"applied\":0,\"last\":$((life - 1))"
                    fact appended '"index":1,"term":1'; fact term '"term":1,"vote":1'
                    [ $1 = 2 ] || fact elected '"term":1'; sleep 0.2
                    apply() { fact committed '"index":1'; fact applied '"index":1,"term":1'; }"#;
    let steps =
        "nodes 2 quiet version 6 survives crashes\n@1s run parallel_driver_idle\n@2s crash n2";
    let denies = "warnings.stuck-follower = 'deny'";
    replay(&target(denies, &format!("{script}\napply")), steps, 0, "passed");
    let stuck = target(denies, &format!("{script}\n[ $life = 2 ] || apply"));
    replay(&stuck, steps, 1, "n2 had committed only up to index 0");
}

#[test]
fn a_failure_of_the_trial_that_real_time_cannot_see_stays_a_failure() {
    let script = r#"fact exact; fact booted '"applied":0,"last":0'
                    fact appended '"index":1,"term":2'; fact appended '"index":2,"term":1'"#;
    replay(
        &target("", script),
        IDLE,
        3,
        "add, for example, `protocol = \"raft\"` to the target file",
    );
    let report = replay(&target(RAFT, script), IDLE, 1, "terms in a log never fall");
    assert!(!report.contains("runs in real time"), "{report}");
}

#[test]
fn a_vote_in_the_output_may_precede_its_sync_unless_a_candidate_has_it() {
    let keys = r"[facts]
                 name = 'I am (?<name>\w+)'
                 term = 'vote for (?<vote>\w+) in (?<term>\d+)'
                 granted = 'vote of (?<from>\w+) in (?<term>\d+)'";
    let votes = "echo I am node$1; sleep 0.1; case $1$life in 11) echo vote for node2 in 4;; 12) echo vote for node1 in 4;; esac";
    replay(&target(keys, votes), RESTART, 0, "passed");
    let granted = target(keys, &format!("{votes}; [ $1 = 1 ] || echo vote of node1 in 4"));
    replay(&granted, RESTART, 1, "n1 voted twice in term 4");
}

#[test]
fn a_pass_names_its_clauses_the_next_fact_and_what_never_matched() {
    let keys =
        r"facts = { elected = 'leads (?<term>\d+)', snapshot = 'compacts to (?<index>\d+)' }";
    let target = target(keys, r#"[ $1 = 2 ] || echo leads 1; fact token '"owner":2'"#);
    let result = target.check(
        "--cases 2 --longest-timeout 100ms",
        0,
        "1 of 20 replication rules were checked: one leader in a term",
    );
    let report = target.expect(
        "check my.toml --seed 1 --no-save --cases 2 --longest-timeout 100ms --verbose",
        0,
        "own facts token",
    );
    for part in [
        "add next term with vote, granted, to check: a term never goes back",
        r"1 log pattern (snapshot), which matched no line: snapshot = 'compacts to (?<index>\d+)'",
    ] {
        assert!(report.contains(part), "{report}");
    }
    let entries = result["account"].as_array().expect("it has an account");
    assert!(entries.iter().any(|it| it["topic"] == "pattern" && it["completed"] == 0), "{result}");
}

#[test]
fn roles_from_facts_trigger_steps() {
    let script = r#"case $1 in 1) fact elected '"term":1'; sleep 2; fact follows;; 2) sleep 2; fact elected '"term":2';; esac"#;
    let steps =
        "nodes 2 quiet survives crashes\n@1s run parallel_driver_idle\n@elected +1ms crash leader";
    let target = target("leads = 'facts'", script);
    target.write("steps", steps);
    target.expect("replay steps --target my.toml --log", 0, "crash leader (n2)");
}

#[test]
fn a_line_that_is_no_fact_leaves_the_run_without_a_verdict() {
    for (script, reason) in [
        (r#"fact committed '"idx":3'"#, "`index` is missing"),
        (r#"fact applied '"index":1,"digest":123456789012345678901234567890'"#, "must be a text"),
        (r#"echo elected 3 >>"$SCHISM_FACTS""#, "it is no JSON object"),
        (r#"echo '{"term":3}' >>"$SCHISM_FACTS""#, "`fact` must be its name"),
    ] {
        replay(&target("", script), IDLE, 3, reason);
    }
}

#[test]
fn a_report_quotes_the_lines_of_two_entries_at_one_index() {
    let target = target("", r#"fact applied "\"index\":1,\"digest\":\"x$1\"""#);
    let report = replay(&target, IDLE, 1, "two entries at index 1");
    assert!(report.contains(r#""digest":"x1""#) && report.contains(r#""digest":"x2""#), "{report}");
}

#[test]
fn an_object_may_come_in_pieces_and_a_crash_may_cut_it() {
    let pieces = r#"printf '{"fact":\n "elected",' >>"$SCHISM_FACTS"; sleep 0.1; printf ' "term": 3}' >>"$SCHISM_FACTS""#;
    replay(&target("", pieces), IDLE, 1, "two leaders in term 3");
    replay(&target("", r#"printf '{"fact":"elec' >>"$SCHISM_FACTS""#), RESTART, 0, "passed");
}

#[test]
fn members_are_judged_by_the_limits_of_the_file() {
    let keys = "membership = { period = '100ms', suspicion = '500ms', spread = '500ms' }";
    let believes = |status: &str| {
        format!(
            r#"fact believes "\"of\":$((3 - $1)),\"generation\":1,\"incarnation\":0,\"status\":\"{status}\"""#
        )
    };
    let joins =
        format!(r#"fact exact; fact joined '"generation":1'; sleep 0.1; {}"#, believes("alive"));
    let steps = "nodes 2 quiet survives crashes\n@4s run parallel_driver_idle";
    replay(&target(keys, &joins), steps, 0, "passed");
    let expels = format!("{joins}; sleep 2; [ $1 = 2 ] || {}", believes("down"));
    replay(&target(keys, &expels), steps, 1, "a live member was declared down");
    let suspects = format!("{joins}; sleep 2; [ $1 = 2 ] || {}", believes("suspect"));
    replay(&target(keys, &suspects), steps, 0, "passed");
    let probes = keys.replace(" }", ", indirect-probes = 1 }");
    replay(&target(&probes, &joins), steps, 0, "passed");
    replay(&target(&probes, &suspects), steps, 1, "though it was up, and reachable directly");
    // These lines may be late.
    replay(
        &target(keys, &expels.replace("fact exact; ", "")),
        steps,
        0,
        "its facts are not `exact`",
    );
}

#[test]
#[ignore = "runs in real time"]
fn real_time_checks_what_it_can_order() {
    let keys = "nodes = 1\nstart = '{here}/node {port}'\nclient = 'redis'\npromise = 'recovers'\ntime = 'real'\nsurvives = 'crashes'";
    let node = r#"term=5; [ -e seen ] && term=4; touch seen
                  echo "{\"fact\":\"term\",\"term\":$term}" >>"$SCHISM_FACTS"
                  exec redis-server --bind 127.0.0.1 --port $1"#;
    let target = Target::new(keys, &[("node", node)]);
    let steps = "nodes 1 quiet survives crashes\n@0ms c0 -> n1 put k1 1\n@100ms crash n1\n@200ms restart n1";
    replay(&target, steps, 1, "n1 went back to an older term");
    let truncates = Target::new(keys, &[("node", &node.replace(">>", ">"))]);
    replay(&truncates, steps, 3, "its file was truncated");
}

#[test]
fn a_mistake_in_a_pattern_is_named() {
    for (keys, expected) in [
        ("facts.elected = 'leader (?<term>'", "`facts.elected`: regex parse error"),
        (r"facts.elected = 'leader (?<trem>\d+)'", "no field `trem`; did you mean `term`?"),
        (r"facts.committed = 'commit (\d+)'", "needs the group (?<index>...)"),
        ("facts.elected = '.*'", "must match a part of one line"),
        ("facts.elected = 3", "expected a pattern in quotes"),
        ("facts = 'elected'", "`facts`: expected a table"),
        ("membership.period = '1s'", "missing field `suspicion`"),
    ] {
        let file =
            format!("nodes = 1\nstart = 'store'\nclient = 'redis'\npromise = 'recovers'\n{keys}");
        let error = System::parse(&file, &[]).expect_err(keys).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn patterns_are_inherited_only_with_their_command() {
    let base = "nodes = 1\nstart = 'store'\nclient = 'redis'\npromise = 'recovers'\nfacts.elected = 'leads'";
    let has_pattern = |keys: &str| {
        let system = System::parse(&format!("extends = 'base'\n{keys}"), &[("base", base)]);
        format!("{:?}", system.expect(keys)).contains(r#"("elected", "leads")"#)
    };
    assert!(has_pattern("nodes = 3") && has_pattern("start = 'other'\nfacts = true"));
    assert!(
        !has_pattern("start = 'other'")
            && !has_pattern("facts = false")
            && !has_pattern("facts.elected = []")
    );
}

#[test]
fn leases_are_compared_by_the_wall_clocks_of_programs() {
    // n1 owns for `length` from its start, and n2 from 0.5 s later.
    let lease = |length: &str, resource: &str| {
        let script = format!(
            r#"fact exact; sleep 2; [ $1 = 1 ] || sleep 0.5
               fact owns "\"token\":$1,\"until_us\":$(($(date +%s%6N) {length})){resource}""#
        );
        target("protocol = 'lease'", &script)
    };
    let steps = "nodes 2 quiet survives crashes\n@3s run parallel_driver_idle";
    replay(&lease("+ 400000", ""), steps, 0, "passed");
    replay(&lease("+ 600000", ""), steps, 1, "two owners at one time");
    replay(&lease("+ 600000", r#",\"resource\":\"a\""#), steps, 1, "group a: two owners");
    replay(&lease("+ 600000", r#",\"resource\":\"a$1\""#), steps, 0, "passed");
    replay(&lease("/ 1000", ""), steps, 3, "must be in microseconds since 1970");
}

#[test]
fn an_unknown_protocol_lists_the_known_ones() {
    replay(&target("protocol = 'pbft'", ""), IDLE, 2, "viewstamped");
}

#[test]
fn a_pattern_may_keep_a_name_that_the_model_has_for_other_fields() {
    let keys = r"facts = { accepted = 'order (?<order>\d+)', recovering = 'recovering' }";
    replay(&target(keys, "echo recovering; echo order 7"), IDLE, 0, "passed");
}
