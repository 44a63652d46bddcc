//! Carries the files of a machine from one life of its node to the next: its disk, the permissions and special files
//! that an image of the disk lacks, and temporary files.

use super::Files;
use super::containers::OWN_CONTAINER;
use super::paths::{DELETED, as_path, parent};
use crate::linux::calls::clock::Timespec;
use crate::linux::calls::descriptors::{Body, ObjectId};
use crate::linux::{Kernel, emit};
use crate::survivors::{Doubt, Survivors, TemporaryFile};
use crate::{Boot, Output};
use rustix::fs::{CWD, FileType, Mode};
use schism_files_core::{ContainerMark, Disk, Image, Operation, Ownership, ROOT};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// A larger temporary file is not carried over.
const SIZE_MAX: u64 = 256 << 20;

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
}

fn create_special(path: &Path, mode: u32) -> io::Result<()> {
    let permissions = Mode::from_bits_retain(mode & 0o7777);
    Ok(rustix::fs::mknodat(CWD, path, FileType::from_raw_mode(mode), permissions, 0)?)
}

/// The properties of files that the operations of a disk name, and that its image lacks.
#[derive(Default)]
struct DiskExtras {
    modes: BTreeMap<u64, u32>,
    /// Sockets and FIFOs, with their kinds and permissions. The image has empty files in their place.
    specials: BTreeMap<u64, u32>,
}

impl DiskExtras {
    fn note(&mut self, operation: &Operation) {
        self.modes.extend(operation.marked_mode());
        match *operation {
            Operation::Create { file, mode, .. } if mode & libc::S_IFMT != 0 => {
                self.modes.remove(&file);
                self.specials.insert(file, mode);
            }
            // After a power loss, a new file can get the number of a lost one.
            Operation::Create { file, .. } | Operation::MakeDirectory { file, .. } => {
                self.modes.remove(&file);
                self.specials.remove(&file);
            }
            _ => {}
        }
    }
}

