//! Searches the protocol models completely. Their exact counts must be the same in Stateright's own
//! search and for any number of threads, and each known bug must be found by a shortest path.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use schism::explorer::Explorer;

use super::{checked_counts, orbits, shortest_violation};
use crate::bit_packing::BitPack;
use crate::isr::{self, Isr};
use crate::raft::{Bounds, Bug, Raft, Rules, State};
use crate::search::{ExplorationEnd, ExploreBuilder, Packing, explore};
use crate::swim::{self, Swim};
use crate::symmetry::RenameNodes;
use schism_reference::Clause;

const RAFT_SMALL: Bounds = Bounds { terms: 2, restarts: 0, ..Bounds::PLAIN };

fn search_raft(bug: Option<Bug>, bounds: Bounds) -> ExploreBuilder<Raft> {
    explore(Raft::with_bounds(bounds).with_bug(bug))
        .symmetry(RenameNodes::representative)
        .packed(PACKING)
}

const PACKING: Packing<State> = Packing { pack: BitPack::pack, unpack: BitPack::unpack };

#[test]
#[ignore = "needs some seconds"]
fn soak_stateright_finds_the_same_states_of_raft() {
    for (bounds, generated, distinct) in [
        (Bounds { nodes: 2, terms: 2, messages: 2, ..Bounds::PLAIN }, 148_175, 35_620),
        (Bounds { terms: 1, messages: 2, restarts: 0, ..Bounds::PLAIN }, 373_744, 90_620),
        (RAFT_SMALL, 301_978, 113_235),
    ] {
        assert_eq!(checked_counts(&Raft::with_bounds(bounds)), (generated, distinct));
    }
}

/// Small bounds with only one request and one term.
const RAFT_TINY: Bounds = Bounds { terms: 1, requests: 1, ..RAFT_SMALL };

/// Small bounds with snapshots, with changes of one voter, and with a joint configuration.
const RAFT_WITH_CHANGES: [Bounds; 4] = [
    Bounds { terms: 2, snapshots: 2, ..RAFT_TINY },
    Bounds { terms: 2, changes: 1, ..RAFT_TINY },
    Bounds { joint: 1, requests: 2, ..RAFT_TINY },
    Bounds { voters: 2, changes: 2, snapshots: 1, ..RAFT_TINY },
];

#[test]
#[ignore = "needs some seconds"]
fn soak_stateright_finds_the_same_states_of_raft_with_snapshots_and_changes() {
    let counts = [(287_116, 85_182), (249_982, 86_553), (262_762, 107_051), (95_511, 33_942)];
    let found = RAFT_WITH_CHANGES.map(|bounds| checked_counts(&Raft::with_bounds(bounds)));
    assert_eq!(found, counts);
    // Other rules change the number of states, but the model stays sound.
    let counts = [(1_180_219, 452_480), (531_159, 182_946)];
    let models = [RAFT_WITH_CHANGES[2], RAFT_WITH_CHANGES[3]].map(Raft::with_bounds);
    let found = models.map(|model| checked_counts(&model.with_rules(Rules::ETCD)));
    assert_eq!(found, counts);
}

#[test]
#[ignore = "needs some seconds"]
fn soak_symmetry_reduction_of_raft_keeps_exactly_the_reachable_states() {
    let bounds = Bounds { terms: 2, requests: 1, restarts: 1, ..RAFT_SMALL };
    for bounds in RAFT_WITH_CHANGES.into_iter().chain([bounds]) {
        let all = explore(Raft::with_bounds(bounds)).run(&mut |_| {}).progress.distinct;
        let mut representatives = 0;
        let sum = orbits(&Raft::with_bounds(bounds), RenameNodes::representative, |state| {
            representatives += 1;
            state.orbit_size()
        });
        assert_eq!(sum, all, "{bounds:?}");
        assert!(representatives * 5 < all, "{representatives} of {all}");
    }
}

