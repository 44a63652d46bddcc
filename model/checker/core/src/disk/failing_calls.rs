//! The calls of a [`Disk`] other than whole writes and syncs that return errors, or transfer only a part of their bytes.

use super::{Disk, DiskError};
use crate::fault::DiskCall;
use crate::node::{Effect, Node};
use schism_base::disk_call::AimedFault;

/// A call whose result the node has looked at, so that a search can aim a fault at it.
#[derive(Clone, Debug)]
pub struct SeenCall {
    pub call: DiskCall,
    /// The name of the file; `None` if the call only counts, because its failure would merely take the node down.
    pub file: Option<String>,
    /// Whether it can transfer fewer bytes.
    pub can_be_short: bool,
}

/// The way in which a node makes a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Handling {
    /// An error takes the node down.
    Stops,
    /// The node gets the error.
    Returns,
    /// The node also accepts fewer than this number of bytes.
    AcceptsFewer(usize),
}

impl<'a, N: Node> Disk<'a, N> {
    /// Like [`Disk::read`], but the disk can fail.
    ///
    /// # Errors
    /// The disk failed. The data is still there, and another read may succeed.
    pub fn try_read(self, file: &str) -> Result<&'a [u8], DiskError> {
        if !self.io.disk().read(file).is_empty() {
            self.io.disk().meet_fault(DiskCall::Read, file, Handling::Returns)?;
        }
        Ok(self.read(file))
    }

    /// Reads from an offset on, as `pread` does: it may return fewer bytes than the file has, and returns none only at
    /// the end of the file.
    ///
    /// # Errors
    /// As for [`Disk::try_read`].
    pub fn try_read_some(self, file: &str, offset: usize) -> Result<&'a [u8], DiskError> {
        let count = match self.io.disk().read(file).len().saturating_sub(offset) {
            0 => return Ok(&[]),
            rest => self.io.disk().transfer(DiskCall::Read, file, rest)?,
        };
        Ok(&self.read(file)[offset..offset + count])
    }

    /// Appends as `write` does: it may accept only the first bytes, and returns their number.
    ///
    /// # Errors
    /// As for [`Disk::try_append`].
    pub fn try_append_some(self, log: &str, bytes: &[u8]) -> Result<usize, DiskError> {
        let count = self.io.disk().transfer(DiskCall::Write, log, bytes.len())?;
        self.try_append(log, &bytes[..count]).map(|()| count)
    }

    /// The number of bytes that a call transfers.
    fn transfer(self, call: DiskCall, file: &str, length: usize) -> Result<usize, DiskError> {
        let is_short = self.meet_fault(call, file, Handling::AcceptsFewer(length))?;
        Ok(if is_short { length / 2 } else { length })
    }

    /// Counts a call, and applies the fault that waits for it. Returns whether the call is short.
    pub(super) fn meet_fault(
        self,
        call: DiskCall,
        file: &str,
        handling: Handling,
    ) -> Result<bool, DiskError> {
        let length = if let Handling::AcceptsFewer(length) = handling { length } else { 0 };
        let (can_be_short, stops) = (length > 1, handling == Handling::Stops);
        if let Some(seen) = &mut self.io.stored_files.seen_calls {
            seen.push(SeenCall { call, file: (!stops).then(|| file.to_owned()), can_be_short });
        }
        let faults = self.io.stored_files.faults.as_mut();
        let is_met = |(_, fault): &mut (usize, AimedFault)| fault.is_met_by(call, can_be_short);
        let Some((step, fault)) = faults.and_then(|it| it.aimed.take_if(is_met)) else {
            return Ok(false);
        };
        let result = match fault.is_short {
            true => format!("transferred {} of {length} bytes", length / 2),
            false => "failed".to_owned(),
        };
        self.io.stored_files.failed_calls.push(format!("`{file}`: the {call} {result}"));
        self.io.push(Effect::DiskFault { step, stops });
        if fault.is_short { Ok(true) } else { Err(DiskError::Failed) }
    }
}

#[doc(hidden)]
impl<N: Node> Disk<'_, N> {
    /// Reports that a call on a real file has met the fault of this step. The text names the file and the result.
    pub fn report_failed_call(self, step: usize, text: String) {
        if let Some(faults) = &mut self.io.stored_files.faults {
            faults.aimed.take_if(|(own, _)| *own == step);
        }
        // A lasting fault meets many calls.
        if !self.io.stored_files.failed_calls.contains(&text) {
            self.io.stored_files.failed_calls.push(text);
        }
        self.io.push(Effect::DiskFault { step, stops: false });
    }
}
