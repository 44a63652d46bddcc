//! Orders the events that have the same timestamp, so that operations of different clients overlap
//! and those of one client do not. [`crate::ties`] explains the case of several clients.

use super::timestamps::{MISSING, Timestamp};
use std::ops::Range;

/// The position of an event among those of its tick.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    First,
    /// The client has an answer and a later call in this tick.
    InClient,
    /// The answers of such clients, if there are several clients.
    TiedAnswer,
    Last,
}

/// A call or an answer. Sorting puts the events in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TimedEvent {
    pub time: Timestamp,
    pub phase: Phase,
    /// Decides within a phase.
    pub order: u64,
    /// The operation.
    pub index: u32,
    pub is_answer: bool,
}

/// Says how far the file shows the order of a client's operations.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Listing {
    /// The lines follow the times, so they also decide between equal times.
    InOrder,
    Unsorted,
    /// Some operations overlap, so the name may stand for several threads.
    Overlapping,
}

pub(super) struct ClientOrder<'a> {
    /// The timestamps of each call and its answer.
    times: &'a [[Timestamp; 2]],
    /// The client of each operation.
    clients: Vec<u32>,
    /// The position of each operation, by its start, its end and its line.
    ranks: Vec<u32>,
    listings: Vec<Listing>,
}

/// An operation without an answer counts as one that ends at once.
const fn interval([call, answer]: [Timestamp; 2]) -> (Timestamp, Timestamp) {
    (call, if answer == MISSING { call } else { answer })
}

impl<'a> ClientOrder<'a> {
    /// Clients must be numbered from 0 without large gaps.
    pub(super) fn new(times: &'a [[Timestamp; 2]], clients: Vec<u32>) -> ClientOrder<'a> {
        let mut sorted: Vec<u32> = (0..times.len() as u32).collect();
        sorted.sort_by_key(|index| interval(times[*index as usize]));
        let count = clients.iter().max().map_or(0, |last| *last as usize + 1);
        let mut listings = vec![Listing::InOrder; count];
        let mut previous = vec![(0, MISSING); count];
        let mut ranks = vec![0; times.len()];
        for (rank, index) in (0..).zip(sorted) {
            let client = clients[index as usize] as usize;
            let (start, end) = interval(times[index as usize]);
            let listing = match std::mem::replace(&mut previous[client], (index, end)) {
                (_, previous_end) if start < previous_end => Listing::Overlapping,
                (previous_index, _) if index < previous_index => Listing::Unsorted,
                _ => Listing::InOrder,
            };
            listings[client] = listings[client].max(listing);
            ranks[index as usize] = rank;
        }
        ClientOrder { times, clients, ranks, listings }
    }

    /// Reorders the events of one tick, whose calls come before its answers. Returns the positions
    /// of the events that are tied.
    pub(super) fn arrange(&self, tick: &mut [TimedEvent]) -> Range<usize> {
        if tick.len() < 2 || tick[0].is_answer || !tick[tick.len() - 1].is_answer {
            return 0..0;
        }
        let client = |event: &TimedEvent| self.clients[event.index as usize];
        tick.sort_unstable_by_key(|event| (client(event), self.position(event)));
        let own_events = tick.chunk_by_mut(|a, b| client(a) == client(b));
        let is_contested = own_events.map(|own| u32::from(self.mark(own))).sum::<u32>() > 1;
        let mut tied = 0..0;
        for event in tick.iter_mut().filter(|_| is_contested) {
            tied.start += usize::from(event.phase == Phase::First);
            tied.end += usize::from(event.phase != Phase::Last);
            if event.phase == Phase::InClient && event.is_answer {
                event.phase = Phase::TiedAnswer;
            }
        }
        tick.sort_unstable();
        tied
    }

    fn position(&self, event: &TimedEvent) -> u64 {
        2 * u64::from(self.ranks[event.index as usize]) + u64::from(event.is_answer)
    }

    /// Moves the sorted events of one client into [`Phase::InClient`], if an answer is known to
    /// come before a call. Returns whether one does.
    fn mark(&self, own: &mut [TimedEvent]) -> bool {
        let is_instant = |event: &TimedEvent| {
            let (start, end) = interval(self.times[event.index as usize]);
            start == end
        };
        let has_unordered_instants =
            match self.listings[self.clients[own[0].index as usize] as usize] {
                Listing::InOrder => false,
                Listing::Unsorted => {
                    own.iter().filter(|it| is_instant(it) && !it.is_answer).count() > 1
                }
                Listing::Overlapping => return false,
            };
        let is_ordered = |event: &TimedEvent| !(has_unordered_instants && is_instant(event));
        let from_answer = own.iter().filter(|it| is_ordered(it)).skip_while(|it| !it.is_answer);
        if { from_answer }.all(|event| event.is_answer) {
            return false;
        }
        for event in own.iter_mut().filter(|event| is_ordered(event)) {
            (event.phase, event.order) = (Phase::InClient, self.position(event));
        }
        true
    }
}
