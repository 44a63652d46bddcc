//! The errors of a target file. Each keeps its key and its table, so that the document can add the file and the line.

use schism::Error;
use schism_core::schedule::nearest_word;
use std::fmt::{self, Display};

/// The place at which a value is written.
#[derive(Clone, Default, Debug)]
pub(super) struct Location {
    /// Empty for a text without a name.
    pub file: String,
    /// From 1. Compose does not report the lines of its values.
    pub line: Option<usize>,
}

#[derive(Clone, Default, Debug)]
pub(super) struct KeyError {
    /// The start of the key's path, such as `roles.db.`; empty at the top level.
    pub table: String,
    /// Empty if the error concerns a whole file.
    pub key: String,
    pub message: String,
    pub location: Option<Location>,
}

#[derive(Clone, Default, Debug)]
pub struct KeyErrors(pub(super) Vec<KeyError>);

/// The start of the paths of a role's keys.
pub(super) fn table_of(role: &str) -> String {
    if role.is_empty() { String::new() } else { format!("roles.{role}.") }
}

/// An error in the value of a key.
pub(super) fn invalid(key: &str, error: impl Display) -> KeyErrors {
    KeyErrors::new(key, format!("`{key}`: {error}"))
}

pub(super) fn missing(key: &str) -> KeyErrors {
    KeyErrors::new(key, format!("missing field `{key}`"))
}

/// The end of an error about an unknown word; empty if no known one is similar.
pub(super) fn did_you_mean(word: &str, known: &[&str]) -> String {
    nearest_word(word, known).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}

impl KeyErrors {
    pub(super) fn new(key: &str, message: impl Into<String>) -> KeyErrors {
        let (key, message) = (key.to_owned(), message.into());
        KeyErrors(vec![KeyError { key, message, ..KeyError::default() }])
    }

    /// Moves the errors into a table, such as `roles.db.`.
    pub(super) fn within(mut self, table: &str) -> KeyErrors {
        self.0.iter_mut().for_each(|error| error.table.insert_str(0, table));
        self
    }

    /// Sets the location of the errors that have none.
    pub(super) fn at(mut self, location: &Location) -> KeyErrors {
        for error in &mut self.0 {
            error.location.get_or_insert_with(|| location.clone());
        }
        self
    }

    pub(super) fn add(&mut self, others: KeyErrors) {
        self.0.extend(others.0);
    }

    /// Records the errors of a result, so that the caller can go on and find more.
    pub(super) fn check<T>(&mut self, result: Result<T, KeyErrors>) -> Option<T> {
        result.map_err(|errors| self.add(errors)).ok()
    }

    /// Like [`KeyErrors::check`], with the default in place of an invalid value.
    pub(super) fn or_default<T: Default>(&mut self, result: Result<T, KeyErrors>) -> T {
        self.check(result).unwrap_or_default()
    }

    /// Whether the value of a key was found to be invalid. Errors that follow from that would mislead.
    pub(super) fn concern(&self, keys: &[&str]) -> bool {
        self.0.iter().any(|error| keys.iter().any(|key| error.key.split('.').next() == Some(key)))
    }

    pub(super) fn to_json(&self) -> serde_json::Value {
        let describe = |error: &KeyError| {
            let (file, line) = error.location.as_ref().map(|at| (&at.file, at.line)).unzip();
            let key = Some(error.path()).filter(|path| !path.is_empty());
            serde_json::json!({ "file": file, "line": line, "key": key, "message": error.message })
        };
        self.0.iter().map(describe).collect()
    }

    /// Returns the value if no error was recorded.
    pub(super) fn finish<T>(self, value: T) -> Result<T, KeyErrors> {
        if self.0.is_empty() { Ok(value) } else { Err(self) }
    }
}

impl KeyError {
    pub(super) fn path(&self) -> String {
        format!("{}{}", self.table, self.key)
    }
}

impl Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(table) = self.table.strip_suffix('.') {
            write!(f, "[{table}]: ")?;
        }
        f.write_str(&self.message)?;
        match self.location.as_ref().map(|location| (&*location.file, location.line)) {
            None | Some(("", None)) => Ok(()),
            Some(("", Some(line))) => write!(f, "\n  --> line {line}"),
            Some((file, Some(line))) => write!(f, "\n  --> {file}:{line}"),
            Some((file, None)) => write!(f, "\n  --> {file}"),
        }
    }
}

impl From<KeyErrors> for Error {
    fn from(errors: KeyErrors) -> Error {
        Error::new(errors.0.iter().map(KeyError::to_string).collect::<Vec<String>>().join("\n"))
    }
}
