//! Finds the voters that have not reached the commit index of their leader, by the facts about each log.

use super::log_progress::members_of;
use schism_core::node::Node;
use schism_core::warning::{Warning, WarningKind};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_properties::judge::convergence::format_settle_time;
use schism_recording::trace::{Remarks, Trace};
use schism_reference::Protocol;
use schism_reference::fact::{Accuracy, Fact, FactRecord, NodeSet};
use std::time::Duration;

/// A new leader gets one part in this many of the wait to report what was committed before its term.
const NEW_LEADER_PARTS: u32 = 10;

#[derive(Clone, Copy, Default)]
struct Replica {
    /// The highest index that it has known to be committed. It need not report that again after a restart.
    commit: u64,
    /// The last commit index that it has reported in its current incarnation.
    current_commit: u64,
    /// The highest index that it has ever applied.
    applied: u64,
    /// The highest index that it has applied or committed in its current incarnation, if it has reported its start.
    regained: Option<u64>,
    incarnation: u32,
    /// The term that it leads; 0 for none.
    leads: u64,
    /// Whether it is a program that reports each of its commits.
    is_exact_program: bool,
    /// The voters of the last configuration that it has reported.
    voters: Option<NodeSet>,
}

impl Replica {
    /// The index up to which it has the committed log. After a restart, it must first apply its entries again.
    fn progress(self) -> u64 {
        match self.regained {
            Some(index) if self.current_commit > 0 || index < self.applied => index,
            _ => self.commit,
        }
    }

    /// Whether it has restarted with less than it had committed, and no fact shows what it has regained since.
    fn is_unconfirmed(self) -> bool {
        self.current_commit == 0
            && self.applied == 0
            && self.regained.is_some_and(|index| index < self.commit)
    }

    fn regain(&mut self, index: u64) {
        self.regained = self.regained.map(|earlier| earlier.max(index));
    }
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
    /// The protocol that the check or the nodes have declared.
    protocol: Option<Protocol>,
}

/// A leader and its commit index.
type Leader = (NodeId, u64);

