//! Finds the process that has opened a connection. The kernel is asked by its interface `sock_diag`,
//! because the table in `/proc/net/tcp` has thousands of lines on a busy machine.

use crate::platform;
use std::fs::{read_dir, read_link};
use std::net::{IpAddr, SocketAddr};

/// The type of the message that asks for a socket, `SOCK_DIAG_BY_FAMILY`.
const BY_FAMILY: u16 = 20;
/// The flag of a request, `NLM_F_REQUEST`.
const REQUEST: u16 = 1;
const INET: u8 = 2;
const TCP: u8 = 6;
/// Where the answer has the number of the socket: after the header and most of `inet_diag_msg`.
const INODE_OFFSET: usize = 16 + 68;

/// The number of the client's end of a connection over IPv4.
pub(super) fn socket_number(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let (IpAddr::V4(client_ip), IpAddr::V4(server_ip)) = (client.ip(), server.ip()) else {
        return None;
    };
    // A header of type `nlmsghdr`, and then an `inet_diag_req_v2`.
    let mut request = Vec::with_capacity(72);
    request.extend_from_slice(&72_u32.to_ne_bytes());
    request.extend_from_slice(&BY_FAMILY.to_ne_bytes());
    request.extend_from_slice(&REQUEST.to_ne_bytes());
    request.extend_from_slice(&[0; 8]);
    request.extend_from_slice(&[INET, TCP, 0, 0]);
    // Sockets in any state.
    request.extend_from_slice(&u32::MAX.to_ne_bytes());
    request.extend_from_slice(&client.port().to_be_bytes());
    request.extend_from_slice(&server.port().to_be_bytes());
    for ip in [client_ip, server_ip] {
        request.extend_from_slice(&ip.octets());
        request.extend_from_slice(&[0; 12]);
    }
    // Any interface, and no cookie.
    request.extend_from_slice(&[0; 4]);
    request.extend_from_slice(&[0xff; 8]);
    let mut answer = [0; 1024];
    let length = platform::query_sockets(&request, &mut answer).ok()?;
    let kind = u16::from_ne_bytes([answer[4], answer[5]]);
    if kind != BY_FAMILY || length < INODE_OFFSET + 4 {
        return None;
    }
    let number = answer[INODE_OFFSET..].first_chunk::<4>()?;
    Some(u32::from_ne_bytes(*number)).filter(|number| *number != 0)
}

/// Whether a process has a socket open.
pub(super) fn owns_socket(process: u32, number: u32) -> bool {
    open_sockets(process).any(|socket| socket == number)
}

/// The numbers of the sockets that a process has open.
pub(super) fn open_sockets(process: u32) -> impl Iterator<Item = u32> {
    read_dir(format!("/proc/{process}/fd")).into_iter().flatten().filter_map(|file| {
        let target = read_link(file.ok()?.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

/// All `tcp` or `udp` sockets: the number of each, with its local and its remote port. See proc_net(5).
pub(super) fn socket_table(protocol: &str) -> Vec<(u32, (u16, u16))> {
    let read = |version| {
        std::fs::read_to_string(format!("/proc/net/{protocol}{version}")).unwrap_or_default()
    };
    let row = |line: &str| {
        let words: Vec<&str> = line.split_ascii_whitespace().take(10).collect();
        let port = |index: usize| u16::from_str_radix(words[index].rsplit(':').next()?, 16).ok();
        Some((words.get(9)?.parse().ok()?, (port(1)?, port(2)?)))
    };
    (read("") + &read("6")).lines().filter_map(row).collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_owner_of_a_connection_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let server = listener.local_addr().expect("it listens");
        let stream = TcpStream::connect(server).expect("it listens");
        let client = stream.local_addr().expect("it is connected");
        let number = socket_number(client, server).expect("it is open");
        assert!(owns_socket(std::process::id(), number));
        let other = SocketAddr::new(client.ip(), 1);
        assert_eq!(socket_number(other, server), None);
        drop(stream);
        assert!(!owns_socket(std::process::id(), number));
    }
}
