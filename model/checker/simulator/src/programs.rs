//! The steps and the records that only programs have: crashes at operations on files, stalls of threads, padded
//! values, test commands, upgrades, and the sightings from which a search learns.

use super::process::{DownCause, PendingCrash};
use super::run_step::{FaultStart, NoEffectReason};
use super::{Run, Simulator};
use schism_base::kernel_version::KernelBehaviour;
use schism_core::fault::{
    ActiveStall, CrashPoint, EffectKind, Fault, FileCall, FileOperation, Seen, without_numbers,
};
use schism_core::fault::{KeptPages, StallPlan, Target, UPGRADES};
use schism_core::node::{Effect, Node};
use schism_core::schedule::Action;
use schism_history::id::NodeId;
use schism_history::seed::Seed;
use schism_recording::sighting::Sighting;
use std::collections::BTreeSet;
use std::ops::Range;

const PAGE_SIZE: u64 = 4_096;
/// The first, second, fourth and eighth cut of a file are told apart.
const CUT_AGE_MAX: u32 = 3;

/// The pages of a file that a program has written since its last sync.
#[derive(Default)]
pub(super) struct UnsyncedPages {
    /// At most one more than a power loss can tell apart.
    pages: BTreeSet<u64>,
    /// The end of the last write.
    end: Option<u64>,
    /// Whether a write has begun elsewhere.
    has_jumped: bool,
    /// Whether the file got a length inside a page.
    has_cut: bool,
    /// The number of earlier syncs of the file that followed a cut and a write.
    earlier_cuts: u32,
}

impl UnsyncedPages {
    fn add(&mut self, bytes: Range<u64>) {
        self.has_jumped |= self.end.replace(bytes.end).is_some_and(|end| end != bytes.start);
        let room = (usize::from(KeptPages::EVERY_MAX) + 1).saturating_sub(self.pages.len());
        self.pages.extend((bytes.start / PAGE_SIZE..bytes.end.div_ceil(PAGE_SIZE)).take(room));
    }

    /// Their number, if they are several and were not written in one piece.
    fn scattered(&self) -> Option<u8> {
        let count = self.pages.len() as u8;
        (self.has_jumped && (2..=KeptPages::EVERY_MAX).contains(&count)).then_some(count)
    }
}

/// Whether an operation is a truncation that a power loss can tear, unless it extends its file.
pub(super) const fn may_be_torn(operation: &FileOperation) -> bool {
    matches!(*operation, FileOperation::SetLength { length, .. } if schism_core::disk::is_inside_page(length))
}

impl<N: Node> Run<'_, '_, N> {
    /// The words that follow `run` in the schedule, each with the index of its step.
    pub fn test_commands(&self) -> impl Iterator<Item = (usize, &str)> {
        self.0.schedule.steps.iter().enumerate().filter_map(|(index, step)| match &step.action {
            Action::Fault(Fault::Run { command, .. }) => Some((index, command.as_str())),
            _ => None,
        })
    }
}

