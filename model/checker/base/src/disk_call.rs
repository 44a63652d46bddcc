//! The calls on files at which a fault can be aimed. The simulator and the simulated kernel count them alike.

use std::fmt;

/// A disk call that can fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum DiskCall {
    /// Writing to a file, appending to a log or writing a cell.
    Write,
    /// Making written data durable.
    Sync,
    /// Reading data. A read at the end of a file does not count.
    Read,
    /// Opening or creating a file or a directory.
    Open,
    /// Closing a file that is open for writing.
    Close,
    /// Giving a file another name.
    Rename,
    /// Setting the length of a file.
    Truncation,
    /// Removing a file or a directory.
    Removal,
    /// Making the entries of a directory durable.
    DirectorySync,
    /// Looking up the status of a path that exists, as `stat` and `access` do.
    Lookup,
    /// Reading the entries of a directory.
    Listing,
}

impl DiskCall {
    /// All calls. The index of each is its value as a number.
    pub const ALL: [DiskCall; 11] = [
        DiskCall::Write,
        DiskCall::Sync,
        DiskCall::Read,
        DiskCall::Open,
        DiskCall::Close,
        DiskCall::Rename,
        DiskCall::Truncation,
        DiskCall::Removal,
        DiskCall::DirectorySync,
        DiskCall::Lookup,
        DiskCall::Listing,
    ];

    /// The calls that can transfer fewer bytes than they were asked to.
    pub const TRANSFERS: [DiskCall; 2] = [DiskCall::Read, DiskCall::Write];

    /// The word for this call in steps.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            DiskCall::Write => "write",
            DiskCall::Sync => "sync",
            DiskCall::Read => "read",
            DiskCall::Open => "open",
            DiskCall::Close => "close",
            DiskCall::Rename => "rename",
            DiskCall::Truncation => "truncation",
            DiskCall::Removal => "removal",
            DiskCall::DirectorySync => "directory-sync",
            DiskCall::Lookup => "lookup",
            DiskCall::Listing => "listing",
        }
    }

    /// Whether the call can fail after a part of its effect.
    #[must_use]
    pub const fn stores_data(self) -> bool {
        matches!(self, DiskCall::Write | DiskCall::Sync)
    }
}

impl fmt::Display for DiskCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// A fault that waits for one call: a short transfer, or the failure of a call that [stores](DiskCall::stores_data)
/// no data.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct AimedFault {
    /// The kind of call.
    pub call: DiskCall,
    /// The number of such calls that it still lets pass.
    pub spared: u32,
    /// Whether the call succeeds with fewer bytes.
    pub is_short: bool,
}

impl AimedFault {
    /// Counts a call, and returns whether it meets the fault. A short transfer waits for a call that `can_be_short`.
    pub fn is_met_by(&mut self, call: DiskCall, can_be_short: bool) -> bool {
        if call != self.call {
            return false;
        }
        let is_due = self.spared == 0;
        self.spared = self.spared.saturating_sub(1);
        is_due && (can_be_short || !self.is_short)
    }
}
