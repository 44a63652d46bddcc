//! Chooses the program of a target file whose code a search watches, and the functions that are its own.

use crate::lock;
use crate::processes::operator_protocol::encode;
use crate::processes::system::Topology;
use crate::processes::template::{Values, is_assignment};
use crate::search_path::find_program;
use schism::check::internal::{ProgramTraits, WatchedCode, Watcher};
use schism::fault::ActiveStall;
use schism::seed::Seed;
use schism_linux_kernel::{Function, ProbedFile, Probes, ProgramCode, Stalls};
use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};

/// Programs whose code says nothing about the system. A version may follow the name.
const INTERPRETERS: [&str; 13] = [
    "sh", "dash", "bash", "python", "pypy", "java", "node", "deno", "ruby", "perl", "php", "lua",
    "dotnet",
];
/// Programs that run the program which a later word names.
const WRAPPERS: [&str; 16] = [
    "env",
    "nice",
    "nohup",
    "timeout",
    "stdbuf",
    "time",
    "setsid",
    "ionice",
    "taskset",
    "numactl",
    "setpriv",
    "runuser",
    "sudo",
    "gosu",
    "tini",
    "dumb-init",
];
/// The options of wrappers whose values may look like programs, as in `sudo -u postgres`.
const NAMING_OPTIONS: [&str; 3] = ["-u", "--user", "--unset"];
/// The server of an image is among this number of first words.
const ENTRYPOINT_WORDS_MAX: usize = 4;
/// No other wrapper has a larger file.
const WRAPPER_BYTES_MAX: u64 = 256 << 10;
/// The first parts of the paths in Go's standard library, and of the names that its compiler makes up.
const GO_LIBRARIES: &str = "archive bufio bytes cmp compress container context crypto database debug \
    embed encoding errors expvar flag fmt go hash html image index internal io iter log maps math mime \
    net os path plugin reflect regexp runtime slices sort strconv strings structs sync syscall testing \
    text time type unicode unique vendor weak";
/// With `GODEBUG=fips140=on`, a program in Go checks the code of this package whenever it starts.
const GO_CHECKED_PACKAGE: &str = "crypto/internal/fips140";
/// The first parts of the names in the standard libraries of Rust and C++.
const LIBRARIES: [&str; 11] = [
    "memchr",
    "adler2",
    "panic_unwind",
    "std",
    "core",
    "alloc",
    "gimli",
    "addr2line",
    "rustc_demangle",
    "miniz_oxide",
    "hashbrown",
];
/// If the program's functions have more bytes, only their starts get probes. Each that is reached costs a signal.
const BLOCK_BYTES_MAX: usize = 8 << 20;
const SMALL_PROGRAM_BYTES: usize = 1 << 20;

/// The program of the nodes, which is read when a run first needs it.
pub(super) struct Code {
    system: Arc<Topology>,
    program: OnceLock<Option<(String, ProgramCode)>>,
    /// The places of its locks, each with the index of its function.
    locks: OnceLock<BTreeMap<u32, usize>>,
    probes: Mutex<Option<Probes>>,
    notices_probes: AtomicBool,
}

