//! Stops a replayed machine at breakpoints, watchpoints and steps, and lets `replay.rs` read and change one process.
//!
//! Breakpoints and the page protections for watchpoints exist only while the program's own code runs. So the rest of the
//! kernel never sees them, children do not inherit them, and the machine behaves as it did in the recorded run.

use super::debug_protocol::{
    LogEntry, MappedFile, Mapping, Point, PointKind, ProcessState, Query, Stop, StopCause,
    ThreadState, Traps, Watch,
};
use crate::linux::arch::instructions::{INSTRUCTION_SIZE_MAX, faulting_access};
use crate::linux::arch::{BREAKPOINT, BREAKPOINT_OFFSET};
use crate::linux::calls::address_space::Region;
use crate::linux::calls::arguments::Call;
use crate::linux::calls::processes::{Id, Process, Program};
use crate::linux::calls::threads::Thread;
use crate::linux::host::instance::DebugChannel;
use crate::linux::{Kernel, OUTPUTS};
use schism_linux_trap::{Fault, Pages, Pointer, Trap, bytes_of, from_bytes, page_size};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The number of ticks and system calls after which a function call of the debugger is interrupted.
const CALL_TRAPS_MAX: u32 = 500;

#[derive(Default)]
pub(crate) struct Debugger {
    /// Whether this machine is a replay for a debugger.
    pub is_attached: bool,
    pub traps: Traps,
    pub log: Vec<LogEntry>,
    /// The number of points so far.
    points: usize,
    /// The arguments of each logged process that has not ended. `exec` replaces them.
    logged: BTreeMap<Id, Rc<[Vec<u8>]>>,
    /// See [`Stop::steps`].
    steps: u64,
    /// The number of traps since the last point.
    traps_since_point: u64,
    /// The last known content of each watched range.
    contents: Vec<Vec<u8>>,
    /// The bytes that breakpoints have replaced.
    replaced: BTreeMap<u64, u8>,
}

fn name_of(thread: &Thread) -> String {
    String::from_utf8_lossy(thread.name.split(|byte| *byte == 0).next().unwrap_or_default()).into()
}

impl Kernel {
    /// The running thread is about to end its process with this signal.
    pub(crate) fn show_crash(&mut self, signal: i32) {
        self.pass_point(PointKind::Signal(signal as u8));
    }

    /// An instruction of the running thread has caused this signal, and a handler is about to run.
    pub(crate) fn show_fault(&mut self, signal: i32) {
        self.pass_point(PointKind::Fault(signal as u8));
    }

    pub(crate) fn show_panic(&mut self) {
        self.pass_point(PointKind::Panic);
    }

    /// The running thread is about to run its own code.
    pub(crate) fn show_code(&mut self) {
        self.pass_point(PointKind::Code);
    }

    pub(crate) fn show_call(&mut self, call: &Call) {
        self.pass_point(match call.number {
            libc::SYS_exit_group => PointKind::Exit(call.arguments[0] as u8),
            number => PointKind::Call(number as u16),
        });
    }

    pub(crate) fn pass_point(&mut self, kind: PointKind) {
        if !self.code.debugger.is_attached {
            return;
        }
        let running = self.threads.running().filter(|_| kind != PointKind::Idle);
        let (process, thread) = running.map_or((0, 0), |it| (it.process, it.id));
        let address = running.map(|thread| thread.context.registers.pc());
        self.code.debugger.points += 1;
        self.code.debugger.traps_since_point = 0;
        let traps = &self.code.debugger.traps;
        let point = Point { kind, process, thread };
        let Some(debugged) = traps.process else { return self.log_point(point) };
        let address = address.filter(|_| kind == PointKind::Code && process == debugged);
        let is_due = traps.point == Some(self.code.debugger.points - 1)
            || traps.steps.is_some_and(|(stepping, _)| stepping == thread)
            || address.is_some_and(|address| traps.breakpoints.contains(&address));
        if is_due || !traps.watches.is_empty() {
            self.visit(debugged, |kernel| {
                let changed = kernel.update_watched();
                if is_due || changed.is_some() {
                    kernel.stop(Stop { reached: Some(point), address, changed, ..Stop::default() });
                }
            });
        }
    }

