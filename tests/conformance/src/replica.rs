//! The logic of one replica, without I/O.
//!
//! Node 1 is the primary, and the others forward all requests to it. It syncs a write before it responds, and then
//! sends the write to each peer until that peer acknowledges it. Without switches, the store is linearizable.

use crate::story::{LogFact, Story};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of replicas.
pub const NODES: u32 = 3;
/// The interval of [`Input::Tick`].
pub const TICK: Duration = Duration::from_millis(250);
/// The uptime of node 1 at which a [`Story`] begins.
pub const STORY_START: Duration = Duration::from_secs(2);
/// See [`Switch::Buffers`].
pub const FLUSH_KEY: u64 = 3;
/// See [`Switch::CutsMark`].
const MARK: &str = "a write is in progress\n";

/// A deviation from the plain store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Switch {
    /// Each replica serves reads from its own copy.
    LocalReads,
    /// Each replica serves writes, too. The higher Lamport timestamp wins.
    ManyWriters,
    /// Replication begins 10 s after a write.
    Lags,
    /// No replica shows the key `k1` in its first 150 s.
    HidesKey,
    /// After [`STORY_START`], the replicas report these facts.
    Reports(Story),
    /// A restarted replica refuses all requests for 5 s.
    StartsSlowly,
    /// Followers redirect clients instead of forwarding their requests.
    Redirects,
    /// Node 2 is the primary of the even keys, in a second replication group.
    TwoGroups,
    /// The log is full of alarming words.
    LogsErrors,
    /// A child process exits with an error, and another is killed.
    ChildrenEnd,
    /// Only a write to [`FLUSH_KEY`] or a higher key syncs the data.
    Buffers,
    /// A `Node` reads the real clock.
    ReadsRealClock,
    /// Each write is synced with a mark after it. The replica then cuts the mark off, and syncs only the directory.
    CutsMark,

    /// A restarted replica ignores its data.
    Forgets,
    /// Writes are not synced.
    SkipsSync,
    /// A restarted replica ignores its data if that contains zeros.
    DistrustsZeros,
    /// A restarted replica ignores its data if that contains a mark.
    DistrustsMark,
    /// A restarted replica applies each write twice.
    AppliesTwice,
    /// A restarted replica applies its first write, but reports a refusal.
    AppliesRefusedWrite,
    /// A restarted replica reads a value that nobody wrote.
    CorruptsValues,
    /// Node 3 acknowledges replicated writes without applying them.
    Deaf,
    /// The write that arrives last wins.
    IgnoresTimestamps,
    /// A restarted replica refuses writes to one shard.
    ShardRefusesWrites,
    /// A restarted replica refuses reads of one shard.
    ShardRefusesReads,
    /// A restarted replica never responds.
    Hangs,
    /// After a restart, node 3 leads the last group in term 1.
    SecondLeader,
    /// A restarted replica crashes at once.
    CrashesInRecovery,
    /// A restarted replica crashes after 15 s.
    CrashesLate,
    /// A replica crashes when it is asked to stop.
    CrashesInStop,
    /// One shard refuses writes while a peer is away.
    ShardNeedsAllPeers,
    /// Reads are refused while a peer is away.
    ReadsNeedAllPeers,
    /// A child process of a restarted replica has a segmentation fault.
    ChildCrashes,
    /// A restarted replica prints the report of a sanitizer.
    SanitizerReports,
    /// A restarted replica logs that its data is corrupt, and goes on.
    LogsCorruption,
    /// Likewise, but a child process logs that, and its standard error is a file.
    LogsCorruptionToFile,
    /// A replica crashes a second after its first restart, and a supervisor starts it again.
    CrashesOnce,
    /// A background thread of a restarted replica polls for 3 s.
    Spins,
    /// Background threads of a restarted replica wait for each other.
    Deadlocks,
    /// A background thread waits without a timeout for a reply of the next replica.
    WaitsForever,
    /// Each pause leaks a file descriptor.
    LeaksDescriptors,
    /// A replica ignores the request to stop.
    IgnoresStop,
    /// A restarted replica floods its peers with messages for good.
    Floods,
    /// A background thread of a restarted replica panics.
    ThreadPanics,
    /// A replica ignores its administrator.
    IgnoresAdministrator,
    /// Followers ignore reads, although they promise to answer them.
    FollowersIgnoreReads,
}

