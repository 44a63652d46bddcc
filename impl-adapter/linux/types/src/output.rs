//! Reads plain text from the output of a program.

/// Removes the escape sequences of terminals.
#[must_use]
pub fn without_colours(line: &str) -> String {
    let mut parts = line.split('\x1b');
    let first = parts.next();
    let rest = parts.filter_map(|part| part.split_once(char::is_alphabetic)).map(|(_, text)| text);
    first.into_iter().chain(rest).collect()
}
