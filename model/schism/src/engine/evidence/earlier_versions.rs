//! Tries a hand-written schedule with the timings of earlier releases, and with other first leaders. It may have been
//! written for one of those releases, and then its pass today would only look like a fix.

use crate::engine::subject::{RunVerdict, Subject};
use crate::engine::trials::cases::with_set_up_of;
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use schism_core::fault::{Fault, Target};
use schism_core::node::Role;
use schism_core::schedule::{Action, Schedule};
use schism_core::warning::WarningKind;
use schism_history::seed::Seed;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};

/// A failure that needs a certain one of three nodes to lead shows with 99.8 % probability.
const FURTHER_SEEDS: u64 = 16;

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

/// The same schedule with a version and a seed in its header.
pub(crate) fn with_header(
    schedule: &Schedule<AnyOp>,
    (version, seed): (KernelVersion, Seed),
) -> Schedule<AnyOp> {
    let mut pinned = Schedule { seed, ..schedule.clone() };
    pinned.set_kernel(version);
    pinned
}

/// Why this passing run is no pass, if the schedule may be for an earlier release and fails with another version or
/// seed. The trace gets the first such header.
pub(crate) fn doubt_version(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &mut Trace<AnyNode>,
) -> Option<String> {
    let versions = earlier_versions(subject, schedule, trace).into_iter();
    let seeds = further_seeds(subject, schedule, trace).into_iter();
    let mut headers = versions
        .map(|version| (version, schedule.seed))
        .chain(seeds.map(|seed| (schedule.kernel(), seed)));
    let header = headers.find(|header| {
        matches!(subject.run_and_judge(&with_header(schedule, *header)).1, RunVerdict::Broken(_))
    })?;
    trace.remarks.failing_header = Some(header);
    Some(describe_header(schedule, header))
}

/// The versions for which a schedule without one may have been written, the latest first.
fn earlier_versions(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Vec<KernelVersion> {
    if schedule.header.version.is_some() {
        return Vec::new();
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
    earlier.filter(may_differ).collect()
}

/// The seeds to try if a schedule aims faults at nodes by their numbers. Corrections of the kernel shift the random
/// choices of programs, so another node may lead than in the release for which it was written. The expectations of a
/// scenario may hold only for its own seed.
fn further_seeds(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
    trace: &Trace<AnyNode>,
) -> Vec<Seed> {
    let mut targets = faults(schedule).flat_map(Fault::targets);
    let may_need_leader = subject.policy().has_kernel
        && schedule.header.version != Some(KernelVersion::LATEST)
        && schedule.nodes > 1
        && !schedule.has_expectations()
        && trace.roles.contains(&Role::leader(0).name)
        && targets.any(|target| matches!(target, Target::Node(_)));
    let count = if may_need_leader { FURTHER_SEEDS } else { 0 };
    let vary = |number| match schedule.seed.fork(number) {
        other if subject.policy().shares_set_ups => with_set_up_of(subject, other, schedule.seed),
        other => other,
    };
    (0..count).map(vary).collect()
}

/// Like [`doubt_version`], for a schedule that has not run yet.
pub(crate) fn doubt_schedule(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
) -> Option<String> {
    if schedule.header.version == Some(KernelVersion::LATEST)
        || (schedule.header.version.is_some() && !subject.policy().has_kernel)
        || (subject.policy().is_external && !depends_on_version(subject))
    {
        return None;
    }
    let (mut trace, verdict) = subject.run_and_judge(schedule);
    (verdict == RunVerdict::Held).then(|| doubt_version(subject, schedule, &mut trace)).flatten()
}

/// Tells the user how to choose between the header with which a schedule fails and the latest version.
pub(crate) fn describe_header(
    schedule: &Schedule<AnyOp>,
    (version, seed): (KernelVersion, Seed),
) -> String {
    let (version, latest) = (version.number(), KernelVersion::LATEST.number());
    if seed != schedule.seed {
        return format!(
            "the schedule fails only with another seed. It may be for an earlier release, in which another node led \
             first. To keep that failure, write `seed {:#x}` and `version {version}` in its header, before any \
             `survives`. If the schedule is for this release, write `version {latest}`",
            seed.0
        );
    }
    format!(
        "the schedule has no version, and fails only on an earlier one. To keep that failure, add `version {version}` \
         to its header, before any `survives`. If the schedule is for this release, add `version {latest}`"
    )
}
