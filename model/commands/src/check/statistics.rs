//! Shows the distinct failures of a search and the results of its episodes, as tables and as JSON.

use crate::json::json_object;
use schism::check::{CheckReport, ReplayResult};
use schism_report::explain::{Report, ReportTopic, format_count, format_number, printable};
use schism_search::case::Parent;
use schism_search::failures::{DistinctFailure, FailureStatus};
use schism_search::saved_failure::KNOWN;
use serde::Serialize;

const fn status_word(failure: &DistinctFailure) -> &'static str {
    match failure.status {
        FailureStatus::Known(_) => "known",
        FailureStatus::Saved => "saved",
        _ => "new",
    }
}

fn reason(failure: &DistinctFailure) -> Option<&str> {
    match &failure.status {
        FailureStatus::Known(reason) => Some(reason),
        _ => None,
    }
}

/// The table with which `--keep-going` ends; `None` if the search has met no failure.
pub(super) fn failure_table(checked: &CheckReport, cases: u64) -> Option<String> {
    let failures = &checked.statistics().failures;
    let count = failures.iter().filter(|it| it.cases > 0 || it.file_fails).count() as u64;
    let [found, cases] = [(count, "distinct failure"), (cases, "case")]
        .map(|(count, noun)| format_count(count, noun));
    let mut text =
        format!("{}: {found} in {cases}\n    cases   first  steps  status  failure", checked.name);
    let or_dash = |number: Option<u64>| number.map_or("-".to_owned(), format_number);
    for row in failures {
        let first = or_dash(row.first_case.as_ref().and_then(|first| first.number));
        let (cases, steps) =
            (format_number(row.cases), or_dash(row.steps.map(|steps| steps as u64)));
        let name = printable(&row.failure.to_string());
        text += &format!("\n  {cases:>7} {first:>7} {steps:>6}  {:<6}  {name}", status_word(row));
        let has_namesake = failures.iter().filter(|it| it.failure == row.failure).count() > 1;
        if let Some(identity) = row.identity.as_ref().filter(|_| has_namesake) {
            text += &format!("\n{:34}needs {}", "", identity.faults);
        }
        if let Some(reason) = reason(row) {
            let replay = checked.replayed.iter().find(|(path, _)| row.file.as_ref() == Some(path));
            let ending = match replay {
                _ if row.cases > 0 || row.file_fails => "",
                Some((_, ReplayResult::Unknown(_))) => "; its file has no verdict",
                _ => "; it no longer occurs",
            };
            text += &format!("\n{:34}{}{ending}", "", printable(reason));
        }
        if let Some(directory) = row.case_files.first().and_then(|file| file.parent()) {
            let files = format_count(row.case_files.len() as u64, "unshrunk schedule");
            text += &format!("\n{:34}{files} in {}", "", directory.display());
        }
    }
    for word in &checked.statistics().avoided {
        text += &format!("\n  {word} mostly led to a listed failure, so fewer cases had it.");
    }
    if checked.counterexample.as_ref().is_some_and(|found| found.file.is_some()) {
        text += &format!(
            "\n  A failure no longer fails the check if you add `# {KNOWN} REASON` to its file."
        );
    }
    (count > 0).then_some(text)
}

/// Adds the line that says that the seed alone does not decide the cases.
pub(super) fn add_corpus(report: &mut Report, checked: &CheckReport) {
    if let earlier @ 1.. = checked.statistics().earlier_cases {
        let schedules = format_count(earlier, "schedule");
        report.add_line(
            ReportTopic::Corpus,
            &format!("the search began with {schedules} of an earlier one"),
        );
    }
}

/// The table of `--verbose`.
pub(super) fn episode_table(checked: &CheckReport) -> Option<String> {
    let episodes = &checked.statistics().episodes;
    let row = |name: &str, [cases, places, failures, events]: [String; 4]| {
        format!("  {name:<25}{cases:>8}{places:>12}{failures:>10}{events:>13}\n")
    };
    let rows = episodes.iter().map(|(name, it)| {
        row(name, [it.cases, it.new_places, it.failures, it.events].map(format_number))
    });
    let header = row("episode", ["cases", "new places", "failures", "events"].map(str::to_owned));
    (!episodes.is_empty()).then(|| header + &rows.collect::<String>())
}

pub(super) fn failures_json(checked: &CheckReport) -> Vec<impl Serialize> {
    let rows = checked.statistics().failures.iter().map(|row| {
        let first = row.first_case.as_ref();
        let parent = first.and_then(|first| first.parent).map(|parent| match parent {
            Parent::Case(number) => number,
            Parent::Corpus => 0,
        });
        json_object! {
            property: &row.failure.property,
            clause: row.failure.wide_clause(),
            cause: row.failure.cause(),
            detail: row.failure.detail(),
            service: row.failure.service(),
            group: row.failure.group(),
            needs: row.identity.as_ref().map(|identity| identity.faults.words()),
            status: status_word(row),
            reason: reason(row),
            file: row.file.as_ref().map(|file| file.display().to_string()),
            cases: row.cases,
            case_files: Vec::from_iter(row.case_files.iter().map(|it| it.display().to_string())),
            steps: row.steps,
            first_case: first.and_then(|first| first.number),
            parent: parent,
            episodes: first.map(|first| &first.episodes),
        }
    });
    rows.collect()
}

pub(super) fn episodes_json(checked: &CheckReport) -> Vec<impl Serialize> {
    let rows = checked.statistics().episodes.iter().map(|(name, counts)| {
        json_object! {
            name: *name,
            cases: counts.cases,
            new_places: counts.new_places,
            failures: counts.failures,
            events: counts.events,
        }
    });
    rows.collect()
}
