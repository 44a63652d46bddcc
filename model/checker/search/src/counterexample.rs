//! The results of a hunt: a failing schedule, with how reliable it is and what it cost, and
//! statistics of what was tried.

pub use super::fault_reach::FaultReach;
use crate::any_node::{AnyNode, AnySpec};
use schism_core::fault::{FaultKind, Nemesis};
use schism_core::sabotage::SabotageResult;
use schism_core::schedule::Schedule;
use schism_history::evidence::Evidence;
use schism_history::history::{Moment, Outcome};
use schism_history::numbers::format_count;
use schism_history::seed::Seed;
use schism_history::verdict::{Failure, Violation};
use schism_properties::measurements::Measurements;
use schism_recording::behaviour::{Account, BehaviourTally, Entry, Scope, Topic};
use schism_recording::trace::{Digest, LossCause, Trace};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A failing schedule, usually the result of shrinking, and what is known about it.
#[derive(Clone, PartialEq, Debug)]
pub struct Counterexample<Op> {
    /// The test or target that failed: `store_is_linearizable`, `mutant:PM09`.
    pub name: String,
    /// The failing schedule.
    pub schedule: Schedule<Op>,
    /// The property that it breaks, and how.
    pub violation: Violation,
    /// Digest of its trace.
    pub digest: Digest,
    /// How reliable it is.
    pub confidence: Confidence,
    /// The work that it took to find and shrink it.
    pub cost: Cost,
}

impl<Op> Counterexample<Op> {
    /// The same counterexample with its schedule in another form.
    pub fn with_schedule<Other>(&self, schedule: Schedule<Other>) -> Counterexample<Other> {
        let Counterexample { digest, confidence, .. } = *self;
        let (name, violation, cost) =
            (self.name.clone(), self.violation.clone(), self.cost.clone());
        Counterexample { name, schedule, violation, digest, confidence, cost }
    }
}

/// How reliable a counterexample is: whether it is reproducible, minimal, and independent of exact
/// timing.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Confidence {
    /// Whether a second run gave the same trace.
    pub same_trace_twice: bool,
    /// Whether shrinking was completed; if not, the counterexample is *not shown minimal*.
    pub is_shrinking_complete: bool,
    /// Number of remaining steps without which the failure vanishes. Each was removed alone.
    pub needed_steps: usize,
    /// Number of the needed steps without which the run still does not pass: it fails in another way, or has no verdict.
    pub steps_without_pass: usize,
    /// Number of steps that were removed alone: all, unless that took too long or many were not needed.
    pub tested_steps: usize,
    /// Number of neighbours that were tried, each with a step moved in time.
    pub moved_runs: usize,
    /// Number of these neighbours that fail in the same way.
    pub moved_failures: usize,
    /// How often the schedule fails, if its runs differ. The other fields are then not determined,
    /// except for `is_shrinking_complete`.
    pub rate: Option<FailureRate>,
}

/// How often a schedule failed in the same way.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct FailureRate {
    /// Number of runs that failed in this way.
    pub failures: u32,
    /// Number of runs.
    pub runs: u32,
}

impl FailureRate {
    /// The share of the runs that failed.
    #[must_use]
    pub fn share(self) -> f64 {
        f64::from(self.failures) / f64::from(self.runs.max(1))
    }

    /// The 95% confidence interval of the share, by Wilson's formula.
    #[must_use]
    pub fn interval(self) -> (f64, f64) {
        const Z: f64 = 1.96;
        let (share, runs) = (self.share(), f64::from(self.runs.max(1)));
        let centre = share + Z * Z / (2.0 * runs);
        let margin = Z * (share * (1.0 - share) / runs + Z * Z / (4.0 * runs * runs)).sqrt();
        let scale = 1.0 + Z * Z / runs;
        (((centre - margin) / scale).max(0.0), ((centre + margin) / scale).min(1.0))
    }