fn name_of(program: &Path) -> String {
    program.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Whether a program is small, can run others, and opens no port.
fn looks_like_wrapper(program: &Path) -> bool {
    let is_small = fs::metadata(program).is_ok_and(|file| file.len() <= WRAPPER_BYTES_MAX);
    is_small
        && fs::read(program).is_ok_and(|bytes| {
            let names = || bytes.split(|byte| *byte == 0);
            names().any(|name| name.starts_with(b"execv") || name.starts_with(b"posix_spawn"))
                && !names().any(|name| name == b"listen" || name == b"bind")
        })
}

/// Returns the real file that a word would start.
type FindProgram<'a> = &'a dyn Fn(&str) -> Option<PathBuf>;

/// The name and the file of the program that the words of a command run in the end, behind all wrappers.
fn wrapped_program(words: &[&str], find: FindProgram<'_>) -> Option<(String, PathBuf)> {
    let program = (name_of(Path::new(words.first()?)), find(words[0])?);
    let is_known = WRAPPERS.contains(&&*program.0);
    if !is_known && !looks_like_wrapper(&program.1) {
        return Some(program);
    }
    let is_program = |index: &usize| {
        !NAMING_OPTIONS.contains(&words[index - 1])
            && find(words[*index]).is_some_and(|file| is_executable(&file))
    };
    match (1..words.len()).find(is_program) {
        Some(index) => wrapped_program(&words[index..], find),
        None => (!is_known).then_some(program),
    }
}

fn is_executable(file: &Path) -> bool {
    let mut start = [0; 2];
    let read = fs::File::open(file).and_then(|mut file| file.read_exact(&mut start));
    read.is_ok() && matches!(&start, b"\x7fE" | b"#!")
}

/// The programs that a command may start as its server: those that a script runs with `exec`, and its own.
fn started_programs(words: &[String], find: FindProgram<'_>) -> Vec<(String, PathBuf)> {
    let is_separator = |letter: char| letter.is_whitespace() || ";&|(){}'\"".contains(letter);
    let parts = words.iter().flat_map(|word| word.split(is_separator));
    let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    let whole: Vec<&str> = words.iter().map(String::as_str).collect();
    let executed = (1..parts.len()).filter(|index| parts[index - 1] == "exec");
    let commands = executed.map(|index| &parts[index..]).chain([&whole[..]]);
    commands.filter_map(|words| wrapped_program(words, find)).collect()
}

/// The parts of a function's name: those of a path in Go, and the modules and types in Rust and C++.
fn split_name(name: &str) -> (Vec<&str>, &'static str) {
    if let Some(mut rest) = name.strip_prefix("_ZN").map(|rest| rest.trim_start_matches('K')) {
        let mut parts = Vec::new();
        while let digits @ 1.. = rest.bytes().take_while(u8::is_ascii_digit).count()
            && let Some((part, after)) = rest[..digits]
                .parse()
                .ok()
                .and_then(|length| rest[digits..].split_at_checked(length))
        {
            parts.push(part);
            rest = after;
        }
        return (parts, "::");
    }
    if !name.contains("::") {
        return (name.split('[').next().unwrap_or(name).split('/').collect(), "/");
    }
    // A method is named `<Type as Trait>::name` or `<Type>::name`.
    let path = name.trim_start_matches(['<', '&', '(', '[']).trim_start_matches("mut ");
    let parts = path.split(['<', '>', ' ']).next().unwrap_or(path).split("::");
    let mut parts: Vec<&str> =
        parts.filter(|part| !part.is_empty() && !part.starts_with('{')).collect();
    parts.extend(name.starts_with('<').then_some(""));
    (parts, "::")
}

/// The package, module or type of a function; for one in C, the first word of its name.
fn area_of(name: &str) -> String {
    let (mut parts, separator) = split_name(name);
    let last = parts.pop().unwrap_or_default();
    if separator == "::" {
        return parts.join(separator);
    }
    match last.split('.').collect::<Vec<&str>>()[..] {
        [package, receiver, ..] if receiver.starts_with("(*") => {
            let receiver = receiver.trim_matches(['(', '*', ')']);
            parts.pop().map_or(String::new(), |parent| format!("{parent}/"))
                + package
                + "."
                + receiver
        }
        [package, _, ..] if !parts.is_empty() => format!("{}/{package}", parts[parts.len() - 1]),
        _ => {
            let name = last.trim_start_matches('_');
            let is_end = |(_, letter): &(usize, char)| !letter.is_ascii_lowercase();
            let word = name.char_indices().skip(1).find(is_end).map(|(end, _)| &name[..end]);
            word.filter(|word| word.len() > 2).map_or(String::new(), |word| format!("{word}*"))
        }
    }
}

/// Whether a function belongs to the standard library of its language.
fn is_library(name: &str, is_go: bool) -> bool {
    if is_go {
        // Functions in assembly have no package, and the path of a module begins with a host.
        let first = name.split(['/', ':', '[']).next().unwrap_or(name);
        let is_path = name[first.len()..].starts_with('/');
        let first = if is_path { first } else { first.split('.').next().unwrap_or(first) };
        // Before Go 1.20, the compiler's own functions have dots in place of the colon.
        return !name.contains('.')
            || name.starts_with("type..")
            || GO_LIBRARIES.split(' ').any(|library| library == first);
    }
    let (parts, _) = split_name(name);
    let first = parts.first().and_then(|part| part.split('.').next()).unwrap_or_default();
    let is_of_primitive_type = name.starts_with('<') && parts.len() <= 2;
    LIBRARIES.contains(&first)
        || first.trim_start_matches('_').starts_with("rust")
        || is_of_primitive_type
}

/// The functions whose paths have the program's name in them, without those that are generated for Protocol Buffers.
/// If these are few, all that are not of a standard library.
fn own_functions<'a>(program: &str, all: &'a [Function]) -> Vec<&'a Function> {
    let is_go = all.iter().any(|function| function.name == "runtime.main");
    let stem = program.split(['-', '_', '.']).next().unwrap_or(program);
    let is_own = |function: &&Function| {
        let (parts, _) = split_name(&function.name);
        let is_similar =
            |part: &&str| part.len() > 1 && (part.starts_with(stem) || stem.starts_with(part));
        let is_generated =
            |part: &&str| part.split('.').next().is_some_and(|package| package.ends_with("pb"));
        parts.len() > 1 && parts.iter().any(is_similar) && !parts.iter().any(is_generated)
    };
    let is_outside = |function: &&Function| !is_library(&function.name, is_go);
    // A crate of Rust may have a name that looks like one of the standard library.
    let own: Vec<&Function> =
        all.iter().filter(|it| is_own(it) && (!is_go || is_outside(it))).collect();
    if own.len() * 20 >= all.len() { own } else { all.iter().filter(is_outside).collect() }
}

