//! Makes real nodes take the same steps as paths through the Raft model, so that a test covers
//! every kind of step that the model has. Each path becomes a schedule that is judged, shrunk and
//! saved like any other. The result also says how much of the planned paths the nodes really took.
//!
//! A path cannot be translated into a schedule in advance, because what a run does next depends on
//! its state. So the path is followed: before each step of the model the state of the real nodes is
//! inspected, and manual steps make them take the same step. If they cannot, the path ends there,
//! with the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::raft::coverage::{Coverage, CoveringPaths, PathStep, RaftCoverage};
use crate::raft::refines::Raft as RefinesRaft;
use crate::raft::{Action as Step, Body, Bounds, Message, Raft, State};
use schism::check::Check;
use schism::internal::{Finding, HuntResult, Settings, Stopwatch};
use schism::internal::{ScheduleSource, Subject, WorkerResults, not_reproduced};
use schism_core::campaign;
use schism_core::campaign::Effort;
use schism_core::fault::{Endpoint, Fault, FaultKind, ManualStep};
use schism_core::node::Node;
use schism_core::schedule::{Action, Schedule, Step as Line, When};
use schism_history::error::Error;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_history::verdict::Violation;
use schism_properties::judge::refines::Refines;
use schism_reference::fact::{Fact, FactRecord, ProtocolMessage};
use schism_search::counterexample::{Cost, PathStats, PathStop, Tally};
use schism_simulator::{Op, PausedRun, PendingMessage, Recording};

/// Replaces the generated schedules of a check by paths that cover the edges of Raft's model within
/// `bounds`.
///
/// The real nodes follow each path as far as they can, and each run is also compared with the
/// model; see [`Tally::paths`](schism_search::counterexample::Tally::paths). The nodes must report each
/// message that they send and handle.
pub fn follow_paths<N: Node>(mut check: Check<N>, bounds: Bounds) -> Check<N> {
    check = check.nodes(u32::from(bounds.nodes));
    let subject = &mut check.subject;
    let refines = Refines::new(RefinesRaft);
    let name = schism_properties::judge::Property::<N>::name(&refines).to_owned();
    if !subject.property_names().contains(&name) {
        subject.add_for_clients(Arc::new(refines));
    }
    subject.recorded.coverage = Some(Arc::new(RaftCoverage));
    subject.source = Some(Arc::new(RaftPaths(bounds)));
    check
}

/// Whether the nodes report Raft's steps in a run without faults. Only then can runs be compared
/// with Raft's model.
#[must_use]
pub fn reports_raft<N: Node>(check: &Check<N>) -> bool {
    let shape = &check.subject.shape;
    let schedule = Schedule { timing: shape.timing, ..Schedule::new(shape.nodes) };
    let recording = Recording { detailed_facts: true, ..Recording::default() };
    let facts = check.subject.run(&schedule, recording).facts;
    facts.iter().any(|record| {
        matches!(record.fact, Fact::BecameCandidate { .. } | Fact::LeaderAppended { .. })
    })
}

/// Paths through Raft's model within these bounds.
struct RaftPaths(Bounds);

