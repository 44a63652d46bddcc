//! Runs a target file in virtual time.
//!
//! Each node is a machine of the simulated kernel, which runs only the commands of the file ([`server`]). One
//! further machine runs this executable: the same clients and the same operator as in real time
//! ([`cluster::simulated`](super::cluster::simulated)). [`harness`] connects it with the simulator.

mod code;
mod failed_tests;
mod harness;
mod libraries;
mod prepare;
mod server;
mod shared_folders;
mod test_runs;
mod volumes;

use super::assertions::assertion_variables;
use super::cluster::simulated::main;
use super::judge::Judge;
use super::links::NetworkKind;
use super::operator_protocol::Place;
use super::system::{NodeSpec, RoleContainer, Source, Topology};
use super::workload::{ErasedWorkload, Workload};
use code::Code;
use harness::SystemHarness;
use schism::internal::Watcher;
use schism::internal::{Capabilities, SimulatedSystem};
use schism::{Error, Io, Nemesis, Schedule};
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use schism_core::disk::PendingDiskFaults;
use schism_core::expectation::{Expectation, ExpectedCondition};
use schism_core::fault::{
    DiskFault, Fault, HostFault, LINK_RESETS, REMOVE_MEMBER, is_action_word, is_version_change,
};
use schism_core::run_options::RunOptions;
use schism_core::schedule::Action;
use schism_linux_kernel::{
    ASSERTION_FILE, Boot, BootNetwork, FileView, IS_SUPPORTED, Limits, Machine, SnapshotUse,
    server_ports,
};
use schism_linux_types::{Alias, JobRoot};
use schism_recording::scrape::{CPU_SECONDS, MEMORY_BYTES};
use schism_search::any_node::AnyOp;
use schism_search::saved_failure::TimeKind;
use schism_simulator::Harness;
use schism_target_file::faults::{is_of_moves, simulated_fault_support};
use schism_target_file::search_path::{STANDARD_PATH, find_program};
use server::Server;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

/// The time that a packet takes, unless the schedule names another one for those between nodes. Timeouts in
/// target files are chosen for a loopback.
const LATENCY: Duration = Duration::from_micros(250);
/// The time from `SIGTERM` to `SIGKILL`, as in real time.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// About the time that three servers take for a case.
const RUN_COST: Duration = Duration::from_millis(500);
/// The virtual time for which a program may make calls without waiting. Some starts make a million.
const BUSY_MAX: Duration = Duration::from_secs(5);
const SDK_LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/assertions.so"));

type PreparedFiles = Result<Arc<[u8]>, String>;

/// The data that all runs of a check share, on one version of the kernel.
struct Simulated {
    system: Arc<Topology>,
    workload: &'static ErasedWorkload,
    judge: Option<Arc<Judge>>,
    start_operator: fn(&Boot) -> Result<Machine, String>,
    kernel: KernelVersion,
    code: Arc<Code>,
    /// See [`Boot::family`].
    family: u64,
    paths: OnceLock<MachinePaths>,
    /// See [`Topology::start_date`].
    date: OnceLock<Option<u64>>,
    /// The nodes that exit with 0 in a run without steps, by the size of the cluster.
    one_shots: Mutex<BTreeMap<u32, std::collections::BTreeSet<schism::NodeId>>>,
    /// The nodes that leave their optional port closed in a run without steps, by the size of the cluster.
    unused_ports: Mutex<BTreeMap<u32, Vec<u32>>>,
    /// The result of each `prepare` that runs only once.
    prepared: Mutex<BTreeMap<Vec<String>, PreparedFiles>>,
    /// The volumes that the containers share, by the hash of a set-up or of a schedule.
    shared_volumes: Mutex<BTreeMap<u64, std::collections::BTreeSet<String>>>,
    /// The hashes of the schedules whose final test fails after the longest pause, too.
    failing_after_pause: Mutex<std::collections::BTreeSet<u64>>,
    /// The nodes that serve clients without faults, by the size of the cluster; `None` if it does not form.
    serving: Mutex<BTreeMap<u32, Option<Vec<u32>>>>,
}

/// The paths of the user's files, as the machines see them.
struct MachinePaths {
    source: Source,
    /// The folder from which relative paths count.
    directory: String,
    /// The value of `PATH`.
    programs: String,
    aliases: Vec<Alias>,
}

