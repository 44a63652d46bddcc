//! Computes what a disk holds after a crash of the program, and after a power loss.

mod loss;
mod names;

pub use loss::{Keeping, Loss, Rule, Rules};
pub use names::SavedBy;

use crate::container_marks::ContainerMark;
use crate::content::{Content, PAGE};
use crate::image::{Image, Names, Node, entries};
use crate::operation::{Operation, ROOT};
use names::{Entries, NameChanges, Order, Synced};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The promises of the file system about unsynced changes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum Guarantees {
    /// The promises that most programs rely on. ext4 (`data=ordered`) and XFS keep them, except that a file
    /// can [end with zeros](Disk::after_writeback).
    ///
    /// Changes of names reach the disk in order. A sync of a file includes its names, and all
    /// changes of names before them. A sync of its data only includes no name that was changed after
    /// the file last needed space or changed its length. A file grows only together with its new data.
    /// Nothing is promised about the order of data and lengths: a file can have a new name and no content.
    ///
    /// "All File Systems Are Not Created Equal" (OSDI 2014) compares the promises of file systems.
    #[default]
    Usual,
    /// Only the promises of POSIX and of the manual page fsync(2).
    ///
    /// A new file is lost unless its directory was synced too. Changes of names reach the disk in
    /// any order, but a rename is never half done. A file can have its new length and zeros for
    /// data.
    Strict,
}

/// Unsynced changes, about which a power loss decides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unsynced {
    /// All changes of names: created, renamed and removed files.
    Names {
        /// The number of changes.
        changes: usize,
    },
    /// Writes to one file, and changes of its length.
    File {
        /// The number of the file.
        file: u64,
        /// The number of changes.
        changes: usize,
        /// The number of pages that differ from the disk.
        pages: usize,
    },
}

/// The part of some unsynced changes that is on the disk after a power loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kept {
    /// None of them.
    Nothing,
    /// All of them, as if a sync had just ended.
    All,
    /// The first ones, in the order in which they were made.
    First(usize),
    /// The first `changes`, and this percentage of the bytes of the next: a torn write.
    ///
    /// With [`Guarantees::Usual`], less of it is kept, so that existing data ends at a sector (512
    /// bytes), and new data at a page (4,096 bytes).
    Torn {
        /// The number of complete changes.
        changes: usize,
        /// How much of the next change was written, from 0 to 100.
        percent: u8,
    },
    /// Only the nth changed page of a file, since pages reach the disk in any order. For names,
    /// only the nth change, with those that it depends on.
    ///
    /// Nothing is kept where [`Guarantees::Usual`] excludes this: for names, and for a page behind
    /// the end of the file on the disk.
    Only(usize),
    /// The length of the file, with zeros for new data. With [`Guarantees::Usual`], nothing.
    Length,
}

/// The content of a folder as its programs see it, and the part of it that is durable.
#[derive(Clone, Debug)]
pub struct Disk {
    guarantees: Guarantees,
    /// The state that programs see. It includes files that no longer have a name.
    current: Image,
    names: NameChanges,
    /// The number of the latest changes of names that the next sync of a file leaves unsynced.
    names_left_unsynced: usize,
    files: BTreeMap<u64, DurableFile>,
    /// The file of the last range mark and the ranges that were written since, until its sync.
    marked: Option<(u64, Vec<Range<u64>>)>,
    /// The syncs that have started and not ended, by their ids.
    running_syncs: BTreeMap<u32, LaterChanges>,
    /// The changes that the next sync does not cover.
    uncovered: LaterChanges,
    /// See [`Disk::ignore_durable_data`].
    ignores_durable_data: bool,
}

/// The numbers of changes since the start of a sync.
#[derive(Clone, Default, Debug)]
struct LaterChanges {
    names: usize,
    files: BTreeMap<u64, usize>,
}

impl LaterChanges {
    /// The number of a file's unsynced changes that came before the start.
    fn earlier(&self, number: u64, file: &DurableFile) -> usize {
        file.changes.len().saturating_sub(self.files.get(&number).copied().unwrap_or(0))
    }
}

/// The unit that a disk writes whole or not at all.
pub const SECTOR: u64 = 512;

