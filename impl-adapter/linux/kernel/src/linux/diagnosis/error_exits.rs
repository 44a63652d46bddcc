//! Reports each process of a node that ends with an error but without a crash signal, together with its last output.
//! It also passes on the diagnostics that processes write to files and pipes, such as the reports of sanitizers.
//!
//! These outputs are added at the end of a step. An earlier output would end the step, and so change the timing.

use crate::linux::calls::arguments::Data;
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::calls::processes::{Id, Process};
use crate::linux::calls::signals::{Effect, SignalSet, bit};
use crate::linux::{Kernel, SECOND};
use crate::{Ending, ErrorExit, Nanoseconds, Output, OutputKind, ProcessRole};
use libc::{SIGINT, SIGQUIT};
use std::collections::VecDeque;
use std::rc::Rc;

/// The last output of a process has at most this number of bytes, and begins after the last pause of this length.
const OUTPUT_MAX: usize = 32 << 10;
const PAUSE: Nanoseconds = SECOND;
/// Older output does not explain an exit.
const OUTPUT_AGE_MAX: Nanoseconds = 10 * SECOND;
/// A command of a shell that has run for this long is a part of the service.
const COMMAND_TIME_MAX: Nanoseconds = 30 * SECOND;
/// The number of short commands whose errors are remembered.
const FAILED_COMMANDS_MAX: usize = 8;
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

/// The events in the life of a process that help to judge its end.
#[derive(Default)]
pub(crate) struct ExitContext {
    /// The signals that it has received.
    pub signals: SignalSet,
    output: VecDeque<u8>,
    printed_at: Nanoseconds,
}

impl Process {
    /// The name by which it was started, without directories.
    pub(crate) fn program_name(&self) -> String {
        let name =
            self.program.arguments.first().and_then(|it| it.rsplit(|byte| *byte == b'/').next());
        String::from_utf8_lossy(name.unwrap_or_default()).into_owned()
    }

    fn is_shell(&self) -> bool {
        SHELLS.contains(&&*self.program_name())
    }

    fn has_received(&self, signal: i32) -> bool {
        self.symptoms.exit_context.signals & bit(signal) != 0
    }

    /// A shell starts a job in the background with `SIGINT` ignored.
    fn ignores_interrupts(&self) -> bool {
        !self.signals.is_init && self.signals.effect(SIGINT) == Effect::Nothing
    }
}

impl Kernel {
    /// Adds bytes to the last output of the running process.
    pub(crate) fn keep_last_output(&mut self, bytes: &[u8]) {
        self.note_printer();
        let now = self.clocks.now;
        let Ok(Process { symptoms, .. }) = self.processes.find(0) else { return };
        let context = &mut symptoms.exit_context;
        if std::mem::replace(&mut context.printed_at, now) + PAUSE < now {
            context.output.clear();
        }
        context.output.extend(bytes);
        context.output.drain(..context.output.len().saturating_sub(OUTPUT_MAX));
    }

    /// Looks at a write that does not go to the console. It counts if it goes to a standard stream, or to a file whose
    /// name has the id of the process, as the option `log_path` of all sanitizers makes it.
    pub(crate) fn note_redirected_output(&mut self, id: ObjectId, data: Data) {
        let is_stream = |number| self.descriptors.find(Descriptor(number)) == Ok(id);
        let current = self.processes.current;
        let kind = match &self.descriptors[id].body {
            Body::File(_) if is_stream(2) => OutputKind::Errors,
            Body::Pipe(_) | Body::Unix(_) if is_stream(2) => OutputKind::Log,
            Body::File(_) | Body::Pipe(_) | Body::Unix(_) if is_stream(1) => {
                if self.is_server(current) { OutputKind::Log } else { OutputKind::Other }
            }
            Body::File(file) if file.is_named_after(current) => OutputKind::Other,
            _ => return,
        };
        let is_error_stream = is_stream(2);
        let Ok(bytes) = data.read(self.memory, 0, OUTPUT_MAX) else { return };
        if bytes.contains(&0) || self.is_command_of_test() {
            return;
        }
        if is_error_stream {
            self.keep_last_output(&bytes);
        }
        self.processes.late_outputs.push(Output::Diagnostics(kind, bytes));
    }

