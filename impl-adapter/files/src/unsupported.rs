//! Replaces the modules `recorder` and `kernel` on systems for which they do not exist. No recorded
//! folder can be created there.

use crate::{Faults, Operation};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// There is no value of this type.
pub(crate) enum Folder {}

pub(crate) struct State {
    pub(crate) faults: Faults,
}

impl Folder {
    pub(crate) fn register(_: &Path, _: Option<PathBuf>) -> io::Result<Arc<Folder>> {
        Err(crate::folder::unsupported())
    }

    pub(crate) fn unregister(&self) {
        match *self {}
    }

    pub(crate) fn lock(&self) -> Box<State> {
        match *self {}
    }

    pub(crate) fn set_faults(&self, _: Faults) {
        match *self {}
    }

    pub(crate) fn replace_files(&self, _: &[(u64, u64)], _: u64) {
        match *self {}
    }
}

impl State {
    pub(crate) fn take_operations(&mut self) -> Vec<Operation> {
        Vec::new()
    }

    pub(crate) fn has_seen_sync(&self) -> bool {
        false
    }
}

pub(crate) fn unrecorded<T>(act: impl FnOnce() -> T) -> T {
    act()
}

pub(crate) fn try_lock(_: &std::fs::File) -> bool {
    false
}

pub(crate) fn watch_thread() -> bool {
    false
}
