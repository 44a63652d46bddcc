//! Changes the code of a program, which its own protection forbids.

use crate::linux::Kernel;
use schism_linux_trap::{Errno, Host, Pages, Pointer, page_size};
use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// Writes to protected pages through proc_pid_mem(5), which is several times faster than changing their protection
/// twice. It keeps the file of the last host open.
#[derive(Default)]
pub(crate) struct CodeWriter(Cell<Option<(Host, File)>>);

impl CodeWriter {
    /// Returns `None` on a system that forbids such writes.
    fn write(&self, running: Host, place: Pointer<u8>, code: &[u8]) -> Option<()> {
        let file = match self.0.take() {
            Some((host, file)) if host == running => file,
            _ => File::options().write(true).open("/proc/self/mem").ok()?,
        };
        let result = file.write_all_at(code, place.address());
        self.0.set(Some((running, file)));
        result.ok()
    }

    pub(crate) fn close(&self) {
        self.0.set(None);
    }
}

impl Kernel {
    /// Writes to pages of code, which must have one protection.
    pub(crate) fn write_code(&self, place: Pointer<u8>, code: &[u8]) -> Result<(), Errno> {
        let protection = self.space.region_at(place).ok_or(libc::EFAULT)?.protection;
        let start = place.address() / page_size() * page_size();
        let pages = Pages::new(start, place.address() - start + code.len() as u64)?;
        if self.code.code_writer.write(self.runner.host(), place, code).is_some() {
            return Ok(());
        }
        self.memory.protect(pages, protection | libc::PROT_WRITE)?;
        let result = self.memory.write_code(place, code);
        self.memory.protect(pages, protection).and(result)
    }
}
