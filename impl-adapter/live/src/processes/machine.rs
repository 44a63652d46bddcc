//! The machine of a node, as far as it can fail apart from the program: its disk, its speed, its wall clock
//! and its resources. The program runs unchanged, but for some faults with a library that replaces functions
//! of libc.

use super::program::{Program, process_tree};
use clock::NodeClock;
use disk::RecordedDisk;
pub(super) use library::{unpack_library, verify_program_file};
use resources::LoweredLimit;
pub(super) use resources::Resource;
use schism::fault::{ClockFault, DiskCall, DiskFault, Fault, FaultKind};
use schism::{Nemesis, NodeId};
use std::ffi::OsString;
use std::io::Result;
use std::path::{Path, PathBuf};
use std::time::Duration;
use throttle::Throttle;

mod clock;
mod disk;
mod library;
mod resources;
mod throttle;

/// The faults of one node's machine.
#[derive(Default)]
pub(super) struct Machine {
    /// The library with which the program runs, if the claim needs it.
    library: Option<PathBuf>,
    disk: Option<RecordedDisk>,
    clock: Option<NodeClock>,
    /// The faults that last for some time, each with the step that began it.
    lasting: Vec<(usize, LastingFault)>,
    /// The writes and syncs that are to fail, each with the step that said so.
    awaited: Vec<(usize, &'static str)>,
    throttle: Option<Throttle>,
    limits: Vec<LoweredLimit>,
    /// Whether a fault may have made the program end by itself.
    pub may_exit: bool,
    /// Whether the disk has lied about syncs.
    pub is_damaged: bool,
}

/// A fault that ends after some time. A node has at most one of each kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LastingFault {
    /// The fault of the disk with this name.
    Disk(&'static str),
    Clock,
    /// The processes are frozen again and again.
    Slow,
    Limit(Resource),
}

/// How long processes run before they are frozen again, if each event takes longer.
const RUN: Duration = Duration::from_millis(5);
/// The time in which processes get their share of the CPU. Control groups use the same.
const CPU_PERIOD: Duration = Duration::from_millis(100);

const fn needs_disk(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::PowerLoss | FaultKind::DiskErrors | FaultKind::DiskLies | FaultKind::Slowness
    )
}

const fn needs_clock(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Hurry | FaultKind::Clocks)
}

/// The first fault of a claim for which programs need the library.
pub(super) fn fault_that_needs_library(claim: &Nemesis) -> Option<FaultKind> {
    claim.kinds().find(|kind| needs_disk(*kind) || needs_clock(*kind))
}

impl Machine {
    /// The machine of a node whose files are in `folder/n1`. Its own files are beside that.
    pub(super) fn new(
        folder: &Path,
        node: NodeId,
        claim: &Nemesis,
        library: Option<PathBuf>,
    ) -> Result<Machine> {
        let mut machine = Machine { library, ..Machine::default() };
        let folder = folder.join(node.to_string());
        if claim.kinds().any(needs_disk) {
            machine.disk = Some(RecordedDisk::create(folder.clone())?);
        }
        if claim.kinds().any(needs_clock) {
            machine.clock = Some(NodeClock::create(folder.with_extension("clock"))?);
        }
        Ok(machine)
    }

    /// The folder in which the program removes faults that have happened, if it needs one.
    pub(super) fn faults_folder(&self) -> Option<PathBuf> {
        self.disk.as_ref().map(RecordedDisk::faults_folder)
    }

