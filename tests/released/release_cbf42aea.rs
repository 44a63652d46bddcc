//! The flags and files that release cbf42aea added, and the schedules that somebody wrote for each release.

use super::command_line::{run, run_table};
use super::{assert_schedules_lose_no_word, stored_texts};
use schism_live::processes::System;

#[test]
fn results_keep_their_json_keys() {
    run_table(include_str!("release_cbf42aea/json_keys.tsv"));
}

#[test]
fn stored_files_give_the_same_results() {
    run_table(include_str!("release_cbf42aea/stored_files.tsv"));
}

#[test]
fn schedules_lose_no_word() {
    assert_schedules_lose_no_word(&["cbf42aea/schedules", "cbf42aea/corpus/raft-rs"]);
}

#[test]
fn target_files_are_read() {
    let shipped = stored_texts("cbf42aea/targets");
    assert_eq!(shipped.len(), 39);
    let named =
        shipped.iter().filter_map(|(path, text)| Some((path.file_stem()?.to_str()?, &**text)));
    let known: Vec<(&str, &str)> = named.collect();
    for (path, _) in &shipped {
        System::read(path, &known).map_err(|error| (path, error)).expect("it is valid");
    }
}

/// That release wrote the cause of a crash loop into its clause, and had another name for a missed claim.
#[test]
fn the_clauses_of_97a570e_are_compared_in_their_new_spelling() {
    let cli = schism_cli::command();
    for (runs, earlier) in [("old", "new"), ("new", "old"), ("old", "old")] {
        let line = format!(
            "report FILES/97a570e/renamed/{runs} --compare FILES/97a570e/renamed/{earlier}.json --json -"
        );
        let (code, out, err) = run(&cli, &line);
        let result: serde_json::Value = serde_json::from_str(&out).expect("it is JSON");
        let field = |key: &str| [0, 1].map(|index| result["failures"][index][key].to_string());
        assert_eq!((code, result["gone"].to_string()), (1, "[]".to_owned()), "{err}");
        assert_eq!(field("new"), ["false", "false"]);
        assert_eq!(
            field("clause"),
            ["\"the healthy nodes take no writes\"", "\"a node keeps dying\""]
        );
        assert_eq!(field("cause"), ["null", "\"the lock file exists\""]);
        assert_eq!(
            result["failures"][0]["smallest"]["replay"],
            "SCHISM_REPLAY='nodes 1' cargo test a"
        );
    }
}

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs {
    use super::{System, run, run_table};
    use crate::released::{copy_stored, stored};
    use schism::check::CheckVerdict;

    #[test]
    fn failures_and_warnings_of_programs_keep_their_names() {
        run_table(include_str!("release_cbf42aea/programs.tsv"));
    }

    #[test]
    fn a_failure_stays_marked_as_known() -> Result<(), schism::Error> {
        let directory = tempfile::tempdir().expect("there is room");
        copy_stored("cbf42aea/known/fatal.toml", &directory.path().join("fatal.toml"));
        let system = System::read(stored("cbf42aea/programs/fatal.toml"), &[])?;
        let mut check = system.simulate()?.named("fatal.toml").cases(2).seed(1);
        check.settings().save = Some(directory.path().to_owned());
        let result = check.try_run(&mut |_| {})?;
        assert_ne!(result.verdict, CheckVerdict::Fail, "{}", result.report);
        assert!(result.report.contains("released"), "{}", result.report);
        Ok(())
    }

    #[track_caller]
    fn assert_loses_a_write(release: &str, bug: &str) {
        let file = format!("FILES/{release}/written/{bug}");
        let line = format!("replay {file}.schedule --target {file}.toml --time virtual");
        let (code, out, err) = run(&schism_cli::command(), &line);
        assert!(code == 1 && out.contains("lost acknowledged write"), "{file}: {out}{err}");
    }

    #[test]
    #[ignore = "needs nats-server 2.9.10"]
    fn a_schedule_without_a_version_still_fails() {
        assert_loses_a_write("97a570e", "nats-7549");
    }

    /// The schedules of d260cd2 equal those of 97a570e.
    #[test]
    #[ignore = "needs nats-server 2.9.10"]
    fn soak_the_written_schedules_of_each_release_still_fail() {
        for release in ["9efb278", "97a570e", "cbf42aea"] {
            for bug in ["nats-7545", "nats-7549"] {
                assert_loses_a_write(release, bug);
            }
        }
    }
}
