//! The names of a node's files, once it has renamed, deleted or truncated any.
//!
//! Stored files only grow. A change of the directory binds a name to another stored file, and the list of all changes is
//! the value of one cell. So crashes, power losses and reverts treat the changes like any other write.

use std::collections::BTreeSet;

/// The cell with the changes.
pub(super) const DIRECTORY: &str = "(directory)";

/// These separate the fields of a change, and end a change. Names must not contain them.
const FIELD: char = '\u{1f}';
const END: char = '\u{1e}';
/// The first field of a change.
const RENAME_OF_SYNCED_FILE: &str = "synced";
const OTHER_CHANGE: &str = "other";

/// A value of the cell: the number of the first changes that a sync has covered, and then all changes.
#[derive(Clone, Default)]
pub(super) struct Directory<'a> {
    pub synced: usize,
    changes: Vec<&'a str>,
}

/// The names that a change binds, each with its stored file.
fn bindings(change: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut fields = change.split(FIELD).skip(1);
    std::iter::from_fn(move || fields.next().zip(fields.next()))
}

/// Encodes a change that binds these names at once.
///
/// # Panics
/// A name contains one of the separators.
pub(super) fn change(bound: &[(&str, &str)], renames_synced_file: bool) -> String {
    let mut text =
        if renames_synced_file { RENAME_OF_SYNCED_FILE } else { OTHER_CHANGE }.to_owned();
    for name in bound.iter().flat_map(|(name, stored)| [name, stored]) {
        assert!(!name.contains([FIELD, END]), "the file name {name:?} has a control character");
        text.push(FIELD);
        text.push_str(name);
    }
    text
}

impl<'a> Directory<'a> {
    pub(super) fn parse(value: &'a [u8]) -> Directory<'a> {
        let mut parts = str::from_utf8(value).unwrap_or_default().split_terminator(END);
        let synced = parts.next().and_then(|count| count.parse().ok()).unwrap_or(0);
        Directory { synced, changes: parts.collect() }
    }

    pub(super) const fn len(&self) -> usize {
        self.changes.len()
    }

    /// The value with the first changes, up to this number.
    pub(super) fn encode(&self, count: usize) -> Vec<u8> {
        let mut text = format!("{}{END}", self.synced);
        for change in &self.changes[..count] {
            text.push_str(change);
            text.push(END);
        }
        text.into_bytes()
    }

    pub(super) fn push(&mut self, change: &'a str) {
        self.changes.push(change);
    }

    fn latest_bindings(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.changes.iter().rev().flat_map(|change| bindings(change))
    }

    /// The stored file that has this name now.
    pub(super) fn stored_name<'n>(&self, name: &'n str) -> &'n str
    where
        'a: 'n,
    {
        self.latest_bindings().find(|(own, _)| *own == name).map_or(name, |(_, stored)| stored)
    }

    /// The name that a stored file has now; `None` if it was deleted or replaced.
    pub(super) fn name_of(&self, stored: &'a str) -> Option<&'a str> {
        let bound = self.latest_bindings().find(|(_, own)| *own == stored);
        let name = bound.map_or(stored, |(name, _)| name);
        // The change that gave a generated name its meaning may have been lost.
        let is_lost = bound.is_none() && stored.contains(GENERATED);
        (self.stored_name(name) == stored && stored != DIRECTORY && !is_lost).then_some(name)
    }

    /// A name for a new stored file.
    pub(super) fn unused_name(&self, is_stored: impl Fn(&str) -> bool) -> String {
        let is_bound = |name: &str| self.latest_bindings().any(|(_, stored)| stored == name);
        let mut names = (self.len()..).map(|number| format!("{GENERATED}{number})"));
        names.find(|name| !is_stored(name) && !is_bound(name)).expect("the numbers do not end")
    }

    /// Moves the changes that a sync of this file covers before the other unsynced ones, and counts them as synced.
    /// These are the changes of its name, those that they depend on, and earlier renames of synced files. Without a
    /// name, it covers all. Returns whether it covers any.
    pub(super) fn sync(&mut self, name: Option<&'a str>) -> bool {
        let mut names = BTreeSet::from_iter(name);
        let (mut covered, mut others) = (Vec::new(), Vec::new());
        for change in self.changes.split_off(self.synced).into_iter().rev() {
            let is_covered = name.is_none()
                || bindings(change).any(|(name, _)| names.contains(name))
                || (!covered.is_empty() && change.starts_with(RENAME_OF_SYNCED_FILE));
            if is_covered {
                names.extend(bindings(change).map(|(name, _)| name));
                covered.push(change);
            } else {
                others.push(change);
            }
        }
        self.synced += covered.len();
        self.changes.extend(covered.iter().rev().chain(others.iter().rev()));
        !covered.is_empty()
    }
}

/// The start of the names of stored files that the node has not named itself.
const GENERATED: &str = "(file ";
