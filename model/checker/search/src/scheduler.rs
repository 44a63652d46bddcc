//! Decides which kind of case has each position in a search, and when it may begin.
//!
//! A seed must give the same cases on any number of threads. If no case depends on another, each can run at any time, and
//! its position decides its kind. In a *guided* search, earlier runs decide what comes next. A case then waits until the
//! search has learned from all runs up to some way before it, and from no later one.

use schism_core::campaign::Shard;
use std::ops::Range;

/// In a guided search, the runs of the last third may still go on, but at least and at most this many.
const LAG_MIN: u64 = 6;
const LAG_MAX: u64 = 96;
/// Other searches run at most this far ahead, because their results are kept until the search learns from them.
const AHEAD_MAX: u64 = 1_024;

/// Number of random cases between two small ones, once these are rare.
const RANDOM_IN_A_ROW: u64 = 3;

/// The kind of case at a position. Reports name a case by its `number`. Its `turn` counts only the random cases, and
/// decides how one is generated. Both count from 0, over all shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Slot {
    /// The small case with this index. After the last one, a walk takes its place; `turn` is that of the
    /// next random case.
    Small { number: u64, index: u64, turn: u64 },
    /// A walk or a plain case. A search that has time left repeats its numbers in further rounds, with other seeds.
    New { round: u64, number: u64, turn: u64 },
    /// A case that continues an earlier one: a branch, an ending, or a fault at a point that it has shown.
    Branch { number: u64, turn: u64 },
    /// A variation of a schedule in the corpus.
    Variation { number: u64 },
    /// A run before the first case. It has a position only if it has failed.
    Trial,
}

impl Slot {
    /// The number by which reports name the case.
    pub const fn number(self) -> Option<u64> {
        match self {
            Slot::Small { number, .. } | Slot::New { number, .. } | Slot::Branch { number, .. } => {
                Some(number)
            }
            Slot::Variation { .. } | Slot::Trial => None,
        }
    }

    /// The turn of a walk or a branch.
    pub const fn turn(self) -> Option<u64> {
        match self {
            Slot::New { turn, .. } | Slot::Branch { turn, .. } => Some(turn),
            Slot::Small { .. } | Slot::Variation { .. } | Slot::Trial => None,
        }
    }
}

/// How the small cases of a search alternate with the random ones. The default has no small cases.
#[derive(Clone, Copy, Default, Debug)]
pub struct Mix {
    /// The number of small cases before the first random one.
    pub head: u64,
    /// Until there have been `dense` small cases, `in_a_row` of them follow each random one. Later they are rare.
    pub dense: u64,
    pub in_a_row: u64,
    /// No more small cases exist. It may be an upper bound.
    pub total: u64,
}

impl Mix {
    /// The number of small cases among this number of first cases.
    pub fn small_among(self, cases: u64) -> u64 {
        let head = self.head.min(self.dense);
        let Some(later) = cases.checked_sub(head) else { return cases };
        let (rest, in_a_row) = (self.dense - head, self.in_a_row.max(1));
        match later.checked_sub(rest + rest.div_ceil(in_a_row)) {
            None => cases - later.div_ceil(in_a_row + 1),
            Some(later) => self.total.min(self.dense + later / (RANDOM_IN_A_ROW + 1)),
        }
    }

    /// The case with this number, if all random cases are walks.
    pub fn slot(self, round: u64, number: u64) -> Slot {
        let index = self.small_among(number);
        let turn = number - index;
        match self.small_among(number + 1) > index {
            true => Slot::Small { number, index, turn },
            false => Slot::New { round, number, turn },
        }
    }

    /// The number of cases until the end of the dense part.
    pub const fn dense_length(self) -> u64 {
        self.dense + self.dense.saturating_sub(self.head).div_ceil(self.in_a_row)
    }
}

/// The order of the cases of one shard.
#[derive(Clone, Debug)]
pub struct Slots {
    pub shard: Shard,
    /// The number of cases of all shards, without variations.
    pub limit: Option<u64>,
    /// The numbers of this shard's variations. They take turns with the other cases.
    pub variations: Range<u64>,
    pub has_rounds: bool,
    pub mix: Mix,
    /// Whether earlier runs decide the kinds of the cases after the head of the mix.
    pub is_guided: bool,
}

impl Slots {
    /// The number of this shard's cases without variations and further rounds.
    fn own_cases(&self) -> u64 {
        self.limit
            .map(|limit| self.shard.range(limit))
            .map_or(u64::MAX / 2, |own| own.end - own.start)
    }

    /// The number of positions before further rounds.
    pub fn count(&self) -> u64 {
        self.own_cases() + (self.variations.end - self.variations.start)
    }

    /// The slot at a position, unless the search is guided.
    pub fn at(&self, position: u64) -> Option<Slot> {
        let (own, variations) = (self.own_cases(), self.variations.end - self.variations.start);
        let (is_variation, index) = if position < 2 * own.min(variations) {
            (position % 2 == 1, position / 2)
        } else if variations > own && position < self.count() {
            (true, position - own)
        } else {
            (false, position - variations)
        };
        if is_variation {
            return Some(Slot::Variation { number: self.variations.start + index });
        }
        let round = index.checked_div(own).filter(|round| *round == 0 || self.has_rounds)?;
        let number = self.shard.case_at(self.limit, index % own)?;
        Some(match self.mix.slot(round, number) {
            // Later rounds go on with further small cases.
            Slot::Small { index, turn, .. } if round > 0 => {
                let in_round = self.mix.small_among(self.limit.unwrap_or(0));
                Slot::Small { number, index: index + round * in_round, turn }
            }
            slot => slot,
        })
    }
}

