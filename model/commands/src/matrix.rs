//! `schism matrix`: what each kind of fault costs each target, and which promises the target keeps
//! meanwhile.
//!
//! Every run is judged by each property alone, and a failure does not end a row. So a table always
//! has all figures, and one broken promise does not hide another.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::generated_page::GeneratedPage;
use crate::html::HtmlOutput;
use crate::json::{JsonOutput, VERSION, json_object};
use crate::junit::{self, TestCase};
use crate::output_file::OutputFile;
use crate::program::Program;
use crate::run_store::RunStore;
use crate::target::{CaseRunner, Entry, RunSource};
use crate::time::Task;
use conclusions::Conclusions;
use rows::{GROUPS, PlannedRow, measured};
use schism::check::{CheckReport, CheckVerdict};
use schism::error::Error;
use schism::evidence::Evidence;
use schism::internal::{ConstantFault, Evaluation, LOAD_DURATION, PropertyTally, Stopwatch};
use schism::time::micros;
use schism_core::campaign;
use schism_core::campaign::{CaseTimeout, Effort, StopFlag, StuckIn};
use schism_core::fault::FaultKind;
use schism_properties::experiment::Experiment;
use schism_properties::measurements::{Measurements, share};
use schism_report::explain::format_count;
use schism_report::html_report::Article;
use std::collections::BTreeMap;
use std::time::Duration;

mod compare;
mod conclusions;
mod result;
mod rows;
mod score;
pub(crate) mod tables;

pub use result::{
    ExperimentPhases, Figures, Matrix, MatrixGroup, MatrixRow, MatrixTarget, PromiseResult,
    PromiseVerdict, Score, Sweep, SweepPoint, Weights,
};
pub(crate) use score::recovery_score;

pub(crate) fn matrix(
    cli: &Cli,
    args: &args::Matrix,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    rows::check_selection(cli, args)?;
    let entries = find_entries(cli, args, program, console)?;
    let old = args.compare.iter().map(|path| compare::read(path, args));
    let old: Vec<Matrix> = old.collect::<Result<_, _>>()?;
    let page = args.markdown.as_deref().map(|path| GeneratedPage::open(path, "matrix"));
    let page = page.transpose()?;
    let json = JsonOutput::open(args.json.file(), console)?;
    let html = HtmlOutput::open(args.html.file())?;
    let junit = OutputFile::open(args.junit.file.as_deref())?;
    let store = RunStore::open(cli, "matrix", &args.store, true)?;
    let clock = Stopwatch::start();
    let stop = cli.stop_flag();
    let is_sweep = !args.sweep.is_empty() || args.clients.is_some();
    let mut conclusions = Vec::new();
    let (targets, evidence) = if is_sweep {
        run_sweeps(&entries, args, &stop, console)?
    } else {
        run_rows(cli, &entries, args, program, &stop, console, &mut conclusions)?
    };
    let matrix = Matrix {
        version: VERSION,
        seed: args.seed,
        runs: args.cases,
        groups: if is_sweep { Vec::new() } else { count_groups(&targets, args) },
        targets,
        stopped: stop.is_requested(),
        seconds: clock.elapsed().as_secs_f64(),
    };
    let report = tables::text(&matrix, &conclusions);
    console.print(&report)?;
    console.print(&format!("  evidence  {evidence}"))?;
    let mut exit = matrix.exit();
    if let Some(reason) = matrix
        .promises()
        .filter(|promise| promise.verdict == PromiseVerdict::Unknown)
        .find_map(|promise| Some(format!("{}: {}", promise.case, promise.reason.as_ref()?)))
        .or_else(|| evidence.shortfall().filter(|_| is_sweep && !matrix.stopped))
    {
        console.print(&format!("  unknown   {reason}"))?;
        exit = exit.max(Exit::Inconclusive);
    }
    let trend = compare::trends(&old, &matrix);
    exit = exit.max(compare::report(&old, &matrix, &trend, args, console)?);
    if let Some(page) = page {
        page.write(&tables::markdown(&matrix))?;
    }
    let object = json_object! {
        #[serde(flatten)]
        matrix: &matrix,
        time: entries.iter().map(|it| (&it.name, it.target.time().word())).collect::<BTreeMap<_, _>>(),
        conclusions: conclusions,
        trend: trend,
    };
    json.write(&object, console);
    junit.write(|| junit::document("schism matrix", &test_cases(&matrix, exit, &report)), console);
    let article = Article { verdict: exit.verdict().past_word(), ..article(&matrix, report) };
    let mut checked = CheckReport::new("matrix");
    checked.verdict = exit.verdict();
    store.write((&checked, &article), &object, &[], console)?;
    html.write("schism matrix", [article], console);
    Ok(exit)
}

