//! Tests of the diagrams.

use super::*;

fn row(text: &str) -> Row {
    Row { text: text.to_owned(), mark: Some((0, Mark::Event)), tone: TextStyle::Plain }
}

#[test]
fn texts_are_escaped() {
    let svg = render_svg(&["<n1>".to_owned()], &[row("</text><script>&'\"\u{1}")], &[]);
    assert!(svg.contains("&lt;/text&gt;&lt;script&gt;&amp;&#39;&quot; </text>"), "{svg}");
    assert!(svg.contains("&lt;n1&gt;"), "{svg}");
    assert!(!svg.contains("<script"), "{svg}");
}

#[test]
fn a_long_text_is_shortened_and_shown_in_full_as_a_tooltip() {
    let long = "x".repeat(TEXT_CHARS_MAX + 1);
    let svg = render_svg(&[], &[row(&long)], &[]);
    let cut = format!("<title>{long}</title>{}…</text>", "x".repeat(TEXT_CHARS_MAX - 1));
    assert!(svg.contains(&cut), "{svg}");
}
