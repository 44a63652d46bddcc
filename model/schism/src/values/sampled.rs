//! Draws operations from proptest strategies, and shrinks them through the value trees of those.
//!
//! A value tree is neither `Clone` nor `Send`, and Schism's shrinker keeps many candidates on several threads. So a value
//! stores the seed of its tree and the moves that led to it, and builds the tree again when it is simplified.

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use schism_history::seed::{Draws, Seed};
use std::fmt::{self, Debug, Display};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;

/// The number of moves after which a tree is shrunk no further, and the number for one list of candidates.
const MOVES_MAX: usize = 4_096;
const MOVES_PER_LIST_MAX: usize = 256;

/// An operation that a proptest strategy has generated. It prints, parses, compares and hashes like its value.
///
/// ```
/// use schism::{Seed, values::Sampled};
///
/// // In `Spec::generate`:
/// let op = Sampled::draw(|| 500..1_000_u64, &mut Seed(1).draws());
/// // In `Spec::simplify`:
/// assert!(op.simplify().iter().all(|simpler| (500..*op).contains(simpler)));
/// ```
#[derive(Clone)]
pub struct Sampled<T> {
    value: T,
    /// `None` if the value was parsed, or written by hand.
    origin: Option<Origin<T>>,
    /// The seed of the case in which a client has sent it, if the initial state depends on that.
    #[cfg_attr(not(feature = "state-machine"), expect(dead_code))]
    pub(crate) case: Option<Seed>,
}

type Tree<T> = Box<dyn ValueTree<Value = T>>;

#[derive(Clone)]
struct Origin<T> {
    new_tree: Arc<dyn Fn(Seed) -> Tree<T> + Send + Sync>,
    seed: Seed,
    moves: Vec<Move>,
}

#[derive(Clone, Copy)]
enum Move {
    Simplify,
    Complicate,
}

impl Move {
    /// Returns whether the tree has moved.
    fn apply<T: Debug>(self, tree: &mut Tree<T>) -> bool {
        match self {
            Move::Simplify => tree.simplify(),
            Move::Complicate => tree.complicate(),
        }
    }
}

/// The tree that a strategy makes of a seed.
pub(crate) fn tree_of<S: Strategy>(strategy: &S, seed: Seed) -> S::Tree {
    let bytes = [seed.fork(0).0.to_le_bytes(), seed.fork(1).0.to_le_bytes()].concat();
    let rng = TestRng::from_seed(RngAlgorithm::XorShift, &bytes);
    let config = Config { failure_persistence: None, ..Config::default() };
    let tree = strategy.new_tree(&mut TestRunner::new_with_rng(config, rng));
    tree.unwrap_or_else(|reason| panic!("the strategy has no value: {reason}"))
}

impl<T: Clone + PartialEq + Debug + 'static> Sampled<T> {
    /// Generates a value with the strategy that a function returns.
    ///
    /// # Panics
    /// The filters of the strategy reject too many values.
    pub fn draw<S>(
        strategy: impl Fn() -> S + Send + Sync + 'static,
        draws: &mut Draws,
    ) -> Sampled<T>
    where
        S: Strategy<Value = T, Tree: 'static>,
    {
        Sampled::of_seed(strategy, Seed(draws.bits()))
    }

    pub(crate) fn of_seed<S>(
        strategy: impl Fn() -> S + Send + Sync + 'static,
        seed: Seed,
    ) -> Sampled<T>
    where
        S: Strategy<Value = T, Tree: 'static>,
    {
        let new_tree = move |seed| -> Tree<T> { Box::new(tree_of(&strategy(), seed)) };
        let value = new_tree(seed).current();
        Sampled {
            value,
            origin: Some(Origin { new_tree: Arc::new(new_tree), seed, moves: Vec::new() }),
            case: None,
        }
    }

    /// The seed from which the value was drawn, if it was.
    #[cfg(feature = "state-machine")]
    pub(crate) fn seed(&self) -> Option<Seed> {
        self.origin.as_ref().map(|origin| origin.seed)
    }

    /// The values that proptest would try next if this one fails, for [`Spec::simplify`](crate::Spec::simplify). Each
    /// follows if those before it pass. A value that was read from a file has none.
    #[must_use]
    pub fn simplify(&self) -> Vec<Sampled<T>> {
        let Some(mut origin) = self.origin.clone() else { return Vec::new() };
        let mut tree = (origin.new_tree)(origin.seed);
        origin.moves.iter().for_each(|earlier| _ = earlier.apply(&mut tree));
        let moves_max = MOVES_MAX.min(origin.moves.len() + MOVES_PER_LIST_MAX);
        let (mut candidates, mut next) = (Vec::new(), Move::Simplify);
        while origin.moves.len() < moves_max && next.apply(&mut tree) {
            origin.moves.push(next);
            let value = tree.current();
            // This value is known to fail, so the tree may go on to another of its parts.
            next = if value == self.value { Move::Simplify } else { Move::Complicate };
            if value != self.value {
                candidates.push(Sampled { value, origin: Some(origin.clone()), case: None });
            }
        }
        candidates
    }
}

impl<T> From<T> for Sampled<T> {
    fn from(value: T) -> Sampled<T> {
        Sampled { value, origin: None, case: None }
    }
}

impl<T> Deref for Sampled<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: PartialEq> PartialEq for Sampled<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T: Hash> Hash for Sampled<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.value.hash(hasher);
    }
}

impl<T: Debug> Debug for Sampled<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T: Display> Display for Sampled<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T: FromStr> FromStr for Sampled<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Sampled<T>, T::Err> {
        text.parse::<T>().map(Sampled::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_value_shrinks_to_its_boundary() {
        let fails = |(first, second): (u64, i32)| first >= 500 && second <= -7;
        let drawn = (0..40).map(|seed| Sampled::of_seed(|| (0..1_000_u64, -99..9), Seed(seed)));
        let failing: Vec<_> = drawn.filter(|op| fails(**op)).collect();
        assert!(failing.len() > 5);
        for mut op in failing {
            while let Some(simpler) = op.simplify().into_iter().find(|it| fails(**it)) {
                op = simpler;
            }
            assert_eq!(*op, (500, -7));
        }
    }
}
