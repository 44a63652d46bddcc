//! A small model of each family of replication protocols. Its nodes report facts to the reference model, so a search
//! shows that the rules accept the correct protocol and refuse its planted bugs.
//!
//! The models have no network. A message that was sent stays in the state, and its receiver may act on it at any later
//! time or never. This module adds what all of them share: crashes, late reports and the judging of facts.

mod lease;
mod log;
mod paxos;
mod step;
#[cfg(test)]
mod tests;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use stateright::{Model, Path, Property};

use crate::path_drawing::{PathView, draw_path};
use crate::protocol_model::{Bound, bound, clause, clause_properties};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::fact::{Accuracy, Fact, FactRecord};
use schism_reference::internal::departures::{DepartureFinder, DepartureKind};
use schism_reference::{Clause, FastLogChecker, Protocol};
pub use step::Action;
use step::Step;

/// All families.
pub const FAMILIES: [&Family; 8] = [
    &log::RAFT,
    &paxos::PAXOS,
    &log::SEQUENCE_PAXOS,
    &log::VIEWSTAMPED,
    &log::ZAB,
    &log::IN_SYNC,
    &log::CHAIN,
    &lease::LEASE,
];

/// The name and the description of a planted bug.
type Bug = (&'static str, &'static str);

/// The description of one model.
#[derive(Debug)]
pub struct Family {
    /// The name on the command line.
    pub name: &'static str,
    /// The modelled protocol, in a few words.
    pub summary: &'static str,
    /// The bounds that can be set.
    pub bounds: &'static [Bound],
    /// The name and the description of each bug that can be planted.
    pub bugs: &'static [Bug],
    protocol: Protocol,
    start: fn(&Settings) -> Cluster,
}

const NODES_MAX: usize = 4;
const EPOCHS_MAX: usize = 4;

const NODES: Bound = bound("nodes", "number of nodes", 3, 2, NODES_MAX);
const EPOCHS: Bound = bound("epochs", "the highest epoch", 2, 1, EPOCHS_MAX);
const RESTARTS: Bound = bound("restarts", "number of restarts", 1, 0, 3);
const QUORUM: Bound = bound("quorum", "size of a commit quorum; 0: a majority", 0, 0, NODES_MAX);
const PROGRAMS: Bound = bound("programs", "1 if the nodes report as programs do", 0, 0, 1);
const LATE: Bound = bound("late", "number of programs that report late", 0, 0, NODES_MAX);

/// The bounds and the bug of a model. A bound that its family lacks is 0.
#[derive(Clone, Copy, Debug)]
struct Settings {
    protocol: Protocol,
    bug: Option<Bug>,
    nodes: u8,
    epochs: u8,
    requests: u8,
    restarts: u8,
    changes: u8,
    snapshots: u8,
    ticks: u8,
    /// Number of nodes that commit. Those that elect are just enough to intersect them.
    quorum: u8,
    /// Number of nodes, from n1 on, whose facts are [`Accuracy::Durable`] and wait for [`Step::Flush`].
    late: u8,
    are_programs: bool,
}

impl Settings {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// The set of all nodes: bit 0 is n1.
    const fn all(&self) -> u8 {
        (1 << self.nodes) - 1
    }
}

/// The state of a protocol, without the reference model.
trait Nodes: fmt::Debug {
    /// Adds the steps that may be possible for a node. [`Nodes::take`] decides.
    fn add_steps(&self, settings: &Settings, node: u8, steps: &mut Vec<Step>);

    /// Takes a step and adds the node's facts. If the step is impossible, returns `None` and may leave any state.
    fn take(
        &mut self,
        settings: &Settings,
        node: u8,
        step: Step,
        facts: &mut Vec<Fact>,
    ) -> Option<()>;

    /// Starts a node from its disk, and adds the facts that it reports then.
    fn start(&mut self, settings: &Settings, node: u8, facts: &mut Vec<Fact>);

