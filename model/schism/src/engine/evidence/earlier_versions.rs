//! Tries a schedule without a version with the timings of earlier releases. It may have been written for one of them, and
//! then its pass on the latest would only look like a fix.

use crate::engine::subject::{RunVerdict, Subject};
use crate::engine::trials::cases::with_set_up_of;
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use schism_core::schedule::Schedule;
use schism_core::warning::WarningKind;
use schism_history::verdict::Failure;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};

/// A failure that needs a certain one of three nodes to lead shows with 99 % probability.
const FURTHER_SEEDS: u64 = 12;

/// Whether the timing of runs can differ between versions.
fn depends_on_version(subject: &Subject<AnyNode>) -> bool {
    let capabilities = subject.capabilities();
    !capabilities.is_real_time && (subject.policy().has_kernel || capabilities.has_files)
}

/// The same schedule with a version in its header.
pub(crate) fn on_version(schedule: &Schedule<AnyOp>, version: KernelVersion) -> Schedule<AnyOp> {
    let mut pinned = schedule.clone();
    pinned.set_kernel(version);
    pinned
}

fn failure_of(subject: &Subject<AnyNode>, schedule: &Schedule<AnyOp>) -> Option<Failure> {
    match subject.run_and_judge(schedule).1 {
        RunVerdict::Broken(violation) => Some(violation.failure),
        RunVerdict::Held | RunVerdict::Unknown(_) => None,
    }
}

/// Whether a failure on a version also occurs with all corrections, so that no defect of that version causes it.
/// Corrections shift the random choices of a run, such as the first leader, so this tries further `seeds`.
fn survives_corrections(
    subject: &Subject<AnyNode>,
    older: &Schedule<AnyOp>,
    failure: &Failure,
    seeds: u64,
) -> bool {
    let corrected = on_version(older, older.kernel().corrected());
    let vary = |number| match older.seed.fork(number) {
        other if subject.policy().shares_set_ups => with_set_up_of(subject, other, older.seed),
        other => other,
    };
    std::iter::once(older.seed).chain((0..seeds).map(vary)).any(|seed| {
        failure_of(subject, &Schedule { seed, ..corrected.clone() }).as_ref() == Some(failure)
    })
}

/// Why this passing run is no pass, if the schedule has no version and fails with the timing of an earlier one. The
/// trace gets the latest such version.
pub(crate) fn doubt_version(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    if schedule.claim.kernel.is_some() {
        return None;
    }
    // Later versions wait for the followers before their probe.
    let without_wait = KernelBehaviour::RecurringAnswers.last_version_without();
    let has_awaited_followers =
        trace.remarks.checked_warnings.contains(&WarningKind::StuckFollower);
    let may_differ = |version: &KernelVersion| {
        depends_on_version(subject) || (has_awaited_followers && *version == without_wait)
    };
    let earlier = (1..KernelVersion::LATEST.number()).rev().filter_map(KernelVersion::new);
    let mut earlier = earlier.filter(may_differ);
    let mut known = Vec::new();
    let version = earlier.find(|version| {
        let older = on_version(schedule, *version);
        failure_of(subject, &older).is_some_and(|failure| {
            let seeds = if known.contains(&failure) { 0 } else { FURTHER_SEEDS };
            known.push(failure.clone());
            survives_corrections(subject, &older, &failure, seeds)
        })
    })?;
    trace.remarks.failing_version = Some(version);
    Some(describe_version(&on_version(schedule, version)))
}

/// Like [`doubt_version`], for a schedule that has not run yet.
pub(crate) fn doubt_schedule(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
) -> Option<String> {
    if schedule.claim.kernel.is_some()
        || (subject.policy().is_external && !depends_on_version(subject))
    {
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
