//! Collects the warnings of a run: those that nodes raise, those that a survey of their machines shows, and the idle
//! periods that are compared at the end. Nothing here is an event, so no digest depends on it.

use super::Simulator;
use super::ending::IDLE_TIME;
use super::process::Process;
use schism_core::fault::{Fault, FaultKind, Standing, is_version_change};
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_core::warning::{PeerWait, Survey, SurveyScope, Warning, WarningKind, Weight};
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_properties::growth::compare_idle_periods;
use schism_recording::idle_periods::{IDLE_MIN, Outage, REPETITIONS_MIN};
use schism_recording::trace::{End, HALF_OPEN_LABEL, Remarks};
use std::collections::BTreeMap;

/// Whether a cluster may have other members or other programs for the rest of the run.
fn changes_programs(fault: &Fault) -> bool {
    match fault {
        Fault::Disturb { name, lasts, .. } => lasts.is_none() || is_version_change(name),
        _ => matches!(fault, Fault::Act { .. }),
    }
}

/// Whether it may have these, or another load.
fn has_lasting_effect(fault: &Fault) -> bool {
    match fault {
        Fault::Available { .. } => true,
        Fault::PadValues { bytes } => *bytes > 0,
        _ => changes_programs(fault) || fault.kind() == Some(FaultKind::Holds),
    }
}

fn has_recovered(end: &End, remarks: &Remarks) -> bool {
    let End::Settled { lagging, disagreeing, unanswered_read: None, .. } = end else {
        return false;
    };
    lagging.is_empty()
        && disagreeing.is_empty()
        && remarks.ending.missed_claim.is_none()
        && remarks.ending.unconverged.is_none()
}

/// Takes the verdict from a run that a slowed computation may have kept from recovering.
pub(super) fn excuse_slowed_computation(end: &mut End, remarks: &mut Remarks) {
    if let Some(reason) = remarks.symptoms.slowed_computation.take()
        && (!has_recovered(end, remarks) || remarks.violation.is_some())
    {
        remarks.violation = None;
        *end = End::Unreliable { reason };
    }
}

