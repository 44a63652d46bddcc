//! The adapter of the crate `foca` 2 to [`Node`].
//!
//! The library does no I/O; it requests everything through a runtime, the [`EventRuntime`]. The
//! adapter adds what every program around the library needs: a member announces itself to its
//! contacts until it has contact with the group.

use crate::codec::{self, Codec, MemberId};
use crate::rules::{Input, Monitor, Output, RULES, Sent, Snapshot, Step};
use crate::shared_state::{BroadcastReceiver, EventRng, SharedState};
use crate::{Config, Status, Timer};
use foca::{Foca, Notification, PeriodicParams, Runtime};
use schism::spec::group::{Broadcast, Group, Join, Leave, Members, Op, Ret};
use schism::{Event, Io, Node, NodeId, RequestId, Time};
use schism_core::expectation::ClusterView;
use schism_core::node::Wire;
use schism_reference::fact;
use schism_reference::fact::{Fact, NodeSet};
use std::fmt;
use std::num::{NonZeroU8, NonZeroU32, NonZeroUsize};
use std::rc::Rc;
use std::time::Duration;

type Library = Foca<MemberId, Codec, EventRng, BroadcastReceiver>;

/// The gauge that counts the members about which the library's list, its count and its notifications disagree.
pub(crate) const MISREPORTED: &str = "misreported-members";

/// A node that is a member of the group or can become one.
pub struct Member {
    id: MemberId,
    /// `None` while the node is not a member.
    library: Option<Library>,
    /// The node's generation when the library was created. Timers of earlier generations are
    /// ignored.
    library_generation: u32,
    /// `None` unless the configuration checks the library.
    monitor: Option<Monitor>,
    shared: Rc<SharedState>,
    contact: ContactState,
    config: Config,
    contacts: Vec<NodeId>,
    nodes: u32,
    /// The bug of a mutant; `None` for the correct member.
    hooks: Option<Box<dyn Hooks>>,
}

/// An encoded message.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Packet(
    /// A header, followed by updates and broadcasts, if any.
    pub Vec<u8>,
);

impl fmt::Debug for Packet {
    /// Formats like `Ping(3) from n1.0, 2 updates`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = &self.0[..];
        let Ok(header) = codec::read_header(&mut bytes) else {
            return write!(f, "{} invalid bytes", self.0.len());
        };
        write!(f, "{:?} from {:?}", header.message, header.src)?;
        match bytes.first_chunk().map(|count| u16::from_be_bytes(*count)) {
            None | Some(0) => Ok(()),
            Some(1) => f.write_str(", 1 update"),
            Some(count) => write!(f, ", {count} updates"),
        }
    }
}

/// Returns a function that starts members.
pub fn boot(config: Config) -> impl Fn(&mut Io<Member>) -> Member + Send + Sync + Clone {
    move |io| Member::open(config, None, io)
}

impl Member {
    /// Starts a node.
    pub(crate) fn open(config: Config, hooks: Option<Box<dyn Hooks>>, io: &mut Io<Self>) -> Self {
        let id = io.id();
        let nodes = io.peers().len() as u32 + 1;
        let contacts = config.contacts.min(nodes);
        let mut member = Member {
            id: MemberId::for_incarnation(id, io.incarnation()),
            library: None,
            library_generation: 0,
            monitor: None,
            shared: Rc::new(SharedState::new(id, nodes)),
            contact: ContactState::new(),
            config,
            contacts: (1..=contacts).map(NodeId).filter(|contact| *contact != id).collect(),
            nodes,
            hooks,
        };
        if config.checks_library {
            io.gauge(MISREPORTED, 0);
            RULES.into_iter().for_each(|(name, _)| io.gauge(name, 0));
        }
        // Join now, or wait for a client's request.
        if config.joins_at_start {
            member.join(io);
        } else {
            io.record_fact(schism::Fact::Member(schism_reference::fact::MemberFact::Left));
        }
        member
    }

    fn join(&mut self, io: &mut Io<Self>) {
        let mut config = library_config(self.config, self.nodes);
        if let Some(hooks) = &self.hooks {
            hooks.configure(&mut config);
        }
        let shared = &self.shared;
        let (codec, rng) = (Codec { shared: shared.clone() }, EventRng(shared.clone()));
        let broadcasts = BroadcastReceiver(shared.clone());
        self.library_generation = self.id.generation();
        self.monitor = self.config.checks_library.then(|| Monitor::new(config.clone()));
        self.library = Some(Foca::with_custom_broadcast(self.id, config, rng, codec, broadcasts));
        self.contact.connected = false;
        self.contact.notified = NodeSet(0);
        self.shared.record_join(self.id);
        self.announce(io);
    }

