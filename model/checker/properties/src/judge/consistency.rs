//! Properties of what clients see: linearizability, or a weaker consistency model.
//! `schism-history` decides both.

use super::final_reads::judge_final;
use super::{Property, workload};
use schism_core::campaign;
use schism_core::node::Node;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyViolation, SEQUENTIAL};
use schism_history::history::{History, Operation};
use schism_history::isolation;
use schism_history::linearizability::{self, Finding};
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;

pub use schism_history::consistency::ConsistencyModel;

/// The property that the system behaves, for its clients, like one object that executes one
/// operation at a time.
#[derive(Clone, Copy, Debug)]
pub struct Linearizable {
    /// Bounds the work for each part of the object; see [`linearizability::check`]. A smaller budget
    /// is tried first.
    pub budget: u64,
}

impl Default for Linearizable {
    /// A budget that takes some seconds if it is used up.
    fn default() -> Linearizable {
        Linearizable { budget: FIRST_BUDGET * GROWTH * GROWTH }
    }
}

/// A budget that takes a fraction of a second if it is used up, and decides nearly all runs.
const FIRST_BUDGET: u64 = 1 << 19;
const GROWTH: u64 = 4;

/// Repeats `check` with growing budgets, until it decides or has had the budget `last`. A large budget alone
/// would be slow, because each method of a checker uses up its share before the next one begins.
fn with_growing_budget<Found>(
    (first, last): (u64, u64),
    check: impl Fn(u64) -> Found,
    is_unknown: impl Fn(&Found) -> bool,
) -> Found {
    let mut budget = first.min(last);
    loop {
        let found = check(budget);
        if budget == last || !is_unknown(&found) || campaign::is_cancelled() {
            return found;
        }
        budget = budget.saturating_mul(GROWTH).min(last);
    }
}

/// How to get a verdict for runs that use up every budget.
const ADVICE: &str = "Each write without an answer multiplies the possible orders, so try fewer \
                      operations in a case";

/// The verdict of a property that would have to apply operations without [`Spec::HAS_MODEL`].
pub(super) fn without_model() -> Verdict {
    let reason =
        "these operations have no specification; for a target file, use `System::simulate_as`";
    Verdict::Unknown(reason.to_owned())
}

impl Linearizable {
    fn check<S: Spec>(&self, history: &History<S>) -> Finding {
        let check = |budget| linearizability::check(history, budget);
        with_growing_budget((FIRST_BUDGET, self.budget), check, |found| *found == Finding::Unknown)
    }
}

impl<N: Node> Property<N> for Linearizable {
    fn name(&self) -> &str {
        linearizability::PROPERTY
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn can_check_prefix(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if !N::Spec::HAS_MODEL {
            return without_model();
        }
        judge_final(observation.history, &[], &|history| match self.check(history) {
            Finding::Linearizable => Verdict::Pass,
            Finding::Refuted(refutation) => Verdict::Fail(refutation.violation),
            Finding::Unknown => Verdict::Unknown(format!(
                "whether the history is linearizable was not decided within {} steps of the search. \
                 {ADVICE}. In Rust, `Spec::part` or a larger `Linearizable::budget` can help, too",
                self.budget
            )),
        })
    }
}

/// The property that no acknowledged write is lost. Only the reads after the end of all faults count.
/// Earlier reads may return old values, or values that are lost later. Transactions need not be
/// isolated.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeepsWrites(Linearizable);

const KEEPS_WRITES: &str = "keeps writes";
const KEEPS_WRITES_RULE: &str =
    "the writes and the reads after all faults are linearizable; earlier reads may be stale";

impl<N: Node> Property<N> for KeepsWrites {
    fn name(&self) -> &str {
        KEEPS_WRITES
    }

