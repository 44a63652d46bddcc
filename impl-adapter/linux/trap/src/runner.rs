//! The process of a kernel. It is a copy of the running executable, in which a constructor takes over
//! before `main` and before the constructors of the application.

use crate::arch::assembly::run_on_stack;
use crate::arch::context;
use crate::memory::{DATA_AREAS, HAS_DATA_AREAS};
use crate::template::{FOLDER_VARIABLE, Reply, TEMPLATE_NAME};
use crate::{
    Host, Memory, OneThread, PROGRAM_AREA, allocator, arch, call_linux, check, code_buffer,
    descriptors, filter_calls, guest, host, page_size, sharing,
};
use libc::{c_char, c_int};
use std::ffi::CStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::marker::PhantomData;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::os::fd::{AsRawFd, FromRawFd};
use std::path::Path;

const KERNEL_STACK_SIZE: u64 = 1 << 20;
const SIGNAL_STACK_SIZE: usize = 1 << 16;

pub(crate) type Arguments = *const *const c_char;
pub(crate) type Constructor = unsafe extern "C" fn(c_int, Arguments, Arguments);

// This priority comes after the standard library's and before those that programs may use.
#[used]
#[unsafe(link_section = ".init_array.00100")]
static CONSTRUCTOR: Constructor = take_over;

/// An address in the executable. The distance of a function from it is equal in all processes.
pub(crate) fn anchor() -> u64 {
    std::hint::black_box(&raw const CONSTRUCTOR) as u64
}

/// The distance of a function from the [`anchor`], or `None` if the function is in another file, whose
/// distance differs between processes.
pub(crate) fn offset_of_function(function: *const ()) -> Option<i32> {
    unsafe extern "C" {
        /// The linker defines it as the first byte of the file. The code lies between it and the anchor.
        static __ehdr_start: u8;
    }
    let is_in_file = (&raw const __ehdr_start as u64..anchor()).contains(&(function as u64));
    i32::try_from(function as i64 - anchor() as i64).ok().filter(|_| is_in_file)
}