/// The answer to a worker that asks for a case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Turn {
    Run(u64),
    /// The remaining cases need runs that have not ended.
    Wait,
    Done,
}

/// Hands out the positions of a search in their order, and says when it learns from their runs.
pub struct Scheduler {
    slots: Slots,
    /// The numbers of positions that workers have taken, and that the search has learned from.
    taken: u64,
    learned: u64,
}

impl Scheduler {
    pub const fn new(slots: Slots) -> Scheduler {
        Scheduler { slots, taken: 0, learned: 0 }
    }

    /// The position whose run the search learns from next, if it is time for that.
    pub fn next_to_learn(&self) -> Option<u64> {
        let lag = match self.slots.is_guided {
            false => 0,
            true if self.taken < self.slots.mix.head => self.taken,
            true => (self.taken / 3).clamp(LAG_MIN, LAG_MAX),
        };
        Some(self.learned).filter(|position| position + lag < self.taken)
    }

    /// Notes that the search has learned from the position of [`Scheduler::next_to_learn`].
    pub const fn note_learned(&mut self) {
        self.learned += 1;
    }

    /// Whether the search has learned all that the next case depends on.
    pub fn is_ready(&self) -> bool {
        match self.slots.is_guided {
            true => self.next_to_learn().is_none(),
            false => self.taken < self.learned + AHEAD_MAX,
        }
    }

    /// Takes the next position, if it is below `end` and its case can begin.
    pub fn take(&mut self, end: u64) -> Turn {
        if self.taken >= end || self.slots.at(self.taken).is_none() {
            return Turn::Done;
        }
        if !self.is_ready() {
            return Turn::Wait;
        }
        self.taken += 1;
        Turn::Run(self.taken - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::seed::Seed;
    use std::collections::BTreeSet;

    fn slots(limit: u64, variations: Range<u64>) -> Slots {
        let (shard, mix) = (Shard::WHOLE, Mix::default());
        Slots { shard, limit: Some(limit), variations, has_rounds: false, mix, is_guided: false }
    }

    /// Runs a search whose cases end in a random order. Returns the number of runs that each case has learned from.
    fn knowledge_of_cases(slots: &Slots, workers: usize, seed: u64) -> Vec<u64> {
        let (mut scheduler, mut draws) = (Scheduler::new(slots.clone()), Seed(seed).draws());
        let (mut running, mut ended, mut knowledge) = (Vec::new(), BTreeSet::new(), Vec::new());
        loop {
            while scheduler.next_to_learn().is_some_and(|it| ended.contains(&it)) {
                scheduler.note_learned();
            }
            match (running.len() < workers).then(|| scheduler.take(u64::MAX)) {
                Some(Turn::Run(position)) => {
                    running.push(position);
                    knowledge.push(scheduler.learned);
                }
                Some(Turn::Done) if running.is_empty() => return knowledge,
                _ => assert!(
                    ended.insert(running.swap_remove(draws.below(running.len() as u64) as usize))
                ),
            }
        }
    }

    #[test]
    fn a_guided_case_knows_the_same_runs_on_any_number_of_threads() {
        let mix = Mix { head: 20, dense: 50, in_a_row: 3, total: u64::MAX };
        let slots = Slots { mix, is_guided: true, ..slots(400, 0..0) };
        let alone = knowledge_of_cases(&slots, 1, 0);
        for (seed, workers) in (0..12).zip([2, 5, 64].into_iter().cycle()) {
            assert_eq!(knowledge_of_cases(&slots, workers, seed), alone);
        }
        assert_eq!([19, 20, 60, 399].map(|position| alone[position]), [0, 14, 40, 303]);
    }

    #[test]
    fn small_cases_come_first_and_then_alternate_with_random_ones() {
        let order = |total| {
            let mix = Mix { head: 2, dense: 7, in_a_row: 3, total };
            let slots = Slots { mix, ..slots(17, 0..0) };
            let name = |slot| match slot {
                Slot::Small { index, .. } => format!("s{index}"),
                other => format!("r{}", other.turn().expect("it is random")),
            };
            (0..)
                .map_while(|position| slots.at(position))
                .map(name)
                .collect::<Vec<String>>()
                .join(" ")
        };
        assert_eq!(order(u64::MAX), "s0 s1 r0 s2 s3 s4 r1 s5 s6 r2 r3 r4 s7 r5 r6 r7 s8");
        assert_eq!(order(7), "s0 s1 r0 s2 s3 s4 r1 s5 s6 r2 r3 r4 r5 r6 r7 r8 r9");
    }

    #[test]
    fn variations_take_turns_with_the_other_cases_and_further_rounds_come_last() {
        let [new, variation] = [
            |number| Slot::New { round: 0, number, turn: number },
            |number| Slot::Variation { number },
        ];
        let all =
            |slots: Slots| (0..6).map_while(|position| slots.at(position)).collect::<Vec<Slot>>();
        assert_eq!(all(slots(3, 4..5)), [new(0), variation(4), new(1), new(2)]);
        let longer = all(Slots { has_rounds: true, ..slots(1, 0..3) });
        let rounds = [1, 2].map(|round| Slot::New { round, number: 0, turn: 0 });
        assert_eq!(
            longer,
            [&[new(0), variation(0), variation(1), variation(2)][..], &rounds].concat()
        );
    }
}
