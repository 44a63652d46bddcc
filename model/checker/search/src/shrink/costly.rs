//! Removes many steps at once if runs are costly, by probabilistic delta debugging (Wang and others, ESEC/FSE 2021).
//!
//! Each step has a chance of being needed. It is estimated from the failing run, and grows when a candidate without the
//! step passes. Each candidate removes the steps with the highest expected gain. The other steps keep their times.

use super::gaps::cut_long_waits;
use super::{Cursor, FailureSteps, Offer, Part, PassContext};
use crate::generate::episodes::end_of;
use schism_core::fault::{DiskFault, Fault};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use std::time::Duration;

/// The numbers of faults and of requests that a failure is expected to need, besides the operations that it names.
const NEEDED_FAULTS: f64 = 1.5;
const NEEDED_REQUESTS: f64 = 0.5;
/// The chance that a step is needed if it seems to have had no effect, and if it ends a fault.
const IDLE_CHANCE: f64 = 0.002;
const END_CHANCE: f64 = 0.6;
/// The chance that a candidate passes although it has all needed steps. Removing any step can change an election.
const LUCKY_PASS_CHANCE: f64 = 0.1;
/// A fault makes a schedule as hard to read as this number of requests.
const FAULT_GAIN: f64 = 3.0;

/// A fault at an injection point is this much more likely to be needed than others.
const AIMED_WEIGHT: f64 = 3.0;

/// A fault, and the step that ends it.
type FaultSpan = (usize, Option<usize>);

/// Finds the last fault that is needed if the failure names no operation, such as that of a node which stays stuck. The
/// first steps alone repeat the start of the whole run, so luck has no part in this bisection.
///
/// `cursor.size` is the length of the last candidate, and `cursor.at` the least length that may still fail.
pub(super) fn remove_end<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    /// The other passes are quicker for fewer faults.
    const FAULTS_MIN: usize = 10;
    if cursor.started && cursor.size < best.steps.len() {
        cursor.at = cursor.size + 1;
    }
    let is_fault = |step: &usize| matches!(best.steps[*step].action, Action::Fault(_));
    let faults: Vec<usize> = (cursor.at..best.steps.len()).filter(is_fault).collect();
    let names_nothing = context.failure.as_ref().is_some_and(|it| !it.parts.contains(&Part::Named));
    let end = if std::mem::replace(&mut cursor.started, true) {
        faults.get(faults.len() / 2)
    } else {
        // Often the last fault is needed, and one run shows that.
        faults.last().filter(|_| names_nothing && faults.len() >= FAULTS_MIN)
    };
    let Some(&end) = end else { return Offer::Done };
    cursor.size = end;
    let keep: Vec<bool> = (0..best.steps.len()).map(|step| step < end).collect();
    Offer::Try(best.filter_steps(&keep))
}

/// Begins the schedule shortly before the first operation that the failure names, at a moment without an outage. The
/// cost of a run follows its virtual time, so these candidates are cheap, and so are all after one that fails.
pub(super) fn remove_start<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    /// How many of the outages before that operation each candidate keeps.
    const KEPT_OUTAGES: [usize; 3] = [0, 1, 3];
    let Some((failure, attempt)) =
        context.failure.as_ref().zip(cursor.next_below(KEPT_OUTAGES.len()))
    else {
        return Offer::Done;
    };
    let fault_spans = fault_spans(best, context);
    let outages = || fault_spans.iter().filter_map(|(fault, end)| Some((*fault, (*end)?)));
    let is_calm = |step: &usize| !outages().any(|(fault, end)| (fault + 1..=end).contains(step));
    let named = failure.parts.iter().position(|part| *part == Part::Named);
    let mut starts: Vec<usize> = outages().map(|(fault, _)| fault).collect();
    starts.retain(|start| named.is_none_or(|named| *start < named));
    let mut starts = starts.into_iter().chain(named).filter(is_calm).rev();
    let Some(first) = starts.nth(KEPT_OUTAGES[attempt]) else { return Offer::Done };
    let time = context.observed_steps.get(first).and_then(|(time, _)| *time);
    let Some(saved) = time.filter(|time| first > 0 && time.0 >= failure.at.0 / 4) else {
        return Offer::Done;
    };
    let keep: Vec<bool> = (0..best.steps.len()).map(|step| step >= first).collect();
    let mut schedule = best.clone();
    schedule.steps[first].when = When::At(saved);
    let mut schedule = filter_in_place(&schedule, context, &keep);
    for step in &mut schedule.steps {
        if let When::At(time) = &mut step.when {
            *time = Time(time.0.saturating_sub(saved.0));
        }
    }
    Offer::Try(schedule)
}

