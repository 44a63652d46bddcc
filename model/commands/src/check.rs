//! `schism check`: searches targets for bugs one after the other, and runs scenarios.

use crate::Cli;
use crate::args;
use crate::assessment::ErrorBudget;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::html::HtmlOutput;
use crate::json::{
    JsonOutput, VERSION, counterexample_json, evidence_json, json_object, measurements_json,
    neighbours_json, replay_word,
};
use crate::openmetrics::OpenMetricsOutput;
use crate::output_file::OutputFile;
use crate::program::Program;
use crate::run_store::RunStore;
use crate::scenario::{self, LiveOptions, LiveResult, PREFIX, ScenarioOutcome, ScenarioRun};
use crate::target::{Entry, Target};
use crate::time::Task;
pub(crate) use invocation::Invocation;
use outputs::Outputs;
use schism::check::{CheckReport, CheckVerdict};
use schism::error::Error;
use schism::internal::Stopwatch;
use schism_core::campaign::Shard;
use schism_core::fault::FaultKind;
use schism_protocols::coverage_report;
use schism_protocols::raft::coverage::{Coverage, CoverageRow};
use schism_protocols::raft::{Bounds, Raft};
use schism_report::explain::{Report, ReportTopic, format_number};
use schism_search::counterexample::PathStats;
use schism_search::saved_failure::TimeKind;
use serde::{Serialize, Serializer};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

mod invocation;
mod outputs;
mod statistics;

pub(crate) fn check(
    cli: &Cli,
    args: &args::Check,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    // Reading the targets can take long, and a signal meanwhile must also lead to results.
    let mut options = Invocation::new(args, program, cli.stop_flag());
    let mut jobs = find_jobs(cli, args, program)?;
    divide_search(cli, &jobs, &mut options, console)?;
    // The folders of shards are the only way to join them.
    let store = RunStore::open(
        cli,
        "check",
        &args.outputs.store,
        !args.regressions.no_save || options.shard.is_some(),
    )?;
    options.presentation = store.presentation(console);
    let output = Outputs {
        json: JsonOutput::open(args.outputs.json.file(), console)?,
        html: HtmlOutput::open(args.outputs.html.file())?,
        junit: OutputFile::open(args.outputs.junit.file.as_deref())?,
        series: OpenMetricsOutput::open(args.scenario.openmetrics.as_deref())?,
        store,
    };
    if args.scenario.live.live {
        return run_live(cli, &jobs, options, output, console);
    }
    require_raft_targets(cli, args, &jobs)?;
    if !args.regressions.no_save {
        prepare_saving(&args.regressions.save, &jobs, console);
    }
    let trial_times = choose_times(&mut jobs, &options, console)?;
    let mut models = ReachableModels(Vec::new());
    let (mut results, mut worst) = (Vec::new(), Exit::Passed);
    for (index, job) in jobs.iter_mut().enumerate() {
        options.time_spent = trial_times[index];
        if index > 0 {
            console.print("")?;
        }
        let (mut result, exit) = match job {
            Job::Scenario(run) => run.run(&options, console)?,
            Job::Target(entry) => match search_or_fall_back(entry, &options, console)? {
                Ok((checked, printed)) => {
                    let coverage = checked.tally.coverage.as_ref().map(|covered| {
                        let bounds = args.paths.as_ref().map(std::slice::from_ref);
                        let bounds = bounds.or(entry.models()).unwrap_or_default();
                        Coverage::from_numbers(covered).table(&models.reachable(bounds))
                    });
                    let next = next_steps(&checked, &options);
                    let report = report(&checked, coverage.as_deref(), console.is_verbose, &next);
                    console.print(&unprinted_part(&checked, &report, &printed, console))?;
                    let exit = Exit::of(checked.verdict, &options.stop);
                    (CheckResult { coverage, ..CheckResult::new(checked) }, exit)
                }
                Err(error) => CheckResult::failed_to_run(&entry.name, &error, console),
            },
        };
        let others = match job {
            Job::Target(_) if args.keep_going => further_results(&mut result.checked, console)?,
            _ => Vec::new(),
        };
        let time = job.entry().target.time();
        for result in [result].into_iter().chain(others) {
            results.push(output.complete(CheckResult { time, ..result }, args, console)?);
        }
        worst = worst.max(exit);
        if options.stop.is_requested() {
            // The remaining targets have no result.
            break;
        }
    }
    output.write(&results, jobs.len(), console)?;
    Ok(worst)
}

