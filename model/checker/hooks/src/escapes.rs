//! Notices when code in this executable asks the C library for a real clock, file, socket or thread. The calls then go
//! on unchanged.
//!
//! It replaces entries in the executable's global offset table, through which all such calls go. Defining functions
//! with the same names would affect every program that links this crate, and conflict with a user's own definitions.
//!
//! It works on x86-64 and AArch64 Linux with glibc, unless a static link or a sanitizer takes the calls out of that table.

/// The thing that a call asks for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// The time of any clock.
    Clock,
    /// A file that is opened for reading.
    FileInput,
    /// A file that is opened for writing.
    FileOutput,
    /// A new socket.
    Socket,
    /// A new thread.
    Thread,
}

/// The functions that learn of each call before it is made. They run on the caller's thread, and must not panic.
#[derive(Clone, Copy)]
pub struct Observer {
    /// Whether `record` is to get this call. The number is an address at the top of the stack. This function must
    /// return `false` quickly for threads that are not watched, which may be in a signal handler or about to end.
    pub is_wanted: fn(Resource, usize) -> bool,
    /// Gets the same arguments, and the return addresses from that of the call outwards.
    pub record: fn(Resource, usize, &[usize]),
}

const ALL: [Resource; 5] = [
    Resource::Clock,
    Resource::FileInput,
    Resource::FileOutput,
    Resource::Socket,
    Resource::Thread,
];

/// Reports all later calls of this process. Only the first observer counts.
///
/// Returns the resources whose calls cannot be reported on this platform, or in this build.
pub fn install(observer: Observer) -> &'static [Resource] {
    #[cfg(all(
        target_os = "linux",
        target_env = "gnu",
        any(target_arch = "x86_64", target_arch = "aarch64")
    ))]
    return linux::install(observer);
    #[cfg(not(all(
        target_os = "linux",
        target_env = "gnu",
        any(target_arch = "x86_64", target_arch = "aarch64")
    )))]
    {
        let _ = observer;
        &ALL
    }
}

