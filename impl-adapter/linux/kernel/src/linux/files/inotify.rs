//! Tells programs about the changes of files and directories that they watch; see inotify(7).

use super::paths::{AtFlags, DELETED, Follow, Place, WORKING_DIRECTORY, parent};
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId, OpenFlags};
use crate::linux::calls::poll::READABLE;
use crate::linux::{CallResult, Kernel, NEVER, fail};
use libc::{EINVAL, IN_ALL_EVENTS, IN_ATTRIB, IN_IGNORED, IN_ISDIR};
use schism_linux_trap::{Errno, Pointer, bytes_of};
use std::collections::{BTreeMap, VecDeque};

/// The default of `/proc/sys/fs/inotify/max_queued_events`.
pub(super) const EVENTS_MAX: usize = 16_384;
const HEADER_SIZE: usize = 16;

/// The object behind a descriptor of `inotify_init`.
#[derive(Default)]
pub(crate) struct Watcher {
    /// By the number of the file.
    watches: BTreeMap<u64, Watch>,
    last_id: i32,
    /// Each is a `struct inotify_event` with its name.
    events: VecDeque<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Watch {
    id: i32,
    mask: u32,
    /// Whether the file has lost its last name, but is still open.
    is_unlinked: bool,
}

#[derive(Default)]
pub(super) struct Watchers {
    all: Vec<ObjectId>,
    /// Joins the two events of a rename.
    last_cookie: u32,
}

/// A file as its events describe it.
#[derive(Clone, Copy)]
pub(super) struct WatchedFile {
    number: u64,
    /// `IN_ISDIR` or 0.
    kind: u32,
    has_other_names: bool,
}

#[derive(Clone, Copy)]
struct Event<'a> {
    mask: u32,
    cookie: u32,
    /// Empty for an event of the watched file itself.
    name: &'a [u8],
    is_unlinked: bool,
}

impl Event<'_> {
    const fn own(mask: u32) -> Event<'static> {
        Event { mask, cookie: 0, name: b"", is_unlinked: false }
    }
}

impl Watcher {
    /// The number of bytes of all events.
    pub(crate) fn unread(&self) -> usize {
        self.events.iter().map(Vec::len).sum()
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// An event that equals the last one is left out.
    fn queue(&mut self, id: i32, event: Event<'_>) {
        let is_full = self.events.len() >= EVENTS_MAX;
        let (id, event) = if is_full { (-1, Event::own(libc::IN_Q_OVERFLOW)) } else { (id, event) };
        let name_size = match event.name.len() {
            0 => 0,
            length => (length + 1).next_multiple_of(HEADER_SIZE),
        };
        let header = [id as u32, event.mask, event.cookie, name_size as u32];
        let mut bytes = [bytes_of(&header), event.name].concat();
        bytes.resize(HEADER_SIZE + name_size, 0);
        if self.events.back() != Some(&bytes) {
            self.events.push_back(bytes);
        }
    }

    /// Returns whether the watcher got an event.
    fn deliver(&mut self, file: u64, event: Event<'_>) -> bool {
        let Some(&Watch { id, mask, .. }) = self.watches.get(&file) else { return false };
        let is_wanted = mask & event.mask & IN_ALL_EVENTS != 0
            && !(event.is_unlinked && mask & libc::IN_EXCL_UNLINK != 0);
        let ends =
            event.mask == libc::IN_DELETE_SELF || (is_wanted && mask & libc::IN_ONESHOT != 0);
        if is_wanted {
            self.queue(id, event);
        }
        if ends {
            self.watches.remove(&file);
            self.queue(id, Event::own(IN_IGNORED));
        }
        is_wanted || ends
    }
}

impl Kernel {
    fn watcher(&mut self, id: ObjectId) -> Result<&mut Watcher, Errno> {
        if let Body::Watcher(watcher) = &mut self.descriptors[id].body {
            Ok(watcher)
        } else {
            Err(EINVAL)
        }
    }

    /// `inotify_init1`; see inotify_init(2).
    pub(crate) fn sys_inotify_init1(&mut self, flags: OpenFlags) -> CallResult<Descriptor> {
        if flags.with(OpenFlags::CLOSE_ON_EXEC | OpenFlags::NONBLOCKING, false) != OpenFlags::NONE {
            return fail(EINVAL);
        }
        let id = self.descriptors.add(Body::Watcher(Box::default()));
        self.descriptors[id].flags = OpenFlags::NONE;
        self.files.watchers.all.push(id);
        Ok(self.descriptors.open(id, flags))
    }

