//! Connects the files of a node with its simulated disk: passes faults to the kernel, and repeats the
//! changes that the kernel has recorded.

use crate::defect::Defect;
use schism::{Io, Node, Time};
use schism_base::kernel_version::KernelBehaviour;
use schism_core::disk::{CallFaults, SeenCall};
use schism_core::fault::DiskCall;
use schism_files_core::Operation;
use schism_files_mirror::Mirror;
use schism_linux_kernel::{AimedDiskFault, DiskFaults, FileEffect, Nanoseconds, SeenFileCall};
use std::borrow::Cow;
use std::time::Duration;

/// A program that still writes to its disk this long after an error has got over that error.
pub const REACTION_TIME: Duration = Duration::from_secs(30);

pub(crate) struct NodeDisk {
    mirror: Mirror,
    /// The faults that the kernel has.
    faults: DiskFaults,
    /// The last disk error in this life, until the program has got over it.
    error: Option<DiskError>,
}

struct DiskError {
    step: usize,
    /// The end of [`REACTION_TIME`] on the node's monotonic clock.
    deadline: Time,
    /// The time for which the machine has asked for its next event.
    next_event: Option<Time>,
}

fn decode_all(mut bytes: &[u8]) -> impl Iterator<Item = Operation> {
    std::iter::from_fn(move || Operation::decode(&mut bytes))
}

/// Passes the calls of an event on, if the run lists its injection points.
pub(crate) fn note_calls<N: Node>(calls: Vec<SeenFileCall>, io: &mut Io<N>) {
    let Some(seen) = &mut io.stored_files.seen_calls else { return };
    seen.extend(calls.into_iter().map(|SeenFileCall { call, file, can_be_short }| SeenCall {
        call: DiskCall::ALL[usize::from(call)],
        file: Some(file),
        can_be_short,
    }));
}

impl NodeDisk {
    /// The disk of a node that starts, and the encoded operations that create the files that are left.
    pub(crate) fn restore<N: Node>(io: &mut Io<N>) -> (NodeDisk, Vec<Cow<'static, [u8]>>) {
        let (mirror, blocks) = Mirror::restore_blocks(io);
        let files = blocks.into_iter().map(Cow::Owned).collect();
        (NodeDisk { mirror, faults: DiskFaults::default(), error: None }, files)
    }

    /// Adds the encoded operations that have created the first files of a node, and syncs them.
    pub(crate) fn fill<N: Node>(&mut self, blocks: &[Cow<'_, [u8]>], io: &mut Io<N>) {
        let mut group = Vec::new();
        for operation in blocks.iter().flat_map(|block| decode_all(block)) {
            // A time belongs to the change after it.
            let is_time = operation.marked_time().is_some();
            group.push(operation);
            if !is_time {
                self.mirror.repeat(&std::mem::take(&mut group), false, io);
            }
        }
        self.sync(io);
    }

    pub(crate) fn sync<N: Node>(&mut self, io: &mut Io<N>) {
        self.mirror.repeat(&[Operation::SyncAll], false, io);
    }

    /// The faults for the next event, if they have changed.
    pub(crate) fn begin_event<N: Node>(&mut self, io: &mut Io<N>) -> Option<DiskFaults> {
        if let Some(DiskError { deadline, next_event: Some(due), .. }) = &mut self.error {
            // A node cannot react while it is paused.
            *deadline = *deadline + io.monotonic_now().max(*due).since(*due);
        }
        let CallFaults { write, sync, full } = io.disk().call_faults();
        let is_partial = io.host.kernel.has(KernelBehaviour::PartialWrites);
        let [write, full] =
            [write, full].map(|kept| kept.map(|kept| if is_partial { kept } else { 0 }));
        let delay = io.disk().sync_delay().map_or(0, |(_, delay)| delay.as_nanos());
        let sync_delay = delay.try_into().unwrap_or(u64::MAX);
        let (spared, tears) = (io.disk().spared_calls(), io.disk().pending_corruption());
        let pending = io.stored_files.faults.as_ref();
        let [read_only, used_space] = pending.map_or([None; 2], |it| it.limits);
        let aimed = pending.and_then(|it| it.aimed).map(|(step, it)| AimedDiskFault {
            step,
            call: it.call as u8,
            spared: it.spared,
            is_short: it.is_short,
        });
        let faults = DiskFaults {
            write,
            sync,
            spared,
            full,
            tears,
            sync_delay,
            aimed,
            read_only,
            used_space,
        };
        (std::mem::replace(&mut self.faults, faults) != faults).then_some(faults)
    }

    pub(crate) fn mirror<N: Node>(&mut self, effect: &FileEffect, io: &mut Io<N>) {
        match effect {
            FileEffect::Operations(bytes) => {
                let operations: Vec<_> = decode_all(bytes).collect();
                if let Some(Operation::FailedSync { .. }) = operations.last() {
                    self.faults.sync = None;
                    self.note_error(true, io);
                } else {
                    let is_healthy = self.faults == DiskFaults::default();
                    self.error.take_if(|error| is_healthy && error.deadline < io.monotonic_now());
                }
                self.mirror.repeat(&operations, false, io);
            }
            FileEffect::Adoption(bytes) => {
                self.mirror.adopt(&decode_all(bytes).collect::<Vec<Operation>>(), io);
            }
            FileEffect::FailedWrite => {
                self.note_error(false, io);
                self.faults.write = None;
                io.disk().report_failed_write(false);
            }
            FileEffect::ShortWrite => {
                self.note_error(false, io);
                io.disk().report_short_write();
            }
            FileEffect::FailedCall { step, text } => {
                self.faults.aimed.take_if(|it| it.step == *step);
                self.excuse_by(Some(*step), io);
                io.disk().report_failed_call(*step, text.clone());
            }
            FileEffect::SlowSync => io.disk().report_slow_sync(),
            FileEffect::CorruptedWrite => {
                self.faults.tears = None;
                io.disk().report_corrupted_write();
            }
        }
    }

    fn note_error<N: Node>(&mut self, is_of_sync: bool, io: &mut Io<N>) {
        let earlier = self.error.as_ref().map(|error| error.step);
        self.excuse_by(io.disk().error_step(is_of_sync).or(earlier), io);
    }

    fn excuse_by<N: Node>(&mut self, step: Option<usize>, io: &Io<N>) {
        let deadline = io.monotonic_now() + REACTION_TIME;
        self.error = step.map(|step| DiskError { step, deadline, next_event: None });
    }

    /// The step of a disk error that can have caused an exit or this crash now.
    pub(crate) fn excuse(&self, crash: Option<&Defect>) -> Option<usize> {
        let may_follow = crash.is_none_or(Defect::may_follow_disk_fault);
        self.error.as_ref().filter(|_| may_follow).map(|error| error.step)
    }

    /// Takes the time of the machine's next timer.
    pub(crate) fn end_event(&mut self, due: Option<Nanoseconds>) {
        if let Some(error) = &mut self.error {
            error.next_event = due.map(|due| Time(due / 1000));
        }
    }
}