    fn log_point(&mut self, point: Point) {
        let is_tool = self.current_tool().is_some();
        let Debugger { log, logged, .. } = &mut self.code.debugger;
        logged.retain(|id, arguments| {
            let is_same =
                |it: &Process| !it.has_ended() && Rc::ptr_eq(&it.program.arguments, arguments);
            let goes_on = self.ending.is_none() && self.processes.all.get(id).is_some_and(is_same);
            if !goes_on {
                log.push(LogEntry::Ended(*id));
            }
            goes_on
        });
        if let Some(Process { id, program: Program { arguments, .. }, .. }) =
            self.processes.all.get(&point.process)
            && logged.insert(*id, Rc::clone(arguments)).is_none()
        {
            let mut command = String::from_utf8_lossy(&arguments.join(&b' ')).into_owned();
            schism_linux_types::Alias::resolve_in(&self.boot.view.aliases, &mut command);
            let name = name_of(self.threads.current());
            log.push(LogEntry::Started { process: *id, name, command, is_tool });
        }
        log.push(LogEntry::Point(point));
    }

    /// Calls `action` in the memory of a process. Unlike [`Kernel::enter`], this leaves no trace in the machine's state.
    fn visit(&mut self, id: Id, action: impl FnOnce(&mut Kernel)) {
        let Some(&Process { host, container, .. }) = self.processes.all.get(&id) else { return };
        let before = (self.runner.host(), self.processes.current, self.files.containers.current);
        let switch = |kernel: &mut Kernel, (next_host, process, container)| {
            kernel.processes.current = process;
            kernel.files.containers.current = container;
            if let Some(space) = kernel.processes.spaces.get_mut(&host) {
                std::mem::swap(space, &mut kernel.space);
                kernel.runner.enter(next_host);
            }
        };
        switch(self, (host, id, container));
        action(self);
        switch(self, before);
    }

    /// Reads the watched ranges again, and returns one that has changed.
    fn update_watched(&mut self) -> Option<Watch> {
        let watches = &self.code.debugger.traps.watches;
        let new = watches.iter().map(|it| self.read_pages(it.address, it.length as usize));
        let new: Vec<Vec<u8>> = new.collect();
        let mut pairs = watches.iter().zip(new.iter().zip(&self.code.debugger.contents));
        let changed = pairs.find(|(watch, (new, old))| watch.on_write && new != old);
        let changed = changed.map(|(watch, _)| *watch);
        self.code.debugger.contents = new;
        changed
    }

    pub(crate) fn is_debugged(&mut self) -> bool {
        self.code.debugger.traps.process == Some(self.threads.current().process)
    }

    /// Resumes or steps the running thread, and stops for the debugger on the way.
    pub(crate) fn run_debugged(&mut self, is_step: bool) -> Trap {
        let trap = loop {
            if let Some(trap) = self.run_to_trap(is_step) {
                break trap;
            }
            // The timer rarely hits a thread that traps all the time, but a spin loop ends only at a tick.
            self.code.debugger.traps_since_point += 1;
            let count = self.code.debugger.traps_since_point;
            if !is_step && count >= 256 && count.is_power_of_two() {
                break Trap::Tick;
            }
        };
        self.remove_breakpoints();
        self.update_watched();
        trap
    }

    /// Returns `None` for a trap that concerns only the debugger.
    fn run_to_trap(&mut self, is_step: bool) -> Option<Trap> {
        let (thread, traps) = (self.threads.current(), &self.code.debugger.traps);
        let steps = traps.steps.filter(|(id, _)| *id == thread.id).map(|(_, count)| count);
        let is_at_breakpoint = traps.breakpoints.contains(&thread.context.registers.pc());
        let is_single = is_step || is_at_breakpoint || steps.is_some();
        if is_single {
            self.remove_breakpoints();
        } else {
            self.insert_breakpoints();
        }
        let mut trap = self.run_watched(is_single)?;
        if self.rewind_breakpoint(trap) {
            trap = Trap::Step;
        }
        if matches!(trap, Trap::Step | Trap::Tick) {
            self.code.debugger.steps += u64::from(steps.is_some());
            let address = self.threads.current().context.registers.pc();
            if steps == Some(self.code.debugger.steps)
                || self.code.debugger.traps.breakpoints.contains(&address)
            {
                let (cause, address) = (StopCause::Instruction, Some(address));
                self.stop(Stop { cause, address, ..Stop::default() });
            }
        }
        (is_step || !matches!(trap, Trap::Step)).then_some(trap)
    }