    /// Whether the node has applied all that can have been acknowledged.
    fn is_settled(&self, _node: u8) -> bool {
        false
    }

    /// The time on all clocks, in seconds.
    fn now(&self) -> u8 {
        0
    }
}

/// One type for all models, so that the search and the Explorer are compiled once.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
#[expect(clippy::large_enum_variant, reason = "a search has states of one variant only")]
enum Cluster {
    Log(log::Replicas),
    Paxos(paxos::Acceptors),
    Lease(lease::Lease),
}

impl Cluster {
    fn nodes(&self) -> &dyn Nodes {
        match self {
            Cluster::Log(nodes) => nodes,
            Cluster::Paxos(nodes) => nodes,
            Cluster::Lease(nodes) => nodes,
        }
    }

    fn nodes_mut(&mut self) -> &mut dyn Nodes {
        match self {
            Cluster::Log(nodes) => nodes,
            Cluster::Paxos(nodes) => nodes,
            Cluster::Lease(nodes) => nodes,
        }
    }
}

/// The reference model after some facts. Two of them are equal if they judge all later facts alike.
#[derive(Clone)]
struct Judge {
    checker: FastLogChecker,
    /// Only for Raft.
    finder: Option<DepartureFinder>,
    /// Number of steps with facts. Each has a time of its own.
    steps: u64,
    digest: (u64, Option<u64>),
}

impl PartialEq for Judge {
    fn eq(&self, other: &Judge) -> bool {
        self.digest == other.digest
    }
}

impl Hash for Judge {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.digest.hash(hasher);
    }
}

/// A state of a [`FamilyModel`].
#[derive(Clone, PartialEq, Hash)]
pub struct State {
    cluster: Cluster,
    restarts: [u8; NODES_MAX],
    /// The facts that each node has yet to report. A crash loses them.
    unreported: [Vec<Fact>; NODES_MAX],
    judge: Arc<Judge>,
    broken_clause: Option<Clause>,
    departure: Option<DepartureKind>,
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.cluster.nodes())?;
        let mut late = (1..).zip(&self.unreported).filter(|(_, facts)| !facts.is_empty());
        late.try_for_each(|(node, facts)| {
            writeln!(f, "n{node} has {} unreported facts", facts.len())
        })
    }
}

/// The model of a [`Family`], with its bounds and an optional bug.
#[derive(Clone, Debug)]
pub struct FamilyModel {
    family: &'static Family,
    settings: Settings,
    /// The kinds of fact that no node reports.
    omitted: Vec<Discriminant<Fact>>,
}

impl Family {
    /// The default bounds. They are large enough to find the bug, which is an index into [`Family::bugs`].
    #[must_use]
    pub fn default_bounds(&self, bug: Option<usize>) -> Vec<u8> {
        let has_changes = bug.is_some_and(|bug| log::BUGS_OF_CHANGES.contains(&self.bugs[bug]));
        let value = |it: &Bound| match it.name {
            "changes" if has_changes => 2,
            "requests" if bug.is_some() && self.protocol != Protocol::Paxos => 2,
            _ => it.default_value,
        };
        self.bounds.iter().map(value).collect()
    }

    /// Creates the model. `bounds` has one number for each of [`Family::bounds`].
    #[must_use]
    pub fn model(&'static self, bounds: &[u8], bug: Option<usize>) -> FamilyModel {
        let get =
            |name| self.bounds.iter().position(|it| it.name == name).map_or(0, |at| bounds[at]);
        let nodes = get("nodes");
        let settings = Settings {
            protocol: self.protocol,
            bug: bug.map(|bug| self.bugs[bug]),
            nodes,
            epochs: get("epochs"),
            requests: get("requests"),
            restarts: get("restarts"),
            changes: get("changes"),
            snapshots: get("snapshots"),
            ticks: get("ticks"),
            quorum: if get("quorum") == 0 { nodes / 2 + 1 } else { get("quorum").min(nodes) },
            late: get("late"),
            are_programs: get("programs") + get("late") > 0,
        };
        FamilyModel { family: self, settings, omitted: Vec::new() }
    }
}

