//! The only source of randomness. Each draw is a function of a [`Seed`] and of the *cause* of the
//! draw.
//!
//! There is no random stream that all parts of a run share. With such a stream, deleting a step
//! would change every later draw, and a failure could vanish for a reason unrelated to that step. A
//! draw keyed by its cause changes only if the cause does. The mixing functions are written out
//! here because saved schedules must keep their meaning with every later version of every library.

use crate::internal::hasher::StableHasher;
use std::fmt;
use std::hash::{Hash, Hasher};

/// A 64-bit seed. Forking it by a key gives an independent seed, the same one each time.
///
/// ```
/// use schism_history::Seed;
/// assert_eq!(Seed(7).fork(1), Seed(7).fork(1));
/// assert_ne!(Seed(7).fork(1), Seed(7).fork(2));
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Seed(pub u64);

impl Seed {
    /// Derives the seed for `key`.
    #[inline]
    #[must_use]
    pub const fn fork(self, key: u64) -> Seed {
        Seed(mix(self.0, key))
    }

    /// Derives the seed for any hashable key, such as `(term, role)`.
    #[inline]
    #[must_use]
    pub fn fork_by_hash(self, key: impl Hash) -> Seed {
        let mut hasher = StableHasher::new(self.0);
        key.hash(&mut hasher);
        Seed(hasher.finish())
    }

    /// Starts a stream of draws from this seed.
    #[inline]
    #[must_use]
    pub const fn draws(self) -> Draws {
        Draws(self.0)
    }

    /// True for a share of `ratio` of all seeds.
    ///
    /// The results nest: a seed that is true at 1/40 is also true at 1/20, so a smaller ratio
    /// selects a subset.
    #[inline]
    #[must_use]
    pub const fn is_hit(self, ratio: Ratio) -> bool {
        scale(mix(self.0, 0x7f4a_7c15), ratio.denominator) < ratio.numerator
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// A stream of draws from one seed, with a single owner such as a generator or a workload.
///
/// It is `SplitMix64` (Steele, Lea and Flood, "Fast splittable pseudorandom number generators",
/// OOPSLA 2014). Its numbers are pinned and will not change.
#[derive(Clone, Debug)]
pub struct Draws(u64);

impl Draws {
    /// The next 64 random bits.
    #[inline]
    pub const fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GOLDEN);
        finish(self.0)
    }

    /// A number in `0..limit`; 0 if `limit` is 0.
    #[inline]
    pub const fn below(&mut self, limit: u64) -> u64 {
        scale(self.bits(), limit)
    }

    /// A number in `low..=high`.
    #[inline]
    pub const fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// True with probability `part / of`.
    #[inline]
    pub const fn chance(&mut self, part: u64, of: u64) -> bool {
        self.below(of) < part
    }

    /// A random item; `None` if there are none.
    #[inline]
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(usize::try_from(self.below(items.len() as u64)).ok()?)
    }

    /// A random index, each with a probability proportional to its weight; 0 if all weights are 0.
    #[inline]
    pub fn weighted(&mut self, weights: &[u64]) -> usize {
        let mut left = self.below(weights.iter().sum());
        for (index, weight) in weights.iter().enumerate() {
            if left < *weight {
                return index;
            }
            left -= weight;
        }
        0
    }
}

/// A probability as a fraction, so that it is exact, comparable, and readable in a saved file.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Ratio {
    /// The numerator.
    pub numerator: u64,
    /// The denominator; not 0.
    pub denominator: u64,
}

impl Ratio {
    /// The ratio `part / of`; an `of` of 0 becomes 1.
    #[must_use]
    pub const fn new(part: u64, of: u64) -> Ratio {
        Ratio { numerator: part, denominator: if of == 0 { 1 } else { of } }
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.numerator, self.denominator)
    }
}

const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// The finaliser of `SplitMix64`: every input bit affects every output bit.
#[inline]
const fn finish(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[inline]
pub(crate) const fn mix(a: u64, b: u64) -> u64 {
    finish(a.wrapping_add(GOLDEN) ^ b.wrapping_mul(0xd134_2543_de82_ef95))
}

/// Scales 64 random bits to `0..limit`. The bias is below `limit / 2^64`.
#[inline]
const fn scale(bits: u64, limit: u64) -> u64 {
    ((bits as u128 * limit as u128) >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stream_is_pinned() {
        let mut draws = Seed(1).draws();
        let first: Vec<u64> = (0..3).map(|_| draws.bits()).collect();
        assert_eq!(first, [0x910a_2dec_8902_5cc1, 0xbeeb_8da1_658e_ec67, 0xf893_a2ee_fb32_555e]);
        assert_eq!(Seed(1).fork_by_hash((2_u64, 3_u32)), Seed(0x1a77_6d95_1d66_3f00));
    }

    #[test]
    fn a_smaller_ratio_keeps_a_subset() {
        for key in 0..10_000 {
            let seed = Seed(9).fork(key);
            let rare = seed.is_hit(Ratio::new(1, 40));
            assert!(!rare || seed.is_hit(Ratio::new(1, 20)));
        }
    }

    #[test]
    fn weights_are_shares() {
        let mut draws = Seed(3).draws();
        let mut seen = [0_u32; 3];
        for _ in 0..10_000 {
            seen[draws.weighted(&[1, 0, 3])] += 1;
        }
        assert_eq!(seen[1], 0);
        assert!((2_300..2_700).contains(&seen[0]), "{seen:?}");
    }
}
