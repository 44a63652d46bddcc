//! Describes a cluster of programs to the quiesce phase, and compares the digests of its nodes.

use super::{FIRST_OWN_KEY, Hosts, ProcessCluster};
use crate::processes::system::{Group, Promise};
use schism::history::{History, Outcome};
use schism::spec::access::{Hinted, RegisterAccess};
use schism::verdict::Violation;
use schism::{NodeId, Trace};
use schism_real_time::runner::backend::Backend;
use schism_real_time::runner::quiesce::run_for;
use schism_real_time::runner::state::NodeState;
use schism_recording::trace::DataDigest;
use schism_search::any_node::{AnyNode, AnyOp, AnySpec};
use schism_simulator::ending::{HealedCluster, Rules, retry_pause};
use schism_target_file::own_operations::Patterns;
use std::io::{Error, Result};
use std::time::Duration;
use tokio::time::Instant;

/// Time between two comparisons of the nodes' data.
const DIGEST_POLL: Duration = Duration::from_millis(100);
/// How long the data may change after all writes have ended, as a multiple of the time that a cluster has to
/// recover.
const CHANGES_MAX: u32 = 4;

/// The digests of a set of replicas that differ, or else those of the first set.
fn select_digests(sets: Vec<Vec<DataDigest>>) -> Vec<DataDigest> {
    let differs = |set: &Vec<DataDigest>| set.iter().any(|digest| digest.text != set[0].text);
    let index = sets.iter().position(differs).unwrap_or(0);
    sets.into_iter().nth(index).unwrap_or_default()
}

/// Whether a node has returned a value that was written only at other nodes.
fn shows_replication(history: &History<AnySpec>) -> bool {
    history.operations.iter().any(|read| {
        let Outcome::Ok(answer) = &read.outcome else { return false };
        let access = AnySpec::register_access(&read.op, Some(answer));
        let Some(RegisterAccess::Read(value @ Some(_))) = access else { return false };
        let write = Some(RegisterAccess::Write(value));
        let all = history.operations.iter();
        let mut writes =
            all.filter(|it| AnySpec::register_access(&it.op, None) == write).peekable();
        writes.peek().is_some() && writes.all(|it| it.node != read.node)
    })
}

impl<H: Hosts> HealedCluster<AnyNode> for ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    fn rules(&self) -> Rules {
        let rules = Rules {
            allows_stale_reads: (self.workload.allows_stale_reads)(&self.system)
                || self.asks_judge(),
            ..Rules::new(self.state.timing.settle, self.state.idle)
        };
        match H::IS_SIMULATED {
            true => rules.in_virtual_time(),
            false => rules,
        }
    }

    fn record_so_far(&self) -> &Trace<AnyNode> {
        &self.state.recorder.trace
    }

    fn is_pending(&self, operation: usize) -> bool {
        self.state.recorder.outcome(operation).is_none()
    }

    fn readers(&self) -> Vec<NodeId> {
        self.servers()
    }

    fn writer(&self, turn: usize) -> Option<NodeId> {
        self.choose_server(turn)
    }

    fn turns(&self) -> usize {
        self.nodes.len()
    }

    fn probe_write(&self, unique: u64) -> AnyOp {
        (self.workload.probe)(&self.system, unique)
    }

    fn write_again(&self, op: &AnyOp, unique: u64) -> Vec<AnyOp> {
        (self.workload.write_again)(&self.system, op, unique)
    }

    fn is_declined(&self, write: usize) -> bool {
        self.system.load.operations.as_ref().is_some_and(Patterns::needs_granted_probe)
            && matches!(self.state.recorder.outcome(write), Some(Outcome::Ok(it)) if it.to_string() == "false")
    }

    fn final_reads(&self) -> Option<Vec<AnyOp>> {
        Some(self.reads_of_writes())
    }

    fn required_answers(&self) -> Option<usize> {
        Some(self.required_servers())
    }

    /// `recovers` also suits independent stores, so it needs evidence that the nodes replicate.
    fn has_comparable_answers(&self) -> bool {
        self.workload.is_deterministic
            && (!matches!(self.system.claims.promise, Promise::Recovers)
                || shows_replication(&self.state.recorder.trace.history))
    }

    fn hold_same_data(&self, one: NodeId, other: NodeId) -> bool {
        self.replicas_of(one).any(|node| node == other)
            && self
                .system
                .groups
                .iter()
                .all(|it| self.system.is_in(it, one) == self.system.is_in(it, other))
    }

    fn breaks_promise(&self, read: usize) -> bool {
        matches!(self.system.claims.promise, Promise::Linearizable)
            && (self.workload.lacks_write)(&self.state.recorder.trace.history, read)
    }

    fn judge_responses(&self, history: &History<AnySpec>) -> Option<Violation> {
        let run = (self.record_so_far(), self.nodes.len() as u32);
        (self.workload.judge_responses)(&self.system, run, history)
    }

    fn is_rejected_by_judge(&self, operations: &[usize]) -> bool {
        let run = (self.record_so_far(), self.nodes.len() as u32);
        self.asks_judge() && self.hosts.is_rejected_by_judge(run, operations)
    }
}

