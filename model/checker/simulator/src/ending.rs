//! Decides what the checker sends, waits for and concludes after all faults have ended. Every runner drives this state
//! machine, so the verdict does not depend on how the nodes are connected.
//!
//! First the followers get time to reach their leader's commit index, because a new write could repair one that is stuck.
//! Then a probe write must succeed, and all keys are read until the replicas agree and the properties accept the answers.
//! After the idle time, each key is written again and read in the same way. The drain of the workload comes last. The
//! probe, each later write and each wait for the replicas may take the settle time.

mod acceptance;
pub(crate) mod commit_progress;
mod log_progress;
mod reads;

pub use acceptance::find_violation;

use commit_progress::CommitProgress;
use log_progress::LogProgress;
use reads::{FinalReads, ReadStatus};
use schism_base::invariant;
use schism_core::node::{Node, Op};
use schism_history::history::{History, Outcome};
use schism_history::id::NodeId;
use schism_history::internal::text::join_nodes;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_history::verdict::{Failure, Violation};
use schism_properties::judge::convergence::format_settle_time;
use schism_recording::trace::{End, Remarks, Trace};
use std::collections::{BTreeSet, VecDeque};
use std::hash::Hash;
use std::time::Duration;

/// First value of the checker's writes. Generated operations never write values from here on.
pub const FIRST_PROBE: u64 = 900_000;
/// The shortest time between two attempts of a request that must succeed.
pub const PROBE_PAUSE: Duration = Duration::from_millis(20);
/// The idle time of the cases that have one.
pub const IDLE_TIME: Duration = Duration::from_secs(60);
/// The time between two attempts of a write at [`Pace::Simulated`].
const SIMULATED_PAUSE: Duration = Duration::from_millis(50);
/// In virtual time, replicas that still lag after the settle time are watched for at least this long. Replicas that
/// agree on answers which lack a write get no more, because each run with a lost write pays for that wait.
const OVERTIME_MIN: Duration = Duration::from_secs(30);
/// After this number of events, a run neither idles nor goes into overtime, so that it stays below the simulator's limit.
const EVENTS_MAX: u64 = 2_000_000;
/// A drain ends after this number of different answers.
const DRAINS_MAX: usize = 100_000;

/// The time until a request is repeated that has failed for the time `waited`. It grows after a second, or such
/// requests would be most of the cost of a failing run in virtual time. It shrinks again when little time is `left`, so
/// that each node gets a late turn.
#[must_use]
pub fn retry_pause(waited: Duration, left: Duration) -> Duration {
    PROBE_PAUSE.max((waited.saturating_sub(Duration::from_secs(1)) / 4).min(left / 6))
}

/// How requests are timed. Saved failures depend on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pace {
    /// Requests cost nothing, so reads are concurrent. A write must be acknowledged before the deadline.
    Simulated,
    /// The client has one connection. Each node gets a write, however long the others have kept the client waiting.
    Sequential,
}

/// The settings of a quiesce phase.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// See [`Timing::settle`](schism_core::schedule::Timing::settle).
    pub settle: Duration,
    /// How long replicas are watched after the settle time, to tell slow ones from stuck ones.
    pub overtime: Duration,
    /// See [`Schedule::idle`](schism_core::schedule::Header::idle).
    pub idle: Duration,
    /// How requests are timed.
    pub pace: Pace,
    /// See [`Property::allows_stale_reads`](schism_properties::judge::Property::allows_stale_reads).
    pub allows_stale_reads: bool,
    /// Whether a read is sent again after the settle time if a replica that lags would give the same answer.
    pub repeats_recurring_reads: bool,
    /// Whether the `Applied` facts of the trace are complete, so that they show which nodes lag.
    pub follows_logs: bool,
    /// Whether the first request waits until the `Committed` facts show that no follower lags.
    pub awaits_commits: bool,
}

impl Rules {
    /// The rules for programs in real time.
    #[must_use]
    pub fn new(settle: Duration, idle: Option<Duration>) -> Rules {
        Rules {
            settle,
            overtime: settle,
            idle: idle.unwrap_or_default(),
            pace: Pace::Sequential,
            allows_stale_reads: false,
            repeats_recurring_reads: true,
            follows_logs: false,
            awaits_commits: false,
        }
    }

