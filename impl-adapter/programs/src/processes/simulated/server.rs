//! A node of a running system in the simulator: a machine that runs what the operator sends it.

use super::code::Code;
use super::shared_folders::SharedFolders;
use super::volumes::VolumeJournal;
use super::{GRACE_PERIOD, Simulated};
use crate::output::abnormal_ends::AbnormalEnds;
use crate::output::{keep_line, mark_start, with_abort_message};
use crate::output::{scanner_of, signal_name};
use crate::platform::exit_status;
use crate::processes::assertions::Assertions;
use crate::processes::command_result::without_variables;
use crate::processes::exit::RECOVERY_TIME;
use crate::processes::operator_protocol::{Place, Printed, Request, Status};
use crate::processes::system::{FactPatterns, MatchedPatterns, NodeSpec};
use crate::processes::traffic::Traffic;
use schism::verdict::Violation;
use schism::{ClusterView, Event, Io, Node, NodeId, Role, Time};
use schism_core::fault::{ActiveStall, END_OF_PREEMPTION, StallEvent};
use schism_core::node::RemotePanic;
use schism_core::warning::{Survey, SurveyScope};
use schism_linux_kernel::{
    Boot, Command, Ending, ErrorExit, FileEffect, FileView, Input, Job, JobExit, JobId, JobKind,
    Machine, Output, Packet, ProcessRole, SnapshotUse, Step, Stream,
};
use schism_linux_node::{Defect, Launch, NodeMachine, Program, Timer, refusal};
use schism_linux_types::{FOLDER, JobRoot};
use schism_reference::fact::ReportedFact;
use schism_search::any_node::AnySpec;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The jobs of the node's programs. The operator counts its commands from 1.
const SERVER: JobId = JobId::MAX;
const SIDECAR: JobId = JobId::MAX - 1;
/// Each node's wall clock is this much ahead of that of the node before it. Otherwise, nodes that run the same
/// program read the same nanosecond, and make the same "unique" ids from it. A packet takes much longer.
const CLOCK_SPREAD: Duration = Duration::from_micros(3);

/// A message between two machines.
#[derive(Clone)]
pub(in crate::processes) enum Message {
    Link(schism_linux_node::Message),
    /// A request of the operator, with the files or the input that belong to it.
    Request(Request, Arc<[u8]>),
    Ended(JobId, Printed),
    /// A change to a shared volume. It is an effect, so that a crash can prevent it, and it arrives at once.
    Volume(Box<schism_linux_kernel::VolumeChange>),
    /// Another machine has changed a shared volume.
    VolumeChanged,
    /// The program or its sidecar has ended, and no fault of this life excuses that.
    Exited {
        is_sidecar: bool,
        ending: Ending,
    },
}

impl From<schism_linux_node::Message> for Message {
    fn from(message: schism_linux_node::Message) -> Message {
        Message::Link(message)
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Link(message) => message.fmt(f),
            Message::Request(Request::Run { words, .. }, _) => {
                write!(f, "run {}", without_variables(words).join(" "))
            }
            Message::Request(Request::Launch { program, .. }, _) => {
                write!(f, "start {}", without_variables(program).join(" "))
            }
            Message::Request(request, _) => request.fmt(f),
            Message::Volume(change) => change.fmt(f),
            Message::VolumeChanged => f.write_str("a shared volume has changed"),
            Message::Ended(_, Printed { ending, .. }) | Message::Exited { ending, .. } => {
                ending.fmt(f)
            }
        }
    }
}

/// All that a node has printed in a run, or the end of it; see [`keep_line`].
pub(super) type Log = Rc<RefCell<String>>;

type LaunchWords = (Vec<String>, Option<Vec<String>>);

/// How far a life had come at an exit or a defect.
#[derive(Clone, Copy, Default)]
pub(super) struct LifeStage {
    pub was_ready: bool,
    /// Whether it may still have been reading the files of earlier lives.
    pub was_recovering: bool,
}

