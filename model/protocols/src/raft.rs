//! Raft: a protocol model for exhaustive search.
//!
//! It follows figure 2 of the paper (Ongaro and Ousterhout 2014), with the steps of the
//! specification in Ongaro's thesis (2014, appendix B): a node times out, asks one other node for a
//! vote, sends one other node at most one entry, receives a message, or restarts with what is
//! durable. A log may be compacted up to what was applied, and a leader sends its snapshot if it no
//! longer has the entry that a follower needs (thesis, chapter 5). Voters change one at a time, or
//! through a joint configuration (chapter 4).
//!
//! Messages may be lost and overtake each other; a message that is sent again is a duplicate.
//! Partitions and stopped nodes need no steps of their own: a partition loses the messages that
//! cross it, and a stopped node is one that restarts after the messages to it were lost.
//!
//! Nodes report the same facts in each step as an implementation would, and the same
//! [`FastLogChecker`](schism_reference::FastLogChecker) that checks real nodes checks these. For
//! this, a state also contains what was reported before
//! (`CheckerState`).

use stateright::{Model, Path, Property};

use self::steps::StepExecution;
use crate::bit_packing::BitPack;
use crate::path_drawing::{PathView, draw_path};
use crate::protocol_model::{Bound, ProtocolModel, StateCodec, StepFacts, bound};
use crate::search::{Fairness, LivenessProperty};
use schism_reference::Refusal;
use schism_reference::fact::Fact;
use schism_reference::internal::VisibleState;

pub mod conformance;
pub mod coverage;
pub mod guards;
pub mod refines;
mod settings;
mod state;
mod state_encoding;
mod steps;
#[cfg(test)]
mod tests;

pub use settings::{Bounds, Bug, ConfigActivation, Rules};
pub use state::Voters;
pub use state::{Body, Content, Entry, EventCounts, Message, Role, Server, SnapshotMeta, State};
pub use state::{LOG_MAX, MESSAGES_MAX, NODES_MAX, REQUESTS_MAX, TERMS_MAX};
pub use steps::Action;

/// The default bounds.
const DEFAULT_BOUNDS: Bounds = Bounds::DEFAULT;

/// The model, with its bounds, its rules and an optional bug.
#[derive(Clone, Debug)]
pub struct Raft {
    /// Limits on the model's states.
    pub bounds: Bounds,
    /// The choices in which implementations of Raft differ.
    pub rules: Rules,
    /// The known bug that is built in, if any.
    pub bug: Option<Bug>,
}

impl Raft {
    /// Creates a model without bugs that follows the rules of Ongaro's thesis.
    #[must_use]
    pub fn with_bounds(bounds: Bounds) -> Raft {
        Raft { bounds, rules: Rules::default(), bug: None }
    }

    /// Replaces the rules.
    #[must_use]
    pub fn with_rules(self, rules: Rules) -> Raft {
        Raft { rules, ..self }
    }

    /// Sets the bug that is built in; `None` for a correct model.
    #[must_use]
    pub fn with_bug(self, bug: impl Into<Option<Bug>>) -> Raft {
        Raft { bug: bug.into(), ..self }
    }
}

impl ProtocolModel for Raft {
    const NAME: &'static str = "raft";
    const SUMMARY: &'static str = "elections, replication, commits and restarts";
    const BOUNDS: &'static [Bound] = &[
        bound("nodes", "number of nodes", DEFAULT_BOUNDS.nodes, 1, NODES_MAX),
        bound("terms", "the highest term", DEFAULT_BOUNDS.terms, 1, TERMS_MAX),
        bound("requests", "number of client requests", DEFAULT_BOUNDS.requests, 0, REQUESTS_MAX),
        bound(
            "messages",
            "number of messages in flight at once",
            DEFAULT_BOUNDS.messages,
            1,
            MESSAGES_MAX,
        ),
        bound("restarts", "number of restarts in total", DEFAULT_BOUNDS.restarts, 0, 9),
        bound("snapshots", "number of log compactions in total", DEFAULT_BOUNDS.snapshots, 0, 9),
        bound("changes", "number of single changes of voters", DEFAULT_BOUNDS.changes, 0, 2),
        bound("joint", "number of joint changes of voters", DEFAULT_BOUNDS.joint, 0, 1),
        bound(
            "voters",
            "number of voters at first; 0 for all nodes",
            DEFAULT_BOUNDS.voters,
            0,
            NODES_MAX,
        ),
    ];
    const BUGS: &'static [(&'static str, &'static str)] = &[
        Bug::ALL[0].name_and_description(),
        Bug::ALL[1].name_and_description(),
        Bug::ALL[2].name_and_description(),
        Bug::ALL[3].name_and_description(),
        Bug::ALL[4].name_and_description(),
        Bug::ALL[5].name_and_description(),
        Bug::ALL[6].name_and_description(),
    ];

    fn default_bounds(bug: Option<usize>) -> Vec<u8> {
        bug.map_or(DEFAULT_BOUNDS, |index| Bug::ALL[index].bounds()).to_vec()
    }

    fn new(bounds: &[u8], bug: Option<usize>) -> Raft {
        let [nodes, terms, requests, messages, restarts, snapshots, changes, joint, voters] =
            bounds[..]
        else {
            panic!("each bound has a number");
        };
        let bounds = Bounds {
            nodes,
            terms,
            requests,
            messages,
            restarts,
            snapshots,
            changes,
            joint,
            voters: voters.min(nodes),
        };
        Raft::with_bounds(bounds).with_bug(bug.map(|index| Bug::ALL[index]))
    }

    fn codec() -> Option<StateCodec<State>> {
        Some((BitPack::pack, BitPack::unpack))
    }

    fn liveness() -> Option<LivenessProperty<Raft>> {
        Some(LIVENESS)
    }

    fn default_liveness_bounds(bug: Option<usize>) -> Vec<u8> {
        let plain = Bounds { terms: 2, restarts: 0, ..Bounds::PLAIN };
        bug.map_or(plain, |index| Bug::ALL[index].bounds()).to_vec()
    }

    fn rule(property: &str) -> Option<(&'static str, &'static str)> {
        super::protocol_model::clause(property)
    }
}

