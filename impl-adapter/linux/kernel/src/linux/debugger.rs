//! Lets gdb inspect and control a machine, by its remote protocol; see "Remote Protocol" in gdb's manual.
//! gdb sees the threads of one process. No virtual time passes while it looks at them.

use super::processes::Id;
use super::threads::Thread;
use super::{Kernel, instance};
use schism_linux_trap::{PAGE, Pointer, Registers, Trap};

/// The number by which gdb knows `SIGTRAP`.
const TRAP: u8 = 5;

/// The state of gdb, once it is attached.
#[derive(Default)]
pub(super) struct Debugger {
    /// The process that it sees.
    process: Option<Id>,
    /// The thread whose registers it reads.
    thread: Id,
    /// The thread that runs one instruction.
    stepping: Option<Id>,
}

fn encode(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().flat_map(|byte| format!("{byte:02x}").into_bytes()).collect()
}

fn decode(digits: &str) -> Option<Vec<u8>> {
    let byte = |start| u8::from_str_radix(digits.get(start..start + 2)?, 16).ok();
    (0..digits.len()).step_by(2).map(byte).collect()
}

/// Two hexadecimal numbers with a comma between them.
fn parse_range(text: &str) -> Option<(u64, usize)> {
    let (start, length) = text.split_once(',')?;
    Some((u64::from_str_radix(start, 16).ok()?, usize::from_str_radix(length, 16).ok()?))
}

/// The registers in the order of gdb.
const fn in_order(registers: &mut Registers) -> [&mut u64; 18] {
    let Registers {
        rax,
        rbx,
        rcx,
        rdx,
        rsi,
        rdi,
        rbp,
        rsp,
        r8,
        r9,
        r10,
        r11,
        r12,
        r13,
        r14,
        r15,
        rip,
        flags,
    } = registers;
    [rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15, rip, flags]
}

/// The answer to a `qXfer` request for a part of these bytes.
fn transfer(bytes: &[u8], range: &str) -> Option<Vec<u8>> {
    let (start, length) = parse_range(range.rsplit(':').next()?)?;
    let rest = bytes.get(start as usize..)?;
    let mut answer = vec![if rest.len() > length { b'm' } else { b'l' }];
    for byte in rest.iter().take(length) {
        match byte {
            b'#' | b'$' | b'}' | b'*' => answer.extend([b'}', byte ^ 0x20]),
            _ => answer.push(*byte),
        }
    }
    Some(answer)
}

impl Kernel {
    /// Attaches gdb to the first process if its time has come. It gets no event of its own, which could change
    /// the run. But nothing happens between two events.
    pub(super) fn attach_if_due(&mut self) {
        if self.boot.debug_at.is_none_or(|due| due > self.clocks.now) {
            return;
        }
        let first = self.processes.first;
        let thread = self.threads.of(first).next().map(|thread| thread.id);
        if let Some(thread) = thread {
            self.enter(first);
            self.serve_debugger(thread, TRAP);
        }
    }

    /// Shows gdb the running thread at a panic or before a signal ends its process, also before its time has come.
    pub(super) fn show_crash(&mut self, signal: i32) {
        const BUS_ERROR: u8 = 10;
        let Thread { id, process, .. } = *self.threads.current();
        let number = match signal {
            libc::SIGBUS => BUS_ERROR,
            libc::SIGILL | libc::SIGTRAP | libc::SIGABRT | libc::SIGFPE | libc::SIGSEGV => {
                signal as u8
            }
            _ => return,
        };
        if self.boot.debug_at.is_some() || self.debugger.process == Some(process) {
            self.serve_debugger(id, number);
        }
    }

    /// Runs the current thread, but only for one instruction if gdb steps through it.
    pub(super) fn resume_or_step(&mut self, reserved: &[u64]) -> Trap {
        let thread = self.threads.current();
        let is_stepping = self.debugger.stepping == Some(thread.id);
        let is_counting = !is_stepping && thread.pace.is_counting();
        let before = thread.context.registers.rip;
        let trap = self.run_code(is_stepping || is_counting, reserved);
        if is_counting {
            let thread = self.threads.current();
            thread.pace.note_step(thread.context.registers.rip != before);
        }
        trap
    }

    /// Returns whether a trap of the current thread was one of gdb's breakpoints or steps.
    pub(super) fn stops_for_debugger(&mut self, trap: Trap) -> bool {
        let Thread { id, process, .. } = *self.threads.current();
        let stops = match trap {
            Trap::Step => self.debugger.stepping == Some(id),
            Trap::Fault(fault) => {
                fault.signal == libc::SIGTRAP && self.debugger.process == Some(process)
            }
            _ => false,
        };
        if stops {
            self.serve_debugger(id, TRAP);
        }
        stops
    }

