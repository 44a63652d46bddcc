//! Tests `SCHISM_GDB` on a service that runs in the executable of its test.

use crate::{forever, program, replay, sleep};
use std::io::Write;
use std::process::{Command, Stdio};

#[inline(never)]
fn lose_quorum() {
    panic!("no quorum");
}

#[test]
fn a_report_has_the_command_for_gdb() {
    let check = program(async |_| {
        sleep(100).await;
        lose_quorum();
        forever().await;
    });
    let report = replay(check, "nodes 1 quiet").report;
    assert!(report.contains(" debug SCHISM_GDB=n1 SCHISM_REPLAY="), "{report}");
}

#[test]
#[ignore = "needs gdb"]
fn gdb_starts_at_a_panic() {
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.arg("a_report_has_the_command_for_gdb").env("SCHISM_GDB", "n1");
    let mut test = test.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    test.stdin.take().unwrap().write_all(b"reverse-stepi\ncontinue\nbacktrace\n").unwrap();
    let output = test.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}");
    assert!(text.contains("SIGTRAP") && text.contains("gdb::lose_quorum"), "{text}");
}
