//! Checks the facts that nodes report against the reference model of a replicated log, and explains
//! the first one that the model refuses. The rules are in [`reference`](schism_reference).

use super::Property;
use logs::logs;
pub use logs::{Finding, Log, first_refusal};
use names::Sides;
pub use names::{Names, RunNames, earlier_side};
use schism_core::node::Node;
use schism_history::history::{History, Operation};
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::fact_reader::shorten;
use schism_recording::observation::Observation;
use schism_reference::fact::{Entry, Fact, FactRecord, NodeSet, come_from_programs};
use schism_reference::internal::{INDEX_MAX, has_room_for};
use schism_reference::{Clause, Contradiction, Protocol, Refusal, SkippedClauses};
pub use warnings::{add_protocol_warnings, describe_departure, warning_kind};

mod logs;
mod names;
mod slots;
#[cfg(test)]
mod tests;
mod warnings;

const PROPERTY: &str = "reference";

/// The property that all facts which the nodes report fit the abstract model of a replicated log.
/// Its clauses are [`Clause::ALL`]. Nodes that report nothing pass. Each [group](schism_core::group) is judged separately.
#[derive(Clone, Copy, Default, Debug)]
pub struct Reference;

impl<N: Node> Property<N> for Reference {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        ConfiguredReference::default().has_evidence(observation)
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        ConfiguredReference::default().judge(observation)
    }
}

/// [`Reference`] with the settings of a check.
#[derive(Clone, Copy, Default)]
pub struct ConfiguredReference {
    pub protocol: Option<Protocol>,
    pub skipped: SkippedClauses,
}

impl<N: Node> Property<N> for ConfiguredReference {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        // The simulator itself records acknowledgements, and groups report members instead.
        let is_about_log = |record: &FactRecord| {
            !record.fact.is_detail()
                && !matches!(
                    record.fact,
                    Fact::Acked { .. } | Fact::Member(_) | Fact::Program { .. }
                )
        };
        logs(observation, None).flat_map(|log| log.facts).any(is_about_log)
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        match first_refusal(observation, self.protocol, self.skipped) {
            None if self.has_evidence(observation) => {
                exceeded_limit(observation).map_or(Verdict::Pass, Verdict::Unknown)
            }
            None => Verdict::Pass,
            Some(Finding { log, refusal, allowing }) => {
                let violation = violation(observation, log, &refusal);
                if allowing.is_empty() {
                    return Verdict::Fail(violation);
                }
                let evidence = violation.explanation.lines().next().unwrap_or_default();
                Verdict::Unknown(ask_for_protocol(observation, evidence, |it| {
                    allowing.contains(&it)
                }))
            }
        }
    }
}

/// Why a run has no verdict, if its facts show something that only some protocols allow. `evidence` is a sentence.
pub fn ask_for_protocol<N: Node>(
    observation: &Observation<'_, N>,
    evidence: &str,
    allows: impl Fn(Protocol) -> bool,
) -> String {
    let has_target_file = observation.remarks.is_some_and(|remarks| remarks.programs.is_some());
    ask_to_declare(evidence, allows, |example| match has_target_file {
        true => format!("`protocol = \"{example}\"` to the target file"),
        false => format!("`.protocol(Protocol::{example:?})` to the check"),
    })
}

/// Like [`ask_for_protocol`]. `declaration` says what to add where, to declare a protocol.
pub fn ask_to_declare(
    evidence: &str,
    allows: impl Fn(Protocol) -> bool,
    declaration: impl Fn(Protocol) -> String,
) -> String {
    let (allowing, others): (Vec<Protocol>, Vec<Protocol>) =
        Protocol::ALL.iter().partition(|it| allows(**it));
    let names = |all: &[Protocol]| Vec::from_iter(all.iter().map(|it| it.name())).join(", ");
    let line = declaration(others.first().copied().unwrap_or(Protocol::Raft));
    format!(
        "{evidence} That is a bug in {}, but not in {}. Declare yours: add, for example, {line}",
        names(&others),
        names(&allowing)
    )
}

