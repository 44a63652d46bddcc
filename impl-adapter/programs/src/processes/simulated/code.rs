//! Chooses the program of a target file whose code a search watches, and the functions that are its own.

use super::libraries::libraries_under_test;
use crate::lock;
use crate::processes::operator_protocol::encode;
use crate::processes::system::Topology;
use schism::internal::{ProgramTraits, WatchedCode, Watcher};
use schism::seed::Seed;
use schism_core::fault::{
    ActiveStall, PointKind, Points, Selection, StallPlan, StalledThread, ThreadTraits,
};
use schism_linux_kernel::{
    Frame, Function, PreemptionRules, ProbedFile, Probes, ProgramCode, Residue, Stall, StallPoints,
    Stalls, point_digest,
};
use schism_linux_node::is_logging;
use schism_target_file::search_path::find_program;
use schism_target_file::template::{Template, Values, is_assignment};
use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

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
/// The beginnings of the names in common dependencies that only carry, encode, count or log requests.
const PLUMBING: &str = "google.golang.org/ golang.org/x/ github.com/golang/ github.com/gogo/ \
    github.com/grpc-ecosystem/ github.com/prometheus/client_ go.uber.org/zap go.opentelemetry.io/";
/// The average distance of two places at which a thread can be preempted.
const BYTES_PER_PLACE: usize = 24;
/// The number of callers that a report names for a stalled thread.
const CALLERS_MAX: usize = 3;

/// The files whose code is watched.
#[derive(Default)]
struct Program {
    code: ProgramCode,
    /// The name of each, and the indices of its functions. The executable comes first, if it is watched.
    files: Vec<(String, Range<usize>)>,
    has_executable: bool,
    /// The first interpreter in the command that is no shell.
    interpreter: Option<String>,
}

impl Program {
    /// Finds the program that these words start, and its libraries among the words of all commands.
    fn read(
        candidates: Vec<(String, PathBuf)>,
        all_words: &[String],
        find: FindProgram<'_>,
    ) -> Program {
        let (mut program, mut executable) = (Program::default(), None);
        for (name, path) in candidates {
            let stem =
                name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
            if INTERPRETERS.contains(&stem) {
                program.interpreter =
                    program.interpreter.or((!stem.ends_with("sh")).then(|| stem.to_owned()));
            } else if let Some(functions) = program.code.add(&path) {
                program.files.push((name.clone(), functions));
                executable = Some((name, path));
                break;
            }
        }
        program.has_executable = executable.is_some();
        for (name, path) in libraries_under_test(executable, all_words, find) {
            program.files.extend(program.code.add(&path).map(|functions| (name, functions)));
        }
        program
    }

    fn functions_by_file(&self) -> impl Iterator<Item = (&str, &[Function])> {
        self.files.iter().map(|(name, indices)| (&**name, &self.code.functions[indices.clone()]))
    }

    /// A thread that stalls in a standard library mostly acts like one that stalls in its caller.
    fn preempted_functions(&self) -> impl Iterator<Item = &Function> {
        self.functions_by_file().flat_map(|(_, all)| {
            let is_go = is_go(all);
            let is_plumbing = |name: &str| PLUMBING.split(' ').any(|start| name.starts_with(start));
            all.iter().filter(move |it| !is_library(&it.name, is_go) && !is_plumbing(&it.name))
        })
    }

    /// Names a place, as words after "in".
    fn describe(&self, place: u32) -> Option<String> {
        let (index, offset) = self.code.locate(place)?;
        let (file, _) = self.files.iter().find(|(_, indices)| indices.contains(&index))?;
        let function = &self.code.functions[index];
        Some(match &*function.name {
            "" => format!("`{file}` at offset {offset:#x}"),
            name => format!("`{name}` at +{:#x}", place - function.code.start),
        })
    }
}

