//! One life of a node: lets its machine handle events, and decides what the end of its program means.

use crate::defect::Defect;
use crate::disk::NodeDisk;
use crate::error_exit::{error_exit_warning, is_suspicious};
use crate::facts::{FACTS_VARIABLE, FactFile};
use crate::host_faults::HostFaults;
use crate::link::{self, Message, Peers};
use crate::output::log;
use crate::output::log_own;
use crate::scanner::OutputScanner;
use crate::sightings::note_sightings;
use crate::wake_up::WakeUp;
use schism::time::Time;
use schism::{Io, Node, NodeId, TimerId};
use schism_core::fault::{HostFault, SupervisedExit};
use schism_core::node::{LateStart, RemotePanic, Unreliable};
use schism_core::warning::{Survey, SurveyScope, Warning, WarningKind, Weight};
use schism_linux_kernel::{
    Boot, Clocks, Ending, ErrorExit, FACT_FILE, Feature, Input, Machine, Nanoseconds, Output,
    Packet, PastLives, SnapshotUse, Step, Survivors,
};
use schism_linux_types::{address_of, without_colours};
use schism_recording::own_note::OwnNote;
use schism_recording::trace::Panic;
use schism_reference::fact::ReportedFact;
use std::collections::BTreeMap;
use std::panic::panic_any;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// Each node has an address in one network of 256.
pub const NODES_MAX: u32 = 254;

/// The part of a node that knows what runs on its machine.
pub trait Program<N: Node> {
    /// Handles an output that is not the machine's own business, such as [`Output::Message`].
    ///
    /// # Errors
    /// The reason why the run has no verdict. It follows the node's name.
    fn handle_output(&mut self, output: Output, io: &mut Io<N>) -> Result<(), String>;

    /// Notes that the program has failed right after it asked for a feature that is not simulated. Returns whether
    /// that leaves the run without a verdict.
    fn doubts_failure(&mut self, _feature: &Feature, _io: &Io<N>) -> bool {
        true
    }

    /// Notes that the program has opened its file of facts.
    fn note_fact_file(&mut self) {}

    /// The facts in a line that the program has printed.
    fn logged_facts(&mut self, _line: &str) -> Vec<ReportedFact> {
        Vec::new()
    }

    /// How the node has ended in this event. It is called before the outputs are handled.
    fn ending(&mut self, step: &Step) -> Option<Ending> {
        step.ending
    }

    /// Whether a disk error may excuse the end of the program. It never excuses wrong data.
    fn accepts_excuse(&self) -> bool {
        true
    }

    /// The first panic of an event. If `may_survive` is set, the claim allows those of tasks.
    fn find_panic(&self, _step: &Step, _may_survive: bool) -> Option<RemotePanic> {
        None
    }

    /// Handles a defect other than a crash that ends the node. By default, the run ends with it.
    fn report(&mut self, defect: Defect, io: &mut Io<N>) {
        let message = defect.describe(io.id());
        io.host.event.violation =
            Some(Box::new(defect.violation(io.id(), io.now(), message.clone())));
        panic_any(RemotePanic { message, location: defect.place })
    }

    /// Whether the user expects a program to end like this while its node goes on.
    fn expects_end(&self, _program: &str, _ending: Ending) -> bool {
        false
    }

    /// Handles a process that has ended with an error, if that does not end the node, or if the node is being stopped.
    /// No disk error and no limit explains it. By default, it is a warning.
    fn note_error_exit(&mut self, exit: ErrorExit, io: &mut Io<N>) {
        let warning = error_exit_warning(&exit, io.id());
        io.host.event.warnings.extend(warning);
    }

    /// Handles a panic, or an end that no fault excuses, with the crash behind it. By default, the run ends with it.
    fn fail(&mut self, failure: RemotePanic, _crash: Option<Defect>, _io: &mut Io<N>) {
        panic_any(failure)
    }

    /// The changes of other machines to shared volumes, since the last event.
    fn volume_changes(&mut self, _node: NodeId) -> Option<Input> {
        None
    }

    /// An input that the machine needs before the next event.
    fn pending_input(&mut self, _io: &Io<N>) -> Option<Input> {
        None
    }

    /// The machine that is to pass a packet on, if it must not take the direct link.
    fn relay(&self, _packet: &Packet) -> Option<NodeId> {
        None
    }
}

