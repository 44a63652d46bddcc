//! Hides passwords and tokens in the text that comes from programs.
//!
//! All secrets are looked for in the original text, so that one mask cannot disable another. A text that is only
//! printed gets `***`. A text that is compared gets [masks with digests](schism_history::internal::masks).

mod forms;
#[cfg(test)]
mod tests;

use forms::{declared_secrets, printed_secrets};
pub use forms::{is_secret_name, is_secret_setting};
pub use schism_history::internal::failure_name::MASK;
use schism_history::internal::failure_name::message_pattern;
use schism_history::internal::masks::{find_masks, mask_of_declared};
pub use schism_history::internal::masks::{mask_of_value, mask_of_words, without_digests};
use std::fmt::Write as _;
use std::ops::Range;

/// A shorter secret is hidden only behind its name. Elsewhere, the same characters mean other things.
const LENGTH_MIN: usize = 4;
/// A shorter secret is not looked for inside of words.
const UNIQUE_MIN: usize = 7;
/// A longer secret is never taken for a word of Schism's own sentences.
const OWN_WORD_MAX: usize = 8;
/// Switches such as `auth = true` have these values.
const COMMON_WORDS: [&str; 10] = [
    "true", "false", "none", "null", "trust", "enabled", "disabled", "required", "simple", "schism",
];
/// The passwords that programs also print as the names of other secrets.
const NAME_WORDS: [&str; 5] = ["password", "passwd", "pass", "secret", "token"];
/// A word that follows one of these is prose, and not a value.
const ARTICLES: [&str; 5] = ["the", "a", "an", "each", "its"];

/// A coloured line has one of these.
const COLOUR_RESETS: [&str; 3] = ["[0m", "[m", "[39m"];

/// One spelling of a known secret.
struct Known {
    value: String,
    /// The variable, option or file that declares it.
    name: String,
}

/// A secret in a text.
struct Place<'a> {
    range: Range<usize>,
    /// The name of a known secret.
    declared_as: Option<&'a str>,
}

/// The author of a text.
#[derive(Clone, Copy, PartialEq)]
enum Author {
    Program,
    /// Schism's sentences quote programs between quotation marks, after a colon, and in their later lines.
    Schism,
}

/// The secrets of a system. The default knows none, and hides only those that their form gives away.
#[derive(Default)]
pub struct Secrets(Vec<Known>);

impl Secrets {
    /// Takes the names and values of the `known` secrets, and those that the commands and files name. A password that
    /// equals one of the `public` words, such as the name of the program, is left out: hiding that word would only give
    /// it away.
    #[must_use]
    pub fn new(known: &[(&str, &str)], commands: &[&str], public: &[&str]) -> Secrets {
        let mut all = known.to_vec();
        for (name, value) in known.iter().filter(|(_, value)| value.contains('\n')) {
            all.extend(secret_lines(value).map(|line| (*name, line)));
        }
        all.extend(commands.iter().flat_map(|text| declared_secrets(text)));
        let is_public = |secret: &str| {
            public.iter().chain(&COMMON_WORDS).any(|word| word.eq_ignore_ascii_case(secret))
        };
        all.retain(|(_, value)| value.len() >= LENGTH_MIN && !is_public(value));
        let mut secrets = Vec::new();
        for (name, value) in all {
            secrets.extend(spellings(value).map(|value| Known { value, name: name.to_owned() }));
        }
        // A secret can contain a shorter one.
        schism_history::internal::sorting::sort_by_key(&mut secrets, |it| {
            (std::cmp::Reverse(it.value.len()), it.value.clone(), it.name.clone())
        });
        secrets.dedup_by(|one, other| one.value == other.value);
        Secrets(secrets)
    }

    /// The secrets of a command line, also those that contain spaces.
    #[must_use]
    pub fn of_command(words: &[String]) -> Secrets {
        let is_option = |word: &str| word.starts_with('-') && !word.contains('=');
        let pairs = words.windows(2).map(|pair| (&*pair[0], &*pair[1]));
        let known = pairs.filter(|(name, value)| {
            is_option(name) && !is_option(value) && is_secret_setting(name, value)
        });
        Secrets::new(&Vec::from_iter(known), &[&words.join(" ")], &[])
    }

    /// Replaces the known secrets, and each value whose name or form says that it is secret. The number of lines stays.
    pub fn hide(&self, text: &mut String) {
        self.hide_from(Author::Program, text);
    }

    /// Like [`Secrets::hide`], for an owned text.
    #[must_use]
    pub fn hidden(&self, mut text: String) -> String {
        self.hide(&mut text);
        text
    }