/// The durable content of a file, and what was done to the file since.
#[derive(Clone, Default, Debug)]
struct DurableFile {
    content: Content,
    changes: Vec<DataChange>,
    /// The number of changes of names when the file was created, or last needed space or changed its
    /// length. In ext4, `fdatasync` commits the journal only up to that moment (`i_datasync_tid`).
    names_before_layout: usize,
    /// The same number for the last change of its length only.
    names_before_length: usize,
}

#[derive(Clone, Debug)]
enum DataChange {
    Write { offset: u64, bytes: Cow<'static, [u8]> },
    SetLength(u64),
}

/// Stands for the data of a write of which only the place matters.
static NO_DATA: [u8; 32 * PAGE] = [0; 32 * PAGE];

impl Default for Disk {
    fn default() -> Disk {
        Disk::new(Guarantees::default())
    }
}

impl Disk {
    /// An empty folder.
    pub fn new(guarantees: Guarantees) -> Disk {
        Disk::from_image(&Image { next: ROOT + 1, ..Image::default() }, guarantees)
    }

    /// The disk after a power loss that left this image, all of which is durable.
    pub fn from_image(image: &Image, guarantees: Guarantees) -> Disk {
        let durable = |(number, node): (&u64, &Node)| match node {
            Node::File { content, .. } => {
                Some((*number, DurableFile { content: content.clone(), ..DurableFile::default() }))
            }
            _ => None,
        };
        let order = if guarantees == Guarantees::Strict { Order::Posix } else { Order::Journal };
        Disk {
            guarantees,
            current: image.clone(),
            names: NameChanges::new(image.names.clone(), order),
            names_left_unsynced: 0,
            files: image.nodes.iter().filter_map(durable).collect(),
            marked: None,
            running_syncs: BTreeMap::new(),
            uncovered: LaterChanges::default(),
            ignores_durable_data: false,
        }
    }

    /// Weakens [`Guarantees::Usual`] to what ext4, XFS and btrfs all do, which are the rules of a schedule's
    /// power losses: a sync no longer saves the earlier changes of unrelated names.
    #[must_use]
    pub fn with_unordered_syncs(mut self) -> Disk {
        if self.guarantees == Guarantees::Usual {
            self.names.order = Order::Related;
        }
        self
    }

    /// Saves the memory for the data of most unsynced writes, in a disk that only has to know which pages are
    /// unsynced. From now on, the files that it computes for a power loss have wrong data.
    pub const fn ignore_durable_data(&mut self) {
        self.ignores_durable_data = true;
    }

    /// Applies a write only to the state that programs see, and copies no whole page.
    pub fn load(&mut self, file: u64, offset: u64, bytes: &'static [u8]) {
        self.add_if_unnamed(file);
        if let Some(Node::File { content, .. }) = self.current.nodes.get_mut(&file) {
            content.write_constant(offset, bytes);
        }
    }

    /// Makes a recorded change.
    ///
    /// Changes of names can be applied before the writes to the files that they created.
    pub fn apply(&mut self, operation: &Operation) {
        if let Some(count) = operation.marked_unsynced_names() {
            self.names_left_unsynced = count;
        } else if let Some(id) = operation.marked_sync_start() {
            self.running_syncs.insert(id, LaterChanges::default());
        } else if let Some(id) = operation.marked_sync_end() {
            self.uncovered = self.running_syncs.remove(&id).unwrap_or_default();
        } else {
            if !self.apply_to_range(operation) {
                self.apply_to_folder(operation);
            }
            self.uncovered = LaterChanges::default();
        }
    }

    /// Applies [`Operation::SyncFile`], but saves no name.
    pub fn sync_without_names(&mut self, file: u64) {
        self.uncovered.names = usize::MAX;
        self.apply(&Operation::SyncFile { file });
    }

    /// Makes the last change of a name durable, and no other. It must not depend on one that is not durable.
    pub fn save_last_name(&mut self) {
        let removed = self.names.save_last(&self.current);
        self.forget(&removed);
    }

