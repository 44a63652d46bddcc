//! Checks a file of Maelstrom's workloads `broadcast` and `kafka`.

use super::HistoryFile;
use super::check_file::write_picture;
use super::report::{HistoryResult, HistoryVerdict, MAX_BARS};
use super::svg::{Picture, Row};
use schism::error::Error;
use schism::history::Outcome;
use schism::internal::Stopwatch;
use schism::spec::object::ObjectKind;
use schism_analyses::summary::{Coverage, ReadSummary};
use schism_history::anomaly::{Anomaly, Finding, Names};
use schism_history::formats::{self, Outline, RecordedWorkload, Source};
use schism_history::spec::workload::{Op, Ret, Workload};
use schism_history::{eventual, kafka};
use schism_report::explain::format_count;

/// A workload that has a checker of its own, and is no [`Workload`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Messaging {
    Broadcast,
    Kafka,
}

impl Messaging {
    pub(super) const ALL: [Messaging; 2] = [Messaging::Broadcast, Messaging::Kafka];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Messaging::Broadcast => "broadcast",
            Messaging::Kafka => "kafka",
        }
    }

    /// The workload of a file, unless an option asks for another check.
    pub(super) fn of(file: &HistoryFile, outline: Outline) -> Option<Messaging> {
        let fits = |messaging: &Messaging| match (messaging, file.workload) {
            (Messaging::Kafka, None) => outline.is_kafka,
            (Messaging::Broadcast, None | Some(Workload::Set)) => outline.is_broadcast,
            _ => false,
        };
        Messaging::ALL.into_iter().find(fits).filter(|_| file.read.reader.kind.is_none())
    }

    pub(super) fn check(
        self,
        file: &HistoryFile,
        source: Source<'_>,
    ) -> Result<HistoryResult, Error> {
        let options = &file.invariants;
        if file.needs_whole_history().is_some()
            || file.isolation.is_some()
            || options.total.is_some()
            || options.negative_balances
        {
            let why = format!(
                "--consistency, --isolation, --witness, --write and the options of a bank do not \
                 apply to the workload {}",
                self.name()
            );
            return Err(Error::new(why).with_context(file.name()));
        }
        let mut result = HistoryResult {
            workload: Some(self.name()),
            consistency: Some(format!("{} invariants", self.name())),
            ..HistoryResult::default()
        };
        let summary = match self {
            Messaging::Broadcast => check_broadcast(file, source, &mut result)?,
            Messaging::Kafka => check_kafka(file, source, &mut result)?,
        };
        Ok(result.with_summary(summary))
    }
}

fn check_broadcast(
    file: &HistoryFile,
    source: Source<'_>,
    result: &mut HistoryResult,
) -> Result<ReadSummary, Error> {
    let clock = Stopwatch::start();
    let mut options = file.read.reader.clone();
    options.kind = Some(ObjectKind::Set);
    let read = formats::read_workload(source, Workload::Set, &options)?;
    result.seconds_read = Some(clock.elapsed().as_secs_f64());
    result.checked = Some(eventual::SET_RULE);
    let history = &read.recorded.history;
    let finding = eventual::check(history, &eventual::final_reads(history), &read);
    if let Some(anomaly) = set_verdict(finding, result) {
        let picture = add_anomaly(&anomaly, &|index| broadcast_row(&read, index), result);
        write_picture(file, picture, result);
    }
    Ok(ReadSummary::of_recorded(&read.recorded))
}

fn broadcast_row(read: &RecordedWorkload, index: usize) -> Row {
    let operation = &read.recorded.history.operations[index];
    let answer_line = read.recorded.answers[index] as usize;
    Row {
        line: read.operation(index),
        op: match operation.op {
            Op::Insert(_, value) => format!("broadcast {}", read.value(value)),
            _ => "read".to_owned(),
        },
        answer: match &operation.outcome {
            Outcome::Ok(Ret::Values(values)) => format_count(values.len() as u64, "value"),
            Outcome::Ok(_) => "ok".to_owned(),
            Outcome::Refused => "failed".to_owned(),
            Outcome::Unknown => "no answer".to_owned(),
        },
        from: read.recorded.lines[index] as usize,
        to: (answer_line > 0).then_some(answer_line),
        ..Row::default()
    }
}

fn check_kafka(
    file: &HistoryFile,
    source: Source<'_>,
    result: &mut HistoryResult,
) -> Result<ReadSummary, Error> {
    let clock = Stopwatch::start();
    let read = formats::read_logs(source, &file.read.reader)?;
    result.seconds_read = Some(clock.elapsed().as_secs_f64());
    result.checked = Some(kafka::RULE);
    if let Some(anomaly) = set_verdict(read.check(), result) {
        let row = |index: usize| {
            let text = read.logs.describe(index, &read);
            let (op, answer) = text.rsplit_once(" -> ").unwrap_or((&text, ""));
            let (from, to) = read.lines[index];
            let line = read.operation(index);
            Row { line, op: op.to_owned(), answer: answer.to_owned(), from, to, ..Row::default() }
        };
        let picture = add_anomaly(&anomaly, &row, result);
        write_picture(file, picture, result);
    }
    Ok(ReadSummary {
        operations: read.lines.len() as u64,
        ignored_reads: 0,
        evidence: read.evidence,
        coverage: Coverage::default(),
        notes: read.notes,
    })
}

/// Returns the anomaly, if there is one.
fn set_verdict(finding: Finding, result: &mut HistoryResult) -> Option<Box<Anomaly>> {
    match finding {
        Finding::Holds => result.verdict = HistoryVerdict::Kept,
        Finding::Unknown(why) => {
            result.verdict = HistoryVerdict::Unknown;
            result.reason.why = Some(why);
        }
        Finding::Violated(anomaly) => {
            result.verdict = HistoryVerdict::Broken;
            return Some(anomaly);
        }
    }
    None
}

/// Adds the explanation of an anomaly, and returns the picture of its operations. Each `row` reaches
/// from the line of its call to that of its answer.
fn add_anomaly(
    anomaly: &Anomaly,
    row: &dyn Fn(usize) -> Row,
    result: &mut HistoryResult,
) -> Picture {
    result.reason.describe_anomaly(anomaly);
    let shown = &anomaly.operations[anomaly.operations.len().saturating_sub(MAX_BARS)..];
    let mut rows: Vec<Row> = shown.iter().map(|index| row(*index)).collect();
    let mut lines: Vec<usize> =
        rows.iter().flat_map(|row| row.to.into_iter().chain([row.from])).collect();
    lines.sort_unstable();
    let rank = |line: usize| lines.partition_point(|other| *other < line);
    for row in &mut rows {
        row.from = rank(row.from);
        row.to = row.to.map(rank);
        result.reason.offending.push(format!("{}: {} -> {}", row.line, row.op, row.answer));
    }
    Picture {
        title: String::new(),
        sentences: result.reason.sentences.clone(),
        rows,
        below: Vec::new(),
    }
}