    /// The same rules in virtual time, where waiting is cheap.
    #[must_use]
    pub fn in_virtual_time(self) -> Rules {
        Rules { overtime: self.settle.max(OVERTIME_MIN), ..self }
    }
}

/// A cluster whose faults have ended. The defaults suit nodes that implement [`Node`] themselves.
pub trait HealedCluster<N: Node> {
    /// The settings of this run.
    fn rules(&self) -> Rules;

    /// The record so far.
    fn record_so_far(&self) -> &Trace<N>;

    /// Whether the client still waits for the operation with this index in the history.
    fn is_pending(&self, operation: usize) -> bool;

    /// The nodes that get reads now.
    fn readers(&self) -> Vec<NodeId>;

    /// The node that gets a write in this turn; `None` if no node takes requests now.
    fn writer(&self, turn: usize) -> Option<NodeId> {
        let nodes = self.readers();
        nodes.get(turn % nodes.len().max(1)).copied()
    }

    /// The number of turns after which each node has had one.
    fn turns(&self) -> usize {
        self.readers().len()
    }

    /// See [`Spec::probe`].
    fn probe_write(&self, unique: u64) -> Op<N> {
        N::Spec::probe(unique)
    }

    /// See [`Spec::write_again`].
    fn write_again(&self, op: &Op<N>, unique: u64) -> Vec<Op<N>> {
        N::Spec::write_again(op, unique)
    }

    /// Whether the answer to this acknowledged write says that it had no effect.
    fn is_declined(&self, _write: usize) -> bool {
        false
    }

    /// The reads that show what the run has left; `None` for the [`Spec::read_back`] of each write.
    fn final_reads(&self) -> Option<Vec<Op<N>>> {
        None
    }

    /// The number of nodes that must answer each read; `None` to infer that from the history.
    fn required_answers(&self) -> Option<usize> {
        None
    }

    /// Whether different answers of replicas show that their data differs. Nodes that never send a message do not
    /// replicate anything.
    fn has_comparable_answers(&self) -> bool {
        N::Spec::HAS_MODEL && !N::Spec::NONDETERMINISTIC && self.record_so_far().counts.sent > 0
    }

    /// Whether two nodes must hold the same data.
    fn hold_same_data(&self, one: NodeId, other: NodeId) -> bool {
        let groups = &self.record_so_far().remarks.groups.all;
        let mut members = groups.iter().map(log_progress::members_of);
        members.all(|members| members.contains(&one) == members.contains(&other))
    }

    /// The failure that the properties which allow stale reads would report if the run ended with this history; see
    /// [`find_violation`].
    fn judge_responses(&self, _history: &History<N::Spec>) -> Option<Violation> {
        None
    }

    /// Whether the `judge` of a target file would reject the run if it ended now, and had only the operations with these
    /// indices.
    fn is_rejected_by_judge(&self, _operations: &[usize]) -> bool {
        false
    }

    /// Whether this read has broken a promise for good, so that waiting for its node would only cost time.
    fn breaks_promise(&self, _read: usize) -> bool {
        false
    }

    /// Whether the conditions hold that the runner checks itself, such as equal views of the membership.
    fn is_stable(&self) -> bool {
        true
    }
}

/// The next task of the runner. After each but the last, it calls [`Ending::poll`] again.
pub enum Task<O> {
    /// Send this request as the client `probe`, and append it to the history.
    Send(NodeId, O),
    /// Handle events until this time.
    Pause(Time),
    /// Handle events until an operation ends or a node reports a fact, at most until this time.
    Wait(Option<Time>),
    /// The probe write with this index in the history has succeeded. The reads follow.
    Probed(usize),
    /// The final reads were answered, and nothing has been overwritten yet. The runner may inspect the data.
    Inspect,
    /// End the run, and call [`Ending::add_findings`].
    End(End),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// Waits for the followers, without any request.
    CatchUp,
    /// Reads what the probe would overwrite.
    ReadFirst,
    Probe,
    Read,
    Idle,
    Rewrite,
    Reread,
    Drain,
    Done,
}

impl Stage {
    const fn may_lead_to(self, next: Stage) -> bool {
        match self {
            Stage::CatchUp => matches!(next, Stage::ReadFirst | Stage::Probe),
            Stage::ReadFirst => matches!(next, Stage::Probe),
            Stage::Probe => matches!(next, Stage::Read | Stage::Done),
            Stage::Read => matches!(next, Stage::Idle | Stage::Drain | Stage::Done),
            Stage::Idle => matches!(next, Stage::Rewrite | Stage::Drain),
            Stage::Rewrite => matches!(next, Stage::Rewrite | Stage::Reread),
            Stage::Reread | Stage::Drain => matches!(next, Stage::Drain | Stage::Done),
            Stage::Done => false,
        }
    }
}