impl Code {
    pub(super) fn new(system: Arc<Topology>) -> Code {
        Code {
            system,
            program: OnceLock::new(),
            locks: OnceLock::new(),
            probes: Mutex::default(),
            notices_probes: AtomicBool::new(false),
        }
    }

    fn program(&self) -> Option<&(String, ProgramCode)> {
        let read = || {
            // Only one program is probed: that which serves clients, or else the last one to start.
            let mut roles = self.system.roles.iter().filter(|role| !role.is_job());
            let role = roles.clone().find(|role| role.spec.has_client()).or(roles.next_back());
            let spec = &role.expect("a system has nodes").spec;
            // No program has this name.
            let words = spec.start.fill(&Values(&|_| "\0".to_owned()), None);
            let programs = match spec.container() {
                // An entrypoint often runs one of its arguments in the end. The image may lack `env`.
                Some(own) => {
                    let words: Vec<String> = words
                        .into_iter()
                        .skip_while(|it| it == "env" || is_assignment(it))
                        .collect();
                    let find = |name: &str| own.find_program(name);
                    (0..words.len().min(ENTRYPOINT_WORDS_MAX))
                        .flat_map(|at| started_programs(&words[at..], &find))
                        .collect()
                }
                None => started_programs(&words, &|name| find_program(name, &spec.program_path())),
            };
            programs.into_iter().find_map(|(name, path)| {
                let stem =
                    name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
                let code = (!INTERPRETERS.contains(&stem)).then(|| ProgramCode::read(&path))??;
                Some((name, code))
            })
        };
        self.program.get_or_init(read).as_ref()
    }

    /// The value of [`Boot::probes`](schism_linux_kernel::Boot::probes).
    pub(super) fn probed_file(&self) -> Option<ProbedFile> {
        lock(&self.probes).as_ref().map(|probes| probes.file.clone())
    }

    /// Go's scheduler is left out: a thread that stalls there holds up all others, as a pause does.
    fn locks(&self, code: &ProgramCode) -> &BTreeMap<u32, usize> {
        self.locks.get_or_init(|| {
            let functions =
                code.functions.iter().enumerate().filter(|(_, it)| !it.name.starts_with("runtime"));
            functions
                .flat_map(|(index, it)| code.locks(it).into_iter().map(move |place| (place, index)))
                .collect()
        })
    }

    /// The places of a stall. There are none if the program is unknown, or checks its code.
    pub(super) fn stalls(&self, stall: Option<ActiveStall>) -> Stalls {
        let stall = stall.filter(|_| !self.notices_probes());
        let Some((stall, (_, code))) = stall.and_then(|stall| Some((stall, self.program()?)))
        else {
            return Stalls::default();
        };
        let locks = self.locks(code).iter().skip(stall.nth.saturating_sub(1) as usize);
        let chosen = locks.step_by(stall.every.max(1) as usize);
        let is_checked = |index: usize| code.functions[index].name.starts_with(GO_CHECKED_PACKAGE);
        let places: Vec<u32> =
            chosen.filter(|(_, index)| !is_checked(**index)).map(|(place, _)| *place).collect();
        code.stalls(&places, stall.by.as_nanos().try_into().unwrap_or(u64::MAX))
    }

    /// Names the place of a stall, as words after "in".
    pub(super) fn describe_lock(&self, place: u32) -> Option<String> {
        let (program, code) = self.program()?;
        let function = &code.functions[*self.locks(code).get(&place)?];
        Some(match &*function.name {
            "" => format!("`{program}` at offset {place:#x}"),
            name => format!("`{name}` at +{:#x}", place - function.code.start),
        })
    }
}

impl Watcher for Code {
    fn traits(&self) -> ProgramTraits {
        self.system.traits()
    }

    fn target_digest(&self) -> u64 {
        let variables = ["PATH", "LD_LIBRARY_PATH"].map(schism::check::env_var);
        let surroundings = (std::env::current_dir().ok(), variables);
        let containers = format!("{:?}", self.system.containers());
        let target = (encode(&self.system.source), containers);
        Seed(0).fork_by_hash((target, surroundings)).0
    }

