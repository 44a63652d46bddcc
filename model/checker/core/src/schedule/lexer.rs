//! Splits a line of a schedule into words, and holds the vocabulary of the format: word lists,
//! numbers, durations and ordinals.
//!
//! White space separates words. The marks `->`, `--` and `|` are words even without it: `cut
//! n1->n2` reads as `cut n1 -> n2`. Letter case counts only in operations and in the names of
//! gauges and disturbances.

use schism_history::error::Error;

/// The result of parsing a part of a line.
pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The unread part of a line.
pub(crate) struct Line<'a> {
    /// The whole line of the file, from whose start columns are counted. The part to read may be
    /// shorter.
    whole: &'a str,
    /// The same line with ASCII letters in lower case.
    lower: &'a str,
    /// Line number, from 1.
    number: usize,
    /// Byte offset of the next word.
    at: usize,
    /// Byte offset at which the part to read ends.
    end: usize,
}

impl<'a> Line<'a> {
    /// Starts at the bytes `at..end` of a line, without the white space around them.
    pub(crate) fn new(
        whole: &'a str,
        lower: &'a str,
        number: usize,
        at: usize,
        end: usize,
    ) -> Line<'a> {
        let end = at + whole[at..end].trim_end().len();
        let mut line = Line { whole, lower, number, at, end };
        line.take("");
        line
    }

    /// The unread text, in lower case.
    pub(crate) fn rest(&self) -> &'a str {
        &self.lower[self.at..self.end]
    }

    /// `text`, which must come next, in its original letter case.
    pub(crate) fn as_written(&self, text: &str) -> &'a str {
        &self.whole[self.at..self.at + text.len()]
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.at == self.end
    }

    /// The next word, or an empty string at the end. It scans no further than that word, because a
    /// hostile line may consist of nothing but marks.
    pub(crate) fn peek(&self) -> &'a str {
        let rest = self.rest();
        if let Some(mark) = ["->", "--", "|"].iter().find(|mark| rest.starts_with(**mark)) {
            return &rest[..mark.len()];
        }
        let mut dashes = false;
        for (at, c) in rest.char_indices() {
            let ends = match c {
                '|' => true,
                '-' if rest[at..].starts_with("->") => true,
                // A role's name may contain `--`, a node's name cannot.
                '-' if !dashes && rest[at..].starts_with("--") => {
                    dashes = true;
                    parse_numbered_name('n', &rest[..at]).is_some()
                }
                _ => c.is_whitespace(),
            };
            if ends {
                return &rest[..at];
            }
        }
        rest
    }

    /// The next word as written, up to white space; marks such as `->` are part of it.
    pub(crate) fn peek_plain(&self) -> &'a str {
        self.as_written(self.rest().split(char::is_whitespace).next().unwrap_or(""))
    }

    /// Skips `text`, which must come next, and the white space after it.
    pub(crate) fn take(&mut self, text: &str) {
        self.at += text.len();
        self.at = self.end - self.rest().trim_start().len();
    }

    /// Skips the next word if it is `word`, and returns whether it was.
    pub(crate) fn take_if(&mut self, word: &str) -> bool {
        let is_next = self.peek() == word;
        if is_next {
            self.take(word);
        }
        is_next
    }

    /// Skips these words, or fails if they do not come next.
    pub(crate) fn expect(&mut self, words: &[&str]) -> Result<(), Error> {
        for word in words {
            if !self.take_if(word) {
                return Err(self.expected(&format!("`{word}`")));
            }
        }
        Ok(())
    }

    /// Fails unless the line is at its end.
    pub(crate) fn expect_end(&self) -> Result<(), Error> {
        if self.is_empty() { Ok(()) } else { Err(self.expected("the end of the line")) }
    }

    /// Parses a number up to `max`. `what` describes the number in errors.
    pub(crate) fn number(&mut self, what: &str, max: u64) -> Result<u64, Error> {
        let word = self.peek();
        let number = digits(word).ok_or_else(|| self.expected(what))?;
        let number = self.at_most(number, max)?;
        self.take(word);
        Ok(number)
    }

    /// Converts a number parsed from the next word, or fails if it is larger than `max`.
    pub(crate) fn at_most(&self, number: u128, max: u64) -> Result<u64, Error> {
        u64::try_from(number).ok().filter(|number| *number <= max).ok_or_else(|| {
            let word = excerpt(self.peek());
            self.error(format!("`{word}` is too large: at most {max}"))
        })
    }

    /// An error that says what was expected instead of the next word.
    pub(crate) fn expected(&self, what: &str) -> Error {
        if self.is_empty() {
            return self.error(format!("expected {what}, found the end of the line"));
        }
        self.error(format!("expected {what}, found `{}`", excerpt(self.as_written(self.peek()))))
    }

    /// An error that says that the next word is not one of the known ones.
    pub(crate) fn unknown(&self, what: &str, known: &[&str]) -> Error {
        if self.is_empty() {
            return self.expected(&format!("one of {}", known.join(", ")));
        }
        self.error(unknown_word(what, self.peek(), known))
    }

    /// An error at the position of the next word. Its column counts characters, from 1.
    pub(crate) fn error(&self, what: impl AsRef<str>) -> Error {
        let column = self.whole[..self.at].chars().count() + 1;
        Error::new(format!("line {}, column {column}: {}", self.number, what.as_ref()))
    }
}

