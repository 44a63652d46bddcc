//! Decides which kind of schedule each case of a search is, and generates it. A search begins with the
//! classics, goes on with independent faults, and mixes in more and more rounds and handovers.

use super::Engine;
use crate::any_node::AnyOp;
use crate::generate::classics::Classic;
use crate::generate::timeouts::Timeouts;
use crate::generate::whole_system::Completion;
use crate::generate::{CaseSource, CaseStyle, Shape, generate_case, handovers, rounds, vary};
use crate::schedule::Schedule;
use crate::seed::Seed;
use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};
use std::time::Duration;

/// From each of these cases on, another third of the cases consists of [`rounds`]. Independent faults
/// come first, because they cover more kinds of fault in a few cases.
const ROUNDS_FROM: [u64; 2] = [32, 1_000];
/// From this case on, one in [`HANDOVERS_EVERY`] consists of [`handovers`] instead. Such a case costs about
/// as much as two others.
const HANDOVERS_FROM: u64 = 200;
const HANDOVERS_EVERY: u64 = 4;

/// The least time to settle for servers in virtual time. After a rare fault, they may wait for a timeout of a
/// minute that no trial has shown.
pub(super) const PROGRAMS_SETTLE: Duration = Duration::from_secs(90);

/// The highest bits of a seed can name the kind of its schedule. Seeds without such a tag give independent
/// faults of ordinary lengths.
const TAG_SHIFT: u32 = 44;
const ROUNDS: u64 = 0xf_ffff;
const HANDOVERS: u64 = 0xf_fffe;
/// Independent faults, some of which outlast the timeouts of the nodes.
const LONG_FAULTS: u64 = 0xf_fffd;
/// The first classic. The others have the following tags.
const CLASSICS: u64 = 0xf_fff0;

const fn with_tag(seed: Seed, tag: u64) -> Seed {
    Seed(seed.0 & ((1 << TAG_SHIFT) - 1) | tag << TAG_SHIFT)
}

impl Engine {
    /// Generates the case with this number.
    pub(crate) fn case(&self, base: Seed, number: u64) -> Schedule<AnyOp> {
        self.generate(self.case_seed(base, number))
    }

    /// The seed from which the case with this number is generated.
    pub(crate) fn case_seed(&self, base: Seed, number: u64) -> Seed {
        let seed = self.with_set_up_of(Engine::batch_seed(base, number), base.fork(number));
        if !self.fits_cases() {
            return seed;
        }
        let thirds = ROUNDS_FROM.into_iter().filter(|first| number >= *first).count() as u64;
        let has_handovers = number >= HANDOVERS_FROM && number.is_multiple_of(HANDOVERS_EVERY);
        if self.is_classic(number) {
            with_tag(seed, CLASSICS + number)
        } else if has_handovers && self.allows_handovers() {
            with_tag(seed, HANDOVERS)
        } else if number % 3 < thirds && self.allows_rounds() {
            with_tag(seed, ROUNDS)
        } else if self.timeouts().are_long() {
            with_tag(seed, LONG_FAULTS)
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
        let mut schedule = match seed.0 >> TAG_SHIFT {
            ROUNDS if self.allows_rounds() => self.lengthened(self.rounds(seed), seed),
            HANDOVERS if self.allows_handovers() => self.handovers(seed),
            tag @ CLASSICS..LONG_FAULTS if self.fits_cases() => self.classic(tag - CLASSICS, seed),
            LONG_FAULTS if self.fits_cases() => self.long_faults(seed),
            _ => return self.independent_faults(seed),
        };
        let timeouts = self.timeouts();
        timeouts.await_elections(&mut schedule);
        if !self.subject.has_chosen_settle() {
            let missing = timeouts.settle().saturating_sub(self.subject.shape.timing.settle);
            schedule.timing.settle += Duration::from_secs(missing.as_secs());
        }
        schedule
    }

    /// Whether the cases of a search depend on the timeouts of the nodes, and begin with the classics.
    /// Measurements keep their cases, so that their results can be compared.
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

    /// Whether cases can consist of [`rounds`], whose timing is too fine for real time. They bring their own
    /// load, so they would distort metrics.
    pub(crate) fn allows_rounds(&self) -> bool {
        let capabilities = self.capabilities();
        !capabilities.is_real_time
            && capabilities.case_style == CaseStyle::Varied
            && self.fits_cases()
            && rounds::fits(&self.subject.shape)
    }

    /// Whether cases can consist of [`handovers`]. These are written during a run that must repeat.
    fn allows_handovers(&self) -> bool {
        let capabilities = self.capabilities();
        capabilities.controls_events
            && capabilities.repeats
            && !capabilities.starts_programs
            && self.allows_rounds()
            && handovers::fits(&self.subject.shape)
    }

    pub(super) fn with_case_source<T>(
        &self,
        use_it: impl FnOnce(&CaseSource<'_, AnyOp>) -> T,
    ) -> T {
        let operations = &self.subject.operations;
        let runner = self.runner();
        let capabilities = runner.capabilities();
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
        })
    }

