//! Schedules the threads of all processes. Threads take turns only at calls, and the seed decides which
//! one runs.

use super::arguments::Call;
use super::clock::after_jump;
use super::descriptors::{Descriptor, ObjectId};
use super::futex::Futex;
use super::processes::Id;
use super::scheduling::Scheduling;
use super::signals::ThreadSignals;
use crate::linux::diagnosis::circumstances::Dealings;
use crate::linux::files::RunningSync;
use crate::linux::pacing::busy_loops::Activity;
use crate::linux::pacing::pace::Pace;
use crate::linux::pacing::timed_loops::TimedLoop;
use crate::linux::{CallResult, Interruption, Kernel, MICROSECOND, NEVER, arch, calls, emit, fail};
use crate::{Nanoseconds, Output};
use schism_base::invariant;
use schism_base::kernel_version::KernelBehaviour;
use schism_linux_trap::{Context, Pointer, Trap};

/// The CPU time that a thread is charged for each call.
const CALL_TIME: Nanoseconds = MICROSECOND;

/// The reason for which a thread wakes before its deadline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    Time,
    /// Holds the bits of `FUTEX_WAIT_BITSET`.
    Futex(Futex, u32),
    Object(ObjectId),
    AnyObject,
    /// A child of this process has changed its state, or has left the memory that it had borrowed.
    Child(Id),
    /// A signal has arrived that is blocked.
    Signal,
    /// A lock of a file was released.
    Lock,
    /// Holds the id of a set of System V semaphores.
    Semaphores(i32),
    /// An asynchronous request for a file has ended.
    Completion,
    /// A Unix socket has room for datagrams, or is closed.
    Room,
    /// Standard input has arrived.
    Input,
    /// The test has sent a message.
    Message,
    /// All other threads wait.
    Idle,
}

/// The progress of a thread's current call. It starts empty for each new call.
#[derive(Default)]
pub(crate) struct Progress {
    /// Set as soon as the current call has waited.
    pub deadline: Option<Nanoseconds>,
    /// Whether the deadline is a time of day, which a jump of the wall clock can pass.
    pub follows_wall_clock: bool,
    /// The object for which the current call has waited. It stays open, even if its descriptor is closed.
    pub held: Option<(Descriptor, ObjectId)>,
    /// Number of bytes that the current call transferred before it waited.
    pub transferred: usize,
    /// The descriptor or the child that the current call created before it waited.
    pub created: Option<i32>,
    /// The sync for which the current call waits.
    pub sync: Option<RunningSync>,
}

/// The places in the program's memory that the kernel updates when a thread starts and ends.
pub(crate) struct UserWords {
    /// The place where a new process finds its id.
    pub id_pointer: Pointer<Id>,
    /// The futex that announces the end of the thread.
    pub exit_futex: Pointer<u32>,
    /// The locks that the thread holds; see set_robust_list(2).
    pub robust_list: Pointer<u64>,
}

/// The state with which [`pacing`](crate::linux::pacing) follows one thread.
#[derive(Default)]
pub(crate) struct ThreadPacing {
    /// The time that it has spent in loops since its last call.
    pub spin_time: Nanoseconds,
    /// See [`Kernel::origin`].
    pub origin: Option<[u64; 2]>,
    pub pace: Pace,
    pub timed_loop: TimedLoop,
    pub activity: Activity,
    /// Set while it is [preempted](crate::linux::pacing::stalls).
    pub preempted_until: Option<Nanoseconds>,
}

pub(crate) struct Thread {
    pub id: Id,
    pub process: Id,
    /// Its id in the image from which its process was copied.
    pub former_id: Option<Id>,
    pub name: [u8; 16],
    pub context: Box<Context>,
    pub signals: ThreadSignals,
    pub scheduling: Scheduling,
    /// The call that is made again when the thread wakes.
    pub call: Option<Call>,
    pub wait: Option<Wait>,
    pub progress: Progress,
    /// Orders the threads by the start of their waits.
    pub ticket: u64,
    pub words: UserWords,
    pub cpu_time: Nanoseconds,
    pub pacing: ThreadPacing,
    /// The file whose status its last call has asked for, if a real machine may have it in another state.
    pub doubtful_path: Option<Vec<u8>>,
    pub dealings: Dealings,
    /// Whether the thread belongs to the test, like its client, and not to the service.
    pub is_spared: bool,
    /// Whether a signal has stopped its process.
    pub is_stopped: bool,
}