/// The targets of the command line, each once.
fn find_entries<'a>(
    cli: &'a Cli,
    args: &args::Matrix,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Vec<&'a Entry>, CliError> {
    let mut entries: Vec<&Entry> = Vec::new();
    for name in &args.targets {
        let entry = cli.find(name, program)?;
        if !entries.iter().any(|other| other.name == entry.name) {
            let task = Task::new(args.time, &args.limits.within);
            entries.push(entry.in_time(&Task { measures: true, ..task }, console)?);
        }
    }
    Ok(entries)
}

/// A test case for each promise of each row. The last one has the verdict on the whole table, which also
/// depends on `--compare` and on rows without evidence.
fn test_cases(matrix: &Matrix, exit: Exit, report: &str) -> Vec<TestCase> {
    let mut cases = Vec::new();
    for target in &matrix.targets {
        let rows = target.rows.iter().map(|row| (&row.promises, row.command.as_str()));
        let points = target.sweeps.iter().flat_map(|sweep| &sweep.points);
        for (promises, command) in rows.chain(points.map(|point| (&point.promises, ""))) {
            cases.extend(promises.iter().map(|promise| TestCase {
                target: target.target.clone(),
                name: promise.case.clone(),
                seconds: 0.0,
                verdict: match promise.verdict {
                    PromiseVerdict::Pass => CheckVerdict::Pass,
                    PromiseVerdict::Fail => CheckVerdict::Fail,
                    PromiseVerdict::Unknown => CheckVerdict::Unknown,
                },
                message: promise.reason.clone().unwrap_or_default(),
                details: command.to_owned(),
            }));
        }
    }
    cases.push(TestCase {
        target: "matrix".to_owned(),
        name: "the whole table".to_owned(),
        seconds: matrix.seconds,
        verdict: exit.verdict(),
        message: format!("the command ended with {}", exit.code()),
        details: report.to_owned(),
    });
    cases
}

/// The result for a page.
fn article(matrix: &Matrix, report: String) -> Article {
    let rows = || matrix.targets.iter().flat_map(|target| &target.rows);
    let promises = || rows().flat_map(|row| &row.promises);
    let broken = promises().filter(|promise| promise.verdict == PromiseVerdict::Fail).count();
    let sweeps: usize = matrix.targets.iter().map(|target| target.sweeps.len()).sum();
    let headline = match broken {
        _ if sweeps > 0 => format_count(sweeps as u64, "curve"),
        0 if matrix.exit() != Exit::Passed => "no verdict".to_owned(),
        0 => format!("{}, all properties kept", format_count(rows().count() as u64, "row")),
        _ => format!("{broken} of {} failed", format_count(promises().count() as u64, "case")),
    };
    let names: Vec<&str> = matrix.targets.iter().map(|target| target.target.as_str()).collect();
    Article {
        name: names.join(", "),
        headline,
        data: serde_json::json!({ "matrix": matrix }).to_string(),
        report,
        ..Article::default()
    }
}

