//! Rules for the repository that neither the compiler nor clippy checks. Each rule is also tested
//! with a small example that breaks it.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

mod circles;
mod despite_stalls;
mod kernel;
mod language;
mod links;
mod stages;

/// A place that breaks a rule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Violation {
    path: String,
    line: usize,
    reason: String,
}

impl Violation {
    fn new(path: &str, line: usize, reason: impl Into<String>) -> Violation {
        Violation { path: path.to_owned(), line, reason: reason.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.path, self.line, self.reason)
    }
}

/// Fails with a list of all violations.
#[track_caller]
fn assert_none(mut violations: Vec<Violation>) {
    violations.sort();
    violations.dedup();
    let lines = to_strings(&violations);
    assert!(lines.is_empty(), "{} violations:\n{}", lines.len(), lines.join("\n"));
}

fn to_strings(violations: &[Violation]) -> Vec<String> {
    violations.iter().map(ToString::to_string).collect()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The files of the repository with this ending, sorted, as paths relative to its root.
pub(crate) fn files(ending: &str) -> Vec<String> {
    fn collect(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).expect("the repository can be read") {
            let path = entry.expect("the repository can be read").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir() {
                if name != "target" && !name.starts_with('.') && !path.is_symlink() {
                    collect(&path, ending, found);
                }
            } else if name.ends_with(ending) {
                found.push(path);
            }
        }
    }
    let mut found = Vec::new();
    collect(root(), ending, &mut found);
    let relative = |path: &PathBuf| {
        let path = path.strip_prefix(root()).expect("it is below the root");
        path.to_string_lossy().replace('\\', "/")
    };
    let mut paths: Vec<String> = found.iter().map(relative).collect();
    paths.sort();
    paths
}

pub(crate) fn text(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

const FILE_LINES_MAX: usize = 1_000;

fn long_file(path: &str, text: &str) -> Option<Violation> {
    let lines = text.lines().count();
    let reason = format!("has {lines} lines, at most {FILE_LINES_MAX} are allowed");
    (lines > FILE_LINES_MAX).then(|| Violation::new(path, lines, reason))
}

fn without_header(path: &str, text: &str) -> Option<Violation> {
    let reason = "must begin with `//!` and one or two sentences that say what the file is for";
    (!text.starts_with("//! ")).then(|| Violation::new(path, 1, reason))
}

#[test]
fn source_files_have_a_header_and_at_most_1000_lines() {
    let sources = files(".rs");
    assert!(sources.len() > 100, "{sources:?}");
    let check = |path: &String| {
        let text = text(path);
        [long_file(path, &text), without_header(path, &text)]
    };
    assert_none(sources.iter().flat_map(check).flatten().collect());
    assert!(long_file("a.rs", &"x\n".repeat(1_001)).is_some());
    assert!(without_header("a.rs", "use b;\n").is_some());
}

/// The packages in a manifest's dependency tables, each with its line.
fn dependencies(manifest: &str) -> Vec<(usize, String)> {
    let mut in_table = false;
    let mut found = Vec::new();
    for (number, line) in (1..).zip(manifest.lines()) {
        let line = line.trim();
        if line.starts_with('[') {
            in_table = line.ends_with("dependencies]") && line != "[workspace.dependencies]";
        } else if in_table && !line.starts_with('#') && line.contains('=') {
            let name = line.split(['=', '.', ' ']).next().unwrap_or(line);
            found.push((number, name.trim().to_owned()));
        }
    }
    found
}

const REASONS: &str = "docs/dependencies.md";

/// Dependencies without a row in the table of docs/dependencies.md, and rows without a dependency.
fn unexplained(manifests: &[(String, String)], page: &str) -> Vec<Violation> {
    // The first cell of a row names one or more packages.
    let row = |(number, line): (usize, &str)| {
        let (names, _) = line.strip_prefix("| `")?.split_once("` | ")?;
        Some(names.split("`, `").map(|name| (number, name.to_owned())).collect::<Vec<_>>())
    };
    let rows: Vec<_> = (1..).zip(page.lines()).filter_map(row).flatten().collect();
    let mut violations = Vec::new();
    let mut used = Vec::new();
    for (path, manifest) in manifests {
        for (line, name) in dependencies(manifest) {
            if !name.starts_with("schism") && !rows.iter().any(|(_, known)| *known == name) {
                let reason = format!("add the reason for `{name}` to the table in {REASONS}");
                violations.push(Violation::new(path, line, reason));
            }
            used.push(name);
        }
    }
    for (line, name) in rows.iter().filter(|(_, name)| !used.contains(name)) {
        let reason = format!("no package depends on `{name}`");
        violations.push(Violation::new(REASONS, *line, reason));
    }
    violations
}

#[test]
fn every_dependency_has_a_reason() {
    let manifests: Vec<_> =
        files("Cargo.toml").into_iter().map(|p| (p.clone(), text(&p))).collect();
    assert_none(unexplained(&manifests, &text(REASONS)));
    let manifest = "[dependencies]\nserde = \"1\"\nclap.workspace = true\n[features]\ncli = []\n";
    let page = "# Dependencies\n| `clap`, `rand` | arguments and numbers |\n";
    assert_eq!(
        to_strings(&unexplained(&[("a/Cargo.toml".to_owned(), manifest.to_owned())], page)),
        [
            "a/Cargo.toml:2: add the reason for `serde` to the table in docs/dependencies.md",
            "docs/dependencies.md:2: no package depends on `rand`",
        ]
    );
}
