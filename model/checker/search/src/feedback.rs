//! Learns from the runs of a search: the places at which programs have done something new, the code that they have
//! reached, and how much each episode of the generator has found.

use super::avoidance::Avoidance;
use super::case::{EndedCase, Parent};
use super::novelties::Novelties;
use super::places::{PastCase, Places};
use crate::generate::Shape;
use crate::generate::swarm::Feature;
use schism_core::fault::Seen;
use schism_core::schedule::Action;
use schism_recording::behaviour::BehaviourSet;
use schism_recording::sighting::{CodeArea, CodeReach, Sighting};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

/// Sums over the cases that have one episode. A case counts for each of its episodes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct EpisodeCounts {
    /// Number of these cases.
    pub cases: u64,
    /// Number of kinds of place that they were the first to show; for nodes that are no programs, of behaviours.
    pub new_places: u64,
    /// Number of those that failed.
    pub failures: u64,
    /// Number of their events.
    pub events: u64,
}

/// The knowledge of a search.
pub struct Feedback<Op> {
    pub places: Places<Op>,
    pub novelties: Novelties<Op>,
    pub avoidance: Avoidance,
    /// For each place in the code that was reached, the number of the case that did; 0 for a trial.
    code: BTreeMap<u32, u64>,
    behaviours: BehaviourSet,
    pub episodes: BTreeMap<&'static str, EpisodeCounts>,
}

impl<Op: Display> Feedback<Op> {
    pub fn new(places: Places<Op>) -> Feedback<Op> {
        Feedback {
            places,
            novelties: Novelties::default(),
            avoidance: Avoidance::default(),
            code: BTreeMap::new(),
            behaviours: BehaviourSet::default(),
            episodes: BTreeMap::new(),
        }
    }

    /// Removes the sightings of known code, and returns the places in the code that are new.
    pub fn keep_new_code(&mut self, sightings: &mut Vec<Sighting>, case: u64) -> Vec<u32> {
        let mut new = Vec::new();
        sightings.retain(|sighting| match sighting.what {
            Seen::Code(place) if self.code.contains_key(&place) => false,
            Seen::Code(place) => {
                self.code.insert(place, case);
                new.push(place);
                true
            }
            _ => true,
        });
        new
    }

    /// Learns from the next run, and returns the places in the code that it was the first to reach.
    pub fn learn(&mut self, ended: EndedCase<Op>, shape: &Shape) -> Vec<u32> {
        let EndedCase { number, mut case, steps, behaviours, cost, failures } = ended;
        let (is_watched, has_failed) = (!case.sightings.is_empty(), !failures.is_empty());
        // The first steps of a branch are known to pass.
        if is_watched && case.parent.is_none() && case.plan.is_none() {
            let steps = case.schedule.steps.iter().zip(&steps);
            let features = steps.filter_map(|(step, record)| match &step.action {
                Action::Fault(fault) if record.took_effect => Feature::of(fault),
                _ => None,
            });
            self.avoidance.add(&features.collect(), &failures);
        }
        let new_code = self.keep_new_code(&mut case.sightings, number);
        let new_places = if !is_watched {
            self.behaviours.add(&behaviours)
        } else if has_failed {
            // A case that repeats these steps would mostly fail in the same way.
            case.target.iter().for_each(|kind| self.places.count_failure(kind));
            0
        } else {
            let mut past = PastCase::new(case.schedule, steps, Parent::Case(number));
            past.unique = case.unique.unwrap_or(past.unique);
            let firsts = self.places.add(&Arc::new(past), case.sightings);
            self.novelties.add(&firsts, shape);
            firsts.len() as u64
        };
        for episode in case.episodes {
            let counts = self.episodes.entry(episode).or_default();
            counts.cases += 1;
            counts.new_places += new_places;
            counts.failures += u64::from(has_failed);
            counts.events += cost;
        }
        new_code
    }

    /// Which of these functions have run. Each has the place at which it starts, and its area.
    pub fn code_reach(
        &self,
        program: &str,
        functions: &[(u32, String)],
        notices_probes: bool,
    ) -> Option<CodeReach> {
        let mut areas: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        let mut last_growth = 0;
        for (place, area) in functions.iter().filter(|_| !notices_probes) {
            let (functions, count) = areas.entry(area).or_default();
            *functions += 1;
            if let Some(case) = self.code.get(place) {
                *count += 1;
                last_growth = last_growth.max(*case);
            }
        }
        let area = |(name, (functions, reached)): (&str, _)| CodeArea {
            name: name.to_owned(),
            functions,
            reached,
        };
        let areas = areas.into_iter().map(area).collect();
        let program = program.to_owned();
        (notices_probes || !self.code.is_empty()).then_some(CodeReach {
            program,
            notices_probes,
            last_growth,
            areas,
        })
    }
}
