//! The workload `stream`, for message brokers.

use super::{ClientOp, ClientRet, FIRST_OWN_KEY, SetUpRequest, Workload};
use crate::processes::system::{ClientKind, Promise, Topology};
use schism::Spec;
use schism::check::Check;
use schism::internal::External;
use schism::seed::Draws;
use schism::spec::stream::{Answer, KEYS, Message, Op, Stream};
use serde_json::{Value, json};

/// No client sends to this stream, so a poll of it changes nothing.
const EMPTY_KEY: u64 = 2 * FIRST_OWN_KEY + 1;

/// The form in which judges get a response, and in which clients pass it on.
pub(in crate::processes) fn to_result(answer: &Answer) -> Value {
    let message = |it: &Message| json!({ "offset": it.offset, "value": it.value, "redelivered": it.is_redelivered });
    match answer {
        Answer::Offset(offset) => json!(offset),
        Answer::Messages(messages) => messages.iter().map(message).collect(),
        Answer::Done => Value::Null,
    }
}

impl Workload for Stream {
    const TO_RESULT: Option<fn(&Answer) -> Value> = Some(to_result);

    fn mismatch(system: &Topology) -> Option<&'static str> {
        (!system.load.has_streams)
            .then_some("`Stream` needs `workload = \"stream\"` in the target file")
    }

    fn generate_for(_: &Topology, draws: &mut Draws, unique: u64) -> Op {
        Self::generate(draws, unique)
    }

    fn load_for(_: &Topology, draws: &mut Draws, unique: u64) -> Op {
        Self::generate_background(draws, unique)
    }

    fn probe_for(_: &Topology, unique: u64) -> Op {
        Self::probe(unique)
    }

    fn final_reads(_: &Topology, _: &[Op]) -> Vec<Op> {
        Vec::new()
    }

    fn set_up_requests(system: &Topology, key: u64) -> Vec<SetUpRequest> {
        let poll = |key| (ClientOp::Stream(Op::Poll(key)), "poll");
        let send = (ClientOp::Stream(Op::Send(key, 1)), "send");
        match system.clients.kind {
            // These polls create the consumers, and wait for their elections. All keys share the files of one stream,
            // which would never become empty after a send.
            ClientKind::Nats(_) if key == FIRST_OWN_KEY => {
                KEYS.into_iter().chain([EMPTY_KEY]).map(poll).collect()
            }
            _ => vec![send, poll(key)],
        }
    }

    fn service_read(_: &Topology) -> Option<ClientOp> {
        Some(ClientOp::Stream(Op::Poll(EMPTY_KEY)))
    }

    fn add_checker(system: &Topology, check: Check<External<Self>>) -> Check<External<Self>> {
        match system.claims.promise {
            Promise::Delivers(delivery) => check.delivers(delivery),
            _ => check,
        }
    }

    fn to_request(op: &Op) -> ClientOp {
        ClientOp::Stream(op.clone())
    }

    fn from_answer(op: &Op, answer: &ClientRet) -> Option<Answer> {
        let ClientRet::Own(result) = answer else { return None };
        let message = |item: &Value| {
            let mut message = Message::new(item["offset"].as_u64()?, item["value"].as_u64()?);
            message.is_redelivered = item["redelivered"] == true;
            Some(message)
        };
        Some(match op {
            Op::Send(..) => Answer::Offset(result.as_u64()?),
            Op::Poll(_) => {
                Answer::Messages(result.as_array()?.iter().map(message).collect::<Option<_>>()?)
            }
            Op::Ack(..) => Answer::Done,
        })
    }
}
