//! Schedules without a version, which may have been written for an earlier release.

use super::whole_systems::{IDLE_NODE, Target};
use schism_search::saved_failure::conditions::ProgramFile;

/// Before version 6, a request is still unacknowledged after 20 ms.
const NEEDS_QUICK_ACKNOWLEDGEMENT: &str =
    "exec /usr/bin/python3 -Sc \"import _socket, fcntl, termios, time
client = _socket.socket()
client.connect(('n1', 80))
client.send(b'?')
time.sleep(0.02)
assert not any(fcntl.ioctl(client, termios.TIOCOUTQ, bytes(4)))\"";
const LISTENING_NODE: &str = r#"nodes = 1
survives = ""
tests = "tests"
ready = "test -e up"
start = """/usr/bin/python3 -Sc 'import _socket, time
server = _socket.socket()
server.bind(("0.0.0.0", 80))
server.listen(99)
open("up", "w")
time.sleep(9999)'"""
"#;
const HINT: &str = "To keep that failure, add `version 5`";

#[test]
#[ignore = "needs /usr/bin/python3"]
fn no_command_passes_a_schedule_that_fails_with_an_earlier_timing() {
    let scripts =
        [("tests/parallel_driver_a", NEEDS_QUICK_ACKNOWLEDGEMENT), ("tests/finally_a", "")];
    let target = Target::new(LISTENING_NODE, &scripts);
    let write = |name, version| {
        target.write(name, &format!("nodes 1 quiet {version}; @0ms run parallel_driver_a"));
    };
    write("proptest-regressions/my.toml/old.schedule", "");
    target.expect("check my.toml --cases 1 --seed 1", 3, HINT);
    for (version, code, text) in [
        ("", 1, HINT),
        ("version 5", 1, "FAILED"),
        ("version 6", 0, "passed"),
        ("version 7", 0, "passed"),
    ] {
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
fn a_corrected_defect_of_an_earlier_version_fails_no_schedule() {
    let twice = "@0ms run parallel_driver_a seed 7; @+1s run parallel_driver_a seed 7";
    let reads_after_crash = "@0ms run parallel_driver_a; @1s crash n1; @2s restart n1";
    let keeps_files = "nodes = 1\nsurvives = 'crashes'\ntests = 'tests'
        start = \"sh -c 'test -e began -a ! -e /tmp/kept && kill -SEGV $$; touch began /tmp/kept; exec sleep 9999'\"";
    for (keys, test, steps, version) in [
        (IDLE_NODE, "test -n \"$ANTITHESIS_STOP_FAULTS\"", twice, 3),
        (IDLE_NODE, "mkdir /tmp/$(od -An -N8 -tx8 /dev/urandom | tr -d ' ')", twice, 3),
        (keeps_files, "true", reads_after_crash, 1),
    ] {
        let target =
            Target::new(keys, &[("tests/parallel_driver_a", test), ("tests/finally_a", "")]);
        for word in [format!("version {version}"), String::new()] {
            target.write("steps", &format!("nodes 1 quiet {word} survives crashes; {steps}"));
            target.expect("replay steps --target my.toml", 0, "passed");
        }
    }
}

/// The set-up draws the leader, which cannot start again after a crash.
const FRAGILE_LEADER: &str = "test -e leads && kill -SEGV $$
test $1 = 2 && test $(od -An -N1 -tu1 /dev/urandom) -lt 24 && touch leads
sync; touch up; exec sleep 9999";

#[test]
fn a_schedule_for_an_earlier_release_is_tried_with_other_first_leaders() {
    let keys = "nodes = 2\nsurvives = 'crashes'\ntests = 'tests'\nready = 'test -e up'
        start = '{here}/node {id}'\nleads = 'test -e leads -o {id} = 1'";
    let target = Target::new(keys, &[("node", FRAGILE_LEADER), ("tests/finally_a", "")]);
    let replay = |header: &str, code, text| {
        target.write("steps", &format!("nodes 2 quiet {header} survives crashes; @1s crash n2"));
        target.expect("replay steps --target my.toml", code, text)
    };
    replay("version 7", 0, "passed");
    replay("version 6", 1, "fails only with another seed");
    let report = replay("", 1, "fails only with another seed");
    let seed = report.split('`').find(|it| it.starts_with("seed 0x")).expect(&report);
    replay(&format!("{seed} version 7"), 1, "FAILED");
}

const CORRECTED: &str = "the simulated kernel has been corrected since";
const OLD_FAILURE: &str = "# fails  no panic: a node ends by itself\n# time   virtual";

/// A target that runs the script `server`, and passes.
fn passing_target() -> Target {
    let keys = IDLE_NODE.replace("sleep 9999", "{here}/server");
    Target::new(&keys, &[("server", "exec sleep 9999"), ("tests/finally_a", "true")])
}

#[test]
fn an_old_failure_that_vanishes_with_the_same_programs_is_inconclusive() {
    let target = passing_target();
    let server = ProgramFile::read(&target.0.path().join("server")).expect("it was written");
    let same = format!("# runs   {} server", server.digest);
    // The digest of the system also differs if a program has only moved.
    let digests = "# system 0123456789abcdef\n# checks 0123456789abcdef";
    let replaced = "# runs   0123456789abcdef server";
    for (comments, code, text) in [
        (format!("# target my.toml\n# format 6\n{same}"), 3, CORRECTED),
        (format!("# format 6\n{same}"), 3, CORRECTED),
        (format!("# format 6\n{same}\n# runs   0123456789abcdef unused"), 3, CORRECTED),
        (format!("# format 9\n{same}\n{digests}"), 3, CORRECTED),
        (format!("# format 6\n{replaced}"), 0, "passed"),
        (format!("# format 9\n{replaced}\n{digests}"), 0, "passed"),
        (format!("# format 9\n{same}\n# checks 0123456789abcdef"), 0, "passed"),
        (format!("# format 11\n{same}\n{digests}"), 0, "passed"),
    ] {
        target.write("steps", &format!("{OLD_FAILURE}\n{comments}\nnodes 1 quiet"));
        target.expect("replay steps --target my.toml --no-neighbours", code, text);
    }
}

#[test]
fn other_programs_are_no_fix_on_another_architecture() {
    let target = passing_target();
    let comments = format!("{OLD_FAILURE}\n# format 11\n# runs   0123456789abcdef server");
    let both = format!("s390x {}", std::env::consts::ARCH);
    for (names, code, text) in [("s390x", 3, "it was saved on s390x"), (&*both, 0, "passed")] {
        target.write("steps", &format!("{comments}\n# arch   {names}\nnodes 1 quiet"));
        target.expect("replay steps --target my.toml --no-neighbours", code, text);
    }
}

#[test]
fn an_old_failure_is_not_fixed_by_another_name_of_its_target() {
    let target = passing_target();
    let keys = std::fs::read_to_string(target.0.path().join("my.toml")).expect("it was written");
    target.write("copy.toml", &format!("# The same settings.\n{keys}"));
    target.write("buggy.toml", &format!("{keys}\nenv = {{ BUG = '1' }}"));
    for (file, original, code, text) in [
        ("proptest-regressions/gone.toml/a.schedule", "gone.toml", 3, CORRECTED),
        ("proptest-regressions/my.toml/a.schedule", "gone.toml", 3, CORRECTED),
        ("proptest-regressions/buggy.toml/a.schedule", "buggy.toml", 0, "passed"),
        ("steps", "copy.toml", 3, CORRECTED),
        ("steps", "buggy.toml", 0, "passed"),
        // Nothing tells this from a fix in the settings.
        ("steps", "gone.toml", 0, "passed"),
    ] {
        target
            .write(file, &format!("# target {original}\n{OLD_FAILURE}\n# format 8\nnodes 1 quiet"));
        target.expect(&format!("replay {file} --target my.toml --no-neighbours"), code, text);
    }
    target.expect("check my.toml --cases 1 --seed 1", 0, CORRECTED);
}
