//! Tests of the set of visited states.

use super::*;
use schism_history::seed::Seed;

#[test]
fn a_visited_state_costs_at_most_32_bytes_and_keeps_its_first_parent() {
    let mut visited = VisitedStates::new();
    for key in 0..200_000 {
        let fingerprint = Seed(1).fork(key).0;
        let shard = &mut visited.shards()[VisitedStates::shard(fingerprint)];
        assert!(shard.insert(fingerprint, key));
        assert!(!shard.insert(fingerprint, key + 1));
    }
    assert_eq!(visited.len(), 200_000);
    assert!(visited.bytes() <= 32 * visited.len(), "{} bytes", visited.bytes());
    for key in 0..200_000 {
        assert_eq!(visited.parent(Seed(1).fork(key).0), Some(key));
    }
    assert!(!visited.contains(Seed(2).fork(0).0));
}

#[test]
fn positions_are_grouped_by_shard_in_order() {
    let prints: Vec<u64> = [70, 3, 64, 6, 3, 67].into();
    let parted = ShardPartition::by_shard(&prints);
    assert_eq!(parted.len(), 6);
    let parts: Vec<_> = [0, 1, 3, 6, 63].map(|shard| parted.part(shard)).into();
    assert_eq!(parts, [&[2][..], &[], &[1, 4, 5], &[0, 3], &[]]);
}
