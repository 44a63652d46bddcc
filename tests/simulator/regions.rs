//! Tests of regions, on a store that keeps its data in the memory of two nodes.

use crate::nodes::{Behaviour, Payload, Store};
use schism::history::Outcome;
use schism::spec::kv::{Get, Op, Put};
use schism::{Event, Io, Nemesis, NodeId, RequestId, Schedule, Trace, check};
use schism_simulator::{Recording, execute};
use std::collections::BTreeMap;

type Data = BTreeMap<u64, u64>;

/// Node 1 answers a request once its mirror has all data. After a restart, each copies the other's.
struct Mirrored {
    mirror: NodeId,
    /// `None` while the node waits for a copy.
    data: Option<Data>,
    /// A bug: any copy ends the recovery, although the request for one may still be on its way.
    is_hasty: bool,
}

#[derive(Clone, Debug)]
enum Message {
    Store(Data, RequestId, Option<u64>),
    Stored(RequestId, Option<u64>),
    /// Holds the incarnation that asks.
    Fetch(u32),
    Fetched(Data, u32),
}

fn boot(mirror: u32, io: &mut Io<Store>) -> Mirrored {
    let recovers = io.incarnation() > 0 && [1, mirror].contains(&io.id().0);
    if recovers {
        io.send(NodeId(1 + mirror - io.id().0), Payload::new(Message::Fetch(io.incarnation())));
    }
    Mirrored { mirror: NodeId(mirror), data: (!recovers).then(Data::new), is_hasty: false }
}

impl Behaviour for Mirrored {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match (event, &mut self.data) {
            (Event::Request { id, op }, Some(data)) if io.id() == NodeId(1) => {
                let answer = match op {
                    Put(key, value) => data.insert(key, value).and(None),
                    Get(key) => data.get(&key).copied(),
                };
                io.send(self.mirror, Payload::new(Message::Store(data.clone(), id, answer)));
            }
            (Event::Request { id, .. }, _) => io.refused(id),
            (Event::Message { from, body }, data) => match body.get() {
                Message::Store(copy, id, answer) if data.is_some() || self.is_hasty => {
                    *data = Some(copy);
                    io.send(from, Payload::new(Message::Stored(id, answer)));
                }
                Message::Stored(id, answer) => io.ok(id, answer),
                Message::Fetch(life) => {
                    io.send(
                        from,
                        Payload::new(Message::Fetched(data.get_or_insert_default().clone(), life)),
                    );
                }
                Message::Fetched(copy, life) if life == io.incarnation() || self.is_hasty => {
                    _ = data.get_or_insert(copy);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn is_recovering(&self) -> bool {
        self.data.is_none()
    }
}

fn run(mirror: u32, text: &str) -> Trace<Store> {
    let schedule: Schedule<Op> = format!("nodes 4 survives {text}").parse().expect(text);
    execute(&schedule, &|io| Store::new(boot(mirror, io)), Recording::ALL)
}

#[test]
fn a_mirror_in_the_same_region_loses_data_and_one_in_another_does_not() {
    let search = |mirror, claim: &str| {
        let claim: Nemesis = claim.parse().expect(claim);
        let store = check(move |io| Store::new(boot(mirror, io))).nodes(4).survives(claim);
        let mut store = store.linearizable().seed(1).cases(100);
        store.settings().save = None;
        store.try_run(&mut |_| {})
    };
    let found = search(2, "crashes regions:2+2:20ms down:1").expect("it runs");
    assert_eq!(found.clause.as_deref(), Some("lost acknowledged write"));
    assert!(found.report.contains("crash the region of n"), "{}", found.report);
    assert_eq!(found.counterexample.map(|small| (small.steps, small.nodes)), Some((2, 4)));
    for (mirror, claim) in [(3, "crashes regions:2+2:20ms down:1"), (2, "crashes down:1")] {
        let report = search(mirror, claim).expect("it runs");
        assert_eq!(report.verdict.word(), "pass", "{}", report.report);
    }
    let error = search(3, "crashes regions:3+2").err().map(|error| error.to_string());
    assert_eq!(error.as_deref(), Some("the regions have 5 nodes, but the cluster has only 4"));
}

#[test]
fn a_mistake_in_the_recovery_is_found_with_each_seed() {
    let search = |is_hasty, seed| {
        let store = check(move |io| Store::new(Mirrored { is_hasty, ..boot(2, io) })).nodes(2);
        let mut store = store.survives(Nemesis::new().crashes().down_at_most(1)).linearizable();
        (store.settings().save, store.settings().shrink_runs_max) = (None, Some(0));
        store.seed(seed).cases(1_000).try_run(&mut |_| {}).expect("it runs").property
    };
    assert!(
        (1..=schism_test_scale::cases(10))
            .all(|seed| search(true, seed).as_deref() == Some("linearizable"))
    );
    assert_eq!(search(false, 1), None);
}

#[test]
fn only_messages_between_regions_are_late_or_cut_off() {
    let answered_ms = |mirror, fault| {
        let text = format!("partitions regions:2:20ms; @0ms {fault}; @0ms c0 -> n1 put k1 1");
        let put = run(mirror, &text).history.operations.remove(0);
        matches!(put.outcome, Outcome::Ok(_)).then_some(put.completed.time.0 / 1_000)
    };
    assert_eq!([2, 3].map(|mirror| answered_ms(mirror, "heal")), [Some(12), Some(52)]);
    assert_eq!(
        [2, 3].map(|mirror| answered_ms(mirror, "isolate the region of n2")),
        [Some(12), None]
    );
}

#[test]
fn the_down_limit_counts_regions() {
    let steps = "@1ms crash n3; @2ms crash the region of n1; @3ms crash the region of n3
        @4ms crash n2; @5ms restart the region of n4; @6ms restart the region of n4";
    let notes = |claim| -> Vec<String> {
        let steps = run(2, &format!("{claim}; {steps}")).steps;
        steps.into_iter().map(|step| step.note.unwrap_or_default()).collect()
    };
    let limit = "the fault model allows 1 region down at once";
    assert_eq!(
        notes("crashes regions:2+2 down:1"),
        ["", limit, "", limit, "", "nothing to change"]
    );
    assert_eq!(notes("crashes")[1], "the fault model names no regions");
}
