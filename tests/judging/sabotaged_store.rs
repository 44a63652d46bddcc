//! Tests which sabotages are noticed by a check of a correct store.

use crate::nodes::{Behaviour, Store};
use schism::check::{CheckReport, check};
use schism::fault::Nemesis;
use schism::internal::Thoroughness;
use schism::node::{Event, Io};
use schism::spec::kv::{Get, Put};
use std::collections::BTreeMap;
use std::time::Duration;

/// A store on one machine that refuses all requests until its timer has fired once.
struct Durable(BTreeMap<u64, u64>, bool);

impl Durable {
    fn boot(io: &mut Io<Store>) -> Store {
        io.after(Duration::from_millis(5), 0);
        // After a crash there may be unsynced data. Make it durable before relying on it.
        io.disk().sync("all");
        let bytes = io.disk().get("all").unwrap_or_default();
        let numbers: Vec<u64> =
            bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        Store::new(Durable(
            numbers.as_chunks::<2>().0.iter().map(|pair| (pair[0], pair[1])).collect(),
            false,
        ))
    }
}

impl Behaviour for Durable {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } if !self.1 => io.refused(id),
            Event::Request { id, op: Put(key, value) } => {
                self.0.insert(key, value);
                let numbers = self.0.iter().flat_map(|(key, value)| [*key, *value]);
                let bytes: Vec<u8> = numbers.flat_map(u64::to_le_bytes).collect();
                io.disk().put("all", &bytes);
                io.disk().sync("all");
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => io.ok(id, self.0.get(&key).copied()),
            Event::Timer(_) => self.1 = true,
            _ => {}
        }
    }
}

fn checked(claim: Nemesis, thoroughness: Thoroughness) -> CheckReport {
    let mut check = check(Durable::boot)
        .nodes(1)
        .survives(claim)
        .linearizable()
        .cases(300)
        .seed(1)
        .named("store");
    check.settings().save = None;
    check.settings().sabotage = thoroughness;
    check.try_run(&mut |_| {}).expect("a check that can be done")
}

#[test]
fn sabotage_is_noticed_only_if_it_affects_the_claim() {
    let claim = Nemesis::new().power_loss().crashes();
    let caught = |checked: &CheckReport| {
        checked
            .tally
            .sabotage
            .iter()
            .map(|one| one.first_failing_case.is_some())
            .collect::<Vec<_>>()
    };
    let with = checked(claim.clone(), Thoroughness::Full);
    assert_eq!(caught(&with), [true, true, true, true, false, true], "{}", with.report);
    let again = checked(claim, Thoroughness::Full);
    assert_eq!(again.tally.sabotage, with.tally.sabotage, "the same cases, the same first one");
    let without = checked(Nemesis::new().crashes(), Thoroughness::Full);
    assert_eq!(caught(&without), [false, false, true, true, false, true], "{}", without.report);
    let said = "sync does nothing: NOT NOTICED, the fault model leaves power loss out";
    assert!(without.report.replace("\n            ", " ").contains(said), "{}", without.report);
}

#[test]
fn a_short_pass_runs_a_tenth_of_the_cases_and_off_runs_none() {
    let claim = Nemesis::new().power_loss();
    let short = checked(claim.clone(), Thoroughness::Short);
    assert!(short.tally.sabotage.iter().map(|one| one.tried).sum::<u64>() <= 30);
    assert!(short.report.contains("sabotage"), "{}", short.report);
    let off = checked(claim, Thoroughness::Off);
    assert!(off.tally.sabotage.is_empty() && !off.report.contains("sabotage"));
}

#[test]
fn too_few_cases_do_not_show_that_a_sabotage_goes_unnoticed() {
    // Nothing compares what clients read, so nothing notices lost data.
    let result = |cases| {
        let mut check = check(Durable::boot)
            .nodes(1)
            .survives(Nemesis::new().power_loss())
            .cases(cases)
            .seed(1);
        check.settings().save = None;
        check.settings().sabotage = Thoroughness::Full;
        let checked = check.try_run(&mut |_| {}).expect("a check that can be done");
        *checked.tally.sabotage.first().expect(&checked.report)
    };
    let (few, many) = (result(10), result(300));
    assert_eq!(few.to_string(), "sync does nothing: not noticed yet, 10 cases are too few to tell");
    assert_eq!(many.to_string(), "sync does nothing: NOT NOTICED in 300 cases");
    assert_eq!((few.is_unnoticed(), many.is_unnoticed()), (false, true));
}
