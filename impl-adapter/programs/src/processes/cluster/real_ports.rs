//! Chooses the ports of real nodes, and keeps them free while the nodes start and restart.
//!
//! Another socket must not get such a port, or its node would fail through no fault of its own. So the ports are below
//! those that the system gives to connections and to `bind` with port 0, and clusters reserve theirs.

use std::io::{Error, Result};
use std::net::{Ipv4Addr, UdpSocket};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::net::TcpSocket;

/// By default, Linux gives out ports from 32768 on, and other systems from 49152 on.
const PORTS: Range<u32> = 10_240..32_768;

/// A port that no other cluster on this machine gets until this is dropped.
pub(super) struct ReservedPort {
    pub number: u16,
    #[cfg(target_os = "linux")]
    _name: std::os::unix::net::UnixDatagram,
}

impl ReservedPort {
    /// Reserves a port that nobody uses.
    pub(super) fn new() -> Result<ReservedPort> {
        static TRIED: AtomicU32 = AtomicU32::new(0);
        let count = PORTS.end - PORTS.start;
        // Processes begin at different ports, and a port is used again as late as possible.
        let start = std::process::id().wrapping_mul(997) % count;
        let mut result = Err(Error::other("no port is free"));
        for _ in PORTS {
            let offset = start.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % count;
            result = ReservedPort::with_number((PORTS.start + offset) as u16);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    fn with_number(number: u16) -> Result<ReservedPort> {
        let reserved = ReservedPort {
            number,
            #[cfg(target_os = "linux")]
            _name: {
                use std::os::linux::net::SocketAddrExt;
                use std::os::unix::net::{SocketAddr, UnixDatagram};
                let name = SocketAddr::from_abstract_name(format!("schism-port-{number}"))?;
                UnixDatagram::bind_addr(&name)?
            },
        };
        // Without `SO_REUSEADDR`, this also fails for a port with connections that have just ended.
        TcpSocket::new_v4()?.bind((Ipv4Addr::LOCALHOST, number).into())?;
        UdpSocket::bind((Ipv4Addr::LOCALHOST, number))?;
        Ok(reserved)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_reserved_port_is_not_given_out_again() -> Result<()> {
        let port = ReservedPort::new()?;
        assert!(PORTS.contains(&port.number.into()));
        assert!(ReservedPort::with_number(port.number).is_err());
        assert_ne!(ReservedPort::new()?.number, port.number);
        Ok(())
    }
}
