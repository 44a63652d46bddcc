//! Safe wrappers of `ptrace`, `seccomp` and other calls. All unsafe code of this crate is here.

use libc::{c_int, c_long, iovec, pid_t, sock_filter};
use std::fs::{File, Metadata};
use std::io::{Error, ErrorKind, Result};
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;

fn check(result: c_long) -> Result<usize> {
    usize::try_from(result).map_err(|_| Error::last_os_error())
}

/// The size of a page of memory in bytes.
pub(super) fn page_size() -> u64 {
    // SAFETY: the function only reads the auxiliary vector.
    unsafe { libc::getauxval(libc::AT_PAGESZ) }
}

/// The next part of a file that is no hole, from an offset on.
pub(super) fn next_data(file: &File, offset: u64) -> Result<Option<Range<u64>>> {
    // SAFETY: the call takes no pointer.
    let seek =
        |offset: usize, to| check(unsafe { libc::lseek(file.as_raw_fd(), offset as i64, to) });
    match seek(offset as usize, libc::SEEK_DATA) {
        Ok(start) => Ok(Some(start as u64..seek(start, libc::SEEK_HOLE)? as u64)),
        Err(error) if error.raw_os_error() == Some(libc::ENXIO) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Locks an open file or directory, unless another process has. The lock ends with the descriptor.
pub(crate) fn try_lock(file: &File) -> bool {
    // SAFETY: the call takes no pointer.
    unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) == 0 }
}

/// The attributes of a descriptor of this process, which need not be valid.
pub(super) fn own_metadata(fd: c_int) -> Option<Metadata> {
    // SAFETY: the descriptor is only inspected and never closed. The kernel refuses an invalid one.
    let file = (fd >= 0).then(|| ManuallyDrop::new(unsafe { File::from_raw_fd(fd) }))?;
    file.metadata().ok()
}

/// The position and the flags of a descriptor of this process. With `O_PATH`, the position is 0.
pub(super) fn own_descriptor_state(fd: c_int) -> Result<(u64, c_int)> {
    // SAFETY: the calls take no pointer, and change nothing.
    let (position, flags) =
        unsafe { (libc::lseek(fd, 0, libc::SEEK_CUR), libc::fcntl(fd, libc::F_GETFL)) };
    Ok((position.max(0) as u64, check(flags.into())? as c_int))
}

/// Whether a file is on tmpfs, which never uses an inode again.
pub(super) fn is_on_tmpfs(file: &File) -> bool {
    // SAFETY: zeros are a valid value, and `data` is valid for writing.
    unsafe {
        let mut data: libc::statfs = std::mem::zeroed();
        libc::fstatfs(file.as_raw_fd(), &raw mut data) == 0
            && i128::from(data.f_type) == i128::from(libc::TMPFS_MAGIC)
    }
}

/// Whether the file system of a file has at least this size, and lets programs be written and run.
pub(crate) fn can_hold_programs(file: &File, bytes: u128) -> bool {
    // SAFETY: zeros are a valid value, and `data` is valid for writing.
    unsafe {
        let mut data: libc::statvfs = std::mem::zeroed();
        libc::fstatvfs(file.as_raw_fd(), &raw mut data) == 0
            && data.f_flag & (libc::ST_NOEXEC | libc::ST_RDONLY) == 0
            && u128::from(data.f_blocks) * u128::from(data.f_frsize) >= bytes
    }
}

/// The id of the calling thread.
pub(super) fn own_thread() -> Thread {
    // SAFETY: the call takes no argument.
    Thread(unsafe { libc::gettid() })
}

/// Makes the child install the filter, send its id to `socket`, and wait for a byte before `exec`.
/// Trapped calls fail as long as there is no tracer, so the tracer must attach in between.
///
/// The child closes its copy of the tracer's end, so that it notices if the tracer's process is killed.
pub(super) fn filter_child(
    command: &mut Command,
    filter: Vec<sock_filter>,
    socket: UnixStream,
    tracer_end: &UnixStream,
) {
    let tracer_end = tracer_end.as_raw_fd();
    let prepare = move || {
        let program =
            libc::sock_fprog { len: filter.len() as u16, filter: filter.as_ptr().cast_mut() };
        let (fd, mut id) = (socket.as_raw_fd(), std::process::id().to_ne_bytes());
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: each pointer leads to a live value of the size that is passed with it. The tracer keeps its
        // end open until the child has sent its id, and the child never uses its copy.
        unsafe {
            libc::close(tracer_end);
            check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64).into())?;
            check(libc::syscall(libc::SYS_seccomp, mode, 0, &raw const program))?;
            libc::send(fd, id.as_ptr().cast(), id.len(), libc::MSG_NOSIGNAL);
            loop {
                match check(libc::recv(fd, id.as_mut_ptr().cast(), 1, 0) as c_long) {
                    Ok(1) => return Ok(()),
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    _ => libc::_exit(1),
                }
            }
        }
    };
    // SAFETY: the closure only makes system calls. It neither allocates nor takes a lock.
    unsafe { command.pre_exec(prepare) };
}

/// The next event of a thread that the calling thread traces, as a status of `waitpid`. Children of
/// other threads are left alone. Fails if no thread is traced any more.
pub(super) fn next_event(waits: bool) -> Result<Option<(Thread, c_int)>> {
    let flags = libc::__WALL | libc::__WNOTHREAD | if waits { 0 } else { libc::WNOHANG };
    let mut status = 0;
    // SAFETY: `status` is valid for writing.
    match check(unsafe { libc::waitpid(-1, &raw mut status, flags) }.into()) {
        Ok(0) => Ok(None),
        Ok(id) => Ok(Some((Thread(id as pid_t), status))),
        Err(error) if error.kind() == ErrorKind::Interrupted => Ok(None),
        Err(error) => Err(error),
    }
}

