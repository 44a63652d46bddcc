//! Makes calls fail as the [`Conditions`] of the machine say: lookups, connections, descriptors and
//! memory. Threads of the test are spared.

#![expect(non_upper_case_globals, reason = "libc names the calls")]

use super::arguments::Call;
use crate::linux::network::interfaces::Interface;
use crate::linux::network::tcp::{Connection, Phase};
use crate::linux::{CallResult, Kernel, arch, emit, fail};
use crate::packet::{SegmentKind, is_end_of_tool};
use crate::{Conditions, Hits, Nanoseconds, Output, Packet, Usage};
use libc::*;
use schism_linux_types::{address_after, node_at};
use std::net::IpAddr;

#[derive(Default)]
pub(crate) struct HostFaults {
    conditions: Conditions,
    hits: Hits,
}

impl HostFaults {
    fn moves(&self, node: u8) -> u32 {
        self.conditions.moves.get(usize::from(node) - 1).copied().unwrap_or(0)
    }

    pub(crate) fn address_of(&self, node: u8) -> IpAddr {
        address_after(node, self.moves(node))
    }

    pub(crate) fn is_stopped(&self, node: u8) -> bool {
        self.conditions.stopped.contains(&node)
    }

    /// Returns the time that the name server takes to answer for a node.
    pub(crate) const fn begin_lookup(&mut self) -> Nanoseconds {
        self.hits.lookup = true;
        self.conditions.lookup_delay
    }

    /// The address that the name server has for a node, unless it fails.
    pub(crate) fn look_up(&mut self, node: u8, meets_faults: bool) -> Option<IpAddr> {
        let mut moves = self.moves(node);
        if meets_faults && self.conditions.lookups_fail {
            self.hits.lookup = true;
            return None;
        } else if meets_faults && self.conditions.stale_lookups && moves > 0 {
            self.hits.stale_lookup = true;
            moves -= 1;
        }
        Some(address_after(node, moves))
    }

    pub(crate) const fn has_nagle(&self) -> bool {
        self.conditions.has_nagle
    }

    pub(crate) const fn interleaves_calls(&self) -> bool {
        self.conditions.interleaves_calls
    }

    pub(crate) fn report_hits(&mut self) {
        if self.hits != Hits::default() {
            emit(Output::Hits(std::mem::take(&mut self.hits)));
        }
    }
}

/// Number of descriptors that a call opens.
const fn new_descriptors(call: &Call) -> u64 {
    match call.number {
        SYS_socketpair | arch::SYS_pipe | SYS_pipe2 => 2,
        SYS_fcntl => matches!(call.arguments[1] as i32, F_DUPFD | F_DUPFD_CLOEXEC) as u64,
        arch::SYS_signalfd | SYS_signalfd4 => (call.arguments[0] as i32 == -1) as u64,
        arch::SYS_open
        | SYS_openat
        | SYS_openat2
        | arch::SYS_creat
        | SYS_dup
        | SYS_socket
        | SYS_accept
        | SYS_accept4
        | arch::SYS_epoll_create
        | SYS_epoll_create1
        | SYS_eventfd2
        | SYS_timerfd_create
        | arch::SYS_eventfd
        | SYS_memfd_create
        | SYS_pidfd_open
        | arch::SYS_inotify_init
        | SYS_inotify_init1 => 1,
        _ => 0,
    }
}

impl Kernel {
    pub(crate) fn set_conditions(&mut self, conditions: Conditions) {
        self.faults.conditions = conditions;
        let old = self.network.address;
        let new = address_after(self.boot.node, self.faults.moves(self.boot.node));
        if new == old {
            return;
        }
        self.reset_connections(None);
        self.network.address = new;
        for id in &self.network.sockets {
            if let Ok(socket) = self.descriptors.socket(*id)
                && socket.local.ip() == old
            {
                socket.local.set_ip(new);
            }
        }
        self.announce_move(old);
    }

    /// Handles [`Input::ResetConnections`](crate::Input::ResetConnections).
    pub(crate) fn reset_connections(&mut self, peer: Option<u8>) {
        let is_hit = |it: &Connection| {
            let is_of_tool = is_end_of_tool(it.local) || is_end_of_tool(it.peer);
            peer.is_none() || (node_at(it.peer.ip()) == peer && !is_of_tool)
        };
        while let Some(id) = self.find_socket(|socket| {
            let connection = socket.connection().filter(|it| it.phase != Phase::Closed);
            connection.is_some_and(|it| !self.network.is_own(it.peer.ip()) && is_hit(it))
        }) {
            self.with_connection(id, |connection, _| connection.abort(ECONNRESET));
            self.faults.hits.reset = true;
        }
    }

    /// Receives a packet of another node. One for an earlier address is lost, unless it is from a tool or from the
    /// machine of the clients, which follows the nodes. These know only the first addresses.
    pub(crate) fn receive_from_peer(&mut self, packet: Packet) {
        let nodes = self.faults.conditions.moves.len();
        let is_of_client =
            || node_at(packet.from.ip()).is_some_and(|it| usize::from(it) > nodes) && nodes > 0;
        if packet.copy_for.is_some() {
            return self.receive_for_group(&packet, Interface::Ethernet);
        } else if packet.to.ip() != self.network.address && !packet.is_of_tool() && !is_of_client()
        {
            return;
        }
        let is_syn = packet.header.is_some_and(|header| header.kind == SegmentKind::Syn);
        if is_syn
            && self.faults.conditions.refuses_connections
            && let Some(reset) = packet.refusal()
        {
            self.faults.hits.refusal = true;
            return self.network.send(reset);
        }
        self.receive_packet(packet);
    }

    /// The limits of faults apply to each process. This is the usage of the first one.
    pub(crate) fn report_usage(&self) {
        let first = self.processes.first;
        let memory = self.space_of(first).data_size();
        emit(Output::Usage(Usage { descriptors: self.descriptors.count(first), memory }));
    }

    /// Handles a call, unless it is invalid or needs more descriptors than are left.
    pub(crate) fn dispatch_within_limits(&mut self, call: &Call) -> CallResult<u64> {
        self.check_arguments(call)?;
        let new = new_descriptors(call);
        if new > 0 && self.threads.current().progress.created.is_none() {
            let open = || self.descriptors.count(self.descriptors.current);
            let limit = self.faults.conditions.descriptors.filter(|_| !self.descriptors.is_spared);
            if limit.is_some_and(|limit| open() + new > limit) {
                self.faults.hits.limit = true;
                return fail(EMFILE);
            }
            let limit = self.descriptor_limit();
            if !self.descriptors.has_room(new, limit) {
                return fail(EMFILE);
            }
        }
        self.dispatch(call)
    }

    /// Fails if the running process may not get this number of bytes more.
    pub(crate) fn check_memory_limit(&mut self, growth: u64) -> CallResult {
        let own = self.soft_limit(RLIMIT_DATA);
        if growth > 0 && own != RLIM_INFINITY && self.space.data_size().saturating_add(growth) > own
        {
            return fail(ENOMEM);
        }
        let limit = self.faults.conditions.memory.filter(|_| !self.threads.current().is_spared);
        if growth > 0
            && limit.is_some_and(|limit| self.space.data_size().saturating_add(growth) > limit)
        {
            self.faults.hits.limit = true;
            return fail(ENOMEM);
        }
        Ok(())
    }
}
