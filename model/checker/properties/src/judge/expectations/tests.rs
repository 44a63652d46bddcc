//! Tests the expectations of scenarios with runs of three nodes.

use super::*;
use crate::judge::test_support::{Run, at};
use schism_core::expectation::{
    ClusterView, Expectation, ExpectationLog, NodeStatus, StatusChange,
};
use schism_core::schedule::{Action, Schedule};
use schism_history::history::{Moment, Operation};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::spec::kv::{Answer as Ret, Op, Put, PutGet};
use schism_reference::fact::{Fact, FactRecord, NodeSet};

/// Builds a run one change at a time.
struct RunBuilder {
    run: Run<PutGet>,
    standing: [NodeStatus; 3],
}

impl RunBuilder {
    /// Three nodes that are up and see each other, without a leader.
    fn new() -> RunBuilder {
        let mut noted = RunBuilder { run: Run::new(), standing: [NodeStatus::default(); 3] };
        let all: NodeSet = [1, 2, 3].map(NodeId).into_iter().collect();
        for node in 1..=3 {
            noted.stands(0, node, |s| {
                *s = NodeStatus {
                    up: true,
                    cluster_view: ClusterView { leader: None, members: Some(all) },
                    leading_term: None,
                };
            });
        }
        noted
    }

    fn stands(&mut self, ms: u64, node: u32, change: impl Fn(&mut NodeStatus)) {
        let standing = &mut self.standing[node as usize - 1];
        change(standing);
        let stood = StatusChange { at: at(ms), node: NodeId(node), status: *standing };
        self.run.expectations.status_changes.push(stood);
    }

    /// Makes a node the leader of a term, and these nodes its followers.
    fn leads(&mut self, ms: u64, node: u32, term: u64, who: &[u32]) {
        self.stands(ms, node, |s| s.leading_term = Some(term));
        for other in who {
            self.stands(ms, *other, |s| s.cluster_view.leader = Some(NodeId(node)));
        }
    }

    fn down(&mut self, ms: u64, node: u32) {
        self.stands(ms, node, |s| *s = NodeStatus::default());
    }

    fn told(&mut self, ms: u64, node: u32, fact: Fact) {
        let Moment { order, time } = at(ms);
        self.run.facts.push(FactRecord { time, order, node: NodeId(node), incarnation: 0, fact });
    }

    fn put(&mut self, from: u64, until: u64, node: u32, ok: bool) {
        let request = RequestId { client: ClientId(0), number: 0 };
        self.run.history.operations.push(Operation {
            request,
            node: Some(NodeId(node)),
            op: Put(1, from),
            invoked: at(from),
            outcome: if ok { Outcome::Ok(Ret(None)) } else { Outcome::Unknown },
            completed: at(until),
            was_resent: false,
            step: None,
        });
    }

    /// Checks an expectation that starts at `ms`. Returns whether it is met, and the description of
    /// the actual state.
    fn expect(&mut self, ms: u64, words: &str) -> (Option<bool>, String) {
        let expect = expect(words);
        self.run.expectations = ExpectationLog {
            entries: vec![ActiveExpectation { step: 0, at: at(ms), expect }],
            ..std::mem::take(&mut self.run.expectations)
        };
        let answer = expectation_results(&self.run.seen()).remove(0);
        (answer.met, answer.observed)
    }
}

fn expect(words: &str) -> Expectation {
    let text = format!("nodes 3; @0ms expect {words}");
    let schedule: Schedule<Op> = text.parse().expect("the test's own words can be read");
    match schedule.steps.into_iter().next().map(|step| step.action) {
        Some(Action::Expect(expect)) => expect,
        other => panic!("{other:?}"),
    }
}

fn yes(saw: &str) -> (Option<bool>, String) {
    (Some(true), saw.to_owned())
}

fn no(saw: &str) -> (Option<bool>, String) {
    (Some(false), saw.to_owned())
}

#[test]
fn an_expectation_with_a_deadline_may_be_met_at_any_time_before_it() {
    let mut run = RunBuilder::new();
    run.leads(100, 2, 1, &[1, 2]);
    run.leads(150, 2, 1, &[3]);
    let words = "all follow one leader within 50ms";
    assert_eq!(run.expect(100, words), yes("n1 n2 n3 follow n2, after 50 ms"));
    assert_eq!(run.expect(99, words), no("n1 n2 follow n2, n3 follows nobody, at the end"));
    assert_eq!(run.expect(200, "all follow one leader"), yes("n1 n2 n3 follow n2"));
}

#[test]
fn leaders_that_the_nodes_do_not_report_are_unknown() {
    let mut run = RunBuilder::new();
    assert_eq!(run.expect(200, "all follow one leader").0, Some(false));
    run.leads(100, 2, 1, &[]);
    for words in ["all follow one leader", "all follow nobody"] {
        let reason = "the nodes do not report which leader they follow";
        assert_eq!(run.expect(200, words), (None, reason.to_owned()));
    }
}

