//! Finds out which operations of a refuted part contradict each other, and what kind of
//! contradiction it is.
//!
//! The wrong operation is the one whose answer made the contradiction certain: the history is
//! linearizable before it, and not with it. To find the others that matter, operations are weakened
//! one at a time. A read is left out; a write may have any answer and take effect at any later
//! time, or never. Weakening never creates a contradiction, since every order that explained the
//! history before still does. So a contradiction that remains is one of the original history.
//! (Deleting writes would not work: every stale read would become a read of a value that was never
//! written.) The result is minimal: if any one of its operations is weakened, some order explains
//! the rest.

use super::decide::{KnownState, WantedResult, WindowStart};
use super::final_reads::last_if_unanimous;
use super::parts::{CheckedOp, ExpectedAnswer, NO_RETURN, checked_op, known_at};
use crate::frontier::Cut;
use crate::history::{History, Outcome};
use crate::internal::sorting::sort_by_key;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};
use oracle::{KnownStart, Oracle};
use window::{Window, WindowOps, narrow};

mod oracle;
mod overwritten;
mod window;

/// The operations that contradict each other, as places in the history.
pub(super) struct Conflict<Ret> {
    /// The kind of contradiction.
    pub(super) kind: ConflictKind,
    /// The operation whose answer no order explains.
    pub(super) wrong: usize,
    /// The operations without which some order would explain it, in the order of their calls.
    pub(super) needed: Vec<usize>,
    /// Other writes that a reader needs to understand these: they wrote values that were read.
    pub(super) support: Vec<usize>,
    /// The write whose effect the wrong operation should have seen, if there is one.
    pub(super) expected_write: Option<usize>,
    /// Whether other writes might have taken effect between that one and the wrong operation.
    pub(super) has_other_writes: bool,
    /// Some of the answers that would have been right.
    pub(super) right_answers: Vec<Ret>,
    /// Whether these are all.
    pub(super) knows_all_right_answers: bool,
    /// An order that explains the answers before the wrong one.
    pub(super) prefix: Vec<usize>,
    /// Whether each of the needed operations is known to be needed.
    pub(super) minimal: bool,
    /// Number of operations before these, if the contradiction depends on the state that they left.
    pub(super) earlier_operations: usize,
}

impl<Ret> Conflict<Ret> {
    /// A contradiction of which only the operations are known.
    pub(super) const fn new(wrong: usize, needed: Vec<usize>) -> Conflict<Ret> {
        Conflict {
            kind: ConflictKind::NoOrder,
            wrong,
            needed,
            support: Vec::new(),
            expected_write: None,
            has_other_writes: true,
            right_answers: Vec::new(),
            knows_all_right_answers: false,
            prefix: Vec::new(),
            minimal: false,
            earlier_operations: 0,
        }
    }

    /// Describes two operations that cannot both have the position that the answers give them.
    /// `minimal` is false if other answers are needed to see these positions.
    pub(super) fn from_pair<S: Spec<Ret = Ret>>(
        pair: [&CheckedOp<'_, S>; 2],
        minimal: bool,
    ) -> Conflict<Ret> {
        let [early, late] = pair;
        let last = if early.ret > late.ret || !late.is_closed() { early } else { late };
        Conflict { minimal, ..Conflict::new(last.place, vec![early.place, late.place]) }
    }
}

/// The kinds of contradiction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ConflictKind {
    /// A read returns an old value, though a newer one was known before it began.
    StaleRead,
    /// A stale read whose newer write is gone for good. `last` is the read that shows this.
    LostWrite { last: usize },
    /// The read `dirty` saw a write without an answer, which is gone for good. `last` is the read
    /// that shows this.
    DirtyRead { dirty: usize, last: usize },
    /// A read returns an answer that no write could have led to.
    NeverWritten,
    /// A read returns an answer that no write could have led to, except a refused one.
    RefusedWrite { write: usize },
    /// Any other contradiction.
    NoOrder,
}

/// If more writes than this came after the wrong answer, the search for a lost write is skipped.
const LATER_WRITES_MAX: usize = 4_096;

/// The history that a part belongs to, and what is known about it.
pub(super) struct JudgedHistory<'a, S: Spec> {
    pub(super) history: &'a History<S>,
    /// The refused operations, as places in the history.
    pub(super) refused: &'a [usize],
    /// Whether the object is judged as a whole, not by parts.
    pub(super) is_undivided: bool,
    pub(super) budget: u64,
    /// Whether the wrong answer is known to have been right before the operations in `history`
    /// began.
    pub(super) was_right: bool,
    /// Whether `history` is only the end of a longer one.
    pub(super) is_tail: bool,
}

