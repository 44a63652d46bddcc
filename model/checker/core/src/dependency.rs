//! Stand-ins for services that an application depends on, such as a database, a payment provider or
//! a queue. A [`Spec`] defines what such a service does, and its ways to fail are faults.

use crate::expectation::ClusterView;
use crate::fault::Nemesis;
use crate::node::{Event, Io, Node, Role};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

/// A message between an application and its dependency.
#[derive(PartialEq)]
pub enum Call<S: Spec> {
    /// The application requests an operation.
    Request {
        /// The idempotency key. The dependency carries out one write for each key, and repeats its
        /// answer if the key comes again.
        key: u64,
        /// The requested operation.
        op: S::Op,
    },
    /// The dependency answers.
    Answer {
        /// The key of the request.
        key: u64,
        /// The answer of the operation, or [`Outcome::Refused`]. A refusal says nothing about earlier
        /// requests with the same key.
        outcome: Outcome<S::Ret>,
    },
}

impl<S: Spec> Clone for Call<S> {
    fn clone(&self) -> Call<S> {
        match self {
            Call::Request { key, op } => Call::Request { key: *key, op: op.clone() },
            Call::Answer { key, outcome } => Call::Answer { key: *key, outcome: outcome.clone() },
        }
    }
}

impl<S: Spec> fmt::Debug for Call<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::Request { key, op } => write!(f, "{op}, key {key:x}"),
            Call::Answer { key, outcome: Outcome::Ok(ret) } => write!(f, "{ret}, key {key:x}"),
            Call::Answer { key, outcome } => write!(f, "{outcome:?}, key {key:x}"),
        }
    }
}

/// A stand-in for a service; see the [module documentation](self).
pub struct Dependency<S: Spec> {
    name: &'static str,
    node: NodeId,
    spec: PhantomData<fn() -> S>,
}

/// Creates a stand-in for a service that does what `spec` says.
#[must_use]
pub fn dependency<S: Spec>(_spec: S) -> Dependency<S> {
    Dependency { name: "dependency", node: NodeId(1), spec: PhantomData }
}

impl<S: Spec> Dependency<S> {
    /// Sets the name by which schedules refer to the dependency: lower-case letters and `-`.
    #[must_use]
    pub const fn named(self, name: &'static str) -> Dependency<S> {
        Dependency { name, ..self }
    }

    /// Sets the node that is the dependency, if the application has several: `n1` for one, `n2` for
    /// the next.
    #[must_use]
    pub const fn at(self, node: NodeId) -> Dependency<S> {
        Dependency { node, ..self }
    }

    /// Boots a cluster that consists of the dependency and an application, whose nodes `boot`
    /// creates. An application with several dependencies has a message type that contains all their
    /// calls.
    pub fn of<N>(
        self,
        boot: impl Fn(&mut Io<N>) -> N + Send + Sync + 'static,
    ) -> impl Fn(&mut Io<WithDependency<N, S>>) -> WithDependency<N, S> + Send + Sync + 'static
    where
        N: Node<Message: From<Call<S>> + TryInto<Call<S>>>,
    {
        move |io| {
            if io.id() == self.node {
                WithDependency::Dependency(Service::boot(self.name, io))
            } else {
                WithDependency::Application(io.run_part(Timer::Application, &boot))
            }
        }
    }
}

/// The faults of a dependency, each with its largest argument.
const FAULTS: [(&str, u64); 6] =
    [("down", 1), ("refuse", 1), ("slow", 500), ("late", 500), ("twice", 1), ("stale", 1)];

/// Whether a dependency knows a fault of this name.
pub fn is_dependency_fault(name: &str) -> bool {
    FAULTS.iter().any(|(known, _)| *known == name)
}

impl Nemesis {
    /// Claims that the application survives a [`dependency`] that fails for some time:
    ///
    /// - `down`: it ignores requests;
    /// - `refuse`: it refuses requests;
    /// - `slow`: it carries out requests later, by some milliseconds;
    /// - `late`: it carries out requests at once, and answers later;
    /// - `twice`: it answers twice.
    ///
    /// The sixth fault has a method of its own: [`Nemesis::stale_dependency`].
    #[must_use]
    pub fn dependency_faults(self) -> Nemesis {
        let faults = FAULTS.into_iter().filter(|(name, _)| *name != "stale");
        faults.fold(self, |claim, (name, max)| claim.lasting_disturbance(name, 1..=max))
    }

