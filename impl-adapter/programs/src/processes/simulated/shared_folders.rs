//! Finds the paths in volumes that one container changes and another one looks at.

use schism_linux_types::{SharedUse, SharedUseKind};
use std::collections::{BTreeMap, BTreeSet};

/// The uses of shared folders in one run.
#[derive(Default)]
pub(super) struct SharedFolders {
    /// For each path, who has used it in which way.
    uses: BTreeMap<String, BTreeSet<(SharedUseKind, String)>>,
    /// The paths whose uses have changed since the last look for conflicts.
    unexamined: BTreeSet<String>,
}

impl SharedFolders {
    /// `user` names the node, the job or the tests.
    pub(super) fn add(&mut self, user: String, used: &SharedUse) {
        self.uses.entry(used.path.clone()).or_default().insert((used.kind, user));
        self.unexamined.insert(used.path.clone());
        if used.kind == SharedUseKind::Listing {
            // `0` is the character after `/`.
            let inside = self.uses.range(format!("{}/", used.path)..format!("{}0", used.path));
            self.unexamined.extend(inside.map(|(path, _)| path.clone()));
        }
    }

    fn users(&self, path: &str, wanted: SharedUseKind) -> impl Iterator<Item = &String> {
        let all = self.uses.get(path).into_iter().flatten();
        all.filter(move |(kind, _)| *kind == wanted).map(|(_, user)| user)
    }

    /// The recently used paths that one container has changed and another one has looked at. The order of the two is
    /// unknown, since a container reports each use only once. A new directory counts only at the end of the run, because
    /// two containers that both create it see the same.
    pub(super) fn take_conflicts(&mut self, is_at_end: bool) -> Vec<String> {
        if is_at_end {
            self.unexamined.extend(self.uses.keys().cloned());
        } else if self.unexamined.is_empty() {
            return Vec::new();
        }
        let least = if is_at_end { SharedUseKind::NewFolder } else { SharedUseKind::Change };
        std::mem::take(&mut self.unexamined)
            .into_iter()
            .filter(|path| self.is_conflict(path, least))
            .collect()
    }

    fn is_conflict(&self, path: &str, least: SharedUseKind) -> bool {
        let uses = &self.uses[path];
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        uses.iter().filter(|(kind, _)| *kind >= least).any(|(kind, writer)| {
            let mut readers = self
                .users(path, SharedUseKind::Lookup)
                .chain(self.users(folder, SharedUseKind::Listing));
            let has_same = |reader: &String| {
                *kind == SharedUseKind::NewFolder && uses.contains(&(*kind, reader.clone()))
            };
            readers.any(|reader| reader != writer && !has_same(reader))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SharedUseKind::{Change, Listing, Lookup, NewFolder};

    #[test]
    fn only_a_look_at_the_change_of_another_container_is_a_conflict() {
        for (uses, is_conflict) in [
            (vec![("a", Change, "v/x"), ("b", Lookup, "v/x")], true),
            (vec![("a", Change, "v/x"), ("b", Listing, "v")], true),
            (vec![("a", NewFolder, "v/x"), ("b", Lookup, "v/x")], true),
            (vec![("a", Change, "v/x"), ("a", Lookup, "v/x"), ("b", Lookup, "v")], false),
            (vec![("a", Change, "v/x"), ("b", Change, "v/y"), ("b", Lookup, "v/y")], false),
            (vec![("a", NewFolder, "v/x"), ("b", Lookup, "v/x"), ("b", NewFolder, "v/x")], false),
        ] {
            let mut folders = SharedFolders::default();
            for &(user, kind, path) in &uses {
                folders.add(
                    user.to_owned(),
                    &SharedUse { path: path.to_owned(), kind, container: String::new() },
                );
            }
            assert_eq!(!folders.take_conflicts(true).is_empty(), is_conflict, "{uses:?}");
        }
    }
}
