//! A small Raft implementation for tests that reports facts, with an optional bug.
//!
//! Messages may be reordered, duplicated or lost. A crash may cut off the effects of an event at
//! any point, so entries may be overwritten, or a commit known, without a report.

use crate::fact::{Config, Entry, Fact, FactRecord};
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::seed::{Draws, Seed};
use schism_history::time::Time;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bug {
    None,
    VotesBlindly,
    ForgetsVotes,
    ForgetsTerms,
    CommitsAlone,
    CommitsOldTerms,
    TakesStaleEntries,
    TruncatesAlways,
    LosesSynced,
    CommitsBeyondMatch,
    AppliesEarly,
    AppliesAgain,
    ExecutesTwice,
    AnswersEarly,
    SkipsNew,
    GarblesEntries,
    LeadsAlone,
}

#[derive(Clone, Default)]
struct Disk {
    term: u64,
    vote: Option<NodeId>,
    log: Vec<Entry>,
    applied: u64,
}

#[derive(Clone, Default)]
struct Server {
    disk: Disk,
    up: bool,
    incarnation: u32,
    leads: bool,
    votes: Vec<NodeId>,
    matched: Vec<u64>,
    commit: u64,
    applied: u64,
}

#[derive(Clone)]
enum Body {
    Vote { last: (u64, u64) },
    Voted,
    Append { prev: u64, prev_term: u64, entries: Vec<Entry>, commit: u64 },
    Appended { upto: u64 },
}

#[derive(Clone)]
struct Message {
    from: usize,
    to: usize,
    term: u64,
    body: Body,
}

enum Effect {
    Save(Disk),
    Report(Fact),
    Send(Message),
}

pub(crate) struct TestCluster {
    servers: Vec<Server>,
    net: Vec<Message>,
    pub facts: Vec<FactRecord>,
    draws: Draws,
    requests: u32,
    bug: Bug,
    quiescing: bool,
    /// Number of entries that were overwritten, to check that the runs are not too simple.
    pub overwritten: u64,
}

impl TestCluster {
    /// Runs a fault phase with this number of events, then a quiesce phase. Also returns whether
    /// the cluster settled.
    pub(crate) fn run(seed: u64, nodes: usize, events: usize, bug: Bug) -> (TestCluster, bool) {
        let mut world = TestCluster {
            servers: vec![Server::default(); nodes],
            net: Vec::new(),
            facts: Vec::new(),
            draws: Seed(seed).draws(),
            requests: 0,
            bug,
            quiescing: false,
            overwritten: 0,
        };
        for _ in 0..events {
            world.event();
        }
        let settled = world.settle();
        (world, settled)
    }

    fn event(&mut self) {
        let who = self.draws.below(self.servers.len() as u64) as usize;
        let dice = self.draws.below(100);
        if !self.servers[who].up {
            if dice < 60 {
                self.boot(who);
            }
            return;
        }
        match dice {
            0..4 => self.down(who),
            4..10 => self.campaign(who),
            10..30 if self.servers[who].leads => self.propose(who),
            10..45 if self.servers[who].leads => self.replicate(who),
            45.. if !self.net.is_empty() => {
                let place = self.draws.below(self.net.len() as u64) as usize;
                let message = self.net[place].clone();
                if self.draws.chance(9, 10) {
                    self.net.swap_remove(place);
                }
                if self.draws.chance(9, 10) {
                    self.receive(message);
                }
            }
            _ => {}
        }
    }

    fn settle(&mut self) -> bool {
        self.quiescing = true;
        self.net.clear();
        for who in 0..self.servers.len() {
            if !self.servers[who].up {
                self.boot(who);
            }
        }
        for round in 0..40 {
            let who = round % self.servers.len();
            self.campaign(who);
            self.deliver();
            for _ in 0..4 {
                if self.servers[who].leads {
                    self.replicate(who);
                    self.deliver();
                }
            }
            let last = self.servers[who].disk.log.len() as u64;
            if self.servers[who].leads && self.servers.iter().all(|server| server.applied == last) {
                return true;
            }
        }
        false
    }

    fn deliver(&mut self) {
        while !self.net.is_empty() {
            let message = self.net.remove(0);
            self.receive(message);
        }
    }

