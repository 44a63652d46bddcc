//! Writes the steps of a schedule one after another, for the classics.

use super::faults::shuffled_nodes;
use super::{CaseSource, Shape, draw_write};
use schism_core::fault::{Fault, FaultKind, Target};
use schism_core::schedule::{Action, Anchor, Step, When};
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Draws;
use std::time::Duration;

/// The kinds of fault that take a process down at once, the most harmful first.
pub(super) const BLACKOUTS: [FaultKind; 2] = [FaultKind::PowerLoss, FaultKind::Crashes];
/// For programs, a step without a delay waits for the answer to the request before it.
const AT_ONCE: When = When::After(Duration::ZERO);
/// The time between steps that do not wait for each other.
const SOON: When = When::After(Duration::from_millis(1));
/// Maximum number of nodes that get the same request.
const FAN_OUT_MAX: usize = 5;

/// The steps so far.
pub(super) struct Script<'a, Op> {
    pub source: &'a CaseSource<'a, Op>,
    pub shape: &'a Shape,
    pub draws: Draws,
    /// When the next step happens.
    pub when: When,
    pub operations: u32,
    /// Number of faults. Those that begin together count as one.
    pub faults: u32,
    /// A read for each write so far.
    pub reads: Vec<Op>,
    steps: Vec<Step<Op>>,
}

impl<'a, Op: Clone> Script<'a, Op> {
    pub(super) fn new(source: &'a CaseSource<'a, Op>, shape: &'a Shape, draws: Draws) -> Self {
        let (reads, steps) = (Vec::new(), Vec::new());
        Script { source, shape, draws, when: AT_ONCE, operations: 0, faults: 0, reads, steps }
    }

    /// The steps. `None` if the shape does not allow that many faults or operations, or if the runner cannot
    /// apply a fault.
    pub(super) fn finish(self) -> Option<Vec<Step<Op>>> {
        let is_possible = |step: &Step<Op>| match &step.action {
            Action::Fault(fault) => (self.source.can_apply)(fault),
            _ => true,
        };
        let fits = self.shape.faults.contains(&self.faults)
            && self.operations <= *self.shape.operations.end();
        (fits && self.steps.iter().all(is_possible)).then_some(self.steps)
    }

    pub(super) fn draw_operation(&mut self) -> Op {
        (self.source.generate)(&mut self.draws, u64::from(self.operations) + 1)
    }

    pub(super) fn write(&mut self, to: Target) {
        let (set, unique) = (self.source.operations, u64::from(self.operations) + 1);
        let op = draw_write(self.source.generate, set, &mut self.draws, unique);
        self.reads.extend((set.read_back)(&op));
        self.request(to, op);
    }

    /// Reads what was written last.
    pub(super) fn read(&mut self, to: Target) {
        if let Some(read) = self.reads.last().cloned() {
            self.request(to, read);
        }
    }

    pub(super) fn read_everywhere(&mut self) {
        if !self.reads.is_empty() {
            let nodes = shuffled_nodes(self.shape.nodes, &mut self.draws);
            nodes.into_iter().take(FAN_OUT_MAX).for_each(|node| self.read(node.into()));
        }
    }

    /// Adds a request. The next step does not wait for its answer.
    pub(super) fn request(&mut self, to: Target, op: Op) {
        let client = ClientId(self.operations % self.shape.clients.max(1));
        self.operations += 1;
        self.push(Action::Request { client, to, op });
        self.when = SOON;
    }

    /// Lets the next step wait for the outcome of the last one.
    pub(super) fn await_answer(&mut self) {
        self.when = When::On(Anchor::Answered(self.steps.len() - 1), Duration::ZERO);
    }

    /// Adds faults that begin together.
    pub(super) fn begin(&mut self, faults: impl IntoIterator<Item = Fault>) {
        self.faults += 1;
        faults.into_iter().for_each(|fault| self.add(fault));
    }

    /// Adds a step that ends a fault, or that belongs to one which is counted already.
    pub(super) fn add(&mut self, fault: Fault) {
        self.push(Action::Fault(fault));
    }

    pub(super) fn all_nodes(&self) -> Vec<Target> {
        (1..=self.shape.nodes).map(|node| NodeId(node).into()).collect()
    }

    fn push(&mut self, action: Action<Op>) {
        self.steps.push(Step { when: std::mem::replace(&mut self.when, AT_ONCE), action });
    }
}

/// Whether the claim lets this kind of fault hit a node of any role.
pub(crate) fn hits_any_node(shape: &Shape, kind: FaultKind) -> bool {
    shape.claim.includes(kind) && shape.claim.roles(kind).next().is_none()
}

/// Whether the claim lets this number of nodes be down at once.
pub(crate) fn allows_down(shape: &Shape, nodes: u32) -> bool {
    shape.claim.down_limit().is_none_or(|most| most >= nodes)
}

/// The fault of this kind that takes a node away at once.
pub const fn outage(kind: FaultKind, node: Target) -> Fault {
    match kind {
        FaultKind::Crashes => Fault::Crash { node, point: None },
        FaultKind::PowerLoss => Fault::PowerLoss { node, point: None, kept_percent: 0 },
        FaultKind::Stops => Fault::Stop { node },
        FaultKind::Pauses => Fault::Pause { node },
        _ => Fault::Isolate { node },
    }
}

/// The step that ends an [`outage`].
pub(super) fn end_of_outage(kind: FaultKind, node: Target) -> Fault {
    match kind {
        FaultKind::Partitions => Fault::Heal,
        FaultKind::Pauses => Fault::Resume { node },
        _ => Fault::Restart { node },
    }
}