    fn add_probes(&self) -> Option<WatchedCode> {
        let (program, code) = self.program()?;
        let own = own_functions(program, &code.functions);
        let mut places: Vec<u32> = own.iter().map(|function| function.code.start).collect();
        let size =
            |functions: &[&Function]| functions.iter().map(|it| it.code.len()).sum::<usize>();
        // Generic functions of libraries contain code of the program, too.
        let all: Vec<&Function> = code.functions.iter().collect();
        let choices = [(&all, SMALL_PROGRAM_BYTES), (&own, BLOCK_BYTES_MAX)];
        if let Some((chosen, _)) = choices.iter().find(|(functions, most)| size(functions) <= *most)
        {
            places.extend(chosen.iter().flat_map(|function| code.blocks(function)));
        }
        if !self.notices_probes() {
            *lock(&self.probes) = Some(code.probe(&places)?);
        }
        let functions = own.iter().map(|function| (function.code.start, area_of(&function.name)));
        Some(WatchedCode { program: program.clone(), functions: functions.collect() })
    }

    fn remove_probes(&self, places: &[u32]) {
        if let Some((probes, (_, code))) = lock(&self.probes).as_ref().zip(self.program()) {
            code.remove_probes(probes, places);
        }
    }

    fn has_probes(&self) -> bool {
        self.probed_file().is_some()
    }

    fn give_up_probes(&self) {
        self.notices_probes.store(true, Relaxed);
        *lock(&self.probes) = None;
    }

    fn notices_probes(&self) -> bool {
        self.notices_probes.load(Relaxed)
    }

    fn describe_used_files(&self) -> Vec<u8> {
        schism_linux_kernel::describe_used_files()
    }

    fn adopt_used_files(&self, description: &[u8]) -> bool {
        schism_linux_kernel::adopt_used_files(description)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_standard_library_of_go_is_not_the_code_of_a_program() {
        let names = "runtime.main net/http.(*conn).serve fmt.Println type:.eq.main.T aeshashbody \
            slices.Sort[go.shape.struct{a/b.C}] vendor/golang.org/x/net/idna.init \
            type..eq.net/http.Cookie \
            main.main go.etcd.io/bbolt.Open store/wal.Append";
        let function = |name: &str| Function { name: name.to_owned(), code: 0..1 };
        let all: Vec<Function> = names.split(' ').map(function).collect();
        let own: Vec<&str> = own_functions("netd", &all).iter().map(|it| &*it.name).collect();
        assert_eq!(own, ["main.main", "go.etcd.io/bbolt.Open", "store/wal.Append"]);
    }

    #[test]
    fn the_server_is_found_behind_its_wrappers() {
        let folder = tempfile::tempdir().expect("there is room");
        for (name, calls) in [
            ("env", ""),
            ("nice", ""),
            ("timeout", ""),
            ("sudo", ""),
            ("sh", ""),
            ("yes", ""),
            ("launcher", "execvp"),
            ("server", "execve\0listen"),
        ] {
            fs::write(folder.path().join(name), format!("\x7fELF\0{calls}\0")).expect("it is ours");
        }
        let path = folder.path().display().to_string();
        for (command, expected) in [
            ("server --sync yes", Some("server")),
            ("env SYNC=yes nice -n 5 timeout -s KILL 9 server yes", Some("server")),
            ("sudo -u yes launcher server", Some("server")),
            ("nice sh -c 'yes;exec nice \"server\" yes'", Some("server")),
            ("launcher --port 1", Some("launcher")),
            ("nice missing", None),
        ] {
            let words = shlex::split(command).expect("its quotes match");
            let found = started_programs(&words, &|name| find_program(name, &path));
            let found = found.into_iter().next().map(|(name, _)| name);
            assert_eq!(found.as_deref(), expected, "{command}");
        }
    }

    #[test]
    fn the_area_of_a_function_is_its_package_module_or_type() {
        for (name, area) in [
            ("go.etcd.io/etcd/lease.(*lessor).Grant.func1", "etcd/lease.lessor"),
            ("go.etcd.io/etcd/wal.Repair", "etcd/wal"),
            ("kv::disk::recover::{{closure}}", "kv::disk"),
            ("<kv::disk::Wal as core::ops::Drop>::drop", "kv::disk::Wal"),
            ("_ZNK5mongo4repl5Oplog4sizeEv", "mongo::repl::Oplog"),
            ("clusterSendPing", "cluster*"),
            ("", ""),
        ] {
            assert_eq!(area_of(name), area, "{name}");
        }
    }
}
