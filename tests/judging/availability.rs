//! Tests of the claim that a majority takes writes while faults last, with bugs that no other property sees.

use crate::isolated_check;
use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, RequestId};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A write waits for all nodes.
    NeedsAll,
    /// A node takes no write while it keeps three that a peer has not confirmed.
    FullQueue,
    /// After a restart, n3 confirms nothing, and takes no write.
    MuteAfterRestart,
    /// For 1.3 s after a write that a peer has missed, a node waits for all.
    Sulks,
    RefusesAtN2,
}

#[derive(Clone, Debug)]
enum Message {
    Copy(RequestId),
    Confirmed(RequestId),
}

/// Acknowledges a write as soon as a majority has confirmed it. It stores nothing.
struct Quorum {
    bug: Bug,
    /// Number of nodes that have each open write.
    copies: BTreeMap<RequestId, usize>,
    unconfirmed: usize,
    sulks: bool,
}

impl Behaviour for Quorum {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let nodes = io.peers().len() + 1;
        match event {
            Event::Request { id, op: Get(_) } => io.ok(id, None),
            Event::Request { id, .. }
                if self.is_mute(io) || self.bug == Bug::RefusesAtN2 && io.id().0 == 2 =>
            {
                io.refused(id);
            }
            Event::Request { id, op: Put(..) } => {
                io.send_all(io.peers().into_iter().map(|to| (to, Payload::new(Message::Copy(id)))));
                self.copies.insert(id, 1);
                self.unconfirmed += 1;
                if self.bug == Bug::Sulks && self.unconfirmed == 1 {
                    io.after(Duration::from_millis(1_300), 0);
                }
            }
            Event::Message { from, body } => match body.get() {
                Message::Copy(_) if self.is_mute(io) => {}
                Message::Copy(id) => io.send(from, Payload::new(Message::Confirmed(id))),
                Message::Confirmed(id) => {
                    let Some(copies) = self.copies.get_mut(&id) else { return };
                    *copies += 1;
                    let needed = match self.bug {
                        Bug::NeedsAll => nodes,
                        Bug::FullQueue if self.unconfirmed > 3 => nodes,
                        Bug::Sulks if self.sulks => nodes,
                        _ => nodes / 2 + 1,
                    };
                    if *copies == needed {
                        io.ok(id, None);
                    }
                    if *copies == nodes {
                        (self.unconfirmed, self.sulks) = (0, true);
                    }
                }
            },
            Event::Timer(_) => self.sulks &= self.unconfirmed == 0,
            _ => {}
        }
    }
}

impl Quorum {
    fn is_mute(&self, io: &Io<Store>) -> bool {
        self.bug == Bug::MuteAfterRestart && io.id().0 == 3 && io.incarnation() > 0
    }
}

fn check(bug: Bug, survives: &str) -> Check<Store> {
    let boot = move |_: &mut Io<Store>| {
        Store::new(Quorum { bug, copies: BTreeMap::new(), unconfirmed: 0, sulks: true })
    };
    isolated_check(boot, "quorum", 60).survives(survives.parse().expect("it is a claim"))
}

fn claiming(bug: Bug, survives: &str, claim: &str) -> CheckReport {
    run(check(bug, survives).availability(claim.parse().expect("it is a claim")))
}

fn run(check: Check<Store>) -> CheckReport {
    let mut result = check.try_run(&mut |_| {}).expect("it runs");
    result.report = result.report.split_whitespace().collect::<Vec<&str>>().join(" ");
    result
}

fn replay(bug: Bug, steps: &str) -> CheckReport {
    let mut check = check(bug, "nothing");
    check.settings.replay = Some(format!("nodes 3 quiet survives {steps}"));
    run(check)
}

#[test]
fn a_correct_quorum_passes_and_the_report_says_what_was_checked() {
    let claim = "majority within 2s despite partial-cuts one-way-cuts";
    let result = claiming(Bug::None, "everything", claim);
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
    assert!(result.report.contains("served clients"), "{}", result.report);
    assert!(!result.report.contains(" `available "), "{}", result.report);
    let report = claiming(Bug::None, "crashes", "majority within 2s despite returns").report;
    assert!(report.contains("`available despite returns`, which had nothing"), "{report}");
}

