//! Runs Maelstrom nodes in virtual time: the system and the harness that the simulator needs.

mod node;

use super::checker::{self, Cluster, is_open, run_for};
use super::clients::Clients;
use super::exchange::{Exchange, describe_errors};
use super::final_reads;
use super::options::{Distribution, Options};
use super::protocol::ProtocolError;
use crate::output::last_lines_of;
use crate::printable;
use node::SimulatedNode;
use schism::history::{History, Operation};
use schism::internal::{Capabilities, FaultSupport, SimulatedSystem};
use schism::seed::Draws;
use schism::{ClientId, Error, Io, Nemesis, NodeId, RequestId, Schedule, Time};
use schism_core::fault::FaultKind;
use schism_core::gauge::CLUSTER;
use schism_core::run_options::RunOptions;
use schism_core::secrets::Secrets;
use schism_real_time::runner::used_faults;
use schism_recording::trace::{End, Trace, ViewRecord};
use schism_search::any_node::{AnyOp, AnySpec};
use schism_search::generate::CaseStyle;
use schism_simulator::ending::{Ending, HealedCluster, Rules, Task};
use schism_simulator::{Harness, Run};
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::io::Result;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// About the time that three small nodes in an interpreted language take for a case.
const RUN_COST: Duration = Duration::from_millis(200);

/// The nodes of a command, as a system of the simulator.
pub(super) struct SimulatedMaelstrom {
    pub command: Vec<String>,
    pub options: Options,
    pub case_style: CaseStyle,
    pub clients: Box<dyn Fn() -> Box<dyn Clients> + Send + Sync>,
}

/// Whether Maelstrom nodes can have a kind of fault in virtual time.
const fn fault_support(kind: FaultKind) -> FaultSupport {
    match kind {
        FaultKind::Corruption | FaultKind::Retries => super::faults::fault_support(kind),
        FaultKind::Hurry => FaultSupport::Partial("only the wall clock"),
        FaultKind::Damage => FaultSupport::Partial("flipped bits appear only after a restart"),
        FaultKind::Disturbances => FaultSupport::Partial("DNS, connection and resource faults"),
        _ => FaultSupport::Full,
    }
}

impl SimulatedSystem for SimulatedMaelstrom {
    type Node = SimulatedNode;
    const DIAGNOSIS: schism::internal::Diagnosis = crate::DIAGNOSIS;

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::simulated();
        capabilities.run_cost = RUN_COST;
        capabilities.with_faults(fault_support).with_files().with_case_style(self.case_style)
    }

    fn harness(
        &self,
        schedule: &Schedule<AnyOp>,
        options: RunOptions,
    ) -> Box<dyn Harness<SimulatedNode>> {
        let mut exchange = Exchange::new(schedule, &self.options, (self.clients)());
        exchange.quoted.take_if(|_| !options.is_shown);
        Box::new(MaelstromHarness(Rc::new(Shared {
            command: self.command.clone(),
            distribution: self.options.distribution,
            is_shown: options.is_shown,
            exchange: RefCell::new(exchange),
            request_lines: RefCell::default(),
            primary: Cell::new(None),
            logs: RefCell::new(vec![String::new(); schedule.nodes as usize]),
            error: RefCell::new(None),
            setup_error: RefCell::new(None),
            doubt: RefCell::new(None),
        })))
    }

    fn validate(&self, _: &Nemesis) -> std::result::Result<(), Error> {
        if schism_linux_kernel::IS_SUPPORTED {
            Ok(())
        } else {
            Err(Error::new("the simulated kernel needs Linux on x86-64 or arm64 with glibc"))
        }
    }

    fn validate_schedule(&self, schedule: &Schedule<AnyOp>) -> std::result::Result<(), Error> {
        self.capabilities().validate(&used_faults(schedule))
    }
}

