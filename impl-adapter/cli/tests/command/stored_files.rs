//! Each reader refuses a file of a later release, and names the files that it leaves out.

use crate::init::expect;
use crate::support::Folder;

const LATER: &str = "which needs a later release of Schism";
const SEARCH: &str = "schism check raft-rs --cases 20 --jobs 1 --seed 1";

/// A directory with a copy of these files of the releases.
fn with_released(name: &str, files: &[&str]) -> Folder {
    let folder = Folder::new(name);
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/files");
    for file in files {
        expect(&folder, &format!("cp -R '{root}/{file}' ."), 0, "");
    }
    folder
}

#[test]
fn results_of_a_later_version_are_refused() {
    let folder = with_released("later-results", &["d76bcea7/runs/warned.toml"]);
    folder.file("later.json", r#"{"version":2,"renamed":[]}"#);
    for command in [
        "matrix raft-rs --only crashes --cases 1 --compare later.json",
        "resilience --read later.json",
        "report warned.toml --compare later.json",
    ] {
        expect(&folder, &format!("schism {command}"), 2, &format!("version 2, {LATER}"));
    }
    let report = "mkdir later; cp later.json later/run.json; schism report later";
    expect(&folder, report, 3, "run.json: it has version 2");
}

#[test]
fn a_regression_file_of_a_later_format_is_refused_for_rust_nodes_too() {
    let folder = Folder::new("later-format");
    folder.file("a.schedule", "# target raft-rs\n# fails  a: b\n# format 99\nnodes 3 quiet");
    expect(&folder, "schism replay a.schedule", 2, &format!("format 99, {LATER}"));
    folder.file("b.schedule", "# target raft-rs\n# format 12 (text)\nnodes 3 quiet");
    expect(&folder, "schism replay b.schedule", 2, &format!("format 12, {LATER}"));
    let save = "mkdir -p saved/raft-rs; cp a.schedule saved/raft-rs";
    expect(&folder, &format!("{save}; {SEARCH} --save saved"), 3, LATER);
}

#[test]
fn a_regression_file_with_another_extension_is_named() {
    let folder = Folder::new("other-extension");
    folder.file("a.schedule.txt", "# fails  a: b\nnodes 3 quiet");
    folder.file("README", "These are the saved failures.");
    let command =
        format!("mkdir -p saved/raft-rs; mv a.* README saved/raft-rs; {SEARCH} --save saved");
    let report = expect(&folder, &command, 0, "a.schedule.txt is not replayed");
    assert!(!report.contains("README"), "{report}");
}

#[test]
fn a_search_names_the_files_of_its_corpus_that_it_does_not_use() {
    let folder = Folder::new("unused-corpus");
    for (text, reason) in [
        ("nodes 3 quiet; @never", "00.schedule: "),
        ("# format 99\nnodes 3 quiet", LATER),
        ("# format 12 (text)\nnodes 3 quiet", "00.schedule: it has format 12"),
        ("nodes 40 quiet", "does not use its number of nodes"),
    ] {
        folder.file("00.schedule", text);
        let command = format!("mkdir -p all/raft-rs; mv 00.* all/raft-rs; {SEARCH} --corpus all");
        let report = expect(&folder, &command, 0, "1 file of the corpus");
        assert!(report.contains(reason), "{report}");
    }
}

#[test]
fn a_report_names_the_files_that_it_leaves_out() {
    let folder = with_released("damaged-run", &["d76bcea7/runs/fatal.toml"]);
    let damage = "mkdir runs; mv fatal.toml/* runs/one; ln -s .. runs/linked; cd runs/one
        mkdir -p corpus; printf '\\377' >corpus/00.schedule; echo { >page.json; rm run.schedule";
    expect(&folder, damage, 0, "");
    let report = expect(&folder, "schism report runs --corpus merged", 1, "");
    for name in ["linked", "00.schedule", "page.json", "run.schedule"] {
        assert!(report.contains(&format!("{name} is left out: ")), "{name}: {report}");
    }
}
