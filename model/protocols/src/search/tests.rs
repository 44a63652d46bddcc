//! Compares the search with Stateright's own, and with itself on other numbers of threads.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use stateright::{Checker, Model, Property};

use super::breadth_first::{Search, SearchModel};
use super::{Canonicalize, ExplorationEnd, ExploreBuilder, Packing, PropertyResult, explore};
use crate::isr::Isr;
use crate::protocol_model::{Bound, ProtocolModel};
use crate::raft::Raft;
use crate::swim::Swim;
use crate::symmetry::RenameNodes;
use schism_core::campaign::StopFlag;
use schism_history::seed::Seed;

mod liveness;
mod protocol_models;
mod two_phase;

/// Processes that share a lock and count how often they held it. With `torn`, a process does not
/// check again that the lock is free when it takes it.
#[derive(Clone)]
struct Lock {
    processes: usize,
    rounds: u8,
    torn: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
enum Stage {
    Idle,
    Looked,
    Inside,
}

/// For each process: its stage, and how often it was inside.
type State = Vec<(Stage, u8)>;

fn inside(state: &State) -> usize {
    state.iter().filter(|process| process.0 == Stage::Inside).count()
}

impl Model for Lock {
    type State = State;
    type Action = usize;

    fn init_states(&self) -> Vec<State> {
        vec![vec![(Stage::Idle, 0); self.processes]]
    }

    fn actions(&self, _: &State, actions: &mut Vec<usize>) {
        actions.extend(0..self.processes);
    }

    fn next_state(&self, state: &State, process: usize) -> Option<State> {
        let mut next = state.clone();
        let (stage, rounds) = &mut next[process];
        *stage = match stage {
            Stage::Idle if inside(state) == 0 => Stage::Looked,
            Stage::Looked if self.torn || inside(state) == 0 => Stage::Inside,
            Stage::Inside => {
                *rounds += 1;
                Stage::Idle
            }
            _ => return None,
        };
        Some(next)
    }

    fn within_boundary(&self, state: &State) -> bool {
        state.iter().all(|process| process.1 <= self.rounds)
    }

    fn properties(&self) -> Vec<Property<Lock>> {
        vec![
            Property::always("one holder", |_, state| inside(state) <= 1),
            Property::sometimes("all were inside", |_, state: &State| {
                state.iter().all(|p| p.1 > 0)
            }),
            Property::sometimes("nobody is there", |_, state: &State| state.is_empty()),
            Property::eventually("somebody enters", |_, state| inside(state) > 0),
        ]
    }
}

const SOUND: Lock = Lock { processes: 5, rounds: 4, torn: false };

fn sorted(state: &State) -> State {
    let mut least = state.clone();
    least.sort_unstable();
    least
}

/// Number of different renamings of this state, itself included.
fn orbit(state: &State) -> usize {
    let mut orbit = BTreeSet::from([state.clone()]);
    let mut ahead = vec![state.clone()];
    while let Some(state) = ahead.pop() {
        for at in 1..state.len() {
            let mut swapped = state.clone();
            swapped.swap(at - 1, at);
            if orbit.insert(swapped.clone()) {
                ahead.push(swapped);
            }
        }
    }
    orbit.len()
}

#[test]
#[ignore = "needs some seconds"]
fn soak_state_counts_match_stateright() {
    for (processes, rounds) in [(1, 0), (2, 3), (3, 2), (4, 3), (5, 4)] {
        let model = Lock { processes, rounds, torn: false };
        let theirs = model.clone().checker().spawn_bfs().join();
        let ours = explore(model).jobs(1).run(&mut |_| {});
        assert_eq!(ours.end, ExplorationEnd::Complete);
        assert_eq!(ours.progress.generated, theirs.state_count() as u64);
        assert_eq!(ours.progress.distinct, theirs.unique_state_count() as u64);
        assert_eq!(ours.progress.depth, theirs.max_depth() as u64);
    }
}

#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let run = |model: Lock, jobs| {
        let found = explore(model).jobs(jobs).run(&mut |_| {});
        let counts = (found.progress.generated, found.progress.distinct, found.progress.depth);
        (counts, found.end, found.findings)
    };
    for model in [SOUND, Lock { torn: true, ..SOUND }] {
        let one = run(model.clone(), 1);
        assert_eq!(run(model.clone(), 2), one);
        assert_eq!(run(model, 4), one);
    }
}

#[test]
fn the_violation_of_a_broken_lock_takes_four_steps() {
    let torn = || explore(Lock { torn: true, ..SOUND }).jobs(2);
    for search in [torn(), torn().symmetry(sorted)] {
        let found = search.run(&mut |_| {});
        assert_eq!(found.end, ExplorationEnd::PropertyViolated);
        let PropertyResult::Violated(path) = &found.findings[0].1 else {
            panic!("{:?}", found.findings)
        };
        assert_eq!(path.steps.len(), 4);
        assert_eq!(inside(path.last()), 2);
        assert_eq!(found.findings[2].1, PropertyResult::Unknown);
    }
}

