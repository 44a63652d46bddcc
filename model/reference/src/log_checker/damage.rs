//! Checks the nodes whose disks a fault has damaged. Such a node may start without its promises and entries, but must
//! not act as if it never had them (Alagappan et al., Protocol-Aware Recovery for Consensus-Based Storage, FAST 2018).
//!
//! The clauses stay the same. They are broken by a vote or an accepted value, and not by the start.

use super::LogChecker;
use super::persistent::{GrowableList, ListKind};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::FactRecord;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The durable state that a damaged node may have lost, and on which other nodes may rely.
#[derive(Clone, Copy, Default, Hash, Debug)]
pub(super) struct Damage {
    /// The highest term that it was in.
    term: u64,
    /// Its last vote that can have elected a leader: the term, the candidate and the time.
    vote: Option<(u64, NodeId, Time)>,
    /// Its highest promise, with its time, and the last epoch up to there that has a leader.
    promise: Option<(u64, Time, u64)>,
    /// The index of its last entry that no leader may replace.
    index: u64,
    /// Number of known configurations. After another one, the node may be a new member.
    configurations: usize,
    /// Whether it has reported its term since it started. The first report may repeat an old vote.
    has_reported_term: bool,
}

impl<K: ListKind> LogChecker<K> {
    /// Lets a damaged node that has just started lack any of its durable state.
    pub(super) fn excuse_losses(&mut self, node: usize) {
        let Some(earlier) = self.nodes[node].damage else { return };
        let configurations = self.configs.since(0).count();
        let earlier = Some(earlier).filter(|it| it.configurations == configurations);
        let (earlier, id) = (earlier.unwrap_or_default(), NodeId::from_index(node));
        let member = &mut self.nodes[node];
        let term = std::mem::take(&mut member.highest_term);
        let leader = self.leaders.iter().rfind(|leader| leader.term <= term);
        let has_led = leader.is_some_and(|it| (it.term, it.node) == (term, id));
        let vote = member.vote.take().filter(|vote| *vote != id || has_led);
        member.damage = Some(Damage {
            term: earlier.term.max(term),
            vote: earlier.vote.max(vote.map(|vote| (term, vote, member.vote_since.0))),
            promise: earlier.promise.max(leader.map(|it| (term, member.term_since.0, it.term))),
            index: earlier.index.max(std::mem::take(&mut member.must_keep_index)),
            configurations,
            has_reported_term: false,
        });
        member.vote_reported = false;
        member.votes.slots.truncate(0);
    }

    /// The damage of a node, if the facts show that it is still the same member.
    fn binding_damage(&self, node: usize) -> Option<Damage> {
        let damage = self.nodes[node].damage?;
        let is_same_member = damage.configurations == self.configs.since(0).count()
            && (damage.configurations > 0 || !self.has_replaced_node());
        (is_same_member && !self.is_logged(node)).then_some(damage)
    }

    /// Checks that a damaged node votes neither a second time, nor for a log without its committed entries. Call it
    /// before the term is recorded.
    #[cold]
    pub(super) fn check_vote_after_damage(
        &mut self,
        node: usize,
        record: &FactRecord,
        term: u64,
        vote: Option<NodeId>,
    ) -> CheckResult {
        let (damage, member) = (self.binding_damage(node), &mut self.nodes[node]);
        member.damage.iter_mut().for_each(|it| it.has_reported_term = true);
        let is_new = (member.highest_term, member.vote) != (term, vote);
        let (Some(damage), Some(candidate)) = (damage, vote.filter(|_| is_new)) else {
            return Ok(());
        };
        if let Some((_, vote, time)) = damage.vote.filter(|it| it.0 == term && it.1 != candidate) {
            let contradiction = Contradiction::Vote { vote, time, restarted: true };
            self.skipped.refuse(Clause::VoteNeverChanges, record, contradiction)?;
        }
        let (index, other) = (damage.index, candidate.0.wrapping_sub(1) as usize);
        // Another damaged node may have had the entry when it asked for the vote.
        let is_comparable = self
            .nodes
            .get(other)
            .is_some_and(|it| !it.log.is_unknown(index) && (other == node || it.damage.is_none()));
        if !(is_comparable && self.is_gapless(other) && damage.has_reported_term)
            || self.skipped.contains(Clause::LeaderIsComplete)
        {
            return Ok(());
        }
        let (log, committed) = (&self.nodes[other].log, &self.committed[index as usize - 1]);
        if term <= damage.term.max(committed.term) || log.id_at(index) == committed.entry {
            return Ok(());
        }
        let contradiction = self.committed_contradiction(index, log.id_at(index), log.last());
        self.skipped.refuse(Clause::DurableEntriesStay, record, contradiction)
    }

    /// The promise that a damaged node breaks if it accepts a value in this epoch. No other node relies on a promise
    /// that has elected no leader.
    pub(super) fn lost_promise(&self, node: usize, epoch: u64) -> Option<Contradiction> {
        let (term, time, led) = self.binding_damage(node)?.promise?;
        (epoch < led).then_some(Contradiction::Term { term, time, restarted: true })
    }
}
