//! Starts and ends the processes of machines. Each machine is forked from a template, so the work that
//! all of them have in common is done once.

use crate::runner::offset_of_function;
use crate::{Runner, check, host};
use libc::{c_int, pid_t};
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};

/// The first argument by which a template recognises itself.
pub(crate) const TEMPLATE_NAME: &str = "schism-kernel";
/// The environment variable with the folder of a template.
pub(crate) const FOLDER_VARIABLE: &str = "SCHISM_FOLDER";

/// The id of a new machine, and the template's descriptors of the pipes from and to it. After an error,
/// the id is 0 and a message follows.
pub(crate) type Reply = [c_int; 3];

/// Decides whether this thread waits for the processor when another one wakes it; see `SCHED_BATCH` in sched(7). Each
/// side of a hand-over blocks right after it, so preemption would only add switches. Returns whether the policy has
/// changed. Other policies than these two stay.
pub fn set_patient(is_patient: bool) -> bool {
    let policies = [libc::SCHED_OTHER, libc::SCHED_BATCH];
    let [old, new] = [!is_patient, is_patient].map(|it| policies[usize::from(it)]);
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: Linux only reads the parameters.
    unsafe {
        libc::sched_getscheduler(0) == old
            && libc::sched_setscheduler(0, new, &raw const parameters) == 0
    }
}

/// Ignores `SIGINT` in this process during `action`, as system(3) does while its child has the terminal.
pub fn ignoring_interrupts<T>(action: impl FnOnce() -> T) -> T {
    // SAFETY: zeros are a valid value.
    let mut old: libc::sigaction = unsafe { std::mem::zeroed() };
    let ignore = libc::sigaction { sa_sigaction: libc::SIG_IGN, ..old };
    // SAFETY: both pointers are valid, and no handler is installed.
    unsafe { libc::sigaction(libc::SIGINT, &raw const ignore, &raw mut old) };
    let result = action();
    // SAFETY: the process has had this handler before.
    unsafe { libc::sigaction(libc::SIGINT, &raw const old, std::ptr::null_mut()) };
    result
}

/// A process from which machines are forked. They are killed when the thread ends that spawned it.
pub struct Template {
    child: Child,
    requests: PipeWriter,
    replies: PipeReader,
}

impl Template {
    /// Calls `kernel` in a fresh copy of this executable. It must call [`Runner::serve_forks`].
    /// `folder` holds the files of its machines. The programs that it runs [are trusted](crate#trust).
    pub fn spawn(kernel: fn(Runner), folder: &Path) -> io::Result<Template> {
        let (input, requests) = io::pipe()?;
        let (replies, output) = io::pipe()?;
        let offset = offset_of_function(kernel as *const ())
            .ok_or_else(|| io::Error::other("the kernel must be in the executable"))?;
        let mut command = Command::new("/proc/self/exe");
        command.arg0(TEMPLATE_NAME).arg(offset.to_string());
        command.stdin(input).stdout(output).process_group(0).env_clear();
        command.envs(std::env::vars_os().filter(|(name, _)| name == "LD_LIBRARY_PATH"));
        command.env(FOLDER_VARIABLE, folder);
        // Linux would write to the shared thread-local storage from each host.
        command.env("GLIBC_TUNABLES", "glibc.pthread.rseq=0").env("LD_BIND_NOW", "1");
        // SAFETY: the closure only makes system calls.
        unsafe {
            command.pre_exec(|| {
                set_patient(true);
                // This keeps the kernel away from the addresses of sanitizers. Containers may forbid it.
                libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong);
                // With a larger limit, Linux may put libraries at the program's addresses.
                let mut stack = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
                check(libc::getrlimit(libc::RLIMIT_STACK, &raw mut stack))?;
                stack.rlim_cur = stack.rlim_cur.min(8 << 20);
                check(libc::setrlimit(libc::RLIMIT_STACK, &raw const stack))?;
                check(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as u64))
            });
        }
        Ok(Template { child: command.spawn()?, requests, replies })
    }

    /// Starts a machine. Also returns the pipes from and to its [`Runner::pipes`].
    pub fn fork(&mut self) -> io::Result<(ProcessGroup, File, File)> {
        match self.requests.write_all(&[0]) {
            // A template that has ended has left its reason in the other pipe.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
            result => result?,
        }
        let mut reply = [[0; size_of::<c_int>()]; 3];
        self.replies.read_exact(reply.as_flattened_mut())?;
        let [id @ 1..=pid_t::MAX, from, to]: Reply = reply.map(c_int::from_ne_bytes) else {
            return Err(io::Error::other(io::read_to_string(&self.replies)?));
        };
        // SAFETY: the call fails unless the id belongs to a child. That makes the same call, but perhaps
        // only later.
        check(unsafe { libc::setpgid(id, id) })?;
        let group = ProcessGroup(id);
        let path = |descriptor| format!("/proc/{}/fd/{descriptor}", self.child.id());
        Ok((group, File::open(path(from))?, File::options().write(true).open(path(to))?))
    }
}

impl Drop for Template {
    fn drop(&mut self) {
        // These fail only if the application has waited for the child itself, so that nothing is left to do.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The hosts of one machine, which are all children of this process. Dropping it kills them.
pub struct ProcessGroup(pid_t);

impl ProcessGroup {
    /// Waits for a host that its kernel has killed. Does nothing for a process of another group.
    pub fn reap(&self, host: i32) {
        if host != self.0 && host::is_in_group(host, self.0) {
            wait_for(host);
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // SAFETY: the id belongs to the first host until it has been waited for.
        let result = check(unsafe { libc::kill(-self.0, libc::SIGKILL) });
        // After an error, either no host is left, or a wait would never end.
        while result.is_ok() && wait_for(-self.0) {}
    }
}

/// Returns whether a child was left that waitpid(2) selects by this number.
fn wait_for(children: pid_t) -> bool {
    // SAFETY: the status is optional.
    while unsafe { libc::waitpid(children, std::ptr::null_mut(), 0) } < 0 {
        if io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
            return false;
        }
    }
    true
}
