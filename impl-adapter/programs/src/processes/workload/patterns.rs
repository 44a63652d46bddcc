//! The workload that a target file defines by the patterns of its key `operations`.

use super::{ClientOp, ClientRet, SetUpRequest, Workload, first_final_read};
use crate::processes::system::Topology;
use schism::Spec;
use schism::check::Check;
use schism::internal::External;
use schism::seed::Draws;
use schism_target_file::own_operations::{OwnOp, OwnOperations, Patterns};
use serde_json::Value;

impl Workload for OwnOperations {
    const TO_RESULT: Option<fn(&Value) -> Value> = Some(Value::clone);

    fn mismatch(system: &Topology) -> Option<&'static str> {
        system.load.operations.is_none().then_some("the target file has no `operations`")
    }

    fn generate_for(system: &Topology, draws: &mut Draws, unique: u64) -> OwnOp {
        let op =
            system.load.operations.as_ref().and_then(|patterns| patterns.generate(draws, unique));
        op.unwrap_or_else(|| Self::probe(unique))
    }

    fn load_for(system: &Topology, draws: &mut Draws, unique: u64) -> OwnOp {
        Self::generate_for(system, draws, unique)
    }

    fn probe_for(system: &Topology, unique: u64) -> OwnOp {
        let probe = system.load.operations.as_ref().and_then(|patterns| patterns.probe(unique));
        probe.unwrap_or_else(|| Self::probe(unique))
    }

    fn write_again_for(system: &Topology, op: &OwnOp, unique: u64) -> Vec<OwnOp> {
        Vec::from_iter(system.load.operations.as_ref().and_then(|it| it.write_again(op, unique)))
    }

    fn final_reads(system: &Topology, _: &[OwnOp]) -> Vec<OwnOp> {
        system.load.operations.iter().flat_map(Patterns::reads).collect()
    }

    /// There is no write, because the judge would not know of it.
    fn set_up_requests(system: &Topology, _: u64) -> Vec<SetUpRequest> {
        Vec::from_iter(Self::service_read(system).map(|read| (read, "read")))
    }

    fn service_read(system: &Topology) -> Option<ClientOp> {
        first_final_read::<Self>(system)
    }

    /// The only checker is the `judge`, which any workload can have.
    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        super::add_model_checker(system.claims.promise, check)
    }

    fn to_request(op: &OwnOp) -> ClientOp {
        op.to_json().map_or_else(ClientOp::Incomplete, ClientOp::Own)
    }

    fn from_answer(_: &OwnOp, answer: &ClientRet) -> Option<Value> {
        let ClientRet::Own(result) = answer else { return None };
        Some(result.clone())
    }
}
