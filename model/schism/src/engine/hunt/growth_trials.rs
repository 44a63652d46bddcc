//! Looks for leaks and lasting traffic after the last case of a search. Cases mix their faults with load, which hides
//! both. So these trials repeat one outage in an idle cluster. A trial is short, and a longer one follows only if
//! something grows.

use crate::engine::evidence::warnings::count_warnings;
use crate::engine::execute::Engine;
use crate::engine::execute::time_limits::cancel_at_deadline;
use crate::engine::subject::RunVerdict;
use crate::engine::trials::cases::{
    fits_cases, set_up_seed, settle_of_cases, with_case_source, with_set_up_of,
};
use crate::engine::trials::timeouts::measured_timeouts;
use schism_core::campaign::is_cancelled;
use schism_core::schedule::{Schedule, Step};
use schism_core::warning::{WarningKind, WarningLevel};
use schism_properties::growth::{LEAK_REPETITIONS, POOL_REPETITIONS, TRAFFIC_IDLE};
use schism_recording::account::DENIED_GROWTH;
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::idle_periods::REPETITIONS_MIN;
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_search::generate::repeated_outage::{RepeatedOutage, Repetitions, Writers};
use schism_search::generate::timeouts::Timeouts;
use schism_search::identity::Identity;
use std::time::Duration;

const SCREENING: Repetitions = Repetitions { count: REPETITIONS_MIN, wait: TRAFFIC_IDLE };
/// The repetitions of the further screenings. Most heaps and caches stop growing within the first.
const LONGER_SCREENINGS: [usize; 3] = [LEAK_REPETITIONS, 2 * LEAK_REPETITIONS, POOL_REPETITIONS];
/// Keep-alive timeouts of five minutes expire within this wait.
const LEAK_TRIAL: Repetitions =
    Repetitions { count: POOL_REPETITIONS, wait: Duration::from_secs(330) };
const TRAFFIC_TRIAL: Repetitions = Repetitions { wait: Duration::from_secs(75), ..SCREENING };

/// A search tries one outage for this number of cases of a target file, or of other nodes, whose cases are shorter.
/// The first outage needs a quarter of that number.
const PROGRAM_CASES_PER_TRIAL: u64 = 48;
const CASES_PER_TRIAL: u64 = 800;

const OUT_OF_TIME: &str = "the trials for leaks and traffic that did not finish in time";

type Trial = (Schedule<AnyOp>, Trace<AnyNode>, RunVerdict);

/// The results of all trials.
#[derive(Default)]
pub(super) struct GrowthTrials {
    pub account: Account,
    /// The schedules that break a property, such as a denied warning.
    pub failing: Vec<(Identity, Schedule<AnyOp>)>,
}

impl GrowthTrials {
    /// Only these trials can show a denied warning, so there is no pass without them.
    fn note_lack_of_time(&mut self, is_denied: bool) {
        self.account.leave_out(Topic::Warning, "trial", OUT_OF_TIME.to_owned());
        if is_denied {
            self.account.add(Topic::Detection, DENIED_GROWTH, &Entry::once(false));
        }
    }
}

/// The commands and clients that write the data of a trial.
#[derive(Clone, Copy)]
struct Workload<'a> {
    /// Selects one of several `first_` commands.
    first_choice: Option<&'a Step<AnyOp>>,
    writers: Writers<'a>,
}

/// Combines each `first_` command with the clients and with each group of drivers.
fn list_workloads<'a>(
    first_choices: &'a [Step<AnyOp>],
    clients: Option<Writers<'a>>,
    groups: &'a [Vec<String>],
) -> Vec<Workload<'a>> {
    let mut all_writers: Vec<Writers<'a>> =
        clients.into_iter().chain(groups.iter().map(|it| Writers::Drivers(it))).collect();
    if all_writers.is_empty() {
        all_writers.push(Writers::Drivers(&[]));
    }
    let choices = first_choices.iter().map(Some).chain(first_choices.is_empty().then_some(None));
    let with_writers =
        |first_choice| all_writers.iter().map(move |&writers| Workload { first_choice, writers });
    choices.flat_map(with_writers).collect()
}

