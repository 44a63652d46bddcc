//! Looks up the paths, descriptors and mappings of the thread that makes a call. Nothing is cached, so
//! descriptors may be duplicated, inherited, passed on and reused.

use super::call::{PathArgument, Source};
use super::kernel::{self, Thread};
use super::local::Memory;
use libc::c_int;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Result};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The number of symbolic links that Linux follows in one path.
const LINKS_MAX: usize = 40;

#[derive(Clone, Copy)]
pub(super) enum Caller<'a> {
    Traced(Thread),
    /// The thread that runs this code.
    Local(&'a dyn Memory),
}

/// A part of a file in the memory of a program.
pub(super) struct Mapping {
    pub addresses: Range<u64>,
    pub offset: u64,
    pub inode: u64,
    pub path: String,
}

impl Caller<'_> {
    pub(super) fn thread_id(self) -> u32 {
        let Thread(id) =
            if let Caller::Traced(thread) = self { thread } else { super::kernel::own_thread() };
        id.cast_unsigned()
    }

    fn in_proc(self, name: &str) -> PathBuf {
        match self {
            Caller::Traced(Thread(id)) => format!("/proc/{id}/{name}").into(),
            Caller::Local(_) => format!("/proc/self/{name}").into(),
        }
    }

    /// Bytes at invalid addresses are 0.
    fn read(self, address: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        match self {
            Caller::Traced(thread) => _ = thread.read_memory(address, &mut bytes)?,
            Caller::Local(memory) => memory.read(address, &mut bytes),
        }
        Ok(bytes)
    }

    /// The addresses and lengths of the data of a write. There are none if it comes from a descriptor.
    fn buffers(self, source: Source) -> Vec<(u64, u64)> {
        match source {
            Source::Buffer { address, length } => vec![(address, length)],
            Source::Vectors { address, count } => {
                let word = |index: u64| self.read_number(address.wrapping_add(8 * index)).ok();
                let indexes = 0..count.min(libc::UIO_MAXIOV as u64);
                indexes.filter_map(|index| word(2 * index).zip(word(2 * index + 1))).collect()
            }
            Source::File { .. } | Source::Pipe { .. } => Vec::new(),
        }
    }

    /// The number of bytes that a write asks for.
    pub(super) fn size(self, source: Source) -> u64 {
        match source {
            Source::File { length } | Source::Pipe { length } => length,
            _ => self.buffers(source).iter().fold(0, |sum, part| sum.saturating_add(part.1)),
        }
    }

    /// The first bytes of the data of a write. There are none if it comes from a descriptor.
    pub(super) fn data(self, source: Source, count: u64) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for (address, length) in self.buffers(source) {
            bytes.extend(self.read(address, length.min(count - bytes.len() as u64) as usize)?);
        }
        Ok(bytes)
    }

    /// The link in `/proc` that leads to an open file.
    pub(super) fn descriptor(self, fd: c_int) -> PathBuf {
        self.in_proc(&format!("fd/{fd}"))
    }

    /// The position and the flags of an open file.
    pub(super) fn descriptor_state(self, fd: c_int) -> Result<(u64, c_int)> {
        if let Caller::Local(_) = self {
            return kernel::own_descriptor_state(fd);
        }
        // The file begins like `pos: 17 flags: 0100002`.
        let mut bytes = [0; 64];
        let count = File::open(self.in_proc(&format!("fdinfo/{fd}")))?.read(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes[..count]);
        let mut words = text.split_ascii_whitespace();
        let position = words.nth(1).and_then(|word| word.parse().ok());
        let flags = words.nth(1).and_then(|word| c_int::from_str_radix(word, 8).ok());
        Ok(position.zip(flags).ok_or(ErrorKind::InvalidData)?)
    }

    /// The number at an address, or 0 if the address is invalid. The kernel then refuses the call.
    pub(super) fn read_number(self, address: u64) -> Result<u64> {
        Ok(self.read(address, 8)?.try_into().map_or(0, u64::from_ne_bytes))
    }

    /// The canonical form of a path whose last part may not exist, or `None` if the path is invalid.
    /// `follows` says whether a symbolic link at the end is followed.
    /// `is_root` names directories that are known to be canonical.
    pub(super) fn resolve(
        self,
        argument: PathArgument,
        follows: bool,
        is_root: &dyn Fn(&Path) -> bool,
    ) -> Result<Option<PathBuf>> {
        let bytes = match self {
            Caller::Traced(_) => self.read(argument.address, libc::PATH_MAX as usize)?,
            Caller::Local(memory) => memory.read_text(argument.address),
        };
        let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
        let path = Path::new(OsStr::from_bytes(text));
        if matches!(self, Caller::Local(_)) && path.is_absolute() {
            return Ok(canonical(path.to_owned(), follows, is_root));
        }
        let own = self.in_proc("");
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
        Ok(canonical(path, follows, is_root))
    }

    /// The inodes of the files below `root` that have shared mappings at these addresses, each with the
    /// part of the file that is mapped there.
    pub(super) fn mapped_files(
        self,
        memory: &Range<u64>,
        root: &Path,
    ) -> Result<Vec<(u64, Range<u64>)>> {
        let root = root.to_string_lossy();
        let part = |Mapping { addresses, offset, inode, path }: Mapping| {
            let first = memory.start.max(addresses.start);
            let last = memory.end.min(addresses.end);
            let in_file = |address: u64| address - addresses.start + offset;
            (first < last && Path::new(&path).starts_with(&*root))
                .then(|| (inode, in_file(first)..in_file(last)))
        };
        Ok(self.shared_mappings()?.into_iter().filter_map(part).collect())
    }

    pub(super) fn shared_mappings(self) -> Result<Vec<Mapping>> {
        let maps = fs::read(self.in_proc("maps"))?;
        // A line is like `7f12a000-7f12b000 rw-s 00000000 00:1a 17    /dev/shm/folder/file`.
        let parse = |line: &str| {
            let hex = |digits| u64::from_str_radix(digits, 16).ok();
            let mut words = line.splitn(6, ' ');
            let (start, end) = words.next()?.split_once('-')?;
            words.next().filter(|access| access.ends_with('s'))?;
            Some(Mapping {
                addresses: hex(start)?..hex(end)?,
                offset: hex(words.next()?)?,
                inode: words.nth(1)?.parse().ok()?,
                path: words.next()?.trim_start().to_owned(),
            })
        };
        Ok(String::from_utf8_lossy(&maps).lines().filter_map(parse).collect())
    }

    /// The bytes at these addresses, if all can be read. Another thread may unmap them meanwhile.
    pub(super) fn read_whole(self, addresses: &Range<u64>) -> Result<Option<Vec<u8>>> {
        let thread = match self {
            Caller::Traced(thread) => thread,
            Caller::Local(_) => Thread(std::process::id() as libc::pid_t),
        };
        let mut bytes = vec![0; (addresses.end - addresses.start) as usize];
        let count = thread.read_memory(addresses.start, &mut bytes)?;
        Ok((count == bytes.len()).then_some(bytes))
    }
}

fn canonical(mut path: PathBuf, follows: bool, is_root: &dyn Fn(&Path) -> bool) -> Option<PathBuf> {
    for _ in 0..LINKS_MAX {
        let Some(name) = path.file_name() else { return path.canonicalize().ok() };
        let parent = path.parent()?;
        let parent =
            if is_root(parent) { parent.to_owned() } else { parent.canonicalize().ok()? };
        let whole = parent.join(name);
        match follows.then(|| fs::read_link(&whole)) {
            Some(Ok(target)) => path = parent.join(target),
            _ => return Some(whole),
        }
    }
    None
}
