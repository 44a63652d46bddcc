//! Tries a schedule without a version with the timings of earlier releases. It may have been written for one of them, and
//! then its pass on the latest would only look like a fix.

use crate::engine::subject::{RunVerdict, Subject};
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule};
use schism_core::warning::WarningKind;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};

/// Whether the timing of runs can differ between versions.
fn depends_on_version(subject: &Subject<AnyNode>) -> bool {
    let capabilities = subject.capabilities();
    !capabilities.is_real_time && (subject.policy().has_kernel || capabilities.has_files)
}

fn faults(schedule: &Schedule<AnyOp>) -> impl Iterator<Item = &Fault> {
    schedule.steps.iter().filter_map(|step| match &step.action {
        Action::Fault(fault) => Some(fault),
        _ => None,
    })
}

/// The same schedule with a version in its header.
pub(crate) fn on_version(schedule: &Schedule<AnyOp>, version: KernelVersion) -> Schedule<AnyOp> {
    let mut pinned = schedule.clone();
    pinned.set_kernel(version);
    pinned
}

/// Why this passing run is no pass, if the schedule has no version and fails with the timing of an earlier one. The
/// trace gets the latest such version.
pub(crate) fn doubt_version(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    if schedule.header.version.is_some() {
        return None;
    }
    // Later versions wait for the followers before their probe.
    let without_wait = KernelBehaviour::ProgressRules.last_version_without();
    let has_awaited_followers =
        trace.remarks.symptoms.checked_warnings.contains(&WarningKind::StuckFollower);
    let may_differ = |version: &KernelVersion| {
        depends_on_version(subject) || (has_awaited_followers && *version == without_wait)
    };
    // The first versions tear a write at any byte, so a system that is correct on real disks can fail on them.
    let tears = faults(schedule).any(Fault::may_tear_write);
    let earlier = (1..KernelVersion::LATEST.number()).rev().filter_map(KernelVersion::new);
    let earlier = earlier.filter(|version| !tears || version.has(KernelBehaviour::WholeSectors));
    let fails = |version: &KernelVersion| {
        matches!(subject.run_and_judge(&on_version(schedule, *version)).1, RunVerdict::Broken(_))
    };
    let version = earlier.filter(may_differ).find(fails)?;
    trace.remarks.failing_version = Some(version);
    Some(describe_version(&on_version(schedule, version)))
}

/// Like [`doubt_version`], for a schedule that has not run yet.
pub(crate) fn doubt_schedule(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
) -> Option<String> {
    if schedule.header.version.is_some()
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
