//! Compares real runs with the Raft protocol, for `check(...).refines(Raft)`. [`Conformance`]
//! decides what the protocol allows; this module turns its refusals into text.

use crate::raft::Role;
use crate::raft::conformance::{
    Conformance, ConformanceFailure, ConformanceRefusal, NODES_MAX, POSSIBLE_STATES_MAX,
    PossibleState,
};
use schism_properties::judge::refines::{Divergence, Model, RefinementResult, describe_accepted};
use schism_reference::fact::{Entry, Fact, FactRecord};

/// The Raft protocol, without limits on the number of terms, votes, log entries or messages.
#[derive(Clone, Copy, Default, Debug)]
pub struct Raft;

impl Model for Raft {
    fn name(&self) -> &str {
        "raft"
    }

    fn check_facts(&self, nodes: u32, facts: &[FactRecord]) -> RefinementResult {
        if nodes > NODES_MAX {
            return RefinementResult::Unknown(format!(
                "at most {NODES_MAX} nodes can be compared with raft"
            ));
        }
        if reports_no_candidacy(facts) {
            let text = "no node reports its messages, so nothing is compared with raft";
            return RefinementResult::Unknown(text.to_owned());
        }
        if !schism_reference::fact::are_exact(facts) {
            return RefinementResult::Unknown(crate::NEEDS_EXACT_FACTS.to_owned());
        }
        let mut conformance = Conformance::new(nodes);
        for record in facts {
            match conformance.check_fact(record) {
                Ok(()) => {}
                Err(ConformanceFailure::Refused(refused)) => {
                    return RefinementResult::Diverges(Box::new(divergence(&refused)));
                }
                Err(ConformanceFailure::TooManyStates(node)) => {
                    let text =
                        format!("{node} may be in more than {POSSIBLE_STATES_MAX} states of raft");
                    return RefinementResult::Unknown(text);
                }
            }
        }
        RefinementResult::Conforms
    }
}

/// Whether no node ever reports a candidacy. Each run that reaches the quiesce phase should have an
/// election, so such nodes do not report details at all.
fn reports_no_candidacy(facts: &[FactRecord]) -> bool {
    !facts.iter().any(|record| matches!(record.fact, Fact::BecameCandidate { .. }))
}

fn divergence(refused: &ConformanceRefusal) -> Divergence {
    let FactRecord { node, time, fact, .. } = refused.record;
    let did = describe_fact(&fact);
    let why = format!(
        "{node} {did} at {time}, and the model does not: {}. {}",
        refused.guard,
        describe_accepted(refused.accepted)
    );
    let mut nodes = vec![node];
    if let Fact::Sent { to: other, .. } | Fact::Handled { from: other, .. } = fact {
        nodes.push(other);
    }
    Divergence {
        record: refused.record,
        guard: refused.guard.description().to_owned(),
        source: refused.guard.source().to_owned(),
        headline: format!("{node} {did}: no step of Raft"),
        why,
        table: table(refused),
        nodes,
    }
}

/// Describes a fact as something that its node did.
fn describe_fact(fact: &Fact) -> String {
    match fact {
        Fact::Booted { applied, log_last } => {
            format!("started with a log up to {log_last}, applied up to {applied}")
        }
        Fact::Term { term, vote: Some(vote) } => format!("voted for {vote} in t{term}"),
        Fact::Term { term, vote: None } => format!("entered t{term}"),
        Fact::Appended { index, entry } => format!("wrote entry {index} of t{}", entry.term),
        Fact::Elected { term } => format!("led t{term}"),
        Fact::Committed { index } => format!("committed {index}"),
        Fact::Applied { index, entry, .. } => format!("applied entry {index} of t{}", entry.term),
        Fact::Acked { request, .. } => format!("acknowledged {request}"),
        Fact::Configured { index, .. } => format!("used the configuration of {index}"),
        Fact::Snapshot { index, .. } => format!("made a snapshot to {index}"),
        Fact::BecameCandidate { term } => format!("became candidate for t{term}"),
        Fact::LeaderAppended { index, entry } => {
            format!("appended entry {index} of t{}", entry.term)
        }
        Fact::Sent { to, term, message } => format!("sent {to} \"t{term} {message}\""),
        Fact::Handled { from, term, message } => {
            format!("handled \"t{term} {message}\" of {from}")
        }
        Fact::Custom { name, .. } => format!("did {name}"),
        Fact::Member(said) => format!("reported that it {said}"),
        other => format!("reported {other:?}"),
    }
}