impl Simulated {
    fn paths(&self) -> &MachinePaths {
        self.paths.get_or_init(|| {
            let mut source = self.system.source.clone();
            let current = std::env::current_dir().unwrap_or_else(|_| "/".into());
            if !self.kernel.has(KernelBehaviour::PlainCommands) {
                source.remove_plain_commands();
            }
            let mut aliases = source.use_aliases();
            let alias = Alias::new("current", &current);
            let directory = alias.path();
            aliases.push(alias);
            let own = Topology::from_source(&source).ok().and_then(|system| system.path.folders);
            MachinePaths { source, directory, programs: search_path(&self.system, own), aliases }
        })
    }

    /// The settings that all machines have in common.
    fn boot(&self) -> Boot {
        let paths = self.paths();
        let variables = [("PATH", &*paths.programs), ("HOME", "/schism/tmp"), ("USER", "schism")];
        let mut environment =
            Vec::from(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
        if let Some(folder) = Path::new(ASSERTION_FILE).parent() {
            let variables = assertion_variables(folder).into_iter();
            environment.extend(
                variables.map(|(name, value)| (name.to_owned(), value.display().to_string())),
            );
        }
        if self.system.tests().is_some() || !self.system.containers().is_empty() {
            let program = schism_linux_kernel::STOP_FAULTS_PROGRAM;
            environment.push(("ANTITHESIS_STOP_FAULTS".to_owned(), program.to_owned()));
        }
        Boot {
            environment,
            sdk_library: Some(SDK_LIBRARY.to_vec()),
            date: *self.date.get_or_init(|| self.system.start_date()),
            limits: Limits { busy: BUSY_MAX.as_nanos() as u64, ..Limits::default() },
            version: Some(self.kernel.to_byte()),
            network: BootNetwork {
                names: self.system.host_names(self.system.nodes, None),
                addresses: self.system.addresses(None),
                shares_loopback: self.system.network == NetworkKind::Proxy,
                ..BootNetwork::default()
            },
            view: FileView {
                private_folders: Boot::usual_private_folders(),
                // In real time, nodes would share these files.
                has_overlay: self.system.time == Some(TimeKind::Virtual),
                aliases: paths.aliases.clone(),
                ..FileView::default()
            },
            snapshots: SnapshotUse { family: Some(self.family), ..SnapshotUse::default() },
            ..Boot::default()
        }
    }

    fn boot_of_node(&self, own: Option<&RoleContainer>, io: &Io<Server>) -> Boot {
        let host_name = own.and_then(|own| own.host_name.clone());
        let host_name = host_name.or_else(|| Some(self.system.name_of(io.id())));
        let names = self.system.host_names(io.peers().len() as u32 + 1, Some(io.id()));
        let addresses = self.system.addresses(Some(io.id()));
        let container = own.map(|own| own.container.clone());
        let probes = self.code.probed_file().filter(|_| io.host.options.has_probes);
        let usual = self.boot();
        Boot {
            container,
            probes,
            network: BootNetwork { host_name, names, addresses, ..usual.network },
            ..usual
        }
    }

    /// The containers that can run on the machine of a node: its own, and those of jobs.
    fn containers_beside<'a>(&'a self, own: Option<&'a RoleContainer>) -> Vec<&'a RoleContainer> {
        let jobs = self.system.roles.iter().filter(|role| role.is_job());
        jobs.filter_map(|job| job.version(false).container()).chain(own).collect()
    }

    /// The container of a command on the machine of a node.
    fn root_of(&self, place: &Place) -> JobRoot {
        let Place::Job { role, is_upgraded } = place else {
            return if matches!(place, Place::Node) { JobRoot::Node } else { JobRoot::Machine };
        };
        let job = self.system.roles.iter().find(|job| job.name == *role);
        to_root(job.and_then(|job| job.version(*is_upgraded).container()))
    }

    fn prepared_files(&self, words: &[String]) -> PreparedFiles {
        // The nodes get only the disk of this machine.
        let usual = self.boot();
        let mut boot = Boot { view: FileView { has_overlay: false, ..usual.view }, ..usual };
        boot.view.private_folders.push("/dev/shm".into());
        let limit = self.system.command_limit();
        let run = || prepare::run_once(boot, words, limit).map(Arc::from);
        crate::lock(&self.prepared).entry(words.to_vec()).or_insert_with(run).clone()
    }
}

/// The root of a job or of the tests.
fn to_root(own: Option<&RoleContainer>) -> JobRoot {
    own.map_or(JobRoot::Machine, |own| JobRoot::Other(own.container.clone().into()))
}

/// The value of `PATH` on the machines. It has a folder of the user's `PATH` only if a word of the target file
/// leads there, so that a run does not depend on the shell from which it was started. `own` is the file's
/// `path`, as the machines see it.
fn search_path(system: &Topology, own: Option<String>) -> String {
    let extend = |own: Option<String>| {
        own.map_or(STANDARD_PATH.into(), |own| format!("{STANDARD_PATH}:{own}"))
    };
    let standard = extend(system.path.folders.clone());
    // If `path` comes first, the commands have it among their variables.
    let users = schism::internal::env_var("PATH").unwrap_or_default();
    let whole = system.path.folders.as_ref().map_or(users.clone(), |own| format!("{users}:{own}"));
    let needed = system.possible_programs().into_iter().filter_map(|name| {
        let program = find_program(name, &whole)?;
        let usual = find_program(name, &standard).and_then(|usual| usual.canonicalize().ok());
        (program.canonicalize().ok() != usual).then_some(program)
    });
    let needed: Vec<PathBuf> = needed.collect();
    let is_needed = |folder: &PathBuf| needed.iter().any(|it| it.parent() == Some(folder));
    let folders = std::env::split_paths(&whole).filter(is_needed);
    let folders = folders.filter_map(|folder| std::path::absolute(folder).ok());
    folders.map(|folder| format!("{}:", folder.display())).chain([extend(own)]).collect()
}

/// A system whose nodes the simulator can run.
pub(super) struct SimulatedProcesses {
    system: Arc<Topology>,
    code: Arc<Code>,
    /// One for each version of the kernel, the oldest first.
    versions: Vec<Arc<Simulated>>,
}

impl SimulatedProcesses {
    /// The system, for a check with the operations of `W`.
    pub(super) fn new<W: Workload>(
        system: Arc<Topology>,
        judge: Option<&Arc<Judge>>,
    ) -> SimulatedProcesses {
        static FAMILIES: AtomicU64 = AtomicU64::new(0);
        schism_linux_kernel::sampling::cancel_machines_if(schism_core::campaign::is_cancelled);
        let code = Arc::new(Code::new(Arc::clone(&system)));
        let version = |kernel| Simulated {
            system: Arc::clone(&system),
            workload: ErasedWorkload::of::<W>(),
            judge: judge.cloned(),
            start_operator: |boot| Machine::start(boot, || main(ErasedWorkload::of::<W>())),
            kernel,
            code: Arc::clone(&code),
            family: FAMILIES.fetch_add(1, Relaxed),
            paths: OnceLock::new(),
            date: OnceLock::new(),
            one_shots: Mutex::default(),
            unused_ports: Mutex::default(),
            prepared: Mutex::default(),
            shared_volumes: Mutex::default(),
            failing_after_pause: Mutex::default(),
            serving: Mutex::default(),
        };
        let versions = KernelVersion::all().map(version).map(Arc::new).collect();
        SimulatedProcesses { system, code, versions }
    }

