//! Decides whether some order explains the operations of one part, and chooses the fastest method
//! that suits them.

use super::absent_value::{self, AbsentValue};
use super::part_frontier::{FrontierResult, PartFrontier, Spending};
use super::parts::CheckedOp;
use super::search::{Decision, Search};
use super::transitions::RegisterTransitions;
use super::{append_lists, change_order, collections, local_search};
use crate::frontier::{Cut, NO_RETURN, Transitions};
use crate::spec::Spec;

/// The verdict on a part, and what the method found out on the way.
#[derive(Debug)]
pub(super) struct PartDecision<State> {
    pub(super) decision: Decision,
    /// The earliest return at which the part may be refuted, if known: every prefix that ends
    /// before it is linearizable. The first refuted prefix may end later, because the method also
    /// uses later answers.
    pub(super) earliest_refutation: Option<u64>,
    /// An order that explains the part, as indices into it, if one was asked for.
    pub(super) order: Vec<usize>,
    /// The state at the beginning of that order, if it is known.
    pub(super) initial_state: Option<State>,
    /// Points in a large refuted part from which its end can be judged without the beginning.
    pub(super) cuts: Vec<Cut<KnownState<State>>>,
    /// The answer that refutes a register which is too hard for the frontier.
    pub(super) absent_value: Option<AbsentValue>,
}

impl<State> PartDecision<State> {
    /// A linearizable part. `order` explains it from the initial state, or is empty if no order is
    /// wanted.
    pub(super) fn from_order(initial_state: State, order: Vec<usize>) -> PartDecision<State> {
        PartDecision {
            order,
            initial_state: Some(initial_state),
            ..PartDecision::from_decision(Decision::Linearizable)
        }
    }

    pub(super) const fn from_decision(decision: Decision) -> PartDecision<State> {
        PartDecision {
            decision,
            earliest_refutation: None,
            order: Vec::new(),
            initial_state: None,
            cuts: Vec::new(),
            absent_value: None,
        }
    }
}

/// The result that the caller needs besides the verdict: none, an order that explains the part, or
/// cuts that help to explain a refutation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WantedResult {
    Decision,
    Order,
    Cuts,
}

/// A possible state of the object at some moment.
#[derive(Clone, Debug)]
pub(super) enum KnownState<State> {
    /// A register with this value.
    Value(Option<u64>),
    /// The state of any object.
    State(State),
}

/// The known state at the beginning of a window, when its first operations are already under way.
#[derive(Clone, Debug)]
pub(super) enum WindowStart<State> {
    /// The object is a register with an unknown value.
    Register,
    /// The object is in one of these states. Each comes with the operations under way that have
    /// already taken effect in it, as places in the history.
    States(Vec<(KnownState<State>, Vec<usize>)>),
}

