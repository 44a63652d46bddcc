//! Saved failures: how they are written, and the possible results of a replay. A saved failure
//! fails in the same way, fails in another way, passes (and may be stale), or cannot be read any
//! more.

use crate::bad_input::TempFolder;
use crate::isolated_check;
use crate::nodes::{Quirk, Store, no_quirk, store};
use schism::check::{CheckReport, CheckVerdict, ReplayResult};
use schism::observation::Observation;
use schism::spec::kv::{Get, Put};
use schism::{Error, Event, Property, Verdict};
use schism_properties::judge::view_properties::Always;
use std::fs;
use std::path::{Path, PathBuf};

mod architectures;
mod identity;
mod neighbours;
mod regressions;

const CASES: u64 = 100;

/// Checks a store with this quirk, and keeps saved failures in this folder.
fn check_saving_failures(folder: &TempFolder, quirk: Quirk) -> Result<CheckReport, Error> {
    let mut check = isolated_check(store(quirk), "saved", CASES).nodes(1).linearizable();
    check.settings().save = Some(folder.0.clone());
    check.try_run(&mut |_| {})
}

fn panic_on_key_2(event: &Event<Store>) {
    if let Event::Request { op: Put(2, _), .. } = event {
        panic!("an unlucky key");
    }
}
const PANICS_LINE: u32 = line!() - 3;

/// Creates a folder with one saved failure, a panic at a put with key 2.
fn save_failure(name: &str) -> (TempFolder, PathBuf) {
    let folder = TempFolder::new(name);
    let checked = check_saving_failures(&folder, |event, _| panic_on_key_2(event))
        .expect("it can be checked");
    let file = checked.counterexample.and_then(|brief| brief.file).expect("it is saved");
    (folder, file)
}

fn rewrite_file(file: &Path, change: impl Fn(&str) -> String) {
    let text = fs::read_to_string(file).expect("it is there");
    let changed = change(&text);
    assert_ne!(changed, text, "the change changes something");
    fs::write(file, changed).expect("it can be written");
}

#[test]
fn a_failure_is_one_readable_file() {
    let (folder, file) = save_failure("one");
    let files: Vec<PathBuf> = fs::read_dir(folder.0.join("saved"))
        .expect("it was made")
        .map(|entry| entry.expect("it can be read").path())
        .collect();
    assert_eq!(files, std::slice::from_ref(&file), "what it was before it shrank is gone");
    let text = fs::read_to_string(file).expect("it is there");
    let fails = format!("# fails  no panic: saved.rs:{PANICS_LINE}");
    for line in ["# target saved", &fails, "# took   1 steps took effect"] {
        assert!(text.lines().any(|other| other == line), "{line} in\n{text}");
    }
    assert!(text.lines().last().is_some_and(|line| line.contains(" -> n1  put k2 ")), "{text}");
}

#[test]
fn saved_failures_are_replayed_before_new_cases() {
    let (folder, file) = save_failure("same");
    let checked = check_saving_failures(&folder, |event, _| panic_on_key_2(event))
        .expect("it can be checked");
    assert_eq!((checked.verdict, checked.tally.cases), (CheckVerdict::Fail, 1));
    let [(path, ReplayResult::SameFailure(violation))] = &checked.replayed[..] else {
        panic!("{:?}", checked.replayed);
    };
    assert_eq!(*path, file);
    assert_eq!(violation.failure.clause, format!("saved.rs:{PANICS_LINE}"));
}

#[test]
fn a_report_says_if_a_saved_failure_exceeds_the_fault_model() {
    let (folder, file) = save_failure("exceeds");
    let run = || check_saving_failures(&folder, |event, _| panic_on_key_2(event)).expect("it runs");
    assert!(!run().report.contains("fault model lacks"));
    let steps = "nodes 1 quiet survives pauses\n@0ms c0 -> n1 put k2 1\n@+1s pause n1";
    fs::write(file, steps).expect("it can be written");
    let report = run().report;
    assert!(report.contains("the current fault model lacks `pauses`"), "{report}");
}