    /// Claims that the application survives a [`dependency`] that answers reads with old data for
    /// some time, as a replica or a cache does.
    #[must_use]
    pub fn stale_dependency(self) -> Nemesis {
        self.lasting_disturbance("stale", 1..=1)
    }
}

/// A node of a cluster with a dependency.
pub enum WithDependency<N: Node, S: Spec> {
    /// A node of the application.
    Application(N),
    /// The dependency.
    Dependency(Service<S>),
}

/// A timer of a node with or without a dependency.
#[derive(Clone, Debug)]
pub enum Timer<T, C> {
    /// A timer of the application.
    Application(T),
    /// A slow dependency carries out the request of this node.
    CarryOut(NodeId, C),
    /// The dependency sends a late answer to this node.
    Answer(NodeId, C),
}

/// The running dependency.
pub struct Service<S: Spec> {
    name: &'static str,
    /// The state of each part of the object; see [`Spec::part`].
    parts: BTreeMap<Option<u64>, S::State>,
    /// The answers to writes, by key.
    answers: BTreeMap<u64, S::Ret>,
    down: bool,
    refuses: bool,
    answers_twice: bool,
    slow: Duration,
    late: Duration,
    /// The state that reads see while the fault `stale` lasts.
    stale: Option<BTreeMap<Option<u64>, S::State>>,
}

/// Name of the file with the writes that were carried out, one on each line.
const WRITES: &str = "writes";

/// The end of a complete line. A power loss can leave a line without it.
const LINE_END: &str = " .";

impl<S: Spec> Service<S> {
    /// Starts the service with the writes that its disk kept.
    fn boot<N: Node>(name: &'static str, io: &mut Io<N>) -> Service<S> {
        let mut service = Service {
            name,
            parts: BTreeMap::new(),
            answers: BTreeMap::new(),
            down: false,
            refuses: false,
            answers_twice: false,
            slow: Duration::ZERO,
            late: Duration::ZERO,
            stale: None,
        };
        let written = io.disk().read(WRITES).to_vec();
        for line in String::from_utf8_lossy(&written).lines() {
            let write = line.strip_suffix(LINE_END).and_then(|line| line.split_once(' '));
            let write =
                write.and_then(|(key, op)| Some((key.parse().ok()?, op.parse::<S::Op>().ok()?)));
            if let Some((key, op)) = write {
                service.write(key, &op);
            }
        }
        if !written.is_empty() {
            if !written.ends_with(b"\n") {
                io.disk().append(WRITES, b"\n");
            }
            // The last write may not be synced yet, and answers rely on it from now on.
            io.disk().sync(WRITES);
        }
        service
    }

    fn write(&mut self, key: u64, op: &S::Op) -> S::Ret {
        let ret = apply::<S>(&mut self.parts, op);
        self.answers.insert(key, ret.clone());
        ret
    }

    /// Carries out an operation, unless it is a write whose key has come before.
    fn carry_out<N: Node>(&mut self, key: u64, op: &S::Op, io: &mut Io<N>) -> S::Ret {
        if S::is_read(op) {
            return apply::<S>(self.stale.as_mut().unwrap_or(&mut self.parts), op);
        }
        if let Some(ret) = self.answers.get(&key) {
            return ret.clone();
        }
        io.disk().append(WRITES, format!("{key} {op}{LINE_END}\n").as_bytes());
        io.disk().sync(WRITES);
        self.write(key, op)
    }

    fn disturb(&mut self, name: &str, argument: u64) -> bool {
        let (is_on, time) = (argument > 0, Duration::from_millis(argument));
        match name {
            "down" => self.down = is_on,
            "refuse" => self.refuses = is_on,
            "twice" => self.answers_twice = is_on,
            "slow" => self.slow = time,
            "late" => self.late = time,
            "stale" => self.stale = is_on.then(|| self.parts.clone()),
            _ => return false,
        }
        true
    }
}

fn apply<S: Spec>(parts: &mut BTreeMap<Option<u64>, S::State>, op: &S::Op) -> S::Ret {
    S::apply(parts.entry(S::part(op)).or_insert_with(S::init), op)
}

/// The interface of the node that a dependency runs on.
type ServiceIo<'a, N, S> = &'a mut Io<WithDependency<N, S>>;