/// The first words of all actions, except requests, which start with a client's name.
pub const ACTIONS: [&str; 63] = [
    "crash",
    "power-loss",
    "stop",
    "restart",
    "pause",
    "resume",
    "partition",
    "isolate",
    "cut",
    "heal",
    "hold",
    "release",
    "drop",
    "delay",
    "hurry",
    "disturb",
    "restart-all",
    "rolling-restart",
    "slow",
    "disk",
    "wipe",
    "revert",
    "drift",
    "wobble",
    "jitter",
    "freeze",
    "ring",
    "bridge",
    "flap",
    "double",
    "swap",
    "corrupt",
    "lose",
    "latency",
    "congest",
    "by-hand",
    "let-go",
    "next",
    "deliver",
    "repeat",
    "fire",
    "synced",
    "give-up",
    "expect",
    "load",
    "mend",
    "backup",
    "clear",
    "echo",
    "reset",
    "stall",
    "pad",
    "run",
    "upgrade",
    "downgrade",
    "act",
    "undo",
    "contact",
    "revive",
    "form",
    "skip-setup-write",
    "wake",
    "intercept",
];

/// The events that a step can wait for.
pub(crate) const EVENTS: [&str; 4] = ["@elected", "@acked", "@answered", "@down"];

/// The words that begin a field of the header.
pub(crate) const HEADER: [&str; 14] = [
    "nodes",
    "seed",
    "quiet",
    "noise",
    "latency",
    "client-latency",
    "client-timeout",
    "linger",
    "settle",
    "idle",
    "version",
    "kernel",
    "settings",
    "survives",
];

/// Words that may stand before a role and are ignored.
pub(crate) const ARTICLES: [&str; 3] = ["a", "an", "the"];

/// Parses decimal digits only. A number that is too large saturates, so it still exceeds every
/// limit.
pub(crate) fn digits(text: &str) -> Option<u128> {
    let all = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    all.then(|| {
        let add = |n: u128, byte: u8| n.saturating_mul(10).saturating_add(u128::from(byte - b'0'));
        text.bytes().fold(0, add)
    })
}

/// The number in a name such as `n2` or `c0`.
pub(crate) fn parse_numbered_name(prefix: char, word: &str) -> Option<u128> {
    word.strip_prefix(prefix).and_then(digits)
}

/// Whether a word can name a role: it has only lower-case letters, digits and `-`, and starts with a letter. It is
/// no article, and does not start like the name of a node or a client.
#[must_use]
pub fn is_role(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_lowercase())
        && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && !matches!(word.as_bytes(), [b'n' | b'c', b'0'..=b'9', ..])
        && !ARTICLES.contains(&word)
}

/// Parses a seed such as `0x2a` or `42`.
pub fn parse_seed(word: &str) -> Option<u64> {
    match word.strip_prefix("0x") {
        Some(hex) if hex.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
            u64::from_str_radix(hex, 16).ok()
        }
        Some(_) => None,
        None => digits(word).and_then(|n| u64::try_from(n).ok()),
    }
}

/// The length of a unit of time in microseconds.
pub(crate) fn unit_micros(unit: &str) -> Option<u128> {
    Some(match &*unit.to_ascii_lowercase() {
        "us" | "µs" | "μs" | "microsecond" | "microseconds" => 1,
        "ms" | "msec" | "millisecond" | "milliseconds" => 1_000,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000_000,
        "h" | "hour" | "hours" => 3_600_000_000,
        _ => return None,
    })
}

/// Parses a duration such as `20ms`, `1500us`, `1.5 s` or `1min`. The result is in microseconds.
pub fn parse_micros(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let unit_at = text.find(|c: char| c != '.' && !c.is_ascii_digit()).unwrap_or(text.len());
    let (amount, unit) = text.split_at(unit_at);
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
    let (Some(whole), Some(_)) = (digits(whole), digits(fraction)) else {
        return Err(expected_duration(text));
    };
    if unit.is_empty() {
        return Err(format!("the time `{}` needs a unit: us, ms, s or min", excerpt(text)));
    }
    let unit = unit_micros(unit.trim_start()).ok_or_else(|| expected_duration(text))?;
    let fraction = fraction.trim_end_matches('0');
    let scale = 10_u128.pow(fraction.len().min(20) as u32);
    let scaled = digits(fraction).unwrap_or(0).saturating_mul(unit);
    if fraction.len() > 20 || !scaled.is_multiple_of(scale) {
        return Err(format!("the time `{}` is finer than a microsecond", excerpt(text)));
    }
    u64::try_from(whole.saturating_mul(unit).saturating_add(scaled / scale))
        .map_err(|_| format!("the time `{}` is too long: at most {}us", excerpt(text), u64::MAX))
}

