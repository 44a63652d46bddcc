//! Decides which graphs to build for a level, in which order, and how long to search in each.
//!
//! A result for some rules also answers all stronger or all weaker ones. Stronger rules are tried
//! first, because their additional edges guide the search for an order of writes.

use super::dependencies::{Dependencies, Kind, Link, Rules, Timing};
use super::explain::{self, Explanation};
use super::order::{Isolation, Order};
use super::versions::{Read, Versions};
use super::write_order::{self, Pair};
use super::{Level, Options, visibility};

/// The steps for the level that was asked for: a fixed number, and more for each transaction, read
/// and write. docs/howto/check-a-history.md states both.
const FULL_STEPS: (usize, usize) = (1 << 27, 128);
/// The steps of a first attempt without real time, after which cheaper refutations are tried.
const QUICK_STEPS: (usize, usize) = (1 << 20, 32);
/// The steps for all other levels together.
const SPARE_STEPS: (usize, usize) = (1 << 21, 24);
/// The cost of building a graph, for each transaction, read and write.
const GRAPH_STEPS: usize = 12;
/// This number of steps takes about as long as one step of the search for a linearization.
const STEPS_PER_ORDER_STEP: usize = 16;
/// Number of steps between two reports of progress.
const PROGRESS_STEPS: usize = 1 << 22;

/// Counts the steps of searches.
pub(super) struct Budget<'a> {
    used: usize,
    total: usize,
    /// The value of `used` at which the current attempt ends.
    attempt_end: usize,
    /// Whether this is the budget of the level that was asked for.
    is_full: bool,
    progress: Option<&'a dyn Fn(u64, u64)>,
}

impl<'a> Budget<'a> {
    pub(super) fn full(versions: &Versions<'_>, options: &Options<'a>) -> Budget<'a> {
        let total = (steps(FULL_STEPS, versions) as f64 * options.effort) as usize;
        Budget { used: 0, total, attempt_end: 0, is_full: true, progress: options.progress }
    }

    pub(super) fn spare(versions: &Versions<'_>) -> Budget<'a> {
        // Without times to guide it, a search in a long history would hardly succeed.
        let total =
            if versions.has_real_time { steps(SPARE_STEPS, versions) } else { SPARE_STEPS.0 };
        Budget { used: 0, total, attempt_end: 0, is_full: false, progress: None }
    }

    /// Counts steps, and returns whether the current attempt may go on.
    pub(super) fn spend(&mut self, steps: usize) -> bool {
        let (reports, counted) = (self.used / PROGRESS_STEPS, self.used / STEPS_PER_ORDER_STEP);
        self.used += steps;
        crate::internal::allowance::count((self.used / STEPS_PER_ORDER_STEP - counted) as u64);
        if let Some(progress) = self.progress.filter(|_| self.used / PROGRESS_STEPS > reports) {
            progress(self.used.min(self.total) as u64, self.total as u64);
        }
        self.used <= self.attempt_end
    }

    pub(super) const fn total(&self) -> usize {
        self.total
    }

    pub(super) const fn left(&self) -> usize {
        self.total.saturating_sub(self.used)
    }
}

fn steps((fixed, each): (usize, usize), versions: &Versions<'_>) -> usize {
    fixed.saturating_add(each.saturating_mul(versions.size()))
}

/// The reason why a history breaks some rules.
pub(super) enum Refutation {
    LostUpdate([(Read, u32); 2]),
    /// The read had to see this version, and returned an earlier one.
    MissedWrite(Read, u32),
    /// The graph has a cycle with these inferred edges.
    Cycle(Vec<Link>),
    /// Every way to order these pairs closes a cycle.
    NoWriteOrder(Vec<Pair>),
}

/// The reason why some rules were not proven.
pub(super) enum Stop {
    Refuted(Refutation),
    OutOfSteps,
}

struct Attempt {
    rules: Rules,
    limit: usize,
    result: Result<(), Stop>,
}

pub(super) struct Checker<'a> {
    pub versions: Versions<'a>,
    attempts: Vec<Attempt>,
}

impl Isolation {
    pub(super) const fn kind(self) -> Kind {
        match self.level() {
            Level::ReadUncommitted => Kind::Writes,
            Level::ReadCommitted => Kind::Committed,
            Level::ReadAtomic => Kind::Atomic,
            Level::Causal => Kind::Causal,
            Level::SnapshotIsolation => Kind::Snapshot,
            Level::RepeatableRead | Level::Serializable | Level::StrictSerializable => Kind::Serial,
        }
    }
}

const FLOW: Rules = Rules::in_sessions(Kind::Flow);

