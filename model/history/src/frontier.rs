//! Checks one part of an object (such as one key) for linearizability, event by event: the core of
//! the checker for whole histories and of [`StreamChecker`](crate::stream::StreamChecker).
//!
//! After each event, all *configurations* that agree with the answers so far are kept: a state, and
//! the operations under way that have already taken effect (Jayanti and others, "A universal,
//! sound, and complete forward reasoning technique", POPL 2024). When an operation returns it must
//! have taken effect, so others that are under way are tried before it in every order that could
//! matter; Lowe calls this just-in-time linearization (2017). The number of configurations does not
//! grow with the length of the history. Four rules keep it small without changing the verdict:
//! - An operation that changes nothing takes effect as soon as its answer fits.
//! - Of equal operations, the one that must return first takes effect first.
//! - If two configurations differ only in *open* operations (those that never return), the one that
//!   used fewer covers the other.
//! - An open operation is only tried if an answer that is still to come may depend on it; see
//!   [`OpenOps`].
//!
//! The configurations after an event are all that is known about the past, so a check can be
//! continued from there; see [`Cut`].

use crate::spec::RegisterAccess;
use configuration_set::{Configuration, ConfigurationSet};
use open_ops::OpenOps;
use std::hash::Hash;

mod configuration_set;
mod open_ops;

/// Largest number of operations of a part that can be under way at one time. Open operations only
/// count while they matter.
const SLOTS: usize = 128;

/// For each step of a budget, a search may use this number of bytes to remember states.
pub const BYTES_PER_STEP: u64 = 100;

/// A step of a budget pays for this number of comparisons of configurations, or for copying this
/// number of bytes of a state. So all steps take a similar time.
pub(crate) const COMPARISONS_PER_STEP: u64 = 16;
pub(crate) const COPIED_BYTES_PER_STEP: u64 = 1_024;

/// Progress is reported after this number of steps.
const PROGRESS_STEPS: u64 = 1 << 16;

/// Gets the number of steps that a search has taken since its last report.
pub(crate) type Progress<'a> = &'a dyn Fn(u64);

/// Takes steps from a budget; `None` if it has run out.
#[inline]
pub(crate) fn spend(budget: &mut u64, steps: u64, progress: Progress<'_>) -> Option<()> {
    if !crate::internal::allowance::take(steps) {
        *budget = 0;
        return None;
    }
    let before = std::mem::replace(budget, budget.saturating_sub(steps));
    let reports = before / PROGRESS_STEPS - *budget / PROGRESS_STEPS;
    if reports > 0 {
        progress(reports * PROGRESS_STEPS);
    }
    (steps <= before).then_some(())
}

/// The return of an operation that never returns.
pub(crate) const NO_RETURN: u64 = u64::MAX;

/// Defines how the operations of a part change its state. The caller numbers the operations.
pub(crate) trait Transitions {
    /// The state of the part.
    type State: Clone + Eq + Hash;

    /// Whether a read can narrow a state that stands for several. It is then tried like a write.
    const READS_CAN_NARROW: bool = false;

    /// The state after an operation, if its answer fits the state before.
    fn apply(&self, state: &Self::State, op: u32) -> Option<Self::State>;

    /// Other states that an operation may lead to, if the object is nondeterministic.
    #[inline]
    fn alternatives(&self, _state: &Self::State, _op: u32) -> Vec<Self::State> {
        Vec::new()
    }

    /// Whether the answer of a read fits the state without narrowing it.
    #[inline]
    fn fits(&self, state: &Self::State, op: u32) -> bool {
        self.apply(state, op).is_some()
    }

    /// Whether an operation changes nothing if its answer fits.
    fn is_read_only(&self, op: u32) -> bool;

    /// Whether two operations have the same effect and the same answer.
    fn is_equivalent(&self, one: u32, other: u32) -> bool;

    /// Whether some answer may depend on whether an open operation takes effect.
    #[inline]
    fn can_matter(&self, _op: u32) -> bool {
        true
    }

    /// The approximate number of bytes that a state takes on the heap.
    #[inline]
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    /// The effect of an operation on a register, or its possible effect if it has no answer. `None`
    /// if it is no such access.
    fn access(&self, op: u32) -> Option<RegisterAccess>;
}

