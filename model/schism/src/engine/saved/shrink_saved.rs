//! Shrinks a saved failure. If it passes now, a neighbour that still fails can replace it: when
//! code changes, steps may stop taking effect, and then the file no longer protects against
//! anything.

use super::neighbours::{NeighbourRuns, run_neighbours, try_variations};
use super::recovery_time::{has_default_wait, judge_with_enough_time};
use super::replay::judge_saved;
use super::replay_saved;
use crate::engine::execute::Engine;
use crate::engine::execute::repeats::find_violation;
use crate::engine::explain::report::{CheckReport, CounterexampleSummary, ReplayResult};
use crate::engine::explain::{report_failure, to_saved_failure};
use crate::engine::hunt::not_reproduced;
use crate::engine::shrink::shrink_failure;
use schism_core::campaign::{CancelScope, Effort};
use schism_core::schedule::{Action, Schedule, Step};
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_history::verdict::Failure;
use schism_report::explain::{Report, passes};
use schism_search::any_node::AnyOp;
use schism_search::counterexample::Cost;
use schism_search::neighbours::{NEIGHBOUR_SEED, Variation, neighbour};
use schism_search::saved_failure::{self, KNOWN, SavedFailure};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Display;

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
    /// The steps of the old text that are missing in the new one. A step that has only moved, or has
    /// another target or value, is not missing.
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

/// Also returns the entries of the report.
pub(crate) fn shrink_saved(
    mut engine: Engine,
    saved: &SavedFailure,
    refresh: bool,
    progress: &mut dyn FnMut(u64),
) -> Result<Option<(SavedShrinkResult, Report)>, Error> {
    engine = engine.looking_for(saved);
    // By default, these are the neighbours that a replay tries.
    engine.settings.seed.get_or_insert(NEIGHBOUR_SEED);
    engine.subject.options.shares_events = true;
    engine.subject.prepare()?;
    let _scope = CancelScope::new(&engine.settings.stop, None);
    let seed = engine.settings.base_seed();
    let mut start: Schedule<AnyOp> = engine.subject.schedule_of(saved)?;
    if has_default_wait(&engine, saved, &start) {
        start = judge_with_enough_time(&engine, saved, &start).0;
    }
    let violation = find_violation(&engine, &start);
    let is_same =
        |failure: &Failure| saved.failure.as_ref().is_none_or(|old| failure.matches_saved(old));
    let (from, number) = match violation {
        Some(violation) if !refresh || is_same(&violation.failure) => (start.clone(), None),
        None if !refresh => return Err(nothing_to_shrink(saved, &describe_replay(&engine, saved))),
        _ => {
            let runs = NeighbourRuns::new(start.clone(), saved.failure.clone(), &engine.settings);
            let runs = NeighbourRuns { ends_at_failure: true, ..runs };
            let neighbours = || run_neighbours(&engine.subject, &engine.settings, runs, progress);
            let found = try_variations(&engine, (saved, &start), None, 0, neighbours)?.result;
            let Some(number) = found.failing else { return Ok(None) };
            let from = match found.variation {
                Variation::Neighbour => Some(neighbour(&start, number - 1, seed)),
                _ => engine.subject.failing_variation(&start, &found),
            };
            (from.ok_or_else(|| not_reproduced("neighbour", number - 1))?, Some(number))
        }
    };
    let (mut smaller, entries) = shrink_schedule(&engine, &start, from, seed)?;
    smaller.neighbour = number;
    if let Some(number) = smaller.neighbour {
        let old = if saved.origin.is_empty() { "a file" } else { &saved.origin };
        smaller.saved.origin = format!("{old}; refreshed, neighbour {number} of seed {}", seed.0);
    } else if !saved.origin.is_empty() {
        smaller.saved.origin.clone_from(&saved.origin);
    }
    if let Some(reason) = saved.known_reason() {
        smaller.saved.text.insert_str(0, &format!("# {KNOWN} {reason}\n"));
    }
    smaller.saved.keep_owner(saved);
    Ok(Some((smaller, entries)))
}

/// Replaces each saved failure of a test that passes by its neighbour that fails, after shrinking that. Returns a
/// line for each file.
pub(crate) fn refresh_saved(engine: Engine) -> Result<Vec<String>, Error> {
    let mut engine = engine.prepare()?;
    (engine.settings.tries_neighbours, engine.settings.seed) = (true, Some(NEIGHBOUR_SEED));
    let mut lines = Vec::new();
    for (path, neighbours) in replay_saved(&engine).neighbours {
        let Some(cases) = neighbours.failing else { continue };
        let saved = saved_failure::read(&path)?;
        let mut engine = engine.for_saved(&saved).for_next_failure();
        engine.settings.effort = Effort { cases, time: None, ..engine.settings.effort };
        let new = shrink_saved(engine, &saved, true, &mut |_| {})?;
        new.ok_or_else(|| not_reproduced("neighbour", cases - 1))?.0.saved.write(&path, None)?;
        lines.push(format!("refreshed {}", path.display()));
    }
    Ok(lines)
}

