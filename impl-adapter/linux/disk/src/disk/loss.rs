//! Computes the power losses that the steps of a schedule name, and says which rule each lost change needs.

use super::names::{NameChange, SavedBy};
use super::{DataChange, Disk, DurableFile};
use crate::content::{Content, PAGE};
use crate::image::Image;
use crate::operation::{Operation, ROOT};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

/// The number of paths that a report names for one rule.
const NAMED_PATHS_MAX: usize = 3;

/// The unsynced changes that a power loss keeps.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Keeping<'a> {
    /// See [`Disk::after_power_loss_keeping`].
    Percent(u8),
    /// All names, and the pages that `keeps` selects; see [`Disk::after_writeback`].
    Pages { keeps: &'a dyn Fn(usize) -> bool, leaves_zeros: bool },
    /// All changes, except that each unsynced cut inside a page is torn; see [`Rule::TornTruncation`]. Unless it
    /// `leaves_zeros`, the page must have new data after the cut.
    TornTruncations { leaves_zeros: bool },
}

/// A behaviour of file systems that a power loss relies on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[expect(missing_docs, reason = "`Display` describes each")]
pub enum Rule {
    UnsyncedName,
    NameAfterEmptySync,
    NameAfterOtherSync,
    NameAfterDataSync,
    UnsyncedData,
    NameBeforeData,
    TornAppend,
    PagesInAnyOrder,
    Zeros,
    /// The file keeps its length and its pages from before a cut, but the page of the cut is written.
    TornTruncation,
    TornPage,
    /// Only failures that were saved on an earlier version of the simulated kernel have this.
    TornSector,
}

impl Rule {
    /// The file systems on which a soak test brings about such a loss.
    pub const fn file_systems(self) -> &'static [&'static str] {
        match self {
            Rule::UnsyncedName | Rule::UnsyncedData => &["ext4", "XFS", "btrfs"],
            Rule::NameAfterEmptySync => &["XFS", "btrfs"],
            Rule::NameAfterOtherSync => &["btrfs"],
            Rule::NameAfterDataSync | Rule::Zeros => &["ext4"],
            Rule::NameBeforeData => &["XFS"],
            Rule::TornAppend | Rule::PagesInAnyOrder | Rule::TornTruncation => &["ext4", "XFS"],
            Rule::TornPage | Rule::TornSector => &[],
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Rule::UnsyncedName => "a change of names can be lost until its file or folder is synced",
            Rule::NameAfterEmptySync => "syncing another, unchanged directory does not make this directory entry durable",
            Rule::NameAfterOtherSync => "syncing other changed files or directories does not make this directory entry durable",
            Rule::NameAfterDataSync => "`fdatasync` does not persist a directory entry that changed after its file last grew",
            Rule::UnsyncedData => "unsynced data can be lost",
            Rule::NameBeforeData => "unsynced data can be lost, also in a file that has replaced another",
            Rule::TornAppend => "an append can be torn at a page of 4,096 bytes",
            Rule::PagesInAnyOrder => "the unsynced pages of a file reach the disk in any order",
            Rule::Zeros => "a file can grow without its data, and then has zeros",
            Rule::TornTruncation => {
                "after an unsynced truncation inside a page, that page can reach the disk before the new length"
            }
            Rule::TornPage => {
                "an overwrite can be torn at a sector of 512 bytes (not tested, but the documents of \
                 ext4 allow it, and those of btrfs with `nodatacow`)"
            }
            Rule::TornSector => {
                "an append is torn inside a page, as earlier versions of the simulated kernel did it \
                 (not seen on ext4, XFS or btrfs)"
            }
        })?;
        match self.file_systems() {
            [] => Ok(()),
            [only] => write!(f, " (known for {only})"),
            [others @ .., last] => write!(f, " (known for {} and {last})", others.join(", ")),
        }
    }
}

