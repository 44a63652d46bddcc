//! Generates a [`Schedule`] from a [`Shape`] and a [`Seed`]: the requests of clients, and the
//! faults that happen at the same time. The quiesce phase is not part of it; every run has one.
//!
//! Generation is *swarm* testing (Groce and others, ISSTA 2012): each schedule leaves most kinds of
//! fault out and weights the rest unevenly, because a run that does a little of everything rarely
//! does enough of anything.
//!
//! That needs many cheap runs. A runner whose runs are expensive declares another [`CaseStyle`].

use crate::fault::{Fault, FaultKind, Nemesis, Target};
use crate::id::{ClientId, NodeId};
use crate::schedule::{Action, Noise, Schedule, Step, Timing, When};
use crate::seed::{Draws, Ratio, Seed};
use crate::spec::Spec;
use crate::time::Time;
use std::ops::RangeInclusive;

pub(crate) mod classics;
pub(crate) mod episodes;
mod faults;
mod focused;
pub(crate) mod handovers;
mod kept_pages;
mod leader_churn;
mod lost_data;
pub(crate) mod places;
mod regions;
mod relays;
pub(crate) mod rounds;
pub(crate) mod script;
mod steady_load;
pub(crate) mod timeouts;
mod variation;
pub(crate) mod whole_system;

pub use faults::random_node;
use faults::{FaultPlanner, random_target};
pub use focused::{Focus, Routing};
pub(crate) use regions::widen_to_regions;
pub use steady_load::SteadyLoad;
pub use variation::vary;

/// The parameters of generated schedules.
#[derive(Clone, PartialEq, Debug)]
pub struct Shape {
    /// Number of nodes, or the largest number if `nodes_min` is set.
    pub nodes: u32,
    /// The smallest number of nodes, both of generated schedules and of smaller ones made from
    /// them. If `None`, all generated schedules have the same number, and the claim decides how
    /// far shrinking may go; see [`Check::nodes`](crate::check::Check::nodes).
    pub nodes_min: Option<u32>,
    /// Number of clients.
    pub clients: u32,
    /// Number of operations that clients request.
    pub operations: RangeInclusive<u32>,
    /// Number of faults, not counting the steps that end them. Disturbances in quick succession count
    /// as one fault, and so does damage to several places at once.
    pub faults: RangeInclusive<u32>,
    /// Whether some schedules exceed these ranges: one in eight has three times as many operations
    /// and faults, and the number of faults varies more. Short cases are cheap and show nearly all
    /// bugs, but some bugs need many undecided operations or faults at the same time.
    pub long: bool,
    /// The kinds of fault that may be generated.
    pub claim: Nemesis,
    /// Latencies and timeouts.
    pub timing: Timing,
    /// The roles that the nodes are known to report, as targets of steps.
    pub roles: Vec<&'static str>,
    /// The nodes that serve no clients, each with its role; see
    /// [`dependency`](mod@crate::dependency).
    pub dependencies: Vec<(NodeId, &'static str)>,
}

impl Shape {
    /// Three nodes, three clients, 4 to 50 operations, 1 to 10 faults if any are claimed, and some
    /// long schedules.
    pub const DEFAULT: Shape = Shape {
        nodes: 3,
        nodes_min: None,
        clients: 3,
        operations: 4..=50,
        faults: 1..=10,
        long: true,
        claim: Nemesis::NONE,
        timing: Timing::DEFAULT,
        roles: Vec::new(),
        dependencies: Vec::new(),
    };

