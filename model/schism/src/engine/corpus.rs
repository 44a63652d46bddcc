//! Lets each local test run search further than the one before.
//!
//! A test with default settings keeps the schedules of those cases that showed the rarest behaviours,
//! in `target/schism/<test>/corpus`. The next run first tries variations of these schedules.
//! Then it runs its usual cases, and goes on with new ones until two seconds have passed.
//!
//! The folder is only a cache: deleting it loses no failure. Tests with a fixed seed don't use it,
//! because their cases must not depend on earlier runs. A shared corpus, which `schism report` has
//! merged, is only read; the new schedules go to the folder of the run.

use super::clock::Stopwatch;
use super::hunt::{CaseSeries, Finding, HuntResult};
use super::neighbours::Neighbourhood;
use super::{Engine, OnFailure};
use crate::any_node::AnyOp;
use crate::error::Error;
use crate::schedule::{Schedule, When};
use crate::seed::{Draws, Seed};
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// Maximum number of schedules in a corpus.
pub const SCHEDULES_MAX: usize = 64;
/// Number of variations of each schedule that a run tries.
const VARIATIONS: u64 = 16;

/// A hunt with a seed of its own, and the number of its first case among those of all hunts.
struct Round {
    seed: Seed,
    first_case: u64,
}

impl Engine {
    /// Searches like [`Engine::hunt`], but begins near the schedules in `folder`, and goes on until
    /// the minimum time has passed. Then it keeps the schedules that were unusual this time.
    pub(crate) fn hunt_with_corpus(
        &self,
        folder: &Path,
        progress: &mut dyn FnMut(u64),
        on_failure: OnFailure<'_>,
    ) -> Result<HuntResult<AnyOp>, Error> {
        let clock = Stopwatch::start();
        let settings = &self.settings;
        let base = settings.base_seed();
        let corpus = Arc::new(load(self, folder));
        let mut total = self.new_worker_results().tally;
        if !corpus.is_empty() {
            let near = self.hunt_variations(&corpus, progress, on_failure)?;
            if near.finding != Finding::Nothing {
                // No seed repeats it, because it depends on earlier runs.
                return Ok(HuntResult { seed: Seed(0), ..near });
            }
            total = near.tally;
        }
        let variations = corpus.len() as u64 * VARIATIONS;
        let mut first_case = variations;
        let time_min = settings.time_min.min(settings.effort.time.unwrap_or(settings.time_min));
        let mut rounds: Vec<Round> = Vec::new();
        while !total.stopped && (rounds.is_empty() || clock.elapsed() < time_min) {
            // Each round has a seed of its own, so that the report of a failure names a seed that
            // repeats it.
            let seed = Seed(base.0.wrapping_add(rounds.len() as u64));
            let mut engine = self.clone();
            engine.settings.seed = Some(seed);
            let limit = if rounds.is_empty() { settings.effort.time } else { Some(time_min) };
            engine.settings.effort.time = limit.map(|time| time.saturating_sub(clock.elapsed()));
            let earlier_cases = total.cases;
            let report = &mut |done| progress(earlier_cases + done);
            let mut round = engine.hunt(report, on_failure)?;
            if round.finding != Finding::Nothing {
                return Ok(round);
            }
            round.tally.behaviours.renumber(first_case);
            total.add(&round.tally);
            total.stopped = round.tally.stopped;
            total.unusual_schedules = round.tally.unusual_schedules;
            rounds.push(Round { seed, first_case });
            first_case += round.tally.cases;
        }
        total.elapsed = settings.time_spent + clock.elapsed();
        let schedule = |case: u64| match rounds.iter().rfind(|round| round.first_case <= case) {
            Some(round) if case >= variations => self.case(round.seed, case - round.first_case),
            _ => self.variation(&corpus, case),
        };
        // A watched search has chosen them itself.
        if self.watcher().is_none() {
            let unusual = total.behaviours.unusual_cases(SCHEDULES_MAX);
            let unusual = unusual.into_iter().map(|case| schedule(case).to_string());
            total.unusual_schedules = unusual.collect();
        }
        if !settings.is_corpus_shared {
            save(folder, &total.unusual_schedules);
        }
        Ok(HuntResult { seed: base, tally: total, finding: Finding::Nothing })
    }

    /// Runs variations of schedules that earlier runs kept.
    fn hunt_variations(
        &self,
        corpus: &Arc<Vec<Schedule<AnyOp>>>,
        progress: &mut dyn FnMut(u64),
        on_failure: OnFailure<'_>,
    ) -> Result<HuntResult<AnyOp>, Error> {
        let mut engine = self.clone();
        let effort = &mut engine.settings.effort;
        effort.cases = corpus.len() as u64 * VARIATIONS;
        effort.time = effort.time.map(|time| time / 3);
        let corpus = corpus.clone();
        let variation = move |engine: &Engine, number: u64| engine.variation(&corpus, number);
        let cases: Arc<dyn CaseSeries> = Arc::new(variation);
        let mut result =
            engine.hunt_cases(self.settings.base_seed(), &cases, progress, on_failure)?;
        if let Finding::Failure(counterexample) = &mut result.finding {
            counterexample.cost.from_corpus = true;
        }
        Ok(result)
    }

