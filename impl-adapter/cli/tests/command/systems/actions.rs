//! The actions of an operator, and clusters that grow and shrink.

use super::{command, text};
use crate::support::Folder;
use std::process::Command;

/// Stores that share no data. Each has a file for each member, and the operator has to tell all of them.
const CLUSTER: &str = r#"
nodes = 1
start = "{here}/store {port} {defect}"
settings = { defect = "none" }
client = "http /{key}"
promise = "linearizable"
survives = "crashes actions"
settle = "2s"
largest-value = 0
member = "{port}"
[actions]
compact = "bash {here}/call GET compact '' {port}"
"#;

const MEMBERS: &str = r#"
promise = "recovers"
initial-members = 4
prepare = "sh -c 'for port in {each_member}; do echo 1 > m$port; done'"
list-members = "sh -c 'grep -l 1 m*'"
[actions.leave]
change = "leave"
command = "bash {here}/call GET leave '' {port}"
finish = "bash {here}/call PUT m{port} 0 {each_member}"
[actions.join]
change = "join"
command = "sh -c 'rm m*; for port in {each_member}; do echo 1 > m$port; done'"
finish = "bash {here}/call PUT m{port} 1 {each_member}"
"#;

/// Usage: `call METHOD KEY BODY PORT...`. It succeeds if one of the stores answers.
const CALL: &str = r#"
for port in "${@:4}"; do
  (exec 3<>/dev/tcp/127.0.0.1/$port && printf '%s /%s HTTP/1.1\r\nContent-Length: %s\r\n\r\n%s' $1 $2 ${#3} "$3" >&3 &&
   read -r <&3) && answered=1
done
[ -n "$answered" ]
"#;

struct Store(Folder);

impl Store {
    fn new(test: &str) -> Store {
        let folder = Folder::new(test);
        folder.file("store.c", include_str!("../every_option/store.c"));
        folder.file("base.toml", CLUSTER);
        folder.file("call", CALL);
        let status =
            Command::new("cc").args(["store.c", "-o", "store"]).current_dir(&folder.0).status();
        assert!(status.expect("cc runs").success());
        Store(folder)
    }

    /// Runs the command on a file with these keys, and checks its exit code and some parts of its report.
    #[track_caller]
    fn assert_run(&self, keys: &str, arguments: &[&str], code: i32, expected: &[&str]) {
        self.0.file("my.toml", &format!("extends = 'base.toml'\n{keys}"));
        let mut command = command(arguments, &self.0.0);
        // This ends the runs that only shrink or explain a failure.
        command.env("PROPTEST_MAX_SHRINK_TIME", "1");
        let output = command.env("SCHISM_SABOTAGE", "0").output().expect("it runs");
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        let is_expected = expected.iter().all(|part| report.contains(part));
        assert!(output.status.code() == Some(code) && is_expected, "{}", text(&output));
    }

    #[track_caller]
    fn assert_replay(&self, time: &str, keys: &str, steps: &str, code: i32, expected: &[&str]) {
        self.0.file("steps", &format!("# time {time}\n{steps}"));
        let runs: &[&str] = if time == "real" { &["--runs", "1"] } else { &[] };
        let arguments = [&["replay", "steps", "--log", "--target", "my.toml"], runs].concat();
        self.assert_run(keys, &arguments, code, expected);
    }
}

#[test]
#[ignore = "needs cc"]
fn a_search_interrupts_an_action() {
    let store = Store::new("interrupted-action");
    let check = |more: &[&'static str]| {
        [&["check", "my.toml", "--jobs=1", "--no-save", "--seed=1"], more].concat()
    };
    let broken = "settings = { defect = 'compacts' }";
    store.assert_run(
        broken,
        &check(&["--cases=30"]),
        1,
        &["lost acknowledged write", "act n1 compact"],
    );
    store.assert_run("", &check(&["--cases=5", "--verbose"]), 0, &["actions compact"]);
    let unclaimed = "the actions that the fault model does not name: compact";
    store.assert_run(broken, &check(&["--cases=3", "--nemesis=crashes"]), 0, &[unclaimed]);
}

fn assert_actions_work(time: &str) {
    let store = Store::new(&format!("actions-{time}"));
    let header = "nodes 1 quiet survives actions; @0ms c0 -> n1 put k1 1; @+0ms act n1";
    let hide = "[actions.hide]\ncommand = 'mv k1 hidden'\nundo = 'mv hidden k1'";
    let hidden = format!("{header} hide; @+300ms c0 -> n1 put k2 2");
    store.assert_replay(time, hide, &hidden, 0, &["action hide has succeeded", "hide is undone"]);
    store.assert_replay(time, hide, &hidden.replace("put k2 2", "get k1"), 1, &["action hide"]);
    let undone = format!("{header} hide; @+0ms undo n1 hide; @+1s c0 -> n1 get k1");
    store.assert_replay(time, hide, &undone, 0, &["hide is undone"]);
    let stuck = hide.replace("'mv hidden k1'", "\"sh -c 'echo no way; false'\"");
    store.assert_replay(time, &stuck, &hidden, 3, &["`undo` of `hide` did not succeed", "no way"]);
    for (command, error) in [("false", "`false` failed"), ("sleep 100", "did not end in 2 s")] {
        let keys = format!("actions.odd = '{command}'");
        let expected = ["the action odd never succeeded in 1 run", error];
        store.assert_replay(time, &keys, &format!("{header} odd"), 0, &expected);
    }
}

#[test]
#[ignore = "needs cc"]
fn actions_are_undone_and_their_failures_are_named() {
    assert_actions_work("virtual");
}

#[test]
#[ignore = "needs real time and cc"]
fn soak_actions_work_in_real_time() {
    assert_actions_work("real");
}

#[test]
#[ignore = "needs cc"]
fn a_node_that_is_away_counts_as_down() {
    let store = Store::new("away");
    let keys =
        "promise = 'recovers'\n[actions.drain]\ncommand = 'true'\nundo = 'true'\naway = true";
    let steps = "nodes 3 quiet survives crashes action:drain down:1
        @0ms c0 -> n1 put k1 1; @+0ms act n1 drain; @+1s crash n2; @+0ms act n1 compact
        @+0ms undo n1 drain; @+1s crash n3";
    let expected = [
        "the fault model allows 1 down at once",
        "the fault model does not name action:compact",
        "n3 ✗ crashed",
    ];
    store.assert_replay("virtual", keys, steps, 0, &expected);
}

#[test]
#[ignore = "needs real time and cc"]
fn running_members_leave_and_further_nodes_join() {
    let store = Store::new("members");
    let steps = "nodes 5 quiet survives actions
        @0ms c0 -> n1 put k1 1; @+0ms act n1 leave; @+0ms act n2 leave; @+0ms act n3 leave
        @+1s restart n2; @+0ms c0 -> n1 put k1 2; @+0ms act n5 join";
    let expected = [
        "has removed the node",
        "must keep 2 of its nodes",
        "n2 is no member",
        "action join has added the node",
    ];
    let careless = MEMBERS.replace("1 {each_member}", "1 {port}");
    for time in ["virtual", "real"] {
        store.assert_replay(time, MEMBERS, steps, 0, &expected);
        store.assert_replay(time, &careless, steps, 1, &["the cluster has 3 nodes", "n3 counts 2"]);
    }
    let refused = MEMBERS.replace("bash {here}/call PUT m{port} 0 {each_member}", "false");
    store.assert_replay("virtual", &refused, steps, 3, &["`finish` of `leave` did not succeed"]);
}

fn assert_hazards_work(time: &str) {
    let store = Store::new(&format!("hazards-{time}"));
    let schedule = |word: &str, steps: &str| {
        format!("nodes 5 quiet survives crashes actions {word}; @0ms c0 -> n1 put k1 1; {steps}")
    };
    let keys = r#"promise = 'recovers'
        actions.greet = "bash -c 'bash {here}/call GET k1 x ${0#*:}' {contact}"
        actions.lock = "sh -c 'mkdir lock && sleep 1 && rmdir lock'""#;
    let steps = "@+0ms crash n2; @+0ms contact n2; @+0ms act n1 greet
        @+0ms act n1 lock; @+1ms act n1 lock; @+1s restart n2";
    let expected = ["action greet failed", "action lock failed", "action lock has succeeded"];
    store.assert_replay(time, keys, &schedule("careless-actions", steps), 0, &expected);
    let expected = ["does not name careless-actions", "greet has succeeded", "`lock` is not over"];
    store.assert_replay(time, keys, &schedule("", steps), 0, &expected);
    let removal = schedule("careless-actions", "@+0ms crash n2; @+0ms act n2 leave");
    store.assert_replay(time, MEMBERS, &removal, 0, &["has removed the node"]);

    // This node adds itself to the members whenever it starts.
    let start = "bash {here}/call PUT m{port} 1 {each_member}; exec {here}/store {port} {defect}";
    let intrudes = format!("start = \"sh -c '{start}'\"\n{MEMBERS}");
    let steps = "@+0ms act n2 leave; @+1s revive n2; @+1s c0 -> n1 get k1";
    let revival = schedule("former-members", steps);
    store.assert_replay(time, &intrudes, &revival, 1, &["old data", "the cluster has 3 nodes"]);
    store.assert_replay(time, &intrudes, &schedule("", steps), 0, &["not name former-members"]);
    store.assert_replay(time, MEMBERS, &revival, 0, &["revive n2"]);
    let rejoin = format!("{revival}; @+0ms act n2 join");
    store.assert_replay(time, &intrudes, &rejoin, 0, &["action join has added the node"]);

    let keys = "setup = \"sh -c 'sleep 0.5; bash {here}/call PUT table 1 {port}'\"";
    let steps = "nodes 1 quiet survives crashes startup-faults; @0ms form; @100ms crash n1";
    store.assert_replay(time, keys, steps, 0, &["setup is complete"]);
    let with_request = format!("{steps}; @0ms c0 -> n1 put k1 1");
    store.assert_replay(time, keys, &with_request, 0, &["need a cluster that has formed"]);
}

#[test]
#[ignore = "needs cc"]
fn an_operator_is_careless_only_if_the_claim_says_so() {
    assert_hazards_work("virtual");
}

#[test]
#[ignore = "needs real time and cc"]
fn soak_an_operator_is_careless_in_real_time() {
    assert_hazards_work("real");
}

#[test]
#[ignore = "needs cc"]
fn a_search_interrupts_the_first_start() {
    let store = Store::new("first-start");
    let check =
        |claim| ["check", "my.toml", "--jobs=1", "--no-save", "--seed=1", "--cases=16", claim];
    let broken = r#"start = """sh -c 'mkdir data && sleep 1 && touch data/id
        test -e data/id && exec {here}/store {port} {defect}'""""#;
    let early = check("--nemesis=crashes,startup-faults");
    store.assert_run(broken, &early, 1, &["the cluster begins to form"]);
    store.assert_run(&broken.replace("mkdir", "mkdir -p"), &early, 0, &["passed"]);
}

#[test]
#[ignore = "needs cc"]
fn a_search_that_keeps_going_avoids_the_action_that_always_fails() {
    let store = Store::new("avoidance");
    let keys =
        "survives = 'crashes action:quit'\nactions.quit = \"bash {here}/call GET leave '' {port}\"";
    let check = ["check", "my.toml", "--no-save", "--seed=1", "--cases=36", "--keep-going"];
    store.assert_run(keys, &check, 1, &["action:quit mostly led to a listed failure"]);
}

#[test]
#[ignore = "needs cc"]
fn a_joining_node_whose_preparation_is_interrupted_is_prepared_again() {
    let store = Store::new("interrupted-prepare");
    let keys = MEMBERS.replace("'for port", "'mkdir data || exit; sleep 0.2; for port");
    let steps = "nodes 5 quiet survives crashes actions; @0ms c0 -> n1 put k1 1
        @+0ms act n5 join; @+100ms crash n5; @+100ms restart n5";
    store.assert_replay("virtual", &keys, steps, 0, &["action join has added the node"]);
}

#[test]
#[ignore = "needs cc"]
fn a_search_restarts_a_node_after_a_sequence_of_actions() {
    let store = Store::new("maintenance");
    // The second rotation after a change leaves a file with which the node cannot start.
    let keys = r#"start = "sh -c 'test ! -e oldest && exec {here}/store {port} {defect}'"
        actions.change = "touch new"
        actions.rotate = "sh -c 'mv old oldest; mv new old; true'""#;
    let check = ["check", "my.toml", "--jobs=1", "--no-save", "--seed=1", "--cases=120"];
    store.assert_run(keys, &check, 1, &["FAILED", "rotate"]);
}
