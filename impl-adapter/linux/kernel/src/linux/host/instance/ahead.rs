//! Lets a machine handle its timers before the test asks for them, while no input can arrive.

use super::{Request, encode};
use crate::linux::Kernel;
use crate::{Clocks, Nanoseconds, Step};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io;

/// The most steps in one reply.
const STEPS_MAX: usize = 256;

/// A step that was taken before its request.
#[derive(Serialize, Deserialize)]
pub(super) struct EarlyStep {
    /// The encoded request that is expected.
    pub request: Vec<u8>,
    pub step: Step,
    /// The probes that it has reached.
    pub reached: Vec<u32>,
}

impl Kernel {
    /// Takes the steps that follow `first` before `until`, up to the first with an output. Their requests are like
    /// that of `first`, which had these clocks and this horizon.
    pub(super) fn run_ahead(
        &mut self,
        first: &Step,
        (clocks, horizon): (Clocks, Nanoseconds),
        until: Nanoseconds,
    ) -> io::Result<Vec<EarlyStep>> {
        let own_probes = std::mem::take(&mut self.code.breakpoints.reached);
        let mut steps: Vec<EarlyStep> = Vec::new();
        loop {
            let last = steps.last().map_or(first, |early| &early.step);
            // The test must reap a freed host first.
            let may_go_on = last.outputs.is_empty()
                && !self.processes.has_freed_host
                && steps.len() < STEPS_MAX;
            let Some(now) = last.timer_due().filter(|due| may_go_on && *due < until) else { break };
            let horizon = now + horizon.saturating_sub(clocks.now);
            let clocks = Clocks { now, ..clocks };
            steps.push(EarlyStep {
                request: encode(&Request::Step(clocks, Cow::Borrowed(&[]), horizon))?,
                step: self.step(clocks, Vec::new(), horizon),
                reached: std::mem::take(&mut self.code.breakpoints.reached),
            });
        }
        self.code.breakpoints.reached = own_probes;
        Ok(steps)
    }
}
