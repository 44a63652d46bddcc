//! The methods that run a check. Each erases the type of the nodes and calls the engine, which is
//! not generic, so a user's test does not compile the search, the shrinker or the reports again.

use super::cargo_test::{run_test, test_name};
#[cfg(feature = "explorer")]
use super::open_explorer::{explore, open_explorer};
use super::{Check, CheckReport, ReplayResult, RunVerdict, ScenarioResult, ScheduleOf};
use crate::engine::execute::Engine;
use crate::engine::hunt::calibration::{find_false_alarms, hunt_once};
use crate::engine::hunt::evaluation::{evaluate, evaluate_schedule, steady_load};
use crate::engine::run::run_scenario::{
    count_kept_expectations, judge_recorded_scenario, run_file, run_scenario,
};
use crate::engine::run::try_run;
use crate::engine::saved::confirm::{ConfirmationEntries, confirm};
use crate::engine::saved::replay::replay_text;
use crate::engine::saved::shrink_saved::shrink_saved;
use crate::engine::shrink::shrink_failure;
use crate::engine::trials::cases::generate_schedule;
#[cfg(feature = "explorer")]
use crate::explorer::{Explorer, ExplorerOpening};
use crate::internal::{
    Confirmation, ConstantFault, Evaluation, FalseAlarms, KeptExpectations, SavedShrinkResult,
    Thoroughness, Trial,
};
use schism_core::node::{Node, Op};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::seed::Seed;
use schism_recording::trace::{Digest, Trace};
use schism_report::explain::Report;
use schism_search::any_node::{AnyNode, AnyOp, erase, erase_without_views, restore};
use schism_search::counterexample::{Cost, Counterexample};
use schism_search::saved_failure::SavedFailure;
use std::marker::PhantomData;
use std::panic::Location;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

impl<N: Node> Check<N> {
    pub(crate) fn engine(&self) -> Engine {
        self.subject.engine(&self.settings)
    }

    /// Runs the check as a test: prints the report, and panics unless the check passes.
    ///
    /// ```
    /// use schism::{Io, Node, check};
    ///
    /// fn test<N: Node>(start: fn(&mut Io<N>) -> N) {
    ///     // Replays this test's regression files, and then generates 1,000 cases.
    ///     check(start).linearizable().cases(1_000).run();
    /// }
    /// ```
    ///
    /// # Panics
    /// A property was broken, a required condition was never reached, the verdict is unknown, or
    /// the check itself cannot run.
    ///
    /// If the environment variable `SCHISM` is `explore`, this opens a failure in the browser
    /// instead, and runs until the process is ended.
    #[track_caller]
    pub fn run(self) {
        run_test(self.engine());
    }

    /// Runs the check and returns its result. `progress` receives the number of finished cases.
    ///
    /// # Errors
    /// The check cannot run: it has no nodes, a schedule to replay cannot be parsed, or a case does
    /// not end.
    #[track_caller]
    pub fn try_run(self, progress: &mut dyn FnMut(u64)) -> Result<CheckReport, Error> {
        self.try_run_reporting(progress, &mut |_| {}, &mut |_| {})
    }

    /// Replays one schedule instead of hunting. `place` says in the report where it came from.
    ///
    /// # Errors
    /// The schedule cannot be parsed; the error has the line and column.
    pub fn replay(
        &self,
        saved: &SavedFailure,
        path: Option<&Path>,
        place: &str,
    ) -> Result<CheckReport, Error> {
        replay_text(&self.engine(), saved, path, place)
    }

    /// Runs `cases` cases of this seed on `jobs` threads (0 for all cores), and collects all
    /// failures instead of stopping at the first. Nothing is shrunk or saved.
    ///
    /// # Errors
    /// The check is invalid, or a case does not end.
    pub fn find_false_alarms(
        self,
        seed: u64,
        cases: u64,
        jobs: usize,
        progress: &mut dyn FnMut(u64),
    ) -> Result<FalseAlarms, Error> {
        find_false_alarms(self.engine(), seed, cases, jobs, progress)
    }

    /// Opens the Explorer on this port of the loopback interface, at the failure of a saved
    /// schedule or, without one, at the start of a quiet run.
    #[cfg(feature = "explorer")]
    pub fn open_explorer(
        &self,
        saved: Option<&SavedFailure>,
        nodes: Option<u32>,
        port: u16,
    ) -> Result<(Explorer, ExplorerOpening), Error> {
        open_explorer(&self.engine().subject, saved, nodes, port)
    }

    /// Opens the Explorer at a failure, and serves it until the process is ended.
    ///
    /// # Errors
    /// The check cannot run, or there is no port to listen on.
    #[cfg(feature = "explorer")]
    pub fn explore(self) -> Result<(), Error> {
        explore(self.engine())
    }

