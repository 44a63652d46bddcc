//! Decides which sets of nodes can elect a leader and commit a value, and checks that the two kinds intersect.
//!
//! Nodes may report the sizes of their quorums. Otherwise the protocol decides: a commit needs a majority of the
//! voters, or all of them.

use super::LogChecker;
use super::node_log::EntryId;
use super::persistent::{GrowableList, ListKind};
use crate::clause::{CheckResult, Clause, Contradiction};
use crate::fact::{Config, Entry, FactRecord, NodeSet, Quorums};
use crate::protocol::{CommitRule, Protocol};
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The sizes of quorums that nodes have reported.
#[derive(Clone, Debug)]
pub(super) struct ReportedQuorums<K: ListKind> {
    /// Each different report, with the first node that made it.
    pub all: K::List<(Quorums, NodeId, Time)>,
    /// Whether any node has replaced the quorums that it had reported.
    pub has_changed: bool,
}

impl<K: ListKind> Default for ReportedQuorums<K> {
    fn default() -> Self {
        ReportedQuorums { all: K::List::default(), has_changed: false }
    }
}

/// Whether a set that elects in `electing` can avoid a set that commits in `committing`.
fn can_be_disjoint(electing: Quorums, committing: Quorums) -> bool {
    let shared = NodeSet(electing.voters.0 & committing.voters.0).len();
    let needed = |quorums: Quorums, size: u32| size.saturating_sub(quorums.voters.len() - shared);
    needed(electing, electing.elect).saturating_add(needed(committing, committing.commit)) <= shared
}

impl<K: ListKind> LogChecker<K> {
    #[inline]
    pub(super) fn commit_rule(&self) -> CommitRule {
        match self.protocol {
            Some(protocol) => protocol.commit_rule(),
            None if self.is_by_slot => CommitRule::Unknown,
            None => CommitRule::Majority,
        }
    }

    /// Checks that each set that elects intersects each set that commits. That must also hold with the node's previous
    /// quorums, and with those of the other nodes until the first change. A node that lags may miss several changes.
    pub(super) fn check_quorums(
        &mut self,
        node: usize,
        record: &FactRecord,
        new: Quorums,
    ) -> CheckResult {
        let previous = self.nodes[node].quorums.replace((new, record.incarnation));
        self.quorums.has_changed |= previous.is_some_and(|(old, _)| old != new);
        let is_same_life = |(_, incarnation): &(Quorums, u32)| *incarnation == record.incarnation;
        // The voters of a configuration decide only the slots after it.
        let configured = self.nodes[node].config_usage.current.map(|(_, config)| config.voters);
        let is_replaced =
            |old: &Quorums| old.voters != new.voters && configured == Some(new.voters);
        let own = previous.filter(is_same_life).map(|(old, _)| old).filter(|old| !is_replaced(old));
        let is_initial = !self.quorums.has_changed && self.are_all_exact();
        let others = self.quorums.all.iter().filter(|it| is_initial && it.0.voters == new.voters);
        let others = others.map(|&(quorums, node, time)| (quorums, Some((node, time))));
        let own = [new].into_iter().chain(own.filter(|_| !self.is_logged(node)));
        for (quorums, first) in own.map(|it| (it, None)).chain(others) {
            if can_be_disjoint(new, quorums) || can_be_disjoint(quorums, new) {
                let contradiction = Contradiction::Disjoint { quorums, first };
                self.skipped.refuse(Clause::QuorumsIntersect, record, contradiction)?;
            }
        }
        if self.quorums.all.iter().all(|it| it.0 != new) {
            self.quorums.all.push((new, record.node, record.time));
        }
        Ok(())
    }

    /// Whether the facts show which quorum a node needs for a commit. A program may change its members without a fact.
    #[inline]
    pub(super) fn knows_commit_quorum(&self, node: usize) -> bool {
        let is_configured = !self.is_program(node) || self.uses_configuration(node);
        let has_rule = is_configured && self.commit_rule() != CommitRule::Unknown;
        self.nodes.len() <= 64 && self.is_exact(node) && (has_rule || !self.quorums.all.is_empty())
    }

    /// Checks that a quorum may hold one of these entries. `unreported` are the nodes that may hold any entry.
    #[inline]
    pub(super) fn check_holders(
        &self,
        node: usize,
        record: &FactRecord,
        entry: Option<Entry>,
        candidates: impl Iterator<Item = EntryId>,
        unreported: u64,
    ) -> CheckResult {
        let mut most = unreported;
        for holders in candidates.map(|id| unreported | self.entries.get(id).holders) {
            if self.missing_commit_quorum(node, entry, holders).is_none() {
                return Ok(());
            }
            most = std::cmp::max_by_key(most, holders, |it| it.count_ones());
        }
        match self.missing_commit_quorum(node, entry, most) {
            Some(missing) => self.skipped.refuse(Clause::CommitNeedsQuorum, record, missing),
            None => Ok(()),
        }
    }

