//! Formats the report on a counterexample.
//!
//! A report says, in this order: what failed, why, what happened, which rule that breaks, how to
//! reproduce it, how certain it is, and which commands to run next. Its text keeps to 80 columns.
//! This is the full report; by default, the terminal shows an [abridged](super::abridge) one.

use super::abridge::{FAILURE_LINES, FEW_STEPS};
use super::decisive_moment::decisive_moments;
use super::describe::{format_count, format_duration, format_number};
use super::entries::{Entry, Priority, Report, Row};
use super::failure_context::{FailureContext, OpOf};
use super::late_messages::LateMessage;
use super::layout::{
    WIDTH, fold, fold_at, label_lines, labelled, limit_lines, truncate, wrap_whole,
};
use super::sequence::{Sequence, describe_inner_requests};
use super::symptoms::Symptoms;
use super::topic::ReportTopic;
use super::{program_sections, timeline};
use schism_core::fault::{CrashPoint, Fault, Target};
use schism_core::gauge::{describe_values, latest_values};
use schism_core::node::Node;
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::verdict::Violation;
use schism_recording::observation::observe;
use schism_recording::own_note::OwnNote;
use schism_recording::trace::{EventKind, StepRecord, TEST_PROPERTY, Trace};
use schism_search::counterexample::FailureRate;
use schism_search::counterexample::{Cost, Counterexample, DecisiveMoment};
use std::collections::BTreeSet;
use std::fmt::Display;

/// The commands printed at the end of a report. Set only those that work in the caller's situation.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct NextCommands {
    /// Reruns the failure on this machine.
    pub rerun: Option<String>,
    /// Reproduces the failure on another machine, without the saved file.
    pub reproduce: Option<String>,
    /// Opens the failing run in the Explorer.
    pub explore: Option<String>,
    /// Checks whether a fix holds. Only the page shows it.
    pub confirm: Option<String>,
    /// Prints the whole run, including the nodes' own log.
    pub full_run: Option<String>,
    /// Where the page on the failure is.
    pub page: Option<String>,
    /// Where the failure was saved.
    pub saved_at: Option<String>,
}

/// A report should have fewer lines than this. The timeline takes the lines that the rest leaves.
pub(crate) const LINES_MAX: usize = 60;
/// Maximum number of lines of the timeline: a longer one is not understood at a glance.
const PICTURE_MAX: usize = 24;
/// Maximum width of the timeline.
const COLUMNS_MAX: usize = 240;
/// Maximum number of lines of the table that may follow the explanation.
const TABLE_MAX: usize = 20;
/// The same for programs, whose lines are not cut. It is more than the quoted output of a node can have.
const QUOTE_MAX: usize = 50;
/// Maximum number of lines for each kind of fact about a stuck cluster.
const STUCK_LINES_MAX: usize = 3;
/// The timeline may always take this number of lines, however long the rest is.
const PICTURE_MIN: usize = 8;
/// For a test that fails without any fault.
const PATH_HINT: &str = "if the test works in your shell: it does not get your shell's variables. List a virtual \
    environment's `bin` in the key `path`, and set other variables in `env`";

/// The lines that an abridged report needs besides the explanation, the timeline and the steps.
const ENDING_LINES: usize = 14;

/// Formats the report of a failure. `trace` should come from a fully recorded run of the
/// counterexample's schedule; without records the nodes' log is missing.
#[must_use]
pub fn failure_report<N: Node>(
    counterexample: &Counterexample<OpOf<N>>,
    trace: &Trace<N>,
    next: &NextCommands,
) -> String {
    report_of_context(&FailureContext::new(counterexample, trace), None, next, WIDTH)
}

/// The first lines of the report on a failure.
pub fn failure_headline(name: &str, violation: &Violation) -> Vec<String> {
    wrap_whole(&format!("{name}: FAILED, {}", violation.headline), WIDTH)
}

/// Like [`failure_report`]. Also names the event that decided the failure. The timeline may be as wide
/// as a terminal with this number of `columns`.
pub fn report_of_context<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
    next: &NextCommands,
    columns: usize,
) -> String {
    report_entries(context, decisive, next, columns).to_string()
}

