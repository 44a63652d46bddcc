//! Says which data a fault of a disk concerns: the pages that a power loss keeps, and the files that may be
//! damaged in some way.

use super::{CrashPoint, DiskFault, Fault};
use std::fmt;

/// The unsynced pages of each file that a power loss keeps: `pages 1 3 of every 4`. Pages have 4,096 bytes,
/// and count in the order of their offsets.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct KeptPages {
    mask: u64,
    every: u8,
    leaves_zeros: bool,
    tears_truncations: bool,
}

impl KeptPages {
    /// The largest number of pages after which the selection repeats.
    pub const EVERY_MAX: u8 = 64;

    /// `torn truncations`: keeps all unsynced data, except in a file that was cut inside a page and got new data after
    /// the cut. That file keeps its old length and its old later pages. The page of the cut has its new content, filled
    /// up with zeros. ext4 and XFS leave this if the power fails in the middle of a sync.
    ///
    /// With [`KeptPages::and_zeros`], a cut without new data is torn too.
    pub const TORN_TRUNCATIONS: KeptPages =
        KeptPages { mask: 1, every: 1, leaves_zeros: false, tears_truncations: true };

    /// Keeps the pages whose bits are set among the lowest `every` bits of `mask`, and so on for each further
    /// group of that size. `None` if that keeps no page, or `every` is above [`KeptPages::EVERY_MAX`].
    #[must_use]
    pub const fn new(mask: u64, every: u8) -> Option<KeptPages> {
        if every == 0 || every > KeptPages::EVERY_MAX {
            return None;
        }
        let mask = mask & (u64::MAX >> (KeptPages::EVERY_MAX - every));
        if mask == 0 {
            None
        } else {
            Some(KeptPages { mask, every, leaves_zeros: false, tears_truncations: false })
        }
    }

    /// Lets a file grow without its data: the first lost new page, and lost ones between kept ones, are zeros.
    #[must_use]
    pub const fn and_zeros(self) -> KeptPages {
        KeptPages { leaves_zeros: true, ..self }
    }

    /// Whether a file grows [without its data](KeptPages::and_zeros).
    #[must_use]
    pub const fn leaves_zeros(self) -> bool {
        self.leaves_zeros
    }

    /// Whether this is [`KeptPages::TORN_TRUNCATIONS`], with or without zeros.
    #[must_use]
    pub const fn tears_truncations(self) -> bool {
        self.tears_truncations
    }

    /// Whether the unsynced page with this index, from 0, is kept.
    #[must_use]
    pub const fn keeps(self, page: usize) -> bool {
        self.mask >> (page % self.every as usize) & 1 == 1
    }

    /// One of three simpler selections: with half the group, without its first page, or without its last.
    pub fn simpler(self, variant: usize) -> Option<KeptPages> {
        let simpler = match variant {
            0 => KeptPages::new(self.mask, self.every / 2),
            1 => KeptPages::new(self.mask & (self.mask - 1), self.every),
            _ => KeptPages::new(self.mask ^ (1 << self.mask.ilog2()), self.every),
        };
        Some(KeptPages { leaves_zeros: self.leaves_zeros, ..simpler? })
    }
}

impl fmt::Display for KeptPages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zeros = if self.leaves_zeros { " and zeros" } else { "" };
        if self.tears_truncations {
            return write!(f, "torn truncations{zeros}");
        }
        f.write_str(if self.mask.is_power_of_two() { "page" } else { "pages" })?;
        for page in (0..usize::from(self.every)).filter(|page| self.keeps(*page)) {
            write!(f, " {}", page + 1)?;
        }
        write!(f, " of every {}{zeros}", self.every)
    }
}

/// The unsynced data that a power loss keeps.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum KeptData {
    /// The first part of each file's changes.
    Percent(u8),
    Pages(KeptPages),
}

/// A way in which a disk loses or corrupts durable data.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum DamageKind {
    /// [`DiskFault::Tears`].
    Tears,
    /// [`DiskFault::Misdirects`].
    Misdirects,
    /// [`DiskFault::Flips`].
    Flips,
    /// [`DiskFault::Loses`].
    Loses,
    /// [`DiskFault::Wiped`].
    Wipe,
    /// [`DiskFault::Reverted`].
    Revert,
}

impl DamageKind {
    pub const ALL: [DamageKind; 6] = [
        DamageKind::Tears,
        DamageKind::Misdirects,
        DamageKind::Flips,
        DamageKind::Loses,
        DamageKind::Wipe,
        DamageKind::Revert,
    ];

