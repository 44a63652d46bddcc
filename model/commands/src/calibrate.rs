//! `schism calibrate`: measures the effort to find each mutant, and counts false alarms on healthy
//! targets.
//!
//! One easy mutant is the canary. If a search misses it, the measurement itself is broken, and no
//! results are printed.

use crate::Cli;
use crate::args;
use crate::console::{CliError, Console, Exit, ProgressBar};
use crate::generated_page::GeneratedPage;
use crate::json::{JsonOutput, VERSION, json_object};
use crate::mutant::Mutant;
use crate::program::Program;
use crate::target::{Entry, TrialRunner};
use schism::error::Error;
use schism::internal::{Stopwatch, Trial, TrialFailure};
use schism::verdict::Failure;
use schism_core::campaign;
use schism_core::campaign::{CaseTimeout, Effort, StopFlag, StuckIn};
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::time::Duration;

mod tables;

/// A mutant, and the entry of the command line that runs it.
type KnownMutant<'a> = (&'a Entry, &'a Mutant);

/// The JSON repeats the results as `guided` for mutants that take more schedules than this to find.
const GUIDED_ABOVE: u64 = 100;

pub(crate) fn calibrate(
    cli: &Cli,
    args: &args::Calibrate,
    program: &Program,
    console: &mut Console<'_, '_>,
) -> Result<Exit, CliError> {
    let mutants = chosen_mutants(cli, args, program)?;
    let canary = find_canary(cli)?;
    let page = args.markdown.as_deref().map(|path| GeneratedPage::open(path, "calibrate"));
    let page = page.transpose()?;
    let json = JsonOutput::open(args.json.file(), console)?;
    let clock = Stopwatch::start();
    // Search for the canary first, so that a broken measurement ends early.
    let canary_results = measure(&[canary], args, console)?;
    check_canary(&canary_results[0], args.seeds)?;
    let others: Vec<KnownMutant<'_>> =
        mutants.iter().filter(|(entry, _)| entry.name != canary.0.name).copied().collect();
    let mut results = measure(&others, args, console)?;
    let cpu_seconds =
        canary_results.iter().chain(&results).map(|result| result.stats.cpu_seconds()).sum();
    if mutants.len() > others.len() {
        results.extend(canary_results);
    }
    // Sort by order of registration.
    results.sort_by_key(|result| mutants.iter().position(|(_, known)| known.id == result.mutant));
    for result in &mut results {
        let is_hard = result.stats.schedules_median.is_none_or(|median| median > GUIDED_ABOVE);
        result.guided = is_hard.then(|| result.stats.clone());
    }
    let mut healthy = Vec::new();
    for entry in cli.entries.iter().filter(|entry| entry.is_healthy() && args.healthy > 0) {
        healthy.push(count_false_alarms(entry, args, console)?);
    }
    let calibration = Calibration {
        version: VERSION,
        seeds: args.seeds,
        seed: args.seed,
        cpu_seconds_max: args.seconds.as_secs_f64(),
        canary: canary.1.id.clone(),
        mutants: results,
        healthy,
        cpu_seconds,
        guided_above: GUIDED_ABOVE,
        guided_cpu_seconds: 0.0,
        seconds: clock.elapsed().as_secs_f64(),
    };
    console.print(&tables::text(&calibration))?;
    if let Some(page) = page {
        page.write(&tables::markdown(&calibration))?;
    }
    json.write(&calibration, console);
    Ok(calibration.exit())
}

fn chosen_mutants<'a>(
    cli: &'a Cli,
    args: &args::Calibrate,
    program: &Program,
) -> Result<Vec<KnownMutant<'a>>, CliError> {
    let mut mutants = Vec::new();
    for name in &args.mutants {
        let full = if name.starts_with("mutant:") { name } else { &format!("mutant:{name}") };
        let entry = cli.find(full, program)?;
        mutants.extend(entry.mutant.as_ref().map(|mutant| (entry, mutant)));
    }
    if mutants.is_empty() {
        mutants.extend(all_mutants(cli));
    }
    Ok(mutants)
}

