//! Checks the parts of SWIM that help only while messages are lost: a member probes through others before it suspects
//! one, and a suspicion reaches its suspect.

use super::{BrokenClause, MembershipChecker, Obligation};
use schism_core::fault::FaultKind;
use schism_history::id::NodeId;
use schism_history::time::{Time, micros};
use schism_recording::fault_timeline::{FaultInterval, Span};
use schism_reference::fact::FactRecord;
use schism_reference::membership::{Belief, Clause};

/// Whether a fault only cuts links or makes them lossy. The timeline does not have the link of a single lost message.
fn is_of_links(fault: &FaultInterval) -> bool {
    matches!(fault.kind, FaultKind::Partitions | FaultKind::Loss) && !fault.span.length().is_zero()
}

impl MembershipChecker<'_> {
    /// A member suspects another one, of which it had the `earlier` belief. Only the first to suspect an incarnation is
    /// checked, because later ones may have heard it from others.
    pub(super) fn process_suspicion(
        &mut self,
        record: &FactRecord,
        subject: NodeId,
        earlier: Option<Belief>,
    ) -> Option<BrokenClause> {
        let (observer, at) = (record.node, record.time);
        let Belief { generation, incarnation, .. } = self.group.believes(observer, subject)?;
        let suspected = &mut self.suspected[subject.index()];
        if self.helpers == 0 || *suspected >= Some((generation, incarnation)) {
            return None;
        }
        *suspected = Some((generation, incarnation));
        let from = (observer, self.group.joined(observer)?.0);
        if self.nodes <= self.bounds.fanout.saturating_add(1) {
            let subject = (subject, generation);
            let obligation = Obligation::Suspected { subject, incarnation, from, since: at };
            self.add_obligation(at, self.bounds.spread_time, obligation);
        }
        let since = Time(at.0.saturating_sub(micros(self.bounds.period * 3)));
        earlier.filter(|it| it.generation == generation && it.reported_at < since)?;
        let route = self.find_route(observer, subject, Span { from: since, until: at })?;
        Some(BrokenClause {
            clause: Clause::ReachableIsNotSuspected,
            at,
            why: format!(
                "{observer} suspected {subject}.{generation} at {at}, though it was up, and \
                 reachable {route} since {since}."
            ),
            nodes: vec![observer, subject],
        })
    }

    /// Says on which route each probe of `observer` must have reached `subject` in this interval, if there is one.
    fn find_route(&self, observer: NodeId, subject: NodeId, span: Span) -> Option<String> {
        let Span { from, until } = span;
        let is_member = |node: NodeId| {
            self.group.joined(node).is_some_and(|(_, joined)| joined < from)
                && self.periods.is_up(node, from, until)
        };
        // The caller has looked at the belief that the suspicion has replaced.
        let knows = |one: NodeId, other: NodeId| {
            let is_old = self.group.believes(one, other).is_some_and(|it| it.reported_at < from);
            self.group.considers_member(one, other)
                && (is_old || (one, other) == (observer, subject))
        };
        let are_linked = |one: NodeId, other: NodeId| {
            is_member(one)
                && is_member(other)
                && knows(one, other)
                && knows(other, one)
                && self.periods.timeline.is_link_clear(one, other, span)
        };
        if self.nodes > u64::BITS
            || !knows(observer, subject)
            || !self.periods.has_only_faults(from, until, is_of_links)
        {
            return None;
        }
        if are_linked(observer, subject) {
            return Some("directly".to_owned());
        }
        let others = self.group.nodes().filter(|node| ![observer, subject].contains(node));
        let (usable, unusable): (Vec<NodeId>, Vec<NodeId>) = others
            .partition(|helper| are_linked(observer, *helper) && are_linked(*helper, subject));
        // The observer may choose any helpers.
        let helper = usable.first().filter(|_| unusable.len() < self.helpers as usize)?;
        Some(format!("through {helper}"))
    }

    /// Checks that a member has refuted a suspicion. Both nodes are paired with their generations.
    pub(super) fn check_suspect(
        &self,
        at: Time,
        (subject, generation): (NodeId, u64),
        incarnation: u64,
        from: (NodeId, u64),
        since: Time,
    ) -> Option<BrokenClause> {
        let observer = from.0;
        let is_missed = self.periods.is_fault_free(since, at)
            && self.unchanged_members(&[from, (subject, generation)], since, at).count() == 2
            && self.group.considers_member(observer, subject)
            && self.group.considers_member(subject, observer)
            && self.newest[subject.index()] <= Some((generation, incarnation));
        is_missed.then(|| BrokenClause {
            clause: Clause::SuspicionIsRefuted,
            at,
            why: format!(
                "{observer} suspected {subject}.{generation} at {since}; {subject} had not refuted \
                 that at {at}, though no message was lost in between."
            ),
            nodes: vec![observer, subject],
        })
    }
}
