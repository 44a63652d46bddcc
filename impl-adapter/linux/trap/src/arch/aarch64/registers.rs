//! The general registers of a thread, and their roles. Code outside of `arch` uses only the methods.

crate::plain_struct! {
    /// The general registers, in the order of `struct sigcontext`.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    pub struct Registers {
        /// `x0` to `x30`.
        general: [u64; 31],
        /// The stack pointer.
        stack: u64,
        /// The address of the next instruction.
        next: u64,
        /// The condition flags, in bits 28 to 31.
        flags: u64,
    }
}

impl Registers {
    /// The index of the register that holds a return address.
    pub const LINK: usize = 30;

    /// The address of the next instruction.
    pub const fn pc(&self) -> u64 {
        self.next
    }

    /// Lets the thread continue at this address.
    pub const fn set_pc(&mut self, address: u64) {
        self.next = address;
    }

    /// The stack pointer.
    pub const fn sp(&self) -> u64 {
        self.stack
    }

    /// Sets the stack pointer.
    pub const fn set_sp(&mut self, address: u64) {
        self.stack = address;
    }

    /// The number of a system call, including the upper half that Linux ignores.
    pub const fn call_number(&self) -> u64 {
        self.general[8]
    }

    /// The arguments of a system call; see syscall(2).
    pub const fn arguments(&self) -> [u64; 6] {
        *self.general.first_chunk().expect("there are 31")
    }

    /// The register for the result of a system call. It also has other uses.
    pub const fn result(&self) -> u64 {
        self.general[0]
    }

    /// Sets the result of a system call.
    pub const fn set_result(&mut self, result: u64) {
        self.general[0] = result;
    }

    /// Moves the thread back to the system call that it has just made. The register for the result must keep its value.
    pub const fn repeat_call(&mut self) {
        self.next -= 4;
    }

    /// Reads the register that the lowest five bits name. The last number stands for 0.
    pub(super) fn get(&self, field: u32) -> u64 {
        self.general.get(field as usize % 32).copied().unwrap_or(0)
    }

    /// Sets the register that the lowest five bits name. The last number names none.
    pub fn set(&mut self, field: u32, value: u64) {
        if let Some(register) = self.general.get_mut(field as usize % 32) {
            *register = value;
        }
    }
}
