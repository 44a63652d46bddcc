//! Takes the messages of Antithesis's SDKs, and of scripts that write the same lines. Facts take the same way.
//!
//! An SDK first looks for a library, which makes the call [`REPORT`]. A program that cannot load it writes to a
//! file. That is a device here, because each process would otherwise truncate the messages of the others.

use super::descriptors::{Body, ObjectId};
use super::io::Device;
use super::{CallResult, Kernel, emit};
use crate::Output;
use schism_linux_trap::Pointer;

/// The number of the call that passes one message. It needs no descriptor, which a fault could deny.
pub(super) const REPORT: i64 = 10_100;
pub(super) const LIBRARY_PATH: &str = "/usr/lib/libvoidstar.so";

impl Kernel {
    /// [`REPORT`].
    pub(super) fn take_report(&mut self, text: Pointer<u8>, size: usize) -> CallResult {
        let mut bytes = self.memory.read_bytes(text, size)?;
        bytes.push(b'\n');
        self.report_bytes(bytes);
        Ok(())
    }

    pub(super) fn report_bytes(&mut self, bytes: Vec<u8>) {
        let process = self.processes.current();
        emit(Output::Reported { process: process.id, job: process.job, bytes });
    }

    /// The device for assertions or for facts, if this is its path.
    pub(super) fn report_device(&self, path: &[u8]) -> Option<Device> {
        if path == crate::ASSERTION_FILE.as_bytes() && self.boot.sdk_library.is_some() {
            return Some(Device::Assertions);
        }
        (path == crate::FACT_FILE.as_bytes()).then_some(Device::Facts)
    }

    /// Calls that change or sync this object succeed, since programs take it for a file.
    pub(super) fn is_report_file(&self, id: ObjectId) -> bool {
        matches!(self.descriptors[id].body, Body::Device(Device::Assertions | Device::Facts))
    }
}
