//! Compares machines that start from a snapshot with those that start cold.

use super::{children, compile};
use schism_linux_kernel::{
    Boot, Clocks, Command, Input, Machine, Output, SnapshotUse, StandardStreams, guest,
};
use schism_linux_types::FOLDER;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

fn boot(seed: u64, keeps_snapshot: bool) -> Boot {
    let environment = vec![("PATH".to_owned(), "/usr/bin:/bin".to_owned())];
    Boot {
        node: 1,
        seed,
        environment,
        streams: StandardStreams { has_raw_streams: true, ..StandardStreams::default() },
        snapshots: SnapshotUse { keeps_snapshot, ..SnapshotUse::default() },
        ..Boot::default()
    }
}

fn start(boot: &Boot, arguments: &[&str]) -> Machine {
    let arguments = arguments.iter().map(Into::into).collect();
    Machine::start_command(boot, &Command { arguments, directory: FOLDER.into() }).unwrap()
}

/// Gives a machine one byte in each second, and marks it at `|`. Returns all outputs.
fn feed(machine: &mut Machine, script: &str, input: fn(Vec<u8>) -> Input) -> Vec<String> {
    let mut outputs = Vec::new();
    for (second, byte) in (0..).zip(script.bytes()) {
        let mut inputs = vec![input(vec![byte])];
        let mut due = (byte != b'|').then_some(second * 1_000_000_000);
        if byte == b'|' {
            machine.mark();
        }
        while let Some(now) = due {
            let step = machine.step(Clocks { now, jumped: 0 }, &std::mem::take(&mut inputs));
            outputs.extend(step.outputs.iter().map(|output| match output {
                Output::Printed(_, bytes) => String::from_utf8_lossy(bytes).into_owned(),
                Output::Unsupported(reason) => panic!("{reason}"),
                other => format!("{now} {other:?}"),
            }));
            outputs.extend(step.ending.map(|ending| format!("{ending:?}")));
            due = step.wake_at;
        }
    }
    outputs
}

#[test]
fn a_snapshot_keeps_processes_memory_and_files() {
    let (_folder, program) = compile("state.c", "-pie");
    let program = program.to_str().unwrap();
    let compare = |arguments: &[&str], script| {
        let run = |keeps| feed(&mut start(&boot(1, keeps), arguments), script, Input::Read);
        let outputs = run(true);
        assert_eq!(outputs, run(false), "{script}");
        outputs
    };
    assert!(compare(&[program], "ab|c").contains(&"parent 588\n".to_owned()));
    compare(&[program], "ab|cxd");
    // The template and the two frozen processes.
    let frozen = children()[..3].to_vec();
    // The last ones leave the record early, end within it, and have no mark.
    for script in ["ab|e", "ab|xxq", "ab|cxd", "ax|c", "ax|x", "a", "abcd"] {
        compare(&[program], script);
    }
    // This is written through a mapping that is writable only for a moment.
    assert!(compare(&[program], "ab|p").iter().any(|output| output.contains("90, 90, 90, 90")));
    assert_eq!(children()[..3], frozen);
    for _ in 0..3 {
        compare(&[program, "private"], "ab|c");
    }
}

#[test]
fn a_machine_continues_from_the_middle_of_an_earlier_life() {
    // Each line takes so long that a snapshot pays.
    let script = "while read line; do echo $line >> file; i=0; while [ $i -lt 30000 ]; do i=$((i+1)); \
                  [ $((i%1000)) = 0 ] && : > other; done; cat file; done";
    let run = |lines: &str, is_shared| {
        let usual = boot(1, is_shared);
        let boot = Boot {
            snapshots: SnapshotUse { shares_events: is_shared, ..usual.snapshots },
            ..usual
        };
        feed(&mut start(&boot, &["sh", "-c", script]), &lines.replace(',', "\n"), Input::Read)
    };
    for lines in ["a,|b,c,d,e,", "a,|b,c,d,x,", "a,|b,c,y,", "a,|b,c,y,", "a,|z,", "a,|z,b,"] {
        let outputs = run(lines, true);
        assert!(
            outputs.concat().contains(&lines.replace(',', "\n").replace('|', "")),
            "{outputs:?}"
        );
        assert_eq!(outputs, run(lines, false), "{lines}");
    }
}

