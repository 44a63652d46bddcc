//! Tells the simulator which kinds of thing a program has done in an event, so that a search can place faults there.

use schism::seed::Seed;
use schism::{Io, Node, NodeId};
use schism_core::fault::Seen;
use schism_linux_kernel::{Output, Step, kind_of_line};
/// The size of a message up to which each size is a kind of its own. Most such messages have fixed fields.
const EXACT_SIZE_MAX: u32 = 96;

/// `reached` has the places of the probes that the event has reached. An event without an input is a timer's.
pub(crate) fn note_sightings<N: Node>(
    step: &Step,
    has_input: bool,
    reached: Vec<u32>,
    io: &mut Io<N>,
) {
    io.host.event.calls += u64::from(step.calls);
    let nodes = io.peers().len() + 1;
    let seen = step.outputs.iter().filter_map(|output| match output {
        Output::Log(line) => Some(Seen::Log(kind_of_line(line).into())),
        Output::Packet(packet) if packet.has_data() && !packet.is_of_tool() => {
            let to = packet.receiver().filter(|to| usize::from(*to) <= nodes)?;
            let size = packet.size() as u32;
            let class = if size <= EXACT_SIZE_MAX { size } else { size.next_power_of_two() };
            Some(Seen::Message(class, NodeId(to.into())))
        }
        _ => None,
    });
    let first = io.host.event.seen.len();
    io.host.event.seen.extend(seen);
    if !has_input {
        let writes = step.outputs.iter().any(|output| matches!(output, Output::File(_)));
        let reaction = match io.host.event.seen.get(first) {
            Some(Seen::Log(kind)) => Some(*kind),
            Some(Seen::Message(class, _)) => Some(u64::from(*class)),
            _ => writes.then_some(0),
        };
        io.host.event.seen.extend(reaction.map(|it| Seen::Timer(Seed(it).fork(writes.into()).0)));
    }
    io.host.event.seen.extend(reached.into_iter().map(Seen::Code));
}
