//! Creates and ends processes and threads, and lets parents wait for their children.

use super::address_space::{AddressSpace, Source};
use super::arguments::flags;
use super::clock::Clock;
use super::descriptors::{Descriptor, OpenFlags};
use super::jobs::Jobs;
use super::leak_check::TRACER_FLAGS;
use super::signals::{ProcessSignals, SignalInfo};
use super::system::{ResourceUsage, Settings};
use super::threads::{Thread, Wait};
use super::timers::ProcessTimers;
use crate::linux::diagnosis::crashes::{CrashSignals, RecentOutput};
use crate::linux::diagnosis::error_exits::ExitContext;
use crate::linux::host::warm_starts::StartMode;
use crate::linux::{CallResult, Interruption, Kernel, NEVER, Random, emit, fail, unsupported};
use crate::{Ending, JobId, Nanoseconds, Output};
use libc::{ECHILD, EINVAL, EPERM, ESRCH};
use schism_base::invariant;
use schism_linux_trap::{Errno, Host, Plain, Pointer};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The id of a process, a thread, a process group or a session.
pub(crate) type Id = i32;

/// The parent of the first process and of orphans. It is no simulated process, unless it is the server of a container.
const INIT: Id = 1;
/// In a container, the engine has used the ids up to this one.
const LAST_ID_OF_ENGINE: Id = 6;
/// Each process is a real one, so this protects the real machine.
const PROCESSES_MAX: usize = 1024;
const THREADS_MAX: usize = 16_384;

fn too_many_processes<T>(limit: usize) -> CallResult<T> {
    emit(Output::Exhaustion);
    unsupported(format!("for more than {limit} processes or threads at a time"))
}
/// The number of hosts that are kept for later programs after their processes have ended.
const UNUSED_HOSTS_MAX: usize = 3;

flags!(CloneFlags {
    EXIT_SIGNAL = 0xff,
    MEMORY = libc::CLONE_VM,
    DIRECTORY = libc::CLONE_FS,
    DESCRIPTORS = libc::CLONE_FILES,
    HANDLERS = libc::CLONE_SIGHAND,
    PIDFD = libc::CLONE_PIDFD,
    VFORK = libc::CLONE_VFORK,
    THREAD = libc::CLONE_THREAD,
    SEMAPHORES = libc::CLONE_SYSVSEM,
    SET_STORAGE = libc::CLONE_SETTLS,
    PARENT_SET_ID = libc::CLONE_PARENT_SETTID,
    CHILD_CLEAR_ID = libc::CLONE_CHILD_CLEARTID,
    CHILD_SET_ID = libc::CLONE_CHILD_SETTID,
    DETACHED = libc::CLONE_DETACHED,
});

const NAMESPACES: i32 = libc::CLONE_NEWNS
    | libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET;

flags!(WaitFlags {
    NO_HANG = libc::WNOHANG,
    STOPPED = libc::WSTOPPED,
    EXITED = libc::WEXITED,
    CONTINUED = libc::WCONTINUED,
    NO_WAIT = libc::WNOWAIT,
    ALL = libc::__WALL,
    CLONES = libc::__WCLONE,
    NO_THREAD = libc::__WNOTHREAD,
});

/// A change of a process that its parent can wait for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Exited(i32),
    Killed(i32),
    /// Linux would have written a core file. The kernel writes none.
    Dumped(i32),
    Stopped(i32),
    Continued,
}

impl Change {
    const fn status(self) -> i32 {
        match self {
            Change::Exited(status) => status << 8,
            Change::Killed(signal) => signal,
            Change::Dumped(signal) => signal | 0x80,
            Change::Stopped(signal) => signal << 8 | 0x7f,
            Change::Continued => 0xffff,
        }
    }

    const fn flag(self) -> WaitFlags {
        match self {
            Change::Exited(_) | Change::Killed(_) | Change::Dumped(_) => WaitFlags::EXITED,
            Change::Stopped(_) => WaitFlags::STOPPED,
            Change::Continued => WaitFlags::CONTINUED,
        }
    }

    const fn signal_info(self, signal: i32, child: Id) -> SignalInfo {
        let (code, value) = match self {
            Change::Exited(status) => (libc::CLD_EXITED, status),
            Change::Killed(signal) => (libc::CLD_KILLED, signal),
            Change::Dumped(signal) => (libc::CLD_DUMPED, signal),
            Change::Stopped(signal) => (libc::CLD_STOPPED, signal),
            Change::Continued => (libc::CLD_CONTINUED, libc::SIGCONT),
        };
        SignalInfo { value: value as u64, ..SignalInfo::new(signal, code, child) }
    }
}

