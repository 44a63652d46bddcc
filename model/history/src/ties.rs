//! Keeps the order of a client's operations if a coarse clock gave the answer of one and the call of
//! the next the same time.
//!
//! Events of different clients with equal times may have happened in any order, so their operations
//! overlap. If one client has an answer and a later call in a tick of the clock, one sequence of
//! events expresses both facts. If two clients have, no sequence does: it would put the answer of
//! one client before the call of the other. Such events are *tied*. Their [`Moment::order`] lets them
//! all overlap, and their [`Moment::time`] names the tick.
//!
//! A *view* is a copy of the history that has the order of at most one client in each tick. It says
//! nothing that the history does not, so a violation in a view is one of the history.

use crate::anomaly::Finding;
use crate::history::{History, Moment, NO_TIME, Operation};
use crate::id::ClientId;
use crate::spec::Spec;
use crate::time::Time;
use std::collections::{BTreeMap, BTreeSet};

/// The time of the first tick with tied events, 146,000 years after the start.
const FIRST_TICK: u64 = 1 << 62;

/// The time of the tied events of a tick. `tick` is any number below 2^60 that no other tick has.
#[cfg(feature = "formats")]
pub(crate) const fn tied_time(tick: u64) -> Time {
    Time(FIRST_TICK + tick)
}

const fn is_tied(moment: Moment) -> bool {
    FIRST_TICK <= moment.time.0 && moment.time.0 < NO_TIME.0
}

impl<S: Spec> Operation<S> {
    /// The client in a file. A final read counts as the checker's own, and keeps its client as the
    /// number of its request.
    pub(crate) fn recorded_client(&self) -> ClientId {
        if self.is_probe() { ClientId(self.request.number) } else { self.request.client }
    }

    /// Whether the answer to this operation is tied with a later call of the same client.
    pub(crate) fn is_tied_before(&self, other: &Operation<S>) -> bool {
        is_tied(self.completed)
            && self.completed.time == other.invoked.time
            && self.invoked.order < other.invoked.order
            && self.recorded_client() == other.recorded_client()
    }
}

impl<S: Spec> History<S> {
    /// Whether [`Moment::order`] lacks a part of the order of some client.
    pub(crate) fn has_ties(&self) -> bool {
        self.operations.iter().any(|operation| is_tied(operation.invoked))
    }
}

/// A tied call or answer. Sorting groups the events by tick, and then by client in its order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TiedEvent {
    tick: Time,
    client: ClientId,
    invoked: u64,
    is_answer: bool,
    order: u64,
    place: usize,
}

/// The tied events of the ticks in which some client has an answer and a later call.
struct Tick {
    events: Vec<TiedEvent>,
    /// The sorted positions of these events in the order of all events.
    orders: Vec<u64>,
    /// The clients that have an answer and a later call.
    clients: Vec<ClientId>,
}

fn ticks<S: Spec>(history: &History<S>) -> Vec<Tick> {
    let mut events = Vec::new();
    for (place, operation) in history.operations.iter().enumerate() {
        for (moment, is_answer) in [(operation.invoked, false), (operation.completed, true)] {
            if is_tied(moment) {
                let (client, invoked) = (operation.recorded_client(), operation.invoked.order);
                let Moment { order, time: tick } = moment;
                events.push(TiedEvent { tick, client, invoked, is_answer, order, place });
            }
        }
    }
    events.sort_unstable();
    let tick = |events: &[TiedEvent]| {
        let is_tie = |pair: &&[TiedEvent]| {
            pair[0].client == pair[1].client && pair[0].is_answer && !pair[1].is_answer
        };
        let mut clients: Vec<_> = events.windows(2).filter(is_tie).map(|it| it[0].client).collect();
        clients.dedup();
        let mut orders: Vec<u64> = events.iter().map(|event| event.order).collect();
        orders.sort_unstable();
        (!clients.is_empty()).then(|| Tick { events: events.to_vec(), orders, clients })
    };
    events.chunk_by(|a, b| a.tick == b.tick).filter_map(tick).collect()
}

/// For each view, the ticks that it changes, each with the client whose order it has. All ticks of
/// a client are in one view.
fn assign_views(ticks: &[Tick]) -> Vec<Vec<(usize, ClientId)>> {
    let mut ticks_of: BTreeMap<ClientId, Vec<usize>> = BTreeMap::new();
    for (index, tick) in ticks.iter().enumerate() {
        tick.clients.iter().for_each(|client| ticks_of.entry(*client).or_default().push(index));
    }
    let mut views: Vec<Vec<(usize, ClientId)>> = Vec::new();
    let mut views_of: Vec<Vec<usize>> = vec![Vec::new(); ticks.len()];
    for (client, own) in ticks_of {
        let mut taken: BTreeSet<usize> = BTreeSet::new();
        own.iter().for_each(|tick| taken.extend(&views_of[*tick]));
        let view = (0..views.len()).find(|view| !taken.contains(view)).unwrap_or(views.len());
        views.resize(views.len().max(view + 1), Vec::new());
        for tick in own {
            views_of[tick].push(view);
            views[view].push((tick, client));
        }
    }
    views
}

fn moment_of<'a, S: Spec>(view: &'a mut History<S>, event: &TiedEvent) -> &'a mut Moment {
    let operation = &mut view.operations[event.place];
    if event.is_answer { &mut operation.completed } else { &mut operation.invoked }
}

/// Calls `find` with views until it returns something. Together they have the order of each client.
/// A view has no ties, and has each operation at the same place as `history`.
pub(crate) fn find_in_views<S: Spec, T>(
    history: &History<S>,
    mut find: impl FnMut(&History<S>) -> Option<T>,
) -> Option<T> {
    let ticks = ticks(history);
    if ticks.is_empty() {
        return None;
    }
    let mut view = without_ties(history);
    assign_views(&ticks).into_iter().find_map(|changes| {
        for &(tick, client) in &changes {
            let Tick { events, orders, .. } = &ticks[tick];
            let others = |is_answer: bool| {
                events.iter().filter(move |it| it.client != client && it.is_answer == is_answer)
            };
            let own = events.iter().filter(|event| event.client == client);
            for (event, order) in others(false).chain(own).chain(others(true)).zip(orders) {
                moment_of(&mut view, event).order = *order;
            }
        }
        let found = find(&view);
        for event in changes.iter().flat_map(|(tick, _)| &ticks[*tick].events) {
            moment_of(&mut view, event).order = event.order;
        }
        found
    })
}

fn without_ties<S: Spec>(history: &History<S>) -> History<S> {
    let mut copy = history.clone();
    for operation in &mut copy.operations {
        for moment in [&mut operation.invoked, &mut operation.completed] {
            if is_tied(*moment) {
                moment.time.0 -= FIRST_TICK;
            }
        }
    }
    copy
}

/// Applies `check` to a history and to its views. That finds every violation which follows from the
/// order between one operation and the others. Evidence for a pass may come from any view.
pub(crate) fn check_with_views<S: Spec>(
    history: &History<S>,
    check: impl Fn(&History<S>) -> Finding,
) -> Finding {
    let mut finding = check(history);
    if matches!(finding, Finding::Violated(_)) {
        return finding;
    }
    let violation = find_in_views(history, |view| match check(view) {
        Finding::Unknown(_) => None,
        Finding::Holds => {
            finding = Finding::Holds;
            None
        }
        violated => Some(violated),
    });
    violation.unwrap_or(finding)
}