impl<S: Spec> Clone for JudgedHistory<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: Spec> Copy for JudgedHistory<'_, S> {}

/// Explains a refuted part. No return before `from` refutes it.
pub(super) fn find_conflict<S: Spec>(
    judged: JudgedHistory<'_, S>,
    part: &[CheckedOp<'_, S>],
    from: u64,
    cuts: &[Cut<KnownState<S::State>>],
) -> Conflict<S::Ret> {
    let mut oracle = Oracle::new(part, judged.budget);
    let window = window::find(&mut oracle, part, from, cuts).unwrap_or_else(|| {
        oracle.raise_budget_for_moment(part);
        let moment = oracle.first_refuted(part, from);
        oracle.stop_if_large(part);
        Window::whole(part, moment)
    });
    conflict_in_window(judged, part, oracle, window)
}

/// Explains a refuted part by the operations of a window.
fn conflict_in_window<S: Spec>(
    judged: JudgedHistory<'_, S>,
    part: &[CheckedOp<'_, S>],
    mut oracle: Oracle<S>,
    window: Window<'_, S>,
) -> Conflict<S::Ret> {
    let Window { moment, smallest, complete, earlier_operations, has_all_open_ops } = window;
    let mut known = smallest.ops;
    oracle.base.clone_from(&smallest.base);
    // The wrong operation is kept apart from the others, because some questions leave it out.
    let at = known.iter().position(|operation| operation.ret == moment);
    let at = at.expect("each moment of a refutation is the return of an operation");
    let wrong = known.remove(at);
    let mut needed = oracle.needed(&known, wrong);
    let mut minimal = oracle.answered_all && oracle.budget > 0;
    oracle.base.clone_from(&complete.base);
    let others = complete.ops.iter().filter(|operation| operation.ret != moment);
    let mut others: Vec<CheckedOp<'_, S>> = others.copied().collect();
    let mut answers = oracle.right_answers(&others, &needed, wrong);
    oracle.base.clone_from(&smallest.base);
    // The newest write can lie before the complete window, and then only the smallest one has it.
    let is_from_any_state =
        matches!(smallest.base, Some(KnownStart { start: WindowStart::Register, .. }));
    if is_from_any_state
        && matches!(answers, (_, _, None))
        && let found @ (_, _, Some(_)) = oracle.right_answers(&known, &needed, wrong)
    {
        (answers, others) = (found, known.clone());
    }
    let (right_answers, are_all, expected_write) = answers;
    // If the few operations lack the newest write, it can replace an older one.
    let newest = expected_write.map(|write| checked_op(judged.history, write.place));
    if let Some(newest) = newest.filter(|newest| smallest.base.is_none() && newest.ret < wrong.call)
        && known.iter().all(|operation| operation.place != newest.place)
    {
        known.push(newest);
        sort_by_key(&mut known, |operation| operation.call);
        needed = oracle.needed(&known, wrong);
        minimal = oracle.answered_all && oracle.budget > 0;
    }
    let mut support = oracle.support(&known, &needed, wrong);
    let has_other_writes = !has_all_open_ops
        || expected_write.is_none_or(|expected| has_write_between(&others, &expected, &wrong));
    let refuted =
        RefutedPart { judged, part, known: &known, wrong, needed: &needed, expected_write };
    let mut kind = oracle.kind(&refuted);
    if smallest.base.is_some() {
        kind = oracle.kind_with_beginning(&refuted, kind, &complete);
        if !judged.is_tail {
            support.extend(earlier_sources(&refuted, &support));
        }
    }
    let is_unwritten =
        matches!(kind, ConflictKind::NeverWritten | ConflictKind::RefusedWrite { .. });
    if is_unwritten {
        needed = vec![wrong];
        support.clear();
    }
    oracle.base.clone_from(&complete.base);
    let prefix = known_at(&complete.ops, moment - 1);
    let order = oracle.decide_sorted(&prefix, WantedResult::Order).order;
    Conflict {
        kind,
        wrong: wrong.place,
        needed: needed.iter().map(|operation| operation.place).collect(),
        support,
        expected_write: expected_write.map(|operation| operation.place),
        has_other_writes,
        right_answers,
        knows_all_right_answers: are_all && has_all_open_ops,
        minimal: minimal || is_unwritten,
        prefix: order.into_iter().map(|at| prefix[at].place).collect(),
        earlier_operations: if is_unwritten { 0 } else { earlier_operations },
    }
}

/// Whether another one of these writes could have taken effect between `write` and `wrong`.
fn has_write_between<S: Spec>(
    operations: &[CheckedOp<'_, S>],
    write: &CheckedOp<'_, S>,
    wrong: &CheckedOp<'_, S>,
) -> bool {
    operations.iter().any(|operation| {
        let is_between = operation.ret >= write.call && operation.call <= wrong.ret;
        !operation.is_read && operation.place != write.place && is_between
    })
}

/// The value that an operation found in a register.
fn found_value<S: Spec>(operation: &CheckedOp<'_, S>) -> Option<Option<u64>> {
    match S::register_access(operation.op, Some(operation.known_answer()??))? {
        RegisterAccess::Read(value) | RegisterAccess::Swap(value, _) => Some(value),
        RegisterAccess::Write(_) | RegisterAccess::FailedSwap(_) => None,
    }
}

/// The value that an operation wrote to a register, or may have written.
fn written_value<S: Spec>(operation: &CheckedOp<'_, S>) -> Option<Option<u64>> {
    match S::register_access(operation.op, operation.known_answer()?)? {
        RegisterAccess::Write(value) | RegisterAccess::Swap(_, value) => Some(value),
        RegisterAccess::Read(_) | RegisterAccess::FailedSwap(_) => None,
    }
}

/// The last writes before a window of the values that its needed operations found.
fn earlier_sources<S: Spec>(refuted: &RefutedPart<'_, '_, S>, support: &[usize]) -> Vec<usize> {
    let is_listed = |write: &CheckedOp<'_, S>| {
        support.contains(&write.place) || refuted.needed.iter().any(|it| it.place == write.place)
    };
    let source = |reader: &CheckedOp<'_, S>| {
        let value = found_value(reader)?;
        let writes = || {
            let called = refuted.part.iter().filter(|write| write.call < reader.ret);
            called
                .filter(|write| write.place != reader.place && written_value(write) == Some(value))
        };
        let last = writes().rfind(|write| write.ret < reader.call)?;
        (!writes().any(is_listed)).then_some(last.place)
    };
    refuted.needed.iter().filter_map(source).collect()
}

/// The kind of contradiction of a read whose value no operation with an effect had written.
pub(super) fn unwritten_kind<S: Spec>(
    judged: JudgedHistory<'_, S>,
    wrong: &CheckedOp<'_, S>,
) -> ConflictKind {
    let mut refused = judged.refused.iter().map(|place| checked_op(judged.history, *place));
    let write = refused.find(|write| {
        write.call < wrong.ret
            && S::part(write.op) == S::part(wrong.op)
            && written_value(write) == found_value(wrong)
    });
    write.map_or(ConflictKind::NeverWritten, |it| ConflictKind::RefusedWrite { write: it.place })
}

/// A refuted part with what was found out about it so far.
struct RefutedPart<'c, 'a, S: Spec> {
    judged: JudgedHistory<'a, S>,
    part: &'c [CheckedOp<'a, S>],
    /// The part as it was known at the wrong answer, without the wrong operation.
    known: &'c [CheckedOp<'a, S>],
    wrong: CheckedOp<'a, S>,
    needed: &'c [CheckedOp<'a, S>],
    expected_write: Option<CheckedOp<'a, S>>,
}