    /// Runs a scenario once, and reports which of its expectations were met. `name` is its name in
    /// the report.
    ///
    /// # Errors
    /// The text cannot be parsed as a schedule, or it expects nothing.
    pub fn run_scenario(self, name: &str, scenario: &str) -> Result<ScenarioResult, Error> {
        run_scenario(self.engine(), name, scenario)
    }

    /// Replaces the cases of the check by variations of a scenario: with other nodes, times and
    /// seeds, and in some of them noise or further faults. Those with noise or further faults keep
    /// only the expectations that hold under any fault.
    pub fn vary_scenario(mut self, scenario: &str) -> Result<Check<N>, Error> {
        let scenario: ScheduleOf<N> = self.subject.parse(scenario)?;
        self = self.nodes(scenario.nodes);
        self.subject.shape.timing = scenario.timing;
        self.subject.scenario = Some(Arc::new(scenario));
        self.settings.sabotage = Thoroughness::Off;
        self.settings.replay_saved_first = false;
        Ok(self)
    }

    /// Like [`run_scenario`](Self::run_scenario), for a run that was recorded elsewhere, such as
    /// one of real processes. `verdict` is the verdict on that run. It cannot be replayed, so the
    /// result has no digest and no counterexample.
    #[must_use]
    pub fn judge_recorded_scenario(
        &self,
        name: &str,
        schedule: &ScheduleOf<N>,
        trace: &Trace<N>,
        verdict: RunVerdict,
    ) -> ScenarioResult {
        let schedule = erase::<N::Spec>().schedule(schedule);
        let trace = erase_without_views(trace);
        judge_recorded_scenario(
            &self.engine().subject,
            &self.settings,
            name,
            &schedule,
            &trace,
            verdict,
        )
    }

    /// Counts which expectations remain in the first `cases` variations of this seed. Returns
    /// `None` if the check has no scenario.
    #[must_use]
    pub fn count_kept_expectations(&self, seed: u64, cases: u64) -> Option<KeptExpectations> {
        count_kept_expectations(&self.engine().subject, &self.settings, seed, cases)
    }
}

#[doc(hidden)]
impl<N: Node> Check<N> {
    /// Like [`Check::try_run_announcing`]. If the search keeps going, `on_report` receives the report on each failure as
    /// soon as it is ready. The first one gets further lines at the end.
    #[track_caller]
    pub fn try_run_reporting(
        self,
        progress: &mut dyn FnMut(u64),
        announce: &mut dyn FnMut(&str),
        on_report: &mut dyn FnMut(&CheckReport),
    ) -> Result<CheckReport, Error> {
        let mut engine = self.engine();
        if engine.subject.name.is_empty() {
            engine.subject.name = test_name(Location::caller());
            // Earlier releases saved the failures of such a check under the empty name.
            engine.settings.aliases.push(String::new());
        }
        try_run(engine, progress, announce, on_report)
    }

    /// Like [`Check::confirm`]. Also returns the entries for a report.
    pub fn confirm(
        self,
        saved: &SavedFailure,
        path: Option<&Path>,
        progress: &mut dyn FnMut(u64),
    ) -> Result<(Confirmation, ConfirmationEntries), Error> {
        confirm(self.engine(), saved, path, progress)
    }

    /// Like [`Check::shrink_saved`]. Also returns the entries of the report.
    pub fn shrink_saved(
        self,
        saved: &SavedFailure,
        refresh: bool,
        progress: &mut dyn FnMut(u64),
    ) -> Result<Option<(SavedShrinkResult, Report)>, Error> {
        shrink_saved(self.engine(), saved, refresh, progress)
    }
}

#[doc(hidden)]
impl Check<AnyNode> {
    /// Runs the schedule of a file as a scenario if it is one, and otherwise like [`Check::replay`]. Returns
    /// the full record of the run that was judged, too.
    ///
    /// # Errors
    /// A system outside of the simulator does not work even without faults.
    pub fn run_file(
        &self,
        saved: &SavedFailure,
        schedule: &Schedule<AnyOp>,
        path: Option<&Path>,
    ) -> Result<(CheckReport, Trace<AnyNode>, ReplayResult), Error> {
        run_file(self.engine(), saved, schedule, path)
    }
}

/// A check whose cases are run one at a time; see [`Check::into_cases`].
pub struct Cases<N: Node> {
    engine: Engine,
    node: PhantomData<fn() -> N>,
}

