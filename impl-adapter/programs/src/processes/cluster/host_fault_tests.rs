//! Faults of lookups, connections, resources and regions, each on a store with a mistake and without it.

use crate::processes::System;
use schism::check::RunVerdict;
use schism::history::Outcome;
use schism::spec::kv::Put;

const STORE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/processes/cluster/tests/forwarding_store.py");

/// Writes through node 2 during a fault, and reads at node 1. Returns the verdict and the record.
fn run(mode: &str, network: &str, claim: &str, fault: &str) -> (RunVerdict, String) {
    let file = format!(
        "nodes = 2\nclient = 'http /{{key}}'\npromise = 'linearizable'\nclient-timeout-ms = 9000
        network = '{network}'\nmember = '{{host}}:{{public_port}}'
        start = 'python3 -S \"{STORE}\" {mode} {{id}} {{host}} {{port}} {{members}}'"
    );
    let check = System::parse(&file, &[]).expect("the file should parse").check(|_| Vec::new());
    let steps = format!(
        "nodes 2 linger 0ms survives {claim}; @0ms c0 -> n2 get k2; @+0ms {fault}
        @+300ms c0 -> n2 put k2 2; @+0ms c0 -> n2 put k1 1; @+0ms c0 -> n1 get k1; @+0ms c0 -> n1 get k2"
    );
    let (trace, verdict) = check.subject.run_and_judge(&steps.parse().expect(&steps));
    let record = (&verdict, &trace.end, &trace.steps, &trace.remarks, &trace.events);
    let put = trace.history.operations.iter().find(|operation| operation.op == Put(1, 1));
    let is_late = put.is_some_and(|put| {
        matches!(put.outcome, Outcome::Ok(_))
            && put.completed.time.since(put.invoked.time).as_millis() >= 400
    });
    let record = format!("{mode}, {fault}, is_late: {is_late}, {record:?}");
    (verdict, record)
}

/// Checks that the store fails in this mode with this text in the record, and passes otherwise.
/// The faults for a hasty store are delays, which a correct write must show.
#[track_caller]
fn assert_finds(mode: &str, network: &str, (claim, fault): (&str, &str), text: &str) {
    let (verdict, record) = run(mode, network, claim, fault);
    assert!(matches!(verdict, RunVerdict::Broken(_)) && record.contains(text), "{record}");
    let (verdict, record) = run("correct", network, claim, fault);
    let has_acted = !record.contains("took_effect: false");
    assert!(matches!(verdict, RunVerdict::Held) && has_acted, "{record}");
    assert!(mode != "hasty" || record.contains("is_late: true"), "{record}");
}

const REFUSAL: (&str, &str) = ("connections", "disturb n1 refuse-connections");
const RESET: (&str, &str) = ("connections", "disturb n1 reset-connections");
const LINK_RESET: (&str, &str) = ("link-resets", "reset n1 -- n2");

#[test]
#[ignore = "needs real time and python3"]
fn lookups_fail_or_are_slow() {
    assert_finds("careless", "proxy", ("lookups", "disturb n2 lookups-fail"), "gaierror(-3");
    assert_finds("hasty", "proxy", ("lookups", "disturb n2 lookups-slow 2000"), "");
    let (_, record) = run("careless", "proxy", "lookups", "disturb n1 lookups-fail");
    assert!(record.contains("no lookup of n1 met this fault"), "{record}");
    let (_, record) = run("correct", "proxy", "moves", "disturb n1 new-address");
    assert!(record.contains("`new-address` needs the simulator"), "{record}");
}

#[test]
#[ignore = "needs real time and python3"]
fn a_proxy_refuses_and_resets_connections() {
    assert_finds("careless", "proxy", REFUSAL, "ConnectionResetError");
    assert_finds("careless", "proxy", RESET, "ConnectionResetError");
    assert_finds("careless", "proxy", LINK_RESET, "ConnectionResetError");
}

#[test]
#[ignore = "needs real time and python3"]
fn descriptors_and_memory_run_out() {
    assert_finds("careless", "proxy", ("descriptors:4", "disturb n2 descriptors 4"), "Error");
    assert_finds("careless", "proxy", ("memory-mb:64", "disturb n2 memory-mb 64"), "MemoryError");
    let (claim, enough) = ("memory-mb:400 memory-leak:900", "disturb n2 memory-mb 400");
    let (verdict, record) = run("careless", "proxy", claim, enough);
    assert!(matches!(verdict, RunVerdict::Held), "{record}");
    let leak = format!("{enough}; @+0ms disturb n2 memory-leak 900; @+500ms c0 -> n1 get k3");
    assert_finds("careless", "proxy", (claim, &leak), "MemoryError");
}

#[test]
#[ignore = "needs real time and python3"]
fn the_loss_of_a_region_takes_down_all_of_its_nodes() {
    let steps = "c0 -> n1 put k3 3; @+0ms crash the region of n2; @+0ms restart the region of n2";
    for (regions, is_lost) in [("2", true), ("1+1", false)] {
        let claim = format!("crashes regions:{regions} down:1");
        let (verdict, record) = run("correct", "proxy", &claim, steps);
        assert_eq!(matches!(verdict, RunVerdict::Broken(_)), is_lost, "{record}");
    }
}

#[test]
#[ignore = "needs real time, root, network namespaces, ip, nft, ss and python3"]
fn soak_namespaces_refuse_reset_and_delay() {
    assert_finds("careless", "namespaces", REFUSAL, "ConnectionRefusedError");
    assert_finds("careless", "namespaces", RESET, "ConnectionResetError");
    assert_finds("careless", "namespaces", LINK_RESET, "ConnectionResetError");
    assert_finds("hasty", "namespaces", ("delays", "latency n2 -> n1 by 500ms for 3s"), "");
    assert_finds("hasty", "namespaces", ("regions:1+1:200ms", "c0 -> n1 get k3"), "");
}
