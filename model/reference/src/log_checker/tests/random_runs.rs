//! Tests that a correct Raft is never refused, and that one with a bug is refused by the clause
//! that it breaks.

use super::small_raft::{Bug, TestCluster};
use crate::fact::Fact;
use crate::internal::{PersistentLogChecker, Timeline};
use crate::{Clause, FastLogChecker, Refusal};
use schism_history::id::NodeId;
use schism_test_scale::{by_scale, cases};
use std::collections::BTreeMap;

fn judge(cluster: &TestCluster, nodes: u32, settled: bool) -> Result<(), Box<Refusal>> {
    let mut checker = FastLogChecker::new(nodes);
    cluster.facts.iter().try_for_each(|record| checker.check_fact(record))?;
    if settled { checker.finish(&[]) } else { Ok(()) }
}

#[test]
fn a_correct_raft_is_never_refused() {
    let (mut overwritten, mut commits, mut restarts) = (0, 0, 0);
    for seed in 0..cases(10_000) {
        let nodes = 1 + seed as usize % 5;
        let (cluster, settled) = TestCluster::run(seed, nodes, 150, Bug::None);
        assert!(settled, "seed {seed} did not settle");
        if let Err(refusal) = judge(&cluster, nodes as u32, settled) {
            panic!("seed {seed}: {refusal:?}\n{:#?}", cluster.facts);
        }
        overwritten += cluster.overwritten;
        for record in &cluster.facts {
            commits += u64::from(matches!(record.fact, Fact::Committed { index: 1.. }));
            restarts +=
                u64::from(matches!(record.fact, Fact::Booted { .. }) && record.incarnation > 0);
        }
    }
    // Make sure that the runs contain enough faults to mean something.
    assert!(overwritten > cases(5_000) && commits > cases(100_000) && restarts > cases(50_000));
}

#[test]
fn a_correct_raft_that_leaves_out_kinds_of_facts_is_never_refused() {
    for seed in 0..by_scale(30, 2_000, 2_000) {
        let (mut cluster, settled) = TestCluster::run(seed, 3, 150, Bug::None);
        let all = std::mem::take(&mut cluster.facts);
        for kinds in 0..1_u32 << 8 {
            cluster.facts.clear();
            cluster.facts.extend(all.iter().filter(|record| kinds >> kind(&record.fact) & 1 == 1));
            if let Err(refusal) = judge(&cluster, 3, settled) {
                panic!("seed {seed}, kinds {kinds:08b}: {refusal:?}");
            }
        }
        // Some nodes report nothing and the others report everything.
        for silent in 1..8_u32 {
            cluster.facts.clear();
            let is_reported = |record: &&_| -> bool {
                let record: &crate::fact::FactRecord = record;
                silent >> record.node.index() & 1 == 0 || matches!(record.fact, Fact::Acked { .. })
            };
            cluster.facts.extend(all.iter().filter(is_reported));
            if let Err(refusal) = judge(&cluster, 3, settled) {
                panic!("seed {seed}, silent {silent:03b}: {refusal:?}");
            }
        }
    }
}

fn kind(fact: &Fact) -> u32 {
    match fact {
        Fact::Booted { .. } => 0,
        Fact::Term { .. } => 1,
        Fact::Appended { .. } => 2,
        Fact::Elected { .. } => 3,
        Fact::Committed { .. } => 4,
        Fact::Applied { .. } => 5,
        Fact::Acked { .. } => 6,
        Fact::Configured { .. } => 7,
        Fact::Snapshot { .. } => 8,
        Fact::BecameCandidate { .. }
        | Fact::LeaderAppended { .. }
        | Fact::Sent { .. }
        | Fact::Handled { .. }
        | Fact::Truncated { .. }
        | Fact::Matched { .. }
        | Fact::ChangeProposed { .. }
        | Fact::FixedMembers
        | Fact::Custom { .. } => unreachable!("nobody asked for details"),
        Fact::Member(_) => unreachable!("a log has no such members"),
        Fact::VoteGranted { .. } | Fact::Program { .. } => unreachable!("these are no programs"),
        _ => unreachable!("they keep logs, and declare nothing"),
    }
}

