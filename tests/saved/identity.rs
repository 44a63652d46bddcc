//! The saved failures of a test belong to its package and its binary. These tests run another test as a part of
//! several packages.

use super::regressions::write;
use crate::bad_input::TempFolder;
use crate::nodes::{no_quirk, store};

const TEST: &str = "saved::identity::a_store";
const DIRECTORY: &str = "saved.identity.a_store";

#[test]
fn a_store() {
    let has_bug = std::env::var_os("CARGO_PKG_NAME").is_some_and(|name| name == "broken");
    let boot = store(if has_bug { |event, _| super::panic_on_key_2(event) } else { no_quirk });
    schism::check(boot).nodes(1).linearizable().cases(20).seed(1).run();
}

fn workspace(name: &str) -> TempFolder {
    let home = TempFolder::new(name);
    write(&home, "proptest-regressions/README.md", "");
    for package in ["broken", "healthy"] {
        write(
            &home,
            &format!("a/b/{package}/Cargo.toml"),
            &format!("[package]\nname = '{package}'"),
        );
        let source = "mod saved { mod identity { #[test] fn a_store() {} } }";
        write(&home, &format!("a/b/{package}/tests/tests.rs"), source);
    }
    home
}

/// Returns the output of the test, which passes only in the healthy package.
fn run_in(home: &TempFolder, package: &str) -> String {
    let mut test = crate::this_binary();
    test.args([TEST, "--exact"]).env("CARGO_TARGET_DIR", home.0.join("target"));
    test.env("CARGO_PKG_NAME", package).env("CARGO_MANIFEST_DIR", home.0.join("a/b").join(package));
    let ran =
        test.env_remove("PROPTEST_CASES").env_remove("SCHISM_STORE").output().expect("it runs");
    let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
    assert_eq!(ran.status.success(), package == "healthy", "{output}");
    output
}

#[test]
fn tests_of_one_name_share_neither_files_nor_runs() {
    let home = workspace("namesakes");
    let own = format!("proptest-regressions/broken/tests/{DIRECTORY}");
    run_in(&home, "broken");
    write(&home, &format!("{own}/other.schedule"), "only its owner reads this");
    assert!(!run_in(&home, "healthy").contains("warning"));
    write(&home, "a/b/broken/proptest-regressions/lib.txt", "");
    let again = run_in(&home, "broken");
    assert!(
        again.contains("a saved failure still fails") && again.contains("other.schedule"),
        "{again}"
    );
    let runs = home.0.join("target/schism/runs").display().to_string();
    let (_, report, _) = crate::cli::schism(&["report", &runs]);
    assert!(report.contains(&format!("healthy::tests::{TEST}: passed")), "{report}");
}

#[test]
fn a_passing_test_warns_of_files_that_guard_nothing() {
    let home = workspace("warnings");
    let foreign = format!("proptest-regressions/{DIRECTORY}/1.schedule");
    write(&home, &foreign, "nodes 1\n@0ms c0 -> n1 dequeue");
    write(&home, &foreign.replace("1.", "2."), "# fails  coherent: stale\nnodes 1");
    write(&home, "proptest-regressions/healthy/tests/old_name/3.schedule", "nodes 1");
    let output = run_in(&home, "healthy");
    for expected in
        ["same name in broken::tests", "guards nothing", "no test healthy::tests::old_name"]
    {
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn a_check_skips_the_files_of_another_specification_in_its_test() {
    let home = workspace("two-checks");
    run_in(&home, "broken");
    let own = home.0.join(format!("proptest-regressions/broken/tests/{DIRECTORY}"));
    let file = std::fs::read_dir(own).expect("it was made").flatten().next().expect("it is saved");
    let text = std::fs::read_to_string(file.path()).expect("it is there");
    let spec = std::any::type_name::<schism::spec::kv::PutGet>();
    assert!(text.contains(&format!("\n# spec-type {spec}\n")), "{text}");
    let of_queue = text.replace(spec, "tests::Queue") + "\n@+0ms c0 -> n1 push 1";
    write(&home, &format!("proptest-regressions/healthy/tests/{DIRECTORY}/1.schedule"), &of_queue);
    let output = run_in(&home, "healthy");
    assert!(output.contains("has the operations of `tests::Queue`"), "{output}");
}

#[test]
fn a_program_with_the_name_of_a_schedules_directory_is_not_its_target() {
    let home = TempFolder::new("program-namesake");
    let text = "# target slow.toml\nnodes 1 quiet";
    write(&home, "store", "a program");
    write(&home, "saved/store/one.schedule", text);
    let saved = schism_search::saved_failure::SavedFailure::parse(text);
    let file = home.0.join("saved/store/one.schedule");
    assert_eq!(schism_search::saved_failure::relocated_target(&file, &saved), None);
}
