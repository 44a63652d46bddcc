//! Uses up the resources of a running program: its limits are lowered to a given size, or until the present
//! use is a given percentage of them.

use super::super::process_tree::descendants;
use crate::Task;
use crate::platform::{self, Limit};
use schism_core::fault::{HostFault, MemoryLimit};
use schism_target_file::disturbances::Resource;
use std::collections::BTreeSet;
use std::fs::{read_dir, read_to_string};
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A lowered limit of all descendants of a supervisor.
pub(super) struct LoweredLimit {
    pub(super) resource: Resource,
    root: u32,
    /// The soft limits that the processes had before, the main process first.
    before: Vec<(u32, Option<u64>)>,
}

impl LoweredLimit {
    /// Lowers the limit so that the present use is this percentage of it. It never rises.
    ///
    /// # Errors
    /// The program has ended, or may not be changed.
    pub(super) fn new(resource: Resource, root: u32, percent: u64) -> Result<LoweredLimit> {
        LoweredLimit::with(resource, root, |process| {
            limit_in_use(resource, process, percent.max(1))
        })
    }

    /// Lowers the limit of each process to the value that `limit_of` returns for it.
    pub(super) fn with(
        resource: Resource,
        root: u32,
        limit_of: impl Fn(u32) -> Result<u64>,
    ) -> Result<LoweredLimit> {
        let mut lowered = LoweredLimit { resource, root, before: Vec::new() };
        let lower = |process: u32| -> Result<Option<u64>> {
            let (before, _) = read_limit(resource, process)?;
            let limit = limit_of(process)?;
            set_limit(resource, process, Some(limit.min(before.unwrap_or(u64::MAX))))?;
            Ok(before)
        };
        for process in descendants(root) {
            match lower(process) {
                Ok(before) => lowered.before.push((process, before)),
                // It has ended meanwhile.
                Err(_) if status_number(process, "VmData:").is_none() => {}
                Err(error) => return Err(error),
            }
        }
        if lowered.before.is_empty() {
            return Err(Error::other("the program has ended"));
        }
        Ok(lowered)
    }
}

impl Drop for LoweredLimit {
    fn drop(&mut self) {
        // Processes that were started in the meantime have inherited the limit.
        let inherited = self.before.first().map(|(_, limit)| *limit);
        for process in descendants(self.root) {
            let own = self.before.iter().find(|(known, _)| *known == process);
            if let Some(limit) = own.map(|(_, limit)| *limit).or(inherited) {
                // Ignore errors: the process may have ended.
                let _ = set_limit(self.resource, process, limit);
            }
        }
    }
}

/// The faults of a program's memory, which together set one limit for each process. Dropping this ends them.
pub(super) struct MemoryFaults {
    /// Lowers the limits further during a leak.
    leak: Option<Task>,
    original: LoweredLimit,
    /// The limit of each process in `original`.
    limits: Vec<MemoryLimit>,
    since: Instant,
}

/// Time between two changes of the limit during a leak.
const LEAK_INTERVAL: Duration = Duration::from_millis(20);

impl MemoryFaults {
    pub(super) fn new(root: u32) -> Result<MemoryFaults> {
        let original = LoweredLimit::with(Resource::Memory, root, |_| Ok(u64::MAX))?;
        let limits = vec![MemoryLimit::default(); original.before.len()];
        Ok(MemoryFaults { leak: None, original, limits, since: Instant::now() })
    }

    /// Begins a fault, or ends it if the argument is 0. Returns whether any fault is left.
    pub(super) fn change(&mut self, fault: HostFault, argument: u64) -> bool {
        let (since, before) = (self.since, self.original.before.clone());
        for (limit, (process, _)) in self.limits.iter_mut().zip(&before) {
            limit.change(fault, argument, memory_in_use(*process), since.elapsed());
        }
        let limits = self.limits.clone();
        let apply = move || {
            for (limit, (process, before)) in limits.iter().zip(&before) {
                // Linux ignores a limit of 0.
                let bytes = limit.bytes(since.elapsed()).map(|bytes| bytes.max(1));
                // Ignore errors: the process may have ended.
                let _ =
                    set_limit(Resource::Memory, *process, bytes.into_iter().chain(*before).min());
            }
        };
        apply();
        let leaks = if fault == HostFault::MemoryLeak { argument > 0 } else { self.leak.is_some() };
        self.leak = leaks.then(|| {
            Task::spawn(async move {
                loop {
                    sleep(LEAK_INTERVAL).await;
                    apply();
                }
            })
        });
        self.limits.iter().any(|limit| *limit != MemoryLimit::default())
    }
}

