//! Clients and tests in Python and Node continue from an image of their start, and still differ as real starts do.

use super::{IDLE_NODE, Target};
use std::collections::BTreeSet;

const REDIS: &str = "survives = ''\ntests = 'tests'
    [roles.db]\nport = 6379\nstart = 'redis-server --protected-mode no'";

/// Replays steps on the latest kernel, where they must pass.
#[track_caller]
fn replay(target: &Target, steps: &str) -> String {
    target.write("steps", &format!("# time virtual\nnodes 1 quiet\n{steps}"));
    target.expect("replay steps --target my.toml --log", 0, "")
}

/// The two words that each run of a command has printed.
fn printed<'a>(report: &'a str, name: &str) -> Vec<(&'a str, &'a str)> {
    let words = |line: &'a str| {
        let mut words = line.split(' ');
        words.next().zip(words.next())
    };
    report.split(&format!("{name} prints: ")).skip(1).filter_map(words).collect()
}

/// Each script prints a value that only copies of one image share, and one that must differ between any two starts.
/// A script has one such value, since the first one ends the image.
fn assert_own_values(interpreter: &str, scripts: &[String]) {
    let target = Target::new(REDIS, &[]);
    let mut steps = String::new();
    for (number, script) in scripts.iter().enumerate() {
        let name = format!("parallel_driver_{number}");
        target.write(&format!("script{number}"), script);
        target.write_program(
            &format!("tests/{name}"),
            &format!("#!/bin/sh\nexec {interpreter} \"${{0%/*}}/../script{number}\""),
        );
        (1..=3).for_each(|seed| steps += &format!("@+30ms run {name} seed {seed}\n"));
    }
    let report = replay(&target, &steps);
    for (number, script) in scripts.iter().enumerate() {
        let lines = printed(&report, &format!("parallel_driver_{number}"));
        let (shared, own): (BTreeSet<&str>, BTreeSet<&str>) = lines.iter().copied().unzip();
        assert_eq!((shared.len(), own.len()), (1, 3), "{script}: {lines:?}");
    }
}

#[test]
#[ignore = "needs python3 and redis-server"]
fn each_start_of_python_has_its_own_numbers_clocks_and_connections() {
    let values = [
        "random.random()",
        "random.Random().getrandbits(64)",
        "os.urandom(8).hex()",
        "os.getpid()",
        "time.time()",
        "time.monotonic()",
        "time.process_time() <= (os.getpid() and time.process_time()) and os.getpid()",
        "socket.create_connection(('db', 6379)).getsockname()[1]",
    ];
    let script =
        |value| format!("import logging, os, random, socket, time\nprint(hash('a'), {value})");
    assert_own_values("python3 -S", &values.map(script));
}

#[test]
#[ignore = "needs node and redis-server"]
fn soak_each_start_of_node_has_its_own_numbers_clocks_and_connections() {
    let values = [
        "show(Math.random())",
        "show(require('crypto').randomUUID())",
        "show(require('vm').runInNewContext('Math.random()'))",
        "show(process.pid)",
        "show(Date.now())",
        "show(performance.timeOrigin)",
        "show(process.hrtime.bigint())",
        // Each copy is as young as a new process.
        "const ages = [process.uptime() * 1e3, performance.now(), Date.now() - performance.timeOrigin,
            performance.mark('a').startTime, performance.measure('b').duration,
            performance.measure('c', { start: 'a' }).duration, new Event('d').timeStamp];
         show(ages.every((age) => age > -1 && age < 20) ? process.pid : 'old')",
        "import('fs').then((fs) => fs.promises.stat('/')).then(() => show(Math.random()))",
        "const link = require('net').connect(6379, 'db', () => { show(link.localPort); link.destroy(); })",
        // The timer must not be due in a copy.
        "let isLate = false; setTimeout(() => { isLate = true; }, 5); setImmediate(() => show(isLate || process.pid))",
    ];
    let script = |value| {
        format!(
            "const pipe = require('fs').fstatSync(0).ino;\nconst show = (it) => console.log(pipe, it);\n{value}"
        )
    };
    assert_own_values("node", &values.map(script));
}

