//! Finds out whether it matters that each container has its own copy of a volume which real ones would share.

use schism_linux_kernel::{SharedUse, SharedUseKind};
use std::collections::{BTreeMap, BTreeSet};

/// The uses of shared folders in one run.
#[derive(Default)]
pub(super) struct SharedFolders {
    /// For each path, who has used it in which way.
    uses: BTreeMap<String, BTreeSet<(SharedUseKind, String)>>,
}

impl SharedFolders {
    /// `user` names the node, the job or the tests.
    pub(super) fn add(&mut self, user: String, used: &SharedUse) {
        self.uses.entry(used.path.clone()).or_default().insert((used.kind, user));
    }

    fn users(&self, path: &str, wanted: SharedUseKind) -> impl Iterator<Item = &String> {
        let all = self.uses.get(path).into_iter().flatten();
        all.filter(move |(kind, _)| *kind == wanted).map(|(_, user)| user)
    }

    /// The reason why the run has no verdict, if one container has looked at something that another one has changed.
    /// The order of the two is unknown, since a container reports each use only once.
    pub(super) fn conflict(&self) -> Option<String> {
        self.uses.iter().find_map(|(path, uses)| {
            let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
            let mut changes = uses.iter().filter(|(kind, _)| *kind >= SharedUseKind::NewFolder);
            changes.find_map(|(kind, writer)| {
                let readers = self.users(path, SharedUseKind::Lookup).chain(self.users(folder, SharedUseKind::Listing));
                // Two containers that both create a folder see the same.
                let has_same = |reader: &String| *kind == SharedUseKind::NewFolder && uses.contains(&(*kind, reader.clone()));
                let reader = readers.into_iter().find(|reader| *reader != writer && !has_same(reader))?;
                Some(format!(
                    "{writer} changes `{path}` and {reader} looks at it, but each simulated container has its own copy of a \
                     shared volume; if they need not share it, give each its own"
                ))
            })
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
            assert_eq!(folders.conflict().is_some(), is_conflict, "{uses:?}");
        }
    }
}
