//! The limits that openat2(2) can set for the lookup of a path.

use super::paths::below;
use crate::linux::calls::arguments::flags;
use crate::linux::calls::descriptors::{Descriptor, OpenFlags};
use crate::linux::{CallResult, Kernel, fail};
use libc::{EINVAL, ELOOP, EXDEV};
use schism_linux_trap::{Errno, Pointer, page_size};

flags!(ResolveFlags {
    NO_CROSSING = libc::RESOLVE_NO_XDEV,
    NO_MAGIC_LINKS = libc::RESOLVE_NO_MAGICLINKS,
    NO_LINKS = libc::RESOLVE_NO_SYMLINKS,
    BENEATH = libc::RESOLVE_BENEATH,
    IN_ROOT = libc::RESOLVE_IN_ROOT,
    CACHED = libc::RESOLVE_CACHED,
});

/// The limits of one lookup. Its paths are canonical, and the root is the empty one.
pub(super) struct Restrictions {
    flags: ResolveFlags,
    /// The directory at which the lookup starts.
    start: Vec<u8>,
    /// Whether the running process needs the permission to search each directory.
    pub needs_permission: bool,
}

/// Identifies the file system of a path.
fn mount_of(path: &[u8]) -> Option<usize> {
    let mounts = ["/dev/shm", "/dev", "/proc", "/sys/fs/cgroup", "/sys"];
    mounts.iter().position(|mount| below(path, mount.as_bytes()).is_some())
}

/// Whether a link is one of those in the directory of a process, which lead to an object and not to a name.
fn is_magic(link: &[u8]) -> bool {
    let is_of_process = matches!(link.strip_prefix(b"/proc/"), Some([b'0'..=b'9', ..]));
    is_of_process && !link.ends_with(b"/mounts") && !link.ends_with(b"/net")
}

impl Restrictions {
    pub(super) const NONE: Restrictions =
        Restrictions { flags: ResolveFlags::NONE, start: Vec::new(), needs_permission: true };

    /// For the kernel's own lookups.
    pub(super) const PRIVILEGED: Restrictions =
        Restrictions { flags: ResolveFlags::NONE, start: Vec::new(), needs_permission: false };

    const fn is_confined(&self) -> bool {
        self.flags.has(ResolveFlags::BENEATH) || self.flags.has(ResolveFlags::IN_ROOT)
    }

    /// The directory at which an absolute path starts.
    pub(super) fn root(&self) -> Result<Vec<u8>, Errno> {
        if self.flags.has(ResolveFlags::BENEATH) {
            return Err(EXDEV);
        }
        Ok(if self.flags.has(ResolveFlags::IN_ROOT) { self.start.clone() } else { Vec::new() })
    }

    /// Follows the name `..`.
    pub(super) fn leave(&self, directory: &mut Vec<u8>) -> Result<(), Errno> {
        if self.is_confined() && *directory == self.start {
            *directory = self.root()?;
        } else {
            directory.truncate(directory.iter().rposition(|byte| *byte == b'/').unwrap_or(0));
        }
        self.check_step(directory)
    }

    /// Fails if the lookup may not reach a path.
    pub(super) fn check_step(&self, path: &[u8]) -> Result<(), Errno> {
        if self.flags.has(ResolveFlags::NO_CROSSING) && mount_of(path) != mount_of(&self.start) {
            return Err(EXDEV);
        }
        Ok(())
    }

    /// Fails if the lookup may not follow the link at a path.
    pub(super) fn check_link(&self, link: &[u8]) -> Result<(), Errno> {
        match self.flags {
            flags if flags.has(ResolveFlags::NO_LINKS) => Err(ELOOP),
            flags if flags.has(ResolveFlags::NO_MAGIC_LINKS) && is_magic(link) => Err(ELOOP),
            _ if self.is_confined() && is_magic(link) => Err(EXDEV),
            _ => Ok(()),
        }
    }
}

impl Kernel {
    /// openat2(2). `how` has the flags, the mode and the limits, and then only zeros.
    pub(crate) fn sys_openat2(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        how: Pointer<[u64; 3]>,
        size: usize,
    ) -> CallResult<Descriptor> {
        /// `VALID_OPEN_FLAGS` in Linux.
        const KNOWN_FLAGS: u64 = 0o37_777_703;
        const PATH_FLAGS: i32 =
            libc::O_PATH | libc::O_CLOEXEC | libc::O_DIRECTORY | libc::O_NOFOLLOW;
        let extra = size.checked_sub(size_of::<[u64; 3]>()).ok_or(EINVAL)?;
        if size as u64 > page_size()
            || self.memory.read_bytes(how.at(1).cast(), extra)?.iter().any(|byte| *byte != 0)
        {
            return fail(libc::E2BIG);
        }
        let [bits, mode, limits] = self.memory.read(how)?;
        let flags = OpenFlags(bits as i32);
        let limits = ResolveFlags(limits.try_into().map_err(|_| EINVAL)?);
        let creates = flags.has(OpenFlags::CREATE) || flags.has(OpenFlags::TEMPORARY);
        if bits & !KNOWN_FLAGS != 0
            || mode > if creates { 0o7777 } else { 0 }
            || (flags.has(OpenFlags::PATH_ONLY) && flags.0 & !PATH_FLAGS != 0)
            || limits.has_unknown()
            || limits.has(ResolveFlags::BENEATH | ResolveFlags::IN_ROOT)
        {
            return fail(EINVAL);
        } else if limits.has(ResolveFlags::CACHED) && (creates || flags.has(OpenFlags::TRUNCATE)) {
            return fail(libc::EAGAIN);
        }
        let is_absolute = self.read_path(path)?.starts_with(b"/");
        let ignores_directory = is_absolute && !limits.has(ResolveFlags::IN_ROOT);
        let start = if ignores_directory { Vec::new() } else { self.start_of(directory)? };
        self.open_file(
            directory,
            path,
            flags,
            mode as u32,
            &Restrictions { flags: limits, start, needs_permission: true },
        )
    }
}
