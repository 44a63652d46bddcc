//! Checks the expectations of a schedule. They are recorded in the run, like client operations, so
//! this property does not need the schedule.

use super::Property;
use super::metric_limit::format_percent;
use crate::experiment::Service;
use member_views::MemberViews;
use schism_core::expectation::{
    ActiveExpectation, ExpectationResult, ExpectationWindow, ExpectedCondition, NodeStatus,
};
use schism_core::fault::Target;
use schism_core::node::Node;
use schism_history::history::{Operation, Outcome};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_history::time::{Time, micros};
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::observation::Observation;
use schism_reference::fact::{Fact, NodeSet};
use std::collections::BTreeSet;
use std::time::Duration;

mod gauge;
mod member_views;

pub(crate) use gauge::find_gauge;

#[cfg(test)]
mod tests;

/// The property that all expectations of a schedule are met.
#[derive(Clone, Copy, Default, Debug)]
pub struct ExpectationsMet;

/// Name of the property.
pub const PROPERTY: &str = "scenario";

const RULE: &str = "an expectation of the schedule";

impl<N: Node> Property<N> for ExpectationsMet {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn has_evidence(&self, observation: &Observation<'_, N>) -> bool {
        !observation.expectations.entries.is_empty()
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        if observation.expectations.entries.is_empty() {
            return Verdict::Pass;
        }
        let results = expectation_results(observation);
        if let Some(broken) = results.iter().find(|result| result.met == Some(false)) {
            return Verdict::Fail(violation(broken));
        }
        match results.iter().find(|result| result.met.is_none()) {
            Some(result) => Verdict::Unknown(format!("{}: {}", result.expected, result.observed)),
            None => Verdict::Pass,
        }
    }
}

fn violation(result: &ExpectationResult) -> Violation {
    let ExpectationResult { step, at, expected, observed: actual, .. } = result;
    Violation {
        failure: Failure { property: PROPERTY.to_owned(), clause: result.clause.to_string() },
        headline: format!("expectation not met: {expected}"),
        explanation: format!("step {} expected at {at}: {expected}. Instead: {actual}.", step + 1),
        rule: RULE.to_owned(),
        at: result.known_at,
        nodes: result.nodes.clone(),
        operations: result.operation.into_iter().collect(),
    }
}

/// The result of each expectation that started, in order.
#[must_use]
pub fn expectation_results<N: Node>(observation: &Observation<'_, N>) -> Vec<ExpectationResult> {
    observation
        .expectations
        .entries
        .iter()
        .map(|expectation| {
            let mut result = evaluate(expectation, observation);
            // A difference among the first 64 members still fails.
            if result.met == Some(true)
                && observation.nodes > u64::BITS
                && matches!(expectation.expect.condition, ExpectedCondition::SeeMembers { .. })
                && MemberViews::of_run(observation).is_none()
            {
                let nodes = observation.nodes;
                result.met = None;
                result.observed = format!(
                    "a node's view has room for 64 members, and the cluster has {nodes} nodes; report \
                     `MemberFact::Believes`"
                );
            }
            let limit = match expectation.expect.window {
                ExpectationWindow::For(lasts) => lasts.min(STEADY_PERIOD),
                window => window.duration(),
            };
            if result.met == Some(false)
                && let Some(stall) = observation.stall_before(result.known_at, limit)
            {
                (result.met, result.observed) = (None, format!("{}, but {stall}", result.observed));
            }
            result
        })
        .collect()
}

/// A stall of a quarter of this time can cause an election, and so end a condition that must last.
const STEADY_PERIOD: std::time::Duration = std::time::Duration::from_millis(400);