/// Removes the reads that the failure does not name. They seldom change what the nodes do.
pub(super) fn remove_reads<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const READS_MIN: usize = 10;
    let Some(failure) = cursor.next_below(1).and(context.failure.as_ref()) else {
        return Offer::Done;
    };
    let is_kept = |part: &Part| !matches!(part, Part::Request { is_read: true, .. });
    let keep: Vec<bool> = failure.parts.iter().map(is_kept).collect();
    let reads = keep.iter().filter(|is_kept| !**is_kept).count();
    Offer::from_option((reads >= READS_MIN).then(|| filter_in_place(best, context, &keep)))
}

/// Removes all padding of values, which costs much time and memory.
pub(super) fn remove_padding<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let keep: Vec<bool> = best
        .steps
        .iter()
        .map(|step| !matches!(step.action, Action::Fault(Fault::PadValues { .. })))
        .collect();
    if cursor.next_below(1).is_none() || !keep.contains(&false) {
        return Offer::Done;
    }
    Offer::Try(filter_in_place(best, context, &keep))
}

/// Without such a step, all later values would be large.
fn ends_padding<Op>(schedule: &Schedule<Op>, step: usize) -> bool {
    matches!(schedule.steps[step].action, Action::Fault(Fault::PadValues { bytes: 0 }))
}

/// Removes two steps in a row, unless the failure names one of them.
pub(super) fn remove_adjacent_steps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    let Some((failure, n)) = context.failure.as_ref().zip(cursor.next_below(len.saturating_sub(1)))
    else {
        return Offer::Done;
    };
    let pair = len - n - 2..len - n;
    let keep: Vec<bool> = (0..len).map(|step| !pair.contains(&step)).collect();
    let is_needed = len <= 3
        || pair.clone().any(|step| ends_padding(best, step))
        || failure.parts[pair].contains(&Part::Named);
    Offer::from_option((!is_needed).then(|| filter_in_place(best, context, &keep)))
}

/// Replaces one of several faults by another run of the last test command. A fault is often needed only because it
/// shifts a counter or a time, which a second try does too.
pub(super) fn replace_fault_by_test<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let is_test = |step: &&Step<Op>| matches!(step.action, Action::Fault(Fault::Run { .. }));
    let Some(test) = best.steps.last().filter(is_test) else { return Offer::Done };
    let mut spans = fault_spans(best, context);
    spans.retain(
        |(step, _)| matches!(&best.steps[*step].action, Action::Fault(it) if it.kind().is_some()),
    );
    let Some(n) = cursor.next_below(spans.len()).filter(|_| spans.len() > 1) else {
        return Offer::Done;
    };
    // Without the step that ends the fault, the schedule would not get shorter.
    let (fault, Some(end)) = spans[n] else { return Offer::Skip };
    let keep: Vec<bool> = (0..best.steps.len()).map(|step| step != fault && step != end).collect();
    let mut schedule = filter_in_place(best, context, &keep);
    let when = When::On(Anchor::Answered(schedule.steps.len() - 1), Duration::ZERO);
    schedule.steps.push(Step { when, action: test.action.clone() });
    Offer::Try(schedule)
}

/// Removes each step alone, from the end on. `cursor.size` is the length of the schedule at the last candidate.
pub(super) fn remove_each_step<Op: Clone>(
    best: &Schedule<Op>,
    _: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let len = best.steps.len();
    if std::mem::replace(&mut cursor.size, len) > len {
        cursor.at -= 1;
    }
    cursor.next_below(len).map_or(Offer::Done, |n| Offer::Try(best.without_step(len - 1 - n)))
}

