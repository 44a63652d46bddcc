//! The property of a target file's `judge`: a program of the user's, which reads the events of a run.

mod corrupt;
mod events;
mod process;

use super::judge_files::Invocation;
use super::system::{JudgeCommand, Topology};
use super::workload::Workload;
use crate::{lock, printable};
use corrupt::corrupted_runs;
use events::Events;
use process::{Decision, JudgeProcess, LINES_MAX, NoVerdict, blames_event};
use schism::history::History;
use schism::internal::External;
use schism::seed::Seed;
use schism::verdict::{Failure, Violation};
use schism::{Node, Property, Trace, Verdict};
use schism_core::campaign::is_cancelled;
use schism_core::secrets::{mask_of_value, without_digests};
use schism_recording::observation::{Observation, observe};
use schism_recording::trace::{End, JUDGE_PROPERTY};
use schism_search::any_node::{AnyNode, AnySpec, restore};
use schism_target_file::template::Values;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// The message with which a judge passes a run that has nothing for its model.
const NOTHING_TO_JUDGE: &str = "nothing to judge";
/// After this number of timeouts in a row, the judge is not started again.
const TIMEOUTS_MAX: u32 = 3;
/// Maximum number of characters of the clause that identifies a failure.
const CLAUSE_MAX: usize = 120;

/// The input of a judge for a run that goes on.
fn unfinished_events<W: Workload>(run: &Observation<'_, AnyNode>) -> String {
    let mut text = String::new();
    run.with_values::<External<W>>(&restore::<W>().history(run.history), &[], &[], &mut |run| {
        text = Events::text_so_far(run);
    });
    text
}

/// Asks the judge about each run.
pub(super) struct Judge {
    system: Arc<Topology>,
    command: JudgeCommand,
    unfinished_events: fn(&Observation<'_, AnyNode>) -> String,
    /// By a digest of the input.
    decisions: Mutex<BTreeMap<u64, Result<Decision, NoVerdict>>>,
    /// Whether it has rejected each unfinished run, by a digest of the input.
    rejections: Mutex<BTreeMap<u64, bool>>,
    /// The processes that wait for their next run.
    idle: Mutex<Vec<JudgeProcess>>,
    timeouts: AtomicU32,
    /// The [clauses](clause_of) of the lines that the judge prints even if it passes an empty run.
    usual_lines: OnceLock<Vec<String>>,
}

impl Judge {
    /// `None` if the system has no judge.
    pub(super) fn of<W: Workload>(system: &Topology) -> Option<Arc<Judge>> {
        let (command, system) = (system.claims.judge.clone()?, Arc::new(system.clone()));
        let (decisions, rejections, idle, timeouts, usual_lines) = Default::default();
        Some(Arc::new(Judge {
            system,
            command,
            unfinished_events: unfinished_events::<W>,
            decisions,
            rejections,
            idle,
            timeouts,
            usual_lines,
        }))
    }

    /// Whether the judge rejects an unfinished run of some nodes, given only the operations with these indices. The
    /// answer decides only whether the final reads go on, so an error of the judge is left to its final verdict.
    pub(super) fn rejects<N: Node<Spec = AnySpec>>(
        &self,
        (trace, nodes): (&Trace<N>, u32),
        operations: &[usize],
    ) -> bool {
        let operations = operations.iter().map(|index| trace.history.operations[*index].clone());
        let history = History { operations: operations.collect() };
        let mut input = String::new();
        observe(trace, nodes).with_values::<AnyNode>(&history, &[], &[], &mut |run| {
            input = (self.unfinished_events)(run);
        });
        let key = Seed(0).fork_by_hash(&input).0;
        if let Some(known) = lock(&self.rejections).get(&key) {
            return *known;
        }
        let is_rejected = self.timeouts.load(Ordering::Relaxed) < TIMEOUTS_MAX
            && matches!(self.ask(&input), Ok(Decision::Fail(_)));
        if !is_cancelled() {
            lock(&self.rejections).insert(key, is_rejected);
        }
        is_rejected
    }

