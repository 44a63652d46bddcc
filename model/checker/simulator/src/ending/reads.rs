//! Sends the final reads to all nodes in rounds, and compares the answers.

use super::acceptance::Acceptance;
use super::{Cluster, Pace, Task, distinct, hash, succeeded, violation};
use schism_base::invariant;
use schism_core::node::{Node, Op};
use schism_core::schedule::excerpt;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::text::join_nodes;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_properties::judge::convergence::{DIFFERENT_DATA, SAME_DATA_RULE, format_settle_time};
use std::collections::{BTreeMap, VecDeque};

/// The result of a read after a round, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadStatus {
    /// Another round cannot change the verdict.
    Agreed,
    /// The answers may still change, but a correct system can also keep them.
    Doubtful,
    /// A replica seems to lag, but only a property can judge that.
    Behind,
    Different,
    /// Too few nodes have answered.
    Unserved,
    Unanswered,
}

/// One read, with the indices of its attempts in the history.
struct FinalRead<N: Node> {
    op: Op<N>,
    /// The attempts of its last round, each with the node that was asked.
    round: Vec<(NodeId, usize)>,
    /// The last successful attempt at each node.
    answers: BTreeMap<NodeId, usize>,
    status: ReadStatus,
}

impl<N: Node> FinalRead<N> {
    fn fresh_answers(&self, cluster: Cluster<'_, N>) -> Vec<(NodeId, usize)> {
        self.round.iter().copied().filter(|(_, it)| succeeded(cluster, *it)).collect()
    }

    /// Two answers of replicas that differ.
    fn find_difference(
        &self,
        cluster: Cluster<'_, N>,
        answers: &[(NodeId, usize)],
    ) -> Option<[(NodeId, usize); 2]> {
        let operations = &cluster.record_so_far().history.operations;
        let differ = |[one, other]: &[(NodeId, usize); 2]| {
            matches!((&operations[one.1].outcome, &operations[other.1].outcome),
                (Outcome::Ok(first), Outcome::Ok(second)) if !N::Spec::answers_agree(&self.op, first, second))
                && cluster.hold_same_data(one.0, other.0)
        };
        let pairs = |second: usize| (0..second).map(move |first| [answers[first], answers[second]]);
        (0..answers.len()).flat_map(pairs).find(differ)
    }

    /// The nodes that have not answered, if too few have.
    ///
    /// Some nodes refuse clients by design, and a failover can change which ones. If the runner does not know their
    /// number, a node counts only if several others serve the read. It must also have served that read before, or have
    /// stopped responding altogether.
    fn silent_nodes(&self, cluster: Cluster<'_, N>) -> Vec<NodeId> {
        let asked = self.round.iter().map(|(node, _)| *node);
        let mut silent: Vec<NodeId> = asked.filter(|it| !self.answers.contains_key(it)).collect();
        if let Some(required) = cluster.required_answers() {
            return if self.answers.len() < required { silent } else { Vec::new() };
        }
        let operations = &cluster.record_so_far().history.operations;
        silent.retain(|node| {
            let serving =
                self.fresh_answers(cluster).into_iter().map(|(_, it)| operations[it].node);
            let own = || operations.iter().filter(|it| it.node == Some(*node));
            let has_served =
                || own().any(|it| it.op == self.op && matches!(it.outcome, Outcome::Ok(_)));
            let hangs = || {
                own().any(|it| !it.is_probe() && matches!(it.outcome, Outcome::Ok(_)))
                    && own().all(|it| !it.is_probe() || it.outcome == Outcome::Unknown)
            };
            distinct(serving).len() > 1 && (has_served() || hangs())
        });
        silent
    }

    /// See [`Spec::answer_recurs`].
    fn has_recurring_answer(&self, cluster: Cluster<'_, N>) -> bool {
        let operations = &cluster.record_so_far().history.operations;
        let part = N::Spec::part(&self.op);
        let writes = operations.iter().filter(|it| {
            N::Spec::part(&it.op) == part
                && !N::Spec::is_read(&it.op)
                && it.outcome != Outcome::Refused
        });
        let writes: Vec<&Op<N>> = writes.map(|it| &it.op).collect();
        let last = self.fresh_answers(cluster).pop().filter(|_| N::Spec::is_read(&self.op));
        last.is_some_and(|(_, attempt)| {
            matches!(&operations[attempt].outcome,
                Outcome::Ok(answer) if N::Spec::answer_recurs(&self.op, answer, &writes))
        })
    }

