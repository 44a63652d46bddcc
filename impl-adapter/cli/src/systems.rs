//! Systems whose nodes are processes: those that come with the command, target files of users, and nodes
//! that speak the Maelstrom protocol.

use schism::Spec;
use schism::history::History;
use schism_commands::{Cli, FileTarget, registers_as_json_lines};
use schism_programs::processes::System;
use std::path::{Path, PathBuf};

mod installation;

/// A file in a folder of tests, with its name.
macro_rules! test_file {
    ($name:literal) => {
        ($name, include_str!(concat!("../systems/", $name)))
    };
}

/// The target files that come with the command, and the files of their tests.
static FILES: [(&str, &str); 49] = [
    ("redis", include_str!("../systems/redis.toml")),
    ("redis-wait", include_str!("../systems/redis-wait.toml")),
    ("redis-sentinel", include_str!("../systems/redis-sentinel.toml")),
    ("redis-cluster", include_str!("../systems/redis-cluster.toml")),
    ("redis-cluster-wait", include_str!("../systems/redis-cluster-wait.toml")),
    ("redis-aof", include_str!("../systems/redis-aof.toml")),
    ("redis-aof-everysec", include_str!("../systems/redis-aof-everysec.toml")),
    ("redis-consumers", include_str!("../systems/redis-consumers.toml")),
    ("postgres", include_str!("../systems/postgres.toml")),
    ("postgres-sync", include_str!("../systems/postgres-sync.toml")),
    ("postgres-sync-reads", include_str!("../systems/postgres-sync-reads.toml")),
    ("postgres-sync-timeout", include_str!("../systems/postgres-sync-timeout.toml")),
    ("postgres-serializable", include_str!("../systems/postgres-serializable.toml")),
    ("postgres-repeatable-read", include_str!("../systems/postgres-repeatable-read.toml")),
    ("postgres-read-committed", include_str!("../systems/postgres-read-committed.toml")),
    ("postgres-write-skew", include_str!("../systems/postgres-write-skew.toml")),
    ("postgres-read-skew", include_str!("../systems/postgres-read-skew.toml")),
    ("etcd", include_str!("../systems/etcd.toml")),
    ("etcd-serializable", include_str!("../systems/etcd-serializable.toml")),
    ("etcd-under-load", include_str!("../systems/etcd-under-load.toml")),
    ("etcd-lock", include_str!("../systems/etcd-lock.toml")),
    ("etcd-members", include_str!("../systems/etcd-members.toml")),
    ("etcd-operated", include_str!("../systems/etcd-operated.toml")),
    test_file!("etcd-api-tests/anytime_handover.py"),
    test_file!("etcd-api-tests/eventually_leases_expire.py"),
    test_file!("etcd-api-tests/eventually_watches_deliver.py"),
    test_file!("etcd-api-tests/helper_etcd.py"),
    test_file!("etcd-api-tests/helper_watch.py"),
    test_file!("etcd-api-tests/parallel_driver_compaction.py"),
    test_file!("etcd-api-tests/parallel_driver_lease.py"),
    test_file!("etcd-api-tests/parallel_driver_transactions.py"),
    test_file!("etcd-api-tests/parallel_driver_watch.py"),
    ("etcd-api", include_str!("../systems/etcd-api.toml")),
    ("nats", include_str!("../systems/nats.toml")),
    ("nats-streams", include_str!("../systems/nats-streams.toml")),
    ("nats-direct", include_str!("../systems/nats-direct.toml")),
    ("nats-members", include_str!("../systems/nats-members.toml")),
    ("nats-consumers", include_str!("../systems/nats-consumers.toml")),
    ("consul", include_str!("../systems/consul.toml")),
    ("dqlite", include_str!("../systems/dqlite.toml")),
    ("minio", include_str!("../systems/minio.toml")),
    ("mongodb", include_str!("../systems/mongodb.toml")),
    ("ovsdb", include_str!("../systems/ovsdb.toml")),
    ("ovsdb-operated", include_str!("../systems/ovsdb-operated.toml")),
    ("pysyncobj", include_str!("../systems/pysyncobj.toml")),
    ("tarantool", include_str!("../systems/tarantool.toml")),
    ("valkey", include_str!("../systems/valkey.toml")),
    ("valkey-transactions", include_str!("../systems/valkey-transactions.toml")),
    ("zookeeper", include_str!("../systems/zookeeper.toml")),
];

