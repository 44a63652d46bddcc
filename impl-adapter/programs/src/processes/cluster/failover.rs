//! Plays the operator who replaces a leader that is down. The promotion runs in the background, so loads
//! and metrics see how long it takes.

use super::{Change, ClusterEvent, Hosts, ProcessCluster};
use crate::Task;
use crate::processes::command_result::is_cut_short;
use schism::NodeId;
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::PROBE_PAUSE;
use schism_recording::fault_timeline::recorder::ObservedCluster;
use schism_recording::trace::EventKind;
use schism_search::any_node::AnyNode;
use std::io::Result;
use std::time::Duration;
use tokio::time::Instant;

/// Time until `follow` is repeated for a node that is not ready. It doubles with each attempt.
const FOLLOW_PAUSE: Duration = Duration::from_millis(500);

/// The commands that a node has got from the operator in its present life.
#[derive(Default)]
pub(super) struct Following {
    /// Whether the node has passed `ready`, though it may lack the data of the leader.
    pub takes_commands: bool,
    /// The leader with which the node was started, or for which `follow` has succeeded.
    leader: Option<NodeId>,
    /// When `follow` is due again, and the pause before that.
    repetition: Option<(Instant, Duration)>,
}

impl Following {
    pub(super) fn new(leader: Option<NodeId>) -> Following {
        Following { leader, ..Following::default() }
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Begins to make the most advanced of the running nodes of a group its leader.
    pub(super) fn begin_failover(&mut self, group: usize) {
        let commands = |node| {
            let failover = self.spec_of(node).replication.failover.as_ref()?;
            let progress = failover.progress.as_ref().map(|progress| self.fill(progress, node));
            Some((
                node,
                self.hosts.shell(node),
                progress.unwrap_or_default(),
                self.fill(&failover.promote, node),
            ))
        };
        let serves =
            |node: &NodeId| self.state.is_running(*node) && self.state.node(*node).is_ready;
        let candidates: Vec<_> = self.nodes_of(group).filter(serves).filter_map(commands).collect();
        self.set_leader(group, None);
        if candidates.is_empty() {
            return;
        }
        let sender = self.sender.clone();
        self.groups[group].promotion = Some(Task::spawn(async move {
            let (mut best, mut most) = (0, 0);
            for (index, (_, shell, progress, _)) in candidates.iter().enumerate() {
                let progress = last_number(&shell.run(progress).await.unwrap_or_default());
                if progress > most {
                    (best, most) = (index, progress);
                }
            }
            let (node, shell, _, promote) = &candidates[best];
            let promoted = shell.run(promote).await.map(|_| *node);
            // Ignore errors: the receiver is only gone when the cluster ends.
            let _ = sender.send(ClusterEvent::Promoted(group, promoted));
        }));
    }

    /// Records the new leader.
    pub(super) fn end_failover(&mut self, group: usize, leader: Result<NodeId>) -> Result<()> {
        (self.groups[group].promotion, self.state.recorder.step_began) = (None, None);
        let leader = match leader {
            Ok(leader) if self.state.node(leader).is_up => leader,
            Err(error) if !is_cut_short(&error) => return Err(error),
            _ => {
                self.begin_failover(group);
                return Ok(());
            }
        };
        for node in Vec::from_iter(self.nodes_of(group)) {
            self.nodes[node.index()].following.repetition = None;
        }
        self.set_leader(group, Some(leader));
        self.update_nodes();
        Ok(())
    }

    /// Does what the operator has left to do. A node that was starting or frozen when the leader changed
    /// gets its command as soon as it can take one.
    pub(super) async fn operate(&mut self) -> Result<()> {
        self.advance_actions().await?;
        for group in 0..self.groups.len() {
            let has_failover = |node| {
                self.system.group_of(node) == group
                    && self.system.spec_of(node).replication.failover.is_some()
            };
            if self.state.ids().any(has_failover) && !self.is_busy() && !self.is_over() {
                self.operate_group(group).await?;
            }
        }
        Ok(())
    }

    pub(super) fn is_promoting(&self) -> bool {
        self.groups.iter().any(|group| group.promotion.is_some())
    }

    async fn operate_group(&mut self, group: usize) -> Result<()> {
        if self.groups[group].leader.borrow().is_none() {
            self.begin_failover(group);
            return Ok(());
        }
        for node in Vec::from_iter(self.nodes_of(group)) {
            let Following { takes_commands, repetition, .. } = self.nodes[node.index()].following;
            let is_due = match repetition {
                Some((due, _)) if !self.state.node(node).is_ready => Instant::now() >= due,
                _ => self.awaits_operator(node),
            };
            if is_due && takes_commands && self.state.is_running(node) && !self.leads(node) {
                self.run_follow(node).await?;
            }
        }
        Ok(())
    }

    /// Whether a node still has to be told which leader it is to follow.
    pub(super) fn awaits_operator(&self, node: NodeId) -> bool {
        let following = &self.nodes[node.index()].following;
        self.spec_of(node)
            .replication
            .failover
            .as_ref()
            .is_some_and(|failover| failover.follow.is_some())
            && self.state.node(node).is_up
            && !self.leads(node)
            && following.leader != self.chosen_leader(node)
    }

    /// A node that still loads its data may refuse the command, and some clients exit with 0 even then. So
    /// the command is repeated until the node is ready.
    async fn run_follow(&mut self, node: NodeId) -> Result<()> {
        let follow = self
            .spec_of(node)
            .replication
            .failover
            .as_ref()
            .and_then(|failover| failover.follow.as_ref());
        let Some(follow) = follow else { return Ok(()) };
        let words = self.fill(follow, node);
        self.hosts.publish(Change::Blocked);
        let result = self.hosts.shell(node).run(&words).await;
        let leader = self.chosen_leader(node);
        let following = &mut self.nodes[node.index()].following;
        let pause = following.repetition.map_or(FOLLOW_PAUSE, |(_, pause)| pause * 2);
        following.repetition = Some((Instant::now() + pause, pause));
        match result {
            Ok(_) => following.leader = leader,
            Err(error) if self.state.node(node).is_ready && !is_cut_short(&error) => {
                return Err(error);
            }
            Err(error) => self.state.record_event(Some(node), EventKind::Note(error.to_string())),
        }
        Ok(())
    }

    pub(super) async fn wait_for_failover(&mut self) -> Result<()> {
        while self.is_busy() {
            self.wait(Instant::now() + PROBE_PAUSE).await?;
        }
        Ok(())
    }
}

/// The last number in a text; 0 if there is none.
fn last_number(text: &str) -> u64 {
    let digits = text.split(|c: char| !c.is_ascii_digit()).rfind(|word| !word.is_empty());
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(0)
}
