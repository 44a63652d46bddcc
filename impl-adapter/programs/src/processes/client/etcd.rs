//! A client of etcd's JSON interface. Keys and values are in Base64 there, and fields with the value
//! zero are left out.
//!
//! An operation other than put and get reads its keys at one revision, and then writes in a
//! transaction that succeeds only if none of them has changed. Such a transaction has no effect if etcd applies it a
//! second time. So a counter beside put and get is the `version` of its key, which each put increments.

use super::http::{HttpClient, describe};
use super::{
    Leadership, Login, RequestError, Result, Shared, format_value, key_name, parse_list,
    parse_number, transcript, unexpected, unsupported,
};
use crate::processes::system::EtcdOptions;
use crate::{Task, lock};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use schism::Spec;
use schism::spec::workload::{ACCOUNTS, AnyWorkload, Op, Ret, State};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;

use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Each of these fields occurs only in the answers to one kind of request.
const OWN_FIELDS: [(&str, &str); 5] = [
    ("kvs", "/v3/kv/range"),
    ("count", "/v3/kv/range"),
    ("deleted", "/v3/kv/deleterange"),
    ("succeeded", "/v3/kv/txn"),
    ("responses", "/v3/kv/txn"),
];

#[derive(Clone)]
pub(super) struct Connection {
    http: HttpClient,
    options: EtcdOptions,
}

impl Connection {
    pub(super) async fn open(
        address: SocketAddr,
        options: EtcdOptions,
        login: &Login,
    ) -> Result<Connection> {
        let mut connection =
            Connection { http: HttpClient::new(address, login.headers.clone()), options };
        if let Some(password) = &login.password {
            let request =
                json!({ "name": login.user.as_deref().unwrap_or("root"), "password": password });
            let answer =
                transcript::leave_out(connection.call("/v3/auth/authenticate", &request)).await?;
            connection.http.authorize(answer["token"].as_str().unwrap_or_default())?;
        }
        Ok(connection)
    }

    pub(super) async fn execute(&self, op: &Op, shared: &Shared) -> Result<Ret> {
        let counts_versions = shared.system.load.workload.is_none();
        match (op, self.options.lease) {
            (Op::Add(key, 1), _) if counts_versions => {
                self.call("/v3/kv/put", &put(*key, "1", "0")).await.map(|_| Ret::Done)
            }
            (Op::Count(key), _) if counts_versions => {
                let answer = self.call("/v3/kv/range", &self.range(*key)).await?;
                if stored_bytes(&answer)?.is_none() {
                    return Ok(Ret::Value(None));
                }
                let version = answer["kvs"][0]["version"].as_str().and_then(|it| it.parse().ok());
                Ok(Ret::Value(Some(version.ok_or_else(|| unexpected(answer.to_string()))?)))
            }
            (Op::Put(key, value), _) => {
                self.call("/v3/kv/put", &put(*key, &format_value(*value), "0")).await?;
                Ok(Ret::Done)
            }
            (Op::Get(key), _) => {
                let answer = self.call("/v3/kv/range", &self.range(*key)).await?;
                Ok(Ret::Value(stored_bytes(&answer)?.map(parse_number).transpose()?))
            }
            (Op::Acquire(_), Some(time)) => {
                let answer = self.call("/v3/lease/grant", &json!({ "TTL": time.as_secs() })).await;
                let answer = answer.map_err(RequestError::before_effect)?;
                let lease = answer["ID"].as_str().ok_or_else(|| unexpected(answer.to_string()))?;
                let result = self.transact(op, lease).await?;
                if result == Ret::Flag(true) {
                    lock(&shared.renewals)
                        .push(Task::spawn(self.clone().renew(lease.to_owned(), time)));
                }
                Ok(result)
            }
            _ => self.transact(op, "0").await,
        }
    }

    pub(super) async fn delete(&self, key: u64) -> Result<()> {
        self.call("/v3/kv/deleterange", &json!({ "key": encode(key) })).await.map(drop)
    }

    /// Renews a lease at this node, three times within its duration.
    async fn renew(self, lease: String, time: Duration) {
        let request = json!({ "ID": lease });
        loop {
            let renewal = timeout(time / 3, self.call("/v3/lease/keepalive", &request));
            // Ignore errors: a lease that cannot be renewed is meant to run out.
            let _ = tokio::join!(renewal, sleep(time / 3));
        }
    }

