//! Keeps the changes of names that are not durable, and decides which of them a sync makes durable.

use crate::image::{Image, Names};
use schism_base::invariant;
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

/// The file systems that have saved a change of names by now, with a bit for each, and one for a doubt.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct SavedBy(pub u8);

impl SavedBy {
    pub(super) const NONE: SavedBy = SavedBy(0);
    pub(super) const EXT4: SavedBy = SavedBy(0b001);
    pub(super) const XFS: SavedBy = SavedBy(0b010);
    const EXT4_AND_XFS: SavedBy = SavedBy(0b011);
    const XFS_AND_BTRFS: SavedBy = SavedBy(0b110);
    /// ext4 and XFS have saved it, unless they had committed the inode of the synced file before.
    const LIKELY: SavedBy = SavedBy(0b1000);
    /// The change is durable.
    pub const ALL: SavedBy = SavedBy(0b111);

    pub(super) const fn has(self, others: SavedBy) -> bool {
        self.0 & others.0 == others.0
    }

    /// Adds the file systems that have saved the change since.
    pub const fn add(&mut self, others: SavedBy) {
        self.0 |= others.0;
    }
}

/// The object of a sync.
#[derive(Clone, Copy)]
pub(super) enum Synced {
    File { number: u64, has_changes: bool, names_before_length: usize },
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
    /// The file whose permissions it changes, or that it marks. Its entry is then in no real directory.
    pub with_mode: Option<u64>,
    pub saved_by: SavedBy,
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
    /// The files that were created since then.
    pub new_files: BTreeSet<u64>,
    /// The files that a rename has put in the place of another.
    pub replacements: BTreeSet<u64>,
}

impl NameChanges {
    pub(super) fn new(durable: Names, order: Order) -> NameChanges {
        let (pending, synced_files, new_files, replacements) = Default::default();
        NameChanges { order, durable, pending, count: 0, synced_files, new_files, replacements }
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
        let saved_by = SavedBy::NONE;
        let change =
            NameChange { number: self.count, entries, files, with_mode, saved_by, is_logged };
        change.apply(current);
        // A sync finds the changes that it covers by a binary search.
        invariant!(
            self.pending.last().is_none_or(|last| last.number < change.number),
            "the unsynced changes of names are out of order"
        );
        self.pending.push(change);
        self.count += 1;
    }

    /// Carries out a sync that began before the latest `later` changes. If it is one of data only, ext4 also
    /// leaves out the latest `after_layout` changes. Returns the files that are gone.
    pub(super) fn sync(
        &mut self,
        synced: Synced,
        [later, after_layout]: [usize; 2],
        current: &Image,
    ) -> Vec<u64> {
        let [begun, covered] = [later, later.max(after_layout)].map(|left| {
            self.pending.partition_point(|it| it.number < self.count.saturating_sub(left))
        });
        let mut selected = self.select(synced, covered, current);
        let has_saved =
            !selected.is_empty() || matches!(synced, Synced::File { has_changes: true, .. });
        if self.order == Order::Related {
            for (index, change) in self.pending[..covered].iter_mut().enumerate() {
                change.saved_by.add(match synced {
                    _ if index < selected.len() => SavedBy::EXT4_AND_XFS,
                    // ext4 commits its journal at each sync of a directory.
                    Synced::Directory(_) if has_saved => SavedBy::EXT4_AND_XFS,
                    Synced::Directory(_) => SavedBy::EXT4,
                    _ if !has_saved => SavedBy::NONE,
                    Synced::File { names_before_length, .. }
                        if change.number < names_before_length =>
                    {
                        SavedBy::EXT4_AND_XFS
                    }
                    _ => SavedBy::LIKELY,
                });
            }
            if begun > covered {
                let by_others = self.select(synced, begun, current);
                for (change, is_selected) in self.pending.iter_mut().zip(by_others) {
                    change.saved_by.add(if is_selected {
                        SavedBy::XFS_AND_BTRFS
                    } else {
                        SavedBy::XFS
                    });
                }
            }
            selected.resize(self.pending.len(), false);
            for (change, selected) in self.pending.iter().zip(&mut selected) {
                *selected |= change.saved_by.has(SavedBy::ALL);
            }
            self.add_dependencies(&mut selected, current);
        }
        for (change, _) in self.pending.iter_mut().zip(selected).filter(|(_, selected)| *selected) {
            change.saved_by = SavedBy::ALL;
        }
        match synced {
            Synced::File { number, .. } if has_saved => {
                self.synced_files.insert(number);
            }
            Synced::All => (self.synced_files, self.new_files) = Default::default(),
            _ => {}
        }
        self.store_durable(current)
    }