/// The needed read of a client that saw a write of which nobody knows the outcome, before the wrong
/// read missed it.
fn dirty_read<S: Spec>(refuted: &RefutedPart<'_, '_, S>) -> Option<usize> {
    let operations = &refuted.judged.history.operations;
    let write =
        refuted.expected_write.filter(|it| operations[it.place].outcome == Outcome::Unknown)?;
    let saw_it = |read: &&CheckedOp<'_, S>| {
        read.is_read
            && read.ret < refuted.wrong.call
            && !operations[read.place].is_probe()
            && found_value(read) == written_value(&write)
    };
    refuted.needed.iter().rfind(saw_it).map(|read| read.place)
}

impl<S: Spec> Oracle<S> {
    fn kind(&mut self, refuted: &RefutedPart<'_, '_, S>) -> ConflictKind {
        if !refuted.wrong.is_read {
            return ConflictKind::NoOrder;
        }
        // If other operations are needed, the answer may have been right earlier, so a refused write
        // is not to blame, even if it could have led to the same answer.
        if refuted.needed.len() == 1 {
            let refused = self.refused_write(refuted);
            return refused
                .map_or(ConflictKind::NeverWritten, |write| ConflictKind::RefusedWrite { write });
        }
        // Would the answer have been right if the read had come earlier?
        let early = CheckedOp { call: 0, ..refuted.wrong };
        let mut ops = refuted.known.to_vec();
        ops.push(early);
        if !self.explains(&ops) {
            return ConflictKind::NoOrder;
        }
        let operations = &refuted.judged.history.operations;
        let is_needed =
            |write: &CheckedOp<'_, S>| refuted.needed.iter().any(|it| it.place == write.place);
        let kind = match refuted.expected_write {
            Some(write) if write.ret < refuted.wrong.call && is_needed(&write) => {
                self.read_showing_loss(refuted).map(|last| ConflictKind::LostWrite { last })
            }
            _ => dirty_read(refuted).and_then(|dirty| {
                let last = self.read_showing_loss(refuted)?;
                operations[last].is_probe().then_some(ConflictKind::DirtyRead { dirty, last })
            }),
        };
        kind.unwrap_or(ConflictKind::StaleRead)
    }

