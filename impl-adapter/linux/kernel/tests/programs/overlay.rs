//! Tests the overlay in which a machine changes the files of the real one.

use super::{Run, compile, finish};
use schism_linux_kernel::{
    Boot, Clocks, Command, FileView, Input, Job, JobKind, Machine, Output, PastLives, Survivors,
};
use schism_linux_types::{FOLDER, JobRoot};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// A real directory with `file`, `link`, `empty/` and `full/inner`.
fn project() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in ["empty", "full"] {
        fs::create_dir(folder.path().join(name)).unwrap();
    }
    for name in ["file", "full/inner"] {
        fs::write(folder.path().join(name), "old\n").unwrap();
    }
    std::os::unix::fs::symlink("file", folder.path().join("link")).unwrap();
    folder
}

fn start(arguments: &[&str], survivors: Survivors) -> Machine {
    let environment = vec![("PATH".to_owned(), "/usr/bin:/bin".to_owned())];
    let boot = Boot {
        node: 1,
        environment,
        view: FileView { has_overlay: true, ..FileView::default() },
        past: PastLives { survivors, ..PastLives::default() },
        ..Boot::default()
    };
    let arguments = arguments.iter().map(Into::into).collect();
    Machine::start_command(&boot, &Command { arguments, directory: FOLDER.into() }).unwrap()
}

fn in_folder(folder: &Path, script: &str) -> String {
    format!("cd '{}'; {script}", folder.display())
}

fn run(folder: &Path, script: &str, survivors: Survivors) -> Run {
    finish(start(&["sh", "-c", &in_folder(folder, script)], survivors))
}

fn run_in_linux(folder: &Path, script: &str) -> Vec<String> {
    let mut shell = std::process::Command::new("sh");
    let output = shell.args(["-c", script]).current_dir(folder).output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// The remains after a crash of a machine that has run a preparation and then a server.
fn survivors_of(folder: &Path, preparation: &str, server: &str) -> Survivors {
    const SECOND: u64 = 1_000_000_000;
    let mut machine = start(&[], Survivors::default());
    let server = format!("sleep 0.5\n{server}\nsleep 9");
    for (id, kind, script) in [(1, JobKind::Tool, preparation), (2, JobKind::Server, &server)] {
        let arguments = vec!["sh".to_owned(), "-c".to_owned(), in_folder(folder, script)];
        let job = Job { id, kind, root: JobRoot::Machine, arguments, input: Vec::new() };
        machine.step(Clocks { now: u64::from(id) * SECOND, jumped: 0 }, &[Input::Spawn(job)]);
    }
    for now in 3..5 {
        machine.step(Clocks { now: now * SECOND, jumped: 0 }, &[]);
    }
    let end = machine.step(Clocks::default(), &[Input::End { written_before: u64::MAX }]);
    let survivors = end.outputs.into_iter().find_map(|output| match output {
        Output::Survivors(survivors) => Some(*survivors),
        _ => None,
    });
    survivors.unwrap()
}

/// Prints the name, the kind and the content of each file.
const DESCRIBE: &str = "find . -printf '%p %y\\n' | LC_ALL=C sort; grep -r . | LC_ALL=C sort";

#[test]
fn changes_have_the_results_of_linux_and_leave_the_real_files_alone() {
    let real = project();
    let before = run_in_linux(real.path(), DESCRIBE);
    for change in [
        "echo new > file; echo more >> full/inner; echo new > empty/other",
        "exec 3< file; echo new >> /dev/fd/3",
        "echo new > own; mv own file; mv link full/moved; ln file second",
        "rm file link; rmdir empty; rmdir full || echo refused; rm full || echo refused",
        "rm -r full; mkdir full; mkdir empty || echo refused; ln -s file empty/link",
        "mv full moved; mv empty full",
        "exec 3< file; flock 3; flock -n 4 4>> file || echo locked; echo new >> file; cat <&3",
        "chmod 600 file; chmod 700 full; touch -d @5 file; stat -c %a file full; stat -c %Y file",
        "test -w full && test -w file && truncate -s 1 file",
    ] {
        let script = format!("exec 2> /dev/null; {change}; {DESCRIBE}");
        let simulated = run(real.path(), &script, Survivors::default());
        assert_eq!(simulated.unsupported, [""; 0], "{change}");
        assert_eq!(simulated.lines, run_in_linux(project().path(), &script), "{change}");
    }
    assert_eq!(run_in_linux(real.path(), DESCRIBE), before);
}

#[test]
fn the_operating_system_stays_read_only() {
    let script = "exec 2> /dev/null; for it in /etc /usr/bin /srv /var/log; do
        touch $it/schism-test && echo $it; done";
    assert_eq!(run(Path::new("/"), script, Survivors::default()).lines, ["/srv", "/var/log"]);
    assert!(!Path::new("/srv/schism-test").exists());
}

#[test]
fn mappings_and_record_locks_outlast_the_first_change_by_another_process() {
    let (_folder, program) = compile("first_change.c", "-static");
    let script = format!("'{}'", program.display());
    let expected =
        ["before old", "lock -1", "lock -1", "lock 0", "child new", "parent new", "writable -1"];
    assert_eq!(run_in_linux(project().path(), &script), expected);
    assert_eq!(run(project().path(), &script, Survivors::default()).lines, expected);
}

#[test]
fn a_reboot_undoes_the_renaming_of_a_real_directory_unless_the_preparation_did_it() {
    let real = project();
    let read = "grep -r . full moved 2> /dev/null";
    for (preparation, server, after_crash, after_reboot) in [
        ("", "mv full moved", "moved/inner:old", &["full/inner:old"][..]),
        (
            "",
            "mv full moved; echo new > moved/inner; mv moved full",
            "full/inner:new",
            &["full/inner:old"],
        ),
        ("mv full moved", "", "moved/inner:old", &["full/inner:old", "moved/inner:old"]),
    ] {
        let mut survivors = survivors_of(real.path(), preparation, server);
        assert_eq!(run(real.path(), read, survivors.clone()).lines, [after_crash]);
        survivors.reboot();
        let mut lines = run(real.path(), read, survivors).lines;
        lines.retain(|line| !line.starts_with("WARN"));
        assert_eq!(lines, after_reboot, "{preparation}; {server}");
    }
}

#[test]
fn a_crash_keeps_all_changes_and_a_reboot_those_of_the_preparation() {
    let real = project();
    let server = "rm file; echo late | tee late > synced; sync synced";
    let mut survivors = survivors_of(real.path(), "echo early > early", server);
    let read = "cat early late file 2> /dev/null";
    assert_eq!(run(real.path(), read, survivors.clone()).lines, ["early", "late"]);
    survivors.reboot();
    let rebooted = run(real.path(), read, survivors.clone());
    assert_eq!(
        (&rebooted.lines[..], rebooted.unsupported.len()),
        (&["early", "old"].map(String::from)[..], 0)
    );
    for look in ["cat synced", "ls"] {
        let unsupported = run(real.path(), look, survivors.clone()).unsupported;
        assert!(unsupported[0].contains("which held synced data"), "{look}: {unsupported:?}");
    }
}
