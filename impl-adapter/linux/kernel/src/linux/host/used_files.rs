//! Remembers which real files the machines of this process have used, so that a later process can tell whether
//! it would get the same runs. A name that a program has looked up in vain counts, too.

use super::instance::encode;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A use of the file at a real path.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum FileUse {
    Lookup(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The program has reached it through an [`Alias`](schism_linux_types::Alias).
    AliasLookup(#[serde(with = "serde_bytes")] Vec<u8>),
    Listing(#[serde(with = "serde_bytes")] Vec<u8>),
}

/// Each use, with the stamp that it had the first time.
type Stamps = BTreeMap<FileUse, u64>;

fn stamps() -> MutexGuard<'static, Stamps> {
    static STAMPS: Mutex<Stamps> = Mutex::new(BTreeMap::new());
    STAMPS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl FileUse {
    /// A digest that changes with what a program finds.
    fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        match self {
            FileUse::Lookup(path) | FileUse::AliasLookup(path) => {
                let data = fs::symlink_metadata(OsStr::from_bytes(path)).ok();
                data.as_ref().map(MetadataExt::mode).hash(&mut hasher);
                // The times of a folder change with each of its names.
                let file = data.filter(|data| !data.is_dir());
                file.map(|it| (it.ino(), it.size(), it.ctime(), it.ctime_nsec())).hash(&mut hasher);
            }
            FileUse::Listing(path) => {
                let entries = fs::read_dir(OsStr::from_bytes(path)).into_iter().flatten().flatten();
                let names = entries.map(|entry| entry.file_name());
                // Schism creates these itself.
                let names = names.filter(|name| name != "target" && name != "proptest-regressions");
                names.collect::<BTreeSet<_>>().hash(&mut hasher);
            }
        }
        hasher.finish()
    }
}

/// The paths that [`setup_files`] returns.
static SETUP_FILES: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// The real paths that commands have looked up in the first life of their machine, before its setup ended. Unlike later
/// uses, these depend on no schedule. The machine of the clients runs a function, so it has no part in them.
#[must_use]
pub fn setup_files() -> BTreeSet<PathBuf> {
    SETUP_FILES.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

pub(crate) fn add_uses(uses: Vec<FileUse>, is_of_setup: bool) {
    for file in uses {
        if let (FileUse::Lookup(path) | FileUse::AliasLookup(path), true) = (&file, is_of_setup) {
            let mut paths = SETUP_FILES.lock().unwrap_or_else(PoisonError::into_inner);
            paths.insert(OsStr::from_bytes(path).into());
        }
        stamps().entry(file).or_insert_with_key(FileUse::stamp);
    }
}

/// The real paths that machines have looked up so far, each with whether an [`Alias`](schism_linux_types::Alias) led there.
#[must_use]
pub fn used_files() -> Vec<(PathBuf, bool)> {
    let describe = |file: &FileUse| match file {
        FileUse::Lookup(path) => Some((OsStr::from_bytes(path).into(), false)),
        FileUse::AliasLookup(path) => Some((OsStr::from_bytes(path).into(), true)),
        FileUse::Listing(_) => None,
    };
    stamps().keys().filter_map(describe).collect()
}

/// Describes the real files that machines have used so far, for [`adopt_used_files`] of the same executable.
#[must_use]
pub fn describe_used_files() -> Vec<u8> {
    encode(&*stamps()).unwrap_or_default()
}

/// Returns whether all files of a description are unchanged. They then count as used by this process, too.
#[must_use]
pub fn adopt_used_files(description: &[u8]) -> bool {
    let earlier = postcard::from_bytes::<Stamps>(description).ok();
    let valid = earlier.filter(|all| all.iter().all(|(file, stamp)| file.stamp() == *stamp));
    let Some(valid) = valid else { return false };
    for (file, stamp) in valid {
        stamps().entry(file).or_insert(stamp);
    }
    true
}
