//! The changes to a volume that several containers share. The test passes them from machine to machine.

use crate::Nanoseconds;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// One change to a file of a shared volume.
#[derive(Clone, Serialize, Deserialize)]
pub struct VolumeChange {
    /// The machine that made it.
    pub(crate) node: u8,
    /// The wall clock of that machine.
    pub(crate) time: Nanoseconds,
    /// [`Mount::shared_as`](schism_linux_types::Mount::shared_as), followed by the path within the mount.
    pub(crate) path: Vec<u8>,
    pub(crate) edit: Edit,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Edit {
    /// `mode` includes the kind of file. Only a symbolic link has a target.
    Create {
        mode: u32,
        owner: [u32; 2],
        target: Vec<u8>,
    },
    Link {
        from: Vec<u8>,
    },
    Rename {
        from: Vec<u8>,
        flags: u32,
    },
    Remove {
        is_directory: bool,
    },
    Write {
        offset: u64,
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    SetLength(u64),
    /// The time of the change is the new modification time.
    SetAttributes {
        mode: u32,
        owner: [u32; 2],
    },
    /// The file was closed after it had been open for writing.
    Close,
    /// All locks that the machine has on its file with this number.
    SetLocks {
        file: u64,
        locks: Vec<SharedLock>,
    },
    /// All processes of the machine have ended. This has no path.
    EndLife,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedLock {
    pub range: Range<i64>,
    pub is_exclusive: bool,
    pub is_of_flock: bool,
}

impl VolumeChange {
    /// Releases the locks of a machine whose processes have ended.
    #[must_use]
    pub const fn end_of_life(node: u8) -> VolumeChange {
        VolumeChange { node, time: 0, path: Vec::new(), edit: Edit::EndLife }
    }

    /// Whether it affects a mount with this [`shared_as`](schism_linux_types::Mount::shared_as).
    #[must_use]
    pub fn affects(&self, source: &str) -> bool {
        let is_inside =
            |path: &[u8]| matches!(path.strip_prefix(source.as_bytes()), Some([] | [b'/', ..]));
        match &self.edit {
            Edit::EndLife | Edit::SetLocks { .. } => true,
            Edit::Rename { from, .. } => is_inside(from) || is_inside(&self.path),
            _ => is_inside(&self.path),
        }
    }

    /// The approximate number of bytes that it takes in memory.
    #[must_use]
    pub const fn size(&self) -> usize {
        let data = if let Edit::Write { bytes, .. } = &self.edit { bytes.len() } else { 0 };
        size_of::<VolumeChange>() + self.path.len() + data
    }
}

/// Shows only the file's name, because the path of a bind mount differs between computers.
impl fmt::Debug for VolumeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        write!(f, "change of the shared file {}", name.escape_ascii())
    }
}