/// The observations of one run that concern all nodes.
#[derive(Default)]
pub(super) struct Observations {
    pub assertions: RefCell<Assertions>,
    pub traffic: RefCell<Traffic>,
    /// The last exit of each node, with the crash that has caused it.
    pub exits: RefCell<BTreeMap<NodeId, (LifeStage, Option<Defect>)>>,
    /// The other defects, until the harness has judged them.
    pub defects: RefCell<Vec<(NodeId, LifeStage, Defect)>>,
    /// The report of a sanitizer that each node has last begun. It counts at the end of the run if it stays open.
    pub open_reports: RefCell<BTreeMap<NodeId, Defect>>,
    /// The nodes that have printed a log to a file or a pipe.
    pub redirected_logs: RefCell<BTreeSet<NodeId>>,
    /// The first defect that is a failure.
    pub first_defect: std::cell::OnceCell<Violation>,
    /// See `Remarks::has_unprinted_defect`.
    pub has_unprinted_defect: std::cell::Cell<bool>,
    /// The processes that have ended with an error but without a failure, until the harness has judged them.
    pub error_exits: RefCell<Vec<(NodeId, LifeStage, ErrorExit)>>,
    pub abnormal_ends: RefCell<AbnormalEnds>,
    pub matched_patterns: RefCell<MatchedPatterns>,
    /// The outside host that a node has asked for right before its last exit.
    pub missed_hosts: RefCell<BTreeMap<NodeId, String>>,
    /// The one-shot services that have ended, and never start again.
    pub completed: RefCell<BTreeSet<NodeId>>,
    /// The nodes that have left their optional port closed during the setup.
    pub unused_ports: RefCell<BTreeSet<NodeId>>,
    /// The numbers of the nodes whose containers do not run.
    pub stopped: RefCell<Vec<u8>>,
    /// The words with which each node has last started its program and its sidecar.
    pub launches: RefCell<BTreeMap<NodeId, LaunchWords>>,
    pub shared_folders: RefCell<SharedFolders>,
    pub volumes: RefCell<VolumeJournal>,
    /// The first node that has used each temporary file.
    temporary_files: RefCell<BTreeMap<String, NodeId>>,
}

/// One life of a node.
pub(in crate::processes) struct Server {
    system: Arc<Simulated>,
    keeps_snapshot: bool,
    pub machine: NodeMachine,
    serves_clients: bool,
    /// Whether `leader` and `follower` without a group can mean this node.
    has_plain_role: bool,
    /// See [`NodeMachine::allow_lead`].
    pub lead: Duration,
    jobs: Jobs,
    /// The operator's last report about this life.
    pub status: Status,
}

/// The programs and the commands of one life.
struct Jobs {
    node: NodeId,
    /// The name of the node.
    name: String,
    /// See [`NodeSpec::expected_exits`].
    expected_exits: Vec<String>,
    /// The name of its container, if it has one.
    container: Option<String>,
    /// Whether the system could also run in real time, where nodes share temporary files.
    may_share_files: bool,
    operator: NodeId,
    log: Log,
    is_shown: bool,
    patterns: FactPatterns,
    /// The output of each command, until its first process ends.
    tools: BTreeMap<JobId, [Vec<u8>; 2]>,
    /// The first word of each command that has a process.
    tool_names: BTreeMap<JobId, String>,
    /// The names under which these commands are blamed for their assertions.
    author_names: BTreeMap<JobId, String>,
    /// See [`NodeSpec::may_complete`]. The machine outlasts such an exit, since jobs may run on it.
    may_complete: bool,
    life: Life,
    observations: Rc<Observations>,
    code: Arc<Code>,
    /// The stall that the machine has.
    stall: Option<ActiveStall>,
}

/// The state of a node's programs, from their start to their end.
#[derive(Default)]
struct Life {
    /// [`SERVER`], [`SIDECAR`] and attached services, as long as they have processes.
    programs: BTreeSet<JobId>,
    /// Whether the first process of the server has ended, and left others.
    has_detached: bool,
    /// The port for clients, once it has been open.
    port: Option<u16>,
    is_stopping: bool,
    /// The node's monotonic clock when its program started.
    launched_at: Time,
    was_ready: bool,
    /// The job whose exit has ended the node.
    last_exit: Option<(JobId, Ending)>,
}

