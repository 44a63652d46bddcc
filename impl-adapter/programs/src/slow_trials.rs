//! Watches the trials of programs in virtual time: says where a slow one is busy, ends it at its limit, and keeps its
//! logs.

use schism::internal::{Stopwatch, TrialLimit};
use schism_core::campaign::is_cancelled;
use schism_core::warning::{Survey, WarningKind};
use schism_linux_kernel::Frame;
use schism_linux_kernel::sampling::{Sample, with_sampler};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

/// The real time between two lines about one run.
const LINE_INTERVAL: Duration = Duration::from_secs(10);
/// The real time between two looks at the stage of a run.
const STAGE_INTERVAL: Duration = Duration::from_millis(200);
/// Samples miss the time in Linux and in short processes. So a run also ends after this multiple of its limit in real time.
const REAL_TIME_FACTOR: u32 = 10;
/// The number of the latest samples that decide which place is named.
const RECENT_SAMPLES: usize = 20;

thread_local! {
    static TRIAL: RefCell<Option<Trial>> = const { RefCell::new(None) };
}

/// The current run of a trial.
struct Trial {
    limit: TrialLimit,
    clock: Stopwatch,
    next_line: Duration,
    samples: Vec<Sample>,
    /// Set once the run has exceeded its limit.
    error: Option<String>,
    has_kept_logs: bool,
    /// The simulated time and the stage of the run, and the real time at which that text is renewed.
    stage: String,
    next_stage: Duration,
}

/// The value that occurs most often.
fn most_frequent<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts = BTreeMap::new();
    values.for_each(|value| *counts.entry(value).or_insert(0_usize) += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}

/// The innermost function outside of the runtime libraries, and its thread.
fn describe_place(sample: &Sample) -> String {
    let frames = sample.stack.frames();
    // The stubs of system calls are generated code, too.
    let is_stub = frames.get(1).is_some_and(|caller| !caller.function.is_empty());
    let is_telling = |(depth, frame): &(usize, &Frame)| {
        frame.is_own() || frame.function.is_empty() && (*depth > 0 || !is_stub)
    };
    let frame = frames.iter().enumerate().find(is_telling).map(|(_, frame)| frame);
    let place = match frame.or(frames.first()).filter(|frame| !frame.function.is_empty()) {
        Some(Frame { function, module, .. }) => format!("`{function}` of `{module}`"),
        None => "generated code".to_owned(),
    };
    crate::printable(&format!("{place}, on the thread `{}`", sample.thread))
}

impl Trial {
    fn new(limit: TrialLimit) -> Trial {
        let (clock, samples) = (Stopwatch::start(), Vec::new());
        let (stage, next_stage, error, has_kept_logs) = Default::default();
        let next_line = LINE_INTERVAL;
        Trial { limit, clock, next_line, samples, error, has_kept_logs, stage, next_stage }
    }

    fn describe_activity(&self) -> String {
        let recent = || self.samples.iter().rev().take(RECENT_SAMPLES);
        let Some(node) = most_frequent(recent().map(|sample| &sample.node)) else {
            return "no program has computed for long".to_owned();
        };
        let place = most_frequent(recent().filter(|it| it.node == *node).map(describe_place));
        let name = node.as_deref().unwrap_or("a client or a test");
        format!("{name} is busy, most often in {}", place.unwrap_or_default())
    }

    fn print(&self, text: &str) {
        if let Some(print) = self.limit.print {
            print(&format!("  slow      {}", text.replace('\n', "\n            ")));
        }
    }

    fn poll(&mut self) {
        let (elapsed, limit) = (self.clock.elapsed(), self.limit.cpu_time);
        let times = [
            (Sample::INTERVAL * self.samples.len() as u32, limit, "CPU"),
            (elapsed, limit.saturating_mul(REAL_TIME_FACTOR), "real"),
        ];
        if self.error.is_some() {
            return;
        }
        if let Some((_, limit, kind)) = times.into_iter().find(|(time, limit, _)| time >= limit) {
            self.error = Some(format!(
                "the run has not ended after {} s of {kind} time: {}\n\
                 SCHISM_CASE_TIMEOUT=900s sets the limit.",
                limit.as_secs_f64(),
                self.describe_activity()
            ));
            self.limit.stop.request();
        } else if elapsed >= self.next_line {
            self.next_line = elapsed + LINE_INTERVAL;
            let (seconds, activity) = (elapsed.as_secs(), self.describe_activity());
            self.print(format!("after {seconds} s, {activity}\n{}", self.stage).trim_end());
        }
    }
}

fn add_sample(sample: Sample) -> ControlFlow<()> {
    TRIAL.with_borrow_mut(|trial| trial.as_mut().map(|trial| trial.samples.push(sample)));
    poll();
    if is_cancelled() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

/// See [`Diagnosis::watch_trial`](schism::check::Diagnosis::watch_trial).
pub(crate) fn watch_trial(limit: TrialLimit, run: &mut dyn FnMut()) -> Option<String> {
    let outer = TRIAL.replace(Some(Trial::new(limit)));
    with_sampler(add_sample, run);
    TRIAL.replace(outer)?.error
}

/// Prints a line or cancels the run, if this thread makes a trial and that is due.
pub(crate) fn poll() {
    TRIAL.with_borrow_mut(|trial| trial.iter_mut().for_each(Trial::poll));
}

/// Like [`poll`], for a caller that can say how far the run has come.
pub(crate) fn poll_at(describe_stage: impl FnOnce() -> String) {
    let is_due = |trial: &Trial| trial.clock.elapsed() >= trial.next_stage;
    if TRIAL.with_borrow(|trial| trial.as_ref().is_some_and(is_due)) {
        let stage = describe_stage();
        TRIAL.with_borrow_mut(|trial| {
            let Some(trial) = trial else { return };
            (trial.stage, trial.next_stage) = (stage, trial.clock.elapsed() + STAGE_INTERVAL);
        });
    }
    poll();
}

/// Notes the end of a run. `keep_logs` saves its logs, and adds their place to a text.
pub(crate) fn end_run(keep_logs: impl FnOnce(&str) -> std::io::Result<String>) {
    let with_logs = |text: String| keep_logs(&text).unwrap_or(text);
    TRIAL.with_borrow_mut(|trial| {
        let Some(trial) = trial.as_mut().filter(|trial| !trial.has_kept_logs) else { return };
        trial.has_kept_logs = true;
        match trial.error.take() {
            Some(error) => trial.error = Some(with_logs(error)),
            None if is_cancelled() && !trial.samples.is_empty() => {
                trial.print(&with_logs(format!("stopped; {}", trial.describe_activity())));
            }
            None => *trial = Trial::new(trial.limit.clone()),
        }
    });
}

/// A further line for the error of a failed setup, if this node is still in a loop.
pub(crate) fn describe_busy_node(name: &str, survey: &Survey) -> Option<String> {
    let found = survey.warnings.iter().rfind(|warning| warning.kind == WarningKind::BusyLoop);
    let activity = found.map_or("has a thread that runs without waiting", |it| &it.text);
    let advice = "A long computation without system calls is slowed down like a loop that waits, and needs real time";
    survey.busy_for.map(|_| format!("\n{name} {activity}. {advice}."))
}
