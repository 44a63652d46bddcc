//! Starts the programs of nodes and the commands of the operator, and finds out when a program has ended.

use super::command_result::{command_result, within_time_limit};
use super::links::Namespace;
use super::process_tree::{ProcessTree, children, killed_supervisor, set_frozen};
use super::watchdog::Watchdog;
use crate::output::open_for_start;
use crate::output::real_defects::Stop;
use crate::{lock, platform};
use schism_files_tracer::{TracedFolder, TracedProgram};
use schism_target_file::system::COMMAND_MAX;
use std::ffi::OsString;
use std::fs::read_to_string;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::sleep;

/// How long processes that a command has left behind may add to its output.
const LATE_OUTPUT_MAX: Duration = Duration::from_secs(1);

/// How programs are started.
#[derive(Clone)]
pub(crate) struct Launcher {
    /// The folders that are searched for programs, as in the variable `PATH`.
    path: String,
    /// The ids of the user and the group to which the programs belong, if not those of this process.
    user: Option<(u32, u32)>,
    /// Environment variables of the programs.
    variables: Vec<(&'static str, OsString)>,
    /// The network of the programs, if it is not that of this thread.
    namespace: Option<Namespace>,
    /// The disk of the programs, if it can have faults.
    disk: Option<TracedFolder>,
    /// The processes that commands have left running, such as a daemon that the nodes need.
    leftovers: Arc<Mutex<Vec<ProcessTree>>>,
    /// How long a command may take.
    pub(super) command_limit: Duration,
}

impl Launcher {
    /// Programs belong to `user` if this process belongs to root, because some servers refuse to run
    /// as root.
    pub(crate) fn new(path: String, user: Option<&str>) -> Result<Launcher> {
        let user = user.filter(|_| schism_target_file::system::is_root());
        let ids = |name: &str| {
            let users = read_to_string("/etc/passwd").unwrap_or_default();
            let mut fields = users.lines().map(|line| line.split(':').collect::<Vec<&str>>());
            let fields = fields.find(|fields| fields[0] == name);
            let ids = fields.and_then(|fields| {
                Some((fields.get(2)?.parse().ok()?, fields.get(3)?.parse().ok()?))
            });
            ids.ok_or_else(|| Error::other(format!("there is no user `{name}` on this machine")))
        };
        let user = user.map(ids).transpose()?;
        Ok(Launcher {
            path,
            user,
            variables: Vec::new(),
            namespace: None,
            disk: None,
            leftovers: Arc::default(),
            command_limit: COMMAND_MAX,
        })
    }

    /// The same, with these further environment variables.
    pub(crate) fn with_variables(&self, variables: Vec<(&'static str, OsString)>) -> Launcher {
        Launcher { variables: [self.variables.clone(), variables].concat(), ..self.clone() }
    }

    /// The same, for programs in this network.
    pub(super) fn in_namespace(self, namespace: Option<Namespace>) -> Launcher {
        Launcher { namespace, ..self }
    }

    /// The same, for programs whose file calls are traced.
    pub(super) fn on_disk(self, disk: Option<TracedFolder>) -> Launcher {
        Launcher { disk, ..self }
    }

    fn prepare(&self, command: &mut Command) {
        command.env("PATH", &self.path);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        if let Some((user, group)) = self.user {
            platform::set_user(command, user, group);
        }
    }

    /// Gives a file, or a folder with all that it contains, to the user of the programs.
    pub(crate) fn give(&self, path: &Path) -> Result<()> {
        let Some((user, group)) = self.user else { return Ok(()) };
        platform::set_owner(path, user, group)?;
        if !std::fs::symlink_metadata(path)?.is_dir() {
            return Ok(());
        }
        std::fs::read_dir(path)?.try_for_each(|entry| self.give(&entry?.path()))
    }

    /// Runs a command of the operator to its end, and returns its output if it succeeds.
    pub(crate) async fn run(&self, words: &[String], folder: &Path) -> Result<String> {
        let [program, arguments @ ..] = words else { return Ok(String::new()) };
        let mut command = Command::new(absolute(program));
        command.args(arguments).current_dir(folder);
        self.prepare(&mut command);
        let output =
            within_time_limit(words, self.command_limit, self.collect_output(command)).await?;
        let output = output.map_err(|error| {
            Error::new(error.kind(), format!("cannot run `{program}`: {error}"))
        })?;
        command_result(words, output.status.success(), &output.stdout, &output.stderr)
    }

    async fn collect_output(&self, mut command: Command) -> Result<Output> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (mut tree, child) = ProcessTree::spawn(command)?;
        let (out, errors) = child.stdout.zip(child.stderr).ok_or(ErrorKind::BrokenPipe)?;
        let mut out = tokio::process::ChildStdout::from_std(out)?;
        let mut errors = tokio::process::ChildStderr::from_std(errors)?;
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();
        let read = async {
            tokio::join!(read_all(&mut out, &mut stdout), read_all(&mut errors, &mut stderr))
        };
        let give_up = async {
            let result = tree.wait_for_main().await;
            sleep(LATE_OUTPUT_MAX).await;
            result
        };
        tokio::select! {
            biased;
            _ = read => {}
            result = give_up => result.map(drop)?,
        }
        let status = tree.wait_for_main().await?;
        // A process that stays must be able to go on printing.
        tokio::spawn(async move { tokio::io::copy(&mut out, &mut tokio::io::sink()).await });
        tokio::spawn(async move { tokio::io::copy(&mut errors, &mut tokio::io::sink()).await });
        let mut leftovers = lock(&self.leftovers);
        leftovers.retain(|tree| !tree.is_empty());
        leftovers.push(tree);
        Ok(Output { status, stdout, stderr })
    }

