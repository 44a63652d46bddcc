//! Compares the checkers on a lock that accepts any larger token with the definitions on a lock that lists them.

use super::definition::{Order, has_valid_order};
use super::{BUDGET, histories, stream_accepts};
use crate::judging::own_models::lock::{Lock, Op, Ret};
use schism::history::History;
use schism::seed::{Draws, Seed};
use schism::spec::Spec;
use schism_history::consistency::{self, ConsistencyFinding, ConsistencyModel};
use schism_history::linearizability::{self, Finding};
use schism_test_scale::cases;

/// Above every token in a history, with room for the grants without an answer.
const TOKEN_MAX: u64 = 14;

struct ListedLock;

impl Spec for ListedLock {
    type Op = Op;
    type Ret = Ret;
    type State = Lock;
    const NONDETERMINISTIC: bool = true;

    fn init() -> Lock {
        Lock::init()
    }

    fn apply(lock: &mut Lock, op: &Op) -> Ret {
        Lock::apply(lock, op)
    }

    fn alternatives(lock: &Lock, op: &Op) -> Vec<(Lock, Ret)> {
        let (Op::Acquire(owner), 0) = (*op, lock.owner) else { return Vec::new() };
        let grant = |token| (Lock { owner, token, ..*lock }, Ret::Token(token));
        (lock.token + 2..=TOKEN_MAX).map(grant).collect()
    }

    fn is_read(op: &Op) -> bool {
        Lock::is_read(op)
    }

    fn generate(draws: &mut Draws, _: u64) -> Op {
        let owner = draws.between(1, 2);
        [Op::Acquire(owner), Op::Release(owner), Op::Holder][draws.weighted(&[2, 1, 3])]
    }

    fn probe(unique: u64) -> Op {
        Lock::probe(unique)
    }

    fn read_back(op: &Op) -> Option<Op> {
        Lock::read_back(op)
    }
}

fn random_history(draws: &mut Draws) -> History<ListedLock> {
    let random_answer = |draws: &mut Draws, op: &Op| match op {
        Op::Acquire(_) => Ret::Token(draws.between(1, 3)),
        Op::Holder => Ret::Held { owner: draws.between(1, 2), token: draws.between(1, 3) },
        _ => Ret::Done,
    };
    let random_op = |draws: &mut Draws| ListedLock::generate(draws, 0);
    let history = histories::random_history::<ListedLock>(draws, 6, random_op, random_answer);
    // The server skips every other token.
    history.map(Clone::clone, |ret| match *ret {
        Ret::Token(token) => Ret::Token(2 * token),
        Ret::Held { owner, token } => Ret::Held { owner, token: 2 * token },
        other => other,
    })
}

/// Whether a history is linearizable by both checkers, and whether it is sequentially consistent.
fn verdicts<S: Spec>(history: &History<S>) -> [Option<bool>; 3] {
    let finding = linearizability::check(history, BUDGET);
    let sequential = match consistency::check(history, ConsistencyModel::Sequential, BUDGET) {
        ConsistencyFinding::Unknown(_) => None,
        decided => Some(decided == ConsistencyFinding::Satisfied),
    };
    let whole = (finding != Finding::Unknown).then(|| finding == Finding::Linearizable);
    [whole, stream_accepts(history), sequential]
}

#[test]
fn accepted_and_listed_answers_agree_with_the_definitions() {
    let mut counts = [0, 0];
    for case in 0..cases(15_000) {
        let listed = random_history(&mut Seed(5).fork(case).draws());
        let expected = [Order::RealTime, Order::RealTime, Order::Client]
            .map(|order| Some(has_valid_order(&listed, order)));
        assert_eq!(verdicts(&listed), expected, "{case}: {listed:?}");
        let accepted: History<Lock> = listed.map(Clone::clone, Clone::clone);
        assert_eq!(verdicts(&accepted), expected, "{case}: {listed:?}");
        counts[usize::from(expected[0] == Some(true))] += 1;
    }
    assert!(counts.iter().all(|count| *count > cases(2_000)), "{counts:?}");
}
