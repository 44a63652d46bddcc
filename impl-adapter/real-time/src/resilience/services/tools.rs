//! A small server of tools as in the Model Context Protocol, independent of the transport: it
//! answers lines of JSON-RPC 2.0.
//!
//! It has two tools for notes: `remember` stores a text under a key and is idempotent, `recall`
//! returns it. Notes are written to a file before they are acknowledged, so a restarted server
//! still has them.

use crate::resilience::Operation;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, Read, Result, Seek, SeekFrom, Write};
use std::path::Path;

/// The protocol version that the server supports.
const PROTOCOL: &str = "2025-06-18";

/// The server and its notes.
#[derive(Debug, Default)]
pub struct Tools {
    /// For each key its text, and how often a text was stored there.
    notes: BTreeMap<String, (String, u64)>,
    file: Option<File>,
}

/// An error of JSON-RPC: its code and message.
type RpcError = (i64, String);

impl Tools {
    /// Opens a server that keeps its notes in this file.
    ///
    /// # Errors
    /// The file cannot be opened, created or read.
    pub fn open(path: &Path) -> Result<Tools> {
        let mut options = OpenOptions::new();
        let mut file = options.read(true).write(true).create(true).truncate(false).open(path)?;
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        // An incomplete last line was never acknowledged, so drop it.
        let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        file.set_len(whole as u64)?;
        file.seek(SeekFrom::End(0))?;
        let mut tools = Tools { notes: BTreeMap::new(), file: Some(file) };
        for line in String::from_utf8_lossy(&text[..whole]).lines() {
            if let Ok((key, text)) = serde_json::from_str::<(String, String)>(line) {
                tools.note(key, text);
            }
        }
        Ok(tools)
    }

    /// Handles one line and returns the answer; `None` if there is none, as for notifications.
    pub fn handle(&mut self, line: &[u8]) -> Option<String> {
        let request: Value = match serde_json::from_slice(line) {
            Ok(request) => request,
            Err(error) => return Some(error_response(&Value::Null, (-32_700, error.to_string()))),
        };
        let is_call = request["jsonrpc"] == "2.0" && request["method"].is_string();
        let id = request.get("id");
        if !is_call || id.is_some_and(|id| !id.is_string() && !id.is_number()) {
            let error = (-32_600, "this is not a JSON-RPC 2.0 request".to_owned());
            return Some(error_response(&Value::Null, error));
        }
        let id = id?;
        let outcome = self.call(request["method"].as_str().unwrap_or(""), &request["params"]);
        Some(match outcome {
            Ok(result) => json!({ "jsonrpc": "2.0", "id": id, "result": result }).to_string(),
            Err(error) => error_response(id, error),
        })
    }

    fn call(&mut self, method: &str, params: &Value) -> std::result::Result<Value, RpcError> {
        match method {
            "initialize" => Ok(json!({
                "protocolVersion": PROTOCOL,
                "capabilities": { "tools": {} },
                "serverInfo": { "name": "schism-tools", "version": env!("CARGO_PKG_VERSION") },
            })),
            "ping" => Ok(json!({})),
            "tools/list" => Ok(json!({ "tools": [
                tool("remember", "Stores a text under a key", &["key", "text"]),
                tool("recall", "Returns the text that is stored under a key", &["key"]),
            ] })),
            "tools/call" => self.use_tool(params),
            _ => Err((-32_601, format!("unknown method `{}`", method.escape_debug()))),
        }
    }

    fn use_tool(&mut self, params: &Value) -> std::result::Result<Value, RpcError> {
        let argument = |name: &str| {
            let value = params["arguments"][name].as_str().map(str::to_owned);
            value.ok_or_else(|| (-32_602, format!("the argument `{name}` must be a string")))
        };
        let text = match params["name"].as_str() {
            Some("remember") => {
                let (key, text) = (argument("key")?, argument("text")?);
                self.remember(&key, text).map_err(|error| (-32_603, error.to_string()))?
            }
            Some("recall") => {
                let key = argument("key")?;
                let note = self.notes.get(&key);
                note.map_or_else(|| format!("{key} is not known"), |note| describe_note(&key, note))
            }
            _ => return Err((-32_602, "unknown tool".to_owned())),
        };
        Ok(json!({ "content": [{ "type": "text", "text": text }], "isError": false }))
    }

