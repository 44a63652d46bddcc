//! The results of the trials as plain data, which is saved as JSON or printed as a table.

mod migrate;

use jiff::Timestamp;
use migrate::VERSION;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

/// The share of trials in which a service should degrade gracefully.
pub const GRACEFUL_TARGET: f64 = 0.85;

/// The observations of a trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Flags {
    /// A connection was lost, and calls failed because of it.
    pub connection_lost: bool,
    /// Calls succeeded after the failure had ended.
    pub recovered: bool,
    /// An operation that was acknowledged or queued is missing, or was applied twice.
    pub data_lost: bool,
    /// Calls failed on a connection that had no fault.
    pub cascading_failure: bool,
    /// During the failure each call ended in time, operations that could not be delivered were
    /// queued, and known answers came from the cache.
    pub graceful_degradation: bool,
}

impl Flags {
    /// Each flag with its name.
    #[must_use]
    pub const fn named(&self) -> [(&'static str, bool); 5] {
        [
            ("connection lost", self.connection_lost),
            ("recovered", self.recovered),
            ("data lost", self.data_lost),
            ("cascading failure", self.cascading_failure),
            ("graceful degradation", self.graceful_degradation),
        ]
    }
}

/// Counts of calls in one phase of a trial.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Calls {
    /// All calls.
    pub requests: u64,
    /// Calls that were answered correctly, possibly after retries.
    pub ok: u64,
    /// Calls that failed.
    pub failed: u64,
}

/// Calls before, during and after the failure.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CallsByPhase {
    /// Before the failure.
    pub before: Calls,
    /// During the failure.
    pub during: Calls,
    /// After the failure.
    pub after: Calls,
}

/// A requirement of a trial, and whether it was met.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Criterion {
    /// The requirement, with the observed value.
    pub what: String,
    /// Whether it was met.
    pub held: bool,
}

/// How a client came back after a failure of its network.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Recovery {
    /// When the failure began, counted from the start of the trial.
    pub lost_at_ms: f64,
    /// Time from the end of the failure until the queue was delivered or a write succeeded; `None` if
    /// neither happened.
    pub recovery_ms: Option<f64>,
    /// Number of attempts in that time. Retries inside a client of the user are not seen.
    pub attempts: u64,
}

impl Recovery {
    pub(super) fn criterion(&self) -> Criterion {
        let Recovery { lost_at_ms, recovery_ms, attempts } = self;
        let back = recovery_ms.map_or("not back".to_owned(), |time| format!("back in {time} ms"));
        Criterion {
            what: format!("lost at {lost_at_ms} ms, {back}, attempts: {attempts}"),
            held: recovery_ms.is_some(),
        }
    }
}

/// The result of one trial of one service.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct TrialResult {
    /// Title of the trial.
    pub name: String,
    /// The kind of network failure.
    #[serde(rename = "type")]
    pub kind: String,
    /// Name of the service.
    pub service: String,
    /// Whether all flags were as expected and all criteria were met.
    pub passed: bool,
    #[serde(default, rename = "inconclusive")]
    pub(super) is_inconclusive: bool,
    /// Duration in milliseconds.
    pub duration_ms: f64,
    /// The observed flags.
    pub flags: Flags,
    /// The expected flags.
    pub expected: Flags,
    /// Further requirements.
    pub criteria: Vec<Criterion>,
    /// The slowest recovery. The trial with many clients measures none.
    #[serde(default)]
    pub recovery: Option<Recovery>,
    /// Attempts after the first one, over all calls.
    pub retries: u64,
    /// Operations that were queued because they could not be delivered.
    pub queued: u64,
    /// Queued operations that were delivered later.
    pub delivered: u64,
    /// Answers from the cache while the service could not be reached.
    pub cached: u64,
    /// The first deviation from what was expected, if any.
    pub error: Option<String>,
    /// Counts of calls by phase.
    pub metrics: CallsByPhase,
    /// Number of successful calls in each tenth of a second, if several clients worked at once.
    #[serde(default)]
    pub throughput: Vec<u64>,
}

/// The results of all trials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// Version of the JSON format.
    pub version: u32,
    /// When the trials ended, in UTC: `20260131_235959`.
    pub stamp: String,
    /// The seed that chose the lost requests.
    pub seed: u64,
    /// Duration in milliseconds.
    pub duration_ms: f64,
    /// The share of trials that passed with graceful degradation, from 0 to 1.
    pub graceful: f64,
    /// The required share.
    pub target: f64,
    /// Whether the required share was reached.
    pub target_met: bool,
    /// The result of each trial of each service.
    pub tests: Vec<TrialResult>,
}

impl Report {
    /// Builds a report from the results of trials.
    #[must_use]
    pub fn new(stamp: String, seed: u64, took: Duration, tests: Vec<TrialResult>) -> Report {
        let graceful = tests.iter().filter(|test| test.is_graceful()).count();
        let graceful = graceful as f64 / tests.len().max(1) as f64;
        Report {
            version: VERSION,
            stamp,
            seed,
            duration_ms: milliseconds(took),
            graceful,
            target: GRACEFUL_TARGET,
            target_met: graceful >= GRACEFUL_TARGET,
            tests,
        }
    }