impl<N: Node> ScheduleSource<N> for RaftPaths {
    fn hunt(
        &self,
        subject: &Subject<N>,
        settings: &Settings,
        progress: &mut dyn FnMut(u64),
        seen: &mut dyn FnMut(&Schedule<Op<N>>, &Violation),
    ) -> Result<HuntResult<Op<N>>, Error> {
        let clock = Stopwatch::start();
        let raft = Arc::new(Raft::with_bounds(self.0));
        let plan = Arc::new(CoveringPaths::compute(&raft));
        let (subject_of_case, work, model) = (subject.clone(), plan.clone(), raft.clone());
        let case = move |results: &mut PathWorkerResults, number: u64| {
            follow_path(&subject_of_case, &model, &work, number, results)
        };
        let effort = Effort { cases: plan.paths.len() as u64, ..settings.effort };
        let (workers, first) =
            campaign::run(&effort, &settings.stop, PathWorkerResults::default, case, progress)?;
        let mut tally = Tally::default();
        let mut all = PathWorkerResults::default();
        for results in workers {
            tally.add(&results.worker.tally);
            all.add(results);
        }
        tally.elapsed = clock.elapsed();
        tally.stopped = settings.stop.is_requested();
        let seed = Seed(0);
        let Some(number) = first else {
            tally.paths = Some(Box::new(all.path_stats(&plan, &tally)));
            return Ok(HuntResult { seed, tally, finding: Finding::Nothing });
        };
        tally.cases = number + 1;
        tally.coverage = None;
        let schedule =
            PathFollower::new(subject, &raft).follow(&plan.paths[number as usize]).schedule;
        if all.stopped == Some((number, true)) {
            let difference = subject.first_difference(&schedule);
            let finding = Finding::Nondeterminism { schedule: Box::new(schedule), difference };
            return Ok(HuntResult { seed, tally, finding });
        }
        let cost = Cost { cases: effort.cases, hunt_time: tally.elapsed, ..Cost::default() };
        let mut found = subject
            .counterexample(schedule, &cost, settings, seen)
            .ok_or_else(|| not_reproduced("path", number))?;
        found.cost.case = number + 1;
        Ok(HuntResult { seed, tally, finding: Finding::Failure(Box::new(found)) })
    }
}

/// The results of one worker thread. `stopped` is the number of the path that stopped the hunt, and
/// whether the reason was nondeterminism. `reasons` has an entry for each reason why paths were not
/// followed to their end: the number of these paths, the first path and its step (both from 1), and
/// the text of that step.
#[derive(Default)]
struct PathWorkerResults {
    worker: WorkerResults,
    stopped: Option<(u64, bool)>,
    paths: PathStats,
    reasons: BTreeMap<&'static str, (usize, (usize, usize), String)>,
}

/// Follows one path. Returns whether it stops the hunt.
fn follow_path<N: Node>(
    subject: &Subject<N>,
    raft: &Raft,
    plan: &CoveringPaths,
    number: u64,
    results: &mut PathWorkerResults,
) -> bool {
    let path = &plan.paths[number as usize];
    let run = PathFollower::new(subject, raft).follow(path);
    let paths = &mut results.paths;
    paths.steps += path.len();
    paths.steps_taken += run.taken;
    match run.stop_reason {
        None => {
            paths.followed += 1;
            paths.followed_exactly += usize::from(run.is_exact);
        }
        Some(why) => {
            let first = (number as usize + 1, run.taken + 1);
            let reason = results
                .reasons
                .entry(why)
                .or_insert_with(|| (0, first, path[run.taken].action.to_string()));
            reason.0 += 1;
        }
    }
    let stop = subject.run_case(&run.schedule, number, &mut results.worker);
    if let Some(broken) = stop {
        results.stopped.get_or_insert((number, broken));
    }
    stop.is_some()
}

impl PathWorkerResults {
    fn add(&mut self, other: PathWorkerResults) {
        let PathStats { followed, followed_exactly: exactly, steps, steps_taken, .. } = other.paths;
        self.paths.followed += followed;
        self.paths.followed_exactly += exactly;
        self.paths.steps += steps;
        self.paths.steps_taken += steps_taken;
        for (reason, (n, first, step)) in other.reasons {
            let known = self.reasons.entry(reason).or_insert_with(|| (0, first, step.clone()));
            known.0 += n;
            if first < known.1 {
                (known.1, known.2) = (first, step);
            }
        }
        // If several paths stopped the hunt, report the one with the lowest number.
        self.stopped = [self.stopped, other.stopped].into_iter().flatten().min();
    }

    fn path_stats(self, plan: &CoveringPaths, tally: &Tally) -> PathStats {
        let taken = tally
            .coverage
            .as_ref()
            .map_or(0, |taken| taken.intersection(&plan.edges.numbers()).count());
        let mut stopped: Vec<PathStop> = self
            .reasons
            .into_iter()
            .map(|(reason, (paths, first, step))| PathStop { reason, paths, first, step })
            .collect();
        stopped.sort_by_key(|stopped| (std::cmp::Reverse(stopped.paths), stopped.first));
        PathStats {
            planned: plan.paths.len(),
            edges: plan.edges.edges().count(),
            edges_taken: taken,
            stops: stopped,
            ..self.paths
        }
    }
}

