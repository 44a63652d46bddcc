//! Cases that continue from a snapshot have the digests of cold starts.

use schism_live::processes::System;
use std::collections::BTreeSet;
use std::fs;

/// The number of children of this thread.
fn children() -> usize {
    fs::read_to_string("/proc/thread-self/children").expect("it exists").split_whitespace().count()
}

fn assert_equal_digests(name: &str, count: u64) {
    let path = format!("{}/systems/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let system = System::read(path, &[]).expect("it is valid");
    // The trials run on another thread. Otherwise new snapshots would replace theirs, and the count would not grow.
    let prepare = || system.simulate().and_then(schism::check::Check::into_cases);
    let cases = std::thread::scope(|scope| scope.spawn(prepare).join()).expect("it runs");
    let cases = cases.expect("it can run");
    // The upper byte of a seed decides the set-up.
    let schedules: Vec<_> = (0x100..0x100 + count).map(|seed| cases.schedule(seed)).collect();
    // The first run of a set-up is cold, and the second one leaves the snapshots.
    let first = cases.digest(&schedules[0]);
    let before = children();
    assert_eq!(cases.digest(&schedules[0]), first, "{name}");
    assert!(children() > before + schedules[0].nodes as usize, "{name} has no snapshots");
    let mut digests = BTreeSet::from([first.0]);
    for schedule in &schedules[1..] {
        // A new thread has no snapshots.
        let cold = std::thread::scope(|scope| scope.spawn(|| cases.digest(schedule)).join());
        let cold = cold.expect("it runs");
        assert_eq!(cases.digest(schedule), cold, "{name}:\n{schedule}");
        digests.insert(cold.0);
    }
    assert_eq!(digests.len(), schedules.len());
}

#[test]
#[ignore = "needs redis-server"]
fn a_case_from_a_snapshot_has_the_digest_of_a_cold_start() {
    assert_equal_digests("redis-aof", 3);
}

#[test]
#[ignore = "needs etcd, nats-server, redis-server and PostgreSQL"]
fn soak_clusters_from_snapshots_have_the_digests_of_cold_starts() {
    for name in ["etcd", "nats", "redis", "redis-sentinel", "postgres"] {
        std::thread::scope(|scope| drop(scope.spawn(|| assert_equal_digests(name, 10))));
    }
}
