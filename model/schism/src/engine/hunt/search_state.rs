//! The state that the workers of a search share. It hands out the next case, and learns from each run in an order that
//! does not depend on the threads.

use super::{CaseRun, Stop};
use crate::engine::execute::Engine;
use crate::engine::trials::Watch;
use crate::engine::trials::cases::{
    CASES_PER_SET_UP, case_in_slot, case_seed, generate_branch, generate_schedule, header_of,
    spare_seed, take_turns, timing_of_walks, watched_case,
};
use crate::engine::trials::small_cases::{
    case_limit, count_small_cases, mix_of, small_case, small_cases,
};
use schism_core::fault::Fault;
use schism_core::schedule::{Schedule, size_text};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::behaviour::Topic;
use schism_search::any_node::AnyOp;
use schism_search::avoidance::avoid;
use schism_search::case::{Case, EndedCase, Parent, set_up_of};
use schism_search::corpus::{self, SCHEDULES_MAX};
use schism_search::counterexample::Tally;
use schism_search::failures::{DistinctFailure, Failures};
use schism_search::feedback::Feedback;
use schism_search::generate::episodes::Limits;
use schism_search::generate::swarm::{Feature, features};
use schism_search::mutate;
use schism_search::places::{Place, Places, find_hub};
use schism_search::scheduler::{BLOCK, Scheduler, Slot, Slots, Turn};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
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
    /// The schedules that variations start from.
    corpus: Vec<Schedule<AnyOp>>,
    /// The number of schedules that it has from an earlier search.
    pub earlier_cases: u64,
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
    /// The branches that workers have taken and not begun.
    planned: BTreeMap<u64, Case<AnyOp>>,
    /// The runs that the search has not learned from yet; `None` if one was cancelled.
    runs: BTreeMap<u64, Option<EndedCase<AnyOp>>>,
    /// The hub that the first case of each batch has shown.
    hubs: BTreeMap<u64, Option<NodeId>>,
    /// The features that were blamed for listed failures, by the branch at which they changed.
    blamed: BTreeMap<u64, BTreeSet<Feature>>,
    /// The deep place of the first branch in a block, with the number of that block.
    base: Option<(u64, Place<AnyOp>)>,
    /// The schedules of the corpus that have no places. They take the turns of some branches.
    unwatched: VecDeque<Schedule<AnyOp>>,
}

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
        for text in engine.settings.corpus.iter().flat_map(|folder| corpus::read(folder)) {
            let Some(schedule) = adopt_schedule(&engine, &text, watch.as_ref()) else { continue };
            earlier_cases += 1;
            corpus.extend(if watch.is_some() {
                corpus::add_places(&text, schedule, &mut places)
            } else {
                Some(schedule)
            });
        }
        let (mut feedback, mut unwatched) = (Feedback::new(places), VecDeque::new());
        if let Some(watch) = &mut watch {
            watch.watcher.remove_probes(&feedback.keep_new_code(&mut watch.sightings, 0));
            unwatched.extend(corpus.drain(..).filter(|_| watch.scales.limits == Limits::default()));
        }
        let mut slots = plan_slots(&engine, watch.is_some(), corpus.len() as u64 * VARIATIONS);
        slots.avoids_failures |= !earlier.is_empty();
        let state = State {
            scheduler: Scheduler::new(slots.clone()),
            feedback,
            failures: Failures::new(earlier),
            nondeterminism: None,
            planned: BTreeMap::new(),
            runs: BTreeMap::new(),
            hubs: watch.iter().map(|watch| (0, watch.hub)).collect(),
            blamed: BTreeMap::new(),
            base: None,
            unwatched,
        };
        Search {
            engine,
            seed,
            slots,
            watch,
            corpus,
            earlier_cases,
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
            let State { scheduler, failures, nondeterminism, hubs, .. } = &mut *state;
            let failing = failures.next_position().filter(|_| !self.engine.settings.keeps_going);
            let stops = failing.into_iter().chain(nondeterminism.as_ref().map(|it| it.0));
            match scheduler.take(stops.fold(end, u64::min), |source| hubs.contains_key(&source)) {
                Turn::Run(position) => {
                    if let Some((watch, Slot::Branch { turn, .. })) =
                        self.watch.as_ref().zip(self.slots.at(position))
                        && let Some(case) = self.plan_branch(watch, &mut state, (position, turn))
                    {
                        state.planned.insert(position, case);
                    }
                    // Another worker may be able to take the next branch now.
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
            state.scheduler.note_learned(position);
            let new_code = run.map(|run| state.feedback.learn(run)).unwrap_or_default();
            // The search learns from each case that still runs later, so none misses a place that counts as its own.
            self.watch.iter().for_each(|watch| watch.watcher.remove_probes(&new_code));
        }
    }

    /// `None` if no place is known.
    fn plan_branch(
        &self,
        watch: &Watch,
        state: &mut State,
        (position, number): (u64, u64),
    ) -> Option<Case<AnyOp>> {
        let blamed = state.feedback.avoidance.blamed();
        if state.blamed.values().next_back() != Some(&blamed) {
            state.blamed.insert(position, blamed.clone());
        }
        if let Some(schedule) = (number % 2 == 1).then(|| state.unwatched.pop_front()).flatten() {
            return Some(Case {
                parent: Some(Parent::Corpus),
                ..Case::new(schedule, "earlier case")
            });
        }
        let (engine, seed, block) = (&self.engine, self.seed.fork(number), number / BLOCK);
        let set_up = set_up_of(&header_of(engine, (watch, &self.slots), self.seed, block * BLOCK));
        let base = state.base.as_ref().filter(|(own, _)| *own == block).map(|(_, place)| place);
        let shape = avoid(&engine.subject.shape, &blamed, seed);
        let sizes = (&shape, &watch.scales.limits);
        let places = &mut state.feedback.places;
        let near =
            base.and_then(|base| mutate::draw_place(places, sizes, (Some(base), set_up), seed));
        let is_short = near.is_some();
        let (place, tries) =
            near.or_else(|| mutate::draw_place(places, sizes, (None, set_up), seed))?;
        let case =
            generate_branch(engine, (watch, shape), (seed, number), (&place, tries), is_short);
        if !is_short && place.is_deep() {
            state.base = Some((block, place));
        }
        Some(case)
    }

    /// The case at a position that a worker has taken. Generating can take long, so it holds no lock meanwhile.
    pub(crate) fn case_at(&self, position: u64, slot: Slot) -> Case<AnyOp> {
        let small = if let Slot::Small { index, .. } = slot {
            small_case(&self.engine, index)
        } else {
            None
        };
        small.unwrap_or_else(|| {
            let mut case = self.plan_or_generate(position, slot);
            let turn = slot.turn().or(slot.number());
            turn.into_iter()
                .for_each(|it| take_turns(&self.engine.subject, &mut case.schedule, it));
            case
        })
    }

    fn plan_or_generate(&self, position: u64, slot: Slot) -> Case<AnyOp> {
        let (watch, turn, seed) = match (&self.watch, slot) {
            (Some(watch), Slot::Small { index, turn, .. }) => {
                (watch, turn, spare_seed(self.seed, index))
            }
            (Some(watch), Slot::New { turn, .. } | Slot::Branch { turn, .. }) => {
                (watch, turn, case_seed(&self.engine, self.seed, turn))
            }
            _ => return self.generate(slot),
        };
        let mut state = self.state();
        let source = self.slots.hub_source(position).filter(|_| matches!(slot, Slot::New { .. }));
        let (planned, hub) =
            (state.planned.remove(&position), source.and_then(|source| *state.hubs.get(&source)?));
        let blamed = state.blamed.range(..self.slots.avoidance_source(position)).next_back();
        let blamed = blamed.map(|(_, blamed)| blamed.clone()).unwrap_or_default();
        drop(state);
        planned.unwrap_or_else(|| {
            let shape = avoid(&self.engine.subject.shape, &blamed, self.seed.fork(turn));
            watched_case(&self.engine, (watch, &self.slots), (self.seed, turn, seed), shape, hub)
        })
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
        if let Some(((cases, plan), CaseRun { trace, .. })) =
            small_cases(&self.engine).zip(case.plan.as_ref()).zip(run.as_ref())
        {
            cases.learn(plan, &case.schedule, (&trace.remarks.injection_points, &trace.steps));
        }
        let mut state = self.state();
        let ended = run.map(|CaseRun { shorter, mut trace, failures, stop }| {
            case.schedule = shorter.unwrap_or(case.schedule);
            for failure in &failures {
                state.failures.add(failure, (position, slot), &case);
                if self.engine.settings.keeps_going {
                    state.failures.keep_case(failure, (position, slot), &case);
                }
            }
            if stop == Some(Stop::Nondeterminism)
                && state.nondeterminism.as_ref().is_none_or(|first| position < first.0)
            {
                state.nondeterminism = Some((position, case.schedule.clone()));
            }
            if self.slots.first_of_batch(position) == Some(position) {
                let hub = find_hub(&case.schedule, &trace.steps, &trace.remarks.sightings);
                state.hubs.entry(position).or_insert(hub);
            }
            case.sightings.append(&mut trace.remarks.sightings);
            EndedCase {
                number: slot.number().map_or(0, |number| number + 1),
                case,
                steps: trace.steps,
                behaviours: trace.behaviours,
                cost: trace.counts.events,
                failures: failures.into_iter().map(|it| it.failure).collect(),
            }
        });
        state.runs.insert(position, ended);
        self.has_new_run.notify_all();
    }

    /// The words of the features that some cases have avoided.
    pub(crate) fn avoided_words(&self, state: &State) -> Vec<String> {
        let all = features(&self.engine.subject.shape).len();
        let avoided: BTreeSet<&Feature> =
            state.blamed.values().filter(|blamed| blamed.len() < all).flatten().collect();
        avoided.into_iter().map(|feature| feature.word().to_owned()).collect()
    }

    /// Adds what the search has learned to its statistics, and replaces its own corpus. If it `is_over`, no later case
    /// depends on the order of the last runs.
    pub(crate) fn summarise(&self, tally: &mut Tally, is_over: bool) {
        let (mut state, settings) = (self.state(), &self.engine.settings);
        self.learn(&mut state);
        if is_over {
            for run in std::mem::take(&mut state.runs).into_values().flatten() {
                state.feedback.learn(run);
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
            let Slots { shard, limit, mix, .. } = self.slots;
            // Shards without a limit take blocks in turn, so only the first one knows that no earlier case is left out.
            let is_known = limit.is_some() || shard.number() == 1;
            let earlier = mix.small_among(shard.case_at(limit, 0).unwrap_or(0));
            let counts = tally.account().small_cases;
            let tried = earlier + counts.single_faults.tried + counts.pairs.tried;
            let progress = cases.progress_after(if is_known { tried } else { 0 });
            corpus::set_progress(&mut tally.unusual_schedules, progress);
        }
        if is_over {
            count_small_cases(&self.engine, tally.account_mut());
        }
        if let Some(folder) = settings
            .corpus
            .as_ref()
            .filter(|_| !settings.is_corpus_shared && !tally.unusual_schedules.is_empty())
        {
            // Ignore errors: a check must not fail because its cache cannot be written.
            let _ = corpus::write(folder, &tally.unusual_schedules);
        }
    }
}

fn plan_slots(engine: &Engine, is_watched: bool, variations: u64) -> Slots {
    let (settings, shape) = (&engine.settings, &engine.subject.shape);
    let has_faults = *shape.faults.end() > 0 && shape.claim.kinds().next().is_some();
    Slots {
        shard: settings.shard,
        limit: case_limit(engine),
        variations: settings.shard.range(variations),
        has_rounds: settings.corpus.is_some() && !is_watched,
        mix: mix_of(engine),
        branches: match shape.nodes {
            _ if !is_watched || !has_faults => 0,
            // The files of a single node are all that it has.
            1 => 4,
            _ => 3,
        },
        batch: is_watched.then_some(CASES_PER_SET_UP),
        avoids_failures: settings.keeps_going,
    }
}

/// A schedule of an earlier search, with the claim and the times of this one. `None` if this search could not have
/// its operations or its cluster.
fn adopt_schedule(engine: &Engine, text: &str, watch: Option<&Watch>) -> Option<Schedule<AnyOp>> {
    let (old, shape) = (engine.subject.parse(text).ok()?, &engine.subject.shape);
    let settings = old.settings().to_vec();
    let mut schedule = Schedule { claim: shape.claim.clone(), ..old };
    schedule.timing.settle = schedule.timing.settle.max(shape.timing.settle);
    if let Some(watch) = watch {
        watch.set_ups.allows(&settings).then_some(())?;
        schedule.timing = timing_of_walks(engine);
        schedule.set_settings(settings);
    }
    (shape.nodes_min.unwrap_or(shape.nodes)..=shape.nodes)
        .contains(&schedule.nodes)
        .then_some(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Finding;
    use crate::engine::hunt::run_hunt;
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
            run_hunt(&engine, progress, on_failure).expect("it ends").finding != Finding::Nothing
        };
        // Each run with the folder tries about six times as many cases as one without it.
        let found = (1..=20).find(|seed| hunt(*seed, true));
        let alone = (1..=120).find(|seed| hunt(*seed, false));
        let _ = fs::remove_dir_all(&folder);
        assert!(found.is_some() && alone.is_none(), "{found:?} {alone:?}");
    }
}
