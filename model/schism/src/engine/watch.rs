//! Searches programs in virtual time, and lets each run guide later cases.
//!
//! A case depends only on the runs of cases some way before it, which it waits for. So a seed gives the same
//! cases for any number of threads.

use super::Engine;
use super::corpus::SCHEDULES_MAX;
use super::hunt::CaseSeries;
use super::watched_system::{WatchedCode, Watcher};
use crate::any_node::{AnyNode, AnyOp};
use crate::campaign;
use crate::counterexample::Tally;
use crate::fault::Seen;
use crate::generate::episodes::{Scales, Walk};
use crate::generate::places::{PastCase, Places};
use crate::generate::widen_to_regions;
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::sighting::{CodeArea, CodeReach, Sighting};
use crate::trace::Trace;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How often a thread that waits for an earlier case looks for a request to stop.
const POLL: Duration = Duration::from_millis(100);

/// The number of cases from the start of a shard whose runs the case at this position needs. The distance grows, so
/// that more threads have work.
fn needed_runs(position: u64) -> u64 {
    position.saturating_sub((1 + position / 12).min(64))
}

/// A case, and the values from which its `unique` and `cluster` follow; see [`PastCase`].
#[derive(Clone)]
struct Case {
    schedule: Schedule<AnyOp>,
    first_unique: u64,
    cluster: u64,
}

type EndedRun = (PastCase<AnyOp>, Vec<Sighting>);

/// The knowledge of a search. Cases are counted by their positions in the shard.
struct State {
    /// The runs that have ended, and that are not in `places` yet; `None` if one was cancelled.
    runs: BTreeMap<u64, Option<EndedRun>>,
    /// The number of runs that are in `places`, and of positions that are planned.
    learned: u64,
    planned: u64,
    /// The planned cases, until they have passed.
    cases: BTreeMap<u64, Case>,
    places: Places<AnyOp>,
    /// For each place in the code that was reached, the number of cases until then.
    code: BTreeMap<u32, u64>,
}

/// A search of programs.
pub(super) struct Watch {
    seed: Seed,
    watcher: Arc<dyn Watcher>,
    scales: Scales,
    code: Option<WatchedCode>,
    state: Mutex<State>,
    has_new_run: Condvar,
}

impl Watch {
    /// Adds probes to the program, and tries what its clients can send.
    pub(super) fn begin(engine: &Engine, watcher: Arc<dyn Watcher>, seed: Seed) -> Watch {
        let code = watcher.add_probes();
        let (scales, sightings) = engine.find_scales(&*watcher, code.is_some());
        let state = State {
            runs: BTreeMap::new(),
            learned: 0,
            planned: 0,
            cases: BTreeMap::new(),
            places: Places::new(),
            code: BTreeMap::new(),
        };
        let watch = Watch {
            seed,
            watcher,
            scales,
            code,
            state: Mutex::new(state),
            has_new_run: Condvar::new(),
        };
        watch.keep_new_code(&mut watch.state(), sightings);
        watch
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves out the sightings of known code, and removes the probes of the others. All earlier cases have ended, so
    /// no case misses a place that it is the first to reach.
    fn keep_new_code(&self, state: &mut State, mut sightings: Vec<Sighting>) -> Vec<Sighting> {
        let mut new = Vec::new();
        sightings.retain(|sighting| match sighting.what {
            Seen::Code(place) if state.code.contains_key(&place) => false,
            Seen::Code(place) => {
                state.code.insert(place, state.learned);
                new.push(place);
                true
            }
            _ => true,
        });
        self.watcher.remove_probes(&new);
        sightings
    }

    /// Learns from the next run, and returns whether it has ended.
    fn learn(&self, state: &mut State) -> bool {
        let Some(run) = state.runs.remove(&state.learned) else { return false };
        state.learned += 1;
        if let Some((case, sightings)) = run {
            let sightings = self.keep_new_code(state, sightings);
            state.places.add(&Arc::new(case), sightings);
        }
        true
    }

    /// Plans the cases up to this position in their order, since each changes what is tried next. A request to stop
    /// ends that.
    fn plan_up_to(&self, engine: &Engine, position: u64) -> MutexGuard<'_, State> {
        let (shard, limit) = (engine.settings.shard, engine.settings.effort.limit());
        let mut state = self.state();
        while let Some(number) =
            shard.case_at(limit, state.planned).filter(|_| state.planned <= position)
        {
            if state.learned >= needed_runs(state.planned) {
                let case = self.continuation(engine, &mut state.places, number);
                let mut case = case.unwrap_or_else(|| self.new_case(engine, &state.places, number));
                engine.take_turns(&mut case.schedule, number);
                let next = state.planned;
                state.cases.insert(next, case);
                state.planned += 1;
            } else if campaign::is_cancelled() {
                break;
            } else if !self.learn(&mut state) {
                state = self
                    .has_new_run
                    .wait_timeout(state, POLL)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0;
            }
        }
        state
    }