/// The usual bounds have twenty times as many states; `.ci/counts` searches them.
#[test]
#[ignore = "needs some seconds"]
fn soak_raft_is_sound_and_the_same_for_any_number_of_threads() {
    let one = search_raft(None, Bounds::PLAIN).jobs(1).run(&mut |_| {});
    assert_eq!(one.end, ExplorationEnd::Complete);
    assert_eq!((one.progress.generated, one.progress.distinct), (3_762_758, 1_116_519));
    let four = search_raft(None, Bounds::PLAIN).jobs(4).run(&mut |_| {});
    assert_eq!((one.end, one.progress.depth), (four.end, four.progress.depth));
    assert_eq!(one.progress.generated, four.progress.generated);
    assert_eq!(one.progress.distinct, four.progress.distinct);
    assert_eq!(one.findings, four.findings);
}

#[test]
fn a_forgotten_vote_is_found_in_two_steps() {
    let bounds = Bounds { restarts: 1, ..RAFT_SMALL };
    let (clause, path) = shortest_violation(&search_raft(Some(Bug::VoteForgotten), bounds));
    assert_eq!((clause, path.len()), (Clause::VoteNeverChanges.name(), 2));
}

#[test]
fn an_answer_before_replication_is_found_in_13_steps() {
    let (clause, path) = shortest_violation(&search_raft(Some(Bug::AckedAlone), RAFT_SMALL));
    assert_eq!((clause, path.len()), (Clause::NoAcknowledgedWriteIsLost.name(), 13));
}

/// Figure 8 of the Raft paper. The search visits twelve million states before it finds this.
#[test]
#[ignore = "needs 20 seconds"]
fn soak_a_commit_of_an_older_terms_entry_is_found_in_28_steps() {
    let bounds = Bounds { terms: 4, ..Bounds::PLAIN };
    let (clause, path) = shortest_violation(&search_raft(Some(Bug::OldTermCommitted), bounds));
    assert_eq!((clause, path.len()), (Clause::LeaderIsComplete.name(), 28));
}

#[test]
fn a_vote_for_a_shorter_log_is_found_in_12_steps() {
    let (clause, path) = shortest_violation(&search_raft(Some(Bug::LogNotCompared), RAFT_SMALL));
    assert_eq!((clause, path.len()), (Clause::LeaderIsComplete.name(), 12));
}

/// The bug that Ongaro reported in 2015: each change affects one voter, but the quorums of two
/// concurrent changes need not have a node in common.
#[test]
#[ignore = "needs 10 seconds"]
fn soak_overlapping_membership_changes_are_found_in_25_steps() {
    let (clause, path) =
        shortest_violation(&search_raft(Some(Bug::TwoChanges), Bug::TwoChanges.bounds()));
    assert_eq!((clause, path.len()), (Clause::LeaderIsComplete.name(), 25));
}

#[test]
fn a_log_that_contradicts_its_snapshot_is_found_in_17_steps() {
    let (clause, path) =
        shortest_violation(&search_raft(Some(Bug::SuffixKept), Bug::SuffixKept.bounds()));
    assert_eq!((clause, path.len()), (Clause::LogsMatch.name(), 17));
}

const ISR_SMALL: isr::Bounds =
    isr::Bounds { nodes: 3, epochs: 2, requests: 1, messages: 1, restarts: 1, losses: 1 };

#[test]
#[ignore = "needs some seconds"]
fn soak_stateright_finds_the_same_states_of_in_sync_replication() {
    let bounds = isr::Bounds { restarts: 0, ..ISR_SMALL };
    assert_eq!(checked_counts(&Isr { bounds, bug: None }), (474_886, 129_745));
}

#[test]
#[ignore = "needs some seconds"]
fn soak_symmetry_reduction_of_in_sync_replication_keeps_all_states() {
    let model = Isr { bounds: isr::Bounds { restarts: 0, ..ISR_SMALL }, bug: None };
    let sum = orbits(&model, RenameNodes::representative, RenameNodes::orbit_size);
    assert_eq!(sum, explore(model).run(&mut |_| {}).progress.distinct);
}

#[test]
#[ignore = "needs some seconds"]
fn soak_in_sync_replication_keeps_what_it_acknowledged_while_one_replica_loses_its_writes() {
    let model = Isr { bounds: isr::Bounds { requests: 2, ..ISR_SMALL }, bug: None };
    let found = explore(model).symmetry(RenameNodes::representative).run(&mut |_| {});
    assert_eq!(found.end, ExplorationEnd::Complete);
    let progress = found.progress;
    assert_eq!((progress.generated, progress.distinct), (2_358_954, 472_318));
}