#[test]
fn a_saved_failure_is_reported_even_if_the_hunt_ends_with_an_error() {
    let (folder, file) = save_failure("error");
    let run = |quirk| {
        let mut check = isolated_check(store(quirk), "saved", CASES).nodes(1).linearizable();
        check.settings().save = Some(folder.0.clone());
        check.reaches("a state", |_| panic!("a mistake in the test")).try_run(&mut |_| {})
    };
    let checked = run(|event, _| panic_on_key_2(event)).expect("the saved failure is reported");
    assert_eq!((checked.verdict, checked.replayed.len()), (CheckVerdict::Fail, 1));
    assert_eq!(checked.counterexample.and_then(|brief| brief.file), Some(file));
    let line = "\n  search    ended with an error: a worker thread ";
    assert!(checked.report.contains(line), "{}", checked.report);
    // Without a failure, the error is the result.
    run(no_quirk).expect_err("the hunt cannot run");
}

#[test]
fn the_printed_replay_command_reproduces_the_run() {
    let folder = TempFolder::new("pasted");
    let found = check_saving_failures(&folder, |event, _| panic_on_key_2(event))
        .expect("it can be checked");
    let after = found.report.split("  reproduce SCHISM_REPLAY='").nth(1).unwrap_or_default();
    let (line, command) = after.split_once("' ").unwrap_or_default();
    // The check is named `saved`, which would select other tests, or none.
    let this_test = "cargo test saved::the_printed_replay_command_reproduces_the_run\n";
    assert!(command.starts_with(this_test), "{}", found.report);
    assert!(line.starts_with("nodes 1 ") && line.contains("; ") && !line.contains('\n'), "{line}");
    let mut pasted =
        isolated_check(store(|event, _| panic_on_key_2(event)), "saved", CASES).linearizable();
    pasted.settings().replay = Some(line.to_owned());
    let again = pasted.try_run(&mut |_| {}).expect("it can be read");
    let digest = |checked: CheckReport| checked.counterexample.map(|brief| brief.digest);
    assert_eq!(digest(again), digest(found));
}

#[test]
fn a_replay_that_fails_differently_is_reported_as_such() {
    let (folder, _) = save_failure("other");
    let stale: Quirk = |event, io| {
        if let Event::Request { id, op: Put(2, _) } = event {
            // The client takes this answer. The store's own comes later and is dropped.
            io.ok(*id, Some(5));
        }
    };
    let checked = check_saving_failures(&folder, stale).expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Fail);
    assert_eq!(checked.property.as_deref(), Some("linearizable"));
    assert!(
        matches!(checked.replayed[..], [(_, ReplayResult::OtherFailure(_))]),
        "{:?}",
        checked.replayed
    );
    let expected = format!(
        "before    when it was saved it failed differently: no panic: saved.rs:{PANICS_LINE}"
    );
    assert!(checked.report.contains(&expected), "{}", checked.report);
}

#[test]
fn new_cases_run_after_a_saved_failure_passes() {
    let (folder, _) = save_failure("passes");
    let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
    assert_eq!((checked.verdict, checked.tally.cases), (CheckVerdict::Pass, CASES));
    assert_eq!(checked.tally.saved.passing_saved_failures, 1);
    let passes = ReplayResult::Passes { effective_steps: 1, saved_effective_steps: Some(1) };
    assert_eq!(checked.replayed[0].1, passes);
    assert!(!passes.is_stale());
    // New cases still find a new failure.
    let checked = check_saving_failures(&folder, |event, _| {
        assert!(!matches!(event, Event::Request { op: Get(3), .. }), "another unlucky key");
    });
    let checked = checked.expect("it can be checked");
    assert_eq!(
        (checked.verdict, checked.tally.saved.passing_saved_failures),
        (CheckVerdict::Fail, 1)
    );
}

#[test]
fn a_pass_with_fewer_effective_steps_is_reported_as_stale() {
    let (folder, file) = save_failure("stale");
    rewrite_file(&file, |text| text.replace("# took   1 steps", "# took   3 steps"));
    let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Pass);
    let replayed = ReplayResult::Passes { effective_steps: 1, saved_effective_steps: Some(3) };
    assert!(replayed.is_stale());
    assert_eq!(checked.replayed, [(file.clone(), replayed)]);
    let expected = format!("stale     {}: fewer of its steps took effect", file.display());
    assert!(checked.report.contains(&expected), "{}", checked.report);
}

