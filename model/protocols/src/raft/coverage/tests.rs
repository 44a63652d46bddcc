//! Tests with small searches and hand-written runs.

use stateright::Model;

use super::{Coverage, CoverageRow, CoveringPaths, StepCause};
use crate::raft::{Bounds, Raft};
use schism_history::id::NodeId;
use schism_history::time::Time;
use schism_reference::fact::{Fact, FactRecord};

fn small() -> Coverage {
    let bounds = Bounds { nodes: 2, terms: 1, requests: 0, restarts: 0, ..Bounds::PLAIN };
    Coverage::reachable(&Raft::with_bounds(bounds))
}

#[test]
fn a_search_covers_itself_and_an_empty_run_covers_nothing() {
    let all = small();
    for row in all.table(&all) {
        assert_eq!((row.states.0, row.edges.0, row.outside_search), (row.states.1, row.edges.1, 0));
    }
    for row in Coverage::default().table(&all) {
        assert_eq!((row.states.0, row.edges.0, row.outside_search), (0, 0, 0));
    }
}

#[test]
fn a_candidacy_in_a_run_covers_an_edge_of_the_search() {
    let told = |node, fact| FactRecord { time: Time::ZERO, order: 0, node, incarnation: 0, fact };
    let boot = Fact::Booted { applied: 0, log_last: 0 };
    let facts = [
        told(NodeId(1), boot),
        told(NodeId(2), boot),
        told(NodeId(1), Fact::BecameCandidate { term: 1 }),
    ];
    let mut run = Coverage::default();
    run.add_run(2, &facts);
    assert_eq!(run.edges().count(), 1);
    let stands = run.table(&small())[0];
    // There is a second edge, on which the other node became a candidate first.
    let want = CoverageRow {
        cause: Some(StepCause::Campaign),
        states: (1, 2),
        edges: (1, 2),
        outside_search: 0,
    };
    assert_eq!(stands, want);
}

#[test]
fn paths_cover_each_edge_that_a_leader_with_an_initial_entry_can_take() {
    let raft = Raft::with_bounds(Bounds { terms: 1, requests: 1, restarts: 0, ..Bounds::PLAIN });
    let (plan, all) = (CoveringPaths::compute(&raft), Coverage::reachable(&raft));
    let edges = plan.edges.edges().count();
    assert_eq!((edges, plan.edges.common_edges(&all), all.edges().count()), (32, 32, 49));
    assert_eq!(plan.paths.len(), 18);
    let mut walked = Coverage::default();
    for path in &plan.paths {
        // Each path was made for its last edge, which no earlier path covers.
        let last = path.last().and_then(|step| step.edge).expect("a path ends with an edge");
        assert!(!walked.contains(&last));
        walked.edges.extend(path.iter().filter_map(|step| step.edge));
    }
    assert_eq!(walked, plan.edges);
}

#[test]
fn each_step_of_a_path_is_possible() {
    let raft = Raft::with_bounds(Bounds { terms: 2, requests: 1, ..Bounds::PLAIN });
    for path in CoveringPaths::compute(&raft).paths {
        let mut state = raft.init_states().remove(0);
        for step in path {
            let mut possible = Vec::new();
            raft.actions(&state, &mut possible);
            assert!(possible.contains(&step.action), "{:?}", step.action);
            state = raft.next_state(&state, step.action).expect("it is possible");
        }
    }
}
