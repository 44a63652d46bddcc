//! Cases that continue from a snapshot have the digests of cold starts.

use schism_live::processes::System;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The number of children of this thread, and of the threads that it has started. Those inherit its name.
fn children() -> usize {
    let read = |thread: &Path, file| fs::read_to_string(thread.join(file)).unwrap_or_default();
    let name = read(Path::new("/proc/thread-self"), "comm");
    let threads = fs::read_dir("/proc/self/task").expect("it exists").flatten().map(|it| it.path());
    let own = threads.filter(|thread| read(thread, "comm") == name);
    own.map(|thread| read(&thread, "children").split_whitespace().count()).sum()
}

fn assert_equal_digests(name: &str, count: u64) {
    let path = format!("{}/systems/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let system = System::read(path, &[]).expect("it is valid");
    let cases = system.simulate().and_then(schism::check::Check::into_cases).expect("it can run");
    // The upper byte of a seed decides the set-up.
    let schedules: Vec<_> = (0x100..0x100 + count).map(|seed| cases.schedule(seed)).collect();
    // The first run of a set-up is cold, and the second one leaves the snapshots.
    let first = cases.digest(&schedules[0]);
    assert_eq!(cases.digest(&schedules[0]), first, "{name}");
    // Two children are templates.
    assert!(children() > 2 + schedules[0].nodes as usize, "{name} has no snapshots");
    let mut digests = BTreeSet::from([first.0]);
    for schedule in &schedules[1..] {
        // Another thread takes over the snapshots.
        let warm = std::thread::scope(|scope| scope.spawn(|| cases.digest(schedule)).join());
        let warm = warm.expect("it runs");
        schism_linux_kernel::with_cold_starts(&mut || {
            assert_eq!(cases.digest(schedule), warm, "{name}:\n{schedule}");
        });
        digests.insert(warm.0);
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
