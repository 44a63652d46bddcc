//! The masks that stand for secrets in the names of failures, tests and requests, and the comparison of such names.
//!
//! A mask in a name ends with a digest of four letters, so that names which differ only in a secret stay different.
//! `***($bcdf)` has the digest of the *name* under which a file declares the secret, so it is the same on each machine
//! and says nothing about the value. `***(bcdf)` has the digest of a value that only its form gave away. Earlier
//! releases saved `***` without a digest, or the value itself.

use crate::internal::failure_name::MASK;
use crate::seed::Seed;
use std::collections::BTreeSet;
use std::ops::Range;

/// A digest has no digit, because names lose the words that have one.
const LETTERS: &str = "bcdfghjkmnpqrstv";
const DIGEST_LENGTH: usize = 4;
/// A longer run of letters is no English word.
pub const WORD_MAX: usize = 15;

/// Saved names depend on this function.
fn digest(text: &str) -> String {
    let hash = Seed(0).fork_by_hash(text).0;
    let letter = |nth| char::from(LETTERS.as_bytes()[(hash >> (4 * nth)) as usize % LETTERS.len()]);
    (0..DIGEST_LENGTH).map(letter).collect()
}

/// The mask for the secret that a file declares under this name.
#[must_use]
pub fn mask_of_declared(name: &str) -> String {
    format!("{MASK}(${})", digest(name))
}

/// The mask for a part of a name in which each character counts, such as the name of a test.
#[must_use]
pub fn mask_of_value(value: &str) -> String {
    format!("{MASK}({})", digest(value))
}

/// The mask for a part of a message. Only its plain words count, so all generated secrets have the same mask.
#[must_use]
pub fn mask_of_words(value: &str) -> String {
    fn runs(word: &str) -> impl Iterator<Item = &str> {
        word.split(|letter: char| !letter.is_alphabetic()).filter(|run| !run.is_empty())
    }
    let is_plain = |word: &&str| {
        !word.contains(char::is_numeric) && runs(word).all(|run| run.len() <= WORD_MAX)
    };
    let words = value.split_whitespace().filter(is_plain).flat_map(runs);
    mask_of_value(&Vec::from_iter(words).join(" "))
}

/// The mask with which a text begins, with its digest if it has one.
fn leading_mask(text: &str) -> Option<&str> {
    let rest = text.strip_prefix(MASK)?;
    let letters = rest.strip_prefix("($").or_else(|| rest.strip_prefix('('));
    let parts = letters.and_then(|letters| letters.split_at_checked(DIGEST_LENGTH));
    let parts = parts.filter(|(digest, _)| digest.chars().all(|letter| LETTERS.contains(letter)));
    let rest = parts.and_then(|(_, rest)| rest.strip_prefix(')')).unwrap_or(rest);
    Some(&text[..text.len() - rest.len()])
}

/// The places of the masks in a text, with their digests.
pub fn find_masks(text: &str) -> impl Iterator<Item = Range<usize>> {
    let starts = text.match_indices(MASK).map(|(start, _)| start);
    starts.filter_map(|start| Some(start..start + leading_mask(&text[start..])?.len()))
}

/// The text with `***` for each of its masks.
#[must_use]
pub fn without_digests(text: &str) -> String {
    let (mut plain, mut end) = (String::new(), 0);
    for place in find_masks(text) {
        plain.push_str(&text[end..place.start + MASK.len()]);
        end = place.end;
    }
    plain + &text[end..]
}

/// The first `count` characters of a text. Digests do not count, and are never cut.
#[must_use]
pub fn first_characters(text: &str, mut count: usize) -> &str {
    let mut rest = text;
    while let Some(letter) = rest.chars().next().filter(|_| count > 0) {
        let mask = leading_mask(rest).filter(|_| count >= MASK.len());
        count -= mask.map_or(1, |_| MASK.len());
        rest = &rest[mask.map_or(letter.len_utf8(), str::len)..];
    }
    &text[..text.len() - rest.len()]
}

/// Whether a name is the `saved` one. A saved mask without a digest stands for any other mask, as it did when it was
/// saved.
#[must_use]
pub fn is_same_name(name: &str, saved: &str) -> bool {
    Comparison::run(name, saved, false)
}

