//! Finds out how a write was lost: which nodes had it when it was acknowledged, which later leader
//! lacked it, who voted for that leader, and which nodes dropped it.
//!
//! This comes from the facts that nodes report about their logs. If they report none, the messages
//! of the run show which nodes cannot have heard of the write. Everything that is said here is
//! certain: what the facts and messages leave open is left out.

use super::failure_context::FailureContext;
use super::reported_logs::{CopyState, ReportedLogs, SoughtEntry};
use super::request_spread::{Obstacle, RequestSpread};
use schism_core::node::Node;
use schism_history::history::{Moment, Outcome};
use schism_history::id::NodeId;
use schism_history::internal::failure_name::LOST_WRITE;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_properties::judge::join_nodes;
use schism_recording::trace::{EventKind, GroupRecord};
use schism_reference::fact::{Config, Fact, FactRecord, NodeSet};
use std::collections::{BTreeMap, BTreeSet};

/// How a write was lost.
#[derive(Debug)]
pub struct LostWrite {
    /// The operation, as an index in the history; `None` for an entry that no client asked for.
    pub operation: Option<usize>,
    /// When the write became permanent: when its client got the answer, or else when a node
    /// reported it as committed.
    pub accepted: Moment,
    /// The node that reported it as committed, if no client got an answer.
    pub committed_by: Option<NodeId>,
    /// Which nodes had the write at that time.
    pub copies: BTreeMap<NodeId, CopyState>,
    /// For nodes that it had not reached: why.
    obstacles: BTreeMap<NodeId, Obstacle>,
    /// The first leader of a later term that did not have it.
    pub election: Option<ElectionWithoutIt>,
    /// The nodes that had it and lost it later.
    pub losses: Vec<Loss>,
    /// Sentences on later events: crashes of nodes that may have had it, and elections.
    later_events: Vec<(Moment, String)>,
}

/// The election of a leader that did not have the write.
#[derive(Debug)]
pub struct ElectionWithoutIt {
    pub leader: NodeId,
    pub at: Moment,
    term: u64,
    /// The other nodes that voted for it, and whether they had the write.
    votes: Vec<(NodeId, CopyState)>,
    /// If the votes were enough only because the leader used an old configuration.
    pub old_configuration: Option<OldConfiguration>,
}

/// A configuration that a leader still used after another node had gone on to a newer one.
#[derive(Debug)]
pub struct OldConfiguration {
    /// The order number of the fact that reported it.
    pub order: u64,
    voters: NodeSet,
    newer_voters: NodeSet,
    /// The first node that used the newer one, and when.
    user: NodeId,
    since: Time,
    /// The order number of the fact that reported the newer one.
    pub newer_order: u64,
}

/// A node that had the write and lost it.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    pub node: NodeId,
    pub at: Moment,
    /// Whether the write was missing when the node started again. Otherwise the node dropped it
    /// from its log.
    pub at_start: bool,
}

impl LostWrite {
    /// Finds out how the write that the failure names was lost. `None` if the failure is not about
    /// a lost write, or if nothing certain is known about it.
    pub(crate) fn find<N: Node>(context: &FailureContext<'_, N>) -> Option<LostWrite> {
        let writes = acknowledged_writes(context);
        let request = |place: usize| context.operation(place).request;
        let facts = context.log.facts;
        let reports_requests = facts.iter().any(
            |record| matches!(record.fact, Fact::Appended { entry, .. } if entry.request.is_some()),
        );
        if reports_requests && schism_reference::fact::are_exact(facts) {
            let sought =
                writes.iter().map(|place| (Some(*place), SoughtEntry::Request(request(*place))));
            let refused = context.missing_entry().map(|(index, entry)| {
                (context.operation_index(entry.request), SoughtEntry::At(index, entry))
            });
            let mut sought = sought.chain(refused);
            return sought.find_map(|(place, entry)| from_facts(context, place, entry));
        }
        let is_lost = context.mentions(&[LOST_WRITE]);
        writes.first().filter(|_| is_lost).and_then(|place| from_messages(context, *place))
    }