impl<H: Hosts> ProcessCluster<H>
where
    Self: Backend<Node = AnyNode>,
{
    /// Whether the final reads go on until a judge accepts them.
    fn asks_judge(&self) -> bool {
        self.system.claims.judge.is_some()
    }

    /// Compares the digests and the member lists of the nodes, and reads what the writers have written.
    pub(super) async fn inspect_replicas(&mut self) -> Result<()> {
        self.await_restarts().await?;
        if self.is_over() {
            return Ok(());
        }
        if self.state.nodes.iter().all(NodeState::is_settled) {
            self.state.recorder.trace.data_digests = self.compare_data().await?;
            self.compare_members().await?;
        }
        self.read_back_writers().await
    }

    /// The nodes that take requests now.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        if self.system.clients.requests_go_to_leader {
            return self.server(0).into_iter().collect();
        }
        let servers = self.nodes_with_clients().into_iter();
        let stays = |node: &NodeId| !self.nodes[node.index()].member.is_leaving();
        servers.filter(|node| self.state.node(*node).is_up && stays(node)).collect()
    }

    /// Waits until all nodes report the same digest of their data, or different ones that no longer change.
    /// Returns the last ones.
    pub(super) async fn compare_data(&mut self) -> Result<Vec<DataDigest>> {
        let (mut last, mut changed) = (Vec::new(), Instant::now());
        let began = changed;
        loop {
            let sets = self.data_digests().await;
            let is_unchanged = sets.as_ref().is_ok_and(|sets| *sets == self.set_up.first_digests);
            sets.iter().for_each(|sets| self.count_digests(sets));
            let digests = sets.map(select_digests);
            let is_over = changed.elapsed() >= self.state.timing.settle;
            match digests {
                Err(error) if is_over => return Err(error),
                Ok(digests) if !digests.is_empty() && is_unchanged => {
                    if is_over {
                        return Err(Error::other(format!(
                            "the command `digest` prints `{}` before and after a write, so it checks nothing",
                            digests[0].text
                        )));
                    }
                }
                Ok(digests) if digests.iter().all(|digest| digest.text == digests[0].text) => {
                    return Ok(digests);
                }
                Ok(digests) if digests != last => (last, changed) = (digests, Instant::now()),
                Ok(digests) if is_over => return Ok(digests),
                Ok(_) | Err(_) => {}
            }
            if began.elapsed() >= self.state.timing.settle * CHANGES_MAX {
                let text = "the data of the nodes still changes, though nobody writes; `digest` must print \
                            the same text for the same data";
                return Err(Error::other(text));
            }
            let waited = changed.elapsed();
            let pause = retry_pause(waited, self.state.timing.settle.saturating_sub(waited));
            run_for(self, DIGEST_POLL.max(pause)).await?;
            if self.is_over() {
                return Ok(Vec::new());
            }
        }
    }

    /// Counts whether each set of replicas has digests to compare, and for each further one whether its digest is known
    /// to have changed. A constant one may be the hash of an error message, and the trial rejects that only if all
    /// sets have one.
    fn count_digests(&mut self, sets: &[Vec<DataDigest>]) {
        for set in sets {
            let name = self.system.name_of(set[0].node);
            let text = format!("the `digest` of {name}, since no other node is its replica");
            let account = &mut self.state.recorder.trace.remarks.account;
            account.count_detection(&format!("replicas of {name}"), set.len() > 1, &text);
        }
        for (index, set) in sets.iter().enumerate().skip(1) {
            let has_changed =
                self.set_up.first_digests.get(index).is_some_and(|first| first != set);
            let nodes =
                schism_history::internal::text::join_nodes(set.iter().map(|digest| digest.node));
            let text = format!("whether the `digest` of {nodes} changes with their data");
            let account = &mut self.state.recorder.trace.remarks.account;
            account.count_detection(&format!("digest of {nodes}"), has_changed, &text);
        }
    }

    /// Tries `list-members`, and lets the end of the run show whether a write changes the digests.
    pub(super) async fn try_digest(&mut self) -> Result<()> {
        self.try_members().await?;
        // Otherwise the write may go to nodes without a digest.
        let mut servers = self.system.roles.iter().filter(|role| role.spec.has_client());
        if !self.system.has_client()
            || servers.any(|role| role.spec.replication.queries.digest.is_none())
        {
            return Ok(());
        }
        // A digest may fail as long as there is no data.
        self.set_up.first_digests = self.data_digests().await.unwrap_or_default();
        // A new key also changes a digest that only counts.
        self.write_and_read(2 * FIRST_OWN_KEY).await
    }

    /// The digests of each set of replicas that has some. Those that serve clients come first.
    async fn data_digests(&self) -> Result<Vec<Vec<DataDigest>>> {
        let mut sets = self.replica_sets();
        sets.sort_by_key(|(_, replicas)| !self.spec_of(replicas[0]).has_client());
        let mut all = Vec::new();
        for (group, replicas) in sets {
            all.push(self.digests_of(&group, replicas).await?);
        }
        all.retain(|digests| !digests.is_empty());
        Ok(all)
    }

    /// Runs the command `digest` of a group for each of these nodes that has one.
    async fn digests_of(&self, group: &Group, nodes: Vec<NodeId>) -> Result<Vec<DataDigest>> {
        let mut digests = Vec::new();
        for node in nodes {
            let Some(command) = &group.queries(self.spec_of(node)).digest else { continue };
            let output = self.hosts.shell(node).run(&self.fill(command, node)).await?;
            let text = output.trim().replace('\n', ", ");
            if text.is_empty() {
                return Err(Error::other(format!(
                    "the command `digest` prints nothing for {node}"
                )));
            }
            let text = match &*group.name {
                "" => text,
                name => format!("{text} (group {name})"),
            };
            digests.push(DataDigest { node, text });
        }
        Ok(digests)
    }

    /// The reads that show what the writes of the run have left.
    pub(super) fn reads_of_writes(&self) -> Vec<AnyOp> {
        (self.workload.final_reads)(&self.system, &self.state.recorder.trace.history)
    }
}
