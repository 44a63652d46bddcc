//! Turns each [`HostFault`] into the conditions of a node's kernel, and reports which faults a call met.

use schism::{Io, Node, Time};
use schism_core::fault::{HostFault, MemoryLimit};
use schism_linux_kernel::{Conditions, Hits, Input, Usage};
use std::time::Duration;

/// The time that a program may take to end after a limit has made a call fail.
const EXIT_TIME: Duration = Duration::from_secs(1);

/// The host faults of one life of a node.
#[derive(Default)]
pub(crate) struct HostFaults {
    pub conditions: Conditions,
    /// The conditions that the kernel has.
    sent: Conditions,
    memory: MemoryLimit,
    /// The limits of `descriptors` and of `open-files`.
    descriptors: [Option<u64>; 2],
    /// The answer to the last [`Input::Measure`].
    pub usage: Usage,
    /// When a limit last made a call fail.
    last_shortage: Option<Time>,
}

impl HostFaults {
    /// Begins a fault, or ends it if the argument is 0. Returns the input that it needs beside the
    /// conditions.
    pub(crate) fn change<N: Node>(
        &mut self,
        fault: HostFault,
        argument: u64,
        io: &Io<N>,
    ) -> Option<Input> {
        let now = io.monotonic_now();
        let (conditions, is_on) = (&mut self.conditions, argument > 0);
        match fault {
            HostFault::ResetConnections => {
                return Some(Input::ResetConnections(io.host.reset_peer.map(|peer| peer.0 as u8)));
            }
            HostFault::LookupsFail => conditions.lookups_fail = is_on,
            HostFault::LookupsSlow => conditions.lookup_delay = argument * 1_000_000,
            HostFault::LookupsStale => conditions.stale_lookups = is_on,
            HostFault::RefuseConnections => conditions.refuses_connections = is_on,
            HostFault::Descriptors => self.descriptors[0] = is_on.then_some(argument),
            HostFault::OpenFiles => {
                self.descriptors[1] = (self.usage.descriptors * 100).checked_div(argument);
            }
            _ => self.memory.change(fault, argument, self.usage.memory, now.since(Time::ZERO)),
        }
        conditions.descriptors = self.descriptors.into_iter().flatten().min();
        None
    }

    /// Whether the conditions are still the same at this time.
    pub(crate) fn last_until(&self, time: Time) -> bool {
        self.memory.bytes(time.since(Time::ZERO)) == self.conditions.memory
    }

    /// The conditions for the next event, if they have changed.
    pub(crate) fn begin_event<N: Node>(&mut self, io: &Io<N>) -> Option<Input> {
        self.conditions.memory = self.memory.bytes(io.monotonic_now().since(Time::ZERO));
        self.conditions.moves.clone_from(&io.host.moves);
        self.conditions.has_nagle = io.host.wake_up.has_nagle;
        self.conditions.interleaves_calls = io.host.wake_up.interleaves_calls;
        (self.conditions != self.sent).then(|| {
            self.sent = self.conditions.clone();
            Input::Conditions(self.sent.clone())
        })
    }

    pub(crate) fn record_hits<N: Node>(&mut self, hits: Hits, io: &mut Io<N>) {
        let faults = [
            (hits.lookup, HostFault::LookupsFail),
            (hits.lookup, HostFault::LookupsSlow),
            (hits.stale_lookup, HostFault::LookupsStale),
            (hits.refusal, HostFault::RefuseConnections),
            (hits.reset, HostFault::ResetConnections),
        ];
        io.host
            .event
            .hits
            .extend(faults.into_iter().filter_map(|(is_hit, fault)| is_hit.then_some(fault)));
        if hits.limit {
            self.last_shortage = Some(io.monotonic_now());
        }
    }

    /// Whether a correct program may end now, because it got no memory or no descriptor.
    pub(crate) fn excuses_exit(&self, now: Time) -> bool {
        let is_limited = self.sent.memory.or(self.sent.descriptors).is_some();
        self.last_shortage.is_some_and(|last| is_limited || now <= last + EXIT_TIME)
    }
}
