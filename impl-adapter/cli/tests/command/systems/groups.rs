//! Replication groups of target files: each has its own leader, terms, members, digests and backups.

use super::whole_systems::Target;
use std::process::Command;

/// The first node of a role or group leads in term 1; with `all`, each node does.
const NODE: &str =
    "echo up >>starts; if [ $1 = 1 ] || [ $1 = all ]; then echo leads 1; fi; exec sleep 9999";
const IDLE: &str = "nodes 4 quiet; @1s run anytime_idle";

/// Two roles of two nodes each.
fn two_roles(top: &str, east: &str, west: &str) -> Target {
    let keys = format!(
        "tests = 'tests'\nsettle = '2s'\nnodes = 2\nstart = '{{here}}/node {{id}}'\n{top}
         [roles.east]\n{east}\n[roles.west]\n{west}"
    );
    Target::new(&keys, &[("node", NODE), ("tests/anytime_idle", "true")])
}

/// The store of `every_option`, with these further keys.
fn store(keys: &str) -> Target {
    let keys = format!(
        "start = '{{here}}/store {{port}} none'\nclient = 'http /{{key}}'\npromise = 'recovers'\nsettle = '2s'\n{keys}"
    );
    let target = Target::new(&keys, &[]);
    target.write("store.c", include_str!("../every_option/store.c"));
    let mut compiler = Command::new("cc");
    compiler.args(["store.c", "-o", "store"]).current_dir(target.0.path());
    assert!(compiler.status().expect("cc is installed").success());
    target
}

#[test]
fn each_group_may_have_one_leader_in_a_term() {
    for (keys, bug) in [
        ("facts.elected = 'leads (?<term>1)'", "start = '{here}/node all'"),
        ("leads = 'test {id} = 1'\nterm = 'echo 1'", "leads = 'true'"),
    ] {
        two_roles(keys, "group = 'a'", "group = 'b'").replay(IDLE, 0, "passed");
        two_roles(keys, "group = 'a'", "group = 'a'").replay(IDLE, 0, "passed");
        two_roles(keys, "", "").replay(IDLE, 1, "two leaders");
        let broken = format!("group = 'broken'\n{bug}");
        for [east, west] in [[&*broken, "group = 'a'"], ["group = 'a'", &broken]] {
            let report = two_roles(keys, east, west).replay(IDLE, 1, "two leaders");
            assert!(report.contains("group broken"), "{report}");
        }
    }
}

#[test]
fn roles_with_their_own_member_lists_are_separate_groups() {
    let keys = "facts.elected = 'leads (?<term>1)'\nmember = '{name}'\nenv.PEERS = '{members}'";
    let steps = "nodes 4 quiet survives crashes; @0ms run anytime_idle; @1s crash follower@west";
    two_roles(keys, "", "").replay(steps, 0, "n4 ✗ crashed");
}

#[test]
fn an_operator_replaces_the_leader_of_each_group() {
    let steps = "nodes 4 quiet survives crashes; @0ms run anytime_idle; @1s crash leader@b
                 @elected +1s restart n3; @+1s crash leader@b";
    let report = two_roles("promote = 'true'", "group = 'a'", "group = 'b'").replay(
        steps,
        0,
        "n4 ✗ crashed",
    );
    assert!(report.contains("n3 ✗ crashed") && !report.contains("n1 ✗ crashed"), "{report}");
}

#[test]
fn members_and_digests_are_compared_within_a_group() {
    let [digest, members] = ["digest = 'printenv ROLE'", "list-members = 'seq 2'"];
    for (keys, failure) in [(digest, "hold different data"), (members, "the members disagree")] {
        let east = "env.ROLE = 'east'\ngroup = 'a'";
        two_roles(keys, east, "env.ROLE = 'west'\ngroup = 'b'").replay(IDLE, 0, "passed");
        two_roles(keys, east, "env.ROLE = 'west'\ngroup = 'a'").replay(IDLE, 1, failure);
    }
    two_roles("groups.all.digest = 'echo same'", "", "").replay(IDLE, 0, "passed");
    two_roles("groups.w = { roles = 'west', digest = 'echo {id}' }", "", "")
        .replay(IDLE, 1, "group w");
}

#[test]
fn a_backup_holds_the_keys_of_its_group() {
    let steps =
        "nodes 2 quiet; @0ms c0 -> east put k2 5; @+0ms c0 -> west put k1 7; @1s backup west";
    for (backup, code, expected) in [("cp k1", 0, "passed"), ("touch", 1, "lacks put k1 7")] {
        let keys = format!(
            "[roles.east]\ngroup = 'a'\n[roles.west]\ngroup = 'b'\nbackup = '{backup} {{backup}}'\nrestore = 'cp {{backup}} k1'"
        );
        store(&keys).replay(steps, code, expected);
    }
}

fn assert_a_node_can_be_in_many_groups(time: &str) {
    for (leads, code, expected) in
        [("test {id} = 2", 0, "n2 ✗ crashed"), ("true", 1, "group users")]
    {
        let target = store(&format!(
            "nodes = 2\ngroups.orders = {{ leads = 'test {{id}} = 1', term = 'echo 1' }}
             groups.users = {{ leads = '{leads}', term = 'echo 1' }}"
        ));
        target.write(
            "steps",
            "nodes 2 quiet survives crashes; @0ms c0 -> n1 put k1 1; @1s crash leader@users",
        );
        target.expect(
            &format!("replay steps --target my.toml --log --time {time}"),
            code,
            expected,
        );
    }
}