/// The state of the check between two events.
pub(crate) struct Frontier<State> {
    slots: Vec<Slot>,
    /// Bit sets of the slots in use, of those whose operations change nothing, and of those whose
    /// operations are open.
    used_slots: u128,
    read_only_slots: u128,
    open_slots: u128,
    open_ops: OpenOps,
    /// Number of operations that have been called.
    pub(crate) called: usize,
    configurations: ConfigurationSet<State>,
    next: ConfigurationSet<State>,
    seen: ConfigurationSet<State>,
    stack: Vec<Configuration<State>>,
    /// Limit for the approximate number of bytes that all configurations take during a return, and
    /// their present number.
    memory: u64,
    pub(crate) used_memory: u64,
    /// The operations that took effect, each with the index of the entry before it, if an order is
    /// wanted. The first entry is the root. `u32::MAX` marks the beginning of an order.
    log: Option<Vec<(u32, u32)>>,
}

/// An operation under way.
#[derive(Clone, Copy)]
struct Slot {
    op: u32,
    ret: u64,
    /// The slots of equal operations that must take effect before it.
    before: u128,
    /// The kind of an open operation; see [`OpenOps`].
    kind: u32,
}

impl<State: Clone + Eq + Hash> Frontier<State> {
    /// A frontier without configurations: [`Frontier::start`] adds them. If `wants_order` is true,
    /// the order that explains the part is recorded.
    pub(crate) fn new(wants_order: bool, memory: u64) -> Self {
        Frontier {
            slots: Vec::new(),
            used_slots: 0,
            read_only_slots: 0,
            open_slots: 0,
            open_ops: OpenOps::default(),
            called: 0,
            configurations: ConfigurationSet::new(),
            next: ConfigurationSet::new(),
            seen: ConfigurationSet::new(),
            stack: Vec::new(),
            memory,
            used_memory: 0,
            log: wants_order.then(|| vec![(0, u32::MAX)]),
        }
    }

    /// Adds a possible state, with the operations under way that have taken effect in it. They must
    /// have been called before. `None` if there are too many.
    pub(crate) fn start<T>(&mut self, transitions: &T, state: State, ops: &[u32]) -> Option<()>
    where
        T: Transitions<State = State>,
    {
        let mut used = 0;
        for op in ops {
            let slot = match self.slot_of(*op) {
                Some(slot) => slot,
                None => match self.open_ops.take(*op) {
                    Some(kind) => self.add_open_slot(transitions, *op, kind)?,
                    None => continue,
                },
            };
            used |= 1 << slot;
        }
        let last = append_to_log(&mut self.log, 0, u32::MAX);
        let start = self.with_reads_applied(transitions, Configuration { state, used, last });
        self.configurations.insert(start, self.open_slots);
        Some(())
    }

    /// Handles the call of an operation that returns at `ret`. `None` if too many are under way.
    pub(crate) fn call<T>(&mut self, transitions: &T, op: u32, ret: u64) -> Option<()>
    where
        T: Transitions<State = State>,
    {
        self.called += 1;
        if ret == NO_RETURN {
            if transitions.can_matter(op) {
                self.open_ops.add(transitions, op);
            }
            return Some(());
        }
        let slot = self.add_slot(transitions, op, ret)?;
        if transitions.is_read_only(op) {
            self.read_only_slots |= 1 << slot;
            for configuration in &mut self.configurations.all {
                if transitions.fits(&configuration.state, op) {
                    configuration.used |= 1 << slot;
                    configuration.last = append_to_log(&mut self.log, configuration.last, op);
                }
            }
        }
        Some(())
    }

    /// Handles the return of an operation: only configurations remain in which it has taken effect.
    /// Returns whether there are any. Each operation that is tried takes one from the budget; `None`
    /// if it or the memory ran out, or if too many operations matter at one time.
    pub(crate) fn ret<T: Transitions<State = State>>(
        &mut self,
        transitions: &T,
        op: u32,
        budget: &mut u64,
        progress: Progress<'_>,
    ) -> Option<bool> {
        let bit = 1_u128 << self.slot_of(op)?;
        self.next.clear();
        self.seen.clear();
        self.used_memory = 0;
        let mut current = std::mem::replace(&mut self.configurations, ConfigurationSet::new());
        spend(budget, current.all.len() as u64 / COMPARISONS_PER_STEP, progress)?;
        for configuration in current.drain() {
            self.used_memory += configuration_bytes(transitions, &configuration);
            if configuration.used & bit == 0 {
                self.stack.push(configuration);
            } else {
                self.next.insert(configuration.without(bit), self.open_slots);
                spend(budget, self.comparison_steps(), progress)?;
            }
        }
        if !self.stack.is_empty() {
            let closed = bits(self.used_slots & !self.open_slots);
            self.open_ops.select(transitions, closed.map(|slot| self.slots[slot].op));
        }
        while let Some(from) = self.stack.pop() {
            if self.used_memory > self.memory {
                return None;
            }
            let tried = self.expand(transitions, &from, bit)?;
            let copies = transitions.heap_bytes(&from.state) as u64 / COPIED_BYTES_PER_STEP;
            spend(budget, tried * (1 + copies) + self.comparison_steps(), progress)?;
        }
        self.free_slots(bit);
        current.clear();
        self.configurations = std::mem::replace(&mut self.next, current);
        if self.open_slots != 0 {
            self.free_open_slots();
        }
        Some(!self.configurations.all.is_empty())
    }