    fn report(&mut self, who: usize, fact: Fact) {
        let order = self.facts.len() as u64;
        let incarnation = self.servers[who].incarnation;
        let node = NodeId::from_index(who);
        self.facts.push(FactRecord { time: Time::millis(order), order, node, incarnation, fact });
    }

    fn boot(&mut self, who: usize) {
        let nodes = self.servers.len();
        let server = &mut self.servers[who];
        if self.bug == Bug::LosesSynced && server.incarnation % 2 == 1 {
            server.disk.log.pop();
            server.disk.applied = server.disk.applied.min(server.disk.log.len() as u64);
        }
        if self.bug == Bug::ForgetsVotes {
            server.disk.vote = None;
        }
        if self.bug == Bug::ForgetsTerms {
            server.disk.term = server.disk.log.last().map_or(0, |entry| entry.term);
        }
        let disk = server.disk.clone();
        server.up = true;
        (server.commit, server.applied) = (disk.applied, disk.applied);
        server.matched = vec![0; nodes];
        server.votes.clear();
        let log_last = disk.log.len() as u64;
        let mut effects = vec![Effect::Report(Fact::Booted { applied: disk.applied, log_last })];
        for (index, entry) in (1..).zip(disk.log.iter().copied()) {
            effects.push(Effect::Report(Fact::Appended { index, entry }));
        }
        effects.push(Effect::Report(Fact::Term { term: disk.term, vote: disk.vote }));
        let config =
            Config { voters: (0..nodes).map(NodeId::from_index).collect(), ..Config::default() };
        effects.push(Effect::Report(Fact::Configured { index: 0, config }));
        self.carry_out(who, effects);
    }

    fn down(&mut self, who: usize) {
        let server = &mut self.servers[who];
        server.up = false;
        server.leads = false;
        server.incarnation += 1;
    }

    /// Carries out the effects in order. A crash may cut them off at any point. Then only the saved
    /// disk counts; the rest of the server has already changed.
    fn carry_out(&mut self, who: usize, effects: Vec<Effect>) {
        let crash = !self.quiescing && self.draws.chance(1, 25);
        let cut =
            if crash { self.draws.below(effects.len() as u64 + 1) as usize } else { effects.len() };
        for effect in effects.into_iter().take(cut) {
            match effect {
                Effect::Save(disk) => self.servers[who].disk = disk,
                Effect::Report(fact) => self.report(who, fact),
                Effect::Send(message) => self.net.push(message),
            }
        }
        if crash {
            self.down(who);
        }
    }

    fn others(&self, who: usize) -> Vec<usize> {
        (0..self.servers.len()).filter(|other| *other != who).collect()
    }

    fn majority(&self) -> usize {
        self.servers.len() / 2 + 1
    }
}

impl TestCluster {
    fn campaign(&mut self, who: usize) {
        let mut disk = self.servers[who].disk.clone();
        disk.term += 1;
        disk.vote = Some(NodeId::from_index(who));
        self.servers[who].leads = false;
        self.servers[who].votes = vec![NodeId::from_index(who)];
        let mut effects = vec![Effect::Save(disk.clone())];
        effects.push(Effect::Report(Fact::Term { term: disk.term, vote: disk.vote }));
        for to in self.others(who) {
            effects.push(send(who, to, disk.term, Body::Vote { last: last(&disk.log) }));
        }
        self.carry_out(who, effects);
        let alone = self.majority() == 1 || self.bug == Bug::LeadsAlone;
        if alone && self.servers[who].up {
            self.lead(who, disk);
        }
    }

    fn propose(&mut self, who: usize) {
        let again = self.requests > 0 && self.draws.chance(1, 4);
        if !again {
            self.requests += 1;
        }
        let number = self.requests - 1;
        let request = RequestId { client: ClientId(0), number };
        let mut disk = self.servers[who].disk.clone();
        let entry = Entry { term: disk.term, digest: u64::from(number), request: Some(request) };
        disk.log.push(entry);
        let mut effects = self.appends(who, &disk);
        let save = effects.len() * self.draws.below(2) as usize;
        let report = Fact::Appended { index: disk.log.len() as u64, entry };
        effects.insert(save, Effect::Save(disk));
        // A leader may send an entry before it is on its own disk, but counts itself only
        // afterwards.
        effects.insert(save + 1, Effect::Report(report));
        if self.bug == Bug::AnswersEarly {
            effects.push(Effect::Report(Fact::Acked { request, read: false }));
        }
        self.carry_out(who, effects);
        self.advance(who);
    }