/// The effect of a request on its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Access {
    /// Returns the value.
    Read,
    /// Replaces the value.
    Put(i64),
    /// Adds to the value.
    Add(i64),
}

/// A key, and what to do with it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Request(pub u64, pub Access);

impl Request {
    /// Reads `put k1 5`, or the same as a command of Redis.
    pub fn parse(text: &str) -> Option<Request> {
        let mut words = text.split(' ');
        let (name, key) = (words.next()?, words.next()?.strip_prefix('k')?.parse().ok()?);
        let access = match name {
            "get" | "count" | "GET" => Access::Read,
            "put" | "SET" => Access::Put(words.next()?.parse().ok()?),
            "add" | "INCRBY" => Access::Add(words.next()?.parse().ok()?),
            _ => return None,
        };
        Some(Request(key, access))
    }
}

/// The response to a [`Request`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Response {
    /// The value of the key after the request.
    Value(Option<i64>),
    /// The request had no effect.
    Refused,
    /// The request had no effect, and should go to this node.
    Redirect(u32),
}

/// One version of a key. Later versions compare as greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Version {
    timestamp: u64,
    writer: u32,
    key: u64,
    value: i64,
}

/// A message between replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// A new version for the receiver.
    Replicate(Version),
    /// The sender has this version, or a later one, on disk.
    Acknowledge(Version),
    /// A request for the primary, with the sender's incarnation and its id for the request.
    Forward(u64, usize, Request),
    /// The response to [`Message::Forward`], with the same numbers.
    Reply(u64, usize, Response),
    /// The receiver reports the fact at this position of the [`Story`].
    Report(usize),
}

/// An event at a replica.
pub enum Input {
    /// A client's request, with an id.
    Request(usize, Request),
    /// A message from this node.
    Message(u32, Message),
    /// [`TICK`] has passed.
    Tick,
    /// The operator asks the replica to stop.
    Stop,
}

/// An effect that the host must carry out, in order.
pub enum Effect {
    /// Appends this text to the data file.
    Append(String),
    /// Syncs the data file.
    Sync,
    /// Cuts this number of bytes off the data file, and syncs its directory.
    Cut(usize),
    /// Sends a message to this node.
    Send(u32, Message),
    /// Responds to the request with this id.
    Respond(usize, Response),
    /// Reports that the replica leads this group in this term.
    Elected(Option<&'static str>, u64),
    /// Reports this fact.
    Report(LogFact),
    /// Crashes the replica.
    Crash,
}

/// The state of one incarnation of a replica.
#[derive(Default)]
pub struct Replica {
    id: u32,
    switches: Vec<Switch>,
    incarnation: u64,
    uptime: Duration,
    writes: u64,
    data: BTreeMap<u64, Version>,
    /// For each peer and version, the uptime at which sending begins.
    unacknowledged: BTreeMap<(u32, Version), Duration>,
    /// The effects that the host has not taken yet.
    pub effects: Vec<Effect>,
}

impl Replica {
    /// Recovers from the content of the data file, whose last line may be torn.
    pub fn recover(id: u32, switches: Vec<Switch>, file: &[u8]) -> Replica {
        let file = String::from_utf8_lossy(file);
        let incarnation = file.lines().filter(|line| line.starts_with("boot")).count() as u64 + 1;
        let mut replica = Replica { id, switches, incarnation, ..Replica::default() };
        replica.effects = vec![Effect::Append("\nboot\n".to_owned()), Effect::Sync];
        let forgets = replica.has(Switch::Forgets)
            || replica.has(Switch::DistrustsZeros) && file.contains('\0')
            || replica.has(Switch::DistrustsMark) && file.contains(MARK);
        if !forgets {
            let versions = file.lines().filter_map(|line| serde_json::from_str(line).ok());
            replica.data = versions.map(|version: Version| (version.key, version)).collect();
        }
        for version in replica.data.clone().into_values() {
            replica.replicate(version);
        }

        if replica.story().is_some() {
            replica.effects.push(Effect::Report(LogFact::Start));
        }
        let groups: &[_] =
            if replica.has(Switch::TwoGroups) { &[Some("odd"), Some("even")] } else { &[None] };
        if let Some(group) = groups.get(id as usize - 1) {
            replica.effects.push(Effect::Elected(*group, incarnation));
        }
        if id == 3 && replica.has_after_restart(Switch::SecondLeader) {
            replica.effects.push(Effect::Elected(groups[groups.len() - 1], 1));
        }
        if replica.has_after_restart(Switch::CrashesInRecovery) {
            replica.effects.push(Effect::Crash);
        }
        replica
    }