    fn evaluate(&self, cluster: Cluster<'_, N>) -> ReadStatus {
        let fresh = self.fresh_answers(cluster);
        if self.answers.is_empty() || fresh.is_empty() && N::Spec::is_read(&self.op) {
            return ReadStatus::Unanswered;
        }
        if !self.silent_nodes(cluster).is_empty() {
            return ReadStatus::Unserved;
        }
        let (is_exact, may_lag) =
            (cluster.has_comparable_answers(), cluster.rules().allows_stale_reads);
        if !N::Spec::is_read(&self.op) || !(is_exact || may_lag) {
            return ReadStatus::Agreed;
        }
        if let Some(pair) = self.find_difference(cluster, &fresh) {
            if pair.iter().any(|(_, answer)| cluster.breaks_promise(*answer)) {
                return ReadStatus::Agreed;
            }
            return if is_exact { ReadStatus::Different } else { ReadStatus::Behind };
        }
        // A node that has stopped answering may have differed only because it was asked earlier.
        let asked =
            self.round.iter().filter_map(|(node, _)| Some((*node, *self.answers.get(node)?)));
        let all: Vec<_> = asked.collect();
        if all.len() > fresh.len() && self.find_difference(cluster, &all).is_some() {
            return ReadStatus::Doubtful;
        }
        ReadStatus::Agreed
    }
}

/// The reads that follow one series of writes.
pub(super) struct FinalReads<N: Node> {
    all: Vec<FinalRead<N>>,
    /// The start of the current round; `None` between two rounds.
    round_began: Option<Time>,
    rounds: u32,
    is_round_over: bool,
    /// The requests of this round that have yet to be sent, each with its position in `all`.
    unsent: VecDeque<(usize, NodeId)>,
    pending: VecDeque<usize>,
    /// The reads for which an earlier wait was in vain.
    hopeless: Vec<Op<N>>,
    acceptance: Acceptance,
    /// Whether enough nodes have answered in some round.
    was_served: bool,
    /// The start of the first round without enough answers since the last one that had them.
    unserved_since: Option<Time>,
}

impl<N: Node> FinalReads<N> {
    pub(super) const fn new() -> Self {
        FinalReads {
            all: Vec::new(),
            round_began: None,
            rounds: 0,
            is_round_over: false,
            unsent: VecDeque::new(),
            pending: VecDeque::new(),
            hopeless: Vec::new(),
            acceptance: Acceptance::new(),
            was_served: false,
            unserved_since: None,
        }
    }

    /// Replaces the reads. Their attempts follow the first `length` operations of the history.
    pub(super) fn begin(&mut self, reads: Vec<Op<N>>, length: usize) {
        invariant!(
            self.unsent.is_empty() && self.pending.is_empty(),
            "the final reads are replaced while some are open"
        );
        let behind = self.all.drain(..).filter(|read| read.status == ReadStatus::Behind);
        let hopeless = behind.map(|read| read.op).collect();
        let read = |op| FinalRead {
            op,
            round: Vec::new(),
            answers: BTreeMap::new(),
            status: ReadStatus::Unanswered,
        };
        let acceptance =
            std::mem::replace(&mut self.acceptance, Acceptance::new()).next_series(length);
        *self = FinalReads {
            all: reads.into_iter().map(read).collect(),
            hopeless,
            acceptance,
            ..Self::new()
        };
    }

    /// The attempts of all series that a later round has replaced.
    pub(super) fn into_repeated(self) -> Vec<usize> {
        self.acceptance.into_repeated()
    }

    pub(super) const fn is_new(&self) -> bool {
        self.rounds == 0
    }

    pub(super) const fn is_round_over(&self) -> bool {
        self.is_round_over
    }

    pub(super) fn round_began(&self) -> Time {
        self.round_began.unwrap_or_default()
    }

    /// Lets the next call of [`FinalReads::continue_round`] begin a round.
    pub(super) fn repeat(&mut self) {
        invariant!(self.is_round_over, "a round of final reads begins before the last one is over");
        self.round_began = None;
        self.is_round_over = false;
    }

