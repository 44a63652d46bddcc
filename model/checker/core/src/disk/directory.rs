//! The names of a node's files, once it has renamed, deleted or truncated any.
//!
//! Stored files only grow. A change of the directory binds a name to another stored file, and the list of all changes is
//! the value of one cell. So crashes, power losses and reverts treat the changes like any other write.
//!
//! A name is bound to an *inode*, which is the stored file that held the file's first content. A truncation binds the
//! inode to a copy. So a power loss can keep a rename, and undo an earlier truncation of the same file.

use std::collections::BTreeSet;

/// The cell with the changes.
pub(super) const DIRECTORY: &str = "(directory)";

/// These separate the fields of a change, and end a change. Names must not contain them.
const FIELD: char = '\u{1f}';
const END: char = '\u{1e}';

/// The first field of a change. A rename binds its new name first.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// Binds the name itself to the copy, so a sync of names covers it. Schedules before version 7 have it.
    TruncationOfName,
    Deletion,
    Rename,
    RenameOfSyncedFile,
    /// Binds an inode to the copy. The last field is the new length.
    Truncation,
}

impl Kind {
    const ALL: [Kind; 5] = [
        Kind::TruncationOfName,
        Kind::Deletion,
        Kind::Rename,
        Kind::RenameOfSyncedFile,
        Kind::Truncation,
    ];

    const fn word(self) -> &'static str {
        match self {
            Kind::Truncation | Kind::TruncationOfName => "truncation",
            Kind::Deletion => "deletion",
            Kind::Rename | Kind::RenameOfSyncedFile => "rename",
        }
    }

    fn of(change: &str) -> Option<Kind> {
        Kind::ALL.get(change.split(FIELD).next()?.parse::<usize>().ok()?).copied()
    }
}

/// A value of the cell: the number of the first changes that a sync has covered, and then all changes.
#[derive(Clone, Default)]
pub(super) struct Directory<'a> {
    pub synced: usize,
    changes: Vec<&'a str>,
}

/// A change of [`Kind::Truncation`].
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Truncation<'a> {
    pub inode: &'a str,
    pub copy: &'a str,
    pub length: usize,
}

impl<'a> Truncation<'a> {
    fn parse(change: &'a str) -> Option<Truncation<'a>> {
        Kind::of(change).filter(|kind| *kind == Kind::Truncation)?;
        let mut fields = change.split(FIELD).skip(1);
        let (inode, copy) = fields.next().zip(fields.next())?;
        Some(Truncation { inode, copy, length: fields.next()?.parse().ok()? })
    }

    pub(super) fn encode(self) -> String {
        format!("{}{FIELD}{}", change(Kind::Truncation, &[(self.inode, self.copy)]), self.length)
    }
}

/// The names that a change binds, each with its inode.
fn bindings(change: &str) -> impl Iterator<Item = (&str, &str)> {
    let binds_names = Kind::of(change) != Some(Kind::Truncation);
    let mut fields = change.split(FIELD).skip(1).filter(move |_| binds_names);
    std::iter::from_fn(move || fields.next().zip(fields.next()))
}

/// Encodes a change that binds these names at once.
///
/// # Panics
/// A name contains one of the separators.
pub(super) fn change(kind: Kind, bound: &[(&str, &str)]) -> String {
    let mut text = (kind as u8).to_string();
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

    /// Describes the changes that another directory lacks, each as a file and a noun: `a` and `rename`.
    pub(super) fn lost_in(&self, kept: &Directory<'_>) -> Vec<(&'a str, &'static str)> {
        let lost = self.changes.iter().filter(|change| !kept.changes.contains(change));
        let file = |change| match Truncation::parse(change) {
            Some(truncation) => self.name_of(self.content_of(truncation.inode)),
            None => Some(bindings(change).last()?.0),
        };
        lost.filter_map(|it| Some((file(*it)?, Kind::of(it)?.word()))).collect()
    }

    pub(super) fn push(&mut self, change: &'a str) {
        self.changes.push(change);
    }

    fn latest_bindings(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.changes.iter().rev().flat_map(|change| bindings(change))
    }

    /// The earliest first.
    pub(super) fn truncations(&self) -> impl DoubleEndedIterator<Item = Truncation<'a>> {
        self.changes.iter().filter_map(|change| Truncation::parse(change))
    }

