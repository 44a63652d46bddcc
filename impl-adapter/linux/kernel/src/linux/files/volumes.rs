//! Volumes that several containers share. Each mount has its own copy in a temporary directory. This module publishes
//! each change to a copy, and `volumes/replay.rs` repeats it in the others. Machines run one at a time, and get all
//! earlier changes before each event, so the copies behave like one file system.

mod replay;

use super::open::real_link;
use super::paths::{AtFlags, DELETED, Follow, as_path};
use crate::linux::calls::clock::Clock;
use crate::linux::calls::descriptors::{Body, Descriptor, ObjectId};
use crate::linux::{CallResult, Kernel, emit, emit_after_files, unsupported};
use crate::volume::{Edit, SharedLock};
use crate::{Output, VolumeChange};
use schism_linux_trap::Pointer;
use schism_linux_types::SharedUseKind;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::rc::Rc;

/// A file that is mapped for writing is compared after each event, which limits its size.
const MAPPED_SIZE_MAX: u64 = 16 << 20;

#[derive(Default)]
pub(super) struct Volumes {
    /// All changes so far, for a container that starts later.
    journal: Vec<VolumeChange>,
    /// Whether a change from elsewhere is being repeated. It also applies to a read-only mount.
    pub is_replaying: bool,
    /// The files that programs have locked or mapped for writing, by their numbers.
    tracked: BTreeMap<u64, TrackedFile>,
    /// The numbers of the sockets and FIFOs that another container has created.
    foreign_channels: BTreeSet<u64>,
}

struct TrackedFile {
    container: usize,
    path: Vec<u8>,
    /// The locks that the other containers know.
    locks: Vec<SharedLock>,
    /// If it is mapped: the real file, and the content that the other containers know.
    mapping: Option<(Rc<File>, Vec<u8>)>,
}

fn read_whole(file: &File) -> std::io::Result<Vec<u8>> {
    fs::read(as_path(&real_link(file)))
}

impl Volumes {
    /// Lets the tracked files of a container follow a name.
    pub(super) fn move_paths(
        &mut self,
        container: Option<usize>,
        moved: &dyn Fn(&[u8]) -> Option<Vec<u8>>,
    ) {
        for file in self.tracked.values_mut().filter(|it| Some(it.container) == container) {
            if let Some(path) = moved(&file.path) {
                file.path = path;
            }
        }
    }

    /// Notes a change of a file that the other containers already know.
    fn update_mapping(&mut self, number: u64, edit: &Edit) {
        let Some((_, known)) = self.tracked.get_mut(&number).and_then(|it| it.mapping.as_mut())
        else {
            return;
        };
        match edit {
            Edit::SetLength(length @ ..=MAPPED_SIZE_MAX) => known.resize(*length as usize, 0),
            Edit::Write { offset: offset @ ..=MAPPED_SIZE_MAX, bytes } => {
                let range = *offset as usize..*offset as usize + bytes.len();
                known.resize(known.len().max(range.end), 0);
                known[range].copy_from_slice(bytes);
            }
            _ => {}
        }
    }
}

impl Kernel {
    /// The container of the running process, if it must publish its changes at this path.
    fn find_publisher(&self, path: &[u8]) -> Option<usize> {
        let containers = &self.files.containers;
        let index = containers.index_for(path).filter(|_| !self.files.volumes.is_replaying)?;
        containers.views[index].is_shared(path).then_some(index)
    }

    /// The form of a container's path that [`VolumeChange`] has.
    fn to_volume_path(&self, container: usize, path: &[u8]) -> Vec<u8> {
        let mount = self.files.containers.views[container].mount(path);
        [mount.shared_as.as_deref().unwrap_or_default().as_bytes(), &path[mount.path.len()..]]
            .concat()
    }

    fn describe_change(&self, container: usize, path: &[u8], edit: Edit) -> VolumeChange {
        let (node, time) = (self.boot.node, self.read_clock(Clock::Wall));
        VolumeChange { node, time, path: self.to_volume_path(container, path), edit }
    }

