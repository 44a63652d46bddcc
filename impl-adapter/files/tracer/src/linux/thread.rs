//! Looks up the paths, descriptors and mappings of a stopped thread. Nothing is cached, so descriptors
//! may be duplicated, inherited, passed on and reused.

use super::call::PathArgument;
use super::kernel::Thread;
use libc::c_int;
use std::ffi::{CStr, OsStr};
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Result};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The number of symbolic links that Linux follows in one path.
const LINKS_MAX: usize = 40;

impl Thread {
    /// The link in `/proc` that leads to an open file.
    pub(super) fn descriptor(self, fd: c_int) -> PathBuf {
        format!("/proc/{}/fd/{fd}", self.0).into()
    }

    /// The position and the flags of an open file.
    pub(super) fn descriptor_state(self, fd: c_int) -> Result<(u64, c_int)> {
        // The file begins like `pos: 17 flags: 0100002`.
        let mut bytes = [0; 64];
        let count = File::open(format!("/proc/{}/fdinfo/{fd}", self.0))?.read(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes[..count]);
        let mut words = text.split_ascii_whitespace();
        let position = words.nth(1).and_then(|word| word.parse().ok());
        let flags = words.nth(1).and_then(|word| c_int::from_str_radix(word, 8).ok());
        Ok(position.zip(flags).ok_or(ErrorKind::InvalidData)?)
    }

    /// The number at an address, or 0 if the address is invalid. The kernel then refuses the call.
    pub(super) fn read_number(self, address: u64) -> Result<u64> {
        let mut bytes = [0; 8];
        self.read_memory(address, &mut bytes)?;
        Ok(u64::from_ne_bytes(bytes))
    }

    /// The canonical form of a path whose last part may not exist, or `None` if the path is invalid.
    /// `follows` says whether a symbolic link at the end is followed.
    pub(super) fn resolve(self, argument: PathArgument, follows: bool) -> Result<Option<PathBuf>> {
        let mut bytes = [0; libc::PATH_MAX as usize];
        let count = self.read_memory(argument.address, &mut bytes)?;
        let Ok(text) = CStr::from_bytes_until_nul(&bytes[..count]) else { return Ok(None) };
        let path = Path::new(OsStr::from_bytes(text.to_bytes()));
        let own = PathBuf::from(format!("/proc/{}", self.0));
        // These prefixes would mean something else in this process.
        let prefixes =
            [("/proc/self", ""), ("/proc/thread-self", ""), ("/dev/fd", "fd"), ("/", "root")];
        let absolute = prefixes.iter().find_map(|(prefix, place)| {
            Some(own.join(place).join(path.strip_prefix(prefix).ok()?))
        });
        let path = absolute.unwrap_or_else(|| match argument.directory {
            libc::AT_FDCWD => own.join("cwd").join(path),
            fd => self.descriptor(fd).join(path),
        });
        Ok(canonical(path, follows))
    }

    /// The inodes of the files below `root` that have shared mappings at these addresses, each with the
    /// part of the file that is mapped there.
    pub(super) fn mapped_files(
        self,
        memory: &Range<u64>,
        root: &Path,
    ) -> Result<Vec<(u64, Range<u64>)>> {
        let maps = fs::read(format!("/proc/{}/maps", self.0))?;
        let root = root.to_string_lossy();
        // A line is like `7f12a000-7f12b000 rw-s 00000000 00:1a 17    /dev/shm/folder/file`.
        let parse = |line: &str| {
            let hex = |digits| u64::from_str_radix(digits, 16).ok();
            let mut words = line.splitn(6, ' ');
            let (start, end) = words.next()?.split_once('-')?;
            words.next().filter(|access| access.ends_with('s'))?;
            let (start, end, offset) = (hex(start)?, hex(end)?, hex(words.next()?)?);
            let inode = words.nth(1)?.parse().ok()?;
            words.next().filter(|path| Path::new(path.trim_start()).starts_with(&*root))?;
            let (first, last) = (start.max(memory.start), end.min(memory.end));
            (first < last).then(|| (inode, first - start + offset..last - start + offset))
        };
        Ok(String::from_utf8_lossy(&maps).lines().filter_map(parse).collect())
    }
}

fn canonical(mut path: PathBuf, follows: bool) -> Option<PathBuf> {
    for _ in 0..LINKS_MAX {
        let Some(name) = path.file_name() else { return path.canonicalize().ok() };
        let parent = path.parent()?.canonicalize().ok()?;
        let whole = parent.join(name);
        match follows.then(|| fs::read_link(&whole)) {
            Some(Ok(target)) => path = parent.join(target),
            _ => return Some(whole),
        }
    }
    None
}
