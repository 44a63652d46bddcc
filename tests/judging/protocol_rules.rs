//! The rules for logs, votes and progress, with nodes that follow a script on a `DurableLog`.

use crate::nodes::{Behaviour, Store};
use schism::check::{RunVerdict, check};
use schism::durable_log::{DurableLog, Entry, HardState, Snapshot};
use schism::fact::{Config, NodeSet};
use schism::warning::{WarningKind, WarningLevel};
use schism::{Event, Fact, Io, NodeId};
use std::time::Duration;

/// An action of one node. Each has an instant of its own, and is followed by a sync.
#[derive(Clone, Copy)]
enum Step {
    /// A term, and the node that gets the vote.
    Vote(u64, u32),
    Lead,
    Follow,
    /// An index and a term.
    Append(u64, u64),
    Commit(u64),
    Truncate(u64),
    /// Installs a snapshot of term 1 up to the first index, and keeps the entries up to the second.
    Install(u64, u64),
    Report(Fact),
}

use Step::{Append, Commit, Follow, Install, Lead, Report, Truncate, Vote};

struct Scripted {
    log: DurableLog,
    script: Vec<(u32, Step)>,
}

fn entry(index: u64, term: u64) -> Entry {
    Entry::new(index, term, vec![index as u8])
}

impl Behaviour for Scripted {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let log = &mut self.log;
        match event {
            Event::Request { id, .. } => io.ok(id, None),
            Event::Timer(position) => match self.script[position as usize].1 {
                Vote(term, node) => {
                    log.set_state(HardState { term, vote: Some(NodeId(node)), commit: 0 });
                }
                Lead => log.report_leader(true, io),
                Follow => log.report_leader(false, io),
                Append(index, term) => log.append(entry(index, term)),
                Commit(index) => log.report_commit(index, io),
                Truncate(index) => log.truncate(index),
                Install(index, last) => {
                    log.install_snapshot(Snapshot { index, term: 1, data: vec![7], config: None });
                    (index + 1..=last).for_each(|index| log.append(entry(index, 1)));
                }
                Report(fact) => io.record_fact(fact),
            },
            _ => {}
        }
        log.sync(io);
    }
}

/// The failure of three nodes that follow a script, with its explanation; empty if they pass.
fn result(parts: &[&[(u32, Step)]], denied: Option<WarningKind>) -> String {
    result_on("", parts, denied)
}

/// Like [`result`], with further words in the header of the schedule.
fn result_on(header: &str, parts: &[&[(u32, Step)]], denied: Option<WarningKind>) -> String {
    let script = parts.concat();
    let mut check = check(move |io: &mut Io<Store>| {
        for (position, (node, _)) in (0..).zip(&script) {
            if io.id() == NodeId(*node) {
                io.after(Duration::from_millis(10 * (position + 1)), position);
            }
        }
        Store::new(Scripted { log: DurableLog::open(None, io), script: script.clone() })
    });
    if let Some(kind) = denied {
        check = check.warning(kind, WarningLevel::Deny);
    }
    let schedule = format!("nodes 3 quiet {header} linger 3s settle 5s; @0ms c0 -> n1 get k1")
        .parse()
        .expect("a valid schedule");
    match check.into_cases().expect("a valid check").judge(&schedule) {
        RunVerdict::Held => String::new(),
        RunVerdict::Broken(found) => format!("{}: {}", found.failure.property, found.explanation),
        RunVerdict::Unknown(reason) => panic!("{reason}"),
    }
}

/// n1 leads term 1. Its last step is at 0.040 s.
const ELECTED: &[(u32, Step)] = &[(1, Vote(1, 1)), (2, Vote(1, 1)), (3, Vote(1, 1)), (1, Lead)];
/// n1 and n2 store entry 1.
const STORED: &[(u32, Step)] = &[(1, Append(1, 1)), (2, Append(1, 1))];
/// n1 leads term 2, too.
const ELECTED_AGAIN: &[(u32, Step)] = &[(1, Follow), (1, Vote(2, 1)), (2, Vote(2, 1)), (1, Lead)];