    /// The inode that has this name now.
    pub(super) fn inode<'n>(&self, name: &'n str) -> &'n str
    where
        'a: 'n,
    {
        self.latest_bindings().find(|(own, _)| *own == name).map_or(name, |(_, inode)| inode)
    }

    /// The stored file that holds the content of an inode now.
    pub(super) fn content_of<'n>(&self, inode: &'n str) -> &'n str
    where
        'a: 'n,
    {
        self.truncations().rfind(|it| it.inode == inode).map_or(inode, |it| it.copy)
    }

    /// The stored file that has this name now.
    pub(super) fn stored_name<'n>(&self, name: &'n str) -> &'n str
    where
        'a: 'n,
    {
        self.content_of(self.inode(name))
    }

    /// The name that a stored file has now; `None` if it was deleted or replaced.
    pub(super) fn name_of(&self, stored: &'a str) -> Option<&'a str> {
        let inode = self.truncations().rfind(|it| it.copy == stored).map_or(stored, |it| it.inode);
        let bound = self.latest_bindings().find(|(_, own)| *own == inode);
        let name = bound.map_or(inode, |(name, _)| name);
        // The change that gave a generated name its meaning may have been lost.
        let is_lost = bound.is_none() && inode.contains(GENERATED);
        (self.stored_name(name) == stored && stored != DIRECTORY && !is_lost).then_some(name)
    }

    /// A name for a new stored file.
    pub(super) fn unused_name(&self, is_stored: impl Fn(&str) -> bool) -> String {
        let is_bound = |name: &str| {
            self.changes.iter().flat_map(|it| it.split(FIELD)).any(|field| field == name)
        };
        let mut names = (self.len()..).map(|number| format!("{GENERATED}{number})"));
        names.find(|name| !is_stored(name) && !is_bound(name)).expect("the numbers do not end")
    }

    /// Whether the last change of a name has taken its file away.
    pub(super) fn is_removed(&self, name: &str) -> bool {
        let last = self.changes.iter().rfind(|it| bindings(it).any(|(own, _)| own == name));
        last.is_some_and(|it| {
            Kind::of(it) != Some(Kind::TruncationOfName)
                && bindings(it).last().is_some_and(|(own, _)| own == name)
        })
    }

    /// Whether the last change of a name has given it a file.
    pub(super) fn binds_file(&self, name: &str) -> bool {
        self.latest_bindings().any(|(own, _)| own == name) && !self.is_removed(name)
    }

    /// The last such change that no sync has covered.
    pub(super) fn last_rename_of_synced_file(&self) -> Option<&'a str> {
        let mut unsynced = self.changes.iter().skip(self.synced).copied();
        unsynced.rfind(|change| Kind::of(change) == Some(Kind::RenameOfSyncedFile))
    }

    /// Moves the changes that a sync of this file covers before the other unsynced ones, and counts them as synced.
    /// These are its truncations, the changes of its name, those that they depend on, and the renames of synced files
    /// before a new name, such as the `earlier_rename` before the creation of the file. Without a name, it covers all
    /// changes of names, and no truncation. Returns whether it covers any.
    pub(super) fn sync(&mut self, name: Option<&'a str>, earlier_rename: Option<&str>) -> bool {
        let inode = name.map(|name| self.inode(name));
        let mut names = BTreeSet::from_iter(name);
        let (mut covered, mut others) = (Vec::new(), Vec::new());
        let mut saves_name = false;
        for change in self.changes.split_off(self.synced).into_iter().rev() {
            if let Some(truncation) = Truncation::parse(change) {
                let list = if inode == Some(truncation.inode) { &mut covered } else { &mut others };
                list.push(change);
                continue;
            }
            let is_covered = name.is_none()
                || earlier_rename == Some(change)
                || bindings(change).any(|(name, _)| names.contains(name))
                || (saves_name && Kind::of(change) == Some(Kind::RenameOfSyncedFile));
            if is_covered {
                saves_name |= Kind::of(change) != Some(Kind::TruncationOfName);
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