/// The settings of a [`NodeMachine`].
pub struct Launch<'a> {
    /// The node, its life and seed, the names of all nodes and `/dev/shm` are added to this.
    /// Its `files` count only if the node's disk is empty, and are durable at once.
    pub boot: Boot,
    /// Starts the machine.
    pub start: &'a dyn Fn(&Boot) -> Result<Machine, String>,
    /// The time from `SIGTERM` to `SIGKILL` when the node is stopped.
    pub grace_period: Duration,
    /// The first thing that a node did and that is not simulated. Nodes that share this give up at once
    /// afterwards, since it can take seconds to notice.
    pub unsupported: Arc<OnceLock<String>>,
}

/// The differences between the machine's times and those of its node.
struct TimeOffsets {
    /// The time that the program takes to start. The first event uses it up.
    start_time: Nanoseconds,
    /// See [`NodeMachine::allow_lead`].
    lead: Nanoseconds,
    /// See [`NodeMachine::offset_wall_clock`].
    wall_offset: Nanoseconds,
    /// The date at the time 0, in seconds since 1970.
    date: u64,
}

/// The machine of one life of a node. Its methods end the run by a panic, which the simulator catches.
pub struct NodeMachine {
    id: NodeId,
    // `Node::messages_at_exit` needs it, and has only a shared reference.
    machine: Mutex<Machine>,
    /// The seed that the machine has.
    seed: u64,
    /// The number of reboots before this life.
    reboots: u32,
    disk: NodeDisk,
    peers: Peers,
    faults: HostFaults,
    facts: FactFile,
    /// Reads the program's output. It can be replaced before that starts.
    pub scanner: OutputScanner,
    stage: Stage,
    /// The running timer, and the time at which the kernel wants it.
    wake: Option<(TimerId, Nanoseconds)>,
    wake_up: WakeUp,
    grace_period: Duration,
    unsupported: Arc<OnceLock<String>>,
    was_empty: bool,
    is_prepared: bool,
    offsets: TimeOffsets,
    /// The delay after which a supervisor restarts the program if it exits.
    restart_after: Option<Duration>,
    /// The text of the first [`Output::Spins`], with the node's name.
    slowed_computation: Option<String>,
    /// Whether an injected fault has delayed the program during its grace period.
    is_stop_delayed: bool,
}

/// Whether the first start of the node was postponed already.
#[derive(Default)]
struct IsPostponed(bool);

/// The lists of features that are not simulated, and without which a program of the node has started. Each has the
/// first life in which that happened.
#[derive(Default)]
struct NeedlessFeatures(BTreeMap<Vec<String>, u32>);

impl NeedlessFeatures {
    /// Takes the outputs of an event that starts a program. Returns whether a start in an earlier life has asked for
    /// the same features, and has gone on without them.
    fn are_known<N: Node>(outputs: &[Output], stops: bool, io: &mut Io<N>) -> bool {
        let features = outputs.iter().filter_map(|output| match output {
            Output::Hidden(feature) => Some(feature.to_string()),
            _ => None,
        });
        let (features, life) = (features.collect::<Vec<String>>(), io.incarnation());
        let known = &mut io.notes::<NeedlessFeatures>().0;
        let is_known = known.get(&features).is_some_and(|first| *first < life);
        if !stops {
            known.entry(features).or_insert(life);
        }
        is_known
    }
}

/// The state of a node's machine, which outlives its processes.
#[derive(Default)]
struct Uptime {
    /// The number of reboots before the last life, and the time of the last one.
    reboots: u32,
    rebooted_at: Option<Nanoseconds>,
    survivors: Survivors,
    /// Whether the disk was still empty when the node had been prepared.
    is_prepared_elsewhere: bool,
}

impl Uptime {
    /// Applies the reboots since the last life, and completes the parameters of the next.
    fn begin_life<N: Node>(boot: Boot, io: &mut Io<N>) -> Boot {
        let (reboots, now) = (io.host.reboots, io.monotonic_now().0.saturating_mul(1000));
        let boot = Boot {
            version: Some(io.host.kernel.to_byte()),
            past: PastLives { reboots, ..boot.past },
            ..boot
        };
        let own = io.notes::<Uptime>();
        if std::mem::replace(&mut own.reboots, reboots) != reboots {
            own.rebooted_at = Some(now);
            own.survivors.reboot();
        }
        // A container starts with empty temporary folders.
        let survivors =
            if boot.container.is_none() { own.survivors.clone() } else { Survivors::default() };
        Boot { past: PastLives { rebooted_at: own.rebooted_at, survivors, ..boot.past }, ..boot }
    }
}

