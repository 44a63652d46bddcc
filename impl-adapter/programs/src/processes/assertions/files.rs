//! Collects the assertions of real processes from their files.
//!
//! Several SDKs truncate their file when they start, and then write at an offset of their own. So each program
//! that runs has a folder of its own, and a file that was truncated is replaced at once. If two processes were faster
//! than that, one may have destroyed the messages of the other, and the run cannot pass.

use super::{Assertions, FILE_NAME, Source, variables_with};
use crate::platform::{FileEvent, FileWatch, is_file_at};
use crate::processes::program::Launcher;
use crate::{Task, lock};
use schism::verdict::Violation;
use schism::{NodeId, Time};
use schism_linux_kernel::JobId;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Result, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// SDKs have their own file, so that they truncate nothing that a script has appended.
const SDK_FILE_NAME: &str = "local.jsonl";
/// The first bytes of each file. They stay as long as all writers append.
const MARK: &[u8] = b" \t \t\n";

/// The files of one cluster.
#[derive(Clone)]
pub(in crate::processes) struct AssertionFiles(Arc<Mutex<Collector>>);

struct Collector {
    folder: PathBuf,
    /// Gives the files to the user of the programs.
    launcher: Launcher,
    /// `None` if this user may have no more.
    watch: Option<Arc<FileWatch>>,
    _reader: Option<Task>,
    slots: Vec<Slot>,
    /// Number of files so far.
    files: i32,
    assertions: Assertions,
}

/// A folder that one program after the other uses, all under the same name.
struct Slot {
    source: Source,
    is_free: bool,
    files: Vec<MessageFile>,
}

struct MessageFile {
    number: i32,
    /// After a truncation, a new file has this path.
    path: PathBuf,
    file: File,
    /// The number of its events, if they are known.
    watched_as: Option<i32>,
    /// Number of bytes that were read.
    offset: u64,
    is_truncated: bool,
    /// Number of the programs' opens that are not closed, and of those whose writes may not all have been read.
    open: u32,
    writers: u32,
}

/// The right of a program to use a folder. Dropping this reads the rest of its messages.
pub(in crate::processes) struct Lease {
    files: AssertionFiles,
    slot: usize,
    /// The variables that the program needs.
    pub variables: Vec<(&'static str, OsString)>,
    /// Whether the program has ended by itself, so that its last message must be whole.
    pub has_ended: bool,
}

impl AssertionFiles {
    /// Keeps the files below this folder, which must exist.
    pub(in crate::processes) fn new(folder: &Path, launcher: Launcher) -> AssertionFiles {
        let watch = FileWatch::new().ok().map(Arc::new);
        AssertionFiles(Arc::new_cyclic(|collector| {
            let collector = std::sync::Weak::<Mutex<Collector>>::clone(collector);
            let read = |watch: Arc<FileWatch>| async move {
                while watch.wait().await.is_ok() {
                    collector.upgrade().inspect(|collector| lock(collector).update(None));
                }
            };
            Mutex::new(Collector {
                folder: folder.to_owned(),
                launcher,
                _reader: watch.clone().map(read).map(Task::spawn),
                watch,
                slots: Vec::new(),
                files: 0,
                assertions: Assertions::default(),
            })
        }))
    }

    /// Finds a folder for a program with this name, at this node and in this life of it.
    pub(in crate::processes) fn lease(
        &self,
        name: String,
        node: Option<(NodeId, u32)>,
    ) -> Result<Lease> {
        let collector = &mut *lock(&self.0);
        let fits =
            |slot: &Slot| slot.is_free && slot.source.name == name && slot.source.node == node;
        let slot = match collector.slots.iter().position(fits) {
            Some(slot) => slot,
            None => collector.add_slot(name, node)?,
        };
        collector.slots[slot].is_free = false;
        let variables = variables_with(&collector.folder_of(slot), SDK_FILE_NAME);
        Ok(Lease { files: self.clone(), slot, variables, has_ended: false })
    }

    /// The first failure, as if it happened now.
    pub(in crate::processes) fn violation(&self, at: Time) -> Option<Violation> {
        let collector = &mut *lock(&self.0);
        collector.update(None);
        collector.assertions.violation(at)
    }

