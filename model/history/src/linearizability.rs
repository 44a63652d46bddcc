//! Decides whether a history is linearizable, and explains why if it is not. It only looks at what
//! clients saw, not at nodes or faults.
//!
//! A history is linearizable if each operation can be thought to take effect at one moment between
//! its invocation and its answer (Herlihy and Wing, TOPLAS 1990). An operation with an unknown
//! outcome may take effect at any later moment, or never; a refused one never does. Each part of
//! the object (each key) is judged alone.

use crate::consistency::sequential::{self, Ordering};
pub use crate::frontier::BYTES_PER_STEP;
use crate::history::{History, Outcome};
use crate::internal::sorting::sort_by_key;
use crate::spec::Spec;
use crate::spec::access::CollectionAccess;
use crate::verdict::Violation;
use conflict::{Conflict, JudgedHistory};
use decide::{PartDecision, WantedResult, decide, decide_by_frontier};
pub use explain::PROPERTY;
use part_frontier::Spending;
use parts::{CheckedOp, Parts, checked_op, known_at};
use search::{Decision, Search};
use transitions::RegisterTransitions;
pub use unique_register::UniqueRegisterPrecheck;
use unique_register::{RegisterVerdict, UniqueRegisters};

mod absent_value;
mod append_lists;
mod change_order;
mod collections;
mod conflict;
mod decide;
#[cfg(test)]
mod definition_tests;
mod explain;
#[cfg(test)]
mod explain_tests;
mod final_reads;
pub(crate) mod index_table;
pub(crate) mod instances;
mod local_search;
#[cfg(test)]
mod long_history_tests;
#[cfg(test)]
mod method_tests;
mod part_frontier;
pub(crate) mod parts;
mod search;
mod tied;
pub(crate) mod transitions;
mod unique_register;

/// The result of [`check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Finding {
    /// Some order of the operations explains every answer.
    Linearizable,
    /// No order explains every answer.
    Refuted(Box<Refutation>),
    /// The budget ran out before the search was finished.
    Unknown,
}

/// Why no order explains a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refutation {
    /// The contradicting operations and what is wrong with them, in words.
    pub violation: Violation,
    /// Whether each of these operations is known to be needed: without it, some order explains the
    /// others. False if the budget ran out before this was shown.
    pub minimal: bool,
    /// An order that explains the refuted part up to the wrong answer: its longest linearizable
    /// prefix, as indices into [`History::operations`]. An operation that was still under way is
    /// only in it if it must have taken effect already. For a large part, only the end of that
    /// order.
    pub prefix: Vec<usize>,
    /// Number of operations of the part before the contradicting ones, if the contradiction depends
    /// on the state that they left; 0 if it does not.
    pub earlier_operations: usize,
    /// Some answers that would have been right.
    pub right_answers: Vec<String>,
    /// Whether no other answer would have been right.
    pub knows_all_right_answers: bool,
}

/// Checks a history. The budget bounds the work for each part of the object: the number of times
/// that the search may put an operation in order. If it runs out, the result is
/// [`Finding::Unknown`], never a wrong verdict. Each step also allows [`BYTES_PER_STEP`] to remember
/// states. Each part that stays undecided halves the budget of the later ones.
///
/// ```
/// use schism_history::history::History;
/// use schism_history::linearizability::{self, Finding};
/// use schism_history::spec::kv::PutGet;
/// let finding = linearizability::check::<PutGet>(&History::default(), 1_000);
/// assert_eq!(finding, Finding::Linearizable);
/// ```
#[must_use]
pub fn check<S: Spec>(history: &History<S>, budget: u64) -> Finding {
    check_with_progress(history, budget, &|_| {})
}

/// Like [`check`]. During a long search it calls `progress` now and then with the number of steps
/// since the last call.
#[must_use]
pub fn check_with_progress<S: Spec>(
    history: &History<S>,
    budget: u64,
    progress: &dyn Fn(u64),
) -> Finding {
    (S::CHECKER.check)(history, budget, progress)
}

fn check_and_explain<S: Spec>(
    history: &History<S>,
    budget: u64,
    progress: &dyn Fn(u64),
) -> Finding {
    let check = |history: &History<S>| check_moments(history, budget, progress);
    if history.has_ties() { tied::check(history, budget, &check) } else { check(history) }
}