    /// Like [`Secrets::hide`], for a text of Schism's that may quote a program. Its own words stay, even if a password
    /// such as `test` equals one of them.
    pub fn hide_in_sentence(&self, text: &mut String) {
        self.hide_from(Author::Schism, text);
    }

    /// Hides the secrets in the name of a test, a request or a host. Different names stay different.
    pub fn hide_in_name(&self, name: &mut String) {
        let places = self.find(Author::Program, name);
        replace(name, places, Some(mask_of_value));
    }

    /// Hides the secrets in a message that names a failure. Messages with different words stay different.
    pub fn hide_in_message(&self, message: &mut String) {
        let places = self.find(Author::Program, message);
        replace(message, places, Some(mask_of_words));
    }

    /// Hides the secrets in a sentence of Schism's, which a message that names a failure follows after the `separator`.
    pub fn hide_in_sentence_with_message(&self, text: &mut String, separator: char) {
        let mut message = text.split_off(text.find(separator).unwrap_or(text.len()));
        self.hide_in_sentence(text);
        self.hide_in_message(&mut message);
        text.push_str(&message);
    }

    /// Hides only the known secrets, because the name of an assertion is prose from the source code.
    pub fn hide_in_assertion(&self, name: &mut String) {
        let places = self.find_known(Author::Schism, name);
        replace(name, places, Some(mask_of_value));
    }

    fn hide_from(&self, author: Author, text: &mut String) {
        let places = self.find(author, text);
        replace(text, places, None);
        if text.contains(MASK) {
            *text = without_digests(text);
        }
    }

    /// Removes the colours from the lines with secrets, and returns the places of all secrets.
    fn find(&self, author: Author, text: &mut String) -> Vec<Place<'_>> {
        if COLOUR_RESETS.iter().any(|reset| text.contains(reset)) {
            *text = text.split_inclusive('\n').map(without_colours_if_secret).collect();
        }
        let (mut places, printed) = (self.find_known(author, text), printed_secrets(text));
        // With the password `password`, `password=x` still becomes `password=***`.
        let is_name = |place: &Range<usize>| {
            let mut gaps = printed.iter().filter_map(|value| text.get(place.end..value.start));
            NAME_WORDS.contains(&&text[place.clone()])
                && gaps.next().is_some_and(|gap| !gap.contains(char::is_alphanumeric))
        };
        places.retain(|place| !is_name(&place.range));
        places.extend(printed.into_iter().map(|range| Place { range, declared_as: None }));
        places
    }

    fn find_known(&self, author: Author, text: &str) -> Vec<Place<'_>> {
        let mut places = Vec::new();
        for Known { value, name } in &self.0 {
            let ranges = occurrences(value, text).into_iter().chain(rests_after_masks(value, text));
            let ranges = ranges.filter(|it| author == Author::Program || !is_own_word(text, it));
            places.extend(ranges.map(|range| Place { range, declared_as: Some(name) }));
        }
        places
    }

    /// Whether one of the known secrets occurs in a text, which is only read if there are any.
    pub fn occur_in(&self, read: impl FnOnce() -> String) -> bool {
        let text = if self.0.is_empty() { String::new() } else { read() };
        self.0.iter().any(|secret| !occurrences(&secret.value, &text).is_empty())
    }

    /// Whether a script or a configuration names a secret, even one that is too short to be looked for elsewhere.
    #[must_use]
    pub fn are_named_in(text: &str) -> bool {
        let is_switch = |value: &str| COMMON_WORDS.iter().any(|it| it.eq_ignore_ascii_case(value));
        declared_secrets(text).any(|(_, value)| !is_switch(value))
    }
}

/// The parts of a file that is secret as a whole: its lines, and the values that a program may take from them.
pub fn secret_parts(content: &str) -> impl Iterator<Item = &str> {
    secret_lines(content).flat_map(|line| [line].into_iter().chain(values_in_line(line)))
}

/// The values in a line of JSON, of a file of settings, or of a file such as `pgpass` whose last field is a password.
fn values_in_line(line: &str) -> Vec<&str> {
    let mut values = Vec::new();
    if line.contains('"') {
        let parts = Vec::from_iter(line.split('"'));
        let strings = parts[1..].chunks(2);
        let strings = strings.filter(|it| !it.last().is_some_and(|it| it.trim().starts_with(':')));
        // A private key in JSON has its lines in one string.
        values.extend(strings.flat_map(|string| string[0].split("\\n")));
    } else {
        let settings = ["=", ": "].into_iter().filter_map(|sign| line.split_once(sign));
        values.extend(settings.map(|(_, value)| value.trim().trim_matches('\'')));
    }
    values.retain(|value| value.len() >= UNIQUE_MIN && !value.starts_with("-----"));
    let has_fields = !line.contains([' ', '"']) && !line.contains("://");
    // `pgpass` has four fields before its password, which can contain colons.
    values.extend(line.splitn(5, ':').skip(1).last().filter(|_| has_fields));
    values
}

