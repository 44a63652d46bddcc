//! Compares a matrix with earlier ones: finds the figures that got worse, and shows their trend.

use super::{Figures, Matrix, MatrixRow, PromiseVerdict};
use crate::args;
use crate::console::{CliError, Console, Exit};
use crate::migrate;
use schism_report::explain::{join_lines, labelled};
use serde::Serialize;
use std::path::Path;

/// Reads the JSON of an earlier run.
pub(super) fn read(path: &Path, args: &args::Matrix) -> Result<Matrix, CliError> {
    let name = path.display();
    let text = std::fs::read_to_string(path)
        .map_err(|error| CliError::new(format!("cannot read {name}: {error}")))?;
    let old = migrate::baseline::parse(&text)
        .map_err(|reason| CliError::new(format!("cannot read {name}: {reason}")))?;
    if (old.seed, old.runs) != (args.seed, args.cases) {
        return Err(CliError::new(format!(
            "{name} has other runs, so its figures differ by chance; compare with the same ones: \
             --cases {} --seed {}",
            old.runs, old.seed
        )));
    }
    Ok(old)
}

/// Prints the comparison with the results of `--compare`. Each of them counts, so that a slow decline
/// fails too.
pub(super) fn report(
    old: &[Matrix],
    new: &Matrix,
    trends: &[Trend],
    args: &args::Matrix,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let mut exit = Exit::Passed;
    if old.len() > 1 {
        let changed = trends.iter().filter(|trend| trend.direction != "steady");
        let mut lines: Vec<String> = changed.map(Trend::describe).collect();
        lines.push(format!(
            "{} of {} figures are steady",
            trends.len() - lines.len(),
            trends.len()
        ));
        for (place, line) in lines.iter().enumerate() {
            console.print(&labelled(if place == 0 { "trend" } else { "" }, line, 8).join("\n"))?;
        }
    }
    for (earlier, path) in old.iter().zip(&args.compare).rev() {
        let file = if old.len() > 1 { format!("with {}, ", path.display()) } else { String::new() };
        if !has_common_row(earlier, new) {
            console.print(&format!(
                "  compared  {file}nothing: the two results have no row in common"
            ))?;
            exit = Exit::Inconclusive;
            continue;
        }
        let worse = find_worse(earlier, new, args.tolerance);
        console.print(&text(&file, &worse, args.tolerance))?;
        if !worse.is_empty() {
            return Ok(Exit::Failed);
        }
    }
    Ok(exit)
}

/// One figure in all results.
#[derive(Serialize)]
pub(super) struct Trend {
    /// A target, or one of its rows: `raft-rs/crashes`.
    row: String,
    figure: &'static str,
    /// The oldest first; `None` if a result lacks the figure.
    values: Vec<Option<f64>>,
    /// `steady`, `rising`, `falling` or `varying`.
    direction: &'static str,
}

impl Trend {
    /// Returns `None` if there are fewer than two values.
    fn new(row: &str, figure: &'static str, values: Vec<Option<f64>>) -> Option<Trend> {
        let known: Vec<f64> = values.iter().flatten().copied().collect();
        // JSON can change the last digit of a number.
        let moves = |sign: f64| known.windows(2).any(|two| (two[1] - two[0]) * sign > 1e-9);
        let direction = match (moves(1.0), moves(-1.0)) {
            (false, false) => "steady",
            (true, false) => "rising",
            (false, true) => "falling",
            (true, true) => "varying",
        };
        (known.len() > 1).then(|| Trend { row: row.to_owned(), figure, values, direction })
    }

    fn describe(&self) -> String {
        let Trend { row, figure, values, direction } = self;
        let values = values.iter().map(|value| match (value, *figure) {
            (None, _) => "-".to_owned(),
            (Some(share), "ok" | "leaderless") => format!("{:.1}%", share * 100.0),
            (Some(score), "score") => format!("{score:.2}"),
            (Some(count), "rpo") => count.to_string(),
            (Some(us), _) => format!("{:.1} ms", us / 1_000.0),
        });
        let figure = figure.trim_end_matches("_us").replace('_', " ");
        format!("{row}, {figure} {direction}: {}", values.collect::<Vec<_>>().join(" → "))
    }
}

/// The trends of the scores, and of the main figures of each row.
pub(super) fn trends(old: &[Matrix], new: &Matrix) -> Vec<Trend> {
    type Read = fn(&Figures) -> Option<f64>;
    const FIGURES: [(&str, Read); 5] = [
        ("ok", |figures| Some(figures.ok)),
        ("latency_p99_us", |figures| figures.latency_p99_us.map(|us| us as f64)),
        ("rto_us", |figures| Some(figures.rto_us as f64)),
        ("rpo", |figures| figures.rpo.map(|lost| lost as f64)),
        ("leaderless", |figures| figures.leaderless),
    ];
    let mut trends = Vec::new();
    for target in &new.targets {
        let versions = old
            .iter()
            .chain([new])
            .map(|matrix| matrix.targets.iter().find(|other| other.target == target.target));
        let scores = versions.clone().map(|version| Some(version?.score.as_ref()?.total));
        trends.extend(Trend::new(&target.target, "score", scores.collect()));
        for row in &target.rows {
            let name = format!("{}/{}", target.target, row.name);
            let rows = versions
                .clone()
                .map(|version| version?.rows.iter().find(|other| other.name == row.name));
            for (figure, read) in FIGURES {
                let values = rows.clone().map(|row| read(&row?.figures));
                trends.extend(Trend::new(&name, figure, values.collect()));
            }
        }
    }
    trends
}

