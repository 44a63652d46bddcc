//! Reads the code of a program, to find the places for breakpoints: the starts of its functions and basic blocks,
//! and the instructions by which its threads synchronise. All places are offsets in the file.

use super::breakpoints::BREAKPOINT;
use super::loader::{Executable, read_part};
use super::symbols::Sections;
use crate::{FileId, Function, Nanoseconds, ProbedFile, Stalls};
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use schism_files_tracer::MemoryFolder;
use schism_linux_trap::PAGE;
use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

/// The machine code of an executable.
pub struct ProgramCode {
    /// In the order of their offsets.
    pub functions: Vec<Function>,
    id: FileId,
    /// The pages of its largest segment of code, and their offset.
    text: Vec<u8>,
    text_start: u32,
    /// The stubs through which it calls libraries.
    stubs: Vec<Range<u64>>,
}

/// A copy of a program's code with breakpoints, which machines map in its place.
pub struct Probes {
    copy: File,
    _folder: MemoryFolder,
    /// The value for [`Boot::probes`](crate::Boot::probes).
    pub file: ProbedFile,
}

pub(super) fn file_id(file: &File) -> Option<FileId> {
    file.metadata().ok().map(|data| [data.dev(), data.ino()])
}

fn branch_target(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch64())
}

fn jump_target(instruction: &Instruction) -> Option<u64> {
    branch_target(instruction).filter(|_| instruction.mnemonic() != Mnemonic::Call)
}

impl ProgramCode {
    /// Returns `None` unless the file is an executable with a table of its functions.
    #[must_use]
    pub fn read(path: &Path) -> Option<ProgramCode> {
        let executable = Executable::open(path)?;
        let (id, length) = (file_id(&executable.file)?, executable.file.metadata().ok()?.len());
        let code = executable.loaded().filter(|it| it.flags & libc::PF_X != 0);
        let segment = code.max_by_key(|it| it.file_size)?;
        let start = segment.offset / PAGE * PAGE;
        let end = segment.offset.checked_add(segment.file_size)?.next_multiple_of(PAGE).min(length);
        let range = u32::try_from(start).ok()?..u32::try_from(end).ok()?;
        let text = read_part(&executable.file, start, range.len()).ok()?;
        let sections = Sections::of(&executable.file);
        let stubs: Vec<Range<u64>> = [".plt", ".plt.sec", ".plt.got"]
            .iter()
            .filter_map(|name| sections.offsets(name))
            .collect();
        let mut functions = executable.functions();
        functions.retain(|it| !stubs.iter().any(|stubs| stubs.contains(&it.code.start.into())));
        functions.retain(|it| {
            !it.code.is_empty() && range.start <= it.code.start && it.code.end <= range.end
        });
        (!functions.is_empty()).then_some(ProgramCode {
            functions,
            id,
            text,
            text_start: range.start,
            stubs,
        })
    }

    fn byte_at(&self, place: u32) -> u8 {
        self.text[(place - self.text_start) as usize]
    }

    /// Returns none if the function may hold data, or jumps into an instruction. A breakpoint could change it then.
    fn instructions(&self, function: &Function) -> Vec<Instruction> {
        let Range { start, end } = function.code;
        let code = &self.text[(start - self.text_start) as usize..][..function.code.len()];
        let decoder = Decoder::with_ip(64, code, start.into(), DecoderOptions::NONE);
        let all: Vec<Instruction> = decoder.into_iter().collect();
        let is_inside = |target: &u64| (start.into()..end.into()).contains(target);
        let mut targets = all.iter().filter_map(branch_target).filter(is_inside);
        let is_code = !all.iter().any(Instruction::is_invalid)
            && targets.all(|target| all.binary_search_by_key(&target, Instruction::ip).is_ok());
        if is_code { all } else { Vec::new() }
    }

    /// The starts of the basic blocks of a function.
    #[must_use]
    pub fn blocks(&self, function: &Function) -> BTreeSet<u32> {
        let mut starts = BTreeSet::new();
        for instruction in self.instructions(function) {
            let target = jump_target(&instruction);
            if target.is_some() || matches!(instruction.mnemonic(), Mnemonic::Jmp | Mnemonic::Ret) {
                let places = target.into_iter().chain([instruction.next_ip()]);
                starts.extend(places.filter_map(|place| u32::try_from(place).ok()));
            }
        }
        starts.retain(|start| function.code.contains(start));
        starts
    }

    /// The places before and after the atomic instructions of a function, and its calls of libraries, such as that of `pthread_mutex_lock`.
    #[must_use]
    pub fn locks(&self, function: &Function) -> Vec<u32> {
        let is_lock = |it: &Instruction| match it.mnemonic() {
            Mnemonic::Xchg => [it.op0_kind(), it.op1_kind()].contains(&OpKind::Memory),
            Mnemonic::Call => match branch_target(it) {
                Some(target) => self.stubs.iter().any(|stubs| stubs.contains(&target)),
                None => it.is_ip_rel_memory_operand(),
            },
            _ => it.has_lock_prefix(),
        };
        let locks = self.instructions(function).into_iter().filter(is_lock);
        let places = locks.flat_map(|it| [it.ip() as u32, it.next_ip() as u32]);
        places
            .filter(|place| function.code.contains(place) && self.byte_at(*place) != BREAKPOINT)
            .collect()
    }

    /// The value for [`Input::Stalls`](crate::Input::Stalls).
    #[must_use]
    pub fn stalls(&self, places: &[u32], delay: Nanoseconds) -> Stalls {
        let places = places.iter().map(|place| (*place, self.byte_at(*place))).collect();
        Stalls { program: self.id, places, delay }
    }

    /// Creates a copy with a breakpoint at each of these places.
    #[must_use]
    pub fn probe(&self, places: &[u32]) -> Option<Probes> {
        let mut text = self.text.clone();
        places.iter().for_each(|place| text[(place - self.text_start) as usize] = BREAKPOINT);
        let _folder = MemoryFolder::create().ok()?;
        let path = _folder.path().join("probes");
        let copy = File::create_new(&path).ok()?;
        copy.write_all_at(&text, self.text_start.into()).ok()?;
        let start = u64::from(self.text_start);
        let code = start..(start + text.len() as u64).next_multiple_of(PAGE);
        let file = ProbedFile { program: self.id, path, code };
        Some(Probes { copy, _folder, file })
    }

    /// Removes breakpoints from the copy, also for the machines that run.
    pub fn remove_probes(&self, probes: &Probes, places: &[u32]) {
        for place in places {
            // After an error, the breakpoint only costs time.
            let _ = probes.copy.write_all_at(&[self.byte_at(*place)], (*place).into());
        }
    }
}
