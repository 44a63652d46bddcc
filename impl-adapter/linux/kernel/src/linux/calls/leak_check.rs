//! The part of ptrace(2) with which LeakSanitizer stops the threads of a program and reads their registers. It does so
//! from a child that shares the program's memory. Other processes may not trace.

use super::processes::Id;
use super::threads::Thread;
use crate::linux::arch::gdb::{VECTOR_REGISTERS, user_registers};
use crate::linux::{CallResult, Kernel, fail};
use schism_linux_trap::{Pointer, bytes_of, from_bytes};

/// The flags of clone(2) for that child. It uses only descriptors that it opens itself and the standard streams, so a
/// copy of the table serves it as well.
pub(crate) const TRACER_FLAGS: i32 =
    libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_UNTRACED;

/// `PTRACE_GETREGS`, which newer processors lack.
const GET_REGISTERS: u32 = 12;
const GENERAL_REGISTERS: u64 = 1;

fn general_registers(thread: &Thread) -> Vec<u8> {
    let registers = from_bytes(bytes_of(&thread.context.registers)).expect("the sizes are equal");
    bytes_of(&user_registers(registers, thread.context.thread_pointer().address())).to_vec()
}

impl Kernel {
    /// The thread with this id, if the running process may trace it.
    pub(crate) fn tracee(&mut self, id: Id) -> Option<&mut Thread> {
        let parent = Some(self.processes.current()).filter(|it| it.is_tracer)?.parent;
        self.threads.find(id).filter(|thread| thread.process == parent)
    }

    /// ptrace(2).
    pub(crate) fn sys_ptrace(
        &mut self,
        request: u32,
        id: Id,
        set: u64,
        data: Pointer<u8>,
    ) -> CallResult {
        if !self.processes.current().is_tracer {
            return self.deny("`ptrace`".to_owned(), libc::EPERM);
        }
        let memory = self.memory;
        let thread = self.tracee(id).ok_or(libc::ESRCH)?;
        match request {
            libc::PTRACE_ATTACH => thread.is_stopped = true,
            libc::PTRACE_DETACH => thread.is_stopped = false,
            GET_REGISTERS => memory.write_bytes(data, &general_registers(thread))?,
            libc::PTRACE_GETREGSET => {
                let mut bytes = match set {
                    GENERAL_REGISTERS => general_registers(thread),
                    VECTOR_REGISTERS => thread.context.vectors().to_vec(),
                    _ => return fail(libc::EINVAL),
                };
                let [buffer, size]: [u64; 2] = memory.read(data.cast())?;
                bytes.truncate(size as usize);
                memory.write_bytes(Pointer::new(buffer), &bytes)?;
                memory.write(data.cast(), [buffer, bytes.len() as u64])?;
            }
            _ => return crate::linux::unsupported("for more than a check of leaks"),
        }
        Ok(())
    }
}