    /// Announces itself to the contacts that it hasn't heard of, or to all of them if it is in
    /// contact with nobody. Repeats this until no such contact is left.
    fn announce(&mut self, io: &mut Io<Self>) {
        let connected = self.contact.connected;
        let unknown_contacts: Vec<NodeId> = self
            .contacts
            .iter()
            .copied()
            .filter(|contact| !connected || self.shared.known(*contact).is_none())
            .collect();
        self.with_library(Input::Call, io, |library, runtime| {
            for contact in unknown_contacts {
                runtime.announce_later();
                // Ignore errors: the announcement is repeated.
                let _ = library.announce(MemberId::any_generation(contact), &mut *runtime);
            }
        });
    }

    /// Runs an operation of the library and reports the facts that result. Returns false if the
    /// node is not a member.
    fn with_library(
        &mut self,
        input: Input,
        io: &mut Io<Self>,
        operation: impl FnOnce(&mut Library, &mut EventRuntime<'_>),
    ) -> bool {
        let Member {
            library,
            monitor,
            shared,
            contact,
            config,
            hooks,
            library_generation: generation,
            id,
            ..
        } = self;
        let Some(library) = library else { return false };
        let mut runtime = EventRuntime {
            io,
            shared,
            contact,
            config,
            hooks: hooks.as_deref(),
            generation: *generation,
            output: monitor.is_some().then(Output::default),
        };
        let before = monitor.is_some().then(|| snapshot(library, shared));
        operation(library, &mut runtime);
        if *id != *library.identity() {
            *id = *library.identity();
            shared.record_join(*id);
        }
        runtime.report_facts();
        if let (Some(monitor), Some(before), Some(output)) = (monitor, before, runtime.output) {
            let step = Step { before, input, output, after: snapshot(library, shared) };
            for (name, _) in RULES.into_iter().filter(|(_, holds)| !holds(monitor, &step)) {
                io.gauge(name, 1);
            }
        }
        true
    }

    fn request(&mut self, request: RequestId, op: Op, io: &mut Io<Self>) {
        match op {
            Join => {
                if self.library.is_none() {
                    self.id = self.id.next();
                    self.join(io);
                }
                io.ok(request, Ret::Done);
            }
            Leave => {
                // Ignore errors: other members will notice that it is gone.
                let was_member = self.with_library(Input::Call, io, |library, runtime| {
                    let _ = library.leave_cluster(runtime);
                });
                if was_member {
                    self.leave(io);
                }
                io.ok(request, Ret::Done);
            }
            Broadcast(value) => {
                let queued = self.with_library(Input::Call, io, |library, _| {
                    library
                        .add_broadcast(&value.to_le_bytes())
                        .expect("eight bytes are a valid broadcast");
                });
                if queued { io.ok(request, Ret::Done) } else { io.refused(request) }
            }
            Members if self.library.is_some() => {
                let mut members = self.shared.active_members();
                members.push(self.id.node());
                members.sort_unstable();
                io.ok(request, Ret::Members(members));
            }
            Members => io.refused(request),
        }
    }

    /// Reports the beliefs that the library has not put into a message, and [`MISREPORTED`].
    fn report_library_faults(&mut self, io: &mut Io<Self>) {
        let Some(library) = &self.library else { return };
        library.iter_membership_state().for_each(|member| self.shared.record_member(member));
        self.shared.drain_facts(|fact| io.record_fact(Fact::Member(fact)));
        let listed: NodeSet = library.iter_members().map(|member| member.id().node()).collect();
        let count = library.iter_members().count();
        let wrong = NodeSet(listed.0 ^ self.contact.notified.0).len() as usize
            + count.abs_diff(library.num_members())
            + usize::from(self.contact.connected && count == 0);
        if wrong > 0 {
            io.gauge(MISREPORTED, wrong as u64);
        }
    }

    /// Drops the library. If it were kept, it would rejoin as soon as others told it that it is
    /// down.
    fn leave(&mut self, io: &mut Io<Self>) {
        self.library = None;
        self.contact.connected = false;
        self.shared.record_leave();
        self.shared.drain_facts(|fact| io.record_fact(schism::Fact::Member(fact)));
    }
}

impl Node for Member {
    type Spec = Group;
    type Message = Packet;
    type Timer = Timer;
    type View = Status;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        // Ignore most errors of the library, for example about an outdated probe: there is nothing to do about them.
        match event {
            Event::Message { from, mut body } => {
                self.shared.reseed(io.draw((0_u8, from, io.now())));
                if let Some(hooks) = &self.hooks {
                    hooks.alter_incoming(&mut body.0, &self.shared);
                }
                let header =
                    self.monitor.as_ref().and_then(|_| codec::read_header(&mut &body.0[..]).ok());
                self.with_library(
                    header.map_or(Input::Call, Input::Packet),
                    io,
                    |library, runtime| {
                        let result = library.handle_data(&body.0, &mut *runtime);
                        // Checksums stop corrupt packets, so only a mutant sends malformed ones.
                        let is_malformed = matches!(result, Err(foca::Error::MalformedPacket));
                        assert!(
                            !is_malformed || runtime.hooks.is_some(),
                            "foca rejects a valid packet as malformed"
                        );
                    },
                );
            }
            Event::Timer(Timer::Library(timer, generation))
                if generation == self.library_generation =>
            {
                self.shared.reseed(io.draw((1_u8, timer_key(&timer), io.now())));
                let is_probe = matches!(timer, foca::Timer::ProbeRandomMember(_));
                self.with_library(Input::Timer(timer.clone()), io, |library, runtime| {
                    let _ = library.handle_timer(timer, runtime);
                });
                if is_probe {
                    self.report_library_faults(io);
                }
            }
            Event::Timer(Timer::Announce) => {
                self.shared.reseed(io.draw((2_u8, io.now())));
                self.contact.announce_scheduled = false;
                self.announce(io);
            }
            Event::Request { id, op } => {
                self.shared.reseed(io.draw((3_u8, id)));
                self.request(id, op, io);
            }
            _ => {}
        }
        let alive = self.library.as_ref().map_or(0, |library| library.num_members() + 1);
        io.gauge("alive", alive as u64);
    }

