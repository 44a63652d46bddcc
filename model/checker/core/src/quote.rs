//! Quotes text for each kind of output: a shell, HTML and Markdown.
//!
//! Names and sentences come from users and from files. They must stay text when somebody pastes a
//! suggested command or opens a page, so all output goes through these functions.

/// Quotes one argument for a POSIX shell, if necessary.
pub fn shell(word: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "-_./:=@%+,".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

/// Quotes each argument for a POSIX shell, and joins them with spaces.
pub fn shell_words(words: &[String]) -> String {
    words.iter().map(|word| shell(word)).collect::<Vec<String>>().join(" ")
}

/// The first `length` characters of a text, and an ellipsis if it has more.
pub fn shorten(text: &str, length: usize) -> String {
    match text.char_indices().nth(length) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Escapes text or the value of an attribute for HTML and SVG. Control characters and others that
/// XML does not allow become spaces.
pub fn html(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '\'' => safe.push_str("&#39;"),
            '"' => safe.push_str("&quot;"),
            c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => safe.push(' '),
            c => safe.push(c),
        }
    }
    safe
}

/// Escapes text within a line of Markdown, or in a cell of a table. Control characters become
/// spaces.
pub fn markdown(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            // An underscore after a letter or digit can't start emphasis.
            '_' if safe.ends_with(char::is_alphanumeric) => safe.push(c),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '$' => safe.extend(['\\', c]),
            c if c.is_control() => safe.push(' '),
            c => safe.push(c),
        }
    }
    safe
}

/// Formats a name as code in Markdown. A name that could end the code or its table cell, or that
/// looks like HTML, is escaped between `<code>` tags instead of backticks.
pub fn markdown_code(name: &str) -> String {
    if name.is_empty() || name.contains(|c: char| c.is_control() || "`|<".contains(c)) {
        return format!("<code>{}</code>", markdown(name));
    }
    format!("`{name}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_shell_reads_quoted_words_unchanged() {
        let words =
            ["", "a b", "$(echo x)", "`echo x`", "it's", "\\'", "*", "~", "a;b", "#", "a\nb"];
        let script = format!("printf '[%s]' {}", shell_words(&words.map(str::to_owned)));
        let output = std::process::Command::new("sh").args(["-c", &script]).output();
        let printed = output.expect("sh should start").stdout;
        assert_eq!(String::from_utf8_lossy(&printed), format!("[{}]", words.join("][")));
    }

    #[test]
    fn html_has_no_markup_and_no_forbidden_characters() {
        assert_eq!(html("<a b='\"'>&\0\u{ffff}"), "&lt;a b=&#39;&quot;&#39;&gt;&amp;  ");
    }

    #[test]
    fn markdown_has_no_markup_and_stays_in_its_cell() {
        assert_eq!(markdown("<b>|\n[a](b) _c_d *\\"), r"&lt;b&gt;\| \[a\](b) \_c_d \*\\");
        assert_eq!(markdown_code("power-loss"), "`power-loss`");
        assert_eq!(markdown_code("`<b>|"), r"<code>\`&lt;b&gt;\|</code>");
    }
}