/// Runs all rows of all targets.
fn run_rows(
    cli: &Cli,
    entries: &[&Entry],
    args: &args::Matrix,
    program: &Program,
    stop: &StopFlag,
    console: &Console<'_, '_>,
    conclusions: &mut Vec<Conclusions>,
) -> Result<(Vec<MatrixTarget>, Evidence), CliError> {
    let mut plans: Vec<Vec<PlannedRow<'_>>> = Vec::new();
    for entry in entries {
        plans.push(rows::plan_rows(cli, entry, args, program)?);
    }
    let rows: Vec<PlannedRow<'_>> = plans.into_iter().flatten().collect();
    let mut runners: Vec<(CaseRunner, u64)> = Vec::new();
    let mut labels = Vec::new();
    for PlannedRow { entry, name, sentence, group, is_scenario, runs, run, command } in rows {
        runners.push((run, runs));
        labels.push((entry, name, sentence, group, is_scenario, command));
    }
    let evaluations = run_all(runners, args, stop, console)?;
    let mut evidence = Evidence::default();
    let mut targets: Vec<MatrixTarget> = entries.iter().map(|entry| empty_target(entry)).collect();
    let rows = labels.into_iter().zip(&evaluations);
    // The first row of each target is the one without faults.
    let mut usual = &Measurements::default();
    for ((entry, name, sentence, group, scenario, command), evaluation) in rows {
        let Some(target) = targets.iter_mut().find(|target| target.target == entry.name) else {
            continue;
        };
        if target.rows.is_empty() {
            usual = &evaluation.measures;
        }
        if evaluation.runs == 0 {
            // Ctrl-C came first.
            continue;
        }
        let mut promises = promise_results(&format!("{}/{name}", entry.name), evaluation);
        evidence.merge(&evaluation.measures.evidence);
        // The engine has applied the rule for scenarios to their single run.
        if let Some(reason) = evaluation.measures.evidence.shortfall().filter(|_| !scenario) {
            for promise in promises.iter_mut().filter(|p| p.verdict == PromiseVerdict::Pass) {
                (promise.verdict, promise.reason) = (PromiseVerdict::Unknown, Some(reason.clone()));
            }
        }
        let kept = promises.iter().all(|promise| promise.verdict == PromiseVerdict::Pass);
        let row = MatrixRow {
            name,
            sentence,
            group: group.to_owned(),
            scenario,
            runs: evaluation.runs,
            faults: evaluation.faults,
            figures: figures(&evaluation.measures, usual.latency.percentile(99.0)),
            experiment: evaluation.experiment.as_ref().map(|phases| describe_phases(phases, kept)),
            promises,
            command,
        };
        let measures = [usual, &evaluation.measures];
        conclusions.push(Conclusions::new(&entry.name, &row, measures, &args.limits.within));
        target.rows.push(row);
    }
    if let Some(weights) = args.score {
        for target in &mut targets {
            target.score = score::score(target, weights);
        }
    }
    Ok((targets, evidence))
}

fn empty_target(entry: &Entry) -> MatrixTarget {
    let claim = entry.target.claim();
    let not_claimed = FaultKind::ALL.into_iter().filter(|kind| !claim.includes(*kind));
    // Every system can have disturbances of its own, so it is no gap that most have none.
    let not_claimed = not_claimed.filter(|kind| *kind != FaultKind::Disturbances);
    MatrixTarget {
        target: entry.name.clone(),
        sentence: entry.description.clone(),
        rows: Vec::new(),
        not_claimed: not_claimed.map(|kind| kind.word().to_owned()).collect(),
        score: None,
        sweeps: Vec::new(),
    }
}

/// Runs one steady load for each point of each curve.
fn run_sweeps(
    entries: &[&Entry],
    args: &args::Matrix,
    stop: &StopFlag,
    console: &Console<'_, '_>,
) -> Result<(Vec<MatrixTarget>, Evidence), CliError> {
    type Point = (String, u32, Option<ConstantFault>);
    let mut curves: Vec<(&str, Vec<Point>)> = Vec::new();
    for sweep in &args.sweep {
        let points = sweep.points.iter().cloned();
        let points = points.map(|(value, fault)| (value, SWEEP_CLIENTS, fault)).collect();
        curves.push((sweep.kind.word(), points));
    }
    if let Some(range) = &args.clients {
        let points = client_counts(*range.start(), *range.end()).into_iter();
        curves.push(("clients", points.map(|count| (count.to_string(), count, None)).collect()));
    }
    let mut runners: Vec<(CaseRunner, u64)> = Vec::new();
    for entry in entries {
        for (_, clients, fault) in curves.iter().flat_map(|(_, points)| points) {
            let source = RunSource::SteadyLoad(*clients, *fault);
            let prepared = measured(entry, args, None).prepare_runs(&source);
            let prepared = prepared.map_err(|error| error.with_context(&entry.name))?;
            runners.push((prepared.run, 1));
        }
    }
    let mut evaluations = run_all(runners, args, stop, console)?.into_iter();
    let mut evidence = Evidence::default();
    let mut targets = Vec::new();
    for entry in entries {
        let mut target = empty_target(entry);
        for (name, points) in &curves {
            let mut sweep = Sweep { name: (*name).to_owned(), points: Vec::new() };
            let mut fast = None;
            for ((value, ..), evaluation) in points.iter().zip(&mut evaluations) {
                if evaluation.runs == 0 {
                    continue;
                }
                let measures = &evaluation.measures;
                evidence.merge(&measures.evidence);
                let fast = *fast.get_or_insert_with(|| measures.latency.percentile(99.0));
                // The rest of the run has no load.
                let ok_per_second = measures.operations[0] as f64 / LOAD_DURATION.as_secs_f64();
                sweep.points.push(SweepPoint {
                    value: value.clone(),
                    figures: Figures { ok_per_second, ..figures(measures, fast) },
                    promises: promise_results(
                        &format!("{}/{name}={value}", entry.name),
                        &evaluation,
                    ),
                });
            }
            target.sweeps.push(sweep);
        }
        targets.push(target);
    }
    Ok((targets, evidence))
}

