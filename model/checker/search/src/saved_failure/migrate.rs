//! All that is known about the formats of regression files. A [`Migration`] says in today's terms what a file of any
//! release means, so that no other code compares formats.

use super::{SavedFailure, TimeKind, fields};
use schism_base::kernel_version::KernelVersion;
use schism_history::error::Error;
use schism_reference::Clause;

/// The format of new files. No release has written format 10.
pub const FORMAT: u32 = 11;

/// For each version of the kernel from 1, the format that was saved on it. Formats up to 4 had no comment.
const FORMATS: [u32; KernelVersion::LATEST.number() as usize] = [4, 5, 6, 7, 8, 9, FORMAT];

/// The only architecture that had a simulated kernel before files recorded theirs.
pub(super) const FIRST_ARCHITECTURE: &str = "x86_64";

/// Clauses that had another name when earlier failures were saved, each with its name now.
pub(super) const RENAMED_CLAUSES: [(&str, &str); 14] = [
    ("the healthy nodes stop taking writes", "the healthy nodes take no writes"),
    ("a write waits though nothing is in its way", "a healthy leader does not answer a write"),
    ("no progress after the calm", "no progress after the faults ended"),
    ("no read succeeded after the calm", "no read succeeded after the faults ended"),
    (
        "a message carries the term in which the node is",
        "a message carries its sender's current term",
    ),
    ("an answer answers what was asked", "an answer needs a matching request"),
    (
        "only an entry of the leader's own term is committed by counting",
        "only entries of the leader's own term are committed by counting",
    ),
    ("who comes back has a new name", "a returning member has a new name"),
    ("who is down stays down", "a member that is down stays down"),
    ("a refuted suspicion is not held", "a refuted suspicion ends"),
    ("who answers is not declared down", "a responsive member is not declared down"),
    ("who is gone is declared down", "a failed member is declared down"),
    ("news of a death spread", "news of a failure spreads"),
    ("broadcasts reach all who stay connected", "broadcasts reach all connected members"),
];

/// The meaning of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Migration {
    /// The timing with which it was saved. The latest for a schedule that somebody wrote.
    pub kernel: KernelVersion,
    /// Whether a comment names its format.
    pub is_numbered: bool,
    /// Whether the name of its failure has a detail, if that failure has one today.
    pub has_detailed_names: bool,
    /// Whether the masks in its names and messages have digests. Without them, a message can also lack a word that
    /// equals a password.
    pub has_mask_digests: bool,
    /// Whether its mark covers each failure with its name.
    pub marks_by_name: bool,
    /// Whether its mark covers the faults of any role and any action.
    pub marks_any_target: bool,
    /// Whether the simulator has been corrected since, so that the same code can have another trace.
    pub predates_corrections: bool,
    /// The clauses that did not exist yet. They would change the name of its failure.
    pub later_clauses: &'static [Clause],
}

impl SavedFailure {
    /// # Errors
    /// A later release has saved the file.
    pub fn migrate(&self) -> Result<Migration, Error> {
        let named = self.format();
        let is_saved = self.failure.is_some() || self.digest.is_some();
        let format = named.unwrap_or(if is_saved { 0 } else { FORMAT });
        let mut versions = KernelVersion::all().zip(FORMATS);
        let Some((kernel, _)) = versions.find(|(_, last)| format <= *last) else {
            let text = format!("it has format {format}, which needs a later release of Schism");
            return Err(Error::new(text));
        };
        let has_mask_digests = named.is_some_and(|format| format >= 9);
        let predates_identities = match named {
            Some(format) => format < 8,
            None => self.digest.is_some() && !self.has_short_explanation(),
        };
        let has_programs = self.time() == Some(TimeKind::Virtual);
        Ok(Migration {
            kernel,
            is_numbered: named.is_some(),
            has_detailed_names: format >= 7,
            has_mask_digests,
            marks_by_name: predates_identities && self.messages().next().is_none(),
            marks_any_target: !has_mask_digests && !self.has_digests(),
            predates_corrections: format < if has_programs { FORMAT } else { 9 },
            later_clauses: match format {
                ..9 => &[Clause::TermsNeverFall, Clause::MatchedIsStored],
                _ => &[],
            },
        })
    }

    /// Like [`SavedFailure::migrate`], for a file that will not run if that fails. It then counts as one of today.
    #[must_use]
    pub fn migration(&self) -> Migration {
        let today = || SavedFailure::parse(&format_comment()).migrate();
        self.migrate().or_else(|_| today()).expect("this release knows its own format")
    }

    /// The number in the comment `format`, which a remark may follow. One that is too large for the type counts as
    /// the largest.
    fn format(&self) -> Option<u32> {
        let is_number = |word: &&str| word.bytes().all(|byte| byte.is_ascii_digit());
        let values = || fields(&self.text, "format");
        let first_words = values().filter_map(|value| value.split_whitespace().next());
        // The explanation at the top of a file can have a line that begins with the same word.
        let number = values().chain(first_words).find(is_number);
        number.map(|it| it.parse().unwrap_or(u32::MAX))
    }

    /// A file of real time has no comment `format`. Since format 8, it explains a failure only by its clause.
    fn has_short_explanation(&self) -> bool {
        let ending = self.failure.as_ref().map(|it| format!(": {}", it.wide_clause()));
        let mut lines = self.text.lines().zip(self.text.lines().skip(1));
        ending.is_some_and(|it| lines.any(|(line, next)| line.ends_with(&it) && next == "#"))
    }
}

/// The comment of new files whose runs were simulated.
#[must_use]
pub fn format_comment() -> String {
    format!("# format {FORMAT}\n")
}

/// The name that a clause of an earlier release has now.
#[must_use]
pub fn current_clause(saved: &str) -> &str {
    RENAMED_CLAUSES.iter().find(|(before, _)| *before == saved).map_or(saved, |(_, now)| now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_a_saved_failure_decides_its_kernel() {
        let kernel = |text: &str| SavedFailure::parse(text).migrate().map(|it| it.kernel.number());
        assert_eq!(kernel("# fails  a: b\nnodes 1"), Ok(1));
        assert_eq!(kernel("# fails  a: b\r\n# format 5\r\nnodes 1"), Ok(2));
        assert_eq!(kernel("# format 6\nnodes 1"), Ok(3));
        assert_eq!(kernel("# format of keys\nnodes 1"), Ok(KernelVersion::LATEST.number()));
        assert!(kernel("# fails  a: b\n# format 12\nnodes 1").is_err());
        assert!(kernel("# fails  a: b\n# format 12 (text)\nnodes 1").is_err());
        assert_eq!(kernel("# format 12 of the log\n# format 6\nnodes 1"), Ok(3));
        assert!(kernel("# fails  a: b\n# format 99999999999\nnodes 1").is_err());
    }

    #[test]
    fn only_a_file_of_today_needs_no_migration() {
        let migrate = |format: u32| {
            let text = format!("# fails  a: b\n# format {format}\n# time   virtual\nnodes 1");
            let it = SavedFailure::parse(&text).migration();
            let gaps = [it.predates_corrections, it.marks_any_target];
            (gaps, [it.marks_by_name, !it.has_detailed_names], it.later_clauses.len())
        };
        assert_eq!(migrate(6), ([true; 2], [true; 2], 2));
        assert_eq!(migrate(7), ([true; 2], [true, false], 2));
        assert_eq!(migrate(8), ([true; 2], [false; 2], 2));
        assert_eq!(migrate(9), ([true, false], [false; 2], 0));
        assert_eq!(migrate(FORMAT), ([false; 2], [false; 2], 0));
    }
}
