//! Adds the injection points that only the random cases of a search have shown to its small cases.
//!
//! A point before any fault joins level 1, and one after a single fault joins level 2. The steps that led to it are its
//! base run. Points after several faults are left to the [branches](crate::mutate). The messages of a
//! [catch-up](super::catch_up) are points of level 2 whatever their kinds, and have a short list of their own.

use super::base_runs::{Base, Point, points_of};
use super::catch_up::catch_up_messages;
use super::injections::{Injection, Table};
use super::script::Script;
use super::{Enumeration, Member, Plan, sort_in_turns};
use crate::case::Case;
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule};
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_recording::injection_point::{InjectionPoint, LevelCoverage, SmallCaseCoverage};
use schism_recording::trace::StepRecord;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::sync::Arc;

/// The first point of a kind in one run. No base run has that kind.
pub struct Candidate {
    kind: u64,
    point: Point,
    list: List,
}

/// A list of cases at discovered points.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum List {
    Singles,
    Pairs,
    CatchUps,
}

impl List {
    pub const ALL: [List; 3] = [List::CatchUps, List::Singles, List::Pairs];
}

/// The small cases at the points of random cases.
pub struct Discoveries<Op> {
    /// The kinds of point so far, each with the list that has got its cases.
    known: BTreeSet<(u64, List)>,
    /// For each list, the cases that have not run.
    waiting: [VecDeque<(Arc<Base<Op>>, Injection)>; 3],
    totals: SmallCaseCoverage,
}

impl<Op> Default for Discoveries<Op> {
    fn default() -> Discoveries<Op> {
        let (known, waiting, totals) = Default::default();
        Discoveries { known, waiting, totals }
    }
}

impl<Op: Clone + PartialEq + Display> Enumeration<Op> {
    /// The points of a run that a later case could hit with its first or its second fault, and that may be new.
    pub fn candidates(
        &self,
        schedule: &Schedule<Op>,
        (points, records): (&[InjectionPoint], &[StepRecord]),
        acknowledged: &[usize],
    ) -> Vec<Candidate> {
        let times_of = |is_wanted: fn(&Fault) -> bool| -> BTreeSet<Time> {
            let steps = schedule.steps.iter().zip(records);
            let faults =
                steps.filter(|(it, _)| matches!(&it.action, Action::Fault(it) if is_wanted(it)));
            faults.filter_map(|(_, record)| Some(record.ran_at?.time)).collect()
        };
        let faults = times_of(|it| it.kind().is_some());
        // That check postpones all steps after it.
        let checks = times_of(|it| matches!(it, Fault::Available { .. }));
        let too_many = faults.iter().nth(usize::from(self.has_second_level()));
        let end = too_many.into_iter().chain(checks.first()).min().copied();
        // A step runs before the events of its instant, so it cannot hit those that another step causes.
        let step_times: BTreeSet<Time> =
            records.iter().filter_map(|it| Some(it.ran_at?.time)).collect();
        let (cluster, mut kinds) = (&self.cluster, BTreeSet::new());
        let is_comparable = schedule.nodes == cluster.shape.nodes && !schedule.begins_unformed();
        let can_be_hit = |seen: &InjectionPoint| {
            is_comparable && end.is_none_or(|end| seen.at < end) && !step_times.contains(&seen.at)
        };
        let candidate = |kind, list, point: Point| {
            let began = step_times.range(..point.seen.at).next_back().copied().unwrap_or_default();
            Candidate { kind, list, point: Point { began, ..point } }
        };
        let is_new = |_, seen: &InjectionPoint| {
            let kind = cluster.kind_in_any_run(seen);
            can_be_hit(seen) && !self.runs.kinds_in_any_run.contains(&kind) && kinds.insert(kind)
        };
        let mut found = Vec::new();
        for (_, point) in points_of(cluster, 0, (points, Time(1)), is_new) {
            let follows_fault = faults.first().is_some_and(|first| *first < point.seen.at);
            let list = if follows_fault { List::Pairs } else { List::Singles };
            found.push(candidate(cluster.kind_in_any_run(&point.seen), list, point));
        }
        for (position, seen) in
            (0..).zip(catch_up_messages(schedule, (points, records), acknowledged))
        {
            let kind = Seed(position).fork_by_hash(seen.role).0;
            let point = can_be_hit(seen).then(|| Point::new(0, seen, Time::ZERO));
            found.extend(point.map(|point| candidate(kind, List::CatchUps, point)));
        }
        found
    }
}

