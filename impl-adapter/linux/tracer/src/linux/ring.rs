//! Finds out whether a program uses io_uring for its files, whose syncs the record would miss. Many programs
//! use a ring only for sockets or for `epoll_ctl`. The numbers are those of `linux/io_uring.h`.

use super::caller::Caller;
use libc::c_int;
use std::io::Result;
use std::ops::Range;

/// With these flags, a ring takes entries without a call (`SQPOLL`), or from any memory (`NO_MMAP`).
const UNWATCHABLE: u32 = 1 << 1 | 1 << 14;
/// The offsets at which a program maps the entries of a ring, from `IORING_OFF_SQES` on.
const ENTRY_OFFSETS: Range<u64> = 0x1000_0000..0x8000_0000;
const ENTRY_SIZE: usize = 64;
/// `IOSQE_FIXED_FILE`: the entry names a file that was registered with the ring.
const FIXED_FILE: u8 = 1;

/// The files that an operation can change or sync.
enum Reach {
    Nothing,
    Descriptor,
    Any,
}

const fn reach(opcode: u8) -> Reach {
    match opcode {
        // WRITEV, FSYNC, WRITE_FIXED, SYNC_FILE_RANGE, FALLOCATE, WRITE, SPLICE and FTRUNCATE.
        2 | 3 | 5 | 8 | 17 | 23 | 30 | 55 => Reach::Descriptor,
        // OPENAT, MADVISE, OPENAT2, those that change names, URING_CMD, and all after EPOLL_WAIT.
        18 | 25 | 28 | 35..=39 | 46 | 60.. => Reach::Any,
        _ => Reach::Nothing,
    }
}

/// Whether [`may_change_files`] can see the entries of a ring whose parameters are at this address.
pub(super) fn is_watchable(caller: Caller, parameters: u64) -> bool {
    // The flags follow two numbers of 32 bits. The kernel refuses a call without parameters.
    parameters == 0
        || caller
            .read_number(parameters.wrapping_add(8))
            .is_ok_and(|flags| flags as u32 & UNWATCHABLE == 0)
}

/// Whether an entry in any ring of the caller may change or sync a recorded file. Entries that were submitted
/// before count too, so the positions of the rings do not matter.
pub(super) fn may_change_files(
    caller: Caller,
    is_recorded: &dyn Fn(c_int) -> bool,
) -> Result<bool> {
    let mut mappings = caller.shared_mappings()?;
    mappings.retain(|mapping| {
        mapping.path == "anon_inode:[io_uring]" && ENTRY_OFFSETS.contains(&mapping.offset)
    });
    let may_change = |entry: &[u8; ENTRY_SIZE]| match reach(entry[0]) {
        Reach::Nothing => false,
        Reach::Descriptor => {
            let fd = c_int::from_ne_bytes([entry[4], entry[5], entry[6], entry[7]]);
            entry[1] & FIXED_FILE != 0 || is_recorded(fd)
        }
        Reach::Any => true,
    };
    for mapping in &mappings {
        let Some(entries) = caller.read_whole(&mapping.addresses)? else { return Ok(true) };
        if entries.as_chunks().0.iter().any(may_change) {
            return Ok(true);
        }
    }
    Ok(mappings.is_empty())
}