    /// Starts over with the reads whose answers may be older than the last writes. Returns whether there are any.
    pub(super) fn repeat_recurring(&mut self, cluster: Cluster<'_, N>) -> bool {
        let mut has_any = false;
        for read in self.all.iter_mut().filter(|read| read.has_recurring_answer(cluster)) {
            (read.status, has_any) = (ReadStatus::Unanswered, true);
        }
        if has_any {
            self.rounds = 0;
            self.repeat();
        }
        has_any
    }

    fn begin_round(&mut self, cluster: Cluster<'_, N>, now: Time) {
        self.round_began = Some(now);
        self.rounds += 1;
        let nodes = cluster.readers();
        // Any of the answers on which the nodes agree may be the old one.
        let repeats_all = self.status() == ReadStatus::Behind
            || (self.acceptance.is_rejected() && self.unserved_since.is_none());
        for (position, read) in self.all.iter_mut().enumerate() {
            if read.status != ReadStatus::Agreed || repeats_all {
                read.status = ReadStatus::Unanswered;
                let replaced = read.round.drain(..).map(|(_, attempt)| attempt);
                self.acceptance.note_repeated(replaced.filter(|_| N::Spec::is_read(&read.op)));
                let first = if cluster.rules().pace == Pace::Simulated { position } else { 0 };
                let turns = first..first + nodes.len();
                self.unsent.extend(turns.map(|turn| (position, nodes[turn % nodes.len()])));
            }
        }
    }

    /// The next task of the round; `None` if all of its reads have ended.
    pub(super) fn continue_round(
        &mut self,
        cluster: Cluster<'_, N>,
        now: Time,
    ) -> Option<Task<Op<N>>> {
        if self.is_round_over {
            return None;
        }
        if self.round_began.is_none() {
            self.begin_round(cluster, now);
        }
        while self.pending.front().is_some_and(|it| !cluster.is_pending(*it)) {
            self.pending.pop_front();
        }
        if (self.pending.is_empty() || cluster.rules().pace == Pace::Simulated)
            && let Some((position, node)) = self.unsent.pop_front()
        {
            let index = cluster.record_so_far().history.operations.len();
            self.pending.push_back(index);
            self.all[position].round.push((node, index));
            return Some(Task::Send(node, self.all[position].op.clone()));
        }
        if !self.pending.is_empty() {
            return Some(Task::Wait(None));
        }
        for read in self.all.iter_mut().filter(|read| read.status != ReadStatus::Agreed) {
            read.answers.extend(read.fresh_answers(cluster));
            read.status = match read.evaluate(cluster) {
                ReadStatus::Behind if self.hopeless.contains(&read.op) => ReadStatus::Agreed,
                status => status,
            };
        }
        self.is_round_over = true;
        if !self.all.is_empty() && cluster.rules().allows_stale_reads {
            self.acceptance.judge(cluster, self.hash_answers(cluster));
            let is_served = self.status() < ReadStatus::Unserved;
            self.was_served |= is_served;
            self.unserved_since =
                self.unserved_since.or(self.round_began).filter(|_| self.was_served && !is_served);
        }
        None
    }

    /// Identifies the results of the last round. Each attempt of a read that also changes the data counts as new.
    fn hash_answers(&self, cluster: Cluster<'_, N>) -> u64 {
        let operations = &cluster.record_so_far().history.operations;
        let attempts = self.all.iter().flat_map(|read| &read.round);
        attempts.fold(0, |sum, &(_, index)| {
            let attempt = &operations[index];
            let change = (!N::Spec::is_read(&attempt.op)).then_some(index);
            hash((sum, attempt.node, &attempt.outcome, change))
        })
    }

    /// The time since which repeated reads have lacked answers that they once got.
    pub(super) const fn unserved_since(&self) -> Option<Time> {
        self.unserved_since
    }

    /// Whether the replicas agree on all reads, but the properties reject the answers.
    pub(super) fn are_agreed_but_rejected(&self) -> bool {
        self.acceptance.is_rejected() && self.all.iter().all(|it| it.status == ReadStatus::Agreed)
    }

    fn worst(&self) -> Option<&FinalRead<N>> {
        self.all.iter().rev().max_by_key(|read| read.status)
    }

