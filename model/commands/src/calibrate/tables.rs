//! The tables of a calibration, for terminals and for Markdown pages.

use super::{Calibration, MutantResult, SearchStats};
use schism_core::quote;
use schism_report::explain::{format_count, format_number};

/// Shown instead of a value if too many searches were cut off.
const NONE: &str = "–";

/// The table for a terminal, at most 100 columns wide.
pub(super) fn text(all: &Calibration) -> String {
    let heads = ["mutant", "found", "schedules", "p95", "CPU ms", "p95", "steps", "runs", "CPU ms"];
    let rows = all.mutants.iter().map(|m| {
        let [schedules, schedules_p95, cpu, cpu_p95] = cells(&m.stats);
        [
            m.mutant.clone(),
            format!("{}/{}", m.stats.found, m.stats.seeds),
            schedules,
            schedules_p95,
            cpu,
            cpu_p95,
            steps(m, "/"),
            whole(m.shrink_runs),
            millis(m.shrink_cpu_seconds),
        ]
    });
    let rows: Vec<[String; 9]> = std::iter::once(heads.map(str::to_owned)).chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..heads.len()).filter_map(width).collect();
    let mut text = String::new();
    for (index, row) in rows.iter().enumerate() {
        let padded = row.iter().zip(&widths).enumerate().map(|(column, (cell, &width))| {
            // Names and values with an interval are aligned left, other values right.
            if [0, 2, 4].contains(&column) {
                format!("{cell:<width$}")
            } else {
                format!("{cell:>width$}")
            }
        });
        text.push_str(padded.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
        if let Some(m) = index.checked_sub(1).map(|index| &all.mutants[index]) {
            text.push_str(&format!("        {}\n", describe_finding(m)));
        }
    }
    text.push_str(
        "\nschedules and CPU time to the first failing case: median, its 95% interval, 95th\n\
         percentile. steps left: median/fewest/known. runs and CPU time to shrink: medians.\n\n",
    );
    text.push_str(&remarks(all, "  ", &["found", "tests", "canary", "healthy", "cost"]));
    text
}

/// The table as Markdown.
pub(super) fn markdown(all: &Calibration) -> String {
    let mut text = String::from(
        "| mutant | found | schedules to the first hit | p95 | CPU ms to the first hit | p95 | \
         steps left | fewest | known | shrink runs | CPU ms | caught by |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    for m in &all.mutants {
        text.push_str(&format!(
            "| {} | {} of {} | {} | {} | {} | {} | {} |\n",
            quote::markdown(&m.mutant),
            m.stats.found,
            m.stats.seeds,
            cells(&m.stats).join(" | "),
            steps(m, " | "),
            whole(m.shrink_runs),
            millis(m.shrink_cpu_seconds),
            quote::markdown(&describe_finding(m))
        ));
    }
    text.push('\n');
    for line in remarks(all, "- ", &["Found:", "Tests:", "Canary:", "Healthy:", "Cost:"]).lines() {
        text.push_str(&quote::markdown(line));
        text.push('\n');
    }
    text
}

/// Schedules and CPU time, each with its 95th percentile.
fn cells(stats: &SearchStats) -> [String; 4] {
    [
        with_interval(stats.schedules_median, stats.schedules_interval, whole),
        whole(stats.schedules_p95),
        with_interval(stats.cpu_seconds_median, stats.cpu_seconds_interval, millis),
        millis(stats.cpu_seconds_p95),
    ]
}

/// Totals, one line each.
fn remarks(all: &Calibration, start: &str, words: &[&str; 5]) -> String {
    let [found, tests, canary, healthy, cost] = words;
    let width = words.iter().map(|word| word.len()).max().unwrap_or_default();
    let mut text = String::new();
    let mut line = |word: &str, rest: String| {
        text.push_str(&format!("{start}{word:<width$} {rest}\n"));
    };
    let hunts: usize = all.mutants.iter().map(|m| m.stats.seeds).sum();
    let hits: usize = all.mutants.iter().map(|m| m.stats.found).sum();
    let cut = hunts - hits;
    let named: usize = all.mutants.iter().map(|m| m.found_as_named).sum();
    let [hits, hunts, named] = [hits, hunts, named].map(|count| format_number(count as u64));
    let limit = all.cpu_seconds_max;
    let summary = format!(
        "{hits} of {hunts} searches, {cut} cut off at {limit} CPU s; {named} by a property that the \
         mutant names"
    );
    line(found, summary);
    let count = |is: fn(&MutantResult) -> bool| all.mutants.iter().filter(|m| is(m)).count();
    let cases = whole(all.mutants.iter().find_map(|m| m.test_cases));
    let by_most = count(|m| m.found_by_a_test * 2 > m.stats.seeds);
    let by_all = count(|m| m.found_by_a_test == m.stats.seeds);
    let summary = format!(
        "of {cases} cases, as a test has unless it says: {by_most} of {} mutants found by most, \
         {by_all} by all",
        all.mutants.len()
    );
    line(tests, summary);
    line(canary, format!("mutant:{} found by each of {} searches", all.canary, all.seeds));
    for target in &all.healthy {
        let first = target.first_alarm.map(|case| {
            let property = target.property.as_deref().unwrap_or_default();
            let clause = target.clause.as_deref().unwrap_or_default();
            let (case, seed) = (format_number(case), target.seed);
            format!("; the first is case {case} of seed {seed}: {property}: {clause}")
        });
        let (schedules, unknown) = (format_number(target.schedules), target.unknown);
        let alarms = format_count(target.alarms as u64, "alarm");
        let (name, first) = (&target.target, first.unwrap_or_default());
        let summary =
            format!("{name}, {schedules} schedules: {alarms}, {unknown} without a verdict{first}");
        line(healthy, summary);
    }
    line(
        cost,
        format!(
            "{:.0} CPU s for the searches; {:.0} s of real time for all; seeds {} to {}",
            all.cpu_seconds,
            all.seconds,
            all.seed,
            all.seed.wrapping_add(u64::from(all.seeds) - 1)
        ),
    );
    text
}

fn describe_finding(m: &MutantResult) -> String {
    let (Some(property), Some(clause)) = (&m.property, &m.clause) else {
        return "not found".to_owned();
    };
    let others = match m.stats.found - m.found_as_named {
        0 => String::new(),
        n => format!("; {n} BY NONE IT NAMES"),
    };
    format!("{property}: {clause}, {} of {}{others}", m.found_so, m.stats.found)
}

fn with_interval<T>(
    median: Option<T>,
    interval: Option<(T, Option<T>)>,
    format: fn(Option<T>) -> String,
) -> String {
    let median = format(median);
    match interval {
        None => median,
        Some((low, None)) => format!("{median} ({} or more)", format(Some(low))),
        Some((low, high)) => format!("{median} ({}–{})", format(Some(low)), format(high)),
    }
}

fn steps(m: &MutantResult, between: &str) -> String {
    let known = m.known_steps.to_string();
    [whole(m.steps), whole(m.steps_best), known].join(between)
}

fn whole(value: Option<u64>) -> String {
    value.map_or(NONE.to_owned(), format_number)
}

/// Formats a time in milliseconds: most mutants take less than one.
fn millis(value: Option<f64>) -> String {
    match value.map(|seconds| seconds * 1_000.0) {
        None => NONE.to_owned(),
        Some(ms) if ms < 10.0 => format!("{ms:.1}"),
        Some(ms) => format_number(ms.round() as u64),
    }
}
