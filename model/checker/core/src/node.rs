//! The interface between the checker and an implementation under test.

use crate::disk::{Disk, StoredFiles};
use crate::expectation::ClusterView;
use crate::fault::HostState;
use crate::group::GroupReport;
use crate::warning::{Survey, SurveyScope};
use schism_history::history::Outcome;
use schism_history::id::{NodeId, RequestId, SyncToken, TimerId};
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::{Time, micros};
use schism_reference::fact::{Fact, ReportedFact};
use std::any::Any;
use std::cell::Cell;
use std::fmt::Debug;
use std::hash::Hash;
use std::rc::Rc;
use std::time::Duration;

/// One member of the cluster under test.
///
/// The implementation need not be `Clone`, `Hash`, `Send` or serialisable, but it must be
/// deterministic: its behaviour may depend only on its events and on what [`Io`] returns, not on
/// real clocks, threads, addresses or the iteration order of a hash map.
///
/// # Examples
///
/// A single server that keeps its data in memory. It tolerates pauses, but would fail if you added
/// crashes to the fault model.
///
/// ```
/// use schism::{Event, Io, Nemesis, Node, check, spec::kv};
///
/// #[derive(Default)]
/// struct Cache(std::collections::BTreeMap<u64, u64>);
///
/// impl Node for Cache {
///     type Spec = kv::PutGet;
///     type Message = ();
///     type Timer = ();
///     type View = usize;
///
///     fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
///         match event {
///             Event::Request { id, op: kv::Put(key, value) } => {
///                 self.0.insert(key, value);
///                 io.ok(id, None);
///             }
///             Event::Request { id, op: kv::Get(key) } => io.ok(id, self.0.get(&key).copied()),
///             _ => {}
///         }
///     }
///
///     fn view(&self) -> usize {
///         self.0.len()
///     }
/// }
///
/// check(|_| Cache::default())
///     .nodes(1)
///     .survives(Nemesis::new().pauses())
///     .linearizable()
///     .reaches("two keys are stored", |keys| *keys >= 2)
///     .cases(100)
/// #   .seed(1)
///     .run();
/// ```
pub trait Node: Sized + 'static {
    /// The operations that clients can request and the results that they may get.
    type Spec: Spec;
    /// The messages that nodes send to each other.
    type Message: Clone + Debug + 'static;
    /// The payload of a timer, which tells several timers apart. Use `()` if there is only one.
    type Timer: Clone + Debug + 'static;
    /// The part of the node's state that properties can inspect.
    type View: Debug + 'static;

    /// Handles one event. Effects requested through `io` are carried out in order after this
    /// returns. See [`Event`] and [`Io`] for examples.
    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>);

    /// Returns the state that properties can inspect. If you have no such properties, set
    /// `type View = ()` and leave the body empty.
    ///
    /// ```
    /// use schism::{Io, Node, check};
    ///
    /// #[derive(Debug)]
    /// struct Status {
    ///     applied: u64,
    ///     committed: u64,
    /// }
    ///
    /// fn test<N: Node<View = Status>>(start: fn(&mut Io<N>) -> N) {
    ///     check(start).always("only commits are applied", |view| view.applied <= view.committed).run();
    /// }
    /// ```
    fn view(&self) -> Self::View;

    /// The role that the node believes it has. Steps can then target a role (`crash leader`) and
    /// wait for elections. Without this method, steps can only name nodes.
    fn role(&self) -> Role {
        Role::NONE
    }

    /// Whether the node is still recovering, for example because it copies data from other nodes
    /// after a restart. Until it has recovered, it counts as down for
    /// [`Nemesis::down_at_most`](crate::fault::Nemesis::down_at_most), so no fault takes down too many
    /// nodes. Called after each event.
    fn is_recovering(&self) -> bool {
        false
    }

    /// Whether clients send requests to this node. A node that stands in for a service of others
    /// returns `false`; see [`dependency`](mod@crate::dependency).
    fn serves_clients(&self) -> bool {
        true
    }

    /// Whether the node answers reads in a healthy cluster even if it does not lead. If all voters say so, each of them
    /// must answer the final reads of a simulated run. Otherwise Schism has to assume that followers may ignore clients.
    fn answers_reads_as_follower(&self) -> bool {
        false
    }

    /// The node's beliefs about the cluster: who leads, and which members are alive. Scenarios
    /// check expectations such as `expect all see each other` against them. It is called only if
    /// the schedule has expectations.
    fn cluster_view(&self) -> ClusterView {
        ClusterView::default()
    }

    /// Applies a fault of the system's own, declared in the claim with
    /// [`Nemesis::disturbance`](crate::fault::Nemesis::disturbance). Returns whether the node knows a fault
    /// of this name. An unknown one counts as a fault that did nothing.
    ///
    /// A fault that lasts, such as `disturb n2 brownout 3 for 5s`, ends with a second call whose
    /// argument is 0.
    fn disturb(&mut self, _name: &str, _argument: u64, _io: &mut Io<Self>) -> bool {
        false
    }

    /// If a disturbance is a request of an administrator, such as a change of members: whether this node's state shows
    /// its result. Return `None` for other disturbances, and for a request that the node would rightly refuse now.
    ///
    /// Once a simulated cluster has recovered, Schism repeats the last such request at the leader until this is no
    /// longer `Some(false)`. The run fails if that takes longer than the settle time.
    fn has_carried_out(&self, _name: &str, _argument: u64) -> Option<bool> {
        None
    }

    /// Whether the node needs more events to finish the shutdown that [`Event::Stop`] began. The
    /// simulator takes it down as soon as this is false, and a restart waits for that. The node must
    /// limit this time itself.
    fn is_shutting_down(&self) -> bool {
        false
    }

    /// Set by an adapter that uses real clocks, files, sockets or threads to simulate those of its node. Also set by
    /// the built-in targets, which run no code of the user, so that they pass on any platform and without symbols.
    #[doc(hidden)]
    const CONTAINS_ESCAPES: bool = false;

    /// Looks at the node's simulated machine, if it has one.
    #[doc(hidden)]
    fn survey_machine(&mut self, _scope: SurveyScope) -> Option<Survey> {
        None
    }

    /// Tells the node's simulated machine that another run will probably repeat this one up to here, and then differ.
    /// It changes no result.
    #[doc(hidden)]
    fn expect_branch(&mut self) {}

    /// The messages that the node's operating system sends when the process ends, such as those that
    /// close connections. The simulator calls it unless the power was lost, and ignores its effects.
    fn messages_at_exit(&self, _io: &mut Io<Self>) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// The packets of the simulated kernel that a message carries.
    #[doc(hidden)]
    fn ip_packets(_message: &Self::Message) -> Vec<super::ip_packet::IpPacket> {
        Vec::new()
    }

    /// The TCP segment of a program that a message carries.
    #[doc(hidden)]
    fn tcp_segment(_message: &Self::Message) -> Option<crate::fault::Segment> {
        None
    }

    /// A message for the same receiver that resets the connection of such a segment.
    #[doc(hidden)]
    fn reset_instead(_message: &Self::Message) -> Option<Self::Message> {
        None
    }

    /// The operating system's reply to a message for a process that has ended, such as a refusal of
    /// a connection. The simulator calls it unless the power was lost.
    fn reply_after_exit(_message: &Self::Message) -> Option<Self::Message> {
        None
    }

    /// Returns the message as the receiver would decode it after one bit was flipped in transit:
    /// encode it, flip bit `bit % (8 * length)`, decode it. `None` means that the codec or a
    /// checksum rejects it and the message is lost, which is also the default.
    ///
    /// Called only if the claim names
    /// [`FaultKind::Corruption`](crate::fault::FaultKind::Corruption).
    fn corrupt(_message: &Self::Message, _bit: u64) -> Option<Self::Message> {
        None
    }
}

