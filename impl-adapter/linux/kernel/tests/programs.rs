//! Runs whole programs in a machine: one in C that is compared with Linux, and shell commands.

#![cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu"
))]
#![expect(clippy::unwrap_used, reason = "a test of real programs")]

#[path = "programs/arguments.rs"]
mod arguments;
#[path = "programs/daemons.rs"]
mod daemons;
#[path = "programs/facilities.rs"]
mod facilities;
#[path = "programs/lost_peers.rs"]
mod lost_peers;
#[path = "programs/overlay.rs"]
mod overlay;
#[path = "programs/processor.rs"]
mod processor;
#[path = "programs/snapshots.rs"]
mod snapshots;
#[path = "programs/trap.rs"]
mod trap;

use schism_linux_kernel::{
    Boot, BootNetwork, Clocks, Command, Ending, FileEffect, FileView, Input, Job, JobKind, Machine,
    Output,
};
use schism_linux_types::{Alias, FOLDER, JobRoot};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

#[derive(Default, Debug)]
struct Run {
    lines: Vec<String>,
    unsupported: Vec<String>,
    hidden: Vec<String>,
    recorded: Vec<u8>,
    ending: Option<Ending>,
}

fn start(seed: u64, arguments: &[&str]) -> Machine {
    let boot = Boot {
        node: 1,
        seed,
        environment: vec![("PATH".to_owned(), "/usr/bin:/bin".to_owned())],
        network: BootNetwork {
            names: vec![("n1".to_owned(), 1), ("n2".to_owned(), 2), ("DB.example".to_owned(), 2)],
            ..BootNetwork::default()
        },
        ..Boot::default()
    };
    let arguments = arguments.iter().map(Into::into).collect();
    Machine::start_command(&boot, &Command { arguments, directory: FOLDER.into() }).unwrap()
}

fn simulate(seed: u64, arguments: &[&str]) -> Run {
    finish(start(seed, arguments))
}

fn finish(mut machine: Machine) -> Run {
    let mut run = Run::default();
    let mut due = Some(0);
    while let Some(now) = due {
        let step = machine.run_until(Clocks { now, jumped: 0 }, &[], u64::MAX);
        for output in step.outputs {
            match output {
                Output::Log(line) => run.lines.push(line),
                Output::Unsupported(reason) => run.unsupported.push(reason),
                Output::Spins(reason) => return Run { unsupported: vec![reason], ..run },
                Output::Hidden(feature) => run.hidden.push(feature.to_string()),
                Output::File(FileEffect::Operations(bytes)) => run.recorded.extend(bytes),
                _ => {}
            }
        }
        due = step.wake_at;
        run.ending = step.ending;
    }
    run
}

fn shell(script: &str) -> Run {
    simulate(1, &["sh", "-c", script])
}

fn compile(source: &str, linking: &str) -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("probe");
    let source = &format!("{}/tests/programs/{source}", env!("CARGO_MANIFEST_DIR"));
    let mut compiler = std::process::Command::new("cc");
    assert!(
        compiler
            .args([source, linking, "-pthread", "-w", "-o"])
            .arg(&program)
            .status()
            .unwrap()
            .success()
    );
    (folder, program)
}

/// Runs a part of a program natively and with three seeds, and returns the simulated runs.
fn assert_as_in_linux(program: &Path, part: &str) -> [Run; 3] {
    let directory = tempfile::tempdir().unwrap();
    let real = std::process::Command::new(program).arg(part).current_dir(&directory).output();
    let real = String::from_utf8(real.unwrap().stdout).unwrap();
    [1, 2, 3].map(|seed| {
        let run = simulate(seed, &[program.to_str().unwrap(), part]);
        assert_eq!(run.lines, real.lines().collect::<Vec<_>>(), "{part}, seed {seed}");
        assert_eq!((run.ending, &run.unsupported), (Some(Ending::Status(0)), &Vec::new()));
        run
    })
}

fn compare_with_linux(linking: &str) {
    let (_folder, program) = compile("probe.c", linking);
    for part in
        ["processes", "signals", "memory", "sockets", "files", "datagrams", "streams", "interfaces"]
    {
        for run in assert_as_in_linux(&program, part) {
            // A child has written this through a mapping.
            assert_eq!(run.recorded.windows(5).any(|bytes| bytes == b"jello"), part == "files");
        }
    }
}

#[test]
fn a_dynamic_program_behaves_as_in_linux() {
    compare_with_linux("-pie");
}

#[test]
fn a_static_program_behaves_as_in_linux() {
    compare_with_linux("-static");
}

