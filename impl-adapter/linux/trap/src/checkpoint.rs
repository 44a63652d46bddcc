//! Saves the state of the kernel, and returns to it any number of times: its memory, with its stack, and its
//! descriptors. All hosts of a machine share both, so they are restored in place.

use crate::{Errno, Host, Runner, call_linux, descriptors, host, sharing};
use libc::{SEEK_DATA, SEEK_HOLE, SEEK_SET, SYS_lseek, c_int};
use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::{AsRawFd, BorrowedFd};

/// A state of the kernel. The memory of programs and the content of files are no part of it.
pub struct Checkpoint {
    runner: Runner,
    host: Host,
    /// A copy of the kernel's memory.
    image: File,
    descriptors: Vec<SavedDescriptor>,
    /// The sorted numbers of the descriptors that belong to it and to the earlier checkpoints.
    kept: Vec<c_int>,
}

struct SavedDescriptor {
    number: c_int,
    duplicate: File,
    position: Option<u64>,
}

impl Checkpoint {
    /// Returns once now, and once after each [`Checkpoint::restore`]. If the running host is killed later,
    /// `restore` ends the machine. `last` is the checkpoint from which the kernel has continued.
    pub fn save(runner: Runner, last: Option<&Checkpoint>) -> io::Result<&'static Checkpoint> {
        unsafe extern "C" fn copy_out(image: u64) -> i64 {
            // SAFETY: both files stay open for ever.
            let result = unsafe { copy_between(sharing::descriptor(), image as c_int) };
            result.err().unwrap_or(0).into()
        }
        runner.share_kernel();
        let mut descriptors = Vec::new();
        let mut kept = last.map_or_else(Vec::new, |last| last.kept.clone());
        for number in descriptors::list()?.into_iter().filter(|it| kept.binary_search(it).is_err())
        {
            // SAFETY: the descriptor is open, and this process has one thread.
            let descriptor = unsafe { BorrowedFd::borrow_raw(number) };
            let mut duplicate = File::from(descriptor.try_clone_to_owned()?);
            let position = position_of(&mut duplicate)?;
            descriptors.push(SavedDescriptor { number, duplicate, position });
        }
        let image = sharing::create_file()?;
        kept.extend(descriptors.iter().map(|saved| saved.duplicate.as_raw_fd()));
        kept.push(image.as_raw_fd());
        kept.sort_unstable();
        let host = runner.host();
        let checkpoint = Box::leak(Box::new(Checkpoint { runner, host, image, descriptors, kept }));
        // SAFETY: the action returns in this host.
        match unsafe { crate::arch::assembly::park(checkpoint.image.as_raw_fd() as u64, copy_out) }
        {
            0 => {
                // SAFETY: the memory was just saved or restored.
                unsafe { checkpoint.restore_descriptors() }.unwrap_or_else(|error| {
                    // The kernel must not go on with descriptors that it does not own.
                    host::abort(&format!(
                        "the simulated kernel cannot restore its files: {error}\n"
                    ))
                });
                Ok(checkpoint)
            }
            error => Err(io::Error::from_raw_os_error(error as Errno)),
        }
    }

    /// The host that ran the kernel.
    pub const fn host(&self) -> Host {
        self.host
    }

    /// Continues at the end of [`Checkpoint::save`].
    pub fn restore(&self) -> ! {
        unsafe extern "C" fn copy_in(image: u64) -> i64 {
            // SAFETY: both files stay open for ever, and the kernel is parked.
            match unsafe { copy_between(image as c_int, sharing::descriptor()) } {
                Ok(()) => 0,
                Err(_) => host::abort("the simulated kernel cannot restore its memory\n"),
            }
        }
        self.runner.enter(self.host);
        // SAFETY: the copy holds this host's turn, and the stack that `save` has parked.
        unsafe { crate::arch::assembly::park(self.image.as_raw_fd() as u64, copy_in) };
        unreachable!("the kernel continues in `save`")
    }

    /// # Safety
    /// The kernel's memory must be that of the checkpoint, so that the saved descriptors are those with owners.
    unsafe fn restore_descriptors(&self) -> io::Result<()> {
        // SAFETY: each owner exists no more, or gets its descriptor back at once.
        unsafe {
            descriptors::close_all_except(&self.kept)?;
            self.descriptors.iter().try_for_each(|saved| saved.attach(&saved.duplicate))
        }
    }

    /// Lets `reopen` exchange the file behind each saved descriptor. The descriptor keeps its position.
    ///
    /// # Errors
    /// `EBADF` if a descriptor that `reopen` wants to exchange no longer leads to its saved file.
    pub fn replace_files(
        &self,
        reopen: &mut dyn FnMut(&File) -> io::Result<Option<File>>,
    ) -> io::Result<()> {
        for saved in &self.descriptors {
            if let Some(file) = reopen(&saved.duplicate)? {
                let original = descriptors::identify_file(saved.duplicate.as_raw_fd())?;
                let is_reused = file.as_raw_fd() == saved.number;
                if is_reused || descriptors::identify_file(saved.number)? != original {
                    return Err(io::Error::from_raw_os_error(libc::EBADF));
                }
                // SAFETY: the number is open, and its owner has the file that `reopen` has replaced.
                unsafe { saved.attach(&file) }?;
            }
        }
        Ok(())
    }
}

