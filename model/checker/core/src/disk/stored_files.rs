//! The files of a simulated node, which part of them survives a crash or a power loss, and what
//! injected disk faults do to them.
//!
//! Each file has three lengths: what the node sees (all its writes), what has been written
//! (survives a process crash) and what has been synced (survives a power loss). The length of a
//! cell is the number of values ever put into it.

use super::DiskError;
use super::creations::Creations;
use super::directory::{DIRECTORY, Directory};
use crate::fault::{DiskFault, FileOperation, FilePattern, KeptData, KeptPages};
use schism_base::disk_call::AimedFault;
use schism_base::invariant;
use schism_history::seed::Seed;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

/// The files of one node. A list, because for a few files it is faster to search than a map.
#[derive(Clone, Debug, Default)]
pub struct StoredFiles {
    pub files: Vec<File>,
    /// Injected disk faults, if there are any.
    pub faults: Option<Box<PendingDiskFaults>>,
    /// The calls of the current event that can fail, if the run lists its injection points.
    pub seen_calls: Option<Vec<super::SeenCall>>,
    /// Descriptions of the calls that have met a fault, which the trace does not have yet.
    pub failed_calls: Vec<String>,
    pub operation_decoder: Option<OperationDecoder>,
    pub operation_describer: Option<OperationDescriber>,
    pub power_loser: Option<PowerLoser>,
    pub damage_locator: Option<DamageLocator>,
    /// Descriptions of damage that were not recorded yet.
    pub damages: Vec<String>,
    /// The index of the [`DIRECTORY`], if there is one.
    pub(super) directory_cell: Option<usize>,
    pub(super) creations: Creations,
    /// See [`KernelVersion::has_first_disk_rules`](schism_base::kernel_version::KernelVersion::has_first_disk_rules).
    pub has_first_rules: bool,
}

/// Gets the name of a log and the bytes that are appended, or none for a sync.
pub(crate) type OperationDecoder = fn(&str, Option<&[u8]>) -> Vec<FileOperation>;

pub(crate) type OperationDescriber = fn(&FileOperation) -> String;

/// Gets each log's name, bytes and synced length, the data to keep, and whether a report needs descriptions.
pub(crate) type PowerLoser = fn(&[(&str, &[u8], usize)], KeptData, bool) -> ChangedLogs;

/// The effect of a power loss on the logs that record the changes of real files.
#[derive(Default)]
pub struct ChangedLogs {
    /// For the index of each of those logs, the length that it keeps and the bytes that then follow.
    pub ends: BTreeMap<usize, (usize, Vec<u8>)>,
    /// Descriptions of the lost changes.
    pub lost: Vec<String>,
    /// Descriptions of the rules that the loss needs.
    pub rules: Vec<String>,
}

/// Gets each log's name, bytes and synced length, and a flip or a loss among some real files. It returns the
/// index of each log that is hit, the position of the flipped byte in it, and a description for a report.
pub(crate) type DamageLocator = fn(
    &[(&str, &[u8], usize)],
    DiskFault,
    Option<&FilePattern>,
) -> Option<(Vec<(usize, usize)>, String)>;

/// The unit in which a kernel writes a file to the disk.
pub(super) const PAGE: usize = 4096;

fn percentage(len: usize, percent: u8) -> usize {
    len * usize::from(percent.min(100)) / 100
}

/// The index that stands for a file that does not exist.
pub(crate) const NO_FILE: usize = usize::MAX;

#[derive(Clone, Debug)]
pub struct File {
    name: String,
    pub content: Content,
    written: usize,
    pub synced: usize,
    /// Number of old values of a cell that were dropped because nothing can read them any more.
    dropped: usize,
    /// Content of the file when the node last started.
    snapshot: FileSnapshot,
    origin: Option<Box<Origin>>,
}

/// The log of which a truncation has made this copy, while some of the copied bytes were not synced.
#[derive(Clone, Hash, Debug)]
struct Origin {
    source: usize,
    /// The number of copied bytes. Each is durable in the copy as soon as it is in the source.
    shared: usize,
    /// The zeros that truncations have added, in order. They need no sync, and a power loss does not split them.
    holes: Vec<Range<usize>>,
}

