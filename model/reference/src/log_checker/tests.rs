//! Tests for each clause the shortest run that breaks it, and a similar one that does not.

mod damage;
mod random_runs;
mod slots;
mod small_raft;

use super::super::clause::{Clause, Contradiction, Refusal};
use super::FastLogChecker;
use crate::fact::{Config, Entry, Fact, FactRecord, NodeSet};
use Fact::{Acked, Appended, Applied, Booted, Committed, Configured, Elected, Snapshot, Term};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::time::Time;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

fn request(number: u32) -> RequestId {
    RequestId { client: ClientId(0), number }
}

fn entry(term: u64, number: u32) -> Entry {
    Entry { term, digest: u64::from(number), request: Some(request(number)) }
}

fn appended(index: u64, term: u64, number: u32) -> Fact {
    Appended { index, entry: entry(term, number) }
}

fn applied(index: u64, term: u64, number: u32) -> Fact {
    Applied { index, entry: entry(term, number), effective: true }
}

fn acked(number: u32) -> Fact {
    Acked { request: request(number), read: false }
}

fn term(term: u64, vote: NodeId) -> Fact {
    Term { term, vote: Some(vote) }
}

/// Turns the facts into reports that are 100 ms apart. A node that reports `Booted` again has
/// restarted.
fn to_records(facts: &[(NodeId, Fact)]) -> Vec<FactRecord> {
    let mut boots = [0_u32; 10];
    let mut records = Vec::new();
    for (order, (node, fact)) in (1..).zip(facts) {
        let boots = &mut boots[node.0 as usize % 10];
        *boots += u32::from(matches!(fact, Booted { .. }));
        let incarnation = boots.saturating_sub(1);
        let time = Time::millis(100 * order);
        records.push(FactRecord { time, order, node: *node, incarnation, fact: *fact });
    }
    records
}

fn judge(facts: &[(NodeId, Fact)]) -> Result<(), Box<Refusal>> {
    let mut checker = FastLogChecker::new(3);
    to_records(facts).iter().try_for_each(|record| checker.check_fact(record))?;
    checker.finish(&[])
}

/// Checks that the last fact is refused, for this reason.
#[track_caller]
fn refused(facts: &[(NodeId, Fact)], clause: Clause, contradiction: Contradiction) {
    let last = *to_records(facts).last().expect("a story has facts");
    assert_eq!(judge(facts), Err(Box::new(Refusal { clause, record: last, contradiction })));
}

#[track_caller]
fn accepted(facts: &[(NodeId, Fact)]) {
    assert_eq!(judge(facts), Ok(()));
}

fn ms(ms: u64) -> Time {
    Time::millis(ms)
}

/// Every node starts with an empty disk. Takes 300 ms.
const UP: [(NodeId, Fact); 3] = [
    (N1, Booted { applied: 0, log_last: 0 }),
    (N2, Booted { applied: 0, log_last: 0 }),
    (N3, Booted { applied: 0, log_last: 0 }),
];

/// Then n1 leads term 1, and n1 and n2 commit one entry. Ends at 1000 ms.
fn one_committed() -> Vec<(NodeId, Fact)> {
    let mut facts = UP.to_vec();
    facts.extend([
        (N1, term(1, N1)),
        (N2, term(1, N1)),
        (N1, appended(1, 1, 0)),
        (N1, Elected { term: 1 }),
        (N2, appended(1, 1, 0)),
        (N1, Committed { index: 1 }),
        (N2, Committed { index: 1 }),
    ]);
    facts
}

fn followed_by(mut facts: Vec<(NodeId, Fact)>, more: &[(NodeId, Fact)]) -> Vec<(NodeId, Fact)> {
    facts.extend_from_slice(more);
    facts
}

#[test]
fn a_term_has_one_leader() {
    let contradiction = Contradiction::Leader { node: N1, time: ms(100) };
    refused(
        &[(N1, Elected { term: 2 }), (N3, Elected { term: 2 })],
        Clause::OneLeader,
        contradiction,
    );
    accepted(&[(N1, Elected { term: 2 }), (N3, Elected { term: 3 }), (N1, Elected { term: 2 })]);
}

