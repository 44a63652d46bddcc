//! Replays the failures that the release saved in virtual time, with facts, actions, restarts and a judge.

use crate::released::command_line::run;
use crate::released::{copy_stored, stored, stored_texts};
use schism::check::{CheckVerdict, ReplayResult};
use schism_live::processes::System;
use std::path::Path;
use std::process::Command;

fn replay_saved(directory: &Path, targets: &[&str]) -> Result<(), schism::Error> {
    for target in targets {
        let check = System::read(directory.join(target), &[])?.simulate()?;
        let (path, _) = &stored_texts(&format!("97a570e/saved/{target}"))[0];
        let (result, _) = check.subject.replay(&schism_search::saved_failure::read(path)?);
        assert!(matches!(result, ReplayResult::SameFailure(_)), "{target}: {result:?}");
    }
    Ok(())
}

#[test]
fn failures_of_scripts_are_replayed() -> Result<(), schism::Error> {
    let targets = ["actions.toml", "facts.toml", "judge.toml", "restart.toml"];
    replay_saved(&stored("97a570e/programs"), &targets)
}

#[test]
fn a_failure_stays_marked_as_known() -> Result<(), schism::Error> {
    let directory = tempfile::tempdir().expect("there is room");
    copy_stored("97a570e/known/facts.toml", &directory.path().join("facts.toml"));
    let system = System::read(stored("97a570e/programs/facts.toml"), &[])?;
    let mut check = system.simulate()?.named("facts.toml").cases(2).seed(1);
    check.settings().save = Some(directory.path().to_owned());
    let result = check.try_run(&mut |_| {})?;
    assert_ne!(result.verdict, CheckVerdict::Fail, "{}", result.report);
    assert!(result.report.contains("released"), "{}", result.report);
    Ok(())
}

#[test]
#[ignore = "needs cc"]
fn failures_and_the_corpus_of_a_store_are_used() -> Result<(), schism::Error> {
    let directory = tempfile::tempdir().expect("there is room");
    copy_stored("97a570e/programs", directory.path());
    let mut compiler = Command::new("cc");
    compiler.args(["-pthread", "store.c", "-o", "store"]).current_dir(&directory);
    assert!(compiler.status().expect("cc runs").success());
    let options = "--cases 4 --seed 1 --jobs 1 --corpus FILES/97a570e/corpus --no-save";
    let line = format!("check {}/store.toml {options}", directory.path().display());
    let (code, out, err) = run(&schism_cli::command(), &line);
    assert_eq!(code, 0, "{out}{err}");
    replay_saved(directory.path(), &["race.toml", "unsynced.toml"])
}
