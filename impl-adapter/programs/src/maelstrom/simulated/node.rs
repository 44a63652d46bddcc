//! A Maelstrom node in the simulated kernel: its events become lines of standard input, and the lines of its
//! standard output become effects.

use super::Shared;
use crate::maelstrom::exchange::{Reply, Route};
use crate::maelstrom::options::PRIMARY;
use crate::maelstrom::protocol::ProtocolError;
use crate::output::{keep_line, mark_start, with_abort_message};
use schism::history::Outcome;
use schism::{Event, Io, Node, NodeId, Role, Seed};
use schism_core::node::RemotePanic;
use schism_core::warning::{Survey, SurveyScope};
use schism_linux_kernel::{
    Boot, Command, Ending, FileView, Input, Limits, Machine, Output, SnapshotUse, StandardStreams,
    Step, Stream,
};
use schism_linux_node::{self as linux, Defect, Launch, NodeMachine, Program};
use schism_linux_types::FOLDER;
use schism_recording::trace::Panic;
use schism_search::any_node::AnySpec;
use serde_json::Value;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The time from `SIGTERM` to `SIGKILL`.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The virtual time for which a node may make calls without waiting, as a runtime does while it starts.
const BUSY_MAX: Duration = Duration::from_secs(5);

/// One life of a node.
pub(in crate::maelstrom) struct SimulatedNode {
    pub machine: NodeMachine,
    streams: Streams,
}

/// Reads what a node prints.
struct Streams {
    id: NodeId,
    shared: Rc<Shared>,
    /// The incomplete line of standard output, and that of standard error.
    lines: [Vec<u8>; 2],
    is_ready: bool,
    /// The value that [`Shared::primary`] got from this life.
    term: Option<u64>,
    ending: Option<Ending>,
}

#[derive(Clone)]
pub(in crate::maelstrom) enum Message {
    Line(Rc<str>),
    /// A node may open sockets, too.
    Kernel(linux::Message),
}

#[derive(Clone)]
pub(in crate::maelstrom) enum Timer {
    /// A line from a client or a service arrives.
    Line(String),
    /// A message of the node reaches a service.
    Service(Value),
    Kernel(linux::Timer),
}

impl SimulatedNode {
    pub(super) fn boot(shared: Rc<Shared>, io: &mut Io<Self>) -> SimulatedNode {
        mark_start(&mut shared.logs.borrow_mut()[io.id().index()]);
        let command = Command {
            arguments: shared.command.iter().map(Into::into).collect(),
            directory: std::env::current_dir().unwrap_or_else(|_| "/".into()),
        };
        let boot = Boot {
            environment: environment(),
            limits: Limits { busy: BUSY_MAX.as_nanos() as u64, ..Limits::default() },
            view: FileView {
                private_folders: vec!["/tmp".into(), "/var/tmp".into()],
                ..FileView::default()
            },
            streams: StandardStreams { has_raw_streams: true, has_piped_input: true },
            snapshots: SnapshotUse { keeps_snapshot: true, ..SnapshotUse::default() },
            ..Boot::default()
        };
        let start = &|boot: &Boot| Machine::start_command(boot, &command);
        let launch =
            Launch { boot, start, grace_period: GRACE_PERIOD, unsupported: Arc::default() };
        let machine = NodeMachine::start(launch, io);
        shared.exchange.borrow_mut().has_hidden_path |= io.incarnation() > 0;
        let init = shared.exchange.borrow_mut().init(io.id());
        let streams = Streams {
            id: io.id(),
            shared,
            lines: Default::default(),
            is_ready: false,
            term: None,
            ending: None,
        };
        let mut node = SimulatedNode { machine, streams };
        node.write(&init, io);
        node
    }

    pub(super) const fn is_ready(&self) -> bool {
        self.streams.is_ready
    }

    fn write(&mut self, line: &str, io: &mut Io<Self>) {
        let input = Input::Read(format!("{line}\n").into_bytes());
        self.machine.run(Some(input), &mut self.streams, io);
    }
}

