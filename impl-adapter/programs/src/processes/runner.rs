//! Creates the check of a system of processes, and the clusters on which its schedules run.

use super::cluster::real::{Preparation, RealCluster};
use super::judge::Judge;
use super::links::{self, NetworkKind};
use super::machine;
use super::simulated::SimulatedProcesses;
use super::system::{System, Topology, UsedFiles};
use super::workload::{ErasedWorkload, Workload};
use super::{Process, SimulatedProcess};
use crate::folder::new_folder;
use crate::platform;
use crate::typed_runner::{HistorySaver, TypedRunner, Untyped};
use schism::check::Check;
use schism::history::History;
use schism::internal::{External, FaultSupport, Runner, TimeRequest};
use schism::seed::Draws;
use schism::spec::kv::PutGet;
use schism::spec::kv_delete::PutGetDelete;
use schism::spec::stream::Stream;
use schism::spec::workload::AnyWorkload;
use schism::{Error, Nemesis};
use schism_core::fault::{Disturbance, Fault, FaultKind, HostFault};
use schism_core::schedule::{Action, Schedule, Timing};
use schism_history::internal::kv_counter::WithCounters;
use schism_properties::judge::RestoresBackups;
use schism_real_time::runner::quiesce::quiesce;
use schism_real_time::runner::run_case;
use schism_real_time::runner::{ClusterFactory, RealTimeRunner, start_cluster};
use schism_recording::trace::Trace;
use schism_search::any_node::{AnyNode, AnyOp, restore_trace};
use schism_search::generate::{CaseStyle, Shape};
use schism_search::saved_failure::TimeKind;
use schism_simulator::Recording;
use schism_target_file::disturbances::{self, Resource};
use schism_target_file::faults::{fault_support, impossible_fault};
use schism_target_file::own_operations::OwnOperations;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Saves the clients' operations of a failing run, and returns a label and the path of each file.
pub type SaveHistory<S = PutGet> = fn(&History<S>) -> Vec<(&'static str, PathBuf)>;

/// A [`SaveHistory`] for each built-in specification.
type SaveHistories = (SaveHistory, SaveHistory<PutGetDelete>, SaveHistory<AnyWorkload>);

/// The format of saved histories has only registers. So this saves none with counters, which might be needed to see
/// the failure.
fn save_registers<const DELETES: bool>(
    save: SaveHistory<PutGetDelete>,
) -> HistorySaver<WithCounters<DELETES>> {
    Box::new(move |history| {
        if history.operations.iter().any(|it| it.op.plain().is_none()) {
            return Vec::new();
        }
        save(&history.map(|op| op.plain().expect("there is no counter"), Clone::clone))
    })
}

/// Time to wait after the last step.
const LINGER: Duration = Duration::from_millis(20);
/// The same, if the last steps may be transactions. They should end before the final reads begin.
const TRANSACTION_LINGER: Duration = Duration::from_millis(200);

struct ProcessFactory {
    system: Arc<Topology>,
    workload: &'static ErasedWorkload,
    prepared: Arc<Preparation>,
    judge: Option<Arc<Judge>>,
    /// Whether the programs can have faults of machines, as soon as that is known.
    machine_check: OnceLock<Result<(), String>>,
}

impl System {
    /// A check of this system in real time, with the workload put-get. It starts a new cluster for each case.
    pub fn check(self, save_history: SaveHistory) -> Check<Process> {
        let system = self.with_working_version(TimeKind::Real).into_topology();
        check_with_promise(system, save_history)
    }

    /// A check in real time whose properties see the operations and answers of `S`.
    ///
    /// `S` is a [`JsonSpec`](super::JsonSpec) of your own, whose operations replace those of the target file; or
    /// [`PutGet`]; or [`PutGetDelete`] or [`AnyWorkload`], if the file has a `workload`. The file's `promise` holds as well.
    ///
    /// # Errors
    /// The target file does not fit `S`. The error names the key.
    #[expect(private_bounds, reason = "users implement `JsonSpec`")]
    pub fn check_as<S: Workload>(self) -> Result<Check<External<S>>, Error> {
        Ok(typed_check(self.with_working_version(TimeKind::Real).into_topology())?.1)
    }

    /// Like [`System::check_as`], in virtual time.
    ///
    /// # Errors
    /// As for [`System::check_as`] and [`System::simulate`].
    #[expect(private_bounds, reason = "users implement `JsonSpec`")]
    pub fn simulate_as<S: Workload>(self) -> Result<Check<External<S>>, Error> {
        let (system, check) =
            typed_check::<S>(self.with_working_version(TimeKind::Virtual).into_topology())?;
        let erased = in_virtual_time(with_both_times(
            &system,
            Judge::of::<S>(&system).as_ref(),
            check.clone(),
        ))?;
        Ok(check.with_time_of(&erased))
    }

    /// A check of this system and its workload in virtual time.
    ///
    /// ```no_run
    /// # use schism_programs as schism_live;
    /// use schism_live::processes::System;
    ///
    /// # fn main() -> Result<(), schism::Error> {
    /// System::read("my-store.toml", &[])?.simulate()?.cases(50).run();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// A trial without faults shows that the simulator cannot run the system. The error names the cause.
    pub fn simulate(self) -> Result<Check<SimulatedProcess>, Error> {
        let system = self.with_working_version(TimeKind::Virtual);
        in_virtual_time(system.check_in_both_times())
    }

    /// Like [`System::check_of_file`], but it saves no histories.
    pub(super) fn check_in_both_times(self) -> Check<AnyNode> {
        self.check_of_file((|_| Vec::new(), |_| Vec::new(), |_| Vec::new()))
    }

    /// A check of this system and its workload that can run in both kinds of time, for the command line.
    #[doc(hidden)]
    pub fn check_of_file(self, saves: SaveHistories) -> Check<AnyNode> {
        let (save_history, save_delete_history, save_workload_history) = saves;
        let system = self.into_topology();
        erased_check(&system, Box::new(save_workload_history))
            .or_else(|| erased_check(&system, save_registers::<false>(save_delete_history)))
            .or_else(|| erased_check(&system, save_registers::<true>(save_delete_history)))
            .or_else(|| erased_check(&system, Box::new(save_delete_history)))
            .or_else(|| erased_check::<OwnOperations>(&system, Box::new(|_| Vec::new())))
            .or_else(|| erased_check::<Stream>(&system, Box::new(|_| Vec::new())))
            .or_else(|| erased_check(&system, Box::new(save_history)))
            .expect("each target file has one of these workloads")
    }
}

fn check_with_promise<W: Workload>(
    system: Topology,
    save_history: SaveHistory<W>,
) -> Check<External<W>> {
    let judge = Judge::of::<W>(&system);
    W::add_checker(&system.clone(), check_of(system, judge, Box::new(save_history)))
}

/// The system with the operations of `W`, and its check.
fn typed_check<W: Workload>(system: Topology) -> Result<(Topology, Check<External<W>>), Error> {
    let system = W::configure(system)?;
    ErasedWorkload::of::<W>().verify(&system)?;
    Ok((system.clone(), check_with_promise(system, |_| Vec::new())))
}

/// A check with the workload `W` in both kinds of time; `None` if the target file asks for another workload.
fn erased_check<W: Workload>(
    system: &Topology,
    save_history: HistorySaver<W>,
) -> Option<Check<AnyNode>> {
    ErasedWorkload::of::<W>().verify(system).ok()?;
    let judge = Judge::of::<W>(system);
    let check = W::add_checker(system, check_of(system.clone(), judge.clone(), save_history));
    Some(with_both_times(system, judge.as_ref(), check))
}

fn with_both_times<W: Workload>(
    system: &Topology,
    judge: Option<&Arc<Judge>>,
    check: Check<External<W>>,
) -> Check<AnyNode> {
    let shared = Arc::new(system.clone());
    let programs = Arc::clone(&shared);
    let mut check =
        check.with_programs(move || programs.program_files()).with_images(&system.images());
    check.subject.set_sources(UsedFiles(system.clone()));
    check.with_virtual_time(SimulatedProcesses::new::<W>(shared, judge))
}

fn real_time_runner(
    system: Arc<Topology>,
    workload: &'static ErasedWorkload,
    judge: Option<Arc<Judge>>,
) -> Box<dyn Runner<Untyped>> {
    let (prepared, machine_check) = (Arc::default(), OnceLock::new());
    Box::new(RealTimeRunner::new(ProcessFactory {
        system,
        workload,
        prepared,
        judge,
        machine_check,
    }))
}

/// A check of this system with the operations of `W`, without the property of its promise.
fn check_of<W: Workload>(
    system: Topology,
    judge: Option<Arc<Judge>>,
    save_history: HistorySaver<W>,
) -> Check<External<W>> {
    let timing = Timing {
        client_timeout: system.times.client_timeout,
        linger: if system.has_other_operations() { TRANSACTION_LINGER } else { LINGER },
        settle: system.times.settle,
        ..Timing::DEFAULT
    };
    let system = Arc::new(system);
    let runner = real_time_runner(Arc::clone(&system), ErasedWorkload::of::<W>(), judge.clone());
    let mut new = schism::check::check_on(TypedRunner { runner, save_history })
        .with_default_settle(super::system::SETTLE)
        .survives(system.claims.survives.clone())
        .nodes(system.nodes..=system.nodes)
        .with_usual_sizes(system.usual_sizes())
        .timing(timing);
    if system.has_other_operations() {
        new = new.clients(4);
    }
    if let Some(judge) = judge {
        new.subject.add_for_clients(judge);
    }
    new = system
        .claims
        .skipped_clauses
        .iter()
        .fold(new, |new, clause| new.skip_clause(clause.name()));
    if let Some(protocol) = system.claims.protocol {
        new = new.protocol(protocol);
    }
    if system.clients.are_sticky {
        new = new.sticky_clients();
    }
    if system.times.sets_settle {
        new = new.with_chosen_settle();
    }
    if let Some(time) = system.times.longest_timeout {
        new = new.longest_timeout(time);
    }
    if let Some(claim) = system.claims.availability.clone() {
        new = new.availability(claim);
    }
    for (kind, level) in &system.claims.warning_levels {
        new = new.warning(*kind, *level);
    }
    if let Some(claim) = system.claims.membership {
        new = new.property(claim.property());
    }
    if system.has_backups() { new.property(RestoresBackups::default()) } else { new }
}

fn in_virtual_time(mut check: Check<AnyNode>) -> Result<Check<AnyNode>, Error> {
    check.choose_time(TimeRequest { wanted: Some(TimeKind::Virtual), ..TimeRequest::default() })?;
    Ok(check)
}

impl ClusterFactory for ProcessFactory {
    type Node = Untyped;
    type Cluster = RealCluster;

    fn fault_support(&self, kind: FaultKind) -> FaultSupport {
        fault_support(kind, self.system.network)
    }

    fn case_style(&self) -> CaseStyle {
        self.system.case_style()
    }

    fn generate_operation(&self, draws: &mut Draws, unique: u64) -> AnyOp {
        (self.workload.generate)(&self.system, draws, unique)
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        platform::require_linux("checking a running system")?;
        self.system.verify_installed()?;
        if let Some(reason) = self.system.real_time_obstacle() {
            return Err(Error::new(reason));
        }
        self.workload.verify(&self.system)?;
        self.system.verify_claimed_actions(claim)?;
        self.system.verify_parts_of_claim(claim)?;
        if self.system.network == NetworkKind::Namespaces {
            links::verify_programs()?;
            self.system.network_obstacle.clone().map_or(Ok(()), Err)?;
        }
        if let Some((kind, reason)) = impossible_fault(claim, self.system.network, false) {
            return impossible(kind, &reason);
        }
        let limits_processes = |own: &Disturbance| own.name == Resource::Processes.name();
        if claim.disturbances().iter().any(limits_processes) && self.system.belongs_to_root() {
            let reason =
                "the number of root's processes has no limit; name a `user` in the target file";
            return impossible(FaultKind::Disturbances, reason);
        }
        let changes_limits = |own: &Disturbance| {
            Resource::parse(&own.name).is_some_and(|resource| resource != Resource::Cpu)
        };
        if claim.disturbances().iter().any(changes_limits) && !self.system.has_changeable_limits() {
            let reason = "limits of another user's programs need the capability `CAP_SYS_RESOURCE`";
            return impossible(FaultKind::Disturbances, reason);
        }
        if let Some(kind) =
            machine::fault_that_needs_library(claim).or(machine::fault_that_needs_tracer(claim))
        {
            let check = || self.check_machines(claim).map_err(|error| error.to_string());
            if let Err(reason) = self.machine_check.get_or_init(check) {
                return impossible(kind, reason);
            }
        }
        Ok(())
    }

    fn validate_shape(&self, shape: &Shape) -> Result<(), Error> {
        let sizes = [shape.nodes, shape.nodes_min.unwrap_or(shape.nodes)];
        sizes.into_iter().try_for_each(|nodes| self.system.verify_role_sizes(nodes))?;
        self.system.verify_size(shape.nodes)
    }

    fn validate_schedule(&self, schedule: &Schedule<AnyOp>) -> Result<(), Error> {
        for step in &schedule.steps {
            if let Action::Fault(Fault::Disturb { name, .. }) = &step.action
                && schedule.claim.includes(FaultKind::Disturbances)
                && HostFault::parse(name).is_some()
                && let Err(reason) = disturbances::arguments(name)
            {
                return impossible(FaultKind::Disturbances, &reason);
            }
        }
        self.system.verify_action_steps(schedule)?;
        self.system.verify_parts_of_steps(schedule)?;
        self.system.verify_settings(&schedule.header.settings)?;
        self.system.verify_expectations(schedule)
    }

    async fn start(&self, schedule: &Schedule<AnyOp>) -> std::io::Result<RealCluster> {
        if let Some(reason) = self.system.real_time_obstacle() {
            return Err(std::io::Error::other(reason));
        }
        let system = match &schedule.header.settings[..] {
            [] => Arc::clone(&self.system),
            settings => Topology::from_source(&self.system.source.with_settings(settings))
                .map_err(|error| std::io::Error::other(error.to_string()))?
                .into(),
        };
        let system = (system, Arc::clone(&self.prepared), self.judge.clone());
        let (workload, schedule) = (self.workload, self.complete(schedule));
        let cluster = RealCluster::start(system, workload, &new_folder(), &schedule, None).await;
        cluster.map_err(|error| self.without_secrets(&error))
    }

    /// Samples the nodes only if gauges are needed, because that takes time.
    async fn run(
        &self,
        mut cluster: RealCluster,
        schedule: &Schedule<AnyOp>,
        wanted: Recording,
    ) -> std::io::Result<Trace<Untyped>> {
        // A schedule without steps tries the set-up.
        let samples = wanted.gauges || schedule.expects_gauges() || schedule.steps.is_empty();
        if samples {
            cluster.start_monitor().await?;
        }
        let result = cluster.run(&self.complete(schedule)).await;
        let mut trace = restore_trace(result.map_err(|error| self.without_secrets(&error))?);
        trace.recording.gauges = samples;
        Ok(trace)
    }
}

impl ProcessFactory {
    fn without_secrets(&self, error: &std::io::Error) -> std::io::Error {
        std::io::Error::new(error.kind(), self.system.without_secrets(error.to_string()))
    }

    /// The schedule with the times that the target file sets.
    fn complete(&self, schedule: &Schedule<AnyOp>) -> Schedule<AnyOp> {
        let timing = self.system.complete_timing(schedule.timing);
        Schedule { timing, ..schedule.clone() }
    }

    /// Starts a cluster once, without faults, and checks that its programs can have the faults of
    /// disks and clocks.
    fn check_machines(&self, claim: &Nemesis) -> std::io::Result<()> {
        let schedule = Schedule { claim: claim.clone(), ..Schedule::new(self.system.nodes) };
        self.system
            .only_spec()
            .program_file()
            .filter(|_| machine::fault_that_needs_library(&schedule.claim).is_some())
            .map_or(Ok(()), |program| machine::verify_program_file(&program))?;
        run_case(|| async {
            let mut cluster = start_cluster(self, &schedule).await?;
            quiesce(&mut cluster).await?;
            cluster.verify_machines().await
        })
    }
}

fn impossible(kind: FaultKind, reason: &str) -> Result<(), Error> {
    Err(Error::new(format!("the fault `{}` is impossible here: {reason}", kind.word())))
}