/// The lines of a file that is secret as a whole, since programs print them one by one. Certificates are public.
fn secret_lines(content: &str) -> impl Iterator<Item = &str> {
    let is_single = content.trim().lines().count() == 1;
    let mut is_public = false;
    content.lines().map(str::trim).filter(move |line| {
        if line.starts_with("-----") {
            is_public = line.starts_with("-----BEGIN CERTIFICATE");
            return false;
        }
        !is_public && (is_single || line.len() >= UNIQUE_MIN)
    })
}

/// Colours can separate a name from its value. Their escape characters may have become spaces.
fn without_colours_if_secret(line: &str) -> String {
    let mut parts = line.split('[');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        match rest.strip_prefix('m').filter(|_| plain.ends_with(['\x1b', ' '])) {
            Some(rest) => {
                plain.pop();
                plain.push_str(rest);
            }
            None => plain.extend(["[", part]),
        }
    }
    if printed_secrets(&plain).is_empty() { line.to_owned() } else { plain }
}

/// A secret as it is, in a JSON string, in a URL, between the single quotes of a shell or of Python, and in the pattern of a message.
fn spellings(secret: &str) -> impl Iterator<Item = String> {
    let mut encoded = String::new();
    for byte in secret.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            encoded.push(byte.into());
        } else {
            // Writing to a string cannot fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    let in_shell = secret.replace('\'', "'\\''");
    let in_json = secret.replace('\\', "\\\\").replace('"', "\\\"");
    let in_python = secret.replace('\\', "\\\\").replace('\'', "\\'");
    // The pattern of a path is only the name of its file.
    let pattern =
        Some(message_pattern(secret)).filter(|it| it.len() >= UNIQUE_MIN && it.contains('_'));
    [secret.to_owned(), in_json, encoded, in_shell, in_python].into_iter().chain(pattern)
}

/// The places of a secret in a text, and those of its start if an ellipsis has replaced the rest.
fn occurrences(secret: &str, text: &str) -> Vec<Range<usize>> {
    let start = secret.char_indices().nth(UNIQUE_MIN).map_or(secret, |(end, _)| &secret[..end]);
    let (mut places, mut from) = (Vec::new(), 0);
    while let Some(at) = text[from..].find(start).map(|skipped| from + skipped) {
        let equal = secret.chars().zip(text[at..].chars()).take_while(|(one, other)| one == other);
        let end = at + equal.map(|(letter, _)| letter.len_utf8()).sum::<usize>();
        let (before, after) = (&text[..at], &text[end..]);
        let is_secret = if end - at < secret.len() {
            after.starts_with('…') || after.starts_with("...")
        } else if NAME_WORDS.contains(&secret) || (secret.len() < UNIQUE_MIN && is_word(secret)) {
            !continues_name(before.chars().rev()) && !continues_name(after.chars())
        } else {
            secret.len() >= UNIQUE_MIN
                || !(before.ends_with(char::is_alphanumeric)
                    || after.starts_with(char::is_alphanumeric))
        };
        places.extend(is_secret.then_some(at..end));
        from = if is_secret { end } else { at + start.chars().next().map_or(1, char::len_utf8) };
    }
    places
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|letter| letter.is_ascii_lowercase())
}

/// Whether the characters beside a word make it a part of a name such as `test_orders` or `orders.test.js`.
fn continues_name(mut beside: impl Iterator<Item = char>) -> bool {
    match beside.next() {
        Some('.' | '-' | '/') => beside.next().is_some_and(char::is_alphanumeric),
        next => next.is_some_and(|letter| letter.is_alphanumeric() || letter == '_'),
    }
}

/// The places of a secret whose start is masked already. A decoder knows no secrets, so its mask ends at a separator.
fn rests_after_masks(secret: &str, text: &str) -> Vec<Range<usize>> {
    let separators = secret.match_indices(|letter: char| !letter.is_alphanumeric());
    let rests = separators.map(|(start, _)| &secret[start..]);
    let rests =
        rests.filter(|rest| rest.len() >= LENGTH_MIN && rest.starts_with(forms::VALUE_ENDS));
    let places = rests.flat_map(|rest| {
        let masks = find_masks(text).filter(move |mask| text[mask.end..].starts_with(rest));
        masks.map(|mask| mask.start..mask.end + rest.len())
    });
    places.collect()
}