    /// The word for this kind in claims and steps.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            DamageKind::Tears => "tears",
            DamageKind::Misdirects => "misdirects",
            DamageKind::Flips => "flips",
            DamageKind::Loses => "loses",
            DamageKind::Wipe => "wipe",
            DamageKind::Revert => "revert",
        }
    }

    pub const fn of(fault: DiskFault) -> Option<DamageKind> {
        Some(match fault {
            DiskFault::Tears => DamageKind::Tears,
            DiskFault::Misdirects => DamageKind::Misdirects,
            DiskFault::Flips { .. } => DamageKind::Flips,
            DiskFault::Loses { .. } => DamageKind::Loses,
            DiskFault::Wiped => DamageKind::Wipe,
            DiskFault::Reverted => DamageKind::Revert,
            _ => return None,
        })
    }

    pub const fn hits_one_file(self) -> bool {
        !matches!(self, DamageKind::Wipe | DamageKind::Revert)
    }
}

/// A pattern for the paths of a node's files, such as `wal/*.log`. It matches a whole path, or its end after
/// any `/`. `*` stands for any characters, and `?` for one.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct FilePattern(String);

impl FilePattern {
    /// The reason why simulated nodes with real files have no corrupted writes in some of them.
    pub const NOTE_IMPOSSIBLE: &str =
        "in virtual time, `tears` and `misdirects` cannot be limited to files";

    /// Characters that end a word of a schedule, such as a space, become `?`. An empty text matches all files.
    #[must_use]
    pub fn new(text: &str) -> FilePattern {
        let is_separator = |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '#');
        let text = text.trim_start_matches("{dir}/").trim_start_matches("./");
        FilePattern(if text.is_empty() { "*".to_owned() } else { text.replace(is_separator, "?") })
    }

    /// Whether it matches a path that is relative to the node's folder.
    #[must_use]
    pub fn matches(&self, path: &str) -> bool {
        let path: Vec<char> = path.chars().collect();
        // Whether the pattern so far can end before each character of the path.
        let mut ends: Vec<bool> =
            [true].into_iter().chain(path.iter().map(|c| *c == '/')).collect();
        for wanted in self.0.chars() {
            if wanted == '*' {
                let first = ends.iter().position(|end| *end).unwrap_or(ends.len());
                ends[first..].fill(true);
            } else {
                let next =
                    ends.iter().zip(&path).map(|(end, c)| *end && (wanted == '?' || wanted == *c));
                ends = [false].into_iter().chain(next).collect();
            }
        }
        ends[path.len()]
    }
}

impl fmt::Display for FilePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Fault {
    /// The crash point and the kept data, if this is the power loss of one node.
    #[must_use]
    pub const fn as_power_loss(&self) -> Option<(Option<CrashPoint>, KeptData)> {
        match *self {
            Fault::PowerLoss { point, kept_percent, .. } => {
                Some((point, KeptData::Percent(kept_percent)))
            }
            Fault::PowerLossKeepingPages { point, pages, .. } => {
                Some((point, KeptData::Pages(pages)))
            }
            _ => None,
        }
    }

    /// Whether this is a power loss that keeps a share of the unsynced data, and so may tear a write.
    #[must_use]
    pub const fn may_tear_write(&self) -> bool {
        matches!(
            self,
            Fault::PowerLoss { kept_percent: 1..100, .. }
                | Fault::AtFile { kept: Some(KeptData::Percent(1..100)), .. }
        )
    }

    /// A crash at the same point, if this is the power loss of one node.
    pub fn without_power_loss(&self) -> Option<Fault> {
        match self.clone() {
            Fault::PowerLoss { node, point, .. }
            | Fault::PowerLossKeepingPages { node, point, .. } => {
                Some(Fault::Crash { node, point })
            }
            Fault::AtFile { node, point, kept: Some(_) } => {
                Some(Fault::AtFile { node, point, kept: None })
            }
            _ => None,
        }
    }

    /// The fault of a disk and the files to which it is limited, if this is one.
    #[must_use]
    pub const fn as_disk_fault(&self) -> Option<(DiskFault, Option<&FilePattern>)> {
        match self {
            Fault::Disk { what, .. } => Some((*what, None)),
            Fault::FileDamage { what, files, .. } => Some((*what, Some(files))),
            _ => None,
        }
    }
}
