//! Tests the names of crashes, the crashes of children, and fatal log lines.

use crate::{forever, program, program_with, replay, run};
use schism::check::CheckVerdict;
use schism_tokio::Setup;
use std::process::Command;

#[test]
fn a_crash_is_named_by_its_function() {
    #[inline(never)]
    fn give_up() {
        std::process::abort();
    }
    let trace = run(&program(async |_| give_up()), "nodes 1 quiet");
    let clause = trace.remarks.violation.unwrap().failure.clause;
    assert!(clause.starts_with("its exit, after `SIGABRT` [in tokio::crashes::"), "{clause}");
    assert!(clause.contains("::give_up"), "{clause}");
}

#[test]
fn the_crash_of_a_child_fails_but_not_its_kill() {
    for (signal, verdict) in [("SEGV", CheckVerdict::Fail), ("KILL", CheckVerdict::Pass)] {
        let check = program_with(Setup::new().env("SIGNAL", signal), async |_| {
            Command::new("/bin/sh").args(["-c", "kill -$SIGNAL $$"]).status().unwrap();
            forever().await;
        });
        let result = replay(check, "nodes 1 quiet");
        assert_eq!(result.verdict, verdict, "{}", result.report);
        assert_eq!(result.report.contains("a process crashes"), signal == "SEGV");
    }
}

#[test]
fn only_a_declared_line_is_fatal() {
    for (text, verdict) in [("no term", CheckVerdict::Fail), ("corrupt", CheckVerdict::Pass)] {
        let check = program_with(Setup::new().fatal_log(text), async |_| {
            eprintln!("entry 7 has no term");
            forever().await;
        });
        let result = replay(check, "nodes 1 quiet");
        assert_eq!(result.verdict, verdict, "{}", result.report);
    }
}
