//! Tests that plain cases have each form of step and of operation, and stay within their fault model.

use super::*;
use crate::generate::timeouts::Timeouts;
use crate::generate::{CaseStyle, Focus, OperationSet, Routing, widen_to_regions};
use schism_core::fault::{ActionTraits, Nemesis, ThreadTraits, word_of_action};
use schism_core::schedule::STEP_WORDS;
use schism_history::spec::Spec;
use schism_history::spec::kv::{self, PutGet};
use schism_history::spec::stream::Stream;
use schism_history::time::Time;
use std::collections::BTreeSet;

fn cases<S: Spec>(claim: &Nemesis, count: u64) -> Vec<Schedule<S::Op>> {
    let focus = Focus {
        main_role: Some("leader"),
        holds_elections: false,
        longest_pause: Duration::from_secs(1),
        routing: Routing::AnyNode,
        overlaps_requests: !S::HAS_MODEL,
        takes_backups: true,
    };
    let operations = OperationSet::of::<S>();
    let source = CaseSource {
        style: CaseStyle::Focused(focus),
        has_files: true,
        has_kernel: true,
        ..CaseSource::of_spec::<S>(&operations)
    };
    let shape = Shape { nodes: 5, claim: claim.clone(), ..Shape::DEFAULT };
    let scales = Scales {
        value_size_max: 100_000,
        threads: Some(ThreadTraits { blocks: 1_000, has_locks: true, has_monitors: false }),
        ..Scales::new(&source, &shape, &Timeouts::default())
    };
    let case = |seed: u64| {
        let lacks_client = seed % 10 == 9;
        let tests = vec!["parallel_driver_order".to_owned()];
        let parts = SystemParts { tests, lacks_client, has_loads: true, ..SystemParts::default() };
        let header = Schedule { claim: claim.clone(), ..Schedule::new(shape.nodes) };
        let plain = Plain::new((&source, &shape, &scales), Some(&parts), Seed(seed));
        let mut schedule = plain.into_case(header).schedule;
        widen_to_regions(&mut schedule, Seed(seed));
        schedule
    };
    (0..count).map(case).collect()
}

fn claim(words: &str) -> Nemesis {
    words.parse().expect("it is a fault model")
}

/// The text of each step of many cases, without its time.
fn generated_steps(claim: &Nemesis, count: u64) -> BTreeSet<String> {
    let schedules = cases::<PutGet>(claim, count).into_iter();
    schedules.flat_map(|it| it.steps).map(|step| step.action.to_string()).collect()
}

#[test]
fn each_form_of_step_is_generated() {
    let words = Vec::from_iter(FaultKind::ALL.iter().map(|kind| kind.word())).join(" ");
    let mut steps = generated_steps(&claim(&words), 4_000);
    for words in ["holds", "delays", "loss", "pauses", "link-resets upgrades downgrades"] {
        steps.extend(generated_steps(&claim(words), 100));
    }
    let mut with_action =
        claim(&format!("disturb:{}:1..1 former-members", word_of_action("drain")));
    let (name, nodes) = ("drain".to_owned(), Vec::new());
    let drain =
        ActionTraits { name, role: None, nodes, has_undo: true, is_away: false, change: None };
    with_action.actions.all.push(drain);
    steps.extend(generated_steps(&with_action, 100));
    // People write these. Small cases and the pass for the claim of availability add the last three.
    let others = "by-hand let-go next deliver repeat fire synced give-up expect form skip-setup-write available";
    let words = STEP_WORDS.into_iter().filter(|word| !others.split(' ').any(|it| it == *word));
    let missing: Vec<&str> =
        words.filter(|word| !steps.iter().any(|it| it.split(' ').next() == Some(word))).collect();
    assert_eq!(missing, [""; 0]);
    let forms = [
        "before its next sync",
        "before its next send",
        "before its next answer",
        "after effect",
        "before it writes",
        "after it syncs",
        "it creates",
        "it renames",
        "it removes",
        "it truncates",
        "for the 2nd time",
        "keeping page",
        "times every",
        "fails its next write",
        "fails its next sync",
        "fails its 2nd write",
        "fails its 3rd sync",
        "is full",
        "is slow",
        "lies",
        "tears",
        "misdirects",
        "flips",
        "loses",
        "writes back",
        "and reset",
        "and cut",
        "and hold",
        "and delay",
        "and lose",
        "and pause",
        "and crash",
        "to clients",
        "again",
        "request of",
        "at lock",
        "at call",
        " -- ",
    ];
    let missing = forms.into_iter().filter(|form| !steps.iter().any(|it| it.contains(form)));
    assert_eq!(Vec::from_iter(missing), [""; 0]);
}

#[test]
fn cases_keep_to_their_fault_model_and_can_be_read_again() {
    for claim in ["crashes", "delays power-loss down:1", "pauses disk-errors stops"].map(claim) {
        for case in cases::<PutGet>(&claim, 100) {
            let kinds = case.steps.iter().filter_map(|step| match &step.action {
                Action::Fault(fault) => fault.kind(),
                _ => None,
            });
            assert!(kinds.into_iter().all(|kind| claim.includes(kind)), "{case}");
            assert_eq!(case.to_string().parse(), Ok(case));
        }
    }
}

#[test]
fn a_client_reads_its_own_write_much_later() {
    let reads_late = |case: &Schedule<kv::Op>| {
        let times = crate::generate::whole_system::planned_times(&case.steps);
        let mut writes: Vec<(ClientId, u64, Time)> = Vec::new();
        case.steps.iter().zip(times).any(|(step, at)| match step.action {
            Action::Request { client, op: kv::Put(key, _), .. } => {
                writes.retain(|it| it.0 != client);
                writes.push((client, key, at));
                false
            }
            Action::Request { client, op: kv::Get(key), .. } => writes
                .iter()
                .any(|it| (it.0, it.1) == (client, key) && at.since(it.2) > Duration::from_secs(5)),
            _ => false,
        })
    };
    assert!(cases::<PutGet>(&claim("partitions"), 500).iter().any(reads_late));
}

#[test]
fn messages_are_acknowledged_out_of_order() {
    let texts =
        Vec::from_iter(cases::<Stream>(&claim("crashes"), 20).iter().map(Schedule::to_string));
    for form in ["send k1 ", "poll k1\n", "ack k1\n", "ack k1 first\n", "ack k1 last\n"] {
        assert!(texts.iter().any(|text| text.contains(form)), "{form}");
    }
}