#[test]
#[ignore = "needs python3"]
fn a_seed_gives_the_same_numbers_in_a_first_start_and_in_a_copy() {
    // The rehearsal ends before Python.
    let script =
        ">/tmp/file; exec python3 -Sc 'import random; print(hash(\"a\"), random.random())'";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", script)]);
    let [first, copy] = ["", "@0ms run parallel_driver_a seed 2;"]
        .map(|before| replay(&target, &format!("{before} @9ms run parallel_driver_a seed 1")));
    let [first, both] = [&first, &copy].map(|report| printed(report, "parallel_driver_a"));
    assert!(both[0].0 == both[1].0 && both[0].1 != both[1].1, "{copy}");
    assert_eq!(first[0].1, both[1].1);
}

#[test]
fn equal_steps_draw_different_random_numbers_on_every_version() {
    let script = "for child in 1 2; do
        echo $(od -An -N8 -tx8 /dev/urandom) $(cat /proc/sys/kernel/random/uuid); done";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", script)]);
    let steps = "; @0ms run parallel_driver_a seed 1".repeat(3);
    let distinct = |version: &str| {
        target.write("steps", &format!("# time virtual\nnodes 1 {version}{steps}"));
        let report = target.expect("replay steps --target my.toml --log", 0, "");
        let (numbers, uuids): (BTreeSet<&str>, BTreeSet<&str>) =
            printed(&report, "parallel_driver_a").into_iter().unzip();
        (numbers.len(), uuids.len())
    };
    assert_eq!(distinct(""), (6, 6));
    assert_eq!(distinct("version 3"), (6, 6));
}

#[test]
#[ignore = "needs python3"]
fn a_start_sees_the_files_and_variables_of_its_time_and_a_rehearsal_changes_none() {
    let read = "PYTHONPATH=/tmp exec python3 -Sc 'import os
try: from state import value
except ImportError: value = 0
print(value, os.environ[\"PYTHONPATH\"])'";
    let write =
        "echo \"value = $(($(cat /tmp/state.py 2>/dev/null | wc -l) + 1))\" >>/tmp/state.py";
    let scripts = [("tests/serial_driver_read", read), ("tests/serial_driver_write", write)];
    let steps = ["read", "write", "read", "read", "write", "read"];
    let steps = steps.map(|name| format!("@+9ms run serial_driver_{name}\n")).concat();
    let report = replay(&Target::new(IDLE_NODE, &scripts), &steps);
    assert_eq!(printed(&report, "serial_driver_read"), ["0", "1", "1", "2"].map(|it| (it, "/tmp")));
}

#[test]
#[ignore = "needs python3"]
fn clients_share_their_start_unless_the_target_file_forbids_it() {
    let client = "import json, random, sys
print(hash('a'), random.random(), file=open('/tmp/clients', 'a'), flush=True)
for line in sys.stdin:
    request = json.loads(line)
    path = '/tmp/' + request['key']
    if request['op'] == 'put': open(path, 'w').write(str(request['value']))
    print(json.dumps({'ok': open(path).read() if request['op'] == 'get' else None}), flush=True)";
    for (start, is_shared) in [("warm", true), ("cold", false)] {
        let keys = format!(
            "{IDLE_NODE}\nready = 'true'\nclient = 'python3 -S {{here}}/client.py'\npromise = 'recovers'
             env.SCHISM_START = '{start}'"
        );
        let target = Target::new(&keys, &[("tests/finally_a", "cat /tmp/clients")]);
        target.write("client.py", client);
        let report = replay(&target, "@0ms c0 -> n1 put k1 1; @9ms c1 -> n1 put k1 2");
        let lines = printed(&report, "finally_a");
        let (shared, own): (BTreeSet<&str>, BTreeSet<&str>) = lines.iter().copied().unzip();
        assert!(lines.len() >= 3 && own.len() == lines.len(), "{report}");
        assert_eq!(shared.len(), if is_shared { 1 } else { lines.len() }, "{report}");
    }
}

#[test]
fn tests_that_seed_with_time_and_pid_draw_different_numbers() {
    let script = "exec bash -c 'echo $RANDOM $RANDOM'";
    let target = Target::new(IDLE_NODE, &[("tests/parallel_driver_a", script)]);
    let steps = "; @0ms run parallel_driver_a".repeat(24);
    target.write("steps", &format!("# time virtual\nnodes 1{steps}"));
    let report = target.expect("replay steps --target my.toml --log", 0, "");
    assert_eq!(BTreeSet::from_iter(printed(&report, "parallel_driver_a")).len(), 24, "{report}");
}
