//! Finds the real files behind each [`Alias`]. Below a writable one, new and changed files belong to the machine.

use super::paths::{Entry, Location, Paths, Place, as_path, below, parent};
use crate::linux::{CallResult, Kernel};
use crate::{Alias, Boot};
use std::fs;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

#[derive(Default)]
pub(super) struct Aliases {
    /// Each comes before its parents.
    levels: Vec<Level>,
    /// The real folder with the machine's own files, at their whole paths.
    changes: Vec<u8>,
}

struct Level {
    path: Vec<u8>,
    real: Vec<u8>,
    is_writable: bool,
}

/// Whether an entry of a real folder holds the results of Schism or Cargo. Listings leave it out, since it appears while
/// a search runs, and only in some checkouts. Python lists the folder of each script.
pub(super) fn is_output(folder: &[u8], name: &[u8]) -> bool {
    let has = |entry: &str| as_path(folder).join("target").join(entry).exists();
    name == b"proptest-regressions" || (name == b"target" && (has("schism") || has("CACHEDIR.TAG")))
}

impl Aliases {
    pub(super) fn new(boot: &Boot) -> Aliases {
        let levels = |alias: &Alias| {
            let is_writable = alias.is_writable;
            alias.levels().into_iter().map(move |(path, real)| Level {
                path: path.into_bytes(),
                real: real.into_os_string().into_vec(),
                is_writable,
            })
        };
        let changes = [boot.folder.as_os_str().as_bytes(), b"/changes"].concat();
        Aliases { levels: boot.aliases.iter().flat_map(levels).collect(), changes }
    }

    /// The paths of all aliases and of the folders on their ways.
    pub(super) fn paths(&self) -> impl Iterator<Item = &[u8]> {
        self.levels.iter().map(|level| &level.path[..])
    }

    fn find(&self, path: &[u8]) -> Option<&Level> {
        self.levels.iter().find(|level| below(path, &level.path).is_some())
    }

    /// The path on the real machine, if this one is below an alias.
    pub(super) fn real_path(&self, path: &[u8]) -> Option<Vec<u8>> {
        self.find(path).map(|level| [&level.real, &path[level.path.len()..]].concat())
    }

    /// The real path of the machine's own version, if this one is below a writable alias.
    pub(super) fn changed_path(&self, path: &[u8]) -> Option<Vec<u8>> {
        self.find(path).filter(|level| level.is_writable).map(|_| [&self.changes, path].concat())
    }
}

impl Paths {
    /// The real path of a file below an alias, if the file belongs to the machine.
    pub(super) fn own_path_below_alias(&mut self, path: &[u8]) -> Option<Vec<u8>> {
        let changed = self.aliases.changed_path(path)?;
        let start = self.aliases.find(path)?.path.len();
        let mut ends =
            (start + 1..=path.len()).filter(|end| path.get(*end).is_none_or(|it| *it == b'/'));
        let end =
            ends.find(|end| *self.host_entry(&path[..*end]) == Entry::Missing(libc::ENOENT))?;
        // After an error, the call with this path fails.
        let _ = fs::create_dir_all(as_path(&self.aliases.changed_path(parent(&path[..end]))?));
        Some(changed)
    }

    /// Adds the machine's own names to those of a real directory, and removes those that it has removed.
    pub(super) fn merge_names(&self, folder: &[u8], names: &mut Vec<(Vec<u8>, Option<u64>, u8)>) {
        if let Some(real) = self.aliases.real_path(folder) {
            names.retain(|(name, ..)| !is_output(&real, name));
        }
        let Some(changed) = self.aliases.changed_path(folder) else { return };
        let is_own = |name: &[u8]| self.is_missing_on_host(&[folder, b"/", name].concat());
        names.retain(|(name, ..)| !is_own(name));
        let own = fs::read_dir(as_path(&changed)).into_iter().flatten().flatten();
        let own = own.map(|entry| entry.file_name().into_vec()).filter(|name| is_own(name));
        names.extend(own.map(|name| (name, None, libc::DT_UNKNOWN)));
    }
}

impl Kernel {
    /// Gives the machine its own copy of a file that a call is about to change, if its alias allows that.
    pub(super) fn copy_before_change(&mut self, place: &mut Place) -> CallResult {
        let paths = &mut self.files.paths;
        if matches!(place.location, Location::Host)
            && let Some(changed) = paths.aliases.changed_path(&place.path)
            && *paths.host_entry(&place.path) == Entry::File
        {
            fs::create_dir_all(as_path(parent(&changed)))?;
            fs::copy(as_path(&place.real()), as_path(&changed))?;
            paths.hide(&place.path);
            place.location = Location::Own(changed);
        }
        Ok(())
    }
}
