//! Takes the messages of Antithesis's SDKs, and of scripts that write the same lines. Facts take the same way.
//!
//! An SDK first looks for a library, which makes the call [`REPORT`]. A program that cannot load it writes to a
//! file. That is a device here, because each process would otherwise truncate the messages of the others.

use super::descriptors::{Body, ObjectId};
use super::io::Device;
use crate::linux::{CallResult, Interruption, Kernel, emit};
use crate::{Ending, Output, Stream};
use schism_linux_trap::Pointer;
use std::time::Duration;

/// The number of the call that passes one message. It needs no descriptor, which a fault could deny.
pub(crate) const REPORT: i64 = 10_100;
pub(crate) const LIBRARY_PATH: &str = "/usr/lib/libvoidstar.so";

impl Kernel {
    /// [`REPORT`].
    pub(crate) fn take_report(&mut self, text: Pointer<u8>, size: usize) -> CallResult {
        let mut bytes = self.memory.read_bytes(text, size)?;
        bytes.push(b'\n');
        self.report_bytes(bytes);
        Ok(())
    }

    pub(crate) fn report_bytes(&mut self, bytes: Vec<u8>) {
        let process = self.processes.current();
        emit(Output::Reported { process: process.id, job: process.job, bytes });
    }

    /// Stands in for [`STOP_FAULTS_PROGRAM`](crate::STOP_FAULTS_PROGRAM), since an image may have no interpreter.
    pub(crate) fn run_stop_faults(&mut self, arguments: &[Vec<u8>]) -> CallResult {
        const SECONDS_MAX: f64 = 1e9;
        let parse = |word: &[u8]| {
            let seconds: f64 = str::from_utf8(word).ok()?.parse().ok()?;
            (seconds >= 0.0).then(|| Duration::from_secs_f64(seconds.min(SECONDS_MAX)))
        };
        let time = if let [_, word] = arguments { parse(word) } else { None };
        match time {
            Some(_) if self.processes.current().start_mode.rehearsal.is_some() => {}
            Some(time) => emit(Output::StopFaults(time)),
            None => self.print(Stream::Error, b"usage: $ANTITHESIS_STOP_FAULTS SECONDS\n".into()),
        }
        self.end_process(Ending::Status(if time.is_some() { 0 } else { 2 }));
        Err(Interruption::Gone)
    }

    /// The device for assertions or for facts, if this is its path.
    pub(crate) fn report_device(&self, path: &[u8]) -> Option<Device> {
        if path == crate::ASSERTION_FILE.as_bytes() && self.boot.sdk_library.is_some() {
            return Some(Device::Assertions);
        }
        (path == crate::FACT_FILE.as_bytes()).then_some(Device::Facts)
    }

    /// Calls that change or sync this object succeed, since programs take it for a file.
    pub(crate) fn is_report_file(&self, id: ObjectId) -> bool {
        matches!(self.descriptors[id].body, Body::Device(Device::Assertions | Device::Facts))
    }
}
