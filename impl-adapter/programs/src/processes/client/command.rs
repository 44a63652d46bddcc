//! A client that is a program of the user's. It reads one request per line from standard input and
//! answers each with one line on standard output:
//!
//! ```text
//! {"op":"put","key":"k1","value":3}   ->   {"ok":null}
//! {"op":"get","key":"k1"}             ->   {"ok":3}, or {"ok":null} if there is no value
//! {"op":"delete","key":"k1"}          ->   {"ok":null}, or {"ok":false} if there was nothing to delete
//! ```
//!
//! `{"refused":true}` says that an operation did not take effect and never will, and `{"unknown":true}`
//! that nobody knows. Requests without an answer are unknown, too.

use super::{
    RequestError, Result, Shared, excerpt, format_value, key_name, nothing_to_delete, parse_number,
    read_line_with, transcript, unsupported,
};
use crate::lock;
use crate::processes::assertions::{Lease, is_sdk_greeting};
use crate::processes::process_tree::ProcessTree;
use crate::processes::workload::ClientOp;
use schism::NodeId;
use schism::spec::workload::{Access, Op, Ret};
use schism_base::text::without_mark;
use schism_linux_kernel::START_VARIABLE;
use schism_recording::behaviour::Account;
use schism_target_file::template::Template;
use serde_json::{Value, json};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

/// How long to wait for the status and the last output of a program that has closed its pipes.
const EXIT_MAX: Duration = Duration::from_millis(200);

/// A running client. Dropping this ends all its processes.
pub(super) struct Connection {
    requests: ChildStdin,
    answers: BufReader<ChildStdout>,
    /// The start of the next answer.
    line: Vec<u8>,
    errors: JoinHandle<Vec<u8>>,
    program: ClientProgram,
    /// Dropped after the program.
    _lease: Option<Lease>,
    started_at: Instant,
    shared: Arc<Shared>,
}

enum ClientProgram {
    Real(ProcessTree),
    /// The simulated kernel has no supervisors. The children of this process end with the run.
    Simulated(Child),
}

impl ClientProgram {
    async fn wait(&mut self) -> std::io::Result<ExitStatus> {
        match self {
            ClientProgram::Real(tree) => tree.wait_for_main().await,
            ClientProgram::Simulated(child) => loop {
                match child.try_wait()? {
                    Some(status) => return Ok(status),
                    None => sleep(EXIT_MAX / 10).await,
                }
            },
        }
    }
}