impl Model for Raft {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let Bounds { nodes, voters, .. } = self.bounds;
        let voters = if voters == 0 { nodes } else { voters };
        let chosen = (1..1_u8 << nodes).filter(|set| set.count_ones() == u32::from(voters));
        let start = chosen.map(|set| {
            let snapshot = SnapshotMeta { voters: Voters::simple(set), ..SnapshotMeta::default() };
            let servers = (0..nodes).map(|_| Server { snapshot, ..Server::default() }).collect();
            let (network, event_counts, checker_state) = Default::default();
            State { servers, network, event_counts, checker_state, broken_clause: None }
        });
        start.collect()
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

    fn properties(&self) -> Vec<Property<Raft>> {
        let mut properties = super::protocol_model::clause_properties!(State; OneLeader TermNeverGoesBack
            VoteNeverChanges LeaderOnlyAppends LogsMatch LeaderIsComplete CommitNeedsQuorum
            DurableEntriesStay CommitNeverGoesBack OnlyCommittedIsApplied AppliedInOrder
            OneEntryAtAnIndex ExecutedOnce NoAcknowledgedWriteIsLost
            ElectionNeedsQuorum OneConfiguration QuorumsIntersect SnapshotIsApplied TermsNeverFall);
        properties.push(Property::sometimes("a leader is elected", |_, state: &State| {
            state.servers.iter().any(|server| server.role == Role::Leader)
        }));
        properties.push(Property::sometimes("an entry is committed", |_, state: &State| {
            state.servers.iter().any(|server| server.commit > 0)
        }));
        properties
    }
}

impl Raft {
    /// The first of the model's initial states.
    #[must_use]
    pub fn first_state(&self) -> State {
        self.init_states().swap_remove(0)
    }

    /// Takes a step, which must be possible. Returns the next state, the facts that the node
    /// reported, and the refusal if one of them broke a clause.
    #[must_use]
    pub fn step(&self, state: &State, action: Action) -> (State, Vec<Fact>, Option<Box<Refusal>>) {
        let StepExecution { state: mut next, actor: node, facts, .. } =
            StepExecution::execute(self, state, action);
        if facts.is_empty() {
            return (next, facts, None);
        }
        let step_facts = StepFacts {
            node,
            restarted: matches!(action, Action::Restart(_)),
            facts: &facts,
            is_settled: next.is_settled(node),
        };
        let nodes = state.servers.iter().enumerate().map(|(node, server)| VisibleState {
            term: server.term,
            vote: server.vote,
            leads: server.role == Role::Leader,
            base: (server.snapshot.index, server.snapshot.term),
            log: server.log.iter().map(|entry| entry.term),
            commit: server.commit,
            configuration: self.allows_voter_changes().then(|| {
                let (since, voters) = self.voters_with_index(server);
                (since, voters.to_config(), state.votes_for(node as u8))
            }),
        });
        let refusal = step_facts.judge(&mut next.checker_state, &mut next.broken_clause, nodes);
        (next, facts, refusal)
    }
}

impl State {
    /// The nodes that voted for a candidate in its term, including votes that are still in transit.
    fn votes_for(&self, node: u8) -> u8 {
        let me = &self.servers[node as usize];
        let granted = self.network.iter().filter(|message| {
            let given = message.body == Body::Voted { granted: true };
            given && message.to == node && message.term == me.term
        });
        granted.fold(me.votes, |voters, message| voters | 1 << message.from)
    }

    /// Whether this node leads the newest term and has committed its whole log, with an entry of
    /// that term. A write that is not in the log then is lost.
    fn is_settled(&self, node: u8) -> bool {
        let me = &self.servers[node as usize];
        let newest = self.servers.iter().all(|server| server.term <= me.term);
        let all =
            me.last_index() > 0 && me.commit == me.last_index() && me.term_at(me.commit) == me.term;
        me.role == Role::Leader && newest && all
    }
}

const LIVENESS: LivenessProperty<Raft> = LivenessProperty {
    name: "all nodes learn what a leader appended",
    assumption: "a leader that can send again and again does so, and a message that is sent again and \
              again arrives again and again",
    holds,
    fairness,
};

fn holds(raft: &Raft, state: &State) -> bool {
    let leaders = state.servers.iter().filter(|server| server.role == Role::Leader);
    let Some(leader) = leaders.max_by_key(|server| server.term) else { return true };
    let last = leader.last_index();
    let voters = raft.voters(leader).all();
    let mut all = (0..).zip(state.servers.iter()).filter(|(node, _)| voters >> node & 1 == 1);
    leader.term_at(last) != leader.term || all.all(|(_, server)| server.commit >= last)
}

fn fairness(_: &Raft, _: &State, action: &Action) -> Fairness {
    match action {
        Action::Replicate(node, other) => Fairness::Strongly(u64::from(node * 8 + other)),
        // Each message has a fairness class of its own, numbered above those of the senders.
        Action::Deliver(message) => Fairness::Strongly(64 + message.packed_number()),
        _ => Fairness::Unfair,
    }
}
