//! Tests the explanation of a lost write by a node that reports no facts.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{CheckReport, CheckVerdict, check};
use schism::fault::Nemesis;
use schism::id::{NodeId, RequestId};
use schism::node::{Event, Io, Role};
use schism::spec::kv::{Get, Put};
use schism::time::Time;
use schism_search::saved_failure::SavedFailure;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A replicated log of records. A read is a record too, so it sees all earlier writes. The leader
/// always sends its whole log.
struct Topic {
    id: NodeId,
    /// Number of records that are acknowledged before a majority has them; 0 in a correct topic.
    early_answers: usize,
    term: u64,
    vote: Option<NodeId>,
    leads: bool,
    log: Vec<Record>,
    /// The nodes that voted for this one in its term.
    votes: BTreeSet<NodeId>,
    /// Number of records that each other node has stored in this term.
    stored: BTreeMap<NodeId, usize>,
    /// The requests that wait for an answer, by the index of their record.
    pending: BTreeMap<usize, RequestId>,
    /// The last message from a leader, or the last vote.
    last_message: Time,
}

/// The term of a record, its key, and the value that it writes; a read has none.
type Record = (u64, u64, Option<u64>);

#[derive(Clone, Debug)]
enum Message {
    AskVote { last: (u64, usize) },
    Vote,
    Log(Vec<Record>),
    Stored(usize),
}

impl Topic {
    fn boot(early_answers: usize, io: &mut Io<Store>) -> Store {
        io.every(Duration::from_millis(10), 0);
        let bytes = io.disk().get("state").unwrap_or(&[0; 16]).as_chunks::<8>().0;
        let state: Vec<u64> = bytes.iter().map(|number| u64::from_le_bytes(*number)).collect();
        let record = |part: &[u64]| (part[0], part[1], (part[2] > 0).then(|| part[2] - 1));
        Store::new(Topic {
            id: io.id(),
            early_answers,
            term: state[0],
            vote: (state[1] > 0).then_some(NodeId(state[1] as u32)),
            leads: false,
            log: state[2..].as_chunks::<3>().0.iter().map(|it| record(it)).collect(),
            votes: BTreeSet::new(),
            stored: BTreeMap::new(),
            pending: BTreeMap::new(),
            last_message: io.now(),
        })
    }

    /// Makes the state durable.
    fn save(&self, io: &mut Io<Store>) {
        let head = [self.term, self.vote.map_or(0, |node| node.0.into())];
        let records = self.log.iter();
        let records = records
            .flat_map(|(term, key, value)| [*term, *key, value.map_or(0, |value| value + 1)]);
        let state: Vec<u8> = head.into_iter().chain(records).flat_map(u64::to_le_bytes).collect();
        io.disk().put("state", &state);
        io.disk().sync("state");
    }

