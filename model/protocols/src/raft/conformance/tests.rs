//! Hand-written runs that follow Raft, and one or more that violate each guard.

use std::collections::BTreeSet;

use stateright::Model;

use super::{Conformance, ConformanceFailure};
use schism_history::id::NodeId;
use schism_reference::fact::{Entry, Fact, FactRecord, ProtocolMessage};

use crate::raft::guards::Guard;
use crate::raft::{Action, Body, Bounds, Bug, Message, Raft, Role, Rules, State};
use schism_history::seed::Seed;
use schism_history::time::Time;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

fn entry(term: u64) -> Entry {
    Entry { term, digest: term, request: None }
}

fn sent(to: NodeId, term: u64, says: ProtocolMessage) -> Fact {
    Fact::Sent { to, term, message: says }
}

fn handled(from: NodeId, term: u64, says: ProtocolMessage) -> Fact {
    Fact::Handled { from, term, message: says }
}

const fn vote(last: u64, last_term: u64) -> ProtocolMessage {
    ProtocolMessage::VoteRequest { last, last_term, commit: 0, commit_term: 0 }
}

const GIVEN: ProtocolMessage =
    ProtocolMessage::VoteResponse { granted: true, commit: 0, commit_term: 0 };
const REFUSED: ProtocolMessage =
    ProtocolMessage::VoteResponse { granted: false, commit: 0, commit_term: 0 };

const fn append(prev: u64, prev_term: u64, count: u64, commit: u64) -> ProtocolMessage {
    ProtocolMessage::Append { prev, prev_term, count, commit }
}

const fn appended(upto: u64) -> ProtocolMessage {
    ProtocolMessage::AppendAccepted { upto }
}

const fn term(term: u64, vote: NodeId) -> Fact {
    Fact::Term { term, vote: Some(vote) }
}

/// The index of the first refused fact in a run of three nodes, and the guard that it violates.
fn stops(story: &[(NodeId, Fact)]) -> Option<(usize, Guard)> {
    let mut run = Conformance::new(3);
    let boot = Fact::Booted { applied: 0, log_last: 0 };
    for node in [N1, N2, N3] {
        run.check_fact(&told(node, boot)).expect("a first start is a step of Raft");
    }
    let at = story.iter().position(|(node, fact)| match run.check_fact(&told(*node, *fact)) {
        Ok(()) => false,
        Err(ConformanceFailure::Refused(_)) => true,
        Err(ConformanceFailure::TooManyStates(node)) => panic!("too many states of {node}"),
    })?;
    let (node, fact) = story[at];
    match run.check_fact(&told(node, fact)) {
        Err(ConformanceFailure::Refused(refused)) => Some((at, refused.guard)),
        other => panic!("refused once, and then {other:?}"),
    }
}

fn told(node: NodeId, fact: Fact) -> FactRecord {
    FactRecord { time: Time::ZERO, order: 0, node, incarnation: 0, fact }
}

/// n1 is elected with the vote of n2 and appends an entry.
fn election() -> Vec<(NodeId, Fact)> {
    vec![
        (N1, Fact::BecameCandidate { term: 1 }),
        (N1, term(1, N1)),
        (N1, sent(N2, 1, vote(0, 0))),
        (N2, handled(N1, 1, vote(0, 0))),
        (N2, term(1, N1)),
        (N2, sent(N1, 1, GIVEN)),
        (N1, handled(N2, 1, GIVEN)),
        (N1, Fact::Elected { term: 1 }),
        (N1, Fact::LeaderAppended { index: 1, entry: entry(1) }),
    ]
}

/// Continues [`election`]: n2 receives the entry and confirms it, and n1 commits it.
fn replication() -> Vec<(NodeId, Fact)> {
    let mut story = election();
    story.extend([
        (N1, sent(N2, 1, append(0, 0, 1, 0))),
        (N1, Fact::Appended { index: 1, entry: entry(1) }),
        (N2, handled(N1, 1, append(0, 0, 1, 0))),
        (N2, Fact::Appended { index: 1, entry: entry(1) }),
        (N2, sent(N1, 1, appended(1))),
        (N1, handled(N2, 1, appended(1))),
        (N1, Fact::Committed { index: 1 }),
        (N1, Fact::Applied { index: 1, entry: entry(1), effective: true }),
    ]);
    story
}

fn after(mut story: Vec<(NodeId, Fact)>, more: &[(NodeId, Fact)]) -> Option<Guard> {
    let before = story.len();
    story.extend_from_slice(more);
    stops(&story).map(|(at, guard)| {
        assert!(at >= before, "stopped early, at {at}: {guard}");
        guard
    })
}

