//! Computes what [`TORN_TRUNCATIONS`](crate::fault::KeptPages::TORN_TRUNCATIONS) leaves of the logs of a `Disk`.

use super::directory::Truncation;
use super::stored_files::{Content, File, PAGE, StoredFiles};

/// Whether a cut to this length leaves a part of a page. A power loss can tear only such a cut.
#[must_use]
pub const fn is_inside_page(length: u64) -> bool {
    !length.is_multiple_of(PAGE as u64)
}

/// An unsynced cut inside a page that the log still has.
struct Cut<'a> {
    /// The index of the stored file that holds the log now.
    file: usize,
    length: usize,
    old: &'a [u8],
}

impl StoredFiles {
    fn log_bytes(&self, stored_name: &str) -> &[u8] {
        match self.find_stored(stored_name).map(|file| &self.files[file].content) {
            Some(Content::Log(bytes)) => bytes,
            _ => &[],
        }
    }

    /// The first cut of each log that a power loss can tear. Unless it `leaves_zeros`, the page must have new data
    /// after the cut.
    fn tearable_cuts(&self, leaves_zeros: bool) -> Vec<Cut<'_>> {
        let (directory, durable) =
            (self.directory_at(File::len), self.directory_at(|it| it.synced));
        let all: Vec<Truncation<'_>> = directory.truncations().collect();
        let saved: Vec<Truncation<'_>> = durable.truncations().collect();
        let mut cuts: Vec<Cut<'_>> = Vec::new();
        for (index, truncation) in all.iter().enumerate().filter(|(_, it)| !saved.contains(it)) {
            let Truncation { inode, length, .. } = *truncation;
            let earlier = all[..index].iter().rfind(|it| it.inode == inode);
            let old = self.log_bytes(earlier.map_or(inode, |it| it.copy));
            let mut from_here = all[index..].iter().filter(|it| it.inode == inode);
            let new = self.log_bytes(directory.content_of(inode)).iter();
            let mut after_cut = new.take(length.next_multiple_of(PAGE)).skip(length);
            if length < old.len()
                && (leaves_zeros || after_cut.any(|byte| *byte != 0))
                && from_here.all(|it| it.length > length / PAGE * PAGE)
                && let Some(file) = self.find_stored(directory.content_of(inode))
                && cuts.iter().all(|cut| cut.file != file)
            {
                cuts.push(Cut { file, length, old });
            }
        }
        cuts
    }

    /// Whether a log has a truncation that a power loss can tear, once the node's queued writes are carried out.
    pub fn has_tearable_cut(&self, leaves_zeros: bool) -> bool {
        self.directory_cell.is_some() && !self.tearable_cuts(leaves_zeros).is_empty()
    }

    /// Tears the truncations of a node that is down, and describes each.
    pub(super) fn tear_truncations(&mut self, leaves_zeros: bool) -> Vec<String> {
        let mut torn = Vec::new();
        for Cut { file, length, old } in self.tearable_cuts(leaves_zeros) {
            let end = length.next_multiple_of(PAGE).min(old.len());
            let mut bytes = self.log_bytes(self.stored_name(file)).to_vec();
            bytes.resize(end, 0);
            bytes.extend(&old[end..]);
            torn.push((file, length, bytes));
        }
        let tear = |(file, length, bytes): (usize, usize, Vec<u8>)| {
            let old_length = bytes.len();
            self.files[file].replace(bytes);
            Some(format!(
                "`{}`: the power loss tore its truncation to {length} bytes, so it has its old length of {old_length}",
                self.visible_name(file)?
            ))
        };
        torn.into_iter().filter_map(tear).collect()
    }
}
