//! Tests of all faults on machines, to the microsecond and the byte. The node under test reports
//! each event and disk content that it sees.

use crate::nodes::{Behaviour, Store};
use schism::DiskError;
use schism::fault::FaultKind;
use schism::history::Outcome;
use schism::id::{NodeId, SyncToken};
use schism::node::{Event, Io};
use schism::schedule::Schedule;
use schism::spec::kv::{Answer, Get, Put};
use schism::trace::{EventKind, Trace};
use schism_simulator::{Op, Recording, execute};
use std::time::Duration;

/// Appends bytes to a log and keeps the last one in a cell.
///
/// The key of a put selects how it is written: 0 with a sync, 1 without a sync, 2 with the `try_`
/// methods, returning whether one failed, 3 with an asynchronous sync, answered when it is done.
///
/// The key of a get selects what is returned: 0 the length of the log, 1 the sum of its bytes, 2
/// the cell (all three as read at the last start), 3 the node's clock, 4 the number of timer ticks.
struct Scribe {
    log: Vec<u8>,
    cell: Option<u8>,
    ticks: u64,
    waits: Vec<schism::id::RequestId>,
}

impl Scribe {
    fn boot(io: &mut Io<Store>) -> Store {
        io.every(Duration::from_millis(10), 0);
        let log = io.disk().read("log").to_vec();
        let cell = io.disk().get("cell").and_then(|value| value.first().copied());
        Store::new(Scribe { log, cell, ticks: 0, waits: Vec::new() })
    }

    fn write(tried: bool, value: u64, io: &mut Io<Store>) -> Result<(), DiskError> {
        if tried {
            io.disk().try_append("log", &[value as u8; 10])?;
            io.disk().try_put("cell", &[value as u8])?;
            return Ok(());
        }
        io.disk().append("log", &[value as u8; 10]);
        io.disk().put("cell", &[value as u8]);
        Ok(())
    }
}

impl Behaviour for Scribe {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(how, value) } => {
                let mut result = Scribe::write(how == 2, value, io);
                match how {
                    0 => {
                        io.disk().sync("log");
                        io.disk().sync("cell");
                    }
                    2 => result = result.and_then(|()| io.disk().try_sync("log")),
                    3 => {
                        io.disk().sync_later("log", SyncToken(1));
                        self.waits.push(id);
                        return;
                    }
                    _ => {}
                }
                match result {
                    Ok(()) => io.ok(id, None),
                    Err(DiskError::Failed) => io.ok(id, Some(1)),
                    Err(DiskError::Full) => io.ok(id, Some(2)),
                    Err(other) => panic!("{other:?}"),
                }
            }
            Event::Request { id, op: Get(what) } => {
                let sum = self.log.iter().map(|byte| u64::from(*byte)).sum();
                let shown = match what {
                    0 => self.log.len() as u64,
                    1 => sum,
                    2 => self.cell.map_or(0, u64::from),
                    3 => io.now().0,
                    _ => self.ticks,
                };
                io.ok(id, Some(shown));
            }
            Event::Synced(_) => {
                for id in self.waits.drain(..) {
                    io.ok(id, None);
                }
            }
            Event::Timer(_) => self.ticks += 1,
            _ => {}
        }
    }
}

fn schedule(claim: &str, steps: &str) -> Schedule<Op<Store>> {
    let text = format!("nodes 3 survives {claim}; {steps}");
    text.parse().unwrap_or_else(|error| panic!("{text}\n{error}"))
}

fn run_with(claim: &str, steps: &str) -> Trace<Store> {
    execute(&schedule(claim, steps), &Scribe::boot, Recording::default())
}

fn run(steps: &str) -> Trace<Store> {
    run_with("everything disk-lies damage", steps)
}

/// The result of each operation, and how many milliseconds it took.
fn answers(trace: &Trace<Store>) -> Vec<(Option<u64>, u64)> {
    let operations = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    operations
        .map(|o| {
            let fault_count = o.completed.time.since(o.invoked.time).as_millis() as u64;
            match o.outcome {
                Outcome::Ok(Answer(value)) => (value, fault_count),
                Outcome::Refused => (Some(404), fault_count),
                Outcome::Unknown => (Some(500), fault_count),
            }
        })
        .collect()
}

fn values(trace: &Trace<Store>) -> Vec<u64> {
    answers(trace).iter().filter_map(|(value, _)| *value).collect()
}

fn note(trace: &Trace<Store>, step: usize) -> Option<&str> {
    trace.steps[step].note.as_deref()
}

fn fault_count(trace: &Trace<Store>, kind: FaultKind) -> u64 {
    trace.counts.faults[kind as usize]
}