/// Checks a history by the order of its moments alone.
fn check_moments<S: Spec>(history: &History<S>, budget: u64, progress: &dyn Fn(u64)) -> Finding {
    let registers = UniqueRegisters::judge(history);
    if registers.explain_all() {
        return Finding::Linearizable;
    }
    let judged = JudgedHistory {
        history,
        refused: &registers.refused,
        is_undivided: false,
        budget,
        was_right: false,
        is_tail: false,
    };
    let mut worst = WorstRefutation { judged, refutation: None };
    // Explain the first large parts directly from the history, without collecting their operations.
    let mut explained = registers.refuted_parts(LARGE_PART_MIN);
    explained.truncate(DIRECT_EXPLANATIONS_MAX);
    explained.retain(|key| worst.explain_by_clusters(&registers, *key));
    if registers.explain_all_except(&explained) {
        return worst.finding(false);
    }
    let parts = Parts::new(history, |key| {
        registers.verdict(key) != RegisterVerdict::Explained
            && !key.is_some_and(|key| explained.contains(&key))
    });
    let judged = JudgedHistory { is_undivided: parts.is_undivided, ..judged };
    let mut search = Search::new();
    search.progress = progress;
    let mut undecided = 0;
    for part in parts.iter().filter(|part| !part.is_empty()) {
        let key = S::part(part[0].op);
        let is_refuted_register = registers.verdict(key) == RegisterVerdict::Refuted;
        let is_small = part.len() < LARGE_PART_MIN;
        if let Some(key) = key.filter(|_| is_refuted_register && !is_small)
            && worst.explain_by_clusters(&registers, key)
        {
            continue;
        }
        let decided = if is_refuted_register && is_small {
            PartDecision::from_decision(Decision::Refuted)
        } else {
            let wanted = if is_small { WantedResult::Decision } else { WantedResult::Cuts };
            decide(&mut search, part, wanted, &mut part_budget(budget, undecided))
        };
        if is_refuted_register || decided.decision == Decision::Refuted {
            worst.add(explain_part(judged, part, &decided));
        } else {
            undecided += u32::from(decided.decision == Decision::Unknown);
        }
    }
    worst.finding(undecided > 0)
}

/// The budget of a part after some others stayed undecided. A pass is impossible then, and many hard
/// parts must not take much longer than one.
fn part_budget(budget: u64, undecided: u32) -> u64 {
    const BUDGET_MIN: u64 = 4_096;
    budget.checked_shr(undecided).unwrap_or(0).max(budget.min(BUDGET_MIN))
}

