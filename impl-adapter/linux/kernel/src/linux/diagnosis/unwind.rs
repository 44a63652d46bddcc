//! Unwinds the stack of a thread with the `.eh_frame` tables of its files, or else with frame pointers. It only reads
//! the program's memory, so it changes no run.

use super::symbols::{Sections, name_calls};
use crate::linux::arch::signal_frames::SIGNAL_RETURN;
use crate::linux::calls::address_space::Region;
use crate::linux::calls::loader::Executable;
use crate::linux::calls::processes::Id;
use crate::linux::{Kernel, arch};
use crate::stack::{Call, Frame, Stack, crash_signal_name};
use framehop::{ExplicitModuleSectionInfo, FrameAddress, Module};
use schism_linux_trap::{Pointer, Registers, page_size};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const CALLS_MAX: usize = 200;

/// The stack of a thread.
#[derive(Default)]
pub(crate) struct Unwound {
    calls: Vec<Call>,
    /// The outermost crash signal whose handler the thread is in, and the number of calls since that signal.
    pub handled: Option<(i32, usize)>,
}

/// The unwind tables for a region of code, from its real file.
fn read_module(region: &Region, path: &Path, address: u64) -> Option<Module<Vec<u8>>> {
    let executable = Executable::open(path)?;
    let sections = Sections::of(&executable.file);
    let in_file = executable.address_of(region.offset + (address - region.pages.start()))?;
    let tables = ExplicitModuleSectionInfo {
        text_svma: sections.addresses(".text"),
        eh_frame_svma: sections.addresses(".eh_frame"),
        eh_frame: sections.data(".eh_frame").map(<[u8]>::to_vec),
        eh_frame_hdr_svma: sections.addresses(".eh_frame_hdr"),
        eh_frame_hdr: sections.data(".eh_frame_hdr").map(<[u8]>::to_vec),
        ..ExplicitModuleSectionInfo::default()
    };
    let addresses = region.pages.start()..region.pages.end();
    Some(Module::new(String::new(), addresses, address.checked_sub(in_file)?, tables))
}

impl Kernel {
    /// The stack of any thread of any process. It is empty if there is no such thread.
    pub(crate) fn stack_of(&mut self, thread: Id) -> Stack {
        let unwound = self.unwind(thread);
        self.export_calls(&unwound.calls)
    }

    /// The stack as it was before the handler of a crash signal began.
    pub(crate) fn stack_before_handler(&self, unwound: &Unwound) -> Stack {
        self.export_calls(&unwound.calls[unwound.handled.map_or(0, |(_, depth)| depth)..])
    }

    /// The node's own files end with its machine, so the test could not look up their names.
    fn export_calls(&self, calls: &[Call]) -> Stack {
        let is_own = |call: &Call| matches!(call, Call::InFile { path, .. } if path.starts_with(&self.boot.folder));
        if calls.iter().any(is_own) {
            Stack(name_calls(calls).into_iter().map(Call::Named).collect())
        } else {
            Stack(calls.to_vec())
        }
    }

    pub(crate) fn unwind(&mut self, thread: Id) -> Unwound {
        let Some(thread) = self.threads.find(thread) else { return Unwound::default() };
        let (process, registers) = (&self.processes.all[&thread.process], thread.context.registers);
        let running = self.runner.host();
        let container = std::mem::replace(&mut self.files.containers.current, process.container);
        self.runner.enter(process.host);
        let unwound = self.walk_stack(process.id, &registers);
        self.runner.enter(running);
        self.files.containers.current = container;
        unwound
    }

    /// The kernel must be in the host of the process.
    fn walk_stack(&mut self, process: Id, first: &Registers) -> Unwound {
        let start = |it: &Registers| {
            (FrameAddress::from_instruction_pointer(it.pc()), arch::unwind_registers(it))
        };
        let (mut place, mut registers) = start(first);
        let (mut unwinder, mut cache) = (arch::Unwinder::new(), arch::UnwindCache::new());
        let mut real_paths: BTreeMap<u64, Option<PathBuf>> = BTreeMap::new();
        let memory = self.memory;
        let mut read = |address: u64| memory.read::<u64>(Pointer::new(address)).map_err(drop);
        let mut unwound = Unwound::default();
        for _ in 0..CALLS_MAX {
            if memory.read(Pointer::new(place.address())) == Ok(SIGNAL_RETURN) {
                let Some((signal, saved)) = self.interrupted_state(registers.sp()) else { break };
                if crash_signal_name(signal).is_some() {
                    unwound.handled = Some((signal, unwound.calls.len()));
                }
                (place, registers) = start(&saved);
                continue;
            }
            let address = place.address_for_lookup();
            let region = self.space_of(process).region_at(Pointer::new(address)).cloned();
            let mut call = Call::Named(Frame::default());
            let is_in_vdso =
                address / page_size() == self.space_of(process).layout.vdso() / page_size();
            let caller =
                match region.filter(|it| it.protection & libc::PROT_EXEC != 0 && !is_in_vdso) {
                    None if place.is_return_address() => break,
                    // The thread has called an invalid pointer, or a function of the vDSO, which pushes nothing.
                    None => arch::leave_leaf(&mut registers, memory)
                        .and_then(FrameAddress::from_return_address),
                    Some(region) => {
                        let path = real_paths.entry(region.pages.start()).or_insert_with(|| {
                            let path = self.real_path_of(&region.source.as_ref()?.path)?;
                            unwinder.add_module(read_module(&region, &path, address)?);
                            Some(path)
                        });
                        if let (Some(path), Some(source)) = (path.clone(), &region.source) {
                            let offset = region.offset + (address - region.pages.start());
                            call = Call::InFile { module: source.file_name(), path, offset };
                        }
                        unwinder
                            .unwind_frame(place, &mut registers, &mut cache, &mut read)
                            .ok()
                            .flatten()
                    }
                };
            unwound.calls.extend((!is_in_vdso).then_some(call));
            let Some(caller) = caller else { break };
            place = caller;
        }
        unwound
    }
}