#[test]
fn followers_of_a_node_that_no_longer_leads_do_not_count() {
    let mut run = RunBuilder::new();
    run.leads(100, 2, 1, &[1, 2, 3]);
    run.stands(200, 2, |s| s.leading_term = None);
    assert_eq!(run.expect(150, "all follow one leader for 49ms").0, Some(true));
    assert_eq!(
        run.expect(150, "all follow one leader for 50ms"),
        no("n1 n2 n3 follow n2, after 50 ms")
    );
}

#[test]
fn a_new_leader_must_have_a_higher_term() {
    let mut run = RunBuilder::new();
    run.leads(100, 1, 4, &[1, 2, 3]);
    run.down(200, 1);
    run.leads(300, 2, 4, &[2]);
    run.leads(400, 3, 5, &[2, 3]);
    assert_eq!(run.expect(200, "a new leader within 100ms"), no("n2 leads term 4, at the end"));
    assert_eq!(run.expect(200, "a new leader within 1s"), yes("n3 leads term 5, after 200 ms"));
    assert_eq!(
        run.expect(150, "the leader steps down within 1s"),
        yes("n1 leads no more, after 50 ms")
    );
    assert_eq!(run.expect(110, "the leader steps down within 10ms"), no("n1 leads, at the end"));
}

#[test]
fn members_must_match_exactly_and_nodes_that_are_down_are_skipped() {
    let mut run = RunBuilder::new();
    let two: NodeSet = [1, 2].map(NodeId).into_iter().collect();
    run.down(100, 3);
    run.stands(150, 1, |s| s.cluster_view.members = Some(two));
    run.stands(200, 2, |s| s.cluster_view.members = Some(two));
    assert_eq!(run.expect(50, "all see each other"), yes("each of 3 sees 3"));
    assert_eq!(
        run.expect(160, "all see each other"),
        no("1 of 2 see the expected members, n2 sees \
                                                          n1 n2 n3")
    );
    assert_eq!(
        run.expect(100, "all see each other within 1s"),
        yes("each of 2 sees 2, after 100 ms")
    );
    assert_eq!(
        run.expect(250, "n1 sees n1 n2 n3"),
        no("0 of 1 see the expected members, n1 sees \
                                                        n1 n2")
    );
}

#[test]
fn only_writes_sent_and_answered_in_time_count() {
    let mut run = RunBuilder::new();
    run.put(50, 120, 1, true);
    run.put(130, 300, 1, true);
    run.put(140, 900, 2, false);
    assert_eq!(
        run.expect(100, "n1 takes no writes for 100ms"),
        yes("none of 1 writes was acknowledged")
    );
    let first = "1 of 1 acknowledged, the first through n1 after 200 ms";
    assert_eq!(run.expect(100, "n1 takes no writes for 1s"), no(first));
    assert_eq!(run.expect(100, "n1 takes writes within 1s"), yes(first));
    assert_eq!(run.expect(100, "n2 takes writes within 1s").0, Some(false));
    let nobody = "no client sent a write to any of them".to_owned();
    assert_eq!(run.expect(100, "n3 takes writes within 1s"), (None, nobody.clone()));
    assert_eq!(run.expect(100, "n3 takes no writes for 1s"), (None, nobody));
    assert_eq!(run.expect(200, "n2 takes no writes for 500ms").0, Some(true));
    assert_eq!(run.expect(200, "n2 takes no writes for 800ms").0, None);
}

#[test]
fn catching_up_refers_to_the_commits_at_the_start() {
    let mut run = RunBuilder::new();
    let entry = schism_reference::fact::Entry { term: 1, digest: 0, request: None };
    run.told(10, 1, Fact::Committed { index: 3 });
    run.told(40, 1, Fact::Committed { index: 9 });
    run.told(60, 3, Fact::Applied { index: 3, entry, effective: true });
    let words = "n3 catches up within 50ms";
    assert_eq!(run.expect(20, words), yes("3 entries were committed, 3 are applied, after 40 ms"));
    assert_eq!(run.expect(45, words), no("9 entries were committed, 3 are applied, at the end"));
    run.run.facts.clear();
    assert_eq!(run.expect(20, words).0, None);
}

