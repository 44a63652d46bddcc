//! Scenarios: schedules with expectations, each registered for a target. `check` runs them in the
//! simulator, as variations, or on real networks with a function that the program registers.

use crate::Cli;
use crate::args;
use crate::assessment::Assessment;
use crate::check::{CheckResult, Invocation, search};
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::history::write::{WriteFormat, register_operations, write_history};
use crate::json::{json_object, measurements_json};
use crate::program::Program;
use crate::schedule_input::with_saved_options;
use crate::target::{Entry, is_experiment};
use schism::check::{CheckVerdict, ScenarioResult};
use schism::error::Error;
use schism::history::History;
use schism::internal::KeptExpectations;
use schism::spec::Spec;
use schism_core::campaign::{ReplayRuns, StopFlag};
use schism_core::metric::MetricLimit;
use schism_core::schedule::Schedule;
use schism_properties::experiment::RunProfile;
use schism_report::explain::{Report, ReportTopic, format_number, labelled};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Prefix of a scenario's name on the command line.
pub(crate) const PREFIX: &str = "scenario:";

/// Whether a name is the path of a user's scenario.
pub(crate) fn is_schedule_file(name: &str) -> bool {
    name.to_ascii_lowercase().ends_with(".schedule")
}

/// Default number of variations.
const VARIATIONS: u64 = 1_000;

/// A scenario that is registered on a command line.
pub(crate) struct RegisteredScenario {
    /// Short name, such as `leader-crash`.
    pub(crate) name: String,
    /// The target that it was written for.
    pub(crate) target: String,
    /// The schedule. Its comments describe it.
    pub(crate) text: String,
}

impl RegisteredScenario {
    /// Full name on the command line, such as `scenario:raft-rs/leader-crash`.
    pub(crate) fn full_name(&self) -> String {
        format!("{PREFIX}{}/{}", self.target, self.name)
    }

    /// Whether it compares the service with that before the first fault. Such a scenario takes
    /// minutes of virtual time.
    fn is_experiment(&self) -> bool {
        self.text.parse::<Schedule<String>>().is_ok_and(|schedule| is_experiment(&schedule))
    }

    /// The first comment of the schedule, which describes it.
    pub(crate) fn description(&self) -> &str {
        let comments = self.text.lines().filter_map(|line| line.strip_prefix('#'));
        comments.map(str::trim).find(|line| !line.is_empty()).unwrap_or_default()
    }
}

/// The target in a name: `raft-rs` for `scenario:raft-rs/leader-crash`. Other names are targets
/// themselves.
pub(crate) fn target_name(name: &str) -> &str {
    // The command of the nodes can follow, and contain slashes.
    let own = name.split(" --").next().unwrap_or(name);
    let scenario = own.strip_prefix(PREFIX).and_then(|rest| rest.rsplit_once('/'));
    scenario.map_or(name, |(target, _)| target)
}

/// A scenario, and the target to run it on.
pub(crate) struct ScenarioRun<'a> {
    pub scenario: &'a RegisteredScenario,
    pub entry: &'a Entry,
    name: String,
}

