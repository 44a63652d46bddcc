//! The shared memory of System V; see sysvipc(7). Segments last until the node goes down.

use super::address_space::{Region, Source};
use super::arguments::flags;
use super::memory::MapFlags;
use super::processes::Id;
use crate::linux::{CallResult, Kernel, fail, unsupported};
use libc::EINVAL;
use schism_linux_trap::{Plain, Pointer, page_size, plain_struct};
use std::collections::BTreeMap;
use std::fs::File;
use std::rc::Rc;

flags!(CreateFlags { CREATE = libc::IPC_CREAT, EXCLUSIVE = libc::IPC_EXCL, HUGE_PAGES = libc::SHM_HUGETLB });
flags!(AttachFlags { READ_ONLY = libc::SHM_RDONLY, ROUND = libc::SHM_RND });

/// The bits of a mode beside the permissions.
const REMOVED: u32 = 0o1000;
const LOCKED: u32 = 0o2000;

plain_struct! {
    /// `struct shmid_ds`.
    pub(crate) struct Description {
        key: i32,
        /// The user and the group of the owner and of the creator.
        owners: [u32; 4],
        mode: u32,
        unused: [u64; 3],
        size: u64,
        /// The times of the last `shmat`, `shmdt` and other change, in seconds.
        attached: u64,
        detached: u64,
        changed: u64,
        creator: Id,
        last_user: Id,
        attachments: u64,
        reserved: [u64; 2],
    }
}

struct Segment {
    description: Description,
    file: Rc<File>,
    source: Rc<Source>,
    is_removed: bool,
}

#[derive(Default)]
pub(crate) struct Segments {
    by_id: BTreeMap<i32, Segment>,
    last_id: i32,
}

impl Segment {
    /// Each region of each process holds a reference.
    fn attachments(&self) -> u64 {
        Rc::strong_count(&self.source) as u64 - 1
    }
}

impl Segments {
    pub(crate) fn keys(&self) -> impl Iterator<Item = i32> {
        self.by_id.values().filter(|it| !it.is_removed).map(|segment| segment.description.key)
    }

    fn find(&mut self, id: i32) -> CallResult<&mut Segment> {
        self.by_id.retain(|_, segment| !segment.is_removed || segment.attachments() > 0);
        Ok(self.by_id.get_mut(&id).ok_or(EINVAL)?)
    }
}

impl Kernel {
    /// shmget(2).
    pub(crate) fn sys_shmget(
        &mut self,
        key: i32,
        size: u64,
        flags: CreateFlags,
    ) -> CallResult<i32> {
        self.verify_new_key(key, flags.has(CreateFlags::CREATE | CreateFlags::EXCLUSIVE));
        let is_private = key == libc::IPC_PRIVATE;
        let mut segments = self.ipc.segments.by_id.iter();
        match segments.find(|(_, it)| it.description.key == key && !it.is_removed && !is_private) {
            Some(_) if flags.has(CreateFlags::CREATE | CreateFlags::EXCLUSIVE) => {
                fail(libc::EEXIST)
            }
            Some((id, segment)) if size <= segment.description.size => Ok(*id),
            None if !is_private && !flags.has(CreateFlags::CREATE) => fail(libc::ENOENT),
            None if flags.has(CreateFlags::HUGE_PAGES) => fail(libc::ENOMEM),
            None if size > 0 => {
                let file = crate::linux::files::memory_file()?;
                file.set_len(size)?;
                let [user, group] = self.owner_of(0);
                let description = Description {
                    key,
                    owners: [user, group, user, group],
                    mode: flags.0 as u32 & 0o777,
                    size,
                    changed: self.wall_seconds(),
                    creator: self.processes.current().id,
                    ..Plain::ZERO
                };
                let source = self.new_shared_memory(&format!("/SYSV{key:08x} (deleted)"));
                let segment = Segment { description, file: file.into(), source, is_removed: false };
                self.ipc.segments.last_id += 1;
                self.ipc.segments.by_id.insert(self.ipc.segments.last_id, segment);
                Ok(self.ipc.segments.last_id)
            }
            _ => fail(EINVAL),
        }
    }

