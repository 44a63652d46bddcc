//! The directories in `/proc` that describe a process or one of its threads; see proc_pid(5).

use super::machine::{MOUNTS, lines};
use super::{Special, directory, text};
use crate::linux::Kernel;
use crate::linux::calls::address_space::Region;
use crate::linux::calls::descriptors::Descriptor;
use crate::linux::calls::memory::MEMORY_SIZE;
use crate::linux::calls::processes::{Id, Process};
use crate::linux::calls::scheduling::Scheduling;
use crate::linux::calls::system::{CLOCK_TICK, Limit};
use crate::linux::calls::threads::Thread;
use schism_base::kernel_version::KernelBehaviour;
use schism_linux_trap::page_size;
use std::os::unix::ffi::OsStrExt;

const NAMES: &str = "auxv cgroup cmdline comm cwd environ exe fd limits maps mountinfo mounts net oom_score_adj \
                     root smaps stat statm status task timerslack_ns";

/// The name and the unit of each resource of getrlimit(2).
const RESOURCES: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

/// A process, or one of its threads.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    kernel: &'a Kernel,
    process: &'a Process,
    id: Id,
    /// Whether its directory is in `task`, and counts only its own CPU time.
    is_thread: bool,
}

impl<'a> Task<'a> {
    /// The task whose id is the first name of a path, and the rest of the path.
    pub(super) fn find<'p>(kernel: &'a Kernel, path: &'p str) -> Option<(Task<'a>, &'p str)> {
        let (id, rest) = path.split_once('/').unwrap_or((path, ""));
        let id = id.parse().ok()?;
        let thread = kernel.threads.all.iter().find(|thread| thread.id == id);
        let process = kernel.processes.all.get(&thread.map_or(id, |thread| thread.process))?;
        Some((Task { kernel, process, id, is_thread: false }, rest))
    }

    pub(super) fn file(self, name: &str) -> Option<Special> {
        let Task { kernel, process, .. } = self;
        let mut descriptors = kernel.descriptors.list(process.id);
        let regions = || self.regions();
        Some(match name {
            "" => directory(&NAMES.split(' ').collect::<Vec<_>>()),
            "auxv" => Special::Text(process.program.auxiliary_vector.to_vec()),
            "cgroup" => text("0::/"),
            "cmdline" => list_texts(&process.program.arguments),
            "environ" => list_texts(&process.program.environment),
            "comm" => text(self.name()),
            "cwd" => Special::Link(process.directory.as_os_str().as_bytes().into()),
            "exe" => Special::Link(
                process.program.executable.as_ref()?.path.as_os_str().as_bytes().into(),
            ),
            "fd" => {
                Special::Directory(descriptors.map(|(number, _)| number.0.to_string()).collect())
            }
            "limits" => text(list_limits(&process.settings.limits)),
            "maps" => text(lines(regions().map(|it| describe_region(it, self.stack_end())))),
            "mountinfo" => text(list_mounts()),
            "mounts" | "net" => Special::Link(format!("/proc/{name}").into_bytes()),
            "oom_score_adj" => text(0),
            "root" => Special::Link(b"/".into()),
            "smaps" => {
                let is_shared = kernel.space_of(process.id).is_forked
                    && kernel.boot.has(KernelBehaviour::SharedAfterFork);
                text(lines(
                    regions().map(|it| describe_region_with_sizes(it, self.stack_end(), is_shared)),
                ))
            }
            "stat" => text(self.describe_in_one_line()),
            "statm" => {
                let [size, resident] = self.sizes().map(|bytes| bytes / page_size());
                text(format!("{size} {resident} 0 0 0 {resident} 0"))
            }
            "status" => text(self.describe()),
            "timerslack_ns" => text(self.scheduling().timer_slack),
            "task" => Special::Directory(self.threads().map(|it| it.id.to_string()).collect()),
            _ if name.starts_with("task/") => {
                let (task, rest) = Task::find(kernel, name.strip_prefix("task/")?)?;
                Task { is_thread: true, ..task }
                    .file(rest)
                    .filter(|_| task.process.id == process.id)?
            }
            _ => {
                let wanted = Descriptor(name.strip_prefix("fd/")?.parse().ok()?);
                Special::Descriptor(descriptors.find(|(number, _)| *number == wanted)?.1)
            }
        })
    }

    fn threads(self) -> impl Iterator<Item = &'a Thread> {
        self.kernel.threads.all.iter().filter(move |thread| thread.process == self.process.id)
    }

    fn thread(self) -> Option<&'a Thread> {
        self.threads().min_by_key(|thread| thread.id != self.id)
    }

    fn stack_end(self) -> u64 {
        self.kernel.space_of(self.process.id).layout.stack_end()
    }

    fn scheduling(self) -> Scheduling {
        self.thread().map_or(Scheduling::DEFAULT, |thread| thread.scheduling)
    }

    fn regions(self) -> impl Iterator<Item = &'a Region> {
        self.kernel.space_of(self.process.id).regions().filter(move |_| !self.process.has_ended())
    }

    /// The bytes that are mapped, and those that count as resident.
    fn sizes(self) -> [u64; 2] {
        let resident: u64 = self.regions().map(resident_size).sum();
        [self.regions().map(|region| region.pages.size()).sum(), resident.min(MEMORY_SIZE / 2)]
    }

    fn name(self) -> String {
        let first_argument =
            || self.process.program.arguments.first()?.rsplit(|byte| *byte == b'/').next();
        let name = self.thread().map(|thread| &thread.name[..]).or_else(first_argument);
        let name = name.unwrap_or_default().iter().take(15).take_while(|byte| **byte != 0);
        String::from_utf8_lossy(&name.copied().collect::<Vec<_>>()).into_owned()
    }

    fn state(self) -> &'static str {
        match self.thread() {
            None => "Z (zombie)",
            Some(thread) if thread.is_stopped => "T (stopped)",
            Some(thread) if thread.wait.is_some() => "S (sleeping)",
            Some(_) => "R (running)",
        }
    }

    /// proc_pid_stat(5). The comments give the numbers of the fields.
    fn describe_in_one_line(self) -> String {
        let Process { parent, group, session, .. } = self.process;
        let nice = self.scheduling().nice;
        let own_time = self.thread().filter(|_| self.is_thread).map(|thread| thread.cpu_time);
        let started = self.process.times.started_at.unwrap_or(0);
        let [time, children, started] = [
            own_time.unwrap_or(self.process.times.cpu_time),
            self.process.times.children_cpu_time,
            started,
        ]
        .map(|time| time / CLOCK_TICK);
        let [size, resident] = self.sizes();
        [
            // 1 to 13
            format!("{} ({}) {}", self.id, self.name(), &self.state()[..1]),
            format!("{parent} {group} {session} 0 -1 4194304 0 0 0 0"),
            // 14 to 22
            format!("{time} 0 {children} 0 {} {nice}", 20 + nice),
            format!("{} 0 {started}", self.threads().count()),
            // 23 to 38
            format!(
                "{size} {} {} 0 0 {}",
                resident / page_size(),
                u64::MAX,
                self.stack_end() - page_size()
            ),
            format!("0 0 0 0 0 0 0 0 0 {}", libc::SIGCHLD),
            // 39 to 52
            ["0"; 14].join(" "),
        ]
        .join(" ")
    }

    /// proc_pid_status(5).
    fn describe(self) -> String {
        let Process { id, parent, settings, signals, .. } = self.process;
        let [size, resident] = self.sizes().map(|bytes| format!("{:>8} kB", bytes >> 10));
        let locked = self.regions().map(locked_size).sum::<u64>() >> 10;
        let own = &settings.credentials;
        let list =
            |ids: &[u32], separator| Vec::from_iter(ids.iter().map(u32::to_string)).join(separator);
        let [users, groups] = [own.users, own.groups].map(|ids| list(&ids, "\t"));
        let further_groups = list(&own.further_groups, " ");
        let [inheritable, permitted, effective] = [own.inheritable, own.permitted, own.effective];
        let blocked = self.thread().map_or(0, |thread| thread.signals.mask());
        let [ignored, caught] = signals.ignored_and_caught();
        let processors = ["0", "1", "0-1"][self.scheduling().processors as usize - 1];
        format!(
            "Name:\t{}\nUmask:\t{:04o}\nState:\t{}\nTgid:\t{id}\nNgid:\t0\nPid:\t{}\nPPid:\t{parent}\n\
             TracerPid:\t0\nUid:\t{users}\nGid:\t{groups}\n\
             FDSize:\t256\nGroups:\t{further_groups} \nVmPeak:\t{size}\nVmSize:\t{size}\n\
             VmLck:\t{locked:>8} kB\nVmHWM:\t{resident}\n\
             VmRSS:\t{resident}\nRssAnon:\t{resident}\nVmData:\t{resident}\nVmSwap:\t       0 kB\n\
             Threads:\t{}\nSigQ:\t0/65536\nSigPnd:\t{none:016x}\nShdPnd:\t{none:016x}\n\
             SigBlk:\t{blocked:016x}\nSigIgn:\t{ignored:016x}\nSigCgt:\t{caught:016x}\n\
             CapInh:\t{inheritable:016x}\nCapPrm:\t{permitted:016x}\nCapEff:\t{effective:016x}\nSeccomp:\t0\n\
             Cpus_allowed:\t{:x}\nCpus_allowed_list:\t{processors}\nMems_allowed:\t1\n\
             Mems_allowed_list:\t0\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0",
            self.name(),
            settings.umask,
            self.state(),
            self.id,
            self.threads().count(),
            self.scheduling().processors,
            none = 0,
        )
    }
}

