//! The part of the harness that finds out what each backup of a run holds, by starting a new cluster with it.

use super::SystemHarness;
use crate::processes::operator_protocol::{CompleteBackup, Stage};
use crate::processes::simulated::server::Server;
use schism::NodeId;
use schism::history::{Moment, Operation, Outcome};
use schism_recording::behaviour::Topic;
use schism_recording::trace::{BackupRecord, End, Trace};
use schism_search::any_node::{AnyOp, AnyRet, AnySpec};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The backup with which a cluster begins.
#[derive(Clone)]
pub(super) struct Restored {
    pub number: usize,
    pub node: u32,
    pub archive: Arc<[u8]>,
    pub reads: Vec<String>,
}

impl SystemHarness {
    pub(super) fn record_backups(
        &self,
        trace: &mut Trace<Server>,
        backups: Vec<CompleteBackup>,
        moments: &BTreeMap<u64, Moment>,
        archives: &BTreeMap<usize, Arc<[u8]>>,
    ) {
        for backup in backups {
            if backup.reads.is_empty() && self.system.system.groups.len() > 1 {
                let text =
                    "the content of a backup, since each key was also written at another group";
                trace.remarks.account.leave_out(
                    Topic::Property,
                    "backup of a group",
                    text.to_owned(),
                );
            }
            let number = backup.number;
            let archive = Arc::clone(&archives[&number]);
            trace.backups.push(BackupRecord {
                node: NodeId(backup.node),
                began: moments[&backup.began],
                ended: moments[&backup.ended],
                restored: self.read_backup(Restored {
                    number,
                    node: backup.node,
                    archive,
                    reads: backup.reads,
                }),
            });
        }
    }

    /// Starts a new cluster with a backup, and returns what clients read there.
    fn read_backup(&self, restored: Restored) -> Result<Vec<(AnyOp, AnyRet)>, String> {
        let mut header = self.header.clone();
        header.seed = header.seed.fork_by_hash("restored");
        let mut harness = SystemHarness::new(Arc::clone(&self.system), &header);
        harness
            .first_stage
            .replace(Some(Stage::Steps { tries_digest: false, samples_metrics: false }));
        harness.restored = Some(restored);
        let trace = harness.execute(&header);
        match (trace.end, trace.remarks.violation) {
            (_, Some(violation)) => return Err(violation.explanation),
            (End::Unreliable { reason: text } | End::LimitReached { what: text }, _) => {
                return Err(text);
            }
            _ => {}
        }
        let answered = |operation: Operation<AnySpec>| match operation.outcome {
            Outcome::Ok(answer) => Some((operation.op, answer)),
            _ => None,
        };
        Ok(trace.history.operations.into_iter().filter_map(answered).collect())
    }
}
