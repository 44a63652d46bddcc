//! Finds the function in which a node has panicked, and formats the backtrace that `RUST_BACKTRACE` asks for.
//!
//! The standard library gives access to frames only as text, so this module reads its `Display` format.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::collections::BTreeMap;
use std::fmt;
use std::panic::Location;
use std::sync::{Mutex, PoisonError};

/// The function of each place at which a node has panicked so far. Resolving a backtrace is slow.
static FUNCTIONS: Mutex<BTreeMap<String, Option<String>>> = Mutex::new(BTreeMap::new());

/// The place of a panic in this process.
pub(crate) struct PanicSite {
    /// The name of the file and the line, which are the same on every machine.
    pub location: String,
    /// The path of the file, the line and the column.
    place: String,
    /// `None` if the build has no debug information. A symbol alone may be that of a caller, after inlining.
    pub function: Option<String>,
    backtrace: Backtrace,
}

impl PanicSite {
    /// Call it from the panic hook, while the stack is intact.
    pub(crate) fn capture(location: &Location<'_>, needs_function: bool) -> PanicSite {
        let file = location.file().rsplit(['/', '\\']).next().unwrap_or_default();
        let (place, short) = (location.to_string(), format!("{file}:{}", location.line()));
        let find =
            || function_at(&needs_function.then(Backtrace::force_capture)?.to_string(), &short);
        let mut functions = FUNCTIONS.lock().unwrap_or_else(PoisonError::into_inner);
        let function = functions.entry(place.clone()).or_insert_with(find).clone();
        PanicSite { location: short, place, function, backtrace: Backtrace::capture() }
    }

    /// The place, and then the frames of the node if `RUST_BACKTRACE` is set.
    pub(crate) fn lines(&self) -> Vec<String> {
        if self.backtrace.status() != BacktraceStatus::Captured {
            return vec![format!("{}; RUST_BACKTRACE=1 shows the callers", self.place)];
        }
        let text = self.backtrace.to_string();
        [vec![self.place.clone()], describe_frames(&frames_of_node(&text))].concat()
    }
}

/// A function in a backtrace. With `debug = "line-tables-only"`, its name has no path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Frame<'a> {
    pub function: &'a str,
    /// The path of the file and the line, if there is debug information.
    pub place: Option<&'a str>,
}

impl Frame<'_> {
    /// Whether the function belongs to this crate, or implements one of its traits.
    pub(crate) fn is_of_crate(&self, name: &str) -> bool {
        let mut paths = self.function.trim_start_matches('<').split(" as ");
        let has_version = |rest: &str| rest.starts_with(|letter: char| letter.is_ascii_digit());
        let package = format!("{}-", name.replace('_', "-"));
        let mut directories = self.place.into_iter().flat_map(|place| place.split('/'));
        paths.any(|path| path.strip_prefix(name).is_some_and(|rest| rest.starts_with("::")))
            || directories
                .any(|directory| directory.strip_prefix(&package).is_some_and(has_version))
    }

    /// Whether the function belongs to the standard library.
    pub(crate) fn is_standard(&self) -> bool {
        let path = self.function.trim_start_matches('<');
        ["std::", "core::", "alloc::"].iter().any(|name| path.starts_with(name))
            || self.place.is_some_and(|it| it.starts_with("/rustc/") || it.contains("/rustlib/"))
    }

    /// Whether its source file is known, and Cargo has not downloaded it.
    fn is_of_user(&self) -> bool {
        let is_download =
            |place: &str| ["/registry/src/", "/git/checkouts/"].iter().any(|it| place.contains(it));
        !self.is_standard()
            && self.place.is_some_and(|place| !is_download(&place.replace('\\', "/")))
    }
}

impl fmt::Display for Frame<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.function)?;
        self.place.map_or(Ok(()), |place| write!(f, " at {place}"))
    }
}

