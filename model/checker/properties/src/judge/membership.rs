//! Checks the membership protocol of a gossip group (SWIM). The reference model finds facts that
//! contradict earlier ones; this module checks the clauses with a time limit, about news,
//! suspicions and deaths.

use super::Property;
use schism_core::fault::FaultKind;
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::fault_timeline::{FaultInterval, FaultTimeline};
use schism_recording::observation::Observation;
use schism_recording::trace::End;
use schism_reference::fact::{Accuracy, Fact, FactRecord, MemberFact, MemberStatus};
use schism_reference::fact::{are_exact, come_from_programs};
use schism_reference::membership::{Clause, Group, Refusal};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

mod suspicion;
#[cfg(test)]
mod tests;

const PROPERTY: &str = "membership";

/// The property that members of a group find out who belongs to it, and correct wrong beliefs in
/// time.
#[derive(Clone)]
pub struct Membership {
    /// Computes the limits for a group with this number of nodes.
    bounds: Arc<dyn Fn(u32) -> MembershipBounds + Send + Sync>,
    detects_locally: bool,
    keeps_names: bool,
    helpers: u32,
}

impl Membership {
    /// Checks groups whose limits do not depend on their size.
    #[must_use]
    pub fn within(bounds: MembershipBounds) -> Membership {
        Membership::scaled(move |_| bounds)
    }

    /// Checks groups whose limits depend on the number of nodes, as the suspicion time and the
    /// message load usually do.
    #[must_use]
    pub fn scaled(bounds: impl Fn(u32) -> MembershipBounds + Send + Sync + 'static) -> Membership {
        Membership {
            bounds: Arc::new(bounds),
            detects_locally: false,
            keeps_names: false,
            helpers: 0,
        }
    }

    /// For a group in which each member decides alone which others are down, as with a phi accrual
    /// detector. Its decision need not spread, and it may believe the same generation alive again.
    #[must_use]
    pub fn with_local_detection(self) -> Membership {
        Membership { detects_locally: true, ..self }
    }

    /// For a group whose members return under their name, as with memberlist: after a restart, and after
    /// they were declared down. Late news may then also bring back a member that is gone, so the group gets
    /// twice the [detection time](MembershipBounds::detection_time) to declare it down for good.
    #[must_use]
    pub fn with_returning_members(self) -> Membership {
        Membership { keeps_names: true, ..self }
    }

    /// For a group that follows SWIM: a member asks this number of others to probe for it before it suspects one, and
    /// then spreads the suspicion. Adds the two clauses on suspicions, unless the number is 0.
    #[must_use]
    pub fn with_indirect_probes(self, helpers: u32) -> Membership {
        Membership { helpers, ..self }
    }
}

impl<N: Node> Property<N> for Membership {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let mut checker =
            MembershipChecker::new(self, observation.nodes, observation.fault_timeline());
        checker.skipped = unprovable_clauses(observation.facts);
        // An indirect probe has four messages and half a period. Only the simulator knows how long they take.
        let is_slow = |latency: Duration| latency.is_zero() || latency * 8 > checker.bounds.period;
        if observation.remarks.is_some_and(|remarks| is_slow(remarks.link_latency)) {
            checker.skipped.push(Clause::ReachableIsNotSuspected);
        }
        for record in observation.facts {
            if let Fact::Member(fact) = record.fact
                && let Some(broken) = checker.process_fact(record, fact)
            {
                return Verdict::Fail(violation(broken));
            }
        }
        if let Some(broken) = checker.finish(observation.ended.time) {
            return Verdict::Fail(violation(broken));
        }
        if let End::Settled { disagreeing, .. } = observation.end
            && !disagreeing.is_empty()
            && !checker.skipped.contains(&Clause::AllAgree)
            && let Some(broken) = checker.disagreement(observation.ended.time)
        {
            return Verdict::Fail(violation(broken));
        }
        Verdict::Pass
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        observation.facts.iter().any(|record| matches!(record.fact, Fact::Member(_)))
    }
}

