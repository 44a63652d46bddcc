//! The backend of a real-time cluster whose nodes are processes: starts and ends them.

use super::real_facts::{MARK, RealFacts};
use super::real_ports::ReservedPort;
use super::restarts::{Decision, Exit, KEEPS_DYING, Restarts, watch_limit};
use super::{Hosts, Launch, Ports, ProcessCluster, listens};
use crate::folder::{new_folder, verify_room, verify_room_in_log};
use crate::message_labels::label_packet;
use crate::output::abnormal_ends::{Disturbance, Situation};
use crate::output::real_defects::RealDefects;
use crate::output::scanner_of;
use crate::output::{crash_of_status, has_output, read_end, read_whole};
use crate::platform::exit_status;
use crate::processes::action_state::{ActionState, admit_action, admit_step};
use crate::processes::assertions::{AssertionFiles, Lease};
use crate::processes::diagnosis::{explain_failed_set_up, with_cause};
use crate::processes::exit::{
    EXIT, RECOVERY_TIME, describe_exit, describe_failed_start, describe_output,
};
use crate::processes::judge::Judge;
use crate::processes::links::{LinkSetting, Links};
use crate::processes::machine::{Machine, fault_that_needs_library, unpack_library};
use crate::processes::program::{Launcher, Program, start_together};
use crate::processes::shell::{RealShell, Shell};
use crate::processes::system::Topology;
use crate::processes::watchdog::Watchdog;
use crate::processes::workload::{ErasedWorkload, RunSoFar};
use schism::seed::Draws;
use schism::{ClientId, NodeId, Schedule, Time};
use schism_core::fault::{ActionTraits, Fault, LinkFault};
use schism_core::schedule::Timing;
use schism_linux_node::{Defect, FACTS_VARIABLE, REACTION_TIME};
use schism_real_time::new_folder_in;
use schism_real_time::runner::backend::{Backend, StepEffect};
use schism_real_time::runner::program_watch::ProgramWatch;
use schism_real_time::runner::quiesce::{PROBE_PAUSE, quiesce};
use schism_real_time::runner::schedule_run::ScheduleRun;
use schism_real_time::runner::state::Clause;
use schism_real_time::runner::state::{ClusterState, DownCause};
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_recording::trace::ProgramRemarks;
use schism_recording::trace::{BackupRecord, EventKind, Trace};
use schism_search::any_node::{AnyNode, AnyOp, AnyRet};
use std::io::{Error, ErrorKind, Result};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;

/// Number of attempts to start a cluster from a backup. Another process can take a port that was free.
const RESTORE_ATTEMPTS: u32 = 3;

/// A running cluster of real processes.
pub(in crate::processes) type RealCluster = ProcessCluster<RealHosts>;

/// The processes of a cluster on this machine, and the links between them.
pub(in crate::processes) struct RealHosts {
    prepared: Arc<Preparation>,
    judge: Option<Arc<Judge>>,
    launcher: Launcher,
    folder: PathBuf,
    pub(super) nodes: Vec<RealNode>,
    pub(super) links: Links,
    restarts: Restarts,
    /// The time from which those count.
    created_at: Instant,
    assertions: AssertionFiles,
    facts: RealFacts,
    defects: RealDefects,
    system: Arc<Topology>,
    _ports: Vec<ReservedPort>,
    /// Dropped last, after all programs have been ended in order.
    watchdog: Watchdog,
}

pub(super) struct RealNode {
    pub program: Option<Program>,
    /// The folder for the assertions of the program.
    lease: Option<Lease>,
    pub machine: Machine,
    /// Number of times that its program was started.
    starts: u32,
    /// Whether the node accepted connections at its port for clients when it became ready.
    has_listened: bool,
    /// When its supervisor starts it again.
    restarts_at: Option<Instant>,
    /// Until this time, a fault of its machine can be the cause of an exit.
    excused_until: Instant,
    /// Whether a fault has limited its resources in this life.
    was_limited: bool,
}

impl RealNode {
    /// Whether a fault of the machine can have caused an exit or this crash.
    fn is_excused(&self, is_ready: bool, crash: Option<&Defect>) -> bool {
        self.machine.may_exit
            && (self.machine.is_damaged || !is_ready || Instant::now() < self.excused_until)
            && (self.was_limited || crash.is_none_or(Defect::may_follow_disk_fault))
    }
}

/// The results of the set-up that all clusters of a check share.
#[derive(Default)]
pub(in crate::processes) struct Preparation {
    folder: OnceLock<PreparedFolder>,
    has_formed: AtomicBool,
}

