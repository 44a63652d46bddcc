//! Keeps what costly runs have shown from one command to the next, in `target/schism/<name>/cache`.
//!
//! An entry counts only for the same Schism, programs and target file. Its key or its value has the digest of a run
//! that was just made, so a changed library outdates it, too.

use super::run::target_folder;
use super::settings::Settings;
use super::subject::Subject;
use crate::any_node::AnyNode;
use crate::seed::Seed;
use std::fs;
use std::hash::Hash;
use std::path::PathBuf;

/// A list of numbers in a file.
pub(super) struct CacheEntry {
    /// `None` if the check has no cache.
    path: Option<PathBuf>,
    key: u64,
}

impl CacheEntry {
    /// A target has one entry with each name.
    pub(super) fn new(
        subject: &Subject<AnyNode>,
        settings: &Settings,
        name: &str,
        key: impl Hash,
    ) -> CacheEntry {
        let watcher = subject.active_runner().watcher().filter(|_| settings.has_cache);
        let Some((watcher, programs)) = watcher.zip(subject.programs.as_ref()) else {
            return CacheEntry { path: None, key: 0 };
        };
        let own = std::env::current_exe().and_then(fs::metadata).ok();
        let own = own.map(|file| (file.len(), file.modified().ok()));
        let programs: Vec<u64> = programs.files().iter().map(|file| file.digest.0).collect();
        CacheEntry {
            path: Some(target_folder(&subject.name).join("cache").join(name)),
            key: Seed(watcher.target_digest()).fork_by_hash((own, programs, key)).0,
        }
    }

    /// `None` if the file is missing, damaged or for another key.
    pub(super) fn read(&self) -> Option<Vec<u64>> {
        let text = fs::read_to_string(self.path.as_ref()?).ok()?;
        let numbers = text.split_whitespace().map(|word| word.parse().ok());
        let mut numbers: Vec<u64> = numbers.collect::<Option<_>>()?;
        let sum = numbers.pop()?;
        (sum == self.checksum(&numbers)).then_some(numbers)
    }

    /// Errors are ignored: they only cost time.
    pub(super) fn write(&self, numbers: &[u64]) {
        if let Some((path, folder)) = self.path.as_ref().and_then(|it| Some((it, it.parent()?))) {
            let all = numbers.iter().copied().chain([self.checksum(numbers)]);
            let text: String = all.map(|number| format!("{number}\n")).collect();
            let _ = fs::create_dir_all(folder).and_then(|()| fs::write(path, text));
        }
    }

    fn checksum(&self, numbers: &[u64]) -> u64 {
        Seed(self.key).fork_by_hash(numbers).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_counts_only_whole_and_for_its_key() {
        let folder = std::env::temp_dir().join(format!("schism-cache-{}", std::process::id()));
        let path = folder.join("cache/trial");
        let entry = |key| CacheEntry { path: Some(path.clone()), key };
        assert_eq!(entry(1).read(), None);
        entry(1).write(&[7, 8]);
        assert_eq!([entry(1).read(), entry(2).read()], [Some(vec![7, 8]), None]);
        let text = fs::read_to_string(&path).expect("the file is ours");
        for damaged in [&text[..4], &text[2..], "", "x"] {
            fs::write(&path, damaged).expect("the file is ours");
            assert_eq!(entry(1).read(), None, "{damaged}");
        }
        fs::remove_dir_all(folder).expect("the file is ours");
    }
}
