//! Hides passwords and tokens in the text that comes from programs. [`Secrets::hide`] is the one function for that.

mod forms;
#[cfg(test)]
mod tests;

pub use forms::is_secret_name;
use forms::{declared_secrets, printed_secrets};
pub use schism_history::verdict::MASK;
use std::fmt::Write as _;
use std::ops::Range;

/// A shorter secret is hidden only behind its name. Elsewhere, the same characters mean other things.
const LENGTH_MIN: usize = 4;
/// A shorter secret is not looked for inside of words.
const UNIQUE_MIN: usize = 7;
/// Switches such as `auth = true` have these values.
const COMMON_WORDS: [&str; 10] = [
    "true", "false", "none", "null", "trust", "enabled", "disabled", "required", "simple", "schism",
];

/// A coloured line has one of these.
const COLOUR_RESETS: [&str; 3] = ["[0m", "[m", "[39m"];

/// The secrets of a system. The default knows none, and hides only those that their form gives away.
#[derive(Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Takes the `known` secrets and those that the commands and files name. A password that equals one of the `public`
    /// words, such as the name of the program, is left out: hiding that word would only give it away.
    #[must_use]
    pub fn new(known: &[&str], commands: &[&str], public: &[&str]) -> Secrets {
        let named = commands.iter().flat_map(|text| declared_secrets(text));
        let is_public = |secret: &str| {
            public.iter().chain(&COMMON_WORDS).any(|word| word.eq_ignore_ascii_case(secret))
        };
        let lines = known.iter().filter(|it| it.contains('\n')).flat_map(|it| secret_lines(it));
        let all = known.iter().copied().chain(lines).chain(named);
        let all = all.filter(|secret| secret.len() >= LENGTH_MIN && !is_public(secret));
        let mut secrets: Vec<String> = all.flat_map(spellings).collect();
        // A secret can contain a shorter one.
        schism_history::sorting::sort_by_key(&mut secrets, |it| {
            (std::cmp::Reverse(it.len()), it.clone())
        });
        secrets.dedup();
        Secrets(secrets)
    }

    /// The secrets of a command line, also those that contain spaces.
    #[must_use]
    pub fn of_command(words: &[String]) -> Secrets {
        let is_option = |word: &str| word.starts_with('-') && !word.contains('=');
        let values = words.windows(2).filter(|pair| is_option(&pair[0]) && !is_option(&pair[1]));
        let values = values.filter(|pair| is_secret_name(&pair[0])).map(|pair| &*pair[1]);
        Secrets::new(&Vec::from_iter(values), &[&words.join(" ")], &[])
    }

    /// Replaces the known secrets, and each value whose name or form says that it is secret. The number of lines stays.
    pub fn hide(&self, text: &mut String) {
        // The name of a known secret may not show where it ends.
        self.hide_known(text);
        if COLOUR_RESETS.iter().any(|reset| text.contains(reset)) {
            *text = text.split_inclusive('\n').map(without_colours_if_secret).collect();
        }
        mask(text, &printed_secrets(text));
    }

    /// Like [`Secrets::hide`], for an owned text.
    #[must_use]
    pub fn hidden(&self, mut text: String) -> String {
        self.hide(&mut text);
        text
    }

    /// Replaces only the known secrets. This is for names that must stay distinct, such as those of assertions.
    pub fn hide_known(&self, text: &mut String) {
        for secret in &self.0 {
            mask(text, &occurrences(secret, text));
        }
    }

    /// Whether one of the known secrets occurs in a text, which is only read if there are any.
    pub fn occur_in(&self, read: impl FnOnce() -> String) -> bool {
        let text = if self.0.is_empty() { String::new() } else { read() };
        self.0.iter().any(|secret| !occurrences(secret, &text).is_empty())
    }

    /// Whether a script or a configuration names a secret, even one that is too short to be looked for elsewhere.
    #[must_use]
    pub fn are_named_in(text: &str) -> bool {
        let is_switch = |value: &&str| COMMON_WORDS.iter().any(|it| it.eq_ignore_ascii_case(value));
        declared_secrets(text).any(|value| !is_switch(&value))
    }
}

/// The lines of a file that is secret as a whole, since programs print them one by one. Certificates are public.
pub fn secret_lines(content: &str) -> impl Iterator<Item = &str> {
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

/// A secret as it is, in a JSON string, in a URL, and between the single quotes of a shell.
fn spellings(secret: &str) -> [String; 4] {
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
    [secret.to_owned(), secret.replace('\\', "\\\\").replace('"', "\\\""), encoded, in_shell]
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

/// The places must be in order, and must not overlap.
fn mask(text: &mut String, places: &[Range<usize>]) {
    if places.is_empty() {
        return;
    }
    let (mut masked, mut end) = (String::new(), 0);
    for place in places {
        masked.extend([&text[end..place.start], MASK]);
        masked.extend(text[place.clone()].matches('\n'));
        end = place.end;
    }
    *text = masked + &text[end..];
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
    mask(&mut text, &places);
    text
}