    fn decide(&self, events: &Events) -> Result<Decision, NoVerdict> {
        let key = Seed(0).fork_by_hash(&events.text).0;
        if let Some(known) = lock(&self.decisions).get(&key) {
            return known.clone();
        }
        if self.timeouts.load(Ordering::Relaxed) >= TIMEOUTS_MAX {
            return Err(NoVerdict::Timeout);
        }
        let result = self.ask(&events.text).and_then(|decision| match decision {
            Decision::Pass(message) => self.verify_pass(message, events),
            Decision::Fail(message) => self.confirm_failure(&message, events),
        });
        if let Ok(decision) = &result {
            self.invocation(&events.text).remember(matches!(decision, Decision::Pass(_)));
        }
        match result {
            Err(NoVerdict::Timeout) => _ = self.timeouts.fetch_add(1, Ordering::Relaxed),
            _ => self.timeouts.store(0, Ordering::Relaxed),
        }
        if !is_cancelled() {
            lock(&self.decisions).insert(key, result.clone());
        }
        result
    }

    fn invocation(&self, input: &str) -> Invocation {
        Invocation {
            words: self.command.command.fill(&Values(&|_| String::new()), None),
            path: self.system.path.variable(),
            input: input.to_owned(),
            timeout: self.command.timeout,
        }
    }

    fn ask(&self, input: &str) -> Result<Decision, NoVerdict> {
        if !self.command.stays_alive {
            return self.ask_new_process(input);
        }
        let idle = lock(&self.idle).pop();
        let mut process = idle.map_or_else(|| JudgeProcess::start(&self.invocation(input)), Ok)?;
        let decision = process.judge_next_run(input, input.lines().count())?;
        lock(&self.idle).push(process);
        Ok(decision)
    }

    /// Asks a process that sees no other run.
    fn ask_new_process(&self, input: &str) -> Result<Decision, NoVerdict> {
        let mut process = JudgeProcess::start(&self.invocation(input))?;
        match self.command.stays_alive {
            true => process.judge_next_run(input, input.lines().count()),
            false => process.judge_only_run(input),
        }
    }

    /// A failure counts only if a new process finds it, too. Returns its message without lines of progress.
    fn confirm_failure(&self, first: &[String], events: &Events) -> Result<Decision, NoVerdict> {
        let is_clear = first.len() == 1 || first.iter().any(|line| blames_event(line));
        let usual = if is_clear { &[] } else { self.usual_lines(events) };
        let Decision::Fail(mut message) = self.ask_new_process(&events.text)? else {
            return Err(NoVerdict::Broken(format!(
                "rejected a run that a new process of it accepts, so it may keep state between runs: {}",
                first[main_line(first)]
            )));
        };
        let is_special = |line: &String| !usual.contains(&clause_of(line));
        if message.iter().any(is_special) {
            message.retain(is_special);
        }
        Ok(Decision::Fail(message))
    }

    fn usual_lines(&self, events: &Events) -> &[String] {
        self.usual_lines.get_or_init(|| match self.ask_new_process(&events.empty_run()) {
            Ok(Decision::Pass(lines)) => lines.iter().map(|line| clause_of(line)).collect(),
            _ => Vec::new(),
        })
    }

    /// A judge that blames an event and passes may have lost its exit code, for example in a pipe. But its lines are
    /// only a log if most events have one, or if it can reject a run.
    fn verify_pass(&self, message: Vec<String>, events: &Events) -> Result<Decision, NoVerdict> {
        let blames: Vec<&String> = message.iter().filter(|line| blames_event(line)).collect();
        let rejects = |run: String| matches!(self.ask_new_process(&run), Ok(Decision::Fail(_)));
        if (1..=events.content.min(LINES_MAX / 2)).contains(&blames.len())
            && !corrupted_runs(&events.text).any(rejects)
        {
            let verdict = if self.command.stays_alive { "printed `pass`" } else { "exited with 0" };
            return Err(NoVerdict::Broken(format!(
                "blamed an event, but {verdict}: {}",
                blames[0]
            )));
        }
        Ok(Decision::Pass(message))
    }