fn evaluate<N: Node>(
    expectation: &ActiveExpectation,
    observation: &Observation<'_, N>,
) -> ExpectationResult {
    let mut result = ExpectationResult {
        step: expectation.step,
        at: expectation.at.time,
        expected: expectation.expect.to_string(),
        clause: expectation.expect.condition.clause(),
        met: None,
        observed: String::new(),
        known_at: expectation.deadline(),
        nodes: named_nodes(expectation.expect.condition.targets().into_iter()),
        operation: None,
    };
    if observation.ended.time < expectation.deadline() {
        result.observed = "the run ended before the deadline".to_owned();
        return result;
    }
    if let Some(reason) = unreported_leader(&expectation.expect.condition, observation) {
        reason.clone_into(&mut result.observed);
        return result;
    }
    match &expectation.expect.condition {
        ExpectedCondition::Writes { expected, .. } => {
            check_writes(&mut result, expectation, *expected, observation);
        }
        ExpectedCondition::WriteShare { percent } => {
            check_write_share(&mut result, expectation, *percent, observation);
        }
        ExpectedCondition::Gauge { name, expected, .. } => {
            gauge::check(&mut result, expectation, (name, *expected), observation);
        }
        ExpectedCondition::Baseline => check_baseline(&mut result, expectation, observation),
        _ => check_nodes(&mut result, expectation, observation),
    }
    result
}

/// Says what the nodes would have to report to decide a condition about leaders. A cluster in which nobody
/// led and nothing succeeded may really have had no leader.
fn unreported_leader<N: Node>(
    condition: &ExpectedCondition,
    observation: &Observation<'_, N>,
) -> Option<&'static str> {
    use ExpectedCondition::{LeaderStepsDown, Leads, NewLeader, NoLeader, OneLeader};
    let changes = &observation.expectations.status_changes;
    let has_led = changes.iter().any(|change| change.status.leading_term.is_some());
    let has_followed = changes.iter().any(|change| change.status.cluster_view.leader.is_some());
    let has_served = observation
        .history
        .operations
        .iter()
        .any(|operation| matches!(operation.outcome, Outcome::Ok(_)));
    match condition {
        OneLeader { .. } | NoLeader { .. } if !has_followed && (has_led || has_served) => {
            Some("the nodes do not report which leader they follow")
        }
        Leads { .. } | NewLeader | LeaderStepsDown | OneLeader { .. } if !has_led && has_served => {
            Some("the nodes do not report which of them leads")
        }
        _ => None,
    }
}

/// Checks an expectation about writes. Only writes that were sent and answered between its start
/// and its end count.
fn check_writes<N: Node>(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    expected: bool,
    observation: &Observation<'_, N>,
) {
    let until = expectation.deadline();
    let among = |node| result.nodes.is_empty() || result.nodes.contains(&node);
    let writes: Vec<_> = writes_sent(expectation, observation)
        .filter(|(_, operation)| operation.node.is_some_and(among))
        .collect();
    let mut acknowledged = writes.iter().filter(|(_, operation)| {
        matches!(operation.outcome, Outcome::Ok(_)) && operation.completed.time <= until
    });
    let first = acknowledged.next();
    let all = writes.len();
    // A client sends nothing while it waits for an earlier write.
    let waits = observation.history.operations.iter().any(|it| {
        let spans_window = it.invoked.time <= expectation.at.time && it.completed.time > until;
        spans_window && it.node.is_some_and(among) && !N::Spec::is_read(&it.op)
    });
    result.met = (all > 0 || waits && !expected).then_some(first.is_some() == expected);
    result.observed = match first {
        _ if all == 0 && waits => "no client sent a new write, since one waited".to_owned(),
        _ if all == 0 => "no client sent a write to any of them".to_owned(),
        None => format!("none of {all} writes was acknowledged"),
        Some((position, operation)) => {
            if !expected {
                result.operation = Some(*position);
            }
            if !expected || expectation.expect.window == ExpectationWindow::Now {
                result.known_at = operation.completed.time;
            }
            let delay = operation.completed.time.since(expectation.at.time);
            let count = acknowledged.count() + 1;
            let node = operation.node.map_or(String::new(), |node| format!(" through {node}"));
            format!("{count} of {all} acknowledged, the first{node} after {}", format_short(delay))
        }
    };
}

