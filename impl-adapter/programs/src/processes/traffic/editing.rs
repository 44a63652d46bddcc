//! Applies the steps that change replies to the connections of a run. See
//! [`ReplyEditor`](schism_simulator::ReplyEditor) for the meaning of each method.

use super::edited_stream::EditedStream;
use super::message::Side;
use super::relay::Relay;
use super::truncation::Truncation;
use super::{Connection, Traffic};
use schism::NodeId;
use schism_linux_kernel::{Header, Packet, SegmentKind};
use schism_recording::behaviour::{Account, Entry, Topic};
use schism_recording::traffic::ReplyFault;
use schism_simulator::{ChooseError, Relayed, ReplyEdit};
use std::collections::BTreeMap;

/// The state of a connection that its edits need.
#[derive(Default)]
pub(super) struct Editing {
    relay: Option<Box<Relay>>,
    /// The end of the client's segments that have reached the server: before the latest one, and with it.
    arrived: [u64; 2],
    has_end_arrived: bool,
    /// For each step without an outcome, the number of its exchange if that is known.
    exchanges: BTreeMap<usize, Option<u64>>,
}

/// The replies of one node to another one.
#[derive(Clone, Copy, Default)]
pub(super) struct Dependency {
    /// Whether a request was decoded that can get an error, and whether one has got it.
    pub can_fail: bool,
    pub has_failed: bool,
}

impl Editing {
    /// Notes that a packet of the client has reached the server's machine.
    pub(super) fn note_arrival(&mut self, header: Header, size: usize) {
        if matches!(header.kind, SegmentKind::Data | SegmentKind::Fin) {
            let [_, earlier] = self.arrived;
            self.arrived = [earlier, earlier.max(header.position + size.max(1) as u64)];
            self.has_end_arrived |= header.kind == SegmentKind::Fin;
        }
    }
}

impl Connection {
    /// The relay, which begins with this packet of a side unless an earlier step has needed it.
    fn relay_from(&mut self, side: Side, packet: &Packet) -> Option<&mut Relay> {
        let Editing { relay, arrived, has_end_arrived, .. } = &mut self.editing;
        if relay.is_none() {
            let client = EditedStream::new(arrived[side as usize], *has_end_arrived);
            let server = EditedStream::new(self.decoded[Side::Server as usize], false);
            *relay = Relay::new(side, packet, [client, server]).map(Box::new);
        }
        relay.as_deref_mut()
    }

    fn can_be_edited(&self) -> bool {
        !self.has_finished[Side::Server as usize]
            && !self.is_closed()
            && self.editing.relay.as_ref().is_none_or(|relay| relay.is_idle())
    }
}

impl Traffic {
    fn connection_of(
        &mut self,
        link: [NodeId; 2],
        packet: &Packet,
    ) -> Option<(&mut Connection, Side)> {
        let (id, side) = self.find(link, packet.header?)?;
        Some((self.connections.get_mut(&id)?, side))
    }

    pub(in crate::processes) fn offer_requests(
        &mut self,
        link: [NodeId; 2],
        packet: &Packet,
        choose: ChooseError<'_>,
    ) -> Option<()> {
        let (connection, _) = self.connection_of(link, packet).filter(|it| it.1 == Side::Client)?;
        let [earlier, end] = connection.editing.arrived;
        let start = earlier.max(packet.header?.position);
        while let Some(request) = connection.conversation.take_request_before(end) {
            let can_answer = request.range.start >= start
                && !connection.editing.has_end_arrived
                && connection.can_be_edited()
                && connection.conversation.is_between_replies();
            let Some(kind) = connection.pending.get(&request.exchange).filter(|_| can_answer)
            else {
                continue;
            };
            let earlier = connection.pending.range(..request.exchange).count();
            if let Some((step, error)) = choose(kind, &request.possible_errors(earlier)) {
                let plan = connection.conversation.plan_error(&request, error)?;
                connection.relay_from(Side::Client, packet)?.begin_error(step, plan);
                connection.editing.exchanges.insert(step, Some(request.exchange));
            }
        }
        Some(())
    }

