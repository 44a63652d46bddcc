//! Reads the reports of the sanitizers of GCC, Clang and Rust, and those of Go's race detector.

use crate::defect::{Defect, DefectKind, place_in};
use schism_linux_kernel::{Frame, own_functions};

const GO_DETECTOR: &str = "Go's race detector";
const UNDEFINED_BEHAVIOUR: &str = "UndefinedBehaviorSanitizer";
/// Interpreters and Go print their own errors in the form of that sanitizer. So a line counts only if it names a file
/// of the C family, or if its message has words that only the sanitizer uses.
const C_EXTENSIONS: &str = "c h cc hh cp cpp hpp cxx hxx c++ h++ cppm ccm cxxm ixx tcc tpp txx ipp inl inc cu cuh \
                            y l m mm";
const SANITIZER_WORDS: [&str; 6] = [
    "cannot be represented in type",
    "out of bounds for type",
    "null pointer of type",
    "misaligned address",
    "shift exponent",
    "not a valid value for type",
];
/// A report without a last line ends after this number of lines.
const LINES_MAX: usize = 600;
/// The number of stacks that are quoted, and the number of frames of each.
const STACKS_MAX: usize = 3;
const FRAMES_MAX: usize = 6;

/// A report whose first line has been read.
pub(crate) struct Report {
    tool: String,
    /// Such as `heap-use-after-free`.
    kind: String,
    lines: Vec<String>,
}

/// The words of a message before its first value.
fn kind_of(message: &str) -> &str {
    let ends = [" on ", " (", ":", " 0x", " in thread"].iter().filter_map(|end| message.find(end));
    message[..ends.min().unwrap_or(message.len())].trim()
}

/// Reads a line such as `a.c:3:7: runtime error: division by zero`, which is a whole report.
pub(crate) fn read_undefined_behaviour(line: &str) -> Option<Defect> {
    let (position, message) = line.split_once(": runtime error: ")?;
    let mut parts = position.rsplit([' ', '/']).next()?.split(':');
    let (file, row, column) = (parts.next()?, parts.next()?, parts.next()?);
    row.parse::<u32>().and(column.parse::<u32>()).ok()?;
    let is_c = match file.rsplit_once('.') {
        Some((_, extension)) => {
            C_EXTENSIONS.split(' ').any(|it| it.eq_ignore_ascii_case(extension))
        }
        // The standard headers of C++ have no extension, but neither has a time of day.
        None => file.contains(char::is_alphabetic) && !file.starts_with(char::is_numeric),
    };
    (is_c || SANITIZER_WORDS.iter().any(|words| message.contains(words))).then(|| {
        let summary = format!("has a report of {UNDEFINED_BEHAVIOUR}");
        Defect {
            place: format!("at {file}:{row}"),
            lines: vec![line.to_owned()],
            ..Defect::new(DefectKind::Sanitizer, kind_of(message), summary)
        }
    })
}

/// Reads `#0 0x55 in f a.c:3`, `#0 f a.c:3 (server+0x12)` or `#0 0x55 (/bin/server+0x12)`.
fn read_frame(line: &str) -> Option<Frame> {
    let (number, mut rest) = line.trim().strip_prefix('#')?.split_once(' ')?;
    number.parse::<u32>().ok()?;
    if rest.starts_with("0x") {
        rest = rest.split_once(' ')?.1.trim_start().trim_start_matches("in ");
    }
    let rest = rest.split(" (BuildId").next()?;
    let in_module = rest.strip_suffix(')').and_then(|it| it.rsplit_once('('));
    let (rest, address) = in_module.filter(|(_, it)| it.contains("+0x")).unwrap_or((rest, ""));
    let address = address.rsplit('/').next()?;
    let is_source = |word: &str| word == "<null>" || word.contains(['/', '.']);
    let with_source = rest.trim().rsplit_once(' ').filter(|(_, last)| is_source(last));
    let (function, source) = with_source.unwrap_or((rest.trim(), ""));
    let function = function.replace("(anonymous namespace)::", "");
    let function = match function.split('(').next()? {
        _ if source.contains("libsanitizer/") || source.contains("compiler-rt/") => "",
        "" | "<null>" => address,
        name => name,
    };
    let module = address.split("+0x").next()?.to_owned();
    Some(Frame { function: function.to_owned(), module, ..Frame::default() })
}

