//! The workloads `put-get` and `put-get-delete`.

use super::{
    ClientOp, ClientRet, FIRST_OWN_KEY, SetUpRequest, Workload, add_model_checker, reads_of_writes,
};
use crate::processes::system::Topology;
use schism::Spec;
use schism::check::Check;
use schism::internal::External;
use schism::seed::Draws;
use schism::spec::kv::{self, Answer, PutGet};
use schism::spec::kv_delete::{self, PutGetDelete};
use schism::spec::workload::{Op, Ret};
use serde_json::{Value, json};

impl Workload for PutGet {
    const TO_RESULT: Option<fn(&Answer) -> Value> =
        Some(|answer| json!(answer.0.map(u64::cast_signed)));

    fn mismatch(system: &Topology) -> Option<&'static str> {
        if system.load.has_deletes {
            Some("the workload put-get-delete needs `System::simulate`, or `PutGetDelete`")
        } else if system.load.has_streams {
            Some("the workload stream needs `System::simulate`, or `Stream`")
        } else if system.load.workload.is_some() {
            Some("a system with a `workload` needs `System::simulate`, or `AnyWorkload`")
        } else if system.load.operations.is_some() {
            Some("a system with `operations` needs `System::simulate`, or a `JsonSpec`")
        } else {
            None
        }
    }

    fn generate_for(_: &Topology, draws: &mut Draws, unique: u64) -> kv::Op {
        Self::generate(draws, unique)
    }

    fn load_for(_: &Topology, draws: &mut Draws, unique: u64) -> kv::Op {
        Self::generate_background(draws, unique)
    }

    fn probe_for(_: &Topology, unique: u64) -> kv::Op {
        Self::probe(unique)
    }

    fn final_reads(_: &Topology, sent: &[kv::Op]) -> Vec<kv::Op> {
        reads_of_writes::<Self>(Vec::new(), sent)
    }

    fn set_up_requests(_: &Topology, key: u64) -> Vec<SetUpRequest> {
        vec![
            (ClientOp::BuiltIn(Op::Put(key, 1)), "write"),
            (ClientOp::BuiltIn(Op::Get(key)), "read"),
        ]
    }

    fn service_read(_: &Topology) -> Option<ClientOp> {
        Self::read_back(&Self::probe(0)).as_ref().map(Self::to_request)
    }

    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        add_model_checker(system.claims.promise, check)
    }

    fn to_request(op: &kv::Op) -> ClientOp {
        ClientOp::BuiltIn(match *op {
            kv::Put(key, value) => Op::Put(key, value.cast_signed()),
            kv::Get(key) => Op::Get(key),
        })
    }

    fn from_answer(_: &kv::Op, answer: &ClientRet) -> Option<Answer> {
        Some(found_value(answer))
    }
}

pub(super) fn found_value(answer: &ClientRet) -> Answer {
    match answer {
        ClientRet::BuiltIn(Ret::Value(value)) => Answer(value.map(i64::cast_unsigned)),
        _ => Answer(None),
    }
}

impl Workload for PutGetDelete {
    const TO_RESULT: Option<fn(&Answer) -> Value> = PutGet::TO_RESULT;

    fn mismatch(system: &Topology) -> Option<&'static str> {
        (!system.load.has_deletes)
            .then_some("`PutGetDelete` needs `workload = \"put-get-delete\"` in the target file")
    }

    fn generate_for(_: &Topology, draws: &mut Draws, unique: u64) -> kv_delete::Op {
        Self::generate(draws, unique)
    }

    fn load_for(_: &Topology, draws: &mut Draws, unique: u64) -> kv_delete::Op {
        Self::generate_background(draws, unique)
    }

    fn probe_for(_: &Topology, unique: u64) -> kv_delete::Op {
        Self::probe(unique)
    }

    fn final_reads(_: &Topology, sent: &[kv_delete::Op]) -> Vec<kv_delete::Op> {
        reads_of_writes::<Self>(Vec::new(), sent)
    }

    fn set_up_requests(system: &Topology, key: u64) -> Vec<SetUpRequest> {
        let mut requests = PutGet::set_up_requests(system, key);
        requests.push((ClientOp::Delete(3 * FIRST_OWN_KEY), "delete"));
        requests
    }

    fn service_read(system: &Topology) -> Option<ClientOp> {
        PutGet::service_read(system)
    }

    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        add_model_checker(system.claims.promise, check)
    }

    fn to_request(op: &kv_delete::Op) -> ClientOp {
        match *op {
            kv_delete::Put(key, value) => PutGet::to_request(&kv::Put(key, value)),
            kv_delete::Get(key) => PutGet::to_request(&kv::Get(key)),
            kv_delete::Delete(key) => ClientOp::Delete(key),
        }
    }

    fn from_answer(_: &kv_delete::Op, answer: &ClientRet) -> Option<Answer> {
        Some(found_value(answer))
    }
}