/// The clauses that the facts of programs cannot break, because they may be late or lack a kind.
pub fn unprovable_clauses(facts: &[FactRecord]) -> Vec<Clause> {
    if !come_from_programs(facts) {
        return Vec::new();
    }
    let has = |is_wanted: fn(&Fact) -> bool| facts.iter().any(|record| is_wanted(&record.fact));
    let is_logged = has(|fact| matches!(fact, Fact::Program { accuracy: Accuracy::Logged, .. }));
    let has_joins = has(|fact| matches!(fact, Fact::Member(MemberFact::Joined { .. })));
    let has_refutations = has(|fact| matches!(fact, Fact::Member(MemberFact::Refutes { .. })));
    let has_beliefs = has(|fact| matches!(fact, Fact::Member(MemberFact::Believes { .. })));
    let is_exact = are_exact(facts);
    let is_provable = |clause: &Clause| match clause {
        Clause::GenerationIsNew => !is_logged,
        // A new generation begins with the incarnation 0.
        Clause::RefutesHigher => has_joins && !is_logged,
        Clause::BeliefsMoveForward | Clause::DownStaysDown => true,
        Clause::OwnIncarnation | Clause::SuspicionIsRefuted => {
            is_exact && has_joins && has_refutations
        }
        Clause::LoadIsBounded => is_exact,
        _ => is_exact && has_joins && has_beliefs,
    };
    Clause::ALL.into_iter().filter(|clause| !is_provable(clause)).collect()
}

/// Configuration of the protocol under test, from which the time limits follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MembershipBounds {
    /// Time between two probes that a member sends.
    pub period: Duration,
    /// Time from a suspicion until the member is declared down.
    pub suspicion: Duration,
    /// Time within which news reaches all members, if each member passes it on to every other.
    pub spread_time: Duration,
    /// Number of other members to which a member passes news on at a time. If that is all of them,
    /// all must receive the news. In a larger group the receivers are random, so a single member or
    /// fewer than half of them may miss it.
    pub fanout: u32,
    /// Largest number of messages that a member may send in one period, even while it repairs
    /// damage.
    pub max_messages: u64,
}

impl MembershipBounds {
    /// Time from a failed probe to the end of the suspicion, with some slack for what precedes it.
    pub fn suspicion_window(&self) -> Duration {
        self.suspicion + self.period * 3
    }

    /// Time within which each member has probed every other one and declared those down that do not
    /// answer. Each round of probes has a new random order.
    pub fn detection_time(&self, nodes: u32) -> Duration {
        self.period * (2 * nodes + 6) + self.suspicion
    }

    /// Time for which the effects of a delay can continue after the fault has ended.
    pub fn aftereffect_time(&self) -> Duration {
        self.period * 10
    }

    /// Time after which a new member knows others to talk to.
    pub fn join_time(&self, nodes: u32) -> Duration {
        self.period * (nodes + 4)
    }
}

/// A broken clause, before it becomes a [`Violation`].
pub struct BrokenClause {
    clause: Clause,
    at: Time,
    why: String,
    nodes: Vec<NodeId>,
}

fn violation(broken: BrokenClause) -> Violation {
    let clause = broken.clause;
    Violation {
        failure: Failure { property: PROPERTY.to_owned(), clause: clause.name().to_owned() },
        headline: headline(clause).to_owned(),
        explanation: broken.why,
        rule: format!("{} ({})", clause.statement(), clause.source()),
        at: broken.at,
        nodes: broken.nodes,
        operations: Vec::new(),
    }
}

/// The headline for a broken clause.
const fn headline(clause: Clause) -> &'static str {
    match clause {
        Clause::GenerationIsNew => "a member came back with an old generation",
        Clause::BeliefsMoveForward => "a member believed outdated news",
        Clause::OwnIncarnation => "a member believed an incarnation that was never reported",
        Clause::RefutesHigher => "a suspicion was refuted without a higher incarnation",
        Clause::DownStaysDown => "a dead member came back",
        Clause::RefutedSuspicionEnds => "a refuted suspicion did not end",
        Clause::LiveMemberIsNotDown => "a live member was declared down",
        Clause::FailureIsDetected => "a member that is gone was not declared down",
        Clause::NewsSpread => "news of a death did not spread",
        Clause::BroadcastsReachAll => "a broadcast did not reach a member",
        Clause::LoadIsBounded => "a member sent too many messages",
        Clause::ReachableIsNotSuspected => "a reachable member was suspected",
        Clause::SuspicionIsRefuted => "a live member did not refute a suspicion",
        _ => "the members do not agree at the end",
    }
}

