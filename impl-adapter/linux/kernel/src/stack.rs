//! The stack of a thread, and the functions in it that identify a bug.
//!
//! The kernel only collects addresses. The test looks up their names, since it can keep those from run to run.

use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The number of functions that identify a failure. With more, each path to one bug would count as another bug.
const OWN_FUNCTIONS_MAX: usize = 2;
/// A function that is on a stack this often belongs to a recursion without end.
const RECURSION_MIN: usize = 24;
const LINES_MAX: usize = 24;

/// The libraries of compilers, without their versions.
const RUNTIME_LIBRARIES: &str = "ld libc libm libpthread libgcc_s libstdc++ libc++ libc++abi libstd libasan \
                                 liblsan libtsan libubsan libclang_rt";
/// The beginnings of the functions of these libraries and of the test, for programs that contain them.
const RUNTIME_PREFIXES: &str = "__ _start _Unwind _IO_ _int_ std:: core:: alloc:: rust_ runtime. pthread_ \
                                start_thread malloc_ tokio::runtime:: tokio::task:: schism_tokio:: \
                                schism_linux_";
const RUNTIME_FUNCTIONS: &str = "abort raise gsignal kill malloc calloc realloc free clone clone3";
/// Words in the names of functions through which a program ends for many reasons.
const FAILURE_WORDS: [&str; 5] = ["assert", "abort", "panic", "fatal", "backtrace"];

/// The calls that a thread is in, the innermost first.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stack(pub(crate) Vec<Call>);

/// One entry of a [`Stack`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Call {
    /// A place in a real file that outlives the machine. `module` is the name by which the program knows the file.
    InFile {
        module: String,
        path: PathBuf,
        offset: u64,
    },
    Named(Frame),
}

/// A call of a function, which may be inlined.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Frame {
    /// Without a symbol, the module and the start of the function, as in `server+0x1230`. Empty for generated code.
    pub function: String,
    /// The file name of the executable or the library.
    pub module: String,
    /// The address in the module, as addr2line(1) takes it.
    pub address: u64,
    /// The source file and the line.
    pub line: Option<String>,
}

/// A process of a node that has died of a [crash signal](crash_signal_name), or in a handler of one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Crash {
    /// The id of the process.
    pub process: i32,
    /// The id of the thread.
    pub thread: i32,
    /// The name by which it was started, without directories.
    pub program: String,
    /// The first signal. A handler may have ended the process in another way.
    pub signal: i32,
    /// The stack at that signal.
    pub stack: Stack,
    /// If the process has aborted, the text that it printed just before.
    pub last_output: String,
}

/// The name of a signal that shows a crash: one of glibc's "program error signals". `None` for all other signals.
#[must_use]
pub const fn crash_signal_name(signal: i32) -> Option<&'static str> {
    match signal {
        4 => Some("SIGILL"),
        // `__builtin_trap` raises this one on arm64, and the one above on x86-64.
        5 => Some("SIGTRAP"),
        6 => Some("SIGABRT"),
        7 => Some("SIGBUS"),
        8 => Some("SIGFPE"),
        11 => Some("SIGSEGV"),
        31 => Some("SIGSYS"),
        _ => None,
    }
}

impl Stack {
    /// Looks up the functions and lines. Only the first look at an address reads its file.
    #[must_use]
    pub fn frames(&self) -> Vec<Frame> {
        crate::linux::name_calls(&self.0)
    }
}

impl Frame {
    pub(crate) fn is_runtime_library(module: &str) -> bool {
        let library = module.split(['.', '-']).next().unwrap_or_default();
        RUNTIME_LIBRARIES.split(' ').any(|known| known == library)
    }

    /// Whether the function belongs to the program, and not to its runtime.
    #[must_use]
    pub fn is_own(&self) -> bool {
        let name = self.function.trim_start_matches('<');
        !(name.is_empty()
            || name.starts_with("operator ")
            || Frame::is_runtime_library(&self.module)
            || RUNTIME_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
            || RUNTIME_FUNCTIONS.split(' ').any(|function| function == name))
    }

    /// The function with its line, or else with its address.
    #[must_use]
    pub fn describe(&self) -> String {
        let Frame { function, module, address, line } = self;
        match line {
            _ if function.is_empty() => "generated or unknown code".to_owned(),
            Some(line) => format!("{function} at {line}"),
            None if function.contains("+0x") => format!("?? ({module}+{address:#x})"),
            None => format!("{function} ({module}+{address:#x})"),
        }
    }
}

/// The innermost functions of the program itself, which identify a failure.
#[must_use]
pub fn own_functions(frames: &[Frame]) -> Vec<String> {
    // Compilers name the parts and copies of a function after it.
    fn original(name: &str) -> &str {
        let suffixes = [".cold", ".part.", ".isra.", ".constprop.", ".lto_priv.", " [clone "];
        &name[..suffixes.iter().filter_map(|it| name.find(it)).min().unwrap_or(name.len())]
    }
    let mut names: Vec<&str> =
        frames.iter().filter(|frame| frame.is_own()).map(|it| original(&it.function)).collect();
    let repeats = |name: &&str| names.iter().filter(|it| *it == name).count() >= RECURSION_MIN;
    let mut recursion: Vec<&str> = names.iter().copied().filter(repeats).collect();
    if !recursion.is_empty() {
        // A stack can overflow in any function of the cycle, or in one that those call.
        recursion.sort_unstable();
        names = recursion;
    }
    names.dedup();
    let is_helper = |name: &&&str| {
        let name = name.rsplit("::").next().unwrap_or_default().to_lowercase();
        FAILURE_WORDS.iter().any(|word| name.contains(word))
    };
    let helpers = names.iter().take_while(is_helper).count();
    names.into_iter().take(helpers + OWN_FUNCTIONS_MAX).map(str::to_owned).collect()
}

/// The lines of a backtrace. A recursion takes one line, and the code that starts a thread takes none.
#[must_use]
pub fn describe_frames(frames: &[Frame]) -> Vec<String> {
    const RUNTIME_FRAMES_MAX: usize = 4;
    let start = frames.iter().position(Frame::is_own).unwrap_or(0);
    let end = frames.iter().rposition(Frame::is_own).map_or(frames.len(), |last| last + 1);
    let describe = |calls: &[Frame]| match calls.len() {
        1 => calls[0].describe(),
        count => format!("{} ({count} times)", calls[0].describe()),
    };
    let shown = &frames[start.saturating_sub(RUNTIME_FRAMES_MAX)..end];
    let mut lines: Vec<String> = shown.chunk_by(PartialEq::eq).map(describe).collect();
    if lines.len() > LINES_MAX {
        lines.truncate(LINES_MAX);
        lines.push("...".to_owned());
    }
    lines
}
