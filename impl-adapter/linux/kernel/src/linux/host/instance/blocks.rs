//! Passes the disk of a node to its kernel. A restart changes little of a large disk, so each block of operations is
//! stored once, in a file that kernels map. Only the places of the blocks go through the pipe.

use super::{Origin, OriginKind};
use schism_linux_trap::map_constant_file;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A smaller disk goes through the pipe.
const SHARED_SIZE_MIN: usize = 256 << 10;
/// The number of bytes at each end of a block by which it is looked up.
const KEY_SIZE: usize = 64;

/// A file with the blocks that were new at one start. It never changes afterwards, and is removed on drop.
pub(super) struct Segment {
    path: PathBuf,
    _origin: Arc<Origin>,
}

impl PartialEq for Segment {
    fn eq(&self, other: &Segment) -> bool {
        self.path == other.path
    }
}

impl Eq for Segment {}

impl Drop for Segment {
    fn drop(&mut self) {
        // Ignore errors: the file goes with its folder at the latest.
        let _ = fs::remove_file(&self.path);
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Block {
    Bytes(#[serde(with = "serde_bytes")] Vec<u8>),
    Stored { segment: PathBuf, offset: u64, length: usize },
}

/// A segment, and an offset in it.
type Place = (Weak<Segment>, u64);

/// The places of the blocks with each length and digest of their ends.
type Places = BTreeMap<(usize, u64), Vec<Place>>;

fn known_places() -> MutexGuard<'static, Places> {
    static PLACES: Mutex<Places> = Mutex::new(BTreeMap::new());
    PLACES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn key_of(block: &[u8]) -> (usize, u64) {
    let (mut hasher, size) = (DefaultHasher::new(), block.len().min(KEY_SIZE));
    (&block[..size], &block[block.len() - size..]).hash(&mut hasher);
    (block.len(), hasher.finish())
}

/// The segments that one start looks at.
#[derive(Default)]
struct OpenSegments {
    files: BTreeMap<PathBuf, File>,
    /// The segment for the new blocks, and its length.
    new: Option<(Arc<Segment>, u64)>,
}

impl OpenSegments {
    fn open(&mut self, path: &Path) -> io::Result<&File> {
        Ok(match self.files.entry(path.to_owned()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(File::open(path)?),
        })
    }

    /// The first of these places that has this block.
    fn find(&mut self, block: &[u8], places: &[Place]) -> io::Result<Option<(Arc<Segment>, u64)>> {
        const PART: usize = 32 << 10;
        let mut buffer = vec![0; block.len().min(PART)];
        'places: for (segment, offset) in places {
            let Some(segment) = segment.upgrade() else { continue };
            let file = self.open(&segment.path)?;
            for (at, part) in (*offset..).step_by(PART).zip(block.chunks(PART)) {
                file.read_exact_at(&mut buffer[..part.len()], at)?;
                if buffer[..part.len()] != *part {
                    continue 'places;
                }
            }
            return Ok(Some((segment, *offset)));
        }
        Ok(None)
    }

    fn append(&mut self, block: &[u8], origin: OriginKind) -> io::Result<(Arc<Segment>, u64)> {
        static SEGMENTS: AtomicU64 = AtomicU64::new(0);
        let (segment, offset) = if let Some(new) = self.new.take() {
            new
        } else {
            let origin = Origin::of_this_thread(origin)?;
            let path =
                origin.folder.path().join(format!("{}.blocks", SEGMENTS.fetch_add(1, Relaxed)));
            self.files.insert(path.clone(), File::create_new(&path)?);
            (Arc::new(Segment { path, _origin: origin }), 0)
        };
        self.open(&segment.path)?.write_all_at(block, offset)?;
        self.new = Some((Arc::clone(&segment), offset + block.len() as u64));
        Ok((segment, offset))
    }
}

/// Describes the blocks for [`load`]. While the segments exist, equal blocks get an equal description.
pub(super) fn store(
    blocks: &[Cow<'_, [u8]>],
    origin: OriginKind,
) -> io::Result<(Vec<Block>, Vec<Arc<Segment>>)> {
    if blocks.iter().map(|block| block.len()).sum::<usize>() < SHARED_SIZE_MIN {
        return Ok((blocks.iter().map(|block| Block::Bytes(block.to_vec())).collect(), Vec::new()));
    }
    known_places().retain(|_, places| {
        places.retain(|(segment, _)| segment.strong_count() > 0);
        !places.is_empty()
    });
    let (mut open, mut stored, mut segments) = (OpenSegments::default(), Vec::new(), Vec::new());
    for block in blocks {
        let key = key_of(block);
        let places = known_places().get(&key).cloned().unwrap_or_default();
        let (segment, offset) = if let Some(found) = open.find(block, &places)? {
            found
        } else {
            let (segment, offset) = open.append(block, origin)?;
            known_places().entry(key).or_default().push((Arc::downgrade(&segment), offset));
            (segment, offset)
        };
        stored.push(Block::Stored { segment: segment.path.clone(), offset, length: block.len() });
        if !segments.iter().any(|other| Arc::ptr_eq(other, &segment)) {
            segments.push(segment);
        }
    }
    Ok((stored, segments))
}

/// The blocks, in a kernel that has not forked yet.
pub(super) fn load(blocks: Vec<Block>) -> io::Result<Vec<Cow<'static, [u8]>>> {
    let mut mapped: BTreeMap<PathBuf, &'static [u8]> = BTreeMap::new();
    let load = |block| match block {
        Block::Bytes(bytes) => Ok(Cow::Owned(bytes)),
        Block::Stored { segment, offset, length } => {
            let all = match mapped.entry(segment) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    let bytes = map_constant_file(&File::open(entry.key())?)?;
                    *entry.insert(bytes)
                }
            };
            let bytes = all.get(offset as usize..offset as usize + length);
            Ok(Cow::Borrowed(bytes.ok_or(ErrorKind::UnexpectedEof)?))
        }
    };
    blocks.into_iter().map(load).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_blocks_are_stored_again() {
        let disk = |middle: u8| -> Vec<Cow<'static, [u8]>> {
            let mut second = vec![2; 100_000];
            second[50_000] = middle;
            vec![vec![1; SHARED_SIZE_MIN].into(), second.into()]
        };
        let origin = OriginKind { is_guest: false, has_family: false };
        let [first, same, changed] =
            [2, 2, 3].map(|middle| store(&disk(middle), origin).expect("there is room"));
        let sizes = |segments: &[Arc<Segment>]| -> Vec<u64> {
            segments.iter().map(|it| fs::metadata(&it.path).expect("there is room").len()).collect()
        };
        assert!(first.1 == same.1 && first.1[0] == changed.1[0]);
        assert_eq!(sizes(&changed.1), [SHARED_SIZE_MIN as u64 + 100_000, 100_000]);
        assert!(
            load(same.0).expect("there is room") == disk(2)
                && load(changed.0).expect("there is room") == disk(3)
        );
        let path = changed.1[1].path.clone();
        drop(changed.1);
        assert!(!path.exists());
    }
}