impl Files {
    /// Fills the real folder of the disk with the files that these encoded operations create.
    pub(super) fn restore_disk(
        &mut self,
        blocks: &[Cow<'static, [u8]>],
        real: &Path,
    ) -> io::Result<()> {
        let (mut disk, mut extras, mut time) = (Disk::default(), DiskExtras::default(), 0);
        for block in blocks {
            let mut rest = &block[..];
            loop {
                let position = block.len() - rest.len();
                let operation = if let Cow::Borrowed(constant) = *block
                    && let mut after = &constant[position..]
                    && let Some((file, offset, bytes @ [_, ..])) =
                        Operation::decode_write(&mut after)
                    && file != ROOT
                {
                    disk.load(file, offset, bytes);
                    rest = after;
                    // Only its file and its time are left to note.
                    Operation::Write { file, offset, bytes: Vec::new() }
                } else if let Some(operation) = Operation::decode(&mut rest) {
                    disk.apply(&operation);
                    operation
                } else {
                    break;
                };
                if !self.restore_for_container(&operation) {
                    extras.note(&operation);
                }
                self.paths.needs_lookups |= matches!(operation, Operation::Symlink { .. });
                match operation.marked_time() {
                    Some(marked) => time = marked,
                    None => _ = self.attributes.note_change(&operation, time),
                }
            }
        }
        if !blocks.is_empty() {
            let image = disk.after_crash();
            self.folder.restore(&image)?;
            self.restore_extras(&extras, &image, real)?;
        }
        // The simulator computes what a power loss leaves.
        self.folder.ignore_durable_data();
        Ok(())
    }

    /// Notes what an operation of the disk says about the node's container. Returns whether that is all it says.
    fn restore_for_container(&mut self, operation: &Operation) -> bool {
        let Some(view) = self.containers.views.get_mut(OWN_CONTAINER) else { return false };
        let attributes = &mut self.attributes;
        let marked = Ownership::of_time_mark(operation).map(|(ownership, _)| ownership);
        let announced = std::mem::replace(&mut attributes.next_owner, marked);
        if let Some((file, permissions)) = operation.marked_mode() {
            return attributes
                .owners
                .get_mut(&file)
                .map(|it| it.permissions = permissions)
                .is_some();
        }
        match (ContainerMark::of(operation), operation) {
            (Some((file, ContainerMark::Owner(owner))), _) => {
                attributes.owners.entry(file).and_modify(|it| [it.user, it.group] = owner);
            }
            (Some((_, ContainerMark::Hides(path))), _) => _ = view.hidden.insert(path),
            (Some((_, ContainerMark::Version(version))), _) => {
                view.show_root_again();
                self.containers.version = version;
            }
            (
                None,
                Operation::Create { file, .. }
                | Operation::MakeDirectory { file, .. }
                | Operation::Symlink { file, .. }
                | Operation::Link { file, .. },
            ) => {
                attributes.owners.remove(file);
                attributes.owners.extend(announced.map(|ownership| (*file, ownership)));
            }
            _ => {}
        }
        false
    }

    /// Completes the real folder `disk`, which holds this image.
    fn restore_extras(
        &mut self,
        extras: &DiskExtras,
        image: &Image,
        disk: &Path,
    ) -> io::Result<()> {
        if extras.modes.is_empty() && extras.specials.is_empty() {
            return Ok(());
        }
        // A directory comes after its entries, since it may lose the permissions that they need.
        for (path, number) in image.paths().into_iter().rev().chain([("".into(), ROOT)]) {
            let path = disk.join(path);
            if let Some(mode) = extras.specials.get(&number) {
                fs::remove_file(&path)?;
                create_special(&path, *mode)?;
                self.attributes.has_fifos |= mode & libc::S_IFMT == libc::S_IFIFO;
                self.folder.numbers().by_inode.insert(fs::symlink_metadata(&path)?.ino(), number);
            }
            if let Some(mode) = extras.modes.get(&number) {
                self.paths.needs_lookups |= image.is_directory(number) && mode & libc::S_IXUSR == 0;
                set_mode(&path, *mode)?;
            }
        }
        Ok(())
    }

    /// Creates the temporary files of the last life.
    pub(super) fn restore_temporary_files(&mut self, boot: &Boot) -> io::Result<()> {
        self.doubts.clone_from(&boot.past.survivors.doubts);
        self.started_at = boot.past.survivors.started_at;
        for path in &boot.past.survivors.claimed {
            self.paths.overlay.claim(path)?;
        }
        let mut modes = Vec::new();
        for file in &boot.past.survivors.files {
            self.paths.hide_host_file(&file.path);
            let Some(real) = self.paths.own_path(&file.path) else { continue };
            let path = as_path(&real);
            let kind = FileType::from_raw_mode(file.mode);
            match kind {
                FileType::Directory => fs::create_dir(path)?,
                FileType::RegularFile => fs::write(path, &file.content)?,
                FileType::Symlink => std::os::unix::fs::symlink(as_path(&file.content), path)?,
                _ => create_special(path, file.mode)?,
            }
            self.paths.needs_lookups |= kind == FileType::Symlink
                || (kind == FileType::Directory && file.mode & libc::S_IXUSR == 0);
            self.attributes.has_fifos |= kind == FileType::Fifo;
            let number = self.number(&rustix::fs::lstat(path)?);
            self.attributes.touch(number, file.modified);
            self.attributes.origins.extend(file.origin.map(|origin| (number, origin)));
            self.synced_elsewhere.extend(file.is_synced.then_some(number));
            modes.extend((kind != FileType::Symlink).then_some((real, file.mode)));
        }
        if let Some(path) = &boot.past.survivors.lost {
            let path = as_path(path).display();
            emit(Output::Warning(format!(
                "the reboot has removed temporary files, such as `{path}`"
            )));
        }
        modes.iter().rev().try_for_each(|(real, mode)| set_mode(as_path(real), *mode))
    }

    /// Adds all that is below a real folder, which programs see at `folder`. The life has ended, so permissions may change.
    fn collect(&mut self, real: &Path, folder: &[u8], into: &mut Survivors, is_cut: bool) {
        // Ignore errors: the folder may never have been created.
        let _ = set_mode(real, 0o700);
        let mut entries: Vec<_> = fs::read_dir(real).into_iter().flatten().flatten().collect();
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = [folder, b"/", entry.file_name().as_bytes()].concat();
            self.collect_file(&entry.path(), &path, into, is_cut);
        }
    }

    /// Adds a file, or a folder with all that is below it.
    fn collect_file(&mut self, real: &Path, path: &[u8], into: &mut Survivors, is_cut: bool) {
        let Ok(data) = fs::symlink_metadata(real) else { return };
        let content = match data.file_type() {
            kind if kind.is_symlink() => {
                fs::read_link(real).map(|target| target.into_os_string().into_vec())
            }
            kind if !kind.is_file() => Ok(Vec::new()),
            _ if data.len() > SIZE_MAX => Err(io::ErrorKind::FileTooLarge.into()),
            _ => set_mode(real, 0o600).and_then(|()| fs::read(real)),
        };
        let number = self.number_of(data.dev(), data.ino());
        if content.is_err() {
            into.doubts.insert(path.to_vec(), Doubt::TooLarge);
        } else if is_cut && data.is_file() && self.changed_after_disk.contains(&number) {
            into.doubts.insert(path.to_vec(), Doubt::ChangedAtCrash);
        }
        into.files.push(TemporaryFile {
            path: path.to_vec(),
            mode: data.mode(),
            content: content.unwrap_or_default(),
            modified: self
                .attributes
                .modified(number)
                .map_or(Ok(0), Timespec::to_nanoseconds)
                .unwrap_or(0),
            origin: self.attributes.origins.get(&number).copied(),
            is_synced: data.is_file() && self.synced_elsewhere.contains(&number),
        });
        if data.is_dir() {
            self.collect(real, path, into, is_cut);
        }
    }
}

