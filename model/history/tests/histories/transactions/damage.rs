//! Damages correct histories in general ways. No level that forbids the damage may pass, and each
//! explanation must be true.

use super::explanations::verify;
use super::{Txn, accesses, cases, is_ok, named, reads, survey, written};
use schism_history::anomaly::{Finding, Indices};
use schism_history::history::{History, Operation, Outcome};
use schism_history::internal::testing::at;
use schism_history::isolation::{Isolation, check_writes_kept, hint_at_lost_writes};
use schism_history::seed::Draws;
use schism_history::spec::workload::{Access, AnyWorkload, Op, Ret, State};
use schism_history::{ClientId, RequestId, Seed, Spec};
use schism_test_scale::by_scale;

/// The sizes lie on both sides of the limits in the checker: lists are cut from 9 elements on, a
/// vector clock has 16 sessions, and keys beyond 4 times the number of transactions are renumbered.
struct Shape {
    seed: u64,
    count: u64,
    clients: u64,
    keys: Vec<u64>,
    has_lists: bool,
}

impl Shape {
    fn new(seed: u64) -> Shape {
        let mut draws = Seed(seed).fork(0).draws();
        let mut pick = |all: &[u64]| all[draws.below(all.len() as u64) as usize];
        let stride = pick(&[1, 1, 1 << 40]);
        Shape {
            seed,
            count: pick(&[3, 8, 14, 20, 40, cases(70, 130), cases(70, 600)]),
            clients: pick(&[1, 3, 16, 17, 33]),
            keys: (1..=pick(&[1, 3, 12])).map(|key| key * stride).collect(),
            has_lists: seed.is_multiple_of(2),
        }
    }

    /// A strictly serializable history with a final read of each key. The store forgets the writes of
    /// the transaction `dropped`.
    fn history(&self, dropped: Option<usize>) -> History<AnyWorkload> {
        let mut draws = Seed(self.seed).draws();
        let (mut operations, mut state) = (Vec::<Txn>::new(), State::new());
        let write = if self.has_lists { Access::Append } else { Access::Write };
        for number in 0..self.count {
            let steps = (0..draws.between(1, 4)).map(|position| {
                let key = self.keys[draws.below(self.keys.len() as u64) as usize];
                let value = (10 * number + position + 1) as i64;
                if draws.chance(1, 2) { Access::Read(key) } else { write(key, value) }
            });
            let op = Op::Txn(steps.collect());
            // It takes effect in the middle of a slot of 10 ms, and its client is free in time.
            let reach = 5 * self.clients.min(4);
            let middle = 100 + 10 * number;
            let request = RequestId { client: ClientId((number % self.clients) as u32), number: 0 };
            let mut txn = Operation::pending(request, op, at(middle - draws.between(1, reach - 1)));
            txn.completed = at(middle + draws.between(1, reach - 1));
            txn.step = Some(number as usize);
            let mut next = state.clone();
            let answer = AnyWorkload::apply(&mut next, &txn.op);
            let fate = draws.below(20);
            txn.outcome = match fate {
                0 => Outcome::Refused,
                1 | 2 => Outcome::Unknown,
                _ => Outcome::Ok(answer),
            };
            if fate > 1 && dropped != txn.step {
                state = next;
            }
            operations.push(txn);
        }
        operations.sort_by_key(|txn| txn.invoked);
        for (number, key) in (0..).zip(&self.keys) {
            let start = 200 + 10 * (self.count + u64::from(number));
            let request = RequestId { client: ClientId::PROBE, number };
            let mut txn = Operation::pending(request, Op::Txn(vec![Access::Read(*key)]), at(start));
            txn.completed = at(start + 1);
            txn.outcome = Outcome::Ok(AnyWorkload::apply(&mut state, &txn.op));
            operations.push(txn);
        }
        History { operations }
    }
}

fn choose<T: Copy>(draws: &mut Draws, all: &[T]) -> Option<T> {
    all.get(draws.below(all.len().max(1) as u64) as usize).copied()
}

fn answers(txn: &mut Txn) -> &mut Vec<Vec<i64>> {
    let Outcome::Ok(Ret::Reads(answers)) = &mut txn.outcome else { unreachable!() };
    answers
}

/// Damages a read that found something, in a transaction that did not write its key. Returns the
/// weakest level that must not pass, and the name of the anomaly if only one fits.
fn damage_read(
    history: &mut History<AnyWorkload>,
    shape: &Shape,
    kind: u64,
    draws: &mut Draws,
) -> Option<(&'static str, Option<&'static str>)> {
    let all = history.operations.clone();
    let mut places = Vec::new();
    for (index, txn) in all.iter().enumerate() {
        for (number, (_, key, answer)) in reads(txn).into_iter().enumerate() {
            let is_written = accesses(txn).iter().any(|a| !a.is_read() && a.key() == key);
            places.extend((!answer.is_empty() && !is_written).then_some((index, number)));
        }
    }
    let (index, number) = choose(draws, &places)?;
    let writer = |value: i64| {
        all.iter()
            .position(|txn| accesses(txn).iter().any(|a| written(*a).is_some_and(|w| w.1 == value)))
    };
    let answer = &mut answers(&mut history.operations[index])[number];
    let place = draws.below(answer.len() as u64) as usize;
    let source = writer(answer[place])?;
    let is_old = is_ok(&all[source]) && all[source].precedes(&all[index]);
    match kind {
        0 => {
            answer[place] = -7;
            Some(("read-uncommitted", Some("garbage read")))
        }
        1 => {
            let answer = answer.clone();
            let txn = &mut history.operations[index];
            txn.op = Op::Txn([accesses(txn), &[Access::Read(99)]].concat());
            answers(txn).push(answer);
            Some(("read-uncommitted", Some("garbage read")))
        }
        2 => {
            history.operations[source].outcome = Outcome::Refused;
            Some(("read-committed", Some("G1a")))
        }
        3 => {
            answer.insert(draws.below(answer.len() as u64) as usize, answer[place]);
            Some(("read-uncommitted", None))
        }
        4 if shape.has_lists && place > 0 && !all[index].is_probe() => {
            answer.swap(place - 1, place);
            Some(("read-committed", Some("incompatible order")))
        }
        5 if is_old => {
            answer.truncate(place);
            Some(("strong-snapshot-isolation", None))
        }
        6 if !shape.has_lists => {
            let key = reads(&all[index])[number].1;
            let older = all.iter().filter(|txn| is_old && is_ok(txn) && txn.precedes(&all[source]));
            let writes = older.flat_map(accesses).filter_map(|access| written(*access));
            let values: Vec<i64> = writes.filter(|write| write.0 == key).map(|w| w.1).collect();
            answer[0] = choose(draws, &values)?;
            Some(("strong-read-atomic", None))
        }
        _ => None,
    }
}

