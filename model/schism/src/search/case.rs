//! A case of a search: its schedule, where it comes from, and what its run has shown.

use crate::behaviour::BehaviourSet;
use crate::fault::Seen;
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::sighting::Sighting;
use crate::simulator::BITS_AFTER_SET_UP;
use crate::trace::StepRecord;
use crate::verdict::Failure;

/// The case whose first steps another one repeats.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Parent {
    /// The case of this search with this number, from 1.
    Case(u64),
    /// A schedule of an earlier search.
    Corpus,
}

/// A case before it runs.
#[derive(Clone)]
pub(crate) struct Case<Op> {
    pub schedule: Schedule<Op>,
    pub parent: Option<Parent>,
    /// The names of the parts of the generator that have written it.
    pub episodes: Vec<&'static str>,
    /// None of its requests has a higher value. Only walks know that.
    pub unique: Option<u64>,
    /// The kind of place at which it leaves its parent.
    pub target: Option<Seen>,
    /// The sightings of a run that the generator has watched. A program reports a place in its code only once.
    pub sightings: Vec<Sighting>,
}

impl<Op> Case<Op> {
    pub(crate) fn new(schedule: Schedule<Op>, episode: &'static str) -> Case<Op> {
        Case {
            schedule,
            parent: None,
            episodes: vec![episode],
            unique: None,
            target: None,
            sightings: Vec::new(),
        }
    }
}

/// A case after its run.
pub(crate) struct EndedCase<Op> {
    /// Counted from 1.
    pub number: u64,
    pub case: Case<Op>,
    pub steps: Vec<StepRecord>,
    pub behaviours: BehaviourSet,
    /// The number of its events. This cost is the same on every machine.
    pub cost: u64,
    pub failures: Vec<Failure>,
}

/// Identifies the set-up of a cluster. A case of programs is cheaper if it has the same as the cases before it.
pub(crate) fn set_up_of<Op>(schedule: &Schedule<Op>) -> u64 {
    let seed = Seed(schedule.seed.0 & !BITS_AFTER_SET_UP);
    seed.fork_by_hash((schedule.nodes, schedule.settings(), schedule.begins_unformed())).0
}
