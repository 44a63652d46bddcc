//! The part of the harness that handles programs which crash or end by themselves: it restarts them, or ends the run.

use super::{Progress, ServerRun, SystemHarness};
use crate::output::abnormal_ends::{AbnormalEnd, Disturbance, Situation};
use crate::output::describe_defect;
use crate::platform::exit_status;
use crate::printable;
use crate::processes::cluster::restarts::{
    Decision, Exit, KEEPS_DYING, LATE_EXIT_WATCH, watch_limit,
};
use crate::processes::diagnosis::with_cause;
use crate::processes::exit::{EXIT, describe_exit, describe_failed_start};
use crate::processes::simulated::server::LifeStage;
use schism::verdict::Violation;
use schism::{NodeId, Time};
use schism_core::fault::FaultKind;
use schism_linux_kernel::{Ending, ErrorExit, ProcessRole};
use schism_linux_node::{Defect, DefectKind};
use schism_recording::trace::{End, Remarks};
use std::process::ExitStatus;
use std::time::Duration;

/// The time after which a control case starts a service again that has ended.
const CONTROL_RESTART: Duration = Duration::from_secs(2);

/// `None` if the kernel has given up.
fn status_of(ending: Ending) -> Option<ExitStatus> {
    match ending {
        Ending::Status(status) => Some(exit_status(status << 8)),
        Ending::Signal(signal) => Some(exit_status(signal)),
        Ending::GaveUp => None,
    }
}

impl SystemHarness {
    /// The time since the start of the set-up.
    pub(super) fn uptime(&self, run: &ServerRun<'_, '_>) -> Duration {
        run.now().since(Time::ZERO) + self.state.borrow().operator.offset
    }

    /// Whether a fault has left files that can make a node exit, or crash like this. Its machine has judged the disk
    /// errors of this life already.
    fn has_bad_files(
        &self,
        run: &ServerRun<'_, '_>,
        node: NodeId,
        stage: LifeStage,
        crash: Option<&Defect>,
    ) -> bool {
        let has_met = |kind| run.has_met(node, &[kind]);
        crash.is_none_or(Defect::may_follow_disk_fault)
            && (has_met(FaultKind::Damage)
                || (has_met(FaultKind::DiskErrors) && stage.was_recovering))
    }

    /// The time of an end that happens now, and the events that could explain it. `None` if the node has refused its
    /// bad files during a recovery.
    fn find_disturbance(
        &self,
        run: &ServerRun<'_, '_>,
        (node, stage): (NodeId, LifeStage),
        crash: Option<&Defect>,
    ) -> Option<(Time, Disturbance)> {
        if self.has_bad_files(run, node, stage, crash) {
            return (!stage.was_recovering).then(|| (run.now(), Disturbance::Damage));
        }
        let is_in_set_up = self.state.borrow().progress < Progress::Begun;
        let at = if is_in_set_up { Time::ZERO } else { run.now() };
        Some((at, Disturbance::of(is_in_set_up, &run.trace().counts.faults)))
    }