#[test]
fn an_unreadable_file_is_reported_with_its_path_and_line() {
    let (folder, file) = save_failure("unreadable");
    let expect_line = |expected: &str| {
        let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
        assert_eq!((checked.verdict, checked.tally.cases), (CheckVerdict::Unknown, CASES));
        assert!(checked.report.starts_with("saved: UNKNOWN "), "{}", checked.report);
        let expected = format!("\n  invalid   {}: {expected}", file.display());
        assert!(checked.report.contains(&expected), "{} for {expected}", checked.report);
    };
    let text = fs::read_to_string(&file).expect("it is there");
    let cut = text.rfind(" k2").expect("it ends with a put under this key");
    let (line, column) = (text.lines().count(), cut - text[..cut].rfind('\n').unwrap_or(0));
    fs::write(&file, &text[..cut]).expect("it can be written");
    expect_line(&format!("line {line}, column {}: ", column - "put".len()));

    let header = "expected a header such as `nodes 3  quiet`";
    for (content, expected) in [
        ("\u{0}\u{1} garbage", format!("line 1, column 1: {header}")),
        ("<<<<<<< HEAD\nnodes 1 quiet\n", format!("line 1, column 1: {header}, found `<<<<<<<`")),
        ("# all comments\n", format!("line 2, column 1: {header}, found the end of the text")),
        (
            "nodes 1 quiet\n@1000000s heal\n",
            "line 2, column 1: `1000000s` is too late: a run lasts at most 86400s".to_owned(),
        ),
    ] {
        fs::write(&file, content).expect("it can be written");
        expect_line(&expected);
    }
    fs::write(&file, b"nodes 1\n\xff\xfe").expect("it can be written");
    expect_line("line 2 is not valid UTF-8; correct or delete it");
}

#[test]
fn a_file_that_is_no_saved_failure_hides_no_new_one() {
    let folder = TempFolder::new("hidden");
    let own = folder.0.join("saved");
    fs::create_dir_all(own.join("folder.schedule")).expect("a temporary folder can be made");
    let huge = fs::File::create(own.join("huge.schedule")).expect("as above");
    huge.set_len(1 << 40).expect("a file can have holes");
    let mut expected = Vec::new();
    expected.extend([("folder", "not a regular file"), ("huge", "larger than 16 MiB")]);
    #[cfg(unix)]
    {
        let made = std::process::Command::new("mkfifo").arg(own.join("pipe.schedule")).status();
        assert!(made.is_ok_and(|status| status.success()), "a pipe can be made");
        std::os::unix::fs::symlink("nowhere", own.join("link.schedule")).expect("as above");
        expected.extend([("link", "No such file"), ("pipe", "not a regular file")]);
    }
    let checked = check_saving_failures(&folder, |event, _| panic_on_key_2(event));
    let checked = checked.expect("it can be checked");
    assert_eq!(
        (checked.verdict, checked.property.as_deref()),
        (CheckVerdict::Fail, Some("no panic"))
    );
    assert!(
        checked.counterexample.is_some_and(|found| found.file.is_some_and(|file| file.is_file()))
    );
    for (name, reason) in expected {
        let line = checked.report.lines().find(|line| line.contains(&format!("{name}.schedule: ")));
        assert!(line.is_some_and(|line| line.contains(reason)), "{name}: {}", checked.report);
    }
}

#[test]
fn a_saved_failure_without_a_verdict_is_no_pass() {
    let (folder, file) = save_failure("undecided");
    // Something happens after more than a day of virtual time.
    rewrite_file(&file, |text| text.replace("nodes 1 ", "nodes 1 linger 90000s "));
    let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
    assert_eq!((checked.verdict, checked.tally.cases), (CheckVerdict::Unknown, CASES));
    assert!(checked.report.starts_with("saved: UNKNOWN "), "{}", checked.report);
    let reason = "terminates: the run was too long: it lasted 86400 s";
    let expected = format!("\n  unknown   {}: {reason}", file.display());
    assert!(checked.report.contains(&expected), "{}", checked.report);
}

/// Answers a get of `k2` with a value that was never written.
fn invent_a_value(event: &Event<Store>, io: &mut schism::Io<Store>) {
    if let Event::Request { id, op: Get(2) } = event {
        io.ok(*id, Some(5));
    }
}

