//! Generates the cases of a search: first the classics, and then walks.

use super::Engine;
use crate::any_node::AnyOp;
use crate::generate::classics::Classic;
use crate::generate::timeouts::Timeouts;
use crate::generate::whole_system::Completion;
use crate::generate::{CaseSource, CaseStyle, RunOpen, generate_case, vary};
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::time::Time;
use std::time::Duration;

/// The least time to settle for servers in virtual time. After a rare fault, they may wait for a timeout of a
/// minute that no trial has shown.
pub(super) const PROGRAMS_SETTLE: Duration = Duration::from_secs(90);

/// The highest bits of a seed can name a classic. The first one has this tag, and the others have the following tags.
const CLASSICS: u64 = 0xf_fff0;
const TAG_SHIFT: u32 = 44;

const fn with_tag(seed: Seed, tag: u64) -> Seed {
    Seed(seed.0 & ((1 << TAG_SHIFT) - 1) | tag << TAG_SHIFT)
}

impl Engine {
    /// Generates the case with this number.
    pub(crate) fn case(&self, base: Seed, number: u64) -> Schedule<AnyOp> {
        let mut case = self.generate(self.case_seed(base, number));
        self.take_turns(&mut case, number);
        case
    }

    /// Chooses test commands by the number of a case, so that a short search runs each to its end.
    pub(super) fn take_turns(&self, case: &mut Schedule<AnyOp>, number: u64) {
        if let Some(watcher) = self.runner().watcher().filter(|_| self.subject.scenario.is_none()) {
            watcher.traits().parts.take_turns(case, number);
        }
    }

    /// The seed from which the case with this number is generated.
    pub(crate) fn case_seed(&self, base: Seed, number: u64) -> Seed {
        let seed = self.with_set_up_of(Engine::batch_seed(base, number), base.fork(number));
        if self.fits_cases() && self.is_classic(number) {
            with_tag(seed, CLASSICS + number)
        } else {
            seed
        }
    }

    /// Generates the schedule for this seed. If the check has a scenario, it is a variation of
    /// that.
    pub(crate) fn generate(&self, seed: Seed) -> Schedule<AnyOp> {
        let mut schedule = self.complete_case(self.generate_freely(seed), None, seed);
        if self.searches_simulated_programs() && !self.subject.has_chosen_settle() {
            schedule.timing.settle = schedule.timing.settle.max(PROGRAMS_SETTLE);
        }
        Schedule { seed: self.with_set_up_of(seed, schedule.seed), ..schedule }
    }

    /// Adds the test commands and the upgrades of a target file to a case. If it continues an `earlier` one, the
    /// steps that they share stay as they are.
    pub(super) fn complete_case(
        &self,
        schedule: Schedule<AnyOp>,
        earlier: Option<&Schedule<AnyOp>>,
        seed: Seed,
    ) -> Schedule<AnyOp> {
        let watcher = self.runner().watcher().filter(|_| self.subject.scenario.is_none());
        let Some(watcher) = watcher else { return schedule };
        let completion = Completion {
            parts: watcher.traits().parts,
            is_read: self.subject.operations.is_read,
            failover: &|| self.timeouts().failover,
            draws: seed.fork_by_hash("whole system").draws(),
        };
        completion.complete(schedule, earlier)
    }

    fn generate_freely(&self, seed: Seed) -> Schedule<AnyOp> {
        if let Some(origin) = &self.subject.scenario {
            return vary(origin, &self.subject.shape, seed);
        }
        if !self.fits_cases() {
            return self.walk(seed, &self.declared_timeouts());
        }
        let timeouts = self.timeouts();
        let classic = (seed.0 >> TAG_SHIFT).checked_sub(CLASSICS);
        let classic = classic.and_then(|position| self.classic(position, seed));
        let mut schedule = classic.unwrap_or_else(|| self.walk(seed, timeouts));
        timeouts.await_elections(&mut schedule);
        if !self.subject.has_chosen_settle() {
            let missing = timeouts.settle().saturating_sub(self.subject.shape.timing.settle);
            schedule.timing.settle += Duration::from_secs(missing.as_secs());
        }
        schedule
    }

    /// Whether the cases of a search depend on the timeouts of the nodes, and begin with the classics.
    /// Measurements that are compared need the same cases for each system.
    pub(super) fn fits_cases(&self) -> bool {
        self.subject.scenario.is_none()
            && !self.subject.records_measures
            && !matches!(self.capabilities().case_style, CaseStyle::SteadyLoad(_))
    }

    pub(super) fn searches_simulated_programs(&self) -> bool {
        let capabilities = self.capabilities();
        !capabilities.is_real_time
            && matches!(capabilities.case_style, CaseStyle::Focused(_))
            && self.fits_cases()
    }

    pub(super) fn with_case_source<T>(
        &self,
        use_it: impl FnOnce(&CaseSource<'_, AnyOp>) -> T,
    ) -> T {
        let operations = &self.subject.operations;
        let runner = self.runner();
        let capabilities = self.capabilities();
        let run_open: RunOpen<'_, AnyOp> =
            &|header, direct| self.subject.simulation().run_open(header, direct);
        let can_watch = capabilities.controls_events
            && capabilities.repeats
            && !(capabilities.starts_programs || capabilities.is_real_time)
            && self.fits_cases();
        use_it(&CaseSource {
            operations,
            generate: &|draws, unique| {
                let own = runner.generate_operation(draws, unique);
                own.unwrap_or_else(|| (operations.generate)(draws, unique))
            },
            style: capabilities.case_style,
            can_apply: capabilities.can_apply,
            repeats: capabilities.repeats,
            has_files: capabilities.has_files,
            is_real_time: capabilities.is_real_time,
            is_measured: self.subject.records_measures,
            run_open: can_watch.then_some(run_open),
        })
    }

    fn walk(&self, seed: Seed, timeouts: &Timeouts) -> Schedule<AnyOp> {
        let shape = &self.subject.shape;
        let startup = self.settings.warm_up.max(timeouts.startup);
        let known = Timeouts { startup, ..timeouts.clone() };
        let mut schedule =
            self.with_case_source(|source| generate_case(source, shape, &known, seed));
        if timeouts.are_long() {
            // A node that backs off may try again only after as much time as a fault has lasted.
            let end = schedule.steps.iter().filter_map(|step| step.when.absolute_time()).max();
            let length = end.unwrap_or_default().since(Time::ZERO);
            schedule.timing.settle += Duration::from_secs(length.as_secs());
        }
        self.runner().adapt_to(schedule, shape)
    }

    pub(super) fn is_classic(&self, number: u64) -> bool {
        number < Classic::MAX && number < self.classics().len() as u64
    }

    fn classics(&self) -> Vec<Classic> {
        Classic::list(&self.subject.shape, self.timeouts())
    }

    /// The classic at this position, if it fits the shape.
    fn classic(&self, position: u64, seed: Seed) -> Option<Schedule<AnyOp>> {
        let (shape, timeouts) = (&self.subject.shape, self.timeouts());
        let classic = *self.classics().get(position as usize)?;
        let schedule =
            self.with_case_source(|source| classic.generate(source, shape, timeouts, seed))?;
        let start = self.settings.warm_up.max(timeouts.startup);
        Some(Timeouts::begin_after(start, self.runner().adapt_to(schedule, shape)))
    }
}