    /// Number of tries after which a schedule that fails this often has failed at least once, with a
    /// probability of 95%.
    pub fn tries(self) -> u32 {
        const TRIES_MAX: u32 = 12;
        let passes = 1.0 - self.share();
        if self.runs == 0 {
            // One run takes longer than all of them may.
            return 1;
        }
        if self.failures == 0 {
            return TRIES_MAX;
        }
        if passes <= 0.05 {
            return 1;
        }
        ((0.05_f64.ln() / passes.ln()).ceil() as u32).clamp(1, TRIES_MAX)
    }
}

/// The event that decided a failure, which may have shown only later. The run was repeated up to an
/// event and continued with other random numbers, without further faults or requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DecisiveMoment {
    /// When the event happened.
    pub at: Moment,
    /// Number of continuations from there that fail.
    pub failures: u64,
    /// Number of continuations from the event before it that fail.
    pub failures_before: u64,
    /// Number of continuations from each of the two.
    pub runs: u64,
}

/// The work that it took to find and shrink a counterexample.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Cost {
    /// The case from which it was shrunk, counted from 1; 0 for a schedule that was given.
    pub case: u64,
    /// Whether the case is a variation of a schedule that an earlier run of the test kept. Its seed
    /// alone does not repeat it.
    pub from_corpus: bool,
    /// Other failures in the first failing case and the cases after it, each with the first case
    /// that showed it.
    pub other_failures: Vec<(Failure, u64)>,
    /// Number of cases that were asked for; 0 if only the time was limited.
    pub cases: u64,
    /// Seed from which the case was generated.
    pub seed: Seed,
    /// Real time until a case failed.
    pub hunt_time: Duration,
    /// Number of steps before shrinking.
    pub original_steps: usize,
    /// Number of faults before shrinking.
    pub original_faults: usize,
    /// Number of failing schedules that were shrunk. The counterexample is the smallest result.
    pub shrunk_schedules: u64,
    /// Number of runs that shrinking them took.
    pub shrink_runs: u64,
    /// Real time that shrinking took.
    pub shrink_time: Duration,
}

/// Statistics of a hunt, whether it found a failure or not.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Tally {
    /// Number of cases that were run.
    pub cases: u64,
    /// Real time that the hunt took.
    pub elapsed: Duration,
    /// Number of client operations that ended ok, refused and unknown, in this order.
    pub operations: [u64; 3],
    /// How many writes and reads of clients succeeded.
    pub evidence: Evidence,
    /// Number of cases whose final reads lack an acknowledged transaction.
    pub cases_with_lost_commits: u64,
    /// How often clients got each error. Only runs outside of the simulator record errors.
    pub errors: BTreeMap<String, u64>,
    /// The behaviours of the nodes, and which cases were the only ones to show them.
    pub behaviours: BehaviourTally,
    /// The requests, faults and checks that the cases have exercised.
    pub account: Account,
    /// The schedules with the rarest behaviours, the rarest first. Only a hunt with a corpus has them.
    pub unusual_schedules: Vec<String>,
    /// The conditions that the user wants to be reached, each with the number of cases that reached
    /// it.
    pub reached: Vec<(String, u64)>,
    /// Number of cases without a verdict.
    pub unknown: u64,
    /// Why the first of them has none.
    pub unknown_reason: Option<String>,
    /// Number of cases that were run twice to compare their traces.
    pub repeated_cases: u64,
    /// Whether a stop was requested before the hunt was over.
    pub stopped: bool,
    /// Which sabotages the test noticed; empty if that was not tested.
    pub sabotage: Vec<SabotageResult>,
    /// The figures that were measured, if requested.
    pub measures: Option<Box<Measurements>>,
    /// The transitions of the protocol's model that the runs took, if they were counted.
    pub coverage: Option<BTreeSet<u64>>,
    /// How far the nodes followed paths of a protocol's model, if that was requested and no
    /// property was broken.
    pub paths: Option<Box<PathStats>>,
    pub injected: InjectedFaults,
    pub traffic: Traffic,
    pub saved: SavedTally,
}

/// The faults of the cases of a hunt.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct InjectedFaults {
    /// Number of faults that took effect, for each kind in the order of [`FaultKind::ALL`].
    pub faults: [u64; FaultKind::ALL.len()],
    /// The longest of these faults, and whether any changed the leader or the members.
    pub fault_reach: FaultReach,
    /// The earliest case with a fault that did nothing, and a sentence with the step and the reason.
    pub idle_fault: Option<(u64, String)>,
}

