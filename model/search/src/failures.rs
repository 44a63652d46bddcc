//! Tells the failures of a search apart: counts the cases of each, and keeps the first one until it is reported.

use super::case::{Case, Parent};
use super::feedback::EpisodeCounts;
use super::scheduler::Slot;
use schism_core::schedule::Schedule;
use schism_history::verdict::Failure;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Maximum number of cases of one failure whose schedules are kept.
const KEPT_CASES_MAX: usize = 1_000;

/// Whether the user has seen a failure before.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailureStatus {
    /// This search has found it.
    New,
    /// A saved schedule fails in this way.
    Saved,
    /// The user has marked it with this reason, so it does not fail a check.
    Known(String),
}

/// The first case of a search that has a failure.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FirstCase {
    /// Counted from 1; `None` for a trial, and for a variation of an earlier search's schedule.
    pub number: Option<u64>,
    /// The case that it continues or varies.
    pub parent: Option<Parent>,
    /// The parts of the generator that have written it.
    pub episodes: Vec<&'static str>,
}

/// The failures of a search, and the results of each episode.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct SearchStatistics {
    /// In the order of their first cases.
    pub failures: Vec<DistinctFailure>,
    /// Empty if the search has ended at a failure, since other threads have run further cases by then.
    pub episodes: BTreeMap<&'static str, EpisodeCounts>,
    /// The number of schedules that it had from an earlier search.
    pub earlier_cases: u64,
    /// The words of the fault model that it has seldom drawn for a while, since they mostly led to one of the failures.
    pub avoided: Vec<String>,
}

/// One of the failures of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DistinctFailure {
    /// Its property and clause.
    pub failure: Failure,
    /// Whether it is new.
    pub status: FailureStatus,
    /// Number of cases that have it.
    pub cases: u64,
    /// `None` if no case has it.
    pub first_case: Option<FirstCase>,
    /// Number of steps of its shrunk or saved schedule.
    pub steps: Option<usize>,
    /// The file with that schedule, if it was saved before the search.
    pub file: Option<PathBuf>,
    /// Whether that file still fails in this way.
    pub file_fails: bool,
    /// The files with the unshrunk schedules of its cases, if the search went on after failures.
    pub case_files: Vec<PathBuf>,
    /// Whether each file that marks it has faults. Then the mark is not for runs without any.
    pub needs_faults: bool,
}

impl DistinctFailure {
    pub const fn new(failure: Failure, status: FailureStatus) -> DistinctFailure {
        DistinctFailure {
            failure,
            status,
            cases: 0,
            first_case: None,
            steps: None,
            file: None,
            file_fails: false,
            case_files: Vec::new(),
            needs_faults: false,
        }
    }

    const fn is_known(&self) -> bool {
        matches!(self.status, FailureStatus::Known(_))
    }

    /// Whether it stands for this failure of a run.
    pub fn covers(&self, failure: &Failure, has_faults: bool) -> bool {
        self.failure == *failure && (has_faults || !self.needs_faults)
    }
}

struct Entry<Op> {
    summary: DistinctFailure,
    /// The position of its first case.
    position: u64,
    /// That case, until it is reported.
    unreported: Option<(Slot, Schedule<Op>)>,
    is_reported: bool,
    /// The cases that are kept, by their positions.
    cases: BTreeMap<u64, (Slot, Schedule<Op>)>,
}

impl<Op> Entry<Op> {
    const fn new(summary: DistinctFailure, is_reported: bool) -> Entry<Op> {
        Entry { summary, position: u64::MAX, unreported: None, is_reported, cases: BTreeMap::new() }
    }
}

/// The failures that a search has met, or that it knew before.
pub struct Failures<Op>(Vec<Entry<Op>>);

impl<Op: Clone> Failures<Op> {
    /// The failures in `earlier` are only counted.
    pub fn new(earlier: Vec<DistinctFailure>) -> Failures<Op> {
        Failures(earlier.into_iter().map(|summary| Entry::new(summary, true)).collect())
    }