/// The state of the check: what members have reported so far, and what must still happen because of
/// it.
pub struct MembershipChecker<'a> {
    bounds: MembershipBounds,
    /// See [`Membership::with_local_detection`].
    detects_locally: bool,
    /// See [`Membership::with_returning_members`].
    keeps_names: bool,
    /// See [`Membership::with_indirect_probes`].
    helpers: u32,
    nodes: u32,
    periods: FaultFreePeriods<'a>,
    group: Group,
    /// The obligations by their deadline. The number distinguishes those with the same deadline.
    obligations: BTreeMap<(Time, usize), Obligation>,
    count: usize,
    /// For each node, the highest generation that any member declared down.
    dead: Vec<Option<u64>>,
    /// For each node, the highest generation and incarnation that it has reported in any life.
    newest: Vec<Option<(u64, u64)>>,
    /// For each node, the highest generation and incarnation that any member has suspected.
    suspected: Vec<Option<(u64, u64)>>,
    /// For each node, the time at which it last left.
    left: Vec<Option<Time>>,
    /// For each node, its incarnation and the time of its last report of sent messages.
    sent: Vec<Option<(u32, Time)>>,
    heard: BTreeSet<(u64, NodeId)>,
    broadcasts: BTreeSet<u64>,
    /// See [`unprovable_clauses`].
    skipped: Vec<Clause>,
}

