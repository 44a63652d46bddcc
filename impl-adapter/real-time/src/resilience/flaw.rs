//! Deliberate bugs of a service, which show that the trials can fail.

use super::SERVER;
use crate::{Transport, lock};
use schism::NodeId;
use std::io::{Error, ErrorKind, Result};
use std::net::{Ipv4Addr, UdpSocket};
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// A deliberate bug of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flaw {
    /// After a lost connection it never reconnects.
    NeverReconnects,
    /// Operations that could not be delivered are counted as queued, but dropped.
    LosesQueued,
    /// While one connection is lost, all others fail too.
    Couples,
    /// Each lost connection leaks a socket.
    Leaks,
}

impl Flaw {
    /// All flaws.
    pub const ALL: [Flaw; 4] =
        [Flaw::NeverReconnects, Flaw::LosesQueued, Flaw::Couples, Flaw::Leaks];

    /// The name on the command line.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Flaw::NeverReconnects => "never-reconnects",
            Flaw::LosesQueued => "loses-queued",
            Flaw::Couples => "couples",
            Flaw::Leaks => "leaks",
        }
    }
}

impl FromStr for Flaw {
    type Err = String;

    fn from_str(word: &str) -> std::result::Result<Flaw, String> {
        Flaw::ALL
            .into_iter()
            .find(|flaw| flaw.word() == word)
            .ok_or_else(|| format!("expected one of: {}", Flaw::ALL.map(Flaw::word).join(", ")))
    }
}

/// State that all connections of a service share.
#[derive(Default)]
pub(super) struct SharedFlawState {
    /// Number of connections so far.
    count: AtomicU64,
    /// The number of the lost connection that makes the others fail; 0 if there is none.
    lost: AtomicU64,
    left_behind: Mutex<Vec<UdpSocket>>,
}

/// A transport, with or without a flaw.
pub(super) struct FlawedTransport<T> {
    inner: T,
    flaw: Option<Flaw>,
    number: u64,
    /// Whether the connection was ever lost.
    was_lost: AtomicBool,
    flaw_state: Arc<SharedFlawState>,
}

impl<T: Transport> FlawedTransport<T> {
    /// Wraps another connection of the service.
    pub(super) fn new(
        inner: T,
        flaw: Option<Flaw>,
        flaw_state: &Arc<SharedFlawState>,
    ) -> FlawedTransport<T> {
        let number = flaw_state.count.fetch_add(1, Ordering::Relaxed) + 1;
        let (was_lost, flaw_state) = (AtomicBool::new(false), Arc::clone(flaw_state));
        FlawedTransport { inner, flaw, number, was_lost, flaw_state }
    }
}

fn not_connected(why: &str) -> Error {
    Error::new(ErrorKind::NotConnected, why)
}

impl<T: Transport> Transport for FlawedTransport<T> {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        let lost = self.flaw_state.lost.load(Ordering::Relaxed);
        match self.flaw {
            Some(Flaw::NeverReconnects) if self.was_lost.load(Ordering::Relaxed) => {
                return Err(not_connected("the connection was lost and is never restored"));
            }
            Some(Flaw::Couples) if lost == self.number => {
                self.flaw_state.lost.store(0, Ordering::Relaxed);
            }
            Some(Flaw::Couples) if lost != 0 => {
                return Err(not_connected("another connection was lost"));
            }
            _ => {}
        }
        self.inner.send(to, frame).await
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        self.inner.receive().await
    }

    fn is_connection_oriented(&self) -> bool {
        self.inner.is_connection_oriented()
    }

    fn disconnect(&self, peer: NodeId) {
        match self.flaw {
            Some(Flaw::NeverReconnects) => self.was_lost.store(true, Ordering::Relaxed),
            Some(Flaw::Couples) if peer == SERVER => {
                self.flaw_state.lost.store(self.number, Ordering::Relaxed);
            }
            Some(Flaw::Leaks) => {
                lock(&self.flaw_state.left_behind)
                    .extend(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)));
            }
            _ => {}
        }
        self.inner.disconnect(peer);
    }
}