#[test]
fn only_this_claim_sees_a_stall_that_ends_with_the_faults() {
    for (bug, survives, clause, steps) in [
        (Bug::NeedsAll, "partitions", "the healthy nodes take no writes", 2),
        (Bug::NeedsAll, "crashes", "the healthy nodes take no writes", 2),
        (Bug::MuteAfterRestart, "crashes", "the healthy nodes take no writes", 3),
    ] {
        let without = run(check(bug, survives));
        assert_eq!(without.verdict, CheckVerdict::Pass, "{}", without.report);
        assert!(without.report.contains("untested progress during faults"));
        let found = claiming(bug, survives, "majority within 2s");
        assert_eq!(found.clause.as_deref(), Some(clause), "{}", found.report);
        let found_steps = found.counterexample.map(|it| it.steps);
        assert!(found_steps <= Some(steps), "{}", found.report);
    }
}

#[test]
fn writes_must_go_on_succeeding() {
    let steps = "pauses; @0ms pause n3; @+1ms available majority within 1s";
    let report = replay(Bug::FullQueue, steps).report;

    assert!(report.contains("the healthy nodes stop taking writes"), "{report}");
}

#[test]
fn one_late_recovery_is_no_failure_but_many_prevent_a_pass() {
    let report =
        replay(Bug::Sulks, "crashes; @0ms crash n3; @+1ms available majority within 1s").report;
    assert!(report.contains(" passes; "), "{report}");
    assert!(report.contains("1 of 1 check of `available` took longer than claimed"), "{report}");
    let report =
        replay(Bug::Sulks, "crashes; @0ms crash n3; @+1ms available majority within 1360ms").report;
    assert!(report.contains(" passes; ") && !report.contains("took longer"), "{report}");
    let result = claiming(Bug::Sulks, "pauses", "majority within 1s");
    assert!(result.report.contains("which is too often for chance"), "{}", result.report);
    let result = claiming(Bug::Sulks, "pauses", "majority within 5s");
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
}

#[test]
fn the_nodes_that_stay_away_keep_only_the_faults_that_the_claim_bears() {
    for (steps, despite, expected) in [
        (
            "partitions; @0ms cut n3 -> n1",
            "",
            "n1 and n2 had no fault and could reach each other. n3 was cut off.",
        ),
        // n2 still reaches all nodes, and the client finds it.
        ("partitions; @0ms cut n3 -> n1", "despite partial-cuts", " passes; "),
        (
            "partitions; @0ms cut n3 -> n1",
            "despite one-way-cuts",
            "n3 could not send to n1 and n2.",
        ),
        (
            "partitions; @0ms isolate n3; @+1ms isolate n1",
            "",
            "n2 and n3 had no fault and could reach each other. n1 was cut off.",
        ),
        (
            "crashes pauses; @0ms crash n1; @+1ms pause n2",
            "",
            "n1 and n3 had no fault and could reach each other. n2 was paused.",
        ),
        ("crashes partitions down:1; @0ms crash n1; @+1ms isolate n2", "", "n1 was down."),
        ("holds slowness; @0ms hold n1 -> n2; @0ms disk n3 is slow by 9s for 60s", "", " passes; "),
    ] {
        let steps = format!("{steps}; @+1ms available majority within 1s {despite}");
        let report = replay(Bug::NeedsAll, &steps).report;
        assert!(report.contains(expected), "{steps}: {report}");
    }
}

#[test]
fn with_each_node_one_that_serves_cannot_hide_another() {
    let steps = "pauses; @0ms pause n3; @+1ms available majority within 1s";
    for (bug, words, expected) in [
        (Bug::RefusesAtN2, "", " passes; "),
        (Bug::RefusesAtN2, "with each-node", "on, at n2 no write succeeded"),
        (Bug::None, "with each-node", " passes; "),
    ] {
        let report = replay(bug, &format!("{steps} {words}")).report;
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn a_replay_names_the_parts_that_it_could_not_check() {
    let report = replay(
        Bug::None,
        "pauses; @0ms pause n3; @+1ms available majority within 1s with one-leader",
    )
    .report;
    assert!(report.contains("`available with one-leader`"), "{report}");
    let steps = "crashes down:2; @0ms c0 -> n1 put k1 1; @9ms crash n2; @+1ms crash n3; @+1ms available majority within 1s";
    assert_eq!(replay(Bug::None, steps).verdict, CheckVerdict::Unknown);
}

#[test]
fn a_claim_about_an_unknown_role_is_refused() {
    let claim = "without 1 of db within 1s".parse().expect("it is a claim");
    let error = check(Bug::None, "crashes").availability(claim).try_run(&mut |_| {}).err();
    assert_eq!(
        error.map(|it| it.to_string()).as_deref(),
        Some("`available`: no node has the role `db`")
    );
}
