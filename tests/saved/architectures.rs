//! Saved failures on other platforms. That of a Rust node has the same trace everywhere. That of the simulated kernel
//! records its architecture, and a pass on another one shows no fix.

use super::rewrite_file;
use crate::bad_input::TempFolder;
use crate::nodes::{Quirk, no_quirk, store};
use crate::{golden, isolated_check, tidy};
use schism::Event;
use schism::check::{CheckReport, CheckVerdict, ReplayResult};
use schism::spec::kv::Put;
use schism_search::saved_failure::{SavedFailure, read};
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

#[test]
fn committed_files_have_the_same_digests_on_each_platform_and_with_both_line_ends() {
    let mut mutants = schism_raft::targets::mutant_checks();
    mutants.extend(schism_foca::targets::mutant_checks());
    golden::check_lines("regression_digests.txt", |line| {
        let (_, path) = line.split_once("  ").expect("a digest, two spaces, a path");
        let text = tidy::text(path);
        let [digest, with_crlf] = [text.clone(), text.replace('\n', "\r\n")].map(|text| {
            let saved = SavedFailure::parse(&text);
            let name =
                saved.target.as_deref().and_then(|it| it.strip_prefix("mutant:")).expect(path);
            let mutant = mutants.iter().find(|(it, _)| [it.id, it.name].contains(&name));
            let (result, run) = mutant.expect(path).1.subject.replay(&saved);
            assert!(matches!(result, ReplayResult::SameFailure(_)), "{path}: {result:?}");
            run.expect(path).1
        });
        assert_eq!(digest, with_crlf, "{path}");
        format!("{digest}  {path}")
    });
}

const UNLUCKY_KEY: Quirk =
    |event, _| assert!(!matches!(event, Event::Request { op: Put(2, _), .. }));

/// The check of a store that claims to run on the simulated kernel, as a tokio service does.
fn service(folder: &TempFolder, quirk: Quirk) -> schism::Check<crate::nodes::Store> {
    let mut check = isolated_check(store(quirk), "service", 30).nodes(1).linearizable();
    check.settings().save = Some(folder.0.clone());
    check.with_kernel()
}

fn replay(folder: &TempFolder, quirk: Quirk, file: &Path) -> CheckReport {
    let saved = read(file).expect("it is there");
    service(folder, quirk).replay(&saved, Some(file), "the file").expect("it can be read")
}

/// Saves a failure, and changes its architecture.
fn save_foreign_failure(folder: &TempFolder, quirk: Quirk) -> PathBuf {
    let checked = service(folder, quirk).try_run(&mut |_| {}).expect("it can be checked");
    let file = checked.counterexample.and_then(|found| found.file).expect(&checked.report);
    rewrite_file(&file, |text| text.replace(&format!("# arch   {ARCH}\n"), "# arch   s390x\n"));
    file
}

#[test]
fn a_pass_on_another_architecture_is_no_fix_until_the_file_names_it() {
    let folder = TempFolder::new("foreign-pass");
    let file = save_foreign_failure(&folder, UNLUCKY_KEY);
    assert_eq!(replay(&folder, UNLUCKY_KEY, &file).verdict, CheckVerdict::Fail);

    let doubted = replay(&folder, no_quirk, &file);
    assert_eq!(doubted.verdict, CheckVerdict::Unknown, "{}", doubted.report);
    assert!(matches!(doubted.neighbours(), [(_, it)] if it.tried > 0), "{}", doubted.report);
    let search = service(&folder, no_quirk).try_run(&mut |_| {}).expect("it can be checked");
    assert_eq!(search.verdict, CheckVerdict::Pass, "{}", search.report);
    assert!(matches!(search.replayed[..], [(_, ReplayResult::Unknown(_))]), "{}", search.report);

    let comment = format!("# arch   s390x {ARCH}");
    let [(_, ReplayResult::Unknown(reason))] = &doubted.replayed[..] else {
        panic!("{}", doubted.report)
    };
    assert!(reason.contains("it was saved on s390x") && reason.contains(&comment), "{reason}");
    rewrite_file(&file, |text| text.replace("# arch   s390x", &comment));
    let accepted = replay(&folder, no_quirk, &file);
    assert_eq!(accepted.verdict, CheckVerdict::Pass, "{}", accepted.report);
}

#[test]
fn a_known_failure_of_another_architecture_is_not_said_to_be_gone() {
    let folder = TempFolder::new("foreign-known");
    super::mark_as_known(&save_foreign_failure(&folder, UNLUCKY_KEY), "key 2 is unlucky");
    let search = service(&folder, no_quirk).try_run(&mut |_| {}).expect("it can be checked");
    let report = &search.report;
    assert!(report.contains("s390x") && !report.contains("no longer occurs"), "{report}");
}

#[test]
fn a_neighbour_finds_the_failure_of_another_architecture() {
    // The bug needs certain random numbers, so another seed stands for the other timing.
    let bug: Quirk = |event, io| {
        assert!(
            !matches!(event, Event::Request { op: Put(2, _), .. })
                || io.draw("luck").is_multiple_of(2)
        );
    };
    let folder = TempFolder::new("foreign-neighbour");
    let file = save_foreign_failure(&folder, bug);
    let saved = read(&file).expect("it is there").text;
    let comments = saved.lines().take_while(|line| line.starts_with('#'));
    let comments = Vec::from_iter(comments).join("\n");
    let by_neighbours = (1..=8).filter(|seed| {
        let text = format!("{comments}\nnodes 1 seed {seed} quiet; @1ms c0 -> n1 put k2 1");
        std::fs::write(&file, text).expect("it can be written");
        let checked = replay(&folder, bug, &file);
        assert_eq!(checked.verdict, CheckVerdict::Fail, "{}", checked.report);
        !checked.neighbours().is_empty()
    });
    assert!(by_neighbours.count() > 0);
}

#[test]
fn the_failure_of_a_rust_node_names_no_architecture() {
    let (_folder, file) = super::save_failure("no-architecture");
    assert!(!read(&file).expect("it is there").text.contains("# arch"));
}