pub(super) fn new_command(words: &[String], shared: &Shared) -> Command {
    let mut command = Command::new(words.first().map_or("", String::as_str));
    command.args(words.iter().skip(1)).env("PATH", shared.system.path.variable());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

impl Connection {
    pub(super) fn start(endpoint: &super::Endpoint, shared: Arc<Shared>) -> Result<Connection> {
        let words = &endpoint.command;
        let name = words.first().map_or("", String::as_str);
        let failed = |cause: &str| {
            RequestError::Denied(format!("the client `{name}` does not start: {cause}"))
        };
        let mut command = new_command(words, &shared);
        let lease = shared.assertions.get().map(|files| files.lease("a client".to_owned(), None));
        let lease = lease.transpose().map_err(|error| failed(&error.to_string()))?;
        command.envs(lease.iter().flat_map(|lease| lease.variables.clone()));
        let spawned = if shared.is_simulated {
            command.env(START_VARIABLE, "warm").spawn().map(|child| (None, child))
        } else {
            ProcessTree::spawn(command).map(|(tree, child)| (Some(tree), child))
        };
        let (tree, mut child) = spawned.map_err(|error| failed(&error.to_string()))?;
        let (Some(requests), Some(answers), Some(errors)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(failed("it has no pipes"));
        };
        Ok(Connection {
            requests: ChildStdin::from_std(requests)?,
            answers: BufReader::new(ChildStdout::from_std(answers)?),
            line: Vec::new(),
            errors: tokio::spawn(read_tail(ChildStderr::from_std(errors)?)),
            program: tree.map_or(ClientProgram::Simulated(child), ClientProgram::Real),
            _lease: lease,
            started_at: Instant::now(),
            shared,
        })
    }

    pub(super) async fn execute(&mut self, op: &Op, node: NodeId) -> Result<Ret> {
        let request = to_json(op)?;
        let name = request["op"].as_str().unwrap_or_default().to_owned();
        let line = self.ask(request, node).await?;
        let answer = parse_answer(&line, op)?;
        if answer == Ret::Done {
            self.verify_acknowledgement(&name, &parse_result(&line)?)?;
        }
        Ok(answer)
    }

    /// Drivers acknowledge a write with `null`, `"OK"`, a revision or another result. If that looks like stored data
    /// only sometimes, it is the answer to another request.
    fn verify_acknowledgement(&self, name: &str, result: &Value) -> Result<()> {
        let form = |value: &Value| (value.is_array(), to_number(value).is_ok());
        let mut all = lock(&self.shared.acknowledgements);
        let first = all.entry(name.to_owned()).or_insert_with(|| result.clone());
        if form(first) == form(result) {
            return Ok(());
        }
        let [first, result] = [&*first, result].map(|value| excerpt(value.to_string()));
        Err(RequestError::Protocol(format!(
            "the client acknowledged one `{name}` with `{first}` and another with `{result}`; expected {{\"ok\":null}}"
        )))
    }

    pub(super) async fn delete(&mut self, key: u64, node: NodeId) -> Result<()> {
        // Many drivers return the number of deleted rows.
        match self.execute_own(&ClientOp::Delete(key), node).await? {
            result if result == false || result == 0 => Err(nothing_to_delete()),
            result => self.verify_acknowledgement("delete", &result),
        }
    }

    /// Sends an operation of the user's own, whose result may be any JSON.
    pub(super) async fn execute_own(&mut self, op: &ClientOp, node: NodeId) -> Result<Value> {
        parse_result(&self.ask(request_of(op)?, node).await?)
    }

    /// Returns the line of the answer.
    async fn ask(&mut self, mut request: Value, node: NodeId) -> Result<String> {
        let address = self.shared.endpoints[node.index()].address;
        // A command that names no node serves all of them.
        if !self.shared.system.clients.kind.command().is_some_and(Template::names_node) {
            request["node"] = json!(node.0);
            request["host"] = json!(address.ip().to_string());
            request["port"] = json!(address.port());
        }
        let line = match self.exchange(&request).await {
            Err(RequestError::Disconnected(_)) => return Err(self.describe_exit().await),
            line => line?,
        };
        self.shared.command_start.get_or_init(|| self.started_at.elapsed());
        Ok(line)
    }

    async fn exchange(&mut self, request: &Value) -> Result<String> {
        // It would be taken for the answer to this request.
        if let extra @ [_, ..] = self.answers.buffer().trim_ascii() {
            let extra = excerpt(extra);
            return Err(RequestError::Protocol(format!(
                "the client printed `{extra}` after its last answer"
            )));
        }
        let request = format!("{request}\n");
        transcript::sent(&request);
        self.requests.write_all(request.as_bytes()).await?;
        loop {
            let line = read_line_with(&mut self.answers, &mut self.line).await?;
            if !line.is_empty() && !is_sdk_greeting(&line) {
                transcript::received(&line);
                return Ok(line);
            }
        }
    }

    /// The error for an answer that lacks only its line end, if the client has printed one.
    pub(super) fn unended_answer(&self) -> Option<RequestError> {
        let text = format!("the client answered `{}` without a line feed", excerpt(&self.line));
        self.line.trim_ascii_end().ends_with(b"}").then_some(RequestError::Protocol(text))
    }

    async fn describe_exit(&mut self) -> RequestError {
        let mut text = Account::CLIENT_ENDED.to_owned();
        if let Ok(Ok(status)) = timeout(EXIT_MAX, self.program.wait()).await {
            text.push_str(&format!(" ({status})"));
        }
        if let Ok(Ok(errors)) = timeout(EXIT_MAX, &mut self.errors).await
            && !errors.is_empty()
        {
            let lines: Vec<String> =
                errors.trim_ascii().split(|byte| *byte == b'\n').map(excerpt).collect();
            text.push_str(&format!(": {}", lines.join(" ")));
        }
        RequestError::Ended(text)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.errors.abort();
        if let ClientProgram::Simulated(child) = &mut self.program {
            // Ignore errors: it may have ended.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

/// Reads a program's errors to their end, so that it never blocks, and returns the last bytes.
async fn read_tail(mut errors: ChildStderr) -> Vec<u8> {
    const TAIL_MAX: usize = 1_000;
    let (mut tail, mut buffer) = (Vec::new(), [0; 4_096]);
    while let Ok(length @ 1..) = errors.read(&mut buffer).await {
        tail.extend_from_slice(&buffer[..length]);
        tail.drain(..tail.len().saturating_sub(TAIL_MAX));
    }
    tail
}

/// The request for an operation, without the fields that name a node.
pub(in crate::processes) fn request_of(op: &ClientOp) -> Result<Value> {
    match op {
        ClientOp::BuiltIn(op) => to_json(op),
        ClientOp::Delete(key) => Ok(json!({ "op": "delete", "key": key_name(*key) })),
        ClientOp::Stream(op) => Ok(super::consumer::to_json(op)),
        ClientOp::Own(request) if request.is_object() => Ok(request.clone()),
        ClientOp::Own(other) => Err(RequestError::Denied(format!("`{other}` is no JSON object"))),
        ClientOp::Incomplete(placeholder) => Err(RequestError::NotSent(format!(
            "not sent: the client has no answer for {placeholder}"
        ))),
    }
}

fn to_json(op: &Op) -> Result<Value> {
    let read = |name: &str, key| json!({ "op": name, "key": key_name(key) });
    let write =
        |name: &str, key, value: i64| json!({ "op": name, "key": key_name(key), "value": value });
    let access = |access: &Access| match *access {
        Access::Read(key) => json!(["r", key_name(key), null]),
        Access::Write(key, value) => json!(["w", key_name(key), value]),
        Access::Append(key, value) => json!(["append", key_name(key), value]),
    };
    Ok(match *op {
        Op::Get(key) => read("get", key),
        Op::Members(key) => read("members", key),
        Op::Count(key) => read("count", key),
        Op::Dequeue(key) => read("dequeue", key),
        Op::Drain(key) => read("drain", key),
        Op::Enqueue(key, value) => write("enqueue", key, value),
        Op::Put(key, value) => match format_value(value) {
            padded if padded.contains(':') => {
                json!({ "op": "put", "key": key_name(key), "value": padded })
            }
            _ => write("put", key, value),
        },
        Op::Insert(key, value) => write("insert", key, value),
        Op::Add(key, value) => write("add", key, value),
        Op::Cas(key, old, new) => {
            json!({ "op": "cas", "key": key_name(key), "from": old, "to": new })
        }
        Op::Txn(ref accesses) => {
            json!({ "op": "txn", "txn": Value::from_iter(accesses.iter().map(access)) })
        }
        Op::Transfer { from, to, amount } => {
            json!({ "op": "transfer", "from": key_name(from), "to": key_name(to), "amount": amount })
        }
        Op::Balances => json!({ "op": "balances" }),
        Op::Acquire(owner) => json!({ "op": "acquire", "owner": owner }),
        Op::Release(owner) => json!({ "op": "release", "owner": owner }),
        _ => return Err(unsupported(op)),
    })
}

fn invalid_answer(line: &str, expected: &str) -> RequestError {
    RequestError::Protocol(format!(
        "the client answered `{}`; expected {{\"ok\":{expected}}}, {{\"refused\":true}} or \
         {{\"unknown\":true}}",
        excerpt(line)
    ))
}

/// The `RESULT` of the answer `{"ok":RESULT}`.
fn parse_result(line: &str) -> Result<Value> {
    let answer: Value = serde_json::from_str(without_mark(line)).unwrap_or_default();
    let is_unset = |value: &Value| value.is_null() || *value == false || *value == "";
    let has_error = !is_unset(&answer["error"]);
    if answer["refused"] == true && answer["unknown"] != true {
        return Err(RequestError::Refused(excerpt(line)));
    }
    if answer["unknown"] == true || has_error {
        return Err(RequestError::Unknown(excerpt(line)));
    }
    // With `"unknown":"timeout"`, an `ok` acknowledges nothing.
    let is_sure =
        [&answer["refused"], &answer["unknown"]].into_iter().all(|it| is_unset(it) || *it == 0);
    answer.get("ok").filter(|_| is_sure).cloned().ok_or_else(|| invalid_answer(line, "..."))
}

fn parse_answer(line: &str, op: &Op) -> Result<Ret> {
    const GRANT: &str = "true, false or a token from 1 on";
    let invalid = |expected: &str| invalid_answer(line, expected);
    let value = &parse_result(line)?;
    match (op, value) {
        (Op::Get(_) | Op::Count(_) | Op::Dequeue(_), Value::Null) => Ok(Ret::Value(None)),
        (Op::Get(_) | Op::Count(_) | Op::Dequeue(_), Value::Number(_) | Value::String(_)) => {
            Ok(Ret::Value(Some(to_number(value)?)))
        }
        (Op::Get(_) | Op::Count(_) | Op::Dequeue(_), _) => Err(invalid("3")),
        (Op::Members(_) | Op::Drain(_), Value::Null | Value::Array(_))
        | (Op::Balances, Value::Array(_)) => to_list(value).map(Ret::Values),
        (Op::Members(_) | Op::Drain(_) | Op::Balances, _) => Err(invalid("[1,2]")),
        // Some services answer a refusal with the token 0.
        (Op::Acquire(_), Value::Number(_) | Value::String(_)) => match to_number(value) {
            Ok(token @ 1..) => Ok(Ret::Value(Some(token))),
            _ => Err(invalid(GRANT)),
        },
        (Op::Acquire(_), _) => value.as_bool().map(Ret::Flag).ok_or_else(|| invalid(GRANT)),
        (Op::Cas(..) | Op::Transfer { .. }, _) => {
            value.as_bool().map(Ret::Flag).ok_or_else(|| invalid("true"))
        }
        (Op::Txn(accesses), _) => {
            let count = accesses.iter().filter(|access| matches!(access, Access::Read(_))).count();
            match value {
                Value::Null if count == 0 => Ok(Ret::Reads(Vec::new())),
                Value::Array(reads) if reads.len() == count => {
                    reads.iter().map(to_list).collect::<Result<_>>().map(Ret::Reads)
                }
                _ => Err(invalid("[one result for each read]")),
            }
        }
        (_, Value::Bool(false)) => Err(invalid("null")),
        _ => Ok(Ret::Done),
    }
}

/// Drivers return a stored number as `3`, `3.0` or `"3"`.
fn to_number(value: &Value) -> Result<i64> {
    match value {
        Value::String(text) => parse_number(text),
        _ => parse_number(value.to_string().trim_end_matches(".0")),
    }
}

fn to_list(value: &Value) -> Result<Vec<i64>> {
    match value {
        Value::Null => Ok(Vec::new()),
        Value::Array(items) => items.iter().map(to_number).collect(),
        _ => Ok(vec![to_number(value)?]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_answers_of_the_described_form_count() {
        let read = |line| parse_answer(line, &Op::Get(1));
        for line in [r#"{"ok":3}"#, r#"{"ok":3.0}"#, r#"{"ok":"3","error":""}"#] {
            assert_eq!(read(line), Ok(Ret::Value(Some(3))), "{line}");
        }
        assert_eq!(read(r#"{"ok":null}"#), Ok(Ret::Value(None)));
        assert_eq!(read(r#"{"ok":"x"}"#), Err(RequestError::Garbage("x".to_owned())));
        assert!(matches!(read(r#"{"ok":null,"refused":true}"#), Err(RequestError::Refused(_))));
        for line in [r#"{"unknown":true}"#, r#"{"ok":null,"error":"timeout"}"#] {
            assert!(matches!(read(line), Err(RequestError::Unknown(_))), "{line}");
        }
        for line in ["", "3", "{}", r#"{"ok":true,"value":3}"#, r#"{"refused":false}"#] {
            assert!(matches!(read(line), Err(RequestError::Protocol(_))), "{line}");
        }
        let write = |line| parse_answer(line, &Op::Put(1, 3));
        assert_eq!(write(r#"{"ok":"stored"}"#), Ok(Ret::Done));
        for line in
            [r#"{"ok":false}"#, r#"{"ok":null,"unknown":"timeout"}"#, r#"{"ok":1,"refused":1}"#]
        {
            assert!(matches!(write(line), Err(RequestError::Protocol(_))), "{line}");
        }
    }

    #[test]
    fn a_lock_answers_with_a_flag_or_a_token() {
        let acquire = |result| parse_answer(&format!(r#"{{"ok":{result}}}"#), &Op::Acquire(1));
        assert_eq!(["true", "false"].map(acquire), [Ok(Ret::Flag(true)), Ok(Ret::Flag(false))]);
        for token in ["7", "7.0", r#""7""#] {
            assert_eq!(acquire(token), Ok(Ret::Value(Some(7))));
        }
        for result in ["0", "-1", "7.5", "null", r#""yes""#, "[7]", "18446744073709551615"] {
            assert!(matches!(acquire(result), Err(RequestError::Protocol(_))), "{result}");
        }
    }
}