fn explain_part<S: Spec>(
    judged: JudgedHistory<'_, S>,
    part: &[CheckedOp<'_, S>],
    decided: &PartDecision<S::State>,
) -> Conflict<S::Ret> {
    let direct = decided.absent_value.map(|absent| absent.conflict(judged, part));
    if part.len() >= LARGE_PART_MIN && decided.cuts.is_empty() {
        return direct.unwrap_or_else(|| explain_large_part(judged, part));
    }
    let from = decided.earliest_refutation.unwrap_or(0);
    let found = conflict::find_conflict(judged, part, from, &decided.cuts);
    if let Some(direct) = direct.filter(|_| !found.minimal) {
        return direct;
    }
    // A weakened removal could take any value, so all removals seem needed. Few values are enough.
    let moment = judged.history.operations[found.wrong].completed.order;
    let few = collections::conflicting_ops(&known_at(part, moment));
    match few.map(|few| explain_few_values(judged, &few)) {
        Some(Conflict { wrong, needed, support, minimal, .. }) if wrong == found.wrong => {
            Conflict { needed, support, minimal, earlier_operations: 0, ..found }
        }
        _ => found,
    }
}

/// Whether a history is linearizable: the verdict of [`check`] without the explanation, which is
/// faster. `None` if the budget ran out.
///
/// ```
/// use schism_history::history::History;
/// use schism_history::linearizability::is_linearizable;
/// use schism_history::spec::kv::PutGet;
/// assert_eq!(is_linearizable::<PutGet>(&History::default(), 1_000), Some(true));
/// ```
#[must_use]
pub fn is_linearizable<S: Spec>(history: &History<S>, budget: u64) -> Option<bool> {
    (S::CHECKER.decide)(history, budget)
}

fn decide_history<S: Spec>(history: &History<S>, budget: u64) -> Option<bool> {
    if history.has_ties() {
        let finding = check(history, budget);
        return (finding != Finding::Unknown).then(|| finding == Finding::Linearizable);
    }
    let registers = UniqueRegisters::judge(history);
    if registers.explain_all() {
        return Some(true);
    }
    if !registers.refuted_parts(0).is_empty() {
        return Some(false);
    }
    let parts = Parts::new(history, |key| registers.verdict(key) != RegisterVerdict::Explained);
    let mut search = Search::new();
    let mut undecided = 0;
    for part in parts.iter().filter(|part| !part.is_empty()) {
        let mut budget = part_budget(budget, undecided);
        match decide(&mut search, part, WantedResult::Decision, &mut budget).decision {
            Decision::Linearizable => {}
            Decision::Refuted => return Some(false),
            Decision::Unknown => undecided += 1,
        }
    }
    (undecided == 0).then_some(true)
}

/// Returns an order of the whole history that explains every answer, as indices into
/// [`History::operations`]. Operations without an answer are in it if they took effect. `None` if
/// there is no such order or none was found within the budget.
///
/// Each part has an order of its own. An operation takes effect when it is called or right after
/// the previous one of its part, whichever is later. That is always before it returns, so sorting
/// by these moments merges the orders of all parts into one.
#[must_use]
pub fn witness<S: Spec>(history: &History<S>, budget: u64) -> Option<Vec<usize>> {
    if history.has_ties() {
        return sequential::find_order(history, Ordering::RealTime, budget).flatten();
    }
    let parts = Parts::new(history, |_| true);
    let mut search = Search::new();
    let mut order: Vec<(u64, usize)> = Vec::with_capacity(history.operations.len());
    for part in parts.iter() {
        let decided = decide(&mut search, part, WantedResult::Order, &mut { budget });
        if decided.decision != Decision::Linearizable {
            return None;
        }
        let mut now = 0;
        order.extend(decided.order.into_iter().map(|at| {
            now = part[at].call.max(now);
            (now, part[at].place)
        }));
    }
    order.sort_by_key(|(moment, _)| *moment);
    Some(order.into_iter().map(|(_, place)| place).collect())
}

/// Largest number of parts that are explained directly from the history, since each takes a pass
/// over all of it.
const DIRECT_EXPLANATIONS_MAX: usize = 2;

/// Collects the refutations of a history's parts and keeps the most serious one.
struct WorstRefutation<'h, S: Spec> {
    judged: JudgedHistory<'h, S>,
    refutation: Option<Refutation>,
}

impl<S: Spec> WorstRefutation<'_, S> {
    fn add(&mut self, conflict: Conflict<S::Ret>) {
        let found = Refutation {
            violation: explain::violation(self.judged.history, &conflict),
            minimal: conflict.minimal,
            prefix: conflict.prefix,
            earlier_operations: conflict.earlier_operations,
            right_answers: conflict.right_answers.iter().map(ToString::to_string).collect(),
            knows_all_right_answers: conflict.knows_all_right_answers,
        };
        if self.refutation.as_ref().is_none_or(|known| explain::is_worse(&found, known)) {
            self.refutation = Some(found);
        }
    }

    fn finding(self, unknown: bool) -> Finding {
        match self.refutation {
            Some(refutation) => Finding::Refuted(Box::new(refutation)),
            None if unknown => Finding::Unknown,
            None => Finding::Linearizable,
        }
    }

    /// Explains a large refuted register by the operations on two of its values. Returns false if
    /// these do not show the contradiction.
    fn explain_by_clusters(&mut self, registers: &UniqueRegisters, key: u64) -> bool {
        let Some(found) = registers.conflicting_ops(self.judged.history, key) else { return false };
        let ops = found.places.iter().map(|place| checked_op(self.judged.history, *place));
        let mut few: Vec<CheckedOp<'_, S>> = ops.collect();
        sort_by_key(&mut few, |operation| operation.call);
        let (begins, recent) = registers.recent_ops(self.judged.history, key, &found);
        self.add(conflict::conflict_of_few(self.judged, &few, found.moment, begins, &recent));
        true
    }
}

/// For parts with at least this many operations, only the contradicting ones are explained, if a
/// faster method can name them. The full explanation takes a search for each operation.
const LARGE_PART_MIN: usize = 128;

