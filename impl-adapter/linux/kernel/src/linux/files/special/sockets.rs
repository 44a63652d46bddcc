//! The tables of sockets, such as `/proc/net/tcp`; see proc_net(5). `ss` and `netstat` read them, and scripts
//! use those to learn whether a server listens.

use super::machine::lines;
use crate::linux::Kernel;
use crate::linux::calls::credentials::USER;
use crate::linux::network::sockets::{Socket, SocketState};
use crate::linux::network::tcp::statistics::State;
use libc::AF_INET;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// The columns that depend on the state of a socket.
struct Row {
    state: State,
    peer: Option<SocketAddr>,
    unsent: u64,
    unread: usize,
}

impl Row {
    /// Returns `None` if the table of this protocol leaves the socket out.
    fn of(socket: &Socket, protocol: Protocol) -> Option<Row> {
        let idle = |state| Row { state, peer: socket.peer(), unsent: 0, unread: socket.unread() };
        match (protocol, &socket.state) {
            (Protocol::Tcp, SocketState::Listening(queue)) => {
                Some(Row { unread: queue.len(), ..idle(State::Listening) })
            }
            (Protocol::Tcp, SocketState::Stream(connection)) => {
                let row = Row {
                    peer: Some(connection.peer),
                    unsent: connection.unacknowledged_bytes(),
                    ..idle(connection.state())
                };
                (row.state != State::Closed).then_some(row)
            }
            (Protocol::Udp, SocketState::Datagrams(mailbox)) if socket.local.port() != 0 => {
                Some(idle(if mailbox.peer.is_some() { State::Established } else { State::Closed }))
            }
            _ => None,
        }
    }
}

/// Each four bytes of the address are printed as a number of this processor.
fn describe_address(family: i32, address: Option<SocketAddr>) -> String {
    let bytes = match (family, address.map(|address| address.ip())) {
        (AF_INET, Some(IpAddr::V4(ip))) => ip.octets().to_vec(),
        (AF_INET, _) => Ipv4Addr::UNSPECIFIED.octets().to_vec(),
        (_, Some(IpAddr::V4(ip))) => ip.to_ipv6_mapped().octets().to_vec(),
        (_, Some(IpAddr::V6(ip))) => ip.octets().to_vec(),
        (_, None) => Ipv6Addr::UNSPECIFIED.octets().to_vec(),
    };
    let words = bytes.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    format!("{}:{:04X}", words.collect::<String>(), address.map_or(0, |address| address.port()))
}

/// The table for one protocol and one family. No timers run, and the inodes are those in `/proc/self/fd`.
pub(super) fn list(kernel: &Kernel, protocol: Protocol, family: i32) -> String {
    let addresses = match family {
        AF_INET => "local_address rem_address  ",
        _ => "local_address                         remote_address                       ",
    };
    let (last_titles, last_columns) = match protocol {
        Protocol::Tcp => ("", "20 4 0 10 -1"),
        Protocol::Udp => (" ref pointer drops", "0"),
    };
    let head = format!(
        "  sl  {addresses} st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode{last_titles}"
    );
    let sockets = kernel.all_sockets().filter(|(_, socket)| socket.family == family);
    let listed = sockets.filter_map(|(id, socket)| Some((id, socket, Row::of(socket, protocol)?)));
    let rows = listed.enumerate().map(|(slot, (id, socket, Row { state, peer, unsent, unread }))| {
        format!(
            "{slot:4}: {} {} {:02X} {unsent:08X}:{unread:08X} 00:00000000 00000000 {USER:5}        0 {id} \
             1 0000000000000000 {last_columns}",
            describe_address(family, Some(socket.local)),
            describe_address(family, peer),
            state as u8,
        )
    });
    lines([head].into_iter().chain(rows))
}
