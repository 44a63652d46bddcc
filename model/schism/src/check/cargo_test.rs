//! Runs a check as a test: reads the variables of the test run, writes its reports, and panics unless it passes.

#[cfg(feature = "explorer")]
use super::open_explorer::explore;
use crate::engine::execute::Engine;
use crate::engine::explain::report::{CheckReport, CheckVerdict};
use crate::engine::run::run_folder::FinishedRun;
use crate::engine::run::test_progress::TestProgress;
use crate::engine::run::try_run;
use crate::engine::saved::shrink_saved::refresh_saved;
use crate::engine::settings::{env_var, print_to_stderr, report_folder, running_test};
use schism_history::error::Error;
use schism_report::explain::ReportTopic;
use schism_report::html_report;
use schism_search::saved_failure;
use schism_search::saved_failure::orphans::Regressions;
use schism_search::saved_failure::owner::default_root;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::sync::Once;
#[cfg(feature = "state-machine")]
use {
    crate::engine::{explain::report_failure, shrink::shrink_failure},
    schism_core::schedule::Schedule,
    schism_search::{any_node::AnyOp, counterexample::Cost},
};

#[track_caller]
pub(crate) fn run_test(mut engine: Engine) {
    if engine.subject.name.is_empty() {
        engine.subject.name = test_name(Location::caller());
    }
    engine.subject.origin.is_test = true;
    let (name, id) = (engine.subject.name.clone(), engine.subject.owner().id());
    if engine.settings.save == Some(default_root()) {
        warn_of_orphans();
    }
    let result = match env_var("SCHISM").as_deref() {
        #[cfg(feature = "explorer")]
        Some("explore") => match explore(engine) {
            Ok(()) => return,
            Err(error) => Err(error),
        },
        #[cfg(not(feature = "explorer"))]
        Some("explore") => Err(Error::new(
            "SCHISM=explore needs the feature `explorer` of schism; enable it in Cargo.toml",
        )),
        Some("refresh") => refresh_saved(engine.clone()).and_then(|lines| {
            lines.iter().for_each(|line| print_to_stderr(format!("{name}: {line}")));
            run_as_test(engine, &name)
        }),
        Some(other) => {
            let other = other.escape_debug();
            Err(Error::new(format!(
                "unknown value SCHISM={other}; expected SCHISM=explore or SCHISM=refresh"
            )))
        }
        None => run_as_test(engine, &name),
    };
    let failure = match result {
        Ok(checked) if checked.verdict == CheckVerdict::Pass => {
            return println!("{}", store_result(&name, &id, checked));
        }
        Ok(checked) => store_result(&name, &id, checked),
        Err(error) => format!("{name}: cannot be checked: {error}"),
    };
    eprintln!("\n{failure}");
    // The report above is the message. This skips the panic hook, which would print another
    // one.
    std::panic::resume_unwind(Box::new(format!("{name}: see the report above")));
}

/// Shrinks a schedule that fails in a test of another runner, and returns its short report. `None` if it passes.
#[cfg(feature = "state-machine")]
pub(super) fn report_schedule(mut engine: Engine, schedule: Schedule<AnyOp>) -> Option<String> {
    if engine.subject.name.is_empty() {
        engine.subject.name = test_name(Location::caller());
    }
    (engine.subject.origin.is_test, engine.subject.origin.is_state_machine_test) = (true, true);
    let engine = engine.prepare().ok()?;
    let found = shrink_failure(&engine, schedule, &Cost::default(), &mut |_, _| {})?;
    let mut checked = CheckReport::new(&engine.subject.name);
    report_failure(&engine, &mut checked, &found, None);
    Some(store_result(&engine.subject.name, &engine.subject.owner().id(), checked))
}

/// Writes the files of a result, and returns the text to print. That is abridged only if a file has the full report.
fn store_result(name: &str, id: &str, mut checked: CheckReport) -> String {
    let summary = checked.summary_entries().clone();
    checked.add_entry(ReportTopic::Other("seed"), repeat_hint(&checked));
    let is_verbose = env_var("SCHISM_VERBOSE").is_some_and(|value| value != "0");
    let details = write_last_report(id, &checked).filter(|_| !is_verbose);
    let folder = write_run_folder(&checked);
    if checked.verdict == CheckVerdict::Pass {
        for (topic, text) in &checked.record.warnings {
            print_to_stderr(format!("warning: {name}:\n{}", topic.format_line(text)));
        }
        folder.and_then(Result::err).into_iter().for_each(print_to_stderr);
    } else {
        let folder = folder
            .map(|it| it.map_or_else(|error| error.to_string(), |path| path.display().to_string()));
        checked.add_entry(ReportTopic::Other("folder"), folder);
    }
    match details.map(|path| path.display().to_string()) {
        Some(path) if checked.counterexample.is_some() => checked.entries().abridge_failure(&path),
        Some(path) if checked.verdict == CheckVerdict::Pass && !summary.is_empty() => {
            format!("{}\n{}", summary.abridge_pass(), ReportTopic::Details.format_line(&path))
        }
        _ => checked.report,
    }
}