/// Decides about the operations of a part, which are sorted by their calls. Each operation that is
/// tried takes one from the budget.
pub(super) fn decide<S: Spec>(
    search: &mut Search<'_, S>,
    part: &[CheckedOp<'_, S>],
    wanted: WantedResult,
    budget: &mut u64,
) -> PartDecision<S::State> {
    // An open operation never returns, so it overlaps all that come after it.
    let overlaps = |pair: &[CheckedOp<'_, S>]| pair[0].ret >= pair[1].call;
    if !S::NONDETERMINISTIC
        && part.iter().all(CheckedOp::is_closed)
        && !part.windows(2).any(overlaps)
    {
        return decide_sequential(part);
    }
    if let Some(decided) = change_order::decide(part, wanted, budget) {
        return decided;
    }
    if let Some(decided) = append_lists::decide(part, wanted) {
        return decided;
    }
    // The methods for collections give a verdict, but no order.
    if wanted != WantedResult::Order
        && let Some(decision) = collections::decide(part)
    {
        return PartDecision::from_decision(decision);
    }
    let registers = RegisterTransitions::from_part(part);
    let registers = registers.as_ref();
    let has_shortcuts = part.len() >= SHORTCUTS_MIN
        && !S::NONDETERMINISTIC
        && (registers.is_some() || local_search::is_counter(part));
    // The local search may take a quarter of the budget, the frontier half, and the search the rest.
    let patience = *budget / 4;
    let first_patience = patience.min(PATIENCE_PER_OP * part.len() as u64);
    if has_shortcuts
        && let Some(decided) = decide_quickly(part, registers, wanted, first_patience, budget)
    {
        return decided;
    }
    let spending = Spending::Freely(search.progress);
    let mut half = *budget / 2;
    *budget -= half;
    let decided = decide_by_frontier(part, registers, wanted, spending, &mut half);
    *budget += half;
    if decided.decision != Decision::Unknown {
        return decided;
    }
    if has_shortcuts
        && patience > first_patience
        && let Some(order) = local_search::find_order(part, registers, patience, budget)
    {
        return PartDecision::from_order(S::init(), order);
    }
    // The depth-first search may find an order even if the frontier gets too large.
    let decision = search.run(part, budget);
    PartDecision { order: search.order().collect(), ..PartDecision::from_decision(decision) }
}

/// The frontier decides about smaller parts so fast that no other method is tried before it.
const SHORTCUTS_MIN: usize = 24;

/// Steps that the frontier may take at once in an easy part.
const BURST: u64 = 2_048;

/// For each operation, the steps that the first local search may spend at one answer.
const PATIENCE_PER_OP: u64 = 64;

/// Decides about a register or counter by the methods whose work grows linearly.
fn decide_quickly<S: Spec>(
    part: &[CheckedOp<'_, S>],
    registers: Option<&RegisterTransitions>,
    wanted: WantedResult,
    patience: u64,
    budget: &mut u64,
) -> Option<PartDecision<S::State>> {
    let mut burst = BURST.min(*budget).min(8 * part.len() as u64);
    let decided = decide_by_frontier(part, registers, wanted, Spending::Paced, &mut burst);
    if decided.decision != Decision::Unknown {
        return Some(decided);
    }
    let absent_value = registers.and_then(|registers| absent_value::find(part, registers));
    if absent_value.is_some() {
        return Some(PartDecision {
            absent_value,
            ..PartDecision::from_decision(Decision::Refuted)
        });
    }
    let order = local_search::find_order(part, registers, patience, budget)?;
    Some(PartDecision::from_order(S::init(), order))
}

/// Decides about operations that were called one after the other.
fn decide_sequential<S: Spec>(part: &[CheckedOp<'_, S>]) -> PartDecision<S::State> {
    let mut state = S::init();
    let mut is_wrong =
        |operation: &&CheckedOp<'_, S>| !operation.allows(&S::apply(&mut state, operation.op));
    match part.iter().find(&mut is_wrong) {
        None => PartDecision::from_order(S::init(), (0..part.len()).collect()),
        Some(wrong) => PartDecision {
            earliest_refutation: Some(wrong.ret),
            ..PartDecision::from_decision(Decision::Refuted)
        },
    }
}

/// Decides by the frontier alone. `registers` are the transitions of the part if it is a register.
pub(super) fn decide_by_frontier<S: Spec>(
    part: &[CheckedOp<'_, S>],
    registers: Option<&RegisterTransitions>,
    wanted: WantedResult,
    spending: Spending<'_>,
    budget: &mut u64,
) -> PartDecision<S::State> {
    match registers {
        Some(registers) => decide_by(registers, 0, part, wanted, spending, budget, |number| {
            KnownState::Value(registers.value(*number))
        }),
        None => decide_by(&part, S::init(), part, wanted, spending, budget, |state| {
            KnownState::State(state.clone())
        }),
    }
}

fn decide_by<S: Spec, T: Transitions>(
    transitions: &T,
    init: T::State,
    part: &[CheckedOp<'_, S>],
    wanted: WantedResult,
    spending: Spending<'_>,
    budget: &mut u64,
    known_state: impl Fn(&T::State) -> KnownState<S::State>,
) -> PartDecision<S::State> {
    let starts = [(init, Vec::new())];
    let (decided, _, cuts) = run_frontier(transitions, part, &starts, 0, wanted, spending, budget);
    if decided.earliest_refutation.is_none() {
        let order = if decided.decision == Decision::Refuted { Vec::new() } else { decided.order };
        return PartDecision { order, initial_state: Some(S::init()), ..decided };
    }
    let cuts = cuts.into_iter().map(|cut| Cut {
        at: cut.at,
        called: cut.called,
        pending: cut.pending,
        starts: cut.starts.iter().map(|(state, used)| (known_state(state), used.clone())).collect(),
    });
    PartDecision { initial_state: Some(S::init()), cuts: cuts.collect(), ..decided }
}

/// Decides about the operations of a window, of which the first `called` were under way at its
/// beginning.
pub(super) fn decide_window<S: Spec>(
    start: &WindowStart<S::State>,
    part: &[CheckedOp<'_, S>],
    called: usize,
    wanted: WantedResult,
    budget: &mut u64,
) -> PartDecision<S::State> {
    let indices = |used: &[usize]| indices_of(&part[..called], used);
    let (mut values, mut states) = (Vec::new(), Vec::new());
    if let WindowStart::States(known) = start {
        for (state, used) in known {
            match state {
                KnownState::Value(value) => values.push((*value, indices(used))),
                KnownState::State(state) => states.push((state.clone(), indices(used))),
            }
        }
    }
    if !states.is_empty() {
        let (decided, first, _) =
            run_frontier(&part, part, &states, called, wanted, Spending::SILENTLY, budget);
        let initial_state = states.get(first).map(|(state, _)| state.clone());
        return PartDecision { initial_state, ..decided };
    }
    let Some(mut registers) = RegisterTransitions::from_part(part) else {
        return PartDecision::from_decision(Decision::Unknown);
    };
    let starts: Vec<(u32, Vec<u32>)> = match start {
        WindowStart::Register => {
            registers.value_numbers().map(|number| (number, Vec::new())).collect()
        }
        WindowStart::States(_) => {
            values.into_iter().map(|(value, used)| (registers.number(value), used)).collect()
        }
    };
    run_frontier(&registers, part, &starts, called, wanted, Spending::SILENTLY, budget).0
}

/// Goes through a part with a frontier. It begins with the configurations `starts`, when the first
/// `called` operations were already under way. Also returns the index of the configuration with
/// which the order begins, and the cuts if they are wanted.
#[allow(clippy::type_complexity, reason = "three results that belong to different callers")]
fn run_frontier<S: Spec, T: Transitions>(
    transitions: &T,
    part: &[CheckedOp<'_, S>],
    starts: &[(T::State, Vec<u32>)],
    called: usize,
    wanted: WantedResult,
    spending: Spending<'_>,
    budget: &mut u64,
) -> (PartDecision<S::State>, usize, Vec<Cut<T::State>>) {
    let mut frontier = PartFrontier::new(transitions, part, wanted, *budget);
    frontier.spending = spending;
    let started = frontier.start(starts, called);
    let result =
        started.map_or(FrontierResult::Unknown, |()| frontier.run_until(NO_RETURN, budget));
    let earliest_refutation =
        if let FrontierResult::Refuted(moment) = result { Some(moment) } else { None };
    let (order, first) = frontier.order();
    let decided = PartDecision {
        earliest_refutation,
        order,
        ..PartDecision::from_decision(result.decision())
    };
    (decided, first, frontier.into_cuts())
}

/// Moves the beginning of a window forward to `moment`. Returns what is known then, and the
/// operations under way, as places in the history. `None` if the states are unknown or the budget
/// ran out.
pub(super) fn advance_window<S: Spec>(
    start: &WindowStart<S::State>,
    part: &[CheckedOp<'_, S>],
    called: usize,
    moment: u64,
    budget: &mut u64,
) -> Option<(WindowStart<S::State>, Vec<usize>)> {
    let WindowStart::States(starts) = start else { return None };
    let starts = starts.iter().map(|(state, used)| match state {
        KnownState::State(state) => Some((state.clone(), indices_of(&part[..called], used))),
        KnownState::Value(_) => None,
    });
    let starts: Vec<(S::State, Vec<u32>)> = starts.collect::<Option<_>>()?;
    let mut frontier = PartFrontier::new(&part, part, WantedResult::Decision, *budget);
    frontier.start(&starts, called)?;
    if frontier.run_until(moment, budget) != FrontierResult::Linearizable {
        return None;
    }
    let cut = frontier.cut(moment);
    let places = |ops: Vec<u32>| ops.into_iter().map(|op| part[op as usize].place).collect();
    let starts =
        cut.starts.into_iter().map(|(state, used)| (KnownState::State(state), places(used)));
    Some((WindowStart::States(starts.collect()), places(cut.pending)))
}

/// Indices of those operations that have one of these places in the history.
fn indices_of<S: Spec>(ops: &[CheckedOp<'_, S>], places: &[usize]) -> Vec<u32> {
    let ops = (0..).zip(ops);
    ops.filter(|(_, operation)| places.contains(&operation.place)).map(|(op, _)| op).collect()
}