    /// Whether this switch is on.
    pub fn has(&self, switch: Switch) -> bool {
        self.switches.contains(&switch)
    }

    /// Whether this switch is on, and the replica has been restarted.
    pub fn has_after_restart(&self, switch: Switch) -> bool {
        self.incarnation > 1 && self.has(switch)
    }

    fn story(&self) -> Option<Story> {
        self.switches
            .iter()
            .find_map(|it| if let Switch::Reports(story) = it { Some(*story) } else { None })
    }

    /// Reports the facts of this replica from a position on, and then passes the turn to the next replica.
    fn report_story(&mut self, first: usize) {
        let facts = self.story().map(Story::facts).unwrap_or_default();
        for (position, (node, fact)) in facts.into_iter().enumerate().skip(first) {
            if node != self.id {
                return self.effects.push(Effect::Send(node, Message::Report(position)));
            }
            self.effects.push(Effect::Report(fact));
        }
    }

    /// Handles an event, and extends [`Replica::effects`].
    pub fn handle(&mut self, input: Input) {
        match input {
            _ if self.has_after_restart(Switch::Hangs) => {}
            Input::Request(_, Request(_, Access::Read))
                if self.id > 1 && self.has(Switch::FollowersIgnoreReads) => {}
            Input::Request(id, request) => self.route(id, request),
            Input::Message(from, message) => self.receive(from, &message),
            Input::Tick => self.tick(),
            Input::Stop if self.has(Switch::CrashesInStop) => self.effects.push(Effect::Crash),
            Input::Stop => {}
        }
    }

    fn route(&mut self, id: usize, request @ Request(key, access): Request) {
        let primary = if self.has(Switch::TwoGroups) && key % 2 == 0 { 2 } else { 1 };
        let is_local = primary == self.id
            || self.has(Switch::ManyWriters)
            || self.has(Switch::LocalReads) && access == Access::Read;
        let effect = if is_local {
            Effect::Respond(id, self.execute(request))
        } else if self.has(Switch::Redirects) {
            Effect::Respond(id, Response::Redirect(primary))
        } else {
            Effect::Send(primary, Message::Forward(self.incarnation, id, request))
        };
        self.effects.push(effect);
    }

    fn receive(&mut self, from: u32, message: &Message) {
        match *message {
            Message::Replicate(version) => {
                let is_newer = self.data.get(&version.key) < Some(&version);
                let is_deaf = self.id == 3 && self.has(Switch::Deaf);
                if (is_newer || self.has(Switch::IgnoresTimestamps)) && !is_deaf {
                    self.store(version);
                }
                self.effects.push(Effect::Send(from, Message::Acknowledge(version)));
            }
            Message::Acknowledge(version) => {
                self.unacknowledged.remove(&(from, version));
            }
            Message::Forward(incarnation, id, request) => {
                let response = self.execute(request);
                self.effects.push(Effect::Send(from, Message::Reply(incarnation, id, response)));
            }
            Message::Reply(incarnation, id, response) if incarnation == self.incarnation => {
                self.effects.push(Effect::Respond(id, response));
            }
            Message::Reply(..) => {}
            Message::Report(position) => self.report_story(position),
        }
    }

