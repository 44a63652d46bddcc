//! Runs the user's test commands as jobs on the machine of the clients, by the rules of their kinds.

use super::failed_tests::{ExactResults, Limit, OutputEnd, SuiteOutput};
use crate::output::{cause_of_end, last_lines_of};
use crate::platform::exit_status;
use crate::printable;
use schism::Time;
use schism::seed::Seed;
use schism::verdict::{Failure, Violation};
use schism_core::fault::TestKind;
use schism_core::quote::shorten;
use schism_linux_kernel::{Ending, Input, Job, JobId, JobKind, START_VARIABLE};
use schism_linux_types::JobRoot;
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::trace::ListedTest;
use schism_recording::trace::TEST_PROPERTY;
use schism_report::explain::format_duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::process::ExitStatus;
use std::time::Duration;

/// Maximum number of commands that run at once. Further ones wait.
const RUNNING_MAX: usize = 16;
/// Maximum number of characters of the message in a headline.
const MESSAGE_MAX: usize = 200;
/// Maximum number of failed tests that an explanation lists.
const LISTED_TESTS_MAX: usize = 20;
/// Each failed test gets a copy of the explanation. All copies together quote at most this number of characters.
const QUOTED_MAX: usize = 16 << 20;
/// The size of the end of an output from which an explanation quotes.
const QUOTED_END: usize = 1 << 18;
/// Counts as one more failed test, so that a mark for the others does not hide a crash of their runner.
const END_BY_SIGNAL: &str = "(the end of the command by a signal)";

/// One run of a command.
#[derive(Clone)]
pub(super) struct TestRun {
    pub name: String,
    pub kind: TestKind,
    pub seed: Seed,
    /// The step that waits for its end.
    pub step: Option<usize>,
}

struct Running {
    test: TestRun,
    started: Time,
    /// 0 if the command was cut short.
    deadline: Time,
    is_killed: bool,
    /// The complete lines of both streams, and the rest.
    output: OutputEnd,
    unfinished_line: Vec<u8>,
}

/// The way in which a command has ended.
pub(super) enum TestResult {
    Succeeded,
    /// Its time was over. Holds a sentence with its last output.
    Killed(String),
    /// Also holds the failed tests that its output names.
    Failed(Violation, Vec<String>),
    /// It, or a program that it needs, could not be started, or its output cannot be read or contradicts its status, for
    /// this reason.
    Unusable(String),
}

/// The test commands of one run.
#[derive(Default)]
pub(super) struct TestRuns {
    /// The words before the path of a command, and the folder of the commands.
    pub prefix: Vec<String>,
    pub folder: String,
    pub root: JobRoot,
    waiting: VecDeque<TestRun>,
    running: BTreeMap<JobId, Running>,
    /// The name of each job so far. Its other processes may outlast the first.
    names: Vec<String>,
    /// The rehearsals that have not ended.
    pub rehearsals: BTreeSet<JobId>,
    /// The kind of the first driver.
    first_driver: Option<TestKind>,
    /// The step that has chosen the `first_` command.
    pub first_step: Option<usize>,
    /// The commands that steps have chosen to end the run.
    pub final_commands: Vec<TestRun>,
    /// Whether a command has not ended by itself.
    pub has_killed: bool,
    pub succeeded: u64,
    /// See [`OwnChecks::listed_tests`](schism::trace::OwnChecks::listed_tests).
    pub listed_tests: BTreeSet<ListedTest>,
    pub account: Account,
}

impl TestRuns {
    /// Lets a command start as soon as the others allow that.
    ///
    /// # Errors
    /// Why it cannot be part of this run.
    pub(super) fn add(&mut self, test: TestRun) -> Result<(), String> {
        if test.kind.is_driver() {
            if let Some(first) = self.first_driver
                && [first, test.kind].contains(&TestKind::Singleton)
            {
                return Err("a singleton is the only driver of its run".to_owned());
            }
            self.first_driver.get_or_insert(test.kind);
        }
        self.waiting.push_back(test);
        Ok(())
    }

    fn words_of(&self, test: &TestRun) -> Vec<String> {
        [&self.prefix[..], &[format!("{}/{}", self.folder, test.name)]].concat()
    }

    /// The input that starts a command only as far as the kernel can share that with later starts.
    pub(super) fn rehearse(&mut self, test: &TestRun) -> Input {
        let id = JobId::MAX - self.rehearsals.len() as JobId;
        self.rehearsals.insert(id);
        let mut arguments = vec!["env".to_owned(), format!("{START_VARIABLE}=rehearsal")];
        arguments.extend(self.words_of(test));
        self.spawn(id, test, arguments)
    }

    fn spawn(&self, id: JobId, test: &TestRun, arguments: Vec<String>) -> Input {
        let (kind, root) = (JobKind::Test(test.seed.0), self.root.clone());
        Input::Spawn(Job { id, kind, root, arguments, input: Vec::new() })
    }