/// The entries of [`report_of_context`].
pub(crate) fn report_entries<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
    next: &NextCommands,
    columns: usize,
) -> Report {
    let (counterexample, trace) = (context.counterexample, context.trace);
    let columns = columns.clamp(WIDTH, COLUMNS_MAX);
    let mut report = opening(context);
    let steps = counterexample.schedule.steps.len();
    let picture_max =
        match FAILURE_LINES.saturating_sub(report.lines().len() + steps + ENDING_LINES) {
            room if steps <= FEW_STEPS => room.clamp(PICTURE_MIN + steps, PICTURE_MAX),
            _ => PICTURE_MAX,
        };
    if let Some(sequence) = Sequence::of(context) {
        sequence.add_to(&mut report, columns);
    }
    let timeline_position = report.entries.len();
    report.add_blank_line();
    program_sections::add_evidence(&mut report, context, columns);
    add_causes(&mut report, context, decisive);
    report.add_blank_line();
    program_sections::add_tested(&mut report, context);
    let noise_faults = trace.noise_faults.len();
    report.add_entry(schedule_entry(&counterexample.schedule, &trace.steps, noise_faults));
    add_confidence(&mut report, counterexample);
    add_cost(&mut report, counterexample);
    add_commands(&mut report, next);

    let is_program = trace.remarks.programs.is_some();
    let room = (LINES_MAX - 1).saturating_sub(report.lines().len());
    let room = if is_program { picture_max } else { room.clamp(PICTURE_MIN, picture_max) };
    let timeline = timeline::timeline_lines(context, decisive, room, columns);
    let timeline = timeline.iter().map(|line| truncate(line, columns)).collect();
    report.entries.insert(timeline_position, Entry::new(ReportTopic::Timeline, timeline));
    report
}

/// Adds the paragraph on the causes of the failure and the rule that it breaks.
fn add_causes<N: Node>(
    report: &mut Report,
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
) {
    let (counterexample, programs) = (context.counterexample, &context.trace.remarks.programs);
    for (label, text) in context.needed_messages.iter().map(LateMessage::describe) {
        report.add_labelled(ReportTopic::Other(label), &text, usize::MAX);
    }
    for text in super::message_chain::describe_message_chain(context) {
        report.add_labelled(ReportTopic::Message, &text, usize::MAX);
    }
    if let Some([decided, noticed]) = decisive.map(|found| decisive_moments(context, found)) {
        report.add(ReportTopic::DecisiveMoment, labelled(decided.0, &decided.1, usize::MAX));
        report.add_labelled(ReportTopic::Noticed, &noticed.1, usize::MAX);
    }
    if let Some(split) = super::split_writes::describe_split_write(context) {
        // A fault is the more likely cause, so the abridged report then leaves this out.
        let mut actions = counterexample.schedule.steps.iter().map(|step| &step.action);
        let has_faults = actions.any(|action| matches!(action, Action::Fault(_)));
        let topic = if has_faults { ReportTopic::Tcp } else { ReportTopic::Other("hint") };
        report.add_labelled(topic, &split, usize::MAX);
    }
    if counterexample.violation.failure.property == TEST_PROPERTY
        && counterexample.schedule.steps.is_empty()
    {
        report.add_labelled(ReportTopic::Other("hint"), PATH_HINT, usize::MAX);
    }
    program_sections::add_process_warnings(report, context);
    report.add_labelled(ReportTopic::Rule, &counterexample.violation.rule, 4);
    program_sections::add_waiting_threads(report, context);
    report.add_labelled(ReportTopic::Facts, &context.fact_advice().unwrap_or_default(), usize::MAX);
    report.add_labelled(
        ReportTopic::Other("harm"),
        context.harm.as_deref().unwrap_or_default(),
        usize::MAX,
    );
    for other in &context.also_broken {
        // With other nodes, these are mostly effects of the first failure.
        let details =
            if programs.is_some() { format!("; {}", other.explanation) } else { String::new() };
        let text = format!("breaks {}{details}", other.failure);
        report.add_labelled(ReportTopic::AlsoBroken, &text, 5);
    }
    report.add(ReportTopic::Gauges, gauge_lines(context));
    match programs {
        Some(programs) => {
            report.add_labelled(ReportTopic::Other("observed"), &programs.caveats.join(" "), 4);
        }
        None => report.add(ReportTopic::YourLog, log_lines(context)),
    }
}

