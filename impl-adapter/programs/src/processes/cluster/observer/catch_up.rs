//! Waits until a write at the leader has reached a follower. Some systems report that they follow long before they do.

use super::super::set_up::READY_PARTS;
use super::super::{FIRST_OWN_KEY, READY_POLL};
use super::Observer;
use crate::processes::client::Reply;
use crate::processes::workload::own_requests;
use schism::history::Outcome;
use schism::spec::workload::{AnyWorkload, Op, Ret};
use schism::{NodeId, Spec};
use tokio::time::{Instant, sleep};

/// While a follower refuses reads, the pause between them is one part in this many of that time.
const REFUSAL_PARTS: u32 = 8;

/// A read, and its answer at a node that has the latest write.
type Marker = (Op, Ret);

impl Observer {
    pub(super) async fn catch_up(&self) {
        let mut refused_since = None;
        for value in 1.. {
            let leader = *self.leader.borrow();
            match leader {
                Some(leader) if leader == self.node => return,
                Some(leader) => {
                    let value = i64::from(self.incarnation) * 1_000_000 + value;
                    let Some(marker) = self.write_marker(leader, value).await else { return };
                    if self.gets_marker(&marker, &mut refused_since).await {
                        return;
                    }
                }
                None => sleep(READY_POLL).await,
            }
        }
    }

    /// Returns `None` if the workload has no read that could show a write.
    async fn write_marker(&self, leader: NodeId, value: i64) -> Option<Marker> {
        // Every node has a key of its own, so that several can catch up at once.
        let key = FIRST_OWN_KEY + u64::from(self.node.0);
        // The write may have no answer if it waits for this very node.
        if self.request(leader, Op::Put(key, value)).await.problem.is_some()
            && let Some((write, read)) = own_requests(&self.system, key, value)
            && self.request(leader, write).await.problem.is_none()
        {
            let read = read?;
            if let Outcome::Ok(answer) = self.request(leader, read.clone()).await.outcome {
                return Some((read, answer));
            }
        }
        Some((Op::Get(key), Ret::Value(Some(value))))
    }

    /// Whether this node gets the write within a client's timeout, or refuses reads by design.
    async fn gets_marker(&self, marker: &Marker, refused_since: &mut Option<Instant>) -> bool {
        let ((read, expected), deadline) = (marker, Instant::now() + self.timeout);
        let may_refuse = self.system.clients.requests_go_to_leader;
        while Instant::now() < deadline {
            let reply = self.request(self.node, read.clone()).await;
            if let Outcome::Ok(answer) = &reply.outcome {
                self.followers_serve_reads.get_or_init(|| true);
                if AnyWorkload::answers_agree(read, expected, answer) {
                    return true;
                }
            }
            let is_refusal = reply.outcome == Outcome::Refused && reply.connection.is_some();
            drop(reply);
            let mut pause = READY_POLL;
            match self.followers_serve_reads.get() {
                Some(false) if is_refusal => return true,
                None if is_refusal && may_refuse => {
                    let time = refused_since.get_or_insert_with(Instant::now).elapsed();
                    if time >= self.system.times.start_timeout / READY_PARTS {
                        return !*self.followers_serve_reads.get_or_init(|| false);
                    }
                    pause = pause.max(time / REFUSAL_PARTS);
                }
                _ => *refused_since = None,
            }
            sleep(pause).await;
        }
        false
    }

    async fn request(&self, node: NodeId, op: Op) -> Reply<Ret> {
        let reply = self.clients.request::<AnyWorkload>(node, None, &op).await;
        if let Some(problem) = &reply.problem {
            self.report(format!("{op} at {node}: {problem}"));
        }
        reply
    }
}