impl<'a> MembershipChecker<'a> {
    pub(crate) fn new(
        property: &Membership,
        nodes: u32,
        timeline: &'a FaultTimeline,
    ) -> MembershipChecker<'a> {
        let count = nodes as usize;
        let bounds = (property.bounds)(nodes);
        let mut checker = MembershipChecker {
            bounds,
            detects_locally: property.detects_locally,
            keeps_names: property.keeps_names,
            helpers: property.helpers,
            nodes,
            periods: FaultFreePeriods::new(timeline, bounds.aftereffect_time()),
            group: Group::new(nodes),
            obligations: BTreeMap::new(),
            count: 0,
            dead: vec![None; count],
            newest: vec![None; count],
            suspected: vec![None; count],
            left: vec![None; count],
            sent: vec![None; count],
            heard: BTreeSet::new(),
            broadcasts: BTreeSet::new(),
            skipped: Vec::new(),
        };
        let detection = checker.departure_time();
        let outages: Vec<(NodeId, Time)> = checker.periods.long_outages(detection).collect();
        for (node, since) in outages {
            checker.add_obligation(since, detection, Obligation::Gone { node, since, left: false });
        }
        checker
    }

    /// The time within which all members must know that one is gone.
    fn departure_time(&self) -> Duration {
        self.bounds.detection_time(self.nodes) * if self.keeps_names { 2 } else { 1 }
    }

    /// Since when a node has been down or has not been a member, if that is so at this time.
    fn gone_since(&self, node: NodeId, at: Time) -> Option<Time> {
        let left = self.left.get(node.0.wrapping_sub(1) as usize).copied().flatten();
        let left = left.filter(|_| self.group.joined(node).is_none());
        left.into_iter().chain(self.periods.down_since(node, at)).min()
    }

    /// Passes a fact to the reference model. Returns its refusal, unless this kind of group allows the fact.
    fn find_refusal(&mut self, record: &FactRecord, fact: MemberFact) -> Option<Refusal> {
        let refusal = self.group.check_fact(record).err();
        if let Some((generation, _)) = self.group.joined(record.node) {
            let own = if let MemberFact::Refutes { incarnation } = fact { incarnation } else { 0 };
            let newest = &mut self.newest[record.node.index()];
            *newest = (*newest).max(Some((generation, own)));
        }
        let refusal = refusal?;
        let is_allowed = match (refusal.clause, fact) {
            (Clause::DownStaysDown, _) if self.detects_locally => true,
            _ if !self.keeps_names => false,
            (Clause::GenerationIsNew, MemberFact::Joined { generation }) => {
                generation == refusal.earlier
            }
            // Others remember the incarnations of an earlier life.
            (Clause::OwnIncarnation, MemberFact::Believes { of, generation, incarnation, .. }) => {
                Some((generation, incarnation)) <= self.newest[of.index()]
            }
            (Clause::DownStaysDown, MemberFact::Believes { of, generation, incarnation, .. }) => {
                if let Some(newest) = self.newest[of.index()]
                    && (generation, incarnation) > newest
                {
                    let earlier = if generation > newest.0 { newest.0 } else { newest.1 };
                    return Some(Refusal::of(Clause::OwnIncarnation, record, earlier));
                }
                self.dead[of.index()] = None;
                self.gone_since(of, record.time).is_none_or(|since| {
                    record.time <= since + self.departure_time()
                        || !self.periods.is_fault_free(since, record.time)
                })
            }
            _ => false,
        };
        (!is_allowed).then_some(refusal)
    }

    fn add_obligation(&mut self, since: Time, within: Duration, obligation: Obligation) {
        self.count += 1;
        self.obligations.insert((since + within, self.count), obligation);
    }

    /// Processes a report, after checking the deadlines that have passed.
    pub fn process_fact(&mut self, record: &FactRecord, fact: MemberFact) -> Option<BrokenClause> {
        let broken = self.check_deadlines(record.time).or_else(|| self.check_fact(record, fact));
        broken.filter(|broken| !self.skipped.contains(&broken.clause))
    }

    fn check_fact(&mut self, record: &FactRecord, fact: MemberFact) -> Option<BrokenClause> {
        let earlier = match fact {
            MemberFact::Believes { of: subject, .. } => self.group.believes(record.node, subject),
            _ => None,
        };
        if let Some(refusal) = self.find_refusal(record, fact) {
            let (node, last) = (record.node, refusal.earlier);
            let earlier = match refusal.clause {
                Clause::DownStaysDown => {
                    format!("it had believed the member down in incarnation {last}")
                }
                Clause::GenerationIsNew => format!("it was a member as generation {last} before"),
                Clause::OwnIncarnation => format!("the member itself reported {last} at most"),
                _ => format!("{last} was reported before"),
            };
            return Some(BrokenClause {
                clause: refusal.clause,
                at: record.time,
                why: format!("{node} {fact}, though {earlier}."),
                nodes: involved_nodes(node, fact),
            });
        }
        match fact {
            MemberFact::Believes {
                of: subject, generation, standing: MemberStatus::Down, ..
            } => {
                let is_news = earlier.is_none_or(|earlier| earlier.standing.is_active());
                if is_news { self.process_down(record, subject, generation) } else { None }
            }
            MemberFact::Believes { of, standing: MemberStatus::Suspect, .. } => {
                self.process_suspicion(record, of, earlier)
            }
            MemberFact::Refutes { incarnation } => {
                self.process_refutation(record, incarnation);
                None
            }
            MemberFact::Left => {
                let (node, since) = (record.node, record.time);
                if let Some(left) = self.left.get_mut(node.index()) {
                    *left = Some(since);
                    let within = self.departure_time();
                    self.add_obligation(
                        since,
                        within,
                        Obligation::Gone { node, since, left: true },
                    );
                }
                None
            }
            MemberFact::ReceivedBroadcast { value } => {
                self.process_broadcast(record, value);
                None
            }
            MemberFact::Sent { messages, within_ms } => {
                self.check_load(record, messages, within_ms)
            }
            _ => None,
        }
    }

    /// Checks the remaining deadlines at the end of the run.
    pub fn finish(&mut self, ended: Time) -> Option<BrokenClause> {
        self.check_deadlines(ended)
    }

    /// Finds two members that disagree after the quiesce phase.
    pub fn disagreement(&mut self, at: Time) -> Option<BrokenClause> {
        let (observer, subject) = self.group.disagreement()?;
        let status = match self.group.joined(subject) {
            Some((generation, _)) => format!("{subject} is a member as {subject}.{generation}"),
            None => format!("{subject} is no member"),
        };
        let believes = match self.group.believes(observer, subject) {
            Some(belief) => format!("believes {subject}.{} {}", belief.generation, belief.standing),
            None => "has never heard of it".to_owned(),
        };
        Some(BrokenClause {
            clause: Clause::AllAgree,
            at,
            why: format!(
                "{status}, and {observer} {believes}, though all nodes were up and connected for a \
                 long time."
            ),
            nodes: vec![observer, subject],
        })
    }

    /// Checks all obligations whose deadline has passed.
    fn check_deadlines(&mut self, now: Time) -> Option<BrokenClause> {
        while let Some(first) = self.obligations.first_entry() {
            if first.key().0 >= now {
                return None;
            }
            let ((at, _), obligation) = first.remove_entry();
            if let Some(broken) = self.check_obligation(at, &obligation)
                && !self.skipped.contains(&broken.clause)
            {
                return Some(broken);
            }
        }
        None
    }

    /// A member declared another one down. If such news spreads, only the first to do so is
    /// checked, because later ones may have heard it from others.
    fn process_down(
        &mut self,
        record: &FactRecord,
        subject: NodeId,
        generation: u64,
    ) -> Option<BrokenClause> {
        let dead = self.dead.get_mut(subject.0.wrapping_sub(1) as usize)?;
        if !self.detects_locally && dead.is_some_and(|dead| dead >= generation) {
            return None;
        }
        *dead = Some(generation);
        let (observer, at) = (record.node, record.time);
        let bound = self.bounds.suspicion_window();
        let from = Time(at.0.saturating_sub(schism_history::time::micros(bound)));
        let current = self.group.joined(subject).is_some_and(|(now, _)| now == generation);
        if current && self.periods.is_up(subject, from, at) && self.periods.is_fault_free(from, at)
        {
            return Some(BrokenClause {
                clause: Clause::LiveMemberIsNotDown,
                at,
                why: format!(
                    "{observer} declared {subject}.{generation} down at {at}, though it was up, \
                     and nothing was wrong since {from}."
                ),
                nodes: vec![observer, subject],
            });
        }
        let group = &self.group;
        let join_time = self.bounds.join_time(self.nodes);
        let settled = |node: NodeId| {
            let joined = group.joined(node).filter(|(_, from)| *from + join_time <= at);
            joined.filter(|_| self.periods.is_up(node, at, at)).map(|(now, _)| (node, now))
        };
        let from = settled(observer)?;
        let must_learn = |node: &NodeId| {
            let knows =
                group.considers_member(observer, *node) && group.considers_member(*node, observer);
            let believes = group.believes(*node, subject).is_some_and(|belief| {
                belief.generation == generation && belief.standing.is_active()
            });
            *node != observer && *node != subject && knows && believes
        };
        let members: Vec<(NodeId, u64)> =
            group.nodes().filter(must_learn).filter_map(settled).collect();
        if !self.detects_locally && !members.is_empty() {
            let obligation = Obligation::News { subject, generation, from, members, since: at };
            self.add_obligation(at, self.bounds.spread_time, obligation);
        }
        None
    }

    fn process_refutation(&mut self, record: &FactRecord, incarnation: u64) {
        let (subject, since) = (record.node, record.time);
        let still_suspects = |observer: &NodeId| {
            self.group.considers_member(subject, *observer)
                && self.group.considers_member(*observer, subject)
                && self.group.believes(*observer, subject).is_some_and(|belief| {
                    belief.standing == MemberStatus::Suspect && belief.incarnation < incarnation
                })
        };
        let observers = self.group.nodes().filter(still_suspects);
        let with_generation =
            |observer| self.group.joined(observer).map(|(generation, _)| (observer, generation));
        let members: Vec<(NodeId, u64)> = observers.filter_map(with_generation).collect();
        if !members.is_empty() {
            self.add_obligation(
                since,
                self.bounds.spread_time,
                Obligation::Refuted { subject, incarnation, members, since },
            );
        }
    }

    fn process_broadcast(&mut self, record: &FactRecord, value: u64) {
        let (from, since) = (record.node, record.time);
        self.heard.insert((value, from));
        if !self.broadcasts.insert(value) {
            return;
        }
        let join_time = self.bounds.join_time(self.nodes);
        let group = &self.group;
        let up = group.nodes().filter(|node| self.periods.is_up(*node, since, since));
        let members: Vec<(NodeId, u64, Time)> =
            up.filter_map(|node| group.joined(node).map(|(now, at)| (node, now, at))).collect();
        let all_connected = members.iter().all(|(observer, _, at)| {
            let knows = |(subject, ..): &(NodeId, u64, Time)| {
                observer == subject || group.considers_member(*observer, *subject)
            };
            *at + join_time <= since
                && members.iter().all(knows)
                && self.knows_only_live_members(*observer, since)
        });
        let with_generation = members.iter().map(|(node, generation, _)| (*node, *generation));
        let (senders, members): (Vec<_>, Vec<_>) =
            with_generation.partition(|(node, _)| *node == from);
        if let (true, Some(from)) = (all_connected, senders.first().copied()) {
            let obligation = Obligation::Broadcast { value, from, members, since };
            self.add_obligation(since, self.bounds.spread_time, obligation);
        }
    }

    /// Whether all nodes that `observer` believes to be members are up. Messages to others are
    /// lost, and news is not repeated for ever.
    fn knows_only_live_members(&self, observer: NodeId, at: Time) -> bool {
        self.group.nodes().all(|subject| {
            let active = self
                .group
                .believes(observer, subject)
                .is_some_and(|belief| belief.standing.is_active());
            !active || self.group.joined(subject).is_some() && self.periods.is_up(subject, at, at)
        })
    }

    fn check_load(
        &mut self,
        record: &FactRecord,
        messages: u64,
        within_ms: u64,
    ) -> Option<BrokenClause> {
        let (node, at) = (record.node, record.time);
        let last = self.sent.get_mut(node.0.wrapping_sub(1) as usize)?;
        let earlier = last.replace((record.incarnation, at));
        let max = self.bounds.max_messages;
        let (incarnation, from) = earlier?;
        if messages <= max
            || incarnation != record.incarnation
            || !self.periods.is_fault_free(from, at)
        {
            return None;
        }
        Some(BrokenClause {
            clause: Clause::LoadIsBounded,
            at,
            why: format!(
                "{node} sent {messages} messages within {within_ms} ms, but a group of {} members \
                 needs at most {max}.",
                self.nodes
            ),
            nodes: vec![node],
        })
    }
}

