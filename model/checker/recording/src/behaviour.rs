//! Records which behaviours the nodes showed in a run, and estimates from all runs of a hunt how
//! much is still unseen.
//!
//! A *reaction* is what a node did in one event: its role afterwards, how many messages it sent,
//! how it answered clients, and which kinds of fact it reported. A *behaviour* is a pair of
//! successive reactions of one node. Terms, indexes, values and times don't count, so two runs that
//! differ only in numbers show the same behaviours.
//!
//! If many cases of a hunt did something that no other case did, the next case is likely to do
//! something new as well. This is the Good-Turing estimate; Böhme applies it to fuzzing ("STADS:
//! Software Testing as Species Discovery", TOSEM 2018).

pub use super::account::UndecidedCase;
pub use super::account::{Account, Control, ControlResult, Entry, Scope, Topic};
pub use crate::injection_point::{LevelCoverage, SmallCaseCoverage};
use crate::landmark::LandmarkRecorder;
pub use crate::sighting::{CodeArea, CodeReach};
use crate::trace::Trace;
use schism_core::node::{Node, Role};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::hasher::StableHasher;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

/// Number of different behaviours that can be told apart. A hunt sees a few thousand of them.
const BEHAVIOURS: usize = 1 << 16;

/// The behaviours of one run.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct BehaviourSet {
    bitmap: Vec<u64>,
}

impl BehaviourSet {
    #[inline]
    fn insert(&mut self, behaviour: u64) {
        if self.bitmap.is_empty() {
            self.bitmap = vec![0; BEHAVIOURS / 64];
        }
        let index = behaviour as usize % BEHAVIOURS;
        self.bitmap[index / 64] |= 1 << (index % 64);
    }

    /// Adds the behaviours of another run, and returns the number of new ones.
    pub fn add(&mut self, other: &BehaviourSet) -> u64 {
        self.bitmap.resize(BEHAVIOURS / 64, 0);
        let words = self.bitmap.iter_mut().zip(&other.bitmap);
        let new = words.map(|(known, other)| other & !std::mem::replace(known, *known | other));
        new.map(|bits| u64::from(bits.count_ones())).sum()
    }

    fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        let bits = |(word, bits): (usize, &u64)| {
            let mut bits = *bits;
            std::iter::from_fn(move || {
                let bit = bits.trailing_zeros() as usize;
                // Clears the lowest bit.
                bits &= bits.checked_sub(1)?;
                Some(word * 64 + bit)
            })
        };
        self.bitmap.iter().enumerate().flat_map(bits)
    }
}

/// Collects the behaviours of a run while it is simulated.
#[derive(Default)]
pub struct BehaviourRecorder {
    behaviours: BehaviourSet,
    /// `None` unless the generator watches the run.
    pub landmarks: Option<Box<LandmarkRecorder>>,
    /// Digest of the last reaction of each node.
    last_reactions: Vec<u64>,
    /// Number of messages and facts of the run before the current event.
    sent: u64,
    facts: usize,
    /// The kinds of answer to clients during the current event.
    answers: u64,
}

impl BehaviourRecorder {
    pub fn new(nodes: u32) -> BehaviourRecorder {
        BehaviourRecorder { last_reactions: vec![0; nodes as usize], ..Default::default() }
    }

    /// Notes an answer to a client.
    pub const fn answered<Ret>(&mut self, outcome: &Outcome<Ret>) {
        self.answers |= match outcome {
            Outcome::Ok(_) => 1,
            Outcome::Refused => 2,
            Outcome::Unknown => 4,
        };
    }

    /// Notes these numbers of writes and syncs.
    #[inline]
    pub fn used_disk(&mut self, writes: u64, syncs: u64) {
        if let Some(recorder) = &mut self.landmarks {
            recorder.writes += writes;
            recorder.syncs += syncs;
        }
    }

