//! Lets `rdrand` and `rdseed` follow the seed, and `rdpid` name one processor. A processor cannot trap them, so they
//! are replaced by an invalid instruction when their file is mapped.

use super::instructions::find_opcode;
use crate::linux::Kernel;
use crate::linux::calls::address_space::Region;
use crate::linux::calls::loader::Executable;
use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use schism_linux_trap::{Pointer, Registers, from_bytes};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;

/// All three are `0f c7`, and a byte from `OPERANDS` on that names a register. `0f ff` is `ud0`.
const OPCODE: u8 = 0xc7;
const INVALID_OPCODE: u8 = 0xff;
const OPERANDS: u8 = 0xf0;

/// For each file by its number, the offsets of the bytes to replace.
pub(crate) struct Places(BTreeMap<u64, Rc<[u64]>>);

impl Places {
    /// Also builds the tables of the decoder, which takes as long as starting a small program. A template calls this,
    /// so all of its machines inherit them.
    pub(crate) fn new() -> Places {
        std::hint::black_box(Decoder::new(64, &[], DecoderOptions::NONE));
        Places(BTreeMap::new())
    }
}

/// The offsets of all bytes in the code that look like the opcode. Most are parts of other instructions.
fn find_candidates(executable: &Executable) -> Vec<u64> {
    let code = executable.loaded().filter(|segment| segment.flags & libc::PF_X != 0);
    let parts = code.map(|it| it.offset..it.offset.saturating_add(it.file_size));
    let starts = parts.flat_map(|part| find_opcode(&executable.file, part, OPCODE, OPERANDS));
    starts.map(|at| at + 1).collect()
}

/// Whether a candidate is what it looks like.
fn is_instruction(executable: &Executable, candidate: u64) -> Option<bool> {
    let last = executable.instruction_before(candidate + 2)?;
    Some(matches!(last.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed | Mnemonic::Rdpid))
}

fn find_places(executable: &Executable) -> Vec<u64> {
    let mut places =
        if executable.has_unwind_table() { find_candidates(executable) } else { Vec::new() };
    places.retain(|candidate| is_instruction(executable, *candidate) == Some(true));
    places
}

/// The general register with this number in machine code.
pub(crate) fn register(registers: &mut Registers, number: u8) -> &mut u64 {
    let Registers {
        rax,
        rcx,
        rdx,
        rbx,
        rsp,
        rbp,
        rsi,
        rdi,
        r8,
        r9,
        r10,
        r11,
        r12,
        r13,
        r14,
        r15,
        ..
    } = registers;
    let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    all.into_iter().nth(number.into()).expect("the number has four bits")
}

impl Kernel {
    /// Replaces the instructions in a new region of code.
    pub(crate) fn trap_random_instructions(&mut self, region: &Region, file: &File) {
        let Some(places) = self.random_places(region, file) else { return };
        for distance in places.iter().map(|place| place.wrapping_sub(region.offset)) {
            if distance < region.pages.size() {
                // After an error, two runs differ, which is reported.
                let _ = self
                    .write_code(Pointer::new(region.pages.start() + distance), &[INVALID_OPCODE]);
            }
        }
    }

    /// Searching a large program takes long, so the machines of a thread share the results in files.
    fn random_places(&mut self, region: &Region, file: &File) -> Option<Rc<[u64]>> {
        let source = region.source.as_ref()?;
        let search = || {
            Some(find_places(
                &Executable::parse(file.try_clone().ok()?.into(), Rc::clone(source)).ok()?,
            ))
        };
        if source.path.starts_with(schism_linux_types::FOLDER) || region.own_file.is_some() {
            return search().map(Rc::from);
        }
        if let Some(known) = self.code.random_places.0.get(&source.number) {
            return Some(Rc::clone(known));
        }
        let data = file.metadata().ok()?;
        let name =
            format!("random-{}-{}-{}-{}", data.dev(), data.ino(), data.ctime(), data.ctime_nsec());
        let shared = self.boot.folder.parent().map(|folder| folder.join(name));
        let places: Rc<[u64]> = match shared.as_ref().and_then(|path| fs::read(path).ok()) {
            Some(bytes) => bytes.chunks(8).filter_map(from_bytes).collect(),
            None => {
                let places = search().unwrap_or_default();
                let bytes: Vec<u8> = places.iter().flat_map(|place| place.to_ne_bytes()).collect();
                if let Some(path) = shared {
                    // Machines of other threads must never see a part of it. Errors only cost time.
                    let draft = path.with_extension(self.runner.host().id().to_string());
                    let _ = fs::write(&draft, bytes).and_then(|()| fs::rename(&draft, path));
                }
                places.into()
            }
        };
        self.code.random_places.0.insert(source.number, Rc::clone(&places));
        Some(places)
    }

    /// Carries out the next instruction of the running thread if it is a replaced one, and returns whether it was.
    pub(crate) fn emulate_random_instruction(&mut self) -> bool {
        const STATUS_FLAGS: u64 = 0x8d5;
        const CARRY_FLAG: u64 = 1;
        let start = Pointer::<u8>::new(self.threads.current().context.registers.rip);
        let code: Vec<u8> =
            (0..5).map_while(|index| self.memory.read(start.at(index)).ok()).collect();
        let (prefix, rest) = match &code[..] {
            [prefix @ (0x66 | 0xf3), rest @ ..] => (*prefix, rest),
            rest => (0, rest),
        };
        let (extension, rest) = match rest {
            [extension @ 0x40..=0x4f, rest @ ..] => (*extension, rest),
            rest => (0, rest),
        };
        let [0x0f, INVALID_OPCODE, operand @ OPERANDS..=0xff, after @ ..] = rest else {
            return false;
        };
        self.host.warm_starts.note_draw(self.descriptors.current);
        let random = self.entropy().next();
        let registers = &mut self.threads.current().context.registers;
        registers.rip += (code.len() - after.len()) as u64;
        if prefix != 0xf3 {
            registers.flags = registers.flags & !STATUS_FLAGS | CARRY_FLAG;
        }
        let target = register(registers, operand & 7 | (extension & 1) << 3);
        *target = match prefix {
            0xf3 => 0,
            _ if extension & 8 != 0 => random,
            0x66 => *target & !0xffff | random & 0xffff,
            _ => random & 0xffff_ffff,
        };
        true
    }
}
