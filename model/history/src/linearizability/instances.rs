//! Compiles the checker once for each family of built-in specifications.
//!
//! The checker is large and generic, so each crate that uses it with a specification would compile it again.

use super::{Finding, check_and_explain, decide_history};
use crate::history::History;
use crate::internal::kv_counter::{Op, WithCounters};
use crate::spec::workload::{self, AnyWorkload};
use crate::spec::{Spec, kv, kv_delete};

type CheckFn<S> = fn(&History<S>, u64, &dyn Fn(u64)) -> Finding;

/// The entry points of the checker for one specification.
pub struct Checker<S: Spec> {
    pub(super) check: CheckFn<S>,
    pub(super) decide: fn(&History<S>, u64) -> Option<bool>,
}

impl<S: Spec> Checker<S> {
    /// The default: each crate that checks `S` compiles its own copy.
    pub(crate) const OWN: Checker<S> =
        Checker { check: check_and_explain::<S>, decide: decide_history::<S> };
}

/// A specification whose checker is compiled in this crate, because these functions are not generic.
pub(crate) trait Compiled: Spec {
    fn check(history: &History<Self>, budget: u64, progress: &dyn Fn(u64)) -> Finding;
    fn decide(history: &History<Self>, budget: u64) -> Option<bool>;
}

macro_rules! compile {
    ($($spec:ty),*) => {$(
        impl Compiled for $spec {
            #[inline(never)]
            fn check(history: &History<Self>, budget: u64, progress: &dyn Fn(u64)) -> Finding {
                check_and_explain(history, budget, progress)
            }

            #[inline(never)]
            fn decide(history: &History<Self>, budget: u64) -> Option<bool> {
                decide_history(history, budget)
            }
        }
    )*};
}

compile!(WithCounters<true>, AnyWorkload);
// The command needs these checkers, and enables this feature. Tests that use only the library build faster without them.
#[cfg(feature = "formats")]
compile!(crate::spec::object::Object, crate::spec::map::Map, crate::spec::group::Group);

pub(crate) const fn compiled<S: Compiled>() -> Checker<S> {
    Checker { check: S::check, decide: S::decide }
}

/// A key-value store whose operations are a subset of those of [`WithCounters`], with the same texts and meanings.
pub(crate) trait KeyValue: Spec<Ret = kv::Answer> {
    fn widen(op: &Self::Op) -> Op<true>;
}

impl KeyValue for kv::PutGet {
    fn widen(op: &kv::Op) -> Op<true> {
        Op::Plain((*op).into())
    }
}

impl KeyValue for kv_delete::PutGetDelete {
    fn widen(op: &kv_delete::Op) -> Op<true> {
        Op::Plain(*op)
    }
}

impl<const DELETES: bool> KeyValue for WithCounters<DELETES> {
    fn widen(op: &Op<DELETES>) -> Op<true> {
        match *op {
            Op::Plain(op) => Op::Plain(op),
            Op::Increment(key) => Op::Increment(key),
            Op::Count(key) => Op::Count(key),
        }
    }
}

pub(crate) const fn key_value<S: KeyValue>() -> Checker<S> {
    Checker {
        check: |history, budget, progress| {
            WithCounters::check(&history.map(S::widen, Clone::clone), budget, progress)
        },
        decide: |history, budget| {
            WithCounters::decide(&history.map(S::widen, Clone::clone), budget)
        },
    }
}

/// The workloads differ only in the operations that they generate.
pub(crate) const fn workload<S: Spec<Op = workload::Op, Ret = workload::Ret>>() -> Checker<S> {
    Checker {
        check: |history, budget, progress| {
            AnyWorkload::check(&history.map(Clone::clone, Clone::clone), budget, progress)
        },
        decide: |history, budget| {
            AnyWorkload::decide(&history.map(Clone::clone, Clone::clone), budget)
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Moment, Operation, Outcome};
    use crate::seed::{Draws, Seed};
    use crate::{ClientId, RequestId, Time};

    /// Overlapping operations, some without an answer, and some reads with an arbitrary one.
    fn random_history<S: KeyValue>(draws: &mut Draws) -> History<S> {
        let at = |order| Moment { order, time: Time(order) };
        let operation = |number: u64| {
            let op = S::generate(draws, 1 + number % 5);
            let found = Some(draws.below(6)).filter(|value| *value > 0 && S::is_read(&op));
            let request = RequestId { client: ClientId(number as u32), number: 0 };
            let pending = Operation::pending(request, op, at(100 * number));
            let completed = at(100 * (number + draws.below(4)) + 1 + number);
            match draws.chance(1, 5) {
                true => pending,
                false => {
                    Operation { outcome: Outcome::Ok(kv::Answer(found)), completed, ..pending }
                }
            }
        };
        History { operations: (0..6).map(operation).collect() }
    }

    fn compare_with_own_copy<S: KeyValue>() {
        let (mut draws, mut refuted) = (Seed(1).draws(), 0);
        for _ in 0..300 {
            let history = random_history::<S>(&mut draws);
            let own = check_and_explain(&history, 10_000, &|_| {});
            assert_eq!((S::CHECKER.check)(&history, 10_000, &|_| {}), own);
            assert_eq!((S::CHECKER.decide)(&history, 10_000), Some(own == Finding::Linearizable));
            refuted += u32::from(own != Finding::Linearizable);
        }
        assert!((5..295).contains(&refuted), "{refuted}");
    }

    #[test]
    fn key_value_stores_get_the_same_findings_from_the_shared_checker() {
        compare_with_own_copy::<kv::PutGet>();
        compare_with_own_copy::<kv_delete::PutGetDelete>();
        compare_with_own_copy::<WithCounters<false>>();
    }
}