/// The program of the nodes, which is read when a run first needs it.
pub(super) struct Code {
    system: Arc<Topology>,
    program: OnceLock<Program>,
    /// The places at which it can be preempted, each with its digest.
    blocks: OnceLock<Vec<(u32, u32)>>,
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

fn is_go(functions: &[Function]) -> bool {
    functions.iter().any(|function| function.name == "runtime.main")
}

/// The functions whose paths have the program's name in them, without those that are generated for Protocol Buffers.
/// If these are few, all that are not of a standard library.
fn own_functions<'a>(program: &str, all: &'a [Function]) -> Vec<&'a Function> {
    let is_go = is_go(all);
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
            blocks: OnceLock::new(),
            locks: OnceLock::new(),
            probes: Mutex::default(),
            notices_probes: AtomicBool::new(false),
        }
    }

    fn program(&self) -> &Program {
        let read = || {
            // Only one program is probed: that which serves clients, or else the last one to start.
            let mut roles = self.system.roles.iter().filter(|role| !role.is_job());
            let role = roles.clone().find(|role| role.spec.has_client()).or(roles.next_back());
            let spec = &role.expect("a system has nodes").spec;
            // No program has this name.
            let fill = |command: &Template| command.fill(&Values(&|_| "\0".to_owned()), None);
            let words = fill(&spec.start);
            let find = |name: &str| match spec.container() {
                Some(own) => own.find_program(name),
                None => find_program(name, &spec.path.variable()),
            };
            let programs = match spec.container() {
                // An entrypoint often runs one of its arguments in the end. The image may lack `env`.
                Some(_) => {
                    let words: Vec<String> = words
                        .into_iter()
                        .skip_while(|it| it == "env" || is_assignment(it))
                        .collect();
                    (0..words.len().min(ENTRYPOINT_WORDS_MAX))
                        .flat_map(|at| started_programs(&words[at..], &find))
                        .collect()
                }
                None => started_programs(&words, &find),
            };
            Program::read(programs, &Vec::from_iter(spec.commands().flat_map(fill)), &find)
        };
        self.program.get_or_init(read)
    }

    /// The value of [`Boot::probes`](schism_linux_kernel::Boot::probes).
    pub(super) fn probed_file(&self) -> Option<ProbedFile> {
        lock(&self.probes).as_ref().map(|probes| probes.file.clone())
    }

    /// The nth of each group of locks in the executable. Go's scheduler is left out: a thread that stalls there holds
    /// up all others, as a pause does.
    fn locks(&self, nth: u32, every: u32) -> StallPoints {
        let Program { code, files, has_executable, .. } = self.program();
        if self.notices_probes() || !has_executable {
            return StallPoints::None;
        }
        let locks = self.locks.get_or_init(|| {
            let functions = code.functions[files[0].1.clone()].iter().enumerate();
            functions
                .filter(|(_, it)| !it.name.starts_with("runtime"))
                .flat_map(|(index, it)| code.locks(it).into_iter().map(move |place| (place, index)))
                .collect()
        });
        let chosen =
            locks.iter().skip(nth.saturating_sub(1) as usize).step_by(every.max(1) as usize);
        let is_checked = |index: usize| code.functions[index].name.starts_with(GO_CHECKED_PACKAGE);
        let places = chosen.filter(|(_, index)| !is_checked(**index)).map(|(place, _)| *place);
        code.stall_points(&Vec::from_iter(places))
    }

    fn blocks(&self, residue: Residue) -> StallPoints {
        let program @ Program { code, .. } = self.program();
        if residue.modulus.is_none() {
            // The step may be from another build.
            let place = Some(residue.remainder).filter(|place| code.is_instruction(*place));
            return code.stall_points(place.as_slice());
        }
        let all = self.blocks.get_or_init(|| {
            let places = program.preempted_functions().flat_map(|it| code.preemption_places(it));
            places.map(|place| (place, point_digest(place.to_le_bytes()))).collect()
        });
        let chosen = all.iter().filter(|(_, digest)| residue.contains(*digest));
        code.stall_points(&Vec::from_iter(chosen.map(|(place, _)| *place)))
    }

    fn points(&self, points: Points) -> StallPoints {
        let residue = match points.selection {
            Selection::One(remainder) => Residue { remainder, modulus: None },
            Selection::Share { nth, every } => Residue { remainder: nth - 1, modulus: Some(every) },
        };
        match points.kind {
            PointKind::Block if self.notices_probes() => StallPoints::None,
            PointKind::Block => self.blocks(residue),
            PointKind::Monitor => StallPoints::Monitors(residue),
            PointKind::Call => StallPoints::Calls(residue),
            PointKind::Sync => StallPoints::Syncs(residue),
            PointKind::Line => StallPoints::Lines(residue),
        }
    }

    /// Translates a step for the kernel. It gets no places if the program is unknown, or checks its code.
    pub(super) fn stalls(&self, stall: Option<ActiveStall>) -> Stalls {
        let Some(ActiveStall { plan, by, .. }) = stall else { return Stalls::default() };
        let nanoseconds = |time: Duration| time.as_nanos().try_into().unwrap_or(u64::MAX);
        let (points, preemption) = match plan {
            StallPlan::Locks { nth, every } => (self.locks(nth, every), None),
            StallPlan::Preemption(plan) => {
                let rules = PreemptionRules {
                    trigger: plan.trigger.map(|trigger| self.points(trigger)),
                    visit: plan.visit,
                    warm_up: nanoseconds(plan.warm_up),
                    wants_stack: matches!(plan.points.selection, Selection::One(_)),
                };
                (self.points(plan.points), Some(rules))
            }
        };
        Stalls { points, delay: nanoseconds(by), preemption }
    }

    /// Says where a thread stands. Only a run for a report looks up lines and callers.
    pub(super) fn describe_stall(&self, stall: Stall) -> StalledThread {
        let Stall { thread, point, position, stack } = stall;
        let frames = if is_logging() { stack.frames() } else { Vec::new() };
        let is_shown =
            |(depth, it): &(usize, &Frame)| it.is_own() || *depth == 0 && position.is_none();
        let frames = frames.iter().enumerate().filter(is_shown).take(1 + CALLERS_MAX);
        let mut calls: Vec<String> = frames.map(|(_, frame)| frame.describe()).collect();
        if calls.is_empty() && position.is_none() {
            calls.extend(self.program().describe(point));
        }
        let calls = (!calls.is_empty()).then(|| format!("in {}", calls.join(", called from ")));
        let position = Vec::from_iter(position.into_iter().chain(calls)).join(", ");
        StalledThread { thread, point, position }
    }
}

