//! The part of the harness that handles programs which end by themselves: it restarts them, or ends the run.

use super::{Progress, ServerRun, SystemHarness};
use crate::platform::exit_status;
use crate::printable;
use crate::processes::cluster::restarts::{Decision, Exit, KEEPS_DYING, watch_limit};
use crate::processes::exit::{EXIT, describe_exit, describe_failed_start};
use schism::fault::FaultKind;
use schism::trace::End;
use schism::{NodeId, Time};
use schism_linux_kernel::Ending;
use std::time::Duration;

impl SystemHarness {
    /// The time since the start of the set-up.
    pub(super) fn uptime(&self, run: &ServerRun<'_, '_>) -> Duration {
        run.now().since(Time::ZERO) + self.state.borrow().offset
    }

    /// An exit is a failure, unless a supervisor restarts the node, a fault may have damaged its files, or the node
    /// leaves its cluster.
    pub(super) fn handle_exit(
        &self,
        run: &mut ServerRun<'_, '_>,
        node: NodeId,
        is_sidecar: bool,
        ending: Ending,
    ) {
        let status = match ending {
            Ending::Status(status) => exit_status(status << 8).to_string(),
            Ending::Signal(signal) => exit_status(signal).to_string(),
            Ending::GaveUp => return,
        };
        // A step may have ended this life in the meantime.
        let is_current = run.node(node).is_some_and(|server| server.machine.has_ended());
        // A signal shows a crash, also in a node that leaves.
        if self.state.borrow().actions[node.index()].may_exit && matches!(ending, Ending::Status(_))
        {
            if is_current {
                self.state.borrow_mut().exited.push(node);
                run.take_down(node);
            }
            return;
        }
        let (system, now) = (&self.system.system, self.uptime(run));
        let is_in_set_up = self.state.borrow().progress < Progress::Begun;
        let log = printable(&self.logs[node.index()].borrow());
        let has_failed = ending != Ending::Status(0);
        let exit = Exit { node, has_failed, status: &status, log: &log, is_in_set_up };
        let settle = self.header.timing.settle;
        let decision = self.state.borrow_mut().restarts.decide(system, &exit, now, settle);
        let (name, output) = (system.name_of(node), self.last_output(node));
        let (clause, text) = match decision {
            Some(Decision::Restart(delay, note)) => {
                run.note(Some(node), note);
                if is_current {
                    self.state.borrow_mut().exited.push(node);
                    run.take_down_for(node, delay);
                }
                return;
            }
            Some(Decision::GiveUp(text)) => (KEEPS_DYING, format!("{text} {output}")),
            None if run.has_met(node, &[FaultKind::DiskErrors, FaultKind::Damage]) => {
                if is_current {
                    self.state.borrow_mut().exited.push(node);
                    run.take_down(node);
                }
                return;
            }
            None if is_in_set_up => {
                (EXIT, describe_failed_start(name, is_sidecar, &status, &output))
            }
            None => (EXIT, describe_exit(name, is_sidecar, &status, &output)),
        };
        if is_in_set_up {
            return self.blame_programs(run, &text);
        }
        let (trace, at) = run.extend_trace();
        let end = clause.violation(at.time, vec![node], text);
        trace.remarks.violation = Some(system.with_cause(end, &log, &status));
        trace.remarks.exited.extend((!is_sidecar).then_some(node));
        run.end(End::Open);
    }

    /// Lets the run go on until each node that was restarted has stayed up, or keeps dying.
    pub(super) fn watch_restarts(&self, run: &mut ServerRun<'_, '_>) {
        let limit = self.uptime(run) + watch_limit(&self.system.system, self.header.timing.settle);
        while !run.is_over() && run.trace().remarks.violation.is_none() {
            let end = self.state.borrow().restarts.stable_at().min(limit);
            match end.saturating_sub(self.uptime(run)) {
                // The simulator counts microseconds.
                left if left.as_micros() == 0 => return,
                left => run.wait(run.now() + left),
            }
        }
    }
}
