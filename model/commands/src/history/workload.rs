//! Checks a file of transactions or of another of Jepsen's workloads, and explains an anomaly.

use super::HistoryFile;
use super::check_file::{DEFAULT_BUDGET, FIRST_BUDGET, ReadSummary, check_object, write_picture};
use super::report::{CycleEdge, HistoryResult, MAX_BARS, bars, moments};
use super::svg::{Picture, Row};
use crate::console::ProgressBar;
use schism::check::Stopwatch;
use schism::error::Error;
use schism::history::Outcome;
use schism::spec::object::{ObjectKind, Value};
use schism_history::anomaly::{Anomaly, Finding, Names};
use schism_history::formats::{RecordedWorkload, Source, read_workload};
use schism_history::invariants;
use schism_history::isolation::{self, Level};
use schism_history::spec::workload::{Access, Op, Ret, Workload};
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
    let is_chosen = file.workload.is_some()
        || file.isolation.is_some()
        || file.invariants != invariants::Options::default();
    if is_chosen || matches!(workload, Workload::Bank | Workload::UniqueIds | Workload::LongFork) {
        return check_directly(file, workload, source);
    }
    let has_init = file.read.reader.init.as_ref().is_some_and(|init| *init != Value::Nil);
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
    // The search needs little memory for a counter, and it alone checks the order of a queue.
    let searched = match (has_init || matches!(workload, Workload::Counter | Workload::Queue))
        .then(|| search(file.budget))
    {
        Some(searched) if holds(&searched).is_some() => return searched,
        searched => searched,
    };
    let direct = check_directly(file, workload, open()?);
    if holds(&direct).is_some_and(|holds| !holds || workload.has_transactions()) {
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
            direct
                .notes
                .extend(searched.why.map(|why| format!("Linearizability is undecided: {why}.")));
            Ok(direct)
        }
        (_, searched) => searched,
    }
}

fn check_directly(
    file: &HistoryFile,
    workload: Workload,
    source: Source<'_>,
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
    let finding = if file.isolation.is_some()
        || matches!(workload, Workload::ListAppend | Workload::RwRegister)
    {
        let report =
            isolation::report(history, file.isolation.unwrap_or(Level::StrictSerializable), &read);
        result.consistency = file.isolation.map(|level| level.to_string());
        result.strongest_levels = Some(report.strongest.into_iter().map(Level::name).collect());
        result.undecided_levels = report.undecided.into_iter().map(Level::name).collect();
        report.finding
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
        finding
    };
    let is_weaker = result.consistency.is_some();
    match finding {
        Finding::Holds => result.verdict = if is_weaker { "kept" } else { "linearizable" },
        // Only a read tells a set from a counter.
        Finding::Unknown(_)
            if workload == Workload::Set && read.recorded.evidence.answered_reads == 0 =>
        {
            (result.verdict, result.why) =
                ("unknown", Some("the set or counter was never read".to_owned()));
        }
        Finding::Unknown(why) => (result.verdict, result.why) = ("unknown", Some(why)),
        Finding::Violated(anomaly) => {
            result.verdict = if is_weaker { "broken" } else { "not linearizable" };
            let picture = add_anomaly(&read, &anomaly, &mut result);
            write_picture(file, picture, &mut result);
        }
    }
    Ok(result.with_summary(ReadSummary::of_recorded(&read.recorded)))
}

/// Adds the explanation of an anomaly, and returns the picture of its operations.
fn add_anomaly(read: &RecordedWorkload, anomaly: &Anomaly, result: &mut HistoryResult) -> Picture {
    let recorded = &read.recorded;
    result.clause = Some(anomaly.name.to_owned());
    result.sentences = [&[format!("{}:", anomaly.headline)], &anomaly.sentences[..]].concat();
    result.why = Some(result.sentences.join(" "));
    let shown = &anomaly.operations[anomaly.operations.len().saturating_sub(MAX_BARS)..];
    let moments = moments(recorded, shown);
    let rank = |order: u64| moments.partition_point(|moment| *moment < order);
    let rows = shown.iter().map(|&index| {
        let (operation, (op, answer)) =
            (&recorded.history.operations[index], describe(read, index));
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
    result.offending =
        rows.iter().map(|row| format!("{}: {} -> {}", row.line, row.op, row.answer)).collect();
    result.timeline = bars(recorded, shown);
    let mut drawn = Vec::new();
    for edge in &anomaly.cycle {
        let key = edge.key.map(|key| read.key(key));
        drawn.push(json!({
            "label": read.operation(edge.from),
            "text": describe(read, edge.from).0,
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
    Picture { title: String::new(), sentences: result.sentences.clone(), rows, below }
}

/// An operation and its answer, in the words of the file.
fn describe(read: &RecordedWorkload, index: usize) -> (String, String) {
    let operation = &read.recorded.history.operations[index];
    let is_number = matches!(read.workload, Workload::Counter | Workload::Bank);
    let value = |value: &i64| if is_number { value.to_string() } else { read.value(*value) };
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
