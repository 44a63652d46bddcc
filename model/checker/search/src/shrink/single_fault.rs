//! Guesses that one fault and one test command are enough. Removing steps cannot reach such a schedule if the other
//! steps only make the two overlap. The guesses are also much shorter runs than the other candidates.

use super::{Cursor, Offer, Part, PassContext};
use schism_core::fault::{Caller, Fault, Interception, ReplyLoss};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::time::Time;
use std::time::Duration;

const GUESSES_MAX: usize = 6;

/// Keeps one fault, the latest first, and starts the nearest test command right after it.
pub(super) fn keep_fault_and_test<Op: Clone + PartialEq>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let is_open = |parts: &[Part]| parts.len() > 2 && !parts.contains(&Part::Named);
    let Some(failure) = context.failure.as_ref().filter(|it| is_open(&it.parts)) else {
        return Offer::Done;
    };
    let is_test = |step: &&Step<Op>| matches!(step.action, Action::Fault(Fault::Run { .. }));
    let mut guesses: Vec<(Fault, &Step<Op>)> = Vec::new();
    for (index, step) in best.steps.iter().enumerate().rev() {
        let Action::Fault(fault) = &step.action else { continue };
        let (earlier, later) = best.steps.split_at(index);
        let Some(test) = later.iter().chain(earlier.iter().rev()).find(is_test) else { break };
        if fault.kind().is_none() || is_test(&step) || failure.parts[index] == Part::Ineffective {
            continue;
        }
        for fault in plain_outage(fault).into_iter().chain([fault.clone()]) {
            if guesses.iter().all(|(other, _)| *other != fault) {
                guesses.push((fault, test));
            }
        }
    }
    let Some(n) = cursor.next_below(guesses.len().min(GUESSES_MAX)) else { return Offer::Done };
    let (fault, test) = guesses.swap_remove(n);
    let steps = vec![
        Step { when: When::At(Time::ZERO), action: Action::Fault(fault) },
        Step { when: When::After(Duration::ZERO), action: test.action.clone() },
    ];
    Offer::Try(Schedule { steps, ..best.without_steps() })
}

/// The outage that this fault begins at a certain point, without the wait for that point.
fn plain_outage(fault: &Fault) -> Option<Fault> {
    match fault.clone() {
        Fault::AtFile { node, kept: None, .. } | Fault::Crash { node, point: Some(_) } => {
            Some(Fault::Crash { node, point: None })
        }
        Fault::Intercept(reply) => {
            let Interception { server, caller, loss, .. } = *reply;
            match (loss, caller) {
                (ReplyLoss::Crash, _) => Some(Fault::Crash { node: server?, point: None }),
                (ReplyLoss::Cut(_), Caller::Node(to)) => {
                    Some(Fault::Cut { from: server?, to, both: true })
                }
                (ReplyLoss::Pause(_), _) => Some(Fault::Pause { node: server? }),
                _ => None,
            }
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::FailureSteps;
    use schism_history::spec::kv::Op;

    #[test]
    fn each_fault_is_tried_alone_with_its_nearest_test() {
        let parse = |steps: &str| -> Schedule<Op> {
            format!("nodes 3 quiet; {steps}").parse().expect("it is valid")
        };
        let best = parse(
            "@1ms run a; @2ms crash n1; @3ms run b; @4ms restart n1; @5ms run c; \
             @6ms intercept the 1st reply of n2 to n3 and cut for 70s",
        );
        let parts = vec![Part::Other; 6];
        let failure = Some(FailureSteps { at: Time::millis(9), parts, delays: Vec::new() });
        let context = PassContext { failure, ..PassContext::default() };
        let (mut cursor, mut offered) = (Cursor::default(), Vec::new());
        while let Offer::Try(schedule) = keep_fault_and_test(&best, &context, &mut cursor) {
            offered.push(schedule);
        }
        let expected = [
            "@0ms cut n2 -- n3; @+0ms run c",
            "@0ms intercept the 1st reply of n2 to n3 and cut for 70s; @+0ms run c",
            "@0ms crash n1; @+0ms run b",
        ];
        assert_eq!(offered, expected.map(parse));
    }
}
