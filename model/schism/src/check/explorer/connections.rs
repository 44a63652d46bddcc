//! Accepts the connections of browsers within limits, so that a page or program that opens many of
//! them, or asks for much work and leaves, cannot exhaust the memory or the file descriptors.

use schism_core::campaign::StopFlag;
use std::collections::VecDeque;
use std::io::{Error, ErrorKind, Read, Result};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// Maximum size of a request's head in bytes.
const HEAD_MAX: usize = 1 << 14;
/// Maximum number of connections that have not sent a whole request. If there are more, the oldest
/// is closed. Browsers open connections before they need them.
const IDLE_MAX: usize = 100;
/// Maximum number of requests that are answered or wait for their turn. Others are dropped.
const REQUESTS_MAX: usize = 100;
/// Time that a client has to send the next part of its request, or to read the next part of the
/// answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after a connection could not be accepted, for example because the process has no file
/// descriptors left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Number of failures in a row after which the listener is given up.
const ACCEPT_FAILURES_MAX: u32 = 200;
/// How often to check whether a client still waits for its answer.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The open connections.
#[derive(Default)]
struct OpenConnections {
    /// Those that have not sent a whole request, the oldest first.
    idle: VecDeque<Arc<TcpStream>>,
    /// Number of requests that are answered or wait for their turn.
    requests: usize,
}

/// Accepts connections until the process ends. `answer` gets each connection with the head of its
/// request, on a thread of its own.
///
/// # Errors
/// No more connections can be accepted.
pub(super) fn serve(
    listener: &TcpListener,
    answer: impl Fn(&TcpStream, &str) -> Result<()> + Send + Sync + 'static,
) -> Result<()> {
    let connections = Arc::new(Mutex::new(OpenConnections::default()));
    let answer = Arc::new(answer);
    let mut failures = 0;
    loop {
        let client = match listener.accept() {
            Ok((client, _)) => Arc::new(client),
            Err(error) if failures == ACCEPT_FAILURES_MAX => return Err(error),
            Err(_) => {
                failures += 1;
                thread::park_timeout(ACCEPT_PAUSE);
                continue;
            }
        };
        failures = 0;
        let excess = {
            let mut open = lock(&connections);
            open.idle.push_back(Arc::clone(&client));
            if open.idle.len() > IDLE_MAX { open.idle.pop_front() } else { None }
        };
        if let Some(oldest) = excess {
            // Its thread then ends. Ignore errors: the client may have closed the connection.
            let _ = oldest.shutdown(Shutdown::Both);
        }
        let (all, answer) = (Arc::clone(&connections), Arc::clone(&answer));
        let thread = thread::Builder::new().name("explorer".to_owned());
        // Ignore errors: without a thread, the connection is closed.
        let _ = thread.spawn(move || {
            let head = read_head(&client);
            let is_accepted = {
                let mut open = lock(&all);
                open.idle.retain(|other| !Arc::ptr_eq(other, &client));
                let is_accepted = head.is_ok() && open.requests < REQUESTS_MAX;
                open.requests += usize::from(is_accepted);
                is_accepted
            };
            if let Ok(head) = head
                && is_accepted
            {
                // Count the request as answered even if answering it panics.
                let _request = OpenRequest(&all);
                // Ignore errors: the client may have closed the connection.
                let _ = answer(&client, &head);
            }
        });
    }
}

/// Counts a request until it is answered.
struct OpenRequest<'a>(&'a Mutex<OpenConnections>);

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        lock(self.0).requests -= 1;
    }
}

fn lock(connections: &Mutex<OpenConnections>) -> MutexGuard<'_, OpenConnections> {
    connections.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads the request line and the headers. Requests to the Explorer have no body.
fn read_head(mut client: &TcpStream) -> Result<String> {
    client.set_read_timeout(Some(CLIENT_TIMEOUT))?;
    client.set_write_timeout(Some(CLIENT_TIMEOUT))?;
    let (mut head, mut part) = (Vec::new(), [0; 1024]);
    while !head.windows(4).any(|end| end == b"\r\n\r\n") {
        let read = client.read(&mut part)?;
        if read == 0 || head.len() > HEAD_MAX {
            return Err(ErrorKind::InvalidData.into());
        }
        head.extend_from_slice(&part[..read]);
    }
    String::from_utf8(head).map_err(|_| ErrorKind::InvalidData.into())
}

/// Does some work for a client. Requests the stop if the client closes the connection, or if the
/// work takes longer than `limit`; the work is then expected to end soon.
pub(super) fn work_for<T: Send>(
    client: &TcpStream,
    stop: &StopFlag,
    limit: Duration,
    work: impl FnOnce() -> T + Send,
) -> Result<T> {
    thread::scope(|scope| {
        let (sender, receiver) = channel();
        scope.spawn(move || {
            // Ignore the error: the receiver lives as long as this scope.
            let _ = sender.send(work());
        });
        let mut waited = Duration::ZERO;
        loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(result) => return Ok(result),
                Err(RecvTimeoutError::Timeout) => waited += POLL_INTERVAL,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::other("computing the answer panicked"));
                }
            }
            if waited >= limit || !is_waiting(client) {
                stop.request();
            }
        }
    })
}

/// Whether a client still waits for the answer to its request.
pub(super) fn is_waiting(client: &TcpStream) -> bool {
    if client.set_read_timeout(Some(Duration::from_millis(1))).is_err() {
        return false;
    }
    match client.peek(&mut [0]) {
        Ok(read) => read > 0,
        Err(error) => matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
    }
}
