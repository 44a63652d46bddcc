//! Generates the classics, the walks and the branches of a search for the engine's runner.

use super::Engine;
use super::trials::Watch;
use crate::any_node::AnyOp;
use crate::generate::classics::Classic;
use crate::generate::episodes::{Ending, Walk};
use crate::generate::timeouts::Timeouts;
use crate::generate::whole_system::Completion;
use crate::generate::{CaseSource, CaseStyle, OPENINGS, RunOpen, Shape, Stage};
use crate::generate::{generate_case, vary, widen_to_regions};
use crate::id::NodeId;
use crate::schedule::{Schedule, Timing};
use crate::search::case::Case;
use crate::search::mutate;
use crate::search::places::Place;
use crate::search::scheduler::{BLOCK, Slots};
use crate::seed::Seed;
use crate::time::Time;
use std::time::Duration;

/// The least time to settle for servers in virtual time. After a rare fault, they may wait for a timeout of a
/// minute that no trial has shown.
const PROGRAMS_SETTLE: Duration = Duration::from_secs(90);

/// From this case on, cheap walks are in [`Stage::Late`].
const LATE_FROM: u64 = 500;

/// The highest bits of a seed can name a classic, an opening or a late walk. The first classic and the first opening have
/// these tags, and the others have the following ones.
const CLASSICS: u64 = 0xf_fff0;
const FIRST_OPENING: u64 = 0xf_ffe0;
const LATE: u64 = 0xf_ffdf;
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
        if !self.fits_cases() {
            return seed;
        }
        let is_varied = self.capabilities().case_style == CaseStyle::Varied;
        // The classics are few, and finding them takes time.
        let classics = if number < Classic::MAX + OPENINGS { self.count_classics() } else { 0 };
        match number.checked_sub(classics) {
            None => with_tag(seed, CLASSICS + number),
            Some(turn @ ..OPENINGS) if !is_varied => with_tag(seed, FIRST_OPENING + turn),
            Some(LATE_FROM..) if is_varied => with_tag(seed, LATE),
            Some(_) => seed,
        }
    }

    /// Generates the schedule for this seed. If the check has a scenario, it is a variation of
    /// that.
    pub(crate) fn generate(&self, seed: Seed) -> Schedule<AnyOp> {
        self.generate_case(seed).schedule
    }

    pub(super) fn generate_case(&self, seed: Seed) -> Case<AnyOp> {
        let mut case = self.generate_freely(seed);
        case = self.finish_case(case, None, seed);
        if self.policy().has_hidden_timeouts
            && self.fits_cases()
            && !self.subject.has_chosen_settle()
        {
            case.schedule.timing.settle = case.schedule.timing.settle.max(PROGRAMS_SETTLE);
        }
        case.schedule.seed = self.with_set_up_of(seed, case.schedule.seed);
        case
    }

    /// The cluster of a case that the search watches, as a schedule without steps.
    pub(super) fn header_of(
        &self,
        (watch, slots): (&Watch, &Slots),
        base: Seed,
        number: u64,
    ) -> Schedule<AnyOp> {
        let batch = Engine::batch_seed(base, number / BLOCK * BLOCK);
        let (nodes, settings) = watch.set_ups.of_case(number, BLOCK - slots.branches, batch);
        let mut header = Schedule {
            seed: self.with_set_up_of(batch, Seed(base.fork(number).draws().below(1 << 16))),
            claim: self.subject.shape.claim.clone(),
            timing: self.timing_of_walks(),
            ..Schedule::new(nodes)
        };
        header.set_settings(settings);
        header
    }

    /// Generates a classic or a walk that the search watches. `hub` is the node that seems to lead.
    pub(super) fn watched_case(
        &self,
        (watch, slots): (&Watch, &Slots),
        base: Seed,
        number: u64,
        hub: Option<NodeId>,
    ) -> Case<AnyOp> {
        let (seed, header) =
            (self.case_seed(base, number), self.header_of((watch, slots), base, number));
        if number < slots.classics && self.classic(number, seed).is_some() {
            return self.generate_case(seed);
        }
        let shape = &Shape { nodes: header.nodes, ..self.subject.shape.clone() };
        let opening = slots.walks_before(number).filter(|turn| *turn < OPENINGS);
        let mut case = self.with_case_source(|source| {
            let walk = Walk::new(source, shape, &watch.scales, (seed, number));
            let mut walk = walk.in_stage(opening.map_or(Stage::Early, Stage::Opening));
            if !(number == slots.classics && walk.sweep_cuts()) {
                walk.walk_from_start(&header, hub.filter(|hub| hub.0 <= shape.nodes));
            }
            walk.into_case(header)
        });
        widen_to_regions(&mut case.schedule, seed);
        self.finish_case(case, None, seed)
    }

    /// See [`mutate::branch`].
    pub(super) fn branch(
        &self,
        watch: &Watch,
        (seed, number): (Seed, u64),
        place: (&Place<AnyOp>, u64),
        is_short: bool,
    ) -> Case<AnyOp> {
        let parent = &place.0.case.schedule;
        let shape = &Shape { nodes: parent.nodes, ..self.subject.shape.clone() };
        let case = self.with_case_source(|source| {
            mutate::branch(
                Walk::new(source, shape, &watch.scales, (seed, number)),
                shape,
                place,
                is_short,
            )
        });
        self.finish_case(case, Some(parent), seed)
    }

    /// Completes a case, and adds the steps that check the claim of availability.
    fn finish_case(
        &self,
        mut case: Case<AnyOp>,
        earlier: Option<&Schedule<AnyOp>>,
        seed: Seed,
    ) -> Case<AnyOp> {
        case.schedule = self.complete_case(case.schedule, earlier, seed);
        if let Some(claim) =
            self.subject.availability.as_ref().filter(|_| self.checks_availability())
        {
            let shape = &self.subject.shape;
            let ending = Ending {
                claim,
                shape,
                main_role: self.with_case_source(|source| source.main_role(shape)),
                failover: self.timeouts().failover,
                draws: seed.fork_by_hash("ending").draws(),
            };
            ending.end(&mut case, earlier);
        }
        case
    }

    /// Whether the cases can have the step `available`.
    pub(super) fn checks_availability(&self) -> bool {
        self.fits_cases() && !self.capabilities().is_real_time
    }

    /// All walks have the same times in their headers, so that they can share a snapshot.
    pub(super) fn timing_of_walks(&self) -> Timing {
        let mut timing = self.subject.shape.timing;
        if !self.subject.has_chosen_settle() {
            // A node that backs off may try again only after as much time as a fault has lasted.
            let longest = self.timeouts().longest().unwrap_or_default();
            let needed = Duration::from_secs((self.timeouts().settle() + longest * 8).as_secs());
            timing.settle = timing.settle.max(PROGRAMS_SETTLE).max(needed);
        }
        timing
    }

    /// The time to settle for a case that is no longer than its timeouts.
    pub(super) fn settle_of_cases(&self) -> Duration {
        let settle = self.subject.shape.timing.settle;
        match (
            self.subject.has_chosen_settle() || !self.fits_cases(),
            self.policy().has_hidden_timeouts,
        ) {
            (true, _) => settle,
            (false, true) => self.timing_of_walks().settle,
            (false, false) => settle.max(Duration::from_secs(self.timeouts().settle().as_secs())),
        }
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

    fn generate_freely(&self, seed: Seed) -> Case<AnyOp> {
        if let Some(origin) = &self.subject.scenario {
            return Case::new(vary(origin, &self.subject.shape, seed), "variation");
        }
        if !self.fits_cases() {
            return self.walk(seed, &self.declared_timeouts());
        }
        let timeouts = self.timeouts();
        let classic = (seed.0 >> TAG_SHIFT).checked_sub(CLASSICS);
        let classic = classic.and_then(|position| self.classic(position, seed));
        let mut case =
            classic.map_or_else(|| self.walk(seed, timeouts), |it| Case::new(it, "classic"));
        timeouts.await_elections(&mut case.schedule);
        if !self.subject.has_chosen_settle() {
            let missing = timeouts.settle().saturating_sub(self.subject.shape.timing.settle);
            case.schedule.timing.settle += Duration::from_secs(missing.as_secs());
        }
        case
    }

    /// Whether the cases of a search depend on the timeouts of the nodes, and begin with the classics.
    /// Measurements that are compared need the same cases for each system.
    pub(super) fn fits_cases(&self) -> bool {
        self.subject.scenario.is_none()
            && !self.subject.records_measures
            && !matches!(self.capabilities().case_style, CaseStyle::SteadyLoad(_))
    }

    pub(super) fn with_case_source<T>(
        &self,
        use_it: impl FnOnce(&CaseSource<'_, AnyOp>) -> T,
    ) -> T {
        let operations = &self.subject.operations;
        let runner = self.runner();
        let capabilities = self.capabilities();
        let run_open: RunOpen<'_, AnyOp> = &|header, direct| {
            self.subject.simulation().run_open(header, self.subject.options, direct)
        };
        let can_watch = capabilities.controls_events
            && capabilities.repeats
            && (self.policy().watches_without_roles || self.elects_known_leaders())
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

    /// Whether runs show which node leads, and another one follows it by an election.
    fn elects_known_leaders(&self) -> bool {
        matches!(self.capabilities().case_style, CaseStyle::Focused(focus) if focus.holds_elections)
            && self.subject.shape.roles.contains(&"leader")
    }

    fn walk(&self, seed: Seed, timeouts: &Timeouts) -> Case<AnyOp> {
        let shape = &self.subject.shape;
        let startup = self.settings.warm_up.max(timeouts.startup);
        let known = Timeouts { startup, ..timeouts.clone() };
        let stage = match seed.0 >> TAG_SHIFT {
            LATE => Stage::Late,
            tag @ FIRST_OPENING..CLASSICS => Stage::Opening(tag - FIRST_OPENING),
            _ => Stage::Early,
        };
        let mut case =
            self.with_case_source(|source| generate_case(source, shape, &known, (seed, stage)));
        if timeouts.are_long() {
            // A node that backs off may try again only after as much time as a fault has lasted.
            let end = case.schedule.steps.iter().filter_map(|step| step.when.absolute_time()).max();
            let length = end.unwrap_or_default().since(Time::ZERO);
            case.schedule.timing.settle += Duration::from_secs(length.as_secs());
        }
        Case { schedule: self.runner().adapt_to(case.schedule, shape), ..case }
    }

    pub(super) fn count_classics(&self) -> u64 {
        if self.fits_cases() { self.classics().len() as u64 } else { 0 }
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
