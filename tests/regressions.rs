//! Checks the saved failures that are committed under `proptest-regressions/`. Each must be
//! readable and belong to an existing target or test, because otherwise it is never replayed.

use schism::spec::kv;
use schism::spec::map;
use schism::{Schedule, saved_failure};
use std::fs;
use std::path::{Path, PathBuf};

/// Targets of the command that may have saved failures, besides the mutants.
const TARGETS: [&str; 2] = ["raft-rs", "foca"];

fn committed_failures() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for home in [".", "model", "impl-adapter"] {
        // A package without saved failures has no folder for them.
        let Ok(folders) = fs::read_dir(root.join(home).join("proptest-regressions")) else {
            continue;
        };
        for folder in folders.map(|folder| folder.expect("it can be read").path()) {
            let entries = fs::read_dir(&folder).expect("only folders stand there");
            files.extend(entries.map(|entry| entry.expect("it can be read").path()));
        }
    }
    files.sort();
    files
}

/// Whether a target of the command, a mutant or a test has this name and would replay its saved
/// failures.
fn is_known(target: &str, sources: &str) -> bool {
    let function = target.rsplit("::").next().unwrap_or(target);
    let mutant = target.strip_prefix("mutant:").unwrap_or(target);
    TARGETS.contains(&target)
        || schism_cli::mutants().any(|card| card.id == mutant)
        || sources.contains(&format!("fn {function}()"))
        || sources.contains(&format!(".named(\"{target}\")"))
}

/// Describes what is wrong with a saved failure. `None` if it is valid.
fn find_problem(path: &Path, sources: &str) -> Option<String> {
    let saved = match saved_failure::read(path) {
        Ok(saved) => saved,
        Err(error) => return Some(error.to_string()),
    };
    let of = |what: &str| Some(format!("{}: {what}", path.display()));
    if path.extension().is_none_or(|ending| ending != "schedule") {
        return of("is no saved failure");
    }
    // The operations are those of a map or of a store with put and get. Neither parser reads all
    // operations of the other.
    let read: Result<Schedule<map::Op>, _> = saved.text.parse();
    if let (Err(error), Err(_)) = (read, saved.text.parse::<Schedule<kv::Op>>()) {
        return of(&error.to_string());
    }
    let Some(target) = saved.target else { return of("does not say whose failure it is") };
    if !is_known(&target, sources) {
        return of(&format!("nothing is called {target}: who would replay it?"));
    }
    let folder = path.parent().and_then(Path::file_name).map(|name| name.to_string_lossy());
    if folder.as_deref() != Some(&*saved_failure::folder_name(&target)) {
        return of(&format!("is a failure of {target} and does not stand in its folder"));
    }
    None
}

/// The text of all Rust files of the repository.
fn sources() -> String {
    crate::tidy::files(".rs").iter().map(|path| crate::tidy::text(path)).collect()
}

#[test]
fn every_committed_failure_is_readable_and_gets_replayed() {
    let sources = sources();
    let troubles: Vec<String> =
        committed_failures().iter().filter_map(|path| find_problem(path, &sources)).collect();
    assert!(troubles.is_empty(), "{}", troubles.join("\n"));
}

#[test]
fn failures_that_are_never_replayed_are_reported() {
    let home = crate::bad_input::TempFolder::new("committed");
    let write = |folder: &str, name: &str, text: &str| {
        let place = home.0.join(folder);
        fs::create_dir_all(&place).expect("a temporary folder can be written");
        fs::write(place.join(name), text).expect("a temporary folder can be written");
        find_problem(&place.join(name), "fn a_store_holds() {")
            .map(|problem| problem.replace("\\", "/"))
    };
    let problem_with = |folder: &str, name: &str, text: &str| {
        let problem = write(folder, name, text).expect("it is in trouble");
        problem.rsplit_once(".schedule: ").map_or(problem.clone(), |(_, why)| why.to_owned())
    };
    let good = "# target raft-rs\nnodes 3 quiet\n";
    assert_eq!(write("raft-rs", "1.schedule", good), None);
    let test = "# target store::a_store_holds\nnodes 3 quiet\n";
    assert_eq!(write("store.a_store_holds", "1.schedule", test), None);
    assert_eq!(
        problem_with("raft-rs", "2.schedule", "# target raft-rs\nnodes x\n"),
        "line 2, column 7: expected a number of nodes, such as 3, found `x`"
    );
    assert_eq!(
        problem_with("raft-rs", "3.schedule", "nodes 3 quiet\n"),
        "does not say whose failure it is"
    );
    assert_eq!(
        problem_with("gone", "4.schedule", "# target gone\nnodes 3 quiet\n"),
        "nothing is called gone: who would replay it?"
    );
    assert_eq!(
        problem_with("elsewhere", "5.schedule", good),
        "is a failure of raft-rs and does not stand in its folder"
    );
    assert!(problem_with("raft-rs", "6.txt", good).ends_with("6.txt: is no saved failure"));
}

#[test]
fn a_restart_with_a_snapshot_in_place_of_an_equally_long_log_refines_raft() {
    let file =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/testdata/snapshot-replaces-log.schedule");
    let arguments = ["schism", "replay", file, "--target=raft-rs-async", "--refines=raft"];
    let mut report = Vec::new();
    schism_cli::command().main_with(&arguments, &mut report, &mut Vec::new());
    let report = String::from_utf8_lossy(&report);
    assert!(report.starts_with("raft-rs-async: passed"), "{report}");
}