/// The number of outages that a search with this number of cases tries at most. Each gets one trial for each workload.
pub(super) fn count_growth_trials(engine: &Engine, cases: u64) -> usize {
    let (subject, policy) = (&engine.subject, engine.policy());
    let is_shown = |kind: &&WarningKind| {
        **kind == WarningKind::Traffic || (kind.is_leak() && policy.has_kernel)
    };
    let has = |level| {
        WarningKind::ALL
            .iter()
            .filter(is_shown)
            .any(|it| subject.promises.warning_levels.of(*it) == level)
    };
    let faults = *subject.shape.faults.end() as usize;
    if cases == 0 || faults == 0 || !fits_cases(subject) || !engine.capabilities().controls_events()
    {
        0
    } else if has(WarningLevel::Deny) {
        usize::MAX
    } else if (has(WarningLevel::Warn) || has(WarningLevel::Auto))
        && (faults >= REPETITIONS_MIN
            || subject.defaults.usual_sizes.faults.as_ref() == Some(&subject.shape.faults))
    {
        let each =
            if policy.has_costly_programs { PROGRAM_CASES_PER_TRIAL } else { CASES_PER_TRIAL };
        ((cases + each * 3 / 4) / each) as usize
    } else {
        0
    }
}

pub(super) fn make_growth_trials(engine: &Engine, count: usize) -> GrowthTrials {
    let subject = &engine.subject;
    let levels = subject.promises.warning_levels;
    let mut trials = GrowthTrials::default();
    let outages = with_case_source(subject, |source| RepeatedOutage::list(source, &subject.shape));
    // Denied warnings decide the verdict, so their trials get more time.
    let (is_denied, mut settings) = (count == usize::MAX, engine.settings.clone());
    settings.case_timeout = if is_denied { Some(Duration::MAX) } else { settings.case_timeout };
    let _scope = (!is_denied).then(|| cancel_at_deadline(engine));
    let parts = engine.runner().watcher().map(|it| it.traits().parts.clone()).unwrap_or_default();
    let (first_choices, groups) = (parts.first_choices(), parts.driver_groups());
    let clients = (!parts.lacks_client).then_some(Writers::Clients);
    let mut workloads = list_workloads(&first_choices, clients, &groups);
    let indices = 0..workloads.len();
    let with_workloads = |outage| indices.clone().map(move |index| (outage, index));
    let mut plan = outages.iter().take(count).flat_map(with_workloads).peekable();
    while let Some(&(outage, index)) = plan.peek() {
        let workload = workloads[index];
        subject.print_phase(&engine.settings, "trial", "a repeated outage, to look for leaks");
        let run = || run_until_conclusive(engine, outage, workload, &trials.account);
        let Ok((schedule, trace, verdict)) = subject.watch_trial(&settings, run) else {
            trials.note_lack_of_time(is_denied);
            break;
        };
        count_warnings(levels, &trace.remarks, &|| schedule.to_string(), &mut trials.account);
        if let Writers::Drivers([first, others @ ..]) = workload.writers
            && verdict == RunVerdict::Held
            && !has_compared_resources(&trace)
        {
            trials.account.leave_out(Topic::Warning, first, without_drivers(first, others));
            workloads[index].writers = Writers::Drivers(&[]);
            continue;
        }
        plan.next();
        match verdict {
            RunVerdict::Held => {}
            RunVerdict::Broken(found) => {
                let is_known = subject.is_known(&found.failure);
                trials.failing.push((Identity::of_run(&found, &trace), schedule));
                if !is_known && !engine.settings.invocation.keeps_going {
                    break;
                }
            }
            RunVerdict::Unknown(_) if is_cancelled() => {
                trials.note_lack_of_time(is_denied);
                break;
            }
            RunVerdict::Unknown(reason) => {
                let text = format!("a trial for leaks and traffic, which has no verdict: {reason}");
                trials.account.leave_out(Topic::Warning, "trial", text);
            }
        }
    }
    for kind in trials.account.raised.checked.clone() {
        trials.account.add(Topic::Property, &kind.property(), &Entry::once(true));
    }
    trials
}