    fn explain(&self, cause: NoVerdict) -> String {
        let limit = self.command.timeout;
        let text = match cause {
            NoVerdict::Broken(text) => text,
            NoVerdict::Timeout if self.command.stays_alive => {
                format!("did not print `pass` or `fail` within {limit:?} (`judge-timeout`)")
            }
            NoVerdict::Timeout => format!("did not end within {limit:?} (`judge-timeout`)"),
        };
        self.clean(&format!("the command {text}"))
    }

    fn clean(&self, text: &str) -> String {
        printable(&self.system.without_secrets(text.to_owned()))
    }

    fn violation(&self, message: &[String], events: &Events) -> Violation {
        let secrets = self.system.secrets();
        let mut lines = message.to_vec();
        let mut line = lines.remove(main_line(&lines));
        for line in &mut lines {
            *line = printable(&secrets.hidden(std::mem::take(line)));
        }
        secrets.hide_in_message(&mut line);
        let line = printable(&line);
        let (number, summary) = named_event(&line).unzip();
        let summary = summary.filter(|text| !text.is_empty()).unwrap_or(&line);
        let event = number.and_then(|number| events.get(number));
        let verdict = match (event, number) {
            (Some(event), _) => {
                lines.insert(0, printable(&secrets.hidden(event.line.clone())));
                format!("The judge rejects event {}, {}", event.number, event.description)
            }
            (None, Some(number)) => {
                format!("The judge rejects event {number}, which the run does not have")
            }
            (None, None) => "The judge rejects the run".to_owned(),
        };
        lines.insert(0, self.clean(&format!("{verdict}: {summary}")));
        Violation {
            failure: Failure {
                property: JUDGE_PROPERTY.to_owned(),
                clause: masked_clause_of(summary),
            },
            headline: without_digests(summary),
            explanation: lines.join("\n"),
            rule: "the `judge` of the target file accepts each run".to_owned(),
            at: event.map_or(events.ended, |event| event.time),
            nodes: event.and_then(|event| event.node).into_iter().collect(),
            operations: event.and_then(|event| event.operation).into_iter().collect(),
        }
    }
}

/// The index of the line that identifies a failure.
fn main_line(message: &[String]) -> usize {
    let mention = || message.iter().position(|line| named_event(line).is_some());
    message.iter().position(|line| blames_event(line)).or_else(mention).unwrap_or(0)
}

/// The number of the event that a line of a message blames, and the text without a leading `event 12:`.
fn named_event(line: &str) -> Option<(usize, &str)> {
    let lower = line.to_ascii_lowercase();
    let mut mentions = lower.match_indices("event ").filter_map(|(start, word)| {
        let rest = line[start + word.len()..].trim_start_matches('#');
        let (digits, rest) =
            rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        let is_word = !line[..start].ends_with(char::is_alphanumeric);
        Some((start, digits.parse().ok().filter(|_| is_word)?, rest))
    });
    match (mentions.next()?, mentions.next()) {
        ((0, number, rest), _) => Some((number, rest.strip_prefix(':').map_or(line, str::trim))),
        ((_, number, _), None) => Some((number, line)),
        _ => None,
    }
}

/// The clause for a message that may have masks. A clause has no punctuation, so one mask at its end stands for them.
fn masked_clause_of(message: &str) -> String {
    let (clause, whole) = (clause_of(&without_digests(message)), clause_of(message));
    if clause == whole { clause } else { format!("{clause} {}", mask_of_value(&whole)) }
}

/// The words of a message that stay the same while its run shrinks. `_` stands for numbers, clients, lists and objects.
fn clause_of(message: &str) -> String {
    let (mut plain, mut depth) = (String::new(), 0_u32);
    for letter in message.chars() {
        depth += u32::from(matches!(letter, '[' | '{'));
        plain.push(if depth == 0 { letter } else { '0' });
        depth = depth.saturating_sub(u32::from(matches!(letter, ']' | '}')));
    }
    let is_value = |word: &str| {
        word.contains(char::is_numeric) || ["probe", "None", "null", "nil"].contains(&word)
    };
    let words = plain.split(|c: char| !(c.is_alphanumeric() || "_-".contains(c)));
    let mut words: Vec<&str> = words
        .filter(|word| !word.is_empty())
        .map(|it| if is_value(it) { "_" } else { it })
        .collect();
    words.dedup();
    let clause: String = words.join(" ").chars().take(CLAUSE_MAX).collect();
    if clause.is_empty() { "_".to_owned() } else { clause.trim_end().to_owned() }
}

impl<W: Workload> Property<External<W>> for Judge {
    fn name(&self) -> &str {
        JUDGE_PROPERTY
    }

