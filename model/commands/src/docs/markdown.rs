//! Finds the headings and inline links in a page of the manual. All other Markdown is printed as it is written.

use std::ops::Range;

/// A heading and the text up to the next heading of any level.
pub(super) struct Section<'a> {
    /// Number of `#` before the title.
    pub level: usize,
    pub title: &'a str,
    /// The fragment by which links name it, as on GitHub.
    pub anchor: String,
    /// It begins with the line of the heading.
    pub text: &'a str,
}

pub(super) struct Link<'a> {
    pub label: &'a str,
    pub target: &'a str,
    span: Range<usize>,
}

/// The lines outside of code blocks, each with its offset.
fn prose_lines(text: &str) -> Vec<(usize, &str)> {
    let (mut lines, mut offset, mut is_code) = (Vec::new(), 0, false);
    for line in text.split_inclusive('\n') {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push((offset, line));
        }
        offset += line.len();
    }
    lines
}

pub(super) fn sections(page: &str) -> Vec<Section<'_>> {
    let mut headings = prose_lines(page);
    headings.retain(|(_, line)| line.starts_with('#'));
    let ends = headings.iter().skip(1).map(|(start, _)| *start).chain([page.len()]);
    let mut sections: Vec<Section<'_>> = Vec::new();
    for (&(start, line), end) in headings.iter().zip(ends) {
        let level = line.bytes().take_while(|byte| *byte == b'#').count();
        let title = line[level..].trim();
        let mut anchor = title.to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
        let repeats = sections.iter().filter(|it| it.title.eq_ignore_ascii_case(title)).count();
        if repeats > 0 {
            anchor.push_str(&format!("-{repeats}"));
        }
        sections.push(Section { level, title, anchor, text: &page[start..end] });
    }
    sections
}

/// The links of the form `[label](target)` outside of code.
pub(super) fn links(text: &str) -> Vec<Link<'_>> {
    let mut links = Vec::new();
    for (offset, line) in prose_lines(text) {
        let (mut opened, mut is_code, mut end) = (None, false, 0);
        for (at, character) in line.char_indices() {
            match character {
                '`' => is_code = !is_code,
                _ if is_code || at < end => {}
                '[' => opened = Some(at),
                ']' => {
                    let target = line[at..].strip_prefix("](").and_then(|it| it.split_once(')'));
                    if let Some((start, (target, rest))) = opened.take().zip(target) {
                        end = line.len() - rest.len();
                        let span = offset + start..offset + end;
                        links.push(Link { label: &line[start + 1..at], target, span });
                    }
                }
                _ => {}
            }
        }
    }
    links
}

pub(super) fn replace_links(text: &str, replace: impl Fn(&Link<'_>) -> String) -> String {
    let mut replaced = text.to_owned();
    for link in links(text).iter().rev() {
        replaced.replace_range(link.span.clone(), &replace(link));
    }
    replaced
}
