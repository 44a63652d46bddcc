//! A saved failure that passes with another trace counts as fixed only if its neighbours pass, too. A change of the
//! seed in its file stands for a change of the code that leaves the bug in place.

use super::{check_saving_failures, save_failure};
use crate::bad_input::TempFolder;
use crate::cli::{schism, schism_with_input};
use schism::Event;
use schism::check::CheckVerdict;
use schism::spec::kv::Put;
use serde_json::Value;
use std::fs;

/// A stale read of `mutant:leader-local-read` under the seed 0, where n2 leads first. With this seed, it passes.
const OUTDATED: &str = "\
# target mutant:leader-local-read
# fails  linearizable: stale read
# trace  0000000000000001
# took   3 steps took effect
# near   5 of 50 neighbours failed
nodes 3  seed 3  quiet  survives partitions
  @170ms    isolate n2
  @elected  c2 -> n1  put k2 3
  @acked 2  c2 -> n2  get k2
";

/// Writes [`OUTDATED`] among the saved failures of a target, and returns its path.
fn outdated_file(folder: &TempFolder, target: &str) -> String {
    let path = folder.0.join(target).join("old.schedule");
    fs::create_dir_all(folder.0.join(target)).expect("a temporary folder can be written");
    fs::write(&path, OUTDATED).expect("a temporary folder can be written");
    path.display().to_string()
}

fn read(path: &str) -> String {
    fs::read_to_string(path).expect("it is there")
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<&str>>().join(" ")
}

#[test]
fn a_replay_fails_by_a_neighbour_and_one_command_updates_the_file() {
    let folder = TempFolder::new("neighbour-replay");
    let file = outdated_file(&folder, "any");
    assert_eq!(schism(&["replay", &file, "--no-neighbours"]).0, 0);
    assert_eq!(schism(&["replay", &file, "--bisect"]).0, 1);
    let (code, json, report) = schism(&["replay", &file, "--json"]);
    let result: Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!((code, &result["replay"]), (1, &"same failure".into()), "{report}");
    let number = result["neighbours"]["failing"].as_u64().expect("a neighbour fails");
    assert!(words(&report).contains(&format!("this run is their neighbour {number} ")), "{report}");
    assert_eq!(read(&file), OUTDATED);

    let update = report.lines().find_map(|line| line.strip_prefix("  update    schism "));
    // A path on Windows is quoted.
    let update = update.expect(&report).split(' ').map(|word| word.trim_matches('\''));
    let (code, report, _) = schism(&update.collect::<Vec<&str>>());
    assert!(code == 0 && report.contains(&format!("similar schedule {number} fails")), "{report}");
    assert!(read(&file).contains(" neighbours failed\n# needs "), "{}", read(&file));
    assert_eq!(schism(&["replay", &file, "--no-neighbours"]).0, 1);
}

#[test]
fn a_small_case_finds_the_bug_that_the_saved_steps_cannot_reach() {
    let folder = TempFolder::new("small-case-replay");
    let file = outdated_file(&folder, "any");
    // Its step waits for an event that never happens.
    let text = "# target mutant:entries-not-synced\n# fails  reference: durable entries stay\n\
        # trace  01\n# near   50 of 50 neighbours failed\n\
        nodes 3 quiet survives power-loss; @down n3 power-loss n2";
    fs::write(&file, text).expect("a temporary folder can be written");
    let (code, report, _) = schism(&["replay", &file]);
    assert!(code == 1 && words(&report).contains("this run is a small case"), "{report}");
    let (code, report, _) = schism(&["replay", &file, "--target", "raft-rs"]);
    assert!(code == 0 && words(&report).contains("small cases did not show it"), "{report}");
    assert_eq!(schism(&["shrink", "--refresh", &file, "--cases", "5"]).0, 0);
    assert_eq!(schism(&["replay", &file, "--no-neighbours"]).0, 1);
}

#[test]
fn confirm_finds_what_the_regression_test_finds() {
    let arguments = ["confirm", "-", "--cases", "1", "--seed", "2", "--no-save", "--json"];
    let (code, json, report) = schism_with_input(&arguments, OUTDATED);
    let result: Value = serde_json::from_str(&json).expect("it is JSON");
    assert!(code == 1 && report.contains("it passes but similar schedules fail"), "{report}");
    assert!(result["neighbours"].as_u64() > Some(1) && result["same_failure"] == 1, "{result}");
}