impl<'a> Checker<'a> {
    pub(super) const fn new(versions: Versions<'a>) -> Checker<'a> {
        Checker { versions, attempts: Vec::new() }
    }

    /// Whether the level holds, apart from what [`Versions`] left out. `None` if the budget ran out.
    pub(super) fn holds(&mut self, isolation: Isolation, budget: &mut Budget<'_>) -> Option<bool> {
        if self.versions.bad_read.is_some() {
            return Some(false);
        }
        let rules = self.rules(isolation.kind(), isolation.order());
        let holds = self.decide(rules, budget);
        if holds != Some(false) && rules.kind != Kind::Writes && !self.decide(FLOW, budget)? {
            return Some(false);
        }
        holds
    }

    /// Explains the most severe anomaly that a small budget finds. The level must be broken.
    pub(super) fn explain(&mut self, isolation: Isolation) -> Explanation {
        if let Some(read) = &self.versions.bad_read {
            return explain::bad_read(&self.versions, read);
        }
        let main = self.rules(isolation.kind(), isolation.order());
        let mut stages = vec![Rules::plain(Kind::Writes)];
        match main.kind {
            Kind::Writes | Kind::Flow => {}
            _ => stages.extend([Rules::plain(Kind::Committed), FLOW]),
        }
        match main.kind {
            Kind::Atomic | Kind::Causal => {
                stages.extend([Rules::plain(Kind::Atomic), Rules::in_sessions(main.kind)]);
            }
            Kind::Snapshot | Kind::Serial => {
                stages.extend([Rules::plain(Kind::Snapshot), Rules::plain(main.kind)]);
            }
            _ => {}
        }
        let mut budget = Budget::spare(&self.versions);
        let broken =
            stages.into_iter().find(|rules| self.decide(*rules, &mut budget) == Some(false));
        let (rules, refutation) = self.refutation(broken.unwrap_or(main)).expect("a broken level");
        explain::refutation(&self.versions, rules, refutation)
    }

    /// Without real time, only the sessions show a part of it.
    const fn rules(&self, kind: Kind, order: Order) -> Rules {
        match order {
            Order::Any => Rules::plain(kind),
            Order::RealTime if self.versions.has_real_time => {
                Rules { kind, has_sessions: true, timing: Timing::All }
            }
            Order::Sessions | Order::RealTime => Rules::in_sessions(kind),
        }
    }

    /// The refutation of these rules, or else of weaker ones.
    fn refutation(&self, rules: Rules) -> Option<(Rules, &Refutation)> {
        let all = self.attempts.iter().filter_map(|attempt| match &attempt.result {
            Err(Stop::Refuted(reason)) if rules.implies(attempt.rules) => {
                Some((attempt.rules, reason))
            }
            _ => None,
        });
        all.min_by_key(|(refuted, _)| *refuted != rules)
    }

    fn known(&self, rules: Rules) -> Option<bool> {
        let proves = |attempt: &Attempt| attempt.result.is_ok() && attempt.rules.implies(rules);
        if self.attempts.iter().any(proves) {
            Some(true)
        } else {
            self.refutation(rules).map(|_| false)
        }
    }

    /// Stronger rules that are cheaper to prove, or that also answer other questions.
    fn guides(&self, rules: Rules) -> Vec<Rules> {
        let mut guides = Vec::new();
        match rules.kind {
            _ if self.versions.allows_dirty_reads => {}
            Kind::Writes | Kind::Flow | Kind::Committed => {
                guides.push(Rules::in_sessions(Kind::Committed));
            }
            Kind::Causal if self.versions.has_real_time => {
                guides.push(self.rules(Kind::Snapshot, Order::RealTime));
            }
            Kind::Atomic | Kind::Causal => {}
            Kind::Snapshot | Kind::Serial => {
                guides.push(self.rules(rules.kind, Order::RealTime));
                let has_time = self.versions.has_real_time;
                guides.extend(has_time.then_some(Rules { timing: Timing::Writers, ..rules }));
            }
        }
        guides.retain(|guide| *guide != rules && guide.implies(rules));
        guides
    }

    fn decide(&mut self, rules: Rules, budget: &mut Budget<'_>) -> Option<bool> {
        let quick = steps(QUICK_STEPS, &self.versions);
        if let Some(holds) = self.attempt_with_guides(rules, quick, budget) {
            return Some(holds);
        }
        for weaker in [Rules::plain(Kind::Atomic), Rules::in_sessions(Kind::Atomic)] {
            if budget.is_full
                && rules.implies(weaker)
                && self.attempt(weaker, quick, budget) == Some(false)
            {
                return Some(false);
            }
        }
        budget.is_full.then(|| self.attempt_with_guides(rules, usize::MAX, budget))?
    }

    fn attempt_with_guides(
        &mut self,
        rules: Rules,
        limit: usize,
        budget: &mut Budget<'_>,
    ) -> Option<bool> {
        let limit = |rules: Rules| if rules.timing == Timing::None { limit } else { usize::MAX };
        for guide in self.guides(rules) {
            if self.known(rules).is_none() {
                self.attempt(guide, limit(guide).min(budget.left() / 2), budget);
            }
        }
        self.attempt(rules, limit(rules), budget)
    }

    fn attempt(&mut self, rules: Rules, limit: usize, budget: &mut Budget<'_>) -> Option<bool> {
        if let Some(holds) = self.known(rules) {
            return Some(holds);
        }
        let limit = limit.min(budget.left());
        let lost_update = self.versions.lost_update.filter(|_| rules.has_anti_dependencies());
        // The weaker rules need no search, so they are always decided.
        if rules.kind > Kind::Atomic && lost_update.is_none() {
            let cost = GRAPH_STEPS * self.versions.size();
            let has_failed = |other: &Attempt| other.rules == rules && other.limit > limit / 2;
            if self.attempts.iter().any(has_failed) || (!budget.is_full && cost > budget.left()) {
                return None;
            }
            budget.spend(cost);
        }
        budget.attempt_end = budget.used.saturating_add(limit).min(budget.total);
        let result = match lost_update {
            Some(reads) => Err(Stop::Refuted(Refutation::LostUpdate(reads))),
            None => prove(&mut Dependencies::new(&self.versions, rules), budget),
        };
        self.attempts.push(Attempt { rules, limit, result });
        self.known(rules)
    }
}

fn prove(dependencies: &mut Dependencies<'_>, budget: &mut Budget<'_>) -> Result<(), Stop> {
    let inferred = visibility::infer(dependencies, &mut |steps| budget.spend(steps));
    if let Err(Stop::Refuted(_)) = inferred {
        return inferred;
    }
    let graph = dependencies.graph();
    if !graph.is_acyclic() {
        return Err(Stop::Refuted(Refutation::Cycle(std::mem::take(&mut dependencies.inferred))));
    }
    inferred?;
    write_order::search(dependencies, &graph, &mut |steps| budget.spend(steps))
}
