//! The error for misuse and for problems of the environment. A broken property is not an error but
//! data: a [`Verdict`](crate::Verdict).

use std::fmt;

/// A problem that the caller can usually fix: an unreadable schedule, an unknown target, a folder
/// that cannot be written. The text says what is wrong, where, and what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    text: String,
    is_in_set_up: bool,
}

impl Error {
    /// Creates an error with this text.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Error {
        Error { text: text.into(), is_in_set_up: false }
    }

    /// Puts the place of the error, such as a file or a variable, in front of its text.
    #[must_use]
    pub fn with_context(self, place: impl fmt::Display) -> Error {
        Error { text: format!("{place}: {}", self.text), ..self }
    }
}

#[doc(hidden)]
impl Error {
    /// Records whether programs did not form a cluster.
    #[must_use]
    pub fn in_set_up(self, is_in_set_up: bool) -> Error {
        Error { is_in_set_up, ..self }
    }

    #[must_use]
    pub const fn is_in_set_up(&self) -> bool {
        self.is_in_set_up
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Error {}