#[test]
fn an_election_and_a_commit_are_steps_of_raft() {
    assert_eq!(stops(&replication()), None);
}

#[test]
fn a_message_may_be_lost_and_may_come_twice() {
    let again = [
        (N1, sent(N3, 1, append(0, 0, 1, 0))),
        (N2, handled(N1, 1, append(0, 0, 1, 0))),
        (N2, sent(N1, 1, appended(1))),
        (N1, handled(N2, 1, appended(1))),
        (N1, handled(N2, 1, appended(1))),
    ];
    assert_eq!(after(replication(), &again), None);
}

#[test]
fn a_message_that_was_never_sent_does_not_arrive() {
    assert_eq!(
        after(election(), &[(N3, handled(N1, 1, appended(1)))]),
        Some(Guard::MessageWasSent)
    );
}

#[test]
fn without_a_majority_nobody_leads_and_nothing_is_committed() {
    let alone = [
        (N3, Fact::BecameCandidate { term: 1 }),
        (N3, term(1, N3)),
        (N3, Fact::Elected { term: 1 }),
    ];
    assert_eq!(after(vec![], &alone), Some(Guard::Quorum));
    let alone =
        [(N1, Fact::Appended { index: 1, entry: entry(1) }), (N1, Fact::Committed { index: 1 })];
    assert_eq!(after(election(), &alone), Some(Guard::Quorum));
}

#[test]
fn a_node_votes_once_and_only_for_an_up_to_date_log() {
    let other = [
        (N3, Fact::BecameCandidate { term: 1 }),
        (N3, term(1, N3)),
        (N3, sent(N2, 1, vote(0, 0))),
        (N2, handled(N3, 1, vote(0, 0))),
        (N2, sent(N3, 1, GIVEN)),
    ];
    assert_eq!(after(election(), &other), Some(Guard::OneVote));
    let older = [
        (N3, Fact::BecameCandidate { term: 1 }),
        (N3, term(1, N3)),
        (N3, Fact::BecameCandidate { term: 2 }),
        (N3, term(2, N3)),
        (N3, sent(N2, 2, vote(0, 0))),
        (N2, handled(N3, 2, vote(0, 0))),
        (N2, Fact::Term { term: 2, vote: None }),
        (N2, sent(N3, 2, REFUSED)),
        (N2, sent(N3, 2, GIVEN)),
    ];
    assert_eq!(after(replication(), &older), Some(Guard::UpToDateLog));
}

#[test]
fn a_response_carries_the_current_term() {
    let newer = |of| {
        vec![
            (N3, Fact::BecameCandidate { term: 1 }),
            (N3, term(1, N3)),
            (N3, Fact::BecameCandidate { term: 2 }),
            (N3, term(2, N3)),
            (N3, sent(N2, 2, vote(0, 0))),
            (N2, handled(N3, 2, vote(0, 0))),
            (N2, Fact::Term { term: 2, vote: None }),
            (N2, sent(N3, of, REFUSED)),
        ]
    };
    assert_eq!(after(replication(), &newer(2)), None);
    assert_eq!(after(replication(), &newer(1)), Some(Guard::CurrentTerm));
}

#[test]
fn a_follower_confirms_only_durable_entries() {
    let start = [(N1, sent(N2, 1, append(0, 0, 1, 0))), (N2, handled(N1, 1, append(0, 0, 1, 0)))];
    let durable = (N2, Fact::Appended { index: 1, entry: entry(1) });
    let says = |upto| (N2, sent(N1, 1, appended(upto)));
    assert_eq!(after(election(), &[start[0], start[1], durable, says(1)]), None);
    assert_eq!(
        after(election(), &[start[0], start[1], durable, says(2)]),
        Some(Guard::KnownToNode)
    );
    assert_eq!(after(election(), &[start[0], start[1], says(1)]), Some(Guard::DurableFirst));
    let other = (N2, Fact::Appended { index: 1, entry: entry(2) });
    assert_eq!(after(election(), &[start[0], start[1], other]), Some(Guard::LogContent));
}

#[test]
fn an_older_terms_entry_is_not_committed_by_counting() {
    let second = |durable: bool| {
        let mut story = vec![
            (N1, Fact::Appended { index: 1, entry: entry(1) }),
            (N1, Fact::BecameCandidate { term: 2 }),
            (N1, term(2, N1)),
            (N1, sent(N2, 2, vote(1, 1))),
            (N2, handled(N1, 2, vote(1, 1))),
            (N2, term(2, N1)),
            (N2, sent(N1, 2, GIVEN)),
            (N1, handled(N2, 2, GIVEN)),
            (N1, Fact::Elected { term: 2 }),
            (N1, Fact::LeaderAppended { index: 2, entry: entry(2) }),
            (N1, sent(N2, 2, append(0, 0, 1, 0))),
            (N2, handled(N1, 2, append(0, 0, 1, 0))),
            (N2, Fact::Appended { index: 1, entry: entry(1) }),
            (N2, sent(N1, 2, appended(1))),
            (N1, handled(N2, 2, appended(1))),
        ];
        if durable {
            story.push((N1, Fact::Committed { index: 1 }));
        }
        story
    };
    assert_eq!(after(election(), &second(false)), None);
    assert_eq!(after(election(), &second(true)), Some(Guard::OwnTermCommit));
}

