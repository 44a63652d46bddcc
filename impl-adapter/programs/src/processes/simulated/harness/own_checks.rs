//! The part of the harness that runs the user's test commands, and ends a run in which one of them or an assertion fails.

use super::{Progress, ServerRun, SystemHarness};
use crate::processes::simulated::server::Server;
use crate::processes::simulated::test_runs::{TestResult, TestRun};
use crate::processes::system::{GroupOrigin, Topology};
use schism::seed::Seed;
use schism::verdict::Violation;
use schism::{NodeId, Time};
use schism_base::kernel_version::KernelBehaviour;
use schism_core::fault::{TO_THE_END, TestKind};
use schism_linux_kernel::{Input, JobExit, Output};
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::trace::{End, Trace};
use schism_simulator::{Operator, ProbeTest};
use std::time::Duration;

/// The time that commands may go on after all faults have ended, if only `eventually_` commands follow and the
/// schedule lacks the step [`TO_THE_END`].
const TIME_BEFORE_EVENTUALLY: Duration = Duration::from_secs(5);
/// The time that the set-up waits for rehearsals.
const REHEARSAL_MAX: Duration = Duration::from_secs(1);

fn fail(run: &mut ServerRun<'_, '_>, violation: Violation) {
    run.extend_trace().0.remarks.violation.get_or_insert(violation);
    run.end(End::Open);
}

/// The commands with which a step `available` probes a system, before their first run.
pub(super) fn probe_tests(system: &Topology) -> Vec<ProbeTest> {
    let names =
        system.test_commands().iter().filter(|it| TestKind::of(it) == Some(TestKind::Available));
    names.map(|name| ProbeTest { name: name.clone(), ..ProbeTest::default() }).collect()
}

/// Says what the health checks of a system without clients and tests leave unchecked.
fn describe_smoke_test(system: &Topology, account: &mut Account) {
    let unchecked = system
        .named_roles()
        .iter()
        .filter(|role| !role.is_job() && role.spec.monitoring.health.is_none());
    let names: Vec<&str> = unchecked.map(|role| &*role.name).collect();
    if !names.is_empty() {
        let text = format!("any check of {}, for lack of a health check", names.join(", "));
        account.leave_out(Topic::Role, "health", text);
    }
    let has_checks = system.specs().any(|spec| spec.monitoring.health.is_some());
    let reason = if has_checks { "only health checks ran" } else { "no client or test ran" };
    let text = format!(
        "all requests: {reason}. To add a test, write an executable tests/eventually_works that uses \
         the services by their names, and check a target file that `extends` this one with `tests = \"tests\"`"
    );
    account.leave_out(Topic::Operation, "any", text);
}

impl SystemHarness {
    /// How long a test command may take.
    fn test_limit(&self) -> Duration {
        self.system.system.command_limit().max(self.header.timing.settle)
    }

    /// A run of each command of some kinds, with random numbers from this seed.
    pub(super) fn runs_of(&self, is_wanted: impl Fn(TestKind) -> bool, seed: Seed) -> Vec<TestRun> {
        let run = |name: &String| {
            let kind = TestKind::of(name).filter(|kind| is_wanted(*kind))?;
            Some(TestRun { name: name.clone(), kind, seed: seed.fork_by_hash(name), step: None })
        };
        self.system.system.test_commands().iter().filter_map(run).collect()
    }

    /// Takes the command of a step. One that begins or ends the run is only noted.
    pub(super) fn add_test(&self, step: usize, name: &str, seed: Seed) -> Result<(), String> {
        if name == TO_THE_END {
            self.state.borrow_mut().noted_steps.push(step);
            return Ok(());
        }
        let kind = self.system.system.verify_test(name)?;
        let test = TestRun { name: name.to_owned(), kind, seed, step: Some(step) };
        let state = &mut *self.state.borrow_mut();
        if kind == TestKind::First {
            if state.tests.first_step != Some(step) {
                return Err("a run has only one `first_` command".to_owned());
            }
            state.noted_steps.push(step);
            return Ok(());
        }
        if kind.is_final() {
            state.noted_steps.push(step);
            state.tests.final_commands.push(TestRun { step: None, ..test });
            return Ok(());
        }
        state.tests.add(test)
    }

