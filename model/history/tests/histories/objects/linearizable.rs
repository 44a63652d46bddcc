//! Damages the histories of objects, and checks each refutation against the definition.

use super::store::{Store, select, without};
use super::{SIZES, large_sizes, seeds};
use schism_history::history::{History, Operation, Outcome};
use schism_history::linearizability::{Finding, Refutation, check, is_linearizable};
use schism_history::seed::Draws;
use schism_history::spec::Spec;
use schism_history::spec::object::{Object, Op, Ret, State, Value};
use schism_test_scale::by_scale;

const BUDGET: u64 = 100_000;

/// Numbers from here on are not used by the correct operations.
const FRESH: i64 = 1_000_000;

const LOST: &str = "lost acknowledged write";
const STALE: &str = "stale read";
const NEVER_WRITTEN: &str = "read of a value never written";
const REFUSED: &str = "read of a refused write";

/// An object by the operation that stores a number, and the one that finds it.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) write: fn(i64) -> Op,
    pub(super) read: Op,
    /// The correct operations use only this many numbers.
    pub(super) values: i64,
    pub(super) has_swaps: bool,
}

const fn number(value: i64) -> Value {
    Value::Number(value)
}

impl Subject {
    const fn new(write: fn(i64) -> Op, read: Op) -> Subject {
        Subject { write, read, values: FRESH, has_swaps: false }
    }

    pub(super) const fn register(values: i64, has_swaps: bool) -> Subject {
        Subject { write: |value| Op::Write(0, number(value)), read: Op::Read(0), values, has_swaps }
    }

    pub(super) const fn counter() -> Subject {
        Subject {
            write: |value| Op::Add(0, value + 1),
            read: Op::Count(0),
            values: 5,
            has_swaps: false,
        }
    }

    pub(super) fn collections() -> [Subject; 3] {
        [
            Subject::new(|value| Op::Enqueue(number(value)), Op::Dequeue),
            Subject::new(|value| Op::Push(number(value)), Op::Pop),
            Subject::new(|value| Op::Offer(number(value % 7 * 2 * FRESH + value)), Op::Poll),
        ]
    }

    pub(super) fn generate(&self, draws: &mut Draws, unique: i64) -> Op {
        let is_unique = self.values == FRESH;
        let value = if is_unique { unique } else { draws.below(self.values as u64) as i64 };
        let old = if is_unique { unique - 2 } else { draws.below(self.values as u64) as i64 };
        match draws.below(2 + u64::from(self.has_swaps)) {
            0 => self.read.clone(),
            1 => (self.write)(value),
            _ => Op::Cas(0, number(old), number(value)),
        }
    }

    fn store(&self, seed: u64, size: usize, clients: usize, timeouts: u64) -> Store<Object> {
        let mut store = Store::new(seed * 1_000_003 + size as u64, false);
        store.run(size, clients, timeouts, |draws, unique| self.generate(draws, unique));
        assert_eq!(judge(&store.history), Finding::Linearizable, "{:?}", store.history);
        store
    }
}

/// A few of the many histories of the soak need the default budget of the command.
fn judge(history: &History<Object>) -> Finding {
    match check(history, BUDGET) {
        Finding::Unknown => check(history, by_scale(BUDGET, BUDGET, 10_000_000)),
        finding => finding,
    }
}

/// Whether some order explains the operations, by trying every order.
fn has_order(rest: &[&Operation<Object>], state: &State) -> bool {
    let is_answered = |operation: &&Operation<Object>| matches!(operation.outcome, Outcome::Ok(_));
    !rest.iter().any(is_answered)
        || (0..rest.len()).any(|at| {
            let mut others = rest.to_vec();
            let next = others.remove(at);
            let mut state = state.clone();
            let answer = Outcome::Ok(Object::apply(&mut state, &next.op));
            (next.outcome == answer || next.outcome == Outcome::Unknown)
                && !others.iter().any(|other| is_answered(other) && other.precedes(next))
                && has_order(&others, &state)
        })
}

