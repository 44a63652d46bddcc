//! Says for each socket option of Linux 6.1 what the kernel does with it. The options are those of socket(7), tcp(7),
//! udp(7), ip(7), ipv6(7) and the headers that these name.

use crate::linux::network::tcp::{BUFFER_SIZE, ORPHAN_SECONDS, SEGMENT_SIZE, SYN_RETRIES};
use libc::*;
use schism_linux_trap::Errno;

// libc lacks these.
const IP_RECVERR_RFC4884: i32 = 26;
const IP_LOCAL_PORT_RANGE: i32 = 51;
const IPV6_RECVERR_RFC4884: i32 = 31;
const TCP_TX_DELAY: i32 = 37;

const MINUS_ONE: u32 = u32::MAX;

/// The kernel's treatment of an option. A purpose follows the name of the call in a report.
pub(super) enum Support {
    /// The option is simulated, or only tunes. It has this size in bytes.
    Stored { size: usize, default: u128 },
    /// Another value would change what a program sees, and leaves the run without a verdict.
    OnlyDefault { default: u32, purpose: &'static str },
    /// Linux answers an ordinary user with this error.
    Refused(Errno),
    /// Programs probe for this feature, and do without it.
    Hidden(&'static str),
    /// Any use leaves the run without a verdict.
    Missing(&'static str),
    /// Linux 6.1 has no such option, but a later one may.
    Unknown,
}

const fn integer(default: u32) -> Support {
    Support::Stored { size: 4, default: default as u128 }
}

const fn only_off(purpose: &'static str) -> Support {
    Support::OnlyDefault { default: 0, purpose }
}

pub(super) const fn support(level: i32, name: i32) -> Support {
    match (level, name) {
        (SOL_SOCKET, _) => of_socket(name),
        (IPPROTO_TCP, _) => of_tcp(name),
        (IPPROTO_IP | IPPROTO_IPV6, MCAST_BLOCK_SOURCE..=MCAST_MSFILTER)
        | (IPPROTO_IP, IP_UNBLOCK_SOURCE..=IP_MSFILTER) => {
            Support::Missing("for multicast from chosen sources")
        }
        (IPPROTO_IP, _) => of_ipv4(name),
        (IPPROTO_IPV6, _) => of_ipv6(name),
        (IPPROTO_UDP, UDP_NO_CHECK6_TX | UDP_NO_CHECK6_RX)
        | (SOL_NETLINK, NETLINK_NO_ENOBUFS | NETLINK_EXT_ACK | NETLINK_CAP_ACK) => integer(0),
        (IPPROTO_UDP, UDP_CORK) => only_off("to join writes into one datagram"),
        (IPPROTO_UDP, UDP_ENCAP) => only_off("for a tunnel"),
        (IPPROTO_UDP, UDP_SEGMENT | UDP_GRO) => Support::Hidden("offloading to a network card"),
        (SOL_NETLINK, NETLINK_GET_STRICT_CHK) => Support::Hidden("filters of netlink"),
        _ => Support::Unknown,
    }
}

const fn of_socket(name: i32) -> Support {
    match name {
        SO_RCVTIMEO | SO_SNDTIMEO => Support::Stored { size: 16, default: 0 },
        SO_LINGER => Support::Stored { size: 8, default: 0 },
        SO_MAX_PACING_RATE => Support::Stored { size: 8, default: u64::MAX as u128 },
        SO_RCVBUF | SO_SNDBUF => integer(BUFFER_SIZE as u32),
        SO_INCOMING_CPU => integer(MINUS_ONE),
        SO_TXREHASH => integer(1),
        // The calls that send or receive urgent data report that themselves.
        SO_REUSEADDR | SO_REUSEPORT | SO_KEEPALIVE | SO_BROADCAST | SO_PRIORITY | SO_MARK
        | SO_PASSCRED | SO_DONTROUTE | SO_OOBINLINE | SO_NO_CHECK | SO_BSDCOMPAT | SO_PASSSEC
        | SO_WIFI_STATUS | SO_NOFCS | SO_LOCK_FILTER | SO_SELECT_ERR_QUEUE | SO_BUSY_POLL
        | SO_PREFER_BUSY_POLL | SO_BUSY_POLL_BUDGET | SO_CNX_ADVICE | SO_BUF_LOCK
        | SO_RESERVE_MEM | SO_DEBUG => integer(0),
        SO_RCVLOWAT => {
            Support::OnlyDefault { default: 1, purpose: "to wait for more than one byte" }
        }
        SO_PEEK_OFF => Support::OnlyDefault { default: MINUS_ONE, purpose: "to peek at an offset" },
        SO_TIMESTAMP
        | SO_TIMESTAMPNS
        | SO_TIMESTAMPING
        | SO_TIMESTAMP_NEW..=SO_TIMESTAMPING_NEW => only_off("for the times of packets"),
        SO_RXQ_OVFL | SO_RCVMARK => only_off("for details of received packets"),
        SO_BINDTOIFINDEX => only_off("to bind to an interface"),
        SO_BINDTODEVICE => Support::Missing("to bind to an interface"),
        SO_ATTACH_FILTER
        | SO_DETACH_FILTER
        | SO_DETACH_REUSEPORT_BPF
        | SO_ATTACH_BPF..=SO_ATTACH_REUSEPORT_EBPF => Support::Missing("for a filter of packets"),
        SO_TXTIME => Support::Missing("to send packets at chosen times"),
        SO_RCVTIMEO_NEW | SO_SNDTIMEO_NEW => {
            Support::Missing("for the timeouts of 32-bit programs")
        }
        SO_PEERNAME | SO_PEERGROUPS => Support::Missing("for details of the peer"),
        SO_ZEROCOPY => Support::Hidden("sending without a copy"),
        SO_MEMINFO | SO_BPF_EXTENSIONS | SO_NETNS_COOKIE => Support::Hidden("details of a socket"),
        SO_RCVBUFFORCE | SO_SNDBUFFORCE => Support::Refused(EPERM),
        // These can only be read, or need a security module.
        SO_TYPE
        | SO_ERROR
        | SO_PEERCRED
        | SO_SNDLOWAT
        | SO_ACCEPTCONN
        | SO_PROTOCOL
        | SO_DOMAIN
        | SO_INCOMING_NAPI_ID
        | SO_COOKIE
        | SO_PEERSEC
        | SO_SECURITY_AUTHENTICATION..=SO_SECURITY_ENCRYPTION_NETWORK => {
            Support::Refused(ENOPROTOOPT)
        }
        _ => Support::Unknown,
    }
}

const fn of_tcp(name: i32) -> Support {
    match name {
        TCP_KEEPIDLE => integer(7_200),
        TCP_KEEPINTVL => integer(75),
        TCP_KEEPCNT => integer(9),
        TCP_MAXSEG => integer(SEGMENT_SIZE as u32),
        TCP_SYNCNT => integer(SYN_RETRIES),
        TCP_LINGER2 => integer(ORPHAN_SECONDS),
        TCP_CONGESTION => {
            Support::Stored { size: 16, default: u64::from_le_bytes(*b"cubic\0\0\0") as u128 }
        }
        // No peer hands out a cookie for a fast open, so each connection has a whole handshake.
        TCP_NODELAY
        | TCP_CORK
        | TCP_QUICKACK
        | TCP_USER_TIMEOUT
        | TCP_FASTOPEN
        | TCP_FASTOPEN_CONNECT
        | TCP_FASTOPEN_NO_COOKIE
        | TCP_FASTOPEN_KEY
        | TCP_DEFER_ACCEPT
        | TCP_NOTSENT_LOWAT
        | TCP_WINDOW_CLAMP
        | TCP_THIN_LINEAR_TIMEOUTS
        | TCP_THIN_DUPACK => integer(0),
        TCP_TX_DELAY => only_off("to delay packets"),
        TCP_SAVE_SYN => only_off("for the first packet of a connection"),
        TCP_SAVED_SYN => Support::Missing("for the first packet of a connection"),
        TCP_MD5SIG | TCP_MD5SIG_EXT => Support::Hidden("signatures of packets"),
        TCP_INQ | TCP_CC_INFO => Support::Hidden("details of a connection"),
        TCP_ULP => Support::Hidden("TLS in the kernel"),
        TCP_ZEROCOPY_RECEIVE => Support::Hidden("receiving without a copy"),
        TCP_REPAIR..=TCP_REPAIR_OPTIONS | TCP_TIMESTAMP | TCP_REPAIR_WINDOW => {
            Support::Refused(EPERM)
        }
        TCP_INFO => Support::Refused(ENOPROTOOPT),
        _ => Support::Unknown,
    }
}

const fn of_ipv4(name: i32) -> Support {
    match name {
        IP_TTL => integer(64),
        IP_MULTICAST_TTL | IP_MULTICAST_LOOP | IP_MULTICAST_ALL => integer(1),
        // No packet has options or fragments.
        IP_TOS
        | IP_RECVTOS
        | IP_PKTINFO
        | IP_MTU_DISCOVER
        | IP_BIND_ADDRESS_NO_PORT
        | IP_FREEBIND
        | IP_RECVTTL
        | IP_RECVERR
        | IP_MULTICAST_IF
        | IP_RECVOPTS
        | IP_RETOPTS
        | IP_PASSSEC
        | IP_RECVFRAGSIZE
        | IP_RECVERR_RFC4884 => integer(0),
        IP_TRANSPARENT => only_off("to use the address of another machine"),
        IP_ORIGDSTADDR | IP_CHECKSUM => only_off("for details of received packets"),
        IP_MINTTL => only_off("for a filter of packets"),
        IP_UNICAST_IF => only_off("to bind to an interface"),
        IP_OPTIONS | IP_PKTOPTIONS => Support::Hidden("options in the headers of packets"),
        IP_MTU => Support::Hidden("the largest packet of a route"),
        IP_LOCAL_PORT_RANGE => Support::Hidden("a range of ports for one socket"),
        IP_IPSEC_POLICY | IP_XFRM_POLICY => Support::Refused(EPERM),
        // These are for raw sockets, or can only be set.
        IP_HDRINCL | IP_ROUTER_ALERT | IP_NODEFRAG | IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP => {
            Support::Refused(ENOPROTOOPT)
        }
        _ => Support::Unknown,
    }
}

const fn of_ipv6(name: i32) -> Support {
    match name {
        IPV6_UNICAST_HOPS => integer(64),
        IPV6_MULTICAST_HOPS | IPV6_MULTICAST_LOOP | IPV6_MULTICAST_ALL | IPV6_AUTOFLOWLABEL => {
            integer(1)
        }
        // No packet has extension headers, fragments or a flow label.
        IPV6_V6ONLY
        | IPV6_TCLASS
        | IPV6_RECVTCLASS
        | IPV6_RECVPKTINFO
        | IPV6_MTU_DISCOVER
        | IPV6_DONTFRAG
        | IPV6_RECVHOPLIMIT
        | IPV6_RECVERR
        | IPV6_MULTICAST_IF
        | IPV6_RECVHOPOPTS
        | IPV6_RECVRTHDR
        | IPV6_RECVDSTOPTS
        | IPV6_RECVPATHMTU
        | IPV6_RECVFRAGSIZE
        | IPV6_FLOWINFO
        | IPV6_FLOWINFO_SEND
        | IPV6_ADDR_PREFERENCES
        | IPV6_RECVERR_RFC4884
        | IPV6_ROUTER_ALERT_ISOLATE
        | IPV6_2292HOPOPTS..=IPV6_2292RTHDR => integer(0),
        IPV6_TRANSPARENT | IPV6_FREEBIND => only_off("to use the address of another machine"),
        IPV6_ORIGDSTADDR | IPV6_2292PKTINFO | IPV6_2292HOPLIMIT => {
            only_off("for details of received packets")
        }
        IPV6_MINHOPCOUNT => only_off("for a filter of packets"),
        IPV6_UNICAST_IF => only_off("to bind to an interface"),
        IPV6_PKTINFO => Support::Missing("to bind to an interface"),
        IPV6_ADDRFORM => Support::Missing("to change the family of a socket"),
        IPV6_JOIN_ANYCAST | IPV6_LEAVE_ANYCAST => Support::Missing("for anycast"),
        IPV6_HOPOPTS | IPV6_RTHDRDSTOPTS | IPV6_RTHDR | IPV6_DSTOPTS | IPV6_2292PKTOPTIONS
        | IPV6_FLOWLABEL_MGR => Support::Hidden("options in the headers of packets"),
        IPV6_MTU | IPV6_PATHMTU => Support::Hidden("the largest packet of a route"),
        IPV6_IPSEC_POLICY | IPV6_XFRM_POLICY => Support::Refused(EPERM),
        // These are for raw sockets or for single messages, or can only be set.
        IPV6_CHECKSUM | IPV6_NEXTHOP | IPV6_AUTHHDR | IPV6_ROUTER_ALERT | IPV6_HDRINCL
        | IPV6_HOPLIMIT | IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP => {
            Support::Refused(ENOPROTOOPT)
        }
        _ => Support::Unknown,
    }
}
