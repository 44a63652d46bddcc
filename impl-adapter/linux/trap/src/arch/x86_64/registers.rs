//! The general registers of a thread, and their roles. Code outside of `arch` uses only the methods.

crate::plain_struct! {
    /// The general registers, in the order of `struct sigcontext`.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    #[expect(missing_docs, reason = "the fields have the names of the registers")]
    pub struct Registers {
        r8: u64, r9: u64, r10: u64, r11: u64, r12: u64, r13: u64, r14: u64, r15: u64,
        rdi: u64, rsi: u64, rbp: u64, rbx: u64, rdx: u64, rax: u64, rcx: u64, rsp: u64,
        rip: u64, flags: u64,
    }
}

impl Registers {
    /// The address of the next instruction.
    #[inline]
    pub const fn pc(&self) -> u64 {
        self.rip
    }

    /// Lets the thread continue at this address.
    #[inline]
    pub const fn set_pc(&mut self, address: u64) {
        self.rip = address;
    }

    /// The stack pointer.
    #[inline]
    pub const fn sp(&self) -> u64 {
        self.rsp
    }

    /// Sets the stack pointer.
    #[inline]
    pub const fn set_sp(&mut self, address: u64) {
        self.rsp = address;
    }

    /// The number of a system call, including the upper half that Linux ignores.
    #[inline]
    pub const fn call_number(&self) -> u64 {
        self.rax
    }

    /// The arguments of a system call; see syscall(2).
    #[inline]
    pub const fn arguments(&self) -> [u64; 6] {
        [self.rdi, self.rsi, self.rdx, self.r10, self.r8, self.r9]
    }

    /// The register for the result of a system call. It also has other uses.
    #[inline]
    pub const fn result(&self) -> u64 {
        self.rax
    }

    /// Sets the result of a system call.
    #[inline]
    pub const fn set_result(&mut self, result: u64) {
        self.rax = result;
    }

    /// Moves the thread back to the system call that it has just made. The register for the result must keep its value.
    #[inline]
    pub const fn repeat_call(&mut self) {
        self.rip -= 2;
    }
}
