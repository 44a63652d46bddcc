//! The reference model of a group whose members detect failures by gossip (SWIM). It tracks what
//! each member reports about itself and the others, and refuses contradictions.
//!
//! A node has a new *generation* each time it joins, and raises its *incarnation* to refute a
//! suspicion. Beliefs about a node only move forward, in the order of SWIM's suspicion mechanism
//! (Das, Gupta and Motivala, DSN 2002, section 4.2). So lost, duplicated or late messages never
//! bring an old belief back.

#[cfg(test)]
mod tests;

use crate::fact::{Fact, FactRecord, MemberFact, MemberStatus};
use schism_history::id::NodeId;
use schism_history::time::Time;

/// The nodes of a group, and what they believe of each other.
#[derive(Clone, Debug)]
pub struct Group {
    members: Vec<MemberState>,
    /// The last pair of nodes that [`Group::disagreement`] returned; the next search starts here.
    cursor: (usize, usize),
}

/// A node and its beliefs.
#[derive(Clone, Default, Debug)]
struct MemberState {
    /// Number of times that the node had restarted when it last reported something.
    restarts: u32,
    /// The generation with which the node is a member; `None` if it is not a member.
    generation: Option<u64>,
    /// Virtual time at which it joined.
    joined_at: Time,
    /// The highest generation that it ever had, over all restarts.
    highest_generation: Option<u64>,
    /// Its own SWIM incarnation.
    incarnation: u64,
    /// Its belief about each node, if it has one. Empty until it reports the first.
    beliefs: Vec<Option<Belief>>,
}

/// The belief of a member about another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Belief {
    /// The generation of the other member.
    pub generation: u64,
    /// The incarnation of the other member.
    pub incarnation: u64,
    /// Whether the other member is believed to be alive, suspect or down.
    pub standing: MemberStatus,
    /// Virtual time of the report.
    pub reported_at: Time,
}

impl Group {
    /// Creates a group of `nodes` nodes. None of them is a member yet.
    #[must_use]
    pub fn new(nodes: u32) -> Group {
        Group { members: vec![MemberState::default(); nodes as usize], cursor: (0, 0) }
    }

    /// Checks the next fact of the run and records it.
    ///
    /// # Errors
    /// The [`Refusal`] names the broken clause. The fact is recorded all the same, so later facts
    /// can still be checked.
    pub fn check_fact(&mut self, record: &FactRecord) -> Result<(), Refusal> {
        let Fact::Member(fact) = record.fact else { return Ok(()) };
        let member = record.node.0.wrapping_sub(1) as usize;
        let nodes = self.members.len();
        let Some(member) = self.members.get_mut(member) else { return Ok(()) };
        if member.restarts != record.incarnation {
            let newest = member.highest_generation;
            *member = MemberState {
                restarts: record.incarnation,
                highest_generation: newest,
                ..MemberState::default()
            };
        }
        match fact {
            MemberFact::Joined { generation } => {
                let previous = member.highest_generation;
                (member.generation, member.highest_generation) =
                    (Some(generation), previous.max(Some(generation)));
                (member.joined_at, member.incarnation) = (record.time, 0);
                match previous {
                    Some(previous) if generation <= previous => {
                        Err(Refusal::of(Clause::GenerationIsNew, record, previous))
                    }
                    _ => Ok(()),
                }
            }
            MemberFact::Left => {
                member.generation = None;
                member.beliefs.clear();
                Ok(())
            }
            MemberFact::Refutes { incarnation } => {
                let previous = std::mem::replace(&mut member.incarnation, incarnation);
                if incarnation <= previous {
                    return Err(Refusal::of(Clause::RefutesHigher, record, previous));
                }
                Ok(())
            }
            MemberFact::Believes { of, generation, standing, incarnation } => {
                let subject = of.0.wrapping_sub(1) as usize;
                if subject >= nodes {
                    return Ok(());
                }
                if member.beliefs.is_empty() {
                    member.beliefs.resize(nodes, None);
                }
                let belief = Belief { generation, incarnation, standing, reported_at: record.time };
                let previous = member.beliefs[subject].replace(belief);
                if let Some(previous) = previous {
                    check_belief_order(previous, belief, record)?;
                }
                self.check_not_ahead(subject, belief, record)
            }
            MemberFact::ReceivedBroadcast { .. } | MemberFact::Sent { .. } => Ok(()),
        }
    }