#[test]
fn a_term_never_goes_back() {
    let up = Booted { applied: 0, log_last: 0 };
    let contradiction = Contradiction::Term { term: 5, time: ms(200), restarted: true };
    let facts = [(N2, up), (N2, term(5, N1)), (N2, up), (N2, term(4, N1))];
    refused(&facts, Clause::TermNeverGoesBack, contradiction);
    accepted(&[(N2, up), (N2, term(5, N1)), (N2, up), (N2, term(5, N1)), (N2, term(6, N2))]);
}

#[test]
fn a_vote_never_changes_and_is_never_forgotten() {
    let contradiction = |restarted| Contradiction::Vote { vote: N1, time: ms(100), restarted };
    let voted = (N3, term(2, N1));
    refused(&[voted, (N3, term(2, N2))], Clause::VoteNeverChanges, contradiction(false));
    let none = Term { term: 2, vote: None };
    refused(&[voted, (N3, none)], Clause::VoteNeverChanges, contradiction(false));
    refused(&[voted, (N3, Elected { term: 2 })], Clause::VoteNeverChanges, contradiction(false));
    accepted(&[(N3, none), voted, voted, (N3, term(3, N2))]);
    // A node that reports no votes is not bound by the vote that its election implies.
    accepted(&[(N3, Elected { term: 2 }), (N3, none)]);
}

#[test]
fn a_leader_only_appends() {
    let old = Contradiction::Log { leads: 1, last: 1, entry: Some(entry(1, 0)) };
    let rewrites = (N1, appended(1, 1, 9));
    let leads = &UP[..1];
    let leads = [leads, &[(N1, term(1, N1)), (N1, Elected { term: 1 })]].concat();
    let facts = followed_by(leads.clone(), &[(N1, appended(1, 1, 0)), rewrites]);
    refused(&facts, Clause::LeaderOnlyAppends, old);
    // It may report the same entry again, and change its log once its term is over.
    let next = [(N1, appended(1, 1, 0)), (N1, appended(1, 1, 0)), (N1, appended(2, 1, 1))];
    let follows = [(N1, term(2, N2)), (N1, appended(2, 2, 7))];
    accepted(&followed_by(leads.clone(), &[next.to_vec(), follows.to_vec()].concat()));
    // A node that reports no terms cannot show that it has stepped down.
    let silent =
        followed_by(UP[..1].to_vec(), &[(N1, Elected { term: 1 }), (N1, appended(1, 1, 0))]);
    accepted(&followed_by(silent, &[(N1, appended(1, 2, 9))]));
}

#[test]
fn logs_match() {
    let contradiction = Contradiction::Durable { entry: entry(1, 0), node: N1, time: ms(100) };
    let facts = [(N1, appended(1, 1, 0)), (N2, appended(1, 1, 9))];
    refused(&facts, Clause::LogsMatch, contradiction);
    accepted(&[(N1, appended(1, 1, 0)), (N2, appended(1, 2, 9)), (N2, appended(1, 1, 0))]);
}

#[test]
fn logs_match_up_to_a_shared_entry() {
    let n1 = [(N1, appended(1, 1, 0)), (N1, appended(2, 3, 2))];
    let (own_entry, other) = (entry(2, 1), entry(1, 0));
    let contradiction =
        Contradiction::Predecessor { index: 1, own_entry, other, node: N1, time: ms(200) };
    let facts = [n1.as_slice(), &[(N2, appended(1, 2, 1)), (N2, appended(2, 3, 2))]].concat();
    refused(&facts, Clause::LogsMatch, contradiction);
    accepted(&[n1.as_slice(), &[(N2, appended(1, 1, 0)), (N2, appended(2, 3, 2))]].concat());
    // If the older part of a log was compacted, its contents are unknown and match anything.
    let compacted = (N2, Booted { applied: 1, log_last: 1 });
    accepted(&[n1.as_slice(), &[compacted, (N2, appended(2, 3, 2))]].concat());
}

