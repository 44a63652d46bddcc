//! Inputs that are ready together, lost replies, and the comparison of timing-sensitive programs with Linux.

use super::{command, text};
use schism_test_scale::assert_detection_rate;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;

/// A directory with `my.toml` and all programs.
struct System(tempfile::TempDir);

impl System {
    fn new(keys: &str) -> System {
        let folder = tempfile::tempdir().expect("there is room");
        for (name, content) in [
            ("store.py", include_str!("batching_store.py")),
            ("forward.py", include_str!("forwarding_store.py")),
            ("payments.py", include_str!("payments.py")),
            ("probe.py", include_str!("timing_probe.py")),
            ("tickets.py", include_str!("ticket_service.py")),
            ("my.toml", keys),
        ] {
            fs::write(folder.path().join(name), content).expect("there is room");
        }
        System(folder)
    }

    fn store(mode: &str) -> System {
        System::new(&format!(
            "nodes = 1\nclient = 'http /{{key}}'\npromise = 'linearizable'\nsurvives = 'nothing'
            largest-value = 0\nstart = 'python3 -S {{here}}/store.py {mode} {{port}}'"
        ))
    }

    fn forwarding_store(attempts: u32, timeout_seconds: f64) -> System {
        System::new(&format!(
            "nodes = 3\nclient = 'http /{{key}}'\npromise = 'linearizable'\nsurvives = 'partitions'
            largest-value = 0\nmember = '{{public_port}}'
            start = 'python3 -S {{here}}/forward.py {attempts} {{id}} {{port}} {{peer_port}} {{members}} {timeout_seconds}'"
        ))
    }

    fn shop(careless: &str) -> System {
        let role = |name| {
            format!("[roles.{name}]\nport = 80\nstart = 'python3 -S {{here}}/payments.py {name}'\n")
        };
        let system = System::new(&format!(
            "tests = 'tests'\nsurvives = 'crashes partitions'\nenv = {{ CARELESS = '{careless}' }}\n{}{}",
            role("shop"),
            role("bank"),
        ));
        let test = system.0.path().join("tests/parallel_driver_pay");
        let script = format!(
            "#!/bin/sh\nCARELESS={careless} exec python3 -S \"${{0%/*}}/../payments.py\" customer"
        );
        fs::create_dir(system.0.path().join("tests")).expect("there is room");
        fs::write(&test, script).expect("there is room");
        fs::set_permissions(test, fs::Permissions::from_mode(0o755)).expect("it exists");
        system
    }

    /// Returns the exit code and the words of the report.
    fn run(&self, arguments: &str) -> (Option<i32>, String) {
        let mut command = command(&arguments.split(' ').collect::<Vec<&str>>(), self.0.path());
        // This ends the runs that only explain a failure.
        let output = command.env("PROPTEST_MAX_SHRINK_TIME", "1").output().expect("it runs");
        (output.status.code(), text(&output).split_whitespace().collect::<Vec<&str>>().join(" "))
    }

    fn replay(&self, schedule: &str, time: &str) -> (Option<i32>, String) {
        fs::write(self.0.path().join("steps"), schedule).expect("there is room");
        self.run(&format!("replay steps --target my.toml --log --runs 1 --time {time}"))
    }

    #[track_caller]
    fn assert_replay(&self, schedule: &str, code: i32, expected: &str) {
        let (found, report) = self.replay(schedule, "virtual");
        assert!(found == Some(code) && report.contains(expected), "{schedule}: {report}");
    }

    fn search(&self, seed: u64) -> (Option<i32>, String) {
        self.run(&format!("check my.toml --cases 40 --seed {seed} --jobs 1 --no-save"))
    }
}

#[test]
#[ignore = "needs python3"]
fn inputs_are_ready_together_after_a_pause_and_after_a_late_wake_up() {
    let schedule = |header: &str, step: &str| {
        format!(
            "nodes 1 quiet linger 50ms {header}; @0ms c0 -> n1 get k1; @0ms c1 -> n1 get k2; @20ms {step}
            @30ms c0 -> n1 put k1 1; @31ms c1 -> n1 put k2 2"
        )
    };
    let (lossy, sound) = (System::store("lossy"), System::store("sound"));
    for schedule in [
        schedule("survives pauses", "pause n1"),
        schedule("seed 1 survives pauses", "pause n1"),
        schedule("", "wake n1 late by 2ms for 1s"),
    ] {
        lossy.assert_replay(&schedule, 1, "inputs ready at once");
        sound.assert_replay(&schedule, 0, "inputs ready at once");
    }
    lossy.assert_replay(&schedule("version 3 survives pauses", "pause n1"), 0, "passed");
    lossy.assert_replay(&schedule("", "wake n1 late by 1s for 1s"), 2, "at most 100ms late");
}

