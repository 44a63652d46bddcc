//! Verdicts on systems outside of the simulator, with a runner that follows a script.

use super::{Check, CheckReport, CheckVerdict, Runner, check_on};
use crate::internal::External;
use crate::{Error, Nemesis, NodeId, RequestId, Schedule, Time, Trace};
use schism_core::schedule::Action;
use schism_history::history::{Moment, Outcome};
use schism_history::spec::kv::{Answer, Op, PutGet};
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::{End, Recording, StepRecord};
use schism_search::saved_failure::SavedFailure;
use std::sync::Mutex;

type Run = Trace<External<PutGet>>;

/// All requests succeed and all faults act, until `change` changes the record.
struct Scripted {
    change: fn(&mut Run),
    failed: Mutex<Vec<(Schedule<Op>, Violation, Run)>>,
}

impl Runner<External<PutGet>> for Scripted {
    fn validate(&self, _: &Nemesis) -> Result<(), Error> {
        Ok(())
    }

    fn run(&self, schedule: &Schedule<Op>) -> Run {
        let (mut run, node, at) = (Run::new(Recording::ALL), NodeId(1), Moment::default());
        for (index, step) in schedule.steps.iter().enumerate() {
            run.steps.push(StepRecord {
                ran_at: Some(at),
                took_effect: true,
                ..Default::default()
            });
            if let Action::Request { client, op, .. } = step.action {
                run.begin_operation(
                    RequestId { client, number: index as _ },
                    node,
                    op,
                    Some(index),
                    at,
                );
                run.complete_operation(
                    run.history.operations.len() - 1,
                    Outcome::Ok(Answer(None)),
                    at,
                );
            } else {
                run.counts.faults[0] += 1;
            }
        }
        run.end =
            End::Settled { node, lagging: vec![], disagreeing: vec![], unanswered_read: None };
        run.ended.time = Time::ZERO + schedule.timing.settle;
        (self.change)(&mut run);
        run
    }

    fn keep_failure(&self, schedule: &Schedule<Op>, violation: &Violation, run: &Run) {
        self.failed.lock().expect("no panic").push((
            schedule.clone(),
            violation.clone(),
            run.clone(),
        ));
    }

    fn kept_failure(
        &self,
        schedule: &Schedule<Op>,
        _: Option<&Failure>,
    ) -> Option<(Violation, Run)> {
        let failed = self.failed.lock().expect("no panic");
        failed.iter().find(|kept| kept.0 == *schedule).map(|kept| (kept.1.clone(), kept.2.clone()))
    }
}

fn system(change: fn(&mut Run)) -> Check<External<PutGet>> {
    let check = check_on(Scripted { change, failed: Mutex::default() }).named("system");
    let mut check = check.survives(Nemesis::new().crashes()).operations(20..=20).cases(3).seed(1);
    check.settings.save = None;
    check
}

#[track_caller]
fn assert_report(checked: Result<CheckReport, Error>, verdict: CheckVerdict, parts: &[&str]) {
    let checked = checked.expect("the check is valid");
    let text = checked.report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(checked.verdict, verdict, "{text}");
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {text}");
}

fn time_out(run: &mut Run) {
    for (index, operation) in run.history.operations.iter_mut().enumerate().skip(1) {
        operation.outcome = Outcome::Unknown;
        run.remarks
            .clients
            .errors
            .push((index, if index == 1 { "reset" } else { "busy" }.to_owned().into()));
    }
}

fn ignore_faults(run: &mut Run) {
    run.counts.faults.fill(0);
    run.steps.fill(StepRecord { note: Some("bypassed".to_owned()), ..Default::default() });
}

/// Fails in one way with three or more operations, and in another with two.
fn fail_by_size(run: &mut Run) {
    let count = run.history.operations.len();
    let clause = if count > 2 { "lost" } else { "stale" };
    run.remarks.violation = (count > 1).then(|| Violation {
        failure: Failure { property: "store".to_owned(), clause: clause.to_owned() },
        headline: format!("{clause} among {count}"),
        explanation: String::new(),
        rule: String::new(),
        at: Time::ZERO,
        nodes: Vec::new(),
        operations: Vec::new(),
    });
}

#[test]
fn a_search_passes_only_with_evidence() {
    let search = |change| system(change).try_run(&mut |_| {});
    assert_report(search(|_| {}), CheckVerdict::Pass, &["writes acknowledged", "reads answered"]);
    assert_report(search(time_out), CheckVerdict::Unknown, &["`busy`", "`client-timeout-ms`"]);
    assert_report(search(ignore_faults), CheckVerdict::Unknown, &["did nothing: bypassed"]);
    let doubt = |run: &mut Run| run.remarks.doubts.push("a constant digest".to_owned());
    assert_report(search(doubt), CheckVerdict::Unknown, &["a constant digest"]);
}

#[test]
fn a_fault_that_does_nothing_passes_only_in_a_saved_failure() {
    let replay = |text: &str| system(ignore_faults).replay(&SavedFailure::parse(text), None, "it");
    let text = "nodes 3 survives crashes\n@1ms c0 -> n1 put k1 1\n@2ms crash n1";
    assert_report(replay(text), CheckVerdict::Unknown, &["step 2, `crash n1`", "bypassed"]);
    let typo = text.replace("crash n1", "crash leadr");
    assert_report(replay(&typo), CheckVerdict::Unknown, &["no node ever had the role `leadr`"]);
    let saved = format!("# fails  store: lost\n{text}");
    assert_report(replay(&saved), CheckVerdict::Pass, &["1 write acknowledged"]);
}

#[test]
fn a_failure_keeps_its_clause_while_it_shrinks() {
    let checked = system(fail_by_size).try_run(&mut |_| {});
    assert_report(checked, CheckVerdict::Fail, &["FAILED, lost among 3"]);
}

#[test]
fn a_failure_that_needs_a_shortened_settle_time_is_not_reported() {
    let slow = |run: &mut Run| {
        fail_by_size(run);
        let has_settled =
            run.ended.time >= Time::ZERO + schism_core::schedule::Timing::DEFAULT.settle;
        run.remarks.violation.take_if(|_| has_settled && run.history.operations.len() < 5);
    };
    assert_report(system(slow).try_run(&mut |_| {}), CheckVerdict::Fail, &["FAILED, lost among 5"]);
}

#[test]
fn a_find_is_announced_at_once_and_reported_after_a_stop() {
    let check = system(fail_by_size);
    let stop = check.settings.stop.clone();
    let checked = check.try_run_reporting(
        &mut |_| {},
        &mut |line| {
            assert!(line.starts_with("system: found store: lost; shrinking"), "{line}");
            stop.request();
        },
        &mut |_| {},
    );
    assert_report(
        checked,
        CheckVerdict::Fail,
        &["lost among 20", "seen once", "may not be minimal"],
    );
}