#[test]
fn a_crash_loop_restarts_its_node_each_time_and_restart_all_crashes_every_node() {
    let trace = run("@10ms crash n2 3 times every 50ms; @115ms c0 -> n2 get k4; @155ms heal");
    let ups = |trace: &Trace<Store>| {
        let ups = trace.events.iter().filter_map(|record| match record.kind {
            EventKind::Up(incarnation) if incarnation > 0 => {
                Some((record.node.map_or(0, |node| node.0), record.at.time.0 / 1_000))
            }
            _ => None,
        });
        ups.collect::<Vec<_>>()
    };
    assert_eq!(values(&trace), [0], "the third crash was at 110 ms");
    assert_eq!(fault_count(&trace, FaultKind::Crashes), 1, "a loop is one fault");
    let run_with_events = |claim: &str, steps| {
        let all = Recording { events: true, ..Recording::default() };
        execute(&schedule(claim, steps), &Scribe::boot, all)
    };
    let trace = run_with_events("crashes", "@10ms crash n2 3 times every 50ms");
    assert_eq!(ups(&trace), [(2, 10), (2, 60), (2, 110)]);
    let trace = run_with_events("crashes", "@10ms restart-all");
    assert_eq!(ups(&trace), [(1, 10), (2, 10), (3, 10)]);
    let trace = run_with_events("stops down:1", "@10ms rolling-restart every 200ms");
    assert_eq!(ups(&trace), [(1, 110), (2, 310), (3, 510)]);
    let trace = run_with("crashes down:1", "@10ms restart-all");
    assert_eq!(note(&trace, 0), Some("the fault model allows 1 down at once"));
}

#[test]
fn a_node_that_stops_in_the_quiesce_phase_starts_again() {
    let slow = "@14ms slow n2 by 600ms for 3s; @14ms disk n2 fails its next sync";
    let trace = run(&format!("{slow}; @15ms c0 -> n2 put k0 7"));
    assert_eq!(fault_count(&trace, FaultKind::DiskErrors), 1);
    let probes = trace.history.operations.iter().filter(|operation| operation.is_probe());
    let reads = probes.filter(|o| o.node == Some(NodeId(2)) && matches!(o.outcome, Outcome::Ok(_)));
    assert_eq!(
        reads.count(),
        3,
        "each node gets a read of k0 before, between and after the two writes"
    );
}

#[test]
fn a_slow_node_handles_events_one_after_the_other() {
    let asks = "@15ms c0 -> n2 put k0 7; @15ms c1 -> n2 put k0 7; @15ms c2 -> n1 put k0 7";
    let trace = run(&format!("@14ms slow n2 by 5ms for 100ms; {asks}; @150ms c0 -> n2 get k3"));
    // One millisecond each way. The second request waits for the first.
    assert_eq!(answers(&trace)[..3], [(None, 7), (None, 12), (None, 2)]);
    assert_eq!(answers(&trace)[3], (Some(151_000), 2), "and then it is over");
    assert_eq!(fault_count(&trace, FaultKind::Slowness), 1);
    let trace = run("@14ms slow n2 by 3600s for 3600s; @15ms c0 -> n2 put k0 7");
    assert_eq!(answers(&trace), [(None, 501)], "the quiesce phase carries out delayed effects");
}

#[test]
fn a_crash_discards_the_pending_effects_of_a_slow_node() {
    let steps = "@14ms slow n2 by 5ms for 100ms; @15ms c0 -> n2 put k0 7; @20ms crash n2; \
                 @30ms restart n2; @50ms c0 -> n2 get k0";
    assert_eq!(values(&run(steps)), [500, 0]);
    let later = steps.replace("@20ms", "@22ms");
    assert_eq!(values(&run(&later)), [10]);
}

#[test]
fn effects_and_events_wait_for_a_slow_sync() {
    let slow = "@10ms disk n2 is slow by 20ms for 500ms";
    let trace = run(&format!("{slow}; @15ms c0 -> n2 put k0 7; @15ms c1 -> n2 get k3"));
    // Two syncs of 20 ms. The request of the other client waits for both.
    assert_eq!(answers(&trace), [(None, 42), (Some(56_000), 42)]);
    let trace = run(&format!("{slow}; @15ms c0 -> n2 put k3 7; @15ms c1 -> n2 get k3"));
    assert_eq!(answers(&trace), [(None, 22), (Some(16_000), 2)], "a later one does not hold up");
    for (ms, left) in [(35, 0), (37, 10)] {
        let trace = run(&format!(
            "{slow}; @15ms c0 -> n2 put k3 7; @{ms}ms power-loss n2; @+10ms restart n2; \
             @+10ms c1 -> n2 get k0"
        ));
        assert_eq!(values(&trace).last(), Some(&left), "{ms}");
    }
}

