//! Compares real runs with the model of in-sync replication, for `check(...).refines(InSync)`.
//!
//! The nodes report their steps as [`Fact::Custom`]; see [`steps`]. For each of them, this module
//! takes the same step of the model, or reports the guard that forbids it. The logs of the model are
//! longer here than in an exhaustive search.
//!
//! Real nodes learn the controller's decisions late. So a leader of the model gets a new in-sync set
//! when the real leader reports it, not when the controller decides it.

use std::collections::BTreeMap;

use super::{Action, Body, Bounds, Bug, Controller, Entry, Isr, Message, State, StepExecution};
use crate::raft::NODES_MAX;
use schism_history::id::{NodeId, RequestId};
use schism_properties::judge::refines::{Divergence, Model, RefinementResult, describe_accepted};
use schism_reference::fact::{Fact, FactRecord, NodeSet};
use schism_reference::internal::CheckerState;
use schism_reference::internal::InlineList;

/// The model of in-sync replication, for comparisons with real nodes.
#[derive(Clone, Copy, Default, Debug)]
pub struct InSync;

/// The steps that nodes report as [`Fact::Custom`], each with its name and its values.
///
/// Report a step before its effects, and a record as [`Fact::Appended`] after it is durable. The replicas are the nodes from `n1` on, and sets of them are bit
/// masks as in [`NodeSet`].
pub mod steps {
    /// A replica learned the controller's decision: its version, which grows with each decision, its
    /// epoch, and the leader (0 for none), the in-sync set and the eligible set, in 16 bits each.
    pub const DECISION: &str = "decision";
    /// A leader appended a record: its offset, and the client and the number of its request.
    pub const PRODUCED: &str = "produced";
    /// A leader handled a fetch: the follower, and the length and last epoch of the follower's log.
    pub const FETCHED: &str = "fetched";
    /// A leader asked the controller to add a follower to the in-sync set.
    pub const JOINS: &str = "joins";
    /// A follower got records: the length of its log before, and their number.
    pub const REPLICATED: &str = "replicated";
    /// A follower truncated its log to this length.
    pub const TRUNCATED: &str = "truncated";
}

/// Maximum length of a log.
const LOG_MAX: usize = 250;

/// A rule of the model: what it demands, and its source.
type Guard = (&'static str, &'static str);

const CANDIDATE: Guard =
    ("only a replica with all committed records is elected", "KIP-966, eligible leader replicas");
const JOIN: Guard = ("a replica joins only with all committed records", "KIP-497");
const SAME_LOG: Guard = (
    "a follower's log changes only as its leader says",
    "KIP-101 and KIP-279, truncation by epochs",
);
const DURABLE: Guard = ("a restart keeps the records that others count on", "KIP-966");
const COMMITTED: Guard =
    ("only what all in-sync replicas have is committed", "Kafka's design, replication");
const ACKED: Guard = ("only a committed record is acknowledged", "Kafka's design, acks=all");
const ONE_LEADER: Guard = ("only the leader of an epoch appends and answers fetches", "KIP-595");

impl Model for InSync {
    fn name(&self) -> &str {
        "isr"
    }

    fn check_facts(&self, _nodes: u32, facts: &[FactRecord]) -> RefinementResult {
        let decision = |record: &&FactRecord| {
            matches!(record.fact, Fact::Custom { name: steps::DECISION, .. })
        };
        let Some(first) = facts.iter().find(decision) else {
            return RefinementResult::Unknown(
                "no node reports a decision of a controller".to_owned(),
            );
        };
        let Fact::Configured { config, .. } = facts
            .iter()
            .map(|record| record.fact)
            .find(|fact| matches!(fact, Fact::Configured { .. }))
            .unwrap_or(first.fact)
        else {
            return RefinementResult::Unknown("no node reports the replicas".to_owned());
        };
        if config.voters.len() as usize > NODES_MAX {
            return RefinementResult::Unknown(format!("more than {NODES_MAX} replicas"));
        }
        if !schism_reference::fact::are_exact(facts) {
            return RefinementResult::Unknown(crate::NEEDS_EXACT_FACTS.to_owned());
        }
        let mut run = RefinementRun::new(config.voters.len() as u8);
        for (accepted, record) in facts.iter().enumerate() {
            if record.node.index() >= run.state.replicas.len() {
                continue;
            }
            if run.is_full() {
                return RefinementResult::Unknown(format!("more than {LOG_MAX} records or epochs"));
            }
            if let Err(guard) = run.check_fact(record) {
                return RefinementResult::Diverges(Box::new(
                    run.divergence(record, guard, accepted),
                ));
            }
        }
        RefinementResult::Conforms
    }
}