/// The headline and the explanation.
fn opening<N: Node>(context: &FailureContext<'_, N>) -> Report {
    let Counterexample { name, violation, .. } = context.counterexample;
    let mut report = Report::default();
    report.add(ReportTopic::Text, failure_headline(name, violation));
    report.add_blank_line();
    // Lines after the first are a table, or the output of a node.
    let (explanation, table) =
        violation.explanation.split_once('\n').unwrap_or((&violation.explanation, ""));
    let indent = |lines: Vec<String>| Vec::from_iter(lines.iter().map(|line| format!("  {line}")));
    let explanation = limit_lines(wrap_whole(explanation, WIDTH - 4), TABLE_MAX, WIDTH - 4);
    report.add(ReportTopic::Text, indent(explanation));
    let add_paragraph = |report: &mut Report, text: &str| {
        report.add_blank_line();
        report.add(ReportTopic::Text, indent(wrap_whole(text, WIDTH - 4)));
    };
    if let Some(lost) = &context.lost_write {
        add_paragraph(&mut report, &lost.explain());
    }
    if !table.is_empty() {
        report.add_blank_line();
    }
    let lines = table.lines().map(|line| format!("    {line}"));
    let lines: Vec<String> = if context.trace.remarks.programs.is_some() {
        lines.take(QUOTE_MAX).flat_map(|line| fold_at(&line, WIDTH)).collect()
    } else {
        lines.take(TABLE_MAX).map(|line| truncate(&line, WIDTH)).collect()
    };
    let rows = lines.into_iter().map(|line| Row::new(Priority::Routine, vec![line]));
    report.add_entry(Entry::new(ReportTopic::Quote, Vec::new()).with_rows(rows));
    let observation = observe(context.trace, context.counterexample.schedule.nodes);
    if let Some(symptoms) = Symptoms::of(violation, &observation) {
        let stuck = super::stuck_log::describe_stuck_log(context).into_iter();
        let stuck = stuck.flat_map(|(label, text)| labelled(label, &text, STUCK_LINES_MAX));
        let lines = Vec::from_iter(symptoms.report_lines().into_iter().chain(stuck));
        if !lines.is_empty() {
            report.add_blank_line();
            report.add(ReportTopic::Text, lines);
        }
    }
    if Sequence::of(context).is_none()
        && let Some(text) = describe_inner_requests(context)
    {
        add_paragraph(&mut report, &text);
    }
    for cause in
        context.set_up_cause.iter().chain(&super::stalled_threads::describe_stalls(context))
    {
        add_paragraph(&mut report, cause);
    }
    report.add_blank_line();
    report
}

/// Adds the commands to run next. They are never wrapped, however long they are.
fn add_commands(report: &mut Report, next: &NextCommands) {
    let commands = [
        (ReportTopic::Replay, &next.rerun),
        (ReportTopic::Reproduce, &next.reproduce),
        (ReportTopic::Explore, &next.explore),
        (ReportTopic::Log, &next.full_run),
        (ReportTopic::Saved, &next.saved_at),
        (ReportTopic::Page, &next.page),
    ];
    report.add_blank_line();
    for (topic, command) in commands {
        report.add(topic, label_lines(topic.label(), command.clone()));
    }
}

/// Maximum number of lines with the values of gauges.
const GAUGES_MAX: usize = 3;

/// The values of all gauges when the failure was certain.
fn gauge_lines<N: Node>(context: &FailureContext<'_, N>) -> Vec<String> {
    let gauges = latest_values(context.gauges_until_failure()).into_iter();
    let gauges = gauges.map(|(name, values)| format!("{name} {}", describe_values(values)));
    let text = gauges.collect::<Vec<String>>().join(" · ");
    labelled("gauges", &text, GAUGES_MAX)
}

/// Maximum number of lines from the nodes' own log.
const LOGS_MAX: usize = 3;
/// Even the full report omits the middle of a schedule with more steps.
const STEPS_MAX: usize = 1_000;

