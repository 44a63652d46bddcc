//! Temporary faults of a link: it loses a share of its messages, delays them, or has limited
//! bandwidth and a queue.

use schism_base::invariant;
use schism_core::fault::{LinkFault, Overflow};
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use std::collections::VecDeque;

/// A temporary fault of one link.
pub(crate) struct LinkFaultState<T> {
    pub link: usize,
    pub step: usize,
    pub what: LinkFault,
    /// When a link with limited bandwidth can send the next message.
    next_free: Time,
    /// Messages in the queue of the link, with the delay that other faults have added, in
    /// microseconds.
    queue: VecDeque<(T, u64)>,
}

/// The effect of a temporary fault on a message.
pub(crate) enum Admission<T> {
    /// The message goes on, with its total delay in microseconds.
    Passes(T, u64),
    /// This message is lost. It may be an older one that was dropped from the queue.
    Lost(T),
    /// The message is the first in the queue and can leave at this time.
    Queued(Time),
    /// The message waits behind others.
    QueuedBehind,
}

impl<T> LinkFaultState<T> {
    pub(crate) const fn new(link: usize, step: usize, what: LinkFault) -> LinkFaultState<T> {
        LinkFaultState { link, step, what, next_free: Time::ZERO, queue: VecDeque::new() }
    }

    /// The values by which two states of a run are compared: the time until the next message can
    /// leave, in microseconds, and the queue. `identity` returns the identity of a message.
    pub(crate) fn fingerprint(
        &self,
        now: Time,
        identity: impl Fn(&T) -> u64,
    ) -> (u64, Vec<(u64, u64)>) {
        let waiting = self.queue.iter().map(|(message, delay)| (identity(message), *delay));
        (self.next_free.0.saturating_sub(now.0), waiting.collect())
    }

    /// Number of messages in the queue.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// Applies the fault to a message that is already `delay` microseconds late. `key` combines the
    /// message and the step, for random decisions.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn admit(&mut self, message: T, delay: u64, key: Seed, now: Time) -> Admission<T> {
        match self.what {
            LinkFault::Loses { ratio } if key.is_hit(ratio) => Admission::Lost(message),
            LinkFault::Loses { .. } => Admission::Passes(message, delay),
            LinkFault::Late { by } => Admission::Passes(message, delay.saturating_add(micros(by))),
            LinkFault::Narrow { per_second, queue, overflow } => {
                if self.queue.is_empty() && self.next_free <= now {
                    self.next_free = now + send_interval(per_second);
                    return Admission::Passes(message, delay);
                }
                invariant!(
                    overflow == Overflow::Block || self.queue.len() <= queue as usize,
                    "the queue of a link has outgrown its limit"
                );
                let full = self.queue.len() >= queue as usize;
                match overflow {
                    Overflow::DropNewest if full => return Admission::Lost(message),
                    Overflow::DropOldest if full => {
                        self.queue.push_back((message, delay));
                        let oldest = self.queue.pop_front();
                        return oldest.map_or(Admission::QueuedBehind, |(oldest, _)| {
                            Admission::Lost(oldest)
                        });
                    }
                    Overflow::DropNewest | Overflow::DropOldest | Overflow::Block => {}
                }
                self.queue.push_back((message, delay));
                if self.queue.len() == 1 {
                    Admission::Queued(self.next_free)
                } else {
                    Admission::QueuedBehind
                }
            }
            _ => unreachable!(),
        }
    }

    /// Removes the first message from the queue. Also returns when the next one can leave, if there
    /// is one.
    pub(crate) fn pop_queued(&mut self, now: Time) -> (Option<(T, u64)>, Option<Time>) {
        invariant!(!self.queue.is_empty(), "a link sends from an empty queue");
        invariant!(self.next_free <= now, "a link sends faster than its bandwidth allows");
        let first = self.queue.pop_front();
        if let LinkFault::Narrow { per_second, .. } = self.what {
            self.next_free = now + send_interval(per_second);
        }
        (first, (!self.queue.is_empty()).then_some(self.next_free))
    }

    /// The messages still in the queue, with their delays in microseconds.
    pub(crate) fn into_queue(self) -> VecDeque<(T, u64)> {
        self.queue
    }
}

/// The time between two messages on a link with limited bandwidth.
fn send_interval(per_second: u32) -> std::time::Duration {
    std::time::Duration::from_micros(1_000_000 / u64::from(per_second.max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::seed::Ratio;
    use std::time::Duration;

    fn narrow(queue: u32, overflow: Overflow) -> LinkFaultState<u32> {
        LinkFaultState::new(0, 0, LinkFault::Narrow { per_second: 100, queue, overflow })
    }

    fn admit_at(state: &mut LinkFaultState<u32>, message: u32, ms: u64) -> String {
        match state.admit(message, 0, Seed(message.into()), Time::millis(ms)) {
            Admission::Passes(message, delay) => format!("{message} passes, {delay} late"),
            Admission::Lost(message) => format!("{message} lost"),
            Admission::Queued(at) => format!("waits until {}", at.0 / 1_000),
            Admission::QueuedBehind => "waits".to_owned(),
        }
    }

    fn all(overflow: Overflow) -> Vec<String> {
        let mut state = narrow(2, overflow);
        (1..=4).map(|message| admit_at(&mut state, message, 5)).collect()
    }

    #[test]
    fn a_full_queue_drops_the_newest_the_oldest_or_no_message() {
        let start = ["1 passes, 0 late", "waits until 15", "waits"];
        assert_eq!(all(Overflow::DropNewest)[..3], start);
        assert_eq!(all(Overflow::DropNewest)[3], "4 lost");
        assert_eq!(all(Overflow::DropOldest)[3], "2 lost");
        assert_eq!(all(Overflow::Block)[3], "waits");
    }

    #[test]
    fn a_link_without_a_queue_loses_messages_that_cannot_leave_at_once() {
        for overflow in [Overflow::DropNewest, Overflow::DropOldest] {
            let mut state = narrow(0, overflow);
            assert_eq!(admit_at(&mut state, 1, 5), "1 passes, 0 late");
            assert_eq!(admit_at(&mut state, 2, 14), "2 lost");
            assert_eq!(admit_at(&mut state, 3, 15), "3 passes, 0 late");
        }
    }

    #[test]
    fn queued_messages_leave_in_order_at_the_rate_of_the_link() {
        let mut state = narrow(5, Overflow::DropNewest);
        for message in 1..=3 {
            admit_at(&mut state, message, 5);
        }
        let (first, next) = state.pop_queued(Time::millis(15));
        assert_eq!((first, next), (Some((2, 0)), Some(Time::millis(25))));
        let (second, next) = state.pop_queued(Time::millis(25));
        assert_eq!((second, next), (Some((3, 0)), None));
        assert_eq!(admit_at(&mut state, 4, 34), "waits until 35");
    }

    #[test]
    fn a_lossy_link_loses_the_same_messages_each_time() {
        let loses = LinkFault::Loses { ratio: Ratio::new(1, 3) };
        let mut state = LinkFaultState::new(0, 0, loses);
        let lost = |state: &mut LinkFaultState<u32>| -> Vec<u32> {
            (0..3_000).filter(|m| admit_at(state, *m, 1).ends_with("lost")).collect()
        };
        let once = lost(&mut state);
        assert!((900..1_100).contains(&once.len()), "{}", once.len());
        assert_eq!(lost(&mut state), once);
        let late = LinkFault::Late { by: Duration::from_millis(3) };
        assert_eq!(admit_at(&mut LinkFaultState::new(0, 0, late), 1, 1), "1 passes, 3000 late");
    }
}