    /// Corrects the kind that a window suggests. The window alone does not show whether the wrong
    /// answer was right at some earlier time.
    fn kind_with_beginning(
        &mut self,
        refuted: &RefutedPart<'_, '_, S>,
        kind: ConflictKind,
        complete: &WindowOps<'_, S>,
    ) -> ConflictKind {
        let wrong = refuted.wrong;
        if !wrong.is_read {
            return kind;
        }
        let was_right = match found_value(&wrong) {
            Some(value) if value.is_none() || refuted.judged.was_right => true,
            Some(value) => {
                let called = refuted.part.iter().filter(|write| write.call < wrong.ret);
                let mut writes = called.filter(|write| written_value(write) == Some(value));
                if writes.clone().next().is_none() {
                    return unwritten_kind(refuted.judged, &wrong);
                }
                // A compare-and-set without an answer may never have found its value.
                let is_plain =
                    |op| matches!(S::register_access(op, None), Some(RegisterAccess::Write(_)));
                writes.any(|write| {
                    write.call < wrong.call && (write.is_closed() || is_plain(write.op))
                })
            }
            None => self.was_right_earlier(refuted, complete),
        };
        match kind {
            ConflictKind::NeverWritten | ConflictKind::RefusedWrite { .. }
                if !was_right && self.is_impossible(refuted) =>
            {
                kind
            }
            _ if !was_right => ConflictKind::NoOrder,
            ConflictKind::NeverWritten | ConflictKind::RefusedWrite { .. } => {
                ConflictKind::StaleRead
            }
            kind => kind,
        }
    }

