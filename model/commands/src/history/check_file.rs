//! Checks one file for `schism history`. A large file is checked while it is read. It is loaded
//! into memory only if that gives no result.

use super::messages::Messaging;
use super::report::{self, HistoryResult, HistoryVerdict, VerdictReason};
use super::svg::Picture;
use super::write::write_history;
use super::{HistoryFile, facts, untimed, workload};
use crate::console::ProgressBar;
use schism::error::Error;
use schism::history::History;
use schism::internal::Stopwatch;
use schism::spec::object::Object;
use schism_analyses::numbered::NumberedHistory;
use schism_analyses::objects;
use schism_analyses::streaming::{
    Loaded, PrecheckResult, StreamResult, check_stream, load, precheck, second_pass,
};
use schism_analyses::summary::ReadSummary;
use schism_history::consistency::{ConsistencyFinding, ConsistencyModel};
use schism_history::formats::history_builder::{OPERATION_BYTES, RecordedHistory};
use schism_history::formats::{self, Source};
use schism_history::linearizability::{self, Finding, Refutation};
use schism_history::spec::workload::Workload;
use schism_report::explain::format_number;
use schism_report::html_report::history_data;
use std::cell::Cell;
use std::fs;

/// Budget for the first search, enough for most histories. Explaining a contradiction repeats the
/// search many times, so the full budget is spent only if this one is too small.
pub(super) const FIRST_BUDGET: u64 = 500_000;

pub(super) const DEFAULT_BUDGET: u64 = 10_000_000;

/// Files smaller than this are read into memory at once.
const MIN_STREAMED_BYTES: u64 = 1 << 20;

pub(super) fn check_file(
    file: &HistoryFile,
    source: Result<Source<'_>, Error>,
    bar: Option<&ProgressBar>,
) -> HistoryResult {
    let clock = Stopwatch::start();
    let checked = source.and_then(|source| check_source(file, source, bar));
    let mut result = match checked {
        Ok(result) => result,
        Err(error) => return HistoryResult::unread(&file.name(), error.to_string()),
    };
    // A table has the verdicts of other checkers, which ask for no evidence.
    if file.expected.is_none() && result.contents.facts.is_none() {
        if result.holds() == Some(true) && result.contents.ignored_reads > 0 {
            result = with_nil_reads(file, result, bar);
        }
        result.require_evidence(file.invariants.total.is_some());
    }
    HistoryResult { file: file.name(), seconds: clock.elapsed().as_secs_f64(), ..result }
}

/// A read of nil has an unknown result or has found nothing, as after a lost write. A pass must hold either way.
fn with_nil_reads(
    file: &HistoryFile,
    mut passed: HistoryResult,
    bar: Option<&ProgressBar>,
) -> HistoryResult {
    let mut strict = HistoryFile { write: None, svg: None, ..file.clone() };
    strict.read.reader.checks_nil_reads = true;
    let can_reread = !file.is_stdin() && file.path.is_file();
    let checked = can_reread.then(|| check_source(&strict, strict.open(bar)?, bar));
    let why = match checked.and_then(Result::ok) {
        Some(checked) if checked.holds() == Some(true) => return checked,
        Some(checked) if checked.holds() == Some(false) => {
            "only if the reads of nil have unknown results"
        }
        _ => "the reads of nil may hide one",
    };
    passed.withhold_pass(why);
    passed
}

/// Chooses the check that fits a file, and runs it.
fn check_source(
    file: &HistoryFile,
    source: Source<'_>,
    bar: Option<&ProgressBar>,
) -> Result<HistoryResult, Error> {
    if facts::has_facts(file, &source) {
        return facts::check(file, source);
    } else if file.protocol.is_some() {
        let why =
            "--protocol needs a file of facts: one JSON object a line, with `node` and `fact`";
        return Err(Error::new(why).with_context(file.name()));
    }
    let outline = formats::outline(&source, &file.read.reader);
    if let Some(messaging) = Messaging::of(file, outline) {
        return messaging.check(file, source);
    }
    let workload = choose_workload(file, &source)?;
    let check = |file: &HistoryFile| match workload {
        Some(workload) => workload::check(file, workload, source, bar),
        None => check_object(file, source, bar),
    };
    if outline.lacks_real_time { untimed::check(file, workload, check) } else { check(file) }
}

