//! State that a member shares with the parts that its library owns: the codec records changes of
//! membership, the broadcast handler records broadcasts, and the random generator is reseeded for
//! each event.

use crate::codec::MemberId;
use foca::{BroadcastHandler, Invalidates, Member, State};
use rand::TryRng;
use schism::seed::Draws;
use schism::{NodeId, Seed};
use schism_reference::fact;
use schism_reference::fact::{MemberStatus, NodeSet};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;

/// The shared state of one member.
#[derive(Debug)]
pub struct SharedState {
    node: NodeId,
    draws: RefCell<Draws>,
    /// The last known state of each address, as seen by the codec.
    known: RefCell<Vec<Option<KnownMember>>>,
    /// Facts that have not been reported yet, in order.
    unreported_facts: RefCell<Vec<fact::MemberFact>>,
    /// Generation and incarnation in the last header that was sent.
    own_identity: Cell<(u32, u16)>,
    received_broadcasts: RefCell<BTreeSet<u64>>,
    members: Cell<NodeSet>,
}

/// The knowledge that a member has of another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownMember {
    /// Its generation.
    pub generation: u32,
    /// Its incarnation.
    pub incarnation: u16,
    /// Whether it is considered alive, suspect or down.
    pub status: MemberStatus,
}

impl SharedState {
    /// Creates the state of a member that knows no others. `nodes` is the expected size of the
    /// group.
    #[must_use]
    pub fn new(node: NodeId, nodes: u32) -> SharedState {
        SharedState {
            node,
            draws: RefCell::new(Seed(0).draws()),
            known: RefCell::new(vec![None; nodes as usize + 1]),
            unreported_facts: RefCell::default(),
            own_identity: Cell::new((u32::MAX, 0)),
            received_broadcasts: RefCell::default(),
            members: Cell::default(),
        }
    }

    /// Seeds the random generator for the next event.
    pub fn reseed(&self, seed: u64) {
        *self.draws.borrow_mut() = Seed(seed).draws();
    }

    /// Records the state of a member that the library writes into a message. If it has changed,
    /// this adds a fact.
    pub fn record_member(&self, member: &Member<MemberId>) {
        let id = *member.id();
        if id.node() == self.node {
            return;
        }
        let status = match member.state() {
            State::Alive => MemberStatus::Alive,
            State::Suspect => MemberStatus::Suspect,
            State::Down => MemberStatus::Down,
        };
        let incarnation = member.incarnation();
        let now = Some(KnownMember { generation: id.generation(), incarnation, status });
        let mut known = self.known.borrow_mut();
        let index = usize::from(id.address());
        if index >= known.len() {
            known.resize(index + 1, None);
        }
        if known[index] == now {
            return;
        }
        known[index] = now;
        let bit = NodeSet::from_iter([id.node()]).0;
        let members = self.members.get().0;
        self.members.set(NodeSet(if status.is_active() { members | bit } else { members & !bit }));
        self.unreported_facts.borrow_mut().push(fact::MemberFact::Believes {
            of: id.node(),
            generation: id.generation().into(),
            standing: status,
            incarnation: incarnation.into(),
        });
    }

    /// Records the member's own id and incarnation from a message header. If they have changed,
    /// this adds facts.
    pub fn record_identity(&self, id: MemberId, incarnation: u16) {
        let before = self.own_identity.replace((id.generation(), incarnation));
        if before == (id.generation(), incarnation) {
            return;
        }
        let mut facts = self.unreported_facts.borrow_mut();
        if before.0 != id.generation() {
            facts.push(fact::MemberFact::Joined { generation: id.generation().into() });
        }
        if incarnation > 0 {
            facts.push(fact::MemberFact::Refutes { incarnation: incarnation.into() });
        }
    }

    /// Records that the member has this id now, even if no message has mentioned it yet.
    pub fn record_join(&self, id: MemberId) {
        if self.own_identity.get().0 != id.generation() {
            self.record_identity(id, 0);
        }
    }

    /// Records that the member has left, and forgets what it knew of others.
    pub fn record_leave(&self) {
        self.known.borrow_mut().fill(None);
        self.members.set(NodeSet::default());
        self.unreported_facts.borrow_mut().push(fact::MemberFact::Left);
    }

    /// Takes out all facts that have not been reported yet and passes them to `report`.
    pub fn drain_facts(&self, mut report: impl FnMut(fact::MemberFact)) {
        for fact in self.unreported_facts.borrow_mut().drain(..) {
            report(fact);
        }
    }

    /// Number of different broadcasts that it has received.
    pub(crate) fn broadcast_count(&self) -> usize {
        self.received_broadcasts.borrow().len()
    }

    /// The last known state of a node.
    #[must_use]
    pub fn known(&self, node: NodeId) -> Option<KnownMember> {
        self.known.borrow().get(node.0 as usize).copied().flatten()
    }

    /// The nodes considered members, limited to the first 64.
    #[must_use]
    pub fn members(&self) -> NodeSet {
        self.members.get()
    }

    /// All nodes considered members, in ascending order.
    #[must_use]
    pub fn active_members(&self) -> Vec<NodeId> {
        let known = self.known.borrow();
        let active =
            |known: &Option<KnownMember>| known.is_some_and(|known| known.status.is_active());
        let members = known.iter().enumerate().filter(|(_, known)| active(known));
        members.map(|(index, _)| NodeId(index as u32)).collect()
    }
}

/// The random generator of the library. It is reseeded for each event, so that runs can be
/// repeated.
#[derive(Debug)]
pub(crate) struct EventRng(
    /// The state with the seeded generator.
    pub Rc<SharedState>,
);

impl TryRng for EventRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.0.draws.borrow_mut().bits() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.draws.borrow_mut().bits())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            let bits = self.0.draws.borrow_mut().bits().to_le_bytes();
            chunk.copy_from_slice(&bits[..chunk.len()]);
        }
        Ok(())
    }
}

/// The library's handler of broadcasts. A broadcast is a number, and is passed on when it is
/// received for the first time.
#[derive(Debug)]
pub(crate) struct BroadcastReceiver(
    /// Where it records the broadcasts.
    pub Rc<SharedState>,
);

/// A broadcast as the library's key. No broadcast replaces another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BroadcastKey(u64);

impl Invalidates for BroadcastKey {
    fn invalidates(&self, other: &BroadcastKey) -> bool {
        self == other
    }
}

impl BroadcastHandler<MemberId> for BroadcastReceiver {
    type Key = BroadcastKey;
    type Error = super::codec::Malformed;

    fn receive_item(
        &mut self,
        data: &[u8],
        _sender: Option<&MemberId>,
    ) -> Result<Option<BroadcastKey>, Self::Error> {
        let bytes = data.try_into().map_err(|_| super::codec::Malformed::Short)?;
        let value = u64::from_le_bytes(bytes);
        let new = self.0.received_broadcasts.borrow_mut().insert(value);
        if new {
            self.0
                .unreported_facts
                .borrow_mut()
                .push(fact::MemberFact::ReceivedBroadcast { value });
        }
        Ok(new.then_some(BroadcastKey(value)))
    }
}