/// The executable of a process and the values with which it has started. A child inherits them.
#[derive(Clone, Default)]
pub(crate) struct Program {
    pub executable: Option<Rc<Source>>,
    pub arguments: Rc<[Vec<u8>]>,
    pub environment: Rc<[Vec<u8>]>,
    pub auxiliary_vector: Rc<[u8]>,
}

/// The age and the CPU time of a process.
#[derive(Default)]
pub(crate) struct Times {
    /// The monotonic clock when it first ran.
    pub started_at: Option<Nanoseconds>,
    pub cpu_time: Nanoseconds,
    /// That of the children for which it has waited.
    pub children_cpu_time: Nanoseconds,
}

/// The observations with which [`diagnosis`](crate::linux::diagnosis) explains the end of a process.
#[derive(Default)]
pub(crate) struct Symptoms {
    pub crash_signals: CrashSignals,
    pub exit_context: ExitContext,
}

pub(crate) struct Process {
    pub id: Id,
    pub parent: Id,
    pub group: Id,
    pub session: Id,
    /// The real process with its memory. After `vfork`, that is the one of its parent.
    pub host: Host,
    pub program: Program,
    /// The working directory, as programs see it.
    pub directory: PathBuf,
    pub settings: Settings,
    pub signals: ProcessSignals,
    pub symptoms: Symptoms,
    /// Whether it may trace the threads of its parent.
    pub is_tracer: bool,
    pub timers: ProcessTimers,
    pub times: Times,
    /// The signal that its parent gets when it ends.
    exit_signal: i32,
    /// The last change, unless its parent has waited for it.
    change: Option<Change>,
    pub has_executed: bool,
    /// The job from which it comes.
    pub job: Option<JobId>,
    /// The random numbers of a process of a test. They do not depend on the order in which processes run.
    pub entropy: Option<Random>,
    pub start_mode: StartMode,
    /// The index of its container.
    pub container: Option<usize>,
}

impl Process {
    /// A process without a parent and without a program.
    fn new(id: Id, host: Host, directory: &Path, job: Option<JobId>) -> Process {
        Process {
            id,
            parent: INIT,
            group: id,
            session: INIT,
            host,
            program: Program::default(),
            directory: directory.to_owned(),
            settings: Settings::default(),
            signals: ProcessSignals::default(),
            symptoms: Symptoms::default(),
            is_tracer: false,
            timers: ProcessTimers::default(),
            times: Times::default(),
            exit_signal: libc::SIGCHLD,
            change: None,
            has_executed: false,
            job,
            entropy: None,
            start_mode: StartMode::default(),
            container: None,
        }
    }

    pub(crate) const fn has_ended(&self) -> bool {
        matches!(self.change, Some(Change::Exited(_) | Change::Killed(_) | Change::Dumped(_)))
    }
}

#[derive(Default)]
pub(crate) struct Processes {
    /// Includes those that have ended, until their parents wait for them.
    pub all: BTreeMap<Id, Process>,
    /// The process of the node's program. Its end is that of the node, unless it belongs to a job.
    pub first: Id,
    pub current: Id,
    last_id: Id,
    /// The address spaces of the hosts that do not run. Their order differs between runs.
    pub spaces: BTreeMap<Host, AddressSpace>,
    /// The real processes for which the test must wait.
    pub killed_hosts: Vec<i32>,
    /// Whether the kernel has left the host of a process that has ended, since the last reply.
    pub has_freed_host: bool,
    pub jobs: Jobs,
    pub recent_output: RecentOutput,
    /// The outputs that wait for the end of the current step.
    pub late_outputs: Vec<Output>,
    /// See [`Step::printer`](crate::Step::printer).
    pub printer: crate::Circumstances,
    /// The arguments and the reports of the latest short commands that have ended with an error.
    pub failed_commands: Vec<(Rc<[Vec<u8>]>, Output)>,
}

impl Processes {
    /// The running process.
    pub(crate) fn current(&mut self) -> &mut Process {
        self.all.get_mut(&self.current).expect("only a living process runs")
    }

