//! Describes why a fact was refused: the node's state in the model, what the node had reported, and
//! the steps that the model could have taken instead. This is plain data; the property that reports
//! it writes the sentences.

use super::possible_state::{AnswerKind, LogWrite};
use super::{NodeCheck, PossibleState};
use crate::raft::Role;
use crate::raft::guards::{self, Guard};
use schism_history::id::NodeId;
use schism_reference::fact::{Entry, Fact, FactRecord, ProtocolMessage};

/// The state of a node according to its own reports.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ReportedState {
    /// Whether it has ever started.
    pub up: bool,
    /// Its durable term.
    pub term: u64,
    /// Its durable vote.
    pub vote: Option<NodeId>,
    /// The last term in which it was elected.
    pub elected_term: Option<u64>,
    /// Its durable log.
    pub log: Vec<Entry>,
    /// Its commit index.
    pub commit: u64,
    /// The index up to which it has applied the log.
    pub applied: u64,
}

impl ReportedState {
    pub(super) const fn is_new(&self) -> bool {
        !self.up
    }

    /// The index of its last durable entry.
    pub(super) fn last(&self) -> u64 {
        self.log.len() as u64
    }

    /// Records a fact.
    pub(super) fn record(&mut self, fact: &Fact) {
        match *fact {
            Fact::Term { term, vote } => (self.term, self.vote) = (term, vote),
            Fact::Elected { term } => self.elected_term = Some(term),
            Fact::Appended { index, entry } => {
                self.log.truncate(index as usize - 1);
                self.log.push(entry);
            }
            Fact::Committed { index } => self.commit = index,
            Fact::Applied { index, .. } => self.applied = index,
            _ => {}
        }
    }
}

/// A fact that no step of the model matches.
#[derive(Clone, Debug)]
pub struct ConformanceRefusal {
    /// The refused fact.
    pub record: FactRecord,
    /// The guard that forbids it.
    pub guard: Guard,
    /// Number of facts of the run that were accepted before.
    pub accepted: usize,
    /// The node's state in the model before the fact.
    pub model: PossibleState,
    /// Number of states that the node may have been in.
    pub possible_states: usize,
    /// The state that the node had reported before the fact.
    pub reported: ReportedState,
    /// The steps of the model in that state, both possible and forbidden ones.
    pub actions: Vec<ModelStep>,
}

/// A step of the model, possible or not.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ModelStep {
    /// A short description: `stand for t3`.
    pub action: String,
    /// The guard that forbids it; `None` if the step is possible.
    pub guard: Option<Guard>,
    /// Whether this step is the most similar to the refused fact.
    pub nearest: bool,
}

impl ConformanceRefusal {
    pub(super) fn new(
        member: &NodeCheck,
        record: &FactRecord,
        guard: Guard,
        accepted: usize,
    ) -> ConformanceRefusal {
        let model = member.possible_states.first().cloned().unwrap_or_default();
        let actions = possible(member, &model, record, guard);
        let (possible_states, reported) = (member.possible_states.len(), member.reported.clone());
        ConformanceRefusal {
            record: *record,
            guard,
            accepted,
            model,
            possible_states,
            reported,
            actions,
        }
    }
}

/// The kind of step that a fact reports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Stand,
    Lead,
    Take,
    Commit,
    Ask,
    Answer,
    Replicate,
    Handle,
    Write,
    Apply,
    Restart,
}

fn step_of(fact: &Fact) -> Step {
    match fact {
        Fact::BecameCandidate { .. } => Step::Stand,
        Fact::Elected { .. } => Step::Lead,
        Fact::LeaderAppended { .. } => Step::Take,
        Fact::Committed { .. } | Fact::Configured { .. } | Fact::Snapshot { .. } => Step::Commit,
        Fact::Applied { .. } => Step::Apply,
        Fact::Handled { .. } => Step::Handle,
        Fact::Booted { .. } => Step::Restart,
        Fact::Sent { message: ProtocolMessage::VoteRequest { .. }, .. } => Step::Ask,
        Fact::Sent { message, .. } => match message {
            ProtocolMessage::Append { .. }
            | ProtocolMessage::Heartbeat { .. }
            | ProtocolMessage::Snapshot { .. }
            | ProtocolMessage::Committed { .. } => Step::Replicate,
            _ => Step::Answer,
        },
        _ => Step::Write,
    }
}