    pub(in crate::processes) fn has_failure_or_doubt(&self) -> bool {
        self.violation(Time::ZERO).is_some() || lock(&self.0).assertions.doubt.is_some()
    }

    /// Reads all files to their ends, and returns their assertions.
    pub(in crate::processes) fn take(&self) -> Assertions {
        let collector = &mut *lock(&self.0);
        (0..collector.slots.len()).for_each(|slot| collector.update(Some(slot)));
        collector.assertions.end_all(true);
        std::mem::take(&mut collector.assertions)
    }

    /// Adds the failure and the doubt of another cluster of the same run.
    pub(in crate::processes) fn include(&self, other: &AssertionFiles) {
        let Assertions { failure, doubt, .. } = other.take();
        let own = &mut lock(&self.0).assertions;
        own.failure = own.failure.take().or(failure);
        own.doubt = own.doubt.take().or(doubt);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let collector = &mut *lock(&self.files.0);
        collector.update(Some(self.slot));
        let slot = &mut collector.slots[self.slot];
        collector.assertions.end(&slot.source, !self.has_ended);
        slot.files.retain(|file| !file.is_truncated || file.open > 0);
        slot.is_free = true;
    }
}

impl Collector {
    fn folder_of(&self, slot: usize) -> PathBuf {
        self.folder.join(format!("assertions-{slot}"))
    }

    fn add_slot(&mut self, name: String, node: Option<(NodeId, u32)>) -> Result<usize> {
        let slot = self.slots.len();
        let folder = self.folder_of(slot);
        fs::create_dir_all(&folder)?;
        let files =
            vec![self.create(folder.join(FILE_NAME))?, self.create(folder.join(SDK_FILE_NAME))?];
        self.launcher.give(&folder)?;
        let source = Source { name, node, job: Some(slot as JobId) };
        self.slots.push(Slot { source, is_free: true, files });
        Ok(slot)
    }

    /// Puts a new file at this path, in one step.
    fn create(&mut self, path: PathBuf) -> Result<MessageFile> {
        self.files += 1;
        let draft = path.with_extension(self.files.to_string());
        let mut file = File::create_new(&draft)?;
        file.write_all(MARK)?;
        self.launcher.give(&draft)?;
        let watched_as = self.watch.as_ref().and_then(|watch| watch.add(&draft).ok());
        fs::rename(draft, &path)?;
        let (number, offset) = (self.files, MARK.len() as u64);
        Ok(MessageFile {
            number,
            path,
            file,
            watched_as,
            offset,
            is_truncated: false,
            open: 0,
            writers: 0,
        })
    }

    /// Reads the files that have changed, and all of one slot.
    fn update(&mut self, whole_slot: Option<usize>) {
        let mut changed = BTreeSet::new();
        for (number, event) in
            self.watch.as_ref().map(|watch| watch.take_events()).unwrap_or_default()
        {
            for file in self.slots.iter_mut().flat_map(|slot| &mut slot.files) {
                if file.watched_as == Some(number) || event == FileEvent::Missed {
                    file.count(event);
                    changed.insert(file.number);
                }
            }
        }
        for slot in 0..self.slots.len() {
            for index in 0..self.slots[slot].files.len() {
                let is_due = whole_slot == Some(slot)
                    || changed.contains(&self.slots[slot].files[index].number);
                if is_due && let Err(error) = self.read(slot, index, whole_slot == Some(slot)) {
                    let name = &self.slots[slot].source.name;
                    let doubt = format!("an assertion of {name} may be lost: {error}");
                    self.assertions.doubt.get_or_insert(doubt);
                }
            }
        }
    }