/// Removes the steps that are least likely to be needed, until each has been tried alone. In between, it cuts the waits
/// that they leave.
pub(super) fn remove_unlikely_steps<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    let Some(failure) = &context.failure else { return Offer::Done };
    if let Offer::Try(schedule) = cut_long_waits(best, context, cursor) {
        return Offer::Remove {
            schedule,
            keep: vec![true; best.steps.len()],
            suspects: Vec::new(),
        };
    }
    let fault_spans = fault_spans(best, context);
    let mut chances = first_chances(failure, &fault_spans, context);
    for removed in &context.passed_without {
        let none_needed: f64 = removed.iter().map(|step| 1.0 - chances[*step]).product();
        let passes = 1.0 - none_needed * (1.0 - LUCKY_PASS_CHANCE);
        for step in removed {
            chances[*step] =
                if removed.len() == 1 { 1.0 } else { (chances[*step] / passes).min(1.0) };
        }
    }
    let gain = |step| if fault_spans.iter().any(|it| it.0 == step) { FAULT_GAIN } else { 1.0 };
    let risk = |step: &usize| chances[*step] / gain(*step);
    // Runs that differ only in late steps share their start.
    let mut steps: Vec<usize> = (0..chances.len()).rev().filter(|it| chances[*it] < 1.0).collect();
    steps.retain(|step| {
        !ends_padding(best, *step) || fault_spans.iter().all(|it| it.1 != Some(*step))
    });
    steps.sort_by(|a, b| risk(a).total_cmp(&risk(b)));
    let (mut gained, mut fails, mut expected, mut count) = (0.0, 1.0, 0.0, 0);
    for (position, step) in steps.iter().enumerate() {
        (gained, fails) = (gained + gain(*step), fails * (1.0 - chances[*step]));
        if gained * fails > expected {
            (expected, count) = (gained * fails, position + 1);
        }
    }
    steps.truncate(count);
    if steps.is_empty() {
        return Offer::Done;
    }
    let mut keep: Vec<bool> = (0..chances.len()).map(|step| !steps.contains(&step)).collect();
    for end in fault_spans.iter().filter_map(|(_, end)| *end) {
        // One `heal` can end several faults.
        keep[end] &= fault_spans.iter().any(|it| it.1 == Some(end) && !steps.contains(&it.0));
    }
    Offer::Remove { schedule: filter_in_place(best, context, &keep), suspects: steps, keep }
}

/// The chance that each step is needed, before any candidate has run. It is higher for faults near the first
/// operation that the failure names.
fn first_chances(
    failure: &FailureSteps,
    fault_spans: &[FaultSpan],
    context: &PassContext,
) -> Vec<f64> {
    let steps = || 0..failure.parts.len();
    let time = |step: usize| context.observed_steps.get(step).and_then(|(time, _)| *time);
    let is_idle = |step: usize| {
        failure.parts[step] == Part::Ineffective || time(step).is_none_or(|at| at > failure.at)
    };
    let named = steps().filter(|step| failure.parts[*step] == Part::Named);
    let centre = named.filter_map(time).min().unwrap_or(failure.at);
    let span = |(fault, end): &FaultSpan| -> Option<(Time, Time)> {
        let from = time(*fault).filter(|_| !is_idle(*fault))?;
        Some((from, end.and_then(time).unwrap_or(from)))
    };
    let nearness = |(from, to): (Time, Time)| {
        let starts = fault_spans.iter().filter_map(span).map(|(start, _)| start);
        let between =
            starts.filter(|it| (to < *it && *it <= centre) || (centre < *it && *it < from));
        1.0 / (1.0 + between.count() as f64)
    };
    let fault_weight = |step: usize| {
        let weight = if failure.parts[step] == Part::Aimed { AIMED_WEIGHT } else { 1.0 };
        weight * fault_spans.iter().find(|it| it.0 == step).and_then(span).map_or(0.0, nearness)
    };
    let request_weight = |step: usize| match failure.parts[step] {
        _ if is_idle(step) => 0.0,
        Part::Load => 16.0,
        Part::Request { is_read, has_named_key, has_named_client } => {
            let factor = |applies: bool, by: f64| if applies { by } else { 1.0 };
            factor(!is_read, 4.0) * factor(has_named_key, 2.0) * factor(has_named_client, 1.5)
        }
        _ => 0.0,
    };
    let [faults, requests]: [f64; 2] =
        [steps().map(fault_weight).sum(), steps().map(request_weight).sum()];
    let chance = |step: usize| {
        let expected = match failure.parts[step] {
            Part::Named => return 1.0,
            _ if is_idle(step) => return IDLE_CHANCE,
            _ if fault_weight(step) > 0.0 => NEEDED_FAULTS * fault_weight(step) / faults,
            _ if request_weight(step) > 0.0 => NEEDED_REQUESTS * request_weight(step) / requests,
            _ => return END_CHANCE,
        };
        expected / (1.0 + expected)
    };
    steps().map(chance).collect()
}

