//! Keeps the changes of names that are not durable, and decides which of them a sync makes durable.

use crate::image::{Image, Names};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

/// Directory entries that change together. Those without a file are removed.
pub(super) type Entries = Vec<((u64, OsString), Option<u64>)>;

/// The changes that become durable together with those that a sync is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    /// All earlier ones, as in the journals of ext4 and XFS.
    Journal,
    /// The earlier ones that btrfs saves, too.
    Related,
    /// Only those without which the folder would be invalid. A sync of a file saves no name.
    Posix,
}

/// The strongest sync that has followed a change of names. It decides which file systems can lose the change.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum NameState {
    /// None, or only syncs of files that had nothing to save.
    Unsynced,
    /// A sync of a directory that had nothing to save.
    AfterEmptySync,
    /// A sync that saved other changes.
    AfterOtherSync,
    /// A sync that saved this change.
    Durable,
}

/// The object of a sync.
#[derive(Clone, Copy)]
pub(super) enum Synced {
    File { number: u64, has_changes: bool },
    Directory(u64),
    All,
}

#[derive(Clone, Debug)]
pub(super) struct NameChange {
    /// Counts all changes of names, from 0.
    pub number: usize,
    pub entries: Entries,
    /// The files and directories that get or lose a name, or get other permissions.
    pub files: Vec<u64>,
    /// The file whose permissions it changes. Its entry is then in no real directory.
    pub with_mode: Option<u64>,
    pub state: NameState,
    /// Whether it gives a name to a file that was synced before. btrfs adds such a change to its log at once.
    is_logged: bool,
}

impl NameChange {
    fn directories(&self) -> impl Iterator<Item = u64> {
        self.entries.iter().map(|((directory, _), _)| *directory)
    }

    fn named_files(&self) -> impl Iterator<Item = u64> {
        self.entries.iter().filter_map(|(_, file)| *file)
    }

    fn apply(&self, names: &mut Names) {
        for (name, file) in &self.entries {
            match file {
                Some(file) => names.insert(name.clone(), *file),
                None => names.remove(name),
            };
        }
    }
}

/// The durable names of a disk, and the changes since.
#[derive(Clone, Debug)]
pub(super) struct NameChanges {
    pub order: Order,
    durable: Names,
    /// The changes that are not durable, in order.
    pub pending: Vec<NameChange>,
    /// The number of all changes so far.
    pub count: usize,
    /// The files that were synced since the last sync of everything.
    synced_files: BTreeSet<u64>,
    /// The files that a rename has put in the place of another.
    pub replacements: BTreeSet<u64>,
}

impl NameChanges {
    pub(super) fn new(durable: Names, order: Order) -> NameChanges {
        let (synced_files, replacements) = Default::default();
        NameChanges { order, durable, pending: Vec::new(), count: 0, synced_files, replacements }
    }

    /// Applies a change to the `current` names.
    pub(super) fn change(&mut self, entries: Entries, with_mode: Option<u64>, current: &mut Names) {
        let old = entries.iter().filter_map(|(name, _)| current.get(name).copied());
        let new = || entries.iter().filter_map(|(_, file)| *file);
        let files = old.chain(new()).chain(with_mode).collect();
        let is_logged = new().any(|file| self.synced_files.contains(&file));
        if let [(_, None), (name, Some(file))] = &entries[..]
            && current.contains_key(name)
        {
            self.replacements.insert(*file);
        }
        let state = NameState::Unsynced;
        let change = NameChange { number: self.count, entries, files, with_mode, state, is_logged };
        change.apply(current);
        self.pending.push(change);
        self.count += 1;
    }

    /// Carries out a sync that does not cover the latest `uncovered` changes. Returns the files that are gone.
    pub(super) fn sync(&mut self, synced: Synced, uncovered: usize, current: &Image) -> Vec<u64> {
        let covered =
            self.pending.partition_point(|it| it.number < self.count.saturating_sub(uncovered));
        let mut selected = vec![false; self.pending.len()];
        for (change, selected) in self.pending[..covered].iter().zip(&mut selected) {
            *selected = self.is_object_of(synced, change);
        }
        let end = selected.iter().rposition(|kept| *kept).map_or(0, |last| last + 1);
        match self.order {
            Order::Journal => selected[..end].fill(true),
            Order::Related => self.add_related(&mut selected[..end], synced, current),
            Order::Posix => self.add_dependencies(&mut selected, current),
        }
        let state = match synced {
            Synced::File { has_changes: false, .. } if end == 0 => NameState::Unsynced,
            Synced::Directory(_) if end == 0 => NameState::AfterEmptySync,
            _ => NameState::AfterOtherSync,
        };
        for (change, selected) in self.pending[..covered].iter_mut().zip(selected) {
            change.state = if selected { NameState::Durable } else { change.state.max(state) };
        }
        match synced {
            Synced::File { number, has_changes } if has_changes || end > 0 => {
                self.synced_files.insert(number);
            }
            Synced::All => self.synced_files.clear(),
            _ => {}
        }
        self.store_durable(current)
    }