#[derive(Clone, Debug)]
pub enum Content {
    /// The bytes of a log.
    Log(Vec<u8>),
    /// The successive values of a cell. Values older than the last synced one are dropped
    /// regularly.
    Cell(Vec<Vec<u8>>),
}

/// The earlier content of a file.
#[derive(Clone, Debug)]
enum FileSnapshot {
    Nothing,
    /// The length of a log, which has only grown since.
    Log(usize),
    /// The bytes of a log in which a fault has changed older bytes since.
    DamagedLog(Vec<u8>),
    Cell(Vec<u8>),
}

impl File {
    pub(crate) fn len(&self) -> usize {
        match &self.content {
            Content::Log(bytes) => bytes.len(),
            Content::Cell(values) => self.dropped + values.len(),
        }
    }

    /// Extends a length to the end of the holes that it reaches.
    fn past_holes(&self, len: usize) -> usize {
        let holes = self.origin.iter().flat_map(|origin| &origin.holes);
        holes.fold(
            len,
            |len, hole| if hole.contains(&len) { hole.end.min(self.written).max(len) } else { len },
        )
    }

    /// The length after a power loss.
    fn kept_len(&self, kept: KeptData) -> usize {
        let unsynced = self.written.saturating_sub(self.synced);
        match (kept, &self.content) {
            // A single change of a name must sometimes outlive the data that was written with it.
            (KeptData::Percent(percent), _) if self.name == DIRECTORY => {
                self.synced + unsynced - percentage(unsynced, 100 - percent.min(100))
            }
            (KeptData::Percent(percent), _) => self.synced + percentage(unsynced, percent),
            (KeptData::Pages(_), _) if self.name == DIRECTORY => self.written,
            // A cell counts as one page.
            (KeptData::Pages(pages), Content::Cell(_)) => {
                self.synced + if pages.keeps(0) { unsynced } else { 0 }
            }
            // All unsynced pages of a log are new, so it ends at the first lost one.
            (KeptData::Pages(pages), Content::Log(_)) => {
                let starts = (self.synced / PAGE * PAGE..self.written).step_by(PAGE);
                let lost = starts.enumerate().find(|(index, _)| !pages.keeps(*index));
                lost.map_or(self.written, |(_, start)| start).max(self.synced)
            }
        }
    }

    /// Fills the lost pages of a log with zeros, and returns the length after the power loss.
    fn zero_lost_pages(&mut self, pages: KeptPages) -> usize {
        let first_lost = self.kept_len(KeptData::Pages(pages));
        let Content::Log(bytes) = &mut self.content else { return first_lost };
        let mut len = first_lost;
        for (index, start) in (self.synced / PAGE * PAGE..self.written).step_by(PAGE).enumerate() {
            let page = start.max(self.synced)..(start + PAGE).min(self.written);
            if pages.keeps(index) || page.start == first_lost {
                len = page.end;
            }
            if !pages.keeps(index) {
                bytes[page].fill(0);
            }
        }
        len
    }

    /// The value that a cell had at a length, unless it is dropped.
    pub(super) fn value_at(&self, len: usize) -> Option<&[u8]> {
        let Content::Cell(values) = &self.content else { return None };
        values.get(len.checked_sub(self.dropped + 1)?).map(Vec::as_slice)
    }

    /// Cuts the file back to a length that it had before.
    pub(crate) fn truncate(&mut self, len: usize) {
        match &mut self.content {
            Content::Log(bytes) => bytes.truncate(len),
            Content::Cell(values) => values.truncate(len - self.dropped),
        }
    }

    /// Gives a log other bytes, all of which are durable.
    pub(super) fn replace(&mut self, bytes: Vec<u8>) {
        self.keep_snapshot();
        (self.written, self.synced) = (bytes.len(), bytes.len());
        self.content = Content::Log(bytes);
    }