fn fault_spans<Op>(schedule: &Schedule<Op>, context: &PassContext) -> Vec<FaultSpan> {
    let mut fault_spans: Vec<FaultSpan> = Vec::new();
    for (index, step) in schedule.steps.iter().enumerate() {
        let Action::Fault(fault) = &step.action else { continue };
        if fault_spans.iter().any(|(_, end)| *end == Some(index)) {
            continue;
        }
        let node = context.observed_steps.get(index).and_then(|(_, node)| *node);
        let node = node.map(Into::into).or_else(|| fault.targets().first().copied().cloned());
        let end = match fault {
            Fault::PadValues { bytes: 1.. } => Some(Fault::PadValues { bytes: 0 }),
            _ => end_of(fault, node.unwrap_or(NodeId(1).into())),
        };
        let is_end = |later: &usize| matches!(&schedule.steps[*later].action, Action::Fault(it) if Some(it) == end.as_ref());
        fault_spans.push((index, (index + 1..schedule.steps.len()).find(is_end)));
    }
    fault_spans
}

/// Removes most requests, and flips another bit. Each write moves the bits in a file, so none can go by itself.
pub(super) fn remove_requests_and_move_flip<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    cursor: &mut Cursor,
) -> Offer<Op> {
    const BITS: usize = 8;
    const KEPT_MAX: usize = 2;
    let Some((failure, variant)) =
        context.failure.as_ref().zip(cursor.next_below(BITS * (KEPT_MAX + 1)))
    else {
        return Offer::Done;
    };
    let is_request = |step: &usize| matches!(failure.parts[*step], Part::Request { .. });
    let removed: Vec<usize> =
        (0..failure.parts.len()).rev().filter(is_request).skip(variant / BITS).collect();
    let keep: Vec<bool> = (0..best.steps.len()).map(|step| !removed.contains(&step)).collect();
    let mut schedule = filter_in_place(best, context, &keep);
    let flip = schedule.steps.iter_mut().find_map(|step| match &mut step.action {
        Action::Fault(
            Fault::Disk { what: DiskFault::Flips { bit }, .. }
            | Fault::FileDamage { what: DiskFault::Flips { bit }, .. },
        ) => Some(bit),
        _ => None,
    });
    let Some(bit) = flip.filter(|_| !removed.is_empty()) else { return Offer::Done };
    *bit = Seed(variant as u64).draws().below(1 << 16);
    Offer::Try(schedule)
}

