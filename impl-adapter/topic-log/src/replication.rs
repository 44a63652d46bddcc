//! The replication state of a partition on its leader: which records all in-sync replicas have, and
//! which requests can be answered. The state is kept by `rivven-cluster`, unchanged.
//!
//! The library measures lag with `Instant::now`, which a simulation cannot control. But only
//! `check_replica_health` and `cleanup_stale_pending_acks` depend on these times. Neither is called
//! here: the broker measures lag on its own clock, and passes on each new in-sync set. The timeout in
//! `wait_for_acks` never ends, because nothing drives the timers of its runtime.
//!
//! It avoids the bugs of rivven-cluster in docs/FINDINGS.md. It waits for the offset after a record, lets a replica
//! join only with all committed records, and hides fetches while fewer than `min_isr` replicas are in sync. Its leader
//! removes a replica only after the controller has agreed; otherwise the controller could elect a replica for which the
//! leader no longer waits.

use crate::mutants::Bug;
use crate::spec::PartitionId;
use rivven_cluster::{Acks, PartitionReplication, ReplicationConfig};
use schism::{NodeId, RequestId};
use schism_reference::fact::NodeSet;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::runtime::{Builder, Runtime};

/// The replication state of a partition in one epoch.
pub(crate) struct Replication {
    state: Arc<PartitionReplication>,
    epoch: u64,
    /// Whether the in-sync set is large enough to commit records.
    can_commit: bool,
    /// The offset up to which each other replica has the leader's log.
    ends: BTreeMap<NodeId, u64>,
    pending: Vec<PendingProduce>,
}

struct PendingProduce {
    request: RequestId,
    offset: u64,
    acked: Pin<Box<dyn Future<Output = rivven_cluster::Result<()>>>>,
}

thread_local! {
    /// The library's timeouts need a runtime. It is never run.
    static RUNTIME: Runtime = Builder::new_current_thread()
        .enable_time()
        .build()
        .expect("a runtime without I/O needs nothing from the system");
}

impl Replication {
    /// The state of a leader whose log ends at `end`. A commit needs `min` in-sync replicas.
    pub(crate) fn new(
        partition: PartitionId,
        me: NodeId,
        epoch: u64,
        end: u64,
        min: u32,
    ) -> Replication {
        let id =
            rivven_cluster::PartitionId::new(format!("t{}", partition.topic), partition.partition);
        let config = ReplicationConfig {
            min_isr: min as u16,
            replica_lag_max_messages: u64::MAX,
            ..ReplicationConfig::default()
        };
        let state = PartitionReplication::new(id, me.to_string(), false, config);
        if let Some(last) = end.checked_sub(1) {
            // Only a leader refuses records.
            let _ = poll_ready(state.record_appended(last));
        }
        let (state, ends, pending) = (Arc::new(state), BTreeMap::new(), Vec::new());
        Replication { state, epoch, can_commit: false, ends, pending }
    }

    /// Sets the replicas that must have a record before it is committed, and whether the in-sync set
    /// is large enough to commit records. The members may include replicas that are about to join the
    /// set. These do not make it large enough: they may never join.
    pub(crate) fn set_members(&mut self, members: NodeSet, can_commit: bool) {
        self.can_commit = can_commit;
        let names = members.iter().map(|node| node.to_string()).collect();
        poll_ready(self.state.become_leader(self.epoch, names));
        // The library has forgotten how far the replicas are.
        for (node, end) in self.ends.clone() {
            self.report_end(node, end);
        }
    }

    /// Records that a replica has the leader's log up to an offset.
    pub(crate) fn replica_reached(&mut self, node: NodeId, end: u64) {
        let known = self.ends.entry(node).or_default();
        *known = end.max(*known);
        let end = *known;
        self.report_end(node, end);
    }

    /// The offset up to which another replica has the leader's log; `None` if it has not fetched in
    /// this epoch.
    pub(crate) fn end_of(&self, node: NodeId) -> Option<u64> {
        self.ends.get(&node).copied()
    }

    fn report_end(&self, node: NodeId, end: u64) {
        // The library would commit what the remaining members have, even if they are too few.
        if self.can_commit {
            let _ = poll_ready(self.state.handle_replica_fetch(&node.to_string(), end));
        }
    }

    /// Whether enough replicas are in sync.
    pub(crate) const fn can_commit(&self) -> bool {
        self.can_commit
    }

    /// Adds a durable record, whose request is answered once all members have it.
    pub(crate) fn append(&mut self, request: RequestId, offset: u64, bug: Option<Bug>) {
        // The caller has checked that enough replicas are in sync.
        let _ = poll_ready(self.state.record_appended(offset));
        let (offset_to_reach, acks) = match bug {
            Some(Bug::AckedOneEarly) => (offset, Acks::All),
            Some(Bug::AckedByLeaderAlone) => (offset, Acks::Leader),
            // The library completes all requests up to the high watermark, which is the offset after
            // the last committed record. So it answers one request too many (docs/FINDINGS.md).
            _ => (offset + 1, Acks::All),
        };
        let state = Arc::clone(&self.state);
        let acked = Box::pin(async move { state.wait_for_acks(offset_to_reach, acks).await });
        self.pending.push(PendingProduce { request, offset, acked });
    }

    /// Removes the requests that can be answered. Returns each with the offset of its record, or
    /// `None` if the library has given up.
    pub(crate) fn take_answered(&mut self) -> Vec<(RequestId, Option<u64>)> {
        let mut answered = Vec::new();
        self.pending.retain_mut(|produce| match poll(produce.acked.as_mut()) {
            Poll::Pending => true,
            Poll::Ready(result) => {
                answered.push((produce.request, result.ok().map(|()| produce.offset)));
                false
            }
        });
        answered
    }

    /// The requests that were not answered.
    pub(crate) fn into_unanswered(self) -> impl Iterator<Item = RequestId> {
        self.pending.into_iter().map(|produce| produce.request)
    }

    /// The offset after the last committed record.
    pub(crate) fn high_watermark(&self) -> u64 {
        self.state.high_watermark()
    }
}

fn poll<T>(future: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Poll<T> {
    RUNTIME.with(|runtime| {
        let _guard = runtime.enter();
        future.poll(&mut Context::from_waker(Waker::noop()))
    })
}

/// The result of a future that waits only for locks, which nobody else holds.
fn poll_ready<T>(future: impl Future<Output = T>) -> T {
    match poll(pin!(future)) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("one thread uses the state, so its locks are free"),
    }
}
