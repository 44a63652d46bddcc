//! Follows a request through the messages of a fully recorded run, to find the nodes that cannot
//! have heard of it. This needs no facts from the nodes.
//!
//! Every message that a node sends after it has heard of the request may carry it. So a node may
//! have heard of the request if such a message arrived, and cannot have heard of it otherwise.

use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::trace::{EventKind, Trace};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A message that has not arrived after this time is not taken to be on its way.
const TRANSIT_MAX: Duration = Duration::from_secs(1);

/// Why a node cannot know of the request, although messages that may carry it were sent to the node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Obstacle {
    /// They were cut off from the node.
    CutOff,
    /// The node was down when they were sent.
    Down,
    /// They were lost.
    Lost,
    /// Neither its arrival nor its loss is recorded. Its sender may have given it up.
    Undelivered,
    /// At least one is still on its way.
    Late,
    /// At least one arrived, but the node then went down without having written anything.
    Forgotten,
}

/// The nodes that a request may have reached at some moment of the run.
#[derive(Default, Debug)]
pub(crate) struct RequestSpread {
    /// The nodes that may have heard of the request, and may still know of it.
    pub reached: BTreeSet<NodeId>,
    /// The nodes to which messages were sent that may carry the request, with the reason why none
    /// has arrived. Nodes that were reached are ignored.
    pub obstacles: BTreeMap<NodeId, Obstacle>,
    /// The nodes that have synced a file since they heard of the request.
    pub synced: BTreeSet<NodeId>,
}

impl RequestSpread {
    /// Follows the operation with this index in the history up to the event with this order
    /// number. `None` for a fast run, which has no records.
    pub(crate) fn until<N: Node>(
        trace: &Trace<N>,
        operation: usize,
        last: u64,
    ) -> Option<RequestSpread> {
        let deliveries = trace.events.iter().filter_map(|record| match record.kind {
            EventKind::Delivered { sent, .. } => Some((sent, record.node?)),
            _ => None,
        });
        let deliveries: BTreeSet<(u64, NodeId)> = deliveries.collect();
        let losses = trace.events.iter().filter_map(|record| match record.kind {
            EventKind::Lost { to, .. } => Some((record.cause, to)),
            _ => None,
        });
        let losses: BTreeSet<(Option<u64>, NodeId)> = losses.collect();
        // In real time, a loss does not name its message.
        let may_be_lost =
            |sent, to| [Some(sent), None].iter().any(|it| losses.contains(&(*it, to)));
        let mut spread = RequestSpread::default();
        // The order numbers of the events that sent messages which may carry the request.
        let mut sources: BTreeSet<(u64, NodeId)> = BTreeSet::new();
        let mut written: BTreeSet<NodeId> = BTreeSet::new();
        let mut down: BTreeSet<NodeId> = BTreeSet::new();
        for record in trace.events.iter().take_while(|record| record.at.order <= last) {
            let Some(node) = record.node else { continue };
            let knows = spread.reached.contains(&node);
            match &record.kind {
                EventKind::Request(requested)
                    if *requested == operation && !down.contains(&node) =>
                {
                    spread.reached.insert(node);
                    // The record does not say when the client of a program follows a redirection.
                    if trace.remarks.programs.is_some() {
                        spread.reached.extend(trace.history.operations[operation].node);
                    }
                }
                EventKind::Delivered { from, sent, .. } if sources.contains(&(*sent, *from)) => {
                    spread.reached.insert(node);
                }
                EventKind::Sent { to, lost, .. } if knows => {
                    sources.insert((record.at.order, node));
                    let obstacle = match lost {
                        _ if deliveries.contains(&(record.at.order, *to)) => Obstacle::Late,
                        Some("cut off") => Obstacle::CutOff,
                        None if down.contains(to) => Obstacle::Down,
                        _ if lost.is_some() || may_be_lost(record.at.order, *to) => Obstacle::Lost,
                        // It was still on its way when the run ended.
                        _ if trace.ended.time.since(record.at.time) <= TRANSIT_MAX => {
                            Obstacle::Late
                        }
                        _ => Obstacle::Undelivered,
                    };
                    let known = spread.obstacles.entry(*to).or_insert(obstacle);
                    *known = obstacle.max(*known);
                }
                EventKind::Wrote(..) if knows => {
                    written.insert(node);
                }
                EventKind::Synced(_) if knows => {
                    spread.synced.insert(node);
                }
                EventKind::Down(_) => {
                    down.insert(node);
                    // The node forgets everything that it has not written to its disk.
                    if !written.contains(&node) && spread.reached.remove(&node) {
                        let obstacle = spread.obstacles.entry(node);
                        obstacle.and_modify(|obstacle| *obstacle = Obstacle::Forgotten);
                    }
                }
                EventKind::Up(_) => {
                    down.remove(&node);
                }
                _ => {}
            }
        }
        (!trace.events.is_empty()).then_some(spread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::test_trace::{TestTrace, n};
    use schism_core::fault::Nemesis;

    #[test]
    fn a_message_to_a_node_that_was_down_is_not_late() {
        for (is_delivered, expected) in [(false, Obstacle::Down), (true, Obstacle::Forgotten)] {
            let mut run = TestTrace::new(2, Nemesis::default());
            run.record(1, Some(n(1)), EventKind::Request(0));
            if !is_delivered {
                run.record(2, Some(n(2)), EventKind::Down("crashed"));
            }
            let message = EventKind::Sent { to: n(2), text: String::new(), lost: None };
            let sent = run.record(3, Some(n(1)), message).order;
            if is_delivered {
                let arrival = EventKind::Delivered { from: n(1), sent, text: String::new() };
                run.record(4, Some(n(2)), arrival);
                run.record(5, Some(n(2)), EventKind::Down("crashed"));
            }
            let spread = RequestSpread::until(&run.trace, 0, u64::MAX).expect("it has records");
            assert_eq!(spread.obstacles[&n(2)], expected);
        }
    }
}
