//! Decides which failures a file with the comment `known-failure` hides. A replay accepts any failure that may be the
//! saved one, but a mark must hide only its own bug.

use super::{SavedFailure, fields, parse_failure};
use schism_core::kernel_version::KernelVersion;
use schism_history::verdict::{Failure, Violation, message_pattern};
use schism_recording::trace::TEST_PROPERTY;

impl SavedFailure {
    /// The failures of all its comments `fails`. A user can add some, if one bug has several names.
    pub fn named_failures(&self) -> impl Iterator<Item = Failure> {
        fields(&self.text, "fails").filter_map(parse_failure)
    }

    /// Whether a violation that [matches](Failure::matches_saved) the file is its bug. A file of an earlier release
    /// has no detail in its name, so its other comments must decide.
    pub fn is_own_bug(&self, now: &Violation, is_of_neighbour: bool) -> bool {
        let differs =
            |saved: &&Failure| **saved != now.failure && !now.failure.hides_secret_of(saved);
        let Some(saved) = self.failure.as_ref().filter(differs) else { return true };
        let Some(detail) = now.failure.detail() else {
            return saved.detail().is_none() || !saved.is_about_progress();
        };
        if saved.detail().is_some() || self.kernel() == Ok(KernelVersion::LATEST) {
            return false;
        }
        if saved.property == TEST_PROPERTY {
            return self.quotes(detail) || self.has_output_of(now);
        }
        // A neighbour can reach any other bug, and all segmentation faults had one name.
        let has_message = saved.cause().is_some_and(|cause| !cause.starts_with("SIG"));
        let has_same_cause = saved.cause() == now.failure.cause();
        match is_of_neighbour {
            true => has_message && has_same_cause,
            false => has_same_cause || self.has_output_of(now),
        }
    }

    /// Whether the file contains this name, and not only a longer one.
    fn quotes(&self, name: &str) -> bool {
        let mut rests = self.text.split(name).skip(1);
        rests.any(|rest| !rest.starts_with(|next: char| next.is_alphanumeric() || next == '_'))
    }

    /// Whether the violation quotes all output that the file does, apart from numbers.
    fn has_output_of(&self, now: &Violation) -> bool {
        let printed: Vec<String> = now.explanation.lines().map(message_pattern).collect();
        let comments = self.text.lines().map_while(|line| line.strip_prefix("# "));
        let mut output =
            comments.skip_while(|line| !line.contains(" last output")).skip(1).peekable();
        // Newer files quote no output, and their cause stands for it.
        let has_cause = self.failure.as_ref().is_some_and(|saved| saved.cause().is_some());
        (output.peek().is_some() || !has_cause)
            && output.all(|line| printed.contains(&message_pattern(line)))
    }
}