    /// Checks that a belief is not ahead of the member that it is about: only the member itself may
    /// raise its incarnation or take a new generation.
    fn check_not_ahead(
        &self,
        subject: usize,
        belief: Belief,
        record: &FactRecord,
    ) -> Result<(), Refusal> {
        let subject = &self.members[subject];
        let generation = belief.generation;
        // A node that reports nothing about itself may have any generation.
        let Some(newest) = subject.highest_generation else { return Ok(()) };
        if generation > newest {
            return Err(Refusal::of(Clause::OwnIncarnation, record, newest));
        }
        let current = subject.generation == Some(generation);
        let raised = belief.incarnation > subject.incarnation;
        if current && raised && belief.standing.is_active() {
            return Err(Refusal::of(Clause::OwnIncarnation, record, subject.incarnation));
        }
        Ok(())
    }

    /// The generation with which a node is a member, and when it joined. `None` if it is not a
    /// member.
    #[must_use]
    pub fn joined(&self, node: NodeId) -> Option<(u64, Time)> {
        let member = self.members.get(node.0.wrapping_sub(1) as usize)?;
        member.generation.map(|generation| (generation, member.joined_at))
    }

    /// The belief of `member` about node `of`.
    #[must_use]
    pub fn believes(&self, member: NodeId, of: NodeId) -> Option<Belief> {
        let member = self.members.get(member.0.wrapping_sub(1) as usize)?;
        member.beliefs.get(of.0.wrapping_sub(1) as usize).copied().flatten()
    }

    /// Whether `member` considers node `of` a member, in its current generation.
    #[must_use]
    pub fn considers_member(&self, member: NodeId, of: NodeId) -> bool {
        let belief = self.believes(member, of).filter(|belief| belief.standing.is_active());
        let current = self.joined(of).map(|(generation, _)| generation);
        belief.is_some_and(|belief| current == Some(belief.generation))
    }

    /// All nodes, members or not.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.members.len()).map(NodeId::from_index)
    }

    /// Finds a member that is wrong about another node. A member must be believed alive or suspect
    /// in its current generation, and a node that is not a member must not be. Returns `None` if
    /// all members agree, or if there are fewer than two.
    pub fn disagreement(&mut self) -> Option<(NodeId, NodeId)> {
        if self.has_fewer_than_two_members() {
            return None;
        }
        let nodes = self.members.len();
        let (mut member, mut subject) = self.cursor;
        for _ in 0..nodes * nodes {
            if !self.agrees(member, subject) {
                self.cursor = (member, subject);
                return Some((NodeId::from_index(member), NodeId::from_index(subject)));
            }
            subject += 1;
            if subject == nodes {
                (member, subject) = ((member + 1) % nodes, 0);
            }
        }
        None
    }

    /// All members that are wrong about at least one node.
    pub fn dissenters(&self) -> impl Iterator<Item = NodeId> {
        let all = 0..if self.has_fewer_than_two_members() { 0 } else { self.members.len() };
        all.clone()
            .filter(move |member| all.clone().any(|subject| !self.agrees(*member, subject)))
            .map(NodeId::from_index)
    }

    fn has_fewer_than_two_members(&self) -> bool {
        self.members.iter().filter(|member| member.generation.is_some()).nth(1).is_none()
    }

    fn agrees(&self, member: usize, subject: usize) -> bool {
        if member == subject || self.members[member].generation.is_none() {
            return true;
        }
        let belief = self.members[member].beliefs.get(subject).copied().flatten();
        match self.members[subject].generation {
            None => belief.is_none_or(|belief| !belief.standing.is_active()),
            Some(generation) => belief.is_some_and(|belief| {
                belief.standing.is_active() && belief.generation == generation
            }),
        }
    }
}