#[test]
#[ignore = "needs some seconds"]
fn each_bug_is_refused_by_the_clause_that_it_breaks() {
    for (bug, clause) in [
        (Bug::VotesBlindly, Clause::LeaderIsComplete),
        (Bug::ForgetsVotes, Clause::VoteNeverChanges),
        (Bug::ForgetsTerms, Clause::TermNeverGoesBack),
        (Bug::CommitsAlone, Clause::CommitNeedsQuorum),
        (Bug::CommitsOldTerms, Clause::LeaderIsComplete),
        (Bug::TakesStaleEntries, Clause::LeaderOnlyAppends),
        (Bug::TruncatesAlways, Clause::DurableEntriesStay),
        (Bug::LosesSynced, Clause::DurableEntriesStay),
        (Bug::CommitsBeyondMatch, Clause::OneEntryAtAnIndex),
        (Bug::AppliesEarly, Clause::OnlyCommittedIsApplied),
        (Bug::AppliesAgain, Clause::AppliedInOrder),
        (Bug::ExecutesTwice, Clause::ExecutedOnce),
        (Bug::AnswersEarly, Clause::NoAcknowledgedWriteIsLost),
        (Bug::SkipsNew, Clause::NoAcknowledgedWriteIsLost),
        (Bug::GarblesEntries, Clause::LogsMatch),
        (Bug::LeadsAlone, Clause::ElectionNeedsQuorum),
    ] {
        let mut refused = BTreeMap::new();
        for seed in 0..3_000 {
            let (cluster, settled) = TestCluster::run(seed, 3, 150, bug);
            if let Err(refusal) = judge(&cluster, 3, settled) {
                *refused.entry(refusal.clause).or_insert(0_u32) += 1;
            }
        }
        let most_frequent =
            refused.iter().max_by_key(|(_, count)| **count).map(|(clause, _)| *clause);
        assert_eq!(most_frequent, Some(clause), "{bug:?}: {refused:?}");
    }
}

const BUGS: [Bug; 6] = [
    Bug::None,
    Bug::None,
    Bug::ForgetsVotes,
    Bug::TakesStaleEntries,
    Bug::CommitsOldTerms,
    Bug::LosesSynced,
];

#[test]
fn persistent_and_plain_lists_give_the_same_results() {
    let (mut refused, mut accepted) = (0, 0);
    for seed in 0..cases(600) {
        let nodes = 1 + seed as usize % 5;
        let (cluster, _) = TestCluster::run(seed, nodes, 150, BUGS[seed as usize % BUGS.len()]);
        let (mut plain, mut persistent) =
            (FastLogChecker::new(nodes as u32), PersistentLogChecker::new(nodes as u32));
        let mut saved = vec![(persistent.clone(), persistent.digest())];
        for record in &cluster.facts {
            let (one, other) = (plain.check_fact(record), persistent.check_fact(record));
            assert_eq!(one, other, "seed {seed}, {record:?}");
            if one.is_err() {
                refused += 1;
                break;
            }
            accepted += 1;
            assert_eq!(plain.digest(), persistent.digest(), "seed {seed}, {record:?}");
            let describe = |node| (plain.describe_node(node), persistent.describe_node(node));
            let (one, other) = describe(NodeId::from_index(seed as usize % nodes));
            assert_eq!(one, other, "seed {seed}, {record:?}");
            saved.push((persistent.clone(), persistent.digest()));
        }
        assert_eq!(plain.finish(&[]), persistent.finish(&[]), "seed {seed}");
        // Later facts must not have changed the saved states.
        for (facts, (state, digest)) in saved.iter().enumerate() {
            assert_eq!(state.digest(), *digest, "seed {seed}, after {facts} facts");
        }
        let timeline = Timeline::from_facts(nodes as u32, None, &cluster.facts);
        for (facts, (_, digest)) in saved.iter().enumerate() {
            assert_eq!(timeline.after(facts).digest(), *digest, "seed {seed}");
        }
        let refusal = timeline.refused().map(|(place, _)| place);
        assert_eq!(refusal.is_some(), saved.len() <= cluster.facts.len(), "seed {seed}");
        assert!(refusal.is_none_or(|place| place + 1 == saved.len()), "seed {seed}");
    }
    assert!(refused > cases(100) && accepted > cases(50_000), "{refused} {accepted}");
}

#[test]
fn the_order_of_independent_facts_does_not_matter() {
    let (cluster, _) = TestCluster::run(7, 3, 150, Bug::None);
    let mut others = 0;
    for (place, pair) in cluster.facts.windows(2).enumerate() {
        if pair[0].node == pair[1].node || others == 200 {
            continue;
        }
        let fold = |last: [usize; 2]| {
            let mut checker = FastLogChecker::new(3);
            let first = cluster.facts[..place].iter();
            let last = last.map(|at| &cluster.facts[place + at]);
            first
                .chain(last)
                .try_for_each(|record| checker.check_fact(record))
                .map(|()| checker.digest())
        };
        // If both orders are accepted, the resulting states must be equal.
        if let (Ok(one), Ok(other)) = (fold([0, 1]), fold([1, 0])) {
            assert_eq!(one, other, "{pair:?}");
            others += 1;
        }
    }
    assert!(others > 20, "{others}");
}
