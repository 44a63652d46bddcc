//! Tests `.ci/despite-stalls`, with a script in place of a test binary.
#![cfg(unix)]

use crate::bad_input::TempFolder;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

/// Runs one test that consists of these shell commands, in which `$n` is the number of the attempt.
/// It is ignored because it `needs` this. Returns the exit code of the runner, the number of attempts, and the output.
fn run(name: &str, needs: &str, test: &str) -> (Option<i32>, usize, String) {
    let folder = TempFolder::new(name);
    let script = format!(
        "#!/bin/sh\n[ $1 = --list ] && echo 'one: test' && exit\n\
         [ $# = 2 ] && echo 'test one ... ignored, needs {needs}' && exit\n\
         echo >> attempts\nn=$(wc -l < attempts)\n{test}\n"
    );
    let binary = folder.0.join("binary");
    fs::write(&binary, script).expect("a temporary folder can be written");
    fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).expect("it was written");
    let ran = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/despite-stalls"))
        .args(["./binary", "--ignored"])
        .env("CALM_WAIT_MAX", "0")
        .current_dir(&folder.0)
        .output()
        .expect("python3 is installed");
    let attempts = fs::read_to_string(folder.0.join("attempts")).expect("the test ran").len();
    (ran.status.code(), attempts, String::from_utf8_lossy(&ran.stdout).into_owned())
}

#[test]
#[ignore = "needs python3 and real time"]
fn a_failure_without_a_stall_is_final() {
    let (code, attempts, out) = run("no-stall", "real time", "[ $n = 2 ]");
    assert_eq!((code, attempts), (Some(101), 1), "{out}");
    assert!(out.contains("one FAILED without a stall"), "{out}");
}

#[test]
#[ignore = "needs python3"]
fn a_failure_during_a_stall_is_repeated_up_to_a_limit() {
    let freeze_runner = "[ $n = 2 ] && exit; kill -STOP $PPID; sleep 0.1; kill -CONT $PPID; exit 1";
    let (code, attempts, out) = run("frozen", "real time", freeze_runner);
    assert_eq!((code, attempts), (Some(0), 2), "{out}");
    assert!(out.contains("one: attempt 2 of 5, because a timer was "), "{out}");
    let (code, attempts, out) = run("virtual", "python3", freeze_runner);
    assert_eq!((code, attempts), (Some(101), 1), "{out}");
    let (code, attempts, out) = run("stalled", "python3", "echo the host stalled; exit 1");
    assert_eq!((code, attempts), (Some(101), 5), "{out}");
    assert!(out.contains("one FAILED in all 5 attempts"), "{out}");
}
