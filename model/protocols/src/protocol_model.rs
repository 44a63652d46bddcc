//! The parts that all protocol models share: their interface for the command line, the operations
//! of their networks, and the check of the facts that their nodes report.

use std::fmt::Debug;

use stateright::Model;

use crate::search::LivenessProperty;
use crate::symmetry::RenameNodes;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::fact::{Fact, FactRecord};
use schism_reference::internal::CheckerState;
use schism_reference::internal::InlineList;
use schism_reference::internal::VisibleState;
use schism_reference::{Clause, FastLogChecker, Refusal};

/// A model of a protocol, with bounds on its states and optional known bugs.
pub trait ProtocolModel:
    Model<State: RenameNodes, Action: Debug + Clone + PartialEq + Send + Sync> + Send + Sync + 'static
{
    /// The name on the command line: `raft`.
    const NAME: &'static str;
    /// The modelled protocol, in a few words.
    const SUMMARY: &'static str;
    /// The bounds that can be set, in the order in which [`ProtocolModel::new`] takes them.
    const BOUNDS: &'static [Bound];
    /// The known bugs that can be built in: the name and a description of each.
    const BUGS: &'static [(&'static str, &'static str)];

    /// The default bounds. With a bug (an index into [`ProtocolModel::BUGS`]) they are large enough
    /// for the search to find it.
    fn default_bounds(bug: Option<usize>) -> Vec<u8> {
        let _ = bug;
        Self::BOUNDS.iter().map(|bound| bound.default_value).collect()
    }

    /// Creates the model. `bounds` has one number for each of [`ProtocolModel::BOUNDS`]; `bug` is
    /// an index into [`ProtocolModel::BUGS`].
    fn new(bounds: &[u8], bug: Option<usize>) -> Self;

    /// The liveness property of the model, if it has one.
    #[must_use]
    fn liveness() -> Option<LivenessProperty<Self>> {
        None
    }

    /// The default bounds for checking liveness. They are smaller, because that search keeps every
    /// state and every transition in memory.
    #[must_use]
    fn default_liveness_bounds(bug: Option<usize>) -> Vec<u8> {
        Self::default_bounds(bug)
    }

    /// Functions that encode and decode a state in a few bytes, if the model has them.
    #[must_use]
    fn codec() -> Option<StateCodec<Self::State>> {
        None
    }

    /// The rule behind the property with this name, in one sentence, and the source of that rule.
    /// `None` if there is no such property.
    fn rule(property: &str) -> Option<(&'static str, &'static str)>;
}

/// A function that appends the encoded state to a buffer, and one that decodes it.
pub type StateCodec<S> = (fn(&S, &mut Vec<u8>), fn(&[u8]) -> S);

/// A bound on the states of a model.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bound {
    /// The name of the option: `terms`.
    pub name: &'static str,
    /// The bounded quantity, for the help text: `the highest term`.
    pub description: &'static str,
    /// The default.
    pub default_value: u8,
    /// The smallest value allowed.
    pub min: u8,
    /// The largest value that fits into the model's states.
    pub max: u8,
}

/// Creates a [`Bound`].
pub(super) const fn bound(
    name: &'static str,
    description: &'static str,
    default_value: u8,
    min: u8,
    max: usize,
) -> Bound {
    Bound { name, description, default_value, min, max: max as u8 }
}

/// The rule of the [`Clause`] with this name, in one sentence, and the source of that rule.
pub(super) fn clause(name: &str) -> Option<(&'static str, &'static str)> {
    let clause = Clause::ALL.into_iter().find(|clause| clause.name() == name)?;
    Some((clause.statement(), clause.source()))
}

/// Creates one stateright property for each clause. A property's condition is a plain function
/// pointer that cannot capture the clause, so the macro writes one closure for each.
macro_rules! clause_properties {
    ($state:ty; $($clause:ident)*) => {
        vec![$(stateright::Property::always(
            schism_reference::Clause::$clause.name(),
            |_, state: &$state| state.broken_clause != Some(schism_reference::Clause::$clause),
        )),*]
    };
}
pub(super) use clause_properties;

/// Adds a message to a network. Networks are sorted, so that equal ones are equal values.
#[inline]
pub(super) fn add_message<M: Copy + Default + Ord, const N: usize>(
    network: &mut InlineList<M, N>,
    message: M,
) {
    let at = network.partition_point(|other| *other <= message);
    network.insert(at, message);
}

/// Removes one copy of a message from a network, because it arrives or is lost. Panics if there is
/// none.
#[inline]
pub(super) fn remove_message<M: Copy + Default + PartialEq, const N: usize>(
    network: &mut InlineList<M, N>,
    message: M,
) {
    let at = network.iter().position(|other| *other == message);
    network.remove(at.expect("only a message in transit can arrive or be lost"));
}

/// The messages in a network. Equal messages are interchangeable, so only the first of them is
/// returned.
#[inline]
pub(super) fn distinct_messages<M: PartialEq>(network: &[M]) -> impl Iterator<Item = &M> {
    let is_first = |at: usize| at == 0 || network[at - 1] != network[at];
    network.iter().enumerate().filter(move |(at, _)| is_first(*at)).map(|(_, message)| message)
}

/// The time of all facts in a step. Everything that is restored from a state has an earlier time.
const NOW: Time = Time::millis(1);

/// The facts that one node reports in one step.
pub(super) struct StepFacts<'a> {
    /// The index of the node.
    pub(super) node: u8,
    /// Whether the node restarted in this step.
    pub(super) restarted: bool,
    pub(super) facts: &'a [Fact],
    /// Whether acknowledged writes can be checked now: the node leads and has applied all that can
    /// ever be applied.
    pub(super) is_settled: bool,
}

impl StepFacts<'_> {
    /// Judges the facts against what was reported before: `past`, and the states of `nodes` before
    /// the step. If all facts are accepted, `past` is updated; otherwise `broken` is set.
    pub(super) fn judge<Log: Iterator<Item = u8>>(
        &self,
        past: &mut CheckerState,
        broken: &mut Option<Clause>,
        nodes: impl ExactSizeIterator<Item = VisibleState<Log>>,
    ) -> Option<Box<Refusal>> {
        let node_count = nodes.len();
        let mut cluster = FastLogChecker::restore(past, nodes);
        let (node, incarnation) = (NodeId::from_index(self.node.into()), u32::from(self.restarted));
        let result = self.facts.iter().try_for_each(|fact| {
            cluster.check_fact(&FactRecord { time: NOW, order: 1, node, incarnation, fact: *fact })
        });
        let result = result.and_then(|()| {
            if self.is_settled { self.finish(&cluster, node_count) } else { Ok(()) }
        });
        match &result {
            Ok(()) => *past = cluster.save(),
            Err(refusal) => *broken = Some(refusal.clause),
        }
        result.err()
    }

    fn finish(&self, cluster: &FastLogChecker, nodes: usize) -> Result<(), Box<Refusal>> {
        let others = (0..nodes).filter(|other| *other != self.node as usize);
        let behind: Vec<NodeId> = others.map(NodeId::from_index).collect();
        cluster.finish(&behind)
    }
}