    /// Copies the earlier content of a log, before a fault changes bytes that are part of it.
    fn keep_snapshot(&mut self) {
        if let (FileSnapshot::Log(len), Content::Log(bytes)) = (&self.snapshot, &self.content) {
            self.snapshot = FileSnapshot::DamagedLog(bytes[..bytes.len().min(*len)].to_vec());
        }
    }

    fn empty(&mut self) {
        self.keep_snapshot();
        match &mut self.content {
            Content::Log(bytes) => bytes.clear(),
            Content::Cell(values) => values.clear(),
        }
        (self.written, self.synced, self.dropped) = (0, 0, 0);
        self.origin = None;
    }

    fn restore(&mut self) {
        self.origin = None;
        match (&self.snapshot, &mut self.content) {
            (FileSnapshot::Log(len), Content::Log(bytes)) => {
                bytes.truncate(*len);
                (self.written, self.synced) = (bytes.len(), bytes.len());
            }
            (FileSnapshot::DamagedLog(old), Content::Log(bytes)) => {
                bytes.clone_from(old);
                (self.written, self.synced) = (bytes.len(), bytes.len());
            }
            (FileSnapshot::Cell(value), Content::Cell(values)) => {
                *values = vec![value.clone()];
                (self.written, self.synced, self.dropped) = (1, 1, 0);
            }
            _ => self.empty(),
        }
    }
}

impl StoredFiles {
    /// Whether nothing was ever written.
    pub fn is_empty(&self) -> bool {
        self.files.iter().all(|file| file.written == 0)
    }

    /// Hashes everything that the node can still read in any future, including after a power loss
    /// or a revert.
    pub fn hash_into(&self, hasher: &mut impl Hasher) {
        for file in &self.files {
            (&file.name, file.written, file.synced, file.dropped).hash(hasher);
            match &file.content {
                Content::Log(bytes) => bytes.hash(hasher),
                Content::Cell(values) => values.hash(hasher),
            }
            file.origin.iter().for_each(|origin| origin.hash(hasher));
            match &file.snapshot {
                FileSnapshot::Nothing => 0_u8.hash(hasher),
                FileSnapshot::Log(len) => len.hash(hasher),
                FileSnapshot::DamagedLog(value) | FileSnapshot::Cell(value) => value.hash(hasher),
            }
        }
        self.creations.0.iter().for_each(|creation| creation.hash(hasher));
        if let Some(faults) = &self.faults {
            let PendingDiskFaults {
                next_write,
                next_sync,
                spared_writes,
                spared_syncs,
                full,
                corruption,
                corrupted_files,
                slow,
                aimed,
                limits,
            } = &**faults;
            aimed.iter().for_each(|(_, fault)| fault.hash(hasher));
            limits.iter().flatten().for_each(|(_, percent)| percent.hash(hasher));
            slow.iter().for_each(|(_, delay)| delay.hash(hasher));
            let percent = |fault: &Option<(usize, u8)>| fault.map(|(_, percent)| percent);
            (percent(next_write), percent(next_sync), percent(full)).hash(hasher);
            [spared_writes, spared_syncs]
                .iter()
                .filter(|it| ***it > 0)
                .for_each(|it| it.hash(hasher));
            corruption.map(|(_, corruption, seed)| (corruption as u8, seed.0)).hash(hasher);
            corrupted_files.iter().for_each(|files| files.hash(hasher));
        }
    }