#[test]
fn a_damaged_read_is_never_a_pass() {
    let mut counts = [0; 7];
    for seed in 0..by_scale(40, 300, 3_000) {
        let (shape, mut draws) = (Shape::new(seed), Seed(seed).fork(1).draws());
        let correct = shape.history(None);
        for level in Isolation::all() {
            assert_eq!(level.check(&correct, &Indices), Finding::Holds, "seed {seed}, {level}");
        }
        for kind in 0..7 {
            let mut history = correct.clone();
            let Some((weakest, name)) = damage_read(&mut history, &shape, kind, &mut draws) else {
                continue;
            };
            counts[kind as usize] += 1;
            // The impossible reads are found in one way for all levels but read uncommitted.
            for level in Isolation::all().filter(|_| kind > 4 || draws.chance(1, 5)) {
                let survey = survey(&history, level);
                let is_forbidden = level.implies(named(weakest));
                let Finding::Violated(anomaly) = &survey.finding else {
                    assert!(!is_forbidden, "seed {seed}, damage {kind}, {level}: {survey:?}");
                    continue;
                };
                if let Some(name) = name.filter(|_| is_forbidden) {
                    assert_eq!(anomaly.name, name, "seed {seed}, damage {kind}, {level}");
                }
                verify(&history, level, &survey);
            }
        }
    }
    assert!(counts.iter().all(|count| *count >= 3), "{counts:?}");
}

#[test]
fn a_lost_commit_is_called_lost_at_every_level() {
    let mut count = 0;
    for seed in 0..by_scale(40, 300, 3_000) {
        let shape = Shape::new(seed);
        let correct = shape.history(None);
        assert_eq!(check_writes_kept(&correct, &Indices), Finding::Holds, "seed {seed}");
        assert_eq!(hint_at_lost_writes(&correct, &Indices), None, "seed {seed}");
        let writers =
            correct.operations.iter().filter(|t| is_ok(t) && !AnyWorkload::is_read(&t.op));
        let mut writers: Vec<usize> = writers.filter_map(|txn| txn.step).collect();
        if !shape.has_lists {
            // The loss of an overwritten value leaves no trace in the final reads.
            writers = writers.into_iter().max().into_iter().collect();
        }
        let history = shape.history(choose(&mut Seed(seed).fork(1).draws(), &writers));
        let kept = check_writes_kept(&history, &Indices);
        if writers.is_empty() || (!shape.has_lists && shape.clients > 1 && kept == Finding::Holds) {
            continue;
        }
        let Finding::Violated(anomaly) = kept else {
            // Only a later write without an answer can hide the loss.
            assert!(
                !shape.has_lists
                    && history.operations.iter().any(|t| t.outcome == Outcome::Unknown)
            );
            continue;
        };
        assert_eq!(anomaly.name, if shape.has_lists { "lost append" } else { "lost write" });
        count += 1;
        for level in Isolation::all() {
            let survey = survey(&history, level);
            if let Finding::Violated(anomaly) = &survey.finding {
                assert!(
                    anomaly.headline.starts_with("lost "),
                    "seed {seed}, {level}: {anomaly:#?}"
                );
                verify(&history, level, &survey);
            } else {
                assert!(!level.implies(named("strong-read-atomic")), "seed {seed}, {level}");
                assert!(survey.notes.concat().contains("may be lost"), "seed {seed}, {level}");
            }
        }
    }
    assert!(count >= 20, "{count}");
}

#[test]
fn missing_evidence_is_never_a_pass() {
    let is_unknown = |finding: Finding| matches!(finding, Finding::Unknown(_));
    for seed in 0..cases(20, 200) {
        let shape = Shape::new(seed);
        let correct = shape.history(None);
        let (mut unread, mut incomplete) = (correct.clone(), correct.clone());
        for txn in unread.operations.iter_mut().filter(|txn| !reads(txn).is_empty()) {
            txn.outcome = Outcome::Unknown;
        }
        answers(incomplete.operations.last_mut().expect("a final read")).clear();
        for level in Isolation::all() {
            assert!(is_unknown(survey(&unread, level).finding), "seed {seed}, {level}");
            assert!(is_unknown(level.check(&incomplete, &Indices)), "seed {seed}, {level}");
        }
        assert!(is_unknown(check_writes_kept(&incomplete, &Indices)));
        let acknowledged = correct.operations.iter().filter(|txn| is_ok(txn)).flat_map(accesses);
        if let Some((key, _)) = acknowledged.copied().find_map(written) {
            let mut history = correct.clone();
            history.operations.retain(|txn| !txn.is_probe() || accesses(txn)[0].key() != key);
            assert!(is_unknown(check_writes_kept(&history, &Indices)), "seed {seed}");
        }
    }
}
