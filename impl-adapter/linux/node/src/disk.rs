//! Connects the files of a node with its simulated disk: passes faults to the kernel, and repeats the
//! changes that the kernel has recorded.

use schism::kernel_version::KernelBehaviour;
use schism::{CallFaults, Io, Node};
use schism_files_core::Operation;
use schism_files_mirror::Mirror;
use schism_linux_kernel::{DiskFaults, FileEffect};
use std::borrow::Cow;

pub(crate) struct NodeDisk {
    mirror: Mirror,
    /// The faults that the kernel has.
    faults: DiskFaults,
    /// The step of the last disk error in this life. A service may take its time to end because of it.
    error_step: Option<usize>,
}

fn decode_all(mut bytes: &[u8]) -> impl Iterator<Item = Operation> {
    std::iter::from_fn(move || Operation::decode(&mut bytes))
}

impl NodeDisk {
    /// The disk of a node that starts, and the encoded operations that create the files that are left.
    pub(crate) fn restore<N: Node>(io: &mut Io<N>) -> (NodeDisk, Vec<Cow<'static, [u8]>>) {
        let (mirror, blocks) = Mirror::restore_blocks(io);
        let files = blocks.into_iter().map(Cow::Owned).collect();
        (NodeDisk { mirror, faults: DiskFaults::default(), error_step: None }, files)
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
        let CallFaults { write, sync, full } = io.disk().call_faults();
        let is_partial = io.host.kernel.has(KernelBehaviour::PartialWrites);
        let [write, full] =
            [write, full].map(|kept| kept.map(|kept| if is_partial { kept } else { 0 }));
        let delay = io.disk().sync_delay().map_or(0, |(_, delay)| delay.as_nanos());
        let sync_delay = delay.try_into().unwrap_or(u64::MAX);
        let faults =
            DiskFaults { write, sync, full, tears: io.disk().pending_corruption(), sync_delay };
        (std::mem::replace(&mut self.faults, faults) != faults).then_some(faults)
    }

    pub(crate) fn mirror<N: Node>(&mut self, effect: &FileEffect, io: &mut Io<N>) {
        match effect {
            FileEffect::Operations(bytes) => {
                let operations: Vec<_> = decode_all(bytes).collect();
                if let Some(Operation::FailedSync { .. }) = operations.last() {
                    (self.faults.sync, self.error_step) = (None, io.disk().error_step(true));
                }
                self.mirror.repeat(&operations, false, io);
            }
            FileEffect::Adoption(bytes) => {
                self.mirror.adopt(&decode_all(bytes).collect::<Vec<Operation>>(), io);
            }
            FileEffect::FailedWrite => {
                self.error_step = io.disk().error_step(false).or(self.error_step);
                self.faults.write = None;
                io.disk().report_failed_write(false);
            }
            FileEffect::ShortWrite => {
                self.error_step = io.disk().error_step(false).or(self.error_step);
                io.disk().report_short_write();
            }
            FileEffect::SlowSync => io.disk().report_slow_sync(),
            FileEffect::CorruptedWrite => {
                self.faults.tears = None;
                io.disk().report_corrupted_write();
            }
        }
    }

    /// Takes the node down if it `stops` after a disk error, and returns whether it did.
    pub(crate) fn end_event<N: Node>(&self, stops: bool, io: &mut Io<N>) -> bool {
        self.error_step
            .filter(|_| stops)
            .inspect(|step| io.disk().stop_after_error(*step))
            .is_some()
    }
}