/// Log lines of the nodes concerned, up to the failure: those written at the moment when a node did
/// something wrong, or else the last ones of the highest level.
pub(crate) fn log_lines<N: Node>(context: &FailureContext<'_, N>) -> Vec<String> {
    let involved: BTreeSet<NodeId> = context.involved_nodes();
    let at_fault = context.failing_event();
    let mut lines: Vec<(LogPriority, String)> = Vec::new();
    for record in context.records().filter(|record| record.at.time <= context.failure_time()) {
        let (EventKind::Log { level, target, text }, Some(node)) = (&record.kind, record.node)
        else {
            continue;
        };
        if involved.contains(&node) && OwnNote::of(&record.kind) != Some(OwnNote::Kernel) {
            let priority = match *level {
                _ if at_fault == Some((node, record.at.time)) => LogPriority::FailingEvent,
                "ERROR" | "WARN" => LogPriority::Warning,
                "INFO" => LogPriority::Information,
                _ => LogPriority::Detail,
            };
            lines.push((priority, format!("{node} {level} {target}  {text}")));
        }
    }
    let highest = lines.iter().map(|(priority, _)| *priority).max();
    let lines: Vec<String> = lines
        .into_iter()
        .filter(|(priority, _)| Some(*priority) == highest)
        .map(|(_, line)| line)
        .collect();
    let first = lines.len().saturating_sub(LOGS_MAX);
    label_lines("your log", lines[first..].iter().flat_map(|line| fold(line)))
}

/// Priority of a log line. Only lines of the highest priority found are shown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LogPriority {
    Detail,
    Information,
    Warning,
    FailingEvent,
}

/// The schedule as text, with the node that each role resolved to, and the reason if a step had no
/// effect.
pub(super) fn schedule_entry<Op: Display>(
    schedule: &Schedule<Op>,
    records: &[StepRecord],
    noise_faults: usize,
) -> Entry {
    let text = schedule.to_string();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let first = lines.len().saturating_sub(schedule.steps.len());
    for (place, step) in schedule.steps.iter().enumerate() {
        let Some(line) = lines.get_mut(first + place) else { break };
        if let Some(record) = records.get(place) {
            name_server(line, step, record, schedule);
            annotate(line, step, record);
        }
    }
    let steps = lines.split_off(first);
    let header = label_lines("steps", fold(&lines.join(" ")));
    let mut footer = Vec::new();
    if schedule.steps.iter().any(counts_effects) {
        footer.push("# an effect is one send, response, write, sync, timer or fact".to_owned());
    }
    if schedule.noise.is_some() {
        footer.push(format!(
            "(random noise affected {})",
            format_count(noise_faults as u64, "message")
        ));
    }
    let footer = label_lines("", footer);
    Entry { footer, ..Entry::new(ReportTopic::Steps, header) }
        .with_rows(step_rows(&steps, &schedule.steps))
}

/// Lets the line of a request name the node that got it. That is another one if its target serves no clients.
fn name_server<Op>(
    line: &mut String,
    step: &Step<Op>,
    record: &StepRecord,
    schedule: &Schedule<Op>,
) {
    if let (Action::Request { to: Target::Node(target), .. }, Some(server)) =
        (&step.action, record.node)
        && let [Some(old), Some(new)] = [*target, server].map(|node| schedule.claim.name_of(node))
    {
        *line = line.replacen(&format!("-> {old} "), &format!("-> {new} "), 1);
    }
}

/// Whether the text of a step has the words `after effect N`, which a report must explain.
const fn counts_effects<Op>(step: &Step<Op>) -> bool {
    match &step.action {
        Action::Fault(
            Fault::Crash { point, .. }
            | Fault::PowerLoss { point, .. }
            | Fault::PowerLossKeepingPages { point, .. },
        ) => matches!(point, Some(CrashPoint::AfterEffect(_))),
        _ => false,
    }
}

/// Adds to a step's line the node that its role resolved to, and why the step had no effect.
pub(crate) fn annotate<Op>(line: &mut String, step: &Step<Op>, record: &StepRecord) {
    let target = step.action.targets().into_iter().next();
    if let (Some(Target::Role(role)), Some(node)) = (target, record.node) {
        let words = line.match_indices(role.as_str()).map(|(at, word)| (at, at + word.len()));
        let role_word = words.into_iter().find(|(start, end)| {
            line[..*start].ends_with(' ') && (line.len() == *end || line[*end..].starts_with(' '))
        });
        if let Some((_, end)) = role_word {
            line.insert_str(end, &format!(" ({node})"));
        }
    }
    if let Some(note) = step_note(step, record) {
        line.push_str(&format!("   # {note}"));
    }
}

