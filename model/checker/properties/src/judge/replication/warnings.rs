//! Raises the warnings about rules that only some protocols have. The declared protocol decides their weight.

use super::logs::{Log, logs};
use super::{Names, RunNames};
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind};
use schism_history::time::Time;
use schism_recording::idle_periods::IDLE_MIN;
use schism_recording::observation::observe;
use schism_recording::trace::{Remarks, Trace};
use schism_reference::fact::{Fact, FactRecord};
use schism_reference::internal::departures::{Departure, DepartureKind, LogEnd, find_departures};
use std::collections::BTreeSet;

/// Adds the warnings that follow from the facts of a run with `nodes` nodes, which ends `now`.
pub fn add_protocol_warnings<N: Node>(trace: &mut Trace<N>, nodes: u32, now: Time) {
    let (mut warnings, mut checked) = (Vec::<Warning>::new(), BTreeSet::new());
    let calm_periods = calm_periods(&trace.remarks, now);
    for log in logs(&observe(trace, nodes), None) {
        if !log.facts.iter().any(|record| matches!(record.fact, Fact::Elected { .. })) {
            continue;
        }
        let departures = find_departures(log.new_checker(nodes), log.facts);
        checked.extend(departures.checked.iter().copied().map(warning_kind));
        checked.extend((!calm_periods.is_empty()).then_some(WarningKind::UnstableLeader));
        let of_steps = departures.found.iter().map(|(record, it)| {
            (warning_kind(it.kind()), *record, describe_departure(*it, &RunNames))
        });
        let of_periods =
            calm_periods.iter().filter_map(|period| find_unstable_leader(log, nodes, *period));
        for (kind, record, text) in of_steps.chain(of_periods) {
            let group = log.group.map(|it| format!(" in group {}", it.name)).unwrap_or_default();
            let warning = Warning::new(kind, record.node, "", text + &group).at(record.time);
            warning.under(departures.protocol).add_to(&mut warnings);
        }
    }
    trace.remarks.warnings.extend(warnings);
    trace.remarks.symptoms.checked_warnings.extend(checked);
}

#[must_use]
pub fn warning_kind(kind: DepartureKind) -> WarningKind {
    match kind {
        DepartureKind::StaleVote => WarningKind::StaleVote,
        DepartureKind::OldTermCommit => WarningKind::OldTermCommit,
        DepartureKind::OverlappingChange => WarningKind::OverlappingChange,
    }
}

/// A sentence that follows the name of the node.
#[must_use]
pub fn describe_departure(departure: Departure, names: &dyn Names) -> String {
    let end = |(term, index): LogEnd| match index {
        0 => "is empty".to_owned(),
        _ => format!("ends at index {index} of term {term}"),
    };
    match departure {
        Departure::StaleVote { term, candidate, of_candidate, own } => format!(
            "voted for {} in term {term}, although the candidate's log {} and its own {}",
            names.node(candidate),
            end(of_candidate),
            end(own)
        ),
        Departure::OldTermCommit { term, index, of_entry } => format!(
            "was the first to commit index {index}, which has the earlier term {of_entry}, without an entry of its \
             own term {term}"
        ),
        Departure::OverlappingChange { index, earlier } => format!(
            "began a membership change at index {index} before the one at index {earlier} was committed"
        ),
    }
}

/// The periods without faults that are long enough to show repeated elections.
fn calm_periods(remarks: &Remarks, now: Time) -> Vec<(Time, Time)> {
    let last_change = remarks.processes.life_changes.last().map(|change| change.at.time);
    let last =
        remarks.ending.quiesced_at.map(|healed| (last_change.unwrap_or(healed).max(healed), now));
    let idle = remarks.symptoms.idle.periods.iter().map(|period| (period.from, period.until));
    idle.chain(last).filter(|(from, until)| *until >= *from + IDLE_MIN).collect()
}

/// Finds more elections in a period than its start can explain: each node that returns with a higher term may depose a
/// leader once, and so may each change of the members.
fn find_unstable_leader(
    log: Log<'_>,
    nodes: u32,
    (from, until): (Time, Time),
) -> Option<(WarningKind, FactRecord, String)> {
    let (mut terms, mut changes, mut last) = (BTreeSet::new(), BTreeSet::new(), None);
    for record in log.facts.iter().filter(|record| (from..until).contains(&record.time)) {
        match record.fact {
            Fact::Elected { term } if terms.insert(term) => last = Some(*record),
            Fact::Configured { index, .. } => _ = changes.insert(index),
            _ => {}
        }
    }
    let last = last.filter(|_| terms.len() > nodes as usize + 1 + changes.len())?;
    let seconds = until.since(from).as_secs();
    let text = format!("won the last of {} elections in {seconds} s without a fault", terms.len());
    Some((WarningKind::UnstableLeader, last, text))
}
