//! Loses chosen messages just before they arrive, so that a run can show whether a failure needs them.

use super::{MessageInTransit, Simulator, trace_recorder};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The arrival of a message, in terms that stay the same if other messages are lost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delivery {
    pub at: Time,
    pub from: NodeId,
    pub to: NodeId,
    /// The message as the record has it.
    pub text: String,
    /// Number of equal deliveries before this one.
    pub earlier: usize,
}

impl<N: Node> Simulator<'_, N> {
    /// Whether a message that is about to arrive is to be lost.
    #[cold]
    pub(super) fn withholds(&mut self, message: &MessageInTransit<N>) -> bool {
        let place = (self.now, message.from, message.to);
        let mut is_withheld = false;
        for delivery in self.mode.withheld.iter_mut().filter(|it| (it.at, it.from, it.to) == place)
        {
            if delivery.text == trace_recorder::brief(&message.body) {
                is_withheld |= delivery.earlier == 0;
                delivery.earlier = delivery.earlier.wrapping_sub(1);
            }
        }
        is_withheld
    }
}
