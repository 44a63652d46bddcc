//! The methods of [`Subject`] that search and shrink, for programs that run cases of their own. Each
//! erases the type of the nodes and calls the [`Engine`].

use super::{ReplayResult, Settings, Subject};
use crate::engine::execute::Engine;
use crate::engine::hunt::{Stop, WorkerResults, first_difference, run_case};
use crate::engine::saved::replay::judge_saved;
use crate::engine::shrink::shrink_failure;
use crate::engine::trials::cases::generate_schedule;
use schism_core::node::{Node, Op};
use schism_core::schedule::Schedule;
use schism_history::seed::Seed;
use schism_history::verdict::Violation;
use schism_recording::trace::Digest;
use schism_search::any_node::{AnyOp, erase, restore};
use schism_search::counterexample::{Cost, Counterexample};
use schism_search::saved_failure::SavedFailure;

/// Receives the failing schedule, and then each smaller one.
type SmallerCallback<'a, Op> = &'a mut dyn FnMut(&Schedule<Op>, &Violation);

/// A schedule that could be parsed, and the digest of its run.
type ReplayRun<N> = (Schedule<Op<N>>, Digest);

impl<N: Node> Subject<N> {
    pub(super) fn engine(&self, settings: &Settings) -> Engine {
        Engine::new(self.erase(), settings.clone())
    }

    /// The engine for work that depends on no setting.
    fn default_engine(&self) -> Engine {
        self.engine(&Settings::from_environment())
    }

    /// Generates the schedule for this seed. If the check has a scenario, it is a variation of
    /// that.
    pub fn generate(&self, settings: &Settings, seed: Seed) -> Schedule<Op<N>> {
        restore::<N::Spec>().schedule(&generate_schedule(&self.engine(settings), seed))
    }

    /// Runs the case with this number. Returns `None` if the hunt goes on, and otherwise whether the
    /// reason to stop is nondeterminism.
    pub fn run_case(
        &self,
        schedule: &Schedule<Op<N>>,
        number: u64,
        worker: &mut WorkerResults,
    ) -> Option<bool> {
        let schedule = erase::<N::Spec>().schedule(schedule);
        let stop = run_case(&self.default_engine(), &schedule, number, worker, &mut |_| {});
        stop.map(|stop| stop == Stop::Nondeterminism)
    }

    /// Repeats a fully recorded run until two runs differ, and returns the first difference. Log lines
    /// are left out, because libraries print the time of day.
    pub fn first_difference(&self, schedule: &Schedule<Op<N>>) -> String {
        first_difference(&self.default_engine(), &erase::<N::Spec>().schedule(schedule))
    }

    /// Shrinks a failing schedule, and tests how reliable the result is. Returns `None` if it does
    /// not fail.
    #[expect(clippy::needless_pass_by_value, reason = "the callers are done with the schedule")]
    pub fn counterexample(
        &self,
        schedule: Schedule<Op<N>>,
        cost: &Cost,
        settings: &Settings,
        on_failure: SmallerCallback<'_, Op<N>>,
    ) -> Option<Counterexample<Op<N>>> {
        let schedule = erase::<N::Spec>().schedule(&schedule);
        let on_failure = &mut restoring::<N>(on_failure);
        let found = shrink_failure(&self.engine(settings), schedule, cost, on_failure)?;
        Some(found.with_schedule(restore::<N::Spec>().schedule(&found.schedule)))
    }

    /// Replays a saved failure and judges it.
    pub fn replay(&self, saved: &SavedFailure) -> (ReplayResult, Option<ReplayRun<N>>) {
        let (result, run) = judge_saved(&self.default_engine(), saved);
        (result, run.map(|(schedule, digest)| (restore::<N::Spec>().schedule(&schedule), digest)))
    }
}

/// A callback for erased schedules that passes them on with their original type.
fn restoring<N: Node>(
    on_failure: SmallerCallback<'_, Op<N>>,
) -> impl FnMut(&Schedule<AnyOp>, &Violation) {
    |schedule, violation| on_failure(&restore::<N::Spec>().schedule(schedule), violation)
}

impl Subject<schism_search::any_node::AnyNode> {
    /// Why a pass of this file would mislead, if it may be for an earlier release and fails with another version or seed.
    pub fn doubt_version(&self, saved: &SavedFailure) -> Option<String> {
        let schedule = self.parse(&saved.text).ok().filter(|_| !saved.has_version())?;
        crate::engine::evidence::earlier_versions::doubt_schedule(self, &schedule)
    }
}