/// A run that is compared with the model.
struct RefinementRun {
    isr: Isr,
    state: State<LOG_MAX>,
    /// The decisions of the controller, by epoch: the last one of each epoch.
    decisions: BTreeMap<u8, Controller>,
    /// The version of the newest decision.
    version: u64,
    /// The log of each epoch's leader.
    leader_logs: BTreeMap<u8, Vec<Entry>>,
    /// The last fetch that each epoch's leader got from each replica. A leader that was replaced may
    /// still handle fetches after its successor does.
    fetches: BTreeMap<(u8, u8), Message>,
    /// The lengths to which leaders told replicas to truncate their logs.
    truncations: Vec<(u8, u8)>,
    /// The incarnation of each replica.
    incarnations: [u32; NODES_MAX],
    /// The length of each replica's log that is durable.
    durable: [u8; NODES_MAX],
    /// The newest epoch that is durable on each replica.
    durable_epochs: [u8; NODES_MAX],
    /// Each replica's log before its last truncation.
    truncated: [InlineList<Entry, LOG_MAX>; NODES_MAX],
    /// The replicas that have restarted since they were last in sync.
    restarted: u8,
    /// The replicas that a leader has asked to add to the in-sync set.
    joining: u8,
    /// The offset of each request.
    offsets: BTreeMap<RequestId, u8>,
}

impl RefinementRun {
    fn new(nodes: u8) -> RefinementRun {
        let bounds = Bounds { nodes, epochs: 0, requests: 0, messages: 0, restarts: 0, losses: 0 };
        let controller = Controller { in_sync: (1 << nodes) - 1, ..Controller::default() };
        let state = State {
            replicas: (0..nodes).map(|_| Default::default()).collect(),
            controller,
            network: InlineList::default(),
            requests: 0,
            restarts: 0,
            losses: 0,
            checker_state: CheckerState::default(),
            broken_clause: None,
        };
        RefinementRun {
            isr: Isr { bounds, bug: None },
            state,
            decisions: BTreeMap::from([(0, controller)]),
            version: 0,
            leader_logs: BTreeMap::new(),
            fetches: BTreeMap::new(),
            truncations: Vec::new(),
            incarnations: [0; NODES_MAX],
            durable: [0; NODES_MAX],
            durable_epochs: [0; NODES_MAX],
            truncated: [InlineList::default(); NODES_MAX],
            restarted: 0,
            joining: 0,
            offsets: BTreeMap::new(),
        }
    }

    /// Whether a number may not fit into the model's state after the next step.
    fn is_full(&self) -> bool {
        let longest = self.state.replicas.iter().map(|replica| replica.log.len()).max();
        longest >= Some(LOG_MAX)
            || usize::from(self.state.requests) >= LOG_MAX
            || usize::from(self.state.controller.epoch) >= LOG_MAX
    }

