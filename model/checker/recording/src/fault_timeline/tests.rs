//! Tests of recovery times, with faults and writes given in milliseconds.

use super::*;
use schism_history::history::Moment;
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::spec::kv::{Answer, Get, Op, Put, PutGet};

const ENDED: Time = Time::millis(10_000);

fn operation(op: Op, invoked: u64, completed: u64, outcome: Outcome<Answer>) -> Operation<PutGet> {
    let at = |ms| Moment { order: ms, time: Time::millis(ms) };
    Operation {
        request: RequestId { client: ClientId(0), number: 0 },
        node: Some(NodeId(1)),
        op,
        invoked: at(invoked),
        outcome,
        completed: at(completed),
        was_resent: false,
        step: None,
    }
}

fn put(invoked: u64, completed: u64) -> Operation<PutGet> {
    operation(Put(1, 5), invoked, completed, Outcome::Ok(Answer(None)))
}

fn refused(invoked: u64, completed: u64) -> Operation<PutGet> {
    operation(Put(1, 5), invoked, completed, Outcome::Refused)
}

/// For each fault: when the recovery or the outage ended, how much of it counts, and the
/// acknowledged write. There is no leader from 7 s to 8 s.
fn times_to_write(
    faults: &[(u64, u64)],
    operations: Vec<Operation<PutGet>>,
    from_start: bool,
) -> Vec<(u64, u64, Option<usize>)> {
    let span = |from, until| Span { from: Time::millis(from), until: Time::millis(until) };
    let intervals = (0..).zip(faults).map(|(step, (from, until))| FaultInterval {
        step,
        kind: FaultKind::Crashes,
        span: span(*from, *until),
    });
    let timeline = FaultTimeline {
        faults: intervals.collect(),
        had_leader: true,
        leaderless: vec![span(7_000, 8_000)],
        ..FaultTimeline::default()
    };
    let history = History { operations };
    let completed = |recovery: Recovery| {
        (
            recovery.span.until.0 / 1_000,
            recovery.unavailable.as_millis() as u64,
            recovery.acked_write,
        )
    };
    if from_start {
        timeline.outages(&history, ENDED).map(completed).collect()
    } else {
        timeline.recoveries(&history, ENDED).map(completed).collect()
    }
}

fn recoveries(
    faults: &[(u64, u64)],
    operations: Vec<Operation<PutGet>>,
) -> Vec<(u64, u64, Option<usize>)> {
    times_to_write(faults, operations, false)
}

fn outages(
    faults: &[(u64, u64)],
    operations: Vec<Operation<PutGet>>,
) -> Vec<(u64, u64, Option<usize>)> {
    times_to_write(faults, operations, true)
}

#[test]
fn recovery_goes_from_the_end_of_a_fault_to_the_first_acknowledged_write() {
    let writes = vec![put(900, 920), put(1_500, 2_300), put(2_200, 2_250), put(2_400, 2_500)];
    // The second write counts from the end of the fault on; the third was acknowledged first.
    assert_eq!(recoveries(&[(1_000, 2_000)], writes), [(2_250, 250, Some(2))]);
    // A request from before the end of the fault counts only if it was acknowledged.
    let writes = vec![refused(1_500, 2_900), refused(2_000, 2_030), put(2_700, 2_720)];
    assert_eq!(recoveries(&[(1_000, 2_000)], writes), [(2_720, 50, Some(2))]);
    // A write acknowledged exactly at the end of the fault is no evidence of recovery.
    assert_eq!(recoveries(&[(1_000, 2_000)], vec![put(1_500, 2_000)]), [(10_000, 1_000, None)]);
}

#[test]
fn time_in_which_no_client_waits_for_a_write_is_not_counted() {
    let get = operation(Get(1), 2_100, 2_120, Outcome::Ok(Answer(None)));
    let writes = vec![get, refused(2_500, 2_540), put(5_000, 5_020)];
    assert_eq!(recoveries(&[(1_000, 2_000)], writes), [(5_020, 60, Some(2))]);
    // Overlapping waits are counted once.
    let writes = vec![refused(2_500, 2_540), refused(2_520, 2_550), put(2_530, 2_600)];
    assert_eq!(recoveries(&[(1_000, 2_000)], writes), [(2_600, 100, Some(2))]);
}

