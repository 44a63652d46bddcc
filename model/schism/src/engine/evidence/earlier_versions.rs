//! Tries a schedule without a version on the versions of earlier releases. It may have been written for one of them, and
//! then its pass on the latest would only look like a fix.

use super::is_fault;
use crate::engine::subject::{RunVerdict, Subject};
use schism_core::fault::Fault;
use schism_core::kernel_version::{KernelBehaviour, KernelVersion};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_recording::behaviour::Topic;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};
use std::collections::BTreeSet;

/// Number of different steps that [`fails_always`] tries alone, and the number of seeds for each.
const SINGLE_STEPS_MAX: usize = 8;
const SEEDS: u64 = 3;

/// Whether the runs of this schedule can differ between versions.
fn depends_on_version(subject: &Subject<AnyNode>, schedule: &Schedule<AnyOp>) -> bool {
    let mut actions = schedule.steps.iter().map(|step| &step.action);
    let capabilities = subject.capabilities();
    !capabilities.is_real_time
        && (subject.policy().has_kernel
            || capabilities.has_files
            || actions.any(|it| matches!(it, Action::Fault(Fault::Available { .. }))))
}

/// The same schedule with a version in its header.
pub(crate) fn on_version(schedule: &Schedule<AnyOp>, version: KernelVersion) -> Schedule<AnyOp> {
    let mut pinned = schedule.clone();
    pinned.set_kernel(version);
    pinned
}

fn failure_of(subject: &Subject<AnyNode>, schedule: &Schedule<AnyOp>) -> Option<Violation> {
    match subject.run_and_judge(schedule).1 {
        RunVerdict::Broken(violation) => Some(violation),
        RunVerdict::Held | RunVerdict::Unknown(_) => None,
    }
}

/// Whether a failure occurs without faults, with at most one step, and whatever the seed is. Then timing is not its
/// cause: the target needs something that the version lacks, such as a variable.
fn fails_always(subject: &Subject<AnyNode>, schedule: &Schedule<AnyOp>, failure: &Failure) -> bool {
    let mut seen = BTreeSet::new();
    let steps =
        schedule.steps.iter().filter(|it| !is_fault(it) && seen.insert(it.action.to_string()));
    let alone = |step: &Step<AnyOp>| vec![Step { when: When::At(Time::ZERO), ..step.clone() }];
    let mut trials = [Vec::new()].into_iter().chain(steps.take(SINGLE_STEPS_MAX).map(alone));
    trials.any(|steps| {
        (0..SEEDS).all(|number| {
            let (steps, seed) = (steps.clone(), schedule.seed.fork(number));
            let trial = Schedule { steps, seed, noise: None, ..schedule.clone() };
            failure_of(subject, &trial).is_some_and(|it| it.failure == *failure)
        })
    })
}

/// Why this passing run is no pass, if the schedule has no version and fails on an earlier one. The trace gets the
/// latest such version. If the target [always fails](fails_always) there, the pass only names that version.
pub(crate) fn doubt_version(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    if schedule.claim.kernel.is_some() || !depends_on_version(subject, schedule) {
        return None;
    }
    let latest = KernelVersion::LATEST.number();
    // A target that asks for a quiet period was not written for a version without them.
    let has_quiet_period = trace.remarks.has_quiet_period;
    let fits = |it: &KernelVersion| !has_quiet_period || it.has(KernelBehaviour::QuietPeriods);
    for version in (1..latest).rev().filter_map(KernelVersion::new).filter(fits) {
        let (older, number) = (on_version(schedule, version), version.number());
        let Some(Violation { failure, headline, .. }) = failure_of(subject, &older) else {
            continue;
        };
        if fails_always(subject, &older, &failure) {
            let text = format!(
                "the timing of an earlier release: with `version {number}` in its header, the schedule fails even \
                 without faults, and with other seeds ({headline})"
            );
            trace.remarks.account.leave_out(Topic::Property, "earlier versions", text);
            return None;
        }
        trace.remarks.failing_version = Some(version);
        return Some(describe_version(&older));
    }
    None
}

/// Like [`doubt_version`], for a schedule that has not run yet.
pub(crate) fn doubt_schedule(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
) -> Option<String> {
    if schedule.claim.kernel.is_some() || !depends_on_version(subject, schedule) {
        return None;
    }
    let (mut trace, verdict) = subject.run_and_judge(schedule);
    (verdict == RunVerdict::Held).then(|| doubt_version(subject, schedule, &mut trace)).flatten()
}

/// Tells the user how to choose between the version on which a schedule fails and the latest.
pub(crate) fn describe_version(older: &Schedule<AnyOp>) -> String {
    format!(
        "the schedule has no version, and fails only on an earlier one. To keep that failure, add `version {}` to its \
         header, before any `survives`. If the schedule is for this release, add `version {}`",
        older.kernel().number(),
        KernelVersion::LATEST.number()
    )
}