/// The operation type of a node's clients.
pub type Op<N> = <<N as Node>::Spec as Spec>::Op;
/// The type of a node's answers to clients.
pub type Ret<N> = <<N as Node>::Spec as Spec>::Ret;

/// A message that can be sent as bytes over a real network.
pub trait Wire: Sized {
    /// Encodes the message.
    fn encode(&self) -> Vec<u8>;

    /// Decodes a message; `None` if the bytes are invalid.
    fn decode(bytes: &[u8]) -> Option<Self>;
}

/// An input that the simulator passes to [`Node::step`].
///
/// # Examples
///
/// A node that sends heartbeats, and records when it last heard from a peer:
///
/// ```
/// use schism::{Event, Io, Node, Time};
///
/// fn step<N: Node<Message = ()>>(last_heard: &mut Time, event: Event<N>, io: &mut Io<N>) {
///     match event {
///         Event::Timer(_) => {
///             for peer in io.peers() {
///                 io.send(peer, ());
///             }
///         }
///         Event::Message { .. } => *last_heard = io.now(),
///         Event::Request { id, .. } => io.refused(id),
///         _ => {} // Later releases may add events.
///     }
/// }
/// ```
#[non_exhaustive]
pub enum Event<N: Node> {
    /// A client requests an operation. Answer with [`Io::ok`], [`Io::refused`] or [`Io::unknown`],
    /// now or later.
    Request {
        /// Identifies the operation. A retry has the same id.
        id: RequestId,
        /// The requested operation.
        op: <N::Spec as Spec>::Op,
    },
    /// A message from another node arrived.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        body: N::Message,
    },
    /// A timer fired. Holds the value that the node passed when it set the timer.
    Timer(N::Timer),
    /// The data that [`Disk::sync_later`] was called for is now durable.
    Synced(SyncToken),
    /// The process is shutting down. This is its last event, unless [`Node::is_shutting_down`].
    Stop,
}

