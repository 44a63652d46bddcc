//! The state that the workers of a search share. It hands out the next case, and learns from each run in an order that
//! does not depend on the threads.

use super::guide::{Context, Guide, Planned};
use super::{CaseRun, Stop};
use crate::engine::execute::Engine;
use crate::engine::trials::Watch;
use crate::engine::trials::cases::{
    case_in_slot, generate_schedule, take_turns, timing_of_walks, watched_plain_case, watched_walk,
};
use crate::engine::trials::small_cases::{
    acknowledged_steps, case_limit, count_small_cases, has_default_limit, mix_of, small_case,
    small_cases,
};
use schism_core::fault::Fault;
use schism_core::schedule::{Header, Schedule, size_text};
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_recording::behaviour::Topic;
use schism_search::any_node::AnyOp;
use schism_search::case::{Case, EndedCase};
use schism_search::corpus::{self, SCHEDULES_MAX};
use schism_search::counterexample::Tally;
use schism_search::failures::{DistinctFailure, Failures};
use schism_search::feedback::Feedback;
use schism_search::generate::episodes::Limits;
use schism_search::generate::swarm::{Feature, features};
use schism_search::mutate;
use schism_search::places::Places;
use schism_search::scheduler::{Scheduler, Slot, Slots, Turn};
use schism_search::small_cases::{Candidate, Discoveries, Plan};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How often a worker that waits for other cases asks whether the search is over.
const POLL: Duration = Duration::from_millis(100);
/// Number of variations of each schedule of a corpus, unless the search watches programs.
const VARIATIONS: u64 = 16;

/// A search from its first case to its last, also if it goes on after failures.
pub(crate) struct Search {
    /// Its runs have probes.
    pub engine: Engine,
    pub seed: Seed,
    pub slots: Slots,
    /// `None` unless the nodes are those of a target file in virtual time.
    watch: Option<Watch>,
    /// Whether the work of its cases decides when it ends.
    pub has_default_budget: bool,
    /// The schedules that variations start from.
    corpus: Vec<Schedule<AnyOp>>,
    /// The number of schedules that it has from an earlier search.
    pub earlier_cases: u64,
    /// The other files of the corpus, each with the reason.
    pub unused_files: Vec<(PathBuf, Error)>,
    state: Mutex<State>,
    has_new_run: Condvar,
}

/// The part of a search that changes. Cases are named by their positions.
pub(crate) struct State {
    scheduler: Scheduler,
    pub feedback: Feedback<AnyOp>,
    pub failures: Failures<AnyOp>,
    /// The first case that gave two different traces.
    pub nondeterminism: Option<(u64, Schedule<AnyOp>)>,
    /// `None` unless the search watches programs.
    guide: Option<Guide>,
    /// The cases of the guide that workers have taken and not begun.
    planned: BTreeMap<u64, Planned>,
    /// The runs that the search has not learned from yet; `None` if one was cancelled.
    runs: BTreeMap<u64, Option<Lesson>>,
}

/// A run with its work, and those of its injection points that may be new.
struct Lesson(EndedCase<AnyOp>, Duration, Vec<Candidate>);