/// The name, the statement and the source of each rule that a [`DepartureKind`] breaks, in the order of its variants.
const DEPARTURES: [(&str, &str, &str); 3] = [
    ("stale-vote", "No node votes for a candidate with an older log.", "Raft, section 5.4.1"),
    (
        "old-term-commit",
        "A leader counts replicas only for an entry of its own term.",
        "Raft, section 5.4.2",
    ),
    (
        "overlapping-change",
        "A membership change waits until the one before it is committed.",
        "Raft thesis (Ongaro 2014), section 4.1",
    ),
];

impl FamilyModel {
    /// The rule behind the property with this name, in one sentence, and the source of that rule.
    #[must_use]
    pub fn rule(property: &str) -> Option<(&'static str, &'static str)> {
        let departure = DEPARTURES.into_iter().find(|(name, ..)| *name == property);
        clause(property).or(departure.map(|(_, statement, source)| (statement, source)))
    }

    /// Judges the facts that a node reports in one step.
    fn report(&self, state: &mut State, node: u8, facts: &[Fact]) {
        let judge = Arc::make_mut(&mut state.judge);
        judge.steps += 1;
        let now = Time::millis(1_000 * u64::from(state.cluster.nodes().now()) + judge.steps);
        let record = |fact: &Fact| FactRecord {
            time: now,
            order: judge.steps,
            node: NodeId::from_index(node.into()),
            incarnation: state.restarts[usize::from(node)].into(),
            fact: *fact,
        };
        let facts = facts.iter().filter(|fact| !self.omitted.contains(&discriminant(fact)));
        let records: Vec<FactRecord> = facts.map(record).collect();
        let mut result = records.iter().try_for_each(|record| judge.checker.check_fact(record));
        if result.is_ok() && state.cluster.nodes().is_settled(node) {
            let others = (0..self.settings.nodes).filter(|other| *other != node);
            result = judge
                .checker
                .finish(&Vec::from_iter(others.map(|it| NodeId::from_index(it.into()))));
        }
        state.broken_clause = state.broken_clause.or(result.err().map(|refusal| refusal.clause));
        if let Some(finder) = &mut judge.finder {
            state.departure = finder.read_instant(&records).first().map(|(_, it)| it.kind());
        }
        judge.digest = (judge.checker.digest(), judge.finder.as_ref().map(DepartureFinder::digest));
    }

    /// Reports the facts of a step, unless the node reports late.
    fn record(&self, state: &mut State, node: u8, facts: Vec<Fact>) {
        if node < self.settings.late {
            state.unreported[usize::from(node)].extend(facts);
        } else if !facts.is_empty() {
            self.report(state, node, &facts);
        }
    }

    fn start(&self, state: &mut State, node: u8) {
        if self.settings.are_programs {
            let accuracy =
                if node < self.settings.late { Accuracy::Durable } else { Accuracy::Exact };
            self.report(state, node, &[Fact::Program { accuracy, is_replaced: false }]);
        }
        let mut facts = Vec::new();
        state.cluster.nodes_mut().start(&self.settings, node, &mut facts);
        self.record(state, node, facts);
    }
}

/// Whether a fact reports a write to the disk. A crash may come between the two.
const fn is_write(fact: &Fact) -> bool {
    use Fact::{Accepted, Appended, Promised, Snapshot, Term, Truncated};
    matches!(
        fact,
        Term { .. }
            | Promised { .. }
            | Appended { .. }
            | Accepted { .. }
            | Truncated { .. }
            | Snapshot { .. }
    )
}

