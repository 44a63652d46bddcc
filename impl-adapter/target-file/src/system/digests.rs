//! Divides a target file into the system under test and all that checks it, and computes a digest of each. A saved
//! failure records both, because only a change of the system can fix it.
//!
//! If in doubt, a key or a file belongs to the system. The digests have no paths, so a project can move.

use super::{NodeSpec, TestFolder, Topology};
use crate::sources::{files_below, read_text, with_mentioned_neighbours};
use crate::template::Template;
use schism::seed::Seed;
use schism_recording::trace::Digest;
use schism_search::saved_failure::conditions::{ProgramFile, SystemDigests};
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

/// The keys that change no service, besides those that begin with `client` or `judge`.
const CHECK_KEYS: [&str; 28] = [
    "available",
    "description",
    "digest",
    "expected-errors",
    "expected-exits",
    "facts",
    "fatal-log",
    "install",
    "largest-value",
    "leads",
    "list-members",
    "longest-pause",
    "longest-timeout",
    "membership",
    "metrics",
    "mixed",
    "operations",
    "probe",
    "promise",
    "protocol",
    "requests",
    "settle",
    "skip-clauses",
    "survives",
    "term",
    "warnings",
    "workload",
    "writers",
];
/// The fields beside the keys that only say where the file and its bases are.
const PLACES: [&str; 3] = ["bases", "first-folders", "scope"];

/// The inputs of one digest.
#[derive(Default)]
struct Part {
    keys: Vec<String>,
    files: Vec<PathBuf>,
}

impl Part {
    fn digest(&self, here: &str) -> Digest {
        let keys = Vec::from_iter(self.keys.iter().map(|key| key.replace(here, "{here}")));
        let contents = BTreeSet::from_iter(self.files.iter().filter_map(|it| content_digest(it)));
        Digest(Seed(0).fork_by_hash((keys, contents)).0)
    }
}

/// `None` unless it is a regular file. A failure is saved many times while it shrinks, and libraries can be large.
fn content_digest(path: &Path) -> Option<u64> {
    type Stamp = (PathBuf, u64, Option<SystemTime>);
    static KNOWN: Mutex<BTreeMap<Stamp, Option<u64>>> = Mutex::new(BTreeMap::new());
    // The kernel's own files have the size 0, and can differ at each read.
    let data = path.metadata().ok().filter(|data| data.is_file() && data.len() > 0)?;
    let stamp = (path.to_owned(), data.len(), data.modified().ok());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    *known.entry(stamp).or_insert_with(|| Some(ProgramFile::read(path)?.digest.0))
}

/// Adds each key that has a value to its part. A later release can then add keys without changing the digests.
fn divide_keys(role: &str, keys: &impl Serialize, [system, checks]: [&mut Part; 2]) {
    let Ok(Value::Object(keys)) = serde_json::to_value(keys) else { return };
    for (name, value) in keys.iter().filter(|(name, _)| !PLACES.contains(&name.as_str())) {
        let is_check = CHECK_KEYS.contains(&name.as_str())
            || name.starts_with("client")
            || name.starts_with("judge");
        let text = value.to_string();
        if !["null", "false", "[]", "{}", "\"\""].contains(&&*text) {
            let part = if is_check { &mut *checks } else { &mut *system };
            part.keys.push(format!("{role} {name} {text}"));
        }
    }
}

/// The files in the parent of a script's directory that the script names, as in `../lib.sh`.
fn named_in_parent(script: &Path) -> Vec<PathBuf> {
    let is_letter = |letter: char| letter.is_alphanumeric() || "_-./".contains(letter);
    let text = read_text(script).unwrap_or_default();
    let names = text.split("../").skip(1).filter_map(|rest| rest.split(|it| !is_letter(it)).next());
    names.map(|name| script.with_file_name("..").join(name)).collect()
}

impl NodeSpec {
    fn is_check(&self, command: &Template) -> bool {
        let checks =
            [self.client.command(), self.judge.as_ref(), self.replication.queries.digest.as_ref()];
        checks.into_iter().flatten().any(|check| std::ptr::eq(check, command))
    }
}

impl Topology {
    /// `setup_files` are those that the programs have opened while they first started. Only a simulation knows them.
    pub fn system_digests(&self, setup_files: impl IntoIterator<Item = PathBuf>) -> SystemDigests {
        let (mut system, mut checks) = (Part::default(), Part::default());
        divide_keys("", &self.source.keys, [&mut system, &mut checks]);
        for role in &self.roles {
            for spec in role.upgraded.iter().chain([&role.spec]) {
                divide_keys(&role.name, &spec.source.keys, [&mut system, &mut checks]);
                system.files.extend(spec.own_program_files(&|it| !spec.is_check(it)));
                checks.files.extend(spec.own_program_files(&|it| spec.is_check(it)));
                // Stored digests depend on the `Debug` output of a mount.
                let container = spec.container().map(|it| (&it.image.digest, &it.container.mounts));
                system.keys.extend(container.map(|it| format!("{it:?}")));
            }
        }
        let folders = self.tests().filter(|tests| tests.is_on_host()).map(TestFolder::folder);
        let tests = Vec::from_iter(folders.iter().flat_map(|folder| files_below(folder)));
        checks.files.extend(tests.iter().flat_map(|test| named_in_parent(test)));
        checks.files.extend(tests.into_iter().chain(self.judge_files()));
        checks.keys.extend(self.test_variables.iter().map(Template::text));
        checks.keys.extend(self.test_container().map(|it| it.image.digest.clone()));
        for part in [&mut system, &mut checks] {
            part.files = with_mentioned_neighbours(std::mem::take(&mut part.files));
        }
        checks.files.retain(|file| !system.files.contains(file));
        system.files.extend(setup_files);
        let here = self.source.here();
        SystemDigests { system: system.digest(here), checks: checks.digest(here) }
    }
}