impl<N: Node> Check<N> {
    /// Prepares the check and lets the caller choose which cases to run.
    ///
    /// ```
    /// # use schism::{Event, Io, Node, check, spec::kv};
    /// # struct Deaf;
    /// # impl Node for Deaf {
    /// #     type Spec = kv::PutGet;
    /// #     type Message = ();
    /// #     type Timer = ();
    /// #     type View = ();
    /// #     fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}
    /// #     fn view(&self) {}
    /// # }
    /// use schism::check::RunVerdict;
    ///
    /// // A node that never answers: in the quiesce phase no write succeeds.
    /// let cases = check(|_| Deaf).nodes(1).into_cases()?;
    /// let schedule = cases.schedule(7);
    /// assert!(matches!(cases.judge(&schedule), RunVerdict::Broken(_)));
    /// let small = cases.shrink(&schedule).expect("it fails");
    /// assert_eq!(small.schedule.steps, []);
    /// # Ok::<(), schism::Error>(())
    /// ```
    ///
    /// # Errors
    /// The check is invalid, for example because it has no nodes or too many.
    pub fn into_cases(self) -> Result<Cases<N>, Error> {
        Ok(Cases { engine: self.engine().prepare()?, node: PhantomData })
    }
}

impl<N: Node> Cases<N> {
    /// Generates the schedule for this seed.
    #[must_use]
    pub fn schedule(&self, seed: u64) -> ScheduleOf<N> {
        restore::<N::Spec>().schedule(&generate_schedule(&self.engine, Seed(seed)))
    }

    /// Runs a schedule once, as a fast run, and judges it.
    #[must_use]
    pub fn judge(&self, schedule: &ScheduleOf<N>) -> RunVerdict {
        let (subject, schedule) = (&self.engine.subject, erase::<N::Spec>().schedule(schedule));
        let (trace, verdict) = subject.run_and_judge(&schedule);
        // Generated cases have a seed, and an idle time if they need one.
        if verdict == RunVerdict::Held
            && schedule.seed.0 == 0
            && let crate::engine::subject::idle_time::IdleRun::Eventful(_, late) =
                subject.rerun_with_idle_time(&schedule, &trace)
        {
            return late.without_detail();
        }
        let verdict = subject.doubt_escapes(&trace, verdict);
        verdict.without_detail()
    }

    /// Runs a schedule once, as a fast run, and returns the digest of its trace. Another digest in a
    /// second run shows that the nodes are nondeterministic.
    #[must_use]
    pub fn digest(&self, schedule: &ScheduleOf<N>) -> Digest {
        let subject = &self.engine.subject;
        subject.run(&erase::<N::Spec>().schedule(schedule), subject.fast_recording()).digest
    }

    /// Shrinks a schedule as long as it fails in the same way. Returns `None` if it does not fail.
    #[must_use]
    pub fn shrink(&self, schedule: &ScheduleOf<N>) -> Option<Counterexample<Op<N>>> {
        let schedule =
            self.engine.subject.with_needed_idle_time(erase::<N::Spec>().schedule(schedule));
        let mut found = shrink_failure(&self.engine, schedule, &Cost::default(), &mut |_, _| {})?;
        found.violation.failure = found.violation.failure.without_detail();
        Some(found.with_schedule(restore::<N::Spec>().schedule(&found.schedule)))
    }

    /// Hunts on the calling thread until a case fails or `cpu_max` is spent, then shrinks the
    /// failure.
    ///
    /// # Errors
    /// The same schedule produced two traces, so nothing can be measured.
    pub fn trial(&self, seed: u64, cpu_max: Duration) -> Result<Trial, Error> {
        hunt_once(&self.engine, seed, cpu_max, true)
    }

    /// Like [`Cases::trial`], but shrinks only if `shrinks` is true.
    pub fn hunt_once(&self, seed: u64, cpu_max: Duration, shrinks: bool) -> Result<Trial, Error> {
        hunt_once(&self.engine, seed, cpu_max, shrinks)
    }

    /// Runs the case with this number, the same one as in a search with the same seed, and adds
    /// its results.
    pub fn evaluate(&self, number: u64, evaluation: &mut Evaluation) {
        evaluate(&self.engine, number, evaluation);
    }

    /// Runs a schedule and adds its results. `number` is its number among the runs.
    pub fn evaluate_schedule(
        &self,
        schedule: &ScheduleOf<N>,
        number: u64,
        evaluation: &mut Evaluation,
    ) {
        evaluate_schedule(
            &self.engine.subject,
            &erase::<N::Spec>().schedule(schedule),
            number,
            evaluation,
        );
    }

    /// A schedule in which each client sends requests at the same rate all the time, while the
    /// cluster suffers from one constant fault.
    #[must_use]
    pub fn steady_load(&self, clients: u32, fault: Option<ConstantFault>) -> ScheduleOf<N> {
        restore::<N::Spec>().schedule(&steady_load(&self.engine.subject, clients, fault))
    }
}