/// The state of a quiesce phase.
pub struct Ending<N: Node> {
    rules: Rules,
    stage: Stage,
    /// The start of the current settle time.
    began: Time,
    paused_until: Time,
    /// The write or the drain whose outcome has not been handled yet.
    pending: Option<usize>,
    /// Selects the node for the next write or drain.
    turn: usize,
    /// The number of writes so far.
    writes: u64,
    /// The number of failed attempts of the current write.
    failures: usize,
    /// The operations since `began`, except for reads.
    attempts: Vec<usize>,
    /// A write for each key that has yet to be written again.
    keys: VecDeque<Op<N>>,
    /// The length of the history when the current writes began.
    first_write: usize,
    reads: FinalReads<N>,
    logs: LogProgress,
    commits: CommitProgress,
    /// If replicas lagged or differed when the settle time was over: the nodes that lacked log entries, and the length
    /// of the history at that time.
    late: Option<(Vec<NodeId>, usize)>,
    behind_at: Option<Time>,
    /// A hash of each operation of the drain together with its answer.
    drained: BTreeSet<u64>,
    findings: Findings,
}

/// The results of a quiesce phase so far.
#[derive(Default)]
struct Findings {
    /// The node that acknowledged the probe write.
    probed_at: Option<NodeId>,
    lagging: Vec<NodeId>,
    unanswered_read: Option<usize>,
    violation: Option<Violation>,
    doubt: Option<String>,
    has_uncompared_answers: bool,
}

impl Findings {
    fn end(&self, settle: Duration) -> End {
        self.probed_at.map_or(End::Unsettled { waited: settle }, |node| End::Settled {
            node,
            lagging: self.lagging.clone(),
            disagreeing: Vec::new(),
            unanswered_read: self.unanswered_read,
        })
    }

    /// Whether nothing has failed that later requests could hide.
    const fn allow_more_requests(&self) -> bool {
        self.violation.is_none() && self.lagging.is_empty()
    }
}

type Cluster<'a, N> = &'a dyn HealedCluster<N>;

impl<N: Node> Ending<N> {
    /// A quiesce phase whose first write is due at `now`.
    pub fn new(cluster: Cluster<'_, N>, now: Time) -> Self {
        Ending {
            rules: cluster.rules(),
            stage: Stage::CatchUp,
            began: now,
            paused_until: now,
            pending: None,
            turn: 0,
            writes: 0,
            failures: 0,
            attempts: Vec::new(),
            keys: VecDeque::new(),
            first_write: cluster.record_so_far().history.operations.len(),
            reads: FinalReads::new(),
            logs: LogProgress::default(),
            commits: CommitProgress::default(),
            late: None,
            behind_at: None,
            drained: BTreeSet::new(),
            findings: Findings::default(),
        }
    }

    /// Returns the next task. It does no harm to call this before a pause or a wait is over.
    pub fn poll(&mut self, cluster: Cluster<'_, N>, now: Time) -> Task<Op<N>> {
        loop {
            let task = match self.stage {
                _ if now < self.paused_until => Some(Task::Pause(self.paused_until)),
                Stage::CatchUp => self.catch_up(cluster, now),
                Stage::Probe | Stage::Rewrite => self.write(cluster, now),
                Stage::ReadFirst | Stage::Read | Stage::Reread => self.read(cluster, now),
                Stage::Idle => self.idle(cluster, now),
                Stage::Drain => self.drain(cluster, now),
                Stage::Done => Some(Task::End(self.findings.end(self.rules.settle))),
            };
            if let Some(task) = task {
                invariant!(
                    !matches!(task, Task::Pause(until) | Task::Wait(Some(until)) if until <= now),
                    "the quiesce phase waits for a time that has passed"
                );
                return task;
            }
        }
    }

    /// Whether a new fact can change the next task.
    pub const fn awaits_facts(&self) -> bool {
        matches!(self.stage, Stage::Read | Stage::Reread) && self.reads.is_round_over()
    }

