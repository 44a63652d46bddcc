//! Tests that searches find mutants, and that the page on detection power lists all of them.

const PAGE: &str = include_str!("../../docs/explanation/mutants.txt");

#[test]
fn the_page_lists_each_mutant_with_the_length_of_its_known_schedule() {
    let (_, table) = PAGE.split_once("<!-- calibrate: from here -->\n\n").expect("it has a table");
    let rows = table.lines().take_while(|row| !row.is_empty()).skip(2);
    let rows = rows.map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    let shown = rows.map(|row| (row[1], row[9].to_owned()));
    let all = schism_cli::mutants().map(|card| (card.name, card.known_steps.to_string()));
    // The page also has the mutants that need features.
    let shown: Vec<_> = shown.collect();
    for mutant in all {
        assert!(shown.contains(&mutant), "{mutant:?}");
    }
}

#[test]
#[ignore = "needs some seconds"]
fn soak_calibrate_finds_the_mutants_and_raises_no_false_alarm() {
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
#[ignore = "needs some seconds"]
fn a_search_finds_a_bug_that_needs_old_messages_after_an_election() {
    let mutant = schism_raft::mutants::find("read-context-reused").expect("it exists");
    let check = schism_raft::targets::mutant_check(mutant, schism_raft::Config::default());
    let cases = check.into_cases().expect("it is valid");
    schism_test_scale::assert_detection_rate(mutant.info.name, 3, 5, |seed| {
        let trial = cases.hunt_once(seed, std::time::Duration::from_secs(60), false);
        let trial = trial.expect("it ends");
        trial.schedules < 2_000
            && trial.found.is_some_and(|it| it.failure.property == "linearizable")
    });
}

#[test]
fn keep_going_reports_each_failure_once_within_the_cases() {
    let words = "check mutant:disk-wiped --keep-going --cases 30 --seed 1 --no-save --json -";
    let (code, out, err) = crate::cli::schism(&words.split(' ').collect::<Vec<_>>());
    let results: Vec<serde_json::Value> = serde_json::from_str(&out).expect("there are several");
    let rows = results[0]["failures"].as_array().expect("it is a list");
    let identities: std::collections::BTreeSet<_> =
        rows.iter().map(|row| (row["clause"].to_string(), row["needs"].to_string())).collect();
    assert_eq!((code, identities.len()), (1, results.len()), "{out}");
    assert!(err.contains(&format!("{} distinct failures in 30 cases", results.len())), "{err}");
}

/// The cases that begin with handovers, without their later steps. Only these have no absolute times.
fn handovers<N: schism::Node>(
    cases: &schism::check::Cases<N>,
) -> impl Iterator<Item = schism::check::ScheduleOf<N>> {
    (0..).map(|seed| cases.schedule(seed)).filter_map(|mut schedule| {
        let steps = schedule.steps.iter().take_while(|step| step.when.absolute_time().is_none());
        schedule.steps.truncate(steps.count());
        (!schedule.steps.is_empty()).then_some(schedule)
    })
}

#[test]
fn handovers_repeat_the_run_in_which_they_were_written() {
    let claim = schism::Nemesis::everything();
    for (nodes, claim) in [(3, claim.clone()), (5, claim.down_at_most(2))] {
        let check = schism_raft::targets::raft_check(schism_raft::Config::default());
        let check = check.nodes(nodes).survives(claim);
        let cases = check.clone().into_cases().expect("it is valid");
        for schedule in handovers(&cases).take(20) {
            let (trace, verdict) = check.subject.run_and_judge(&schedule);
            assert_eq!(verdict, schism::check::RunVerdict::Held, "{schedule}");
            // The generator leaves out steps without effect, except for the last one.
            for step in trace.steps.iter().rev().skip(1) {
                let is_armed = step.note.as_deref() == Some(schism_simulator::NOTE_NOT_TRIGGERED);
                assert!(step.took_effect || is_armed, "{step:?}\n{schedule}");
            }
            assert_eq!(schedule.to_string().parse(), Ok(schedule));
        }
    }
}

#[test]
fn handovers_find_a_bug_that_needs_a_crash_in_a_write_and_then_a_power_loss() {
    let mutant = schism_raft::mutants::find("recovery-not-synced").expect("it exists");
    let check = schism_raft::targets::mutant_check(mutant, schism_raft::Config::default());
    let cases = check.into_cases().expect("it is valid");
    let fails = |schedule| cases.judge(&schedule) != schism::check::RunVerdict::Held;
    assert!(handovers(&cases).take(100).any(fails));
}