    /// Takes the step of the model that the fact reports.
    fn check_fact(&mut self, record: &FactRecord) -> Result<(), Guard> {
        let node = record.node.index() as u8;
        match record.fact {
            Fact::Booted { log_last, .. } => self.check_start(node, log_last, record.incarnation),
            Fact::Term { term, .. } => {
                self.note_durable_epoch(usize::from(node), term as u8);
                Ok(())
            }
            Fact::Appended { index, .. } => {
                self.durable[usize::from(node)] = index as u8;
                Ok(())
            }
            Fact::Committed { index } => check(index <= u64::from(self.committed()), COMMITTED),
            Fact::Acked { request, read: false } => {
                let offset = self.offsets.get(&request);
                check(offset.is_none_or(|offset| *offset < self.committed()), ACKED)
            }
            Fact::Custom { name, values } => match name {
                steps::DECISION => self.check_decision(node, values),
                steps::PRODUCED => self.check_produce(node, values),
                steps::FETCHED => self.check_fetch(node, values),
                steps::JOINS => self.check_join(node, values[0] as u8 - 1),
                steps::REPLICATED => self.check_replication(node, values),
                steps::TRUNCATED => self.check_truncation(node, values[0] as u8),
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// The length of the log up to which any replica knows it to be committed.
    fn committed(&self) -> u8 {
        self.state.replicas.iter().map(|replica| replica.watermark).max().unwrap_or(0)
    }

    /// Takes a step of the model, whose messages are returned and not kept.
    fn step(&mut self, action: Action) -> Option<Message> {
        self.state = StepExecution::execute(&self.isr, &self.state, action).state;
        let sent = self.state.network.first().copied();
        self.state.network = InlineList::default();
        (self.state.restarts, self.state.losses) = (0, 0);
        for replica in self.state.replicas.iter().filter(|replica| replica.is_leader) {
            self.leader_logs.insert(replica.epoch, replica.log.to_vec());
        }
        sent
    }

    fn deliver(&mut self, message: Message) -> Option<Message> {
        self.state.network.push(message);
        self.step(Action::Deliver(message))
    }

    fn check_start(&mut self, node: u8, end: u64, incarnation: u32) -> Result<(), Guard> {
        let known = &mut self.incarnations[usize::from(node)];
        if std::mem::replace(known, incarnation) == incarnation {
            return Ok(());
        }
        let leader = self.state.controller.leader;
        self.step(Action::Restart(node));
        // The controller does not know of the restart yet.
        self.state.controller.leader = leader;
        self.restarted |= 1 << node;
        let (node, end) = (usize::from(node), end as usize);
        check(end >= usize::from(self.durable[node]), DURABLE)?;
        // The crash may have come after the report of a step, but before its effect.
        let log = &mut self.state.replicas[node].log;
        if end > log.len() {
            *log = self.truncated[node];
        }
        check(end <= log.len(), SAME_LOG)?;
        log.truncate(end);
        Ok(())
    }

    /// Records a replica's epoch. After a restart it is older than in the model if the crash came after
    /// the report of a decision, but before its effect.
    fn note_durable_epoch(&mut self, node: usize, epoch: u8) {
        if epoch >= self.durable_epochs[node] {
            self.durable_epochs[node] = epoch;
            let known = &mut self.state.replicas[node].epoch;
            *known = epoch.min(*known);
        }
    }

    fn check_decision(&mut self, node: u8, values: [u64; 3]) -> Result<(), Guard> {
        let [version, epoch, sets] = values;
        let part = |place: u32| (sets >> (16 * place)) as u8;
        let epoch = epoch as u8;
        let decision = Controller { epoch, leader: part(2), in_sync: part(1), eligible: part(0) };
        if version > self.version {
            self.version = version;
            self.follow_controller(decision)?;
        }
        if epoch > self.state.replicas[usize::from(node)].epoch {
            // The replica may learn a decision after later ones were made.
            let known = self.decisions.get(&epoch).copied().unwrap_or(decision);
            let newest = std::mem::replace(&mut self.state.controller, known);
            self.step(Action::LearnDecision(node));
            self.state.controller = newest;
        }
        let replica = &self.state.replicas[usize::from(node)];
        if replica.is_leader && replica.epoch == epoch {
            self.state = StepExecution::learn_in_sync(&self.isr, &self.state, node, part(1));
        }
        Ok(())
    }

    /// Makes the controller of the model decide the same.
    fn follow_controller(&mut self, decision: Controller) -> Result<(), Guard> {
        for node in 0..self.isr.bounds.nodes {
            let is_complete = |of: Controller| (of.in_sync | of.eligible) >> node & 1 == 1;
            if !is_complete(decision)
                && is_complete(self.state.controller)
                && self.restarted >> node & 1 == 1
            {
                // It reported that it may have lost records.
                self.decide(Action::LosePower(node, u8::MAX));
                self.restarted &= !(1 << node);
            }
        }
        if self.state.controller.epoch < decision.epoch {
            if self.state.controller.leader > 0 {
                self.step(Action::RemoveLeader);
            }
            // No replica has learned of the elections in between.
            self.state.controller.epoch = decision.epoch - 1;
            let elected = decision.leader.max(1) - 1;
            check(self.isr.candidates(&self.state).any(|node| node == elected), CANDIDATE)?;
            self.step(Action::Elect(elected));
            self.restarted &= !(1 << elected);
        }
        for node in 0..self.isr.bounds.nodes {
            if decision.in_sync >> node & 1 == 0 {
                self.remove_from_set(node);
            } else if self.state.controller.in_sync >> node & 1 == 0 {
                self.finish_join(node)?;
            }
        }
        self.decisions.insert(decision.epoch, self.state.controller);
        Ok(())
    }

    fn check_produce(&mut self, node: u8, values: [u64; 3]) -> Result<(), Guard> {
        let [offset, client, number] = values;
        let replica = &self.state.replicas[usize::from(node)];
        check(replica.is_leader && replica.log.len() as u64 == offset, ONE_LEADER)?;
        self.step(Action::Request(node));
        let client = schism_history::id::ClientId(client as u32);
        self.offsets.insert(RequestId { client, number: number as u32 }, offset as u8);
        Ok(())
    }

    fn check_fetch(&mut self, node: u8, values: [u64; 3]) -> Result<(), Guard> {
        let [from, end, last_epoch] = values.map(|value| value as u8);
        let from = from - 1;
        let epoch = self.state.replicas[usize::from(node)].epoch;
        check(self.state.replicas[usize::from(node)].is_leader, ONE_LEADER)?;
        let body = Body::Fetch { end, last_epoch };
        let message = Message { from, to: node, epoch, body };
        let matched = self.state.replicas[usize::from(node)].matched[usize::from(from)];
        // A leader need not add the follower to the in-sync set at once.
        self.isr.bug = Some(Bug::OutForGood);
        let answer = self.deliver(message);
        self.isr.bug = None;
        if let Some(Message { body: Body::Diverged { end }, .. }) = answer {
            self.truncations.push((from, end));
        } else if end < matched {
            // A late message: the leader knows that the follower has more by now.
            self.state.replicas[usize::from(node)].matched[usize::from(from)] = matched;
        } else {
            self.fetches.insert((epoch, from), message);
        }
        Ok(())
    }

    /// Makes the controller remove a replica from the in-sync set. The leader learns it later.
    fn remove_from_set(&mut self, node: u8) {
        let Some(leader) = self.state.controller.leader.checked_sub(1) else { return };
        if node != leader && self.state.controller.in_sync >> node & 1 == 1 {
            self.decide(Action::Shrink(leader, node));
        }
    }

    /// Takes a step of the controller. The replicas do not change until they learn of it.
    fn decide(&mut self, action: Action) {
        let replicas = self.state.replicas;
        self.step(action);
        self.state.replicas = replicas;
    }

    /// Checks that a follower has all committed records when its leader asks the controller to add it
    /// to the in-sync set. The leader waits for the follower from now on, but the controller may never
    /// decide it. So the follower does not count if too few others are in sync to commit anything.
    fn check_join(&mut self, leader: u8, node: u8) -> Result<(), Guard> {
        let before = self.state;
        let epoch = before.replicas[usize::from(leader)].epoch;
        let Some(fetch) = self.fetches.get(&(epoch, node)).copied() else { return Err(JOIN) };
        self.deliver(fetch);
        let controller = std::mem::replace(&mut self.state, before).controller;
        let is_current = controller.epoch == epoch && controller.leader == leader + 1;
        check(!is_current || controller.in_sync >> node & 1 == 1, JOIN)?;
        let in_sync = &mut self.state.replicas[usize::from(leader)].in_sync;
        if 2 * in_sync.count_ones() > self.isr.bounds.nodes.into() {
            *in_sync |= 1 << node;
        }
        self.joining |= 1 << node;
        self.restarted &= !(1 << node);
        Ok(())
    }

    /// Makes the controller add a follower to the in-sync set, which a leader has asked for.
    fn finish_join(&mut self, node: u8) -> Result<(), Guard> {
        check(self.joining >> node & 1 == 1, JOIN)?;
        let nodes = u32::from(self.isr.bounds.nodes);
        let controller = &mut self.state.controller;
        controller.in_sync |= 1 << node;
        if 2 * controller.in_sync.count_ones() > nodes {
            controller.eligible = 0;
        }
        Ok(())
    }

    fn check_replication(&mut self, node: u8, values: [u64; 3]) -> Result<(), Guard> {
        let [base, count, _] = values.map(|value| value as u8);
        let replica = &self.state.replicas[usize::from(node)];
        let (epoch, end) = (replica.epoch, replica.log.len() as u8);
        let log = self.leader_logs.get(&epoch).cloned().unwrap_or_default();
        check(end == base && log.len() >= usize::from(base + count), SAME_LOG)?;
        let watermark = self.committed();
        for base in base..base + count {
            let entry = Some(log[usize::from(base)]);
            let body = Body::Records { base, entry, watermark };
            self.deliver(Message { from: node, to: node, epoch, body });
        }
        Ok(())
    }

    fn check_truncation(&mut self, node: u8, end: u8) -> Result<(), Guard> {
        check(self.truncations.contains(&(node, end)), SAME_LOG)?;
        let epoch = self.state.replicas[usize::from(node)].epoch;
        let body = Body::Diverged { end };
        let index = usize::from(node);
        self.truncated[index] = self.state.replicas[index].log;
        self.durable[index] = end.min(self.durable[index]);
        self.deliver(Message { from: node, to: node, epoch, body });
        Ok(())
    }

    fn divergence(&self, record: &FactRecord, guard: Guard, accepted: usize) -> Divergence {
        let node = record.node;
        let (rule, source) = guard;
        let did = describe(&record.fact);
        let mut table = vec![format!("controller  {:?}", self.state.controller)];
        for (index, replica) in self.state.replicas.iter().enumerate() {
            let role = if replica.is_leader { "leads" } else { "follows in" };
            let (epoch, end, committed) = (replica.epoch, replica.log.len(), replica.watermark);
            let name = NodeId::from_index(index).to_string();
            table.push(format!("{name:<11} {role} e{epoch}, log to {end}, committed {committed}"));
        }
        Divergence {
            record: *record,
            guard: rule.to_owned(),
            source: source.to_owned(),
            headline: format!("{node} {did}: no step of in-sync replication"),
            why: format!(
                "{node} {did} at {}, and the model does not: {rule}. {}",
                record.time,
                describe_accepted(accepted)
            ),
            table,
            nodes: vec![node],
        }
    }
}

const fn check(holds: bool, guard: Guard) -> Result<(), Guard> {
    if holds { Ok(()) } else { Err(guard) }
}

/// Describes a fact as something that its node did.
fn describe(fact: &Fact) -> String {
    match *fact {
        Fact::Booted { log_last, .. } => format!("started with a log of {log_last} records"),
        Fact::Committed { index } => format!("committed {index} records"),
        Fact::Acked { request, .. } => format!("acknowledged {request}"),
        Fact::Custom { name, values: [first, second, third] } => match name {
            steps::DECISION => {
                let in_sync: Vec<String> =
                    NodeSet(third >> 16 & 0xffff).iter().map(|node| node.to_string()).collect();
                format!("learned of epoch {second} with {} in sync", in_sync.join(" "))
            }
            steps::PRODUCED => format!("appended record {first}"),
            steps::FETCHED => format!("handled a fetch of n{first} after {second} records"),
            steps::JOINS => format!("added n{first} to the in-sync set"),
            steps::REPLICATED => format!("got {second} records after the first {first}"),
            steps::TRUNCATED => format!("truncated its log to {first} records"),
            _ => format!("did {name}"),
        },
        ref other => format!("reported {other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::id::ClientId;
    use schism_history::time::Time;
    use schism_reference::fact;
    use schism_reference::fact::Config;

    const REQUEST: RequestId = RequestId { client: ClientId(4), number: 0 };

    fn custom(name: &'static str, values: [u64; 3]) -> Fact {
        Fact::Custom { name, values }
    }

    fn decision(version: u64, epoch: u64, leader: u64, in_sync: u64) -> Fact {
        custom(steps::DECISION, [version, epoch, leader << 32 | in_sync << 16])
    }

    /// All three replicas follow n1, which appends a record. The others get it and fetch again.
    fn replicated_record() -> Vec<(u32, Fact)> {
        let voters = (1..=3).map(NodeId).collect();
        let config = Config { voters, ..Config::default() };
        let entry = fact::Entry { term: 1, digest: 7, request: None };
        let mut facts = vec![(1, Fact::Configured { index: 0, config })];
        facts.extend((1..=3).map(|node| (node, decision(1, 1, 1, 0b111))));
        facts.push((1, custom(steps::PRODUCED, [0, 4, 0])));
        facts.push((1, Fact::Appended { index: 1, entry }));
        for node in [2, 3] {
            facts.push((1, custom(steps::FETCHED, [node.into(), 0, 0])));
            facts.push((node, custom(steps::REPLICATED, [0, 1, 0])));
            facts.push((node, Fact::Appended { index: 1, entry }));
        }
        facts.extend([2, 3].map(|node| (1, custom(steps::FETCHED, [node, 1, 1]))));
        facts
    }

    /// The rule that these facts break, if any. Nodes start for the second time when they report it.
    fn broken_rule(facts: &[(u32, Fact)]) -> Option<String> {
        let record = |(node, fact): &(u32, Fact)| {
            let incarnation = u32::from(matches!(fact, Fact::Booted { .. }));
            FactRecord { time: Time::ZERO, order: 0, node: NodeId(*node), incarnation, fact: *fact }
        };
        let facts: Vec<FactRecord> = facts.iter().map(record).collect();
        match InSync.check_facts(3, &facts) {
            RefinementResult::Conforms => None,
            RefinementResult::Diverges(divergence) => Some(divergence.guard),
            RefinementResult::Unknown(reason) => panic!("{reason}"),
        }
    }

    #[test]
    fn a_record_that_all_replicas_have_is_committed_and_acknowledged() {
        let mut facts = replicated_record();
        facts.push((1, Fact::Committed { index: 1 }));
        facts.push((1, Fact::Acked { request: REQUEST, read: false }));
        // n3 falls out of the set, n1 is lost, and n2 is elected.
        facts.push((1, decision(2, 1, 1, 0b011)));
        facts.push((2, decision(3, 2, 2, 0b010)));
        assert_eq!(broken_rule(&facts), None);
    }

    #[test]
    fn fetches_at_a_replaced_leader_do_not_matter() {
        let voters = (1..=3).map(NodeId).collect();
        let config = Config { voters, ..Config::default() };
        let mut facts = vec![(1, Fact::Configured { index: 0, config })];
        facts.extend((1..=3).map(|node| (node, decision(1, 1, 1, 0b111))));
        // n2 replaces n1 and asks to add n3, while n1 still answers an old fetch of n3.
        facts.extend([2, 3].map(|node| (node, decision(2, 2, 2, 0b010))));
        facts.push((2, custom(steps::FETCHED, [3, 0, 0])));
        facts.push((2, custom(steps::JOINS, [3, 0, 0])));
        facts.push((1, custom(steps::FETCHED, [3, 0, 0])));
        facts.push((2, decision(3, 2, 2, 0b110)));
        facts.push((2, custom(steps::PRODUCED, [0, 4, 0])));
        facts.push((3, custom(steps::REPLICATED, [0, 1, 0])));
        facts.push((2, custom(steps::FETCHED, [3, 1, 2])));
        facts.push((2, Fact::Committed { index: 1 }));
        assert_eq!(broken_rule(&facts), None);
    }

    #[test]
    fn a_leader_may_commit_until_it_learns_that_too_few_replicas_are_in_sync() {
        let mut facts = replicated_record();
        facts.truncate(facts.len() - 2);
        // n3 leaves the set, then n2. The leader, n1, does not know of the second change yet.
        facts.push((1, decision(2, 1, 1, 0b011)));
        facts.push((2, decision(3, 1, 1, 0b001)));
        facts.push((1, custom(steps::FETCHED, [2, 1, 1])));
        facts.push((1, Fact::Committed { index: 1 }));
        assert_eq!(broken_rule(&facts), None);
        let learns = (1, decision(3, 1, 1, 0b001));
        facts.insert(facts.len() - 2, learns);
        assert_eq!(broken_rule(&facts).as_deref(), Some(COMMITTED.0));
    }

    #[test]
    fn a_leader_may_crash_before_it_stores_its_epoch() {
        let mut facts = replicated_record()[..2].to_vec();
        facts.push((1, Fact::Booted { applied: 0, log_last: 0 }));
        facts.push((1, Fact::Term { term: 0, vote: None }));
        facts.push((1, decision(1, 1, 1, 0b111)));
        facts.push((1, custom(steps::FETCHED, [2, 0, 0])));
        assert_eq!(broken_rule(&facts), None);
    }

    #[test]
    fn a_restarted_leader_stays_eligible_if_the_controller_considers_it_dead() {
        let mut facts = replicated_record()[..4].to_vec();
        facts.push((2, decision(2, 1, 1, 0b011)));
        facts.push((2, decision(3, 1, 1, 0b001)));
        facts.push((1, Fact::Booted { applied: 0, log_last: 0 }));
        facts.push((2, custom(steps::DECISION, [5, 2, 2 << 32 | 0b010 << 16 | 0b001])));
        assert_eq!(broken_rule(&facts), None);
    }

    #[test]
    fn each_rule_is_enforced() {
        let before_last_fetch = replicated_record().len() - 1;
        let committed = (1, Fact::Committed { index: 1 });
        let acked = (1, Fact::Acked { request: REQUEST, read: false });
        let shrinks = (1, decision(2, 1, 1, 0b011));
        let elects_n3 = (3, decision(3, 2, 3, 0b100));
        for (kept, added, (rule, _)) in [
            (before_last_fetch, vec![committed], COMMITTED),
            (before_last_fetch, vec![acked], ACKED),
            (usize::MAX, vec![shrinks, elects_n3], CANDIDATE),
            (usize::MAX, vec![shrinks, (1, decision(3, 1, 1, 0b111))], JOIN),
            (usize::MAX, vec![(2, custom(steps::TRUNCATED, [0; 3]))], SAME_LOG),
            (usize::MAX, vec![(2, custom(steps::PRODUCED, [1, 4, 1]))], ONE_LEADER),
            (usize::MAX, vec![(2, Fact::Booted { applied: 0, log_last: 0 })], DURABLE),
        ] {
            let mut facts = replicated_record();
            facts.truncate(kept);
            facts.extend(added);
            assert_eq!(broken_rule(&facts).as_deref(), Some(rule));
        }
    }
}
