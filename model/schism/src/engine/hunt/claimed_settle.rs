//! Lets the settle time of a case of programs follow the claim of availability.
//!
//! The default must outlast hidden timeouts, so a stuck cluster costs minutes of virtual time. A claim says how soon
//! writes succeed, but not how soon each replica catches up or a command ends. So a cluster that takes no write fails
//! after a multiple of the claimed time, and any other case that does not pass runs again with the default.

use crate::engine::execute::Engine;
use crate::engine::execute::early_end::run_or_shorten_case;
use crate::engine::subject::RunVerdict;
use crate::engine::trials::cases::{checks_availability, settle_of_cases};
use schism_core::availability::AVAILABLE;
use schism_core::schedule::Schedule;
use schism_recording::trace::{End, Recording, Trace};
use schism_search::any_node::{AnyNode, AnyOp};
use std::time::Duration;

/// The settle time is this multiple of the claimed time, and at least this long.
const CLAIM_FACTOR: u32 = 10;
const SETTLE_MIN: Duration = Duration::from_secs(30);

/// Runs and judges a case. Also returns the schedule that has run instead, if there is one.
pub(crate) fn run_within_claim(
    engine: &Engine,
    schedule: &Schedule<AnyOp>,
    recording: Recording,
) -> (Option<Schedule<AnyOp>>, Trace<AnyNode>, RunVerdict) {
    let subject = &engine.subject;
    let claim = subject.promises.availability.as_ref().filter(|_| {
        engine.policy().has_costly_programs
            && checks_availability(subject)
            && !subject.has_chosen_settle()
    });
    let Some(claim) = claim else { return run_or_shorten_case(subject, schedule, recording) };
    let run_with = |settle: Duration| {
        let mut changed = schedule.clone();
        changed.timing.settle = settle;
        let (shorter, trace, verdict) = run_or_shorten_case(subject, &changed, recording);
        (shorter.or(Some(changed)), trace, verdict)
    };
    // A branch has the time of the case that it continues.
    let long = schedule.timing.settle.max(settle_of_cases(engine));
    let short = SETTLE_MIN.max(claim.within * CLAIM_FACTOR).min(long);
    let (ran, trace, verdict) = run_with(short);
    match verdict == RunVerdict::Held || breaks_claim(&trace, &verdict) || short == long {
        true => (ran, trace, verdict),
        // The machines have recorded the run, so only a longer wait costs anything.
        false => run_with(long),
    }
}

fn breaks_claim(trace: &Trace<AnyNode>, verdict: &RunVerdict) -> bool {
    let RunVerdict::Broken(found) = verdict else { return false };
    // A node that has restarted may still be recovering, also if its port is open.
    let is_stuck = matches!(trace.end, End::Unsettled { .. })
        && trace.remarks.processes.life_changes.is_empty()
        && trace.remarks.violation.is_none();
    found.failure.property == AVAILABLE || is_stuck && found.failure.property == "converges"
}
