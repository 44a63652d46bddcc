//! Gives a runner of programs the types of a workload. The runner itself sees only erased operations, so it is
//! compiled once for all workloads.

use schism::history::History;
use schism::internal::{Capabilities, External, Runner};
use schism::seed::Draws;
use schism::verdict::{Failure, Violation};
use schism::{Error, Nemesis, Schedule, Spec, Trace};
use schism_search::any_node::{AnySpec, Conversion, erase, restore};
use schism_search::generate::Shape;
use schism_simulator::Recording;
use std::fmt::Debug;
use std::path::PathBuf;

/// The nodes of a runner that does not know its workload.
pub(crate) type Untyped<View = ()> = External<AnySpec, View>;

/// Saves the clients' operations of a failing run, and returns a label and the path of each file.
pub(crate) type HistorySaver<S> =
    Box<dyn Fn(&History<S>) -> Vec<(&'static str, PathBuf)> + Send + Sync>;

pub(crate) struct TypedRunner<S: Spec, View: Debug + Default + 'static> {
    pub runner: Box<dyn Runner<Untyped<View>>>,
    pub save_history: HistorySaver<S>,
}

fn convert<From: Spec, To: Spec, View: Clone + Debug + Default + 'static>(
    trace: &Trace<External<From, View>>,
    conversion: &Conversion<From, To>,
) -> Trace<External<To, View>> {
    let (history, backups) =
        (conversion.history(&trace.history), conversion.backups(&trace.backups));
    trace.copy_with_values(history, backups, trace.views.clone())
}

impl<S: Spec, View: Clone + Debug + Default + 'static> Runner<External<S, View>>
    for TypedRunner<S, View>
{
    fn capabilities(&self) -> Capabilities {
        self.runner.capabilities()
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        self.runner.validate(claim)
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        self.runner.validate_shape(shape)
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> Option<S::Op> {
        self.runner.generate_operation(draws, unique).as_ref().map(restore::<S>().op)
    }

    fn run(&self, schedule: &Schedule<S::Op>) -> Trace<External<S, View>> {
        self.run_recorded(schedule, Recording::ALL)
    }

    fn run_recorded(
        &self,
        schedule: &Schedule<S::Op>,
        wanted: Recording,
    ) -> Trace<External<S, View>> {
        convert(&self.runner.run_recorded(&erase::<S>().schedule(schedule), wanted), &restore())
    }

    fn keep_failure(
        &self,
        schedule: &Schedule<S::Op>,
        violation: &Violation,
        trace: &Trace<External<S, View>>,
    ) {
        self.runner.keep_failure(
            &erase::<S>().schedule(schedule),
            violation,
            &convert(trace, &erase()),
        );
    }

    fn kept_failure(
        &self,
        schedule: &Schedule<S::Op>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<External<S, View>>)> {
        let (violation, trace) =
            self.runner.kept_failure(&erase::<S>().schedule(schedule), failure)?;
        Some((violation, convert(&trace, &restore())))
    }

    fn save_record(&self, trace: &Trace<External<S, View>>) -> Vec<(&'static str, PathBuf)> {
        (self.save_history)(&trace.history)
    }
}
