//! Compares the page on checking your own system with its files. `schism-examples` runs its test.

use std::process::Command;

const PAGE: &str = include_str!("../../docs/howto/check-your-own-system.md");
const FILE: &str = include_str!("../../docs/howto/mystore/tests/faults.rs");

#[test]
fn the_page_shows_the_test_that_runs() {
    let shown = PAGE.split("```rust\n").nth(1).and_then(|rest| rest.split("```").next());
    assert_eq!(shown, Some(FILE));
}

#[test]
fn the_test_is_as_short_as_the_page_says() {
    let code = FILE.lines().filter(|line| !line.is_empty()).count();
    assert_eq!(code, 50);
}

/// Each patch in `docs/howto/breaks` breaks the store in one way. It must still apply.
#[test]
fn each_of_the_twelve_patches_applies() {
    let root = env!("CARGO_MANIFEST_DIR");
    let folder = format!("{root}/docs/howto/breaks");
    let files = std::fs::read_dir(folder).expect("it is there").map(|file| file.expect("it is"));
    let mut files: Vec<_> = files.map(|file| file.path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "patch"));
    files.sort();
    assert_eq!(files.len(), 12);
    for path in files {
        // Run git in the root of the repository: in a subdirectory it skips the files and succeeds.
        let mut git = Command::new("git");
        let applies = git.current_dir(root).args(["apply", "--check", "--verbose"]).arg(&path);
        let applies = applies.output().expect("git can be run");
        assert!(applies.status.success(), "{}", String::from_utf8_lossy(&applies.stderr));
    }
}
