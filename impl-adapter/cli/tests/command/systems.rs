//! Tests of systems whose nodes are real processes, as a user runs them.

#[cfg(simulated_kernel)]
mod actions;
#[cfg(simulated_kernel)]
mod answers;
#[cfg(simulated_kernel)]
mod availability;
#[cfg(simulated_kernel)]
mod bad_replies;
mod blame;
mod both_times;
#[cfg(simulated_kernel)]
mod campaigns;
#[cfg(simulated_kernel)]
mod causes;
#[cfg(simulated_kernel)]
mod checked_checkers;
mod clients;
#[cfg(simulated_kernel)]
mod containers;
#[cfg(simulated_kernel)]
mod costly_runs;
#[cfg(simulated_kernel)]
mod crashes;
#[cfg(simulated_kernel)]
mod docker_rules;
#[cfg(simulated_kernel)]
mod early_reports;
mod error_exits;
mod eventual;
#[cfg(simulated_kernel)]
mod facts;
#[cfg(simulated_kernel)]
mod failing_calls;
mod failure_names;
#[cfg(simulated_kernel)]
mod groups;
#[cfg(simulated_kernel)]
mod half_open;
#[cfg(simulated_kernel)]
mod injection_points;
#[cfg(simulated_kernel)]
mod inputs;
#[cfg(simulated_kernel)]
mod lagging_views;
#[cfg(simulated_kernel)]
mod later_changes;
mod listeners;
#[cfg(simulated_kernel)]
mod locks;
#[cfg(simulated_kernel)]
mod log_patterns;
mod lost_work;
mod machines;
#[cfg(simulated_kernel)]
mod members;
#[cfg(simulated_kernel)]
mod mirrors;
mod monitoring;
mod namespaces;
mod operations;
#[cfg(simulated_kernel)]
mod own_models;
mod ownership;
#[cfg(simulated_kernel)]
mod published_bugs;
#[cfg(simulated_kernel)]
mod races;
#[cfg(simulated_kernel)]
mod regressions;
#[cfg(simulated_kernel)]
mod reports;
#[cfg(simulated_kernel)]
mod restarts;
#[cfg(simulated_kernel)]
mod secrets;
#[cfg(simulated_kernel)]
mod set_up;
#[cfg(simulated_kernel)]
mod simulated_machine;
mod snapshots;
mod stalls;
#[cfg(simulated_kernel)]
mod streams;
#[cfg(simulated_kernel)]
mod target_files;
#[cfg(simulated_kernel)]
mod upgrade_jobs;
#[cfg(simulated_kernel)]
mod versions;
#[cfg(simulated_kernel)]
mod virtual_time;
#[cfg(simulated_kernel)]
mod volumes;
#[cfg(simulated_kernel)]
mod warnings;
mod watched;
#[cfg(simulated_kernel)]
mod whole_systems;
mod workloads;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// The command, with real processes as the nodes.
fn schism(arguments: &[&str], folder: &Path) -> Command {
    let mut command = command(arguments, folder);
    if matches!(arguments[0], "check" | "replay") {
        // The variable shows where virtual time has other verdicts than those that the tests expect.
        command.arg("--time").arg(std::env::var_os("SCHISM_TEST_TIME").unwrap_or("real".into()));
    }
    command
}

fn command(arguments: &[&str], folder: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_schism"));
    // Clusters then have their files in this folder.
    command.args(arguments).env("TMPDIR", folder).current_dir(folder);
    // Most tests look for details. Those in `short_reports` cover the default output.
    command.env_remove("CARGO_TARGET_DIR").env("SCHISM_VERBOSE", "1");
    command
}

