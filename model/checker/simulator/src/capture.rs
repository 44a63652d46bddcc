//! Keeps the packets and the machines of a run for Wireshark and gdb, and gives them and the nodes' output the times that
//! reports show. Also shows each message to the decoder of the traffic. Nothing of this changes the run.

use super::{MessageInTransit, Run, Simulator};
use schism_core::ip_packet::IpPacket;
use schism_core::node::Node;
use schism_history::history::Moment;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_recording::output_times::SignedTime;
use schism_recording::trace::LossCause;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

/// The moment and the process of a node to open, and the tools for it.
#[derive(Clone, Default, Debug)]
pub struct DebugRequest {
    /// The events of this time have happened.
    pub at: Time,
    /// The id of a process, its name, or a part of its command line.
    pub process: Option<String>,
    /// The core file to write.
    pub core: Option<PathBuf>,
    /// Whether to start gdb.
    pub starts_gdb: bool,
    /// A port on which to wait for a debugger instead.
    pub port: Option<u16>,
}

/// One incarnation of a node on the simulated kernel, which can be replayed alone.
pub trait RecordedMachine {
    /// The number of its events so far.
    fn count_events(&self) -> usize;

    /// Carries out a request, given the time of each event. Returns `false` if no program has run on this machine.
    ///
    /// # Errors
    /// The reason why the process cannot be opened.
    fn open(
        &self,
        times: &[i64],
        request: &DebugRequest,
        print: &mut dyn FnMut(&str),
    ) -> Result<bool, String>;
}

/// The [note](schism_core::node::Io::notes) in which an adapter leaves each new machine, if the run's options ask for that.
#[derive(Default)]
pub struct NewMachines(pub Vec<Box<dyn RecordedMachine>>);

/// Reads the messages between the programs of a run. A link is a sender and a receiver.
pub trait TrafficObserver<Message> {
    /// Takes a message at one stage of its way.
    fn observe(&self, passage: Passage, message: &Message);

    /// The text of an observed message for the record, if it has a better one than that of `Debug`.
    fn describe(&self, link: [NodeId; 2], message: &Message) -> Option<String>;

    /// The kind of request, such as `COMMIT`, to which a message responds that is about to be sent.
    fn kind_of_request(&self, link: [NodeId; 2], response: &Message) -> Option<String>;

    /// The time of the run begins anew.
    fn end_setup(&self);
}

/// A point on the way of a message.
#[derive(Clone, Copy, Debug)]
pub struct Passage {
    /// The sender and the receiver. The machine of the clients follows the last node.
    pub link: [NodeId; 2],
    /// How far the message has come.
    pub stage: PassageStage,
    /// The present moment.
    pub at: Moment,
    /// Whether the run records all events.
    pub is_recorded: bool,
}

/// See [`Passage`].
#[derive(Clone, Copy, Debug)]
pub enum PassageStage {
    /// It leaves its sender.
    Sent,
    /// It reaches the machine of its receiver.
    Arrived {
        /// That of the receiver.
        incarnation: u32,
    },
    /// It will never arrive.
    Lost,
}

/// A packet as it left its sender.
#[derive(Debug)]
pub struct CapturedPacket {
    /// Microseconds on the clock of reports; negative in the setup.
    pub sent: i64,
    /// The sender and the receiver. The machine of the clients follows the last node.
    pub link: [NodeId; 2],
    /// Its content.
    pub packet: IpPacket,
    /// The outcome of its transmission.
    pub fate: PacketFate,
}

/// The outcome of the transmission of a [`CapturedPacket`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PacketFate {
    /// It was still on its way at the end of the run.
    InTransit,
    /// It has arrived after the usual latency.
    Delivered,
    /// It has arrived after this longer time.
    Delayed(Time),
    /// It is a further copy, which has arrived at its time.
    Duplicate,
    /// Holds the reason.
    Lost(&'static str),
}

/// The packets, the faults and the machines of a whole run.
#[derive(Default)]
pub struct Capture {
    /// In the order in which they were sent.
    pub packets: Vec<CapturedPacket>,
    /// Descriptions of the faults, and of the starts and ends of nodes, in the order of their times.
    pub events: Vec<(Time, String)>,
    /// The indices of the packets of each message that is on its way, by its event and its key.
    in_transit: BTreeMap<(u64, u64), Range<usize>>,
    machines: Vec<(NodeId, Box<dyn RecordedMachine>, Vec<SignedTime>)>,
}

impl Capture {
    /// Whether the nodes have run on the simulated kernel.
    #[must_use]
    pub const fn has_machines(&self) -> bool {
        !self.machines.is_empty()
    }

    /// Opens the last incarnation of a node that has begun by the time of the request.
    ///
    /// # Errors
    /// No program has run there, or it cannot be opened.
    pub fn debug(
        &self,
        node: NodeId,
        request: &DebugRequest,
        print: &mut dyn FnMut(&str),
    ) -> Result<(), String> {
        for (_, machine, times) in self.machines.iter().rev().filter(|it| it.0 == node) {
            let has_begun = times.first().is_some_and(|first| *first <= request.at.0 as i64);
            if has_begun && machine.open(times, request, print)? {
                return Ok(());
            }
        }
        Err(format!("no program has run on {node} by {}", request.at))
    }

    fn add(&mut self, now: Time, link: [NodeId; 2], packets: Vec<IpPacket>, fate: PacketFate) {
        let sent = now.0 as i64;
        let captured =
            packets.into_iter().map(|packet| CapturedPacket { sent, link, packet, fate });
        self.packets.extend(captured);
    }
}

