//! Decides when the steps of a schedule are due: at a fixed time, some time after the previous
//! step, or after an event that they wait for. The runner reports those events.
//!
//! Simulated and real execution share this plan, so they run the steps of a schedule in one order.

use crate::NOTE_NOT_TRIGGERED;
use schism_base::invariant;
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Anchor, Schedule, Timing, When};
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::{Time, micros};
use schism_recording::trace::StepRecord;
use std::hash::Hash;
use std::time::Duration;

/// Whether a step is a request or a test command, whose end another step can wait for.
pub const fn has_answer<Op>(action: &Action<Op>) -> bool {
    matches!(action, Action::Request { .. } | Action::Fault(Fault::Run { .. }))
}

pub struct StepPlan {
    when: Vec<When>,
    /// The key of each step, from which its random numbers are derived.
    keys: Vec<u64>,
    records: Vec<StepRecord>,
    /// Steps whose time is known, latest first.
    due: Vec<(Time, usize)>,
    /// Steps that wait for an event.
    waiting: Vec<usize>,
    /// Steps that have run, and whose faults then had to wait for a trigger.
    armed: Vec<usize>,
    /// For each step, whether its operation was acknowledged; `None` while it has no answer.
    operation_answered: Vec<Option<bool>>,
    last_fired: Time,
    linger: Duration,
    /// How long after the last step to wait for events that steps depend on.
    wait_limit: Duration,
}

impl StepPlan {
    /// With `waits_for_answers`, a step that follows a request without a delay waits for the answer.
    pub fn new<Op: Hash + PartialEq>(schedule: &Schedule<Op>, waits_for_answers: bool) -> StepPlan {
        let is_awaited =
            |index: &usize| waits_for_answers && has_answer(&schedule.steps[*index].action);
        let when = (0_usize..).zip(&schedule.steps).map(|(index, step)| {
            match (step.when, index.checked_sub(1).filter(is_awaited)) {
                (When::After(Duration::ZERO), Some(request)) => {
                    When::On(Anchor::Answered(request), Duration::ZERO)
                }
                (when, _) => when,
            }
        });
        StepPlan::from_times(when.collect(), schedule.step_keys(), &schedule.timing)
    }

    fn from_times(when: Vec<When>, keys: Vec<u64>, timing: &Timing) -> StepPlan {
        let mut plan = StepPlan {
            keys,
            records: vec![StepRecord::default(); when.len()],
            due: Vec::with_capacity(when.len()),
            waiting: Vec::new(),
            armed: Vec::new(),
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

    pub fn key(&self, step: usize) -> u64 {
        self.keys[step]
    }

    pub fn next_time(&self) -> Option<Time> {
        self.due.last().map(|(time, _)| *time)
    }

    /// Whether a step waits for the answer to a request.
    pub fn awaits_answer(&self) -> bool {
        self.waiting.iter().any(|step| matches!(self.when[*step], When::On(Anchor::Answered(_), _)))
    }

    /// Whether a step waits for an election, or for a node to go down.
    pub fn awaits_nodes(&self) -> bool {
        let mut waiting = self.waiting.iter().map(|step| self.when[*step]);
        waiting.any(|when| matches!(when, When::On(Anchor::Elected(_) | Anchor::Down(_), _)))
    }

    /// The step that is due next.
    pub fn next_step(&self) -> Option<usize> {
        self.due.last().map(|(_, index)| *index)
    }

    pub fn pop(&mut self) -> Option<usize> {
        let (at, step) = self.due.pop()?;
        invariant!(
            self.next_time().is_none_or(|next| at <= next),
            "step {step} overtakes one that is due earlier"
        );
        Some(step)
    }

    /// End of the fault phase: some time after the last step, and later if steps still wait for
    /// events.
    pub fn fault_phase_end(&self) -> Time {
        if !self.due.is_empty() {
            return Time(u64::MAX);
        }
        let wait = if self.waiting.is_empty() { self.linger } else { self.wait_limit };
        self.last_fired + wait
    }

    /// Whether the request or the test command of a step has ended.
    pub fn is_answered(&self, step: usize) -> bool {
        self.operation_answered[step].is_some()
    }

    /// Cancels all remaining steps.
    pub fn stop(&mut self) {
        self.due.clear();
        self.waiting.clear();
    }

    pub fn record(&mut self, step: usize) -> &mut StepRecord {
        &mut self.records[step]
    }

    pub fn step_record(&self, step: usize) -> &StepRecord {
        &self.records[step]
    }

    /// Records that a step has run, and schedules the next one if it depends on it.
    pub fn step_ran(&mut self, step: usize, at: Moment) {
        invariant!(self.records[step].ran_at.is_none(), "step {step} has run twice");
        invariant!(
            step == 0
                || matches!(self.when[step], When::At(_))
                || self.records[step - 1].ran_at.is_some(),
            "step {step} has run before the step that it follows"
        );
        invariant!(
            !self.waiting.contains(&step),
            "step {step} has run while it still waits for an event"
        );
        self.records[step].ran_at = Some(at);
        self.last_fired = self.last_fired.max(at.time);
        self.after_step(Some(step), at.time);
    }

    /// Records that the fault of a step takes effect only at a later event, such as the next message on a link.
    pub(crate) fn await_trigger(&mut self, step: usize) {
        invariant!(
            !self.records[step].took_effect,
            "step {step} waits for a trigger after it took effect"
        );
        self.records[step].note = Some(NOTE_NOT_TRIGGERED.to_owned());
        self.armed.push(step);
    }

    /// Gives this note to the steps whose faults still wait for their triggers.
    pub(crate) fn give_up_triggers(&mut self, note: &str) {
        for step in self.armed.drain(..) {
            if !self.records[step].took_effect {
                self.records[step].note = Some(note.to_owned());
            }
        }
    }

    /// Extends the fault phase at least until `until`, because a step still has actions to run.
    pub fn extend(&mut self, until: Time) {
        self.last_fired = self.last_fired.max(until);
    }

    /// Delays all steps whose time is known.
    pub fn postpone(&mut self, delay: Duration) {
        self.due.iter_mut().for_each(|(time, _)| *time = *time + delay);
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
        invariant!(
            !matches!(self.when[step], When::At(_)),
            "step {step} has a fixed time, but gets another one"
        );
        invariant!(self.records[step].ran_at.is_none(), "step {step} becomes due after it has run");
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
    pub fn leader_elected(&mut self, node: NodeId, now: Time, awaits: &dyn Fn(usize) -> bool) {
        if !self.waiting.is_empty() {
            self.trigger(now, |step, anchor| match anchor {
                Anchor::Elected(expected) => {
                    expected.is_none_or(|expected| expected == node) && awaits(step)
                }
                _ => false,
            });
        }
    }

    pub fn node_went_down(&mut self, node: NodeId, now: Time) {
        if !self.waiting.is_empty() {
            self.trigger(now, |_, anchor| anchor == Anchor::Down(node));
        }
    }

    pub fn operation_answered(&mut self, step: usize, acked: bool, now: Time) {
        self.operation_answered[step] = Some(acked);
        if !self.waiting.is_empty() {
            self.trigger(now, |_, anchor| {
                anchor == Anchor::Answered(step) || (acked && anchor == Anchor::Acked(step))
            });
        }
    }

    /// Whether the latest operation of a step was acknowledged, if one has ended since the last call.
    pub fn take_answer(&mut self, step: usize) -> Option<bool> {
        self.operation_answered[step].take()
    }

    pub fn finish(mut self) -> Vec<StepRecord> {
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
