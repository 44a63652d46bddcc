//! Presents a [`Cursor`] to `gdbstub`, which speaks gdb's remote protocol.

use super::core_file;
use super::cursor::{Cursor, Halt, UserTraps};
use super::libraries::{self, Library, export};
use super::registers::{Architecture, RegisterFile};
use crate::linux::debug::debug_protocol::{Mapping, Query, ThreadState, Watch};
use gdbstub::common::{Pid, Signal, Tid};
use gdbstub::stub::MultiThreadStopReason as StopReason;
use gdbstub::target::ext::base::reverse_exec::{self, ReplayLogPosition};
use gdbstub::target::ext::base::{BaseOps, multithread};
use gdbstub::target::ext::breakpoints::{self, WatchKind};
use gdbstub::target::ext::host_io::{self, HostIoErrno, HostIoError, HostIoResult};
use gdbstub::target::ext::libraries::{LibrariesSvr4, LibrariesSvr4Ops};
use gdbstub::target::ext::{auxv, exec_file, monitor_cmd, thread_extra_info};
use gdbstub::target::{Target, TargetError, TargetResult};
use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const WATCH_SIZE_MAX: u64 = 1 << 20;
const MONITOR_HELP: &str = "monitor when       prints the time, as reports show it\n\
                            monitor core FILE  writes a core file";

/// The motion that gdb has asked for.
#[derive(Clone, Copy, Default)]
struct Motion {
    is_backward: bool,
    stepping: Option<i32>,
}

pub(super) struct Stub<'a> {
    /// Some methods of `gdbstub` get only a shared reference.
    pub cursor: RefCell<Cursor<'a>>,
    /// The directory for [`export`].
    copies: &'a Path,
    program: PathBuf,
    traps: UserTraps,
    motion: Motion,
    /// The last thread whose registers gdb has written since the last motion, as it was before.
    overwritten: Option<ThreadState>,
    /// The content of the files in `/proc` that gdb has opened, by their descriptors.
    files: Vec<String>,
}

fn to_tid(thread: i32) -> Tid {
    Tid::new(thread as usize).unwrap_or(Tid::MIN)
}

/// gdb has its own numbers for some signals.
const fn to_signal(signal: i32) -> Signal {
    match signal {
        libc::SIGBUS => Signal::SIGBUS,
        libc::SIGUSR1 => Signal::SIGUSR1,
        libc::SIGUSR2 => Signal::SIGUSR2,
        libc::SIGSYS => Signal::SIGSYS,
        ..=libc::SIGTERM | libc::SIGXCPU..=libc::SIGPROF => Signal(signal as u8),
        _ => Signal::UNKNOWN,
    }
}

fn to_watch(address: u64, length: u64, kind: WatchKind) -> Watch {
    Watch { address, length, on_read: kind != WatchKind::Write, on_write: kind != WatchKind::Read }
}

fn to_reason(halt: Halt, tid: Tid) -> StopReason<u64> {
    match halt {
        Halt::Step => StopReason::SignalWithThread { tid, signal: Signal::SIGTRAP },
        Halt::Signal(signal) => StopReason::SignalWithThread { tid, signal: to_signal(signal) },
        Halt::Breakpoint => StopReason::SwBreak(tid),
        Halt::Watch(watch) => {
            let kind = match (watch.on_read, watch.on_write) {
                (true, true) => WatchKind::ReadWrite,
                (true, false) => WatchKind::Read,
                (false, _) => WatchKind::Write,
            };
            StopReason::Watch { tid, kind, addr: watch.address }
        }
        Halt::Start => StopReason::ReplayLog { tid: Some(tid), pos: ReplayLogPosition::Begin },
        Halt::End => StopReason::ReplayLog { tid: Some(tid), pos: ReplayLogPosition::End },
    }
}

/// Copies as much from an offset on as is wanted and fits, and returns the number of bytes.
fn copy_part(bytes: &[u8], offset: u64, length: usize, buffer: &mut [u8]) -> usize {
    let rest = bytes.get(offset as usize..).unwrap_or_default();
    let count = rest.len().min(length).min(buffer.len());
    buffer[..count].copy_from_slice(&rest[..count]);
    count
}