    /// Tries each operation that can take effect next in a configuration, and returns their number.
    /// `bit` is the slot of the operation that returns. `None` if too many operations matter.
    #[inline]
    fn expand<T>(&mut self, transitions: &T, from: &Configuration<State>, bit: u128) -> Option<u64>
    where
        T: Transitions<State = State>,
    {
        self.add_selected_ops(transitions, from.used)?;
        let open = self.open_slots;
        // The last one pushed is expanded first: closed operations before open ones, and of those
        // the lowest slot.
        let skipped = if T::READS_CAN_NARROW { 0 } else { self.read_only_slots };
        let ready = self.used_slots & !from.used & !skipped;
        let useful = ready & self.open_ops.selected_slots;
        let mut tried = 0;
        for slot in bits(useful).chain(bits_descending(ready & !open)) {
            let Slot { op, before, .. } = self.slots[slot];
            if before & self.used_slots & !from.used != 0 {
                continue;
            }
            tried += 1;
            let first = transitions.apply(&from.state, op);
            for state in first.into_iter().chain(transitions.alternatives(&from.state, op)) {
                if open >> slot & 1 == 1 && state == from.state {
                    continue;
                }
                let last = append_to_log(&mut self.log, from.last, op);
                let to = Configuration { state, used: from.used | 1 << slot, last };
                let to = self.with_reads_applied(transitions, to);
                let bytes = configuration_bytes(transitions, &to);
                let is_new = if to.used & bit != 0 {
                    self.next.insert(to.without(bit), open)
                } else {
                    let is_new = self.seen.insert(to.clone(), open);
                    self.stack.extend(is_new.then_some(to));
                    is_new
                };
                self.used_memory += if is_new { bytes } else { 0 };
            }
        }
        Some(tried)
    }

    /// The steps that the comparisons since the last call cost.
    #[inline]
    const fn comparison_steps(&mut self) -> u64 {
        let comparisons = self.next.comparisons + self.seen.comparisons;
        self.next.comparisons = comparisons % COMPARISONS_PER_STEP;
        self.seen.comparisons = 0;
        comparisons / COMPARISONS_PER_STEP
    }

    /// Lets all operations take effect that change nothing and fit the state.
    fn with_reads_applied<T: Transitions<State = State>>(
        &mut self,
        transitions: &T,
        mut configuration: Configuration<State>,
    ) -> Configuration<State> {
        for slot in bits(self.read_only_slots & !configuration.used) {
            let op = self.slots[slot].op;
            if transitions.fits(&configuration.state, op) {
                configuration.used |= 1 << slot;
                configuration.last = append_to_log(&mut self.log, configuration.last, op);
            }
        }
        configuration
    }

    fn slot_of(&self, op: u32) -> Option<usize> {
        bits(self.used_slots).find(|slot| self.slots[*slot].op == op)
    }

    /// Gives a slot to an operation; `None` if none is free.
    fn add_slot<T: Transitions>(&mut self, transitions: &T, op: u32, ret: u64) -> Option<usize> {
        let slot = (!self.used_slots).trailing_zeros() as usize;
        if slot == SLOTS {
            return None;
        }
        let mut new = Slot { op, ret, before: 0, kind: 0 };
        for other in bits(self.used_slots) {
            let known = &mut self.slots[other];
            known.before &= !(1 << slot);
            if transitions.is_equivalent(op, known.op) {
                if known.ret <= ret {
                    new.before |= 1 << other;
                } else {
                    known.before |= 1 << slot;
                }
            }
        }
        match self.slots.get_mut(slot) {
            Some(free) => *free = new,
            None => self.slots.push(new),
        }
        self.used_slots |= 1 << slot;
        Some(slot)
    }

    fn add_open_slot<T: Transitions>(
        &mut self,
        transitions: &T,
        op: u32,
        kind: u32,
    ) -> Option<usize> {
        let slot = self.add_slot(transitions, op, NO_RETURN)?;
        self.slots[slot].kind = kind;
        self.open_slots |= 1 << slot;
        self.open_ops.add_slot(kind, slot);
        Some(slot)
    }

