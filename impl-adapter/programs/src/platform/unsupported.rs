//! Stands in for `linux.rs` on other systems. Features that need these calls are refused earlier, by
//! [`require_linux`](super::require_linux).

use super::{FileEvent, Limit, Room, Signal};
use std::fs::File;
use std::io::{Error, ErrorKind, Result};
use std::net::UdpSocket;
use std::path::Path;
use std::process::{Command, ExitStatus};

fn unsupported() -> Error {
    Error::new(ErrorKind::Unsupported, "controlling processes needs Linux")
}

pub(crate) fn set_user(_: &mut Command, _: u32, _: u32) {}

pub(crate) fn use_new_process_group(_: &mut Command) {}

pub(crate) fn exec(_: &mut Command) -> Error {
    unsupported()
}

pub(crate) fn send_signal(_: u32, _: Signal) -> Result<()> {
    Err(unsupported())
}

pub(crate) fn supervise(_: &mut Command) -> Result<File> {
    Err(unsupported())
}

pub(crate) fn has_ended(_: u32) -> bool {
    true
}

pub(crate) fn reap(_: u32) {}

pub(crate) fn exit_status(_: i32) -> ExitStatus {
    ExitStatus::default()
}

pub(crate) fn signal_of(_: ExitStatus) -> Option<i32> {
    None
}

pub(crate) fn set_limit(_: u32, _: Limit, _: Option<u64>, _: Option<u64>) -> Result<()> {
    Err(unsupported())
}

pub(crate) fn set_owner(_: &Path, _: u32, _: u32) -> Result<()> {
    Err(unsupported())
}

pub(crate) fn create_private_folder(_: &Path) -> Result<()> {
    Err(unsupported())
}

pub(crate) fn room(_: &Path) -> Result<Room> {
    Err(unsupported())
}

pub(crate) fn can_hold_code(_: &Path) -> bool {
    false
}

pub(crate) fn may_create_networks() -> bool {
    false
}

pub(crate) fn enter_network(_: &File) -> Result<i32> {
    Err(unsupported())
}

pub(crate) fn open_packet_sockets() -> Result<[UdpSocket; 2]> {
    Err(unsupported())
}

pub(crate) fn query_sockets(_: &[u8], _: &mut [u8]) -> Result<usize> {
    Err(unsupported())
}

pub(crate) fn is_file_at(_: &File, _: &Path) -> Result<bool> {
    Err(unsupported())
}

pub(crate) struct FileWatch;

impl FileWatch {
    pub(crate) fn new() -> Result<FileWatch> {
        Err(unsupported())
    }

    pub(crate) fn add(&self, _: &Path) -> Result<i32> {
        Err(unsupported())
    }

    pub(crate) async fn wait(&self) -> Result<()> {
        Err(unsupported())
    }

    pub(crate) fn take_events(&self) -> Vec<(i32, FileEvent)> {
        Vec::new()
    }
}
