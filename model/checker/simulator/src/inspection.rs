//! Repeats a run up to one of its moments, writes the files of its nodes to real folders, and runs a command
//! on their machines. Nothing of this becomes part of a record.

use super::process::DownCause;
use super::{Lane, QueuedEvent, Run, Simulator};
use schism_core::fault::{KeptData, Target};
use schism_core::node::{Io, Node};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::trace::{End, Trace};
use std::cell::OnceCell;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The things to do at one moment of a run.
#[derive(Clone, Default, Debug)]
pub struct Inspection {
    /// The events of this time have happened. An earlier end of the run replaces it.
    pub at: Time,
    /// Names of nodes or roles; empty for all nodes.
    pub nodes: Vec<String>,
    /// Set if these nodes lose power first.
    pub power_loss: Option<KeptData>,
    /// The folder in which each of them gets a new folder with its files.
    pub folder: Option<PathBuf>,
    /// A command in the form of a target file. It runs after the files were written.
    pub command: Option<String>,
}

impl Inspection {
    /// Parses a time of a report. Reports round to milliseconds, so it includes all events that they show with it.
    ///
    /// # Errors
    /// The text is no duration.
    pub fn parse_time(text: &str) -> Result<Time, String> {
        let text = text.trim().trim_start_matches('@');
        let micros = if text == "0" { 0 } else { schism_core::schedule::parse_micros(text)? };
        Ok(Time(if micros % 1_000 == 0 { micros.saturating_add(499) } else { micros }))
    }
}

/// The result of an [`Inspection`] at one node.
#[derive(Clone, Debug)]
pub struct InspectedNode {
    /// The node.
    pub id: NodeId,
    /// Its name in the target file, or else its id.
    pub name: String,
    /// Its state at that moment: `up`, `paused` or `down`.
    pub state: &'static str,
    /// Descriptions of the changes that the power loss took.
    pub lost: Vec<String>,
    /// A shell script that starts its program on the folder with its files. It belongs beside that folder.
    pub start_script: Option<String>,
    /// The result of the command.
    pub output: Option<CommandOutput>,
}

/// The result of a command on one machine.
#[derive(Clone, Default, Debug)]
pub struct CommandOutput {
    /// Its standard output.
    pub output: Vec<u8>,
    /// Its standard error.
    pub errors: Vec<u8>,
    /// How it ended, as the end of a sentence; `None` after a success.
    pub failure: Option<String>,
}

/// Receives the results for all nodes, or the reason why there are none.
pub type InspectionResult = OnceCell<Result<Vec<InspectedNode>, String>>;

/// The part of an inspection that needs a target file.
pub trait Inspector<N: Node> {
    /// Runs a command on the machines of these nodes at once, and returns the result of each.
    ///
    /// # Errors
    /// The command is invalid.
    fn run_command(
        &self,
        run: &mut Run<'_, '_, N>,
        nodes: &[NodeId],
        command: &str,
    ) -> Result<Vec<CommandOutput>, String>;

    /// See [`InspectedNode::start_script`]. `None` if the node has never started its program.
    fn start_script(&self, node: NodeId, folder: &Path) -> Option<String>;
}

type WriteFiles<N> = fn(&mut Io<N>, &Path) -> io::Result<()>;

/// The [note](Io::notes) of an adapter whose logs record the changes of real files. Its function writes the
/// files with which a life begins into an empty folder.
pub struct FileWriter<N: Node>(pub Option<WriteFiles<N>>);

impl<N: Node> Default for FileWriter<N> {
    fn default() -> Self {
        FileWriter(None)
    }
}

/// Writes each log and each cell as a file.
fn write_plain_files<N: Node>(io: &mut Io<N>, folder: &Path) -> io::Result<()> {
    for index in 0..io.stored_files.files.len() {
        let Some(name) = io.stored_files.visible_name(index).map(str::to_owned) else { continue };
        // No name may lead out of the folder.
        let escaped = name.replace('%', "%25").replace('/', "%2F").replace('\\', "%5C");
        let is_special = ["", ".", ".."].contains(&&*escaped);
        let path = folder.join(if is_special { format!("%{escaped}") } else { escaped });
        io.disk().get(&name).map_or(Ok(()), |bytes| fs::write(path, bytes))?;
    }
    Ok(())
}

impl<N: Node> Run<'_, '_, N> {
    /// Like [`Run::wait`], but the operator does not act.
    pub fn wait_without_operator(&mut self, deadline: Time) {
        match self.0.queue.next().filter(|next| next.at <= deadline) {
            Some(next) => {
                self.0.now = self.0.now.max(next.at);
                self.begin_event();
                self.0.run_queued_event(next, [Some(next.at), None]);
            }
            None => self.0.now = self.0.now.max(deadline),
        }
    }