impl Thread {
    pub(crate) fn new(context: Box<Context>, id: Id, process: Id, name: [u8; 16]) -> Thread {
        Thread {
            id,
            process,
            former_id: None,
            name,
            context,
            signals: ThreadSignals::default(),
            scheduling: Scheduling::DEFAULT,
            call: None,
            wait: None,
            progress: Progress::default(),
            ticket: 0,
            words: UserWords {
                id_pointer: Pointer::NULL,
                exit_futex: Pointer::NULL,
                robust_list: Pointer::NULL,
            },
            cpu_time: 0,
            pacing: ThreadPacing::default(),
            doubtful_path: None,
            dealings: Dealings::default(),
            is_spared: false,
            is_stopped: false,
        }
    }

    pub(crate) const fn has_waited(&self) -> bool {
        self.progress.deadline.is_some()
    }

    /// Ends the current call, and wakes the thread.
    pub(crate) const fn finish_call(&mut self, result: u64) {
        self.context.registers.set_result(result);
        self.call = None;
        self.wait = None;
    }

    /// Lets the thread sleep between two calls.
    pub(crate) const fn sleep_until(&mut self, deadline: Nanoseconds) {
        self.wait = Some(Wait::Time);
        self.progress.deadline = Some(deadline);
    }

    /// Ends a call that fails with `EINTR` after its process was stopped, even without a handler; see signal(7).
    pub(crate) fn interrupt_by_stop(&mut self) {
        let Some(call) = self.call.filter(|_| self.wait.is_some()) else { return };
        let is_interrupted = match call.number {
            arch::SYS_epoll_wait
            | libc::SYS_epoll_pwait
            | libc::SYS_epoll_pwait2
            | libc::SYS_semop
            | libc::SYS_semtimedop
            | libc::SYS_rt_sigtimedwait => true,
            _ if self.progress.sync.is_some() => false,
            // Of the other objects, only sockets have timeouts.
            _ => {
                self.progress.held.is_some()
                    && self.progress.deadline != Some(NEVER)
                    && self.progress.transferred == 0
            }
        };
        if is_interrupted {
            self.finish_call(-libc::EINTR as u64);
        }
    }

    const fn due(&self) -> Nanoseconds {
        match (self.pacing.preempted_until, self.wait, self.progress.deadline) {
            _ if self.is_stopped => NEVER,
            (Some(until), ..) if self.signals.fatal.is_none() => until,
            (_, Some(_), Some(deadline)) => deadline,
            _ => 0,
        }
    }
}

#[derive(Default)]
pub(crate) struct Threads {
    pub all: Vec<Thread>,
    current: usize,
    last_ticket: u64,
    is_deadlocked: bool,
}

impl Threads {
    pub(crate) fn current(&mut self) -> &mut Thread {
        &mut self.all[self.current]
    }

    /// The thread that runs or has run last, unless it has ended.
    pub(crate) fn running(&self) -> Option<&Thread> {
        self.all.get(self.current)
    }

    /// The call of the thread must end with [`Interruption::Gone`].
    pub(crate) fn remove_current(&mut self) -> Thread {
        self.all.remove(self.current)
    }

    pub(crate) fn find(&mut self, id: Id) -> Option<&mut Thread> {
        self.all.iter_mut().find(|thread| thread.id == id)
    }

    pub(crate) fn of(&mut self, process: Id) -> impl Iterator<Item = &mut Thread> {
        self.all.iter_mut().filter(move |thread| thread.process == process)
    }

    /// Lets all threads with this wait repeat their calls. Returns whether there were any.
    pub(crate) fn wake(&mut self, wait: Wait) -> bool {
        let mut has_woken = false;
        for thread in &mut self.all {
            let Some(own) = thread.wait else { continue };
            if own == wait || matches!((own, wait), (Wait::AnyObject, Wait::Object(_))) {
                thread.wait = None;
                has_woken = true;
            }
        }
        has_woken
    }

    /// Moves the deadlines that are times of day, after the wall clock has jumped ahead by `jump`.
    pub(crate) fn follow_wall_clock(&mut self, jump: i64) {
        for thread in self.all.iter_mut().filter(|thread| thread.progress.follows_wall_clock) {
            thread.progress.deadline =
                thread.progress.deadline.map(|deadline| after_jump(deadline, jump));
        }
    }

    pub(crate) fn next_due(&self) -> Nanoseconds {
        self.all.iter().map(Thread::due).min().unwrap_or(NEVER)
    }

    /// Logs a deadlock. It is no verdict, because the test's client could still wake a thread.
    fn report_deadlock(&mut self) {
        let is_stuck = |it: &Thread| matches!(it.wait, Some(Wait::Futex(..))) && it.due() == NEVER;
        let mut own = self.all.iter().filter(|thread| !thread.is_spared).peekable();
        let is_deadlocked = own.peek().is_some() && own.all(is_stuck);
        if is_deadlocked && !self.is_deadlocked {
            let text = "WARN deadlock: each thread waits for another one, without a timeout";
            emit(Output::Log(text.to_owned()));
        }
        self.is_deadlocked = is_deadlocked;
    }
}

