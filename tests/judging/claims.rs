//! Tests that a check blames no system for what it did not claim. The system is a store that keeps
//! its data only in memory, so a node that restarts has to copy it from the others.

use crate::nodes::{Behaviour, Payload, Store};
use schism::check::{Check, CheckReport, CheckVerdict, check};
use schism::fault::Nemesis;
use schism::id::{NodeId, RequestId};
use schism::node::{Event, Io};
use schism::schedule::Timing;
use schism::spec::kv::{Get, Put};
use schism::trace::EventKind;
use schism_simulator::{Recording, execute};
use std::collections::BTreeMap;
use std::time::Duration;

/// The node that handles all requests.
const PRIMARY: NodeId = NodeId(1);

/// A node of the store. The primary answers a request once another node has a copy of all values,
/// so the store survives the loss of one node, and a single node never answers.
struct MemoryStore {
    /// A planted bug: the primary answers before it sends the copies.
    answers_early: bool,
    /// Whether it reports that it is recovering.
    reports_recovery: bool,
    peers: Vec<NodeId>,
    /// The nodes from which this one still needs a copy, after a restart.
    missing: Vec<NodeId>,
    version: u64,
    values: BTreeMap<u64, u64>,
    /// Requests that wait for a copy of this version, with their results.
    pending: Vec<(u64, RequestId, Option<u64>)>,
}

#[derive(Clone, Debug)]
enum Message {
    /// Asks for a copy. Holds the incarnation of the sender.
    Fetch(u32),
    /// All values, with their version and the incarnation that asked for them.
    Copy(Option<u32>, u64, BTreeMap<u64, u64>),
    Copied(u64),
}

impl MemoryStore {
    fn boot((answers_early, reports_recovery): (bool, bool), io: &mut Io<Store>) -> MemoryStore {
        let peers = io.peers();
        let missing = match io.id() {
            _ if io.incarnation() == 0 => Vec::new(),
            PRIMARY => peers.clone(),
            _ => vec![PRIMARY],
        };
        let fetch = Payload::new(Message::Fetch(io.incarnation()));
        io.send_all(missing.iter().map(|node| (*node, fetch.clone())));
        MemoryStore {
            answers_early,
            reports_recovery,
            peers,
            missing,
            version: 0,
            values: BTreeMap::new(),
            pending: Vec::new(),
        }
    }

    fn copy(&self, asked_by: Option<u32>) -> Payload {
        Payload::new(Message::Copy(asked_by, self.version, self.values.clone()))
    }

    fn send_copies(&mut self, io: &mut Io<Store>) {
        self.version += 1;
        io.send_all(self.peers.iter().map(|node| (*node, self.copy(None))));
    }

    fn receive_copy(&mut self, from: NodeId, version: u64, io: &mut Io<Store>) {
        self.missing.retain(|node| *node != from);
        if io.id() != PRIMARY {
            io.send(from, Payload::new(Message::Copied(version)));
        } else if self.missing.is_empty() {
            self.send_copies(io);
        }
    }
}