#[test]
fn a_node_stops_at_a_failed_call_unless_it_tried() {
    for (call, kept, stopped, tried) in [
        ("sync", "", [500, 404, 10], [1, 10]),
        ("write", "", [500, 404, 0], [1, 0]),
        ("write", " keeping 40%", [500, 404, 4], [1, 4]),
    ] {
        let fails = format!("@10ms disk n2 fails its next {call}{kept}");
        let again = "@60ms restart n2; @70ms c0 -> n2 get k0";
        let trace =
            run(&format!("{fails}; @15ms c0 -> n2 put k0 7; @30ms c1 -> n2 get k0; {again}"));
        assert_eq!(values(&trace), stopped, "{call}{kept}");
        assert_eq!(fault_count(&trace, FaultKind::DiskErrors), 1);
        let trace = run(&format!("{fails}; @15ms c0 -> n2 put k2 7; @50ms crash n2; {again}"));
        assert_eq!(values(&trace), tried, "{call}{kept}");
    }
    let trace = run("@10ms disk n2 fails its next sync");
    assert_eq!(
        (fault_count(&trace, FaultKind::DiskErrors), note(&trace, 0)),
        (0, Some("its trigger did not occur"))
    );
}

#[test]
fn a_full_disk_fails_every_write_until_there_is_space() {
    let full = "@10ms disk n2 is full for 100ms keeping 50%";
    let puts = "@15ms c0 -> n2 put k2 7; @40ms c0 -> n2 put k2 7; @120ms c0 -> n2 put k2 7";
    let trace =
        run(&format!("{full}; {puts}; @130ms crash n2; @140ms restart n2; @150ms c0 -> n2 get k0"));
    assert_eq!(values(&trace), [2, 2, 20], "two halves and a whole; the third was ok");
    assert_eq!(fault_count(&trace, FaultKind::DiskErrors), 1);
    let trace = run_with("disk-errors crashes down:1", &format!("{full}; @11ms crash n1"));
    assert_eq!(
        note(&trace, 1),
        Some("the fault model allows 1 down at once"),
        "n2 may stop any time"
    );
}

#[test]
fn a_power_loss_loses_data_whose_sync_was_a_lie() {
    let lies = "@10ms disk n2 lies for 50ms; @20ms c0 -> n2 put k0 7";
    let look = "@+10ms restart n2; @+10ms c0 -> n2 get k0";
    let trace = run(&format!("{lies}; @30ms power-loss n2; {look}"));
    assert_eq!((values(&trace), fault_count(&trace, FaultKind::DiskLies)), (vec![0], 1));
    let trace = run(&format!("{lies}; @30ms crash n2; {look}"));
    assert_eq!(values(&trace), [10], "the process is not the power");
    let trace = run(&format!("{lies}; @70ms c0 -> n2 put k0 7; @+10ms power-loss n2; {look}"));
    assert_eq!(values(&trace), [20]);
}

#[test]
fn disk_damage_shows_after_a_restart() {
    let put = "@20ms c0 -> n2 put k0 7; @25ms c0 -> n2 put k0 8";
    let look = "@+10ms crash n2; @+1ms restart n2; @+10ms c0 -> n2 get k0; @+0ms c0 -> n2 get k1; \
                @+0ms c0 -> n2 get k2";
    for (damage, seen) in [
        ("@22ms disk n2 tears its next write", [20, 70 + 40, 8]),
        ("@18ms disk n2 tears its next write", [20, 35 + 80, 8]),
        ("@18ms disk n2 misdirects its next write", [20, 80, 8]),
        ("@30ms disk n2 flips bit 0", [20, 70 + 80 - 1, 8]),
        ("@30ms disk n2 flips bit 83", [20, 70 + 80 - 8, 8]),
        ("@30ms disk n2 flips bit 160", [20, 150, 9]),
        ("@30ms disk n2 loses file 1", [0, 0, 8]),
        ("@30ms disk n2 loses file 4", [20, 150, 0]),
        ("@30ms wipe n2", [0, 0, 0]),
        ("@30ms revert n2", [0, 0, 0]),
        ("@22ms crash n2 2 times every 1ms; @30ms revert n2", [10, 70, 7]),
    ] {
        let trace = run(&format!("{put}; {damage}; {look}"));
        assert_eq!(values(&trace), seen, "{damage}");
        assert_eq!(fault_count(&trace, FaultKind::Damage), 1, "{damage}");
    }
    let misdirected = "@22ms disk n2 misdirects its next write";
    let trace = run(&format!("{put}; {misdirected}; {look}"));
    let seen = values(&trace);
    assert_eq!(seen[0], 20);
    assert!(
        seen[1] > 70 && seen[1] <= 80,
        "over the old bytes, and zeros in its own place: {seen:?}"
    );
}

