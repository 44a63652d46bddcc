//! The [`Runner`] of everything that runs in real time. It starts a new cluster for each schedule, measures
//! what a run costs, and keeps the runs that failed, because the same schedule can pass the next time.
//!
//! The modules below own the links, the claim, the roles, the record and the quiesce phase of a cluster.
//! Hosted nodes, processes and Maelstrom nodes are backends that carry their decisions out.

pub mod backend;
mod failing_runs;
pub mod program_watch;
pub mod quiesce;
pub mod recorder;
pub mod schedule_run;
pub(crate) mod stall_watch;
pub mod state;
mod step_events;
mod timeline_recorder;

use crate::printable;
use backend::Backend;
use failing_runs::FailingRuns;
use schism::internal::{Capabilities, FaultSupport, Runner};
use schism::seed::Draws;
use schism::verdict::{Failure, Violation};
use schism::{Error, Nemesis, Node, Schedule, Spec};
use schism_core::campaign::is_cancelled;
use schism_core::fault::{Fault, FaultKind};
use schism_core::schedule::Action;
use schism_recording::trace::{End, Trace};
use schism_search::generate::{CaseStyle, Shape};
use schism_simulator::{Op, Recording};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Number of attempts to start a cluster. Another process can take a port that was free.
const START_ATTEMPTS: u32 = 3;
/// Time between two looks at whether the check was cancelled.
const CANCEL_POLL: Duration = Duration::from_millis(50);
/// The cost of a run until one has been measured.
pub const ESTIMATED_RUN_COST: Duration = Duration::from_secs(1);

/// Creates the clusters of one system: of hosted nodes, processes or Maelstrom nodes.
pub trait ClusterFactory: Send + Sync + 'static {
    /// The node type of the check.
    type Node: Node<View: Clone + Send>;
    type Cluster: Backend;

    /// Whether the nodes are programs.
    const STARTS_PROGRAMS: bool = true;

    /// Whether the clusters can have a kind of fault. [`Backend::supports`] decides about its forms.
    fn fault_support(&self, kind: FaultKind) -> FaultSupport;

    fn case_style(&self) -> CaseStyle {
        CaseStyle::Varied
    }
    /// Creates an operation for a generated case.
    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> Op<Self::Node> {
        <Self::Node as Node>::Spec::generate(draws, unique)
    }

    /// Checks that this machine can run the system, and carry out a claim whose kinds are all supported.
    fn validate(&self, _claim: &Nemesis) -> Result<(), Error> {
        Ok(())
    }
    fn validate_shape(&self, _shape: &Shape) -> Result<(), Error> {
        Ok(())
    }
    /// Checks that a schedule can be run and judged, before a cluster is started for it.
    fn validate_schedule(&self, _schedule: &Schedule<Op<Self::Node>>) -> Result<(), Error> {
        Ok(())
    }

    /// Starts a cluster for a schedule. After [`ErrorKind::Interrupted`], another attempt may succeed.
    async fn start(&self, schedule: &Schedule<Op<Self::Node>>) -> io::Result<Self::Cluster>;
    /// Runs a schedule and the quiesce phase, and ends the cluster. It need not record more than `wanted`.
    async fn run(
        &self,
        cluster: Self::Cluster,
        schedule: &Schedule<Op<Self::Node>>,
        wanted: Recording,
    ) -> io::Result<Trace<Self::Node>>;
}

/// Runs each schedule on a new cluster.
pub struct RealTimeRunner<F: ClusterFactory> {
    pub factory: F,
    failing_runs: FailingRuns<F::Node>,
    /// How long the longest run has taken, in milliseconds; 0 before the first run.
    longest_run_ms: AtomicU64,
}

impl<F: ClusterFactory> RealTimeRunner<F> {
    pub fn new(factory: F) -> RealTimeRunner<F> {
        let failing_runs = FailingRuns::default();
        RealTimeRunner { factory, failing_runs, longest_run_ms: AtomicU64::new(0) }
    }

    fn try_run(
        &self,
        schedule: &Schedule<Op<F::Node>>,
        wanted: Recording,
    ) -> io::Result<Trace<F::Node>> {
        self.capabilities()
            .validate(&used_faults(schedule))
            .and_then(|()| self.factory.validate_schedule(schedule))
            .map_err(|error| io::Error::other(error.to_string()))?;
        run_case(|| async {
            let cluster = start_cluster(&self.factory, schedule).await?;
            self.factory.run(cluster, schedule, wanted).await
        })
    }
}

