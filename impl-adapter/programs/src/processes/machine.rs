//! The machine of a node, as far as it can fail apart from the program: its disk, its speed, its wall clock
//! and its resources. The program runs unchanged, but is traced for faults of its disk, and loads a
//! library for faults of its clock and its name lookups.

use super::process_tree::descendants;
use super::program::{Launcher, Program};
use clock::NodeClock;
use disk::NodeDisk;
pub(super) use library::{unpack_library, verify_program_file};
use lookups::NodeLookups;
use resources::{LoweredLimit, MemoryFaults};
use schism::{Nemesis, NodeId};
use schism_core::fault::{ClockFault, Fault, FaultKind, HostFault, KeptData};
use schism_recording::trace::Remarks;
use schism_target_file::disturbances::{Resource, arguments, call_error, is_disk_disturbance};
use std::ffi::OsString;
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::time::Duration;
use throttle::Throttle;

mod clock;
mod disk;
mod library;
mod lookups;
mod resources;
mod throttle;

/// The faults of one node's machine.
#[derive(Default)]
pub(super) struct Machine {
    /// The library with which the program runs, if the claim needs it.
    library: Option<PathBuf>,
    disk: Option<NodeDisk>,
    clock: Option<NodeClock>,
    /// The faults that last for some time, each with the step that began it.
    lasting: Vec<(usize, LastingFault)>,
    throttle: Option<Throttle>,
    limits: Vec<LoweredLimit>,
    memory: Option<MemoryFaults>,
    lookups: Option<NodeLookups>,
    /// Whether a fault may have made the program end by itself.
    pub may_exit: bool,
    /// Whether the disk has lied about syncs, or was damaged.
    pub is_damaged: bool,
}

/// A fault that ends after some time. A node has at most one of each kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LastingFault {
    Clock,
    /// The processes are frozen again and again.
    Slow,
    Limit(Resource),
    /// A fault of memory, lookups or connections.
    Host(HostFault),
}

/// How long processes run before they are frozen again, if each event takes longer.
const RUN: Duration = Duration::from_millis(5);
/// The time in which processes get their share of the CPU. Control groups use the same.
const CPU_PERIOD: Duration = Duration::from_millis(100);

/// The first fault of a claim for which programs must be traced.
pub(super) fn fault_that_needs_tracer(claim: &Nemesis) -> Option<FaultKind> {
    use FaultKind::{Damage, DiskErrors, DiskLies, Disturbances, PowerLoss, Slowness};
    let disturbs = claim.disturbances().iter().any(|own| is_disk_disturbance(&own.name));
    let kind = claim
        .kinds()
        .find(|kind| matches!(kind, PowerLoss | DiskErrors | DiskLies | Slowness | Damage));
    kind.or(disturbs.then_some(Disturbances))
}

const LOOKUP_FAULTS: [HostFault; 2] = [HostFault::LookupsFail, HostFault::LookupsSlow];

fn disturbs_lookups(claim: &Nemesis) -> bool {
    claim
        .disturbances()
        .iter()
        .any(|own| LOOKUP_FAULTS.iter().any(|fault| fault.name() == own.name))
}

const fn needs_clock(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Hurry | FaultKind::Clocks)
}

