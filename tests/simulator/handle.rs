//! Tests of [`Cluster`], which a test controls step by step. The recorded schedule can be judged,
//! shrunk, saved and parsed again.

use crate::nodes::{Store, no_quirk, store};
use schism::check;
use schism::check::{Cluster, RunVerdict};
use schism::history::Outcome;
use schism::scenario::{all, leader, millis, nodes, secs};
use schism::spec::map::Op;
use schism::{Nemesis, NodeId, Schedule, Time};
use schism_raft::{Config, raft_rs};

fn parse_op(words: &str) -> Op {
    words.parse().expect("the test's own words are an operation")
}

#[test]
fn a_killed_leader_is_replaced_and_rejoins_as_a_follower() {
    let mut cluster = Cluster::new(5, raft_rs::boot(Config::default()));
    assert_eq!((cluster.now(), cluster.current_leader()), (Time::ZERO, None));
    let first = cluster.wait_for_leader_change(secs(10)).expect("somebody leads");
    assert_eq!(cluster.current_leader(), Some(first));
    let elected = cluster.now();
    assert!(elected < Time::millis(1_000), "{elected}");
    cluster.advance(millis(100));
    assert!(matches!(cluster.request(0, first, parse_op("put k1 7")), Outcome::Ok(_)));
    cluster.kill(first);
    let second = cluster.wait_for_leader_change(secs(10)).expect("four of five are up");
    assert!(second != first && cluster.now() > elected);
    assert!(!cluster.node_status(first).up && cluster.node_status(second).up);
    assert!(matches!(cluster.request(1, first, parse_op("get k1")), Outcome::Refused));
    cluster.restart(first);
    cluster.advance(secs(1));
    assert_eq!(cluster.node_status(first).cluster_view.leader, Some(second));
    assert_eq!(cluster.judge(), Ok(RunVerdict::Held));
    let text = cluster.schedule().to_string();
    assert_eq!(text.parse::<Schedule<Op>>().as_ref(), Ok(cluster.schedule()));
    assert!(text.contains(&format!("crash {first}")) && text.contains("c0 -> "), "{text}");
}

#[test]
fn a_lost_write_is_unknown_without_a_promise_and_fails_with_one() {
    let lose_write = |mut cluster: Cluster<Store>| {
        cluster.request(0, NodeId(1), schism::spec::kv::Put(1, 7));
        assert_eq!(cluster.judge(), Ok(RunVerdict::Held));
        cluster.kill(NodeId(1));
        cluster.judge().expect("it can be checked")
    };
    let check = || check(store(no_quirk)).survives(Nemesis::new().crashes());
    let of_views = Cluster::from_check(check().always("true", |_| true), 1);
    for verdict in [Cluster::new(1, store(no_quirk)), of_views].map(lose_write) {
        let RunVerdict::Unknown(reason) = verdict else { panic!("{verdict:?}") };
        assert!(reason.contains("not linearizable (lost acknowledged write"), "{reason}");
    }
    let verdict = lose_write(Cluster::from_check(check().keeps_writes(), 1));
    assert!(matches!(verdict, RunVerdict::Broken(_)), "{verdict:?}");
}

#[test]
fn expectations_about_a_manual_partition_are_judged() {
    let mut cluster = Cluster::new(5, raft_rs::boot(Config::default()));
    cluster.slow_network(20);
    cluster.expect(all().follow_one_leader().within(secs(5)));
    cluster.advance(secs(5));
    let [n1, n2, n3, n4, n5] = [1, 2, 3, 4, 5].map(NodeId);
    cluster.partition(&[&[n1, n2, n3], &[n4, n5]]);
    cluster.advance(secs(2));
    assert_eq!(cluster.node_status(n4).cluster_view.leader, None);
    assert!(cluster.current_leader().is_some_and(|leader| leader < n4));
    cluster.expect(nodes([3, 4]).follow_nobody().throughout(secs(1)));
    assert_eq!(cluster.wait_for_leader_change(secs(3)), None);
    cluster.heal();
    cluster.slow_network(0);
    cluster.expect(all().follow_one_leader().within(secs(5)));
    assert_eq!(cluster.judge(), Ok(RunVerdict::Held));
}

#[test]
fn a_failure_found_by_hand_can_be_shrunk_and_saved() {
    let claim = Nemesis::new().partitions();
    let check = check(raft_rs::boot(Config { check_quorum: false, ..Config::default() }));
    let mut cluster = Cluster::from_check(check.survives(claim), 3);
    cluster.advance(secs(2));
    let old = cluster.current_leader().expect("somebody leads by then");
    cluster.request(0, old, parse_op("put k1 1"));
    cluster.partition(&[&[old]]);
    let old = nodes([old]).follow_nobody();
    cluster.expect(old.within(secs(3)));
    cluster.advance(secs(3));
    cluster.expect(leader());
    let Ok(RunVerdict::Broken(violation)) = cluster.judge() else { panic!("the run did not fail") };
    assert_eq!(violation.failure.to_string(), "scenario: no leader is followed");
    let small = cluster.shrink().expect("it can be checked").expect("it fails");
    assert_eq!(small.schedule.steps.len(), 2, "{}", small.schedule);
    let folder = std::env::temp_dir().join(format!("schism-handle-{}", std::process::id()));
    let file = folder.join("by-hand.schedule");
    cluster.save(&file, "raft-rs-plain").expect("a temporary folder can be written");
    let read = schism_search::saved_failure::read(&file).expect("it was just written");
    assert_eq!(read.target.as_deref(), Some("raft-rs-plain"));
    assert!(read.text.parse::<Schedule<Op>>().is_ok(), "{}", read.text);
    std::fs::remove_dir_all(&folder).expect("it was made above");
}
