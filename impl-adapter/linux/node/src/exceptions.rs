//! Recognises the reports that runtimes print for an uncaught exception or a panic. Only their banners count: a
//! stack trace alone may be that of an exception which the program has handled and logged.

use schism::NodeId;
use schism_core::warning::{Warning, WarningKind, Weight};
use schism_history::internal::failure_name::message_pattern;
use schism_linux_kernel::Circumstances;
use schism_linux_types::without_colours;

/// The words that precede the traceback of an uncaught exception in Python, each with the code
/// that it has ended.
const PYTHON_BANNERS: [(&str, &str); 8] = [
    ("Exception in thread ", "a thread"),
    ("Exception ignored in thread started by", "a thread"),
    ("Exception occurred during processing of request from", HANDLER),
    ("Exception happened during processing of request from", HANDLER),
    ("Exception in ASGI application", HANDLER),
    ("Unhandled exception in client_connected_cb", HANDLER),
    ("Task exception was never retrieved", "a task"),
    ("Exception in callback ", "a callback"),
];
const HANDLER: &str = "a request handler";
/// A thread whose banner follows other text, such as a progress bar. A logger could print the same for a handled error.
const LIKELY_THREAD: &str = "a thread, it seems";
/// Python's servers end the handler of a client that has left by one of these.
const DISCONNECTS: [&str; 3] =
    ["BrokenPipeError", "ConnectionResetError", "ConnectionAbortedError"];
/// The traceback of an exception group has more words before these, and a margin before each line.
const TRACEBACK: &str = "Traceback (most recent call last):";
const GROUP_MARGIN: &str = "  | ";
/// Python prints one of these lines between two exceptions of a chain. Only the last exception is uncaught.
const CHAIN_LINKS: [&str; 2] = [
    "During handling of the above exception, another exception occurred:",
    "The above exception was the direct cause of the following exception:",
];
/// The most lines between a banner and its traceback.
const GAP_MAX: usize = 4;
/// The most characters that are kept of a line.
const TEXT_MAX: usize = 200;

/// The part of a report that the next line may be.
#[derive(Default)]
enum Expected {
    #[default]
    Banner,
    PythonTraceback {
        ended: &'static str,
        lines_left: usize,
    },
    /// Holds the last frame so far.
    PythonFrame {
        ended: &'static str,
        frame: String,
    },
    /// An exception is complete, and another one of its chain may follow.
    PythonChain {
        ended: &'static str,
        lines_left: usize,
        /// Whether the exception is the last entry of [`Exceptions::found`].
        is_listed: bool,
    },
    /// Holds the exception with its message.
    JavaFrame(String),
    /// Holds the place of the panic.
    RustMessage(String),
    RubyMessage,
}

/// Reads the output of one node, line by line.
#[derive(Default)]
pub(crate) struct Exceptions {
    expected: Expected,
    /// The cause, the text and the greatest possible weight of each complete report.
    found: Vec<(String, String, Weight)>,
}

impl Exceptions {
    /// Reads the next line.
    pub(crate) fn read(&mut self, line: &str) {
        let may_be_banner = || line.contains("xception") || line.contains("panic");
        if matches!(self.expected, Expected::Banner) && !may_be_banner() {
            return;
        }
        let line = without_colours(line);
        let line = line.trim_end();
        let expected = std::mem::take(&mut self.expected);
        self.expected =
            self.continue_report(expected, line).unwrap_or_else(|| self.read_banner(line));
    }

    /// Returns the warnings since the last call.
    pub(crate) fn take(&mut self, node: NodeId) -> Vec<Warning> {
        if let Expected::PythonChain { is_listed, .. } = &mut self.expected {
            *is_listed = false;
        }
        let warning = |(cause, text, weight)| {
            Warning::new(WarningKind::Exception, node, cause, text).with_weight(weight)
        };
        self.found.drain(..).map(warning).collect()
    }

    fn read_banner(&mut self, line: &str) -> Expected {
        let java = line.strip_prefix("Exception in thread \"").and_then(|it| it.split_once("\" "));
        let rust = line.strip_prefix("thread '").and_then(|it| it.split_once(" panicked at "));
        let go = ["http: panic serving ", "http2: panic serving "]
            .into_iter()
            .find_map(|banner| line.split_once(banner)?.1.split_once(": "));
        if let Some((_, exception)) = java {
            return Expected::JavaFrame(shorten(exception));
        } else if let Some((_, place)) = rust {
            return Expected::RustMessage(shorten(place.trim_end_matches(':')));
        } else if let Some((_, message)) = go {
            let text = format!("recovered from a panic in {HANDLER}: {}", shorten(message));
            self.found.push((message_pattern(message), text, Weight::NeedsFault));
        } else if line.ends_with("terminated with exception (report_on_exception is true):") {
            return Expected::RubyMessage;
        }
        // The module `threading` prints its banner by itself. The others may go through a logger.
        let has = |(banner, ended): &(&str, &str)| match *ended {
            "a thread" => line.starts_with(banner),
            _ => line.contains(banner),
        };
        let follows_text = line.ends_with(':') && line.contains(PYTHON_BANNERS[0].0);
        let ended = PYTHON_BANNERS.into_iter().find(has).map(|(_, ended)| ended);
        match ended.or(follows_text.then_some(LIKELY_THREAD)) {
            Some(ended) => Expected::PythonTraceback { ended, lines_left: GAP_MAX },
            None => Expected::Banner,
        }
    }