    fn insert_breakpoints(&mut self) {
        for address in &self.code.debugger.traps.breakpoints {
            let place = Pointer::new(address.wrapping_add(BREAKPOINT_OFFSET));
            // The code may not be loaded yet.
            let is_code = |it: &Region| it.protection & libc::PROT_EXEC != 0;
            if !self.code.debugger.replaced.contains_key(address)
                && self.space.region_at(place).is_some_and(is_code)
                && let Ok(byte) = self.memory.read(place)
                && self.write_code(place, &[BREAKPOINT]).is_ok()
            {
                self.code.debugger.replaced.insert(*address, byte);
            }
        }
    }

    fn remove_breakpoints(&mut self) {
        for (address, byte) in std::mem::take(&mut self.code.debugger.replaced) {
            let place = Pointer::new(address + BREAKPOINT_OFFSET);
            // A compiler at run time may have replaced the code.
            if self.memory.read(place) == Ok(BREAKPOINT) {
                self.write_code(place, &[byte]).expect("it was written before");
            }
        }
    }

    /// Moves the thread back if it has run into a breakpoint of the debugger, and returns whether it has.
    fn rewind_breakpoint(&mut self, trap: Trap) -> bool {
        let address = self.breakpoint_of(trap);
        let own = address.filter(|address| self.code.debugger.replaced.contains_key(address));
        own.inspect(|address| self.threads.current().context.registers.set_pc(*address)).is_some()
    }

    /// The pages of the watched ranges by their addresses, each with its usual protection and with the reduced one.
    fn watched_pages(&self) -> BTreeMap<u64, [i32; 2]> {
        let mut pages = BTreeMap::new();
        for watch in &self.code.debugger.traps.watches {
            let addresses = watch.address / page_size() * page_size()..watch.address + watch.length;
            for page in addresses.step_by(page_size() as usize) {
                if let Some(region) = self.space.region_at(Pointer::new(page)) {
                    let [_, reduced] = pages.entry(page).or_insert([region.protection; 2]);
                    *reduced &= if watch.on_read { libc::PROT_NONE } else { !libc::PROT_WRITE };
                }
            }
        }
        pages
    }

    /// Runs the thread until a trap, or past an access to a watched page. Returns `None` after a stop before an access.
    fn run_watched(&mut self, mut is_single: bool) -> Option<Trap> {
        let (mut pages, memory) = (self.watched_pages(), self.memory);
        let protect = |page: u64, protection: i32| {
            // Ignore errors: the page is mapped, and has had at least these rights.
            let _ = Pages::new(page, page_size()).and_then(|page| memory.protect(page, protection));
        };
        loop {
            pages.iter().for_each(|(page, [_, reduced])| protect(*page, *reduced));
            let context = &mut self.threads.current().context;
            let trap = if is_single { context.step() } else { context.resume() };
            pages.iter().for_each(|(page, [usual, _])| protect(*page, *usual));
            let Trap::Fault(fault @ Fault { signal: libc::SIGSEGV, .. }) = trap else {
                return Some(trap);
            };
            if pages.remove(&(fault.address.address() / page_size() * page_size())).is_none() {
                return Some(trap);
            }
            let accessed = self.accessed_watches(fault);
            if !accessed.is_empty() {
                self.stop(Stop { cause: StopCause::Access(accessed), ..Stop::default() });
                return None;
            }
            is_single = true;
        }
    }

    /// The ranges that the instruction of a page fault may access. For a write, the replay then compares their content.
    fn accessed_watches(&mut self, fault: Fault) -> Vec<Watch> {
        const VECTOR_SIZE_MIN: u64 = 16;
        let next = self.threads.current().context.registers.pc();
        let code = self.read_pages(next, INSTRUCTION_SIZE_MAX);
        let (address, (size, is_write)) = (fault.address.address(), faulting_access(&code, fault));
        let is_accessed = |watch: &Watch| {
            // A store with a mask may report any of its addresses.
            let slack = if size >= VECTOR_SIZE_MIN && !watch.on_read { size } else { 0 };
            (if is_write { watch.on_write } else { watch.on_read })
                && watch.address < address + size
                && address < watch.address + watch.length + slack
        };
        self.code.debugger.traps.watches.iter().copied().filter(is_accessed).collect()
    }

    /// Responds to queries until the replay resumes the machine.
    fn stop(&mut self, stop: Stop) {
        self.remove_breakpoints();
        let steps = std::mem::take(&mut self.code.debugger.steps);
        let stop = Stop { point: self.code.debugger.points - 1, steps, ..stop };
        // After an error, the replay has ended, and this machine is about to be killed.
        self.code.debugger.traps = self.serve_queries(stop).unwrap_or_default();
        self.update_watched();
    }