/// The folder of a new node after its preparation. Dropping this deletes it.
struct PreparedFolder {
    folder: PathBuf,
    _watchdog: Watchdog,
}

impl PreparedFolder {
    /// Creates an empty folder beside that of a cluster.
    fn create(node_folder: &Path) -> Result<PreparedFolder> {
        let parent = node_folder.parent().and_then(Path::parent).unwrap_or(Path::new("/tmp"));
        let mut watchdog = Watchdog::default();
        let folder = new_folder_in(parent);
        watchdog.create_folder(&folder)?;
        Ok(PreparedFolder { folder, _watchdog: watchdog })
    }
}

impl RealHosts {
    /// The output of a node.
    fn log_file(&self, node: NodeId) -> PathBuf {
        self.folder.join(format!("{node}.log"))
    }

    /// The file with the exit status of the sidecar, if that has failed in this life of the node.
    fn sidecar_status_file(&self, node: NodeId) -> PathBuf {
        self.folder.join(format!("{node}-sidecar-{}.status", self.nodes[node.index()].starts))
    }
}

impl Hosts for RealHosts {
    const IS_SIMULATED: bool = false;

    fn host(&self, node: NodeId) -> Ipv4Addr {
        self.links.host(node)
    }

    fn public_port(&self, port: u16) -> u16 {
        self.links.public_port(port)
    }

    fn folder(&self, node: NodeId) -> PathBuf {
        self.folder.join(node.to_string())
    }

    fn backup_path(&self, number: usize) -> PathBuf {
        self.folder.join(format!("backup-{}", number + 1))
    }

    fn shell(&self, node: NodeId) -> Shell {
        let (launcher, assertions) = (self.launcher.clone(), self.assertions.clone());
        Shell::Real(RealShell { launcher, node, folder: self.folder(node), assertions })
    }

    fn last_output(&self, node: NodeId) -> String {
        describe_output(node, &read_end(&self.log_file(node)))
    }

    fn create_folder(&mut self, node: NodeId) -> Result<bool> {
        let folder = self.folder(node);
        let is_new = !folder.exists();
        std::fs::create_dir_all(&folder)?;
        self.launcher.give(&folder)?;
        Ok(is_new)
    }

    async fn copy_prepared(&self, node: NodeId, prepare: &[String]) -> Result<()> {
        let folder = &self.folder(node);
        let copy = |from: &Path, to: &Path| {
            let words = ["cp", "-a", &format!("{}/.", from.display()), &to.display().to_string()];
            words.map(str::to_owned)
        };
        if let Some(prepared) = self.prepared.folder.get() {
            return self.launcher.run(&copy(&prepared.folder, folder), folder).await.map(|_| ());
        }
        self.shell(node).run(prepare).await?;
        // Clusters with a copy would not learn of it.
        if self.assertions.has_failure_or_doubt() {
            return Ok(());
        }
        let prepared = PreparedFolder::create(folder)?;
        self.launcher.give(&prepared.folder)?;
        self.launcher.run(&copy(folder, &prepared.folder), folder).await?;
        // Another case may have been faster.
        let _ = self.prepared.folder.set(prepared);
        Ok(())
    }

    fn launch(&mut self, node: NodeId, Launch { program, sidecar, .. }: Launch) -> Result<()> {
        self.nodes[node.index()].starts += 1;
        let words = match sidecar {
            Some(sidecar) => start_together(&program, &sidecar, &self.sidecar_status_file(node)),
            None => program,
        };
        let files = (&*self.folder(node), &*self.log_file(node));
        let state = &mut self.nodes[node.index()];
        let lease = self.assertions.lease(node.to_string(), Some((node, state.starts)))?;
        let facts = self.folder.join(format!("{node}-facts-{}.jsonl", state.starts));
        std::fs::write(&facts, MARK)?;
        self.launcher.give(&facts)?;
        self.facts.watch(node, &facts, files.1);
        self.defects.begin_life(
            node,
            files.1,
            scanner_of(&self.system.spec_of(node).monitoring.fatal_log),
        )?;
        let variables = [lease.variables.clone(), vec![(FACTS_VARIABLE, facts.into())]].concat();
        let launcher = state.machine.launcher(&self.launcher.with_variables(variables));
        let launcher = launcher.in_namespace(self.links.namespace(node));
        let program = Program::start(&launcher, &words, files, &mut self.watchdog)?;
        self.links.set_process(node, Some(program.supervisor()));
        state.program = Some(program);
        state.lease = Some(lease);
        state.has_listened = false;
        state.restarts_at = None;
        state.excused_until = Instant::now() + RECOVERY_TIME;
        state.was_limited = false;
        Ok(())
    }

