//! Facts as wrappers around a library report them: with gaps, overwritten configurations, and clauses that are off.

use crate::isolated_check;
use crate::nodes::{Store, no_quirk, store};
use schism::check::{CheckVerdict, RunVerdict};
use schism::fact::{Config, Entry, FactRecord, NodeSet};
use schism::trace::Recording;
use schism::{Check, ClientId, Fact, Io, NodeId, Protocol, RequestId, Time, Trace};

const UP: Fact = Fact::Booted { applied: 0, log_last: 0 };
const NO_OP: Entry = Entry { term: 1, digest: 0, request: None };
const WRITE: Entry = Entry { request: Some(RequestId { client: ClientId(0), number: 0 }), ..NO_OP };

const fn appended(index: u64, term: u64) -> Fact {
    Fact::Appended { index, entry: Entry { term, ..NO_OP } }
}

const fn applied(index: u64) -> Fact {
    Fact::Applied { index, entry: NO_OP, effective: true }
}

const fn voted(term: u64, node: u32) -> Fact {
    Fact::Term { term, vote: Some(NodeId(node)) }
}

const fn configured(index: u64, voters: u64) -> Fact {
    let config = Config { voters: NodeSet(voters), outgoing: NodeSet(0), learners: NodeSet(0) };
    Fact::Configured { index, config }
}

/// The headline of the failure if n2 and then n1 report these facts; empty if they pass.
fn headline(of_n2: &[Fact], of_n1: &[Fact]) -> String {
    let mut trace = Trace::<Store>::new(Recording::ALL);
    for (node, facts) in [(NodeId(2), of_n2), (NodeId(1), of_n1)] {
        for &fact in facts {
            let order = trace.facts.len() as u64;
            trace.facts.push(FactRecord {
                time: Time::millis(order),
                order,
                node,
                incarnation: 0,
                fact,
            });
        }
    }
    match isolated_check(store(no_quirk), "facts", 1)
        .protocol(Protocol::Raft)
        .judge(&trace, 2, false)
    {
        RunVerdict::Held => String::new(),
        RunVerdict::Broken(violation) => violation.headline,
        RunVerdict::Unknown(reason) => panic!("{reason}"),
    }
}

#[test]
fn a_gap_fails_only_if_the_state_machine_needed_the_entry() {
    let (gap, whole) = ([UP, applied(2)], [UP, applied(1), applied(2)]);
    assert_eq!(headline(&gap, &gap), "");
    assert_eq!(headline(&gap, &whole), "n2 skipped the protocol's own entry of term 1");
    let out_of_order = "n1 applied out of order: the protocol's own entry of term 1";
    assert_eq!(headline(&whole, &gap), out_of_order);
    let skips_write = [UP, Fact::Appended { index: 1, entry: WRITE }, applied(2)];
    assert_eq!(headline(&[], &skips_write), out_of_order);
}

#[test]
fn a_snapshot_may_end_in_a_committed_gap() {
    let snapshot = |index| [UP, applied(1), Fact::Snapshot { index, term: 1, digest: 7 }];
    let other = [UP, Fact::Committed { index: 2 }, applied(1), applied(2)];
    assert_eq!(headline(&other[..3], &snapshot(2)), "");
    assert_eq!(headline(&other[..3], &snapshot(3)), "n1 has a wrong snapshot up to index 3");
    assert_eq!(headline(&other, &snapshot(2)), "n1 has a wrong snapshot up to index 2");
}

#[test]
fn an_overwritten_configuration_gives_way_to_the_previous_one() {
    let elect_alone = |[first, second]: [u64; 2], later: Fact| {
        let log = [UP, configured(0, first), appended(1, 1), appended(2, 1), configured(2, second)];
        let election = [later, voted(3, 1), Fact::Elected { term: 3 }];
        headline(&[UP, voted(1, 1)], &[&log[..], &election].concat())
    };
    let (grows, shrinks) = ([0b01, 0b11], [0b11, 0b01]);
    let no_quorum = "n1 was elected in term 3 without a quorum";
    for overwrites in [appended(1, 2), appended(2, 2)] {
        assert_eq!([grows, shrinks].map(|it| elect_alone(it, overwrites)), ["", no_quorum]);
    }
    for keeps in [appended(2, 1), appended(3, 2)] {
        assert_eq!([grows, shrinks].map(|it| elect_alone(it, keeps)), [no_quorum, ""]);
    }
}

#[test]
fn a_report_says_how_to_turn_its_clause_off_and_the_other_clauses_stay_on() {
    const CLAUSE: &str = "a vote never changes";
    let changes_vote = |last_term| {
        let boot = move |io: &mut Io<Store>| {
            for fact in [voted(2, 1), voted(2, 2), voted(last_term, 2)] {
                io.record_fact(fact);
            }
            store(no_quirk)(io)
        };
        isolated_check(boot, "votes", 2).nodes(1)
    };
    let expect = |check: Check<Store>, verdict, text: &str| {
        let result = check.try_run(&mut |_| {}).expect("it can be checked");
        let report = Vec::from_iter(result.report.split_whitespace()).join(" ");
        assert!(result.verdict == verdict && report.contains(text), "{}", result.report);
    };
    expect(changes_vote(2), CheckVerdict::Fail, r#"off: .skip_clause("a vote never changes")"#);
    let note = "untested the clause `a vote never changes`, which is turned off";
    expect(changes_vote(2).skip_clause(CLAUSE), CheckVerdict::Pass, note);
    expect(changes_vote(1).skip_clause(CLAUSE), CheckVerdict::Fail, "went back to an older term");
    let error =
        changes_vote(2).skip_clause("votes").try_run(&mut |_| {}).expect_err("no such clause");
    assert!(error.to_string().contains("no clause `votes`; it has `one leader"), "{error}");
}