impl Cli {
    /// Finds the scenarios for a name: `scenario:leader-crash` is the scenario of this name on
    /// every target that has one, `scenario:raft-rs/leader-crash` only that of raft-rs.
    /// `scenario:experiments` are all experiments, and `scenario:all` all others. With `target` they
    /// run on that target instead.
    pub(crate) fn find_scenarios<'a>(
        &'a self,
        name: &str,
        args: &args::Check,
        program: &Program,
    ) -> Result<Vec<ScenarioRun<'a>>, CliError> {
        let name = name.strip_prefix(PREFIX).unwrap_or(name);
        if is_schedule_file(name) {
            return Ok(vec![self.read_scenario(name, args, program)?]);
        }
        let scenarios = self.registered_scenarios(name, program)?;
        let run = |scenario: &'a RegisteredScenario| {
            let target = args.scenario.on.as_deref().unwrap_or(&scenario.target);
            let name = format!("{PREFIX}{target}/{}", scenario.name);
            let entry = self.find_with_command(target, &args.node_command, program)?;
            Ok(ScenarioRun { scenario, entry, name })
        };
        scenarios.into_iter().map(run).collect()
    }

    /// The scenarios that a name without its prefix stands for.
    pub(crate) fn scenarios_called(&self, name: &str) -> impl Iterator<Item = &RegisteredScenario> {
        self.scenarios.iter().filter(move |scenario| match name {
            "all" => !scenario.is_experiment(),
            "experiments" => scenario.is_experiment(),
            _ => scenario.name == name || format!("{}/{}", scenario.target, scenario.name) == name,
        })
    }

    /// Like [`Cli::scenarios_called`], with an error if there is none.
    pub(crate) fn registered_scenarios(
        &self,
        name: &str,
        program: &Program,
    ) -> Result<Vec<&RegisteredScenario>, CliError> {
        let scenarios: Vec<&RegisteredScenario> = self.scenarios_called(name).collect();
        if !scenarios.is_empty() {
            return Ok(scenarios);
        }
        let (of, _) = name.rsplit_once('/').unwrap_or((name, ""));
        if let Some(error) = self.missing_target(of) {
            return Err(error);
        }
        let known: Vec<&str> = self.scenarios.iter().map(|known| known.name.as_str()).collect();
        let near = schism_core::schedule::nearest_word(name, &known);
        let near = near.map(|near| format!(": did you mean `{PREFIX}{near}`?"));
        Err(CliError::new(format!(
            "unknown scenario `{}`{}\nTo see all scenarios: {}",
            name.escape_debug(),
            near.unwrap_or_default(),
            program.command("list scenarios")
        )))
    }

    /// Reads a user's scenario. It runs on `target`, or else on the one that the file names.
    fn read_scenario(
        &self,
        path: &str,
        args: &args::Check,
        program: &Program,
    ) -> Result<ScenarioRun<'_>, CliError> {
        let file = std::path::Path::new(path);
        let saved = schism_search::saved_failure::read(file)?;
        let Some(target) = args.scenario.on.as_deref().or(saved.target.as_deref().map(target_name))
        else {
            return Err(CliError::new(format!("{path} names no target; choose one with --on")));
        };
        // The command in a file is never started.
        let target = target.split(" -- ").next().unwrap_or(target);
        let (target, command) = with_saved_options(target, &args.node_command);
        let entry = self.find_with_command(target, &command, program)?;
        let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        // A command reads few files and ends soon, so the scenario stays until then.
        let scenario = Box::leak(Box::new(RegisteredScenario {
            name,
            target: target.to_owned(),
            text: saved.text,
        }));
        Ok(ScenarioRun { scenario, entry, name: scenario.full_name() })
    }
}

impl<'a> ScenarioRun<'a> {
    /// Runs the scenario, or its variations, and prints the result.
    pub(crate) fn run(
        &self,
        options: &Invocation<'_>,
        console: &mut Console<'_, '_>,
    ) -> Result<(CheckResult<'a>, Exit), CliError> {
        let args = options.args;
        let result = if args.scenario.vary {
            self.run_variations(console.is_verbose, options, console)
        } else {
            let target = &self.entry.target;
            console.warn(target.runs_warning(args.scenario.runs).as_slice());
            let runs = ReplayRuns::new(args.scenario.runs);
            let bar =
                ProgressBar::of_runs(console.is_terminal() && !target.repeats(), &self.name, &runs);
            let result =
                options.scenario(target, &runs).run_scenario(&self.name, &self.scenario.text);
            bar.finish();
            result.map(|result| {
                (report(result.checked.entries(), &result), self.scenario_result(result))
            })
        };
        match result {
            Ok((report, result)) => {
                // The expectations and measurements of a scenario that passed are its result.
                let report = match result.checked.verdict {
                    CheckVerdict::Pass if !args.scenario.vary => report.text(),
                    _ => console.abridge(&report, result.checked.verdict),
                };
                console.print(&report)?;
                let exit = Exit::of(result.checked.verdict, &options.stop);
                Ok((result, exit))
            }
            Err(error) => Ok(CheckResult::failed_to_run(&self.name, &error, console)),
        }
    }