    /// While the checker waits for replicas, the latest time at which they are known to differ or to lag.
    pub(crate) const fn behind_at(&self) -> Option<Time> {
        self.behind_at
    }

    /// Whether a failure was found that [`End`] cannot express.
    pub const fn has_violation(&self) -> bool {
        self.findings.violation.is_some()
    }

    /// Records the results that [`End`] cannot express.
    pub fn add_findings(self, remarks: &mut Remarks) {
        invariant!(
            self.stage == Stage::Done,
            "the results of the quiesce phase are recorded before its end"
        );
        remarks.ending.unconverged = self.findings.violation;
        remarks.ending.repeated_reads = self.reads.into_repeated();
        remarks.ending.has_uncompared_answers = self.findings.has_uncompared_answers;
        remarks.doubts.extend(self.findings.doubt);
        self.commits.add_findings(remarks);
    }

    fn enter(&mut self, stage: Stage, now: Time) {
        let last = self.stage;
        invariant!(last.may_lead_to(stage), "the quiesce phase goes from {last:?} to {stage:?}");
        invariant!(self.late.is_none(), "the stage {last:?} ends while it waits for late replicas");
        invariant!(
            !matches!(stage, Stage::Idle | Stage::Drain) || self.findings.allow_more_requests(),
            "the stage {stage:?} follows a failure"
        );
        self.stage = stage;
        self.began = now;
        self.behind_at = None;
        self.failures = 0;
        self.attempts.clear();
    }

    fn deadline(&self) -> Time {
        self.began + self.rules.settle
    }

    /// Pauses for a share of the time that the stage has taken, so that a long wait needs few requests.
    fn back_off(&mut self, now: Time, limit: Time) {
        self.paused_until = limit.min(now + PROBE_PAUSE.max(now.since(self.began) / 3));
    }

    fn send(&mut self, cluster: Cluster<'_, N>, node: NodeId, op: Op<N>) -> Task<Op<N>> {
        invariant!(
            self.pending.is_none(),
            "the checker sends a write before it has handled the last one"
        );
        self.pending = Some(cluster.record_so_far().history.operations.len());
        self.attempts.extend(self.pending);
        Task::Send(node, op)
    }

    /// Waits until the followers have reached the commit index of their leader, at most for the settle time.
    fn catch_up(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        let trace = cluster.record_so_far();
        let is_early = now < CommitProgress::early_end(self.began, self.rules.settle);
        if self.rules.awaits_commits && self.commits.has_lag(trace, &cluster.readers(), is_early) {
            if now < self.deadline() && trace.counts.events < EVENTS_MAX {
                self.back_off(now, self.deadline());
                return None;
            }
            if now >= self.deadline() {
                self.commits.warn(now, self.rules.settle);
            }
        }
        match may_probe_overwrite(cluster) {
            true => self.begin_reads(cluster, Stage::ReadFirst, now),
            false => self.enter(Stage::Probe, now),
        }
        None
    }

    /// Sends the current write to one node after the other. Like the other stages, it returns `None` to be called again.
    fn write(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        let is_strict = self.rules.pace == Pace::Simulated;
        let is_overdue = now >= self.deadline();
        match self.pending {
            Some(write) if cluster.is_pending(write) => {
                if is_strict && is_overdue && self.stage == Stage::Probe {
                    return self.give_up_write(cluster, now);
                }
                return Some(Task::Wait((!is_overdue).then(|| self.deadline())));
            }
            Some(write) => {
                self.pending = None;
                if succeeded(cluster, write) && !cluster.is_declined(write) {
                    return self.complete_write(cluster, write, now);
                }
            }
            None if is_overdue && (is_strict || self.failures >= cluster.turns()) => {
                return self.give_up_write(cluster, now);
            }
            None => {
                let unique = FIRST_PROBE + self.writes;
                self.writes += 1;
                if let Some(node) = cluster.writer(self.turn) {
                    let again =
                        self.keys.front().and_then(|it| cluster.write_again(it, unique).pop());
                    let op = again.unwrap_or_else(|| cluster.probe_write(unique));
                    return Some(self.send(cluster, node, op));
                }
            }
        }
        self.turn += 1;
        self.failures += 1;
        self.paused_until = match self.rules.pace {
            Pace::Simulated => self.deadline().min(now + SIMULATED_PAUSE),
            Pace::Sequential => {
                now + retry_pause(now.since(self.began), self.deadline().max(now).since(now))
            }
        };
        None
    }

