//! # `Map<_, MVReg>` brings an overwritten value back if an old state arrives late
//!
//! **Steps.** Replica 2 writes `x`, and replica 1 merges that state. Replica 1 writes 30 to `y`, and then 31. Replica 2
//! merges the state with 31, and then the older one with 30. Nothing is removed.
//!
//! **Expected:** `y` is 31, since merges commute. **Observed:** `y` has both values.
//!
//! **Cause.** The clock of a register's value covers the whole map, so it includes the write to `x`. When `Map::merge`
//! adds a new key, it takes all other writes that it knows for removals, and strips them from that clock with
//! `reset_remove`. The clock of 31 then no longer dominates that of 30.

use crdts::{CmRDT, CvRDT, MVReg, Map};

type Replica = Map<char, MVReg<u64, u8>, u8>;

fn put(state: &Replica, actor: u8, key: char, value: u64) -> Replica {
    let context = state.get(&key).derive_add_ctx(actor);
    let mut next = state.clone();
    next.apply(state.update(key, context, |register, context| register.write(value, context)));
    next
}

/// The values of `y` after a replica has merged these states.
fn result_of(mut replica: Replica, states: [&Replica; 2]) -> Vec<u64> {
    for state in states {
        replica.merge(state.clone());
    }
    replica.get(&'y').val.unwrap().read().val
}

#[test]
fn the_values_depend_on_the_order_of_the_merges() {
    let base = put(&Replica::new(), 2, 'x', 2);
    let older = put(&base, 1, 'y', 30);
    let newer = put(&older, 1, 'y', 31);
    assert_eq!(result_of(base.clone(), [&older, &newer]), [31]);
    assert_eq!(result_of(base, [&newer, &older]), [31, 30]);
}
