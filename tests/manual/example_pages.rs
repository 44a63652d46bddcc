//! Compares pages with the examples that they explain: each piece of code on a page is in the file.

#[test]
fn each_piece_of_the_page_on_tokio_is_in_its_example() {
    let page = include_str!("../../docs/howto/check-an-async-service.md");
    let example = include_str!("../../docs/howto/counters/tests/faults.rs");
    let pieces = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next());
    let pieces: Vec<&str> = pieces.collect();
    assert!(pieces.len() >= 3, "{pieces:?}");
    for piece in pieces {
        assert!(example.contains(piece), "this is not in the example:\n{piece}");
    }
}

#[test]
fn each_piece_of_the_page_on_facts_is_in_its_example() {
    let page = include_str!("../../docs/reference/facts.md");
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

#[test]
fn each_piece_of_the_page_on_crash_tests_is_in_its_example() {
    let page = include_str!("../../docs/howto/crash-test-a-storage-crate.md");
    let example = include_str!("../../impl-adapter/tokio/services/storage/tests/candystore.rs");
    let example: String =
        example.split_inclusive('\n').filter(|it| !it.starts_with("#[ignore")).collect();
    let pieces = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next());
    let pieces: Vec<&str> = pieces.collect();
    assert!(pieces.len() >= 2, "{pieces:?}");
    for piece in pieces {
        assert!(example.contains(piece), "this is not in the example:\n{piece}");
    }
}
