//! Small runs, written by hand, whose reports are compared with golden files.

use super::test_trace::{TestTrace, n, violation};
use schism_core::fault::{CrashPoint, EffectKind, Fault, Nemesis, Target};
use schism_core::schedule::{Anchor, When};
use schism_history::history::Outcome;
use schism_history::spec::kv::{Answer, Get, Op, Put};
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_recording::trace::{End, EventKind, Panic};
use schism_reference::fact::{Config, Fact};
use schism_search::counterexample::Counterexample;
use std::time::Duration;

pub(crate) type SampleFailure = (TestTrace, Counterexample<Op>);

const OK: Outcome<Answer> = Outcome::Ok(Answer(None));

pub(crate) fn at(ms: u64) -> When {
    When::At(Time::millis(ms))
}

const fn elected(node: u32) -> When {
    When::On(Anchor::Elected(Some(n(node))), Duration::ZERO)
}

fn acked(step: usize, ms: u64) -> When {
    When::On(Anchor::Acked(step), Duration::from_millis(ms))
}

/// A deposed leader, which does not know of the new one, answers a read from its own state.
pub(crate) fn stale_read() -> SampleFailure {
    let mut test_trace = TestTrace::new(3, Nemesis::new().partitions());
    for node in [2, 3] {
        test_trace.vote(1_290, node, 1, 1);
    }
    test_trace.record_fact(1_300, 1, Fact::Elected { term: 1 });
    test_trace.fault(1_300, elected(1), Some(1), Fault::Isolate { node: n(1).into() });
    test_trace.vote(3_195, 2, 2, 2);
    test_trace.vote(3_200, 3, 2, 2);
    test_trace.record_fact(3_210, 2, Fact::Elected { term: 2 });
    let put = test_trace.request(3_210, elected(2), 0, 2, Put(1, 81));
    test_trace.append(3_211, 2, 2, 2, put);
    test_trace.append(3_216, 3, 2, 2, put);
    test_trace.answer(3_222, put, OK);
    let get = test_trace.request(4_860, acked(1, 1_638), 1, 1, Get(1));
    test_trace.log(4_861, 1, "mystore::read", "served locally term=1 applied=1");
    test_trace.answer(4_862, get, OK);
    let why = "c1 read nothing at n1, 1.63 s after c0's put k1 81 was acknowledged; nothing else \
               writes k1. n1 still believed it led term 1; n2 had led term 2 for 1.65 s.";
    let rule = "a read needs its leadership confirmed by a quorum after 4.860 s (Raft thesis \
                6.4); n1 asked 0 of 2 peers";
    let broken = Violation {
        nodes: vec![n(1)],
        operations: vec![put, get],
        ..violation("stale read of k1", why, rule, 4_862)
    };
    let counterexample = test_trace.counterexample("store_is_linearizable", broken);
    (test_trace, counterexample)
}

/// A write is acknowledged before it is durable, and the two nodes that had it lose power.
pub(crate) fn lost_write() -> SampleFailure {
    let mut test_trace = TestTrace::new(3, Nemesis::new().power_loss().partitions());
    test_trace.boot_all();
    test_trace.vote(160, 2, 1, 1);
    test_trace.record_fact(165, 1, Fact::Elected { term: 1 });
    let cut = Fault::Cut { from: n(1).into(), to: n(3).into(), both: true };
    test_trace.fault(165, elected(1), Some(1), cut);
    let put = test_trace.request(170, When::After(Duration::from_millis(5)), 0, 1, Put(1, 7));
    test_trace.append(171, 1, 2, 1, put);
    test_trace.append(176, 2, 2, 1, put);
    test_trace.answer(182, put, OK);
    let loss = |node: u32| Fault::PowerLoss { node: n(node).into(), point: None, kept_percent: 0 };
    for node in [1, 2] {
        test_trace.fault(182, acked(1, 0), Some(node), loss(node));
        test_trace.record(182, Some(n(node)), EventKind::Down("lost power"));
    }
    test_trace.record(682, None, EventKind::Quiesce);
    for node in [1, 2] {
        test_trace.up(682, node, 0);
    }
    test_trace.vote(840, 1, 2, 3);
    test_trace.vote(840, 2, 2, 3);
    test_trace.record_fact(845, 3, Fact::Elected { term: 2 });
    let get = test_trace.probe(912, 3, Get(1));
    test_trace.answer(923, get, OK);
    let why = "c0's put k1 7 was acknowledged by n1 at 0.182 s. After the quiesce phase a read of k1 \
               through n3 found nothing, and nothing else writes k1: the write is lost. n1 and \
               n2 came up with an empty log.";
    let rule = "a write may be acknowledged only once a majority has it on disk (Raft 5.3, \
                figure 2: persistent state is updated on stable storage before responding)";
    let broken = Violation {
        nodes: vec![n(3)],
        operations: vec![put, get],
        ..violation("lost acknowledged write of k1", why, rule, 923)
    };
    let counterexample =
        test_trace.counterexample("acknowledged_writes_survive_power_loss", broken);
    (test_trace, counterexample)
}