/// The result of following a path.
struct PathRun<O> {
    /// The schedule that was run.
    schedule: Schedule<O>,
    /// Number of the model's steps that the nodes took.
    taken: usize,
    /// Whether the nodes followed the whole path and took exactly the planned edges.
    is_exact: bool,
    /// Why the nodes did not follow further; `None` if they followed the whole path.
    stop_reason: Option<&'static str>,
}

/// Makes the nodes follow a path, step by step.
struct PathFollower<'a, N: Node> {
    subject: &'a Subject<N>,
    raft: &'a Raft,
    schedule: Schedule<Op<N>>,
    state: PausedRun<N>,
    /// Number of facts that were reported before the current attempt.
    facts_before: usize,
    requests: u32,
    /// Names of the timers that run from the start. Any other timer belongs to work that a node has
    /// deferred.
    initial_timers: BTreeSet<String>,
}

/// `Ok` if a step was taken, otherwise the reason why not.
type StepResult = Result<(), &'static str>;

/// How often a timer is fired until its node sends something.
const TIMER_FIRES_MAX: usize = 3;
/// Maximum number of deferred syncs and timers to complete after a manual step.
const DEFERRED_MAX: usize = 12;
/// Number of heartbeats to wait for until a leader sends the expected message.
const HEARTBEATS_MAX: usize = 2;