/// Number of clients of a curve over the strength of a fault.
const SWEEP_CLIENTS: u32 = 3;

/// Both ends of the range, and the numbers 1, 2, 5, 10, 20, 50 and so on between them.
fn client_counts(least: u32, most: u32) -> Vec<u32> {
    let series = (0..).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u32.pow(power)));
    let between = series.take_while(|count| *count < most).filter(|count| *count > least);
    let mut counts = vec![least];
    counts.extend(between);
    if most > least {
        counts.push(most);
    }
    counts
}

/// Runs all cases of all rows on the worker threads. The result does not depend on their number.
fn run_all(
    runners: Vec<(CaseRunner, u64)>,
    args: &args::Matrix,
    stop: &StopFlag,
    console: &Console<'_, '_>,
) -> Result<Vec<Evaluation>, CliError> {
    // Rows with a single run come first: these runs are the longest.
    let mut order: Vec<(usize, u64)> = runners.iter().map(|(_, runs)| *runs).enumerate().collect();
    order.sort_by_key(|(_, runs)| *runs);
    let count = runners.len();
    let cases: u64 = order.iter().map(|(_, runs)| runs).sum();
    let effort = Effort { cases, time: None, jobs: args.jobs.unwrap_or_default() as usize };
    let run = move |sums: &mut Vec<Evaluation>, mut number: u64| {
        for (row, runs) in &order {
            if number < *runs {
                runners[*row].0(number, &mut sums[*row]);
                break;
            }
            number -= runs;
        }
        false
    };
    let bar = ProgressBar::new(console.is_terminal(), "matrix", effort.limit(), None);
    let bar = bar.with_unit("runs").with_lines("matrix");
    let timeout = CaseTimeout { limit: Duration::from_secs(300), error: stuck_error };
    let new = move || vec![Evaluation::default(); count];
    let progress = &mut |done| bar.set_count(done);
    let workers = campaign::run_with_timeout(&effort, stop, &timeout, new, run, progress);
    bar.finish();
    let mut sums = vec![Evaluation::default(); count];
    for worker in &workers?.0 {
        for (sum, part) in sums.iter_mut().zip(worker) {
            sum.merge(part);
        }
    }
    Ok(sums)
}

fn stuck_error(_: u64, limit: Duration, stuck_in: &StuckIn) -> Error {
    let seconds = limit.as_secs();
    Error::new(format!("a run has not ended after {seconds} s of real time: {stuck_in}"))
}

