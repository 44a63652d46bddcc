//! Compares the reader with stored files: the page of keys in the manual, and the resolved target files of all releases.
//! `UPDATE=1` rewrites that page, and adds the files of a new release.

use crate::system::keys::{ACTION_KEYS, CONTAINER_KEYS, Key, ROLE_KEYS, Rule, SYSTEM_KEYS, Scope};
use crate::system::{Lookup, absolute_folder};
use crate::system::{Topology, show};
use crate::template::{QUOTED_MEMBERS, Template, Values};
use crate::tools::NoTools;
use schism::internal::env_var;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The directories of the releases in `tests/released/files`, the oldest first.
const RELEASES: [&str; 8] =
    [".", "22b530b", "9efb278", "d260cd2", "97a570e", "cbf42aea", "37143d7d", "d76bcea7"];

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn assert_stored(path: &Path, text: &str) {
    if env_var("UPDATE").is_some() {
        fs::write(path, text).expect("it is writable");
    }
    let stored = fs::read_to_string(path).expect("it is text");
    let first = text.lines().find(|line| !stored.lines().any(|old| old == *line));
    assert!(stored == text, "{} differs at {first:?}; UPDATE=1 rewrites it", path.display());
}

/// The row of a key. Its links to sections start at the page `source`.
fn row_of(key: &Key, source: &str) -> String {
    let mark = if key.rules.contains(&Rule::Upgradable) { " ↑" } else { "" };
    let description = key.description.replace("](#", &format!("]({source}.md#"));
    let default = key.default().map(|it| format!(" The default is `{it}`.")).unwrap_or_default();
    format!("| `{}`{mark} | {}{default} |\n", key.name, description.replace('|', "\\|"))
}

#[test]
fn the_manual_describes_all_keys() {
    let of_scope = |scope| ROLE_KEYS.iter().filter(|key| key.scope == scope).collect();
    let tables: [(&str, &str, Vec<&Key>); 5] = [
        ("target-files", "The system", SYSTEM_KEYS.iter().collect()),
        ("target-files", "A role", of_scope(Scope::Role)),
        ("target-files", "A replication group", of_scope(Scope::Group)),
        ("target-files", "An action", ACTION_KEYS.iter().collect()),
        ("containers", "A container", CONTAINER_KEYS.iter().collect()),
    ];
    let path = in_repository("docs/reference/keys.md");
    let stored = fs::read_to_string(&path).expect("it is text");
    let mut text = stored.split("\n## ").next().unwrap_or_default().to_owned();
    for (source, heading, keys) in tables {
        text += &format!("\n## {heading}\n\n| key | meaning |\n|---|---|\n");
        text.extend(keys.into_iter().map(|key| row_of(key, source)));
    }
    assert_stored(&path, &text);
}

/// The target files of a directory, by their names.
fn files_in(folder: &Path) -> BTreeMap<String, String> {
    let read = |entry: fs::DirEntry| {
        let name = entry.file_name().to_str()?.strip_suffix(".toml")?.to_owned();
        Some((name, fs::read_to_string(entry.path()).expect("it is text")))
    };
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(read).collect()
}

/// Built-in files, each after the one that it extends.
fn as_known(files: &BTreeMap<String, String>) -> Vec<(&str, &str)> {
    let base_of = |text: &&str| {
        let keys: toml::Table = text.parse().expect("it is TOML");
        Some(&*files[keys.get("extends")?.as_str()?])
    };
    let mut known = Vec::from_iter(files.iter().map(|(name, text)| (&**name, &**text)));
    known.sort_by_cached_key(|(_, text)| std::iter::successors(Some(*text), base_of).count());
    known.push(("etcd-api-tests/anytime_handover.py", ""));
    known
}

/// The resolved keys of a file, and the words that its nodes get. It has no path of this machine.
fn meaning_of(path: &Path, known: &[(&str, &str)]) -> String {
    let keys = show(path, known, &NoTools, |_| None).0.unwrap_or_else(|error| panic!("{error}"));
    let keys = keys.lines().skip_while(|line| !line.starts_with("version = ")).skip(1);
    let mut lines: Vec<String> = keys.map(str::to_owned).collect();
    for spec in Topology::read(path, known, &NoTools).expect("it is valid").specs() {
        let value = |name: &str| {
            let quoted = spec.replication.quoted_member.as_ref().filter(|_| name == QUOTED_MEMBERS);
            let member =
                quoted.or(spec.replication.member.as_ref()).filter(|_| name.ends_with("members"));
            member.map_or_else(|| format!("{{{name}}}"), Template::text)
        };
        let texts =
            spec.commands().chain(spec.preparation.files.iter().map(|(_, content)| content));
        let mut texts = Vec::from_iter(texts.map(|text| text.fill(&Values(&value), None)));
        texts
            .iter_mut()
            .flatten()
            .filter(|it| it.starts_with("PATH="))
            .for_each(|it| it.truncate(5));
        texts.sort();
        lines.extend(texts.iter().map(|words| words.join("\t")));
    }
    lines.join("\n").replace(&absolute_folder(&path.with_file_name("")), "{here}")
}

#[test]
fn the_target_files_of_all_releases_keep_their_meaning() {
    let listing = in_repository("tests/released/resolved_targets.tsv");
    let stored = fs::read_to_string(&listing).expect("it is text");
    let (mut shipped, mut rows) = (BTreeMap::new(), String::new());
    for release in RELEASES {
        let root = in_repository("tests/released/files").join(release);
        shipped.extend(files_in(&root.join("targets")));
        let known = as_known(&shipped);
        for folder in ["targets", "own-targets", "programs"] {
            for name in files_in(&root.join(folder)).into_keys() {
                let meaning = meaning_of(&root.join(format!("{folder}/{name}.toml")), &known);
                let digest: String = Sha256::digest(&meaning)[..8]
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect();
                let file = format!("{release}/{folder}/{name}.toml\t");
                let released = stored.lines().find_map(|row| row.strip_prefix(&file));
                assert!(released.is_none_or(|it| it == digest), "{file}now means:\n{meaning}");
                rows += &format!("{file}{digest}\n");
            }
        }
    }
    assert_stored(&listing, &rows);
}

/// A file that extends a built-in one can rely on each of its keys. Changed values are listed for review.
#[test]
fn extending_files_inherit_all_that_a_release_gave_them() {
    let current = files_in(&in_repository("impl-adapter/cli/systems"));
    let current = as_known(&current);
    let (mut shipped, mut rows) = (BTreeMap::new(), String::new());
    for release in RELEASES {
        shipped
            .extend(files_in(&in_repository(&format!("tests/released/files/{release}/targets"))));
        let released = as_known(&shipped);
        // These two were examples, and never built in.
        for name in shipped.keys().filter(|it| !["raftkv", "udpstore"].contains(&it.as_str())) {
            let [old, new] = [&released, &current].map(|known| {
                let lookup = Lookup { known, folder: Path::new("."), chain: &[], tools: &NoTools };
                lookup.read("", &format!("extends = '{name}'")).expect(name).keys.values
            });
            let lost = Vec::from_iter(old.keys().filter(|key| !new.contains_key(*key)));
            assert!(lost.is_empty(), "{name} of {release} had {lost:?}");
            if Some(&release) == RELEASES.last() {
                let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
                rows.extend(
                    changed.map(|(key, it)| format!("{name}\t{key}\t{}\n", serde_json::json!(it))),
                );
            }
        }
    }
    assert_stored(&in_repository("tests/released/changed_systems.tsv"), &rows);
}