    fn listens(&self, id: Id) -> bool {
        self.descriptors.list(id).any(|(_, object)| {
            matches!(&self.descriptors[object].body, Body::Socket(socket) if socket.is_listening())
        })
    }

    /// Whether a process listens for connections, or is the program of the node and no script of a shell.
    fn is_server(&self, id: Id) -> bool {
        self.listens(id) || id == self.processes.first && !self.processes.all[&id].is_shell()
    }

    /// Reports the running process, which is about to end without a crash, if that end is an error.
    pub(crate) fn report_error_exit(&mut self, ending: Ending) {
        let process = self.processes.current();
        // Runtimes print their stacks when they are asked to quit.
        if ending.is_error() && !process.has_received(SIGQUIT) && !self.is_command_of_test() {
            self.report_lost_process(ending);
        }
    }

    /// Reports the running process, which is about to end, unless it is a short command of a shell.
    pub(crate) fn report_lost_process(&mut self, ending: Ending) {
        let (now, id) = (self.clocks.now, self.processes.current);
        let context = &mut self.processes.current().symptoms.exit_context;
        let mut output = Vec::from(std::mem::take(&mut context.output));
        if context.printed_at + OUTPUT_AGE_MAX < now {
            output.clear();
        }
        let (found, circumstances) = (self.role_of(id), self.circumstances());
        let uptime = self.read_clock(Clock::Monotonic);
        let process = self.processes.current();
        let has_lasted = process.times.started_at.is_some_and(|at| at + SECOND <= uptime);
        let (program, arguments) = (process.program_name(), Rc::clone(&process.program.arguments));
        let last_output = String::from_utf8_lossy(&output).into_owned();
        let role = found.unwrap_or(ProcessRole::Worker);
        let exit = ErrorExit { program, role, ending, last_output, has_lasted, circumstances };
        let exit = Output::ErrorExit(Box::new(exit));
        if found.is_some() {
            self.processes.late_outputs.push(exit);
        } else if !output.is_empty() {
            let commands = &mut self.processes.failed_commands;
            commands.retain(|(earlier, _)| *earlier != arguments);
            commands.push((arguments, exit));
            commands.drain(..commands.len().saturating_sub(FAILED_COMMANDS_MAX));
        }
    }

    /// Called when the running process begins to listen. If the same command has failed before, that was no short
    /// command, but a server that a script has started again.
    pub(crate) fn report_failed_start(&mut self) {
        let arguments = Rc::clone(&self.processes.current().program.arguments);
        let commands = &mut self.processes.failed_commands;
        if let Some(index) = commands.iter().position(|(earlier, _)| *earlier == arguments) {
            self.processes.late_outputs.push(commands.remove(index).1);
        }
    }

    /// `None` for a process whose status is only an answer to a shell.
    fn role_of(&self, id: Id) -> Option<ProcessRole> {
        let process = &self.processes.all[&id];
        if id == self.processes.first {
            return Some(ProcessRole::Main);
        }
        // An interrupt makes Python and Ruby raise an exception.
        if process.has_received(SIGINT) {
            return None;
        }
        let parent = self.processes.all.get(&process.parent);
        let helper = (!parent.is_some_and(Process::is_shell)).then_some(ProcessRole::Helper);
        // A shell passes on the status of its last command.
        if process.is_shell() {
            return helper;
        }
        let now = self.read_clock(Clock::Monotonic);
        let is_lasting = process.times.started_at.is_some_and(|at| at + COMMAND_TIME_MAX <= now);
        let file = |process: &Process| process.program.executable.as_ref().map(|it| it.number);
        let is_worker = |parent: &Process| {
            file(parent) == file(process)
                || (process.ignores_interrupts() && !parent.ignores_interrupts())
        };
        if !is_lasting && !self.listens(id) && !parent.is_none_or(is_worker) {
            helper
        } else if parent.is_some() && Ending::REQUESTS.iter().any(|it| process.has_received(*it)) {
            Some(ProcessRole::Helper)
        } else {
            Some(ProcessRole::Worker)
        }
    }
}
