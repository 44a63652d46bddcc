//! The warnings of Rust nodes: traffic that stays high, and denied kinds that their runs cannot show.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{Check, CheckReport, CheckVerdict, Cluster, RunVerdict};
use schism::warning::{WarningKind, WarningLevel};
use schism::{Event, Io, Nemesis, NodeId, Time, check};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const FOR_EVER: Duration = Duration::from_secs(100_000);

/// Sends a heartbeat each second. For some time after it has missed two, it sends twenty times as many.
struct Heartbeats {
    last_heard: Time,
    hurries_until: Time,
    hurries_for: Duration,
}

impl Behaviour for Heartbeats {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } => io.ok(id, None),
            Event::Message { .. } => self.last_heard = io.now(),
            _ => {
                if io.now().since(self.last_heard) > SECOND * 2 {
                    self.hurries_until = io.now() + self.hurries_for;
                }
                io.send_all(io.peers().into_iter().map(|peer| (peer, Payload::new(()))));
                io.after(if io.now() < self.hurries_until { SECOND / 20 } else { SECOND }, 0);
            }
        }
    }
}

fn heartbeats(hurries_for: Duration) -> Check<Store> {
    let boot = move |io: &mut Io<Store>| {
        io.after(SECOND, 0);
        Store::new(Heartbeats { last_heard: io.now(), hurries_until: Time::ZERO, hurries_for })
    };
    check(boot).nodes(2).survives(Nemesis::new().partitions()).longest_timeout(SECOND).seed(1)
}

fn search(check: Check<Store>, cases: u64) -> CheckReport {
    let mut check = check.cases(cases);
    (check.settings.save, check.settings.corpus) = (None, None);
    check.try_run(&mut |_| {}).expect("the check is valid")
}

#[test]
fn traffic_that_stays_high_fails_and_the_report_says_how_to_accept_it() {
    let result = search(heartbeats(FOR_EVER), 200);
    assert_eq!(result.property.as_deref(), Some("no traffic"), "{}", result.report);
    assert!(result.report.contains("warning(WarningKind::Traffic,"), "{}", result.report);
}

#[test]
fn traffic_that_subsides_after_minutes_is_a_warning_with_a_schedule() {
    let result = search(heartbeats(SECOND * 300), 200);
    assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
    assert!(result.summary.contains("still send 40 messages per second"), "{}", result.summary);
    let [warning] = result.warnings().collect::<Vec<_>>()[..] else { panic!("{}", result.report) };
    let denying = heartbeats(FOR_EVER).warning(WarningKind::Traffic, WarningLevel::Deny);
    let schedule = denying.subject.parse(&warning.schedule).expect("it is a schedule");
    let verdict = denying.into_cases().expect("the check is valid").judge(&schedule);
    assert!(matches!(verdict, RunVerdict::Broken(found) if found.failure.property == "no traffic"));
}

#[test]
fn denied_traffic_fails_unless_it_subsides() {
    let denying = |time| {
        heartbeats(time).named("heartbeats").warning(WarningKind::Traffic, WarningLevel::Deny)
    };
    let result = search(denying(FOR_EVER), 10);
    assert_eq!(result.property.as_deref(), Some("no traffic"), "{}", result.report);
    assert_eq!(result.counterexample.map(|small| small.faults), Some(1));
    let allowing = denying(FOR_EVER).warning(WarningKind::Traffic, WarningLevel::Allow);
    for result in [search(denying(SECOND * 20), 10), search(allowing, 10)] {
        assert_eq!(result.verdict, CheckVerdict::Pass, "{}", result.report);
        assert!(!result.report.contains("traffic"), "{}", result.report);
    }
}

#[test]
fn a_denied_kind_that_no_run_can_show_is_named() {
    let denying = || heartbeats(SECOND).warning(WarningKind::Deadlock, WarningLevel::Deny);
    let expected = "the denied warning deadlock, which only runs on the simulated kernel";
    assert!(search(denying(), 10).summary.contains(expected));
    let verdict = Cluster::from_check(denying(), 2).judge().expect("the check is valid");
    assert!(matches!(&verdict, RunVerdict::Unknown(why) if why.contains(expected)), "{verdict:?}");
}

#[test]
fn a_cluster_has_the_warnings_of_its_run() {
    let mut cluster = Cluster::from_check(heartbeats(FOR_EVER), 2);
    cluster.advance(SECOND * 5);
    cluster.partition(&[&[NodeId(1)]]);
    cluster.advance(SECOND * 5);
    cluster.heal();
    assert_eq!(cluster.warnings(), []);
    cluster.advance(SECOND * 40);
    let kinds: Vec<WarningKind> = cluster.warnings().iter().map(|warning| warning.kind).collect();
    assert_eq!(kinds, [WarningKind::Traffic]);
}