/// Checks whether clients are served as before the first fault.
fn check_baseline<N: Node>(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    observation: &Observation<'_, N>,
) {
    let from = expectation.at.time;
    let faults = observation.fault_timeline().faults.iter().map(|fault| fault.span.from);
    let Some(first) = faults.min().filter(|first| *first <= from) else {
        "no fault took effect before it".clone_into(&mut result.observed);
        return;
    };
    let Some(service) = Service::before(first, observation.history) else {
        "no client was served for a second before the first fault".clone_into(&mut result.observed);
        return;
    };
    let until = expectation.deadline();
    let back = match expectation.expect.window {
        ExpectationWindow::Now => service.is_baseline(from).then_some(from),
        ExpectationWindow::For(_) => {
            let all = service.windows(from, until).all(|start| service.is_baseline(start));
            all.then_some(from)
        }
        ExpectationWindow::Within(_) | ExpectationWindow::WithinOrAbort(_) => {
            service.first_baseline(from, until)
        }
    };
    result.met = Some(back.is_some());
    let seconds = |count: f64| format!("{count:.1} operations a second");
    let before = format!("{:.1} before the first fault", service.baseline);
    result.observed = match back {
        Some(time) => {
            let delay = time.since(from);
            let rate = seconds(service.rate(time, time + Duration::from_secs(1)));
            let after = match format_short(delay) {
                _ if delay.is_zero() => "at once".to_owned(),
                delay => format!("after {delay}"),
            };
            format!("{rate}, {before}, {after}")
        }
        None => {
            let until = until.max(from + Duration::from_secs(1));
            format!("only {}, {before}", seconds(service.rate(from, until)))
        }
    };
}

/// Whether an expectation that aborts the experiment was not met. Its deadline must have passed.
pub fn aborts<N: Node>(expectation: &ActiveExpectation, observation: &Observation<'_, N>) -> bool {
    matches!(expectation.expect.window, ExpectationWindow::WithinOrAbort(_))
        && evaluate(expectation, observation).met == Some(false)
}

/// The writes that clients sent between the start of an expectation and its end, with their
/// positions in the history.
fn writes_sent<'a, N: Node>(
    expectation: &ActiveExpectation,
    observation: &Observation<'a, N>,
) -> impl Iterator<Item = (usize, &'a Operation<N::Spec>)> {
    let (order, until) = (expectation.at.order, expectation.deadline());
    observation.history.operations.iter().enumerate().filter(move |(_, operation)| {
        let during = operation.invoked.order > order && operation.invoked.time <= until;
        during && !N::Spec::is_read(&operation.op)
    })
}

/// Checks which share of the writes is acknowledged.
fn check_write_share<N: Node>(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    percent: u8,
    observation: &Observation<'_, N>,
) {
    let until = expectation.deadline();
    let waited = |operation: &Operation<N::Spec>| {
        operation.completed.time.min(until).since(operation.invoked.time)
    };
    let writes = || writes_sent(expectation, observation).map(|(_, operation)| operation);
    let is_open = |operation: &Operation<N::Spec>| operation.completed.time > until;
    let is_acknowledged = |operation: &&Operation<N::Spec>| {
        matches!(operation.outcome, Outcome::Ok(_)) && !is_open(operation)
    };
    let slowest = writes().filter(is_acknowledged).map(waited).max();
    // The last writes had little time. One that is still open counts only if it is late.
    let is_late =
        |operation: &Operation<N::Spec>| slowest.is_none_or(|max| waited(operation) > max);
    let all = writes().filter(|operation| !is_open(operation) || is_late(operation)).count();
    let acknowledged = writes().filter(is_acknowledged).count();
    if all == 0 {
        "no client sent a write".clone_into(&mut result.observed);
        return;
    }
    result.met = Some(acknowledged * 100 >= all * usize::from(percent));
    let share = format_percent(acknowledged as f64 / all as f64);
    result.observed = format!("{acknowledged} of {all} acknowledged, {share}");
}

