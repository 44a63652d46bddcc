//! Tells from the reads at the end of a history what became of a write: it is lost, it was rolled
//! back, or only some nodes have it.

use crate::history::{History, Operation, Outcome};
use crate::id::NodeId;
use crate::spec::Spec;
use std::collections::BTreeMap;

/// The answered reads of the part that `op` touches, as places. `is_undivided` takes all parts.
fn answered_reads<'a, S: Spec>(
    history: &'a History<S>,
    op: &S::Op,
    is_undivided: bool,
) -> impl DoubleEndedIterator<Item = (usize, &'a Operation<S>)> + Clone + use<'a, S> {
    let part = S::part(op);
    history.operations.iter().enumerate().filter(move |(_, read)| {
        matches!(read.outcome, Outcome::Ok(_))
            && S::is_read(&read.op)
            && (is_undivided || S::part(&read.op) == part)
    })
}

/// The last read of a part, if all of its final reads have the answer of `read`. The final reads are
/// those of the checker itself, or else the last one.
pub(super) fn last_if_unanimous<S: Spec>(
    history: &History<S>,
    read: &Operation<S>,
    is_undivided: bool,
) -> Option<usize> {
    let reads = answered_reads(history, &read.op, is_undivided);
    let (last, _) = reads.clone().next_back()?;
    let mut finals = reads.filter(|(place, other)| other.is_probe() || *place == last);
    finals.all(|(_, other)| other.outcome == read.outcome).then_some(last)
}

/// The last answer of each node to one read of the checker, if these differ.
pub(super) struct Disagreement {
    /// The reads, grouped by their answers. The largest group is the first.
    pub(super) groups: Vec<Vec<usize>>,
}

impl Disagreement {
    pub(super) fn find<S: Spec>(history: &History<S>, op: &S::Op) -> Option<Disagreement> {
        let mut last: BTreeMap<NodeId, usize> = BTreeMap::new();
        for (place, read) in answered_reads(history, op, false) {
            last.extend(read.node.filter(|_| read.is_probe() && read.op == *op).zip(Some(place)));
        }
        let answer = |place: usize| &history.operations[place].outcome;
        let mut groups: Vec<Vec<usize>> = Vec::new();
        for place in last.into_values() {
            match groups.iter_mut().find(|group| answer(group[0]) == answer(place)) {
                Some(group) => group.push(place),
                None => groups.push(vec![place]),
            }
        }
        groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
        (groups.len() > 1).then_some(Disagreement { groups })
    }

    /// The reads that differ from the most frequent answer. There are none if no answer is that.
    pub(super) fn outliers(&self) -> Vec<usize> {
        let has_majority = self.groups[0].len() > self.groups[1].len();
        if has_majority { self.groups[1..].concat() } else { Vec::new() }
    }
}
