//! Finds the real files behind each [`Alias`].

use super::paths::{as_path, below};
use crate::Boot;
use schism_linux_types::Alias;
use std::os::unix::ffi::OsStringExt;

#[derive(Default)]
pub(super) struct Aliases {
    /// Each comes before its parents.
    levels: Vec<Level>,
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
        Aliases { levels: boot.view.aliases.iter().flat_map(levels).collect() }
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

    pub(super) fn is_writable(&self, path: &[u8]) -> bool {
        self.find(path).is_some_and(|level| level.is_writable)
    }
}