    /// Passes a change at a container's path to the other mounts of this machine, and to the test.
    fn distribute(
        &mut self,
        container: usize,
        path: &[u8],
        change: VolumeChange,
        emit: fn(Output),
    ) {
        let origin = (container, self.files.containers.views[container].mount_index(path));
        self.replay_change(&change, &|mount| mount != origin);
        self.files.volumes.journal.push(change.clone());
        emit(Output::Volume(Box::new(change)));
    }

    /// Publishes a change that the running process has made, if the path is in a shared volume.
    pub(super) fn publish(&mut self, path: &[u8], edit: Edit) {
        if let Some(container) = self.find_publisher(path) {
            self.publish_mapped_writes();
            self.distribute(container, path, self.describe_change(container, path, edit), emit);
        }
    }

    /// Publishes a new name, together with the content of its file.
    pub(super) fn publish_creation(&mut self, path: &[u8]) -> CallResult {
        if self.find_publisher(path).is_none() {
            return Ok(());
        }
        let place = self.resolve_for_kernel(path, Follow::Never)?;
        let status = self.shown_status(&place)?;
        let target =
            rustix::fs::readlink(place.real(), Vec::new()).unwrap_or_default().into_bytes();
        self.publish(
            path,
            Edit::Create { mode: status.mode, owner: [status.user, status.group], target },
        );
        if status.mode & libc::S_IFMT == libc::S_IFREG && status.size > 0 {
            let bytes = fs::read(as_path(&place.real()))?;
            self.publish(path, Edit::Write { offset: 0, bytes });
        }
        Ok(())
    }

    /// Publishes that the file at `old` has the name `new`. `edit` gets the old path.
    pub(super) fn publish_new_name(
        &mut self,
        [old, new]: [&[u8]; 2],
        edit: &dyn Fn(Vec<u8>) -> Edit,
    ) {
        if let Some(container) = self.find_publisher(new) {
            self.publish(new, edit(self.to_volume_path(container, old)));
        }
    }

    /// Publishes the owner, the permissions and the modification time of a file.
    pub(super) fn publish_attributes(
        &mut self,
        directory: Descriptor,
        path: Pointer<u8>,
        flags: AtFlags,
    ) -> CallResult {
        if self.files.containers.current.is_none() {
            return Ok(());
        }
        let place = self.find_place(directory, path, flags)?;
        self.report_shared_use(&place.path, SharedUseKind::Change);
        let Some(container) =
            self.find_publisher(&place.path).filter(|_| !place.path.ends_with(DELETED))
        else {
            return Ok(());
        };
        let place = self.resolve_for_kernel(&place.path, Follow::Never)?;
        let status = self.shown_status(&place)?;
        let edit = Edit::SetAttributes { mode: status.mode, owner: [status.user, status.group] };
        let mut change = self.describe_change(container, &place.path, edit);
        change.time = status.modified.to_nanoseconds().unwrap_or(0);
        self.distribute(container, &place.path, change, emit);
        Ok(())
    }

    /// The container and the path of an open file, if that is in a shared volume.
    fn find_shared(&mut self, id: ObjectId) -> Option<(usize, Vec<u8>)> {
        let Body::File(file) = &self.descriptors[id].body else { return None };
        let container = file.container?;
        self.files.containers.views[container]
            .is_shared(&file.path)
            .then(|| (container, file.path.clone()))
    }

    /// Publishes a change to an open file.
    pub(super) fn publish_content(
        &mut self,
        id: ObjectId,
        edit: &dyn Fn() -> CallResult<Edit>,
    ) -> CallResult {
        let Some((container, path)) = self.find_shared(id) else { return Ok(()) };
        let (edit, status) = (edit()?, rustix::fs::fstat(&self.file(id)?.file)?);
        let named = rustix::fs::lstat(self.files.containers.views[container].own_path(&path));
        if named.is_ok_and(|named| named.st_ino == status.st_ino) {
            let number = self.file(id)?.number;
            self.files.volumes.update_mapping(number, &edit);
            self.publish_mapped_writes();
            self.distribute(container, &path, self.describe_change(container, &path, edit), emit);
        } else if status.st_nlink > 0 && !matches!(edit, Edit::Close) {
            return unsupported(
                "for a file of a shared volume that has lost the name by which it was opened",
            );
        }
        Ok(())
    }

