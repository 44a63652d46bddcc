//! A step `available` needs reads and writes of each key, and most of its requests.

use crate::isolated_check;
use crate::nodes::{Behaviour, Store};
use schism::check::{CheckReport, CheckVerdict, RunVerdict};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, Role};

/// A request as a node sees it.
#[derive(Clone, Copy)]
struct Request {
    node: u64,
    key: u64,
    is_read: bool,
    /// Number of earlier requests at this node.
    number: u64,
    ms: u64,
}

/// Whether a node serves a request during the first 20 s.
type Rule = fn(Request) -> bool;

/// Stores nothing. Only n3 leads.
struct Gate {
    rule: Rule,
    requests: u64,
    leads: bool,
}

impl Behaviour for Gate {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let Event::Request { id, op: op @ (Put(key, _) | Get(key)) } = event else { return };
        let (node, ms, number) = (io.id().0.into(), io.now().0 / 1_000, self.requests);
        self.requests += 1;
        if ms >= 20_000 || (self.rule)(Request { node, key, is_read: op == Get(key), number, ms }) {
            io.ok(id, None);
        } else {
            io.refused(id);
        }
    }

    fn role(&self) -> Role {
        if self.leads { Role::leader(1) } else { Role::follower(1) }
    }
}

fn replay(rule: Rule, start: &str) -> CheckReport {
    let boot =
        move |io: &mut Io<Store>| Store::new(Gate { rule, requests: 0, leads: io.id().0 == 3 });
    let mut check = isolated_check(boot, "gate", 1);
    let steps = "@+1ms available majority within 1s for 1s; @20s c0 -> n1 get k1";
    check.settings.replay = Some(format!("{start}; {steps}"));
    check.try_run(&mut |_| {}).expect("it runs")
}

const LEADER_AWAY: &str = "nodes 3 quiet survives pauses; @0ms pause n3";

#[test]
fn one_working_key_hides_no_outage() {
    let rows: [(Rule, &str); 6] = [
        (|it| it.key % 2 == 0, "take no writes"),
        (|it| it.key != 3 || it.is_read, "take no writes"),
        (|it| it.key != 2 || it.ms < 500, "take no writes"),
        (|it| !it.is_read, "do not answer a read"),
        (|it| it.number % 10 == 0, "fail most requests"),
        (|it| it.number % 4 == 0 || !it.is_read, "fail most requests"),
    ];
    for (rule, clause) in rows {
        let result = replay(rule, LEADER_AWAY);
        assert_eq!(result.clause, Some(format!("the healthy nodes {clause}")), "{}", result.report);
    }
}

#[test]
fn refusals_of_other_nodes_and_one_election_are_no_outage() {
    let rules: [Rule; 6] = [
        |it| it.node == 2,
        |it| it.node == 1 + it.key % 2,
        |it| it.node == 1 + u64::from(it.is_read),
        |it| it.node == 1 && it.ms < 1_050 || it.node == 2 && it.ms > 1_800,
        |it| it.node == 1 + (it.key + u64::from(it.ms > 1_120)) % 2,
        |it| it.number % 5 != 0,
    ];
    for rule in rules {
        let result = replay(rule, LEADER_AWAY);
        assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
    }
}

#[test]
fn a_key_whose_data_is_lost_is_left_to_the_final_reads() {
    let start = format!("{LEADER_AWAY}; @1ms c0 -> n1 put k1 7; @9ms c0 -> n1 get k2");
    let result = replay(|it| it.key != 1 || it.is_read || it.ms < 9, &start);
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}

#[test]
fn a_failure_of_an_earlier_release_still_fails_with_todays_probes() {
    let saved = "# fails  available: the healthy nodes stop taking writes";
    let result = replay(|it| it.key == 0 && it.ms < 500, &format!("{saved}\n{LEADER_AWAY}"));
    assert_eq!(result.verdict, CheckVerdict::Fail, "{}", result.report);
    assert!(result.report.contains("take no writes to a key"), "{}", result.report);
}

#[test]
fn an_outage_without_a_leader_is_another_failure() {
    let [without, with] =
        [LEADER_AWAY, &LEADER_AWAY.replace("n3", "n1")].map(|start| replay(|_| false, start));
    assert_eq!((without.detail(), with.detail()), (Some("no leader"), None));
    assert!(without.report.contains("no healthy node led at the end"), "{}", without.report);
}

#[test]
fn a_verdict_for_a_test_has_the_plain_clause() {
    let boot = |io: &mut Io<Store>| {
        Store::new(Gate { rule: |_| false, requests: 0, leads: io.id().0 == 3 })
    };
    let check = isolated_check(boot, "gate", 1);
    let text =
        format!("{LEADER_AWAY}; @+1ms available majority within 1s for 1s; @20s c0 -> n1 get k1");
    let schedule = check.subject.parse(&text).expect("it is valid");
    let verdict = check.judge(&check.subject.run(&schedule, check.recording()), 3, true);
    let RunVerdict::Broken(found) = verdict else { panic!("{verdict:?}") };
    assert_eq!(found.failure.clause, "the healthy nodes take no writes");
}
