//! The complete input of a run as one value: nodes, clients, operations, faults, timing, and seeds
//! for everything that is not written down. So replaying, shrinking, saving, editing and sharing a
//! run all work on the same value.

use crate::expectation::{Expectation, ExpectedCondition, Load};
use crate::fault::{Fault, NamedNode, Nemesis, Target};
use schism_base::kernel_version::KernelVersion;
use schism_history::id::{ClientId, NodeId};
use schism_history::internal::hasher::StableHasher;
use schism_history::seed::{Ratio, Seed};
use schism_history::time::Time;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::time::Duration;

mod expectation_text;
mod formation;
mod interception_text;
pub(crate) mod lexer;
mod parse;
mod parse_step;
mod write;

#[cfg(test)]
mod error_tests;
#[cfg(test)]
mod expectation_text_tests;
#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod tests;

pub use lexer::ACTIONS as STEP_WORDS;
pub use lexer::{excerpt, size_text, unknown_word};
pub use lexer::{is_role, is_setting_value, parse_size};
pub use lexer::{nearest_word, parse_duration, parse_micros, parse_seed};
pub use parse::parse_operation;
pub use parse::with_given_version;
pub use parse::with_version;

/// Latest virtual time at which something can happen in a run. A longer run ends without a verdict.
pub const RUN_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Everything that a run depends on, except the code under test. `Op` is the type of the clients'
/// operations, [`Spec::Op`](schism_history::Spec::Op).
#[derive(Clone, PartialEq, Debug)]
pub struct Schedule<Op> {
    /// Number of nodes at the start; at least 1.
    pub nodes: u32,
    /// Seed for the nodes' own random numbers, such as election timeouts.
    pub seed: Seed,
    /// Random faults on single messages; `None` disables them.
    pub noise: Option<Noise>,
    /// The faults that the system claims to survive. Faults beyond the claim have no effect.
    pub claim: Nemesis,
    /// Latencies and timeouts.
    pub timing: Timing,
    /// The optional words of the header.
    pub header: Header,
    /// The steps, in order.
    pub steps: Vec<Step<Op>>,
}

/// The words of a schedule's header that most schedules lack.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub struct Header {
    /// The word `version`: the timing of the simulator. `None` means the latest.
    pub version: Option<KernelVersion>,
    /// The values for the settings of a target file, by their names. The others keep their first values.
    pub settings: Vec<(String, String)>,
    /// How long the cluster gets no requests after its final reads, so that late failures can show.
    pub idle: Option<Duration>,
}

/// Random faults on single messages. Each message is hit with probability `rate`, derived from the
/// seed and the message's cause, so removing a step does not change what happens to unrelated
/// messages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Noise {
    /// Seed that decides which messages are hit.
    pub seed: Seed,
    /// Share of the messages that are hit; at most 1/20 in a schedule's text.
    pub rate: Ratio,
}

/// Latencies and timeouts of a run. The header of a schedule lists only values that differ from the
/// default.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Timing {
    /// Latency of a message between two nodes.
    pub latency: Duration,
    /// Latency of a request or an answer between a client and a node.
    pub client_latency: Duration,
    /// Time after which a client gives up on a request.
    pub client_timeout: Duration,
    /// Time between the last step and the start of the quiesce phase.
    pub linger: Duration,
    /// Time that the cluster has in the quiesce phase, after all faults have ended, for a probe
    /// write to succeed. Choose a generous multiple of the election timeout of the system under
    /// test.
    pub settle: Duration,
}

impl Timing {
    /// The values that apply if the schedule does not set others.
    pub const DEFAULT: Timing = Timing {
        latency: Duration::from_millis(5),
        client_latency: Duration::from_millis(1),
        client_timeout: Duration::from_secs(1),
        linger: Duration::from_millis(500),
        settle: Duration::from_secs(10),
    };
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::DEFAULT
    }
}

/// One step of a schedule, written on one line.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Step<Op> {
    /// When the step happens.
    pub when: When,
    /// The action of the step.
    pub action: Action<Op>,
}

impl<Op: std::fmt::Debug> std::fmt::Debug for Step<Op> {
    /// Always takes one line, since proptest prints each step of a failure with `{:#?}`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Step {{ when: {:?}, action: {:?} }}", self.when, self.action)
    }
}

/// When a step happens.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum When {
    /// At this time since the start of the run: `@1300ms`.
    At(Time),
    /// This long after the previous step: `@+20ms`.
    After(Duration),
    /// This long after an event that follows the previous step: `@elected n2 +5ms`.
    On(Anchor, Duration),
}