#[test]
fn only_a_machine_that_shares_its_events_skips_those_after_the_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let script = format!("read _; cat {}", file.path().display());
    let run = |text: &str, shares_events| {
        fs::write(&file, text).unwrap();
        let usual = boot(1, true);
        let boot = Boot { snapshots: SnapshotUse { shares_events, ..usual.snapshots }, ..usual };
        let outputs = feed(&mut start(&boot, &["sh", "-c", &script]), "a|\n", Input::Read);
        outputs.into_iter().find(|output| output.starts_with("text")).unwrap()
    };
    let texts = [run("text 1", true), run("text 2", true), run("text 3", false)];
    assert_eq!(texts, ["text 1", "text 1", "text 3"]);
}

#[test]
fn running_ahead_changes_no_step_even_if_an_input_comes_earlier() {
    const SECOND: u64 = 1_000_000_000;
    let script =
        "while sleep 0.1; do sleep 0.1; date +%s.%N; done & while read _; do date +%N; done";
    let run = |quiet_until| {
        let mut machine = start(&boot(1, false), &["sh", "-c", script]);
        let (mut steps, mut now, mut inputs) = (Vec::new(), 0, Vec::new());
        while now < SECOND {
            machine.run_ahead(quiet_until);
            let step = machine.step(Clocks { now, jumped: 0 }, &std::mem::take(&mut inputs));
            steps.push(format!("{step:?}"));
            let (due, input_at) = (step.timer_due().unwrap(), SECOND * 55 / 100);
            if now < input_at && input_at < due {
                (now, inputs) = (input_at, vec![Input::Read(b"\n".to_vec())]);
            } else {
                now = due;
            }
        }
        steps
    };
    let expected = run(0);
    assert!(
        expected.iter().filter(|step| step.contains("outputs: []")).count() >= 4,
        "{expected:?}"
    );
    assert_eq!(run(SECOND / 2), expected);
    assert_eq!(run(SECOND), expected);
}

#[test]
fn a_guest_continues_from_a_snapshot() {
    let main = || {
        let mut all = Vec::new();
        loop {
            all.extend(guest::receive());
            fs::write("file", &all).unwrap();
            guest::emit(&Output::Log(fs::read_to_string("file").unwrap()));
        }
    };
    let run = |script, keeps_snapshot| {
        feed(&mut Machine::start(&boot(1, keeps_snapshot), main).unwrap(), script, Input::Message)
    };
    for script in ["ab|c", "ab|de", "ab|f", "ab|gh"] {
        assert_eq!(run(script, true), run(script, false));
    }
    assert!(children().len() > 1);
}

/// A shell that reads a real file at its start, and prints that for each line of its input.
fn echo_of(file: &tempfile::NamedTempFile, seed: u64, keeps_snapshot: bool) -> Machine {
    let script =
        format!("read text < {}; while read _; do echo $text; done", file.path().display());
    start(&boot(seed, keeps_snapshot), &["sh", "-c", &script])
}

#[test]
fn the_threads_of_a_family_share_one_setup() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let script = format!("read text < {}; read _; echo $text", file.path().display());
    let run = |text: &str, family| {
        fs::write(&file, format!("{text}\n")).unwrap();
        let usual = boot(1, true);
        let boot = Boot {
            snapshots: SnapshotUse { family: Some(family), shares_events: true, ..usual.snapshots },
            ..usual
        };
        let mut machine = start(&boot, &["sh", "-c", &script]);
        let outputs = feed(&mut machine, &format!("a|{text}\n"), Input::Read);
        outputs.into_iter().find(|output| output.ends_with('\n')).unwrap()
    };
    let on_new_thread =
        |text, family| std::thread::scope(|it| it.spawn(|| run(text, family)).join().unwrap());
    assert_eq!([run("1", 1), on_new_thread("2", 1), run("3", 1)], ["1\n"; 3]);
    // A snapshot outlives the thread that has taken it.
    assert_eq!([on_new_thread("4", 2), run("5", 2)], ["4\n"; 2]);
    schism_linux_kernel::with_cold_starts(&mut || assert_eq!(run("6", 2), "6\n"));
}

