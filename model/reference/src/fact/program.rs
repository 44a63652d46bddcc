//! The facts of programs as they arrive, and how far they can be trusted.

use super::{Fact, FactRecord};
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;

/// How closely the facts of a program follow what it does. A crash may always lose the last ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Accuracy {
    /// Lines of a log. Any fact may be missing, late, or earlier than the sync of its state. Only the
    /// facts of one kind and one life are in order.
    Logged,
    /// A node reports each change of its term and its log in order, after the sync. Other nodes may
    /// report the effects first.
    Durable,
    /// The node follows the same [rules](crate::fact) as a Rust node.
    Exact,
}

/// A fact as a program has reported it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct FactLine {
    /// When it was reported.
    pub time: Time,
    /// Position in the total order of the run's events. A [`Fact::Custom`] has the same one as its line.
    pub order: u64,
    /// The node that reported it.
    pub node: NodeId,
    /// Number of times that the node had started before.
    pub incarnation: u32,
    /// One JSON object, with the name of the fact under the key `fact`.
    pub text: String,
}

impl FactLine {
    /// The line that a node reported at this moment.
    #[must_use]
    pub fn new(at: Moment, node: NodeId, incarnation: u32, line: &ReportedFact) -> FactLine {
        FactLine { time: at.time, order: at.order, node, incarnation, text: line.text.clone() }
    }
}

/// A line that an adapter has split into its fields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReportedFact {
    /// The value of `fact`.
    pub name: String,
    /// In the order of the line, without `fact`.
    pub fields: Vec<(String, Field)>,
    /// See [`FactLine::text`].
    pub text: String,
    /// Whether a pattern has found it in the node's output.
    pub is_logged: bool,
}

/// The value of a field. Numbers and flags are texts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Field {
    /// The program says that there is none.
    Null,
    /// A single value, or an object as JSON.
    Text(String),
    /// An array.
    List(Vec<String>),
}

/// The name of a fact, with its required and its optional fields.
pub type Definition = (&'static str, &'static [&'static str], &'static [&'static str]);

/// Whether a program's key means this field. The usual encoders of some languages write `Term` or `lastTerm`.
#[must_use]
pub fn is_key(written: &str, field: &str) -> bool {
    let letters =
        |text| str::chars(text).filter(|c| !"_-".contains(*c)).map(|c| c.to_ascii_lowercase());
    // Most keys differ in their first letter, which is much quicker to see.
    let may_match = match (written.as_bytes(), field.as_bytes()) {
        ([first, ..], [other, ..]) => {
            !first.is_ascii_alphabetic() || first.eq_ignore_ascii_case(other)
        }
        _ => true,
    };
    may_match && (written == field || letters(written).eq(letters(field)))
}

impl ReportedFact {
    /// The facts of the replicated log and of roles, with their required and their optional fields. If one event makes
    /// several true, they come in this order.
    const OF_LOGS: [Definition; 19] = [
        ("name", &["name"], &["group"]),
        ("exact", &[], &[]),
        ("booted", &["applied", "last"], &["group"]),
        ("candidate", &["term"], &["group"]),
        ("term", &["term"], &["vote", "group"]),
        ("granted", &["term", "from"], &["group"]),
        ("leader-appended", &["index", "term"], &["digest", "request", "group"]),
        ("change-proposed", &["index"], &["group"]),
        ("log-truncated", &["last"], &["group"]),
        ("appended", &["index", "term"], &["digest", "request", "group"]),
        ("elected", &[], &["term", "group"]),
        ("follows", &[], &["leader", "term", "group"]),
        ("follower-matched", &["follower", "index"], &["group"]),
        ("committed", &["index"], &["group"]),
        ("applied", &["index"], &["term", "digest", "request", "effective", "group"]),
        ("configured", &["index", "voters"], &["outgoing", "learners", "group"]),
        ("snapshot", &["index"], &["term", "digest", "group"]),
        ("sent", &["to", "term", "message"], ReportedFact::OF_MESSAGES),
        ("handled", &["from", "term", "message"], ReportedFact::OF_MESSAGES),
    ];
    /// The facts of single slots and of leases, in the same form. Users also give these names to facts of their own, so
    /// a line is one of these only if its fields fit.
    const OF_SLOTS: [Definition; 8] = [
        ("protocol", &["name"], &["group"]),
        ("recovering", &[], &["after", "group"]),
        ("promised", &["epoch"], &["group", "resource"]),
        ("accepted", &["slot", "epoch"], &["value", "group", "resource"]),
        ("chosen", &["slot", "value"], &["group"]),
        ("quorums", &["voters"], &["elect", "commit", "group"]),
        ("owns", &[], &["token", "until_us", "group", "resource"]),
        ("released", &[], &["token", "group", "resource"]),
    ];
    const OF_MESSAGES: &[&str] = &[
        "last",
        "last_term",
        "commit",
        "commit_term",
        "granted",
        "prev",
        "prev_term",
        "count",
        "upto",
        "index",
        "index_term",
        "group",
    ];
    const OF_MEMBERS: [Definition; 6] = [
        ("joined", &["generation"], &[]),
        ("left", &[], &[]),
        ("believes", &["of", "generation", "status", "incarnation"], &[]),
        ("refutes", &["incarnation"], &[]),
        ("heard", &["value"], &[]),
        ("load", &["messages", "within_ms"], &[]),
    ];

    /// Each fact that Schism knows.
    pub fn known() -> impl Iterator<Item = Definition> {
        let of_logs = ReportedFact::OF_LOGS.into_iter();
        of_logs.chain(ReportedFact::OF_SLOTS).chain(ReportedFact::OF_MEMBERS)
    }

    /// The fact of a line with this name and these keys; `None` if it is one of the user's own.
    pub fn define<'a>(
        name: &str,
        keys: impl IntoIterator<Item = &'a str, IntoIter: Clone>,
        is_logged: bool,
    ) -> Option<Definition> {
        let keys = keys.into_iter();
        let definition @ (_, required, optional) = ReportedFact::known().find(|it| it.0 == name)?;
        let has = |field: &&str| keys.clone().any(|key| is_key(key, field));
        let fits = || match required {
            // A log line without fields could show nothing.
            [] if is_logged && keys.clone().next().is_none() => false,
            [] => keys.clone().all(|key| optional.iter().any(|field| is_key(key, field))),
            _ => required.iter().all(has),
        };
        (ReportedFact::OF_SLOTS.iter().all(|it| it.0 != name) || fits()).then_some(definition)
    }

    /// See [`ReportedFact::define`].
    #[must_use]
    pub fn definition(&self) -> Option<Definition> {
        ReportedFact::define(
            &self.name,
            self.fields.iter().map(|(key, _)| key.as_str()),
            self.is_logged,
        )
    }

    /// Whether a fact says something about a log or about members, and not only about names and roles.
    #[must_use]
    pub fn is_judged((name, ..): Definition) -> bool {
        !["name", "exact", "follows", "candidate"].contains(&name)
    }
}

/// Whether programs have reported facts about a log or about members.
pub fn come_from_programs(facts: &[FactRecord]) -> bool {
    facts.iter().any(|record| matches!(record.fact, Fact::Program { .. }))
}

/// Whether a fact that is missing proves something.
#[must_use]
pub fn are_exact(facts: &[FactRecord]) -> bool {
    let is_loose = |record: &FactRecord| matches!(record.fact, Fact::Program { accuracy, .. } if accuracy < Accuracy::Exact);
    !facts.iter().any(is_loose)
}
