//! Tests by experiment whether the checks of a target file can fail. In a *control case*, the clients and the drivers
//! use the system without faults. All services then forget what they have stored since the setup, and a check has to
//! notice that. Unlike a status, the result does not depend on any protocol.

use crate::engine::evidence::account::run_account;
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::cancel_at_deadline;
use crate::engine::subject::{RunVerdict, Subject};
use crate::engine::trials::cases::{
    fits_cases, generate_schedule, set_up_seed, settle_of_cases, with_set_up_of,
};
use schism_core::campaign::is_cancelled;
use schism_core::fault::{Fault, TestKind};
use schism_core::schedule::{Action, Schedule, Step, When};
use schism_core::warning::{Warning, WarningKind, WarningLevel, WarningLevels};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Violation};
use schism_recording::account::DENIED_CONTROL;
use schism_recording::behaviour::{Account, ControlResult, Entry, Topic};
use schism_recording::observation::observe;
use schism_recording::trace::{End, Trace};
use schism_recording::warning_tally::WarningSummary;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_search::counterexample::Tally;
use schism_search::generate::whole_system::{SystemParts, let_tests_end};
use std::time::Duration;

/// A shorter search has control cases only if its tests had no effect.
const CASES_MIN: u64 = 10;
/// Control cases end at the first that is noticed.
const CONTROLS_MAX: u64 = 8;
/// A control case has at most this number of requests of clients, and this number of runs of each driver.
const REQUESTS_MAX: usize = 16;
const RUNS_PER_DRIVER: u64 = 2;
const STEP_PAUSE: Duration = Duration::from_millis(50);

const NO_EFFECT: &str = "no request had an effect";
const UNSEEN_EFFECT: &str = "no check looks at the effect of earlier requests";

/// Runs the control cases of a search without a failure, and adds their result to its account.
pub(crate) fn run_controls(engine: &Engine, seed: Seed, tally: &mut Tally) {
    let subject = &engine.subject;
    let level = subject.promises.warning_levels.of(WarningKind::WeakChecks);
    let is_suspected = level == WarningLevel::Auto && tally.account().has_effect() == Some(false);
    let is_due = level == WarningLevel::Deny || is_suspected || tally.cases >= CASES_MIN;
    if !is_due || tally.cases == 0 || tally.stopped || !fits_cases(subject) {
        return;
    }
    let (cases, account) = (tally.cases, tally.account_mut());
    let Some(watcher) = engine.runner().watcher() else {
        if subject.runner_choice().is_some_and(|it| it.simulated.watcher().is_some()) {
            let text = "whether the checks can fail, since control cases need virtual time";
            account.leave_out(Topic::Property, "control cases", text.to_owned());
        }
        return;
    };
    let parts = watcher.traits().parts;
    // A system without clients and tests gets no requests, and its pass says so.
    if !(parts.lacks_client && parts.tests.is_empty()) {
        // Cases that can decide the verdict get more time, and more attempts.
        let is_decisive = matches!(level, WarningLevel::Deny | WarningLevel::Auto);
        let _scope = (!is_decisive).then(|| cancel_at_deadline(engine));
        let count = if is_decisive { CONTROLS_MAX } else { CONTROLS_MAX.min(cases / CASES_MIN) };
        run_until_noticed(engine, (&parts, seed), count, account);
    }
    conclude(level, account);
}

fn run_until_noticed(
    engine: &Engine,
    (parts, seed): (&SystemParts, Seed),
    count: u64,
    account: &mut Account,
) {
    let mut subject = engine.subject.clone();
    subject.options.forgets_data = true;
    // A service may do anything after it has lost its files.
    subject.promises.warning_levels = WarningLevels::all(WarningLevel::Warn);
    subject.print_phase(&engine.settings, "control", "the services forget their data");
    for number in 0..count {
        let schedule = control_schedule(engine, parts, seed, number);
        let run = |schedule: &Schedule<AnyOp>| match subject
            .watch_trial(&engine.settings, || run_until_settled(&subject, schedule))
        {
            Ok(_) if is_cancelled() => (ControlResult::Undecided, "the time ran out".to_owned()),
            Ok((trace, verdict)) => judge_control(&subject, (schedule, &trace), verdict, account),
            Err(error) => (ControlResult::Undecided, error.to_string()),
        };
        let (mut result, mut reason) = run(&schedule);
        // A test can also fail because of the restart alone.
        if result == ControlResult::Noticed
            && parts.lacks_client
            && run(&without_requests(&schedule)) == (result, reason.clone())
        {
            result = ControlResult::Undecided;
            reason = format!("it fails `{reason}` even if there is no data to forget");
        }
        account.add_control(result, reason);
        // A system that cannot recover from this would take long to show that again.
        if result != ControlResult::Unnoticed {
            return;
        }
    }
}

/// No wait brings back what all services have forgotten. So a check that fails in a recovered cluster needs none of the
/// time that a case gets to outlast long timeouts.
fn run_until_settled(
    subject: &Subject<AnyNode>,
    schedule: &Schedule<AnyOp>,
) -> (Trace<AnyNode>, RunVerdict) {
    let mut shorter = schedule.clone();
    shorter.timing.settle = schedule.timing.settle.min(subject.shape.timing.settle);
    let (trace, verdict) = subject.run_and_judge(&shorter);
    let is_noticed = matches!(trace.end, End::Settled { .. })
        && matches!(&verdict, RunVerdict::Broken(found) if is_of_check(&found.failure));
    if is_noticed || shorter == *schedule {
        (trace, verdict)
    } else {
        subject.run_and_judge(schedule)
    }
}