impl SavedDescriptor {
    /// # Safety
    /// The number must have an owner that expects this file.
    unsafe fn attach(&self, file: &File) -> io::Result<()> {
        let number = self.number as u64;
        // SAFETY: the owner of the number keeps an open descriptor.
        unsafe {
            call_linux(libc::SYS_dup3, &[file.as_raw_fd() as u64, number]).and_then(|_| {
                let seek = |position| call_linux(SYS_lseek, &[number, position, SEEK_SET as u64]);
                self.position.map_or(Ok(0), seek)
            })
        }
        .map(drop)
        .map_err(io::Error::from_raw_os_error)
    }
}

/// The position of a file. Pipes and descriptors with `O_PATH` have none.
fn position_of(file: &mut File) -> io::Result<Option<u64>> {
    match file.stream_position() {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ESPIPE | libc::EBADF)) => Ok(None),
        result => result.map(Some),
    }
}

/// Gives one file the length and the content of another one, and skips holes. Changes both positions.
pub fn copy_content(from: &File, to: &File) -> io::Result<()> {
    to.set_len(from.metadata()?.len())?;
    // SAFETY: the caller has lent both files.
    unsafe { copy_between(from.as_raw_fd(), to.as_raw_fd()) }.map_err(io::Error::from_raw_os_error)
}

/// Copies between files of the same length, and uses no memory but its stack. Data is overwritten and never
/// cleared first, so the hosts that wait always see the bytes that have not changed.
///
/// # Safety
/// Both descriptors must be open. If the target holds the kernel's memory, the kernel must be parked.
unsafe fn copy_between(from: c_int, to: c_int) -> Result<(), Errno> {
    const PUNCH: u64 = (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE) as u64;
    let [from, to] = [from as u64, to as u64];
    // SAFETY: the call only moves the position.
    let seek =
        |file, at, origin: c_int| unsafe { call_linux(SYS_lseek, &[file, at, origin as u64]) };
    let length = seek(from, 0, libc::SEEK_END)?;
    let next_data = |file, at| match seek(file, at, SEEK_DATA) {
        Err(libc::ENXIO) => Ok(length),
        result => result,
    };
    let mut position = 0;
    while position < length {
        let start = next_data(from, position)?;
        if position < start && next_data(to, position)? < start {
            // SAFETY: the caller vouches for the target.
            unsafe { call_linux(libc::SYS_fallocate, &[to, PUNCH, position, start - position]) }?;
        }
        let end = if start < length { seek(from, start, SEEK_HOLE)? } else { length };
        position = seek(to, start, SEEK_SET)?;
        while position < end {
            let arguments = [to, from, &raw mut position as u64, end - position];
            // SAFETY: as above. Linux advances `position`.
            if unsafe { call_linux(libc::SYS_sendfile, &arguments) }? == 0 {
                return Err(libc::EIO);
            }
        }
    }
    Ok(())
}
