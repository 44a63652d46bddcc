//! Checks the pages that newcomers read first: the README and the page on reports show what their
//! commands print, and each command of the quick start has the exit code that the page promises.

use crate::bad_input::TempFolder;
use schism_commands::Streams;
use std::path::Path;

mod store;

const README: &str = include_str!("../../README.md");
const REPORT_PAGE: &str = include_str!("../../docs/guide/read-a-report.md");
const QUICKSTART: &str = include_str!("../../docs/README.md");
/// The beginning of each command on the page on reports.
const COMMAND_PREFIX: &str = "cargo run -- ";

/// Runs a command as it is typed in the root of the repository, with the failures that a checkout
/// brings along. New failures are saved in a copy of their folder.
fn schism(words: &str, input: &str) -> (u8, String) {
    let folder = TempFolder::new(&words.replace(|c: char| !c.is_alphanumeric(), "-"));
    copy("proptest-regressions".as_ref(), &folder.0);
    let mut words: Vec<String> = words
        .split_whitespace()
        .map(|word| if word == "mine.schedule" { "-".to_owned() } else { word.to_owned() })
        .collect();
    if words.first().is_some_and(|word| word == "check") {
        words.extend(["--save".to_owned(), folder.0.display().to_string()]);
    }
    words.insert(0, "schism".to_owned());
    let (mut out, mut err, mut input) = (Vec::new(), Vec::new(), input.as_bytes());
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let code = schism_cli::targets().run(&words, &mut streams);
    (code, String::from_utf8(out).expect("all that is printed is text"))
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a temporary folder can be written");
    for entry in std::fs::read_dir(from).expect("the folder is there") {
        let (from, to) = entry.map(|one| (one.path(), to.join(one.file_name()))).expect("it is");
        if from.is_dir() {
            copy(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("a temporary folder can be written");
        }
    }
}

/// The commands of a page, as they are typed.
fn typed(page: &str) -> Vec<&str> {
    page.lines().filter_map(|line| line.strip_prefix("$ ")).collect()
}

/// Runs the first command of a page. Each text block of the page must be a part of its output, and
/// the first one its beginning.
#[track_caller]
fn assert_shows_output(page: &str) {
    let words = typed(page).into_iter().find_map(|line| line.strip_prefix(COMMAND_PREFIX));
    let (code, out) = schism(words.expect("the page calls the command"), "");
    assert_eq!(code, 1, "{out}");
    let blocks = page.split("```text\n").skip(1);
    let blocks: Vec<&str> = blocks.filter_map(|rest| Some(rest.split_once("\n```")?.0)).collect();
    assert!(out.starts_with(blocks[0]), "the page shows\n{}\nand not\n{out}", blocks[0]);
    for block in blocks {
        assert!(out.contains(block), "the page shows\n{block}\nand the command prints\n{out}");
    }
}

/// The content of the first code block of the README that begins with this text.
fn readme_block(start: &str) -> &'static str {
    README.split("```").skip(1).step_by(2).find_map(|block| block.strip_prefix(start)).expect(start)
}

/// The test of the command's package runs the README's target file, and `.ci/install` both examples as a user would.
#[test]
fn the_rust_example_of_the_readme_fails_as_shown() {
    const IS_CHILD: &str = "RUNS_README_EXAMPLE";
    let thread = std::thread::current();
    if std::env::var_os(IS_CHILD).is_some() {
        let test = std::thread::Builder::new().name("keeps_writes".to_owned());
        let result = test.spawn(store::keeps_writes).expect("it starts").join();
        return result.expect("the example passes");
    }
    let (_, source) = include_str!("first_pages/store.rs").split_once("\n\n").expect("a header");
    assert_eq!(readme_block("rust\n"), source.replace("pub(super) fn", "#[test]\nfn"));
    let package = tempfile::tempdir().expect("there is room");
    std::fs::create_dir(package.path().join("proptest-regressions")).expect("there is room");
    let mut child = crate::this_binary();
    child.args(["--exact", thread.name().expect("tests have names")]).current_dir(&package);
    child.env_clear().envs([(IS_CHILD, "1"), ("CARGO_PKG_NAME", "demo")]);
    let output = child.output().expect("it runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(101), "{report}");
    for part in readme_block("console\n$ cargo test\n").split("...\n") {
        assert!(report.contains(part), "{part}is not in\n{report}");
    }
    let file = report.split_whitespace().find(|word| word.ends_with(".schedule")).expect(&report);
    let saved = std::fs::read_to_string(package.path().join(file)).expect(file);
    for line in readme_block("text\n").lines() {
        assert!(saved.contains(line), "`{line}` is not in\n{saved}");
    }
}

#[test]
fn the_page_on_reports_shows_what_its_command_prints() {
    assert_shows_output(REPORT_PAGE);
}

#[test]
fn quickstart_commands_have_the_expected_exit_codes() {
    let (_, mine) = QUICKSTART.split_once("```text\n").expect("the page has a schedule to change");
    let (mine, _) = mine.split_once("```").expect("the schedule ends");
    let commands: Vec<&str> =
        typed(QUICKSTART).into_iter().filter_map(|line| line.strip_prefix("schism ")).collect();
    let ends = |words: &str| schism(words, mine).0;
    let expected = [
        ("list", 0),
        ("check raft-rs --cases 20000", 0),
        ("check mutant:ack-on-propose --seed 1", 1),
        ("replay mine.schedule --target mutant:ack-on-propose --log", 1),
        ("replay mine.schedule --target raft-rs", 0),
        ("list scenarios", 0),
        ("check scenario:raft-rs/leader-isolation", 0),
    ];
    assert_eq!(commands, expected.map(|(words, _)| words));
    let soak = schism_test_scale::by_scale(false, false, true);
    for (words, code) in expected {
        let words = if soak { words.to_owned() } else { words.replace("20000", "200") };
        assert_eq!(ends(&words), code, "{words}");
    }
}