    fn tick(&mut self) {
        self.uptime += TICK;
        if self.id == 1 && self.uptime == STORY_START {
            self.report_story(0);
        }
        // Only the latest due version of a key is sent.
        let mut latest = BTreeMap::new();
        for ((peer, version), due) in self.unacknowledged.clone() {
            if due <= self.uptime
                && let Some(older) = latest.insert((peer, version.key), version)
            {
                let since = self.unacknowledged.remove(&(peer, older)).unwrap_or(due);
                self.unacknowledged.insert((peer, version), since);
            }
        }
        for ((peer, _), version) in latest {
            self.effects.push(Effect::Send(peer, Message::Replicate(version)));
        }
        if let Some(version) =
            self.data.values().next().filter(|_| self.has_after_restart(Switch::Floods))
        {
            let flood =
                (0..40).map(|_| Effect::Send(self.id % NODES + 1, Message::Replicate(*version)));
            self.effects.extend(flood);
        }
        if self.has_after_restart(Switch::CrashesLate) && self.uptime.as_secs() >= 15
            || self.has(Switch::CrashesOnce) && self.incarnation == 2 && self.uptime.as_secs() >= 1
        {
            self.effects.push(Effect::Crash);
        }
    }

    fn refuses(&self, Request(key, access): Request) -> bool {
        // The shard has neither the first key of a run nor key 0.
        let is_in_shard = key % 4 == 2;
        let misses_peer = self.unacknowledged.values().any(|due| *due + TICK * 2 < self.uptime);
        if self.has_after_restart(Switch::StartsSlowly) {
            self.uptime.as_secs() < 5
        } else if access == Access::Read {
            is_in_shard && self.has_after_restart(Switch::ShardRefusesReads)
                || misses_peer && self.has(Switch::ReadsNeedAllPeers)
        } else {
            is_in_shard
                && (self.has_after_restart(Switch::ShardRefusesWrites)
                    || misses_peer && self.has(Switch::ShardNeedsAllPeers))
        }
    }

    fn execute(&mut self, request @ Request(key, access): Request) -> Response {
        if self.refuses(request) {
            return Response::Refused;
        }
        let old = self.data.get(&key).map(|version| version.value);
        let times = if self.has_after_restart(Switch::AppliesTwice) { 2 } else { 1 };
        let value = match access {
            Access::Read if self.has_after_restart(Switch::CorruptsValues) => {
                return Response::Value(old.map(|value| value + 77_777));
            }
            Access::Read
                if key == 1 && self.has(Switch::HidesKey) && self.uptime.as_secs() < 150 =>
            {
                return Response::Value(None);
            }
            Access::Read => return Response::Value(old),
            Access::Put(value) => value,
            Access::Add(amount) => old.unwrap_or(0) + amount * times,
        };
        let timestamp = self.data.get(&key).map_or(1, |version| version.timestamp + 1);
        let version = Version { timestamp, writer: self.id, key, value };
        self.store(version);
        self.replicate(version);
        self.writes += 1;
        if self.writes == 1 && self.has_after_restart(Switch::AppliesRefusedWrite) {
            return Response::Refused;
        }
        Response::Value(Some(value))
    }

    fn store(&mut self, version: Version) {
        self.data.insert(version.key, version);
        self.effects.push(Effect::Append(format!("{}\n", serde_json::json!(version))));
        let is_buffered = self.has(Switch::Buffers) && version.key < FLUSH_KEY;
        if self.has(Switch::CutsMark) {
            self.effects.extend([
                Effect::Append(MARK.to_owned()),
                Effect::Sync,
                Effect::Cut(MARK.len()),
            ]);
        } else if !self.has(Switch::SkipsSync) && !is_buffered {
            self.effects.push(Effect::Sync);
        }
    }

    fn replicate(&mut self, version: Version) {
        let delay = Duration::from_secs(if self.has(Switch::Lags) { 10 } else { 0 });
        for peer in (1..=NODES).filter(|peer| *peer != self.id) {
            self.unacknowledged.insert((peer, version), self.uptime + delay);
        }
    }
}
