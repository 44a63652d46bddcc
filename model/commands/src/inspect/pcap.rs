//! Writes the packets of a run as a pcapng file.
//!
//! Timestamps are the times of the report, counted from the Unix epoch. The format has no earlier ones, so the packets of
//! the setup all have the time 0. Each fault is a syslog message, which Wireshark shows between the packets.

use etherparse::{PacketBuilder, TcpHeader, TcpOptionElement};
use pcap_file::DataLink;
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use schism::NodeId;
use schism::time::Time;
use schism_simulator::{Capture, CapturedPacket, IpPacket, PacketFate, TcpFields};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

/// The most data in one segment. An IP packet has less than 64 KiB.
const SEGMENT_SIZE_MAX: usize = 60_000;
const WINDOW_SHIFT: u8 = 7;
const HOPS: u8 = 64;
const SYSLOG_PORT: u16 = 514;
/// The number of characters of a fault's description that are kept.
const MARKER_MAX: usize = 1_000;

/// Writes the packets from and to these nodes up to a time, and returns their number.
pub(super) fn write(
    path: &Path,
    capture: &Capture,
    nodes: &[NodeId],
    until: Time,
) -> io::Result<usize> {
    let markers = capture.events.iter().map(|(at, text)| {
        let text = format!("fault: {:.MARKER_MAX$}", plain_text(text));
        (at.0 as i64, syslog_message(&text), Some(text))
    });
    // Wireshark's relative times count from the first packet.
    let start = (i64::MIN, syslog_message("the capture begins"), None);
    let markers: Vec<_> = markers.chain([start]).collect();
    let is_wanted = |it: &&CapturedPacket| {
        it.sent <= until.0 as i64 && it.link.iter().any(|node| nodes.contains(node))
    };
    let packets = capture.packets.iter().filter(is_wanted);
    let count = packets.clone().count();
    let markers = markers.iter().filter(|(at, ..)| *at <= until.0 as i64);
    let markers = markers.map(|(at, packet, comment)| (*at, packet, comment.clone()));
    let mut all: Vec<_> =
        markers.chain(packets.map(|it| (it.sent, &it.packet, comment(it)))).collect();
    all.sort_by_key(|(at, ..)| *at);

    let mut writer = PcapNgWriter::new(Vec::new()).map_err(io::Error::other)?;
    let interface = InterfaceDescriptionBlock::new(DataLink::RAW, 0);
    writer.write_pcapng_block(interface).map_err(io::Error::other)?;
    let mut streams = Streams::default();
    for (at, packet, comment) in all {
        for frame in frames(packet, streams.number(packet))? {
            let comment = comment.as_deref().map(|text| CommonOption::Comment(text.into()));
            let block = EnhancedPacketBlock {
                interface_id: 0,
                timestamp: Duration::from_micros(at.try_into().unwrap_or(0)),
                original_len: frame.len() as u32,
                data: frame.into(),
                options: comment.into_iter().map(EnhancedPacketOption::Common).collect(),
            };
            writer.write_pcapng_block(block).map_err(io::Error::other)?;
        }
    }
    schism_base::result_file::write(path, writer.into_inner()).and(Ok(count))
}

/// For each source and destination, the sequence number after the data so far, and whether a `FIN` has followed.
#[derive(Default)]
struct Streams(BTreeMap<[SocketAddr; 2], (u32, bool)>);

impl Streams {
    /// The header of the next segment. The simulated kernel gives those without data no sequence number.
    fn number(&mut self, packet: &IpPacket) -> Option<TcpFields> {
        let mut tcp = packet.tcp?;
        let end = tcp.sequence.wrapping_add(packet.data.len() as u32 + u32::from(tcp.syn));
        let (next, is_closed) = self.0.entry([packet.from, packet.to]).or_insert((end, false));
        if tcp.syn {
            (*next, *is_closed) = (end, false);
        } else if packet.data.is_empty() {
            tcp.sequence = next.wrapping_add(u32::from(*is_closed && !tcp.fin));
        } else if end.wrapping_sub(*next).cast_signed() > 0 {
            *next = end;
        }
        *is_closed |= tcp.fin;
        Some(tcp)
    }
}

