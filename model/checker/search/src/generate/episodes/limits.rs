//! Fits a [`Walk`] to the numbers of operations, clients and faults of a shape.

use super::{Walk, spread};
use crate::case::Case;
use crate::generate::Stage;
use crate::generate::endings::Ending;
use crate::generate::faults::random_node;
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::trace::StepRecord;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// A walk gets at most this number of changes for each fault that it needs. Some changes begin none.
const CHANGES_PER_FAULT: u64 = 16;
/// How many times as many operations and faults a long schedule has.
const LONG_FACTOR: u64 = 3;
/// Maximum number of single writes in a burst. Many that get no answer make a history hard to check.
const BURST_MAX: u64 = 32;

fn count_requests<Op>(chain: &[Step<Op>]) -> usize {
    chain.iter().filter(|step| matches!(step.action, Action::Request { .. })).count()
}

fn begins_fault<Op>(step: &Step<Op>) -> bool {
    matches!(&step.action, Action::Fault(it) if it.kind().is_some())
}

/// The sizes that the user has chosen for the cases of programs that a search watches.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Limits {
    pub operations: Option<RangeInclusive<u32>>,
    pub faults: Option<RangeInclusive<u32>>,
}

impl Limits {
    /// Whether another fault and another request may follow steps of these sizes.
    pub(crate) fn leave_room(&self, sizes: impl Fn() -> Sizes) -> bool {
        self.operations.as_ref().is_none_or(|range| sizes().operations < *range.end())
            && self.faults.as_ref().is_none_or(|range| sizes().faults < *range.end())
    }
}

/// The numbers of requests and faults among some steps. Faults that begin together count as one.
#[derive(Clone, Copy, Default, Debug)]
pub struct Sizes {
    pub operations: u32,
    pub faults: u32,
}

impl Sizes {
    pub(crate) fn of<'s, Op: 's>(
        steps: impl Iterator<Item = (&'s Step<Op>, &'s StepRecord)>,
    ) -> Sizes {
        let (mut operations, mut times) = (0, BTreeSet::new());
        for (step, record) in steps {
            operations += count_requests(std::slice::from_ref(step)) as u32;
            times.extend(record.ran_at.filter(|_| begins_fault(step)).map(|at| at.time));
        }
        Sizes { operations, faults: times.len() as u32 }
    }
}

