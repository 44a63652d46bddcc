//! Tests of `schism matrix` with the store: its rows, curves, comparisons and errors.

use super::{Folder, Ran, command, run, run_of, store};
use crate::matrix::{Matrix, PromiseVerdict};

fn json(words: &[&str]) -> Matrix {
    let Ran { out, err, .. } = run(&[words, &["--json"]].concat());
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}:\n{out}{err}"))
}

const FEW: [&str; 4] = ["matrix", "store", "--cases", "40"];

#[test]
fn each_claimed_fault_has_a_row_and_its_command_repeats_it() {
    let matrix = json(&FEW);
    let target = &matrix.targets[0];
    let names: Vec<&str> = target.rows.iter().map(|row| row.name.as_str()).collect();
    assert_eq!(names, ["no-faults", "crashes", "power-loss"]);
    assert!(target.not_claimed.contains(&"partitions".to_owned()));
    let crashes = &target.rows[1];
    assert!(crashes.faults > 0 && crashes.runs == 40 && crashes.group == "processes");
    let cases: Vec<&str> = crashes.promises.iter().map(|one| one.case.as_str()).collect();
    assert!(cases.contains(&"store/crashes/linearizable"), "{cases:?}");
    // The store reports neither facts nor a leader.
    assert!(!cases.iter().any(|case| case.contains("reference") || case.contains("available")));
    let words: Vec<&str> = crashes.command.split(' ').skip(1).collect();
    let repeated = run(&[&words[..], &["--json"]].concat());
    assert_eq!(repeated.code, 0, "{}", repeated.err);
    let repeated: serde_json::Value = serde_json::from_str(&repeated.out).expect("it is JSON");
    let measures = &repeated["measures"];
    assert_eq!(measures["latency"]["p99_us"].as_u64(), crashes.figures.latency_p99_us);
    assert_eq!(measures["outage"]["max_us"].as_u64(), Some(crashes.figures.rto_us));
    let empty: Vec<_> = matrix.groups.iter().filter(|group| group.cases == 0).collect();
    assert!(empty.iter().any(|group| group.name == "network"), "{empty:?}");
}

#[test]
fn the_table_does_not_depend_on_the_number_of_threads() {
    let on = |jobs: &str| {
        let matrix = json(&[&FEW[..], &["--score", "--jobs", jobs]].concat());
        Matrix { seconds: 0.0, ..matrix }
    };
    assert_eq!(on("1"), on("3"));
}

#[test]
fn a_broken_promise_hides_no_other_and_prevents_a_score() {
    let words = ["matrix", "mutant:lazy", "--cases", "40", "--score"];
    let Ran { code, out, .. } = run(&words);
    assert_eq!(code, 1, "{out}");
    assert!(out.contains("BROKEN: linearizable"), "{out}");
    assert!(out.contains("check mutant:lazy --nemesis power-loss"), "{out}");
    let matrix = json(&words);
    let target = &matrix.targets[0];
    assert_eq!(target.score, None);
    let power_loss =
        target.rows.iter().find(|row| row.name == "power-loss").expect("it is claimed");
    let verdict = |name: &str| {
        let found = power_loss.promises.iter().find(|promise| promise.promise == name);
        found.map(|promise| promise.verdict)
    };
    assert_eq!(verdict("linearizable"), Some(PromiseVerdict::Fail));
    assert_eq!(verdict("converges"), Some(PromiseVerdict::Pass));
    assert_eq!(power_loss.runs, 40, "a failure does not end the measurement");
}

#[test]
fn a_score_has_weights() {
    let score = |words: &[&str]| json(&[&FEW[..], words].concat()).targets[0].score.clone();
    let usual = score(&["--score"]).expect("no promise is broken");
    assert!(usual.health == 1.0 && usual.recovery == 1.0 && usual.integrity.is_none(), "{usual:?}");
    assert!(usual.performance > 0.1 && usual.performance < 1.0, "{usual:?}");
    let only = score(&["--score=health:0,recovery:0,integrity:0"]).expect("as above");
    assert!((only.total - usual.performance).abs() < 1e-9, "{only:?}");
}