    /// Begins to publish the locks of an open file, and its content if it is mapped for writing.
    pub(super) fn track_shared(&mut self, id: ObjectId, is_mapped: bool) -> CallResult {
        if self.files.containers.current.is_some()
            && let Ok(path) = self.file(id).map(|it| it.path.clone())
        {
            self.report_shared_use(&path, SharedUseKind::Change);
        }
        let Some((container, path)) = self.find_shared(id) else { return Ok(()) };
        // A copy has another number, so it must exist before the first lock.
        self.adopt_path(&path)?;
        let open = self.file(id)?;
        let (number, real) = (open.number, Rc::clone(&open.file));
        let new = TrackedFile { container, path, locks: Vec::new(), mapping: None };
        let file = self.files.volumes.tracked.entry(number).or_insert(new);
        if is_mapped && file.mapping.is_none() {
            let is_small = real.metadata()?.len() <= MAPPED_SIZE_MAX;
            let known = if is_small { read_whole(&real)? } else { Vec::new() };
            file.mapping = Some((real, known));
        }
        Ok(())
    }

    /// Publishes the locks of the tracked files, as far as they have changed.
    pub(super) fn publish_locks(&mut self) {
        for number in Vec::from_iter(self.files.volumes.tracked.keys().copied()) {
            let locks = self.own_locks(number);
            let Some(file) =
                self.files.volumes.tracked.get_mut(&number).filter(|it| it.locks != locks)
            else {
                continue;
            };
            file.locks.clone_from(&locks);
            let (container, path) = (file.container, file.path.clone());
            self.publish_mapped_writes();
            let change =
                self.describe_change(container, &path, Edit::SetLocks { file: number, locks });
            self.distribute(container, &path, change, emit);
        }
        self.files
            .volumes
            .tracked
            .retain(|_, it| !it.locks.is_empty() || !it.path.ends_with(DELETED));
    }

    /// Publishes the writes through memory. They come before all packets that may have followed them.
    pub(crate) fn publish_mapped_writes(&mut self) {
        let (mut writes, mut too_large) = (Vec::new(), None);
        for file in self.files.volumes.tracked.values_mut().filter(|it| !it.path.ends_with(DELETED))
        {
            let Some((real, known)) = &mut file.mapping else { continue };
            let is_small = real.metadata().is_ok_and(|it| it.len() <= MAPPED_SIZE_MAX);
            let Some(Ok(content)) = is_small.then(|| read_whole(real)) else {
                too_large = Some(file.path.escape_ascii().to_string());
                continue;
            };
            known.resize(content.len(), 0);
            const CHUNK: usize = 512;
            for (index, (new, old)) in content.chunks(CHUNK).zip(known.chunks(CHUNK)).enumerate() {
                if new != old {
                    let edit = Edit::Write { offset: (index * CHUNK) as u64, bytes: new.to_vec() };
                    writes.push((file.container, file.path.clone(), edit));
                }
            }
            *known = content;
        }
        if let Some(path) = too_large {
            let limit = MAPPED_SIZE_MAX >> 20;
            self.report_unsupported(format!("maps `{path}` of a shared volume for writing, which is simulated only up to {limit} MiB"));
        }
        for (container, path, edit) in writes {
            self.distribute(
                container,
                &path,
                self.describe_change(container, &path, edit),
                emit_after_files,
            );
        }
    }

    /// Fails if another container has created the socket or the FIFO with this number.
    pub(super) fn check_own_channel(&self, number: u64) -> CallResult<u64> {
        if self.files.volumes.foreign_channels.contains(&number) {
            return unsupported(
                "for a socket or a FIFO that another container has created in a shared volume",
            );
        }
        Ok(number)
    }
}
