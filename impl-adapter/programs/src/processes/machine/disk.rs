//! The disk of a node, which can fail and lose what was not synced. Translates the faults of a schedule
//! for the tracer of the node's folder, and the tracer's findings for the report.

use schism::NodeId;
use schism_core::fault::{DiskCall, DiskFault, FaultKind, FilePattern, KeptData};
use schism_files_tracer::{CallFault, Damage, PowerLoss, TracedFolder};
use schism_recording::trace::{Remarks, UNSYNCED_LABEL};
use schism_target_file::disturbances::call_error;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};

/// The number of files that a report names for one power loss.
const NAMED_FILES_MAX: usize = 3;

fn is_among(path: &Path, files: Option<&FilePattern>) -> bool {
    files.is_none_or(|files| files.matches(&path.to_string_lossy()))
}

/// Runs in real time differ, so no further run can show that this loss is the cause of a failure.
fn describe_set_up_loss(node: NodeId) -> String {
    format!(
        "{node} lost changes that it had made before the first step and not synced. If that is the \
         cause, the steps pass with `sync-setup = true` in the target file."
    )
}

pub(super) struct NodeDisk {
    node: NodeId,
    path: PathBuf,
    pub folder: TracedFolder,
    /// The steps that have begun faults, which take effect only if a call meets them.
    steps: Vec<(usize, FaultKind)>,
}

impl NodeDisk {
    /// `has_errors` says whether the claim names any of [`ERRORS`].
    pub(super) fn new(node: NodeId, path: PathBuf, has_errors: bool) -> Result<NodeDisk> {
        let folder = TracedFolder::new(path.clone(), has_errors)?;
        Ok(NodeDisk { node, path, folder, steps: Vec::new() })
    }

    /// Begins a fault. The node must be down for those that remove or replace files.
    pub(super) fn begin_fault(
        &mut self,
        step: usize,
        fault: DiskFault,
        files: Option<&FilePattern>,
    ) -> Result<()> {
        let call_fault = match fault {
            DiskFault::Fails { call: DiskCall::Write, kept_percent } => {
                CallFault::FailWrite(kept_percent)
            }
            DiskFault::Fails { call: DiskCall::Sync, kept_percent } => {
                CallFault::FailSync(kept_percent)
            }
            DiskFault::Full { kept_percent, .. } => CallFault::Full(kept_percent),
            DiskFault::Slow { by, .. } => CallFault::Slow(by),
            DiskFault::Lies { .. } => CallFault::Lies,
            DiskFault::Tears => CallFault::Tear,
            DiskFault::Misdirects => CallFault::Misdirect,
            _ => return self.damage(fault, files),
        };
        let files = files.cloned();
        self.folder.begin_fault_in(
            step,
            call_fault,
            Box::new(move |path| is_among(path, files.as_ref())),
        );
        self.steps.push((step, fault.kind()));
        Ok(())
    }

    fn damage(&self, fault: DiskFault, files: Option<&FilePattern>) -> Result<()> {
        let place = files.map(|files| format!(" in `{files}`")).unwrap_or_default();
        let empty = || Error::other(format!("{} has stored nothing{place}", self.node));
        let damage = |damage| self.folder.damage_in(damage, &|path| is_among(path, files));
        match fault {
            _ if !self.path.exists() => Err(empty()),
            DiskFault::Flips { bit } => {
                damage(Damage::FlipBit(bit))?.then_some(()).ok_or_else(empty)
            }
            // These took the node down, which is an effect even if no file changes. But a pattern that matches
            // nothing may be a typo.
            DiskFault::Loses { file } => {
                let is_lost = damage(Damage::EmptyFile(file.saturating_sub(1) as usize))?;
                (is_lost || files.is_none()).then_some(()).ok_or_else(empty)
            }
            DiskFault::Reverted => damage(Damage::Revert).map(drop),
            // Without a folder, the node is prepared like a new one.
            DiskFault::Wiped => std::fs::remove_dir_all(&self.path),
            _ => Err(Error::other("the disk of a process cannot have this fault")),
        }
    }

    /// Begins [`SPACE`] or one of [`ERRORS`], with a percentage from 1 to 100.
    pub(super) fn disturb(&mut self, step: usize, name: &str, percent: u64) {
        let fault = match call_error(name) {
            Some(error) => CallFault::Error(error, percent as u8),
            None => CallFault::Capacity(self.folder.used_bytes().saturating_mul(100) / percent),
        };
        self.folder.begin_fault(step, fault);
        self.steps.push((step, FaultKind::Disturbances));
    }

    /// Ends all faults, and returns those that no call has met.
    pub(super) fn end_all_faults(&mut self) -> Vec<(usize, FaultKind)> {
        self.steps.iter().for_each(|(step, _)| self.folder.end_fault(*step));
        self.steps.drain(..).filter(|(step, _)| !self.folder.was_met(*step)).collect()
    }

    pub(super) fn record_damages(&self, remarks: &mut Remarks) {
        for damage in self.folder.take_damages() {
            remarks.notes.push(("damaged", format!("{} {damage}", self.node)));
        }
    }

    pub(super) fn lose_power(&self, kept: KeptData, remarks: &mut Remarks) -> Result<()> {
        let node = self.node;
        let loss = match kept {
            KeptData::Percent(percent) => self.folder.lose_power(percent),
            KeptData::Pages(pages) if pages.tears_truncations() => {
                self.folder.lose_power_tearing_truncations(pages.leaves_zeros())
            }
            KeptData::Pages(pages) => self
                .folder
                .lose_power_keeping_pages(&|page| pages.keeps(page), pages.leaves_zeros()),
        };
        match loss? {
            PowerLoss::Lost(mut calls) => {
                let is_of_set_up = self.folder.has_lost_set_up();
                if calls.len() > NAMED_FILES_MAX + 1 {
                    let others = calls.split_off(NAMED_FILES_MAX).len();
                    calls.push(format!("lost earlier changes of {others} more files"));
                }
                remarks
                    .notes
                    .extend(calls.iter().map(|call| (UNSYNCED_LABEL, format!("{node} {call}"))));
                let rules = self.folder.take_rules().into_iter();
                remarks.notes.extend(rules.map(|rule| ("disk rule", format!("{node} {rule}"))));
                remarks.notes.extend(is_of_set_up.then(|| ("set-up", describe_set_up_loss(node))));
            }
            // The files stay as after a crash. A power loss can leave them so, so a failure still counts.
            PowerLoss::Inconclusive(reason) => {
                remarks
                    .doubts
                    .push(format!("the effect of a power loss on {node} is unknown: {reason}"));
            }
        }
        Ok(())
    }
}