/// Runs the check with the corpus, the time budget and the progress lines of a test.
fn run_as_test(mut engine: Engine, name: &str) -> Result<CheckReport, Error> {
    if let Some(shard) = env_var("SCHISM_SHARD") {
        let context = format!("SCHISM_SHARD={}", shard.escape_debug());
        let shard = shard.parse().map_err(|error: Error| error.with_context(context))?;
        engine.settings.set_shard(shard);
    }
    engine.settings.invocation.has_run_folder = true;
    let columns = env_var("COLUMNS").and_then(|columns| columns.parse().ok());
    engine.settings.invocation.columns = columns.unwrap_or_default();
    let searches_further = engine.settings.budget.has_default_cases;
    let id = engine.subject.owner().id();
    let folder = report_folder(&id);
    engine.settings.invocation.page = folder.as_ref().map(|folder| folder.join("last.html"));
    engine.settings.corpus = folder.filter(|_| searches_further).map(|at| at.join("corpus"));
    if let Some(folder) = env_var("SCHISM_CORPUS") {
        // `report` uses the full name only for tests that share their name with another.
        let has_namesake = Path::new(&folder).join(saved_failure::folder_name(&id)).is_dir();
        engine
            .settings
            .set_shared_corpus(Path::new(&folder), if has_namesake { &id } else { name });
    }
    // A required condition or the paths of a model may need all cases.
    if engine.subject.reaches.is_empty() && engine.subject.source.is_none() {
        engine.settings.use_default_time_budget();
    }
    engine.settings.show_reruns();
    let progress = TestProgress::start(name, engine.settings.own_effort());
    let is_real_time = engine.capabilities().is_real_time;
    // The first line names the failure, so it is kept until the test turns out to be slow.
    let mut first_line: Option<String> = None;
    let announce = &mut |line: &str| {
        if is_real_time || progress.is_slow() {
            first_line.take().into_iter().for_each(print_to_stderr);
            print_to_stderr(line);
        } else {
            first_line.get_or_insert_with(|| line.to_owned());
        }
    };
    let checked = try_run(engine, &mut |done| progress.update(done), announce, &mut |_| {})?;
    if checked.verdict == CheckVerdict::Pass {
        progress.report_pass(checked.tally.cases);
    }
    Ok(checked)
}

/// The line of a report that says how to repeat the same cases, if the result comes from a hunt.
fn repeat_hint(checked: &CheckReport) -> Option<String> {
    let hunted = checked.seed != 0 && checked.tally.cases > 0;
    hunted.then(|| format!("PROPTEST_RNG_SEED={} repeats the same cases", checked.seed))
}

/// Prints the saved failures of the package that nothing replays, once for all tests of this process.
fn warn_of_orphans() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for orphan in Regressions::of_package().orphans() {
            print_to_stderr(format!("warning: {orphan}"));
        }
    });
}

/// The name of the running test. Without one, a name made of the caller's file and line.
pub(super) fn test_name(caller: &Location<'_>) -> String {
    running_test()
        .unwrap_or_else(|| format!("{}-{}", caller.file().replace(['/', '\\'], "-"), caller.line()))
}

/// Writes the report to `last.txt`, because cargo hides what a passing test prints, and the page on
/// the result to `last.html`. Returns the path of the first.
fn write_last_report(id: &str, checked: &CheckReport) -> Option<PathBuf> {
    let folder = report_folder(id)?;
    let file = folder.join("last.txt");
    // Ignore errors: a test must not fail because its report cannot be written.
    let written = std::fs::create_dir_all(&folder)
        .and_then(|()| schism_base::result_file::write(&file, &checked.report));
    let page = html_report::page(&checked.name, &[checked.article()]);
    let _ = schism_base::result_file::write(&folder.join("last.html"), page);
    written.ok().map(|()| file)
}

/// Writes the folder of a test's run, in `SCHISM_STORE` or else in `target/schism/runs`. Returns `None`
/// if neither is known.
fn write_run_folder(checked: &CheckReport) -> Option<Result<PathBuf, Error>> {
    let store = env_var("SCHISM_STORE").map(PathBuf::from).or_else(|| report_folder("runs"))?;
    let run = FinishedRun { command: "test", checked, article: &checked.article(), files: &[] };
    Some(run.write(&store))
}