    /// Whether the write became permanent with the answer to this operation.
    pub(crate) fn is_answer_to(&self, place: usize) -> bool {
        self.operation == Some(place) && self.committed_by.is_none()
    }

    /// The node's loss that this fact reports.
    pub(crate) fn loss_at(&self, record: &FactRecord) -> Option<&Loss> {
        self.losses.iter().find(|loss| loss.node == record.node && loss.at.order == record.order)
    }

    /// Whether a node lacked the write when it started at this time, although it had had it before.
    pub(crate) fn is_lost_at_start(&self, node: NodeId, time: Time) -> bool {
        self.losses.iter().any(|loss| loss.node == node && loss.at_start && loss.at.time == time)
    }

    /// Tells in a few sentences how the write was lost, in the order of events.
    pub(crate) fn explain(&self) -> String {
        let mut sentences = vec![(self.accepted.order, self.explain_copies())];
        if let Some(election) = &self.election {
            sentences.push((election.at.order, election.explain()));
        }
        let mut groups: BTreeMap<(Time, bool), (u64, Vec<NodeId>)> = BTreeMap::new();
        for loss in &self.losses {
            let group = groups.entry((loss.at.time, loss.at_start));
            group.or_insert((loss.at.order, Vec::new())).1.push(loss.node);
        }
        sentences.extend(groups.into_iter().take(LOSSES_MAX).map(
            |((time, at_start), (order, nodes))| {
                let verb = if at_start { "came up without it" } else { "dropped it" };
                (order, format!("{} {verb} at {time}.", join_nodes(nodes)))
            },
        ));
        let later_events = self.later_events.iter().take(LOSSES_MAX);
        sentences.extend(later_events.map(|(at, text)| (at.order, text.clone())));
        sentences.sort_by_key(|(order, _)| *order);
        let sentences = sentences.into_iter().map(|(_, text)| text).filter(|text| !text.is_empty());
        sentences.collect::<Vec<String>>().join(" ")
    }

    /// Says which nodes had the write when it became permanent, and why the others did not.
    fn explain_copies(&self) -> String {
        let nodes = |state: CopyState| {
            let copies = self.copies.iter().filter(move |(_, copy)| **copy == state);
            copies.map(|(node, _)| *node).collect::<Vec<NodeId>>()
        };
        let (present, missing) = (nodes(CopyState::Present), nodes(CopyState::Missing));
        let (unreached, unknown) = (nodes(CopyState::Unreached), nodes(CopyState::Unknown));
        if present.len() + missing.len() + unreached.len() == 0 {
            return String::new();
        }
        let when = match self.committed_by {
            None => "When it was acknowledged".to_owned(),
            Some(node) => format!("When {node} reported it as committed"),
        };
        let has = match (&present[..], &missing[..], &unreached[..]) {
            (_, _, [_, ..]) => format!("only {} can have had it", join_nodes(unknown)),
            ([], ..) if unknown.is_empty() => "no node had it in its log".to_owned(),
            ([], missing, _) => format!("{} did not have it", join_nodes(missing.iter().copied())),
            (_, [], _) => format!("{} had it", join_nodes(present)),
            _ if unknown.is_empty() => format!("only {} had it", join_nodes(present)),
            (_, missing, _) => {
                let missing = join_nodes(missing.iter().copied());
                format!("{} had it and {missing} did not", join_nodes(present))
            }
        };
        let mut obstacles: BTreeMap<Obstacle, Vec<NodeId>> = BTreeMap::new();
        for (node, obstacle) in &self.obstacles {
            obstacles.entry(*obstacle).or_default().push(*node);
        }
        let obstacles = obstacles.into_iter().map(|(obstacle, nodes)| {
            let what = match obstacle {
                Obstacle::CutOff => "were cut off",
                Obstacle::Down if nodes.len() == 1 => "were sent while it was down",
                Obstacle::Down => "were sent while they were down",
                Obstacle::Lost => "were lost",
                Obstacle::Undelivered => "never arrived",
                Obstacle::Late => "had not arrived yet",
                Obstacle::Forgotten if nodes.len() == 1 => "were forgotten when it went down",
                Obstacle::Forgotten => "were forgotten when they went down",
            };
            format!("the messages to {} {what}", join_nodes(nodes))
        });
        let obstacles: Vec<String> = obstacles.collect();
        let reason = if obstacles.is_empty() { "" } else { ": " };
        format!("{when}, {has}{reason}{}.", obstacles.join(", "))
    }
}

