//! Checks the reads of a bank: each has a balance for every account, and the same total.

use super::{Checker, MISSING_BALANCE, NIL_BALANCE};
use crate::anomaly::{Anomaly, Finding, join_some};
use crate::history::Outcome;
use crate::spec::workload::{Op, Ret};
use std::collections::{BTreeMap, BTreeSet};

const CHANGE_RULE: &str = "a balance changes only by transfers that did not fail";

impl Checker<'_> {
    pub(super) fn bank(&self) -> Finding {
        let mut expected = self.options.total.map(|total| (i128::from(total), None));
        // The accounts that some read lacks, by their positions, each with that read.
        let mut missing: Vec<Option<usize>> = Vec::new();
        for (index, answer) in self.answers() {
            let Ret::Values(balances) = answer else { continue };
            if let Some(account) = balances.iter().position(|balance| *balance == NIL_BALANCE) {
                let text = format!("read nil as the balance of {}", self.account(account));
                return self.violation("nil balance", index, &text, &[]);
            }
            let sum: i128 = present(balances).map(|(_, balance)| i128::from(balance)).sum();
            let (total, first) = *expected.get_or_insert((sum, Some(index)));
            if sum != total {
                let source = first.map_or("the bank has".to_owned(), |first| {
                    format!("{} read", self.names.operation(first))
                });
                let text = format!(
                    "read a total of {sum}, but {source} a total of {total}. {}",
                    self.balances_text(balances, first)
                );
                return self.violation("wrong total", index, &text, first.as_slice());
            }
            let overdrawn = present(balances).find(|(_, balance)| *balance < 0);
            if let Some((account, balance)) = overdrawn.filter(|_| !self.options.negative_balances)
            {
                let text = format!("read a balance of {balance} in {}", self.account(account));
                return self.violation("negative balance", index, &text, &[]);
            }
            missing.resize(missing.len().max(balances.len()), None);
            for (read, balance) in missing.iter_mut().zip(balances) {
                *read = read.or((*balance == MISSING_BALANCE).then_some(index));
            }
        }
        let unexplained = || self.unexplained_account(&missing).map(Finding::Unknown);
        self.failed_transfer().or_else(unexplained).unwrap_or(Finding::Holds)
    }

    /// Finds two reads between which an account with a failed transfer changes by more than all its other
    /// transfers add up to. Reads may be old, so each transfer counts that began before a read ended.
    fn failed_transfer(&self) -> Option<Finding> {
        let mut transfers: BTreeMap<u64, Vec<(usize, i64)>> = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            if let Op::Transfer { from, to, amount } = operation.op {
                transfers.entry(from).or_default().push((index, amount));
                transfers.entry(to).or_default().push((index, amount));
            }
        }
        for transfers in transfers.values_mut() {
            transfers.sort_by_key(|(index, _)| self.operations[*index].invoked.order);
        }
        let mut reads: Vec<(usize, &[i64])> = Vec::new();
        for (index, answer) in self.answers() {
            if let Ret::Values(balances) = answer {
                reads.push((index, balances));
            }
        }
        reads.sort_by_key(|(index, _)| self.operations[*index].completed.order);
        let accounts = 0..reads.iter().map(|(_, balances)| balances.len()).max()?;
        let positions: BTreeMap<String, usize> =
            accounts.map(|at| (plain(&self.names.account(at)), at)).collect();
        transfers.iter().find_map(|(key, transfers)| {
            self.unexplained_change(
                *positions.get(&plain(&self.names.key(*key)))?,
                transfers,
                &reads,
            )
        })
    }

    /// Checks one account. Its transfers are in the order of their calls, and the reads in that of their answers.
    fn unexplained_change(
        &self,
        account: usize,
        transfers: &[(usize, i64)],
        reads: &[(usize, &[i64])],
    ) -> Option<Finding> {
        let mut transfers = transfers.iter().peekable();
        let (mut allowed, mut failed, mut range) = (0, None, None);
        for &(read, balances) in reads {
            let has_begun = |(index, _): &&(usize, i64)| {
                self.operations[*index].invoked.order <= self.operations[read].completed.order
            };
            while let Some(&(index, amount)) = transfers.next_if(has_begun) {
                match self.operations[index].outcome {
                    Outcome::Refused | Outcome::Ok(Ret::Flag(false)) => failed = Some(index),
                    _ => allowed += u128::from(amount.unsigned_abs()),
                }
            }
            let Some(&balance) = balances.get(account).filter(|it| **it != MISSING_BALANCE) else {
                continue;
            };
            let seen = (balance, read);
            let [low, high] = range.unwrap_or([seen; 2]);
            range = Some([seen.min(low), seen.max(high)]);
            let is_far = |(other, _): &(i64, usize)| u128::from(balance.abs_diff(*other)) > allowed;
            if let Some((failed, (other, earlier))) =
                failed.zip([low, high].into_iter().find(is_far))
            {
                let [name, earlier_name, failed_name] =
                    [read, earlier, failed].map(|index| self.names.operation(index));
                let sentence = format!(
                    "{name} read a balance of {balance} in {}, and {earlier_name} one of {other}. The transfer of \
                     {failed_name} failed, and those that may have happened move only {allowed}.",
                    self.account(account)
                );
                let operations = vec![earlier, failed, read];
                let anomaly =
                    Anomaly::new("unexplained balance", CHANGE_RULE, sentence, operations);
                return Some(Finding::Violated(anomaly));
            }
        }
        None
    }

    fn account(&self, position: usize) -> String {
        format!("account {}", self.names.account(position))
    }

    /// Names the accounts that are missing from a read, or else lists its balances. `first` is the
    /// read that gave the expected total.
    fn balances_text(&self, balances: &[i64], first: Option<usize>) -> String {
        let earlier = match first.and_then(|first| self.answer(first)) {
            Some(Ret::Values(earlier)) => &earlier[..],
            _ => &[],
        };
        let has = |read: &[i64], at: usize| read.get(at).is_some_and(|it| *it != MISSING_BALANCE);
        let accounts = |is_wanted: &dyn Fn(usize) -> bool| {
            let positions = (0..balances.len().max(earlier.len())).filter(|at| is_wanted(*at));
            let names: Vec<String> = positions.map(|at| self.account(at)).collect();
            Some(join_some(names.into_iter())).filter(|names| !names.is_empty())
        };
        if let Some(lacked) =
            accounts(&|at| !has(balances, at) && (first.is_none() || has(earlier, at)))
        {
            return format!("It lacks {lacked}");
        }
        if let Some(added) =
            accounts(&|at| has(balances, at) && first.is_some() && !has(earlier, at))
        {
            return format!("Only this read has {added}");
        }
        let text = |(at, balance)| format!("{balance} in {}", self.account(at));
        let all: Vec<String> = present(balances).map(text).collect();
        format!(
            "It found {}",
            if all.is_empty() { "no account".to_owned() } else { join_some(all.into_iter()) }
        )
    }

    /// Describes an account that comes or goes between reads, although no transfer names it.
    fn unexplained_account(&self, missing: &[Option<usize>]) -> Option<String> {
        missing.iter().flatten().next()?;
        let keys = self.operations.iter().flat_map(|operation| match operation.op {
            Op::Transfer { from, to, .. } => vec![from, to],
            _ => Vec::new(),
        });
        let keys: BTreeSet<u64> = keys.collect();
        let named: BTreeSet<String> =
            keys.into_iter().map(|key| plain(&self.names.key(key))).collect();
        missing.iter().enumerate().find_map(|(position, read)| {
            let read = read.filter(|_| !named.contains(&plain(&self.names.account(position))))?;
            Some(format!(
                "{} lacks {}, which another read has and no transfer names",
                self.names.operation(read),
                self.account(position)
            ))
        })
    }
}

/// A key that is a number is written `k7`, and its account may be written `7`.
fn plain(name: &str) -> String {
    name.trim_start_matches('k').to_owned()
}

/// The positions and balances of the accounts that a read has.
fn present(balances: &[i64]) -> impl Iterator<Item = (usize, i64)> {
    balances.iter().copied().enumerate().filter(|(_, balance)| *balance != MISSING_BALANCE)
}
