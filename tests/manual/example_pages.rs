//! Compares pages with the examples that they explain: each piece of code on a page is in the file.

const PAGES: [(&str, &str, &str); 3] = [
    (
        "find-races.md",
        include_str!("../../docs/howto/find-races.md"),
        include_str!("../../docs/howto/examples/tests/races.rs"),
    ),
    (
        "test-a-dependency.md",
        include_str!("../../docs/howto/test-a-dependency.md"),
        include_str!("../../docs/howto/examples/tests/payments.rs"),
    ),
    (
        "check-an-async-service.md",
        include_str!("../../docs/howto/check-an-async-service.md"),
        include_str!("../../docs/howto/counters/tests/faults.rs"),
    ),
];

#[test]
fn each_piece_of_code_on_a_page_is_in_its_example() {
    for (name, page, example) in PAGES {
        let pieces = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next());
        let pieces: Vec<&str> = pieces.collect();
        assert!(pieces.len() >= 3, "{name}: {pieces:?}");
        for piece in pieces {
            assert!(example.contains(piece), "{name}: this is not in its example:\n{piece}");
        }
    }
}

#[test]
fn each_piece_of_the_page_on_facts_is_in_its_example() {
    let page = include_str!("../../docs/howto/report-facts.md");
    let files = ["store.go", "pattern.toml", "patterns.toml", "facts.toml"]
        .map(|name| crate::tidy::text(&format!("docs/howto/gostore/{name}")));
    for fence in ["```go\n", "```toml\n"] {
        let pieces = page.split(fence).skip(1).filter_map(|rest| rest.split("```").next());
        let pieces: Vec<&str> = pieces.collect();
        assert!(pieces.len() >= 2, "{pieces:?}");
        for piece in pieces {
            assert!(files.iter().any(|file| file.contains(piece)), "this is in no file:\n{piece}");
        }
    }
}