#[test]
fn only_chosen_rows_run() {
    let rows = |only: &str| {
        let matrix = json(&[&FEW[..], &["--only", only]].concat());
        let rows = matrix.targets[0].rows.iter().map(|row| row.name.clone());
        (rows.collect::<Vec<_>>().join(" "), matrix.groups.len())
    };
    assert_eq!(rows("files"), ("no-faults power-loss".to_owned(), 2));
    assert_eq!(rows("crashes,network"), ("no-faults crashes".to_owned(), 2));
}

#[test]
fn a_version_that_copes_worse_fails_the_comparison() {
    let folder = Folder::new("matrix");
    let old = folder.file("old.json", &run(&[&FEW[..], &["--json"]].concat()).out);
    let words = [&FEW[..], &["--compare", &old]].concat();
    let same = run(&words);
    assert_eq!(same.code, 0, "{}", same.out);
    assert!(same.out.contains("nothing got worse by more than 10%"), "{}", same.out);
    // The next version loses what it acknowledged.
    let worse = super::cli().check("store", "the next version", store(true));
    let worse = run_of(&worse, &words, "");
    assert_eq!(worse.code, 1, "{}", worse.out);
    assert!(worse.out.contains("store/power-loss/linearizable: broken, was kept"), "{}", worse.out);
    let other = run(&["matrix", "store", "--cases", "41", "--compare", &old]);
    assert_eq!(other.code, 2);
    assert!(other.err.contains("--cases 40 --seed 1"), "{}", other.err);
}

#[test]
fn a_curve_shows_each_point() {
    let sweep = ["matrix", "store", "--sweep", "slowness=0ms,200ms", "--clients", "1..4"];
    let Ran { code, out, .. } = run(&sweep);
    assert_eq!(code, 0, "{out}");
    assert!(out.contains("store, slowness") && out.contains("store, clients"), "{out}");
    let matrix = json(&sweep);
    let [slowness, clients] = &matrix.targets[0].sweeps[..] else { panic!("{matrix:?}") };
    let latency = |at: usize| slowness.points[at].figures.latency_p50_us;
    assert!(latency(1) > latency(0), "{slowness:?}");
    let values: Vec<&str> = clients.points.iter().map(|point| point.value.as_str()).collect();
    assert_eq!(values, ["1", "2", "4"]);
    let rate = |at: usize| clients.points[at].figures.ok_per_second;
    assert!(rate(2) > rate(0) * 3.0, "{clients:?}");
}

#[test]
fn wrong_options_are_refused_with_a_hint() {
    for (words, hint) in [
        (&["--only", "netwrk"][..], "did you mean `network`?"),
        (&["--sweep", "crashes=1"], "expected one of loss=20%,..."),
        (&["--sweep", "loss=1s"], "expected a strength such as 20%"),
        (&["--clients", "0..3"], "expected from 1 to 200 clients"),
        (&["--score=speed:1"], "the parts are health, performance, integrity, recovery"),
        (&["--tolerance", "5"], "expected a share such as 10%"),
        (&["--compare", "/nowhere"], "cannot read /nowhere"),
        (&["--sweep", "loss=1%", "--score"], "cannot be used with"),
    ] {
        let Ran { code, err, .. } = run(&[&FEW[..2], words].concat());
        assert!(code == 2 && err.contains(hint), "{words:?}: {err}");
    }
    assert!(super::run_of(&command(), &["matrix"], "").err.contains("required"));
}

#[test]
fn names_and_sentences_stay_text_in_markdown() {
    let mut matrix = json(&FEW);
    let target = &mut matrix.targets[0];
    let row = &mut target.rows[0];
    for text in [&mut target.target, &mut target.sentence, &mut row.name, &mut row.sentence] {
        *text = "`<b>|".to_owned();
    }
    let page = crate::matrix::tables::markdown(&matrix);
    assert_eq!(page.matches(r"\`&lt;b&gt;\|").count(), 4, "{page}");
}
