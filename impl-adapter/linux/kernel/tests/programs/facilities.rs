//! Runs the parts of `facilities.c`, and compares them with Linux or with its manual pages.

use super::{Run, assert_as_in_linux, compile, simulate, start};
use schism_linux_kernel::{Clocks, FileEffect, Output};

const SECOND: u64 = 1_000_000_000;

fn simulate_part(part: &str) -> Run {
    let (_folder, program) = compile("facilities.c", "-pie");
    simulate(1, &[program.to_str().unwrap(), part])
}

/// The outputs of a part, whose wall clock jumps ahead after its first event.
fn outputs_of(part: &str, jump: u64) -> Vec<Output> {
    let (_folder, program) = compile("facilities.c", "-pie");
    let mut machine = start(1, &[program.to_str().unwrap(), part]);
    let mut step = machine.step(Clocks { now: 0, jumped: 0 }, &[]);
    let mut outputs = std::mem::take(&mut step.outputs);
    let mut due = Some(step.now);
    while let Some(now) = due {
        let step = machine.step(Clocks { now, jumped: jump }, &[]);
        outputs.extend(step.outputs);
        due = step.wake_at;
    }
    outputs
}

#[test]
fn options_semaphores_asynchronous_calls_and_watches_behave_as_in_linux() {
    let (_folder, program) = compile("facilities.c", "-pie");
    for part in
        ["options", "shared-ports", "semaphores", "asynchronous", "watches", "blocked-calls"]
    {
        assert_as_in_linux(&program, part);
    }
}

#[test]
fn epoll_and_locks_behave_as_in_linux() {
    let (_folder, program) = compile("facilities.c", "-pie");
    assert_as_in_linux(&program, "epoll");
    assert_as_in_linux(&program, "locks");
}

#[test]
fn signals_of_input_and_pipes_that_are_opened_again_behave_as_in_linux() {
    let (_folder, program) = compile("facilities.c", "-pie");
    assert_as_in_linux(&program, "input-signals");
    assert_as_in_linux(&program, "reopened-pipes");
}

#[test]
fn a_nonblocking_write_to_a_full_pipe_behaves_as_in_linux() {
    let (_folder, program) = compile("facilities.c", "-pie");
    assert_as_in_linux(&program, "full-pipe");
}

#[test]
fn signal_frames_and_names_at_bad_addresses_behave_as_in_linux() {
    let (_folder, program) = compile("facilities.c", "-pie");
    assert_as_in_linux(&program, "bad-addresses");
}

#[test]
fn a_program_goes_on_after_the_errors_that_an_ordinary_user_may_get() {
    let run = simulate_part("denied");
    let errors: Vec<&str> = run.lines.iter().map(|it| it.split_once(" = -1 ").unwrap().1).collect();
    let forbidden = "Operation not permitted";
    assert_eq!(
        errors,
        [forbidden, "Function not implemented", forbidden, "Permission denied", forbidden]
    );
    assert_eq!(run.hidden[..3], ["`perf_event_open`", "`landlock_create_ruleset`", "a namespace"]);
    assert!(run.hidden[3].contains("`/etc/schism-clock`"), "{run:?}");
    assert_eq!(run.unsupported, [""; 0]);
}

#[test]
fn fallocate_has_the_modes_of_ext4() {
    let expected = ["0 ab00", "0 ab00", "-1 abcd", "0 abcd", "0 abcd00", "0 ab0000"];
    let run = simulate_part("allocation");
    assert_eq!(run.lines, expected);
    assert_eq!(run.unsupported, [""; 0]);
}

#[test]
fn a_direct_write_is_synced_after_its_submission_and_before_its_completion() {
    let outputs = outputs_of("direct-write", 0);
    let words = outputs.iter().filter_map(|output| match output {
        Output::Log(line) => Some(line.as_str()),
        Output::File(FileEffect::Operations(_)) => Some("disk"),
        _ => None,
    });
    let mut words: Vec<&str> = words.collect();
    words.dedup();
    assert_eq!(words, ["disk", "submitted, 0 done", "disk", "wrote 512"]);
}

#[test]
fn only_timeouts_at_a_time_of_day_follow_the_wall_clock() {
    let lines =
        outputs_of("wall-timeouts", 50 * SECOND).into_iter().filter_map(|output| match output {
            Output::Log(line) => Some(line),
            _ => None,
        });
    let mut lines: Vec<String> = lines.collect();
    lines.sort();
    assert_eq!(
        lines,
        ["absolute sleep: 10 s", "condition: 10 s", "relative sleep: 60 s", "timer: 10 s"]
    );
}
