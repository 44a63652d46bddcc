//! Reports the panics of a node, and turns their addresses into a backtrace.
//!
//! A node only collects addresses, which needs no system call. The test has loaded the same executable, and
//! looks up their names once a report needs them. So a backtrace never changes a run, and costs a search
//! nothing.

use crate::program::{Notice, is_in_test};
use schism_linux_kernel::{Output, guest};
use schism_simulator::panic_site;
use schism_simulator::panic_site::Frame;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Maximum number of frames, from the innermost one.
const FRAMES_MAX: usize = 200;
/// Stands for a frame that is not in the executable.
const ELSEWHERE: i32 = i32::MIN;
const WITHOUT_SYMBOLS: &str = "a shared library, or code without symbols";

/// The beginnings of names that a backtrace leaves out.
const HIDDEN: [&str; 8] = [
    "std::",
    "core::",
    "alloc::",
    "__rust",
    "rust_begin_unwind",
    "backtrace::",
    "schism_tokio",
    "schism_linux_",
];
/// The beginnings of names that it leaves out at its outer end.
const SCHEDULER: [&str; 2] = ["tokio::runtime::", "tokio::task::"];

static HAS_MAIN_ENDED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// Whether a panic of this thread is no failure.
    static IS_PANIC_EXPECTED: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread compares a store with its model.
    static IS_COMPARING: Cell<bool> = const { Cell::new(false) };
}

/// A panic in a node.
#[derive(Serialize, Deserialize)]
pub(crate) struct NodePanic {
    pub message: String,
    /// The name of the file and the line, which identify the failure.
    pub location: String,
    /// The whole path, the line and the column.
    pub place: String,
    /// Whether the thread belongs to the test. No claim excuses its panic.
    pub is_in_test: bool,
    /// Whether the thread was comparing a store with its model.
    pub is_in_comparison: bool,
    pub frames: Vec<i32>,
}

/// The meaning of a panic for a store.
pub(crate) enum PanicCause {
    /// The store may have returned an error, which a disk error excuses.
    Error,
    WrongData,
    /// A comparison has panicked with this message of the user, which could mean either.
    Unclear(String),
}

impl NodePanic {
    pub(crate) fn cause(&self) -> PanicCause {
        let mut functions = self.frames.iter().flat_map(|frame| resolve(*frame));
        if !self.is_in_comparison
            || ["Err(", "`Err`", "is_ok()"].iter().any(|it| self.message.contains(it))
        {
            PanicCause::Error
        } else if self.message.starts_with("assertion ") {
            PanicCause::WrongData
        } else if functions.any(|(name, _)| name.ends_with("result::unwrap_failed")) {
            PanicCause::Error
        } else {
            PanicCause::Unclear(self.message.clone())
        }
    }
}

/// Makes this node report its failures to the test.
pub(crate) fn begin_reports() {
    guest::report_failures(report_panic, || {
        let reason = "replaced the panic hook of the test, which happens with link-time \
                      optimisation; set `lto = false` for tests";
        guest::emit(&Output::Unsupported(reason.to_owned()));
    });
}

/// Tasks often panic because others are cancelled. The process is about to end anyway.
pub(crate) fn ignore_later_panics() {
    HAS_MAIN_ENDED.store(true, Relaxed);
}

/// Returns the message of a panic in `code`, which is not reported.
#[cfg(feature = "state-machine")]
pub(crate) fn catch_quietly(code: impl FnOnce()) -> Result<(), String> {
    IS_PANIC_EXPECTED.set(true);
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(code));
    IS_PANIC_EXPECTED.set(false);
    result.map_err(|payload| message_of(&*payload))
}

/// Runs code in which a failed assertion means that a store has returned wrong data.
#[cfg(feature = "state-machine")]
pub(crate) fn compare(code: impl FnOnce()) {
    IS_COMPARING.set(true);
    code();
    IS_COMPARING.set(false);
}

fn message_of(payload: &dyn std::any::Any) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let message = text.or_else(|| payload.downcast_ref::<&str>().copied());
    message.unwrap_or("a panic without a message").to_owned()
}

fn report_panic(info: &PanicHookInfo<'_>) {
    if HAS_MAIN_ENDED.load(Relaxed) || IS_PANIC_EXPECTED.get() {
        return;
    }
    guest::show_panic();
    let location = info.location().map_or_else(String::new, |place| {
        format!("{}:{}", place.file().rsplit('/').next().unwrap_or_default(), place.line())
    });
    Notice::Panicked(NodePanic {
        is_in_comparison: IS_COMPARING.get(),
        message: message_of(info.payload()),
        location,
        place: info.location().map_or_else(String::new, ToString::to_string),
        is_in_test: is_in_test(),
        frames: collect_frames(&mut [0; FRAMES_MAX]).to_vec(),
    })
    .send();
}

/// An address in the executable. The distances from it are equal in all processes.
fn origin() -> usize {
    std::ptr::from_ref(&HAS_MAIN_ENDED).addr()
}

/// The distances of the running thread's return addresses from [`origin`].
fn collect_frames(frames: &mut [i32; FRAMES_MAX]) -> &[i32] {
    let mut count = 0;
    backtrace::trace(|frame| {
        let distance = frame.ip().addr().wrapping_sub(origin()) as isize;
        frames[count] = distance.try_into().unwrap_or(ELSEWHERE);
        count += 1;
        count < FRAMES_MAX
    });
    &frames[..count]
}

/// The functions of a frame, which are several if some were inlined. With debug information, each has its
/// file and line.
fn resolve(frame: i32) -> Vec<(String, Option<String>)> {
    let mut functions = Vec::new();
    if frame != ELSEWHERE {
        let address =
            std::ptr::without_provenance_mut(origin().wrapping_add_signed(frame as isize));
        backtrace::resolve(address, |symbol| {
            let place = symbol.filename().zip(symbol.lineno());
            let place = place.map(|(file, line)| format!("{}:{line}", file.display()));
            functions.extend(symbol.name().map(|name| (format!("{name:#}"), place)));
        });
    }
    if functions.is_empty() { vec![(WITHOUT_SYMBOLS.to_owned(), None)] } else { functions }
}

fn begins_with(frame: &Frame<'_>, names: &[&str]) -> bool {
    names.iter().any(|name| frame.function.trim_start_matches('<').starts_with(name))
}

/// With little debug information, only its file shows where a function belongs.
fn is_hidden(frame: &Frame<'_>) -> bool {
    let directories = ["/rustc/", concat!(env!("CARGO_MANIFEST_DIR"), "/src/")];
    begins_with(frame, &HIDDEN)
        || frame.place.is_some_and(|place| directories.iter().any(|it| place.starts_with(it)))
}

/// The lines of a backtrace.
pub(crate) fn describe_frames(addresses: &[i32]) -> Vec<String> {
    let functions: Vec<_> = addresses.iter().flat_map(|address| resolve(*address)).collect();
    let mut frames: Vec<Frame<'_>> = functions
        .iter()
        .map(|(function, place)| Frame { function, place: place.as_deref() })
        .take_while(|frame| !frame.function.contains("__rust_begin_short_backtrace"))
        .filter(|frame| !is_hidden(frame))
        .collect();
    while frames.pop_if(|frame| begins_with(frame, &SCHEDULER)).is_some() {}
    frames.dedup_by(|one, other| one == other && one.function == WITHOUT_SYMBOLS);
    panic_site::describe_frames(&frames)
}