    /// The directory at one of the lengths of its cell.
    pub(super) fn directory_at(&self, len: fn(&File) -> usize) -> Directory<'_> {
        let cell = self.directory_cell.map(|index| &self.files[index]);
        cell.and_then(|cell| cell.value_at(len(cell))).map(Directory::parse).unwrap_or_default()
    }

    /// The directory as the node sees it.
    pub(super) fn directory(&self) -> Directory<'_> {
        let mut directory = self.directory_at(File::len);
        // A change is also durable if it has survived a power loss.
        directory.synced = directory.synced.max(self.directory_at(|cell| cell.synced).len());
        directory
    }

    /// The number of changes of the directory that a power loss could undo.
    pub(super) fn unsynced_names(&self) -> usize {
        self.directory_at(File::len)
            .len()
            .saturating_sub(self.directory_at(|cell| cell.synced).len())
    }

    pub(super) fn unused_name(&self) -> String {
        self.directory().unused_name(|name| {
            self.find_stored(name).is_some() || self.creations.get(name).is_some()
        })
    }

    /// The name under which a file is stored. A rename does not change it.
    pub fn stored_name(&self, file: usize) -> &str {
        &self.files[file].name
    }

    /// The name by which the node reaches a file; `None` if it was deleted or replaced.
    pub fn visible_name(&self, file: usize) -> Option<&str> {
        self.directory_at(File::len).name_of(&self.files.get(file)?.name)
    }

    /// The stored file that has this name now.
    #[inline]
    pub(super) fn resolve<'a>(&'a self, name: &'a str) -> &'a str {
        if self.directory_cell.is_none() {
            name
        } else {
            self.directory_at(File::len).stored_name(name)
        }
    }

    pub(super) fn find_stored(&self, name: &str) -> Option<usize> {
        self.files.iter().position(|file| file.name == name)
    }

    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        self.find_stored(self.resolve(name))
    }

    fn is_among(&self, file: usize, files: Option<&FilePattern>) -> bool {
        self.visible_name(file).is_some_and(|name| files.is_none_or(|files| files.matches(name)))
    }

    pub(crate) fn file(&mut self, name: &str, empty: fn() -> Content) -> usize {
        self.find(name).unwrap_or_else(|| self.add(self.resolve(name).to_owned(), empty()))
    }

    fn add(&mut self, name: String, content: Content) -> usize {
        let snapshot = FileSnapshot::Nothing;
        self.files.push(File {
            name,
            content,
            written: 0,
            synced: 0,
            dropped: 0,
            snapshot,
            origin: None,
        });
        self.files.len() - 1
    }

    /// Declares a new stored file to be a copy of the first `shared` bytes of another one, followed by zeros.
    pub(super) fn link_copy(&mut self, copy: &str, source: usize, shared: usize) {
        let Some(copy) = self.find_stored(copy) else { return };
        let inherited = self.files[source].origin.iter().flat_map(|origin| &origin.holes);
        let holes = inherited.map(|hole| hole.start..hole.end.min(shared));
        let holes = holes.chain(std::iter::once(shared..self.files[copy].len())).collect();
        self.files[copy].origin = Some(Box::new(Origin { source, shared, holes }));
    }

    /// Makes the bytes of each copy as durable as those of its source, which always has a lower index.
    #[inline]
    fn update_copies(&mut self) {
        if self.directory_cell.is_none() {
            return;
        }
        for index in 0..self.files.len() {
            let file = &self.files[index];
            let Some(origin) = &file.origin else { continue };
            let inherited = self.files[origin.source].synced.min(origin.shared).min(file.written);
            self.files[index].synced = file.past_holes(file.synced.max(inherited));
        }
    }

    /// Adds a file that a node outside the simulator finds on its real disk. All of it is durable.
    pub fn load(&mut self, name: &str, bytes: Vec<u8>, is_cell: bool) {
        let index = self
            .find_stored(name)
            .unwrap_or_else(|| self.add(name.to_owned(), Content::Log(Vec::new())));
        self.directory_cell = self.directory_cell.or((name == DIRECTORY).then_some(index));
        let content = if is_cell { Content::Cell(vec![bytes]) } else { Content::Log(bytes) };
        let file = &mut self.files[index];
        (file.content, file.dropped) = (content, 0);
        let len = file.len();
        (file.written, file.synced) = (len, len);
    }

    pub fn has(&self, file: usize) -> bool {
        file < self.files.len()
    }

    pub fn is_cell(&self, file: usize) -> bool {
        self.files.get(file).is_some_and(|file| matches!(file.content, Content::Cell(_)))
    }

    /// The name of a file for a report, after the effects that have been carried out.
    pub fn name(&self, file: usize) -> &str {
        let Some(File { name, .. }) = self.files.get(file) else { return "nothing" };
        self.directory_at(|cell| cell.written).name_of(name).unwrap_or(name)
    }

    /// Carries out a write effect: from now on the data survives a process crash.
    pub fn mark_written(&mut self, file: usize, upto: usize) {
        let file = &mut self.files[file];
        invariant!(
            (file.written..=file.len()).contains(&upto),
            "a write to `{}` is out of order",
            file.name
        );
        file.written = upto;
        self.update_copies();
    }

    /// Carries out a sync effect: from now on the data survives a power loss.
    pub fn mark_synced(&mut self, file: usize, upto: usize) {
        if let Some(file) = self.files.get_mut(file) {
            invariant!(upto <= file.written, "a sync of `{}` covers unwritten data", file.name);
            file.synced = file.synced.max(upto);
        }
        self.update_copies();
    }

    /// Makes all that was written durable. Returns whether anything was unsynced.
    pub fn mark_all_synced(&mut self) -> bool {
        self.creations.0.iter_mut().for_each(|creation| creation.is_durable = true);
        let unsynced = self.files.iter_mut().filter(|file| file.synced < file.written);
        unsynced.map(|file| file.synced = file.written).count() > 0
    }

    /// The length up to which a sync that fails halfway makes a file durable.
    pub fn partly_synced(&self, file: usize, upto: usize, kept_percent: u8) -> usize {
        let synced = self.files.get(file).map_or(upto, |file| file.synced);
        synced + percentage(upto.saturating_sub(synced), kept_percent)
    }

    /// The bytes that a write effect adds, for the digest and the full recording.
    pub fn bytes(&self, file: usize, upto: usize) -> &[u8] {
        let file = &self.files[file];
        match &file.content {
            Content::Log(bytes) => &bytes[file.written..upto],
            // The put failed and changed nothing.
            Content::Cell(_) if upto == file.written => &[],
            Content::Cell(values) => &values[upto - file.dropped - 1],
        }
    }

    /// Drops everything whose write effect was not carried out before the process crashed.
    pub fn crash(&mut self) {
        for file in &mut self.files {
            invariant!(
                file.synced <= file.written && file.written <= file.len(),
                "the lengths of `{}` contradict each other",
                file.name
            );
            file.truncate(file.written);
        }
        self.creations.crash(self.files.iter().map(File::len).sum());
    }

    /// The name, the bytes and the synced length of each file. A cell has no bytes here.
    fn logs(&self) -> Vec<(&str, &[u8], usize)> {
        let logs = self.files.iter().map(|file| match &file.content {
            Content::Log(bytes) => (file.name.as_str(), &bytes[..], file.synced),
            Content::Cell(_) => (file.name.as_str(), &[][..], 0),
        });
        logs.collect()
    }

    /// Drops the unsynced data that is not kept. With `describes`, it returns the lost changes, and also the rules
    /// that they need, if an adapter can describe them.
    pub fn lose_power(&mut self, kept: KeptData, describes: bool) -> ChangedLogs {
        let changed = self.power_loser.map(|lose| lose(&self.logs(), kept, describes));
        let mut changed = changed.unwrap_or_default();
        if let KeptData::Pages(pages) = kept
            && pages.tears_truncations()
        {
            let torn = self.tear_truncations(pages.leaves_zeros());
            changed.lost.extend(torn.into_iter().filter(|_| describes));
        }
        let names = (0..self.files.len()).filter(|_| describes);
        let names: Vec<Option<String>> =
            names.map(|file| self.visible_name(file).map(str::to_owned)).collect();
        for (index, file) in self.files.iter_mut().enumerate() {
            let (len, added) = changed.ends.remove(&index).unwrap_or_else(|| match kept {
                KeptData::Pages(pages) if pages.leaves_zeros() => {
                    (file.zero_lost_pages(pages), Vec::new())
                }
                _ => (file.past_holes(file.kept_len(kept)), Vec::new()),
            });
            invariant!(
                len >= file.synced || self.power_loser.is_some(),
                "a power loss takes synced data of `{}`",
                file.name
            );
            if describes && self.power_loser.is_none() && len < file.len() {
                changed.lost.extend(match (&names[index], &file.content) {
                    (Some(name), Content::Log(_)) => Some(format!(
                        "`{name}`: the power loss cut it from {} to {len} bytes",
                        file.len()
                    )),
                    (Some(name), Content::Cell(_)) => {
                        Some(format!("`{name}`: the power loss undid its last write"))
                    }
                    (None, _) => None,
                });
                if file.name == DIRECTORY {
                    let [all, left] = [file.len(), len]
                        .map(|len| file.value_at(len).map(Directory::parse).unwrap_or_default());
                    let describe =
                        |(name, change)| format!("`{name}`: the power loss undid its {change}");
                    changed.lost.extend(all.lost_in(&left).into_iter().map(describe));
                }
            }
            if !added.is_empty() && matches!(file.snapshot, FileSnapshot::Log(old) if old > len) {
                file.keep_snapshot();
            }
            file.truncate(len);
            if let Content::Log(bytes) = &mut file.content {
                bytes.extend(added);
            }
            (file.written, file.synced, file.origin) = (file.len(), file.len(), None);
        }
        self.creations.lose_power(!matches!(kept, KeptData::Percent(0)));
        changed
    }

    /// Drops cell values that nothing can read any more.
    #[inline]
    pub fn drop_old_values(&mut self) {
        for file in &mut self.files {
            if let Content::Cell(values) = &mut file.content
                && file.synced > file.dropped + 1
            {
                let gone = file.synced - 1 - file.dropped;
                values.drain(..gone);
                file.dropped += gone;
            }
        }
    }

    /// Saves the content of all files, so that a later revert can restore it.
    pub fn save_snapshot(&mut self) {
        for file in &mut self.files {
            file.snapshot = match &file.content {
                Content::Log(_) => FileSnapshot::Log(file.written),
                Content::Cell(values) => values
                    .last()
                    .map_or(FileSnapshot::Nothing, |value| FileSnapshot::Cell(value.clone())),
            };
        }
    }

    /// Restores the files to their last saved content.
    pub fn restore_snapshot(&mut self) {
        self.files.iter_mut().for_each(File::restore);
        self.creations.0.clear();
    }

    /// Removes all files.
    pub fn wipe(&mut self) {
        self.files.clear();
        self.creations.0.clear();
        self.directory_cell = None;
    }

    /// Whether the logs record the changes of real files, and are no files themselves.
    pub const fn records_real_files(&self) -> bool {
        self.damage_locator.is_some()
    }

    /// Whether any file matches a pattern. A real file must also hold data.
    pub fn has_match(&self, files: Option<&FilePattern>) -> bool {
        let Some(locate) = self.damage_locator else { return !self.select(files).is_empty() };
        locate(&self.logs(), DiskFault::Loses { file: 1 }, files).is_some()
    }

    /// Applies a flip or a loss to the real files that the logs record. Returns `false` if none holds data.
    fn damage_real_file(&mut self, fault: DiskFault, files: Option<&FilePattern>) -> bool {
        let logs = self.logs();
        let found = self.damage_locator.and_then(|locate| locate(&logs, fault, files));
        let Some((places, description)) = found else { return false };
        for (index, position) in places {
            let log = &mut self.files[index];
            log.keep_snapshot();
            match (fault, &mut log.content) {
                (DiskFault::Flips { bit }, Content::Log(bytes)) => {
                    bytes[position] ^= 1 << (bit % 8);
                }
                _ => log.empty(),
            }
        }
        self.damages.push(description);
        true
    }

    /// The indexes of the files that match a pattern, or of all.
    fn select(&self, files: Option<&FilePattern>) -> Vec<usize> {
        (0..self.files.len()).filter(|file| self.is_among(*file, files)).collect()
    }

    /// Empties one of these files. `nth` counts from 1 and wraps around.
    pub fn empty_file(&mut self, nth: u32, files: Option<&FilePattern>) {
        if self.records_real_files() {
            self.damage_real_file(DiskFault::Loses { file: nth }, files);
            return;
        }
        let selected = self.select(files);
        if let Some(index) = (nth.max(1) as usize - 1).checked_rem(selected.len()) {
            self.damages.push(format!("`{}`: all of it was lost", self.name(selected[index])));
            self.files[selected[index]].empty();
        }
    }

    /// Flips one bit of the durable data, numbered across these files. Returns `false` if nothing is
    /// durable.
    pub fn flip_bit(&mut self, bit: u64, files: Option<&FilePattern>) -> bool {
        if self.records_real_files() {
            return self.damage_real_file(DiskFault::Flips { bit }, files);
        }
        let durable = |file: &File| match &file.content {
            Content::Log(_) => file.synced,
            Content::Cell(values) if file.synced > file.dropped => {
                values[file.synced - file.dropped - 1].len()
            }
            Content::Cell(_) => 0,
        };
        let selected = self.select(files);
        let all: usize = selected.iter().map(|file| durable(&self.files[*file])).sum();
        let Some(bit) = bit.checked_rem(8 * all as u64) else { return false };
        let mut index = (bit / 8) as usize;
        for number in selected {
            let file = &mut self.files[number];
            let len = durable(file);
            if index < len {
                file.keep_snapshot();
                let bytes = match &mut file.content {
                    Content::Log(bytes) => bytes,
                    Content::Cell(values) => &mut values[file.synced - file.dropped - 1],
                };
                bytes[index] ^= 1 << (bit % 8);
                let place = format!("bit {} of the byte at offset {index}", bit % 8);
                self.damages.push(format!("`{}`: {place} was flipped", self.name(number)));
                return true;
            }
            index -= len;
        }
        false
    }
}

