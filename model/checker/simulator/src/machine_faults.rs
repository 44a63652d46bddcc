//! Faults on a single machine: slowness, disk faults and clock faults, and how they end.
//!
//! A new fault replaces an older one of the same kind. Each fault keeps the step that injected it,
//! so the scheduled end of a replaced fault has no effect.

use super::ClaimGuard;
use super::process::DownCause;
use super::run_step::{FaultStart, NoEffectReason};
use super::{DeferredAction, Simulator};
use schism_base::disk_call::AimedFault;
use schism_base::invariant;
use schism_base::kernel_version::KernelBehaviour;
use schism_core::disk::{PendingDiskFaults, SilentCorruption};
use schism_core::fault::{ClockFault, DiskCall, DiskFault, Fault, FilePattern, Target};
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_history::time::{Time, micros};
use schism_reference::fact::Fact;
use std::time::Duration;

impl<N: Node> Simulator<'_, N> {
    pub(crate) fn slow_down(
        &mut self,
        step: usize,
        node: &Target,
        delay: Duration,
        lasts: Duration,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.running(node)?;
        self.slow_node(id).event_delay = Some((micros(delay), step));
        self.schedule_fault_end(id, step, lasts);
        Ok(FaultStart::Later(id))
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn apply_disk_fault(
        &mut self,
        step: usize,
        node: &Target,
        fault: DiskFault,
        files: Option<&FilePattern>,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        if let Some(pattern) = files {
            let stored = &self.process(id).io.stored_files;
            let is_later = matches!(fault, DiskFault::Tears | DiskFault::Misdirects);
            if is_later && stored.records_real_files() {
                return Err(FilePattern::NOTE_IMPOSSIBLE.to_owned());
            }
            if !is_later && !stored.has_match(files) {
                return Err(format!("no file of {id} matches `{pattern}`"));
            }
        }
        match fault {
            DiskFault::Fails { call, kept_percent } => {
                self.fail_call(id, (1, call), (step, kept_percent))?;
            }
            DiskFault::FailsLater { nth, call, kept_percent } => {
                self.fail_call(id, (nth, call), (step, kept_percent))?;
            }
            DiskFault::Short { nth, call } => {
                let fault = AimedFault { call, spared: nth.saturating_sub(1), is_short: true };
                self.aim_at_call(step, id, fault)?;
            }
            DiskFault::Full { lasts, kept_percent } => {
                self.may_go_down(id)?;
                self.disk_faults(id).full = Some((step, kept_percent));
                self.schedule_fault_end(id, step, lasts);
            }
            DiskFault::Slow { by, lasts } => {
                let host = &self.process(id).io.host;
                // A simulated kernel delays only the thread that syncs.
                if host.is_simulated && host.kernel.has(KernelBehaviour::TimedSyncs) {
                    self.disk_faults(id).slow = Some((step, by));
                } else {
                    self.slow_node(id).sync_delay = Some((micros(by), step));
                }
                self.schedule_fault_end(id, step, lasts);
            }
            DiskFault::Lies { lasts } => {
                self.reserve_damage(id)?;
                self.slow_node(id).lying_syncs = Some(step);
                self.schedule_fault_end(id, step, lasts);
            }
            DiskFault::Tears | DiskFault::Misdirects => {
                self.reserve_damage(id)?;
                let torn = fault == DiskFault::Tears;
                let corruption =
                    if torn { SilentCorruption::Torn } else { SilentCorruption::Misdirected };
                let seed = Seed(self.plan.key(step));
                self.disk_faults(id).corruption = Some((step, corruption, seed));
                self.disk_faults(id).corrupted_files = files.cloned();
            }
            DiskFault::Flips { .. }
            | DiskFault::Loses { .. }
            | DiskFault::Wiped
            | DiskFault::Reverted => {
                let start = self.damage_disk(id, fault, files);
                self.record_damages(id);
                return start;
            }
            _ => unreachable!(),
        }
        Ok(FaultStart::Later(id))
    }

    /// Lets the call with this number fail. `fault` holds the step, and the percentage of data that is kept.
    fn fail_call(
        &mut self,
        id: NodeId,
        (nth, call): (u32, DiskCall),
        fault: (usize, u8),
    ) -> Result<(), NoEffectReason> {
        let spared = nth.saturating_sub(1);
        if !call.stores_data() {
            return self.aim_at_call(fault.0, id, AimedFault { call, spared, is_short: false });
        }
        self.may_go_down(id)?;
        let faults = self.disk_faults(id);
        match call {
            DiskCall::Write => (faults.next_write, faults.spared_writes) = (Some(fault), spared),
            _ => (faults.next_sync, faults.spared_syncs) = (Some(fault), spared),
        }
        Ok(())
    }

    /// A node that is down meets the fault when it recovers.
    fn aim_at_call(
        &mut self,
        step: usize,
        id: NodeId,
        fault: AimedFault,
    ) -> Result<(), NoEffectReason> {
        if !self.process(id).is_down() {
            self.may_go_down(id)?;
        }
        self.disk_faults(id).aimed = Some((step, fault));
        Ok(())
    }

    /// Begins the disturbance with this index in [`PendingDiskFaults::LIMITS`].
    pub(crate) fn limit_disk(
        &mut self,
        step: usize,
        id: NodeId,
        (index, percent): (usize, u64),
        lasts: Option<Duration>,
    ) -> Result<FaultStart, NoEffectReason> {
        if !(1..=100).contains(&percent) {
            let name = PendingDiskFaults::LIMITS[index];
            return Err(format!("`{name}` needs a number from 1 to 100"));
        }
        self.may_go_down(id)?;
        self.disk_faults(id).limits[index] = Some((step, percent as u8));
        if let Some(lasts) = lasts {
            self.schedule_fault_end(id, step, lasts);
        }
        Ok(FaultStart::Later(id))
    }

    pub(crate) fn write_back(&mut self, node: &Target) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        self.recorders.unsynced.retain(|(owner, ..), _| *owner != id);
        if !self.process(id).io.stored_files.mark_all_synced() {
            return Err(format!("{id} has no unsynced data"));
        }
        Ok(FaultStart::Now(Some(id)))
    }

    /// Lets the report name the files and offsets of a node's latest damage.
    pub(crate) fn record_damages(&mut self, id: NodeId) {
        let stored = &mut self.processes[id.index()].io.stored_files;
        let damages = std::mem::take(&mut stored.damages);
        let failed_calls = std::mem::take(&mut stored.failed_calls);
        if self.trace.recording.events {
            for note in failed_calls.iter().map(|call| ("file call", format!("{id} {call}"))) {
                if !self.trace.remarks.notes.contains(&note) {
                    self.trace.remarks.notes.push(note);
                }
            }
            let notes = damages.iter().map(|damage| ("damaged", format!("{id} {damage}")));
            self.trace.remarks.notes.extend(notes);
        }
    }

    /// Damages the disk at once. The node is taken down first, unless only a bit is flipped.
    fn damage_disk(
        &mut self,
        id: NodeId,
        fault: DiskFault,
        selected: Option<&FilePattern>,
    ) -> Result<FaultStart, NoEffectReason> {
        if let DiskFault::Flips { bit } = fault {
            self.reserve_damage(id)?;
            if !self.process(id).io.stored_files.flip_bit(bit, selected) {
                return Err(format!("{id} has nothing durable"));
            }
            return Ok(FaultStart::Now(Some(id)));
        }
        if !self.process(id).is_down() {
            self.may_go_down(id)?;
        }
        self.reserve_damage(id)?;
        if !self.process(id).is_down() {
            self.go_down(id, DownCause::Crash);
        }
        if fault == DiskFault::Wiped {
            self.process(id).io.host.reboots += 1;
            self.replace_node(id);
        }
        invariant!(self.process(id).is_down(), "a node loses its files while it runs");
        invariant!(self.process(id).damaged, "a node loses its files without counting as damaged");
        let files = &mut self.process(id).io.stored_files;
        match fault {
            DiskFault::Wiped => files.wipe(),
            DiskFault::Reverted => files.restore_snapshot(),
            DiskFault::Loses { file } => files.empty_file(file, selected),
            _ => return Err("this version does not support this fault".to_owned()),
        }
        Ok(FaultStart::Now(Some(id)))
    }

    /// Checks that the claim allows durable data of this node to be damaged, and counts the node
    /// against the limit.
    fn reserve_damage(&mut self, id: NodeId) -> Result<(), NoEffectReason> {
        self.processes.may_be_damaged(&self.schedule.claim, id)?;
        let is_damaged =
            |node: NodeId| self.processes.get(node.index()).is_some_and(|it| it.damaged);
        self.trace.remarks.groups.may_be_damaged(&self.schedule.claim, id, is_damaged)?;
        self.process(id).damaged = true;
        let record = self.push_fact(id, Fact::Damaged);
        let groups = self.trace.remarks.groups.all.iter_mut();
        let own = groups.filter(|group| group.facts.iter().any(|it| it.node == id));
        own.for_each(|group| group.facts.push(record));
        Ok(())
    }

    pub(crate) fn apply_clock_fault(
        &mut self,
        step: usize,
        node: &Target,
        fault: ClockFault,
    ) -> Result<FaultStart, NoEffectReason> {
        let id = self.resolve(node)?;
        self.process(id).clock.step = Some(step);
        self.change_clock_speed(id, step, 0, fault);
        Ok(FaultStart::Now(Some(id)))
    }

    /// Sets the speed that a clock fault prescribes after `nth` changes, and schedules the next
    /// change.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn change_clock_speed(&mut self, id: NodeId, step: usize, nth: u64, fault: ClockFault) {
        invariant!(
            self.process(id).clock.step == Some(step),
            "a clock fault goes on after it has ended"
        );
        let swing = |percent: u8| u64::from(percent.min(ClockFault::SWING_MAX));
        let (percent, lasts) = match fault {
            ClockFault::Drifts { percent } => {
                let percent = percent.clamp(ClockFault::SLOWEST, ClockFault::FASTEST);
                (100_u64.saturating_add_signed(percent.into()), None)
            }
            ClockFault::Wobbles { percent, every } => {
                let ahead = nth.is_multiple_of(2);
                let swing = swing(percent);
                let every = every.max(Duration::from_millis(1));
                (if ahead { 100 + swing } else { 100 - swing }, Some(every))
            }
            ClockFault::Jitters { percent } => {
                let swing = swing(percent);
                let mut draws = Seed(self.plan.key(step)).fork(nth).draws();
                (draws.between(100 - swing, 100 + swing), Some(ClockFault::SLICE))
            }
            ClockFault::Freezes { lasts } if nth == 0 => (0, Some(lasts)),
            ClockFault::Freezes { .. } => (100, None),
            _ => unreachable!(),
        };
        let now = self.now;
        self.process(id).clock.run_at(percent, now);
        self.requeue_timers(id);
        if let Some(lasts) = lasts {
            self.defer(lasts, DeferredAction::ChangeClockSpeed { node: id, step, nth: nth + 1 });
        }
    }

    /// Changes the speed of a clock for the nth time, unless its fault has ended.
    pub(crate) fn continue_clock_fault(&mut self, id: NodeId, step: usize, nth: u64) {
        if self.process(id).clock.step == Some(step)
            && let Action::Fault(Fault::Clock { what, .. }) = &self.schedule.steps[step].action
        {
            self.change_clock_speed(id, step, nth, *what);
        }
    }

    fn disk_faults(&mut self, id: NodeId) -> &mut PendingDiskFaults {
        self.slow_node(id);
        self.process(id).io.stored_files.faults.get_or_insert_default()
    }

    fn schedule_fault_end(&mut self, node: NodeId, step: usize, lasts: Duration) {
        self.defer(lasts, DeferredAction::EndMachineFault { node, step });
    }

    pub(crate) fn end_machine_fault(&mut self, id: NodeId, step: usize) {
        let process = self.process(id);
        process.io.host.wake_up.late_wake.take_if(|(began, _)| *began == step);
        if let Some(slow_node) = &mut process.slow_node {
            slow_node.event_delay.take_if(|(_, began)| *began == step);
            slow_node.sync_delay.take_if(|(_, began)| *began == step);
            slow_node.lying_syncs.take_if(|began| *began == step);
        }
        if let Some(faults) = &mut process.io.stored_files.faults {
            faults.full.take_if(|(began, _)| *began == step);
            faults.slow.take_if(|(began, _)| *began == step);
            faults.limits = faults.limits.map(|limit| limit.filter(|(began, _)| *began != step));
            if faults.is_over() {
                process.io.stored_files.faults = None;
            }
        }
        self.end_stall(id, |began| began == step);
        self.end_disturbances(id, |began| began == step);
    }

    /// Ends all faults of a machine. The clock keeps its time and runs at normal speed again, and
    /// delayed effects are carried out at once.
    pub(crate) fn end_all_machine_faults(&mut self, id: NodeId) {
        let now = self.now;
        let process = self.process(id);
        process.io.stored_files.faults = None;
        if let Some(slow_node) = &mut process.slow_node {
            (slow_node.event_delay, slow_node.sync_delay, slow_node.lying_syncs) =
                (None, None, None);
        }
        process.io.host.wake_up.late_wake = None;
        if process.clock.step.take().is_some() {
            process.clock.run_at(100, now);
            self.requeue_timers(id);
        }
        invariant!(
            self.process(id).clock.percent() == 100,
            "a clock has the wrong speed without a fault"
        );
        if self.process(id).blocked_until.is_some_and(|until| until > now) {
            self.block_until(id, Time(now.0));
        }
        self.end_stall(id, |_| true);
        self.end_disturbances(id, |_| true);
    }
}