#[test]
fn a_leader_holds_what_was_committed_before_its_term() {
    let elected = (N3, Elected { term: 2 });
    let contradiction = |own_entry| Contradiction::Committed {
        index: 1,
        entry: Some(entry(1, 0)),
        node: N1,
        time: ms(900),
        own_entry,
        last: u64::from(own_entry.is_some()),
    };
    refused(
        &followed_by(one_committed(), &[elected]),
        Clause::LeaderIsComplete,
        contradiction(None),
    );
    let other = followed_by(one_committed(), &[(N3, appended(1, 0, 8)), elected]);
    refused(&other, Clause::LeaderIsComplete, contradiction(Some(entry(0, 8))));
    accepted(&followed_by(one_committed(), &[(N3, appended(1, 1, 0)), elected]));
    // An election in an older term that is reported late is not compared with commits of newer
    // terms.
    let late = [(N1, term(5, N2)), (N2, term(5, N2)), (N2, Elected { term: 5 })];
    let late = followed_by(one_committed()[..8].to_vec(), &late);
    accepted(&followed_by(late, &[(N2, Committed { index: 1 }), (N3, Elected { term: 3 })]));
}

#[test]
fn a_commit_needs_a_quorum() {
    let alone = followed_by(one_committed()[..7].to_vec(), &[(N1, Committed { index: 1 })]);
    let contradiction = Contradiction::Quorum { entry: Some(entry(1, 0)), holders: 0b1, needed: 2 };
    refused(&alone, Clause::CommitNeedsQuorum, contradiction);
    accepted(&one_committed());
    // A node that has reported nothing may have any entry.
    accepted(&alone[1..].iter().filter(|(node, _)| *node == N1).copied().collect::<Vec<_>>());
    // A leader may know of a commit before the entry is on its own disk, but not before a majority
    // has it.
    let ahead = |holder| {
        [(holder, appended(1, 1, 0)), (N3, appended(1, 1, 0)), (N1, Committed { index: 1 })]
    };
    accepted(&followed_by(UP.to_vec(), &ahead(N2)));
    let contradiction = Contradiction::Quorum { entry: None, holders: 0b100, needed: 2 };
    refused(&followed_by(UP.to_vec(), &ahead(N3)), Clause::CommitNeedsQuorum, contradiction);
}

#[test]
fn durable_entries_stay_over_a_restart() {
    let lost = followed_by(one_committed(), &[(N2, Booted { applied: 0, log_last: 0 })]);
    let contradiction = Contradiction::Committed {
        index: 1,
        entry: Some(entry(1, 0)),
        node: N1,
        time: ms(900),
        own_entry: None,
        last: 0,
    };
    refused(&lost, Clause::DurableEntriesStay, contradiction);
    let back = [(N2, Booted { applied: 0, log_last: 1 })];
    let changed = followed_by(one_committed(), &[back[0], (N2, appended(1, 0, 9))]);
    let Contradiction::Committed { index, entry, node, time, own_entry, .. } = contradiction else {
        return;
    };
    let contradiction = Contradiction::Committed { index, entry, node, time, own_entry, last: 1 };
    refused(&changed, Clause::DurableEntriesStay, contradiction);
    accepted(&followed_by(one_committed(), &[back[0], (N2, appended(1, 1, 0))]));
    // Entries that the restored state machine contains may be missing from the log.
    accepted(&followed_by(one_committed(), &[(N2, Booted { applied: 1, log_last: 0 })]));
}

#[test]
fn durable_entries_stay_while_a_node_runs() {
    let two = [(N1, appended(2, 1, 1)), (N2, appended(2, 1, 1)), (N1, Committed { index: 2 })];
    let two = followed_by(one_committed(), &two);
    let contradiction = Contradiction::Committed {
        index: 2,
        entry: Some(entry(1, 1)),
        node: N1,
        time: ms(1300),
        own_entry: Some(entry(1, 1)),
        last: 2,
    };
    let cut = followed_by(two.clone(), &[(N2, appended(1, 1, 0))]);
    refused(&cut, Clause::DurableEntriesStay, contradiction);
    accepted(&followed_by(two, &[(N2, appended(3, 1, 2)), (N2, appended(3, 2, 7))]));
}

