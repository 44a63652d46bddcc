//! Names a moment in a program by an operation on one of its files: `before it renames snapshot-*.tmp`.

use super::FilePattern;
use crate::schedule::lexer::ordinal_ending;
use schism_base::kernel_version::{KernelBehaviour, KernelVersion};
use std::fmt;
use std::ops::Range;

/// An operation of one kind on a file with a matching name.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct FilePoint {
    /// Whether the operation still happens.
    pub is_after: bool,
    /// The kind of operation.
    pub call: FileCall,
    /// Matches the name that the file got when it was created. For a change of names, that which it has.
    pub files: FilePattern,
    /// Number of the operation among those that match, from 1, counted from the step on.
    pub nth: u32,
}

/// A kind of operation on a real file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum FileCall {
    /// Changes its data.
    Writes,
    /// Makes its data durable. The name `.` stands for any directory.
    Syncs,
    /// Creates a file, a folder or a link.
    Creates,
    /// Gives it another name.
    Renames,
    /// Removes a name.
    Removes,
    /// Sets its length.
    Truncates,
}

impl FileCall {
    pub const ALL: [FileCall; 6] = [
        FileCall::Writes,
        FileCall::Syncs,
        FileCall::Creates,
        FileCall::Renames,
        FileCall::Removes,
        FileCall::Truncates,
    ];

    /// The word for this kind in steps.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            FileCall::Writes => "writes",
            FileCall::Syncs => "syncs",
            FileCall::Creates => "creates",
            FileCall::Renames => "renames",
            FileCall::Removes => "removes",
            FileCall::Truncates => "truncates",
        }
    }
}

/// An operation of a program on its real files. Data belongs to the first name of its file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileOperation {
    Write {
        file: String,
        bytes: Range<u64>,
    },
    SetLength {
        file: String,
        length: u64,
    },
    Sync {
        file: String,
    },
    /// The part of a sync that makes changes of names durable. The sync of a new file has one, too.
    SyncNames,
    SyncDirectory,
    Create {
        name: String,
    },
    CreateDirectory {
        name: String,
    },
    CreateLink {
        name: String,
    },
    Remove {
        name: String,
    },
    /// Hides a file of a container's image.
    RemoveFromImage {
        path: String,
    },
    Rename {
        from: String,
        to: String,
    },
    Exchange {
        from: String,
        to: String,
    },
    ChangeOwner,
    ChangePermissions,
}

impl FileOperation {
    /// The kind and the name by which a [`FilePoint`] refers to this operation, if one can.
    pub fn call(&self, kernel: KernelVersion) -> Option<(FileCall, &str)> {
        use FileOperation::*;
        Some(match self {
            Write { file, .. } => (FileCall::Writes, file),
            SetLength { file, .. } => (FileCall::Truncates, file),
            Sync { file } => (FileCall::Syncs, file),
            SyncNames if kernel.has(KernelBehaviour::DirectorySyncs) => return None,
            SyncNames | SyncDirectory => (FileCall::Syncs, "."),
            Create { name } | CreateDirectory { name } | CreateLink { name } => {
                (FileCall::Creates, name)
            }
            Remove { name } | RemoveFromImage { path: name } => (FileCall::Removes, name),
            Rename { from, .. } | Exchange { from, .. } => (FileCall::Renames, from),
            ChangeOwner | ChangePermissions => return None,
        })
    }
}

impl FilePoint {
    #[must_use]
    pub const fn new(is_after: bool, call: FileCall, files: FilePattern) -> FilePoint {
        FilePoint { is_after, call, files, nth: 1 }
    }

    #[must_use]
    pub const fn at_nth(mut self, nth: u32) -> FilePoint {
        self.nth = nth;
        self
    }

    /// Whether the point is at this operation.
    pub fn matches(&self, operation: &FileOperation, kernel: KernelVersion) -> bool {
        operation
            .call(kernel)
            .is_some_and(|(call, name)| call == self.call && self.files.matches(name))
    }
}

impl fmt::Display for FilePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = if self.is_after { "after" } else { "before" };
        write!(f, "{order} it {} {}", self.call.word(), self.files)?;
        match self.nth {
            1 => Ok(()),
            nth => write!(f, " for the {nth}{} time", ordinal_ending(nth)),
        }
    }
}

/// A pattern for the files that differ from this one only in their numbers, which may be hexadecimal.
pub fn without_numbers(name: &str) -> String {
    let mut pattern = String::new();
    for part in name.split_inclusive(|letter: char| !letter.is_ascii_hexdigit()) {
        let digits = part.trim_end_matches(|letter: char| !letter.is_ascii_hexdigit());
        let is_number = digits.bytes().any(|byte| byte.is_ascii_digit());
        pattern.push_str(if is_number { "*" } else { digits });
        pattern.push_str(&part[digits.len()..]);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_matches_the_same_operation_on_files_with_other_numbers() {
        let files = FilePattern::new(&without_numbers("00af-12.snap"));
        let point = FilePoint::new(false, FileCall::Renames, files);
        assert_eq!(point.to_string(), "before it renames *-*.snap");
        let matches = |operation| point.matches(&operation, KernelVersion::LATEST);
        assert!(matches(FileOperation::Rename { from: "1-2.snap".into(), to: "c".into() }));
        assert!(!matches(FileOperation::Rename { from: "c".into(), to: "1-2.snap".into() }));
        assert!(!matches(FileOperation::Remove { name: "1-2.snap".into() }));
    }
}
