//! The part of the harness that passes the packets of a run to the decoder of its traffic, and to the steps that edit it.

use super::SystemHarness;
use crate::processes::operator_protocol::{ToOperator, encode};
use crate::processes::simulated::server::{Message, Observations, Server};
use crate::processes::system::Topology;
use crate::processes::traffic::{Judging, Traffic};
use schism::{NodeId, Schedule};
use schism_core::fault::{Fault, TestKind};
use schism_core::schedule::{Action, Step};
use schism_linux_kernel::{Input, Packet};
use schism_recording::trace::Trace;
use schism_simulator::{ChooseError, Passage, Relayed, ReplyEdit, ReplyEditor, TrafficObserver};
use std::rc::Rc;

fn packets(message: &Message) -> &[Packet] {
    if let Message::Link(message) = message { message.packets() } else { &[] }
}

pub(super) fn new_observations(nodes: u32, system: &Topology) -> Rc<Observations> {
    let observations = Rc::<Observations>::default();
    observations.traffic.replace(Traffic::new(nodes, system.has_client()));
    observations
}

/// Whether a step waits for the response to a kind of request, or may edit a response.
pub(super) fn needs_requests<Op>(schedule: &Schedule<Op>) -> bool {
    let needs = |step: &Step<Op>| matches!(&step.action, Action::Fault(Fault::Intercept(it)) if it.request.is_some() || it.edits_reply());
    schedule.claim.has_bad_replies() || schedule.steps.iter().any(needs)
}

fn to_messages(packets: Vec<Packet>) -> Vec<Message> {
    packets.into_iter().map(|packet| Message::Link(packet.into())).collect()
}

pub(super) fn fault_steps<Op>(schedule: &Schedule<Op>) -> Vec<usize> {
    let is_fault = |index: &usize| matches!(&schedule.steps[*index].action, Action::Fault(it) if it.kind().is_some());
    (0..schedule.steps.len()).filter(is_fault).collect()
}

impl SystemHarness {
    /// Sends [`ToOperator::ReplyReplaced`] if it is due.
    pub(super) fn announce_replaced_reply(&self) {
        if std::mem::take(&mut self.observations.traffic.borrow_mut().has_replaced_reply) {
            let message = Input::Message(encode(&ToOperator::ReplyReplaced));
            self.state.borrow_mut().operator.inputs.push(message);
        }
    }

    /// Adds the counts and the calls of an application to the record.
    pub(super) fn record_traffic(&self, trace: &mut Trace<Server>) {
        let (system, tests) = (&self.system.system, &self.state.borrow().tests);
        if system.is_application() {
            let tests = (0..).map_while(|job| Some((job, tests.name_of(job)?)));
            let tests = tests.filter(|(_, name)| TestKind::of(name) != Some(TestKind::First));
            let traffic = self.observations.traffic.take();
            let faults = self.fault_steps.iter().filter_map(|index| trace.steps.get(*index));
            let times = faults.filter_map(|record| Some(record.ran_at?.time));
            let judging = Judging {
                name_of: &|node| system.name_of(node),
                secrets: &system.secrets(),
                expected_errors: system.expected_errors(),
                first_fault: times.clone().min(),
                last_fault: times.max(),
            };
            let role_of = |node: NodeId| Some(&*self.claim.named_nodes.get(node.index())?.role);
            traffic.count_dependencies(role_of, &mut trace.remarks.account);
            let results = (&mut trace.remarks.account, &mut trace.remarks.own_checks);
            trace.remarks.processes.traffic =
                traffic.finish(&judging, system.is_smoke_test(), tests, results);
        }
    }
}

impl TrafficObserver<Message> for SystemHarness {
    fn observe(&self, passage: Passage, message: &Message) {
        if self.decodes_requests || passage.is_recorded {
            let traffic = &mut *self.observations.traffic.borrow_mut();
            packets(message).iter().for_each(|packet| traffic.observe(passage, packet));
        }
    }

    fn describe(&self, link: [NodeId; 2], message: &Message) -> Option<String> {
        let traffic = self.observations.traffic.borrow();
        let segments = packets(message).iter().filter(|it| it.is_tcp() && it.has_data());
        let texts = Vec::from_iter(segments.map(|packet| traffic.describe(link, packet)));
        let is_exit =
            matches!(message, Message::Link(it) if schism_linux_node::packet(it).is_none());
        let start = if is_exit { "FIN (all connections), " } else { "" };
        (!texts.is_empty()).then(|| format!("{start}{}", texts.join(", ")))
    }

    fn kind_of_request(&self, link: [NodeId; 2], response: &Message) -> Option<String> {
        // Recording must not change which step applies.
        let packet = packets(response).first().filter(|_| self.decodes_requests)?;
        self.observations.traffic.borrow().kind_of_request(link, packet)
    }

    fn end_setup(&self) {
        self.observations.traffic.borrow_mut().end_setup();
    }
}

impl ReplyEditor<Message> for SystemHarness {
    fn offer_requests(&self, link: [NodeId; 2], message: &Message, choose: ChooseError<'_>) {
        if let Some(packet) = packets(message).first() {
            self.observations.traffic.borrow_mut().offer_requests(link, packet, choose);
        }
    }

    fn edit_reply(
        &self,
        link: [NodeId; 2],
        reply: &Message,
        step: usize,
        edit: ReplyEdit,
    ) -> Result<(), &'static str> {
        let traffic = &mut *self.observations.traffic.borrow_mut();
        let begun =
            packets(reply).first().and_then(|it| traffic.edit_reply(link, it, (step, edit)));
        begun.ok_or("its connection was ending, or another step was changing it")
    }

    fn relay(
        &self,
        link: [NodeId; 2],
        mut message: Message,
        has_arrived: bool,
    ) -> Relayed<Message> {
        let traffic = &mut *self.observations.traffic.borrow_mut();
        let Message::Link(inner) = &mut message else { return Relayed::new(vec![message]) };
        let Some(packet) = schism_linux_node::packet(inner) else {
            inner.replace_remains(|it| traffic.relay(link, it, (has_arrived, true)).forward);
            return Relayed::new(vec![message]);
        };
        let Relayed { forward, rest, back, outcomes } =
            traffic.relay(link, packet.clone(), (has_arrived, false));
        let [forward, rest, back] = [forward, rest, back].map(to_messages);
        Relayed { forward, rest, back, outcomes }
    }

    fn release(&self, step: usize, bytes: Option<u32>) -> Vec<Message> {
        to_messages(self.observations.traffic.borrow_mut().release(step, bytes))
    }

    fn end_edits(&self) {
        self.observations.traffic.borrow_mut().end_edits();
    }
}
