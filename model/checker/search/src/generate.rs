//! Generates a [`Schedule`] from a [`Shape`] and a [`Seed`]: the requests of clients, and the
//! faults that happen at the same time. The quiesce phase is not part of it; every run has one.
//!
//! A schedule is a random walk, in which outages begin, pile up and end. It leaves most kinds of fault out (*swarm*
//! testing; Groce and others, ISSTA 2012), because a run that does a little of everything rarely does enough of
//! anything. The [`CaseStyle`] of a runner sets the scales of the walk.

use crate::case::Case;
use schism_core::fault::{Fault, FaultKind, Hazard, Nemesis, Target};
use schism_core::group::split_role;
use schism_core::schedule::{Action, Header, Noise, Schedule, Step, Timing};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::{Draws, Ratio, Seed};
use schism_history::spec::access::{CounterAccess, Hinted};
use schism_history::spec::{MakeSequence, Spec};
use schism_recording::sighting::Sighting;
use schism_simulator::open_run::Director;
use std::ops::RangeInclusive;

pub mod endings;
pub mod episodes;
mod faults;
mod focus;
mod groups;
pub mod plain;
mod regions;
pub mod repeated_outage;
pub mod simple_faults;
mod steady_load;
pub mod sticky_clients;
pub mod swarm;
pub mod timeouts;
pub(crate) mod variation;
pub mod whole_system;

use episodes::{Scales, Walk};
pub use faults::random_node;
pub(crate) use focus::route_requests;
pub use focus::{Focus, Routing};
pub use regions::widen_to_regions;
pub use steady_load::SteadyLoad;
use timeouts::Timeouts;
pub use variation::vary;

/// The parameters of generated schedules.
#[derive(Clone, PartialEq, Debug)]
pub struct Shape {
    /// Number of nodes, or the largest number if `nodes_min` is set.
    pub nodes: u32,
    /// The smallest number of nodes, both of generated schedules and of smaller ones made from
    /// them. If `None`, all generated schedules have the same number, and the claim decides how
    /// far shrinking may go; see `Check::nodes`.
    pub nodes_min: Option<u32>,
    /// Number of clients.
    pub clients: u32,
    /// Number of operations that clients request.
    pub operations: RangeInclusive<u32>,
    /// Number of faults, not counting the steps that end them. Faults that begin together count as
    /// one, and so do disturbances in quick succession.
    pub faults: RangeInclusive<u32>,
    /// Whether schedules may leave these ranges: faults bring others with them, and one schedule in
    /// eight is three times as long. Short cases are cheap and show nearly all
    /// bugs, but some bugs need many undecided operations or faults at the same time.
    pub long: bool,
    /// The kinds of fault that may be generated.
    pub claim: Nemesis,
    /// Latencies and timeouts.
    pub timing: Timing,
    /// The optional words of each generated header.
    pub header: Header,
    /// The roles that the nodes are known to report, as targets of steps.
    pub roles: Vec<&'static str>,
    /// The nodes that serve no clients, each with its role; see
    /// [`dependency`](mod@schism_core::dependency).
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
        header: Header { version: None, settings: Vec::new(), idle: None },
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

/// The functions of a [`Spec`] that create operations, as values.
#[derive(Clone)]
pub struct OperationSet<Op> {
    /// Parses an operation, or says why the text is none.
    pub parse: fn(&str) -> Result<Op, String>,
    /// See [`Spec::generate`].
    pub generate: fn(&mut Draws, u64) -> Op,
    /// See [`Spec::probe`].
    pub probe: fn(u64) -> Op,
    pub is_read: fn(&Op) -> bool,
    pub(crate) is_increment: fn(&Op) -> bool,
    pub(crate) read_back: fn(&Op) -> Option<Op>,
    pub(crate) delete_of: fn(&Op) -> Option<Op>,
    pub make_sequence: Option<MakeSequence<Op>>,
}

/// Whether an operation adds to a counter, in a workload whose usual writes replace a value.
pub(crate) fn is_increment<S: Spec>(op: &S::Op) -> bool {
    matches!(S::counter_access(op, None), Some(CounterAccess::Add(_)))
        && S::register_access(&S::probe(0), None).is_some()
}

impl<Op> OperationSet<Op> {
    pub fn of<S: Spec<Op = Op>>() -> OperationSet<S::Op>
    where
        Op: std::str::FromStr<Err: std::fmt::Display>,
    {
        OperationSet {
            parse: schism_core::schedule::parse_operation,
            generate: S::generate,
            probe: S::probe,
            is_read: S::is_read,
            is_increment: is_increment::<S>,
            read_back: S::read_back,
            delete_of: S::delete_of,
            make_sequence: S::MAKE_SEQUENCE,
        }
    }
}

/// The kind of cases that suits a runner.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub enum CaseStyle {
    /// Many cases that differ widely, with steps at exact times.
    #[default]
    Varied,
    /// Few, valuable cases, with few requests.
    Focused(Focus),
    /// Long runs under steady load.
    SteadyLoad(SteadyLoad),
}