impl Kernel {
    pub(crate) fn run_threads(&mut self) {
        while self.ending.is_none() && self.has_calls_left() {
            let mut ready = 0;
            for (index, thread) in self.threads.all.iter().enumerate() {
                if thread.due() <= self.clocks.now {
                    ready += 1;
                    if ready == 1 || self.choices.below(ready) == 0 {
                        self.threads.current = index;
                    }
                }
            }
            if ready == 0 {
                return self.threads.report_deadlock();
            }
            self.begin_turn();
            while self.run_call() && self.ending.is_none() {}
            self.deliver_local_packets();
        }
    }

    fn begin_turn(&mut self) {
        let thread = self.threads.current();
        invariant!(!thread.is_stopped, "a stopped thread runs");
        thread.wait = None;
        self.descriptors.is_spared = thread.is_spared;
        let Thread { id, process, .. } = *thread;
        let id_pointer = std::mem::replace(&mut thread.words.id_pointer, Pointer::NULL);
        self.enter(process);
        invariant!(!self.processes.current().has_ended(), "a thread has outlived its process");
        // Linux ignores an invalid address, too.
        let _ = self.memory.write_optional(id_pointer, id);
    }

    /// Handles the next call of the current thread. Returns whether the thread keeps its turn.
    fn run_call(&mut self) -> bool {
        if let Some(signal) = self.threads.current().signals.fatal {
            self.crash(signal);
            return false;
        }
        let Some(mut call) = self.next_call() else { return false };
        self.show_call(&call);
        if self.enforce_memory_at_call().and_then(|()| self.watch_call(&mut call)).is_none() {
            return false;
        }
        let id = self.threads.current().id;
        self.descriptors.held = self.threads.current().progress.held;
        self.event.costly_calls +=
            u32::from(matches!(call.number, libc::SYS_execve | libc::SYS_exit_group));
        let result = self.dispatch_within_limits(&call);
        self.descriptors.held = None;
        if self.boot.logs_calls {
            self.log_call(id, &call, &result);
        }
        let result = match result {
            Ok(value) => value as i64,
            Err(Interruption::Error(error)) => -i64::from(error),
            Err(Interruption::Restart) if self.restarts_call() => {
                // The thread runs the instruction again after the handler.
                let registers = &mut self.threads.current().context.registers;
                registers.repeat_call();
                registers.result() as i64
            }
            Err(Interruption::Restart) => -i64::from(libc::EINTR),
            Err(Interruption::Unsupported(detail)) => {
                self.report_unsupported(calls::explain_missing(call.number, &detail));
                -i64::from(libc::ENOSYS)
            }
            Err(Interruption::Wait(wait)) => {
                self.hold_awaited_object(&call, wait);
                let thread = self.threads.current();
                invariant!(thread.has_waited(), "a call waits without a deadline");
                thread.wait = Some(wait);
                thread.call = Some(call);
                thread.pacing.pace = Pace::default();
                thread.pacing.activity = Activity::waiting_since(self.clocks.now);
                self.event.calls += 1;
                return false;
            }
            Err(Interruption::Gone) => {
                self.event.calls += 1;
                return false;
            }
        };
        self.threads.current().finish_call(result as u64);
        self.deliver_local_packets();
        let thread = self.threads.current();
        if call.number == libc::SYS_openat && self.boot.has(KernelBehaviour::QuickImports) {
            thread.pacing.pace.note_open();
        }
        let pause = self.pause_for_pace();
        self.count_activity(&call, result, pause.unwrap_or(0));
        self.note_dealings(&call, result);
        let sleeps = self.stalls_after(&call, result) || pause.is_some();
        self.count_call() && !sleeps && self.keeps_turn_after(call.number)
    }

    /// The call that the current thread repeats, or else a new one. Returns `None` if it loses its turn first.
    fn next_call(&mut self) -> Option<Call> {
        let repeated = self.threads.current().call.take();
        repeated.or_else(|| {
            let call = self.run_until_call()?;
            (!self.sleeps_before(&call) && !self.stalls_before(&call)).then_some(call)
        })
    }

    /// close(2): a call that blocks keeps the file of its descriptor open.
    fn hold_awaited_object(&mut self, call: &Call, wait: Wait) {
        let descriptor = Descriptor(call.arguments[0] as i32);
        if let Wait::Object(object) = wait
            && self.threads.current().progress.held.is_none()
            && self.descriptors.find(descriptor) == Ok(object)
        {
            self.descriptors.hold(object);
            self.threads.current().progress.held = Some((descriptor, object));
        }
    }

