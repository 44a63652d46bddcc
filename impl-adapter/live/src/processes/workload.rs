//! Connects the specifications that running systems are checked against with the requests of clients.

use super::system::System;
use schism::Spec;
use schism::spec::kv::{self, PutGet};
use schism::spec::workload::{Op, Ret};

/// A specification whose operations clients can send.
pub(super) trait Workload: Spec {
    /// A write that a healthy cluster of this system acknowledges.
    fn probe_for(system: &System, unique: u64) -> Self::Op;

    fn to_request(op: &Self::Op) -> Op;

    fn from_answer(answer: Ret) -> Self::Ret;
}

impl Workload for PutGet {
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
