//! Finds the tests of a package in its sources. A running test cannot ask the other test binaries, which may not even be
//! built, and the sources are the same under every filter, feature and test runner.
//!
//! Macros are not expanded. A test that is not found here records that in the files which it saves.

use super::folder_name;
use super::owner::{entries, file_name};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Maximum depth of modules. `#[path]` can form a loop.
const DEPTH_MAX: usize = 16;

pub(super) struct Package {
    pub name: String,
    /// The name and the first file of each crate.
    crates: Vec<(String, PathBuf)>,
    binaries: OnceCell<BTreeMap<String, Binary>>,
}

/// The names in the sources of a test binary, each as a [`folder_name`].
#[derive(Default)]
pub(super) struct Binary {
    /// The paths of test functions, each with whether it calls `run`.
    pub tests: BTreeMap<String, bool>,
    /// The names that checks are given, and the paths of tests that macros may define.
    other_names: BTreeSet<String>,
    pub literals: BTreeSet<String>,
}

impl Package {
    /// `None` if the directory has no manifest of a package.
    pub(super) fn read(directory: &Path) -> Option<Package> {
        let manifest = format!("\n{}", fs::read_to_string(directory.join("Cargo.toml")).ok()?);
        let tables =
            || manifest.split("\n[").filter_map(|it| it.trim_start_matches('[').split_once(']'));
        let name = value(tables().find(|(kind, _)| *kind == "package")?.1, "name")?;
        let mut crates =
            Vec::from(["src/lib.rs", "src/main.rs"].map(|it| (name.clone(), directory.join(it))));
        for path in ["tests", "src/bin", "examples", "benches"]
            .iter()
            .flat_map(|it| entries(&directory.join(it)))
        {
            crates.push(match file_name(&path).strip_suffix(".rs") {
                Some(stem) => (stem.to_owned(), path),
                None => (file_name(&path), path.join("main.rs")),
            });
        }
        for (kind, table) in tables() {
            let path = match kind {
                "lib" => value(table, "path").or(Some("src/lib.rs".to_owned())),
                "test" | "bin" | "example" | "bench" => value(table, "path"),
                _ => None,
            };
            crates.extend(
                path.map(|path| {
                    (value(table, "name").unwrap_or(name.clone()), directory.join(path))
                }),
            );
        }
        crates.retain(|(_, file)| file.is_file());
        Some(Package { name, crates, binaries: OnceCell::new() })
    }

    pub(super) fn binaries(&self) -> &BTreeMap<String, Binary> {
        self.binaries.get_or_init(|| {
            let mut binaries: BTreeMap<String, Binary> = BTreeMap::new();
            for (name, file) in &self.crates {
                binaries.entry(name.replace('-', "_")).or_default().add_file(
                    file,
                    &file.with_file_name(""),
                    "",
                );
            }
            binaries
        })
    }

    pub(super) fn has(&self, binary: &str, name: &str) -> bool {
        self.binaries().get(binary).is_some_and(|binary| binary.has(name))
    }
}

/// The string that a table of a manifest has for a key.
fn value(table: &str, key: &str) -> Option<String> {
    let (_, text) =
        table.lines().filter_map(|line| line.split_once('=')).find(|it| it.0.trim() == key)?;
    text.split(['"', '\'']).nth(1).map(str::to_owned)
}

impl Binary {
    /// Whether a check has this name. An attribute such as `rstest` turns a function into a module of tests.
    pub(super) fn has(&self, name: &str) -> bool {
        let mut paths = name.match_indices('.').map(|(end, _)| &name[..end]).chain([name]);
        paths.any(|path| self.tests.contains_key(path) || self.other_names.contains(path))
    }

    /// Adds a module whose submodules are in `directory`. Its `prefix` is empty, or ends with a dot.
    fn add_file(&mut self, file: &Path, directory: &Path, prefix: &str) {
        let text = fs::read_to_string(file).unwrap_or_default();
        let tokens = tokens(&text);
        self.literals.extend(tokens.iter().filter_map(|it| it.strip_prefix('"')).map(folder_name));
        for (at, token) in tokens.iter().enumerate() {
            let end = match *token {
                "named" => ")",
                "aliases" => ";",
                _ => continue,
            };
            let arguments = tokens[at..].iter().take_while(|it| **it != end);
            self.other_names
                .extend(arguments.filter_map(|it| it.strip_prefix('"')).map(folder_name));
        }
        self.add_items(&tokens, (&file.with_file_name(""), directory), prefix);
    }