    /// A changed copy of one of the schedules.
    fn variation(&self, corpus: &[Schedule<AnyOp>], number: u64) -> Schedule<AnyOp> {
        let parent = &corpus[number as usize % corpus.len()];
        self.mutate(parent, self.settings.base_seed().fork_by_hash(("variation", number)))
    }

    /// Changes one to three steps of a schedule, or continues its beginning with new steps.
    fn mutate(&self, parent: &Schedule<AnyOp>, seed: Seed) -> Schedule<AnyOp> {
        let mut draws = seed.draws();
        if draws.chance(1, 3) {
            let other = self.generate(seed.fork(1));
            return crossover(parent, &other, &mut draws);
        }
        let mut changed = parent.clone();
        for key in 0..draws.between(1, 3) {
            let neighbourhood =
                Neighbourhood { centre: changed, roles: self.subject.shape.roles.clone() };
            changed = neighbourhood.neighbour(draws.below(1 << 32), seed.fork(2 + key));
        }
        changed
    }
}

/// Joins the beginning of one schedule with those steps of another that come later.
fn crossover(
    first: &Schedule<AnyOp>,
    second: &Schedule<AnyOp>,
    draws: &mut Draws,
) -> Schedule<AnyOp> {
    let length = draws.below(first.steps.len() as u64 + 1) as usize;
    let keep: Vec<bool> = (0..first.steps.len()).map(|step| step < length).collect();
    let mut joined = first.filter_steps(&keep);
    let until = joined.steps.iter().rev().find_map(|step| step.when.absolute_time());
    let later = second.steps.iter().filter(|step| match step.when {
        When::At(time) => until.is_none_or(|until| time > until),
        _ => false,
    });
    joined.steps.extend(later.cloned());
    joined
}

/// Reads the schedules of earlier runs. Files that cannot be read any more are ignored, because the
/// operations of the test may have changed.
pub(super) fn load(engine: &Engine, folder: &Path) -> Vec<Schedule<AnyOp>> {
    let mut paths: Vec<_> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    paths.sort();
    paths.truncate(SCHEDULES_MAX);
    let texts = paths.iter().filter_map(|path| fs::read_to_string(path).ok());
    texts.filter_map(|text| engine.subject.parse(&text).ok()).collect()
}

/// Replaces the schedules in the folder. Errors are ignored: a test must not fail because its cache
/// cannot be written.
fn save(folder: &Path, schedules: &[String]) {
    let _ = fs::remove_dir_all(folder);
    let _ = fs::create_dir_all(folder);
    for (number, schedule) in schedules.iter().enumerate() {
        let _ = fs::write(folder.join(file_name(number)), schedule);
    }
}

/// The name of a file of a corpus. The lowest numbers have the rarest behaviours.
#[must_use]
pub fn file_name(number: usize) -> String {
    format!("{number:02}.schedule")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::{Event, Io, Node, Role};
    use crate::spec::kv::{self, Get, Put};
    use crate::{Nemesis, check};

    /// Opens after a long sequence of requests: each third one is for key 1, and the others are not.
    /// A wrong request closes it again.
    struct Lock(usize);

    /// One character for each request. The role of the node shows how many of them were right.
    const SEQUENCE: &str = "100100100100100100100100100";

    impl Node for Lock {
        type Spec = kv::PutGet;
        type Message = ();
        type Timer = ();
        type View = ();

        fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
            let Event::Request { id, op } = event else { return };
            let (Put(key, _) | Get(key)) = op;
            let is_right = (key == 1) == self.0.is_multiple_of(3);
            self.0 = if is_right { self.0 + 1 } else { 0 };
            assert!(self.0 < SEQUENCE.len(), "the lock opened");
            io.ok(id, None);
        }

        fn view(&self) {}

        fn role(&self) -> Role {
            Role::named(&SEQUENCE[..self.0], 0)
        }
    }

    fn engine(seed: u64) -> Engine {
        let mut check =
            check(|_| Lock(0)).nodes(1).survives(Nemesis::new().pauses()).cases(200).seed(seed);
        check.settings.time_min = std::time::Duration::ZERO;
        check.engine().prepare().expect("the settings are valid")
    }

    #[test]
    #[ignore = "needs some seconds"]
    fn soak_later_runs_reach_what_a_single_run_does_not() {
        let folder = std::env::temp_dir().join(format!("schism-corpus-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        let hunt = |seed: u64, uses_corpus: bool| {
            let (progress, on_failure) = (&mut |_| {}, &mut |_: &_, _: &_| {});
            let hunt = if uses_corpus {
                engine(seed).hunt_with_corpus(&folder, progress, on_failure)
            } else {
                engine(seed).hunt(progress, on_failure)
            };
            hunt.expect("it ends").finding != Finding::Nothing
        };
        // Each run with the folder tries about six times as many cases as one without it.
        let found = (1..=20).find(|seed| hunt(*seed, true));
        let alone = (1..=120).find(|seed| hunt(*seed, false));
        let _ = fs::remove_dir_all(&folder);
        assert!(found.is_some() && alone.is_none(), "{found:?} {alone:?}");
    }
}