    /// Saves the report in this folder, which is created if it doesn't exist. Returns the path of
    /// the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&self, folder: &Path) -> io::Result<PathBuf> {
        let file = folder.join(format!("resilience-{}.json", self.stamp));
        let text = serde_json::to_string_pretty(self)? + "\n";
        fs::create_dir_all(folder)?;
        schism_base::result_file::write(&file, text).map(|()| file)
    }

    /// Reads a saved report.
    ///
    /// # Errors
    /// The file cannot be read, isn't a report, or has the version of a later release.
    pub fn read(file: &Path) -> io::Result<Report> {
        migrate::parse(&schism_base::text::read_text(file)?)
    }

    /// Whether all trials passed and the target was met.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.target_met && self.tests.iter().all(|test| test.passed)
    }

    /// Whether some trials are [inconclusive](TrialResult::is_inconclusive), and all others passed.
    #[must_use]
    pub fn is_inconclusive(&self) -> bool {
        let mut open = self.tests.iter().filter(|test| !test.passed).peekable();
        open.peek().is_some() && open.all(TrialResult::is_inconclusive)
    }
}

impl TrialResult {
    /// Whether it did not pass, but the host stalled for so long that the service may be correct. The JSON key is
    /// `inconclusive`.
    #[must_use]
    pub const fn is_inconclusive(&self) -> bool {
        self.is_inconclusive
    }

    /// Whether the trial passed with graceful degradation.
    #[must_use]
    pub const fn is_graceful(&self) -> bool {
        self.passed && self.flags.graceful_degradation
    }
}

/// Converts to milliseconds, rounded to one decimal.
pub(super) fn milliseconds(span: Duration) -> f64 {
    (span.as_secs_f64() * 10_000.0).round() / 10.0
}

/// The table, followed by the reasons of failed trials and by the target.
pub fn table(report: &Report) -> String {
    let mut text = String::new();
    let passed = report.tests.iter().filter(|test| test.passed).count();
    let total = report.tests.len();
    let seconds = report.duration_ms / 1_000.0;
    let verdict = if report.passed() { "passed" } else { failure_word(report.is_inconclusive()) };
    line(
        &mut text,
        &format!(
            "resilience: {verdict}, {passed} of {total} trials, {seconds:.1} s, seed {:#x}",
            report.seed
        ),
    );
    let mut service = "";
    for test in &report.tests {
        if test.service != service {
            service = &test.service;
            let heads = "time  lost back data casc grace  before during  after retries";
            line(&mut text, &format!("\n  {service:<19}{heads}"));
        }
        row(&mut text, test);
    }
    let mut service = "";
    for test in &report.tests {
        let Some(recovery) = test.recovery else { continue };
        if std::mem::replace(&mut service, &test.service) != test.service {
            line(&mut text, &format!("\n  {service}: the slowest recovery of each trial"));
        }
        line(&mut text, &format!("    {:<16} {}", test.kind, recovery.criterion().what));
    }
    for test in report.tests.iter().filter(|test| !test.throughput.is_empty()) {
        let counts: Vec<String> = test.throughput.iter().map(ToString::to_string).collect();
        let TrialResult { service, kind, .. } = test;
        line(&mut text, &format!("\n  {service}, {kind}: calls answered in each 100 ms"));
        line(&mut text, &format!("    {}", counts.join(" ")));
    }
    for test in report.tests.iter().filter(|test| !test.passed) {
        let error = test.error.as_deref().unwrap_or("no reason was given");
        let word = failure_word(test.is_inconclusive);
        line(&mut text, &format!("\n  {word}  {}, {}\n          {error}", test.service, test.name));
    }
    if !report.passed() {
        line(&mut text, "\n  `!` marks an unexpected value");
    }
    let met = if report.target_met { "met" } else { "NOT met" };
    let (share, target) = (report.graceful * 100.0, report.target * 100.0);
    line(
        &mut text,
        &format!("\n  graceful degradation: {share:.0}%, the target of {target:.0}% is {met}"),
    );
    text
}

const fn failure_word(is_inconclusive: bool) -> &'static str {
    if is_inconclusive { "UNKNOWN" } else { "FAILED" }
}

fn line(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}

fn row(text: &mut String, test: &TrialResult) {
    let TrialResult { kind, flags, metrics, .. } = test;
    let calls = |Calls { requests, ok, .. }: Calls| format!("{ok}/{requests}");
    let mark = |observed: bool, expected: bool| {
        let word = if observed { "yes" } else { "-" };
        format!("{word}{}", if observed == expected { "" } else { "!" })
    };
    let flags: Vec<String> = flags
        .named()
        .into_iter()
        .zip(test.expected.named())
        .map(|((_, observed), (_, expected))| mark(observed, expected))
        .collect();
    let numbers = [metrics.before, metrics.during, metrics.after].map(calls);
    let seconds = test.duration_ms / 1_000.0;
    let flags =
        format!("{:<4} {:<4} {:<4} {:<4} {:<5}", flags[0], flags[1], flags[2], flags[3], flags[4]);
    let [before, during, after] = numbers;
    let failed = if test.passed {
        String::new()
    } else {
        format!("  {}", failure_word(test.is_inconclusive))
    };
    let row = format!(
        "    {kind:<15} {seconds:>5.2}  {flags} {before:>7} {during:>6} {after:>6} {:>7}{failed}",
        test.retries
    );
    line(text, &row);
}

/// The current time in UTC, as in `20260131_235959`.
#[must_use]
pub fn timestamp() -> String {
    #[expect(clippy::disallowed_methods, reason = "a file's name tells when it was written")]
    let now = SystemTime::now();
    Timestamp::try_from(now).unwrap_or_default().strftime("%Y%m%d_%H%M%S").to_string()
}