    fn judge(&self, observation: &Observation<'_, External<W>>) -> Verdict {
        let verdict = |events: &Events| match self.decide(events) {
            Ok(Decision::Pass(_)) => Verdict::Pass,
            Ok(Decision::Fail(message)) => Verdict::Fail(self.violation(&message, events)),
            Err(cause) => Verdict::Unknown(self.explain(cause)),
        };
        let parts =
            Events::before_rewrites(observation).into_iter().chain([Events::of(observation)]);
        if let Some(found) = parts.map(|it| verdict(&it)).find(|it| !matches!(it, Verdict::Pass)) {
            return found;
        }
        let Some([with_reads, without]) = Events::before_probe(observation) else {
            return Verdict::Pass;
        };
        match verdict(&with_reads) {
            // A judge may reject each run that ends so early, whatever the reads return.
            Verdict::Fail(found) if matches!(verdict(&without), Verdict::Fail(it) if it.failure == found.failure) => {
                Verdict::Pass
            }
            verdict => verdict,
        }
    }

    fn detects_corruption(&self, observation: &Observation<'_, External<W>>) -> Option<bool> {
        if matches!(observation.end, End::Unreliable { .. } | End::LimitReached { .. }) {
            return None;
        }
        let events = Events::of(observation);
        if let Decision::Fail(_) = self.decide(&events).ok()? {
            return Some(true);
        }
        let mut runs = corrupted_runs(&events.text).peekable();
        runs.peek()?;
        // A judge that crashes prevents a pass, too.
        let is_detected =
            runs.any(|run| !matches!(self.ask_new_process(&run), Ok(Decision::Pass(_))));
        // Ignore the result: a judge that saves its input or a log must be left with those of the real run.
        let _ = self.ask(&events.text);
        Some(is_detected)
    }

    fn has_evidence(&self, observation: &Observation<'_, External<W>>) -> bool {
        if matches!(observation.end, End::Unreliable { .. } | End::LimitReached { .. }) {
            return true;
        }
        let events = Events::of(observation);
        match self.decide(&events) {
            Ok(Decision::Pass(message)) => {
                events.content > 0 && !message.iter().any(|line| line == NOTHING_TO_JUDGE)
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_blames_an_event_only_if_that_is_clear() {
        for (line, expected) in [
            ("event 12: stale, see event 7", Some((12, "stale, see event 7"))),
            ("Event #3 is late", Some((3, "Event #3 is late"))),
            ("stale at event 12", Some((12, "stale at event 12"))),
            ("after event 7, event 12 is stale", None),
            ("cannot prevent 2 holders", None),
        ] {
            assert_eq!(named_event(line), expected);
        }
    }

    #[test]
    fn a_failure_keeps_its_identity_if_only_values_change() {
        let clauses = ["c0 got 17 after [1, {'a': 2}]; see 3, 4", "probe got None after []; see 1"];
        assert_eq!(clauses.map(clause_of), ["_ got _ after _ see _"; 2]);
        assert_eq!(clause_of("c0 lost 17"), "_ lost _");
    }
}