    pub(super) fn status(&self) -> ReadStatus {
        let least =
            if self.acceptance.is_rejected() { ReadStatus::Behind } else { ReadStatus::Agreed };
        self.worst().map_or(least, |read| read.status.max(least))
    }

    /// Whether replicas gave different answers in the last round of any read.
    pub(super) fn differ(&self, cluster: Cluster<'_, N>) -> bool {
        let mut reads = self.all.iter().filter(|read| N::Spec::is_read(&read.op));
        reads.any(|read| read.find_difference(cluster, &read.fresh_answers(cluster)).is_some())
    }

    /// A read that no node has answered, and its last attempt.
    pub(super) fn unanswered(&self) -> Option<(&Op<N>, Option<usize>)> {
        let read = self.worst().filter(|read| read.status == ReadStatus::Unanswered)?;
        Some((&read.op, read.round.last().map(|(_, attempt)| *attempt)))
    }

    /// The nodes whose last answer to a read differs from their last one among the first `length` operations.
    pub(super) fn changed_since(&self, cluster: Cluster<'_, N>, length: usize) -> Vec<NodeId> {
        let operations = &cluster.record_so_far().history.operations;
        let has_changed = |(_, answer): &(NodeId, usize)| {
            let last = &operations[*answer];
            let mut earlier =
                operations[..length].iter().filter(|it| matches!(it.outcome, Outcome::Ok(_)));
            let before =
                earlier.rfind(|it| it.is_probe() && it.node == last.node && it.op == last.op);
            before.is_some_and(|before| before.outcome != last.outcome)
        };
        let answers = self.all.iter().flat_map(|read| read.fresh_answers(cluster));
        let mut nodes: Vec<NodeId> = answers.filter(has_changed).map(|(node, _)| node).collect();
        nodes.sort_unstable();
        nodes
    }

    /// The failure that the last round shows, if the reads have been repeated since `began`.
    pub(super) fn violation(
        &self,
        cluster: Cluster<'_, N>,
        began: Time,
        now: Time,
    ) -> Option<Violation> {
        let (read, trace) = (self.worst()?, cluster.record_so_far());
        let waited = format_settle_time(self.round_began().since(began));
        if read.status == ReadStatus::Unserved {
            return Some(lack_of_service(cluster, read, now));
        }
        let pair = read.find_difference(cluster, &read.fresh_answers(cluster));
        let pair = pair.filter(|_| read.status == ReadStatus::Different)?;
        let [one, other] =
            pair.map(|(node, index)| match &trace.history.operations[index].outcome {
                Outcome::Ok(answer) => format!("{} at {node}", excerpt(&answer.to_string())),
                _ => unreachable!("only answers can differ"),
            });
        let text = format!(
            "`{}` still returned {one} and {other} after {waited} without faults or writes, though all nodes were up \
             and connected.",
            read.op
        );
        let (nodes, operations) = pair.into_iter().unzip();
        Some(Violation {
            nodes,
            operations,
            ..violation(DIFFERENT_DATA, SAME_DATA_RULE, text, now)
        })
    }
}

fn lack_of_service<N: Node>(cluster: Cluster<'_, N>, read: &FinalRead<N>, now: Time) -> Violation {
    let nodes = read.silent_nodes(cluster);
    let expected = match cluster.required_answers() {
        Some(count) => format!("Without faults, {count} nodes serve clients"),
        None => {
            format!("{} served clients earlier in the run", join_nodes(nodes.iter().copied()))
        }
    };
    let mut text = format!(
        "{expected}. But {} did not answer `{}` within {:?} after all faults had ended, though {} did.",
        join_nodes(nodes.iter().copied()),
        read.op,
        cluster.rules().settle,
        join_nodes(read.answers.keys().copied()),
    );
    let mut operations = Vec::new();
    for (node, attempt) in read.round.iter().filter(|(node, _)| nodes.contains(node)) {
        let error =
            cluster.record_so_far().remarks.clients.errors.iter().rfind(|(it, _)| it == attempt);
        text.extend(error.map(|(_, error)| format!(" The last error at {node}: {error}.")));
        operations.push(*attempt);
    }
    let rule = "after all faults have ended, as many nodes serve clients as without faults";
    Violation { nodes, operations, ..violation("a node does not serve again", rule, text, now) }
}
