//! Puts a supervisor between this process and a program, so that no process of the program can escape.
//!
//! The supervisor is a child subreaper (see prctl(2)): a process whose parent ends becomes its child. So all
//! processes of the program stay its descendants, whatever they do, and that needs no privileges. It is a
//! copy of this process that never calls `exec`, so it may only make system calls: another thread may have
//! held any lock when the copy was made.

use super::SUPERVISOR_NAME;
use libc::{c_int, c_uint, pid_t};
use std::fs::File;
use std::io::{Error, Result};
use std::ops::Range;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::null_mut;

/// Time between two attempts to kill the processes that are left, in milliseconds.
const KILL_POLL_MS: c_int = 10;

/// Makes the command start a supervisor, which starts the program in a new process group. The supervisor
/// ends with the last process of the program.
///
/// Returns a file that never blocks, with reports of two numbers each: a process, and its status of
/// `waitpid`. The first report only names the main process. The second comes when that ends, and one follows
/// for each later end of a child. When the file is closed, for whatever reason, the supervisor kills all
/// processes.
pub(crate) fn supervise(command: &mut Command) -> Result<File> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let arguments = argument_memory().unwrap_or_default();
    // Ctrl-C in a terminal goes to the whole process group of the command.
    command.process_group(0);
    let split = move || split(theirs.as_raw_fd(), &arguments);
    // SAFETY: the closure only makes system calls. It neither allocates nor takes a lock.
    unsafe { command.pre_exec(split) };
    Ok(OwnedFd::from(ours).into())
}

/// The addresses of the command line of this process: fields 48 and 49 in proc_pid_stat(5).
fn argument_memory() -> Option<Range<usize>> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(45);
    Some(fields.next()?.parse().ok()?..fields.next()?.parse().ok()?)
}

fn check(result: c_int) -> Result<c_int> {
    if result < 0 { Err(Error::last_os_error()) } else { Ok(result) }
}

/// Turns the calling process into the supervisor. Returns in its child, which goes on to run the program.
fn split(socket: c_int, arguments: &Range<usize>) -> Result<()> {
    // SAFETY: zeros are a valid set of signals, and each pointer leads to a live one. This process has one
    // thread, so `fork` finds no lock taken that it needs.
    unsafe {
        let mut all: libc::sigset_t = std::mem::zeroed();
        let mut before: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        check(libc::sigprocmask(libc::SIG_SETMASK, &raw const all, &raw mut before))?;
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        check(libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1_usize))?;
        let main = check(libc::fork())?;
        if main != 0 {
            report(socket, main, 0);
            rename(arguments);
            release_files(socket);
            reap_children(socket, main);
        }
        check(libc::setpgid(0, 0))?;
        check(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as usize))?;
        check(libc::sigprocmask(libc::SIG_SETMASK, &raw const before, null_mut())).map(drop)
    }
}

/// Sends a report, unless hundreds are unread.
fn report(socket: c_int, process: pid_t, status: c_int) {
    let numbers = [process, status];
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: the pointer and the size are those of `numbers`.
    unsafe { libc::send(socket, numbers.as_ptr().cast(), size_of_val(&numbers), flags) };
}

fn rename(arguments: &Range<usize>) {
    let name = SUPERVISOR_NAME.to_bytes();
    // SAFETY: the name ends with a zero. The kernel has put the command line on the writable stack of this
    // process, and nothing here reads it again.
    unsafe {
        libc::prctl(libc::PR_SET_NAME, SUPERVISOR_NAME.as_ptr());
        if arguments.start != 0 && arguments.len() > name.len() {
            let start = std::ptr::with_exposed_provenance_mut::<u8>(arguments.start);
            start.write_bytes(0, arguments.len());
            start.copy_from_nonoverlapping(name.as_ptr(), name.len());
        }
    }
}

/// Closes all files but one. Otherwise the pipes and connections of other programs would stay open.
fn release_files(kept: c_int) {
    /// Some containers allow a billion files.
    const FILES_MAX: libc::c_long = 1 << 20;
    // SAFETY: this process never uses the descriptors again, and the path ends with a zero.
    unsafe {
        libc::chdir(c"/".as_ptr());
        let close = |first: c_int, last: c_int| {
            libc::syscall(libc::SYS_close_range, first as c_uint, last as c_uint, 0 as c_uint) == 0
        };
        // `close_range` needs Linux 5.9.
        if !(close(0, kept - 1) && close(kept + 1, c_int::MAX)) {
            let files = libc::sysconf(libc::_SC_OPEN_MAX).clamp(1 << 10, FILES_MAX) as c_int;
            for file in (0..files).filter(|file| *file != kept) {
                libc::close(file);
            }
        }
    }
}

/// Waits for children until none is left, and kills them once the other end of the socket is closed.
fn reap_children(socket: c_int, main: pid_t) -> ! {
    let mut has_main = true;
    let mut is_abandoned = false;
    // SAFETY: zeros are valid values of these types, and each pointer leads to a live value of the size
    // that is passed with it.
    unsafe {
        let mut signals: libc::sigset_t = std::mem::zeroed();
        libc::sigaddset(&raw mut signals, libc::SIGCHLD);
        let signals = libc::signalfd(-1, &raw const signals, libc::SFD_NONBLOCK);
        loop {
            let mut status = 0;
            let child = libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::__WALL);
            if child < 0 {
                libc::_exit(0);
            }
            if child > 0 {
                has_main &= child != main;
                if !has_main {
                    report(socket, child, status);
                }
                continue;
            }
            if is_abandoned {
                if has_main {
                    libc::kill(-main, libc::SIGKILL);
                }
                kill_children();
            }
            // `poll` ignores negative descriptors.
            let files = [signals, if is_abandoned { -1 } else { socket }];
            let mut files = files.map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 });
            let timeout = if is_abandoned || signals < 0 { KILL_POLL_MS } else { -1 };
            libc::poll(files.as_mut_ptr(), 2, timeout);
            is_abandoned |= files[1].revents != 0;
            let mut signal: libc::signalfd_siginfo = std::mem::zeroed();
            libc::read(signals, (&raw mut signal).cast(), size_of_val(&signal));
        }
    }
}

/// Kills the first few hundred children. Their own children then take their place.
fn kill_children() {
    let mut list = [0_u8; 4_096];
    // SAFETY: the path ends with a zero, and the pointer and the size are those of `list`.
    unsafe {
        let file = libc::open(c"/proc/thread-self/children".as_ptr(), libc::O_RDONLY);
        libc::read(file, list.as_mut_ptr().cast(), list.len());
        libc::close(file);
    }
    let words = list.split(|byte| *byte == b' ');
    for child in words.filter_map(|word| str::from_utf8(word).ok()?.parse::<pid_t>().ok()) {
        // SAFETY: zeros are a valid value, and the pointer leads to it.
        unsafe {
            let mut state: libc::siginfo_t = std::mem::zeroed();
            let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT | libc::__WALL;
            // The last number may be cut off. `waitid` fails unless it is that of a child.
            if libc::waitid(libc::P_PID, child as libc::id_t, &raw mut state, flags) == 0 {
                libc::kill(child, libc::SIGKILL);
            }
        }
    }
}