impl When {
    /// The time since the start of the run, if it does not depend on other steps or events.
    #[must_use]
    pub const fn absolute_time(self) -> Option<Time> {
        match self {
            When::At(time) => Some(time),
            When::After(_) | When::On(..) => None,
        }
    }
}

/// An event of the run that a step can wait for. Only events after the previous step count, except
/// that an answer may have come earlier.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Anchor {
    /// This node, or any node if `None`, becomes leader by its own report.
    Elected(Option<NodeId>),
    /// The operation of this step was acknowledged. The index is 0-based here and 1-based in text:
    /// `@acked 2`.
    Acked(usize),
    /// The operation of this step ended, with any outcome. The index is 0-based here and 1-based in
    /// text.
    Answered(usize),
    /// This node went down: `@down n2`. Useful after a crash point, whose time is not known in
    /// advance.
    Down(NodeId),
}

/// The action of a step.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Action<Op> {
    /// A client sends an operation to a node.
    Request {
        /// The client that sends the request.
        client: ClientId,
        /// The node that receives the request.
        to: Target,
        /// The requested operation.
        op: Op,
    },
    /// A fault begins or ends.
    Fault(Fault),
    /// An expectation starts. It is recorded in the run and checked by the property `scenario`.
    Expect(Expectation),
    /// A client sends requests at a regular interval.
    Load(Load),
}

impl<Op> Action<Op> {
    /// The nodes and roles that the action names, in the order of its text.
    #[must_use]
    pub fn targets(&self) -> Vec<&Target> {
        match self {
            Action::Request { to, .. } | Action::Load(Load { to, .. }) => vec![to],
            Action::Fault(fault) => fault.targets(),
            Action::Expect(expect) => expect.condition.targets(),
        }
    }

    /// Like [`Action::targets`], but mutable.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Action::Request { to, .. } | Action::Load(Load { to, .. }) => vec![to],
            Action::Fault(fault) => fault.targets_mut(),
            Action::Expect(expect) => expect.condition.targets_mut(),
        }
    }
}

impl<Op> Schedule<Op> {
    /// Creates a schedule without steps, noise or claimed faults.
    #[must_use]
    pub fn new(nodes: u32) -> Schedule<Op> {
        Schedule {
            nodes,
            seed: Seed(0),
            noise: None,
            claim: Nemesis::new(),
            timing: Timing::DEFAULT,
            header: Header::default(),
            steps: Vec::new(),
        }
    }

    /// Whether a step or a region refers to a node by its number.
    fn has_node_numbers(&self) -> bool {
        let has_number = |Step { when, action }: &Step<Op>| {
            matches!(when, When::On(Anchor::Elected(Some(_)) | Anchor::Down(_), _))
                || action.targets().iter().any(|target| matches!(target, Target::Node(_)))
        };
        self.claim.regions.nodes() > 0 || self.steps.iter().any(has_number)
    }

    /// Whether any step is an expectation.
    #[must_use]
    pub fn has_expectations(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.action, Action::Expect(_)))
    }

    /// Whether any step is an expectation about a gauge.
    #[must_use]
    pub fn expects_gauges(&self) -> bool {
        let is_gauge = |expectation: &Expectation| {
            matches!(expectation.condition, ExpectedCondition::Gauge { .. })
        };
        self.steps.iter().any(
            |step| matches!(&step.action, Action::Expect(expectation) if is_gauge(expectation)),
        )
    }

    /// Number of steps that begin a fault. Steps that only end one are not counted.
    #[must_use]
    pub fn fault_count(&self) -> usize {
        self.steps
            .iter()
            .filter(|step| matches!(&step.action, Action::Fault(fault) if fault.kind().is_some()))
            .count()
    }
}

#[doc(hidden)]
impl<Op> Schedule<Op> {
    /// Moves all steps to a later time.
    pub fn delayed(mut self, by: Duration) -> Schedule<Op> {
        for (index, step) in self.steps.iter_mut().enumerate() {
            match &mut step.when {
                When::At(time) => *time = *time + by,
                When::After(delay) | When::On(_, delay) if index == 0 => *delay += by,
                When::After(_) | When::On(..) => {}
            }
        }
        self
    }

    /// The version of the simulated kernel on which programs run.
    #[must_use]
    pub fn kernel(&self) -> KernelVersion {
        self.header.version.unwrap_or_default()
    }

    /// See [`Schedule::kernel`]. The header then names the version, unless it is the latest.
    pub fn set_kernel(&mut self, version: KernelVersion) {
        self.header.version = Some(version).filter(|version| *version != KernelVersion::LATEST);
    }