    fn is_rejected_by_judge(&self, run: RunSoFar<'_>, operations: &[usize]) -> bool {
        self.judge.as_ref().is_some_and(|judge| judge.rejects(run, operations))
    }

    fn note_listening(&mut self, node: NodeId, _: u16) {
        self.nodes[node.index()].has_listened = true;
    }

    fn supervisor(&self, node: NodeId) -> Option<u32> {
        self.nodes[node.index()].program.as_ref().map(Program::supervisor)
    }

    fn has_proxy(&self) -> bool {
        matches!(self.links, Links::Proxy(_))
    }

    fn accept_connections(&self) {
        self.links.accept_connections();
    }

    fn has_formed_before(&self) -> bool {
        self.prepared.has_formed.load(Ordering::Relaxed)
    }
}

impl RealCluster {
    /// Starts a new cluster in this folder, with the data of a backup if there is one, and waits until
    /// all nodes are ready.
    ///
    /// # Errors
    /// A program cannot be started, or a node is not ready in time.
    pub(in crate::processes) async fn start(
        (system, prepared, judge): (Arc<Topology>, Arc<Preparation>, Option<Arc<Judge>>),
        workload: &'static ErasedWorkload,
        folder: &Path,
        schedule: &Schedule<AnyOp>,
        begins_with: Option<(PathBuf, NodeId)>,
    ) -> Result<Self> {
        let mut watchdog = Watchdog::default();
        watchdog.create_folder(folder)?;
        let per_node = 3 + system.only_spec().named_ports.len();
        let reserved = (0..schedule.nodes as usize * per_node).map(|_| ReservedPort::new());
        let reserved = reserved.collect::<Result<Vec<ReservedPort>>>()?;
        let numbers: Vec<u16> = reserved.iter().map(|port| port.number).collect();
        let ports: Vec<Ports> = numbers.chunks_exact(per_node).map(Ports::new).collect();
        let listened = ports
            .iter()
            .map(|ports| [ports.for_nodes(system.only_spec()), ports.named.clone()].concat());
        let links = Links::new(system.network, &listened.collect::<Vec<_>>()).await?;
        let mut launcher = Launcher::new(system.path.variable(), system.user.as_deref())?;
        launcher.command_limit = system.command_limit();
        let library = fault_that_needs_library(&schedule.claim)
            .map(|_| unpack_library(&launcher, &mut watchdog))
            .transpose()?;
        let node = |index| {
            let id = NodeId::from_index(index);
            let machine = Machine::new(folder, id, &schedule.claim, library.clone())?;
            Ok(RealNode {
                program: None,
                lease: None,
                machine,
                starts: 0,
                has_listened: false,
                restarts_at: None,
                excused_until: Instant::now(),
                was_limited: false,
            })
        };
        let nodes = (0..ports.len()).map(node).collect::<Result<_>>()?;
        launcher.give(folder)?;
        let assertions = AssertionFiles::new(folder, launcher.clone());
        let addresses: Vec<_> =
            (1..=schedule.nodes).map(|node| links.host(NodeId(node)).into()).collect();
        let hosts = RealHosts {
            facts: RealFacts::new(&addresses, &system),
            prepared,
            judge,
            launcher,
            folder: folder.to_owned(),
            nodes,
            links,
            assertions,
            defects: RealDefects::default(),
            system: Arc::clone(&system),
            restarts: Restarts::default(),
            created_at: Instant::now(),
            _ports: reserved,
            watchdog,
        };
        let mut cluster = ProcessCluster::new(&system, workload, hosts, ports, schedule);
        cluster.clients.record_assertions(cluster.hosts.assertions.clone());
        cluster.backups.restored = begins_with;
        if let Err(error) = cluster.set_up().await {
            let error = match cluster.hosts.assertions.take().violation(Time::ZERO) {
                Some(found) => Error::new(error.kind(), format!("{}\n{error}", found.explanation)),
                None => error,
            };
            let error = verify_room(folder).err().unwrap_or(error);
            return Err(explain_failed_set_up(&system, folder, &error));
        }
        cluster.hosts.prepared.has_formed.store(true, Ordering::Relaxed);
        Ok(cluster)
    }

