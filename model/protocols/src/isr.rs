//! Replication to a set of in-sync replicas, as in Kafka: a protocol model for exhaustive search.
//!
//! A controller appoints a leader for each epoch and keeps the set of replicas that are in sync.
//! Followers fetch entries from the leader. The leader commits what every replica in sync has, as
//! long as these are a majority. Kafka works like this since KIP-101 and KIP-279 (a follower whose
//! log differs truncates it by epochs), KIP-497 (the leader asks the controller to change the set)
//! and KIP-966 (a replica that falls out of sync while nothing more can be committed stays eligible
//! as leader; one that may have lost writes in a crash does not). Writes are acknowledged before
//! they are durable, and protected only by being on several replicas. So a run in which two of
//! three replicas lose power may lose a write.
//!
//! Replicas report facts in each step, and the same
//! [`FastLogChecker`](schism_reference::FastLogChecker) that checks real nodes checks these. An
//! epoch counts as a term, and the high watermark as the commit index.

use stateright::{Model, Path, Property};

use crate::bit_packing::BitPack;
use crate::path_drawing::{PathView, draw_path};
use crate::protocol_model::{Bound, ProtocolModel, StateCodec, StepFacts, bound};
use crate::raft::{MESSAGES_MAX, NODES_MAX, REQUESTS_MAX};
use crate::search::{Fairness, LivenessProperty};
use schism_reference::Refusal;
use schism_reference::fact::Fact;
use schism_reference::internal::CheckerState;
use schism_reference::internal::VisibleState;

pub mod refines;
mod state;
mod steps;

pub use state::{Body, Controller, Entry, Message, Replica, State};
pub use steps::Action;
use steps::StepExecution;

/// The model, with its bounds and an optional bug.
#[derive(Clone, Debug)]
pub struct Isr {
    /// Limits on the model's states.
    pub bounds: Bounds,
    /// The known bug that is built in, if any.
    pub bug: Option<Bug>,
}

/// Limits on the model's states. The length of a run is not limited.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bounds {
    /// Number of replicas.
    pub nodes: u8,
    /// Number of leaders that the controller appoints, one after the other.
    pub epochs: u8,
    /// Number of client requests.
    pub requests: u8,
    /// Maximum number of messages in transit.
    pub messages: u8,
    /// Number of restarts of replicas that keep their whole log.
    pub restarts: u8,
    /// Number of restarts of replicas that lose a part of their log. No protocol that acknowledges
    /// writes before they are durable can survive this at more than a minority.
    pub losses: u8,
}

/// A known bug that can be built into the model.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Bug {
    /// Any replica may be elected, in sync or not.
    UncleanElection,
    /// A follower truncates its log to its own high watermark (before KIP-101).
    TruncatedToWatermark,
    /// A leader acknowledges a write before any other replica has the entry.
    AckedAlone,
    /// The last replica in sync stays in the set even if it loses entries (before KIP-966).
    LastReplica,
    /// A replica that fell out of sync never gets back into the set. This breaks no clause: in the
    /// end nothing is committed any more.
    OutForGood,
}

impl Bug {
    /// All known bugs, in the order of [`ProtocolModel::BUGS`].
    pub const ALL: [Bug; 5] = [
        Bug::UncleanElection,
        Bug::TruncatedToWatermark,
        Bug::AckedAlone,
        Bug::LastReplica,
        Bug::OutForGood,
    ];
}

impl ProtocolModel for Isr {
    const NAME: &'static str = "isr";
    const SUMMARY: &'static str = "in-sync replication with a controller, as in Kafka";
    const BOUNDS: &'static [Bound] = &[
        bound("nodes", "number of replicas", 3, 1, NODES_MAX),
        bound("epochs", "number of leaders, one after the other", 2, 1, REQUESTS_MAX),
        bound("requests", "number of client requests", 2, 0, REQUESTS_MAX),
        bound("messages", "number of messages in flight at once", 1, 1, MESSAGES_MAX),
        bound("restarts", "number of restarts that keep the log", 1, 0, 9),
        bound("losses", "number of restarts that lose part of the log", 1, 0, 1),
    ];
    const BUGS: &'static [(&'static str, &'static str)] = &[
        ("unclean-election", "any replica may be elected, in sync or not"),
        ("truncated-to-watermark", "a follower cuts its log back to its own high watermark"),
        ("acked-alone", "a leader acknowledges a write before any other node has it"),
        ("last-replica", "the last in-sync replica stays in sync even if it lost data"),
        ("out-for-good", "a replica that fell out of sync is never taken back (see --liveness)"),
    ];

    fn new(bounds: &[u8], bug: Option<usize>) -> Isr {
        let [nodes, epochs, requests, messages, restarts, losses] = bounds[..] else {
            panic!("each bound has a number");
        };
        let bounds = Bounds { nodes, epochs, requests, messages, restarts, losses };
        Isr { bounds, bug: bug.map(|place| Bug::ALL[place]) }
    }

    fn codec() -> Option<StateCodec<State>> {
        Some((BitPack::pack, BitPack::unpack))
    }

    fn liveness() -> Option<LivenessProperty<Isr>> {
        Some(LIVENESS)
    }

    fn default_liveness_bounds(_: Option<usize>) -> Vec<u8> {
        vec![3, 2, 1, 1, 0, 0]
    }

    fn rule(property: &str) -> Option<(&'static str, &'static str)> {
        super::protocol_model::clause(property)
    }
}