/// Runs a cluster on a thread that ends with it, because the thread may join the network of the cluster.
/// If the check is cancelled, the cluster is dropped at once.
pub fn run_case<T: Send, F: Future<Output = io::Result<T>>>(
    case: impl FnOnce() -> F + Send,
) -> io::Result<T> {
    let mut result = None;
    let slot = &mut result;
    run_on_thread(Box::new(move || Box::pin(async move { *slot = Some(case().await) })))?;
    result.expect("a case that was not cancelled has ended")
}

type Case<'a> = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = ()> + 'a>> + Send + 'a>;

/// Not generic, so that the thread and the runtime are compiled once.
fn run_on_thread(case: Case<'_>) -> io::Result<()> {
    let cancelled = || Err(io::Error::other("the run was cancelled"));
    if is_cancelled() {
        return cancelled();
    }
    let cancel = &Notify::new();
    let (running, ended) = channel::<()>();
    let run = move || {
        let _running = running;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            tokio::select! {
                () = case() => Ok(()),
                () = cancel.notified() => cancelled(),
            }
        })
    };
    std::thread::scope(|scope| {
        let thread = scope.spawn(run);
        while ended.recv_timeout(CANCEL_POLL) == Err(RecvTimeoutError::Timeout) {
            if is_cancelled() {
                cancel.notify_one();
            }
        }
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// The kinds of the faults among the steps. A step that the claim does not allow has no effect anyway.
pub fn used_faults<Op>(schedule: &Schedule<Op>) -> Nemesis {
    let kinds = schedule.steps.iter().filter_map(|step| match &step.action {
        Action::Fault(fault) => fault.kind().filter(|kind| schedule.claim.includes(*kind)),
        _ => None,
    });
    kinds.fold(Nemesis::new(), Nemesis::with)
}

/// Starts a cluster, with several attempts.
pub async fn start_cluster<F: ClusterFactory>(
    factory: &F,
    schedule: &Schedule<Op<F::Node>>,
) -> io::Result<F::Cluster> {
    for _ in 1..START_ATTEMPTS {
        match factory.start(schedule).await {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
    factory.start(schedule).await
}

impl<F: ClusterFactory> Runner<F::Node> for RealTimeRunner<F> {
    fn capabilities(&self) -> Capabilities {
        let run_cost = match self.longest_run_ms.load(Ordering::Relaxed) {
            0 => ESTIMATED_RUN_COST,
            ms => Duration::from_millis(ms),
        };
        let mut capabilities = Capabilities::real_time(run_cost);
        capabilities.starts_programs = F::STARTS_PROGRAMS;
        capabilities
            .with_faults(|kind| self.factory.fault_support(kind))
            .with_fault_forms(F::Cluster::supports)
            .with_files()
            .with_case_style(self.factory.case_style())
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        self.factory.validate(claim)
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        self.factory.validate_shape(shape)
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> Option<Op<F::Node>> {
        Some(self.factory.generate_operation(draws, unique))
    }

    fn run(&self, schedule: &Schedule<Op<F::Node>>) -> Trace<F::Node> {
        self.run_recorded(schedule, Recording::ALL)
    }

    fn run_recorded(&self, schedule: &Schedule<Op<F::Node>>, wanted: Recording) -> Trace<F::Node> {
        let began = Instant::now();
        let mut trace = self.try_run(schedule, wanted).unwrap_or_else(|error| {
            let reason = printable(&error.to_string());
            Trace { end: End::Unreliable { reason }, ..Trace::new(Recording::ALL) }
        });
        if schedule
            .steps
            .iter()
            .any(|step| matches!(step.action, Action::Fault(Fault::Available { .. })))
        {
            trace.remarks.doubts.push("only virtual time has the step `available`".to_owned());
        }
        trace.remarks.doubts.iter_mut().for_each(|doubt| *doubt = printable(doubt));
        let ms = began.elapsed().as_millis() as u64;
        self.longest_run_ms.fetch_max(ms.max(1), Ordering::Relaxed);
        trace
    }

    fn keep_failure(
        &self,
        schedule: &Schedule<Op<F::Node>>,
        violation: &Violation,
        trace: &Trace<F::Node>,
    ) {
        self.failing_runs.keep(schedule, violation, trace);
    }

    fn kept_failure(
        &self,
        schedule: &Schedule<Op<F::Node>>,
        failure: Option<&Failure>,
    ) -> Option<(Violation, Trace<F::Node>)> {
        self.failing_runs.find(schedule, failure)
    }
}
