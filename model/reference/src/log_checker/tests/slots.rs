//! Tests the clauses of single slots, sizes of quorums, in-sync sets and leases, each with a similar run that passes.

use super::{N1, N2, N3, appended};
use crate::fact::{Accuracy, Config, Entry, Fact, FactRecord, NodeSet, Quorums};
use crate::{Clause, FastLogChecker, NodeId, Protocol, Time};
use Fact::{Applied, Booted, Committed, Elected, Recovering, Released, Truncated};

pub(super) const START: Fact = Recovering { after: 0 };

pub(super) const fn promised(epoch: u64) -> Fact {
    Fact::Promised { epoch }
}

pub(super) const fn accepted(slot: u64, epoch: u64, value: u64) -> Fact {
    Fact::Accepted { slot, epoch, value }
}

const fn chosen(slot: u64, value: u64) -> Fact {
    Fact::Chosen { slot, value }
}

const fn quorums(voters: u64, elect: u32, commit: u32) -> Fact {
    Fact::Quorums(Quorums { voters: NodeSet(voters), elect, commit })
}

const fn owns(token: u64, until_ms: u64) -> Fact {
    Fact::Owns { token: Some(token), until: Some(Time::millis(until_ms)) }
}

fn configured(index: u64, voters: u64) -> Fact {
    Fact::Configured { index, config: Config { voters: NodeSet(voters), ..Config::default() } }
}

/// The clause that the last fact breaks. The facts are 1 ms apart, and each `Recovering` or `Booted` is a new start.
#[track_caller]
pub(super) fn broken(protocol: Protocol, parts: &[&[(NodeId, Fact)]]) -> Option<Clause> {
    let (facts, mut starts) = (parts.concat(), [0_u32; 3]);
    let mut checker = FastLogChecker::new(3).with_protocol(Some(protocol));
    for (order, &(node, fact)) in (1..).zip(&facts) {
        starts[node.index()] += u32::from(matches!(fact, Recovering { .. } | Booted { .. }));
        let incarnation = starts[node.index()].saturating_sub(1);
        let record = FactRecord { time: Time::millis(order), order, node, incarnation, fact };
        if let Err(refusal) = checker.check_fact(&record) {
            assert_eq!(order as usize, facts.len(), "{refusal:?}");
            return Some(refusal.clause);
        }
    }
    None
}

/// Three acceptors with majorities have promised epoch 1.
const UP: &[(NodeId, Fact)] = &[
    (N1, START),
    (N2, START),
    (N3, START),
    (N1, promised(1)),
    (N2, promised(1)),
    (N3, promised(1)),
    (N1, quorums(0b111, 2, 2)),
];

#[track_caller]
pub(super) fn paxos(facts: &[(NodeId, Fact)]) -> Option<Clause> {
    broken(Protocol::Paxos, &[UP, facts])
}

#[test]
fn slots_are_accepted_and_chosen_in_any_order() {
    let entry = |term| Entry { term, digest: 5, request: None };
    let facts = [
        (N1, accepted(3, 1, 7)),
        (N2, accepted(3, 1, 7)),
        (N3, chosen(3, 7)),
        (N2, promised(2)),
        (N3, promised(2)),
        (N3, Elected { term: 2 }),
        (N2, accepted(1, 2, 5)),
        (N3, accepted(1, 2, 5)),
        (N3, accepted(3, 2, 7)),
        (N1, Committed { index: 1 }),
        (N1, Applied { index: 1, entry: entry(1), effective: true }),
        (N2, Applied { index: 1, entry: entry(2), effective: true }),
    ];
    assert_eq!(paxos(&facts), None);
}

#[test]
fn a_promise_is_kept_and_survives_a_restart() {
    assert_eq!(paxos(&[(N1, promised(3)), (N1, accepted(1, 2, 5))]), Some(Clause::PromiseIsKept));
    assert_eq!(
        paxos(&[(N1, accepted(1, 3, 5)), (N1, accepted(1, 2, 5))]),
        Some(Clause::PromiseIsKept)
    );
    assert_eq!(paxos(&[(N1, START), (N1, promised(0))]), Some(Clause::TermNeverGoesBack));
    // A promise may cover one slot only, and a repeated vote is no new one.
    assert_eq!(paxos(&[(N1, accepted(1, 3, 5)), (N1, accepted(2, 2, 6))]), None);
    assert_eq!(paxos(&[(N1, accepted(1, 1, 5)), (N1, promised(3)), (N1, accepted(1, 1, 5))]), None);
    // The entry of a log is no vote.
    assert_eq!(paxos(&[(N1, promised(3)), (N1, appended(1, 2, 5))]), None);
}

#[test]
fn a_proposer_may_lead_an_epoch_that_its_acceptor_has_passed() {
    let promises = [(N2, promised(2)), (N3, promised(2)), (N1, promised(4))];
    assert_eq!(broken(Protocol::Paxos, &[UP, &promises, &[(N1, Elected { term: 2 })]]), None);
    let alone = [(N1, promised(2)), (N1, Elected { term: 2 })];
    assert_eq!(paxos(&alone), Some(Clause::ElectionNeedsQuorum));
}