/// The state of a run that its nodes and its harness share.
struct Shared {
    command: Vec<String>,
    distribution: Distribution,
    is_shown: bool,
    exchange: RefCell<Exchange>,
    /// The messages of the requests that are on their way to a node.
    request_lines: RefCell<BTreeMap<RequestId, String>>,
    /// The node that answered the last write, and how often that has changed.
    primary: Cell<Option<(NodeId, u64)>>,
    /// The end of each node's standard error.
    logs: RefCell<Vec<String>>,
    /// The violation of the protocol that ended the run, with the node and its life.
    error: RefCell<Option<(NodeId, u32, ProtocolError)>>,
    /// Why the cluster does not work even without faults.
    setup_error: RefCell<Option<String>>,
    /// Why the run cannot count as a pass.
    doubt: RefCell<Option<String>>,
}

impl Shared {
    fn last_errors(&self, node: NodeId) -> String {
        describe_errors(node, &last_lines_of(&printable(&self.logs.borrow()[node.index()])))
    }
}

struct MaelstromHarness(Rc<Shared>);

impl MaelstromHarness {
    /// Keeps the error of a phase. The simulator never suspends a task, so one poll finishes it.
    fn finish_phase(&self, phase: impl Future<Output = Result<()>>) -> bool {
        match std::pin::pin!(phase).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => {
                self.0.setup_error.replace(result.as_ref().err().map(ToString::to_string));
                result.is_ok()
            }
            Poll::Pending => unreachable!("a simulated cluster waits for nothing real"),
        }
    }
}

impl Harness<SimulatedNode> for MaelstromHarness {
    fn boot(&self, io: &mut Io<SimulatedNode>) -> SimulatedNode {
        SimulatedNode::boot(Rc::clone(&self.0), io)
    }

    fn output(&self, node: NodeId) -> Option<std::cell::Ref<'_, String>> {
        std::cell::Ref::filter_map(self.0.logs.borrow(), |logs| logs.get(node.index())).ok()
    }

    fn set_up(&self, run: &mut Run<'_, '_, SimulatedNode>) {
        if !self.finish_phase(checker::set_up(&mut SimulatedCluster { shared: &self.0, run })) {
            run.end(End::Open);
        }
    }

    fn quiesce(&self, run: &mut Run<'_, '_, SimulatedNode>) {
        self.finish_phase(SimulatedCluster { shared: &self.0, run }.quiesce());
    }

    fn finish(&self, trace: &mut Trace<SimulatedNode>) {
        let shared = &self.0;
        shared.exchange.borrow_mut().complete(trace, Vec::new());
        trace.remarks.doubts.extend(shared.doubt.take());
        if trace.recording.events || shared.is_shown {
            let logs = (1..).map(NodeId).zip(shared.logs.take());
            trace.remarks.logs = logs.map(|(node, log)| (node, printable(&log))).collect();
        }
        // The only view is that of a violation, which is always recorded.
        trace.recording.views = true;
        trace.views.clear();
        let secrets = Secrets::of_command(&shared.command);
        if let Some((node, incarnation, mut error)) = shared.error.take() {
            error.hide_secrets(&secrets);
            trace.views.push(ViewRecord { at: trace.ended, node, incarnation, view: Some(error) });
            trace.end = End::Open;
        }
        let lacks_verdict = trace.end == End::Open && trace.remarks.violation.is_none();
        if let Some(reason) = shared.setup_error.take().filter(|_| lacks_verdict) {
            trace.end = End::Unreliable { reason: printable(&reason) };
        }
        trace.hide_secrets(&secrets);
    }

    fn request_sent(&self, index: usize, operation: &Operation<AnySpec>) {
        let line = self.0.exchange.borrow_mut().begin_operation(index, operation);
        self.0.request_lines.borrow_mut().extend(line.map(|line| (operation.request, line)));
    }

    fn request_ended(&self, index: usize, operation: &Operation<AnySpec>) -> Option<AnyOp> {
        self.0.exchange.borrow_mut().end_operation(index, operation)
    }

    fn load_op(&self, client: ClientId, draws: &mut Draws, unique: u64) -> Option<AnyOp> {
        self.0.exchange.borrow_mut().load_op(client, draws, unique)
    }

    fn probe(&self, unique: u64) -> AnyOp {
        self.0.exchange.borrow().clients.probe(unique)
    }

    fn latency(&self, mean: Duration, draws: &mut Draws) -> Duration {
        self.0.distribution.draw(mean, draws)
    }
}