    fn view(&self) -> Status {
        Status {
            id: self.id.node(),
            generation: self.id.generation(),
            joined: self.library.is_some(),
            connected: self.contact.connected,
            member_count: self.library.as_ref().map_or(0, |library| library.num_members() as u32),
            members: self.shared.members(),
        }
    }

    fn cluster_view(&self) -> ClusterView {
        let me = self.id.node();
        let members = || self.shared.members().iter().chain([me]).collect();
        ClusterView { leader: None, members: self.library.as_ref().map(|_| members()) }
    }
}

fn snapshot(library: &Library, shared: &SharedState) -> Snapshot {
    Snapshot {
        id: *library.identity(),
        members: library.iter_membership_state().cloned().collect(),
        broadcasts: shared.broadcast_count(),
        backlog: library.updates_backlog() + library.custom_broadcast_backlog(),
    }
}

/// Identifies a timer, so that several timers due at the same time get different random numbers.
const fn timer_key(timer: &foca::Timer<MemberId>) -> (u8, u16) {
    match timer {
        foca::Timer::ProbeRandomMember(_) => (0, 0),
        foca::Timer::SendIndirectProbe { probed_id, .. } => (1, probed_id.address()),
        foca::Timer::ChangeSuspectToDown { member_id, .. } => (2, member_id.address()),
        foca::Timer::PeriodicAnnounce(_) => (3, 0),
        foca::Timer::PeriodicAnnounceDown(_) => (4, 0),
        foca::Timer::PeriodicGossip(_) => (5, 0),
        foca::Timer::RemoveDown(id) => (6, id.address()),
    }
}

/// The library's configuration for a local network of this size, with all times scaled.
pub(crate) fn library_config(config: Config, nodes: u32) -> foca::Config {
    let size = NonZeroU32::new(config.size.unwrap_or(nodes)).unwrap_or(NonZeroU32::MIN);
    let lan = foca::Config::new_lan(size);
    // The factor is exact: both times are whole milliseconds.
    let scaled = |time: std::time::Duration| time.mul_f64(config.period.as_secs_f64());
    let periodic = |params: Option<PeriodicParams>| {
        params.map(|params| PeriodicParams { frequency: scaled(params.frequency), ..params })
    };
    let announce_to_down = PeriodicParams {
        frequency: config.period * config.announce_to_down_every,
        num_members: const { NonZeroUsize::new(2).expect("two are not none") },
    };
    let min_transmissions = NonZeroU8::new(config.min_transmissions).unwrap_or(NonZeroU8::MIN);
    foca::Config {
        probe_period: scaled(lan.probe_period),
        probe_rtt: scaled(lan.probe_rtt),
        suspect_to_down_after: scaled(lan.suspect_to_down_after),
        max_transmissions: lan.max_transmissions.max(min_transmissions),
        periodic_announce: periodic(lan.periodic_announce),
        periodic_announce_to_down_members: Some(announce_to_down),
        periodic_gossip: periodic(lan.periodic_gossip),
        ..lan
    }
}