/// Names a limit of the model because of which it has not checked all facts.
fn exceeded_limit<N: Node>(observation: &Observation<'_, N>) -> Option<String> {
    if observation.nodes > u64::BITS {
        let nodes = observation.nodes;
        return Some(format!(
            "quorums are checked for at most 64 nodes, and the cluster has {nodes}"
        ));
    }
    logs(observation, None).flat_map(|log| log.facts).find_map(|record| match record.fact {
        Fact::Appended { index, .. } | Fact::Committed { index } | Fact::Applied { index, .. }
            if index > INDEX_MAX =>
        {
            Some(format!(
                "{} reports the index {index}, and the model holds indexes up to {INDEX_MAX}; report \
                 them from 1",
                record.node
            ))
        }
        Fact::Acked { request, .. } if !has_room_for(request) => Some(format!(
            "the model follows the first million requests of the clients c0 to c4095, but not \
             request {} of {}",
            request.number, request.client
        )),
        _ => None,
    })
}

/// The report on a refusal.
pub fn violation<N: Node>(
    observation: &Observation<'_, N>,
    log: Log<'_>,
    refusal: &Refusal,
) -> Violation {
    let explainer = RefusalExplainer {
        history: observation.history,
        facts: log.facts,
        names: &RunNames,
        nodes: log.group.and_then(|group| group.members).map_or(observation.nodes, NodeSet::len),
    };
    let (mut headline, mut explanation) = (explainer.headline(refusal), explainer.explain(refusal));
    if let Some(group) = log.group {
        headline = format!("group {}: {headline}", group.name);
        explanation = format!("In group {}, {explanation}", group.name);
    }
    let clause = refusal.clause;
    let operations =
        requests(refusal).into_iter().flatten().filter_map(|id| explainer.position(id));
    let mut positions: Vec<usize> = operations.collect();
    positions.dedup();
    Violation {
        failure: Failure { property: PROPERTY.to_owned(), clause: clause.name().to_owned() },
        headline,
        explanation: explanation + &quote_entries(observation, log, refusal),
        rule: format!("{} ({})", clause.statement().trim_end_matches('.'), clause.source()),
        at: if clause == Clause::NoAcknowledgedWriteIsLost {
            observation.ended.time
        } else {
            refusal.record.time
        },
        nodes: nodes(refusal),
        operations: positions,
    }
}

/// The lines in which programs have reported two different entries or snapshots, since only these have their own digests.
fn quote_entries<N: Node>(
    observation: &Observation<'_, N>,
    log: Log<'_>,
    refusal: &Refusal,
) -> String {
    if let Some(earlier) = slots::earlier_fact(log.facts, refusal) {
        return quote_lines(observation, [earlier, &refusal.record]);
    }
    let (Contradiction::Applied { node, .. }
    | Contradiction::Durable { node, .. }
    | Contradiction::Snapshot { node, .. }) = refusal.contradiction
    else {
        return String::new();
    };
    let place = |record: &FactRecord| match record.fact {
        Fact::Appended { index, .. }
        | Fact::Applied { index, .. }
        | Fact::Snapshot { index, .. } => Some((std::mem::discriminant(&record.fact), index)),
        _ => None,
    };
    let is_other = |record: &&FactRecord| {
        record.node == node
            && record.order < refusal.record.order
            && place(record) == place(&refusal.record)
    };
    quote_lines(observation, log.facts.iter().rfind(is_other).into_iter().chain([&refusal.record]))
}

fn quote_lines<'a, N: Node>(
    observation: &Observation<'_, N>,
    records: impl IntoIterator<Item = &'a FactRecord>,
) -> String {
    let quote = |record: &FactRecord| {
        let line = observation.fact_lines().iter().rfind(|line| line.order < record.order)?;
        (line.node == record.node).then(|| {
            format!(
                "
{}: {}",
                line.node,
                shorten(&line.text)
            )
        })
    };
    records.into_iter().filter_map(quote).collect()
}

/// The log entry in the refused fact.
fn entry(refusal: &Refusal) -> Option<Entry> {
    match refusal.record.fact {
        Fact::Appended { entry, .. } | Fact::Applied { entry, .. } => Some(entry),
        _ => None,
    }
}

