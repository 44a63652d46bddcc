//! The flags and files that release 37143d7d (0.1.6) added. Its built-in target files are those of cbf42aea.

use super::assert_schedules_lose_no_word;
use super::command_line::run_table;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_37143d7d/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_37143d7d/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    assert_schedules_lose_no_word(&["37143d7d/written", "37143d7d/corpus/raft-rs"]);
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs {
    use super::run_table;
    use crate::released::{copy_stored, stored};
    use schism::check::CheckVerdict;
    use schism_live::processes::System;

    #[test]
    fn failures_of_programs_keep_their_names() {
        run_table(include_str!("release_37143d7d/programs.tsv"));
    }

    #[test]
    fn a_mark_covers_its_own_test_and_no_other() -> Result<(), schism::Error> {
        let directory = tempfile::tempdir().expect("there is room");
        copy_stored("37143d7d/known/suite.toml", &directory.path().join("suite.toml"));
        let system = System::read(stored("37143d7d/programs/suite.toml"), &[])?;
        let mut check = system.simulate()?.named("suite.toml").cases(2).seed(1);
        check.settings().save = Some(directory.path().to_owned());
        let result = check.try_run(&mut |_| {})?;
        assert_eq!(result.verdict, CheckVerdict::Fail, "{}", result.report);
        assert!(result.report.contains("failed in bank > refunds"), "{}", result.report);
        Ok(())
    }
}