    /// The process with this id. 0 means the running one.
    pub(crate) fn find(&mut self, id: Id) -> Result<&mut Process, Errno> {
        self.all.get_mut(if id == 0 { &self.current } else { &id }).ok_or(ESRCH)
    }

    pub(crate) const fn new_id(&mut self) -> Id {
        self.last_id += 1;
        self.last_id
    }

    /// Leaves a random gap before the next id, as long as enough ids remain below `pid_max`. Programs such as bash seed
    /// their generator with `time ^ pid`, which often collides for neighbouring ids, since simulated starts are so close.
    pub(crate) const fn skip_ids(&mut self, seed: u64) {
        const GAP_MIN: u64 = 4_096;
        if self.last_id < 3_000_000 {
            self.last_id += (GAP_MIN + seed % GAP_MIN) as Id;
        }
    }

    fn unused_hosts(&self) -> impl Iterator<Item = Host> {
        self.spaces.iter().filter(|(_, space)| space.is_unused).map(|(host, _)| *host)
    }

    fn is_host_shared(&self, process: Id) -> bool {
        let host = self.all[&process].host;
        self.all.values().any(|it| it.host == host && it.id != process && !it.has_ended())
    }
}

impl Kernel {
    /// The parent of processes that have none among the simulated ones.
    pub(crate) fn outer_process(&self) -> Id {
        if self.boot.container.as_ref().is_some_and(|it| !it.has_init) { 0 } else { INIT }
    }

    /// Whether this is the id of process 1, and that is not simulated.
    pub(crate) fn is_unseen_init(&self, id: Id) -> bool {
        id == INIT && self.outer_process() == INIT
    }

    /// As on real machines, the ids differ between nodes and between lives. In containers, they do not.
    fn first_id(&self) -> Id {
        if self.boot.container.is_some() {
            return LAST_ID_OF_ENGINE;
        }
        100 + 37 * Id::from(self.boot.node) + 1_000 * (self.boot.life % 4_000) as Id
    }

    /// Creates a process without threads, and makes it the running one.
    pub(crate) fn create_first_process(&mut self, directory: &Path) {
        let id = self.first_id();
        self.processes = Processes { first: id, current: id, last_id: id, ..Processes::default() };
        self.processes.all.insert(id, Process::new(id, self.runner.host(), directory, None));
        self.open_standard_streams(id);
    }

    /// Creates the first process of a job, without threads and descriptors, and makes it the running one.
    /// Returns `None` if the kernel has given up.
    pub(crate) fn create_process(
        &mut self,
        directory: &Path,
        job: JobId,
        is_server: bool,
    ) -> Option<Id> {
        let running = self.runner.host();
        let is_taken = self.processes.all.values().any(|it| it.host == running && !it.has_ended());
        let host = if is_taken { self.enter_empty_host().ok()? } else { running };
        self.space.is_unused = false;
        self.processes.last_id = self.processes.last_id.max(self.first_id());
        let parent = self.outer_process();
        let is_init = is_server && parent != INIT;
        let id = if is_init { INIT } else { self.processes.new_id() };
        let mut process = Process { parent, ..Process::new(id, host, directory, Some(job)) };
        process.signals.is_init = is_init;
        process.settings.adopts_orphans = is_init;
        self.processes.all.insert(id, process);
        self.enter(id);
        Some(id)
    }

    /// Gives the only process, which has started in the template, its place in this life.
    pub(crate) fn adopt_first_process(&mut self, directory: &Path) {
        let old = self.processes.first;
        let id = self.first_id();
        let mut process = self.processes.all.remove(&old).expect("it waits for its start");
        process.id = id;
        process.group = id;
        process.times.started_at = None;
        process.host = self.runner.host();
        process.directory = directory.to_owned();
        let last_id = id.max(self.processes.last_id);
        self.processes = Processes { first: id, current: id, last_id, ..Processes::default() };
        self.processes.all.insert(id, process);
        self.descriptors.move_table(old, id);
        for thread in &mut self.threads.all {
            thread.process = id;
            if thread.id == old {
                thread.id = id;
                // libc keeps the id in this word.
                thread.words.id_pointer = thread.words.exit_futex.cast();
            }
            if let Some(Wait::Futex(..)) = thread.wait {
                // Its futex names the old host.
                thread.finish_call(0);
            }
        }
    }

