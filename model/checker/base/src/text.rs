//! Reads the text files of users. Some editors begin a UTF-8 file with a byte order mark, which is no part of its text.

use std::path::Path;
use std::{fs, io};

/// Like [`fs::read_to_string`], without a byte order mark.
///
/// # Errors
/// The file cannot be read, or is not UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).map(|text| without_mark(&text).to_owned())
}

/// Removes the byte order mark from a text that came from a pipe or from a user's code.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}