#[test]
#[ignore = "needs some seconds"]
fn soak_each_bug_of_in_sync_replication_is_found_in_its_fewest_steps() {
    for (bug, clause, steps) in [
        (isr::Bug::UncleanElection, Clause::OneEntryAtAnIndex, 20),
        (isr::Bug::TruncatedToWatermark, Clause::OneEntryAtAnIndex, 21),
        (isr::Bug::AckedAlone, Clause::NoAcknowledgedWriteIsLost, 13),
        (isr::Bug::LastReplica, Clause::OneEntryAtAnIndex, 21),
    ] {
        let model = Isr { bounds: isr::Bounds { requests: 2, ..ISR_SMALL }, bug: Some(bug) };
        let (found, path) =
            shortest_violation(&explore(model).symmetry(RenameNodes::representative));
        assert_eq!((found, path.len()), (clause.name(), steps), "{bug:?}: {path:#?}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_replica_that_never_rejoins_breaks_no_safety_clause() {
    let model = Isr { bounds: ISR_SMALL, bug: Some(isr::Bug::OutForGood) };
    let found = explore(model).symmetry(RenameNodes::representative).run(&mut |_| {});
    assert_eq!(found.end, ExplorationEnd::Complete);
}

const SWIM_SMALL: swim::Bounds = swim::Bounds { nodes: 3, suspicions: 1, messages: 1, crashes: 1 };

#[test]
fn stateright_finds_the_same_states_of_swim() {
    assert_eq!(checked_counts(&Swim { bounds: SWIM_SMALL, bug: None }), (36_415, 9_697));
}

#[test]
fn symmetry_reduction_of_swim_keeps_all_states() {
    let model = Swim { bounds: SWIM_SMALL, bug: None };
    let sum = orbits(&model, RenameNodes::representative, RenameNodes::orbit_size);
    assert_eq!(sum, explore(model).run(&mut |_| {}).progress.distinct);
}

#[test]
fn no_member_that_answers_is_declared_down() {
    let model = Swim { bounds: swim::Bounds { messages: 2, ..SWIM_SMALL }, bug: None };
    let found = explore(model).symmetry(RenameNodes::representative).run(&mut |_| {});
    assert_eq!(found.end, ExplorationEnd::Complete);
    let progress = found.progress;
    assert_eq!((progress.generated, progress.distinct), (156_069, 27_351));
}

#[test]
fn each_bug_of_swim_is_found_in_its_fewest_steps() {
    for (bug, property, steps) in [
        (swim::Bug::RefutedWithoutNewIncarnation, "a responsive member is not declared down", 5),
        (swim::Bug::DownForgotten, "a member that is down stays down", 5),
    ] {
        let model = Swim { bounds: SWIM_SMALL, bug: Some(bug) };
        let (found, path) =
            shortest_violation(&explore(model).symmetry(RenameNodes::representative));
        assert_eq!((found, path.len()), (property, steps), "{bug:?}: {path:#?}");
    }
}

#[test]
fn outdated_news_about_a_member_breaks_no_safety_clause() {
    let model = Swim {
        bounds: swim::Bounds { messages: 2, ..SWIM_SMALL },
        bug: Some(swim::Bug::OldNewsBelieved),
    };
    let found = explore(model).symmetry(RenameNodes::representative).run(&mut |_| {});
    assert_eq!(found.end, ExplorationEnd::Complete);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the server needs a thread of its own")]
fn the_explorer_shows_the_steps_of_a_model() {
    let explorer = Explorer::open(Raft::with_bounds(Bounds::PLAIN).with_bug(Bug::VoteForgotten), 0);
    let explorer = explorer.expect("there is a free port");
    let port = explorer.port().expect("it is bound");
    std::thread::spawn(move || explorer.serve());
    let get = |path: &str| {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("it listens");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("it listens");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("the answer is text, and ends");
        text
    };
    let states = get("/.states/0");
    for part in ["HTTP/1.1 200 OK", "n1 times out", "n3 crashes and restarts", "<svg"] {
        assert!(states.contains(part), "{part}: {states}");
    }
    assert!(get("/.states/7").starts_with("HTTP/1.1 404 Not Found"));
}