impl Server {
    /// `own` has the keys of the node's role and version.
    pub(super) fn boot(
        (system, own): (&Arc<Simulated>, &NodeSpec),
        log: &Log,
        observations: &Rc<Observations>,
        keeps_snapshot: bool,
        io: &mut Io<Server>,
    ) -> Server {
        let jobs = Jobs {
            node: io.id(),
            name: system.system.name_of(io.id()),
            expected_exits: own.expected_exits().to_vec(),
            container: own.container().map(|own| own.container.name.clone()),
            may_share_files: system.system.real_time_obstacle().is_none(),
            operator: NodeId(io.peers().len() as u32 + 2),
            log: Rc::clone(log),
            is_shown: io.host.options.is_shown,
            patterns: own.facts.clone(),
            tools: BTreeMap::new(),
            tool_names: BTreeMap::new(),
            author_names: BTreeMap::new(),
            may_complete: own.may_complete(),
            life: Life::default(),
            observations: Rc::clone(observations),
            code: Arc::clone(&system.code),
            stall: None,
        };
        observations
            .volumes
            .borrow_mut()
            .subscribe(io.id(), &system.containers_beside(own.container()));
        io.host.is_watched = true;
        io.host.facts.has_logged_facts = own.facts.are_judged();
        let has_plain_role = system.system.has_plain_role(io.id());
        io.host.facts.lacks_plain_role = !has_plain_role;
        io.host.facts.has_role_facts = own.has_role_facts;
        io.host.facts.default_group = system.system.group_of_facts(io.id());
        for (name, members) in system.system.named_groups(io.peers().len() as u32 + 1) {
            io.group(name).set_members(members.iter());
        }
        Server {
            machine: start_machine(
                {
                    let usual = system.boot_of_node(own.container(), io);
                    Boot {
                        stop_signal: own.stop_signal,
                        snapshots: SnapshotUse { keeps_snapshot, ..usual.snapshots },
                        view: FileView {
                            shared_sources: observations.volumes.borrow().shared.clone(),
                            ..usual.view
                        },
                        ..usual
                    }
                },
                own.stop_timeout.unwrap_or(GRACE_PERIOD),
                io,
            ),
            serves_clients: system.system.spec_of(io.id()).has_client(),
            has_plain_role,
            lead: Duration::ZERO,
            system: Arc::clone(system),
            keeps_snapshot,
            jobs,
            status: Status::default(),
        }
    }

    /// A command that has ended, and has left a process behind.
    pub(super) fn leftover(&self) -> Option<&str> {
        let mut names = self.jobs.tool_names.iter();
        names.find(|(job, _)| !self.jobs.tools.contains_key(job)).map(|(_, name)| &**name)
    }

    fn handle_request(&mut self, request: Request, bytes: &[u8], io: &mut Io<Server>) {
        match request {
            Request::Run { job, words, place: ref place @ Place::Job { ref role, .. }, .. }
                if self.system.system.is_attached(role) =>
            {
                self.jobs.author_names.insert(job, role.clone());
                self.jobs.life.programs.insert(job);
                let (root, input) = (self.system.root_of(place), Vec::new());
                self.spawn(
                    Job { id: job, kind: JobKind::Sidecar, root, arguments: words, input },
                    io,
                );
            }
            Request::Run { job, words, place, .. } => {
                let name = match &place {
                    Place::Job { role, .. } => format!("the job {role}"),
                    Place::Node | Place::Machine => format!("a command of {}", self.jobs.name),
                };
                self.jobs.author_names.insert(job, name);
                self.jobs.tools.insert(job, Default::default());
                self.jobs.tool_names.insert(job, words.first().cloned().unwrap_or_default());
                let (root, input) = (self.system.root_of(&place), bytes.to_vec());
                self.spawn(Job { id: job, kind: JobKind::Tool, root, arguments: words, input }, io);
            }
            Request::Cancel(job) => self.machine.run(Some(Input::Kill(job)), &mut self.jobs, io),
            Request::CopyPrepared(_) => {
                // Nothing has run on the old machine.
                let keeps_snapshot = self.keeps_snapshot;
                let files = Vec::from_iter((!bytes.is_empty()).then(|| bytes.to_vec().into()));
                let shared_sources = self.jobs.observations.volumes.borrow().shared.clone();
                let usual = self.system.boot_of_node(None, io);
                let boot = Boot {
                    files,
                    snapshots: SnapshotUse { keeps_snapshot, ..usual.snapshots },
                    view: FileView { shared_sources, ..usual.view },
                    ..usual
                };
                self.machine = start_machine(boot, GRACE_PERIOD, io);
                self.jobs
                    .observations
                    .volumes
                    .borrow_mut()
                    .subscribe(io.id(), &self.system.containers_beside(None));
            }
            Request::Launch { .. }
                if self.jobs.life.is_stopping
                    || self.jobs.observations.completed.borrow().contains(&io.id()) => {}
            Request::Launch { program, sidecar } => {
                mark_start(&mut self.jobs.log.borrow_mut());
                let words = (program.clone(), sidecar.clone());
                self.jobs.observations.launches.borrow_mut().insert(io.id(), words);
                self.machine.allow_lead(self.lead);
                self.machine.scanner =
                    scanner_of(&self.system.system.spec_of(io.id()).monitoring.fatal_log);
                self.jobs.life.launched_at = io.monotonic_now();
                self.jobs.life.programs.insert(SERVER);
                self.jobs.life.programs.extend(sidecar.as_ref().map(|_| SIDECAR));
                let job = |id, kind, arguments| Job {
                    id,
                    kind,
                    root: JobRoot::Node,
                    arguments,
                    input: Vec::new(),
                };
                self.spawn(job(SERVER, JobKind::Server, program), io);
                if let Some(sidecar) = sidecar {
                    self.spawn(job(SIDECAR, JobKind::Sidecar, sidecar), io);
                }
            }
            Request::Listens(port) => self.jobs.life.port = Some(port),
            Request::SyncFiles => self.machine.sync_files(io),
        }
    }

