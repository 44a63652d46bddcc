//! Chooses each next case of a search that watches programs, from the runs that the search has learned from.

use crate::engine::execute::Engine;
use crate::engine::trials::Watch;
use crate::engine::trials::cases::{
    CASES_PER_SET_UP, RandomCase, generate_branch, generate_ending, header_of,
};
use crate::engine::trials::small_cases::{prepare_small_case, small_cases};
use crate::engine::trials::timeouts::measured_timeouts;
use schism_core::schedule::Schedule;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_search::any_node::AnyOp;
use schism_search::avoidance::avoid;
use schism_search::budget::{Budget, Charge, Source};
use schism_search::case::{Case, EndedCase, Parent, set_up_of};
use schism_search::feedback::Feedback;
use schism_search::generate::Shape;
use schism_search::generate::episodes::Limits;
use schism_search::generate::swarm::Feature;
use schism_search::mutate;
use schism_search::places::{Place, find_hub};
use schism_search::scheduler::{Slot, Slots};
use schism_search::small_cases::{Candidate, Discoveries, Enumeration, List};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// This number of branches in a row stay near the place of the first one, if that is deep.
const NEAR_BRANCHES: u64 = 3;
/// If `--cases` leaves little room beside the single faults, they get only as much as all other sources together.
const SHARE_MAX_IF_SHORT: u64 = 8;

/// A case that a worker has taken. Some take long to generate, so the worker does that without holding a lock.
pub(super) enum Planned {
    Ready(Box<Case<AnyOp>>),
    /// A slot for a small case has a walk too, which takes its place after the last one.
    Walk(RandomCase),
    Plain(RandomCase),
}

/// The unchanging parts of a search.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub engine: &'a Engine,
    pub watch: &'a Watch,
    pub slots: &'a Slots,
    pub seed: Seed,
}

/// The choices of a guided search so far.
pub(super) struct Guide {
    budget: Budget,
    /// For each position that was taken, its slot, its charge, and the batch of a walk or a plain case.
    taken: Vec<(Slot, Charge, Option<u64>)>,
    /// The number of enumerated small cases that have begun.
    pub enumerated: u64,
    pub discoveries: Discoveries<AnyOp>,
    /// The hub that the first case of each batch has shown.
    hubs: BTreeMap<u64, Option<NodeId>>,
    /// Each set of features that has been blamed for listed failures.
    pub blamed: BTreeSet<BTreeSet<Feature>>,
    /// The deep place of the first of some branches, with the number of their group.
    base: Option<(u64, Place<AnyOp>)>,
    /// The schedules of the corpus that have no places. They take the turns of some branches.
    unwatched: VecDeque<Schedule<AnyOp>>,
}

impl Context<'_> {
    /// The number of this shard's first case. Its random cases count from there, so that shards have different ones.
    fn first_number(self) -> u64 {
        self.slots.shard.case_at(self.slots.limit, 0).unwrap_or(0)
    }

    /// The index of this shard's small case that follows this number of others. The shards take them in turn.
    fn small_index(self, earlier: u64) -> u64 {
        earlier * u64::from(self.slots.shard.count()) + u64::from(self.slots.shard.number() - 1)
    }
}

impl Guide {
    pub(super) fn new(context: Context<'_>, unwatched: Vec<Schedule<AnyOp>>) -> Guide {
        Guide {
            budget: Budget::new(context.slots.limit.is_some()),
            taken: Vec::new(),
            enumerated: 0,
            discoveries: Discoveries::default(),
            hubs: [(context.first_number() / CASES_PER_SET_UP, context.watch.hub)].into(),
            blamed: BTreeSet::new(),
            base: None,
            unwatched: unwatched.into(),
        }
    }

    pub(super) fn slot_at(&self, position: u64) -> Option<Slot> {
        self.taken.get(position as usize).map(|(slot, ..)| *slot)
    }

    /// The number of cases after which a search with the default budget ends, as far as that is known by now.
    pub(super) fn default_cases(&self, engine: &Engine) -> Option<u64> {
        self.budget.default_cases(small_cases(engine).map_or(0, Enumeration::first_level_len))
    }

    /// Learns from the run at a position, before the feedback does.
    pub(super) fn learn(
        &mut self,
        engine: &Engine,
        (position, run): (u64, &EndedCase<AnyOp>),
        (work, candidates): (Duration, Vec<Candidate>),
    ) {
        let (_, charge, batch) = self.taken[position as usize];
        self.budget.settle(charge, work);
        if let Some(batch) = batch {
            let hub = || find_hub(&run.case.schedule, &run.steps, &run.case.sightings);
            self.hubs.entry(batch).or_insert_with(hub);
        }
        if let Some(all) = small_cases(engine).filter(|_| run.failures.is_empty()) {
            self.discoveries.add(all, (&run.case, &run.steps), candidates);
        }
    }

