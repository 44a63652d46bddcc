//! Accounts for each process that ends with an error and does not fail the run, in simulated and in real execution.
//!
//! Such an end is a warning if it cannot be intended: the process has left a backtrace, or nothing had disturbed it. Any
//! other end may be the program's response to a fault or to a request, so a pass only lists it as untested. The end of
//! a worker is also a suspicion, until another one has taken its place.

use super::telling_lines::ends_with_backtrace;
use super::{cause_of_end, last_life, last_lines_of};
use schism::{NodeId, Time};
use schism_core::fault::FaultKind;
use schism_core::warning::{Warning, WarningKind, Weight};
use schism_history::internal::failure_name::message_pattern;
use schism_linux_kernel::{ErrorExit, ProcessRole};
use schism_linux_node::{Defect, has_exception_banner};
use schism_recording::behaviour::Topic;
use schism_recording::trace::Remarks;
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;

/// A quoted line has at most this number of characters.
const QUOTE_MAX: usize = 200;
/// The number of lines at the end of an output in which a banner is looked for.
const BANNER_LINES: usize = 60;

/// The reason why an end does not fail the run.
#[derive(Clone, Copy)]
pub(crate) enum Situation<'a> {
    /// A supervisor starts the node again.
    Restart,
    /// A step was stopping the node.
    Stop,
    /// The node goes on without this process.
    Child(&'a ErrorExit),
}

/// The events before an end that could explain it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disturbance {
    None,
    /// The cluster is still starting, so other nodes may not be ready.
    SetUp,
    /// The only fault so far is one graceful stop.
    OneStop,
    /// Other faults have occurred.
    Faults,
    /// A fault has damaged the node's files, but the node has started with them.
    Damage,
}

impl Disturbance {
    pub(crate) fn of(is_in_set_up: bool, fault_counts: &[u64]) -> Disturbance {
        match fault_counts.iter().sum::<u64>() {
            _ if is_in_set_up => Disturbance::SetUp,
            0 => Disturbance::None,
            1 if fault_counts[FaultKind::Stops as usize] == 1 => Disturbance::OneStop,
            _ => Disturbance::Faults,
        }
    }
}

/// A process that has ended with an error.
pub(crate) struct AbnormalEnd<'a> {
    pub node: NodeId,
    pub at: Time,
    /// `None` if the node has ended, and stays down.
    pub situation: Option<Situation<'a>>,
    pub disturbance: Disturbance,
    pub status: ExitStatus,
    /// The output of the process, or else that of its node.
    pub printed: &'a str,
    pub crash: Option<&'a Defect>,
}

impl AbnormalEnd<'_> {
    /// The kind of warning, if the end is one.
    fn warning_kind(&self) -> Option<WarningKind> {
        let output = last_life(self.printed);
        let has_backtrace = ends_with_backtrace(output);
        // The scanner of the output has already judged such an exception, unless the node has ended by it.
        let has_banner = || {
            let lines: Vec<&str> = output.lines().collect();
            has_exception_banner(&lines[lines.len().saturating_sub(BANNER_LINES)..].join("\n"))
        };
        match self.situation.filter(|_| self.disturbance != Disturbance::Damage)? {
            Situation::Restart => {
                let is_crash = self.crash.is_some() || has_backtrace || has_banner();
                let is_unprovoked = self.disturbance == Disturbance::None && !self.is_killed();
                (is_crash || is_unprovoked).then_some(WarningKind::HiddenCrash)
            }
            situation => {
                let has_lasted = matches!(situation, Situation::Child(it) if it.has_lasted);
                let is_unprovoked = self.disturbance == Disturbance::None && self.is_of_worker();
                let is_error = has_backtrace || (has_lasted && is_unprovoked);
                (is_error && !has_banner()).then_some(WarningKind::Exception)
            }
        }
    }

    /// How much its warning shows. A program may give up on purpose while other nodes are away or still starting.
    fn weight(&self) -> Weight {
        match (self.situation, self.disturbance) {
            _ if self.crash.is_some_and(|crash| !crash.may_follow_disk_fault()) => Weight::Proof,
            (Some(Situation::Stop), Disturbance::OneStop) => Weight::Proof,
            (Some(Situation::Stop), _) | (_, Disturbance::SetUp) => Weight::Harmless,
            (Some(Situation::Child(it)), _) if it.circumstances.follows_failure => Weight::Harmless,
            _ => Weight::NeedsFault,
        }
    }

    /// Whether the process had more to do than to serve one connection.
    fn is_of_worker(&self) -> bool {
        matches!(self.situation, Some(Situation::Child(it))
            if it.role == ProcessRole::Worker && !it.circumstances.serves_connection)
    }

    /// A test command may have sent the signal.
    fn is_killed(&self) -> bool {
        self.status.code().is_none()
    }

    /// The words that follow the name of the node, without and with the last message of the process.
    fn describe(&self, message: &str) -> (String, String) {
        let status = self.status;
        let event = match (self.situation, self.crash) {
            (_, Some(crash)) => crash.summary.clone(),
            (Some(Situation::Child(ErrorExit { program, .. })), _) => {
                format!("has a process `{program}` that ended ({status})")
            }
            (Some(Situation::Stop), _) => format!("ended ({status}) while it was being stopped"),
            _ => format!("ended ({status})"),
        };
        let mut text = event.clone();
        if !event.contains(message) {
            text += &format!(" after `{}`", schism_core::quote::shorten(message, QUOTE_MAX));
        }
        if matches!(self.situation, Some(Situation::Restart)) {
            text += ", and was restarted";
        }
        (event, text)
    }
}

