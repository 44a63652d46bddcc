//! Reports the abstract state of a cluster of programs to the search: roles, relative terms, broken links and pending
//! requests, without the identities of the nodes. Code coverage levels off after a few cases, while overlapping faults
//! keep leading to new states. Mallory (Meng and others, CCS 2023) also guides its faults by abstract states.

use super::Simulator;
use super::process::Process;
use schism_core::fault::Seen;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use std::collections::BTreeSet;

impl<N: Node> Simulator<'_, N> {
    /// Records the state after a fault has begun or ended at this node, or after its role has changed.
    #[cold]
    pub(super) fn note_abstract_state(&mut self, node: NodeId) {
        if self.processes.len() == 1 {
            return;
        }
        let leaders = self.processes.iter().filter(|it| !it.is_down() && it.reported.role.leads());
        // The roles of a target file can each have a leader of their own.
        let group = |id: NodeId| self.schedule.claim.named_nodes.get(id.index()).map(|it| it.group);
        let leaders = leaders.filter(|it| group(it.io.id) == group(node));
        let newest = leaders.clone().max_by_key(|it| it.reported.role.term).map(|it| it.io.id);
        let oldest = leaders.min_by_key(|it| it.reported.role.term).map(|it| it.io.id);
        let digest = self.abstract_state();
        match oldest.zip(newest).filter(|(old, new)| old != new) {
            Some((old, new)) => self.note_sighting(old, Seen::Rivals(digest, new)),
            None => self.note_sighting(node, Seen::State(digest, newest)),
        }
    }

    /// Nodes in the same state count once, so that large clusters do not have many more states than small ones.
    fn abstract_state(&self) -> u64 {
        let operations = self.trace.history.operations.iter().enumerate();
        let pending = operations.filter(|(index, _)| self.clients.requests.is_waiting(*index));
        let asked: BTreeSet<NodeId> = pending.filter_map(|(_, it)| it.node).collect();
        let members = self.processes.iter().filter(|it| !it.standing.is_absent());
        let term = members.clone().map(|it| it.reported.role.term).max().unwrap_or(0);
        let links = &self.transport.network.links;
        let is_broken = |from, to| links.is_cut(from, to) || links.is_held(from, to);
        let state_of = |process: &Process<N>| {
            let (id, role) = (process.io.id, process.reported.role);
            let mut others = members.clone().map(|it| it.io.id).filter(|other| *other != id);
            let hears = others.clone().filter(|other| !is_broken(*other, id)).count();
            let links = (hears == 0, others.any(|other| is_broken(id, other)));
            let life = (process.paused, process.reported.recovering, process.standing.is_away);
            (!process.is_down())
                .then(|| (role.name, role.term < term, life, links, asked.contains(&id)))
        };
        let states: BTreeSet<_> = members.clone().map(state_of).collect();
        states.into_iter().fold(Seed(0), Seed::fork_by_hash).0
    }
}