    fn appends(&mut self, who: usize, disk: &Disk) -> Vec<Effect> {
        let mut effects = Vec::new();
        for to in self.others(who) {
            let server = &self.servers[who];
            let known = server.matched[to].min(disk.log.len() as u64);
            // The leader gets no hints from refusals, so it tries any position up to the end of its
            // log.
            let prev = known + self.draws.below(disk.log.len() as u64 + 1 - known);
            let prev = if self.quiescing { known } else { prev };
            let most = if self.quiescing { u64::MAX } else { self.draws.between(0, 6) };
            let entries = disk.log[prev as usize..].iter().take(most as usize).copied().collect();
            let prev_term = term_at(&disk.log, prev);
            let body = Body::Append { prev, prev_term, entries, commit: self.servers[who].commit };
            effects.push(send(who, to, disk.term, body));
        }
        effects
    }

    fn replicate(&mut self, who: usize) {
        let disk = self.servers[who].disk.clone();
        let effects = self.appends(who, &disk);
        self.carry_out(who, effects);
        self.advance(who);
    }

    fn receive(&mut self, message: Message) {
        let Message { from, to: who, term, body } = message;
        if !self.servers[who].up {
            return;
        }
        let mut disk = self.servers[who].disk.clone();
        let stale = term < disk.term;
        if stale && !(self.bug == Bug::TakesStaleEntries && matches!(body, Body::Append { .. })) {
            return;
        }
        let mut effects = Vec::new();
        if term > disk.term {
            (disk.term, disk.vote) = (term, None);
            self.servers[who].leads = false;
            self.servers[who].votes.clear();
        }
        match body {
            Body::Vote { last: theirs } => {
                let free = disk.vote.is_none_or(|vote| vote == NodeId::from_index(from));
                if free && (theirs >= last(&disk.log) || self.bug == Bug::VotesBlindly) {
                    disk.vote = Some(NodeId::from_index(from));
                    effects.push(send(who, from, term, Body::Voted));
                }
            }
            Body::Voted => {
                let server = &mut self.servers[who];
                if !server.leads && disk.vote == Some(NodeId::from_index(who)) {
                    if !server.votes.contains(&NodeId::from_index(from)) {
                        server.votes.push(NodeId::from_index(from));
                    }
                    if server.votes.len() >= self.majority() {
                        return self.lead(who, disk);
                    }
                }
            }
            Body::Append { prev, prev_term, entries, commit } => {
                let fits = prev <= disk.log.len() as u64 && term_at(&disk.log, prev) == prev_term;
                if fits {
                    let upto = prev + entries.len() as u64;
                    let reports = self.take(&mut disk.log, prev, &entries);
                    effects.extend(reports);
                    let end = if self.bug == Bug::CommitsBeyondMatch {
                        disk.log.len() as u64
                    } else {
                        upto
                    };
                    let server = &mut self.servers[who];
                    server.commit = server.commit.max(commit.min(end));
                    effects.push(send(who, from, term, Body::Appended { upto }));
                }
            }
            Body::Appended { upto } => {
                let server = &mut self.servers[who];
                if server.leads {
                    server.matched[from] = server.matched[from].max(upto);
                }
            }
        }
        self.save_and(who, disk, effects);
        self.advance(who);
    }

    /// Writes a leader's entries to a follower's log. Only a conflict removes entries.
    fn take(&mut self, log: &mut Vec<Entry>, prev: u64, entries: &[Entry]) -> Vec<Effect> {
        let mut reports = Vec::new();
        for (index, mut entry) in (prev + 1..).zip(entries.iter().copied()) {
            if self.bug == Bug::GarblesEntries && self.draws.chance(1, 50) {
                entry.digest += 1;
            }
            let at = index as usize - 1;
            let conflict = log.get(at).is_some_and(|own| own.term != entry.term);
            if conflict || self.bug == Bug::TruncatesAlways {
                self.overwritten += (log.len() - at.min(log.len())) as u64;
                log.truncate(at);
            }
            if log.len() == at {
                log.push(entry);
                reports.push(Effect::Report(Fact::Appended { index, entry }));
            }
        }
        reports
    }