    /// Starts and kills the commands that are due, and looks at the assertions.
    pub(super) fn update_own_checks(&self, run: &mut ServerRun<'_, '_>) {
        let reached = std::mem::take(&mut self.observations.assertions.borrow_mut().newly_reached);
        for (node, name) in reached {
            run.note_condition(node.unwrap_or(NodeId(1)), &name);
        }
        let failure = self.observations.assertions.borrow().violation(run.now());
        if let Some(violation) = failure.filter(|_| !run.is_over()) {
            return fail(run, violation);
        }
        let state = &mut *self.state.borrow_mut();
        state.noted_steps.drain(..).for_each(|step| run.end_test(step, true));
        let inputs = state.tests.due_inputs(run.now(), self.test_limit());
        if inputs.iter().any(|input| matches!(input, Input::Spawn(_))) {
            run.wake_at(run.now() + self.test_limit());
        }
        if !inputs.is_empty() {
            state.operator.inputs.extend(inputs);
            run.wake_at(run.now());
        }
    }

    /// Handles an output of the clients' machine that may come from a test.
    pub(super) fn handle_test_output(&self, run: &mut ServerRun<'_, '_>, output: Output) {
        let mut state = self.state.borrow_mut();
        self.observations.assertions.borrow_mut().observe(&output, None, |job| {
            job.and_then(|job| state.tests.name_of(job)).unwrap_or("a client").to_owned()
        });
        match output {
            Output::ToolPrinted(job, _, bytes) => {
                for line in state.tests.add_output(job, &bytes) {
                    let name = state.tests.name_of(job).unwrap_or_default();
                    run.note(None, self.with_real_paths(format!("{name} prints: {line}")));
                }
            }
            Output::Shared(used) => {
                self.observations.shared_folders.borrow_mut().add("a test".to_owned(), &used);
            }
            Output::Exited(JobExit { job, ending, is_first: true, .. }) => {
                state.tests.rehearsals.remove(&job);
                let Some((test, result)) = state.tests.end(job, ending, run.now()) else { return };
                drop(state);
                self.handle_result(run, &test, result);
            }
            _ => {}
        }
    }

    fn handle_result(&self, run: &mut ServerRun<'_, '_>, test: &TestRun, result: TestResult) {
        let name = &test.name;
        if let Some(step) = test.step {
            run.end_test(step, matches!(result, TestResult::Succeeded));
        }
        if let Some(probe) =
            self.state.borrow_mut().probe_tests.iter_mut().find(|it| it.name == *name)
        {
            probe.successes += u64::from(matches!(result, TestResult::Succeeded));
            if let TestResult::Failed(violation, _) = &result {
                probe.failures += 1;
                probe.last_failure = Some(self.with_real_paths(violation.explanation.clone()));
            }
        }
        match result {
            TestResult::Succeeded => run.note(None, format!("{name} has succeeded")),
            TestResult::Killed(output) if test.kind.is_final() || test.kind == TestKind::First => {
                let limit = self.test_limit();
                self.give_up(
                    run,
                    &format!("the test {name} did not end within {limit:?} (`settle`). {output}"),
                );
            }
            TestResult::Killed(_) => {
                run.note(None, format!("{name} is ended, since its time is over"));
            }
            TestResult::Unusable(reason) => self.give_up(run, &reason),
            TestResult::Failed(violation, _) if test.kind == TestKind::Available => {
                run.note(None, self.with_real_paths(violation.explanation));
            }
            TestResult::Failed(mut violation, tests) => {
                violation.headline = self.with_real_paths(violation.headline);
                if run.trace().remarks.violation.is_none() {
                    run.extend_trace().0.remarks.own_checks.failed_tests = tests;
                }
                // An assertion that has failed before says more.
                let asserted = self.observations.assertions.borrow().violation(run.now());
                fail(run, asserted.unwrap_or(violation));
            }
        }
    }

