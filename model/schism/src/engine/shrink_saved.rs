//! Shrinks a saved failure. If it passes now, a neighbour that still fails can replace it: when
//! code changes, steps may stop taking effect, and then the file no longer protects against
//! anything.

use super::Engine;
use super::hunt::not_reproduced;
use super::neighbours::Neighbourhood;
use super::replay::ReplayResult;
use super::report::{CheckReport, CounterexampleSummary};
use super::subject::RunVerdict;
use crate::any_node::AnyOp;
use crate::counterexample::Cost;
use crate::error::Error;
use crate::saved_failure::SavedFailure;
use crate::schedule::Schedule;
use crate::seed::Seed;
use crate::verdict::Failure;
use std::sync::Arc;

/// The size of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScheduleSize {
    /// Number of steps.
    pub steps: usize,
    /// Number of nodes.
    pub nodes: u32,
    /// Number of faults among the steps.
    pub faults: usize,
}

impl ScheduleSize {
    fn of<Op>(schedule: &Schedule<Op>) -> ScheduleSize {
        let (steps, nodes) = (schedule.steps.len(), schedule.nodes);
        ScheduleSize { steps, nodes, faults: schedule.fault_count() }
    }
}

/// The result of shrinking a saved failure.
#[derive(Clone, PartialEq, Debug)]
pub struct SavedShrinkResult {
    /// Size of the saved schedule.
    pub before: ScheduleSize,
    /// Size of the new schedule.
    pub after: ScheduleSize,
    /// The failure that the new schedule shows.
    pub failure: Failure,
    /// Whether shrinking was completed and each remaining step is needed.
    pub minimal: bool,
    /// The lines of the old text that are missing in the new one.
    pub removed_lines: Vec<String>,
    /// Whether the new schedule differs from the old one.
    pub changed: bool,
    /// Number of the neighbour that replaces the saved schedule, counted from 1. `None` if the
    /// saved schedule itself was shrunk.
    pub neighbour: Option<u64>,
    /// Summary of the new schedule, with the cost of shrinking.
    pub summary: CounterexampleSummary,
    /// The content of the new file.
    pub saved: SavedFailure,
    /// The report, for people.
    pub report: String,
}

impl Engine {
    pub(crate) fn shrink_saved(
        mut self,
        saved: &SavedFailure,
        refresh: bool,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Option<SavedShrinkResult>, Error> {
        self.settings.seed = Some(self.settings.base_seed());
        self.subject.prepare()?;
        let seed = self.settings.base_seed();
        let start: Schedule<AnyOp> = self.subject.parse(&saved.text)?;
        let violation = self.find_violation(&start);
        let is_same =
            |failure: &Failure| saved.failure.as_ref().is_none_or(|old| failure.matches_saved(old));
        let (from, neighbour) = match violation {
            Some(violation) if !refresh || is_same(&violation.failure) => (start.clone(), None),
            None if !refresh => return Err(nothing_to_shrink(saved, &self.describe_replay(saved))),
            _ => {
                let neighbourhood = self.neighbourhood(start.clone());
                let Some(number) = self.find_failing_neighbour(
                    &neighbourhood,
                    saved.failure.as_ref(),
                    seed,
                    progress,
                )?
                else {
                    return Ok(None);
                };
                (neighbourhood.neighbour(number, seed), Some(number))
            }
        };
        let mut smaller = self.shrink_schedule(&start, from, seed)?;
        smaller.neighbour = neighbour.map(|number| number + 1);
        if let Some(number) = smaller.neighbour {
            let old = if saved.origin.is_empty() { "a file" } else { &saved.origin };
            smaller.saved.origin =
                format!("{old}; refreshed, neighbour {number} of seed {}", seed.0);
        } else if !saved.origin.is_empty() {
            smaller.saved.origin.clone_from(&saved.origin);
        }
        // Keep the original target name: saved files are looked up by it.
        if let Some(target) = &saved.target {
            smaller.saved.target = Some(target.clone());
        }
        Ok(Some(smaller))
    }

    /// Finds the first neighbour that fails with `wanted`, or in any way if that is `None`.
    fn find_failing_neighbour(
        &self,
        neighbourhood: &Neighbourhood<AnyOp>,
        wanted: Option<&Failure>,
        seed: Seed,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Option<u64>, Error> {
        let context = Arc::new((self.subject.clone(), neighbourhood.clone(), wanted.cloned()));
        let case = move |(): &mut (), number: u64| {
            let (subject, neighbourhood, wanted) = &*context;
            match subject.run_and_judge(&neighbourhood.neighbour(number, seed)).1 {
                RunVerdict::Broken(violation) => {
                    wanted.as_ref().is_none_or(|wanted| violation.failure.matches_saved(wanted))
                }
                RunVerdict::Held | RunVerdict::Unknown(_) => false,
            }
        };
        Ok(self.run_cases(&self.settings.effort, || (), case, progress)?.1)
    }

    fn shrink_schedule(
        &self,
        start: &Schedule<AnyOp>,
        from: Schedule<AnyOp>,
        seed: Seed,
    ) -> Result<SavedShrinkResult, Error> {
        let counterexample = self.counterexample(from, &Cost::default(), &mut |_, _| {});
        let counterexample =
            counterexample.ok_or_else(|| not_reproduced("a schedule, of seed", seed.0))?;
        let mut checked = CheckReport::new(&self.subject.name);
        self.report_failure(&mut checked, &counterexample, None);
        let (old, new) = (start.to_string(), counterexample.schedule.to_string());
        let removed = old.lines().filter(|line| !new.lines().any(|other| other == *line));
        Ok(SavedShrinkResult {
            before: ScheduleSize::of(start),
            after: ScheduleSize::of(&counterexample.schedule),
            failure: counterexample.violation.failure.clone(),
            minimal: self.capabilities().repeats
                && counterexample.confidence.is_shrinking_complete
                && counterexample.confidence.needed_steps == counterexample.schedule.steps.len(),
            removed_lines: removed.map(|line| line.trim_end().to_owned()).collect(),
            changed: counterexample.schedule != *start,
            neighbour: None,
            summary: CounterexampleSummary::of(&counterexample, None),
            saved: self.to_saved_failure(
                &counterexample.schedule,
                &counterexample.violation,
                "shrunk from a file",
            ),
            report: checked.report,
        })
    }

    /// Describes the replay of a schedule that does not fail.
    fn describe_replay(&self, saved: &SavedFailure) -> String {
        let (result, _) = self.judge_saved(saved);
        let stale = if result.is_stale() { ", and is stale" } else { "" };
        match result {
            ReplayResult::Unknown(reason) => format!("has no verdict: {reason}"),
            _ => format!("passes now{stale}"),
        }
    }
}

fn nothing_to_shrink(saved: &SavedFailure, result: &str) -> Error {
    let old = saved.failure.as_ref().map_or(String::new(), |old| format!(" (it failed {old})"));
    Error::new(format!(
        "it {result}{old}, so there is nothing to shrink\n--refresh searches for a similar one that \
         still fails; `confirm` tests whether the bug is fixed"
    ))
}