/// Whether there is anything to compare.
fn has_common_row(old: &Matrix, new: &Matrix) -> bool {
    new.targets.iter().any(|target| {
        let same_target = old.targets.iter().filter(|old| old.target == target.target);
        same_target
            .flat_map(|old| &old.rows)
            .any(|old| target.rows.iter().any(|row| row.name == old.name))
    })
}

/// Finds what got worse by more than the tolerance, one sentence for each. Rows that only one of
/// the two has are not compared.
fn find_worse(old: &Matrix, new: &Matrix, tolerance: f64) -> Vec<String> {
    let mut worse = Vec::new();
    for target in &new.targets {
        let Some(before) = old.targets.iter().find(|old| old.target == target.target) else {
            continue;
        };
        for row in &target.rows {
            if let Some(old) = before.rows.iter().find(|old| old.name == row.name) {
                let name = format!("{}/{}", target.target, row.name);
                worse.extend(compare_promises(old, row));
                worse.extend(compare_figures(&name, &old.figures, &row.figures, tolerance));
            }
        }
        if let (Some(old), Some(new)) = (&before.score, &target.score)
            && new.total < old.total * (1.0 - tolerance)
        {
            worse.push(format!("{}: score {:.2}, was {:.2}", target.target, new.total, old.total));
        }
    }
    worse
}

fn compare_promises<'a>(
    old: &'a MatrixRow,
    new: &'a MatrixRow,
) -> impl Iterator<Item = String> + 'a {
    let was_kept = |name: &str| {
        let old = old.promises.iter().find(|old| old.promise == name);
        old.is_some_and(|old| old.verdict == PromiseVerdict::Pass)
    };
    let broken = new.promises.iter().filter(|promise| promise.verdict == PromiseVerdict::Fail);
    broken
        .filter(move |promise| was_kept(&promise.promise))
        .map(|promise| format!("{}: broken, was kept", promise.case))
}

/// Differences below these do not count, however large their share is.
const SHARE_MIN: f64 = 0.005;
const MICROS_MIN: f64 = 1_000.0;

fn compare_figures(name: &str, old: &Figures, new: &Figures, tolerance: f64) -> Vec<String> {
    let millis = |us: f64| format!("{:.0} ms", us / 1_000.0);
    let percent = |share: f64| format!("{:.1}%", share * 100.0);
    let exceeds = |old: f64, new: f64, min: f64| new - old > (old * tolerance).max(min);
    let mut worse = Vec::new();
    if old.ok - new.ok > (old.ok * tolerance).max(SHARE_MIN) {
        worse.push(format!("{name}: {} ok, was {}", percent(new.ok), percent(old.ok)));
    }
    let time = |us: Option<u64>| us.unwrap_or(0) as f64;
    for (figure, old, new) in [
        ("p99", time(old.latency_p99_us), time(new.latency_p99_us)),
        ("outage", old.outage_p50_us as f64, new.outage_p50_us as f64),
        ("outage p99", old.outage_p99_us as f64, new.outage_p99_us as f64),
        ("longest outage", old.rto_us as f64, new.rto_us as f64),
    ] {
        if exceeds(old, new, MICROS_MIN) {
            worse.push(format!("{name}: {figure} {}, was {}", millis(new), millis(old)));
        }
    }
    if let (Some(old), Some(new)) = (old.leaderless, new.leaderless)
        && exceeds(old, new, SHARE_MIN)
    {
        worse.push(format!("{name}: no leader {}, was {}", percent(new), percent(old)));
    }
    if let (Some(old), Some(new)) = (old.rpo, new.rpo)
        && new > old
    {
        worse.push(format!("{name}: {new} acknowledged writes lost, was {old}"));
    }
    worse
}

/// Formats the result of a comparison.
fn text(file: &str, worse: &[String], tolerance: f64) -> String {
    let tolerance = format!("{:.0}%", tolerance * 100.0);
    if worse.is_empty() {
        let text = format!("{file}nothing got worse by more than {tolerance}");
        return join_lines(&labelled("compared", &text, 4));
    }
    let text = format!("{file}{} metrics got worse by more than {tolerance}:", worse.len());
    let mut lines = labelled("compared", &text, 4);
    lines.extend(worse.iter().flat_map(|worse| labelled("", worse, 2)));
    join_lines(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_is_worse_beyond_the_tolerance_only() {
        let old = Figures {
            ok: 0.9,
            latency_p99_us: Some(100_000),
            outage_p50_us: 500,
            rto_us: 200_000,
            rpo: Some(0),
            leaderless: Some(0.2),
            ..Figures::default()
        };
        let compare = |new: &Figures| compare_figures("a/b", &old, new, 0.1);
        let same = Figures {
            ok: 0.82,
            latency_p99_us: Some(110_000),
            outage_p50_us: 1_400,
            leaderless: Some(0.21),
            ..old.clone()
        };
        assert_eq!(compare(&same), Vec::<String>::new());
        let worse = Figures {
            ok: 0.8,
            latency_p99_us: Some(111_000),
            outage_p50_us: 1_600,
            rto_us: 100,
            rpo: Some(1),
            leaderless: Some(0.3),
            ..old.clone()
        };
        assert_eq!(
            compare(&worse),
            [
                "a/b: 80.0% ok, was 90.0%",
                "a/b: p99 111 ms, was 100 ms",
                "a/b: outage 2 ms, was 0 ms",
                "a/b: no leader 30.0%, was 20.0%",
                "a/b: 1 acknowledged writes lost, was 0",
            ]
        );
    }
}