    fn complete_write(
        &mut self,
        cluster: Cluster<'_, N>,
        write: usize,
        now: Time,
    ) -> Option<Task<Op<N>>> {
        invariant!(
            succeeded(cluster, write),
            "a write of the checker counts although it has failed"
        );
        let trace = cluster.record_so_far();
        if self.rules.follows_logs {
            self.logs.expect(trace, write);
        }
        if self.stage == Stage::Probe {
            self.findings.probed_at = trace.history.operations[write].node;
            self.begin_reads(cluster, Stage::Read, now);
            return Some(Task::Probed(write));
        }
        self.keys.pop_front();
        match self.keys.is_empty() {
            true => self.begin_reads(cluster, Stage::Reread, now),
            false => self.enter(Stage::Rewrite, now),
        }
        None
    }

    fn give_up_write(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        let (trace, settle) = (cluster.record_so_far(), format_settle_time(self.rules.settle));
        if let Some(&declined) = self.attempts.iter().rfind(|it| succeeded(cluster, **it)) {
            self.findings.doubt = Some(format!(
                "after all faults had ended, `{}` got only the answer `false` for {settle}, so nothing shows that \
                 the system has recovered. If that answer is correct, set `probe` to a write that must succeed",
                trace.history.operations[declined].op
            ));
            self.keys.clear();
            return self.complete_write(cluster, declined, now);
        }
        if self.stage == Stage::Probe {
            self.enter(Stage::Done, now);
            return None;
        }
        let last = self.attempts.last().copied();
        let op = last
            .map_or("a write".to_owned(), |it| format!("`{}`", trace.history.operations[it].op));
        let text = format!(
            "no node acknowledged {op} or an earlier attempt in {settle}, though all faults had ended and another \
             write had succeeded since."
        );
        let rule = "after all faults have ended, each key takes writes again";
        let mut found = violation("a key takes no write", rule, text, now);
        found.headline = format!("{}: {}", found.headline, op.trim_matches('`'));
        found.operations.extend(last);
        let all = &trace.history.operations;
        let has_taken_write = (0..all.len()).any(|it| {
            !all[it].is_probe() && !N::Spec::is_read(&all[it].op) && succeeded(cluster, it)
        });
        if !has_taken_write && self.attempts.iter().all(|it| all[*it].outcome == Outcome::Unknown) {
            let error = trace.remarks.clients.errors.iter().rfind(|(it, _)| Some(*it) == last);
            let error = error.map_or("no answer", |(_, error)| &error.text);
            self.findings.doubt = Some(format!(
                "neither {op} nor any write of a client was acknowledged, so the clients may give up too early: {error}"
            ));
        } else {
            self.findings.violation = Some(found);
        }
        // Properties expect final reads after the writes that have succeeded.
        self.begin_reads(cluster, Stage::Reread, now);
        None
    }

    fn begin_reads(&mut self, cluster: Cluster<'_, N>, stage: Stage, now: Time) {
        let operations = &cluster.record_so_far().history.operations;
        let read_back = |range: std::ops::Range<usize>| {
            let writes = operations[range].iter().filter(|it| !N::Spec::is_read(&it.op));
            distinct(writes.filter_map(|it| N::Spec::read_back(&it.op)))
        };
        let recent = read_back(self.first_write..operations.len());
        let all = match cluster.final_reads() {
            _ if stage == Stage::Reread && !recent.is_empty() => recent,
            Some(reads) => reads,
            None if self.logs.shows_requests() => read_back(0..self.first_write),
            None => read_back(0..operations.len()),
        };
        self.reads.begin(all, operations.len());
        self.enter(stage, now);
    }

