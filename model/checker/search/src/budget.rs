//! Shares the budget of a search of programs among its sources of cases, and says when a default search ends.
//!
//! A random case of a server can cost as much as ten small ones, so the shares count *work*: an estimate of CPU time that
//! follows from the record of a run, and is the same on every machine. The sources take turns as in stride scheduling
//! (Waldspurger and Weihl, 1995). A case counts at the mean work of its source until its own is known.

use std::time::Duration;

/// The work of a default search, unless its cases are so costly that it would have too few of them.
const DEFAULT_WORK: Duration = Duration::from_secs(60);
/// It then gets the work of this number of random cases, and of its single faults up to this number.
const RANDOM_CASES: u64 = 70;
const SINGLE_FAULTS_MAX: u64 = 140;
/// A default search has at most this number of cases.
const CASES_MAX: u64 = 20_000;
/// Until a random case has ended, it is taken to cost this many times as much as a small one.
const RANDOM_FACTOR: u64 = 3;

/// A part of the search that writes cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    Small,
    Walk,
    Plain,
    /// A case that has done something new, with another [ending](crate::generate::endings).
    Ending,
    Branch,
}

/// For each source in the order of [`Source::ALL`], its share of the budget. It is 0 if the source has no case.
pub type Shares = [u64; 5];

impl Source {
    pub const ALL: [Source; 5] =
        [Source::Small, Source::Walk, Source::Plain, Source::Ending, Source::Branch];

    /// Most bugs of elections and logs need several faults, which only the other sources have.
    pub const fn share(self, has_single_faults_left: bool, holds_elections: bool) -> u64 {
        let shares: Shares = match (has_single_faults_left, holds_elections) {
            (true, false) => [24, 3, 2, 2, 1],
            (false, false) => [5, 3, 3, 2, 3],
            (true, true) => [10, 12, 1, 1, 12],
            (false, true) => [2, 6, 1, 1, 6],
        };
        shares[self as usize]
    }
}

/// The cases of one source.
#[derive(Clone, Copy, Default)]
struct Account {
    /// Its costs so far, each divided by its share at the time. The source with the lowest sum is next.
    pass: i64,
    /// The numbers of cases that have begun and ended, and the work of the latter in microseconds.
    begun: u64,
    ended: u64,
    work: u64,
}

/// The cost that was charged for a case when it began.
#[derive(Clone, Copy, Debug)]
pub struct Charge {
    pub source: Source,
    share: u64,
    estimate: u64,
}

/// The use of a search's budget.
#[derive(Default)]
pub struct Budget {
    accounts: [Account; 5],
    /// Whether the user has chosen a number of cases. Each case then costs the same.
    counts_cases: bool,
}

impl Budget {
    /// The cost of each case if the budget counts cases. All shares divide it.
    const CASE: u64 = 7_200;

    pub fn new(counts_cases: bool) -> Budget {
        Budget { counts_cases, ..Budget::default() }
    }

    /// The number of cases of a source that have begun.
    pub const fn begun(&self, source: Source) -> u64 {
        self.accounts[source as usize].begun
    }

    /// The mean work of the cases of these sources that have ended.
    fn mean(&self, sources: &[Source]) -> Option<u64> {
        let accounts = sources.iter().map(|it| self.accounts[*it as usize]);
        accounts
            .clone()
            .map(|it| it.work)
            .sum::<u64>()
            .checked_div(accounts.map(|it| it.ended).sum())
    }

    fn estimate(&self, source: Source) -> u64 {
        let random = self.mean(&Source::ALL[1..]).filter(|_| source != Source::Small);
        let small = self.mean(&[Source::Small]).map(|it| it * RANDOM_FACTOR);
        let cost = self.mean(&[source]).or(random).or(small).filter(|_| !self.counts_cases);
        cost.unwrap_or(Budget::CASE)
    }