/// A simulated run as the checker sees it.
struct SimulatedCluster<'c, 'r, 'a> {
    shared: &'c Shared,
    run: &'c mut Run<'r, 'a, SimulatedNode>,
}

impl SimulatedCluster<'_, '_, '_> {
    /// The recovery of the nodes, the write and the reads may each take the settle time, as in real time.
    async fn quiesce(&mut self) -> Result<()> {
        let settle = self.exchange().timing.settle;
        self.run.wait_for_recovery(self.now() + settle);
        final_reads::read_before_probe(self).await?;
        let Some(end) = self.run_ending().await? else { return Ok(()) };
        checker::verify_trial(self, &end)?;
        match self.run.wait_for_recovery(self.now()) {
            Some(node) => {
                let doubt = format!("{node} was not ready {settle:?} after all faults had ended");
                self.shared.doubt.replace(Some(doubt));
            }
            None => self.run.end(end),
        }
        Ok(())
    }

    /// Sends the final requests. Returns `None` if the run ends early.
    async fn run_ending(&mut self) -> Result<Option<End>> {
        let mut ending = Ending::new(self, self.now());
        let (settle, mut unanswered) = (self.rules().settle, None);
        while !self.has_ended() {
            let now = self.now();
            match ending.poll(self, now) {
                Task::Send(node, op) => _ = self.ask(node, op),
                Task::Pause(until) => run_for(self, until.since(now)).await?,
                Task::Wait(until) => {
                    self.run.wait(until.unwrap_or(now + self.run.schedule().timing.client_timeout));
                }
                Task::Probed(probe) => {
                    self.run.wait_for_recovery(now + settle);
                    unanswered = final_reads::read_after_probe(self, probe).await?;
                }
                Task::Inspect => {}
                Task::End(mut end) => {
                    if let End::Settled { unanswered_read, .. } = &mut end {
                        *unanswered_read = unanswered.or(*unanswered_read);
                    }
                    ending.add_findings(&mut self.run.extend_trace().0.remarks);
                    return Ok(Some(end));
                }
            }
        }
        Ok(None)
    }
}

impl HealedCluster<SimulatedNode> for SimulatedCluster<'_, '_, '_> {
    fn rules(&self) -> Rules {
        Rules::new(self.exchange().timing.settle, self.run.schedule().header.idle)
    }

    fn record_so_far(&self) -> &Trace<SimulatedNode> {
        self.run.trace()
    }

    fn is_pending(&self, operation: usize) -> bool {
        is_open(self, operation)
    }

    fn readers(&self) -> Vec<NodeId> {
        self.exchange().nodes().collect()
    }

    fn probe_write(&self, unique: u64) -> AnyOp {
        self.exchange().clients.probe(unique)
    }

    /// The workload chooses its own reads, as in Maelstrom.
    fn final_reads(&self) -> Option<Vec<AnyOp>> {
        Some(Vec::new())
    }
}

impl Cluster for SimulatedCluster<'_, '_, '_> {
    fn exchange(&self) -> RefMut<'_, Exchange> {
        self.shared.exchange.borrow_mut()
    }

    fn history(&self) -> &History<AnySpec> {
        &self.run.trace().history
    }

    fn now(&self) -> Time {
        self.run.now()
    }

    fn has_ended(&self) -> bool {
        self.run.is_over()
    }

    fn end_run(&mut self, end: End) {
        self.run.end(end);
    }

    fn is_ready(&self, node: NodeId) -> bool {
        self.run.node(node).is_some_and(SimulatedNode::is_ready)
    }

    fn protocol_error(&self) -> Option<String> {
        self.shared.error.borrow().as_ref().map(|(.., error)| error.text.clone())
    }

    fn last_errors(&self, node: NodeId) -> String {
        self.shared.last_errors(node)
    }

    fn record_gauge(&mut self, name: &'static str, value: u64) {
        self.run.record_gauge(CLUSTER, name, value);
    }

    fn ask(&mut self, node: NodeId, op: AnyOp) -> usize {
        self.run.send(node, op)
    }

    async fn handle_event(&mut self, deadline: Time) -> Result<()> {
        self.run.wait(deadline);
        Ok(())
    }
}