#[test]
fn a_restart_keeps_durable_data_and_may_keep_later_writes() {
    let back = |log_last, entries: &[Entry], of| {
        let mut run = Conformance::new(3);
        for node in [N1, N2, N3] {
            let boot = Fact::Booted { applied: 0, log_last: 0 };
            run.check_fact(&told(node, boot)).expect("a first start is a step of Raft");
        }
        for (node, fact) in election() {
            run.check_fact(&told(node, fact)).expect("an election is one");
        }
        let boot = Fact::Booted { applied: 0, log_last };
        let log = (1..).zip(entries).map(|(index, entry)| Fact::Appended { index, entry: *entry });
        let mut facts = std::iter::once(boot).chain(log).chain([of]);
        facts
            .find_map(|fact| run.check_fact(&FactRecord { incarnation: 1, ..told(N1, fact) }).err())
    };
    assert!(back(0, &[], term(1, N1)).is_none(), "its entry was not durable");
    assert!(back(1, &[entry(1)], term(1, N1)).is_none(), "it may have been all the same");
    for forgotten in [Fact::Term { term: 1, vote: None }, term(1, N2)] {
        let stop = back(0, &[], forgotten);
        assert!(
            matches!(stop, Some(ConformanceFailure::Refused(why)) if why.guard == Guard::DurableAfterRestart)
        );
    }
    let stop = back(1, &[entry(2)], term(1, N1));
    assert!(
        matches!(stop, Some(ConformanceFailure::Refused(why)) if why.guard == Guard::DurableAfterRestart)
    );
}

#[test]
fn a_refusal_shows_the_possible_steps_and_the_most_similar_one() {
    let mut run = Conformance::new(3);
    let mut story = election();
    story.push((N1, Fact::Appended { index: 1, entry: entry(1) }));
    for (node, fact) in story {
        run.check_fact(&told(node, fact)).expect("an election is a step of Raft");
    }
    let Err(ConformanceFailure::Refused(refused)) =
        run.check_fact(&told(N1, Fact::Committed { index: 1 }))
    else {
        panic!("one node alone commits nothing");
    };
    assert_eq!((refused.accepted, refused.guard), (run.accepted(), Guard::Quorum));
    assert_eq!((refused.model.term, refused.model.commit, refused.reported.commit), (1, 0, 0));
    let nearest: Vec<&str> =
        refused.actions.iter().filter(|a| a.nearest).map(|a| a.action.as_str()).collect();
    assert_eq!(nearest, ["commit 1"]);
    let stand = refused.actions.iter().find(|a| a.action == "become candidate for t2");
    assert_eq!(stand.and_then(|a| a.guard), Some(Guard::LeaderDoesNotCampaign));
}

/// Converts a message to its form in facts, as an adapter would.
fn says(body: Body) -> ProtocolMessage {
    let n = u64::from;
    match body {
        Body::Vote { last_term, last } => ProtocolMessage::VoteRequest {
            last: n(last),
            last_term: n(last_term),
            commit: 0,
            commit_term: 0,
        },
        Body::Voted { granted } => {
            ProtocolMessage::VoteResponse { granted, commit: 0, commit_term: 0 }
        }
        Body::Append { prev, prev_term, entry, commit } => ProtocolMessage::Append {
            prev: n(prev),
            prev_term: n(prev_term),
            count: entry.iter().len() as u64,
            commit: n(commit),
        },
        Body::Appended { upto } => ProtocolMessage::AppendAccepted { upto: n(upto) },
        Body::Refused { prev } => ProtocolMessage::AppendRejected { prev: n(prev) },
        Body::Install(base) => {
            ProtocolMessage::Snapshot { index: n(base.index), term: n(base.term) }
        }
    }
}