/// Lets a write to a closed pipe fail with `EPIPE`.
pub(crate) fn ignore_broken_pipes() -> io::Result<()> {
    // SAFETY: no handler runs for this signal.
    match unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) } {
        libc::SIG_ERR => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Returns at once unless this process is a template, or the program of a node.
unsafe extern "C" fn take_over(count: c_int, arguments: Arguments, environment: Arguments) {
    // SAFETY: glibc passes the arguments of `main`.
    let argument = |index| unsafe { CStr::from_ptr(*arguments.add(index)) }.to_str().unwrap_or("");
    if count == 1 && argument(0) == guest::PROGRAM_NAME {
        // SAFETY: this is the constructor, with its arguments.
        unsafe { guest::run(count, arguments, environment) }
    }
    if count == 2
        && argument(0) == TEMPLATE_NAME
        && let Ok(offset) = argument(1).parse::<i32>()
    {
        let mut signal_stack = MaybeUninit::<[u8; SIGNAL_STACK_SIZE]>::uninit();
        // SAFETY: this function never returns, so the array lives on. `Template::spawn` has passed the
        // offset of a kernel. The kernel's stack is new, and the rest of this one becomes the private stack.
        // No earlier constructor allocates through Rust.
        unsafe {
            allocator::switch_to_libc();
            let stack = prepare(signal_stack.as_mut_ptr().cast())
                .unwrap_or_else(|reason| Runner(PhantomData).refuse(&reason));
            run_on_stack(stack, anchor().wrapping_add_signed(offset.into()))
        }
    }
}

pub(crate) unsafe extern "C" fn run_kernel(kernel: u64) -> ! {
    std::panic::set_hook(Box::new(|info| host::abort(&format!("the simulated kernel {info}\n"))));
    // SAFETY: this is the address of the function that `Template::spawn` got.
    unsafe { std::mem::transmute::<u64, fn(Runner)>(kernel)(Runner(PhantomData)) };
    host::abort("")
}

/// Returns the top of a stack for the kernel.
///
/// # Safety
/// Nothing may own a descriptor yet, and the signal stack must stay valid.
unsafe fn prepare(signal_stack: *mut u8) -> Result<u64, String> {
    let map = |address: u64, size: u64, protection: c_int, flags: c_int| {
        let flags = flags | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: the flags never replace a mapping.
        unsafe { call_linux(libc::SYS_mmap, &[address, size, protection as u64, flags as u64, !0]) }
    };
    // This comes before the first allocation, since some allocators ask for low addresses.
    let size = PROGRAM_AREA.end - PROGRAM_AREA.start;
    map(PROGRAM_AREA.start, size, libc::PROT_NONE, libc::MAP_FIXED_NOREPLACE).map_err(|_| {
        "it needs a position-independent executable without sanitizers, addresses of 47 bits, and no limit on virtual memory"
    })?;
    let has_data_areas = DATA_AREAS.iter().all(|area| {
        map(area.start, area.end - area.start, libc::PROT_NONE, libc::MAP_FIXED_NOREPLACE).is_ok()
    });
    HAS_DATA_AREAS.store(has_data_areas, std::sync::atomic::Ordering::Relaxed);
    // An overflow must hit a guard page. It is readable, since `sharing` opens all reserved pages.
    let guard = map(0, page_size() + KERNEL_STACK_SIZE, libc::PROT_READ, 0).and_then(|guard| {
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        // SAFETY: the pages are new.
        unsafe {
            call_linux(libc::SYS_mprotect, &[guard + page_size(), KERNEL_STACK_SIZE, access])
        }?;
        Ok(guard)
    });
    let stack = guard.map_err(|_| "there is no memory")? + page_size() + KERNEL_STACK_SIZE;
    arch::check_processor()?;
    // SAFETY: the caller vouches for the descriptors and the stack. The process has not forked yet.
    unsafe {
        configure_process(signal_stack)
            .map_err(|error| format!("Linux has refused a setting of the process: {error}"))?;
        host::begin_machine().map_err(|_| arch::MISSING_TRAP)?;
    }
    arch::hide_processor();
    code_buffer::map();
    // A second guard: even a mistake in the kernel opens no socket, and starts no real program or thread.
    let calls = [
        libc::SYS_socket,
        libc::SYS_execve,
        libc::SYS_execveat,
        libc::SYS_io_uring_setup,
        libc::SYS_clone,
        libc::SYS_clone3,
    ];
    filter_calls(&calls, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32)
        .map_err(|_| "Linux has refused a seccomp filter")?;
    Ok(stack)
}

/// # Safety
/// As for [`prepare`]. The processor must have passed [`arch::check_processor`].
unsafe fn configure_process(signal_stack: *mut u8) -> io::Result<()> {
    // SAFETY: the caller vouches for the descriptors and the stack. The other calls only change settings.
    unsafe {
        descriptors::close_all_except(&[])?;
        check(libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }))?;
        let mut files = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        check(libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut files))?;
        files.rlim_cur = files.rlim_max;
        check(libc::setrlimit(libc::RLIMIT_NOFILE, &raw const files))?;
        libc::umask(0);
        check(libc::prctl(libc::PR_SET_NAME, c"schism-kernel".as_ptr()))?;
        ignore_broken_pipes()?;
        // Each huge page would be cleared or copied for each life of a node.
        check(libc::prctl(libc::PR_SET_THP_DISABLE, 1_u64, 0_u64, 0_u64, 0_u64))?;
        context::install_handlers(signal_stack, SIGNAL_STACK_SIZE)?;
        arch::trap_counter()?;
    }
    drop_privileges()
}

/// Lets files behave for root as for other users, except that root can still read all of them.
fn drop_privileges() -> io::Result<()> {
    const VERSION: u32 = 0x2008_0522;
    const READ_SEARCH: u32 = 1 << 2;
    let header = [VERSION, 0];
    // The effective, permitted and inheritable sets, in two halves.
    let sets = [READ_SEARCH, READ_SEARCH, 0, 0, 0, 0];
    // SAFETY: both arrays have the layouts of capset(2).
    match unsafe { call_linux(libc::SYS_capset, &[header.as_ptr() as u64, sets.as_ptr() as u64]) } {
        // The call is refused for users without the capability.
        Ok(_) | Err(libc::EPERM | libc::EACCES) => Ok(()),
        Err(error) => Err(io::Error::from_raw_os_error(error)),
    }
}

/// The access of a kernel to its own processes. No other process has a value of this type.
#[derive(Clone, Copy)]
pub struct Runner(OneThread);

impl Runner {
    /// The memory of the program in the running host.
    pub const fn memory(self) -> Memory {
        Memory(PhantomData)
    }

    /// The host that runs the kernel now.
    pub fn host(self) -> Host {
        Host::running()
    }

    /// Moves the kernel to another host. If that was killed, the machine ends.
    pub fn enter(self, host: Host) {
        host.enter(self);
    }