    fn apply_to_folder(&mut self, operation: &Operation) {
        match operation {
            Operation::Write { file, offset, bytes } => {
                let kept = NO_DATA.get(..bytes.len()).filter(|_| self.ignores_durable_data);
                let kept = kept.map_or_else(|| bytes.clone().into(), Cow::Borrowed);
                let change = DataChange::Write { offset: *offset, bytes: kept };
                self.change(*file, change, &|content| content.write(*offset, bytes));
            }
            Operation::SetLength { file, length } => {
                let apply = &|content: &mut Content| content.set_length(*length);
                self.change(*file, DataChange::SetLength(*length), apply);
            }
            Operation::SyncFile { file } => {
                let synced = self.synced_file(*file);
                self.sync_data(*file);
                self.sync_names(synced);
            }
            Operation::FailedSync { file, percent } => self.fail_sync(*file, *percent),
            Operation::SyncAll => {
                let files: Vec<u64> = self.files.keys().copied().collect();
                files.into_iter().for_each(|file| self.sync_data(file));
                self.sync_names(Synced::All);
            }
            Operation::SyncDirectory { directory } => {
                self.sync_names(Synced::Directory(*directory));
            }
            Operation::Create { directory, name, file, mode } => {
                let content = Content::default();
                self.rename(vec![((*directory, name.clone()), Some(*file))]);
                self.add(*file, Node::File { mode: *mode, content });
            }
            Operation::MakeDirectory { directory, name, file, mode } => {
                self.add(*file, Node::Directory { mode: *mode });
                self.rename(vec![((*directory, name.clone()), Some(*file))]);
            }
            Operation::Symlink { directory, name, file, target } => {
                self.add(*file, Node::Symlink { target: target.clone() });
                self.rename(vec![((*directory, name.clone()), Some(*file))]);
            }
            Operation::Link { directory, name, file } => {
                if !self.current.nodes.contains_key(file) {
                    // A file without a name so far, of which nothing was applied yet.
                    self.add(*file, Node::File { mode: 0o600, content: Content::default() });
                }
                self.rename(vec![((*directory, name.clone()), Some(*file))]);
            }
            Operation::Unlink { directory, name } => {
                let with_mode = operation.marked_mode().map(|(file, _)| file);
                let with_mode = with_mode.or_else(|| Some(ContainerMark::of(operation)?.0));
                self.change_names(vec![((*directory, name.clone()), None)], with_mode);
            }
            Operation::Rename { from_directory, from, to_directory, to } => {
                let (from, to) = ((*from_directory, from.clone()), (*to_directory, to.clone()));
                let file = self.current.names.get(&from).copied();
                // Two names of the same file stay as they are.
                if file.is_some() && file != self.current.names.get(&to).copied() {
                    self.rename(vec![(from, None), (to, file)]);
                }
            }
            Operation::Exchange { from_directory, from, to_directory, to } => {
                let (from, to) = ((*from_directory, from.clone()), (*to_directory, to.clone()));
                let file = |name| self.current.names.get(name).copied();
                let (one, two) = (file(&from), file(&to));
                self.rename(vec![(from, two), (to, one)]);
            }
        }
    }

    /// Applies an operation if it belongs to the sync of a range, and returns whether it does.
    fn apply_to_range(&mut self, operation: &Operation) -> bool {
        match (operation, self.marked.take()) {
            (Operation::Write { file, .. }, _) if operation.is_range_mark() => {
                self.marked = Some((*file, Vec::new()));
            }
            (Operation::Write { file, offset, bytes }, Some((marked, mut ranges)))
                if *file == marked =>
            {
                ranges.push(*offset..offset + bytes.len() as u64);
                self.marked = Some((marked, ranges));
            }
            (Operation::SyncFile { file }, Some((marked, ranges))) if *file == marked => {
                let synced = self.synced_file(*file);
                if let Some((durable, current)) =
                    self.files.get_mut(file).zip(self.current.content(*file))
                {
                    durable.sync_range(current, 0..0);
                    ranges.into_iter().for_each(|range| durable.sync_range(current, range));
                }
                // The changes are split now, so running syncs can no longer tell which came later.
                self.running_syncs.values_mut().for_each(|later| _ = later.files.remove(file));
                self.sync_names(synced);
            }
            (Operation::FailedSync { file, .. }, Some((marked, _))) if *file == marked => {}
            _ => return false,
        }
        true
    }

