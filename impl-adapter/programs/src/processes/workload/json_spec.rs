//! The workload of a specification that the user writes in Rust.

use super::{
    ClientOp, ClientRet, SetUpRequest, Workload, add_model_checker, first_final_read,
    reads_of_writes,
};
use crate::processes::system::Topology;
use schism::check::Check;
use schism::internal::External;
use schism::seed::{Draws, Seed};
use schism::{Error, Spec};
use serde_json::Value;

/// A [`Spec`] whose operations the client command of a target file carries out; see
/// [`System::simulate_as`](crate::processes::System::simulate_as).
///
/// A new cluster must be in the state [`Spec::init`]. So the set-up sends only reads.
pub trait JsonSpec: Spec {
    /// The request for the client command: an object such as `{"op":"write","token":17}`. Schism may add the fields
    /// `node`, `host` and `port`.
    fn request(op: &Self::Op) -> Value;

    /// Reads the `RESULT` of the answer `{"ok":RESULT}`. After `None`, the outcome of the operation is unknown, and
    /// the report quotes the answer.
    fn answer(op: &Self::Op, result: &Value) -> Option<Self::Ret>;
}

impl<S: JsonSpec> Workload for S {
    const TO_RESULT: Option<fn(&S::Ret) -> Value> = None;

    fn configure(system: Topology) -> Result<Topology, Error> {
        system.with_operations_of_spec()
    }

    fn mismatch(_: &Topology) -> Option<&'static str> {
        None
    }

    fn generate_for(_: &Topology, draws: &mut Draws, unique: u64) -> S::Op {
        S::generate(draws, unique)
    }

    fn load_for(_: &Topology, draws: &mut Draws, unique: u64) -> S::Op {
        S::generate_background(draws, unique)
    }

    fn probe_for(_: &Topology, unique: u64) -> S::Op {
        S::probe(unique)
    }

    fn final_reads(_: &Topology, sent: &[S::Op]) -> Vec<S::Op> {
        const TRIES: u64 = 64;
        let mut draws = Seed(0).draws();
        let generated = (1..=TRIES).map(|unique| S::generate(&mut draws, unique));
        let first = S::read_back(&S::probe(0)).into_iter().chain(generated).find(S::is_read);
        reads_of_writes::<S>(Vec::from_iter(first), sent)
    }

    /// There is no write, because the model would not know of it.
    fn set_up_requests(system: &Topology, _: u64) -> Vec<SetUpRequest> {
        Vec::from_iter(S::service_read(system).map(|read| (read, "read")))
    }

    fn service_read(system: &Topology) -> Option<ClientOp> {
        first_final_read::<S>(system)
    }

    fn add_checker(system: &Topology, check: Check<External<S>>) -> Check<External<S>> {
        add_model_checker(system.claims.promise, check)
    }

    fn to_request(op: &S::Op) -> ClientOp {
        ClientOp::Own(S::request(op))
    }

    fn from_answer(op: &S::Op, answer: &ClientRet) -> Option<S::Ret> {
        let ClientRet::Own(result) = answer else { return None };
        S::answer(op, result)
    }
}
