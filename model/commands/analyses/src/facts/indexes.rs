//! Numbers the indexes and slots of a log densely, since those of a long-lived system exceed what the reference model holds.

use schism_reference::internal::departures::Departure;
use schism_reference::{Contradiction, Fact, FactRecord, Refusal};

/// The indexes that a file names, in order. The reference model sees the position of each.
pub(super) struct Indexes(Vec<u64>);

fn visit_indexes(fact: &mut Fact, mut visit: impl FnMut(&mut u64)) {
    match fact {
        Fact::Booted { applied, log_last } => [applied, log_last].into_iter().for_each(visit),
        Fact::Appended { index, .. }
        | Fact::Committed { index }
        | Fact::Applied { index, .. }
        | Fact::Configured { index, .. }
        | Fact::Snapshot { index, .. }
        | Fact::Truncated { last: index }
        | Fact::Matched { index, .. }
        | Fact::ChangeProposed { index }
        | Fact::Accepted { slot: index, .. }
        | Fact::Chosen { slot: index, .. }
        | Fact::Recovering { after: index } => visit(index),
        _ => {}
    }
}

impl Indexes {
    /// Replaces each index by its position. An entry follows another one afterwards only if it did before.
    pub(super) fn renumber(facts: &mut [FactRecord]) -> Indexes {
        let mut all = vec![0];
        for record in facts.iter_mut() {
            visit_indexes(&mut record.fact, |index| all.push(*index));
            if let Fact::Appended { index, .. } | Fact::Applied { index, .. } = record.fact {
                all.push(index - 1);
            }
        }
        all.sort_unstable();
        all.dedup();
        all.shrink_to_fit();
        let renumber = |index: &mut u64| *index = all.partition_point(|it| it < index) as u64;
        facts.iter_mut().for_each(|record| visit_indexes(&mut record.fact, renumber));
        Indexes(all)
    }

    /// The highest position.
    pub(super) const fn last(&self) -> u64 {
        self.0.len() as u64 - 1
    }

    fn restore(&self, index: &mut u64) {
        *index = self.0[*index as usize];
    }

    /// The refusal with the indexes of the file.
    pub(super) fn restore_refusal(&self, mut refusal: Refusal) -> Refusal {
        visit_indexes(&mut refusal.record.fact, |index| self.restore(index));
        match &mut refusal.contradiction {
            Contradiction::Committed { index, last, .. } => {
                self.restore(index);
                self.restore(last);
            }
            Contradiction::Log { last: index, .. }
            | Contradiction::Predecessor { index, .. }
            | Contradiction::Applied { index, .. }
            | Contradiction::Voters { index, .. }
            | Contradiction::Configuration { index, .. }
            | Contradiction::Unstored { last: index, .. }
            | Contradiction::Index(index)
            | Contradiction::Accepted { slot: index, .. }
            | Contradiction::Chosen { slot: index, .. }
            | Contradiction::Lacking { index, .. } => self.restore(index),
            _ => {}
        }
        refusal
    }

    /// The departure with the indexes of the file.
    pub(super) fn restore_departure(&self, mut departure: Departure) -> Departure {
        match &mut departure {
            Departure::OldTermCommit { index, .. } => self.restore(index),
            Departure::StaleVote { of_candidate: (_, one), own: (_, other), .. }
            | Departure::OverlappingChange { index: one, earlier: other } => {
                self.restore(one);
                self.restore(other);
            }
        }
        departure
    }
}
