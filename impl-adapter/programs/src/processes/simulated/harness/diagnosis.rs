//! Explains why a run has no verdict, or why its cluster does not form.

use super::{Progress, ServerRun, SystemHarness};
use crate::output::last_error_of;
use crate::printable;
use crate::processes::diagnosis::explain_failed_set_up;
use crate::processes::exit::describe_output;
use crate::processes::operator_protocol::output_mark;
use crate::processes::system::QUIET_WAIT;
use schism::internal::Stopwatch;
use schism::{Node, NodeId};
use schism_core::warning::SurveyScope;
use schism_recording::trace::{End, FailedSetUp};

impl SystemHarness {
    /// Ends the run without a verdict.
    pub(super) fn give_up(&self, run: &mut ServerRun<'_, '_>, reason: &str) {
        run.end(End::Unreliable { reason: self.complete_reason(reason) });
    }

    /// Adds the output of the nodes and advice to the reason why a run has no verdict.
    fn complete_reason(&self, reason: &str) -> String {
        let mut reason = reason.to_owned();
        for node in self.nodes() {
            reason = reason.replace(&output_mark(node), &self.last_output(node));
        }
        let reason = self.with_real_paths(reason);
        let is_forming =
            self.state.borrow().progress == Progress::Forming && self.restored.is_none();
        let kept = is_forming.then(|| self.keep_logs(&reason).ok()).flatten();
        let reason = kept.unwrap_or_else(|| self.system.system.with_advice(reason));
        printable(&reason)
    }

    /// Like [`SystemHarness::give_up`], if the programs are to blame and not the simulation.
    /// See [`FailedSetUp`] for `is_refused`.
    pub(super) fn blame_programs(
        &self,
        run: &mut ServerRun<'_, '_>,
        reason: &str,
        is_refused: bool,
    ) {
        if self.state.borrow().progress >= Progress::Begun || self.restored.is_some() {
            return self.give_up(run, reason);
        }
        let busy = self.nodes().find_map(|node| {
            let survey = run.node_mut(node)?.machine.survey(SurveyScope::Warnings)?;
            crate::slow_trials::describe_busy_node(&self.system.system.name_of(node), &survey)
        });
        let cause = self.complete_reason(&format!("{reason}{}", busy.unwrap_or_default()));
        let failed = FailedSetUp { cause, is_refused };
        run.end(failed.to_end());
        run.extend_trace().0.remarks.failed_set_up.get_or_insert(failed);
    }

    /// Saves the output of a cluster that has not formed, and adds its place to the reason.
    pub(super) fn keep_logs(&self, reason: &str) -> std::io::Result<String> {
        let folder = tempfile::tempdir()?;
        for (node, log) in self.nodes().zip(&self.logs) {
            std::fs::write(folder.path().join(format!("{node}.log")), &*log.borrow())?;
        }
        let error = std::io::Error::other(reason);
        Ok(explain_failed_set_up(&self.system.system, folder.path(), &error).to_string())
    }

    /// The simulated time, and the reason why the setup waits if it does.
    pub(super) fn describe_stage(&self, run: &ServerRun<'_, '_>) -> String {
        let is_forming = self.state.borrow().progress == Progress::Forming;
        let (time, awaited) = (self.uptime(run).as_secs_f64(), self.awaited.borrow());
        let stage = match (is_forming, awaited.is_empty()) {
            (false, _) => "the cluster has formed".to_owned(),
            (true, true) => "the nodes are starting".to_owned(),
            (true, false) => self.with_real_paths(awaited.clone()),
        };
        self.system.system.without_secrets(format!("at {time:.1} s of simulated time, {stage}"))
    }

    /// Names a node that is not ready and has printed an error, if the set-up is slow in both kinds of time.
    pub(super) fn report_slow_set_up(&self, run: &ServerRun<'_, '_>) {
        if self.state.borrow().progress != Progress::Forming
            || self.uptime(run) < QUIET_WAIT
            || self.last_look.borrow().elapsed() < QUIET_WAIT
        {
            return;
        }
        self.last_look.replace(Stopwatch::start());
        let is_stuck = |node: &NodeId| {
            run.node(*node).is_none_or(Node::is_recovering)
                && last_error_of(&self.logs[node.index()].borrow()).is_some()
        };
        if let Some(node) = self.nodes().find(is_stuck) {
            let system = &self.system.system;
            let output = self.with_real_paths(self.last_output(node));
            system
                .report_slow_set_up(|| format!("{} is not ready. {output}", system.name_of(node)));
        } else if !self.awaited.borrow().is_empty() {
            self.system.system.report_slow_set_up(|| self.describe_stage(run));
        }
    }

    pub(super) fn last_output(&self, node: NodeId) -> String {
        describe_output(
            self.system.system.name_of(node),
            &printable(&self.logs[node.index()].borrow()),
        )
    }
}