    fn serve_queries(&mut self, stop: Stop) -> io::Result<Traps> {
        let mut channel = DebugChannel::report(self.runner.pipes(), stop)?;
        loop {
            match channel.receive()? {
                Query::Resume(traps) => return Ok(traps),
                Query::Describe => channel.respond(&self.describe_process()),
                Query::Read(address, length) => {
                    channel.respond(&serde_bytes::ByteBuf::from(self.read_pages(address, length)))
                }
                Query::Write(start, bytes) => {
                    let write = |(at, byte)| self.write_code(Pointer::new(start).at(at), &[byte]);
                    channel.respond(&bytes.into_iter().enumerate().try_for_each(write).is_ok())
                }
                Query::SetRegisters(state) => {
                    channel.respond(&self.set_registers(&state).is_some())
                }
                Query::Call(thread, ends) => channel.respond(&self.call_function(thread, &ends)),
            }?;
        }
    }

    fn read_pages(&self, address: u64, length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let next = Pointer::new(address).at(bytes.len());
            let part =
                (length - bytes.len()).min((page_size() - next.address() % page_size()) as usize);
            if self.memory.append(next, part, &mut bytes).is_err() {
                break;
            }
        }
        bytes
    }

    fn set_registers(&mut self, state: &ThreadState) -> Option<()> {
        let context = &mut self.threads.find(state.id)?.context;
        context.registers = from_bytes(bytes_of(&state.registers))?;
        context.set_vectors(&state.vectors);
        Some(())
    }

    /// gdb lets a function return to an address on the stack, which faults. System calls fail, as they would change the run.
    fn call_function(&mut self, thread: Id, ends: &BTreeSet<u64>) -> bool {
        let Some(Thread { context, .. }) = self.threads.find(thread) else { return false };
        for _ in 0..CALL_TRAPS_MAX {
            match context.resume() {
                Trap::Fault(_) => return ends.contains(&context.registers.pc()),
                Trap::Call { .. } => context.registers.set_result(-libc::ENOSYS as u64),
                _ => {}
            }
        }
        false
    }

    fn describe_process(&mut self) -> ProcessState {
        let process = self.processes.current();
        let auxiliary_vector = process.program.auxiliary_vector.to_vec();
        let threads = self.threads.of(process.id).map(|thread| ThreadState {
            id: thread.id,
            name: name_of(thread),
            registers: from_bytes(bytes_of(&thread.context.registers))
                .expect("the sizes are equal"),
            thread_pointer: thread.context.thread_pointer().address(),
            vectors: thread.context.vectors().to_vec(),
        });
        let threads = threads.collect();
        let regions: Vec<Region> = self.space.regions().cloned().collect();
        let files = self.find_code_files(&regions);
        let mappings = regions.into_iter().map(|region| Mapping {
            addresses: region.pages.start()..region.pages.end(),
            protection: region.protection,
            is_shared: region.is_shared,
            is_anonymous: region.source.is_none(),
            file: region.source.and_then(|source| files.get(&source.path).cloned()),
            offset: region.offset,
        });
        let mappings = mappings.collect();
        ProcessState { host: self.runner.host().id(), auxiliary_vector, threads, mappings }
    }

    /// The executable and the libraries, by the paths that the program sees.
    fn find_code_files(&mut self, regions: &[Region]) -> BTreeMap<PathBuf, MappedFile> {
        // A lookup can have outputs, which the recorded run lacks.
        let (outputs, reported) = (OUTPUTS.take(), self.host.reported.clone());
        let code = regions.iter().filter(|region| region.protection & libc::PROT_EXEC != 0);
        let files = code.filter_map(|region| self.find_mapped_file(&region.source.as_ref()?.path));
        let files = files.map(|file| (file.path.clone(), file)).collect();
        OUTPUTS.set(outputs);
        self.host.reported = reported;
        files
    }

    fn find_mapped_file(&mut self, path: &Path) -> Option<MappedFile> {
        let real_path = self.real_path_of(path).filter(|real| real.is_file())?;
        let is_private = self.files.containers.current.is_some()
            || self.boot.folder.parent().is_some_and(|machines| real_path.starts_with(machines));
        Some(MappedFile { path: path.to_owned(), real_path, is_private })
    }
}
