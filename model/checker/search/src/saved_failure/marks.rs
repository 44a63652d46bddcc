//! Decides which failures a file with the comment `known-failure` hides. A replay accepts any failure that may be the
//! saved one, but a mark must hide only its own bug.

use super::{SavedFailure, fields, parse_failure};
use crate::identity::{FaultKinds, Identity, lacks_test_name, message_digest};
use crate::identity::{digest_of_headline, digest_without_word};
use schism_history::internal::failure_name::message_pattern;
use schism_history::internal::masks::without_digests;
use schism_history::verdict::{Failure, Violation};

/// The comment with a [`message_digest`].
const MESSAGE: &str = "message";

/// The line of a file that records a [`message_digest`], with its line break; empty for `None`.
#[must_use]
pub fn message_comment(digest: Option<u64>) -> String {
    digest.map_or_else(String::new, |digest| format!("# {MESSAGE} {digest:016x}\n"))
}

impl SavedFailure {
    /// The failures of all its comments `fails`. A user can add some, if one bug has several names.
    pub fn named_failures(&self) -> impl Iterator<Item = Failure> {
        fields(&self.text, "fails").filter_map(parse_failure)
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = u64> {
        fields(&self.text, MESSAGE).filter_map(|hex| u64::from_str_radix(hex, 16).ok())
    }

    /// The failures that a marked file hides, if its schedule has these `faults`. `own` is the violation of its replay,
    /// if that [is its bug](SavedFailure::is_own_bug). It replaces the first name, which may be outdated.
    #[must_use]
    pub fn marked_identities(&self, own: Option<&Violation>, faults: &FaultKinds) -> Vec<Identity> {
        let mut identities = Vec::from_iter(own.map(|now| Identity::new(now, faults.clone())));
        // A mask without a digest goes on covering all that it covered.
        if let Some((now, saved)) = identities.first_mut().zip(self.failure.as_ref())
            && without_digests(&now.failure.clause) == saved.clause
        {
            now.failure = saved.clone();
        }
        let first = own.filter(|now| !lacks_test_name(&now.failure));
        for name in self.named_failures().skip(first.iter().len()) {
            // Earlier releases named no service and no group.
            let is_unscoped = self.failure.as_ref().is_some_and(|it| !it.has_scope());
            let scoped = own.filter(|_| is_unscoped).map(|now| name.in_scope_of(&now.failure));
            let failure = scoped.unwrap_or(name);
            let mut messages: Vec<Option<u64>> = self.messages().map(Some).collect();
            if !lacks_test_name(&failure) || (messages.is_empty() && own.is_none()) {
                messages = vec![None];
            }
            let identity =
                |message| Identity { failure: failure.clone(), faults: faults.clone(), message };
            identities.extend(messages.into_iter().map(identity));
        }
        identities
    }

    /// Whether a violation may be the failure of the file, or the file names none.
    #[must_use]
    pub fn may_be_own_failure(&self, now: &Violation) -> bool {
        self.failure.as_ref().is_none_or(|saved| now.failure.matches_saved(saved))
            || self.is_moved_panic(now)
    }

    /// Whether a violation is the saved panic, after an edit has changed its line.
    fn is_moved_panic(&self, now: &Violation) -> bool {
        let Some(failure) = self.failure.clone() else { return false };
        // Earlier releases quoted the headline.
        let mut comments = self.text.lines().filter(|line| line.starts_with('#'));
        let quoted = comments.find_map(|line| line.get(line.find(": panic: ")?..));
        let message = self.messages().next().or_else(|| quoted.map(digest_of_headline));
        let saved = Identity { failure, faults: FaultKinds::default(), message };
        Identity::new(now, FaultKinds::default()).is_moved_panic(&saved)
    }

    /// Whether a violation that [may be](SavedFailure::may_be_own_failure) the failure of the file is its bug. The
    /// name in a file of an earlier release has fewer parts, so its other comments must decide.
    pub fn is_own_bug(&self, now: &Violation, is_of_neighbour: bool) -> bool {
        let Some(saved) = &self.failure else { return true };
        if lacks_test_name(saved) {
            return self.is_own_test(now, is_of_neighbour);
        }
        // Only builds with debug information name the function of a panic.
        let is_same_panic = saved.panic_file().is_some() && now.failure.matches_saved(saved);
        let file = self.migration();
        let is_named =
            |name: &Failure, saved: &Failure| match is_of_neighbour || file.has_mask_digests {
                true => name.is_named_by(saved),
                false => name.may_be_named_by(saved),
            };
        if is_named(&now.failure, saved) || is_same_panic {
            return true;
        }
        // A neighbour can reach any other bug, also in another service.
        if is_of_neighbour && now.failure.has_scope() && !saved.has_scope() {
            return false;
        }
        let (saved, name) = (saved.without_scope(), now.failure.without_scope());
        if name.may_be_named_by(&saved) {
            return is_named(&name, &saved);
        }
        if self.is_moved_panic(now) || name.extends_test_name_of(&saved) {
            return !is_of_neighbour;
        }
        if name.detail().is_none() {
            return saved.detail().is_none() || !saved.is_about_progress();
        }
        if saved.detail().is_some() || file.has_detailed_names {
            return false;
        }
        // All segmentation faults had one name.
        let has_message = saved.cause().is_some_and(|cause| !cause.starts_with("SIG"));
        let has_same_cause = saved.cause() == name.cause();
        match is_of_neighbour {
            true => has_message && has_same_cause,
            // Newer files quote no output, and their cause stands for it.
            false => has_same_cause || self.has_output_of(now).unwrap_or(saved.cause().is_none()),
        }
    }

    /// Like [`SavedFailure::is_own_bug`], for a file whose test command has named no test.
    fn is_own_test(&self, now: &Violation, is_of_neighbour: bool) -> bool {
        let has_output = self.has_output_of(now);
        if let Some(test) = now.failure.detail() {
            return self.quotes(test) || has_output == Some(true);
        }
        let mut messages = self.messages().peekable();
        match messages.peek() {
            Some(_) => messages.any(|message| {
                Some(message) == message_digest(now)
                    || self.is_earlier_digest(message, now, is_of_neighbour)
            }),
            None => has_output.unwrap_or(!is_of_neighbour),
        }
    }

    /// Whether an earlier release has saved this digest for the message of a violation. Its masks had no digests, and it
    /// masked a password such as `test` wherever that word occurred.
    fn is_earlier_digest(&self, message: u64, now: &Violation, is_of_neighbour: bool) -> bool {
        let headline = without_digests(&now.headline);
        let words = headline.split(|letter: char| !letter.is_alphabetic());
        let mut masked = words.filter(|_| !is_of_neighbour).chain([""]);
        !self.migration().has_mask_digests
            && masked.any(|word| digest_without_word(&headline, word) == message)
    }

    /// Whether the file contains this name, and not only a longer one.
    fn quotes(&self, name: &str) -> bool {
        let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
        let is_whole = |(start, _): (usize, &str)| {
            !self.text[..start].ends_with(is_in_word)
                && !self.text[start + name.len()..].starts_with(is_in_word)
        };
        self.text.match_indices(name).any(is_whole)
    }

    /// Whether the violation quotes all output that the file does, apart from numbers; `None` if the file quotes none.
    fn has_output_of(&self, now: &Violation) -> Option<bool> {
        let printed: Vec<String> = now.explanation.lines().map(message_pattern).collect();
        let comments = self.text.lines().map_while(|line| line.strip_prefix("# "));
        let mut output =
            comments.skip_while(|line| !line.contains(" last output")).skip(1).peekable();
        output.peek()?;
        Some(output.all(|line| printed.contains(&message_pattern(line))))
    }
}