fn explains(history: &History<Object>, indices: &[usize]) -> bool {
    if indices.len() > 9 {
        return is_linearizable(&select(history, indices), BUDGET) == Some(true);
    }
    let operations: Vec<_> = indices.iter().map(|index| &history.operations[*index]).collect();
    has_order(&operations, &Object::init())
}

/// Whether an operation stores the value that another one found.
fn is_source(write: &Operation<Object>, reader: &Operation<Object>) -> bool {
    let ((Op::Cas(_, found, _), _) | (_, Outcome::Ok(Ret::Value(found)))) =
        (&reader.op, &reader.outcome)
    else {
        return false;
    };
    match &write.op {
        _ if write.outcome == Outcome::Ok(Ret::Flag(false)) => false,
        Op::Write(_, value)
        | Op::Cas(_, _, value)
        | Op::Enqueue(value)
        | Op::Push(value)
        | Op::Offer(value) => value == found,
        _ => false,
    }
}

/// Refutes a damaged history and checks what every refutation claims. `truth` is the answer that the
/// last listed operation would have got from a correct store, if the test knows it.
#[track_caller]
fn refute(subject: &Subject, store: &Store<Object>, truth: Option<(usize, &Ret)>) -> Refutation {
    let history = &store.history;
    let size = history.operations.len();
    let Finding::Refuted(found) = judge(history) else { panic!("{history:?}") };
    let listed = &found.violation.operations;
    let context = format!("{size} operations: {found:?}\n{:?}", select(history, listed));
    let wrong = *listed.last().expect("a wrong operation");
    if found.earlier_operations == 0 {
        assert!(!explains(history, listed), "the listed operations alone must fail: {context}");
    }
    if found.minimal && found.earlier_operations == 0 && subject.values == FRESH {
        for &index in &listed[..listed.len() - 1] {
            let operation = &history.operations[index];
            let is_read = |other: &usize| is_source(operation, &history.operations[*other]);
            // A removal without an answer that is not listed could have taken one of the values.
            let is_needed = listed.iter().any(is_read)
                || explains(history, &without(listed, index))
                || !Object::is_read(&subject.read) && store.timeouts() > 0;
            assert!(is_needed, "{operation:?} is not needed: {context}");
        }
    }
    if let Some((index, truth)) = truth {
        assert_eq!(wrong, index, "{context}");
        let is_named = found.right_answers.contains(&truth.to_string());
        assert!(is_named || !found.knows_all_right_answers, "{truth} is right: {context}");
    }
    *found
}

#[track_caller]
fn assert_clause(found: &Refutation, store: &Store<Object>, allowed: &[&str]) {
    let clause = found.violation.failure.clause.as_str();
    assert!(allowed.contains(&clause), "{} operations: {found:?}", store.history.operations.len());
}

/// Each combination of a seed, a size, a number of clients and a percentage of timeouts.
fn shapes(large: &[usize]) -> Vec<(u64, usize, usize, u64)> {
    let small = seeds().flat_map(|seed| SIZES.map(|size| (seed, size)));
    let sizes = small.chain(large.iter().map(|size| (0, *size)));
    sizes.flat_map(|(seed, size)| [(seed, size, 1, 0), (seed, size, 4, 2)]).collect()
}

/// The shapes for objects whose explanations take long.
fn few_shapes() -> impl Iterator<Item = (u64, usize, usize, u64)> {
    shapes(&[]).into_iter().step_by(by_scale(7, 3, 1))
}

