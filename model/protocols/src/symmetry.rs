//! Symmetry reduction: finds one representative for all states that differ only in the names of
//! nodes.
//!
//! If a protocol treats all nodes alike, a search has to visit only one of up to `n!` renamed
//! states. This is sound only if *every* mention of a node is renamed. A forgotten one shows up in
//! tests: the sizes of the representatives' orbits no longer add up to the number of states of a
//! full search.

#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::hash::Hash;

/// A permutation of the nodes: the new index for each old index.
pub type NodePermutation = [u8; 5];

/// A state, or a part of one, that refers to nodes.
pub trait RenameNodes: Ord + Clone + Hash + Debug + Send + Sync {
    /// Number of nodes, at most 5.
    fn node_count(&self) -> usize;

    /// Returns a copy with every mention of a node renamed, in normal form (for example with
    /// messages sorted).
    #[must_use]
    fn renamed(&self, names: &NodePermutation) -> Self;

    /// A value that describes the node at `place` independently of all names, so that renaming
    /// moves it along with the node. The more nodes it distinguishes, the fewer renamings
    /// [`RenameNodes::representative`] has to try.
    fn symmetry_key(&self, place: usize) -> u64 {
        let _ = place;
        0
    }

    /// Returns the representative: the smallest of all renamings that sort the nodes by
    /// [`RenameNodes::symmetry_key`]. All renamings of a state have the same representative. `self`
    /// must be in normal form.
    #[must_use]
    fn representative(&self) -> Self {
        let mut keys = [0; 5];
        for (place, key) in keys[..self.node_count()].iter_mut().enumerate() {
            *key = self.symmetry_key(place);
        }
        let mut least: Option<Self> = None;
        for_each_permutation(self.node_count(), &mut |names| {
            let mut sorted = [0; 5];
            for (key, name) in keys[..self.node_count()].iter().zip(names) {
                sorted[*name as usize] = *key;
            }
            if sorted[..self.node_count()].is_sorted() {
                let other = if *names == IDENTITY { self.clone() } else { self.renamed(names) };
                if least.as_ref().is_none_or(|least| other < *least) {
                    least = Some(other);
                }
            }
        });
        least.expect("some order of the nodes is sorted")
    }

    /// Number of different states that this one can be renamed to, itself included.
    fn orbit_size(&self) -> usize {
        let mut orbit = std::collections::BTreeSet::new();
        for_each_permutation(self.node_count(), &mut |names| {
            orbit.insert(self.renamed(names));
        });
        orbit.len()
    }
}

const IDENTITY: NodePermutation = [0, 1, 2, 3, 4];

/// Calls `visit` with every permutation of `nodes` nodes, by Heap's algorithm: each differs from
/// the one before by one swap.
fn for_each_permutation(nodes: usize, visit: &mut impl FnMut(&NodePermutation)) {
    let mut names = IDENTITY;
    let mut turns = [0; 5];
    visit(&names);
    let mut at = 1;
    while at < nodes {
        if turns[at] < at {
            let other = if at.is_multiple_of(2) { 0 } else { turns[at] };
            names.swap(other, at);
            visit(&names);
            turns[at] += 1;
            at = 1;
        } else {
            turns[at] = 0;
            at += 1;
        }
    }
}

/// Renames a set of nodes, in which bit 0 is the first node.
#[inline]
pub fn renamed_set(set: u8, names: &NodePermutation) -> u8 {
    (0..5).filter(|place| set >> place & 1 == 1).fold(0, |new, place| new | 1 << names[place])
}

/// Renames a node number that counts from 1, with 0 for no node.
#[inline]
pub fn renamed_number(number: u8, names: &NodePermutation) -> u8 {
    if number == 0 { 0 } else { names[number as usize - 1] + 1 }
}
