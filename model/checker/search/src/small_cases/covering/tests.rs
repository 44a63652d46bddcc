//! Reads the schedules of level 1, to show that they have each combination that the design promises.

use super::*;
use crate::generate::episodes::Scales;
use crate::generate::timeouts::Timeouts;
use crate::generate::whole_system::SystemParts;
use crate::generate::{CaseSource, OperationSet, Shape};
use crate::set_ups::SetUps;
use crate::small_cases::workload::kind_of;
use crate::small_cases::{Enumeration, Member, Plan, Progress};
use schism_core::fault::Fault;
use schism_core::schedule::{Action, Schedule, When};
use schism_history::history::Moment;
use schism_history::spec::map::{Map, Op};
use schism_recording::injection_point::{InjectionPoint, PointEffect};
use schism_recording::trace::StepRecord;
use std::collections::BTreeSet;

const KINDS: [&str; 6] = ["append", "cas", "delete", "get", "put", "scan"];
/// The milliseconds after its restart at which a node has a point.
const POINTS: [u64; 6] = [40, 100, 130, 300, 390, 470];

/// The time of each step, if all requests are answered at once.
fn times_of(schedule: &Schedule<Op>) -> Vec<Time> {
    let times = schedule.steps.iter().scan(Time::ZERO, |now, step| {
        *now = match step.when {
            When::At(time) => time,
            When::After(delay) | When::On(_, delay) => *now + delay,
        };
        Some(*now)
    });
    times.collect()
}

/// A cluster that does nothing but recover from a crash.
fn run(schedule: &Schedule<Op>) -> ObservedRun {
    let times = times_of(schedule);
    let last_answer = times.last().copied().unwrap_or_default();
    let point = |node, millis| InjectionPoint {
        node,
        role: "",
        at: last_answer + Duration::from_millis(millis),
        effect: PointEffect::Timer { closes: None },
        kind: millis,
        crash_point: None,
    };
    let restarted = match schedule.steps.last().map(|step| &step.action) {
        Some(Action::Fault(Fault::Restart { node })) => node_of(node),
        _ => None,
    };
    let record =
        |&time| StepRecord { ran_at: Some(Moment { time, order: 0 }), ..StepRecord::default() };
    ObservedRun {
        points: restarted.iter().flat_map(|node| POINTS.map(|it| point(*node, it))).collect(),
        steps: times.iter().map(record).collect(),
        acknowledged: (0..times.len()).collect(),
        last_answer,
        ended: last_answer + schedule.timing.linger,
        events: 1,
        lease: None,
    }
}

fn enumerate(may_add_requests: bool) -> Enumeration<Op> {
    let operations = OperationSet::of::<Map>();
    let (source, timeouts) = (CaseSource::of_spec::<Map>(&operations), Timeouts::default());
    let claim = "crashes partitions pauses".parse().expect("it is valid");
    let shape = Shape { claim, ..Shape::DEFAULT };
    let setting = |name: &str, count| (name.into(), (0..count).map(|it| format!("{it}")).collect());
    let survey = Survey {
        source: &source,
        shape: &shape,
        scales: &Scales::new(&source, &shape, &timeouts),
        timeouts: &timeouts,
        timing: shape.timing,
        parts: SystemParts::default(),
        availability: None,
        has_sticky_clients: false,
        may_add_requests,
        settings: SetUps::unusual_values(&[setting("a", 2), setting("b", 3)]),
        has_setup_write: false,
        run: Some(&run),
    };
    Enumeration::new(&survey, Progress::default())
}

/// The schedules of the rows, in the order of level 1.
fn rows(all: &Enumeration<Op>) -> Vec<Schedule<Op>> {
    let indexes = (0..).zip(&all.first_level).filter(|(_, it)| matches!(it, Member::Row(_)));
    indexes.map(|(index, _)| all.case(index, Some(&run)).expect("it is listed").schedule).collect()
}

/// Each situation of a schedule in which a request is sent, with the kind of that and with each value of a setting.
fn combinations(schedule: &Schedule<Op>) -> Vec<(String, String, String)> {
    let values = ["a", "b"].map(|name| {
        let value = schedule.header.settings.iter().find(|it| it.0 == name);
        format!("{name}={}", value.map_or("0", |it| &it.1))
    });
    let (mut fault, mut restart, mut found) = (None, None, Vec::new());
    for (step, time) in schedule.steps.iter().zip(times_of(schedule)) {
        match &step.action {
            Action::Fault(it) if it.kind().is_some() => _ = fault.get_or_insert(it.to_string()),
            Action::Fault(Fault::Restart { .. }) => (fault, restart) = (None, Some(time)),
            Action::Fault(_) => fault = None,
            Action::Request { op, .. } => {
                let is_next = |millis: &u64| {
                    let at = restart.map(|it| it + Duration::from_millis(*millis));
                    at.is_some_and(|at| time < at && at.since(time) < Duration::from_millis(35))
                };
                let point = POINTS.into_iter().find(is_next).map(|it| format!("point {it}"));
                for situation in fault.iter().chain(&point) {
                    found.extend(values.clone().map(|it| (situation.clone(), kind_of(op), it)));
                }
            }
            _ => {}
        }
    }
    found
}

#[test]
fn each_kind_meets_each_long_fault_and_each_point_of_a_recovery_under_each_value() {
    let all = enumerate(true);
    let found: BTreeSet<_> = rows(&all).iter().flat_map(combinations).collect();
    let long = all.singles.iter().filter(|it| it.is_at_rest && it.span >= Span::Long);
    let mut situations = Vec::from_iter(long.map(|it| it.faults[0].to_string()));
    for outage in ["crash n1", "isolate n1", "pause n1"] {
        assert!(situations.iter().any(|it| it == outage), "{situations:?}");
    }
    situations.extend(POINTS.map(|it| format!("point {it}")));
    for situation in situations {
        for kind in KINDS {
            for value in ["a=0", "a=1", "b=0", "b=1", "b=2"] {
                let wanted = (situation.clone(), kind.to_owned(), value.to_owned());
                assert!(found.contains(&wanted), "{wanted:?}");
            }
        }
    }
}

#[test]
fn the_rows_count_as_single_faults_and_leave_the_first_cases_alone() {
    let [with, without] = [true, false].map(enumerate);
    assert_eq!(without.design.len(), 0);
    assert_eq!(with.first_level[..FIRST_POSITION], without.first_level[..FIRST_POSITION]);
    let cases = (0..with.first_level_len()).filter_map(|index| with.case(index, Some(&run))?.plan);
    let singles = cases.filter(Plan::is_single).count() as u64;
    assert_eq!(singles, with.totals().single_faults.total);
    assert_eq!(singles, without.totals().single_faults.total + with.design.len() as u64);
}

#[test]
fn a_row_does_not_depend_on_the_rows_that_were_written_before_it() {
    let [forwards, backwards] = [true, true].map(enumerate);
    (0..backwards.first_level_len()).rev().for_each(|index| _ = backwards.case(index, Some(&run)));
    assert_eq!(rows(&forwards), rows(&backwards));
}

#[test]
fn the_variants_have_each_pair_of_values() {
    let fields = VARIANTS.map(|it| [it.is_near, it.is_late, it.is_busy]);
    for [one, other] in [[0, 1], [0, 2], [1, 2]] {
        assert_eq!(BTreeSet::from(fields.map(|it| (it[one], it[other]))).len(), 4);
    }
}
