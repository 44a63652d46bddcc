//! Captures a run for gdb and Wireshark, and starts gdb if `SCHISM_GDB` asks for it.

use super::Subject;
use crate::engine::settings::env_var;
use schism_core::run_options::RunOptions;
use schism_core::schedule::{Action, Schedule};
use schism_history::error::Error;
use schism_history::time::Time;
use schism_recording::trace::{EventKind, EventRecord};
use schism_report::explain::full_run::EventPrinter;
use schism_search::any_node::{AnyNode, AnyOp};
use schism_simulator::{Capture, DebugRequest, Inspection, RunMode};
use std::cell::RefCell;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Test harnesses do not capture this, just as they do not capture gdb.
fn print_note(line: &str) {
    // Ignore write errors: stderr may be closed.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// The node and the time in a value of `SCHISM_GDB`.
pub(super) fn parse_gdb_variable(text: &str) -> Result<(&str, Option<Time>), String> {
    let Some((name, time)) = text.split_once('@') else { return Ok((text, None)) };
    let time = Inspection::parse_time(time).map_err(|_| {
        format!("SCHISM_GDB is `{text}`: expected a node and a time, such as `n2@1500ms`")
    })?;
    Ok((name, Some(time)))
}

impl Subject<AnyNode> {
    /// Runs a whole schedule, and keeps its packets and its machines.
    ///
    /// # Errors
    /// The nodes do not run on the simulated kernel.
    pub fn capture(&self, schedule: &Schedule<AnyOp>) -> Result<Capture, Error> {
        if !self.capabilities().controls_events() {
            return Err(Error::new("programs can be debugged only with `--time virtual`"));
        }
        let options =
            RunOptions { shares_events: true, records_machines: true, ..RunOptions::default() };
        let (subject, capture) = (Subject { options, ..self.clone() }, RefCell::default());
        let trace =
            subject.run_unjudged(schedule, self.full_recording(), RunMode::Captured(&capture));
        let mut capture = capture.into_inner();
        if !capture.has_machines() {
            return Err(Error::new(
                "these nodes are no programs on the simulated kernel, so they have neither processes \
                 nor packets. To debug them, run the replay itself in a debugger",
            ));
        }
        let is_marked = |record: &&EventRecord| match record.kind {
            EventKind::Step(step) => matches!(schedule.steps[step].action, Action::Fault(_)),
            EventKind::Quiesce | EventKind::Down(_) | EventKind::Up(1..) => true,
            _ => false,
        };
        let printer = EventPrinter::new(schedule, &trace);
        for EventRecord { at, node, kind, .. } in trace.events.iter().filter(is_marked) {
            let name = node.map(|node| format!("{node} ")).unwrap_or_default();
            capture.events.push((at.time, name + &printer.describe(*node, kind)));
        }
        Ok(capture)
    }

    /// Opens the first run of this process that fits `SCHISM_GDB` in gdb. `failed_at` is the time of the run's failure.
    pub(crate) fn debug_if_asked(
        &self,
        schedule: &Schedule<AnyOp>,
        failed_at: Option<Time>,
    ) -> Result<(), String> {
        static HAS_STARTED: AtomicBool = AtomicBool::new(false);
        let Some(text) = env_var("SCHISM_GDB").filter(|_| !HAS_STARTED.load(Relaxed)) else {
            return Ok(());
        };
        let explain =
            |problem: &dyn std::fmt::Display| format!("SCHISM_GDB is `{text}`: {problem}");
        let capture = match self.capture(schedule) {
            Ok(capture) => capture,
            Err(error) => {
                // The variable may be meant for another test of this process.
                print_note(&explain(&error));
                return Ok(());
            }
        };
        let (name, time) = parse_gdb_variable(&text)?;
        let Some(at) = time.or(failed_at) else {
            print_note(&explain(&"this run does not fail. To start gdb anyway, add a time: `@1s`"));
            return Ok(());
        };
        let inspection = Inspection { at, nodes: vec![name.to_owned()], ..Inspection::default() };
        let nodes = self.inspect(schedule, &inspection).map_err(|error| explain(&error))?;
        let [node] = &nodes[..] else { return Err(explain(&"it must name a single node")) };
        if HAS_STARTED.swap(true, Relaxed) {
            return Ok(());
        }
        print_note(&format!("{} is {}", node.name, node.state));
        let request = DebugRequest { at, starts_gdb: true, ..DebugRequest::default() };
        let result = capture.debug(node.id, &request, &mut print_note);
        HAS_STARTED.store(result.is_ok(), Relaxed);
        result.map_err(|error| explain(&error))
    }
}
