//! The shrinker changes the name of a failure only from a stale read to the lost write behind it.

use crate::nodes::{Behaviour, Store};
use schism::spec::kv::{Get, Put};
use schism::{Event, Io, check};
use std::collections::BTreeMap;

/// Acknowledges the first write to each key without storing it.
#[derive(Default)]
struct DropsFirstWrites(BTreeMap<u64, Option<u64>>);

impl Behaviour for DropsFirstWrites {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                self.0.entry(key).and_modify(|stored| *stored = Some(value)).or_default();
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => io.ok(id, self.0.get(&key).copied().flatten()),
            _ => {}
        }
    }
}

#[test]
fn a_stale_read_of_a_dropped_write_is_reported_as_its_loss() {
    for seed in 1..=3 {
        let boot = |_: &mut Io<Store>| Store::new(DropsFirstWrites::default());
        let mut check = check(boot).nodes(1).linearizable().seed(seed);
        check.settings().save = None;
        let checked = check.try_run(&mut |_| {}).expect("the check is valid");
        assert!(checked.report.contains("FAILED, lost acknowledged write"), "{}", checked.report);
    }
}
