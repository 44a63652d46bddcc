//! Threads, tasks and workers that an error ends, and correct programs that look alike.

use super::whole_systems::Target;

const OUTAGE: &str = "nodes 2 quiet survives crashes; @1s crash peer; @5s restart peer";

#[track_caller]
fn replay(modes: [&str; 2], code: i32, expected: &str) {
    target(modes).replay(OUTAGE, code, expected);
}

fn target([peer, api]: [&str; 2]) -> Target {
    let start = |mode| format!("port = 80\nstart = '/usr/bin/python3 -S {{here}}/node.py {mode}'");
    let (peer, api) = (start(peer), start(api));
    let keys = format!("tests = 'tests'\n[roles.peer]\n{peer}\n[roles.api]\nafter = 'peer'\n{api}");
    let test = "bash -c 'exec 3<>/dev/tcp/api/80; cat <&3'";
    let target = Target::new(&keys, &[("tests/finally_a", test)]);
    target.write("node.py", include_str!("lost_work.py"));
    target
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_worker_that_gives_up_without_any_fault_fails() {
    target(["peer", "giving-up"]).replay("nodes 2 quiet linger 5s", 1, "ended (exit status: 3)");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_later_restart_hides_no_loss() {
    for steps in ["crash peer; @5s restart peer; @6s crash api", "rolling-restart every 6s"] {
        let schedule = format!("nodes 2 quiet linger 20s survives crashes stops; @1s {steps}");
        target(["peer", "thread"]).replay(&schedule, 1, "In a run that has no later step");
    }
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn work_that_a_fault_ends_for_good_fails() {
    replay(["peer", "thread"], 1, "its threads stay at 1, whereas it has 2 in a run");
    replay(["peer", "thread-with-progress"], 1, "its threads stay at 1");
    replay(["peer", "worker"], 1, "its processes stay at 1, whereas it has 2 in a run");
    replay(["peer", "task"], 1, "it sends nothing any more");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn work_that_is_taken_up_again_passes() {
    replay(["peer", "supervised-thread"], 0, "exception: api has an uncaught exception");
    replay(["peer", "replaced-worker"], 0, "the reason for this exit");
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn an_exception_fails_unless_a_connection_has_raised_it() {
    replay(["peer", "unprovoked"], 1, "KeyError: 'session'");
    replay(["strict-peer", "supervised-thread"], 0, "exception: peer has an uncaught exception");
}

/// Stores only numbers. It also fails at each write of 7.
const NUMBERS: &str = "import http.server
data = {}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200), self.end_headers(), self.wfile.write(data.get(self.path, b''))
    def do_PUT(self):
        value = int(self.rfile.read(int(self.headers['Content-Length'])))
        assert value != 7
        data[self.path] = b'%d' % value
        self.send_response(200), self.end_headers()
http.server.ThreadingHTTPServer(('', 80), Handler).serve_forever()";

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_handler_may_fail_at_a_padded_value_but_not_at_a_plain_one() {
    let keys = "version = 6\nnodes = 1\nport = 80\nclient = 'http /{key}'\npromise = 'linearizable'
        start = '/usr/bin/python3 {here}/node.py'";
    let target = Target::new(keys, &[]);
    target.write("node.py", NUMBERS);
    let padded = "@0ms pad values to 50B; @0ms c0 -> n1 put k1 1; @1s pad values to 0B";
    target.replay(&format!("nodes 1 quiet; @0ms c1 -> n1 put k2 2; {padded}"), 0, "ValueError");
    target.replay("nodes 1 quiet; @0ms c0 -> n1 put k1 7", 1, "AssertionError");
}
