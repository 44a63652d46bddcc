//! Finds out which event of a fully recorded run caused which other one, so that a diagram can draw
//! the messages between them.

use crate::explain::timeline::TimelineColumn;
use schism_core::node::Node;
use schism_history::history::Moment;
use schism_history::time::Time;
use schism_recording::trace::{EventKind, EventRecord, Trace};
use std::collections::BTreeMap;

/// An event at a node or at the clients: its order number and its column.
pub(crate) type EventKey = (u64, TimelineColumn);

/// The causes of all events of a run.
#[derive(Default)]
pub(crate) struct Causes {
    /// Facts have order numbers of their own. This maps each to the event that reported it.
    event_of: BTreeMap<u64, u64>,
    events: BTreeMap<EventKey, Event>,
}

/// An event, with the messages that it got and sent.
#[derive(Default)]
pub(crate) struct Event {
    /// The event that sent the message, request or answer that arrived.
    pub source: Option<EventKey>,
    /// The message that arrived.
    pub message: String,
    /// The messages that it sent and that were lost, each with its receiver and the reason.
    pub lost: Vec<(TimelineColumn, &'static str)>,
    /// The order number of its last effect.
    pub last: u64,
    /// When it happened.
    pub time: Time,
}

impl Causes {
    pub(crate) fn new<N: Node>(trace: &Trace<N>) -> Causes {
        let mut causes = Causes::default();
        for operation in &trace.history.operations {
            let Moment { order, time } = operation.invoked;
            let request = Event { time, last: order, ..Event::default() };
            causes.events.insert((order, TimelineColumn::Clients), request);
        }
        trace.events.iter().for_each(|record| causes.add(record));
        causes
    }

    /// The order number of the event to which this order number belongs.
    pub(crate) fn event_of(&self, order: u64) -> u64 {
        self.event_of.get(&order).copied().unwrap_or(order)
    }

    pub(crate) fn get(&self, event: EventKey) -> Option<&Event> {
        self.events.get(&event)
    }

    /// When an event happened.
    pub(crate) fn time(&self, event: EventKey) -> Time {
        self.events.get(&event).map_or(Time::ZERO, |event| event.time)
    }

    fn add(&mut self, record: &EventRecord) {
        let order = record.at.order;
        if let (EventKind::Fact(_) | EventKind::InGroup(..), Some(cause)) =
            (&record.kind, record.cause)
        {
            self.event_of.insert(order, self.event_of(cause));
        }
        let column = match record.kind {
            EventKind::Answer { .. } => TimelineColumn::Clients,
            _ => record.node.map_or(TimelineColumn::Clients, TimelineColumn::Node),
        };
        let source = match &record.kind {
            EventKind::Delivered { from, sent, .. } => {
                Some((self.event_of(*sent), TimelineColumn::Node(*from)))
            }
            EventKind::Request(_) => {
                record.cause.map(|cause| (self.event_of(cause), TimelineColumn::Clients))
            }
            EventKind::Answer { .. } => {
                let node = record.node.map(TimelineColumn::Node);
                record.cause.zip(node).map(|(cause, node)| (self.event_of(cause), node))
            }
            _ => None,
        };
        // A message can be lost on its way, some time after the event that sent it.
        let of_event = match record.kind {
            EventKind::Lost { .. } => record.cause.unwrap_or(order),
            _ => order,
        };
        let key = (self.event_of(of_event), column);
        let event =
            self.events.entry(key).or_insert(Event { time: record.at.time, ..Event::default() });
        event.last = event.last.max(of_event);
        event.source = event.source.or(source);
        match &record.kind {
            EventKind::Delivered { text, .. } => event.message.clone_from(text),
            EventKind::Sent { to, lost: Some(reason), .. }
            | EventKind::Lost { to, why: reason } => {
                event.lost.push((TimelineColumn::Node(*to), reason));
            }
            _ => {}
        }
    }
}
