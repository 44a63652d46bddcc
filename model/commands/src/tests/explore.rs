//! Tests of `explore --headless`: text, JSON and exit codes.

use super::replay::LOST;
use super::{Folder, Ran, command, run, run_of, store};
use serde_json::Value;

fn json_of(model: &str, words: &[&str]) -> (u8, Value) {
    let ran = run(&[&["explore", model, "--headless", "--json"], words].concat());
    let value = serde_json::from_str(&ran.out);
    (ran.code, value.unwrap_or_else(|error| panic!("{error}:\n{}\n{}", ran.out, ran.err)))
}

fn json(words: &[&str]) -> (u8, Value) {
    json_of("raft", words)
}

const SMALL: [&str; 2] = ["--bounds", "terms:2,requests:1,snapshots:0,changes:0"];

#[test]
fn an_error_names_the_file_that_cannot_be_explored() {
    let folder = Folder::new("explore-unreadable");
    let file = folder.file("saved.schedule", &LOST.replace("power-loss n1", "power-lost n1"));
    let ran = run(&["explore", &file]);
    let said = format!("error: {file} cannot be explored: line 6, column 12: unknown step ");
    assert!(ran.code == 2 && ran.err.starts_with(&said), "{}", ran.err);
}

#[test]
fn exploring_a_correct_protocol_exits_with_0_on_any_number_of_threads() {
    for jobs in ["1", "4"] {
        let (code, found) = json(&[&SMALL[..], &["--jobs", jobs]].concat());
        assert_eq!(
            (code, &found["verdict"], &found["complete"]),
            (0, &"pass".into(), &true.into())
        );
        let counts = ["generated", "distinct", "depth"].map(|field| found[field].as_u64());
        assert_eq!(counts, [Some(58_911), Some(17_529), Some(31)]);
        assert_eq!(found["bounds"]["nodes"], 3);
        assert_eq!(found["properties"][0]["finding"], "holds");
        assert_eq!(found["counterexample"], Value::Null);
    }
}

#[test]
fn exploring_a_planted_bug_exits_with_1_and_prints_a_shortest_path() {
    let Ran { code, out, err } =
        run(&["explore", "raft", "--headless", "--bug", "vote-forgotten", "--jobs", "2"]);
    assert_eq!((code, err.as_str()), (1, ""));
    assert!(out.starts_with("raft with vote-forgotten: FAILED, a vote never changes\n"), "{out}");
    assert!(out.contains("  the shortest way there, 2 steps\n  1  n"), "{out}");
    assert!(out.contains(" crashes and restarts\n"), "{out}");
    assert!(out.contains("  rule      A vote given in a term is never changed"), "{out}");
    assert!(out.lines().all(|line| line.chars().count() <= 80), "{out}");
}

#[test]
fn the_model_of_each_family_can_be_explored() {
    for family in schism_protocols::families::FAMILIES {
        let (code, found) = json_of(family.name, &["--bounds", "nodes:2,restarts:0"]);
        assert_eq!(
            (code, &found["model"], &found["symmetry"]),
            (0, &family.name.into(), &false.into())
        );
    }
    let Ran { code, out, err } = run(&["explore", "chain", "--headless", "--bug", "head-commits"]);
    assert_eq!((code, err.as_str()), (1, ""));
    assert!(out.starts_with("chain with head-commits: FAILED, a commit needs a quorum\n"), "{out}");
    assert!(out.contains("\n  1  n1 appends request 1\n  2  n1 commits up to 1\n"), "{out}");
    assert!(out.lines().all(|line| line.chars().count() <= 80), "{out}");
}

#[test]
fn a_target_with_the_name_of_a_model_is_explored_unless_an_option_is_for_models() {
    let command = command().check("lease", "a user's own target", store(false));
    let explore = |words: &[&str]| run_of(&command, &[&["explore", "lease"], words].concat(), "");
    assert_eq!(explore(&["--headless", "--states", "1"]).code, 3);
    // The model needs two nodes. The target gets as far as the port, which is taken.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let port = taken.local_addr().expect("it is bound").port().to_string();
    let ran = explore(&["--nodes", "1", "--port", &port]);
    assert!(ran.code == 2 && !ran.err.contains("nodes: expected from 2"), "{}", ran.err);
}

#[test]
fn a_search_that_hits_a_limit_exits_with_3() {
    let (code, found) = json(&["--states", "10"]);
    assert_eq!(
        (code, &found["verdict"], &found["complete"]),
        (3, &"unknown".into(), &false.into())
    );
    assert_eq!(found["properties"][0]["finding"], "unknown");
    let (code, found) = json(&["--levels", "5"]);
    assert_eq!((code, &found["verdict"], &found["depth"]), (3, &"unknown".into(), &5.into()));
    let (code, found) = json(&["--seconds", "0.000001"]);
    assert_eq!((code, &found["verdict"]), (3, &"unknown".into()));
}

