//! Reads and writes saved failures, one file for each:
//! `<digest>.schedule`, in a directory below `proptest-regressions`.
//!
//! A file is a schedule in its usual text format, and comments at the top describe the failure. So
//! the whole file can be replayed, edited and sent around. Files are replaced atomically: the text
//! is written to a temporary file, which is then renamed.

use crate::counterexample::{Confidence, FailureRate};
use schism_base::result_file;
use schism_base::text::without_mark;
use schism_history::error::Error;
use schism_history::verdict::Failure;
use schism_recording::trace::Digest;
use std::fmt::Write as _;
use std::fs;
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

pub mod conditions;
mod marks;
pub mod migrate;
pub mod orphans;
pub mod owner;
mod test_sources;

pub use super::neighbours::NeighbourResult;
pub use conditions::TimeKind;
pub use marks::message_comment;
pub use migrate::current_clause;
pub use orphans::orphans_near;
pub use owner::{is_target_file, relocated_target};

/// A saved failure. Its schedule is kept as text, because only its target can parse the operations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SavedFailure {
    /// Name of the test or target that failed.
    pub target: Option<String>,
    /// The property that it breaks.
    pub failure: Option<Failure>,
    /// Digest of its trace.
    pub digest: Option<Digest>,
    /// Number of steps that took effect when it was saved.
    pub effective_steps: Option<usize>,
    /// An explanation for people. It is written to the file, but not read back.
    pub explanation: String,
    /// Its origin, for people: `case 1204 of seed 0x2a`.
    pub origin: String,
    /// The whole file if it was read from one; otherwise only the schedule.
    pub text: String,
}

const EXTENSION: &str = "schedule";
/// The word of the comment that marks a failure as known. Other comments quote programs, so it is no usual word.
pub const KNOWN: &str = "known-failure";

/// Parses the value of a comment `fails`.
fn parse_failure(text: &str) -> Option<Failure> {
    let (property, clause) = text.split_once(": ")?;
    Some(Failure { property: property.to_owned(), clause: current_clause(clause).to_owned() })
}

/// The values of the comments with this name.
pub fn fields<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| {
        let words = line.trim_end().strip_prefix("# ")?.strip_prefix(name)?;
        words.starts_with(' ').then(|| words.trim())
    })
}

impl SavedFailure {
    /// Parses the comments of a file. The schedule itself is left for its target to parse.
    #[must_use]
    pub fn parse(text: &str) -> SavedFailure {
        let text = without_mark(text);
        // Otherwise the first comment would hide all other lines.
        let text = &if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") };
        let field = |name| fields(text, name).next().map(str::to_owned);
        SavedFailure {
            target: field("target"),
            failure: fields(text, "fails").next().and_then(parse_failure),
            digest: field("trace").and_then(|hex| u64::from_str_radix(&hex, 16).ok()).map(Digest),
            effective_steps: field("took").and_then(|text| text.split(' ').next()?.parse().ok()),
            explanation: String::new(),
            origin: field("from").unwrap_or_default(),
            text: text.to_owned(),
        }
    }

    /// The reason with which the user has marked its failure as known; empty if the mark has none.
    pub fn known_reason(&self) -> Option<&str> {
        self.text.lines().find_map(|line| {
            let (mark, reason) =
                line.trim().strip_prefix('#')?.trim_start().split_at_checked(KNOWN.len())?;
            let is_mark = mark.replace('_', "-").eq_ignore_ascii_case(KNOWN)
                && !reason.starts_with(char::is_alphanumeric);
            is_mark.then(|| reason.trim_start_matches(':').trim())
        })
    }

    /// How many neighbours with a new seed failed when it was saved, if the file says so.
    pub fn neighbour_rate(&self) -> Option<FailureRate> {
        fields(&self.text, "near").find_map(|text| {
            let (failures, runs) = text.strip_suffix(" neighbours failed")?.split_once(" of ")?;
            let rate = FailureRate { failures: failures.parse().ok()?, runs: runs.parse().ok()? };
            (rate.runs > 0 && rate.failures <= rate.runs).then_some(rate)
        })
    }

    /// Adds the comment for [`SavedFailure::neighbour_rate`], if neighbours have run.
    pub fn with_neighbour_rate(mut self, confidence: &Confidence) -> SavedFailure {
        let (failures, runs) = (confidence.moved_failures, confidence.moved_runs);
        if runs > 0 {
            self.text.insert_str(0, &format!("# near   {failures} of {runs} neighbours failed\n"));
        }
        self
    }

    /// Takes over the comments that tie an earlier version of its file to a check.
    pub fn keep_owner(&mut self, earlier: &SavedFailure) {
        self.target = earlier.target.clone().or(self.target.take());
        let is_kept = |line: &&str| *line == owner::GENERATED_NAME || line.starts_with("# file   ");
        for line in earlier.text.lines().filter(is_kept) {
            self.text.insert_str(0, &format!("{line}\n"));
        }
    }