impl Behaviour for MemoryStore {
    fn step(&mut self, event: Event<Store>, io: &mut Io<Store>) {
        match event {
            Event::Request { id, .. } if io.id() != PRIMARY || !self.missing.is_empty() => {
                io.refused(id);
            }
            Event::Request { id, op } => {
                let result = match op {
                    Put(key, value) => {
                        self.values.insert(key, value);
                        None
                    }
                    Get(key) => self.values.get(&key).copied(),
                };
                if self.answers_early {
                    io.ok(id, result);
                } else {
                    self.pending.push((self.version + 1, id, result));
                }
                self.send_copies(io);
            }
            Event::Message { from, body } => match body.get() {
                Message::Fetch(incarnation) if self.missing.is_empty() => {
                    io.send(from, self.copy(Some(incarnation)));
                }
                // The primary needs copies that were made after it went down.
                Message::Copy(asked_by, version, values)
                    if io.id() != PRIMARY || asked_by == Some(io.incarnation()) =>
                {
                    if version >= self.version {
                        (self.version, self.values) = (version, values);
                    }
                    self.receive_copy(from, version, io);
                }
                Message::Copied(version) => {
                    for (_, id, result) in self.pending.extract_if(.., |(at, ..)| *at <= version) {
                        io.ok(id, result);
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn is_recovering(&self) -> bool {
        self.reports_recovery && !self.missing.is_empty()
    }
}

fn store(answers_early: bool, claim: Nemesis) -> Check<Store> {
    store_with((answers_early, true), claim)
}

/// A check whose nodes need 80 ms to recover. `options` are the first two fields of the store.
fn store_with(options: (bool, bool), claim: Nemesis) -> Check<Store> {
    let mut check = check(move |io| Store::new(MemoryStore::boot(options, io)))
        .survives(claim)
        .linearizable()
        .timing(Timing { latency: Duration::from_millis(40), ..Timing::DEFAULT })
        .cases(3_000)
        .seed(1)
        .named("store");
    check.settings().save = None;
    check
}

fn run(check: Check<Store>) -> CheckReport {
    check.try_run(&mut |_| {}).expect("a check that can be done")
}

/// The failure, the number of nodes and the steps of the counterexample.
fn counterexample(check: Check<Store>) -> (String, u32, usize) {
    let report = run(check);
    assert_eq!(report.verdict, CheckVerdict::Fail, "{}", report.report);
    let found = report.counterexample.expect("it failed");
    (report.property.expect("it failed"), found.nodes, found.steps)
}

#[test]
fn a_cluster_does_not_shrink_below_the_size_that_was_claimed() {
    let claim = || Nemesis::new().crashes().down_at_most(1);
    let linearizable = "linearizable".to_owned();
    // The bug needs a crash of the primary. A single node would lose its data without any bug.
    let hasty = || store(true, claim());
    for (check, expected) in [(hasty(), 3), (hasty().nodes(5), 5), (hasty().nodes(4..=6), 4)] {
        let (property, nodes, _) = counterexample(check);
        assert_eq!((&property, nodes), (&linearizable, expected));
    }
}

#[test]
fn a_cluster_does_not_shrink_to_a_size_that_does_not_work_without_faults() {
    // Without a limit, all nodes may lose their data at once, and none of them can recover.
    let (property, nodes, steps) = counterexample(store(false, Nemesis::new().crashes()));
    assert_eq!((property.as_str(), nodes), ("converges", 3), "{steps} steps");
    assert!(steps > 0, "a single node never answers, but the claim is about three");
}

#[test]
fn a_node_that_is_recovering_counts_as_down() {
    let claim = || Nemesis::new().crashes().down_at_most(1);
    let healthy = run(store_with((false, true), claim()).cases(schism_test_scale::cases(3_000)));
    assert_eq!(healthy.verdict, CheckVerdict::Pass, "{}", healthy.report);
    // The same store, if it does not say when it has recovered: the next crash comes too early.
    let (property, nodes, _) = counterexample(store_with((false, false), claim()));
    assert_eq!((property.as_str(), nodes), ("converges", 3));
}

#[test]
fn a_run_shows_when_a_node_recovers_and_which_fault_had_no_effect_because_of_it() {
    let text = "nodes 3 latency 40ms survives crashes down:1
        @10ms crash n2; @20ms restart n2; @99ms crash n3; @101ms crash n3";
    let schedule = text.parse().expect("a schedule");
    let boot = |io: &mut Io<Store>| Store::new(MemoryStore::boot((false, true), io));
    let trace = execute(&schedule, &boot, Recording { events: true, ..Recording::ALL });
    let notes: Vec<_> = trace.steps.iter().map(|step| step.note.as_deref()).collect();
    let note = "the fault model allows 1 down at once, and n2 is still recovering";
    assert_eq!(notes, [None, None, Some(note), None]);
    let recovery = trace.events.iter().filter_map(|record| match record.kind {
        EventKind::Recovering(recovering) => {
            Some((record.node, record.at.time.0 / 1_000, recovering))
        }
        _ => None,
    });
    let n2 = Some(NodeId(2));
    assert_eq!(recovery.take(2).collect::<Vec<_>>(), [(n2, 20, true), (n2, 100, false)]);
}

#[test]
fn an_invalid_number_of_nodes_is_an_error() {
    #[expect(clippy::reversed_empty_ranges, reason = "this is the mistake")]
    let sizes = [
        (store(false, Nemesis::new()).nodes(0), "a cluster needs at least 1 node"),
        (store(false, Nemesis::new()).nodes(0..=3), "a cluster needs at least 1 node"),
        (
            store(false, Nemesis::new()).nodes(5..=3),
            "the range of nodes 5..=3 is empty: write the smaller number first",
        ),
    ];
    for (check, message) in sizes {
        let error = check.try_run(&mut |_| {}).expect_err("it is invalid");
        assert_eq!(error.to_string(), message);
    }
}