/// Checks an expectation about the status of nodes.
fn check_nodes<N: Node>(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    observation: &Observation<'_, N>,
) {
    let mut state = ClusterState::at(expectation.at.order, observation);
    let start = state.clone();
    let condition = &expectation.expect.condition;
    if let Some(reason) = start.undecidable_reason(condition) {
        reason.clone_into(&mut result.observed);
        return;
    }
    let mut outcome = start.check(condition, &start);
    let wanted = match expectation.expect.window {
        ExpectationWindow::Now => None,
        ExpectationWindow::Within(_) | ExpectationWindow::WithinOrAbort(_) => Some(true),
        ExpectationWindow::For(_) => Some(false),
    };
    let mut at = expectation.at.time;
    if let Some(wanted) = wanted {
        while outcome.holds != wanted
            && let Some(next) = state.advance(expectation.deadline(), observation)
        {
            at = next;
            outcome = state.check(condition, &start);
        }
    }
    result.met = Some(outcome.holds);
    let StateCheck { holds, actual, nodes } = outcome;
    result.nodes.extend(nodes);
    result.nodes.sort_unstable();
    result.nodes.dedup();
    describe_moment(result, expectation, &actual, at);
    result.known_at = if wanted == Some(holds) { at } else { expectation.deadline() };
}

/// Describes what was observed, and when: `at` is the moment that decided the result.
fn describe_moment(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    actual: &str,
    at: Time,
) {
    let since = at.since(expectation.at.time);
    result.observed = match (expectation.expect.window, result.met == Some(true)) {
        (ExpectationWindow::Now, _) => actual.to_owned(),
        (ExpectationWindow::For(_), true) => format!("{actual}, all the time"),
        (ExpectationWindow::Within(_) | ExpectationWindow::WithinOrAbort(_), false) => {
            format!("{actual}, at the end")
        }
        (_, true) if since.is_zero() => format!("{actual}, at once"),
        (_, _) => format!("{actual}, after {}", format_short(since)),
    };
}

/// The status of all nodes at a moment.
#[derive(Clone)]
pub struct ClusterState {
    nodes: Vec<NodeProgress>,
    /// Replaces the members in the status of each node.
    member_views: Option<MemberViews>,
    /// The highest index that any node reported as committed.
    committed: u64,
    /// The indexes that any node applies in this run. No-ops may be missing.
    applied_indexes: BTreeSet<u64>,
    /// The highest term that any node has led.
    term: u64,
    /// Whether any node reports applied entries in this run.
    reports_applied: bool,
    /// The voters of the leader, if that is the leader of a replication group.
    voters: Option<NodeSet>,
    /// Whether the terms are those of the nodes. Otherwise they only count the leaders so far.
    has_real_terms: bool,
    /// Positions of the next status change and the next fact.
    next: (usize, usize),
}

#[derive(Clone, Copy, Default)]
struct NodeProgress {
    status: NodeStatus,
    applied: u64,
}

/// The result of checking an expectation against a state.
pub struct StateCheck {
    pub(crate) holds: bool,
    /// Description of the actual state.
    pub actual: String,
    /// The nodes that the result is about.
    pub nodes: Vec<NodeId>,
}

impl ClusterState {
    /// The state at a position in the order of events.
    pub fn at<N: Node>(order: u64, observation: &Observation<'_, N>) -> ClusterState {
        // Look at the whole run: a node may report its first applied entry later.
        let applied = observation.facts.iter().filter_map(|record| match record.fact {
            Fact::Applied { index, .. } => Some(index),
            _ => None,
        });
        let applied_indexes: BTreeSet<u64> = applied.collect();
        let reports_applied =
            !applied_indexes.is_empty() && schism_reference::fact::are_exact(observation.facts);
        let mut state = ClusterState {
            nodes: vec![NodeProgress::default(); observation.nodes as usize],
            member_views: MemberViews::of_run(observation),
            committed: 0,
            applied_indexes,
            term: 0,
            reports_applied,
            voters: observation.remarks.and_then(|it| it.groups.main_config()).map(|it| it.voters),
            has_real_terms: observation.remarks.is_none_or(|remarks| remarks.knows_term(true)),
            next: (0, 0),
        };
        while state.next_change(observation).is_some_and(|(_, at)| at <= order) {
            state.step(observation);
        }
        state
    }