/// The events and messages of the cases of a hunt.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Traffic {
    /// Number of events that nodes handled.
    pub events: u64,
    /// Number of messages that nodes sent.
    pub sent: u64,
    /// Number of messages that never arrived, for each cause in the order of [`LossCause::ALL`].
    pub lost: [u64; LossCause::ALL.len()],
}

/// The saved failures that were replayed before a hunt, and did not fail.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct SavedTally {
    /// Number of saved failures that were replayed before the hunt and passed.
    pub passing_saved_failures: u64,
    /// Number of saved failures without a verdict: they cannot be read, or their replay has none.
    pub undecided_saved_failures: u64,
}

/// How far the nodes followed the planned paths through a protocol's model.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct PathStats {
    /// Number of planned paths.
    pub planned: usize,
    /// Number of paths that were followed to their end.
    pub followed: usize,
    /// Number of these paths that took exactly the planned edges.
    pub followed_exactly: usize,
    /// Number of steps of the model on all paths.
    pub steps: usize,
    /// Number of these steps that the nodes took.
    pub steps_taken: usize,
    /// Number of edges that the paths cover.
    pub edges: usize,
    /// Number of these edges that the runs covered.
    pub edges_taken: usize,
    /// Why paths could not be followed further, the most frequent reason first.
    pub stops: Vec<PathStop>,
}

/// The paths that could not be followed further for one reason.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PathStop {
    /// The reason.
    pub reason: &'static str,
    /// Number of these paths.
    pub paths: usize,
    /// The first of them, from 1, and the step at which it stopped, from 1.
    pub first: (usize, usize),
    /// The step of the model that the nodes did not take.
    pub step: String,
}

impl PathStats {
    /// If fewer than one path in this many is followed to its end, the result is vacuous.
    pub const FOLLOWED_MIN: usize = 10;

    /// Why the result says little although all properties held; empty if it is meaningful.
    #[must_use]
    pub fn vacuous(&self) -> Vec<String> {
        if self.edges_taken == 0 {
            let text =
                "no path covered any transition of the model: the nodes do not report its steps";
            return vec![text.to_owned()];
        }
        let (followed, planned, limit) = (self.followed, self.planned, PathStats::FOLLOWED_MIN);
        if followed * limit >= planned {
            return Vec::new();
        }
        vec![format!(
            "{followed} of {planned} paths could be followed to their end, fewer than one in \
             {limit}: what the nodes do not follow is not checked"
        )]
    }
}

/// The start of a reason of [`Tally::vacuous`] that names a required condition.
pub const NEVER_REACHED: &str = "never reached: ";

impl Tally {
    /// The counts of all that the check has asked for.
    #[must_use]
    pub const fn account(&self) -> &Account {
        &self.account
    }

    pub const fn account_mut(&mut self) -> &mut Account {
        &mut self.account
    }

    /// Gives each claimed kind of fault an entry with its effects. Call it once, after the last case.
    pub fn add_faults_to_account(&mut self, claim: &Nemesis) {
        let account = &mut self.account;
        claim.disturbances().iter().for_each(|own| account.declare(Topic::Fault, &own.name));
        for kind in claim.kinds() {
            if kind != FaultKind::Disturbances || claim.disturbances().is_empty() {
                let counts =
                    Entry { completed: self.injected.faults[kind as usize], ..Entry::default() };
                account.add(Topic::Fault, kind.word(), &counts);
            }
        }
    }

