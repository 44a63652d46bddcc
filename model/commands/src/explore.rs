//! `schism explore`: searches all states of a protocol model, or opens a model or real nodes in a
//! browser.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::json::{JsonOutput, VERSION, json_object};
use crate::program::Program;
use crate::schedule_input::ScheduleInput;
use crate::target::Entry;
use crate::time::Task;
use schism::explorer::ExplorerPage;
use schism_analyses::models::{MODELS, ModelEntry, PropertyFinding, SearchOptions, SearchReport};
use schism_core::campaign::StopFlag;
use schism_protocols::search::{ExplorationEnd, Progress};
use schism_report::explain::{format_count, format_duration, format_number, labelled};
use schism_search::saved_failure::TimeKind;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) fn explore(
    cli: &Cli,
    args: &args::Explore,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    // A user's target may have the name of a protocol. An option for models then selects the model.
    let is_target = cli.entry(&args.model).is_some() && option_for_models(args, false).is_none();
    let is_model = !is_target && MODELS.iter().any(|model| model.name == args.model);
    if !is_model && let Some(result) = explore_nodes(cli, args, program, console) {
        return result;
    }
    if args.target.is_some() {
        return Err(CliError::new("--target works only with the file of a schedule"));
    }
    let model = find_model(&args.model, program)?;
    let mut options = search_options(args, model)?;
    if !args.headless {
        return serve_model(model, &options, args.port, console);
    }
    options.stop = cli.stop_flag();
    let json = JsonOutput::open(args.json.as_deref(), console)?;
    let bar = ProgressBar::new(console.is_terminal(), &args.model, None, options.time);
    let report =
        (model.explore)(&options, &mut |progress| bar.set_message(progress_line(progress)));
    bar.finish();
    console.print(&format_report(&report))?;
    json.write(&to_json(&report), console);
    Ok(match report.verdict() {
        "pass" => Exit::Passed,
        "fail" => Exit::Failed,
        _ if options.stop.is_requested() => Exit::Interrupted,
        _ => Exit::Inconclusive,
    })
}

/// Serves the model to a browser until Ctrl-C ends the process.
fn serve_model(
    model: &ModelEntry,
    options: &SearchOptions,
    port: u16,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let failed = |error| CliError::new(format!("cannot listen on port {port}: {error}"));
    let explorer = (model.open)(options, port).map_err(failed)?;
    let address = format!("http://127.0.0.1:{}/", explorer.port().map_err(failed)?);
    console.print(&format!("{}: open {address} in a browser; Ctrl-C stops", model.name))?;
    let mut page = ExplorerPage { title: model.name.to_owned(), ..ExplorerPage::default() };
    if options.bug.is_some() {
        let report = (model.explore)(options, &mut |_| {});
        if let Some((property, path, _)) = report.violation() {
            page.known_failure = Some((property.name.to_owned(), property.name.to_owned()));
            page.opening_path.clone_from(&path.indices);
            let (name, path) = (property.name, page.opening_url_path());
            console.print(&format!("  broken    {name}: {address}#/steps/{path}"))?;
        }
    }
    explorer.with_page(page).serve().map_err(failed)?;
    Ok(Exit::Passed)
}

fn find_model(name: &str, program: &Program) -> Result<&'static ModelEntry, CliError> {
    MODELS.iter().find(|model| model.name == name).ok_or_else(|| {
        let names = MODELS.each_ref().map(|model| model.name);
        let list = program.command("list");
        unknown("model", name, &names, &format!("To see all models and targets: {list}"))
    })
}

fn unknown(what: &str, name: &str, known: &[&str], then: &str) -> CliError {
    let near = schism_core::schedule::nearest_word(name, known);
    let near = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
    CliError::new(format!("unknown {what} `{}`{near}\n{then}", name.escape_debug()))
}

fn search_options(args: &args::Explore, model: &ModelEntry) -> Result<SearchOptions, CliError> {
    let names: Vec<&str> = model.bugs.iter().map(|(name, _)| *name).collect();
    let all = |what: &str, names: &[&str]| {
        format!("the {what} of {} are: {}", model.name, names.join(", "))
    };
    let bug = args.bug.as_deref().map(|bug| {
        let index = names.iter().position(|name| *name == bug);
        index.ok_or_else(|| unknown("bug", bug, &names, &all("bugs", &names)))
    });
    let bug = bug.transpose()?;
    let default_bounds = match args.liveness {
        true => (model.default_liveness_bounds)(bug),
        false => Some((model.default_bounds)(bug)),
    };
    let none = || CliError::new(format!("{} has no liveness property", model.name));
    let mut bounds = default_bounds.ok_or_else(none)?;
    let names: Vec<&str> = model.bounds.iter().map(|bound| bound.name).collect();
    let nodes = args.nodes.map(|nodes| ("nodes".to_owned(), nodes as u8));
    let given: Vec<_> = nodes.iter().chain(&args.bounds.0).collect();
    for (before, (name, number)) in given.iter().enumerate() {
        if given[..before].iter().any(|(other, _)| other == name) {
            return Err(CliError::new(format!("{name}: given twice")));
        }
        let index = names.iter().position(|known| known == name);
        let index = index.ok_or_else(|| unknown("bound", name, &names, &all("bounds", &names)))?;
        let bound = model.bounds[index];
        if !(bound.min..=bound.max).contains(number) {
            let (least, most) = (bound.min, bound.max);
            return Err(CliError::new(format!("{name}: expected from {least} to {most}")));
        }
        bounds[index] = *number;
    }
    Ok(SearchOptions {
        bounds,
        bug,
        symmetry: !args.no_symmetry,
        liveness: args.liveness,
        time: args.seconds,
        states: args.states,
        levels: args.levels,
        jobs: args.jobs.unwrap_or_default() as usize,
        stop: StopFlag::default(),
    })
}

