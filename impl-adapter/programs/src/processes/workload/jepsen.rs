//! Jepsen's workloads, such as `list-append`, `bank` and `queue`. They share one type of operation, and the key
//! `workload` of the target file selects one.

use super::{ClientOp, ClientRet, FIRST_OWN_KEY, PromisedProperty, SetUpRequest, Workload};
use super::{lag_tolerant_model_property, reads_of_writes};
use crate::processes::system::{Promise, Topology};
use schism::Spec;
use schism::check::Check;
use schism::internal::External;
use schism::seed::Draws;
use schism::spec::kv::PutGet;
use schism::spec::workload::{Access, AnyWorkload, Op, Ret, Workload as Kind};
use schism_properties::judge::KeepsInvariants;
use schism_real_time::runner::quiesce::FIRST_PROBE;
use serde_json::{Value, json};
use std::sync::Arc;

fn kind_of(system: &Topology) -> Kind {
    system.load.workload.expect("`mismatch` refuses a target file without a workload")
}

/// A write of the workload that changes only this key, and the read that shows it, if there is one. They stand in for
/// `put` and `get` if a client command lacks those. A bank has no such write, so it reads twice.
pub(in crate::processes) fn own_requests(
    system: &Topology,
    key: u64,
    value: i64,
) -> Option<(Op, Option<Op>)> {
    system.clients.kind.command()?;
    let write = match system.load.workload? {
        Kind::ListAppend => Op::Txn(vec![Access::Append(key, value)]),
        Kind::RwRegister | Kind::LongFork => Op::Txn(vec![Access::Write(key, value)]),
        Kind::Set => Op::Insert(key, value),
        Kind::Counter => Op::Add(key, 1),
        Kind::Bank => Op::Balances,
        Kind::Lock => Op::Release(key),
        Kind::UniqueIds => Op::NewId,
        _ => return None,
    };
    let read = AnyWorkload::read_back(&write);
    Some((write, read))
}

impl Workload for AnyWorkload {
    const TO_RESULT: Option<fn(&Ret) -> Value> = Some(|answer| match answer {
        Ret::Done => Value::Null,
        Ret::Flag(flag) => json!(flag),
        Ret::Value(value) => json!(value),
        Ret::Values(values) => json!(values),
        Ret::Reads(reads) => json!(reads),
    });

    fn mismatch(system: &Topology) -> Option<&'static str> {
        system.load.workload.is_none().then(|| {
            PutGet::mismatch(system).unwrap_or("the target file has no `workload`; use `PutGet`")
        })
    }

    fn generate_for(system: &Topology, draws: &mut Draws, unique: u64) -> Op {
        kind_of(system).generate(draws, unique)
    }

    fn load_for(system: &Topology, draws: &mut Draws, unique: u64) -> Op {
        kind_of(system).generate(draws, unique)
    }

    fn probe_for(system: &Topology, unique: u64) -> Op {
        kind_of(system).probe(unique)
    }

    fn write_again_for(system: &Topology, op: &Op, unique: u64) -> Vec<Op> {
        kind_of(system).write_again(op, unique)
    }

    fn final_reads(_: &Topology, sent: &[Op]) -> Vec<Op> {
        reads_of_writes::<Self>(Vec::new(), sent)
    }

    fn set_up_requests(system: &Topology, key: u64) -> Vec<SetUpRequest> {
        match (kind_of(system), system.clients.kind.command()) {
            // The client of a broker may know nothing but queues.
            (Kind::Queue, Some(_)) => vec![
                (ClientOp::BuiltIn(Op::Enqueue(key, 1)), "write"),
                (ClientOp::BuiltIn(Op::Dequeue(key)), "read"),
            ],
            _ => PutGet::set_up_requests(system, key),
        }
    }

    fn service_read(system: &Topology) -> Option<ClientOp> {
        Some(ClientOp::BuiltIn(match kind_of(system) {
            // This queue is always empty.
            Kind::Queue => Op::Dequeue(2 * FIRST_OWN_KEY + 1),
            kind => Self::read_back(&kind.probe(FIRST_PROBE)).unwrap_or(Op::Get(FIRST_OWN_KEY)),
        }))
    }

    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        let kind = kind_of(system);
        match (system.claims.promise, kind) {
            (Promise::Recovers, _) => check,
            (Promise::Eventual, _) => check.eventually_consistent(),
            (Promise::Isolated { isolation, keeps_writes }, _) => {
                let check = check.ordered_isolation(isolation.level(), isolation.order());
                if keeps_writes { check.keeps_writes() } else { check }
            }
            (Promise::KeepsWrites, _) if kind.has_transactions() => check.keeps_writes(),
            (Promise::KeepsWrites, _) => check.eventual_invariants(kind),
            // The invariants of the other workloads are linearizability already.
            (Promise::Linearizable, Kind::Set | Kind::Counter | Kind::Bank | Kind::Queue) => {
                check.invariants(kind).linearizable()
            }
            _ => check.invariants(kind),
        }
    }

    fn lag_tolerant_property(system: &Topology) -> Option<PromisedProperty<Self>> {
        let kind = kind_of(system);
        if system.claims.promise != Promise::KeepsWrites || kind.has_transactions() {
            return lag_tolerant_model_property(system);
        }
        let mut property = KeepsInvariants::new(kind);
        property.options.stale_reads = true;
        Some(Arc::new(property))
    }

    fn to_request(op: &Op) -> ClientOp {
        ClientOp::BuiltIn(op.clone())
    }

    fn from_answer(_: &Op, answer: &ClientRet) -> Option<Ret> {
        let ClientRet::BuiltIn(answer) = answer else { return None };
        Some(answer.clone())
    }
}
