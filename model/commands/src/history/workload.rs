//! Checks a file of transactions or of another of Jepsen's workloads, and explains an anomaly.

use super::HistoryFile;
use super::check_file::{DEFAULT_BUDGET, FIRST_BUDGET, check_object, write_picture};
use super::report::{
    CycleEdge, HistoryResult, HistoryVerdict, MAX_BARS, VerdictReason, bars, moments,
};
use super::svg::{Picture, Row};
use crate::console::ProgressBar;
use schism::error::Error;
use schism::history::Outcome;
use schism::internal::Stopwatch;
use schism::spec::object::{ObjectKind, Value};
use schism_analyses::summary::ReadSummary;
use schism_history::anomaly::{Anomaly, Finding, Names};
use schism_history::formats::{RecordedWorkload, Source, read_workload};
use schism_history::invariants;
use schism_history::isolation::{self, Isolation, Level, Order, Step};
use schism_history::spec::workload::{Access, Op, Ret, Workload};
use schism_report::explain::format_number;
use serde_json::json;
use std::io::Seek;

/// Checks the invariants or the isolation level of a workload. If the operations also describe an
/// object, and no option asks for less, its linearizability is checked too.
pub(super) fn check(
    file: &HistoryFile,
    workload: Workload,
    source: Source<'_>,
    bar: Option<&ProgressBar>,
) -> Result<HistoryResult, Error> {
    let is_direct = file.workload.is_some()
        || file.invariants != invariants::Options::default()
        || matches!(workload, Workload::Bank | Workload::UniqueIds | Workload::LongFork);
    if is_direct && file.isolation.is_none() {
        return check_directly(file, workload, source, bar);
    }
    let has_init = file.read.reader.init.as_ref().is_some_and(|init| *init != Value::Nil)
        && !workload.has_transactions();
    if file.needs_whole_history().is_some() {
        return check_object(file, source, bar);
    }
    // Each of the two checks reads the text, so a pipe is copied first.
    let failed =
        |error: std::io::Error| Error::new(format!("cannot copy {}: {error}", file.name()));
    let mut copy = None;
    if file.is_stdin() || !file.path.is_file() {
        source.copy_to(copy.insert(tempfile::tempfile().map_err(failed)?)).map_err(failed)?;
    }
    let open = || match copy.as_ref() {
        Some(mut copy) => {
            copy.rewind().map_err(failed).and_then(|()| Source::new(copy, &file.name()))
        }
        None => file.open(bar),
    };
    let search = |budget| check_object(&HistoryFile { budget, ..file.clone() }, open()?, bar);
    let holds = |result: &Result<HistoryResult, Error>| result.as_ref().ok()?.holds();
    if let Some(isolation) = file.isolation {
        let direct = check_directly(file, workload, open()?, bar)?;
        let budget = if file.budget == DEFAULT_BUDGET { FIRST_BUDGET } else { file.budget };
        return Ok(decide_by_search(direct, isolation, &|| search(budget)));
    }
    // The search needs little memory for a counter, and it alone checks the order of a queue.
    let searched = match (has_init || matches!(workload, Workload::Counter | Workload::Queue))
        .then(|| search(file.budget))
    {
        Some(searched) if holds(&searched).is_some() => return searched,
        searched => searched,
    };
    let direct = check_directly(file, workload, open()?, bar);
    let is_final =
        workload.has_transactions() && !direct.as_ref().map_or(true, may_be_linearizable);
    if holds(&direct) == Some(false) || is_final {
        return direct;
    }
    // The invariants of a set leave little to find, and its search grows with each timeout.
    let is_brief = holds(&direct) == Some(true) && file.budget == DEFAULT_BUDGET;
    let budget = if is_brief { FIRST_BUDGET } else { file.budget };
    match (direct, searched.unwrap_or_else(|| search(budget))) {
        (Err(_), Err(error)) if file.read.reader.kind.is_some() => Err(error),
        (direct, Err(_)) => direct,
        (Ok(mut direct), Ok(searched))
            if searched.holds().is_none() && workload != Workload::Queue =>
        {
            let note =
                searched.reason.why.map(|why| format!("Linearizability is undecided: {why}."));
            direct.contents.notes.extend(note);
            Ok(direct)
        }
        (_, searched) => searched,
    }
}

/// Whether a search for a linearization could give these transactions the verdict that they lack.
fn may_be_linearizable(result: &HistoryResult) -> bool {
    result.holds().is_none() && result.undecided_levels.contains(&Level::StrictSerializable.name())
}