    /// Ends an event of a node. `trace` is the record of the run so far.
    #[inline]
    pub fn end_event<N: Node>(&mut self, node: NodeId, role: Role, trace: &Trace<N>) {
        let (sent, facts) = (trace.counts.sent, &trace.facts);
        let new_facts = facts[self.facts..].iter().filter(|record| !record.fact.is_detail());
        let fact_kinds = new_facts.fold(0, |kinds, record| {
            let mut hasher = StableHasher::new(0);
            discriminant(&record.fact).hash(&mut hasher);
            kinds | 1_u64 << (hasher.finish() % 64)
        });
        let mut reaction = StableHasher::new(self.answers);
        reaction.write_word(fact_kinds);
        reaction.write_word((sent - self.sent).min(2));
        reaction.write_word(role.name.len() as u64);
        let reaction = reaction.finish();
        if let Some(recorder) = &mut self.landmarks {
            recorder.end_event(node, role.name, reaction);
        }
        let previous = std::mem::replace(&mut self.last_reactions[node.index()], reaction);
        if previous != reaction {
            self.behaviours.insert(previous.rotate_left(1) ^ reaction);
        }
        (self.sent, self.facts, self.answers) = (sent, facts.len(), 0);
    }

    pub fn finish(self) -> BehaviourSet {
        self.behaviours
    }
}

/// The behaviours that the cases of a hunt showed.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct BehaviourTally {
    sightings: Vec<Sightings>,
    /// Set if the nodes are programs whose code was watched.
    pub code: Option<CodeReach>,
    /// The same for each of their shared libraries under test.
    pub libraries: Vec<CodeReach>,
}

/// The cases that showed a behaviour.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Sightings {
    /// Number of these cases.
    cases: u64,
    /// The first of them; 0 if there are none.
    first: u64,
}

impl BehaviourTally {
    /// Adds the behaviours of a case. Each case is added once.
    pub fn add_case(&mut self, case: u64, behaviours: &BehaviourSet) {
        self.sightings.resize(BEHAVIOURS, Sightings::default());
        for behaviour in behaviours.iter() {
            self.sightings[behaviour].add(Sightings { cases: 1, first: case });
        }
    }

    /// Adds the behaviours of other cases.
    pub fn add(&mut self, other: &BehaviourTally) {
        self.code = self.code.take().or_else(|| other.code.clone());
        if self.libraries.is_empty() {
            self.libraries.clone_from(&other.libraries);
        }
        if self.sightings.is_empty() {
            self.sightings.clone_from(&other.sightings);
            return;
        }
        for (known, other) in self.sightings.iter_mut().zip(&other.sightings) {
            known.add(*other);
        }
    }

    /// The number of cases that did something that no other case did.
    #[must_use]
    pub fn unique_cases(&self) -> u64 {
        let unique = self.sightings.iter().filter(|seen| seen.cases == 1);
        unique.map(|seen| seen.first).collect::<BTreeSet<_>>().len() as u64
    }

    /// At most `max` cases that together show the rarest behaviours, the rarest first.
    #[must_use]
    pub fn unusual_cases(&self, max: usize) -> Vec<u64> {
        let mut seen: Vec<Sightings> =
            self.sightings.iter().filter(|seen| seen.cases > 0).copied().collect();
        seen.sort_by_key(|seen| (seen.cases, seen.first));
        let mut added = BTreeSet::new();
        let cases = seen.into_iter().map(|seen| seen.first).filter(|case| added.insert(*case));
        cases.take(max).collect()
    }
}

impl Sightings {
    fn add(&mut self, other: Sightings) {
        if self.cases == 0 || other.cases > 0 && other.first < self.first {
            self.first = other.first;
        }
        self.cases += other.cases;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(behaviours: &[u64]) -> BehaviourSet {
        let mut set = BehaviourSet::default();
        behaviours.iter().for_each(|behaviour| set.insert(*behaviour));
        set
    }

    #[test]
    fn cases_with_rare_behaviours_are_unusual() {
        let cases = [set(&[1, 2]), set(&[2, 63, 64, 65_535]), set(&[1, 2]), set(&[7])];
        let mut all = BehaviourTally::default();
        // Two workers ran two cases each.
        for numbers in [[0, 1], [2, 3]] {
            let mut worker = BehaviourTally::default();
            for case in numbers {
                worker.add_case(case, &cases[case as usize]);
            }
            all.add(&worker);
        }
        assert_eq!(all.unique_cases(), 2);
        assert_eq!(all.unusual_cases(1), [1]);
        assert_eq!(all.unusual_cases(9), [1, 3, 0]);
    }
}
