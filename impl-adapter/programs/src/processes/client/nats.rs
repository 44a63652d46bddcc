//! A client of NATS JetStream. It uses a stream as NATS' key-value store does: each key is a subject,
//! and its value is the last message. The first connection to a cluster creates the stream.
//! For the workload `stream`, a subject keeps all its messages.

mod pull;

use super::{
    Leadership, RequestError, Result, Shared, excerpt, format_value, open_stream, parse_number,
    read_line, read_payload, transcript, unexpected, unsupported,
};
use crate::processes::system::NatsOptions;
use crate::random_secret;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use schism::spec::workload::{Op, Ret};
use serde_json::{Value, json};
use std::net::SocketAddr;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// The largest number of replicas that JetStream allows.
const REPLICAS_MAX: usize = 5;
/// JetStream's error code for a subject without a message.
const NO_MESSAGE: u64 = 10_037;

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    server_name: Option<String>,
    options: NatsOptions,
    /// The prefix of the subjects at which answers arrive.
    inbox: String,
    requests: u64,
}

impl Connection {
    pub(super) async fn open(
        address: SocketAddr,
        options: NatsOptions,
        shared: &Shared,
    ) -> Result<Connection> {
        let mut stream = BufReader::new(open_stream(address).await?);
        let greeting = read_line(&mut stream).await?;
        let info = greeting.strip_prefix("INFO ").and_then(|info| serde_json::from_str(info).ok());
        let info: Value = info.ok_or_else(|| unexpected(&greeting))?;
        let mut connect = json!({ "verbose": false, "headers": true, "no_responders": true });
        let login = &shared.system.clients.login;
        connect["user"] = json!(login.user);
        connect[if login.user.is_some() { "pass" } else { "auth_token" }] = json!(login.password);
        let inbox = format!("_INBOX.{:x}", random_secret());
        stream.write_all(format!("CONNECT {connect}\r\nSUB {inbox}.* 1\r\n").as_bytes()).await?;
        let server_name = info["server_name"].as_str().map(str::to_owned);
        let mut connection = Connection { stream, server_name, options, inbox, requests: 0 };
        shared.stream.get_or_try_init(|| connection.create_streams(shared)).await?;
        Ok(connection)
    }

    /// The name of the stream that holds a key.
    fn stream_of(&self, key: u64) -> String {
        match key % self.options.streams {
            0 => "schism".to_owned(),
            index => format!("schism{index}"),
        }
    }

    async fn create_streams(&mut self, shared: &Shared) -> Result<()> {
        for key in 0..self.options.streams {
            self.create_stream(&self.stream_of(key), shared).await?;
        }
        Ok(())
    }

    async fn create_stream(&mut self, name: &str, shared: &Shared) -> Result<()> {
        let nodes = (0..shared.endpoints.len()).map(schism::NodeId::from_index);
        let servers = nodes.filter(|node| shared.system.runs_server(*node)).count();
        let mut config = json!({
            "name": name,
            "subjects": [format!("{name}.*")],
            "num_replicas": servers.min(REPLICAS_MAX),
            "storage": "file",
            "allow_direct": self.options.is_direct,
            "max_msgs_per_subject": if shared.system.load.has_streams { -1 } else { 1 },
        });
        if self.options.is_work_queue {
            config["retention"] = json!("workqueue");
        }
        self.call(&format!("$JS.API.STREAM.CREATE.{name}"), &config.to_string()).await.map(|_| ())
    }

    pub(super) async fn execute(&mut self, op: &Op) -> Result<Ret> {
        match op {
            Op::Put(key, value) => self.store(*key, *value).await.map(|_| Ret::Done),
            Op::Get(key) if self.options.is_direct => {
                let name = self.stream_of(*key);
                let value =
                    self.request(&format!("$JS.API.DIRECT.GET.{name}.{name}.k{key}"), "").await?;
                Ok(Ret::Value(value.map(parse_number).transpose()?))
            }
            Op::Get(key) => {
                let name = self.stream_of(*key);
                let request = json!({ "last_by_subj": format!("{name}.k{key}") }).to_string();
                let answer = self.call(&format!("$JS.API.STREAM.MSG.GET.{name}"), &request).await?;
                if answer["error"]["err_code"] == NO_MESSAGE {
                    return Ok(Ret::Value(None));
                }
                let message =
                    answer.get("message").ok_or_else(|| unexpected(answer.to_string()))?;
                let data = message["data"].as_str().unwrap_or_default();
                Ok(Ret::Value(Some(parse_number(
                    STANDARD.decode(data).map_err(|_| unexpected(data))?,
                )?)))
            }
            _ => Err(unsupported(op)),
        }
    }

