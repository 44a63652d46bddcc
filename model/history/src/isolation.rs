//! Checks transactions on lists and registers against isolation levels, by looking for cycles in
//! their dependencies (Adya 1999; Biswas and Enea 2019; Kingsbury and Alvaro 2020).
//!
//! A level holds if some order of the writes of each key, and some choice of the transactions with
//! unknown outcome that committed, has no anomaly that the level forbids.

use crate::anomaly::{Finding, Names};
use crate::history::History;
use crate::numbers::format_count;
use crate::spec::workload::{AnyWorkload, find_name};
use checker::{Budget, Checker};
use dependencies::Kind;
use explain::Explanation;
use std::fmt;
use std::str::FromStr;
use versions::{Mode, Versions};

mod checker;
mod dependencies;
mod explain;
mod graph;
mod lost_writes;
mod order;
mod order_proof;
mod versions;
mod visibility;
mod wording;
mod write_order;

pub use lost_writes::{check_writes_kept, hint_at_lost_writes};
pub use order::{Isolation, Order};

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

/// Checks a history of transactions against one level; see [`Isolation::check`].
#[must_use]
pub fn check(history: &History<AnyWorkload>, level: Level, names: &dyn Names) -> Finding {
    Isolation::from(level).check(history, names)
}

/// Like [`check`], and also finds the strongest levels that hold. The other levels get a small budget.
#[must_use]
pub fn report(history: &History<AnyWorkload>, level: Level, names: &dyn Names) -> Report {
    let mut judge = Judge::new(history, names);
    let (finding, _) = judge.check(level.into(), &Options::default());
    let (strongest, undecided) = judge.rank(&Level::ALL.map(Isolation::from));
    let levels = |all: Vec<Isolation>| all.into_iter().filter_map(Isolation::to_level).collect();
    Report { finding, strongest: levels(strongest), undecided: levels(undecided) }
}

/// Adjusts [`Isolation::survey`].
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Options<'a> {
    /// Multiplies the number of steps for the level that was asked for. The default is 1.
    pub effort: f64,
    /// Is called during a long search, with the steps so far and their limit.
    pub progress: Option<&'a dyn Fn(u64, u64)>,
}

impl Default for Options<'_> {
    fn default() -> Self {
        Options { effort: 1.0, progress: None }
    }
}

/// The result of [`Isolation::survey`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Survey {
    /// The result for the chosen level.
    pub finding: Finding,
    /// The reads and writes that an anomaly rests on, in the order of the history.
    pub steps: Vec<Step>,
    /// The levels that hold, without those that another of them implies.
    pub strongest: Vec<Isolation>,
    /// The levels that were neither proven nor refuted.
    pub undecided: Vec<Isolation>,
    /// Whether a value that was read was written twice to its key.
    pub has_repeated_values: bool,
    /// Sentences about what a pass does not show: keys that were never read, and lost writes.
    pub notes: Vec<String>,
}

/// A read or write of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Step {
    /// The transaction, as an index into the history.
    pub operation: usize,
    /// The position in the transaction, from 0.
    pub position: usize,
    /// The step with its result: `r k1 [... 7 9 8 ...]`. Of a long list it has the parts that matter.
    pub text: String,
}

impl Isolation {
    /// Checks a history of transactions. All keys are empty at the start.
    ///
    /// The result is unknown if the search for an order of the writes runs out of steps, and can be
    /// if a value that was read was written twice to its key.
    #[must_use]
    pub fn check(self, history: &History<AnyWorkload>, names: &dyn Names) -> Finding {
        Judge::new(history, names).check(self, &Options::default()).0
    }

    /// Like [`Isolation::check`], for a recorded history. A pass needs evidence here: a read, and
    /// times for [`Order::RealTime`]. Each [`Level`] is checked too, with a small budget.
    #[must_use]
    pub fn survey(
        self,
        history: &History<AnyWorkload>,
        names: &dyn Names,
        options: &Options<'_>,
    ) -> Survey {
        let mut judge = Judge::new(history, names);
        let (mut finding, steps) = judge.check(self, options);
        let has_times = history.has_real_time();
        let mut levels = Level::ALL.map(Isolation::from).to_vec();
        if !levels.contains(&self) {
            levels.insert(levels.len() - 1, self);
        }
        for level in levels.iter_mut().filter(|l| !has_times && l.order() == Order::RealTime) {
            *level = Isolation::new(level.level(), Order::Sessions);
        }
        let (mut strongest, undecided) = judge.rank(&levels);
        let versions = &judge.certain.versions;
        let mut notes = Vec::new();
        if finding == Finding::Holds {
            if !versions.has_reads {
                finding = Finding::Unknown("no read was answered".to_owned());
                strongest.clear();
            } else if versions.bad_read.is_some() && versions::has_only_dirty_reads(history) {
                let why =
                    "all reads returned uncommitted values, which show no order of the writes";
                finding = Finding::Unknown(why.to_owned());
                strongest.clear();
            } else if !has_times && self.order() == Order::RealTime {
                finding = Finding::Unknown(format!("a history without times cannot show {self}"));
            }
            notes.extend(lost_writes::describe_unread_keys(versions));
            let sees_all_writes = Isolation::new(Level::ReadAtomic, Order::RealTime);
            if has_times && !strongest.iter().any(|level| level.implies(sees_all_writes)) {
                notes.extend(hint_at_lost_writes(history, names));
            }
        }
        let has_repeated_values = versions.has_repeated_values;
        Survey { finding, steps, strongest, undecided, has_repeated_values, notes }
    }
}

/// The number of guesses of the sources of reads, times the size of the history, stays below this.
const GUESS_STEPS: usize = 1 << 16;