/// The rest of a report whose start is `printed` already. Tables that the user asked for are not abridged.
fn unprinted_part(
    checked: &CheckReport,
    report: &Report,
    printed: &str,
    console: &Console<'_, '_>,
) -> String {
    let has_tables = checked.tally.measures.is_some() || checked.tally.coverage.is_some();
    let text = report.text();
    match text.strip_prefix(printed).filter(|_| !printed.is_empty()) {
        Some(rest) => rest.trim_start_matches('\n').to_owned(),
        None if has_tables && checked.verdict == CheckVerdict::Pass => text,
        None => console.abridge(report, checked.verdict),
    }
}

/// Chooses the kind of time for each job, and returns how long its trials took.
fn choose_times(
    jobs: &mut [Job<'_>],
    options: &Invocation<'_>,
    console: &mut Console<'_, '_>,
) -> Result<Vec<std::time::Duration>, CliError> {
    let mut trial_times = Vec::new();
    for job in jobs {
        let clock = Stopwatch::start();
        job.choose_time(options, console)?;
        trial_times.push(clock.elapsed());
    }
    Ok(trial_times)
}

/// Searches a target. If its setup turns out not to repeat, the time is chosen again, and the search starts over.
fn search_or_fall_back(
    entry: &mut &Entry,
    options: &Invocation<'_>,
    console: &mut Console<'_, '_>,
) -> Result<Result<(CheckReport, String), Error>, CliError> {
    let target = options.search(entry, &entry.target);
    console.warn(&options.warnings(&target));
    let result = search(&entry.name, entry.is_system, &target, console);
    if !target.fails_trial() {
        return Ok(result);
    }
    let task = Task::new(options.args.node_command.time, &options.args.limits.within);
    *entry = entry.in_time(&Task { search: Some(options), ..task }, console)?;
    Ok(search(&entry.name, entry.is_system, &options.search(entry, &entry.target), console))
}

/// Creates the folder of saved failures, and warns of those that no check replays.
fn prepare_saving(save: &Path, jobs: &[Job<'_>], console: &mut Console<'_, '_>) {
    if save.as_os_str() != args::DEFAULT_SAVE {
        // A program that lists the folder around it must not see it appear between two runs. Saving reports errors.
        let _ = std::fs::create_dir_all(save);
    }
    let mut orphans = BTreeMap::new();
    for job in jobs {
        for (file, message) in schism_search::saved_failure::orphans_near(&job.entry().name, save) {
            orphans.entry(file).or_insert(message);
        }
    }
    console.warn(&Vec::from_iter(orphans.into_values()));
}

/// Sets the shard and the corpus, from the options or the environment.
fn divide_search(
    cli: &Cli,
    jobs: &[Job<'_>],
    options: &mut Invocation<'_>,
    console: &mut Console<'_, '_>,
) -> Result<(), CliError> {
    let args = options.args;
    let from_variable = |text: String| {
        let context = format!("SCHISM_SHARD={}", text.escape_debug());
        text.parse().map_err(|error: Error| error.with_context(context))
    };
    let variable = cli.variable("SCHISM_SHARD").filter(|_| args.shard.is_none());
    options.shard = args.shard.or(variable.map(from_variable).transpose()?);
    let has_scenario = jobs.iter().any(|job| matches!(job, Job::Scenario(_)));
    if options.shard.is_some() && has_scenario && !args.scenario.vary {
        return Err(CliError::new(
            "only a search has shards, and a scenario runs once; --vary searches near it",
        ));
    }
    options.corpus =
        args.corpus.clone().or_else(|| cli.variable("SCHISM_CORPUS").map(PathBuf::from));
    if let Some(folder) = options.corpus.as_ref().filter(|folder| !folder.is_dir()) {
        console.warn(&[format!("there is no corpus in {} yet", folder.display())]);
    }
    Ok(())
}

/// Suggests what to do after a pass: a search that is ten times as long, by the limit that ended this one.
fn next_steps(checked: &CheckReport, options: &Invocation<'_>) -> String {
    let tally = &checked.tally;
    let cases = tally.cases * u64::from(options.shard.map_or(1, Shard::count));
    let seconds = |time: Duration| format!("--seconds {}", (time.as_secs_f64() * 10.0).ceil());
    let longer = match (options.args.cases, options.args.seconds) {
        _ if options.args.paths.is_some() => return "--verbose prints the full report".to_owned(),
        (None, Some(time)) => seconds(time),
        (Some(limit), Some(time)) => {
            format!("--cases {} {}", limit.saturating_mul(10), seconds(time))
        }
        (limit, None) => format!("--cases {}", limit.unwrap_or(cases).saturating_mul(10)),
    };
    format!("{longer} searches longer, --verbose prints the full report")
}

/// A target or scenario that the command line names.
enum Job<'a> {
    Target(&'a Entry),
    Scenario(ScenarioRun<'a>),
}

impl Job<'_> {
    fn entry(&self) -> &Entry {
        match self {
            Job::Target(entry) => entry,
            Job::Scenario(run) => run.entry,
        }
    }

    fn choose_time(
        &mut self,
        options: &Invocation<'_>,
        console: &mut Console<'_, '_>,
    ) -> Result<(), CliError> {
        let (entry, saved) = match self {
            Job::Target(entry) => (entry, None),
            Job::Scenario(ScenarioRun { entry, scenario, .. }) => {
                (entry, Some(schism_search::saved_failure::SavedFailure::parse(&scenario.text)))
            }
        };
        let args = options.args;
        let task = Task {
            saved: saved.as_ref(),
            search: saved.is_none().then_some(options),
            measures: args.further.measure || args.scenario.openmetrics.is_some(),
            counts_runs: args.scenario.runs.is_some(),
            ..Task::new(args.node_command.time, &args.limits.within)
        };
        *entry = entry.in_time(&task, console)?;
        Ok(())
    }
}

/// Finds what the names on the command line stand for, in their order.
fn find_jobs<'a>(
    cli: &'a Cli,
    args: &args::Check,
    program: &Program,
) -> Result<Vec<Job<'a>>, CliError> {
    let mut jobs = Vec::new();
    for name in &args.targets {
        if name.starts_with(PREFIX) || scenario::is_schedule_file(name) {
            let runs = cli.find_scenarios(name, args, program)?;
            jobs.extend(runs.into_iter().map(Job::Scenario));
        } else if args.scenario.runs.is_some() {
            return Err(CliError::new(
                "--runs is for scenarios; --cases sets the runs of a search",
            ));
        } else if args.scenario.vary || args.scenario.on.is_some() {
            let option = if args.scenario.vary { "--vary" } else { "--on" };
            return Err(CliError::new(format!("{option} is for scenarios, such as {PREFIX}all")));
        } else {
            jobs.push(Job::Target(cli.find_with_command(name, &args.node_command, program)?));
        }
    }
    if args.scenario.openmetrics.is_some() && !matches!(jobs[..], [Job::Scenario(_)]) {
        return Err(CliError::new(
            "--openmetrics exports one run: name one scenario, or use `replay`",
        ));
    }
    Ok(jobs)
}

/// Searches a target for bugs, with a progress bar on terminals. If `is_system` is set, it also prints progress lines.
///
/// A search that keeps going prints each report when it is ready, so this also returns the printed part of the first.
pub(crate) fn search(
    name: &str,
    is_system: bool,
    target: &Target,
    console: &mut Console<'_, '_>,
) -> Result<(CheckReport, String), Error> {
    let settings = &target.0.settings;
    let time = settings.effort.time.map(|time| time.saturating_sub(settings.invocation.time_spent));
    let bar = ProgressBar::new(console.is_terminal(), name, target.max_cases(), time);
    let bar = if is_system { bar.with_lines("search") } else { bar };
    let (console, mut first) = (RefCell::new(console), None);
    let announce = &mut |line: &str| {
        if !settings.invocation.keeps_going {
            bar.finish();
        }
        bar.suspend(|| console.borrow_mut().print_note(line));
    };
    let on_report = &mut |checked: &CheckReport| {
        let report = checked.entries();
        first.get_or_insert_with(|| report.text());
        let text = console.borrow().abridge(&report, checked.verdict);
        // Ignore write errors: printing the end of the result reports them.
        let _ = bar.suspend(|| console.borrow_mut().print(&format!("{text}\n")));
    };
    let progress = &mut |done| {
        bar.set_limit(settings.invocation.planned_cases.load(Ordering::Relaxed));
        bar.set_count(done);
    };
    let checked = target.check(progress, announce, on_report);
    bar.finish();
    Ok((checked?, first.unwrap_or_default()))
}

/// Prints the table of all failures, and returns the results after the `first` one.
fn further_results<'a>(
    first: &mut CheckReport,
    console: &mut Console<'_, '_>,
) -> Result<Vec<CheckResult<'a>>, CliError> {
    let (reports, cases) = first.take_further_reports();
    if let Some(table) = statistics::failure_table(first, cases) {
        console.print(&format!("\n{table}"))?;
    }
    let result = |checked| CheckResult { is_continuation: true, ..CheckResult::new(checked) };
    Ok(reports.into_iter().map(result).collect())
}