/// A line of proc_pid_maps(5).
fn maps_line(mapping: &Mapping) -> String {
    let Mapping { addresses, protection, offset, file, .. } = mapping;
    let rights = [(libc::PROT_READ, 'r'), (libc::PROT_WRITE, 'w'), (libc::PROT_EXEC, 'x')];
    let rights = rights.map(|(bit, letter)| if protection & bit == 0 { '-' } else { letter });
    let (rights, sharing) = (String::from_iter(rights), if mapping.is_shared { 's' } else { 'p' });
    let path = file.as_ref().map(|it| if it.is_private { &it.path } else { &it.real_path });
    let file = path.map_or_else(|| "0".to_owned(), |path| format!("1 {}", path.display()));
    format!(
        "{:x}-{:x} {rights}{sharing} {offset:08x} 00:00 {file}\n",
        addresses.start, addresses.end
    )
}

impl<'a> Stub<'a> {
    pub(super) fn new(mut cursor: Cursor<'a>, copies: &'a Path) -> io::Result<Stub<'a>> {
        Ok(Stub {
            program: export(libraries::executable(&*cursor.state()?)?, copies)?,
            cursor: RefCell::new(cursor),
            copies,
            traps: UserTraps::default(),
            motion: Motion::default(),
            overwritten: None,
            files: Vec::new(),
        })
    }

    fn thread(&self, tid: Tid) -> io::Result<ThreadState> {
        let state = self.cursor.borrow_mut().state()?;
        let thread = state.threads.iter().find(|thread| to_tid(thread.id) == tid);
        thread.cloned().ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// The thread in which gdb has prepared the call of a function, with a new frame and a new instruction pointer.
    fn calling_thread(&self) -> Option<i32> {
        let old = self.overwritten.as_ref()?;
        let new = self.thread(to_tid(old.id)).ok()?;
        (new.sp() < old.sp() && new.pc() != old.pc()).then_some(old.id)
    }

    /// Carries out the motion. If that is interrupted or fails, the process goes back, and `explain` gets the reason.
    pub(super) fn run(&mut self, explain: &mut dyn FnMut(&str)) -> io::Result<StopReason<u64>> {
        let calling = self.calling_thread().filter(|_| !self.motion.is_backward);
        let cursor = self.cursor.get_mut();
        if let Some(thread) = calling {
            let has_returned =
                cursor.modify(&Query::Call(thread, self.traps.breakpoints.clone()))?;
            let halt = if has_returned { Halt::Breakpoint } else { Halt::Signal(libc::SIGABRT) };
            return Ok(to_reason(halt, to_tid(thread)));
        }
        self.overwritten = None;
        let before = cursor.position.clone();
        let mut result = match (self.motion.is_backward, self.motion.stepping) {
            (false, stepping) => cursor.run_forward(&self.traps, stepping),
            (true, Some(thread)) => cursor.step_backward(&self.traps, thread),
            (true, None) => cursor.run_backward(&self.traps),
        };
        if let Err(error) = &result {
            explain(&format!(
                "schism: {error}; returning to the last stop, without your changes\n"
            ));
            loop {
                result = cursor.seek(&before).and(Ok(Halt::Signal(libc::SIGINT)));
                if !result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Interrupted) {
                    break;
                }
            }
        }
        let halt = result?;
        if let (Halt::Watch(_), Some(writer)) = (halt, cursor.other_writer(self.motion.is_backward))
        {
            explain(&format!(
                "schism: another process makes this write; open it with --process {writer}\n"
            ));
        }
        let thread = cursor.state()?.threads.first().map_or(0, |thread| thread.id);
        Ok(to_reason(halt, to_tid(thread)))
    }

    fn modify(&mut self, query: &Query) -> TargetResult<(), Self> {
        if self.cursor.get_mut().modify(query)? { Ok(()) } else { Err(TargetError::NonFatal) }
    }
}

/// Defines the methods by which `gdbstub` learns that the target has these extensions.
macro_rules! supports {
    ($($method:ident: $operations:ty),* $(,)?) => {$(
        fn $method(&mut self) -> Option<$operations> {
            Some(self)
        }
    )*};
}

impl Target for Stub<'_> {
    type Arch = Architecture;
    type Error = io::Error;

    fn base_ops(&mut self) -> BaseOps<'_, Architecture, io::Error> {
        BaseOps::MultiThread(self)
    }

    supports! {
        support_auxv: auxv::AuxvOps<'_, Self>,
        support_breakpoints: breakpoints::BreakpointsOps<'_, Self>,
        support_exec_file: exec_file::ExecFileOps<'_, Self>,
        support_host_io: host_io::HostIoOps<'_, Self>,
        support_libraries_svr4: LibrariesSvr4Ops<'_, Self>,
        support_monitor_cmd: monitor_cmd::MonitorCmdOps<'_, Self>,
    }
}