#[test]
fn the_claim_limits_the_number_of_damaged_nodes() {
    let steps = "@10ms wipe n1; @20ms restart n1; @30ms revert n1; @40ms disk n2 lies for 1ms; \
                 @50ms disk n3 flips bit 1";
    let trace = run_with("damage disk-lies", steps);
    assert_eq!(
        [2, 3, 4].map(|step| note(&trace, step)),
        [
            None,
            Some("the fault model allows damage on 1 in a run"),
            Some("the fault model allows damage on 1 in a run"),
        ]
    );
    let trace = run_with("damage disk-lies damaged:3", steps);
    assert_eq!(note(&trace, 4), Some("n3 has nothing durable"));
    let trace = run_with("damage damaged:0", "@10ms wipe n1");
    assert_eq!(note(&trace, 0), Some("the fault model allows damage on 0 in a run"));
}

#[test]
fn clock_faults_affect_both_clock_and_timers() {
    let at = |trouble: &str| {
        let trace = run(&format!(
            "@100ms {trouble}; @199ms c0 -> n2 get k3; @199ms c1 -> n2 get k4; \
             @299ms c0 -> n2 get k3; @299ms c1 -> n2 get k4; @299ms c1 -> n1 get k3"
        ));
        assert_eq!(values(&trace)[4], 300_000, "other clocks are true");
        let values = values(&trace);
        [values[0] / 100, values[1], values[2] / 100, values[3]]
    };
    assert_eq!(at("drift n2 +0%"), [2_000, 20, 3_000, 30]);
    assert_eq!(at("drift n2 +100%"), [3_000, 30, 5_000, 50]);
    assert_eq!(at("drift n2 -50%"), [1_500, 15, 2_000, 20]);
    assert_eq!(at("freeze n2 for 100ms"), [1_000, 10, 2_000, 20]);
    assert_eq!(at("wobble n2 50% every 100ms"), [2_500, 25, 3_000, 30]);
    assert_eq!(at("hurry n2 150ms"), [3_500, 35, 4_500, 45]);
    let [early, _, late, ticks] = at("jitter n2 20%");
    assert!((1_800..=2_200).contains(&early) && (2_600..=3_400).contains(&late), "{early} {late}");
    assert_eq!(ticks, late / 100);
}

#[test]
fn machine_faults_are_the_same_in_fast_and_fully_recorded_runs() {
    let steps = "@5ms slow n1 by 5ms for 500ms; @6ms disk n2 is slow by 9ms for 500ms; \
                 @10ms c0 -> n1 put k0 1; @10ms c0 -> n2 put k0 1; @11ms c1 -> n2 put k0 1; \
                 @12ms wobble n3 50% every 30ms; @15ms pause n2; @40ms resume n2; \
                 @60ms restart-all";
    let all = "everything damage";
    let run_with_events = Recording { events: true, ..Recording::default() };
    let run_with_events = execute(&schedule(all, steps), &Scribe::boot, run_with_events);
    let lean = run_with(all, steps);
    assert_eq!(lean.digest, run_with_events.digest);
    assert_eq!(answers(&lean), answers(&run_with_events));
    let node = |n: u32| run_with_events.events.iter().filter(|r| r.node == Some(NodeId(n))).count();
    assert!(node(2) > 10, "events that waited are recorded, too");
}

#[test]
fn a_failed_sync_makes_a_part_of_the_data_durable() {
    for (kept, left) in [("", 0), (" keeping 40%", 4), (" keeping 100%", 10)] {
        let trace = run(&format!(
            "@10ms disk n2 fails its next sync{kept}; @15ms c0 -> n2 put k2 7; \
             @50ms power-loss n2; @60ms restart n2; @70ms c0 -> n2 get k0"
        ));
        assert_eq!(values(&trace), [1, left], "{kept}");
    }
}

#[test]
fn a_reverted_disk_has_the_bytes_of_the_last_start_whatever_damaged_them_since() {
    let start = "@20ms c0 -> n2 put k0 7; @22ms crash n2 2 times every 1ms";
    let look = "@31ms revert n2; @40ms restart n2; @50ms c0 -> n2 get k0; @50ms c0 -> n2 get k1";
    for damage in [
        "@30ms disk n2 flips bit 0",
        "@30ms disk n2 loses file 1",
        "@24ms disk n2 misdirects its next write",
    ] {
        let trace = run(&format!("{start}; {damage}; @25ms c0 -> n2 put k0 8; {look}"));
        assert_eq!(values(&trace), [10, 70], "{damage}");
    }
}