#[test]
fn an_epoch_has_one_value_for_a_slot() {
    let clause = Some(Clause::OneValueInAnEpoch);
    assert_eq!(paxos(&[(N1, accepted(1, 1, 5)), (N2, accepted(1, 1, 6))]), clause);
    assert_eq!(paxos(&[(N1, accepted(1, 1, 5)), (N2, accepted(1, 2, 6))]), None);
}

#[test]
fn a_value_that_a_quorum_accepts_is_chosen_even_if_nobody_learns_it() {
    let (first, second, other) =
        ((N1, accepted(1, 1, 5)), (N2, accepted(1, 1, 5)), (N3, accepted(1, 2, 6)));
    assert_eq!(paxos(&[first, second, other]), Some(Clause::ChosenValueStays));
    assert_eq!(paxos(&[first, other, second]), Some(Clause::ChosenValueStays));
    assert_eq!(paxos(&[first, second, (N3, chosen(1, 6))]), Some(Clause::OneEntryAtAnIndex));
    assert_eq!(paxos(&[first, (N2, accepted(1, 2, 5)), (N3, accepted(1, 3, 6))]), None);
}

#[test]
fn a_chosen_value_needs_a_quorum_in_one_epoch() {
    let votes = [(N1, accepted(1, 1, 5)), (N2, accepted(1, 2, 5)), (N2, chosen(1, 5))];
    assert_eq!(paxos(&votes), Some(Clause::CommitNeedsQuorum));
    // The sizes are unknown, or n3 has not listed its votes.
    assert_eq!(broken(Protocol::Paxos, &[&UP[..6], &votes]), None);
    assert_eq!(broken(Protocol::Paxos, &[&UP[..2], &UP[6..], &votes]), None);
    assert_eq!(broken(Protocol::Paxos, &[&UP[..6], &[(N1, quorums(0b111, 3, 1))], &votes]), None);
}

#[test]
fn only_a_later_epoch_replaces_a_vote_and_only_if_it_is_not_chosen() {
    let (vote, clause) = ((N1, accepted(2, 1, 5)), Some(Clause::DurableEntriesStay));
    let (other, cut) = ((N2, vote.1), (N1, Truncated { last: 1 }));
    assert_eq!(paxos(&[vote, (N1, START), (N1, promised(1))]), clause);
    assert_eq!(paxos(&[vote, cut]), clause);
    assert_eq!(paxos(&[vote, other, (N1, START), (N1, promised(2))]), clause);
    assert_eq!(paxos(&[vote, other, (N1, promised(2)), cut]), clause);
    assert_eq!(paxos(&[vote, (N1, promised(2)), cut]), None);
    for kept in [[START, vote.1], [START, chosen(2, 5)], [START, Recovering { after: 2 }]] {
        assert_eq!(paxos(&[vote, other, (N1, kept[0]), (N1, kept[1]), (N1, promised(1))]), None);
    }
}

#[test]
fn quorums_intersect_within_a_node_between_nodes_and_across_a_change() {
    let sizes = |facts: &[(NodeId, Fact)]| broken(Protocol::Paxos, &[facts]);
    let clause = Some(Clause::QuorumsIntersect);
    let (flexible, between, even) = (quorums(7, 3, 1), quorums(7, 3, 2), quorums(7, 2, 2));
    assert_eq!(sizes(&[(N1, quorums(7, 2, 1))]), clause);
    assert_eq!(sizes(&[(N1, flexible), (N2, even)]), clause);
    assert_eq!(sizes(&[(N1, flexible), (N1, even)]), clause);
    assert_eq!(sizes(&[(N1, flexible), (N1, between), (N1, even), (N2, flexible)]), None);
}

pub(super) const BOOT: Fact = Booted { applied: 0, log_last: 0 };
/// n1 leads, and only it has an entry.
const LOGS: &[(NodeId, Fact)] = &[
    (N1, BOOT),
    (N2, BOOT),
    (N3, BOOT),
    (N1, promised(1)),
    (N1, Elected { term: 1 }),
    (N1, Fact::Appended { index: 1, entry: Entry { term: 1, digest: 0, request: None } }),
];

#[test]
fn a_commit_needs_all_that_are_in_sync_and_a_new_member_needs_the_commits() {
    let commit = (N1, Committed { index: 1 });
    let (all, alone) = ((N1, configured(0, 0b111)), (N1, configured(5, 0b001)));
    for protocol in [Protocol::InSync, Protocol::Chain] {
        assert_eq!(broken(protocol, &[LOGS, &[commit]]), None);
        assert_eq!(broken(protocol, &[LOGS, &[all, alone, commit]]), None);
        let two = [all, (N2, LOGS[5].1), commit];
        assert_eq!(broken(protocol, &[LOGS, &two]), Some(Clause::CommitNeedsQuorum));
    }
    let in_sync = |more: &[_]| broken(Protocol::InSync, &[LOGS, &[alone, commit], more]);
    let grown = (N1, configured(6, 0b011));
    assert_eq!(in_sync(&[grown]), Some(Clause::InSyncIsComplete));
    assert_eq!(in_sync(&[(N2, LOGS[5].1), grown]), None);
    // A follower learns of an old set late.
    assert_eq!(in_sync(&[(N3, all.1)]), None);
}

