//! Tests of the options that compare runs with the Raft model: `--coverage` and `--paths`.

use super::{run, run_of, telling};
use serde_json::Value;

#[test]
#[ignore = "needs some seconds"]
fn soak_a_hunt_reports_model_coverage_on_request() {
    let ran = run_of(&telling(), &["check", "teller", "--coverage", "--no-save"], "");
    assert_eq!((ran.code, ran.err.as_str()), (0, ""));
    let (_, table) = ran.out.split_once("\n  coverage  step").expect("there is a table");
    // A store on one machine takes no step of Raft, so its coverage is 0.
    let all = table.lines().find(|line| line.trim().starts_with("all ")).expect("a last row");
    assert!(all.contains(" 0 of "), "{table}");
    assert_eq!(table.lines().take_while(|line| !line.contains("next")).count(), 10, "{table}");
    assert!(ran.out.lines().all(|line| line.chars().count() <= 80), "{}", ran.out);
    let plain = run(&["check", "store", "--no-save", "--json"]);
    let object: Value = serde_json::from_str(&plain.out).expect("it is JSON");
    assert_eq!(object["coverage"], Value::Null);
}

#[test]
fn a_target_without_a_raft_model_is_refused() {
    for asked in ["--paths", "--coverage"] {
        let ran = run_of(&telling(), &["check", "store", asked, "--no-save"], "");
        assert_eq!((ran.code, ran.out.as_str()), (2, ""), "{asked}");
        let needs =
            format!("{asked} needs a target that reports the steps of the Raft protocol; store");
        assert!(ran.err.contains(&needs), "{}", ran.err);
        assert!(ran.err.contains("targets that do: teller and their mutants"), "{}", ran.err);
        let ran = run(&["check", "store", asked, "--no-save"]);
        assert!(ran.err.contains("no target here does"), "{}", ran.err);
    }
}

#[test]
fn a_pass_is_vacuous_if_nodes_follow_hardly_any_path() {
    let bounds = "--paths=nodes:1,terms:1,restarts:0";
    let ran = run_of(&telling(), &["check", "teller", bounds, "--no-save"], "");
    assert_eq!((ran.code, ran.err.as_str()), (3, ""), "{}", ran.out);
    assert!(ran.out.starts_with("teller: INCONCLUSIVE"), "{}", ran.out);
    assert!(ran.out.contains("\n  stopped   "), "{}", ran.out);
    assert!(ran.out.lines().all(|line| line.chars().count() <= 80), "{}", ran.out);
    let ran = run_of(&telling(), &["check", "teller", bounds, "--no-save", "--json"], "");
    let object: Value = serde_json::from_str(&ran.out).expect("it is JSON");
    let paths = &object["paths"];
    assert_eq!(paths["followed"], 0);
    let stopped = paths["stopped"].as_array().expect("a list");
    assert_eq!(stopped[0]["step"], "n1 times out");
    assert_eq!((&stopped[0]["first_path"], &stopped[0]["first_step"]), (&1.into(), &1.into()));
}

#[test]
fn options_for_generated_cases_are_refused_with_paths() {
    for wrong in [&["--cases", "3"][..], &["--seed", "1"], &["--faults", "0"]] {
        let ran = run(&[&["check", "store", "--paths"], wrong].concat());
        assert_eq!((ran.code, ran.out.as_str()), (2, ""), "{wrong:?}");
    }
    let ran = run(&["check", "store", "--paths=snapshots:1"]);
    assert_eq!(ran.code, 2);
    assert!(ran.err.contains("expected a list such as terms:2,requests:1"), "{}", ran.err);
}
