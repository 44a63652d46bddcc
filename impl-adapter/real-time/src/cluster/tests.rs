//! Tests of the live host with real nodes, in memory on tokio's paused clock and on real sockets.

use super::*;
use crate::{MemoryTransport, UdpTransport};
use schism::check;
use schism::check::RunVerdict;
use schism::spec::map::{Get, Put};
use schism_core::fault::FaultKind;
use schism_core::metric::Metric;
use schism_raft::Config;
use schism_raft::raft_rs::{self, Server};
use schism_recording::fault_timeline::Span;
use schism_recording::trace::{End, StableLeaderInterval};
use std::path::PathBuf;

/// A temporary folder for one test, deleted on drop.
struct Folder(PathBuf);

impl Folder {
    fn new(test: &str) -> Folder {
        Folder(std::env::temp_dir().join(format!("schism-host-{test}-{}", std::process::id())))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Ignore errors: a panic in drop would abort a test that already fails.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn servers() -> Check<Server> {
    check(raft_rs::boot(Config::default())).linearizable().nondeterministic()
}

fn in_memory(folder: &Folder, nodes: u32) -> LiveCluster<Server, MemoryTransport> {
    let ends = MemoryTransport::network((1..=nodes).map(NodeId), Duration::from_millis(5));
    LiveCluster::start(servers(), ends, &folder.0, Settings::default()).expect("it can be started")
}

async fn pass<T: Transport>(cluster: &mut LiveCluster<Server, T>, ms: u64) {
    let deadline = Instant::now() + Duration::from_millis(ms);
    cluster.run_until(deadline).await.expect("its files can be written");
}

fn leaders<T: Transport>(cluster: &LiveCluster<Server, T>) -> Vec<NodeId> {
    let leads = |node: &NodeId| cluster.role_and_view(*node).is_some_and(|(role, _)| role.leads());
    cluster.nodes().filter(leads).collect()
}

async fn put<T: Transport>(cluster: &mut LiveCluster<Server, T>, node: NodeId, value: u64) -> bool {
    let op = Put(1, value);
    let operation = cluster.request(ClientId(0), node, op).expect("its files can be written");
    while cluster.outcome(operation).is_none() {
        cluster.handle_next_event().await.expect("its files can be written");
    }
    matches!(cluster.outcome(operation), Some(Outcome::Ok(_)))
}

#[tokio::test(start_paused = true)]
async fn a_minority_cannot_commit_and_all_get_well_again() {
    let folder = Folder::new("minority");
    let mut cluster = in_memory(&folder, 5);
    pass(&mut cluster, 2_000).await;
    let [leader] = leaders(&cluster)[..] else { panic!("one leads") };
    assert!(put(&mut cluster, leader, 1).await);
    // The leader is cut off together with one other node.
    let with = cluster.nodes().find(|node| *node != leader).expect("there are five");
    let rest: Vec<NodeId> = cluster.nodes().filter(|node| ![leader, with].contains(node)).collect();
    cluster.partition(&[vec![leader, with], rest.clone()]);
    assert!(!put(&mut cluster, leader, 2).await);
    pass(&mut cluster, 2_000).await;
    let [other] = leaders(&cluster)[..] else { panic!("one leads") };
    assert!(rest.contains(&other));
    assert!(put(&mut cluster, other, 3).await);
    cluster.quiesce().await.expect("its files can be written");
    let (trace, ruling) = cluster.finish();
    assert_eq!(ruling, RunVerdict::Held);
    assert!(matches!(trace.end, End::Settled { lagging, .. } if lagging.is_empty()));
    assert!(trace.facts.len() > 20 && trace.counts.delivered > 100);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_comes_up_again_finds_its_files() {
    let folder = Folder::new("files");
    let mut cluster = in_memory(&folder, 3);
    pass(&mut cluster, 2_000).await;
    let leader = leaders(&cluster)[0];
    for value in 1..=5 {
        assert!(put(&mut cluster, leader, value).await);
    }
    // All at once, so that only the files are left.
    for node in cluster.nodes() {
        cluster.kill_node(node);
    }
    assert!(!put(&mut cluster, leader, 6).await);
    for node in cluster.nodes() {
        cluster.start_node(node).expect("its files can be read");
    }
    pass(&mut cluster, 2_000).await;
    let leader = leaders(&cluster)[0];
    let operation = cluster.request(ClientId(1), leader, Get(1)).expect("it is up");
    pass(&mut cluster, 500).await;
    let Some(Outcome::Ok(found)) = cluster.outcome(operation) else { panic!("it is read") };
    assert_eq!(found.to_string(), "5");
    cluster.quiesce().await.expect("its files can be written");
    assert_eq!(cluster.finish().1, RunVerdict::Held);
}

#[tokio::test(start_paused = true)]
async fn lost_disks_violate_a_property() {
    let folder = Folder::new("forgets");
    let mut cluster = in_memory(&folder, 3);
    pass(&mut cluster, 2_000).await;
    let leader = leaders(&cluster)[0];
    assert!(put(&mut cluster, leader, 1).await);
    for node in cluster.nodes() {
        cluster.kill_node(node);
        std::fs::remove_dir_all(folder.0.join(node.to_string())).expect("it was made");
        cluster.live_nodes[node.index()].files =
            NodeFiles::open(&folder.0.join(node.to_string())).expect("it can be made");
    }
    // Let messages in flight arrive first. They would refer to entries that the nodes no longer
    // have, and make them panic.
    pass(&mut cluster, 100).await;
    for node in cluster.nodes() {
        cluster.start_node(node).expect("there is nothing to be read");
    }
    pass(&mut cluster, 2_000).await;
    let leader = leaders(&cluster)[0];
    let read = cluster.request(ClientId(1), leader, Get(1)).expect("it is up");
    pass(&mut cluster, 500).await;
    assert!(matches!(cluster.outcome(read), Some(Outcome::Ok(_))));
    let (_, ruling) = cluster.finish();
    assert!(matches!(ruling, RunVerdict::Broken(_)), "{ruling:?}");
}

#[tokio::test(start_paused = true)]
async fn leaders_and_manual_faults_are_recorded_and_judged() {
    let folder = Folder::new("course");
    let bound = Duration::from_millis(1_500);
    let leads = |view: &schism_raft::Status| view.role.leads().then_some((view.term, view.id));
    let check = servers().agree("leader of a term", leads).within(Metric::Leaderless, bound);
    let ends = MemoryTransport::network((1..=3).map(NodeId), Duration::from_millis(5));
    let cluster = LiveCluster::start(check, ends, &folder.0, Settings::default());
    let mut cluster = cluster.expect("it can be started");
    pass(&mut cluster, 1_000).await;
    let [leader] = leaders(&cluster)[..] else { panic!("one leads") };
    cluster.partition(&[vec![NodeId(1)], vec![NodeId(2)], vec![NodeId(3)]]);
    pass(&mut cluster, 2_000).await;
    cluster.restore_links();
    pass(&mut cluster, 1_000).await;
    cluster.kill_node(leader);
    pass(&mut cluster, 500).await;
    cluster.quiesce().await.expect("its files can be written");
    let (trace, ruling) = cluster.finish();
    let RunVerdict::Broken(broken) = ruling else {
        panic!("there was no leader for two seconds: {ruling:?}")
    };
    assert_eq!(broken.failure.to_string(), "within leaderless: nobody leads for longer");
    let span = |from, until| Span { from: Time::millis(from), until: Time::millis(until) };
    let holds = trace.fault_timeline.faults.iter().map(|hold| (hold.step, hold.kind, hold.span));
    let cut = (0, FaultKind::Partitions, span(1_000, 3_000));
    assert_eq!(holds.collect::<Vec<_>>(), [cut, (1, FaultKind::Crashes, span(4_000, 4_500))]);
    assert_eq!(trace.fault_timeline.downtimes, [(leader, span(4_000, 4_500))]);
    let cut = |gap: &&Span| gap.from == Time::millis(1_000) && gap.length() > bound;
    assert!(
        trace.fault_timeline.had_leader
            && trace.fault_timeline.leaderless.iter().any(|gap| cut(&gap))
    );
    // No leader is stable while something is cut, and each change starts a new period.
    let [before, .., after] = &trace.stable_leaders[..] else {
        panic!("two led: {:?}", trace.stable_leaders)
    };
    assert_eq!((before.leader, before.until), (leader, Time::millis(1_000)));
    assert_eq!(after.from, Time::millis(4_500));
    let cut = |reign: &&StableLeaderInterval| {
        reign.from < Time::millis(3_000) && reign.until > Time::millis(1_000)
    };
    assert_eq!(trace.stable_leaders.iter().find(cut), None);
    assert!(trace.views.len() > 100 && trace.views.iter().any(|shown| shown.incarnation == 1));
}

#[tokio::test]
#[ignore = "needs real time"]
async fn a_cluster_runs_on_real_sockets() {
    let folder = Folder::new("udp");
    let ends = UdpTransport::loopback((1..=3).map(NodeId)).await.expect("there is a loopback");
    let settings = Settings { max_host_stall: Duration::from_secs(60), ..Settings::default() };
    let mut cluster =
        LiveCluster::start(servers(), ends, &folder.0, settings).expect("it can be started");
    while leaders(&cluster).is_empty() {
        cluster.handle_next_event().await.expect("its files can be written");
    }
    cluster.quiesce().await.expect("its files can be written");
    let (trace, ruling) = cluster.finish();
    assert_eq!(ruling, RunVerdict::Held);
    assert!(matches!(trace.end, End::Settled { .. }), "{:?}", trace.end);
}