#[test]
fn two_different_failures_are_both_saved_and_reported() {
    let folder = TempFolder::new("two");
    let first = check_saving_failures(&folder, invent_a_value).expect("it can be checked");
    assert_eq!(first.property.as_deref(), Some("linearizable"), "{}", first.report);
    // This panic takes two steps. It is found and shrunk first, but then the search arrives at the
    // failure that is saved already, which takes one.
    let quirk: Quirk = |event, io| {
        invent_a_value(event, io);
        match event {
            Event::Request { op: Put(1, _), .. } => io.disk().put("one", b"written"),
            Event::Request { op: Get(1), .. } if io.disk().get("one").is_some() => {
                panic!("a second bug")
            }
            _ => {}
        }
    };
    let checked = check_saving_failures(&folder, quirk).expect("it can be checked");
    let files = fs::read_dir(folder.0.join("saved")).expect("it was made");
    let texts: Vec<String> = files
        .map(|entry| entry.expect("it can be read").path())
        .inspect(|path| {
            assert!(checked.report.contains(&path.display().to_string()), "{}", checked.report);
        })
        .map(|path| fs::read_to_string(path).expect("it can be read"))
        .collect();
    assert_eq!(texts.len(), 2, "{texts:?}");
    for text in &texts {
        assert!(text.contains("\n# from   case "), "the hunt was not interrupted: {text}");
    }
    // Both are replayed next time. The report is about the panic, because it is judged first.
    let checked = check_saving_failures(&folder, quirk).expect("it can be checked");
    assert_eq!((checked.replayed.len(), checked.property.as_deref()), (2, Some("no panic")));
    assert!(checked.report.contains("\n  also      linearizable: "), "{}", checked.report);
}

#[test]
fn a_saved_failure_is_reported_before_a_new_one() {
    let folder = TempFolder::new("saved-first");
    let both: Quirk = |event, io| match event {
        Event::Request { op: Get(1), .. } => panic!("new"),
        Event::Request { id, op: Get(3) } => io.ok(*id, Some(777)),
        _ => {}
    };
    let old: Quirk = |event, io| {
        if let Event::Request { id, op: Get(3) } = event {
            io.ok(*id, Some(777));
        }
    };
    let saved = check_saving_failures(&folder, old).expect("it can be checked");
    let checked = check_saving_failures(&folder, both).expect("it can be checked");
    assert_eq!((checked.property, checked.clause), (saved.property, saved.clause));
    assert!(checked.report.contains("\n  also      no panic: "), "{}", checked.report);
}

fn mark_as_known(file: &Path, reason: &str) {
    rewrite_file(file, |text| format!("# known-failure {reason}\n{text}"));
}

#[test]
fn a_known_failure_is_shown_and_fails_no_test() {
    let (folder, file) = save_failure("known");
    mark_as_known(&file, "key 2 is unlucky");
    let checked = check_saving_failures(&folder, |event, _| panic_on_key_2(event))
        .expect("it can be checked");
    assert_eq!((checked.verdict, checked.tally.cases), (CheckVerdict::Pass, CASES));
    assert!(checked.summary.contains("key 2 is unlucky"), "{}", checked.summary);
    let fixed = check_saving_failures(&folder, no_quirk).expect("it can be checked");
    assert!(fixed.summary.contains("no longer occurs"), "{}", fixed.summary);
}

#[test]
fn a_known_failure_hides_no_other() {
    let (folder, file) = save_failure("known-and-new");
    mark_as_known(&file, "key 2 is unlucky");
    let checked = check_saving_failures(&folder, |event, _| {
        panic_on_key_2(event);
        assert!(!matches!(event, Event::Request { op: Get(1), .. }));
    });
    let checked = checked.expect("it can be checked");
    assert_eq!(checked.verdict, CheckVerdict::Fail);
    assert_ne!(checked.clause, Some(format!("saved.rs:{PANICS_LINE}")));
}

#[test]
fn a_known_panic_stays_known_if_only_its_line_changes() {
    let (folder, file) = save_failure("known-and-moved");
    mark_as_known(&file, "key 2 is unlucky");
    rewrite_file(&file, |text| text.replace(&format!("saved.rs:{PANICS_LINE}"), "saved.rs:1"));
    let verdict = || {
        let checked = check_saving_failures(&folder, |event, _| panic_on_key_2(event));
        checked.expect("it can be checked").verdict
    };
    assert_eq!(verdict(), CheckVerdict::Pass);
    rewrite_file(&file, |text| format!("# message 0123456789abcdef\n{text}"));
    assert_eq!(verdict(), CheckVerdict::Fail);
}