fn possible(
    member: &NodeCheck,
    state: &PossibleState,
    record: &FactRecord,
    guard: Guard,
) -> Vec<ModelStep> {
    let step_kind = if member.boot.is_some() { Step::Restart } else { step_of(&record.fact) };
    let mut all: Vec<(Step, String, Option<Guard>)> = vec![
        (
            Step::Stand,
            format!("become candidate for t{}", state.term + 1),
            guards::can_campaign(state.role).err(),
        ),
        (
            Step::Lead,
            format!("lead t{}", state.term),
            guards::can_lead(state.role, state.votes, &member.config).err(),
        ),
        (
            Step::Take,
            "append a client's entry".to_owned(),
            guards::require_leader(state.role).err(),
        ),
        (Step::Replicate, "send entries".to_owned(), guards::require_leader(state.role).err()),
    ];
    let asks = if state.role == Role::Candidate { None } else { Some(Guard::OnlyCandidate) };
    all.push((Step::Ask, "ask for votes".to_owned(), asks));
    let committed = match record.fact {
        Fact::Committed { index } => format!("commit {index}"),
        _ => format!("commit more than {}", state.commit),
    };
    let more = state.known_commit(member.node, &member.config) > state.commit;
    let missing = if state.role == Role::Leader { Guard::Quorum } else { Guard::KnownToNode };
    all.push((Step::Commit, committed, (!more).then_some(missing)));
    let next = member.reported.applied.saturating_add(1);
    let apply = format!("apply {next}");
    let next = state.at(next).filter(|_| next <= state.commit);
    all.push((Step::Apply, apply, next.is_none().then_some(Guard::CommittedBeforeApplied)));
    for pending in &state.pending_answers {
        let (text, guard) = match pending.answer {
            AnswerKind::Appended(upto) => (format!("appended {upto}"), None),
            AnswerKind::Refused(prev) => (format!("refused after {prev}"), None),
            AnswerKind::Vote => ("vote".to_owned(), None),
            AnswerKind::NoVote(guard) => ("vote".to_owned(), Some(guard)),
            AnswerKind::TermIsOver => ("that the term is over".to_owned(), None),
        };
        let text = format!("answer {}: t{} {text}", pending.to, pending.term);
        let guard = guard.or((pending.writes_before > 0).then_some(Guard::DurableFirst));
        all.push((Step::Answer, text, guard));
    }
    match state.pending_writes.front() {
        Some(LogWrite::Entry(index, entry)) => {
            all.push((Step::Write, format!("make entry {index} of t{} durable", entry.term), None));
        }
        Some(LogWrite::Snapshot(log)) => {
            all.push((Step::Write, format!("make a snapshot to {} durable", log.len()), None));
        }
        None => {}
    }
    if let Some((term, vote)) = state.pending_terms.first() {
        let vote = vote.map_or(String::new(), |node| format!(", vote for {node}"));
        all.push((Step::Write, format!("make t{term}{vote} durable"), None));
    }
    all.push((Step::Restart, "restart with what is durable".to_owned(), None));
    mark_nearest(all, step_kind, guard, record)
}

/// Marks the step that is most similar to the refused fact, and shows the guard that the fact
/// violates there.
fn mark_nearest(
    all: Vec<(Step, String, Option<Guard>)>,
    step_kind: Step,
    guard: Guard,
    record: &FactRecord,
) -> Vec<ModelStep> {
    let peer = match record.fact {
        Fact::Sent { to, .. } => format!("answer {to}:"),
        _ => String::new(),
    };
    let fits = |(step, text, _): &&(Step, String, Option<Guard>)| {
        *step == step_kind && (step_kind != Step::Answer || text.starts_with(&peer))
    };
    let nearest = all.iter().rev().find(fits).map(|(_, text, _)| text.clone());
    let mut possible: Vec<ModelStep> = all
        .into_iter()
        .map(|(step, action, forbids)| {
            let nearest = nearest.as_ref() == Some(&action);
            // An answer, a write or a restart in this list has other contents than the refused one,
            // so it keeps its own guard.
            let violates = nearest && !matches!(step, Step::Answer | Step::Write | Step::Restart);
            ModelStep { action, guard: if violates { Some(guard) } else { forbids }, nearest }
        })
        .collect();
    if nearest.is_none() {
        let action = "do what was reported".to_owned();
        possible.push(ModelStep { action, guard: Some(guard), nearest: true });
    }
    possible
}
