//! The interface of a workload: what clients send in each phase of a run, and how the responses are checked.
//!
//! Each workload implements [`Workload`] with its own types. Clusters see only an [`ErasedWorkload`], so they are
//! compiled once.

mod jepsen;
mod json_spec;
mod key_value;
mod mixed;
mod patterns;
pub(super) mod stream;

pub(super) use jepsen::own_requests;
pub use json_spec::JsonSpec;

use super::system::{Promise, Topology};
use schism::check::Check;
use schism::history::History;
use schism::internal::External;
use schism::seed::Draws;
use schism::spec::kv_delete;
use schism::spec::workload::{Op, Ret};
use schism::verdict::Violation;
use schism::{ClientId, Error, Property, Spec, Trace};
use schism_history::linearizability::{self, Finding};
use schism_properties::judge::sticky_sessions::with_sticky_sessions;
use schism_properties::judge::{Consistent, EventuallyConsistent, KeepsWrites};
use schism_search::any_node::{AnyNode, AnyOp, AnyRet, AnySpec, erase, restore};
use schism_simulator::catch_panic_text;
use schism_simulator::ending::find_violation;
use serde_json::Value;
use std::fmt;
use std::sync::Arc;

/// The keys from here on belong to the checker. Their operations are not in the history.
pub(super) const FIRST_OWN_KEY: u64 = 1_000_000;

/// An operation as clients take it.
pub(super) enum ClientOp {
    BuiltIn(Op),
    /// Removes the value of this key.
    Delete(u64),
    /// Its answer is a [`ClientRet::Own`]; see [`stream::to_result`].
    Stream(schism::spec::stream::Op),
    /// The request for a client command.
    Own(Value),
    /// It is not sent, because its client lacks the earlier answer with this placeholder.
    Incomplete(String),
}

/// The answer to a [`ClientOp`].
#[derive(Clone)]
pub(super) enum ClientRet {
    BuiltIn(Ret),
    Own(Value),
}

impl fmt::Display for ClientOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientOp::BuiltIn(op) => op.fmt(f),
            ClientOp::Delete(key) => kv_delete::Delete(*key).fmt(f),
            ClientOp::Stream(op) => op.fmt(f),
            ClientOp::Own(request) => request.fmt(f),
            ClientOp::Incomplete(placeholder) => write!(f, "an operation with {placeholder}"),
        }
    }
}

/// A request of the setup, and the word for it in an error: `write`.
pub(super) type SetUpRequest = (ClientOp, &'static str);

type PromisedProperty<S> = Arc<dyn Property<External<S>>>;

/// A trace, and the number of its nodes.
pub(super) type RunSoFar<'a> = (&'a Trace<AnyNode>, u32);

/// A specification whose operations clients can send.
pub(super) trait Workload: Spec {
    /// Writes an answer for a judge, if that is possible.
    const TO_RESULT: Option<fn(&Self::Ret) -> Value>;

    /// Changes a system for which a Rust test has chosen this workload.
    fn configure(system: Topology) -> Result<Topology, Error> {
        Ok(system)
    }

    /// The error message if the target file asks for another workload.
    fn mismatch(system: &Topology) -> Option<&'static str>;

    /// Creates an operation for a generated case.
    fn generate_for(system: &Topology, draws: &mut Draws, unique: u64) -> Self::Op;

    /// Creates an operation for a step `load`.
    fn load_for(system: &Topology, draws: &mut Draws, unique: u64) -> Self::Op;

    /// A write that must succeed after all faults have ended.
    fn probe_for(system: &Topology, unique: u64) -> Self::Op;

    /// See [`Spec::write_again`].
    fn write_again_for(_system: &Topology, op: &Self::Op, unique: u64) -> Vec<Self::Op> {
        Self::write_again(op, unique)
    }

    /// The operations that end a run, and show what is left of those that were `sent`.
    fn final_reads(system: &Topology, sent: &[Self::Op]) -> Vec<Self::Op>;

    /// The requests that must succeed before any fault. The history omits them, so they may change only keys that
    /// no schedule uses, such as `key`.
    fn set_up_requests(system: &Topology, key: u64) -> Vec<SetUpRequest>;

    /// A request that changes nothing, and that the same nodes answer as the final reads.
    fn service_read(system: &Topology) -> Option<ClientOp>;

    /// Adds the properties that check the `promise` of the target file.
    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>>;

    /// The property of [`Workload::add_checker`] that allows stale reads, if there is one.
    fn lag_tolerant_property(system: &Topology) -> Option<PromisedProperty<Self>> {
        lag_tolerant_model_property(system)
    }

    fn to_request(op: &Self::Op) -> ClientOp;

    /// `None` if this is no answer to the operation.
    fn from_answer(op: &Self::Op, answer: &ClientRet) -> Option<Self::Ret>;
}

/// The functions of a [`Workload`], without the types of its operations and answers.
pub(super) struct ErasedWorkload {
    mismatch: fn(&Topology) -> Option<&'static str>,
    pub generate: fn(&Topology, &mut Draws, u64) -> AnyOp,
    pub load: fn(&Topology, &mut Draws, u64) -> AnyOp,
    pub probe: fn(&Topology, u64) -> AnyOp,
    pub write_again: fn(&Topology, &AnyOp, u64) -> Vec<AnyOp>,
    /// Whether the specification says that equal data gives equal answers.
    pub is_deterministic: bool,
    pub lacks_write: fn(&History<AnySpec>, usize) -> bool,
    pub allows_stale_reads: fn(&Topology) -> bool,
    /// See [`find_violation`].
    pub judge_responses: fn(&Topology, RunSoFar<'_>, &History<AnySpec>) -> Option<Violation>,
    pub final_reads: fn(&Topology, &History<AnySpec>) -> Vec<AnyOp>,
    pub set_up_requests: fn(&Topology, u64) -> Vec<SetUpRequest>,
    pub service_read: fn(&Topology) -> Option<ClientOp>,
    pub to_request: fn(&AnyOp) -> ClientOp,
    pub from_answer: fn(&AnyOp, &ClientRet) -> Option<AnyRet>,
    pub parse: fn(&str) -> Result<AnyOp, String>,
}

impl ErasedWorkload {
    /// Fails if the target file asks for another workload.
    pub(super) fn verify(&self, system: &Topology) -> Result<(), Error> {
        (self.mismatch)(system).map_or(Ok(()), |text| Err(Error::new(text)))
    }

