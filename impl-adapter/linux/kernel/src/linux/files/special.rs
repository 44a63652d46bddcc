//! The files that the kernel makes up: `/dev`, `/proc`, `/sys`, and those that describe the user. The real
//! ones would differ between machines and between runs.

mod machine;
mod process;
mod sockets;

use super::content::Position;
use super::paths::as_path;
use crate::linux::calls::assertions::LIBRARY_PATH;
use crate::linux::calls::descriptors::{Body, ObjectId};
use crate::linux::calls::io::Device;

use crate::linux::calls::processes::Id;
use crate::linux::host::warm_starts::{HOOK_FOLDER, HOOKS};
use crate::linux::{CallResult, Kernel, report_hidden};
use process::Task;
use std::fmt::Display;
use std::os::unix::fs::FileExt;

/// The folders in which the kernel makes up all files.
const FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The files that runtimes look for and that many real machines lack, too, with all that is below them.
/// A name may have one `*`, and `#` stands for a number.
const OFTEN_MISSING: &[&str] = &[
    "/dev/hugepages",
    "/dev/log",
    "/proc/#/coredump_filter",
    "/proc/#/ctty",
    "/proc/sys/crypto",
    "/proc/xen",
    "/sys/class/dmi",
    "/sys/devices/system/cpu/*/cpufreq",
    "/sys/devices/system/cpu/*/microcode",
    "/sys/devices/system/cpu/*/tsc_freq_khz",
    "/sys/devices/system/node/node*",
    "/sys/devices/virtual/dmi",
    // The root of the control groups has no limits, and version 1 is not mounted.
    "/sys/fs/cgroup/*.current",
    "/sys/fs/cgroup/*.high",
    "/sys/fs/cgroup/*.low",
    "/sys/fs/cgroup/*.max",
    "/sys/fs/cgroup/*.weight",
    "/sys/fs/cgroup/cpu",
    "/sys/fs/cgroup/cpu,cpuacct",
    "/sys/fs/cgroup/cpuset",
    "/sys/fs/cgroup/cpuset.cpus",
    "/sys/fs/cgroup/memory",
    "/sys/fs/selinux",
    "/sys/hypervisor",
    "/sys/kernel/mm/hugepages",
];

pub(super) enum Special {
    Missing,
    /// A file that can only be read.
    Text(Vec<u8>),
    /// Holds the names of its entries.
    Directory(Vec<String>),
    Link(Vec<u8>),
    Device(Device),
    /// A link in `/proc/self/fd`.
    Descriptor(ObjectId),
}

fn directory(names: &[&str]) -> Special {
    Special::Directory(names.iter().map(|name| (*name).to_owned()).collect())
}

/// A file with these lines. It gets a last line break unless it is empty.
fn text(lines: impl Display) -> Special {
    let mut text = lines.to_string();
    text.extend((!text.is_empty()).then_some('\n'));
    Special::Text(text.into_bytes())
}

/// The rest of a path that is in a folder. It is empty, or begins with a slash.
fn below<'a>(path: &'a str, folder: &str) -> Option<&'a str> {
    super::paths::below(path.as_bytes(), folder.as_bytes()).map(|_| &path[folder.len()..])
}

/// Whether a real machine is likely to have a file that the kernel lacks. The path ends with the first
/// name that is missing.
fn is_hidden(path: &[u8]) -> bool {
    let path = String::from_utf8_lossy(path);
    let is_number = |name: &str| name.parse::<u32>().is_ok();
    let fits = |(pattern, name): (&str, &str)| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name.ends_with(end),
        None => name == pattern || (pattern == "#" && is_number(name)),
    };
    let is_listed = |pattern: &&str| {
        pattern.split('/').count() == path.split('/').count()
            && pattern.split('/').zip(path.split('/')).all(fits)
    };
    // The number is that of a process, a thread or a descriptor that does not exist.
    let is_gone = path.starts_with("/proc/") && path.rsplit('/').next().is_some_and(is_number);
    !is_gone && !OFTEN_MISSING.iter().any(is_listed)
}

fn device(name: &str) -> Special {
    match name {
        "" => directory(&[
            "fd", "full", "null", "random", "shm", "stderr", "stdin", "stdout", "urandom", "zero",
        ]),
        "/null" => Special::Device(Device::Null),
        "/zero" => Special::Device(Device::Zero),
        "/full" => Special::Device(Device::Full),
        "/random" | "/urandom" => Special::Device(Device::Random),
        "/fd" => Special::Link(b"/proc/self/fd".into()),
        "/stdin" => Special::Link(b"/proc/self/fd/0".into()),
        "/stdout" => Special::Link(b"/proc/self/fd/1".into()),
        "/stderr" | "/console" | "/tty" => Special::Link(b"/proc/self/fd/2".into()),
        _ => Special::Missing,
    }
}

