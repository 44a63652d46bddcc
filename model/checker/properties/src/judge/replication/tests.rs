//! Tests the exact text of the report for each way in which a fact can be refused, and that the
//! reference page `properties.md` matches it.

use super::{ConfiguredReference, Reference};
use crate::judge::Property;
use crate::judge::test_support::Run;
use schism_history::history::{History, Moment, Operation, Outcome};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::spec::kv::{Answer, Put, PutGet};
use schism_history::time::Time;
use schism_history::verdict::{Verdict, Violation};
use schism_recording::trace::End;
use schism_reference::fact::Fact;
use schism_reference::fact::Fact::{Acked, Appended, Applied, Booted, Committed, Elected, Term};
use schism_reference::fact::{Config, Entry, FactRecord, NodeSet, Quorums};
use schism_reference::{Clause, Protocol};

/// The request of client c0 with this number. In order, they are `put k1 0`, `put k1 10`, `put k1
/// 20`, ...
fn request(number: u32) -> RequestId {
    RequestId { client: ClientId(0), number }
}

fn history() -> History<PutGet> {
    let operations = (0..10).map(|number| Operation {
        request: request(number),
        node: Some(NodeId(1)),
        op: Put(1, u64::from(number) * 10),
        invoked: Moment::default(),
        outcome: Outcome::Ok(Answer(None)),
        completed: Moment::default(),
        was_resent: false,
        step: None,
    });
    History { operations: operations.collect() }
}

fn entry(term: u64, number: u32) -> Entry {
    Entry { term, digest: u64::from(number), request: Some(request(number)) }
}

fn protocol_entry(term: u64) -> Entry {
    Entry { term, digest: 0, request: None }
}

fn appended(index: u64, entry: Entry) -> Fact {
    Appended { index, entry }
}

fn applied(index: u64, entry: Entry) -> Fact {
    Applied { index, entry, effective: true }
}

fn voted(term: u64, vote: u32) -> Fact {
    Term { term, vote: Some(NodeId(vote)) }
}

/// Reports a configuration with these voters.
fn configured(index: u64, voters: &[u32]) -> Fact {
    let voters = voters.iter().map(|node| NodeId(*node)).collect();
    Fact::Configured { index, config: Config { voters, ..Config::default() } }
}

const UP: Fact = Booted { applied: 0, log_last: 0 };

/// Checks facts reported 0.1 s apart, each with its node. A node that reports `Booted` again has
/// restarted. They are facts of Raft, unless the first one declares another protocol.
fn judge(facts: &[(u32, Fact)], end: &End) -> Verdict {
    let is_declared = matches!(facts.first(), Some((_, Fact::Protocol(_))));
    judge_as((!is_declared).then_some(Protocol::Raft), facts, end)
}

fn judge_as(protocol: Option<Protocol>, facts: &[(u32, Fact)], end: &End) -> Verdict {
    let mut boots = [0_u32; 4];
    let told = (1_u64..).zip(facts).map(|(order, (node, fact))| {
        let boots = &mut boots[*node as usize];
        *boots += u32::from(matches!(fact, Booted { .. }));
        let (incarnation, time) = (boots.saturating_sub(1), Time::millis(100 * order));
        FactRecord { time, order, node: NodeId(*node), incarnation, fact: *fact }
    });
    let facts: Vec<FactRecord> = told.collect();
    let ended = Moment { order: 1_000, time: Time::millis(20_000) };
    let run = Run::<PutGet> { history: history(), facts, end: end.clone(), ended, ..Run::new() };
    ConfiguredReference { protocol, ..ConfiguredReference::default() }.judge(&run.seen())
}

const SETTLED: End = End::Settled {
    node: NodeId(1),
    lagging: Vec::new(),
    disagreeing: Vec::new(),
    unanswered_read: None,
};