/// The result of a power loss.
pub struct Loss {
    /// The folder afterwards.
    pub image: Image,
    /// The numbers of the lost changes of names, each with whether the image shows that it is missing.
    pub names: BTreeMap<usize, bool>,
    /// The first change of each file that a [percentage](Keeping::Percent) does not keep whole.
    pub first_changes: BTreeMap<u64, Operation>,
    /// The paths that differ from the folder before, by the rule that their loss needs.
    pub rules: Rules,
}

/// Rules, each with the paths whose loss needs it.
#[derive(Default)]
pub struct Rules(pub BTreeMap<Rule, BTreeSet<PathBuf>>);

impl Rules {
    /// Notes that the loss has relied on a rule for this file.
    pub fn add(&mut self, rule: Rule, path: &Path) {
        self.0.entry(rule).or_default().insert(path.to_owned());
    }

    /// One sentence for each rule.
    pub fn describe(&self) -> Vec<String> {
        let describe = |(rule, paths): (&Rule, &BTreeSet<PathBuf>)| {
            let named = paths.iter().take(NAMED_PATHS_MAX);
            let named: Vec<String> = named.map(|path| format!("`{}`", path.display())).collect();
            match paths.len() - named.len() {
                0 => format!("{}: {rule}", named.join(", ")),
                others => format!("{} and {others} more: {rule}", named.join(", ")),
            }
        };
        self.0.iter().map(describe).collect()
    }
}

impl Disk {
    /// Carries out the step `power-loss` of a schedule, in any kind of time.
    pub fn lose_power(&self, keeping: Keeping) -> Loss {
        let (image, percent) = match keeping {
            Keeping::Percent(percent) => (self.after_power_loss_keeping(percent), percent),
            Keeping::Pages { keeps, leaves_zeros } => {
                (self.after_writeback(&|_| usize::MAX, keeps, leaves_zeros), 100)
            }
            Keeping::TornTruncations { leaves_zeros } => {
                (self.with_torn_truncations(leaves_zeros), 100)
            }
        };
        let (names, first_changes, rules) = Default::default();
        let mut loss = Loss { image, names, first_changes, rules };
        // A file whose removal was lost has only its old path.
        let paths = loss.image.paths().into_iter().chain(self.current.paths());
        let paths: BTreeMap<u64, PathBuf> = paths.map(|(path, number)| (number, path)).collect();
        let pending = &self.names.pending;
        for change in &pending[split(pending.len(), percent).0..] {
            let path = self.changed_path(change, &loss.image, &paths);
            loss.names.insert(change.number, path.is_some());
            let rule = match change.saved_by {
                SavedBy::NONE => Rule::UnsyncedName,
                SavedBy::EXT4 => Rule::NameAfterEmptySync,
                saved_by if saved_by.has(SavedBy::XFS) && !saved_by.has(SavedBy::EXT4) => {
                    Rule::NameAfterDataSync
                }
                _ => Rule::NameAfterOtherSync,
            };
            path.iter().for_each(|path| loss.rules.add(rule, path));
        }
        for (number, file) in self.files.iter().filter(|(_, file)| !file.changes.is_empty()) {
            let first = file.changes.get(split(file.changes.len(), percent).0);
            loss.first_changes.extend(first.map(|it| (*number, it.to_operation(*number))));
            if let Some(left) = loss.image.content(*number)
                && let Some(current) = self.current.content(*number)
                && left != current
            {
                let path = &paths[number];
                let has_replaced = self.names.replacements.contains(number)
                    && !pending.iter().any(|change| {
                        change.files.contains(number) && loss.names.contains_key(&change.number)
                    });
                let rule = match file.rule(keeping, left, current) {
                    Rule::UnsyncedData if has_replaced && left.length() == 0 => {
                        Rule::NameBeforeData
                    }
                    rule => rule,
                };
                loss.rules.add(rule, path);
            }
        }
        loss
    }

    fn with_torn_truncations(&self, leaves_zeros: bool) -> Image {
        let names = self.names.with_first(self.names.pending.len());
        self.image_with(&names, &mut |_, file, _| file.with_torn_truncation(leaves_zeros))
    }

