//! Compares the page on detection power with the list of mutants. `schism calibrate` measured its
//! figures. Times differ between machines, so they are not compared.

const PAGE: &str = include_str!("../docs/explanation/power.md");

/// The cells of all table rows that begin with the name of a mutant, in the part of the page
/// between `from` and `to`.
fn mutant_rows(from: &str, to: &str) -> Vec<Vec<&'static str>> {
    let part = PAGE.split_once(from).and_then(|(_, rest)| rest.split_once(to));
    let (part, _) = part.expect("the page has this part");
    let ids =
        |line: &&str| schism_cli::mutants().any(|m| line.starts_with(&format!("| {} |", m.name)));
    let cells = |line: &'static str| line.split('|').map(str::trim).collect();
    part.lines().filter(ids).map(cells).collect()
}

/// The rows of the table that `schism calibrate` writes.
fn calibration_rows() -> Vec<Vec<&'static str>> {
    mutant_rows("<!-- calibrate: from here -->\n\n", "\n\n")
}

#[test]
fn the_page_lists_each_mutant_and_every_seed_finds_the_pm_mutants() {
    let rows = calibration_rows();
    let shown = rows.iter().map(|row| (row[1], row[9].to_owned()));
    let all = schism_cli::mutants().map(|card| (card.name, card.known_steps.to_string()));
    assert_eq!(shown.collect::<Vec<_>>(), all.collect::<Vec<_>>());
    for row in &rows {
        let (name, found) = (row[1], row[2]);
        let public =
            schism_cli::mutants().any(|card| card.name == name && card.id.starts_with("PM"));
        assert!(!public || found == "21 of 21", "{name} was found {found}");
        assert!(!found.starts_with("0 "), "{name} was found {found}");
    }
}

#[test]
fn the_page_compares_guided_and_unguided_hunts_for_each_hard_mutant() {
    // A dash means that fewer than half of the searches found the mutant, so it counts as hard.
    let hard = |cell: &str| {
        let median = cell.split(' ').next().expect("a text has a first word").replace(',', "");
        median.parse().map_or(true, |median: u32| median > 100)
    };
    let measured = calibration_rows();
    let hard = measured.iter().filter(|row| hard(row[3]));
    let guided = mutant_rows("| mutant | found | guided |", "\n\n");
    let unguided = guided.iter().map(|row| (row[1], row[4]));
    assert_eq!(unguided.collect::<Vec<_>>(), hard.map(|row| (row[1], row[3])).collect::<Vec<_>>());
}

#[test]
fn calibrate_finds_the_mutants_and_raises_no_false_alarm() {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let words = "schism calibrate PM13 PM16 --seeds 3 --healthy 300";
    let words: Vec<&str> = words.split(' ').collect();
    let code = schism_cli::targets().main_with(&words, &mut out, &mut err);
    let out = String::from_utf8_lossy(&out);
    assert_eq!((code, err.as_slice()), (0, &b""[..]), "{out}");
    assert!(out.contains("\n  found   6 of 6 searches, 0 cut off at 20 CPU s; 6 by a"), "{out}");
    assert!(
        out.contains("\n  canary  mutant:follower-local-read found by each of 3 searches\n"),
        "{out}"
    );
    assert!(out.contains("\n  healthy raft-rs, 300 schedules: 0 alarms, 0 without"), "{out}");
}

#[test]
fn a_search_finds_a_bug_that_needs_old_messages_after_an_election() {
    let mutant = schism_raft::mutants::find("read-context-reused").expect("it exists");
    let check = schism_raft::targets::mutant_check(mutant, schism_raft::Config::default());
    let cases = check.into_cases().expect("it is valid");
    let trial = cases.hunt_once(1, std::time::Duration::from_secs(60), false).expect("it ends");
    assert_eq!(trial.found.expect("it fails").failure.property, "linearizable");
    assert!(trial.schedules < 2_000, "{}", trial.schedules);
}

#[test]
fn keep_going_reports_each_failure_once_within_the_cases() {
    let words = "check mutant:disk-wiped --keep-going --cases 30 --seed 1 --no-save --json -";
    let (code, out, err) = crate::cli::schism(&words.split(' ').collect::<Vec<_>>());
    let results: Vec<serde_json::Value> = serde_json::from_str(&out).expect("there are several");
    let clauses: std::collections::BTreeSet<_> =
        results.iter().map(|result| result["clause"].as_str().expect("it failed")).collect();
    assert_eq!((code, clauses.len()), (1, results.len()), "{out}");
    assert!(err.contains(&format!("{} distinct failures in 30 cases", results.len())), "{err}");
}