#[test]
fn an_election_among_fixed_members_needs_a_quorum() {
    assert_eq!(result(&[ELECTED], None), "");
    assert_eq!(
        result(&[&[(1, Vote(1, 1)), (2, Vote(1, 2)), (3, Vote(1, 3)), (1, Lead)]], None),
        "reference: n1 was elected leader of term 1 at 0.040 s, but of the voters only n1 can have voted for it; \
         since index 0, a majority of n1, n2 and n3 is needed."
    );
    // One sync may have replaced the vote of n2 by a later one.
    assert_eq!(
        result(&[&[(1, Vote(1, 1)), (2, Vote(2, 2)), (3, Vote(1, 3)), (1, Lead)]], None),
        ""
    );
}

#[test]
fn an_emptied_log_is_reported() {
    assert_eq!(result(&[ELECTED, STORED, &[(2, Truncate(0))]], None), "");
    assert_eq!(
        result(&[ELECTED, STORED, &[(1, Commit(1)), (2, Truncate(0))]], None),
        "reference: n2 removed all entries after index 0 at 0.080 s, including the protocol's own entry of term 1 at \
         index 1, which n1 had reported as committed at 0.070 s."
    );
    assert_eq!(
        result(&[ELECTED, STORED, &[(1, Truncate(0))]], None),
        "reference: n1 removed all entries after index 0 at 0.070 s, while it led term 1; its log had ended at 1."
    );
}

#[test]
fn a_follower_may_keep_its_entries_after_a_snapshot_but_not_lose_them() {
    let committed = [(1, Append(2, 1)), (2, Append(2, 1)), (1, Commit(2))];
    assert_eq!(result(&[ELECTED, STORED, &committed, &[(2, Install(1, 2))]], None), "");
    let found = result(&[ELECTED, STORED, &committed, &[(2, Install(1, 1))]], None);
    assert!(found.contains("without the protocol's own entry of term 1 at index 2"), "{found}");
}

#[test]
fn a_leader_counts_only_what_a_follower_has_stored() {
    let counts = |node| [(1, Report(Fact::Matched { follower: NodeId(node), index: 1 }))];
    assert_eq!(result(&[ELECTED, STORED, &counts(2)], None), "");
    // The reply may have been on its way while a later leader replaced the entry.
    assert_eq!(
        result(&[ELECTED, STORED, &[(2, Vote(2, 3)), (2, Append(1, 2))], &counts(2)], None),
        ""
    );
    let found = result(&[ELECTED, STORED, &counts(3)], None);
    assert!(found.ends_with("but n3 has never made it durable; its log ends at 0."), "{found}");
}

#[test]
fn a_vote_for_an_older_log_fails_since_a_durable_log_declares_raft() {
    let votes = |candidate, voter| [(candidate, Vote(2, candidate)), (voter, Vote(2, candidate))];
    assert_eq!(result(&[ELECTED, STORED, &votes(2, 3)], Some(WarningKind::StaleVote)), "");
    assert_eq!(
        result(&[ELECTED, STORED, &votes(3, 2)], None),
        "no stale-vote: n2 voted for n3 in term 2, although the candidate's log is empty and its own ends at index 1 \
         of term 1."
    );
}

#[test]
fn a_commit_of_an_earlier_term_is_a_warning_unless_all_voters_have_the_entry() {
    let commit =
        |steps| result(&[ELECTED, STORED, ELECTED_AGAIN, steps], Some(WarningKind::OldTermCommit));
    assert_eq!(commit(&[(1, Append(2, 2)), (2, Append(2, 2)), (1, Commit(2))]), "");
    assert_eq!(commit(&[(3, Append(1, 1)), (1, Commit(1))]), "");
    assert_eq!(
        commit(&[(1, Commit(1))]),
        "no old-term-commit: n1 was the first to commit index 1, which has the earlier term 1, without an entry of \
         its own term 2."
    );
}