    /// Gives a node a new machine with the files of its last one.
    pub fn replace_machine(&mut self, id: NodeId) {
        if self.node(id).is_some() {
            self.0.go_down(id, DownCause::Exit);
        }
        self.0.start(id, None);
    }
}

impl<N: Node> Simulator<'_, N> {
    pub(super) fn run_inspected(
        mut self,
        inspection: &Inspection,
        result: &InspectionResult,
    ) -> Trace<N> {
        self.start_all_nodes();
        // Of the events of one time, the one that was queued first comes first.
        let stop = Time(inspection.at.0.saturating_add(1)).max(self.now);
        self.mode.stops_at = Some(stop);
        self.enqueue(stop, Lane::Timeout, QueuedEvent::Wake);
        while self.end.is_none() {
            self.advance();
        }
        // From here on, faults neither begin nor end.
        (self.end, self.mode.stops_at, self.phase.aborted) = (None, None, true);
        result.get_or_init(|| self.inspect(inspection));
        self.trace
    }

    /// Ends a run that has reached the moment of its inspection.
    pub(super) fn stop_if_due(&mut self) {
        if self.mode.stops_at.is_some_and(|at| at <= self.now) {
            self.end.get_or_insert(End::Open);
        }
    }

    fn inspect(&mut self, inspection: &Inspection) -> Result<Vec<InspectedNode>, String> {
        let ids = self.select_nodes(&inspection.nodes)?;
        let nodes = ids.iter().map(|id| self.inspect_files(*id, inspection));
        let mut nodes = nodes.collect::<Result<Vec<InspectedNode>, String>>()?;
        let Some(command) = &inspection.command else { return Ok(nodes) };
        let operator =
            self.environment.operator.ok_or("only the nodes of a target file can run commands")?;
        for id in (0..self.processes.len()).map(NodeId::from_index) {
            self.process(id).pending_crash = None;
        }
        ids.iter().for_each(|id| _ = self.resume(*id));
        let outputs = operator.run_command(&mut Run(self), &ids, command)?;
        if let Some(End::Unreliable { reason: text } | End::LimitReached { what: text }) = &self.end
        {
            return Err(format!("the command has no result: {text}"));
        }
        nodes.iter_mut().zip(outputs).for_each(|(node, output)| node.output = Some(output));
        Ok(nodes)
    }

    fn select_nodes(&self, names: &[String]) -> Result<Vec<NodeId>, String> {
        let mut ids: Vec<NodeId> = Vec::new();
        for name in names {
            let called = self.schedule.claim.nodes_called(name);
            let number = name.strip_prefix('n').and_then(|number| number.parse().ok());
            let target = number.map(NodeId).map_or(Target::Role(name.clone()), Target::Node);
            ids.extend(if called.is_empty() { vec![self.resolve(&target)?] } else { called });
        }
        let all = (0..self.processes.len()).map(NodeId::from_index);
        Ok(all.filter(|id| names.is_empty() || ids.contains(id)).collect())
    }

    /// Lets a node lose power and writes its files, as far as the inspection asks for that.
    fn inspect_files(
        &mut self,
        id: NodeId,
        inspection: &Inspection,
    ) -> Result<InspectedNode, String> {
        let name = self.schedule.claim.name_of(id).map_or_else(|| id.to_string(), str::to_owned);
        let process = self.process(id);
        let state = match (process.is_down(), process.paused) {
            (true, _) => "down",
            (false, true) => "paused",
            (false, false) => "up",
        };
        let mut lost = Vec::new();
        if let Some(kept) = inspection.power_loss {
            if !process.is_down() {
                self.go_down(id, DownCause::Crash);
            }
            let io = &mut self.process(id).io;
            io.host.reboots += 1;
            lost = io.stored_files.lose_power(kept, true).lost;
        }
        let mut start_script = None;
        if let Some(folder) = inspection.folder.as_ref().map(|folder| folder.join(&name)) {
            let written = self.write_files(id, &folder);
            written.map_err(|error| format!("cannot write {}: {error}", folder.display()))?;
            start_script =
                self.environment.operator.and_then(|operator| operator.start_script(id, &folder));
        }
        Ok(InspectedNode { id, name, state, lost, start_script, output: None })
    }

    /// Creates a folder with the files that the next life of a node would find after a crash.
    fn write_files(&mut self, id: NodeId, folder: &Path) -> io::Result<()> {
        folder.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::create_dir(folder)?;
        let io = &mut self.process(id).io;
        let write = io.notes::<FileWriter<N>>().0.unwrap_or(write_plain_files);
        let files = io.stored_files.clone();
        io.stored_files.crash();
        io.incarnation += 1;
        let written = write(io, folder);
        io.incarnation -= 1;
        io.stored_files = files;
        written
    }
}