    /// Handles events until no test is open, at most until `deadline`.
    fn wait_for_tests(&self, run: &mut ServerRun<'_, '_>, deadline: Time) {
        self.update(run);
        while !run.is_over() && self.has_open_test() && run.now() < deadline {
            run.wait(deadline);
        }
    }

    pub(super) fn run_to_end(&self, run: &mut ServerRun<'_, '_>, test: TestRun) {
        if self.state.borrow_mut().tests.add(test).is_ok() {
            self.wait_for_tests(run, run.now() + self.test_limit() * 2);
        }
    }

    /// Runs the `first_` command that a step names, or else any. It is part of the set-up, so that no case lacks it and cases share it.
    pub(super) fn run_first_command(&self, run: &mut ServerRun<'_, '_>) {
        let commands = self.runs_of(|kind| kind == TestKind::First, run.seed());
        let named = run
            .test_commands()
            .find_map(|(step, name)| Some((step, commands.iter().find(|it| it.name == name)?)));
        self.state.borrow_mut().tests.first_step = named.map(|(step, _)| step);
        let drawn = run.seed().fork_by_hash("first").draws().pick(&commands);
        let chosen = named.map(|(_, test)| test).or(drawn).cloned();
        if let Some(test) = chosen.filter(|_| self.restored.is_none() && !run.is_over()) {
            self.run_to_end(run, test);
            // Preparing data shows nothing.
            self.state.borrow_mut().tests.succeeded = 0;
        }
        if self.system.kernel.has(KernelBehaviour::WarmStarts) && self.keeps_snapshot() {
            self.rehearse_tests(run);
        }
    }

    /// Lets the interpreters of the other commands start in the set-up, so that cases share their imports.
    fn rehearse_tests(&self, run: &mut ServerRun<'_, '_>) {
        let commands = self.runs_of(|kind| kind != TestKind::First, run.seed());
        if commands.is_empty() || run.is_over() {
            return;
        }
        for test in &commands {
            let state = &mut *self.state.borrow_mut();
            state.operator.inputs.push(state.tests.rehearse(test));
        }
        let deadline = run.now() + REHEARSAL_MAX;
        self.update(run);
        while !run.is_over()
            && !self.state.borrow().tests.rehearsals.is_empty()
            && run.now() < deadline
        {
            run.wait(deadline);
        }
        let state = &mut *self.state.borrow_mut();
        state.operator.inputs.extend(state.tests.rehearsals.iter().copied().map(Input::Kill));
    }

    /// Waits for the commands of the steps, and ends those that take too long. Returns the commands that end the run:
    /// those that steps have named, or else all.
    pub(super) fn end_drivers(&self, run: &mut ServerRun<'_, '_>) -> Vec<TestRun> {
        let mut commands = std::mem::take(&mut self.state.borrow_mut().tests.final_commands);
        if commands.is_empty() && self.restored.is_none() {
            commands = self.runs_of(TestKind::is_final, run.seed());
            commands.sort_by_key(|test| test.kind != TestKind::Finally);
        }
        if self.has_open_test() {
            let is_eventual =
                commands.first().is_some_and(|test| test.kind == TestKind::Eventually);
            let time = if is_eventual { TIME_BEFORE_EVENTUALLY } else { self.test_limit() };
            if run.test_commands().any(|(_, name)| name == TO_THE_END) {
                self.let_tests_end(run);
            } else {
                self.wait_for_tests(run, run.now() + time);
            }
            self.state.borrow_mut().tests.cut_short();
            self.wait_for_tests(run, run.now() + self.test_limit());
        }
        let tests = &mut self.state.borrow_mut().tests;
        let has_killed = tests.has_killed;
        for test in commands.extract_if(.., |test| test.kind == TestKind::Finally && has_killed) {
            tests.account.add(
                Topic::Command,
                &test.name,
                &Entry { skipped: 1, ..Entry::default() },
            );
        }
        commands
    }

