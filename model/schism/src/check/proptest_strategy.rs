//! Generates and shrinks schedules in proptest: a [`Strategy`] whose value tree is Schism's own
//! shrinker. Use it in your own `proptest!` tests.

use proptest::prelude::Rng;
use proptest::strategy::{NewTree, Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use schism_core::schedule::Schedule;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_search::generate::{Shape, generate};
use schism_search::shrink::Shrinker;
use std::fmt;
use std::marker::PhantomData;

/// Creates a strategy for schedules of this shape, with operations of `S`.
///
/// ```
/// use proptest::prelude::*;
/// use schism::check::{Shape, schedules};
/// use schism::spec::kv::PutGet;
///
/// proptest!(|(schedule in schedules::<PutGet>(Shape::default()))| {
///     prop_assert_eq!(schedule.to_string().parse(), Ok(schedule));
/// });
/// ```
#[must_use]
pub fn schedules<S: Spec>(shape: Shape) -> Schedules<S> {
    Schedules { shape, spec: PhantomData }
}

/// A proptest strategy; see [`schedules`].
pub struct Schedules<S> {
    shape: Shape,
    spec: PhantomData<fn() -> S>,
}

impl<S> Clone for Schedules<S> {
    fn clone(&self) -> Self {
        Schedules { shape: self.shape.clone(), spec: PhantomData }
    }
}

impl<S> fmt::Debug for Schedules<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schedules").field(&self.shape).finish()
    }
}

impl<S: Spec> Strategy for Schedules<S> {
    type Tree = ScheduleTree<S::Op>;
    type Value = Schedule<S::Op>;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let seed = Seed(runner.rng().next_u64());
        let schedule = generate::<S>(&self.shape, seed);
        let shrinker = Shrinker::new(schedule)
            .with_simplify(S::simplify)
            .with_nodes_min(self.shape.nodes_min.or(Some(self.shape.nodes)))
            .keep_nodes(self.shape.nodes_with_dependencies());
        Ok(ScheduleTree { shrinker })
    }
}

/// The value tree of a schedule. It shrinks with Schism's own shrinker.
#[derive(Clone, Debug)]
pub struct ScheduleTree<Op> {
    shrinker: Shrinker<Op>,
}

impl<Op: Clone + PartialEq + fmt::Debug + std::hash::Hash> ValueTree for ScheduleTree<Op> {
    type Value = Schedule<Op>;

    fn current(&self) -> Schedule<Op> {
        self.shrinker.current().clone()
    }

    fn simplify(&mut self) -> bool {
        self.shrinker.answer(true);
        self.shrinker.candidate().is_some()
    }

    fn complicate(&mut self) -> bool {
        self.shrinker.answer(false);
        self.shrinker.candidate().is_some()
    }
}