/// Folder for the recordings of live runs.
const LIVE_FOLDER: &str = "target/schism/live";

/// Runs scenarios on real networks.
fn run_live(
    cli: &Cli,
    jobs: &[Job<'_>],
    Invocation { args, stop, .. }: Invocation<'_>,
    output: Outputs,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    if args.node_command.time.wanted == Some(TimeKind::Virtual) {
        return Err(CliError::new("--live runs in real time; leave out --time virtual"));
    }
    let mut runs = Vec::new();
    for job in jobs {
        match job {
            Job::Scenario(run) => runs.push(run),
            Job::Target(entry) => {
                let text = format!("--live is for scenarios, such as {PREFIX}all");
                return Err(CliError::new(format!("{text}; {} is not one", entry.name)));
            }
        }
    }
    let Some(runner) = &cli.live_runner else {
        return Err(CliError::new("this command cannot run its targets on real sockets"));
    };
    let live = LiveOptions {
        over: args.scenario.live.over.clone(),
        speed: args.scenario.live.speed,
        jobs: args.jobs.unwrap_or_default() as usize,
        save: (!args.regressions.no_save).then(|| PathBuf::from(LIVE_FOLDER)),
        limits: args.limits.within.clone(),
        refines: args.limits.refines.is_some(),
        stop,
    };
    let (results, exit) = scenario::run_live(&**runner, &runs, &live, args.scenario.runs, console)?;
    let results = results.into_iter().map(|result| CheckResult { time: TimeKind::Real, ..result });
    let results = results.map(|result| output.complete(result, args, console));
    let results: Vec<CheckResult<'_>> = results.collect::<Result<_, _>>()?;
    output.write(&results, jobs.len(), console)?;
    Ok(exit)
}

/// Returns an error if `--coverage` or `--paths` is used with a target that no Raft model
/// describes.
fn require_raft_targets(cli: &Cli, args: &args::Check, jobs: &[Job<'_>]) -> Result<(), CliError> {
    let option = match (args.paths.is_some(), args.further.coverage) {
        (true, _) => "--paths",
        (_, true) => "--coverage",
        _ => return Ok(()),
    };
    let other = jobs.iter().find_map(|job| match job {
        Job::Target(entry) if entry.models().is_none() => Some(entry),
        _ => None,
    });
    let Some(entry) = other else { return Ok(()) };
    let healthy = cli.entries.iter().filter(|entry| entry.is_healthy());
    let suitable = healthy.filter(|entry| entry.models().is_some());
    let suitable: Vec<&str> = suitable.map(|entry| entry.name.as_str()).collect();
    let hint = match &suitable[..] {
        [] => "no target here does".to_owned(),
        names => format!("targets that do: {} and their mutants", names.join(", ")),
    };
    Err(CliError::new(format!(
        "{option} needs a target that reports the steps of the Raft protocol; {} does not\n{hint}",
        entry.name
    )))
}

/// The reachable part of each model. Computing it takes a while, and several targets can share a
/// model.
struct ReachableModels(Vec<(Bounds, Coverage)>);

impl ReachableModels {
    /// Everything that is reachable in at least one of the models.
    fn reachable(&mut self, models: &[Bounds]) -> Coverage {
        let mut reachable = Coverage::default();
        for bounds in models {
            let known = self.0.iter().position(|(other, _)| other == bounds);
            let index = known.unwrap_or_else(|| {
                self.0.push((*bounds, Coverage::reachable(&Raft::with_bounds(*bounds))));
                self.0.len() - 1
            });
            reachable.add(&self.0[index].1);
        }
        reachable
    }
}

/// The report of a search, with the coverage table if there is one. If the search passed, this is a
/// summary with the `next` steps, unless `verbose` is set.
fn report(
    checked: &CheckReport,
    coverage: Option<&[CoverageRow]>,
    verbose: bool,
    next: &str,
) -> Report {
    let is_summary = !verbose && !checked.summary.is_empty();
    let mut report = if is_summary { checked.summary_entries().clone() } else { checked.entries() };
    if let Some(rows) = coverage {
        report.add_text(ReportTopic::Text, coverage_report(rows).trim_end());
    }
    if is_summary {
        statistics::add_corpus(&mut report, checked);
        report.add_line(ReportTopic::Next, next);
        return report;
    }
    if checked.verdict == CheckVerdict::Pass {
        let unit = if checked.tally.paths.is_some() { "paths" } else { "cases" };
        let rate = match cases_per_second(checked) {
            rate @ ..10.0 => format!("{rate:.2}"),
            rate => format_number(rate as u64),
        };
        report.add_line(ReportTopic::Other("speed"), &format!("{rate} {unit} a second"));
    }
    if checked.tally.paths.is_none() {
        report.add_line(ReportTopic::Other("seed"), &checked.seed.to_string());
    }
    statistics::add_corpus(&mut report, checked);
    if let Some(table) = statistics::episode_table(checked).filter(|_| verbose) {
        report.add_blank_line();
        report.add_text(ReportTopic::Text, &table);
    }
    report
}

/// Cases per second; 0 if no time passed.
fn cases_per_second(checked: &CheckReport) -> f64 {
    let seconds = checked.tally.elapsed.as_secs_f64();
    if seconds > 0.0 { checked.tally.cases as f64 / seconds } else { 0.0 }
}

/// The result for one target or scenario, for JSON.
pub(crate) struct CheckResult<'a> {
    pub checked: CheckReport,
    pub time: TimeKind,
    /// How much of the Raft model the runs covered.
    pub coverage: Option<Vec<CoverageRow>>,
    pub scenario: Option<ScenarioOutcome<'a>>,
    /// The run on a real network.
    pub live: Option<(LiveResult, &'a LiveOptions)>,
    pub error_budget: Option<ErrorBudget>,
    pub error: Option<String>,
    /// Whether `--keep-going` found it after another result of the same target.
    pub is_continuation: bool,
}

impl CheckResult<'_> {
    pub(crate) fn new<'a>(checked: CheckReport) -> CheckResult<'a> {
        CheckResult {
            checked,
            time: TimeKind::Virtual,
            coverage: None,
            scenario: None,
            live: None,
            error_budget: None,
            error: None,
            is_continuation: false,
        }
    }

    /// Prints the error of a target that could not be checked.
    pub(crate) fn failed_to_run<'a>(
        name: &str,
        error: &Error,
        console: &mut Console<'_, '_>,
    ) -> (CheckResult<'a>, Exit) {
        let exit = console.print_error(&error.clone().with_context(name).into());
        let mut result = CheckResult::new(CheckReport::new(name));
        result.checked.report = format!("{name}: cannot be checked: {error}");
        (CheckResult { error: Some(error.to_string()), ..result }, exit)
    }
}

