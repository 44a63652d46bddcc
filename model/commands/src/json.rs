//! The results of the commands as JSON: where it is written, and the parts that several commands
//! have. `docs/reference/json.md` describes the fields. New ones may be added, but none is
//! renamed.

use crate::console::{CliError, Console};
use crate::output_file::OutputFile;
use schism::check::{CounterexampleSummary, ReplayResult};
use schism::time::micros;
use schism::verdict::Failure;
use schism_properties::measurements::{DurationHistogram, Measurements};
use schism_recording::behaviour::{Account, Entry, LevelCoverage, SmallCaseCoverage, Topic};
use schism_search::saved_failure::NeighbourResult;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// Version of all objects. It increases if a field changes its meaning.
pub(crate) const VERSION: u32 = 1;

/// An object with these fields, in this order, that can be serialized. Unlike
/// [`serde_json::json`], it keeps the order.
macro_rules! json_object {
    ($($(#[$attribute:meta])* $field:ident: $value:expr),+ $(,)?) => {{
        // A struct whose type parameters have the names of its fields.
        #[allow(non_camel_case_types)]
        mod json_object {
            #[derive(serde::Serialize)]
            pub(super) struct Object<$($field),+> {
                $($(#[$attribute])* pub(super) $field: $field),+
            }
        }
        json_object::Object { $($field: $value),+ }
    }};
}
pub(crate) use json_object;

/// Where to write the JSON.
pub(crate) enum JsonOutput {
    None,
    Stdout,
    File(OutputFile),
}

impl JsonOutput {
    pub(crate) fn open(
        path: Option<&Path>,
        console: &mut Console<'_, '_>,
    ) -> Result<JsonOutput, CliError> {
        match path {
            None => Ok(JsonOutput::None),
            Some(path) if path == Path::new("-") => {
                console.reserve_output_for_json();
                Ok(JsonOutput::Stdout)
            }
            path => OutputFile::open(path).map(JsonOutput::File),
        }
    }

    /// Writes the results. An error is printed, and changes the exit code only if nothing failed.
    pub(crate) fn write(self, value: &impl Serialize, console: &mut Console<'_, '_>) {
        if let Err(error) = self.try_write(value, console) {
            console.report_write_error(&error);
        }
    }

    fn try_write(
        self,
        value: &impl Serialize,
        console: &mut Console<'_, '_>,
    ) -> Result<(), CliError> {
        let text = || {
            serde_json::to_string_pretty(value)
                .map_err(|error| CliError::new(format!("cannot write JSON: {error}")))
        };
        match self {
            JsonOutput::None => Ok(()),
            JsonOutput::Stdout => console.print_json(&text()?),
            JsonOutput::File(file) => text().map(|text| file.write(|| text + "\n", console)),
        }
    }
}

/// The neighbours that ran for a saved failure.
pub(crate) fn neighbours_json(neighbours: &NeighbourResult) -> impl Serialize {
    json_object! {
        tried: neighbours.tried,
        failing: neighbours.failing,
        another_failure: neighbours.other_failures.values().sum::<u64>(),
        unknown: neighbours.unknown,
        tried_when_saved: neighbours.saved_rate.map(|rate| rate.runs),
        failed_when_saved: neighbours.saved_rate.map(|rate| rate.failures),
    }
}

/// One or two words for the result of replaying a saved failure.
pub(crate) fn replay_word(replayed: &ReplayResult) -> &'static str {
    match replayed {
        ReplayResult::SameFailure(_) => "same failure",
        ReplayResult::OtherFailure(_) => "another failure",
        ReplayResult::Passes { .. } if replayed.is_stale() => "stale",
        ReplayResult::Passes { .. } => "passes",
        ReplayResult::Unknown(_) => "unknown",
        ReplayResult::Unreadable(_) => "unreadable",
    }
}

pub(crate) fn evidence_json(evidence: &schism::evidence::Evidence) -> impl Serialize {
    json_object! {
        writes: evidence.writes,
        acknowledged_writes: evidence.acknowledged_writes,
        reads: evidence.reads,
        answered_reads: evidence.answered_reads,
        commands: evidence.commands,
        assertions: evidence.assertions,
    }
}

/// An entry of an [`Account`], in results and in `run.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct AccountEntry {
    topic: String,
    name: String,
    tried: u64,
    completed: u64,
    incomplete: u64,
    skipped: u64,
    note: Option<String>,
}

impl AccountEntry {
    /// A later release may have further topics, which are left out.
    pub(crate) fn add_to(&self, account: &mut Account) {
        let AccountEntry { tried, completed, incomplete, skipped, .. } = *self;
        if let Some(topic) = Topic::parse(&self.topic) {
            let note = self.note.clone();
            account.add(topic, &self.name, &Entry { tried, completed, incomplete, skipped, note });
        }
    }
}

pub(crate) fn account_json(account: &Account) -> Vec<AccountEntry> {
    let entry = |(topic, name, entry): (Topic, &str, &Entry)| {
        let Entry { tried, completed, incomplete, skipped, note } = entry.clone();
        let (topic, name) = (topic.word().to_owned(), name.to_owned());
        AccountEntry { topic, name, tried, completed, incomplete, skipped, note }
    };
    account.entries().map(entry).collect()
}

/// A [`SmallCaseCoverage`], in results and in `run.json`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct SmallCases {
    points: u64,
    single_faults: Level,
    pairs: Level,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Level {
    total: u64,
    tried: u64,
    covered: u64,
}

impl SmallCases {
    /// `None` if a search has failed, or had no small cases.
    pub(crate) fn of(account: &Account) -> Option<SmallCases> {
        let SmallCaseCoverage { points, single_faults, pairs } = account.small_cases;
        let level = |LevelCoverage { total, tried, covered }| Level { total, tried, covered };
        let (single_faults, pairs) = (level(single_faults), level(pairs));
        (points > 0).then_some(SmallCases { points, single_faults, pairs })
    }

    pub(crate) fn add_to(self, account: &mut Account) {
        let level = |Level { total, tried, covered }| LevelCoverage { total, tried, covered };
        let (single_faults, pairs) = (level(self.single_faults), level(self.pairs));
        account.small_cases.add(&SmallCaseCoverage { points: self.points, single_faults, pairs });
    }
}

pub(crate) fn warnings_json(checked: &schism::check::CheckReport) -> Vec<impl Serialize> {
    let objects = checked.warnings().map(|summary| {
        json_object! {
            kind: summary.example.kind.word(),
            cause: &summary.example.cause,
            node: summary.example.node.0,
            text: summary.example.to_string(),
            details: &summary.example.details,
            runs: summary.runs,
            schedule: Some(&summary.schedule).filter(|text| !text.is_empty()),
            file: summary.file.as_ref().map(|file| file.display().to_string()),
        }
    });
    objects.collect()
}

pub(crate) fn control_json(account: &Account) -> Option<impl Serialize> {
    let control = account.control()?;
    Some(json_object! {
        result: control.result.word(),
        cases: control.cases,
        reason: control.reason.to_owned(),
    })
}

pub(crate) fn failures_json(failures: &[Failure]) -> Vec<impl Serialize> {
    failures
        .iter()
        .map(|it| json_object! { property: &it.property, clause: it.wide_clause() })
        .collect()
}

/// Whether clients can see a failure that facts have shown.
pub(crate) fn harm_json(checked: &schism::check::CheckReport) -> Option<impl Serialize> {
    let harm = checked.harm()?;
    Some(json_object! {
        property: harm.failure.as_ref().map(|failure| &failure.property),
        clause: harm.failure.as_ref().map(Failure::wide_clause),
        file: harm.file.as_ref().map(|file| file.display().to_string()),
        runs: harm.runs,
    })
}

pub(crate) fn counterexample_json(found: &CounterexampleSummary) -> impl Serialize {
    json_object! {
        file: found.file.as_ref().map(|file| file.display().to_string()),
        steps: found.steps,
        nodes: found.nodes,
        faults: found.faults,
        original_steps: found.original_steps,
        shrink_runs: found.shrink_runs,
        shrink_seconds: found.shrink_time.as_secs_f64(),
        digest: &found.digest,
        schedule: &found.schedule,
    }
}

/// Times are in microseconds of virtual time, shares from 0 to 1.
pub(crate) fn measurements_json(measures: &Measurements) -> impl Serialize {
    let leaderless = measures.leaderless_share();
    let group = measures.group.as_ref().map(|group| {
        json_object! {
            broadcasts: histogram_json(&group.broadcasts),
            deaths: histogram_json(&group.failure_detection),
            suspected: group.false_suspicions,
            believed_down: group.false_deaths,
        }
    });
    let recovery = measures.recovery.iter().map(|(kind, recovery)| {
        let object = json_object! {
            faults: recovery.faults,
            #[serde(flatten)]
            durations: histogram_json(&recovery.durations),
        };
        (kind.word(), object)
    });
    let gauges = measures.gauges.iter().map(|(name, gauge)| {
        (name, json_object! { min: gauge.min, median: gauge.median(), max: gauge.max })
    });
    json_object! {
        runs: measures.runs,
        time_us: measures.time_us,
        refused: measures.refused_share(),
        unknown: measures.unknown_share(),
        latency: histogram_json(&measures.latency),
        // Null if no node reports that it leads.
        leaderless: leaderless,
        leaderless_max_us: leaderless.map(|_| micros(measures.leaderless_max)),
        // Null if no node reports group members.
        group: group,
        outage: histogram_json(&measures.outages),
        // Null if the nodes do not name requests in their logs.
        acked_writes: measures.acked_writes.map(|writes| {
            json_object! { acked: writes.acked, lost: writes.lost }
        }),
        // By kind of fault; only faults that took effect.
        recovery: recovery.collect::<BTreeMap<_, _>>(),
        // By name; only gauges that nodes report.
        gauges: gauges.collect::<BTreeMap<_, _>>(),
    }
}

fn histogram_json(durations: &DurationHistogram) -> impl Serialize {
    let at = |percent| micros(durations.percentile(percent));
    json_object! {
        count: durations.count(),
        p50_us: at(50.0),
        p90_us: at(90.0),
        p99_us: at(99.0),
        p99_9_us: at(99.9),
        max_us: micros(durations.max()),
    }
}
