//! Starts a program, and follows its processes on a thread of its own until all have ended.
#![expect(clippy::disallowed_methods, reason = "the program runs in real time")]

use super::TracedFolder;
use super::call;
use super::caller::Caller::Traced;
use super::kernel::{self, Register, Thread};
use super::recorder::{Change, Decision};
use libc::c_int;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Error, Read, Result, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How long a child waits for a killed tracer whose socket another waiting child has inherited.
const ATTACH_MAX: Duration = Duration::from_secs(30);
/// Time between two looks at calls that a fault delays. `waitpid` has no timeout.
const DELAY_POLL: Duration = Duration::from_micros(250);

/// A program with all processes that it has started. Dropping this kills them, and waits until their
/// last calls are recorded. Nothing else in this process may wait for them.
pub struct TracedProgram {
    child: Child,
    processes: Shared,
    tracer: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Processes {
    threads: BTreeSet<Thread>,
    is_killed: bool,
    exit_status: Option<ExitStatus>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Processes>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Processes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TracedProgram {
    pub(super) fn start(
        folder: TracedFolder,
        mut command: Command,
        spawn: &dyn Fn(&mut Command) -> Result<Child>,
    ) -> Result<TracedProgram> {
        let (socket, child_socket) = UnixStream::pair()?;
        child_socket.set_read_timeout(Some(ATTACH_MAX))?;
        let filter = call::filter(libc::SECCOMP_RET_TRACE, folder.traps_all);
        kernel::filter_child(&mut command, filter, child_socket, &socket);
        let processes = Shared::default();
        let mut tracer = Tracer {
            folder,
            processes: processes.clone(),
            has_started: false,
            running: BTreeMap::new(),
            waiting: Vec::new(),
        };
        let (sender, attached) = mpsc::channel();
        let tracer =
            std::thread::Builder::new().name("schism-tracer".to_owned()).spawn(move || {
                let result = tracer.attach(&socket);
                let main = result.as_ref().ok().copied();
                // Ignore errors: the child may not have started, and then nobody listens.
                let _ = (socket.shutdown(Shutdown::Both), sender.send(result));
                if let Some(main) = main {
                    tracer.run(main);
                }
            })?;
        let mut child = spawn(&mut command)?;
        if let Err(error) = attached.recv().map_err(Error::other)? {
            child.wait()?;
            return Err(Error::other(format!(
                "cannot trace the program: {error}. Power loss and disk faults need `ptrace`, which is \
                 refused under `strace -f`, in some containers, if `kernel.yama.ptrace_scope` is above 1, \
                 and for a `user` without `CAP_SYS_PTRACE`. Allow it (in Docker: `--cap-add SYS_PTRACE`), or \
                 remove this fault from `survives`"
            )));
        }
        Ok(TracedProgram { child, processes, tracer: Some(tracer) })
    }

    /// The id of the main process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The status of the main process, if it has ended.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        self.processes.lock().exit_status
    }

    /// Kills all processes, including those that have left their parent or their process group.
    pub fn kill(&self) {
        let mut processes = self.processes.lock();
        processes.is_killed = true;
        std::mem::take(&mut processes.threads).into_iter().for_each(Thread::kill);
    }
}

impl Drop for TracedProgram {
    fn drop(&mut self) {
        self.kill();
        // A panic of the recorder poisons its lock, which marks the record as incomplete.
        let _ = self.tracer.take().map(JoinHandle::join);
    }
}

/// Lets one change of the folder run at a time, so that the record has the order of the kernel.
struct Tracer {
    folder: TracedFolder,
    processes: Shared,
    /// Whether the first `exec` has succeeded.
    has_started: bool,
    running: BTreeMap<Thread, RunningCall>,
    /// The threads that are stopped before a call, and since when.
    waiting: Vec<(Thread, Instant)>,
}

struct RunningCall {
    name: &'static str,
    change: Change,
    /// The original count of a write that a fault has shortened.
    count: Option<u64>,
}

impl Tracer {
    fn attach(&self, mut socket: &UnixStream) -> Result<Thread> {
        let mut id = [0; 4];
        socket.read_exact(&mut id)?;
        let main = Thread(i32::from_ne_bytes(id));
        main.attach()?;
        self.processes.lock().threads.insert(main);
        socket.write_all(&[0])?;
        Ok(main)
    }

