//! Processes that end with an error during a stop, under `restart`, after damage, or beside a node that goes on.

use super::whole_systems::Target;
use std::process::Command;

const STOP: &str = "survives stops; @100ms stop n1";
const PANIC: &str = "(exit status: 2)";

struct Program(Target);

impl Program {
    fn build() -> Program {
        let target = Target::new("", &[("tests/finally_a", "sleep 3")]);
        target.write("node.c", include_str!("error_exits.c"));
        let mut compiler = Command::new("cc");
        compiler.args(["-w", "-o", "node", "node.c"]).current_dir(target.0.path());
        assert!(compiler.status().expect("cc is installed").success());
        Program(target)
    }

    /// `start` is a script, in which `node` stands for the program.
    #[track_caller]
    fn replay(
        &self,
        (start, keys): (&str, &str),
        steps: &str,
        code: i32,
        expected: &str,
    ) -> String {
        let start = start.replace("node", "{here}/node");
        let common = "nodes = 1\ntests = 'tests'";
        self.0.write("my.toml", &format!("{common}\nstart = ['sh', '-c', '{start}']\n{keys}"));
        self.0.write("steps", &format!("nodes 1 quiet version 4 idle 0s {steps}"));
        self.0.expect("replay steps --target my.toml --time virtual", code, expected)
    }
}

#[test]
fn a_backtrace_before_an_error_exit_fails() {
    let program = Program::build();
    let of_worker = format!("n1 has a process `node` that ended {PANIC} after `panic: close of");
    let in_stop = format!("n1 ended {PANIC} while it was being stopped after `panic: close of");
    for (start, steps, expected) in [
        ("exec node stop-panics", STOP, &in_stop),
        ("exec node worker-panics", "", &of_worker),
        ("exec node worker-panics-in-file", "", &of_worker),
        ("node main-panics & exec sleep 9999", "", &of_worker),
    ] {
        let report = program.replay((start, ""), steps, 1, expected);
        assert!(report.contains("main.flush()"), "{report}");
        let accepted = (start, "warnings = { exception = 'warn' }");
        program.replay(accepted, steps, 0, &format!("exception: {expected}"));
    }
    program.replay(("node stop-panics; true", ""), STOP, 0, &format!("exception: {of_worker}"));
}

#[test]
fn an_error_exit_that_may_be_intended_is_named() {
    let program = Program::build();
    let keys = "warnings = { exception = 'deny', hidden-crash = 'deny' }";
    let in_stop = "the reason for this exit: n1 ended (exit status: 1) while it was being stopped after \
                   `cannot flush the index`";
    program.replay(("exec node stop-fails", keys), STOP, 0, in_stop);
    for (start, expected) in [
        ("exec node worker-fails", "that ended (exit status: 3) after `the queue is corrupt`"),
        ("exec node worker-is-asked", "a process `node` that ended (exit status: 1)"),
        ("exec node worker-is-silent", "a process `node` that ended (exit status: 255)"),
        ("exec node helper-fails", "a process `ls` that ended (exit status: 2)"),
    ] {
        program.replay((start, keys), "", 0, expected);
    }
}

#[test]
fn a_server_that_a_script_starts_again_is_no_short_command() {
    let program = Program::build();
    let test = "#!/bin/bash\nsleep 1; exec 3<>/dev/tcp/n1/7; echo x >&3; read <&3";
    program.0.write("tests/finally_a", test);
    let start = ("while true; do node second-start-fails; done", "");
    let report = program.replay(start, "survives crashes; @100ms crash n1", 0, "after `bad index`");
    assert!(!report.contains("never succeeded"), "{report}");
}

#[test]
fn requested_ends_and_short_commands_are_not_mentioned() {
    let program = Program::build();
    for (start, steps) in [
        ("exec node stop-default", STOP),
        ("exec node stop-143", STOP),
        ("exec node stop-130", STOP),
        ("exec node worker-is-killed", ""),
        ("sleep 1; node probe; x=$(node probe); (cd /missing); ls /missing; exec sleep 9999", ""),
    ] {
        let report = program.replay((start, ""), steps, 0, "passed");
        assert!(
            !report.contains("that ended") && !report.contains("n1 ended"),
            "{start}: {report}"
        );
    }
}

#[test]
fn a_restart_hides_no_exit() {
    let program = Program::build();
    let (keys, pause) = ("restart = 'always'", "survives pauses; @0ms pause n1; @+1ms resume n1");
    program.replay(
        ("exec node main-panics", keys),
        pause,
        1,
        "That also happens without any fault",
    );
    program.replay(("exec node main-fails", keys), "", 1, "after `two versions");
    let doubt = format!("the reason for this exit: n1 ended {PANIC} after `two versions");
    program.replay(("exec node main-fails", keys), pause, 0, &doubt);
}

#[test]
fn an_exit_that_damage_excuses_is_named() {
    let steps = "linger 30s survives damage damaged:1; @1s disk n1 flips bit 3";
    let expected = format!(
        "the link between damaged files and this exit: n1 ended {PANIC} after `two versions"
    );
    let start = "echo content >data; sync; exec node main-fails-late";
    Program::build().replay((start, ""), steps, 0, &expected);
}

#[test]
fn the_report_of_a_sanitizer_counts_in_a_file() {
    let program = Program::build();
    let found = "a sanitizer reports an error, after `division by zero`";
    program.replay(("exec node report-in-file", ""), "", 1, found);
    let redirected =
        "exec 2>log; echo a.c:1:2: runtime error: division by zero >&2; exec sleep 9999";
    program.replay((redirected, ""), "", 1, found);
    program.replay(("exec node report-in-data", ""), "", 0, "passed");
}
