//! Adds the injection points that only the random cases of a search have shown to its small cases.
//!
//! A point before any fault joins level 1, and one after a single fault joins level 2. The steps that led to it are its
//! base run. Points after several faults are left to the [branches](crate::mutate).

use super::base_runs::{Base, Point, points_of};
use super::injections::{Injection, Table};
use super::script::Script;
use super::{Enumeration, Member, Plan, sort_in_turns};
use crate::case::Case;
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule};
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
    follows_fault: bool,
}

/// The small cases at the points of random cases.
pub struct Discoveries<Op> {
    /// The kinds of point so far, each with whether it has followed a fault.
    known: BTreeSet<(u64, bool)>,
    /// The cases of level 1 and of level 2 that have not run.
    waiting: [VecDeque<(Arc<Base<Op>>, Injection)>; 2],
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
        let is_new = |_, seen: &InjectionPoint| {
            let kind = cluster.kind_in_any_run(seen);
            is_comparable
                && end.is_none_or(|end| seen.at < end)
                && !step_times.contains(&seen.at)
                && !self.runs.kinds_in_any_run.contains(&kind)
                && kinds.insert(kind)
        };
        let found = points_of(cluster, 0, (points, Time(1)), is_new).into_iter();
        let candidate = |(_, point): (u64, Point)| {
            let began = step_times.range(..point.seen.at).next_back().copied().unwrap_or_default();
            Candidate {
                kind: cluster.kind_in_any_run(&point.seen),
                follows_fault: faults.first().is_some_and(|first| *first < point.seen.at),
                point: Point { began, ..point },
            }
        };
        found.map(candidate).collect()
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
        let mut found = [Vec::new(), Vec::new()];
        for Candidate { kind, point, follows_fault } in candidates {
            let is_new =
                !self.known.contains(&(kind, false)) && self.known.insert((kind, follows_fault));
            // The enumeration itself pairs a single fault with the points that it reveals.
            if !is_new
                || case.plan.as_ref().is_some_and(|it| matches!(it.member, Member::Single(_)))
            {
                continue;
            }
            let has_run = |it: &StepRecord| it.ran_at.is_some_and(|at| at.time < point.seen.at);
            let mut header =
                case.schedule.filter_steps(&Vec::from_iter(records.iter().map(has_run)));
            header.set_idle(None);
            let base = Arc::new(Base {
                steps: std::mem::take(&mut header.steps),
                header: Some(header),
                workload: all.runs.late_workload.clone(),
                server: all.cluster.main_server(),
            });
            let faults = Table::at_point(&all.cluster, &point);
            self.totals.points += u64::from(!follows_fault && !faults.is_empty());
            found[usize::from(follows_fault)]
                .extend(faults.into_iter().map(|it| (Arc::clone(&base), it)));
        }
        let totals = [&mut self.totals.single_faults, &mut self.totals.pairs];
        for ((found, waiting), counts) in found.into_iter().zip(&mut self.waiting).zip(totals) {
            counts.total += found.len() as u64;
            waiting.extend(sort_in_turns(found, |(_, injection)| injection));
        }
    }

    /// Whether a case of this level, from 1, has not run.
    pub fn has_case(&self, level: usize) -> bool {
        !self.waiting[level - 1].is_empty()
    }

    /// Takes the next case of this level, from 1.
    pub fn take(&mut self, all: &Enumeration<Op>, level: usize) -> Option<Case<Op>> {
        let (base, fault) = self.waiting[level - 1].pop_front()?;
        let mut script = Script::new(&all.cluster, &base);
        script.single(&fault, false);
        let member = Member::Discovered { is_single: level == 1 };
        let (schedule, plan): (_, Plan) =
            all.finish(script, member, self.waiting[level - 1].len() as u64);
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