    fn spawn(&mut self, job: Job, io: &mut Io<Server>) {
        self.machine.run(Some(Input::Spawn(job)), &mut self.jobs, io);
    }
}

fn start_machine(boot: Boot, grace_period: Duration, io: &mut Io<Server>) -> NodeMachine {
    let nothing = Command { arguments: Vec::new(), directory: FOLDER.into() };
    let start = &|boot: &Boot| Machine::start_command(boot, &nothing);
    // A call that is not simulated may follow from one rare fault, so other runs go on.
    let unsupported = Arc::default();
    let launch = Launch { boot, start, grace_period, unsupported };
    let mut machine = NodeMachine::start(launch, io);
    machine.offset_wall_clock(CLOCK_SPREAD * io.id().index() as u32);
    machine
}

impl Jobs {
    /// Reports the exit of a one-shot service or of an attached one. Neither ends the machine.
    fn report_service_exit(&self, job: JobId, ending: Ending, io: &mut Io<Server>) {
        if job == SERVER && self.may_complete && ending == Ending::Status(0) {
            io.send(self.operator, Message::Exited { is_sidecar: false, ending });
        } else if job < SIDECAR
            && self.author_names.contains_key(&job)
            && !self.tools.contains_key(&job)
        {
            let how = match ending {
                Ending::Status(status) => format!("exit status: {status}"),
                _ => "a signal has ended it".to_owned(),
            };
            let errors = format!("{how}. Its output is in the log of {}", self.name).into_bytes();
            io.send(
                self.operator,
                Message::Ended(job, Printed { ending, output: Vec::new(), errors }),
            );
        }
    }
    fn stage(&self, io: &Io<Server>) -> LifeStage {
        let is_new = io.monotonic_now() < self.life.launched_at + RECOVERY_TIME;
        LifeStage {
            was_ready: self.life.was_ready,
            was_recovering: io.incarnation() > 0 && (is_new || !self.life.was_ready),
        }
    }
    /// Whether the end of a process is that of the node.
    ///
    /// A command that succeeds and leaves processes behind may have started the server in the background, or
    /// it was the server and has left a helper. Its port decides, as in real time.
    fn ends_node(&mut self, exit: &JobExit) -> bool {
        let has_failed = exit.ending != Ending::Status(0);
        if exit.job == SIDECAR {
            return exit.is_first && has_failed;
        } else if exit.job != SERVER || (self.may_complete && !has_failed) {
            return false;
        } else if self.container.is_some() {
            return exit.is_first;
        }
        self.life.has_detached |= exit.is_first;
        let is_closed = match self.life.port {
            Some(port) => !exit.open_ports.contains(&port),
            None => has_failed && exit.open_ports.is_empty(),
        };
        exit.is_last || (exit.is_first && has_failed) || (self.life.has_detached && is_closed)
    }
}

impl Program<Server> for Jobs {
    fn ending(&mut self, step: &Step) -> Option<Ending> {
        for output in &step.outputs {
            match output {
                Output::Log(line) => keep_line(&mut self.log.borrow_mut(), line, self.is_shown),
                Output::Warning(text) => {
                    keep_line(&mut self.log.borrow_mut(), &format!("WARN {text}"), self.is_shown);
                }
                Output::Hidden(_) => self.observations.traffic.borrow_mut().note_output(output),
                Output::File(FileEffect::Operations(_)) => {
                    self.observations.traffic.borrow_mut().note_effect(self.node);
                }
                Output::Exited(exit) if self.life.programs.contains(&exit.job) => {
                    if self.ends_node(exit) {
                        self.life.last_exit.get_or_insert((exit.job, exit.ending));
                    }
                    if exit.is_last {
                        self.life.programs.remove(&exit.job);
                    }
                }
                _ => {}
            }
        }
        let own = match self.life.is_stopping {
            true => self.life.programs.is_empty().then_some(Ending::Status(0)),
            false => self.life.last_exit.map(|(_, ending)| ending),
        };
        step.ending.or(own)
    }