fn all_mutants(cli: &Cli) -> impl Iterator<Item = KnownMutant<'_>> {
    cli.entries.iter().filter_map(|entry| Some((entry, entry.mutant.as_ref()?)))
}

fn find_canary(cli: &Cli) -> Result<KnownMutant<'_>, CliError> {
    let named =
        |(entry, _): &KnownMutant<'_>| cli.canary.as_ref().is_none_or(|id| *id == entry.name);
    all_mutants(cli).find(named).ok_or_else(|| {
        let wanted = cli.canary.as_deref().unwrap_or("one");
        CliError::new(format!(
            "nothing to measure: {wanted} is not a mutant of this command; add it with \
             `schism_commands::cli().mutant(..)`"
        ))
    })
}

fn check_canary(canary: &MutantResult, seeds: u32) -> Result<(), CliError> {
    if canary.stats.found == seeds as usize {
        return Ok(());
    }
    Err(CliError::new(format!(
        "the measurement is broken: every search must find the test bug {} ({}), but only {} of \
         {seeds} did.\nSo the other results would not be reliable. Does this bug still have an \
         effect, and do its faults happen?",
        canary.target, canary.sentence, canary.stats.found
    )))
}

/// Searches for each mutant from each seed.
fn measure(
    mutants: &[KnownMutant<'_>],
    args: &args::Calibrate,
    console: &Console<'_, '_>,
) -> Result<Vec<MutantResult>, CliError> {
    let by_mutant = run_searches(mutants, args, console)?;
    let results = mutants.iter().zip(by_mutant).map(|((entry, mutant), trials)| {
        let test_cases = entry.target.max_cases();
        MutantResult::new(entry, mutant, test_cases, &trials)
    });
    Ok(results.collect())
}

/// Runs all searches, each on one thread. The results are grouped by mutant and sorted by seed.
fn run_searches(
    mutants: &[KnownMutant<'_>],
    args: &args::Calibrate,
    console: &Console<'_, '_>,
) -> Result<Vec<Vec<Trial>>, CliError> {
    let runners: Vec<TrialRunner> = mutants
        .iter()
        .map(|(entry, _)| entry.target.trial_runner(args.seconds))
        .collect::<Result<_, _>>()?;
    let (count, seeds, first) = (mutants.len(), args.seeds as usize, args.seed);
    let effort = Effort {
        cases: (count * seeds) as u64,
        time: None,
        jobs: args.jobs.unwrap_or_default() as usize,
    };
    // Alternate between mutants, so that slow ones do not all come last.
    let search = move |done: &mut Vec<FinishedSearch>, number: u64| {
        let (mutant, seed) = (number as usize % count, first.wrapping_add(number / count as u64));
        let trial = runners[mutant](seed);
        let failed = trial.is_err();
        done.push((mutant, trial));
        failed
    };
    let name = if count == 1 { "the canary" } else { "mutants" };
    let bar =
        ProgressBar::new(console.is_terminal(), name, effort.limit(), None).with_unit("searches");
    // The limit counts CPU time. Real time is longer on a busy machine, and includes shrinking.
    let timeout =
        CaseTimeout { limit: args.seconds * 20 + Duration::from_secs(120), error: stuck_error };
    // Ctrl-C ends the process at once: an incomplete measurement has no use.
    let (stop, progress) = (StopFlag::default(), &mut |done| bar.set_count(done));
    let outcome = campaign::run_with_timeout(&effort, &stop, &timeout, Vec::new, search, progress);
    bar.finish();
    let mut by_mutant: Vec<Vec<Trial>> = vec![Vec::new(); count];
    for (mutant, trial) in outcome?.0.into_iter().flatten() {
        let trial = trial.map_err(|error| error.with_context(&mutants[mutant].0.name))?;
        by_mutant[mutant].push(trial);
    }
    for trials in &mut by_mutant {
        trials.sort_by_key(|trial| trial.seed.wrapping_sub(first));
    }
    Ok(by_mutant)
}

/// The index of a mutant, and the result of one search.
type FinishedSearch = (usize, Result<Trial, Error>);

fn stuck_error(_: u64, limit: Duration, _: &StuckIn) -> Error {
    Error::new(format!(
        "a hunt has not ended after {} s of real time: a mutant or a property hangs; `check` on \
         each mutant shows which",
        limit.as_secs()
    ))
}

fn count_false_alarms(
    entry: &Entry,
    args: &args::Calibrate,
    console: &Console<'_, '_>,
) -> Result<HealthyResult, CliError> {
    let bar = ProgressBar::new(console.is_terminal(), &entry.name, Some(args.healthy), None);
    let jobs = args.jobs.unwrap_or_default() as usize;
    let progress = &mut |done| bar.set_count(done);
    let alarms = entry.target.0.clone().find_false_alarms(args.seed, args.healthy, jobs, progress);
    bar.finish();
    let alarms = alarms.map_err(|error| error.with_context(&entry.name))?;
    let first = alarms.failures.first();
    Ok(HealthyResult {
        target: entry.name.clone(),
        schedules: alarms.cases,
        alarms: alarms.failures.len(),
        unknown: alarms.unknown,
        seed: args.seed,
        first_alarm: first.map(|(case, _)| *case),
        property: first.map(|(_, failure)| failure.property.clone()),
        clause: first.map(|(_, failure)| failure.clause.clone()),
        seconds: alarms.elapsed.as_secs_f64(),
    })
}

/// The whole measurement.
#[derive(Serialize)]
struct Calibration {
    version: u32,
    seeds: u32,
    seed: u64,
    cpu_seconds_max: f64,
    canary: String,
    mutants: Vec<MutantResult>,
    healthy: Vec<HealthyResult>,
    cpu_seconds: f64,
    guided_above: u64,
    guided_cpu_seconds: f64,
    seconds: f64,
}

/// The results for one mutant.
#[derive(Clone, Serialize)]
struct MutantResult {
    mutant: String,
    target: String,
    sentence: String,
    #[serde(flatten)]
    stats: SearchStats,
    test_cases: Option<u64>,
    found_by_a_test: usize,
    property: Option<String>,
    clause: Option<String>,
    found_so: usize,
    found_as_named: usize,
    steps: Option<u64>,
    steps_best: Option<u64>,
    known_steps: usize,
    shrink_runs: Option<u64>,
    shrink_cpu_seconds: Option<f64>,
    /// A released key: a copy of `stats`, for mutants that are hard to find.
    guided: Option<SearchStats>,
}

/// Statistics of the searches for one mutant.
#[derive(Clone, Serialize)]
struct SearchStats {
    seeds: usize,
    found: usize,
    schedules_median: Option<u64>,
    schedules_interval: Option<(u64, Option<u64>)>,
    schedules_p95: Option<u64>,
    cpu_seconds_median: Option<f64>,
    cpu_seconds_interval: Option<(f64, Option<f64>)>,
    cpu_seconds_p95: Option<f64>,
    #[serde(serialize_with = "serialize_searches")]
    hunts: Vec<Trial>,
}

impl SearchStats {
    fn new(trials: &[Trial]) -> SearchStats {
        let found = |figure: fn(&Trial) -> f64| {
            summarize(trials.iter().map(|trial| trial.found.as_ref().map(|_| figure(trial))))
        };
        let schedules = found(|trial| trial.schedules as f64);
        let cpu = found(|trial| trial.cpu.as_secs_f64());
        let interval = schedules.interval;
        SearchStats {
            seeds: trials.len(),
            found: trials.iter().filter(|trial| trial.found.is_some()).count(),
            schedules_median: schedules.median.map(whole),
            schedules_interval: interval.map(|(low, high)| (whole(low), high.map(whole))),
            schedules_p95: schedules.p95.map(whole),
            cpu_seconds_median: cpu.median,
            cpu_seconds_interval: cpu.interval,
            cpu_seconds_p95: cpu.p95,
            hunts: trials.to_vec(),
        }
    }

    /// CPU time of all searches, including shrinking.
    fn cpu_seconds(&self) -> f64 {
        let shrinking = |trial: &Trial| {
            trial.found.as_ref().map_or(0.0, |found| found.shrink_cpu.as_secs_f64())
        };
        let total = |trial: &Trial| trial.cpu.as_secs_f64() + shrinking(trial);
        self.hunts.iter().map(total).sum()
    }
}

fn serialize_searches<S: Serializer>(trials: &[Trial], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(trials.iter().map(|trial| {
        let found = trial.found.as_ref();
        json_object! {
            seed: trial.seed,
            schedules: trial.schedules,
            cpu_seconds: trial.cpu.as_secs_f64(),
            found: found.is_some(),
            property: found.map(|found| &found.failure.property),
            clause: found.map(|found| &found.failure.clause),
            steps: found.map(|found| found.steps),
            original_steps: found.map(|found| found.original_steps),
            shrink_runs: found.map(|found| found.shrink_runs),
            shrink_cpu_seconds: found.map(|found| found.shrink_cpu.as_secs_f64()),
        }
    }))
}

/// The results for a healthy target.
#[derive(Serialize)]
struct HealthyResult {
    target: String,
    schedules: u64,
    alarms: usize,
    unknown: u64,
    seed: u64,
    first_alarm: Option<u64>,
    property: Option<String>,
    clause: Option<String>,
    seconds: f64,
}

impl MutantResult {
    /// Summarises the searches for a mutant. `test_cases` is the default number of cases of its
    /// check.
    fn new(
        entry: &Entry,
        mutant: &Mutant,
        test_cases: Option<u64>,
        trials: &[Trial],
    ) -> MutantResult {
        let failures: Vec<&TrialFailure> = trials.iter().filter_map(|t| t.found.as_ref()).collect();
        let frequent = most_frequent(failures.iter().map(|found| &found.failure));
        let median = |figure: fn(&TrialFailure) -> f64| {
            summarize(failures.iter().map(|found| Some(figure(found)))).median
        };
        let in_a_test = |trial: &&Trial| {
            trial.found.is_some() && test_cases.is_none_or(|most| trial.schedules <= most)
        };
        MutantResult {
            mutant: mutant.id.clone(),
            target: entry.name.clone(),
            sentence: entry.description.clone(),
            stats: SearchStats::new(trials),
            test_cases,
            found_by_a_test: trials.iter().filter(in_a_test).count(),
            property: frequent.map(|(failure, _)| failure.property.clone()),
            clause: frequent.map(|(failure, _)| failure.clause.clone()),
            found_so: frequent.map_or(0, |(_, count)| count),
            found_as_named: failures
                .iter()
                .filter(|found| mutant.is_revealed_by(&found.failure))
                .count(),
            steps: median(|found| found.steps as f64).map(whole),
            steps_best: failures.iter().map(|found| found.steps as u64).min(),
            known_steps: mutant.known_steps,
            shrink_runs: median(|found| found.shrink_runs as f64).map(whole),
            shrink_cpu_seconds: median(|found| found.shrink_cpu.as_secs_f64()),
            guided: None,
        }
    }
}

impl Calibration {
    /// False alarms count as failures. Mutants that were not found do not.
    fn exit(&self) -> Exit {
        if self.healthy.iter().any(|target| target.alarms > 0) {
            Exit::Failed
        } else if self.healthy.iter().any(|target| target.unknown > 0) {
            Exit::Inconclusive
        } else {
            Exit::Passed
        }
    }
}

/// The most frequent failure; of several, the first by name.
fn most_frequent<'a>(failures: impl Iterator<Item = &'a Failure>) -> Option<(&'a Failure, usize)> {
    let mut times: BTreeMap<&Failure, usize> = BTreeMap::new();
    for failure in failures {
        *times.entry(failure).or_default() += 1;
    }
    times.into_iter().max_by(|(one, n), (other, m)| n.cmp(m).then(other.cmp(one)))
}

/// Converts a count that was computed as a float.
fn whole(value: f64) -> u64 {
    value as u64
}

/// The median of a set of searches, its confidence interval and the 95th percentile.
///
/// Search times are not normally distributed, and some searches are cut off. So nothing is
/// averaged: a search that was cut off simply ranks last. The interval for the median follows from
/// the binomial distribution, whatever the distribution of the times (Conover, "Practical
/// Nonparametric Statistics").
#[derive(Clone, Copy, PartialEq, Debug)]
struct OrderStatistics {
    /// The median; `None` if that search was cut off.
    median: Option<f64>,
    /// Confidence interval of at least 95% for the median. The upper end is `None` if that search
    /// was cut off. Fewer than six searches have no interval.
    interval: Option<(f64, Option<f64>)>,
    /// The 95th percentile; `None` if that search was cut off.
    p95: Option<f64>,
}

/// Summarises values. `None` ranks after all others.
fn summarize(values: impl IntoIterator<Item = Option<f64>>) -> OrderStatistics {
    let mut values: Vec<Option<f64>> = values.into_iter().collect();
    values.sort_by(|one, other| {
        let rank = |value: &Option<f64>| value.unwrap_or(f64::INFINITY);
        rank(one).total_cmp(&rank(other))
    });
    let n = values.len();
    // Ranks start at 1. For an even number this is the lower middle value, so that the median is a
    // search that really happened.
    let at = |rank: usize| values.get(rank.wrapping_sub(1)).copied().flatten();
    let interval = rank_below(n).and_then(|rank| Some((at(rank)?, at(n + 1 - rank))));
    OrderStatistics { median: at(n.div_ceil(2)), interval, p95: at((n * 19).div_ceil(20)) }
}

/// The largest rank, from either end, that still gives a 95% interval for the median: at most 2.5%
/// of `n` coin tosses show heads fewer times than that.
fn rank_below(n: usize) -> Option<usize> {
    let mut term = 0.5_f64.powi(i32::try_from(n).ok()?);
    let (mut sum, mut rank) = (0.0, 0);
    while rank < n {
        sum += term;
        if sum > 0.025 {
            break;
        }
        term *= (n - rank) as f64 / (rank + 1) as f64;
        rank += 1;
    }
    (rank > 0).then_some(rank)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confidence_ranks_match_the_published_table() {
        // Conover 1999, table A3. With six tosses, both tails together have a probability of 2/64.
        for (n, rank) in [(5, None), (6, Some(1)), (9, Some(2)), (15, Some(4)), (21, Some(6))] {
            assert_eq!(rank_below(n), rank, "{n}");
        }
        assert_eq!((rank_below(100), rank_below(0)), (Some(40), None));
    }

    #[test]
    fn the_summary_takes_values_by_rank() {
        let all = summarize((1..=21).rev().map(|n| Some(f64::from(n))));
        let interval = Some((6.0, Some(16.0)));
        assert_eq!(all, OrderStatistics { median: Some(11.0), interval, p95: Some(20.0) });
        let one = summarize([Some(7.0)]);
        assert_eq!(one, OrderStatistics { median: Some(7.0), interval: None, p95: Some(7.0) });
    }

    #[test]
    fn unfinished_trials_rank_after_all_others() {
        let some = |cut: u32| summarize((1..=21).map(|n| (n > cut).then(|| f64::from(n))));
        let interval = Some((16.0, None));
        assert_eq!(some(10), OrderStatistics { median: Some(21.0), interval, p95: None });
        assert_eq!(some(11).median, None);
        assert_eq!(some(21), OrderStatistics { median: None, interval: None, p95: None });
        assert_eq!(summarize([]), OrderStatistics { median: None, interval: None, p95: None });
    }
}