    fn allows_stale_reads(&self) -> bool {
        true
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        judge_final(observation.history, &observation.superseded_reads(), &|history| {
            self.judge_history(history)
        })
    }
}

impl KeepsWrites {
    fn judge_history<S: Spec>(&self, history: &History<S>) -> Verdict {
        if let Some(history) = workload::as_transactions(history, |op| op, |ret| ret) {
            let found = workload::verdict(KEEPS_WRITES, &history, |names| {
                isolation::check_writes_kept(&history, names)
            });
            return workload::blame_differing_nodes(found, &history);
        }
        if !S::HAS_MODEL {
            return without_model();
        }
        let all = history.operations.iter().enumerate();
        let counts = |operation: &Operation<S>| operation.is_probe() || !S::is_read(&operation.op);
        let (positions, operations): (Vec<usize>, Vec<Operation<S>>) =
            all.filter(|(_, o)| counts(o)).map(|(position, o)| (position, o.clone())).unzip();
        match self.0.check(&History { operations }) {
            Finding::Linearizable => Verdict::Pass,
            Finding::Refuted(refutation) => {
                let mut violation = refutation.violation;
                KEEPS_WRITES.clone_into(&mut violation.failure.property);
                KEEPS_WRITES_RULE.clone_into(&mut violation.rule);
                violation.operations.iter_mut().for_each(|place| *place = positions[*place]);
                workload::blame_differing_nodes(Verdict::Fail(violation), history)
            }
            Finding::Unknown => Verdict::Unknown(format!(
                "whether a write was lost was not decided within {} steps of the search. {ADVICE}",
                self.0.budget
            )),
        }
    }
}

/// The property that every run satisfies a consistency model.
#[derive(Clone, Copy, Debug)]
pub struct Consistent {
    /// The consistency model.
    pub model: ConsistencyModel,
    /// Bounds the work for each run; see [`consistency::check`]. A smaller budget is tried first.
    pub budget: u64,
}

impl Consistent {
    /// The property with a budget that takes some seconds if it is used up.
    #[must_use]
    pub const fn new(model: ConsistencyModel) -> Consistent {
        Consistent { model, budget: FIRST_BUDGET / 2 * GROWTH * GROWTH }
    }

    fn violation<S: Spec>(&self, history: &History<S>, breach: ConsistencyViolation) -> Violation {
        let positions = breach.operations.iter();
        let operations: Vec<&Operation<S>> =
            positions.map(|position| &history.operations[*position]).collect();
        let mut nodes: Vec<_> = operations.iter().filter_map(|operation| operation.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        let ended = operations.iter().map(|operation| operation.completed.time);
        Violation {
            failure: Failure { property: NAME.to_owned(), clause: breach.clause.to_owned() },
            headline: breach.clause.to_owned(),
            explanation: breach.why,
            rule: rule(breach.clause).to_owned(),
            at: ended.max().unwrap_or_default(),
            nodes,
            operations: breach.operations,
        }
    }
}

impl<N: Node> Property<N> for Consistent {
    fn allows_stale_reads(&self) -> bool {
        true
    }
    fn name(&self) -> &str {
        NAME
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if !N::Spec::HAS_MODEL {
            return without_model();
        }
        judge_final(observation.history, &observation.superseded_reads(), &|history| {
            self.judge_history(history)
        })
    }
}

impl Consistent {
    fn judge_history<S: Spec>(&self, history: &History<S>) -> Verdict {
        let is_searched = self.model == ConsistencyModel::Sequential;
        let check = |budget| consistency::check(history, self.model, budget);
        let is_unknown = |found: &_| is_searched && matches!(found, ConsistencyFinding::Unknown(_));
        match with_growing_budget((FIRST_BUDGET / 2, self.budget), check, is_unknown) {
            ConsistencyFinding::Satisfied => Verdict::Pass,
            ConsistencyFinding::Violated(breach) => Verdict::Fail(self.violation(history, breach)),
            ConsistencyFinding::Unknown(why) if is_searched => {
                Verdict::Unknown(format!("{why}. {ADVICE}"))
            }
            ConsistencyFinding::Unknown(why) => Verdict::Unknown(why),
        }
    }
}

const NAME: &str = "consistent";

/// The rule that was violated, and its source.
fn rule(clause: &str) -> &'static str {
    match clause {
        SEQUENTIAL => {
            "some order of all operations explains every answer and keeps the order of each client \
             (Lamport 1979)"
        }
        _ => {
            "what a client does sees and follows what it did and saw before (Terry et al. 1994; \
             Viotti and Vukolić 2016)"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::with_growing_budget;

    #[test]
    fn the_budget_grows_until_it_is_enough_or_at_its_limit() {
        let last_try = |limit, needed| with_growing_budget((10, limit), |it| it, |it| *it < needed);
        assert_eq!([1, 11, 41, 999].map(|needed| last_try(100, needed)), [10, 40, 100, 100]);
        assert_eq!(last_try(3, 999), 3);
    }
}