    /// Runs an operation until no other one interferes. The lease "0" means none.
    async fn transact(&self, op: &Op, lease: &str) -> Result<Ret> {
        let keys = keys_of(op)?;
        loop {
            let (before, guards) = self.read(&keys).await.map_err(RequestError::before_effect)?;
            let mut after = before.clone();
            let result = AnyWorkload::apply(&mut after, op);
            let write = |key: &u64| match after.get(key) {
                Some(values) => json!({ "request_put": put(*key, &format_list(values), lease) }),
                None => json!({ "request_delete_range": { "key": encode(*key) } }),
            };
            let changed = keys.iter().filter(|key| before.get(key) != after.get(key));
            let writes: Vec<Value> = changed.map(write).collect();
            let request = json!({ "compare": guards, "success": writes });
            if writes.is_empty() {
                return Ok(result);
            }
            let answer = self.call("/v3/kv/txn", &request).await?;
            match answer["succeeded"] {
                Value::Bool(true) => return Ok(result),
                Value::Bool(false) | Value::Null => {}
                // Another attempt could apply the operation twice.
                _ => return Err(unexpected(answer.to_string())),
            }
        }
    }

    /// Reads keys at one revision. Also returns comparisons that hold while the keys are unchanged.
    async fn read(&self, keys: &BTreeSet<u64>) -> Result<(State, Vec<Value>)> {
        let ranges: Vec<Value> =
            keys.iter().map(|key| json!({ "request_range": self.range(*key) })).collect();
        let answer = self.call("/v3/kv/txn", &json!({ "success": ranges })).await?;
        let (mut snapshot, mut guards) = (State::new(), Vec::new());
        for (index, key) in keys.iter().enumerate() {
            let range = answer["responses"][index].get("response_range");
            let range = range.ok_or_else(|| unexpected(answer.to_string()))?;
            let revision = range["kvs"][0]["mod_revision"].as_str().unwrap_or("0");
            guards.push(json!({ "key": encode(*key), "target": "MOD", "mod_revision": revision }));
            if let Some(bytes) = stored_bytes(range)? {
                snapshot.insert(*key, parse_list(bytes)?);
            }
        }
        Ok((snapshot, guards))
    }

    fn range(&self, key: u64) -> Value {
        json!({ "key": encode(key), "serializable": self.options.is_serializable })
    }

    /// The ids of this node and of the leader that it follows.
    pub(super) async fn leadership(&self) -> Result<Leadership> {
        let status = self.call("/v3/maintenance/status", &json!({})).await?;
        let id = |value: &Value| value.as_str().map(str::to_owned);
        Ok(Leadership { node: id(&status["header"]["member_id"]), leader: id(&status["leader"]) })
    }

    async fn call(&self, path: &str, request: &Value) -> Result<Value> {
        let response = self.http.send(Method::POST, path, request.to_string()).await?;
        let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let is_foreign =
            |(field, owner): &(&str, &str)| *owner != path && !answer[*field].is_null();
        match answer["code"].as_u64() {
            // The codes of gRPC for an invalid argument, a missing permission and a missing login.
            Some(3 | 7 | 16) => Err(RequestError::Denied(describe(&response))),
            _ if !response.status().is_success() => Err(RequestError::Unknown(describe(&response))),
            _ if OWN_FIELDS.iter().any(is_foreign) => Err(unexpected(response.body())),
            _ if answer.get("header").or(answer.get("result")).is_some() => Ok(answer),
            _ => Err(unexpected(response.body())),
        }
    }
}

fn encode(key: u64) -> String {
    STANDARD.encode(key_name(key))
}

fn format_list(values: &[i64]) -> String {
    values.iter().map(i64::to_string).collect::<Vec<String>>().join(" ")
}

fn put(key: u64, text: &str, lease: &str) -> Value {
    json!({ "key": encode(key), "value": STANDARD.encode(text), "lease": lease })
}

/// The value in the answer to a range request, if the key exists.
fn stored_bytes(range: &Value) -> Result<Option<Vec<u8>>> {
    if !matches!(range["kvs"], Value::Null | Value::Array(_)) {
        return Err(unexpected(range.to_string()));
    }
    let value = range["kvs"].get(0).map(|entry| entry["value"].as_str().unwrap_or_default());
    value.map(|value| STANDARD.decode(value).map_err(|_| unexpected(value))).transpose()
}

/// The keys of [`State`] that an operation reads or changes.
fn keys_of(op: &Op) -> Result<BTreeSet<u64>> {
    Ok(match op {
        Op::Txn(accesses) => accesses.iter().map(|access| access.key()).collect(),
        Op::Transfer { from, to, .. } => [*from, *to].into(),
        Op::Balances => (0..ACCOUNTS).collect(),
        Op::Acquire(_) | Op::Release(_) => [0].into(),
        _ => [AnyWorkload::part(op).ok_or_else(|| unsupported(op))?].into(),
    })
}