/// The role of a node, with the term (epoch, view, ballot) in which it holds it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Role {
    /// The name by which schedules refer to it, such as `leader`.
    pub name: &'static str,
    /// The term. If several nodes hold a role, schedules mean the one with the highest term.
    pub term: u64,
}

impl Role {
    /// No role that a schedule could refer to.
    pub const NONE: Role = Role { name: "", term: 0 };

    /// A role specific to the system, such as `controller`.
    #[must_use]
    pub const fn named(name: &'static str, term: u64) -> Role {
        Role { name, term }
    }

    /// The leader of a term.
    #[must_use]
    pub const fn leader(term: u64) -> Role {
        Role { name: "leader", term }
    }

    /// A follower in a term.
    #[must_use]
    pub const fn follower(term: u64) -> Role {
        Role { name: "follower", term }
    }

    /// A candidate for leadership in a term.
    #[must_use]
    pub const fn candidate(term: u64) -> Role {
        Role { name: "candidate", term }
    }

    /// Whether this is a leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.name == "leader"
    }
}

/// An effect that a node requested. Effects are carried out in the order of the requests.
pub enum Effect<N: Node> {
    Send {
        to: NodeId,
        body: N::Message,
    },
    Answer {
        request: RequestId,
        outcome: Outcome<<N::Spec as Spec>::Ret>,
    },
    Arm {
        id: TimerId,
        after: u64,
        every: bool,
        timer: N::Timer,
    },
    Disarm(TimerId),
    /// The file has been written up to this length: bytes of a log, number of values of a cell.
    Write {
        file: usize,
        upto: usize,
    },
    Sync {
        file: usize,
        upto: usize,
        token: Option<SyncToken>,
        /// Whether it completes the sync of a real directory.
        is_directory: bool,
        /// The number of later effects that belong to the same sync of a real file.
        later_effects: u32,
    },
    RecordFact(Fact),
    /// Holds a line of a program, or why it cannot be read.
    ReportFact(Box<Result<ReportedFact, String>>),
    /// Holds the name of the group.
    ReportInGroup(Box<(String, GroupReport)>),
    Gauge {
        name: &'static str,
        value: u64,
    },
    /// An injected disk fault hit the preceding call. `stops` is set if the node did not use a
    /// `try_` method and therefore goes down.
    DiskFault {
        step: usize,
        stops: bool,
    },
    /// A failed sync made this percentage of the data durable that it should have made durable.
    PartialSync {
        file: usize,
        upto: usize,
        kept_percent: u8,
    },
}

/// The interface through which a node acts: messages, answers, timers, files, time and randomness.
///
/// # Examples
///
/// Effects take place in the order of the calls, and the node can crash between any two of them.
/// This function makes a record durable before a peer or the client learns of it:
///
/// ```
/// use schism::{Io, Node, RequestId, spec::kv};
///
/// fn store<N>(record: Vec<u8>, request: RequestId, io: &mut Io<N>)
/// where
///     N: Node<Spec = kv::PutGet, Message = Vec<u8>>,
/// {
///     io.disk().append("wal", &record);
///     io.disk().sync("wal");
///     for peer in io.peers() {
///         io.send(peer, record.clone());
///     }
///     io.ok(request, None);
/// }
/// ```
pub struct Io<N: Node> {
    #[doc(hidden)]
    pub id: NodeId,
    pub nodes: Rc<[NodeId]>,
    #[doc(hidden)]
    pub incarnation: u32,
    #[doc(hidden)]
    pub now: Time,
    /// The sum of all jumps of the clock, in microseconds.
    #[doc(hidden)]
    pub jumped: u64,
    #[doc(hidden)]
    pub seed: Seed,
    #[doc(hidden)]
    pub stored_files: StoredFiles,
    #[doc(hidden)]
    pub effects: Vec<Effect<N>>,
    pub next_timer: u32,
    /// See [`Io::notes`].
    #[doc(hidden)]
    pub notes: Notes,
    /// Whether the node read its clock during the current event. If it did, two states are equal
    /// only if the clock showed the same time.
    pub read_clock: Cell<bool>,
    /// Whether to record the detailed facts, such as every message sent.
    pub detailed_facts: bool,
    /// Whether to record gauges.
    #[doc(hidden)]
    pub records_gauges: bool,
    #[doc(hidden)]
    pub host: HostState,
}