#[test]
fn a_thread_follows_the_record_of_another_one_beyond_the_setup() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let script = format!("read _; read text < {}; echo $text", file.path().display());
    let run = |text: &str, shares_events| {
        fs::write(&file, format!("{text}\n")).unwrap();
        let usual = boot(1, true);
        let boot = Boot {
            snapshots: SnapshotUse { family: Some(3), shares_events, ..usual.snapshots },
            ..usual
        };
        let outputs = feed(&mut start(&boot, &["sh", "-c", &script]), "a|\n", Input::Read);
        outputs.into_iter().find(|output| output.ends_with('\n')).unwrap()
    };
    let on_new_thread =
        |text, shares| std::thread::scope(|it| it.spawn(|| run(text, shares)).join().unwrap());
    let texts = [run("1", true), on_new_thread("2", true), on_new_thread("3", false)];
    assert_eq!(texts, ["1\n", "1\n", "3\n"]);
}

#[test]
fn the_start_runs_twice_and_then_no_more() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let run = |text: &str, seed, keeps_snapshot| {
        fs::write(&file, format!("{text}\n")).unwrap();
        let outputs = feed(&mut echo_of(&file, seed, keeps_snapshot), "a|\n", Input::Read);
        outputs.into_iter().find(|output| output.ends_with('\n')).unwrap()
    };
    assert_eq!(["1", "2", "3"].map(|text| run(text, 1, true)), ["1\n", "2\n", "2\n"]);
    assert_eq!([run("4", 1, false), run("5", 2, true), run("6", 1, true)], ["4\n", "5\n", "2\n"]);
}

#[test]
fn a_new_seed_decides_all_after_the_snapshot() {
    let run = |seed, keeps_snapshot| {
        let script = "od -An -N4 -x /dev/urandom; read _; od -An -N4 -x /dev/urandom";
        let mut machine = start(&boot(1, keeps_snapshot), &["sh", "-c", script]);
        let before = feed(&mut machine, "a|", Input::Read);
        machine.reseed(seed);
        [before, feed(&mut machine, "\n", Input::Read)]
    };
    let runs = [2, 3, 4, 5].map(|seed| run(seed, true));
    assert_eq!(runs, [2, 3, 4, 5].map(|seed| run(seed, false)));
    let count = |part: usize| runs.iter().map(|run| &run[part]).collect::<BTreeSet<_>>().len();
    assert_eq!([count(0), count(1)], [1, 4]);
}

#[test]
fn two_machines_can_follow_one_snapshot_at_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "text\n").unwrap();
    let cold = feed(&mut echo_of(&file, 1, false), "a|\n", Input::Read);
    for _ in 0..3 {
        let mut machines = [echo_of(&file, 1, true), echo_of(&file, 1, true)];
        machines
            .iter_mut()
            .for_each(|machine| assert_eq!(feed(machine, "a|\n", Input::Read), cold));
    }
}

/// The folders of the machines of this thread, which its template names.
fn folder_of_template() -> PathBuf {
    let variables = fs::read_to_string(format!("/proc/{}/environ", children()[0])).unwrap();
    variables.split('\0').find_map(|it| it.strip_prefix("SCHISM_FOLDER=")).unwrap().into()
}

#[test]
fn snapshots_are_bounded_and_end_with_their_thread() {
    let (folder, processes) = std::thread::scope(|scope| {
        let search = || {
            for case in 0..24 {
                let mut machine = start(&boot(case / 4, true), &["sh", "-c", "cat | cat > file"]);
                feed(&mut machine, "a|b", Input::Read);
                assert!(children().len() <= 1 + 3 * 6);
                let entries = fs::read_dir(folder_of_template()).unwrap().flatten();
                assert!(entries.filter(|entry| entry.path().is_dir()).count() <= 3 * 2);
            }
            (folder_of_template(), children())
        };
        scope.spawn(search).join().unwrap()
    });
    assert!(!folder.exists());
    assert!(processes.iter().all(|id| !PathBuf::from("/proc").join(id).exists()));
}
