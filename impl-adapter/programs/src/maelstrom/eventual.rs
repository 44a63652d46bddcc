//! Judges eventually consistent sets and counters: the last read of each node must be complete. The
//! checks are those of [`eventual`], with the clauses under which failures of Maelstrom nodes are saved.

use super::workload::{Workload, WrongAnswer, final_answers};
use schism::NodeId;
use schism::history::{History, Operation, Outcome};
use schism::spec::workload::{self, AnyWorkload, Op};
use schism_history::anomaly::{Finding, Names};
use schism_history::eventual::{self, NO_SUM};
use schism_history::internal::failure_name::LOST_ELEMENT;

/// The key of the only set or counter.
pub(super) const KEY: u64 = 1;

/// A workload whose operations mean the same as some of [`AnyWorkload`].
pub(super) trait Translated: Workload {
    fn translate(history: &History<Self>) -> History<AnyWorkload>;
}

/// The places of all writes and of the last answered read of a node, and a history of only those.
fn final_part<W: Translated>(
    history: &History<W>,
    node: NodeId,
) -> Option<(Vec<usize>, History<AnyWorkload>)> {
    let (read, ..) = final_answers(history, node).next_back()?;
    let (mut places, mut part) = (Vec::new(), History::default());
    for (place, operation) in history.operations.iter().enumerate() {
        if !W::is_read(&operation.op) {
            places.push(place);
            part.operations.push(operation.clone());
        }
    }
    places.push(read);
    part.operations.push(history.operations[read].clone());
    Some((places, W::translate(&part)))
}

/// Whether a node was read after the last acknowledged write, and its answer was right.
pub(super) fn is_complete<W: Translated>(history: &History<W>, node: NodeId) -> bool {
    final_part(history, node).is_some_and(|(_, part)| is_complete_part(&part))
}

fn is_complete_part(part: &History<AnyWorkload>) -> bool {
    let Some((read, writes)) = part.operations.split_last() else { return false };
    let is_before =
        |write: &Operation<_>| !matches!(write.outcome, Outcome::Ok(_)) || write.precedes(read);
    writes.iter().all(is_before) && check(part, &[writes.len()]).is_none()
}

/// See [`Workload::find_wrong_answer`].
pub(super) fn find_wrong_answer<W: Translated>(
    history: &History<W>,
    nodes: u32,
    has_settled: bool,
) -> Option<WrongAnswer> {
    if let Some(wrong) = check(&W::translate(history), &[]) {
        return Some(wrong);
    }
    (1..=nodes).filter(|_| has_settled).find_map(|node| {
        let (places, part) = final_part(history, NodeId(node))?;
        let mut wrong = check(&part, &[places.len() - 1])?;
        wrong.operations.iter_mut().for_each(|index| *index = places[*index]);
        Some(wrong)
    })
}

fn check(history: &History<AnyWorkload>, final_reads: &[usize]) -> Option<WrongAnswer> {
    let kind = workload::Workload::of(&history.operations.last()?.op);
    let names = RequestNames { history, kind };
    let Finding::Violated(anomaly) = eventual::check(history, final_reads, &names) else {
        return None;
    };
    let shrinks = history.operations.iter().any(|o| matches!(o.op, Op::Add(_, ..0)));
    let clause = match anomaly.name {
        // The other operation is the request that was refused.
        "unexpected element" if anomaly.operations.len() > 1 => "a refused value was read",
        "unexpected element" => "a value was never sent",
        LOST_ELEMENT => "an acknowledged value is missing",
        "count too low" | "count too high" if shrinks => NO_SUM,
        "count too low" => "an acknowledged increment is missing",
        "count too high" => "the counter is too high",
        other => other,
    };
    Some(WrongAnswer {
        clause,
        explanation: anomaly.sentences.join(" "),
        operations: anomaly.operations,
    })
}

struct RequestNames<'a> {
    history: &'a History<AnyWorkload>,
    kind: workload::Workload,
}

impl Names for RequestNames<'_> {
    fn operation(&self, index: usize) -> String {
        let operation = &self.history.operations[index];
        let node = operation.node.map(|node| format!(" at {node}")).unwrap_or_default();
        format!("{}{node}", operation.request.client)
    }

    fn key(&self, _: u64) -> String {
        format!("the {}", self.kind)
    }
}
