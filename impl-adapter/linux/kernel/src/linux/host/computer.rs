//! Keeps the limits of the real computer from a verdict, and enforces the memory of the simulated machine.

mod cgroup;

use crate::linux::{Kernel, emit};
use crate::{Ending, Output};
use rustix::process::{Resource, getrlimit};
use schism_linux_trap::{Errno, page_size};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The folder of the real computer that holds the files of all machines.
static PLACE: OnceLock<PathBuf> = OnceLock::new();
/// The number of calls between two looks at the memory, as long as less than half of it is in use.
const CALLS_PER_LOOK: u32 = 4096;
/// A large machine gives up if the real computer has less memory left, and less than one part in [`PARTS`].
const RESERVE: u64 = 512 << 20;
/// A machine is large if it has one part in this many of its own memory or of the real one, and at least these bytes.
const PARTS: u64 = 8;
const LARGE_SIZE_MIN: u64 = 64 << 20;

#[derive(Default)]
pub(crate) struct MemoryWatch {
    calls: u32,
    /// Whether each call looks at the memory, so that the same one finds it full in each run.
    is_tight: bool,
}

/// `folder` is the real one of this machine.
pub(crate) fn note_folder(folder: &Path) {
    PLACE.get_or_init(|| folder.ancestors().nth(2).unwrap_or(folder).to_owned());
}

/// Leaves the run without a verdict if a real call has failed at a limit that the simulated machine does not have.
pub(crate) fn note_real_error(error: Errno) -> Errno {
    let what = match error {
        libc::ENOSPC | libc::EDQUOT => {
            let place = PLACE.get().map_or(Path::new("/dev/shm"), |place| place).display();
            format!("space for its files than this computer has left in `{place}`")
        }
        libc::EMFILE | libc::ENFILE => {
            let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
            format!("open files than this computer allows: raise `ulimit -Hn`, which is {limit}")
        }
        libc::ENOMEM => "memory or mappings than this computer allows (`vm.max_map_count`)".into(),
        _ => return error,
    };
    emit(Output::Unsupported(format!("needs more {what}")));
    error
}

/// The bytes of private data that a real process has touched; see proc_pid_statm(5).
fn touched_memory(process: i32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/statm")).unwrap_or_default();
    let mut pages = text.split(' ').skip(1).map(|number| number.parse::<u64>().unwrap_or(0));
    let resident = pages.next().unwrap_or(0);
    resident.saturating_sub(pages.next().unwrap_or(0)) * page_size()
}

/// The bytes in a line of proc_meminfo(5).
fn read_meminfo(name: &str) -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? << 10)
}

/// The memory of the computer, and the cgroups of this process that have less.
fn limits() -> &'static (u64, Vec<cgroup::Limit>) {
    static LIMITS: OnceLock<(u64, Vec<cgroup::Limit>)> = OnceLock::new();
    LIMITS.get_or_init(|| {
        let size = read_meminfo("MemTotal:").unwrap_or(u64::MAX);
        let [groups, mounts] = ["/proc/self/cgroup", "/proc/self/mountinfo"].map(cgroup::read);
        let mut limits = cgroup::find_limits(&groups, &mounts);
        limits.retain(|limit| limit.bytes < size);
        (size, limits)
    })
}

/// The bytes of memory that this process may use at most.
pub(crate) fn memory_size() -> u64 {
    let (size, limits) = limits();
    limits.iter().map(|limit| limit.bytes).fold(*size, u64::min)
}

/// The bytes that the computer and each cgroup of this process have left.
pub(crate) fn available_memory() -> Option<u64> {
    limits()
        .1
        .iter()
        .filter_map(cgroup::Limit::available)
        .chain(read_meminfo("MemAvailable:"))
        .min()
}

impl Kernel {
    /// Notes the cause if the real computer had no room for a page of a mapped file.
    pub(crate) fn explain_bus_error(&self) {
        if rustix::fs::statvfs(&self.boot.folder).is_ok_and(|disk| disk.f_bavail == 0) {
            note_real_error(libc::ENOSPC);
        }
    }

    /// Like [`Kernel::enforce_memory`], but it looks only from time to time.
    pub(crate) fn enforce_memory_at_call(&mut self) -> Option<()> {
        let watch = &mut self.host.memory_watch;
        watch.calls = (watch.calls + 1) % CALLS_PER_LOOK;
        if watch.calls == 0 || watch.is_tight { self.enforce_memory() } else { Some(()) }
    }

    /// Kills the running process if it has used up the memory, as Linux would. It then returns `None`.
    pub(crate) fn enforce_memory(&mut self) -> Option<()> {
        let limit = self.boot.limits.memory;
        let hosts = self.hosts();
        let is_large = |size: u64| {
            size > limit / PARTS || size > LARGE_SIZE_MIN && size > memory_size() / PARTS
        };
        let mapped = hosts.iter().map(|(_, space)| space.data_size()).sum::<u64>();
        if !is_large(mapped) {
            self.host.memory_watch.is_tight = false;
            return Some(());
        }
        let used: Vec<u64> = hosts.iter().map(|(host, _)| touched_memory(host.id())).collect();
        let (own, all) = (used.last().copied().unwrap_or(0), used.iter().sum::<u64>());
        self.host.memory_watch.is_tight = all > limit / 2;
        let size = format!("the machine has {} MiB", limit >> 20);
        if own > limit {
            let name = self.threads.current().name;
            let name = String::from_utf8_lossy(&name).replace('\0', "");
            emit(Output::Log(format!("ERROR out of memory: {size}, so `{name}` is killed")));
            self.report_lost_process(Ending::Signal(libc::SIGKILL));
            self.end_process(Ending::Signal(libc::SIGKILL));
        } else if all - own > limit / PARTS && all > limit {
            // Pages that processes share since a fork count more than once, so this is no verdict.
            self.give_up(format!("may be out of memory: {size}, and its processes have more"));
        } else if is_large(all)
            && available_memory().is_some_and(|left| left < RESERVE.min(memory_size() / PARTS))
        {
            self.give_up(format!("uses {} MiB, and this computer is out of memory", all >> 20));
        } else {
            return Some(());
        }
        emit(Output::Exhaustion);
        None
    }
}
