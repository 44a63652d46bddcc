//! Multi-Paxos with holes and flexible quorums, after `Paxos.tla` and `MultiPaxos.tla` in tlaplus/Examples, and Howard
//! et al., Flexible Paxos, 2016. The nodes own the ballots in turn, and a proposer need not be in its own quorum.

use std::fmt;

use super::{Bug, Cluster, Family, Nodes, Settings, Step, members, require};
use super::{EPOCHS, EPOCHS_MAX, LATE, NODES, NODES_MAX, PROGRAMS, QUORUM, RESTARTS};
use crate::protocol_model::bound;
use schism_reference::Protocol;
use schism_reference::fact::{Entry, Fact, NodeSet, Quorums};

const PROMISE_FORGOTTEN: Bug = ("promise-forgotten", "a promise is not synced");
const PROMISE_IGNORED: Bug = ("promise-ignored", "an acceptor does not compare ballots");
const VALUE_FORGOTTEN: Bug = ("value-forgotten", "an accepted value is not synced");
const BALLOT_REUSED: Bug = ("ballot-reused", "a restarted proposer uses its ballot again");
const VALUES_IGNORED: Bug = ("values-ignored", "a proposer ignores the values in promises");
const BALLOTS_MIXED: Bug = ("ballots-mixed", "a learner adds up votes of different ballots");
const SMALL_QUORUM: Bug = ("small-quorum", "the quorum that elects is one node too small");

pub(super) const PAXOS: Family = Family {
    name: "paxos",
    summary: "Multi-Paxos with holes and flexible quorums",
    bounds: &[
        NODES,
        EPOCHS,
        bound("requests", "number of slots", 1, 1, SLOTS_MAX),
        RESTARTS,
        QUORUM,
        PROGRAMS,
        LATE,
    ],
    bugs: &[
        PROMISE_FORGOTTEN,
        PROMISE_IGNORED,
        VALUE_FORGOTTEN,
        BALLOT_REUSED,
        VALUES_IGNORED,
        BALLOTS_MIXED,
        SMALL_QUORUM,
    ],
    protocol: Protocol::Paxos,
    start: |settings| Cluster::Paxos(Acceptors { count: settings.nodes, ..Acceptors::default() }),
};

const SLOTS_MAX: usize = 3;

/// The ballot and the value of the last vote for each slot; zeros for none.
type Votes = [(u8, u8); SLOTS_MAX];

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Acceptor {
    promise: u8,
    votes: Votes,
    /// The values that it has learned since its start; 0 for none.
    chosen: [u8; SLOTS_MAX],
}

/// The messages of one ballot, and the memory of its proposer.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Ballot {
    promises: [Option<Votes>; NODES_MAX],
    is_used: bool,
    /// While the proposer leads: the value that it must propose for each slot, or 0 if it is free.
    required: Option<[u8; SLOTS_MAX]>,
    /// The last proposal for each slot; 0 for none.
    proposals: [u8; SLOTS_MAX],
    /// The nodes that have accepted each proposal.
    acceptors: [u8; SLOTS_MAX],
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Acceptors {
    count: u8,
    nodes: [Acceptor; NODES_MAX],
    /// Ballot 0 is unused.
    ballots: [Ballot; EPOCHS_MAX + 1],
}

/// The size of the smallest sets that intersect each commit quorum.
pub(super) fn election_quorum(settings: &Settings) -> u32 {
    u32::from(settings.nodes + 1 - settings.quorum) - u32::from(settings.has(SMALL_QUORUM))
}

pub(super) fn quorums(settings: &Settings) -> Fact {
    let (voters, elect) = (NodeSet(settings.all().into()), election_quorum(settings));
    Fact::Quorums(Quorums { voters, elect, commit: settings.quorum.into() })
}

impl Acceptors {
    fn elect(&mut self, settings: &Settings, epoch: u8, quorum: u8) -> Option<()> {
        let ballot = &mut self.ballots[usize::from(epoch)];
        require(!ballot.is_used && quorum.count_ones() == election_quorum(settings))?;
        let mut newest = Votes::default();
        for node in members(quorum) {
            let votes = ballot.promises[usize::from(node)]?;
            newest = std::array::from_fn(|slot| newest[slot].max(votes[slot]));
        }
        ballot.required =
            Some(newest.map(|(_, it)| if settings.has(VALUES_IGNORED) { 0 } else { it }));
        if !settings.has(BALLOT_REUSED) {
            ballot.promises = Default::default();
        }
        ballot.is_used = true;
        Some(())
    }