    /// Appends a message, and returns its sequence number in the stream.
    async fn store(&mut self, key: u64, value: i64) -> Result<u64> {
        let name = self.stream_of(key);
        let answer = self.call(&format!("{name}.k{key}"), &format_value(value)).await?;
        answer["seq"].as_u64().ok_or_else(|| unexpected(answer.to_string()))
    }

    /// Purges the subject. A marker for a deleted key would only be one more message.
    pub(super) async fn delete(&mut self, key: u64) -> Result<()> {
        let name = self.stream_of(key);
        let request = json!({ "filter": format!("{name}.k{key}") }).to_string();
        let answer = self.call(&format!("$JS.API.STREAM.PURGE.{name}"), &request).await?;
        if answer["success"] == true { Ok(()) } else { Err(unexpected(answer.to_string())) }
    }

    /// The names of this server and of the first stream's leader.
    pub(super) async fn leadership(&mut self) -> Result<Leadership> {
        let info = self.call("$JS.API.STREAM.INFO.schism", "").await?;
        let node = self.server_name.clone();
        let has_replicas = info["config"]["num_replicas"].as_u64().is_some_and(|count| count > 1);
        let leader = match info.get("cluster") {
            // A server that has not started its part of the stream's group names itself, and no replicas.
            Some(cluster) if has_replicas && cluster.get("replicas").is_none() => None,
            Some(cluster) => cluster["leader"].as_str().map(str::to_owned),
            None => node.clone(),
        };
        Ok(Leadership { node, leader })
    }

    /// Sends a request whose answer is JSON.
    async fn call(&mut self, subject: &str, body: &str) -> Result<Value> {
        let payload = self.request(subject, body).await?.unwrap_or_default();
        let answer: Value = serde_json::from_slice(&payload).map_err(|_| unexpected(&payload))?;
        match answer.get("error") {
            Some(error) if error["err_code"] != NO_MESSAGE => {
                Err(RequestError::Unknown(excerpt(error.to_string())))
            }
            _ => Ok(answer),
        }
    }

    /// Sends a request, and returns the payload of its first answer; `None` for the status 404.
    async fn request(&mut self, subject: &str, body: &str) -> Result<Option<Vec<u8>>> {
        self.requests += 1;
        let inbox = format!("{}.{}", self.inbox, self.requests);
        self.publish(subject, &inbox, body).await?;
        Ok(self.receive(|subject, _| subject == inbox).await?.map(|(payload, _)| payload))
    }

    async fn publish(&mut self, subject: &str, inbox: &str, body: &str) -> Result<()> {
        transcript::sent(format!("PUB {subject} {body}"));
        let request = format!("PUB {subject} {inbox} {}\r\n{body}\r\n", body.len());
        Ok(self.stream.write_all(request.as_bytes()).await?)
    }

    /// Returns the payload and the reply subject of the next message whose subject and subscription are wanted; `None`
    /// for the status 404.
    async fn receive(
        &mut self,
        is_wanted: impl Fn(&str, &str) -> bool,
    ) -> Result<Option<(Vec<u8>, String)>> {
        loop {
            let line = read_line(&mut self.stream).await?;
            let words: Vec<&str> = line.split_whitespace().collect();
            let (subject, id, reply, header_length, length) = match words[..] {
                ["MSG", subject, id, ref reply @ .., length] => (subject, id, reply, "0", length),
                ["HMSG", subject, id, ref reply @ .., header_length, length] => {
                    (subject, id, reply, header_length, length)
                }
                ["PING"] => {
                    self.stream.write_all(b"PONG\r\n").await?;
                    continue;
                }
                ["INFO" | "PONG" | "+OK", ..] => continue,
                ["-ERR", "'Authorization", ..] => return Err(RequestError::Denied(excerpt(&line))),
                ["-ERR", ..] => return Err(RequestError::Disconnected(excerpt(&line))),
                _ => return Err(unexpected(&line)),
            };
            let message = read_payload(&mut self.stream, length).await?;
            if !is_wanted(subject, id) {
                continue;
            }
            transcript::received(&message);
            let parts = header_length.parse().ok().and_then(|at| message.split_at_checked(at));
            let (headers, payload) = parts.ok_or_else(|| unexpected(&line))?;
            return match headers.strip_prefix(b"NATS/1.0 ") {
                None => Ok(Some((payload.to_vec(), reply.concat()))),
                Some([b'4', b'0', b'4', ..]) => Ok(None),
                Some([b'5', b'0', b'3', ..]) => {
                    Err(RequestError::Unknown("503 no responders".to_owned()))
                }
                Some(status) => Err(RequestError::Unknown(excerpt(status))),
            };
        }
    }
}
