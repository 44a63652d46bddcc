//! Begins and ends the steps that stall threads of a program, and records each stall.

use super::run_step::{FaultStart, NoEffectReason};
use super::{DeferredAction, Simulator};
use schism_base::invariant;
use schism_core::fault::{ActiveStall, END_OF_PREEMPTION, StallEvent, Target, ThreadDelay};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use std::time::Duration;

impl<N: Node> Simulator<'_, N> {
    pub(super) fn begin_stall(
        &mut self,
        node: &Target,
        stall: ActiveStall,
        lasts: Duration,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.running(node)?;
        if !self.process(id).io.host.is_watched {
            return Err("only the programs of a target file have stalls".to_owned());
        }
        if stall.is_outage() {
            self.may_go_down(id)?;
        }
        self.end_stall(id, |_| true);
        invariant!(
            self.process(id).io.host.stall.is_none(),
            "a thread delay replaces one that has not ended"
        );
        self.process(id).io.host.stall = Some(stall);
        self.defer(lasts, DeferredAction::EndMachineFault { node: id, step: stall.step });
        Ok(FaultStart::Later(id))
    }

    /// Ends the stall of a node if `is_over` selects its step. Its threads go on at once, so that they take
    /// nothing from the time in which the cluster must recover.
    pub(super) fn end_stall(&mut self, id: NodeId, is_over: impl Fn(usize) -> bool) {
        let ended = self.process(id).io.host.stall.take_if(|stall| is_over(stall.step));
        let Some(ActiveStall { step, .. }) = ended else { return };
        let last =
            self.trace.remarks.processes.thread_delays.iter().rfind(|delay| delay.step == step);
        if last.is_some_and(|delay| delay.until > self.now)
            && self.end.is_none()
            && !self.process(id).is_blocked()
        {
            self.disturb(id, END_OF_PREEMPTION, 0, Seed(self.plan.key(step)).fork(0).0);
            self.drop_stall(id);
        }
    }

    /// Records that no thread of a node stalls any longer.
    pub(super) fn drop_stall(&mut self, id: NodeId) {
        self.process(id).io.host.stall = None;
        for delay in
            self.trace.remarks.processes.thread_delays.iter_mut().filter(|delay| delay.node == id)
        {
            delay.until = delay.until.min(self.now);
        }
    }

    /// Records the stalls that have begun or ended in an event.
    pub(super) fn record_stalls(&mut self, node: NodeId) {
        let host = &mut self.process(node).io.host;
        let (stall, events) = (host.stall, std::mem::take(&mut host.event.stall_events));
        for event in events {
            let (at, delays) = (self.now, &mut self.trace.remarks.processes.thread_delays);
            match (event, stall) {
                (StallEvent::Began(stalled), Some(ActiveStall { step, by, .. })) => {
                    delays.push(ThreadDelay {
                        step,
                        node,
                        stalled,
                        at,
                        until: at + by,
                        overtakers: None,
                    });
                    self.mark_effective(step);
                }
                (StallEvent::Began(_), None) => {}
                (StallEvent::Ended(overtakers), _) => {
                    if let Some(delay) = delays.iter_mut().rfind(|delay| delay.node == node) {
                        invariant!(delay.at <= at, "a thread delay ends before it has begun");
                        (delay.until, delay.overtakers) = (at, Some(overtakers));
                    }
                }
            }
        }
    }
}