    /// Kills the processes that commands have left running.
    pub(super) async fn end_leftovers(&self) -> Result<()> {
        let leftovers = std::mem::take(&mut *lock(&self.leftovers));
        for tree in leftovers {
            tree.kill().await?;
        }
        Ok(())
    }
}

/// Reads a pipe to its end. If this is cancelled, `bytes` has all that was read.
async fn read_all(pipe: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>) {
    while let Ok(1..) = pipe.read_buf(bytes).await {}
}

/// The running program of a node, with all processes that it has started. Dropping this kills them.
pub(crate) struct Program {
    tree: ProcessTree,
    /// Dropping this waits until the last calls are recorded.
    _tracer: Option<TracedProgram>,
    /// The processes of which one is the server: the main one, or those that it has left behind.
    servers: Vec<u32>,
    last_status: Option<ExitStatus>,
    has_ended: bool,
}

impl Program {
    /// Starts a program that runs in `folder` and appends its output to `log`.
    pub(crate) fn start(
        launcher: &Launcher,
        words: &[String],
        (folder, log): (&Path, &Path),
        watchdog: &mut Watchdog,
    ) -> Result<Program> {
        let output = open_for_start(log)?;
        let mut shell = exec_shell();
        if let [program, arguments @ ..] = words {
            shell.arg(absolute(program)).args(arguments);
        }
        shell.current_dir(folder).stdin(Stdio::null());
        shell.stdout(output.try_clone()?).stderr(output);
        launcher.prepare(&mut shell);
        let spawn = |shell: &mut Command| match &launcher.namespace {
            Some(namespace) => namespace.spawn(shell),
            None => shell.spawn(),
        };
        let (tree, tracer) = ProcessTree::start(shell, |mut shell| match &launcher.disk {
            Some(disk) => disk.spawn(shell, &spawn).map(|traced| (traced.id(), Some(traced))),
            None => spawn(&mut shell).map(|child| (child.id(), None)),
        })?;
        Program::new(tree, tracer, watchdog)
    }

    /// Starts a program whose standard input and output are connected with this process. It runs in the
    /// current folder, finds the path of `folder` in the variable `SCHISM_DIR`, and appends its errors to
    /// `log`.
    pub(crate) fn start_connected(
        launcher: &Launcher,
        words: &[String],
        (folder, log): (&Path, &Path),
        watchdog: &mut Watchdog,
    ) -> Result<(Program, ChildStdin, ChildStdout)> {
        let errors = open_for_start(log)?;
        let mut shell = exec_shell();
        shell.args(words).env("SCHISM_DIR", folder);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors);
        launcher.prepare(&mut shell);
        let (tree, child) = ProcessTree::spawn(shell)?;
        let (input, output) = child.stdin.zip(child.stdout).ok_or(ErrorKind::BrokenPipe)?;
        Ok((Program::new(tree, None, watchdog)?, input, output))
    }

    fn new(
        tree: ProcessTree,
        tracer: Option<TracedProgram>,
        watchdog: &mut Watchdog,
    ) -> Result<Program> {
        watchdog.wait_for(tree.supervisor())?;
        let servers = vec![tree.main()];
        Ok(Program { tree, _tracer: tracer, servers, last_status: None, has_ended: false })
    }

    /// The process whose descendants are those of the program.
    pub(super) fn supervisor(&self) -> u32 {
        self.tree.supervisor()
    }