/// The requests that a refusal is about, the earlier ones first.
fn requests(refusal: &Refusal) -> [Option<RequestId>; 3] {
    let (before, own_entry) = match refusal.contradiction {
        Contradiction::Log { entry, .. }
        | Contradiction::Quorum { entry, .. }
        | Contradiction::Lacking { entry, .. }
        | Contradiction::Voters { entry, .. } => (entry, None),
        Contradiction::Committed { entry, own_entry, .. }
        | Contradiction::Unstored { entry, own_entry, .. } => (entry, own_entry),
        Contradiction::Durable { entry, .. }
        | Contradiction::Applied { entry, .. }
        | Contradiction::Below(entry) => (Some(entry), None),
        Contradiction::Predecessor { own_entry, other, .. } => (Some(other), Some(own_entry)),
        _ => (None, None),
    };
    let request = |entry: Option<Entry>| entry.and_then(|entry| entry.request);
    let last = match refusal.record.fact {
        Fact::Acked { request, .. } => Some(request),
        _ => request(entry(refusal)),
    };
    [request(before), request(own_entry), last]
}

/// The nodes that a refusal is about, the earlier one first.
fn nodes(refusal: &Refusal) -> Vec<NodeId> {
    let first = earlier_side(refusal.contradiction).0.unwrap_or(match refusal.record.fact {
        Fact::VoteGranted { from: other, .. } | Fact::Matched { follower: other, .. } => other,
        _ => refusal.record.node,
    });
    let mut nodes = vec![first, refusal.record.node];
    nodes.dedup();
    nodes
}

/// The data of a run from which the explanations are made.
pub struct RefusalExplainer<'a, S: Spec> {
    pub history: &'a History<S>,
    pub facts: &'a [FactRecord],
    pub nodes: u32,
    pub names: &'a dyn Names,
}