    /// Runs a schedule and the quiesce phase, ends all processes, and returns the record of the run.
    pub(in crate::processes) async fn run(
        mut self,
        schedule: &Schedule<AnyOp>,
    ) -> Result<Trace<AnyNode>> {
        if schedule.steps.is_empty() {
            self.try_digest().await?;
        }
        let bypass = self.find_bypass(schedule);
        if self.system.syncs_setup {
            self.hosts.nodes.iter().try_for_each(|node| node.machine.sync_disk())?;
        }
        self.hosts.nodes.iter().for_each(|node| node.machine.end_set_up());
        self.state.begin_run();
        self.hosts.facts.record(&mut self.state, Time::ZERO);
        self.watch_programs()?;
        self.update_monitor();
        let result = async {
            self.start_writers();
            ScheduleRun::new(&mut self, schedule).run().await?;
            self.end_writers();
            self.hosts.restarts.end_faults(self.hosts.created_at.elapsed());
            quiesce(&mut self).await?;
            self.notice_exits().await?;
            if self.state.recorder.trace.remarks.violation.is_some() {
                return Ok(());
            }
            self.doubt_link_faults(schedule, bypass);
            self.restore_backups().await
        }
        .await;
        // A command of the operator also fails if its node has ended, which is the finding then.
        self.notice_exits().await?;
        if self.state.recorder.trace.remarks.violation.is_none() {
            result?;
        }
        self.finish().await
    }

    /// Records the output of the nodes, and the traffic that passes the proxy. Requests get no events, since
    /// reports would then conclude from this part of the traffic which nodes cannot have a write.
    fn watch_programs(&mut self) -> Result<()> {
        for node in self.state.ids().filter(|node| !self.is_present(*node)) {
            std::fs::write(self.hosts.log_file(node), "")?;
        }
        let files = self.state.ids().map(|node| (node, self.hosts.log_file(node)));
        let watch = ProgramWatch::start(self.state.started_at, files)?;
        if let Links::Proxy(proxy) = &self.hosts.links {
            proxy.report_to(&watch.log);
        }
        self.state.recorder.watch = Some(watch);
        Ok(())
    }

    /// Records the facts that the nodes have reported since the last call, and the roles that follow from them.
    fn read_facts(&mut self) {
        for node in self.state.ids() {
            let (rejoins, history) =
                (self.nodes[node.index()].member.rejoins, &self.state.recorder.trace.history);
            if let Some(now) = self.hosts.facts.read(node, rejoins, history)
                && self.system.only_spec().has_role_facts
            {
                self.take_leadership(node, now.leader, now.term);
            }
        }
        if self.state.has_begun {
            let now = self.state.now();
            self.hosts.facts.record(&mut self.state, now);
        }
    }

    /// Whether it is the sidecar, and the exit status, if a program of a node has ended by itself.
    async fn ended_program(&mut self, node: NodeId) -> Result<Option<(bool, ExitStatus)>> {
        let address = self.client_address(node);
        let RealNode { program: Some(program), has_listened, .. } =
            &mut self.hosts.nodes[node.index()]
        else {
            return Ok(None);
        };
        if let Some(status) = program.server_status(*has_listened, || listens(address)).await? {
            return Ok(Some((false, status)));
        }
        let of_sidecar = || {
            self.system.only_spec().sidecar.as_ref()?;
            let status = std::fs::read_to_string(self.hosts.sidecar_status_file(node)).ok()?;
            Some((true, exit_status(status.strip_suffix('\n')?.parse::<i32>().ok()? << 8)))
        };
        Ok(of_sidecar())
    }

    /// Ends a node. If it led, the operator replaces it.
    async fn take_down(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        let state = &mut self.hosts.nodes[node.index()];
        let Some(program) = state.program.take() else { return Ok(()) };
        self.nodes[node.index()].observers.clear();
        state.machine.end_process_faults();
        if cause != DownCause::Stop {
            let earlier = program.kill().await?;
            self.record_late_exit(node, earlier.filter(|_| cause != DownCause::Exit))?;
        } else {
            let (stop, is_ready) = (program.stop().await?, self.state.node(node).is_ready);
            let is_excused = |crash: Option<&Defect>| state.is_excused(is_ready, crash);
            self.hosts.defects.judge_stop(&mut self.state, (node, &stop), is_excused)?;
        }
        self.hosts.nodes[node.index()].lease = None;
        self.read_facts();
        self.record_damages(node);
        if let DownCause::PowerLoss(kept) = cause {
            let remarks = &mut self.state.recorder.trace.remarks;
            self.hosts.nodes[node.index()].machine.lose_power(kept, remarks)?;
            self.hosts.launcher.give(&self.hosts.folder(node))?;
        }
        self.hosts.links.set_process(node, None);
        self.record_end(node, cause);
        self.update_machines();
        Ok(())
    }

