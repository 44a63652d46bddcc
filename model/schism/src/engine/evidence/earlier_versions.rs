//! Tries a schedule without a version on the versions of earlier releases. It may have been written for one of them, and
//! then its pass on the latest would only look like a fix.

use crate::any_node::{AnyNode, AnyOp};
use crate::behaviour::Topic;
use crate::engine::subject::{RunVerdict, Subject};
use crate::fault::Fault;
use crate::kernel_version::KernelVersion;
use crate::schedule::{Action, Schedule};
use crate::trace::Trace;
use crate::verdict::Violation;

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

/// Why this passing run is no pass, if the schedule has no version and fails on an earlier one. The trace gets the
/// latest such version.
///
/// A target may need something that an earlier version lacks. If it fails there even without steps, the schedule is not
/// to blame, and the pass only names that version.
pub(crate) fn doubt_version(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    if schedule.claim.kernel.is_some() || !depends_on_version(subject, schedule) {
        return None;
    }
    let latest = KernelVersion::LATEST.number();
    for version in (1..latest).rev().filter_map(KernelVersion::new) {
        let (older, number) = (on_version(schedule, version), version.number());
        let Some(Violation { failure, headline, .. }) = failure_of(subject, &older) else {
            continue;
        };
        let idle = Schedule { steps: Vec::new(), noise: None, ..older.clone() };
        if failure_of(subject, &idle).is_some_and(|it| it.failure == failure) {
            let text = format!(
                "the timing of an earlier release: with `version {number}` in its header, the schedule fails even \
                 without steps ({headline})"
            );
            trace.remarks.account.leave_out(Topic::Property, "earlier versions", text);
            return None;
        }
        trace.remarks.failing_version = Some(version);
        return Some(describe_version(&older));
    }
    None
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
