//! Reports each process of a node that dies of a crash signal, with the stack at that signal.
//!
//! Runtimes such as the JVM handle thousands of these signals, so a signal itself costs nothing here. When a process
//! dies, the signal frames on its stack still show whether it is in a handler, and which state that has interrupted.

use crate::linux::calls::processes::Id;
use crate::linux::calls::signals::{SignalInfo, bit};
use crate::linux::{Kernel, MILLISECOND, SECOND, emit};
use crate::stack::crash_signal_name;
use crate::{Crash, Ending, Nanoseconds, Output};
use std::collections::VecDeque;

/// A program prints the reason for an abort within this time and this number of writes before it.
const REASON_TIME: Nanoseconds = 10 * MILLISECOND;
const REASON_WRITES: usize = 4096;
/// A signal that a process sends itself within this time after another one comes from the handler of that one.
const HANDLER_TIME: Nanoseconds = 10 * SECOND;

/// The latest writes to the standard streams, each with its time and its process.
pub(crate) type RecentOutput = VecDeque<(Nanoseconds, Id, Vec<u8>)>;

/// The crash signals that a process has had.
#[derive(Default)]
pub(crate) struct CrashSignals {
    /// Whether a handler has run for one.
    pub has_handled: bool,
    /// The last one that the test or one of its commands has sent.
    injected: Option<i32>,
    raised: Option<Raised>,
}

/// A crash signal that a process has sent to itself.
struct Raised {
    at: Nanoseconds,
    signal: i32,
    thread: Id,
    last_output: Vec<u8>,
}

impl Kernel {
    /// Keeps a write to a standard stream for as long as it could explain an abort.
    pub(crate) fn note_output(&mut self, bytes: &[u8]) {
        self.keep_last_output(bytes);
        let (now, recent) = (self.clocks.now, &mut self.processes.recent_output);
        while recent.len() >= REASON_WRITES
            || recent.front().is_some_and(|(at, ..)| at + REASON_TIME < now)
        {
            recent.pop_front();
        }
        recent.push_back((now, self.descriptors.current, bytes.to_vec()));
    }

    /// Records a signal, and who sends it if it is a crash signal.
    pub(crate) fn note_signal(&mut self, receiver: Id, info: SignalInfo) {
        let (signal, now) = (info.signal, self.clocks.now);
        if crash_signal_name(signal).is_none() {
            if let Some(process) = self.processes.all.get_mut(&receiver) {
                process.symptoms.exit_context.signals |= bit(signal);
            }
            return;
        }
        let is_injected = info.code == libc::SI_KERNEL || self.is_command_of_test();
        let own_thread = self.threads.running().filter(|it| it.process == receiver).map(|it| it.id);
        let Some(process) = self.processes.all.get_mut(&receiver) else { return };
        let signals = &mut process.symptoms.crash_signals;
        if is_injected {
            signals.injected = Some(signal);
        } else if let Some(thread) = own_thread
            && signals.raised.as_ref().is_none_or(|first| first.at + HANDLER_TIME < now)
        {
            let writes = self.processes.recent_output.iter();
            let own = writes.filter(|(at, id, _)| *id == receiver && now <= at + REASON_TIME);
            let last_output = own.flat_map(|(.., bytes)| bytes).copied().collect();
            signals.raised = Some(Raised { at: now, signal, thread, last_output });
        }
    }

    pub(crate) fn is_command_of_test(&mut self) -> bool {
        self.current_tool().or_else(|| self.current_test()).is_some()
    }

    /// Reports the running process, which is about to end, if that end is a crash or an error.
    pub(crate) fn report_end(&mut self, ending: Ending) {
        let is_crash_signal =
            matches!(ending, Ending::Signal(it) if crash_signal_name(it).is_some());
        match self.find_crash(ending) {
            Some(crash) => emit(Output::Crashed(Box::new(crash))),
            // The test has sent that signal.
            None if is_crash_signal => {}
            None => self.report_error_exit(ending),
        }
    }

    fn find_crash(&mut self, ending: Ending) -> Option<Crash> {
        let (now, process) = (self.clocks.now, self.processes.current());
        let CrashSignals { has_handled, injected, raised } =
            std::mem::take(&mut process.symptoms.crash_signals);
        let raised = raised.filter(|raised| now <= raised.at + HANDLER_TIME);
        let fatal = match (ending, &raised) {
            (Ending::Signal(signal), _) if crash_signal_name(signal).is_none() => None,
            // Process 1 ignores the signal of `abort`, which then runs an invalid instruction.
            (Ending::Signal(_), Some(raised)) if process.signals.is_init => Some(raised.signal),
            (Ending::Signal(signal), _) => Some(signal),
            _ => None,
        };
        let may_be_in_handler = has_handled && ending != Ending::Status(0);
        if !(fatal.is_some() || may_be_in_handler) || self.is_command_of_test() {
            return None;
        }
        // Any thread can be the first to notice a signal for the whole process.
        let sender = raised.as_ref().filter(|it| Some(it.signal) == fatal).map(|it| it.thread);
        let thread = sender.unwrap_or(self.threads.current().id);
        let unwound = self.unwind(thread);
        // Another process can kill one whose handler would have returned.
        let is_own_end = fatal.is_some() || matches!(ending, Ending::Status(_));
        let handled = unwound.handled.filter(|_| is_own_end).map(|(signal, _)| signal);
        let signal = handled.or(fatal).filter(|it| Some(*it) != injected)?;
        let printed = raised.filter(|_| signal == libc::SIGABRT).map(|it| it.last_output);
        let stack = self.stack_before_handler(&unwound);
        let process = self.processes.current();
        Some(Crash {
            process: process.id,
            thread,
            program: process.program_name(),
            signal,
            stack,
            last_output: String::from_utf8_lossy(&printed.unwrap_or_default()).into_owned(),
        })
    }
}
