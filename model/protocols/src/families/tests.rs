//! Searches the small models completely: the correct ones break no rule, and each rule catches a planted bug.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem::discriminant;

use stateright::Model;

use super::{DEPARTURES, FAMILIES, FamilyModel, State};
use crate::search::{PropertyResult, explore};
use schism_reference::{Clause, Fact};

/// The model for words such as `zab nodes:2 log-replayed`: its name, bounds other than the default, and a bug.
fn model(words: &str) -> FamilyModel {
    let mut words = words.split(' ');
    let name = words.next();
    let family = FAMILIES.into_iter().find(|it| Some(it.name) == name).expect("it is a family");
    let (mut bounds, mut bug) = (family.default_bounds(None), None);
    for word in words {
        if let Some((name, value)) = word.split_once(':') {
            let at = family.bounds.iter().position(|it| it.name == name).expect("it is a bound");
            bounds[at] = value.parse().expect("it is a number");
        } else {
            bug = Some(family.bugs.iter().position(|it| it.0 == word).expect("it is a bug"));
        }
    }
    family.model(&bounds, bug)
}

/// Visits all states. Returns the rule that is broken after the fewest steps, with those steps.
fn violation(model: FamilyModel) -> Option<(&'static str, Vec<String>)> {
    let found = explore(model).jobs(1).run(&mut |_| {});
    let violations = found.findings.into_iter().filter_map(|(name, finding)| match finding {
        PropertyResult::Violated(path) => {
            Some((name, Vec::from_iter(path.steps.iter().map(|(it, _)| format!("{it:?}")))))
        }
        _ => None,
    });
    violations.min_by_key(|(_, steps)| steps.len())
}

fn fingerprint(state: &State) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(state)
}

/// Calls `visit` with each state, whenever a step leads to it.
fn visit_all(model: &FamilyModel, mut visit: impl FnMut(&State)) {
    let (mut waiting, mut seen) = (model.init_states(), BTreeSet::new());
    while let Some(state) = waiting.pop() {
        visit(&state);
        if seen.insert(fingerprint(&state)) {
            waiting.extend(model.next_states(&state));
        }
    }
}

/// One fact of each kind that the nodes of a model report. The simulator records `Acked`, and `Released` is a part of
/// `Owns`: an owner that leaves it out claims to rely on its lease until the end.
fn kinds(model: &FamilyModel) -> Vec<Fact> {
    let (settings, mut kinds) = (&model.settings, Vec::<Fact>::new());
    visit_all(model, |state| {
        let (mut actions, mut facts) = (Vec::new(), Vec::new());
        model.actions(state, &mut actions);
        for action in actions {
            let mut cluster = state.cluster;
            cluster.nodes_mut().take(settings, action.node, action.step, &mut facts);
            cluster.nodes_mut().start(settings, action.node, &mut facts);
        }
        for fact in
            facts.into_iter().filter(|it| !matches!(it, Fact::Acked { .. } | Fact::Released))
        {
            if kinds.iter().all(|known| discriminant(known) != discriminant(&fact)) {
                kinds.push(fact);
            }
        }
    });
    kinds
}

#[track_caller]
fn assert_correct(model: FamilyModel) {
    let name =
        format!("{} with {:?}, without {:?}", model.family.name, model.settings, model.omitted);
    assert_eq!(violation(model), None, "{name}");
}

/// Small bounds for each family, and for each size of Paxos's quorums.
const TINY: [&str; 10] = [
    "abstract-raft nodes:2",
    "paxos nodes:2 quorum:1",
    "paxos nodes:2 quorum:2",
    "sequence-paxos nodes:2 quorum:1",
    "sequence-paxos nodes:2 quorum:2",
    "viewstamped nodes:2",
    "zab nodes:2",
    "in-sync nodes:2 restarts:1 changes:1",
    "chain nodes:2",
    "lease ticks:2 requests:1",
];