/// Maximum number of sentences about later events of one kind.
const LOSSES_MAX: usize = 3;

impl ElectionWithoutIt {
    fn explain(&self) -> String {
        let ElectionWithoutIt { leader, at, term, votes, old_configuration } = self;
        let mut text = format!("{leader} became leader of term {term} at {} without it", at.time);
        let with = |state: CopyState| votes.iter().filter(move |(_, copy)| *copy == state);
        let with_it: Vec<NodeId> = with(CopyState::Present).map(|(node, _)| *node).collect();
        if !votes.is_empty() {
            let several = if votes.len() == 1 { "vote" } else { "votes" };
            let voters = join_nodes(votes.iter().map(|(node, _)| *node));
            text.push_str(&format!(", with the {several} of {voters}"));
            if with(CopyState::Missing).count() == votes.len() {
                text.push_str(", which lacked it too");
            } else if !with_it.is_empty() {
                text.push_str(&format!(", although {} had it", join_nodes(with_it)));
            }
        }
        text.push('.');
        if let Some(old) = old_configuration {
            let voters: NodeSet = votes.iter().map(|(node, _)| *node).chain([*leader]).collect();
            let (voters, verb) = (name_voters(voters), if votes.is_empty() { "is" } else { "are" });
            text.push_str(&format!(
                " {voters} {verb} a majority of {}, the voters that {leader} still used, but not \
                 of {}, which {} had used since {}.",
                name_voters(old.voters),
                name_voters(old.newer_voters),
                old.user,
                old.since
            ));
        }
        text
    }
}

/// The names of voters: `n1 and n3`, `n1 to n5`.
fn name_voters(voters: NodeSet) -> String {
    let nodes: Vec<NodeId> = voters.iter().collect();
    match nodes[..] {
        [first, _, _, .., last] if last.0 - first.0 + 1 == voters.len() => {
            format!("{first} to {last}")
        }
        _ => join_nodes(nodes),
    }
}

/// The writes that the failure names and that were acknowledged before it, those in the headline
/// first.
fn acknowledged_writes<N: Node>(context: &FailureContext<'_, N>) -> Vec<usize> {
    let violation = &context.counterexample.violation;
    let history = &context.trace.history.operations;
    let is_acknowledged = |place: &usize| {
        history.get(*place).is_some_and(|operation| {
            matches!(operation.outcome, Outcome::Ok(_))
                && operation.completed.time <= violation.at
                && !N::Spec::is_read(&operation.op)
        })
    };
    let mut writes: Vec<usize> =
        violation.operations.iter().copied().filter(is_acknowledged).collect();
    writes.sort_by_key(|place| !violation.headline.contains(&history[*place].op.to_string()));
    writes
}