impl Model for FamilyModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let Settings { nodes, protocol, .. } = self.settings;
        let checker = FastLogChecker::new(nodes.into()).with_protocol(Some(protocol));
        let finder = (protocol == Protocol::Raft).then(|| DepartureFinder::new(checker.clone()));
        let mut state = State {
            cluster: (self.family.start)(&self.settings),
            restarts: [0; NODES_MAX],
            unreported: Default::default(),
            judge: Arc::new(Judge { checker, finder, steps: 0, digest: (0, None) }),
            broken_clause: None,
            departure: None,
        };
        (0..nodes).for_each(|node| self.start(&mut state, node));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.broken_clause.is_some() || state.departure.is_some() {
            return;
        }
        let may_restart = state.restarts.iter().sum::<u8>() < self.settings.restarts;
        let (mut steps, mut facts) = (Vec::new(), Vec::new());
        for node in 0..self.settings.nodes {
            let mut add = |step, crashes| actions.push(Action { node, step, crashes });
            state.cluster.nodes().add_steps(&self.settings, node, &mut steps);
            for step in steps.drain(..) {
                let mut cluster = state.cluster;
                facts.clear();
                if cluster.nodes_mut().take(&self.settings, node, step, &mut facts).is_some() {
                    add(step, false);
                    if may_restart && !facts.is_empty() && facts.iter().all(is_write) {
                        add(step, true);
                    }
                }
            }
            if may_restart {
                add(Step::Restart, false);
            }
            if !state.unreported[usize::from(node)].is_empty() {
                add(Step::Flush, false);
            }
        }
    }

    fn next_state(&self, state: &State, Action { node, step, crashes }: Action) -> Option<State> {
        let (mut next, mut facts) = (state.clone(), Vec::new());
        match step {
            Step::Flush => {
                let facts = std::mem::take(&mut next.unreported[usize::from(node)]);
                self.report(&mut next, node, &facts);
            }
            Step::Restart => {}
            _ => next.cluster.nodes_mut().take(&self.settings, node, step, &mut facts)?,
        }
        if crashes || step == Step::Restart {
            next.restarts[usize::from(node)] += 1;
            next.unreported[usize::from(node)].clear();
            self.start(&mut next, node);
        } else {
            self.record(&mut next, node, facts);
        }
        Some(next)
    }

    fn as_svg(&self, path: Path<State, Action>) -> Option<String> {
        let view = PathView::<Action, State, ()> {
            action: |action| (action.actor(), None),
            network: |_| &[],
            endpoints: |()| (0, 0),
        };
        Some(draw_path(self, self.settings.nodes, path, &view))
    }

    fn properties(&self) -> Vec<Property<FamilyModel>> {
        let mut properties = clause_properties!(State; OneLeader TermNeverGoesBack VoteNeverChanges
            LeaderOnlyAppends LogsMatch LeaderIsComplete CommitNeedsQuorum DurableEntriesStay
            CommitNeverGoesBack OnlyCommittedIsApplied AppliedInOrder OneEntryAtAnIndex ExecutedOnce
            NoAcknowledgedWriteIsLost ElectionNeedsQuorum OneConfiguration QuorumsIntersect
            SnapshotIsApplied TermsNeverFall MatchedIsStored PromiseIsKept OneValueInAnEpoch
            ChosenValueStays InSyncIsComplete OneOwner NoOldToken);
        let protocol = self.settings.protocol;
        properties.retain(|it| Clause::named(it.name).is_ok_and(|it| protocol.has_clause(it)));
        if protocol == Protocol::Raft {
            properties.extend([keeps_rule::<0>(), keeps_rule::<1>(), keeps_rule::<2>()]);
        }
        properties
    }
}

/// The property for one of [`DEPARTURES`]. Its condition is a function pointer, which cannot capture an index.
fn keeps_rule<const INDEX: usize>() -> Property<FamilyModel> {
    Property::always(DEPARTURES[INDEX].0, |_, state: &State| {
        state.departure.is_none_or(|kind| kind as usize != INDEX)
    })
}

/// Returns `None` unless the condition of a step holds.
fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

/// The nodes in a set, in which bit 0 is n1.
fn members(set: u8) -> impl DoubleEndedIterator<Item = u8> {
    (0..NODES_MAX as u8).filter(move |node| set >> node & 1 == 1)
}