    /// Moves past the next change and returns its time, or `None` if there is no change up to
    /// `until`.
    pub fn advance<N: Node>(
        &mut self,
        until: Time,
        observation: &Observation<'_, N>,
    ) -> Option<Time> {
        let (time, _) = self.next_change(observation).filter(|(time, _)| *time <= until)?;
        self.step(observation);
        Some(time)
    }

    fn next_change<N: Node>(&self, observation: &Observation<'_, N>) -> Option<(Time, u64)> {
        let change = observation.expectations.status_changes.get(self.next.0);
        let change = change.map(|change| (change.at.time, change.at.order));
        let record = observation.facts.get(self.next.1).map(|record| (record.time, record.order));
        [change, record].into_iter().flatten().min_by_key(|(_, order)| *order)
    }

    fn step<N: Node>(&mut self, observation: &Observation<'_, N>) {
        let change = observation.expectations.status_changes.get(self.next.0);
        let record = observation.facts.get(self.next.1);
        if let Some(change) =
            change.filter(|s| record.is_none_or(|record| s.at.order <= record.order))
        {
            self.next.0 += 1;
            self.term = self.term.max(change.status.leading_term.unwrap_or(0));
            if let Some(node) = self.nodes.get_mut(change.node.index()) {
                node.status = change.status;
                if let Some(views) = self.member_views.as_mut().filter(|_| !change.status.up) {
                    views.forget(change.node);
                }
            }
        } else if let Some(record) = record {
            self.next.1 += 1;
            let Some(node) = self.nodes.get_mut(record.node.index()) else { return };
            match record.fact {
                Fact::Committed { index } => self.committed = self.committed.max(index),
                Fact::Applied { index, .. } => node.applied = node.applied.max(index),
                Fact::Booted { applied, .. } => node.applied = applied,
                Fact::Member(_) => self.member_views.iter_mut().for_each(|it| it.record(record)),
                _ => {}
            }
        }
    }

