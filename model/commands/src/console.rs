//! Input and output of the commands: streams, errors, exit codes, colours and the progress bar. If
//! the reader closes the output early, as in `schism list | head -1`, the rest is discarded and the
//! exit code stays the same.

use anstream::{AutoStream, ColorChoice};
use clap::builder::styling::{AnsiColor, Style};
use indicatif::{ProgressDrawTarget, ProgressState, ProgressStyle};
use schism::check::CheckVerdict;
use schism::error::Error;
use schism_core::campaign::{ReplayRuns, StopFlag};
use schism_report::explain::{Report, format_number};
use std::cell::Cell;
use std::io::{ErrorKind, IsTerminal, Read, Write};
use std::time::Duration;

const DETAILS_HINT: &str = "--verbose prints the full report, with commands for debugging";

/// The streams that a command reads from and writes to.
pub struct Streams<'a> {
    /// Read if a file is given as `-`.
    pub input: &'a mut dyn Read,
    /// Receives the results.
    pub out: &'a mut dyn Write,
    /// Receives progress and errors.
    pub err: &'a mut dyn Write,
    /// Whether `err` is a terminal, so that a progress bar can be drawn.
    pub terminal: bool,
}

impl Streams<'_> {
    /// Runs something with the standard streams of this process.
    pub(crate) fn with_process<T>(run: impl FnOnce(&mut Streams<'_>) -> T) -> T {
        let (mut input, mut out, mut err) =
            (std::io::stdin(), std::io::stdout(), std::io::stderr());
        let terminal = err.is_terminal();
        run(&mut Streams { input: &mut input, out: &mut out, err: &mut err, terminal })
    }
}

/// The result of a command. If a command has several results, the one that is listed last here
/// determines the exit code.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Exit {
    Passed,
    Inconclusive,
    /// Ctrl-C was pressed before anything was found.
    Interrupted,
    Failed,
    Misuse,
    /// For `git bisect run`: this commit can't be judged.
    Skip,
    /// For `git bisect run`: no commit can be judged.
    NoBisect,
}

impl Exit {
    pub(crate) const fn code(self) -> u8 {
        match self {
            Exit::Passed => 0,
            Exit::Failed => 1,
            Exit::Misuse => 2,
            Exit::Inconclusive => 3,
            Exit::Skip => 125,
            Exit::NoBisect => 128,
            // The exit code of a process that SIGINT ended, so that shell loops and scripts stop
            // too.
            Exit::Interrupted => 130,
        }
    }

    /// The verdict that this result stands for.
    pub(crate) const fn verdict(self) -> CheckVerdict {
        match self {
            Exit::Passed => CheckVerdict::Pass,
            Exit::Failed => CheckVerdict::Fail,
            _ => CheckVerdict::Unknown,
        }
    }

    /// The exit code for an outcome. An unknown outcome counts as interrupted if Ctrl-C was
    /// pressed.
    pub(crate) fn of(outcome: CheckVerdict, stop: &StopFlag) -> Exit {
        match outcome {
            CheckVerdict::Unknown if stop.is_requested() => Exit::Interrupted,
            outcome => outcome.into(),
        }
    }
}

impl From<CheckVerdict> for Exit {
    fn from(outcome: CheckVerdict) -> Exit {
        match outcome {
            CheckVerdict::Pass => Exit::Passed,
            CheckVerdict::Fail => Exit::Failed,
            CheckVerdict::Unknown => Exit::Inconclusive,
        }
    }
}

/// An error message for the user.
#[derive(Debug)]
pub(crate) struct CliError {
    text: String,
    /// The topic of the manual that helps with it, if not the usual one of the command.
    topic: Option<&'static str>,
}

impl CliError {
    pub(crate) fn new(text: impl Into<String>) -> CliError {
        CliError { text: text.into(), topic: None }
    }

    pub(crate) fn with_topic(self, topic: Option<&'static str>) -> CliError {
        CliError { topic, ..self }
    }

    pub(crate) fn first_line(&self) -> &str {
        self.text.lines().next().unwrap_or_default()
    }

