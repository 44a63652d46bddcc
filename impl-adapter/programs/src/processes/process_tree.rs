//! All processes that one command has started, directly or not. They are the descendants of a supervisor,
//! also after they have detached or their parents have ended.

use crate::platform::{self, Signal};
use std::collections::{BTreeSet, VecDeque};
use std::fs::{File, read_dir, read_to_string};
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long processes may take to end.
const END_MAX: Duration = Duration::from_secs(10);
/// Time between two looks at a process that is about to end.
const EXIT_POLL: Duration = Duration::from_millis(1);

/// The processes of a command. Dropping this kills them, and so does any end of this process.
pub(super) struct ProcessTree {
    supervisor: u32,
    main: u32,
    main_status: Option<ExitStatus>,
    reports: File,
    exits: VecDeque<Exit>,
}

/// The end of the main process, or after that of another child of the supervisor.
#[derive(Clone, Copy)]
pub(super) struct Exit {
    pub process: u32,
    pub status: ExitStatus,
}

impl ProcessTree {
    /// Starts a command by calling `spawn`, which returns the id of the new process and a result for the
    /// caller. Nothing else may wait for that process.
    pub(super) fn start<T>(
        mut command: Command,
        spawn: impl FnOnce(Command) -> Result<(u32, T)>,
    ) -> Result<(ProcessTree, T)> {
        let mut reports = platform::supervise(&mut command)?;
        let (supervisor, spawned) = spawn(command)?;
        let main = read_report(&mut reports).ok_or(ErrorKind::UnexpectedEof)?.process;
        let exits = VecDeque::new();
        Ok((ProcessTree { supervisor, main, main_status: None, reports, exits }, spawned))
    }

    /// Starts a command, and returns the child for the sake of its pipes.
    pub(super) fn spawn(command: Command) -> Result<(ProcessTree, std::process::Child)> {
        ProcessTree::start(command, |mut command| command.spawn().map(|child| (child.id(), child)))
    }

    /// The process whose [`descendants`] these are. It is none of them.
    pub(super) fn supervisor(&self) -> u32 {
        self.supervisor
    }

    /// The process that ran the command.
    pub(super) fn main(&self) -> u32 {
        self.main
    }

    /// How the main process has ended; `None` while it runs.
    pub(super) fn main_status(&mut self) -> Option<ExitStatus> {
        while let Some(exit) = read_report(&mut self.reports) {
            self.main_status.get_or_insert(exit.status);
            self.exits.push_back(exit);
        }
        self.main_status
    }

    /// Waits until the main process has ended.
    pub(super) async fn wait_for_main(&mut self) -> Result<ExitStatus> {
        let began = Instant::now();
        loop {
            let is_empty = self.is_empty();
            match self.main_status() {
                Some(status) => return Ok(status),
                None if is_empty => return Err(killed_supervisor()),
                None => sleep((began.elapsed() / 16).clamp(EXIT_POLL, 50 * EXIT_POLL)).await,
            }
        }
    }

    /// The oldest exit that this has not returned yet.
    pub(super) fn next_exit(&mut self) -> Option<Exit> {
        self.main_status();
        self.exits.pop_front()
    }

    /// Whether all processes have ended. All exits are known then.
    pub(super) fn is_empty(&self) -> bool {
        platform::has_ended(self.supervisor)
    }

    /// Ends all processes at once, as if each had crashed, and waits until they are gone.
    pub(super) async fn kill(&self) -> Result<()> {
        let deadline = Instant::now() + END_MAX;
        while !self.is_empty() {
            let left = self.send_kill();
            if Instant::now() >= deadline {
                let text = format!("the processes {left:?} do not end");
                return Err(Error::new(ErrorKind::TimedOut, text));
            }
            sleep(EXIT_POLL).await;
        }
        Ok(())
    }

    fn send_kill(&self) -> Vec<u32> {
        // A frozen process cannot react to the end of another one.
        let all = freeze(self.supervisor);
        send_signal(&all, Signal::Kill);
        all
    }

    /// Asks the main process to end, and then each process that has no parent left. Returns whether all
    /// have ended in time.
    pub(super) async fn terminate(&mut self) -> bool {
        let deadline = Instant::now() + END_MAX;
        let mut asked = BTreeSet::new();
        set_frozen(self.supervisor, false);
        while !self.is_empty() && Instant::now() < deadline {
            let mut next = match self.main_status() {
                None => vec![self.main],
                Some(_) => children(self.supervisor),
            };
            next.retain(|process| asked.insert(*process));
            send_signal(&next, Signal::Terminate);
            sleep(EXIT_POLL).await;
        }
        self.is_empty()
    }
}

impl Drop for ProcessTree {
    fn drop(&mut self) {
        let supervisor = self.supervisor;
        if self.is_empty() {
            return platform::reap(supervisor);
        }
        self.send_kill();
        // The thread of a cluster must not wait. Ignore errors: the supervisor then stays a zombie.
        let _ = std::thread::Builder::new().spawn(move || platform::reap(supervisor));
    }
}

/// The error if all processes are gone without a report.
pub(super) fn killed_supervisor() -> Error {
    Error::other("something on this machine has killed the process that supervises a program")
}

