//! Shortens a line that a program has printed, so that its message fits into one row of a timeline. The line
//! can contain anything, and the whole log keeps it as it was.

use super::layout::printable;

/// Maximum number of characters that are kept.
const LENGTH_MAX: usize = 160;

/// The message of a line: without the time before it, or from the field `msg` on if it is JSON.
pub(super) fn shorten_line(level: &str, line: &str) -> String {
    let line = printable(line);
    let line = json_message(&line).unwrap_or(line);
    let mut words: Vec<&str> = line.split_whitespace().collect();
    words.drain(..time_stamp_length(&words));
    if words.len() > 1 && matches!(words[0], "INFO" | "INFO:" | "[INFO]" | "[INF]") {
        words.remove(0);
    }
    if matches!(level, "ERROR" | "WARN") && !words.iter().any(|word| word.contains(level)) {
        words.insert(0, level);
    }
    schism_core::quote::shorten(&shorten_ids(&words.join(" ")), LENGTH_MAX)
}

/// Whether a line looks like a warning or an error.
pub(super) fn is_warning(level: &str, line: &str) -> bool {
    const LEVELS: [&str; 9] =
        ["warn", "warning", "wrn", "error", "err", "critical", "fatal", "ftl", "panic"];
    const WORDS_MAX: usize = 12;
    let words = line.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
    let mut words = [level].into_iter().chain(words).take(WORDS_MAX);
    words.any(|word| LEVELS.iter().any(|level| word.eq_ignore_ascii_case(level)))
}

/// Whether a line is from an access log, which only repeats the requests.
pub(super) fn is_access_line(line: &str) -> bool {
    line.contains(" HTTP/1.")
}

/// A text without its numbers, be they decimal or hexadecimal.
pub(crate) fn pattern(text: &str) -> String {
    let is_number = |word: &str| {
        let digits = word.strip_prefix("0x").unwrap_or(word);
        word.contains(|c: char| c.is_ascii_digit()) && digits.chars().all(|c| c.is_ascii_hexdigit())
    };
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !is_number(word));
    let words = words.map(|word| word.replace(|c: char| c.is_ascii_digit(), ""));
    words.filter(|word| !word.is_empty()).collect::<Vec<String>>().join(" ")
}

/// Keeps only the start of each long hexadecimal id.
fn shorten_ids(text: &str) -> String {
    const ID_MIN: usize = 15;
    const KEPT: usize = 4;
    let mut short = String::new();
    for part in text.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let word = part.trim_end_matches(|c: char| !c.is_alphanumeric());
        let is_id = word.len() >= ID_MIN
            && word.bytes().all(|byte| byte.is_ascii_hexdigit())
            && word.bytes().any(|byte| byte.is_ascii_alphabetic());
        if is_id {
            short.extend([&word[..KEPT], "…", &part[word.len()..]]);
        } else {
            short.push_str(part);
        }
    }
    short
}

/// Turns `{"ts":1,"msg":"lost leader","term":2}` into `lost leader term=2`.
fn json_message(line: &str) -> Option<String> {
    let fields = line.strip_prefix('{')?;
    let (_, rest) = fields.split_once("\"msg\":").or_else(|| fields.split_once("\"message\":"))?;
    let rest = rest.strip_suffix('}').unwrap_or(rest);
    Some(rest.replace("\":", "=").replace(",\"", " ").replace('"', ""))
}

/// The number of words up to a time of day, if only numbers and a date precede it and a message follows.
fn time_stamp_length(words: &[&str]) -> usize {
    const WORDS_MAX: usize = 6;
    let has_time = |word: &str| {
        let is_time = |part: &[u8]| {
            let mut pairs = part.iter().zip(b"00:00:00");
            pairs.all(
                |(byte, form)| if *form == b':' { byte == form } else { byte.is_ascii_digit() },
            )
        };
        word.as_bytes().windows(8).any(is_time)
    };
    let is_date = |word: &&&str| {
        const NAMES: &str =
            "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun";
        let letters = word.chars().filter(|c| c.is_lowercase()).count();
        (word.contains(|c: char| c.is_ascii_digit()) && letters <= 4)
            || NAMES.split(' ').any(|name| name == **word)
    };
    let mut start = words.iter().take(WORDS_MAX).take_while(is_date);
    let length = start.position(|word| has_time(word)).map_or(0, |last| last + 1);
    if length < words.len() { length } else { 0 }
}