/// The real size differs between runs. So all private data counts, as for the faults of memory.
const fn resident_size(region: &Region) -> u64 {
    let is_data = !region.is_shared && region.protection & libc::PROT_WRITE != 0;
    if is_data { region.pages.size() } else { 0 }
}

const fn locked_size(region: &Region) -> u64 {
    if region.is_locked { region.pages.size() } else { 0 }
}

/// A file in which a zero follows each text.
fn list_texts(texts: &[Vec<u8>]) -> Special {
    Special::Text(texts.iter().flat_map(|it| it.iter().chain(&[0])).copied().collect())
}

/// A line of proc_pid_maps(5).
fn describe_region(region: &Region, stack_end: u64) -> String {
    let letter = |flag, letter| if region.protection & flag == 0 { '-' } else { letter };
    let (inode, name, offset) = match &region.source {
        Some(source) => (source.number + 2, source.path.display().to_string(), region.offset),
        None if region.pages.end() == stack_end => (0, "[stack]".to_owned(), 0),
        None => (0, String::new(), 0),
    };
    format!(
        "{:08x}-{:08x} {}{}{}{} {offset:08x} 00:00 {inode} {name}",
        region.pages.start(),
        region.pages.end(),
        letter(libc::PROT_READ, 'r'),
        letter(libc::PROT_WRITE, 'w'),
        letter(libc::PROT_EXEC, 'x'),
        if region.is_shared { 's' } else { 'p' },
    )
}