#[test]
fn small_cases_confirm_a_fix_after_which_the_claim_of_progress_does_not_apply() {
    let saved = schism_search::saved_failure::SavedFailure::parse(
        "# fails  available: the healthy nodes take no writes\n# trace  01\n# format 7
# took   3 steps took effect\n# near   50 of 50 neighbours failed
nodes 3 quiet survives crashes down:2
@elected crash n1; @+0ms crash n2; @+0ms available majority within 5s",
    );
    let confirm = |mut check: schism::Check<_>| {
        (check.settings().effort.cases, check.settings().save) = (2, None);
        check.seed(1).confirm(&saved, None, &mut |_| {}).expect("it can be read").0.verdict
    };
    let raft = || schism_raft::targets::raft_check(schism_raft::Config::default());
    let claim = "majority within 5s".parse().expect("it is a claim");
    assert_eq!(confirm(raft().availability(claim)), CheckVerdict::Pass);
    assert_eq!(confirm(raft()), CheckVerdict::Unknown);
}

#[test]
fn a_pass_counts_the_neighbours_now_and_when_the_failure_was_saved() {
    for (rate, expected) in [
        (
            "5 of 50",
            "104 neighbours of the saved failure ran, and none failed as saved; when it was saved, 5 of 50 failed",
        ),
        (
            "51 of 50",
            "600 neighbours of the saved failure ran, and none failed as saved; how many failed when it was saved is not recorded",
        ),
    ] {
        let text = OUTDATED.replace("5 of 50", rate);
        let (code, report, _) = schism_with_input(&["replay", "-", "--target", "raft-rs"], &text);
        assert!(code == 0 && words(&report).contains(expected), "{report}");
    }
}

#[test]
fn a_check_fails_by_a_neighbour_and_leaves_the_file_alone() {
    let folder = TempFolder::new("neighbour-check");
    let file = outdated_file(&folder, "mutant-leader-local-read");
    let save = folder.0.display().to_string();
    let check = ["check", "mutant:leader-local-read", "--cases=1", "--seed=1", "--save", &save];
    let (code, report, _) = schism(&check);
    let update = format!("shrink --refresh {}\n", schism_core::quote::shell(&file));
    assert!(code == 1 && report.contains(&update), "{report}");
    assert_eq!(read(&file), OUTDATED);
    let (_, report, _) = schism(&[&check[..], &["--no-neighbours"]].concat());
    assert!(!report.contains("--refresh"), "{report}");
}

#[test]
fn a_neighbour_that_breaks_the_same_property_fails_unless_that_is_known() {
    let (folder, file) = save_failure("neighbour-note");
    // Only a neighbour repeats a put with the same value.
    let quirk: crate::nodes::Quirk = |event, io| {
        if let Event::Request { op: Put(2, value), .. } = event {
            assert!(io.disk().get(&value.to_string()).is_none(), "the same put again");
            io.disk().put(&value.to_string(), b"seen");
        }
    };
    let check = || check_saving_failures(&folder, quirk).expect("it can be checked");
    let failed = check();
    assert_eq!(failed.verdict, CheckVerdict::Fail);
    assert!(words(&failed.report).contains("the same property still fails"), "{}", failed.report);
    super::mark_as_known(&file, "this mark is for another failure");
    assert_eq!(check().verdict, CheckVerdict::Fail);

    let clause = failed.clause.expect("it has failed");
    let mark = format!("# known-failure rare\n# fails  no panic: {clause}\nnodes 1 quiet");
    fs::write(file.with_file_name("mark.schedule"), mark).expect("it can be written");
    let checked = check();
    assert_eq!(checked.verdict, CheckVerdict::Pass, "{}", checked.report);
    let [(_, neighbours)] = checked.neighbours() else { panic!("{}", checked.report) };
    assert_eq!((neighbours.tried, neighbours.other_failures.len()), (50, 1));
    let note = "failed in another way, no panic: neighbours.rs:";
    assert!(words(&checked.summary).contains(note), "{}", checked.summary);
}

#[test]
fn a_file_with_the_same_trace_or_without_one_runs_alone() {
    let replay = |text: &str| {
        let (_, json, _) = schism_with_input(&["replay", "-", "--json"], text);
        serde_json::from_str::<Value>(&json).expect("it is JSON")
    };
    let written = replay(&OUTDATED.replace("# trace", "#"));
    let digest = written["digest"].as_str().expect("it has run");
    let same = replay(&OUTDATED.replace("0000000000000001", digest));
    assert_eq!([&written["neighbours"], &same["neighbours"]], [&Value::Null; 2]);
}

