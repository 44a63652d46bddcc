//! Writes the results of `check` besides their reports: a folder for each, the total, and the files that
//! options name.

use super::CheckResult;
use crate::args;
use crate::assessment::ErrorBudget;
use crate::console::{CliError, Console, verdict_label};
use crate::html::HtmlOutput;
use crate::json::JsonOutput;
use crate::junit::{self, TestCase};
use crate::openmetrics::OpenMetricsOutput;
use crate::output_file::OutputFile;
use crate::run_store::RunStore;
use crate::scenario::PREFIX;
use schism::check::CheckVerdict;
use schism_report::explain::format_count;

pub(super) struct Outputs {
    pub json: JsonOutput,
    pub html: HtmlOutput,
    pub junit: OutputFile,
    pub series: OpenMetricsOutput,
    pub store: RunStore,
}

impl Outputs {
    /// Adds the error budget to a result, and writes its folder.
    pub(super) fn complete<'a>(
        &self,
        mut result: CheckResult<'a>,
        args: &args::Check,
        console: &mut Console<'_, '_>,
    ) -> Result<CheckResult<'a>, CliError> {
        let checked = &result.checked;
        // The number of cases before a failure depends on chance.
        if checked.verdict == CheckVerdict::Pass || checked.tally.cases == 1 {
            result.error_budget = ErrorBudget::of(&args.limits.within, checked.tally.operations);
        }
        if let Some(budget) = &result.error_budget {
            console.print(&budget.report(&checked.name))?;
        }
        let files = result.live.iter().flat_map(|(live, _)| &live.files);
        let copies = files.map(|(kind, path)| match *kind {
            "schedule" => ("run.schedule", path),
            _ => ("history.jsonl", path),
        });
        let copies: Vec<_> = copies.collect();
        let run = (checked, &checked.article());
        if result.error.is_some() {
            // Standard output has no report on it, but `schism report` must not miss it.
            self.store.write_quietly(run, &result, &copies, console)?;
        } else {
            self.store.write(run, &result, &copies, console)?;
        }
        Ok(result)
    }

    /// Writes all results. The JSON is one object for a single result, and otherwise a list. `planned` is
    /// the number of targets and scenarios on the command line.
    pub(super) fn write(
        self,
        results: &[CheckResult<'_>],
        planned: usize,
        console: &mut Console<'_, '_>,
    ) -> Result<(), CliError> {
        let profile = results.first().and_then(|result| result.scenario.as_ref()?.profile());
        self.series.write(profile, console);
        match results {
            [result] => self.json.write(result, console),
            results => self.json.write(&results, console),
        }
        let articles = results.iter().map(|result| result.checked.article());
        self.html.write("schism check", articles, console);
        let cases = || results.iter().map(test_case).collect::<Vec<TestCase>>();
        self.junit.write(|| junit::document("schism check", &cases()), console);
        // If no check could run, the errors say all.
        if planned > 1 && results.iter().any(|result| result.error.is_none()) {
            console.print(&total(results, planned))?;
        }
        Ok(())
    }
}

fn test_case(result: &CheckResult<'_>) -> TestCase {
    let checked = &result.checked;
    TestCase {
        target: checked.name.clone(),
        // The same test must have the same name whether it passes or fails.
        name: checked.name.clone(),
        seconds: checked.tally.elapsed.as_secs_f64(),
        verdict: checked.verdict,
        message: match checked.property.as_ref().zip(checked.clause.as_ref()) {
            Some((property, clause)) => format!("{property}: {clause}"),
            None => checked.article().headline,
        },
        details: checked.report.clone(),
    }
}

/// Counts the verdicts, and names the results that did not pass.
fn total(results: &[CheckResult<'_>], planned: usize) -> String {
    let first_results = || results.iter().filter(|result| !result.is_continuation);
    let count =
        |verdict| first_results().filter(|result| result.checked.verdict == verdict).count();
    let [passed, failed, unknown] =
        [CheckVerdict::Pass, CheckVerdict::Fail, CheckVerdict::Unknown].map(count);
    let not_run = planned.saturating_sub(passed + failed + unknown);
    let verdict = match (failed, unknown + not_run) {
        (0, 0) => CheckVerdict::Pass,
        (0, _) => CheckVerdict::Unknown,
        _ => CheckVerdict::Fail,
    };
    let scenarios =
        first_results().filter(|result| result.checked.name.starts_with(PREFIX)).count();
    let unit = match scenarios {
        0 => "target",
        _ if scenarios == first_results().count() => "scenario",
        _ => "check",
    };
    let counts =
        [(passed, "passed"), (failed, "failed"), (unknown, "unknown"), (not_run, "not run")];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, word)| format!("{count} {word}")).collect();
    let all = format_count(planned as u64, unit);
    let mut text = format!("\ntotal: {}, {all}: {}", verdict_label(verdict), counts.join(", "));
    for checked in results.iter().map(|result| &result.checked) {
        if checked.verdict != CheckVerdict::Pass {
            let clause =
                checked.clause.as_ref().map_or(String::new(), |clause| format!(": {clause}"));
            text.push_str(&format!(
                "\n  {:<10}{}{clause}",
                checked.verdict.past_word(),
                checked.name
            ));
        }
    }
    text
}