    fn version_of(&self, schedule: &Schedule<AnyOp>) -> &Arc<Simulated> {
        &self.versions[usize::from(schedule.kernel().number()) - 1]
    }
}

/// Checks that the nodes of a system could find one that has moved. Otherwise the target file would be to blame for
/// each failure.
fn verify_moves(system: &Topology) -> Result<(), &'static str> {
    let has_address = |part: &NodeSpec| {
        let mut templates =
            part.commands().chain(part.preparation.files.iter().map(|(_, content)| content));
        let follower =
            part.replication.failover.as_ref().and_then(|failover| failover.follower.as_ref());
        part.replication.member.as_ref().is_some_and(|member| member.mentions("host"))
            || follower.is_some_and(|follower| follower.mentions("leader_host"))
            || templates.any(|template| template.mentions("leader_host"))
    };
    if system.network == NetworkKind::Proxy {
        Err("the nodes share one address; use `network = \"namespaces\"`")
    } else if system.specs().any(has_address) {
        Err(
            "{leader_host}, and {host} in `member`, are fixed addresses; use host names, such as n{id}",
        )
    } else {
        Ok(())
    }
}

fn verify_disturbance(system: &Topology, name: &str) -> Result<(), Error> {
    match HostFault::parse(name) {
        Some(_) if is_of_moves(name) => verify_moves(system)
            .map_err(|reason| Error::new(format!("`{name}` is impossible: {reason}"))),
        Some(_) => Ok(()),
        None if name == LINK_RESETS || PendingDiskFaults::LIMITS.contains(&name) => Ok(()),
        None if name == schism_core::fault::BAD_REPLIES => Ok(()),
        None if name == REMOVE_MEMBER || is_version_change(name) || is_action_word(name) => Ok(()),
        None => Err(Error::new(match schism_target_file::disturbances::arguments(name) {
            Ok(_) => format!("the disturbance `{name}` is not simulated"),
            Err(unknown) => unknown,
        })),
    }
}