impl Serialize for CheckResult<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let CheckResult { checked, time, coverage, scenario, live, error_budget, error, .. } = self;
        let tally = &checked.tally;
        let [ok, refused, unknown] = tally.operations;
        let faults = FaultKind::ALL.iter().map(|kind| kind.word()).zip(tally.injected.faults);
        let saved = checked.replayed.iter().map(|(file, replayed)| {
            let neighbours = checked.neighbours().iter().find(|(path, _)| path == file);
            json_object! {
                file: file.display().to_string(),
                replay: replay_word(replayed),
                neighbours: neighbours.map(|(_, it)| neighbours_json(it)),
            }
        });
        let object = json_object! {
                    version: VERSION,
                    target: &checked.name,
                    time: time.word(),
                    verdict: checked.verdict.word(),
                    property: &checked.property,
                    clause: &checked.clause,
                    cause: checked.cause(),
                    detail: checked.detail(),
                    service: checked.service(),
                    group: checked.group(),
                    cases: tally.cases,
                    cases_per_second: cases_per_second(checked),
                    seconds: tally.elapsed.as_secs_f64(),
                    seed: checked.seed,
                    nodes: checked.nodes,
                    vacuous: !checked.vacuous.is_empty(),
                    vacuous_because: &checked.vacuous,
                    reached: tally.reached.iter().cloned().collect::<BTreeMap<_, _>>(),
                    faults_took_hold: tally.effective_faults(),
                    faults: faults.filter(|(_, count)| *count > 0).collect::<BTreeMap<_, _>>(),
                    operations: json_object! { ok: ok, refused: refused, unknown: unknown },
                    evidence: evidence_json(&tally.evidence),
                    account: crate::json::account_json(tally.account()),
                    small_cases: crate::json::SmallCases::of(tally.account()),
                    also_broken: crate::json::failures_json(checked.also_broken()),
                    harm: crate::json::harm_json(checked),
                    warnings: crate::json::warnings_json(checked),
                    cases_unknown: tally.unknown,
                    failures: statistics::failures_json(checked),
                    episodes: statistics::episodes_json(checked),
                    control: crate::json::control_json(tally.account()),
                    sabotage: sabotage_json(checked),
                    measures: tally.measures.as_deref().map(measurements_json),
                    coverage: coverage.as_ref().map(|rows| {
                        rows.iter().map(coverage_json).collect::<Vec<_>>()
                    }),
                    code: tally.behaviours.code.as_ref().map(code_json),
                    libraries: libraries_json(&tally.behaviours.libraries),
                    paths: tally.paths.as_deref().map(paths_json),
                    saved: saved.collect::<Vec<_>>(),
                    counterexample: checked.counterexample.as_ref().map(counterexample_json),
                    scenario: scenario.as_ref().map(ScenarioOutcome::json),
                    live: live.as_ref().map(|(live, options)| live.json(options)),
                    error_budget: error_budget,
        error: error,
                };
        object.serialize(serializer)
    }
}

