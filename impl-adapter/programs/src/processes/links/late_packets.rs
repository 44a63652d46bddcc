//! Delays packets between namespaces. Many kernels lack `netem`, so rules divert the packets of a slow
//! link to the hub, where this module receives them and sends them on later.

use super::{LinkSetting, node_at};
use crate::{Task, platform};
use std::collections::BTreeMap;
use std::io::Result;
use std::net::Ipv4Addr;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Number of packets that can be under way. Further ones are lost, as in a router.
const PACKETS_MAX: usize = 1 << 16;

/// Forwards the packets between nodes that reach the hub. The calling thread must be in its namespace.
pub(super) fn forward(states: watch::Receiver<Vec<LinkSetting>>) -> Result<Task> {
    let [input, output] = platform::open_packet_sockets()?.map(UdpSocket::from_std);
    let (input, output) = (input?, output?);
    // The link of a packet and its destination, unless it is not between two nodes.
    let route = move |packet: &[u8]| {
        let address = |at: usize| Some(Ipv4Addr::from(*packet.get(at..)?.first_chunk::<4>()?));
        let (states, to) = (states.borrow(), address(16)?);
        let nodes = states.len().isqrt();
        let link = node_at(address(12)?, nodes)?.index() * nodes + node_at(to, nodes)?.index();
        Some((states[link], to)).filter(|(link, _)| !link.is_cut)
    };
    Ok(Task::spawn(async move {
        let mut packets: BTreeMap<(Instant, u64), Vec<u8>> = BTreeMap::new();
        let mut buffer = vec![0; 1 << 16];
        for turn in 0_u64.. {
            let due = packets.first_key_value().map(|((due, _), _)| *due);
            tokio::select! {
                read = input.recv(&mut buffer), if packets.len() < PACKETS_MAX => {
                    let packet = &buffer[..read.unwrap_or(0)];
                    let Some((link, _)) = route(packet) else { continue };
                    packets.insert((Instant::now() + link.delay, turn), packet.to_vec());
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    let Some((_, mut packet)) = packets.pop_first() else { continue };
                    let Some((_, to)) = route(&packet) else { continue };
                    set_checksum(&mut packet);
                    // Ignore errors: a network may lose a packet.
                    let _ = output.send_to(&packet, (to, 0)).await;
                }
            }
        }
    }))
}

/// Computes the checksum of TCP or UDP in a packet of at least 20 bytes. The sender has left that to
/// its network card, except in fragments.
fn set_checksum(packet: &mut [u8]) {
    const TCP: u8 = 6;
    const UDP: u8 = 17;
    let start = usize::from(packet[0] & 0xf) * 4;
    let is_fragment = u16::from_be_bytes([packet[6], packet[7]]) & 0x3fff != 0;
    let field = match packet[9] {
        TCP => start + 16..start + 18,
        UDP => start + 6..start + 8,
        _ => return,
    };
    if is_fragment || field.end > packet.len() {
        return;
    }
    packet[field.clone()].fill(0);
    let word = |pair: &[u8]| usize::from(pair[0]) * 256 + usize::from(*pair.get(1).unwrap_or(&0));
    let words: usize = packet[12..20].chunks(2).chain(packet[start..].chunks(2)).map(word).sum();
    let sum = words + usize::from(packet[9]) + packet.len() - start;
    // In ones' complement arithmetic. The result is never 0, which means no checksum in UDP.
    packet[field].copy_from_slice(&(0xffff - (sum % 0xffff) as u16).to_be_bytes());
}
