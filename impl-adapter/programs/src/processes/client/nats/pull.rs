//! The workload `stream` on JetStream. Each key is a subject with a durable pull consumer, and a message's offset is its
//! sequence number in the stream. Checked against `server/consumer.go` of NATS 2.9.10.

use super::Connection;
use crate::processes::client::consumer::{BATCH, Consumers, to_message};
use crate::processes::client::{RequestError, Result, unexpected};
use schism::spec::stream::{Answer, Message, Op};
use serde_json::json;
use tokio::io::AsyncWriteExt;

/// The time after which the server redelivers a message, in nanoseconds.
const ACK_WAIT: u64 = 1_000_000_000;

impl Connection {
    pub(in crate::processes::client) async fn execute_on_stream(
        &mut self,
        op: &Op,
        consumers: &Consumers,
    ) -> Result<Answer> {
        match op {
            Op::Send(key, value) => self.store(*key, value.cast_signed()).await.map(Answer::Offset),
            Op::Poll(key) => {
                // A consumer that the cluster has lost must stay lost.
                if !consumers.lock().created.contains(key) {
                    self.create_consumer(*key).await?;
                    consumers.lock().created.insert(*key);
                }
                let mut messages = Vec::new();
                while messages.len() < BATCH
                    && let Some((message, receipt)) = self.pull(*key).await?
                {
                    consumers.lock().receipts.insert((*key, message.offset), receipt.into());
                    messages.push(message);
                }
                Ok(Answer::Messages(messages))
            }
            Op::Ack(key, offsets) => {
                let missing = || RequestError::Refused("no poll returned the offset".to_owned());
                for receipt in consumers.receipts(*key, offsets).ok_or_else(missing)? {
                    let confirmation =
                        self.request(receipt.as_str().unwrap_or_default(), "+ACK").await?;
                    confirmation.ok_or_else(|| unexpected("404"))?;
                }
                Ok(Answer::Done)
            }
        }
    }

    async fn create_consumer(&mut self, key: u64) -> Result<()> {
        let name = self.stream_of(key);
        let config = json!({
            "durable_name": format!("k{key}"),
            "filter_subject": format!("{name}.k{key}"),
            "ack_policy": "explicit",
            "ack_wait": ACK_WAIT,
        });
        let request = json!({ "stream_name": name, "config": config }).to_string();
        self.call(&format!("$JS.API.CONSUMER.DURABLE.CREATE.{name}.k{key}"), &request)
            .await
            .map(drop)
    }

    /// Fetches one message, with the subject that acknowledges it.
    async fn pull(&mut self, key: u64) -> Result<Option<(Message, String)>> {
        // A delivery keeps its original subject, so only a new subscription tells it from a late one.
        self.requests += 1;
        let id = (self.requests + 1).to_string();
        let inbox = format!("{}.pull.{id}", self.inbox);
        self.stream.write_all(format!("SUB {inbox} {id}\r\nUNSUB {id} 1\r\n").as_bytes()).await?;
        let subject = format!("$JS.API.CONSUMER.MSG.NEXT.{}.k{key}", self.stream_of(key));
        self.publish(&subject, &inbox, r#"{"batch":1,"no_wait":true}"#).await?;
        let response = match self.receive(|_, subscription| subscription == id).await {
            // The requests of other clients take all messages that are left.
            Err(RequestError::Unknown(status)) if status.starts_with("408") => None,
            response => response?,
        };
        let Some((body, receipt)) = response else { return Ok(None) };
        let (deliveries, offset) = parse_receipt(&receipt).ok_or_else(|| unexpected(&receipt))?;
        Ok(Some((to_message(offset, body, deliveries > 1)?, receipt)))
    }
}

/// Reads the number of deliveries and the offset from `$JS.ACK.stream.consumer.deliveries.offset.sequence.time.pending`.
/// The longer form has a domain and an account before the stream.
fn parse_receipt(subject: &str) -> Option<(u64, u64)> {
    let tokens = Vec::from_iter(subject.strip_prefix("$JS.ACK.")?.split('.'));
    let ([_, _, deliveries, offset, _, _, _] | [_, _, _, _, deliveries, offset, _, _, _, ..]) =
        tokens[..]
    else {
        return None;
    };
    deliveries.parse().ok().zip(offset.parse().ok())
}