/// An answer of a component to one of its requests; see [`Io::run_component`].
pub type ComponentAnswer<C> = (RequestId, Outcome<<<C as Node>::Spec as Spec>::Ret>);

/// Maximum number of effects of one event. Beyond it, the node is assumed to be in an endless loop.
const EFFECTS_MAX: usize = 1 << 20;

/// Panic payload that aborts an event with too many effects.
#[derive(Debug)]
pub struct Runaway;

/// Panic payload with which an adapter ends a run that it could not observe reliably, for this
/// reason. The run has no verdict.
#[derive(Debug)]
pub struct Unreliable(pub String);

/// Panic payload with which an adapter postpones the first start of a node by this time.
#[derive(Debug)]
pub struct LateStart(pub Duration);

/// Panic payload with which an adapter reports a panic in another process.
#[derive(Debug)]
pub struct RemotePanic {
    /// The message of the panic.
    pub message: String,
    /// The name of the file and the line. Shrinking keeps it the same.
    pub location: String,
}

impl<N: Node> Effect<N> {
    /// Whether the effect only records a gauge, a role, a detailed fact or the fact of a program. Crash points do not count
    /// those.
    #[inline]
    pub const fn is_detail(&self) -> bool {
        match self {
            Effect::RecordFact(fact) => fact.is_detail(),
            Effect::Gauge { .. } | Effect::ReportFact(_) => true,
            Effect::ReportInGroup(report) => {
                !matches!(&report.1, GroupReport::Fact(fact) if !fact.is_detail())
            }
            _ => false,
        }
    }
}

/// See [`Io::notes`].
type Notes = Vec<Box<dyn Any>>;

/// An effect that only the node that requested it can interpret.
enum OwnReport<C: Node> {
    Answer(RequestId, Outcome<<C::Spec as Spec>::Ret>),
    Fact(Fact),
}

impl<C: Node> Effect<C> {
    /// Converts the effect to that of another type of node, with functions for messages and timers.
    fn convert<N: Node>(
        self,
        message: &impl Fn(C::Message) -> N::Message,
        timer: &impl Fn(C::Timer) -> N::Timer,
    ) -> Result<Effect<N>, OwnReport<C>> {
        Ok(match self {
            Effect::Send { to, body } => Effect::Send { to, body: message(body) },
            Effect::Arm { id, after, every, timer: inner } => {
                Effect::Arm { id, after, every, timer: timer(inner) }
            }
            Effect::Disarm(id) => Effect::Disarm(id),
            Effect::Write { file, upto } => Effect::Write { file, upto },
            Effect::Sync { file, upto, token, is_directory, later_effects } => {
                Effect::Sync { file, upto, token, is_directory, later_effects }
            }
            Effect::DiskFault { step, stops } => Effect::DiskFault { step, stops },
            Effect::PartialSync { file, upto, kept_percent } => {
                Effect::PartialSync { file, upto, kept_percent }
            }
            Effect::Gauge { name, value } => Effect::Gauge { name, value },
            Effect::ReportFact(fact) => Effect::ReportFact(fact),
            Effect::ReportInGroup(report) => Effect::ReportInGroup(report),
            Effect::Answer { request, outcome } => {
                return Err(OwnReport::Answer(request, outcome));
            }
            Effect::RecordFact(fact) => return Err(OwnReport::Fact(fact)),
        })
    }
}