    /// Gives slots to the open operations that a configuration may need: to one of each selected
    /// kind. `used` are the operations that have taken effect in it.
    #[inline]
    fn add_selected_ops<T: Transitions>(&mut self, transitions: &T, used: u128) -> Option<()> {
        for at in 0..self.open_ops.selected.len() {
            let kind = self.open_ops.selected[at];
            if let Some(op) = self.open_ops.next_without_slot(kind, used) {
                self.add_open_slot(transitions, op, kind)?;
            }
        }
        Some(())
    }

    fn free_slots(&mut self, slots: u128) {
        self.used_slots &= !slots;
        self.read_only_slots &= !slots;
        self.open_slots &= !slots;
    }

    /// Frees the slots of the open operations that have taken effect in every configuration. If
    /// slots are scarce, those that have taken effect in none lose theirs, too.
    fn free_open_slots(&mut self) {
        let (mut in_all, mut in_some) = (self.open_slots, 0);
        for configuration in &self.configurations.all {
            in_all &= configuration.used;
            in_some |= configuration.used;
        }
        let are_scarce = self.used_slots.count_ones() as usize > SLOTS / 2;
        let in_none = if are_scarce { self.open_slots & !in_some } else { 0 };
        if in_all | in_none == 0 {
            return;
        }
        for slot in bits(in_all | in_none) {
            let Slot { op, kind, .. } = self.slots[slot];
            self.open_ops.free_slot(kind, slot, (in_none >> slot & 1 == 1).then_some(op));
        }
        for configuration in &mut self.configurations.all {
            configuration.used &= !in_all;
        }
        self.free_slots(in_all | in_none);
    }

    /// All possible states.
    pub(crate) fn states_mut(&mut self) -> impl Iterator<Item = &mut State> {
        self.configurations.all.iter_mut().map(|configuration| &mut configuration.state)
    }

    /// The state, if only one is possible.
    pub(crate) fn only_state(&self) -> Option<&State> {
        if let [one] = &self.configurations.all[..] { Some(&one.state) } else { None }
    }

    /// Saves the configurations and the operations under way after the event at `at`.
    pub(crate) fn cut(&self, at: u64) -> Cut<State> {
        let pending = bits(self.used_slots).map(|slot| self.slots[slot].op);
        let starts = self.configurations.all.iter().map(|configuration| {
            let used = bits(configuration.used).map(|slot| self.slots[slot].op);
            (configuration.state.clone(), used.collect())
        });
        Cut {
            at,
            called: self.called,
            pending: pending.chain(self.open_ops.waiting()).collect(),
            starts: starts.collect(),
        }
    }

    /// An order that explains the operations so far, and the index of the configuration that it
    /// started with.
    pub(crate) fn order(&self) -> (Vec<usize>, usize) {
        let (Some(log), Some(found)) = (&self.log, self.configurations.all.first()) else {
            return (Vec::new(), 0);
        };
        let mut order = Vec::new();
        let mut entry = found.last;
        while log[entry as usize].1 != u32::MAX {
            let (before, op) = log[entry as usize];
            order.push(op as usize);
            entry = before;
        }
        order.reverse();
        let earlier = log[1..].iter().take(entry as usize).filter(|(_, op)| *op == u32::MAX);
        (order, earlier.count().saturating_sub(1))
    }
}

/// The state of a check between two events, from which it can be continued later.
#[derive(Clone, Debug)]
pub(crate) struct Cut<State> {
    /// Moment of the last event before the cut.
    pub(crate) at: u64,
    /// Number of operations that had been called by then.
    pub(crate) called: usize,
    /// The operations under way that may still matter.
    pub(crate) pending: Vec<u32>,
    /// The configurations: states, each with the operations under way that had taken effect.
    pub(crate) starts: Vec<(State, Vec<u32>)>,
}

/// The approximate number of bytes that a configuration takes in the sets and on the stack.
#[inline]
fn configuration_bytes<T: Transitions>(
    transitions: &T,
    configuration: &Configuration<T::State>,
) -> u64 {
    let each = size_of::<Configuration<T::State>>() + transitions.heap_bytes(&configuration.state);
    2 * each as u64 + 32
}

/// Adds an operation to the log, if there is one, and returns its index there.
#[inline]
fn append_to_log(log: &mut Option<Vec<(u32, u32)>>, after: u32, op: u32) -> u32 {
    log.as_mut().map_or(0, |log| {
        log.push((after, op));
        log.len() as u32 - 1
    })
}

/// Positions of the bits that are set, in ascending order.
#[inline]
fn bits(mut word: u128) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let at = word.trailing_zeros() as usize;
        word &= word.wrapping_sub(1);
        (at < SLOTS).then_some(at)
    })
}

/// Positions of the bits that are set, in descending order.
#[inline]
fn bits_descending(mut word: u128) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let at = word.checked_ilog2()? as usize;
        word ^= 1 << at;
        Some(at)
    })
}