/// The remark of the run on a step, or else why the step had no effect.
fn step_note<'a, Op>(step: &Step<Op>, record: &'a StepRecord) -> Option<&'a str> {
    let note = record.note.as_deref();
    match (record.ran_at, step.when) {
        (Some(_), _) => note.or((!record.took_effect).then_some("it changed nothing")),
        (None, When::On(Anchor::Acked(_), _)) => {
            Some("the request that it waited for was not acknowledged in time")
        }
        (None, When::On(Anchor::Elected(_), _)) => {
            Some("the election that it waited for did not happen in time")
        }
        (None, _) => note.or(Some("the event that it waited for did not happen")),
    }
}

/// Lines for a report, which say why steps had no effect.
#[must_use]
pub fn ineffective_steps<Op: Display>(
    schedule: &Schedule<Op>,
    records: &[StepRecord],
) -> Vec<String> {
    const SHOWN_MAX: usize = 8;
    let steps = (1..).zip(schedule.steps.iter().zip(records));
    let reasons =
        steps.filter(|(_, (_, record))| !record.took_effect).filter_map(|(n, (step, record))| {
            let action = schedule.with_names(&step.action);
            Some(format!("step {n}, `{} {action}`: {}", step.when, step_note(step, record)?))
        });
    let mut reasons: Vec<String> = reasons.collect();
    if reasons.len() > SHOWN_MAX {
        let more = reasons.split_off(SHOWN_MAX).len();
        reasons.push(format!("and {}", format_count(more as u64, "more step")));
    }
    label_lines("no effect", reasons.iter().flat_map(|reason| fold(reason)))
}

fn step_rows<Op>(lines: &[String], steps: &[Step<Op>]) -> Vec<Row> {
    let row = |line: &str, priority| Row::new(priority, label_lines("", fold(line)));
    let priority = |step: &Step<Op>| match step.action {
        Action::Request { .. } | Action::Load(_) => Priority::Routine,
        _ => Priority::Decisive,
    };
    let mut rows =
        Vec::from_iter(lines.iter().zip(steps).map(|(line, step)| row(line, priority(step))));
    if rows.len() > STEPS_MAX {
        let head = STEPS_MAX * 2 / 3;
        let tail = STEPS_MAX - head - 1;
        let count = rows.len() - head - tail;
        let gap = format!("  ⋮ {}", format_count(count as u64, "more step"));
        rows.splice(head..head + count, [Row { count, ..row(&gap, Priority::Decisive) }]);
    }
    rows
}

/// Adds how certain the counterexample is: whether it is minimal, whether it is reproducible, and
/// whether it depends on exact times.
fn add_confidence<Op>(report: &mut Report, counterexample: &Counterexample<Op>) {
    let confidence = &counterexample.confidence;
    let steps = counterexample.schedule.steps.len();
    let was_given = counterexample.cost.case == 0 && counterexample.cost.shrink_runs == 0;
    if let Some(rate) = confidence.rate {
        let text = describe_rate(rate, confidence.is_shrinking_complete, was_given);
        return report.add_labelled(ReportTopic::Evidence, &text, 3);
    }
    let (needed, tested) = (confidence.needed_steps, confidence.tested_steps);
    let minimal = match (confidence.is_shrinking_complete, steps) {
        (false, _) if was_given && tested == steps => {
            format!("not shrunk: {needed} of {steps} steps are needed")
        }
        (false, _) if was_given && needed < tested => {
            format!("not shrunk: the failure needs {needed} of the first {tested} of {steps} steps")
        }
        (false, _) if !was_given => "may not be minimal: shrinking was stopped early".to_owned(),
        _ if tested < steps => {
            "may not be minimal: testing whether each step is needed took too long".to_owned()
        }
        (true, 1) if confidence.steps_without_pass > 0 => {
            "without this step the run fails in another way, or has no verdict".to_owned()
        }
        (true, _) if confidence.steps_without_pass > 0 => format!(
            "no step can be removed, but for {} of {steps} the run then fails in another way, or \
             has no verdict",
            confidence.steps_without_pass
        ),
        (true, _) if counterexample.schedule.has_expectations() => {
            "every step is needed: if one is removed, the failure vanishes; faults that an \
             expectation is about were not removed"
                .to_owned()
        }
        (true, 0) => "it fails even without any steps".to_owned(),
        (true, 1) => "without this step the failure vanishes".to_owned(),
        (true, _) if confidence.needed_steps == steps => {
            "every step is needed: if one is removed, the failure vanishes".to_owned()
        }
        _ => format!("{needed} of {steps} steps are needed"),
    };
    let digest = counterexample.digest.to_string();
    report.add_labelled(ReportTopic::Evidence, &minimal, 2);
    if confidence.same_trace_twice {
        let text = format!("two runs gave the same trace, {}", &digest[..8]);
        report.add_labelled(ReportTopic::SameTrace, &text, 2);
    } else {
        let text = "two runs gave DIFFERENT traces: the nodes depend on something outside of Io";
        report.add_labelled(ReportTopic::Text, text, 2);
    }
    if confidence.moved_runs > 0 {
        let (runs, failures) = (confidence.moved_runs, confidence.moved_failures);
        let moved = format!("{failures} of {runs} neighbours, with other seeds or times, fail too");
        report.add_labelled(ReportTopic::Text, &moved, 2);
    }
}

