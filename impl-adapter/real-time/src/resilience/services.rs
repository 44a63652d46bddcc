//! The services that `schism resilience` tests. The simplest one, an echo service on TCP, is
//! defined here.

use super::{Operation, SERVER, Service};
use crate::{Task, TcpTransport, Transport};
use schism::NodeId;
use std::io::{Error, Result};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};

pub mod http;
pub mod stdio;
pub mod tools;

pub use http::HttpTools;
pub use stdio::StdioTools;

/// An echo server and the factory of its clients.
pub struct Echo {
    address: SocketAddr,
    clients: AtomicU32,
    _server: Task,
}

impl Echo {
    /// Starts the server on loopback.
    ///
    /// # Errors
    /// Loopback is unavailable, or no port is free.
    pub async fn start() -> Result<Echo> {
        let server = TcpTransport::listen(SERVER).await?;
        let address = server.address().ok_or_else(|| Error::other("it does not listen"))?;
        let _server = Task::spawn(async move {
            while let Ok((from, frame)) = server.receive().await {
                // Ignore errors: the client may have disconnected.
                let _ = server.send(from, frame).await;
            }
        });
        Ok(Echo { address, clients: AtomicU32::new(SERVER.0), _server })
    }
}

fn text(operation: Operation) -> String {
    match operation {
        Operation::Write(number) => format!("write {number}"),
        Operation::Read(number) => format!("read {number}"),
    }
}

impl Service for Echo {
    type Transport = TcpTransport;

    fn name(&self) -> &'static str {
        "echo"
    }

    async fn connect(&self) -> Result<TcpTransport> {
        let client = self.clients.fetch_add(1, Ordering::Relaxed) + 1;
        Ok(TcpTransport::connect_only(NodeId(client), [(SERVER, self.address)]))
    }

    fn request(&self, id: u64, operation: Operation) -> Vec<u8> {
        [&id.to_be_bytes()[..], text(operation).as_bytes()].concat()
    }

    fn answer(&self, frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)> {
        let (id, text) = frame.split_first_chunk()?;
        Some((u64::from_be_bytes(*id), Ok(String::from_utf8_lossy(text).into_owned())))
    }

    fn expected(&self, operation: Operation) -> String {
        text(operation)
    }
}
