//! Generated faults outlast the timeouts of the nodes, and a search begins with the small cases.

use crate::isolated_check;
use crate::nodes::{Behaviour, Payload, Store, no_quirk, store};
use schism::check::{Check, CheckReport};
use schism::schedule::Timing;
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, Nemesis, NodeId, Role, SyncToken};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(250);
const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// n1 is the primary for ever. n2 makes itself primary too after `patience` without a beat. The nodes count
/// ticks, so none of their timers is as long as that.
struct Standby {
    id: NodeId,
    is_primary: bool,
    silence: Duration,
    patience: Duration,
}

impl Behaviour for Standby {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } => io.ok(id, None),
            Event::Message { .. } => self.silence = Duration::ZERO,
            Event::Timer(_) if self.is_primary => io.send(NodeId(3 - io.id().0), Payload::new(())),
            Event::Timer(_) => {
                self.silence += TICK;
                self.is_primary = self.silence >= self.patience;
            }
            _ => {}
        }
    }

    fn view(&self) -> Vec<u64> {
        vec![self.id.0.into(), self.is_primary.into()]
    }
}

fn standby(patience: Duration, cases: u64) -> Check<Store> {
    let boot = move |io: &mut Io<Store>| {
        io.every(TICK, 0);
        let id = io.id();
        Store::new(Standby { id, is_primary: id == NodeId(1), silence: Duration::ZERO, patience })
    };
    let check = isolated_check(boot, "standby", cases).nodes(2);
    check.survives(Nemesis::new().partitions()).always("n2 is a standby", |view| view != &[2, 1])
}

fn run(check: Check<Store>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("it can be checked")
}

/// The numbers of the cases that fail, from 1.
fn failing_cases(check: Check<Store>, cases: u64, jobs: usize) -> Vec<u64> {
    let found = check.find_false_alarms(1, cases, jobs, &mut |_| {}).expect("it can be checked");
    found.failures.into_iter().map(|(case, _)| case).collect()
}

#[test]
fn the_first_case_outlasts_a_long_timeout() {
    for patience in [8, 15, 60] {
        assert_eq!(failing_cases(standby(seconds(patience), 1), 1, 1), [1], "{patience} s");
    }
}

#[test]
fn some_later_cases_outlast_it_too_on_any_number_of_threads() {
    let cases = failing_cases(standby(seconds(15), 1), 300, 1);
    assert!((5..200).contains(&cases.len()), "{cases:?}");
    assert_eq!(cases, failing_cases(standby(seconds(15), 1), 300, 3));
}

#[test]
fn a_setting_replaces_the_measured_timeouts() {
    let beyond_the_trial = || standby(seconds(200), 1);
    let fails = |check| !failing_cases(check, 20, 1).is_empty();
    assert!(!fails(beyond_the_trial()));
    assert!(fails(beyond_the_trial().longest_timeout(seconds(200))));
    assert!(!fails(standby(seconds(15), 1).longest_timeout(Duration::ZERO)));
    let error = beyond_the_trial().longest_timeout(seconds(3_601)).try_run(&mut |_| {});
    assert_eq!(
        error.expect_err("it is refused").to_string(),
        "the longest timeout is too long: at most 1 hour"
    );
}

#[test]
fn a_pass_names_the_longest_fault_and_says_if_none_had_consequences() {
    let checked = run(standby(seconds(200), 1).longest_timeout(seconds(20)));
    let line = "untested whether nodes notice faults, since none reported a leader";
    for text in [checked.report, checked.summary] {
        assert!(text.contains("the longest lasted 30.0 s"), "{text}");
        assert!(text.split_whitespace().collect::<Vec<_>>().join(" ").contains(line), "{text}");
    }
    for target in ["raft-rs", "foca"] {
        let words = ["check", target, "--cases", "12", "--seed", "1", "--no-save"];
        let (code, out, _) = crate::cli::schism(&words);
        assert!(code == 0 && out.contains("\n  faults    the longest lasted "), "{out}");
        assert!(!out.contains("no fault caused") && !out.contains("notice faults"), "{out}");
    }
}

#[test]
fn timers_that_expire_anyway_or_never_lengthen_no_fault() {
    let housekeeping = |event: &Event<Store>, io: &mut Io<Store>| {
        if matches!(event, Event::Timer(_)) {
            io.disk().put("checkpoint", b"state");
        }
    };
    let boot = move |io: &mut Io<Store>| {
        io.every(seconds(30), 0);
        io.after(seconds(3_600), 1);
        store(housekeeping)(io)
    };
    let claim = Nemesis::new().partitions();
    let with_timers = run(isolated_check(boot, "timers", 60).survives(claim.clone()));
    let without = run(isolated_check(store(no_quirk), "none", 60).survives(claim));
    assert_eq!(
        with_timers.tally.injected.fault_reach.longest,
        without.tally.injected.fault_reach.longest
    );
    assert!(without.tally.injected.fault_reach.longest > seconds(1));
}

/// Refuses all requests for 15 s after each start.
struct SlowStarter {
    is_ready: bool,
}

impl Behaviour for SlowStarter {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } if self.is_ready => io.ok(id, None),
            Event::Request { id, .. } => io.refused(id),
            Event::Timer(_) => self.is_ready = true,
            _ => {}
        }
    }

    fn role(&self) -> Role {
        if self.is_ready { Role::leader(1) } else { Role::follower(0) }
    }
}

#[test]
fn a_slow_system_gets_time_to_start_and_to_settle_unless_the_user_limits_that() {
    let boot = |io: &mut Io<Store>| {
        io.after(seconds(15), 0);
        Store::new(SlowStarter { is_ready: false })
    };
    let check = isolated_check(boot, "slow", 20).nodes(1).survives(Nemesis::new().crashes());
    let checked = run(check.clone());
    assert_eq!((&checked.property, checked.tally.cases), (&None, 20), "{}", checked.report);
    assert!(checked.tally.evidence.acknowledged_writes > 10, "{}", checked.report);
    let mut limited = check.timing(Timing { settle: seconds(2), ..Timing::DEFAULT });
    limited.settings.shrink_runs_max = Some(0);
    assert_eq!(run(limited).property.as_deref(), Some("converges"));
}

/// Answers a write when it has asked for a sync, and not when that is done.
struct HastyStore;

impl Behaviour for HastyStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                io.disk().put(&key.to_string(), &value.to_le_bytes());
                io.disk().sync_later(&key.to_string(), SyncToken(0));
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let bytes = io.disk().get(&key.to_string()).and_then(|bytes| bytes.try_into().ok());
                io.ok(id, bytes.map(u64::from_le_bytes));
            }
            _ => {}
        }
    }
}

#[test]
fn the_first_cases_find_a_stale_leader_and_an_answer_before_its_sync() {
    let hasty = isolated_check(|_| Store::new(HastyStore), "hasty", 12).nodes(1).linearizable();
    let hasty = hasty.survives(Nemesis::new().power_loss().slowness());
    let found = hasty.find_false_alarms(1, 4, 1, &mut |_| {}).expect("it can be checked");
    assert_eq!(found.failures.first().map(|(_, it)| &*it.clause), Some("lost acknowledged write"));

    let mutant = schism_raft::mutants::find("lease-read").expect("it exists");
    let check = schism_raft::targets::mutant_check(mutant, schism_raft::Config::default());
    let found = check.find_false_alarms(1, 24, 1, &mut |_| {}).expect("it can be checked");
    assert_eq!(found.failures.first().map(|(_, it)| &*it.clause), Some("stale read"));
}
