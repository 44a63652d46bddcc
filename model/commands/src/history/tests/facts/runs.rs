//! Random runs of Raft, Paxos and a lease on three nodes, in which each exchange of messages is one step.

use schism::seed::Seed;

/// The logs begin with a snapshot up to this index.
const BASE: usize = 7_000_000;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Bug {
    None,
    /// A restart loses the term or the promise.
    Forgets,
    /// A node takes part in an earlier epoch than it has promised.
    SkipsCheck,
}

pub(super) struct Event {
    pub node: usize,
    pub life: u64,
    pub seq: u64,
    pub time_us: u64,
    /// The members of its JSON object.
    pub fields: String,
}

/// Makes a run with this number of steps.
type System = fn(Seed, u64, Bug) -> Vec<Event>;

pub(super) const SYSTEMS: [(&str, System); 3] =
    [("raft", raft), ("paxos", paxos), ("lease", lease)];

#[derive(Default)]
struct Recorder {
    events: Vec<Event>,
    /// The life of each node, and its number of lines in that life.
    lives: [(u64, u64); 3],
    time_us: u64,
}

impl Recorder {
    fn start(&mut self, node: usize) {
        self.lives[node] = (self.lives[node].0 + 1, 0);
        self.report(node, "exact", &[]);
    }

    fn report(&mut self, node: usize, fact: &str, numbers: &[(&str, usize)]) {
        self.report_with(node, fact, numbers, "");
    }

    fn report_with(&mut self, node: usize, fact: &str, numbers: &[(&str, usize)], rest: &str) {
        let numbers = String::from_iter(numbers.iter().map(|(key, it)| format!(",\"{key}\":{it}")));
        self.lives[node].1 += 1;
        let (life, seq) = self.lives[node];
        let fields = format!("\"fact\":\"{fact}\"{numbers}{rest}");
        self.events.push(Event { node, life, seq, time_us: self.time_us, fields });
    }

    /// Advances the time. Returns a number below 20, and two different nodes.
    fn step(&mut self, seed: Seed) -> (u64, usize, usize) {
        self.time_us += 10_000;
        let random = seed.fork(self.time_us).0;
        let one = (random / 20 % 3) as usize;
        (random % 20, one, (one + 1 + (random / 60 % 2) as usize) % 3)
    }
}

const VOTERS: &str = r#","voters":["s0","s1","s2"]"#;

#[derive(Clone, Default)]
struct RaftNode {
    term: usize,
    vote: Option<usize>,
    /// The term of each entry.
    log: Vec<usize>,
    commit: usize,
    leads: bool,
}

impl RaftNode {
    fn set_term(&mut self, id: usize, term: usize, vote: Option<usize>, out: &mut Recorder) {
        (self.term, self.vote, self.leads) = (term, vote, false);
        let vote = vote.map_or("null".to_owned(), |vote| format!("\"s{vote}\""));
        out.report_with(id, "term", &[("term", term)], &format!(",\"vote\":{vote}"));
    }

    fn report_entry(&self, id: usize, fact: &str, at: usize, out: &mut Recorder) {
        let term = self.log[at];
        out.report(id, fact, &[("index", BASE + at + 1), ("term", term), ("digest", term + at)]);
    }

    /// The state machine is durable, and replaces the entries that it has applied.
    fn boot(&mut self, id: usize, out: &mut Recorder) {
        out.start(id);
        out.report(
            id,
            "booted",
            &[("applied", BASE + self.commit), ("last", BASE + self.log.len())],
        );
        (self.commit..self.log.len()).for_each(|at| self.report_entry(id, "appended", at, out));
        self.set_term(id, self.term, self.vote, out);
        out.report_with(id, "configured", &[("index", 0)], VOTERS);
    }

    fn commit(&mut self, id: usize, commit: usize, out: &mut Recorder) {
        if commit > self.commit {
            out.report(id, "committed", &[("index", BASE + commit)]);
            (self.commit..commit).for_each(|at| self.report_entry(id, "applied", at, out));
            self.commit = commit;
        }
    }
}

fn raft(seed: Seed, steps: u64, bug: Bug) -> Vec<Event> {
    let (mut out, mut nodes) = (Recorder::default(), <[RaftNode; 3]>::default());
    (0..3).for_each(|id| nodes[id].boot(id, &mut out));
    for _ in 0..steps {
        let (choice, a, b) = out.step(seed);
        let is_leaderless = nodes.iter().all(|it| !it.leads);
        let [one, other] = nodes.get_disjoint_mut([a, b]).expect("they differ");
        if choice == 0 {
            if bug == Bug::Forgets {
                (one.term, one.vote) = (0, None);
            }
            one.boot(a, &mut out);
        } else if choice <= 2 || is_leaderless {
            one.set_term(a, one.term + 1, Some(a), &mut out);
            let end = |node: &RaftNode| (node.log.last().copied(), node.log.len());
            if (one.term > other.term || bug == Bug::SkipsCheck) && end(one) >= end(other) {
                other.set_term(b, one.term, Some(a), &mut out);
                out.report_with(
                    a,
                    "granted",
                    &[("term", one.term)],
                    &format!(",\"from\":\"s{b}\""),
                );
                out.report(a, "elected", &[("term", one.term)]);
                one.leads = true;
            }
        } else if one.leads && choice <= 10 {
            one.log.push(one.term);
            one.report_entry(a, "appended", one.log.len() - 1, &mut out);
        } else if one.leads && one.term >= other.term {
            if one.term > other.term {
                other.set_term(b, one.term, None, &mut out);
            }
            for (at, term) in one.log.iter().enumerate().skip(other.commit) {
                if other.log.get(at) != Some(term) {
                    other.log.splice(at.., [*term]);
                    other.report_entry(b, "appended", at, &mut out);
                }
            }
            other.commit(b, one.commit, &mut out);
            if one.log.last() == Some(&one.term) {
                one.commit(a, one.log.len(), &mut out);
            }
        }
    }
    out.events
}

