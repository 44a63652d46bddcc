//! The matrix as text for terminals, and as Markdown.

use super::conclusions::Conclusions;
use super::rows::NO_FAULTS;
use super::{
    ExperimentPhases, Figures, Matrix, MatrixRow, MatrixTarget, PromiseResult, PromiseVerdict,
    Score, Sweep,
};
use schism_core::quote;
use schism_report::explain::{format_count, format_duration, format_number, join_lines, labelled};
use std::time::Duration;

/// Shown instead of a value that does not exist.
const NONE: &str = "-";

/// Number of weak rows that are named.
const WEAKEST: usize = 3;

/// The table for a terminal.
pub(super) fn text(matrix: &Matrix, conclusions: &[Conclusions]) -> String {
    let mut lines = Vec::new();
    for target in &matrix.targets {
        if !lines.is_empty() {
            lines.push(String::new());
        }
        if !target.rows.is_empty() {
            let names = target.rows.iter().map(|row| row.name.len()).chain([target.target.len()]);
            let width = names.max().unwrap_or_default().max(18) + 1;
            lines.push(line(width, &target.target, &HEADS, "properties"));
            for row in &target.rows {
                let (title, cells) = (title(row), cells(&row.figures));
                lines.push(line(width, &title, &cells, &describe_promises(row)));
                lines.extend(row.experiment.iter().map(describe_phases));
            }
        }
        for (place, sweep) in target.sweeps.iter().enumerate() {
            if place > 0 {
                lines.push(String::new());
            }
            lines.extend(curve(&target.target, sweep));
        }
        if !target.not_claimed.is_empty() && !target.rows.is_empty() {
            let text = format!("outside the fault model: {}", target.not_claimed.join(", "));
            lines.extend(labelled("", &text, 3));
        }
        lines.extend(target.score.iter().flat_map(describe_score));
    }
    lines.push(String::new());
    lines.extend(conclusions.iter().flat_map(|row| row.lines.clone()));
    lines.extend(remarks(matrix, conclusions));
    join_lines(&lines)
}

const HEADS: [&str; 4] = ["ok%", "p99 ms", "outage ms", "no leader%"];

fn line(width: usize, name: &str, cells: &[impl AsRef<str>; 4], promises: &str) -> String {
    let [ok, latency, outage, leaderless] = cells.each_ref().map(AsRef::as_ref);
    format!("{name:<width$}{ok:>6}{latency:>9}{outage:>11}{leaderless:>12}   {promises}")
}

fn cells(figures: &Figures) -> [String; 4] {
    let millis = |us: u64| format_number((us + 500) / 1_000);
    [
        percent(figures.ok),
        figures.latency_p99_us.map_or(NONE.to_owned(), millis),
        millis(figures.outage_p50_us),
        figures.leaderless.map_or(NONE.to_owned(), percent),
    ]
}

fn percent(share: f64) -> String {
    format!("{:.1}", share * 100.0)
}

fn title(row: &MatrixRow) -> String {
    if row.name == NO_FAULTS { "no faults".to_owned() } else { row.name.clone() }
}

/// The promises of a row in a few words.
fn describe_promises(row: &MatrixRow) -> String {
    let names = |verdict| {
        let has_verdict = |promise: &&PromiseResult| promise.verdict == verdict;
        let named = row.promises.iter().filter(has_verdict).map(|p| p.promise.as_str());
        named.collect::<Vec<_>>().join(", ")
    };
    let (broken, unknown) = (names(PromiseVerdict::Fail), names(PromiseVerdict::Unknown));
    if !broken.is_empty() {
        format!("BROKEN: {broken}")
    } else if row.is_idle() {
        "no fault took effect".to_owned()
    } else if !unknown.is_empty() {
        format!("unknown: {unknown}")
    } else {
        "all kept".to_owned()
    }
}