#[test]
fn a_log_ends_at_its_first_lost_page_and_a_cell_is_one_page() {
    for (pages, left) in [
        ("page 1 of every 2", [10, 7]),
        ("pages 2 3 of every 64", [0, 0]),
        ("page 2 of every 2 and zeros", [10, 0]),
    ] {
        let trace = run(&format!(
            "@15ms c0 -> n2 put k1 7; @50ms power-loss n2 keeping {pages}; @60ms restart n2; \
             @70ms c0 -> n2 get k0; @80ms c0 -> n2 get k2"
        ));
        assert!(values(&trace).ends_with(&left), "{pages}: {:?}", values(&trace));
    }
}

#[test]
fn damage_keeps_to_its_claim_and_names_its_place() {
    for (claim, step, note) in [
        ("damage", "flips bit 21", Some("`log`: bit 5 of the byte at offset 2 was flipped")),
        (
            "damage",
            "flips bit 21 in c?l*",
            Some("`cell`: bit 5 of the byte at offset 0 was flipped"),
        ),
        ("damage:any:cell", "loses file 1 in cell", Some("`cell`: all of it was lost")),
        (
            "damage:tears",
            "tears its next write",
            Some("`log`: a write left zeros from offset 15 on"),
        ),
        (
            "damage:tears",
            "tears its next write in *ll",
            Some("`cell`: a write left zeros from offset 0 on"),
        ),
        ("damage", "loses file 1 in og", None),
        ("damage:flips", "loses file 1", None),
        ("damage:flips:cell", "flips bit 21", None),
    ] {
        let steps =
            format!("@10ms c0 -> n2 put k0 7; @20ms disk n2 {step}; @30ms c0 -> n2 put k0 7");
        let recording = Recording { events: true, ..Recording::default() };
        let trace = execute(&schedule(claim, &steps), &Scribe::boot, recording);
        let expected = Vec::from_iter(note.map(|note| ("damaged", format!("n2 {note}"))));
        assert_eq!(trace.remarks.notes, expected, "{claim}: {step}");
    }
}

#[test]
fn steps_and_claims_about_stored_data_round_trip_or_name_their_mistake() {
    let text = "nodes 3  quiet  survives power-loss damage:flips:WAL/*.log damage:wipe; \
        @1ms  power-loss n1 before its next sync keeping pages 1 3 64 of every 64; \
        @2ms  power-loss n1 keeping page 2 of every 2 and zeros; @3ms  disk n1 flips bit 9 in WAL/*.log";
    assert_eq!(text.parse::<Schedule<Op<Store>>>().expect("it is valid").one_line(), text);
    for (rest, error) in [
        ("; @0ms power-loss n1 keeping page 0 of every 2", "there is no page 0"),
        ("; @0ms power-loss n1 keeping page 3 of every 2", "page 3 needs a group of at least 3"),
        ("; @0ms power-loss n1 keeping page 65 of every 65", "at most 64"),
        ("; @0ms power-loss n1 keeping pages of every 2", "expected the number of a page"),
        ("; @0ms disk n1 flips bit 1 in", "expected a pattern of files"),
        (" survives damage:flip", "did you mean `flips`?"),
        (" survives damage:*.wal", "expected `damage:flips:*.wal`"),
        (" survives damage:wipe:*.wal", "cannot be limited to files"),
    ] {
        let found = format!("nodes 3{rest}").parse::<Schedule<Op<Store>>>().expect_err(rest);
        assert!(found.to_string().contains(error), "{found}");
    }
}

#[test]
fn generated_damage_is_only_what_the_claim_names() {
    use schism_search::generate::{Shape, generate};
    let claim = "damage:flips:*.wal damage:revert".parse().expect("it is valid");
    let shape = Shape { claim, ..Shape::DEFAULT };
    let cases =
        (0..20).map(|seed| generate::<schism::spec::kv::PutGet>(&shape, schism::Seed(seed)));
    let text: String = cases.map(|case| case.to_string() + "\n").collect();
    assert!(text.contains(" in *.wal") && text.contains("  revert "), "{text}");
    let is_claimed = |line: &str| line.contains("flips bit") && line.ends_with(" in *.wal");
    assert!(text.lines().filter(|line| line.contains("  disk ")).all(is_claimed), "{text}");
    assert!(!text.contains("wipe"), "{text}");
}