fn violation(facts: &[(u32, Fact)]) -> Violation {
    match judge(facts, &SETTLED) {
        Verdict::Fail(violation) => violation,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn assert_report(facts: &[(u32, Fact)], identity: &str, headline: &str, why: &str) {
    let found = violation(facts);
    assert_eq!(found.failure.to_string(), identity);
    assert_eq!(found.headline, headline);
    assert_eq!(found.explanation, why);
}

/// n1 leads term 1, n1 and n2 have `put k1 0`, and n1 commits it. The last fact is reported at
/// 0.900 s.
const COMMITTED: [(u32, Fact); 9] = [
    (1, UP),
    (2, UP),
    (3, UP),
    (1, Term { term: 1, vote: Some(NodeId(1)) }),
    (2, Term { term: 1, vote: Some(NodeId(1)) }),
    (1, Elected { term: 1 }),
    (1, Appended { index: 1, entry: FIRST }),
    (2, Appended { index: 1, entry: FIRST }),
    (1, Committed { index: 1 }),
];

const FIRST: Entry =
    Entry { term: 1, digest: 0, request: Some(RequestId { client: ClientId(0), number: 0 }) };

fn then(before: &[(u32, Fact)], more: &[(u32, Fact)]) -> Vec<(u32, Fact)> {
    [before, more].concat()
}

#[test]
fn a_violation_has_the_clause_the_rule_and_the_nodes() {
    let found = violation(&[(1, applied(4, entry(1, 3))), (2, applied(4, entry(2, 5)))]);
    assert_eq!(found.failure.to_string(), "reference: one entry at one index");
    assert_eq!(found.headline, "two entries at index 4");
    assert_eq!(
        found.explanation,
        "n2 applied put k1 50 at index 4 at 0.200 s, where n1 had applied put k1 30 \
         at 0.100 s."
    );
    assert_eq!(
        found.rule,
        "No two nodes ever commit or apply different entries at the same index (Raft, figure 3 \
         (State Machine Safety) and section 5.4.3)"
    );
    assert_eq!((found.at, found.nodes), (Time::millis(200), vec![NodeId(1), NodeId(2)]));
    assert_eq!(found.operations, [3, 5]);
}

#[test]
fn nodes_that_report_nothing_pass() {
    assert_eq!(judge(&[], &SETTLED), Verdict::Pass);
    assert_eq!(judge(&COMMITTED, &SETTLED), Verdict::Pass);
}

#[test]
fn two_leaders_are_named_with_their_times() {
    assert_report(
        &[(1, Elected { term: 2 }), (3, Elected { term: 2 })],
        "reference: one leader in a term",
        "two leaders in term 2",
        "n1 and n3 were both elected leader of term 2: n1 at 0.100 s, n3 at 0.200 s.",
    );
}

#[test]
fn terms_and_votes_say_whether_the_node_restarted() {
    assert_report(
        &[(2, UP), (2, voted(5, 1)), (2, UP), (2, voted(4, 1))],
        "reference: a term never goes back",
        "n2 went back to an older term",
        "n2 was in term 5 at 0.200 s, restarted, and was in term 4 at 0.400 s.",
    );
    assert_report(
        &[(2, voted(5, 2)), (2, Elected { term: 4 })],
        "reference: a term never goes back",
        "n2 went back to an older term",
        "n2 was in term 5 at 0.100 s and was elected leader of term 4 at 0.200 s.",
    );
    let vote = "reference: a vote never changes";
    assert_report(
        &[(3, UP), (3, voted(2, 1)), (3, UP), (3, voted(2, 2))],
        vote,
        "n3 voted twice in term 2",
        "n3 voted for n1 in term 2 at 0.200 s, restarted, and voted for n2 in the same term at \
         0.400 s.",
    );
    assert_report(
        &[(3, voted(2, 1)), (3, Term { term: 2, vote: None })],
        vote,
        "n3 forgot its vote in term 2",
        "n3 voted for n1 in term 2 at 0.100 s and had no vote in the same term at 0.200 s.",
    );
    assert_report(
        &[(3, voted(2, 1)), (3, Elected { term: 2 })],
        vote,
        "n3 voted twice in term 2",
        "n3 voted for n1 in term 2 at 0.100 s and was elected by its own vote in the same term at \
         0.200 s.",
    );
}

#[test]
fn an_overwrite_by_a_leader_is_reported_with_both_entries() {
    let clause = "reference: a leader only appends";
    assert_report(
        &then(&COMMITTED, &[(1, appended(1, entry(1, 4)))]),
        clause,
        "leader n1 rewrote its log",
        "n1 wrote put k1 40 at index 1 at 1.000 s, over put k1 0, while it led term \
         1; its log had ended at 1.",
    );
    assert_report(
        &then(&COMMITTED, &[(1, appended(2, protocol_entry(1))), (1, appended(1, FIRST))]),
        clause,
        "leader n1 rewrote its log",
        "n1 wrote put k1 0 at index 1 at 1.100 s and removed all later entries, while it \
         led term 1; its log had ended at 2.",
    );
}

#[test]
fn the_report_quotes_the_first_difference_of_two_logs() {
    let clause = "reference: logs match";
    assert_report(
        &[
            (1, appended(1, protocol_entry(2))),
            (2, appended(1, Entry { digest: 31, ..protocol_entry(2) })),
        ],
        clause,
        "logs differ at or below index 1",
        "n2 has the protocol's own entry of term 2 with digest 1f at index 1 of its log since \
         0.200 s, where n1 had the protocol's own entry of term 2 with digest 0 of the same term 2 \
         at 0.100 s.",
    );
    let n1 = [(1, appended(1, entry(1, 0))), (1, appended(2, entry(3, 1)))];
    let n2 = [(2, appended(1, entry(2, 0))), (2, appended(2, entry(3, 1)))];
    assert_report(
        &then(&n1, &n2),
        clause,
        "logs differ at or below index 2",
        "n2 and n1 both have put k1 10 of term 3 at index 2, but below it, at index 1, n2 \
         has put k1 0 of term 2 and n1 had put k1 0 of term 1.",
    );
}

#[test]
fn an_entry_that_a_leader_lacks_is_named() {
    assert_report(
        &then(&COMMITTED, &[(3, Elected { term: 2 })]),
        "reference: a leader holds what is committed",
        "leader n3 of term 2 lacks a committed entry",
        "n3 was elected leader of term 2 at 1.000 s without put k1 0 at index 1, which n1 \
         had reported as committed at 0.900 s; n3's log ends at 0.",
    );
}

#[test]
fn a_commit_without_a_quorum_says_who_has_the_entry() {
    assert_report(
        &then(&COMMITTED[..7], &[(1, Committed { index: 1 })]),
        "reference: a commit needs a quorum",
        "index 1 committed without a quorum",
        "n1 reported index 1, put k1 0, as committed at 0.800 s, but only n1 can have it on \
         disk: 1 of 3 nodes, and 2 are needed.",
    );
}

#[test]
fn a_lost_entry_is_named() {
    let clause = "reference: durable entries stay";
    assert_report(
        &then(&COMMITTED, &[(2, UP)]),
        clause,
        "n2 lost a committed entry",
        "n2 came up at 1.000 s without put k1 0 at index 1, which n1 had reported as \
         committed at 0.900 s, after n2 had it on disk; n2's log ends at 0.",
    );
    assert_report(
        &then(&COMMITTED, &[(2, voted(2, 3)), (2, appended(1, entry(2, 7)))]),
        clause,
        "n2 lost a committed entry",
        "n2 wrote put k1 70 at index 1 at 1.100 s over put k1 0, which n1 had \
         reported as committed at 0.900 s.",
    );
    let more = [
        (1, appended(2, entry(1, 1))),
        (2, appended(2, entry(1, 1))),
        (1, Committed { index: 2 }),
        (2, appended(1, FIRST)),
    ];
    assert_report(
        &then(&COMMITTED, &more),
        clause,
        "n2 lost a committed entry",
        "n2 wrote put k1 0 at index 1 at 1.300 s and removed all later entries, including \
         put k1 10 at index 2, which n1 had reported as committed at 1.200 s.",
    );
}

#[test]
fn a_wrong_index_is_reported_with_the_previous_one() {
    assert_report(
        &[(1, Committed { index: 5 }), (1, Committed { index: 4 })],
        "reference: the commit index never goes back",
        "n1's commit index went back",
        "n1 reported the commit index 4 at 0.200 s, after 5.",
    );
    assert_report(
        &[(1, Committed { index: 1 }), (1, applied(2, entry(1, 0)))],
        "reference: only what is committed is applied",
        "n1 applied too early: put k1 0",
        "n1 applied put k1 0 at index 2 at 0.200 s, when it knew of commits up to index 1 \
         only.",
    );
    assert_report(
        &[(2, applied(1, entry(1, 1))), (1, UP), (1, applied(2, entry(1, 0)))],
        "reference: applied in order",
        "n1 applied out of order: put k1 0",
        "n1 applied put k1 0 at index 2 at 0.300 s, but the next index to apply was 1.",
    );
}

#[test]
fn two_entries_at_one_index_are_both_named() {
    let clause = "reference: one entry at one index";
    let other = (3, appended(1, entry(0, 6)));
    assert_report(
        &then(&COMMITTED, &[other, (3, Committed { index: 1 })]),
        clause,
        "two entries at index 1",
        "n3 reported put k1 60 as committed at index 1 at 1.100 s, where n1 had reported \
         put k1 0 as committed at 0.900 s.",
    );
    assert_report(
        &then(&COMMITTED, &[(3, applied(1, entry(0, 6)))]),
        clause,
        "two entries at index 1",
        "n3 applied put k1 60 at index 1 at 1.000 s, where n1 had reported put k1 0 \
         as committed at 0.900 s.",
    );
}

#[test]
fn a_request_that_was_executed_twice_is_reported_with_both_indexes() {
    assert_report(
        &[
            (1, applied(1, entry(1, 3))),
            (1, applied(2, protocol_entry(2))),
            (2, applied(3, entry(2, 3))),
        ],
        "reference: executed once",
        "executed twice: put k1 30",
        "put k1 30 was executed twice: n1 applied it at index 1 at 0.100 s, and n2 applied \
         it at index 3 at 0.300 s.",
    );
}

#[test]
fn a_lost_write_is_reported_with_its_acknowledgement_and_its_replacement() {
    let acked = Acked { request: request(8), read: false };
    let facts = [(1, applied(1, entry(1, 7))), (2, acked)];
    let clause = "reference: no acknowledged write is lost";
    let headline = "lost acknowledged write: put k1 80";
    assert_report(
        &facts,
        clause,
        headline,
        "c0's put k1 80 was acknowledged by n2 at 0.200 s, but no node has applied it after all \
         faults had ended; the last write applied there is put k1 70 at index 1.",
    );
    assert_eq!(violation(&facts).at, Time::millis(20_000));
    assert_eq!(violation(&facts).operations, [8]);
    // If the run did not settle, the write may only be late.
    let end = End::Unsettled { waited: std::time::Duration::from_secs(10) };
    assert_eq!(judge(&facts, &end), Verdict::Pass);
}

const PAGE: &str = include_str!("../../../../../../docs/reference/properties.md");

/// The page's section on a clause, without line breaks.
fn section(clause: Clause) -> String {
    let heading = format!("\n### {}\n", clause.name());
    let section = PAGE.split(&heading).nth(1).expect("the page has every clause");
    let section = section.split("\n#").next().unwrap_or_default();
    section.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Facts that break a clause. `explanations.txt` has the resulting failure.
fn story(clause: Clause) -> Vec<(u32, Fact)> {
    match clause {
        Clause::OneLeader => vec![(1, Elected { term: 2 }), (3, Elected { term: 2 })],
        Clause::TermNeverGoesBack => vec![(2, UP), (2, voted(5, 1)), (2, UP), (2, voted(4, 1))],
        Clause::VoteNeverChanges => vec![(3, UP), (3, voted(2, 1)), (3, UP), (3, voted(2, 2))],
        Clause::LeaderOnlyAppends => {
            then(&COMMITTED, &[(1, Appended { index: 1, entry: entry(1, 4) })])
        }
        Clause::LogsMatch => {
            let log = |node, term: u64| {
                [
                    (node, Appended { index: 1, entry: entry(term, 0) }),
                    (node, Appended { index: 2, entry: entry(3, 1) }),
                ]
            };
            then(&log(1, 1), &log(2, 2))
        }
        Clause::LeaderIsComplete => then(&COMMITTED, &[(3, Elected { term: 2 })]),
        Clause::CommitNeedsQuorum => then(&COMMITTED[..7], &[(1, Committed { index: 1 })]),
        Clause::DurableEntriesStay => then(&COMMITTED, &[(2, UP)]),
        Clause::CommitNeverGoesBack => {
            vec![(1, Committed { index: 5 }), (1, Committed { index: 4 })]
        }
        Clause::OnlyCommittedIsApplied => {
            then(&COMMITTED, &[(1, applied(1, FIRST)), (1, applied(2, entry(1, 1)))])
        }
        Clause::AppliedInOrder => {
            vec![(2, applied(1, entry(1, 1))), (1, UP), (1, applied(2, entry(1, 0)))]
        }
        Clause::OneEntryAtAnIndex => {
            vec![(1, applied(4, entry(1, 3))), (2, applied(4, entry(2, 5)))]
        }
        Clause::ExecutedOnce => {
            let again = Entry { term: 3, ..entry(1, 3) };
            vec![
                (1, applied(1, entry(1, 3))),
                (1, applied(2, protocol_entry(2))),
                (2, applied(3, again)),
            ]
        }
        Clause::NoAcknowledgedWriteIsLost => {
            let acked = Acked { request: request(8), read: false };
            vec![(1, applied(1, entry(1, 7))), (2, acked)]
        }
        Clause::ElectionNeedsQuorum => {
            let three = [(1, configured(0, &[1, 2, 3])), (2, voted(1, 3)), (3, voted(1, 3))];
            then(&three, &[(1, voted(2, 1)), (2, voted(2, 2)), (1, Elected { term: 2 })])
        }
        Clause::OneConfiguration => {
            vec![(1, configured(4, &[1, 2])), (2, configured(4, &[1, 2, 3]))]
        }
        Clause::QuorumsIntersect => {
            vec![(1, configured(0, &[1])), (1, configured(4, &[1, 2, 3]))]
        }
        Clause::SnapshotIsApplied => {
            let taken = |digest| Fact::Snapshot { index: 8, term: 2, digest };
            vec![(1, taken(0xa1)), (3, taken(0xb2))]
        }
        Clause::TermsNeverFall => {
            vec![(1, appended(1, entry(2, 0))), (1, appended(2, entry(1, 1)))]
        }
        Clause::MatchedIsStored => {
            then(&COMMITTED, &[(1, Fact::Matched { follower: NodeId(3), index: 1 })])
        }
        _ => story_without_raft(clause),
    }
}

fn story_without_raft(clause: Clause) -> Vec<(u32, Fact)> {
    let accepted = |slot, epoch, value| Fact::Accepted { slot, epoch, value };
    let owns = |token, ms| Fact::Owns { token: Some(token), until: Some(Time::millis(ms)) };
    let quorums = Fact::Quorums(Quorums::majorities(NodeSet(0b111)));
    let (protocol, facts) = match clause {
        Clause::PromiseIsKept => {
            (Protocol::Paxos, vec![(1, Fact::Promised { epoch: 3 }), (1, accepted(4, 2, 7))])
        }
        Clause::OneValueInAnEpoch => {
            (Protocol::Paxos, vec![(1, accepted(4, 2, 7)), (2, accepted(4, 2, 8))])
        }
        Clause::ChosenValueStays => {
            let votes = [(1, accepted(4, 2, 7)), (2, accepted(4, 2, 7)), (3, accepted(4, 3, 8))];
            (Protocol::Paxos, then(&[(1, quorums)], &votes))
        }
        Clause::InSyncIsComplete => {
            let sets = [(1, configured(1, &[1, 2])), (1, configured(2, &[1, 2, 3]))];
            (Protocol::InSync, then(&COMMITTED, &sets))
        }
        Clause::OneOwner => (Protocol::Lease, vec![(1, owns(1, 500)), (2, owns(2, 900))]),
        _ => (Protocol::Lease, vec![(1, accepted(1, 2, 7)), (1, accepted(2, 1, 8))]),
    };
    then(&[(1, Fact::Protocol(protocol))], &facts)
}

#[test]
fn facts_that_only_some_protocols_allow_need_a_declaration() {
    let alone = [(1, UP), (2, UP), (3, UP), (1, appended(1, FIRST)), (1, Committed { index: 1 })];
    let expected = "n1 reported index 1, put k1 0, as committed at 0.500 s, but only n1 can have it on \
                    disk: 1 of 3 nodes, and 2 are needed. That is a bug in raft, viewstamped, zab, but \
                    not in paxos, in-sync, chain, lease. Declare yours: add, for example, \
                    `.protocol(Protocol::Raft)` to the check";
    assert_eq!(judge_as(None, &alone, &SETTLED), Verdict::Unknown(expected.to_owned()));
    assert_eq!(judge_as(Some(Protocol::InSync), &alone, &SETTLED), Verdict::Pass);
    let clause = |facts: &[(u32, Fact)]| match judge_as(None, facts, &SETTLED) {
        Verdict::Fail(violation) => violation.failure.clause,
        other => panic!("{other:?}"),
    };
    // Nodes that vote need a majority, and no protocol has two values for a slot.
    assert_eq!(clause(&then(&[(1, voted(1, 1))], &alone)), "a commit needs a quorum");
    let applies = [(1, applied(1, FIRST)), (2, applied(1, entry(1, 5)))];
    assert_eq!(clause(&then(&alone, &applies)), "one entry at one index");
}

#[test]
fn the_page_has_every_clause_with_its_source() {
    assert_eq!(PAGE.matches("\n### ").count(), Clause::ALL.len());
    for clause in Clause::ALL {
        let section = section(clause);
        assert!(section.contains(clause.statement()), "{clause}: {section}");
        assert!(section.contains(clause.source()), "{clause}: {section}");
    }
}

#[test]
fn each_clause_explains_its_failure() {
    let expected = include_str!("explanations.txt");
    for clause in Clause::ALL {
        let found = violation(&story(clause));
        assert_eq!(found.failure.clause, clause.name());
        let start = format!("{}: ", clause.name());
        let line = expected.lines().find_map(|line| line.strip_prefix(start.as_str()));
        assert!(line.is_some_and(|it| it.contains(&found.explanation)), "{}", found.explanation);
    }
}

#[test]
fn facts_beyond_the_limits_of_the_model_are_no_pass() {
    let unknown = |verdict| match verdict {
        Verdict::Unknown(reason) => reason,
        other => panic!("{other:?}"),
    };
    let at_index = |index| judge(&[(1, UP), (1, appended(index, entry(0, 0)))], &End::Open);
    assert!(unknown(at_index((1 << 20) + 1)).starts_with("n1 reports the index 1048577"));
    let request = RequestId { client: ClientId(4_096), number: 0 };
    let acked = judge(&[(1, UP), (1, Acked { request, read: false })], &End::Open);
    assert!(unknown(acked).ends_with("but not request 0 of c4096"));
    let with_nodes = |nodes| {
        let fact =
            FactRecord { time: Time::ZERO, order: 1, node: NodeId(1), incarnation: 0, fact: UP };
        Reference.judge(&Run::<PutGet> { nodes, facts: vec![fact], ..Run::new() }.seen())
    };
    assert_eq!(with_nodes(64), Verdict::Pass);
    assert!(unknown(with_nodes(65)).starts_with("quorums are checked for at most 64 nodes"));
}
