//! The interface of `linux.rs` on other systems, where no folder can be traced.
#![allow(missing_docs, reason = "no value of these types exists")]

use crate::{CallFault, Damage, FileFilter, PowerLoss};
use std::convert::Infallible;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};

pub(crate) fn can_hold_programs(_: &std::fs::File, _: u128) -> bool {
    false
}

pub(crate) fn try_lock(_: &std::fs::File) -> bool {
    false
}

#[derive(Clone)]
pub struct TracedFolder(Infallible);

impl TracedFolder {
    pub fn new(_: PathBuf, _: bool) -> Result<TracedFolder> {
        Err(Error::new(ErrorKind::Unsupported, "it needs Linux on x86-64 or AArch64"))
    }
    pub fn spawn(
        &self,
        _: Command,
        _: &dyn Fn(&mut Command) -> Result<Child>,
    ) -> Result<TracedProgram> {
        match self.0 {}
    }
    pub fn begin_fault(&self, _: usize, _: CallFault) {}
    pub fn begin_fault_in(&self, _: usize, _: CallFault, _: FileFilter) {}
    pub fn end_fault(&self, _: usize) {}
    pub fn was_met(&self, _: usize) -> bool {
        match self.0 {}
    }
    pub fn has_error(&self) -> bool {
        match self.0 {}
    }
    pub fn used_bytes(&self) -> u64 {
        match self.0 {}
    }
    pub fn end_set_up(&self) {}
    pub fn has_changes(&self) -> bool {
        match self.0 {}
    }
    pub fn sync(&self) -> Result<()> {
        match self.0 {}
    }
    pub fn damage(&self, _: Damage) -> Result<bool> {
        match self.0 {}
    }
    pub fn damage_in(&self, _: Damage, _: &dyn Fn(&Path) -> bool) -> Result<bool> {
        match self.0 {}
    }
    pub fn take_rules(&self) -> Vec<String> {
        match self.0 {}
    }
    pub fn has_lost_set_up(&self) -> bool {
        match self.0 {}
    }
    pub fn take_damages(&self) -> Vec<String> {
        match self.0 {}
    }
    pub fn lose_power_keeping_pages(
        &self,
        _: &dyn Fn(usize) -> bool,
        _: bool,
    ) -> Result<PowerLoss> {
        match self.0 {}
    }
    pub fn lose_power_tearing_truncations(&self, _: bool) -> Result<PowerLoss> {
        match self.0 {}
    }
    pub fn lose_power(&self, _: u8) -> Result<PowerLoss> {
        match self.0 {}
    }
}

pub struct TracedProgram(Infallible);

impl TracedProgram {
    pub fn id(&self) -> u32 {
        match self.0 {}
    }
    pub fn exit_status(&self) -> Option<ExitStatus> {
        match self.0 {}
    }
    pub fn kill(&self) {}
}