impl Isr {
    /// Takes a step, which must be possible. Returns the next state, the facts that the replica
    /// reported, and the refusal if one of them broke a clause.
    #[must_use]
    pub fn step(&self, state: &State, action: Action) -> (State, Vec<Fact>, Option<Box<Refusal>>) {
        let StepExecution { state: mut next, actor: node, facts, .. } =
            StepExecution::execute(self, state, action);
        if facts.is_empty() {
            return (next, facts, None);
        }
        let restarted = matches!(action, Action::Restart(_) | Action::LosePower(..));
        let is_settled = next.is_settled(node);
        let step_facts = StepFacts { node, restarted, facts: &facts, is_settled };
        let nodes = state.replicas.iter().map(|replica| VisibleState {
            term: replica.epoch,
            vote: 0,
            leads: replica.is_leader,
            base: (0, 0),
            log: replica.log.iter().map(|entry| entry.epoch),
            commit: replica.watermark,
            configuration: None,
        });
        let refusal = step_facts.judge(&mut next.checker_state, &mut next.broken_clause, nodes);
        (next, facts, refusal)
    }
}

impl State {
    /// Whether this replica leads the newest epoch and has committed its whole log.
    fn is_settled(&self, node: u8) -> bool {
        let me = &self.replicas[node as usize];
        me.is_leader && me.epoch == self.controller.epoch && me.watermark == me.end()
    }
}

impl Model for Isr {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let replicas = (0..self.bounds.nodes).map(|_| Replica::default()).collect();
        let in_sync = (1 << self.bounds.nodes) - 1;
        vec![State {
            replicas,
            controller: Controller { in_sync, ..Controller::default() },
            network: Default::default(),
            requests: 0,
            restarts: 0,
            losses: 0,
            checker_state: CheckerState::default(),
            broken_clause: None,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.add_possible_actions(state, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        Some(self.step(state, action).0)
    }

    fn as_svg(&self, path: Path<State, Action>) -> Option<String> {
        let view = PathView {
            action: Action::for_drawing,
            network: |state: &State| &state.network,
            endpoints: |message: &Message| (message.from, message.to),
        };
        Some(draw_path(self, self.bounds.nodes, path, &view))
    }

    fn properties(&self) -> Vec<Property<Isr>> {
        let mut properties = super::protocol_model::clause_properties!(State; OneLeader TermNeverGoesBack
            CommitNeverGoesBack OnlyCommittedIsApplied AppliedInOrder OneEntryAtAnIndex
            ExecutedOnce NoAcknowledgedWriteIsLost);
        properties.push(Property::sometimes("an entry is committed", |_, state: &State| {
            state.replicas.iter().any(|replica| replica.watermark > 0)
        }));
        properties.push(Property::sometimes("nobody is in sync", |_, state: &State| {
            state.controller.in_sync == 0
        }));
        properties
    }
}

const LIVENESS: LivenessProperty<Isr> = LivenessProperty {
    name: "all nodes learn what a leader appended",
    assumption: "who has not heard of the controller's decision hears of it, a follower that can \
              fetch again and again does so, and a message that is sent again and again arrives \
              again and again",
    holds,
    fairness,
};

fn holds(_: &Isr, state: &State) -> bool {
    let Some(place) = state.controller.leader.checked_sub(1) else { return true };
    let leader = &state.replicas[place as usize];
    let heard = leader.is_leader && leader.epoch == state.controller.epoch;
    heard && state.replicas.iter().all(|replica| replica.watermark == leader.end())
}

fn fairness(_: &Isr, _: &State, action: &Action) -> Fairness {
    match action {
        Action::LearnDecision(node) => Fairness::Weakly(u64::from(*node)),
        Action::Fetch(node) => Fairness::Strongly(8 + u64::from(*node)),
        // Each message has a fairness class of its own, numbered above those of the replicas.
        Action::Deliver(message) => Fairness::Strongly(64 + message.packed_number()),
        _ => Fairness::Unfair,
    }
}