/// Checks that the new `belief` may follow the belief `previous`.
fn check_belief_order(
    previous: Belief,
    belief: Belief,
    record: &FactRecord,
) -> Result<(), Refusal> {
    if belief.generation != previous.generation {
        if belief.generation < previous.generation {
            return Err(Refusal::of(Clause::BeliefsMoveForward, record, previous.generation));
        }
        return Ok(());
    }
    if previous.standing == MemberStatus::Down && belief.standing.is_active() {
        return Err(Refusal::of(Clause::DownStaysDown, record, previous.incarnation));
    }
    // A member that is down is down in every incarnation, so the report need not have the latest.
    if belief.standing.is_active() && belief.incarnation < previous.incarnation {
        return Err(Refusal::of(Clause::BeliefsMoveForward, record, previous.incarnation));
    }
    let refuted =
        previous.standing == MemberStatus::Suspect && belief.standing == MemberStatus::Alive;
    if refuted && belief.incarnation <= previous.incarnation {
        return Err(Refusal::of(Clause::RefutesHigher, record, previous.incarnation));
    }
    Ok(())
}

/// A rule for a group of members. [`Group`] checks the rules that can be broken by
/// contradicting an earlier fact; the others depend on time and faults and are checked by the
/// membership property.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum Clause {
    /// A node that returns has a higher generation than ever before.
    GenerationIsNew,
    /// A belief never goes back to an earlier generation or incarnation.
    BeliefsMoveForward,
    /// Only a member itself raises its incarnation.
    OwnIncarnation,
    /// A refutation has a higher incarnation than the suspicion.
    RefutesHigher,
    /// A member that is down stays down.
    DownStaysDown,
    /// Once a suspicion is refuted, no member keeps it.
    RefutedSuspicionEnds,
    /// A member that answers is not declared down.
    LiveMemberIsNotDown,
    /// All other members declare a failed member down.
    FailureIsDetected,
    /// The news of a failure spreads to all members.
    NewsSpread,
    /// A broadcast reaches all members that stay connected.
    BroadcastsReachAll,
    /// The number of messages that a member sends is limited.
    LoadIsBounded,
    /// After all faults have ended, all members agree on who is a member.
    AllAgree,
    /// A member that answers through another one is not suspected.
    ReachableIsNotSuspected,
    /// A member learns that it is suspected, and refutes that.
    SuspicionIsRefuted,
}

impl Clause {
    /// All clauses.
    pub const ALL: [Clause; 14] = [
        Clause::GenerationIsNew,
        Clause::BeliefsMoveForward,
        Clause::OwnIncarnation,
        Clause::RefutesHigher,
        Clause::DownStaysDown,
        Clause::RefutedSuspicionEnds,
        Clause::LiveMemberIsNotDown,
        Clause::FailureIsDetected,
        Clause::NewsSpread,
        Clause::BroadcastsReachAll,
        Clause::LoadIsBounded,
        Clause::AllAgree,
        Clause::ReachableIsNotSuspected,
        Clause::SuspicionIsRefuted,
    ];

    /// Whether it holds only for a group that claims indirect probes.
    #[must_use]
    pub const fn needs_indirect_probes(self) -> bool {
        matches!(self, Clause::ReachableIsNotSuspected | Clause::SuspicionIsRefuted)
    }