impl Kernel {
    /// Returns `None` if the real machine has the file. The path is canonical.
    pub(super) fn special_file(&self, path: &[u8]) -> Option<Special> {
        let node = self.boot.node;
        Some(match &*String::from_utf8_lossy(path) {
            "/etc/passwd" => text(self.files.accounts.users()),
            "/etc/group" => text(self.files.accounts.groups()),
            "/etc/nsswitch.conf" => text("passwd: files\ngroup: files\nhosts: files dns"),
            "/etc/hostname" => text(self.host_name()),
            "/etc/machine-id" => text(format!("{node:02x}").repeat(16)),
            // Resolvers wait for a slow name server as long as they can, and ask it only once.
            "/etc/resolv.conf" => text(format!(
                "nameserver {}\noptions timeout:30 attempts:1",
                self.resolver_address()
            )),
            "/etc/hosts" => text(self.hosts_file()),
            "/.dockerenv" if self.has_engine() => text(""),
            crate::STOP_FAULTS_PROGRAM => text(""),
            LIBRARY_PATH => Special::Text(self.boot.sdk_library.clone()?),
            HOOK_FOLDER => directory(&HOOKS.map(|(name, _)| name)),
            path if path.starts_with(HOOK_FOLDER) => {
                let name = below(path, HOOK_FOLDER)?.strip_prefix('/')?;
                match name {
                    "delay" => {
                        text(self.processes.all.get(&self.descriptors.current)?.start_mode.delay)
                    }
                    _ => Special::Text(HOOKS.iter().find(|hook| hook.0 == name)?.1.into()),
                }
            }
            "/etc/host.conf" | "/etc/gai.conf" => text(""),
            // It cannot be opened, since no process has a controlling terminal.
            "/dev/tty" => Special::Device(Device::Null),
            path => match FOLDERS.iter().find_map(|it| Some((*it, below(path, it)?)))? {
                ("/dev", name) => device(name),
                _ => self.kernel_file(path).unwrap_or(Special::Missing),
            },
        })
    }

    /// The link, if the path is that of a descriptor in `/proc`.
    pub(super) fn descriptor_link(&self, path: &[u8]) -> Option<Special> {
        let is_link = path.starts_with(b"/proc/") && super::paths::parent(path).ends_with(b"/fd");
        is_link.then(|| self.special_file(path))?
    }

    /// A file in `/proc` or `/sys`.
    fn kernel_file(&self, path: &str) -> Option<Special> {
        let own = self.descriptors.current;
        let link = |target: String| Some(Special::Link(target.into_bytes()));
        match path {
            "/proc" => {
                let Special::Directory(mut names) = machine::find(self, path)? else { return None };
                names.extend(self.processes.all.keys().map(ToString::to_string));
                names.extend(["self", "thread-self"].map(str::to_owned));
                Some(Special::Directory(names))
            }
            "/proc/self" => link(own.to_string()),
            "/proc/thread-self" => link(format!("{own}/task/{}", self.threads.running()?.id)),
            _ => match path.strip_prefix("/proc/").and_then(|rest| Task::find(self, rest)) {
                Some((task, name)) => task.file(name),
                None => machine::find(self, path),
            },
        }
    }

    /// Gives an open file in `/proc` its present content, if a read begins at its start.
    pub(crate) fn refresh_special(&self, id: ObjectId, position: Position) -> CallResult {
        if let Body::File(file) = &self.descriptors[id].body
            && file.is_special
            && file.path.starts_with(b"/proc/")
            && file.offset(position)? == 0
            && let Some(Special::Text(text)) = self.special_file(&file.path)
        {
            file.file.set_len(text.len() as u64)?;
            file.file.write_all_at(&text, 0)?;
        }
        Ok(())
    }

    /// Reports that a program has asked for a file which the kernel lacks. `missing` is the canonical
    /// path up to the first name that does not exist.
    pub(super) fn report_if_hidden(&self, missing: &[u8], wanted: &[u8]) {
        if !missing.starts_with(b"/dev/shm")
            && matches!(self.special_file(missing), Some(Special::Missing))
            && is_hidden(missing)
        {
            let path = if wanted.starts_with(b"/") { wanted } else { missing };
            report_hidden(format!("the file `{}`", as_path(path).display()));
        }
    }

    /// The process whose directory in `/proc` an object is.
    pub(crate) fn process_of_directory(&self, id: ObjectId) -> Option<Id> {
        str::from_utf8(self.describe_object(id).strip_prefix(b"/proc/")?).ok()?.parse().ok()
    }

    /// The target of the object's links in `/proc`.
    pub(super) fn describe_object(&self, id: ObjectId) -> Vec<u8> {
        let text = match &self.descriptors[id].body {
            Body::File(file) => return file.path.clone(),
            Body::Pipe(end) => format!("pipe:[{}]", end.number() + 2),
            Body::Socket(_) | Body::Unix(_) => format!("socket:[{id}]"),
            Body::Console(_) => "/dev/console".to_owned(),
            Body::Device(Device::Null) => "/dev/null".to_owned(),
            Body::Device(Device::Zero) => "/dev/zero".to_owned(),
            Body::Device(Device::Full) => "/dev/full".to_owned(),
            Body::Device(Device::Random) => "/dev/urandom".to_owned(),
            Body::Device(Device::Assertions) => crate::ASSERTION_FILE.to_owned(),
            Body::Device(Device::Facts) => crate::FACT_FILE.to_owned(),
            Body::Counter { .. } => "anon_inode:[eventfd]".to_owned(),
            Body::Timer(_) => "anon_inode:[timerfd]".to_owned(),
            Body::Signals(_) => "anon_inode:[signalfd]".to_owned(),
            Body::Watcher(_) => "anon_inode:inotify".to_owned(),
            Body::Process(_) => "anon_inode:[pidfd]".to_owned(),
            Body::Epoll(_) | Body::Closed => "anon_inode:[eventpoll]".to_owned(),
        };
        text.into_bytes()
    }
}