impl<S: Spec> RefusalExplainer<'_, S> {
    /// Position of a request in the history.
    pub fn position(&self, request: RequestId) -> Option<usize> {
        self.history.operations.iter().position(|operation| operation.request == request)
    }

    fn request(&self, request: RequestId) -> String {
        describe_request(self.history, request)
    }

    fn entry(&self, entry: &Entry) -> String {
        match entry {
            Entry { request: None, term: Entry::UNKNOWN, .. } => "an entry".to_owned(),
            // A program need not name the request.
            Entry { request: None, term, .. } if come_from_programs(self.facts) => {
                format!("an entry of term {term}")
            }
            _ => describe_entry(self.history, entry),
        }
    }

    /// Describes two different entries so that the descriptions differ too.
    fn describe_distinct(&self, left: &Entry, right: &Entry) -> (String, String) {
        let (a, b) = (self.entry(left), self.entry(right));
        let has_terms = left.term != Entry::UNKNOWN && right.term != Entry::UNKNOWN;
        let has_other_terms = has_terms && left.term != right.term;
        let has_requests = left.request.is_some() && right.request.is_some();
        if a != b && (has_other_terms || has_requests || !come_from_programs(self.facts)) {
            (a, b)
        } else if has_other_terms {
            (format!("{a} of term {}", left.term), format!("{b} of term {}", right.term))
        } else {
            let digest =
                |name: &str, entry: &Entry| format!("{name} with digest {:x}", entry.digest);
            (digest(&a, left), digest(&b, right))
        }
    }

    /// The headline for a refusal.
    pub fn headline(&self, refusal: &Refusal) -> String {
        if let Some((headline, _)) = self.describe_slot_refusal(refusal) {
            return headline;
        }
        let Sides { reporter: node, node: other, .. } = self.names.sides(refusal);
        let about = entry(refusal).map(|entry| self.entry(&entry)).unwrap_or_default();
        if let Contradiction::Gap { .. } = refusal.contradiction {
            return format!("{other} skipped {about}");
        }
        match (refusal.clause, refusal.record.fact) {
            (Clause::OneLeader, Fact::Elected { term }) => format!("two leaders in term {term}"),
            (Clause::TermNeverGoesBack, _) => format!("{node} went back to an older term"),
            (Clause::VoteNeverChanges, Fact::Term { term, vote: None }) => {
                format!("{node} forgot its vote in term {term}")
            }
            (Clause::VoteNeverChanges, Fact::Term { term, .. } | Fact::Elected { term }) => {
                format!("{node} voted twice in term {term}")
            }
            (Clause::VoteNeverChanges, Fact::VoteGranted { from, term, .. }) => {
                format!("{} voted twice in term {term}", self.names.node(from))
            }
            (Clause::LeaderOnlyAppends, _) => format!("leader {node} rewrote its log"),
            (Clause::LogsMatch, Fact::Appended { index, .. }) => match refusal.contradiction {
                Contradiction::Index(last) => format!("the log of {node} skips index {}", last + 1),
                _ => format!("logs differ at or below index {index}"),
            },
            (Clause::LeaderIsComplete, Fact::Elected { term }) => {
                format!("leader {node} of term {term} lacks a committed entry")
            }
            (Clause::CommitNeedsQuorum, Fact::Committed { index }) => {
                format!("index {index} committed without a quorum")
            }
            (Clause::DurableEntriesStay, Fact::Term { vote: Some(_), .. }) => {
                format!("{node} voted as if it had never stored a committed entry")
            }
            (Clause::DurableEntriesStay, _) => format!("{node} lost a committed entry"),
            (Clause::CommitNeverGoesBack, _) => format!("{node}'s commit index went back"),
            (Clause::OnlyCommittedIsApplied, _) => format!("{node} applied too early: {about}"),
            (Clause::AppliedInOrder, _) => format!("{node} applied out of order: {about}"),
            (
                Clause::OneEntryAtAnIndex,
                Fact::Applied { index, .. } | Fact::Committed { index },
            ) => match refusal.contradiction {
                // A commit covers the earlier entries, too.
                Contradiction::Committed { index, .. } => format!("two entries at index {index}"),
                _ => format!("two entries at index {index}"),
            },
            (Clause::ExecutedOnce, _) => format!("executed twice: {about}"),
            (Clause::NoAcknowledgedWriteIsLost, Fact::Acked { request, .. }) => {
                format!("lost acknowledged write: {}", self.request(request))
            }
            (Clause::ElectionNeedsQuorum, Fact::Elected { term }) => {
                format!("{node} was elected in term {term} without a quorum")
            }
            (Clause::OneConfiguration, _) => format!("{node} uses another configuration"),
            (Clause::QuorumsIntersect, _) => "two majorities without a node in common".to_owned(),
            (Clause::SnapshotIsApplied, Fact::Snapshot { index, .. }) => {
                format!("{node} has a wrong snapshot up to index {index}")
            }
            (Clause::ChosenValueStays, _) => format!("{node} replaced a committed entry"),
            (Clause::TermsNeverFall, _) => format!("the terms in the log of {node} fall"),
            (Clause::MatchedIsStored, Fact::Matched { follower, .. }) => {
                let follower = self.names.node(follower);
                format!("leader {node} counts an entry that {follower} has not stored")
            }
            (clause, _) => clause.name().to_owned(),
        }
    }

    /// Explains why the fact was refused.
    pub fn explain(&self, refusal: &Refusal) -> String {
        if let Some((_, explanation)) = self.describe_slot_refusal(refusal) {
            return explanation;
        }
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        match (refusal.contradiction, refusal.record.fact) {
            (Contradiction::Leader { .. }, Fact::Elected { term }) => format!(
                "{node} and {reporter} were both elected leader of term {term}: {node} at {time}, \
                 {reporter} at {now}."
            ),
            (Contradiction::Term { term, restarted, .. }, Fact::Elected { term: back }) => {
                format!(
                    "{reporter} was in term {term} at {time}{} and was elected leader of term \
                     {back} at {now}.",
                    restart_note(restarted)
                )
            }
            (Contradiction::Term { term, restarted, .. }, Fact::Term { term: back, .. }) => {
                format!(
                    "{reporter} was in term {term} at {time}{} and was in term {back} at {now}.",
                    restart_note(restarted)
                )
            }
            (Contradiction::Vote { vote, restarted, .. }, _) => {
                self.explain_vote(refusal, vote, restarted)
            }
            (Contradiction::Quorum { entry, holders, needed }, Fact::Committed { index }) => {
                let what = entry.map(|entry| format!(", {},", self.entry(&entry)));
                format!(
                    "{reporter} reported index {index}{} as committed at {now}, but {} can have it \
                     on disk: {} of {} nodes, and {needed} are needed.",
                    what.unwrap_or_default(),
                    self.names.only_nodes(holders),
                    holders.count_ones(),
                    self.nodes
                )
            }
            (Contradiction::Voters { .. } | Contradiction::Configuration { .. }, _)
            | (_, Fact::Configured { .. } | Fact::Snapshot { .. }) => self.explain_voters(refusal),
            (Contradiction::Index(before), Fact::Committed { index }) => {
                format!("{reporter} reported the commit index {index} at {now}, after {before}.")
            }
            (Contradiction::MissingRequest(last), Fact::Acked { request, .. }) => {
                self.explain_lost_write(refusal, request, last)
            }
            (_, Fact::Appended { index, entry }) => self.appended(refusal, index, &entry),
            (_, Fact::Applied { index, entry, .. }) => self.applied(refusal, index, &entry),
            (Contradiction::Committed { .. }, _) => self.committed(refusal),
            _ => self.explain_log_detail(refusal),
        }
    }

    /// Explains why a truncation by a leader, or its belief about a follower, was refused.
    fn explain_log_detail(&self, refusal: &Refusal) -> String {
        let Sides { reporter, now, .. } = self.names.sides(refusal);
        let fact = refusal.record.fact;
        match (refusal.contradiction, fact) {
            (Contradiction::Log { leads, last: before, .. }, Fact::Truncated { last }) => format!(
                "{reporter} removed all entries after index {last} at {now}, while it led term \
                 {leads}; its log had ended at {before}."
            ),
            (
                Contradiction::Unstored { entry, own_entry, last },
                Fact::Matched { follower, index },
            ) => {
                let follower = self.names.node(follower);
                let (what, has) = match (entry, own_entry) {
                    (Some(entry), Some(own_entry)) => {
                        let (what, own) = self.describe_distinct(&entry, &own_entry);
                        (what, format!("it has {own} there"))
                    }
                    (None, Some(own)) => {
                        ("its entry".to_owned(), format!("it has {} there", self.entry(&own)))
                    }
                    (_, None) => {
                        let what = entry.map_or("its entry".to_owned(), |entry| self.entry(&entry));
                        (what, format!("its log ends at {last}"))
                    }
                };
                format!(
                    "{reporter} counted {what} at index {index} as stored on {follower} at {now}, but \
                     {follower} has never made it durable; {has}."
                )
            }
            _ => self.explain_fallback(refusal),
        }
    }

    fn explain_vote(&self, refusal: &Refusal, vote: NodeId, restarted: bool) -> String {
        let Sides { reporter, now, time, .. } = self.names.sides(refusal);
        let (fact, vote) = (refusal.record.fact, self.names.node(vote));
        let (term, again) = match fact {
            Fact::Term { term, vote: Some(vote) } => {
                (term, format!("voted for {}", self.names.node(vote)))
            }
            Fact::Term { term, .. } => (term, "had no vote".to_owned()),
            Fact::Elected { term } => (term, "was elected by its own vote".to_owned()),
            Fact::VoteGranted { from, term, .. } => {
                let from = self.names.node(from);
                return format!(
                    "{vote} received the vote of {from} in term {term} at {time}, and {reporter} \
                     received its vote in the same term at {now}."
                );
            }
            _ => return self.explain_fallback(refusal),
        };
        format!(
            "{reporter} voted for {vote} in term {term} at {time}{} and {again} in the same term at \
             {now}.",
            restart_note(restarted)
        )
    }

    fn appended(&self, refusal: &Refusal, index: u64, new: &Entry) -> String {
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        let description = self.entry(new);
        match refusal.contradiction {
            Contradiction::Log { leads, last, entry: Some(old) } if old != *new => {
                let (old, new) = self.describe_distinct(&old, new);
                format!(
                    "{reporter} wrote {new} at index {index} at {now}, over {old}, while it led \
                     term {leads}; its log had ended at {last}."
                )
            }
            Contradiction::Log { leads, last, .. } => format!(
                "{reporter} wrote {description} at index {index} at {now} and removed all later \
                 entries, while it led term {leads}; its log had ended at {last}."
            ),
            Contradiction::Below(below) => format!(
                "{reporter} wrote an entry of term {} at index {index} at {now}, after one of term \
                 {} at index {}.",
                new.term,
                below.term,
                index - 1
            ),
            Contradiction::Index(last) => format!(
                "{reporter} wrote {description} at index {index} at {now}, but its log had ended \
                 at {last}."
            ),
            Contradiction::Durable { entry, .. } => {
                let (new, old) = self.describe_distinct(new, &entry);
                format!(
                    "{reporter} has {new} at index {index} of its log since {now}, where {node} \
                     had {old} of the same term {} at {time}.",
                    entry.term
                )
            }
            Contradiction::Predecessor { index: below, own_entry, other, .. } => {
                let (own_entry, other) = self.describe_distinct(&own_entry, &other);
                let both = if reporter == node {
                    format!("an earlier and the current log of {node}")
                } else {
                    format!("{reporter} and {node}")
                };
                let term = format!(" of term {}", new.term);
                format!(
                    "{both} both have {}{term} at index {index}, but below it, at index {below}, \
                     {reporter} has {own_entry} and {node} had {other}.",
                    description.trim_end_matches(&term)
                )
            }
            Contradiction::Committed { index: gone, entry: Some(old), .. } => {
                let (new, old) = self.describe_distinct(new, &old);
                let report = format!("which {node} had reported as committed at {time}");
                if gone == index {
                    format!(
                        "{reporter} wrote {new} at index {index} at {now} over {old}, {report}."
                    )
                } else {
                    format!(
                        "{reporter} wrote {new} at index {index} at {now} and removed all later \
                         entries, including {old} at index {gone}, {report}."
                    )
                }
            }
            _ => self.explain_fallback(refusal),
        }
    }

    fn applied(&self, refusal: &Refusal, index: u64, new: &Entry) -> String {
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        let description = self.entry(new);
        match (refusal.clause, refusal.contradiction) {
            (Clause::ExecutedOnce, Contradiction::Applied { index: first, .. }) => {
                format!(
                    "{description} was executed twice: {node} applied it at index {first} at \
                     {time}, and {reporter} applied it at index {index} at {now}."
                )
            }
            (_, Contradiction::Applied { entry, .. }) => {
                let (new, old) = self.describe_distinct(new, &entry);
                format!(
                    "{reporter} applied {new} at index {index} at {now}, where {node} had applied \
                     {old} at {time}."
                )
            }
            (_, Contradiction::Committed { entry: Some(entry), .. }) => {
                let (new, old) = self.describe_distinct(new, &entry);
                format!(
                    "{reporter} applied {new} at index {index} at {now}, where {node} had reported \
                     {old} as committed at {time}."
                )
            }
            (clause, Contradiction::Gap { .. }) => format!(
                "{reporter} applied {description} at index {index} at {now}, but {node} had {} at \
                 {time} without applying this one.",
                match clause {
                    Clause::AppliedInOrder => "applied a later entry",
                    _ => "reported a snapshot that covers the entry",
                }
            ),
            (Clause::OnlyCommittedIsApplied, Contradiction::Index(commit)) => format!(
                "{reporter} applied {description} at index {index} at {now}, when it knew of \
                 commits up to index {commit} only."
            ),
            (_, Contradiction::Index(before)) => format!(
                "{reporter} applied {description} at index {index} at {now}, but the next index to \
                 apply was {}.",
                before + 1
            ),
            _ => self.explain_fallback(refusal),
        }
    }

    /// Explains that a node lacks a committed entry, or has a different one in its place.
    fn committed(&self, refusal: &Refusal) -> String {
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        let fact = refusal.record.fact;
        let Contradiction::Committed { index, entry, own_entry, last, .. } = refusal.contradiction
        else {
            return self.explain_fallback(refusal);
        };
        let (what, own_entry) = match (entry, own_entry) {
            (Some(entry), Some(own_entry)) => {
                let (what, own_entry) = self.describe_distinct(&entry, &own_entry);
                (what, Some(own_entry))
            }
            (entry, _) => (entry.map_or("the entry".to_owned(), |entry| self.entry(&entry)), None),
        };
        let lost =
            format!("{what} at index {index}, which {node} had reported as committed at {time}");
        let has = match &own_entry {
            Some(own_entry) => format!("{reporter} has {own_entry} there"),
            None => format!("{reporter}'s log ends at {last}"),
        };
        match (fact, own_entry) {
            (Fact::Elected { term }, _) => {
                format!(
                    "{reporter} was elected leader of term {term} at {now} without {lost}; \
                         {has}."
                )
            }
            (Fact::Term { term, vote: Some(candidate) }, _) => format!(
                "{reporter} had stored {lost}, and restarted with a damaged disk. It voted for \
                 {0} in term {term} at {now}, though {0} lacks that entry.",
                self.names.node(candidate)
            ),
            (Fact::Truncated { .. }, _) => {
                format!(
                    "{reporter} removed all entries after index {last} at {now}, including {lost}."
                )
            }
            (Fact::Booted { .. }, _) => {
                format!(
                    "{reporter} came up at {now} without {lost}, after {reporter} had it on \
                         disk; {has}."
                )
            }
            (Fact::Committed { .. }, Some(own_entry)) => format!(
                "{reporter} reported {own_entry} as committed at index {index} at {now}, where \
                 {node} had reported {what} as committed at {time}."
            ),
            _ => self.explain_fallback(refusal),
        }
    }

    fn explain_lost_write(&self, refusal: &Refusal, request: RequestId, last: u64) -> String {
        let FactRecord { node, time, .. } = refusal.record;
        let Some(position) = self.position(request) else {
            return format!(
                "request {request} was acknowledged by {node} at {time}, but no node has applied \
                 it after all faults had ended; {last} entries were."
            );
        };
        let op = &self.history.operations[position].op;
        let there = self.last_write(S::part(op)).map_or_else(String::new, |(index, write)| {
            format!("; the last write applied there is {} at index {index}", self.request(write))
        });
        let client = request.client;
        format!(
            "{client}'s {op} was acknowledged by {node} at {time}, but no node has applied it \
             after all faults had ended{there}."
        )
    }

    /// The last effective write to a part of the object, such as a key, with its index.
    fn last_write(&self, part: Option<u64>) -> Option<(u64, RequestId)> {
        let effects = self.facts.iter().filter_map(|record| match record.fact {
            Fact::Applied { index, entry, effective: true } => Some((index, entry.request?)),
            _ => None,
        });
        let writes = effects.filter(|(_, request)| {
            self.position(*request).is_some_and(|position| {
                let op = &self.history.operations[position].op;
                !S::is_read(op)
                    && S::part(op) == part
                    && request.client != schism_history::ClientId::PROBE
            })
        });
        writes.max_by_key(|(index, _)| *index)
    }

    /// Describes a refusal without a text of its own, with the debug output of its data.
    fn explain_fallback(&self, refusal: &Refusal) -> String {
        let FactRecord { node, time, fact, .. } = refusal.record;
        format!(
            "{node} reported {fact:?} at {time}, which contradicts {:?}.",
            refusal.contradiction
        )
    }

    /// Explains why a fact about voters, a configuration or a snapshot was refused.
    pub fn explain_voters(&self, refusal: &Refusal) -> String {
        let Sides { reporter, now, node, time } = self.names.sides(refusal);
        let fact = refusal.record.fact;
        match (refusal.contradiction, fact) {
            (Contradiction::Voters { entry, holders, index: since, config }, fact) => {
                let what = match (fact, entry) {
                    (Fact::Committed { index }, Some(entry)) => {
                        format!("reported index {index}, {}, as committed", self.entry(&entry))
                    }
                    (Fact::Committed { index }, None) => {
                        format!("reported index {index} as committed")
                    }
                    (Fact::Elected { term }, _) => format!("was elected leader of term {term}"),
                    _ => return self.explain_fallback(refusal),
                };
                let elected = matches!(fact, Fact::Elected { .. });
                let did = if elected { "voted for it" } else { "it on disk" };
                let voters = NodeSet(holders & (config.voters.0 | config.outgoing.0));
                format!(
                    "{reporter} {what} at {now}, but of the voters {} can have {did}; since index \
                     {since}, a majority of {} is needed.",
                    self.names.only_nodes(voters.0),
                    self.names.voters(&config)
                )
            }
            (Contradiction::Configuration { index, config, first: Some(_) }, fact) => {
                let other = self.names.config(&config);
                match fact {
                    Fact::Configured { index: own_index, config } => format!(
                        "{reporter} reported at {now} that it uses {} since index {own_index}, but \
                         {node} had reported at {time} that it uses {other} since index {index}.",
                        self.names.config(&config)
                    ),
                    _ => format!(
                        "{reporter} applied an entry after index {index} at {now} without using \
                         {other}, which {node} uses since that index, as it reported at {time}."
                    ),
                }
            }
            (
                Contradiction::Configuration { index, config: old, first: None },
                Fact::Configured { index: new, config },
            ) => format!(
                "{reporter} went from {} (index {index}) to {} (index {new}) at {now}: a majority \
                 of the first and a majority of the second may have no node in common.",
                self.names.config(&old),
                self.names.config(&config)
            ),
            (against, Fact::Snapshot { index, term, digest }) => match against {
                Contradiction::Snapshot { term: other, digest: old, .. } => format!(
                    "{reporter} has a snapshot up to index {index}{} since {now}, where {node} had \
                     one{} at {time}.",
                    describe_snapshot(term, digest),
                    describe_snapshot(other, old)
                ),
                Contradiction::Applied { entry, .. } => format!(
                    "{reporter} has a snapshot up to index {index} of term {term} since {now}, \
                     where {node} had applied an entry of term {} at {time}.",
                    entry.term
                ),
                Contradiction::Index(applied) => format!(
                    "{reporter} has a snapshot up to index {index} since {now}, when it had \
                     applied entries up to {applied}, and no other node had such a snapshot."
                ),
                _ => self.explain_fallback(refusal),
            },
            _ => self.explain_fallback(refusal),
        }
    }
}