impl<N: Node> Io<N> {
    /// The id of this node.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The other nodes of the initial cluster.
    #[must_use]
    pub fn peers(&self) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|id| *id != self.id).collect()
    }

    /// How often this node went down before; 0 in its first life.
    #[must_use]
    pub const fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// The time on the node's own clock, which faults can make drift or jump.
    #[must_use]
    pub fn now(&self) -> Time {
        self.read_clock.set(true);
        self.now
    }

    /// Like [`Io::now`], but without the jumps of `hurry`. Timers follow [`Io::now`].
    #[must_use]
    pub fn monotonic_now(&self) -> Time {
        Time(self.now().0.saturating_sub(self.jumped))
    }

    /// A seed for a library that needs one. It differs for each node and each restart.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed.0
    }

    /// A random number for `key`, for example `io.draw((term, role))`. Within one life of a node,
    /// the same key always gives the same number. Other nodes and other lives get different ones.
    #[must_use]
    pub fn draw(&self, key: impl Hash) -> u64 {
        self.seed.fork_by_hash(key).0
    }

    /// The files of this node. They survive restarts.
    pub const fn disk(&mut self) -> Disk<'_, N> {
        Disk { io: self }
    }

    /// Sends a message to another node. It may be delayed, lost or reordered.
    pub fn send(&mut self, to: impl Into<NodeId>, body: N::Message) {
        self.push(Effect::Send { to: to.into(), body });
    }

    /// Sends several messages, in order.
    pub fn send_all<T: Into<NodeId>>(
        &mut self,
        messages: impl IntoIterator<Item = (T, N::Message)>,
    ) {
        for (to, body) in messages {
            self.send(to, body);
        }
    }

    /// Answers a client: the operation took effect and returned `ret`.
    pub fn ok(&mut self, request: impl Into<RequestId>, ret: impl Into<<N::Spec as Spec>::Ret>) {
        self.answer(request, Outcome::Ok(ret.into()));
    }

    /// Answers a client: the operation did not take effect and never will. Use it only if that is
    /// certain.
    pub fn refused(&mut self, request: impl Into<RequestId>) {
        self.answer(request, Outcome::Refused);
    }

    /// Answers a client: it is unknown whether the operation took effect or still will.
    pub fn unknown(&mut self, request: impl Into<RequestId>) {
        self.answer(request, Outcome::Unknown);
    }

    /// Answers a client with any outcome.
    pub fn answer(
        &mut self,
        request: impl Into<RequestId>,
        outcome: Outcome<<N::Spec as Spec>::Ret>,
    ) {
        self.push(Effect::Answer { request: request.into(), outcome });
    }

    /// Sets a timer that fires once, after `delay` on the node's own clock. Timers do not survive a
    /// restart.
    pub fn after(&mut self, delay: Duration, timer: N::Timer) -> TimerId {
        self.arm(delay, false, timer)
    }

    /// Sets a timer that fires repeatedly, with this period on the node's own clock.
    pub fn every(&mut self, period: Duration, timer: N::Timer) -> TimerId {
        self.arm(period, true, timer)
    }

    /// Cancels a timer. Does nothing if it is no longer running.
    pub fn cancel(&mut self, timer: TimerId) {
        self.push(Effect::Disarm(timer));
    }

    /// Runs a node that is a component of this one, such as the consensus group in which a server
    /// keeps its metadata. `act` gets the component's own interface.
    ///
    /// `message` and `timer` wrap the component's messages and timers, so that this node gets them
    /// and can pass them on. The component's answers are returned, and its facts without a group are dropped. Both
    /// nodes share one disk, so their files need different names.
    pub fn run_component<C: Node, T>(
        &mut self,
        message: impl Fn(C::Message) -> N::Message,
        timer: impl Fn(C::Timer) -> N::Timer,
        act: impl FnOnce(&mut Io<C>) -> T,
    ) -> (T, Vec<ComponentAnswer<C>>) {
        let ((result, effects), _) = self.lend((Vec::new(), false), act);
        let mut answers = Vec::new();
        for effect in effects {
            match effect.convert(&message, &timer) {
                Ok(effect) => self.push(effect),
                Err(OwnReport::Answer(request, outcome)) => answers.push((request, outcome)),
                Err(OwnReport::Fact(_)) => {}
            }
        }
        (result, answers)
    }

    /// Records a fact about this node, which is then checked against the reference model. Record
    /// facts about durable state only after the sync.
    #[inline]
    pub fn record_fact(&mut self, fact: Fact) {
        self.push(Effect::RecordFact(fact));
    }

    /// Reports a number about this node: `io.gauge("queue", 17)`. The name is one word. The value
    /// holds until the next report, or until the node goes down.
    ///
    /// Reports and measures show gauges. A schedule can expect something of them (`expect queue of n2
    /// below 100 for 5s`), and [`Metric::Gauge`](crate::metric::Metric::Gauge) limits them. A call never
    /// changes a run, and it does nothing if the run needs no gauges.
    #[inline]
    pub fn gauge(&mut self, name: &'static str, value: u64) {
        if self.records_gauges {
            self.push(Effect::Gauge { name, value });
        }
    }

    /// Whether to record the detailed facts: each message sent or handled, and internal state.
    /// Otherwise they are dropped, so skip the work of building them.
    #[inline]
    #[must_use]
    pub const fn wants_detailed_facts(&self) -> bool {
        self.detailed_facts
    }

    /// Runs a node that acts in place of this one, so its answers and facts are those of this node.
    /// `timer` wraps its timers.
    pub(crate) fn run_part<C, T>(
        &mut self,
        timer: impl Fn(C::Timer) -> N::Timer,
        act: impl FnOnce(&mut Io<C>) -> T,
    ) -> T
    where
        C: Node<Spec = N::Spec, Message = N::Message>,
    {
        let notes = std::mem::take(&mut self.notes);
        let ((result, effects), notes) = self.lend((notes, self.detailed_facts), act);
        self.notes = notes;
        for effect in effects {
            self.push(match effect.convert(&|message| message, &timer) {
                Ok(effect) => effect,
                Err(OwnReport::Answer(request, outcome)) => Effect::Answer { request, outcome },
                Err(OwnReport::Fact(fact)) => Effect::RecordFact(fact),
            });
        }
        result
    }

    /// Lets another type of node act with the files, the clock and the identity of this one. Returns
    /// the result of `act`, the effects that it requested, and the notes.
    fn lend<C: Node, T>(
        &mut self,
        (notes, detailed_facts): (Notes, bool),
        act: impl FnOnce(&mut Io<C>) -> T,
    ) -> ((T, Vec<Effect<C>>), Notes) {
        let mut inner = Io {
            id: self.id,
            nodes: Rc::clone(&self.nodes),
            incarnation: self.incarnation,
            now: self.now,
            jumped: self.jumped,
            seed: self.seed,
            stored_files: std::mem::take(&mut self.stored_files),
            effects: Vec::new(),
            next_timer: self.next_timer,
            notes,
            read_clock: Cell::new(self.read_clock.get()),
            detailed_facts,
            records_gauges: self.records_gauges,
            host: std::mem::take(&mut self.host),
        };
        let result = act(&mut inner);
        self.stored_files = inner.stored_files;
        self.host = inner.host;
        self.next_timer = inner.next_timer;
        self.read_clock = inner.read_clock;
        ((result, inner.effects), inner.notes)
    }

    fn arm(&mut self, delay: Duration, every: bool, timer: N::Timer) -> TimerId {
        let id = TimerId(self.next_timer);
        self.next_timer += 1;
        // A period of zero would fire forever without time advancing.
        let after = if every { micros(delay).max(1) } else { micros(delay) };
        self.push(Effect::Arm { id, after, every, timer });
        id
    }

    #[inline(always)]
    pub(crate) fn push(&mut self, effect: Effect<N>) {
        if self.effects.len() >= EFFECTS_MAX {
            std::panic::panic_any(Runaway);
        }
        self.effects.push(effect);
    }
}

#[doc(hidden)]
impl<N: Node> Io<N> {
    pub fn new(id: NodeId, nodes: Rc<[NodeId]>, seed: Seed) -> Io<N> {
        Io {
            id,
            nodes,
            incarnation: 0,
            now: Time::ZERO,
            jumped: 0,
            seed: seed.fork_by_hash((id.0, 0_u32)),
            stored_files: StoredFiles::default(),
            effects: Vec::new(),
            next_timer: 0,
            notes: Vec::new(),
            read_clock: Cell::new(false),
            detailed_facts: false,
            records_gauges: false,
            host: HostState::default(),
        }
    }

    /// Records a fact of the node's program, or why a line of it cannot be read.
    pub fn report_fact(&mut self, fact: Result<ReportedFact, String>) {
        self.push(Effect::ReportFact(Box::new(fact)));
    }

    /// Data that an adapter keeps beside the node's disk, over restarts: one value of each type. The
    /// application must not depend on it.
    pub fn notes<T: Default + 'static>(&mut self) -> &mut T {
        if !self.notes.iter().any(|notes| notes.is::<T>()) {
            self.notes.push(Box::new(T::default()));
        }
        self.notes.iter_mut().find_map(|notes| notes.downcast_mut()).expect("it was just added")
    }
}
