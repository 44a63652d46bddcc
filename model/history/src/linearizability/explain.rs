//! Writes the sentences that explain a contradiction to a reader who has not seen the history.
//!
//! Each explanation names the answer that was given and the one that would have been right, the
//! clients, nodes and operations, and the times between them. From the specification it only takes
//! the text of operations and answers, so the same sentences work for stores, queues and locks.

use super::Refutation;
use super::conflict::{Conflict, ConflictKind};
use super::final_reads::Disagreement;
use crate::history::{History, Operation, Outcome};
use crate::id::NodeId;
use crate::internal::failure_name::{DIRTY_READ, LOST_WRITE, NO_ORDER, NODES_DIFFER, STALE_READ};
use crate::internal::sorting::sort_by_key;
use crate::internal::text::join_nodes;
use crate::spec::access::{CounterAccess, Hinted};
use crate::spec::{RegisterAccess, Spec};
use crate::time::{Time, micros};
use crate::verdict::{Failure, Violation};
use std::fmt::Display;

/// The name of the property in verdicts.
pub const PROPERTY: &str = "linearizable";

const RULE: &str = "every operation takes effect once, between its invocation and its answer \
                    (Herlihy and Wing 1990)";

/// Describes what is wrong with a history.
pub(super) fn violation<S: Spec>(history: &History<S>, conflict: &Conflict<S::Ret>) -> Violation {
    let writer = ExplanationWriter { history, conflict };
    let wrong = &history.operations[conflict.wrong];
    let disagreement = Disagreement::find(history, &wrong.op);
    if let Some(disagreement) = disagreement.as_ref().filter(|it| writer.is_among_final_reads(it)) {
        return writer.different_nodes(disagreement);
    }
    let (clause, explanation) = match conflict.kind {
        ConflictKind::StaleRead => {
            let is_kept = wrong.is_probe() && writer.expected_write().is_some_and(is_delete);
            let kept = if is_kept { " So a deleted value has stayed or come back." } else { "" };
            let end =
                disagreement.map(|it| format!(" In the end, {}.{kept}", writer.final_answers(&it)));
            (STALE_READ, writer.stale_read() + &end.unwrap_or_default())
        }
        ConflictKind::DirtyRead { dirty, last } => (DIRTY_READ, writer.dirty_read(dirty, last)),
        ConflictKind::LostWrite { last } => (LOST_WRITE, writer.lost_write(last)),
        ConflictKind::NeverWritten => ("read of a value never written", writer.never_written()),
        ConflictKind::RefusedWrite { write } => {
            ("read of a refused write", writer.refused_write(write))
        }
        ConflictKind::NoOrder => (NO_ORDER, writer.no_order()),
    };
    let headline = match (conflict.kind, conflict.expected_write) {
        (ConflictKind::LostWrite { .. }, Some(write)) => {
            format!("{clause}: {}", history.operations[write].op)
        }
        (ConflictKind::DirtyRead { dirty, .. }, _) => {
            format!("{clause}: {}", history.operations[dirty].op)
        }
        (ConflictKind::NoOrder, _) => format!("{clause} {}", wrong.op),
        _ => format!("{clause}: {}", wrong.op),
    };
    let operations = writer.operations();
    let nodes = writer.nodes(&operations);
    Violation {
        failure: Failure { property: PROPERTY.to_owned(), clause: clause.to_owned() },
        headline,
        explanation: explanation + writer.duplicate_hint() + unused_method_hint(wrong),
        rule: RULE.to_owned(),
        at: wrong.completed.time,
        nodes,
        operations,
    }
}

/// A sentence for a specification whose [`Spec::accept`] was never asked about this answer; else empty.
fn unused_method_hint<S: Spec>(wrong: &Operation<S>) -> &'static str {
    match &wrong.outcome {
        Outcome::Ok(ret)
            if !S::NONDETERMINISTIC && S::accept(&S::init(), &wrong.op, Some(ret)).is_some() =>
        {
            " `Spec::accept` was not used: set `NONDETERMINISTIC` to `true`."
        }
        _ => "",
    }
}