    /// Records the failure of a program that had ended just before it was killed.
    fn record_late_exit(&mut self, node: NodeId, status: Option<ExitStatus>) -> Result<()> {
        self.hosts.defects.scan(&mut self.state, |other| other == node)?;
        let must_run = self.state.node(node).is_ready
            && !self.nodes[node.index()].member.may_exit()
            && verify_room(&self.hosts.folder).is_ok();
        if let Some(status) = status.filter(|_| must_run)
            && !self.is_exit_excused(node, status)
            && self.ask_supervisor(node, status).is_none()
        {
            self.fail_by_exit(node, false, status);
        }
        Ok(())
    }

    fn is_exit_excused(&self, node: NodeId, status: ExitStatus) -> bool {
        let crash = crash_of_status(status, &read_end(&self.hosts.log_file(node)));
        self.hosts.nodes[node.index()].is_excused(self.state.node(node).is_ready, crash.as_ref())
    }

    /// Accounts for the exit of a node, unless it fails the run or a fault explains it.
    fn tolerate_exit(&mut self, exit: &Exit<'_>, situation: Option<Situation<'_>>) {
        let is_damaged = self.hosts.nodes[exit.node.index()].machine.is_damaged;
        let disturbance = match self.is_exit_excused(exit.node, exit.status) {
            _ if !exit.has_failed() => return,
            true if is_damaged && exit.was_ready => Disturbance::Damage,
            false if situation.is_some() => {
                Disturbance::of(exit.is_in_set_up, &self.state.recorder.trace.counts.faults)
            }
            _ => return,
        };
        let crash = crash_of_status(exit.status, exit.log);
        let end = exit.tolerated(self.state.now(), situation, disturbance, crash.as_ref());
        self.hosts.defects.abnormal_ends.add(&end);
    }

    /// Records an exit of a node that has a supervisor, and returns what that does.
    fn ask_supervisor(&mut self, node: NodeId, status: ExitStatus) -> Option<Decision> {
        let log = read_end(&self.hosts.log_file(node));
        let exit = Exit {
            node,
            status,
            log: &log,
            is_in_set_up: !self.state.has_begun,
            was_ready: self.state.node(node).is_ready,
        };
        let (now, settle) = (self.hosts.created_at.elapsed(), self.state.timing.settle);
        let Some(decision) = self.hosts.restarts.decide(&self.system, &exit, now, settle) else {
            self.tolerate_exit(&exit, None);
            return None;
        };
        match &decision {
            Decision::Restart(_, note) => {
                self.tolerate_exit(&exit, Some(Situation::Restart));
                self.state.record_event(Some(node), EventKind::Note(note.clone()));
            }
            Decision::GiveUp(text) => {
                let text = format!("{text} {}", self.hosts.last_output(node));
                self.fail_with_cause(&KEEPS_DYING, node, text, status);
            }
        }
        Some(decision)
    }

    /// Ends the run if an assertion has failed. The set-up goes on, since it waits for nothing but the nodes.
    fn notice_assertions(&mut self) {
        let found = self.hosts.assertions.violation(self.state.now());
        if let Some(violation) = found.filter(|_| self.state.has_begun) {
            self.state.recorder.trace.remarks.violation.get_or_insert(violation);
        }
    }

    fn fail_by_exit(&mut self, node: NodeId, is_sidecar: bool, status: ExitStatus) {
        // An assertion that has failed before says more.
        self.notice_assertions();
        let remarks = &mut self.state.recorder.trace.remarks;
        remarks
            .processes
            .exited
            .extend((!is_sidecar && remarks.violation.is_none()).then_some(node));
        let text = describe_exit(node, is_sidecar, status, &self.hosts.last_output(node));
        self.fail_with_cause(&EXIT, node, text, status);
    }

    fn fail_with_cause(&mut self, clause: &Clause, node: NodeId, text: String, status: ExitStatus) {
        let end = clause.violation(self.state.now(), vec![node], text);
        let end = with_cause(&self.system, end, &read_end(&self.hosts.log_file(node)), status);
        self.state.recorder.trace.remarks.violation.get_or_insert(end);
    }