#[test]
fn a_node_without_a_value_of_a_gauge_neither_meets_nor_breaks_an_expectation() {
    let mut run = RunBuilder::new();
    let [n1, n2] = [1, 2].map(NodeId);
    for (ms, node, value) in [(100, n1, 3), (100, n2, 3), (300, n1, 2), (400, n1, 3), (600, n2, 9)]
    {
        run.run.gauges.set(at(ms), node, "in-sync", value);
        if ms == 300 {
            run.run.gauges.clear(at(350), n2);
        }
    }
    for (ms, words, expected) in [
        (90, "in-sync is 3", (None, "no node had a value of in-sync then".to_owned())),
        (90, "in-sync is 3 for 100ms", yes("in-sync is 3 at n1 n2, all the time")),
        (90, "in-sync is 3 within 100ms", yes("in-sync is 3 at n1, after 10 ms")),
        (200, "in-sync is 3 for 1s", no("in-sync is 2 at n1, after 100 ms")),
        (370, "in-sync is 3 within 100ms", yes("in-sync is 3 at n1, after 30 ms")),
        (
            370,
            "in-sync of n1 n2 is 3 within 100ms",
            (None, "n2 had no value of in-sync then".into()),
        ),
        (370, "in-sync of n1 n2 is 3 within 1s", no("in-sync is 9 at n2, at the end")),
        (450, "in-sync above 2 for 1s", yes("in-sync is 3 at n1, 9 at n2, all the time")),
        (450, "lag is 0", (None, "no node reports lag; they report in-sync".to_owned())),
    ] {
        assert_eq!(run.expect(ms, words), expected, "{words} at {ms} ms");
    }
}

#[test]
fn a_gauge_is_back_when_it_has_changed_and_returned() {
    let mut run = RunBuilder::new();
    for (ms, value) in [(100, 3), (300, 2), (400, 1), (500, 3), (600, 1)] {
        run.run.gauges.set(at(ms), NodeId(1), "in-sync", value);
    }
    let unchanged = yes("in-sync is 3 at n1, at once");
    assert_eq!(run.expect(200, "in-sync back within 50ms"), unchanged);
    let returned = yes("in-sync is 3 at n1, after 300 ms");
    assert_eq!(run.expect(200, "in-sync back within 1s"), returned);
    assert_eq!(
        run.expect(200, "in-sync back within 200ms"),
        no("in-sync is 1 at n1 (before the fault, 3 at n1), at the end")
    );
    // The fault came first, so the value before it counts.
    run.run.expectations.first_fault = Some(at(250));
    assert_eq!(run.expect(350, "in-sync back within 1s"), yes("in-sync is 3 at n1, after 150 ms"));
    assert_eq!(run.expect(550, "in-sync back"), yes("in-sync is 3 at n1"));
    run.run.expectations.first_fault = Some(at(50));
    assert_eq!(
        run.expect(350, "in-sync back within 1s"),
        (None, "n1 had no value of in-sync before the fault".to_owned())
    );
}

#[test]
fn a_share_of_the_writes_must_be_acknowledged() {
    let mut run = RunBuilder::new();
    for from in (100..200).step_by(10) {
        run.put(from, from + 5, 1, from % 20 == 0);
    }
    assert_eq!(run.expect(95, "50% of writes within 1s"), yes("5 of 10 acknowledged, 50%"));
    assert_eq!(run.expect(95, "51% of writes within 1s"), no("5 of 10 acknowledged, 50%"));
    assert_eq!(run.expect(500, "51% of writes within 1s"), (None, "no client sent a write".into()));
    // The first is open as long as the slowest that was acknowledged, the second for longer.
    run.run.history.operations.clear();
    run.put(100, 120, 1, true);
    run.put(280, 999, 1, false);
    assert_eq!(run.expect(95, "100% of writes within 205ms"), yes("1 of 1 acknowledged, 100%"));
    assert_eq!(run.expect(95, "100% of writes within 206ms"), no("1 of 2 acknowledged, 50%"));
}

#[test]
fn unmet_expectations_fail_and_undecidable_ones_are_unknown() {
    let mut run = RunBuilder::new();
    run.expect(100, "a leader");
    let Verdict::Fail(violation) = ExpectationsMet.judge(&run.run.seen()) else {
        panic!("no node led")
    };
    assert_eq!(violation.failure.to_string(), "scenario: somebody leads");
    assert_eq!(violation.headline, "expectation not met: a leader");
    assert_eq!(
        violation.explanation,
        "step 1 expected at 0.100 s: a leader. Instead: nobody leads."
    );
    run.expect(100, "n1 takes writes");
    assert!(matches!(ExpectationsMet.judge(&run.run.seen()), Verdict::Unknown(_)));
    run.run.ended = at(150);
    assert_eq!(
        run.expect(100, "no leader for 1s"),
        (None, "the run ended before the deadline".to_owned())
    );
    run.run.expectations.entries.clear();
    assert_eq!(ExpectationsMet.judge(&run.run.seen()), Verdict::Pass);
}

#[test]
fn views_of_more_than_64_members_need_facts() {
    let mut run = RunBuilder::new();
    assert_eq!(run.expect(10, "n1 n2 n3 see each other").0, Some(true));
    run.run.nodes = 65;
    let reason = "a node's view has room for 64 members, and the cluster has 65 nodes; report \
                  `MemberFact::Believes`";
    assert_eq!(run.expect(10, "n1 n2 n3 see each other"), (None, reason.to_owned()));
    assert_eq!(run.expect(10, "n1 n2 see each other").0, Some(false));
}
