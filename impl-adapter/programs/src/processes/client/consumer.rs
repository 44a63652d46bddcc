//! The state that the clients of the workload `stream` share, and the workload's protocol for client commands.

use super::{RequestError, Result, excerpt, format_value, key_name, parse_number};
use schism::spec::stream::{Answer, Message, Op};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

/// The number of new messages for which a built-in client asks in one poll.
pub(super) const BATCH: usize = 8;

/// The consumer groups of one cluster.
#[derive(Default)]
pub(super) struct Consumers(Mutex<ConsumerState>);

#[derive(Default)]
pub(super) struct ConsumerState {
    /// The keys whose consumers the client of NATS has created.
    pub created: BTreeSet<u64>,
    /// The broker's handle for the last delivery of each key and offset. Any client can acknowledge with it.
    pub receipts: BTreeMap<(u64, u64), Value>,
}

impl Consumers {
    pub(super) fn lock(&self) -> MutexGuard<'_, ConsumerState> {
        crate::lock(&self.0)
    }

    /// The receipt of each offset, if all have one.
    pub(super) fn receipts(&self, key: u64, offsets: &[u64]) -> Option<Vec<Value>> {
        let state = self.lock();
        offsets.iter().map(|offset| state.receipts.get(&(key, *offset)).cloned()).collect()
    }

    /// The request for a client command.
    pub(super) fn request(&self, op: &Op) -> Value {
        let mut request = to_json(op);
        if let Op::Ack(key, offsets) = op
            && let Some(receipts) = self.receipts(*key, offsets)
        {
            request["receipts"] = receipts.into();
        }
        request
    }

    /// Reads the result of a client command, and keeps its receipts.
    pub(super) fn read_result(&self, op: &Op, result: &Value) -> Result<Answer> {
        let invalid = || {
            let expected = match op {
                Op::Send(..) => "the offset, such as 5",
                Op::Poll(_) => r#"an array such as [{"offset":5,"value":81}]"#,
                Op::Ack(..) => "null",
            };
            let result = excerpt(result.to_string());
            RequestError::Protocol(format!(
                "the client's result is `{result}`; expected {expected}"
            ))
        };
        let offset = |value| digits(value).and_then(|text| text.parse().ok()).ok_or_else(invalid);
        match (op, result) {
            (Op::Send(..), _) => offset(result).map(Answer::Offset),
            (Op::Poll(_), Value::Null) => Ok(Answer::Messages(Vec::new())),
            (Op::Poll(key), Value::Array(items)) => {
                let mut messages = Vec::new();
                for item in items {
                    let value = digits(&item["value"]).ok_or_else(invalid)?;
                    let at = offset(&item["offset"])?;
                    messages.push(to_message(at, value, item["redelivered"] == true)?);
                    self.lock()
                        .receipts
                        .extend(item.get("receipt").map(|it| ((*key, at), it.clone())));
                }
                Ok(Answer::Messages(messages))
            }
            (Op::Poll(_), _) | (Op::Ack(..), Value::Bool(false)) => Err(invalid()),
            (Op::Ack(..), _) => Ok(Answer::Done),
        }
    }
}

/// Drivers return a number as `3`, `3.0` or `"3"`.
fn digits(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string().trim_end_matches(".0").to_owned()),
        _ => None,
    }
}

pub(super) fn to_json(op: &Op) -> Value {
    let key = key_name(op.key());
    match op {
        Op::Send(_, value) => {
            let padded = format_value(value.cast_signed());
            let value =
                if padded.contains(':') { json!(padded) } else { json!(value.cast_signed()) };
            json!({ "op": "send", "key": key, "value": value })
        }
        Op::Poll(_) => json!({ "op": "poll", "key": key }),
        Op::Ack(_, offsets) => json!({ "op": "ack", "key": key, "offsets": offsets }),
    }
}

pub(super) fn to_message(
    offset: u64,
    body: impl AsRef<[u8]>,
    is_redelivered: bool,
) -> Result<Message> {
    let mut message = Message::new(offset, parse_number(body)?.cast_unsigned());
    message.is_redelivered = is_redelivered;
    Ok(message)
}