/// The variables of this process, as real nodes get them, without those that differ between two shells.
fn environment() -> Vec<(String, String)> {
    const OWN: [(&str, &str); 2] = [("SCHISM_DIR", FOLDER), ("PYTHONDONTWRITEBYTECODE", "1")];
    const DROPPED: [&str; 4] = ["_", "OLDPWD", "SHLVL", "TMPDIR"];
    let mut variables: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .filter(|(name, _)| !DROPPED.contains(&&**name) && OWN.iter().all(|(own, _)| own != name))
        .chain(OWN.map(|(name, value)| (name.to_owned(), value.to_owned())))
        .collect();
    variables.sort();
    variables
}

impl Node for SimulatedNode {
    type Spec = AnySpec;
    type Message = Message;
    type Timer = Timer;
    type View = Option<ProtocolError>;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, .. } => {
                let line = self.streams.shared.request_lines.borrow_mut().remove(&id);
                match line.filter(|_| self.is_ready()) {
                    Some(line) => self.write(&line, io),
                    None => io.refused(id),
                }
            }
            Event::Message { body: Message::Line(line), .. } => self.write(&line, io),
            Event::Message { from, body: Message::Kernel(message) } => {
                self.machine.receive(from, message, &mut self.streams, io);
            }
            Event::Timer(Timer::Line(line)) => self.write(&line, io),
            Event::Timer(Timer::Service(message)) => {
                let line = self.streams.shared.exchange.borrow_mut().serve(io.id(), &message);
                io.after(self.streams.service_latency(&line, io), Timer::Line(line));
            }
            Event::Timer(Timer::Kernel(timer)) => self.machine.fire(timer, &mut self.streams, io),
            Event::Stop => self.machine.stop(&mut self.streams, io),
            _ => {}
        }
    }

    /// The harness adds the view of a violation.
    fn view(&self) -> Option<ProtocolError> {
        None
    }

    fn role(&self) -> Role {
        let Streams { id, shared, term, .. } = &self.streams;
        let term = term.filter(|term| shared.primary.get() == Some((*id, *term)));
        term.map_or(Role::NONE, |term| Role::named(PRIMARY, term))
    }

    fn is_recovering(&self) -> bool {
        !self.is_ready()
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        self.machine.disturb(name, argument, &mut self.streams, io)
    }

    fn expect_branch(&mut self) {
        self.machine.expect_branch();
    }

    fn survey_machine(&mut self, scope: SurveyScope) -> Option<Survey> {
        self.machine.survey(scope)
    }

    fn is_shutting_down(&self) -> bool {
        self.machine.is_shutting_down()
    }

    fn messages_at_exit(&self, io: &mut Io<Self>) -> Vec<(NodeId, Message)> {
        self.machine.messages_at_exit(io)
    }

    fn ip_packets(message: &Message) -> Vec<schism_simulator::IpPacket> {
        let Message::Kernel(message) = message else { return Vec::new() };
        linux::ip_packets(message)
    }

    fn reply_after_exit(message: &Message) -> Option<Message> {
        let Message::Kernel(message) = message else { return None };
        linux::refusal(message).map(Message::Kernel)
    }
}

impl Streams {
    fn service_latency(&self, line: &str, io: &Io<SimulatedNode>) -> Duration {
        let exchange = self.shared.exchange.borrow();
        if exchange.dialect.is_legacy {
            return exchange.timing.client_latency;
        }
        self.shared.distribution.draw(exchange.timing.latency, &mut Seed(io.draw(line)).draws())
    }

    /// Passes on a message that the node printed.
    fn handle_line(&mut self, line: &str, io: &mut Io<SimulatedNode>) -> Result<(), ProtocolError> {
        let route = self.shared.exchange.borrow_mut().route(self.id, line)?;
        match route {
            Route::Node(to, line) => io.send(to, Message::Line(line.into())),
            Route::Service(message) => {
                io.after(self.service_latency(line, io), Timer::Service(message));
            }
            Route::Client(message) => {
                let reply = self.shared.exchange.borrow_mut().read_reply(self.id, &message)?;
                self.handle_reply(reply, io);
            }
        }
        Ok(())
    }