fn text(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

#[expect(clippy::disallowed_methods, reason = "the processes need real time")]
fn wait_ms(milliseconds: u64) {
    std::thread::sleep(Duration::from_millis(milliseconds));
}

/// Fails if Redis is missing, since some tests would also pass if no server starts.
fn require_redis() {
    Command::new("redis-server")
        .arg("--version")
        .output()
        .expect("redis-server should be installed");
}

/// Replays a schedule in this folder until the exit code is the expected one, and returns the report. On a busy
/// machine, a step can come too late for its fault, so this tries it three times.
fn replay(folder: &Path, target: &str, schedule: &str, code: i32) -> String {
    fs::write(folder.join("steps.schedule"), schedule).expect("there is room");
    let arguments = ["replay", "steps.schedule", "--log", "--target", target];
    let mut report = String::new();
    for _ in 0..3 {
        let output = schism(&arguments, folder).output().expect("it runs");
        report = text(&output);
        if output.status.code() == Some(code) {
            return report;
        }
    }
    panic!("the exit code was never {code}: {report}");
}

/// A folder with `detached_store.py` and its target file `my.toml`.
struct Store {
    folder: tempfile::TempDir,
}

impl Store {
    /// `flags` are those of the program, and `keys` are lines of the target file.
    fn new(flags: &str, keys: &str) -> Store {
        let folder = tempfile::tempdir().expect("there is room");
        let base = format!(
            "nodes = 1\nclient = 'http /{{key}}'\npromise = 'keeps-writes'\nsurvives = 'crashes'
             client-timeout = '10s'\nstart = 'python3 -S {{here}}/store.py {{host}} {{port}} {flags}'"
        );
        let own = format!("extends = 'base.toml'\n{keys}");
        let program = include_str!("systems/detached_store.py");
        for (name, content) in [("store.py", program), ("base.toml", &base), ("my.toml", &own)] {
            fs::write(folder.path().join(name), content).expect("there is room");
        }
        Store { folder }
    }

    /// Returns the exit code and the words of the report. No process may be left.
    fn replay(&self, steps: &str, options: &[&str]) -> (i32, String) {
        let folder = self.folder.path();
        fs::write(folder.join("steps"), format!("nodes 1 quiet {steps}")).expect("there is room");
        let mut command = schism(&["replay", "steps", "--target", "my.toml"], folder);
        if !options.contains(&"--runs") {
            command.args(["--runs", "1"]);
        }
        let output = command.args(options).output().expect("it runs");
        assert_eq!(processes_of(folder), []);
        let report = text(&output).split_whitespace().collect::<Vec<&str>>().join(" ");
        (output.status.code().expect("it exits"), report)
    }

    #[track_caller]
    fn assert_verdict(&self, steps: &str, code: i32, expected: &str) {
        let (found, report) = self.replay(steps, &[]);
        assert!(found == code && report.contains(expected), "{found}: {report}");
    }
}

/// A schedule that loses a write: the replicas don't have it when the leader goes down.
const LOST_WRITE: &str = "nodes 3  quiet  survives crashes partitions down:1
@0ms  isolate leader
@+0ms  c0 -> leader  put k1 1
@+0ms  crash leader
@+0ms  c0 -> leader  get k1
";

#[test]
#[ignore = "needs real time and redis-server"]
fn a_lost_write_of_redis_is_replayed_and_judged_again() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let report = replay(folder.path(), "redis", LOST_WRITE, 1);
    assert!(report.contains("lost acknowledged write: put k1 1"), "{report}");
    // The recorded history shows the violation without the cluster.
    let output = schism(&["history", "target/schism/last-failure.jsonl"], folder.path())
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
}

#[test]
#[ignore = "needs real time and redis-server"]
fn the_faults_last_until_the_failover_of_the_last_step_is_done() {
    let folder = tempfile::tempdir().expect("there is room");
    let steps = "nodes 3 quiet linger 0ms survives crashes partitions down:1
        @0ms isolate n1; @+0ms c0 -> leader put k2 3; @+0ms crash leader";
    let report = replay(folder.path(), "redis", steps, 1);
    let mut lines = report.lines();
    for text in ["step 1: ", "answers c0 put k2 3", "• leads", "all faults end"] {
        assert!(lines.any(|line| line.contains(text)), "`{text}` in {report}");
    }
    assert!(!report.contains("leads t"), "Redis has no terms: {report}");
}

#[test]
#[ignore = "needs real time and redis-server"]
fn redis_keeps_the_writes_that_all_replicas_have_confirmed() {
    require_redis();
    let folder = tempfile::tempdir().expect("there is room");
    let output = schism(&["check", "redis-wait", "--cases", "8", "--no-save"], folder.path())
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
}

/// The processes that work in this folder or name it in their arguments, each with these.
fn processes_of(folder: &Path) -> Vec<(PathBuf, String)> {
    let folder = folder.display().to_string();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let command = |path: PathBuf| {
        let arguments = fs::read(path.join("cmdline")).ok()?;
        let arguments = String::from_utf8_lossy(&arguments).replace('\0', " ");
        let works_there = fs::read_link(path.join("cwd"))
            .is_ok_and(|cwd| cwd.starts_with(&folder) && cwd != Path::new(&folder));
        (works_there || arguments.contains(&folder)).then_some((path, arguments))
    };
    processes.filter_map(|entry| command(entry.path())).collect()
}

#[test]
#[ignore = "needs real time and redis-server"]
fn nothing_is_left_after_any_way_of_ending() {
    require_redis();
    // The faults of the second one freeze processes, and have files of their own.
    let checks = [
        &["redis-wait"][..],
        &["redis-aof", "--nemesis", "slowness power-loss clocks disturb:cpu:50..90:lasting"],
    ];
    let endings = [("KILL", 150), ("INT", 400), ("KILL", 700), ("TERM", 1_100), ("KILL", 1_600)];
    for (check, (signal, delay)) in checks.iter().cycle().zip(endings.into_iter().chain(endings)) {
        let folder = tempfile::tempdir().expect("there is room");
        let arguments = [&["check", "--no-save"], *check].concat();
        let command = schism(&arguments, folder.path());
        assert_nothing_is_left(command, folder.path(), (signal, delay));
    }
}

