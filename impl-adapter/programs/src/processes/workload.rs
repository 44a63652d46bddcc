//! Connects the specifications that running systems are checked against with the requests of clients.

use super::system::System;
use schism::Spec;
use schism::seed::Draws;
use schism::spec::kv::{self, PutGet};
use schism::spec::workload::{AnyWorkload, Op, Ret, Workload as Kind};

/// A specification whose operations clients can send.
pub(super) trait Workload: Spec {
    /// Whether it has the operations of the workloads that a target file can name.
    const IS_NAMED: bool;

    /// A write that a healthy cluster of this system acknowledges.
    fn probe_for(system: &System, unique: u64) -> Self::Op;

    /// Creates an operation of the system's workload, which only its file names.
    fn generate_for(_: &System, draws: &mut Draws, unique: u64) -> Self::Op {
        Self::generate(draws, unique)
    }

    fn to_request(op: &Self::Op) -> Op;

    fn from_answer(answer: Ret) -> Self::Ret;
}

impl Workload for PutGet {
    const IS_NAMED: bool = false;

    fn probe_for(_: &System, unique: u64) -> kv::Op {
        kv::Put(0, unique)
    }

    fn to_request(op: &kv::Op) -> Op {
        match *op {
            kv::Put(key, value) => Op::Put(key, value.cast_signed()),
            kv::Get(key) => Op::Get(key),
        }
    }

    fn from_answer(answer: Ret) -> kv::Answer {
        match answer {
            Ret::Value(value) => kv::Answer(value.map(i64::cast_unsigned)),
            _ => kv::Answer(None),
        }
    }
}

impl Workload for AnyWorkload {
    const IS_NAMED: bool = true;

    fn probe_for(system: &System, unique: u64) -> Op {
        system.workload.unwrap_or(Kind::Cas).probe(unique)
    }

    fn generate_for(system: &System, draws: &mut Draws, unique: u64) -> Op {
        system.workload.unwrap_or(Kind::Cas).generate(draws, unique)
    }

    fn to_request(op: &Op) -> Op {
        op.clone()
    }

    fn from_answer(answer: Ret) -> Ret {
        answer
    }
}