/// Follows an entry through the logs that nodes report. `None` if it was not lost.
fn from_facts<N: Node>(
    context: &FailureContext<'_, N>,
    operation: Option<usize>,
    sought: SoughtEntry,
) -> Option<LostWrite> {
    let all = context.log.facts;
    let facts = &all[..all.partition_point(|record| record.time <= context.failure_time())];
    let answered = operation.map(|place| context.operation(place)).filter(|operation| {
        matches!(operation.outcome, Outcome::Ok(_))
            && operation.completed.time <= context.failure_time()
    });
    let (accepted, committed_by) = match answered {
        Some(operation) => (operation.completed, None),
        None => {
            let (at, node) = first_commit(facts, ReportedLogs::new(sought, all))?;
            (at, Some(node))
        }
    };
    let logs_at = |order: u64| {
        let mut logs = ReportedLogs::new(sought, all);
        facts.iter().take_while(|record| record.order <= order).for_each(|fact| logs.record(fact));
        logs
    };
    let logs = logs_at(accepted.order);
    let mut nodes = context.nodes();
    let outsiders = context.log.group.map(GroupRecord::outsiders).unwrap_or_default();
    nodes.retain(|node| !outsiders.contains(*node));
    let copies: BTreeMap<NodeId, CopyState> =
        nodes.iter().map(|node| (*node, logs.copy_at(*node))).collect();
    let (election, losses) = later_events(facts, ReportedLogs::new(sought, all), accepted);
    let is_nowhere = copies.values().all(|copy| *copy == CopyState::Missing);
    if election.is_none() && losses.is_empty() && !is_nowhere {
        return None;
    }
    let election = election.map(|(at, leader, term)| {
        let logs = logs_at(at.order);
        let voters = voters(facts, leader, term, at.order);
        ElectionWithoutIt {
            leader,
            at,
            term,
            votes: voters
                .iter()
                .filter(|node| *node != leader)
                .map(|node| (node, logs.copy_at(node)))
                .collect(),
            old_configuration: old_configuration(facts, leader, voters, at.order),
        }
    });
    let spread = operation
        .and_then(|place| RequestSpread::until(context.trace, place, accepted.order))
        .unwrap_or_default();
    let mut obstacles = spread.obstacles;
    obstacles.retain(|node, _| {
        !spread.reached.contains(node) && copies.get(node) == Some(&CopyState::Missing)
    });
    Some(LostWrite {
        operation,
        accepted,
        committed_by,
        copies,
        obstacles,
        election,
        losses,
        later_events: Vec::new(),
    })
}

/// The first report that the entry is committed, by a node that has it.
fn first_commit(facts: &[FactRecord], mut logs: ReportedLogs) -> Option<(Moment, NodeId)> {
    facts.iter().find_map(|record| {
        logs.record(record);
        match record.fact {
            Fact::Committed { index } if logs.has_up_to(record.node, index) => {
                Some((moment(record), record.node))
            }
            _ => None,
        }
    })
}

const fn moment(record: &FactRecord) -> Moment {
    Moment { order: record.order, time: record.time }
}

/// An election: when, who and in which term.
type Election = (Moment, NodeId, u64);

/// The first leader of a later term that did not have the entry and never got it, and the nodes
/// that lost it after it had been accepted.
fn later_events(
    facts: &[FactRecord],
    mut logs: ReportedLogs,
    accepted: Moment,
) -> (Option<Election>, Vec<Loss>) {
    let mut elections: Vec<Election> = Vec::new();
    let mut losses: BTreeMap<NodeId, Loss> = BTreeMap::new();
    // The nodes that have the entry, and whether they have started again since they reported it.
    let mut holders: BTreeMap<NodeId, bool> = BTreeMap::new();
    for record in facts {
        logs.record(record);
        let (node, at) = (record.node, moment(record));
        if let (Fact::Booted { .. }, Some(started)) = (record.fact, holders.get_mut(&node)) {
            *started = true;
        }
        match logs.copy_at(node) {
            CopyState::Present => {
                holders.insert(node, false);
                losses.remove(&node);
                elections.retain(|(_, leader, _)| *leader != node);
            }
            CopyState::Missing => {
                if let Some(at_start) = holders.remove(&node) {
                    losses.insert(node, Loss { node, at, at_start });
                }
                if let Fact::Elected { term } = record.fact
                    && logs.last_term.is_some_and(|last_term| term > last_term)
                {
                    elections.push((at, node, term));
                }
            }
            CopyState::Unreached | CopyState::Unknown => {}
        }
    }
    let mut losses: Vec<Loss> = losses.into_values().collect();
    losses.retain(|loss| loss.at.order > accepted.order);
    (elections.into_iter().next(), losses)
}

/// The nodes that had reported a vote for this leader, itself included.
fn voters(facts: &[FactRecord], leader: NodeId, term: u64, last: u64) -> NodeSet {
    let vote = Fact::Term { term, vote: Some(leader) };
    let votes = facts.iter().filter(|record| record.order <= last && record.fact == vote);
    votes.map(|record| record.node).collect()
}