impl<N: Node> Simulator<'_, N> {
    pub(super) fn apply_program_step(
        &mut self,
        step: usize,
        fault: &Fault,
    ) -> Result<FaultStart, NoEffectReason> {
        match *fault {
            Fault::AtFile { ref node, kept, .. } => {
                let id = self.resolve(node)?;
                self.may_go_down(id)?;
                let process = self.process(id);
                if !process.io.stored_files.records_real_files() {
                    return Err(format!("{id} has no real files"));
                }
                let down = kept.map_or(DownCause::Crash, DownCause::PowerLoss);
                let point = CrashPoint::Before(EffectKind::Sync);
                process.pending_crash =
                    Some(PendingCrash { point, down, step, awaits_file: true, matches: 0 });
                Ok(FaultStart::Later(id))
            }
            Fault::Stall { ref node, nth, every, by, lasts } => {
                let plan = StallPlan::Locks { nth, every };
                self.begin_stall(node, ActiveStall { step, plan, by }, lasts)
            }
            Fault::Preempt { ref node, plan, by, lasts, .. } => {
                let plan = StallPlan::Preemption(plan);
                self.begin_stall(node, ActiveStall { step, plan, by }, lasts)
            }
            Fault::Act { ref node, ref name } => self.act(node, name),
            Fault::Undo { ref node, ref name } => self.undo(node, name),
            Fault::Operator(ref what) => {
                let operator =
                    self.environment.operator.ok_or("only a target file has an operator")?;
                let node = fault.targets().first().map(|it| self.resolve(it)).transpose()?;
                operator.take_step(what, node).map(|()| FaultStart::Now(node))
            }
            Fault::PadValues { bytes } => {
                let operator = self
                    .environment
                    .operator
                    .ok_or("only the clients of a target file pad values")?;
                operator.pad_values(bytes).map(|()| FaultStart::Now(None))
            }
            Fault::Run { ref command, seed } => {
                let operator =
                    self.environment.operator.ok_or("only a target file has test commands")?;
                let seed = self.seed_of_test(step, seed);
                if let Err(reason) = operator.run_test(step, command, seed.fork_by_hash(command)) {
                    // The next step must not wait for its end.
                    self.plan.operation_answered(step, false, self.now);
                    return Err(reason);
                }
                Ok(FaultStart::Now(None))
            }
            _ => Err("this version does not support this fault".to_owned()),
        }
    }

    /// The seed of a step `run`. A step that repeats an earlier one gets another, or both would draw the same ids.
    fn seed_of_test(&self, step: usize, written: Option<u64>) -> Seed {
        let (steps, key) = (&self.schedule.steps, self.plan.key(step));
        let Some(seed) = written.map(Seed) else { return self.seed.fork(key) };
        let is_repeated = steps[..step].iter().any(|earlier| earlier.action == steps[step].action);
        if is_repeated { seed.fork(key) } else { seed }
    }

    /// Stops a node, and starts it in its other version. One that is down has that version in its next life.
    pub(super) fn change_version(
        &mut self,
        step: usize,
        node: &Target,
        name: &str,
    ) -> Result<FaultStart, NoEffectReason> {
        let operator = self.environment.operator.ok_or("only a target file has versions")?;
        let id = self.resolve(node)?;
        let declared = self.schedule.claim.disturbances();
        if !declared.is_empty() && declared.iter().all(|own| own.name != name) {
            return Err(format!("the fault model does not name {name}"));
        }
        if self.process(id).is_blocked() {
            return Err(format!("{id} is paused"));
        }
        let is_up = !self.process(id).is_down();
        if is_up {
            self.may_go_down(id)?;
        }
        operator.change_version(id, name == UPGRADES)?;
        if is_up {
            self.stop(id, self.plan.key(step));
            self.start_unless_over(id, step);
        }
        Ok(FaultStart::Now(Some(id)))
    }

    /// The operations on real files that an effect stands for. The effect must not have been carried out.
    pub(super) fn file_operations(&self, id: NodeId, effect: &Effect<N>) -> Vec<FileOperation> {
        let files = &self.processes[id.index()].io.stored_files;
        let Some(decode) = files.operation_decoder else { return Vec::new() };
        match *effect {
            Effect::Write { file, upto } => decode(files.name(file), Some(files.bytes(file, upto))),
            Effect::Sync { is_directory: true, .. } => vec![FileOperation::SyncDirectory],
            Effect::Sync { file, .. } => decode(files.name(file), None),
            _ => Vec::new(),
        }
    }

    /// Whether a crash that waits for an operation on a file belongs before this effect. If it belongs after it, the
    /// crash gets that point. `done` is the number of effects so far.
    pub(super) fn reaches_file_point(
        &mut self,
        id: NodeId,
        crash: PendingCrash,
        done: usize,
        effect: &Effect<N>,
    ) -> bool {
        let Action::Fault(Fault::AtFile { point, .. }) = &self.schedule.steps[crash.step].action
        else {
            return false;
        };
        let kernel = self.schedule.kernel();
        if !self.file_operations(id, effect).iter().any(|it| point.matches(it, kernel)) {
            return false;
        }
        let crash = PendingCrash { matches: crash.matches + 1, ..crash };
        self.process(id).pending_crash = Some(crash);
        let is_reached = crash.matches >= point.nth;
        if is_reached && point.is_after {
            let rest = match effect {
                Effect::Sync { later_effects, .. }
                    if kernel.has(KernelBehaviour::DirectorySyncs) =>
                {
                    *later_effects
                }
                _ => 0,
            };
            let point = CrashPoint::AfterEffect(done as u32 + 1 + rest);
            self.process(id).pending_crash =
                Some(PendingCrash { point, awaits_file: false, ..crash });
        }
        is_reached && !point.is_after
    }

    /// Records what the adapter has seen in an event.
    #[cold]
    pub(super) fn note_program_event(&mut self, id: NodeId) {
        self.record_stalls(id);
        self.trace.remarks.processes.system_calls +=
            std::mem::take(&mut self.process(id).io.host.event.calls);
        let seen = std::mem::take(&mut self.process(id).io.host.event.seen);
        seen.into_iter().for_each(|what| self.note_sighting(id, what));
    }

    /// Records a write to the log with the index `file`, or a sync of it.
    #[cold]
    pub(super) fn note_file_effect(&mut self, id: NodeId, file: usize, effect: &Effect<N>) {
        for operation in self.file_operations(id, effect) {
            let Some((call, name)) = operation.call(self.schedule.kernel()) else { continue };
            self.note_sighting(id, Seen::File(call, without_numbers(name)));
            let key = (id, self.process(id).io.incarnation, file);
            if let FileOperation::Write { bytes, .. } = &operation {
                self.recorders.unsynced.entry(key).or_default().add(bytes.clone());
            } else if may_be_torn(&operation) {
                self.recorders.unsynced.entry(key).or_default().has_cut = true;
            } else if call == FileCall::Syncs {
                let own = self.recorders.unsynced.remove(&key).unwrap_or_default();
                let can_tear = own.has_cut && !own.pages.is_empty();
                let earlier_cuts = own.earlier_cuts + u32::from(can_tear);
                if earlier_cuts > 0 {
                    self.recorders
                        .unsynced
                        .insert(key, UnsyncedPages { earlier_cuts, ..Default::default() });
                }
                if can_tear {
                    // A torn cut harms only what the file held before, so later cuts are places of their own.
                    let age = earlier_cuts.ilog2().min(CUT_AGE_MAX);
                    self.note_aged_sighting(id, Seen::Cut(without_numbers(name)), age);
                }
                // Another file may never be synced. Its pages keep growing in number, so only two are tried.
                let mut files = self.recorders.unsynced.range((id, key.1, 0)..(id, key.1 + 1, 0));
                let other = files.any(|(_, it)| it.scattered().is_some()).then_some(2);
                if let Some(count) = own.scattered().or(other) {
                    self.note_sighting(id, Seen::Pages(count, without_numbers(name)));
                }
            }
        }
    }

    pub(super) fn note_sighting(&mut self, node: NodeId, what: Seen) {
        self.note_aged_sighting(node, what, 0);
    }

    /// Sightings of different ages count as if the cluster were in different states.
    fn note_aged_sighting(&mut self, node: NodeId, what: Seen, age: u32) {
        let process = &self.processes[node.index()];
        let (role, life) = (process.reported.role.name, process.io.incarnation);
        let others = self.processes.iter().filter(|other| other.io.id != node);
        let down = others.clone().filter(|other| other.is_down() || other.paused).count();
        let cut =
            others.filter(|other| self.transport.network.links.is_cut(other.io.id, node)).count();
        let state =
            Seed(0).fork_by_hash((role, life.min(2), down.min(2) as u8, cut.min(2) as u8)).0
                ^ u64::from(age);
        if self.recorders.sighted.insert(Seed(state).fork_by_hash((node, life, &what)).0) {
            let at = (self.phase.quiesce.is_none() && !self.phase.checks_availability)
                .then_some(self.now);
            self.trace.remarks.feedback.sightings.push(Sighting { what, node, at, state });
        }
    }
}