    fn handle_output(&mut self, output: Output, io: &mut Io<Server>) -> Result<(), String> {
        let name_of = |job: Option<JobId>| {
            job.and_then(|job| self.author_names.get(&job)).unwrap_or(&self.name).clone()
        };
        let node = Some((io.id(), io.incarnation()));
        self.observations.assertions.borrow_mut().observe(&output, node, name_of);
        match output {
            Output::ToolPrinted(job, stream, bytes) => {
                if let Some(streams) = self.tools.get_mut(&job) {
                    streams[usize::from(stream == Stream::Error)].extend(bytes);
                }
            }
            Output::Exited(JobExit { job, ending, is_first, is_last, .. }) => {
                if is_first && !self.life.is_stopping {
                    self.report_service_exit(job, ending, io);
                }
                if is_last {
                    self.tool_names.remove(&job);
                    self.author_names.remove(&job);
                }
                if is_first && let Some([output, errors]) = self.tools.remove(&job) {
                    io.send(self.operator, Message::Ended(job, Printed { ending, output, errors }));
                }
            }
            Output::Stalled(stall) => {
                let stalled = self.code.describe_stall(*stall);
                let note = format!("thread {} stalls {}", stalled.thread, stalled.position);
                schism_linux_node::log_own(schism_recording::own_note::OwnNote::Stall, &note);
                io.host.event.stall_events.push(StallEvent::Began(stalled));
            }
            Output::Resumed(overtakers) => {
                io.host.event.stall_events.push(StallEvent::Ended(overtakers));
            }
            Output::Shared(used) => {
                let is_own = self.container.as_ref() == Some(&used.container);
                // The private files of other containers end with the life of the node.
                let user = if is_own {
                    self.name.clone()
                } else {
                    format!("{} in life {}", used.container, io.incarnation())
                };
                self.observations.shared_folders.borrow_mut().add(user, &used);
            }
            Output::Volume(change) => io.send(self.operator, Message::Volume(change)),
            Output::UsesTemporary(path) if self.may_share_files => {
                let mut users = self.observations.temporary_files.borrow_mut();
                let first = *users.entry(path.clone()).or_insert(io.id());
                if first != io.id() {
                    return Err(format!(
                        "uses `{path}` like {first}, but simulated nodes share no files"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn volume_changes(&mut self, node: NodeId) -> Option<Input> {
        self.observations.volumes.borrow_mut().take_unread(node)
    }

    /// A failing service often reports to an outside host, so the harness decides about such an exit.
    fn doubts_failure(&mut self, feature: &schism_linux_kernel::Feature, io: &Io<Server>) -> bool {
        let is_left_to_harness = feature.outside_host().is_some() && self.life.last_exit.is_some();
        if is_left_to_harness {
            self.observations.missed_hosts.borrow_mut().insert(io.id(), feature.to_string());
        }
        !is_left_to_harness
    }

    fn note_fact_file(&mut self) {
        self.observations.matched_patterns.borrow_mut().has_opened_file = true;
    }

    fn logged_facts(&mut self, line: &str) -> Vec<ReportedFact> {
        self.patterns.find(line, &mut self.observations.matched_patterns.borrow_mut())
    }

    fn pending_input(&mut self, io: &Io<Server>) -> Option<Input> {
        let has_changed = std::mem::replace(&mut self.stall, io.host.stall) != self.stall;
        has_changed.then(|| Input::Stalls(self.code.stalls(self.stall)))
    }

    fn report(&mut self, defect: Defect, io: &mut Io<Server>) {
        let defect = (io.id(), self.stage(io), with_abort_message(defect));
        self.observations.defects.borrow_mut().push(defect);
    }

    fn expects_end(&self, program: &str, ending: Ending) -> bool {
        let how = match ending {
            Ending::Status(status) => status.to_string(),
            Ending::Signal(signal) => signal_name(exit_status(signal)).unwrap_or_default(),
            Ending::GaveUp => return false,
        };
        let forms = [program, &how, &format!("{program} {how}")];
        self.expected_exits.iter().any(|it| forms.contains(&it.trim()))
    }

    fn note_error_exit(&mut self, exit: ErrorExit, io: &mut Io<Server>) {
        // At other times, the harness gets a message if the first process fails.
        if exit.role != ProcessRole::Main || self.life.is_stopping {
            self.observations.error_exits.borrow_mut().push((io.id(), self.stage(io), exit));
        }
    }

    fn fail(&mut self, _: RemotePanic, crash: Option<Defect>, io: &mut Io<Server>) {
        let exit = (self.stage(io), crash.map(with_abort_message));
        self.observations.exits.borrow_mut().insert(io.id(), exit);
        if let Some((job, ending)) = self.life.last_exit {
            io.send(self.operator, Message::Exited { is_sidecar: job == SIDECAR, ending });
        }
    }

    /// As in real time, faults of links do not disturb the commands of the operator.
    fn relay(&self, packet: &Packet) -> Option<NodeId> {
        packet.is_of_tool().then_some(self.operator)
    }
}

impl Node for Server {
    type Spec = AnySpec;
    type Message = Message;
    type Timer = Timer;
    type View = ();

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        self.jobs.life.was_ready |= self.status.is_ready;
        self.machine.set_stopped_nodes(&self.jobs.observations.stopped.borrow());
        match event {
            Event::Message { from, body: Message::Link(message) } => {
                self.machine.receive(from, message, &mut self.jobs, io);
            }
            Event::Message { body: Message::Request(request, bytes), .. } => {
                self.handle_request(request, &bytes, io);
            }
            Event::Message { body: Message::VolumeChanged, .. } => {
                self.machine.run(None, &mut self.jobs, io);
            }
            Event::Timer(timer) => self.machine.fire(timer, &mut self.jobs, io),
            Event::Stop => {
                self.jobs.life.is_stopping = true;
                self.machine.stop(&mut self.jobs, io);
            }
            _ => {}
        }
        let (scanner, observations) = (&mut self.machine.scanner, &self.jobs.observations);
        if let Some(report) = scanner.take_open_report() {
            observations.open_reports.borrow_mut().insert(io.id(), report);
        }
        observations
            .redirected_logs
            .borrow_mut()
            .extend(scanner.has_redirected_log().then(|| io.id()));
    }

    fn view(&self) {}

    fn role(&self) -> Role {
        match self.status.role.filter(|_| self.has_plain_role) {
            None => Role::NONE,
            Some((true, term)) => Role::leader(term),
            Some((false, term)) => Role::follower(term),
        }
    }

    fn serves_clients(&self) -> bool {
        self.serves_clients
    }

    fn is_recovering(&self) -> bool {
        !self.status.is_ready
    }

    fn cluster_view(&self) -> ClusterView {
        ClusterView {
            leader: self.status.leader.filter(|_| self.has_plain_role).map(NodeId),
            members: None,
        }
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        if name == END_OF_PREEMPTION {
            self.machine.run(None, &mut self.jobs, io);
            return true;
        }
        self.machine.disturb(name, argument, &mut self.jobs, io)
    }

    fn expect_branch(&mut self) {
        self.machine.expect_branch();
    }

    fn survey_machine(&mut self, scope: SurveyScope) -> Option<Survey> {
        let survey = self.machine.survey(scope)?;
        if survey.listens {
            self.jobs.observations.traffic.borrow_mut().listeners.insert(self.jobs.name.clone());
        }
        Some(survey)
    }

    fn is_shutting_down(&self) -> bool {
        self.machine.is_shutting_down()
    }

    fn messages_at_exit(&self, io: &mut Io<Self>) -> Vec<(NodeId, Message)> {
        self.machine.messages_at_exit(io)
    }

    fn ip_packets(message: &Message) -> Vec<schism_simulator::IpPacket> {
        let Message::Link(message) = message else { return Vec::new() };
        schism_linux_node::ip_packets(message)
    }

    fn tcp_segment(message: &Message) -> Option<schism_core::fault::Segment> {
        let Message::Link(message) = message else { return None };
        schism_linux_node::tcp_segment(message)
    }

    fn reset_instead(message: &Message) -> Option<Message> {
        let Message::Link(message) = message else { return None };
        schism_linux_node::reset_instead(message).map(Message::Link)
    }

    fn reply_after_exit(message: &Message) -> Option<Message> {
        let Message::Link(message) = message else { return None };
        refusal(message).map(Message::Link)
    }
}
