//! Checks transactions on lists and registers against isolation levels, by looking for cycles in
//! their dependencies (Adya 1999; Biswas and Enea 2019; Kingsbury and Alvaro 2020).
//!
//! A level holds if some order of the writes of each key, and some choice of the transactions with
//! unknown outcome that committed, has no anomaly that the level forbids.

use crate::anomaly::{Anomaly, Finding, Names};
use crate::history::History;
use crate::spec::workload::{AnyWorkload, find_name};
use dependencies::{Dependencies, Rules};
use std::fmt;
use std::str::FromStr;
use versions::Versions;
use write_order::SearchResult;

#[cfg(test)]
mod definition_tests;
mod dependencies;
mod explain;
mod graph;
#[cfg(test)]
mod tests;
mod versions;
mod visibility;
mod write_order;

/// An isolation level. The order of the variants is not one of strength; see [`Level::implies`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Level {
    /// The writes of committed transactions have one order.
    ReadUncommitted,
    /// Transactions also read only their own writes, and final writes of committed transactions.
    ReadCommitted,
    /// A transaction misses no write of those that it reads from, or that precede it in its session.
    ReadAtomic,
    /// A transaction misses no write that precedes it through reads and sessions.
    Causal,
    /// Adya's PL-2.99. It equals serializability, because transactions have no predicates here.
    RepeatableRead,
    /// Each transaction reads a snapshot, and two that write the same key do not overlap.
    SnapshotIsolation,
    /// Some serial order of the transactions explains every read.
    Serializable,
    /// Some serial order that agrees with real time explains every read.
    StrictSerializable,
}

impl Level {
    /// All levels. Each comes after those that it implies.
    pub const ALL: [Level; 8] = [
        Level::ReadUncommitted,
        Level::ReadCommitted,
        Level::ReadAtomic,
        Level::Causal,
        Level::RepeatableRead,
        Level::SnapshotIsolation,
        Level::Serializable,
        Level::StrictSerializable,
    ];

    /// The name in files and flags: `read-committed`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Level::ReadUncommitted => "read-uncommitted",
            Level::ReadCommitted => "read-committed",
            Level::ReadAtomic => "read-atomic",
            Level::Causal => "causal",
            Level::RepeatableRead => "repeatable-read",
            Level::SnapshotIsolation => "snapshot-isolation",
            Level::Serializable => "serializable",
            Level::StrictSerializable => "strict-serializable",
        }
    }

    /// Whether this level includes `other`. Serializability includes neither read atomic nor causal,
    /// because it may reorder the transactions of a client.
    #[must_use]
    pub fn implies(self, other: Level) -> bool {
        match other {
            Level::ReadAtomic | Level::Causal => {
                self == other || matches!(self, Level::Causal | Level::StrictSerializable)
            }
            Level::RepeatableRead => self == other || self >= Level::Serializable,
            _ => self >= other,
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Level {
    type Err = String;
    fn from_str(text: &str) -> Result<Level, String> {
        find_name(text, &Level::ALL.map(Level::name), "isolation level").map(|i| Level::ALL[i])
    }
}

/// The result of [`report`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// The result for the chosen level.
    pub finding: Finding,
    /// The levels that hold, without those that another of them implies.
    pub strongest: Vec<Level>,
    /// The levels that were neither proven nor refuted.
    pub undecided: Vec<Level>,
}

/// Checks a history of transactions against one level. All keys are empty at the start.
///
/// The result is unknown if a value that was read was written twice to its key, or if the search
/// for an order of the writes runs out of steps.
#[must_use]
pub fn check(history: &History<AnyWorkload>, level: Level, names: &dyn Names) -> Finding {
    Checker::new(history, names).check(level)
}

/// Like [`check`], and also finds the strongest levels that hold.
#[must_use]
pub fn report(history: &History<AnyWorkload>, level: Level, names: &dyn Names) -> Report {
    let mut checker = Checker::new(history, names);
    let mut report = Report { finding: Finding::Holds, strongest: vec![], undecided: vec![] };
    for other in Level::ALL.into_iter().rev() {
        if report.strongest.iter().any(|stronger| stronger.implies(other)) {
            continue;
        }
        let finding = checker.check(other);
        match finding {
            Finding::Holds => report.strongest.push(other),
            Finding::Unknown(_) => report.undecided.push(other),
            Finding::Violated(_) => {}
        }
        if other == level {
            report.finding = finding;
        }
    }
    report
}

struct Checker<'a> {
    versions: Versions<'a>,
    /// Results so far, since levels share their graphs.
    findings: Vec<(Rules, Finding)>,
}