fn memory_in_use(process: u32) -> u64 {
    status_number(process, "VmData:").unwrap_or(0).saturating_mul(1024)
}

/// The kernel's name for a limit, and that in `/proc/PID/limits`. CPU time is limited otherwise.
const fn kernel_limit(resource: Resource) -> (Limit, &'static str) {
    match resource {
        Resource::Memory | Resource::Cpu => (Limit::Data, "Max data size"),
        Resource::OpenFiles => (Limit::OpenFiles, "Max open files"),
        Resource::Processes => (Limit::Processes, "Max processes"),
    }
}

/// The soft and the hard limit of a process. Reading them with `prlimit` would also set them.
fn read_limit(resource: Resource, process: u32) -> Result<(Option<u64>, Option<u64>)> {
    let text = read_to_string(format!("/proc/{process}/limits"))?;
    let name = kernel_limit(resource).1;
    let values = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut values = values.split_whitespace().map(|value| value.parse::<u64>().ok());
    Ok((values.next().flatten(), values.next().flatten()))
}

/// Changes the soft limit only: a program that does not belong to root can't raise the other one again.
fn set_limit(resource: Resource, process: u32, limit: Option<u64>) -> Result<()> {
    let (_, hard) = read_limit(resource, process)?;
    platform::set_limit(process, kernel_limit(resource).0, limit, hard)
}

/// The limit of which this percentage is in use now.
fn limit_in_use(resource: Resource, process: u32, percent: u64) -> Result<u64> {
    let whole = |used: u64| used.saturating_mul(100) / percent;
    match resource {
        Resource::Memory | Resource::Cpu => Ok(whole(memory_in_use(process))),
        Resource::OpenFiles => {
            let files = read_dir(format!("/proc/{process}/fd"))?.flatten();
            let numbers = files.filter_map(|file| file.file_name().to_str()?.parse::<u64>().ok());
            let numbers: BTreeSet<u64> = numbers.collect();
            let used = numbers.len() as u64;
            // The kernel limits the number that a new file gets, and gives it the lowest free one.
            let mut free = (0..).filter(|number| !numbers.contains(number));
            Ok(free.nth((whole(used) - used) as usize).unwrap_or(u64::MAX))
        }
        Resource::Processes => {
            // All threads of the user count.
            let user = status_number(process, "Uid:");
            if user == Some(0) {
                return Err(Error::other("the number of root's processes is not limited"));
            }
            let processes = read_dir("/proc")?.flatten();
            let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
            let own = ids.filter(|id| status_number(*id, "Uid:") == user);
            Ok(whole(own.filter_map(|id| status_number(id, "Threads:")).sum()))
        }
    }
}

/// The first number after a word in `/proc/PID/status`.
fn status_number(process: u32, name: &str) -> Option<u64> {
    let text = read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::processes::process_tree::ProcessTree;
    use std::io::{BufRead, BufReader, Write};
    use std::process::{Command, Stdio};

    #[test]
    fn the_limits_of_a_program_are_lowered_and_restored() {
        let mut shell = Command::new("sh");
        let script = "while read -r _; do ulimit -S -d; ulimit -S -n; done";
        shell.args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let (tree, mut shell) = ProcessTree::spawn(shell).expect("there is a shell");
        let mut input = shell.stdin.take().expect("it is a pipe");
        let mut output = BufReader::new(shell.stdout.take().expect("it is a pipe")).lines();
        let mut limits = || {
            writeln!(input, "go on").expect("the shell reads");
            [0, 1].map(|_| output.next().expect("it answers").expect("it is text"))
        };
        let before = limits();
        let lower = |resource| LoweredLimit::new(resource, tree.supervisor(), 90).expect("it runs");
        let lowered = [Resource::Memory, Resource::OpenFiles].map(lower);
        let [memory, files] = limits().map(|limit| limit.parse::<u64>().expect("it is a number"));
        // A shell has less than 10 MB and few open files.
        assert!((1..10_000).contains(&memory), "{memory}");
        assert!((3..100).contains(&files), "{files}");
        drop(lowered);
        assert_eq!(limits(), before);
    }
}
