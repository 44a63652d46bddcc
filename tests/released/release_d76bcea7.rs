//! The files that release d76bcea7 (0.1.7) added. It has no new flags, and its built-in target files are those of cbf42aea.

use super::assert_schedules_lose_no_word;
use super::command_line::run_table;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_d76bcea7/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_d76bcea7/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    assert_schedules_lose_no_word(&[
        "d76bcea7/written",
        "d76bcea7/corpus/raft-rs",
        "d76bcea7/corpus/warned.toml",
    ]);
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs {
    use super::run_table;
    use crate::released::{copy_stored, stored};
    use schism::check::CheckVerdict;
    use schism_live::processes::System;

    #[test]
    fn failures_of_programs_keep_their_names() {
        run_table(include_str!("release_d76bcea7/programs.tsv"));
    }

    #[test]
    fn a_mark_covers_its_own_variant_of_a_test_and_no_other() -> Result<(), schism::Error> {
        let directory = tempfile::tempdir().expect("there is room");
        copy_stored("d76bcea7/known/suite.toml", &directory.path().join("suite.toml"));
        let system = System::read(stored("d76bcea7/programs/suite.toml"), &[])?;
        let mut check = system.simulate()?.named("suite.toml").cases(2).seed(1);
        check.settings().save = Some(directory.path().to_owned());
        let result = check.try_run(&mut |_| {})?;
        assert_eq!(result.verdict, CheckVerdict::Fail, "{}", result.report);
        assert!(result.report.contains("failed in bank > pays[yen]"), "{}", result.report);
        Ok(())
    }
}
