//! Lists and closes the descriptors of a kernel, for its start and for its checkpoints.

use crate::{check, sharing};
use libc::c_int;
use std::io;

/// The open descriptors, apart from the standard streams and the kernel's memory.
pub(crate) fn list() -> io::Result<Vec<c_int>> {
    let mut numbers: Vec<c_int> = Vec::new();
    for entry in std::fs::read_dir("/proc/self/fd")? {
        numbers.extend(entry?.file_name().to_str().and_then(|name| name.parse::<c_int>().ok()));
    }
    // SAFETY: the call only asks. It fails for the descriptor of the listing.
    let is_open = |number| unsafe { libc::fcntl(number, libc::F_GETFD) } >= 0;
    numbers.retain(|number| *number > 2 && *number != sharing::descriptor() && is_open(*number));
    Ok(numbers)
}

/// Closes each descriptor of [`list`] that is not in `kept`, which is sorted.
///
/// # Safety
/// No owner of such a descriptor may use it before the number is open again.
pub(crate) unsafe fn close_all_except(kept: &[c_int]) -> io::Result<()> {
    for number in list()? {
        if kept.binary_search(&number).is_err() {
            // SAFETY: the caller vouches for its owner.
            check(unsafe { libc::close(number) })?;
        }
    }
    Ok(())
}

/// The device and the inode of the file behind a descriptor. Fails with `EBADF` if it is closed.
pub(crate) fn identify_file(number: c_int) -> io::Result<(u64, u64)> {
    // SAFETY: zeros are a valid `stat`, and Linux writes only to it.
    unsafe {
        let mut status: libc::stat = std::mem::zeroed();
        check(libc::fstat(number, &raw mut status))?;
        Ok((status.st_dev, status.st_ino))
    }
}
