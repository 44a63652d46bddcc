//! Finds the event that decided a failure. Often that is long before the failure shows: a write is
//! lost when a leader without it is elected, and noticed when somebody reads it.
//!
//! The run is repeated up to one of its events, and continued with other random numbers, without
//! further faults or requests. At first nearly all such continuations pass. The decisive event is
//! the one after which most of them fail.

use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{Reruns, begin_reruns, skips_reruns};
use crate::engine::subject::RunVerdict;
use schism_history::history::Moment;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::counterexample::{Counterexample, DecisiveMoment};
use schism_simulator::RunMode;
use std::ops::Range;
use std::time::Duration;

/// Number of continuations from the decisive event and from the one before it.
const RUNS: u64 = 20;
/// Number of continuations from each event that the search looks at.
const SEARCH_RUNS: u64 = 7;
/// A failure that shows earlier than this was noticed at once.
const DELAY_MIN: Duration = Duration::from_millis(5);
/// Maximum number of events in all continuations.
const EVENTS_MAX: u64 = 4_000_000;

/// Finds the event that decided a failure. `trace` is the fully recorded run. Returns `None` if
/// the failure was noticed at once, if no single event decided it, or if that is unknown.
pub(crate) fn find_decisive_moment(
    engine: &Engine,
    counterexample: &Counterexample<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Option<DecisiveMoment> {
    let candidates = state_changes(counterexample, trace);
    let capabilities = engine.capabilities();
    if !capabilities.repeats
        || !capabilities.controls_events()
        || candidates.len() < 2
        // The search takes more than 50 runs.
        || engine.is_quick
        // A continuation ends all faults, so it says nothing about progress while they last.
        || trace.remarks.ending.missed_claim.is_some()
        || skips_reruns(&engine.subject, &engine.settings)
    {
        return None;
    }
    let reruns = begin_reruns(engine, "find the deciding moment");
    let mut continuations = Continuations { engine, counterexample, reruns, events: 0 };
    let (mut before, mut after) = (0, candidates.len() - 1);
    if continuations.mostly_fail(candidates[before])?
        || !continuations.mostly_fail(candidates[after])?
    {
        return None;
    }
    while after - before > 1 {
        let middle = before + (after - before) / 2;
        if continuations.mostly_fail(candidates[middle])? {
            after = middle;
        } else {
            before = middle;
        }
    }
    let found = DecisiveMoment {
        at: candidates[after],
        failures: continuations.count_failures(candidates[after], 0..RUNS)?,
        failures_before: continuations.count_failures(candidates[before], 0..RUNS)?,
        runs: RUNS,
    };
    let is_noticed_at_once = counterexample.violation.at.since(found.at.time) < DELAY_MIN;
    // If the share of failures grows slowly, no single event is decisive.
    let is_jump = found.failures >= found.failures_before + RUNS / 2;
    (is_jump && !is_noticed_at_once && !skips_reruns(&engine.subject, &engine.settings))
        .then_some(found)
}

/// The events that changed the state of a node, a client or the network, up to the failure or to the
/// end of all faults, whichever came first.
fn state_changes(counterexample: &Counterexample<AnyOp>, trace: &Trace<AnyNode>) -> Vec<Moment> {
    let is_quiesce = |record: &&EventRecord| matches!(record.kind, EventKind::Quiesce);
    let until = trace.events.iter().find(is_quiesce).map_or(u64::MAX, |record| record.at.order);
    let records = trace.events.iter().take_while(|record| {
        record.at.order < until && record.at.time <= counterexample.violation.at
    });
    let changes = records.filter(|record| record.kind.changes_state());
    let mut moments: Vec<Moment> = changes.map(|record| record.at).collect();
    moments.dedup();
    moments
}

/// Runs continuations of a failing run.
struct Continuations<'a> {
    engine: &'a Engine,
    counterexample: &'a Counterexample<AnyOp>,
    reruns: Reruns,
    /// Number of events in all continuations so far.
    events: u64,
}

impl Continuations<'_> {
    /// Whether most continuations from this event fail. `None` if they take too long.
    fn mostly_fail(&mut self, from: Moment) -> Option<bool> {
        // If the first half agrees, the rest cannot change the result.
        let half = SEARCH_RUNS / 2 + 1;
        let failures = self.count_failures(from, 0..half)?;
        if failures == 0 || failures == half {
            return Some(failures == half);
        }
        Some((failures + self.count_failures(from, half..SEARCH_RUNS)?) * 2 > SEARCH_RUNS)
    }

    /// Number of continuations from this event that show the failure. `None` if they take too long.
    fn count_failures(&mut self, from: Moment, runs: Range<u64>) -> Option<u64> {
        let failure = &self.counterexample.violation.failure;
        let mut failures = 0;
        for number in runs {
            if self.events > EVENTS_MAX
                || self.reruns.is_out_of_time()
                || self.engine.settings.stop.is_requested()
            {
                return None;
            }
            failures += u64::from(self.shows(failure, from, Seed(0xdec1).fork(number)));
        }
        Some(failures)
    }

    fn shows(&mut self, failure: &Failure, from: Moment, seed: Seed) -> bool {
        let (subject, schedule) = (&self.engine.subject, &self.counterexample.schedule);
        let mode = RunMode::Continuation { last: from.order, seed };
        let recording = subject.fast_recording();
        let (trace, verdict) = subject.run_with(schedule, recording, mode);
        self.events += trace.counts.events;
        self.reruns.count();
        matches!(verdict, RunVerdict::Broken(violation) if violation.failure == *failure)
    }
}