    pub(super) fn is_open(&self) -> bool {
        !self.waiting.is_empty() || !self.running.is_empty()
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn name_of(&self, job: JobId) -> Option<&str> {
        self.names.get(job as usize).map(String::as_str)
    }

    /// The position of a waiting command that may start. Drivers start in the order of their steps.
    fn next(&self) -> Option<usize> {
        let running =
            || self.running.values().map(|it| it.test.kind).filter(|kind| kind.is_driver());
        let first_driver = self.waiting.iter().position(|test| test.kind.is_driver());
        let may_start = |(position, test): (usize, &TestRun)| {
            let is_parallel = |kind| kind == TestKind::Parallel && test.kind == kind;
            !test.kind.is_driver() || (first_driver == Some(position) && running().all(is_parallel))
        };
        self.waiting
            .iter()
            .enumerate()
            .position(may_start)
            .filter(|_| self.running.len() < RUNNING_MAX)
    }

    /// The inputs that start the commands that may, and kill those that have run for longer than `limit`.
    pub(super) fn due_inputs(&mut self, now: Time, limit: Duration) -> Vec<Input> {
        let mut inputs = Vec::new();
        for (job, running) in self.running.iter_mut().filter(|(_, it)| it.deadline <= now) {
            inputs.extend(
                (!std::mem::replace(&mut running.is_killed, true)).then_some(Input::Kill(*job)),
            );
        }
        while let Some(test) = self.next().and_then(|position| self.waiting.remove(position)) {
            let id = self.names.len() as JobId;
            self.names.push(test.name.clone());
            inputs.push(self.spawn(id, &test, self.words_of(&test)));
            let (output, unfinished_line) = Default::default();
            let (started, deadline) = (now, now + limit);
            self.account.add(Topic::Command, &test.name, &Entry::once(false));
            let running =
                Running { test, started, deadline, is_killed: false, output, unfinished_line };
            self.running.insert(id, running);
        }
        inputs
    }

    /// Drops the commands that wait, and lets the time of the others be over.
    pub(super) fn cut_short(&mut self) {
        self.has_killed |= !std::mem::take(&mut self.waiting).is_empty();
        self.running.values_mut().for_each(|running| running.deadline = Time::ZERO);
    }

    /// Takes output of a command, and returns the lines that are then complete.
    pub(super) fn add_output(&mut self, job: JobId, bytes: &[u8]) -> Vec<String> {
        let Some(running) = self.running.get_mut(&job) else { return Vec::new() };
        running.unfinished_line.extend_from_slice(bytes);
        let Some(rest) = bytes.iter().rev().position(|byte| *byte == b'\n') else {
            return Vec::new();
        };
        let end = running.unfinished_line.len() - rest;
        let complete: Vec<u8> = running.unfinished_line.drain(..end).collect();
        let text = printable(&String::from_utf8_lossy(&complete));
        let lines = text.lines().filter(|line| !line.is_empty());
        lines.inspect(|line| running.output.add_line(line)).map(str::to_owned).collect()
    }

    /// Takes the end of the first process of a command.
    pub(super) fn end(
        &mut self,
        job: JobId,
        ending: Ending,
        at: Time,
    ) -> Option<(TestRun, TestResult)> {
        self.add_output(job, b"\n");
        let Running { test, started, deadline, is_killed, output, .. } =
            self.running.remove(&job)?;
        let name = &test.name;
        let read = output.finish().and_then(|printed| {
            let exact = ExactResults::read(&printed)?;
            Ok((result_of(name, (ending, is_killed), &printed, at)?, exact))
        });
        let result = match read {
            Ok((TestResult::Succeeded, ExactResults { hidden_failure: Some(failure), .. })) => {
                TestResult::Unusable(format!(
                    "the test {name} exited with 0, but {failure}; let it exit with the status of its \
                     test runner, or reword the line if it is about no test"
                ))
            }
            Ok((result, exact)) => {
                self.note_results(name, &result, exact);
                result
            }
            Err(limit) => TestResult::Unusable(format!(
                "the output of the test {name} exceeds a limit: {limit}"
            )),
        };
        self.succeeded += u64::from(matches!(result, TestResult::Succeeded));
        let counts = if let TestResult::Killed(output) = &result {
            self.has_killed = true;
            let cause = match deadline {
                Time::ZERO => {
                    "it was killed before the final commands, and may need more time".to_owned()
                }
                _ => format!(
                    "it was killed after {}; let it exit, or raise `settle`",
                    format_duration(at.since(started))
                ),
            };
            Entry { incomplete: 1, note: Some(format!("{cause}. {output}")), ..Entry::default() }
        } else {
            Entry { completed: 1, ..Entry::default() }
        };
        self.account.add(Topic::Command, name, &counts);
        Some((test, result))
    }

    /// Notes the tests that the output of a command names.
    fn note_results(&mut self, command: &str, result: &TestResult, exact: ExactResults) {
        let ExactResults { passed, failed, skipped, .. } = exact;
        let mut list = |names: BTreeSet<String>, is_skipped| {
            let test = |name| ListedTest { command: command.to_owned(), name, is_skipped };
            self.listed_tests.extend(names.into_iter().map(test));
        };
        list(passed, false);
        list(skipped, true);
        match result {
            TestResult::Failed(..) => list(failed, false),
            // The command has repeated these tests until they passed, or the lines only look like TAP.
            TestResult::Succeeded if !failed.is_empty() => {
                let what = format!("the failed tests in the output of {command}");
                let sentence = format!("{what}, since it exited with 0");
                self.account.leave_out(Topic::Property, &what, sentence);
            }
            _ => {}
        }
    }
}

/// The result of a command, given its ending and whether it was killed.
fn result_of(
    name: &str,
    (ending, is_killed): (Ending, bool),
    printed: &str,
    at: Time,
) -> Result<TestResult, Limit> {
    const SIGKILL: i32 = 9;
    let output = || describe_output(printed);
    Ok(match ending {
        Ending::Status(0) => TestResult::Succeeded,
        Ending::Signal(SIGKILL) if is_killed => TestResult::Killed(output()),
        Ending::GaveUp => TestResult::Killed(output()),
        // These are the statuses of shells and of `env` for a program that is not executable, or missing.
        Ending::Status(126) => TestResult::Unusable(format!(
            "the test {name} needs a file that is not executable; try `chmod +x`. {}",
            output()
        )),
        Ending::Status(127) => TestResult::Unusable(format!(
            "the test {name} cannot start a program; `path` can name its folder. {}",
            output()
        )),
        Ending::Status(status) => failure_of(name, status << 8, printed, at)?,
        Ending::Signal(signal) => failure_of(name, signal, printed, at)?,
    })
}

fn describe_output(printed: &str) -> String {
    let end = (printed.len().saturating_sub(QUOTED_END)..).find_map(|start| printed.get(start..));
    match &*last_lines_of(end.unwrap_or_default()) {
        "" => "It printed nothing.".to_owned(),
        lines => format!("Its last output:\n{lines}"),
    }
}

/// Whether a wait status is that of a signal, or the one with which a shell reports a signal.
fn is_end_by_signal(status: i32) -> bool {
    const SHELL_STATUSES: RangeInclusive<i32> = 129..=159;
    status.to_le_bytes()[0] != 0 || SHELL_STATUSES.contains(&(status >> 8))
}

/// The result of a command that has ended with this wait status.
fn failure_of(name: &str, status: i32, printed: &str, at: Time) -> Result<TestResult, Limit> {
    let SuiteOutput { failed_tests: mut tests, text } = SuiteOutput::read(printed)?;
    if !tests.is_empty() && is_end_by_signal(status) {
        tests.push(END_BY_SIGNAL.to_owned());
    }
    let (status, output) = (exit_status(status), describe_output(&text));
    let others = match tests.len() {
        0 | 1 => String::new(),
        count => {
            let listed = tests.iter().take(LISTED_TESTS_MAX).map(|test| shorten(test, MESSAGE_MAX));
            let listed: Vec<String> =
                listed.chain((count > LISTED_TESTS_MAX).then(|| "…".to_owned())).collect();
            format!(" {count} tests failed: {}.", listed.join(", "))
        }
    };
    let details = shorten(&format!("{others} {output}"), QUOTED_MAX / tests.len().max(1));
    // Without the name of a test, only the message in the headline tells the failures of a command apart.
    let message = tests.is_empty().then(|| last_message(&text, status)).flatten();
    let message = message.map(|it| format!(", after `{it}`")).unwrap_or_default();
    let violation = Violation {
        failure: Failure { property: TEST_PROPERTY.to_owned(), clause: format!("{name} fails") },
        headline: format!("the test {name} failed{message}"),
        explanation: format!("{name} ended ({status}).{details}"),
        rule: "each test command exits with 0".to_owned(),
        at,
        nodes: Vec::new(),
        operations: Vec::new(),
    };
    Ok(TestResult::Failed(violation, tests))
}

/// The last error in an output with the function in which it arose, or else the last line.
fn last_message(printed: &str, status: ExitStatus) -> Option<String> {
    let cause = Some(cause_of_end(printed, status)).filter(|cause| !cause.is_empty());
    let message = cause.or_else(|| Some(printed.lines().next_back()?.trim().to_owned()))?;
    Some(shorten(&message, MESSAGE_MAX))
}
