//! Decides which volumes the containers of a run share.
//!
//! A shared volume is on no node's disk, so faults of disks cannot hit it. A volume that several containers mount
//! therefore starts as a private copy for each. If one container then looks at a path that another one changes, the run
//! is repeated with a shared volume. The choice depends only on the schedule.

use super::{
    AnyOp, End, Message, Progress, Schedule, Server, ServerRun, Simulated, SystemHarness, Trace,
    Transit, execute_with_harness, life, lock,
};
use schism::Seed;
use schism_recording::behaviour::{Account, Topic};
use schism_simulator::BITS_AFTER_SET_UP;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

const REPETITION: &str =
    "its containers turn out to share a volume, and this kind of run cannot be repeated";

impl Simulated {
    /// The sources of the mounts that one container can change and another one has, too.
    fn common_sources(&self) -> impl Iterator<Item = &String> {
        let mounts = self.system.containers().into_iter().flat_map(|it| &it.container.mounts);
        mounts.filter_map(|mount| mount.shared_as.as_ref())
    }

    /// The volumes that earlier runs of this schedule or of its set-up have had to share.
    pub(super) fn known_shared(&self, schedule: &Schedule<AnyOp>) -> BTreeSet<String> {
        let known = lock(&self.shared_volumes);
        if known.is_empty() {
            return BTreeSet::new();
        }
        [set_up_key(schedule), schedule_key(schedule)]
            .iter()
            .filter_map(|key| known.get(key))
            .flatten()
            .cloned()
            .collect()
    }
}

fn set_up_key(schedule: &Schedule<AnyOp>) -> u64 {
    Seed(schedule.seed.0 & !BITS_AFTER_SET_UP)
        .fork_by_hash(format!("{} {:?}", schedule.nodes, schedule.header.settings))
        .0
}

pub(super) fn schedule_key(schedule: &Schedule<AnyOp>) -> u64 {
    Seed(1).fork_by_hash(schedule.to_string()).0
}

impl SystemHarness {
    /// Returns the end of this run, if it must be repeated with further shared volumes.
    pub(super) fn find_missing_volumes(&self, is_at_end: bool) -> Option<End> {
        let journal = &mut *self.observations.volumes.borrow_mut();
        if journal.missing.is_empty() {
            for path in self.observations.shared_folders.borrow_mut().take_conflicts(is_at_end) {
                let around = self
                    .system
                    .common_sources()
                    .filter(|source| Path::new(&path).starts_with(source));
                journal
                    .missing
                    .extend(around.filter(|source| !journal.shared.contains(*source)).cloned());
            }
        }
        (!journal.missing.is_empty()).then(|| End::Unreliable { reason: REPETITION.to_owned() })
    }

    /// See [`Harness::next_attempt`](super::Harness::next_attempt).
    pub(super) fn with_missing_volumes(
        &self,
        schedule: &Schedule<AnyOp>,
        is_whole: bool,
    ) -> Option<SystemHarness> {
        let journal = self.observations.volumes.borrow();
        if journal.missing.is_empty() {
            return None;
        }
        let shared = &journal.shared | &journal.missing;
        if is_whole {
            lock(&self.system.shared_volumes).insert(schedule_key(schedule), shared.clone());
        }
        let next = self.for_repetition(schedule);
        next.observations.volumes.borrow_mut().shared = shared;
        Some(next)
    }

    /// A new harness for the same run.
    pub(super) fn for_repetition(&self, schedule: &Schedule<AnyOp>) -> SystemHarness {
        let mut next = SystemHarness::new(Arc::clone(&self.system), schedule);
        next.options = self.options;
        next.final_tests = self.final_tests.repeated();
        next.serving.clone_from(&self.serving);
        if self.restored.is_some() {
            next.restored.clone_from(&self.restored);
            next.first_stage
                .replace(Some(super::Stage::Steps { tries_digest: false, samples_metrics: false }));
        }
        let shared = self.observations.volumes.borrow().shared.clone();
        next.observations.volumes.borrow_mut().shared = shared;
        next
    }

    /// Runs a schedule that belongs to no search. This becomes the harness of its last attempt.
    pub(super) fn execute(&mut self, schedule: &Schedule<AnyOp>) -> Trace<Server> {
        let serving = self.serving.clone();
        loop {
            let trace = execute_with_harness(schedule, self);
            let Some(next) = self.with_missing_volumes(schedule, false) else { return trace };
            *self = SystemHarness { serving: serving.clone(), ..next };
        }
    }
    /// Wakes the nodes that have not seen the latest changes.
    pub(super) fn announce_volume_changes(&self, run: &mut ServerRun<'_, '_>) {
        if !run.is_over()
            && let Some(end) = self.find_missing_volumes(false)
        {
            if self.state.borrow().progress == Progress::Forming && self.restored.is_none() {
                let missing = self.observations.volumes.borrow().missing.clone();
                lock(&self.system.shared_volumes)
                    .entry(set_up_key(&self.header))
                    .or_default()
                    .extend(missing);
            }
            return run.end(end);
        }
        let journal = &mut *self.observations.volumes.borrow_mut();
        if !journal.is_used() || run.is_over() {
            return;
        } else if let Some(reason) = journal.overflow() {
            return self.give_up(run, &reason);
        }
        for node in journal.take_unnotified().into_iter().filter(|node| *node != self.own_id()) {
            if let Some(life) = life(run.machine(node)) {
                self.state
                    .borrow_mut()
                    .send(run.now(), Transit::To(node, Some(life), Message::VolumeChanged));
            }
        }
    }

    /// Says that faults of disks have spared the shared volumes.
    pub(super) fn describe_shared_volumes(&self, account: &mut Account) {
        let shared = &self.observations.volumes.borrow().shared;
        if !shared.is_empty() {
            let containers = self.system.system.containers();
            let mounts = containers.iter().flat_map(|it| &it.container.mounts);
            let paths: BTreeSet<&str> = mounts
                .filter(|it| {
                    it.shared_as.as_ref().is_some_and(|it| shared.contains(it)) && !it.is_read_only
                })
                .map(|it| &*it.path)
                .collect();
            let paths = Vec::from_iter(paths).join(", ");
            let text = format!(
                "power loss and disk faults in shared volumes, which keep all writes: {paths}"
            );
            account.leave_out(Topic::Role, "volumes", text);
        }
    }
}