/// The pending faults of one disk. Each holds the index of the step that injected it.
#[derive(Clone, Debug, Default)]
pub struct PendingDiskFaults {
    /// The next write fails after writing this percentage of its data.
    pub next_write: Option<(usize, u8)>,
    /// The next sync fails after making this percentage of the unsynced data durable.
    pub next_sync: Option<(usize, u8)>,
    /// The numbers of writes and of syncs that succeed before those two faults apply.
    pub spared_writes: u32,
    pub spared_syncs: u32,
    /// Every write fails after writing this percentage of its data, because the disk is full.
    pub full: Option<(usize, u8)>,
    /// The next write is corrupted. The seed decides where misdirected data lands.
    pub corruption: Option<(usize, SilentCorruption, Seed)>,
    /// The files to which that corruption is limited.
    pub corrupted_files: Option<FilePattern>,
    /// The node's own kernel lets each sync take this much longer.
    pub slow: Option<(usize, Duration)>,
    /// The short transfer, or the failure of a call other than a write or a sync.
    pub aimed: Option<(usize, AimedFault)>,
    /// The percentages of the disturbances in [`PendingDiskFaults::LIMITS`], which the node's own kernel carries out.
    pub limits: [Option<(usize, u8)>; 2],
}

/// A corruption that the write call does not report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SilentCorruption {
    /// The second half of the data is replaced by zeros.
    Torn,
    /// The data is written to another position in the file.
    Misdirected,
}