    /// Repeats the reads until the replicas agree on acceptable answers, and waits until they have applied the last write.
    fn read(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        if self.reads.is_new() {
            // The runner may have taken its time for the previous task.
            self.began = now;
        }
        if let Some(task) = self.reads.continue_round(cluster, now) {
            return Some(task);
        }
        let (trace, status) = (cluster.record_so_far(), self.reads.status());
        self.findings.lagging = self.logs.lagging(trace, &cluster.readers());
        // An answer may be as old as its request.
        let seen_at = if status == ReadStatus::Agreed { now } else { self.reads.round_began() };
        let is_overdue = seen_at >= self.deadline();
        // The probe may be needed for that, as when it makes a node join.
        let is_stable = self.stage == Stage::ReadFirst || cluster.is_stable();
        let is_behind = !self.findings.lagging.is_empty() || status > ReadStatus::Doubtful;
        self.behind_at = match status {
            ReadStatus::Different => Some(seen_at),
            // Each new fact leads here again, so the lag lasts until then.
            ReadStatus::Agreed if is_behind => Some(self.deadline()),
            _ => None,
        };
        if !is_behind && is_stable && (is_overdue || status == ReadStatus::Agreed) {
            self.note_slow_replicas(cluster, now);
            if self.rules.allows_stale_reads
                && self.rules.repeats_recurring_reads
                && !is_overdue
                && trace.counts.events < EVENTS_MAX
                && self.reads.repeat_recurring(cluster)
            {
                // By then, the replicas have had their time for all writes of the run.
                self.rules.repeats_recurring_reads = false;
                self.paused_until = self.deadline();
                return None;
            }
            return self.complete_reads(cluster, now);
        }
        // One poll that fails by chance shows neither a loss nor a lack of service.
        if let Some(since) =
            self.reads.unserved_since().filter(|it| seen_at < *it + self.rules.settle)
        {
            self.reads.repeat();
            self.paused_until = now + PROBE_PAUSE.max(now.since(since) / 3);
            return None;
        }
        let has_overtime = is_overdue
            && is_stable
            && status < ReadStatus::Unserved
            && trace.counts.events < EVENTS_MAX;
        let overtime =
            match self.findings.lagging.is_empty() && self.reads.are_agreed_but_rejected() {
                true => self.rules.overtime.min(OVERTIME_MIN),
                false => self.rules.overtime,
            };
        let limit = self.deadline() + if has_overtime { overtime } else { Duration::ZERO };
        if seen_at >= limit {
            return self.complete_reads(cluster, now);
        }
        if is_overdue && self.late.is_none() {
            self.late = Some((self.findings.lagging.clone(), trace.history.operations.len()));
        }
        if status == ReadStatus::Agreed {
            return Some(Task::Wait(Some(limit)));
        }
        self.reads.repeat();
        self.back_off(now, limit);
        None
    }

    fn note_slow_replicas(&mut self, cluster: Cluster<'_, N>, now: Time) {
        let Some((lagged, length)) = self.late.take() else { return };
        let nodes = distinct(lagged.into_iter().chain(self.reads.changed_since(cluster, length)));
        self.findings.doubt.get_or_insert(format!(
            "replication is slow: {} caught up, but only after the settle time of {}. If that is acceptable, raise \
             `settle` to at least {} s",
            if nodes.is_empty() { "the replicas".to_owned() } else { join_nodes(nodes) },
            format_settle_time(self.rules.settle),
            now.since(self.began).as_secs() + 1
        ));
    }

    fn complete_reads(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        invariant!(
            self.reads.is_round_over(),
            "the final reads are judged in the middle of a round"
        );
        let status = self.reads.status();
        self.late = None;
        if self.stage == Stage::ReadFirst {
            // A cluster that does not serve fails in the later stages.
            let found = self.reads.violation(cluster, self.began, now);
            self.findings.violation = found.filter(|_| status == ReadStatus::Different);
            self.enter(Stage::Probe, now);
            return None;
        }
        // A slow server may still be busy with the writes that the checker has given up.
        let is_excused = self.stage == Stage::Reread
            && self.findings.doubt.is_some()
            && status >= ReadStatus::Unserved;
        if self.findings.violation.is_none() && !is_excused {
            self.findings.violation = self.reads.violation(cluster, self.began, now);
            match self.reads.unanswered() {
                Some((_, Some(attempt))) => self.findings.unanswered_read = Some(attempt),
                Some((read, None)) => {
                    self.findings.doubt =
                        Some(format!("no node led, so the final {read} was not sent"));
                }
                None => {}
            }
        }
        self.findings.has_uncompared_answers |=
            !cluster.has_comparable_answers() && self.reads.differ(cluster);
        let is_served = status < ReadStatus::Unserved;
        let goes_on = is_served && self.findings.allow_more_requests() && cluster.is_stable();
        let is_first = self.stage == Stage::Read;
        let next = match goes_on {
            true if is_first && self.findings.doubt.is_none() => Stage::Idle,
            true => Stage::Drain,
            false => Stage::Done,
        };
        self.enter(next, now);
        (is_first && is_served).then_some(Task::Inspect)
    }