impl Kernel {
    /// Ends a life. `is_cut` says that the crash has dropped effects of the last event.
    pub(crate) fn report_survivors(&mut self, is_cut: bool) {
        let mut survivors = Survivors { doubts: self.files.doubts.clone(), ..Survivors::default() };
        for (real, folder) in self.files.paths.temporary_folders() {
            self.files.collect(as_path(&real), &folder, &mut survivors, is_cut);
        }
        survivors.started_at = self.files.started_at;
        survivors.claimed.clone_from(&self.files.paths.overlay.claimed);
        for path in survivors.claimed.clone() {
            let real = self.files.paths.overlay.real_path(&path);
            self.files.collect_file(as_path(&real), &path, &mut survivors, is_cut);
        }
        let keys = self.ipc.segments.keys().chain(self.ipc.semaphores.keys());
        survivors.keys = keys.chain(self.boot.past.survivors.keys.iter().copied()).collect();
        survivors.keys.remove(&libc::IPC_PRIVATE);
        emit(Output::Survivors(Box::new(survivors)));
    }

    /// Leaves the run without a verdict if a program looks at a file that a real machine may have in another state.
    pub(super) fn verify_known(&mut self, path: &[u8]) {
        if let Some(doubt) = self.files.doubts.get(path) {
            self.report_unsupported(format!("reads `{}`, {doubt}", as_path(path).display()));
        }
    }

    /// The same for the names in a folder, if a reboot has removed a synced file from it.
    pub(super) fn verify_known_names(&mut self, folder: &[u8]) {
        let is_lost = |(path, doubt): &(&Vec<u8>, &Doubt)| {
            matches!(doubt, Doubt::Synced) && parent(path) == folder
        };
        if let Some(path) = self.files.doubts.iter().find(is_lost).map(|(path, _)| path.clone()) {
            self.verify_known(&path);
        }
    }

    /// Like [`Kernel::verify_known`], but waits for the thread's next call: `rm -f` asks for a status first.
    pub(super) fn note_doubtful_status(&mut self, path: &[u8]) {
        if self.files.doubts.contains_key(path) {
            self.verify_last_status();
            self.threads.current().doubtful_path = Some(path.to_vec());
        }
    }

    /// Leaves the run without a verdict if the thread's last call has asked for the status of a doubtful file, and that
    /// file has not been removed since.
    pub(crate) fn verify_last_status(&mut self) {
        if let Some(path) = self.threads.current().doubtful_path.take() {
            self.verify_known(&path);
        }
    }

    /// Reports once that a program depends on the content or the existence of a file, if that is a temporary one.
    pub(super) fn note_use(&mut self, id: ObjectId) {
        let Body::File(file) = &self.descriptors[id].body else { return };
        let is_temporary = file.is_own && !file.is_recorded && !file.is_directory;
        // No other program could open a file without a name, such as one from `O_TMPFILE`.
        let has_name = || rustix::fs::fstat(&file.file).is_ok_and(|status| status.st_nlink > 0);
        if !self.descriptors.is_spared
            && is_temporary
            && !file.path.ends_with(DELETED)
            && has_name()
        {
            let path = String::from_utf8_lossy(&file.path).into_owned();
            if self.host.reported.insert(path.clone()) {
                emit(Output::UsesTemporary(path));
            }
        }
    }

    /// Notes that a program has replaced a file, so that its earlier state no longer matters.
    pub(super) fn forget_doubt(&mut self, mut path: &[u8]) {
        while self.files.doubts.remove(path).is_some() {
            path = parent(path);
        }
    }

    /// Leaves the run without a verdict if a program asks for shared memory or semaphores of an earlier life.
    pub(crate) fn verify_new_key(&mut self, key: i32, is_exclusive: bool) {
        if self.boot.past.survivors.keys.remove(&key) && !is_exclusive {
            let what = "System V memory or semaphores of its last life";
            self.report_unsupported(format!("asks for {what}, which is not simulated"));
        }
    }
}
