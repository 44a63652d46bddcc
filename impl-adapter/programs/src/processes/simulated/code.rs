//! Chooses the program of a target file whose code a search watches, and the functions that are its own.

use crate::lock;
use crate::processes::operator_protocol::encode;
use crate::processes::system::System;
use schism::check::internal::{ProgramTraits, WatchedCode, Watcher};
use schism::fault::ActiveStall;
use schism::seed::Seed;
use schism_linux_kernel::{Function, ProbedFile, Probes, ProgramCode, Stalls};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

/// Programs whose code says nothing about the system. A version may follow the name.
const INTERPRETERS: [&str; 14] = [
    "sh", "dash", "bash", "env", "python", "pypy", "java", "node", "deno", "ruby", "perl", "php",
    "lua", "dotnet",
];
/// The first parts of the names in standard libraries.
const LIBRARIES: [&str; 12] = [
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
    "runtime",
];
/// If the program's functions have more bytes, only their starts get probes. Each that is reached costs a signal.
const BLOCK_BYTES_MAX: usize = 8 << 20;
const SMALL_PROGRAM_BYTES: usize = 1 << 20;

/// The program of the nodes, which is read when a run first needs it.
pub(super) struct Code {
    system: Arc<System>,
    program: OnceLock<Option<(String, ProgramCode)>>,
    /// The places of its locks, each with the index of its function.
    locks: OnceLock<BTreeMap<u32, usize>>,
    probes: Mutex<Option<Probes>>,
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

/// The functions whose paths have the program's name in them, without those that are generated for Protocol Buffers.
/// If these are few, all that are not of a standard library.
fn own_functions<'a>(program: &str, all: &'a [Function]) -> Vec<&'a Function> {
    let stem = program.split(['-', '_', '.']).next().unwrap_or(program);
    let is_own = |function: &&Function| {
        let (parts, _) = split_name(&function.name);
        let is_similar =
            |part: &&str| part.len() > 1 && (part.starts_with(stem) || stem.starts_with(part));
        let is_generated =
            |part: &&str| part.split('.').next().is_some_and(|package| package.ends_with("pb"));
        parts.len() > 1 && parts.iter().any(is_similar) && !parts.iter().any(is_generated)
    };
    let own: Vec<&Function> = all.iter().filter(is_own).collect();
    if own.len() * 20 >= all.len() {
        return own;
    }
    let is_library = |function: &&Function| {
        let (parts, _) = split_name(&function.name);
        let first = parts.first().and_then(|part| part.split('.').next()).unwrap_or_default();
        let is_of_primitive_type = function.name.starts_with('<') && parts.len() <= 2;
        LIBRARIES.contains(&first)
            || first.trim_start_matches('_').starts_with("rust")
            || is_of_primitive_type
    };
    all.iter().filter(|function| !is_library(function)).collect()
}

impl Code {
    pub(super) fn new(system: Arc<System>) -> Code {
        Code { system, program: OnceLock::new(), locks: OnceLock::new(), probes: Mutex::default() }
    }

    fn program(&self) -> Option<&(String, ProgramCode)> {
        let read = || {
            self.system.started_programs().into_iter().find_map(|path| {
                let name = path.file_name()?.to_string_lossy().into_owned();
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

    /// The places of a stall. There are none if the program is unknown.
    pub(super) fn stalls(&self, stall: Option<ActiveStall>) -> Stalls {
        let Some((stall, (_, code))) = stall.and_then(|stall| Some((stall, self.program()?)))
        else {
            return Stalls::default();
        };
        let locks = self.locks(code).keys().skip(stall.nth.saturating_sub(1) as usize);
        let places: Vec<u32> = locks.step_by(stall.every.max(1) as usize).copied().collect();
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
        Seed(0).fork_by_hash(encode(&self.system.source)).0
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
        *lock(&self.probes) = Some(code.probe(&places)?);
        let functions = own.iter().map(|function| (function.code.start, area_of(&function.name)));
        Some(WatchedCode { program: program.clone(), functions: functions.collect() })
    }

    fn remove_probes(&self, places: &[u32]) {
        if let Some((probes, (_, code))) = lock(&self.probes).as_ref().zip(self.program()) {
            code.remove_probes(probes, places);
        }
    }

    fn end_probes(&self) {
        *lock(&self.probes) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
