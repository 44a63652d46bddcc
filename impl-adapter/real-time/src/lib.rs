//! Runs clusters in real time, on real sockets and files.
//!
//! | module | what it checks |
//! |---|---|
//! | [`cluster`] | the nodes of a Schism test, hosted in this process |
//! | [`resilience`] | one service or client on a bad network |
//!
//! Both use the networks of [`transport`], which break on request. Users add the crate `schism-live`,
//! which exports their public parts. This crate is internal, and any release may change it.

use std::future::Future;
use std::hash::{BuildHasher, Hasher};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::task::JoinHandle;

pub mod cluster;
pub mod resilience;
#[expect(async_fn_in_trait, reason = "a cluster stays on one thread")]
#[allow(missing_docs, reason = "its public items are only for `schism-programs`")]
pub mod runner;
pub mod transport;

pub use cluster::control_socket;
pub use transport::{
    Direction, FaultyTransport, LineTransport, LinkFaults, MemoryTransport, PartitionState,
    TcpProxy, TcpTransport, Transport, UdpTransport, faulty_transport,
};

/// Locks a mutex and ignores poisoning, because no panic under a lock of Schism can leave
/// inconsistent state.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A background task, aborted on drop.
#[derive(Debug)]
pub struct Task(JoinHandle<()>);

impl Task {
    /// Spawns the task on the current tokio runtime.
    pub fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Task {
        Task::spawn_boxed(Box::pin(work))
    }

    /// Not generic, because tokio compiles its whole task machinery for each type of future.
    fn spawn_boxed(work: Pin<Box<dyn Future<Output = ()> + Send>>) -> Task {
        Task(tokio::spawn(work))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A new random number on each call. It comes from the standard library's hasher, which the
/// operating system seeds.
pub fn random_secret() -> u64 {
    #[expect(clippy::disallowed_types, reason = "a secret is to differ between processes")]
    let state = std::hash::RandomState::new();
    let mut hasher = state.build_hasher();
    hasher.write_u8(1);
    hasher.finish()
}

/// The path of a new folder. Nobody can guess its name, and so prepare it.
pub fn new_folder_in(parent: &Path) -> PathBuf {
    parent.join(format!("schism-{:016x}", random_secret()))
}

/// Foreign text without its escape sequences, and with spaces for all control characters but line feeds.
pub fn printable(text: &str) -> String {
    // Line by line, because a sequence that never ends would hide the rest.
    let clean = |line: &str| {
        let line = anstream::adapter::strip_str(line.trim_end_matches('\r')).to_string();
        schism_report::explain::printable(&line).replace('\t', " ")
    };
    text.split('\n').map(clean).collect::<Vec<String>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_and_control_characters_are_removed() {
        let text = "A\x1b]0;title\x07B\x1b[2JC\r\n\x1b]never ends\nä\u{9b}\rb";
        assert_eq!(printable(text), "ABC\n\nä  b");
    }
}