fn describe_phases(phases: &ExperimentPhases) -> String {
    let back = match phases.recovered_after_us {
        None => "never back to it".to_owned(),
        Some(0) => "back to it at once".to_owned(),
        Some(us) => format!("back to it after {}", format_duration(Duration::from_micros(us))),
    };
    let survived = if phases.survived { "survived" } else { "NOT survived" };
    let missing = percent(phases.degradation);
    format!("  {survived}: {missing}% less than the baseline, {back}")
}

fn describe_score(score: &Score) -> Vec<String> {
    let Score { health, performance, integrity, recovery, total, weights } = score;
    let integrity = integrity.map_or(NONE.to_owned(), |part| format!("{part:.2}"));
    let text = format!(
        "{total:.2}: health {health:.2}, performance {performance:.2}, integrity {integrity}, \
         recovery {recovery:.2}; weights {}, {}, {}, {}",
        weights.health, weights.performance, weights.integrity, weights.recovery
    );
    labelled("score", &text, 3)
}

/// A curve: one line for each point, with a bar for the throughput.
fn curve(target: &str, sweep: &Sweep) -> Vec<String> {
    const WIDTH: f64 = 24.0;
    let most = sweep.points.iter().map(|point| point.figures.ok_per_second).fold(0.0, f64::max);
    let name = format!("{target}, {}", sweep.name);
    let row = |name: &str, cells: [&str; 4], bar: &str| {
        let [rate, errors, p50, p99] = cells;
        format!("{name:<22}{rate:>8}{errors:>9}{p50:>8}{p99:>8}  {bar}").trim_end().to_owned()
    };
    let mut lines = vec![row(&name, ["ok/s", "errors%", "p50 ms", "p99 ms"], "")];
    for point in &sweep.points {
        let figures = &point.figures;
        let millis =
            |us: Option<u64>| us.map_or(NONE.to_owned(), |us| format_number((us + 500) / 1_000));
        let length = if most > 0.0 { figures.ok_per_second / most * WIDTH } else { 0.0 };
        let broken = point.promises.iter().find(|p| p.verdict == PromiseVerdict::Fail);
        let broken =
            broken.map_or(String::new(), |promise| format!(" BROKEN: {}", promise.promise));
        let bar = "#".repeat(length.round() as usize) + &broken;
        let cells = [
            format!("{:.1}", figures.ok_per_second),
            percent(figures.refused + figures.unknown),
            millis(figures.latency_p50_us),
            millis(figures.latency_p99_us),
        ];
        lines.push(row(&point.value, cells.each_ref().map(String::as_str), &bar));
    }
    lines
}

/// The totals, and the weakest rows with the commands that repeat them.
fn remarks(matrix: &Matrix, conclusions: &[Conclusions]) -> Vec<String> {
    let promises = || matrix.promises();
    let count = |verdict| promises().filter(|promise| promise.verdict == verdict).count();
    let [kept, broken, unknown] =
        [PromiseVerdict::Pass, PromiseVerdict::Fail, PromiseVerdict::Unknown].map(count);
    let seconds = format!("{:.1} s", matrix.seconds);
    let points =
        matrix.targets.iter().flat_map(|target| &target.sweeps).map(|one| one.points.len());
    let rows: usize = matrix.targets.iter().map(|target| target.rows.len()).chain(points).sum();
    let text = format!(
        "{} times their properties are {}: {kept} kept, {broken} broken, {unknown} unknown",
        format_count(rows as u64, "row"),
        promises().count()
    );
    let mut lines = labelled("cases", &format!("{text}; {seconds}"), 2);
    let with_cases = matrix.groups.iter().filter(|group| group.cases > 0);
    let groups = with_cases.map(|group| format!("{} {}", group.name, group.cases));
    let empty = matrix.groups.iter().filter(|group| group.cases == 0);
    let empty: Vec<&str> = empty.map(|group| group.name.as_str()).collect();
    let mut groups = groups.collect::<Vec<_>>().join(" · ");
    if !empty.is_empty() {
        groups.push_str(&format!("; no target has cases for {}", empty.join(", ")));
    }
    if !matrix.groups.is_empty() {
        lines.extend(labelled("groups", &groups, 4));
    }
    for (place, (target, row)) in weakest_rows(matrix).into_iter().enumerate() {
        let name = format!("{}/{}", target.target, row.name);
        let text = format!("{name}: {}", weakness(row));
        lines.extend(labelled(if place == 0 { "weakest" } else { "" }, &text, 3));
        lines.push(format!("            {}", row.command));
        let advice = conclusions.iter().filter(|one| one.row == name).flat_map(|one| &one.advice);
        lines.extend(advice.flat_map(|advice| labelled("", advice, 4)));
    }
    if matrix.stopped {
        lines.extend(labelled("stopped", "before the end; the metrics cover fewer runs", 2));
    }
    lines
}

