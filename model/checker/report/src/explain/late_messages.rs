//! Finds the messages of a run that arrived late or twice, and describes those that its failure needs.

use super::failure_context::FailureContext;
use super::layout::{printable, truncate};
use schism_core::fault::FaultKind;
use schism_core::node::Node;
use schism_history::time::Time;
use schism_recording::trace::EventKind;
use schism_search::any_node::AnyNode;
use schism_simulator::Delivery;
use std::collections::BTreeMap;

/// The faults that delay or repeat messages.
const CAUSES: [FaultKind; 5] = [
    FaultKind::Holds,
    FaultKind::Delays,
    FaultKind::Doubles,
    FaultKind::Overtaking,
    FaultKind::Congestion,
];
/// Maximum width of a quoted message.
const TEXT_MAX: usize = 160;

/// A message that took longer than usual, or that had arrived before.
#[derive(Clone, Debug)]
pub struct LateMessage {
    pub delivery: Delivery,
    pub sent: Time,
    /// When it arrived first, if this is a copy.
    pub first_arrival: Option<Time>,
    /// The message for people.
    pub label: String,
    /// Whether the failure vanishes only if other late messages are lost, too.
    pub is_replaceable: bool,
}

impl LateMessage {
    /// The label of its lines in a report, and their text.
    pub(crate) fn describe(&self) -> (&'static str, String) {
        let Delivery { at, from, to, .. } = self.delivery;
        let (label, fate) = match self.first_arrival {
            Some(first) => ("repeated", format!("arrived at {first}, and again at {at}")),
            None => ("late", format!("was sent at {}, and arrived at {at}", self.sent)),
        };
        let this = if self.first_arrival.is_some() { "that copy" } else { "it" };
        let others = if self.is_replaceable { " and other late messages" } else { "" };
        let text = truncate(&printable(&self.label), TEXT_MAX);
        let need = format!("Without {this}{others}, this failure vanishes");
        (label, format!("{from} ─▶ {to} {text} {fate}. {need}"))
    }
}

/// The late and repeated messages until the failure, in the order of their arrival.
pub fn late_messages(context: &FailureContext<'_, AnyNode>) -> Vec<LateMessage> {
    let trace = context.trace;
    let mut counts = FaultKind::ALL.into_iter().zip(trace.counts.faults);
    if !counts.any(|(kind, count)| count > 0 && CAUSES.contains(&kind))
        && trace.noise_faults.is_empty()
    {
        return Vec::new();
    }
    // For equal messages of one event: when they were sent, their number, and their arrivals.
    let mut sends: BTreeMap<_, (Time, usize, Vec<Time>)> = BTreeMap::new();
    let mut equal: BTreeMap<_, usize> = BTreeMap::new();
    let mut messages = Vec::new();
    for record in context.records().filter(|record| record.at.time <= context.failure_time()) {
        let at = record.at.time;
        match (&record.kind, record.node) {
            (EventKind::Sent { to, text, .. }, Some(from)) => {
                let key = (record.at.order, from, *to, text);
                sends.entry(key).or_insert((at, 0, Vec::new())).1 += 1;
            }
            (EventKind::Delivered { from, sent, text }, Some(to)) => {
                let earlier = equal.entry((at, *from, to, text)).or_default();
                let delivery =
                    || Delivery { at, from: *from, to, text: text.clone(), earlier: *earlier };
                if let Some((sent, count, arrivals)) = sends.get_mut(&(*sent, *from, to, text)) {
                    let first_arrival =
                        arrivals.first().copied().filter(|_| arrivals.len() >= *count);
                    arrivals.push(at);
                    if (first_arrival.is_some() || at.since(*sent) > trace.remarks.link_latency)
                        && let Some(label) = label_of(context, text)
                    {
                        let (delivery, sent, is_replaceable) = (delivery(), *sent, false);
                        messages.push(LateMessage {
                            delivery,
                            sent,
                            first_arrival,
                            label,
                            is_replaceable,
                        });
                    }
                }
                *earlier += 1;
            }
            _ => {}
        }
    }
    messages
}

/// `None` for a packet of a connection: its sender would only repeat it if it were lost.
fn label_of<N: Node>(context: &FailureContext<'_, N>, text: &str) -> Option<String> {
    let kind = text.split([' ', '-']).next().unwrap_or_default();
    let programs = context.trace.remarks.programs.as_ref();
    let label = || programs.map_or_else(|| text.to_owned(), |it| (it.label_message)(text).text);
    (!["TCP", "SYN", "ACK", "FIN", "RST", "PROBE"].contains(&kind)).then(label)
}