/// A voter that is behind another one.
struct Lag {
    node: NodeId,
    commit: u64,
    /// `None` while no voter leads, or a new leader may still learn of commits.
    leader: Option<Leader>,
    protocol: Option<Protocol>,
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
                    applied: replica.applied,
                    is_exact_program: replica.is_exact_program,
                    incarnation: record.incarnation,
                    ..Replica::default()
                };
            }
            match record.fact {
                Fact::Program { accuracy, is_replaced } => {
                    self.has_programs = true;
                    replica.is_exact_program = accuracy == Accuracy::Exact;
                    if is_replaced {
                        (replica.commit, replica.applied) = (0, 0);
                    }
                }
                Fact::Protocol(protocol) => _ = self.protocol.get_or_insert(protocol),
                Fact::Configured { config, .. } => {
                    replica.voters = Some(NodeSet(config.voters.0 | config.outgoing.0));
                }
                Fact::Booted { applied, .. } => {
                    replica.commit = replica.commit.max(applied);
                    replica.regained = replica.regained.max(Some(applied));
                }
                Fact::Applied { index, .. } => {
                    replica.applied = replica.applied.max(index);
                    replica.regain(index);
                }
                Fact::Term { term, .. } if term > replica.leads => replica.leads = 0,
                Fact::Elected { term } => {
                    (replica.leads, self.last_election) = (term, self.last_election.max(term));
                }
                Fact::Committed { index } => {
                    (replica.commit, replica.current_commit) = (replica.commit.max(index), index);
                    replica.regain(index);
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

    /// The given nodes and their state, and the leader among them. The caller does not know which programs vote, so
    /// the leader's configuration decides that.
    fn voters(
        &self,
        nodes: impl Iterator<Item = NodeId>,
    ) -> (Vec<(NodeId, Replica)>, Option<Leader>) {
        let state = |node: NodeId| self.replicas.get(node.index()).copied().unwrap_or_default();
        let mut voters = Vec::from_iter(nodes.map(|node| (node, state(node))));
        let leader = voters.iter().copied().find(|(_, it)| it.leads == self.last_election);
        if let Some(known) = leader.and_then(|(_, it)| it.voters).filter(|_| self.has_programs) {
            voters.retain(|(node, _)| known.contains(*node));
        }
        (voters, leader.map(|(node, it)| (node, it.current_commit)))
    }

    /// Whether the facts show the progress of a replica. A line of a log may be missing.
    const fn is_visible(&self, replica: Replica) -> bool {
        !self.has_programs || replica.is_exact_program
    }

    /// Without a leader, the next one is likely to commit what any voter has committed. So is a new leader, if
    /// `is_early`.
    fn find_lag(&self, nodes: impl Iterator<Item = NodeId>, is_early: bool) -> Option<Lag> {
        let (mut voters, leader) = self.voters(nodes);
        voters.retain(|(_, it)| self.is_visible(*it));
        let highest = voters.iter().map(|(_, it)| it.commit).max()?;
        let leader = leader.filter(|(_, commit)| !is_early || *commit >= highest);
        let goal = leader.map_or(highest, |(_, commit)| commit);
        let lags =
            |replica: Replica| replica.progress() < goal || is_early && replica.is_unconfirmed();
        let (node, replica) = voters.into_iter().find(|(_, it)| lags(*it))?;
        self.shows_lag().then_some(Lag {
            node,
            commit: replica.progress(),
            leader,
            protocol: self.protocol,
        })
    }
}

/// The log without a group, followed by those of the named groups.
#[derive(Default)]
pub(crate) struct CommitProgress {
    logs: Vec<Log>,
    /// The lags that were found last, each with the name of its group.
    lags: Vec<(Lag, Option<&'static str>)>,
    /// Whether the facts do not show the progress of some voter.
    has_hidden_voter: bool,
    warning: Option<Warning>,
}

impl CommitProgress {
    /// The end of the time in which a new leader may still learn of commits, for a wait of this length.
    pub(crate) fn early_end(began: Time, wait: Duration) -> Time {
        began + wait / NEW_LEADER_PARTS
    }

    /// Whether a voter lags in any log. `voters` are those of the log without a group. `is_early` holds before
    /// [`CommitProgress::early_end`].
    pub(crate) fn has_lag<N: Node>(
        &mut self,
        trace: &Trace<N>,
        voters: &[NodeId],
        is_early: bool,
    ) -> bool {
        let groups = &trace.remarks.groups;
        self.logs.resize_with(1 + groups.all.len(), || Log {
            protocol: groups.protocol,
            ..Log::default()
        });
        self.logs[0].read(&trace.facts);
        // Beside groups, only some of the nodes may have the log without a group.
        let own = self.logs[0]
            .find_lag(voters.iter().copied(), is_early)
            .filter(|_| !groups.have_facts());
        let (known, _) = self.logs[0].voters(voters.iter().copied());
        self.has_hidden_voter = !groups.have_facts()
            && known.iter().any(|(_, it)| !self.logs[0].is_visible(*it) || it.is_unconfirmed());
        self.lags = Vec::from_iter(own.map(|lag| (lag, None)));
        for (log, group) in self.logs[1..].iter_mut().zip(&groups.all) {
            log.read(&group.facts);
            self.lags.extend(
                log.find_lag(members_of(group).iter().copied(), is_early)
                    .map(|lag| (lag, Some(group.name))),
            );
        }
        !self.lags.is_empty()
    }

    /// Raises a warning if a voter still lags behind a leader after the time `waited`.
    pub(crate) fn warn(&mut self, now: Time, waited: Duration) {
        let warnings = self.lags.iter().filter_map(|(lag, group)| {
            let (leader, goal) = lag.leader?;
            let text = format!(
                "had committed only up to index {} after {} without faults or requests, but its leader \
                 {leader} up to {goal}{}",
                lag.commit,
                format_settle_time(waited),
                group.map(|name| format!(" in group {name}")).unwrap_or_default()
            );
            let warning = Warning::new(WarningKind::StuckFollower, lag.node, "", text);
            Some(warning.under(lag.protocol).at(now))
        });
        self.warning = warnings.min_by_key(|it| std::cmp::Reverse(it.weight));
    }

    /// Records the warning, and whether the facts could have shown a stuck follower.
    pub(crate) fn add_findings(self, remarks: &mut Remarks) {
        let is_checked = self.logs.iter().any(Log::shows_lag) && !self.has_hidden_voter;
        remarks.symptoms.checked_warnings.extend(is_checked.then_some(WarningKind::StuckFollower));
        remarks.warnings.extend(self.warning);
    }
}