fn weakness(row: &MatrixRow) -> String {
    let broken = row.promises.iter().find(|promise| promise.verdict == PromiseVerdict::Fail);
    if let Some(broken) = broken {
        let clause = broken.reason.as_deref().unwrap_or_default();
        return format!(
            "{} of {} runs broke {}: {clause}",
            broken.broken_runs, row.runs, broken.promise
        );
    }
    let outage = format_duration(Duration::from_micros(row.figures.rto_us));
    format!("{}% ok, longest outage {outage}", percent(row.figures.ok))
}

/// The rows with broken promises first, then those in which the fewest operations are fast.
fn weakest_rows(matrix: &Matrix) -> Vec<(&MatrixTarget, &MatrixRow)> {
    let mut all: Vec<(&MatrixTarget, &MatrixRow)> = Vec::new();
    for target in &matrix.targets {
        all.extend(target.rows.iter().map(|row| (target, row)));
    }
    let broken = |row: &MatrixRow| {
        row.promises.iter().filter(|promise| promise.verdict == PromiseVerdict::Fail).count()
    };
    all.retain(|(_, row)| row.name != NO_FAULTS || broken(row) > 0);
    all.sort_by(|(_, one), (_, other)| {
        let speed = one.figures.fast.total_cmp(&other.figures.fast);
        broken(other).cmp(&broken(one)).then(speed)
    });
    all.truncate(WEAKEST);
    all
}

/// The tables as Markdown: for each target one of its faults and one of its scenarios.
pub(crate) fn markdown(matrix: &Matrix) -> String {
    let mut text = String::new();
    for target in &matrix.targets {
        let (name, sentence) = (quote::markdown(&target.target), quote::markdown(&target.sentence));
        text.push_str(&format!("## {name}\n\nThis is {sentence}.\n\n"));
        text.push_str(
            "| fault | what happens | ok | p99 | outage | no leader | properties |\n\
             |---|---|---|---|---|---|---|\n",
        );
        for row in target.rows.iter().filter(|row| !row.scenario) {
            text.push_str(&markdown_row(row));
        }
        if !target.not_claimed.is_empty() {
            let words: Vec<String> =
                target.not_claimed.iter().map(|word| quote::markdown_code(word)).collect();
            text.push_str(&format!(
                "\nNot tested, because the fault model omits them: {}.\n",
                words.join(", ")
            ));
        }
        let scenarios: Vec<&MatrixRow> = target.rows.iter().filter(|row| row.scenario).collect();
        if !scenarios.is_empty() {
            text.push_str(
                "\n| scenario | what happens, and what is expected | ok | p99 | outage | no leader | \
                 properties |\n|---|---|---|---|---|---|---|\n",
            );
            scenarios.into_iter().for_each(|row| text.push_str(&markdown_row(row)));
        }
        text.push('\n');
    }
    text
}

fn markdown_row(row: &MatrixRow) -> String {
    let [ok, latency, outage, leaderless] = cells(&row.figures);
    let unit = |value: String, unit: &str| if value == NONE { value } else { value + unit };
    format!(
        "| {} | {} | {ok}% | {} | {outage} ms | {} | {} |\n",
        quote::markdown_code(&row.name),
        quote::markdown(&row.sentence),
        unit(latency, " ms"),
        unit(leaderless, "%"),
        quote::markdown(&describe_promises(row))
    )
}
