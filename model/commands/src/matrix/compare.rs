//! Compares a matrix with an earlier one, and finds the figures that got worse.

use super::{Figures, Matrix, MatrixRow, PromiseVerdict};
use crate::args;
use crate::console::CliError;
use schism::explain::{join_lines, labelled};
use std::path::Path;

/// Reads the JSON of an earlier run.
pub(super) fn read(path: &Path, args: &args::Matrix) -> Result<Matrix, CliError> {
    let name = path.display();
    let text = std::fs::read_to_string(path)
        .map_err(|error| CliError::new(format!("cannot read {name}: {error}")))?;
    let old: Matrix = serde_json::from_str(&text).map_err(|error| {
        CliError::new(format!("{name} was not written by `matrix --json`: {error}"))
    })?;
    if (old.seed, old.runs) != (args.seed, args.cases) {
        return Err(CliError::new(format!(
            "{name} has other runs, so its figures differ by chance; compare with the same ones: \
             --cases {} --seed {}",
            old.runs, old.seed
        )));
    }
    Ok(old)
}

/// Whether there is anything to compare.
pub(super) fn has_common_row(old: &Matrix, new: &Matrix) -> bool {
    new.targets.iter().any(|target| {
        let same_target = old.targets.iter().filter(|old| old.target == target.target);
        same_target
            .flat_map(|old| &old.rows)
            .any(|old| target.rows.iter().any(|row| row.name == old.name))
    })
}

/// Finds what got worse by more than the tolerance, one sentence for each. Rows that only one of
/// the two has are not compared.
pub(super) fn find_worse(old: &Matrix, new: &Matrix, tolerance: f64) -> Vec<String> {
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
pub(super) fn text(worse: &[String], tolerance: f64) -> String {
    let tolerance = format!("{:.0}%", tolerance * 100.0);
    if worse.is_empty() {
        let text = format!("nothing got worse by more than {tolerance}");
        return join_lines(&labelled("compared", &text, 2));
    }
    let text = format!("{} metrics got worse by more than {tolerance}:", worse.len());
    let mut lines = labelled("compared", &text, 2);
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
