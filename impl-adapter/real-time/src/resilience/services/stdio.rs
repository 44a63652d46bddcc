//! The tools server as a child process that reads requests as lines from stdin and writes answers
//! to stdout. Losing the connection means killing the process; the next frame starts a new one.

use super::tools;
use crate::resilience::{Operation, SERVER, Service};
use crate::transport::line_transport::{LineConnection, LineWriter, check_line, write_lines};
use crate::transport::{transport_closed, unknown_peer};
use crate::{Transport, lock};
use schism::NodeId;
use std::ffi::OsString;
use std::io::{Error, Result};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// A service with one child process per connection.
pub struct StdioTools {
    program: PathBuf,
    /// Arguments in front of the path of the notes file.
    arguments: Vec<OsString>,
    folder: PathBuf,
    connections: AtomicU64,
}

impl StdioTools {
    /// Runs `program` with these arguments and the path of a notes file in `folder`, which must
    /// exist.
    pub fn new(program: PathBuf, arguments: Vec<OsString>, folder: PathBuf) -> StdioTools {
        StdioTools { program, arguments, folder, connections: AtomicU64::new(0) }
    }
}

impl Service for StdioTools {
    type Transport = ChildTransport;

    fn name(&self) -> &'static str {
        "tools-stdio"
    }

    async fn connect(&self) -> Result<ChildTransport> {
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        let mut arguments = self.arguments.clone();
        arguments.push(self.folder.join(format!("notes-{number}")).into());
        let (arrived, inbox) = unbounded_channel();
        let program = self.program.clone();
        let (process, inbox) = (std::sync::Mutex::default(), Mutex::new(inbox));
        Ok(ChildTransport { program, arguments, process, arrived, inbox })
    }

    tools::tools_service_methods!();
}

/// A client's transport: the pipes of one process at a time.
pub struct ChildTransport {
    program: PathBuf,
    arguments: Vec<OsString>,
    process: std::sync::Mutex<Option<Process>>,
    arrived: UnboundedSender<Vec<u8>>,
    inbox: Mutex<UnboundedReceiver<Vec<u8>>>,
}

/// A running process, killed on drop.
struct Process {
    _child: Child,
    connection: LineConnection<ChildStdin>,
}

impl ChildTransport {
    /// The stdin of the running process. If a new process had to be started, also the messages that
    /// must be sent to it first.
    fn stdin(&self) -> Result<(LineWriter<ChildStdin>, Vec<Vec<u8>>)> {
        let mut process = lock(&self.process);
        let running = process.as_ref().and_then(|process| process.connection.usable_writer());
        if let Some(stdin) = running {
            return Ok((stdin, Vec::new()));
        }
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let no_pipe = || Error::other("the child process has no pipe");
        let stdin = child.stdin.take().ok_or_else(no_pipe)?;
        let stdout = child.stdout.take().ok_or_else(no_pipe)?;
        let (connection, stdin) = LineConnection::new(stdout, stdin, self.arrived.clone());
        *process = Some(Process { _child: child, connection });
        Ok((stdin, tools::handshake()))
    }
}

impl Transport for ChildTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        if to != SERVER {
            return Err(unknown_peer(to));
        }
        check_line(&frame)?;
        let (stdin, first) = self.stdin()?;
        write_lines(&stdin, first.into_iter().chain([frame])).await
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let line = self.inbox.lock().await.recv().await.ok_or_else(transport_closed)?;
        Ok((SERVER, line))
    }

    fn is_connection_oriented(&self) -> bool {
        true
    }

    fn disconnect(&self, peer: NodeId) {
        if peer == SERVER {
            *lock(&self.process) = None;
        }
    }
}