    /// The operations that make the pages durable that a range of a file touches, as `msync` and writes
    /// with `O_DSYNC` do. Changes of the length become durable too, because the data could not be found
    /// without them.
    pub fn range_sync(&self, file: u64, range: Range<u64>) -> Vec<Operation> {
        let mut operations = Vec::new();
        if let Some((durable, current)) = self.files.get(&file).zip(self.current.content(file)) {
            let pages = range.start / PAGE as u64..range.end.div_ceil(PAGE as u64);
            let covered = &durable.changes[..self.uncovered.earlier(file, durable)];
            let unsynced: BTreeSet<u64> =
                covered.iter().flat_map(DataChange::written_pages).collect();
            if !unsynced.iter().all(|page| pages.contains(page)) {
                operations.push(Operation::range_mark(file));
                for page in unsynced.range(pages).filter(|page| !current.page(**page).is_empty()) {
                    let (offset, bytes) = (page * PAGE as u64, current.page(*page).to_vec());
                    operations.push(Operation::Write { file, offset, bytes });
                }
            }
        }
        operations.push(Operation::SyncFile { file });
        operations
    }

    /// The [mark](Operation::data_sync_mark) that must come before a sync of only the data of a file, as
    /// by `fdatasync`, `msync` and `O_DSYNC`. There is none if no change of a name stays unsynced.
    pub fn data_sync_mark(&self, file: u64) -> Option<Operation> {
        let first =
            self.files.get(&file)?.names_before_layout.max(self.names.pending.first()?.number);
        let count = u32::try_from(self.names.count - first).unwrap_or(u32::MAX);
        (count > 0).then(|| Operation::data_sync_mark(count))
    }

    /// Says which unsynced bytes of a file are in an image and which are not, as the end of a sentence about
    /// a loss. It is empty if the image has none of them.
    pub fn describe_kept(&self, file: u64, image: &Image) -> String {
        const NAMED_MAX: usize = 3;
        let (Some(left), Some(durable), Some(current)) =
            (image.content(file), self.files.get(&file), self.current.content(file))
        else {
            return String::new();
        };
        let list = |words: &str, parts: &[Range<u64>]| {
            let named: Vec<String> =
                parts.iter().take(NAMED_MAX).map(|part| format!("{part:?}")).collect();
            let more = if parts.len() > NAMED_MAX { " and more" } else { "" };
            if parts.is_empty() {
                String::new()
            } else {
                format!("{words} {}{more}", named.join(", "))
            }
        };
        let kept =
            list("; unsynced data reached the disk in bytes", &left.differences(&durable.content));
        if kept.is_empty() {
            kept
        } else {
            kept + &list(", but not in", &current.differences(left))
        }
    }

    /// Whether a file has no unsynced changes of its data or its length.
    pub fn is_synced(&self, file: u64) -> bool {
        self.files.get(&file).is_none_or(|file| file.changes.is_empty())
    }

    /// The number of all changes of names so far, which is also the number of the next one.
    pub fn name_changes(&self) -> usize {
        self.names.count
    }

    /// The number of each change of names that is not durable, and the file systems that have saved it.
    pub fn unsynced_names(&self) -> BTreeMap<usize, SavedBy> {
        self.names.pending.iter().map(|change| (change.number, change.saved_by)).collect()
    }

    /// Takes over who has saved changes of names from a record that included the syncs.
    pub fn set_saved_names(&mut self, saved: &BTreeMap<usize, SavedBy>) {
        let removed = self.names.set_saved(saved, &self.current);
        self.forget(&removed);
    }

    /// Changes the permissions of a file or a directory. A power loss does not undo this.
    pub fn set_mode(&mut self, file: u64, permissions: u32) {
        if let Some(Node::File { mode, .. } | Node::Directory { mode }) =
            self.current.nodes.get_mut(&file)
        {
            *mode = permissions;
        }
    }

    /// The state that programs see, including files without a name.
    pub fn current(&self) -> &Image {
        &self.current
    }

    /// The folder after all programs were killed: nothing is lost. Unsynced changes remain unsynced,
    /// and a program that starts then can still sync them. So go on with the same disk.
    pub fn after_crash(&self) -> Image {
        self.image(&self.current.names, &mut |file| match self.current.nodes.get(&file) {
            Some(Node::File { content, .. }) => content.clone(),
            _ => Content::default(),
        })
    }

    /// The folder after a power loss. Synced data is there. `kept` decides about everything else:
    /// it is asked once about names, if any changed, and then about each file with unsynced
    /// changes.
    pub fn after_power_loss(&self, kept: &mut dyn FnMut(Unsynced) -> Kept) -> Image {
        let names = self.kept_names(kept);
        self.image_with(&names, &mut |unsynced, file, current| {
            file.after_power_loss(current, kept(unsynced), self.guarantees)
        })
    }

