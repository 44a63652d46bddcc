//! Reads the assertions of programs: JSON messages in the protocol of Antithesis's SDKs, version 1.1.
//!
//! *Always* and *unreachable* can fail a run. *Sometimes* and *reachable* are conditions that some run of a search
//! must reach, and so is an *always* that must be hit. A message with `hit: false` only declares its assertion.

mod files;
mod message;
#[cfg(test)]
mod tests;

pub(super) use files::{AssertionFiles, Lease};

use crate::printable;
use message::{AssertType, Assertion, Found, has_key, is_whole_line, mentions_assertion};
use schism::verdict::{Failure, Violation};
use schism::{NodeId, Time};
use schism_linux_kernel::{Ending, JobExit, JobId, Output};
use schism_recording::trace::{ASSERTION_PROPERTY, OwnChecks, Remarks};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

const FILE_NAME: &str = "sdk.jsonl";
/// Outside of Antithesis and the simulated kernel, Python's SDK prints a line that begins like this.
const GREETING: &str = "Assertion output will be sent to: ";
/// A message that has not ended after this number of bytes never will.
const MESSAGE_SIZE_MAX: usize = 4 << 20;
/// Maximum number of characters of a name, and of details.
const NAME_MAX: usize = 200;
const DETAILS_MAX: usize = 1_500;

/// The variables that lead scripts to the file for assertions in this folder, and SDKs to the one with this name.
fn variables_with(folder: &Path, sdk_file: &str) -> Vec<(&'static str, OsString)> {
    vec![
        ("ANTITHESIS_OUTPUT_DIR", folder.into()),
        ("ANTITHESIS_SDK_LOCAL_OUTPUT", folder.join(sdk_file).into()),
    ]
}

/// The variables that lead SDKs and scripts to the file for assertions in this folder.
pub(super) fn assertion_variables(folder: &Path) -> Vec<(&'static str, OsString)> {
    variables_with(folder, FILE_NAME)
}

/// Whether an SDK has printed this line, and not the program that uses it.
pub(super) fn is_sdk_greeting(line: &str) -> bool {
    line.starts_with(GREETING)
}

/// The output of a program without the greetings of SDKs, and the empty line after each.
pub(super) fn without_sdk_greetings(output: &str) -> String {
    let mut follows_greeting = false;
    let is_own = |line: &&str| {
        let is_gap =
            std::mem::replace(&mut follows_greeting, is_sdk_greeting(line)) && *line == "\n";
        !follows_greeting && !is_gap
    };
    output.split_inclusive('\n').filter(is_own).collect()
}

/// A program that writes messages, with all of its processes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    /// The name of its node, its job or its test, for people.
    name: String,
    /// Its node, and the number of that node's life; `None` on the machine of the clients.
    node: Option<(NodeId, u32)>,
    job: Option<JobId>,
}

/// The start of the next message of a process.
#[derive(Default)]
struct Part {
    own: Vec<u8>,
    /// The same with all that other processes of its program have added meanwhile, as a file would have it. A
    /// script may let its children print some values.
    joined: Option<Vec<u8>>,
}

/// The assertions of one run.
#[derive(Default)]
pub(super) struct Assertions {
    /// By program and process.
    unfinished: BTreeMap<Source, BTreeMap<i32, Part>>,
    conditions: BTreeMap<String, bool>,
    held: BTreeSet<String>,
    /// The conditions that were reached since they were last taken, each with its node.
    pub newly_reached: Vec<(Option<NodeId>, String)>,
    /// The longest quiet period that a program has asked for since this was last taken.
    pub quiet_request: Option<std::time::Duration>,
    /// The first failure. Its time is not set.
    failure: Option<Violation>,
    /// The first reason why an assertion may have failed unnoticed.
    doubt: Option<String>,
}

