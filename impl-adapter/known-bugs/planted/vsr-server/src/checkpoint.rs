//! Checkpoints of the state machine, and their files `checkpoint-OP`.

use crate::bugs::Bug;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const PREFIX: &str = "checkpoint-";

/// The state after `op`, as one frame. The frame is empty if `op` is 0.
#[derive(Clone, Default)]
pub struct Checkpoint {
    pub op: u64,
    pub frame: Arc<Vec<u8>>,
}

impl Checkpoint {
    /// Creates the file atomically and durably.
    pub fn save(&self, dir: &Path) -> io::Result<()> {
        let path = dir.join(format!("{PREFIX}{}", self.op));
        let temporary = path.with_extension("tmp");
        let mut file = File::create(&temporary)?;
        if let Err(error) = file.write_all(&self.frame).and_then(|()| file.sync_all()) {
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        fs::rename(temporary, path)?;
        File::open(dir)?.sync_all()?;
        let digest = crate::codec::checksum(&self.frame);
        crate::report(format!(r#""snapshot","index":{},"digest":{digest}"#, self.op));
        Ok(())
    }
}

/// Also removes the temporary files of an earlier run.
pub fn load_newest(dir: &Path) -> io::Result<Checkpoint> {
    let mut newest = None;
    for (op, path) in numbered_files(dir, PREFIX)? {
        if path.extension().is_none() || Bug::TEMPORARY_CHECKPOINT_LOADED.is_on() {
            newest = Some((op, path));
        } else {
            fs::remove_file(path)?;
        }
    }
    let Some((op, path)) = newest else { return Ok(Checkpoint::default()) };
    Ok(Checkpoint { op, frame: Arc::new(fs::read(path)?) })
}

pub fn remove_older(dir: &Path, op: u64) -> io::Result<()> {
    let files = numbered_files(dir, PREFIX)?;
    let older = files.iter().filter(|(older, path)| *older < op && path.extension().is_none());
    older.map(|(_, path)| path).try_for_each(fs::remove_file)
}

/// The files whose name is `prefix` and a number, with any extension, in ascending order.
pub fn numbered_files(dir: &Path, prefix: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let number = |path: &Path| path.file_stem()?.to_str()?.strip_prefix(prefix)?.parse().ok();
    let mut files = Vec::new();
    for file in fs::read_dir(dir)? {
        let path = file?.path();
        files.extend(number(&path).map(|number| (number, path)));
    }
    files.sort();
    Ok(files)
}
