//! Describes places in the code of a program. Each is an offset in its file.

use crate::Nanoseconds;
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
    /// The offsets of its code.
    pub code: Range<u32>,
}

/// A program, and a copy of its code with breakpoints.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProbedFile {
    pub(crate) program: FileId,
    pub(crate) path: PathBuf,
    /// The offsets that the copy has.
    pub(crate) code: Range<u64>,
}

/// The places at which threads of a program stall. Each acts once in a process.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Stalls {
    pub(crate) program: FileId,
    /// Each with the byte that the program has there.
    pub(crate) places: Vec<(u32, u8)>,
    pub(crate) delay: Nanoseconds,
}