    /// Chooses the source of the next case, and charges it. A source that has no share saves nothing up meanwhile.
    pub fn charge_next(&mut self, shares: Shares) -> Charge {
        let with_share = Source::ALL.into_iter().filter(|it| shares[*it as usize] > 0);
        let source = with_share.min_by_key(|it| self.accounts[*it as usize].pass);
        let source = source.unwrap_or(Source::Walk);
        let (share, estimate) = (shares[source as usize].max(1), self.estimate(source));
        let least = self.accounts[source as usize].pass;
        self.accounts.iter_mut().for_each(|account| account.pass = account.pass.max(least));
        let account = &mut self.accounts[source as usize];
        account.pass += (estimate / share) as i64;
        account.begun += 1;
        Charge { source, share, estimate }
    }

    /// Counts a small case that comes before the sources take turns.
    pub const fn add_first_case(&mut self) -> Charge {
        self.accounts[Source::Small as usize].begun += 1;
        Charge { source: Source::Small, share: 0, estimate: 0 }
    }

    /// Replaces the estimate for a case by its work.
    pub fn settle(&mut self, charge: Charge, work: Duration) {
        let (account, work) = (&mut self.accounts[charge.source as usize], work.as_micros() as u64);
        (account.ended, account.work) = (account.ended + 1, account.work + work);
        if charge.share > 0 && !self.counts_cases {
            account.pass += (work as i64 - charge.estimate as i64) / charge.share as i64;
        }
    }

    /// The number of cases that a default search is likely to have, if level 1 has this number. The search ends when that
    /// many have begun. `None` until a random case has ended.
    pub fn default_cases(&self, first_level: u64) -> Option<u64> {
        let small = self.mean(&[Source::Small]).unwrap_or(0);
        let random = self.mean(&Source::ALL[1..])?;
        let least = RANDOM_CASES * random + first_level.min(SINGLE_FAULTS_MAX) * small;
        let budget = least.max(DEFAULT_WORK.as_micros() as u64);
        let spent = Source::ALL.map(|source| {
            let Account { begun, ended, work, .. } = self.accounts[source as usize];
            work + (begun - ended) * self.estimate(source)
        });
        let begun: u64 = self.accounts.iter().map(|it| it.begun).sum();
        Some((begun * budget / spent.iter().sum::<u64>().max(1)).min(CASES_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of cases of each source in a default search, if they take these milliseconds.
    fn counts(
        mut budget: Budget,
        shares: Shares,
        millis: [u64; 5],
        limit: Option<u64>,
    ) -> [u64; 5] {
        for begun in 0.. {
            if limit.or_else(|| budget.default_cases(100)).is_some_and(|limit| begun >= limit) {
                break;
            }
            let charge = budget.charge_next(shares);
            budget.settle(charge, Duration::from_millis(millis[charge.source as usize]));
        }
        Source::ALL.map(|source| budget.begun(source))
    }

    #[test]
    fn sources_get_their_shares_of_the_work_or_else_of_the_cases() {
        let (shares, millis) = ([2, 1, 1, 0, 0], [10, 100, 50, 1, 1]);
        let [small, walks, plain, 0, 0] = counts(Budget::new(false), shares, millis, None) else {
            panic!("a source without a share has had a case");
        };
        for (work, expected) in [(small * 10, 30_000), (walks * 100, 15_000), (plain * 50, 15_000)]
        {
            assert!(work.abs_diff(expected) < 200, "{small} {walks} {plain}");
        }
        assert_eq!(counts(Budget::new(true), shares, millis, Some(40)), [20, 10, 10, 0, 0]);
    }

    #[test]
    fn the_budget_of_a_costly_system_follows_the_work_of_its_cases() {
        let work = |millis: u64| {
            let costs = [millis / 10, millis, 0, 0, 0];
            let [small, walks, ..] = counts(Budget::new(false), [1, 3, 0, 0, 0], costs, None);
            small * costs[0] + walks * costs[1]
        };
        for (millis, seconds) in [(100, 60), (700, 60), (800, 64), (1_000, 80), (2_000, 160)] {
            // A search cannot end within a case.
            assert!(work(millis).abs_diff(seconds * 1_000) <= millis, "{millis}: {}", work(millis));
        }
    }
}
