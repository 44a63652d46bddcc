//! Checks the headlines of failures against the history alone, with no code of the checkers.

use super::tests::run;
use schism::check::RunVerdict;
use schism::history::{History, Moment, Operation, Outcome};
use schism::seed::{Draws, Seed};
use schism::spec::Spec;
use schism::spec::kv::{Answer, Get, Op, Put, PutGet};
use schism::verdict::Violation;
use schism::{ClientId, NodeId, RequestId, Time};
use schism_history::linearizability::{Finding, check};
use std::collections::BTreeMap;

/// An operation on a register, in the words of reports.
struct Access {
    node: NodeId,
    key: String,
    is_read: bool,
    is_final: bool,
    is_acknowledged: bool,
    /// The value that it wrote or found.
    value: String,
}

fn accesses<S: Spec>(history: &History<S>) -> Vec<Access> {
    let access = |operation: &Operation<S>| {
        let text = operation.op.to_string();
        let words: Vec<&str> = text.split(' ').collect();
        let value = match (&operation.outcome, words.get(2)) {
            (_, Some(written)) => (*written).to_owned(),
            (Outcome::Ok(answer), None) => answer.to_string(),
            (_, None) => String::new(),
        };
        Access {
            node: operation.node.expect("a node"),
            key: words[1].to_owned(),
            is_read: words[0] == "get",
            is_final: operation.is_probe(),
            is_acknowledged: matches!(operation.outcome, Outcome::Ok(_)),
            value,
        }
    };
    history.operations.iter().map(access).collect()
}

/// Panics unless the history shows what the headline says. Each value must be written once.
fn verify<S: Spec>(history: &History<S>, violation: &Violation) {
    let all = accesses(history);
    let blamed = &all[*violation.operations.last().expect("an operation")];
    let of_key = || all.iter().filter(|access| access.key == blamed.key);
    let finals = of_key().filter(|it| it.is_final && it.is_read && it.is_acknowledged);
    let finals: BTreeMap<NodeId, &String> = finals.map(|read| (read.node, &read.value)).collect();
    let holders = |value: &String| finals.values().filter(|found| **found == value).count();
    let write_of = |value: &String| of_key().find(|it| !it.is_read && it.value == *value);
    let is_true = match violation.headline.split(':').next().expect("a headline") {
        "lost acknowledged write" => {
            let lost = violation.headline.rsplit(' ').next().expect("a value").to_owned();
            write_of(&lost).is_some_and(|write| write.is_acknowledged) && holders(&lost) == 0
        }
        "dirty read" => {
            write_of(&blamed.value).is_some_and(|write| !write.is_acknowledged)
                && !finals.is_empty()
                && holders(&blamed.value) == 0
        }
        "the nodes differ" => {
            let most = finals.values().map(|value| holders(value)).max().expect("final reads");
            let has_majority = finals.values().filter(|it| holders(it) == most).count() == most;
            let is_blamed = |value: &String| !has_majority || holders(value) < most;
            let nodes = finals.iter().filter(|(_, value)| is_blamed(value)).map(|(node, _)| *node);
            most < finals.len()
                && is_blamed(&blamed.value)
                && nodes.eq(violation.nodes.iter().copied())
        }
        "stale read" => {
            let named = violation.operations.iter().map(|place| &all[*place]);
            let mut newer = named.filter(|other| other.value != blamed.value);
            blamed.is_read && newer.any(|other| other.is_acknowledged)
        }
        _ => true,
    };
    assert!(is_true, "{violation:#?}\n{history:#?}");
}

/// Clients write and read one after the other, and then the checker reads each node.
fn random_run(draws: &mut Draws) -> History<PutGet> {
    let (steps, nodes) = (2 + draws.below(4), 1 + draws.below(4));
    let (mut written, mut found) = (vec![None], None);
    let operation = |number: u64| {
        let is_final = number >= steps;
        let node = if is_final { number - steps } else { draws.below(nodes) };
        let (op, outcome): (Op, _) = if !is_final && draws.chance(2, 3) {
            written.push(Some(number + 1));
            let answer = PutGet::apply(&mut PutGet::init(), &Put(1, number + 1));
            (
                Put(1, number + 1),
                if draws.chance(1, 2) { Outcome::Ok(answer) } else { Outcome::Unknown },
            )
        } else {
            if number <= steps || draws.chance(1, 3) {
                found = written[draws.below(written.len() as u64) as usize];
            }
            (Get(1), Outcome::Ok(Answer(found)))
        };
        let client = if is_final { ClientId::PROBE } else { ClientId(0) };
        let at = |half: u64| Moment { order: 2 * number + half, time: Time(2 * number + half) };
        let pending = Operation::pending(RequestId { client, number: number as u32 }, op, at(0));
        Operation { node: Some(NodeId(1 + node as u32)), outcome, completed: at(1), ..pending }
    };
    History { operations: (0..steps + nodes).map(operation).collect() }
}

#[test]
fn each_headline_follows_from_the_history() {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    for case in 0..1_000 {
        let history = random_run(&mut Seed(3).fork(case).draws());
        if let Finding::Refuted(refutation) = check(&history, 10_000) {
            verify(&history, &refutation.violation);
            *counts.entry(refutation.violation.failure.clause).or_default() += 1;
        }
    }
    for clause in ["lost acknowledged write", "dirty read", "the nodes differ", "stale read"] {
        assert!(counts.get(clause).is_some_and(|count| *count >= 5), "{counts:?}");
    }
}

#[test]
#[ignore = "needs real time and python3"]
fn programs_get_the_headline_that_their_runs_show() {
    let (put, get) = ("; @0ms c0 -> n1 put k1 1", "; @+0ms c1 -> n2 get k1");
    let crash = "; @+0ms c1 -> n1 get k1; @+0ms crash n1";
    // Without a later step, the final reads could overtake a request, and would show another failure.
    let wait = "; @+0ms c2 -> n2 get k2";
    for (oddity, steps, headline, nodes) in [
        ("forgets", [put, crash, ""], "lost acknowledged write: put k1 1", &[1][..]),
        ("loses", [put, get, wait], "stale read: get k1", &[1, 2]),
        ("hoards", [put, wait, ""], "the nodes differ: get k1 at n1", &[1]),
        ("hoards", [put, crash, ""], "dirty read: get k1", &[1]),
    ] {
        let (trace, verdict) = run(oddity, &[], 3, &format!("survives crashes{}", steps.concat()));
        let RunVerdict::Broken(violation) = verdict else { panic!("{oddity}: {verdict:?}") };
        assert_eq!(violation.headline, headline);
        assert_eq!(violation.nodes.iter().map(|node| node.0).collect::<Vec<u32>>(), nodes);
        verify(&trace.history, &violation);
    }
}
