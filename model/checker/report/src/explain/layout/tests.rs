//! Tests of wrapping and columns.

use super::*;

#[test]
fn width_is_what_a_terminal_shows() {
    assert_eq!(width("┄┄▶ ✗"), 5);
    assert_eq!(width("漢字"), 4);
    assert_eq!(width("e\u{301}"), 1);
}

#[test]
fn lines_break_between_words_and_keep_to_their_width() {
    assert_eq!(wrap("one two three\nfour", 9), ["one two", "three", "four"]);
    assert_eq!(wrap("a incomprehensibility", 9), ["a", "incompre…"]);
    assert_eq!(wrap("for 1.65 s.", 9), ["for", "1.65 s."]);
    assert_eq!(truncate("two\nlines", 9), "two lines");
    assert_eq!(truncate("漢字漢字", 6), "漢字…");
}

#[test]
fn only_the_first_line_has_the_label() {
    let text = "word ".repeat(40);
    let lines = labelled("rule", &text, 2);
    assert_eq!(lines.len(), 2);
    assert!(lines[0].starts_with("  rule      word"));
    assert!(lines[1].starts_with("            word") && lines[1].ends_with('…'));
    assert!(lines.iter().all(|line| width(line) <= WIDTH));
}
