//! Keeps the threads of a machine from running while its inputs pile up.

use crate::output::log_own;
use schism::{Io, Node};
use schism_base::kernel_version::KernelBehaviour;
use schism_linux_kernel::{Input, Nanoseconds};
use schism_recording::own_note::OwnNote;

/// The resolution of the simulator's timers.
const MICROSECOND: Nanoseconds = 1_000;
/// While the threads are late, the timers of TCP are checked at this interval.
const TCP_TIMER_INTERVAL: Nanoseconds = 10_000 * MICROSECOND;

/// The inputs that the threads of a machine have not seen yet.
#[derive(Default)]
pub(crate) struct WakeUp {
    /// The end of the delay that a step `wake` causes.
    late_until: Option<Nanoseconds>,
    /// The number of these inputs, without packets that have no data.
    inputs: u32,
    /// Whether the last event ran no thread.
    pub is_pending: bool,
}

impl WakeUp {
    /// The input that lets the kernel of a paused node acknowledge what it has received.
    pub(crate) fn acknowledgement<N: Node>(io: &Io<N>) -> Option<Input> {
        (io.host.wake_up.is_paused && io.host.kernel.has(KernelBehaviour::QuickAcknowledgements))
            .then_some(Input::Acknowledge)
    }

    /// Takes the input of an event. If no thread may run in it, returns the time at which to try again.
    pub(crate) fn defer<N: Node>(
        &mut self,
        input: Option<&Input>,
        now: Nanoseconds,
        io: &mut Io<N>,
    ) -> Option<Nanoseconds> {
        let (is_arrival, has_data) = match input {
            Some(Input::Packet(packet)) => (true, packet.has_data()),
            Some(Input::Message(_) | Input::Read(_) | Input::PeerExited { .. }) => (true, true),
            _ => (false, false),
        };
        self.inputs += u32::from(has_data);
        let delay = io.host.wake_up.late_wake.map(|(_, by)| by.as_nanos() as Nanoseconds);
        let until = delay.and_then(|by| self.late_until.or(is_arrival.then_some(now + by)));
        self.late_until = until.filter(|until| now < *until);
        let has_more = std::mem::take(&mut io.host.wake_up.defers_threads);
        let next = self.late_until.map(|until| until.min(now + TCP_TIMER_INTERVAL));
        let due = next.or(has_more.then_some(now + MICROSECOND));
        self.is_pending = due.is_some();
        if due.is_none()
            && let inputs @ 2.. = std::mem::take(&mut self.inputs)
        {
            log_own(OwnNote::WakeUp, &format!("wakes up with {inputs} inputs ready at once"));
        }
        due
    }
}
