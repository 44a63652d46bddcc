//! A replicated store on the crate `raft`, for any release with an implementation of [`Library`].
//!
//! The application trusts `Ready::must_sync`, as its documentation suggests: it syncs only if that
//! is set, and once when it starts.

use schism::check::Check;
use schism::spec::kv::{Get, Op, Put, PutGet};
use schism::{Event, Io, Nemesis, Node, RequestId, Role, check};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;

pub mod v0_4;
pub mod v0_7;

/// Length of the library's tick.
const TICK: Duration = Duration::from_millis(20);
/// The shortest election timeout in ticks; the longest is just below twice as much.
pub const ELECTION_TICKS: usize = 10;
/// Ticks between two heartbeats.
pub const HEARTBEAT_TICKS: usize = 2;

/// The interface of the store to a release of the library.
pub trait Library: Sized + 'static {
    /// A message between nodes.
    type Message: Clone + Debug + 'static;

    /// Starts a node from the records that its disk kept, oldest first.
    fn open(id: u64, voters: &[u64], records: &[Record]) -> Self;
    /// Advances the library's clock by one tick.
    fn tick(&mut self);
    /// Whether the library would panic on this message, because it refers to committed entries that
    /// the node doesn't have.
    fn would_panic(&self, message: &Self::Message) -> bool;
    /// Handles a message. Messages that the library rejects count as lost.
    fn receive(&mut self, message: Self::Message);
    /// Proposes an entry. Returns false if it will never be committed.
    fn propose(&mut self, data: Vec<u8>) -> bool;
    /// The current role and term.
    fn role(&self) -> Role;
    /// Replaces the election timeout that the library drew from the thread's random generator.
    fn set_election_timeout(&mut self, ticks: usize);
    /// The next work that the library has for its caller, if any.
    fn ready(&mut self) -> Option<ReadyWork<Self::Message>>;
}

/// A part of the library's durable state, in its own encoding.
pub enum Record {
    /// A log entry. It replaces existing ones from its index on.
    Entry(Vec<u8>),
    /// Term, vote and commit index.
    State(Vec<u8>),
}

/// Work for the caller of the library, to be done in the order of the fields.
pub struct ReadyWork<Message> {
    /// Records to write.
    pub records: Vec<Record>,
    /// Whether the library requires a sync before the messages are sent.
    pub must_sync: bool,
    /// Messages to send, with their recipients.
    pub messages: Vec<(u64, Message)>,
    /// The data of committed entries to apply.
    pub committed: Vec<Vec<u8>>,
}

/// A server of the store.
pub struct Server<L> {
    library: L,
    panics: PanicHandling,
    wal: Wal,
    store: BTreeMap<u64, u64>,
    /// Requests that clients have sent to this node since it started.
    pending: BTreeSet<u64>,
}

/// The handling of messages on which the library would panic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PanicHandling {
    /// Pass it to the library.
    Allow,
    /// Drop it. A panic ends the run, so this is needed to see failures that reach the clients.
    Avoid,
}

/// The view of a server.
#[derive(Debug)]
pub struct Status {
    /// Its role and term.
    pub role: Role,
}

/// A check that acknowledged writes survive power loss and partitions.
pub fn write_check<L: Library>(panic_handling: PanicHandling) -> Check<Server<L>> {
    check(move |io| Server::<L>::open(panic_handling, io))
        .survives(Nemesis::new().power_loss().partitions().down_at_most(1))
        .linearizable()
}

impl<L: Library> Server<L> {
    fn open(panic_handling: PanicHandling, io: &mut Io<Self>) -> Self {
        let (wal, records) = Wal::open(io);
        let mut voters: Vec<u64> = io.peers().into_iter().map(u64::from).collect();
        voters.push(io.id().into());
        voters.sort_unstable();
        io.every(TICK, ());
        let library = L::open(io.id().into(), &voters, &records);
        let mut server = Server {
            library,
            panics: panic_handling,
            wal,
            store: BTreeMap::new(),
            pending: BTreeSet::new(),
        };
        server.process_ready(io);
        server
    }

    fn receive(&mut self, message: L::Message) {
        if self.panics == PanicHandling::Allow || !self.library.would_panic(&message) {
            self.library.receive(message);
        }
    }

