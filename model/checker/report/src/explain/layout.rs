//! Wraps, cuts and labels text for a terminal of 80 columns.
//!
//! Widths are counted in terminal columns, not in bytes or characters.

#[cfg(test)]
mod tests;

/// Maximum width of a line in a report. Only commands may be longer, because they must stay in one
/// piece.
pub(crate) const WIDTH: usize = 80;

/// The column at which text behind a label begins.
const MARGIN: usize = 12;

/// Number of terminal columns that a text takes.
pub(crate) fn width(text: &str) -> usize {
    text.chars().map(char_width).sum()
}

/// Box characters and arrows take one column, East Asian wide characters and emoji two, combining
/// marks none. Only ranges that occur in logs and values are covered, not all of Unicode.
const fn char_width(c: char) -> usize {
    match c as u32 {
        0x0300..=0x036f | 0x200b..=0x200f | 0xfe00..=0xfe0f => 0,
        0x1100..=0x115f
        | 0x2e80..=0xa4cf
        | 0xac00..=0xd7a3
        | 0xf900..=0xfaff
        | 0xfe30..=0xfe6f
        | 0xff00..=0xff60
        | 0xffe0..=0xffe6
        | 0x1f300..=0x1faff => 2,
        _ => 1,
    }
}

/// The part of a printed line that a record keeps.
#[must_use]
pub fn line_start(line: &str) -> &str {
    const LENGTH_MAX: usize = 2_000;
    line.char_indices().nth(LENGTH_MAX).map_or(line, |(end, _)| &line[..end])
}

/// Foreign text with spaces for the characters that control a terminal or reverse the text after them. Line
/// feeds and tabs stay.
#[must_use]
pub fn printable(text: &str) -> String {
    let is_harmful = |c: char| {
        (c.is_control() && c != '\n' && c != '\t')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    text.replace(is_harmful, " ")
}

/// The text on one line of at most `limit` columns. The end of a longer text is replaced by `…`.
pub(crate) fn truncate(text: &str, limit: usize) -> String {
    let line: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if width(&line) <= limit {
        return line;
    }
    let mut truncated = String::new();
    let mut used = 1;
    for c in line.chars() {
        used += char_width(c);
        if used > limit {
            break;
        }
        truncated.push(c);
    }
    truncated.truncate(truncated.trim_end().len());
    truncated.push('…');
    truncated
}

/// Breaks the text between words into lines of at most `limit` columns. A word that is longer is
/// cut.
pub fn wrap(text: &str, limit: usize) -> Vec<String> {
    wrap_whole(text, limit).iter().map(|line| truncate(line, limit)).collect()
}

/// Like [`wrap`], but a word that is too long, such as a path, stays whole on a line of its own.
pub(crate) fn wrap_whole(text: &str, limit: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words(&text.replace(char::is_control, " ")) {
        match lines.last_mut() {
            Some(line) if width(line) + 1 + width(&word) <= limit => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines
}

/// Like [`fold_at`], for a line behind a label.
pub(crate) fn fold(line: &str) -> Vec<String> {
    fold_at(line, text_width())
}

/// A line that is continued on indented lines if it is longer than `limit`. Nothing of it is left out.
pub(crate) fn fold_at(line: &str, limit: usize) -> Vec<String> {
    let line = line.replace(char::is_control, " ");
    if width(&line) <= limit {
        return vec![line];
    }
    let indent = (line.len() - line.trim_start().len()).min(limit / 2);
    let parts = wrap_whole(&line, limit - indent - 4).into_iter().enumerate();
    parts
        .map(|(nth, part)| " ".repeat(if nth == 0 { indent } else { indent + 4 }) + &part)
        .collect()
}

/// Splits a text into words. A number and its unit stay together: `1.65 s`.
fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let unit = matches!(word.trim_end_matches(|c: char| c.is_ascii_punctuation()), "s" | "ms");
        match words.last_mut() {
            Some(last) if unit && last.ends_with(|c: char| c.is_ascii_digit()) => {
                last.push(' ');
                last.push_str(word);
            }
            _ => words.push(word.to_owned()),
        }
    }
    words
}

/// Keeps at most `limit` lines. If some are dropped, the last line ends in `…`.
pub(crate) fn limit_lines(mut lines: Vec<String>, limit: usize, columns: usize) -> Vec<String> {
    if lines.len() > limit {
        lines.truncate(limit);
        if let Some(last) = lines.last_mut() {
            *last = truncate(&format!("{last} …"), columns);
        }
    }
    lines
}

/// Formats a paragraph behind a label, in at most `limit` lines.
pub fn labelled(label: &str, text: &str, limit: usize) -> Vec<String> {
    let room = WIDTH - MARGIN;
    label_lines(label, limit_lines(wrap_whole(text, room), limit, room))
}

/// Formats lines behind a label, which is printed on the first line only.
pub(crate) fn label_lines(label: &str, lines: impl IntoIterator<Item = String>) -> Vec<String> {
    let lines = lines.into_iter().enumerate();
    lines
        .map(|(place, line)| format!("  {:<10}{line}", if place == 0 { label } else { "" }))
        .collect()
}

/// Maximum width of a line behind a label.
pub(crate) const fn text_width() -> usize {
    WIDTH - MARGIN
}

/// Joins the lines, without white space at their ends.
pub fn join_lines(lines: &[String]) -> String {
    let mut text = String::new();
    for line in lines {
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}
