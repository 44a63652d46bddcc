//! Follows a counter that may skip numbers without reporting it.

use stateright::{Model, Property};

use super::{RefinementCheck, RefinementFailure, RefinementModel, STATES_MAX};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::fact::{Fact, FactRecord};

/// Counts up by one, or skips up to `losses` numbers in a step that is not reported.
struct Counter {
    losses: u64,
}

#[derive(Clone, PartialEq, Debug)]
enum Step {
    Count,
    Lose(u64),
}

impl Model for Counter {
    type State = u64;
    type Action = Step;

    fn init_states(&self) -> Vec<u64> {
        vec![0]
    }

    fn actions(&self, _state: &u64, steps: &mut Vec<Step>) {
        steps.push(Step::Count);
        steps.extend((1..=self.losses).map(Step::Lose));
    }

    fn next_state(&self, state: &u64, step: Step) -> Option<u64> {
        Some(match step {
            Step::Count => state + 1,
            Step::Lose(by) => state + by,
        })
    }

    fn properties(&self) -> Vec<Property<Counter>> {
        vec![
            Property::always("it is never 6", |_, count| *count != 6),
            Property::sometimes("it is 100", |_, count| *count == 100),
        ]
    }
}

impl RefinementModel for Counter {
    const NAME: &'static str = "counter";

    fn matches_fact(&self, before: &u64, step: &Step, told: &FactRecord) -> bool {
        let Fact::Custom { values: [n, ..], name } = told.fact else { return false };
        *step == Step::Count && (name == "any" || n == before + 1)
    }

    fn is_unreported(&self, step: &Step) -> bool {
        matches!(step, Step::Lose(_))
    }
}

fn told(name: &'static str, n: u64) -> FactRecord {
    let fact = Fact::Custom { name, values: [n, 0, 0] };
    FactRecord { time: Time::ZERO, order: 0, node: NodeId(1), incarnation: 0, fact }
}

#[test]
fn at_most_two_unreported_steps_may_precede_a_fact() {
    let model = Counter { losses: 1 };
    let mut walk = RefinementCheck::new(&model);
    assert_eq!(walk.check_fact(&told("counted", 1)), Ok(()));
    assert_eq!(walk.check_fact(&told("counted", 4)), Ok(()));
    assert_eq!(walk.states(), [4]);
    let steps = vec![Step::Count, Step::Lose(1)];
    let refused = RefinementFailure::Refused { states: vec![4], steps, accepted: 2 };
    assert_eq!(walk.check_fact(&told("counted", 8)), Err(refused));
}

#[test]
fn facts_that_the_model_does_not_know_are_ignored() {
    let model = Counter { losses: 0 };
    let mut walk = RefinementCheck::new(&model);
    let other = FactRecord { fact: Fact::Committed { index: 9 }, ..told("counted", 0) };
    assert_eq!(walk.check_fact(&other), Ok(()));
    assert_eq!(walk.states(), [0]);
}

#[test]
fn an_invariant_is_broken_only_if_every_path_breaks_it() {
    // Before 8 is counted, steps of 1 pass through 6, and a step of 2 can skip it.
    for (losses, broken) in [(1, Some(("it is never 6", &6))), (2, None)] {
        let model = Counter { losses };
        let mut walk = RefinementCheck::new(&model);
        for count in [2, 5, 8] {
            assert_eq!(walk.broken_invariant(), None);
            assert_eq!(walk.check_fact(&told("counted", count)), Ok(()));
        }
        assert_eq!(walk.broken_invariant(), broken);
    }
}

#[test]
fn too_many_possible_states_are_an_error() {
    let model = Counter { losses: STATES_MAX as u64 };
    let mut walk = RefinementCheck::new(&model);
    assert_eq!(walk.check_fact(&told("any", 0)), Err(RefinementFailure::TooManyStates));
}
