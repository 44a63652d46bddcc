//! Notices nodes that use real clocks, files, sockets or threads, which no fault and no virtual time can reach. The
//! result of such a run gets a caution that names the way out.

use crate::panic_guard::is_in_node;
use crate::panic_site::{Frame, is_simulator, parse_frames};
use schism_core::fault::FaultKind;
use schism_escapes::{Observer, Resource};
use schism_recording::account::DATA_ON_DISK;
use schism_recording::behaviour::{Entry, Topic};
use schism_recording::trace::{Counts, Remarks};
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Unwinding the stack takes longer than logging a line. So if the last call at some depth of the stack did not count,
/// only one in this many of the next calls at that depth is examined.
const EXAMINE_ONE_IN: u32 = 256;
/// The crates that pass log lines to their writers, which add the time and open files.
const LOGGING_CRATES: [&str; 4] = ["log", "slog", "tracing_core", "tracing_subscriber"];

/// For each resource that a run has used, the function that did so first.
type Escapes = BTreeMap<Resource, String>;

thread_local! {
    /// It needs no destructor, so any thread can read it at any time. It is `false` while a call is examined.
    static IS_WATCHED: Cell<bool> = const { Cell::new(false) };
    static ESCAPES: RefCell<Escapes> = const { RefCell::new(BTreeMap::new()) };
    /// The number of calls that are not examined, by the address of the stack.
    static SKIPPED: RefCell<BTreeMap<(Resource, usize), u32>> = const { RefCell::new(BTreeMap::new()) };
}

/// The caller for each list of return addresses so far, or `None` if its calls do not count. Resolving them is slow.
static CALLERS: Mutex<BTreeMap<Vec<usize>, Option<String>>> = Mutex::new(BTreeMap::new());

/// Watches the nodes of a run on this thread, until it is dropped.
pub(crate) struct Watch {
    /// The state of a run around this one.
    outer: (bool, Escapes),
}

impl Watch {
    /// If `is_exact`, every call is examined.
    pub(crate) fn begin(is_wanted: bool, is_exact: bool) -> Watch {
        if is_wanted {
            schism_escapes::install(Observer { is_wanted: is_call_wanted, record: record_call });
        }
        if is_exact {
            SKIPPED.take();
        }
        Watch { outer: (IS_WATCHED.replace(is_wanted), ESCAPES.take()) }
    }