    /// Returns `None` if the report has ended, so that the line may begin another.
    fn continue_report(&mut self, expected: Expected, line: &str) -> Option<Expected> {
        match expected {
            Expected::Banner => {}
            Expected::PythonTraceback { ended, .. } if line.ends_with(TRACEBACK) => {
                return Some(Expected::PythonFrame { ended, frame: String::new() });
            }
            Expected::PythonTraceback { ended, lines_left } => {
                let lines_left = lines_left.checked_sub(1)?;
                return Some(Expected::PythonTraceback { ended, lines_left });
            }
            Expected::PythonFrame { ended, frame } => {
                let line = line.strip_prefix(GROUP_MARGIN).unwrap_or(line);
                let class = class_of(line);
                let is_name = |letter: char| letter.is_alphanumeric() || "._<>".contains(letter);
                if !class.starts_with(|it: char| it.is_alphabetic() || it == '_')
                    || !class.chars().all(is_name)
                {
                    // Other threads may print in between.
                    let frame = python_frame(line).unwrap_or(frame);
                    return Some(Expected::PythonFrame { ended, frame });
                }
                let is_listed = ended != HANDLER || !DISCONNECTS.contains(&class);
                if is_listed {
                    self.add_uncaught(ended, &shorten(line), &frame);
                }
                return Some(Expected::PythonChain { ended, lines_left: GAP_MAX, is_listed });
            }
            Expected::PythonChain { ended, is_listed, .. } if CHAIN_LINKS.contains(&line) => {
                self.found.truncate(self.found.len() - usize::from(is_listed));
                return Some(Expected::PythonTraceback { ended, lines_left: GAP_MAX });
            }
            Expected::PythonChain { ended, lines_left, is_listed } => {
                let earlier = self.found.len();
                let next = self.read_banner(line);
                if !matches!(next, Expected::Banner) || self.found.len() > earlier {
                    return Some(next);
                }
                // A message can have several lines, and the members of a group have any number.
                let is_in_group = line.trim_start().starts_with(['|', '+']);
                let lines_left = lines_left.checked_sub(usize::from(!is_in_group))?;
                return Some(Expected::PythonChain { ended, lines_left, is_listed });
            }
            Expected::JavaFrame(exception) => {
                let frame = line.trim_start().strip_prefix("at ").unwrap_or_default();
                self.add_uncaught("a thread", &exception, &shorten(frame));
            }
            Expected::RustMessage(place) => {
                let file = place.rsplit('/').next().unwrap_or_default().split(':').next()?;
                let cause = format!("{} in {file}", message_pattern(line));
                let text = format!("had a panic at {place}: {}", shorten(line));
                self.found.push((cause, text, Weight::Proof));
            }
            Expected::RubyMessage => {
                let text = format!("has an uncaught exception in a thread: {}", shorten(line));
                self.found.push((message_pattern(line), text, Weight::Proof));
            }
        }
        None
    }

    /// `frame` is empty, or has the form `function(file:line)`.
    fn add_uncaught(&mut self, ended: &str, exception: &str, frame: &str) {
        let mut cause = class_of(exception).to_owned();
        let mut text = format!("has an uncaught exception in {ended}: {exception}");
        if let Some((function, _)) = frame.split_once('(') {
            cause += &format!(" in {function}");
            text += &format!(", at {frame}");
        }
        // A server may answer with an error in this way while another node is away.
        let weight = match ended {
            HANDLER => Weight::NeedsFault,
            LIKELY_THREAD => Weight::Suspicion,
            _ if DISCONNECTS.contains(&class_of(exception)) => Weight::Suspicion,
            _ => Weight::Proof,
        };
        self.found.push((cause, text, weight));
    }
}

/// Lowers the weight of an exception if its circumstances can explain it. One that a failed call has raised is a bug
/// only if the node stays without the work that it has ended.
#[must_use]
pub(crate) fn weigh_exception(warning: Warning, printer: Circumstances) -> Warning {
    let ends_one_request = printer.serves_connection || warning.weight == Weight::NeedsFault;
    let weight = match (ends_one_request, printer.follows_failure) {
        (true, true) => Weight::Harmless,
        (true, false) => warning.weight.min(Weight::NeedsFault),
        (false, true) => Weight::Suspicion,
        (false, false) => warning.weight,
    };
    warning.with_weight(weight)
}

/// Whether this output has a runtime's banner for an uncaught exception or a panic.
#[must_use]
pub fn has_exception_banner(output: &str) -> bool {
    let mut exceptions = Exceptions::default();
    output.lines().any(|line| {
        exceptions.read(line);
        !matches!(exceptions.expected, Expected::Banner) || !exceptions.found.is_empty()
    })
}

fn class_of(exception: &str) -> &str {
    exception.split(": ").next().unwrap_or_default()
}

/// Reads a line such as `  File "/app/store.py", line 12, in expire`.
fn python_frame(line: &str) -> Option<String> {
    let (path, rest) = line.strip_prefix("  File \"")?.split_once("\", line ")?;
    let (number, function) = rest.split_once(", in ")?;
    Some(shorten(&format!("{function}({}:{number})", path.rsplit('/').next()?)))
}

fn shorten(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).take(TEXT_MAX).collect()
}
