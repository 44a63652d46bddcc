//! The adapter of the library to [`Node`].

use crate::facts;
use crate::mutants::Bug;
use crate::rules::{Input, Monitor, RULES, Step};
use crate::store::{Command, Images, State, Store};
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::{BLEMessage, HeartbeatMsg};
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use schism::fact::Entry;
use schism::spec::kv::{Get, Put, PutGet};
use schism::{Event, Fact, Io, Node, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const FILE: &str = "state";
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// An election in progress causes fewer of them.
const SIGNS_OF_EXCLUSION_MAX: u32 = 5;

/// A server of a replicated map.
pub(crate) struct Server {
    id: u64,
    paxos: OmniPaxos<Command, Store>,
    images: Images,
    /// The content of the file.
    written: State,
    map: BTreeMap<u64, u64>,
    /// The last decided index that it has reported.
    committed: u64,
    applied: usize,
    /// The last epoch in which it was reported as elected.
    elected: u64,
    /// Number of messages in a row that show that a leader does not count this node.
    signs_of_exclusion: u32,
    /// The requests that this node has to answer.
    requests: BTreeSet<u64>,
    monitor: Monitor,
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
        facts::report_start(&state, io);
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
            committed: 0,
            applied: 0,
            elected: 0,
            signs_of_exclusion: 0,
            requests,
            monitor: Monitor::default(),
        };
        RULES.into_iter().for_each(|(name, _)| io.gauge(name, 0));
        server.flush(&Input::Start, io);
        server
    }

    /// Writes what has changed, sends the library's messages, and applies what is decided.
    fn flush(&mut self, input: &Input, io: &mut Io<Server>) {
        let mut before = None;
        for (image, syncs) in self.images.take() {
            if image != self.written {
                io.disk().put(FILE, &image.encode());
                if syncs {
                    io.disk().sync(FILE);
                }
                facts::report_change(&self.written, &image, io);
                before.get_or_insert(std::mem::replace(&mut self.written, image));
            }
        }
        let term = facts::epoch(self.written.promise);
        if self.role().leads() && std::mem::replace(&mut self.elected, term) != term {
            io.record_fact(Fact::Elected { term });
        }
        let index = self.paxos.get_decided_idx() as u64;
        if std::mem::replace(&mut self.committed, index) != index {
            io.record_fact(Fact::Committed { index });
        }
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        self.check_step(before.as_ref(), input, &messages, io);
        io.send_all(messages.into_iter().map(|message| (message.get_receiver(), message)));
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            let LogEntry::Decided(command) = entry else { panic!("{entry:?} is read as decided") };
            self.apply(command, io);
        }
    }

    /// Reports the [`RULES`] that a step has broken. `before` is `None` if the stored state has not changed.
    fn check_step(
        &mut self,
        before: Option<&State>,
        input: &Input,
        sent: &[Message<Command>],
        io: &mut Io<Server>,
    ) {
        let counted = match input.paxos() {
            Some((from, PaxosMsg::Accepted(_))) if self.role().leads() => {
                Some(self.paxos.get_ui_states().cluster_state.accepted_indexes[from as usize])
            }
            _ => None,
        };
        let step = Step {
            before: before.unwrap_or(&self.written),
            input,
            after: &self.written,
            sent,
            is_accepting: matches!(self.paxos.get_current_leader(), Some((_, true))),
            counted,
            nodes: io.peers().len() + 1,
        };
        for (name, _) in RULES.into_iter().filter(|(_, holds)| !holds(&mut self.monitor, &step)) {
            io.gauge(name, 1);
        }
    }

    /// Rejoins a leader that keeps showing that it does not count this node. The library would leave the node out for
    /// as long as that leader lasts (docs/FINDINGS.md).
    fn rejoin_if_left_out(&mut self, message: &Message<Command>) {
        let promise = self.paxos.get_promise();
        let leader = match message {
            Message::BLE(BLEMessage { msg: HeartbeatMsg::Reply(reply), .. })
                if reply.happy && reply.ballot == reply.leader && reply.leader < promise =>
            {
                reply.leader
            }
            Message::SequencePaxos(message) => match &message.msg {
                PaxosMsg::Prepare(prepare) if prepare.n == promise => promise,
                PaxosMsg::AcceptSync(_) | PaxosMsg::AcceptDecide(_) | PaxosMsg::Accepted(_) => {
                    self.signs_of_exclusion = 0;
                    return;
                }
                _ => return,
            },
            _ => return,
        };
        self.signs_of_exclusion += 1;
        match self.signs_of_exclusion.is_multiple_of(SIGNS_OF_EXCLUSION_MAX) {
            true if leader < promise => self.paxos.try_become_leader(),
            true => self.paxos.reconnected(leader.pid),
            false => {}
        }
    }

    fn apply(&mut self, Command { request, key, value }: Command, io: &mut Io<Server>) {
        self.applied += 1;
        self.map.extend(value.map(|value| (key, value)));
        let entry = Entry { term: Entry::UNKNOWN, digest: request, request: Some(request.into()) };
        io.record_fact(Fact::Applied { index: self.applied as u64, entry, effective: true });
        if self.requests.remove(&request) {
            io.ok(request, self.map.get(&key).copied().filter(|_| value.is_none()));
        }
    }
}

impl Node for Server {
    type Spec = PutGet;
    type Message = Message<Command>;
    type Timer = ();
    /// The number of applied entries.
    type View = usize;

    const CONTAINS_ESCAPES: bool = true;

    fn step(&mut self, event: Event<Self>, io: &mut Io<Self>) {
        let input = match event {
            Event::Request { id, op } => {
                let (key, value) = match op {
                    Put(key, value) => (key, Some(value)),
                    Get(key) => (key, None),
                };
                let command = Command { request: id.into(), key, value };
                self.requests.insert(command.request);
                self.paxos.append(command).expect("the configuration never ends");
                Input::Proposal(command)
            }
            Event::Message { body, .. } => {
                self.rejoin_if_left_out(&body);
                self.paxos.handle_incoming(body.clone());
                Input::Message(body)
            }
            Event::Timer(()) => {
                self.paxos.tick();
                Input::Tick
            }
            _ => return,
        };
        self.flush(&input, io);
    }

    fn answers_reads_as_follower(&self) -> bool {
        true
    }

    fn view(&self) -> usize {
        self.applied
    }

    fn role(&self) -> Role {
        let term = facts::epoch(self.written.promise);
        match self.paxos.get_current_leader() {
            Some((leader, true)) if leader == self.id => Role::leader(term),
            Some((leader, false)) if leader == self.id => Role::candidate(term),
            _ => Role::follower(term),
        }
    }
}
