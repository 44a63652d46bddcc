//! The test's side of the pipes of a machine.

use crate::{arch, call_linux};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;

/// The test's end of a pipe from or to a machine. Using it does not end the [shared](crate::share_traps) traps.
pub struct MachinePipe(pub File);

impl MachinePipe {
    /// # Safety
    /// The buffer must be valid for the call.
    unsafe fn transfer(&self, call: i64, buffer: u64, size: usize) -> io::Result<usize> {
        // SAFETY: the descriptor is open, and the caller vouches for the buffer.
        let result = unsafe { call_linux(call, &[self.0.as_raw_fd() as u64, buffer, size as u64]) };
        result.map(|size| size as usize).map_err(io::Error::from_raw_os_error)
    }
}

impl Read for MachinePipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // SAFETY: Linux writes only to the buffer.
        unsafe { self.transfer(libc::SYS_read, buffer.as_mut_ptr() as u64, buffer.len()) }
    }
}

impl Write for MachinePipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        arch::count_request();
        // SAFETY: Linux only reads the bytes.
        unsafe { self.transfer(libc::SYS_write, bytes.as_ptr() as u64, bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
