//! Finds the defects of real processes, which show only in their output and in their exit status.

use super::abnormal_ends::{AbnormalEnd, AbnormalEnds, Disturbance, Situation};
use super::{crash_of_status, read_end};
use schism::{Node, NodeId, Time};
use schism_core::warning::{Warning, WarningKind, Weight};
use schism_linux_kernel::Ending;
use schism_linux_node::{Defect, OutputScanner};
use schism_real_time::runner::state::ClusterState;
use schism_recording::behaviour::Topic;
use schism_recording::trace::{EventKind, Remarks};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Result, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

/// How the processes of a node have responded to a request to stop.
pub(crate) struct Stop {
    pub was_killed: bool,
    /// Those of the main process, and of the processes that have outlived it.
    pub statuses: Vec<ExitStatus>,
}

/// The output of one life of a node.
struct Life {
    log: PathBuf,
    unread: File,
    scanner: OutputScanner,
}

/// The defects and warnings of one cluster. It keeps them apart from the record, which begins anew after the setup.
#[derive(Default)]
pub(crate) struct RealDefects {
    lives: BTreeMap<NodeId, Life>,
    first: Option<(NodeId, Defect)>,
    warnings: Vec<Warning>,
    pub abnormal_ends: AbnormalEnds,
}

impl RealDefects {
    /// Call it before a node starts to append to this log.
    pub(crate) fn begin_life(
        &mut self,
        node: NodeId,
        log: &Path,
        scanner: OutputScanner,
    ) -> Result<()> {
        let mut unread = File::options().read(true).append(true).create(true).open(log)?;
        unread.seek(SeekFrom::End(0))?;
        self.lives.insert(node, Life { log: log.to_owned(), unread, scanner });
        Ok(())
    }

    /// Reads the new output of all nodes, and ends the run at the first defect. No more output follows from a node for
    /// which `has_ended` holds.
    pub(crate) fn scan<N: Node>(
        &mut self,
        state: &mut ClusterState<N>,
        has_ended: impl Fn(NodeId) -> bool,
    ) -> Result<()> {
        let now = if state.has_begun { state.now() } else { Time::ZERO };
        for (node, Life { unread, scanner, .. }) in &mut self.lives {
            let mut bytes = Vec::new();
            unread.read_to_end(&mut bytes)?;
            scanner.read(&bytes);
            let exceptions = scanner.take_warnings(*node);
            if has_ended(*node) {
                // Its end is judged instead of the exception that has caused it.
                scanner.finish();
            } else {
                // Only the simulated kernel sees whether a failed call has raised an exception.
                let limit = if state.has_begun { Weight::NeedsFault } else { Weight::Harmless };
                for exception in exceptions {
                    let weight = exception.weight.min(limit);
                    exception.with_weight(weight).at(now).add_to(&mut self.warnings);
                }
            }
            if let Some(defect) = scanner.take_defect() {
                self.first.get_or_insert((*node, defect));
            }
        }
        if let Some((node, defect)) = self.first.take_if(|_| state.has_begun) {
            let violation = defect.violation(node, now, crate::printable(&defect.describe(node)));
            state.recorder.trace.remarks.violation.get_or_insert(violation);
        }
        Ok(())
    }

    /// Records a kill as a warning, a crash as a failure, and another error as an abnormal end. Neither of the last two
    /// counts if `is_excused` holds for it.
    pub(crate) fn judge_stop<N: Node>(
        &mut self,
        state: &mut ClusterState<N>,
        (node, stop): (NodeId, &Stop),
        is_excused: impl Fn(Option<&Defect>) -> bool,
    ) -> Result<()> {
        if stop.was_killed {
            let text = "did not stop in time, and was killed";
            state.record_event(Some(node), EventKind::Note(text.to_owned()));
            self.warnings
                .push(Warning::new(WarningKind::ForcedStop, node, "", text).at(state.now()));
        }
        // Any exit status is accepted here, so an exception stays a warning even if it has ended the node.
        self.scan(state, |_| false)?;
        // A report says more than the abort after it.
        self.scan(state, |other| other == node)?;
        let log = self.lives.get(&node).map(|life| read_end(&life.log)).unwrap_or_default();
        let crash = stop.statuses.iter().find_map(|it| crash_of_status(*it, &log));
        let is_error = |it: &&ExitStatus| it.code().is_some_and(|it| Ending::Status(it).is_error());
        match (crash, stop.statuses.iter().find(is_error)) {
            (crash, _) if is_excused(crash.as_ref()) => {}
            (Some(crash), _) => _ = self.first.get_or_insert((node, crash.during_stop())),
            (None, Some(status)) => self.abnormal_ends.add(&AbnormalEnd {
                node,
                at: state.now(),
                situation: Some(Situation::Stop),
                disturbance: Disturbance::of(false, &state.recorder.trace.counts.faults),
                status: *status,
                printed: &log,
                crash: None,
            }),
            (None, None) => {}
        }
        self.scan(state, |_| false)
    }

    /// Adds the warnings to the record of a run, a report without a last line, and what the run could not show.
    /// For `names`, see [`AbnormalEnds::record`].
    pub(crate) fn record(
        &mut self,
        names: impl Fn(NodeId) -> [String; 2],
        end: Time,
        remarks: &mut Remarks,
    ) {
        self.abnormal_ends.record(names, remarks);
        remarks.warnings.append(&mut self.warnings);
        for (node, life) in &mut self.lives {
            if let Some(defect) = life.scanner.take_open_report() {
                let text = crate::printable(&defect.describe(*node));
                remarks.violation.get_or_insert(defect.violation(*node, end, text));
            }
        }
        let text = "crashes of child processes, which only virtual time can see";
        remarks.account.leave_out(Topic::Property, "crashes of children", text.to_owned());
        let text = "busy loops, deadlocks, half-open connections and leaks";
        remarks.account.leave_out(Topic::Property, "stuck threads", text.to_owned());
    }
}
