//! Tells the failures of a search apart: counts the cases of each, and keeps the first one until it is reported.

use super::case::{Case, Parent};
use super::feedback::EpisodeCounts;
use super::identity::{FaultKinds, Identity};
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
    /// That of its shrunk or saved schedule. Without one, it stands for all failures with its name.
    pub identity: Option<Identity>,
    /// Whether its mark [predates identities](crate::saved_failure::migrate::Migration::marks_by_name).
    pub is_marked_by_name: bool,
    /// The faults of its mark, if that [covers other roles and actions](crate::saved_failure::migrate::Migration::marks_any_target).
    pub marked_faults: Option<FaultKinds>,
    /// Whether it covers a case whose faults hit other targets than those.
    pub has_other_targets: bool,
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
            identity: None,
            is_marked_by_name: false,
            marked_faults: None,
            has_other_targets: false,
        }
    }

    /// The failure of a saved or marked schedule.
    pub fn of_identity(identity: Identity, status: FailureStatus) -> DistinctFailure {
        let failure = identity.failure.clone();
        DistinctFailure { identity: Some(identity), ..DistinctFailure::new(failure, status) }
    }

    /// Whether it stands for this failure of a run.
    pub fn covers(&self, run: &Identity) -> bool {
        match &self.identity {
            None => self.failure == run.failure,
            Some(own) if self.is_marked_by_name => {
                run.failure.is_named_by(&self.failure) && own.faults.occur_roughly_in(&run.faults)
            }
            Some(own) => own.covers(run),
        }
    }
}

/// A failing case of a search.
#[derive(Clone)]
struct KeptCase<Op> {
    slot: Slot,
    schedule: Schedule<Op>,
    identity: Identity,
    origin: FirstCase,
}

impl<Op: Clone> KeptCase<Op> {
    fn new(identity: &Identity, slot: Slot, case: &Case<Op>) -> KeptCase<Op> {
        let number = slot.number().map(|number| number + 1);
        let origin = FirstCase { number, parent: case.parent, episodes: case.episodes.clone() };
        KeptCase { slot, schedule: case.schedule.clone(), identity: identity.clone(), origin }
    }
}

struct Entry<Op> {
    summary: DistinctFailure,
    /// The position of its first case.
    position: u64,
    /// That case, until it is reported.
    unreported: Option<KeptCase<Op>>,
    is_reported: bool,
    /// The cases that are kept, by their positions.
    cases: BTreeMap<u64, KeptCase<Op>>,
}

impl<Op> Entry<Op> {
    const fn new(summary: DistinctFailure, is_reported: bool) -> Entry<Op> {
        Entry { summary, position: u64::MAX, unreported: None, is_reported, cases: BTreeMap::new() }
    }

    fn set_first_case(&mut self, position: u64, case: KeptCase<Op>) {
        self.summary.first_case = Some(case.origin.clone());
        self.position = position;
        self.unreported = (!self.is_reported).then_some(case);
    }
}

/// The failures that a search has met, or that it knew before.
pub struct Failures<Op>(Vec<Entry<Op>>);

impl<Op: Clone> Failures<Op> {
    /// The failures in `earlier` are only counted.
    pub fn new(earlier: Vec<DistinctFailure>) -> Failures<Op> {
        Failures(earlier.into_iter().map(|summary| Entry::new(summary, true)).collect())
    }

