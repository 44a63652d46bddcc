//! Tests of continuations with a small store that sends each value to its neighbours.

use super::events::Gossip;
use crate::nodes::Store;
use schism::schedule::Schedule;
use schism::seed::Seed;
use schism::spec::kv::Op;
use schism::trace::{EventKind, Trace};
use schism_simulator::{Recording, execute, execute_continuation};

const STEPS: &str = "nodes 3  quiet  survives partitions\n\
                     @20ms  isolate n3\n\
                     @21ms  c0 -> n1  put k1 1\n\
                     @50ms  c0 -> n1  put k2 2";

fn schedule() -> Schedule<Op> {
    STEPS.parse().expect("it is a schedule")
}

fn recording() -> Recording {
    Recording { events: true, ..Recording::default() }
}

/// The records up to an event, as text, without the beginning of the quiesce phase.
fn records(trace: &Trace<Store>, last: u64) -> Vec<String> {
    let records = trace.events.iter().take_while(|record| record.at.order <= last);
    let records = records.filter(|record| !matches!(record.kind, EventKind::Quiesce));
    records.map(|record| format!("{record:?}")).collect()
}

#[test]
fn a_continuation_repeats_the_run_and_then_ends_all_faults_and_requests() {
    let whole: Trace<Store> = execute(&schedule(), &Gossip::boot, recording());
    let is_put = |kind: &EventKind| matches!(kind, EventKind::Request(0));
    let put = whole.events.iter().find(|record| is_put(&record.kind)).expect("it arrives");
    let trace =
        execute_continuation(&schedule(), &Gossip::boot, recording(), put.at.order, Seed(1));
    assert_eq!(records(&trace, put.at.order), records(&whole, put.at.order));
    let quiesce = trace.events.iter().find(|record| matches!(record.kind, EventKind::Quiesce));
    assert_eq!(quiesce.map(|record| record.at), Some(put.at));
    assert_eq!(trace.steps.iter().filter(|step| step.ran_at.is_some()).count(), 2);
}