    /// The reason why this expectation cannot be checked, if there is one.
    pub fn undecidable_reason(&self, condition: &ExpectedCondition) -> Option<&'static str> {
        let up = || self.nodes.iter().filter(|node| node.status.up);
        match condition {
            ExpectedCondition::SeeMembers { .. }
                if self.member_views.is_none()
                    && up().all(|node| node.status.cluster_view.members.is_none()) =>
            {
                Some("the nodes do not report which members they see")
            }
            ExpectedCondition::CatchUp { .. } if !self.reports_applied => {
                Some("the nodes do not report applied entries")
            }
            _ => None,
        }
    }

    /// Checks an expectation in this state. `start` is the state in which it started.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn check(&self, condition: &ExpectedCondition, start: &ClusterState) -> StateCheck {
        match condition {
            ExpectedCondition::SeeMembers { nodes: subjects, members } => {
                self.see(&self.select_nodes(subjects), members)
            }
            ExpectedCondition::OneLeader { nodes: subjects } => {
                self.one_leader(&self.select_voters(subjects))
            }
            ExpectedCondition::NoLeader { nodes: subjects } => {
                let subjects = self.select_voters(subjects);
                let knows = |node: &&NodeId| self.status(**node).cluster_view.leader.is_some();
                let nodes: Vec<NodeId> = subjects.iter().filter(knows).copied().collect();
                StateCheck { holds: nodes.is_empty(), actual: self.follows(&subjects), nodes }
            }
            ExpectedCondition::Leads { nodes: subjects, expected } => {
                let subjects = self.select_voters(subjects).into_iter();
                let nodes: Vec<NodeId> =
                    subjects.filter(|n| self.status(*n).leading_term.is_some()).collect();
                let actual = match &nodes[..] {
                    [] => "nobody leads".to_owned(),
                    [node] => format!("{node} leads"),
                    several => format!("{} lead", list(several)),
                };
                StateCheck { holds: nodes.is_empty() != *expected, actual, nodes }
            }
            ExpectedCondition::NewLeader => match self.leader() {
                Some((term, node)) => {
                    let named = self.has_real_terms.then(|| format!(" term {term}"));
                    let actual = format!("{node} leads{}", named.unwrap_or_default());
                    StateCheck { holds: term > start.term, actual, nodes: vec![node] }
                }
                None => StateCheck::does_not_hold("nobody leads"),
            },
            ExpectedCondition::LeaderStepsDown => match start.leader() {
                Some((_, old)) => {
                    let holds = self.status(old).leading_term.is_none();
                    let actual = format!("{old} {}", if holds { "leads no more" } else { "leads" });
                    StateCheck { holds, actual, nodes: vec![old] }
                }
                None => StateCheck { holds: true, ..StateCheck::does_not_hold("no node led") },
            },
            ExpectedCondition::CatchUp { nodes: subjects } => {
                self.caught_up(&self.select_voters(subjects), start.committed)
            }
            // These are checked against the history and the gauges instead.
            ExpectedCondition::Writes { .. }
            | ExpectedCondition::WriteShare { .. }
            | ExpectedCondition::Gauge { .. }
            | ExpectedCondition::Baseline => {
                StateCheck::does_not_hold("not a condition on the status of nodes")
            }
            _ => unreachable!(),
        }
    }

    fn see(&self, subjects: &[NodeId], members: &[Target]) -> StateCheck {
        let wanted = match members {
            [] => subjects.to_vec(),
            _ => self.select_nodes(members),
        };
        let first_64: NodeSet = wanted.iter().copied().collect();
        let differs = |node: &&NodeId| match &self.member_views {
            Some(views) => views.of(**node) != Some(&wanted),
            None => self.status(**node).cluster_view.members != Some(first_64),
        };
        let others: Vec<NodeId> = subjects.iter().filter(differs).copied().collect();
        let actual = match others.first() {
            None => format!("each of {} sees {}", subjects.len(), wanted.len()),
            Some(first) => {
                let members = self.status(*first).cluster_view.members.unwrap_or_default();
                let met = subjects.len() - others.len();
                let seen = match self.member_views.as_ref().map(|views| views.of(*first)) {
                    Some(view) => describe_view(view.unwrap_or_default(), &wanted),
                    None => list(&Vec::from_iter(members.iter())),
                };
                format!("{met} of {} see the expected members, {first} sees {seen}", subjects.len())
            }
        };
        StateCheck { holds: others.is_empty() && !subjects.is_empty(), actual, nodes: others }
    }

    fn one_leader(&self, subjects: &[NodeId]) -> StateCheck {
        let followed = |node: NodeId| self.status(node).cluster_view.leader;
        let leader = subjects.first().and_then(|first| followed(*first));
        let leads = leader.is_some_and(|leader| self.status(leader).leading_term.is_some());
        let others: Vec<NodeId> =
            subjects.iter().copied().filter(|n| followed(*n) != leader).collect();
        StateCheck {
            holds: leads && others.is_empty(),
            actual: self.follows(subjects),
            nodes: others,
        }
    }

    fn caught_up(&self, subjects: &[NodeId], upto: u64) -> StateCheck {
        let applied = |node: &NodeId| self.nodes[node.index()].applied;
        let needed = match self.applied_indexes.range(upto..).next() {
            Some(_) => self.applied_indexes.range(..=upto).next_back().copied().unwrap_or(0),
            None => upto,
        };
        let nodes: Vec<NodeId> = subjects.iter().filter(|n| applied(n) < needed).copied().collect();
        let least = subjects.iter().map(applied).min().unwrap_or(0);
        let actual = format!("{upto} entries were committed, {least} are applied");
        StateCheck { holds: nodes.is_empty(), actual, nodes }
    }

    /// Describes which nodes follow which leader.
    fn follows(&self, subjects: &[NodeId]) -> String {
        let mut groups: Vec<(Option<NodeId>, Vec<NodeId>)> = Vec::new();
        for node in subjects {
            let leader = self.status(*node).cluster_view.leader;
            match groups.iter_mut().find(|(other, _)| *other == leader) {
                Some((_, group)) => group.push(*node),
                None => groups.push((leader, vec![*node])),
            }
        }
        let descriptions = groups.iter().map(|(leader, group)| {
            let follow = if group.len() == 1 { "follows" } else { "follow" };
            let leader = leader.map_or("nobody".to_owned(), |leader| leader.to_string());
            format!("{} {follow} {leader}", list(group))
        });
        let descriptions: Vec<String> = descriptions.collect();
        if descriptions.is_empty() { "nobody is up".to_owned() } else { descriptions.join(", ") }
    }

    /// The leader of the highest term, with that term.
    fn leader(&self) -> Option<(u64, NodeId)> {
        let all = (0..self.nodes.len()).map(NodeId::from_index);
        let leading = all.filter_map(|node| Some((self.status(node).leading_term?, node)));
        leading.max_by_key(|(term, node)| (*term, std::cmp::Reverse(*node)))
    }

    fn status(&self, node: NodeId) -> NodeStatus {
        self.nodes.get(node.index()).map_or(NodeStatus::default(), |node| node.status)
    }

    /// The named nodes, or all that are up if none is named.
    fn select_nodes(&self, subjects: &[Target]) -> Vec<NodeId> {
        let all = (0..self.nodes.len()).map(NodeId::from_index);
        let named = named_nodes(subjects.iter());
        all.filter(
            |node| if subjects.is_empty() { self.status(*node).up } else { named.contains(node) },
        )
        .collect()
    }

    /// Like [`ClusterState::select_nodes`], but `all` leaves out the nodes of other replication groups.
    fn select_voters(&self, subjects: &[Target]) -> Vec<NodeId> {
        let mut nodes = self.select_nodes(subjects);
        nodes
            .retain(|node| !subjects.is_empty() || self.voters.is_none_or(|it| it.contains(*node)));
        nodes
    }
}

