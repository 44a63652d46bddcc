//! Reads the code of a program and its libraries, to find the [places](crate::code) for breakpoints: the starts of
//! functions and basic blocks, and the instructions between which threads can race.

use crate::code::{FilePlaces, ProbedCopy};
use crate::linux::arch::instructions::Instruction;
use crate::linux::arch::{BREAKPOINT, BREAKPOINT_OFFSET};
use crate::linux::calls::loader::{Executable, read_part};
use crate::linux::diagnosis::symbols::Sections;
use crate::{FileId, Function, NeededLibraries, ProbedFile, StallPoints};
use schism_files_tracer::MemoryFolder;
use schism_linux_trap::{from_bytes, page_size};
use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

/// The machine code of an executable and of shared libraries.
#[derive(Default)]
pub struct ProgramCode {
    /// In the order of their places.
    pub functions: Vec<Function>,
    files: Vec<CodeFile>,
}

struct CodeFile {
    id: FileId,
    base: u32,
    /// The pages of its largest segment of code, and their places.
    text: Vec<u8>,
    places: Range<u32>,
    /// The offsets of the stubs through which it calls libraries.
    stubs: Vec<Range<u64>>,
}

/// Copies of that code with breakpoints, which machines map in its place.
pub struct Probes {
    copies: Vec<File>,
    _folder: MemoryFolder,
    /// The value for [`Boot::probes`](crate::Boot::probes).
    pub file: ProbedFile,
}

pub(crate) fn file_id(file: &File) -> Option<FileId> {
    file.metadata().ok().map(|data| [data.dev(), data.ino()])
}

impl ProgramCode {
    /// Reads the dynamic section of a file; see elf(5).
    #[must_use]
    pub fn needed_libraries(path: &Path) -> Option<NeededLibraries> {
        const DT_NEEDED: u64 = 1;
        const DT_RPATH: u64 = 15;
        const DT_RUNPATH: u64 = 29;
        let executable = Executable::open(path)?;
        let sections = Sections::of(&executable.file);
        let (entries, texts) = (sections.data(".dynamic")?, sections.data(".dynstr")?);
        let mut needed = NeededLibraries::default();
        for [tag, value] in
            entries.as_chunks::<16>().0.iter().filter_map(|it| from_bytes::<[u64; 2]>(it))
        {
            let text = || {
                let text = std::ffi::CStr::from_bytes_until_nul(texts.get(value as usize..)?);
                text.ok()?.to_str().ok()
            };
            match tag {
                DT_NEEDED => needed.names.push(text()?.to_owned()),
                DT_RPATH | DT_RUNPATH => {
                    needed.directories.extend(text()?.split(':').map(str::to_owned));
                }
                _ => {}
            }
        }
        Some(needed)
    }

    /// Adds a file, and returns the indices of its functions. Returns `None` if it was added before, or has no table
    /// of functions.
    pub fn add(&mut self, path: &Path) -> Option<Range<usize>> {
        let executable = Executable::open(path)?;
        let (id, length) = (file_id(&executable.file)?, executable.file.metadata().ok()?.len());
        let code = executable.loaded().filter(|it| it.flags & libc::PF_X != 0);
        let segment = code.max_by_key(|it| it.file_size)?;
        let start = segment.offset / page_size() * page_size();
        let end = segment
            .offset
            .checked_add(segment.file_size)?
            .next_multiple_of(page_size())
            .min(length);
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
        if functions.is_empty() || self.files.iter().any(|file| file.id == id) {
            return None;
        }
        let base = self.files.last().map_or(0, |last| last.places.end);
        let places = base.checked_add(range.start)?..base.checked_add(range.end)?;
        self.files.push(CodeFile { id, base, text, places, stubs });
        let first = self.functions.len();
        let moved =
            |it: Function| Function { code: base + it.code.start..base + it.code.end, ..it };
        self.functions.extend(functions.into_iter().map(moved));
        Some(first..self.functions.len())
    }

    /// The place must be in a function.
    fn file_of(&self, place: u32) -> &CodeFile {
        &self.files[self.files.partition_point(|file| file.places.end <= place)]
    }

    fn code_from(&self, place: u32) -> &[u8] {
        let file = self.file_of(place);
        &file.text[(place - file.places.start) as usize..]
    }

    /// The byte that a breakpoint at this place replaces.
    fn replaced_byte(&self, place: u32) -> u8 {
        self.code_from(place)[BREAKPOINT_OFFSET as usize]
    }

    /// The index of the function that has this place, and the offset of the place in its file.
    #[must_use]
    pub fn locate(&self, place: u32) -> Option<(usize, u32)> {
        let index = self.functions.partition_point(|it| it.code.start <= place).checked_sub(1)?;
        self.functions[index]
            .code
            .contains(&place)
            .then(|| (index, place - self.file_of(place).base))
    }

    /// Whether an instruction begins at this place, so that a breakpoint does no harm.
    #[must_use]
    pub fn is_instruction(&self, place: u32) -> bool {
        let all = self.locate(place).map(|(index, _)| self.instructions(&self.functions[index]));
        all.is_some_and(|all| all.iter().any(|it| it.address() == u64::from(place)))
    }