#[test]
fn a_crash_of_a_node_that_now_stops_at_an_error_makes_no_file_stale() {
    let replay = |first: &str| {
        let text = format!(
            "# target raft-rs\n# fails  linearizable: lost acknowledged write\n# took   3 steps took effect\n\
             nodes 3 quiet survives crashes disk-errors\n\
             @elected {first}; @+0ms c0 -> leader put k1 1; @+100ms crash n2"
        );
        schism_with_input(&["replay", "-"], &text)
    };
    let (code, report, _) = replay("disk n2 fails its next sync");
    assert!(code == 0 && report.contains("n2 has stopped at an error already"), "{report}");
    let (code, report, _) = replay("crash n2");
    assert!(code == 3 && report.contains("is stale"), "{report}");
}

/// A check like that of a user, whose search lacks the faults for its bug. The next test gives it a saved failure.
#[test]
fn a_short_search() {
    let mutant = schism_raft::mutants::find("leader-local-read").expect("it exists");
    let check = schism::check(mutant.boot(schism_raft::Config::default())).named("short");
    let mut check = check.survives(schism::Nemesis::new()).linearizable().cases(20).seed(1);
    check.settings().save = std::env::var_os("SAVED_FOR_TEST").map(Into::into);
    check.run();
}

#[test]
fn a_test_rewrites_its_file_only_on_request() {
    let folder = TempFolder::new("neighbour-test");
    let file = outdated_file(&folder, "short");
    let run = |variables: &[(&str, &str)]| {
        let mut test = crate::this_binary();
        test.args(["saved::neighbours::a_short_search", "--exact", "--nocapture"]);
        test.env("SAVED_FOR_TEST", &folder.0).env("CARGO_TARGET_DIR", &folder.0);
        let ran = test.env_remove("PROPTEST_CASES").envs(variables.iter().copied()).output();
        let ran = ran.expect("it runs");
        (ran.status.success(), String::from_utf8_lossy(&ran.stderr).into_owned())
    };
    assert!(run(&[("SCHISM_NEIGHBOURS", "0")]).0);
    let (has_passed, report) = run(&[]);
    let update = "  update    SCHISM=refresh cargo test saved::neighbours::a_short_search\n";
    assert!(!has_passed && report.contains(update), "{report}");
    assert_eq!(read(&file), OUTDATED);
    run(&[("SCHISM", "refresh")]);
    assert!(!run(&[("SCHISM_NEIGHBOURS", "0")]).0, "{}", read(&file));
}

#[test]
fn shrinking_prefers_roles_and_events_to_nodes_and_times() {
    let (code, json, report) =
        schism_with_input(&["shrink", "-", "--json"], &OUTDATED.replace("seed 3", ""));
    let result: Value = serde_json::from_str(&json).expect("it is JSON");
    let schedule = words(result["schedule"].as_str().expect(&report));
    let has_roles = schedule.contains("isolate leader @elected c2 -> leader put k2 ");
    assert!(code == 0 && has_roles && schedule.contains("partitions @elected "), "{schedule}");
}

#[test]
#[ignore = "needs half a minute"]
fn soak_saved_failures_of_mutants_outlive_other_seeds_and_pass_once_repaired() {
    let mutants = "vote-forgotten entries-not-synced overwrite-not-saved ack-without-quorum \
                   leader-local-read read-index-ignored log-overstated restart-commits-all";
    let (mut failing, mut failing_alone) = (0, 0);
    for mutant in mutants.split(' ') {
        let folder = TempFolder::new(&format!("outlive-{mutant}"));
        let (target, save) = (format!("mutant:{mutant}"), folder.0.display().to_string());
        let (_, json, report) = schism(&["check", &target, "--seed=1", "--save", &save, "--json"]);
        let result: Value = serde_json::from_str(&json).expect("it is JSON");
        let text = read(result["counterexample"]["file"].as_str().expect(&report));
        let (comments, steps) = text.split_once("\nnodes ").expect("it has a header");
        let mut schedule: schism::Schedule<schism::spec::map::Op> =
            format!("nodes {steps}").parse().expect("it is a schedule");
        for seed in 101..=110 {
            schedule.seed = schism::seed::Seed(seed);
            let text = format!("{comments}\n{schedule}");
            let replay = |option: &str| schism_with_input(&["replay", "-", option], &text);
            failing += u32::from(replay("--bisect").0 == 1);
            failing_alone += u32::from(replay("--no-neighbours").0 == 1);
            let (code, report, _) = replay("--target=raft-rs");
            assert_eq!(code, 0, "{text}\n{report}");
        }
    }
    println!("{failing} of 80 replays fail, and {failing_alone} without neighbours");
    assert!(failing >= 76, "{failing} of 80");
}