/// Whether `this` is the more serious refutation: a lost write comes before anything else, then the
/// earlier one.
pub(super) fn is_worse(this: &Refutation, that: &Refutation) -> bool {
    let rank = |refutation: &Refutation| {
        let Violation { failure, at, .. } = &refutation.violation;
        (failure.clause != LOST_WRITE, *at)
    };
    rank(this) < rank(that)
}

fn is_delete<S: Spec>(write: &Operation<S>) -> bool {
    S::register_access(&write.op, None) == Some(RegisterAccess::Write(None))
}

struct ExplanationWriter<'a, S: Spec> {
    history: &'a History<S>,
    conflict: &'a Conflict<S::Ret>,
}

impl<S: Spec> ExplanationWriter<'_, S> {
    fn wrong(&self) -> &Operation<S> {
        &self.history.operations[self.conflict.wrong]
    }

    fn expected_write(&self) -> Option<&Operation<S>> {
        self.conflict.expected_write.map(|place| &self.history.operations[place])
    }

    /// The operations that the sentences mention, in the order of their calls, with the wrong one
    /// last.
    fn operations(&self) -> Vec<usize> {
        let mut places = self.conflict.needed.clone();
        places.extend(&self.conflict.support);
        let mut wrong = self.conflict.wrong;
        match self.conflict.kind {
            ConflictKind::RefusedWrite { write } => places = vec![write],
            ConflictKind::DirtyRead { dirty, .. } => {
                places.extend(self.conflict.expected_write.into_iter().chain([wrong]));
                wrong = dirty;
            }
            _ => {}
        }
        places.retain(|place| *place != wrong);
        sort_by_key(&mut places, |place| self.history.operations[*place].invoked.order);
        places.dedup();
        places.push(wrong);
        places
    }

    /// Whether the wrong answer is a final read that only the final reads of other nodes contradict.
    fn is_among_final_reads(&self, disagreement: &Disagreement) -> bool {
        let finals = disagreement.groups.concat();
        // The checker repeats a final read while the nodes differ. An earlier one with the same answer counts, too.
        let is_final = |place: usize| {
            let read = &self.history.operations[place];
            let mut last = finals.iter().map(|last| &self.history.operations[*last]);
            read.is_probe()
                && last.any(|it| {
                    it.node == read.node && it.op == read.op && it.outcome == read.outcome
                })
        };
        let is_other = |place: &usize| *place != self.conflict.wrong && is_final(*place);
        is_final(self.conflict.wrong) && self.conflict.needed.iter().any(is_other)
    }

    /// Blames the nodes that disagree with most others, or else all.
    fn different_nodes(&self, disagreement: &Disagreement) -> Violation {
        let outliers = disagreement.outliers();
        let mut operations = disagreement.groups.concat();
        let nodes = self.nodes(if outliers.is_empty() { &operations } else { &outliers });
        let (mut headline, mut blame) =
            (format!("{NODES_DIFFER}: {}", self.wrong().op), String::new());
        if !outliers.is_empty() {
            headline += &format!(" at {}", join_nodes(nodes.iter().copied()));
            let verb = if nodes.len() == 1 { "disagrees" } else { "disagree" };
            blame = format!("{} {verb} with the other nodes: ", join_nodes(nodes.iter().copied()));
        }
        let is_write = |place: &usize| !S::is_read(&self.history.operations[*place].op);
        operations.splice(..0, self.operations().into_iter().filter(is_write));
        Violation {
            failure: Failure { property: PROPERTY.to_owned(), clause: NODES_DIFFER.to_owned() },
            headline,
            explanation: format!(
                "{blame}after all faults had ended, {} ({}), and no order of the writes explains that.",
                self.final_answers(disagreement),
                self.wrong().op
            ),
            rule: RULE.to_owned(),
            at: operations
                .iter()
                .map(|it| self.history.operations[*it].completed.time)
                .max()
                .unwrap_or_default(),
            nodes,
            operations,
        }
    }

    /// The nodes of these operations, sorted.
    fn nodes(&self, places: &[usize]) -> Vec<NodeId> {
        let nodes = places.iter().filter_map(|place| self.history.operations[*place].node);
        let mut nodes: Vec<NodeId> = nodes.collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }

    /// For example `n1 and n3 returned 81, and n2 returned nothing`.
    fn final_answers(&self, disagreement: &Disagreement) -> String {
        let describe = |reads: &Vec<usize>| {
            let found = value(&self.history.operations[reads[0]]);
            format!("{} returned {found}", join_nodes(self.nodes(reads)))
        };
        disagreement.groups.iter().map(describe).collect::<Vec<String>>().join(", and ")
    }

    fn dirty_read(&self, dirty: usize, last: usize) -> String {
        let [dirty, last] = [dirty, last].map(|place| &self.history.operations[place]);
        let write = self.expected_write().map_or_else(String::new, client_and_op);
        format!(
            "{} at {}, and so saw {write}, which was never acknowledged. That write was rolled back: \
             after all faults had ended, {}.",
            read(dirty),
            dirty.completed.time,
            read(last)
        )
    }

    fn stale_read(&self) -> String {
        let wrong = self.wrong();
        let before = self.conflict.needed.iter().map(|place| &self.history.operations[*place]);
        let before: Vec<&Operation<S>> = before.filter(|other| other.precedes(wrong)).collect();
        let latest_read = before.iter().rfind(|other| S::is_read(&other.op));
        let earlier = match (latest_read, before.iter().max_by_key(|other| other.completed.order)) {
            (Some(read), _) => format!(", {} {}", gap_text(read, wrong), had_read(read)),
            (None, Some(write)) => format!(
                ", {} {} was acknowledged{}",
                gap_text(write, wrong),
                client_and_op(write),
                at_node(write)
            ),
            (None, None) => String::new(),
        };
        format!("{}{earlier}; {}.", read(wrong), self.why_it_must_differ())
    }

    fn lost_write(&self, last: usize) -> String {
        let wrong = self.wrong();
        let lost = self.expected_write().map_or_else(String::new, |write| {
            let (write_text, time) = (client_and_op(write), write.completed.time);
            let loss = if is_delete(write) {
                ", but a deleted value is back"
            } else {
                ", but is not read back"
            };
            format!("{write_text} was acknowledged{} at {time}{loss}: ", at_node(write))
        });
        let found = if wrong.is_probe() {
            format!("after all faults had ended, {}", read(wrong))
        } else {
            let last = &self.history.operations[last];
            let phase = if last.is_probe() { ", after all faults had ended" } else { "" };
            format!(
                "{} at {}, and the last read of all, at {}{phase}, did not see it either",
                read(wrong),
                wrong.completed.time,
                last.completed.time
            )
        };
        format!("{lost}{found}; {}.", self.why_it_must_differ())
    }

    /// A sentence if a read of a counter exceeds all additions, even the refused ones; else empty.
    fn duplicate_hint(&self) -> &'static str {
        let Operation { op, outcome: Outcome::Ok(answer), completed, .. } = self.wrong() else {
            return "";
        };
        let Some(CounterAccess::Read(found)) = S::counter_access(op, Some(answer)) else {
            return "";
        };
        let earlier = self.history.operations.iter().filter(|it| it.invoked < *completed);
        let writes = earlier.filter(|it| S::part(&it.op) == S::part(op) && !S::is_read(&it.op));
        let amounts = writes.map(|write| match S::counter_access(&write.op, None) {
            Some(CounterAccess::Add(amount @ 0..)) => Some(i128::from(amount)),
            _ => None,
        });
        match amounts.sum::<Option<i128>>() {
            Some(sum @ 1..) if sum < i128::from(found) => {
                " So an addition may have been applied twice."
            }
            _ => "",
        }
    }

    fn never_written(&self) -> String {
        let wrong = self.wrong();
        let must = self.right_answer_text().map_or_else(String::new, |must| format!("; {must}"));
        format!(
            "{} at {}, but no operation called by then could have led to that \
             answer{must}.",
            read(wrong),
            wrong.completed.time
        )
    }

    fn refused_write(&self, write: usize) -> String {
        let (wrong, write) = (self.wrong(), &self.history.operations[write]);
        format!(
            "{} at {}. Only a refused operation could have led to that answer, such as {}, refused{} \
             at {}, but it must never take effect.",
            read(wrong),
            wrong.completed.time,
            client_and_op(write),
            at_node(write),
            write.completed.time
        )
    }

    fn no_order(&self) -> String {
        let wrong = self.wrong();
        let operations = self.operations();
        let others = operations.iter().filter(|place| **place != self.conflict.wrong);
        let others: Vec<String> = others
            .map(|place| &self.history.operations[*place])
            .map(|other| format!("{}{}", client_and_op(other), answer(other)))
            .collect();
        let after = match &others[..] {
            [] => "fits no order of the operations".to_owned(),
            others => format!("fits no order of {}", others.join(", ")),
        };
        let must = self.right_answer_text().map_or_else(String::new, |must| format!("; {must}"));
        format!(
            "{}{}{} at {} {after}{must}.",
            client_and_op(wrong),
            answer(wrong),
            at_node(wrong),
            wrong.completed.time
        )
    }

    /// Why the answer had to be another one.
    fn why_it_must_differ(&self) -> String {
        match (self.conflict.has_other_writes, self.right_answer_text()) {
            (false, Some(must)) => format!("nothing else was written there in between, so {must}"),
            (false, None) => "nothing else was written there in between".to_owned(),
            (true, Some(must)) => format!("whatever order the other writes took, {must}"),
            (true, None) => "no order of the other writes explains it".to_owned(),
        }
    }

    /// The answers that would have been right; `None` if not all of them are known.
    fn right_answer_text(&self) -> Option<String> {
        match &self.conflict.right_answers[..] {
            _ if !self.conflict.knows_all_right_answers => None,
            [] => None,
            [one] => Some(format!("it must be {one}")),
            [most @ .., last] => {
                let most: Vec<String> = most.iter().map(ToString::to_string).collect();
                Some(format!("it must be {} or {last}", most.join(" or ")))
            }
        }
    }
}