/// A leader is elected by a majority of an old configuration, without an acknowledged write.
pub(crate) fn old_configuration() -> SampleFailure {
    let mut test_trace = TestTrace::new(5, Nemesis::new().partitions());
    test_trace.boot_all();
    let configured = |index: u64, voters: u32| {
        let voters = (1..=voters).map(n).collect();
        Fact::Configured { index, config: Config { voters, ..Config::default() } }
    };
    for node in 1..=5 {
        test_trace.record_fact(0, node, configured(0, 3));
    }
    test_trace.record_fact(124, 2, Fact::Elected { term: 1 });
    let groups = vec![vec![n(1).into(), n(3).into()]];
    test_trace.fault(150, elected(2), None, Fault::Partition { groups });
    for node in [2, 4, 5] {
        test_trace.record_fact(164, node, configured(1, 5));
    }
    let put = test_trace.request(164, When::After(Duration::ZERO), 0, 2, Put(1, 7));
    for (node, ms) in [(2, 165), (4, 169), (5, 170)] {
        test_trace.append(ms, node, 2, 1, put);
    }
    test_trace.answer(185, put, OK);
    test_trace.vote(284, 1, 2, 1);
    test_trace.vote(289, 3, 2, 1);
    test_trace.record_fact(294, 1, Fact::Elected { term: 2 });
    let why = "n1 was elected leader of term 2 at 0.294 s without put k1 7 at index 2, which n2 had \
               reported as committed at 0.184 s; n1's log ends at 0.";
    let rule = "the leader of a term holds every entry that was committed in an earlier term";
    let headline = "leader n1 of term 2 lacks a committed entry";
    let broken = Violation {
        nodes: vec![n(2), n(1)],
        operations: vec![put],
        ..violation(headline, why, rule, 294)
    };
    let counterexample = test_trace.counterexample("leaders_are_complete", broken);
    (test_trace, counterexample)
}

/// A node votes without syncing its vote, forgets it in a power loss, and votes again in the same
/// term.
pub(crate) fn two_leaders() -> SampleFailure {
    let mut test_trace = TestTrace::new(3, Nemesis::new().power_loss());
    let point = Some(CrashPoint::Before(EffectKind::Sync));
    let loss = Fault::PowerLoss { node: n(2).into(), point, kept_percent: 0 };
    test_trace.fault(0, at(0), Some(2), loss);
    test_trace.vote(151, 1, 1, 1);
    test_trace.vote(156, 2, 1, 1);
    test_trace.record(156, Some(n(2)), EventKind::Down("lost power"));
    test_trace.record_fact(161, 1, Fact::Elected { term: 1 });
    let down = When::On(Anchor::Down(n(2)), Duration::from_millis(6));
    test_trace.fault(162, down, Some(2), Fault::Restart { node: n(2).into() });
    test_trace.up(162, 2, 0);
    test_trace.vote(163, 3, 1, 3);
    test_trace.vote(168, 2, 1, 3);
    test_trace.record_fact(173, 3, Fact::Elected { term: 1 });
    let why = "n1 and n3 both led term 1: n1 from 0.161 s, n3 from 0.173 s. n2 voted for n1, came \
               up again without that vote, and voted for n3.";
    let rule = "a server votes for at most one candidate in a term, across restarts too (Raft \
                5.2, figure 2: votedFor is persistent)";
    let broken =
        Violation { nodes: vec![n(1), n(3)], ..violation("two leaders in term 1", why, rule, 173) };
    let mut found = test_trace.counterexample("one_leader_a_term", broken);
    found.confidence.is_shrinking_complete = false;
    (test_trace, found)
}