    /// Stores a note, unless the same text is already there: a client that got no answer repeats
    /// the request.
    fn remember(&mut self, key: &str, text: String) -> Result<String> {
        if self.notes.get(key).is_none_or(|(known, _)| *known != text) {
            if let Some(file) = &mut self.file {
                let line = json!([key, text]).to_string() + "\n";
                file.write_all(line.as_bytes())?;
            }
            self.note(key.to_owned(), text);
        }
        Ok(describe_note(key, &self.notes[key]))
    }

    fn note(&mut self, key: String, text: String) {
        let note = self.notes.entry(key).or_default();
        *note = (text, note.1 + 1);
    }
}

fn describe_note(key: &str, (text, times): &(String, u64)) -> String {
    format!("{key} is {text}, {times} time(s)")
}

fn tool(name: &str, sentence: &str, arguments: &[&str]) -> Value {
    let properties: BTreeMap<&str, Value> =
        arguments.iter().map(|name| (*name, json!({ "type": "string" }))).collect();
    json!({
        "name": name,
        "description": sentence,
        "inputSchema": { "type": "object", "properties": properties, "required": arguments },
    })
}

fn error_response(id: &Value, (code, message): RpcError) -> String {
    let error = json!({ "code": code, "message": message });
    json!({ "jsonrpc": "2.0", "id": id, "error": error }).to_string()
}

/// Answers lines from `input` until it ends.
///
/// # Errors
/// Reading or writing failed.
pub fn serve(tools: &mut Tools, input: &mut dyn BufRead, output: &mut dyn Write) -> Result<()> {
    let mut line = Vec::new();
    while input.read_until(b'\n', &mut line)? > 0 {
        if let Some(answer) = tools.handle(&line) {
            output.write_all((answer + "\n").as_bytes())?;
            output.flush()?;
        }
        line.clear();
    }
    Ok(())
}

/// The messages that a client must send first on a new connection.
pub fn handshake() -> Vec<Vec<u8>> {
    let params = json!({
        "protocolVersion": PROTOCOL,
        "capabilities": {},
        "clientInfo": { "name": "schism", "version": env!("CARGO_PKG_VERSION") },
    });
    let hello =
        json!({ "jsonrpc": "2.0", "id": "hello", "method": "initialize", "params": params });
    let ready = json!({ "jsonrpc": "2.0", "method": "notifications/initialized" });
    [hello, ready].map(|message| message.to_string().into_bytes()).into()
}

/// Encodes a request for a tool.
pub fn request(id: u64, operation: Operation) -> Vec<u8> {
    let (name, arguments) = match operation {
        Operation::Write(number) => {
            ("remember", json!({ "key": key(number), "text": text(number) }))
        }
        Operation::Read(number) => ("recall", json!({ "key": key(number) })),
    };
    let params = json!({ "name": name, "arguments": arguments });
    let call = json!({ "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params });
    call.to_string().into_bytes()
}

/// Decodes an answer; see [`Service::answer`](crate::resilience::Service::answer).
pub fn answer(frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
    let response: Value = serde_json::from_slice(frame).ok()?;
    let id = response["id"].as_u64()?;
    if let Some(error) = response.get("error") {
        return Some((id, Err(error["message"].as_str().unwrap_or("no reason").to_owned())));
    }
    let text = response["result"]["content"][0]["text"].as_str()?.to_owned();
    Some((id, if response["result"]["isError"] == true { Err(text) } else { Ok(text) }))
}

/// The correct answer to an operation.
pub fn expected(operation: Operation) -> String {
    let (Operation::Write(number) | Operation::Read(number)) = operation;
    describe_note(&key(number), &(text(number), 1))
}

fn key(number: u64) -> String {
    format!("k{number}")
}

fn text(number: u64) -> String {
    format!("v{number}")
}

/// The methods of [`Service`](crate::resilience::Service) that don't depend on the transport of the
/// tools server.
macro_rules! tools_service_methods {
    () => {
        fn request(&self, id: u64, operation: Operation) -> Vec<u8> {
            super::tools::request(id, operation)
        }

        fn answer(&self, frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
            super::tools::answer(frame)
        }

        fn expected(&self, operation: Operation) -> String {
            super::tools::expected(operation)
        }
    };
}
pub(crate) use tools_service_methods;
