//! Finds the late and the repeated messages without which a failure vanishes. A step such as `hold` or `echo`
//! concerns many messages, and mostly one of them matters.

use super::passing_neighbour::repeats_events;
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::{Reruns, begin_reruns, skips_reruns};
use crate::engine::subject::RunVerdict;
use schism_report::explain::failure_context::FailureContext;
use schism_report::explain::late_messages::{LateMessage, late_messages};
use schism_search::any_node::AnyNode;
use schism_simulator::{Delivery, RunMode};
use std::cmp::Reverse;

/// Maximum number of messages that a report names.
const NAMED_MAX: usize = 3;
/// Maximum number of runs, and the same if they are costly.
const RUNS_MAX: u32 = 60;
const COSTLY_RUNS_MAX: u32 = 10;

/// Runs of a failing schedule in which some messages are lost.
struct Trials<'a> {
    engine: &'a Engine,
    context: &'a FailureContext<'a, AnyNode>,
    reruns: Reruns,
    runs_left: u32,
    /// The failure still shows if all of these are lost.
    needless: Vec<Delivery>,
    needed: Vec<LateMessage>,
}

impl Trials<'_> {
    /// Whether the failure shows if these messages are lost; `None` if that is unknown.
    fn fails_without(&mut self, lost: &[Delivery]) -> Option<bool> {
        let is_over = self.engine.settings.stop.is_requested() || self.reruns.is_out_of_time();
        self.runs_left = self.runs_left.checked_sub(1).filter(|_| !is_over)?;
        let (subject, found) = (&self.engine.subject, self.context.counterexample);
        let mode = RunMode::Withholding(lost);
        let (_, verdict) = subject.run_with(&found.schedule, subject.fast_recording(), mode);
        self.reruns.count();
        match verdict {
            RunVerdict::Broken(other) => Some(other.failure == found.violation.failure),
            RunVerdict::Held => Some(false),
            RunVerdict::Unknown(_) => None,
        }
    }

    /// Loses all of these messages, or else looks at each half. The later half comes first, since its loss cannot
    /// move the earlier one.
    fn divide(&mut self, messages: &[LateMessage]) -> Option<()> {
        let own = messages.iter().map(|message| message.delivery.clone());
        let lost: Vec<Delivery> = self.needless.iter().cloned().chain(own).collect();
        if self.fails_without(&lost)? {
            self.needless = lost;
        } else if let [message] = messages {
            let is_replaceable =
                !self.needless.is_empty() && self.fails_without(&lost[lost.len() - 1..])?;
            self.needed.push(LateMessage { is_replaceable, ..message.clone() });
        } else {
            let (earlier, later) = messages.split_at(messages.len() / 2);
            self.divide(later)?;
            self.divide(earlier)?;
        }
        Some(())
    }
}

/// The needed messages that were found in time, in the order of their arrival.
pub(crate) fn find_needed_messages(
    engine: &Engine,
    context: &FailureContext<'_, AnyNode>,
) -> Vec<LateMessage> {
    let is_possible =
        repeats_events(&engine.subject) && !skips_reruns(&engine.subject, &engine.settings);
    let messages = if is_possible { late_messages(context) } else { Vec::new() };
    if messages.is_empty() {
        return messages;
    }
    let mut trials = Trials {
        engine,
        context,
        reruns: begin_reruns(engine, "find the messages that the failure needs"),
        runs_left: if engine.policy().has_few_reruns { COSTLY_RUNS_MAX } else { RUNS_MAX },
        needless: Vec::new(),
        needed: Vec::new(),
    };
    trials.divide(&messages);
    let mut needed = trials.needed;
    needed.sort_by_key(|message| Reverse(message.delivery.at.since(message.sent)));
    needed.truncate(NAMED_MAX);
    needed.sort_by_key(|message| message.delivery.at);
    needed
}
