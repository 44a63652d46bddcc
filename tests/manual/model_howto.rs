//! Compares the how-to page on models with its files. `schism-examples` runs the model.

const PAGE: &str = include_str!("../../docs/howto/check-your-own-model.md");
const FILE: &str = include_str!("../../docs/howto/mirror/model.rs");

/// The page's code blocks that begin with this text.
fn blocks(kind: &str) -> Vec<&'static str> {
    let parts = PAGE.split(kind).skip(1);
    parts.map(|part| part.split("```").next().expect("a part has an end")).collect()
}

#[test]
fn the_page_shows_parts_of_the_files_that_run() {
    let shown = blocks("```rust\n");
    assert_eq!(shown.len(), 4);
    for part in shown {
        assert_eq!(FILE.matches(part).count(), 1, "not in the file:\n{part}");
    }
}