/// The progress of a search, on one line.
fn progress_line(progress: &Progress) -> String {
    let rate = rate(progress);
    let (states, waiting) = (format_number(progress.distinct), format_number(progress.frontier));
    let memory = format_number(progress.memory >> 20);
    let depth = progress.depth;
    format!("level {depth}, {states} states, {rate} a second, {waiting} wait, {memory} MiB")
}

fn format_report(report: &SearchReport) -> String {
    let bug = report.bug.map(|bug| format!(" with {bug}")).unwrap_or_default();
    let name = format!("{}{bug}", report.model);
    let Some((property, path, last)) = report.violation() else {
        let verdict = match report.end {
            ExplorationEnd::Complete if report.fairness.is_some() => "passed, in every fair run",
            ExplorationEnd::Complete => "passed, all states were visited",
            ExplorationEnd::TimeLimit => "UNKNOWN, the time limit was reached",
            ExplorationEnd::StateLimit => "UNKNOWN, the limit of states was reached",
            ExplorationEnd::LevelLimit => "UNKNOWN, the limit of levels was reached",
            ExplorationEnd::PropertyViolated | ExplorationEnd::Stopped => "UNKNOWN, stopped",
        };
        return [format!("{name}: {verdict}\n"), search_size(report)].join("\n");
    };
    let mut lines = vec![format!("{name}: FAILED, {}", property.name), String::new()];
    let all = path.steps.iter().chain(path.forever.iter().flatten()).count();
    let width = all.to_string().len();
    let mut number = 0;
    let mut list = |title: &str, steps: &[String]| {
        lines.push(format!("  {title}, {}", format_count(steps.len() as u64, "step")));
        for step in steps {
            number += 1;
            lines.push(format!("  {number:>width$}  {step}"));
        }
    };
    match &path.forever {
        None => list("the shortest way there", &path.steps),
        Some(forever) => {
            list("a way there", &path.steps);
            list("and then, repeated forever", forever);
        }
    }
    lines.push(String::new());
    lines.extend(last.lines().map(|line| format!("  {line}")));
    lines.push(String::new());
    if let Some((statement, source)) = property.rule {
        let statement = statement.trim_end_matches('.');
        lines.extend(labelled("rule", &format!("{statement} ({source})"), 6));
    }
    lines.push(search_size(report));
    lines.join("\n")
}

/// The size of the search, and what it cost.
fn search_size(report: &SearchReport) -> String {
    let Progress { generated, distinct, depth, memory, time, .. } = report.progress;
    let mut lines = Vec::new();
    let mut line = |label: &str, text: &str| lines.extend(labelled(label, text, 6));
    let bounds = report.bounds.iter().map(|(name, bound)| format!("{name} {bound}"));
    line("bounds", &bounds.collect::<Vec<_>>().join(", "));
    let (generated, states) = (format_number(generated), format_count(distinct, "distinct state"));
    if let Some(fairness) = report.fairness {
        let named = report.properties.first().map_or("", |property| property.name);
        line("good", named);
        line("promised", fairness);
    }
    let alike = if report.symmetry { ", with equal ones merged by symmetry" } else { "" };
    line("states", &format!("{generated} generated, {states}{alike}"));
    line("levels", &format_number(depth));
    let each = memory / distinct.max(1);
    line("memory", &format!("{} MiB, {each} bytes a state", format_number(memory >> 20)));
    line("time", &format!("{}, {} states a second", format_duration(time), rate(&report.progress)));
    let reached = report.properties.iter().filter_map(|property| match property.finding {
        PropertyFinding::Reached(steps) => {
            Some(format!("{} in {}", property.name, format_count(steps as u64, "step")))
        }
        PropertyFinding::Unreachable => Some(format!("NEVER: {}", property.name)),
        _ => None,
    });
    let reached: Vec<String> = reached.collect();
    if !reached.is_empty() {
        line("reached", &reached.join(" · "));
    }
    lines.join("\n")
}

fn rate(progress: &Progress) -> String {
    format_number(states_per_second(progress) as u64)
}

