//! Looks at each line that a node prints, in simulated and in real execution: for the reports of sanitizers, for lines
//! that the user has declared fatal, and for uncaught exceptions.

use crate::defect::{Defect, DefectKind};
use crate::exceptions::Exceptions;
use crate::sanitizers::{Report, read_undefined_behaviour};
use schism::NodeId;
use schism_core::warning::Warning;
use schism_linux_kernel::{Output, OutputKind, Step, Stream};
use schism_linux_types::without_colours;
use schism_report::explain::line_start;
use std::borrow::Cow;
use std::collections::BTreeMap;

type LineFilter = dyn Fn(&str) -> bool + Send + Sync + std::panic::RefUnwindSafe;

/// Reads the output of one life of a node.
#[derive(Default)]
pub struct OutputScanner {
    is_fatal: Option<std::sync::Arc<LineFilter>>,
    /// The bytes since the last line feed.
    unfinished: Vec<u8>,
    report: Option<Report>,
    /// Whether that report has grown since [`OutputScanner::take_open_report`].
    has_new_lines: bool,
    /// The first defect that has not been taken.
    defect: Option<Defect>,
    exceptions: Exceptions,
    /// Reads [`Output::Diagnostics`], whose lines must not mix with the printed ones.
    files: BTreeMap<OutputKind, OutputScanner>,
}

impl OutputScanner {
    /// A scanner for which these lines are failures, too.
    pub fn with_fatal_lines(
        is_fatal: impl Fn(&str) -> bool + Send + Sync + std::panic::RefUnwindSafe + 'static,
    ) -> OutputScanner {
        OutputScanner { is_fatal: Some(std::sync::Arc::new(is_fatal)), ..OutputScanner::default() }
    }

    /// Reads the next bytes, which may end within a line.
    pub fn read(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                let line = std::mem::take(&mut self.unfinished);
                self.read_line(String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']));
            }
        }
    }

    fn read_line(&mut self, line: &str) {
        if line.is_empty() {
            return;
        }
        self.exceptions.read(line);
        let line =
            if line.contains('\x1b') { without_colours(line).into() } else { Cow::from(line) };
        let start = line_start(&line);
        self.has_new_lines = true;
        if let Some(report) = &mut self.report {
            if report.read(start) {
                self.end_report();
            }
        } else if self.defect.is_none() {
            if start.contains("Sanitizer") || start.ends_with("RACE") {
                self.report = Report::begin(start);
            } else if start.contains("runtime error") {
                self.defect = read_undefined_behaviour(start);
            }
            if self.report.is_none() && self.is_fatal.as_ref().is_some_and(|it| it(&line)) {
                let summary = "has printed a line that is declared fatal".to_owned();
                let defect = Defect::new(DefectKind::FatalLine, start, summary);
                self.defect.get_or_insert(Defect { lines: vec![start.to_owned()], ..defect });
            }
        }
    }

    fn end_report(&mut self) {
        if let Some(report) = self.report.take() {
            self.defect.get_or_insert(report.to_defect());
        }
    }

    /// Completes the last line and the last report, after the node has ended.
    pub fn finish(&mut self) {
        self.read(b"\n");
        self.end_report();
        self.files.values_mut().for_each(OutputScanner::finish);
    }

    /// Returns the first report or fatal line since the last call.
    pub const fn take_defect(&mut self) -> Option<Defect> {
        self.defect.take()
    }

    /// Returns the first report in a file since the last call.
    pub(crate) fn take_defect_in_file(&mut self) -> Option<Defect> {
        let defects =
            Vec::from_iter(self.files.values_mut().filter_map(OutputScanner::take_defect));
        Some(Defect { is_from_file: true, ..defects.into_iter().next()? })
    }

    /// Returns a report that has begun or grown since the last call. It may never get a last line.
    pub fn take_open_report(&mut self) -> Option<Defect> {
        let has_grown = std::mem::take(&mut self.has_new_lines);
        let own = self.report.as_ref().filter(|_| has_grown).map(Report::to_defect);
        own.or_else(|| self.files.values_mut().find_map(OutputScanner::take_open_report))
    }

    /// Whether the patterns for fatal lines have seen any output in a file or a pipe.
    #[must_use]
    pub fn has_redirected_log(&self) -> bool {
        self.files.keys().any(|kind| *kind != OutputKind::Other)
    }

    fn read_redirected(&mut self, kind: OutputKind, bytes: &[u8]) {
        // A script can write a configuration file whose text a pattern matches.
        let is_fatal = self.is_fatal.clone().filter(|_| kind != OutputKind::Other);
        let new = || OutputScanner { is_fatal, ..OutputScanner::default() };
        self.files.entry(kind).or_insert_with(new).read(bytes);
    }

    /// Returns the uncaught exceptions since the last call.
    pub fn take_warnings(&mut self, node: NodeId) -> Vec<Warning> {
        let mut warnings = self.exceptions.take(node);
        for (kind, file) in &mut self.files {
            warnings.extend(
                file.take_warnings(node).into_iter().filter(|_| *kind == OutputKind::Errors),
            );
        }
        warnings
    }

    /// Reads the output of an event, and returns its first crash.
    pub(crate) fn read_step(&mut self, step: &Step) -> Option<Defect> {
        let mut first = None;
        for output in &step.outputs {
            match output {
                Output::Log(line) => self.read_line(line),
                Output::Printed(Stream::Error, bytes) => self.read(bytes),
                Output::Diagnostics(kind, bytes) => self.read_redirected(*kind, bytes),
                Output::Crashed(crash) if first.is_none() => first = Defect::of_crash(crash),
                _ => {}
            }
        }
        if step.ending.is_some() {
            self.finish();
        }
        first
    }
}
