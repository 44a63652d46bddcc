//! The result of a search, whether its cases come from the generator or from a source of the subject.

use schism_core::schedule::Schedule;
use schism_history::seed::Seed;
use schism_search::counterexample::{Counterexample, Tally};

/// The result of a hunt.
#[derive(Clone, PartialEq, Debug)]
pub struct HuntResult<Op> {
    /// Seed from which the cases were generated.
    pub seed: Seed,
    /// Statistics of the cases that were run.
    pub tally: Tally,
    /// The failure or other result that ended the hunt.
    pub finding: Finding<Op>,
}

/// The outcome of a hunt: no failure, a failure, or nondeterministic nodes.
#[derive(Clone, PartialEq, Debug)]
pub enum Finding<Op> {
    /// No case broke a property.
    Nothing,
    /// A property was broken. This is the shrunk counterexample.
    Failure(Box<Counterexample<Op>>),
    /// The same schedule produced two different traces, so no other result can be trusted.
    Nondeterminism {
        /// The schedule that produced them.
        schedule: Box<Schedule<Op>>,
        /// The first difference between the two runs.
        difference: String,
    },
}

impl<Op> HuntResult<Op> {
    /// The same result with operations of another type.
    pub(crate) fn map_operations<To>(self, convert: fn(&Op) -> To) -> HuntResult<To> {
        let finding = match self.finding {
            Finding::Nothing => Finding::Nothing,
            Finding::Failure(found) => Finding::Failure(Box::new(
                found.with_schedule(found.schedule.map_operations(convert)),
            )),
            Finding::Nondeterminism { schedule, difference } => {
                let schedule = Box::new(schedule.map_operations(convert));
                Finding::Nondeterminism { schedule, difference }
            }
        };
        HuntResult { seed: self.seed, tally: self.tally, finding }
    }
}