/// The nodes that a report is about.
fn involved_nodes(node: NodeId, fact: MemberFact) -> Vec<NodeId> {
    match fact {
        MemberFact::Believes { of: subject, .. } => vec![node, subject],
        _ => vec![node],
    }
}

/// Something that must have happened by a deadline, because of an earlier report. Nodes in
/// `members` and `from` are paired with their generation at the time of the report, because a new
/// generation starts without any news.
pub(crate) enum Obligation {
    /// These members no longer suspect a member that refuted the suspicion.
    Refuted { subject: NodeId, incarnation: u64, members: Vec<(NodeId, u64)>, since: Time },
    /// A member has refuted the suspicion of one of its incarnations.
    Suspected { subject: (NodeId, u64), incarnation: u64, from: (NodeId, u64), since: Time },
    /// No member still believes that a node belongs to the group.
    Gone { node: NodeId, since: Time, left: bool },
    /// These members know that a member is down.
    News {
        subject: NodeId,
        generation: u64,
        from: (NodeId, u64),
        members: Vec<(NodeId, u64)>,
        since: Time,
    },
    /// These members received a broadcast.
    Broadcast { value: u64, from: (NodeId, u64), members: Vec<(NodeId, u64)>, since: Time },
}

impl MembershipChecker<'_> {
    /// The first of these members that missed the news. If news goes to only some members at a
    /// time, fewer than half of them may miss it, or a single one. `members` does not include the
    /// sender.
    fn first_uninformed(
        &self,
        members: &[(NodeId, u64)],
        since: Time,
        at: Time,
        missed: impl Fn(&NodeId) -> bool,
    ) -> Option<NodeId> {
        let receivers: Vec<NodeId> = self.unchanged_members(members, since, at).collect();
        let uninformed: Vec<NodeId> = receivers.iter().copied().filter(missed).collect();
        let by_chance = self.nodes > self.bounds.fanout + 1;
        let too_few = by_chance && (uninformed.len() < 2 || uninformed.len() * 2 < receivers.len());
        uninformed.first().copied().filter(|_| !too_few)
    }

    /// The members that still have the same generation and were up all the time.
    fn unchanged_members(
        &self,
        members: &[(NodeId, u64)],
        since: Time,
        at: Time,
    ) -> impl Iterator<Item = NodeId> {
        members.iter().filter_map(move |(node, generation)| {
            let same = self.group.joined(*node).is_some_and(|(now, _)| now == *generation);
            (same && self.periods.is_up(*node, since, at)).then_some(*node)
        })
    }

    pub(crate) fn check_obligation(
        &self,
        at: Time,
        obligation: &Obligation,
    ) -> Option<BrokenClause> {
        match obligation {
            Obligation::Refuted { subject, incarnation, members, since } => {
                self.check_refutation(at, *subject, *incarnation, members, *since)
            }
            Obligation::Suspected { subject, incarnation, from, since } => {
                self.check_suspect(at, *subject, *incarnation, *from, *since)
            }
            Obligation::Gone { node, since, left } => {
                self.check_departure(at, *node, *since, *left)
            }
            Obligation::News { subject, generation, from, members, since } => {
                let may_return = self.keeps_names
                    && self.gone_since(*subject, at).is_none_or(|gone| gone > *since);
                if may_return || !self.periods.is_fault_free(*since, at) {
                    return None;
                }
                self.unchanged_members(&[*from], *since, at).next()?;
                let is_unaware = |observer: &NodeId| {
                    self.group.believes(*observer, *subject).is_some_and(|belief| {
                        belief.generation == *generation && belief.standing.is_active()
                    })
                };
                let observer = self.first_uninformed(members, *since, at, is_unaware)?;
                let from = from.0;
                Some(BrokenClause {
                    clause: Clause::NewsSpread,
                    at,
                    why: format!(
                        "{from} declared {subject}.{generation} down at {since}; {observer} still \
                         considered it a member at {at}, though {from} and {observer} knew each \
                         other."
                    ),
                    nodes: vec![from, observer, *subject],
                })
            }
            Obligation::Broadcast { value, from, members, since } => {
                if !self.periods.is_fault_free(*since, at) {
                    return None;
                }
                // A member that leaves may not have passed on the broadcast yet.
                let from = self.unchanged_members(&[*from], *since, at).next()?;
                let missed = |observer: &NodeId| !self.heard.contains(&(*value, *observer));
                let observer = self.first_uninformed(members, *since, at, missed)?;
                Some(BrokenClause {
                    clause: Clause::BroadcastsReachAll,
                    at,
                    why: format!(
                        "{from} broadcast {value} at {since}; {observer} had not heard it at {at}, \
                         though all members knew each other."
                    ),
                    nodes: vec![from, observer],
                })
            }
        }
    }

    /// Checks that members stopped suspecting a member that refuted the suspicion.
    fn check_refutation(
        &self,
        at: Time,
        subject: NodeId,
        incarnation: u64,
        members: &[(NodeId, u64)],
        since: Time,
    ) -> Option<BrokenClause> {
        if !self.periods.is_fault_free(since, at) || !self.periods.is_up(subject, since, at) {
            return None;
        }
        let still_suspects = |observer: &NodeId| {
            self.group.considers_member(*observer, subject)
                && self.group.believes(*observer, subject).is_some_and(|belief| {
                    belief.standing == MemberStatus::Suspect && belief.incarnation < incarnation
                })
        };
        let observer = self.first_uninformed(members, since, at, still_suspects)?;
        Some(BrokenClause {
            clause: Clause::RefutedSuspicionEnds,
            at,
            why: format!(
                "{subject} refuted at {since} that it was suspected, with incarnation \
                 {incarnation}; {observer} still suspected it at {at}, though no message \
                 was lost in between."
            ),
            nodes: vec![observer, subject],
        })
    }

    /// Checks that every member noticed that a node left or went down.
    fn check_departure(
        &self,
        at: Time,
        node: NodeId,
        since: Time,
        left: bool,
    ) -> Option<BrokenClause> {
        if left && (self.left[node.index()] != Some(since) || self.group.joined(node).is_some()) {
            return None;
        }
        if !self.periods.is_fault_free(since, at) {
            return None;
        }
        let join_time = self.bounds.join_time(self.nodes);
        let is_present = |observer: &NodeId| {
            let joined =
                self.group.joined(*observer).is_some_and(|(_, from)| from + join_time <= since);
            *observer != node && joined && self.periods.is_up(*observer, since, at)
        };
        // A member that knows no other one cannot receive the news.
        let has_contact = |observer: NodeId| {
            let knows = |subject: &NodeId| {
                self.group.considers_member(observer, *subject)
                    && self.group.considers_member(*subject, observer)
            };
            self.group
                .nodes()
                .filter(is_present)
                .any(|subject| subject != observer && knows(&subject))
        };
        let believes = |observer: &NodeId| {
            is_present(observer)
                && has_contact(*observer)
                && self
                    .group
                    .believes(*observer, node)
                    .is_some_and(|belief| belief.standing.is_active())
        };
        let observer = self.group.nodes().find(believes)?;
        let went = if left { "left" } else { "went down" };
        Some(BrokenClause {
            clause: Clause::FailureIsDetected,
            at,
            why: format!(
                "{node} {went} at {since}; {observer} still considered it a member at \
                          {at}."
            ),
            nodes: vec![observer, node],
        })
    }
}