    fn handle_reply(&mut self, reply: Reply, io: &mut Io<SimulatedNode>) {
        match reply {
            Reply::Stray => {}
            Reply::Continues(line) => drop(io.after(Duration::ZERO, Timer::Line(line))),
            Reply::Ready => self.is_ready = true,
            Reply::Answer(operation, outcome) => {
                let primary = self.shared.primary.get();
                let is_written = matches!(outcome, Outcome::Ok(_)) && !operation.is_read;
                let is_primary = primary.is_some() && primary == Some(self.id).zip(self.term);
                if primary.is_none() || (is_written && !is_primary) {
                    self.term = Some(primary.map_or(1, |(_, term)| term + 1));
                    self.shared.primary.set(Some(self.id).zip(self.term));
                }
                io.answer(operation.id, outcome);
            }
        }
    }

    fn log(&self, line: &str) {
        linux::log(line);
        keep_line(&mut self.shared.logs.borrow_mut()[self.id.index()], line, self.shared.is_shown);
    }

    /// Ends the run. The harness turns this end into a violation of the protocol.
    fn violate(&self, error: ProtocolError, io: &Io<SimulatedNode>) -> ! {
        let message = error.clause.to_owned();
        self.shared.error.replace(Some((self.id, io.incarnation(), error)));
        std::panic::panic_any(RemotePanic { message, location: Panic::EXIT.to_owned() })
    }
}

impl Program<SimulatedNode> for Streams {
    fn handle_output(&mut self, output: Output, io: &mut Io<SimulatedNode>) -> Result<(), String> {
        let Output::Printed(stream, bytes) = output else { return Ok(()) };
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.lines[stream as usize].extend_from_slice(piece);
            if !piece.ends_with(b"\n") {
                break;
            }
            let line = std::mem::take(&mut self.lines[stream as usize]);
            let line = String::from_utf8_lossy(&line);
            match (stream, line.trim()) {
                (_, "") => {}
                (Stream::Error, _) => {
                    self.log(line.trim_end());
                    io.record_output(&line);
                }
                (Stream::Output, line) => {
                    self.handle_line(line, io).unwrap_or_else(|error| self.violate(error, io));
                }
            }
        }
        Ok(())
    }

    fn ending(&mut self, step: &Step) -> Option<Ending> {
        self.ending = step.ending;
        step.ending
    }

    fn fail(&mut self, _: RemotePanic, crash: Option<Defect>, io: &mut Io<SimulatedNode>) {
        let rest = String::from_utf8_lossy(&self.lines[Stream::Error as usize]);
        if !rest.trim().is_empty() {
            self.log(rest.trim_end());
        }
        let what = match self.ending {
            Some(Ending::Status(status)) => format!("ended by itself (exit status: {status})"),
            Some(Ending::Signal(signal)) => format!("ended by itself (signal: {signal})"),
            _ => "ended by itself".to_owned(),
        };
        let errors = self.shared.last_errors(self.id);
        let mut error = self.shared.exchange.borrow().exit_error(self.id, &what, &errors);
        error.signal = matches!(self.ending, Some(Ending::Signal(_))).then(String::new);
        if let Some(crash) = crash {
            error.text = format!("{}\n{}", error.text, crash.describe(self.id));
            error.crash = Some(Box::new(with_abort_message(crash)));
        }
        self.violate(error, io)
    }
}

impl From<linux::Message> for Message {
    fn from(message: linux::Message) -> Message {
        Message::Kernel(message)
    }
}

impl From<linux::Timer> for Timer {
    fn from(timer: linux::Timer) -> Timer {
        Timer::Kernel(timer)
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Line(line) => f.write_str(line),
            Message::Kernel(message) => message.fmt(f),
        }
    }
}

impl fmt::Debug for Timer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Timer::Line(line) => write!(f, "gets {line}"),
            Timer::Service(message) => write!(f, "a service gets {message}"),
            Timer::Kernel(timer) => timer.fmt(f),
        }
    }
}
