//! Tests of symmetry reduction.

use super::*;
use std::collections::BTreeSet;

#[test]
fn every_permutation_is_visited_once() {
    for (nodes, count) in [(1, 1), (2, 2), (3, 6), (4, 24), (5, 120)] {
        let mut told = Vec::new();
        for_each_permutation(nodes, &mut |names| told.push(*names));
        assert_eq!(told.len(), count);
        assert_eq!(told.iter().collect::<BTreeSet<_>>().len(), count);
    }
}
