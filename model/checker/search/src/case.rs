//! A case of a search: its schedule, where it comes from, and what its run has shown.

use schism_core::fault::Seen;
use schism_core::schedule::Schedule;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_recording::behaviour::BehaviourSet;
use schism_recording::sighting::Sighting;
use schism_recording::trace::StepRecord;
use schism_simulator::BITS_AFTER_SET_UP;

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
pub struct Case<Op> {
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
    /// Set if it is a small case.
    pub plan: Option<crate::small_cases::Plan>,
}

impl<Op> Case<Op> {
    pub fn new(schedule: Schedule<Op>, episode: &'static str) -> Case<Op> {
        Case {
            schedule,
            parent: None,
            episodes: vec![episode],
            unique: None,
            target: None,
            sightings: Vec::new(),
            plan: None,
        }
    }
}

/// A case after its run.
pub struct EndedCase<Op> {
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
pub fn set_up_of<Op>(schedule: &Schedule<Op>) -> u64 {
    let seed = Seed(schedule.seed.0 & !BITS_AFTER_SET_UP);
    let start = (schedule.begins_unformed(), schedule.skips_setup_write());
    seed.fork_by_hash((schedule.nodes, &schedule.header.settings, start)).0
}