    /// Takes over who had saved the changes with these numbers in an earlier record of the same calls.
    /// Returns the files that are gone.
    pub(super) fn set_saved(
        &mut self,
        saved: &BTreeMap<usize, SavedBy>,
        current: &Image,
    ) -> Vec<u64> {
        self.new_files.clear();
        for change in &mut self.pending {
            change.saved_by.add(saved.get(&change.number).copied().unwrap_or_default());
            // It is unknown whether a renamed file was synced. If in doubt, less is lost.
            change.is_logged = change.entries.len() > 1;
        }
        self.store_durable(current)
    }

    /// Makes the last change durable. Returns the files that are gone.
    pub(super) fn save_last(&mut self, current: &Image) -> Vec<u64> {
        self.pending.last_mut().into_iter().for_each(|change| change.saved_by = SavedBy::ALL);
        self.store_durable(current)
    }

    /// Says for each pending change whether a sync saves it, up to the last one among the first `count` that the
    /// sync is for.
    fn select(&self, synced: Synced, count: usize, current: &Image) -> Vec<bool> {
        let mut selected: Vec<bool> =
            self.pending[..count].iter().map(|change| self.is_object_of(synced, change)).collect();
        selected.truncate(selected.iter().rposition(|it| *it).map_or(0, |last| last + 1));
        match self.order {
            Order::Journal => selected.fill(true),
            Order::Related => self.add_related(&mut selected, synced, current),
            Order::Posix => self.add_dependencies(&mut selected, current),
        }
        selected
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
        // A directory is saved with its new subdirectories. An old file that has lost a name is saved with its
        // directories.
        let mut directories = BTreeSet::new();
        let own =
            || self.pending.iter().zip(&*selected).filter(|it| *it.1).flat_map(|it| &it.0.entries);
        match synced {
            Synced::Directory(number) => _ = directories.insert(number),
            Synced::File { number, .. }
                if !self.new_files.contains(&number) && own().any(|(_, file)| file.is_none()) =>
            {
                let names = own().filter(|(name, _)| current.names.get(name) == Some(&number));
                directories.extend(names.map(|((directory, _), _)| *directory));
            }
            _ => {}
        }
        for (change, selected) in self.pending.iter().zip(&mut *selected) {
            if change.directories().any(|it| directories.contains(&it)) {
                *selected = true;
                directories.extend(change.named_files());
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
        let end = selected.iter().rposition(|it| *it).map_or(0, |last| last + 1);
        for (change, selected) in self.pending.iter().zip(&mut selected[..end]).rev() {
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
        for change in self.pending.iter().filter(|change| change.saved_by.has(SavedBy::ALL)) {
            touched.extend(change.entries.iter().filter_map(|(name, _)| self.durable.get(name)));
            touched.extend(change.named_files());
            change.apply(&mut self.durable);
        }
        self.pending.retain(|change| !change.saved_by.has(SavedBy::ALL));
        let named = current.names.values().chain(self.durable.values()).copied();
        let mut named = named.chain(self.pending.iter().flat_map(NameChange::named_files));
        while !touched.is_empty()
            && let Some(file) = named.next()
        {
            touched.remove(&file);
        }
        for number in &touched {
            self.synced_files.remove(number);
            self.new_files.remove(number);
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