#[test]
fn each_kind_of_property_has_its_result() {
    let found = explore(Lock { processes: 2, rounds: 1, torn: false }).run(&mut |_| {});
    assert_eq!(found.findings[0], ("one holder", PropertyResult::Holds));
    let PropertyResult::Reached(path) = &found.findings[1].1 else {
        panic!("{:?}", found.findings)
    };
    assert_eq!(path.steps.len(), 6);
    assert_eq!(found.findings[2], ("nobody is there", PropertyResult::Unreachable));
    assert_eq!(found.findings[3], ("somebody enters", PropertyResult::NotChecked));
}

#[test]
fn a_search_that_stops_early_proves_nothing() {
    let stop = StopFlag::default();
    stop.request();
    for (search, end) in [
        (explore(SOUND).states_max(100), ExplorationEnd::StateLimit),
        (explore(SOUND).time(Duration::ZERO), ExplorationEnd::TimeLimit),
        (explore(SOUND).levels_max(5), ExplorationEnd::LevelLimit),
        (explore(SOUND).stop(&stop), ExplorationEnd::Stopped),
    ] {
        let found = search.run(&mut |_| {});
        assert_eq!(found.end, end);
        assert_eq!(found.findings[0], ("one holder", PropertyResult::Unknown));
    }
}

#[test]
fn a_limit_of_levels_finds_all_states_within_that_distance() {
    let theirs = SOUND.checker().target_max_depth(9).spawn_bfs().join();
    let before = SOUND.checker().target_max_depth(8).spawn_bfs().join();
    for jobs in [1, 4] {
        let cut = explore(SOUND).jobs(jobs).levels_max(9).run(&mut |_| {}).progress;
        assert_eq!(cut.depth, 9);
        assert_eq!(cut.distinct, theirs.unique_state_count() as u64);
        assert_eq!(cut.generated, theirs.state_count() as u64);
        assert_eq!(cut.frontier, cut.distinct - before.unique_state_count() as u64);
    }
    let all = explore(SOUND).levels_max(1_000).run(&mut |_| {});
    assert_eq!(all.end, ExplorationEnd::Complete);
}

#[test]
fn progress_is_reported_after_each_batch_and_at_the_end() {
    let mut told = Vec::new();
    let found = explore(SOUND).run(&mut |progress| told.push(*progress));
    let last = told.last().expect("at least one batch is expanded");
    assert_eq!(
        (last.distinct, last.generated),
        (found.progress.distinct, found.progress.generated)
    );
    assert_eq!(last.frontier, 0);
    assert!(told.len() as u64 >= found.progress.depth, "a level is at least one batch");
    assert!(told.is_sorted_by_key(|progress| progress.distinct));
    assert!(told.iter().all(|progress| progress.memory <= found.progress.memory));
}

#[test]
fn the_orbits_of_the_representatives_add_up_to_all_states() {
    let model = Lock { processes: 4, rounds: 2, torn: false };
    let all = explore(model.clone()).run(&mut |_| {}).progress.distinct;
    let mut representatives = 0;
    let sum = orbits(&model, sorted, |state| {
        representatives += 1;
        orbit(state)
    });
    assert_eq!(sum, all);
    assert!(representatives * 10 < all, "{representatives} of {all}");
}

/// Number of states that all representatives together stand for.
fn orbits<M>(
    model: &M,
    least: Canonicalize<M::State>,
    mut orbit: impl FnMut(&M::State) -> usize,
) -> u64
where
    M: Model + Sync,
    M::State: std::hash::Hash + Send + Sync,
{
    let mut search = Search::new(SearchModel { model, canonical: Some(least), packing: None }, 2);
    let mut sum = 0;
    let mut depth = 0;
    while !search.current_level.is_empty() {
        if search.depth != depth {
            depth = search.depth;
            for row in &search.current_level {
                sum += (0..row.len()).map(|at| row.with_state(at, &mut orbit)).sum::<usize>();
            }
        }
        search.expand_batch();
    }
    sum as u64
}

/// The numbers of generated and distinct states of a sound model, after checking that Stateright's
/// own search finds the same.
fn checked_counts<M>(model: &M) -> (u64, u64)
where
    M: Model<State: RenameNodes + 'static, Action: Clone + PartialEq>
        + Clone
        + Send
        + Sync
        + 'static,
{
    let ours = explore(model.clone()).run(&mut |_| {});
    assert_eq!(ours.end, ExplorationEnd::Complete);
    let good = |finding: &_| matches!(finding, PropertyResult::Holds | PropertyResult::Reached(_));
    assert!(ours.findings.iter().all(|(_, finding)| good(finding)));
    let progress = ours.progress;
    let theirs = model.clone().checker().spawn_bfs().join();
    assert_eq!(theirs.state_count() as u64, progress.generated);
    assert_eq!(theirs.unique_state_count() as u64, progress.distinct);
    assert_eq!(theirs.max_depth() as u64, progress.depth);
    (progress.generated, progress.distinct)
}