/// Foreign text on one line of at most this number of characters.
fn shorten(text: &str, length: usize) -> String {
    let line = printable(text).split_whitespace().collect::<Vec<&str>>().join(" ");
    schism_core::quote::shorten(&line, length)
}

fn describe_failure(assertion: &Assertion, source: &Source, id: String) -> Violation {
    let message = shorten(&assertion.message, NAME_MAX);
    let (verb, rule) = match assertion.assert_type {
        AssertType::Reachability => {
            ("was reached", "no program reaches code that it has marked as unreachable")
        }
        _ => ("failed", "an assertion of the kind always holds each time that it is evaluated"),
    };
    let place = match (&*shorten(&assertion.file, NAME_MAX), assertion.line) {
        ("", _) => String::new(),
        (file, Some(line)) => format!(", at {file}:{line}"),
        (file, None) => format!(", in {file}"),
    };
    let mut explanation = format!("The assertion `{message}` {verb} in {}{place}.", source.name);
    if !assertion.details.is_empty() {
        explanation += &format!(" Its details:\n{}", shorten(&assertion.details, DETAILS_MAX));
    }
    Violation {
        failure: Failure { property: ASSERTION_PROPERTY.to_owned(), clause: id },
        headline: format!("the assertion `{message}` {verb}"),
        explanation,
        rule: rule.to_owned(),
        at: Time::ZERO,
        nodes: source.node.iter().map(|(node, _)| *node).collect(),
        operations: Vec::new(),
    }
}

/// Adds the bytes of a process to its own part, and to the assertions that other processes have begun, unless it has
/// begun one itself. Returns an assertion that several processes have thus completed, and the bytes after it.
fn join(
    parts: &mut BTreeMap<i32, Part>,
    process: i32,
    bytes: &[u8],
) -> Option<(Assertion, Vec<u8>)> {
    let part = parts.entry(process).or_default();
    part.own.extend_from_slice(bytes);
    part.joined.iter_mut().for_each(|joined| joined.extend_from_slice(bytes));
    if !has_key(&part.own) {
        for Part { own, joined } in parts.values_mut().filter(|other| has_key(&other.own)) {
            let joined = joined.get_or_insert_with(|| own.clone());
            if joined.len() < MESSAGE_SIZE_MAX {
                joined.extend_from_slice(bytes);
            }
        }
    }
    let (first, assertion, rest) = parts.iter().find_map(|(first, part)| {
        let joined = part.joined.as_ref()?;
        let Found::Whole { end, assertion, .. } = message::find(joined) else { return None };
        Some((*first, assertion.ok()?, joined[end..].to_vec()))
    })?;
    parts.retain(|other, part| *other != first && has_key(&part.own));
    Some((assertion, rest))
}

impl Assertions {
    /// Takes an output of a simulated machine. `name_of` names its jobs, and `None` stands for its own program.
    pub(super) fn observe(
        &mut self,
        output: &Output,
        node: Option<(NodeId, u32)>,
        name_of: impl Fn(Option<JobId>) -> String,
    ) {
        let source = |job| Source { name: name_of(job), node, job };
        match *output {
            Output::StopFaults(time) => self.quiet_request = self.quiet_request.max(Some(time)),
            Output::Reported { process, job, ref bytes } => {
                self.take_bytes(&source(job), process, bytes);
            }
            Output::Exited(JobExit { job, ending, is_last: true, .. }) => {
                self.end(&source(Some(job)), !matches!(ending, Ending::Status(_)));
            }
            _ => {}
        }
    }