    /// Carries out everything that the library requires after a call.
    fn process_ready(&mut self, io: &mut Io<Self>) {
        while let Some(work) = self.library.ready() {
            self.wal.write(&work.records, io);
            if work.must_sync {
                self.wal.sync(io);
            }
            io.send_all(work.messages);
            for data in &work.committed {
                self.apply(data, io);
            }
        }
        let role = self.library.role();
        let draw = io.draw((role.term, role.name)) as usize % ELECTION_TICKS;
        self.library.set_election_timeout(ELECTION_TICKS + draw);
    }

    /// Applies an entry. Reads are entries of the log too.
    fn apply(&mut self, data: &[u8], io: &mut Io<Self>) {
        let Some((request, op)) = decode(data) else { return };
        let value = match op {
            Put(key, value) => {
                self.store.insert(key, value);
                None
            }
            Get(key) => self.store.get(&key).copied(),
        };
        if self.pending.remove(&request) {
            io.ok(request, value);
        }
    }
}

impl<L: Library> Node for Server<L> {
    type Spec = PutGet;
    type Message = L::Message;
    type Timer = ();
    type View = Status;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Timer(()) => self.library.tick(),
            Event::Message { body, .. } => self.receive(body),
            Event::Request { id, op } => {
                if self.library.propose(encode(id, op)) {
                    self.pending.insert(id.into());
                } else {
                    io.refused(id);
                }
            }
            _ => {}
        }
        self.process_ready(io);
    }

    fn view(&self) -> Status {
        Status { role: self.library.role() }
    }

    fn role(&self) -> Role {
        self.library.role()
    }
}

fn encode(id: RequestId, op: Op) -> Vec<u8> {
    let (word, key, value) = match op {
        Put(key, value) => (1, key, value),
        Get(key) => (0, key, 0),
    };
    [u64::from(id), word, key, value].iter().flat_map(|n: &u64| n.to_le_bytes()).collect()
}

/// `None` for the empty entry with which a leader begins its term.
fn decode(data: &[u8]) -> Option<(u64, Op)> {
    let mut numbers = data.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    let (id, word) = (numbers.next()?, numbers.next()?);
    let (key, value) = (numbers.next()?, numbers.next()?);
    Some((id, if word == 1 { Put(key, value) } else { Get(key) }))
}

/// The file of the current incarnation.
pub struct Wal {
    file: String,
}

impl Wal {
    /// Reads the records of all earlier incarnations, and syncs them. The library will rely on
    /// them, and after a crash without power loss they may not be synced yet.
    pub fn open<L: Library>(io: &mut Io<Server<L>>) -> (Wal, Vec<Record>) {
        let mut records = Vec::new();
        for incarnation in 0..io.incarnation() {
            let file = name(incarnation);
            parse(io.disk().read(&file), &mut records);
            io.disk().sync(&file);
        }
        (Wal { file: name(io.incarnation()) }, records)
    }

    /// Writes records in order.
    pub fn write<L: Library>(&self, records: &[Record], io: &mut Io<Server<L>>) {
        for record in records {
            let (word, body) = match record {
                Record::Entry(body) => (1, body),
                Record::State(body) => (2, body),
            };
            let mut bytes = vec![word];
            bytes.extend((body.len() as u64).to_le_bytes());
            bytes.extend(body);
            io.disk().append(&self.file, &bytes);
        }
    }

    /// Makes everything durable that was written.
    pub fn sync<L: Library>(&self, io: &mut Io<Server<L>>) {
        io.disk().sync(&self.file);
    }
}

fn name(incarnation: u32) -> String {
    format!("wal-{incarnation}")
}

/// Adds all complete records. A power loss may have left an incomplete one at the end.
fn parse(mut bytes: &[u8], records: &mut Vec<Record>) {
    while let [word, rest @ ..] = bytes
        && let Some((length, rest)) = rest.split_first_chunk()
        && let Some((body, rest)) = rest.split_at_checked(u64::from_le_bytes(*length) as usize)
    {
        let body = body.to_vec();
        records.push(if *word == 1 { Record::Entry(body) } else { Record::State(body) });
        bytes = rest;
    }
}