/// Creates an operation, like [`Spec::generate`].
pub(crate) type GenerateOp<'a, Op> = &'a dyn Fn(&mut Draws, u64) -> Op;

/// Runs the nodes of a schedule while a director chooses the steps, and returns the sightings of that run.
pub type RunOpen<'a, Op> = &'a dyn Fn(&Schedule<Op>, Director<'_, Op>) -> Vec<Sighting>;

/// How far a search has come when it generates a walk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// One of the first [`OPENINGS`] walks of a search with few cases. Together, they have each claimed kind of fault.
    Opening(u64),
    /// Its faults hit the cluster while it forms.
    Formation,
    Early,
    /// Simple cases have found nothing, so more of them have long episodes.
    Late,
    /// A [plain case](plain) takes the place of the walk, if the sizes of cases are free.
    Plain,
}

pub const OPENINGS: u64 = 6;

impl Stage {
    /// The stage of a costly walk that follows this number of others.
    pub fn of_walk(mut walks: u64, claim: &Nemesis) -> Stage {
        const FORMATION_EVERY: u64 = 4;
        if claim.has_hazard(Hazard::StartupFaults) {
            if walks.is_multiple_of(FORMATION_EVERY) {
                return Stage::Formation;
            }
            walks -= walks.div_ceil(FORMATION_EVERY);
        }
        if walks < OPENINGS { Stage::Opening(walks) } else { Stage::Early }
    }
}

/// The operations and the declarations from which the cases for one runner are made.
pub struct CaseSource<'a, Op> {
    pub operations: &'a OperationSet<Op>,
    /// Creates the operations, as the runner does if it has its own.
    pub generate: GenerateOp<'a, Op>,
    pub style: CaseStyle,
    /// Whether the runner can apply a fault in this form.
    pub can_apply: fn(&Fault) -> bool,
    /// Whether the seed of a schedule decides the random numbers of the nodes.
    pub repeats: bool,
    /// Whether the nodes have real files.
    pub has_files: bool,
    /// Whether they run on the simulated kernel.
    pub has_kernel: bool,
    pub is_real_time: bool,
    /// Whether cases are measured, so that their requests must not depend on their faults.
    pub is_measured: bool,
    /// Runs the nodes of a schedule while its steps are chosen, if that repeats and shows the generator enough.
    pub run_open: Option<RunOpen<'a, Op>>,
}

impl<'a, Op> CaseSource<'a, Op> {
    /// The source for simulated nodes of which nothing else is known.
    pub(crate) fn of_spec<S: Spec<Op = Op>>(
        operations: &'a OperationSet<Op>,
    ) -> CaseSource<'a, Op> {
        CaseSource {
            operations,
            generate: &S::generate,
            style: CaseStyle::Varied,
            can_apply: |_| true,
            repeats: true,
            has_files: false,
            has_kernel: false,
            is_real_time: false,
            is_measured: false,
            run_open: None,
        }
    }

    /// Lets a power loss tear the truncations of a `Disk`, if it hits an event and would otherwise lose nothing.
    fn tear_truncations(&self, fault: Fault) -> Fault {
        match fault {
            Fault::PowerLoss { node, point: point @ Some(_), kept_percent: 100 }
                if self.run_open.is_some() && !self.has_files =>
            {
                let pages = schism_core::fault::KeptPages::TORN_TRUNCATIONS;
                Fault::PowerLossKeepingPages { node, point, pages }
            }
            other => other,
        }
    }

    /// The role whose faults find the most bugs, if the nodes have one.
    pub fn main_role(&self, shape: &Shape) -> Option<&'static str> {
        match self.style {
            CaseStyle::Varied => {
                shape.roles.iter().any(|it| split_role(it).0 == "leader").then_some("leader")
            }
            CaseStyle::Focused(focus) => focus.main_role,
            CaseStyle::SteadyLoad(load) => load.main_role,
        }
    }

    pub(crate) fn without_noise(
        &self,
        shape: &Shape,
        seed: Seed,
        steps: Vec<Step<Op>>,
    ) -> Schedule<Op> {
        Schedule {
            seed: Seed(if self.repeats { seed.draws().below(1 << 16) } else { 0 }),
            claim: shape.claim.clone(),
            header: shape.header.clone(),
            timing: shape.timing,
            steps,
            ..Schedule::new(shape.nodes)
        }
    }
}