impl<'a, N: Node> PathFollower<'a, N> {
    fn new(subject: &'a Subject<N>, raft: &'a Raft) -> PathFollower<'a, N> {
        let shape = &subject.shape;
        let begin = Line { when: When::At(Time::ZERO), action: manual_action(ManualStep::Begin) };
        let schedule = Schedule {
            timing: shape.timing,
            claim: shape.claim.clone(),
            steps: vec![begin],
            ..Schedule::new(raft.bounds.nodes.into())
        };
        let paused_run = subject.run_steps_with_pending(&schedule);
        let initial_timers = paused_run.timers.iter().map(|(_, _, name)| name.clone()).collect();
        PathFollower {
            subject,
            raft,
            schedule,
            state: paused_run,
            facts_before: 0,
            requests: 0,
            initial_timers,
        }
    }

    /// Follows a path until the nodes cannot take its next step.
    fn follow(mut self, path: &[PathStep]) -> PathRun<Op<N>> {
        let mut state = self.raft.first_state();
        let mut taken = 0;
        let mut stop_reason = None;
        for (place, step) in path.iter().enumerate() {
            let next = self.raft.step(&state, step.action).0;
            let again = path[place + 1..].iter().any(|later| later.action == step.action);
            if let Err(reason) = self.take_step(step.action, &next, again) {
                stop_reason = Some(reason);
                break;
            }
            taken += 1;
            state = next;
        }
        let mut covered = Coverage::default();
        covered.add_run(self.schedule.nodes, &self.state.trace.facts);
        let is_exact = stop_reason.is_none()
            && path.iter().filter_map(|step| step.edge).all(|e| covered.contains(&e));
        PathRun { schedule: self.schedule, taken, is_exact, stop_reason }
    }

    fn take_step(&mut self, step: Step, after: &State, again: bool) -> StepResult {
        match step {
            Step::Timeout(node) => self.start_election(node_id(node), after),
            Step::Request(node) => self.append_entry(node_id(node), after, node),
            Step::Deliver(message) => self.deliver_model_message(&message, again),
            Step::Restart(node) => self.restart(node_id(node)),
            // Real nodes send these messages by themselves, and a lost message just never arrives.
            Step::RequestVote(..) | Step::Replicate(..) | Step::Lose(_) => Ok(()),
            _ => Err("snapshots and changes of voters are not supported"),
        }
    }

    /// Fires a node's timer so that it becomes a candidate. If it first asks whether it could win
    /// (pre-vote), delivers one answer to it.
    fn start_election(&mut self, node: NodeId, after: &State) -> StepResult {
        let term = u64::from(after.servers[node.index()].term);
        let is_candidate = |record: &FactRecord| {
            record.node == node && record.fact == Fact::BecameCandidate { term }
        };
        let others: Vec<NodeId> = self.other_nodes(node);
        if self.attempt(|this| this.fire_timer(node) && this.has_reported(is_candidate)) {
            return Ok(());
        }
        for fire_other_first in [false, true] {
            for other in &others {
                let win_pre_vote = |this: &mut Self| {
                    let campaigns =
                        |record: &FactRecord| matches!(record.fact, Fact::BecameCandidate { .. });
                    // A node that has just heard from a leader ignores the question until its own
                    // timer has fired.
                    (!fire_other_first || this.fire_timer(*other) && !this.has_reported(campaigns))
                        && this.fire_timer(node)
                        && this.deliver_newest(node, *other)
                        && this.deliver_newest(*other, node)
                        && this.has_reported(is_candidate)
                };
                if self.attempt(win_pre_vote) {
                    return Ok(());
                }
            }
        }
        Err("a node does not become a candidate when its timer fires")
    }

    /// Makes a leader append an entry, unless it has already done so by itself.
    fn append_entry(&mut self, node: NodeId, after: &State, place: u8) -> StepResult {
        let server = &after.servers[usize::from(place)];
        let wanted = u64::from(server.snapshot.index) + server.log.len() as u64;
        if self.last_appended(node, server.term.into()) >= wanted {
            return Ok(());
        }
        self.requests += 1;
        let client = ClientId((self.requests - 1) % 3);
        let op = (self.subject.operations.probe)(self.requests.into());
        let asked = self.attempt(|this| {
            this.add_step(Action::Request { client, to: node.into(), op: op.clone() })
                && this.add_manual_step(ManualStep::Deliver {
                    nth: 1,
                    from: Endpoint::Client(client),
                    to: Endpoint::Node(node.into()),
                })
                && this.has_reported(|record| {
                    record.node == node && matches!(record.fact, Fact::LeaderAppended { .. })
                })
        });
        if asked { Ok(()) } else { Err("a leader does not append a client's request") }
    }

    /// The index of the last entry that a node appended as the leader of a term; 0 if there is
    /// none.
    fn last_appended(&self, node: NodeId, term: u64) -> u64 {
        let last = self.state.trace.facts.iter().rev().find_map(|record| match record.fact {
            Fact::LeaderAppended { index, entry } if record.node == node && entry.term == term => {
                Some(index)
            }
            _ => None,
        });
        last.unwrap_or(0)
    }

    fn deliver_model_message(&mut self, message: &Message, again: bool) -> StepResult {
        let (from, to) = (node_id(message.from), node_id(message.to));
        let is_handled = |record: &FactRecord| {
            record.node == to
                && matches!(record.fact, Fact::Handled { from: node, .. } if node == from)
        };
        let has_entries = matches!(message.body, Body::Append { .. });
        for _ in 0..=HEARTBEATS_MAX {
            if let Some(pending) = most_similar(message, &self.state.messages) {
                if self.attempt(|this| {
                    this.deliver_message(&pending, again) && this.has_reported(is_handled)
                }) {
                    return Ok(());
                }
                // A node that has just heard from a leader ignores candidates until its own timer
                // has fired.
                let campaigns =
                    |record: &FactRecord| matches!(record.fact, Fact::BecameCandidate { .. });
                let is_delivered = matches!(message.body, Body::Vote { .. })
                    && self.attempt(|this| {
                        this.fire_timer(to)
                            && !this.has_reported(campaigns)
                            && this.deliver_message(&pending, again)
                            && this.has_reported(is_handled)
                    });
                return if is_delivered { Ok(()) } else { Err("a message is not handled") };
            }
            let was_provoked = has_entries
                && self.attempt(|this| {
                    this.fire_timer(from)
                        && (most_similar(message, &this.state.messages).is_some()
                            || this.deliver_newest(from, to) && this.deliver_newest(to, from))
                });
            if !was_provoked {
                break;
            }
        }
        Err(match message.body {
            Body::Vote { .. } => "a candidate has not requested this vote",
            Body::Voted { .. } => "no such answer to a candidate is in transit",
            Body::Append { .. } => "a leader does not send these entries",
            Body::Appended { .. } | Body::Refused { .. } => {
                "no such answer to a leader is in transit"
            }
            Body::Install(_) => "a leader does not send its snapshot",
        })
    }

    /// Takes a node down, by a power loss if the claim allows it or else by a crash, and restarts
    /// it.
    fn restart(&mut self, node: NodeId) -> StepResult {
        let target = || NodeId::into(node);
        let claim = &self.schedule.claim;
        let fault = if claim.includes(FaultKind::PowerLoss) {
            Fault::PowerLoss { node: target(), point: None, kept_percent: 0 }
        } else {
            Fault::Crash { node: target(), point: None }
        };
        let restarted = self.attempt(|this| {
            this.add_step(Action::Fault(fault.clone()))
                && this.add_step(Action::Fault(Fault::Restart { node: target() }))
        });
        if restarted { Ok(()) } else { Err("the fault model does not allow a restart") }
    }

    /// Runs `action`, and removes the steps that it added if it returns false.
    fn attempt(&mut self, action: impl FnOnce(&mut Self) -> bool) -> bool {
        let steps = self.schedule.steps.len();
        self.facts_before = self.state.trace.facts.len();
        let done = action(self);
        if !done && self.schedule.steps.len() > steps {
            self.schedule.steps.truncate(steps);
            self.state = self.subject.run_steps_with_pending(&self.schedule);
        }
        done
    }

    /// Whether a matching fact was reported since the attempt began.
    fn has_reported(&self, matches: impl Fn(&FactRecord) -> bool) -> bool {
        self.state.trace.facts[self.facts_before.min(self.state.trace.facts.len())..]
            .iter()
            .any(matches)
    }

    /// Adds a step and completes the work that nodes deferred. Returns whether all of it took
    /// effect.
    fn add_step(&mut self, action: Action<Op<N>>) -> bool {
        self.add_single_step(action) && self.complete_deferred()
    }

    /// Completes work that nodes have deferred, because the model defers nothing: syncs in the
    /// background, and the timers that start them.
    fn complete_deferred(&mut self) -> bool {
        for _ in 0..DEFERRED_MAX {
            let sync =
                self.state.syncs.first().map(|node| ManualStep::Sync { node: (*node).into() });
            let late =
                self.state.timers.iter().find(|(_, _, name)| !self.initial_timers.contains(name));
            let fire =
                late.map(|(node, nth, _)| ManualStep::Fire { nth: *nth, node: (*node).into() });
            let Some(step) = sync.or(fire) else { return true };
            if !self.add_single_step(manual_action(step)) {
                return false;
            }
        }
        true
    }

    fn add_single_step(&mut self, action: Action<Op<N>>) -> bool {
        self.schedule.steps.push(Line { when: When::After(Duration::ZERO), action });
        self.state = self.subject.run_steps_with_pending(&self.schedule);
        self.state.trace.steps.last().is_some_and(|step| step.took_effect)
    }

    fn add_manual_step(&mut self, step: ManualStep) -> bool {
        self.add_step(manual_action(step))
    }

    /// Fires a node's timer until the node sends something. The first time may only restart the
    /// timer.
    fn fire_timer(&mut self, node: NodeId) -> bool {
        let sent =
            |this: &Self| this.state.messages.iter().filter(|message| message.from == node).count();
        let before = sent(self);
        (0..TIMER_FIRES_MAX).any(|_| {
            self.add_manual_step(ManualStep::Fire { nth: 1, node: node.into() })
                && sent(self) > before
        })
    }

    /// Delivers a message. If the path needs it again and the claim allows duplicates, a copy stays
    /// in transit.
    fn deliver_message(&mut self, message: &PendingMessage, again: bool) -> bool {
        let PendingMessage { from, to, nth, .. } = *message;
        if again && self.schedule.claim.includes(FaultKind::Doubles) {
            return self.add_manual_step(ManualStep::Repeat {
                nth,
                from: from.into(),
                to: to.into(),
            });
        }
        let (from, to) = (Endpoint::Node(from.into()), Endpoint::Node(to.into()));
        self.add_manual_step(ManualStep::Deliver { nth, from, to })
    }

    /// Delivers the newest message of a link.
    fn deliver_newest(&mut self, from: NodeId, to: NodeId) -> bool {
        let newest =
            self.state.messages.iter().rfind(|message| (message.from, message.to) == (from, to));
        newest.copied().is_some_and(|message| self.deliver_message(&message, false))
    }

    fn other_nodes(&self, node: NodeId) -> Vec<NodeId> {
        (1..=self.schedule.nodes).map(NodeId).filter(|other| *other != node).collect()
    }
}

