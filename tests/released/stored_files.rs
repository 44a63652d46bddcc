//! Opens the files that a user's test left behind with the release.

use super::checks::report;
use super::store::{Store, broken, correct};
use super::{copy_stored, stored_texts};
use schism::check::{ReplayResult, ScheduleOf};
use std::time::Duration;

#[test]
fn a_saved_failure_runs_first() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    copy_stored("store", &folder.path().join("store"));
    let mut check = broken().cases(1);
    check.settings().save = Some(folder.path().to_owned());
    let found = report(check);
    assert!(matches!(found.replayed[..], [(_, ReplayResult::SameFailure(_))]), "{}", found.report);
}

#[test]
fn a_corpus_adds_cases_to_a_search() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    copy_stored("corpus", folder.path());
    let mut check = correct().cases(1);
    check.settings().corpus = Some(folder.path().to_owned());
    check.settings().time_min = Duration::ZERO;
    let found = report(check);
    assert!(found.tally.cases > 1 && found.counterexample.is_none(), "{}", found.report);
}

#[test]
fn generated_schedules_lose_no_word() {
    for (path, text) in ["corpus", "generated"].into_iter().flat_map(stored_texts) {
        let path = path.display();
        let schedule: ScheduleOf<Store> =
            text.parse().unwrap_or_else(|error| panic!("{path}: {error}"));
        let written = schedule.to_string();
        let mut words = written.split_whitespace();
        for word in text.split_whitespace() {
            assert!(words.any(|other| other == word), "{path} lost `{word}`:\n{written}");
        }
    }
}