    /// The folder after a power loss that keeps this percentage of the changes of names, and of the changes
    /// of each file, in order. If the percentage ends within a write, that write is [torn](Kept::Torn).
    pub fn after_power_loss_keeping(&self, percent: u8) -> Image {
        let names = self.names.with_first(loss::split(self.names.pending.len(), percent).0);
        self.image_with(&names, &mut |_, file, current| {
            let (changes, percent) = loss::split(file.changes.len(), percent);
            let kept = match file.changes.get(changes) {
                Some(DataChange::Write { .. }) => Kept::Torn { changes, percent },
                _ => Kept::First(changes),
            };
            file.after_power_loss(current, kept, self.guarantees)
        })
    }

    /// The folder after a power loss before which the kernel wrote only some of the unsynced pages.
    ///
    /// `changes` says how many changes of names, and of each file, were made by then. Those names are kept,
    /// and so are the lengths that were set. `keeps_page` selects among the pages that those changes of a
    /// file wrote, counted from 0 in the order of their offsets. A file grows only up to the first new page
    /// that it loses, unless it `leaves_zeros`: then that page and lost ones between kept ones are zeros.
    /// This goes beyond [`Guarantees::Usual`], but ext4 does it, as with an append to a page that has space.
    pub fn after_writeback(
        &self,
        changes: &dyn Fn(Unsynced) -> usize,
        keeps_page: &dyn Fn(usize) -> bool,
        leaves_zeros: bool,
    ) -> Image {
        let names = self.kept_names(&mut |unsynced| Kept::First(changes(unsynced)));
        self.image_with(&names, &mut |unsynced, file, _| {
            file.after_writeback(changes(unsynced), keeps_page, leaves_zeros)
        })
    }

    fn kept_names(&self, kept: &mut dyn FnMut(Unsynced) -> Kept) -> Names {
        let changes = self.names.pending.len();
        match (changes > 0).then(|| kept(Unsynced::Names { changes })) {
            Some(Kept::All) => self.names.with_first(changes),
            Some(Kept::First(count) | Kept::Torn { changes: count, .. }) => {
                self.names.with_first(count)
            }
            Some(Kept::Only(index)) if self.guarantees == Guarantees::Strict => {
                self.names.with_only(index, &self.current)
            }
            _ => self.names.with_first(0),
        }
    }

    /// The image with these names. `left` gets each file with unsynced changes and its current content.
    fn image_with(
        &self,
        names: &Names,
        left: &mut dyn FnMut(Unsynced, &DurableFile, &Content) -> Content,
    ) -> Image {
        // Asks in the order of numbers, also about files that are then without a name.
        let mut contents: BTreeMap<u64, Content> = BTreeMap::new();
        for (number, file) in self.files.iter().filter(|(_, file)| !file.changes.is_empty()) {
            let Some(Node::File { content: current, .. }) = self.current.nodes.get(number) else {
                continue;
            };
            let pages = file.changed_pages(current).len();
            let unsynced = Unsynced::File { file: *number, changes: file.changes.len(), pages };
            contents.insert(*number, left(unsynced, file, current));
        }
        self.image(names, &mut |number| {
            let durable = || self.files.get(&number).map(|file| file.content.clone());
            contents.remove(&number).or_else(durable).unwrap_or_default()
        })
    }

    /// Different images that a power loss can leave at this moment, at most `max`.
    ///
    /// The first ones keep nothing and everything. The others differ from those in one place: the
    /// changes of names, or the data of one file. If there are more than `max` of them, the result
    /// contains a similar number for each place.
    pub fn legal_images(&self, max: usize) -> Vec<Image> {
        let mut unsynced = Vec::new();
        self.after_power_loss(&mut |place| {
            unsynced.push(place);
            Kept::Nothing
        });
        // The part kept of names and of data, and one place that differs from both.
        let ends = [Kept::Nothing, Kept::All];
        let ends: Vec<_> = ends.iter().flat_map(|data| ends.map(|names| (names, *data))).collect();
        let share = (max / (ends.len() * unsynced.len().max(1))).max(1);
        let places: Vec<_> =
            unsynced.into_iter().flat_map(|place| place.alternatives(share)).collect();
        let different = ends.iter().flat_map(|end| places.iter().map(|place| (*end, Some(*place))));
        let uniform = ends.iter().map(|end| (*end, None));
        let mut images: Vec<Image> = Vec::new();
        for ((names, data), different) in uniform.chain(different) {
            if images.len() >= max {
                break;
            }
            let image = self.after_power_loss(&mut |place| match (place, different) {
                (place, Some((other, kept))) if place == other => kept,
                (Unsynced::Names { .. }, _) => names,
                (Unsynced::File { .. }, _) => data,
            });
            if !images.contains(&image) {
                images.push(image);
            }
        }
        images
    }

