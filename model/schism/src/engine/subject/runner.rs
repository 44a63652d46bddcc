//! The one interface through which the engine runs schedules. The simulator, programs in virtual time and
//! clusters in real time implement it, and so can users for a system of their own.
//!
//! In real time, the same schedule can pass once and fail once. So a run that failed is kept and reported
//! as it happened, and everything else is counted: see [`FailureRate`](crate::check::FailureRate).

use super::capabilities::Capabilities;
use super::policy::Policy;
use super::simulation::Simulation;
use super::watched_system::Watcher;
use schism_core::fault::Nemesis;
use schism_core::node::{Event, Io, Node};
use schism_core::schedule::Schedule;
use schism_history::error::Error;
use schism_history::seed::Draws;
use schism_history::spec::Spec;
use schism_history::verdict::{Failure, Violation};
use schism_recording::trace::Trace;
use schism_search::any_node::AnyNode;
use schism_search::generate::Shape;
use schism_simulator::{Op, Recording};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Runs schedules: the simulator, or a system outside of it.
pub trait Runner<N: Node>: Send + Sync {
    /// Declares the possible faults, whether runs repeat, and what a run costs. The engine asks again
    /// whenever it plans more runs.
    ///
    /// By default, runs take real time and do not repeat, and a search has 5,000 cases.
    fn capabilities(&self) -> Capabilities {
        Capabilities::real_time(Duration::from_millis(20))
    }

    /// Checks that the faults of a claim are possible here, beyond what [`Runner::capabilities`] says.
    ///
    /// # Errors
    /// A fault is impossible on this machine or with this system. The error names it.
    fn validate(&self, claim: &Nemesis) -> Result<(), Error>;

    /// Changes a generated schedule so that it suits a system whose steps take real time.
    fn adapt(&self, schedule: Schedule<Op<N>>) -> Schedule<Op<N>> {
        schedule
    }

    /// Like [`Runner::adapt`], with the numbers of operations, clients and faults that were asked for.
    fn adapt_to(&self, schedule: Schedule<Op<N>>, _shape: &Shape) -> Schedule<Op<N>> {
        self.adapt(schedule)
    }

    /// Creates an operation for a focused case, if the system has other ones than [`Spec::generate`].
    #[doc(hidden)]
    fn generate_operation(&self, _draws: &mut Draws, _unique: u64) -> Option<Op<N>> {
        None
    }

    /// Checks that cases of this shape are possible here.
    ///
    /// # Errors
    /// A setting cannot be honoured. The error names it.
    fn validate_shape(&self, _shape: &Shape) -> Result<(), Error> {
        Ok(())
    }

    /// Starts a new cluster, runs a schedule and records everything that properties can ask for. If
    /// the machine prevented the run, it ends with [`End::Unreliable`](crate::trace::End).
    fn run(&self, schedule: &Schedule<Op<N>>) -> Trace<N>;

    /// Like [`Runner::run`], but need not record more than `recording` asks for.
    fn run_recorded(&self, schedule: &Schedule<Op<N>>, _recording: Recording) -> Trace<N> {
        self.run(schedule)
    }

    /// Access to single events; see [`Capabilities::controls_events`]. Only the runners of this crate have it.
    #[doc(hidden)]
    #[expect(private_interfaces, reason = "other runners must keep the default")]
    fn event_control(&self) -> Option<&Arc<dyn Simulation<N>>> {
        None
    }

    /// The runner whose traces this one only converts.
    #[doc(hidden)]
    fn erased(&self) -> Option<Arc<dyn Runner<AnyNode>>> {
        None
    }

    /// Lets a search learn from the runs of programs.
    #[doc(hidden)]
    fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        None
    }

    /// Number of runs that measure how often a failing schedule fails.
    fn rate_runs(&self) -> u32 {
        Policy::of(&self.capabilities()).rate_runs()
    }

    /// Keeps a run that failed. Only the first one with the same schedule and failure is needed.
    fn keep_failure(&self, _schedule: &Schedule<Op<N>>, _violation: &Violation, _trace: &Trace<N>) {
    }

    /// The run of this schedule that was kept, for this failure or for any if `failure` is `None`.
    fn kept_failure(
        &self,
        _schedule: &Schedule<Op<N>>,
        _failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<N>)> {
        None
    }

    /// Saves the record of a run that failed, and returns a label and the path of each file.
    fn save_record(&self, _trace: &Trace<N>) -> Vec<(&'static str, PathBuf)> {
        Vec::new()
    }
}

/// The type parameter of a [`Check`](crate::check::Check) or a [`Trace`] whose nodes run outside of the simulator. Clients
/// request operations of `S`, and properties can read views of the type `View`.
#[derive(Clone, Copy, Debug)]
pub struct External<S, View = ()>(pub PhantomData<fn() -> (S, View)>);

impl<S: Spec, View: Debug + Default + 'static> Node for External<S, View> {
    type Spec = S;
    type Message = ();
    type Timer = ();
    type View = View;

    fn step(&mut self, _: Event<Self>, _: &mut Io<Self>) {}

    fn view(&self) -> View {
        View::default()
    }
}