/// Parses a duration as [`parse_micros`] does.
pub fn parse_duration(text: &str) -> Result<std::time::Duration, String> {
    parse_micros(text).map(std::time::Duration::from_micros)
}

fn expected_duration(text: &str) -> String {
    format!("expected a time such as 20ms, 1500us or 1.5s, found `{}`", excerpt(text))
}

/// Parses a number of bytes such as `0`, `500B`, `64 kB` or `1MB`.
#[must_use]
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit = match unit.trim_start() {
        "" | "b" | "bytes" => 1,
        "kb" => 1_000,
        "kib" => 1 << 10,
        "mb" => 1_000_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit)
}

/// The text for [`parse_size`].
pub fn size_text(bytes: u32) -> String {
    match bytes {
        1.. if bytes.is_multiple_of(1_000_000) => format!("{}MB", bytes / 1_000_000),
        1.. if bytes.is_multiple_of(1_000) => format!("{}kB", bytes / 1_000),
        _ => format!("{bytes}B"),
    }
}

/// Whether a header can hold this text as the value of a setting. No shell gives its characters a meaning.
#[must_use]
pub fn is_setting_value(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._:/+-=%@".contains(c))
}

/// The ending of an ordinal number: 1st, 2nd, 3rd, 4th, 11th, 21st.
pub(crate) const fn ordinal_ending(n: u32) -> &'static str {
    match (n % 100, n % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    }
}

/// Parses an ordinal number. Any of the four endings is accepted, so `2th` is 2.
pub(crate) fn ordinal(word: &str) -> Option<u128> {
    let number = ["st", "nd", "rd", "th"].iter().find_map(|ending| word.strip_suffix(ending));
    number.and_then(digits)
}

/// The first 40 characters of a text, with control characters escaped, to quote it in an error.
pub fn excerpt(text: &str) -> String {
    shortened(text, 40)
}

/// The first `chars` characters of a text, with control characters escaped.
pub(crate) fn shortened(text: &str, chars: usize) -> String {
    let mut excerpt = String::new();
    for (position, c) in text.chars().enumerate() {
        if position == chars {
            excerpt.push('…');
            break;
        }
        if c.is_control() { excerpt.extend(c.escape_default()) } else { excerpt.push(c) }
    }
    excerpt
}

/// An error message for an unknown word. It suggests the nearest known word, or lists all of them.
pub fn unknown_word(what: &str, word: &str, known: &[&str]) -> String {
    let excerpt = excerpt(word);
    match nearest_word(word, known) {
        Some(nearest) => format!("unknown {what} `{excerpt}`: did you mean `{nearest}`?"),
        None => format!("unknown {what} `{excerpt}`: expected one of {}", known.join(", ")),
    }
}

/// The known word that differs from `word` by the fewest typos. `None` if these are more than two,
/// or more than a third of the letters of `word`.
pub fn nearest_word<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    const LONGEST: usize = 24;
    let letters = word.chars().count();
    if letters > LONGEST {
        return None;
    }
    let candidates = known.iter().map(|known| (strsim::osa_distance(word, known), *known));
    let (typos, nearest) = candidates.min_by_key(|(typos, _)| *typos)?;
    (typos <= 2 && typos * 3 <= letters).then_some(nearest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_units_and_fractions_down_to_a_microsecond() {
        for (text, micros) in [
            ("20ms", 20_000),
            ("1500us", 1_500),
            ("2s", 2_000_000),
            ("1.5s", 1_500_000),
            ("1.500000000s", 1_500_000),
            ("0.001ms", 1),
            ("7.0us", 7),
            ("5 s", 5_000_000),
            ("1min", 60_000_000),
            (" 0.25 Minutes", 15_000_000),
            ("18446744073709551615us", u64::MAX),
        ] {
            assert_eq!(parse_micros(text), Ok(micros), "{text}");
        }
    }

    #[test]
    fn ordinals_have_english_endings() {
        for word in ["1st", "2nd", "3rd", "4th", "11th", "12th", "13th", "21st", "112th", "122nd"] {
            let number = ordinal(word).expect("an ordinal");
            let ending = ordinal_ending(u32::try_from(number).expect("a small number"));
            assert_eq!(format!("{number}{ending}"), word);
        }
        assert_eq!([ordinal("2th"), ordinal("2"), ordinal("nd")], [Some(2), None, None]);
    }

    #[test]
    fn the_nearest_word_has_at_most_two_typos() {
        for (word, nearest) in [
            ("crsh", Some("crash")),
            ("carsh", Some("crash")),
            ("Crash", Some("crash")),
            ("powerloss", Some("power-loss")),
            ("partion", Some("partition")),
            ("dorp", Some("drop")),
            ("x", None),
            ("explode", None),
        ] {
            assert_eq!(nearest_word(word, &ACTIONS), nearest, "{word}");
        }
    }
}