    /// Moves the kernel to the memory and the descriptors of a process.
    pub(crate) fn enter(&mut self, process: Id) {
        self.processes.current = process;
        self.descriptors.current = process;
        self.files.containers.current = self.processes.current().container;
        let now = self.read_clock(Clock::Monotonic);
        self.processes.current().times.started_at.get_or_insert(now);
        let host = self.processes.current().host;
        self.enter_host(host);
    }

    pub(crate) fn enter_host(&mut self, new: Host) {
        let old = self.runner.host();
        if new == old {
            return;
        }
        self.record_mapped_writes();
        let is_freed = self.space.is_unused && !old.is_first();
        self.processes.has_freed_host |= is_freed;
        let is_kept = !self.space.is_unused
            || (is_freed
                && self.processes.unused_hosts().count() < UNUSED_HOSTS_MAX
                && self.memory.unmap_all().is_ok());
        let space = self.processes.spaces.remove(&new).expect("each host has an address space");
        let old_space = std::mem::replace(&mut self.space, space);
        self.runner.enter(new);
        if is_kept {
            let other = self.processes.spaces.insert(old, old_space);
            invariant!(other.is_none(), "a host has two address spaces");
        } else {
            self.kill_host(old);
        }
    }

    pub(crate) fn kill_host(&mut self, host: Host) {
        if self.runner.kill(host) {
            self.processes.killed_hosts.push(host.id());
        }
    }

    /// The layout of the memory of a process that has not ended.
    pub(crate) fn space_of(&self, process: Id) -> &AddressSpace {
        let host = self.processes.all.get(&process).map(|process| process.host);
        host.and_then(|host| self.processes.spaces.get(&host)).unwrap_or(&self.space)
    }

    pub(crate) fn fork_host(&mut self) -> CallResult<Host> {
        self.record_mapped_writes();
        match self.runner.fork() {
            Ok(host) => {
                let mut space = self.space.clone();
                space.page_map = None;
                space.image = None;
                space.is_forked = true;
                space.lock_all(false, false);
                self.processes.spaces.insert(host, space);
                Ok(host)
            }
            Err(error) => {
                self.give_up(format!("cannot start a process on the real machine: {error}"));
                fail(libc::EAGAIN)
            }
        }
    }

    /// Moves the kernel to a host without memory, for a new program. A copy of a large server would cost more
    /// than most commands do, so one such host is always left to be copied instead.
    fn enter_empty_host(&mut self) -> CallResult<Host> {
        let unused = self.processes.unused_hosts().next();
        let host = unused.map_or_else(|| self.fork_host(), Ok)?;
        self.enter_host(host);
        if unused.is_none() {
            self.memory.unmap_all()?;
            self.space = AddressSpace::default();
            self.space.is_unused = true;
        }
        if self.processes.unused_hosts().next().is_none() {
            self.fork_host()?;
        }
        self.space.is_unused = false;
        Ok(host)
    }

    /// Gives the running process an empty host, if it has none of its own.
    pub(crate) fn leave_borrowed_memory(&mut self) -> CallResult {
        let id = self.processes.current;
        if self.processes.is_host_shared(id) {
            self.processes.current().host = self.enter_empty_host()?;
        }
        Ok(())
    }