    /// Gives the nodes the names of a target file. A step that has such a name then has the number of its node, and
    /// one that names a role has that of its first node.
    pub fn name_nodes(&mut self, nodes: Vec<NamedNode>) {
        if !nodes.is_empty() && !self.has_node_numbers() {
            // The steps mean the same after the target file has gained or lost other services.
            self.nodes = nodes.len() as u32;
        }
        self.claim.named_nodes = nodes;
        for target in self.steps.iter_mut().flat_map(|step| step.action.targets_mut()) {
            if let Target::Role(name) = target
                && let Some(node) = self.claim.nodes_called(name).first()
            {
                *target = Target::Node(*node);
            }
        }
    }

    /// A copy in which `convert` has replaced each operation.
    pub fn map_operations<Other>(&self, convert: fn(&Op) -> Other) -> Schedule<Other> {
        let mut steps = Vec::with_capacity(self.steps.len());
        for Step { when, action } in &self.steps {
            let action = match action {
                Action::Request { client, to, op } => {
                    Action::Request { client: *client, to: to.clone(), op: convert(op) }
                }
                Action::Fault(fault) => Action::Fault(fault.clone()),
                Action::Expect(expectation) => Action::Expect(expectation.clone()),
                Action::Load(load) => Action::Load(load.clone()),
            };
            steps.push(Step { when: *when, action });
        }
        let Schedule { nodes, seed, noise, timing, .. } = *self;
        Schedule {
            nodes,
            seed,
            noise,
            claim: self.claim.clone(),
            timing,
            header: self.header.clone(),
            steps,
        }
    }
}

impl<Op: Clone> Schedule<Op> {
    /// Returns a copy with only the steps whose entry in `keep` is true. References to steps are
    /// renumbered; a step that waits for a removed one is removed as well.
    #[must_use]
    pub fn filter_steps(&self, keep: &[bool]) -> Schedule<Op> {
        let mut positions: Vec<Option<usize>> = Vec::with_capacity(self.steps.len());
        let mut steps = Vec::with_capacity(self.steps.len());
        for (step, keep) in self.steps.iter().zip(keep) {
            let when = match step.when {
                When::On(Anchor::Acked(step), delay) => {
                    new_position(&positions, step).map(|n| When::On(Anchor::Acked(n), delay))
                }
                When::On(Anchor::Answered(step), delay) => {
                    new_position(&positions, step).map(|n| When::On(Anchor::Answered(n), delay))
                }
                other => Some(other),
            };
            match when.filter(|_| *keep) {
                Some(when) => {
                    positions.push(Some(steps.len()));
                    steps.push(Step { when, action: step.action.clone() });
                }
                None => positions.push(None),
            }
        }
        Schedule { steps, ..self.without_steps() }
    }

    /// Returns a copy without this step; see [`Schedule::filter_steps`].
    #[must_use]
    pub fn without_step(&self, step: usize) -> Schedule<Op> {
        let keep: Vec<bool> = (0..self.steps.len()).map(|other| other != step).collect();
        self.filter_steps(&keep)
    }

    /// Returns a copy without steps.
    #[must_use]
    pub fn without_steps(&self) -> Schedule<Op> {
        Schedule {
            nodes: self.nodes,
            seed: self.seed,
            noise: self.noise,
            claim: self.claim.clone(),
            timing: self.timing,
            header: self.header.clone(),
            steps: Vec::new(),
        }
    }
}

fn new_position(positions: &[Option<usize>], step: usize) -> Option<usize> {
    positions.get(step).copied().flatten()
}

impl<Op: Hash + PartialEq> Schedule<Op> {
    /// A stable key for each step, which seeds all random choices that the step causes. It depends
    /// only on the action and on the number of equal actions before it. So it stays the same if
    /// other steps are deleted, if the step moves in time, or if the schedule is saved and read
    /// again.
    #[must_use]
    pub fn step_keys(&self) -> Vec<u64> {
        let mut keys = Vec::with_capacity(self.steps.len());
        // Derive the key of a repeated action from the previous one: a schedule may have a million
        // equal steps.
        let mut last_keys: BTreeMap<u64, u64> = BTreeMap::new();
        for step in &self.steps {
            let mut hasher = StableHasher::new(0x57e9);
            step.action.hash(&mut hasher);
            let first = hasher.finish();
            let next = |key: &mut u64| *key = Seed(*key).fork(1).0;
            keys.push(*last_keys.entry(first).and_modify(next).or_insert(first));
        }
        keys
    }
}