    /// The text of the file.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for line in self.explanation.lines() {
            text.push_str(format!("# {line}").trim_end());
            text.push('\n');
        }
        text.push_str("#\n");
        let mut field = |name: &str, value: Option<String>| {
            if let Some(value) = value {
                // Writing to a string cannot fail.
                let _ = writeln!(text, "# {name:<7}{value}");
            }
        };
        field("target", self.target.clone());
        field("fails", self.failure.as_ref().map(ToString::to_string));
        field("trace", self.digest.map(|digest| digest.to_string()));
        field("took", self.effective_steps.map(|took| format!("{took} steps took effect")));
        field("from", (!self.origin.is_empty()).then(|| self.origin.clone()));
        text.push_str(&self.text);
        if !text.ends_with('\n') {
            text.push('\n');
        }
        text
    }

    /// Writes the file, and removes the file that it replaces, if that has another path.
    ///
    /// # Errors
    /// The folder or the file cannot be written, or the old file cannot be removed. A file is never
    /// left half written.
    pub fn write(&self, path: &Path, replaces: Option<&Path>) -> Result<(), Error> {
        let failed = |what: &str, place: &Path, error: &std::io::Error| {
            Error::new(format!("cannot {what} {}: {error}", place.display()))
        };
        let folder = path.parent().unwrap_or(Path::new("."));
        fs::create_dir_all(folder).map_err(|e| failed("make the folder", folder, &e))?;
        result_file::write(path, self.to_text()).map_err(|e| failed("write", path, &e))?;
        match replaces.filter(|old| *old != path).map(|old| (old, fs::remove_file(old))) {
            // Another process that found the same failure may have removed the file already.
            Some((old, Err(e))) if e.kind() != ErrorKind::NotFound => {
                Err(failed("remove", old, &e))
            }
            _ => Ok(()),
        }
    }
}

/// Maximum size of a file, in bytes.
const FILE_SIZE_MAX: u64 = 16 << 20;

/// Reads a saved failure from a file.
///
/// # Errors
/// The file does not exist, cannot be read, is larger than 16 MiB, or is not valid UTF-8.
pub fn read(path: &Path) -> Result<SavedFailure, Error> {
    let text = read_text(path)
        .map_err(|reason| Error::new(format!("cannot read {}: {reason}", path.display())))?;
    Ok(SavedFailure::parse(&text))
}

/// Like [`read`], for files that were found in a folder. It accepts only regular files, because
/// opening a pipe could block forever. The error does not name the file.
pub fn read_regular(path: &Path) -> Result<SavedFailure, Error> {
    let kind = fs::metadata(path).map_err(|error| Error::new(error.to_string()))?;
    if !kind.is_file() {
        return Err(Error::new("it is not a regular file"));
    }
    read_text(path).map(|text| SavedFailure::parse(&text)).map_err(Error::new)
}

fn read_text(path: &Path) -> Result<String, String> {
    let file = fs::File::open(path).map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    file.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_SIZE_MAX {
        return Err(format!("it is larger than {} MiB", FILE_SIZE_MAX >> 20));
    }
    String::from_utf8(bytes).map_err(|error| {
        let valid = error.utf8_error().valid_up_to();
        let line = 1 + error.as_bytes()[..valid].iter().filter(|byte| **byte == b'\n').count();
        format!("line {line} is not valid UTF-8")
    })
}

/// The path of a saved failure: its name depends only on the target and on the text of the
/// schedule.
#[must_use]
pub fn failure_path(folder: &Path, target: &str, schedule: &str) -> PathBuf {
    let mut hasher = schism_history::internal::hasher::StableHasher::new(1);
    std::hash::Hasher::write(&mut hasher, schedule.as_bytes());
    let digest = std::hash::Hasher::finish(&hasher) as u32;
    folder.join(folder_name(target)).join(format!("{digest:08x}.{EXTENSION}"))
}

/// Turns the name of a test or target into a folder name that is valid on any system.
#[must_use]
pub fn folder_name(target: &str) -> String {
    let plain = |c: char| if c.is_alphanumeric() || c == '_' { c } else { '-' };
    target.replace("::", ".").chars().map(|c| if c == '.' { c } else { plain(c) }).collect()
}

/// The files of a target's saved failures, sorted by name; empty if there is no folder.
pub fn list_saved(folder: &Path, target: &str) -> Result<Vec<PathBuf>, Error> {
    list_files(&folder.join(folder_name(target)))
}

pub fn list_files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        // Without a folder, nothing was saved.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => {
            return Err(Error::new(format!("cannot read {}: {error}", folder.display())));
        }
    };
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    paths.retain(|path| has_extension(path));
    paths.sort();
    Ok(paths)
}

fn has_extension(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == EXTENSION)
}

/// Whether a file is only a by-product of an editor, of version control or of an interrupted write.
pub(crate) fn is_by_product(path: &Path) -> bool {
    let name = owner::file_name(path);
    name.starts_with('.') || name.ends_with('~') || result_file::is_draft(path)
}

#[cfg(test)]
mod tests;
