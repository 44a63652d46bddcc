//! Applies `power-loss keeping 70%` as the simulated kernel did before [`WholeSectors`], for the failures that
//! were saved then: each log keeps that share of its unsynced bytes.
//!
//! [`WholeSectors`]: schism_base::kernel_version::KernelBehaviour::WholeSectors

use crate::describe::{describe_lost, shorten};
use crate::names::read_names;
use crate::power_loss::{self, is_own, replay_files};
use crate::{StoredLog, range_log, without_life};
use schism_core::disk::ChangedLogs;
use schism_core::fault::KeptData;
use schism_files_core::{Content, Operation, PAGE, Rule, Rules, SECTOR};
use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) fn lose_power(logs: &[StoredLog<'_>], kept: KeptData, describes: bool) -> ChangedLogs {
    let KeptData::Percent(percent) = kept else {
        return power_loss::lose_power(logs, kept, describes);
    };
    let lengths = kept_lengths(logs, percent);
    let own = lengths.iter().enumerate().filter(|(index, _)| is_own(logs[*index].0));
    let ends = own.map(|(index, length)| (index, (*length, Vec::new()))).collect();
    let (lost, rules) = if describes { describe(logs, &lengths) } else { Default::default() };
    ChangedLogs { ends, lost, rules }
}

/// The logs of all lives of a file lose only their common end, as one log would.
fn kept_lengths(logs: &[StoredLog<'_>], percent: u8) -> Vec<usize> {
    let mut lengths: Vec<usize> = logs.iter().map(|(_, bytes, _)| bytes.len()).collect();
    let mut sequences: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, (name, ..)) in logs.iter().enumerate() {
        sequences.entry(without_life(name)).or_default().push(index);
    }
    let unsynced = |index: &usize| logs[*index].1.len().saturating_sub(logs[*index].2);
    for indexes in sequences.values() {
        // A sync that fails can make a part of a log durable, and so all that came before it.
        let open = &indexes[indexes.iter().rposition(|index| logs[*index].2 > 0).unwrap_or(0)..];
        let mut left =
            open.iter().map(unsynced).sum::<usize>() * usize::from(percent.min(100)) / 100;
        for index in open {
            let taken = left.min(unsynced(index));
            lengths[*index] = logs[*index].2 + taken;
            left -= taken;
        }
    }
    lengths
}

/// Names the first change that each log loses, and the rules.
fn describe(logs: &[StoredLog<'_>], lengths: &[usize]) -> (Vec<String>, Vec<String>) {
    let cut: Vec<StoredLog> =
        logs.iter().zip(lengths).map(|(log, kept)| (log.0, &log.1[..*kept], *kept)).collect();
    let names = read_names(logs).0;
    let paths = names.current().paths().into_iter().map(|(path, file)| (file, path)).collect();
    let (mut lines, mut rules) = (Vec::new(), Rules::default());
    for (&(log, bytes, _), kept) in logs.iter().zip(lengths) {
        let mut rest = if log.ends_with(&range_log("")) { &[] } else { bytes };
        let mut records =
            std::iter::from_fn(|| Some((Operation::decode(&mut rest)?, bytes.len() - rest.len())));
        let lost = records.find(|(it, end)| end > kept && it.marked_time().is_none());
        let Some((operation, end)) = lost else { continue };
        let Some((path, mut line)) = describe_lost(&operation, &paths) else { continue };
        let rule = match operation {
            Operation::Write { file, offset, bytes: written } => {
                let [mut before, mut after] = [names.clone(), names.clone()];
                replay_files(logs, [file], &mut before);
                replay_files(&cut, [file], &mut after);
                line += &before.describe_kept(file, after.current());
                let left = after.current().content(file).map_or(0, Content::length);
                let kept_end = offset + (written.len() + kept).saturating_sub(end) as u64;
                rule_of_tear(offset..kept_end, left)
            }
            Operation::SetLength { .. } => Rule::UnsyncedData,
            _ => Rule::UnsyncedName,
        };
        rules.add(rule, &path);
        lines.push(line);
    }
    (shorten(lines), rules.describe())
}

/// The rule for a write of which the log keeps these bytes, in a file that then has this length.
fn rule_of_tear(kept: Range<u64>, length: u64) -> Rule {
    let is_overwrite = kept.end < length;
    if kept.is_empty() || (is_overwrite && kept.end / SECTOR * SECTOR <= kept.start) {
        Rule::UnsyncedData
    } else if is_overwrite {
        Rule::TornPage
    } else if kept.end.is_multiple_of(PAGE as u64) {
        Rule::TornAppend
    } else {
        Rule::TornSector
    }
}