/// The property that is violated, and a shortest path to the violation.
fn shortest_violation<M>(search: &ExploreBuilder<M>) -> (&'static str, Vec<M::Action>)
where
    M: Model<State: RenameNodes> + Sync,
{
    let found = search.run(&mut |_| {});
    assert_eq!(found.end, ExplorationEnd::PropertyViolated);
    let broken = found.findings.into_iter().find_map(|(name, finding)| match finding {
        PropertyResult::Violated(path) => {
            Some((name, path.steps.into_iter().map(|step| step.0).collect()))
        }
        _ => None,
    });
    broken.expect("the search was broken off")
}

fn packing<P: ProtocolModel>() -> Packing<P::State> {
    let (pack, unpack) = P::codec().expect("the model packs its states");
    Packing { pack, unpack }
}

/// Takes random steps within the widest bounds, without a bug and with each one, and checks that
/// every state survives packing.
fn check_round_trip<P: ProtocolModel>() {
    let (Packing { pack, unpack }, mut packed) = (packing::<P>(), Vec::new());
    let widest: Vec<u8> = P::BOUNDS.iter().map(|bound| bound.max).collect();
    for bug in [None].into_iter().chain((0..P::BUGS.len()).map(Some)) {
        let model = P::new(&widest, bug);
        for seed in 0..schism_test_scale::cases(100) {
            let mut draws = Seed(seed).draws();
            let mut state = model.init_states().swap_remove(0);
            for _ in 0..200 {
                packed.clear();
                pack(&state, &mut packed);
                assert_eq!(unpack(&packed), state);
                let mut actions = Vec::new();
                model.actions(&state, &mut actions);
                let Some(action) = draws.pick(&actions) else { break };
                let next = model.next_state(&state, action.clone());
                state = next.expect("what is possible leads somewhere");
            }
        }
    }
}

#[test]
fn packed_states_round_trip() {
    check_round_trip::<Raft>();
    check_round_trip::<Isr>();
    check_round_trip::<Swim>();
}

/// Checks that packing changes no finding, and that it divides the memory by more than `less`.
fn check_same_findings<P>(bounds: &[u8], bug: Option<usize>, less: u64)
where
    P: ProtocolModel<State: Debug>,
{
    let search = || explore(P::new(bounds, bug)).levels_max(18);
    let plain = search().run(&mut |_| {});
    let packed = search().packed(packing::<P>()).run(&mut |_| {});
    assert_eq!(plain.end, packed.end);
    assert_eq!(plain.progress.generated, packed.progress.generated);
    assert_eq!(plain.progress.distinct, packed.progress.distinct);
    assert_eq!(plain.findings, packed.findings);
    let (packed, plain) = (packed.progress.memory, plain.progress.memory);
    assert!(packed * less < plain, "{packed} for {plain}");
}

#[test]
#[ignore = "needs some seconds"]
fn soak_packing_does_not_change_the_findings() {
    check_same_findings::<Raft>(&[3, 2, 1, 1, 0, 0, 1, 0, 0], None, 3);
    check_same_findings::<Raft>(&[3, 3, 2, 1, 1, 0, 0, 0, 0], Some(5), 3);
    check_same_findings::<Isr>(&[3, 2, 1, 1, 1, 1], None, 2);
    check_same_findings::<Isr>(&[3, 2, 2, 1, 1, 1], Some(2), 2);
    check_same_findings::<Swim>(&[3, 1, 2, 1], None, 1);
    check_same_findings::<Swim>(&[3, 1, 1, 1], Some(0), 1);
}

/// Number of bytes for each waiting state, once at least `states` of them wait.
fn bytes_per_waiting_state<P: ProtocolModel>(bounds: &[u8], states: usize) -> u64 {
    let model = P::new(bounds, None);
    let look = SearchModel {
        model: &model,
        canonical: Some(RenameNodes::representative),
        packing: Some(packing::<P>()),
    };
    let mut search = Search::new(look, 2);
    while search.frontier() < states {
        assert!(search.expand_batch(), "{} states wait", search.frontier());
    }
    (search.bytes() - search.visited.bytes()) / search.frontier() as u64
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_queued_state_takes_at_most_100_bytes() {
    let usual =
        |bounds: &[Bound]| bounds.iter().map(|bound| bound.default_value).collect::<Vec<_>>();
    let raft = bytes_per_waiting_state::<Raft>(&usual(Raft::BOUNDS), 100_000);
    let isr = bytes_per_waiting_state::<Isr>(&usual(Isr::BOUNDS), 10_000);
    let swim = bytes_per_waiting_state::<Swim>(&[4, 2, 2, 1], 10_000);
    for each in [raft, isr, swim] {
        assert!(each <= 100, "{raft} {isr} {swim}");
    }
}
