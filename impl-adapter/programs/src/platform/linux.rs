//! The calls on Linux. Each function has a counterpart in `unsupported.rs`.

use super::{FileEvent, Limit, Room, Signal};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use rustix::process::{self, Pid, Resource, Rlimit, WaitId, WaitIdOptions, WaitOptions};
use rustix::thread::{self, CapabilitySet, LinkNameSpaceType};
use std::fs::{DirBuilder, File};
use std::io::{Error, ErrorKind, Result};
use std::mem::MaybeUninit;
use std::net::UdpSocket;
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus};
use tokio::net::unix::pipe::Receiver;

pub(crate) fn set_user(command: &mut Command, user: u32, group: u32) {
    command.uid(user).gid(group);
}

pub(crate) fn use_new_process_group(command: &mut Command) {
    command.process_group(0);
}

/// Replaces this process by the command. Returns only if that fails.
pub(crate) fn exec(command: &mut Command) -> Error {
    command.exec()
}

pub(crate) fn send_signal(process: u32, signal: Signal) -> Result<()> {
    let signal = match signal {
        Signal::Stop => process::Signal::STOP,
        Signal::Continue => process::Signal::CONT,
        Signal::Terminate => process::Signal::TERM,
        Signal::Kill => process::Signal::KILL,
    };
    Ok(process::kill_process(pid(process)?, signal)?)
}

/// Whether a child has ended. Its id stays reserved until [`reap`].
pub(crate) fn has_ended(child: u32) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !pid(child).is_ok_and(|child| matches!(process::waitid(WaitId::Pid(child), options), Ok(None)))
}

/// Waits until a child has ended, and frees its id.
pub(crate) fn reap(child: u32) {
    let Ok(child) = pid(child) else { return };
    // Ignore errors: the child is gone already if this process ignores `SIGCHLD`.
    let _ = rustix::io::retry_on_intr(|| process::waitpid(Some(child), WaitOptions::empty()));
}

/// Converts a status of `waitpid`.
pub(crate) fn exit_status(status: i32) -> ExitStatus {
    ExitStatus::from_raw(status)
}

/// The signal that has ended a process.
pub(crate) fn signal_of(status: ExitStatus) -> Option<i32> {
    status.signal()
}

/// Sets the soft and the hard limit. `None` means unlimited.
pub(crate) fn set_limit(
    process: u32,
    limit: Limit,
    soft: Option<u64>,
    hard: Option<u64>,
) -> Result<()> {
    let resource = match limit {
        Limit::Data => Resource::Data,
        Limit::OpenFiles => Resource::Nofile,
        Limit::Processes => Resource::Nproc,
    };
    process::prlimit(Some(pid(process)?), resource, Rlimit { current: soft, maximum: hard })?;
    Ok(())
}

/// Changes the owner of a file. Symbolic links are not followed.
pub(crate) fn set_owner(path: &Path, user: u32, group: u32) -> Result<()> {
    lchown(path, Some(user), Some(group))
}

/// Creates a folder that only its owner can open.
pub(crate) fn create_private_folder(path: &Path) -> Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

pub(crate) fn room(folder: &Path) -> Result<Room> {
    let file_system = statvfs(folder)?;
    Ok(Room {
        total_bytes: file_system.f_blocks.saturating_mul(file_system.f_frsize),
        free_bytes: file_system.f_bavail.saturating_mul(file_system.f_frsize),
        has_free_inodes: file_system.f_files == 0 || file_system.f_ffree > 0,
    })
}

/// Whether the folder exists and is mounted so that code can be written to it and run from it.
pub(crate) fn can_hold_code(folder: &Path) -> bool {
    let forbidding = StatVfsMountFlags::NOEXEC | StatVfsMountFlags::RDONLY;
    statvfs(folder).is_ok_and(|file_system| !file_system.f_flag.intersects(forbidding))
}

pub(crate) fn may_create_networks() -> bool {
    let needed = CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN;
    thread::capabilities(None).is_ok_and(|sets| sets.effective.contains(needed))
}

/// Moves the calling thread into a network namespace, and returns the kernel's id of the thread.
pub(crate) fn enter_network(namespace: &File) -> Result<i32> {
    thread::move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
    Ok(thread::gettid().as_raw_nonzero().get())
}

/// Sends a request to the kernel's interface `sock_diag`, and returns the length of the answer.
pub(crate) fn query_sockets(request: &[u8], answer: &mut [u8]) -> Result<usize> {
    let protocol = Some(netlink::SOCK_DIAG);
    let socket = net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        protocol,
    )?;
    net::send(&socket, request, SendFlags::empty())?;
    Ok(net::recv(&socket, answer, RecvFlags::empty())?.0)
}

/// Opens a socket that receives all IPv4 packets that arrive in the namespace of the calling thread, and one
/// that sends such packets as they are. Neither blocks, and both are used like sockets of UDP.
pub(crate) fn open_packet_sockets() -> Result<[UdpSocket; 2]> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let input =
        net::socket_with(AddressFamily::PACKET, SocketType::DGRAM, flags, Some(net::eth::IP))?;
    net::sockopt::set_socket_recv_buffer_size(&input, 1 << 22)?;
    let output =
        net::socket_with(AddressFamily::INET, SocketType::RAW, flags, Some(net::ipproto::RAW))?;
    Ok([input.into(), output.into()])
}

fn pid(id: u32) -> Result<Pid> {
    Ok(i32::try_from(id).ok().and_then(Pid::from_raw).ok_or(ErrorKind::InvalidInput)?)
}

/// Whether an open file is still the one at a path.
pub(crate) fn is_file_at(file: &File, path: &Path) -> Result<bool> {
    let inode = file.metadata()?.ino();
    Ok(path.metadata().is_ok_and(|other| other.ino() == inode))
}

/// Reports each time that a process opens or closes some files, and that they have changed.
pub(crate) struct FileWatch(Receiver);

impl FileWatch {
    pub(crate) fn new() -> Result<FileWatch> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        // It is no pipe, but tokio only has to say when it is readable.
        Receiver::from_owned_fd_unchecked(events).map(FileWatch)
    }

    /// Watches a file, also under later names, and returns the number of its events.
    pub(crate) fn add(&self, file: &Path) -> Result<i32> {
        let counted = WatchFlags::OPEN | WatchFlags::CLOSE;
        // Linux merges equal events that follow each other. Those of the folder come between them.
        inotify::add_watch(&self.0, file.parent().unwrap_or(file), counted)?;
        Ok(inotify::add_watch(&self.0, file, counted | WatchFlags::MODIFY)?)
    }

    /// Waits until there may be new events.
    pub(crate) async fn wait(&self) -> Result<()> {
        self.0.readable().await?;
        // This error makes the next call wait again.
        let _ = self.0.try_io(|| Err::<(), Error>(ErrorKind::WouldBlock.into()));
        Ok(())
    }

    pub(crate) fn take_events(&self) -> Vec<(i32, FileEvent)> {
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let (mut reader, mut events) = (inotify::Reader::new(&self.0, &mut buffer), Vec::new());
        while let Ok(event) = reader.next() {
            let kind = match event.events() {
                flags if flags.contains(ReadFlags::QUEUE_OVERFLOW) => FileEvent::Missed,
                flags if flags.contains(ReadFlags::OPEN) => FileEvent::Opened,
                flags if flags.intersects(ReadFlags::CLOSE_WRITE | ReadFlags::CLOSE_NOWRITE) => {
                    FileEvent::Closed
                }
                _ => FileEvent::Changed,
            };
            events.push((event.wd(), kind));
        }
        events
    }
}