/// The workload of a file, unless it is checked as an object. Fails if an option does not fit it.
fn choose_workload(file: &HistoryFile, source: &Source<'_>) -> Result<Option<Workload>, Error> {
    let workload = file.workload.or_else(|| formats::recognise_workload(source, &file.read.reader));
    let options = &file.invariants;
    let why = match workload {
        // Reading the file names the first line that is no transaction.
        None if file.isolation.is_some() => return Ok(Some(Workload::RwRegister)),
        Some(workload) if file.isolation.is_some() && !workload.has_transactions() => {
            "--isolation needs a history of transactions"
        }
        _ if options.stale_reads
            && !matches!(workload, Some(Workload::Set | Workload::Counter)) =>
        {
            "--stale-reads needs the history of a set or counter"
        }
        _ if (options.total.is_some() || options.negative_balances)
            && workload != Some(Workload::Bank) =>
        {
            "--total and --negative-balances need the history of a bank"
        }
        Some(Workload::Cas | Workload::Lock) => {
            "registers and locks are checked without --workload"
        }
        workload => return Ok(workload),
    };
    Err(Error::new(why).with_context(file.name()))
}

/// Checks the linearizability of an object, or a weaker consistency model.
pub(super) fn check_object(
    file: &HistoryFile,
    source: Source<'_>,
    bar: Option<&ProgressBar>,
) -> Result<HistoryResult, Error> {
    let clock = Stopwatch::start();
    let needs_memory = file.needs_whole_history();
    if needs_memory.is_none()
        && !file.is_stdin()
        && let Some(result) = check_while_reading(file, bar)
    {
        return Ok(result);
    }
    let reason = match (load(source, &file.read)?, needs_memory) {
        (Loaded::Whole(recorded), _) => {
            let seconds_read = Some(clock.elapsed().as_secs_f64());
            write_to_file(file, &recorded).map_err(Error::new)?;
            let result = HistoryResult { seconds_read, ..check_loaded(file, &recorded, bar) };
            return Ok(result.with_summary(ReadSummary::of_object(&recorded)));
        }
        (Loaded::Streamed(_), Some(reason)) => reason.to_owned(),
        (Loaded::Streamed(streamed), None) => match streamed.misplaced_line {
            Some(line) => format!(
                "the time on line {line} contradicts the order of the lines: sort them, or use --line-order"
            ),
            None => return Ok(explain_streamed(file, &streamed)),
        },
    };
    Err(Error::new(format!("{}: it is larger than --memory, and {reason}", file.name())))
}

/// Checks a large file without keeping it. Returns `None` unless it is linearizable: the whole
/// history gives the best explanation.
fn check_while_reading(file: &HistoryFile, bar: Option<&ProgressBar>) -> Option<HistoryResult> {
    let metadata = fs::metadata(&file.path).ok()?;
    if !metadata.is_file() || metadata.len() < MIN_STREAMED_BYTES {
        return None;
    }
    let source = || file.open(bar).ok();
    let summary = match precheck(source()?, &file.read)? {
        PrecheckResult::Linearizable(summary) => summary,
        PrecheckResult::Refuted => return None,
        PrecheckResult::Unsupported => check_stream(source()?, &file.read)?,
    };
    Some(
        HistoryResult { verdict: HistoryVerdict::Linearizable, ..HistoryResult::default() }
            .with_summary(summary),
    )
}