#[test]
fn a_leader_that_reports_late_may_have_committed_with_fewer_voters() {
    let program = |accuracy| [(N1, Fact::Program { accuracy, is_replaced: false })];
    let learned = [(N2, configured(0, 0b111)), (N2, LOGS[5].1), (N2, Committed { index: 1 })];
    let in_sync = |accuracy, facts| broken(Protocol::InSync, &[&program(accuracy), LOGS, facts]);
    assert_eq!(in_sync(Accuracy::Exact, &learned), Some(Clause::CommitNeedsQuorum));
    assert_eq!(in_sync(Accuracy::Durable, &learned), None);
    let outdated_set = [&learned[..], &[(N3, configured(1, 0b111))]].concat();
    assert_eq!(in_sync(Accuracy::Durable, &outdated_set), None);
}

#[test]
fn an_in_sync_leader_may_have_truncated_its_log_as_a_follower_without_a_fact() {
    let elected = [(N1, promised(3)), (N1, Elected { term: 3 }), (N1, appended(1, 3, 9))];
    assert_eq!(broken(Protocol::Raft, &[LOGS, &elected]), Some(Clause::LeaderOnlyAppends));
    assert_eq!(broken(Protocol::InSync, &[LOGS, &elected]), None);
    let again = [(N1, appended(1, 3, 8))];
    assert_eq!(
        broken(Protocol::InSync, &[LOGS, &elected, &again]),
        Some(Clause::LeaderOnlyAppends)
    );
}

#[test]
fn a_leader_of_zab_or_viewstamped_replication_may_adopt_the_log_after_its_election() {
    let committed = [(N2, LOGS[5].1), (N1, Committed { index: 1 })];
    let elected = [(N3, promised(2)), (N3, Elected { term: 2 })];
    assert_eq!(
        broken(Protocol::Raft, &[LOGS, &committed, &elected]),
        Some(Clause::LeaderIsComplete)
    );
    for protocol in [Protocol::Zab, Protocol::Viewstamped] {
        let then = |fact| broken(protocol, &[LOGS, &committed, &elected, &[(N3, fact)]]);
        assert_eq!(then(LOGS[5].1), None);
        assert_eq!(then(appended(1, 2, 9)), Some(Clause::ChosenValueStays));
    }
}

#[test]
fn a_lease_has_one_owner_at_a_time() {
    let lease = |facts: &[(NodeId, Fact)]| broken(Protocol::Lease, &[facts]);
    let (first, second) = ((N1, owns(1, 50)), (N2, owns(2, 90)));
    assert_eq!(lease(&[first, second]), Some(Clause::OneOwner));
    assert_eq!(lease(&[(N1, owns(1, 0)), (N2, owns(1, 90))]), Some(Clause::OneOwner));
    assert_eq!(lease(&[(N1, owns(1, 2)), second]), None);
    assert_eq!(lease(&[first, (N1, Released), second]), None);
    assert_eq!(lease(&[(N2, owns(2, 2)), first]), Some(Clause::OneOwner));
    // A paused node reports a lease that has ended, perhaps with a token that it has drawn since.
    assert_eq!(lease(&[first, (N2, owns(2, 1)), (N1, owns(1, 90))]), None);
    assert_eq!(lease(&[second, (N1, owns(1, 1))]), None);
}

#[test]
fn a_store_rejects_old_tokens() {
    let lease = |facts: &[(NodeId, Fact)]| broken(Protocol::Lease, &[facts]);
    let clause = Some(Clause::NoOldToken);
    assert_eq!(lease(&[(N1, accepted(1, 2, 5)), (N1, accepted(2, 1, 6))]), clause);
    assert_eq!(lease(&[(N1, promised(2)), (N1, accepted(1, 1, 6))]), clause);
    assert_eq!(lease(&[(N1, accepted(1, 1, 5)), (N1, accepted(2, 2, 6))]), None);
    // Each store numbers its own writes, and may begin anew.
    assert_eq!(lease(&[(N1, accepted(1, 1, 5)), (N2, accepted(1, 1, 6))]), None);
    let old = [(N1, accepted(1, 1, 5)), (N1, accepted(2, 2, 6)), (N1, accepted(1, 1, 7))];
    assert_eq!(lease(&old), clause);
}

#[test]
fn a_follower_may_miss_a_change_that_its_leader_has_made() {
    let start = Booted { applied: 0, log_last: 0 };
    let first = [(N1, start), (N2, start), (N1, configured(0, 0b001)), (N2, configured(0, 0b001))];
    let steps = [(N1, configured(1, 0b011)), (N1, configured(2, 0b111))];
    let jump = [(N2, configured(2, 0b111))];
    assert_eq!(broken(Protocol::Raft, &[&first, &steps, &jump]), None);
    assert_eq!(broken(Protocol::Raft, &[&first, &jump]), Some(Clause::QuorumsIntersect));
}
