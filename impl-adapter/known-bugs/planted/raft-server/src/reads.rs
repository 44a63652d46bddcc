//! The two sides of a read index: a node asks for one, and the leader confirms it with a round of
//! heartbeats.

use crate::bugs::Bug;
use std::collections::BTreeSet;
use std::mem::take;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

const RETRY: Duration = Duration::from_millis(500);

/// The reads of this node's clients. One request is under way at a time, for all reads that came
/// before it.
pub struct Asker {
    context: u64,
    asked_at: Instant,
    open: Vec<Sender<u64>>,
    waiting: Vec<Sender<u64>>,
}

impl Asker {
    pub fn new(id: usize, boot: u64) -> Asker {
        Asker {
            context: (id as u64) << 56 | boot << 32,
            asked_at: Instant::now(),
            open: Vec::new(),
            waiting: Vec::new(),
        }
    }

    pub fn add(&mut self, read: Sender<u64>) {
        if Bug::ReadJoinsOpenRound.is_on() && !self.open.is_empty() {
            return self.open.push(read);
        }
        self.waiting.push(read);
    }

    pub fn retry_at(&self) -> Option<Instant> {
        (!self.open.is_empty()).then(|| self.asked_at + RETRY)
    }

    /// The context of a request that should be sent now.
    pub fn due(&mut self, now: Instant) -> Option<u64> {
        match self.retry_at() {
            Some(time) if now < time => return None,
            Some(_) => {}
            None if self.waiting.is_empty() => return None,
            None => self.open = take(&mut self.waiting),
        }
        self.context += 1;
        self.asked_at = now;
        Some(self.context)
    }

    pub fn answer(&mut self, context: u64, index: u64) {
        if context == self.context {
            self.open.drain(..).for_each(|read| _ = read.send(index));
        }
    }
}

pub struct Request {
    pub from: usize,
    pub context: u64,
    pub index: u64,
    acks: BTreeSet<usize>,
}

/// The requests that the leader has not confirmed yet, in the order of their arrival.
#[derive(Default)]
pub struct Confirmer(Vec<Request>);

impl Confirmer {
    pub fn add(&mut self, from: usize, context: u64, index: u64) {
        if self.0.iter().all(|request| request.context != context) {
            self.0.push(Request { from, context, index, acks: BTreeSet::new() });
        }
    }

    pub fn newest_context(&self) -> u64 {
        self.0.last().map_or(0, |request| request.context)
    }

    /// A quorum for one request confirms all earlier ones, too.
    pub fn ack(&mut self, peer: usize, context: u64, quorum: usize) -> Vec<Request> {
        let Some(position) = self.0.iter().position(|request| request.context == context) else {
            return Vec::new();
        };
        let acks = &mut self.0[position].acks;
        acks.insert(peer);
        if acks.len() + 1 >= quorum {
            self.0.drain(..=position).collect()
        } else {
            Vec::new()
        }
    }
}