#[test]
fn time_without_a_leader_counts_even_if_no_client_waits() {
    assert_eq!(recoveries(&[(6_000, 6_500)], vec![put(8_100, 8_120)]), [(8_120, 1_020, Some(0))]);
    assert_eq!(recoveries(&[(6_000, 7_900)], vec![put(7_950, 8_120)]), [(8_120, 220, Some(0))]);
}

#[test]
fn recovery_from_an_instantaneous_fault_starts_at_the_fault() {
    assert_eq!(recoveries(&[(1_000, 1_000)], vec![put(990, 1_010)]), [(1_010, 10, Some(0))]);
}

#[test]
fn the_next_fault_ends_a_recovery() {
    let writes = || vec![refused(2_000, 2_010), put(3_000, 3_020)];
    let faults = [(1_000, 1_900), (2_500, 2_600)];
    assert_eq!(recoveries(&faults, writes()), [(2_500, 10, None), (3_020, 20, Some(1))]);
    // A fault that is still active hides the recovery from the first one.
    let faults = [(1_000, 1_900), (1_500, 2_600)];
    assert_eq!(recoveries(&faults, writes()), [(3_020, 20, Some(1))]);
    // Faults that end together have the same recovery.
    let faults = [(1_000, 2_600), (1_500, 2_600)];
    assert_eq!(recoveries(&faults, writes()), [(3_020, 20, Some(1)); 2]);
}

#[test]
fn a_recovery_without_an_acknowledged_write_lasts_until_the_end_of_the_run() {
    let open = Operation { outcome: Outcome::Unknown, ..put(9_000, 9_000) };
    assert_eq!(recoveries(&[(7_000, 8_000)], vec![open]), [(10_000, 1_000, None)]);
    assert_eq!(recoveries(&[(7_000, 8_000)], Vec::new()), []);
}

#[test]
fn an_outage_starts_with_the_fault() {
    // The answer to the first write is on its way when the fault begins. The client then waits from
    // 1.2 s to 1.9 s, before the fault ends.
    let writes = vec![put(990, 1_002), refused(1_100, 1_150), put(1_200, 1_900)];
    assert_eq!(outages(&[(1_000, 2_000), (1_900, 1_900)], writes)[0], (1_900, 752, Some(2)));
    // Another fault does not end it, and time without a leader counts.
    let writes = || vec![put(9_000, 9_010)];
    assert_eq!(
        outages(&[(6_900, 7_100), (7_500, 7_600)], writes()),
        [(9_010, 1_010, Some(0)), (9_010, 510, Some(0))]
    );
    assert_eq!(outages(&[(1_000, 2_000)], Vec::new()), [(10_000, 1_000, None)]);
}

#[test]
fn an_outage_is_the_longest_time_without_a_write_even_if_one_succeeds_first() {
    let writes =
        || vec![put(1_100, 1_110), put(1_200, 1_210), put(3_000, 6_000), put(6_500, 6_510)];
    // It begins after the fault has ended.
    assert_eq!(outages(&[(1_000, 2_000)], writes()), [(6_000, 3_000, Some(2))]);
    // It belongs to the last fault that began before it.
    let faults = [(1_000, 1_050), (1_150, 1_160)];
    assert_eq!(outages(&faults, writes()), [(1_110, 10, Some(0)), (6_000, 3_000, Some(2))]);
}

#[test]
fn the_time_between_failing_writes_counts_if_clients_keep_trying() {
    let refusals = |every: u64, step: Option<usize>| {
        let times = (2_000..=6_000).step_by(every as usize);
        let refusals = times.map(|at| Operation { step, ..refused(at, at + 1) });
        let writes = [put(1_100, 1_110)].into_iter().chain(refusals).chain([put(6_500, 6_510)]);
        outages(&[(1_000, 6_200)], writes.collect())[0].1
    };
    assert_eq!(refusals(50, None), 4_011);
    assert_eq!(refusals(1_000, None), 4_011);
    assert_eq!(refusals(2_000, Some(0)), 4_011);
    // Single requests that are far apart say nothing about the time between them. The longest outage
    // is then the election from 7 s to 8 s.
    assert_eq!(refusals(2_000, None), 1_000);
}
