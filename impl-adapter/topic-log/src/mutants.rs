//! The mutants of the topic log: known bugs of in-sync replication, and of the library.

use crate::broker::Broker;
use schism::Io;
use schism_core::built_in::MutantInfo;

#[cfg(test)]
mod tests;

/// A known bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// PM27: the controller elects any replica, in sync or not.
    UncleanElection,
    /// PM28: a follower truncates its log to its own high watermark, as Kafka did before KIP-101.
    TruncatedToWatermark,
    /// PM29: the leader answers before another replica has the record.
    AckedByLeaderAlone,
    /// PM30: records are not synced. A replica that restarts leaves the in-sync set, except for the
    /// last one, as in Kafka before KIP-966.
    LastReplicaTrusted,
    /// SM22: a request is answered when its record is the next one to be committed. The library does
    /// this if it gets the offset of the record.
    AckedOneEarly,
}

/// A mutant of the broker.
#[derive(Clone, Copy)]
pub struct Mutant {
    /// Its description.
    pub info: MutantInfo,
    hooks: fn() -> Box<Bug>,
}

impl Mutant {
    /// Returns a function that starts brokers with this bug.
    pub fn boot(&self) -> impl Fn(&mut Io<Broker>) -> Broker + Send + Sync + Clone + use<> {
        let bug = *(self.hooks)();
        move |io| Broker::open(Some(bug), io)
    }
}

/// All mutants of the topic log, sorted by id.
#[must_use]
pub fn all() -> &'static [Mutant] {
    MUTANTS
}

const MUTANTS: &[Mutant] = schism_core::mutants! {
    "PM27" "unclean-election": "any replica may be elected, in sync or not",
        bug: Bug::UncleanElection, nodes: 3, known_steps: 3,
        caught_by: ["reference", "linearizable", "converges"];
    "PM28" "truncated-to-watermark": "a follower truncates its log to its own high watermark",
        bug: Bug::TruncatedToWatermark, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "converges"];
    "PM29" "acked-by-leader-alone": "a leader answers before another replica has the record",
        bug: Bug::AckedByLeaderAlone, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "converges"];
    "PM30" "last-replica-trusted": "the last in-sync replica leads even if it lost records",
        bug: Bug::LastReplicaTrusted, nodes: 3, known_steps: 2,
        caught_by: ["reference", "linearizable", "converges"];
    "SM22" "acked-one-early": "a record is acknowledged when it is the next to be committed",
        bug: Bug::AckedOneEarly, nodes: 3, known_steps: 3,
        caught_by: ["reference", "linearizable", "converges"];
};