impl SimulatedSystem for SimulatedProcesses {
    type Node = Server;
    const DIAGNOSIS: schism::internal::Diagnosis = crate::DIAGNOSIS;

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::simulated();
        capabilities.run_cost = RUN_COST;
        capabilities.scrapes_gauges = true;
        capabilities
            .with_faults(simulated_fault_support)
            .with_files()
            .with_case_style(self.system.case_style())
    }

    fn harness(&self, schedule: &Schedule<AnyOp>, options: RunOptions) -> Box<dyn Harness<Server>> {
        let mut harness = SystemHarness::new(Arc::clone(self.version_of(schedule)), schedule);
        harness.options = options;
        Box::new(harness.with_serving_nodes())
    }

    fn serving_nodes(&self, like: &Schedule<AnyOp>, known: Option<Vec<u32>>) -> Option<Vec<u32>> {
        let version = self.version_of(like);
        crate::lock(&version.serving).extend(known.map(|known| (like.nodes, Some(known))));
        SystemHarness::new(Arc::clone(version), like).serving_nodes()
    }

    fn watcher(&self) -> Option<Arc<dyn Watcher>> {
        Some(self.code.clone())
    }

    fn preferred_time(&self) -> Option<TimeKind> {
        self.system.time
    }

    fn validate(&self, claim: &Nemesis) -> Result<(), Error> {
        let system = &self.system;
        if !IS_SUPPORTED {
            return Err(Error::new(
                "the simulated kernel needs Linux on x86-64 or arm64 with glibc",
            ));
        }
        system.verify_installed()?;
        system.verify_claimed_actions(claim)?;
        system.verify_parts_of_claim(claim)?;
        if system.clients.kind.command().is_some_and(|command| command.mentions("dir")) {
            return Err(Error::new(
                "`client` uses {dir}, and a simulated client sees no files of a node",
            ));
        }
        let ports_max = server_ports(1).len() - 3;
        if system.specs().any(|part| part.named_ports.len() > ports_max) {
            return Err(Error::new(format!("a simulated node has at most {ports_max} `ports`")));
        }
        claim.disturbances().iter().try_for_each(|own| verify_disturbance(system, &own.name))
    }

    fn validate_schedule(&self, schedule: &Schedule<AnyOp>) -> Result<(), Error> {
        self.system.verify_size(schedule.nodes)?;
        self.system.verify_expectations(schedule)?;
        self.system.verify_settings(&schedule.header.settings)?;
        self.system.verify_action_steps(schedule)?;
        self.system.verify_parts_of_steps(schedule)?;
        for step in &schedule.steps {
            match &step.action {
                Action::Fault(fault)
                    if fault.kind().is_some_and(|kind| !schedule.claim.includes(kind)) => {}
                Action::Fault(Fault::Disturb { name, .. }) => {
                    verify_disturbance(&self.system, name)?;
                }
                Action::Fault(Fault::FileDamage {
                    what: DiskFault::Tears | DiskFault::Misdirects,
                    ..
                }) => {
                    return Err(Error::new(
                        "a simulated write cannot be corrupted only in some files",
                    ));
                }
                Action::Fault(
                    fault @ (Fault::Retry { .. } | Fault::DoubleRequest { .. } | Fault::Manual(_)),
                ) => {
                    return Err(Error::new(format!(
                        "`{fault}` is impossible for a running system"
                    )));
                }
                Action::Expect(Expectation {
                    condition: ExpectedCondition::Gauge { name, .. },
                    ..
                }) if [CPU_SECONDS, MEMORY_BYTES].contains(&name.as_str()) => {
                    return Err(Error::new(format!("only real processes have `{name}`")));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