    /// Adds the statistics of another worker. Real time is not added, because workers run in
    /// parallel.
    pub fn add(&mut self, other: &Tally) {
        self.cases += other.cases;
        for (sum, n) in self.injected.faults.iter_mut().zip(other.injected.faults) {
            *sum += n;
        }
        self.injected.fault_reach.add(other.injected.fault_reach);
        self.traffic.events += other.traffic.events;
        self.traffic.sent += other.traffic.sent;
        for (sum, n) in self.traffic.lost.iter_mut().zip(other.traffic.lost) {
            *sum += n;
        }
        for (sum, n) in self.operations.iter_mut().zip(other.operations) {
            *sum += n;
        }
        self.evidence.merge(&other.evidence);
        self.cases_with_lost_commits += other.cases_with_lost_commits;
        for (error, count) in &other.errors {
            self.add_error(error, *count);
        }
        self.injected.idle_fault = self
            .injected
            .idle_fault
            .take()
            .into_iter()
            .chain(other.injected.idle_fault.clone())
            .min();
        self.behaviours.add(&other.behaviours);
        self.account.merge(&other.account);
        if self.reached.is_empty() {
            self.reached.extend(other.reached.iter().map(|(name, _)| (name.clone(), 0)));
        }
        for (name, cases) in &other.reached {
            self.add_condition(name, *cases);
        }
        self.unknown += other.unknown;
        if self.unknown_reason.is_none() {
            self.unknown_reason.clone_from(&other.unknown_reason);
        }
        self.repeated_cases += other.repeated_cases;
        self.saved.passing_saved_failures += other.saved.passing_saved_failures;
        self.saved.undecided_saved_failures += other.saved.undecided_saved_failures;
        if let Some(measures) = &other.measures {
            self.measures.get_or_insert_default().merge(measures);
        }
        if let Some(coverage) = &other.coverage {
            self.coverage.get_or_insert_default().extend(coverage);
        }
    }

    /// Adds cases that reached a condition. Programs name theirs in any order, so new ones are sorted in.
    pub fn add_condition(&mut self, name: &str, cases: u64) {
        match self.reached.iter_mut().find(|(known, _)| known == name) {
            Some((_, sum)) => *sum += cases,
            None => {
                let smaller = self.reached.iter().rposition(|(known, _)| known.as_str() < name);
                self.reached.insert(smaller.map_or(0, |last| last + 1), (name.to_owned(), cases));
            }
        }
    }

    /// Counts the outcomes and errors of the clients' operations in a run.
    pub fn add_outcomes(&mut self, trace: &Trace<AnyNode>) {
        for operation in trace.history.operations.iter().filter(|operation| !operation.is_probe()) {
            let kind = match operation.outcome {
                Outcome::Ok(_) => 0,
                Outcome::Refused => 1,
                Outcome::Unknown => 2,
            };
            self.operations[kind] += 1;
        }
        for (_, error) in &trace.remarks.clients.errors {
            self.add_error(&error.text, 1);
        }
        self.cases_with_lost_commits += u64::from(AnySpec::loses_commits(&trace.history));
    }

    /// A line for the report of a pass, if the promise allowed commits to be lost and some were.
    pub fn lost_commits_hint(&self) -> Option<String> {
        let cases = self.cases_with_lost_commits;
        (cases > 0).then(|| {
            format!(
                "warning   commits may be lost: the final reads of {} lack some;\n            \
                 promise keeps-writes too, and that is a failure",
                format_count(cases, "case")
            )
        })
    }

    fn add_error(&mut self, error: &str, count: u64) {
        /// Errors can contain ports and ids, so a long search sees ever new ones.
        const DISTINCT_MAX: usize = 1_000;
        if self.errors.len() < DISTINCT_MAX || self.errors.contains_key(error) {
            *self.errors.entry(error.to_owned()).or_default() += count;
        }
    }

    /// Says that too few operations succeeded, why they failed, and what can help. `None` if enough succeeded.
    /// `more_requests` is the advice if there were too few of them.
    pub fn too_few_successes(&self, more_requests: &str) -> Option<String> {
        let mut text = self.evidence.shortfall()?;
        let account = self.account();
        if account.lacks_client {
            let text = "no test command succeeded, and no assertion held";
            return Some(match account.of(Topic::Command).next() {
                Some(_) => text.to_owned(),
                None => format!("{text}; add `client` or `tests` to the target file"),
            });
        }
        // The account says more about these.
        if account.of(Topic::Operation).any(|(_, entry)| entry.incomplete > 0) {
            return Some(text);
        }
        let error = self.errors.iter().max_by_key(|(_, count)| **count);
        if let Some((error, _)) = error {
            text.push_str(&format!("; the most frequent error was `{error}`"));
        }
        let advice = match self.operations {
            [_, 0, 0] => return Some(format!("{text}; {more_requests}")),
            [_, refused, unknown] if refused > unknown => {
                "most were refused: report which node leads"
            }
            _ if error.is_some() => "if the nodes are slow, raise `client-timeout-ms`",
            _ => "most got no answer: raise the clients' timeout",
        };
        let faults =
            if self.effective_faults() > 0 { ", or lower the number of `faults`" } else { "" };
        Some(format!("{text}; {advice}{faults}"))
    }

