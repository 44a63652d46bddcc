//! Tests the verdicts for a primary and a follower that keep answering each other.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{Check, RunVerdict, check};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, Nemesis, NodeId, Time};
use std::time::Duration;

/// The response of the primary when the follower asks for a write that it has missed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repair {
    /// It always sends its last write again.
    Never,
    /// It does that until a timer fires.
    AfterTimer,
    /// It does that until its clock shows five seconds.
    AfterDeadline,
}

#[derive(Clone, Debug)]
enum Message {
    Write(usize, (u64, u64)),
    Missing(usize),
}

const PRIMARY: NodeId = NodeId(1);
const FOLLOWER: NodeId = NodeId(2);

struct Replica {
    repair: Repair,
    has_timer_fired: bool,
    log: Vec<(u64, u64)>,
}

impl Replica {
    fn send_from(&self, first: usize, io: &mut Io<Store>) {
        for (index, write) in self.log.iter().enumerate().skip(first) {
            io.send(FOLLOWER, Payload::new(Message::Write(index, *write)));
        }
    }
}

impl Behaviour for Replica {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Get(key) } => {
                io.ok(id, self.log.iter().rfind(|write| write.0 == key).map(|write| write.1));
            }
            Event::Request { id, .. } if io.id() != PRIMARY => io.refused(id),
            Event::Request { id, op: Put(key, value) } => {
                self.log.push((key, value));
                self.send_from(self.log.len() - 1, io);
                io.ok(id, None);
            }
            Event::Timer(_) => self.has_timer_fired = true,
            Event::Message { body, .. } => match body.get() {
                Message::Write(index, write) if index == self.log.len() => self.log.push(write),
                Message::Write(index, _) if index > self.log.len() => {
                    io.send(PRIMARY, Payload::new(Message::Missing(self.log.len())));
                }
                Message::Write(..) => {}
                Message::Missing(index) => {
                    let repairs = self.has_timer_fired
                        || (self.repair == Repair::AfterDeadline && io.now() > Time::millis(5_000));
                    self.send_from(if repairs { index } else { self.log.len() - 1 }, io);
                }
            },
            _ => {}
        }
    }
}

fn replicas(repair: Repair) -> Check<Store> {
    let boot = move |io: &mut Io<Store>| {
        if repair == Repair::AfterTimer {
            io.after(Duration::from_secs(5), 0);
        }
        Store::new(Replica { repair, has_timer_fired: false, log: Vec::new() })
    };
    check(boot).nodes(2).eventually_consistent()
}

fn judge_one_loss(repair: Repair) -> RunVerdict {
    let steps = "nodes 2 quiet survives loss; @0ms lose 1 in 1 n1 -> n2 for 50ms; @+1ms c0 -> n1 put k1 1; \
                 @+100ms c0 -> n1 put k2 2";
    let cases = replicas(repair).into_cases().expect("a valid check");
    cases.judge(&steps.parse().expect("a valid schedule"))
}

#[test]
fn an_endless_exchange_that_prevents_recovery_fails_early() {
    let RunVerdict::Broken(found) = judge_one_loss(Repair::Never) else { panic!("it must fail") };
    assert_eq!(found.failure.to_string(), "converges: the nodes are in a livelock");
    assert!(found.explanation.contains("n1 and n2 kept exchanging messages without end"));
    assert!(found.at < Time::millis(5_000), "{}", found.at);
}

#[test]
fn an_exchange_that_time_can_end_is_no_livelock() {
    for repair in [Repair::AfterTimer, Repair::AfterDeadline] {
        assert_eq!(judge_one_loss(repair), RunVerdict::Held);
    }
}

#[test]
fn a_search_shrinks_a_livelock() {
    let mut check = replicas(Repair::Never).survives(Nemesis::new().loss()).cases(20).seed(1);
    check.settings().save = None;
    let result = check.try_run(&mut |_| {}).expect("a valid check");
    assert!(result.report.contains("the nodes are in a livelock"), "{}", result.report);
}