/// Describes a log entry by the operation that it carries: `put k1 5`.
pub fn describe_entry<S: Spec>(history: &History<S>, entry: &Entry) -> String {
    match entry.request {
        Some(request) => describe_request(history, request),
        None => format!("the protocol's own entry of term {}", entry.term),
    }
}

/// Describes a request by its operation. If another one has the same operation, the id of the
/// request is added: `put k1 5 (c0#1)`.
fn describe_request<S: Spec>(history: &History<S>, request: RequestId) -> String {
    let operations = &history.operations;
    let Some(operation) = operations.iter().find(|operation| operation.request == request) else {
        return format!("request {request}");
    };
    let text = operation.op.to_string();
    let is_same = |other: &&Operation<S>| other.op.to_string() == text;
    match operations.iter().filter(is_same).count() {
        1 => text,
        _ => format!("{text} ({request})"),
    }
}

/// The known parts of a snapshot: ` of term 2 with digest 5e`.
fn describe_snapshot(term: u64, digest: u64) -> String {
    let term = (term != Entry::UNKNOWN).then(|| format!(" of term {term}"));
    let digest = (digest != Entry::UNKNOWN).then(|| format!(" with digest {digest:x}"));
    term.into_iter().chain(digest).collect()
}

fn restart_note(restarted: bool) -> &'static str {
    if restarted { ", restarted," } else { "" }
}