#[test]
#[ignore = "needs some seconds"]
fn correct_protocols_break_no_rule() {
    for words in TINY {
        assert_correct(model(words));
        assert_correct(model(&format!("{words} restarts:0 late:1")));
    }
    assert_correct(model("paxos nodes:2 requests:2 restarts:0"));
    assert_correct(model("abstract-raft nodes:2 epochs:1 changes:2"));
    assert_correct(model("in-sync epochs:1 changes:1 late:1"));
}

#[test]
#[ignore = "needs a minute"]
fn soak_correct_protocols_break_no_rule_within_larger_bounds() {
    for words in TINY {
        assert_correct(model(&format!("{words} late:1")));
        assert_correct(model(&format!("{words} requests:2 programs:1")));
    }
    for words in [
        "paxos quorum:1",
        "paxos quorum:3",
        "paxos nodes:4 quorum:2 restarts:0",
        "sequence-paxos quorum:1",
        "sequence-paxos quorum:3",
        "abstract-raft nodes:2 changes:2 snapshots:1",
        "abstract-raft epochs:1 changes:2",
        "viewstamped epochs:3 restarts:0",
        "in-sync epochs:1 late:1",
    ] {
        assert_correct(model(words));
    }
}

fn assert_correct_with_each_subset(words: &str) {
    let model = model(words);
    let kinds = kinds(&model);
    assert!(kinds.len() >= 4, "{words} reports {kinds:?}");
    for subset in 0..1_u32 << kinds.len() {
        let omitted = (0..).zip(&kinds).filter(|(bit, _)| subset >> bit & 1 == 1);
        let omitted = omitted.map(|(_, fact)| discriminant(fact)).collect();
        assert_correct(FamilyModel { omitted, ..model.clone() });
    }
}

#[test]
#[ignore = "needs some seconds"]
fn each_subset_of_the_kinds_of_fact_breaks_no_rule() {
    for words in [
        "abstract-raft nodes:2 epochs:1 restarts:0",
        "paxos nodes:2 epochs:1 restarts:0",
        "sequence-paxos nodes:2 epochs:1 restarts:0",
        "viewstamped nodes:2 epochs:1",
        "zab nodes:2 epochs:1 restarts:0",
        "in-sync nodes:2 epochs:1 changes:1",
        "chain nodes:2 changes:1 restarts:0",
        "lease ticks:0 requests:1",
    ] {
        assert_correct_with_each_subset(words);
    }
}

#[test]
#[ignore = "needs some minutes"]
fn soak_each_subset_of_the_kinds_of_fact_breaks_no_rule_within_larger_bounds() {
    TINY.into_iter().for_each(assert_correct_with_each_subset);
    // A replica truncates its log, returns to the set and leads.
    let omitted = vec![discriminant(&Fact::Truncated { last: 0 })];
    assert_correct(FamilyModel {
        omitted,
        ..model("in-sync nodes:2 epochs:3 requests:2 changes:3")
    });
}

