//! Tests what a node may do after a fault has damaged its disk.

use super::slots::{BOOT, START, accepted, broken, paxos, promised};
use super::{N1, N2, N3, appended};
use crate::fact::{Config, Fact, NodeSet};
use crate::{Clause, NodeId, Protocol};
use Fact::{Committed, Damaged, Elected};

const fn term(term: u64, vote: Option<NodeId>) -> Fact {
    Fact::Term { term, vote }
}

/// n1 has committed an entry with n2, and n3 lacks it.
fn raft(facts: &[&[(NodeId, Fact)]]) -> Option<Clause> {
    let (vote, entry) = (term(1, Some(N1)), appended(1, 1, 5));
    let start = [(N1, BOOT), (N2, BOOT), (N3, BOOT), (N1, vote), (N2, vote)];
    let commit = [Elected { term: 1 }, entry].map(|fact| (N1, fact));
    let end = [(N2, entry), (N1, Committed { index: 1 })];
    broken(Protocol::Raft, &[&start, &commit, &end, &facts.concat()])
}

const WIPE: &[(NodeId, Fact)] = &[(N2, Damaged), (N2, BOOT), (N2, term(0, None))];

#[test]
fn only_a_damaged_node_may_start_without_its_state() {
    assert_eq!(raft(&[WIPE]), None);
    assert_eq!(raft(&[&[(N3, Damaged), (N2, BOOT)]]), Some(Clause::DurableEntriesStay));
}

#[test]
fn a_damaged_node_does_not_vote_twice() {
    assert_eq!(raft(&[WIPE, &[(N2, term(1, Some(N3)))]]), Some(Clause::VoteNeverChanges));
    assert_eq!(raft(&[WIPE, WIPE, &[(N2, term(1, Some(N3)))]]), Some(Clause::VoteNeverChanges));
    assert_eq!(raft(&[WIPE, &[(N2, term(1, None)), (N2, term(1, Some(N1)))]]), None);
}

#[test]
fn a_damaged_node_votes_only_for_logs_with_the_entries_that_it_had() {
    let votes = |candidate| [(N2, term(2, Some(candidate)))];
    let clause = Some(Clause::DurableEntriesStay);
    assert_eq!([N1, N2, N3].map(|it| raft(&[WIPE, &votes(it)])), [None, clause, clause]);
    assert_eq!(raft(&[WIPE, &[(N2, appended(1, 1, 5))], &votes(N2)]), None);
    // After a change of members, n2 may be a new member.
    let config = Config { voters: NodeSet(0b101), ..Config::default() };
    assert_eq!(raft(&[WIPE, &[(N1, Fact::Configured { index: 1, config })], &votes(N3)]), None);
}

#[test]
fn a_damaged_acceptor_keeps_each_promise_that_has_elected_a_leader() {
    let run = |election: Fact, epoch| {
        let before = [(N1, promised(2)), (N2, promised(2)), (N1, election)];
        let after = [Damaged, START, promised(0), accepted(1, epoch, 5)].map(|fact| (N2, fact));
        paxos(&[&before[..], &after].concat())
    };
    assert_eq!(run(Elected { term: 2 }, 1), Some(Clause::PromiseIsKept));
    assert_eq!(run(Elected { term: 2 }, 2), None);
    assert_eq!(run(promised(2), 1), None);
}