    fn read(&mut self, slot: usize, index: usize, is_last: bool) -> Result<()> {
        let Slot { source, files, .. } = &mut self.slots[slot];
        let file = &mut files[index];
        let was_truncated = file.is_truncated;
        self.assertions.take_bytes(source, file.number, &file.read_new()?);
        if is_last
            && !file.is_truncated
            && let Some(bytes) = file.replacement()?
        {
            self.assertions.take_bytes(source, 0, &bytes);
            (file.is_truncated, file.watched_as) = (true, None);
        }
        let is_sure = !file.is_truncated || (file.watched_as.is_some() && file.writers <= 1);
        if file.is_truncated && !was_truncated {
            let path = file.path.clone();
            let new = self.create(path)?;
            self.slots[slot].files.push(new);
        }
        if is_sure {
            return Ok(());
        }
        Err(std::io::Error::other(
            "a process has truncated or replaced the file while another may have used it; append to it, or use virtual time",
        ))
    }
}

impl MessageFile {
    fn count(&mut self, event: FileEvent) {
        match event {
            FileEvent::Opened => (self.open, self.writers) = (self.open + 1, self.writers + 1),
            FileEvent::Closed => self.open = self.open.saturating_sub(1),
            FileEvent::Changed => {}
            FileEvent::Missed => self.watched_as = None,
        }
    }

    fn read_at(&mut self, offset: u64, limit: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file.seek(SeekFrom::Start(offset))?;
        (&self.file).take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn read_new(&mut self) -> Result<Vec<u8>> {
        let mut bytes = self.read_at(self.offset, u64::MAX)?;
        // The mark is read last, so that it vouches for these bytes.
        if !self.is_truncated && self.read_at(0, MARK.len() as u64)? != MARK {
            (self.is_truncated, self.offset) = (true, 0);
            bytes = self.read_at(0, u64::MAX)?;
        }
        if !self.is_truncated {
            self.writers = self.open;
        }
        self.offset += bytes.len() as u64;
        Ok(bytes)
    }

    /// The content at the path, if a program has removed this file or put another one there.
    fn replacement(&self) -> Result<Option<Vec<u8>>> {
        let is_in_place = is_file_at(&self.file, &self.path)?;
        Ok((!is_in_place).then(|| fs::read(&self.path).unwrap_or_default()))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Runs each script as a program of one node, and returns the failed assertion or the doubt. The files are read
    /// only between the scripts.
    async fn verdict(scripts: &[&str]) -> Option<String> {
        const PRELUDE: &str = r#"F=$ANTITHESIS_SDK_LOCAL_OUTPUT
            say() { echo '{"antithesis_assert":{"assert_type":"always","message":"m","condition":'$1'}}'; }"#;
        let folder = tempfile::tempdir().expect("there is room");
        let launcher = Launcher::new(String::new(), None).expect("it needs no user");
        let files = AssertionFiles::new(folder.path(), launcher);
        let mut lease = files.lease("n1".to_owned(), None).expect("there is room");
        for script in scripts {
            let mut command = std::process::Command::new("sh");
            command.args(["-ec", &format!("{PRELUDE}\n{script}")]).envs(lease.variables.clone());
            assert!(command.status().expect("sh runs").success());
            files.violation(Time::ZERO);
        }
        lease.has_ended = true;
        drop(lease);
        let assertions = files.take();
        assertions.violation(Time::ZERO).map(|found| found.headline).or(assertions.finish().1)
    }

    #[tokio::test]
    async fn no_assertion_is_lost_unnoticed() {
        for (scripts, expected) in [
            (&["say true >>$F; say true >>$F", "say true >$F", "say true >$F"][..], None),
            (&["say false >>$F; say true >>$F"], Some("failed")),
            (&["say false >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; say true >$F"], Some("failed")),
            (&["say true >$F", "say false >$F", "say true >$F"], Some("failed")),
            (&["say false 1<>$F"], Some("failed")),
            (&["rm $F; say false >$F"], Some("failed")),
            (&["say false >$F; say true >$F"], Some("may be lost")),
            (&["say false >>$F; rm $F; say true >$F"], Some("failed")),
            (&["rm $F; say false >$F; say true >$F"], Some("may be lost")),
            (&["say true | head -c 50 >>$F"], Some("it has no end")),
        ] {
            let found = verdict(scripts).await;
            let is_expected = expected
                .map_or(found.is_none(), |part| found.as_ref().is_some_and(|it| it.contains(part)));
            assert!(is_expected, "{scripts:?}: {found:?}");
        }
    }
}