    /// Why `node` must not consider an entry committed that exactly the `holders` have; `None` if it may.
    pub(super) fn missing_commit_quorum(
        &self,
        node: usize,
        entry: Option<Entry>,
        holders: u64,
    ) -> Option<Contradiction> {
        if !self.quorums.all.is_empty() {
            return self.missing_sized_quorum(holders, |it| it.commit);
        }
        // A follower learns of commits from a leader, which may use voters that it has yet to report.
        if !self.configs.is_empty() && !self.nodes[node].is_leader() && !self.are_all_exact() {
            return None;
        }
        match self.commit_rule() {
            CommitRule::Unknown => None,
            CommitRule::AllVoters => self.missing_voters(node, entry, holders),
            CommitRule::Majority if self.configs.is_empty() => {
                let voters = self.first_voters.map_or(u64::MAX, |voters| voters.0);
                let needed =
                    self.first_voters.map_or(self.nodes.len() as u32, NodeSet::len) / 2 + 1;
                // A declared member that the cluster lacks reports nothing.
                let absent = u64::MAX.unbounded_shl(self.nodes.len() as u32);
                let holders = voters & (holders | self.first_voters.map_or(0, |_| absent));
                (holders.count_ones() < needed).then_some(Contradiction::Quorum {
                    entry,
                    holders,
                    needed,
                })
            }
            CommitRule::Majority => {
                let leads = self.nodes[node].is_leader() && !self.is_by_slot;
                if self.is_possible_commit_quorum(node, leads, holders) {
                    return None;
                }
                let (index, config) = self.violated_configuration(node)?;
                Some(Contradiction::Voters { entry, holders, index, config })
            }
        }
    }

    /// The contradiction if these nodes are no quorum of any reported size. Voters without sizes need a majority.
    pub(super) fn missing_sized_quorum(
        &self,
        nodes: u64,
        size: fn(Quorums) -> u32,
    ) -> Option<Contradiction> {
        let all = || self.quorums.all.iter().map(|it| it.0);
        let is_quorum = |it: Quorums| NodeSet(nodes & it.voters.0).len() >= size(it);
        let is_other_majority = |it: Config| {
            all().all(|sized| sized.voters != it.voters) && it.is_quorum(NodeSet(nodes))
        };
        if all().any(is_quorum) || self.configs.since(0).any(is_other_majority) {
            return None;
        }
        let quorums = all().next_back()?;
        let (voters, needed) = (quorums.voters, size(quorums));
        Some(Contradiction::TooFew { holders: nodes & voters.0, voters, needed })
    }

    /// Whether a value that these nodes have accepted in one epoch is chosen, even if no node learns that.
    pub(super) fn is_certain_quorum(&self, acceptors: u64) -> bool {
        let Some(&(quorums, ..)) = self.quorums.all.last() else { return false };
        self.quorums.all.len() == 1
            && NodeSet(acceptors & quorums.voters.0).len() >= quorums.commit
            && self.configs.since(0).all(|config| config.voters == quorums.voters)
            && !self.has_replaced_node()
            && self.nodes.iter().all(|member| member.damage.is_none())
    }

    /// The leader may already use a later set than `node`, so any such set is enough.
    fn missing_voters(
        &self,
        node: usize,
        entry: Option<Entry>,
        holders: u64,
    ) -> Option<Contradiction> {
        let (_, own) = self.nodes[node].config_usage.current?;
        let lacking = |config: Config| (config.voters.0 | config.outgoing.0) & !holders;
        let mut possible = self.configs.since(self.nodes[node].config_usage.index_at_commit);
        possible.all(|config| lacking(config) != 0).then(|| Contradiction::Lacking {
            index: 0,
            entry,
            nodes: lacking(own),
            config: own,
        })
    }

    /// Checks that each member of a new in-sync set has the last committed entry, since any of them may become leader.
    pub(super) fn check_in_sync(&self, record: &FactRecord, config: Config) -> CheckResult {
        let index = self.committed.len() as u64;
        let Some(id) = self.committed.last().map(|it| it.entry).filter(|id| id.is_known()) else {
            return Ok(());
        };
        let known = self.entries.get(id);
        let lacks_it = |voter: &NodeId| {
            let node = voter.index();
            self.nodes.get(node).is_some_and(|member| !member.log.is_unknown(index))
                && self.is_gapless(node)
                && !NodeSet(known.holders).contains(*voter)
        };
        let nodes = config.voters.iter().filter(lacks_it).collect::<NodeSet>().0;
        let is_in_snapshot = self.snapshots.last().is_some_and(|it| it.index >= index);
        // The entry may have been committed by a later set, if its leader reports late.
        let is_certain = nodes != 0 && !is_in_snapshot && self.are_all_exact();
        if self.protocol != Some(Protocol::InSync) || !is_certain {
            return Ok(());
        }
        let contradiction =
            Contradiction::Lacking { index, entry: Some(known.entry), nodes, config };
        self.skipped.refuse(Clause::InSyncIsComplete, record, contradiction)
    }

    /// The nodes that may have promised an epoch. A node counts unless its exact facts show a lower promise.
    pub(super) fn possible_promisers(&self, epoch: u64) -> u64 {
        let members = self.nodes.iter().enumerate();
        members.fold(0, |set, (node, member)| {
            let is_lower = (1..epoch).contains(&member.current_term)
                && self.is_exact(node)
                && member.damage.is_none();
            set | u64::from(!is_lower).unbounded_shl(node as u32)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formula_for_disjoint_quorums_agrees_with_a_search_of_all_sets() {
        let systems = |voters: u64| {
            let sizes = move || 1..=voters.count_ones();
            let voters = NodeSet(voters);
            sizes()
                .flat_map(move |elect| sizes().map(move |commit| Quorums { voters, elect, commit }))
        };
        for (one, other) in
            (1..16).flat_map(systems).flat_map(|it| (1..16).flat_map(systems).map(move |o| (it, o)))
        {
            let is_split = |set: u64| {
                (set & one.voters.0).count_ones() >= one.elect
                    && (!set & other.voters.0).count_ones() >= other.commit
            };
            assert_eq!(can_be_disjoint(one, other), (0..16).any(is_split), "{one:?} {other:?}");
        }
    }
}