impl<Op: Clone> Walk<'_, Op> {
    /// Walks on for this number of changes, or for as many as the [`Limits`] demand.
    pub(crate) fn walk_within_limits(&mut self, mut changes: u64) {
        let (limits, earlier) = (&self.scales.limits, self.earlier);
        if let Some(range) = &limits.faults {
            let wanted = self.draws.between(
                (*range.start()).max(earlier.faults + 1).min(*range.end()).into(),
                (*range.end()).into(),
            );
            self.begin_at_most(wanted.saturating_sub(earlier.faults.into()));
            changes = 0;
        }
        self.walk(changes);
        // An ending waits for several failovers, and the heartbeats of programs make that costly.
        let is_costly = self.scales.election.is_some() && !self.scales.is_cheap;
        if limits.faults.is_none() && self.draws.chance(1, if is_costly { 12 } else { 3 }) {
            let possible = Ending::possible(self.shape, self.nodes.centre);
            self.draws.pick(&possible).into_iter().for_each(|ending| self.add_ending(*ending));
        }
        if let Some(range) = &limits.operations {
            let [least, most] = [range.start(), range.end()]
                .map(|it| it.saturating_sub(earlier.operations) as usize);
            self.fit_requests(least, most);
        }
    }

    /// Adds steps to a header within the ranges of the shape, or near them if it allows long schedules.
    pub(crate) fn fill_shape(mut self, mut header: Schedule<Op>, seed: Seed) -> Case<Op> {
        let (source, shape, scales) = (self.source, self.shape, self.scales);
        (self.workload.has_own_keys, self.is_bounded) = (false, !shape.long || !scales.is_cheap);
        let has_bursts = scales.is_cheap && self.draws.chance(1, 2);
        self.workload.volume = if has_bursts { spread(&mut self.draws, 4, BURST_MAX) } else { 0 };
        let [faults, mut operations] = [&shape.faults, &shape.operations]
            .map(|range| self.draws.between((*range.start()).into(), (*range.end()).into()));
        let faults = if self.choice.kinds.is_empty() { 0 } else { faults };
        if source.is_measured && scales.is_cheap {
            self.walk_under_even_load(faults, seed.fork_by_hash("load"));
        } else if faults > 0 && self.stage == Stage::Formation {
            self.disturb_formation();
        } else if faults > 0
            && self.can_tear_catch_up()
            && self.has_administrator()
            && self.draws.chance(1, 3)
        {
            self.now = self.now + scales.election.unwrap_or(self.timeout / 2);
            self.note("torn catch-up");
            (0..self.draws.between(1, 3)).for_each(|_| {
                self.nodes.centre = random_node(shape.nodes, &mut self.draws);
                self.tear_catch_up();
            });
        } else if faults > 0 && self.can_succeed() && self.draws.chance(1, 4) {
            header.noise = None;
            self.succeed(&header);
            if self.draws.chance(1, 3) {
                self.walk_and_leave_open(faults / 2);
            }
        } else {
            if scales.is_cheap && self.draws.chance(5, 6) {
                self.now = self.now + scales.election.unwrap_or(self.timeout / 2);
            }
            self.begin_traffic();
            self.begin_opening();
            let mut most = u64::from(*shape.operations.end());
            if self.is_bounded {
                self.begin_at_most(faults);
                most = if scales.is_cheap { operations } else { most };
            } else {
                let factor = if self.draws.chance(1, 8) { LONG_FACTOR } else { 1 };
                self.walk_and_leave_open(faults * factor);
                (operations, most) = (operations * factor, most * factor);
            }
            let least =
                if scales.is_cheap { operations } else { (*shape.operations.start()).into() };
            self.fit_requests(least as usize, most as usize);
        }
        self.into_case(header)
    }

    /// Only the seed decides the requests and the length of the case, so that the effects of faults can be compared.
    fn walk_under_even_load(&mut self, faults: u64, load: Seed) {
        let (mut draws, range) = (load.draws(), &self.shape.operations);
        let operations = draws.between((*range.start()).into(), (*range.end()).into()) as usize;
        let length = self.shape.timing.linger * draws.between(4, 8) as u32;
        let (end, aimed_sixths) = (self.start + length, draws.between(2, 5));
        self.is_bounded = true;
        self.now = self.now + self.draw_within(length / 4);
        self.begin_at_most(faults);
        self.end_all();
        self.fit_requests(0, 0);
        self.chains.retain(|(at, _)| *at < end);
        (self.draws, self.now, self.workload.unique, self.workload.aimed_sixths) =
            (draws, end, 0, aimed_sixths);
        self.fit_requests(operations, operations);
    }

    /// Some cases end with requests to a cluster that has settled while outages last.
    fn walk_and_leave_open(&mut self, changes: u64) {
        if self.draws.chance(2, 3) {
            return self.walk(changes);
        }
        (0..changes).for_each(|_| self.change());
        if self.draws.chance(1, 2) {
            self.now = self.now + self.shape.timing.linger;
        }
        self.now = self.witnesses(self.now, self.timeout);
        self.open.clear();
    }

    /// Walks until this number of faults has begun. Those that begin together count as one.
    fn begin_at_most(&mut self, faults: u64) {
        for _ in 0..faults * CHANGES_PER_FAULT {
            if self.times_of_faults().len() as u64 > faults {
                break;
            }
            self.change();
        }
        if let Some(&end) = self.times_of_faults().get(faults as usize) {
            self.end_all();
            self.chains.retain(|(at, _)| *at < end);
            self.now = end;
        }
    }

    /// The times at which faults begin, in their order.
    fn times_of_faults(&self) -> Vec<Time> {
        let chains = self.chains.iter().filter(|(_, chain)| chain.iter().any(begins_fault));
        let mut times: Vec<Time> = chains.map(|(at, _)| *at).collect();
        times.sort_unstable();
        times.dedup();
        times
    }

    fn fit_requests(&mut self, least: usize, most: usize) {
        let mut count: usize = self.chains.iter().map(|(_, chain)| count_requests(chain)).sum();
        // Single requests show the least, and those that a fault waits for show the most.
        let weight = |(_, chain): &(Time, Vec<Step<Op>>)| match count_requests(chain) {
            0 => 0,
            requests if requests < chain.len() => 1,
            1 => 64,
            _ => 16,
        };
        let mut weights: Vec<u64> = self.chains.iter().map(weight).collect();
        while count > most {
            let index = self.draws.weighted(&weights);
            weights[index] = 0;
            let (at, chain) = &mut self.chains[index];
            count -= count_requests(chain);
            chain.retain(|step| !matches!(step.action, Action::Request { .. }));
            chain.first_mut().into_iter().for_each(|first| first.when = When::At(*at));
        }
        self.chains.retain(|(_, chain)| !chain.is_empty());
        if self.scales.is_cheap {
            let gap = self.tick * spread(&mut self.draws, 8, 128) as u32;
            self.now = self.now.max(self.start + gap * least as u32);
        }
        while count < least {
            let (at, clients) = (self.draw_time_so_far(), self.shape.clients.max(1) as usize);
            let size =
                if self.scales.focus.overlaps_requests { clients.min(least - count) } else { 1 };
            self.crowd(at, size as u32);
            count += size;
        }
        for step in self.chains.iter_mut().flat_map(|(_, chain)| chain) {
            if let Action::Request { client, .. } = &mut step.action {
                client.0 %= self.shape.clients.max(1);
            }
        }
    }
}
