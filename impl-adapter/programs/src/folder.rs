//! Chooses the folders in which clusters keep their files, and notices if they are full.

use crate::platform;
use schism::internal::env_var;
use schism_real_time::new_folder_in;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};

/// The path of a new folder for a cluster, in memory if there is room. Servers that sync each write to a
/// shared disk would take most of the time.
pub(crate) fn new_folder() -> PathBuf {
    const ROOM: u64 = 2 << 30;
    let memory = Path::new("/dev/shm");
    let has_room = platform::room(memory).is_ok_and(|room| room.free_bytes > ROOM);
    let chosen = env_var("TMPDIR").is_some() || !has_room;
    let parent = if chosen { std::env::temp_dir() } else { memory.to_owned() };
    new_folder_in(&parent)
}

/// Checks that nodes can still write to the folder of their cluster. Otherwise the run says nothing about them.
pub(crate) fn verify_room(folder: &Path) -> Result<()> {
    /// File systems refuse writes a little before their last block is taken.
    const RESERVE: u64 = 1 << 20;
    let Ok(room) = platform::room(folder) else { return Ok(()) };
    if room.free_bytes < RESERVE.min(room.total_bytes / 16) || !room.has_free_inodes {
        return Err(full_folder(folder, "is full"));
    }
    Ok(())
}

/// Checks that the output of a node reports no lack of room. A large file that does not fit leaves no other
/// trace. The node must not have had a fault of its disk.
pub(crate) fn verify_room_in_log(folder: &Path, node: schism::NodeId, log: &str) -> Result<()> {
    /// With more room, the error is about something else, such as the limit of `inotify`.
    const AMPLE: u64 = 2 << 30;
    let is_tight = platform::room(folder).is_ok_and(|room| room.free_bytes < AMPLE);
    let log = log.to_lowercase();
    if log.contains("disk quota exceeded") || (is_tight && log.contains("no space left on device"))
    {
        return Err(full_folder(folder, &format!("was too small for {node}, as its output says")));
    }
    Ok(())
}

fn full_folder(folder: &Path, what: &str) -> Error {
    let parent = folder.parent().unwrap_or(folder).display();
    Error::other(format!(
        "the temporary folder {parent} {what}; make room there, or name another one in `TMPDIR`"
    ))
}