    /// Takes the next bytes of a process. A message can come in pieces, and can have several lines.
    fn take_bytes(&mut self, source: &Source, process: i32, bytes: &[u8]) {
        // UTF-16 has zeros, and so has a file that was truncated while it was open.
        let mut bytes: Vec<u8> = bytes.iter().copied().filter(|byte| *byte != 0).collect();
        let mut parts = self.unfinished.remove(source).unwrap_or_default();
        while let Some((assertion, rest)) = join(&mut parts, process, &bytes) {
            self.record(source, &assertion);
            bytes = rest;
        }
        let Part { own, mut joined } = parts.remove(&process).unwrap_or_default();
        let mut rest = &own[..];
        let rest = loop {
            match message::find(rest) {
                Found::Unfinished(start) => break &rest[start..],
                Found::Whole { text, end, assertion } => {
                    match assertion {
                        Ok(assertion) => self.record(source, &assertion),
                        Err(reason) => self.record_unreadable(source, &text, Some(&reason)),
                    }
                    (rest, joined) = (&rest[end..], None);
                }
            }
        };
        if rest.len() >= MESSAGE_SIZE_MAX {
            self.end_part(source, rest, false);
        } else if !rest.is_empty() {
            parts.insert(process, Part { own: rest.to_vec(), joined });
        }
        if !parts.is_empty() {
            self.unfinished.insert(source.clone(), parts);
        }
    }

    /// Notes that a program writes nothing more.
    fn end(&mut self, source: &Source, is_killed: bool) {
        for part in self.unfinished.remove(source).unwrap_or_default().values() {
            self.end_part(source, &part.own, is_killed);
        }
    }

    /// A process that was killed in the middle of a message is not to blame for it.
    fn end_part(&mut self, source: &Source, bytes: &[u8], is_killed: bool) {
        let text = String::from_utf8_lossy(bytes);
        if mentions_assertion(bytes) {
            let is_cut = is_killed && !is_whole_line(&text);
            self.record_unreadable(source, &text, (!is_cut).then_some("it has no end"));
        }
    }

    /// Records the failure that a text shows in spite of its form, or else a doubt with this reason.
    fn record_unreadable(&mut self, source: &Source, text: &str, reason: Option<&str>) {
        if let Some(assertion) = Assertion::failed_in(text) {
            self.record(source, &assertion);
        } else if let Some(reason) = reason {
            let [reason, text] = [reason, text].map(|text| shorten(text, NAME_MAX));
            let name = &source.name;
            self.doubt.get_or_insert(format!(
                "an assertion of {name} cannot be read: {reason}, in `{text}`"
            ));
        }
    }

    fn record(&mut self, source: &Source, assertion: &Assertion) {
        let id = shorten(&assertion.id, NAME_MAX);
        if assertion.must_hit {
            let is_reached = assertion.has_held() || assertion.has_failed();
            *self.conditions.entry(id.clone()).or_default() |= is_reached;
        }
        if assertion.has_failed() {
            self.failure.get_or_insert_with(|| describe_failure(assertion, source, id));
        } else if assertion.has_held() && self.held.insert(id.clone()) {
            self.newly_reached.push((source.node.map(|(node, _)| node), id));
        }
    }

    /// The first failure, as if it happened now.
    pub(super) fn violation(&self, at: Time) -> Option<Violation> {
        self.failure.clone().map(|violation| Violation { at, ..violation })
    }

    /// Notes that all programs have ended, by a kill or by themselves.
    pub(super) fn end_all(&mut self, are_killed: bool) {
        while let Some(source) = self.unfinished.keys().next().cloned() {
            self.end(&source, are_killed);
        }
    }

    /// The results of the run, and why it cannot pass if an assertion was unreadable.
    pub(super) fn finish(mut self) -> (OwnChecks, Option<String>) {
        self.end_all(true);
        let mut checks = OwnChecks::default();
        (checks.conditions, checks.assertions) = (self.conditions, self.held.len() as u64);
        (checks, self.doubt)
    }

    /// Adds the results to the record of a run that has ended at this time.
    pub(super) fn add_to(mut self, remarks: &mut Remarks, at: Time) {
        self.end_all(true);
        remarks.violation = remarks.violation.take().or(self.violation(at));
        let (checks, doubt) = self.finish();
        remarks.own_checks = checks;
        remarks.doubts.extend(doubt);
    }
}