    /// Returns none if the function may hold data, or jumps into an instruction. A breakpoint could change it then.
    fn instructions(&self, function: &Function) -> Vec<Instruction> {
        let Range { start, end } = function.code;
        let code = &self.code_from(start)[..function.code.len()];
        let all = Instruction::decode_all(code, start.into());
        let is_inside = |target: &u64| (start.into()..end.into()).contains(target);
        let mut targets = all.iter().filter_map(Instruction::branch_target).filter(is_inside);
        let is_code = !all.iter().any(Instruction::is_invalid)
            && targets
                .all(|target| all.binary_search_by_key(&target, Instruction::address).is_ok());
        if is_code { all } else { Vec::new() }
    }

    /// The starts of the basic blocks of a function.
    #[must_use]
    pub fn blocks(&self, function: &Function) -> BTreeSet<u32> {
        let mut starts = BTreeSet::new();
        let instructions = self.instructions(function);
        for instruction in &instructions {
            let target = instruction.jump_target();
            if target.is_some() || instruction.always_leaves() {
                let places = target.into_iter().chain([instruction.end()]);
                starts.extend(places.filter_map(|place| u32::try_from(place).ok()));
            }
        }
        // Constants may follow a jump.
        starts.retain(|start| {
            instructions.binary_search_by_key(&u64::from(*start), Instruction::address).is_ok()
        });
        starts
    }

    /// The places at which a function is preempted: the starts of its blocks, the returns from its calls, both sides
    /// of its atomic instructions, and the first of several stores in a row.
    #[must_use]
    pub fn preemption_places(&self, function: &Function) -> BTreeSet<u32> {
        let instructions = self.instructions(function);
        // The kernel rewrites the code before system calls.
        if instructions.is_empty() || instructions.iter().any(Instruction::is_system_call) {
            return BTreeSet::new();
        }
        let mut places = self.blocks(function);
        places.insert(function.code.start);
        for (before, next) in instructions.iter().zip(&instructions[1..]) {
            let begins_stores = next.is_shared_store() && !before.is_shared_store();
            if before.is_call() || before.is_atomic() || next.is_atomic() || begins_stores {
                places.insert(next.address() as u32);
            }
        }
        places
    }

    /// The places before and after the atomic instructions of a function, and its calls of libraries, such as that of `pthread_mutex_lock`.
    #[must_use]
    pub fn locks(&self, function: &Function) -> Vec<u32> {
        let CodeFile { base, stubs, .. } = self.file_of(function.code.start);
        let is_lock = |it: &Instruction| match it.branch_target() {
            _ if !it.is_call() => it.is_atomic(),
            Some(target) => {
                stubs.iter().any(|it| it.contains(&target.wrapping_sub((*base).into())))
            }
            None => it.has_relative_operand(),
        };
        let locks = self.instructions(function).into_iter().filter(is_lock);
        let places = locks.flat_map(|it| [it.address() as u32, it.end() as u32]);
        places
            .filter(|place| {
                function.code.contains(place) && self.replaced_byte(*place) != BREAKPOINT
            })
            .collect()
    }

    /// Groups places by their files. Those at which the program has a breakpoint of its own are left out.
    #[must_use]
    pub fn stall_points(&self, places: &[u32]) -> StallPoints {
        let of_file = |file: &CodeFile| {
            let is_usable =
                |it: &&u32| file.places.contains(it) && self.replaced_byte(**it) != BREAKPOINT;
            let offsets = places.iter().filter(is_usable).map(|place| place - file.base).collect();
            FilePlaces { file: file.id, base: file.base, offsets }
        };
        StallPoints::Code(self.files.iter().map(of_file).collect())
    }

    /// Creates copies with a breakpoint at each of these places.
    #[must_use]
    pub fn probe(&self, places: &[u32]) -> Option<Probes> {
        let _folder = MemoryFolder::create().ok()?;
        let (mut copies, mut described) = (Vec::new(), Vec::new());
        for file in &self.files {
            let mut text = file.text.clone();
            for place in places.iter().filter(|place| file.places.contains(place)) {
                text[(place - file.places.start) as usize + BREAKPOINT_OFFSET as usize] =
                    BREAKPOINT;
            }
            let path = _folder.path().join(format!("probes-{}", file.base));
            let (copy, start) =
                (File::create_new(&path).ok()?, u64::from(file.places.start - file.base));
            copy.write_all_at(&text, start).ok()?;
            let code = start..(start + text.len() as u64).next_multiple_of(page_size());
            copies.push(copy);
            described.push(ProbedCopy { original: file.id, base: file.base, path, code });
        }
        Some(Probes { copies, _folder, file: ProbedFile(described) })
    }

    /// Removes breakpoints from the copies, also for the machines that run.
    pub fn remove_probes(&self, probes: &Probes, places: &[u32]) {
        for (file, copy) in self.files.iter().zip(&probes.copies) {
            for place in places.iter().filter(|place| file.places.contains(place)) {
                // After an error, the breakpoint only costs time.
                let _ = copy.write_all_at(
                    &[self.replaced_byte(*place)],
                    u64::from(place - file.base) + BREAKPOINT_OFFSET,
                );
            }
        }
    }
}