    /// Adds the escapes so far to the remarks of the run. `uses_disk` says whether a node has written to `Io::disk`.
    pub(crate) fn report(&self, remarks: &mut Remarks, counts: &Counts, uses_disk: bool) {
        let escapes = ESCAPES.take();
        for (resource, caller) in &escapes {
            let Some((name, text)) = describe(*resource, caller) else { continue };
            remarks.notes.push(("caution", text.clone()));
            remarks.account.add(
                Topic::Escape,
                name,
                &Entry { note: Some(text), ..Entry::once(true) },
            );
        }
        let keeps_data =
            [Resource::FileInput, Resource::FileOutput].iter().all(|it| escapes.contains_key(it));
        if keeps_data && counts.faults[FaultKind::PowerLoss as usize] > 0 {
            remarks.account.add(Topic::Detection, DATA_ON_DISK, &Entry::once(uses_disk));
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        IS_WATCHED.set(self.outer.0);
        ESCAPES.set(std::mem::take(&mut self.outer.1));
    }
}

/// The name of an escape, and its caution. A file that is only written, such as a log, has no effect on the node.
fn describe(resource: Resource, caller: &str) -> Option<(&'static str, String)> {
    let (name, action, effect, replacement) = match resource {
        Resource::Clock => (
            "clock",
            "reads a real clock (`Instant::now` or `SystemTime::now`)",
            "virtual time does not advance it",
            "`io.now()`",
        ),
        Resource::FileInput => {
            ("files", "reads a real file", "no disk fault hits it", "`io.disk()`")
        }
        Resource::FileOutput => return None,
        Resource::Socket => {
            ("sockets", "opens a real socket", "no network fault hits it", "`io.send`")
        }
        Resource::Thread => (
            "threads",
            "starts a real thread",
            "no crash or pause stops it",
            "`io.after` for background work",
        ),
    };
    let text = format!(
        "a node {action} in `{caller}`, and {effect}; use {replacement}, or run the unchanged code with `schism-tokio`"
    );
    Some((name, text))
}

/// Calls `work` unless the thread is not watched. The calls of `work` itself, or of its allocator, are ignored.
fn while_watched(work: impl FnOnce() -> bool) -> bool {
    if !IS_WATCHED.replace(false) {
        return false;
    }
    let result = work();
    IS_WATCHED.set(true);
    result
}

fn is_call_wanted(resource: Resource, stack: usize) -> bool {
    while_watched(|| {
        // The panic hook reads the executable.
        if !is_in_node()
            || std::thread::panicking()
            || ESCAPES.with_borrow(|it| it.contains_key(&resource))
        {
            return false;
        }
        SKIPPED.with_borrow_mut(|skipped| match skipped.get_mut(&(resource, stack)) {
            Some(left @ 1..) => {
                *left -= 1;
                false
            }
            _ => true,
        })
    })
}

fn record_call(resource: Resource, stack: usize, addresses: &[usize]) {
    while_watched(|| {
        match find_caller(resource, addresses) {
            Some(caller) => _ = ESCAPES.with_borrow_mut(|it| it.insert(resource, caller)),
            None => {
                _ = SKIPPED.with_borrow_mut(|it| it.insert((resource, stack), EXAMINE_ONE_IN - 1));
            }
        }
        true
    });
}

/// The innermost function outside of the standard library, if the call counts.
fn find_caller(resource: Resource, addresses: &[usize]) -> Option<String> {
    let innermost = addresses.get(..1)?;
    let mut callers = CALLERS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = callers.get(innermost).or_else(|| callers.get(addresses)) {
        return known.clone();
    }
    let backtrace = Backtrace::force_capture().to_string();
    let frames = frames_of_caller(&backtrace);
    // Allocators read the clock, too, and not through the standard library.
    if resource == Resource::Clock && !frames.first().is_some_and(Frame::is_standard) {
        callers.insert(innermost.to_vec(), None);
        return None;
    }
    let caller = frames.iter().find(|frame| !frame.is_standard());
    let caller = caller.filter(|_| !frames.iter().any(is_logging)).map(Frame::to_string);
    callers.insert(addresses.to_vec(), caller.clone());
    caller
}

/// The frames between the hook and the simulator. There are none if the executable has no symbols.
fn frames_of_caller(backtrace: &str) -> Vec<Frame<'_>> {
    let frames = parse_frames(backtrace);
    let is_hook = |frame: &Frame<'_>| {
        frame.function.starts_with("schism_escapes::")
            || frame.place.is_some_and(|place| place.contains("escapes/src/lib.rs"))
    };
    let start = frames.iter().rposition(is_hook).map_or(frames.len(), |hook| hook + 1);
    frames.into_iter().skip(start).take_while(|frame| !is_simulator(frame)).collect()
}

fn is_logging(frame: &Frame<'_>) -> bool {
    // That function only sets the subscriber for other code.
    !frame.function.contains("with_default")
        && LOGGING_CRATES.iter().any(|name| frame.is_of_crate(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logger_is_known_by_its_trait_or_its_source_file() {
        for (function, place, logs) in [
            ("<env_logger::Logger as log::Log>::log", None, true),
            ("tracing_core::event::Event::dispatch", None, true),
            (
                "log_impl<GlobalLogger>",
                Some("/registry/src/index/log-0.4.28/src/__private_api.rs:81:12"),
                true,
            ),
            (
                "on_event<Registry>",
                Some("/registry/src/index/tracing-subscriber-0.3.20/src/fmt.rs:9:1"),
                true,
            ),
            ("tracing_core::dispatcher::with_default", None, false),
            ("store::log::Log::append", Some("./src/log.rs:4:9"), false),
            ("append", Some("/registry/src/index/log-store-0.1.0/src/lib.rs:4:9"), false),
        ] {
            assert_eq!(is_logging(&Frame { function, place }), logs, "{function}");
        }
    }
}
