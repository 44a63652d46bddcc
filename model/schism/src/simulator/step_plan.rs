//! Decides when the steps of a schedule are due: at a fixed time, some time after the previous
//! step, or after an event that they wait for. The simulator reports those events.

use crate::history::Moment;
use crate::id::NodeId;
use crate::schedule::{Anchor, Timing, When};
use crate::time::{Time, micros};
use crate::trace::StepRecord;
use std::time::Duration;

pub(crate) struct StepPlan {
    when: Vec<When>,
    /// The key of each step, from which its random numbers are derived.
    keys: Vec<u64>,
    records: Vec<StepRecord>,
    /// Steps whose time is known, latest first.
    due: Vec<(Time, usize)>,
    /// Steps that wait for an event.
    waiting: Vec<usize>,
    /// For each step, whether its operation was acknowledged; `None` while it has no answer.
    operation_answered: Vec<Option<bool>>,
    last_fired: Time,
    linger: Duration,
    /// How long after the last step to wait for events that steps depend on.
    wait_limit: Duration,
}

impl StepPlan {
    pub(crate) fn new(when: Vec<When>, keys: Vec<u64>, timing: &Timing) -> StepPlan {
        let mut plan = StepPlan {
            keys,
            records: vec![StepRecord::default(); when.len()],
            due: Vec::with_capacity(when.len()),
            waiting: Vec::new(),
            operation_answered: vec![None; when.len()],
            last_fired: Time::ZERO,
            linger: timing.linger,
            wait_limit: timing.linger.max(timing.client_timeout * 2),
            when,
        };
        for (index, when) in plan.when.iter().enumerate() {
            if let When::At(time) = when {
                plan.due.push((*time, index));
            }
        }
        // The next step is at the end. For equal times, that is the one written first.
        plan.due.sort_unstable_by(|a, b| b.cmp(a));
        plan.after_step(None, Time::ZERO);
        plan
    }

    pub(crate) fn key(&self, step: usize) -> u64 {
        self.keys[step]
    }

    pub(crate) fn next_time(&self) -> Option<Time> {
        self.due.last().map(|(time, _)| *time)
    }

    /// Whether a step waits for the answer to a request.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.waiting.iter().any(|step| matches!(self.when[*step], When::On(Anchor::Answered(_), _)))
    }

    /// The step that is due next.
    pub(crate) fn next(&self) -> Option<usize> {
        self.due.last().map(|(_, index)| *index)
    }

    pub(crate) fn pop(&mut self) -> Option<usize> {
        self.due.pop().map(|(_, index)| index)
    }

    /// End of the fault phase: some time after the last step, and later if steps still wait for
    /// events.
    pub(crate) fn fault_phase_end(&self) -> Time {
        if !self.due.is_empty() {
            return Time(u64::MAX);
        }
        let wait = if self.waiting.is_empty() { self.linger } else { self.wait_limit };
        self.last_fired + wait
    }

    /// Whether the request or the test command of a step has ended.
    pub(crate) fn is_answered(&self, step: usize) -> bool {
        self.operation_answered[step].is_some()
    }

    /// Cancels all remaining steps.
    pub(crate) fn stop(&mut self) {
        self.due.clear();
        self.waiting.clear();
    }

    pub(crate) fn record(&mut self, step: usize) -> &mut StepRecord {
        &mut self.records[step]
    }

    pub(crate) fn step_record(&self, step: usize) -> &StepRecord {
        &self.records[step]
    }

    /// Records that a step has run, and schedules the next one if it depends on it.
    pub(crate) fn step_ran(&mut self, step: usize, at: Moment) {
        self.records[step].ran_at = Some(at);
        self.last_fired = self.last_fired.max(at.time);
        self.after_step(Some(step), at.time);
    }

    /// Extends the fault phase at least until `until`, because a step still has actions to run.
    pub(crate) fn extend(&mut self, until: Time) {
        self.last_fired = self.last_fired.max(until);
    }

    fn after_step(&mut self, step: Option<usize>, now: Time) {
        let next = step.map_or(0, |step| step + 1);
        match self.when.get(next) {
            Some(When::After(delay)) => self.schedule(next, now + *delay),
            Some(When::On(anchor, delay)) => {
                let has_happened = match *anchor {
                    Anchor::Acked(step) => self.operation_answered.get(step) == Some(&Some(true)),
                    Anchor::Answered(step) => {
                        self.operation_answered.get(step).is_some_and(Option::is_some)
                    }
                    Anchor::Elected(_) | Anchor::Down(_) => false,
                };
                if has_happened {
                    self.schedule(next, now + *delay);
                } else {
                    self.waiting.push(next);
                }
            }
            Some(When::At(_)) | None => {}
        }
    }

    fn schedule(&mut self, step: usize, at: Time) {
        let index = self.due.partition_point(|due| *due > (at, step));
        self.due.insert(index, (at, step));
    }

    fn trigger(&mut self, now: Time, fits: impl Fn(usize, Anchor) -> bool) {
        let mut index = 0;
        while let Some(step) = self.waiting.get(index).copied() {
            match self.when[step] {
                When::On(anchor, delay) if fits(step, anchor) => {
                    self.waiting.remove(index);
                    self.schedule(step, Time(now.0 + micros(delay)));
                }
                _ => index += 1,
            }
        }
    }

    /// `awaits` says whether a step waits for the group of this election.
    #[inline]
    pub(crate) fn leader_elected(
        &mut self,
        node: NodeId,
        now: Time,
        awaits: &dyn Fn(usize) -> bool,
    ) {
        if !self.waiting.is_empty() {
            self.trigger(now, |step, anchor| match anchor {
                Anchor::Elected(expected) => {
                    expected.is_none_or(|expected| expected == node) && awaits(step)
                }
                _ => false,
            });
        }
    }

    pub(crate) fn node_went_down(&mut self, node: NodeId, now: Time) {
        if !self.waiting.is_empty() {
            self.trigger(now, |_, anchor| anchor == Anchor::Down(node));
        }
    }

    pub(crate) fn operation_answered(&mut self, step: usize, acked: bool, now: Time) {
        self.operation_answered[step] = Some(acked);
        if !self.waiting.is_empty() {
            self.trigger(now, |_, anchor| {
                anchor == Anchor::Answered(step) || (acked && anchor == Anchor::Acked(step))
            });
        }
    }

    /// Whether the latest operation of a step was acknowledged, if one has ended since the last call.
    pub(crate) fn take_answer(&mut self, step: usize) -> Option<bool> {
        self.operation_answered[step].take()
    }

    pub(crate) fn finish(mut self) -> Vec<StepRecord> {
        let mut waits = false;
        for (record, when) in self.records.iter_mut().zip(&self.when) {
            waits = record.ran_at.is_none()
                && (matches!(when, When::On(..)) || (waits && matches!(when, When::After(_))));
            if waits {
                record.note = Some("the event that it waited for did not happen".to_owned());
            } else if record.ran_at.is_none() {
                record.note = Some("the run ended before its time".to_owned());
            }
        }
        self.records
    }
}
