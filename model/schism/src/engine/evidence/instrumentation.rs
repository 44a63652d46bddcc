//! Finds out whether the programs of a check can report what a sanitizer once found in them.

use crate::engine::subject::Subject;
use schism_search::any_node::AnyNode;
use schism_search::saved_failure::conditions::ProgramFile;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Whether the programs of a check were built with a sanitizer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Instrumentation {
    None,
    /// A script or an image may start other programs.
    Unknown,
    Sanitizer,
}

pub(super) fn instrumentation(subject: &Subject<AnyNode>) -> Instrumentation {
    /// Each neighbour of a failure asks, and programs can be large.
    static KNOWN: Mutex<BTreeMap<u64, Instrumentation>> = Mutex::new(BTreeMap::new());
    let of_file = |file: &ProgramFile| {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        *known.entry(file.digest.0).or_insert_with(|| read_instrumentation(&file.path))
    };
    let files = subject.programs.iter().flat_map(|programs| programs.files());
    files.map(of_file).max().unwrap_or(Instrumentation::Unknown)
}

/// Looks for the entry points of the runtimes of GCC, Clang and Go.
fn read_instrumentation(path: &str) -> Instrumentation {
    const NAMES: [&[u8]; 6] =
        [b"asan_init", b"tsan_init", b"msan_init", b"lsan_init", b"ubsan_handle", b"tsan_go_"];
    let Some(bytes) = std::fs::read(path).ok().filter(|it| it.starts_with(b"\x7fELF")) else {
        return Instrumentation::Unknown;
    };
    let mut rests =
        (2..bytes.len()).filter(|at| bytes[at - 2..*at] == *b"__").map(|at| &bytes[at..]);
    match rests.any(|rest| NAMES.iter().any(|name| rest.starts_with(name))) {
        true => Instrumentation::Sanitizer,
        false => Instrumentation::None,
    }
}