impl multithread::MultiThreadBase for Stub<'_> {
    fn read_registers(&mut self, registers: &mut RegisterFile, tid: Tid) -> TargetResult<(), Self> {
        *registers = RegisterFile::of(&self.thread(tid)?);
        Ok(())
    }

    fn write_registers(&mut self, registers: &RegisterFile, tid: Tid) -> TargetResult<(), Self> {
        let mut thread = self.thread(tid)?;
        if self.overwritten.as_ref().is_none_or(|old| old.id != thread.id) {
            self.overwritten = Some(thread.clone());
        }
        registers.copy_to(&mut thread);
        self.modify(&Query::SetRegisters(Box::new(thread)))
    }

    fn read_addrs(&mut self, start: u64, buffer: &mut [u8], _: Tid) -> TargetResult<usize, Self> {
        let bytes = self.cursor.get_mut().read(start, buffer.len())?;
        if bytes.is_empty() {
            return Err(TargetError::NonFatal);
        }
        Ok(copy_part(&bytes, 0, bytes.len(), buffer))
    }

    fn write_addrs(&mut self, start: u64, bytes: &[u8], _: Tid) -> TargetResult<(), Self> {
        self.modify(&Query::Write(start, bytes.to_vec()))
    }

    fn list_active_threads(&mut self, add: &mut dyn FnMut(Tid)) -> io::Result<()> {
        self.cursor.get_mut().state()?.threads.iter().for_each(|thread| add(to_tid(thread.id)));
        Ok(())
    }

    supports! {
        support_resume: multithread::MultiThreadResumeOps<'_, Self>,
        support_thread_extra_info: thread_extra_info::ThreadExtraInfoOps<'_, Self>,
    }
}

impl thread_extra_info::ThreadExtraInfo for Stub<'_> {
    fn thread_extra_info(&self, tid: Tid, buffer: &mut [u8]) -> io::Result<usize> {
        let name = self.thread(tid).map(|thread| thread.name).unwrap_or_default();
        Ok(copy_part(name.as_bytes(), 0, name.len(), buffer))
    }
}

/// The recording decides which threads run and which signals they get, so gdb's wishes for these are ignored.
impl multithread::MultiThreadResume for Stub<'_> {
    fn resume(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn clear_resume_actions(&mut self) -> io::Result<()> {
        self.motion = Motion::default();
        Ok(())
    }

    fn set_resume_action_continue(&mut self, _: Tid, _: Option<Signal>) -> io::Result<()> {
        Ok(())
    }

    supports! {
        support_single_step: multithread::MultiThreadSingleStepOps<'_, Self>,
        support_scheduler_locking: multithread::MultiThreadSchedulerLockingOps<'_, Self>,
        support_reverse_cont: reverse_exec::ReverseContOps<'_, Tid, Self>,
        support_reverse_step: reverse_exec::ReverseStepOps<'_, Tid, Self>,
    }
}

impl multithread::MultiThreadSchedulerLocking for Stub<'_> {
    /// gdb asks for this to step over a breakpoint. No other thread runs during one instruction anyway.
    fn set_resume_action_scheduler_lock(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl multithread::MultiThreadSingleStep for Stub<'_> {
    fn set_resume_action_step(&mut self, tid: Tid, _: Option<Signal>) -> io::Result<()> {
        self.motion.stepping = Some(tid.get() as i32);
        Ok(())
    }
}

impl reverse_exec::ReverseCont<Tid> for Stub<'_> {
    fn reverse_cont(&mut self) -> io::Result<()> {
        self.motion = Motion { is_backward: true, stepping: None };
        Ok(())
    }
}

impl reverse_exec::ReverseStep<Tid> for Stub<'_> {
    fn reverse_step(&mut self, tid: Tid) -> io::Result<()> {
        self.motion = Motion { is_backward: true, stepping: Some(tid.get() as i32) };
        Ok(())
    }
}

impl breakpoints::Breakpoints for Stub<'_> {
    supports! {
        support_sw_breakpoint: breakpoints::SwBreakpointOps<'_, Self>,
        support_hw_watchpoint: breakpoints::HwWatchpointOps<'_, Self>,
    }
}

impl breakpoints::SwBreakpoint for Stub<'_> {
    fn add_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        self.traps.breakpoints.insert(address);
        Ok(true)
    }

    fn remove_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        self.traps.breakpoints.remove(&address);
        Ok(true)
    }
}