#[test]
fn a_node_can_be_in_many_groups() {
    assert_a_node_can_be_in_many_groups("virtual");
}

#[test]
#[ignore = "runs in real time"]
fn a_real_process_can_be_in_many_groups() {
    assert_a_node_can_be_in_many_groups("real");
}

#[test]
#[ignore = "needs nats-server"]
fn each_stream_of_nats_is_a_group() {
    let steps =
        "nodes 3 quiet linger 15s survives crashes; @0ms c0 -> n1 put k1 1; @1s crash leader@#2
                 @elected +1s c0 -> leader@#2 put k2 1";
    let streams = Target::new("extends = 'nats-streams'", &[]);
    streams.replay(steps, 0, "3 of its 3 steps took effect");
    // Without the names of the groups, their leaders contradict each other.
    let merged = "extends = 'nats'\nclient = 'nats streams=8'\nfacts = true";
    Target::new(merged, &[]).replay("nodes 3 quiet; @0ms c0 -> n1 put k1 1", 1, "reference");
}

#[test]
fn a_search_aims_at_the_leader_of_the_second_group() {
    let west = "group = 'b'\nstart = \"sh -c 'mkdir once && exec sleep 9999'\"";
    for role in ["leader", "leader@b"] {
        let keys = format!("leads = 'test {{id}} = 1'\nsurvives = 'crashes of {role}'");
        two_roles(&keys, "group = 'a'", west).check("--cases 20 --shrink-seconds 1ms", 1, "west-1");
    }
    let west = "group = 'b'\nactions.poke = { on = 'leader', command = 'true' }";
    let keys = "leads = 'test {id} = 1'\nsurvives = 'actions'";
    let search = "check my.toml --seed 1 --jobs 1 --no-save --cases 4";
    let report = two_roles(keys, "group = 'a'", west).expect(search, 0, "actions poke ");
    assert!(report.matches("untested").count() == 1 && !report.contains("caution"), "{report}");
}

#[test]
fn a_leader_of_the_second_group_must_step_down() {
    let target =
        store("leads = 'test {id} = 1'\n[roles.east]\ngroup = 'a'\n[roles.west]\nnodes = 3");
    let steps = "nodes 4 quiet survives partitions; @0ms isolate leader@west
                 @+0ms available without a minority of west within 2s with one-leader for 1s";
    target.replay(steps, 1, "west");
}

#[test]
fn removing_the_check_of_one_group_is_no_fix() {
    for (key, correct, broken, expected) in [
        ("digest", "echo 1", "echo {id}", "lacks `digest` at n3"),
        (
            "list-members",
            "seq 2",
            r#"sh -c "seq 2; tail -n +2 starts""#,
            "lacks `list-members` at n3",
        ),
        ("term", "echo {id}", "echo 1", "lacks the facts of 1 of its 2 groups"),
    ] {
        let keys = format!("leads = 'true'\n{key} = '{correct}'");
        let with =
            |value: &str| two_roles(&keys, "group = 'a'", &format!("group = 'b'\n{key} = {value}"));
        let target = with(&format!("'{broken}'"));
        target
            .write("steps", "nodes 4 quiet survives crashes; @0ms run anytime_idle; @1s crash n3");
        target.expect(
            "shrink steps --target my.toml --shrink-seconds 1ms --out saved",
            0,
            "FAILED",
        );
        let saved = std::fs::read_to_string(target.0.path().join("saved")).expect("it was saved");
        // Only a check changes here, which is no fix as long as the file records the system.
        let saved = saved.replace("# system", "#");
        for (value, code, expected) in
            [("false", 3, expected), (&format!("'{correct}'"), 0, "passed")]
        {
            let target = with(value);
            target.write("saved", &saved);
            target.expect("replay saved --no-neighbours", code, expected);
        }
    }
}

/// The primary stores a value at once, and the backup fetches all values once a second.
const SLOW_COPY: &str = r#"import http.server, json, sys, threading, time, urllib.request
values = {}
def ask(path, body=None):
    request = urllib.request.Request("http://primary" + path, body, method="PUT" if body else "GET")
    return urllib.request.urlopen(request).read()
def follow():
    while True:
        time.sleep(1)
        values.update(json.loads(ask("/all")))
class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, text):
        self.send_response(404 if text is None else 200)
        self.end_headers()
        self.wfile.write((text or "").encode())
    def do_GET(self):
        self.answer(json.dumps(values) if self.path == "/all" else values.get(self.path))
    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if sys.argv[1] == "backup":
            ask(self.path, body)
        else:
            values[self.path] = body.decode()
        self.answer("")
if sys.argv[1] == "backup":
    threading.Thread(target=follow).start()
http.server.HTTPServer(("", 80), Handler).serve_forever()"#;

#[test]
#[ignore = "needs python3"]
fn a_replica_of_another_role_gets_time_to_catch_up() {
    let keys = "client = 'http /{key}'\npromise = 'keeps-writes'\nport = 80\nlargest-value = 0
        [roles.primary]\nstart = 'python3 {here}/node.py primary'
        [roles.backup]\nstart = 'python3 {here}/node.py backup'";
    let target = Target::new(keys, &[]);
    target.write("node.py", SLOW_COPY);
    let steps = "nodes 2 quiet linger 1ms; @0ms c0 -> primary put k1 1; @2s c0 -> primary put k1 2";
    target.replay(steps, 0, "passed");
}