    fn run(&mut self, main: Thread) {
        while let Ok(event) = kernel::next_event(self.waiting.is_empty() || self.is_busy()) {
            match event {
                Some((thread, status)) if libc::WIFSTOPPED(status) => {
                    let result = self.handle_stop(thread, status);
                    self.check(thread, result);
                }
                Some((thread, status)) => {
                    self.forget(thread);
                    if thread == main {
                        self.processes
                            .lock()
                            .exit_status
                            .get_or_insert(ExitStatus::from_raw(status));
                    }
                }
                None => std::thread::sleep(DELAY_POLL),
            }
            for (thread, since) in std::mem::take(&mut self.waiting) {
                let result = self.begin_call(thread, since);
                self.check(thread, result);
            }
        }
    }

    /// Notes a failed request of `ptrace`, unless the thread was killed.
    fn check(&self, thread: Thread, result: Result<()>) {
        if let Err(error) = result
            && thread.resume(0).is_ok()
        {
            let reason = format!("tracing failed, which needs Linux 5.3 or newer: {error}");
            self.folder.lock().record.note_gap(reason);
        }
    }

    fn is_busy(&self) -> bool {
        self.running.values().any(|call| !call.change.may_block())
    }

    fn handle_stop(&mut self, thread: Thread, status: c_int) -> Result<()> {
        const END_OF_CALL: c_int = libc::SIGTRAP | 0x80;
        match (status >> 16, libc::WSTOPSIG(status)) {
            // The child reports that `exec` failed. `Command::spawn` then waits for it itself.
            (libc::PTRACE_EVENT_SECCOMP, _) if !self.has_started => thread.detach(),
            (libc::PTRACE_EVENT_SECCOMP, _) => {
                self.waiting.push((thread, Instant::now()));
                Ok(())
            }
            (libc::PTRACE_EVENT_EXEC, _) => {
                self.has_started = true;
                // Any thread that calls `exec` replaces the first thread of its process.
                self.forget(thread);
                self.forget(thread.former_id()?);
                self.register(thread);
                thread.resume(0)
            }
            (libc::PTRACE_EVENT_STOP, signal) => {
                // Each new thread begins with this event.
                self.register(thread);
                if signal == libc::SIGTRAP { thread.resume(0) } else { thread.stay_stopped() }
            }
            (0, END_OF_CALL) => self.end_call(thread),
            (0, signal) => thread.resume(signal),
            _ => thread.resume(0),
        }
    }

    fn register(&self, thread: Thread) {
        let mut processes = self.processes.lock();
        if processes.is_killed {
            thread.kill();
        } else {
            processes.threads.insert(thread);
        }
    }

    /// Forgets a thread that has ended, and records as much of its last call as took effect.
    fn forget(&mut self, thread: Thread) {
        self.processes.lock().threads.remove(&thread);
        self.waiting.retain(|(other, _)| *other != thread);
        if let Some(call) = self.running.remove(&thread) {
            self.folder.lock().end_call(Traced(thread), call.name, call.change, None);
        }
    }

    fn begin_call(&mut self, thread: Thread, since: Instant) -> Result<()> {
        if self.is_busy() {
            self.waiting.push((thread, since));
            return Ok(());
        }
        let info = thread.call_info()?;
        let Some((name, call)) = call::decode(info.architecture, info.value, info.arguments) else {
            self.folder.lock().record.note_gap("the program makes 32-bit system calls".to_owned());
            return thread.resume(0);
        };
        let decision = self.folder.lock().begin_call(Traced(thread), call, name, since.elapsed());
        match decision {
            Ok(Decision::Pass) => thread.resume(0),
            Ok(Decision::Wait) => {
                self.waiting.push((thread, since));
                Ok(())
            }
            Ok(Decision::Return(error)) => {
                // The kernel skips a call with this number.
                thread.set_register(Register::Number, -1)?;
                thread.set_register(Register::Result, -i64::from(error))?;
                thread.resume(0)
            }
            Ok(Decision::Follow(change, shorter)) => {
                let count = shorter.map(|_| info.arguments[2]);
                if let Some(shorter) = shorter {
                    thread.set_register(Register::Count, shorter as i64)?;
                }
                thread.run_to_end_of_call()?;
                self.running.insert(thread, RunningCall { name, change, count });
                Ok(())
            }
            Err(error) => {
                // If this fails, the thread was killed before the call, and the record is complete.
                thread.resume(0)?;
                self.folder.lock().record.note_gap(format!("cannot follow `{name}`: {error}"));
                Ok(())
            }
        }
    }

    fn end_call(&mut self, thread: Thread) -> Result<()> {
        let result = thread.call_info()?.value as i64;
        if let Some(RunningCall { name, change, count }) = self.running.remove(&thread) {
            let error = self.folder.lock().end_call(Traced(thread), name, change, Some(result));
            if error != 0 {
                thread.set_register(Register::Result, -i64::from(error))?;
            }
            if let Some(count) = count {
                thread.set_register(Register::Count, count as i64)?;
            }
        }
        thread.resume(0)
    }
}