#[derive(Clone, Default)]
struct Acceptor {
    promise: usize,
    /// The epoch and the value of each slot.
    votes: std::collections::BTreeMap<usize, (usize, usize)>,
}

impl Acceptor {
    fn report_vote(&self, id: usize, slot: usize, out: &mut Recorder) {
        let (epoch, value) = self.votes[&slot];
        out.report(id, "accepted", &[("slot", BASE + slot), ("epoch", epoch), ("value", value)]);
    }

    /// Lists its votes above the slot `after`, which a snapshot has replaced.
    fn boot(&mut self, id: usize, after: usize, bug: Bug, out: &mut Recorder) {
        self.promise *= usize::from(bug != Bug::Forgets);
        out.start(id);
        out.report(id, "recovering", &[("after", BASE + after)]);
        self.votes.range(after + 1..).for_each(|(slot, _)| self.report_vote(id, *slot, out));
        out.report(id, "promised", &[("epoch", self.promise)]);
    }

    fn promise(&mut self, id: usize, epoch: usize, out: &mut Recorder) {
        if epoch > self.promise {
            self.promise = epoch;
            out.report(id, "promised", &[("epoch", epoch)]);
        }
    }

    /// Returns whether it has accepted the vote.
    fn accept(
        &mut self,
        id: usize,
        slot: usize,
        vote: (usize, usize),
        bug: Bug,
        out: &mut Recorder,
    ) -> bool {
        let accepts = vote.0 >= self.promise || bug == Bug::SkipsCheck;
        if accepts {
            self.promise(id, vote.0, out);
            self.votes.insert(slot, vote);
            self.report_vote(id, slot, out);
        }
        accepts
    }
}

fn paxos(seed: Seed, steps: u64, bug: Bug) -> Vec<Event> {
    let (mut out, mut nodes) = (Recorder::default(), <[Acceptor; 3]>::default());
    // The epoch of each proposer, and the votes that it must repeat.
    let mut leaders = <[Acceptor; 3]>::default();
    for (id, node) in nodes.iter_mut().enumerate() {
        node.boot(id, 0, bug, &mut out);
        out.report_with(id, "quorums", &[], VOTERS);
    }
    for step in 1..=steps as usize {
        let (choice, a, b) = out.step(seed);
        let done = step / 8;
        if choice == 0 {
            nodes[a].boot(a, done, bug, &mut out);
            leaders[a] = Acceptor::default();
        } else if choice <= 3 {
            leaders[a] = Acceptor { promise: step, ..Acceptor::default() };
            for id in [a, b] {
                nodes[id].promise(id, step, &mut out);
                for (slot, vote) in nodes[id].votes.range(done..) {
                    let newest = leaders[a].votes.entry(*slot).or_default();
                    *newest = *vote.max(newest);
                }
            }
            out.report(a, "elected", &[("term", step)]);
        } else if leaders[a].promise > 0 {
            let slot = done + 1 + choice as usize % 4;
            let vote = (leaders[a].promise, leaders[a].votes.entry(slot).or_insert((0, step)).1);
            if [a, b].map(|id| nodes[id].accept(id, slot, vote, bug, &mut out)) == [true; 2] {
                out.report(a, "chosen", &[("slot", BASE + slot), ("value", vote.1)]);
            }
        }
    }
    out.events
}

/// Node 2 is the store, and the others are workers that write also after their leases have ended.
fn lease(seed: Seed, steps: u64, bug: Bug) -> Vec<Event> {
    let (mut out, mut store) = (Recorder::default(), Acceptor::default());
    let (mut tokens, mut until_us, mut writes) = ([0; 2], 0, 0_usize);
    (0..2).for_each(|id| out.start(id));
    store.boot(2, 0, bug, &mut out);
    for step in 1..=steps as usize {
        let (choice, worker, _) = out.step(seed);
        let worker = worker % 2;
        if choice == 0 {
            store.boot(2, writes.saturating_sub(5), bug, &mut out);
        } else if choice <= 8 && out.time_us >= until_us {
            (tokens[worker], until_us) = (step, out.time_us + 30_000);
            out.report(worker, "owns", &[("token", step), ("until_us", until_us as usize)]);
        } else if tokens[worker] > 0 {
            writes +=
                usize::from(store.accept(2, writes + 1, (tokens[worker], step), bug, &mut out));
        }
    }
    out.events
}