    /// Gives each open command its whole time, also those that still wait. If one has to be killed, the others would
    /// probably hang too, so they get no further time.
    fn let_tests_end(&self, run: &mut ServerRun<'_, '_>) {
        let waiting = self.state.borrow().tests.waiting_count();
        for _ in 0..=waiting {
            self.wait_for_tests(run, run.now() + self.test_limit());
            if self.state.borrow().tests.has_killed {
                return;
            }
        }
    }

    /// Runs the commands that end a run, if the cluster has settled.
    pub(super) fn run_final_commands(&self, run: &mut ServerRun<'_, '_>, commands: Vec<TestRun>) {
        let Some(end) = self.state.borrow_mut().end.take() else { return };
        assert!(self.state.borrow().progress == Progress::Finished);
        let has_settled = matches!(end, End::Settled { unanswered_read: None, .. });
        for test in commands {
            if has_settled && !run.is_over() && run.trace().remarks.violation.is_none() {
                self.run_final_command(run, test);
            }
        }
        self.watch_restarts(run);
        run.end(end);
    }

    pub(super) fn record_own_checks(&self, trace: &mut Trace<Server>) {
        let remarks = &mut trace.remarks;
        let failed_tests = std::mem::take(&mut remarks.own_checks.failed_tests);
        self.observations.assertions.take().add_to(remarks, trace.ended.time);
        remarks.own_checks.failed_tests = failed_tests;
        remarks.own_checks.listed_tests.clone_from(&self.state.borrow().tests.listed_tests);
        remarks.own_checks.commands = self.state.borrow().tests.succeeded;
        if self.system.system.is_smoke_test() {
            remarks.own_checks.healthy_nodes =
                self.state.borrow().findings.as_ref().map_or(0, |it| it.healthy_nodes);
        }
        remarks.ending.check_error =
            remarks.ending.check_error.take().map(|error| self.with_real_paths(error));
        remarks.account.merge(&self.account());
        // If the `first_` command fails, the run ends before the time of its step.
        let first_step = self.state.borrow().tests.first_step;
        if let Some(record) = first_step.and_then(|step| trace.steps.get_mut(step))
            && record.ran_at.is_none()
            && trace.remarks.violation.is_some()
        {
            (record.took_effect, record.note) = (true, Some("it ran in the set-up".to_owned()));
        }
    }

    /// The counts of this run, with an entry for each test of the target file.
    fn account(&self) -> Account {
        let system = &self.system.system;
        let mut account = self.state.borrow().tests.account.clone();
        system.test_commands().iter().for_each(|name| account.declare(Topic::Command, name));
        for name in system.tests().into_iter().flat_map(|tests| &tests.in_subfolders) {
            let text = format!("the test {name} never runs, since it is in a subfolder of `tests`");
            account.leave_out(Topic::Command, name, text);
        }
        account.lacks_client = !system.has_client();
        let runs_in_steps = |kind: TestKind| kind.is_driver() || kind == TestKind::Anytime;
        let inferred = system.groups.iter().filter(|it| it.origin == GroupOrigin::Inferred);
        let inferred: Vec<&str> =
            inferred.map(|it| &*it.name).filter(|it| !it.is_empty()).collect();
        if inferred.len() > 1 {
            let text = format!(
                "comparing the leaders and logs of {}, which look like separate clusters; state that with `group`",
                inferred.join(" and ")
            );
            account.leave_out(Topic::Role, "groups", text);
        }
        if !system.source.left_out.is_empty() {
            let text = format!("from Compose: {}", system.source.left_out.join(", "));
            account.leave_out(Topic::Role, "limits", text);
        }
        if system.specs().any(|part| part.source.lacks_new_version) {
            let text = "a new version: `[upgraded]` changes only `path`, and both versions find the same programs";
            account.leave_out(Topic::Role, "version", text.to_owned());
        }
        self.describe_shared_volumes(&mut account);
        if system.is_smoke_test() {
            describe_smoke_test(system, &mut account);
        } else if account.lacks_client && self.runs_of(runs_in_steps, Seed(0)).is_empty() {
            let text = "the target file has no `client` and no driver, so only its own nodes use the system during faults";
            account.leave_out(Topic::Operation, "any", text.to_owned());
        }
        account
    }
}
