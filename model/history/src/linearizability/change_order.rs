//! Checks objects whose answers reveal the order of all changes, such as the revisions of etcd, the
//! offsets of a log, or the length of a list that was read.
//!
//! Such answers leave only one order, in which two things can be wrong: an operation comes after
//! another that was called only later, or an answer differs from what the order leads to. A search
//! is only needed for changes without an answer: each may be one of the changes whose number no
//! answer reported (a *gap*).

use super::decide::{PartDecision, WantedResult};
use super::parts::CheckedOp;
use super::search::Decision;
use crate::spec::Spec;
use crate::spec::access::Hinted;
use crate::spec::access::{ChangePosition, ChangePositions, OpAndAnswer};

/// The operations of a part with their positions. The change with number `n` has the position `2n -
/// 1`. An operation that changes nothing and comes right after that change has the position `2n`.
struct ChangeOrder<'p, 'a, S: Spec> {
    part: &'p [CheckedOp<'a, S>],
    /// The position of each operation as far as the answers show it: exactly, as a range, or not at
    /// all.
    shown: &'p ChangePositions,
    /// The position that each operation gets, or `None` if it has none yet.
    positions: Vec<Option<u64>>,
    /// The lowest position that each operation can have, since it comes after all that had returned
    /// before its call.
    lowest_positions: Vec<u64>,
    /// The numbers of changes that no answer reported.
    gaps: Vec<u64>,
}