/// Reads `  main.(*Store).put()`. The next line has its source.
fn read_go_frame(line: &str) -> Option<Frame> {
    let function = line.strip_prefix("  ")?.strip_suffix("()")?.to_owned();
    Some(Frame { function, ..Frame::default() })
}

impl Report {
    /// Returns `None` unless this is the first line of a report.
    pub(crate) fn begin(line: &str) -> Option<Report> {
        let (tool, kind) = if line == "WARNING: DATA RACE" {
            (GO_DETECTOR, "data race")
        } else {
            let (tool, message) = match line.split_once("==ERROR: ") {
                Some((_, rest)) => {
                    rest.split_once(": ").filter(|it| it.0.ends_with("Sanitizer"))?
                }
                // The other warnings are about the sanitizer itself.
                None => line.split_once("WARNING: ")?.1.split_once(": ").filter(|it| match it {
                    ("ThreadSanitizer", message) => message.contains("(pid="),
                    ("MemorySanitizer", message) => message.starts_with("use-of-"),
                    _ => false,
                })?,
            };
            // That is an exit like that of any program without memory.
            (!message.contains("out of memory")).then_some((tool, kind_of(message)))?
        };
        Some(Report { tool: tool.to_owned(), kind: kind.to_owned(), lines: vec![line.to_owned()] })
    }

    /// Adds a line, and returns whether the report is complete.
    pub(crate) fn read(&mut self, line: &str) -> bool {
        self.lines.push(line.to_owned());
        line.contains("SUMMARY: ")
            || line.ends_with("==ABORTING")
            || line.ends_with("==================")
            || self.lines.len() >= LINES_MAX
    }

    /// The stacks, and the lines up to the end of the last one.
    fn read_stacks(&self) -> (Vec<Vec<Frame>>, Vec<String>) {
        let is_go = self.tool == GO_DETECTOR;
        let (mut stacks, mut quoted) = (Vec::<Vec<Frame>>::new(), Vec::new());
        let (mut depth, mut end) = (0, 1);
        for line in self.lines.iter().filter(|line| !line.trim().is_empty()) {
            match if is_go { read_go_frame(line) } else { read_frame(line) } {
                Some(frame) => {
                    // The lines of other threads can interrupt a stack.
                    let is_first = if is_go { depth == 0 } else { line.trim().starts_with("#0 ") };
                    if is_first && stacks.len() == STACKS_MAX {
                        break;
                    }
                    stacks.extend(is_first.then(Vec::new));
                    let Some(stack) = stacks.last_mut() else { continue };
                    stack.push(frame);
                    depth = stack.len();
                }
                None if is_go && line.starts_with(' ') => {}
                None => depth = 0,
            }
            quoted.extend((depth <= FRAMES_MAX).then(|| line.clone()));
            if depth > 0 {
                end = quoted.len();
            }
        }
        quoted.truncate(end);
        (stacks, quoted)
    }

    pub(crate) fn to_defect(&self) -> Defect {
        let (stacks, lines) = self.read_stacks();
        let mut functions = stacks.iter().map(|stack| own_functions(stack));
        let place = if self.kind == "data race" {
            // Either access can come first.
            let mut both = Vec::from_iter(functions.take(2).filter_map(|it| it.into_iter().next()));
            both.sort();
            both.dedup();
            place_in(&both, " and ")
        } else {
            place_in(&functions.next().unwrap_or_default(), " < ")
        };
        let summary = format!("has a report of {} ({})", self.tool, self.kind);
        Defect { place, lines, ..Defect::new(DefectKind::Sanitizer, &self.kind, summary) }
    }
}