/// The figures of some runs. `fast` is the latency that 99% of the operations do not exceed without
/// faults.
fn figures(measures: &Measurements, fast: Duration) -> Figures {
    let [ok, refused, unknown] = measures.operations;
    let all = ok + refused + unknown;
    let latency = |percent| {
        let latency = &measures.latency;
        (latency.count() > 0).then(|| micros(latency.percentile(percent)))
    };
    let seconds = measures.time_us as f64 / 1e6;
    Figures {
        ok: share(ok, all),
        refused: share(refused, all),
        unknown: share(unknown, all),
        ok_per_second: if seconds > 0.0 { ok as f64 / seconds } else { 0.0 },
        fast: share(measures.latency.count_within(fast), all),
        latency_p50_us: latency(50.0),
        latency_p99_us: latency(99.0),
        outage_p50_us: micros(measures.outages.percentile(50.0)),
        outage_p99_us: micros(measures.outages.percentile(99.0)),
        rto_us: micros(measures.outages.max()),
        acked_writes: measures.acked_writes.map_or(0, |writes| writes.acked),
        rpo: measures.acked_writes.map(|writes| writes.lost),
        leaderless: measures.leaderless_share(),
    }
}

/// The phases of an experiment. `kept` says whether all promises were kept.
pub(crate) fn describe_phases(phases: &Experiment, kept: bool) -> ExperimentPhases {
    ExperimentPhases {
        baseline: phases.baseline,
        during: phases.during,
        degradation: phases.degradation(),
        recovered_after_us: phases.recovered_after.map(micros),
        survived: kept && phases.recovered_after.is_some(),
    }
}

/// The promises that the runs could test. `row` is the first part of their names.
fn promise_results(row: &str, evaluation: &Evaluation) -> Vec<PromiseResult> {
    let tested = |tally: &&PropertyTally| tally.held + tally.broken + tally.unknown > 0;
    let result = |tally: &PropertyTally| {
        let verdict = match (tally.broken, tally.unknown) {
            (0, 0) => PromiseVerdict::Pass,
            (0, _) => PromiseVerdict::Unknown,
            _ => PromiseVerdict::Fail,
        };
        let reason = tally.first_broken.as_ref().or(tally.first_unknown.as_ref());
        PromiseResult {
            case: format!("{row}/{}", tally.name),
            promise: tally.name.clone(),
            safety: tally.is_safety,
            verdict,
            broken_runs: tally.broken,
            reason: reason.map(|(_, reason)| reason.clone()),
        }
    };
    evaluation.properties.iter().filter(tested).map(result).collect()
}

/// The groups with their numbers of cases. With `--only`, groups without a row are left out,
/// because nobody asked for them.
fn count_groups(targets: &[MatrixTarget], args: &args::Matrix) -> Vec<MatrixGroup> {
    let rows = || targets.iter().flat_map(|target| &target.rows);
    let groups = GROUPS.into_iter().map(|name| MatrixGroup {
        name: name.to_owned(),
        cases: rows().filter(|row| row.group == name).map(|row| row.promises.len()).sum(),
    });
    groups.filter(|group| group.cases > 0 || args.only.is_empty()).collect()
}

impl Matrix {
    /// All promises of all rows and curves.
    fn promises(&self) -> impl Iterator<Item = &PromiseResult> {
        self.targets.iter().flat_map(|target| {
            let points = target.sweeps.iter().flat_map(|sweep| &sweep.points);
            let rows = target.rows.iter().flat_map(|row| &row.promises);
            rows.chain(points.flat_map(|point| &point.promises))
        })
    }

    fn exit(&self) -> Exit {
        let has = |verdict| self.promises().any(|promise| promise.verdict == verdict);
        let is_idle = |row: &MatrixRow| row.is_idle();
        if has(PromiseVerdict::Fail) {
            Exit::Failed
        } else if self.stopped {
            Exit::Interrupted
        } else if has(PromiseVerdict::Unknown)
            || self.targets.iter().flat_map(|target| &target.rows).any(is_idle)
        {
            Exit::Inconclusive
        } else {
            Exit::Passed
        }
    }
}

impl MatrixRow {
    /// Whether the row shows nothing, because none of its faults took effect.
    fn is_idle(&self) -> bool {
        self.faults == 0 && self.group != "throughput"
    }
}

#[cfg(test)]
mod tests {
    use super::client_counts;

    #[test]
    fn a_range_of_clients_has_a_few_points() {
        assert_eq!(client_counts(1, 50), [1, 2, 5, 10, 20, 50]);
        assert_eq!(client_counts(3, 12), [3, 5, 10, 12]);
        assert_eq!(client_counts(7, 7), [7]);
    }
}
