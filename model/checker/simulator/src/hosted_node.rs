//! Runs a single node outside the simulator. It feeds events to the node and returns the effects
//! that the node requested; the caller carries them out with real sockets, files and timers.
//!
//! The caller gets the effects as plain data, in the order of the requests, and has no access to
//! the node's [`Io`].

use super::{Boot, Ret, panic_guard};
use schism_core::expectation::ClusterView;
use schism_core::group::GroupReport;
use schism_core::node::{Effect, Event, Io, Node, Role};
use schism_history::history::{Moment, Outcome};
use schism_history::id::{NodeId, RequestId, SyncToken, TimerId};
use schism_history::seed::Seed;
use schism_recording::trace::End;
use schism_reference::fact::Fact;
use std::rc::Rc;
use std::time::Duration;

/// An effect that a node requested, with everything needed to carry it out.
pub enum HostEffect<N: Node> {
    /// Send a message to another node.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        body: N::Message,
    },
    /// Answer a client.
    Answer {
        /// The request that is answered.
        request: RequestId,
        /// The outcome of the operation.
        outcome: Outcome<Ret<N>>,
    },
    /// Set a timer.
    Arm {
        /// Identifies the timer when it is cancelled.
        id: TimerId,
        /// Time until it fires.
        after: Duration,
        /// Whether it fires repeatedly, with `after` as the period.
        every: bool,
        /// The value to pass back in [`Event::Timer`].
        timer: N::Timer,
    },
    /// Cancel a timer.
    Disarm(TimerId),
    /// Write to a file.
    Write {
        /// Name of the file.
        file: String,
        /// The bytes to append to a log, or the new value of a cell.
        bytes: Vec<u8>,
        /// Whether the file is a cell, whose value is replaced as a whole.
        is_cell: bool,
    },
    /// Make everything written to a file so far survive a power loss.
    Sync {
        /// Name of the file; `None` if it was never written.
        file: Option<String>,
        /// The token to return in [`Event::Synced`]. Without one, carry out later effects only
        /// after the sync.
        token: Option<SyncToken>,
    },
    /// Record a fact that the node reported.
    RecordFact(Fact),
    /// Record the value of a gauge.
    Gauge {
        /// Name of the gauge.
        name: &'static str,
        /// The new value.
        value: u64,
    },
}

/// A file that a node finds when it starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedFile {
    /// Name of the file.
    pub file: String,
    /// Its content.
    pub bytes: Vec<u8>,
    /// Whether the file is a cell rather than a log.
    pub is_cell: bool,
}

/// A node that runs outside the simulator.
pub struct HostedNode<N: Node> {
    node: N,
    io: Io<N>,
    group_reports: Vec<(String, GroupReport)>,
}

/// Identity and start parameters of a node.
#[derive(Clone, Debug)]
pub struct BootContext {
    /// The id of the node.
    pub id: NodeId,
    /// Number of nodes in the initial cluster. Their ids are n1, n2 and so on.
    pub nodes: u32,
    /// How often the node had been started before.
    pub incarnation: u32,
    /// Seed of the node's random numbers. All nodes can share one.
    pub seed: Seed,
    /// The time at which the node starts.
    pub at: Moment,
    /// Whether the node should report the detailed facts, such as each message sent or handled.
    pub detailed_facts: bool,
    /// Whether the node should report its gauges.
    pub gauges: bool,
}

impl<N: Node> HostedNode<N> {
    /// Starts a node with the given files.
    ///
    /// # Errors
    /// The node panicked or requested too many effects while it started.
    pub fn boot(
        context: &BootContext,
        files: Vec<SavedFile>,
        boot: Boot<'_, N>,
    ) -> Result<HostedNode<N>, End> {
        let nodes: Rc<[NodeId]> = (0..context.nodes as usize).map(NodeId::from_index).collect();
        let mut io = Io::new(context.id, nodes, context.seed);
        io.incarnation = context.incarnation;
        io.seed = context.seed.fork_by_hash((context.id.0, context.incarnation));
        io.now = context.at.time;
        io.detailed_facts = context.detailed_facts;
        io.records_gauges = context.gauges;
        for SavedFile { file, bytes, is_cell } in files {
            io.stored_files.load(&file, bytes, is_cell);
        }
        match panic_guard::catch_panic(|| boot(&mut io)) {
            Ok(node) => Ok(HostedNode { node, io, group_reports: Vec::new() }),
            Err(failure) => Err(failure.into_end(context.id, context.at)),
        }
    }

    /// Lets the node handle an event.
    ///
    /// # Errors
    /// The node panicked or requested too many effects. It must not be used any more.
    pub fn handle(&mut self, at: Moment, event: Event<N>) -> Result<(), End> {
        self.io.now = at.time;
        let HostedNode { node, io, .. } = self;
        panic_guard::catch_panic(|| node.step(event, io))
            .map_err(|failure| failure.into_end(self.io.id, at))
    }

    /// Takes the effects that the node has requested since the last call, in order.
    pub fn take_effects(&mut self) -> Vec<HostEffect<N>> {
        let effects = std::mem::take(&mut self.io.effects);
        self.group_reports.clear();
        let host_effects =
            effects.into_iter().filter_map(|effect| self.convert_effect(effect)).collect();
        self.io.stored_files.drop_old_values();
        host_effects
    }

    /// Takes the reports that were among the last effects, each with the name of its group.
    pub fn take_group_reports(&mut self) -> Vec<(String, GroupReport)> {
        std::mem::take(&mut self.group_reports)
    }

    fn convert_effect(&mut self, effect: Effect<N>) -> Option<HostEffect<N>> {
        let files = &mut self.io.stored_files;
        Some(match effect {
            Effect::Send { to, body } => HostEffect::Send { to, body },
            Effect::Answer { request, outcome } => HostEffect::Answer { request, outcome },
            Effect::Arm { id, after, every, timer } => {
                HostEffect::Arm { id, after: Duration::from_micros(after), every, timer }
            }
            Effect::Disarm(timer) => HostEffect::Disarm(timer),
            Effect::Write { file, upto } => {
                let (name, bytes) =
                    (files.stored_name(file).to_owned(), files.bytes(file, upto).to_vec());
                let is_cell = files.is_cell(file);
                files.mark_written(file, upto);
                HostEffect::Write { file: name, bytes, is_cell }
            }
            Effect::Sync { file, upto, token, .. } => {
                files.mark_synced(file, upto);
                let name = files.has(file).then(|| files.stored_name(file).to_owned());
                HostEffect::Sync { file: name, token }
            }
            Effect::RecordFact(fact) => HostEffect::RecordFact(fact),
            Effect::Gauge { name, value } => HostEffect::Gauge { name, value },
            Effect::ReportInGroup(report) => {
                self.group_reports.push(*report);
                return None;
            }
            // Only schedules inject disk faults, and there is none here. Nor is there a program.
            Effect::DiskFault { .. } | Effect::PartialSync { .. } | Effect::ReportFact(_) => {
                return None;
            }
        })
    }

    /// The role that the node believes it has.
    pub fn role(&self) -> Role {
        self.node.role()
    }

    /// The node's beliefs about the cluster.
    pub fn cluster_view(&self) -> ClusterView {
        self.node.cluster_view()
    }

    /// The state that properties can inspect.
    pub fn view(&self) -> N::View {
        self.node.view()
    }
}