#[test]
fn an_entry_may_be_overwritten_without_a_report_before_its_commit() {
    // n2 reports three entries of term 1. A leader of term 2 overwrites them, and a crash cuts off
    // that report. Only then does a leader of term 3 commit the first of them, without n2.
    let mut facts = UP.to_vec();
    for index in 1..=3 {
        facts.push((N2, appended(index, 1, index as u32)));
    }
    for index in 1..=3 {
        facts.push((N1, appended(index, 1, index as u32)));
        facts.push((N3, appended(index, 1, index as u32)));
    }
    facts.extend([
        (N1, term(3, N1)),
        (N3, term(3, N1)),
        (N1, Elected { term: 3 }),
        (N1, appended(4, 3, 4)),
        (N3, appended(4, 3, 4)),
        (N1, Committed { index: 4 }),
        (N2, Booted { applied: 0, log_last: 1 }),
        (N2, appended(1, 2, 9)),
    ]);
    accepted(&facts);
}

#[test]
fn the_commit_index_never_goes_back_while_a_node_runs() {
    let back = [(N1, Committed { index: 5 }), (N1, Committed { index: 4 })];
    refused(&back, Clause::CommitNeverGoesBack, Contradiction::Index(5));
    let up = (N1, Booted { applied: 0, log_last: 5 });
    accepted(&[(N1, Committed { index: 5 }), (N1, Committed { index: 5 }), up, back[1]]);
}

#[test]
fn only_what_is_committed_is_applied() {
    let facts = |commit| {
        [(N1, Committed { index: commit }), (N1, applied(1, 1, 0)), (N1, applied(2, 1, 1))]
    };
    refused(&facts(1), Clause::OnlyCommittedIsApplied, Contradiction::Index(1));
    accepted(&facts(2));
    accepted(&facts(1)[1..]);
}

#[test]
fn entries_are_applied_in_order_and_each_of_them_once() {
    let up = (N1, Booted { applied: 3, log_last: 5 });
    let skips = [up, (N1, appended(4, 1, 1)), (N1, applied(5, 1, 0))];
    refused(&skips, Clause::AppliedInOrder, Contradiction::Index(3));
    let twice = [up, (N1, applied(4, 1, 0)), (N1, applied(4, 1, 0))];
    refused(&twice, Clause::AppliedInOrder, Contradiction::Index(4));
    accepted(&[up, (N1, applied(4, 1, 0)), (N1, applied(5, 1, 1)), up, (N1, applied(4, 1, 0))]);
    // A snapshot of another node moves the state machine ahead at once.
    let snapshot = (N1, Booted { applied: 9, log_last: 9 });
    accepted(&[up, (N1, applied(4, 1, 0)), snapshot, (N1, applied(10, 1, 1))]);
}

#[test]
fn one_entry_is_applied_at_one_index() {
    let contradiction =
        Contradiction::Applied { index: 1, entry: entry(1, 0), node: N1, time: ms(100) };
    let facts = [(N1, applied(1, 1, 0)), (N2, applied(1, 1, 9))];
    refused(&facts, Clause::OneEntryAtAnIndex, contradiction);
    accepted(&[(N1, applied(1, 1, 0)), (N2, applied(1, 1, 0))]);
}

#[test]
fn one_entry_is_committed_at_one_index() {
    let (entry, own_entry) = (Some(entry(1, 0)), Some(entry(0, 9)));
    let contradiction = |own_entry, last| Contradiction::Committed {
        index: 1,
        entry,
        node: N1,
        time: ms(900),
        own_entry,
        last,
    };
    let facts =
        followed_by(one_committed(), &[(N3, appended(1, 0, 9)), (N3, Committed { index: 1 })]);
    refused(&facts, Clause::OneEntryAtAnIndex, contradiction(own_entry, 1));
    let facts = followed_by(one_committed(), &[(N3, applied(1, 0, 9))]);
    refused(&facts, Clause::OneEntryAtAnIndex, contradiction(None, 1));
    accepted(&followed_by(
        one_committed(),
        &[(N3, appended(1, 1, 0)), (N3, Committed { index: 1 })],
    ));
}