    /// Returns the report and the result.
    fn run_variations(
        &self,
        verbose: bool,
        options: &Invocation<'_>,
        console: &mut Console<'_, '_>,
    ) -> Result<(Report, CheckResult<'a>), Error> {
        let target = self.entry.target.vary_scenario(&self.name, &self.scenario.text)?;
        let target = options.variations(&self.name, target, VARIATIONS);
        console.warn(&options.warnings(&target));
        let (mut checked, _) = search(&self.name, false, &target, console)?;
        checked.name.clone_from(&self.name);
        let kept = target.0.count_kept_expectations(checked.seed, checked.tally.cases);
        let short = !verbose && !checked.summary.is_empty();
        let mut report = if short { checked.summary_entries().clone() } else { checked.entries() };
        if let Some(kept) = kept.as_ref().filter(|kept| kept.expectations > 0)
            && checked.verdict != CheckVerdict::Fail
        {
            report.add_labelled(ReportTopic::Other("kept"), &describe_kept(kept), 6);
        }
        if !short {
            report.add_line(ReportTopic::Other("seed"), &checked.seed.to_string());
        }
        let scenario = ScenarioOutcome { name: &self.scenario.name, result: None, kept };
        Ok((report, CheckResult { scenario: Some(scenario), ..CheckResult::new(checked) }))
    }

    fn scenario_result(&self, result: ScenarioResult) -> CheckResult<'a> {
        let checked = result.checked.clone();
        let name = &self.scenario.name;
        let scenario = Some(ScenarioOutcome { name, result: Some(result), kept: None });
        CheckResult { scenario, ..CheckResult::new(checked) }
    }
}

fn assess(result: &ScenarioResult) -> Option<Assessment<'_>> {
    Assessment::of(&result.measures, result.checked.verdict)
}

/// Completes the report of a scenario. That of an experiment ends with its assessment.
fn report(mut start: Report, result: &ScenarioResult) -> Report {
    if let Some(assessment) = assess(result) {
        assessment.add_to(&mut start);
    }
    start
}

/// Describes which expectations the variations kept.
fn describe_kept(kept: &KeptExpectations) -> String {
    let others = kept.cases - kept.cases_with_all;
    let [with_all, cases, others] = [kept.cases_with_all, kept.cases, others].map(format_number);
    let always = match &kept.always[..] {
        [] => "nothing but the target's own properties".to_owned(),
        always => always.join("; "),
    };
    format!(
        "{with_all} of {cases} cases checked all {} expectations; the other {others} had \
         additional faults and checked only: {always}",
        kept.expectations
    )
}

/// The result of a scenario.
pub(crate) struct ScenarioOutcome<'a> {
    name: &'a str,
    /// `None` for variations.
    result: Option<ScenarioResult>,
    /// For variations: which expectations they kept.
    kept: Option<KeptExpectations>,
}

impl ScenarioOutcome<'_> {
    /// The course of the run; `None` for variations.
    pub(crate) fn profile(&self) -> Option<&RunProfile> {
        self.result.as_ref()?.measures.profile.as_deref()
    }

    /// Times are in microseconds of virtual time.
    pub(crate) fn json(&self) -> impl Serialize {
        let result = self.result.as_ref();
        let expectations = result.iter().flat_map(|result| &result.answers).map(|answer| {
            json_object! {
                step: answer.step + 1,
                at_us: answer.at.0,
                expected: &answer.expected,
                // Null if the result is unknown.
                held: answer.met,
                saw: &answer.observed,
                certain_us: answer.known_at.0,
            }
        });
        let kept = self.kept.as_ref().map(|kept| {
            json_object! {
                expectations: kept.expectations,
                cases: kept.cases,
                cases_with_all: kept.cases_with_all,
                always: &kept.always,
            }
        });
        let ok_per_second = result.and_then(|result| {
            let seconds = result.measures.time_us as f64 / 1e6;
            (seconds > 0.0).then(|| result.measures.operations[0] as f64 / seconds)
        });
        json_object! {
            scenario: self.name,
            expectations: expectations.collect::<Vec<_>>(),
            // Expectations whose event did not happen.
            never: result.map_or(&[][..], |result| &result.idle_expectations),
            // Steps that had no effect, each with its reason.
            idle: result.map_or(&[][..], |result| &result.idle_steps),
            ok_per_second: ok_per_second,
            measures: result.map(|result| measurements_json(&result.measures)),
            // Null if the scenario does not expect the baseline.
            experiment: result.and_then(assess).map(|assessment| assessment.json()),
            digest: result.map(|result| &result.digest).filter(|digest| !digest.is_empty()),
            kept: kept,
        }
    }
}