/// Applies each damage to a register, in the middle of its history.
fn damage_register(subject: &Subject, shape: (u64, usize, usize, u64)) {
    let (seed, size, clients, timeouts) = shape;
    let write = subject.write;
    let start = || {
        let mut store = subject.store(seed, size, clients, timeouts);
        store.call(write(FRESH));
        store
    };
    let finish = |store: &mut Store<Object>| {
        store.call(write(FRESH + 3));
        store.call(subject.read.clone());
    };
    for (value, clause) in
        [(number(-1), NEVER_WRITTEN), (Value::Nil, STALE), (number(FRESH), STALE)]
    {
        let mut store = start();
        store.call(write(FRESH + 1));
        store.call(write(FRESH + 2));
        let wrong = store.record(subject.read.clone(), Outcome::Ok(Ret::Value(value)));
        finish(&mut store);
        let found = refute(subject, &store, Some((wrong, &Ret::Value(number(FRESH + 2)))));
        assert_clause(&found, &store, &[clause]);
    }
    let mut store = start();
    let lost = store.lose(write(FRESH + 1));
    let wrong = store.call(subject.read.clone());
    store.call(subject.read.clone());
    let found = refute(subject, &store, Some((wrong, &Ret::Value(number(FRESH + 1)))));
    assert_clause(&found, &store, &[LOST]);
    assert!(found.violation.operations.contains(&lost), "{found:?}");

    let mut store = start();
    let refused = store.refuse_and_apply(write(FRESH + 1));
    let wrong = store.call(subject.read.clone());
    finish(&mut store);
    let found = refute(subject, &store, Some((wrong, &Ret::Value(number(FRESH)))));
    assert_clause(&found, &store, &[REFUSED]);
    assert_eq!(found.violation.operations, [refused, wrong]);
}

#[test]
fn damage_to_a_register_has_its_name_at_every_size() {
    for (values, has_swaps) in [(FRESH, false), (FRESH, true), (3, false), (5, true)] {
        for shape in shapes(large_sizes()) {
            damage_register(&Subject::register(values, has_swaps), shape);
        }
    }
}

#[test]
fn a_lost_write_has_its_name_wherever_the_checker_cuts_the_history() {
    let subject = Subject::register(3, false);
    for size in 120..136 {
        let mut store = subject.store(0, size, 1, 0);
        store.call((subject.write)(FRESH));
        store.lose((subject.write)(FRESH + 1));
        let wrong = store.call(subject.read.clone());
        store.call(subject.read.clone());
        let found = refute(&subject, &store, Some((wrong, &Ret::Value(number(FRESH + 1)))));
        assert_clause(&found, &store, &[LOST]);
        assert_eq!(found.right_answers, [(FRESH + 1).to_string()], "{size}");
    }
}

#[test]
fn damage_to_a_crowded_register_has_its_name() {
    for seed in seeds() {
        for size in [150, 1_000] {
            damage_register(&Subject::register(5, true), (seed, size, 60, 2));
        }
    }
}

#[test]
fn a_value_of_another_key_was_never_written() {
    for (seed, size, clients, timeouts) in shapes(&[]) {
        let subject = Subject::register(3, false);
        let mut store = subject.store(seed, size, clients, timeouts);
        store.call((subject.write)(1));
        let wrong = store.record(Op::Read(9), Outcome::Ok(Ret::Value(number(1))));
        let found = refute(&subject, &store, Some((wrong, &Ret::Value(Value::Nil))));
        assert_clause(&found, &store, &[NEVER_WRITTEN]);
    }
}

#[test]
fn an_answer_that_was_never_right_is_not_called_stale() {
    let text = |value: i64| Op::Write(0, Value::Text(format!("v{value}").into()));
    let subjects = [
        (Subject { values: 3, ..Subject::new(text, Op::Read(0)) }, Value::Text("other".into())),
        (Subject::counter(), number(FRESH)),
        (Subject::counter(), Value::Nil),
        (
            Subject::new(|value| Op::Extend(0, number(value)), Op::List(0)),
            Value::List([number(-1)].into()),
        ),
        (Subject::new(|value| Op::Publish(0, number(value)), Op::Fetch(0, 1)), number(-1)),
        (
            Subject::new(|value| Op::Insert(number(value)), Op::Members),
            Value::List([number(-1)].into()),
        ),
    ];
    for (subject, invented) in subjects {
        for (seed, size, clients, _) in few_shapes() {
            let mut store = subject.store(seed, size, clients.min(2), 0);
            let truth = store.answer(&subject.read);
            let wrong =
                store.record(subject.read.clone(), Outcome::Ok(Ret::Value(invented.clone())));
            // These objects have no operations that `is_source` knows.
            let subject = Subject { values: 0, ..subject.clone() };
            let found = refute(&subject, &store, Some((wrong, &truth)));
            assert_clause(&found, &store, &[NEVER_WRITTEN, "no order explains"]);
        }
    }
}