#[test]
fn a_request_is_executed_once() {
    let again = |effective| Applied { index: 2, entry: entry(3, 0), effective };
    let contradiction =
        Contradiction::Applied { index: 1, entry: entry(1, 0), node: N1, time: ms(100) };
    let facts = |effective| [(N1, applied(1, 1, 0)), (N1, again(effective))];
    refused(&facts(true), Clause::ExecutedOnce, contradiction);
    accepted(&facts(false));
}

#[test]
fn an_acknowledged_write_is_applied_when_the_run_has_settled() {
    let facts = [(N1, applied(1, 1, 0)), (N2, acked(1))];
    refused(&facts, Clause::NoAcknowledgedWriteIsLost, Contradiction::MissingRequest(1));
    // The acknowledgement may come before the write is applied.
    accepted(&[facts[0], facts[1], (N1, applied(2, 1, 1))]);
    // A read leaves no entry, and without reports of applied entries nothing is checked.
    accepted(&[facts[0], (N2, Acked { request: request(1), read: true })]);
    accepted(&facts[1..]);
    // A crash may cut off the report: the state machine restarted with more than was reported.
    accepted(&[facts[0], facts[1], (N1, Booted { applied: 2, log_last: 2 })]);
    // If no node has caught up, a missing write proves nothing.
    let mut checker = FastLogChecker::new(3);
    assert!(to_records(&facts).iter().all(|record| checker.check_fact(record).is_ok()));
    assert_eq!(checker.finish(&[N1]), Ok(()));
}

#[test]
fn facts_with_huge_numbers_are_ignored() {
    let far = u64::MAX;
    accepted(&[
        (N1, appended(far, 1, 0)),
        (N1, Committed { index: far }),
        (N1, applied(far, 1, 0)),
        (N1, Booted { applied: far, log_last: far }),
        (NodeId(0), Elected { term: 1 }),
        (NodeId(9), Elected { term: 1 }),
        (N1, Acked { request: RequestId { client: ClientId(1 << 30), number: 0 }, read: false }),
    ]);
}

fn voters(nodes: &[u32]) -> Config {
    Config { voters: nodes.iter().map(|node| NodeId(*node)).collect(), ..Config::default() }
}

fn joint(nodes: &[u32], outgoing: &[u32]) -> Config {
    Config { outgoing: voters(outgoing).voters, ..voters(nodes) }
}

fn config(index: u64, nodes: &[u32]) -> Fact {
    Configured { index, config: voters(nodes) }
}

/// All nodes start and use this configuration. Takes 600 ms.
fn all_go_by(first: Config) -> Vec<(NodeId, Fact)> {
    let first = Configured { index: 0, config: first };
    followed_by(UP.to_vec(), &[(N1, first), (N2, first), (N3, first)])
}

/// Then n1 leads term 1 with the votes of these nodes, and has one durable entry.
fn n1_leads(first: Config, with: &[NodeId]) -> Vec<(NodeId, Fact)> {
    let others = [(N2, term(0, N2)), (N3, term(0, N3))];
    let votes: Vec<(NodeId, Fact)> = with.iter().map(|node| (*node, term(1, N1))).collect();
    let leads = [(N1, Elected { term: 1 }), (N1, appended(1, 1, 0))];
    followed_by(all_go_by(first), &[&others, &votes[..], &leads].concat())
}

fn contradiction(index: u64, config: Config, first: Option<(NodeId, u64)>) -> Contradiction {
    let first = first.map(|(node, time)| (node, ms(time)));
    Contradiction::Configuration { index, config, first }
}

#[test]
fn an_election_needs_a_majority_of_the_voters() {
    let two = voters(&[1, 2]);
    let lost = n1_leads(two, &[N1, N3]);
    let holders = 0b101;
    let voters = Contradiction::Voters { entry: None, holders, index: 0, config: two };
    refused(&lost[..11], Clause::ElectionNeedsQuorum, voters);
    accepted(&n1_leads(two, &[N1, N2]));
    // A node that reports no votes may have voted for n1.
    let silent: Vec<_> = lost.iter().filter(|(node, _)| *node != N2).copied().collect();
    accepted(&silent);
}