/// Ends a check in this folder with a signal after some milliseconds, and waits until all of its processes,
/// files and networks are gone. Returns the number of networks that its processes had then.
fn assert_nothing_is_left(
    mut command: Command,
    folder: &Path,
    (signal, delay): (&str, u64),
) -> usize {
    let output = command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut running = output.spawn().expect("it runs");
    wait_ms(delay);
    // In a background job of a script, a program ignores this signal until it has installed its handler.
    while signal == "INT" && ignores_interrupts(running.id()) {
        assert_eq!(running.try_wait().expect("it was started"), None, "{command:?} has ended");
        wait_ms(10);
    }
    let networks: BTreeSet<PathBuf> =
        processes_of(folder).iter().filter_map(|(process, _)| network_of(process)).collect();
    let id = running.id().to_string();
    Command::new("kill").args(["-s", signal, &id]).status().expect("it exists");
    let status = running.wait().expect("it ends");
    assert!(!status.success(), "{command:?} ran to its end despite {signal}");
    let has_network =
        |process: PathBuf| network_of(&process).is_some_and(|n| networks.contains(&n));
    let is_clean = || {
        let files = fs::read_dir(folder).map_or(0, |files| {
            let clusters = files.flatten().map(|file| file.file_name());
            clusters.filter(|name| name.to_string_lossy().starts_with("schism-")).count()
        });
        let mut processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        files == 0
            && processes_of(folder).is_empty()
            && !processes.any(|process| has_network(process.path()))
    };
    // The watchdog needs a moment. On a busy machine it can be a long one.
    let waited = (0..600).find(|_| {
        wait_ms(50);
        is_clean()
    });
    let left = processes_of(folder);
    assert!(waited.is_some(), "{command:?} after {signal} at {delay} ms: {left:?}, {networks:?}");
    networks.len()
}

/// Whether a child process ignores SIGINT, which is the second bit of the mask in proc_pid_status(5).
fn ignores_interrupts(id: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{id}/status")).expect("it exists");
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).expect("it is listed");
    u64::from_str_radix(mask.trim(), 16).expect("it is hexadecimal") & 0b10 != 0
}

/// The network namespace of a process, if it is not that of this test.
fn network_of(process: &Path) -> Option<PathBuf> {
    let own = fs::read_link("/proc/self/ns/net").ok();
    fs::read_link(process.join("ns/net")).ok().filter(|network| Some(network) != own.as_ref())
}

#[test]
#[ignore = "needs redis-server"]
#[cfg(simulated_kernel)]
fn the_target_file_of_the_readme_fails_as_shown() {
    let readme = include_str!("../../../../README.md");
    let (_, section) = readme.split_once("```toml\n").expect("it has a target file");
    let blocks: Vec<&str> = section.split("```").step_by(2).collect();
    let session = blocks[1].strip_prefix("console\n$ schism ").and_then(|it| it.split_once('\n'));
    let (line, shown) = session.expect("a command follows the file");
    let folder = tempfile::tempdir().expect("there is room");
    fs::write(folder.path().join("redis.toml"), blocks[0]).expect("there is room");
    let arguments: Vec<&str> = line.split(' ').collect();
    let output = command(&arguments, folder.path()).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    // Times and digests depend on the build of Redis.
    let without_numbers = |text: &str| {
        let words = text.split_whitespace().filter(|word| !word.contains(char::is_numeric));
        words.collect::<Vec<&str>>().join(" ")
    };
    let report = without_numbers(&text(&output));
    for part in shown.split("...\n") {
        assert!(report.contains(&without_numbers(part)), "{part}is not in\n{}", text(&output));
    }
}

#[test]
fn a_mistake_in_a_target_file_is_named() {
    let folder = tempfile::tempdir().expect("there is room");
    let write = |text: &str| fs::write(folder.path().join("my.toml"), text).expect("there is room");
    let check = || {
        let output = schism(&["check", "my.toml", "--no-save"], folder.path()).output();
        let output = output.expect("it runs");
        (output.status.code(), text(&output))
    };
    let (code, report) = check();
    assert_eq!(code, Some(2), "{report}");
    assert!(report.contains("my.toml: cannot be read"), "{report}");
    write("nodes = 3\nstart = 'db {prot}'\nclient = 'redis'\npromise = 'linearizable'\n");
    let (code, report) = check();
    assert_eq!(code, Some(2), "{report}");
    assert!(report.contains("`start`: unknown placeholder {prot}"), "{report}");
    write("nodes = 3\nstart = 'no-such-db'\nclient = 'redis'\npromise = 'linearizable'\n");
    let (code, report) = check();
    assert_eq!(code, Some(2), "{report}");
    assert!(report.contains("`no-such-db` is not installed"), "{report}");
}