    fn independent_faults(&self, seed: Seed) -> Schedule<AnyOp> {
        let shape = &self.subject.shape;
        let schedule =
            self.with_case_source(|source| generate_case(source, shape, generator_seed(seed)));
        self.runner().adapt_to(schedule, shape).delayed(self.settings.warm_up)
    }

    fn long_faults(&self, seed: Seed) -> Schedule<AnyOp> {
        let schedule = self.independent_faults(seed);
        self.lengthened(Timeouts::begin_after(self.timeouts().startup, schedule), seed)
    }

    fn lengthened(&self, mut schedule: Schedule<AnyOp>, seed: Seed) -> Schedule<AnyOp> {
        self.timeouts().lengthen_faults(&mut schedule, &mut seed.fork_by_hash("lengths").draws());
        schedule
    }

    pub(super) fn is_classic(&self, number: u64) -> bool {
        number < Classic::MAX && number < self.classics().len() as u64
    }

    fn classics(&self) -> Vec<Classic> {
        Classic::list(&self.subject.shape, self.timeouts())
    }

    /// The classic at this position, or another schedule if it does not fit the shape.
    fn classic(&self, position: u64, seed: Seed) -> Schedule<AnyOp> {
        let (shape, timeouts) = (&self.subject.shape, self.timeouts());
        let classic = self.classics().get(position as usize).and_then(|classic| {
            self.with_case_source(|source| classic.generate(source, shape, timeouts, seed))
        });
        let Some(schedule) = classic else { return self.long_faults(seed) };
        let start = self.settings.warm_up.max(timeouts.startup);
        Timeouts::begin_after(start, self.runner().adapt_to(schedule, shape))
    }

    fn rounds(&self, seed: Seed) -> Schedule<AnyOp> {
        let timeouts = self.timeouts();
        let warm_up = self.settings.warm_up.max(timeouts.startup);
        let shape = &self.subject.shape;
        let Some(main) = timeouts.main else {
            return rounds::generate(&self.subject.operations, shape, warm_up, seed);
        };
        // Rounds rest for up to the time to linger.
        let mut slow: Shape = shape.clone();
        slow.timing.linger = main * 2;
        rounds::generate(&self.subject.operations, &slow, warm_up, seed)
    }

    fn handovers(&self, seed: Seed) -> Schedule<AnyOp> {
        let subject = &self.subject;
        let header = handovers::header(&subject.shape, seed);
        let mut schedule = header.clone();
        let system = (&subject.operations, &subject.shape, self.timeouts());
        subject.simulation().run_open(&header, &mut |run| {
            handovers::add_steps(system, self.settings.warm_up, seed, run, &mut schedule);
        });
        schedule
    }
}

/// The seed from which [`schedules`](crate::check::schedules) generates a case, if proptest's random generator is seeded with
/// known bytes. proptest's own runner reveals its seed only afterwards.
fn generator_seed(seed: Seed) -> Seed {
    let mut bytes = [0; 32];
    for (key, chunk) in (0..).zip(bytes.chunks_exact_mut(8)) {
        chunk.copy_from_slice(&seed.fork(key).0.to_le_bytes());
    }
    Seed(TestRng::from_seed(RngAlgorithm::ChaCha, &bytes).next_u64())
}
