//! Follows the tutorials in an empty directory: writes their files, applies their fixes, and runs their commands.

use crate::init::expect;
use crate::support::Folder;

const ENVIRONMENT: &str = "unset CI; export XDG_CACHE_HOME=$PWD/target PATH=$PWD/target/bin:$PATH \
    GIT_AUTHOR_NAME=test GIT_COMMITTER_NAME=test EMAIL=test@localhost";

/// `setup` stands in for the blocks of the language `sh`, which need the internet.
fn follow(topic: &str, setup: &str, failure_code: i32) {
    let folder = Folder::new(topic);
    expect(&folder, "mkdir -p target/bin; ln -s /usr/bin/python3 target/bin", 0, "");
    expect(&folder, setup, 0, "");
    let page = expect(&folder, &format!("schism docs {topic}"), 0, "# Tutorial");
    for pair in page.split("```").collect::<Vec<&str>>().as_chunks::<2>().0 {
        // The last code span before a block names its file.
        let file = pair[0].rsplit('`').nth(1).unwrap_or_default();
        match pair[1].split_once('\n').expect("a block names its language") {
            ("sh", _) => {}
            ("console", session) => run_session(&folder, session, failure_code),
            ("diff", diff) => apply_diff(&folder, file, diff),
            (_, text) => drop(folder.file(file, text)),
        }
    }
    expect(&folder, "git ls-tree -r HEAD proptest-regressions", 0, ".schedule");
}

fn run_session(folder: &Folder, session: &str, failure_code: i32) {
    for part in session.split("$ ").skip(1) {
        let (command, shown) = part.split_once('\n').expect("a command ends its line");
        let code = if shown.contains("FAILED") { failure_code } else { 0 };
        let output = expect(folder, &format!("{ENVIRONMENT}\n{command}"), code, "");
        for line in shown.lines().filter(|line| *line != "...") {
            assert!(output.contains(line), "`{command}` does not print `{line}`:\n{output}");
        }
    }
}

fn apply_diff(folder: &Folder, file: &str, diff: &str) {
    let [old, new]: [String; 2] = ['-', '+'].map(|sign| {
        diff.split_inclusive('\n').filter_map(|line| line.strip_prefix(sign)).collect()
    });
    let text = std::fs::read_to_string(folder.0.join(file)).expect(file);
    assert_eq!(text.matches(&old).count(), 1, "{file} must contain:\n{old}");
    folder.file(file, &text.replace(&old, &new));
}

#[test]
#[ignore = "needs git and python3"]
fn soak_the_server_tutorial_ends_with_a_regression_test() {
    follow("test-a-server", "", 1);
}

#[test]
#[ignore = "needs git, docker-compose, python3 and redis-server"]
fn soak_the_compose_tutorial_ends_with_a_regression_test() {
    follow("test-a-compose-application", include_str!("tutorial_images.sh"), 1);
}

#[test]
#[ignore = "needs git, cargo, a registry and some minutes"]
fn soak_the_rust_tutorial_ends_with_a_regression_test() {
    let library =
        schism_core::quote::shell(concat!(env!("CARGO_MANIFEST_DIR"), "/../../model/schism"));
    let setup = format!("cargo init --lib --name lww; cargo add --dev --path {library}");
    follow("test-a-rust-library", &setup, 101);
}
