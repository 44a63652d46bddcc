//! Requests that arrive more than once. A store that executes them again fails the check, and one
//! that recognises them passes.

use crate::isolated_check;
use crate::nodes::{Behaviour, Store, no_quirk, store};
use schism::check::CheckVerdict;
use schism::fault::FaultKind;
use schism::spec::kv;
use schism::{Event, Io, Nemesis, RequestId};
use std::collections::BTreeMap;

/// Keeps values in memory, and the answer to each request that it has executed.
struct DeduplicatingStore {
    values: BTreeMap<u64, u64>,
    done: BTreeMap<RequestId, Option<u64>>,
}

impl Behaviour for DeduplicatingStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        let Event::Request { id, op } = event else { return };
        let answer = *self.done.entry(id).or_insert_with(|| match op {
            kv::Put(key, value) => {
                self.values.insert(key, value);
                None
            }
            kv::Get(key) => self.values.get(&key).copied(),
        });
        io.ok(id, answer);
    }
}

#[test]
fn a_store_that_executes_repeated_requests_twice_fails() {
    let check = isolated_check(store(no_quirk), "forgetful", 500).nodes(1);
    let checked = check.survives(Nemesis::new().retries()).linearizable().try_run(&mut |_| {});
    let checked = checked.expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
    assert_eq!(checked.property.as_deref(), Some("linearizable"));
    let steps = checked.counterexample.map_or(usize::MAX, |found| found.steps);
    assert_eq!(steps, 3, "{}", checked.report);
}

#[test]
fn a_store_that_recognises_repeated_requests_passes() {
    let boot = |_: &mut Io<Store>| {
        Store::new(DeduplicatingStore { values: BTreeMap::new(), done: BTreeMap::new() })
    };
    let check = isolated_check(boot, "careful", 500).nodes(1).survives(Nemesis::new().retries());
    let checked = check.linearizable().try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    assert!(checked.tally.injected.faults[FaultKind::Retries as usize] > 500);
}

#[test]
fn the_claim_everything_does_not_include_retries() {
    assert!(!Nemesis::everything().includes(FaultKind::Retries));
    let check = isolated_check(store(no_quirk), "forgetful", 500).nodes(1);
    let claim = Nemesis::everything().down_at_most(0);
    let checked = check.survives(claim).linearizable().try_run(&mut |_| {});
    let checked = checked.expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    assert_eq!(checked.tally.injected.faults[FaultKind::Retries as usize], 0);
}

#[test]
fn a_warm_up_delays_every_generated_step() {
    let times = |seconds| {
        let check = isolated_check(store(no_quirk), "slow", 1).survives(Nemesis::new().crashes());
        let cases = check.warm_up(std::time::Duration::from_secs(seconds)).into_cases();
        let steps = cases.expect("it can be checked").schedule(1).steps;
        steps.iter().filter_map(|step| Some(step.when.absolute_time()?.0)).collect::<Vec<_>>()
    };
    let expected: Vec<u64> = times(0).iter().map(|micros| micros + 5_000_000).collect();
    assert!(!expected.is_empty());
    assert_eq!(times(5), expected);
}