fn read_report(reports: &mut File) -> Option<Exit> {
    let mut numbers = [[0; 4]; 2];
    reports.read_exact(numbers.as_flattened_mut()).ok()?;
    let status = platform::exit_status(i32::from_ne_bytes(numbers[1]));
    Some(Exit { process: u32::from_ne_bytes(numbers[0]), status })
}

fn send_signal(processes: &[u32], signal: Signal) {
    for process in processes {
        // Ignore errors: the process may have ended.
        let _ = platform::send_signal(*process, signal);
    }
}

/// Freezes all descendants of a supervisor, or lets them go on.
pub(super) fn set_frozen(supervisor: u32, frozen: bool) {
    if frozen {
        freeze(supervisor);
    } else {
        send_signal(&descendants(supervisor), Signal::Continue);
    }
}

/// Freezes all descendants, also those that start or change their parent meanwhile, and returns them.
fn freeze(supervisor: u32) -> Vec<u32> {
    // Processes that ignore us, because they belong to another user, could keep this busy forever.
    const ROUNDS_MAX: usize = 100;
    let mut frozen = BTreeSet::new();
    for _ in 0..ROUNDS_MAX {
        let mut new = descendants(supervisor);
        new.retain(|process| frozen.insert(*process));
        if new.is_empty() {
            break;
        }
        send_signal(&new, Signal::Stop);
    }
    frozen.into_iter().collect()
}

/// All descendants of a process, each after its parent.
pub(super) fn descendants(ancestor: u32) -> Vec<u32> {
    let mut all = children(ancestor);
    let mut next = 0;
    while let Some(parent) = all.get(next) {
        all.extend(children(*parent));
        next += 1;
    }
    all
}

pub(super) fn children(parent: u32) -> Vec<u32> {
    // The lists need a kernel with `CONFIG_PROC_CHILDREN`.
    static HAS_LISTS: LazyLock<bool> =
        LazyLock::new(|| Path::new("/proc/thread-self/children").exists());
    if !*HAS_LISTS {
        return search_children(parent);
    }
    let mut all = Vec::new();
    // Linux lists a child under the thread that started it.
    for thread in read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten() {
        let list = read_to_string(thread.path().join("children")).unwrap_or_default();
        all.extend(list.split_whitespace().filter_map(|id| id.parse::<u32>().ok()));
    }
    all
}

fn search_children(parent: u32) -> Vec<u32> {
    let parent_of = |process: u32| {
        let stat = read_to_string(format!("/proc/{process}/stat")).ok()?;
        stat.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse::<u32>().ok()
    };
    let entries = read_dir("/proc").into_iter().flatten().flatten();
    let all = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    all.filter(|process| parent_of(*process) == Some(parent)).collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::process::Stdio;

    /// Leaves a process with its own session, no environment and no parent, which prints its id.
    const DETACH: &str = "(setsid env -i /bin/sh -c 'echo $$; exec sleep 600' &)";

    fn start(script: &str) -> (ProcessTree, u32) {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).stdout(Stdio::piped());
        let (tree, child) = ProcessTree::spawn(shell).expect("there is a shell");
        let line = BufReader::new(child.stdout.expect("it is a pipe")).lines().next();
        (tree, line.expect("it prints").expect("it is text").parse().expect("it is an id"))
    }

    fn state(process: u32) -> Option<char> {
        let stat = read_to_string(format!("/proc/{process}/stat")).ok()?;
        stat.rsplit_once(") ")?.1.chars().next()
    }

    async fn wait_until(condition: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !condition() {
            assert!(Instant::now() < deadline);
            sleep(EXIT_POLL).await;
        }
    }

    #[tokio::test]
    async fn a_detached_process_is_listed_frozen_and_killed() {
        let (mut tree, detached) = start(&format!("{DETACH}; exit 3"));
        assert_eq!(tree.wait_for_main().await.expect("it ends").code(), Some(3));
        assert_eq!(descendants(tree.supervisor()), [detached]);
        assert_eq!(search_children(tree.supervisor()), [detached]);
        set_frozen(tree.supervisor(), true);
        wait_until(|| state(detached) == Some('T')).await;
        tree.kill().await.expect("it ends");
        assert_eq!(state(detached), None);
    }

    #[tokio::test]
    async fn a_detached_process_is_asked_to_end_after_the_main_one() {
        let (mut tree, detached) = start(&format!("{DETACH}; exec sleep 600"));
        // The shell must have collected the process in between, or its exit is reported, too.
        let is_detached = || children(tree.supervisor()).contains(&detached);
        wait_until(|| is_detached() && children(tree.main()).is_empty()).await;
        assert!(tree.terminate().await);
        let main = tree.main();
        let exits = std::iter::from_fn(|| tree.next_exit());
        let exits: Vec<_> = exits.map(|exit| (exit.process, exit.status.to_string())).collect();
        assert_eq!(exits, [main, detached].map(|id| (id, "signal: 15 (SIGTERM)".to_owned())));
    }

    #[tokio::test]
    async fn the_supervisor_kills_everything_if_its_owner_is_gone() {
        let (mut tree, detached) = start(&format!("{DETACH}; exec sleep 600"));
        tree.reports = File::open("/dev/null").expect("it exists");
        wait_until(|| tree.is_empty()).await;
        assert_eq!([tree.main(), detached].map(state), [None, None]);
    }
}
