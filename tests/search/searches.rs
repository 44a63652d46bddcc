//! Searches with fixed seeds give the recorded results, so a change of the engine cannot alter the
//! cases or their shrinking unnoticed.

use crate::cli::schism;
use crate::golden;
use serde_json::Value;
use std::cell::Cell;

/// Runs `schism check` with these arguments, and writes its result as the golden file has it.
fn search(arguments: &str) -> String {
    let words: Vec<&str> = arguments.split(' ').collect();
    let (_, out, err) = schism(&[&["check"], &words[..], &["--no-save", "--json", "-"]].concat());
    let result: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
    let text = |value: &Value| value.as_str().expect("it is text").to_owned();
    let found = &result["counterexample"];
    let start = format!("{} {}", text(&result["verdict"]), result["cases"]);
    if found.is_null() {
        return format!("{start} {} {}", result["faults_took_hold"], result["operations"]["ok"]);
    }
    let steps: Vec<String> = text(&found["schedule"])
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<&str>>().join(" "))
        .collect();
    let (clause, digest) = (text(&result["clause"]), text(&found["digest"]));
    format!("{start} | {clause} | {digest} | {}", steps.join("; "))
}

/// Repeats the first search of the golden file, and then one in `step`.
fn repeat_searches(step: usize) {
    let count = Cell::new(0_usize);
    golden::check_lines("searches.txt", |line| {
        if !count.replace(count.get() + 1).is_multiple_of(step) {
            return line.to_owned();
        }
        let (arguments, _) = line.split_once(" => ").expect("a line has arguments and a result");
        format!("{arguments} => {}", search(arguments))
    });
}

#[test]
fn some_searches_with_fixed_seeds_give_the_recorded_results() {
    repeat_searches(10);
}

#[test]
#[ignore = "takes a minute"]
fn soak_all_searches_with_fixed_seeds_give_the_recorded_results() {
    repeat_searches(1);
}