#[test]
fn a_joint_election_needs_both_majorities() {
    let both = joint(&[1, 2], &[3]);
    let holders = 0b011;
    let voters = Contradiction::Voters { entry: None, holders, index: 0, config: both };
    refused(&n1_leads(both, &[N1, N2])[..11], Clause::ElectionNeedsQuorum, voters);
    accepted(&n1_leads(both, &[N1, N2, N3]));
}

#[test]
fn a_commit_needs_a_majority_of_the_voters() {
    let three = voters(&[1, 2, 3]);
    let leads = n1_leads(three, &[N1, N2]);
    let entry = Some(entry(1, 0));
    let too_few = Contradiction::Voters { entry, holders: 0b1, index: 0, config: three };
    let alone = (N1, Committed { index: 1 });
    refused(&followed_by(leads, &[alone]), Clause::CommitNeedsQuorum, too_few);
    // A single voter is a majority by itself, and learners don't count.
    let one = voters(&[1]);
    accepted(&followed_by(n1_leads(one, &[N1]), &[alone]));
    let learns = Config { learners: NodeSet(0b110), ..voters(&[2]) };
    let learned = followed_by(n1_leads(learns, &[N1, N2]), &[(N3, appended(1, 1, 0)), alone]);
    let too_few = Contradiction::Voters { entry, holders: 0b101, index: 0, config: learns };
    refused(&learned, Clause::CommitNeedsQuorum, too_few);
    accepted(&followed_by(n1_leads(learns, &[N1, N2]), &[(N2, appended(1, 1, 0)), alone]));
}

#[test]
fn a_joint_commit_needs_both_majorities() {
    let both = joint(&[1, 2], &[1, 3]);
    let leads = n1_leads(both, &[N1, N2, N3]);
    let commits = (N1, Committed { index: 1 });
    let entry = Some(entry(1, 0));
    let too_few = Contradiction::Voters { entry, holders: 0b011, index: 0, config: both };
    let half = followed_by(leads, &[(N2, appended(1, 1, 0)), commits]);
    refused(&half, Clause::CommitNeedsQuorum, too_few);
    let mut whole = half;
    whole.insert(14, (N3, appended(1, 1, 0)));
    accepted(&whole);
}

#[test]
fn a_commit_reported_first_by_a_follower_may_use_any_configuration() {
    let three = voters(&[1, 2, 3]);
    let with_commits = |config: Fact| {
        let more = [(N1, config), (N1, Committed { index: 1 }), (N2, Committed { index: 1 })];
        followed_by(n1_leads(three, &[N1, N2]), &more)
    };
    // n1 has switched to a configuration of n1 and n2, and a crash cut off the report of its
    // commit.
    let mut facts = with_commits(config(1, &[1, 2]));
    facts.truncate(facts.len() - 2);
    let (second, commits) = ((N2, appended(1, 1, 0)), (N2, Committed { index: 1 }));
    accepted(&followed_by(facts.clone(), &[second, commits]));
    let too_few = Contradiction::Voters { entry: None, holders: 1, index: 0, config: three };
    refused(
        &followed_by(facts, &[(N3, Committed { index: 1 })]),
        Clause::CommitNeedsQuorum,
        too_few,
    );
}

#[test]
fn one_index_has_one_configuration() {
    let facts = [(N1, config(4, &[1, 2])), (N2, config(4, &[1, 2, 3]))];
    let first = contradiction(4, voters(&[1, 2]), Some((N1, 100)));
    refused(&facts, Clause::OneConfiguration, first);
    accepted(&[facts[0], (N2, config(4, &[1, 2])), (N2, config(5, &[1, 2, 3]))]);
}

#[test]
fn an_applied_configuration_change_is_not_skipped() {
    let applies = |more: &[(NodeId, Fact)]| {
        let n1 = [(N1, applied(1, 1, 0)), (N1, config(1, &[1, 2]))];
        followed_by(all_go_by(voters(&[1, 2, 3])), &[&n1, more].concat())
    };
    let over = applies(&[(N2, applied(1, 1, 0)), (N2, applied(2, 1, 1))]);
    let first = contradiction(1, voters(&[1, 2]), Some((N1, 800)));
    refused(&over, Clause::OneConfiguration, first);
    let skipped = [(N2, applied(1, 1, 0)), (N2, config(1, &[1, 2])), (N2, applied(2, 1, 1))];
    accepted(&applies(&skipped));
}