#[test]
#[ignore = "needs some seconds"]
fn soak_the_liveness_property_holds_in_every_fair_run() {
    let (code, found) = json(&["--liveness"]);
    assert_eq!((code, &found["verdict"], &found["liveness"]), (0, &"pass".into(), &true.into()));
    let counts = ["generated", "distinct", "depth"].map(|field| found[field].as_u64());
    assert_eq!(counts, [Some(301_978), Some(113_235), Some(40)]);
    assert_eq!(found["properties"][0]["property"], "all nodes learn what a leader appended");
    for limit in [["--states", "10"], ["--levels", "5"], ["--seconds", "0.000001"]] {
        let (code, found) = json(&["--liveness", limit[0], limit[1]]);
        assert_eq!((code, &found["verdict"]), (3, &"unknown".into()), "{limit:?}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_a_liveness_violation_is_printed_as_a_path_and_a_cycle() {
    let words = ["explore", "raft", "--headless", "--liveness", "--bug", "refusal-ignored"];
    let Ran { code, out, err } = run(&words);
    assert_eq!((code, err.as_str()), (1, ""));
    let first = "raft with refusal-ignored: FAILED, all nodes learn what a leader appended\n";
    assert!(out.starts_with(first), "{out}");
    assert!(out.contains("\n  a way there, 18 steps\n   1  n1 times out\n"), "{out}");
    assert!(out.contains("\n  and then, repeated forever, 16 steps\n  19  "), "{out}");
    assert!(out.contains(" refused after 1: arrives\n"), "{out}");
    // This bug violates only liveness.
    let (code, _) = json(&["--bug", "refusal-ignored"]);
    assert_eq!(code, 0);
}

#[test]
fn each_detailed_model_has_a_liveness_property() {
    let found = ["isr", "swim"].map(|model| {
        let (code, found) = json_of(model, &["--liveness"]);
        assert_eq!((code, &found["verdict"]), (0, &"pass".into()), "{found:#}");
        ["generated", "distinct", "depth"].map(|field| found[field].as_u64().unwrap_or(0))
    });
    assert_eq!(found, [[122_185, 35_869, 31], [932_935, 163_606, 14]]);
}

#[test]
#[ignore = "needs some seconds"]
fn each_detailed_model_has_a_bug_that_violates_liveness() {
    let found = [["isr", "out-for-good"], ["swim", "old-news-believed"]].map(|[model, bug]| {
        let ran = run(&["explore", model, "--headless", "--liveness", "--bug", bug]);
        assert_eq!((ran.code, ran.err.as_str()), (1, ""));
        let titles = ran.out.lines().filter(|line| line.starts_with("  a"));
        titles.map(|line| line.trim().to_owned()).collect::<Vec<_>>()
    });
    let isr = ["a way there, 18 steps", "and then, repeated forever, 19 steps"];
    assert_eq!(found, [isr, ["a way there, 1 step", "and then, repeated forever, 6 steps"]]);
}

#[test]
fn unknown_names_and_bounds_exit_with_2() {
    for (words, says) in [
        (&["explore", "raf", "--headless"][..], "unknown model `raf`: did you mean `raft`?"),
        (&["explore", "raft", "--headless", "--bug", "x"], "the bugs of raft are: vote-forgotten"),
        (&["explore", "raft", "--headless", "--bounds", "term:2"], "did you mean `terms`?"),
        (&["explore", "raft", "--headless", "--bounds", "terms:9"], "expected from 1 to 6"),
        (&["explore", "raft", "--headless", "--bounds", "terms"], "terms:3,requests:2"),
        (&["explore", "raft", "--headless", "--bounds", "terms:2,terms:3"], "terms: given twice"),
        (&["explore", "raft", "--nodes", "3", "--bounds", "nodes:4"], "nodes: given twice"),
        (&["explore", "zab", "--headless", "--liveness"], "zab has no liveness property"),
        (&["explore", "raft", "--json"], "--headless"),
        (
            &["explore", "raft", "--target", "store"],
            "--target works only with the file of a schedule",
        ),
        (&["explore", "store", "--headless"], "real nodes can only be explored in a browser"),
        (&["explore", "store", "--nodes", "5", "--bug", "x"], "--bug works only with models"),
        (&["explore", "no-such.schedule"], "cannot read no-such.schedule"),
        (&["explore", "raft", "--liveness"], "--headless"),
        (&["explore", "raft", "--port", "1", "--headless"], "cannot be used with"),
    ] {
        let ran = run(words);
        assert_eq!((ran.code, ran.out.as_str()), (2, ""));
        assert!(ran.err.contains(says), "{says:?} is not in\n{}", ran.err);
    }
}