    fn add(&mut self, number: u64, node: Node) {
        if matches!(node, Node::File { .. }) {
            self.names.new_files.insert(number);
            let names_before_layout = self.names.count;
            self.files
                .insert(number, DurableFile { names_before_layout, ..DurableFile::default() });
        }
        self.current.nodes.insert(number, node);
        self.current.next = self.current.next.max(number + 1);
    }

    fn add_if_unnamed(&mut self, number: u64) {
        // A lower number that is unknown belongs to a removed file, which is still open.
        if number >= self.current.next {
            self.add(number, Node::File { mode: 0o600, content: Content::default() });
        }
    }

    /// `apply` makes the change in the state that programs see.
    fn change(&mut self, number: u64, change: DataChange, apply: &dyn Fn(&mut Content)) {
        self.add_if_unnamed(number);
        if let (Some(Node::File { content, .. }), Some(file)) =
            (self.current.nodes.get_mut(&number), self.files.get_mut(&number))
        {
            let length = content.length();
            let needs_space = !content.has_pages(change.written_pages());
            apply(content);
            if needs_space || content.length() != length {
                file.names_before_layout = self.names.count;
            }
            if content.length() != length {
                file.names_before_length = self.names.count;
            }
            file.changes.push(change);
            for later in self.running_syncs.values_mut() {
                *later.files.entry(number).or_default() += 1;
            }
        }
    }

    fn rename(&mut self, entries: Entries) {
        self.change_names(entries, None);
    }

    fn change_names(&mut self, entries: Entries, with_mode: Option<u64>) {
        self.names.change(entries, with_mode, &mut self.current.names);
        self.running_syncs.values_mut().for_each(|later| later.names += 1);
    }

    fn sync_data(&mut self, number: u64) {
        if let (Some(Node::File { content, .. }), Some(file)) =
            (self.current.nodes.get(&number), self.files.get_mut(&number))
        {
            let covered = self.uncovered.earlier(number, file);
            if covered == file.changes.len() {
                file.sync(content);
            } else {
                file.changes.drain(..covered).for_each(|change| change.apply(&mut file.content));
            }
        }
    }

    fn synced_file(&self, number: u64) -> Synced {
        let names_before_length =
            self.files.get(&number).map_or(0, |file| file.names_before_length);
        Synced::File { number, has_changes: !self.is_synced(number), names_before_length }
    }

    fn sync_names(&mut self, synced: Synced) {
        let uncovered = [self.uncovered.names, std::mem::take(&mut self.names_left_unsynced)];
        let removed = self.names.sync(synced, uncovered, &self.current);
        let covers_all = matches!(synced, Synced::All) && uncovered == [0, 0];
        schism_base::invariant!(
            !covers_all || self.names.pending.is_empty(),
            "a change of a name is unsynced after a sync of the whole disk"
        );
        self.forget(&removed);
    }

    fn fail_sync(&mut self, number: u64, percent: u8) {
        let Some(file) = self.files.get_mut(&number) else { return };
        let total: usize = file.changes.iter().map(DataChange::size).sum();
        let mut left = total * usize::from(percent.min(100)) / 100;
        for change in file.changes.drain(..) {
            let size = change.size();
            if size > left {
                change.apply_part(&mut file.content, left);
                break;
            }
            left -= size;
            change.apply(&mut file.content);
        }
    }

    /// Frees files that have no name any more, neither now nor after a power loss.
    fn forget(&mut self, removed: &[u64]) {
        for number in removed {
            self.files.remove(number);
            self.current.nodes.remove(number);
        }
    }

