//! Describes a cluster that makes no progress by its facts: which numbers grow, which stand still, and which
//! candidates are refused.

use super::describe::format_count;
use super::failure_context::FailureContext;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::internal::text::join_nodes;
use schism_history::time::Time;
use schism_reference::fact::{Entry, Fact, FactRecord, ProtocolMessage};
use std::collections::{BTreeMap, BTreeSet};

/// A counter, with its first and its last value.
type Change = (Counter, u64, u64);

/// The numbers that nodes report, in the order in which an entry passes them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Counter {
    Term,
    Log,
    Committed,
    Applied,
}

impl Counter {
    const fn name(self) -> &'static str {
        match self {
            Counter::Term => "the term",
            Counter::Log => "the last index",
            Counter::Committed => "the commit index",
            Counter::Applied => "the applied index",
        }
    }
}

/// The facts of the period in which the cluster was stuck.
#[derive(Default)]
struct Period {
    /// The value at its start, if one was reported by then, and the last one.
    values: BTreeMap<(Counter, NodeId), (Option<u64>, u64)>,
    /// The term of each node's last entry, if it is known.
    last_terms: BTreeMap<NodeId, u64>,
    /// For each candidate, the terms in which it was refused, and the voters.
    refusals: BTreeMap<NodeId, (BTreeSet<u64>, BTreeSet<NodeId>)>,
    has_election: bool,
}

impl Period {
    fn read(&mut self, record: &FactRecord, start: Time) {
        let (node, is_within) = (record.node, record.time >= start);
        let mut set = |counter, value| {
            let (first, last) = self.values.entry((counter, node)).or_default();
            *first = if is_within { *first } else { Some(value) };
            *last = value;
        };
        match record.fact {
            Fact::Term { term, .. } => set(Counter::Term, term),
            Fact::Committed { index } => set(Counter::Committed, index),
            Fact::Applied { index, .. } => set(Counter::Applied, index),
            Fact::Appended { index, entry } => {
                set(Counter::Log, index);
                self.last_terms.insert(node, entry.term);
            }
            // The node may not report its other numbers again.
            Fact::Booted { .. } | Fact::Truncated { .. } => {
                let is_boot = matches!(record.fact, Fact::Booted { .. });
                self.values.retain(|(counter, other), _| {
                    *other != node || (!is_boot && *counter != Counter::Log)
                });
                self.last_terms.remove(&node);
            }
            Fact::Elected { .. } => self.has_election |= is_within,
            Fact::Sent {
                to,
                term,
                message: ProtocolMessage::VoteResponse { granted: false, .. },
            } if is_within => {
                let (terms, voters) = self.refusals.entry(to).or_default();
                terms.insert(term);
                voters.insert(node);
            }
            _ => {}
        }
    }

    /// The numbers that have grown, or those that have not changed. Nodes with equal values share a phrase.
    fn describe_counters(&self, have_grown: bool) -> String {
        let mut groups: BTreeMap<(Counter, u64, u64), Vec<NodeId>> = BTreeMap::new();
        for ((counter, node), (first, last)) in &self.values {
            let is_wanted = |first: &u64| if have_grown { first < last } else { first == last };
            if let Some(first) = first.filter(is_wanted) {
                groups.entry((*counter, first, *last)).or_default().push(*node);
            }
        }
        let groups = Vec::from_iter(groups);
        let describe = |same: &[(Change, Vec<NodeId>)]| {
            let values = same.iter().map(|((_, first, last), nodes)| {
                let nodes = join_nodes(nodes.iter().copied());
                match have_grown {
                    true => format!("from {first} to {last} at {nodes}"),
                    false => format!("{last} at {nodes}"),
                }
            });
            format!("{} {}", same[0].0.0.name(), Vec::from_iter(values).join(", "))
        };
        Vec::from_iter(groups.chunk_by(|one, next| one.0.0 == next.0.0).map(describe)).join("; ")
    }

    fn describe_refusals(&self) -> String {
        let describe = |(node, (terms, voters)): (&NodeId, &(BTreeSet<u64>, BTreeSet<NodeId>))| {
            let term = self.last_terms.get(node).filter(|term| **term != Entry::UNKNOWN);
            let log = self.values.get(&(Counter::Log, *node)).zip(term);
            let log = log.map(|((_, last), term)| format!(" (last entry {last}, of term {term})"));
            let voters = join_nodes(voters.iter().copied());
            let terms = format_count(terms.len() as u64, "term");
            format!("{node}{} by {voters}, in {terms}", log.unwrap_or_default())
        };
        let refusals = self.refusals.iter().filter(|_| !self.has_election);
        Vec::from_iter(refusals.map(describe)).join("; ")
    }
}

/// The labels and texts for the second half of the time in which the cluster had to recover. Empty without facts.
pub(super) fn describe_stuck_log<N: Node>(
    context: &FailureContext<'_, N>,
) -> Vec<(&'static str, String)> {
    let (remarks, end) = (&context.trace.remarks, context.failure_time());
    let healed =
        remarks.ending.missed_claim.as_ref().map(|it| it.healed_at).or(remarks.ending.quiesced_at);
    let Some(healed) = healed else { return Vec::new() };
    // In the first half, the nodes restart and catch up.
    let (start, mut period) = (healed + end.since(healed) / 2, Period::default());
    for record in context.log.facts.iter().take_while(|record| record.time <= end) {
        period.read(record, start);
    }
    let texts = [
        ("grows", period.describe_counters(true)),
        ("unchanged", period.describe_counters(false)),
        ("refused", period.describe_refusals()),
    ];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    texts.map(|(label, text)| (label, format!("since {start}: {text}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(facts: &[(u64, u32, Fact)]) -> Period {
        let mut period = Period::default();
        for (ms, node, fact) in facts.iter().copied() {
            let (time, node) = (Time::millis(ms), NodeId(node));
            period
                .read(&FactRecord { time, order: 0, node, incarnation: 0, fact }, Time::millis(10));
        }
        period
    }

    fn appended(index: u64) -> Fact {
        Fact::Appended { index, entry: Entry { term: 2, digest: 0, request: None } }
    }

    #[test]
    fn a_log_grows_while_the_commit_index_stands_still() {
        let commit = || Fact::Committed { index: 4 };
        let boot = Fact::Booted { applied: 0, log_last: 9 };
        let period = period(&[
            (1, 1, appended(5)),
            (1, 1, commit()),
            (1, 2, commit()),
            (1, 3, commit()),
            (11, 1, appended(9)),
            (12, 3, boot),
        ]);
        assert_eq!(period.describe_counters(true), "the last index from 5 to 9 at n1");
        assert_eq!(period.describe_counters(false), "the commit index 4 at n1 and n2");
    }

    #[test]
    fn refusals_count_only_if_no_node_is_elected() {
        let message = ProtocolMessage::VoteResponse { granted: false, commit: 0, commit_term: 0 };
        let refusal = |term| Fact::Sent { to: NodeId(1), term, message };
        let mut facts = vec![(1, 1, appended(5)), (11, 2, refusal(3)), (12, 3, refusal(4))];
        let expected = "n1 (last entry 5, of term 2) by n2 and n3, in 2 terms";
        assert_eq!(period(&facts).describe_refusals(), expected);
        facts.push((13, 2, Fact::Elected { term: 5 }));
        assert_eq!(period(&facts).describe_refusals(), "");
    }
}