    /// Takes nodes down whose programs have ended by themselves. That is a failure, unless a supervisor
    /// restarts them or a fault of the machine allows it.
    ///
    /// # Errors
    /// A program ended during the set-up, or found its port taken. The kind is [`ErrorKind::Interrupted`].
    /// Or the temporary folder is full.
    async fn notice_exits(&mut self) -> Result<()> {
        verify_room(&self.hosts.folder)?;
        self.notice_assertions();
        for node in self.state.ids() {
            let Some((is_sidecar, status)) = self.ended_program(node).await? else { continue };
            self.state.recorder.read_output(self.state.now());
            self.hosts.defects.scan(&mut self.state, |other| other == node)?;
            // A signal shows a crash, also in a node that leaves.
            if self.nodes[node.index()].member.may_exit() && status.code().is_some() {
                self.take_down(node, DownCause::Exit).await?;
                continue;
            }
            let output = self.hosts.last_output(node);
            // Any process of this machine can take the port of a node while that is down.
            let lost_port = !self.state.node(node).is_ready
                && output.to_lowercase().contains("address already in use");
            let decision = if lost_port { None } else { self.ask_supervisor(node, status) };
            match decision {
                Some(Decision::Restart(delay, _)) => {
                    self.hosts.nodes[node.index()].restarts_at = Some(Instant::now() + delay);
                }
                Some(Decision::GiveUp(text)) if !self.state.has_begun => {
                    return Err(Error::other(format!("{text} {output}")));
                }
                None if !self.state.has_begun || lost_port => {
                    let text = describe_failed_start(node, is_sidecar, status, &output);
                    return Err(Error::new(ErrorKind::Interrupted, text));
                }
                None if !self.is_exit_excused(node, status) => {
                    self.fail_by_exit(node, is_sidecar, status);
                }
                Some(Decision::GiveUp(_)) | None => {}
            }
            self.take_down(node, DownCause::Exit).await?;
        }
        self.hosts.defects.scan(&mut self.state, |_| false)
    }

    /// Reports to the state what the faults of the machines mean for the claim, and the roles of the nodes.
    fn update_machines(&mut self) {
        for (node, own) in self.state.ids().zip(&mut self.hosts.nodes) {
            let machine = &own.machine;
            own.was_limited |= machine.limits_program();
            let is_delayed = self.state.node(node).is_paused && Instant::now() < own.excused_until;
            if machine.threatens_program() || is_delayed {
                own.excused_until = Instant::now() + REACTION_TIME;
            }
            self.hosts.links.set_refusing(node, machine.refuses_connections());
            let state = &mut self.state.nodes[node.index()];
            state.is_threatened = machine.threatens_program();
            state.is_damaged = machine.is_damaged;
        }
        self.update_nodes();
    }

    /// Ends all nodes, restores each backup into a new cluster, and records what clients read there.
    async fn restore_backups(&mut self) -> Result<()> {
        let backups = self.complete_backups().await?;
        if backups.is_empty() {
            return Ok(());
        }
        self.end_programs().await?;
        let reads = self.reads_of_writes();
        for (number, node, began, ended) in backups {
            let mut attempt = 1;
            let restored = loop {
                match self.read_backup((self.hosts.backup_path(number), node), &reads).await {
                    Err(_) if attempt < RESTORE_ATTEMPTS => attempt += 1,
                    result => break result.map_err(|error| error.to_string()),
                }
            };
            self.state.recorder.trace.backups.push(BackupRecord { node, began, ended, restored });
        }
        Ok(())
    }

    /// Starts a new cluster with a backup, and returns what clients read there.
    async fn read_backup(
        &self,
        backup: (PathBuf, NodeId),
        reads: &[AnyOp],
    ) -> Result<Vec<(AnyOp, AnyRet)>> {
        let system = (Arc::clone(&self.system), Arc::clone(&self.hosts.prepared), None);
        let Timing { client_timeout, settle, .. } = self.state.timing;
        let timing = Timing { client_timeout, settle, ..Timing::DEFAULT };
        let schedule = Schedule { timing, ..Schedule::new(self.nodes.len() as u32) };
        let mut cluster =
            Self::start(system, self.workload, &new_folder(), &schedule, Some(backup)).await?;
        let values = cluster.read_all(reads).await?;
        cluster.end_programs().await?;
        self.hosts.assertions.include(&cluster.hosts.assertions);
        Ok(values)
    }