/// Decides about a part by the positions of its operations. `None` if the answers do not show
/// positions, or if the budget ran out.
pub(super) fn decide<S: Spec>(
    part: &[CheckedOp<'_, S>],
    wanted: WantedResult,
    budget: &mut u64,
) -> Option<PartDecision<S::State>> {
    let shown = shown_positions(part)?;
    let mut order = ChangeOrder::new(part, &shown);
    if !order.find_gaps() || order.find_misplaced().is_some() {
        return Some(PartDecision::from_decision(Decision::Refuted));
    }
    let fillers = if shown.explain_all_answers {
        order.fill_gaps()
    } else {
        let before = *budget;
        let fillers = order.search_gap_fillers(budget);
        crate::internal::allowance::count(before - *budget);
        fillers
    };
    Some(match fillers {
        Ok(None) => PartDecision::from_decision(Decision::Refuted),
        Err(BudgetSpent) => return None,
        Ok(Some(fillers)) => {
            let wanted = wanted == WantedResult::Order;
            let order = if wanted { order.full_order(&fillers) } else { Vec::new() };
            PartDecision::from_order(S::init(), order)
        }
    })
}

/// Whether the answers show the positions of these operations.
pub(super) fn is_supported<S: Spec>(part: &[CheckedOp<'_, S>]) -> bool {
    shown_positions(part).is_some()
}

/// Finds two operations whose positions contradict real time: the first had returned before the
/// second was called, but comes after it in the order of changes. The flag is true if these two
/// answers alone show the positions, so that no other operation is needed.
pub(super) fn conflicting_pair<S: Spec>(part: &[CheckedOp<'_, S>]) -> Option<([usize; 2], bool)> {
    let shown = shown_positions(part)?;
    let mut order = ChangeOrder::new(part, &shown);
    let (late, early) = if order.find_gaps() { order.find_misplaced()? } else { return None };
    let pair = [early?, late];
    let shown_by_pair = shown_positions(&pair.map(|at| part[at]));
    let is_same =
        |by_pair: ChangePositions| by_pair.positions == pair.map(|at| shown.positions[at]);
    Some((pair, shown_by_pair.is_some_and(is_same)))
}

/// The positions that the answers show; `None` if they show none.
fn shown_positions<S: Spec>(part: &[CheckedOp<'_, S>]) -> Option<ChangePositions> {
    let mut ops: Vec<OpAndAnswer<'_, S::Op, S::Ret>> = Vec::with_capacity(part.len());
    for operation in part {
        ops.push((operation.op, operation.known_answer()?));
    }
    S::change_positions(&ops)
}

/// The budget ran out.
struct BudgetSpent;

impl<'p, 'a, S: Spec> ChangeOrder<'p, 'a, S> {
    fn new(part: &'p [CheckedOp<'a, S>], shown: &'p ChangePositions) -> ChangeOrder<'p, 'a, S> {
        let (positions, lowest_positions) = (vec![None; part.len()], vec![0; part.len()]);
        ChangeOrder { part, shown, positions, lowest_positions, gaps: Vec::new() }
    }

    /// Finds the gaps. Returns false if two changes have the same number, or if there are more gaps
    /// than operations that could fill them.
    fn find_gaps(&mut self) -> bool {
        let mut numbers = Vec::new();
        let (mut last, mut fillers) = (0, 0);
        for shown in &self.shown.positions {
            match *shown {
                ChangePosition::Change(number) => numbers.push(number),
                ChangePosition::Between(low, _) => last = last.max(low),
                ChangePosition::Anywhere => fillers += 1,
                ChangePosition::AfterNumbered | ChangePosition::Irrelevant => {}
            }
        }
        numbers.sort_unstable();
        last = last.max(numbers.last().copied().unwrap_or(0));
        let unique = numbers.windows(2).all(|pair| pair[0] < pair[1]);
        if !unique || numbers.first() == Some(&0) || last - numbers.len() as u64 > fillers {
            return false;
        }
        let mut next = 1;
        for number in numbers.into_iter().chain([last + 1]) {
            self.gaps.extend(next..number);
            next = number + 1;
        }
        for (position, shown) in self.positions.iter_mut().zip(&self.shown.positions) {
            *position = match *shown {
                ChangePosition::Change(number) => Some(2 * number - 1),
                ChangePosition::AfterNumbered => Some(2 * last + 1),
                _ => None,
            };
        }
        true
    }

    /// Goes through calls and returns in the order of time and finds the lowest position of each
    /// operation: after all that had returned before its call. An operation that changed nothing
    /// gets the lowest position that its answer allows. Returns the first operation that has no
    /// possible position, and the one with the highest position among those that had returned
    /// before its call.
    fn find_misplaced(&mut self) -> Option<(usize, Option<usize>)> {
        let numbered = (0..).zip(self.part);
        let mut returns: Vec<(u64, u32)> = numbered
            .filter(|(_, operation)| operation.is_closed())
            .map(|(at, operation)| (operation.ret, at))
            .collect();
        returns.sort_unstable();
        let mut returns = returns.into_iter().peekable();
        let (mut highest, mut highest_op) = (0, None);
        for (at, operation) in self.part.iter().enumerate() {
            while let Some((_, returned)) = returns.next_if(|(ret, _)| *ret < operation.call) {
                let position = self.positions[returned as usize].unwrap_or(0);
                if position > highest {
                    (highest, highest_op) = (position, Some(returned as usize));
                }
            }
            self.lowest_positions[at] = highest;
            let fits = match self.shown.positions[at] {
                ChangePosition::Change(number) => highest < 2 * number - 1,
                ChangePosition::AfterNumbered => {
                    self.positions[at].is_some_and(|last| highest <= last)
                }
                ChangePosition::Between(low, high) => {
                    let after = low.max(highest.div_ceil(2));
                    self.positions[at] = Some(2 * after);
                    after <= high
                }
                ChangePosition::Anywhere | ChangePosition::Irrelevant => true,
            };
            if !fits {
                return Some((at, highest_op));
            }
        }
        None
    }

    /// Fills each gap with any operation that was called early enough. This is sufficient if no
    /// answer depends on the choice.
    fn fill_gaps(&self) -> Result<Option<Vec<usize>>, BudgetSpent> {
        let mut free: Vec<usize> = self.fillers().collect();
        free.sort_unstable_by_key(|at| self.lowest_positions[*at]);
        let early = |(gap, at): (&u64, &usize)| self.lowest_positions[*at] < 2 * gap - 1;
        let fits = free.len() >= self.gaps.len() && self.gaps.iter().zip(&free).all(early);
        free.truncate(self.gaps.len());
        Ok(fits.then_some(free))
    }

    /// The operations that may fill a gap.
    fn fillers(&self) -> impl Iterator<Item = usize> {
        let positions = self.shown.positions.iter().enumerate();
        positions.filter(|(_, shown)| **shown == ChangePosition::Anywhere).map(|(at, _)| at)
    }

    /// The operations with a position, sorted by it.
    fn in_order(&self) -> Vec<(u64, usize)> {
        let positions = self.positions.iter().enumerate();
        let mut order: Vec<(u64, usize)> =
            positions.filter_map(|(at, position)| Some(((*position)?, at))).collect();
        order.sort_unstable();
        order
    }

    fn full_order(&self, fillers: &[usize]) -> Vec<usize> {
        let mut order = self.in_order();
        order.extend(self.gaps.iter().zip(fillers).map(|(gap, at)| (2 * gap - 1, *at)));
        order.sort_unstable();
        order.into_iter().map(|(_, at)| at).collect()
    }

    /// Finds an operation for each gap such that all answers are right. It tries the candidates for
    /// a gap one after the other, and goes back if an answer before the next gap is wrong.
    fn search_gap_fillers(&self, budget: &mut u64) -> Result<Option<Vec<usize>>, BudgetSpent> {
        let placed = self.in_order();
        let fillers: Vec<usize> = self.fillers().collect();
        // For each gap, the number of operations with a position before it.
        let end = |gap: &u64| placed.partition_point(|(position, _)| *position < 2 * gap - 1);
        let mut ends: Vec<usize> = self.gaps.iter().map(end).collect();
        ends.push(placed.len());
        let mut tried: Vec<Vec<(Vec<usize>, S::State)>> = vec![Vec::new(); ends.len()];
        let mut state = S::init();
        if !self.replay(&mut state, &placed[..ends[0]], budget)? {
            return Ok(None);
        }
        // The state before each gap, and the next candidate to try for it.
        let mut path: Vec<(S::State, usize)> = vec![(state, 0)];
        let mut used: Vec<usize> = Vec::new();
        while used.len() < self.gaps.len() {
            let depth = used.len();
            let Some((before, next)) = path.last_mut() else { return Ok(None) };
            let Some(&filler) = fillers.get(*next) else {
                path.pop();
                used.pop();
                continue;
            };
            *next += 1;
            // Skip this operation if an equal one that can come as early was already tried for this
            // gap.
            let is_equal = |other: &usize| {
                !used.contains(other)
                    && self.part[*other].op == self.part[filler].op
                    && self.lowest_positions[*other] <= self.lowest_positions[filler]
            };
            if used.contains(&filler)
                || fillers[..*next - 1].iter().any(is_equal)
                || self.lowest_positions[filler] >= 2 * self.gaps[depth] - 1
            {
                continue;
            }
            let mut after = before.clone();
            *budget = budget.checked_sub(1).ok_or(BudgetSpent)?;
            S::apply(&mut after, self.part[filler].op);
            let changes = after != *before;
            let segment = &placed[ends[depth]..ends[depth + 1]];
            if !changes || !self.replay(&mut after, segment, budget)? {
                continue;
            }
            used.push(filler);
            let mut used_sorted = used.clone();
            used_sorted.sort_unstable();
            let configuration = (used_sorted, after.clone());
            if tried[depth].contains(&configuration) {
                used.pop();
                continue;
            }
            tried[depth].push(configuration);
            path.push((after, 0));
        }
        Ok(Some(used))
    }

    /// Applies these operations in turn; false if one of them would get another answer.
    fn replay(
        &self,
        state: &mut S::State,
        ops: &[(u64, usize)],
        budget: &mut u64,
    ) -> Result<bool, BudgetSpent> {
        for (_, at) in ops {
            *budget = budget.checked_sub(1).ok_or(BudgetSpent)?;
            let operation = &self.part[*at];
            if !operation.allows(&S::apply(state, operation.op)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
