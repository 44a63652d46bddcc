//! Tests that judging each step of a run on its own gives the same result as judging the whole run.
//! Also replays examples from the Raft paper.

use stateright::Model;

use super::{Action, Bounds, Bug, Raft, Rules, State};
use crate::bit_packing::BitPack;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::Time;
use schism_reference::fact::{Fact, FactRecord};
use schism_reference::internal::departures::{Departure, find_departures};
use schism_reference::{Clause, FastLogChecker};

/// Takes the steps of a story, in which each line is the text of an action. Returns the last state
/// and the clause that it broke.
fn told(raft: &Raft, story: &[&str]) -> (State, Option<Clause>) {
    let mut state = raft.init_states()[0];
    for (number, line) in (1..).zip(story) {
        let mut actions = Vec::new();
        raft.actions(&state, &mut actions);
        let action = actions.iter().find(|action| action.to_string() == *line);
        let action = action.unwrap_or_else(|| panic!("{number}: no {line} in {actions:#?}"));
        state = raft.step(&state, *action).0;
    }
    (state, state.broken_clause)
}

/// Takes random steps, and checks that a state remembers as much as a reference that saw the whole
/// run. Returns the clause that was broken.
fn walk(raft: &Raft, seed: Seed, steps: u32) -> Option<Clause> {
    let (mut draws, mut packed) = (seed.draws(), Vec::new());
    let mut state = raft.init_states()[0];
    let mut incarnations = vec![0; state.servers.len()];
    let mut cluster = FastLogChecker::new(u32::from(raft.bounds.nodes));
    let tell = |cluster: &mut FastLogChecker, who: usize, incarnation, at, fact| {
        let node = NodeId::from_index(who);
        cluster.check_fact(&FactRecord {
            time: Time::millis(at),
            order: at,
            node,
            incarnation,
            fact,
        })
    };
    for who in 0..incarnations.len() {
        let booted = Fact::Booted { applied: 0, log_last: 0 };
        tell(&mut cluster, who, 0, 0, booted).expect("a first start contradicts nothing");
        if raft.allows_voter_changes() {
            let config = raft.voters(&state.servers[who]).to_config();
            let first = Fact::Configured { index: 0, config };
            tell(&mut cluster, who, 0, 0, first).expect("all go by the same at first");
        }
    }
    for at in 1..=u64::from(steps) {
        let mut actions = Vec::new();
        raft.actions(&state, &mut actions);
        let action = *draws.pick(&actions)?;
        if let Action::Restart(who) = action {
            incarnations[who as usize] += 1;
        }
        let (next, facts, refusal) = raft.step(&state, action);
        // No node acts when a message is lost, and no fact is reported then.
        let who = action.for_drawing().0.map_or(0, usize::from);
        let whole =
            facts.iter().try_for_each(|fact| tell(&mut cluster, who, incarnations[who], at, *fact));
        let of_this_step = refusal.map(|refusal| refusal.clause);
        // A lost write shows only at the end of a run, and no single fact is refused for it.
        let known = of_this_step.filter(|clause| *clause != Clause::NoAcknowledgedWriteIsLost);
        assert_eq!(known, whole.err().map(|refusal| refusal.clause), "{action} on {state:#?}");
        if of_this_step.is_some() {
            return of_this_step;
        }
        assert_eq!(next.checker_state, cluster.save(), "{action} on {state:#?}");
        packed.clear();
        next.pack(&mut packed);
        assert_eq!(State::unpack(&packed), next, "{action} on {state:#?}");
        state = next;
    }
    None
}

/// The facts of random steps, with what each leader believes about its followers.
fn facts_of_walk(raft: &Raft, seed: Seed) -> Vec<FactRecord> {
    let (mut draws, mut state) = (seed.draws(), raft.init_states()[0]);
    let (mut records, mut incarnations) = (Vec::new(), vec![0; state.servers.len()]);
    let record = |at, who, incarnation, fact| FactRecord {
        time: Time::millis(at),
        order: at,
        node: NodeId::from_index(who),
        incarnation,
        fact,
    };
    for (who, server) in state.servers.iter().enumerate() {
        records.push(record(0, who, 0, Fact::Booted { applied: 0, log_last: 0 }));
        let config = raft.voters(server).to_config();
        records.push(record(0, who, 0, Fact::Configured { index: 0, config }));
    }
    for at in 1..=200 {
        let mut actions = Vec::new();
        raft.actions(&state, &mut actions);
        let Some(&action) = draws.pick(&actions) else { break };
        let who = action.for_drawing().0.map_or(0, usize::from);
        incarnations[who] += u32::from(matches!(action, Action::Restart(_)));
        let (next, facts, _) = raft.step(&state, action);
        let counted =
            next.servers[who].matched.into_iter().enumerate().filter(|(_, index)| *index > 0);
        let matches = counted.map(|(other, index)| Fact::Matched {
            follower: NodeId::from_index(other),
            index: index.into(),
        });
        let facts = facts.iter().copied().chain(matches);
        records.extend(facts.map(|fact| record(at, who, incarnations[who], fact)));
        state = next;
    }
    records
}