    fn save_and(&mut self, who: usize, disk: Disk, effects: Vec<Effect>) {
        let before = &self.servers[who].disk;
        let changed = (before.term, before.vote) != (disk.term, disk.vote);
        let fact = Fact::Term { term: disk.term, vote: disk.vote };
        let mut all = vec![Effect::Save(disk)];
        if changed {
            all.push(Effect::Report(fact));
        }
        all.extend(effects);
        self.carry_out(who, all);
    }

    fn lead(&mut self, who: usize, mut disk: Disk) {
        let nodes = self.servers.len();
        let server = &mut self.servers[who];
        server.leads = true;
        server.matched = vec![0; nodes];
        let term = disk.term;
        let entry = Entry { term, digest: 0, request: None };
        disk.log.push(entry);
        let index = disk.log.len() as u64;
        let mut effects = vec![Effect::Report(Fact::Elected { term })];
        effects
            .insert(self.draws.below(2) as usize, Effect::Report(Fact::Appended { index, entry }));
        effects.extend(self.appends(who, &disk));
        self.save_and(who, disk, effects);
    }

    /// A leader commits by counting replicas. Every node applies what is committed, and a leader
    /// also acknowledges it.
    fn advance(&mut self, who: usize) {
        if !self.servers[who].up {
            return;
        }
        let needed = if self.bug == Bug::CommitsAlone { 1 } else { self.majority() };
        let server = &mut self.servers[who];
        let log = &server.disk.log;
        if server.leads {
            for index in server.commit + 1..=log.len() as u64 {
                let holders = 1 + server.matched.iter().filter(|upto| **upto >= index).count();
                let own = log[index as usize - 1].term == server.disk.term;
                if holders >= needed && (own || self.bug == Bug::CommitsOldTerms) {
                    server.commit = index;
                }
            }
        }
        let effects = self.apply(who);
        self.carry_out(who, effects);
    }

    fn apply(&mut self, who: usize) -> Vec<Effect> {
        let early = self.bug == Bug::AppliesEarly;
        let server = &mut self.servers[who];
        let mut effects = vec![Effect::Report(Fact::Committed { index: server.commit })];
        let upto = if early { server.disk.log.len() as u64 } else { server.commit };
        let mut disk = server.disk.clone();
        while server.applied < upto {
            if self.bug == Bug::AppliesAgain && server.applied > 0 && self.draws.chance(1, 20) {
                server.applied -= 1;
            }
            let at = server.applied as usize;
            server.applied += 1;
            let entry = disk.log[at];
            let seen = disk.log[..at].iter().any(|other| other.request == entry.request);
            let twice = self.bug == Bug::ExecutesTwice && at.is_multiple_of(2);
            let skips = self.bug == Bug::SkipsNew && at.is_multiple_of(3);
            let effective = entry.request.is_some() && (!seen || twice) && !skips;
            let place = effects.len();
            let fact = Fact::Applied { index: server.applied, entry, effective };
            effects.push(Effect::Report(fact));
            if let Some(request) = entry.request.filter(|_| server.leads) {
                let place = place + self.draws.below(2) as usize;
                let fact = Fact::Acked { request, read: false };
                effects.insert(place, Effect::Report(fact));
            }
        }
        if self.draws.chance(1, 3) {
            disk.applied = server.applied;
            let place = self.draws.below(effects.len() as u64 + 1) as usize;
            effects.insert(place, Effect::Save(disk));
        }
        effects
    }
}

fn send(from: usize, to: usize, term: u64, body: Body) -> Effect {
    Effect::Send(Message { from, to, term, body })
}

fn last(log: &[Entry]) -> (u64, u64) {
    (log.last().map_or(0, |entry| entry.term), log.len() as u64)
}

fn term_at(log: &[Entry], index: u64) -> u64 {
    if index == 0 { 0 } else { log[index as usize - 1].term }
}