#[derive(PartialEq, Eq)]
enum Stage {
    Running,
    /// Holds the end of the grace period on the monotonic clock.
    ShuttingDown(Time),
    Ended,
}

/// A timer of a node whose kernel is simulated.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// A timeout of a thread or of a connection has passed.
    Wake,
    /// The connections of an earlier life may still be open at a peer.
    RepeatFin,
    /// The grace period of a shutdown has passed.
    Kill,
}

impl NodeMachine {
    /// Makes a node start late. Call it before [`NodeMachine::start`]. In each run, the first call ends the
    /// node's start by a panic, and the simulator starts the node again after the delay.
    pub fn postpone_first_start<N: Node>(delay: Duration, io: &mut Io<N>) {
        io.host.is_simulated = true;
        if !std::mem::replace(&mut io.notes::<IsPostponed>().0, true) {
            panic_any(LateStart(delay));
        }
    }

    /// Starts the machine with the files that are left on the node's disk. Nothing runs before the first
    /// call of [`NodeMachine::run`].
    pub fn start<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        launch: Launch<'_>,
        io: &mut Io<N>,
    ) -> NodeMachine {
        let Launch { mut boot, start, grace_period, unsupported } = launch;
        if let Some(reason) = unsupported.get() {
            panic_any(Unreliable(reason.clone()));
        }
        let id = io.id();
        let count = io.peers().len() + 1;
        if count > NODES_MAX as usize {
            let reason =
                format!("{count} nodes are too many for the simulated kernel: at most {NODES_MAX}");
            panic_any(Unreliable(reason));
        }
        let (mut disk, files) = NodeDisk::restore(io);
        let was_empty = files.is_empty();
        if !was_empty {
            boot.files = files;
        } else if !boot.files.is_empty() {
            disk.fill(&boot.files, io);
        }
        io.host.is_simulated = true;
        io.host.facts.address = Some(address_of(id.0 as u8));
        boot.environment.insert(0, (FACTS_VARIABLE.to_owned(), FACT_FILE.to_owned()));
        let mut usual = Vec::from_iter((1..=count as u8).map(|node| (format!("n{node}"), node)));
        if boot.container.is_some() {
            // Its networks decide which names it knows.
            usual.clear();
        }
        boot.network.names.splice(..0, usual);
        boot.view.private_folders.insert(0, "/dev/shm".into());
        let usual = Uptime::begin_life(boot, io);
        let boot = Boot {
            node: id.0 as u8,
            life: io.incarnation(),
            tolerates_busy_loops: true,
            seed: io.seed(),
            snapshots: SnapshotUse {
                shares_events: io.host.options.shares_events,
                ..usual.snapshots
            },
            ..usual
        };
        let mut machine = start(&boot).unwrap_or_else(|reason| panic_any(Unreliable(reason)));
        crate::capture::record_if_asked(&mut machine, io);
        link::repeat_exits(io);
        NodeMachine {
            id,
            machine: Mutex::new(machine),
            seed: boot.seed,
            reboots: boot.past.reboots,
            disk,
            peers: Peers::default(),
            faults: HostFaults::default(),
            facts: FactFile::default(),
            scanner: OutputScanner::default(),
            stage: Stage::Running,
            wake: None,
            wake_up: WakeUp::default(),
            grace_period,
            unsupported,
            was_empty,
            is_prepared: io.notes::<Uptime>().is_prepared_elsewhere
                && boot.past.survivors.has_overlay_files(),
            offsets: TimeOffsets {
                // Real machines never start at once, so ids and seeds from their clocks differ.
                start_time: 1000 * Nanoseconds::from(id.0) + io.seed() % 1000,
                lead: 0,
                wall_offset: 0,
                date: boot.date.unwrap_or(schism_linux_types::START_DATE),
            },
            restart_after: None,
            slowed_computation: None,
            is_stop_delayed: false,
        }
    }

    /// Lets the machine handle its timers up to this time early, until it has an output. That saves most events
    /// of threads that sleep for microseconds. No message may take less time: then the run equals one in which
    /// the timers were punctual, and some messages a little faster or slower.
    pub const fn allow_lead(&mut self, lead: Duration) {
        self.offsets.lead = lead.as_nanos() as Nanoseconds;
    }

    /// Lets the machine's wall clock be ahead of the node's by this time.
    pub const fn offset_wall_clock(&mut self, offset: Duration) {
        self.offsets.wall_offset = offset.as_nanos() as Nanoseconds;
    }

    /// Sets the nodes whose names do not resolve from the next event on.
    pub fn set_stopped_nodes(&mut self, nodes: &[u8]) {
        nodes.clone_into(&mut self.faults.conditions.stopped);
    }

    /// Lets a supervisor restart the program if it exits with any status. A crash is still a failure.
    pub fn supervise(&mut self, restart_after: Duration) {
        self.restart_after = Some(restart_after.max(Duration::from_millis(1)));
    }

    /// Lets the machine handle an event, and turns its outputs into effects. Does nothing once the
    /// program has ended.
    pub fn run<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        input: Option<Input>,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        self.run_before(Time::ZERO, input, program, io);
    }

    /// Like [`NodeMachine::run`], if the machine will get nothing but its timers before `quiet_until`.
    fn run_before<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        quiet_until: Time,
        input: Option<Input>,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        if self.has_ended() {
            return;
        }
        self.note_delay_of_stop(io);
        if self.seed != io.seed() {
            // The set-up has ended, or a continuation begins.
            self.seed = io.seed();
            self.machine().mark();
            self.machine().reseed(io.seed());
        }
        let [now, wall] = [io.monotonic_now(), io.now()].map(|time| time.0.saturating_mul(1000));
        let was_deferred = self.wake_up.is_pending;

        let deferred_until =
            self.wake_up.defer(input.as_ref(), now, io).filter(|_| self.offsets.start_time == 0);
        let inputs: Vec<Input> = deferred_until
            .map(|_| Input::DeferThreads)
            .into_iter()
            .chain(
                std::mem::take(&mut io.host.wake_up.was_stopped).then_some(Input::InterruptByStop),
            )
            .chain(self.disk.begin_event(io).map(Input::Files))
            .chain(program.volume_changes(self.id))
            .chain(self.faults.begin_event(io))
            .chain(program.pending_input(io))
            .chain(input)
            .chain(WakeUp::acknowledgement(io))
            .collect();
        let starts_program = self.offsets.start_time > 0
            || inputs.iter().any(|input| matches!(input, Input::Spawn(_)));
        let jumped = (wall - now).saturating_add(self.offsets.wall_offset);
        let clocks = Clocks { now: now + std::mem::take(&mut self.offsets.start_time), jumped };
        io.host.unfinished_event = Some(now);
        if self.faults.last_until(quiet_until) {
            self.machine().run_ahead(quiet_until.0.saturating_mul(1000));
        }
        let horizon = now + self.offsets.lead;
        let mut step = self.machine().run_until(clocks, &inputs, horizon);
        if let Some(until) = deferred_until {
            // A timer that has expired during a pause still waits for the node.
            let expired = self.wake.map(|(_, due)| due).filter(|due| *due <= now);
            step.wake_at = expired.or(Some(until));
        }
        if io.host.is_watched {
            note_sightings(
                &step,
                was_deferred || !inputs.is_empty(),
                self.machine().take_reached(),
                io,
            );
        }
        crate::disk::note_calls(std::mem::take(&mut step.file_calls), io);
        step.ending = program.ending(&step);
        if step.ending.is_none() {
            step.outputs.retain(|output| match output {
                Output::Crashed(it) => !program.expects_end(&it.program, Ending::Signal(it.signal)),
                Output::ErrorExit(it) => !program.expects_end(&it.program, it.ending),
                _ => true,
            });
        }
        self.conclude_event(step, (now, starts_program), program, io);
    }

    /// Turns the result of the event at `now` into effects, and judges its crashes, reports and exits.
    fn conclude_event<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        mut step: Step,
        (now, starts_program): (Nanoseconds, bool),
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        let mut crash = self.scanner.read_step(&step);
        let report = self.scanner.take_defect();
        let (exceptions, printer) = (self.scanner.take_warnings(self.id), step.printer);
        let has_exited = matches!(step.ending, Some(Ending::Status(_))) && crash.is_none();
        let restart_after = self.restart_after.filter(|_| has_exited);
        let may_survive = io.host.survives_task_panics
            && (step.ending.is_none() || self.is_shutting_down() || restart_after.is_some());
        let failure = program.find_panic(&step, may_survive).or_else(|| self.find_exit(&step));
        let (stops, due) = (failure.is_some(), step.timer_due());
        let is_usual = starts_program && NeedlessFeatures::are_known(&step.outputs, stops, io);
        let message =
            failure.as_ref().map(|it| &*it.message).or(crash.as_ref().map(|it| &*it.summary));
        let message = message.filter(|_| !is_usual && report.is_none());
        let is_exit = |output: &mut Output| matches!(output, Output::ErrorExit(_));
        let exits: Vec<Output> = step.outputs.extract_if(.., is_exit).collect();
        self.handle_outputs(step.outputs, message, program, io);
        self.disk.end_event(due);
        let excuse = self.disk.excuse(crash.as_ref()).filter(|_| program.accepts_excuse());
        let is_excused = excuse.is_some();
        let may_crash = is_excused || self.faults.excuses_exit(io.monotonic_now());
        let is_expected = may_crash || io.host.survives_task_panics || self.is_shutting_down();
        io.host.event.warnings.extend(exceptions.into_iter().map(|it| match is_expected {
            true => it.with_weight(Weight::Harmless),
            false => crate::exceptions::weigh_exception(it, printer),
        }));
        for output in exits.into_iter().filter(|_| !stops && !may_crash && report.is_none()) {
            if let Output::ErrorExit(exit) = output {
                io.host.has_lost_worker |= is_suspicious(&exit);
                program.note_error_exit(*exit, io);
            }
        }
        let defect = report.or_else(|| crash.take_if(|_| !stops && !may_crash));
        for defect in defect.into_iter().chain(self.scanner.take_defect_in_file()) {
            program.report(if self.is_shutting_down() { defect.during_stop() } else { defect }, io);
        }
        excuse.filter(|_| stops).into_iter().for_each(|step| io.disk().stop_after_error(step));
        if stops {
            // The end of the process is judged instead.
            io.host.event.warnings.retain(|warning| warning.kind != WarningKind::Exception);
        }
        match failure {
            Some(_) if step.ending.is_some() && self.faults.excuses_exit(io.monotonic_now()) => {
                io.host.event.is_exhausted = true;
            }
            Some(failure) if !is_excused => match restart_after {
                Some(restart_after) if failure.location == Panic::EXIT => {
                    let exit = SupervisedExit { restart_after, description: failure.message };
                    io.host.event.supervised_exit = Some(Box::new(exit));
                }
                _ => program.fail(failure, crash, io),
            },
            None if step.ending.is_none() => return self.set_timer(due, now, io),
            _ => {}
        }
        self.stage = Stage::Ended;
    }

    /// Turns the outputs of an event into effects. `failure` is how the program has failed in it, perhaps for lack
    /// of a feature.
    fn handle_outputs<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        outputs: Vec<Output>,
        failure: Option<&str>,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        for output in outputs {
            match output {
                Output::Packet(packet) => self.peers.send(program.relay(&packet), packet, io),
                Output::Hits(hits) => self.faults.record_hits(hits, io),
                Output::Usage(usage) => self.faults.usage = usage,
                Output::Log(line) => {
                    log(&line);
                    io.record_output(&schism_linux_types::without_colours(&line));
                    program.logged_facts(&line).into_iter().for_each(|it| io.report_fact(Ok(it)));
                }
                Output::Warning(text) => {
                    log_own(OwnNote::Kernel, &text);
                    io.record_output(&format!("WARN {text}"));
                }
                Output::Facts(bytes) if bytes.is_empty() => program.note_fact_file(),
                Output::Facts(bytes) => {
                    io.host.facts.date = self.offsets.date;
                    self.facts.append(&bytes).into_iter().for_each(|it| io.report_fact(it));
                }
                Output::File(effect) => self.disk.mirror(&effect, io),
                Output::Spins(reason) => {
                    self.slowed_computation.get_or_insert(format!("{} {reason}", self.id));
                }
                Output::Unsupported(reason) => self.give_up(&reason),
                Output::Hidden(feature) => match failure.filter(|_| program.doubts_failure(&feature, io)) {
                    Some(message) => self.give_up(&format!(
                        "failed right after it asked for {feature}, which is not simulated ({message})"
                    )),
                    None => log_own(OwnNote::Kernel, &format!("not simulated: {feature}")),
                },
                output => {
                    program.handle_output(output, io).unwrap_or_else(|why| self.give_up(&why));
                }
            }
        }
    }

    /// Handles a message from another machine.
    pub fn receive<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        from: NodeId,
        message: Message,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        let quiet_until = std::mem::take(&mut io.host.quiet_until);
        if let Some(input) = link::receive(from, message, io) {
            self.run_before(quiet_until, Some(input), program, io);
        }
    }

    /// Handles one of its timers.
    pub fn fire<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        timer: Timer,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        let quiet_until = std::mem::take(&mut io.host.quiet_until);
        self.note_delay_of_stop(io);
        match (timer, &self.stage) {
            (Timer::Wake, _) => {
                if let Some((timer, _)) = self.wake.take() {
                    // After a pause, this event may be from an older timer.
                    io.cancel(timer);
                }
                self.run_before(quiet_until, None, program, io);
            }
            (Timer::RepeatFin, _) => link::repeat_exits(io),
            (Timer::Kill, Stage::ShuttingDown(deadline)) if io.monotonic_now() < *deadline => {
                io.after(deadline.since(io.monotonic_now()), Timer::Kill.into());
            }
            (Timer::Kill, _) => {
                log("WARN the grace period of the shutdown has passed, so the process is killed");
                io.host.event.warnings.extend(self.forced_stop());
                self.stage = Stage::Ended;
            }
        }
    }

    /// A pause or a slow machine shows as a timer that is late.
    fn note_delay_of_stop<N: Node>(&mut self, io: &mut Io<N>) {
        const LATE: Duration = Duration::from_millis(10);
        let Stage::ShuttingDown(deadline) = self.stage else { return };
        let due = self.wake.map_or(deadline, |(_, due)| deadline.min(Time(due / 1000)));
        self.is_stop_delayed |= io.monotonic_now() > due + LATE
            || io.host.stall.is_some()
            || io.disk().sync_delay().is_some();
    }

    /// The warning for a program that is still running at the end of its grace period, unless a fault is to blame.
    fn forced_stop(&mut self) -> Option<Warning> {
        (self.is_shutting_down() && !self.is_stop_delayed).then(|| {
            let text = format!("did not stop within {:?}, and was killed", self.grace_period);
            let survey = self.survey(SurveyScope::Threads).unwrap_or_default();
            let weight =
                if survey.drops_stop_signal { Weight::Harmless } else { Weight::Suspicion };
            let warning = Warning::new(WarningKind::ForcedStop, self.id, "", text);
            warning.with_details(survey.waits).with_weight(weight)
        })
    }

    /// See [`Node::expect_branch`].
    pub fn expect_branch(&mut self) {
        if !self.has_ended() {
            self.machine().expect_branch();
        }
    }

    /// See [`Node::survey_machine`].
    pub fn survey(&mut self, scope: SurveyScope) -> Option<Survey> {
        let (id, slowed_computation) = (self.id, self.slowed_computation.clone());
        Some(Survey { slowed_computation, ..crate::survey::survey(self.machine(), id, scope)? })
    }

    /// Handles [`Event::Stop`](schism::Event::Stop).
    pub fn stop<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) {
        if self.stage == Stage::Running {
            let grace = self.grace_period + io.host.options.extra_grace;
            self.stage = Stage::ShuttingDown(io.monotonic_now() + grace);
            io.after(grace, Timer::Kill.into());
            self.run(Some(Input::Terminate), program, io);
        }
    }

    /// Begins or ends a [`HostFault`], as [`Node::disturb`] does. Returns whether one has this name.
    pub fn disturb<N: Node<Message: From<Message>, Timer: From<Timer>>>(
        &mut self,
        name: &str,
        argument: u64,
        program: &mut dyn Program<N>,
        io: &mut Io<N>,
    ) -> bool {
        let Some(fault) = HostFault::parse(name) else { return false };
        if fault.may_end_program() {
            self.run(Some(Input::Measure), program, io);
        }
        let input = self.faults.change(fault, argument, io);
        self.run(input, program, io);
        true
    }

    /// Makes the files of a node that has just been prepared durable, as sync(2) does.
    pub fn sync_files<N: Node>(&mut self, io: &mut Io<N>) {
        let is_empty = io.stored_files.is_empty();
        io.notes::<Uptime>().is_prepared_elsewhere |= is_empty;
        self.disk.sync(io);
    }

    /// See [`Node::messages_at_exit`].
    pub fn messages_at_exit<N: Node<Message: From<Message>>>(
        &self,
        io: &mut Io<N>,
    ) -> Vec<(NodeId, N::Message)> {
        let written_before = io.host.unfinished_event.unwrap_or(Nanoseconds::MAX);
        let mut machine = self.machine.lock().unwrap_or_else(PoisonError::into_inner);
        let mut packets = Vec::new();
        for output in machine.step(Clocks::default(), &[Input::End { written_before }]).outputs {
            match output {
                Output::Packet(packet) => packets.push(packet),
                Output::Survivors(survivors) => io.notes::<Uptime>().survivors = *survivors,
                _ => {}
            }
        }
        let has_lost_power = io.host.reboots != self.reboots;
        if has_lost_power { Vec::new() } else { self.peers.announce_exit(&packets, io) }
    }

    /// See [`Node::is_shutting_down`].
    #[must_use]
    pub const fn is_shutting_down(&self) -> bool {
        matches!(self.stage, Stage::ShuttingDown(_))
    }

    /// Whether the program has ended.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        matches!(self.stage, Stage::Ended)
    }

    /// Whether the node's disk had no files when this life began.
    #[must_use]
    pub const fn was_empty(&self) -> bool {
        self.was_empty
    }

    /// Whether an earlier life was prepared outside the disk, and the overlay still has the result.
    #[must_use]
    pub const fn is_prepared(&self) -> bool {
        self.is_prepared
    }

    /// The machine itself.
    pub fn machine(&mut self) -> &mut Machine {
        self.machine.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the run without a verdict. The reason follows the node's name.
    pub fn give_up(&self, reason: &str) -> ! {
        let reason = self.unsupported.get_or_init(|| format!("{} {reason}", self.id));
        panic_any(Unreliable(reason.clone()))
    }

    /// An end of the program that no stop has asked for.
    fn find_exit(&self, step: &Step) -> Option<RemotePanic> {
        const SIGTERM: i32 = 15;
        let mut message = match step.ending? {
            Ending::Status(_) | Ending::Signal(SIGTERM) if self.is_shutting_down() => return None,
            Ending::GaveUp => return None,
            Ending::Status(status) => format!("the process exited with status {status}"),
            Ending::Signal(6) => "the process aborted".to_owned(),
            Ending::Signal(11) => {
                "the process had a segmentation fault or a stack overflow".to_owned()
            }
            Ending::Signal(signal) => format!("signal {signal} killed the process"),
        };
        let lines = step.outputs.iter().filter_map(|output| match output {
            Output::Log(line) => Some(without_colours(line)),
            _ => None,
        });
        let lines: Vec<String> = lines.collect();
        if !lines.is_empty() {
            let last = &lines[lines.len().saturating_sub(4)..];
            message = format!("{message}{}{}", Panic::BEFORE_OUTPUT, last.join(" | "));
        }
        Some(RemotePanic { message, location: Panic::EXIT.to_owned() })
    }

    fn set_timer<N: Node<Timer: From<Timer>>>(
        &mut self,
        due: Option<Nanoseconds>,
        now: Nanoseconds,
        io: &mut Io<N>,
    ) {
        if self.wake.map(|(_, at)| at) != due {
            if let Some((timer, _)) = self.wake {
                io.cancel(timer);
            }
            let arm = |due| (io.after(Duration::from_nanos(due - now), Timer::Wake.into()), due);
            self.wake = due.map(arm);
        }
    }
}