    pub(crate) fn cannot_write(path: &std::path::Path, error: &std::io::Error) -> CliError {
        CliError::new(format!("cannot write {}: {error}", path.display()))
            .with_topic(Some("command-line#output-files"))
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> CliError {
        CliError::new(error.to_string()).with_topic(error.is_in_set_up().then_some("target-files"))
    }
}

/// Writes text for people: to standard output, or to standard error if JSON goes to standard
/// output.
pub(crate) struct Console<'a, 's> {
    streams: &'a mut Streams<'s>,
    /// Whether standard output is reserved for JSON.
    stdout_is_json: bool,
    /// Whether to colour text on standard output, and on standard error.
    colours: [bool; 2],
    /// Width of the terminal; 0 if it is unknown.
    pub columns: usize,
    /// The topic of the manual to recommend if the command ends with an error.
    pub topic: Option<&'static str>,
    /// Whether the user asked for full reports.
    pub is_verbose: bool,
    /// Whether to shorten reports to the size of a screen.
    pub abridges: bool,
    closed: bool,
    /// Whether a file with results could not be written.
    write_failed: bool,
}

impl<'a, 's> Console<'a, 's> {
    pub(crate) fn new(streams: &'a mut Streams<'s>, colours: [bool; 2]) -> Console<'a, 's> {
        Console {
            streams,
            stdout_is_json: false,
            colours,
            columns: 0,
            topic: None,
            is_verbose: false,
            abridges: false,
            closed: false,
            write_failed: false,
        }
    }

    /// Reserves standard output for JSON.
    pub(crate) fn reserve_output_for_json(&mut self) {
        self.stdout_is_json = true;
    }

    /// Whether a progress bar can be drawn.
    pub(crate) fn is_terminal(&self) -> bool {
        self.streams.terminal
    }

    /// Prints text for people, and ends the line.
    pub(crate) fn print(&mut self, text: &str) -> Result<(), CliError> {
        let stream =
            if self.stdout_is_json { &mut *self.streams.err } else { &mut *self.streams.out };
        let coloured = self.colours[usize::from(self.stdout_is_json)].then(|| add_colours(text));
        write_text(stream, coloured.as_deref().unwrap_or(text), &mut self.closed)
    }

    /// The part of a report to print. A result without a verdict is printed in full, since any line may explain it.
    pub(crate) fn abridge(&self, report: &Report, verdict: CheckVerdict) -> String {
        match verdict {
            CheckVerdict::Pass if self.abridges => report.clone().abridge_pass(),
            CheckVerdict::Fail if self.abridges => report.clone().abridge_failure(DETAILS_HINT),
            _ => report.text(),
        }
    }

    /// Prints JSON to standard output.
    pub(crate) fn print_json(&mut self, text: &str) -> Result<(), CliError> {
        write_text(self.streams.out, text, &mut false)
    }

    /// Reports that a file with results could not be written, for example because the disk is full. The verdict is
    /// more important: if it is a failure, the exit code says so.
    pub(crate) fn report_write_error(&mut self, error: &CliError) {
        self.print_error(error);
        self.write_failed = true;
    }

    /// The exit code of a command with this result. Prints its error.
    pub(crate) fn exit_code(&mut self, result: Result<Exit, CliError>) -> u8 {
        let exit = result.unwrap_or_else(|error| self.print_error(&error));
        let exit =
            if self.write_failed && exit != Exit::Failed { exit.max(Exit::Misuse) } else { exit };
        exit.code()
    }

    /// Prints an error.
    pub(crate) fn print_error(&mut self, error: &CliError) -> Exit {
        // Ignore write errors: stderr may be closed, and the exit code reports the failure too.
        let _ = write_text(self.streams.err, &format!("error: {}", error.text), &mut false);
        self.topic = error.topic.or(self.topic);
        Exit::Misuse
    }

    /// Prints a note to standard error.
    pub(crate) fn print_note(&mut self, text: &str) {
        // Ignore write errors, as above.
        let _ = write_text(self.streams.err, text, &mut false);
    }

    /// Prints warnings to standard error.
    pub(crate) fn warn(&mut self, warnings: &[String]) {
        for warning in warnings {
            self.print_note(&format!("warning: {warning}"));
        }
    }

    pub(crate) fn input(&mut self) -> &mut dyn Read {
        self.streams.input
    }