    /// Number of faults that took effect, of all kinds.
    #[must_use]
    pub fn effective_faults(&self) -> u64 {
        self.injected.faults.iter().sum()
    }

    /// Number of cases and saved failures without a verdict.
    #[must_use]
    pub fn undecided(&self) -> u64 {
        self.unknown + self.saved.undecided_saved_failures
    }

    /// The conditions that the user wants to be reached, and that no case reached.
    pub fn never_reached(&self) -> impl Iterator<Item = &str> {
        self.reached.iter().filter(|(_, n)| *n == 0).map(|(name, _)| name.as_str())
    }

    /// Why these runs show too little for a pass, although all properties held. Each command asks here.
    #[must_use]
    pub fn missing_evidence(&self, scope: Scope) -> Vec<String> {
        let mut reasons = self.account().gaps_in(scope);
        let has_operations = self.evidence.writes + self.evidence.reads > 0;
        let more_requests = match scope {
            Scope::Search => Some("raise the number of `operations`"),
            Scope::Case { .. } => None,
            // A scenario can send no requests or expect that most fail, and a failure may have needed none.
            Scope::Scenario if !has_operations || !self.evidence.is_empty() => None,
            Scope::Regression if !has_operations => None,
            _ => Some("add a request to the schedule"),
        };
        reasons.extend(more_requests.and_then(|advice| self.too_few_successes(advice)));
        reasons
    }

    /// Why a hunt says little although all properties held: its account has gaps, too few operations succeeded, no
    /// fault took effect, or a required condition was never reached. The last applies only to a `full` hunt, with
    /// as many cases as the check asks for, because a short one may miss what is rare.
    #[must_use]
    pub fn vacuous(&self, claim: &Nemesis, full: bool) -> Vec<String> {
        if self.cases == 0 {
            return Vec::new();
        }
        let mut reasons = self.missing_evidence(Scope::Search);
        let is_explained = self.account().of(Topic::Fault).any(|(_, it)| it.skipped > 0);
        let had_faults =
            self.injected.idle_fault.is_some() || full && claim.kinds().next().is_some();
        if had_faults && self.effective_faults() == 0 && !is_explained {
            let example = self
                .injected
                .idle_fault
                .as_ref()
                .map_or(String::new(), |(_, why)| format!("; {why}"));
            reasons.push(format!(
                "no fault took effect, so only runs without faults were tested{example}"
            ));
        }
        if full {
            reasons.extend(self.never_reached().map(|name| format!("{NEVER_REACHED}{name}")));
        }
        reasons
    }
}

#[cfg(test)]
mod tests {
    use super::FailureRate;

    #[test]
    fn the_interval_contains_the_share_and_narrows_with_more_runs() {
        let width = |failures, runs| {
            let rate = FailureRate { failures, runs };
            let (low, high) = rate.interval();
            assert!((low..=high).contains(&rate.share()), "{rate:?}: {low} to {high}");
            high - low
        };
        assert!(width(5, 10) > width(50, 100));
        assert!(width(0, 10) > 0.2, "10 runs without a failure do not show that none can fail");
        assert!(width(10, 10) > 0.2);
    }

    #[test]
    fn rarer_failures_get_more_tries() {
        let tries = |failures| FailureRate { failures, runs: 10 }.tries();
        assert_eq!([10, 8, 5, 2, 0].map(tries), [1, 2, 5, 12, 12]);
    }
}