/// The first fault of a claim for which programs need the library.
pub(super) fn fault_that_needs_library(claim: &Nemesis) -> Option<FaultKind> {
    let lookups = disturbs_lookups(claim).then_some(FaultKind::Disturbances);
    claim.kinds().find(|kind| needs_clock(*kind)).or(lookups)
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
        if fault_that_needs_tracer(claim).is_some() {
            let has_errors = claim.disturbances().iter().any(|own| call_error(&own.name).is_some());
            machine.disk = Some(NodeDisk::new(node, folder.clone(), has_errors)?);
        }
        if claim.kinds().any(needs_clock) {
            machine.clock = Some(NodeClock::create(folder.with_extension("clock"))?);
        }
        machine.lookups = disturbs_lookups(claim).then(|| NodeLookups::new(folder));
        Ok(machine)
    }

    /// A launcher that starts programs with the disk and the clock of this machine.
    pub(super) fn launcher(&self, base: &Launcher) -> Launcher {
        let mut variables: Vec<(&'static str, OsString)> = Vec::new();
        variables.extend(self.library.iter().map(|library| ("LD_PRELOAD", library.into())));
        variables.extend(self.clock.iter().map(NodeClock::variable));
        variables.extend(self.lookups.iter().map(NodeLookups::variable));
        base.with_variables(variables).on_disk(self.disk.as_ref().map(|disk| disk.folder.clone()))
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
            Fault::Disk { what, .. } | Fault::FileDamage { what, .. } => {
                let files = fault.as_disk_fault().and_then(|(_, files)| files);
                self.disk()?.begin_fault(step, *what, files).map_err(|error| error.to_string())?;
                self.may_exit |= matches!(what.kind(), FaultKind::DiskErrors | FaultKind::Damage);
                self.is_damaged |= matches!(what.kind(), FaultKind::DiskLies | FaultKind::Damage);
                Ok(())
            }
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
                let allowed = arguments(name)?;
                if !allowed.contains(argument) {
                    return Err(format!("`{name}` needs a number from 1 to {}", allowed.end()));
                }
                if let Some(fault) = HostFault::parse(name)
                    && fault != HostFault::OpenFiles
                {
                    let root = program.ok_or("the node is down")?.supervisor();
                    let begun = self.begin_host_fault(step, fault, *argument, root);
                    return begun.map_err(|error| error.to_string());
                }
                if let Some(resource) = Resource::parse(name) {
                    return self.use_up(step, resource, *argument, program);
                }
                self.disk()?.disturb(step, name, *argument);
                self.may_exit = true;
                Ok(())
            }
            _ => Err("processes cannot have this fault".to_owned()),
        }
    }

    fn begin_host_fault(
        &mut self,
        step: usize,
        fault: HostFault,
        argument: u64,
        root: u32,
    ) -> Result<()> {
        let mut lasting = LastingFault::Host(fault);
        if fault == HostFault::Descriptors {
            self.limits.retain(|limit| limit.resource != Resource::OpenFiles);
            self.limits.push(LoweredLimit::with(Resource::OpenFiles, root, |_| Ok(argument))?);
            lasting = LastingFault::Limit(Resource::OpenFiles);
        } else if fault.limits_memory() {
            let memory = self.memory.take().map_or_else(|| MemoryFaults::new(root), Ok)?;
            self.memory.insert(memory).change(fault, argument);
        } else if LOOKUP_FAULTS.contains(&fault) {
            let unclaimed = || Error::other("the fault model names no fault of lookups");
            self.lookups.as_mut().ok_or_else(unclaimed)?.begin(step, fault, argument)?;
        }
        self.may_exit |= fault.may_end_program();
        self.begin_lasting(step, lasting);
        Ok(())
    }

    /// Whether the node is to refuse the connections of other nodes.
    pub(super) fn refuses_connections(&self) -> bool {
        self.lasting
            .iter()
            .any(|(_, fault)| *fault == LastingFault::Host(HostFault::RefuseConnections))
    }

    /// Returns the steps whose faults no lookup has met, each only once.
    pub(super) fn take_unmet_lookup_faults(&mut self) -> Vec<usize> {
        self.lookups.iter_mut().flat_map(NodeLookups::take_unmet_steps).collect()
    }

    /// Makes all files of the node durable.
    pub(super) fn write_back(&mut self) -> std::result::Result<(), String> {
        self.disk()?.folder.sync().map_err(|error| error.to_string())
    }

    fn disk(&mut self) -> std::result::Result<&mut NodeDisk, &'static str> {
        self.disk.as_mut().ok_or("the fault model names no fault of disks")
    }

    fn change_clock(
        &mut self,
        change: impl FnOnce(&mut NodeClock) -> Result<()>,
    ) -> std::result::Result<(), String> {
        let clock = self.clock.as_mut().ok_or("the fault model names no fault of clocks")?;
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
        if resource == Resource::Cpu {
            let freeze = CPU_PERIOD * percent as u32 / 100;
            return self.throttle(step, program, CPU_PERIOD - freeze, freeze);
        }
        let program = program.ok_or("the node is down")?;
        self.limits.retain(|limit| limit.resource != resource);
        let limit = LoweredLimit::new(resource, program.supervisor(), percent);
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
        self.throttle = Some(Throttle::start(program.supervisor(), run, freeze));
        self.begin_lasting(step, LastingFault::Slow);
        Ok(())
    }

    fn begin_lasting(&mut self, step: usize, fault: LastingFault) {
        self.lasting.retain(|(_, other)| *other != fault);
        self.lasting.push((step, fault));
    }

    /// Ends the fault that a step began, unless another one has replaced it.
    pub(super) fn end_fault(&mut self, step: usize) -> Result<()> {
        self.disk.iter().for_each(|disk| disk.folder.end_fault(step));
        let Some(place) = self.lasting.iter().position(|(begun, _)| *begun == step) else {
            return Ok(());
        };
        match self.lasting.remove(place).1 {
            LastingFault::Clock => {
                self.clock.iter_mut().try_for_each(|clock| clock.set_speed(100))?;
            }
            LastingFault::Host(fault) => {
                self.memory.take_if(|memory| !memory.change(fault, 0));
                self.lookups.iter().for_each(|lookups| lookups.end(fault));
            }
            LastingFault::Slow => self.throttle = None,
            LastingFault::Limit(resource) => {
                self.limits.retain(|limit| limit.resource != resource);
            }
        }
        Ok(())
    }

    /// Ends all faults. The clock keeps what it has gained or lost. Returns the steps whose faults never
    /// happened, because no call of the program met them.
    pub(super) fn end_all_faults(&mut self) -> Result<Vec<(usize, FaultKind)>> {
        self.end_process_faults();
        self.lasting.clear();
        self.clock.iter_mut().try_for_each(|clock| clock.set_speed(100))?;
        Ok(self.disk.iter_mut().flat_map(NodeDisk::end_all_faults).collect())
    }

    /// Ends the faults that belong to the running processes. Call this before they end.
    pub(super) fn end_process_faults(&mut self) {
        self.throttle = None;
        self.limits.clear();
        self.memory = None;
        if let Some(lookups) = &self.lookups {
            LOOKUP_FAULTS.into_iter().for_each(|fault| lookups.end(fault));
        }
        self.lasting.retain(|(_, fault)| *fault == LastingFault::Clock);
    }

    /// Whether a fault may soon make the program end by itself.
    pub(super) fn threatens_program(&self) -> bool {
        self.limits_program() || self.disk.as_ref().is_some_and(|disk| disk.folder.has_error())
    }

    /// Whether a fault limits the program's memory or another resource.
    pub(super) fn limits_program(&self) -> bool {
        !self.limits.is_empty() || self.memory.is_some()
    }

    /// Makes all files durable as they are now.
    pub(super) fn sync_disk(&self) -> Result<()> {
        self.disk.iter().try_for_each(|disk| disk.folder.sync())
    }

    /// Notes that the changes of files so far belong to the set-up.
    pub(super) fn end_set_up(&self) {
        self.disk.iter().for_each(|disk| disk.folder.end_set_up());
    }

    /// Adds the damage since the last call to the notes of a run.
    pub(super) fn record_damages(&self, remarks: &mut Remarks) {
        self.disk.iter().for_each(|disk| disk.record_damages(remarks));
    }

    /// Loses the unsynced changes that are not kept. All processes of the node must have ended.
    pub(super) fn lose_power(&self, kept: KeptData, remarks: &mut Remarks) -> Result<()> {
        self.disk.iter().try_for_each(|disk| disk.lose_power(kept, remarks))
    }

    /// Checks that the running program uses the library.
    pub(super) fn verify_program(&self, program: &Program) -> Result<()> {
        let Some(library) = &self.library else { return Ok(()) };
        descendants(program.supervisor())
            .into_iter()
            .try_for_each(|process| library::verify_process(process, library))
    }

    /// Checks that the program, which has served requests and has ended, uses its disk.
    pub(super) fn verify_files(&self) -> Result<()> {
        if self.disk.iter().all(|disk| disk.folder.has_changes()) {
            return Ok(());
        }
        Err(Error::other(
            "the program stores nothing in its folder `{dir}`, so its disk has nothing to lose",
        ))
    }
}
