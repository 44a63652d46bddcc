//! The kernel's side of [sampling](crate::sampling).

use super::{Channel, Reply};
use crate::linux::Kernel;
use crate::sampling::Sample;
use schism_linux_trap::TICK_MILLISECONDS;

const TICKS_PER_SAMPLE: u64 = Sample::INTERVAL.as_millis() as u64 / TICK_MILLISECONDS;

#[derive(Default)]
pub(in crate::linux) struct Sampling {
    /// Without this, the kernel only asks whether to go on.
    is_on: bool,
    last_tick: u64,
}

impl Kernel {
    pub(super) fn set_sampling(&mut self, is_on: bool) {
        self.host.sampling = Sampling { is_on, last_tick: self.runner.ticks() };
    }

    fn sample_current_thread(&mut self) -> Sample {
        let own = || self.boot.network.names.iter().find(|(_, node)| *node == self.boot.node);
        let node = self.boot.network.host_name.clone().or_else(|| Some(own()?.0.clone()));
        let (id, name) = (self.threads.current().id, self.threads.current().name);
        let thread = String::from_utf8_lossy(&name).replace('\0', "");
        Sample { node, thread, stack: self.stack_of(id) }
    }

    /// Sends a sample if one is due. Returns `None` if the test ends the machine.
    pub(in crate::linux) fn send_due_sample(&mut self) -> Option<()> {
        let Sampling { is_on, last_tick } = self.host.sampling;
        let is_wanted =
            is_on || self.boot.snapshots.family.is_some() && !self.code.debugger.is_attached;
        if !is_wanted || self.runner.ticks() < last_tick + TICKS_PER_SAMPLE {
            return Some(());
        }
        let sample = Reply::Sample(is_on.then(|| self.sample_current_thread()));
        self.set_sampling(is_on);
        let (reader, writer) = self.runner.pipes();
        let mut channel = Channel::new(reader, writer);
        let goes_on = channel.send(&sample).and_then(|()| channel.receive()).unwrap_or(false);
        if !goes_on {
            self.give_up("was stopped".to_owned());
        }
        goes_on.then_some(())
    }
}