impl Watcher for Code {
    fn thread_traits(&self) -> ThreadTraits {
        let program @ Program { has_executable, interpreter, .. } = self.program();
        let functions = program.preempted_functions().filter(|_| self.has_probes());
        let bytes: usize = functions.map(|function| function.code.len()).sum();
        ThreadTraits {
            blocks: bytes.div_ceil(BYTES_PER_PLACE) as u64,
            has_locks: *has_executable && self.has_probes(),
            // A script may start a JVM.
            has_monitors: !has_executable && interpreter.as_ref().is_none_or(|name| name == "java"),
        }
    }

    fn traits(&self) -> ProgramTraits {
        self.system.traits()
    }

    fn target_digest(&self) -> u64 {
        let variables = ["PATH", "LD_LIBRARY_PATH"].map(schism::internal::env_var);
        let surroundings = (std::env::current_dir().ok(), variables);
        let containers = format!("{:?}", self.system.containers());
        let target = (encode(&self.system.source), containers);
        Seed(0).fork_by_hash((target, surroundings)).0
    }

    fn add_probes(&self) -> Option<WatchedCode> {
        let program @ Program { code, .. } =
            Some(self.program()).filter(|it| !it.files.is_empty())?;
        let files = program.functions_by_file();
        let files: Vec<(&str, Vec<&Function>)> = files
            .map(|(name, all)| (name, own_functions(name.trim_start_matches("lib"), all)))
            .collect();
        let own: Vec<&Function> = files.iter().flat_map(|(_, own)| own).copied().collect();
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
        let mut files = files.into_iter().map(|(name, own)| {
            (name.to_owned(), own.iter().map(|it| (it.code.start, area_of(&it.name))).collect())
        });
        let executable = if program.has_executable { files.next() } else { None };
        Some(WatchedCode { executable, libraries: files.collect() })
    }

    fn remove_probes(&self, places: &[u32]) {
        if let Some(probes) = &*lock(&self.probes) {
            self.program().code.remove_probes(probes, places);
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