    /// clone(2), for threads and for processes.
    pub(crate) fn sys_clone(
        &mut self,
        flags: CloneFlags,
        stack: Pointer<u8>,
        parent_word: Pointer<Id>,
        child_word: Pointer<Id>,
        storage: Pointer<u8>,
    ) -> CallResult<Id> {
        if let Some(child) = self.threads.current().progress.created {
            return self.wait_for_vfork(child);
        }
        let is_thread = flags.has(CloneFlags::THREAD);
        let shared = [CloneFlags::DIRECTORY, CloneFlags::DESCRIPTORS, CloneFlags::HANDLERS];
        if flags.has(CloneFlags::PIDFD) && (is_thread || flags.has(CloneFlags::PARENT_SET_ID)) {
            return fail(EINVAL);
        } else if flags.0 & NAMESPACES != 0 {
            return self.deny("a namespace".to_owned(), libc::EPERM);
        } else if flags.has_unknown() && flags.0 != TRACER_FLAGS {
            return unsupported("for an unusual kind of process");
        } else if shared.iter().any(|part| flags.has(*part) != is_thread) && flags.0 != TRACER_FLAGS
        {
            return unsupported("for something between a process and a thread");
        } else if self.is_at_process_limit() {
            return fail(libc::EAGAIN);
        } else if self.threads.all.len() >= THREADS_MAX {
            return too_many_processes(THREADS_MAX);
        }
        let id = self.processes.new_id();
        let parent = self.threads.current();
        let mut thread = Thread::new(parent.context.clone(), id, parent.process, parent.name);
        let keeps_stack = !flags.has(CloneFlags::MEMORY) || flags.has(CloneFlags::VFORK);
        thread.signals = parent.signals.for_child(keeps_stack);
        thread.is_spared = parent.is_spared;
        thread.dealings = parent.dealings.for_child(self.clocks.now);
        thread.scheduling = parent.scheduling.for_child();
        thread.finish_call(0);
        if !stack.is_null() {
            thread.context.registers.set_sp(stack.address());
        }
        if flags.has(CloneFlags::SET_STORAGE) {
            thread.context.set_thread_pointer(storage)?;
        }
        if flags.has(CloneFlags::CHILD_SET_ID) {
            thread.words.id_pointer = child_word;
        }
        if flags.has(CloneFlags::CHILD_CLEAR_ID) {
            thread.words.exit_futex = child_word.cast();
        }
        if !is_thread {
            self.copy_process(id, flags)?;
            thread.process = id;
        }
        self.threads.all.push(thread);
        if flags.has(CloneFlags::PARENT_SET_ID) {
            // Linux ignores an invalid address, too.
            let _ = self.memory.write(parent_word, id);
        } else if flags.has(CloneFlags::PIDFD) {
            let descriptor = self.sys_pidfd_open(id, OpenFlags::NONE)?;
            self.memory.write(parent_word, descriptor.0)?;
        }
        if flags.has(CloneFlags::VFORK) { self.wait_for_vfork(id) } else { Ok(id) }
    }

    /// Whether `RLIMIT_NPROC` forbids another thread or process. A child that has ended counts until its
    /// parent waits for it. Threads of the test are spared.
    fn is_at_process_limit(&mut self) -> bool {
        let limit = self.processes.current().settings.limits[libc::RLIMIT_NPROC as usize].soft;
        let threads = self.threads.all.iter().filter(|thread| !thread.is_spared).count();
        let zombies = self.processes.all.values().filter(|process| process.has_ended()).count();
        (threads + zombies) as u64 >= limit && !self.threads.current().is_spared
    }

    fn copy_process(&mut self, id: Id, flags: CloneFlags) -> CallResult {
        if self.processes.all.values().filter(|it| !it.has_ended()).count() >= PROCESSES_MAX {
            return too_many_processes(PROCESSES_MAX);
        }
        let host =
            if flags.has(CloneFlags::MEMORY) { self.runner.host() } else { self.fork_host()? };
        let parent = self.processes.current();
        let child = Process {
            id,
            parent: parent.id,
            host,
            program: parent.program.clone(),
            directory: parent.directory.clone(),
            settings: parent.settings.for_child(),
            signals: parent.signals.for_child(),
            symptoms: Symptoms::default(),
            is_tracer: flags.0 == TRACER_FLAGS,
            timers: ProcessTimers::default(),
            times: Times::default(),
            exit_signal: flags.0 & CloneFlags::EXIT_SIGNAL.0,
            change: None,
            has_executed: false,
            entropy: parent.entropy.as_mut().map(|entropy| Random(entropy.next())),
            ..*parent
        };
        let old = self.processes.all.insert(id, child);
        invariant!(old.is_none(), "two processes have one id");
        self.descriptors.copy_table(id);
        Ok(())
    }

    fn wait_for_vfork(&mut self, child: Id) -> CallResult<Id> {
        self.threads.current().progress.created = Some(child);
        if self.processes.all.get(&child).is_some_and(|it| !it.has_executed && !it.has_ended()) {
            self.wait_despite_signals(Wait::Child(self.processes.current), NEVER)?;
        }
        Ok(child)
    }

    /// The call `exit`, which ends one thread; see _exit(2).
    pub(crate) fn sys_exit(&mut self, status: i32) -> CallResult {
        let thread = self.threads.remove_current();
        self.release_futexes(&thread);
        if self.threads.of(thread.process).next().is_none() {
            self.report_error_exit(Ending::Status(status & 0xff));
            self.end_process(Ending::Status(status & 0xff));
        }
        Err(Interruption::Gone)
    }

