//! Tests of the calls of a `Disk` that fail or are short, other than whole writes and syncs.

use crate::nodes::{Behaviour, Store};
use schism::DiskError;
use schism::history::Outcome;
use schism::node::{Event, Io};
use schism::schedule::Schedule;
use schism::spec::kv::{Answer, Get, Put};
use schism_simulator::{Recording, execute};

/// The key of a put selects a call on a log of ten bytes, which answers with its count or 0, or with 99 after an error.
/// A get returns the length of the log.
struct Caller;

impl Caller {
    fn boot(io: &mut Io<Store>) -> Store {
        if io.disk().get("log").is_none() {
            io.disk().append("log", &[1; 10]);
        }
        Store::new(Caller)
    }

    fn call(key: u64, io: &mut Io<Store>) -> Result<usize, DiskError> {
        match key {
            0 => io.disk().try_read("log").map(<[u8]>::len),
            1 => io.disk().try_read_some("log", 2).map(<[u8]>::len),
            2 => io.disk().try_append_some("log", &[2; 6]),
            3 => io.disk().try_truncate("log", 4).map(|()| 0),
            4 => io.disk().try_rename("log", "other").map(|()| 0),
            5 => io.disk().try_delete("log").map(|()| 0),
            6 => io.disk().try_sync_directory().map(|()| 0),
            _ => {
                io.disk().truncate("log", 4);
                Ok(0)
            }
        }
    }
}

impl Behaviour for Caller {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, _) } => {
                let count = Caller::call(key, io).unwrap_or(99);
                io.ok(id, Some(count as u64));
            }
            Event::Request { id, op: Get(_) } => {
                let length = io.disk().read("log").len();
                io.ok(id, Some(length as u64));
            }
            _ => {}
        }
    }
}

/// The answers to two such calls after a fault and to a get, and the notes of the run.
fn run(fault: &str, key: u64) -> (Vec<u64>, Vec<String>) {
    let put = format!("@+10ms c0 -> n1 put k{key} 1");
    let text = format!(
        "nodes 1 quiet survives disk-errors; @10ms disk n1 {fault}; {put}; {put}; @+10ms restart n1; \
         @+10ms c1 -> n1 get k0"
    );
    let schedule: Schedule<_> = text.parse().expect("the steps are valid");
    assert!(schedule.to_string().contains(fault), "{schedule}");
    let trace =
        execute(&schedule, &Caller::boot, Recording { events: true, ..Recording::default() });
    let operations = trace.history.operations.iter().filter(|it| !it.is_probe());
    let answers = operations.filter_map(|it| match it.outcome {
        Outcome::Ok(Answer(value)) => value,
        _ => None,
    });
    (answers.collect(), trace.remarks.notes.iter().map(|(_, note)| note.clone()).collect())
}

#[test]
fn a_fault_hits_only_the_call_with_its_number_and_leaves_the_files_as_they_were() {
    for (fault, key, answers, note) in [
        ("fails its next read", 0, [99, 10, 10], "`log`: the read failed"),
        ("fails its 2nd read", 1, [8, 99, 10], "`log`: the read failed"),
        ("shortens its next read", 1, [4, 8, 10], "`log`: the read transferred 4 of 8 bytes"),
        ("shortens its 2nd write", 2, [6, 3, 19], "`log`: the write transferred 3 of 6 bytes"),
        ("fails its next truncation", 3, [99, 0, 4], "`log`: the truncation failed"),
        ("fails its next rename", 4, [99, 0, 0], "`log`: the rename failed"),
        ("fails its next removal", 5, [99, 0, 0], "`log`: the removal failed"),
        ("fails its 2nd directory-sync", 6, [0, 99, 10], "`.`: the directory-sync failed"),
    ] {
        assert_eq!(run(fault, key), (answers.to_vec(), vec![format!("n1 {note}")]), "{fault}");
    }
}

#[test]
fn a_call_that_returns_no_count_is_never_short_and_one_that_returns_no_error_takes_its_node_down() {
    assert_eq!(run("shortens its next read", 0), (vec![10, 10, 10], Vec::new()));
    assert_eq!(run("fails its next truncation", 7).0, [10]);
}

#[test]
fn a_fault_that_begins_while_its_node_is_down_hits_the_recovery() {
    let boot = |io: &mut Io<Store>| {
        if io.disk().try_read("log").is_err() {
            io.disk().append("log", &[2; 3]);
        }
        Caller::boot(io)
    };
    let text = "nodes 1 quiet survives crashes disk-errors; @1ms crash n1; @2ms disk n1 fails its next read; \
                @3ms restart n1; @4ms c0 -> n1 get k0";
    let trace = execute(&text.parse().expect("the steps are valid"), &boot, Recording::default());
    assert_eq!(trace.history.operations[0].outcome, Outcome::Ok(Answer(Some(13))));
}