/// The library panics while it loads what a crash left on disk.
pub(crate) fn panic() -> SampleFailure {
    let mut test_trace = TestTrace::new(3, Nemesis::new().crashes());
    test_trace.record_fact(165, 1, Fact::Elected { term: 1 });
    let put = test_trace.request(165, elected(1), 0, 1, Put(1, 7));
    test_trace.append(166, 1, 2, 1, put);
    test_trace.append(171, 2, 2, 1, put);
    test_trace.append(171, 3, 2, 1, put);
    test_trace.answer(177, put, OK);
    let leader = || Target::Role("leader".to_owned());
    test_trace.fault(177, acked(0, 0), Some(1), Fault::Crash { node: leader(), point: None });
    test_trace.record(177, Some(n(1)), EventKind::Down("crashed"));
    let next = When::After(Duration::from_millis(40));
    test_trace.fault(217, next, Some(1), Fault::Restart { node: n(1).into() });
    test_trace.log(217, 1, "raft::raft_log", "loaded last_index=1 committed=2");
    let panic_at = test_trace.record(217, Some(n(1)), EventKind::Note("panicked".to_owned()));
    test_trace.trace.end = End::Panicked(Panic {
        node: n(1),
        at: panic_at,
        message: "to_commit 2 is out of range [last_index 1]".to_owned(),
        location: "raft_log.rs:412".to_owned(),
    });
    test_trace.trace.ended = panic_at;
    let why = "n1 panicked at raft_log.rs:412 as it came up: to_commit 2 is out of range \
               [last_index 1]";
    let rule = "code under test must not panic, whatever a crash leaves on its disk";
    let broken =
        Violation { nodes: vec![n(1)], ..violation("panic at raft_log.rs:412", why, rule, 217) };
    let mut found = test_trace.counterexample("store_never_panics", broken);
    found.confidence.moved_runs = 0;
    (test_trace, found)
}

/// No write succeeds after all faults have ended.
pub(crate) fn no_progress() -> SampleFailure {
    let mut test_trace = TestTrace::new(3, Nemesis::new().pauses());
    test_trace.record_fact(165, 2, Fact::Elected { term: 1 });
    let put = test_trace.request(170, at(170), 0, 2, Put(1, 7));
    let pause = Fault::Pause { node: Target::Role("leader".to_owned()) };
    test_trace.fault(170, When::After(Duration::ZERO), Some(2), pause);
    test_trace.answer(1_170, put, Outcome::Unknown);
    let again = Fault::Pause { node: n(2).into() };
    test_trace.fault(1_200, When::At(Time::millis(1_200)), None, again);
    test_trace.mark_ineffective("n2 is paused already");
    test_trace.record(1_700, None, EventKind::Quiesce);
    for (attempt, node) in [(0, 1), (1, 2), (2, 3)] {
        let probe = test_trace.probe(1_700 + attempt * 1_050, node, Put(0, 900_000 + attempt));
        test_trace.answer(2_700 + attempt * 1_050, probe, Outcome::Unknown);
    }
    test_trace.trace.end = End::Unsettled { waited: Duration::from_secs(10) };
    test_trace.trace.ended = test_trace.moment(11_700);
    let why = "10 s after all faults had ended no probe write had succeeded through any of the 3 \
               nodes. n2 was the last to lead (term 1).";
    let rule = "once a majority is up and connected for long enough, writes must succeed again";
    let broken = violation("no progress in 10 s of calm", why, rule, 11_700);
    let mut found = test_trace.counterexample("store_recovers", broken);
    found.confidence.same_trace_twice = false;
    (test_trace, found)
}