fn states_per_second(progress: &Progress) -> f64 {
    let seconds = progress.time.as_secs_f64();
    if seconds > 0.0 { progress.distinct as f64 / seconds } else { 0.0 }
}

fn to_json(report: &SearchReport) -> impl Serialize {
    let progress = &report.progress;
    let properties = report.properties.iter().map(|property| {
        let (finding, steps) = match &property.finding {
            PropertyFinding::Holds => ("holds", None),
            PropertyFinding::Violated(path, _) => ("broken", Some(path.steps.len())),
            PropertyFinding::Reached(steps) => ("shown", Some(*steps)),
            PropertyFinding::Unreachable => ("never", None),
            PropertyFinding::Unknown => ("unknown", None),
            PropertyFinding::NotChecked => ("not judged", None),
        };
        json_object! { property: property.name, finding: finding, steps: steps }
    });
    let counterexample = report.violation().map(|(property, path, state)| {
        json_object! {
            property: property.name,
            steps: &path.steps,
            forever: &path.forever,
            state: state,
        }
    });
    json_object! {
        version: VERSION,
        model: report.model,
        bug: report.bug,
        bounds: report.bounds.iter().copied().collect::<BTreeMap<_, _>>(),
        symmetry: report.symmetry,
        liveness: report.fairness.is_some(),
        verdict: report.verdict(),
        generated: progress.generated,
        distinct: progress.distinct,
        depth: progress.depth,
        complete: report.end == ExplorationEnd::Complete,
        seconds: progress.time.as_secs_f64(),
        states_per_second: states_per_second(progress),
        memory_bytes: progress.memory,
        properties: properties.collect::<Vec<_>>(),
        counterexample: counterexample,
    }
}

/// Opens the target or file that was named. Returns `None` if it is neither.
fn explore_nodes(
    cli: &Cli,
    args: &args::Explore,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Option<Result<Exit, CliError>> {
    if cli.entry(&args.model).is_some() {
        let entry = cli.find_with_command(&args.model, &args.node_command, program);
        return Some(entry.and_then(|entry| serve_nodes(args, entry, None, console)));
    }
    let file = Path::new(&args.model);
    let named = args.model == "-" || crate::scenario::is_schedule_file(&args.model);
    (named || file.is_file()).then(|| {
        let input = ScheduleInput::read(file, console)?;
        let entry = input.find_target(cli, args.target.as_deref(), &args.node_command, program)?;
        serve_nodes(args, entry, Some(&input), console)
    })
}

/// Serves real nodes to a browser until Ctrl-C ends the process.
fn serve_nodes(
    args: &args::Explore,
    entry: &Entry,
    input: Option<&ScheduleInput<'_>>,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let saved = input.map(|input| &input.saved);
    if let Some(word) = option_for_models(args, saved.is_some()) {
        let what = if saved.is_some() { "a schedule" } else { "real nodes" };
        return Err(CliError::new(format!(
            "{word} works only with models; {what} can only be explored in a browser"
        )));
    }
    let mut task = Task { saved, ..Task::new(args.node_command.time, &[]) };
    task.wanted = task.wanted.or(entry.target.0.has_both_times().then_some(TimeKind::Virtual));
    let entry = entry.in_time(&task, console)?;
    let opened = schism::Check::open_explorer(&entry.target.0, saved, args.nodes, args.port);
    let (explorer, opened) = opened.map_err(|error| match input {
        Some(input) => error.with_context(format!("{} cannot be explored", input.name)),
        None => error,
    })?;
    let port = explorer.port().map_err(|error| CliError::new(error.to_string()))?;
    let address = format!("http://127.0.0.1:{port}/");
    console.print(&format!("{}: open {address} in a browser; Ctrl-C stops", entry.name))?;
    if let Some(broken) = &opened.failure {
        console.print(&format!("  broken    {broken}"))?;
        console.print(&format!("  opens at  {address}#/steps/{}", opened.path))?;
    } else if let Some(saved) = saved {
        console.print(&format!(
            "  held      this schedule {}",
            schism_report::explain::passes(saved)
        ))?;
    }
    explorer.serve().map_err(|error| CliError::new(format!("cannot listen: {error}")))?;
    Ok(Exit::Passed)
}

/// The first option that works only with models.
fn option_for_models(args: &args::Explore, file: bool) -> Option<&'static str> {
    let options = [
        (args.headless, "--headless"),
        (args.bug.is_some(), "--bug"),
        (!args.bounds.0.is_empty(), "--bounds"),
        (args.no_symmetry, "--no-symmetry"),
        (args.seconds.is_some(), "--seconds"),
        (args.states.is_some(), "--states"),
        (args.levels.is_some(), "--levels"),
        (args.jobs.is_some(), "--jobs"),
        (file && args.nodes.is_some(), "--nodes"),
    ];
    options.into_iter().find(|(is_given, _)| *is_given).map(|(_, option)| option)
}
