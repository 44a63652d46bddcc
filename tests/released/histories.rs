//! Programs that use the crate `schism-history`.

use super::store::Registers;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::history::{Moment, Operation, Outcome};
use schism_history::linearizability::{Finding, check, is_linearizable};
use schism_history::recorder::Recorder;
use schism_history::spec::kv::{Answer, Get, Op, Put};
use schism_history::{ClientId, History, RequestId, Time};

fn answered(client: u32, order: u64, op: Op, found: Option<u64>) -> Operation<Registers> {
    let at = |order| Moment { order, time: Time(order) };
    let request = RequestId { client: ClientId(client), number: 0 };
    let (outcome, completed) = (Outcome::Ok(Answer(found)), at(order + 1));
    Operation { outcome, completed, ..Operation::pending(request, op, at(order)) }
}

#[test]
fn a_stale_read_is_sequential_but_not_linearizable() {
    let mut history: History<Registers> = History::default();
    history.operations.push(answered(0, 1, Put(1, 7), None));
    history.operations.push(answered(1, 3, Get(1), Some(7)));
    assert_eq!(check(&history, 1_000), Finding::Linearizable);
    history.operations.push(answered(2, 5, Get(1), None));
    assert!(matches!(check(&history, 1_000), Finding::Refuted(_)));
    let finding = consistency::check(&history, ConsistencyModel::Sequential, 1_000);
    assert_eq!(finding, ConsistencyFinding::Satisfied);
}

#[test]
fn a_recorder_collects_a_history() {
    for read in [7, 8] {
        let recorder = Recorder::<Registers>::new();
        recorder.record(0, Put(1, 7), || Answer(None));
        recorder.record(1, Get(1), || Answer(Some(read)));
        assert_eq!(is_linearizable(&recorder.into_history(), 1_000), Some(read == 7));
    }
}
