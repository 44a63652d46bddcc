//! Tests how a service and its client cope with network failures. Eight trials break the network
//! behind a [`Transport`] and report the result as a table and as JSON. They work with any service
//! that can store values and return them.
//!
//! A service is tested the way its users see it: through a [`Client`] that retries, queues what it
//! cannot deliver, and answers from its cache if it must. Each trial breaks the network with a
//! [`FaultyTransport`] and compares five flags and some counts with what is expected.
//!
//! [`client_trials()`] puts a client of your own in the place of that [`Client`].
//!
//! [`Transport`]: super::Transport
//! [`FaultyTransport`]: super::FaultyTransport

use super::Transport;
use std::future::Future;
use std::io::Result;

mod client;
mod client_trials;
mod flaw;
mod report;
mod service_trials;
pub mod services;
#[cfg(test)]
mod tests;
mod trial_connection;
mod trials;

pub use client::{CallError, Client, ClientCounters, Policy};
pub use client_trials::{TestedClient, WriteResult, client_trials};
pub use flaw::Flaw;
pub use report::{
    Calls, CallsByPhase, Criterion, Flags, GRACEFUL_TARGET, Recovery, Report, TrialResult, table,
    timestamp,
};
pub use service_trials::{run_trial, trials, wait_for_cleanup};

/// The id of the server for all clients.
pub const SERVER: schism::NodeId = schism::NodeId(1);

/// An operation of a service. Users write each number at most once, and each trial has numbers of
/// its own. A client that got no answer may repeat the write, and the service must not apply it
/// twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Operation {
    /// Store the value that belongs to this number.
    Write(u64),
    /// Return the value that was stored for this number.
    Read(u64),
}

/// A service as its clients see it.
pub trait Service: Send + Sync + 'static {
    /// How clients connect to the service.
    type Transport: Transport;

    /// Short name for reports.
    fn name(&self) -> &'static str;

    /// Opens the transport of another client.
    ///
    /// # Errors
    /// The service cannot be reached.
    fn connect(&self) -> impl Future<Output = Result<Self::Transport>> + Send;

    /// Encodes a request. `id` is unique among the requests of all clients, and a client that
    /// repeats a request uses the same one.
    fn request(&self, id: u64, operation: Operation) -> Vec<u8>;

    /// Decodes an answer into the id of its request and the result, where `Err` is the reason why
    /// the service refused. `None` if the frame is no answer.
    fn answer(&self, frame: &[u8]) -> Option<(u64, std::result::Result<String, String>)>;

    /// The correct answer to an operation.
    fn expected(&self, operation: Operation) -> String;
}

/// A kind of network failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TrialKind {
    /// The connection is lost during work and comes back.
    Loss,
    /// Three in ten requests are lost.
    Intermittent,
    /// Every second request is lost.
    Partial,
    /// The service is partitioned from its client for a while.
    Recovery,
    /// One of two connections is lost.
    Cascade,
    /// The connection is lost and restored several times in a row.
    Reconnect,
    /// Every second answer is lost, and its connection with it, after the service did the work.
    LostAnswers,
    /// Many clients work at once, and some of them are cut off at any time.
    ManyClients,
}

impl TrialKind {
    /// All kinds, in the order in which they are tried.
    pub const ALL: [TrialKind; 8] = [
        TrialKind::Loss,
        TrialKind::Intermittent,
        TrialKind::Partial,
        TrialKind::Recovery,
        TrialKind::Cascade,
        TrialKind::Reconnect,
        TrialKind::LostAnswers,
        TrialKind::ManyClients,
    ];

    /// The first number that this trial writes, minus one. A service that keeps the data of earlier
    /// trials must not pass because of it.
    pub(crate) const fn first_number(self) -> u64 {
        self as u64 * 10_000
    }

    /// Short name, for tables and JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            TrialKind::Loss => "connection-loss",
            TrialKind::Intermittent => "intermittent",
            TrialKind::Partial => "partial",
            TrialKind::Recovery => "recovery",
            TrialKind::Cascade => "cascade",
            TrialKind::Reconnect => "reconnect",
            TrialKind::LostAnswers => "lost-answers",
            TrialKind::ManyClients => "many-clients",
        }
    }

    /// Title of the trial.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            TrialKind::Loss => "full connection loss during work",
            TrialKind::Intermittent => "intermittent connectivity",
            TrialKind::Partial => "partial failure",
            TrialKind::Recovery => "recovery after a partition",
            TrialKind::Cascade => "no cascade between two connections",
            TrialKind::Reconnect => "rapid reconnect",
            TrialKind::LostAnswers => "answers lost after the work was done",
            TrialKind::ManyClients => "many clients under concurrent partitions",
        }
    }

    /// The flags that a resilient service shows.
    #[must_use]
    pub const fn expected(self) -> Flags {
        Flags {
            connection_lost: !matches!(
                self,
                TrialKind::Intermittent | TrialKind::Partial | TrialKind::LostAnswers
            ),
            recovered: true,
            data_lost: false,
            cascading_failure: false,
            graceful_degradation: true,
        }
    }
}