    /// The size of the smallest cluster with all dependencies and a node of the application; 0 without
    /// dependencies.
    #[must_use]
    pub fn nodes_with_dependencies(&self) -> u32 {
        self.dependencies.iter().map(|(node, _)| node.0 + 1).max().unwrap_or(0)
    }
}

impl Default for Shape {
    fn default() -> Shape {
        Shape::DEFAULT
    }
}

/// How many times as many operations and faults a long schedule has.
const LONG_FACTOR: u64 = 3;

/// Whether a schedule is long. Uses draws of its own, so that the rest of the schedule does not
/// depend on the answer.
fn is_long(seed: Seed) -> bool {
    seed.fork_by_hash("long").draws().chance(1, 8)
}

/// One in this many schedules has frequent changes of leaders; see [`leader_churn`].
const CHURN_EVERY: u64 = 5;

/// The number of faults in a schedule, relative to that of the shape. One of these is chosen. Few
/// faults find bugs that show only in an otherwise healthy cluster, and many find those that need
/// several faults at the same time.
const FAULT_DENSITIES: [Ratio; 4] =
    [Ratio::new(1, 4), Ratio::new(1, 1), Ratio::new(4, 1), Ratio::new(4, 1)];

/// The functions of a [`Spec`] that create operations, as values.
#[derive(Clone)]
#[non_exhaustive]
pub struct OperationSet<Op> {
    /// Parses an operation, or says why the text is none.
    pub parse: fn(&str) -> Result<Op, String>,
    /// See [`Spec::generate`].
    pub generate: fn(&mut Draws, u64) -> Op,
    /// See [`Spec::probe`].
    pub probe: fn(u64) -> Op,
    pub(crate) is_read: fn(&Op) -> bool,
    pub(crate) read_back: fn(&Op) -> Option<Op>,
}

impl<Op> OperationSet<Op> {
    pub(crate) fn of<S: Spec<Op = Op>>() -> OperationSet<S::Op>
    where
        Op: std::str::FromStr<Err: std::fmt::Display>,
    {
        OperationSet {
            parse: crate::schedule::parse_operation,
            generate: S::generate,
            probe: S::probe,
            is_read: S::is_read,
            read_back: S::read_back,
        }
    }
}

/// The kind of cases that suits a runner.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
#[non_exhaustive]
pub enum CaseStyle {
    /// Many cases that differ widely, with steps at exact times.
    #[default]
    Varied,
    /// Few, valuable cases whose steps follow each other.
    Focused(Focus),
    /// Long runs under steady load.
    SteadyLoad(SteadyLoad),
}

/// Creates an operation, like [`Spec::generate`].
pub(crate) type GenerateOp<'a, Op> = &'a dyn Fn(&mut Draws, u64) -> Op;

/// The operations and the declarations from which the cases for one runner are made.
pub(crate) struct CaseSource<'a, Op> {
    pub operations: &'a OperationSet<Op>,
    /// Creates the operations of [`CaseStyle::Focused`].
    pub generate: GenerateOp<'a, Op>,
    pub style: CaseStyle,
    /// Whether the runner can apply a fault in this form.
    pub can_apply: fn(&Fault) -> bool,
    /// Whether the seed of a schedule decides the random numbers of the nodes.
    pub repeats: bool,
    /// Whether the nodes have real files.
    pub has_files: bool,
    pub is_real_time: bool,
}

impl<Op> CaseSource<'_, Op> {
    /// The role whose faults find the most bugs, if the nodes have one.
    pub(crate) fn main_role(&self, shape: &Shape) -> Option<&'static str> {
        match self.style {
            CaseStyle::Varied => shape.roles.contains(&"leader").then_some("leader"),
            CaseStyle::Focused(focus) => focus.main_role,
            CaseStyle::SteadyLoad(load) => load.main_role,
        }
    }

    fn without_noise(&self, shape: &Shape, seed: Seed, steps: Vec<Step<Op>>) -> Schedule<Op> {
        Schedule {
            seed: Seed(if self.repeats { seed.draws().below(1 << 16) } else { 0 }),
            claim: shape.claim.clone(),
            timing: shape.timing,
            steps,
            ..Schedule::new(shape.nodes)
        }
    }
}

/// Generates a schedule.
#[must_use]
pub fn generate<S: Spec>(shape: &Shape, seed: Seed) -> Schedule<S::Op> {
    let source = CaseSource {
        operations: &OperationSet::of::<S>(),
        generate: &S::generate,
        style: CaseStyle::Varied,
        can_apply: |_| true,
        repeats: true,
        has_files: false,
        is_real_time: false,
    };
    generate_case(&source, shape, seed)
}

/// Generates a schedule for a runner.
pub(crate) fn generate_case<Op: Clone>(
    source: &CaseSource<'_, Op>,
    shape: &Shape,
    seed: Seed,
) -> Schedule<Op> {
    if let Some(min) = shape.nodes_min {
        let nodes = seed.fork_by_hash("nodes").draws().between(min.into(), shape.nodes.into());
        let shape = Shape { nodes: nodes as u32, nodes_min: None, ..shape.clone() };
        return generate_case(source, &shape, seed);
    }
    let without_noise = |steps| source.without_noise(shape, seed, steps);
    let mut schedule = match source.style {
        CaseStyle::Varied => generate_varied(source, shape, seed),
        CaseStyle::Focused(focus) => without_noise(
            lost_data::generate_steps(source, focus, shape, seed.fork_by_hash("lost data"))
                .or_else(|| {
                    relays::generate_steps(source, focus, shape, seed.fork_by_hash("relay"))
                })
                .unwrap_or_else(|| focused::generate_steps(source, focus, shape, seed.fork(1))),
        ),
        CaseStyle::SteadyLoad(load) => {
            without_noise(steady_load::generate_steps(source, load, shape, seed.fork(1)))
        }
    };
    widen_to_regions(&mut schedule, seed);
    if source.has_files {
        kept_pages::reorder_pages(&mut schedule, seed, source.style == CaseStyle::Varied);
        if !source.is_real_time {
            kept_pages::age_data(&mut schedule, seed);
        }
    }
    if !shape.dependencies.is_empty() {
        ask_application(shape, &mut schedule);
    }
    schedule
}

