//! The workload `stream` on Redis 7.0 or later. Each key is a stream with one consumer group.

use super::{Connection, Frame};
use crate::processes::client::consumer::{BATCH, to_message};
use crate::processes::client::{RequestError, Result, format_value, unexpected};
use schism::spec::stream::{Answer, Message, Op};
use std::time::Duration;

/// The name of each group, and of its only consumer.
const GROUP: &str = "schism";

impl Connection {
    pub(in crate::processes::client) async fn execute_on_stream(
        &mut self,
        op: &Op,
        timeout: Duration,
    ) -> Result<Answer> {
        let key = format!("{}stream:k{}", self.tag(), op.key());
        let answer = match op {
            Op::Send(_, value) => {
                // With a fixed first part, the second part of an id counts the entries.
                let arguments = format!("{key} 0-* value {}", format_value(value.cast_signed()));
                Answer::Offset(to_offset(&self.call(&["XADD"], &arguments).await?)?)
            }
            Op::Poll(_) => Answer::Messages(self.poll(&key).await?),
            Op::Ack(_, offsets) => {
                let ids = Vec::from_iter(offsets.iter().map(|offset| format!("0-{offset}")));
                let reply = self.call(&["XACK", &key, GROUP], &ids.join(" ")).await?;
                let count = reply.number()?.ok_or_else(|| unexpected("nil"))?;
                // The others were acknowledged before, or this server does not know of their delivery.
                if usize::try_from(count) != Ok(ids.len()) {
                    let text = format!("`XACK` found {count} of {} entries pending", ids.len());
                    return Err(RequestError::Unconfirmed(text));
                }
                Answer::Done
            }
        };
        self.wait_for_replicas(timeout).await?;
        Ok(answer)
    }

    /// Redis redelivers only on request, so this claims the pending entries before it reads new ones.
    async fn poll(&mut self, key: &str) -> Result<Vec<Message>> {
        // With an idle time of 0, the server's clock does not matter.
        let claim = format!("{key} {GROUP} {GROUP} 0 0-0 COUNT {BATCH}");
        let mut messages = match self.call(&["XAUTOCLAIM"], &claim).await {
            Ok(reply) => to_messages(&reply, true)?,
            Err(RequestError::Unknown(error)) if error.starts_with("NOGROUP") => {
                match self.call(&["XGROUP", "CREATE", key, GROUP], "0 MKSTREAM").await {
                    Err(RequestError::Unknown(error)) if error.starts_with("BUSYGROUP") => {}
                    created => drop(created?),
                }
                Vec::new()
            }
            Err(error) => return Err(error),
        };
        let read = format!("GROUP {GROUP} {GROUP} COUNT {BATCH} STREAMS {key} >");
        let reply = self.call(&["XREADGROUP"], &read).await?;
        if !matches!(reply, Frame::Nil) {
            for stream in reply.items()? {
                messages.extend(to_messages(stream, false)?);
            }
        }
        Ok(messages)
    }
}

fn to_offset(id: &Frame) -> Result<u64> {
    let Frame::Bytes(id) = id else { return Err(unexpected("no id of an entry")) };
    let offset = str::from_utf8(id).ok().and_then(|id| id.strip_prefix("0-")?.parse().ok());
    offset.ok_or_else(|| unexpected(id))
}

/// Reads an array whose second item is a list of entries.
fn to_messages(reply: &Frame, is_redelivered: bool) -> Result<Vec<Message>> {
    let entries = reply.items()?.get(1).ok_or_else(|| unexpected("no entries"))?;
    let message = |entry: &Frame| {
        let [id, fields] = entry.items()? else { return Err(unexpected("no entry")) };
        let [_, Frame::Bytes(value)] = fields.items()? else { return Err(unexpected("no value")) };
        to_message(to_offset(id)?, value, is_redelivered)
    };
    entries.items()?.iter().map(message).collect()
}