impl<N: Node> Simulator<'_, N> {
    #[inline]
    pub(super) fn traffic(&self) -> Option<&dyn TrafficObserver<N::Message>> {
        self.environment.harness?.traffic()
    }

    /// `has_arrived` is `None` for a message that only begins its way.
    #[inline]
    fn observe_passage(&self, link: [NodeId; 2], body: &N::Message, has_arrived: Option<bool>) {
        let Some(traffic) = self.traffic() else { return };
        let stage = match has_arrived {
            None => PassageStage::Sent,
            Some(false) => PassageStage::Lost,
            Some(true) => {
                let receiver = self.processes.get(link[1].index());
                PassageStage::Arrived { incarnation: receiver.map_or(0, |it| it.io.incarnation) }
            }
        };
        let (at, is_recorded) = (self.moment(), self.records_events());
        traffic.observe(Passage { link, stage, at, is_recorded }, body);
    }

    /// The text of a message in the record of events.
    pub(super) fn describe_message(&self, link: [NodeId; 2], body: &N::Message) -> String {
        let decoded = self.traffic().and_then(|traffic| traffic.describe(link, body));
        decoded.unwrap_or_else(|| super::trace_recorder::brief(body))
    }

    /// Gives the present time to all that a node's machine has done in its event.
    #[cold]
    pub(super) fn record_machine_times(&mut self, id: NodeId) {
        let (io, now) = (&mut self.processes[id.index()].io, self.now.0 as SignedTime);
        if !io.host.is_simulated {
            return;
        }
        let times = self.trace.remarks.processes.output_times.entry(id).or_default();
        if let Some(output) = self.environment.harness.and_then(|harness| harness.output(id)) {
            times.update(&output, now);
        }
        let Some(capture) = self.mode.capture else { return };
        let machines = &mut capture.borrow_mut().machines;
        machines.extend(io.notes::<NewMachines>().0.drain(..).map(|it| (id, it, Vec::new())));
        if let Some((_, machine, times)) = machines.iter_mut().rfind(|it| it.0 == id) {
            times.resize(machine.count_events(), now);
        }
    }

    /// Moves the times so far before 0, at the end of a setup of this length.
    pub(super) fn shift_machine_times(&mut self, setup: Time) {
        self.traffic().into_iter().for_each(TrafficObserver::end_setup);
        let shift = |time: &mut SignedTime| *time -= setup.0 as SignedTime;
        self.trace
            .remarks
            .processes
            .output_times
            .values_mut()
            .flat_map(|it| &mut it.lines)
            .for_each(shift);
        let Some(capture) = self.mode.capture else { return };
        let Capture { packets, machines, .. } = &mut *capture.borrow_mut();
        packets.iter_mut().map(|packet| &mut packet.sent).for_each(shift);
        machines.iter_mut().flat_map(|(.., times)| times).for_each(shift);
    }

    #[inline]
    pub(super) fn capture_sent(&self, link: [NodeId; 2], body: &N::Message, key: u64) {
        self.observe_passage(link, body, self.is_operator(link[1]).then_some(true));
        let Some(capture) = self.mode.capture else { return };
        let capture = &mut *capture.borrow_mut();
        let (first, mut packets) = (capture.packets.len(), N::ip_packets(body));
        if self.is_operator(link[1]) {
            // The operator passes the packets of its commands on, and they are captured then.
            packets.retain(|packet| packet.receiver == link[1]);
            return capture.add(self.now, link, packets, PacketFate::Delivered);
        }
        capture.add(self.now, link, packets, PacketFate::InTransit);
        capture.in_transit.insert((self.order, key), first..capture.packets.len());
    }

    /// Notes that a message has arrived, or else why it is lost.
    #[inline]
    pub(super) fn capture_fate(&self, message: &MessageInTransit<N>, loss: Option<LossCause>) {
        self.observe_passage([message.from, message.to], &message.body, Some(loss.is_none()));
        let Some(capture) = self.mode.capture else { return };
        let capture = &mut *capture.borrow_mut();
        let MessageInTransit { from, to, key, sent, .. } = *message;
        let lost = loss.map(|cause| PacketFate::Lost(cause.label()));
        let Some(indices) = capture.in_transit.remove(&(sent, key)) else {
            let fate = lost.unwrap_or(PacketFate::Duplicate);
            return capture.add(self.now, [from, to], N::ip_packets(&message.body), fate);
        };
        let latency = self.schedule.timing.latency + self.schedule.claim.region_latency(from, to);
        for packet in &mut capture.packets[indices] {
            let taken = Time((self.now.0 as i64).abs_diff(packet.sent));
            let is_late = taken > Time::ZERO + latency;
            let arrival = if is_late { PacketFate::Delayed(taken) } else { PacketFate::Delivered };
            packet.fate = lost.unwrap_or(arrival);
        }
    }
}

impl<N: Node> Run<'_, '_, N> {
    /// Notes that a message of the operator reaches a node's machine now, together with the refusal that it gets there.
    pub fn capture_arrival(&self, [from, to]: [NodeId; 2], body: &N::Message) {
        let process = &self.0.processes[to.index()];
        self.0.observe_passage([from, to], body, Some(!process.is_down()));
        if let Some(capture) = self.0.mode.capture {
            let lost = PacketFate::Lost(LossCause::ReceiverDown.label());
            let fate = if process.is_down() { lost } else { PacketFate::Delivered };
            capture.borrow_mut().add(self.now(), [from, to], N::ip_packets(body), fate);
        }
        let refuses = process.is_down() && !process.lost_power;
        if let Some(refusal) = N::reply_after_exit(body).filter(|_| refuses) {
            self.0.capture_sent([to, from], &refusal, 0);
        }
    }
}