#[test]
fn only_a_node_that_may_vote_can_overwrite_an_entry_of_an_earlier_term() {
    let configured = |index, config| Report(Fact::Configured { index, config });
    let with_learner =
        Config { voters: NodeSet(0b011), learners: NodeSet(0b100), ..Config::default() };
    let promoted = Config { voters: NodeSet(0b111), ..Config::default() };
    let is_reported = |first, pending: &[(u32, Step)]| {
        let start = [1, 2, 3].map(|node| (node, configured(0, first)));
        let steps = [&start[..], ELECTED, STORED, pending, ELECTED_AGAIN, &[(1, Commit(1))]];
        let found = result(&steps, Some(WarningKind::OldTermCommit));
        assert!(found.is_empty() || found.starts_with("no old-term-commit"), "{found}");
        !found.is_empty()
    };
    assert!(!is_reported(with_learner, &[]));
    assert!(is_reported(promoted, &[]));
    assert!(is_reported(Config { outgoing: NodeSet(0b111), ..with_learner }, &[]));
    assert!(is_reported(with_learner, &[(1, Append(2, 1)), (1, configured(2, promoted))]));
}

#[test]
fn two_leaders_keep_the_name_that_an_earlier_version_gave_them() {
    let script = [(1, Vote(1, 1)), (2, Vote(1, 2)), (3, Vote(1, 3)), (1, Lead), (2, Lead)];
    for (header, text) in [("version 5", "n1 and n2 were both"), ("version 6", "n1 was elected")] {
        let found = result_on(header, &[&script], None);
        assert!(found.starts_with(&format!("reference: {text}")), "{header}: {found}");
    }
}

#[test]
fn overlapping_changes_are_a_warning_whenever_a_library_uses_its_configuration() {
    let config = Config { voters: NodeSet(0b111), ..Config::default() };
    let facts: [&dyn Fn(u64) -> Fact; 2] =
        [&|index| Fact::ChangeProposed { index }, &|index| Fact::Configured { index, config }];
    for fact in facts {
        let change =
            |index| [(1, Append(index, 1)), (1, Report(fact(index))), (2, Append(index, 1))];
        let with = |between| {
            let steps = [ELECTED, STORED, &[(1, Commit(1))], &change(2), between, &change(3)];
            result(&steps, Some(WarningKind::OverlappingChange))
        };
        assert_eq!(with(&[(1, Commit(2))]), "");
        assert_eq!(
            with(&[]),
            "no overlapping-change: n1 began a membership change at index 3 before the one at index 2 was committed."
        );
    }
}

#[test]
fn a_follower_must_reach_the_commit_index_without_a_new_write() {
    let with = |steps| {
        let committed = [(1, Commit(1)), (2, Commit(1))];
        result(&[ELECTED, STORED, &committed, steps], Some(WarningKind::StuckFollower))
    };
    // These steps last beyond the end of the schedule.
    let late = [[(3, Follow); 400].as_slice(), &[(3, Append(1, 1)), (3, Commit(1))]].concat();
    assert_eq!(with(&late), "");
    assert_eq!(
        with(&[]),
        "no stuck-follower: n3 had committed only up to index 0 after 5 s without faults or requests, but its leader \
         n1 up to 1."
    );
}

#[test]
fn repeated_elections_without_a_fault_are_a_warning() {
    let elect = |terms: u64| {
        let steps = (1..=terms)
            .flat_map(|term| [(1, Follow), (1, Vote(term, 1)), (2, Vote(term, 1)), (1, Lead)]);
        result(&[&Vec::from_iter(steps)], Some(WarningKind::UnstableLeader))
    };
    assert_eq!(elect(4), "");
    assert_eq!(
        elect(5),
        "no unstable-leader: n1 won the last of 5 elections in 3 s without a fault."
    );
}