    pub(super) fn of<W: Workload>() -> &'static ErasedWorkload {
        &const {
            ErasedWorkload {
                mismatch: W::mismatch,
                generate: |system, draws, unique| {
                    (erase::<W>().op)(&W::generate_for(system, draws, unique))
                },
                load: |system, draws, unique| {
                    (erase::<W>().op)(&W::load_for(system, draws, unique))
                },
                probe: |system, unique| (erase::<W>().op)(&W::probe_for(system, unique)),
                write_again: |system, op, unique| {
                    let writes = W::write_again_for(system, &(restore::<W>().op)(op), unique);
                    writes.iter().map(erase::<W>().op).collect()
                },
                is_deterministic: W::HAS_MODEL && !W::NONDETERMINISTIC,
                lacks_write: |history, read| {
                    let restore = restore::<W>();
                    W::HAS_MODEL && lacks_write::<W>(&history.map(restore.op, restore.ret), read)
                },
                allows_stale_reads: |system| W::lag_tolerant_property(system).is_some(),
                judge_responses: |system, run, history| {
                    let mut property = W::lag_tolerant_property(system)?;
                    if system.clients.are_sticky {
                        property = with_sticky_sessions(property);
                    }
                    find_violation(&[property], run, &restore::<W>().history(history))
                },
                final_reads: |system, history| {
                    let sent = history.operations.iter().map(|it| (restore::<W>().op)(&it.op));
                    W::final_reads(system, &Vec::from_iter(sent))
                        .iter()
                        .map(erase::<W>().op)
                        .collect()
                },
                set_up_requests: W::set_up_requests,
                service_read: W::service_read,
                to_request: |op| W::to_request(&(restore::<W>().op)(op)),
                from_answer: |op, answer| {
                    W::from_answer(&(restore::<W>().op)(op), answer).as_ref().map(erase::<W>().ret)
                },
                parse: |text| match text.parse() {
                    Ok(op) => Ok((erase::<W>().op)(&op)),
                    Err(error) => {
                        Err(format!("the operation `{text}` cannot be read from its text: {error}"))
                    }
                },
            }
        }
    }
}

/// Extends `reads` by the [`Spec::read_back`] of each operation, without duplicates.
fn reads_of_writes<S: Spec>(mut reads: Vec<S::Op>, sent: &[S::Op]) -> Vec<S::Op> {
    for op in sent {
        reads.extend(S::read_back(op).filter(|read| !reads.contains(read)));
    }
    reads
}

/// The first final read of a run without operations, as it is sent outside of the history.
fn first_final_read<W: Workload>(system: &Topology) -> Option<ClientOp> {
    let read = W::final_reads(system, &[]).into_iter().next()?;
    Some(W::to_request(&W::fill_in(read, ClientId::PROBE, &History::default())))
}

/// Adds the property of a promise that needs only the sequential specification.
fn add_model_checker<S: Spec>(promise: Promise, check: Check<External<S>>) -> Check<External<S>> {
    match promise {
        Promise::Linearizable => check.linearizable(),
        Promise::Consistent(model) => check.consistent(model),
        Promise::KeepsWrites => check.keeps_writes(),
        // The flushes are actions, which the trace records.
        Promise::DurableAfterFlush => check.durable_after_flush(|_| false),
        Promise::Eventual => check.eventually_consistent(),
        // Only Jepsen's workloads and streams can have the last three.
        Promise::Recovers
        | Promise::Isolated { .. }
        | Promise::Invariants
        | Promise::Delivers(_) => check,
    }
}

/// The property of [`add_model_checker`] that allows stale reads. With a `judge`, the final reads also wait for
/// `keeps writes`, which needs no further process.
fn lag_tolerant_model_property<S: Spec>(system: &Topology) -> Option<PromisedProperty<S>> {
    Some(match system.claims.promise {
        Promise::Consistent(model) => Arc::new(Consistent::new(model)),
        Promise::Eventual => Arc::new(EventuallyConsistent::default()),
        Promise::DurableAfterFlush => return None,
        promise if promise.keeps_writes() || system.claims.judge.is_some() => {
            Arc::new(KeepsWrites::default())
        }
        _ => return None,
    })
}

/// Whether the writes of a history are linearizable, but not together with this read. It is `false` if a short search
/// cannot tell.
fn lacks_write<S: Spec>(history: &History<S>, read: usize) -> bool {
    const BUDGET: u64 = 1 << 12;
    let part = S::part(&history.operations[read].op);
    let is_related = |op: &S::Op| part.zip(S::part(op)).is_none_or(|(one, other)| one == other);
    let writes =
        history.operations[..read].iter().filter(|it| !S::is_read(&it.op) && is_related(&it.op));
    let operations = writes.chain([&history.operations[read]]).cloned().collect();
    let mut history = History { operations };
    let search = || {
        let is_refuted = matches!(linearizability::check(&history, BUDGET), Finding::Refuted(_));
        history.operations.pop();
        is_refuted && linearizability::check(&history, BUDGET) == Finding::Linearizable
    };
    // The properties report a specification that panics.
    catch_panic_text(search).unwrap_or(false)
}
