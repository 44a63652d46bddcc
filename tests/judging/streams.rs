//! The workload `stream` on a Rust node. It has the same bugs as the program in `docs/howto/broker`.

use crate::isolated_check;
use schism::check::{Check, CheckReport, CheckVerdict};
use schism::judge::workload::Delivery;
use schism::spec::stream::{Answer, Message, Op, Stream};
use schism::{Event, Io, Nemesis, Node, NodeId, Time};
use schism_properties::judge::workload::Delivery::{AtLeastOnce, ExactlyOnce};
use schism_search::saved_failure::SavedFailure;
use std::collections::BTreeMap;
use std::time::Duration;

const REDELIVERY: Duration = Duration::from_secs(2);
const NEVER: Time = Time(u64::MAX);

#[derive(Default)]
struct Topic {
    last_offset: u64,
    pending: Vec<Message>,
    due: BTreeMap<u64, Time>,
}

impl Topic {
    fn apply(&mut self, op: &Op, now: Time) -> Answer {
        match op {
            Op::Send(_, value) => {
                self.last_offset += 1;
                self.pending.push(Message::new(self.last_offset, *value));
                Answer::Offset(self.last_offset)
            }
            Op::Poll(_) => {
                let is_due = |it: &Message| self.due.get(&it.offset).is_none_or(|at| *at <= now);
                let messages = Vec::from_iter(self.pending.iter().copied().filter(is_due));
                self.due.extend(messages.iter().map(|it| (it.offset, now + REDELIVERY)));
                Answer::Messages(messages)
            }
            Op::Ack(_, offsets) => {
                self.pending.retain(|it| !offsets.contains(&it.offset));
                Answer::Done
            }
        }
    }

    fn damage(&mut self, bug: &str) {
        let last = self.pending.last().copied();
        match (bug, last) {
            ("reuses-offsets", _) => self.last_offset = last.map_or(0, |it| it.offset),
            ("drops-last", _) => self.pending.retain(|it| it.offset != self.last_offset),
            ("repeats-last", Some(last)) => drop(self.apply(&Op::Send(0, last.value), NEVER)),
            ("reverses", _) => self.pending.reverse(),
            ("forgets-timers", _) => self.due.values_mut().for_each(|at| *at = NEVER),
            ("skips-ahead", _) => {
                self.due.extend((1..1000).map(|it| (self.last_offset + it, NEVER)));
            }
            _ => {}
        }
    }
}

/// Only n1 serves clients.
struct Broker {
    bug: &'static str,
    topics: BTreeMap<u64, Topic>,
}

impl Broker {
    fn recover(bug: &'static str, io: &mut Io<Broker>) -> Broker {
        let (mut topics, now) = (BTreeMap::<u64, Topic>::new(), io.now());
        for line in String::from_utf8_lossy(io.disk().read("journal")).lines() {
            let op: Op = line.parse().expect("the text of an operation can be read");
            if !matches!((bug, &op), ("forgets-acks", Op::Ack(..))) {
                topics.entry(op.key()).or_default().apply(&op, now);
            }
        }
        topics.values_mut().for_each(|topic| topic.damage(bug));
        Broker { bug, topics }
    }
}

impl Node for Broker {
    type Spec = Stream;
    type Message = ();
    type Timer = ();
    type View = ();

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let Event::Request { id, op } = event else { return };
        let topic = self.topics.entry(op.key()).or_default();
        match (self.bug, &op) {
            _ if io.id() != NodeId(1) => io.refused(id),
            ("refuses-sends", Op::Send(1, 9_000_000..))
            | ("refuses-polls", Op::Poll(1))
            | ("refuses-acks", Op::Ack(1, _)) => io.refused(id),
            ("fails-acks", Op::Ack(..)) if io.now() > Time::millis(100) => io.unknown(id),
            ("ignores-acks", Op::Ack(..)) | ("wrong-type", Op::Poll(_)) => io.ok(id, Answer::Done),
            _ => {
                if let ("falls", Op::Send(1, value @ ..10)) = (self.bug, &op) {
                    topic.last_offset = 100 - 10 * value;
                }
                io.disk().append("journal", format!("{op}\n").as_bytes());
                let mut answer = topic.apply(&op, io.now());
                if let ("doubles-polls", Answer::Messages(messages)) = (self.bug, &mut answer) {
                    messages.extend_from_within(..);
                }
                let acks_first = matches!(&op, Op::Ack(_, offsets) if offsets.contains(&1));
                if self.bug == "loses-response" && (id.client.0 == 1 || acks_first) {
                    io.unknown(id);
                } else {
                    io.ok(id, answer);
                }
            }
        }
    }

    fn view(&self) {}
}