/// Registers the systems, and target files.
pub fn register(cli: Cli) -> Cli {
    let check_of =
        |system: System| system.check_of_file((save_history, save_history, save_history));
    let cli = cli.target_files(move |path| {
        let system = System::read_with_rights(path, &FILES)?;
        let target = FileTarget::new(check_of(system.clone()));
        Ok(target.with_fallback(move |time| system.fall_back(time).map(check_of)))
    });
    let cli = cli.target_file_resolver(|path| System::resolve(path, &FILES));
    let cli = crate::maelstrom::register(cli.target_file_schema(System::json_schema));
    let systems = FILES.iter().filter(|(name, _)| !name.contains('/'));
    let cli = systems.fold(cli, |cli, (name, text)| {
        let read = move || System::parse(text, &FILES).unwrap_or_else(|it| panic!("{name}: {it}"));
        let description = move || {
            let system = read();
            system.description.clone() + &installation::describe_missing(name, &system)
        };
        cli.lazy_system(name, description, move || check_of(read())).with_file(text)
    });
    // `check scenario:experiments` works without Redis.
    if System::parse(FILES[0].1, &[]).is_ok_and(|redis| redis.missing_program().is_some()) {
        return cli;
    }
    let cli = cli.scenario(FILES[0].0, "memory-exhausted", &memory_exhausted([5, 30, 60, 90]));
    [30, 60, 90].into_iter().fold(cli, |cli, seconds| {
        let name = format!("memory-exhausted-{seconds}s");
        cli.scenario(FILES[0].0, &name, &memory_exhausted([5, seconds, seconds, 15]))
    })
}

/// Number of connections that are opened at once while the memory is short. Under a steady load, Redis allocates nothing
/// and would not notice the fault.
const SURGE: u32 = 400;

/// An experiment that measures the service before a fault, uses up the leader's memory, and expects the
/// same service again. All times are in seconds; the observation begins with the fault.
fn memory_exhausted([before, lasts, observed, recovery]: [u32; 4]) -> String {
    let (due, total) = (before + observed, before + observed + recovery);
    let abort = observed + recovery / 2;
    format!(
        "# Experiment: 95% of the leader's memory is used up for {lasts} seconds, and {SURGE} clients \
         connect. Clients are served as before within {recovery} seconds.
nodes 3  quiet  survives disturb:memory:95..95:lasting down:1
  @0ms   load c0 -> leader every 20ms for {total}s
  @{before}s    disturb leader memory 95 for {lasts}s
  @+510ms  load c1 -> leader every 1us for {SURGE}us
  @+10ms  expect all take writes within {abort}s or abort
  @{due}s  expect the baseline within {recovery}s
"
    )
}

/// Writes what clients saw in a failing run, so that `schism history` can judge it again.
pub(crate) fn save_history<S: Spec>(history: &History<S>) -> Vec<(&'static str, PathBuf)> {
    let Some((text, _)) = registers_as_json_lines(history) else { return Vec::new() };
    let path = Path::new("target/schism/last-failure.jsonl");
    let written = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    // The report is complete without this file.
    match written.and_then(|()| schism_base::result_file::write(path, text)) {
        Ok(()) => vec![("history", path.to_owned())],
        Err(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::{FILES, memory_exhausted, save_history};
    use schism::check::CheckVerdict;
    use schism_programs::processes::System;

    #[test]
    #[ignore = "needs redis-server"]
    fn soak_redis_survives_the_exhaustion_of_its_memory_only_with_a_failover() {
        for (keys, verdict) in
            [("", CheckVerdict::Pass), ("promote = 'true'\nsettle = '1s'", CheckVerdict::Fail)]
        {
            // The leader can die before it has replicated its last write.
            let file = format!("extends = 'redis'\npromise = 'recovers'\n{keys}");
            let redis = System::parse(&file, &FILES).expect("it is valid");
            let result =
                redis.check(save_history).run_scenario("memory", &memory_exhausted([2, 2, 4, 5]));
            let result = result.expect("it is valid");
            assert_eq!(result.checked.verdict, verdict, "{}", result.checked.report);
            let phases = result.experiment.expect("it expects the baseline");
            assert!(phases.baseline > 10.0 && phases.degradation() > 0.0, "{phases}");
            let profile = result.measures.profile.expect("it is a single run");
            let before = profile.phases.as_ref().expect("it is an experiment").before;
            assert!(before.cpu_cores.is_some_and(|cores| cores < 3.0), "{before:?}");
            assert!(
                (1_000_000..100_000_000).contains(&before.memory_bytes.unwrap_or(0)),
                "{before:?}"
            );
            assert_eq!(phases.recovered_after.is_some(), verdict == CheckVerdict::Pass, "{phases}");
        }
    }
}