    fn entry(&mut self, run: &Identity) -> &mut Entry<Op> {
        let index = self.0.iter().position(|entry| entry.summary.covers(run));
        let index = index.unwrap_or_else(|| {
            let summary = DistinctFailure::new(run.failure.clone(), FailureStatus::New);
            self.0.push(Entry::new(summary, false));
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// Counts a case that has this failure. Cases may come in any order.
    pub fn add(&mut self, run: &Identity, (position, slot): (u64, Slot), case: &Case<Op>) {
        let entry = self.entry(run);
        entry.summary.cases += u64::from(slot != Slot::Trial);
        let marked = entry.summary.marked_faults.as_ref();
        entry.summary.has_other_targets |= marked.is_some_and(|it| !it.occur_in(&run.faults));
        if position < entry.position {
            entry.set_first_case(position, KeptCase::new(run, slot, case));
        }
    }

    /// Keeps the schedule of a case for [`Failures::take_cases`].
    pub fn keep_case(&mut self, run: &Identity, (position, slot): (u64, Slot), case: &Case<Op>) {
        let cases = &mut self.entry(run).cases;
        cases.insert(position, KeptCase::new(run, slot, case));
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
            .map(|it| std::mem::take(&mut it.cases).into_values())
            .map(|cases| cases.map(|case| (case.slot, case.schedule)).collect())
            .collect()
    }

    /// The position of the first case with a failure that is not reported yet.
    pub fn next_position(&self) -> Option<u64> {
        self.0.iter().filter(|entry| entry.unreported.is_some()).map(|entry| entry.position).min()
    }

    /// Returns that case, and the other bugs with the same name. It counts as reported from now on.
    pub fn take_next(&mut self) -> Option<(u64, Slot, Schedule<Op>, Vec<Identity>)> {
        let unreported = self.0.iter_mut().filter(|entry| entry.unreported.is_some());
        let entry = unreported.min_by_key(|entry| entry.position)?;
        entry.is_reported = true;
        let (position, case) = (entry.position, entry.unreported.take()?);
        let namesakes = self.0.iter().filter_map(|it| it.summary.identity.clone());
        let namesakes =
            namesakes.filter(|it| case.identity.failure.is_named_by(&it.failure)).collect();
        Some((position, case.slot, case.schedule, namesakes))
    }

    /// Notes the size to which a failure was shrunk. If runs do not repeat, it can be another one than that of its case.
    pub fn set_shrunk(&mut self, shrunk: &Identity, steps: usize) {
        let entry = self.entry(shrunk);
        (entry.is_reported, entry.unreported) = (true, None);
        entry.summary.steps.get_or_insert(steps);
    }

    /// Gives the failure whose first case is at `first` the identity of its `minimal` schedule. The kept cases that
    /// this does not explain become a new failure with the same name.
    pub fn split_off_unexplained(&mut self, first: u64, minimal: &Identity) {
        // If shrinking has changed the kinds of fault, the bug does not need particular ones.
        let is_explained = |entry: &&mut Entry<Op>| {
            entry.summary.identity.is_none()
                && entry.position == first
                && entry.cases.get(&first).is_some_and(|case| minimal.covers(&case.identity))
        };
        let Some(entry) = self.0.iter_mut().find(is_explained) else { return };
        let cases = std::mem::take(&mut entry.cases).into_iter();
        let (explained, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            cases.partition(|(_, case)| minimal.covers(&case.identity));
        (entry.cases, entry.summary.identity) = (explained, Some(minimal.clone()));
        let Some((position, case)) = others.first_key_value() else { return };
        let summary = DistinctFailure::new(minimal.failure.clone(), FailureStatus::New);
        let mut new = Entry::new(DistinctFailure { cases: others.len() as u64, ..summary }, false);
        entry.summary.cases = entry.summary.cases.saturating_sub(new.summary.cases);
        new.set_first_case(*position, case.clone());
        new.cases = others;
        self.0.push(new);
    }

    /// The failures that are not reported yet, each with its first case, in the order of these cases.
    pub fn unreported(&self) -> Vec<(Failure, Slot, Schedule<Op>)> {
        let mut entries: Vec<&Entry<Op>> = self.0.iter().collect();
        entries.sort_by_key(|entry| entry.position);
        let first_case = |entry: &Entry<Op>| {
            let KeptCase { slot, schedule, .. } = entry.unreported.clone()?;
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
        let case = entry.cases.values().min_by_key(|it| it.schedule.steps.len())?;
        Some((entry.summary.failure.clone(), case.slot, case.schedule.clone()))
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