fn broker(bug: &'static str, delivery: Delivery) -> Check<Broker> {
    let check = isolated_check(move |io| Broker::recover(bug, io), "broker", 100);
    check.nodes(1).survives(Nemesis::new().crashes().pauses()).delivers(delivery)
}

fn replay(bug: &'static str, delivery: Delivery, schedule: &str) -> CheckReport {
    let saved = SavedFailure::parse(schedule);
    broker(bug, delivery).replay(&saved, None, "a test").expect("the schedule is valid")
}

#[test]
fn each_anomaly_is_found_only_under_the_guarantee_that_forbids_it() {
    // In k1, offset 1 is acknowledged, 2 is delivered, and 3 and 4 are new.
    let backlog = "@+9ms c0 -> n1 send k1 12; @+9ms c0 -> n1 poll k1
        @+9ms c0 -> n1 send k1 13; @+9ms c0 -> n1 send k1 14;";
    for (bug, more, clause, is_always_wrong) in [
        ("reuses-offsets", "", "two messages have one offset", true),
        ("drops-last", backlog, "a stored message is lost", true),
        ("reverses", backlog, "messages are delivered out of order", true),
        ("skips-ahead", backlog, "a message is never delivered", true),
        ("forgets-timers", backlog, "an unacknowledged message is not redelivered", true),
        ("repeats-last", backlog, "a message has two offsets", false),
        ("forgets-acks", "", "a message is redelivered after its acknowledgement", false),
        ("ignores-acks", "", "a message is redelivered after its acknowledgement", false),
        ("refuses-sends", "", "a stream takes no more messages", true),
        ("refuses-polls", "", "a stream cannot be polled", true),
        ("refuses-acks", "", "a message cannot be acknowledged", true),
        ("fails-acks", "", "a message cannot be acknowledged", true),
        ("doubles-polls", "", "a poll returns a message twice", false),
        ("wrong-type", "", "a response has the wrong type", true),
    ] {
        for nodes in [1, 3] {
            let steps = format!(
                "nodes {nodes} quiet survives crashes
                @0ms c0 -> n1 send k1 11; @+9ms c0 -> n1 poll k1; @+9ms c0 -> n1 ack k1; {more} @+9ms crash n1"
            );
            let found = replay(bug, ExactlyOnce, &steps);
            assert_eq!(found.clause.as_deref(), Some(clause), "{bug}: {}", found.report);
            let weaker = replay(bug, AtLeastOnce, &steps);
            let expected = if is_always_wrong { CheckVerdict::Fail } else { CheckVerdict::Pass };
            assert_eq!(weaker.verdict, expected, "{bug}: {}", weaker.report);
            let correct = replay("none", ExactlyOnce, &steps);
            assert_eq!(correct.verdict, CheckVerdict::Pass, "{}", correct.report);
        }
    }
}

#[test]
fn sends_that_follow_each_other_need_rising_offsets() {
    let steps = "nodes 1 quiet; @0ms c0 -> n1 send k1 1; @+9ms c1 -> n1 send k1 2";
    let found = replay("falls", AtLeastOnce, steps);
    assert_eq!(
        found.clause.as_deref(),
        Some("the offsets of sends do not rise"),
        "{}",
        found.report
    );
}

#[test]
fn a_request_without_a_response_may_have_taken_effect() {
    // Offset 2 is the first that a client sees, and it never comes again.
    let steps = "nodes 1 quiet; @0ms c1 -> n1 send k1 1; @+9ms c1 -> n1 poll k1
        @+9ms c0 -> n1 send k1 2; @+9ms c0 -> n1 poll k1; @+9ms c1 -> n1 ack k1";
    // In the second schedule, the drain's first `ack` gets no response.
    for steps in [steps, "nodes 1 quiet; @0ms c0 -> n1 send k1 1"] {
        let found = replay("loses-response", ExactlyOnce, steps);
        assert_eq!(found.verdict, CheckVerdict::Pass, "{}", found.report);
    }
}

#[test]
fn a_search_passes_the_correct_broker_and_shrinks_each_failure() {
    let search = |bug| broker(bug, ExactlyOnce).try_run(&mut |_| {}).expect("the check is valid");
    let correct = search("none");
    assert_eq!(correct.verdict, CheckVerdict::Pass, "{}", correct.report);
    for (bug, steps_max) in [
        ("reuses-offsets", 4),
        ("drops-last", 3),
        ("reverses", 3),
        ("skips-ahead", 2),
        ("forgets-timers", 3),
        ("repeats-last", 2),
        ("forgets-acks", 4),
    ] {
        let found = search(bug);
        assert_eq!(found.property.as_deref(), Some("exactly-once"), "{bug}: {}", found.report);
        assert!(found.counterexample.is_some_and(|it| it.steps <= steps_max), "{}", found.report);
    }
}
