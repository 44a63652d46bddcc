//! Test commands for the store. They run one at a time, and share their history through a file.

use crate::client::send;
use crate::judge::{Operation, check};
use crate::replica::{Access, NODES, Request, Response};
use std::collections::BTreeSet;
use std::time::Duration;
use std::{env, fs};

/// This is on the simulated machine of the clients.
const HISTORY: &str = "/tmp/history.json";
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const RETRIES: u32 = 12;

fn load() -> Vec<Operation> {
    serde_json::from_slice(&fs::read(HISTORY).unwrap_or_default()).unwrap_or_default()
}

fn save(history: &[Operation]) {
    fs::write(HISTORY, serde_json::json!(history).to_string()).expect("there is room");
}

fn address(node: u32) -> String {
    let all = env::var("SCHISM_NODES").expect("Schism sets it");
    all.split(',').nth(node as usize - 1).expect("the node exists").to_owned()
}

/// Sends a request and records it. Returns whether it succeeded.
async fn record(history: &mut Vec<Operation>, node: u32, request: Request, is_final: bool) -> bool {
    let time = history.len() as u64;
    let (completed, result) = match send(&address(node), request).await {
        Some(Response::Value(value)) => (Some(time), value),
        Some(_) => return false,
        None => (None, None),
    };
    let node = node.to_string();
    history.push(Operation { request, node, invoked: time, completed, result, is_final });
    completed.is_some()
}

/// Sends one request to this node. A put gets a new value each time.
pub async fn drive(node: &str, request: &str) -> Result<(), String> {
    let mut history = load();
    let mut request = Request::parse(request).ok_or("cannot read the request")?;
    if let Access::Put(value) = &mut request.1 {
        *value += 100 * history.len() as i64;
    }
    record(&mut history, node.parse().expect("a node is a number"), request, false).await;
    save(&history);
    Ok(())
}

/// Waits until all nodes have the right data, and each key takes a write.
pub async fn verify(promise: &str) -> Result<(), String> {
    let mut history = load();
    for _ in 0..RETRIES {
        if verify_once(promise, &mut history).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    verify_once(promise, &mut history).await
}

async fn verify_once(promise: &str, history: &mut Vec<Operation>) -> Result<(), String> {
    let keys = BTreeSet::from_iter(history.iter().map(|operation| operation.request.0));
    for &key in &keys {
        for node in 1..=NODES {
            if !record(history, node, Request(key, Access::Read), true).await {
                return Err(format!("no progress: a read of k{key} fails"));
            }
        }
    }
    check(promise, history)?;
    for key in keys {
        require(Request(key, Access::Add(0))).await?;
    }
    Ok(())
}

/// Requires a write and a read in each shard, of keys that the drivers do not use.
pub async fn require_service() -> Result<(), String> {
    for key in 100..104 {
        require(Request(key, Access::Put(1))).await?;
        require(Request(key, Access::Read)).await?;
    }
    Ok(())
}

async fn require(request: Request) -> Result<(), String> {
    for node in 1..=NODES {
        if let Some(Response::Value(_)) = send(&address(node), request).await {
            return Ok(());
        }
    }
    Err(format!("no progress: no node serves {request:?}"))
}