/// The requests of a random case, and the drivers of one group. All final commands run, since no step chooses one.
fn control_schedule(
    engine: &Engine,
    parts: &SystemParts,
    base: Seed,
    number: u64,
) -> Schedule<AnyOp> {
    let seed = base.fork_by_hash(("control", number));
    let seed = with_set_up_of(&engine.subject, set_up_seed(&engine.subject, base, 0), seed);
    let case = generate_schedule(engine, seed);
    let requests = case.steps.iter().map(|step| step.action.clone());
    let requests = requests.filter(|it| matches!(it, Action::Request { .. })).take(REQUESTS_MAX);
    let groups = parts.driver_groups();
    let drivers = groups.iter().cycle().nth(number as usize).into_iter().flatten();
    let runs = (0..RUNS_PER_DRIVER).flat_map(|round| {
        drivers.clone().map(move |name| {
            let seed = Some(seed.fork_by_hash((name, round)).0);
            Action::Fault(Fault::Run { command: name.clone(), seed })
        })
    });
    let steps = requests.chain(runs).map(|action| Step { when: When::After(STEP_PAUSE), action });
    let mut schedule =
        Schedule { steps: steps.collect(), seed, noise: None, ..case.without_steps() };
    schedule.timing = engine.subject.shape.timing;
    schedule.timing.settle = settle_of_cases(engine);
    schedule = schedule.delayed(engine.settings.warm_up);
    schedule.steps.extend(parts.first_choices().into_iter().cycle().nth(number as usize));
    if !parts.tests.is_empty() {
        let_tests_end(&mut schedule);
    }
    schedule
}

fn without_requests(schedule: &Schedule<AnyOp>) -> Schedule<AnyOp> {
    let mut idle = schedule.clone();
    idle.steps.retain(|step| match &step.action {
        Action::Fault(Fault::Run { command, .. }) => {
            !TestKind::of(command).is_some_and(TestKind::is_driver)
        }
        _ => true,
    });
    idle
}

/// Whether a failure comes from a check of the data, and not from a service that cannot go on without its files.
fn is_of_check(failure: &Failure) -> bool {
    !failure.is_of_process() && !failure.is_about_progress()
}

/// The result of a control case, with its reason. `search` is the account of the other cases.
fn judge_control(
    subject: &Subject<AnyNode>,
    (schedule, trace): (&Schedule<AnyOp>, &Trace<AnyNode>),
    verdict: RunVerdict,
    search: &Account,
) -> (ControlResult, String) {
    let has_forgotten = trace.remarks.ending.has_forgotten_data;
    match verdict {
        RunVerdict::Unknown(reason) => {
            (ControlResult::Undecided, reason.lines().next().unwrap_or_default().to_owned())
        }
        RunVerdict::Broken(first) => {
            let is_proof = |it: &Violation| {
                has_forgotten && is_of_check(&it.failure) && !subject.is_known(&it.failure)
            };
            match subject.violations(&observe(trace, schedule.nodes)).into_iter().find(is_proof) {
                Some(found) => (ControlResult::Noticed, found.failure.to_string()),
                None if has_forgotten => {
                    (ControlResult::Undecided, format!("it ended with `{}`", first.failure))
                }
                None => {
                    let text = format!("it failed `{}` before any data was lost", first.failure);
                    (ControlResult::Undecided, text)
                }
            }
        }
        RunVerdict::Held => {
            let mut requests = trace.history.operations.iter().filter(|it| !it.is_probe());
            let has_effect = requests
                .any(|it| matches!(it.outcome, Outcome::Ok(_)) && !AnySpec::is_read(&it.op))
                || [search, &run_account(trace)].iter().any(|it| it.has_effect() == Some(true));
            let reason = if has_effect { UNSEEN_EFFECT } else { NO_EFFECT };
            (ControlResult::Unnoticed, reason.to_owned())
        }
    }
}

/// Prevents the pass of checks that cannot fail, or else raises the warning.
fn conclude(level: WarningLevel, account: &mut Account) {
    let kind = WarningKind::WeakChecks;
    let (result, reason) = match account.control() {
        Some(control) => (control.result, control.reason.to_owned()),
        None => (ControlResult::Undecided, "no client or test sends requests".to_owned()),
    };
    let is_weak = result == ControlResult::Unnoticed;
    if level == WarningLevel::Deny || (level == WarningLevel::Auto && is_weak) {
        account.raised.checked.insert(kind);
        account.count_detection(DENIED_CONTROL, result == ControlResult::Noticed, &reason);
    } else if level == WarningLevel::Warn && is_weak {
        let mut warning = Warning::new(
            kind,
            NodeId(1),
            "",
            format!("cannot show a loss of data; probably {reason}"),
        );
        "this pass".clone_into(&mut warning.node_name);
        let entry = Entry { note: Some(format!("{kind}: {warning}")), ..Entry::once(true) };
        account.add(Topic::Warning, kind.word(), &entry);
        account.raised.add(WarningSummary::new(warning, String::new()));
    }
}