    /// A `#[path]` is relative to `base`.
    fn add_items(&mut self, mut rest: &[&str], (base, directory): (&Path, &Path), prefix: &str) {
        let (mut is_test, mut path) = (false, None);
        while !rest.is_empty() && prefix.matches('.').count() < DEPTH_MAX {
            match *rest {
                ["#", "[", "path", "=", file, ..] => path = file.strip_prefix('"'),
                ["#", "[", name, ..] if name != "cfg" && name != "doc" => {
                    is_test |= group(&rest[1..]).iter().any(|word| word.contains("test"));
                }
                ["fn", name, ..] if std::mem::take(&mut is_test) => {
                    let body = group(&rest[rest.iter().position(|it| *it == "{").unwrap_or(0)..]);
                    self.tests
                        .insert(folder_name(&format!("{prefix}{name}")), body.contains(&"run"));
                }
                ["mod", name, end, ..] => {
                    let (inner, prefix) = (directory.join(name), format!("{prefix}{name}."));
                    if end == "{" {
                        self.add_items(group(&rest[2..]), (&inner, &inner), &prefix);
                    } else if let Some(file) = path.take().map(|path| base.join(path)) {
                        self.add_file(&file, &file.with_file_name(""), &prefix);
                    } else {
                        self.add_file(&inner.with_extension("rs"), &inner, &prefix);
                        self.add_file(&inner.join("mod.rs"), &inner, &prefix);
                    }
                }
                [_, "!", "(" | "[" | "{", ..] => {
                    let words = group(&rest[2..]).iter();
                    self.other_names.extend(words.map(|word| format!("{prefix}{word}")));
                }
                _ => {}
            }
            rest = &rest[1 + group(rest).len()..];
        }
    }
}

/// The tokens between a bracket at the start and its counterpart; none if there is no bracket.
fn group<'a>(tokens: &'a [&'a str]) -> &'a [&'a str] {
    let mut depth = 0;
    let end = tokens.iter().position(|token| {
        depth += i32::from(matches!(*token, "(" | "[" | "{"))
            - i32::from(matches!(*token, ")" | "]" | "}"));
        depth <= 0
    });
    tokens.get(1..end.unwrap_or(tokens.len())).unwrap_or_default()
}

/// Splits Rust code into words, punctuation and strings. A string keeps only its opening quote. Comments, characters and
/// raw strings are left out.
fn tokens(mut text: &str) -> Vec<&str> {
    let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let after = |start: usize, end: &str| {
            let found = text.get(start..).and_then(|rest| rest.find(end));
            found.map_or(text.len(), |at| start + at + end.len())
        };
        let word = &text[..text.find(|it| !is_letter(it)).unwrap_or(text.len())];
        let quote = text.len() - text[word.len()..].trim_start_matches('#').len();
        let length = match first {
            '/' if text.starts_with("//") => after(2, "\n"),
            '/' if text.starts_with("/*") => after(2, "*/"),
            '\'' if text.starts_with("'\\") => after(3, "'"),
            '\'' if text.chars().nth(2) == Some('\'') => after(1, "'"),
            '"' => {
                let mut is_escaped = true;
                let end = text.find(|letter| {
                    let is_end = letter == '"' && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped;
                    is_end
                });
                tokens.push(&text[..end.unwrap_or(text.len())]);
                end.map_or(text.len(), |end| end + 1)
            }
            _ if matches!(word, "r" | "br" | "cr") && text[quote..].starts_with('"') => {
                after(quote + 1, &format!("\"{}", &text[word.len()..quote]))
            }
            _ => {
                let length = word.len().max(first.len_utf8());
                tokens.extend((!first.is_whitespace()).then_some(&text[..length]));
                length
            }
        };
        text = &text[length..];
    }
    tokens
}
