//! Checks a store that is sequentially consistent but not linearizable. It passes the checks of all
//! weaker models, and each defect violates one session guarantee.
//!
//! The store keeps a list of all writes and shows each client a prefix of it. The prefix may lag
//! behind, but never gets shorter and includes the client's own writes.

use crate::isolated_check;
use crate::nodes::{Behaviour, Store};
use schism::check::{CheckReport, CheckVerdict};
use schism::spec::kv::{Get, Put};
use schism::{ClientId, Event, Io, Nemesis};
use schism_history::consistency::ConsistencyModel;
use std::collections::BTreeMap;

/// A defect of the store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    None,
    /// A client may not see its own writes.
    MissesOwnWrites,
    /// A client may see an older state than before.
    ReadsOlderState,
    /// A write is inserted before the last one if both are by the same client.
    ReordersOwnWrites,
    /// A write is inserted before the last one if its client has already seen that one.
    OvertakesSeenWrites,
}

struct LaggingStore {
    defect: Defect,
    log: Vec<(ClientId, u64, u64)>,
    /// Length of the prefix that each client has seen.
    seen: BTreeMap<ClientId, usize>,
    reads: usize,
}

impl LaggingStore {
    fn write(&mut self, client: ClientId, key: u64, value: u64) {
        let seen = self.seen.get(&client).copied().unwrap_or(0);
        let before_last = self.log.last().is_some_and(|(author, of, _)| {
            let own = *author == client;
            *of == key
                && match self.defect {
                    Defect::ReordersOwnWrites => own,
                    Defect::OvertakesSeenWrites => !own && seen == self.log.len(),
                    _ => false,
                }
        });
        let place = self.log.len() - usize::from(before_last);
        self.log.insert(place, (client, key, value));
        for seen in self.seen.values_mut().filter(|seen| **seen > place) {
            *seen += 1;
        }
        if self.defect != Defect::MissesOwnWrites {
            let seen = self.seen.entry(client).or_insert(0);
            *seen = (place + 1).max(*seen);
        }
    }

    fn read(&mut self, client: ClientId, key: u64) -> Option<u64> {
        self.reads += 1;
        let behind = self.log.len().saturating_sub(self.reads % 3);
        let seen = self.seen.entry(client).or_insert(0);
        if self.defect == Defect::ReadsOlderState {
            *seen = 0;
        }
        *seen = behind.max(*seen);
        let shown = self.log[..*seen].iter().rev();
        shown.into_iter().find(|(_, of, _)| *of == key).map(|(_, _, value)| *value)
    }
}

impl Behaviour for LaggingStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, op: Put(key, value) } => {
                self.write(id.client, key, value);
                io.ok(id, None);
            }
            Event::Request { id, op: Get(key) } => {
                let found = self.read(id.client, key);
                io.ok(id, found);
            }
            _ => {}
        }
    }
}

fn check_store(defect: Defect, model: Option<ConsistencyModel>) -> CheckReport {
    check_cases(defect, model, 20_000)
}

/// A check that should pass runs all its cases, so it has fewer.
fn check_briefly(defect: Defect, model: ConsistencyModel) -> CheckReport {
    check_cases(defect, Some(model), schism_test_scale::by_scale(100, 1_000, 20_000))
}

fn check_cases(defect: Defect, model: Option<ConsistencyModel>, cases: u64) -> CheckReport {
    let boot = move |_: &mut Io<Store>| {
        Store::new(LaggingStore { defect, log: Vec::new(), seen: BTreeMap::new(), reads: 0 })
    };
    let check = isolated_check(boot, "lagging", cases).seed(8).nodes(1).survives(Nemesis::new());
    let check = match model {
        Some(model) => check.consistent(model),
        None => check.linearizable(),
    };
    check.try_run(&mut |_| {}).expect("it can be checked")
}

const SESSION_MODELS: [ConsistencyModel; 5] = [
    ConsistencyModel::Session,
    ConsistencyModel::ReadYourWrites,
    ConsistencyModel::MonotonicReads,
    ConsistencyModel::MonotonicWrites,
    ConsistencyModel::WritesFollowReads,
];

#[test]
fn a_lagging_store_is_sequentially_consistent_but_not_linearizable() {
    for model in SESSION_MODELS.into_iter().chain([ConsistencyModel::Sequential]) {
        let checked = check_briefly(Defect::None, model);
        assert_eq!(checked.verdict, CheckVerdict::Pass, "{model}: {}", checked.report);
        assert_eq!(checked.tally.unknown, 0, "{model}: {}", checked.report);
    }
    let checked = check_store(Defect::None, None);
    assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
}

#[test]
#[ignore = "needs much time"]
fn soak_each_defect_violates_its_guarantee_and_all_stronger_models() {
    for (defect, model, clause) in [
        (Defect::MissesOwnWrites, ConsistencyModel::ReadYourWrites, "read your writes"),
        (Defect::ReadsOlderState, ConsistencyModel::MonotonicReads, "monotonic reads"),
        (Defect::ReordersOwnWrites, ConsistencyModel::MonotonicWrites, "monotonic writes"),
        (Defect::OvertakesSeenWrites, ConsistencyModel::WritesFollowReads, "writes follow reads"),
    ] {
        let found = check_store(defect, Some(model));
        assert_eq!(found.verdict, CheckVerdict::Fail, "{model}: {}", found.report);
        assert_eq!(found.property.as_deref(), Some("consistent"), "{}", found.report);
        assert_eq!(found.clause.as_deref(), Some(clause), "{}", found.report);
        let steps = found.counterexample.as_ref().map_or(usize::MAX, |found| found.steps);
        assert!(steps <= 8, "{steps} steps: {}", found.report);
        for model in [ConsistencyModel::Session, ConsistencyModel::Sequential] {
            let found = check_store(defect, Some(model));
            assert_eq!(found.verdict, CheckVerdict::Fail, "{model}: {}", found.report);
        }
    }
}

/// The guarantees are independent of each other.
#[test]
fn each_defect_leaves_other_guarantees_intact() {
    for (defect, model) in [
        (Defect::MissesOwnWrites, ConsistencyModel::MonotonicReads),
        (Defect::MissesOwnWrites, ConsistencyModel::MonotonicWrites),
        (Defect::OvertakesSeenWrites, ConsistencyModel::MonotonicReads),
        (Defect::ReordersOwnWrites, ConsistencyModel::MonotonicReads),
    ] {
        let found = check_briefly(defect, model);
        assert_eq!(found.verdict, CheckVerdict::Pass, "{model}: {}", found.report);
    }
}
