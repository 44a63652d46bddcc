//! Names a moment in a program by an operation on one of its files: `before it renames snapshot-*.tmp`.

use super::FilePattern;
use std::fmt;

/// The next operation of one kind on a file with a matching name.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct FilePoint {
    /// Whether the operation still happens.
    pub is_after: bool,
    /// The kind of operation.
    pub call: FileCall,
    /// Matches the name that the file got when it was created. For a change of names, that which it has.
    pub files: FilePattern,
}

/// A kind of operation on a real file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum FileCall {
    /// Changes its data.
    Writes,
    /// Makes its data durable. The name `.` stands for the names of all files.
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
    #[doc(hidden)]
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

    /// The kind and the file of an operation as reports describe it, such as ``removes `wal` ``.
    #[doc(hidden)]
    pub fn of_description(text: &str) -> Option<(FileCall, &str)> {
        let call = match text.split(' ').next()? {
            "empties" | "sets" => FileCall::Truncates,
            "exchanges" => FileCall::Renames,
            word => FileCall::ALL.into_iter().find(|call| call.word() == word)?,
        };
        Some((call, text.split('`').nth(1).unwrap_or(".")))
    }
}

impl FilePoint {
    #[doc(hidden)]
    #[must_use]
    pub const fn new(is_after: bool, call: FileCall, files: FilePattern) -> FilePoint {
        FilePoint { is_after, call, files }
    }

    /// Whether this is the operation with this description.
    #[doc(hidden)]
    pub fn matches(&self, description: &str) -> bool {
        FileCall::of_description(description)
            .is_some_and(|(call, name)| call == self.call && self.files.matches(name))
    }
}

impl fmt::Display for FilePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = if self.is_after { "after" } else { "before" };
        write!(f, "{order} it {} {}", self.call.word(), self.files)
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
        let (call, name) =
            FileCall::of_description("renames `00af-12.snap` to `b`").expect("it is one");
        let point =
            FilePoint { is_after: false, call, files: FilePattern::new(&without_numbers(name)) };
        assert_eq!(point.to_string(), "before it renames *-*.snap");
        assert!(point.matches("renames `1-2.snap` to `c`"));
        assert!(
            !point.matches("renames `c` to `1-2.snap`") && !point.matches("removes `1-2.snap`")
        );
        assert_eq!(
            FileCall::of_description("syncs the names of its files"),
            Some((FileCall::Syncs, "."))
        );
    }
}