/// The effect of a fault on a write.
pub(crate) enum WriteFault {
    Fails { step: usize, fault: DiskError },
    Corrupts { step: usize },
}

/// Counts a call, and removes the fault if this call meets it.
pub(crate) fn take_due(fault: &mut Option<(usize, u8)>, spared: &mut u32) -> Option<(usize, u8)> {
    let is_due = *spared == 0;
    *spared = spared.saturating_sub(1);
    fault.take_if(|_| is_due)
}

impl PendingDiskFaults {
    /// The disturbances that make a share of all changes fail, and that limit the capacity.
    pub const LIMITS: [&str; 2] = ["erofs", "disk-space"];

    /// Whether a pending fault can take down a node that does not use the `try_` methods.
    pub const fn may_stop(&self) -> bool {
        self.next_write.is_some()
            || self.next_sync.is_some()
            || self.full.is_some()
            || self.aimed.is_some()
            || !matches!(self.limits, [None, None])
    }

    /// The steps that injected the faults that are still active.
    pub fn steps(&self) -> impl Iterator<Item = usize> {
        let failures = [self.next_write, self.next_sync, self.full, self.limits[0], self.limits[1]];
        let corruption = self.corruption.map(|(step, ..)| step);
        let slow = self.slow.map(|(step, _)| step);
        let others = [corruption, slow, self.aimed.map(|(step, _)| step)].into_iter().flatten();
        failures.into_iter().flatten().map(|(step, _)| step).chain(others)
    }