/// Decides an undecided level by linearizability, which does not need values to be unique.
fn decide_by_search(
    direct: HistoryResult,
    isolation: Isolation,
    search: &dyn Fn() -> Result<HistoryResult, Error>,
) -> HistoryResult {
    let Some(Ok(searched)) = may_be_linearizable(&direct).then(search) else { return direct };
    let strict = Level::StrictSerializable;
    match searched.holds() {
        Some(true) => HistoryResult {
            verdict: HistoryVerdict::Kept,
            reason: VerdictReason::default(),
            strongest_levels: Some(vec![strict.name()]),
            undecided_levels: Vec::new(),
            ..direct
        },
        Some(false) if isolation.implies(strict.into()) => HistoryResult {
            verdict: HistoryVerdict::Broken,
            consistency: direct.consistency,
            ..searched
        },
        _ => direct,
    }
}

/// Checks the chosen level, or else the strongest one that the file can show.
fn check_isolation(
    file: &HistoryFile,
    read: &RecordedWorkload,
    bar: Option<&ProgressBar>,
    result: &mut HistoryResult,
) -> (Finding, Vec<Step>) {
    let history = &read.recorded.history;
    let without_times = Isolation::new(Level::Serializable, Order::Sessions);
    let chosen = file.isolation.or((!history.has_real_time()).then_some(without_times));
    let progress = |done: u64, limit: u64| {
        let [done, limit] = [done, limit].map(format_number);
        bar.inspect(|bar| bar.set_message(format!("searching: {done} of at most {limit} steps")));
    };
    let mut options = isolation::Options::default();
    options.effort = file.budget as f64 / DEFAULT_BUDGET as f64;
    options.progress = Some(&progress);
    let survey = chosen.unwrap_or(Level::StrictSerializable.into()).survey(history, read, &options);
    let finding = read.qualify(survey.finding);
    result.consistency = chosen.map(|level| level.to_string());
    result.strongest_levels = Some(survey.strongest.into_iter().map(Isolation::name).collect());
    result.undecided_levels = survey.undecided.into_iter().map(Isolation::name).collect();
    result.contents.notes = survey.notes;
    (finding, survey.steps)
}

fn check_directly(
    file: &HistoryFile,
    workload: Workload,
    source: Source<'_>,
    bar: Option<&ProgressBar>,
) -> Result<HistoryResult, Error> {
    if file.needs_whole_history().is_some() {
        let why =
            format!("--consistency, --witness and --write do not apply to the workload {workload}");
        return Err(Error::new(why).with_context(file.name()));
    }
    let clock = Stopwatch::start();
    let mut options = file.read.reader.clone();
    if file.workload == Some(Workload::Set) {
        options.kind = Some(ObjectKind::Set);
    }
    let read = read_workload(source, workload, &options)?;
    let (workload, history) = (read.workload, &read.recorded.history);
    let mut result = HistoryResult {
        seconds_read: Some(clock.elapsed().as_secs_f64()),
        workload: Some(workload.name()),
        ..HistoryResult::default()
    };
    let (finding, steps) = if file.isolation.is_some()
        || matches!(workload, Workload::ListAppend | Workload::RwRegister)
    {
        check_isolation(file, &read, bar, &mut result)
    } else {
        let finding = invariants::check(history, workload, &file.invariants, &read);
        // A set, counter or queue that breaks its invariants is not linearizable either.
        let is_object = matches!(workload, Workload::Set | Workload::Counter | Workload::Queue)
            && file.workload.is_none()
            && !file.invariants.stale_reads;
        if !(is_object && matches!(finding, Finding::Violated(_))) {
            result.consistency = Some(format!("{workload} invariants"));
        }
        result.checked = Some(invariants::description(workload, &file.invariants));
        (read.qualify(finding), Vec::new())
    };
    let is_weaker = result.consistency.is_some();
    match finding {
        Finding::Holds => {
            result.verdict =
                if is_weaker { HistoryVerdict::Kept } else { HistoryVerdict::Linearizable }
        }
        // Only a read tells a set from a counter.
        Finding::Unknown(_)
            if workload == Workload::Set && read.recorded.evidence.answered_reads == 0 =>
        {
            (result.verdict, result.reason.why) =
                (HistoryVerdict::Unknown, Some("the set or counter was never read".to_owned()));
        }
        Finding::Unknown(why) => {
            (result.verdict, result.reason.why) = (HistoryVerdict::Unknown, Some(why));
        }
        Finding::Violated(anomaly) => {
            result.verdict =
                if is_weaker { HistoryVerdict::Broken } else { HistoryVerdict::NotLinearizable };
            let picture = add_anomaly(&read, &anomaly, &steps, &mut result);
            write_picture(file, picture, &mut result);
        }
    }
    let notes = std::mem::take(&mut result.contents.notes);
    let mut result = result.with_summary(ReadSummary::of_recorded(&read.recorded));
    result.contents.notes.extend(notes);
    Ok(result)
}