/// A table that compares the model with the implementation, then the steps that the model allows.
fn table(refused: &ConformanceRefusal) -> Vec<String> {
    let node = refused.record.node;
    let mut lines =
        vec![format!("{:<10}{:<20}{:<20}", "", "the model", format!("{node} reported"))];
    for (name, model, reported) in fields(refused) {
        let mark = if reported != "-" && reported != model { "  <- differs" } else { "" };
        lines.push(format!("{name:<10}{model:<20}{reported:<20}{mark}").trim_end().to_owned());
    }
    if refused.possible_states > 1 {
        lines.push(format!("(one of {} states in which it may be)", refused.possible_states));
    }
    for step in &refused.actions {
        let near = if step.nearest { "  <- nearest" } else { "" };
        let line = match step.guard {
            None => format!("could     {}{near}", step.action),
            Some(guard) => format!("not       {}: {guard}{near}", step.action),
        };
        lines.push(line);
    }
    lines
}

/// The fields to compare: their name, the model's value, and the value that the node reported,
/// including the refused fact.
fn fields(refused: &ConformanceRefusal) -> Vec<(&'static str, String, String)> {
    let ConformanceRefusal { model, reported, record, .. } = refused;
    let vote = |vote: Option<schism_history::id::NodeId>| {
        vote.map_or("nobody".to_owned(), |n| n.to_string())
    };
    let log = |log: &[Entry]| match log.last() {
        Some(last) => format!("to {}, t{}", log.len(), last.term),
        None => "empty".to_owned(),
    };
    let (mut term, mut commit) = (reported.term, reported.commit);
    let mut theirs = log(&reported.log);
    let mut voted = vote(reported.vote);
    let mut role = match (reported.elected_term, reported.elected_term == Some(reported.term)) {
        (Some(term), true) => format!("led t{term}"),
        _ => "-".to_owned(),
    };
    match record.fact {
        Fact::Sent { term: of, message, .. } => {
            term = of;
            if let schism_reference::fact::ProtocolMessage::VoteRequest {
                last, last_term, ..
            } = message
            {
                theirs = format!("to {last}, t{last_term}");
            }
        }
        Fact::BecameCandidate { term: of } | Fact::Elected { term: of } => {
            term = of;
            role = format!(
                "{} t{of}",
                if matches!(record.fact, Fact::Elected { .. }) { "led" } else { "candidate for" }
            );
        }
        Fact::Term { term: of, vote: given } => (term, voted) = (of, vote(given)),
        Fact::Committed { index } | Fact::Applied { index, .. } => commit = commit.max(index),
        Fact::Appended { index, entry } | Fact::LeaderAppended { index, entry } => {
            theirs = format!("to {index}, t{}", entry.term);
        }
        _ => {}
    }
    vec![
        ("term", model.term.to_string(), term.to_string()),
        ("vote", vote(model.vote), voted),
        ("role", describe_role(model), role),
        ("log", log(&model.log), theirs),
        ("committed", model.commit.to_string(), commit.to_string()),
    ]
}

fn describe_role(model: &PossibleState) -> String {
    match model.role {
        Role::Leader => format!("led t{}", model.term),
        Role::Candidate => format!("candidate for t{}", model.term),
        Role::Follower => "follows".to_owned(),
    }
}