fn shrink_schedule(
    engine: &Engine,
    start: &Schedule<AnyOp>,
    from: Schedule<AnyOp>,
    seed: Seed,
) -> Result<(SavedShrinkResult, Report), Error> {
    let counterexample = shrink_failure(engine, from, &Cost::default(), &mut |_, _| {});
    let counterexample =
        counterexample.ok_or_else(|| not_reproduced("a schedule, of seed", seed.0))?;
    let mut checked = CheckReport::new(&engine.subject.name);
    report_failure(engine, &mut checked, &counterexample, None);
    let entries = checked.entries();
    let result = SavedShrinkResult {
        before: ScheduleSize::of(start),
        after: ScheduleSize::of(&counterexample.schedule),
        failure: counterexample.violation.failure.clone(),
        minimal: engine.capabilities().repeats
            && counterexample.confidence.is_shrinking_complete
            && counterexample.confidence.needed_steps == counterexample.schedule.steps.len(),
        removed_lines: removed_steps(start, &counterexample.schedule),
        changed: counterexample.schedule != *start,
        neighbour: None,
        summary: CounterexampleSummary::of(&engine.subject, &counterexample, None),
        saved: to_saved_failure(
            engine,
            &counterexample.schedule,
            &counterexample.violation,
            "shrunk from a file",
        )
        .with_neighbour_rate(&counterexample.confidence),
        report: checked.report,
    };
    Ok((result, entries))
}

/// Describes the replay of a schedule that does not fail.
fn describe_replay(engine: &Engine, saved: &SavedFailure) -> String {
    let (result, _) = judge_saved(engine, saved);
    let stale = if result.is_stale() { ", and is stale" } else { "" };
    match result {
        ReplayResult::Unknown(reason) => format!("has no verdict: {reason}"),
        _ => format!("{}{stale}", passes(saved)),
    }
}

/// The lines of the old steps that no new step stands for.
fn removed_steps<Op: Display>(old: &Schedule<Op>, new: &Schedule<Op>) -> Vec<String> {
    let words = |step: &Step<Op>| -> Vec<String> {
        step.action.to_string().split_whitespace().map(str::to_owned).collect()
    };
    // Shrinking can turn a fault into a milder one, but never into a request.
    let kind = |step: &Step<Op>| std::mem::discriminant(&step.action);
    let (old_words, new_words): (Vec<_>, Vec<_>) =
        (old.steps.iter().map(words).collect(), new.steps.iter().map(words).collect());
    let name = |step: &Step<Op>| match &step.action {
        Action::Request { op, .. } => op.to_string().split(' ').next().map(str::to_owned),
        action => action.to_string().split(' ').next().map(str::to_owned),
    };
    let mut pairs = Vec::new();
    for (to, after) in new.steps.iter().enumerate() {
        for (from, before) in old.steps.iter().enumerate().filter(|(_, it)| kind(it) == kind(after))
        {
            let common = new_words[to].iter().filter(|word| old_words[from].contains(word)).count();
            let is_equal = old_words[from] == new_words[to];
            let likeness =
                (is_equal, name(before) == name(after), common, before.when == after.when);
            pairs.push((Reverse(likeness), to, from));
        }
    }
    pairs.sort();
    let (mut kept, mut explained) = (BTreeSet::new(), BTreeSet::new());
    for (_, to, from) in pairs {
        if !kept.contains(&from) && explained.insert(to) {
            kept.insert(from);
        }
    }
    let text = old.to_string();
    let lines = text.lines().skip(text.lines().count().saturating_sub(old.steps.len()));
    let removed = lines.enumerate().filter(|(from, _)| !kept.contains(from));
    removed.map(|(_, line)| line.trim_end().to_owned()).collect()
}

fn nothing_to_shrink(saved: &SavedFailure, result: &str) -> Error {
    let old = saved.failure.as_ref().map_or(String::new(), |old| format!(" (it failed {old})"));
    Error::new(format!(
        "it {result}{old}, so there is nothing to shrink\n--refresh searches for a similar one that \
         still fails; `confirm` tests whether the bug is fixed"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::spec::kv::Op;

    fn removed(old: &str, new: &str) -> Vec<String> {
        let parse = |text: &str| text.parse::<Schedule<Op>>().expect("it is a schedule");
        let lines = removed_steps(&parse(old), &parse(new));
        lines.iter().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn a_step_that_moved_or_changed_is_not_removed() {
        let old = "nodes 5 quiet; @200ms isolate leader; @+0ms c1 -> n3 get k2; @+10ms c1 -> n4 put k1 81";
        let new = "nodes 3 quiet; @elected isolate n2; @+0ms c0 -> n2 put k1 1";
        assert_eq!(removed(old, new), ["@+0ms c1 -> n3 get k2"]);
    }

    #[test]
    fn one_of_two_equal_steps_is_removed() {
        let old = "nodes 3 quiet; @+1ms crash n1; @+1ms crash n1";
        assert_eq!(removed(old, "nodes 3 quiet; @+1ms crash n1"), ["@+1ms crash n1"]);
    }
}
