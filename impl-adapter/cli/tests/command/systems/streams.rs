//! The workload `stream` on programs: the broker of `docs/howto/broker`, Redis and NATS.

use super::whole_systems::Target;
use schism_live::processes::System;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const ACKED: &str = "@0ms c0 -> n1 send k1 11; @+1s c0 -> n1 poll k1; @+100ms c0 -> n1 ack k1";
/// Offset 2 is delivered, and 3 and 4 are new.
const BACKLOG: &str = "@+100ms c0 -> n1 send k1 12; @+100ms c0 -> n1 poll k1
    @+100ms c0 -> n1 send k1 13; @+100ms c0 -> n1 send k1 14";

#[track_caller]
fn replay(keys: &str, steps: &str, code: i32, expected: &str) {
    let target = Target::new(keys, &[]);
    target.write(
        "steps",
        &format!("# time virtual\nnodes 1 quiet survives crashes power-loss\n{steps}"),
    );
    target.expect("replay steps --target my.toml", code, expected);
}

fn broker(keys: &str) -> String {
    format!("extends = '{ROOT}/docs/howto/broker/broker.toml'\n{keys}")
}

#[test]
#[ignore = "needs python3"]
fn each_anomaly_of_a_program_is_explained() {
    for (bug, more, code, expected) in [
        ("none", BACKLOG, 0, "passed"),
        ("reuses-offsets", "", 1, "Offset 1 of k1 has the messages 11 and"),
        ("drops-last", BACKLOG, 1, "stored 14 at offset 4 of k1. No poll returned it, although"),
        ("reverses", BACKLOG, 1, "4 of k1 was delivered before the first delivery of offset 3"),
        ("skips-ahead", BACKLOG, 1, "offset 5 of k1. No poll returned it, or any later message"),
        ("forgets-timers", BACKLOG, 1, "stored 12 at offset 2 of k1. A poll returned it, and no"),
        ("repeats-last", BACKLOG, 1, "returned 14 at offset 5 of k1, but it has offset 4 too"),
        ("forgets-acks", "", 1, "afterwards returned its message 11 again"),
    ] {
        let steps = format!("{ACKED}\n{more}\n@+100ms crash n1");
        replay(&broker(&format!("env.BUG = '{bug}'")), &steps, code, expected);
    }
    let weaker = broker("workload = 'kafka'\npromise = 'at-least-once'");
    replay(&weaker, &format!("{ACKED}; @+100ms crash n1"), 0, "passed");
}

#[test]
#[ignore = "needs python3"]
fn a_client_command_gets_its_receipts_back_and_must_name_offsets() {
    let client = |before: &str, after: &str| {
        let python = format!("python3 {ROOT}/docs/howto/broker/client.py");
        broker(&format!("client = '''sh -c 'sed -u {before} | {python} | sed -u {after}' '''"))
    };
    // An `ack` without its receipts is dropped.
    let strict = client(r#"-e /receipts...77/b -e /offsets/d"#, r#"s/.value/\"receipt\":77,\&/g"#);
    replay(&strict, ACKED, 0, "passed");
    replay(&client("b", "s/offset/id/"), ACKED, 3, "expected an array such as");
}

#[test]
#[ignore = "needs redis-server"]
fn the_streams_of_redis_survive_a_power_loss_only_if_it_syncs() {
    let steps = format!("{ACKED}; {BACKLOG}; @+5ms power-loss n1");
    replay("extends = 'redis-consumers'", &steps, 0, "passed");
    let lazy = "extends = 'redis-aof-everysec'\nworkload = 'stream'\npromise = 'at-least-once'";
    replay(lazy, &steps, 1, "two messages have one offset");
}

#[test]
#[ignore = "needs nats-server"]
fn a_work_queue_of_nats_redelivers_after_a_crash() {
    let keys =
        format!("extends = '{ROOT}/impl-adapter/known-bugs/servers/found/nats-work-queue.toml'");
    replay(&keys, &format!("{ACKED}; {BACKLOG}; @+1s crash n1"), 0, "passed");
}

#[test]
fn keys_that_do_not_fit_a_stream_are_named() {
    for (client, workload, promise, expected) in [
        ("etcd", "stream", "at-least-once", "`workload`: this client has no streams"),
        ("nats", "kafka", "linearizable", "`promise`: expected `at-least-once`, `exactly-once`"),
        ("nats work-queue", "put-get", "recovers", "`nats work-queue` needs `stream`"),
    ] {
        let file = format!(
            "nodes = 1\nstart = 'server'\nclient = '{client}'\nworkload = '{workload}'\npromise = '{promise}'"
        );
        let error = System::parse(&file, &[]).expect_err(&file).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn the_how_to_shows_the_tested_target_files() {
    let read = |path: &str| std::fs::read_to_string(format!("{ROOT}/{path}")).expect("it exists");
    let page = read("docs/howto/check-a-running-system.md");
    assert!(page.contains(&read("docs/howto/broker/broker.toml")));
    assert!(page.contains(&read("impl-adapter/known-bugs/servers/found/nats-work-queue.toml")));
}