/// How often a schedule fails whose runs differ.
fn describe_rate(rate: FailureRate, is_shrinking_complete: bool, was_given: bool) -> String {
    let (low, high) = rate.interval();
    let percent = |share: f64| (100.0 * share).round();
    let again = match rate.failures {
        _ if rate.runs == 0 => "seen once; it was not run again".to_owned(),
        0 => format!("seen once; none of {} more runs of the same steps failed", rate.runs),
        failures => format!(
            "failed in {failures} of {} more runs of the same steps: expect {} to {}%",
            rate.runs,
            percent(low),
            percent(high)
        ),
    };
    let minimal = match is_shrinking_complete {
        _ if was_given => return again,
        true => "removing any step made the failure vanish or rare",
        false => "may not be minimal",
    };
    format!("{again}; {minimal}")
}

/// Adds the case in which the failure was found, how it was shrunk, and the other failures that were
/// found on the way. Nothing for a schedule that was given.
fn add_cost<Op>(report: &mut Report, counterexample: &Counterexample<Op>) {
    let cost = &counterexample.cost;
    let has_case_number = cost.case > 0 && !cost.from_corpus;
    let found = if has_case_number { ReportTopic::CaseNumber } else { ReportTopic::Other("found") };
    report.add_labelled(found, &hunt(cost), 2);
    report.add_labelled(ReportTopic::Shrunk, &shrink(counterexample), 2);
    let other_failures = cost
        .other_failures
        .iter()
        .map(|(failure, case)| format!("{failure} (case {})", format_number(*case)));
    let other_failures = other_failures.collect::<Vec<String>>().join(" · ");
    if !other_failures.is_empty() {
        report.add_labelled(ReportTopic::AlsoFound, &format!("found {other_failures}"), 2);
    }
}

fn hunt(cost: &Cost) -> String {
    let time = format_duration(cost.hunt_time);
    if cost.case == 0 {
        // A schedule that was given has had no search.
        return if cost.hunt_time.is_zero() {
            String::new()
        } else {
            format!("in a trial, after {time}")
        };
    }
    if cost.from_corpus {
        return format!("after {time}, with the corpus of an earlier search");
    }
    let of = match cost.cases >= cost.case {
        true => format!(" of {}", format_number(cost.cases)),
        false => String::new(),
    };
    format!("in case {}{of}, after {time}", format_number(cost.case))
}

fn shrink<Op>(counterexample: &Counterexample<Op>) -> String {
    let cost = &counterexample.cost;
    if cost.shrink_runs == 0 {
        return String::new();
    }
    let (steps, faults) =
        (counterexample.schedule.steps.len(), counterexample.schedule.fault_count());
    let several = match cost.shrunk_schedules {
        0 | 1 => String::new(),
        n => format!(", the smallest of {n} results"),
    };
    format!(
        "from {} to {} and from {} to {} in {}{several}",
        format_number(cost.original_steps as u64),
        format_count(steps as u64, "step"),
        format_number(cost.original_faults as u64),
        format_count(faults as u64, "fault"),
        format_duration(cost.shrink_time)
    )
}