#[test]
fn the_limit_of_processes_counts_threads_and_children_that_are_not_reaped() {
    let (_folder, program) = compile("probe.c", "-pie");
    let run = simulate(1, &[program.to_str().unwrap(), "limits"]);
    let results = run.lines.iter().map(|line| line.split_once(" = ").unwrap().1.trim());
    let expected = ["0", "0", "0", "-1 Resource temporarily unavailable", "11", "0", "0"];
    assert_eq!(results.collect::<Vec<_>>(), expected);
}

#[test]
fn the_seed_decides_the_order_of_processes() {
    let script = "echo a & echo b & wait; od -An -N4 -x /dev/urandom";
    let lines = |seed| simulate(seed, &["sh", "-c", script]).lines;
    let runs: Vec<_> = (1..=10).map(lines).collect();
    assert_eq!(runs, (1..=10).map(lines).collect::<Vec<_>>());
    assert_eq!(runs.iter().map(|lines| &lines[0]).collect::<BTreeSet<_>>().len(), 2);
    assert_eq!(runs.iter().map(|lines| &lines[2]).collect::<BTreeSet<_>>().len(), 10);
}

#[test]
fn files_outside_of_the_node_can_be_read_but_not_changed() {
    let outside = tempfile::tempdir().unwrap();
    let file = outside.path().join("file");
    fs::write(&file, "old\n").unwrap();
    let before = fs::metadata(&file).unwrap();
    let folder = outside.path().display();
    assert_eq!(shell(&format!("ln -s {folder} link; cat link/file")).lines, ["old"]);
    for change in [
        "echo new > link/file",
        "echo new >> ../..$PLACE/file",
        "echo new > link/other",
        "exec 3< link/file; echo new > /dev/fd/3",
        "echo new > own; mv own link/file",
        "mv link/file own",
        "rm link/file",
        "mkdir link/other",
        "ln -s own link/other",
        "chmod 0 link/file",
        "touch -d 2001-01-01 link/file",
        "truncate -s 0 link/file",
    ] {
        let run = shell(&format!("PLACE={folder}; ln -s $PLACE link; {change}"));
        assert!(run.unsupported[0].contains("which all nodes would share"), "{change}: {run:?}");
    }
    let after = fs::metadata(&file).unwrap();
    assert_eq!(after.permissions(), before.permissions());
    assert_eq!(after.modified().unwrap(), before.modified().unwrap());
    assert_eq!(fs::read_to_string(file).unwrap(), "old\n");
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
}

#[test]
fn each_folder_on_the_way_to_a_file_is_in_the_listing_of_its_parent() {
    let real = tempfile::tempdir().unwrap();
    let alias = Alias::new("files", real.path());
    let script = r#"for folder; do
        cd -P "$folder" || exit
        while [ "$PWD" != / ]; do
            ls -a .. | grep -cxF "${PWD##*/}"
            cd ..
        done
    done | sort -u"#;
    let folders = [&alias.path(), FOLDER, real.path().to_str().unwrap()];
    let arguments = ["/bin/sh", "-c", script, "sh"].map(Into::into);
    let arguments = arguments.into_iter().chain(folders.map(Into::into)).collect();
    let private_folders = vec!["/tmp".into()];
    let boot = Boot {
        node: 1,
        view: FileView { aliases: vec![alias], private_folders, ..FileView::default() },
        ..Boot::default()
    };
    let command = Command { arguments, directory: FOLDER.into() };
    assert_eq!(finish(Machine::start_command(&boot, &command).unwrap()).lines, ["1"]);
}

#[test]
fn results_that_appear_in_a_project_do_not_change_its_status() {
    let real = tempfile::tempdir().unwrap();
    let status = || {
        let alias = Alias::new("files", real.path());
        let script = r#"stat -c '%h %y %z' "$0" - < "$0"; ls -a "$0""#;
        let arguments = ["/bin/sh", "-c", script, &alias.path()].map(Into::into).into();
        let boot = Boot {
            node: 1,
            view: FileView { aliases: vec![alias], ..FileView::default() },
            ..Boot::default()
        };
        let command = Command { arguments, directory: FOLDER.into() };
        finish(Machine::start_command(&boot, &command).unwrap()).lines
    };
    let before = status();
    fs::create_dir_all(real.path().join("target/schism")).unwrap();
    assert_eq!((before.len(), &before), (4, &status()));
}