    /// exit_group(2).
    pub(crate) fn sys_exit_group(&mut self, status: i32) -> CallResult {
        self.report_end(Ending::Status(status & 0xff));
        self.end_process(Ending::Status(status & 0xff));
        Err(Interruption::Gone)
    }

    /// Ends the running process.
    pub(crate) fn end_process(&mut self, ending: Ending) {
        let id = self.processes.current;
        self.record_mapped_writes();
        let Process { job, parent, .. } = *self.processes.current();
        if id == self.processes.first && job.is_none() {
            self.ending = Some(ending);
            return;
        }
        self.host.warm_starts.forget(id);
        self.release_threads();
        let threads: Vec<Thread> = self.threads.all.extract_if(.., |it| it.process == id).collect();
        threads.iter().for_each(|thread| self.release_futexes(thread));
        self.undo_semaphores(id);
        self.close_all_descriptors();
        if !self.processes.is_host_shared(id) {
            self.space = AddressSpace::default();
            self.space.is_unused = true;
        }
        self.processes.current().timers = ProcessTimers::default();
        self.hand_over_children(id);
        let change = match ending {
            Ending::Status(status) => Change::Exited(status),
            Ending::Signal(signal) if self.processes.current().settings.dumps_core(signal) => {
                Change::Dumped(signal)
            }
            Ending::Signal(signal) => Change::Killed(signal),
            Ending::GaveUp => Change::Killed(libc::SIGKILL),
        };
        self.announce_change(id, change);
        if let Some(job) = job.filter(|_| parent == self.outer_process()) {
            self.report_job_exit(job, id, ending);
        }
    }

    /// Gives the children of a process that ends to its nearest ancestor that adopts orphans, if it has one.
    fn hand_over_children(&mut self, id: Id) {
        let (all, outer) = (&self.processes.all, self.outer_process());
        let mut ancestors = std::iter::successors(all.get(&id), |it| all.get(&it.parent)).skip(1);
        let heir = ancestors.find(|it| it.settings.adopts_orphans).map_or(outer, |it| it.id);
        let mut orphans = Vec::new();
        for child in self.processes.all.values_mut().filter(|child| child.parent == id) {
            child.parent = heir;
            child.exit_signal = libc::SIGCHLD;
            let end = child.change.filter(|_| child.has_ended());
            orphans.push((child.id, end, child.settings.parent_death_signal));
        }
        for (orphan, end, signal) in orphans {
            match end {
                Some(_) if heir == outer => _ = self.processes.all.remove(&orphan),
                Some(end) => self.announce_change(orphan, end),
                None => self.raise(orphan, signal),
            }
        }
    }

    /// Informs the parent of a process.
    pub(crate) fn announce_change(&mut self, id: Id, change: Change) {
        let Ok(process) = self.processes.find(id) else { return };
        let is_end = change.flag() == WaitFlags::EXITED;
        invariant!(is_end || !process.has_ended(), "a process stops or continues after its end");
        process.change = Some(change);
        let Process { parent, exit_signal, .. } = *process;
        let has_ended = process.has_ended();
        let signals = self.processes.all.get(&parent).map(|parent| &parent.signals);
        let signal = match signals {
            _ if has_ended => exit_signal,
            Some(signals) if signals.ignores_stopped_children() => 0,
            _ => libc::SIGCHLD,
        };
        if has_ended && signals.is_none_or(ProcessSignals::ignores_ended_children) {
            self.processes.all.remove(&id);
        }
        if has_ended {
            self.notify_watchers(id);
        }
        self.threads.wake(Wait::Child(parent));
        self.send_signal(parent, None, change.signal_info(signal, id));
    }