    /// Makes a host with a copy of the program's memory. The kernel stays where it is.
    pub fn fork(self) -> io::Result<Host> {
        Host::fork(self).map_err(io::Error::from_raw_os_error)
    }

    pub(crate) fn share_kernel(self) {
        if !sharing::is_shared() {
            // After an error, a part of the memory is private, so no later attempt may succeed.
            sharing::share_kernel(self).unwrap_or_else(|error| {
                host::abort(&format!("the simulated kernel cannot share its memory: {error}\n"))
            });
        }
    }

    /// Kills a host that does not run. Returns whether it did: the first host of a machine must stay,
    /// since its id names the process group. [`ProcessGroup::reap`](crate::ProcessGroup::reap) must follow.
    pub fn kill(self, host: Host) -> bool {
        let group = host::own_group();
        let may_end =
            host != Host::running() && host.0 != group && host::is_in_group(host.0, group);
        // SAFETY: the process belongs to this machine, and waits for its turn.
        may_end && unsafe { libc::kill(host.0, libc::SIGKILL) } == 0
    }

    /// The number of [ticks](crate::Trap::Tick) in all hosts, including those that have hit the kernel.
    pub fn ticks(self) -> u64 {
        crate::traps::TICKS.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// The pipes from and to the test.
    pub fn pipes(self) -> (impl Read, impl Write) {
        // SAFETY: a runner starts with the pipes at these descriptors, and nothing closes them.
        let open = |descriptor| Pipe(ManuallyDrop::new(unsafe { File::from_raw_fd(descriptor) }));
        (open(0), open(1))
    }

    /// Ends a template. [`Template::fork`](crate::Template::fork) fails with this reason.
    pub fn refuse(self, reason: &str) -> ! {
        let message = [&[0; size_of::<Reply>()], reason.as_bytes()].concat();
        // Ignore errors: the test may have ended.
        let _ = self.pipes().1.write_all(&message);
        // SAFETY: nothing is left to clean up.
        unsafe { libc::_exit(0) }
    }

    /// Copies this process for each [`Template::fork`](crate::Template::fork), and returns in each copy,
    /// which has pipes of its own. If the test is killed, the template waits for the end of its machines,
    /// and passes its folder to `remove`.
    pub fn serve_forks(self, remove: fn(&Path)) {
        if sharing::is_shared() {
            self.refuse("the constructor of a library starts a process");
        }
        // Each host of each machine keeps the writing end open.
        let (mut reader, writer) =
            io::pipe().unwrap_or_else(|error| self.refuse(&error.to_string()));
        // SAFETY: the call only changes a setting. From now on, the pipes show the end of the test.
        check(unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, 0_u64) })
            .unwrap_or_else(|error| self.refuse(&error.to_string()));
        let Err(error) = self.fork_repeatedly() else { return std::mem::forget(writer) };
        if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe) {
            drop(writer);
            if let (Ok(_), Some(folder)) =
                (reader.read(&mut [0]), std::env::var_os(FOLDER_VARIABLE))
            {
                remove(Path::new(&folder));
            }
        }
        self.refuse(&error.to_string())
    }

    fn fork_repeatedly(self) -> io::Result<()> {
        let (mut requests, mut replies) = self.pipes();
        requests.read_exact(&mut [0])?;
        loop {
            let (input, to_machine) = io::pipe()?;
            let (from_machine, output) = io::pipe()?;
            // The copy becomes a child of the test, which can then wait for it.
            let flags = (libc::CLONE_PARENT | libc::SIGCHLD) as u64;
            // SAFETY: this is a fork of a process with one thread, whose memory is private.
            let id = unsafe { call_linux(libc::SYS_clone, &[flags]) };
            let id = id.map_err(io::Error::from_raw_os_error)?;
            if id == 0 {
                // SAFETY: `pipes` does not own these descriptors, and the copy has inherited the handlers.
                return unsafe {
                    check(libc::dup2(output.as_raw_fd(), 1))?;
                    check(libc::dup2(input.as_raw_fd(), 0))?;
                    host::begin_machine().map_err(io::Error::from_raw_os_error)
                };
            }
            drop((input, output));
            let reply: Reply = [id as c_int, from_machine.as_raw_fd(), to_machine.as_raw_fd()];
            replies.write_all(crate::bytes_of(&reply))?;
            // The test opens the pipes before its next request.
            requests.read_exact(&mut [0])?;
        }
    }
}

struct Pipe(ManuallyDrop<File>);

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