#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod linux {
    use super::{ALL, Observer, Resource};
    use libc::{Elf64_Phdr, Elf64_Sym, c_char, c_int, c_uint, c_void};
    use std::ffi::CStr;
    use std::ops::Range;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::{mem, ptr, slice};

    const FRAMES_MAX: usize = 64;
    /// These directories hold no data of an application. Runtimes and allocators read their settings there.
    const SYSTEM_DIRECTORIES: [&[u8]; 3] = [b"/dev/", b"/proc/", b"/sys/"];

    // From the System V ABI and its supplements for x86-64 and AArch64.
    const DT_PLTRELSZ: usize = 2;
    const DT_STRTAB: usize = 5;
    const DT_SYMTAB: usize = 6;
    const DT_RELA: usize = 7;
    const DT_RELASZ: usize = 8;
    const DT_JMPREL: usize = 23;
    /// The relocation types `GLOB_DAT` and `JUMP_SLOT`.
    const IMPORT_KINDS: [u32; 2] =
        if cfg!(target_arch = "aarch64") { [1_025, 1_026] } else { [6, 7] };

    /// An `Elf64_Rela` of a little-endian machine.
    #[repr(C)]
    struct Relocation {
        offset: usize,
        kind: u32,
        symbol: u32,
        addend: isize,
    }

    static OBSERVER: OnceLock<Observer> = OnceLock::new();
    /// For each resource, whether a call has reached a hook before there was an observer.
    static IS_HOOKED: [AtomicBool; ALL.len()] = [const { AtomicBool::new(false) }; ALL.len()];

    /// Only hooks may call it, and never as their last call, because it leaves out exactly two frames.
    #[inline(never)]
    fn observe(resource: Resource) {
        let Some(observer) = OBSERVER.get() else {
            return IS_HOOKED[resource as usize].store(true, Ordering::Relaxed);
        };
        let stack = ptr::from_ref(&resource).addr();
        if (observer.is_wanted)(resource, stack) {
            let mut frames = [0_usize; FRAMES_MAX];
            // SAFETY: the buffer has room for this number of addresses.
            let count = unsafe { libc::backtrace(frames.as_mut_ptr().cast(), FRAMES_MAX as c_int) };
            (observer.record)(resource, stack, frames.get(2..count as usize).unwrap_or_default());
        }
    }

    /// The uses for which a call opens a file.
    ///
    /// # Safety
    /// `path` is null or a C string.
    unsafe fn file_uses(path: *const c_char, flags: c_int) -> [Option<Resource>; 2] {
        if path.is_null() || flags & (libc::O_DIRECTORY | libc::O_PATH) != 0 {
            return [None; 2];
        }
        // SAFETY: the caller has promised it.
        let path = unsafe { CStr::from_ptr(path) }.to_bytes();
        let is_data = !SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory));
        let access = flags & libc::O_ACCMODE;
        [
            (is_data && access != libc::O_WRONLY).then_some(Resource::FileInput),
            (is_data && access != libc::O_RDONLY).then_some(Resource::FileOutput),
        ]
    }

    /// A function of the C library, and its replacement.
    struct Hook {
        name: &'static CStr,
        replacement: usize,
        original: &'static AtomicUsize,
    }

    /// On both architectures, Linux passes the variadic `mode` of `open` in the register of an ordinary argument. All
    /// originals are called as variadic functions, which only sets one more register on x86-64.
    macro_rules! hook {
        ($name:literal, ($($argument:ident: $kind:ty),*), $resources:expr) => {{
            static ORIGINAL: AtomicUsize = AtomicUsize::new(0);
            unsafe extern "C" fn replacement($($argument: $kind),*) -> c_int {
                // SAFETY: the original was stored before this function became reachable. It gets the arguments
                // that the caller meant for it.
                unsafe {
                    for resource in $resources.into_iter().flatten() {
                        observe(resource);
                    }
                    let original = ORIGINAL.load(Ordering::Acquire);
                    mem::transmute::<usize, unsafe extern "C" fn($($kind),*, ...) -> c_int>(original)($($argument),*)
                }
            }
            Hook { name: $name, replacement: replacement as *const () as usize, original: &ORIGINAL }
        }};
    }

    fn hooks() -> [Hook; 7] {
        type Path = *const c_char;
        type Pointer = *mut c_void;
        [
            hook!(c"clock_gettime", (clock: c_int, time: Pointer), [Some(Resource::Clock)]),
            hook!(c"open", (path: Path, flags: c_int, mode: c_uint), file_uses(path, flags)),
            hook!(c"open64", (path: Path, flags: c_int, mode: c_uint), file_uses(path, flags)),
            hook!(c"openat", (at: c_int, path: Path, flags: c_int, mode: c_uint), file_uses(path, flags)),
            hook!(c"openat64", (at: c_int, path: Path, flags: c_int, mode: c_uint), file_uses(path, flags)),
            hook!(c"socket", (domain: c_int, kind: c_int, protocol: c_int), [Some(Resource::Socket)]),
            hook!(
                c"pthread_create",
                (thread: Pointer, attributes: Pointer, start: Pointer, argument: Pointer),
                [Some(Resource::Thread)]
            ),
        ]
    }

    pub(super) fn install(observer: Observer) -> &'static [Resource] {
        static MISSED: OnceLock<Vec<Resource>> = OnceLock::new();
        MISSED.get_or_init(|| {
            if let Some(executable) = Executable::find() {
                executable.redirect(&hooks());
            }
            use_each_resource();
            OBSERVER.get_or_init(|| observer);
            ALL.into_iter().filter(|it| !IS_HOOKED[*it as usize].load(Ordering::Relaxed)).collect()
        })
    }

    /// Makes the calls that a node would make, to see whether they reach the hooks. They need not succeed.
    #[expect(clippy::disallowed_methods, reason = "these calls test the hooks")]
    fn use_each_resource() {
        std::hint::black_box(std::time::Instant::now());
        drop(std::fs::File::options().read(true).write(true).open(""));
        drop(std::os::unix::net::UnixDatagram::unbound());
        drop(std::thread::Builder::new().spawn(|| {}).map(std::thread::JoinHandle::join));
    }

    /// The main program as the dynamic linker has loaded it.
    struct Executable {
        base: usize,
        headers: &'static [Elf64_Phdr],
    }

    impl Executable {
        fn find() -> Option<Executable> {
            unsafe extern "C" fn take_first(
                info: *mut libc::dl_phdr_info,
                _: usize,
                result: *mut c_void,
            ) -> c_int {
                // SAFETY: `info` is valid during this call, and `result` is the value below. The first object is the
                // main program, which is never unloaded.
                unsafe {
                    let headers =
                        slice::from_raw_parts((*info).dlpi_phdr, (*info).dlpi_phnum.into());
                    *result.cast::<Option<Executable>>() =
                        Some(Executable { base: (*info).dlpi_addr as usize, headers });
                }
                1
            }
            let mut executable = None::<Executable>;
            // SAFETY: the callback gets a pointer to the type that it expects.
            unsafe { libc::dl_iterate_phdr(Some(take_first), (&raw mut executable).cast()) };
            executable
        }

        fn segment(&self, kind: u32) -> Option<Range<usize>> {
            let header = self.headers.iter().find(|header| header.p_type == kind)?;
            let start = self.base + header.p_vaddr as usize;
            Some(start..start + header.p_memsz as usize)
        }

        /// The value of an entry of the dynamic section.
        fn value(&self, tag: usize) -> Option<usize> {
            let range = self.segment(libc::PT_DYNAMIC)?;
            let count = range.len() / size_of::<[usize; 2]>();
            // SAFETY: the segment is loaded, and consists of tags with their values.
            let entries = unsafe { slice::from_raw_parts(range.start as *const [usize; 2], count) };
            entries.iter().take_while(|it| it[0] != 0).find(|it| it[0] == tag).map(|it| it[1])
        }

        /// glibc adds the base to the addresses in the dynamic section, unless that is read-only.
        fn address(&self, tag: usize) -> Option<usize> {
            self.value(tag).map(|value| if value < self.base { self.base + value } else { value })
        }

        fn relocations(&self, (start, size): (usize, usize)) -> &'static [Relocation] {
            let Some((start, bytes)) = self.address(start).zip(self.value(size)) else {
                return &[];
            };
            // SAFETY: the dynamic linker has read the same table.
            unsafe {
                slice::from_raw_parts(start as *const Relocation, bytes / size_of::<Relocation>())
            }
        }

        fn redirect(&self, hooks: &[Hook]) {
            let Some((symbols, names)) = self.address(DT_SYMTAB).zip(self.address(DT_STRTAB))
            else {
                return;
            };
            let tables = [(DT_RELA, DT_RELASZ), (DT_JMPREL, DT_PLTRELSZ)];
            let relocations = tables.into_iter().flat_map(|table| self.relocations(table));
            for relocation in relocations.filter(|it| IMPORT_KINDS.contains(&it.kind)) {
                // SAFETY: such a relocation has a symbol, whose name is in the string table.
                let name = unsafe {
                    let symbol = &*(symbols as *const Elf64_Sym).add(relocation.symbol as usize);
                    CStr::from_ptr((names + symbol.st_name as usize) as *const c_char)
                };
                let Some(hook) = hooks.iter().find(|hook| hook.name == name) else { continue };
                // SAFETY: the name is a C string. With lazy binding, the entry does not have the address yet.
                let original = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
                if !original.is_null() {
                    hook.original.store(original as usize, Ordering::Release);
                    self.write_entry(self.base + relocation.offset, hook.replacement);
                }
            }
        }

        /// Does nothing if the system forbids it.
        fn write_entry(&self, entry: usize, function: usize) {
            // SAFETY: this call takes no pointer. On AArch64, a page has 4, 16 or 64 KiB.
            let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
            let page_of = |address: usize| address - address % page_bytes;
            let is_protected = self
                .segment(libc::PT_GNU_RELRO)
                .is_some_and(|range| (page_of(range.start)..page_of(range.end)).contains(&entry));
            let page = page_of(entry) as *mut c_void;
            // SAFETY: the page stays readable, and the entry is aligned. So other threads see either function, and
            // both have the same effect.
            unsafe {
                if is_protected
                    && libc::mprotect(page, page_bytes, libc::PROT_READ | libc::PROT_WRITE) != 0
                {
                    return;
                }
                AtomicUsize::from_ptr(entry as *mut usize).store(function, Ordering::Release);
                if is_protected {
                    libc::mprotect(page, page_bytes, libc::PROT_READ);
                }
            }
        }
    }
}
