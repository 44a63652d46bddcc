//! Decides whether a failed test has passed on a retry. Another test with the same name is no retry.

use super::NamedTest;
use super::tap::UNFINISHED;
use std::collections::BTreeMap;

/// The results of the tests with one name in one run of a test runner.
#[derive(Default)]
struct Counts {
    passed: usize,
    failed: usize,
}

/// The name of a failed test that no later run has seen pass.
pub(super) fn find_still_failing(passed: &[NamedTest], failed: &[NamedTest]) -> Option<String> {
    let mut runs: BTreeMap<(&str, &str), BTreeMap<usize, Counts>> = BTreeMap::new();
    for test in failed.iter().filter(|test| test.name != UNFINISHED) {
        runs.entry((&test.suites, &test.name)).or_default().entry(test.run).or_default().failed +=
            1;
    }
    for test in passed {
        if let Some(runs) = runs.get_mut(&(&*test.suites, &*test.name)) {
            runs.entry(test.run).or_default().passed += 1;
        }
    }
    // Each result of a run replaces one failure of the runs before it.
    let add = |open: usize, run: &Counts| open.saturating_sub(run.passed + run.failed) + run.failed;
    let (name, _) = runs.into_iter().find(|(_, runs)| runs.values().fold(0, add) > 0)?;
    Some([name.0, name.1].concat())
}
