//! Feeds each replicated log of a run to a reference model of its own: that of each replication group, and that of
//! the facts without a group.

use schism_core::node::Node;
use schism_history::id::RequestId;
use schism_recording::observation::Observation;
use schism_recording::trace::{End, GroupRecord, Trace};
use schism_reference::fact::{Fact, FactRecord, come_from_programs};
use schism_reference::{Clause, FastLogChecker, Protocol, Refusal, SkippedClauses};
use std::collections::{BTreeMap, BTreeSet};

/// The facts about one replicated log.
#[derive(Clone, Copy)]
pub struct Log<'a> {
    pub group: Option<&'a GroupRecord>,
    pub facts: &'a [FactRecord],
    /// The protocol by which it is judged, unless its nodes declare one.
    pub protocol: Option<Protocol>,
}

/// A fact that the reference model refuses.
pub struct Finding<'a> {
    pub log: Log<'a>,
    pub refusal: Box<Refusal>,
    /// The protocols that allow all facts of a log without a declaration. If there are any, the verdict is unknown.
    pub allowing: Vec<Protocol>,
}

/// The order in which refusals are noticed.
fn rank(refusal: &Refusal) -> (bool, u64) {
    (refusal.clause == Clause::NoAcknowledgedWriteIsLost, refusal.record.order)
}

impl<'a> Log<'a> {
    /// The log without a group.
    #[must_use]
    pub fn of_trace<N: Node>(trace: &'a Trace<N>) -> Log<'a> {
        Log { group: None, facts: &trace.facts, protocol: trace.remarks.groups.protocol }
    }

    /// The reference model before the first fact of this log.
    #[must_use]
    pub fn new_checker(&self, nodes: u32) -> FastLogChecker {
        let outsiders = self.group.map(GroupRecord::outsiders).unwrap_or_default();
        let members = self.group.and_then(|group| group.members);
        FastLogChecker::of_group(nodes, members, outsiders).with_protocol(self.protocol)
    }

    /// Whether the facts leave open which protocol the log follows. Nodes that vote for each other's logs follow the
    /// clauses of Raft.
    fn is_undeclared(&self) -> bool {
        let settles_it = |record: &FactRecord| {
            matches!(record.fact, Fact::Protocol(_) | Fact::Term { vote: Some(_), .. })
        };
        self.protocol.is_none() && !self.facts.iter().any(settles_it)
    }

    /// Judges the log by `run`, which gives the facts to a checker. A log without a declaration breaks a clause only if
    /// it does so in every protocol, and the report is about the protocol that accepts the most facts.
    pub fn judge(self, run: impl Fn(Log<'_>) -> Result<(), Box<Refusal>>) -> Option<Finding<'a>> {
        let mut finding = Finding { log: self, refusal: run(self).err()?, allowing: Vec::new() };
        // No protocol lets a node restart without what it had stored.
        if !self.is_undeclared() || matches!(finding.refusal.record.fact, Fact::Booted { .. }) {
            return Some(finding);
        }
        let mut latest: Option<Finding<'a>> = None;
        let has_owners = self.facts.iter().any(|it| matches!(it.fact, Fact::Owns { .. }));
        for &protocol in Protocol::ALL {
            // Without owners, no write is fenced, so a slot has one value in an epoch.
            let is_of_slot = finding.refusal.clause == Clause::OneValueInAnEpoch;
            if protocol == Protocol::Lease && is_of_slot && !has_owners {
                continue;
            }
            let log = Log { protocol: Some(protocol), ..self };
            match run(log) {
                Ok(()) => finding.allowing.push(protocol),
                Err(refusal)
                    if rank(&refusal) > rank(&latest.as_ref().unwrap_or(&finding).refusal) =>
                {
                    latest = Some(Finding { log, refusal, allowing: Vec::new() });
                }
                Err(_) => {}
            }
        }
        Some(latest.filter(|_| finding.allowing.is_empty()).unwrap_or(finding))
    }
}

/// All logs of a run. The first has no group, and holds the acknowledgements. Without a `declared` protocol, they have
/// the one with which the run was recorded.
pub(super) fn logs<'a, N: Node>(
    observation: &Observation<'a, N>,
    declared: Option<Protocol>,
) -> impl Iterator<Item = Log<'a>> {
    let protocol = declared.or(observation.remarks.and_then(|remarks| remarks.groups.protocol));
    let groups = observation.groups().iter().filter(|group| !group.facts.is_empty());
    let groups = groups.map(move |group| Log { group: Some(group), facts: &group.facts, protocol });
    [Log { group: None, facts: observation.facts, protocol }].into_iter().chain(groups)
}

/// The first fact that the reference model refuses, or an acknowledged write that is missing at the
/// end. One that some protocol allows comes last.
pub fn first_refusal<'a, N: Node>(
    observation: &Observation<'a, N>,
    declared: Option<Protocol>,
    skipped: SkippedClauses,
) -> Option<Finding<'a>> {
    let ambiguous = ambiguous_requests(observation);
    let all = || logs(observation, declared);
    let owners = all().nth(1).map(|_| owners_of_requests(all()));
    let findings = all().enumerate().filter_map(|(position, log)| {
        let is_judged = |record: &&FactRecord| match record.fact {
            Fact::Acked { request, .. } => {
                !ambiguous.contains(&request)
                    && owners.as_ref().is_none_or(|it| it.get(&request) == Some(&Some(position)))
            }
            _ => true,
        };
        let without_group = if log.group.is_some() { observation.facts } else { &[] };
        log.judge(|log| {
            let acks = without_group.iter().filter(|it| matches!(it.fact, Fact::Acked { .. }));
            let mut checker = log.new_checker(observation.nodes).without(skipped);
            let mut records = log.facts.iter().chain(acks).filter(is_judged);
            records.try_for_each(|record| checker.check_fact(record))?;
            match observation.end {
                End::Settled { lagging, .. } => checker.finish(lagging),
                // A missing write may only be late, unless the run has settled.
                _ => Ok(()),
            }
        })
    });
    findings.min_by_key(|it| (!it.allowing.is_empty(), rank(&it.refusal)))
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
    if logs(observation, None).any(|log| come_from_programs(log.facts)) {
        for operation in &observation.history.operations {
            by_text.entry(operation.op.to_string()).or_default().push(operation.request);
        }
    }
    by_text.into_values().filter(|requests| requests.len() > 1).flatten().collect()
}
