//! Decides whether a run has a result of the test that failed, if TAP or JUnit XML names that test.
//!
//! A name can stand for several tests: the subtests below it, the variants that share it, and in the files of earlier
//! releases those with any parameters. The pass of one of them says nothing about another that no longer runs.

use super::fix_evidence::{NEEDS, failed_command};
use schism_history::internal::masks::may_be_same_name;
use schism_history::verdict::Failure;
use schism_recording::trace::Trace;
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::{SavedFailure, fields};

/// The start of the entry for the failed test.
pub(super) const RESULT: &str = "a result of the test ";
/// Follows the number in the entry for the variants that share its name. If one is removed, a later one gets its number.
const NAMESAKES: &str = " tests with the name ";
/// The comment with a test that the name stands for, and that the failing run has already skipped.
const SKIPPED: &str = "skipped-test";

/// The tests of the command that has found a failure. Each is given as the failure that it would be.
struct CommandTests {
    decided: Vec<Failure>,
    skipped: Vec<Failure>,
}

impl CommandTests {
    fn new(failure: &Failure, trace: &Trace<AnyNode>) -> CommandTests {
        let list = |is_skipped| {
            let tests = trace.remarks.own_checks.listed_tests.iter();
            tests
                .filter(|it| {
                    it.is_skipped == is_skipped && failed_command(failure) == Some(&it.command)
                })
                .map(|it| failure.without_detail().with_detail(&it.name))
                .collect()
        };
        CommandTests { decided: list(false), skipped: list(true) }
    }
}

fn name(test: &Failure) -> &str {
    test.detail().unwrap_or_default()
}

fn is_same(test: &Failure, failed: &Failure) -> bool {
    may_be_same_name(name(test), name(failed))
}

/// Whether a test is the failed one, or one of its subtests. Go separates those with a slash.
fn is_within(test: &Failure, failed: &Failure) -> bool {
    let mut ends = ["/", " > "].into_iter().flat_map(|it| name(test).match_indices(it));
    is_same(test, failed) || ends.any(|(end, _)| may_be_same_name(&name(test)[..end], name(failed)))
}

/// The name of a test without the number that tells it from its namesakes.
fn shared_name(test: &Failure) -> &str {
    let parts = name(test).rsplit_once(" #").filter(|(_, number)| number.parse::<u32>().is_ok());
    parts.map_or(name(test), |(shared, _)| shared)
}

fn count_namesakes(tests: &[Failure], failed: &Failure) -> usize {
    tests.iter().filter(|it| may_be_same_name(shared_name(it), shared_name(failed))).count()
}

/// The comments with which [`missing_result`] compares a later run.
pub(super) fn result_comments(failure: &Failure, trace: &Trace<AnyNode>) -> Vec<String> {
    let CommandTests { decided, skipped } = CommandTests::new(failure, trace);
    if failure.detail().is_none() || !decided.iter().any(|it| is_same(it, failure)) {
        return Vec::new();
    }
    let mut comments = vec![format!("# {NEEDS}  {RESULT}`{}`\n", name(failure))];
    if let count @ 2.. = count_namesakes(&decided, failure) {
        comments.push(format!("# {NEEDS}  {count}{NAMESAKES}`{}`\n", shared_name(failure)));
    }
    let skipped = skipped.iter().filter(|it| is_within(it, failure));
    comments.extend(skipped.map(|it| format!("# {SKIPPED} {}\n", name(it))));
    comments
}

/// Describes the result that a run lacks, if the file needs that of its test.
pub(super) fn missing_result(
    (saved, failure): (&SavedFailure, &Failure),
    trace: &Trace<AnyNode>,
) -> Option<String> {
    let needs = || fields(&saved.text, NEEDS);
    let result = needs().find(|it| it.strip_prefix(RESULT).is_some_and(|it| it.starts_with('`')));
    let CommandTests { decided, skipped } = CommandTests::new(failure, trace);
    // The releases before the digests left out parameters, packages and files.
    let extends = |test: &Failure| !saved.has_digests() && test.extends_test_name_of(failure);
    if let Some(result) = result {
        if !decided.iter().any(|it| is_same(it, failure) || extends(it)) {
            return Some(result.to_owned());
        }
        let was_skipped =
            |test| fields(&saved.text, SKIPPED).any(|it| may_be_same_name(name(test), it));
        let mut covered = skipped.iter().filter(|it| is_within(it, failure) || extends(it));
        if let Some(test) = covered.find(|it| !was_skipped(it)) {
            return Some(format!("{RESULT}`{}`, which is skipped", name(test)));
        }
    }
    let listed = count_namesakes(&decided, failure) + count_namesakes(&skipped, failure);
    needs().find_map(|entry| {
        let needed: usize = entry.split_once(NAMESAKES)?.0.parse().ok()?;
        (listed < needed).then(|| format!("{} of the {entry}", needed - listed))
    })
}
