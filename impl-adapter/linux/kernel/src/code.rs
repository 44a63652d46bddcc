//! Describes places in the code of a program, and the points at which its threads stall.
//!
//! A *place* is an offset in a file plus the *base* of that file. The first file has the base 0, and each library
//! follows the file before it.

use crate::{Nanoseconds, Stack};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::path::PathBuf;

/// The device and the inode of a real file.
pub type FileId = [u64; 2];

/// A function of a program.
#[derive(Clone, Debug)]
pub struct Function {
    /// Empty if the file has none. Names of C++ are mangled.
    pub name: String,
    /// The places of its code.
    pub code: Range<u32>,
}

/// The copies with breakpoints of a program and its libraries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProbedFile(pub(crate) Vec<ProbedCopy>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ProbedCopy {
    pub original: FileId,
    pub base: u32,
    pub path: PathBuf,
    /// The offsets that the copy has.
    pub code: Range<u64>,
}

/// The shared libraries that a file names.
#[derive(Default, Debug)]
pub struct NeededLibraries {
    /// Their file names.
    pub names: Vec<String>,
    /// Its own search path, in which `$ORIGIN` is not replaced.
    pub directories: Vec<String>,
}

/// Some places in one file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FilePlaces {
    pub(crate) file: FileId,
    pub(crate) base: u32,
    pub(crate) offsets: Vec<u32>,
}

/// The numbers that leave a remainder.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Residue {
    /// It is below the modulus.
    pub remainder: u32,
    /// `None` selects only the remainder itself.
    pub modulus: Option<u32>,
}

impl Residue {
    /// Whether it selects this number.
    #[must_use]
    pub fn contains(self, number: u32) -> bool {
        self.modulus.and_then(|it| number.checked_rem(it)).unwrap_or(number) == self.remainder
    }
}

/// The points at which threads may stall. Each has a number: its place, or else a digest.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub enum StallPoints {
    /// No thread stalls.
    #[default]
    None,
    /// Before these instructions.
    Code(Vec<FilePlaces>),
    /// Before and after calls on files, sockets and pipes, and after those on futexes.
    Calls(Residue),
    /// Before and after syncs.
    Syncs(Residue),
    /// After printed lines, by [`kind_of_line`].
    Lines(Residue),
    /// Before the instructions by which generated code takes and releases locks.
    Monitors(Residue),
}

/// Decides where and for how long the threads of a machine stall.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Stalls {
    /// Each acts once.
    pub points: StallPoints,
    /// The duration of each stall.
    pub delay: Nanoseconds,
    /// Without these rules, each point acts at its first visit in each process, and a signal ends a stall.
    pub preemption: Option<PreemptionRules>,
}

/// Lets one thread stall at a time. Visits during a stall do not count.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PreemptionRules {
    /// Nothing happens until a thread has reached one of these.
    pub trigger: Option<StallPoints>,
    /// The visit at which a point acts, from 1.
    pub visit: u32,
    /// A point that is reached within this time never acts.
    pub warm_up: Nanoseconds,
    /// Whether a stalled thread is unwound, which is slow.
    pub wants_stack: bool,
}

/// A thread that begins to stall.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stall {
    /// Its id and its name.
    pub thread: String,
    /// The number of its point.
    pub point: u32,
    /// The point in words, such as ``before `fsync` ``. `None` for a place.
    pub position: Option<String>,
    /// Empty unless it was asked for.
    pub stack: Stack,
}

/// A digest whose remainders are evenly spread. Saved failures depend on it.
#[must_use]
pub fn point_digest(bytes: impl IntoIterator<Item = u8>) -> u32 {
    let mix = |digest: u64, byte: u8| {
        (digest.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    (bytes.into_iter().chain([0]).fold(1, mix) >> 32) as u32
}

/// A digest of the first words. Those with digits are left out, because they are counters, times and ids.
#[must_use]
pub fn kind_of_line(line: &str) -> u32 {
    /// The later words of a line are mostly data.
    const WORDS_MAX: usize = 12;
    let words = line.split(|letter: char| !letter.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic));
    point_digest(words.take(WORDS_MAX).flat_map(str::bytes))
}