#[test]
fn a_mark_needs_a_reason() {
    let (folder, file) = save_failure("known-without-reason");
    mark_as_known(&file, "");
    let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
    assert_ne!(checked.verdict, CheckVerdict::Pass);
    assert!(checked.report.contains("needs a reason"), "{}", checked.report);
}

#[test]
fn a_file_whose_check_no_longer_works_guards_nothing() {
    for (failure, reason) in [
        ("coherent: stale", "it failed `coherent`, which this target does not check"),
        ("reference: one leader in a term", "it failed `reference`, which got no facts to judge"),
    ] {
        let (folder, file) = save_failure("unchecked");
        rewrite_file(&file, |text| format!("# fails  {failure}\n{text}"));
        let checked = check_saving_failures(&folder, no_quirk).expect("it can be checked");
        assert_eq!(
            (checked.verdict, checked.tally.saved.passing_saved_failures),
            (CheckVerdict::Pass, 0)
        );
        let summary = &checked.summary;
        assert!(summary.contains(reason) && summary.contains("guards nothing"), "{summary}");
    }
}

#[test]
fn a_replay_is_a_fix_only_with_the_facts_of_its_clause() {
    use schism_reference::Clause::{OneLeader, SnapshotIsApplied};
    for (clause, expected) in [(OneLeader, [0, 0]), (SnapshotIsApplied, [3, 125])] {
        let text =
            format!("# target raft-rs\n# fails  reference: {}\nnodes 3 quiet", clause.name());
        let replay = |option| crate::cli::schism_with_input(&["replay", "-", option], &text).0;
        assert_eq!(["--json", "--bisect"].map(replay), expected);
    }
}

/// A property whose failures do not have its name.
struct Renamed<P>(P);

impl<P: Property<Store>> Property<Store> for Renamed<P> {
    fn name(&self) -> &str {
        "renamed"
    }

    fn judge(&self, observation: &Observation<'_, Store>) -> Verdict {
        self.0.judge(observation)
    }
}

#[test]
fn a_property_whose_failures_have_another_name_can_be_fixed() {
    for is_renamed in [false, true] {
        let folder = TempFolder::new("other-name");
        let [broken, fixed] = [false, true].map(|holds| {
            let mut check = isolated_check(store(no_quirk), "saved", 10).nodes(1);
            check.settings().save = Some(folder.0.clone());
            let property = Always::new("it holds", move |_| holds);
            check = if is_renamed {
                check.property(Renamed(property))
            } else {
                check.property(property)
            };
            check.try_run(&mut |_| {}).expect("it can be checked")
        });
        assert_eq!(broken.verdict, CheckVerdict::Fail);
        assert_eq!(fixed.tally.saved.passing_saved_failures, 1, "{}", fixed.report);
    }
}

#[test]
fn a_fix_needs_no_data_that_its_property_did_not_ask_for() {
    let text = include_str!("../impl-adapter/raft/known/SM02.schedule");
    let (code, report, _) =
        crate::cli::schism_with_input(&["replay", "-", "--target=raft-rs"], text);
    assert_eq!(code, 0, "{report}");
}

#[test]
fn a_step_without_which_the_run_fails_differently_does_not_make_the_failure_vanish() {
    let quirk: Quirk = |event, io| {
        if let Event::Request { op: Put(key @ (2 | 3), _), .. } = event {
            assert!(io.disk().get("seen").is_none() || *key == 2, "after key 2");
            assert!(*key == 2, "alone");
            io.disk().put("seen", b"yes");
        }
    };
    let mut check = isolated_check(store(quirk), "saved", CASES).linearizable();
    let steps = "nodes 1 quiet; @0ms c0 -> n1 put k2 1; @+10ms c0 -> n1 put k3 1";
    check.settings().replay = Some(steps.to_owned());
    let report = check.try_run(&mut |_| {}).expect("it can be read").report;
    assert!(report.contains("no step can be removed, but for 1 of 2"), "{report}");
}