    pub const fn is_over(&self) -> bool {
        !self.may_stop() && self.corruption.is_none() && self.slow.is_none()
    }
}

impl StoredFiles {
    /// Applies a pending fault to the last write, whose effect has not been carried out yet.
    /// `old_len` is the length of the file before the write.
    pub(crate) fn apply_write_fault(&mut self, file: usize, old_len: usize) -> Option<WriteFault> {
        let faults = self.faults.as_mut()?;
        let fails = match take_due(&mut faults.next_write, &mut faults.spared_writes) {
            Some((step, kept)) => Some((step, kept, DiskError::Failed)),
            None => faults.full.map(|(step, kept)| (step, kept, DiskError::Full)),
        };
        if let Some((step, kept_percent, fault)) = fails {
            self.shorten(file, old_len, kept_percent);
            return Some(WriteFault::Fails { step, fault });
        }
        let may_hit = self.is_among(file, self.faults.as_ref()?.corrupted_files.as_ref());
        let (step, corruption, seed) = self.faults.as_mut()?.corruption.take_if(|_| may_hit)?;
        let damage = match corruption {
            SilentCorruption::Torn => self.tear(file, old_len),
            SilentCorruption::Misdirected => self.misdirect(file, old_len, seed),
        };
        if !self.records_real_files() {
            self.damages.push(format!("`{}`: a write {damage}", self.name(file)));
        }
        Some(WriteFault::Corrupts { step })
    }