    /// Ends all processes, and returns the record of the run.
    async fn finish(mut self) -> Result<Trace<AnyNode>> {
        self.end_programs().await?;
        self.hosts.links.verify()?;
        self.read_facts();
        self.hosts.facts.finish(&self.system, &mut self.state.recorder.trace.remarks);
        let now = self.state.now();
        self.hosts.assertions.take().add_to(&mut self.state.recorder.trace.remarks, now);
        let mut caveats = self.state.recorder.end_watch(now);
        if self.nodes.len() > 1 {
            let traffic = match self.hosts.links {
                Links::Proxy(_) => "Traffic is shown only if and when the proxy saw it.",
                Links::Namespaces(_) => "The traffic between the nodes is not known.",
            };
            caveats.insert(0, traffic.to_owned());
        }
        self.state.recorder.trace.remarks.logs =
            self.state.ids().map(|node| (node, read_whole(&self.hosts.log_file(node)))).collect();
        if !self.hosts.nodes.iter().any(|node| node.machine.may_exit) {
            let mut logs = self.state.recorder.trace.remarks.logs.iter();
            logs.try_for_each(|(node, log)| verify_room_in_log(&self.hosts.folder, *node, log))?;
        }
        let mut trace = self.state.into_trace();
        self.hosts.defects.record(
            |node| self.system.names_of(node),
            trace.ended.time,
            &mut trace.remarks,
        );
        let has_printed = trace.remarks.logs.iter().map(|(node, log)| (*node, has_output(log)));
        self.system.count_fatal_logs(has_printed, &mut trace.remarks.account);
        self.hosts.restarts.record(&self.system, &mut trace.remarks);
        self.system.complete_remarks(&mut trace, ProgramRemarks::new(label_packet, caveats));
        trace.hide_secrets(&self.system.secrets());
        Ok(trace)
    }

    async fn end_programs(&mut self) -> Result<()> {
        self.nodes.iter_mut().for_each(|node| node.observers.clear());
        // No node may fail because another one is killed here.
        for state in &mut self.hosts.nodes {
            state.machine.end_process_faults();
            state.program.iter().for_each(|program| program.set_paused(true));
        }
        for node in self.state.ids() {
            if let Some(program) = self.hosts.nodes[node.index()].program.take() {
                let earlier = program.kill().await?;
                self.record_late_exit(node, earlier)?;
            }
        }
        self.hosts.launcher.end_leftovers().await
    }
}

impl Backend for RealCluster {
    type Node = AnyNode;

    fn state(&self) -> &ClusterState<Self::Node> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut ClusterState<Self::Node> {
        &mut self.state
    }

    async fn wait(&mut self, deadline: Instant) -> Result<()> {
        self.handle_next_event(deadline.min(Instant::now() + PROBE_PAUSE)).await?;
        self.read_facts();
        self.update_machines();
        self.notice_exits().await?;
        for node in self.state.ids() {
            if self.nodes[node.index()].member.take_kill() {
                self.take_down(node, DownCause::Crash).await?;
                self.note_killed(node);
            }
        }
        let has_joined = |node: &NodeId| {
            self.nodes[node.index()].member.awaits_program() && !self.state.node(*node).is_up
        };
        let is_due = |node: &NodeId| {
            self.hosts.nodes[node.index()].restarts_at.is_some_and(|at| at <= Instant::now())
        };
        let due = self.state.ids().find(has_joined).or_else(|| self.state.ids().find(is_due));
        if let Some(node) = due.filter(|_| !self.is_busy()) {
            self.start_program(node).await?;
        }
        self.operate().await
    }

    async fn await_restarts(&mut self) -> Result<()> {
        let deadline = Instant::now() + watch_limit(&self.system, self.state.timing.settle);
        while (self.hosts.created_at.elapsed() < self.hosts.restarts.stable_at()
            || self.state.ids().any(|node| self.is_restarting(node)))
            && Instant::now() < deadline
            && !self.is_over()
        {
            self.wait(deadline).await?;
        }
        Ok(())
    }

    fn send(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: AnyOp,
    ) -> Result<usize> {
        Ok(self.send_request(step, client, node, op))
    }

    fn load_op(&mut self, _: ClientId, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        Some((self.workload.load)(&self.system, draws, unique))
    }

    fn client_start(&self, client: ClientId, node: NodeId) -> Option<Time> {
        self.session_start(client, node)
    }

    fn is_busy(&self) -> bool {
        self.is_promoting()
    }

    async fn is_starting(&self, node: NodeId) -> bool {
        self.may_be_starting(node).await
    }

    fn server(&self, turn: usize) -> Option<NodeId> {
        self.choose_server(turn)
    }

