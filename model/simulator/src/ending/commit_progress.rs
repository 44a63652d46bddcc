//! Finds the voters that have not reached the commit index of their leader, by the facts about each log.

use super::log_progress::members_of;
use schism_core::fact::{Accuracy, Fact, FactRecord, NodeSet};
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_properties::judge::convergence::format_settle_time;
use schism_recording::trace::{Remarks, Trace};
use std::time::Duration;

#[derive(Clone, Copy, Default)]
struct Replica {
    /// The highest index that it has known to be committed. It need not report that again after a restart.
    commit: u64,
    /// The last commit index that it has reported in its current incarnation.
    current_commit: u64,
    incarnation: u32,
    /// The term that it leads; 0 for none.
    leads: u64,
    /// Whether it is a program that reports each of its commits.
    is_exact_program: bool,
    /// The voters of the last configuration that it has reported.
    voters: Option<NodeSet>,
}

#[derive(Default)]
struct Log {
    /// The number of facts that have been read.
    position: usize,
    replicas: Vec<Replica>,
    /// The highest term of any election.
    last_election: u64,
    /// Whether a node has reported a commit while it did not lead. Some systems report only those of leaders.
    has_follower_commits: bool,
    has_programs: bool,
}

/// A voter that is behind another one.
struct Lag {
    node: NodeId,
    commit: u64,
    /// The leader and its commit index; `None` while no voter leads.
    leader: Option<(NodeId, u64)>,
}

impl Log {
    fn read(&mut self, facts: &[FactRecord]) {
        for record in &facts[std::mem::replace(&mut self.position, facts.len())..] {
            let Some(node) = (record.node.0 as usize).checked_sub(1) else { continue };
            self.replicas.resize(self.replicas.len().max(node + 1), Replica::default());
            let replica = &mut self.replicas[node];
            if replica.incarnation != record.incarnation {
                *replica = Replica {
                    commit: replica.commit,
                    is_exact_program: replica.is_exact_program,
                    incarnation: record.incarnation,
                    ..Replica::default()
                };
            }
            match record.fact {
                Fact::Program { accuracy, is_replaced } => {
                    self.has_programs = true;
                    replica.is_exact_program = accuracy == Accuracy::Exact;
                    replica.commit = if is_replaced { 0 } else { replica.commit };
                }
                Fact::Configured { config, .. } => {
                    replica.voters = Some(NodeSet(config.voters.0 | config.outgoing.0));
                }
                Fact::Booted { applied, .. } => replica.commit = replica.commit.max(applied),
                Fact::Term { term, .. } if term > replica.leads => replica.leads = 0,
                Fact::Elected { term } => {
                    (replica.leads, self.last_election) = (term, self.last_election.max(term));
                }
                Fact::Committed { index } => {
                    (replica.commit, replica.current_commit) = (replica.commit.max(index), index);
                    self.has_follower_commits |= replica.leads == 0;
                }
                _ => {}
            }
        }
    }

    fn shows_lag(&self) -> bool {
        let is_reliable = !self.has_programs || self.replicas.iter().any(|it| it.is_exact_program);
        self.has_follower_commits && self.last_election > 0 && is_reliable
    }

    /// Without a leader, the next one is likely to commit what any voter has committed.
    fn find_lag(&self, voters: impl Iterator<Item = NodeId> + Clone) -> Option<Lag> {
        let voters =
            voters.map(|node| (node, self.replicas.get(node.index()).copied().unwrap_or_default()));
        let leader = voters.clone().find(|(_, it)| it.leads == self.last_election);
        // The caller does not know which programs vote, and a line of a log may be missing.
        let known_voters = leader.and_then(|(_, it)| it.voters);
        let voters = voters.filter(|(node, it)| {
            !self.has_programs
                || it.is_exact_program && known_voters.is_none_or(|known| known.contains(*node))
        });
        let leader = leader.map(|(node, it)| (node, it.current_commit));
        let goal =
            leader.map(|(_, commit)| commit).or(voters.clone().map(|(_, it)| it.commit).max())?;
        let (node, replica) = voters.into_iter().find(|(_, it)| it.commit < goal)?;
        self.shows_lag().then_some(Lag { node, commit: replica.commit, leader })
    }
}

/// The log without a group, followed by those of the named groups.
#[derive(Default)]
pub(crate) struct CommitProgress {
    logs: Vec<Log>,
    /// The lags that were found last, each with the name of its group.
    lags: Vec<(Lag, Option<&'static str>)>,
    warning: Option<Warning>,
}

impl CommitProgress {
    /// Whether a voter lags in any log. `voters` are those of the log without a group.
    pub(crate) fn has_lag<N: Node>(&mut self, trace: &Trace<N>, voters: &[NodeId]) -> bool {
        let groups = &trace.remarks.groups;
        self.logs.resize_with(1 + groups.all.len(), Log::default);
        self.logs[0].read(&trace.facts);
        // Beside groups, only some of the nodes may have the log without a group.
        let own = self.logs[0].find_lag(voters.iter().copied()).filter(|_| !groups.have_facts());
        self.lags = Vec::from_iter(own.map(|lag| (lag, None)));
        for (log, group) in self.logs[1..].iter_mut().zip(&groups.all) {
            log.read(&group.facts);
            self.lags.extend(
                log.find_lag(members_of(group).iter().copied()).map(|lag| (lag, Some(group.name))),
            );
        }
        !self.lags.is_empty()
    }

    /// Raises a warning if a voter still lags behind a leader after the time `waited`.
    pub(crate) fn warn(&mut self, now: Time, waited: Duration) {
        self.warning = self.lags.iter().find_map(|(lag, group)| {
            let (leader, goal) = lag.leader?;
            let text = format!(
                "had committed only up to index {} after {} without faults or requests, but its leader \
                 {leader} up to {goal}{}",
                lag.commit,
                format_settle_time(waited),
                group.map(|name| format!(" in group {name}")).unwrap_or_default()
            );
            Some(Warning::new(WarningKind::StuckFollower, lag.node, "", text).at(now))
        });
    }

    /// Records the warning, and whether the facts could have shown a stuck follower.
    pub(crate) fn add_findings(self, remarks: &mut Remarks) {
        let is_checked = self.logs.iter().any(Log::shows_lag);
        remarks.checked_warnings.extend(is_checked.then_some(WarningKind::StuckFollower));
        remarks.warnings.extend(self.warning);
    }
}