/// An entry of proc_pid_smaps(5). `is_shared` says whether its private data counts as shared, as right after a fork.
fn describe_region_with_sizes(region: &Region, stack_end: u64, is_shared: bool) -> String {
    let [size, resident] = [region.pages.size(), resident_size(region)].map(|bytes| bytes >> 10);
    let (shared, private) = if is_shared { (resident, 0) } else { (0, resident) };
    let locked = if region.is_locked { format!("\nLocked: {size} kB") } else { String::new() };
    format!(
        "{}\nSize: {size} kB\nRss: {resident} kB\nPss: {resident} kB\nShared_Dirty: {shared} kB\n\
         Private_Dirty: {private} kB\nAnonHugePages: 0 kB\nSwap: 0 kB{locked}",
        describe_region(region, stack_end)
    )
}

/// proc_pid_limits(5).
fn list_limits(limits: &[Limit]) -> String {
    let row = |name: &str, soft: &str, hard: &str, unit: &str| {
        format!("{name:<25} {soft:<20} {hard:<20} {unit:<10}")
    };
    let show = |value| match value {
        libc::RLIM_INFINITY => "unlimited".to_owned(),
        _ => value.to_string(),
    };
    let rows = RESOURCES.iter().zip(limits).map(|((name, unit), limit)| {
        row(&format!("Max {name}"), &show(limit.soft), &show(limit.hard), unit)
    });
    lines([row("Limit", "Soft Limit", "Hard Limit", "Units")].into_iter().chain(rows))
}

/// proc_pid_mountinfo(5). The first file system is its own parent.
fn list_mounts() -> String {
    lines((1..).zip(MOUNTS).map(|(id, (source, place, kind))| {
        format!("{id} 1 0:{id} / {place} rw,relatime - {kind} {source} rw")
    }))
}