/// These rules need the history of a run, which the states of the exhaustive search do not keep.
#[test]
fn random_runs_of_raft_raise_no_warning_and_count_only_stored_entries() {
    let bounds = Bounds {
        terms: 4,
        requests: 3,
        messages: 3,
        restarts: 2,
        snapshots: 1,
        changes: 2,
        ..Bounds::PLAIN
    };
    let (raft, mut checked, mut has_matches) = (Raft::with_bounds(bounds), Vec::new(), false);
    for seed in 0..1_000 {
        let facts = facts_of_walk(&raft, Seed(seed));
        let mut checker = FastLogChecker::new(bounds.nodes.into());
        assert!(facts.iter().all(|fact| checker.check_fact(fact).is_ok()), "seed {seed}");
        has_matches |= facts.iter().any(|it| matches!(it.fact, Fact::Matched { .. }));
        let departures = find_departures(FastLogChecker::new(bounds.nodes.into()), &facts);
        let found: Vec<Departure> = departures.found.into_iter().map(|(_, it)| it).collect();
        assert_eq!(found, [], "seed {seed}");
        checked.extend(departures.checked);
    }
    checked.sort_unstable();
    checked.dedup();
    assert!(has_matches && checked.len() == 3, "{checked:?}");
}

/// The clauses that random runs broke, without a bug and with each of them.
fn walks(bounds: Bounds, rules: Rules) -> Vec<Clause> {
    let mut broken = Vec::new();
    for bug in Bug::ALL.into_iter().map(Some).chain([None]) {
        for seed in 0..400 {
            let raft = Raft::with_bounds(bounds).with_rules(rules).with_bug(bug);
            let clause = walk(&raft, Seed(seed), 200);
            assert!(clause.is_none() || bug.is_some(), "a healthy protocol was refused");
            broken.extend(clause);
        }
    }
    broken.sort_unstable();
    broken.dedup();
    broken
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_state_has_all_that_is_needed_to_judge_its_next_facts() {
    let bounds = Bounds { terms: 4, requests: 4, messages: 3, restarts: 3, ..Bounds::PLAIN };
    let by_chance =
        [Clause::VoteNeverChanges, Clause::LeaderIsComplete, Clause::NoAcknowledgedWriteIsLost];
    assert_eq!(walks(bounds, Rules::default()), by_chance);
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_state_has_all_that_is_needed_to_judge_voters_and_snapshots() {
    let bounds = Bounds { terms: 4, requests: 3, messages: 3, restarts: 3, ..Bounds::PLAIN };
    let all = Bounds { snapshots: 4, changes: 2, joint: 1, ..bounds };
    for nodes in [3, 4] {
        for rules in [Rules::default(), Rules::ETCD] {
            for voters in [0, 2] {
                let broken = walks(Bounds { nodes, voters, ..all }, rules);
                assert!(broken.contains(&Clause::VoteNeverChanges), "{broken:?}");
            }
        }
    }
}

/// Figure 8 of the paper, with three nodes.
#[test]
fn an_older_terms_entry_may_not_be_committed_by_counting_replicas() {
    let bounds = Bounds { terms: 4, ..Bounds::PLAIN };
    let story = [
        "n1 times out",
        "n1 asks n2 for its vote",
        "n1 -> n2 t1 vote? log 0 t0: arrives",
        "n2 -> n1 t1 vote: arrives",
        "a client asks n1",
        "n2 times out",
        "n2 asks n1 for its vote",
        "n2 -> n1 t2 vote? log 0 t0: arrives",
        "n2 asks n3 for its vote",
        "n2 -> n3 t2 vote? log 0 t0: arrives",
        "n3 -> n2 t2 vote: arrives",
        "a client asks n2",
        "n1 times out",
        "n1 asks n3 for its vote",
        "n1 -> n3 t3 vote? log 1 t1: arrives",
        "n3 -> n1 t3 vote: arrives",
        "n1 sends n3 of its log",
        "n1 -> n3 t3 append after 1 t1 nothing committed 0: arrives",
        "n3 -> n1 t3 refused after 1: arrives",
        "n1 sends n3 of its log",
        "n1 -> n3 t3 append after 0 t0 c0#0 of t1 committed 0: arrives",
        "n3 -> n1 t3 appended 1: arrives",
        "n2 crashes and restarts",
        "n2 times out",
        "n2 times out",
        "n2 asks n3 for its vote",
        "n2 -> n3 t4 vote? log 1 t2: arrives",
        "n3 -> n2 t4 vote: arrives",
    ];
    let buggy = Raft::with_bounds(bounds).with_bug(Bug::OldTermCommitted);
    assert_eq!(told(&buggy, &story).1, Some(Clause::LeaderIsComplete));
    // Without the bug, the same steps break nothing, since no entry is committed.
    let (state, broken) = told(&Raft::with_bounds(bounds), &story);
    assert_eq!(broken, None);
    assert!(state.servers.iter().all(|server| server.commit == 0));
}

#[test]
fn messages_may_be_lost_and_sent_again() {
    let bounds =
        Bounds { nodes: 2, terms: 1, requests: 1, messages: 2, restarts: 0, ..Bounds::PLAIN };
    let story = [
        "n1 times out",
        "n1 asks n2 for its vote",
        "n1 asks n2 for its vote",
        "n1 -> n2 t1 vote? log 0 t0: arrives",
        "n2 -> n1 t1 vote: is lost",
        "n1 -> n2 t1 vote? log 0 t0: arrives",
        "n2 -> n1 t1 vote: arrives",
        "a client asks n1",
        "n1 sends n2 of its log",
        "n1 -> n2 t1 append after 0 t0 c0#0 of t1 committed 0: arrives",
        "n2 -> n1 t1 appended 1: arrives",
    ];
    let (state, broken) = told(&Raft::with_bounds(bounds), &story);
    assert_eq!(broken, None);
    assert_eq!((state.servers[0].commit, state.servers[1].commit), (1, 0));
    assert_eq!(state.network.len(), 0);
}
