//! The adapter of the library to [`Node`].

use crate::mutants::Bug;
use crate::store::{Command, Images, State, Store};
use omnipaxos::messages::Message;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use schism::spec::kv::{Get, Put, PutGet};
use schism::{Event, Io, Node, Role, Seed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const FILE: &str = "state";
const TICK: Duration = Duration::from_millis(50);

/// A server of a replicated map.
pub(crate) struct Server {
    id: u64,
    paxos: OmniPaxos<Command, Store>,
    images: Images,
    /// The content of the file.
    written: State,
    map: BTreeMap<u64, u64>,
    applied: usize,
    /// A digest of the applied entries.
    digest: Seed,
    /// The requests that this node has to answer.
    requests: BTreeSet<u64>,
}

impl Server {
    pub(crate) fn open(bug: Option<Bug>, io: &mut Io<Server>) -> Server {
        let found = io.disk().get(FILE).map(State::decode);
        if found.is_some() && bug != Some(Bug::CacheTrusted) {
            io.disk().sync(FILE);
        }
        let mut state = found.unwrap_or_default();
        match bug {
            Some(Bug::RoundForgotten) => state.accepted_round = None,
            Some(Bug::UndecidedDropped) => state.log.truncate(state.decided),
            _ => {}
        }
        let (id, images) = (io.id().into(), Images::default());
        let nodes = (1..=io.peers().len() as u64 + 1).collect();
        let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let config = ServerConfig {
            pid: id,
            election_tick_timeout: 1,
            resend_message_tick_timeout: 2,
            buffer_size: 8,
            ..ServerConfig::default()
        };
        let store = Store { state: state.clone(), images: images.clone(), bug };
        let paxos = cluster.build_for_server(config, store).expect("there are several nodes");
        io.every(TICK, ());
        let (map, requests) = Default::default();
        let mut server = Server {
            id,
            paxos,
            images,
            written: state,
            map,
            applied: 0,
            digest: Seed(0),
            requests,
        };
        server.flush(io);
        server
    }

    /// Writes what has changed, sends the library's messages, and applies what is decided.
    fn flush(&mut self, io: &mut Io<Server>) {
        for (image, syncs) in self.images.take() {
            if image != self.written {
                io.disk().put(FILE, &image.encode());
                if syncs {
                    io.disk().sync(FILE);
                }
                self.written = image;
            }
        }
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        io.send_all(messages.into_iter().map(|message| (message.get_receiver(), message)));
        let decided = self.written.log.get(self.applied..self.written.decided);
        for &Command { request, key, value } in decided.unwrap_or_default() {
            self.applied += 1;
            self.digest = self.digest.fork(request);
            self.map.extend(value.map(|value| (key, value)));
            if self.requests.remove(&request) {
                io.ok(request, self.map.get(&key).copied().filter(|_| value.is_none()));
            }
        }
    }
}

impl Node for Server {
    type Spec = PutGet;
    type Message = Message<Command>;
    type Timer = ();
    /// The number of applied entries, and their digest.
    type View = (u64, u64);

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        match event {
            Event::Request { id, op } if self.role().leads() => {
                let (key, value) = match op {
                    Put(key, value) => (key, Some(value)),
                    Get(key) => (key, None),
                };
                let command = Command { request: id.into(), key, value };
                self.requests.insert(command.request);
                self.paxos.append(command).expect("the configuration never ends");
            }
            Event::Request { id, .. } => io.refused(id),
            Event::Message { body, .. } => self.paxos.handle_incoming(body),
            Event::Timer(()) => self.paxos.tick(),
            _ => {}
        }
        self.flush(io);
    }

    fn view(&self) -> (u64, u64) {
        (self.applied as u64, self.digest.0)
    }

    fn role(&self) -> Role {
        let ballot = self.written.promise.unwrap_or_default();
        let is_leader = ballot.pid == self.id;
        if is_leader { Role::leader(ballot.n.into()) } else { Role::follower(ballot.n.into()) }
    }
}