    /// Truncates the last write to a percentage of its length. The value of a cell is kept only at
    /// 100%.
    fn shorten(&mut self, file: usize, old_len: usize, kept_percent: u8) {
        let kept = percentage(self.files[file].len() - old_len, kept_percent);
        self.files[file].truncate(old_len + kept);
    }

    fn tear(&mut self, file: usize, old_len: usize) -> String {
        let (start, bytes) = match &mut self.files[file].content {
            Content::Log(bytes) => (old_len, &mut bytes[old_len..]),
            Content::Cell(values) => {
                (0, values.last_mut().map(Vec::as_mut_slice).unwrap_or_default())
            }
        };
        let half = bytes.len() / 2;
        bytes[half..].fill(0);
        format!("left zeros from offset {} on", start + half)
    }

    fn misdirect(&mut self, file: usize, old_len: usize, seed: Seed) -> String {
        self.files[file].keep_snapshot();
        match &mut self.files[file].content {
            Content::Log(bytes) => {
                let written = bytes[old_len..].to_vec();
                bytes[old_len..].fill(0);
                let to = seed.draws().below(old_len as u64) as usize;
                let len = written.len().min(old_len - to);
                bytes[to..to + len].copy_from_slice(&written[..len]);
                format!("for offset {old_len} landed at offset {to}")
            }
            Content::Cell(values) => {
                // The data went to some other place, so the cell keeps its old value.
                let before = values.len().checked_sub(2).map(|index| values[index].clone());
                if let Some(value) = values.last_mut() {
                    *value = before.unwrap_or_default();
                }
                "left the old value".to_owned()
            }
        }
    }
}