/// Writes the history to the requested file.
fn write_to_file(file: &HistoryFile, recorded: &RecordedHistory) -> Result<(), String> {
    let Some((path, format)) = &file.write else { return Ok(()) };
    let text = write_history(&recorded.history, *format, &|key| recorded.names.name(key));
    schism_base::result_file::write(path, &text)
        .map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Checks a history that is in memory.
fn check_loaded(
    file: &HistoryFile,
    recorded: &RecordedHistory,
    bar: Option<&ProgressBar>,
) -> HistoryResult {
    if let Some(model) = file.consistency {
        return check_consistency(model, recorded, file.budget);
    }
    // The search may use the memory that the history leaves.
    let memory =
        file.read.memory().saturating_sub(recorded.operations as u64 * OPERATION_BYTES / 2);
    let budget = file.budget.min(memory / linearizability::BYTES_PER_STEP);
    let numbered = NumberedHistory::new(&recorded.history);
    let history = numbered.as_ref().map_or(&recorded.history, |numbered| &numbered.history);
    let mut finding = search(history, budget, bar);
    if let (Finding::Refuted(refutation), Some(numbered)) = (&mut finding, &numbered) {
        numbered.restore_answers(refutation);
    }
    match &finding {
        Finding::Linearizable => HistoryResult {
            verdict: HistoryVerdict::Linearizable,
            witness: file
                .witness
                .then(|| objects::witness(history, budget))
                .flatten()
                .map(|order| report::describe_order(recorded, &order)),
            page_data: if file.has_page { history_data(&recorded.history) } else { String::new() },
            ..HistoryResult::default()
        },
        Finding::Refuted(refutation) => explain_refutation(file, recorded, history, refutation),
        Finding::Unknown => HistoryResult {
            verdict: HistoryVerdict::Unknown,
            reason: VerdictReason::new(format!(
                "no verdict within {} steps of the search for a part and {} MiB of memory: see \
                 --budget and --memory",
                format_number(budget),
                format_number(file.read.memory() >> 20)
            )),
            ..HistoryResult::default()
        },
    }
}

/// Checks linearizability, first with a small budget. The bar shows the steps of the search.
fn search(history: &History<Object>, budget: u64, bar: Option<&ProgressBar>) -> Finding {
    let check = |budget: u64| {
        let spent = Cell::new(0);
        linearizability::check_with_progress(history, budget, &|steps| {
            spent.set(spent.get() + steps);
            let [spent, budget] = [spent.get(), budget].map(format_number);
            if let Some(bar) = bar {
                bar.set_message(format!("searching: {spent} steps, at most {budget} for a part"));
            }
        })
    };
    match check(budget.min(FIRST_BUDGET)) {
        Finding::Unknown if budget > FIRST_BUDGET => check(budget),
        finding => finding,
    }
}

/// Explains why a history is not linearizable, and draws the conflicting operations if an SVG file
/// was requested. `checked` is the recorded history, or the same with numbers as values.
fn explain_refutation(
    file: &HistoryFile,
    recorded: &RecordedHistory,
    checked: &History<Object>,
    refutation: &Refutation,
) -> HistoryResult {
    let mut result = HistoryResult::default();
    if let Some(picture) = report::add_refutation(recorded, checked, refutation, &mut result) {
        write_picture(file, picture, &mut result);
    }
    result
}

/// Writes the SVG file, if one was requested.
pub(super) fn write_picture(file: &HistoryFile, mut picture: Picture, result: &mut HistoryResult) {
    let Some(path) = &file.svg else { return };
    picture.title = format!("{}: {}", file.name(), result.verdict_text());
    let error = schism_base::result_file::write(path, picture.svg()).err();
    result.error = error.map(|error| format!("cannot write {}: {error}", path.display()));
}

/// Checks a weaker guarantee than linearizability.
fn check_consistency(
    model: ConsistencyModel,
    recorded: &RecordedHistory,
    budget: u64,
) -> HistoryResult {
    let mut result =
        HistoryResult { consistency: Some(model.to_string()), ..HistoryResult::default() };
    match objects::check_consistency(recorded, model, budget) {
        ConsistencyFinding::Satisfied => result.verdict = HistoryVerdict::Kept,
        ConsistencyFinding::Violated(violation) => {
            report::add_violation(recorded, &violation, &mut result);
        }
        ConsistencyFinding::Unknown(reason) => {
            result.verdict = HistoryVerdict::Unknown;
            result.reason.why = Some(format!("{reason}."));
        }
    }
    result
}

/// The result for a history that was checked while reading it. Reads the file a second time to
/// explain a contradiction.
fn explain_streamed(file: &HistoryFile, streamed: &StreamResult) -> HistoryResult {
    let second_pass =
        if file.is_stdin() { None } else { second_pass(&file.path, streamed, &file.read) };
    let mut result = match second_pass {
        Some((recorded, Some(refutation))) => {
            explain_refutation(file, &recorded, &recorded.history, &refutation)
        }
        Some((recorded, None)) => check_loaded(file, &recorded, None),
        None => HistoryResult::default(),
    };
    if result.verdict != HistoryVerdict::NotLinearizable {
        result = report::streaming_result(streamed);
        if let Some(path) = &file.svg
            && result.verdict == HistoryVerdict::NotLinearizable
        {
            let reason = "the conflicting operations need more than --memory";
            result.error = Some(format!("cannot draw {}: {reason}", path.display()));
        }
    }
    result.with_summary(streamed.summary.clone())
}