    /// Takes over the states that the changes with these numbers had in an earlier record of the same calls.
    /// Returns the files that are gone.
    pub(super) fn set_states(
        &mut self,
        states: &BTreeMap<usize, NameState>,
        current: &Image,
    ) -> Vec<u64> {
        for change in &mut self.pending {
            change.state = states.get(&change.number).copied().unwrap_or(change.state);
            // The states do not say whether a renamed file was synced. If in doubt, less is lost.
            change.is_logged = change.entries.len() > 1;
        }
        self.store_durable(current)
    }

    fn is_object_of(&self, synced: Synced, change: &NameChange) -> bool {
        let has = |number| self.order == Order::Related && change.files.contains(&number);
        match synced {
            Synced::File { .. } if self.order == Order::Posix => false,
            Synced::File { number, .. } => {
                has(number) || change.named_files().any(|it| it == number)
            }
            Synced::Directory(number) => has(number) || change.directories().any(|it| it == number),
            Synced::All => true,
        }
    }

    /// Adds the changes that btrfs has in its log when it syncs the selected ones.
    fn add_related(&self, selected: &mut [bool], synced: Synced, current: &Image) {
        let mut new_directories = BTreeSet::new();
        for (change, selected) in self.pending.iter().zip(&mut *selected) {
            *selected |= change.directories().any(|it| new_directories.contains(&it));
            if *selected && matches!(synced, Synced::Directory(_)) {
                new_directories.extend(change.named_files());
            }
            *selected |= change.is_logged;
        }
        self.add_dependencies(selected, current);
    }

    /// Adds the earlier changes of the same names, so that no rename is half done, and the earlier moves of
    /// directories, so that no directory ends up in itself. With [`Order::Related`], it also adds those of the
    /// same files and of their directories, and those inside a directory that is moved or removed.
    fn add_dependencies(&self, selected: &mut [bool], current: &Image) {
        let (mut names, mut files, mut parents) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut needs_moves = false;
        for (change, selected) in self.pending.iter().zip(selected).rev() {
            let is_move =
                change.entries.len() > 1 && change.named_files().any(|it| current.is_directory(it));
            *selected |= (is_move && needs_moves)
                || change.entries.iter().any(|(name, _)| names.contains(name))
                || change.files.iter().any(|it| files.contains(it) || parents.contains(it))
                || change.directories().any(|it| files.contains(&it));
            if *selected {
                names.extend(change.entries.iter().map(|(name, _)| name));
                needs_moves |= is_move;
                if self.order == Order::Related {
                    files.extend(change.files.iter().copied());
                    parents.extend(change.directories());
                }
            }
        }
    }

    /// Applies the changes that have become durable. Returns the files that have no name any more, neither now
    /// nor after a power loss.
    fn store_durable(&mut self, current: &Image) -> Vec<u64> {
        let mut touched = BTreeSet::new();
        for change in self.pending.iter().filter(|change| change.state == NameState::Durable) {
            touched.extend(change.entries.iter().filter_map(|(name, _)| self.durable.get(name)));
            touched.extend(change.named_files());
            change.apply(&mut self.durable);
        }
        self.pending.retain(|change| change.state != NameState::Durable);
        touched.retain(|number| {
            let named = current.names.values().chain(self.durable.values()).copied();
            let pending = self.pending.iter().flat_map(NameChange::named_files);
            !named.chain(pending).any(|file| file == *number)
        });
        for number in &touched {
            self.synced_files.remove(number);
            self.replacements.remove(number);
        }
        touched.into_iter().collect()
    }

    /// The durable names with the first `count` pending changes.
    pub(super) fn with_first(&self, count: usize) -> Names {
        self.with_changes(self.pending.iter().take(count))
    }

    /// The durable names with one pending change, and those that it depends on.
    pub(super) fn with_only(&self, index: usize, current: &Image) -> Names {
        let mut selected: Vec<bool> = (0..self.pending.len()).map(|it| it == index).collect();
        self.add_dependencies(&mut selected, current);
        self.with_changes(self.pending.iter().zip(selected).filter(|it| it.1).map(|it| it.0))
    }

    fn with_changes<'a>(&self, changes: impl Iterator<Item = &'a NameChange>) -> Names {
        let mut names = self.durable.clone();
        changes.for_each(|change| change.apply(&mut names));
        names
    }
}