    /// Frees the objects and robust locks of the running process's threads, before they end together.
    pub(crate) fn release_threads(&mut self) {
        let threads = self.threads.of(self.processes.current().id);
        let held: Vec<_> =
            threads.map(|it| (it.id, it.words.robust_list, it.progress.held.take())).collect();
        for (id, robust_list, held) in held {
            self.release_robust_locks(id, robust_list);
            if let Some((_, object)) = held {
                self.release(object);
            }
        }
    }

    /// Returns `None` if the thread loses its turn before it makes a call.
    fn run_until_call(&mut self) -> Option<Call> {
        if let Some((_, object)) = self.threads.current().progress.held.take() {
            self.release(object);
        }
        invariant!(
            self.threads.current().call.is_none(),
            "a thread leaves a call that has not ended"
        );
        self.threads.current().progress = Progress::default();
        loop {
            self.deliver_signals()?;
            match self.resume_and_charge()? {
                Trap::Call { is_slow } => {
                    let registers = self.threads.current().context.registers;
                    if is_slow {
                        self.shorten_call(&registers);
                    }
                    return Some(Call::new(&registers));
                }
                Trap::ReadCounter => {
                    self.host.warm_starts.note_draw(self.descriptors.current);
                    // The instruction cannot be repeated, so it gives the time at the end of the sleep.
                    let sleep = self.end_round(true);
                    let counter = self.read_counter() + sleep;
                    self.threads.current().context.set_counter(counter);
                    self.pace_reading();
                    if sleep > 0 || self.pause_for_pace().is_some() {
                        self.event.calls += 1;
                        return None;
                    }
                }
                Trap::Fault(fault) => self.handle_fault(fault)?,
                _ => {
                    self.give_up("runs 32-bit code, which is not simulated".to_owned());
                    return None;
                }
            }
            self.count_call().then_some(())?;
        }
    }

    /// Like [`Kernel::resume_thread`]. The time for which a loop is paused counts as CPU time.
    fn resume_and_charge(&mut self) -> Option<Trap> {
        let Thread { id, pacing: ThreadPacing { spin_time, .. }, .. } = *self.threads.current();
        let trap = self.resume_thread();
        let paused =
            self.threads.running().filter(|it| it.id == id && it.pacing.spin_time > spin_time);
        if let Some(thread) = paused {
            self.charge_cpu_time(thread.pacing.spin_time - spin_time);
        }
        trap
    }

    /// Returns whether the current thread may go on.
    fn count_call(&mut self) -> bool {
        self.event.calls += 1;
        self.charge_cpu_time(CALL_TIME);
        self.has_calls_left() && !self.must_yield() && !self.threads.current().is_stopped
    }

    /// Calls that may wake another thread sometimes let it run first.
    fn keeps_turn_after(&mut self, number: i64) -> bool {
        match number {
            libc::SYS_sched_yield => false,
            _ if self.faults.interleaves_calls() => self.choices.below(2) != 0,
            libc::SYS_futex | libc::SYS_write | libc::SYS_writev | libc::SYS_sendto => {
                self.choices.below(8) != 0
            }
            _ => true,
        }
    }

    /// Suspends the current call, which is made again when the thread wakes. Returns `Ok` once `timeout`
    /// has passed since the call first waited. A signal makes it fail with `EINTR`.
    pub(crate) fn wait(&mut self, wait: Wait, timeout: Nanoseconds) -> CallResult {
        match self.wait_despite_signals(wait, timeout) {
            Err(_) if self.has_signal() => fail(libc::EINTR),
            result => result,
        }
    }

    /// Like [`Kernel::wait`], for the calls that `SA_RESTART` restarts if they have no timeout; see signal(7).
    pub(crate) fn wait_restartably(&mut self, wait: Wait, timeout: Nanoseconds) -> CallResult {
        match self.wait(wait, timeout) {
            Err(Interruption::Error(_)) if timeout == NEVER => Err(Interruption::Restart),
            result => result,
        }
    }

    /// Like [`Kernel::wait`], but handlers run only after the call.
    pub(crate) fn wait_despite_signals(&mut self, wait: Wait, timeout: Nanoseconds) -> CallResult {
        self.threads.last_ticket += 1;
        let ticket = self.threads.last_ticket;
        let now = self.clocks.now;
        let thread = self.threads.current();
        thread.ticket = ticket;
        let deadline = *thread.progress.deadline.get_or_insert(now.saturating_add(timeout));
        if deadline <= now { Ok(()) } else { Err(Interruption::Wait(wait)) }
    }

    /// The time until the wait of the current call ends.
    pub(crate) fn time_left(&mut self) -> Nanoseconds {
        self.threads.current().progress.deadline.unwrap_or(0).saturating_sub(self.clocks.now)
    }
}
