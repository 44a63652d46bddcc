//! Operations on topics for [`Cluster`], which controls a simulated cluster step by step.

use crate::broker::{Broker, IN_SYNC_GAUGES};
use crate::spec::{Op, PARTITIONS, PartitionId, Ret};
use schism::NodeId;
use schism::check::Cluster;
use schism::history::Outcome;
use schism_core::scenario::{gauge, millis};
use std::time::Duration;

/// Operations on topics. Topics are numbered from 1, and their partitions from 0; see [`PARTITIONS`].
///
/// Requests go to the leader of the partition.
///
/// # Panics
/// All methods panic if there is no such partition.
pub trait TopicCluster {
    /// Appends a record. Returns its offset, or `None` if it was not acknowledged.
    fn produce(&mut self, topic: u32, partition: u32, value: u64) -> Option<u64>;

    /// Reads all records from an offset on. Returns `None` if there is no answer.
    fn fetch(&mut self, topic: u32, partition: u32, offset: u64) -> Option<Vec<u64>>;

    /// Advances time until `size` replicas of a partition are in sync. Returns `false` if that takes
    /// longer than `timeout`.
    fn wait_for_isr_size(
        &mut self,
        topic: u32,
        partition: u32,
        size: u64,
        timeout: Duration,
    ) -> bool;
}

impl TopicCluster for Cluster<Broker> {
    fn produce(&mut self, topic: u32, partition: u32, value: u64) -> Option<u64> {
        match request(self, Op::Produce(PARTITIONS[index(topic, partition)], value)) {
            Some(Ret::Offset(offset)) => Some(offset),
            _ => None,
        }
    }

    fn fetch(&mut self, topic: u32, partition: u32, offset: u64) -> Option<Vec<u64>> {
        match request(self, Op::Fetch(PARTITIONS[index(topic, partition)], offset)) {
            Some(Ret::Records(records)) => Some(records),
            _ => None,
        }
    }

    fn wait_for_isr_size(
        &mut self,
        topic: u32,
        partition: u32,
        size: u64,
        timeout: Duration,
    ) -> bool {
        let name = IN_SYNC_GAUGES[index(topic, partition)];
        let until = self.now() + timeout;
        while self.now() < until {
            let remaining = until.since(self.now());
            let leads = |node: &NodeId| self.gauge(*node, name).is_some_and(|size| size > 0);
            // Another node may lead after a while, so look for the leader again.
            match nodes(self).find(leads) {
                None => self.advance(remaining.min(millis(50))),
                Some(leader) => {
                    let expected = gauge(name).of(leader).is(size);
                    if self.wait_until(expected, remaining.min(millis(500))) {
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// Sends a request to one node after the other, until one of them does not refuse it.
fn request(cluster: &mut Cluster<Broker>, op: Op) -> Option<Ret> {
    let first = cluster.current_leader();
    let others = nodes(cluster).filter(|node| Some(*node) != first);
    let mut outcomes = first.into_iter().chain(others).map(|node| cluster.request(0, node, op));
    match outcomes.find(|outcome| !matches!(outcome, Outcome::Refused)) {
        Some(Outcome::Ok(answer)) => Some(answer),
        _ => None,
    }
}

fn nodes(cluster: &Cluster<Broker>) -> impl Iterator<Item = NodeId> + use<> {
    (1..=cluster.schedule().nodes).map(NodeId)
}

/// The index of a partition in [`PARTITIONS`].
fn index(topic: u32, partition: u32) -> usize {
    let id = PartitionId { topic, partition };
    let at = PARTITIONS.iter().position(|known| *known == id);
    at.unwrap_or_else(|| panic!("there is no partition {id}"))
}
