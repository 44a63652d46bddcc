//! The names and arguments of the disturbances that real processes can have.

use schism_core::fault::HostFault;
use schism_files_core::CallError;
use std::ops::RangeInclusive;

/// The disturbance that fills a disk to a percentage.
pub const DISK_SPACE: &str = "disk-space";
/// The disturbances that make a percentage of calls fail.
pub const DISK_ERRORS: [(&str, CallError); 6] = [
    ("eio", CallError::Io),
    ("eacces", CallError::Denied),
    ("enoent", CallError::Missing),
    ("emfile", CallError::TooManyFiles),
    ("erofs", CallError::ReadOnly),
    ("locks", CallError::Locked),
];
pub fn call_error(disturbance: &str) -> Option<CallError> {
    DISK_ERRORS.iter().find(|(name, _)| *name == disturbance).map(|(_, error)| *error)
}

pub fn is_disk_disturbance(name: &str) -> bool {
    name == DISK_SPACE || call_error(name).is_some()
}

/// A resource that can be used up, named as in `disturb n2 memory 95 for 30s`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource {
    Memory,
    Cpu,
    OpenFiles,
    Processes,
}

impl Resource {
    pub const ALL: [Resource; 4] =
        [Resource::Memory, Resource::Cpu, Resource::OpenFiles, Resource::Processes];

    /// The percentages that can be in use.
    pub const PERCENT: RangeInclusive<u64> = 1..=99;

    pub const fn name(self) -> &'static str {
        match self {
            Resource::Memory => "memory",
            Resource::Cpu => "cpu",
            Resource::OpenFiles => "open-files",
            Resource::Processes => "processes",
        }
    }

    /// The resource that the disturbance with this name uses up.
    pub fn parse(name: &str) -> Option<Resource> {
        match HostFault::parse(name) {
            Some(HostFault::Descriptors) => Some(Resource::OpenFiles),
            Some(fault) if fault.limits_memory() => Some(Resource::Memory),
            _ => Resource::ALL.into_iter().find(|resource| resource.name() == name),
        }
    }
}

/// The arguments that a disturbance takes, or an error that lists all disturbances.
pub fn arguments(name: &str) -> Result<RangeInclusive<u64>, String> {
    let moves = |fault: &HostFault| super::faults::is_of_moves(fault.name());
    match HostFault::parse(name) {
        Some(fault) if moves(&fault) => {
            Err(format!("`{name}` needs the simulator: processes have fixed addresses"))
        }
        Some(fault) => Ok(fault.arguments()),
        None if is_disk_disturbance(name) => Ok(1..=100),
        None if Resource::parse(name).is_some() => Ok(Resource::PERCENT),
        None => {
            let resources = Resource::ALL.map(Resource::name);
            let mut known =
                [&resources[..], &[DISK_SPACE], &DISK_ERRORS.map(|(name, _)| name)].concat();
            let others = HostFault::ALL.iter().copied().filter(|fault| !moves(fault));
            known.extend(others.map(HostFault::name).filter(|name| !resources.contains(name)));
            Err(format!("a process has no disturbance `{name}`, only `{}`", known.join("`, `")))
        }
    }
}
