//! Replays the failures that the release saved in virtual time, and continues its corpus.

use crate::released::command_line::{assert_matches, run};
use crate::released::{stored, stored_texts};
use schism::check::ReplayResult;
use schism_live::processes::System;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// A copy of the target files, beside the compiled store.
fn compiled_programs() -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut command = Command::new("sh");
    command.args(["-ec", r#"cp "$0"/*.toml "$0"/store.c .; cc -pthread store.c -o store"#]);
    let status = command.arg(stored("d260cd2/programs")).current_dir(&folder).status();
    assert!(status.expect("sh runs").success());
    folder
}

fn assert_fails_again(folder: &Path, target: &str) -> Result<(), schism::Error> {
    let check = System::read(folder.join(target), &[])?.simulate()?;
    for (path, _) in stored_texts(&format!("d260cd2/saved/{target}")) {
        let (result, _) = check.subject.replay(&schism_search::saved_failure::read(&path)?);
        assert!(matches!(result, ReplayResult::SameFailure(_)), "{target}: {result:?}");
    }
    Ok(())
}

/// The failure of the tests needs the random numbers that its seeds gave.
#[test]
fn failures_of_roles_and_tests_are_replayed() -> Result<(), schism::Error> {
    let folder = stored("d260cd2/programs");
    ["roles.toml", "tests.toml"].iter().try_for_each(|target| assert_fails_again(&folder, target))
}

/// `torn.toml` needs an append that tears inside a sector, and `large.toml` and `race.toml` the timing.
#[test]
#[ignore = "needs cc"]
fn failures_of_a_store_are_replayed() -> Result<(), schism::Error> {
    let folder = compiled_programs();
    let targets = ["large.toml", "race.toml", "settings.toml", "torn.toml", "unsynced.toml"];
    targets.iter().try_for_each(|target| assert_fails_again(folder.path(), target))
}

#[test]
#[ignore = "needs cc"]
fn a_search_continues_the_corpus_and_reports_its_code() {
    let folder = compiled_programs();
    let line = format!(
        "check {} --cases 4 --seed 1 --jobs 1 --corpus FILES/d260cd2/corpus --no-save --json -",
        folder.path().join("store.toml").display()
    );
    let (code, out, err) = run(&schism_cli::command(), &line);
    assert_eq!(code, 0, "{out}{err}");
    let result: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
    let pattern = serde_json::json!({
        "program": "store", "functions": "<number>", "reached": "<number>", "last_growth": "<number>",
        "areas": [{ "name": "<string>", "functions": "<number>", "reached": "<number>" }],
    });
    assert!(result["code"].is_object(), "{out}");
    assert_matches(&result["code"], &pattern, "code");
}
