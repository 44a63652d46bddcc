//! Follows the configurations that the nodes of one log report, to know who must take part at the end of a run.
//!
//! Some libraries use a configuration as soon as its entry is in the log. Another leader can overwrite that entry, and a
//! node that it would have added may never learn so.

use schism_reference::fact::{Config, Fact, FactRecord};

/// The reported configurations whose entries are committed, or can still be.
#[derive(Clone, Default, Debug)]
pub struct Configurations {
    /// By increasing index. Only the first can be known to be committed.
    candidates: Vec<Candidate>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct Candidate {
    index: u64,
    /// The term of its entry, if its node had not applied that yet.
    term: Option<u64>,
    config: Config,
}

impl Candidate {
    /// Whether a fact shows that its entry can never be committed. The terms in a log only grow.
    fn is_refuted_by(&self, fact: &Fact) -> bool {
        let (Some(term), Fact::Applied { index, entry, .. }) = (self.term, fact) else {
            return false;
        };
        (*index <= self.index && entry.term > term)
            || (*index >= self.index && (1..term).contains(&entry.term))
    }
}

/// The term of an entry that the node of the last fact has appended and not applied.
fn pending_term(facts: &[FactRecord], wanted: u64) -> Option<u64> {
    let node = facts.last()?.node;
    for record in facts.iter().rev().filter(|record| record.node == node) {
        match record.fact {
            Fact::Appended { index, entry } if index == wanted => {
                return Some(entry.term).filter(|term| *term > 0);
            }
            Fact::Applied { index, .. } if index >= wanted => break,
            Fact::Booted { .. } | Fact::Snapshot { .. } => break,
            _ => {}
        }
    }
    None
}

impl Configurations {
    /// The one with the highest index.
    #[must_use]
    pub fn newest(&self) -> Option<Config> {
        self.candidates.last().map(|it| it.config)
    }

    /// Takes the last of these facts. Returns whether the newest configuration may have changed.
    #[inline]
    pub fn observe(&mut self, facts: &[FactRecord]) -> bool {
        match facts.last().map(|record| &record.fact) {
            Some(&Fact::Configured { index, config }) => {
                let new = Candidate { index, term: pending_term(facts, index), config };
                let is_refuted = || facts.iter().any(|record| new.is_refuted_by(&record.fact));
                (new.term.is_none() || !is_refuted()) && self.add(new)
            }
            Some(fact @ Fact::Applied { .. }) => {
                let count = self.candidates.len();
                self.candidates.retain(|it| !it.is_refuted_by(fact));
                self.candidates.len() < count
            }
            _ => false,
        }
    }

    /// Returns whether it is the newest.
    fn add(&mut self, new: Candidate) -> bool {
        let is_outdated = |it: &Candidate| it.term.is_none() && it.index > new.index;
        if self.candidates.iter().any(is_outdated) {
            return false;
        }
        self.candidates.retain(|it| *it != new && (new.term.is_some() || it.index > new.index));
        let position = self.candidates.partition_point(|it| it.index <= new.index);
        self.candidates.insert(position, new);
        position + 1 == self.candidates.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::id::NodeId;
    use schism_history::time::Time;
    use schism_reference::fact::{Entry, NodeSet};

    #[test]
    fn a_configuration_ends_once_its_entry_cannot_be_committed() {
        let config = |voters| Config { voters: NodeSet(voters), ..Config::default() };
        let entry = |term| Entry { term, digest: 0, request: None };
        let append = |index, term| Fact::Appended { index, entry: entry(term) };
        let apply = |index, term| Fact::Applied { index, entry: entry(term), effective: true };
        let configure = |index, voters| Fact::Configured { index, config: config(voters) };
        let (mut known, mut facts) = (Configurations::default(), Vec::new());
        for (node, fact, voters) in [
            (1, configure(0, 7), 7),
            (1, append(3, 1), 7),
            (1, configure(3, 15), 15),
            (2, apply(1, 1), 15),
            (2, apply(2, 2), 7),
            // The new node has got the entry from the old leader.
            (4, append(3, 1), 7),
            (4, configure(3, 15), 7),
            (2, append(3, 2), 7),
            (2, configure(3, 3), 3),
            (2, apply(3, 2), 3),
            (2, apply(4, 3), 3),
            (3, configure(0, 7), 3),
        ] {
            let node = NodeId(node);
            facts.push(FactRecord { time: Time::ZERO, order: 0, node, incarnation: 0, fact });
            known.observe(&facts);
            assert_eq!(known.newest(), Some(config(voters)), "{facts:?}");
        }
    }
}
