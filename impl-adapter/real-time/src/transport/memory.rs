//! A network in memory with a fixed latency on tokio's clock. On a paused clock a whole run takes
//! no real time and always gives the same result.

use crate::Transport;
use crate::transport::{transport_closed, unknown_peer};
use schism::NodeId;
use std::collections::BTreeMap;
use std::io::Result;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// A frame in flight, and when it arrives.
struct FrameInFlight {
    due: Instant,
    from: NodeId,
    frame: Vec<u8>,
}

/// One peer's endpoint of a network in memory. Frames arrive in the order in which they were sent.
pub struct MemoryTransport {
    id: NodeId,
    latency: Duration,
    others: Arc<BTreeMap<NodeId, UnboundedSender<FrameInFlight>>>,
    inbox: Mutex<Inbox>,
}

struct Inbox {
    queue: UnboundedReceiver<FrameInFlight>,
    /// The next frame to arrive, already taken out of the queue.
    next: Option<FrameInFlight>,
}

impl MemoryTransport {
    /// A network of these peers, in which each frame takes `latency`.
    pub fn network(
        peers: impl IntoIterator<Item = NodeId>,
        latency: Duration,
    ) -> Vec<MemoryTransport> {
        let mut senders = BTreeMap::new();
        let mut inboxes = Vec::new();
        for id in peers {
            let (sender, queue) = unbounded_channel();
            senders.insert(id, sender);
            inboxes.push((id, Inbox { queue, next: None }));
        }
        let others = Arc::new(senders);
        let endpoint = |(id, inbox)| MemoryTransport {
            id,
            latency,
            others: Arc::clone(&others),
            inbox: Mutex::new(inbox),
        };
        inboxes.into_iter().map(endpoint).collect()
    }
}

impl Transport for MemoryTransport {
    async fn send(&self, to: NodeId, frame: Vec<u8>) -> Result<()> {
        let queue = self.others.get(&to).ok_or_else(|| unknown_peer(to))?;
        let due = Instant::now() + self.latency;
        // Ignore errors: the receiving endpoint may be gone.
        let _ = queue.send(FrameInFlight { due, from: self.id, frame });
        Ok(())
    }

    async fn receive(&self) -> Result<(NodeId, Vec<u8>)> {
        let mut inbox = self.inbox.lock().await;
        let due = match &inbox.next {
            Some(flight) => flight.due,
            None => {
                let flight = inbox.queue.recv().await.ok_or_else(transport_closed)?;
                inbox.next.insert(flight).due
            }
        };
        // The frame stays in `next` until it is due, so cancelling this future loses nothing.
        sleep_until(due).await;
        let flight = inbox.next.take().ok_or_else(transport_closed)?;
        Ok((flight.from, flight.frame))
    }
}
