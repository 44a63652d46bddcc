//! The processor and its registers, as gdbstub needs them.

use crate::linux::arch::gdb::{DESCRIPTION, PC_OFFSET, SIZE, export_registers, import_registers};
use crate::linux::debug::debug_protocol::ThreadState;
use gdbstub::arch::{Arch, Registers};
use schism_linux_trap::from_bytes;

pub(crate) enum Architecture {}

impl Arch for Architecture {
    type Usize = u64;
    type Registers = RegisterFile;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some(DESCRIPTION)
    }
}

#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct RegisterFile(Vec<u8>);

impl RegisterFile {
    pub(crate) fn of(thread: &ThreadState) -> RegisterFile {
        RegisterFile(export_registers(thread))
    }

    pub(crate) fn copy_to(&self, thread: &mut ThreadState) {
        import_registers(&self.0, thread);
    }
}

impl Registers for RegisterFile {
    type ProgramCounter = u64;

    fn pc(&self) -> u64 {
        self.0.get(PC_OFFSET..).and_then(from_bytes).unwrap_or(0)
    }

    fn gdb_serialize(&self, write_byte: impl FnMut(Option<u8>)) {
        self.0.iter().copied().map(Some).for_each(write_byte);
    }

    fn gdb_deserialize(&mut self, bytes: &[u8]) -> Result<(), ()> {
        self.0 = bytes.get(..SIZE).ok_or(())?.to_vec();
        Ok(())
    }
}
