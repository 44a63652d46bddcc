//! The timeline of leaders and faults in a run, and the recovery times computed from it.
//!
//! A fault is active from when it takes effect until its effect has ended. The cluster has
//! recovered from it with the first write acknowledged after that. Only time in which a client
//! waited for a write, writes kept failing, or there was no leader counts as recovery time.

use schism_core::fault::FaultKind;
use schism_history::history::{History, Operation, Outcome};
use schism_history::id::NodeId;
use schism_history::internal::sorting::sort_by_key;
use schism_history::spec::Spec;
use schism_history::time::Time;
use std::cmp::Reverse;
use std::collections::BTreeMap;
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
    /// When a usable leader last took the place of another node.
    pub last_leader_change: Option<Time>,
    /// When faults were active, sorted by their start and then by their step.
    pub faults: Vec<FaultInterval>,
    /// When nodes were down, sorted by the time at which they started again or the run ended.
    pub downtimes: Vec<(NodeId, Span)>,
    /// When random noise hit a message, in order.
    pub noise: Vec<Time>,
    /// The links that have any fault, as sender and receiver, after each change. Empty above 64 nodes.
    pub faulty_links: Vec<(Time, Vec<(NodeId, NodeId)>)>,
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
    /// From the end of the fault, or from the start of the outage, to the acknowledgement, or to the end of the
    /// measurement: the next fault, or the end of the run.
    pub span: Span,
    /// How long in that time a client was waiting for a write, writes kept failing, or there was no leader.
    /// The rest of the time shows nothing, because nobody tried to write. A write requested before `span` counts
    /// only if it was acknowledged; otherwise the fault may have swallowed it.
    pub unavailable: Duration,
    /// Index in the history of the write that a client waited for first, if any.
    pub first_waiting_write: Option<usize>,
    /// Index of the acknowledged write; `None` if the measurement ended first.
    pub acked_write: Option<usize>,
}

/// A time without an acknowledged write. Its fields are those of a [`Recovery`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WriteGap {
    pub span: Span,
    pub unavailable: Duration,
    pub first_waiting_write: Option<usize>,
    pub acked_write: Option<usize>,
}

/// The service counts as unavailable between two failed writes that are at most this far apart, or
/// that belong to one load. Otherwise a system that refuses at once would never have an outage.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

impl FaultTimeline {
    /// Whether the link between two nodes had no fault in either direction during all of this interval.
    #[must_use]
    pub fn is_link_clear(&self, one: NodeId, other: NodeId, span: Span) -> bool {
        let first = self.faulty_links.partition_point(|(at, _)| *at < span.from).saturating_sub(1);
        let changes = self.faulty_links[first..].iter().take_while(|(at, _)| *at <= span.until);
        changes.flat_map(|(_, links)| links).all(|it| ![(one, other), (other, one)].contains(it))
    }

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