/// The lines of a backtrace: the user's frames from the innermost, and then all others. A recursion takes one line.
#[must_use]
pub fn describe_frames(frames: &[Frame<'_>]) -> Vec<String> {
    let (own, others): (Vec<_>, Vec<_>) =
        frames.chunk_by(PartialEq::eq).partition(|calls| calls[0].is_of_user());
    let describe = |calls: &&[Frame<'_>]| match calls.len() {
        1 => calls[0].to_string(),
        count => format!("{} ({count} times)", calls[0]),
    };
    let heading = (!own.is_empty() && !others.is_empty())
        .then(|| "the other frames, from the innermost:".to_owned());
    own.iter().map(describe).chain(heading).chain(others.iter().map(describe)).collect()
}

pub(crate) fn parse_frames(backtrace: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(place), Some(frame)) => frame.place = Some(place),
            _ => frames
                .extend(line.split_once(": ").map(|(_, function)| Frame { function, place: None })),
        }
    }
    frames
}

/// Whether a frame outside of a node's own belongs to the simulator.
pub(crate) fn is_simulator(frame: &Frame<'_>) -> bool {
    frame.function.contains("schism_simulator::")
        || frame
            .place
            .is_some_and(|place| place.replace('\\', "/").contains("simulator/src/process.rs"))
}

/// The frames between those that raise the panic and those of the simulator, from the innermost.
fn frames_of_node(backtrace: &str) -> Vec<Frame<'_>> {
    let frames = parse_frames(backtrace);
    let is_raising = |frame: &Frame<'_>| {
        ["std::panicking::", "core::panicking::", "__rust_end_short_backtrace", "rust_begin_unwind"]
            .iter()
            .any(|part| frame.function.contains(part))
    };
    let hook = frames.iter().position(is_raising).unwrap_or(0);
    let own = frames.into_iter().skip(hook).skip_while(is_raising);
    own.take_while(|frame| !is_simulator(frame)).collect()
}

/// The name of the function whose frame is at a location such as `log.rs:7`, without its module and its type.
fn function_at(backtrace: &str, location: &str) -> Option<String> {
    let is_there = |frame: &&Frame<'_>| {
        let name = frame.place.and_then(|place| place.rsplit(['/', '\\']).next());
        name.and_then(|name| name.strip_prefix(location))
            .is_some_and(|column| column.is_empty() || column.starts_with(':'))
    };
    let frames = frames_of_node(backtrace);
    let mut depth = 0_u32;
    let outside_of_brackets = |letter: &char| {
        let was_inside = depth > 0;
        match letter {
            '<' | '{' => depth += 1,
            '>' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        !was_inside && depth == 0
    };
    let function = frames.iter().find(is_there)?.function.replace("->", "");
    let path: String = function.chars().filter(outside_of_brackets).collect();
    path.rsplit("::").find(|name| !name.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKTRACE: &str = "   0: schism_simulator::panic_site::PanicSite::capture
             at ./src/panic_site.rs:30:20
   1: std::panicking::panic_with_hook
   2: core::panicking::panic_fmt
             at /rustc/library/core/src/panicking.rs:75:14
   3: core::result::Result<T,E>::unwrap
             at /rustc/library/core/src/result.rs:1109:23
   4: store::log::decode<fn() -> u8>
             at ./src/log.rs:46:60
   5: <store::Store as schism_core::node::Node>::step::{{closure}}
             at ./src/log.rs:4:9
   6: schism_simulator::panic_guard::catch_panic
   7: main";

    #[test]
    fn a_backtrace_has_only_the_frames_of_the_node() {
        let frames = frames_of_node(BACKTRACE);
        assert_eq!(frames.len(), 3);
        assert_eq!(frames[0].function, "core::result::Result<T,E>::unwrap");
        assert_eq!(frames[2].place, Some("./src/log.rs:4:9"));
    }

    #[test]
    fn the_frames_of_the_user_come_first() {
        let lines = describe_frames(&frames_of_node(BACKTRACE));
        assert_eq!(lines[0], "store::log::decode<fn() -> u8> at ./src/log.rs:46:60");
        assert_eq!(lines[2], "the other frames, from the innermost:");
        assert!(lines[3].starts_with("core::result::Result<T,E>::unwrap"), "{lines:?}");
    }

    #[test]
    fn a_function_is_known_only_by_a_frame_at_the_line_of_the_panic() {
        for (location, function) in
            [("log.rs:46", Some("decode")), ("log.rs:4", Some("step")), ("log.rs:5", None)]
        {
            assert_eq!(function_at(BACKTRACE, location).as_deref(), function);
        }
    }
}
