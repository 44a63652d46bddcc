//! The kernel's side of [sampling](crate::sampling).

use super::{Channel, Reply};
use crate::linux::Kernel;
use crate::sampling::Sample;
use schism_linux_trap::TICK_MILLISECONDS;

const TICKS_PER_SAMPLE: u64 = Sample::INTERVAL.as_millis() as u64 / TICK_MILLISECONDS;

impl Kernel {
    pub(super) fn set_sampling(&mut self, is_sampled: bool) {
        self.next_sample = is_sampled.then(|| self.runner.ticks() + TICKS_PER_SAMPLE);
    }

    /// Sends a sample of the current thread if one is due. Returns `None` if the test ends the machine.
    pub(in crate::linux) fn send_due_sample(&mut self) -> Option<()> {
        if self.next_sample.is_none_or(|due| self.runner.ticks() < due) {
            return Some(());
        }
        let own = || self.boot.names.iter().find(|(_, node)| *node == self.boot.node);
        let node = self.boot.host_name.clone().or_else(|| Some(own()?.0.clone()));
        let (id, name) = (self.threads.current().id, self.threads.current().name);
        let thread = String::from_utf8_lossy(&name).replace('\0', "");
        let sample = Reply::Sample(Sample { node, thread, stack: self.stack_of(id) });
        self.set_sampling(true);
        let (reader, writer) = self.runner.pipes();
        let mut channel = Channel::new(reader, writer);
        let goes_on = channel.send(&sample).and_then(|()| channel.receive()).unwrap_or(false);
        if !goes_on {
            self.give_up("was stopped".to_owned());
        }
        goes_on.then_some(())
    }
}