/// For example `c1 read nothing at n1 (get k1)`.
fn read<S: Spec>(read: &Operation<S>) -> String {
    format!("{} read {}{} ({})", read.request.client, value(read), at_node(read), read.op)
}

/// For example `c1 had read 81 at n2 (get k1)`.
fn had_read<S: Spec>(read: &Operation<S>) -> String {
    format!("{} had read {}{} ({})", read.request.client, value(read), at_node(read), read.op)
}

fn value<S: Spec>(operation: &Operation<S>) -> &dyn Display {
    match &operation.outcome {
        Outcome::Ok(ret) => ret,
        Outcome::Refused => &"(refused)",
        Outcome::Unknown => &"(unknown)",
    }
}

/// The answer to a write. Many specifications have only one for all writes that succeeded.
fn answer<S: Spec>(operation: &Operation<S>) -> String {
    match &operation.outcome {
        Outcome::Ok(ret) => format!(" -> {ret}"),
        Outcome::Refused => " (refused)".to_owned(),
        Outcome::Unknown => " (outcome unknown)".to_owned(),
    }
}

/// For example `c0's put k1 81`.
fn client_and_op<S: Spec>(operation: &Operation<S>) -> String {
    format!("{}'s {}", operation.request.client, operation.op)
}

fn at_node<S: Spec>(operation: &Operation<S>) -> String {
    operation.node.map_or_else(String::new, |node| format!(" at {node}"))
}

/// The time from the end of the first operation to the beginning of the second, such as `1.630 s
/// after`.
fn gap_text<S: Spec>(early: &Operation<S>, late: &Operation<S>) -> String {
    match Time(micros(late.invoked.time.since(early.completed.time))) {
        Time(0..500) => "right after".to_owned(),
        gap => format!("{gap} after"),
    }
}
