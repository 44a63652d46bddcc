//! The result of judging a run: pass, fail or unknown. Unknown never counts as a pass.

use crate::id::NodeId;
use crate::time::Time;

/// The result of judging a run by one property.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The property held.
    Pass,
    /// The property was broken.
    Fail(Violation),
    /// The property could not be decided, for this reason: a budget ran out, or the run cannot be
    /// trusted.
    Unknown(String),
}

/// How a property was broken, with what is needed to tell this failure from others and to explain
/// it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The broken property and clause.
    pub failure: Failure,
    /// A headline of a few words: `stale read of k1`.
    pub headline: String,
    /// Sentences that explain the failure, with names and values.
    pub explanation: String,
    /// The rule that a correct system follows, and its source.
    pub rule: String,
    /// Virtual time at which the violation became certain.
    pub at: Time,
    /// The nodes that the explanation mentions.
    pub nodes: Vec<NodeId>,
    /// The operations that the explanation mentions, as indices into the history. The last one is
    /// the wrong one.
    pub operations: Vec<usize>,
}

impl Violation {
    /// The violation of a rule at the time `at`. The rule, such as `tokens grow`, identifies the failure, so
    /// only the explanation should have names and values. To point the report at nodes or operations,
    /// write `Violation { nodes, ..Violation::new(..) }`.
    #[must_use]
    pub fn new(property: &str, rule: &str, at: Time, explanation: impl Into<String>) -> Violation {
        Violation {
            failure: Failure { property: property.to_owned(), clause: rule.to_owned() },
            headline: format!("broken rule: {rule}"),
            explanation: explanation.into(),
            rule: rule.to_owned(),
            at,
            nodes: Vec::new(),
            operations: Vec::new(),
        }
    }
}

/// Identifies a failure. The shrinker accepts a smaller schedule only if it fails with an equal
/// value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Failure {
    /// Name of the property: `linearizable`.
    pub property: String,
    /// The broken clause, such as `one leader in a term`, or the source location of a panic.
    pub clause: String,
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.property, self.clause)
    }
}
