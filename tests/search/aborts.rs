//! A node that aborts leaves its schedule before the process ends.

use crate::isolated_check;
use crate::nodes::{Quirk, store};
use schism::spec::kv::Put;
use schism::{Event, Nemesis};
use std::hint::black_box;
use std::process::Command;

const IS_CHILD: &str = "SCHISM_TEST_ABORTS";

fn recurse(depth: u64) -> u64 {
    if black_box(true) { black_box([recurse(depth + 1); 64])[0] } else { depth }
}

/// Runs this test again in a process that searches, and returns its error.
fn error_of_search(quirk: Quirk) -> String {
    let test = std::thread::current().name().expect("a test has a name").to_owned();
    if std::env::var_os(IS_CHILD).is_some() {
        let check = isolated_check(store(quirk), &test.replace(':', "-"), 200);
        let result = check.nodes(1).survives(Nemesis::new().pauses()).try_run(&mut |_| {});
        panic!("no case has aborted: {:?}", result.map(|it| it.report));
    }
    let mut child = Command::new("sh");
    child.args(["-c", "ulimit -c 0 && exec \"$@\"", "sh"]);
    let binary = crate::this_binary();
    child.arg(binary.get_program()).args(binary.get_args()).args(["--exact", &test]);
    let output = child.env(IS_CHILD, "1").env("RUST_BACKTRACE", "0").output().expect("it starts");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("has aborted, as Rust does"), "{error}");
    error.into_owned()
}

/// The schedule in the file that the error of a search names.
fn saved_schedule(quirk: Quirk) -> String {
    let error = error_of_search(quirk);
    let file = error.lines().find_map(|line| line.strip_prefix("  file")).expect("it names a file");
    std::fs::read_to_string(file.trim().trim_matches('\'')).expect("the file exists")
}

#[test]
fn a_stack_overflow_leaves_its_schedule() {
    let schedule = saved_schedule(|event, _| {
        if matches!(event, Event::Request { op: Put(2, _), .. }) {
            recurse(0);
        }
    });
    assert!(schedule.contains("put k2"), "{schedule}");
}

#[test]
fn a_failed_allocation_leaves_its_schedule() {
    let schedule = saved_schedule(|event, _| {
        if matches!(event, Event::Request { op: Put(2, _), .. }) {
            black_box(Vec::<u8>::with_capacity(1 << 60));
        }
    });
    assert!(schedule.contains("put k2"), "{schedule}");
}

#[test]
fn an_abort_in_the_run_without_steps_leaves_its_schedule() {
    let schedule = saved_schedule(|_, _| _ = recurse(0));
    assert!(schedule.contains("nodes 1") && !schedule.contains('@'), "{schedule}");
}

/// Like a build with `panic = "abort"`, this ends the process before Schism can catch the panic.
#[test]
fn a_panic_that_ends_in_an_abort_keeps_its_message() {
    struct Abort;
    impl Drop for Abort {
        fn drop(&mut self) {
            std::process::abort();
        }
    }
    let error = error_of_search(|_, _| {
        let _abort = Abort;
        panic!("the journal is out of order");
    });
    assert!(error.contains("a node panicked at tests/search/aborts.rs"), "{error}");
    assert!(error.contains("the journal is out of order"), "{error}");
}