/// A scenario to run on a real network.
#[derive(Clone, Debug)]
pub struct LiveScenario {
    /// Name of the target, such as `foca` or `mutant:lease-read`.
    pub target: String,
    /// Name in reports, such as `scenario:foca/clean-partition`.
    pub name: String,
    /// Text of the schedule.
    pub text: String,
}

/// Options for runs on real networks.
#[derive(Clone, Debug)]
pub struct LiveOptions {
    /// Kind of sockets: `udp` or `tcp`.
    pub over: String,
    /// Speed relative to the scenario's times. At 2, nodes and faults run twice as fast.
    pub speed: f64,
    /// Number of scenarios that run at once; 0 for the number of cores.
    pub jobs: usize,
    /// Folder for recordings, or `None` to save nothing.
    pub save: Option<PathBuf>,
    /// Additional limits for metrics.
    pub limits: Vec<MetricLimit>,
    /// Whether to compare runs with the Raft model too.
    pub refines: bool,
    /// Ends the work early when asked; results so far are kept.
    pub stop: StopFlag,
}

/// The result of a scenario on a real network.
#[derive(Clone, PartialEq, Debug)]
pub struct LiveResult {
    /// The verdict, and the result of each expectation.
    pub scenario: ScenarioResult,
    /// Real time that the run took.
    pub duration: Duration,
    /// Longest delay that the machine caused: of a timer, or by a slow disk.
    pub longest_delay: Duration,
    /// With delays above this, a failure says nothing about the nodes.
    pub max_delay: Duration,
    /// Numbers of messages sent and received.
    pub messages: [u64; 2],
    /// Files that were written, each with its kind.
    pub files: Vec<(&'static str, PathBuf)>,
}

/// Runs scenarios on real networks. The callback gets the index and result of each as soon as it
/// ends.
pub(crate) type LiveRunner = dyn Fn(&[LiveScenario], &LiveOptions, &mut dyn FnMut(usize, Result<LiveResult, Error>))
    + Send
    + Sync;

/// The history's operations on registers, as JSON lines for `schism history` and other checkers,
/// and their number. `None` if there are none.
#[must_use]
pub fn registers_as_json_lines<S: Spec>(history: &History<S>) -> Option<(String, usize)> {
    let (history, _) = register_operations(history);
    let count = history.operations.len();
    (count > 0).then(|| (write_history(&history, WriteFormat::JsonLines, &|_| None), count))
}

/// Runs each scenario up to `rounds` times, and reports its last result: the first that is no pass.
fn repeat_live(
    runner: &LiveRunner,
    scenarios: &[LiveScenario],
    options: &LiveOptions,
    rounds: &ReplayRuns,
    report: &mut dyn FnMut(usize, Result<LiveResult, Error>),
) {
    let mut pending: Vec<usize> = (0..scenarios.len()).collect();
    while !pending.is_empty() && !options.stop.is_requested() {
        rounds.begin();
        let is_last = rounds.begun() >= rounds.wanted.unwrap_or(1);
        let places = std::mem::take(&mut pending);
        let batch: Vec<_> = places.iter().map(|place| scenarios[*place].clone()).collect();
        runner(&batch, options, &mut |index, result| match result {
            Ok(live) if !is_last && live.scenario.checked.verdict == CheckVerdict::Pass => {
                pending.push(places[index]);
            }
            result => report(places[index], result),
        });
    }
}

/// Runs all scenarios on real networks, and prints their results in order.
pub(crate) fn run_live<'a>(
    runner: &LiveRunner,
    runs: &[&ScenarioRun<'a>],
    options: &'a LiveOptions,
    rounds: Option<u32>,
    console: &mut Console<'_, '_>,
) -> Result<(Vec<CheckResult<'a>>, Exit), CliError> {
    let scenarios: Vec<LiveScenario> = runs
        .iter()
        .map(|run| LiveScenario {
            target: run.entry.name.clone(),
            name: run.name.clone(),
            text: run.scenario.text.clone(),
        })
        .collect();
    let mut finished: Vec<Option<Result<LiveResult, Error>>> = runs.iter().map(|_| None).collect();
    let (mut results, mut worst, mut failure) = (Vec::new(), Exit::Passed, None);
    let rounds = ReplayRuns::new(rounds);
    let bar = ProgressBar::of_runs(console.is_terminal(), "live", &rounds);
    let mut print = |index: usize, result| match bar
        .suspend(|| runs[index].finish_live(result, options, !results.is_empty(), console))
    {
        Ok((result, exit)) => {
            results.push(result);
            worst = worst.max(exit);
        }
        Err(error) => {
            failure.get_or_insert(error);
            options.stop.request();
        }
    };
    let mut next = 0;
    repeat_live(runner, &scenarios, options, &rounds, &mut |index, result| {
        finished[index] = Some(result);
        // Results arrive in any order, and are printed in the order of the command line.
        while let Some(result) = finished.get_mut(next).and_then(Option::take) {
            print(next, result);
            next += 1;
        }
    });
    // After a stop, these wait for a scenario that has no result.
    let waiting = finished.into_iter().enumerate();
    waiting.for_each(|(index, result)| result.into_iter().for_each(|result| print(index, result)));
    bar.finish();
    if results.len() < runs.len() {
        worst = worst.max(Exit::Interrupted);
    }
    failure.map_or(Ok((results, worst)), Err)
}

impl<'a> ScenarioRun<'a> {
    /// Prints the result of a live run, after an empty line if it is not the first.
    fn finish_live(
        &self,
        result: Result<LiveResult, Error>,
        options: &'a LiveOptions,
        separate: bool,
        console: &mut Console<'_, '_>,
    ) -> Result<(CheckResult<'a>, Exit), CliError> {
        match result {
            Ok(live) => {
                if separate {
                    console.print("")?;
                }
                console.print(&live.report(options))?;
                let exit = Exit::of(live.scenario.checked.verdict, &options.stop);
                let result = self.scenario_result(live.scenario.clone());
                Ok((CheckResult { live: Some((live, options)), ..result }, exit))
            }
            Err(error) => Ok(CheckResult::failed_to_run(&self.name, &error, console)),
        }
    }
}

impl LiveResult {
    /// The report of the scenario, with a few lines about the real run.
    fn report(&self, options: &LiveOptions) -> String {
        // The runner may have changed the text of the report.
        let start = Report::new(self.scenario.checked.report.trim_end());
        let mut text = report(start, &self.scenario).text();
        let speed = match options.speed {
            1.0 => String::new(),
            speed => format!(", all times divided by {speed}"),
        };
        let [sent, received] = self.messages;
        let sockets = options.over.to_uppercase();
        let ms = |time: Duration| time.as_micros().div_ceil(1_000);
        let seconds = self.duration.as_secs_f64();
        let live = format!(
            "over {sockets}, {seconds:.1} s{speed}; {sent} messages sent, {received} arrived"
        );
        let host = format!(
            "it delayed nodes by at most {} ms; above {} ms a result would be uncertain",
            ms(self.longest_delay),
            ms(self.max_delay)
        );
        for line in labelled("live", &live, 3).into_iter().chain(labelled("host", &host, 3)) {
            text.push('\n');
            text.push_str(&line);
        }
        for (kind, file) in &self.files {
            text.push_str(&format!("\n  {kind:<10}{}", file.display()));
        }
        text
    }

    pub(crate) fn json(&self, options: &LiveOptions) -> impl Serialize {
        let [sent, arrived] = self.messages;
        let files = self.files.iter().map(|(kind, file)| (*kind, file.display().to_string()));
        json_object! {
            over: &options.over,
            speed: options.speed,
            seconds: self.duration.as_secs_f64(),
            late_us: self.longest_delay.as_micros() as u64,
            stall_us: self.max_delay.as_micros() as u64,
            sent: sent,
            arrived: arrived,
            files: files.collect::<BTreeMap<_, _>>(),
        }
    }
}
