//! The registers of a thread in the layouts of gdb, core files and ptrace(2).

use crate::linux::debug::debug_protocol::ThreadState;
use schism_linux_trap::{bytes_of, from_bytes};

pub(crate) const DESCRIPTION: &str =
    "<target><architecture>aarch64</architecture><osabi>GNU/Linux</osabi></target>";
// Offsets in gdb's layout. Its flags have only four bytes.
pub(crate) const PC_OFFSET: usize = 256;
const VECTORS: usize = 268;
pub(crate) const SIZE: usize = 788;

/// The set of ptrace(2) with the vector registers.
pub(crate) const VECTOR_REGISTERS: u64 = 2;

/// The general registers, in the order of [`Registers`](schism_linux_trap::Registers). Serde takes no longer array.
pub(crate) type RegisterWords = [[u64; 17]; 2];
/// `struct user_pt_regs`.
pub(crate) type UserRegisters = RegisterWords;

impl ThreadState {
    pub(crate) const fn pc(&self) -> u64 {
        self.registers.as_flattened()[32]
    }

    pub(crate) const fn sp(&self) -> u64 {
        self.registers.as_flattened()[31]
    }
}

pub(crate) const fn user_registers(
    registers: RegisterWords,
    _thread_pointer: u64,
) -> UserRegisters {
    registers
}

/// The `struct user_fpsimd_state` for [`ThreadState::vectors`].
pub(crate) fn floating_point_registers(vectors: &[u8]) -> Vec<u8> {
    [&vectors[16..], &vectors[8..16], &[0; 8]].concat()
}

/// The registers in gdb's layout.
pub(crate) fn export_registers(thread: &ThreadState) -> Vec<u8> {
    [&bytes_of(&thread.registers)[..VECTORS], &thread.vectors[16..], &thread.vectors[8..16]]
        .concat()
}

/// Takes [`SIZE`] bytes in gdb's layout.
pub(crate) fn import_registers(bytes: &[u8], thread: &mut ThreadState) {
    thread.registers =
        from_bytes(&[&bytes[..VECTORS], &[0; 4]].concat()).expect("the sizes are equal");
    thread.vectors[16..].copy_from_slice(&bytes[VECTORS..SIZE - 8]);
    thread.vectors[8..16].copy_from_slice(&bytes[SIZE - 8..]);
}

/// The start of the executable's thread-local variables. They follow the two words at the thread pointer.
pub(crate) fn own_thread_storage(pointer: u64, _size: u64, alignment: u64) -> Option<u64> {
    pointer.checked_add(16_u64.next_multiple_of(alignment))
}

/// The place of the address of a thread's table of variables. musl keeps it before the thread pointer.
pub(crate) const fn thread_table_field(pointer: u64, is_musl: bool) -> u64 {
    pointer.wrapping_sub(if is_musl { 8 } else { 0 })
}