/// Drops the symbols and the alignment of a report's line.
fn plain_text(text: &str) -> String {
    let is_word = |word: &&str| word.chars().any(|it| it.is_ascii() || it.is_alphanumeric());
    Vec::from_iter(text.split_whitespace().filter(is_word)).join(" ")
}

fn syslog_message(text: &str) -> IpPacket {
    let nowhere = SocketAddr::from(([0, 0, 0, 0], SYSLOG_PORT));
    // The facility is `user`, and the severity `notice`.
    let data = format!("<13>{text}").into_bytes();
    IpPacket { from: nowhere, to: nowhere, receiver: NodeId(0), tcp: None, data }
}

fn comment(packet: &CapturedPacket) -> Option<String> {
    Some(match packet.fate {
        PacketFate::Lost(reason) => format!("lost: {reason}"),
        PacketFate::Delayed(taken) => format!("delayed: arrives after {taken}"),
        PacketFate::Duplicate => "duplicate".to_owned(),
        PacketFate::InTransit => "in transit at the end of the run".to_owned(),
        PacketFate::Delivered if packet.sent < 0 => {
            format!("setup: sent at -{}", Time(packet.sent.unsigned_abs()))
        }
        PacketFate::Delivered => return None,
    })
}

/// The header of the part of a segment that begins at this offset.
fn tcp_header(packet: &IpPacket, tcp: TcpFields, offset: usize) -> io::Result<TcpHeader> {
    let window = if tcp.syn { tcp.window } else { tcp.window.div_ceil(1 << WINDOW_SHIFT) };
    let sequence = tcp.sequence.wrapping_add(offset as u32);
    let window = window.try_into().unwrap_or(u16::MAX);
    let is_last = offset + SEGMENT_SIZE_MAX >= packet.data.len();
    let mut header = TcpHeader {
        syn: tcp.syn,
        rst: tcp.rst,
        fin: tcp.fin && is_last,
        psh: !packet.data.is_empty() && is_last,
        ack: tcp.acknowledgement.is_some(),
        acknowledgment_number: tcp.acknowledgement.unwrap_or(0),
        ..TcpHeader::new(packet.from.port(), packet.to.port(), sequence, window)
    };
    if tcp.syn {
        let options = [TcpOptionElement::Noop, TcpOptionElement::WindowScale(WINDOW_SHIFT)];
        header.set_options(&options).map_err(io::Error::other)?;
    }
    Ok(header)
}

/// The bytes of the IP packets that carry a datagram or a segment.
fn frames(packet: &IpPacket, tcp: Option<TcpFields>) -> io::Result<Vec<Vec<u8>>> {
    let IpPacket { from, to, data, .. } = packet;
    let long = |address| match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    };
    let size = if tcp.is_some() { SEGMENT_SIZE_MAX } else { data.len().max(1) };
    let frame = |offset: usize| {
        let builder = match (from.ip(), to.ip()) {
            (IpAddr::V4(from), IpAddr::V4(to)) => {
                PacketBuilder::ipv4(from.octets(), to.octets(), HOPS)
            }
            (from, to) => PacketBuilder::ipv6(long(from), long(to), HOPS),
        };
        let (mut frame, part) = (Vec::new(), &data[offset..data.len().min(offset + size)]);
        let written = match tcp {
            Some(tcp) => {
                builder.tcp_header(tcp_header(packet, tcp, offset)?).write(&mut frame, part)
            }
            None => builder.udp(from.port(), to.port()).write(&mut frame, part),
        };
        written.map_err(io::Error::other).and(Ok(frame))
    };
    (0..data.len().max(1)).step_by(size).map(frame).collect()
}