    pub(crate) fn close_watcher(&mut self, id: ObjectId) {
        self.files.watchers.all.retain(|other| *other != id);
    }

    /// inotify_add_watch(2).
    pub(crate) fn sys_inotify_add_watch(
        &mut self,
        descriptor: Descriptor,
        path: Pointer<u8>,
        mask: u32,
    ) -> CallResult<i32> {
        let has = |flag: u32| mask & flag != 0;
        let id = self.descriptors.find(descriptor)?;
        self.watcher(id)?;
        if mask == 0 || (has(libc::IN_MASK_ADD) && has(libc::IN_MASK_CREATE)) {
            return fail(EINVAL);
        }
        let flags = if has(libc::IN_DONT_FOLLOW) { AtFlags::NO_FOLLOW } else { AtFlags::NONE };
        let place = self.find_place(WORKING_DIRECTORY, path, flags)?;
        let file = self.describe_for_watchers(&place)?;
        self.check_volume_access(&place.path, libc::R_OK)?;
        self.report_shared_use(&place.path, schism_linux_types::SharedUseKind::Listing);
        if has(libc::IN_ONLYDIR) && file.kind != IN_ISDIR {
            return fail(libc::ENOTDIR);
        }
        let watcher = self.watcher(id)?;
        match watcher.watches.get_mut(&file.number) {
            Some(_) if has(libc::IN_MASK_CREATE) => fail(libc::EEXIST),
            Some(watch) => {
                watch.mask = if has(libc::IN_MASK_ADD) { watch.mask | mask } else { mask };
                Ok(watch.id)
            }
            None => {
                watcher.last_id += 1;
                watcher
                    .watches
                    .insert(file.number, Watch { id: watcher.last_id, mask, is_unlinked: false });
                Ok(watcher.last_id)
            }
        }
    }

    /// inotify_rm_watch(2).
    pub(crate) fn sys_inotify_rm_watch(
        &mut self,
        descriptor: Descriptor,
        watch: i32,
    ) -> CallResult {
        let id = self.descriptors.find(descriptor)?;
        let watcher = self.watcher(id)?;
        let (&file, _) = watcher.watches.iter().find(|(_, it)| it.id == watch).ok_or(EINVAL)?;
        watcher.watches.remove(&file);
        watcher.queue(watch, Event::own(IN_IGNORED));
        self.notify(id, READABLE);
        Ok(())
    }

    /// The whole events that fit into `limit` bytes.
    pub(crate) fn read_file_events(&mut self, id: ObjectId, limit: usize) -> CallResult<Vec<u8>> {
        let events = &mut self.watcher(id)?.events;
        if events.is_empty() {
            return self.block(id, NEVER);
        }
        let mut bytes = Vec::new();
        while events.front().is_some_and(|event| bytes.len() + event.len() <= limit) {
            bytes.extend(events.pop_front().unwrap_or_default());
        }
        if bytes.is_empty() { fail(EINVAL) } else { Ok(bytes) }
    }

    fn describe_for_watchers(&mut self, place: &Place) -> CallResult<WatchedFile> {
        let status = self.shown_status(place)?;
        let is_directory = status.mode & libc::S_IFMT == libc::S_IFDIR;
        Ok(WatchedFile {
            number: status.inode - 2,
            kind: if is_directory { IN_ISDIR } else { 0 },
            has_other_names: !is_directory && status.links > 1,
        })
    }

    /// The file at a place; `None` if there is none, or if nothing is watched.
    pub(super) fn find_watched(&mut self, place: &Place) -> Option<WatchedFile> {
        if self.files.watchers.all.is_empty() {
            None
        } else {
            self.describe_for_watchers(place).ok()
        }
    }

    fn deliver_event(&mut self, file: u64, event: Event<'_>) {
        for id in self.files.watchers.all.clone() {
            if self.watcher(id).is_ok_and(|watcher| watcher.deliver(file, event)) {
                self.notify(id, READABLE);
            }
        }
    }

