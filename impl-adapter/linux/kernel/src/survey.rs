//! The state of a machine's programs, as [`Input::Survey`](crate::Input::Survey) reports it.

use crate::{Nanoseconds, Stack};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The parts of a [`Survey`] that are filled in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SurveyScope {
    /// Only the resources.
    Resources,
    /// The busy loops, and the threads of deadlocks.
    Deadlocks,
    /// These, and the threads that have long waited for a mutex, with its owner.
    Locks,
    /// The busy loops and all threads.
    Threads,
}

/// The commands and the clients of the test are left out.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Survey {
    /// The resources of all processes together.
    pub resources: Option<Resources>,
    /// Those of the whole life.
    pub busy_loops: Vec<BusyLoop>,
    /// For how long a thread has been busy until now. Its loop need not be among these yet.
    pub busy_for: Option<Nanoseconds>,
    /// The number of threads that were not started for one connection.
    pub standing_threads: u64,
    /// The same for processes.
    pub standing_processes: u64,
    /// Whether the stop signal has no effect, because the first process of a container has no handler for it.
    pub drops_stop_signal: bool,
    /// Whether a socket waits for TCP connections.
    pub listens: bool,
    /// The threads by their ids.
    pub threads: BTreeMap<i32, ThreadState>,
    /// The threads of each cycle, or a single thread that waits for the mutex of one that has ended.
    pub deadlocks: Vec<Vec<i32>>,
    /// The tags of the machine's ends of TCP connections.
    pub connections: Vec<u64>,
    /// The threads that only another node can wake.
    pub peer_waits: Vec<PeerWait>,
}

/// A thread that waits without a timeout for data from a server, on a connection that no other thread is using.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PeerWait {
    /// The id of the thread.
    pub thread: i32,
    /// Its calls.
    pub stack: Stack,
    /// The address of the server.
    pub peer: std::net::SocketAddr,
    /// The tag of the server's end.
    pub connection: u64,
    /// Whether no other thread seems to use the connection. If one may, `stack` is empty.
    pub is_only_user: bool,
}

/// The things that programs can leak.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Resources {
    /// Number of descriptors of sockets.
    pub sockets: u64,
    /// Number of other descriptors.
    pub other_descriptors: u64,
    /// Number of threads.
    pub threads: u64,
    /// Bytes of private, writable mappings.
    pub memory: u64,
    /// The paths of the node's own files, each relative to its data directory or to a temporary one.
    pub files: Vec<String>,
}

/// A thread that has polled or spun for a long time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BusyLoop {
    /// For how long, at least.
    pub time: Nanoseconds,
    /// Its stack after that time.
    pub stack: Stack,
}

/// Where a thread is, and what it waits for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ThreadState {
    /// Its calls.
    pub stack: Stack,
    /// The name of the system call in which it waits.
    pub call: Option<String>,
    /// Whether it waits for a futex without a timeout.
    pub awaits_futex: bool,
    /// The thread that it waits for, if the kernel can tell.
    pub blocker: Option<Blocker>,
}

/// A thread that another one waits for without a timeout.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Blocker {
    /// It holds the mutex. It may have ended.
    Owner(i32),
    /// The other thread joins it.
    Joined(i32),
}

impl Blocker {
    /// Its id.
    #[must_use]
    pub const fn thread(self) -> i32 {
        let (Blocker::Owner(thread) | Blocker::Joined(thread)) = self;
        thread
    }
}