fn node_id(place: u8) -> NodeId {
    NodeId::from_index(place.into())
}

fn manual_action<O>(step: ManualStep) -> Action<O> {
    Action::Fault(Fault::Manual(step))
}

/// The message in transit that is most similar to a message of the model, if any is similar.
fn most_similar(message: &Message, waiting: &[PendingMessage]) -> Option<PendingMessage> {
    let link = (NodeId::from_index(message.from.into()), NodeId::from_index(message.to.into()));
    let on_link = waiting.iter().filter(|pending| (pending.from, pending.to) == link);
    let similar = on_link.filter_map(|pending| {
        let (term, real_message) = pending.content?;
        let same_term = term == u64::from(message.term);
        let difference = same_term.then(|| difference(&message.body, real_message))?;
        Some((difference?, pending))
    });
    // Of equally similar ones, this returns the first on its link.
    similar.min_by_key(|(difference, _)| *difference).map(|(_, pending)| *pending)
}

/// How much a real message of the same term differs; 0 is an exact match. `None` if it means
/// something else.
fn difference(body: &Body, real_message: ProtocolMessage) -> Option<u8> {
    let differs = |differs: bool| Some(u8::from(differs));
    match (*body, real_message) {
        (Body::Vote { last, .. }, ProtocolMessage::VoteRequest { last: real, .. }) => {
            differs(u64::from(last) != real)
        }
        (Body::Voted { granted }, ProtocolMessage::VoteResponse { granted: real, .. }) => {
            (granted == real).then_some(0)
        }
        (Body::Append { prev, entry, commit, .. }, real) => {
            append_difference((prev.into(), entry.is_some(), commit.into()), real)
        }
        (Body::Appended { upto }, ProtocolMessage::AppendAccepted { upto: real }) => {
            let upto = u64::from(upto);
            if real == upto { Some(0) } else { (real > upto).then_some(1) }
        }
        (Body::Refused { prev }, ProtocolMessage::AppendRejected { prev: real }) => {
            differs(u64::from(prev) != real)
        }
        // Some libraries use other messages to report that a term is over.
        (Body::Refused { .. }, ProtocolMessage::AppendAccepted { upto: 0 }) => Some(2),
        (Body::Refused { .. }, ProtocolMessage::TermOnly) => Some(3),
        _ => None,
    }
}

fn append_difference(
    (prev, has_entry, commit): (u64, bool, u64),
    real: ProtocolMessage,
) -> Option<u8> {
    match real {
        ProtocolMessage::Append { prev: real_prev, count, commit: real_commit, .. }
            if real_prev == prev =>
        {
            if has_entry != (count > 0) {
                return None;
            }
            Some(u8::from(real_commit != commit) + 2 * u8::from(count > 1))
        }
        // A batch that contains the entry among others.
        ProtocolMessage::Append { prev: real_prev, count, .. }
            if has_entry && real_prev < prev && prev < real_prev + count =>
        {
            Some(4)
        }
        ProtocolMessage::Heartbeat { commit: real_commit } if !has_entry => {
            Some(1 + u8::from(real_commit != commit))
        }
        _ => None,
    }
}