    fn entry(&mut self, failure: &Failure, has_faults: bool) -> &mut Entry<Op> {
        let index = self.0.iter().position(|entry| entry.summary.covers(failure, has_faults));
        let index = index.unwrap_or_else(|| {
            let summary = DistinctFailure::new(failure.clone(), FailureStatus::New);
            self.0.push(Entry::new(summary, false));
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// Counts a case that has this failure. Cases may come in any order.
    pub fn add(
        &mut self,
        (failure, has_faults): (&Failure, bool),
        (position, slot): (u64, Slot),
        case: &Case<Op>,
    ) {
        let entry = self.entry(failure, has_faults);
        entry.summary.cases += u64::from(slot != Slot::Trial);
        if position < entry.position {
            let (parent, episodes) = (case.parent, case.episodes.clone());
            let number = slot.number().map(|number| number + 1);
            entry.summary.first_case = Some(FirstCase { number, parent, episodes });
            entry.position = position;
            entry.unreported = (!entry.is_reported).then(|| (slot, case.schedule.clone()));
        }
    }

    /// Keeps the schedule of a case for [`Failures::take_cases`].
    pub fn keep_case(
        &mut self,
        (failure, has_faults): (&Failure, bool),
        (position, slot): (u64, Slot),
        schedule: &Schedule<Op>,
    ) {
        let cases = &mut self.entry(failure, has_faults).cases;
        cases.insert(position, (slot, schedule.clone()));
        if cases.len() > KEPT_CASES_MAX {
            cases.pop_last();
        }
    }

    /// The cases that were kept, for each failure in the order of [`Failures::summaries`].
    pub fn take_cases(&mut self) -> Vec<Vec<(Slot, Schedule<Op>)>> {
        let mut entries: Vec<&mut Entry<Op>> = self.0.iter_mut().collect();
        entries.sort_by_key(|entry| entry.position);
        entries
            .into_iter()
            .map(|it| std::mem::take(&mut it.cases).into_values().collect())
            .collect()
    }

    /// The position of the first case with a failure that is not reported yet.
    pub fn next_position(&self) -> Option<u64> {
        self.0.iter().filter(|entry| entry.unreported.is_some()).map(|entry| entry.position).min()
    }

    /// Returns that case, and its failure if a mark has the same name. It counts as reported from now on.
    pub fn take_next(&mut self) -> Option<(u64, Slot, Schedule<Op>, Option<Failure>)> {
        let unreported = self.0.iter_mut().filter(|entry| entry.unreported.is_some());
        let entry = unreported.min_by_key(|entry| entry.position)?;
        entry.is_reported = true;
        let (slot, schedule) = entry.unreported.take()?;
        let (position, failure) = (entry.position, entry.summary.failure.clone());
        let is_marked =
            self.0.iter().any(|it| it.summary.is_known() && it.summary.failure == failure);
        Some((position, slot, schedule, is_marked.then_some(failure)))
    }

    /// Notes the size to which a failure was shrunk. If runs do not repeat, it can be another one than that of its case.
    pub fn set_shrunk(&mut self, failure: &Failure, steps: usize) {
        let entry = self.entry(failure, false);
        (entry.is_reported, entry.unreported) = (true, None);
        entry.summary.steps.get_or_insert(steps);
    }

    /// The failures that are not reported yet, each with its first case, in the order of these cases.
    pub fn unreported(&self) -> Vec<(Failure, Slot, Schedule<Op>)> {
        let mut entries: Vec<&Entry<Op>> = self.0.iter().collect();
        entries.sort_by_key(|entry| entry.position);
        let first_case = |entry: &Entry<Op>| {
            let (slot, schedule) = entry.unreported.clone()?;
            Some((entry.summary.failure.clone(), slot, schedule))
        };
        entries.into_iter().filter_map(first_case).collect()
    }

    /// The kept case with the fewest steps, of the failure whose first case is at this position.
    pub fn shortest_case(&self, first: u64) -> Option<(Failure, Slot, Schedule<Op>)> {
        let entry = self
            .0
            .iter()
            .find(|it| it.position == first && it.summary.status == FailureStatus::New)?;
        let (slot, schedule) = entry.cases.values().min_by_key(|(_, it)| it.steps.len())?;
        Some((entry.summary.failure.clone(), *slot, schedule.clone()))
    }

    /// The failures for which the case at this position needs no report.
    pub fn listed_before(&self, position: u64) -> Vec<DistinctFailure> {
        let reported = self.0.iter().filter(|entry| entry.is_reported || entry.position < position);
        reported.map(|entry| entry.summary.clone()).collect()
    }

    /// In the order of their first cases.
    pub fn summaries(&self) -> Vec<DistinctFailure> {
        let mut entries: Vec<&Entry<Op>> = self.0.iter().collect();
        entries.sort_by_key(|entry| entry.position);
        // One that only a trial or shrinking has shown counts once.
        let summary = |Entry { summary, .. }: &Entry<Op>| {
            let has_occurred = summary.first_case.is_some() || summary.status == FailureStatus::New;
            DistinctFailure { cases: summary.cases.max(has_occurred.into()), ..summary.clone() }
        };
        entries.into_iter().map(summary).collect()
    }
}