    /// Reads all of standard input.
    pub(crate) fn read_input(&mut self) -> Result<String, CliError> {
        let mut text = String::new();
        match self.streams.input.read_to_string(&mut text) {
            Ok(_) => Ok(text),
            Err(error) => Err(CliError::new(format!("cannot read standard input: {error}"))),
        }
    }
}

fn write_text(stream: &mut dyn Write, text: &str, closed: &mut bool) -> Result<(), CliError> {
    if *closed {
        return Ok(());
    }
    let end = if text.ends_with('\n') { "" } else { "\n" };
    let written = write!(stream, "{text}{end}").and_then(|()| stream.flush());
    match written {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe || is_hang_up(&error) => {
            *closed = true;
            Ok(())
        }
        Err(error) => Err(CliError::new(format!("cannot write the results: {error}"))),
    }
}

/// Whether a write has failed because the terminal is gone. The files with the results must still be written.
fn is_hang_up(error: &std::io::Error) -> bool {
    const EIO: i32 = 5;
    cfg!(unix) && error.raw_os_error() == Some(EIO) && crate::signals::has_arrived()
}

/// Whether to use colours on standard output and on standard error: on terminals, unless `NO_COLOR`
/// is set; and everywhere if `CLICOLOR_FORCE` is set.
pub(crate) fn colour_choices() -> [bool; 2] {
    [AutoStream::choice(&std::io::stdout()), AutoStream::choice(&std::io::stderr())]
        .map(|choice| choice != ColorChoice::Never)
}

/// The width that `COLUMNS` names, or else that of the terminal on standard output; 0 without one.
pub(crate) fn terminal_columns() -> usize {
    let named = schism::internal::env_var("COLUMNS").and_then(|columns| columns.parse().ok());
    let measured = || terminal::Term::stdout().size_checked().map(|(_, columns)| columns.into());
    named.or_else(measured).unwrap_or_default()
}

/// A verdict as the first line of a report names it.
pub(crate) const fn verdict_label(verdict: CheckVerdict) -> &'static str {
    match verdict {
        CheckVerdict::Pass => "passed",
        CheckVerdict::Fail => "FAILED",
        CheckVerdict::Unknown => "UNKNOWN",
    }
}

const GOOD: Style = AnsiColor::Green.on_default().bold();
const BAD: Style = AnsiColor::Red.on_default().bold();
const UNCLEAR: Style = AnsiColor::Yellow.on_default().bold();
const FAULT: Style = AnsiColor::Yellow.on_default();

/// The verdicts that can follow `name: ` at the start of a report. Longer ones come first, because
/// the first match counts.
const VERDICTS: [(&str, Style); 12] = [
    ("NOT FIXED", BAD),
    ("FAILED", BAD),
    ("VACUOUS", BAD),
    ("not linearizable", BAD),
    ("INCONCLUSIVE", UNCLEAR),
    ("UNKNOWN", UNCLEAR),
    ("STOPPED", UNCLEAR),
    ("unknown", UNCLEAR),
    ("FIXED", GOOD),
    ("SMALLER", GOOD),
    ("passed", GOOD),
    ("linearizable", GOOD),
];

