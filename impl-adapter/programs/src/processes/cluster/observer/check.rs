//! Runs `ready`, `health` or `leads` for a node, be it a command or a probe.

use super::super::monitor::download;
use crate::processes::shell::Shell;
use crate::processes::system::{Probe, ProbeRequest};
use crate::{lock, printable};
use hyper::HeaderMap;
use schism_target_file::system::COMMAND_MAX;
use std::io::{Error, ErrorKind, Result};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// An answer over TCP has ended after this pause, even if the server keeps the connection.
const PAUSE_MAX: Duration = Duration::from_millis(50);
const ANSWER_MAX: usize = 1 << 20;
/// The number of bytes of an answer that an error quotes.
const QUOTE_MAX: usize = 200;

pub(in crate::processes::cluster) enum Check {
    Command(Shell, Vec<String>),
    /// Also holds the headers of a request, and the time that the node has. That doubles whenever it was too short, so
    /// that neither a slow answer nor one that never comes keeps a node from being ready.
    Probe(std::result::Result<Probe, String>, HeaderMap, Mutex<Duration>),
}

impl Check {
    pub(in crate::processes::cluster) fn new(
        words: &[String],
        shell: &Shell,
        headers: &HeaderMap,
        limit: Duration,
    ) -> Check {
        match Probe::parse(words) {
            Some(probe) => Check::Probe(probe, headers.clone(), Mutex::new(limit)),
            None => Check::Command(shell.clone(), words.to_vec()),
        }
    }

    /// Whether this is the error of a probe that the node has not answered in time.
    pub(super) fn is_unanswered(&self, error: &Error) -> bool {
        matches!(self, Check::Probe(..)) && error.kind() == ErrorKind::TimedOut
    }

    pub(in crate::processes::cluster) async fn run(&self) -> Result<()> {
        match self {
            Check::Command(shell, words) => shell.run(words).await.map(drop),
            Check::Probe(Err(error), ..) => Err(Error::other(error.clone())),
            Check::Probe(Ok(probe), headers, patience) => {
                let limit = *lock(patience);
                let result = timeout(limit, ask(probe, headers)).await.unwrap_or_else(|_| {
                    *lock(patience) = (limit * 2).min(COMMAND_MAX).max(limit);
                    Err(Error::new(ErrorKind::TimedOut, format!("no answer within {limit:?}")))
                });
                result.map_err(|error| Error::new(error.kind(), format!("{}: {error}", probe.url)))
            }
        }
    }
}

async fn ask(probe: &Probe, headers: &HeaderMap) -> Result<()> {
    let is_expected = |answer: &[u8]| probe.expected.as_ref().is_none_or(|it| it.is_match(answer));
    let answer = match &probe.request {
        ProbeRequest::Http => download(&probe.url, headers).await.map_err(Error::other)?.to_vec(),
        ProbeRequest::Tcp(address, request) => exchange(*address, request, is_expected).await?,
    };
    if is_expected(&answer) {
        return Ok(());
    }
    let quote = printable(&String::from_utf8_lossy(&answer[..answer.len().min(QUOTE_MAX)]));
    let quote = quote.split_whitespace().collect::<Vec<&str>>().join(" ");
    Err(Error::other(format!("`expect` does not match the answer `{quote}`")))
}

/// Sends a request, and reads until the answer is the expected one or has ended.
async fn exchange(
    address: SocketAddr,
    request: &[u8],
    is_expected: impl Fn(&[u8]) -> bool,
) -> Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request).await?;
    let mut answer = Vec::with_capacity(4_096);
    while !is_expected(&answer) && answer.len() < ANSWER_MAX {
        let length = if answer.is_empty() {
            stream.read_buf(&mut answer).await?
        } else {
            timeout(PAUSE_MAX, stream.read_buf(&mut answer)).await.unwrap_or(Ok(0))?
        };
        if length == 0 {
            break;
        }
    }
    Ok(answer)
}