/// Sends the requests of clients that are addressed to a dependency to the application instead.
fn ask_application<Op>(shape: &Shape, schedule: &mut Schedule<Op>) {
    let is_dependency = |target: &Target| match target {
        Target::Node(node) => shape.dependencies.iter().any(|(other, _)| other == node),
        Target::Role(role) => shape.dependencies.iter().any(|(_, other)| other == role),
    };
    let nodes = (1..=schedule.nodes).map(|node| Target::Node(NodeId(node)));
    let servers: Vec<Target> = nodes.filter(|node| !is_dependency(node)).collect();
    for (position, step) in schedule.steps.iter_mut().enumerate() {
        if let Action::Request { to, .. } = &mut step.action
            && is_dependency(to)
            && let Some(server) = servers.get(position % servers.len().max(1))
        {
            to.clone_from(server);
        }
    }
}

fn generate_varied<Op>(source: &CaseSource<'_, Op>, shape: &Shape, seed: Seed) -> Schedule<Op> {
    let set = source.operations;
    let mut draws = seed.draws();
    // Small seeds, because they are in the header of what may become a saved failure.
    let schedule_seed = Seed(draws.below(1 << 16));
    let noise = random_noise(&mut draws);
    let times = if shape.long && is_long(seed) { LONG_FACTOR } else { 1 };
    let noise =
        noise.filter(|_| FaultKind::NOISE.into_iter().any(|kind| shape.claim.includes(kind)));
    // Draws of its own, so that the requests of a schedule do not depend on its faults.
    let mut fault_draws = seed.fork_by_hash("style").draws();
    if fault_draws.chance(1, CHURN_EVERY)
        && let Some(steps) = leader_churn::generate_steps(set, shape, times, &mut fault_draws)
    {
        let (nodes, claim, timing) = (shape.nodes, shape.claim.clone(), shape.timing);
        return Schedule { nodes, seed: schedule_seed, noise, claim, timing, steps };
    }
    let density = fault_draws.pick(&FAULT_DENSITIES).filter(|_| shape.long);
    let density = density.copied().unwrap_or(Ratio::new(1, 1));
    let density = Ratio::new(density.numerator * times, density.denominator);
    let mut planned: Vec<(Time, Action<Op>)> = Vec::with_capacity(96);
    let until = workload(&set.generate, shape, times, &mut draws, &mut planned);
    let mut planner = FaultPlanner::new(shape, &mut draws).limited_to(source.can_apply);
    planner.plan(density, until, &mut planned);
    planned.sort_by_key(|(at, _)| *at);
    let steps = planned.into_iter().map(|(at, action)| Step { when: When::At(at), action });
    Schedule {
        nodes: shape.nodes,
        seed: schedule_seed,
        noise,
        claim: shape.claim.clone(),
        timing: shape.timing,
        steps: steps.collect(),
    }
}

/// Returns noise for half of the schedules, at different rates.
fn random_noise(draws: &mut Draws) -> Option<Noise> {
    let denominator = *draws.pick(&[20, 40, 100])?;
    let seed = Seed(draws.below(1 << 16));
    draws.chance(1, 2).then_some(Noise { seed, rate: Ratio::new(1, denominator) })
}

/// Plans the requests of clients, and returns the time of the last one.
fn workload<Op>(
    generate: GenerateOp<'_, Op>,
    shape: &Shape,
    times: u64,
    draws: &mut Draws,
    planned: &mut Vec<(Time, Action<Op>)>,
) -> Time {
    let (min, max) = (*shape.operations.start(), *shape.operations.end());
    let operations = times * draws.between(min.into(), max.into());
    let mut now = draws.between(0, 300);
    // In some schedules many requests come at the same moment, repeatedly.
    let bursts = if draws.chance(1, 4) { draws.between(1, 4) } else { 0 };
    let mut burst = 0;
    for unique in 1..=operations {
        // Some requests come at once, most a few messages apart, some after a pause.
        now += match draws.weighted(&[3, 10, 2, bursts]) {
            _ if burst > 0 => 0,
            0 => draws.below(4),
            1 => draws.between(4, 40),
            2 => draws.between(40, 300),
            _ => {
                burst = draws.between(4, 16);
                0
            }
        };
        burst = burst.saturating_sub(1);
        let client = random_client(shape, draws);
        let to = random_target(shape, draws, 2);
        let op = generate(draws, unique);
        planned.push((Time::millis(now), Action::Request { client, to, op }));
    }
    Time::millis(now)
}

/// Draws an operation, which is a write unless writes are rare.
fn draw_write<Op>(
    generate: GenerateOp<'_, Op>,
    set: &OperationSet<Op>,
    draws: &mut Draws,
    unique: u64,
) -> Op {
    const TRIES: usize = 16;
    let mut op = generate(draws, unique);
    for _ in 1..TRIES {
        if (set.is_read)(&op) {
            op = generate(draws, unique);
        }
    }
    op
}

/// Picks one of the clients.
fn random_client(shape: &Shape, draws: &mut Draws) -> ClientId {
    ClientId(draws.below(u64::from(shape.clients.max(1))) as u32)
}

#[cfg(test)]
mod tests;