/// Whether a known secret is here a word or a number of a sentence that [Schism](Author::Schism) has written.
fn is_own_word(text: &str, place: &Range<usize>) -> bool {
    let word = &text[place.clone()];
    if word.len() > OWN_WORD_MAX || !(is_word(word) || word.bytes().all(|it| it.is_ascii_digit())) {
        return false;
    }
    let before = &text[..place.start];
    let previous = before.strip_suffix(' ').and_then(|it| it.rsplit([' ', '\n']).next());
    if previous.is_some_and(|word| ARTICLES.iter().any(|it| it.eq_ignore_ascii_case(word))) {
        return true;
    }
    let (mut is_quoted, mut depth) = (false, 0_u32);
    for letter in before.chars() {
        match letter {
            '`' | '"' => is_quoted = !is_quoted,
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            // Sentences say `(exit status: 1)`.
            ':' if is_quoted || depth > 0 => {}
            ':' | '\n' => return false,
            _ => {}
        }
    }
    !is_quoted
}

/// Replaces each run of overlapping places by one mask. `mask_of` makes the masks with digests.
fn replace(text: &mut String, mut places: Vec<Place<'_>>, mask_of: Option<fn(&str) -> String>) {
    if places.is_empty() {
        return;
    }
    // A text can be hidden twice, and `POST /token/*` has lost its secret already.
    let masks = Vec::from_iter(find_masks(text));
    places.retain(|Place { range, .. }| {
        let first = masks.partition_point(|mask| mask.end <= range.start);
        let is_mask = |mask: &Range<usize>| mask.start <= range.start && range.end <= mask.end;
        let is_wildcard = text[range.clone()].starts_with('*')
            && text[range.clone()].split('/').all(|segment| segment == "*");
        !masks.get(first).is_some_and(is_mask) && !is_wildcard
    });
    schism_history::internal::sorting::sort_by_key(&mut places, |it| {
        (it.range.start, std::cmp::Reverse(it.range.end))
    });
    let (mut masked, mut end, mut rest) = (String::new(), 0, &places[..]);
    while let Some(first) = rest.first() {
        let (mut run, mut count) = (first.range.clone(), 1);
        while let Some(next) = rest.get(count).filter(|next| next.range.start < run.end) {
            (run.end, count) = (run.end.max(next.range.end), count + 1);
        }
        masked.push_str(&text[end..run.start]);
        match mask_of {
            Some(mask_of) => {
                masked.push_str(&mask_with_digest(text, &run, &rest[..count], mask_of));
            }
            None => masked.push_str(MASK),
        }
        masked.extend(text[run.clone()].matches('\n'));
        (end, rest) = (run.end, &rest[count..]);
    }
    *text = masked + &text[end..];
}

/// The mask for a `run` of places. The value of a known secret never enters a digest.
fn mask_with_digest(
    text: &str,
    run: &Range<usize>,
    places: &[Place<'_>],
    mask_of: fn(&str) -> String,
) -> String {
    let (mut content, mut end) = (String::new(), run.start);
    for (range, name) in places.iter().filter_map(|it| Some((&it.range, it.declared_as?))) {
        if range == run {
            return mask_of_declared(name);
        }
        if range.start >= end {
            content.extend([&text[end..range.start], &mask_of_declared(name)]);
        }
        end = end.max(range.end);
    }
    mask_of(&(content + &text[end..run.end]))
}

/// The ends of the words in a text that are names of secrets.
fn secret_names(text: &str) -> impl Iterator<Item = usize> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let mut next = 0;
    text.split_inclusive(is_separator).filter_map(move |part| {
        let (start, word) = (next, part.trim_end_matches(is_separator));
        next += part.len();
        (word.len() > 2 && is_secret_name(word)).then_some(start + word.len())
    })
}

/// Whether any word of a text is the name of a secret.
#[must_use]
pub fn mentions_secret(text: &str) -> bool {
    secret_names(text).next().is_some()
}

/// Hides the named secrets in a payload of any format. If the end of one is not clear, as in XML, it hides all the rest.
#[must_use]
pub fn hide_in_free_text(text: &str) -> String {
    let mut places = forms::assigned_secrets(text);
    let is_handled = |end: usize| {
        // The value may go on after an escaped quote.
        let is_whole = |place: &Range<usize>| !text[place.end..].starts_with('\\');
        places.iter().any(|place| place.start <= end + 4 && end <= place.end && is_whole(place))
    };
    if let Some(end) = secret_names(text).find(|end| !is_handled(*end)) {
        let start = end + text[end..].chars().next().map_or(0, char::len_utf8);
        let start = places.iter().find(|it| it.end > start).map_or(start, |it| it.start.min(start));
        places.retain(|place| place.end <= start);
        places.extend(Some(start..text.len()).filter(|rest| !rest.is_empty()));
    }
    let mut text = text.to_owned();
    let places = places.into_iter().map(|range| Place { range, declared_as: None });
    replace(&mut text, places.collect(), None);
    text
}
