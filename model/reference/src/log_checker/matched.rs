//! Checks what a leader believes about the logs of its followers. A wrong belief shows at once, long before it makes the
//! leader commit an entry that no majority has.

use super::LogChecker;
use super::node_log::EntryId;
use super::persistent::{GrowableList, ListKind};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::FactRecord;
use schism_history::id::NodeId;

impl<K: ListKind> LogChecker<K> {
    /// Checks that the follower has had the leader's entry at `index` at some time. It may have lost the entry since its
    /// reply, if a later leader has replaced it.
    pub(super) fn check_matched(
        &self,
        node: usize,
        record: &FactRecord,
        follower: NodeId,
        index: u64,
    ) -> CheckResult {
        let (leader, other) = (&self.nodes[node], follower.0.wrapping_sub(1) as usize);
        // Some libraries count the leader's own entries before they are durable.
        let Some(member) = self.nodes.get(other).filter(|_| other != node && other < 64) else {
            return Ok(());
        };
        if !(leader.is_leader() && self.is_gapless(node) && self.is_gapless(other))
            || self.entries.is_empty()
            || leader.log.is_unknown(index)
            || member.log.was_unknown(index)
            || self.snapshots.last().is_some_and(|snapshot| snapshot.index >= index)
        {
            return Ok(());
        }
        // The leader's own disk may be behind.
        let id = match index <= leader.log.last() {
            true => Some(leader.log.id_at(index)),
            false => self.entries.find(index, leader.elected_term),
        };
        if id.is_some_and(|id| self.entries.get(id).holders >> other & 1 == 1) {
            return Ok(());
        }
        let contradiction = Contradiction::Unstored {
            entry: self.entries.entry(id.unwrap_or(EntryId::UNKNOWN)),
            own_entry: self.entries.entry(member.log.id_at(index)),
            last: member.log.last(),
        };
        self.skipped.refuse(Clause::MatchedIsStored, record, contradiction)
    }
}