    /// shmat(2).
    pub(crate) fn sys_shmat(
        &mut self,
        id: i32,
        wish: Pointer<u8>,
        flags: AttachFlags,
    ) -> CallResult<u64> {
        let seconds = self.wall_seconds();
        let segment = self.ipc.segments.find(id)?;
        segment.description.attached = seconds;
        segment.description.last_user = self.processes.current().id;
        let size = segment.description.size;
        let file = Rc::clone(&segment.file);
        let source = Some(Rc::clone(&segment.source));
        let placement = if wish.is_null() { MapFlags::NONE } else { MapFlags::NO_REPLACE };
        let excess = if flags.has(AttachFlags::ROUND) { wish.address() % page_size() } else { 0 };
        let wish = Pointer::new(wish.address() - excess);
        let pages = self.place(wish, size, placement).map_err(|_| EINVAL)?;
        let writing = if flags.has(AttachFlags::READ_ONLY) { 0 } else { libc::PROT_WRITE };
        let protection = libc::PROT_READ | writing;
        let own_file = Some(Rc::clone(&file));
        let region =
            Region { is_shared: true, source, own_file, ..Region::zeros(pages, protection) };
        self.map_region(region, Some(&file))?;
        Ok(pages.start())
    }

    /// shmdt(2). `mprotect` may have split the attachment into several regions.
    pub(crate) fn sys_shmdt(&mut self, start: Pointer<u8>) -> CallResult {
        let seconds = self.wall_seconds();
        let source = self.space.region_at(start).and_then(|region| region.source.as_ref());
        let number = source.ok_or(EINVAL)?.number;
        let is_part = |region: &&Region| {
            region.source.as_ref().is_some_and(|source| source.number == number)
                && region.pages.start() == start.address() + region.offset
        };
        let parts: Vec<_> = self.space.regions().filter(is_part).map(|part| part.pages).collect();
        let segment = self.ipc.segments.by_id.values_mut().find(|it| it.source.number == number);
        let segment = segment.filter(|_| !parts.is_empty()).ok_or(EINVAL)?;
        segment.description.detached = seconds;
        segment.description.last_user = self.processes.current().id;
        Ok(parts.into_iter().try_for_each(|pages| self.unmap(pages))?)
    }

    /// shmctl(2).
    pub(crate) fn sys_shmctl(
        &mut self,
        id: i32,
        command: i32,
        argument: Pointer<Description>,
    ) -> CallResult {
        const LISTING: std::ops::RangeInclusive<i32> = 13..=15;
        if command == libc::IPC_INFO {
            // `struct shminfo`, with the defaults of Linux.
            const NO_LIMIT: u64 = u64::MAX - (1 << 24);
            let limits: [u64; 5] = [NO_LIMIT, 1, 4096, 4096, NO_LIMIT];
            return Ok(self.memory.write(argument.cast(), limits)?);
        } else if LISTING.contains(&command) {
            return unsupported("to list segments of shared memory");
        }
        let seconds = self.wall_seconds();
        let segment = self.ipc.segments.find(id)?;
        let attachments = segment.attachments();
        let description = &mut segment.description;
        match command {
            libc::IPC_RMID => {
                segment.is_removed = true;
                description.key = libc::IPC_PRIVATE;
                description.mode |= REMOVED;
            }
            libc::IPC_STAT => {
                self.memory.write(argument, Description { attachments, ..*description })?;
            }
            libc::IPC_SET => {
                description.mode =
                    description.mode & !0o777 | self.memory.read(argument)?.mode & 0o777;
                description.changed = seconds;
            }
            libc::SHM_LOCK => description.mode |= LOCKED,
            libc::SHM_UNLOCK => description.mode &= !LOCKED,
            _ => return fail(EINVAL),
        }
        Ok(())
    }
}
