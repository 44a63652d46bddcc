//! A real file system in an image file, and the things that its kernel may do at any time.

use super::Files;
use schism_files_core::PAGE;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// `BTRFS_IOC_START_SYNC` and `BTRFS_IOC_WAIT_SYNC`, which commit a transaction and write no cached data.
const BTRFS_COMMIT: [libc::Ioctl; 2] = [0x8008_9418, 0x4008_9416];

pub(super) struct FileSystem {
    pub name: &'static str,
    /// Keeps the periodic commit from coming in between.
    options: &'static str,
    place: TempDir,
}

impl FileSystem {
    /// Empty images of ext4, XFS and btrfs. Only this thread and its children see their mounts.
    pub(super) fn all() -> [FileSystem; 3] {
        // SAFETY: the call takes no pointer. The mounts of this thread now end with it.
        assert_eq!(unsafe { libc::unshare(libc::CLONE_NEWNS) }, 0, "this needs root");
        let ext4 = "mkfs.ext4 -b 4096 -E lazy_itable_init=0,lazy_journal_init=0";
        let systems = [
            ("ext4", "32M", ext4, "commit=300"),
            ("XFS", "300M", "mkfs.xfs", "nouuid"),
            ("btrfs", "120M", "mkfs.btrfs -m single", "commit=300"),
        ];
        systems.map(|(name, size, make, options)| {
            let place = tempfile::tempdir().expect("there is room");
            let system = FileSystem { name, options, place };
            system.shell(&format!(
                "mount --make-rprivate /; mkdir mounted; truncate -s {size} empty; {make} -q empty
                 mount -o loop empty mounted; mkdir mounted/data; umount mounted; fallocate -d empty"
            ));
            system
        })
    }

    fn shell(&self, script: &str) {
        let output = Command::new("sh").args(["-ec", script]).current_dir(&self.place).output();
        assert!(
            output.as_ref().is_ok_and(|output| output.status.success()),
            "{script}: {output:?}"
        );
    }

    /// The files that a power loss leaves after these calls in an empty folder.
    pub(super) fn lose_power_after(&self, calls: &dyn Fn(&Path)) -> Files {
        let folder = self.place.path().join("mounted/data");
        let mount = format!("mount -o loop,{}", self.options);
        self.shell(&format!(
            "rm -f disk left; cp --sparse=always empty disk; {mount} disk mounted"
        ));
        calls(&folder);
        self.shell(&format!("cp --sparse=always disk left; umount mounted; {mount} left mounted"));
        let mut files = Files::new();
        let mut folders = vec![folder.clone()];
        while let Some(next) = folders.pop() {
            for entry in fs::read_dir(next).expect("the folder can be read") {
                let path = entry.expect("the folder can be read").path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    let name = path.strip_prefix(&folder).expect("it is inside").to_owned();
                    files.insert(name, fs::read(&path).expect("the file can be read"));
                }
            }
        }
        self.shell("umount mounted");
        files
    }

    /// Commits the journal, as a timer or another program's sync does.
    pub(super) fn commit(&self) {
        let other = tempfile::NamedTempFile::new_in(self.place.path().join("mounted"));
        let (other, _) = other.expect("there is room").keep().expect("it exists");
        if self.name == "btrfs" {
            let mut transaction = 0_u64;
            for request in BTRFS_COMMIT {
                // SAFETY: both requests take a pointer to one `u64`.
                let result =
                    unsafe { libc::ioctl(other.as_raw_fd(), request, &raw mut transaction) };
                assert_eq!(result, 0);
            }
        } else {
            other.sync_all().expect("it syncs");
        }
    }
}

/// Sends one cached page of a file to the disk.
pub(super) fn write_page(path: &Path, page: u64) {
    let (file, size) = (File::open(path).expect("it exists"), PAGE as i64);
    // SAFETY: the call takes no pointer. The flags wait before, write, and wait after.
    assert_eq!(unsafe { libc::sync_file_range(file.as_raw_fd(), page as i64 * size, size, 7) }, 0);
}

/// Syncs the file system of a folder.
pub(super) fn sync_all(folder: &Path) {
    let folder = File::open(folder).expect("it exists");
    // SAFETY: the call takes no pointer.
    assert_eq!(unsafe { libc::syncfs(folder.as_raw_fd()) }, 0);
}