impl StateCheck {
    fn does_not_hold(actual: &str) -> StateCheck {
        StateCheck { holds: false, actual: actual.to_owned(), nodes: Vec::new() }
    }
}

/// The nodes among the targets. Roles were replaced by their holders when the expectation started.
pub fn named_nodes<'a>(targets: impl Iterator<Item = &'a Target>) -> Vec<NodeId> {
    let node = |target: &Target| match target {
        Target::Node(node) => Some(*node),
        Target::Role(_) => None,
    };
    targets.filter_map(node).collect()
}

/// Describes a wrong view by its first difference, since it can be long. Both lists are sorted.
fn describe_view(view: &[NodeId], wanted: &[NodeId]) -> String {
    let missing = wanted.iter().find(|node| view.binary_search(node).is_err());
    match (missing, view.iter().find(|node| wanted.binary_search(node).is_err())) {
        (Some(node), _) if !view.is_empty() => format!("{}, without {node}", view.len()),
        (_, Some(node)) => format!("{}, including {node}", view.len()),
        _ => list(view),
    }
}

fn list(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    if names.is_empty() { "nobody".to_owned() } else { names.join(" ") }
}

/// A duration in short form, for tables: `152 ms`, `1.30 s`.
pub fn format_short(span: Duration) -> String {
    match micros(span) {
        us @ 0..1_000 => format!("{us} us"),
        us @ 1_000..10_000 => format!("{}.{} ms", us / 1_000, us % 1_000 / 100),
        us @ 10_000..1_000_000 => format!("{} ms", us / 1_000),
        us => format!("{}.{:02} s", us / 1_000_000, us % 1_000_000 / 10_000),
    }
}