    /// Whether some order is known to explain the wrong read if it may come earlier than its call.
    fn was_right_earlier(
        &mut self,
        refuted: &RefutedPart<'_, '_, S>,
        complete: &WindowOps<'_, S>,
    ) -> bool {
        let with_early_read = |mut ops: Vec<CheckedOp<'_, S>>, oracle: &mut Self| {
            ops.iter_mut().filter(|it| it.place == refuted.wrong.place).for_each(|it| it.call = 0);
            oracle.explains(&ops)
        };
        let knows_states =
            |base: &KnownStart<S::State>| matches!(base.start, WindowStart::States(_));
        self.base.clone_from(&complete.base);
        if self.base.as_ref().is_some_and(knows_states)
            && with_early_read(complete.ops.clone(), self)
        {
            return true;
        }
        self.base = None;
        !refuted.judged.is_tail && with_early_read(known_at(refuted.part, refuted.wrong.ret), self)
    }

    /// Whether no choice and order of the writes before the wrong read is known to give its answer.
    fn is_impossible(&mut self, refuted: &RefutedPart<'_, '_, S>) -> bool {
        let writes = refuted.part.iter().filter(|it| !it.is_read && it.call < refuted.wrong.ret);
        let mut ops: Vec<CheckedOp<'_, S>> = writes.map(|write| write.weakened()).collect();
        ops.push(refuted.wrong);
        self.base = None;
        !refuted.judged.is_tail && self.refutes(&ops)
    }

    /// Finds a refused write that would explain the wrong read if it had taken effect.
    fn refused_write(&mut self, refuted: &RefutedPart<'_, '_, S>) -> Option<usize> {
        let mut ops = refuted.known.to_vec();
        ops.push(refuted.wrong);
        for place in refuted.judged.refused.iter().copied() {
            let write = &refuted.judged.history.operations[place];
            let same_part =
                refuted.judged.is_undivided || S::part(&write.op) == S::part(refuted.wrong.op);
            let call = write.invoked.order;
            if !S::is_read(&write.op) && same_part && call < refuted.wrong.ret {
                ops.push(CheckedOp {
                    place,
                    op: &write.op,
                    expected_answer: ExpectedAnswer::Anything,
                    call,
                    ret: NO_RETURN,
                    is_read: false,
                });
                let explained = self.explains(&ops);
                ops.pop();
                if explained {
                    return Some(place);
                }
            }
        }
        None
    }

    /// Finds the read that shows that the expected write is gone for good, and not only missing
    /// from one stale answer. That is the wrong read if the checker sent it after all faults had
    /// ended, and else the last read of the part if it misses the write too. `None` if the final
    /// reads differ, or if the write may have been overwritten.
    fn read_showing_loss(&mut self, refuted: &RefutedPart<'_, '_, S>) -> Option<usize> {
        let JudgedHistory { history, is_undivided, .. } = refuted.judged;
        let wrong = &history.operations[refuted.wrong.place];
        if wrong.is_probe() {
            return last_if_unanimous(history, wrong, is_undivided).map(|_| refuted.wrong.place);
        }
        let later = || refuted.part.iter().filter(|later| later.call > refuted.wrong.ret);
        let last = later().rfind(|operation| operation.is_read)?;
        let writes = || later().filter(|write| !write.is_read && write.call < last.ret);
        if writes().take(LATER_WRITES_MAX + 1).count() > LATER_WRITES_MAX {
            return None;
        }
        let mut ops = refuted.known.to_vec();
        ops.extend(writes().map(|write| write.weakened()));
        ops.push(*last);
        let last = last_if_unanimous(history, &history.operations[last.place], is_undivided)?;
        self.refutes(&ops).then_some(last)
    }
}

/// Explains a refuted register by a few operations that contradict each other at the return at
/// `moment`. `recent` are the operations that were under way at `begins` or came later; they show
/// which answers would have been right.
pub(super) fn conflict_of_few<S: Spec>(
    judged: JudgedHistory<'_, S>,
    few: &[CheckedOp<'_, S>],
    moment: u64,
    begins: u64,
    recent: &[CheckedOp<'_, S>],
) -> Conflict<S::Ret> {
    let mut oracle = Oracle::new(few, judged.budget);
    let moment = oracle.first_refuted(few, moment);
    let mut ops = known_at(recent, moment);
    oracle.overwritten = overwritten::remove_unread(judged.history, &mut ops, (begins, moment));
    for operation in ops.iter_mut().filter(|operation| operation.call < begins) {
        *operation = operation.weakened();
    }
    let base = Some(KnownStart { at: begins.saturating_sub(1), start: WindowStart::Register });
    let smallest = WindowOps { base: None, ops: known_at(few, moment) };
    let window = Window { smallest, ..Window::not_narrowed(WindowOps { base, ops }, moment) };
    conflict_in_window(judged, few, oracle, window)
}

/// Explains a refuted part of any object by its end. `part` begins with the operations that were
/// under way at `begins`. `starts` are the states that were possible then, each with the operations
/// that had already taken effect, as places in the history.
pub(super) fn conflict_at_end<S: Spec>(
    judged: JudgedHistory<'_, S>,
    part: &[CheckedOp<'_, S>],
    moment: u64,
    begins: u64,
    starts: &[(S::State, Vec<usize>)],
) -> Conflict<S::Ret> {
    let mut oracle = Oracle::new(part, judged.budget);
    let states =
        starts.iter().map(|(state, used)| (KnownState::State(state.clone()), used.clone()));
    let base = Some(KnownStart { at: begins, start: WindowStart::States(states.collect()) });
    let complete = WindowOps { base, ops: known_at(part, moment) };
    let floor = part.partition_point(|operation| operation.call <= begins);
    let window = narrow(&mut oracle, part, floor, Window::not_narrowed(complete, moment));
    conflict_in_window(judged, part, oracle, window)
}