/// Generates a schedule.
#[must_use]
pub fn generate<S: Spec>(shape: &Shape, seed: Seed) -> Schedule<S::Op> {
    let operations = OperationSet::of::<S>();
    let source = CaseSource::of_spec::<S>(&operations);
    generate_case(&source, shape, &Timeouts::default(), (seed, Stage::Early)).schedule
}

/// Generates a schedule for a runner.
pub fn generate_case<Op: Clone>(
    source: &CaseSource<'_, Op>,
    shape: &Shape,
    timeouts: &Timeouts,
    (seed, stage): (Seed, Stage),
) -> Case<Op> {
    if let Some(min) = shape.nodes_min {
        let nodes = seed.fork_by_hash("nodes").draws().between(min.into(), shape.nodes.into());
        let shape = Shape { nodes: nodes as u32, nodes_min: None, ..shape.clone() };
        return generate_case(source, &shape, timeouts, (seed, stage));
    }
    let mut schedule = source.without_noise(shape, seed, Vec::new());
    if source.style == CaseStyle::Varied
        && FaultKind::NOISE.into_iter().any(|kind| shape.claim.includes(kind))
    {
        schedule.noise = random_noise(&mut seed.fork_by_hash("noise").draws());
    }
    let mut case = if let CaseStyle::SteadyLoad(load) = source.style {
        schedule.steps = steady_load::generate_steps(source, load, shape, seed.fork(1));
        let aim = groups::Aim { moves_requests: false, has_numbers: false };
        groups::aim_at_groups(&mut schedule.steps, shape, aim, &mut seed.fork(2).draws());
        Case::new(Timeouts::begin_after(timeouts.startup, schedule), "steady load")
    } else if stage == Stage::Plain && shape.long && !source.is_real_time {
        let scales = Scales::new(source, shape, timeouts);
        plain::Plain::new((source, shape, &scales), None, seed.fork(1)).into_case(schedule)
    } else {
        let scales = Scales::new(source, shape, timeouts);
        let draws = &mut seed.fork_by_hash("swarm").draws();
        let may_narrow = !scales.is_cheap && !source.is_measured && stage == Stage::Early;
        let narrowed = may_narrow.then(|| swarm::narrow(shape, draws.below(1 << 16), draws));
        let (narrowed, main) = narrowed.flatten().unzip();
        Walk::new(source, narrowed.as_ref().unwrap_or(shape), &scales, (seed.fork(1), 0))
            .with_main_feature(main)
            .in_stage(stage)
            .fill_shape(schedule, seed.fork(1))
    };
    widen_to_regions(&mut case.schedule, seed);
    source
        .operations
        .make_sequence
        .iter()
        .for_each(|make| change_operations(&mut case.schedule, *make));
    if !shape.dependencies.is_empty() {
        ask_application(shape, &mut case.schedule);
    }
    case
}

/// Lets a function change the operations of all requests, in the order of their steps.
fn change_operations<Op: Clone>(schedule: &mut Schedule<Op>, change: MakeSequence<Op>) {
    let places = schedule.steps.iter_mut().filter_map(|step| {
        if let Action::Request { op, .. } = &mut step.action { Some(op) } else { None }
    });
    let places: Vec<&mut Op> = places.collect();
    let mut operations: Vec<Op> = places.iter().map(|op| (**op).clone()).collect();
    change(&mut operations, schedule.seed);
    places.into_iter().zip(operations).for_each(|(place, op)| *place = op);
}

/// Sends the requests of clients that are addressed to a dependency to the application instead.
pub(crate) fn ask_application<Op>(shape: &Shape, schedule: &mut Schedule<Op>) {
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

/// Returns noise for half of the schedules, at different rates.
fn random_noise(draws: &mut Draws) -> Option<Noise> {
    let denominator = *draws.pick(&[20, 40, 100])?;
    let seed = Seed(draws.below(1 << 16));
    draws.chance(1, 2).then_some(Noise { seed, rate: Ratio::new(1, denominator) })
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