/// Like [`Schedule::filter_steps`], but a step that has waited for removed ones waits for what they have waited for.
pub(super) fn filter_in_place<Op: Clone>(
    best: &Schedule<Op>,
    context: &PassContext,
    keep: &[bool],
) -> Schedule<Op> {
    let mut schedule = best.clone();
    let is_kept = |step: usize| keep.get(step) == Some(&true);
    for (index, step) in schedule.steps.iter_mut().enumerate() {
        let mut from = index;
        while let When::After(delay) = step.when
            && from > 0
            && !is_kept(from - 1)
        {
            from -= 1;
            step.when = delayed(best.steps[from].when, delay);
        }
        let has_lost_time = match step.when {
            When::On(Anchor::Acked(other) | Anchor::Answered(other), _) => {
                !is_kept(other) || matches!(best.steps[other].action, Action::Load(_))
            }
            When::At(_) => from < index,
            _ => false,
        };
        if let Some((Some(time), _)) = context.observed_steps.get(index).filter(|_| has_lost_time) {
            step.when = When::At(*time);
        }
    }
    schedule.filter_steps(keep)
}

pub(super) fn delayed(when: When, by: Duration) -> When {
    match when {
        When::At(time) => When::At(time + by),
        When::After(delay) => When::After(delay + by),
        When::On(anchor, delay) => When::On(anchor, delay + by),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::Shrinker;
    use schism_history::spec::kv::Op;

    fn parse(steps: &str) -> Schedule<Op> {
        format!("nodes 3 quiet; {steps}").parse().expect("it is valid")
    }

    #[test]
    fn one_of_two_outages_is_replaced_by_another_test() {
        let best = parse(
            "@0ms run a; @1ms crash n1; @2ms crash n2; @3ms restart n1; @4ms restart n2; @5ms run a",
        );
        let offer = replace_fault_by_test(&best, &PassContext::default(), &mut Cursor::default());
        let expected = "@0ms run a; @2ms crash n2; @4ms restart n2; @5ms run a; @answered 4 run a";
        assert!(matches!(offer, Offer::Try(schedule) if schedule == parse(expected)));
    }

    #[test]
    fn the_other_steps_keep_their_times_and_what_they_wait_for() {
        let best = parse(
            "@5ms c0 -> n1 put k1 1; @acked 1 c1 -> n2 get k1; @+1ms c2 -> n3 get k1; @+2ms heal",
        );
        let observed_steps = [5, 8, 9, 11].map(|ms| (Some(Time::millis(ms)), None)).into();
        let context = PassContext { observed_steps, ..PassContext::default() };
        for (keep, expected) in [
            ([true, false, true, false], "@5ms c0 -> n1 put k1 1; @acked 1 +1ms c2 -> n3 get k1"),
            ([false, false, true, true], "@9ms c2 -> n3 get k1; @+2ms heal"),
        ] {
            assert_eq!(filter_in_place(&best, &context, &keep), parse(expected));
        }
    }

    #[test]
    fn a_flip_moves_when_the_requests_before_it_go() {
        let best =
            parse("@1ms c0 -> n1 put k1 1; @2ms c0 -> n1 put k2 2; @3ms disk n1 flips bit 99999");
        let other = Part::Request { is_read: false, has_named_key: false, has_named_client: true };
        let parts = vec![other, Part::Named, Part::Other];
        let failure = Some(FailureSteps { at: Time::millis(9), parts, delays: Vec::new() });
        let (context, mut cursor) =
            (PassContext { failure, ..PassContext::default() }, Cursor::default());
        let mut flips = std::collections::BTreeSet::new();
        while let Offer::Try(smaller) = remove_requests_and_move_flip(&best, &context, &mut cursor)
        {
            assert_eq!((smaller.steps.len(), &smaller.steps[0]), (2, &best.steps[1]));
            flips.insert(smaller.steps[1].action.to_string());
        }
        assert_eq!(flips.len(), 8);
    }

    #[test]
    fn a_schedule_begins_with_the_last_outages_before_its_failure() {
        let best = parse(
            "@1s crash n1; @2s restart n1; @40s pause n3; @41s resume n3; @50s isolate n2; \
             @51s c0 -> n2 put k1 1; @52s heal",
        );
        let observed_steps = best.steps.iter().map(|it| (it.when.absolute_time(), None)).collect();
        let mut parts = vec![Part::Other; 7];
        parts[5] = Part::Named;
        let failure = Some(FailureSteps { at: Time::millis(53_000), parts, delays: Vec::new() });
        let context = PassContext { observed_steps, failure, ..PassContext::default() };
        let (mut cursor, mut offered) = (Cursor::default(), Vec::new());
        while let Offer::Try(schedule) = remove_start(&best, &context, &mut cursor) {
            offered.push(schedule);
        }
        let expected = [
            "@0s isolate n2; @1s c0 -> n2 put k1 1; @2s heal",
            "@0s pause n3; @1s resume n3; @10s isolate n2; @11s c0 -> n2 put k1 1; @12s heal",
        ];
        assert_eq!(offered, expected.map(parse));
    }

    #[test]
    fn a_bisection_finds_the_fault_after_which_a_node_stays_stuck() {
        let steps: Vec<String> = (1..=32).map(|second| format!("@{second}s heal")).collect();
        for (needed, runs_max) in [(32, 1), (31, 6), (11, 6), (1, 6)] {
            let mut best = parse(&steps.join("; "));
            let parts = vec![Part::Other; 32];
            let failure =
                Some(FailureSteps { at: Time::millis(99_000), parts, delays: Vec::new() });
            let context = PassContext { failure, ..PassContext::default() };
            let (mut cursor, mut runs) = (Cursor::default(), 0);
            while let Offer::Try(shorter) = remove_end(&best, &context, &mut cursor) {
                runs += 1;
                if shorter.steps.len() >= needed {
                    best = shorter;
                }
            }
            assert_eq!(best.steps.len(), needed);
            assert!(runs <= runs_max, "{runs} runs for {needed} steps");
        }
    }

    #[test]
    fn a_fault_span_is_a_fault_with_its_end() {
        let best = parse(
            "@1ms crash n1; @2ms isolate n2; @3ms c0 -> n1 get k1; @4ms isolate n3; @5ms restart n1; @6ms heal",
        );
        let expected = [(0, Some(4)), (1, Some(5)), (3, Some(5))];
        assert_eq!(fault_spans(&best, &PassContext::default()), expected);
    }

    /// Shrinks 12 outages with 14 writes each to these steps, and returns the number of runs. The failure names the
    /// first step.
    fn runs_to_keep(needed: &[&str]) -> u64 {
        let outage = |n: u64| {
            let node = n % 3 + 1;
            let put = |it: u64| format!("@{it}ms c0 -> n1 put k1 {it}; ");
            let puts: String = (100 * n + 1..100 * n + 15).map(put).collect();
            format!("@{}ms pause n{node}; {puts}@{}ms resume n{node}", 100 * n, 100 * n + 50)
        };
        let start = parse(&(1..=12).map(outage).collect::<Vec<String>>().join("; "));
        let needed = parse(&needed.join("; ")).steps;
        let mut shrinker = Shrinker::new(start).with_costly_runs();
        while shrinker.best().steps.len() > needed.len() {
            let steps = shrinker.best().steps.clone();
            let part = |step: &schism_core::schedule::Step<Op>| match step.action {
                _ if *step == needed[0] => Part::Named,
                Action::Fault(_) => Part::Other,
                _ => Part::Request { is_read: false, has_named_key: true, has_named_client: true },
            };
            let parts = steps.iter().map(part).collect();
            shrinker.record_failure(FailureSteps {
                at: Time::millis(2_000),
                parts,
                delays: Vec::new(),
            });
            shrinker.context.observed_steps =
                steps.iter().map(|step| (step.when.absolute_time(), None)).collect();
            let candidate = shrinker.candidate().expect("steps are left");
            let fails = needed.iter().all(|step| candidate.steps.contains(step));
            shrinker.answer(fails);
        }
        shrinker.offered()
    }

    #[test]
    fn a_long_walk_needs_few_runs() {
        let named = "@905ms c0 -> n1 put k1 905";
        let near = runs_to_keep(&[named, "@900ms pause n1"]);
        let far = runs_to_keep(&[
            named,
            "@200ms pause n3",
            "@250ms resume n3",
            "@407ms c0 -> n1 put k1 407",
            "@1100ms pause n3",
        ]);
        assert!(near <= 8 && far <= 40, "{near} and {far} runs");
    }
}