    /// Answers gdb until it lets the running process go on.
    fn serve_debugger(&mut self, thread: Id, signal: u8) {
        let stop = format!("T{signal:02x}thread:{thread:x};").into_bytes();
        let mut answer = self.debugger.process.is_some().then(|| stop.clone());
        self.boot.debug_at = None;
        self.debugger =
            Debugger { process: Some(self.processes.current().id), thread, stepping: None };
        while let Some(request) = instance::ask_debugger(self.runner, answer) {
            answer = Some(match request.as_bytes() {
                [b'?'] => stop.clone(),
                [b'c' | b'C', ..] => return,
                [b's' | b'S', ..] => return self.debugger.stepping = Some(thread),
                [b'k'] => break,
                _ => self.answer_debugger(&request).unwrap_or_else(|| b"E01".into()),
            });
        }
        self.debugger = Debugger::default();
    }

    /// Returns `None` for an error, and no bytes for a request that is not supported.
    fn answer_debugger(&mut self, request: &str) -> Option<Vec<u8>> {
        let process = self.processes.current();
        let (kind, rest) = request.split_at_checked(1)?;
        let done = Some(b"OK".to_vec());
        match kind {
            "q" if rest.starts_with("Supported") => Some(
                b"PacketSize=4000;qXfer:auxv:read+;qXfer:exec-file:read+;qXfer:threads:read+"
                    .into(),
            ),
            "q" if rest.starts_with("Xfer:auxv:") => transfer(&process.auxiliary_vector, rest),
            "q" if rest.starts_with("Xfer:exec-file:") => {
                let mut path = process.executable.as_ref()?.path.to_string_lossy().into_owned();
                crate::Alias::resolve_in(&self.boot.aliases, &mut path);
                if process.container.is_some() {
                    path = self.real_path_of(path.as_ref())?.display().to_string();
                }
                transfer(path.as_bytes(), rest)
            }
            "q" if rest.starts_with("Xfer:threads:") => {
                let describe = |thread: &mut Thread| {
                    let name = thread.name.iter().take_while(|byte| **byte != 0);
                    let name =
                        name.filter(|byte| byte.is_ascii_alphanumeric() || b"-_ ".contains(byte));
                    let name: String = name.map(|byte| char::from(*byte)).collect();
                    format!("<thread id=\"{:x}\" name=\"{name}\"/>", thread.id)
                };
                let threads: String = self.threads.of(process.id).map(describe).collect();
                transfer(format!("<threads>{threads}</threads>").as_bytes(), rest)
            }
            "q" if rest.starts_with("Attached") => Some(b"1".into()),
            "H" => {
                let wanted = rest.strip_prefix('g').and_then(|id| Id::from_str_radix(id, 16).ok());
                self.debugger.thread = wanted.filter(|id| *id > 0).unwrap_or(self.debugger.thread);
                done
            }
            "T" => self.threads.find(Id::from_str_radix(rest, 16).ok()?).and(done),
            "D" => done,
            "g" => {
                let registers =
                    in_order(&mut self.threads.find(self.debugger.thread)?.context.registers);
                let bytes: Vec<u8> =
                    registers.iter().flat_map(|value| value.to_le_bytes()).collect();
                // The flags have 4 bytes.
                Some(encode(&bytes[..bytes.len() - 4]))
            }
            "P" => {
                let (number, value) = rest.split_once('=')?;
                let value =
                    decode(value)?.iter().rfold(0, |value, byte| value << 8 | u64::from(*byte));
                let registers =
                    in_order(&mut self.threads.find(self.debugger.thread)?.context.registers);
                let register = registers.into_iter().nth(usize::from_str_radix(number, 16).ok()?);
                register.into_iter().for_each(|register| *register = value);
                done
            }
            "m" => {
                let (start, length) = parse_range(rest)?;
                let length = length.min((PAGE - start % PAGE) as usize);
                Some(encode(&self.memory.read_bytes(Pointer::new(start), length).ok()?))
            }
            "M" => {
                let (range, digits) = rest.split_once(':')?;
                self.write_code(Pointer::new(parse_range(range)?.0), &decode(digits)?)
                    .ok()
                    .and(done)
            }
            _ => Some(Vec::new()),
        }
    }
}
