//! The store's own client, and the client command that wraps it.

use crate::replica::{Access, Request, Response};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Shorter than Schism's timeout for clients.
const TIMEOUT: Duration = Duration::from_millis(400);

/// Sends a request and follows redirects. Returns `None` if the outcome is unknown. Only a read returns a value.
/// The variable `PREFIX` precedes each request, so that it looks like another protocol.
pub async fn send(address: &str, request: Request) -> Option<Response> {
    tokio::time::timeout(TIMEOUT, exchange(address.to_owned(), request)).await.ok()?
}

async fn exchange(mut address: String, Request(key, access): Request) -> Option<Response> {
    let command = match access {
        Access::Read => format!("GET k{key}"),
        Access::Put(value) => format!("SET k{key} {value}"),
        Access::Add(amount) => format!("INCRBY k{key} {amount}"),
    };
    let words = Vec::from_iter(command.split(' ').map(|it| format!("${}\r\n{it}\r\n", it.len())));
    let prefix = std::env::var("PREFIX").unwrap_or_default();
    loop {
        let Ok(mut stream) = TcpStream::connect(&address).await else {
            return Some(Response::Refused);
        };
        stream
            .write_all(format!("{prefix}*{}\r\n{}", words.len(), words.concat()).as_bytes())
            .await
            .ok()?;
        let mut lines = BufReader::new(stream).lines();
        let line = lines.next_line().await.ok()??;
        if let Some(primary) = line.strip_prefix("-MOVED 0 ") {
            primary.clone_into(&mut address);
        } else if line.starts_with('-') || line.starts_with("+ERROR") {
            return Some(Response::Refused);
        } else if access != Access::Read || line == "$-1" {
            return Some(Response::Value(None));
        } else {
            return Some(Response::Value(Some(lines.next_line().await.ok()??.parse().ok()?)));
        }
    }
}

/// Makes all writes durable, by one to a key that no workload uses.
pub async fn flush(address: &str) -> Result<(), String> {
    match send(address, Request(1 << 40, Access::Put(0))).await {
        Some(Response::Value(_)) => Ok(()),
        other => Err(format!("the flush got {other:?}")),
    }
}

/// Reads the name and the fields of an operation, as client commands and judges get them.
pub(crate) fn parse_request(name: &Value, fields: &Value) -> Option<Request> {
    Request::parse(&format!("{} {} {}", name.as_str()?, fields["key"].as_str()?, fields["value"]))
}

/// Runs as a client command: responds to each line of the standard input.
pub async fn answer_lines(address: &str) -> Result<(), String> {
    for line in std::io::stdin().lines().map_while(Result::ok) {
        let fields: Value = serde_json::from_str(&line).map_err(|error| error.to_string())?;
        let request = parse_request(&fields["op"], &fields).ok_or(format!("cannot read {line}"))?;
        let response = match send(address, request).await {
            Some(Response::Value(None)) if fields["op"] == "count" => json!({"ok": 0}),
            Some(Response::Value(value)) => json!({"ok": value}),
            Some(_) => json!({"refused": true}),
            None => json!({"unknown": true}),
        };
        println!("{response}");
    }
    Ok(())
}