    /// The files that these names lead to, with the content that `content` returns for each file.
    fn image(&self, names: &Names, content: &mut dyn FnMut(u64) -> Content) -> Image {
        let mut image = Image { next: self.current.next, ..Image::default() };
        let mut pending = vec![ROOT];
        while let Some(directory) = pending.pop() {
            for (name, number) in entries(names, directory) {
                let Some(node) = self.current.nodes.get(&number) else { continue };
                image.names.insert((directory, name.to_owned()), number);
                if image.nodes.contains_key(&number) {
                    continue;
                }
                let node = match node {
                    Node::File { mode, .. } => Node::File { mode: *mode, content: content(number) },
                    other => other.clone(),
                };
                if matches!(node, Node::Directory { .. }) {
                    pending.push(number);
                }
                image.nodes.insert(number, node);
            }
        }
        image
    }
}

impl Unsynced {
    /// At most `max` ways in which a power loss can keep a part of these changes.
    fn alternatives(self, max: usize) -> Vec<(Unsynced, Kept)> {
        let (changes, only, length) = match self {
            Unsynced::Names { changes } => (changes, changes, None),
            Unsynced::File { changes, pages, .. } => (changes, pages, Some(Kept::Length)),
        };
        let torn = (0..changes).filter(|_| length.is_some());
        let kept = (0..=changes).map(Kept::First);
        let kept = kept.chain(torn.map(|changes| Kept::Torn { changes, percent: 50 }));
        let kept: Vec<Kept> = kept.chain((0..only).map(Kept::Only)).chain(length).collect();
        let count = kept.len().min(max);
        // The middle of each of `count` parts of equal size.
        let middle = |part| (2 * part + 1) * kept.len() / (2 * count);
        (0..count).map(|part| (self, kept[middle(part)])).collect()
    }
}

impl DurableFile {
    /// The pages that unsynced changes touched, in order.
    fn changed_pages(&self, current: &Content) -> BTreeSet<u64> {
        let page = PAGE as u64;
        let mut pages = BTreeSet::new();
        for change in &self.changes {
            match change {
                DataChange::Write { .. } => pages.extend(change.written_pages()),
                DataChange::SetLength(length) => {
                    let end = current.length().min(self.content.length());
                    pages.extend(length / page..end.div_ceil(page));
                }
            }
        }
        pages
    }

    /// Makes the touched pages and the length durable. Pages that an earlier sync failed to write
    /// stay as they are on the disk.
    fn sync(&mut self, current: &Content) {
        let mut cut = None;
        for change in self.changes.drain(..) {
            match change {
                DataChange::Write { offset, bytes } => {
                    let end = (offset + bytes.len() as u64).div_ceil(PAGE as u64);
                    for page in offset / PAGE as u64..end {
                        self.content.copy_page(current, page);
                    }
                }
                DataChange::SetLength(length) => {
                    cut = Some(length.min(cut.unwrap_or(u64::MAX)));
                }
            }
        }
        // The pages behind the shortest length were removed, and perhaps written again.
        let first = cut.map_or(u64::MAX, |length| length / PAGE as u64);
        self.content.copy_end(current, first);
    }

    fn sync_range(&mut self, current: &Content, range: Range<u64>) {
        let page = PAGE as u64;
        let pages = range.start / page..range.end.min(current.length()).div_ceil(page);

        let (start, end) = (pages.start * page, pages.end * page);
        // The parts of writes that are outside of the pages stay unsynced.
        let mut rest: Vec<(u64, Vec<u8>)> = Vec::new();
        for change in self.changes.drain(..) {
            match change {
                DataChange::Write { offset, bytes } => {
                    let mut bytes = bytes.into_owned();
                    let behind = bytes
                        .split_off(end.saturating_sub(offset).min(bytes.len() as u64) as usize);
                    bytes.truncate(start.saturating_sub(offset) as usize);
                    rest.extend([(offset, bytes), (offset.max(end), behind)]);
                }
                DataChange::SetLength(length) => {
                    self.content.set_length(length);
                    for (offset, bytes) in &mut rest {
                        bytes.truncate(length.saturating_sub(*offset) as usize);
                    }
                }
            }
        }
        rest.retain(|(_, bytes)| !bytes.is_empty());
        let write =
            |(offset, bytes): (u64, Vec<u8>)| DataChange::Write { offset, bytes: bytes.into() };
        self.changes.extend(rest.into_iter().map(write));
        self.content.set_length(self.content.length().max(end.min(current.length())));
        pages.for_each(|index| self.content.copy_page(current, index));
    }

