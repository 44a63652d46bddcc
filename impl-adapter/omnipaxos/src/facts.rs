//! Translates the durable state of Sequence Paxos into the facts of single slots.
//!
//! A node accepts its whole log again in each round. Its decided entries need no further votes, so those are left out.

use crate::store::{Command, State};
use omnipaxos::ballot_leader_election::Ballot;
use schism::fact::Quorums;
use schism::{Fact, Io, Node, NodeId, Protocol};

/// The number of a ballot, followed by two digits for its node. Epochs then have the order of ballots.
pub(crate) fn epoch(ballot: Option<Ballot>) -> u64 {
    ballot.map_or(0, |ballot| u64::from(ballot.n) * 100 + ballot.pid)
}

/// Reports what a node has found on its disk.
pub(crate) fn report_start<N: Node>(state: &State, io: &mut Io<N>) {
    let voters = (0..=io.peers().len()).map(NodeId::from_index).collect();
    io.record_fact(Fact::Protocol(Protocol::Paxos));
    io.record_fact(Fact::Booted { applied: 0, log_last: state.log.len() as u64 });
    io.record_fact(Fact::Recovering { after: state.decided as u64 });
    report_votes(state, state.decided, io);
    io.record_fact(Fact::Promised { epoch: epoch(state.promise) });
    io.record_fact(Fact::Quorums(Quorums::majorities(voters)));
}

/// Reports that a new state has replaced the old one on the disk.
pub(crate) fn report_change<N: Node>(old: &State, new: &State, io: &mut Io<N>) {
    if new.promise != old.promise {
        io.record_fact(Fact::Promised { epoch: epoch(new.promise) });
    }
    if new.log.len() < old.log.len() {
        io.record_fact(Fact::Truncated { last: new.log.len() as u64 });
    }
    let common = old.log.iter().zip(&new.log).take_while(|(old, new)| old == new).count();
    let is_new_round = new.accepted_round != old.accepted_round;
    report_votes(new, if is_new_round { common.min(old.decided) } else { common }, io);
}

fn report_votes<N: Node>(state: &State, after: usize, io: &mut Io<N>) {
    let epoch = epoch(state.accepted_round);
    for (slot, Command { request, .. }) in (1..).zip(&state.log).skip(after) {
        io.record_fact(Fact::Accepted { slot, epoch, value: *request });
    }
}
