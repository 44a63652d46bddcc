//! Hands the kernel's recordings and packets to the simulator, when it captures a run for gdb or Wireshark.

use schism::{Io, Node, NodeId};
use schism_linux_kernel::{DebugOptions, Header, Machine, Packet, Recording, SegmentKind};
use schism_simulator::{DebugRequest, IpPacket, NewMachines, RecordedMachine, TcpFields};

struct Recorded(Recording);

impl RecordedMachine for Recorded {
    fn count_events(&self) -> usize {
        self.0.count_events()
    }

    fn open(
        &self,
        times: &[i64],
        request: &DebugRequest,
        print: &mut dyn FnMut(&str),
    ) -> Result<bool, String> {
        self.0.open(&mut DebugOptions {
            times,
            at: request.at.0.try_into().unwrap_or(i64::MAX),
            process: request.process.as_deref(),
            core: request.core.as_deref(),
            starts_gdb: request.starts_gdb,
            port: request.port,
            print,
        })
    }
}

/// Must come before the first event of the machine.
pub(crate) fn record_if_asked<N: Node>(machine: &mut Machine, io: &mut Io<N>) {
    if io.host.options.records_machines {
        io.notes::<NewMachines>().0.push(Box::new(Recorded(machine.start_recording())));
    }
}

/// The kernel counts each stream from 0. Wireshark tells connections with equal ports apart by their first numbers.
const fn initial_sequence(tag: u64) -> u64 {
    tag.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

fn tcp_fields(header: Header, is_last: bool) -> TcpFields {
    let Header { kind, sender, receiver, position, received, window_end } = header;
    let (syn, rst) =
        (matches!(kind, SegmentKind::Syn | SegmentKind::SynAck), kind == SegmentKind::Reset);
    let acknowledgement = (initial_sequence(receiver) + 1 + received) as u32;
    TcpFields {
        sequence: (initial_sequence(sender) + if syn { 0 } else { 1 + position }) as u32,
        acknowledgement: (kind != SegmentKind::Syn && !rst).then_some(acknowledgement),
        window: window_end.saturating_sub(received),
        syn,
        fin: kind == SegmentKind::Fin || is_last,
        rst,
    }
}

/// `is_last` says that the sender's process has ended, which closes the connection.
pub(crate) fn to_ip_packet(packet: &Packet, is_last: bool) -> IpPacket {
    IpPacket {
        from: packet.from,
        to: packet.to,
        receiver: NodeId(packet.receiver().unwrap_or(0).into()),
        tcp: packet.header.map(|header| tcp_fields(header, is_last)),
        data: packet.bytes.clone(),
    }
}