    /// The outage that each fault caused, in the order of the faults: the longest time without an
    /// acknowledged write that begins between its start and that of the next fault. Other faults may
    /// begin during that time. A fault is left out if it began before the first election had ended,
    /// because there was no service yet, and if no client waited for a write and there always was a leader.
    pub fn outages<'a, S: Spec>(
        &'a self,
        history: &'a History<S>,
        ended: Time,
    ) -> impl Iterator<Item = Recovery> + 'a {
        let first = self.leaderless.first().filter(|gap| self.had_leader && gap.from == Time::ZERO);
        let served_from = first.map_or(Time::ZERO, |gap| gap.until);
        let faults = self.faults.iter().filter(move |fault| fault.span.from >= served_from);
        let gaps = self.write_gaps(history, ended);
        faults.filter_map(move |fault| {
            let began = fault.span.from;
            let at_once =
                self.time_to_write(*fault, Span { from: began, until: ended }, history, false);
            let from = at_once.map_or(began, |outage| outage.span.until);
            let next = self.faults.iter().map(|other| other.span.from).find(|start| *start > began);
            let later = gaps[gaps.partition_point(|gap| gap.span.from < from)..].iter();
            let later = later.take_while(|gap| next.is_none_or(|next| gap.span.from < next));
            let later = later.map(|gap| Recovery {
                fault: *fault,
                span: gap.span,
                unavailable: gap.unavailable,
                first_waiting_write: gap.first_waiting_write,
                acked_write: gap.acked_write,
            });
            at_once.into_iter().chain(later).min_by_key(|outage| Reverse(outage.unavailable))
        })
    }

    /// The times from each acknowledged write to the next one, or to the end of the run, in order. Those
    /// in which no client waited for a write and there always was a leader are left out.
    pub fn write_gaps<S: Spec>(&self, history: &History<S>, run_ended: Time) -> Vec<WriteGap> {
        let writes = history.operations.iter().enumerate().filter(|(_, it)| !S::is_read(&it.op));
        let mut writes: Vec<(usize, &Operation<S>)> = writes.collect();
        sort_by_key(&mut writes, |(_, write)| write.invoked.time);
        let acked = writes.iter().filter(|(_, write)| matches!(write.outcome, Outcome::Ok(_)));
        let mut acks: Vec<(Time, usize)> =
            acked.map(|(index, write)| (write.completed.time, *index)).collect();
        acks.sort_unstable();
        let position = |time: Time| writes.partition_point(|(_, write)| write.invoked.time < time);
        let mut gaps = Vec::new();
        for (number, (from, _)) in acks.iter().enumerate() {
            let next = acks.get(number + 1);
            let span = Span { from: *from, until: next.map_or(run_ended, |(at, _)| *at) };
            let mut waiting = writes[position(span.from)..position(span.until)].to_vec();
            // The write that ends the gap may have been requested before it.
            let last = next.map(|(_, index)| (*index, &history.operations[*index]));
            waiting.splice(..0, last.filter(|(_, write)| write.invoked.time < span.from));
            gaps.extend(self.measure_gap(span, &waiting, last.map(|(index, _)| index)));
        }
        gaps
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
        let waiting: Vec<(usize, &Operation<S>)> =
            writes().filter(|(_, write)| write.invoked.time < span.until).collect();
        let WriteGap { span, unavailable, first_waiting_write, acked_write } =
            self.measure_gap(span, &waiting, acked.map(|(_, index)| index))?;
        Some(Recovery { fault, span, unavailable, first_waiting_write, acked_write })
    }

    /// Measures for how much of `span` clients waited for these writes, kept failing with them, or had
    /// no leader. `None` if that was never so.
    fn measure_gap<S: Spec>(
        &self,
        span: Span,
        writes: &[(usize, &Operation<S>)],
        acked_write: Option<usize>,
    ) -> Option<WriteGap> {
        let mut unavailable: Vec<Span> = Vec::new();
        let mut first_waiting_write: Option<usize> = None;
        let mut last_failure: Option<Time> = None;
        let mut last_failure_of_step: BTreeMap<usize, Time> = BTreeMap::new();
        for (index, write) in writes {
            let invoked = write.invoked.time;
            let mut from = invoked;
            if !matches!(write.outcome, Outcome::Ok(_)) {
                let recent = last_failure.replace(invoked);
                let recent = recent.filter(|last| invoked.since(*last) <= RETRY_PAUSE_MAX);
                let of_load =
                    write.step.and_then(|step| last_failure_of_step.insert(step, invoked));
                from = of_load.or(recent).unwrap_or(invoked);
            }
            let until = ended(write).unwrap_or(span.until);
            if let Some(wait) = (Span { from, until }).intersection(span) {
                first_waiting_write.get_or_insert(*index);
                unavailable.push(wait);
            }
        }
        if self.had_leader {
            let first = self.leaderless.partition_point(|gap| gap.until <= span.from);
            let gaps = self.leaderless[first..].iter().take_while(|gap| gap.from < span.until);
            unavailable.extend(gaps.filter_map(|gap| gap.intersection(span)));
        }
        let unavailable = covered_time(unavailable);
        (!unavailable.is_zero()).then_some(WriteGap {
            span,
            unavailable,
            first_waiting_write,
            acked_write,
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