impl<S: Spec> Service<S> {
    fn step<N>(&mut self, event: Event<WithDependency<N, S>>, io: ServiceIo<'_, N, S>)
    where
        N: Node<Message: From<Call<S>> + TryInto<Call<S>>>,
    {
        match event {
            Event::Message { from, body } => match body.try_into() {
                Ok(Call::Request { .. }) if self.down => {}
                Ok(Call::Request { key, .. }) if self.refuses => {
                    self.answer(from, &Call::Answer { key, outcome: Outcome::Refused }, io);
                }
                Ok(request) if !self.slow.is_zero() => {
                    io.after(self.slow, Timer::CarryOut(from, request));
                }
                Ok(request) => self.handle(from, &request, io),
                Err(_) => {}
            },
            Event::Timer(Timer::CarryOut(from, request)) => self.handle(from, &request, io),
            Event::Timer(Timer::Answer(to, answer)) => io.send(to, answer.into()),
            _ => {}
        }
    }

    fn handle<N>(&mut self, from: NodeId, request: &Call<S>, io: ServiceIo<'_, N, S>)
    where
        N: Node<Message: From<Call<S>> + TryInto<Call<S>>>,
    {
        if let Call::Request { key, op } = request {
            let outcome = Outcome::Ok(self.carry_out(*key, op, io));
            self.answer(from, &Call::Answer { key: *key, outcome }, io);
        }
    }

    fn answer<N>(&self, to: NodeId, answer: &Call<S>, io: ServiceIo<'_, N, S>)
    where
        N: Node<Message: From<Call<S>> + TryInto<Call<S>>>,
    {
        for _ in 0..=u32::from(self.answers_twice) {
            if self.late.is_zero() {
                io.send(to, answer.clone().into());
            } else {
                io.after(self.late, Timer::Answer(to, answer.clone()));
            }
        }
    }
}

impl<N, S> Node for WithDependency<N, S>
where
    N: Node<Message: From<Call<S>> + TryInto<Call<S>>>,
    S: Spec,
{
    type Spec = N::Spec;
    type Message = N::Message;
    type Timer = Timer<N::Timer, Call<S>>;
    /// `None` for the dependency.
    type View = Option<N::View>;

    const CONTAINS_ESCAPES: bool = N::CONTAINS_ESCAPES;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let node = match self {
            WithDependency::Application(node) => node,
            WithDependency::Dependency(service) => return service.step(event, io),
        };
        let event = match event {
            Event::Request { id, op } => Event::Request { id, op },
            Event::Message { from, body } => Event::Message { from, body },
            Event::Timer(Timer::Application(timer)) => Event::Timer(timer),
            Event::Timer(_) => return,
            Event::Synced(token) => Event::Synced(token),
            Event::Stop => Event::Stop,
        };
        io.run_part(Timer::Application, |io| node.step(event, io));
    }

    fn view(&self) -> Option<N::View> {
        match self {
            WithDependency::Application(node) => Some(node.view()),
            WithDependency::Dependency(_) => None,
        }
    }

    fn role(&self) -> Role {
        match self {
            WithDependency::Application(node) => node.role(),
            WithDependency::Dependency(service) => Role::named(service.name, 0),
        }
    }

    fn serves_clients(&self) -> bool {
        matches!(self, WithDependency::Application(node) if node.serves_clients())
    }

    fn answers_reads_as_follower(&self) -> bool {
        matches!(self, WithDependency::Application(node) if node.answers_reads_as_follower())
    }

    fn has_carried_out(&self, name: &str, argument: u64) -> Option<bool> {
        match self {
            WithDependency::Application(node) => node.has_carried_out(name, argument),
            WithDependency::Dependency(_) => None,
        }
    }

    fn is_recovering(&self) -> bool {
        matches!(self, WithDependency::Application(node) if node.is_recovering())
    }

    fn cluster_view(&self) -> ClusterView {
        match self {
            WithDependency::Application(node) => node.cluster_view(),
            WithDependency::Dependency(_) => ClusterView::default(),
        }
    }

    fn disturb(&mut self, name: &str, argument: u64, io: &mut Io<Self>) -> bool {
        match self {
            WithDependency::Application(node) => {
                io.run_part(Timer::Application, |io| node.disturb(name, argument, io))
            }
            WithDependency::Dependency(service) => service.disturb(name, argument),
        }
    }

    fn corrupt(message: &N::Message, bit: u64) -> Option<N::Message> {
        N::corrupt(message, bit)
    }
}
