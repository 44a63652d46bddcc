//! Counts acknowledged writes that a cluster lost. This is what a recovery point objective limits.
//!
//! After the quiesce phase, the log of the node that acknowledged the last write is the truth. A
//! write is lost if that log does not contain its request.

use schism_history::history::{History, Outcome};
use schism_history::id::{NodeId, RequestId};
use schism_history::spec::Spec;
use schism_recording::trace::End;
use schism_reference::fact::{Fact, FactRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The clients' acknowledged writes of one run, or of many.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct AckedWrites {
    /// Number of writes that were acknowledged.
    pub acked: u64,
    /// Number of them that the cluster lost.
    pub lost: u64,
}

impl AckedWrites {
    /// Adds the writes of other runs.
    pub const fn merge(&mut self, other: AckedWrites) {
        self.acked += other.acked;
        self.lost += other.lost;
    }
}

/// Counts the acknowledged writes of a run. Returns `None` if the run did not settle, or if the
/// nodes do not name the requests in their log entries.
pub fn count_acked_writes<S: Spec>(
    history: &History<S>,
    facts: &[FactRecord],
    end: &End,
) -> Option<AckedWrites> {
    let End::Settled { node, .. } = end else { return None };
    // The log of a program may lack any line.
    let log = FinalLog::new(*node, facts)
        .filter(|_| !schism_reference::fact::come_from_programs(facts))?;
    let writes = history.operations.iter().filter(|operation| {
        let acked = matches!(operation.outcome, Outcome::Ok(_));
        acked && !operation.is_probe() && !S::is_read(&operation.op)
    });
    let mut counts = AckedWrites::default();
    for write in writes {
        counts.acked += 1;
        counts.lost += u64::from(log.certainly_lacks(write.request));
    }
    Some(counts)
}

/// The requests in a node's log at the end of a run.
struct FinalLog {
    requests: BTreeSet<RequestId>,
    /// Whether the content of the whole log is known.
    is_complete: bool,
}

impl FinalLog {
    /// Reconstructs the log from the facts. Returns `None` if no entry names its request.
    fn new(node: NodeId, facts: &[FactRecord]) -> Option<FinalLog> {
        let mut log: BTreeMap<u64, Option<RequestId>> = BTreeMap::new();
        // The content of a snapshot is known only from the entries that some node applied.
        let mut applied: BTreeMap<u64, Option<RequestId>> = BTreeMap::new();
        let mut snapshot = 0;
        for record in facts {
            match record.fact {
                Fact::Applied { index, entry, .. } => {
                    applied.insert(index, entry.request);
                }
                _ if record.node != node => {}
                Fact::Booted { applied, log_last } => {
                    log.split_off(&log_last.saturating_add(1));
                    snapshot = snapshot.max(applied);
                }
                Fact::Appended { index, entry } => {
                    log.split_off(&index);
                    log.insert(index, entry.request);
                }
                Fact::Snapshot { index, .. } => snapshot = snapshot.max(index),
                _ => {}
            }
        }
        let last = log.last_key_value().map_or(snapshot, |(last, _)| (*last).max(snapshot));
        let mut entries = applied;
        entries.extend(log);
        entries.split_off(&last.saturating_add(1));
        let requests: BTreeSet<RequestId> = entries.values().copied().flatten().collect();
        // Indexes start at 1.
        let is_complete = entries.len() as u64 == last;
        (!requests.is_empty()).then_some(FinalLog { requests, is_complete })
    }

    fn certainly_lacks(&self, request: RequestId) -> bool {
        self.is_complete && !self.requests.contains(&request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::test_support::history;
    use schism_history::id::ClientId;
    use schism_history::spec::kv::PutGet;
    use schism_history::time::Time;
    use schism_reference::fact::Entry;

    const fn request(number: u32) -> RequestId {
        RequestId { client: ClientId(0), number }
    }

    fn facts(all: &[(u32, Fact)]) -> Vec<FactRecord> {
        let record = |(order, (node, fact)): (u64, &(u32, Fact))| FactRecord {
            time: Time::millis(order),
            order,
            node: NodeId(*node),
            incarnation: 0,
            fact: *fact,
        };
        (1..).zip(all).map(record).collect()
    }

    fn entry(number: u32) -> Entry {
        Entry { term: 1, digest: number.into(), request: Some(request(number)) }
    }

    fn appended(index: u64, number: u32) -> Fact {
        Fact::Appended { index, entry: entry(number) }
    }

    fn applied(index: u64, number: u32) -> Fact {
        Fact::Applied { index, entry: entry(number), effective: true }
    }

    /// The counts of a run in which c0 wrote three times. The last write was not acknowledged.
    fn count(all: &[(u32, Fact)]) -> Option<AckedWrites> {
        let history = history::<PutGet>(
            "10..20 c0 n1 put k1 1 -> ok
            30..40 c0 n1 put k1 2 -> ok
            50..60 c0 n1 put k1 3 -> unknown
            70..80 c0 n1 get k1 -> 2",
        );
        let node = NodeId(1);
        let end = End::Settled {
            node,
            lagging: Vec::new(),
            disagreeing: Vec::new(),
            unanswered_read: None,
        };
        count_acked_writes(&history, &facts(all), &end)
    }

    #[test]
    fn a_write_is_lost_if_the_final_log_lacks_it() {
        let both = [(1, appended(1, 0)), (1, appended(2, 1))];
        assert_eq!(count(&both), Some(AckedWrites { acked: 2, lost: 0 }));
        // Another entry replaces the second write.
        let replaced = [both[0], both[1], (1, appended(2, 7))];
        assert_eq!(count(&replaced), Some(AckedWrites { acked: 2, lost: 1 }));
        // A restart finds a shorter log.
        let cut = [both[0], both[1], (1, Fact::Booted { applied: 0, log_last: 1 })];
        assert_eq!(count(&cut), Some(AckedWrites { acked: 2, lost: 1 }));
        // Only the other node has it.
        assert_eq!(count(&[both[0], (2, appended(2, 1))]), Some(AckedWrites { acked: 2, lost: 1 }));
    }

    #[test]
    fn nothing_is_lost_that_a_snapshot_may_contain() {
        let snapshot = (1, Fact::Snapshot { index: 2, term: 1, digest: 5 });
        let known = [(2, applied(1, 0)), (2, applied(2, 1)), snapshot];
        assert_eq!(count(&known), Some(AckedWrites { acked: 2, lost: 0 }));
        // Nobody reported the second entry, so it may be the missing write.
        assert_eq!(count(&[known[0], snapshot]), Some(AckedWrites { acked: 2, lost: 0 }));
    }

    #[test]
    fn logs_without_requests_show_nothing() {
        let nameless = Entry { request: None, ..entry(1) };
        assert_eq!(count(&[(1, Fact::Appended { index: 1, entry: nameless })]), None);
        assert_eq!(count(&[]), None);
    }
}
