//! Computes a small set of paths that together take every reachable edge of the Raft model.
//!
//! The search is breadth-first, so the first path found to an edge is a shortest one. A path to a
//! deep edge covers many others on its way. So the deepest edge that is not covered yet gets the
//! next path, until all are covered.

use std::collections::{BTreeMap, BTreeSet};

use stateright::Model;

use super::{Coverage, Edge, digest, model_edge};
use crate::raft::{Action, Raft, Role, State};
use crate::symmetry::RenameNodes;

/// A step of a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PathStep {
    /// The step of the model.
    pub action: Action,
    /// The edge that the step takes, if steps of this kind are counted.
    pub edge: Option<Edge>,
}

/// Paths that cover the model's edges.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CoveringPaths {
    /// The paths, each from the model's first state.
    pub paths: Vec<Vec<PathStep>>,
    /// The edges that the paths take.
    pub edges: Coverage,
}

/// The search tree: for each visited state its digest and the index of its parent.
#[derive(Default)]
struct SearchTree {
    digests: Vec<u64>,
    parents: Vec<u32>,
    known: BTreeSet<u64>,
    /// For each edge the first step that takes it: the index of the state before, and the digest of
    /// the state after.
    first: BTreeMap<Edge, (u32, u64)>,
}

impl CoveringPaths {
    /// Computes the paths. On these, a newly elected leader appends an entry at once, as in almost
    /// every implementation.
    #[must_use]
    pub fn compute(raft: &Raft) -> CoveringPaths {
        let tree = SearchTree::grow(raft);
        let mut plan = CoveringPaths { paths: Vec::new(), edges: Coverage::default() };
        let mut deepest: Vec<_> = tree.first.iter().collect();
        // States are numbered in the order of the search, so a later one is at least as deep.
        deepest.sort_by_key(|(_, (state, _))| std::cmp::Reverse(*state));
        for (edge, (before, behind)) in deepest {
            if !plan.edges.contains(edge) {
                let path = tree.path(raft, *before, *behind, *edge);
                plan.edges.edges.extend(path.iter().filter_map(|step| step.edge));
                plan.paths.push(path);
            }
        }
        plan
    }
}

/// Whether a path may take this action. If a new leader has no entry of its term yet, the only
/// action allowed is to append one.
fn is_allowed(state: &State, action: Action) -> bool {
    let new = (0_u8..).zip(state.servers.iter()).find(|(_, server)| {
        server.role == Role::Leader && server.term_at(server.last_index()) != server.term
    });
    new.is_none_or(|(who, _)| action == Action::Request(who))
}

impl SearchTree {
    fn grow(raft: &Raft) -> SearchTree {
        let mut tree = SearchTree::default();
        let mut level: Vec<(u32, State)> = Vec::new();
        for state in raft.init_states() {
            tree.add(0, digest(&state));
            level.push((0, state));
        }
        let mut actions = Vec::new();
        while !level.is_empty() {
            let mut next_level = Vec::new();
            for (place, state) in level {
                raft.actions(&state, &mut actions);
                for action in actions.drain(..).filter(|action| is_allowed(&state, *action)) {
                    let Some(next) = raft.next_state(&state, action) else { continue };
                    let least = next.representative();
                    let digest = digest(&least);
                    if let Some(edge) = model_edge(&state, action, &next) {
                        tree.first.entry(edge).or_insert((place, digest));
                    }
                    if let Some(new) = tree.add(place, digest) {
                        next_level.push((new, least));
                    }
                }
            }
            level = next_level;
        }
        tree
    }

    /// Adds a state and returns its index, or `None` if it is known.
    fn add(&mut self, parent: u32, digest: u64) -> Option<u32> {
        self.known.insert(digest).then(|| {
            self.digests.push(digest);
            self.parents.push(parent);
            self.digests.len() as u32 - 1
        })
    }

    /// The path to the edge `last`. The search renames nodes on its way, so the path is followed
    /// again with fixed names.
    fn path(&self, raft: &Raft, mut at: u32, behind: u64, last: Edge) -> Vec<PathStep> {
        let mut wanted = vec![behind];
        while at > 0 {
            wanted.push(self.digests[at as usize]);
            at = self.parents[at as usize];
        }
        let mut path = Vec::new();
        let mut state = raft.init_states().remove(0);
        let mut actions = Vec::new();
        while let Some(digest_wanted) = wanted.pop() {
            raft.actions(&state, &mut actions);
            let step =
                actions.drain(..).filter(|action| is_allowed(&state, *action)).find_map(|action| {
                    let next = raft.next_state(&state, action)?;
                    let edge = model_edge(&state, action, &next);
                    let is_last = wanted.is_empty();
                    let fits = digest(&next.representative()) == digest_wanted
                        && (!is_last || edge == Some(last));
                    fits.then_some((PathStep { action, edge }, next))
                });
            let (step, next) = step.expect("the search went this way");
            path.push(step);
            state = next;
        }
        path
    }
}