impl breakpoints::HwWatchpoint for Stub<'_> {
    fn add_hw_watchpoint(
        &mut self,
        address: u64,
        length: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        let is_valid = length <= WATCH_SIZE_MAX && address <= u64::MAX / 2;
        self.traps.watches.extend(is_valid.then(|| to_watch(address, length, kind)));
        Ok(is_valid)
    }

    fn remove_hw_watchpoint(
        &mut self,
        address: u64,
        length: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        let watches = &mut self.traps.watches;
        let index = watches.iter().position(|watch| *watch == to_watch(address, length, kind));
        Ok(index.map(|index| watches.remove(index)).is_some())
    }
}

impl auxv::Auxv for Stub<'_> {
    fn get_auxv(&self, offset: u64, length: usize, buffer: &mut [u8]) -> TargetResult<usize, Self> {
        Ok(copy_part(&self.cursor.borrow_mut().state()?.auxiliary_vector, offset, length, buffer))
    }
}

impl exec_file::ExecFile for Stub<'_> {
    fn get_exec_file(
        &self,
        _: Option<Pid>,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        Ok(copy_part(self.program.as_os_str().as_bytes(), offset, length, buffer))
    }
}

impl LibrariesSvr4 for Stub<'_> {
    fn get_libraries_svr4(
        &self,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        let libraries = libraries::list(&mut self.cursor.borrow_mut())?;
        let main = libraries.first().map_or(0, |executable| executable.entry);
        let mut xml = format!(r#"<library-list-svr4 version="1.0" main-lm="{main:#x}">"#);
        for Library { entry, shift, dynamic, file } in libraries.iter().skip(1) {
            let Some(file) = file else { continue };
            let name = export(file, self.copies)?.display().to_string();
            let name = name.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
            xml += &format!(
                r#"<library name="{name}" lm="{entry:#x}" l_addr="{shift:#x}" l_ld="{dynamic:#x}" lmid="0x0"/>"#
            );
        }
        xml += "</library-list-svr4>";
        Ok(copy_part(xml.as_bytes(), offset, length, buffer))
    }
}

impl monitor_cmd::MonitorCmd for Stub<'_> {
    fn handle_monitor_cmd(
        &mut self,
        command: &[u8],
        mut output: monitor_cmd::ConsoleOutput<'_>,
    ) -> io::Result<()> {
        let (command, cursor) = (String::from_utf8_lossy(command), self.cursor.get_mut());
        let text = match command.strip_prefix("core ").map(str::trim) {
            Some(path) => core_file::write(cursor, Path::new(path))
                .map_or_else(|error| error.to_string(), |_| format!("wrote {path}")),
            None if command.trim() == "when" => cursor.timeline.describe(cursor.position.point),
            None => MONITOR_HELP.to_owned(),
        };
        output.write_raw(format!("{text}\n").as_bytes());
        Ok(())
    }
}

/// `gcore` and `info proc` read files in `/proc`. Without this extension, gdb would take those of a real process.
impl host_io::HostIo for Stub<'_> {
    supports! {
        support_open: host_io::HostIoOpenOps<'_, Self>,
        support_pread: host_io::HostIoPreadOps<'_, Self>,
        support_close: host_io::HostIoCloseOps<'_, Self>,
    }
}

impl host_io::HostIoOpen for Stub<'_> {
    fn open(
        &mut self,
        path: &[u8],
        _: host_io::HostIoOpenFlags,
        _: host_io::HostIoOpenMode,
    ) -> HostIoResult<u32, Self> {
        let cursor = self.cursor.get_mut();
        let name = path.strip_prefix(b"/proc/").and_then(|it| it.rsplit(|it| *it == b'/').next());
        self.files.push(match name {
            Some(b"maps") => {
                let state = cursor.state()?;
                state.mappings.iter().filter(|it| it.protection != 0).map(maps_line).collect()
            }
            Some(b"cmdline") => cursor.process.command.clone(),
            _ => return Err(HostIoError::Errno(HostIoErrno::ENOENT)),
        });
        Ok(self.files.len() as u32 - 1)
    }
}

impl host_io::HostIoPread for Stub<'_> {
    fn pread(
        &mut self,
        descriptor: u32,
        length: usize,
        offset: u64,
        buffer: &mut [u8],
    ) -> HostIoResult<usize, Self> {
        let file = self.files.get(descriptor as usize);
        let file = file.ok_or(HostIoError::Errno(HostIoErrno::EBADF))?;
        Ok(copy_part(file.as_bytes(), offset, length, buffer))
    }
}

impl host_io::HostIoClose for Stub<'_> {
    fn close(&mut self, descriptor: u32) -> HostIoResult<(), Self> {
        self.files.get_mut(descriptor as usize).map(std::mem::take);
        Ok(())
    }
}