    /// Prepares the start of the program, and returns the environment variables that it needs.
    ///
    /// Everything in the folder counts as durable from now on. A kernel may write it back at any time.
    pub(super) fn prepare_start(&self) -> Result<Vec<(&'static str, OsString)>> {
        let mut variables: Vec<(&'static str, OsString)> = Vec::new();
        variables.extend(self.library.iter().map(|library| ("LD_PRELOAD", library.into())));
        variables.extend(self.clock.iter().map(NodeClock::variable));
        if let Some(disk) = &self.disk {
            disk.forget_journal()?;
            variables.extend(disk.variables());
        }
        Ok(variables)
    }

    /// Begins a fault, which replaces an earlier one of the same kind. Returns the reason if it is
    /// impossible.
    pub(super) fn begin_fault(
        &mut self,
        step: usize,
        fault: &Fault,
        program: Option<&Program>,
    ) -> std::result::Result<(), String> {
        match fault {
            Fault::Slow { by, .. } => self.throttle(step, program, RUN, *by),
            Fault::Disk { what, .. } => self.begin_disk_fault(step, *what),
            Fault::Hurry { by, .. } => self.change_clock(|clock| clock.jump(*by)),
            Fault::Clock { what, .. } => {
                let speed = match *what {
                    ClockFault::Drifts { percent } => 100 + i32::from(percent),
                    ClockFault::Freezes { .. } => 0,
                    _ => return Err("the clock of a process can only drift or stop".to_owned()),
                };
                self.change_clock(|clock| clock.set_speed(speed.max(0) as u32))?;
                self.begin_lasting(step, LastingFault::Clock);
                Ok(())
            }
            Fault::Disturb { name, argument, .. } => {
                self.use_up(step, Resource::parse(name)?, *argument, program)
            }
            _ => Err("processes cannot have this fault".to_owned()),
        }
    }

    fn begin_disk_fault(
        &mut self,
        step: usize,
        fault: DiskFault,
    ) -> std::result::Result<(), String> {
        let (name, value) = match fault {
            DiskFault::Fails { call: DiskCall::Write, kept_percent } => {
                ("fail_write", Some(kept_percent.into()))
            }
            DiskFault::Fails { call: DiskCall::Sync, kept_percent } => {
                ("fail_sync", Some(kept_percent.into()))
            }
            DiskFault::Full { kept_percent: 0, .. } => ("disk_full", None),
            DiskFault::Full { .. } => {
                return Err("a full disk of a process keeps nothing of a write".to_owned());
            }
            DiskFault::Slow { by, .. } => ("sync_delay_ms", Some(by.as_millis() as u64)),
            DiskFault::Lies { .. } => ("lying_syncs", None),
            _ => return Err("the disk of a process cannot have this fault".to_owned()),
        };
        let disk = self.disk.as_ref().ok_or("the claim names no fault of disks")?;
        disk.begin_fault(name, value).map_err(|error| error.to_string())?;
        self.may_exit |= fault.kind() == FaultKind::DiskErrors;
        self.is_damaged |= fault.kind() == FaultKind::DiskLies;
        if matches!(fault, DiskFault::Fails { .. }) {
            self.awaited.retain(|(_, other)| *other != name);
            self.awaited.push((step, name));
        } else {
            self.begin_lasting(step, LastingFault::Disk(name));
        }
        Ok(())
    }

    fn change_clock(
        &mut self,
        change: impl FnOnce(&mut NodeClock) -> Result<()>,
    ) -> std::result::Result<(), String> {
        let clock = self.clock.as_mut().ok_or("the claim names no fault of clocks")?;
        change(clock).map_err(|error| error.to_string())
    }

    /// Lets this percentage of a resource be in use.
    fn use_up(
        &mut self,
        step: usize,
        resource: Resource,
        percent: u64,
        program: Option<&Program>,
    ) -> std::result::Result<(), String> {
        if !Resource::PERCENT.contains(&percent) {
            return Err(format!("`{}` needs a percentage from 1 to 99", resource.name()));
        }
        if resource == Resource::Cpu {
            let freeze = CPU_PERIOD * percent as u32 / 100;
            return self.throttle(step, program, CPU_PERIOD - freeze, freeze);
        }
        let program = program.ok_or("the node is down")?;
        self.limits.retain(|limit| limit.resource != resource);
        let limit = LoweredLimit::new(resource, program.id(), percent);
        self.limits.push(limit.map_err(|error| error.to_string())?);
        self.may_exit = true;
        self.begin_lasting(step, LastingFault::Limit(resource));
        Ok(())
    }

    /// Lets the processes run and stand still for these times, by turns.
    fn throttle(
        &mut self,
        step: usize,
        program: Option<&Program>,
        run: Duration,
        freeze: Duration,
    ) -> std::result::Result<(), String> {
        let program = program.ok_or("the node is down")?;
        // The old one ends first, because its end lets the processes go on.
        self.throttle = None;
        self.throttle = Some(Throttle::start(program.id(), run, freeze));
        self.begin_lasting(step, LastingFault::Slow);
        Ok(())
    }

    fn begin_lasting(&mut self, step: usize, fault: LastingFault) {
        self.lasting.retain(|(_, other)| *other != fault);
        self.lasting.push((step, fault));
    }

    /// Ends the fault that a step began, unless another one has replaced it.
    pub(super) fn end_fault(&mut self, step: usize) -> Result<()> {
        let Some(place) = self.lasting.iter().position(|(begun, _)| *begun == step) else {
            return Ok(());
        };
        match self.lasting.remove(place).1 {
            LastingFault::Disk(name) => {
                self.disk.iter().try_for_each(|disk| disk.end_fault(name))?;
            }
            LastingFault::Clock => {
                self.clock.iter_mut().try_for_each(|clock| clock.set_speed(100))?;
            }
            LastingFault::Slow => self.throttle = None,
            LastingFault::Limit(resource) => {
                self.limits.retain(|limit| limit.resource != resource);
            }
        }
        Ok(())
    }

    /// Ends all faults. The clock keeps what it has gained or lost. Returns the steps whose faults never
    /// happened, because the program wrote or synced nothing after them.
    pub(super) fn end_all_faults(&mut self) -> Result<Vec<usize>> {
        self.end_process_faults();
        self.lasting.clear();
        let awaited = std::mem::take(&mut self.awaited).into_iter();
        let is_active = |name| self.disk.as_ref().is_some_and(|disk| disk.has_fault(name));
        let unmet = awaited.filter(|(_, name)| is_active(name)).map(|(step, _)| step).collect();
        self.disk.iter().try_for_each(RecordedDisk::end_all_faults)?;
        self.clock.iter_mut().try_for_each(|clock| clock.set_speed(100))?;
        Ok(unmet)
    }

    /// Ends the faults that belong to the running processes. Call this before they end.
    pub(super) fn end_process_faults(&mut self) {
        self.throttle = None;
        self.limits.clear();
        let of_process = |fault| matches!(fault, LastingFault::Slow | LastingFault::Limit(_));
        self.lasting.retain(|(_, fault)| !of_process(*fault));
    }

    /// Whether a fault may soon make the program end by itself.
    pub(super) fn threatens_program(&self) -> bool {
        !self.limits.is_empty() || self.disk.as_ref().is_some_and(RecordedDisk::has_error)
    }

    /// Loses the files that were not synced, except this percentage of the changes. All processes of the
    /// node must have ended.
    pub(super) fn lose_power(&self, kept_percent: u8) -> Result<()> {
        self.disk.iter().try_for_each(|disk| disk.lose_power(kept_percent))
    }

    /// Checks that the running program uses the library.
    pub(super) fn verify_program(&self, program: &Program) -> Result<()> {
        let Some(library) = &self.library else { return Ok(()) };
        process_tree(program.id())
            .into_iter()
            .try_for_each(|process| library::verify_process(process, library))
    }

    /// Checks that the program, which has ended by itself, has changed its files only through the
    /// library.
    pub(super) fn verify_files(&self) -> Result<()> {
        self.disk.iter().try_for_each(RecordedDisk::verify)
    }
}