    /// The short name that reports print: `a member that is down stays down`. The properties of the SWIM
    /// model use the same names.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Clause::GenerationIsNew => "a returning member has a new name",
            Clause::BeliefsMoveForward => "incarnations never go back",
            Clause::OwnIncarnation => "only a member raises its incarnation",
            Clause::RefutesHigher => "a refutation has a higher incarnation",
            Clause::DownStaysDown => "a member that is down stays down",
            Clause::RefutedSuspicionEnds => "a refuted suspicion ends",
            Clause::LiveMemberIsNotDown => "a responsive member is not declared down",
            Clause::FailureIsDetected => "a failed member is declared down",
            Clause::NewsSpread => "news of a failure spreads",
            Clause::BroadcastsReachAll => "broadcasts reach all connected members",
            Clause::LoadIsBounded => "no member floods the network",
            Clause::AllAgree => "all members agree in the end",
            Clause::ReachableIsNotSuspected => "a reachable member is not suspected",
            Clause::SuspicionIsRefuted => "a wrong suspicion is refuted",
        }
    }

    /// The behaviour of a correct system, as a sentence without a full stop.
    #[must_use]
    pub const fn statement(self) -> &'static str {
        match self {
            Clause::GenerationIsNew => "A member that was down returns with a new name",
            Clause::BeliefsMoveForward => {
                "Of two reports about a member, the one with the higher incarnation is believed"
            }
            Clause::OwnIncarnation => "Nobody but a member itself raises its incarnation",
            Clause::RefutesHigher => "A suspicion is refuted by a higher incarnation",
            Clause::DownStaysDown => "A member that was declared down never comes back",
            Clause::RefutedSuspicionEnds => {
                "A member that refutes a suspicion in time is believed to be alive"
            }
            Clause::LiveMemberIsNotDown => {
                "A member that runs, and whose messages arrive, is not declared down: eventual \
                 accuracy"
            }
            Clause::FailureIsDetected => {
                "Each failure is detected by all other members within a bounded time: strong \
                 completeness"
            }
            Clause::NewsSpread => {
                "The news of a failure spreads to all members with messages that are sent anyway"
            }
            Clause::BroadcastsReachAll => {
                "A broadcast reaches every member within a number of periods that grows with the \
                 logarithm of the number of members"
            }
            Clause::LoadIsBounded => {
                "The number of messages that a member sends in a period does not grow with the number \
                 of faults"
            }
            Clause::AllAgree => {
                "After all faults have ended, every member has correct beliefs about all others"
            }
            Clause::ReachableIsNotSuspected => {
                "A member is suspected only if it answers neither directly nor through others"
            }
            Clause::SuspicionIsRefuted => "A suspicion spreads to its suspect, which refutes it",
        }
    }

    /// The paper and section that define the rule.
    #[must_use]
    pub const fn source(self) -> &'static str {
        match self {
            Clause::GenerationIsNew => "foca, Identity::renew; SWIM, section 4.2",
            Clause::BeliefsMoveForward
            | Clause::OwnIncarnation
            | Clause::RefutesHigher
            | Clause::DownStaysDown
            | Clause::SuspicionIsRefuted => "SWIM, section 4.2",
            Clause::ReachableIsNotSuspected => "SWIM, section 3.1",
            Clause::RefutedSuspicionEnds => "SWIM, section 4.2; Lifeguard, the buddy system",
            Clause::LiveMemberIsNotDown => {
                "SWIM, sections 2 and 4.2; Lifeguard, on false positives"
            }
            Clause::FailureIsDetected => "SWIM, sections 2 and 4.3",
            Clause::NewsSpread | Clause::BroadcastsReachAll => "SWIM, section 4.1",
            Clause::LoadIsBounded => "SWIM, sections 2 and 3",
            Clause::AllAgree => "SWIM, section 2, after Chandra and Toueg 1996",
        }
    }
}

/// A fact that contradicts facts reported earlier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The broken clause.
    pub clause: Clause,
    /// The refused fact.
    pub record: FactRecord,
    /// The earlier generation or incarnation that it contradicts.
    pub earlier: u64,
}

impl Refusal {
    /// Refuses `record`, which contradicts the generation or incarnation `before`.
    #[cold]
    pub const fn of(clause: Clause, record: &FactRecord, before: u64) -> Refusal {
        Refusal { clause, record: *record, earlier: before }
    }
}