/// The abnormal ends of one run.
#[derive(Default)]
pub(crate) struct AbnormalEnds {
    warnings: Vec<Warning>,
    suspicions: Vec<Warning>,
    /// For each node and kind of event, an open question and its first example.
    doubts: BTreeMap<(NodeId, String), (&'static str, String)>,
    /// See [`Remarks::end_messages`].
    messages: BTreeSet<String>,
}

impl AbnormalEnds {
    pub(crate) fn add(&mut self, end: &AbnormalEnd<'_>) {
        let message = match end.crash {
            Some(crash) => crash.cause.clone(),
            None => cause_of_end(end.printed, end.status),
        };
        let is_child = matches!(end.situation, Some(Situation::Child(_)));
        // A silent child says nothing about a saved exit of its node.
        if end.disturbance != Disturbance::SetUp && !(is_child && message.is_empty()) {
            self.messages.insert(message.clone());
        }
        // The function of a backtrace follows the message.
        let (event, text) = end.describe(message.split(" | ").next().unwrap_or_default());
        let warning = |kind| {
            let place = end.crash.map_or("", |crash| &crash.place);
            let cause = format!("{} {place}", message_pattern(&message)).trim().to_owned();
            let details = match end.crash {
                Some(crash) => crash.lines.clone(),
                None => last_lines_of(end.printed).lines().map(str::to_owned).collect(),
            };
            let mut warning = Warning::new(kind, end.node, cause, &text);
            warning.is_of_child = is_child;
            warning.with_details(details).at(end.at)
        };
        if end.is_of_worker() && end.disturbance != Disturbance::Damage {
            warning(WarningKind::Exception).add_to(&mut self.suspicions);
        }
        if let Some(kind) = end.warning_kind() {
            return warning(kind).with_weight(end.weight()).add_to(&mut self.warnings);
        }
        let question = match end.disturbance {
            // A pass counts the restarts.
            Disturbance::SetUp if !is_child => return,
            Disturbance::Damage => "the link between damaged files and this exit",
            _ => "the reason for this exit",
        };
        let kind = format!("{question}: {}", end.crash.map_or(&event, |crash| &crash.place));
        self.doubts.entry((end.node, kind)).or_insert((question, text));
    }

    /// Adds the ends to the record of the run. `names` returns the name of a node, and that of its role.
    pub(crate) fn record(&self, names: impl Fn(NodeId) -> [String; 2], remarks: &mut Remarks) {
        remarks.warnings.extend_from_slice(&self.warnings);
        remarks.symptoms.suspicions.extend_from_slice(&self.suspicions);
        remarks.processes.end_messages.extend(self.messages.iter().cloned());
        for ((node, kind), (question, text)) in &self.doubts {
            let [name, role] = names(*node);
            let (key, sentence) = (format!("{kind} {role}"), format!("{question}: {name} {text}"));
            remarks.account.leave_out(Topic::Property, key.trim_end(), sentence);
        }
    }
}
