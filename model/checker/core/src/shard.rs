//! Divides the numbered cases of one search among several machines. A shard gets consecutive cases,
//! so that cases which share a costly start stay together.

use schism_history::error::Error;
use std::fmt;
use std::str::FromStr;

/// One of the parts of a search, written as `2/3`. Each case belongs to exactly one of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shard {
    number: u32,
    count: u32,
}

/// Maximum number of shards.
const COUNT_MAX: u32 = 10_000;

/// If a search has no limit of cases, the shards get blocks of this size in turn.
const BLOCK: u64 = 1_024;

impl Shard {
    /// The only shard of a search that is not divided.
    pub const WHOLE: Shard = Shard { number: 1, count: 1 };

    /// The number of this shard, from 1.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.number
    }

    /// The number of all shards.
    #[must_use]
    pub const fn count(self) -> u32 {
        self.count
    }

    /// The cases of this shard in a search with `limit` cases.
    #[must_use]
    pub fn range(self, limit: u64) -> std::ops::Range<u64> {
        let end_of =
            |number: u32| (u128::from(limit) * u128::from(number) / u128::from(self.count)) as u64;
        end_of(self.number - 1)..end_of(self.number)
    }

    /// The number of the case that this shard runs at `position`, or `None` after its last one. Both
    /// count from 0.
    pub fn case_at(self, limit: Option<u64>, position: u64) -> Option<u64> {
        if let Some(limit) = limit {
            let range = self.range(limit);
            return range.start.checked_add(position).filter(|case| range.contains(case));
        }
        let block = position / BLOCK * u64::from(self.count) + u64::from(self.number - 1);
        Some(block * BLOCK + position % BLOCK)
    }

    /// The inverse of [`Shard::case_at`], for a case of this shard.
    pub fn position_of(self, limit: Option<u64>, case: u64) -> u64 {
        match limit {
            Some(limit) => case - self.range(limit).start,
            None => case / BLOCK / u64::from(self.count) * BLOCK + case % BLOCK,
        }
    }
}

impl FromStr for Shard {
    type Err = Error;

    fn from_str(text: &str) -> Result<Shard, Error> {
        let parse = |part: &str| part.trim().parse::<u32>().ok();
        let numbers = text.split_once('/').and_then(|(k, n)| parse(k).zip(parse(n)));
        match numbers {
            Some((number, count)) if (1..=count).contains(&number) && count <= COUNT_MAX => {
                Ok(Shard { number, count })
            }
            _ => Err(Error::new(format!(
                "expected K/N such as 2/3, with K from 1 to N, and N at most {COUNT_MAX}"
            ))),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first cases of all shards, sorted.
    fn all_cases(count: u32, limit: Option<u64>, each: u64) -> Vec<u64> {
        let mut cases = Vec::new();
        for shard in (1..=count).map(|number| Shard { number, count }) {
            for position in 0..each {
                let Some(case) = shard.case_at(limit, position) else { break };
                assert_eq!(shard.position_of(limit, case), position);
                cases.push(case);
            }
        }
        cases.sort_unstable();
        cases
    }

    #[test]
    fn each_case_belongs_to_one_shard() {
        for count in [1, 2, 3, 7] {
            for limit in [0, 2, 7, 100] {
                assert_eq!(all_cases(count, Some(limit), 200), Vec::from_iter(0..limit));
            }
            let all = 2 * BLOCK * u64::from(count);
            assert_eq!(all_cases(count, None, 2 * BLOCK), Vec::from_iter(0..all));
        }
    }

    #[test]
    fn shards_are_counted_from_one() {
        assert_eq!(" 2 / 3\n".parse::<Shard>().ok(), Some(Shard { number: 2, count: 3 }));
        for text in ["0/3", "4/3", "1/0", "3", "1/2/3", "-1/3", "1/10001", ""] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
