//! Keeps what costly runs have shown from one command to the next, in `target/schism/<name>/cache`.
//!
//! An entry counts only for the same Schism, programs and target file, and while all real files that its runs have
//! used are unchanged.

use super::watched_system::Watcher;
use super::{Subject, work_folder};
use crate::engine::settings::Settings;
use schism_history::seed::Seed;
use schism_recording::trace::JUDGE_PROPERTY;
use schism_search::any_node::AnyNode;
use std::fs;
use std::hash::Hash;
use std::path::PathBuf;
use std::sync::Arc;

/// A list of numbers. Its file has them in a line, and then the description of the used files.
pub(crate) struct CacheEntry {
    /// `None` if the check has no cache.
    place: Option<(PathBuf, Arc<dyn Watcher>)>,
    key: u64,
}

impl CacheEntry {
    /// A target has one entry with each name.
    pub(crate) fn new(
        subject: &Subject<AnyNode>,
        settings: &Settings,
        name: &str,
        key: impl Hash,
    ) -> CacheEntry {
        // A judge runs outside the simulator, so nothing records the files that it reads.
        let has_judge = subject.properties.iter().any(|it| it.name() == JUDGE_PROPERTY);
        let watcher = subject
            .active_runner()
            .watcher()
            .filter(|_| settings.invocation.has_cache && !has_judge);
        let Some((watcher, programs)) = watcher.zip(subject.programs.as_ref()) else {
            return CacheEntry { place: None, key: 0 };
        };
        let own = std::env::current_exe().and_then(fs::metadata).ok();
        let own = own.map(|file| (file.len(), file.modified().ok()));
        let programs: Vec<u64> = programs.files().iter().map(|file| file.digest.0).collect();
        let key = Seed(watcher.target_digest()).fork_by_hash((own, programs, key)).0;
        let path = work_folder(subject).join("cache").join(name);
        CacheEntry { place: Some((path, watcher)), key }
    }

    /// `None` if the file is missing, damaged, outdated or for another key.
    pub(crate) fn read(&self) -> Option<Vec<u64>> {
        let (path, watcher) = self.place.as_ref()?;
        let bytes = fs::read(path).ok()?;
        let (numbers, files) = decode(self.key, &bytes)?;
        watcher.adopt_used_files(files).then_some(numbers)
    }

    /// Errors are ignored: they only cost time.
    pub(crate) fn write(&self, numbers: &[u64]) {
        if let Some((path, watcher)) = &self.place
            && let Some(folder) = path.parent()
        {
            let bytes = encode(self.key, numbers, &watcher.describe_used_files());
            let _ = fs::create_dir_all(folder).and_then(|()| fs::write(path, bytes));
        }
    }
}

fn checksum(key: u64, numbers: &[u64], files: &[u8]) -> u64 {
    Seed(key).fork_by_hash((numbers, files)).0
}

fn encode(key: u64, numbers: &[u64], files: &[u8]) -> Vec<u8> {
    let all = numbers.iter().copied().chain([checksum(key, numbers, files)]);
    let line = all.map(|number| number.to_string()).collect::<Vec<String>>().join(" ");
    [line.as_bytes(), b"\n", files].concat()
}

fn decode(key: u64, bytes: &[u8]) -> Option<(Vec<u64>, &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let (line, files) = (str::from_utf8(&bytes[..end]).ok()?, &bytes[end + 1..]);
    let mut numbers: Vec<u64> = line.split(' ').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    let sum = numbers.pop()?;
    (sum == checksum(key, &numbers, files)).then_some((numbers, files))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_counts_only_whole_and_for_its_key() {
        let bytes = encode(1, &[7, 8], b"a\nb");
        assert_eq!(
            [decode(1, &bytes), decode(2, &bytes)],
            [Some((vec![7, 8], &b"a\nb"[..])), None]
        );
        for damaged in [&bytes[..4], &bytes[2..], &bytes[..bytes.len() - 1], b"", b"x"] {
            assert_eq!(decode(1, damaged), None, "{damaged:?}");
        }
    }
}