    fn last(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |record| record.0), self.log.len())
    }

    fn send_all(&self, message: &Message, io: &mut Io<Store>) {
        for peer in io.peers() {
            io.send(peer, Payload::new((self.term, message.clone())));
        }
    }

    fn follow(&mut self, term: u64, io: &mut Io<Store>) {
        (self.term, self.vote, self.leads) = (term, None, false);
        for request in std::mem::take(&mut self.pending).into_values() {
            io.unknown(request);
        }
    }

    fn tick(&mut self, io: &mut Io<Store>) {
        let timeout = Duration::from_millis(60 + 30 * u64::from(self.id.0));
        if self.leads {
            self.send_all(&Message::Log(self.log.clone()), io);
        } else if io.now().since(self.last_message) >= timeout {
            self.follow(self.term + 1, io);
            self.vote = Some(self.id);
            self.votes = [self.id].into();
            self.last_message = io.now();
            self.save(io);
            self.send_all(&Message::AskVote { last: self.last() }, io);
        }
    }

    fn receive(&mut self, from: NodeId, term: u64, message: Message, io: &mut Io<Store>) {
        if term < self.term {
            return;
        }
        if term > self.term {
            self.follow(term, io);
            self.save(io);
        }
        match message {
            Message::AskVote { last } => {
                if last >= self.last() && self.vote.is_none_or(|vote| vote == from) {
                    self.vote = Some(from);
                    self.last_message = io.now();
                    self.save(io);
                    io.send(from, Payload::new((term, Message::Vote)));
                }
            }
            Message::Vote => {
                self.votes.insert(from);
                if !self.leads && self.votes.len() > io.peers().len().div_ceil(2) {
                    self.leads = true;
                    self.stored.clear();
                }
            }
            Message::Log(log) => {
                self.last_message = io.now();
                // An older message of the same leader may arrive late.
                let records = log.len();
                if records > self.log.len() || !self.log.starts_with(&log) {
                    self.log = log;
                    self.save(io);
                }
                io.send(from, Payload::new((term, Message::Stored(records))));
            }
            Message::Stored(records) => {
                let stored = self.stored.entry(from).or_default();
                *stored = records.max(*stored);
                self.answer(io);
            }
        }
    }

    /// Answers the requests whose records a majority has stored.
    fn answer(&mut self, io: &mut Io<Store>) {
        let mut stored: Vec<usize> = self.stored.values().copied().collect();
        stored.sort_unstable_by(|a, b| b.cmp(a));
        // The leader itself has all records, so half of the others are enough.
        let needed = io.peers().len().div_ceil(2);
        let safe = stored.get(needed - 1).copied().unwrap_or(0);
        if safe == 0 || self.log[safe - 1].0 != self.term {
            return;
        }
        while let Some(first) = self.pending.first_entry() {
            let index = *first.key();
            if index >= safe + self.early_answers {
                break;
            }
            let (_, key, value) = self.log[index];
            let writes = self.log[..index].iter().filter(|record| record.1 == key);
            let old = writes.filter_map(|record| record.2).next_back();
            io.ok(first.remove(), if value.is_some() { None } else { old });
        }
    }
}

impl Behaviour for Topic {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } if !self.leads => io.refused(id),
            Event::Request { id, op } => {
                let (key, value) = match op {
                    Put(key, value) => (key, Some(value)),
                    Get(key) => (key, None),
                };
                self.pending.insert(self.log.len(), id);
                self.log.push((self.term, key, value));
                self.save(io);
                self.send_all(&Message::Log(self.log.clone()), io);
            }
            Event::Message { from, body } => {
                let (term, message) = body.get();
                self.receive(from, term, message, io);
            }
            Event::Timer(_) => self.tick(io),
            _ => {}
        }
    }

    fn role(&self) -> Role {
        if self.leads { Role::leader(self.term) } else { Role::follower(self.term) }
    }
}

/// Both followers have the first record when the second one is acknowledged. Then the leader
/// crashes, and the second record is still on its way.
const SECOND_RECORD_LATE: &str = "nodes 3  quiet  survives crashes delays down:1
    @elected  c0 -> n1  put k3 55
    @+2ms     latency n1 -> n2 by 199ms for 400ms
    @+0ms     latency n1 -> n3 by 199ms for 400ms
    @+0ms     c1 -> n1  put k1 57
    @acked 4  crash n1";

fn replay(early_answers: usize, schedule: &str) -> CheckReport {
    let saved = SavedFailure::parse(schedule);
    let mut check = check(move |io| Topic::boot(early_answers, io))
        .survives(Nemesis::new().crashes().delays())
        .linearizable()
        .named("topic");
    check.settings().save = None;
    check.replay(&saved, None, "the schedule").expect("the schedule can be parsed")
}

#[test]
fn messages_explain_a_lost_write_if_nodes_report_no_facts() {
    let correct = replay(0, SECOND_RECORD_LATE);
    assert_eq!(correct.verdict, CheckVerdict::Pass, "{}", correct.report);
    let broken = replay(1, SECOND_RECORD_LATE);
    assert_eq!(broken.verdict, CheckVerdict::Fail, "{}", broken.report);
    crate::golden::check_text("lost_record.txt", &broken.report);
}