#[test]
fn a_configuration_change_survives_a_restart() {
    let back = |applied, index: u64, nodes: &[u32]| {
        let up = (N1, Booted { applied, log_last: 3 });
        let n1 = [(N1, config(1, &[1, 2])), up, (N1, config(index, nodes))];
        followed_by(all_go_by(voters(&[1, 2, 3])), &n1)
    };
    let first = contradiction(1, voters(&[1, 2]), Some((N1, 700)));
    refused(&back(3, 0, &[1, 2, 3]), Clause::OneConfiguration, first);
    // A node without any configuration cannot have applied one.
    refused(&back(3, 0, &[]), Clause::OneConfiguration, first);
    accepted(&back(0, 0, &[]));
    // After a restart, a node uses the configuration at the index of its state machine. This may be
    // an older one than before.
    accepted(&back(3, 3, &[1, 2]));
    accepted(&back(0, 0, &[1, 2, 3]));
}

#[test]
fn quorums_of_successive_configurations_intersect() {
    let from = |old: Config, new: Config| {
        [(N1, Configured { index: 0, config: old }), (N1, Configured { index: 4, config: new })]
    };
    let one = voters(&[1]);
    let three = voters(&[1, 2, 3]);
    refused(&from(one, three), Clause::QuorumsIntersect, contradiction(0, one, None));
    accepted(&from(one, voters(&[1, 2])));
    accepted(&from(one, joint(&[1, 2, 3], &[1])));
    accepted(&from(joint(&[1, 2, 3], &[1]), three));
    let others = voters(&[4, 5, 6]);
    accepted(&from(three, joint(&[4, 5, 6], &[1, 2, 3])));
    refused(&from(three, others), Clause::QuorumsIntersect, contradiction(0, three, None));
    // Other configurations may have come in between, if a snapshot was installed or if the reports
    // are from different nodes.
    let facts = from(one, three);
    accepted(&[facts[0], (N1, Booted { applied: 4, log_last: 4 }), facts[1]]);
    accepted(&[facts[0], (N2, config(4, &[1, 2, 3]))]);
}

#[test]
fn snapshots_up_to_one_index_are_equal() {
    let taken = |node, term, digest| (node, Snapshot { index: 2, term, digest });
    let first = Contradiction::Snapshot { term: 1, digest: 7, node: N1, time: ms(100) };
    refused(&[taken(N1, 1, 7), taken(N2, 1, 8)], Clause::SnapshotIsApplied, first);
    refused(&[taken(N1, 1, 7), taken(N2, 2, 7)], Clause::SnapshotIsApplied, first);
    accepted(&[taken(N1, 1, 7), taken(N2, 1, 7), taken(N1, 1, 7)]);
    let entry = entry(1, 0);
    let contradiction = Contradiction::Applied { index: 1, entry, node: N1, time: ms(100) };
    let other = Snapshot { index: 1, term: 2, digest: 7 };
    refused(&[(N1, applied(1, 1, 0)), (N2, other)], Clause::SnapshotIsApplied, contradiction);
}

#[test]
fn a_snapshot_contains_only_applied_entries() {
    let all = [(N1, applied(1, 1, 0)), (N2, applied(1, 1, 0)), (N3, applied(1, 1, 0))];
    let upto = |node, index| (node, Snapshot { index, term: 1, digest: 7 });
    let beyond = followed_by(all.to_vec(), &[(N1, appended(2, 1, 1)), upto(N1, 2)]);
    refused(&beyond, Clause::SnapshotIsApplied, Contradiction::Index(1));
    accepted(&followed_by(all.to_vec(), &[upto(N1, 1)]));
    // A snapshot from another node may be durable before it is installed.
    let sent = [(N2, applied(2, 1, 1)), upto(N2, 2), upto(N1, 2)];
    accepted(&followed_by(all.to_vec(), &sent));
    accepted(&beyond[1..]);
}