    async fn start(&mut self, node: NodeId) -> Result<()> {
        if self.state.quiesced_at.is_some() && self.hosts.nodes[node.index()].restarts_at.is_some()
        {
            return Ok(());
        }
        self.operate().await?;
        self.wait_for_failover().await?;
        self.start_program(node).await
    }

    async fn end(&mut self, node: NodeId, cause: DownCause) -> Result<()> {
        self.notice_exits().await?;
        self.wait_for_failover().await?;
        self.take_down(node, cause).await
    }

    fn set_paused(&mut self, node: NodeId, paused: bool) {
        let process = &mut self.hosts.nodes[node.index()];
        process.machine.end_process_faults();
        if let Some(program) = &process.program {
            program.set_paused(paused);
        }
    }

    fn apply_links(&mut self) {
        self.hosts.links.change(|from, to, link| {
            *link =
                LinkSetting { is_cut: !self.state.delivers(from, to), ..LinkSetting::default() };
            for fault in self.state.link_effects(from, to) {
                match fault {
                    LinkFault::Late { by } => link.delay = by,
                    LinkFault::Loses { ratio } => link.loss = Some(ratio),
                    _ => {}
                }
            }
        });
    }

    fn supports(fault: &Fault) -> bool {
        schism_target_file::faults::supports(fault)
    }

    fn apply_own_fault(&mut self, step: usize, fault: &Fault, nodes: &[NodeId]) -> StepEffect {
        let effect = match (fault, nodes) {
            (Fault::Backup { .. }, [node]) => self.begin_backup(*node),
            (Fault::PadValues { bytes }, _) => self.system.verify_padding(*bytes).map(|()| {
                self.sessions.value_size = *bytes;
                None
            }),
            (Fault::WriteBack { .. }, [node]) => {
                self.hosts.nodes[node.index()].machine.write_back().map(|()| Some(*node))
            }
            (Fault::Operator(what), _) => {
                let target = nodes.first().map(|node| (*node, self.action_state(*node)));
                let admitted =
                    admit_step((&self.state.claim, self.set_up.begins_unformed), what, target)?;
                admitted.into_iter().for_each(|it| self.follow_instruction(it));
                Ok(nodes.first().copied())
            }
            (Fault::Undo { name, .. }, [node]) => {
                self.action_state(*node).may_undo(*node, name).map(|()| {
                    self.undo_actions(*node, Some(name));
                    Some(*node)
                })
            }
            (_, [node]) if fault.action_name().is_some() => {
                fault.action_name().into_iter().for_each(|name| self.begin_action(*node, name));
                Ok(Some(*node))
            }
            (Fault::Mend { .. }, [node]) => {
                let ended = self.end_machine_faults(*node);
                ended.map(|()| Some(*node)).map_err(|error| error.to_string())
            }
            (Fault::ResetLink { .. }, [node, peer]) => self.reset_connections(*node, Some(*peer)),
            (_, [node]) => {
                // The program can use up an error before the next look at its disk.
                if fault.as_disk_fault().is_some() || matches!(fault, Fault::Disturb { .. }) {
                    self.hosts.nodes[node.index()].excused_until = Instant::now() + REACTION_TIME;
                }
                self.begin_machine_fault(step, fault, *node)
            }
            _ => Err("processes cannot have this fault".to_owned()),
        };
        self.update_machines();
        effect
    }

    fn admit_action(
        &self,
        node: NodeId,
        name: &str,
    ) -> Option<std::result::Result<ActionTraits, String>> {
        let states: Vec<ActionState> = self.state.ids().map(|it| self.action_state(it)).collect();
        Some(admit_action((&self.system, &self.state.claim), &states, node, name))
    }

    fn unfinished_action(&self, has_written: bool) -> Option<String> {
        self.action_doubt(has_written)
    }

    fn last_obstacle(&self, node: NodeId) -> Option<String> {
        Some(self.nodes[node.index()].obstacle.clone()).filter(|text| !text.is_empty())
    }

    fn start_obstacle(&self, node: NodeId) -> Option<String> {
        self.nodes[node.index()].member.obstacle()
    }

    fn end_own_faults(&mut self, step: Option<usize>) -> Result<()> {
        match step {
            Some(step) => {
                self.hosts.nodes.iter_mut().try_for_each(|node| node.machine.end_fault(step))?;
            }
            None => {
                self.undo_all_actions();
                self.state.ids().try_for_each(|node| self.end_machine_faults(node))?;
            }
        }
        self.update_machines();
        Ok(())
    }

    async fn inspect_data(&mut self, _: usize) -> Result<Option<usize>> {
        self.inspect_replicas().await.map(|()| None)
    }
}
