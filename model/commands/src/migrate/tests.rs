//! Each kind of file opens as a release has stored it, and is refused with a later version.

use super::{baseline, report, run_directory};
use serde_json::{Value, json};
use std::path::Path;

const LATER: &str = "it has version 2, which needs a later release of Schism";
const RUN: &str = "d76bcea7/runs/mutant-leader-local-read/20270106-055121.374191-failed";

fn stored(name: &str) -> String {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/files");
    std::fs::read_to_string(files.join(name)).expect(name)
}

fn with_later_version(text: &str) -> String {
    let mut object: Value = serde_json::from_str(text).expect("it is JSON");
    object["version"] = 2.into();
    object.to_string()
}

#[test]
fn a_baseline_opens_unless_it_is_later() {
    let text = stored("d76bcea7/matrix.json");
    let matrix = baseline::parse(&text).expect("it opens");
    assert_eq!((matrix.runs, &*matrix.targets[0].target), (2, "raft-rs"));
    assert_eq!(baseline::parse(&with_later_version(&text)).err().as_deref(), Some(LATER));
}

#[test]
fn a_report_opens_unless_it_is_later() {
    let text = stored("d76bcea7/report.json");
    assert_eq!(report::parse(&text).expect("it opens").len(), 3);
    assert_eq!(report::parse(&with_later_version(&text)).err().as_deref(), Some(LATER));
}

#[test]
fn a_run_directory_opens_unless_it_is_later() {
    let text = stored(&format!("{RUN}/run.json"));
    let run = run_directory::parse_run(&text).expect("it opens");
    assert_eq!(
        (&*run.target, &*run.failures[0].clause),
        ("mutant:leader-local-read", "stale read")
    );
    assert_eq!(run_directory::parse_run(&with_later_version(&text)).err().as_deref(), Some(LATER));
    run_directory::parse_article(&stored(&format!("{RUN}/page.json"))).expect("it opens");
}

#[test]
fn a_cause_in_the_clause_of_an_earlier_report_moves_to_its_own_field() {
    let clause = "a node ends by itself, after `full`";
    let failure = json!({"target": "a.toml", "property": "no panic", "clause": clause});
    let text = json!({"version": 1, "failures": [failure], "gone": []}).to_string();
    let name = report::parse(&text).expect("it opens").remove(0).name;
    assert_eq!((&*name.clause, name.cause.as_deref()), ("a node ends by itself", Some("full")));
}

#[test]
fn values_of_the_wrong_type_are_errors() {
    for failures in [json!(1), json!([1]), json!([[]]), json!([{"property": 1, "clause": []}])] {
        let text = json!({"version": 1, "failures": failures, "gone": []}).to_string();
        let error = report::parse(&text).err().expect("it is refused");
        assert!(error.starts_with("it was not written by `report --json`: "), "{error}");
    }
}
