//! Tests the verdicts of the quiesce phase, with a primary that sends its map to two followers.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{Check, RunVerdict, check};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, Nemesis, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quirk {
    /// The followers get each write after 10 s.
    Lags,
    /// All nodes show a write to k1 only after 5 s.
    WritesBehind,
    /// Like `WritesBehind`, and n3 never shows k2.
    MissesKey,
    /// n3 ignores all messages.
    Deaf,
    /// k1 takes only one write.
    DeadKey,
    /// The primary drops the writes of ordinary clients.
    Loses,
    /// A node panics 15 s after a restart.
    DiesLater,
}

const PRIMARY: NodeId = NodeId(1);
/// The other timers are indices of writes.
const GOSSIP: u64 = u64::MAX;
const DEATH: u64 = u64::MAX - 1;

struct Replica {
    quirk: Quirk,
    writes: Vec<(u64, u64)>,
    shown: BTreeMap<u64, u64>,
    published: BTreeMap<u64, u64>,
}

impl Behaviour for Replica {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Get(key) } => io.ok(id, self.shown.get(&key).copied()),
            Event::Request { id, .. } if io.id() != PRIMARY => io.refused(id),
            Event::Request { id, op: Put(key, value) } => {
                let delay = match self.quirk {
                    Quirk::DeadKey if key == 1 && self.shown.contains_key(&1) => {
                        return io.refused(id);
                    }
                    Quirk::Loses if id.client.0 == 0 => return io.ok(id, None),
                    Quirk::WritesBehind | Quirk::MissesKey if key == 1 => 5,
                    quirk => {
                        self.shown.insert(key, value);
                        if quirk == Quirk::Lags { 10 } else { 0 }
                    }
                };
                io.after(Duration::from_secs(delay), self.writes.len() as u64);
                self.writes.push((key, value));
                io.ok(id, None);
            }
            Event::Timer(DEATH) => panic!("a late death"),
            Event::Timer(GOSSIP) => {
                let map = Payload::new(self.published.clone());
                io.send_all(io.peers().into_iter().map(|peer| (peer, map.clone())));
            }
            Event::Timer(index) => {
                let (key, value) = self.writes[index as usize];
                self.published.insert(key, value);
                self.shown.insert(key, value);
            }
            Event::Message { body, .. } if self.quirk != Quirk::Deaf || io.id() != NodeId(3) => {
                self.shown = body.get();
                if self.quirk == Quirk::MissesKey && io.id() == NodeId(3) {
                    self.shown.remove(&2);
                }
            }
            _ => {}
        }
    }
}

fn replicas(quirk: Quirk) -> Check<Store> {
    check(move |io: &mut Io<Store>| {
        if io.id() == PRIMARY {
            io.every(Duration::from_millis(100), GOSSIP);
        }
        if quirk == Quirk::DiesLater && io.incarnation() > 0 {
            io.after(Duration::from_secs(15), DEATH);
        }
        let (writes, shown, published) = Default::default();
        Store::new(Replica { quirk, writes, shown, published })
    })
}

#[track_caller]
fn assert_verdict(check: Check<Store>, schedule: &str, expected: &str) {
    let schedule = format!("nodes 3 quiet {schedule}").parse().expect("a valid schedule");
    let found = match check.into_cases().expect("a valid check").judge(&schedule) {
        RunVerdict::Held => "held".to_owned(),
        RunVerdict::Broken(it) => format!("{}: {}", it.failure.property, it.headline),
        RunVerdict::Unknown(reason) => format!("unknown: {reason}"),
    };
    assert!(found.starts_with(expected), "{found}");
}

const PUT: &str = "; @0ms c0 -> n1 put k1 1";

#[test]
fn replicas_may_lag_until_the_settle_time_unless_reads_must_be_linearizable() {
    let schedule = &format!("settle 11s {PUT}");
    assert_verdict(replicas(Quirk::Lags).keeps_writes(), schedule, "held");
    assert_verdict(replicas(Quirk::Lags).linearizable(), schedule, "linearizable: stale read");
}

#[test]
fn agreement_on_an_old_value_does_not_end_the_run() {
    assert_verdict(replicas(Quirk::WritesBehind).keeps_writes(), PUT, "held");
}

#[test]
fn a_key_that_only_lags_is_not_blamed_for_one_that_differs() {
    let schedule = &format!("{PUT}; @+0ms c1 -> n1 put k2 2");
    assert_verdict(
        replicas(Quirk::MissesKey).keeps_writes(),
        schedule,
        "keeps writes: the nodes differ: get k2 at n3",
    );
}

#[test]
fn a_slow_replica_and_a_deaf_one_get_different_results() {
    let schedule = &format!("settle 2s {PUT}");
    let slow = "unknown: replication is slow: n2 and n3 caught up";
    assert_verdict(replicas(Quirk::Lags).keeps_writes(), schedule, slow);
    assert_verdict(replicas(Quirk::Deaf), schedule, "converges: the nodes hold different data");
}

#[test]
fn each_key_must_take_a_write_again() {
    assert_verdict(replicas(Quirk::DeadKey), PUT, "converges: a key takes no write: put k1");
}

#[test]
fn neither_the_probe_nor_the_final_writes_hide_a_loss() {
    for schedule in [PUT, "; @0ms c0 -> n1 put k0 1"] {
        assert_verdict(replicas(Quirk::Loses).keeps_writes(), schedule, "keeps writes: lost");
    }
}

#[test]
fn the_rule_of_keeps_writes_allows_stale_reads() {
    let schedule = format!("nodes 3 quiet {PUT}").parse().expect("a valid schedule");
    let cases = replicas(Quirk::Loses).keeps_writes().into_cases().expect("a valid check");
    let RunVerdict::Broken(violation) = cases.judge(&schedule) else { panic!("a write is lost") };
    assert!(violation.rule.ends_with("earlier reads may be stale"), "{}", violation.rule);
}

#[test]
fn a_written_schedule_idles_after_a_restart() {
    let crash = "survives crashes; @0ms crash n2";
    assert_verdict(replicas(Quirk::DiesLater), crash, "no panic");
    assert_verdict(replicas(Quirk::DiesLater), &format!("idle 0s {crash}"), "held");
}

#[test]
fn a_search_finds_a_late_death_and_keeps_the_idle_time() {
    let mut check = replicas(Quirk::DiesLater).survives(Nemesis::new().crashes()).cases(20).seed(1);
    check.settings().save = None;
    let found = check.try_run(&mut |_| {}).expect("a valid check");
    assert!(
        found.report.contains("a late death") && found.report.contains("idle 60s"),
        "{}",
        found.report
    );
}