impl<'a> Checker<'a> {
    fn new(history: &'a History<AnyWorkload>, names: &'a dyn Names) -> Checker<'a> {
        Checker { versions: Versions::new(history, names, false), findings: Vec::new() }
    }

    fn check(&mut self, level: Level) -> Finding {
        if level == Level::ReadUncommitted {
            let versions = Versions::new(self.versions.history, self.versions.names, true);
            return Checker { versions, findings: Vec::new() }.decide(&[], &[Rules::Writes]);
        }
        // Stronger rules come first: they need only one graph, and real time guides the search.
        let (sufficient, more): (&[Rules], &[Rules]) = match level {
            Level::ReadUncommitted | Level::ReadCommitted => (&[Rules::SessionCommitted], &[]),
            Level::ReadAtomic => (&[Rules::SessionAtomic], &[Rules::Atomic, Rules::SessionAtomic]),
            Level::Causal => (&[Rules::Causal], &[Rules::Atomic, Rules::Causal]),
            Level::SnapshotIsolation => (&[Rules::StrictSnapshot], &[Rules::Snapshot]),
            Level::RepeatableRead | Level::Serializable => {
                (&[Rules::Strict], &[Rules::Snapshot, Rules::Serial])
            }
            Level::StrictSerializable => {
                (&[Rules::Strict], &[Rules::Snapshot, Rules::Serial, Rules::Strict])
            }
        };
        self.decide(sufficient, &[&[Rules::Writes, Rules::Committed, Rules::Flow], more].concat())
    }

    /// The last of the `necessary` rules defines the level. Weaker ones come first, so that the most
    /// severe anomaly is reported.
    fn decide(&mut self, sufficient: &[Rules], necessary: &[Rules]) -> Finding {
        if let Some(anomaly) = &self.versions.anomaly {
            return Finding::Violated(anomaly.clone());
        }
        let mut finding = Finding::Holds;
        if !sufficient.iter().any(|rules| self.apply(*rules) == Finding::Holds) {
            for rules in necessary {
                finding = self.apply(*rules);
                if matches!(finding, Finding::Violated(_)) {
                    return finding;
                }
            }
        }
        if matches!(finding, Finding::Unknown(_))
            && let violated @ Finding::Violated(_) = self.apply(Rules::Atomic)
        {
            return violated;
        }
        self.versions.doubt.clone().map_or(finding, Finding::Unknown)
    }

    fn apply(&mut self, rules: Rules) -> Finding {
        if let Some((_, finding)) = self.findings.iter().find(|(known, _)| *known == rules) {
            return finding.clone();
        }
        let finding =
            if rules == Rules::Snapshot && self.apply(Rules::StrictSnapshot) == Finding::Holds {
                Finding::Holds
            } else {
                find_cycle(&self.versions, rules).unwrap_or_else(Finding::Violated)
            };
        self.findings.push((rules, finding.clone()));
        finding
    }
}

fn find_cycle(versions: &Versions<'_>, rules: Rules) -> Result<Finding, Box<Anomaly>> {
    if let Some(reads) = versions.lost_update.filter(|_| rules.has_anti_dependencies()) {
        return Err(explain::lost_update(versions, reads));
    }
    let mut dependencies = Dependencies::new(versions, rules);
    let mut finding = Finding::Holds;
    if rules == Rules::Atomic {
        visibility::add_atomic(&mut dependencies)?;
    } else if rules == Rules::SessionAtomic {
        visibility::add_atomic(&mut dependencies)?;
        visibility::add_sessions(&mut dependencies)?;
    } else if rules == Rules::Causal {
        finding = visibility::add_causal(&mut dependencies)?;
    }
    let graph = dependencies.graph();
    if !graph.is_acyclic() {
        return Err(explain::shortest_cycle(&dependencies, &graph));
    }
    match write_order::search(&dependencies, &graph) {
        SearchResult::Found => Ok(finding),
        SearchResult::Impossible(pairs) => Err(explain::no_write_order(dependencies, &pairs)),
        SearchResult::OutOfSteps => Ok(Finding::Unknown(
            "no anomaly was found, but the reads leave the order of many writes open, and the \
             search for an order ran out of steps"
                .to_owned(),
        )),
    }
}
