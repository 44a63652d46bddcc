//! A crash, a sanitizer's report or a fatal line, and the failure that it becomes in every kind of run.

use schism::verdict::{Failure, Violation};
use schism::{NodeId, Time};
use schism_history::internal::failure_name::{CRASH, FATAL_LINE, SANITIZER_REPORT};
use schism_linux_kernel::{Crash, crash_signal_name, describe_frames, own_functions};
use std::fmt::Display;

/// The way in which a [`Defect`] has shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefectKind {
    /// A process has died of this signal.
    Crash(i32),
    /// A sanitizer or a race detector has printed a report.
    Sanitizer,
    /// A line has matched a pattern of the user.
    FatalLine,
}

/// A bug that a node has shown by itself, whether or not a client notices it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Defect {
    /// How it has shown.
    pub kind: DefectKind,
    /// The signal, the kind of the report, or the line.
    pub cause: String,
    /// The place in the program, such as `in expire < main`. It is empty if that is not known.
    pub place: String,
    /// The function in which a crash has happened, if that is known.
    pub(crate) function: String,
    /// The event in words that follow the name of the node.
    pub summary: String,
    /// The stack, or the main lines of the report.
    pub lines: Vec<String>,
    /// See [`Crash::last_output`].
    pub last_output: String,
    /// Whether the report was written to a file instead of being printed.
    pub is_from_file: bool,
}

/// The value of [`Defect::place`] for these functions.
pub(crate) fn place_in(functions: &[String], separator: &str) -> String {
    if functions.is_empty() { String::new() } else { format!("in {}", functions.join(separator)) }
}

impl Defect {
    pub(crate) fn new(kind: DefectKind, cause: &str, summary: String) -> Defect {
        let (place, function, lines, last_output, is_from_file) = Default::default();
        Defect {
            kind,
            cause: cause.to_owned(),
            place,
            function,
            summary,
            lines,
            last_output,
            is_from_file,
        }
    }

    /// A crash without a stack. `None` if the signal shows no crash.
    #[must_use]
    pub fn of_signal(signal: i32) -> Option<Defect> {
        let name = crash_signal_name(signal)?;
        Some(Defect::new(DefectKind::Crash(signal), name, format!("crashed with {name}")))
    }

    pub(crate) fn of_crash(crash: &Crash) -> Option<Defect> {
        let frames = crash.stack.frames();
        let functions = own_functions(&frames);
        let innermost = functions.first().map(|name| format!(" in `{name}`")).unwrap_or_default();
        let bare = Defect::of_signal(crash.signal)?;
        let Crash { process, program, .. } = crash;
        Some(Defect {
            summary: format!(
                "had a {}{innermost}, in its process {process} (`{program}`)",
                bare.cause
            ),
            place: place_in(&functions, " < "),
            function: functions.first().cloned().unwrap_or_default(),
            lines: describe_frames(&frames),
            last_output: crash.last_output.clone(),
            ..bare
        })
    }

    /// The same defect, in a node that a step was stopping.
    #[must_use]
    pub fn during_stop(self) -> Defect {
        Defect { summary: format!("{} while it was being stopped", self.summary), ..self }
    }

    /// Whether a process has died.
    #[must_use]
    pub const fn is_crash(&self) -> bool {
        matches!(self.kind, DefectKind::Crash(_))
    }

    /// Whether a correct program can end like this after a fault of its disk: by an abort, a trap, or an access to a
    /// mapped file. No program responds on purpose with an invalid pointer or a division by zero.
    #[must_use]
    pub fn may_follow_disk_fault(&self) -> bool {
        let DefectKind::Crash(signal) = self.kind else { return false };
        // The assertions of some servers, such as Redis, write to an invalid address.
        let words = [&*self.function, &self.cause].concat().to_lowercase();
        !matches!(crash_signal_name(signal), Some("SIGSEGV" | "SIGFPE"))
            || ["assert", "panic"].iter().any(|word| words.contains(word))
    }

    /// Tells a failure apart from those of other bugs.
    #[must_use]
    pub fn identify(&self, failure: Failure) -> Failure {
        failure.with_cause(&self.cause).with_detail(&self.place)
    }

    /// A sentence, and below it the stack or the report.
    pub fn describe(&self, node: impl Display) -> String {
        match &self.lines[..] {
            [] => format!("{node} {}.", self.summary),
            lines => format!("{node} {}:\n{}", self.summary, lines.join("\n")),
        }
    }

    /// The failure of a node that has not ended by this defect.
    #[must_use]
    pub fn violation(&self, node: NodeId, at: Time, explanation: String) -> Violation {
        let (clause, rule) = match self.kind {
            DefectKind::Crash(_) => (
                CRASH,
                "no process of a node dies of SIGSEGV, SIGBUS, SIGILL, SIGTRAP, SIGSYS, SIGFPE or SIGABRT",
            ),
            DefectKind::Sanitizer => {
                (SANITIZER_REPORT, "no sanitizer or race detector finds an error in a node")
            }
            DefectKind::FatalLine => (FATAL_LINE, "no node prints a line that is declared fatal"),
        };
        Violation {
            failure: self
                .identify(Failure { property: "no panic".to_owned(), clause: clause.to_owned() }),
            headline: clause.to_owned(),
            explanation,
            rule: rule.to_owned(),
            at,
            nodes: vec![node],
            operations: Vec::new(),
        }
    }
}
