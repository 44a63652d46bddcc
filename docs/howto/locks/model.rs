//! A Stateright model of the lock service. It judges the facts that `locks.toml` takes from the server's log.

use schism::fact::{FactLine, FactRecord};
use schism_protocols::refinement::{NO_STEP, RefinementModel};
use serde_json::Value;
use stateright::Model;

/// The model. A search tries tokens up to `listed`; those of a run have no limit.
pub(crate) struct Tokens {
    pub(crate) listed: u64,
}

/// The last token that was granted, and the last one with which a value was stored.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Debug)]
pub(crate) struct State {
    granted: u64,
    stored: u64,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Step {
    Grant(u64),
    Store(u64),
}

/// The step, or the guard that forbids it. A crash may lose a fact, so no guard needs an earlier one.
fn allow(state: &State, step: Step) -> Result<Step, &'static str> {
    match step {
        Step::Grant(token) if token <= state.granted => Err("tokens grow"),
        Step::Store(token) if token < state.stored => Err("a write with an old token is refused"),
        allowed => Ok(allowed),
    }
}

impl Model for Tokens {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        let all = (1..=self.listed).flat_map(|token| [Step::Grant(token), Step::Store(token)]);
        steps.extend(all.filter_map(|step| allow(state, step).ok()));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        Some(match step {
            Step::Grant(granted) => State { granted, ..*state },
            Step::Store(stored) => State { stored, ..*state },
        })
    }
}

impl RefinementModel for Tokens {
    const NAME: &'static str = "tokens";

    fn make_step(
        &self,
        state: &State,
        _: &FactRecord,
        line: Option<&FactLine>,
    ) -> Result<Step, &'static str> {
        let fact: Value = serde_json::from_str(&line.ok_or(NO_STEP)?.text).or(Err(NO_STEP))?;
        match (fact["fact"].as_str(), fact["token"].as_u64()) {
            (Some("token"), Some(token)) => allow(state, Step::Grant(token)),
            (Some("stored"), Some(token)) => allow(state, Step::Store(token)),
            _ => Err(NO_STEP),
        }
    }
}