/// The node that acts, and everything that it reports about the step, including each message.
fn tells(before: &State, action: Action, after: &State, facts: &[Fact]) -> (u8, Vec<Fact>) {
    let mut all = Vec::new();
    let who = match action {
        Action::Deliver(Message { from, to, term, body }) => {
            let from = NodeId::from_index(from.into());
            all.push(Fact::Handled { from, term: term.into(), message: says(body) });
            to
        }
        Action::Lose(message) => return (message.to, all),
        Action::Timeout(who) => {
            all.push(Fact::BecameCandidate { term: after.servers[who as usize].term.into() });
            who
        }
        Action::RequestVote(who, _)
        | Action::Request(who)
        | Action::Replicate(who, _)
        | Action::Restart(who)
        | Action::Compact(who, _)
        | Action::ChangeVoters(who, _)
        | Action::LeaveJoint(who) => who,
    };
    let elected = facts.iter().any(|fact| matches!(fact, Fact::Elected { .. }));
    let leads = elected || before.servers[who as usize].role == Role::Leader;
    for fact in facts {
        if let (Fact::Appended { index, entry }, true) = (*fact, leads)
            && !matches!(
                action,
                Action::Restart(_)
                    | Action::Deliver(Message { body: Body::Install(_) | Body::Append { .. }, .. })
            )
        {
            all.push(Fact::LeaderAppended { index, entry });
        }
        all.push(*fact);
    }
    let mut old = before.network.to_vec();
    for message in after.network.iter() {
        if let Some(place) = old.iter().position(|other| other == message) {
            old.remove(place);
        } else {
            let (to, term) = (NodeId::from_index(message.to.into()), message.term.into());
            all.push(Fact::Sent { to, term, message: says(message.body) });
        }
    }
    (who, all)
}

/// Takes random steps. Returns the guard that refused one, if any.
fn walk(raft: &Raft, seed: Seed, steps: u64) -> Option<Guard> {
    let mut draws = seed.draws();
    let mut state = raft.init_states()[0];
    let nodes = u32::from(raft.bounds.nodes);
    let mut run = Conformance::new(nodes);
    let mut incarnations = vec![0; state.servers.len()];
    let mut tell = |who: u8, incarnation, order, fact| {
        let node = NodeId::from_index(who.into());
        run.check_fact(&FactRecord { time: Time::ZERO, order, node, incarnation, fact })
    };
    for who in 0..raft.bounds.nodes {
        let booted = Fact::Booted { applied: 0, log_last: 0 };
        tell(who, 0, 0, booted).expect("a first start is a step of Raft");
    }
    for order in 1..=steps {
        let mut actions = Vec::new();
        raft.actions(&state, &mut actions);
        let action = *draws.pick(&actions)?;
        let (next, facts, refusal) = raft.step(&state, action);
        let (who, facts) = tells(&state, action, &next, &facts);
        if let Action::Restart(_) = action {
            incarnations[who as usize] += 1;
        }
        for fact in facts {
            match tell(who, incarnations[who as usize], order, fact) {
                Ok(()) => {}
                Err(ConformanceFailure::Refused(refused)) => {
                    assert!(raft.bug.is_some(), "{action}: {refused:#?}");
                    return Some(refused.guard);
                }
                Err(ConformanceFailure::TooManyStates(node)) => panic!("too many states of {node}"),
            }
        }
        if refusal.is_some() {
            return None;
        }
        state = next;
    }
    None
}

fn bounds() -> Bounds {
    Bounds {
        terms: 5,
        requests: 3,
        messages: 3,
        restarts: 3,
        snapshots: 2,
        changes: 1,
        joint: 1,
        ..Bounds::PLAIN
    }
}

#[test]
fn every_step_of_the_searched_protocol_is_followed() {
    for rules in [Rules::default(), Rules::ETCD] {
        let raft = Raft { rules, ..Raft::with_bounds(bounds()) };
        for seed in 0..schism_test_scale::cases(600) {
            assert_eq!(walk(&raft, Seed(seed), 300), None);
        }
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_each_known_mistake_violates_the_guard_that_it_ignores() {
    let stopped = |bug: Bug| -> BTreeSet<&str> {
        let plain = Bounds { terms: 6, requests: 4, messages: 4, restarts: 4, ..Bounds::PLAIN };
        let raft = Raft { bug: Some(bug), ..Raft::with_bounds(plain) };
        (0..600).filter_map(|seed| walk(&raft, Seed(seed), 400)).map(Guard::description).collect()
    };
    assert_eq!(stopped(Bug::VoteForgotten), [Guard::DurableAfterRestart.description()].into());
    assert_eq!(stopped(Bug::LogNotCompared), [Guard::UpToDateLog.description()].into());
    assert_eq!(stopped(Bug::OldTermCommitted), [Guard::OwnTermCommit.description()].into());
    // An early acknowledgement goes to a client and not to a node, so this check does not see it.
    assert_eq!(stopped(Bug::AckedAlone), BTreeSet::new());
}
