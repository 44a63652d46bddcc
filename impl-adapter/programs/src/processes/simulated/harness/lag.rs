//! Gives the user's own checks the wait for lagging replicas that the built-in ones get.
//!
//! A judge is asked after each round of final reads. A final test command cannot be polled, because a failed run of it
//! can repair or hide a bug, as when it uses up a broken connection. So the whole case is repeated with a pause before
//! the command.

use super::volumes::schedule_key;
use super::{ServerRun, SystemHarness};
use crate::lock;
use crate::processes::operator_protocol::{ToOperator, encode};
use crate::processes::simulated::test_runs::TestRun;
use schism::Schedule;
use schism_linux_kernel::Input;
use schism_recording::trace::{ASSERTION_PROPERTY, TEST_PROPERTY};
use schism_report::explain::format_duration;
use schism_search::any_node::AnyOp;
use std::cell::Cell;
use std::time::Duration;

/// The pause beyond the settle time that tells slow replicas from stuck ones. Final reads that lack a write get the same.
const OVERTIME: Duration = Duration::from_secs(30);

/// The purpose of one of the runs of a case.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Attempt {
    /// The final commands start at once.
    #[default]
    First,
    /// One has failed. This run tries whether the longest pause helps.
    Longest,
    /// It does not, so this run repeats the first one for the report.
    Failing,
    /// It does. This run tries whether the settle time is enough.
    Settle,
    /// It is not, so this run has the longest pause and no verdict.
    Slow,
}

/// The attempt that a run is, and the result of its final commands.
#[derive(Default)]
pub(super) struct FinalTests {
    attempt: Attempt,
    has_failed: Cell<bool>,
    have_passed: Cell<bool>,
}

impl FinalTests {
    /// The state for another run with the same purpose.
    pub(super) fn repeated(&self) -> FinalTests {
        FinalTests { attempt: self.attempt, ..FinalTests::default() }
    }
}

impl SystemHarness {
    /// Answers [`Notice::AsksJudge`](super::Notice::AsksJudge).
    pub(super) fn ask_judge(&self, run: &mut ServerRun<'_, '_>, operations: &[usize]) {
        let is_rejected = self
            .system
            .judge
            .as_ref()
            .is_some_and(|judge| judge.rejects((run.trace(), self.header.nodes), operations));
        let answer = Input::Message(encode(&ToOperator::Judged { is_rejected }));
        self.state.borrow_mut().operator.inputs.push(answer);
        run.wake_at(run.now());
    }

    /// Runs a command that ends the run, after the pause of this attempt.
    pub(super) fn run_final_command(&self, run: &mut ServerRun<'_, '_>, test: TestRun) {
        let settle = self.header.timing.settle;
        let pause = match self.final_tests.attempt {
            _ if !test.kind.is_final() => Duration::ZERO,
            Attempt::First | Attempt::Failing => Duration::ZERO,
            Attempt::Settle => settle,
            Attempt::Longest | Attempt::Slow => settle + OVERTIME,
        };
        if !pause.is_zero() {
            run.note(
                None,
                format!("{} waits {} for replicas that lag", test.name, format_duration(pause)),
            );
        }
        let start = run.now() + pause;
        while !run.is_over() && run.now() < start {
            run.wait(start);
        }
        if self.final_tests.attempt == Attempt::Slow && test.kind.is_final() {
            run.extend_trace().0.remarks.doubts.push(format!(
                "replication is slow: the test {} passed after a pause of {}, but not after the settle time of {}. If \
                 that is acceptable, raise `settle`",
                test.name,
                format_duration(pause),
                format_duration(settle)
            ));
        }
        let is_final = test.kind.is_final();
        if !run.is_over() {
            run.note(None, format!("{} starts", test.name));
            self.run_to_end(run, test);
        }
        // No pause excuses an assertion of a node.
        let has_failed = run.trace().remarks.violation.as_ref().is_some_and(|found| {
            [TEST_PROPERTY, ASSERTION_PROPERTY].contains(&&*found.failure.property)
                && found.nodes.is_empty()
        });
        if is_final {
            run.extend_trace().0.remarks.ending.has_failed_after_pause =
                has_failed && self.final_tests.attempt == Attempt::Failing;
            self.final_tests.has_failed.set(has_failed);
            self.final_tests.have_passed.set(!run.is_over());
        }
    }

    /// The harness for the next attempt, if this one has not decided whether a final command only needs time.
    pub(super) fn with_other_pause(
        &self,
        schedule: &Schedule<AnyOp>,
        is_whole: bool,
    ) -> Option<SystemHarness> {
        let FinalTests { attempt, has_failed, have_passed } = &self.final_tests;
        let known = || lock(&self.system.failing_after_pause);
        if *attempt == Attempt::Longest && has_failed.get() && is_whole {
            known().insert(schedule_key(schedule));
        }
        let attempt = match attempt {
            Attempt::First if !has_failed.get() || self.options.omits_pauses => return None,
            Attempt::First if is_whole && known().contains(&schedule_key(schedule)) => {
                Attempt::Failing
            }
            Attempt::First => Attempt::Longest,
            Attempt::Longest if have_passed.get() => Attempt::Settle,
            Attempt::Longest => Attempt::Failing,
            Attempt::Settle if has_failed.get() => Attempt::Slow,
            _ => return None,
        };
        let final_tests = FinalTests { attempt, ..FinalTests::default() };
        Some(SystemHarness { final_tests, ..self.for_repetition(schedule) })
    }
}