    pub(in crate::processes) fn edit_reply(
        &mut self,
        link: [NodeId; 2],
        reply: &Packet,
        (step, edit): (usize, ReplyEdit),
    ) -> Option<()> {
        let (connection, _) = self.connection_of(link, reply).filter(|it| it.0.can_be_edited())?;
        let truncation = Truncation::new(connection.conversation.framing(reply.reply));
        connection.relay_from(Side::Server, reply)?.begin_edit(step, edit, truncation);
        connection.editing.exchanges.insert(step, connection.pending.keys().next().copied());
        Some(())
    }

    /// `is_last` says that the sender has exited.
    pub(in crate::processes) fn relay(
        &mut self,
        link: [NodeId; 2],
        packet: Packet,
        (has_arrived, is_last): (bool, bool),
    ) -> Relayed<Packet> {
        let side = if has_arrived { Side::Client } else { Side::Server };
        let found = packet.header.and_then(|header| self.find(link, header));
        let found = found.filter(|(_, sender)| *sender == side);
        let Some((client, Connection { server, test, editing, delivery, .. })) =
            found.and_then(|(id, _)| Some((id.0, self.connections.get_mut(&id)?)))
        else {
            return Relayed::new(vec![packet]);
        };
        let Some(relay) = &mut editing.relay else { return Relayed::new(vec![packet]) };
        if is_last && side == Side::Server {
            relay.note_exit();
        }
        let relayed = relay.pass(side, packet);
        let refused = std::mem::take(&mut relay.refused);
        for (step, outcome) in &relayed.outcomes {
            let (Some(exchange), Ok(fault)) = (editing.exchanges.remove(step), outcome) else {
                continue;
            };
            if let ReplyFault::Refused | ReplyFault::Replaced(_) = fault {
                self.counts.dependencies.entry([client, *server]).or_default().has_failed = true;
            }
            let is_of_client = client.0 > self.nodes && test.is_none();
            self.has_replaced_reply |= is_of_client && matches!(fault, ReplyFault::Replaced(_));
            if refused.is_empty() || *fault != ReplyFault::Refused {
                delivery.iter().for_each(|it| it.set_fault(exchange, fault, &mut self.calls));
            }
        }
        if let Some(delivery) = delivery {
            for exchange in refused {
                delivery.set_fault(Some(exchange), &ReplyFault::Refused, &mut self.calls);
            }
        }
        relayed
    }

    fn relays(&mut self) -> impl Iterator<Item = &mut Relay> {
        self.connections.values_mut().filter_map(|it| it.editing.relay.as_deref_mut())
    }

    pub(in crate::processes) fn release(&mut self, step: usize, bytes: Option<u32>) -> Vec<Packet> {
        self.relays().flat_map(|relay| relay.release(step, bytes)).collect()
    }

    pub(in crate::processes) fn end_edits(&mut self) {
        self.relays().for_each(Relay::end_edits);
    }

    /// Adds the counts of [`Topic::Dependency`]. `role_of` has no result for the machine of the clients.
    pub(in crate::processes) fn count_dependencies<'a>(
        &self,
        role_of: impl Fn(NodeId) -> Option<&'a str>,
        account: &mut Account,
    ) {
        let mut roles: BTreeMap<&str, Dependency> = BTreeMap::new();
        for (link, replies) in &self.counts.dependencies {
            if let [Some(caller), Some(server)] = link.map(&role_of)
                && caller != server
            {
                let sum = roles.entry(server).or_default();
                sum.can_fail |= replies.can_fail;
                sum.has_failed |= replies.has_failed;
            }
        }
        for (role, Dependency { can_fail, has_failed }) in roles {
            let entry = Entry { skipped: (!can_fail).into(), ..Entry::once(has_failed) };
            account.add(Topic::Dependency, role, &entry);
        }
    }
}