impl<N: Node> Simulator<'_, N> {
    /// Records the warnings that a node has raised.
    #[cold]
    pub(super) fn take_warnings(&mut self, id: NodeId) {
        for warning in std::mem::take(&mut self.process(id).io.host.event.warnings) {
            warning.at(self.now).add_to(&mut self.trace.remarks.warnings);
        }
    }

    fn survey(&mut self, id: NodeId, scope: SurveyScope) -> Option<Survey> {
        self.process(id).node.as_mut()?.survey_machine(scope)
    }

    /// Looks at the threads of a node whose incarnation or run is about to end. Returns the rest of the survey.
    pub(super) fn survey_threads(&mut self, id: NodeId, scope: SurveyScope) -> Option<Survey> {
        use WarningKind::{BusyLoop, Deadlock, Exception, ForcedStop, HiddenCrash};
        let mut survey = self.survey(id, scope)?;
        self.process(id).io.host.event.warnings.extend_from_slice(&survey.warnings);
        self.take_warnings(id);
        self.find_busy_thread(id, &survey);
        let remarks = &mut self.trace.remarks;
        remarks.symptoms.checked_warnings.extend([
            Exception,
            HiddenCrash,
            ForcedStop,
            BusyLoop,
            Deadlock,
        ]);
        remarks.ending.waiting_threads.extend(survey.waits.drain(..).map(|wait| (id, wait)));
        remarks.symptoms.slowed_computation =
            remarks.symptoms.slowed_computation.take().or(survey.slowed_computation.take());
        Some(survey)
    }

    /// The engine settles a suspicion by a run that idles for longer. With snapshots, that one begins here.
    pub(super) fn expect_longer_run(&mut self) {
        if self.trace.remarks.warnings.iter().any(|it| it.weight == Weight::Suspicion)
            || self.processes.iter().any(|it| it.io.host.has_lost_worker)
        {
            self.processes.iter_mut().filter_map(|it| it.node.as_mut()).for_each(N::expect_branch);
        }
    }

    /// Suspects a thread that is still busy, and has been for the idle time. A slowed computation may end on a real machine.
    fn find_busy_thread(&mut self, id: NodeId, survey: &Survey) {
        let Some(time) = survey.busy_for.filter(|_| survey.slowed_computation.is_none()) else {
            return;
        };
        let kind = WarningKind::BusyLoop;
        let found = survey.warnings.iter().rfind(|it| it.kind == kind).cloned();
        // A machine counts only the pauses between the calls of a loop.
        let idle = self.schedule.header.idle.unwrap_or_default() / 2;
        let suspect = match self.end {
            None => found,
            Some(_) if time < idle => None,
            Some(_) => found.or_else(|| {
                Some(Warning::new(kind, id, "", "has a thread that runs without waiting"))
            }),
        };
        self.trace.remarks.symptoms.suspicions.extend(suspect.map(|it| it.at(self.now)));
    }

    /// Reports the threads that wait on a connection which their server no longer has. Another thread may enforce a
    /// timeout, so that is a warning only long after the faults have ended.
    fn find_half_open_connections(&mut self, surveys: &BTreeMap<NodeId, Survey>) {
        let waited = self.trace.remarks.ending.quiesced_at.map(|at| self.now.since(at));
        let is_late = waited.is_some_and(|time| time >= IDLE_TIME);
        let mut is_checked = !surveys.is_empty();
        for (id, survey) in surveys {
            let mut groups: BTreeMap<(NodeId, u16, bool), Vec<&PeerWait>> = BTreeMap::new();
            for wait in &survey.peer_waits {
                let is_forgotten = match surveys.get(&wait.peer) {
                    Some(peer) => !peer.connections.contains(&wait.connection),
                    None => self.processes.get(wait.peer.index()).is_some_and(Process::is_down),
                };
                if is_forgotten {
                    groups.entry((wait.peer, wait.port, wait.is_only_user)).or_default().push(wait);
                }
            }
            let name = |node: NodeId| {
                self.schedule.claim.name_of(node).map_or_else(|| node.to_string(), str::to_owned)
            };
            let groups = groups.into_iter().map(|(key, waits)| (name(key.0), key.1, key.2, waits));
            let (client, groups) = (name(*id), Vec::from_iter(groups));
            for (server, port, is_only_user, waits) in groups {
                let connections = match waits.len() {
                    1 => "a connection".to_owned(),
                    count => format!("{count} connections"),
                };
                let text = format!(
                    "still waits for data on {connections} that {server} no longer has, without a read timeout or keepalive"
                );
                let warning =
                    Warning::new(WarningKind::HalfOpen, *id, format!("port {port}"), &text);
                let warning = warning.with_details(vec![waits[0].thread.clone()]).at(self.now);
                let remarks = &mut self.trace.remarks;
                if is_late && is_only_user {
                    warning.with_weight(Weight::Suspicion).add_to(&mut remarks.warnings);
                } else {
                    is_checked &= !is_only_user;
                    remarks.symptoms.suspicions.extend(is_only_user.then_some(warning));
                    remarks.notes.push((HALF_OPEN_LABEL, format!("{client} {text}")));
                }
            }
        }
        self.trace
            .remarks
            .symptoms
            .checked_warnings
            .extend(is_checked.then_some(WarningKind::HalfOpen));
    }

    /// Ends the idle period before a step, or else before the quiesce phase.
    pub(super) fn end_idle_period(&mut self, step: Option<usize>) {
        let idle = &self.trace.remarks.symptoms.idle;
        if !idle.is_closed && self.now.since(idle.since) >= IDLE_MIN && self.is_undisturbed() {
            self.record_idle_period();
        }
        let idle = &mut self.trace.remarks.symptoms.idle;
        idle.restart(self.now);
        match step.map(|step| &self.schedule.steps[step].action) {
            Some(Action::Fault(fault)) if has_lasting_effect(fault) => idle.is_closed = true,
            Some(Action::Fault(fault)) if fault.kind().is_some() => {
                let earlier = idle.first_fault.filter(|it| self.plan.step_record(*it).took_effect);
                idle.first_fault = earlier.or(step);
            }
            Some(_) => {}
            None => idle.is_closed = true,
        }
    }

    /// The steps that have started a test command.
    fn started_tests(&self) -> impl Iterator<Item = usize> {
        (0..self.schedule.steps.len()).filter(|step| {
            matches!(self.schedule.steps[*step].action, Action::Fault(Fault::Run { .. }))
                && self.plan.step_record(*step).took_effect
        })
    }

    fn is_undisturbed(&self) -> bool {
        let links = &self.transport.network.links;
        let last_change = self.trace.remarks.processes.life_changes.last();
        self.transport.noise.is_none()
            && !self.mode.manual
            && self.started_tests().all(|step| self.plan.is_answered(step))
            && links.has_no_cuts()
            && !links.has_flaps()
            && self.transport.network.has_no_link_faults()
            && last_change.is_none_or(|change| self.now.since(change.at.time) >= IDLE_MIN)
            && self.processes.iter().all(|process| {
                let is_fit = !process.may_be_unavailable() && !process.damaged;
                let is_spare = process.standing != Standing::MEMBER && process.is_down();
                is_spare || (is_fit && process.active_fault_steps().is_empty())
            })
    }

    #[cold]
    fn record_idle_period(&mut self) {
        let idle = &mut self.trace.remarks.symptoms.idle;
        let mut period = idle.period_until(self.now);
        if let Some(step) = idle.first_fault.take()
            && self.plan.step_record(step).took_effect
        {
            let action = &self.schedule.steps[step].action;
            let repetitions = self.schedule.steps.iter().filter(|it| it.action == *action).count();
            let text = (repetitions >= REPETITIONS_MIN)
                .then(|| self.schedule.with_names(action).to_string());
            period.outage = Some(Outage { step, text: text.unwrap_or_default() });
        }
        (period.writes, period.has_formed) =
            (self.started_tests().count(), self.environment.operator.is_some());
        for write in self.trace.history.operations.iter().filter(|it| !N::Spec::is_read(&it.op)) {
            period.writes += 1;
            period.has_formed |= matches!(write.outcome, Outcome::Ok(_));
        }
        if period.outage.as_ref().is_some_and(|outage| !outage.text.is_empty()) {
            for id in (0..self.processes.len()).map(NodeId::from_index) {
                let survey = self.survey(id, SurveyScope::Resources).unwrap_or_default();
                for (resource, amount) in survey.resources {
                    period.resources.entry(resource).or_default().insert(id, amount);
                }
            }
        }
        self.trace.remarks.symptoms.idle.periods.push(period);
    }

    /// Completes the warnings at the end of the run. A run for a report also notes where threads wait.
    pub(super) fn finish_warnings(&mut self) {
        let remarks = &mut self.trace.remarks;
        compare_idle_periods(remarks);
        let scope = match &self.end {
            None | Some(End::Unreliable { .. } | End::Panicked(_)) => return,
            // The programs of a target file get the same request in each run, so that a recorded one can reuse their results.
            Some(_) if !self.trace.recording.events && self.environment.operator.is_none() => {
                SurveyScope::Warnings
            }
            Some(End::Open | End::LimitReached { .. }) if remarks.ending.missed_claim.is_none() => {
                SurveyScope::Locks
            }
            Some(end) if has_recovered(end, remarks) => SurveyScope::Locks,
            Some(_) => SurveyScope::Threads,
        };
        let nodes = (0..self.processes.len()).map(NodeId::from_index);
        let surveys: BTreeMap<NodeId, Survey> =
            nodes.filter_map(|id| Some((id, self.survey_threads(id, scope)?))).collect();
        self.find_half_open_connections(&surveys);
        if surveys.values().any(|it| it.busy_for.is_some()) {
            // The run has ended too early to tell.
            self.trace.remarks.symptoms.checked_warnings.remove(&WarningKind::BusyLoop);
        }
        let mut actions = self.schedule.steps.iter().map(|step| &step.action);
        let remarks = &mut self.trace.remarks;
        if !surveys.is_empty()
            && self.end.as_ref().is_some_and(|end| has_recovered(end, remarks))
            && !actions.any(|it| matches!(it, Action::Fault(fault) if changes_programs(fault)))
        {
            remarks.symptoms.workers.extend(surveys.iter().map(|(id, it)| (*id, it.workers)));
        }
    }
}
