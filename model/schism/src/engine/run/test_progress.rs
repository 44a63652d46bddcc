//! Shows the progress of a slow test. The lines go straight to stderr, because libtest holds back what
//! a test prints, and drops it if the test passes.

use crate::engine::settings::print_to_stderr;
use crate::engine::subject::clock::Stopwatch;
use schism_core::campaign::Effort;
use schism_report::explain::format_count;
use std::cell::Cell;

/// Seconds before the first line. The pauses then double, up to [`PAUSE_MAX`].
const FIRST_LINE: u64 = 10;
const PAUSE_MAX: u64 = 60;

/// The progress lines of one test. A quick test prints none.
#[derive(Debug)]
pub struct TestProgress {
    name: String,
    effort: Effort,
    clock: Stopwatch,
    /// When the next line is due, in seconds since the start.
    next_line: Cell<u64>,
}

impl TestProgress {
    /// Starts the clock for a test with these limits.
    #[must_use]
    pub fn start(name: &str, effort: Effort) -> TestProgress {
        let (clock, next_line) = (Stopwatch::start(), Cell::new(FIRST_LINE));
        TestProgress { name: name.to_owned(), effort, clock, next_line }
    }

    /// Prints the number of finished cases, if a line is due.
    pub fn update(&self, done: u64) {
        if let Some(line) = self.due_line(done, self.clock.elapsed().as_secs()) {
            print_to_stderr(line);
        }
    }

    /// Prints the number of cases that passed, if the test was slow or ran out of time.
    pub fn report_pass(&self, cases: u64) {
        let is_cut_short = self.is_out_of_time() && cases < self.effort.cases;
        if is_cut_short || self.is_slow() {
            let (cases, seconds) = (format_count(cases, "case"), self.clock.elapsed().as_secs());
            let reason = if is_cut_short { "; the time budget ended the search" } else { "" };
            print_to_stderr(format_args!("{}: passed {cases} in {seconds} s{reason}", self.name));
        }
    }

    /// Prints a line if the test is slow.
    pub fn announce(&self, text: &str) {
        if self.is_slow() {
            print_to_stderr(format_args!("{}: {text}", self.name));
        }
    }

    fn is_out_of_time(&self) -> bool {
        self.effort.time.is_some_and(|time| self.clock.elapsed() >= time)
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.clock.elapsed().as_secs() >= FIRST_LINE
    }

    fn due_line(&self, done: u64, seconds: u64) -> Option<String> {
        if seconds < self.next_line.get() {
            return None;
        }
        self.next_line.set(seconds + seconds.min(PAUSE_MAX));
        let Effort { cases, time, .. } = self.effort;
        let end = match (time, cases.saturating_mul(seconds).checked_div(done)) {
            (Some(time), _) => format!(" of at most {} s", time.as_secs()),
            (None, Some(total)) if done < cases => {
                let cases = format_count(cases, "case");
                format!("; {cases} take about {total} s, `.cases(n)` sets the number")
            }
            (None, _) => String::new(),
        };
        Some(format!("{}: {} in {seconds} s{end}", self.name, format_count(done, "case")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn lines(time: Option<Duration>) -> Vec<String> {
        let progress = TestProgress::start("t", Effort { cases: 5_000, time, jobs: 1 });
        (0..=200).filter_map(|seconds| progress.due_line(seconds * 4, seconds)).collect()
    }

    #[test]
    fn lines_become_rarer_and_say_when_the_test_ends() {
        let all = lines(None);
        let seconds: Vec<_> = all.iter().filter_map(|line| line.split(' ').nth(4)).collect();
        assert_eq!(seconds, ["10", "20", "40", "80", "140", "200"]);
        assert!(all[0].starts_with("t: 40 cases in 10 s; 5,000 cases take about 1250 s"));
        assert_eq!(lines(Some(Duration::from_secs(60)))[0], "t: 40 cases in 10 s of at most 60 s");
    }
}