/// A thread of a traced program. Requests fail with `ESRCH` as soon as it is killed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Thread(pub pid_t);

/// `struct ptrace_syscall_info`.
#[repr(C)]
#[derive(Default)]
pub(super) struct CallInfo {
    _kind: u32,
    pub architecture: u32,
    _pointers: [u64; 2],
    /// The number of the call at its entry, and its result at its exit.
    pub value: u64,
    pub arguments: [u64; 6],
}

/// A register, by its role in a system call.
#[derive(Clone, Copy)]
pub(super) enum Register {
    Number,
    /// The third argument, which is the number of bytes or vectors of a write.
    Count,
    Result,
}

impl Thread {
    /// Makes a request whose data is a number, not an address in this process.
    fn control(self, request: c_long, data: c_int) -> Result<()> {
        // SAFETY: the callers below pass only requests that access no memory.
        check(unsafe { libc::syscall(libc::SYS_ptrace, request, self.0, 0_u64, data as u64) })
            .map(drop)
    }

    /// Traces this process and all that it starts. They are killed if the calling thread ends.
    pub(super) fn attach(self) -> Result<()> {
        let children =
            libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK;
        let calls =
            libc::PTRACE_O_TRACESECCOMP | libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACEEXEC;
        self.control(libc::PTRACE_SEIZE.into(), children | calls | libc::PTRACE_O_EXITKILL)
    }

    pub(super) fn detach(self) -> Result<()> {
        self.control(libc::PTRACE_DETACH.into(), 0)
    }

    /// Lets the thread go on, with this signal unless it is 0.
    pub(super) fn resume(self, signal: c_int) -> Result<()> {
        self.control(libc::PTRACE_CONT.into(), signal)
    }

    pub(super) fn run_to_end_of_call(self) -> Result<()> {
        self.control(libc::PTRACE_SYSCALL.into(), 0)
    }

    /// Leaves the thread stopped until it gets `SIGCONT`.
    pub(super) fn stay_stopped(self) -> Result<()> {
        self.control(libc::PTRACE_LISTEN.into(), 0)
    }

    /// Kills the process of this thread.
    pub(super) fn kill(self) {
        // SAFETY: the call takes no pointer.
        unsafe { libc::syscall(libc::SYS_tkill, self.0, libc::SIGKILL) };
    }

    /// The id that the thread had before the `exec` at which it has stopped.
    pub(super) fn former_id(self) -> Result<Thread> {
        let mut id = 0_u64;
        // SAFETY: the kernel writes one `unsigned long`.
        check(unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, self.0, 0_u64, &raw mut id) })?;
        Ok(Thread(id as pid_t))
    }

    pub(super) fn call_info(self) -> Result<CallInfo> {
        const GET_SYSCALL_INFO: c_long = 0x420e;
        let (mut info, size) = (CallInfo::default(), size_of::<CallInfo>());
        // SAFETY: the kernel writes at most `size` bytes, and all bit patterns are valid.
        check(unsafe {
            libc::syscall(libc::SYS_ptrace, GET_SYSCALL_INFO, self.0, size, &raw mut info)
        })?;
        Ok(info)
    }

    pub(super) fn set_register(self, register: Register, value: i64) -> Result<()> {
        const NT_PRSTATUS: usize = 1;
        const NT_ARM_SYSTEM_CALL: usize = 0x404;
        // Indexes in `struct user_regs_struct`: orig_rax, rdx and rax, or x2 and x0.
        let (set, index) = match (cfg!(target_arch = "x86_64"), register) {
            (true, Register::Number) => (NT_PRSTATUS, 15),
            (true, Register::Count) => (NT_PRSTATUS, 12),
            (true, Register::Result) => (NT_PRSTATUS, 10),
            (false, Register::Number) => (NT_ARM_SYSTEM_CALL, 0),
            (false, Register::Count) => (NT_PRSTATUS, 2),
            (false, Register::Result) => (NT_PRSTATUS, 0),
        };
        let mut words = [0_i64; 34];
        let (iov_len, start) = (size_of_val(&words), words.as_mut_ptr());
        let mut buffer = iovec { iov_base: start.cast(), iov_len };
        // SAFETY: `buffer` describes `words`, the kernel only shortens it, and `index` is within `words`.
        unsafe {
            check(libc::ptrace(libc::PTRACE_GETREGSET, self.0, set, &raw mut buffer))?;
            start.add(index).write(value);
            check(libc::ptrace(libc::PTRACE_SETREGSET, self.0, set, &raw mut buffer)).map(drop)
        }
    }

    /// Reads memory of the thread up to the first unmapped page, and returns the number of bytes.
    pub(super) fn read_memory(self, address: u64, bytes: &mut [u8]) -> Result<usize> {
        let local = iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        let remote = iovec { iov_base: address as *mut _, iov_len: bytes.len() };
        // SAFETY: `local` describes `bytes`. The kernel checks the other address.
        let count =
            unsafe { libc::process_vm_readv(self.0, &raw const local, 1, &raw const remote, 1, 0) };
        match check(count as c_long) {
            Err(error) if error.raw_os_error() == Some(libc::EFAULT) => Ok(0),
            result => result,
        }
    }
}