fn without_drivers(first: &str, others: &[String]) -> String {
    let drivers = match others {
        [] => format!("`{first}`"),
        _ => "the parallel and serial drivers".to_owned(),
    };
    format!("leaks and traffic that need data from {drivers}, which left too little idle time")
}

fn has_compared_resources(trace: &Trace<AnyNode>) -> bool {
    let remarks = &trace.remarks;
    remarks
        .symptoms
        .checked_warnings
        .iter()
        .chain(&remarks.symptoms.suspected_warnings)
        .any(|kind| kind.is_leak())
}

/// Returns the last run. The kinds that cannot fail are not confirmed again if `earlier` trials have found them.
fn run_until_conclusive(
    engine: &Engine,
    outage: &RepeatedOutage,
    workload: Workload<'_>,
    earlier: &Account,
) -> Trial {
    let is_wanted = |kind: &&WarningKind| match engine.subject.promises.warning_levels.of(**kind) {
        WarningLevel::Allow => false,
        WarningLevel::Warn => earlier.raised.summaries.keys().all(|(found, _)| found != *kind),
        _ => true,
    };
    let run = |repetitions| {
        let schedule = trial_schedule(engine, outage, workload, repetitions);
        let (trace, verdict) = engine.subject.run_and_judge(&schedule);
        (schedule, trace, verdict)
    };
    let suspects = |(_, trace, verdict): &Trial, is_leak: bool| {
        let mut kinds = trace.remarks.symptoms.suspected_warnings.iter().filter(is_wanted);
        *verdict == RunVerdict::Held && kinds.any(|kind| kind.is_leak() == is_leak)
    };
    let mut last = run(SCREENING);
    let may_leak = suspects(&last, true);
    // Traffic comes first, since it makes each further repetition more costly.
    if suspects(&last, false) {
        last = run(TRAFFIC_TRIAL);
    }
    if !may_leak || last.2 != RunVerdict::Held {
        return last;
    }
    // A leak grows in each repetition, so the first one without growth ends the suspicion.
    let mut screenings =
        LONGER_SCREENINGS.into_iter().map(|count| run(Repetitions { count, ..SCREENING }));
    match screenings.find(|screened| !suspects(screened, true)) {
        None => run(LEAK_TRIAL),
        Some(screened) if last.1.remarks.warnings.is_empty() || screened.2 != RunVerdict::Held => {
            screened
        }
        Some(_) => last,
    }
}

fn trial_schedule(
    engine: &Engine,
    outage: &RepeatedOutage,
    workload: Workload<'_>,
    size: Repetitions,
) -> Schedule<AnyOp> {
    let (subject, timeouts) = (&engine.subject, measured_timeouts(engine));
    let schedule = with_case_source(subject, |source| {
        outage.generate((source, &subject.shape), timeouts, size, workload.writers)
    });
    let mut schedule = engine.runner().adapt_to(schedule, &subject.shape);
    schedule.timing.settle = settle_of_cases(engine);
    if !subject.has_chosen_settle() {
        // A node that backs off may try again only after as much time as the faults have lasted.
        schedule.timing.settle += TRAFFIC_TRIAL.wait;
    }
    let set_up = set_up_seed(subject, engine.settings.base_seed(), 0);
    schedule.seed = with_set_up_of(subject, set_up, schedule.seed);
    schedule = Timeouts::begin_after(engine.settings.warm_up.max(timeouts.startup), schedule);
    schedule.steps.extend(workload.first_choice.cloned());
    schedule
}
