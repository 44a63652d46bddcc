//! Target files and built-in targets that claim to serve while nodes are away.

use super::whole_systems::{Target, actions};

const STORE: &str = include_str!("../../../../../model/commands/starts/system/store.py");
const CLIENT: &str = include_str!("../../../../../model/commands/starts/system/client.py");

#[test]
#[ignore = "needs much time and python3"]
fn soak_only_the_claim_sees_that_a_program_needs_all_nodes() {
    let keys =
        "nodes = 3\nstart = '/usr/bin/python3 -S {here}/store.py {id} {host}:{port} {each_member}'
                member = '{host}:{public_port}'\nclient = '/usr/bin/python3 -S {here}/client.py'
                promise = 'keeps-writes'\nsurvives = 'crashes'\nlongest-timeout = '100ms'";
    let target = Target::new(keys, &[]);
    target.write("client.py", CLIENT);
    target
        .write("store.py", &STORE.replace("2 * len(answers) <= len(members)", "len(answers) < 3"));
    target.check("--cases 3", 0, "untested progress during faults");
    target.write("my.toml", &format!("{keys}\navailable = 'majority within 1s'"));
    let result = target.check("--cases 12", 1, "was down. In the 2s from");
    assert_eq!(actions(&result).len(), 2, "{result}");
}

#[test]
fn with_roles_the_tests_are_the_probe() {
    let roles = "tests = 'tests'\nsurvives = 'crashes'\n[roles.cache]\nnodes = 2\nstart = 'sleep 9999'\nready = 'true'";
    let steps = "nodes 2 quiet survives crashes; @0ms crash cache-1
                 @+1ms available without 1 of cache within 1s for 0s";
    for (test, code, expected) in [
        ("true", 0, "passed"),
        ("sleep 9999", 1, "available_order did not succeed in 9 runs. None has ended."),
        ("echo no cache; exit 1", 1, "(exit status: 1). Its last output: no cache"),
    ] {
        let tests = [("tests/available_always", "true"), ("tests/available_order", test)];
        Target::new(roles, &tests).replay(steps, code, expected);
    }
    for (claim, test, expected) in [
        ("majority within 1s", "tests/available_order", "as in `without 1 of cache within 10s`"),
        ("without 1 of db within 1s", "tests/available_order", "no node has the role `db`"),
        ("without 1 of cache within 1s", "tests/anytime_order", "starts with `available_`"),
        ("most of the time", "tests/available_order", "expected a claim such as"),
    ] {
        let target = Target::new(&format!("available = '{claim}'\n{roles}"), &[(test, "true")]);
        target.expect("check my.toml --cases 1", 2, expected);
    }
}

#[test]
fn the_command_for_members_gives_the_views() {
    let keys =
        "nodes = 3\nstart = 'sleep 9999'\nready = 'true'\ntests = 'tests'\nlist-members = 'seq 3'";
    let target = Target::new(keys, &[("tests/available_order", "true")]);
    let steps =
        "nodes 3 quiet survives crashes; @0ms crash n3; @+1ms available majority within 1s with";
    target.replay(&format!("{steps} same-members for 0s"), 0, "passed");
    target.replay(&format!("{steps} live-members for 0s"), 1, "n1 counted 3 (1, 2, 3)");
}

#[test]
fn without_pre_vote_a_returning_node_deposes_the_leader() {
    let target = Target::new("", &[]);
    target.write("steps", "nodes 3 quiet survives partitions; @1s isolate follower; @+1ms available majority within 5s despite returns for 1s");
    target.expect("replay steps --target raft-rs-plain", 1, "a returning node deposes the leader");
    target.expect("replay steps --target raft-rs", 0, "passed");
}

#[test]
fn the_views_of_members_are_judged_while_a_node_is_away() {
    let target = Target::new("", &[]);
    for (time, code, expected) in
        [("30s", 0, "passed"), ("50ms", 1, "a node that is away stays a member")]
    {
        let step = format!("available majority within {time} with live-members for 0s");
        target
            .write("steps", &format!("nodes 3 quiet survives crashes; @5s crash n3; @+1ms {step}"));
        target.expect("replay steps --target foca", code, expected);
    }
}

#[test]
fn a_member_that_has_left_by_itself_needs_no_view() {
    let target = Target::new("", &[]);
    target.write(
        "steps",
        "nodes 3 quiet; @1s c0 -> n2 leave; @2s available majority within 5s with live-members",
    );
    target.expect("replay steps --target foca", 0, "passed");
}

#[test]
fn without_a_check_of_its_quorum_a_leader_does_not_step_down() {
    let target = Target::new("", &[]);
    target.write("steps", "nodes 3 quiet survives partitions; @1s isolate leader; @+1ms available majority within 2s with one-leader");
    target.expect(
        "replay steps --target raft-rs-plain",
        1,
        "a leader that is cut off does not step down",
    );
    target.expect("replay steps --target raft-rs", 0, "passed");
}