/// The configuration that a leader used, if the votes are a majority in it but not in a newer one
/// that another node used already.
fn old_configuration(
    facts: &[FactRecord],
    leader: NodeId,
    votes: NodeSet,
    last: u64,
) -> Option<OldConfiguration> {
    let reports = facts.iter().take_while(|record| record.order <= last).filter_map(|record| {
        match record.fact {
            Fact::Configured { index, config } => Some((record, index, config)),
            _ => None,
        }
    });
    let reports: Vec<(&FactRecord, u64, Config)> = reports.collect();
    let (own, own_index, own_config) =
        reports.iter().rfind(|(record, ..)| record.node == leader)?;
    let highest = reports.iter().map(|(_, index, _)| *index).max()?;
    let (newer, _, newer_config) = reports.iter().find(|(_, index, _)| *index == highest)?;
    let is_enough = is_majority(votes, *own_config) && !is_majority(votes, *newer_config);
    (highest > *own_index && is_enough).then_some(OldConfiguration {
        order: own.order,
        voters: own_config.voters,
        newer_voters: newer_config.voters,
        user: newer.node,
        since: newer.time,
        newer_order: newer.order,
    })
}

/// Whether these votes elect a leader in this configuration.
fn is_majority(votes: NodeSet, config: Config) -> bool {
    let has_most = |voters: NodeSet| 2 * NodeSet(votes.0 & voters.0).len() > voters.len();
    has_most(config.voters) && (config.outgoing.is_empty() || has_most(config.outgoing))
}

/// Finds out from the messages of the run which nodes cannot have had the write when it was
/// acknowledged. `None` if all may have had it and none lost power before it had synced anything.
fn from_messages<N: Node>(context: &FailureContext<'_, N>, operation: usize) -> Option<LostWrite> {
    let accepted = context.operation(operation).completed;
    let RequestSpread { reached, mut obstacles, synced } =
        RequestSpread::until(context.trace, operation, accepted.order)?;
    let state = |node: &NodeId| {
        if reached.contains(node) { CopyState::Unknown } else { CopyState::Unreached }
    };
    let copies: BTreeMap<NodeId, CopyState> =
        context.nodes().into_iter().map(|node| (node, state(&node))).collect();
    let (mut later_events, any_unsynced) = crashes(context, &reached, synced, accepted);
    if reached.is_empty() || (reached.len() == copies.len() && !any_unsynced) {
        return None;
    }
    let elections = context.elections().into_iter().filter(|(at, leader, _)| {
        *at > accepted && at.time <= context.failure_time() && !reached.contains(leader)
    });
    later_events.extend(elections.take(1).map(|(at, leader, term)| {
        let term = context.trace.remarks.knows_term(true).then(|| format!(" of term {term}"));
        (at, format!("{leader} became leader{} at {}.", term.unwrap_or_default(), at.time))
    }));
    obstacles.retain(|node, _| !reached.contains(node));
    Some(LostWrite {
        operation: Some(operation),
        accepted,
        committed_by: None,
        copies,
        obstacles,
        election: None,
        losses: Vec::new(),
        later_events,
    })
}

/// Sentences on the first time that each of these nodes went down after a moment, and whether any
/// of them lost power before it had synced anything since it had heard of the write.
fn crashes<N: Node>(
    context: &FailureContext<'_, N>,
    nodes: &BTreeSet<NodeId>,
    mut synced: BTreeSet<NodeId>,
    after: Moment,
) -> (Vec<(Moment, String)>, bool) {
    let mut crashed: BTreeSet<NodeId> = BTreeSet::new();
    let (mut sentences, mut any_unsynced) = (Vec::new(), false);
    let records = context.records().filter(|record| {
        record.at.order >= after.order && record.at.time <= context.failure_time()
    });
    for record in records {
        let Some(node) = record.node.filter(|node| nodes.contains(node)) else { continue };
        match record.kind {
            EventKind::Synced(_) => {
                synced.insert(node);
            }
            EventKind::Down(reason) if crashed.insert(node) => {
                let is_unsynced = reason == "lost power" && !synced.contains(&node);
                any_unsynced |= is_unsynced;
                let note = match is_unsynced {
                    true => " and had synced nothing since the request",
                    false => "",
                };
                let text = format!("{node} {reason} at {}{note}.", record.at.time);
                sentences.push((record.at, text));
            }
            _ => {}
        }
    }
    (sentences, any_unsynced)
}