    /// `None` if this case is to be a new one.
    fn continuation(
        &self,
        engine: &Engine,
        places: &mut Places<AnyOp>,
        number: u64,
    ) -> Option<Case> {
        let shape = &engine.subject.shape;
        // The files of a single node are all that it has.
        let share = if shape.nodes == 1 { 3 } else { 2 };
        if engine.is_classic(number)
            || engine.is_first_walk(number)
            || !self.seed.fork_by_hash(("continues", number)).draws().chance(share, 4)
        {
            return None;
        }
        let (cluster, _) = engine.cluster_of(&*self.watcher, self.seed, number);
        let (schedule, earlier) = engine.with_case_source(|source| {
            let walk = Walk::new(source, shape, &self.scales, (self.seed.fork(number), number));
            places.continue_case(walk, shape, cluster)
        })?;
        let schedule =
            engine.complete_case(schedule, Some(&earlier.schedule), self.seed.fork(number));
        Some(Case { schedule, first_unique: earlier.unique, cluster: earlier.cluster })
    }

    fn new_case(&self, engine: &Engine, places: &Places<AnyOp>, number: u64) -> Case {
        let (cluster, settings) = engine.cluster_of(&*self.watcher, self.seed, number);
        let seed = engine.case_seed(self.seed, number);
        let mut schedule = engine.generate(seed);
        let is_first = engine.is_first_walk(number);
        if !engine.is_classic(number) {
            let shape = &engine.subject.shape;
            schedule.steps.clear();
            schedule.timing = engine.timing_of_walks();
            engine.with_case_source(|source| {
                let mut walk = Walk::new(source, shape, &self.scales, (seed, number));
                if !(is_first && walk.sweep_cuts()) {
                    walk.walk_from_start(places.hub(cluster));
                }
                walk.add_to(&mut schedule.steps);
            });
            widen_to_regions(&mut schedule, seed);
            schedule = engine.complete_case(schedule, None, seed);
        }
        schedule.set_settings(settings);
        Case { schedule, first_unique: 0, cluster }
    }

    fn code_reach(&self, reached: &BTreeMap<u32, u64>) -> Option<CodeReach> {
        let notices_probes = self.watcher.notices_probes();
        let code = self.code.as_ref().filter(|_| notices_probes || !reached.is_empty())?;
        let mut areas: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        let mut last_growth = 0;
        for (place, area) in code.functions.iter().filter(|_| !notices_probes) {
            let (functions, count) = areas.entry(area).or_default();
            *functions += 1;
            if let Some(case) = reached.get(place) {
                *count += 1;
                last_growth = last_growth.max(*case);
            }
        }
        let area = |(name, (functions, reached)): (&str, _)| CodeArea {
            name: name.to_owned(),
            functions,
            reached,
        };
        Some(CodeReach {
            program: code.program.clone(),
            notices_probes,
            last_growth,
            areas: areas.into_iter().map(area).collect(),
        })
    }
}

impl Engine {
    fn is_first_walk(&self, number: u64) -> bool {
        !self.is_classic(number) && number.checked_sub(1).is_none_or(|it| self.is_classic(it))
    }

    fn position_of(&self, number: u64) -> u64 {
        self.settings.shard.position_of(self.settings.effort.limit(), number)
    }
}

impl CaseSeries for Watch {
    fn schedule(&self, engine: &Engine, number: u64) -> Schedule<AnyOp> {
        let position = engine.position_of(number);
        let state = self.plan_up_to(engine, position);
        let planned = state.cases.get(&position).cloned();
        planned.unwrap_or_else(|| self.new_case(engine, &state.places, number)).schedule
    }

    fn note_run(&self, engine: &Engine, number: u64, run: Option<Trace<AnyNode>>) {
        let position = engine.position_of(number);
        let mut state = self.state();
        let run = run.and_then(|trace| {
            let Case { schedule, first_unique, cluster } = state.cases.remove(&position)?;
            // A walk takes at most one value for each request.
            let unique = first_unique + schedule.steps.len() as u64;
            Some((
                PastCase { schedule, steps: trace.steps, unique, cluster },
                trace.remarks.sightings,
            ))
        });
        state.runs.insert(position, run);
        self.has_new_run.notify_all();
    }

    fn finish(&self, tally: &mut Tally) {
        let mut state = self.state();
        while self.learn(&mut state) {}
        self.watcher.end_probes();
        tally.behaviours.code = self.code_reach(&state.code);
        let unusual = state.places.unusual_cases(SCHEDULES_MAX);
        tally.unusual_schedules = unusual.into_iter().map(ToString::to_string).collect();
    }
}