#[test]
fn a_test_that_fails_right_after_a_denied_call_has_no_verdict() {
    let has_verdict = |script: &str| {
        let mut machine = start(1, &[]);
        let arguments = ["sh", "-c", script].map(str::to_owned).into();
        let job = Job {
            id: 1,
            kind: JobKind::Test(0),
            root: JobRoot::Machine,
            arguments,
            input: Vec::new(),
        };
        let mut outputs = machine.step(Clocks::default(), &[Input::Spawn(job)]).outputs;
        outputs.extend(machine.step(Clocks { now: 2_000_000_000, jumped: 0 }, &[]).outputs);
        assert!(outputs.iter().any(|output| matches!(output, Output::Exited(_))), "{script}");
        !outputs.iter().any(|output| matches!(output, Output::Unsupported(_)))
    };
    let scripts = ["unshare -U true", "unshare -U true; true", "unshare -U true; sleep 1; false"];
    assert_eq!(scripts.map(has_verdict), [false, true, true]);
}

#[test]
fn the_name_server_knows_the_nodes_and_hides_other_hosts() {
    let run =
        shell("getent ahosts n2 db.example localhost n3 | grep STREAM; getent hosts 198.18.0.2");
    let words: Vec<_> =
        run.lines.iter().map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    let expected = [
        "198.18.0.2 STREAM n2",
        "198.18.0.2 STREAM db.example",
        "127.0.0.1 STREAM localhost",
        "198.18.0.2 DB.example",
    ];
    assert_eq!(words, expected);
    assert_eq!(run.hidden, ["the host `n3` outside of the nodes"]);
    assert_eq!(run.unsupported, [""; 0]);
}

#[test]
fn proc_describes_the_simulated_machine_and_only_rare_files_count_as_hidden() {
    let run = shell(
        "grep MemTotal /proc/meminfo; grep -c ^processor /proc/cpuinfo; grep btime /proc/stat
        grep 'open files' /proc/self/limits | tr -s ' '; cat /sys/class/net/eth0/address
        ls /proc/$$/task /proc/sys/vm/over*; wc -w < /proc/$$/task/$$/stat
        { read old < /proc/uptime; sleep 7; cat; echo $old; } < /proc/uptime
        cat /proc/99/stat /sys/fs/cgroup/cpu.max /proc/self/fd/77 /dev/kvm /proc/self/fdinfo/0 2>/dev/null",
    );
    let expected = "MemTotal:        8388608 kB, 2, btime 1893369600, Max open files 65536 65536 files , \
        02:00:c6:12:00:01, /proc/sys/vm/overcommit_memory, /proc/137/task:, 137, 52, 86407.00 172814.00, \
        86400.00 172800.00";
    assert_eq!(run.lines.join(", "), expected);
    assert_eq!(run.hidden, ["the file `/dev/kvm`", "the file `/proc/self/fdinfo/0`"]);
}

#[test]
fn direct_access_must_be_aligned() {
    let run = shell(
        "copy() { dd \"$@\" 2>/dev/null; echo $?; }
        copy if=/dev/zero of=file count=1 oflag=direct bs=1024
        copy if=/dev/zero of=file count=1 oflag=direct bs=3
        copy if=/dev/zero of=file count=1 oflag=direct,seek_bytes bs=512 seek=3
        echo short > file
        copy if=file of=/dev/null iflag=direct bs=512
        copy if=file of=/dev/null iflag=direct bs=3",
    );
    assert_eq!(run.lines, ["0", "1", "1", "0", "1"]);
}

#[test]
fn a_program_that_cannot_start_ends_as_in_a_shell() {
    let run = simulate(1, &["missing"]);
    assert_eq!(run.lines, ["ERROR cannot start `missing`: No such file or directory (os error 2)"]);
    assert_eq!(run.ending, Some(Ending::Status(127)));
    assert_eq!(simulate(1, &["/"]).ending, Some(Ending::Status(126)));
}

/// The ids of the children of this thread, including those that have ended.
fn children() -> Vec<String> {
    let list = fs::read_to_string("/proc/thread-self/children").unwrap();
    list.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn a_machine_keeps_few_processes_that_have_ended_and_leaves_none() {
    let script = "for i in 1 2 3 4 5; do /bin/true; done; sleep 1000 & sleep 1000 & wait";
    let mut machine = start(1, &["sh", "-c", script]);
    let mut now = 0;
    while now < 1_000_000_000 {
        now = machine.step(Clocks { now, jumped: 0 }, &[]).wake_at.unwrap();
    }
    // The template, the shell, its two children, and two empty hosts that wait for the next program.
    let before = children();
    assert_eq!(before.len(), 6);
    drop(machine);
    assert_eq!(children(), before[..1]);
    assert!(before[1..].iter().all(|id| !Path::new("/proc").join(id).exists()));
}
