//! Adds the warnings of runs to an [`Account`], and names the denied kinds that no run has checked.

use schism_core::warning::{WarningKind, WarningLevel, WarningLevels, Weight};
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::trace::Remarks;
use schism_recording::warning_tally::WarningSummary;
use std::collections::BTreeSet;

/// Counts the warnings of one run. `schedule` returns the text of its schedule.
pub(crate) fn count_warnings(
    levels: WarningLevels,
    remarks: &Remarks,
    schedule: &dyn Fn() -> String,
    account: &mut Account,
) {
    account.raised.checked.extend(levels.denied().filter(|kind| remarks.has_checked(*kind)));
    let mut counted = BTreeSet::new();
    for warning in &remarks.warnings {
        let (kind, cause) = (warning.kind, &warning.cause);
        let is_allowed =
            levels.of(kind) == WarningLevel::Allow || warning.weight == Weight::Allowed;
        let is_listed = !is_allowed && !levels.fails_at(warning);
        if is_listed && counted.insert((kind, cause)) {
            account.raised.add(WarningSummary::new(warning.clone(), schedule()));
            let entry = Entry { note: Some(format!("{kind}: {warning}")), ..Entry::once(true) };
            account.add(Topic::Warning, format!("{kind} {cause}").trim_end(), &entry);
        }
    }
}

/// The runs that can check a kind.
const fn requirement(kind: WarningKind) -> &'static str {
    match kind {
        WarningKind::Exception | WarningKind::HiddenCrash | WarningKind::ForcedStop => {
            "programs and tokio services"
        }
        WarningKind::BusyLoop => "runs on the simulated kernel that watch a busy thread for 2 s",
        WarningKind::Deadlock => "runs on the simulated kernel",
        WarningKind::HalfOpen => {
            "runs on the simulated kernel that watch a waiting thread for 60 s"
        }
        WarningKind::StaleVote => {
            "simulated runs with exact facts and a vote for another node after the first entry"
        }
        WarningKind::OldTermCommit => {
            "simulated runs with exact facts and a leader that commits an entry first"
        }
        WarningKind::OverlappingChange => {
            "simulated runs with exact facts and a membership change after a commit"
        }
        WarningKind::StuckFollower => {
            "simulated runs with exact facts from all voters, and commits of leaders and followers,"
        }
        WarningKind::UnstableLeader => {
            "simulated runs that report elections and stay without faults for 2 s"
        }
        WarningKind::WeakChecks => "searches of a target file in virtual time",
        WarningKind::Traffic => "simulated runs that are idle before and long after a fault",
        _ => "runs on the simulated kernel that repeat a fault with idle time in between",
    }
}

/// A phrase for each group of denied kinds that the runs of this account have not checked.
pub(crate) fn unchecked_warnings(levels: WarningLevels, account: &Account) -> Vec<String> {
    let kinds = levels.denied().filter(|kind| !account.raised.checked.contains(kind));
    let kinds: Vec<WarningKind> = kinds.collect();
    let describe = |group: &[WarningKind]| {
        let words: Vec<&str> = group.iter().map(|kind| kind.word()).collect();
        let noun = if group.len() == 1 { "warning" } else { "warnings" };
        let runs = requirement(group[0]);
        format!("the denied {noun} {}, which only {runs} can show", words.join(", "))
    };
    kinds.chunk_by(|one, next| requirement(*one) == requirement(*next)).map(describe).collect()
}

/// Completes an account after its last run.
pub(crate) fn leave_out_unchecked_warnings(levels: WarningLevels, account: &mut Account) {
    let mut phrases = unchecked_warnings(levels, account);
    if account.raised.checked.contains(&WarningKind::Deadlock) {
        phrases.push("deadlocks of locks other than pthread mutexes".to_owned());
    }
    for phrase in phrases {
        account.leave_out(Topic::Warning, &phrase, phrase.clone());
    }
}