/// Explains a collection by the operations on a few values. Their right answers and their order are
/// not those of the whole collection.
fn explain_few_values<S: Spec>(
    judged: JudgedHistory<'_, S>,
    few: &[CheckedOp<'_, S>],
) -> Conflict<S::Ret> {
    let Conflict { wrong, needed, support, minimal, .. } =
        conflict::find_conflict(judged, few, 0, &[]);
    // Another removal may be listed only because it could take any value if it were weakened.
    let is_other_removal = |place: &usize| {
        let access = (S::HINTS.collection_access)(&judged.history.operations[*place].op, None);
        *place != wrong && matches!(access, Some((_, CollectionAccess::UnknownTake)))
    };
    let minimal = minimal && !needed.iter().any(is_other_removal);
    Conflict { support, minimal, ..Conflict::new(wrong, needed) }
}

/// Explains a large part that was refuted by a method that does not say when the contradiction
/// arose.
fn explain_large_part<S: Spec>(
    judged: JudgedHistory<'_, S>,
    part: &[CheckedOp<'_, S>],
) -> Conflict<S::Ret> {
    if let Some(few) = collections::conflicting_ops(part) {
        return explain_few_values(judged, &few);
    }
    if let Some((pair, minimal)) = change_order::conflicting_pair(part) {
        return Conflict::from_pair(pair.map(|at| &part[at]), minimal);
    }
    let was_searched = !collections::is_collection(part) && !change_order::is_supported(part);
    let limit = match part.len() > FRONTIER_MAX {
        true if was_searched => judged.budget.max(64 * part.len() as u64),
        true => 0,
        false => judged.budget,
    };
    let registers = RegisterTransitions::from_part(part);
    let registers = registers.as_ref();
    let decided = decide_by_frontier(
        part,
        registers,
        WantedResult::Cuts,
        Spending::SILENTLY,
        &mut (limit / 2),
    );
    if decided.decision == Decision::Unknown
        && let Some(absent) = registers.and_then(|registers| absent_value::find(part, registers))
    {
        return absent.conflict(judged, part);
    }
    conflict::find_conflict(judged, part, decided.earliest_refutation.unwrap_or(0), &decided.cuts)
}

/// Larger parts that were refuted without a search are not run through the frontier to find the
/// moment of the contradiction: their objects may have large states.
const FRONTIER_MAX: usize = 1 << 14;

/// The end of the history of one part of an object; see
/// [`StreamChecker::snapshot`](crate::stream::StreamChecker::snapshot).
pub struct Tail<S: Spec> {
    /// The operations that were under way when the tail begins, and all that were called later.
    pub history: History<S>,
    /// Position in the order of events at which the tail begins; see
    /// [`Moment::order`](crate::history::Moment::order).
    pub begins: u64,
    /// The states that the part may have had then, each with the operations under way that had
    /// already taken effect, as indices into the operations of `history`.
    pub starts: Vec<(S::State, Vec<usize>)>,
    /// Position in the order of events of the answer that no order explains.
    pub moment: u64,
    /// Number of operations that had returned when the tail begins.
    pub returned: usize,
    /// Whether that answer would have been right at some time before the tail begins.
    pub was_right: bool,
}

/// Finds the operations that contradict the wrong answer. `None` if no operation returned at
/// [`Tail::moment`].
#[must_use]
pub fn explain_tail<S: Spec>(tail: &Tail<S>, budget: u64) -> Option<Refutation> {
    let history = &tail.history;
    let places = 0..history.operations.len();
    let refused = places.filter(|place| history.operations[*place].outcome == Outcome::Refused);
    let refused: Vec<usize> = refused.collect();
    let parts = Parts::new(history, |_| true);
    let judged = JudgedHistory {
        history,
        refused: &refused,
        is_undivided: parts.is_undivided,
        budget,
        was_right: tail.was_right,
        is_tail: true,
    };
    let is_wrong = |operation: &CheckedOp<'_, S>| operation.ret == tail.moment;
    let part = parts.iter().find(|part| part.iter().any(is_wrong))?;
    let mut worst = WorstRefutation { judged, refutation: None };
    worst.add(conflict::conflict_at_end(judged, part, tail.moment, tail.begins, &tail.starts));
    let mut found = worst.refutation?;
    if found.earlier_operations > 0 {
        found.earlier_operations += tail.returned;
    }
    Some(found)
}
