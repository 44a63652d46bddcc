//! Forecasts for how long a machine gets nothing but its own timers, so that it can handle them in advance. A wrong
//! forecast costs time, and changes no result.

use super::{QueuedEvent, Simulator};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// With more queued events, looking at each costs more than a hand-over to a machine.
const SCANNED_EVENTS_MAX: usize = 256;

impl<N: Node> Simulator<'_, N> {
    /// Tells the node of an event for how long nothing else happens, so that its machine can run ahead.
    #[cold]
    pub(super) fn announce_quiet_time(
        &mut self,
        event: &QueuedEvent<N>,
        deadlines: [Option<Time>; 2],
    ) {
        let node = match event {
            QueuedEvent::Timer { node, .. } => *node,
            QueuedEvent::Deliver(message) => message.to,
            _ => return,
        };
        let others = deadlines.into_iter().chain([self.first_reach(node)]);
        let Some(until) = others.flatten().min() else { return };
        // These faults delay its timers, or end it at one of them.
        if let Some(process) = self.processes.get_mut(node.index())
            && process.slow_node.is_none()
            && process.pending_crash.is_none()
            && !process.clock.has_changed_speed()
        {
            let reading = process.clock.reading_at(until);
            process.io.host.quiet_until = Time(reading.0.saturating_sub(process.io.jumped));
        }
    }

    /// The earliest time at which a queued event can give a node an input. An event of another node needs a message
    /// for that.
    fn first_reach(&self, id: NodeId) -> Option<Time> {
        if self.queue.len() > SCANNED_EVENTS_MAX {
            return self.queue.next().map(|next| next.at);
        }
        let latency = self.environment.operator?.latency_min();
        let reach = |(at, _, event): (Time, u64, &QueuedEvent<N>)| match event {
            QueuedEvent::Timer { node, id: timer, .. } => {
                let mut armed = self.processes[node.index()].timers.iter();
                (*node != id && armed.any(|it| it.id == *timer)).then(|| at + latency)
            }
            QueuedEvent::Deliver(message) if message.to != id => Some(at + latency),
            _ => Some(at),
        };
        self.queue.iter().filter_map(reach).min()
    }
}
