//! The workloads `put-get` and `put-get-delete` of a target file with `mixed = true`, which adds counters.

use super::{ClientOp, ClientRet, SetUpRequest, Workload, add_model_checker, reads_of_writes};
use crate::processes::system::Topology;
use schism::Spec;
use schism::check::Check;
use schism::internal::External;
use schism::seed::Draws;
use schism::spec::kv::{Answer, PutGet};
use schism::spec::kv_delete::PutGetDelete;
use schism::spec::workload::Op;
use schism_history::internal::kv_counter;
use schism_history::internal::kv_counter::WithCounters;
use serde_json::Value;

impl<const DELETES: bool> Workload for WithCounters<DELETES> {
    const TO_RESULT: Option<fn(&Answer) -> Value> = PutGet::TO_RESULT;

    fn mismatch(system: &Topology) -> Option<&'static str> {
        let plain = if DELETES { PutGetDelete::mismatch(system) } else { PutGet::mismatch(system) };
        plain.or((!system.mixes_counters()).then_some("counters need `mixed = true`"))
    }

    fn generate_for(_: &Topology, draws: &mut Draws, unique: u64) -> Self::Op {
        Self::generate(draws, unique)
    }

    fn load_for(_: &Topology, draws: &mut Draws, unique: u64) -> Self::Op {
        Self::generate_background(draws, unique)
    }

    fn probe_for(_: &Topology, unique: u64) -> Self::Op {
        Self::probe(unique)
    }

    fn final_reads(_: &Topology, sent: &[Self::Op]) -> Vec<Self::Op> {
        reads_of_writes::<Self>(Vec::new(), sent)
    }

    /// A further request would change the timing of stored schedules.
    fn set_up_requests(system: &Topology, key: u64) -> Vec<SetUpRequest> {
        match DELETES {
            true => PutGetDelete::set_up_requests(system, key),
            false => PutGet::set_up_requests(system, key),
        }
    }

    fn service_read(system: &Topology) -> Option<ClientOp> {
        PutGet::service_read(system)
    }

    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        add_model_checker(system.claims.promise, check)
    }

    fn to_request(op: &Self::Op) -> ClientOp {
        match op {
            kv_counter::Op::Plain(op) => PutGetDelete::to_request(op),
            kv_counter::Op::Increment(key) => ClientOp::BuiltIn(Op::Add(*key, 1)),
            kv_counter::Op::Count(key) => ClientOp::BuiltIn(Op::Count(*key)),
        }
    }

    fn from_answer(_: &Self::Op, answer: &ClientRet) -> Option<Answer> {
        Some(super::key_value::found_value(answer))
    }
}