/// Adds the explanation of an anomaly, and returns the picture of its operations. If there are
/// `steps`, only these are shown of each transaction.
fn add_anomaly(
    read: &RecordedWorkload,
    anomaly: &Anomaly,
    steps: &[Step],
    result: &mut HistoryResult,
) -> Picture {
    let recorded = &read.recorded;
    result.reason.describe_anomaly(anomaly);
    let shown = &anomaly.operations[anomaly.operations.len().saturating_sub(MAX_BARS)..];
    let moments = moments(recorded, shown);
    let rank = |order: u64| moments.partition_point(|moment| *moment < order);
    let rows = shown.iter().map(|&index| {
        let (operation, (op, answer)) =
            (&recorded.history.operations[index], describe(read, index, steps));
        let to = (operation.completed.order != u64::MAX).then(|| rank(operation.completed.order));
        Row {
            line: read.operation(index),
            op,
            answer,
            from: rank(operation.invoked.order),
            to,
            ..Row::default()
        }
    });
    let rows: Vec<Row> = rows.collect();
    result.reason.offending =
        rows.iter().map(|row| format!("{}: {} -> {}", row.line, row.op, row.answer)).collect();
    result.reason.timeline = bars(recorded, shown);
    let mut drawn = Vec::new();
    for edge in &anomaly.cycle {
        let key = edge.key.map(|key| read.key(key));
        drawn.push(json!({
            "label": read.operation(edge.from),
            "text": describe(read, edge.from, steps).0,
            "edge": format!("{} {}", edge.kind, key.as_deref().unwrap_or_default()),
            "sentence": edge.sentence,
        }));
        let [from_line, to_line] = [edge.from, edge.to].map(|index| read.line(index));
        result.cycle.push(CycleEdge {
            from_line,
            to_line,
            kind: edge.kind,
            key,
            why: edge.sentence.clone(),
        });
    }
    result.page_data = json!({ "cycle": drawn }).to_string();
    let below =
        vec!["Each bar reaches from a call to its answer. A dashed bar has no answer.".to_owned()];
    Picture { title: String::new(), sentences: result.reason.sentences.clone(), rows, below }
}

/// The steps of a transaction that matter, with `...` for the others.
fn describe_steps(steps: &[Step], index: usize, count: usize) -> String {
    let own = steps[steps.partition_point(|step| step.operation < index)..].iter();
    let mut words = Vec::new();
    let mut next = 0;
    for step in own.take_while(|step| step.operation == index) {
        words.extend((step.position > next).then_some("..."));
        words.push(&step.text);
        next = step.position + 1;
    }
    words.extend((next < count).then_some("..."));
    words.join(", ")
}

/// An operation and its answer, in the words of the file.
fn describe(read: &RecordedWorkload, index: usize, steps: &[Step]) -> (String, String) {
    let operation = &read.recorded.history.operations[index];
    let is_number = matches!(read.workload, Workload::Counter | Workload::Bank);
    let value = |value: &i64| match *value {
        invariants::NIL_BALANCE if read.workload == Workload::Bank => "nil".to_owned(),
        invariants::MISSING_BALANCE if read.workload == Workload::Bank => "missing".to_owned(),
        number if is_number => number.to_string(),
        value => read.value(value),
    };
    let list = |values: &[i64]| {
        let skipped = values.len().saturating_sub(8);
        let last: Vec<String> = values[skipped..].iter().map(value).collect();
        format!("[{}{}]", if skipped > 0 { "... " } else { "" }, last.join(" "))
    };
    let mut reads =
        if let Outcome::Ok(Ret::Reads(reads)) = &operation.outcome { &reads[..] } else { &[] }
            .iter();
    let step = |access: &Access| match access {
        Access::Write(key, written) => format!("w {} {}", read.key(*key), value(written)),
        Access::Append(key, element) => format!("append {} {}", read.key(*key), value(element)),
        Access::Read(key) => {
            let found = match reads.next() {
                None => "?".to_owned(),
                Some(found) if found.len() > 1 || read.workload == Workload::ListAppend => {
                    list(found)
                }
                Some(found) => found.first().map_or("nil".to_owned(), value),
            };
            format!("r {} {found}", read.key(*key))
        }
    };
    let op = match &operation.op {
        Op::Txn(accesses) if !steps.is_empty() => describe_steps(steps, index, accesses.len()),
        Op::Txn(accesses) => accesses.iter().map(step).collect::<Vec<_>>().join(", "),
        Op::Insert(key, element) => format!("add {} {}", read.key(*key), value(element)),
        Op::Enqueue(key, element) => format!("enqueue {} {}", read.key(*key), value(element)),
        Op::Members(key) | Op::Count(key) => format!("read {}", read.key(*key)),
        op => read.recorded.names.replace_in(&op.to_string()),
    };
    let answer = match &operation.outcome {
        Outcome::Ok(Ret::Value(found)) => found.as_ref().map_or("nil".to_owned(), value),
        Outcome::Ok(Ret::Values(values)) => list(values),
        Outcome::Ok(Ret::Flag(false)) | Outcome::Refused => "failed".to_owned(),
        Outcome::Ok(_) => "ok".to_owned(),
        Outcome::Unknown => "no answer".to_owned(),
    };
    (op, answer)
}
