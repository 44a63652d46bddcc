//! Reports how much of the library's limits a node uses. Gauges show that, since no fact does.

use super::{LOW_IN_FLIGHT_LIMIT, LOW_SIZE_LIMIT, Server};
use schism::Io;

/// The name of each gauge, with the highest value that the library allows if its limits are low.
pub(crate) const LIMITS: [(&str, u64); 4] = [
    ("appends-in-flight", LOW_IN_FLIGHT_LIMIT as u64),
    ("uncommitted-bytes", LOW_SIZE_LIMIT),
    ("removed-followers", 0),
    ("entries-wrongly-persisted", 0),
];

impl Server {
    /// Reports the gauges of [`LIMITS`] that have changed.
    pub(super) fn report_usage(&mut self, io: &mut Io<Self>) {
        let [in_flight, bytes, removed] = if self.leads() { self.leader_usage() } else { [0; _] };
        // The library must not count an entry as persisted before the write of that very entry has been synced.
        let log = &self.raft.raft.raft_log;
        let durable = self.pending_writes.first_index().map_or(log.last_index(), |it| it - 1);
        let usage = [in_flight, bytes, removed, log.persisted.saturating_sub(durable)];
        let before = self.reported_usage.replace(usage);
        for (at, (name, _)) in LIMITS.into_iter().enumerate() {
            if before.is_none_or(|before| before[at] != usage[at]) {
                io.gauge(name, usage[at]);
            }
        }
    }

    fn leader_usage(&self) -> [u64; 3] {
        let raft = &self.raft.raft;
        let in_flight = raft.prs().iter().map(|(_, progress)| progress.ins.count()).max();
        // The entries of earlier leaders do not count.
        let newest = self.raft.store().log.entries().iter().rev();
        let own =
            newest.take_while(|it| it.index > raft.raft_log.committed && it.term == raft.term);
        let config = raft.prs().conf();
        let is_member = |id: u64| config.voters().contains(id) || config.learners().contains(&id);
        let removed = raft.prs().iter().filter(|(id, _)| !is_member(**id)).count();
        [in_flight.unwrap_or(0), own.map(|it| it.data.len()).sum(), removed].map(|it| it as u64)
    }
}
