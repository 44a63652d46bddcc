//! Notices nodes that use real clocks, files, sockets or threads, which no fault and no virtual time can reach. Such a
//! run cannot pass unless the check allows that, and neither can one in which these calls would go unnoticed.

use crate::panic_guard::is_in_node;
use crate::panic_site::{Frame, is_simulator, parse_frames};
use schism_core::fault::FaultKind;
use schism_hooks::escapes::{Observer, Resource};
use schism_recording::account::{DATA_ON_DISK, Escape};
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

/// For each resource that a run has used, the code that did so first.
type Escapes = BTreeMap<Resource, Caller>;

#[derive(Clone, PartialEq)]
enum Caller {
    Function(String),
    /// The executable has no symbols, so it may be a logger or an allocator.
    Unknown,
}

thread_local! {
    /// It needs no destructor, so any thread can read it at any time. It is `false` while a call is examined.
    static IS_WATCHED: Cell<bool> = const { Cell::new(false) };
    static ESCAPES: RefCell<Escapes> = const { RefCell::new(BTreeMap::new()) };
    /// The number of calls that are not examined, by the address of the stack.
    static SKIPPED: RefCell<BTreeMap<(Resource, usize), u32>> = const { RefCell::new(BTreeMap::new()) };
}

/// The caller for each list of return addresses so far, or `None` if its calls do not count. Resolving them is slow.
static CALLERS: Mutex<BTreeMap<Vec<usize>, Option<Caller>>> = Mutex::new(BTreeMap::new());

/// Watches the nodes of a run on this thread, until it is dropped.
pub(crate) struct Watch {
    /// The state of a run around this one.
    outer: (bool, Escapes),
    /// The resources whose use goes unnoticed.
    missed: &'static [Resource],
}

impl Watch {
    /// If `is_exact`, every call is examined.
    pub(crate) fn begin(is_wanted: bool, is_exact: bool) -> Watch {
        let observer = Observer { is_wanted: is_call_wanted, record: record_call };
        let missed = if is_wanted { schism_hooks::escapes::install(observer) } else { &[] };
        if is_exact {
            SKIPPED.take();
        }
        Watch { outer: (IS_WATCHED.replace(is_wanted), ESCAPES.take()), missed }
    }

    /// Adds the escapes so far to the remarks of the run. `uses_disk` says whether a node has written to `Io::disk`.
    pub(crate) fn report(&self, remarks: &mut Remarks, counts: &Counts, uses_disk: bool) {
        let escapes = ESCAPES.take();
        let mut unattributed = Vec::new();
        for (resource, caller) in &escapes {
            match (Use::of(*resource), caller) {
                (Some(kind), Caller::Function(function)) => {
                    remarks.notes.push(("caution", kind.describe(function)));
                    remarks.account.add_escape(kind.escape, kind.describe(function));
                }
                _ => unattributed.push(*resource),
            }
        }
        let undetected = describe_undetected(self.missed, &unattributed);
        undetected
            .into_iter()
            .for_each(|text| remarks.account.add_escape(Escape::Undetected, text));
        let is_used = |it: &Resource| matches!(escapes.get(it), Some(Caller::Function(_)));
        let keeps_data = [Resource::FileInput, Resource::FileOutput].iter().all(is_used);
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

/// The words for the use of a resource.
struct Use {
    escape: Escape,
    action: &'static str,
    effect: &'static str,
    replacement: &'static str,
}

impl Use {
    /// `None` for a file that is only written, such as a log, which has no effect on the node.
    const fn of(resource: Resource) -> Option<Use> {
        let (escape, action, effect, replacement) = match resource {
            Resource::Clock => (
                Escape::Clock,
                "reads a real clock (`Instant::now` or `SystemTime::now`)",
                "virtual time does not advance it",
                "`io.now()`",
            ),
            Resource::FileInput => {
                (Escape::Files, "reads a real file", "no disk fault hits it", "`io.disk()`")
            }
            Resource::FileOutput => return None,
            Resource::Socket => {
                (Escape::Sockets, "opens a real socket", "no network fault hits it", "`io.send`")
            }
            Resource::Thread => (
                Escape::Threads,
                "starts a real thread",
                "no crash or pause stops it",
                "`io.after` for background work",
            ),
        };
        Some(Use { escape, action, effect, replacement })
    }

    fn describe(&self, caller: &str) -> String {
        let Use { action, effect, replacement, .. } = self;
        format!(
            "a node {action} in `{caller}`, and {effect}; use {replacement}, or run the unchanged code with `schism-tokio`"
        )
    }
}

/// Says what a node may do unnoticed, if anything. Calls for the `unattributed` resources were seen, but not their callers.
fn describe_undetected(missed: &[Resource], unattributed: &[Resource]) -> Option<String> {
    let (resources, reason) = match missed {
        [] => (unattributed, "an executable with symbols"),
        _ => (missed, "x86-64 or AArch64 Linux, a dynamically linked glibc, and no sanitizer"),
    };
    let actions = Vec::from_iter(resources.iter().filter_map(|it| Some(Use::of(*it)?.action)));
    (!actions.is_empty()).then(|| {
        format!("Schism cannot tell whether a node {}; that needs {reason}", actions.join(" or "))
    })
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
fn find_caller(resource: Resource, addresses: &[usize]) -> Option<Caller> {
    let Some(innermost) = addresses.get(..1) else { return Some(Caller::Unknown) };
    let mut callers = CALLERS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = callers.get(innermost).or_else(|| callers.get(addresses)) {
        return known.clone();
    }
    let backtrace = Backtrace::force_capture().to_string();
    let frames = frames_of_caller(&backtrace);
    if frames.is_empty() {
        callers.insert(innermost.to_vec(), Some(Caller::Unknown));
        return Some(Caller::Unknown);
    }
    // Allocators read the clock, too, and not through the standard library.
    if resource == Resource::Clock && !frames.first().is_some_and(Frame::is_standard) {
        callers.insert(innermost.to_vec(), None);
        return None;
    }
    let caller = frames.iter().find(|frame| !frame.is_standard());
    let caller = caller.filter(|_| !frames.iter().any(is_logging));
    let caller = caller.map(|frame| Caller::Function(frame.to_string()));
    callers.insert(addresses.to_vec(), caller.clone());
    caller
}

/// The frames between the hook and the simulator. There are none if the executable has no symbols.
fn frames_of_caller(backtrace: &str) -> Vec<Frame<'_>> {
    let frames = parse_frames(backtrace);
    let is_hook = |frame: &Frame<'_>| {
        frame.function.starts_with("schism_hooks::escapes::")
            || frame.place.is_some_and(|place| place.contains("hooks/src/escapes.rs"))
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
    fn calls_that_are_missed_or_have_no_known_caller_are_undetected() {
        use Resource::{FileInput, FileOutput, Socket, Thread};
        assert_eq!(describe_undetected(&[], &[FileOutput]), None);
        assert_eq!(
            describe_undetected(&[], &[FileInput]).as_deref(),
            Some(
                "Schism cannot tell whether a node reads a real file; that needs an executable with symbols"
            )
        );
        assert_eq!(
            describe_undetected(&[Socket, Thread], &[FileInput]).as_deref(),
            Some(
                "Schism cannot tell whether a node opens a real socket or starts a real thread; that needs x86-64 \
                 or AArch64 Linux, a dynamically linked glibc, and no sanitizer"
            )
        );
    }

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