/// Looks up in the timeline of a run when faults were active and when nodes were down.
pub struct FaultFreePeriods<'a> {
    timeline: &'a FaultTimeline,
    /// Time for which the effects of a delay can continue after the fault has ended.
    aftereffect_time: Duration,
}

impl<'a> FaultFreePeriods<'a> {
    pub(crate) const fn new(
        timeline: &'a FaultTimeline,
        aftereffect_time: Duration,
    ) -> FaultFreePeriods<'a> {
        FaultFreePeriods { timeline, aftereffect_time }
    }

    /// Whether nothing went wrong in this period. Nodes that were down during all of it do not
    /// count.
    pub fn is_fault_free(&self, from: Time, until: Time) -> bool {
        self.has_only_faults(from, until, |_| false)
    }

    /// Like [`FaultFreePeriods::is_fault_free`], but some faults do not count.
    fn has_only_faults(
        &self,
        from: Time,
        until: Time,
        is_allowed: fn(&FaultInterval) -> bool,
    ) -> bool {
        let next = self.timeline.noise.partition_point(|at| *at < from);
        if self.timeline.noise.get(next).is_some_and(|at| *at <= until) {
            return false;
        }
        self.timeline.faults.iter().filter(|fault| !is_allowed(fault)).all(|fault| {
            let end = fault.span.until
                + if has_aftereffects(fault.kind) { self.aftereffect_time } else { Duration::ZERO };
            let is_outside = end < from || fault.span.from > until;
            let is_downtime =
                matches!(fault.kind, FaultKind::Crashes | FaultKind::PowerLoss | FaultKind::Stops);
            is_outside || is_downtime && fault.span.from <= from && fault.span.until >= until
        })
    }

    /// Whether a node was up during all of this period.
    pub fn is_up(&self, node: NodeId, from: Time, until: Time) -> bool {
        let downtimes = self.timeline.downtimes.iter().filter(|(down, _)| *down == node);
        downtimes.into_iter().all(|(_, span)| span.until < from || span.from > until)
    }

    /// When the outage began in which a node is at this time.
    fn down_since(&self, node: NodeId, at: Time) -> Option<Time> {
        let mut downtimes = self.timeline.downtimes.iter().filter(|(down, _)| *down == node);
        downtimes.find(|(_, span)| span.from <= at && at < span.until).map(|(_, span)| span.from)
    }

    /// The nodes that went down for at least this long, each with the time at which it went down.
    pub fn long_outages(&self, least: Duration) -> impl Iterator<Item = (NodeId, Time)> {
        let downtimes =
            self.timeline.downtimes.iter().filter(move |(_, span)| span.length() >= least);
        downtimes.map(|(node, span)| (*node, span.from))
    }
}

/// Whether the effects of this kind of fault continue after its end, because messages are still in
/// transit or events still wait. Messages that were held back for seconds arrive all at once, and
/// each is answered.
const fn has_aftereffects(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Holds
            | FaultKind::Pauses
            | FaultKind::Delays
            | FaultKind::Doubles
            | FaultKind::Overtaking
            | FaultKind::Congestion
            | FaultKind::Slowness
    )
}
