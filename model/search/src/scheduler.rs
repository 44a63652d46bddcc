//! Decides which kind of case has each position in a search, and when it may begin.
//!
//! A seed must give the same cases on any number of threads. A small case, a walk or a variation depends on no other case,
//! so it can run at any time. A *branch* continues an earlier case at a place that a run has shown. So it waits until
//! the search has learned from all walks before it, and from the branches some way before it. Workers run later walks
//! meanwhile. If the search goes on after failures, a walk also waits for an earlier branch, and avoids the same faults.

use schism_core::campaign::Shard;
use std::ops::Range;

/// The number of cases in a block. It has walks first, and then branches.
pub const BLOCK: u64 = 6;
/// A branch learns from the branches in the first quarter of the search so far, and from all that are further back than this.
const LAG_MAX: u64 = 64;
/// A walk gets the hub that the first case of its batch has shown, if it is at least this far from that case.
const HUB_LAG: u64 = 16;
/// Walks run at most this far ahead, because their results are kept until the search learns from them.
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
    /// A walk. A search that has time left repeats its numbers in further rounds, with other seeds.
    New { round: u64, number: u64, turn: u64 },
    /// A case that continues an earlier one.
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
    /// The number of branches in a block.
    pub branches: u64,
    /// The number of cases in a row whose clusters start from one seed, if their hub is to be found.
    pub batch: Option<u64>,
    /// Whether cases can follow a failure, and should [avoid](super::avoidance) it.
    pub avoids_failures: bool,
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
            Slot::New { turn, .. } if position > 0 && turn % BLOCK + self.branches >= BLOCK => {
                Slot::Branch { number, turn }
            }
            slot => slot,
        })
    }

    /// The number of walks before the case with this turn.
    pub fn walks_before(&self, turn: u64) -> u64 {
        let in_block = BLOCK - self.branches;
        turn / BLOCK * in_block + (turn % BLOCK).min(in_block)
    }

    /// The first position of the batch of the random case at this one. That of the shard's first batch is 0.
    pub fn first_of_batch(&self, position: u64) -> Option<u64> {
        let batch_at = |position| Some(self.at(position)?.turn()? / BLOCK * BLOCK / self.batch?);
        let (batch, mut first) = (batch_at(position)?, position);
        for earlier in (0..position).rev() {
            match batch_at(earlier) {
                Some(other) if other != batch => return Some(first),
                Some(_) => first = earlier,
                None => {}
            }
        }
        Some(0)
    }

    /// The position whose run shows the hub for the walk at this one. A trial stands for the position 0.
    pub fn hub_source(&self, position: u64) -> Option<u64> {
        self.first_of_batch(position).filter(|first| *first == 0 || first + HUB_LAG <= position)
    }

    /// The walk at this position avoids what the search knew at the last branch before the returned one.
    pub fn avoidance_source(&self, position: u64) -> u64 {
        let lag = (position / 4).clamp(BLOCK, 2 * LAG_MAX);
        if self.avoids_failures { position.saturating_sub(lag) } else { 0 }
    }

    /// The next position from this one on that has a branch, or that has another case.
    fn next(&self, from: u64, is_branch: bool) -> Option<u64> {
        let slots = (from..).map_while(|position| Some((position, self.at(position)?)));
        let mut slots = slots.take_while(|_| !is_branch || self.branches > 0);
        slots
            .find(|(_, slot)| matches!(slot, Slot::Branch { .. }) == is_branch)
            .map(|(position, _)| position)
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

/// Hands out the positions of a search, and says in which order it learns from their runs.
pub struct Scheduler {
    slots: Slots,
    /// The first positions that no worker has taken.
    next_walk: Option<u64>,
    next_branch: Option<u64>,
    /// The first positions that the search has not learned from.
    unlearned_walk: Option<u64>,
    unlearned_branch: Option<u64>,
}

impl Scheduler {
    pub fn new(slots: Slots) -> Scheduler {
        let [walk, branch] = [false, true].map(|is_branch| slots.next(0, is_branch));
        Scheduler {
            slots,
            next_walk: walk,
            next_branch: branch,
            unlearned_walk: walk,
            unlearned_branch: branch,
        }
    }

    /// The position whose run the search must learn from before it plans the next branch.
    pub fn next_to_learn(&self) -> Option<u64> {
        let next = self.next_branch.unwrap_or(u64::MAX);
        let lag = (next - next / 4).min(LAG_MAX);
        let walk = self.unlearned_walk.filter(|position| *position < next);
        walk.or(self.unlearned_branch.filter(|position| position + lag < next))
    }

    /// Notes that the search has learned from the position of [`Scheduler::next_to_learn`].
    pub fn note_learned(&mut self, position: u64) {
        if self.unlearned_walk == Some(position) {
            self.unlearned_walk = self.slots.next(position + 1, false);
        } else {
            self.unlearned_branch = self.slots.next(position + 1, true);
        }
    }

    /// Takes the first position below `end` whose case can begin. `has_ended` says whether a hub is known.
    pub fn take(&mut self, end: u64, has_ended: impl Fn(u64) -> bool) -> Turn {
        let [walk, branch] =
            [self.next_walk, self.next_branch].map(|next| next.filter(|next| *next < end));
        if let Some(position) = branch.filter(|_| self.next_to_learn().is_none()) {
            self.next_branch = self.slots.next(position + 1, true);
            return Turn::Run(position);
        }
        let can_begin = |position: &u64| {
            self.unlearned_walk.is_none_or(|first| *position < first + AHEAD_MAX)
                && self.next_branch.is_none_or(|it| it >= self.slots.avoidance_source(*position))
                && self.slots.hub_source(*position).is_none_or(&has_ended)
        };
        match walk.filter(can_begin) {
            Some(position) => {
                self.next_walk = self.slots.next(position + 1, false);
                Turn::Run(position)
            }
            None if walk.or(branch).is_some() => Turn::Wait,
            None => Turn::Done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::seed::Seed;
    use std::collections::{BTreeMap, BTreeSet};

    fn slots(limit: u64, variations: Range<u64>, branches: u64) -> Slots {
        let batch = (branches > 0).then_some(64);
        Slots {
            shard: Shard::WHOLE,
            limit: Some(limit),
            variations,
            has_rounds: false,
            mix: Mix::default(),
            branches,
            batch,
            avoids_failures: branches == 4,
        }
    }

    /// Runs a search whose cases end in a random order. Returns the runs that each branch has learned from.
    fn knowledge_of_branches(slots: &Slots, workers: usize, seed: u64) -> BTreeMap<u64, Vec<u64>> {
        let (mut scheduler, mut draws) = (Scheduler::new(slots.clone()), Seed(seed).draws());
        let (mut running, mut ended, mut learned) = (Vec::new(), BTreeSet::new(), Vec::new());
        let mut knowledge = BTreeMap::new();
        loop {
            while let Some(position) = scheduler.next_to_learn().filter(|it| ended.contains(it)) {
                scheduler.note_learned(position);
                learned.push(position);
            }
            let has_ended = |position| position == 0 || ended.contains(&position);
            match (running.len() < workers).then(|| scheduler.take(u64::MAX, has_ended)) {
                Some(Turn::Run(position)) => {
                    running.push(position);
                    if matches!(slots.at(position), Some(Slot::Branch { .. })) {
                        knowledge.insert(position, learned.clone());
                    }
                }
                Some(Turn::Done) if running.is_empty() => break,
                _ => assert!(
                    ended.insert(running.swap_remove(draws.below(running.len() as u64) as usize))
                ),
            }
        }
        assert_eq!([ended.len(), learned.len()], [slots.count() as usize; 2]);
        knowledge
    }

    #[test]
    fn a_branch_knows_the_same_runs_on_any_number_of_threads() {
        let shard = "2/3".parse().expect("it is a shard");
        let mix = Mix { head: 20, dense: 50, in_a_row: 3, total: u64::MAX };
        for slots in [Slots { mix, ..slots(300, 0..0, 3) }, Slots { shard, ..slots(200, 0..0, 4) }]
        {
            let alone = knowledge_of_branches(&slots, 1, 0);
            for (seed, workers) in (0..12).zip([2, 5, 64].into_iter().cycle()) {
                assert_eq!(knowledge_of_branches(&slots, workers, seed), alone);
            }
        }
        let alone = knowledge_of_branches(&slots(20, 0..0, 3), 1, 0);
        assert_eq!(alone[&9], [0, 1, 2, 6, 7, 8]);
        assert_eq!(alone[&17], [0, 1, 2, 6, 7, 8, 12, 13, 14, 3]);
    }

    #[test]
    fn small_cases_come_first_and_then_alternate_with_random_ones() {
        let order = |total| {
            let mix = Mix { head: 2, dense: 7, in_a_row: 3, total };
            let slots = Slots { mix, ..slots(17, 0..0, 0) };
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
        assert_eq!(all(slots(3, 4..5, 0)), [new(0), variation(4), new(1), new(2)]);
        let longer = all(Slots { has_rounds: true, ..slots(1, 0..3, 0) });
        let rounds = [1, 2].map(|round| Slot::New { round, number: 0, turn: 0 });
        assert_eq!(
            longer,
            [&[new(0), variation(0), variation(1), variation(2)][..], &rounds].concat()
        );
    }
}