    /// Accounts for the exit of a node that does not fail the run.
    fn tolerate_exit(
        &self,
        run: &ServerRun<'_, '_>,
        (exit, stage): (&Exit<'_>, LifeStage),
        situation: Option<Situation<'_>>,
        crash: Option<&Defect>,
    ) {
        let found = self.find_disturbance(run, (exit.node, stage), crash);
        if let Some((at, disturbance)) = found.filter(|_| exit.has_failed()) {
            let end = exit.tolerated(at, situation, disturbance, crash);
            self.observations.abnormal_ends.borrow_mut().add(&end);
        }
    }

    fn add_error_exit(
        &self,
        node: NodeId,
        exit: &ErrorExit,
        (at, disturbance): (Time, Disturbance),
    ) {
        let situation = Some(match exit.role {
            ProcessRole::Main => Situation::Stop,
            ProcessRole::Worker | ProcessRole::Helper => Situation::Child(exit),
        });
        let status = status_of(exit.ending).unwrap_or_default();
        let printed = &printable(&exit.last_output);
        let end = AbnormalEnd { node, at, situation, disturbance, status, printed, crash: None };
        self.observations.abnormal_ends.borrow_mut().add(&end);
    }

    /// Adds the ends that have not failed the run to its record.
    pub(super) fn record_abnormal_ends(&self, end: Time, remarks: &mut Remarks) {
        for (node, _, exit) in self.observations.error_exits.take() {
            self.add_error_exit(node, &exit, (end, Disturbance::Faults));
        }
        let names = |node| self.system.system.names_of(node);
        self.observations.abnormal_ends.borrow().record(names, remarks);
    }

    /// Judges the processes that have ended without their node, and ends the run at a defect. The run goes on after
    /// a report that was found in a file, since saved failures may come later.
    pub(super) fn judge_defects(&self, run: &mut ServerRun<'_, '_>) {
        for (node, stage, exit) in self.observations.error_exits.take() {
            if let Some(disturbance) = self.find_disturbance(run, (node, stage), None) {
                self.add_error_exit(node, &exit, disturbance);
            }
        }
        for (node, stage, defect) in self.observations.defects.take() {
            if let DefectKind::Crash(signal) = defect.kind
                && self.has_bad_files(run, node, stage, Some(&defect))
            {
                let (status, was_ready) = (exit_status(signal), stage.was_ready);
                let exit = Exit { node, status, log: "", is_in_set_up: false, was_ready };
                self.tolerate_exit(run, (&exit, stage), None, Some(&defect));
                continue;
            }
            let ends_run = !defect.is_from_file;
            self.keep_defect(node, defect, run.now());
            if ends_run && !run.is_over() {
                run.extend_trace().0.remarks.violation =
                    self.observations.first_defect.get().cloned();
                run.end(End::Open);
            }
        }
    }

    fn keep_defect(&self, node: NodeId, mut defect: Defect, at: Time) {
        let system = &self.system.system;
        system.secrets().hide_in_message(&mut defect.cause);
        if defect.is_crash() || defect.is_from_file {
            self.observations.has_unprinted_defect.set(true);
        }
        let text = describe_defect(system.name_of(node), &defect);
        self.observations.first_defect.get_or_init(|| defect.violation(node, at, text));
    }

    /// The failure of a run that has ended at this time, if it had a defect.
    pub(super) fn first_defect(&self, end: Time) -> Option<Violation> {
        for (node, _, defect) in self.observations.defects.take() {
            self.keep_defect(node, defect, end);
        }
        for (node, defect) in self.observations.open_reports.take() {
            self.keep_defect(node, defect, end);
        }
        self.observations.first_defect.get().cloned()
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
        if ending == Ending::Status(0) && !is_sidecar && self.complete_service(run, node) {
            return;
        }
        let Some(status) = status_of(ending) else { return };
        // A step may have ended this life in the meantime.
        let is_current = run.node(node).is_some_and(|server| server.machine.has_ended());
        let (stage, mut crash) =
            self.observations.exits.borrow_mut().remove(&node).unwrap_or_default();
        let take_down = |run: &mut ServerRun<'_, '_>| {
            if is_current {
                self.state.borrow_mut().exited.push(node);
                run.take_down(node);
            }
        };
        let is_orderly = matches!(ending, Ending::Status(_)) && crash.is_none();
        if self.state.borrow().actions[node.index()].may_exit && is_orderly {
            return take_down(run);
        }
        // A control case restarts all services at once, although some cannot start before others.
        if run.trace().remarks.ending.has_forgotten_data && is_current {
            self.state.borrow_mut().exited.push(node);
            return run.take_down_for(node, CONTROL_RESTART);
        }
        let is_excused = self.has_bad_files(run, node, stage, crash.as_ref());
        let (system, now) = (&self.system.system, self.uptime(run));
        let is_in_set_up = self.state.borrow().progress < Progress::Begun;
        let log = printable(&self.logs[node.index()].borrow());
        let exit = Exit { node, status, log: &log, is_in_set_up, was_ready: stage.was_ready };
        let settle = self.header.timing.settle;
        let decision = self.state.borrow_mut().restarts.decide(system, &exit, now, settle);
        let (name, mut output) = (system.name_of(node), self.last_output(node));
        if let Some(crash) = &mut crash {
            system.secrets().hide_in_message(&mut crash.cause);
            output = format!("{}\n{output}", printable(&crash.describe(&name)));
        }
        let missed_host = self.observations.missed_hosts.borrow_mut().remove(&node);
        let (clause, text) = match decision {
            Some(Decision::Restart(delay, note)) => {
                run.note(Some(node), note);
                self.tolerate_exit(run, (&exit, stage), Some(Situation::Restart), crash.as_ref());
                if is_current {
                    self.state.borrow_mut().exited.push(node);
                    run.take_down_for(node, delay);
                }
                return;
            }
            Some(Decision::GiveUp(text)) => (KEEPS_DYING, format!("{text} {output}")),
            None if is_excused => {
                self.tolerate_exit(run, (&exit, stage), None, crash.as_ref());
                return take_down(run);
            }
            None if is_in_set_up => {
                (EXIT, describe_failed_start(name, is_sidecar, status, &output))
            }
            None => (EXIT, describe_exit(name, is_sidecar, status, &output)),
        };
        let Some(text) = self.explain_exit(run, &exit, missed_host, text) else { return };
        let (trace, at) = run.extend_trace();
        let end = clause.violation(at.time, vec![node], text);
        trace.remarks.violation = Some(match crash {
            Some(crash) => Violation { failure: crash.identify(end.failure), ..end },
            None => with_cause(system, end, &log, status),
        });
        trace.remarks.processes.exited.extend((!is_sidecar).then_some(node));
        run.end(End::Open);
    }

    /// The explanation of an exit that is a failure. Otherwise ends the run without a verdict: in the set-up, or if no
    /// fault has occurred and the node may have needed an outside host.
    fn explain_exit(
        &self,
        run: &mut ServerRun<'_, '_>,
        exit: &Exit<'_>,
        missed_host: Option<String>,
        text: String,
    ) -> Option<String> {
        let name = self.system.system.name_of(exit.node);
        let missed = missed_host.map(|host| {
            format!("{name} failed right after it asked for {host}, which is not simulated.")
        });
        let has_faults = self.state.borrow().known.faults > 0;
        match missed {
            Some(missed) if !has_faults => self.give_up(run, &format!("{missed} {text}")),
            _ if exit.is_in_set_up => self.blame_programs(run, &text, false),
            Some(missed) => return Some(format!("{text}\n{missed}")),
            None => return Some(text),
        }
        None
    }

    /// Whether the services of a Compose file are watched after the final requests. Without a client, the operator
    /// watches them before their health checks.
    pub(super) fn watches_late_exits(&self) -> bool {
        let system = &self.system.system;
        system.has_client() && system.compose_files().next().is_some()
    }

    /// Lets the run go on until each node that was restarted has stayed up, or keeps dying.
    pub(super) fn watch_restarts(&self, run: &mut ServerRun<'_, '_>) {
        let limit = self.uptime(run) + watch_limit(&self.system.system, self.header.timing.settle);
        let calm = self.state.borrow().restarts.calm_since.filter(|_| self.watches_late_exits());
        let least = calm.map_or(Duration::ZERO, |calm| calm + LATE_EXIT_WATCH);
        while !run.is_over() && run.trace().remarks.violation.is_none() {
            let end = self.state.borrow().restarts.stable_at().min(limit).max(least);
            match end.saturating_sub(self.uptime(run)) {
                // The simulator counts microseconds.
                left if left.as_micros() == 0 => return,
                left => run.wait(run.now() + left),
            }
        }
    }
}