/// The text with colours.
pub(crate) fn add_colours(text: &str) -> String {
    let mut headline = "";
    let lines = text.split('\n').map(|line| {
        if let Some((start, verdict, style)) = verdict(line) {
            let (name, rest) = line.split_at(start);
            let rest = &rest[verdict.len()..];
            headline = rest.strip_prefix(", ").unwrap_or_default();
            return format!("{name}{style}{verdict}{style:#}{rest}");
        }
        colour_mark(line, headline)
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The verdict in the first line of a report, and where it starts.
fn verdict(line: &str) -> Option<(usize, &'static str, Style)> {
    let start = line.find(": ").filter(|_| !line.starts_with(' '))? + 2;
    let found = VERDICTS.iter().find(|(word, _)| line[start..].starts_with(word));
    found.map(|(word, style)| (start, *word, *style))
}

/// A line of the picture, with its fault or violation coloured.
fn colour_mark(line: &str, headline: &str) -> String {
    let span = match (line.find('┄'), line.rfind('┄'), line.find('✗')) {
        (Some(start), Some(end), _) => start..end + '┄'.len_utf8(),
        // A cell ends where the next column begins.
        (_, _, Some(start)) => {
            let end = line[start..].find("  ").map_or(line.len(), |end| start + end);
            start..end
        }
        _ => return line.to_owned(),
    };
    let (before, after) = (&line[..span.start], &line[span.end..]);
    let text = &line[span];
    let broken = text.split_once("✗ ").is_some_and(|(_, words)| {
        let words = words.trim_end_matches(['┄', ' ', '…']);
        !words.is_empty() && headline.starts_with(words)
    });
    let style = if broken { BAD } else { FAULT };
    format!("{before}{style}{text}{style:#}{after}")
}

/// Shows the progress of a search.
pub(crate) struct ProgressBar {
    bar: indicatif::ProgressBar,
    cases: Cell<Option<u64>>,
    time: Option<Duration>,
    unit: &'static str,
    /// The label of the lines that stand for a hidden bar, and the time of the next one.
    lines: Option<(&'static str, Cell<Duration>)>,
}

/// Length of the bar in its own units.
const FULL: u64 = 1_000;
/// The time before the first line of progress. The pauses then grow, up to a minute.
const FIRST_LINE: Duration = Duration::from_secs(10);

impl ProgressBar {
    /// A bar that ends after this number of cases or this time, whichever comes first.
    pub(crate) fn new(
        visible: bool,
        name: &str,
        cases: Option<u64>,
        time: Option<Duration>,
    ) -> ProgressBar {
        let target =
            if visible { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let style = ProgressStyle::with_template("{prefix}  [{bar:30}]  {msg}");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("=> ");
        let bar = indicatif::ProgressBar::with_draw_target(Some(FULL), target);
        bar.set_style(style);
        bar.set_prefix(name.to_owned());
        ProgressBar { bar, cases: Cell::new(cases), time, unit: "cases", lines: None }
    }

    /// Shows which run of a schedule is under way, and the time so far. Runs in real time are too slow for
    /// a bar that moves only between them.
    pub(crate) fn of_runs(visible: bool, name: &str, runs: &ReplayRuns) -> ProgressBar {
        let progress = ProgressBar::new(visible, name, None, None);
        let runs = runs.clone();
        let write_run = move |_: &ProgressState, line: &mut dyn std::fmt::Write| {
            // Writing to a string cannot fail.
            let _ = match (runs.begun(), runs.wanted) {
                (0, _) => write!(line, "trying the setup"),
                (run, None) => write!(line, "run {run}"),
                (run, Some(wanted)) => write!(line, "run {run} of {wanted}"),
            };
        };
        if visible && let Ok(style) = ProgressStyle::with_template("{prefix}  {run}, {elapsed}") {
            progress.bar.set_style(style.with_key("run", write_run));
            progress.bar.enable_steady_tick(Duration::from_millis(200));
        }
        progress
    }

    /// Hides the bar while something is printed.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    /// Counts something other than cases.
    pub(crate) fn with_unit(self, unit: &'static str) -> ProgressBar {
        ProgressBar { unit, ..self }
    }

    /// Prints the progress from time to time if the bar is hidden.
    pub(crate) fn with_lines(self, label: &'static str) -> ProgressBar {
        let lines = self.bar.is_hidden().then(|| (label, Cell::new(FIRST_LINE)));
        ProgressBar { lines, ..self }
    }

    /// Lets a bar with a limit end after this number of cases, unless that is 0.
    pub(crate) fn set_limit(&self, cases: u64) {
        self.cases.set(self.cases.get().map(|limit| if cases > 0 { cases } else { limit }));
    }

    /// Updates the number of finished cases.
    pub(crate) fn set_count(&self, done: u64) {
        let elapsed = self.bar.elapsed();
        let (share, text) = progress(self.unit, done, elapsed, self.cases.get(), self.time);
        if let Some((label, next)) = self.lines.as_ref().filter(|(_, next)| elapsed >= next.get()) {
            next.set(elapsed + (elapsed / 2).clamp(FIRST_LINE, FIRST_LINE * 6));
            // Ignore write errors: stderr may be closed.
            let _ = writeln!(std::io::stderr(), "  {label:<10}{text}");
        }
        self.bar.set_message(text);
        self.bar.set_position((share * FULL as f64) as u64);
    }

    /// Shows a text instead of a number of cases.
    pub(crate) fn set_message(&self, text: String) {
        self.bar.set_message(text);
        if let Some(time) = self.time {
            let share = self.bar.elapsed().as_secs_f64() / time.as_secs_f64();
            self.bar.set_position((share.clamp(0.0, 1.0) * FULL as f64) as u64);
        }
    }

    /// Removes the bar.
    pub(crate) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

/// Computes the share that is done, and the bar's text, from the limit that will be reached first.
fn progress(
    unit: &str,
    done: u64,
    elapsed: Duration,
    cases: Option<u64>,
    time: Option<Duration>,
) -> (f64, String) {
    let spent = elapsed.as_secs_f64();
    let rate = if spent > 0.0 { done as f64 / spent } else { 0.0 };
    let by_time = time.map(|time| (spent / time.as_secs_f64(), time.as_secs_f64() - spent));
    let by_cases = cases
        .filter(|_| rate > 0.0)
        .map(|cases| (done as f64 / cases.max(1) as f64, cases.saturating_sub(done) as f64 / rate));
    let sooner = |one: (f64, f64), other: (f64, f64)| if one.1 < other.1 { one } else { other };
    let nearest = by_time.into_iter().chain(by_cases).reduce(sooner);
    let of = cases.map(|cases| format!(" of {}", format_number(cases))).unwrap_or_default();
    let rate = match rate {
        ..1.0 if done > 0 => format!("{:.1} a minute", rate * 60.0),
        ..10.0 if done > 0 => format!("{rate:.1} a second"),
        _ => format!("{} a second", format_number(rate as u64)),
    };
    let mut text = format!("{}{of} {unit}, {rate}", format_number(done));
    let Some((share, left)) = nearest else { return (0.0, text) };
    text.push_str(&format!(", {} s left", format_number(left.max(0.0).ceil() as u64)));
    (share.clamp(0.0, 1.0), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_faults_and_the_violation_have_colours_of_their_own() {
        let report = "a: FAILED, stale read: get k1\n\n  1  ┄┄ n3 cut off ┄┄\n     ✗ crashes  up\n\
                      \x20    ✗ stale read: get k1\n  rule      a";
        let painted = add_colours(report);
        let of = |style: Style, text: &str| format!("{style}{text}{style:#}");
        assert!(painted.starts_with(&format!("a: {}, stale", of(BAD, "FAILED"))), "{painted}");
        assert!(painted.contains(&of(FAULT, "┄┄ n3 cut off ┄┄")), "{painted}");
        assert!(painted.contains(&format!("{}  up", of(FAULT, "✗ crashes"))), "{painted}");
        assert!(painted.contains(&of(BAD, "✗ stale read: get k1")), "{painted}");
        assert!(painted.ends_with("\n  rule      a"), "{painted}");
        assert_eq!(anstream::adapter::strip_str(&painted).to_string(), report);
    }

    #[test]
    fn text_without_a_verdict_is_not_coloured() {
        let list = "Targets\n  raft-rs  raft 0.7.0: passed on\n";
        assert_eq!(add_colours(list), list);
    }

    fn text(done: u64, ms: u64, cases: Option<u64>, seconds: Option<u64>) -> String {
        let time = seconds.map(Duration::from_secs);
        progress("cases", done, Duration::from_millis(ms), cases, time).1
    }

    #[test]
    fn the_remaining_time_depends_on_the_nearest_limit() {
        let both = text(3_000, 1_000, Some(9_000), Some(60));
        assert_eq!(both, "3,000 of 9,000 cases, 3,000 a second, 2 s left");
        let time = text(3_000, 1_000, Some(900_000), Some(60));
        assert_eq!(time, "3,000 of 900,000 cases, 3,000 a second, 59 s left");
        assert_eq!(text(3_000, 1_000, None, Some(1)), "3,000 cases, 3,000 a second, 0 s left");
        assert_eq!(text(2, 60_000, None, None), "2 cases, 2.0 a minute");
        assert_eq!(text(0, 0, Some(10), None), "0 of 10 cases, 0 a second");
    }
}