impl Search {
    /// Reads the corpus. The failures in `earlier` do not stop the search.
    pub(crate) fn new(
        mut engine: Engine,
        seed: Seed,
        mut watch: Option<Watch>,
        earlier: Vec<DistinctFailure>,
    ) -> Search {
        engine.subject.options.has_probes = watch.is_some();
        let (mut places, mut corpus, mut earlier_cases) = (Places::default(), Vec::new(), 0);
        let mut unused_files = Vec::new();
        for (path, text) in engine.settings.corpus.iter().flat_map(|it| corpus::read_files(it)) {
            let adopted =
                text.and_then(|text| Ok((adopt_schedule(&engine, &text, watch.as_ref())?, text)));
            let (schedule, text) = match adopted {
                Ok(adopted) => adopted,
                Err(error) => {
                    unused_files.push((path, error));
                    continue;
                }
            };
            earlier_cases += 1;
            corpus.extend(if watch.is_some() {
                corpus::add_places(&text, schedule, &mut places)
            } else {
                Some(schedule)
            });
        }
        let (mut feedback, mut unwatched) = (Feedback::new(places), Vec::new());
        if let Some(watch) = &mut watch {
            watch.watcher.remove_probes(&feedback.keep_new_code(&mut watch.sightings, 0));
            unwatched.extend(corpus.drain(..).filter(|_| watch.scales.limits == Limits::default()));
        }
        let slots = Slots {
            shard: engine.settings.budget.shard,
            limit: case_limit(&engine),
            variations: engine.settings.budget.shard.range(corpus.len() as u64 * VARIATIONS),
            has_rounds: engine.settings.corpus.is_some() && watch.is_none(),
            mix: mix_of(&engine),
            is_guided: watch.is_some(),
        };
        let context =
            watch.as_ref().map(|watch| Context { engine: &engine, watch, slots: &slots, seed });
        let state = State {
            scheduler: Scheduler::new(slots.clone()),
            feedback,
            failures: Failures::new(earlier),
            nondeterminism: None,
            guide: context.map(|context| Guide::new(context, unwatched)),
            planned: BTreeMap::new(),
            runs: BTreeMap::new(),
        };
        Search {
            has_default_budget: watch.is_some() && has_default_limit(&engine),
            engine,
            seed,
            slots,
            watch,
            corpus,
            earlier_cases,
            unused_files,
            state: Mutex::new(state),
            has_new_run: Condvar::new(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the first position whose case can begin. It is below `end`, and before the first new failure unless
    /// the search keeps going.
    pub(crate) fn take(&self, end: u64, is_over: &dyn Fn() -> bool) -> Option<u64> {
        let mut state = self.state();
        loop {
            self.learn(&mut state);
            let State { scheduler, failures, nondeterminism, guide, feedback, planned, .. } =
                &mut *state;
            let failing =
                failures.next_position().filter(|_| !self.engine.settings.invocation.keeps_going);
            let budget = guide.as_ref().filter(|_| self.has_default_budget && scheduler.is_ready());
            let budget = budget.and_then(|guide| guide.default_cases(&self.engine));
            budget.iter().for_each(|cases| {
                self.engine.settings.invocation.planned_cases.store(*cases, Relaxed);
            });
            let stops =
                failing.into_iter().chain(nondeterminism.as_ref().map(|it| it.0)).chain(budget);
            match scheduler.take(stops.fold(end, u64::min)) {
                Turn::Run(position) => {
                    if let Some((guide, watch)) = guide.as_mut().zip(self.watch.as_ref()) {
                        let context = Context {
                            engine: &self.engine,
                            watch,
                            slots: &self.slots,
                            seed: self.seed,
                        };
                        planned.insert(position, guide.plan(context, feedback));
                    }
                    // Another worker may be able to take the next case now.
                    self.has_new_run.notify_one();
                    return Some(position);
                }
                Turn::Done => return None,
                Turn::Wait => {
                    let woken = self.has_new_run.wait_timeout(state, POLL);
                    state = woken.unwrap_or_else(PoisonError::into_inner).0;
                }
            }
            if is_over() {
                return None;
            }
        }
    }

    /// Learns from the runs whose turn it is.
    fn learn(&self, state: &mut State) {
        while let Some((position, run)) =
            state.scheduler.next_to_learn().and_then(|next| state.runs.remove_entry(&next))
        {
            state.scheduler.note_learned();
            let new_code = run.map(|run| self.learn_from(state, position, run)).unwrap_or_default();
            // The search learns from each case that still runs later, so none misses a place that counts as its own.
            self.watch.iter().for_each(|watch| watch.watcher.remove_probes(&new_code));
        }
    }

    /// Returns the places in the code that the run was the first to reach.
    fn learn_from(&self, state: &mut State, position: u64, lesson: Lesson) -> Vec<u32> {
        let Lesson(run, work, candidates) = lesson;
        if let Some(guide) = &mut state.guide {
            guide.learn(&self.engine, (position, &run), (work, candidates));
        }
        state.feedback.learn(run, &self.engine.subject.shape)
    }

    /// The slot at a position that a worker has taken.
    pub(crate) fn slot_at(&self, state: &State, position: u64) -> Option<Slot> {
        state.guide.as_ref().map_or_else(|| self.slots.at(position), |it| it.slot_at(position))
    }

    /// The case at a position that a worker has taken. Generating can take long, so it holds no lock meanwhile.
    pub(crate) fn case_at(&self, position: u64) -> (Slot, Case<AnyOp>) {
        let (engine, mut state) = (&self.engine, self.state());
        let slot =
            self.slot_at(&state, position).expect("the scheduler hands out only these positions");
        let planned = state.planned.remove(&position);
        drop(state);
        let small =
            if let Slot::Small { index, .. } = slot { small_case(engine, index) } else { None };
        let mut case = small.unwrap_or_else(|| match planned.zip(self.watch.as_ref()) {
            Some((Planned::Ready(case), _)) => *case,
            Some((Planned::Walk(random), watch)) => watched_walk(engine, watch, self.seed, &random),
            Some((Planned::Plain(random), watch)) => {
                watched_plain_case(engine, watch, self.seed, &random)
            }
            None => self.generate(slot),
        });
        if let Some(turn) = slot.turn().or(slot.number()).filter(|_| case.plan.is_none()) {
            take_turns(&engine.subject, &mut case.schedule, turn);
        }
        (slot, case)
    }

    /// Whether the run of a case can add injection points to the search. Only the first shard adds those of random cases,
    /// so that no fault is counted twice.
    pub(crate) fn lists_points_of(&self, case: &Case<AnyOp>) -> bool {
        let adds_points = self.slots.is_guided && self.slots.shard.number() == 1;
        case.plan.as_ref().map_or(adds_points, Plan::is_single)
            && small_cases(&self.engine).is_some()
    }

    /// Each round has a seed of its own, so that the report of a failure names a seed that repeats it.
    pub(crate) const fn seed_of(&self, slot: Slot) -> Seed {
        match slot {
            Slot::New { round, .. } => Seed(self.seed.0.wrapping_add(round)),
            _ => self.seed,
        }
    }

    /// Generates a case that depends on no run of this search.
    pub(crate) fn generate(&self, slot: Slot) -> Case<AnyOp> {
        let engine = &self.engine;
        let Slot::Variation { number } = slot else {
            return case_in_slot(engine, self.seed_of(slot), slot);
        };
        let (parent, seed) = (
            &self.corpus[number as usize % self.corpus.len()],
            self.seed.fork_by_hash(("variation", number)),
        );
        mutate::variation(parent, &engine.subject.shape, seed, |seed| {
            generate_schedule(engine, seed)
        })
    }

    /// Takes the run of a case; `None` if it was cancelled.
    pub(crate) fn finish_case(
        &self,
        (position, slot): (u64, Slot),
        mut case: Case<AnyOp>,
        run: Option<CaseRun>,
    ) {
        let mut candidates = Vec::new();
        if let Some((cases, CaseRun { trace, .. })) = small_cases(&self.engine).zip(run.as_ref()) {
            let record = (&trace.remarks.feedback.injection_points[..], &trace.steps[..]);
            case.plan.iter().for_each(|plan| cases.learn(plan, &case.schedule, record));
            if self.slots.is_guided {
                candidates = cases.candidates(&case.schedule, record, &acknowledged_steps(trace));
            }
        }
        let mut state = self.state();
        let ended = run.map(|CaseRun { shorter, mut trace, failures, stop, work }| {
            case.schedule = shorter.unwrap_or(case.schedule);
            for failure in &failures {
                state.failures.add(failure, (position, slot), &case);
                if self.engine.settings.invocation.keeps_going {
                    state.failures.keep_case(failure, (position, slot), &case);
                }
            }
            if stop == Some(Stop::Nondeterminism)
                && state.nondeterminism.as_ref().is_none_or(|first| position < first.0)
            {
                state.nondeterminism = Some((position, case.schedule.clone()));
            }
            case.sightings.append(&mut trace.remarks.feedback.sightings);
            let ended = EndedCase {
                number: slot.number().map_or(0, |number| number + 1),
                case,
                steps: trace.steps,
                behaviours: trace.behaviours,
                cost: trace.counts.events,
                failures: failures.into_iter().map(|it| it.failure).collect(),
            };
            Lesson(ended, work, candidates)
        });
        state.runs.insert(position, ended);
        self.has_new_run.notify_all();
    }

    /// The words of the features that some cases have avoided.
    pub(crate) fn avoided_words(&self, state: &State) -> Vec<String> {
        let all = features(&self.engine.subject.shape).len();
        let avoided: BTreeSet<&Feature> = state
            .guide
            .iter()
            .flat_map(|guide| &guide.blamed)
            .filter(|blamed| blamed.len() < all)
            .flatten()
            .collect();
        avoided.into_iter().map(|feature| feature.word().to_owned()).collect()
    }

    /// Adds what the search has learned to its statistics, and replaces its own corpus. If it `is_over`, no later case
    /// depends on the order of the last runs.
    pub(crate) fn summarise(&self, tally: &mut Tally, is_over: bool) {
        let (mut state, settings) = (self.state(), &self.engine.settings);
        self.learn(&mut state);
        if is_over {
            for (position, run) in std::mem::take(&mut state.runs) {
                run.into_iter().for_each(|run| _ = self.learn_from(&mut state, position, run));
            }
        }
        if let Some(watch) = &self.watch {
            let largest = watch.scales.value_size_max;
            if watch.watcher.traits().value_size_max.is_none() && largest < Fault::VALUE_SIZE_MAX {
                let sizes = match largest {
                    0 => "large values".to_owned(),
                    _ => format!("values above {}", size_text(largest)),
                };
                let sentence = format!("{sizes}, which a trial could not store");
                tally.account_mut().leave_out(Topic::Size, &sizes, sentence);
            }

            for word in self.avoided_words(&state) {
                let sentence =
                    format!("{word} in some cases, since it mostly led to a listed failure");
                tally.account_mut().leave_out(Topic::Fault, &format!("avoided {word}"), sentence);
            }
            let notices_probes = watch.watcher.notices_probes();
            let reach = |(name, functions): &(String, Vec<(u32, String)>)| {
                state.feedback.code_reach(name, functions, notices_probes)
            };
            if let Some(code) = &watch.code {
                tally.behaviours.code = code.executable.as_ref().and_then(reach);
                tally.behaviours.libraries = code.libraries.iter().filter_map(reach).collect();
            }
            tally.unusual_schedules = corpus::format_places(&state.feedback.places);
        } else if settings.corpus.is_some() && is_over {
            let slots = tally
                .behaviours
                .unusual_cases(SCHEDULES_MAX)
                .into_iter()
                .filter_map(|position| self.slots.at(position));
            tally.unusual_schedules =
                slots.map(|slot| self.generate(slot).schedule.to_string()).collect();
        }
        if let Some(cases) = small_cases(&self.engine) {
            let progress = cases.progress_after(self.small_cases_done(&state, tally));
            corpus::set_progress(&mut tally.unusual_schedules, progress);
        }
        if is_over {
            let none = Discoveries::default();
            let found = state.guide.as_ref().map_or(&none, |guide| &guide.discoveries);
            count_small_cases(&self.engine, found, tally.account_mut());
        }
        if let Some(folder) = settings
            .corpus
            .as_ref()
            .filter(|_| !settings.budget.is_corpus_shared && !tally.unusual_schedules.is_empty())
        {
            // Ignore errors: a check must not fail because its cache cannot be written.
            let _ = corpus::write(folder, &tally.unusual_schedules);
        }
    }

    /// The number of enumerated small cases after which the next search can go on.
    fn small_cases_done(&self, state: &State, tally: &Tally) -> u64 {
        let Slots { shard, limit, mix, .. } = self.slots;
        let counts = tally.account().small_cases;
        let tried = counts.single_faults.tried + counts.pairs.tried;
        match &state.guide {
            // The shards take these cases in turn.
            Some(guide) => guide.enumerated.min(tried) * u64::from(shard.count()),
            // Shards without a limit take blocks in turn, so only the first one knows that no earlier case is left out.
            None if limit.is_none() && shard.number() > 1 => 0,
            None => mix.small_among(shard.case_at(limit, 0).unwrap_or(0)) + tried,
        }
    }
}

/// A schedule of an earlier search, with the claim and the times of this one. `None` if this search could not have
/// its operations or its cluster.
fn adopt_schedule(
    engine: &Engine,
    text: &str,
    watch: Option<&Watch>,
) -> Result<Schedule<AnyOp>, Error> {
    let (old, shape) = (engine.subject.parse(text)?, &engine.subject.shape);
    let settings = old.header.settings.clone();
    let mut schedule = Schedule { claim: shape.claim.clone(), header: Header::default(), ..old };
    schedule.timing.settle = schedule.timing.settle.max(shape.timing.settle);
    if let Some(watch) = watch {
        if !watch.set_ups.allows(&settings) {
            return Err(Error::new("the search does not use its settings"));
        }
        schedule.timing = timing_of_walks(engine);
        schedule.header.settings = settings;
    }
    (shape.nodes_min.unwrap_or(shape.nodes)..=shape.nodes)
        .contains(&schedule.nodes)
        .then_some(schedule)
        .ok_or_else(|| Error::new("the search does not use its number of nodes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::hunt::{begin_hunt, continue_hunt};
    use crate::internal::Finding;
    use crate::{Nemesis, check};
    use schism_core::node::{Event, Io, Node, Role};
    use schism_history::spec::kv::{self, Get, Put};
    use std::fs;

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
            let mut engine = engine(seed);
            engine.settings.corpus = uses_corpus.then(|| folder.clone());
            let mut hunt = begin_hunt(&engine, Vec::new()).expect("its trials pass");
            let result = continue_hunt(&engine, &mut hunt, progress, on_failure);
            result.expect("it ends").finding != Finding::Nothing
        };
        // Each run with the folder tries about six times as many cases as one without it.
        let found = (1..=20).find(|seed| hunt(*seed, true));
        let alone = (1..=120).find(|seed| hunt(*seed, false));
        let _ = fs::remove_dir_all(&folder);
        assert!(found.is_some() && alone.is_none(), "{found:?} {alone:?}");
    }
}