    /// The next change of a child. `wanted` is the first argument of wait4(2).
    fn take_change(
        &mut self,
        wanted: Id,
        flags: WaitFlags,
        usage: Pointer<ResourceUsage>,
    ) -> CallResult<Option<(Id, Change)>> {
        if self.tracee(wanted).is_some_and(|thread| thread.is_stopped) {
            return Ok(Some((wanted, Change::Stopped(libc::SIGSTOP))));
        }
        let Process { id: own, group, .. } = *self.processes.current();
        let is_wanted = |child: &&mut Process| {
            let is_clone = child.exit_signal != libc::SIGCHLD;
            let is_selected = match wanted {
                -1 => true,
                0 => child.group == group,
                ..-1 => child.group == wanted.wrapping_neg(),
                _ => child.id == wanted,
            };
            child.parent == own
                && is_selected
                && (flags.has(WaitFlags::ALL) || flags.has(WaitFlags::CLONES) == is_clone)
        };
        let change = |child: &Process| child.change.filter(|change| flags.has(change.flag()));
        let children = self.processes.all.values_mut().filter(is_wanted);
        let child = children.min_by_key(|child| change(child).is_none()).ok_or(ECHILD)?;
        let Some(change) = change(child) else {
            if !flags.has(WaitFlags::NO_HANG) {
                self.wait_restartably(Wait::Child(own), NEVER)?;
            }
            return Ok(None);
        };
        let id = child.id;
        let cpu_time = child.times.cpu_time + child.times.children_cpu_time;
        self.memory.write_optional(usage, ResourceUsage::new(cpu_time))?;
        if !flags.has(WaitFlags::NO_WAIT) {
            if child.has_ended() {
                self.processes.all.remove(&id);
                self.processes.current().times.children_cpu_time += cpu_time;
            } else {
                child.change = None;
            }
        }
        Ok(Some((id, change)))
    }

    /// wait4(2).
    pub(crate) fn sys_wait4(
        &mut self,
        wanted: Id,
        status: Pointer<i32>,
        flags: WaitFlags,
        usage: Pointer<ResourceUsage>,
    ) -> CallResult<Id> {
        if flags.has_unknown() || flags.has(WaitFlags::EXITED) || flags.has(WaitFlags::NO_WAIT) {
            return fail(EINVAL);
        } else if wanted == Id::MIN {
            return fail(ESRCH);
        }
        let Some((id, change)) = self.take_change(wanted, flags | WaitFlags::EXITED, usage)? else {
            return Ok(0);
        };
        self.memory.write_optional(status, change.status())?;
        Ok(id)
    }

    /// waitid(2).
    pub(crate) fn sys_waitid(
        &mut self,
        kind: u32,
        id: Id,
        info: Pointer<SignalInfo>,
        flags: WaitFlags,
        usage: Pointer<ResourceUsage>,
    ) -> CallResult {
        let changes = WaitFlags::EXITED | WaitFlags::STOPPED | WaitFlags::CONTINUED;
        let wanted = match (kind, id) {
            _ if flags.has_unknown() || flags.0 & changes.0 == 0 => return fail(EINVAL),
            (libc::P_ALL, _) => -1,
            (libc::P_PID, 1..) => id,
            (libc::P_PGID, 0..) => -id,
            (libc::P_PIDFD, 0..) => self.process_of(Descriptor(id))?,
            _ => return fail(EINVAL),
        };
        let may_wait =
            kind != libc::P_PIDFD || self.is_blocking(self.descriptors.find(Descriptor(id))?);
        let no_hang = if may_wait { WaitFlags::NONE } else { WaitFlags::NO_HANG };
        let found = self.take_change(wanted, flags | no_hang, usage)?;
        if found.is_none() && !may_wait && !flags.has(WaitFlags::NO_HANG) {
            return fail(libc::EAGAIN);
        }
        let found = found.map(|(id, change)| change.signal_info(libc::SIGCHLD, id));
        Ok(self.memory.write_optional(info, found.unwrap_or(Plain::ZERO))?)
    }

    /// setpgid(2).
    pub(crate) fn sys_setpgid(&mut self, id: Id, group: Id) -> CallResult {
        let Process { id: own, session, .. } = *self.processes.current();
        let exists =
            self.processes.all.values().any(|it| it.group == group && it.session == session);
        let process = self.processes.find(id)?;
        let group = if group == 0 { process.id } else { group };
        if group < 0 {
            fail(EINVAL)
        } else if process.id != own && process.parent != own {
            fail(ESRCH)
        } else if process.id != own && process.has_executed {
            fail(libc::EACCES)
        } else if process.session != session
            || process.id == session
            || !(exists || group == process.id)
        {
            fail(EPERM)
        } else {
            process.group = group;
            Ok(())
        }
    }

    /// setsid(2).
    pub(crate) fn sys_setsid(&mut self) -> CallResult<Id> {
        let id = self.processes.current;
        if self.processes.all.values().any(|process| process.group == id) {
            return fail(EPERM);
        }
        let process = self.processes.current();
        process.group = id;
        process.session = id;
        Ok(id)
    }
}
