//! The timeline of leaders and faults in a run, and the recovery times computed from it.
//!
//! A fault is active from when it takes effect until its effect has ended. The cluster has
//! recovered from it with the first write acknowledged after that. Only time in which a client
//! waited for a write or there was no leader counts as recovery time.

use crate::fault::FaultKind;
use crate::history::{History, Operation, Outcome};
use crate::id::NodeId;
use crate::spec::Spec;
use crate::time::Time;
use std::time::Duration;

pub mod recorder;

/// When the cluster had no leader, and when faults were active.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct FaultTimeline {
    /// Whether any node ever reported itself as the leader. If not, `leaderless` means nothing.
    pub had_leader: bool,
    /// The intervals without a usable leader, in order. A usable leader is up and running and can
    /// exchange messages with a majority of the voters, itself included.
    pub leaderless: Vec<Span>,
    /// When faults were active, sorted by their start and then by their step.
    pub faults: Vec<FaultInterval>,
    /// When nodes were down, sorted by the time at which they started again or the run ended.
    pub downtimes: Vec<(NodeId, Span)>,
    /// When random noise hit a message, in order.
    pub noise: Vec<Time>,
}

/// An interval of virtual time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    /// Start of the interval.
    pub from: Time,
    /// End of the interval.
    pub until: Time,
}

impl Span {
    /// Duration of the interval.
    #[must_use]
    pub const fn length(self) -> Duration {
        self.until.since(self.from)
    }
}

/// The interval in which a fault was active. An instantaneous fault ends when it starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FaultInterval {
    /// Index of the step in the schedule.
    pub step: usize,
    /// The kind of the fault.
    pub kind: FaultKind,
    /// From when the fault took effect until it ended: the node was up again, the network healed,
    /// or its duration was over. The quiesce phase ends all faults.
    pub span: Span,
}

/// The time from the end of a fault, or from its start, up to the next acknowledged write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Recovery {
    /// The fault.
    pub fault: FaultInterval,
    /// From the end or the start of the fault to the acknowledgement, or to the end of the
    /// measurement: the next fault, or the end of the run.
    pub span: Span,
    /// How long in that time a client was waiting for a write or there was no leader. The rest of
    /// the time shows nothing, because nobody tried to write. A write requested before `span` counts
    /// only if it was acknowledged; otherwise the fault may have swallowed it.
    pub unavailable: Duration,
    /// Index in the history of the write that a client waited for first, if any.
    pub first_waiting_write: Option<usize>,
    /// Index of the acknowledged write; `None` if the measurement ended first.
    pub acked_write: Option<usize>,
}

impl FaultTimeline {
    /// The recovery after each fault, in the order of the faults. A fault is left out if, before
    /// the next one, no client waited for a write and there always was a leader.
    pub fn recoveries<'a, S: Spec>(
        &'a self,
        history: &'a History<S>,
        ended: Time,
    ) -> impl Iterator<Item = Recovery> + 'a {
        self.faults.iter().enumerate().filter_map(move |(index, fault)| {
            let others = self.faults.iter().enumerate().filter(|(other, _)| *other != index);
            let next =
                others.filter_map(|(_, other)| other.span.first_active_after(fault.span.until));
            let span = Span { from: fault.span.until, until: next.min().unwrap_or(ended) };
            self.time_to_write(*fault, span, history, true)
        })
    }

    /// The outage that each fault caused, in the order of the faults: the time from its start to the
    /// acknowledgement of the next write that is requested after that. Other faults may begin in the
    /// meantime. A fault is left out if it began before the first election had ended, because there
    /// was no service yet, and if no client waited for a write and there always was a leader.
    pub fn outages<'a, S: Spec>(
        &'a self,
        history: &'a History<S>,
        ended: Time,
    ) -> impl Iterator<Item = Recovery> + 'a {
        let first = self.leaderless.first().filter(|gap| self.had_leader && gap.from == Time::ZERO);
        let served_from = first.map_or(Time::ZERO, |gap| gap.until);
        let faults = self.faults.iter().filter(move |fault| fault.span.from >= served_from);
        faults.filter_map(move |fault| {
            let span = Span { from: fault.span.from, until: ended };
            self.time_to_write(*fault, span, history, false)
        })
    }

    /// The time from the start of `span` to the next acknowledged write. If `counts_earlier` is
    /// false, only a write that was requested in `span` ends it: the answer to an earlier one may
    /// have been on its way to the client already.
    fn time_to_write<S: Spec>(
        &self,
        fault: FaultInterval,
        span: Span,
        history: &History<S>,
        counts_earlier: bool,
    ) -> Option<Recovery> {
        let Span { from, until: limit } = span;
        let writes = || {
            let all = history.operations.iter().enumerate();
            let later = all.filter(|(_, write)| ended(write).is_none_or(|at| at > from));
            // The fault may have swallowed an earlier request, so that nothing will ever answer it.
            let fresh = |write: &Operation<S>| {
                write.invoked.time >= from || matches!(write.outcome, Outcome::Ok(_))
            };
            later.filter(move |(_, write)| !S::is_read(&write.op) && fresh(write))
        };
        let acks = writes().filter(|(_, write)| {
            let ends_it = counts_earlier || write.invoked.time >= from;
            ends_it && matches!(write.outcome, Outcome::Ok(_))
        });
        let acks = acks.filter_map(|(index, write)| Some((ended(write)?, index)));
        let acked = acks.min().filter(|(at, _)| *at <= limit);
        let span = Span { from, until: acked.map_or(limit, |(at, _)| at) };
        let waits = writes().filter_map(|(index, write)| {
            let until = ended(write).unwrap_or(span.until);
            Some((Span { from: write.invoked.time, until }.intersection(span)?, index))
        });
        let mut unavailable_spans: Vec<Span> = waits.clone().map(|(wait, _)| wait).collect();
        if self.had_leader {
            unavailable_spans
                .extend(self.leaderless.iter().filter_map(|gap| gap.intersection(span)));
        }
        let unavailable = covered_time(unavailable_spans);
        let first_waiting_write = waits.min_by_key(|(wait, _)| wait.from).map(|(_, index)| index);
        let acked = acked.map(|(_, index)| index);
        (!unavailable.is_zero()).then_some(Recovery {
            fault,
            span,
            unavailable,
            first_waiting_write,
            acked_write: acked,
        })
    }
}

impl Span {
    /// When a fault with this interval is first active after `end`, if at all.
    fn first_active_after(self, end: Time) -> Option<Time> {
        let from = self.from.max(end);
        (self.until > end || self.from > end).then_some(from)
    }

    /// The overlap with another interval, if any.
    fn intersection(self, other: Span) -> Option<Span> {
        let span = Span { from: self.from.max(other.from), until: self.until.min(other.until) };
        (span.from < span.until).then_some(span)
    }
}

/// Total time covered by at least one of the intervals.
fn covered_time(mut spans: Vec<Span>) -> Duration {
    spans.sort_unstable_by_key(|span| span.from);
    let mut sum = Duration::ZERO;
    let mut upto = Time::ZERO;
    for span in spans {
        sum += span.until.since(span.from.max(upto));
        upto = upto.max(span.until);
    }
    sum
}

/// When an operation ended; `None` if it was still open at the end of the run.
fn ended<S: Spec>(operation: &Operation<S>) -> Option<Time> {
    let open = operation.completed.order == operation.invoked.order;
    (!open).then_some(operation.completed.time)
}

#[cfg(test)]
mod tests;