    /// Chooses the case at the next position.
    pub(super) fn plan(&mut self, context: Context<'_>, feedback: &mut Feedback<AnyOp>) -> Planned {
        let (Context { engine, slots, .. }, position) = (context, self.taken.len() as u64);
        let number = slots.shard.case_at(slots.limit, position).unwrap_or(position);
        let blamed = feedback.avoidance.blamed();
        let seed = context.seed.fork(number);
        let shape = avoid(&engine.subject.shape, &blamed, seed);
        self.blamed.insert(blamed);
        let random = self.next_random_case(context, seed, shape);
        let (turn, batch) = (random.turn, random.nth / CASES_PER_SET_UP);
        let charge = match position < slots.mix.head && self.has_enumerated_case(context) {
            true => self.budget.add_first_case(),
            false => self.budget.charge_next(self.shares(context, feedback)),
        };
        let ready = match charge.source {
            Source::Small => self.take_discovery(context),
            Source::Ending => feedback.novelties.take().map(|(place, ending)| {
                generate_ending(engine, context.watch, &random, (&place, ending))
            }),
            Source::Branch => self.plan_branch(context, feedback, &random),
            Source::Walk | Source::Plain => None,
        };
        let (slot, planned) = match (ready, charge.source) {
            (Some(case), _) => (Slot::Branch { number, turn }, Planned::Ready(Box::new(case))),
            (None, Source::Small) => {
                let index = context.small_index(self.enumerated);
                self.enumerated += 1;
                (Slot::Small { number, index, turn }, Planned::Walk(random))
            }
            (None, Source::Plain) => (Slot::New { round: 0, number, turn }, Planned::Plain(random)),
            (None, _) => (Slot::New { round: 0, number, turn }, Planned::Walk(random)),
        };
        self.taken.push((slot, charge, matches!(slot, Slot::New { .. }).then_some(batch)));
        planned
    }

    fn next_random_case(&self, context: Context<'_>, seed: Seed, shape: Shape) -> RandomCase {
        let (first, begun) = (context.first_number(), |source| self.budget.begun(source));
        let nth = first + begun(Source::Walk) + begun(Source::Plain);
        RandomCase {
            seed,
            turn: nth + begun(Source::Ending) + begun(Source::Branch),
            nth,
            walks: first + begun(Source::Walk),
            hub: self.hubs.get(&(nth / CASES_PER_SET_UP)).copied().flatten(),
            shape,
        }
    }

    fn has_enumerated_case(&self, context: Context<'_>) -> bool {
        small_cases(context.engine)
            .is_some_and(|it| context.small_index(self.enumerated) < it.len())
    }

    fn is_in_first_level(&self, context: Context<'_>) -> bool {
        let index = context.small_index(self.enumerated);
        small_cases(context.engine).is_some_and(|it| index < it.first_level_len())
    }

    fn shares(&self, context: Context<'_>, feedback: &Feedback<AnyOp>) -> [u64; 5] {
        let Context { engine, watch, .. } = context;
        let (shape, limits) = (&engine.subject.shape, &watch.scales.limits);
        let has_faults = *shape.faults.end() > 0 && shape.claim.kinds().next().is_some();
        let has_free_sizes = *limits == Limits::default();
        let holds_elections = measured_timeouts(engine).failover.is_some();
        let is_short = context.slots.mix.in_a_row == 1;
        Source::ALL.map(|source| {
            let has_case = match source {
                Source::Small => self.has_enumerated_case(context) || self.discoveries.has_case(),
                Source::Walk => true,
                Source::Plain => has_free_sizes,
                Source::Ending => has_faults && has_free_sizes && !feedback.novelties.is_empty(),
                Source::Branch => {
                    has_faults && (!feedback.places.is_empty() || !self.unwatched.is_empty())
                }
            };
            let share = source.share(self.is_in_first_level(context), holds_elections);
            u64::from(has_case) * if is_short { share.min(SHARE_MAX_IF_SHORT) } else { share }
        })
    }

    /// A case at a point that a random case has shown, if it has its turn. These alternate with the enumerated cases:
    /// single faults take every other turn of level 2, and all others every fourth turn. The few at a catch-up come first.
    fn take_discovery(&mut self, context: Context<'_>) -> Option<Case<AnyOp>> {
        let all = small_cases(context.engine)?;
        let lists: &[List] = match self.budget.begun(Source::Small) % 4 {
            _ if !self.has_enumerated_case(context) => &List::ALL,
            0 => &[List::CatchUps, List::Singles],
            _ if self.is_in_first_level(context) => &[],
            1 | 2 => &[List::Singles],
            _ => &[List::Pairs],
        };
        let case = lists.iter().find_map(|list| self.discoveries.take(all, *list))?;
        Some(prepare_small_case(context.engine, case, self.taken.len() as u64))
    }

    /// `None` if no place fits.
    fn plan_branch(
        &mut self,
        context: Context<'_>,
        feedback: &mut Feedback<AnyOp>,
        random: &RandomCase,
    ) -> Option<Case<AnyOp>> {
        let (Context { engine, watch, .. }, seed) = (context, random.seed);
        let count = self.budget.begun(Source::Branch) - 1;
        let has_turn = count.is_multiple_of(2) || feedback.places.is_empty();
        if let Some(schedule) = has_turn.then(|| self.unwatched.pop_front()).flatten() {
            return Some(Case {
                parent: Some(Parent::Corpus),
                ..Case::new(schedule, "earlier case")
            });
        }
        let set_up = set_up_of(&header_of(engine, watch, context.seed, random));
        let group = count / NEAR_BRANCHES;
        let base = self.base.as_ref().filter(|(own, _)| *own == group).map(|(_, place)| place);
        let (places, sizes) = (&mut feedback.places, (&random.shape, &watch.scales.limits));
        let near =
            base.and_then(|base| mutate::draw_place(places, sizes, (Some(base), set_up), seed));
        let is_short = near.is_some();
        let (place, tries) =
            near.or_else(|| mutate::draw_place(places, sizes, (None, set_up), seed))?;
        let case = generate_branch(engine, watch, random, (&place, tries), is_short);
        if !is_short && place.is_deep() {
            self.base = Some((group, place));
        }
        Some(case)
    }
}