    /// The path at which an image shows that it lacks a change. `None` if later changes have undone it.
    fn changed_path(
        &self,
        change: &NameChange,
        image: &Image,
        paths: &BTreeMap<u64, PathBuf>,
    ) -> Option<PathBuf> {
        let mut entries = change.entries.iter().rev().map(|(entry, _)| entry);
        let changed = entries.find(|entry| image.names.get(entry) != self.current.names.get(entry));
        match changed {
            _ if change.with_mode == Some(ROOT) => Some(".".into()),
            Some((ROOT, name)) => Some(name.into()),
            Some((directory, name)) => Some(paths.get(directory)?.join(name)),
            None => paths.get(&change.with_mode?).cloned(),
        }
    }
}

/// The number of whole changes in a percentage of them, and the percentage of the next one.
pub(super) fn split(changes: usize, percent: u8) -> (usize, u8) {
    let hundredths = changes * usize::from(percent.min(100));
    (hundredths / 100, (hundredths % 100) as u8)
}

impl DurableFile {
    /// The content if the first cut is torn whose page the file still has, or else with all changes.
    fn with_torn_truncation(&self, leaves_zeros: bool) -> Content {
        let cached = self.with_first(self.changes.len());
        let mut stored = self.content.clone();
        for (index, change) in self.changes.iter().enumerate() {
            if let DataChange::SetLength(length) = *change
                && length < stored.length()
                && let start = length / PAGE as u64 * PAGE as u64
                && self.changes[index..].iter().all(|it| it.keeps_byte(start))
                && (leaves_zeros || (length..start + PAGE as u64).any(|at| cached.byte(at) != 0))
            {
                let old_length = stored.length();
                let written = self.changes[index..].iter().flat_map(DataChange::written_pages);
                let last = start / PAGE as u64;
                for page in written.filter(|page| *page < last).chain([last]) {
                    stored.copy_page(&cached, page);
                }
                // Clears the new bytes after the old end.
                stored.set_length(old_length.next_multiple_of(PAGE as u64));
                stored.set_length(old_length);
                return stored;
            }
            change.apply(&mut stored);
        }
        cached
    }

    /// The rule by which a power loss has `left` this of the `current` content.
    fn rule(&self, keeping: Keeping, left: &Content, current: &Content) -> Rule {
        match keeping {
            Keeping::Percent(percent) => {
                let (changes, percent) = split(self.changes.len(), percent);
                let whole = self.with_first(changes);
                let next = &self.changes[changes.min(self.changes.len() - 1)];
                let end = next.torn_end(&whole, percent);
                if *left == whole {
                    Rule::UnsyncedData
                } else if left.length() > whole.length() {
                    Rule::TornAppend
                } else if end.is_multiple_of(PAGE as u64) {
                    Rule::PagesInAnyOrder
                } else {
                    Rule::TornPage
                }
            }
            Keeping::TornTruncations { .. } if *left == self.with_first(usize::MAX) => {
                Rule::UnsyncedData
            }
            Keeping::TornTruncations { .. } => Rule::TornTruncation,
            Keeping::Pages { keeps, .. } => {
                if *left != self.after_writeback(usize::MAX, keeps, false) {
                    Rule::Zeros
                } else if *left == self.after_writeback(usize::MAX, &|_| false, false) {
                    Rule::UnsyncedData
                } else if left.differences(current).is_empty() {
                    Rule::TornAppend
                } else {
                    Rule::PagesInAnyOrder
                }
            }
        }
    }
}

impl DataChange {
    /// Whether it leaves the byte at this offset in the file.
    const fn keeps_byte(&self, offset: u64) -> bool {
        !matches!(*self, DataChange::SetLength(length) if length <= offset)
    }

    fn to_operation(&self, file: u64) -> Operation {
        match *self {
            DataChange::Write { offset, ref bytes } => {
                Operation::Write { file, offset, bytes: bytes.to_vec() }
            }
            DataChange::SetLength(length) => Operation::SetLength { file, length },
        }
    }
}