impl Wire for Packet {
    fn encode(&self) -> Vec<u8> {
        self.0.clone()
    }

    fn decode(bytes: &[u8]) -> Option<Packet> {
        // The library parses the bytes itself and rejects invalid ones.
        Some(Packet(bytes.to_vec()))
    }
}

/// State that a member keeps outside of its library.
#[derive(Debug)]
pub struct ContactState {
    /// Whether it is in contact with other members.
    pub connected: bool,
    /// Whether a timer for the next announcement is running.
    pub announce_scheduled: bool,
    load: SendCounter,
    /// The members that are up, according to the library's notifications.
    notified: NodeSet,
}

/// Number of messages sent since the start of the current period.
#[derive(Debug)]
struct SendCounter {
    since: Time,
    sent: u64,
}

impl ContactState {
    /// The state of a member that has just started.
    #[must_use]
    pub const fn new() -> ContactState {
        ContactState {
            connected: false,
            announce_scheduled: false,
            load: SendCounter { since: Time::ZERO, sent: 0 },
            notified: NodeSet(0),
        }
    }
}

impl Default for ContactState {
    fn default() -> ContactState {
        ContactState::new()
    }
}

/// The library's runtime while it handles one event.
pub struct EventRuntime<'a> {
    /// Carries out the effects.
    pub io: &'a mut Io<Member>,
    /// State shared with the library's parts.
    pub shared: &'a SharedState,
    /// State that the member keeps.
    pub contact: &'a mut ContactState,
    /// Configuration of the member.
    pub config: &'a Config,
    /// The bug of a mutant.
    pub hooks: Option<&'a dyn Hooks>,
    /// The member's generation when the event arrived; timers are tagged with it.
    pub generation: u32,
    /// The effects so far, if the library is checked.
    output: Option<Output>,
}

impl EventRuntime<'_> {
    /// Reports all recorded facts.
    pub fn report_facts(&mut self) {
        let EventRuntime { io, shared, .. } = self;
        shared.drain_facts(|fact| io.record_fact(Fact::Member(fact)));
    }

    /// Counts a message. If that begins a new period, reports the number of messages in the
    /// previous one.
    fn count_message(&mut self) {
        let (now, period) = (self.io.now(), self.config.period);
        let load = &mut self.contact.load;
        if now.since(load.since) >= period {
            let (messages, within_ms) = (load.sent, period.as_millis() as u64);
            *load = SendCounter { since: now, sent: 0 };
            if messages > 0 {
                self.io.record_fact(Fact::Member(fact::MemberFact::Sent { messages, within_ms }));
            }
        }
        self.contact.load.sent += 1;
    }

    /// Sets a timer for the next announcement, unless one is running.
    pub fn announce_later(&mut self) {
        if !self.contact.announce_scheduled {
            self.contact.announce_scheduled = true;
            let after = self.config.period * self.config.announce_every;
            self.io.after(after, Timer::Announce);
        }
    }
}

impl Runtime<MemberId> for EventRuntime<'_> {
    fn notify(&mut self, notification: Notification<'_, MemberId>) {
        match notification {
            Notification::Active => self.contact.connected = true,
            Notification::Idle | Notification::Rejoin(_) => {
                self.contact.connected = false;
                self.announce_later();
            }
            Notification::Defunct => self.contact.connected = false,
            Notification::MemberUp(id) | Notification::MemberDown(id) => {
                self.contact.notified.0 ^= NodeSet::from_iter([id.node()]).0;
            }
            _ => {}
        }
    }

    fn send_to(&mut self, to: MemberId, data: &[u8]) {
        self.report_facts();
        self.count_message();
        let mut bytes = data.to_vec();
        if let Some(hooks) = self.hooks {
            hooks.alter_outgoing(&mut bytes);
        }
        if let Some(output) = &mut self.output {
            output.sent.extend(Sent::decode(data));
        }
        self.io.send(to.node(), Packet(bytes));
    }

    fn submit_after(&mut self, event: foca::Timer<MemberId>, after: Duration) {
        if let Some(output) = &mut self.output {
            output.timers.push(event.clone());
        }
        self.io.after(after, Timer::Library(event, self.generation));
    }
}

/// Overridable behaviour of a member.
pub trait Hooks: 'static {
    /// Changes the configuration of the library.
    fn configure(&self, _config: &mut foca::Config) {}

    /// Changes an encoded message before it is sent.
    fn alter_outgoing(&self, _bytes: &mut Vec<u8>) {}

    /// Changes an encoded message before it is handled.
    fn alter_incoming(&self, _bytes: &mut Vec<u8>, _shared: &SharedState) {}
}