#[test]
#[ignore = "needs python3"]
fn each_loss_of_a_reply_makes_a_node_or_a_test_repeat_its_request() {
    let correct = System::shop("nobody");
    for (careless, server, to) in [("shop", "bank", ""), ("customer", "shop", "to clients")] {
        let broken = System::shop(careless);
        for (claim, loss, expected) in [
            ("link-resets", "reset".to_owned(), "the connection was reset as it replied"),
            ("partitions", "cut for 70s".to_owned(), "the link back was cut as it replied"),
            ("crashes", format!("crash; @100ms restart {server}"), "it crashed as it replied"),
        ] {
            let schedule = format!(
                "nodes 2 quiet survives {claim}; @1ms run parallel_driver_pay
                @0ms intercept the 1st reply of {server} {to} and {loss}"
            );
            broken.assert_replay(&schedule, 1, "charged twice");
            correct.assert_replay(&schedule, 0, expected);
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn a_small_case_shows_that_a_node_repeats_a_forwarded_write() {
    for timeout_seconds in [0.02, 0.2] {
        let (code, report) = System::forwarding_store(2, timeout_seconds).search(1);
        assert!(code == Some(1) && report.contains("intercept the 1st reply of n1"), "{report}");
    }
}

#[test]
#[ignore = "needs python3, and searches"]
fn soak_a_search_finds_the_bugs_of_batches_and_of_retries() {
    for (system, bug) in [
        (System::store("lossy"), "linearizable"),
        (System::forwarding_store(2, 0.2), "linearizable"),
        (System::shop("shop"), "charged twice"),
        (System::shop("customer"), "charged twice"),
    ] {
        assert_detection_rate(bug, 4, 5, |seed| {
            let (code, report) = system.search(seed);
            code == Some(1) && report.contains(bug)
        });
    }
    for system in [System::store("sound"), System::forwarding_store(1, 0.2), System::shop("nobody")]
    {
        let (code, report) = system.search(1);
        assert_eq!(code, Some(0), "{report}");
    }
}

const PROBE: &str = "
nodes = 2
network = 'namespaces'
member = '{host}'
start = 'python3 -S {here}/probe.py {id} {host} {port} {members}'
client = 'http /{key}'
promise = 'keeps-writes'
survives = 'pauses'
requests = 'leader'
leads = 'test {id} = 2'
client-timeout = '20s'
settle = '1s'
";

/// The number of runs that have each outcome of the probe.
fn count_outcomes(time: &str, runs: u64) -> BTreeMap<String, u64> {
    let (system, mut counts) = (System::new(PROBE), BTreeMap::new());
    for seed in 0..runs {
        let schedule = format!(
            "nodes 2 seed {seed} quiet linger 100ms survives pauses; @0ms c0 -> n2 put k1 1
            @+0ms pause n1; @+50ms c0 -> n2 put k2 2; @+0ms resume n1"
        );
        let (_, report) = system.replay(&schedule, time);
        let mut outcomes: Vec<&str> =
            report.split(' ').filter_map(|word| word.strip_prefix("outcome:")).collect();
        outcomes.sort_unstable();
        outcomes.dedup();
        assert!(outcomes.len() >= 12, "not all experiments have run: {report}");
        outcomes.into_iter().for_each(|it| *counts.entry(it.to_owned()).or_default() += 1);
    }
    counts
}

#[test]
#[ignore = "needs python3, user namespaces and real time"]
fn soak_virtual_time_has_each_outcome_that_real_time_often_has() {
    let (real, simulated) = (count_outcomes("real", 8), count_outcomes("virtual", 24));
    println!("real: {real:#?}\nvirtual: {simulated:#?}");
    let frequent = real.iter().filter(|(_, runs)| **runs >= 3).map(|(outcome, _)| outcome);
    let missing: Vec<&String> = frequent.filter(|it| !simulated.contains_key(*it)).collect();
    assert!(missing.is_empty(), "the simulator never has {missing:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_short_read_is_found_and_named_but_a_first_write_arrives_whole() {
    let check = |server: &str, client: &str| {
        let system = System::new(&format!(
            "nodes = 1\noperations = ['take']\npromise = 'recovers'\nsurvives = 'nothing'
            warnings.weak-checks = 'allow'
            start = 'python3 -S {{here}}/tickets.py {server} {{port}}'
            client = 'python3 -S {{here}}/tickets.py client {client}'"
        ));
        let arguments = ["check", "my.toml", "--seed=1", "--cases=20", "--save=saved"];
        let output = command(&arguments, system.0.path()).output().expect("it runs");
        // A replay runs no neighbours, and must still name the split.
        for file in std::fs::read_dir(system.0.path().join("saved/my.toml")).into_iter().flatten() {
            let file = file.expect("it can be listed").path().display().to_string();
            let replay = command(&["replay", &file], system.0.path()).output().expect("it runs");
            assert!(text(&replay).contains("TCP split a write"), "{}", text(&replay));
        }
        (output.status.code(), text(&output).split_whitespace().collect::<Vec<&str>>().join(" "))
    };
    let (code, report) = check("recv", "pooled");
    assert_eq!(code, Some(1), "{report}");
    assert!(report.contains("TCP split a write of 5 bytes from a client to n1"), "{report}");
    for (code, report) in [check("readline", "pooled"), check("recv", "fresh")] {
        assert_eq!(code, Some(0), "{report}");
    }
}