/// Holds a checker for each way to interpret the reads.
struct Judge<'a> {
    /// Leaves out the reads of a value that several transactions wrote.
    certain: Checker<'a>,
    /// Guesses the source of each of these reads.
    guessed: Option<Checker<'a>>,
    /// For read uncommitted.
    dirty: Option<Checker<'a>>,
    /// The level that was asked for, and whether it holds.
    answer: Option<(Isolation, Option<bool>)>,
}

impl<'a> Judge<'a> {
    fn new(history: &'a History<AnyWorkload>, names: &'a dyn Names) -> Judge<'a> {
        let certain = Checker::new(Versions::new(history, names, Mode::Certain));
        Judge { certain, guessed: None, dirty: None, answer: None }
    }

    fn new_checker(&self, mode: Mode<'_>) -> Checker<'a> {
        let Versions { history, names, .. } = self.certain.versions;
        Checker::new(Versions::new(history, names, mode))
    }

    /// The checker whose refutations of this level are certain.
    fn checker(&mut self, isolation: Isolation) -> &mut Checker<'a> {
        if isolation.kind() == Kind::Writes && self.dirty.is_none() {
            self.dirty = Some(self.new_checker(Mode::Dirty));
        }
        self.dirty
            .as_mut()
            .filter(|_| isolation.kind() == Kind::Writes)
            .unwrap_or(&mut self.certain)
    }

    fn check(&mut self, isolation: Isolation, options: &Options<'_>) -> (Finding, Vec<Step>) {
        let mut budget = Budget::full(&self.certain.versions, options);
        let checker = self.checker(isolation);
        let result = match (checker.holds(isolation, &mut budget), &checker.versions.doubt) {
            (Some(false), _) => Ok(Some(checker.explain(isolation))),
            (_, Some(doubt)) => Err(doubt.clone()),
            _ if !checker.versions.ambiguous.is_empty() => {
                self.guess_sources(isolation, &mut budget)
            }
            (Some(true), _) => Ok(None),
            (None, _) if isolation.kind() == Kind::Causal => {
                Err(out_of_steps("the history has too many sessions to follow", &budget))
            }
            (None, _) => {
                Err(out_of_steps("the reads leave the order of many writes open", &budget))
            }
        };
        self.answer = Some((isolation, result.as_ref().ok().map(Option::is_none)));
        match result {
            Ok(None) => (Finding::Holds, Vec::new()),
            Ok(Some(Explanation { anomaly, steps })) => (Finding::Violated(anomaly), steps),
            Err(reason) => (Finding::Unknown(reason), Vec::new()),
        }
    }

    /// Tries the possible sources of all ambiguous reads, the likeliest first. Returns an
    /// explanation if the level is broken with all of them, and an error if too many are left.
    fn guess_sources(
        &mut self,
        isolation: Isolation,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Explanation>, String> {
        let reads = self.certain.versions.ambiguous.clone();
        let mut picks = vec![0; reads.len()];
        for _ in 0..=GUESS_STEPS / self.certain.versions.size() {
            let mut checker = self.new_checker(Mode::Guessed(&picks));
            let holds = checker.holds(isolation, budget);
            if holds == Some(true) {
                self.guessed = Some(checker);
                return Ok(None);
            }
            let likeliest = self.guessed.get_or_insert(checker);
            if holds.is_none() {
                break;
            }
            let Some(next) = picks.iter().zip(&reads).position(|(pick, r)| pick + 1 < r.sources)
            else {
                let explanation = likeliest.explain(isolation);
                return Ok(Some(explanation.with_guessed_sources(&likeliest.versions, &reads[0])));
            };
            picks[..next].fill(0);
            picks[next] += 1;
        }
        Err(self.certain.versions.describe_ambiguity(&reads[0]))
    }

    fn holds(&mut self, isolation: Isolation, budget: &mut Budget<'_>) -> Option<bool> {
        match self.answer {
            Some((asked, Some(true))) if asked.implies(isolation) => return Some(true),
            Some((asked, Some(false))) if isolation.implies(asked) => return Some(false),
            Some((asked, None)) if asked == isolation => return None,
            _ => {}
        }
        let checker = self.checker(isolation);
        let holds = checker.holds(isolation, budget);
        if holds == Some(false) || checker.versions.doubt.is_some() {
            return holds.filter(|holds| !holds);
        }
        if checker.versions.ambiguous.is_empty() {
            return holds;
        }
        let guessed = self.guessed.take().unwrap_or_else(|| self.new_checker(Mode::Guessed(&[])));
        self.guessed.insert(guessed).holds(isolation, budget).filter(|holds| *holds)
    }

    /// The strongest of these levels that hold, and the undecided ones. Stronger levels must
    /// come later.
    fn rank(&mut self, levels: &[Isolation]) -> (Vec<Isolation>, Vec<Isolation>) {
        let mut budget = Budget::spare(&self.certain.versions);
        let (mut strongest, mut undecided) = (Vec::<Isolation>::new(), Vec::new());
        for &level in levels.iter().rev() {
            if strongest.iter().any(|stronger| stronger.implies(level)) {
                continue;
            }
            match self.holds(level, &mut budget) {
                Some(true) => {
                    strongest.retain(|weaker| !level.implies(*weaker));
                    strongest.push(level);
                }
                None if !undecided.contains(&level) => undecided.push(level),
                _ => {}
            }
        }
        // The refutation of a weaker level may have come later.
        undecided.retain(|level| self.holds(*level, &mut budget) != Some(false));
        (strongest, undecided)
    }
}

fn out_of_steps(reason: &str, budget: &Budget<'_>) -> String {
    let steps = format_count(budget.total() as u64, "step");
    format!("no anomaly was found, but {reason}, and the search ended after its {steps}")
}