    /// Lets the idle time pass, and then chooses the keys to write again.
    fn idle(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        let (trace, end) = (cluster.record_so_far(), self.began + self.rules.idle);
        if now < end && trace.counts.events < EVENTS_MAX {
            return Some(Task::Pause(end.min(now + Duration::from_secs(1))));
        }
        let used = trace.history.operations[..self.first_write].iter();
        self.keys = distinct(used.flat_map(|it| cluster.write_again(&it.op, FIRST_PROBE))).into();
        self.first_write = trace.history.operations.len();
        if self.rules.allows_stale_reads {
            // If all replicas take writes, one that has restarted is the most likely to lose them.
            let restarted = trace.remarks.processes.life_changes.last().map(|change| change.node);
            let is_its = |turn: &usize| restarted.is_some() && cluster.writer(*turn) == restarted;
            self.turn = (0..cluster.turns()).find(is_its).unwrap_or(self.turn);
        }
        // Another probe shows that the idle cluster still serves, but a write that nothing reads could count as lost.
        let probes_again =
            !self.rules.idle.is_zero() && cluster.final_reads().is_none_or(|it| !it.is_empty());
        let writes = probes_again || !self.keys.is_empty();
        self.enter(if writes { Stage::Rewrite } else { Stage::Drain }, now);
        None
    }

    /// Sends the operations of [`Spec::next_drain`]. Each new answer renews the settle time.
    fn drain(&mut self, cluster: Cluster<'_, N>, now: Time) -> Option<Task<Op<N>>> {
        let history = &cluster.record_so_far().history;
        if self.pending.is_some_and(|it| cluster.is_pending(it)) {
            return Some(Task::Wait(None));
        }
        let Some(op) = N::Spec::next_drain(history).filter(|_| self.drained.len() < DRAINS_MAX)
        else {
            self.enter(Stage::Done, now);
            return None;
        };
        if let Some(index) = self.pending.take() {
            let last = &history.operations[index];
            if succeeded(cluster, index) && self.drained.insert(hash((&last.op, &last.outcome))) {
                self.enter(Stage::Drain, now);
                return None;
            }
            // The acknowledgement of a poll goes to the same node at once.
            if succeeded(cluster, index) && N::Spec::is_read(&last.op) && !N::Spec::is_read(&op) {
                return None;
            }
        } else if let Some(node) = cluster.writer(self.turn) {
            return Some(self.send(cluster, node, op));
        }
        if now >= self.deadline() {
            let is_served = self.attempts.iter().any(|it| succeeded(cluster, *it));
            self.findings.unanswered_read = self.attempts.last().copied().filter(|_| !is_served);
            self.enter(Stage::Done, now);
        } else {
            self.turn += 1;
            self.back_off(now, self.deadline());
        }
        None
    }
}

/// Whether the probe writes a new value to a key that the run has written, and so could hide a loss.
fn may_probe_overwrite<N: Node>(cluster: Cluster<'_, N>) -> bool {
    let probe = cluster.probe_write(FIRST_PROBE);
    let read = N::Spec::read_back(&probe);
    let mut used = cluster.record_so_far().history.operations.iter();
    // Without a read that names the key, only a judge can notice a loss.
    (read.is_some() || cluster.rules().allows_stale_reads)
        && probe != cluster.probe_write(FIRST_PROBE + 1)
        && used.any(|it| !N::Spec::is_read(&it.op) && N::Spec::read_back(&it.op) == read)
}

fn succeeded<N: Node>(cluster: Cluster<'_, N>, operation: usize) -> bool {
    matches!(cluster.record_so_far().history.operations[operation].outcome, Outcome::Ok(_))
}

fn hash(value: impl Hash) -> u64 {
    Seed(0).fork_by_hash(value).0
}

/// The values in their order, without repetitions.
fn distinct<T: Hash>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    values.filter(|value| seen.insert(hash(value))).collect()
}

pub(crate) fn violation(clause: &str, rule: &str, explanation: String, at: Time) -> Violation {
    Violation {
        failure: Failure { property: "converges".to_owned(), clause: clause.to_owned() },
        headline: clause.to_owned(),
        explanation,
        rule: rule.to_owned(),
        at,
        nodes: Vec::new(),
        operations: Vec::new(),
    }
}
