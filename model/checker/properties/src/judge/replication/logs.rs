//! Feeds each replicated log of a run to a reference model of its own: that of each replication group, and that of
//! the facts without a group.

use schism_core::node::Node;
use schism_history::id::RequestId;
use schism_recording::observation::Observation;
use schism_recording::trace::{End, GroupRecord};
use schism_reference::fact::{Fact, FactRecord, come_from_programs};
use schism_reference::{Clause, FastLogChecker, Refusal, SkippedClauses};
use std::collections::{BTreeMap, BTreeSet};

/// The facts about one replicated log.
#[derive(Clone, Copy)]
pub struct Log<'a> {
    pub group: Option<&'a GroupRecord>,
    pub facts: &'a [FactRecord],
}

impl Log<'_> {
    /// The reference model before the first fact of this log.
    #[must_use]
    pub fn new_checker(&self, nodes: u32) -> FastLogChecker {
        let outsiders = self.group.map(GroupRecord::outsiders).unwrap_or_default();
        FastLogChecker::of_group(nodes, self.group.and_then(|group| group.members), outsiders)
    }
}

/// All logs of a run. The first has no group, and holds the acknowledgements.
pub(super) fn logs<'a, N: Node>(observation: &Observation<'a, N>) -> impl Iterator<Item = Log<'a>> {
    let groups = observation.groups().iter().filter(|group| !group.facts.is_empty());
    let groups = groups.map(|group| Log { group: Some(group), facts: &group.facts });
    [Log { group: None, facts: observation.facts }].into_iter().chain(groups)
}

/// The first fact that the reference model refuses, or an acknowledged write that is missing at the
/// end.
pub fn first_refusal<'a, N: Node>(
    observation: &Observation<'a, N>,
    skipped: SkippedClauses,
) -> Option<(Log<'a>, Box<Refusal>)> {
    let ambiguous = ambiguous_requests(observation);
    let owners = logs(observation).nth(1).map(|_| owners_of_requests(logs(observation)));
    let refusals = logs(observation).enumerate().filter_map(|(position, log)| {
        let is_judged = |record: &&FactRecord| match record.fact {
            Fact::Acked { request, .. } => {
                !ambiguous.contains(&request)
                    && owners.as_ref().is_none_or(|it| it.get(&request) == Some(&Some(position)))
            }
            _ => true,
        };
        let without_group = if log.group.is_some() { observation.facts } else { &[] };
        let acks = without_group.iter().filter(|it| matches!(it.fact, Fact::Acked { .. }));
        let mut checker = log.new_checker(observation.nodes).without(skipped);
        let mut records = log.facts.iter().chain(acks).filter(is_judged);
        let result = records.try_for_each(|record| checker.check_fact(record));
        let result = result.and_then(|()| match observation.end {
            End::Settled { lagging, .. } => checker.finish(lagging),
            // A missing write may only be late, unless the run has settled.
            _ => Ok(()),
        });
        Some((log, result.err()?))
    });
    refusals.min_by_key(|(_, it)| (it.clause == Clause::NoAcknowledgedWriteIsLost, it.record.order))
}

/// For each request, the position of the log that must have applied it. That is the only log that names it, if this
/// has been applied up to the request's index. The end of a run does not wait for each group.
fn owners_of_requests<'a>(
    logs: impl Iterator<Item = Log<'a>>,
) -> BTreeMap<RequestId, Option<usize>> {
    let mut owners = BTreeMap::new();
    for (position, log) in logs.enumerate() {
        let entries = log.facts.iter().filter_map(|record| match record.fact {
            Fact::Appended { index, entry } => Some((index, entry.request, false)),
            Fact::Applied { index, entry, .. } => Some((index, entry.request, true)),
            _ => None,
        });
        let applied = entries.clone().filter(|(.., is_applied)| *is_applied).map(|it| it.0).max();
        for (index, request) in entries.filter_map(|(index, request, _)| Some((index, request?))) {
            let owner = owners.entry(request).or_insert(Some(position));
            owner.take_if(|owner| *owner != position || Some(index) > applied);
        }
    }
    owners
}

/// The requests that no program can name, because it names them by their text and another one has the same.
fn ambiguous_requests<N: Node>(observation: &Observation<'_, N>) -> BTreeSet<RequestId> {
    let mut by_text: BTreeMap<String, Vec<RequestId>> = BTreeMap::new();
    if logs(observation).any(|log| come_from_programs(log.facts)) {
        for operation in &observation.history.operations {
            by_text.entry(operation.op.to_string()).or_default().push(operation.request);
        }
    }
    by_text.into_values().filter(|requests| requests.len() > 1).flatten().collect()
}