/// Each planted bug, with bounds that are enough to find it, and the rule that it breaks after the fewest steps.
const BUGS: &[(&str, &str)] = &[
    ("abstract-raft nodes:2 vote-forgotten", "a vote never changes"),
    ("abstract-raft nodes:2 restarts:0 log-not-compared", "stale-vote"),
    ("abstract-raft restarts:0 old-term-committed", "old-term-commit"),
    ("abstract-raft nodes:2 restarts:0 requests:2 no-step-down", "terms in a log never fall"),
    ("abstract-raft nodes:2 restarts:0 sent-is-matched", "a leader counts only stored entries"),
    ("abstract-raft epochs:1 restarts:0 changes:2 changes-overlap", "overlapping-change"),
    ("abstract-raft epochs:1 restarts:0 changes:1 two-at-once", "quorums intersect"),
    ("paxos nodes:2 promise-forgotten", "a term never goes back"),
    ("paxos nodes:2 promise-ignored", "a promise is kept"),
    ("paxos nodes:2 value-forgotten", "durable entries stay"),
    ("paxos nodes:2 ballot-reused", "one value in an epoch"),
    ("paxos nodes:2 restarts:0 values-ignored", "a chosen value stays chosen"),
    ("paxos nodes:2 restarts:0 ballots-mixed", "a commit needs a quorum"),
    ("paxos small-quorum", "quorums intersect"),
    ("sequence-paxos restarts:0 own-log-kept", "durable entries stay"),
    ("viewstamped restarts:0 own-log-kept", "durable entries stay"),
    ("viewstamped restarts:0 elected-alone", "an election needs a quorum"),
    ("viewstamped nodes:2 restarts:0 truncated-early", "durable entries stay"),
    ("viewstamped nodes:2 restarts:0 requests:2 commit-copied", "the commit index never goes back"),
    ("viewstamped nodes:2 epochs:1 requests:2 no-client-table", "executed once"),
    ("viewstamped restarts:0 requests:2 acked-early", "no acknowledged write is lost"),
    (
        "zab nodes:2 epochs:1 restarts:0 requests:2 applied-early",
        "only what is committed is applied",
    ),
    ("zab nodes:2 epochs:1 requests:2 log-replayed", "applied in order"),
    ("zab nodes:2 restarts:0 snapshot-mislabelled", "a snapshot holds what was applied"),
    ("in-sync nodes:2 epoch-reused", "one leader in a term"),
    ("in-sync nodes:2 leader-truncates", "a leader only appends"),
    ("in-sync nodes:2 joins-early", "in-sync replicas hold what is committed"),
    ("in-sync nodes:2 shrinks-alone", "one configuration at an index"),
    ("in-sync nodes:2 changes:1 requests:2 commit-unchecked", "one entry at one index"),
    ("chain nodes:2 head-commits", "a commit needs a quorum"),
    ("chain nodes:2 restarts:0 stale-head", "a leader holds what is committed"),
    ("chain nodes:2 requests:2 head-resumes", "logs match"),
    ("lease restarts:0 requests:0 counted-from-reply", "one owner at a time"),
    ("lease restarts:0 requests:0 token-reused", "one owner at a time"),
    ("lease restarts:0 ticks:0 no-fencing", "no effect under an old token"),
];

#[test]
fn each_rule_has_a_planted_bug_and_each_bug_a_rule() {
    let departures = DEPARTURES.map(|(name, ..)| name);
    for rule in Clause::ALL.map(Clause::name).into_iter().chain(departures) {
        assert!(BUGS.iter().any(|(_, first)| *first == rule), "no bug breaks `{rule}` first");
        assert!(FamilyModel::rule(rule).is_some(), "{rule}");
    }
    let tested =
        BUGS.iter().map(|(words, _)| model(words)).map(|it| (it.family.name, it.settings.bug));
    let planted = FAMILIES.iter().flat_map(|it| it.bugs.iter().map(|bug| (it.name, Some(*bug))));
    assert_eq!(Vec::from_iter(tested), Vec::from_iter(planted));
}

#[test]
#[ignore = "needs some seconds"]
fn each_planted_bug_breaks_its_rule_first() {
    let first = |words| violation(model(words)).map(|(rule, _)| rule);
    let wrong = BUGS.iter().filter(|(words, rule)| first(words) != Some(rule));
    assert_eq!(Vec::from_iter(wrong.map(|(words, _)| (words, first(words)))), []);
}

/// The search visits only one of the states with equal digests. That hides nothing if their successors are equal, too.
#[test]
#[ignore = "needs some seconds"]
fn soak_states_with_equal_digests_have_equal_successors() {
    let more = ["abstract-raft nodes:2 changes:1", "in-sync nodes:2 late:1", "zab nodes:2 late:1"];
    for words in TINY.into_iter().chain(more) {
        let (model, mut known) = (model(words), BTreeMap::new());
        visit_all(&model, |state| {
            let successors = Vec::from_iter(model.next_states(state).iter().map(fingerprint));
            let first = known.entry(fingerprint(state)).or_insert_with(|| successors.clone());
            assert_eq!(*first, successors, "{words}:\n{state:?}");
        });
    }
}