fn sabotage_json(checked: &CheckReport) -> Vec<impl Serialize> {
    let results = checked.tally.sabotage.iter().map(|result| {
        json_object! {
            sabotage: result.sabotage.description(),
            breaks_a_promise: result.affects_claim,
            noticed: result.first_failing_case.is_some(),
            unnoticed: result.is_unnoticed(),
            nothing_to_break: result.is_not_applicable(),
            case: result.first_failing_case,
            cases: result.tried,
        }
    });
    results.collect()
}

fn libraries_json(libraries: &[schism_recording::behaviour::CodeReach]) -> Option<impl Serialize> {
    (!libraries.is_empty()).then(|| libraries.iter().map(code_json).collect::<Vec<_>>())
}

fn code_json(code: &schism_recording::behaviour::CodeReach) -> impl Serialize {
    let areas = code.areas.iter().map(|area| {
        json_object! { name: area.name.clone(), functions: area.functions, reached: area.reached }
    });
    json_object! {
        program: code.program.clone(),
        functions: code.functions(),
        reached: code.reached(),
        last_growth: code.last_growth,
        notices_probes: code.notices_probes,
        areas: areas.collect::<Vec<_>>(),
    }
}

fn coverage_json(row: &CoverageRow) -> impl Serialize {
    json_object! {
        step: row.cause.map_or("all", |cause| cause.description()),
        states: row.states.0,
        states_reachable: row.states.1,
        edges: row.edges.0,
        edges_reachable: row.edges.1,
        edges_beyond: row.outside_search,
    }
}

fn paths_json(paths: &PathStats) -> impl Serialize {
    let stopped = paths.stops.iter().map(|stop| {
        json_object! {
            why: stop.reason,
            paths: stop.paths,
            // The first of these paths and the step where it stopped, both counted from 1.
            first_path: stop.first.0,
            first_step: stop.first.1,
            // The model's step that the nodes did not follow.
            step: &stop.step,
        }
    });
    json_object! {
        planned: paths.planned,
        followed: paths.followed,
        exactly: paths.followed_exactly,
        steps: paths.steps,
        steps_taken: paths.steps_taken,
        edges: paths.edges,
        edges_taken: paths.edges_taken,
        stopped: stopped.collect::<Vec<_>>(),
    }
}