    fn after_power_loss(&self, current: &Content, kept: Kept, guarantees: Guarantees) -> Content {
        let mut content = self.content.clone();
        let is_strict = guarantees == Guarantees::Strict;
        match kept {
            Kept::All => content = current.clone(),
            Kept::First(count) => content = self.with_first(count),
            Kept::Torn { changes, percent } => {
                content = self.with_first(changes);
                if let Some(next) = self.changes.get(changes) {
                    let bytes = match next {
                        DataChange::Write { offset, .. } if !is_strict => {
                            next.torn_end(&content, percent).saturating_sub(*offset) as usize
                        }
                        _ => next.share(percent),
                    };
                    next.apply_part(&mut content, bytes);
                }
            }
            Kept::Length if is_strict => self.apply_lengths(&mut content),
            Kept::Nothing | Kept::Length => {}
            Kept::Only(index) => {
                if is_strict {
                    self.apply_lengths(&mut content);
                }
                if let Some(page) = self.changed_pages(current).into_iter().nth(index) {
                    let end = page * PAGE as u64 + current.page(page).len() as u64;
                    if end <= content.length() && content.length() <= current.length() {
                        content.copy_page(current, page);
                    }
                }
            }
        }
        content
    }

    /// The content with the first `count` changes.
    fn with_first(&self, count: usize) -> Content {
        let mut content = self.content.clone();
        self.changes.iter().take(count).for_each(|change| change.apply(&mut content));
        content
    }

    /// The content with the lengths of the first `count` changes, and some of the pages as they were then.
    fn after_writeback(
        &self,
        count: usize,
        keeps_page: &dyn Fn(usize) -> bool,
        leaves_zeros: bool,
    ) -> Content {
        let mut cached = self.content.clone();
        let mut stored = self.content.clone();
        let mut pages = BTreeSet::new();
        for change in self.changes.iter().take(count) {
            if matches!(change, DataChange::SetLength(length) if *length != cached.length()) {
                change.apply(&mut stored);
            }
            change.apply(&mut cached);
            pages.extend(change.written_pages());
        }
        pages.retain(|page| !cached.page(*page).is_empty());
        let length = stored.length();
        let mut has_zeros = false;
        for (index, page) in pages.into_iter().enumerate() {
            let offset = page * PAGE as u64;
            let bytes = cached.page(page);
            let end = offset + bytes.len() as u64;
            if keeps_page(index) {
                stored.write(offset, bytes);
            } else if end > length && !leaves_zeros {
                break;
            } else if end > length && !has_zeros {
                stored.set_length(end);
                has_zeros = true;
            }
        }
        stored
    }

    /// Makes the changes of the length, and writes none of the data.
    fn apply_lengths(&self, content: &mut Content) {
        for change in &self.changes {
            match change {
                DataChange::Write { offset, bytes } => {
                    let end = offset + bytes.len() as u64;
                    content.set_length(content.length().max(end));
                }
                DataChange::SetLength(length) => content.set_length(*length),
            }
        }
    }
}

impl DataChange {
    fn written_pages(&self) -> Range<u64> {
        let DataChange::Write { offset, bytes } = self else { return 0..0 };
        offset / PAGE as u64..(offset + bytes.len() as u64).div_ceil(PAGE as u64)
    }

    fn size(&self) -> usize {
        match self {
            DataChange::Write { bytes, .. } => bytes.len(),
            DataChange::SetLength(_) => 0,
        }
    }

    fn share(&self, percent: u8) -> usize {
        self.size() * usize::from(percent.min(100)) / 100
    }

    /// The last offset within this percentage of a write at which it can be torn: that of a sector in the data
    /// that the file has, and that of a page behind it.
    fn torn_end(&self, content: &Content, percent: u8) -> u64 {
        let DataChange::Write { offset, .. } = self else { return 0 };
        let end = offset + self.share(percent) as u64;
        let unit = if end <= content.length() { SECTOR } else { PAGE as u64 };
        end / unit * unit
    }

    fn apply(&self, content: &mut Content) {
        self.apply_part(content, usize::MAX);
    }

    /// Writes at most this number of bytes.
    fn apply_part(&self, content: &mut Content, bytes_max: usize) {
        match self {
            DataChange::Write { offset, bytes } => {
                content.write(*offset, &bytes[..bytes.len().min(bytes_max)]);
            }
            DataChange::SetLength(length) => content.set_length(*length),
        }
    }
}