/// Like [`is_same_name`], but a mask whose value cannot be checked matches a word, too. The set of secrets may have
/// changed since the name was saved.
#[must_use]
pub fn may_be_same_name(name: &str, saved: &str) -> bool {
    Comparison::run(name, saved, true)
}

/// Searches for the parts of two names for which the masks of the other name stand.
struct Comparison {
    is_lenient: bool,
    /// The lengths of the pairs of suffixes that were compared. They keep the search polynomial.
    tried: BTreeSet<[usize; 2]>,
}

impl Comparison {
    fn run(name: &str, saved: &str, is_lenient: bool) -> bool {
        name == saved
            || ((name.contains(MASK) || saved.contains(MASK))
                && Comparison { is_lenient, tried: BTreeSet::new() }.aligns(name, saved))
    }

    fn aligns(&mut self, mut name: &str, mut saved: &str) -> bool {
        while !name.starts_with(MASK) && !saved.starts_with(MASK) {
            let Some(letter) = name.chars().next() else { return saved.is_empty() };
            let Some(rest) = saved.strip_prefix(letter) else { return false };
            (name, saved) = (&name[letter.len_utf8()..], rest);
        }
        if !self.tried.insert([name.len(), saved.len()]) {
            return false;
        }
        match (leading_mask(name), leading_mask(saved)) {
            (Some(own), Some(old)) => {
                let has_other_kind = own.len() != old.len();
                (own == old || old == MASK || (self.is_lenient && has_other_kind))
                    && self.aligns(&name[own.len()..], &saved[old.len()..])
            }
            (Some(own), None) => splits(saved).any(|(value, rest)| {
                self.stands_for(own, value) && self.aligns(&name[own.len()..], rest)
            }),
            (None, old) => splits(name).any(|(value, rest)| {
                let old = old.unwrap_or_default();
                // If the saved name had a declared secret here, the same name would have its mask now.
                !old.contains('$')
                    && self.stands_for(old, value)
                    && self.aligns(rest, &saved[old.len()..])
            }),
        }
    }

    fn stands_for(&self, mask: &str, value: &str) -> bool {
        let is_opaque = mask == MASK || mask.contains('$') || mask == mask_of_value("");
        match is_opaque {
            true => self.is_lenient && !value.contains(' '),
            false => mask == mask_of_value(value) || mask == mask_of_words(value),
        }
    }
}

/// Each start of a text that is not empty, with the rest.
fn splits(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.char_indices().map(|(start, letter)| text.split_at(start + letter.len_utf8()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_matches_what_each_release_has_saved_for_it() {
        let [expired, revoked] = ["expired", "revoked"].map(mask_of_value);
        let [declared, other] = ["DB_PASSWORD", "MAIL_PASSWORD"].map(mask_of_declared);
        let generated = mask_of_words("9f8E7d6");
        for (name, saved, expected) in [
            (&*expired, "expired", [true, true]),
            (&expired, "revoked", [false, false]),
            (&expired, &revoked, [false, false]),
            (&expired, MASK, [true, true]),
            ("expired", &expired, [true, true]),
            ("revoked", &expired, [false, false]),
            (&declared, MASK, [true, true]),
            (&declared, &other, [false, false]),
            (&declared, "swordfish", [false, true]),
            ("deploy", &declared, [false, false]),
            (&generated, "_", [false, true]),
            ("orders", MASK, [false, true]),
            ("two words", MASK, [false, false]),
        ] {
            let [name, saved] = [name, saved].map(|it| format!("login ä={it} fails"));
            let found = [is_same_name(&name, &saved), may_be_same_name(&name, &saved)];
            assert_eq!(found, expected, "{name}; {saved}");
        }
    }

    #[test]
    fn generated_values_have_one_mask_in_a_message() {
        let masks = ["9f8E7d6", "Zm9v+bar/x", "qwhdjrutzaksnvbe"].map(mask_of_words);
        assert!(masks.iter().all(|mask| *mask == mask_of_value("")), "{masks:?}");
        assert_ne!(mask_of_words("too short: 3"), mask_of_words("too long: 99"));
    }

    #[test]
    fn a_digest_does_not_move_the_end_of_a_long_name() {
        let name = format!("a {} bcd", mask_of_declared("KEY"));
        for count in 0..10 {
            let expected: String = "a *** bcd".chars().take(count).collect();
            assert_eq!(without_digests(first_characters(&name, count)), expected);
        }
    }
}