#[test]
fn a_lost_effect_is_found_in_every_other_object() {
    let subjects = [
        Subject::counter(),
        Subject { values: 9, ..Subject::new(|value| Op::Insert(number(value)), Op::Members) },
        Subject {
            values: FRESH - 1,
            ..Subject::new(|value| Op::Extend(0, number(value)), Op::List(0))
        },
        Subject { values: 2, ..Subject::new(|value| Op::Give(value + 1), Op::Take(2)) },
    ];
    for subject in subjects {
        for (seed, size, clients, _) in few_shapes() {
            let mut store = subject.store(seed, size, clients.min(2), 0);
            store.lose((subject.write)(FRESH));
            let read =
                if Object::is_read(&subject.read) { subject.read.clone() } else { Op::Take(FRESH) };
            store.call(read);
            refute(&subject, &store, None);
        }
    }
}

#[test]
fn damage_to_a_queue_is_found_despite_timeouts() {
    let [subject, ..] = Subject::collections();
    for (seed, size, clients, timeouts) in shapes(large_sizes()) {
        let mut store = subject.store(seed, size, clients, timeouts);
        let truth = store.answer(&subject.read);
        let wrong = store.record(subject.read.clone(), Outcome::Ok(Ret::Value(number(-1))));
        refute(&subject, &store, Some((wrong, &truth)));

        let mut store = subject.store(seed, size, clients, timeouts);
        for lost in 0..=store.timeouts() {
            store.lose((subject.write)(FRESH + lost));
        }
        while store.answer(&subject.read) != Ret::Value(Value::Nil) {
            store.call(subject.read.clone());
        }
        store.call(subject.read.clone());
        refute(&subject, &store, None);
    }
}

/// Whether this answer to a read is linearizable after the writes.
fn is_allowed<S: Spec>(writes: &[S::Op], read: S::Op, answer: S::Ret) -> bool {
    let mut store = Store::<S>::new(0, true);
    for write in writes {
        store.call(write.clone());
    }
    store.record(read, Outcome::Ok(answer));
    is_linearizable(&store.history, 1_000).expect("the history is short")
}

#[test]
fn a_set_may_list_its_elements_in_any_order() {
    use schism_history::spec::workload::{Op, Ret, Set};

    let writes = [Op::Insert(1, 1), Op::Insert(1, 2)];
    let answers = [vec![1, 2], vec![2, 1], vec![2], vec![2, 2], vec![2, 1, 1]];
    let allowed = answers.map(|all| is_allowed::<Set>(&writes, Op::Members(1), Ret::Values(all)));
    assert_eq!(allowed, [true, true, false, false, false]);
}

#[test]
fn a_counter_without_a_value_is_zero() {
    use schism_history::internal::kv_counter::Op::{Count, Increment};
    use schism_history::internal::kv_counter::WithCounters;
    use schism_history::spec::kv::Answer;
    use schism_history::spec::workload::{Counter, Op, Ret};

    assert!(is_allowed::<Counter>(&[], Op::Count(1), Ret::Value(None)));
    assert!(!is_allowed::<Counter>(&[Op::Add(1, 1)], Op::Count(1), Ret::Value(None)));
    assert!(is_allowed::<WithCounters<false>>(&[], Count(5000), Answer(None)));
    assert!(!is_allowed::<WithCounters<false>>(&[Increment(5000)], Count(5000), Answer(None)));
}
