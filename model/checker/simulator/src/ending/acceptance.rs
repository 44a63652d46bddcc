//! Asks the properties that allow stale reads, and a judge, whether they would accept the final reads. The quiesce phase
//! polls until they do, so it never stops at an answer that only needs more time.

use super::Cluster;
use crate::catch_panic_text;
use schism_core::node::Node;
use schism_history::history::History;
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_history::verdict::{Verdict, Violation};
use schism_properties::judge::Property;
use schism_recording::observation::{Observation, observe};
use schism_recording::trace::{End, Trace};
use std::ops::Range;
use std::sync::Arc;

/// The first failure that these properties would report if a run of `nodes` nodes settled now, with this history in
/// place of its own. A property that panics here is reported when it judges the whole run.
pub fn find_violation<N: Node, Judged: Node>(
    properties: &[Arc<dyn Property<Judged>>],
    (trace, nodes): (&Trace<N>, u32),
    history: &History<Judged::Spec>,
) -> Option<Violation> {
    let (lagging, disagreeing) = Default::default();
    let end = End::Settled { node: NodeId(1), lagging, disagreeing, unanswered_read: None };
    let ended = history.operations.iter().map(|it| it.invoked).max().unwrap_or_default();
    let mut found = None;
    Observation { end: &end, ended, ..observe(trace, nodes) }.with_values(
        history,
        &[],
        &[],
        &mut |run| {
            found = properties.iter().find_map(|property| {
                match catch_panic_text(|| property.judge(run)) {
                    Ok(Verdict::Fail(violation)) => Some(violation),
                    _ => None,
                }
            });
        },
    );
    found
}

/// The opinion of the properties on the current series of reads.
pub(super) struct Acceptance {
    /// The index in the history at which the series begins.
    first: usize,
    /// The attempts of all series that a later round has replaced.
    repeated: Vec<usize>,
    /// The earlier series that were rejected to their end. They must not hide that the current one lags, too.
    lost: Vec<Range<usize>>,
    /// A hash of the answers that were judged last, if they were rejected.
    rejected: Option<u64>,
    /// The length of the history at the last judgement.
    judged: usize,
    /// Whether the judge has rejected the last round, and that follows the probe.
    is_failing: bool,
    /// Whether an earlier series has ended like that. The run then fails, so no further wait is needed.
    has_failed: bool,
}

impl Acceptance {
    pub(super) const fn new() -> Acceptance {
        Acceptance {
            first: 0,
            repeated: Vec::new(),
            lost: Vec::new(),
            rejected: None,
            judged: 0,
            is_failing: false,
            has_failed: false,
        }
    }

    /// Begins a series at this index of the history.
    pub(super) fn next_series(mut self, first: usize) -> Acceptance {
        if self.rejected.take().is_some() {
            self.lost.push(self.first..self.judged);
        }
        Acceptance { first, has_failed: self.has_failed || self.is_failing, ..self }
    }

    pub(super) fn note_repeated(&mut self, attempts: impl Iterator<Item = usize>) {
        self.repeated.extend(attempts);
    }

    pub(super) fn into_repeated(self) -> Vec<usize> {
        self.repeated
    }

    pub(super) const fn is_rejected(&self) -> bool {
        self.rejected.is_some()
    }

    /// Judges the last round, unless the same `answers` were rejected before. A failure that the run also has without
    /// this series does not count, because no wait can remove it. That does not hold for a judge, which may miss a
    /// write in the same words with stale reads as with none.
    pub(super) fn judge<N: Node>(&mut self, cluster: Cluster<'_, N>, answers: u64) {
        let all = &cluster.record_so_far().history.operations;
        self.judged = all.len();
        if self.rejected == Some(answers) {
            return;
        }
        let mut counts = vec![true; all.len()];
        for index in self.repeated.iter().copied().chain(self.lost.iter().cloned().flatten()) {
            counts[index] = false;
        }
        let judge_first = |length: usize| {
            let kept = all[..length].iter().zip(&counts).filter(|(_, counts)| **counts);
            cluster
                .judge_responses(&History { operations: kept.map(|(it, _)| it.clone()).collect() })
        };
        let found = judge_first(all.len());
        let is_rejected = found.is_some() && found != judge_first(self.first);
        let kept = Vec::from_iter((0..all.len()).filter(|index| counts[*index]));
        let judge_rejects = !is_rejected && !self.has_failed && cluster.is_rejected_by_judge(&kept);
        self.is_failing = judge_rejects
            && all[..self.first].iter().any(|it| it.is_probe() && !N::Spec::is_read(&it.op));
        self.rejected = (is_rejected || judge_rejects).then_some(answers);
    }
}