impl<Op: Clone + PartialEq + Display> Discoveries<Op> {
    /// Adds the faults at the new points of a passing run.
    pub fn add(
        &mut self,
        all: &Enumeration<Op>,
        (case, records): (&Case<Op>, &[StepRecord]),
        candidates: Vec<Candidate>,
    ) {
        let mut found = [Vec::new(), Vec::new(), Vec::new()];
        let is_single = case.plan.as_ref().is_some_and(|it| matches!(it.member, Member::Single(_)));
        // Only the first catch-up gets cases, and a small case has the shortest one.
        let candidates = candidates.into_iter().filter(|it| is_single || it.list != List::CatchUps);
        for Candidate { kind, point, list } in candidates {
            let is_new =
                !self.known.contains(&(kind, List::Singles)) && self.known.insert((kind, list));
            // The enumeration itself pairs a single fault with the new kinds of point that it reveals.
            if !is_new || is_single && list != List::CatchUps {
                continue;
            }
            let has_run = |it: &StepRecord| it.ran_at.is_some_and(|at| at.time < point.seen.at);
            let mut header =
                case.schedule.filter_steps(&Vec::from_iter(records.iter().map(has_run)));
            header.header.idle = None;
            let base = Arc::new(Base {
                steps: std::mem::take(&mut header.steps),
                header: Some(header),
                workload: all.runs.late_workload.clone(),
                server: all.cluster.main_server(),
            });
            let faults = match list {
                List::CatchUps => Table::after_message(&all.cluster, &point),
                List::Singles | List::Pairs => Table::at_point(&all.cluster, &point),
            };
            let counts = match list {
                List::Singles => &mut self.totals.single_faults,
                List::Pairs | List::CatchUps => &mut self.totals.pairs,
            };
            counts.total += faults.len() as u64;
            self.totals.points += u64::from(list == List::Singles && !faults.is_empty());
            found[list as usize].extend(faults.into_iter().map(|it| (Arc::clone(&base), it)));
        }
        for (found, waiting) in found.into_iter().zip(&mut self.waiting) {
            waiting.extend(sort_in_turns(found, |(_, injection)| injection));
        }
    }

    /// Whether a case has not run.
    pub fn has_case(&self) -> bool {
        self.waiting.iter().any(|it| !it.is_empty())
    }

    /// Takes the next case of a list.
    pub fn take(&mut self, all: &Enumeration<Op>, list: List) -> Option<Case<Op>> {
        let waiting = &mut self.waiting[list as usize];
        let (base, fault) = waiting.pop_front()?;
        let mut script = Script::new(&all.cluster, &base);
        script.single(&fault, false);
        let member = Member::Discovered { is_single: list == List::Singles };
        let (schedule, plan): (_, Plan) = all.finish(script, member, waiting.len() as u64);
        Some(Case { plan: Some(plan), ..Case::new(schedule, "fault at a new point") })
    }

    /// Adds its size to that of the enumerated space.
    pub fn add_to(&self, totals: SmallCaseCoverage) -> SmallCaseCoverage {
        let add = |one: LevelCoverage, other: LevelCoverage| LevelCoverage {
            total: one.total + other.total,
            ..one
        };
        SmallCaseCoverage {
            points: totals.points + self.totals.points,
            single_faults: add(totals.single_faults, self.totals.single_faults),
            pairs: add(totals.pairs, self.totals.pairs),
        }
    }
}