    /// A value is proposed in the step in which the first node accepts it.
    fn accept(&mut self, settings: &Settings, node: u8, vote: (u8, u8), slot: usize) -> Option<()> {
        let (epoch, value) = vote;
        let (me, ballot) =
            (&mut self.nodes[usize::from(node)], &mut self.ballots[usize::from(epoch)]);
        require(me.votes[slot] != vote && (epoch >= me.promise || settings.has(PROMISE_IGNORED)))?;
        if ballot.proposals[slot] != value {
            let required = &mut ballot.required.as_mut()?[slot];
            require(*required == 0 || *required == value)?;
            (*required, ballot.proposals[slot]) = (value, value);
        }
        ballot.acceptors[slot] |= 1 << node;
        (me.promise, me.votes[slot]) = (me.promise.max(epoch), vote);
        Some(())
    }

    fn is_chosen(&self, settings: &Settings, slot: usize, value: u8) -> bool {
        let ballots = self.ballots.iter().filter(|it| it.proposals[slot] == value);
        let counts = ballots.map(|it| it.acceptors[slot].count_ones());
        let count = if settings.has(BALLOTS_MIXED) { Some(counts.sum()) } else { counts.max() };
        count >= Some(settings.quorum.into())
    }
}

impl Nodes for Acceptors {
    fn add_steps(&self, settings: &Settings, node: u8, steps: &mut Vec<Step>) {
        let slots = || 1..=settings.requests;
        for epoch in 1..=settings.epochs {
            steps.push(Step::Promise { epoch });
            if (epoch - 1) % settings.nodes == node {
                steps.extend((1..=settings.all()).map(|quorum| Step::Elect { epoch, quorum }));
            }
            // Each ballot brings one new value.
            for value in 1..=epoch {
                steps.extend(slots().map(|slot| Step::Accept { epoch, slot, value }));
            }
        }
        // Two learners are enough to disagree.
        for value in (1..=settings.epochs).filter(|_| node < 2) {
            steps.extend(slots().map(|slot| Step::LearnChoice { slot, value }));
        }
    }

    fn take(
        &mut self,
        settings: &Settings,
        node: u8,
        step: Step,
        facts: &mut Vec<Fact>,
    ) -> Option<()> {
        let at = usize::from(node);
        let before = self.nodes[at];
        match step {
            Step::Promise { epoch } => {
                let ballot = &mut self.ballots[usize::from(epoch)];
                require(epoch > before.promise)?;
                self.nodes[at].promise = epoch;
                ballot.promises[at] = (!ballot.is_used).then_some(before.votes);
                facts.push(Fact::Promised { epoch: epoch.into() });
            }
            Step::Elect { epoch, quorum } => {
                self.elect(settings, epoch, quorum)?;
                facts.push(Fact::Elected { term: epoch.into() });
            }
            Step::Accept { epoch, slot, value } => {
                self.accept(settings, node, (epoch, value), usize::from(slot - 1))?;
                facts.extend(
                    (epoch > before.promise).then_some(Fact::Promised { epoch: epoch.into() }),
                );
                facts.push(Fact::Accepted {
                    slot: slot.into(),
                    epoch: epoch.into(),
                    value: value.into(),
                });
            }
            Step::LearnChoice { slot, value } => {
                let index = usize::from(slot - 1);
                require(before.chosen[index] == 0 && self.is_chosen(settings, index, value))?;
                self.nodes[at].chosen[index] = value;
                facts.push(Fact::Chosen { slot: slot.into(), value: value.into() });
                let prefix =
                    |node: Acceptor| (1..).zip(node.chosen).take_while(|(_, value)| *value > 0);
                for (index, value) in prefix(self.nodes[at]).skip(prefix(before).count()) {
                    let entry = Entry { term: Entry::UNKNOWN, digest: value.into(), request: None };
                    facts.push(Fact::Committed { index });
                    facts.push(Fact::Applied { index, entry, effective: true });
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn start(&mut self, settings: &Settings, node: u8, facts: &mut Vec<Fact>) {
        for ballot in
            self.ballots.iter_mut().skip(usize::from(node) + 1).step_by(settings.nodes.into())
        {
            ballot.required = None;
            ballot.is_used &= !settings.has(BALLOT_REUSED);
        }
        let me = &mut self.nodes[usize::from(node)];
        me.chosen = Default::default();
        if settings.has(PROMISE_FORGOTTEN) {
            me.promise = me.votes.into_iter().max().unwrap_or_default().0;
        }
        if settings.has(VALUE_FORGOTTEN) {
            me.votes = Votes::default();
        }
        facts.push(Fact::Recovering { after: 0 });
        for (slot, (epoch, value)) in (1..).zip(me.votes).filter(|(_, vote)| vote.0 > 0) {
            facts.push(Fact::Accepted { slot, epoch: epoch.into(), value: value.into() });
        }
        facts.extend([Fact::Promised { epoch: me.promise.into() }, quorums(settings)]);
    }
}

impl fmt::Debug for Acceptors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, node) in (1..=self.count).zip(self.nodes) {
            write!(f, "n{number} promised e{}", node.promise)?;
            for (slot, (epoch, value)) in (1..).zip(node.votes).filter(|(_, vote)| vote.0 > 0) {
                write!(f, ", slot {slot}: {value} of e{epoch}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}