    /// Informs the watchers of the directory that holds a path.
    fn announce_in_directory(&mut self, path: &[u8], mask: u32, cookie: u32) {
        let named = path.strip_suffix(DELETED);
        let path = named.unwrap_or(path);
        let name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        if path.starts_with(b"/")
            && !name.is_empty()
            && let Ok(place) = self.resolve_for_kernel(parent(path), Follow::Always)
            && let Some(directory) = self.find_watched(&place)
        {
            self.deliver_event(
                directory.number,
                Event { mask, cookie, name, is_unlinked: named.is_some() },
            );
        }
    }

    fn announce_use(&mut self, path: &[u8], file: WatchedFile, mask: u32) {
        self.announce_in_directory(path, mask | file.kind, 0);
        let event = Event { is_unlinked: path.ends_with(DELETED), ..Event::own(mask | file.kind) };
        self.deliver_event(file.number, event);
    }

    /// Announces that a file was used or changed.
    pub(super) fn announce_at(&mut self, place: &Place, mask: u32) {
        if let Some(file) = self.find_watched(place) {
            self.announce_use(&place.path, file, mask);
        }
    }

    /// Like [`Kernel::announce_at`], if this object is a file.
    pub(crate) fn announce(&mut self, id: ObjectId, mask: u32) {
        if mask == libc::IN_CLOSE_WRITE {
            // Ignore errors: closing a file cannot fail here, and changes no content.
            let _ = self.publish_content(id, &|| Ok(crate::volume::Edit::Close));
        }
        if !self.files.watchers.all.is_empty()
            && self.file(id).is_ok()
            && !self.descriptors[id].flags.has(OpenFlags::PATH_ONLY)
        {
            self.announce_at(&self.place_of(id), mask);
        }
    }

    /// Announces a new name. A further name of a file also changes its number of links.
    pub(super) fn announce_creation(&mut self, place: &Place) {
        let Some(file) = self.find_watched(place) else { return };
        if file.has_other_names {
            self.deliver_event(file.number, Event::own(IN_ATTRIB));
        }
        self.announce_in_directory(&place.path, libc::IN_CREATE | file.kind, 0);
    }

    /// `file` was found before it lost this name.
    pub(super) fn announce_removal(&mut self, path: &[u8], file: WatchedFile) {
        if file.kind != IN_ISDIR {
            self.deliver_event(file.number, Event::own(IN_ATTRIB));
        }
        self.note_unlinked(file);
        self.announce_in_directory(path, libc::IN_DELETE | file.kind, 0);
    }

    /// `replaced` is the file that had the new name, and has lost it.
    pub(super) fn announce_rename(
        &mut self,
        [old, new]: [&[u8]; 2],
        file: WatchedFile,
        replaced: Option<WatchedFile>,
    ) {
        self.files.watchers.last_cookie += 1;
        let cookie = self.files.watchers.last_cookie;
        self.announce_in_directory(old, libc::IN_MOVED_FROM | file.kind, cookie);
        self.announce_in_directory(new, libc::IN_MOVED_TO | file.kind, cookie);
        if let Some(replaced) = replaced {
            self.deliver_event(replaced.number, Event::own(IN_ATTRIB | replaced.kind));
        }
        self.deliver_event(file.number, Event::own(libc::IN_MOVE_SELF));
        replaced.into_iter().for_each(|replaced| self.note_unlinked(replaced));
    }

    fn note_unlinked(&mut self, file: WatchedFile) {
        for id in self.files.watchers.all.clone() {
            if let Some(watch) =
                self.watcher(id).ok().and_then(|it| it.watches.get_mut(&file.number))
            {
                watch.is_unlinked = !file.has_other_names;
            }
        }
        self.announce_if_gone(file.number);
    }

    /// Ends the watches of a file that has no name and is not open.
    pub(crate) fn announce_if_gone(&mut self, file: u64) {
        let attributes = &self.files.attributes;
        let file = attributes.shown_number(file);
        let is_unlinked = |id: &ObjectId| match &self.descriptors[*id].body {
            Body::Watcher(watcher) => watcher.watches.get(&file).is_some_and(|it| it.is_unlinked),
            _ => false,
        };
        let is_it = |id: ObjectId| match &self.descriptors[id].body {
            Body::File(open) => attributes.shown_number(open.number) == file,
            _ => false,
        };
        if self.files.watchers.all.iter().any(is_unlinked)
            && !self.descriptors.open_objects().into_iter().any(is_it)
        {
            self.deliver_event(file, Event::own(libc::IN_DELETE_SELF));
        }
    }
}
