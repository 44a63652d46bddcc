//! Finds out whether the programs of a check can report what a sanitizer once found in them.

use crate::engine::subject::Subject;
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::conditions::ProgramFile;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

pub(super) const UNDEFINED_BEHAVIOUR: &str = "UndefinedBehaviorSanitizer";

/// The entry points of the runtimes of GCC, Clang and Go, each with its tool.
const ENTRY_POINTS: [(&str, &str); 6] = [
    ("asan_init", "AddressSanitizer"),
    ("tsan_init", "ThreadSanitizer"),
    ("msan_init", "MemorySanitizer"),
    ("lsan_init", "LeakSanitizer"),
    ("ubsan_handle", UNDEFINED_BEHAVIOUR),
    ("tsan_go_", "ThreadSanitizer"),
];

/// The sanitizers with which the programs of a check were built.
#[derive(Clone, Default)]
pub(super) struct Instrumentation {
    pub tools: BTreeSet<&'static str>,
    /// Whether a script or an image may start other programs.
    pub is_incomplete: bool,
}

pub(super) fn instrumentation(subject: &Subject<AnyNode>) -> Instrumentation {
    /// Each neighbour of a failure asks, and programs can be large.
    static KNOWN: Mutex<BTreeMap<u64, Instrumentation>> = Mutex::new(BTreeMap::new());
    let of_file = |file: &ProgramFile| {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(file.digest.0).or_insert_with(|| read_instrumentation(&file.path)).clone()
    };
    let files = subject.programs.iter().flat_map(|programs| programs.files());
    let all: Vec<Instrumentation> = files.map(of_file).collect();
    Instrumentation {
        is_incomplete: all.is_empty() || all.iter().any(|it| it.is_incomplete),
        tools: all.into_iter().flat_map(|it| it.tools).collect(),
    }
}

fn read_instrumentation(path: &str) -> Instrumentation {
    let Some(bytes) = std::fs::read(path).ok().filter(|it| it.starts_with(b"\x7fELF")) else {
        return Instrumentation { is_incomplete: true, ..Instrumentation::default() };
    };
    let rests = (2..bytes.len()).filter(|at| bytes[at - 2..*at] == *b"__").map(|at| &bytes[at..]);
    let tool_of = |rest: &[u8]| {
        let entry = ENTRY_POINTS.iter().find(|(name, _)| rest.starts_with(name.as_bytes()));
        entry.map(|(_, tool)| *tool)
    };
    Instrumentation { tools: rests.filter_map(tool_of).collect(), is_incomplete: false }
}