    /// How the main process has ended; `None` while it runs.
    pub(crate) fn exit_status(&mut self) -> Option<ExitStatus> {
        self.tree.main_status()
    }

    /// How a server has ended by itself; `None` while it runs.
    ///
    /// A command that succeeds and leaves processes behind may have started the server in the background, or
    /// it was the server and has left a sidecar. Its port decides: `has_listened` says whether that was
    /// open before, and `listens` whether it still is.
    pub(super) async fn server_status(
        &mut self,
        has_listened: bool,
        listens: impl AsyncFn() -> bool,
    ) -> Result<Option<ExitStatus>> {
        let is_empty = self.tree.is_empty();
        while !self.has_ended
            && let Some(exit) = self.tree.next_exit()
        {
            self.last_status = Some(exit.status);
            if self.servers.contains(&exit.process) {
                let has_failed = !exit.status.success();
                self.has_ended = (has_failed && exit.process == self.tree.main())
                    || ((has_failed || has_listened) && !listens().await);
                self.servers = children(self.supervisor());
            }
        }
        if self.has_ended || is_empty {
            return self.last_status.map(Some).ok_or_else(killed_supervisor);
        }
        Ok(None)
    }

    /// Freezes all processes, or lets them go on.
    pub(crate) fn set_paused(&self, paused: bool) {
        set_frozen(self.supervisor(), paused);
    }

    /// Ends all processes at once, as if each had crashed. Returns the status of the main one if that had failed
    /// by itself. On a busy machine, its supervisor may report that only now.
    pub(crate) async fn kill(mut self) -> Result<Option<ExitStatus>> {
        const SIGKILL: i32 = 9;
        self.tree.kill().await?;
        // A shell has the second status if its child was killed first.
        let expected = [0, SIGKILL, (128 + SIGKILL) << 8].map(platform::exit_status);
        Ok(self.tree.main_status().filter(|status| !expected.contains(status)))
    }

    /// Asks the program to end, and waits until it has. If it takes too long, it is killed.
    pub(crate) async fn stop(mut self) -> Result<Stop> {
        let was_killed = !self.tree.terminate().await;
        let statuses = std::iter::from_fn(|| self.tree.next_exit()).map(|it| it.status).collect();
        self.kill().await?;
        Ok(Stop { was_killed, statuses })
    }
}

/// A shell that replaces itself by its arguments. If it cannot, the reason is in the log of the node.
fn exec_shell() -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", "exec \"$@\"", "sh"]);
    shell
}

/// Programs run in the folders of their nodes, but their paths count from the current folder.
fn absolute(program: &str) -> PathBuf {
    let path = PathBuf::from(program);
    if program.contains('/') { std::path::absolute(&path).unwrap_or(path) } else { path }
}

/// The words of a command that starts a program with another one beside it. Both belong to the same
/// process, so a crash or a pause concerns both. If the sidecar fails, its exit status is written to the
/// file `status`.
pub(super) fn start_together(program: &[String], sidecar: &[String], status: &Path) -> Vec<String> {
    // The script names its arguments only by their numbers: the file, the sidecar, and then the program.
    let count = 1 + sidecar.len();
    let words: String = (2..=count).map(|number| format!("\"${{{number}}}\" ")).collect();
    let script = format!("{words}|| echo $? >\"$1\" & shift {count}; exec \"$@\"");
    let shell = ["sh", "-c", &script, "sh", &status.display().to_string()].map(str::to_owned);
    shell.into_iter().chain(with_path(sidecar)).chain(with_path(program)).collect()
}

/// The words of a command, with the [`absolute`] path of its program.
pub(super) fn with_path(words: &[String]) -> Vec<String> {
    let first = words.first().map(|word| absolute(word).display().to_string());
    first.into_iter().chain(words.iter().skip(1).cloned()).collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_kill_reveals_an_earlier_failure() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let launcher = Launcher::new("/usr/bin:/bin".to_owned(), None)?;
        let mut watchdog = Watchdog::default();
        let mut start = |script: &str| {
            let words = ["sh", "-c", script].map(str::to_owned);
            let files = (folder.path(), &*folder.path().join("log"));
            Program::start(&launcher, &words, files, &mut watchdog)
        };
        assert_eq!(start("sleep 1000; exit 1")?.kill().await?, None);
        let mut failing = start("exit 3")?;
        failing.tree.wait_for_main().await?;
        assert_eq!(failing.kill().await?.and_then(|status| status.code()), Some(3));
        Ok(())
    }
}
