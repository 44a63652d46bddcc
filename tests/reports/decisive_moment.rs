//! Tests that a report names the moment at which a failure became certain.

use crate::nodes::{Behaviour, Store};
use schism::check::{CheckReport, check};
use schism::fault::Nemesis;
use schism::node::{Event, Io};
use schism::spec::kv::{Get, Put};
use schism_search::saved_failure::SavedFailure;

/// Registers that are written to disk, but never synced.
struct Registers(Vec<u8>);

impl Behaviour for Registers {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                let pair = [key as u8, value as u8];
                self.0.extend(pair);
                io.disk().append("pairs", &pair);
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let mut pairs = self.0.as_chunks::<2>().0.iter().rev();
                let found = pairs.find(|pair| u64::from(pair[0]) == key);
                io.ok(id, found.map(|pair| u64::from(pair[1])));
            }
            _ => {}
        }
    }
}

fn replay(schedule: &str) -> CheckReport {
    let boot = |io: &mut Io<Store>| Store::new(Registers(io.disk().read("pairs").to_vec()));
    let mut check = check(boot).nodes(1).survives(Nemesis::new().power_loss()).linearizable();
    check.settings().save = None;
    let saved = SavedFailure::parse(schedule);
    check.named("register").replay(&saved, None, "it").expect("it can be replayed")
}

#[test]
fn a_write_is_lost_with_the_power_and_noticed_later() {
    let report = replay(
        "nodes 1  quiet  survives power-loss\n@10ms  c0 -> n1  put k1 7\n@90ms  power-loss n1",
    )
    .report;
    let expected = "lost at 0.090 s, n1 lost power. With no further steps, 20 of 20 runs \
                    fail from there, but 0 of 20 from the event before (0.012 s) noticed";
    let words = report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(expected), "{report}");
    assert!(
        words.contains("n1 `pairs`: the power loss cut it from 2 to 0 bytes steps"),
        "{report}"
    );
    assert!(report.contains("\n  noticed   at 0.5"), "{report}");
}

#[test]
fn a_failure_that_shows_at_once_has_no_decisive_moment() {
    let report = replay(
        "nodes 1  quiet  survives power-loss\n@10ms  c0 -> n1  put k1 7\n@90ms  power-loss n1\n\
         @+0ms  restart n1\n@+0ms  c0 -> n1  get k1",
    )
    .report;
    assert!(report.contains("FAILED"), "{report}");
    assert!(!report.contains("  noticed "), "{report}");
}
