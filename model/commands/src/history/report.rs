//! Builds the report of `schism history` for one file. It identifies operations by their lines,
//! because recorded histories have no nodes and often no times.

use super::check_file::FIRST_BUDGET;
use super::svg::{Picture, Row};
use schism::history::{History, Moment, Operation, Outcome};
use schism::spec::Spec;
use schism::spec::object::{Object, Op, Ret, TransactionPart, Value};
use schism_analyses::objects::witness;
use schism_analyses::streaming::{StreamResult, call_and_answer_lines};
use schism_analyses::summary::{Coverage, ReadSummary};
use schism_history::anomaly::Anomaly;
use schism_history::consistency::ConsistencyViolation;
use schism_history::evidence::Evidence;
use schism_history::formats::history_builder::{RecordedHistory, key_with_initial_value};
use schism_history::linearizability::{self, Refutation};
use schism_history::stream::Halt;
use schism_report::explain::{format_count, format_number, wrapped};
use schism_report::html_report::{Article, OperationBar, conflict_data};
use serde::{Serialize, Serializer};

/// Width of sentences.
const COLUMNS: usize = 78;

/// Maximum number of operations to draw as bars.
pub(super) const MAX_BARS: usize = 16;

/// Maximum number of operations to list; the last ones are closest to the contradiction.
const MAX_OPERATIONS: usize = 40;

/// The result of `history` for one file. Its fields are those of the JSON.
#[derive(Serialize, Default)]
pub(super) struct HistoryResult {
    pub file: String,
    pub verdict: HistoryVerdict,
    /// The guarantee that was checked, if not linearizability.
    pub consistency: Option<String>,
    #[serde(flatten)]
    pub contents: FileContents,
    pub workload: Option<&'static str>,
    /// The invariants of the workload, in words.
    pub checked: Option<&'static str>,
    /// For transactions, the strongest isolation levels that hold, and those without a verdict.
    pub strongest_levels: Option<Vec<&'static str>>,
    pub undecided_levels: Vec<&'static str>,
    pub cycle: Vec<CycleEdge>,
    pub seconds: f64,
    /// Part of `seconds` that was spent on reading, if the file was read completely first.
    pub seconds_read: Option<f64>,
    #[serde(flatten)]
    pub reason: VerdictReason,
    pub witness: Option<Vec<String>>,
    pub error: Option<String>,
    /// The drawing for a page.
    #[serde(skip)]
    pub page_data: String,
}

/// `Kept` and `Broken` are the verdicts on all guarantees other than linearizability.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum HistoryVerdict {
    Linearizable,
    NotLinearizable,
    Kept,
    Broken,
    #[default]
    Unknown,
}

impl HistoryVerdict {
    const fn word(self) -> &'static str {
        match self {
            HistoryVerdict::Linearizable => "linearizable",
            HistoryVerdict::NotLinearizable => "not linearizable",
            HistoryVerdict::Kept => "kept",
            HistoryVerdict::Broken => "broken",
            HistoryVerdict::Unknown => "unknown",
        }
    }
}

impl Serialize for HistoryVerdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

/// The operations of a file, and how much they can show.
#[derive(Serialize, Default)]
pub(super) struct FileContents {
    pub operations: u64,
    /// Number of facts, if the file has those instead of operations.
    pub facts: Option<u64>,
    /// The rules that the facts were enough to check.
    pub rules: Vec<&'static str>,
    /// Number of reads that were answered with nil in a format where this says nothing.
    pub ignored_reads: u64,
    pub acknowledged_writes: u64,
    pub answered_reads: u64,
    #[serde(skip)]
    pub evidence: Evidence,
    #[serde(skip)]
    pub coverage: Coverage,
    /// Sentences about parts of the file that were skipped, reordered or reinterpreted.
    pub notes: Vec<String>,
}

impl FileContents {
    fn describe_size(&self) -> String {
        self.facts.map_or(format_count(self.operations, "operation"), |it| format_count(it, "fact"))
    }
}

/// Why a history breaks its guarantee, or has no verdict.
#[derive(Serialize, Default)]
pub(super) struct VerdictReason {
    /// Kind of contradiction.
    pub clause: Option<String>,
    pub why: Option<String>,
    /// The full name of an anomaly, which is also the first of the sentences.
    #[serde(skip)]
    pub headline: Option<String>,
    /// The explanation in `why`, if it has several sentences.
    #[serde(skip)]
    pub sentences: Vec<String>,
    pub offending: Vec<String>,
    /// Whether every shown operation is needed for the contradiction.
    pub minimal: Option<bool>,
    /// Line that completes the contradiction: everything before it is consistent.
    pub refuted_on_line: Option<u32>,
    /// Some answers that would have been correct there.
    pub right: Vec<String>,
    /// Number of operations in the longest consistent beginning.
    pub explained: Option<u64>,
    /// A bar for each conflicting operation, in order of time.
    pub timeline: Vec<String>,
}

impl VerdictReason {
    pub(super) fn new(why: String) -> VerdictReason {
        VerdictReason { why: Some(why), ..VerdictReason::default() }
    }

    pub(super) fn describe_anomaly(&mut self, anomaly: &Anomaly) {
        self.clause = Some(anomaly.name.to_owned());
        self.headline = Some(anomaly.headline.clone());
        self.sentences = [&[format!("{}:", anomaly.headline)], &anomaly.sentences[..]].concat();
        self.why = Some(self.sentences.join(" "));
    }
}

/// A dependency between two transactions.
#[derive(Serialize)]
pub(super) struct CycleEdge {
    pub from_line: u32,
    pub to_line: u32,
    pub kind: &'static str,
    pub key: Option<String>,
    pub why: String,
}

impl HistoryResult {
    pub(super) fn with_summary(self, summary: ReadSummary) -> HistoryResult {
        let ReadSummary { operations, ignored_reads, evidence, coverage, notes } = summary;
        let Evidence { acknowledged_writes, answered_reads, .. } = evidence;
        let contents = FileContents {
            operations,
            ignored_reads,
            acknowledged_writes,
            answered_reads,
            evidence,
            coverage,
            notes,
            ..FileContents::default()
        };
        HistoryResult { contents, ..self }
    }

    /// Makes a pass inconclusive if the answers show too little, and else says what it leaves open.
    pub(super) fn require_evidence(&mut self, knows_total: bool) {
        if self.holds() != Some(true) {
            return;
        }
        // A bank's first balances are unknown, so any of its reads looks like the effect of a write.
        let has_seen_write = self.contents.coverage.has_seen_write
            && (self.contents.acknowledged_writes > 0 || self.workload != Some("bank"));
        let few = self.contents.evidence.shortfall();
        let shortfall = few.clone().filter(|_| !has_seen_write).or_else(|| {
            match self.contents.answered_reads {
                0 if self.contents.evidence.saw_no_state() => {
                    Some("no read was answered".to_owned())
                }
                1 if self.workload == Some("bank") && !knows_total => {
                    Some("a single read has nothing to be compared with: use --total".to_owned())
                }
                _ if self.contents.evidence.writes > 0
                    && self.contents.acknowledged_writes == 0
                    && !has_seen_write =>
                {
                    Some("no write was acknowledged, and no read shows one".to_owned())
                }
                _ => self.contents.coverage.shortfall.clone(),
            }
        });
        if let Some(shortfall) = shortfall {
            return self.withhold_pass(&shortfall);
        }
        self.contents
            .notes
            .extend(few.map(|few| format!("Warning: {few}, so this verdict rests on little.")));
        // The writes of a queue are read back by its drain, which its checker asks for.
        let unchecked =
            self.contents.coverage.unchecked.iter().filter(|_| self.workload != Some("queue"));
        self.contents.notes.extend(unchecked.map(|writes| format!("Not checked: {writes}.")));
    }

    pub(super) fn withhold_pass(&mut self, shortfall: &str) {
        self.reason.why = Some(format!("No violation was found, but {shortfall}."));
        (self.verdict, self.strongest_levels, self.witness) = (HistoryVerdict::Unknown, None, None);
    }

    /// Sentences about what the verdict rests on.
    fn scope(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.holds() == Some(true) && self.contents.facts.is_none() {
            lines.push(if self.strongest_levels.is_some() {
                let committed = format_count(
                    self.contents.acknowledged_writes + self.contents.answered_reads,
                    "transaction",
                );
                format!(
                    "{committed} committed, {} with writes",
                    format_number(self.contents.acknowledged_writes)
                )
            } else {
                self.contents.evidence.to_string()
            });
            lines.extend(self.checked.map(|checked| format!("Checked: {checked}.")));
        }
        lines.extend(self.strongest_levels.as_ref().map(|levels| match &levels[..] {
            [] => "No isolation level was found to hold.".to_owned(),
            [level] => format!("Strongest level that holds: {level}."),
            levels => format!("Strongest levels that hold: {}.", levels.join(", ")),
        }));
        if !self.undecided_levels.is_empty() {
            lines.push(format!("Undecided: {}.", self.undecided_levels.join(", ")));
        }
        if self.contents.ignored_reads > 0 {
            let reads = format_count(self.contents.ignored_reads, "read");
            lines.push(format!(
                "Not checked: {reads} of nil. If nil means empty, use --check-nil-reads."
            ));
        }
        [lines, self.contents.notes.clone()].concat()
    }

    /// The verdict, with the guarantee.
    pub(super) fn verdict_text(&self) -> String {
        match (&self.consistency, self.holds()) {
            (Some(model), Some(true)) => format!("keeps {model}"),
            (Some(model), Some(false)) => format!("breaks {model}"),
            _ => self.verdict.word().to_owned(),
        }
    }

    /// The result for a file that cannot be read.
    pub(super) fn unread(file: &str, error: String) -> HistoryResult {
        let (file, error) = (file.to_owned(), Some(error));
        HistoryResult { file, verdict: HistoryVerdict::Unknown, error, ..HistoryResult::default() }
    }

    /// Whether the guarantee holds, if known.
    pub(super) fn holds(&self) -> Option<bool> {
        match self.verdict {
            HistoryVerdict::Linearizable | HistoryVerdict::Kept => Some(true),
            HistoryVerdict::NotLinearizable | HistoryVerdict::Broken => Some(false),
            HistoryVerdict::Unknown => None,
        }
    }

    /// The result for a page.
    pub(super) fn article(&self) -> Article {
        let verdict = match self.holds() {
            Some(true) => "passed",
            Some(false) => "failed",
            None => "unknown",
        };
        let clause = self.reason.clause.as_deref().filter(|_| self.holds() == Some(false));
        let operations = self.contents.describe_size();
        let name = self.reason.headline.as_deref();
        let sentences = &self.reason.sentences[usize::from(name.is_some())..];
        let headline = match (name.or(clause), &self.consistency) {
            (Some(clause), _) => clause.to_owned(),
            (None, Some(model)) => format!("{model}: {}, {operations}", self.verdict.word()),
            (None, None) => format!("{}, {operations}", self.verdict.word()),
        };
        let why = self
            .error
            .iter()
            .chain(self.reason.why.iter().filter(|_| self.reason.sentences.is_empty()));
        Article {
            name: self.file.clone(),
            verdict,
            headline,
            paragraphs: why.chain(sentences).cloned().chain(self.scope()).collect(),
            data: self.page_data.clone(),
            report: self.report(None),
            ..Article::default()
        }
    }

    /// The report for people.
    pub(super) fn report(&self, expected: Option<bool>) -> String {
        if let Some(error) = &self.error {
            let unread = if self.holds().is_none() { "not read: " } else { "" };
            return format!("{unread}{error}");
        }
        let verdict = self.verdict_text();
        let operations = self.contents.describe_size();
        let mut text = format!("{}: {verdict}, {operations}", self.file);
        if let Some(expected) = expected {
            let words = if self.consistency.is_some() {
                ["broken", "kept"]
            } else {
                ["not linearizable", "linearizable"]
            };
            let expected = words[usize::from(expected)];
            text += &format!("; expected: {expected}");
        }
        let why = self.reason.why.iter().filter(|_| self.reason.sentences.is_empty());
        for line in why.chain(&self.reason.sentences).flat_map(|why| wrapped(why, COLUMNS)) {
            text += &format!("\n  {line}");
        }
        let width =
            self.reason.offending.iter().map(|line| line.chars().count()).max().unwrap_or(0);
        for (index, line) in self.reason.offending.iter().enumerate() {
            let bar = self.reason.timeline.get(index).map(String::as_str).unwrap_or_default();
            text += format!("\n    {line:width$}   {bar}").trim_end();
        }
        for line in self.scope().iter().flat_map(|sentence| wrapped(sentence, COLUMNS)) {
            text += &format!("\n  {line}");
        }
        for line in self.witness.iter().flatten() {
            text += &format!("\n    {line}");
        }
        text
    }
}

/// Adds the explanation of a history that is not linearizable, and returns its picture. `checked`
/// is the recorded history, or the same with numbers as values.
pub(super) fn add_refutation(
    recorded: &RecordedHistory,
    checked: &History<Object>,
    refutation: &Refutation,
    result: &mut HistoryResult,
) -> Option<Picture> {
    let indices = &refutation.violation.operations;
    let wrong = indices.last()?;
    let why = explain(recorded, checked, refutation)?;
    result.verdict = HistoryVerdict::NotLinearizable;
    result.reason.why = Some(why.sentences.join(" "));
    result.reason.sentences.clone_from(&why.sentences);
    result.reason.clause = Some(clause(&recorded.history, refutation).to_owned());
    result.reason.minimal = Some(why.is_minimal);
    result.reason.refuted_on_line = Some(recorded.answers[*wrong]);
    result.reason.explained = why.explained;
    result.reason.right.clone_from(&refutation.right_answers);
    let shown = &indices[indices.len().saturating_sub(MAX_OPERATIONS)..];
    result.reason.offending =
        shown.iter().map(|index| describe_operation(recorded, *index)).collect();
    if shown.len() < indices.len() {
        let more = format_count((indices.len() - shown.len()) as u64, "operation");
        result.reason.offending.insert(0, format!("... {more} before these"));
    }
    result.reason.timeline = bars(recorded, indices);
    result.page_data = conflict_data(&operation_bars(recorded, indices, true));
    Some(picture(recorded, indices, &why))
}

/// Adds the explanation of a history that violates a weaker guarantee.
pub(super) fn add_violation(
    recorded: &RecordedHistory,
    violation: &ConsistencyViolation,
    result: &mut HistoryResult,
) {
    let why = recorded.names.replace_in(&violation.why);
    let indices = &violation.operations;
    result.verdict = HistoryVerdict::Broken;
    result.reason.sentences = vec![format!("{}: {why}", violation.clause)];
    if !violation.minimal {
        result.reason.sentences.push("Fewer of these operations may be enough.".to_owned());
    }
    result.reason.why = Some(result.reason.sentences.join(" "));
    result.reason.clause = Some(violation.clause.to_owned());
    result.reason.minimal = Some(violation.minimal);
    let shown = &indices[indices.len().saturating_sub(MAX_OPERATIONS)..];
    result.reason.offending = shown
        .iter()
        .map(|index| {
            let client = recorded.history.operations[*index].request.client;
            format!("{client}, {}", describe_operation(recorded, *index))
        })
        .collect();
    result.reason.timeline = bars(recorded, indices);
    result.page_data = conflict_data(&operation_bars(recorded, indices, false));
}

/// The operations that contradict each other, for a page. `has_wrong_answer` says whether the last
/// one has the wrong answer, because all others are consistent.
fn operation_bars(
    recorded: &RecordedHistory,
    indices: &[usize],
    has_wrong_answer: bool,
) -> Vec<OperationBar> {
    let bars = indices.iter().map(|index| {
        let operation = &recorded.history.operations[*index];
        let answered = operation.completed.order;
        OperationBar {
            label: match recorded.lines[*index] {
                0 => "at first".to_owned(),
                line => format!("{}, line {line}", operation.request.client),
            },
            operation: recorded.names.replace_in(&operation.op.to_string()),
            answer: describe_outcome(&operation.outcome),
            called: operation.invoked.order,
            answered: (answered != u64::MAX).then_some(answered),
            is_wrong: has_wrong_answer && Some(index) == indices.last(),
        }
    });
    bars.collect()
}

/// The picture of conflicting operations; the last one has the wrong answer.
fn picture(recorded: &RecordedHistory, indices: &[usize], why: &Explanation) -> Picture {
    let shown = &indices[indices.len().saturating_sub(MAX_BARS)..];
    let moments = moments(recorded, shown);
    let rank = |order: u64| moments.partition_point(|moment| *moment < order);
    let rows = shown.iter().map(|index| {
        let operation = &recorded.history.operations[*index];
        let line = recorded.lines[*index];
        Row {
            line: if line == 0 { "at first".to_owned() } else { format!("line {line}") },
            op: recorded.names.replace_in(&operation.op.to_string()),
            answer: describe_outcome(&operation.outcome),
            from: rank(operation.invoked.order),
            to: (operation.completed.order != u64::MAX).then(|| rank(operation.completed.order)),
            wrong: Some(index) == indices.last(),
            position: why.order.iter().position(|known| known == index).map(|at| at + 1),
        }
    });
    let mut below = vec![
        "Each bar reaches from a call to its answer, in the order of their lines. A dashed bar has \
         no answer, and the red one has a wrong answer."
            .to_owned(),
    ];
    if !why.order.is_empty() {
        below.push("The numbers are an order that explains the others.".to_owned());
    }
    if shown.len() < indices.len() {
        let more = format_count((indices.len() - shown.len()) as u64, "operation");
        below.push(format!("{more} before these are not drawn."));
    }
    Picture { title: String::new(), sentences: why.sentences.clone(), rows: rows.collect(), below }
}

/// An order of operations, one per line.
pub(super) fn describe_order(recorded: &RecordedHistory, order: &[usize]) -> Vec<String> {
    order.iter().map(|index| describe_operation(recorded, *index)).collect()
}

fn describe_operation(recorded: &RecordedHistory, index: usize) -> String {
    let operation = &recorded.history.operations[index];
    let answer = describe_outcome(&operation.outcome);
    let op = recorded.names.replace_in(&operation.op.to_string());
    match recorded.lines[index] {
        0 => format!("at first: {op}"),
        line => format!("line {line}: {op} -> {answer}"),
    }
}

fn describe_outcome(outcome: &Outcome<Ret>) -> String {
    match outcome {
        Outcome::Ok(ret) => ret.to_string(),
        Outcome::Refused => "failed".to_owned(),
        Outcome::Unknown => "no answer".to_owned(),
    }
}

/// The result for a history that was checked while reading it.
pub(super) fn streaming_result(streamed: &StreamResult) -> HistoryResult {
    let mut result = HistoryResult { verdict: HistoryVerdict::Unknown, ..HistoryResult::default() };
    match &streamed.halt {
        None => result.verdict = HistoryVerdict::Linearizable,
        Some(Halt::Refuted { mark, op, ret, .. }) => {
            let (call_line, line) = call_and_answer_lines(*mark);
            let op = streamed.names.replace_in(&op.to_string());
            result.verdict = HistoryVerdict::NotLinearizable;
            result.reason.clause = Some(format!("no order explains {op}"));
            result.reason.why = Some(format!("the answer on line {line} contradicts earlier ones"));
            result.reason.refuted_on_line = Some(line);
            result.reason.offending = vec![format!("line {call_line}: {op} -> {ret}")];
        }
        Some(Halt::BudgetSpent(mark)) => {
            result.reason.why = Some(format!(
                "the check of line {} takes too many steps while reading the file: use a larger \
                 --memory",
                call_and_answer_lines(*mark).0
            ));
        }
        Some(Halt::TooManyPending(mark)) => {
            result.reason.why = Some(format!(
                "more than 128 operations are pending at line {}, too many to check the file while \
                 reading it: use a larger --memory",
                call_and_answer_lines(*mark).0
            ));
        }
        Some(Halt::MemorySpent(mark)) => {
            result.reason.why = Some(format!(
                "the object has too many parts or states at line {} to check the file with this \
                 --memory: use a larger one",
                call_and_answer_lines(*mark).0
            ));
        }
        Some(Halt::InvalidInput(mark)) => {
            result.reason.why = Some(format!(
                "line {} uses the whole object, and other lines use parts of it, which cannot be \
                 checked while reading the file: use a larger --memory",
                call_and_answer_lines(*mark).0
            ));
        }
    }
    result
}

/// Draws a bar for each operation, from its call to its answer. The time axis has two characters
/// for each call or answer of these operations.
pub(super) fn bars<S: Spec>(recorded: &RecordedHistory<S>, indices: &[usize]) -> Vec<String> {
    if indices.len() > MAX_BARS {
        return Vec::new();
    }
    let operations = || indices.iter().map(|index| &recorded.history.operations[*index]);
    let moments = moments(recorded, indices);
    let rank = |order: u64| 2 * moments.partition_point(|moment| *moment < order);
    let bar = |call: u64, end: u64| {
        let (from, to) = (rank(call), rank(end));
        let close = if end == u64::MAX { ">" } else { "|" };
        format!("{}|{}{close}", " ".repeat(from), "-".repeat(to.saturating_sub(from + 1)))
    };
    operations().map(|operation| bar(operation.invoked.order, operation.completed.order)).collect()
}

/// Times of the calls and answers of these operations, sorted.
pub(super) fn moments<S: Spec>(recorded: &RecordedHistory<S>, indices: &[usize]) -> Vec<u64> {
    let operations = indices.iter().map(|index| &recorded.history.operations[*index]);
    let mut moments: Vec<u64> = operations
        .flat_map(|operation| [operation.invoked.order, operation.completed.order])
        .filter(|order| *order != u64::MAX)
        .collect();
    moments.sort_unstable();
    moments
}

/// The explanation of a contradiction.
struct Explanation {
    sentences: Vec<String>,
    /// Whether each listed operation is known to be needed.
    is_minimal: bool,
    /// Number of answers before the wrong one, if they are known to be consistent.
    explained: Option<u64>,
    /// An order that explains the other operations, as indices.
    order: Vec<usize>,
}

/// Budget for the order of the other operations.
const ORDER_BUDGET: u64 = 20_000;

/// Explains a contradiction: which answer is wrong, which ones would have been correct, and how
/// much of the history before it is consistent.
fn explain(
    recorded: &RecordedHistory,
    checked: &History<Object>,
    refutation: &Refutation,
) -> Option<Explanation> {
    let history = &recorded.history;
    let indices = &refutation.violation.operations;
    let wrong = *indices.last()?;
    let operation = &history.operations[wrong];
    let Outcome::Ok(answer) = &operation.outcome else { return None };
    // If some right answers are unknown, name none: an incomplete list would look complete.
    let right =
        if refutation.knows_all_right_answers { &refutation.right_answers[..] } else { &[] };
    let op = recorded.names.replace_in(&operation.op.to_string());
    let (call_line, line) = (recorded.lines[wrong], recorded.answers[wrong]);
    let clause = clause(history, refutation);
    let reason = match clause {
        NEVER_WRITTEN => "; no operation could have produced that answer".to_owned(),
        "read of a refused write" => {
            "; only a failed operation could have produced it, and that must never take effect"
                .to_owned()
        }
        _ if right.is_empty() => ", and no order of the operations gives that answer".to_owned(),
        _ => String::new(),
    };
    let must = match right {
        [] => String::new(),
        [answer] => format!(", but it had to be {answer}"),
        [others @ .., last] => format!(", but it had to be {} or {last}", others.join(" or ")),
    };
    let mut sentences = vec![format!(
        "{clause}: `{op}` on line {call_line} was answered {answer} on line {line}{must}{reason}."
    )];
    let is_minimal = refutation.minimal
        && (refutation.earlier_operations > 0 || !has_needless_operation(checked, indices));
    sentences.extend(describe_conflict(refutation, is_minimal));
    let explained =
        recorded.explained.or_else(|| count_consistent_answers(recorded, checked, wrong));
    let of = key_with_initial_value(&operation.op).map_or_else(String::new, |key| {
        format!(" of {}", recorded.names.replace_in(&format!("k{key}")))
    });
    sentences.extend(explained.map(|explained| {
        let answers = format_count(explained, "answer");
        format!("Before line {line}, some order explains every answer{of}: {answers}.")
    }));
    let order = order_others(history, indices, wrong);
    Some(Explanation { sentences, is_minimal, explained, order })
}

const NEVER_WRITTEN: &str = "read of a value never written";

/// The name of a contradiction. The checker takes the answer of a transaction as one value, which
/// may be impossible although each of its parts was written.
fn clause<'a>(history: &History<Object>, refutation: &'a Refutation) -> &'a str {
    let clause = &refutation.violation.failure.clause;
    let wrong = refutation.violation.operations.last().map(|index| &history.operations[*index]);
    let Some(Operation {
        op: Op::Transaction(parts),
        outcome: Outcome::Ok(Ret::Value(Value::List(found))),
        ..
    }) = wrong
    else {
        return clause;
    };
    let is_written = |(key, value): (u64, &Value)| {
        let write = (key, TransactionPart::Write(value.clone()));
        let writes = |it: &Operation<Object>| matches!(&it.op, Op::Transaction(parts) if parts.contains(&write));
        *value == Value::Nil || history.operations.iter().any(writes)
    };
    let keys = parts.iter().filter(|(_, part)| *part == TransactionPart::Read).map(|(key, _)| *key);
    if clause == NEVER_WRITTEN && keys.zip(found.iter()).all(is_written) {
        "no order explains"
    } else {
        clause
    }
}

/// Says what the listed operations prove, unless the wrong answer is impossible by itself.
fn describe_conflict(refutation: &Refutation, is_minimal: bool) -> Option<String> {
    let after = match refutation.earlier_operations {
        0 => String::new(),
        earlier => {
            format!(" after what {} had left", format_count(earlier as u64, "earlier operation"))
        }
    };
    Some(match (refutation.violation.operations.len(), is_minimal) {
        (0 | 1, _) if after.is_empty() => return None,
        (0 | 1, _) => format!("No order explains it{after}."),
        (_, true) => format!(
            "No order explains these operations together{after}; each one is needed for that, or \
             for the answer of another."
        ),
        (_, false) => format!(
            "No order explains these operations together{after}, though fewer of them may be enough."
        ),
    })
}

/// Whether the listed operations show the same contradiction without one of them. The checker needs
/// such an operation to rule out others that are not listed, such as a write without an answer.
fn has_needless_operation(history: &History<Object>, indices: &[usize]) -> bool {
    let Some((wrong, others)) = indices.split_last() else { return false };
    let wrong = &history.operations[*wrong];
    // Whether some order explains the others except one, and an operation in place of the wrong one.
    let explains = |except: usize, last: Option<Operation<Object>>| {
        let others = others.iter().filter(|index| **index != except);
        let others = others.map(|index| history.operations[*index].clone());
        let operations = others.chain(last).collect();
        linearizability::is_linearizable(&History { operations }, ORDER_BUDGET)
    };
    // Without the source of the wrong answer, no moment would be right for it.
    let mut untimed = wrong.clone();
    untimed.invoked = Moment::default();
    let has_source = |except| explains(except, Some(untimed.clone())) == Some(true);
    let needs_source = has_source(usize::MAX);
    let is_needless = |index: &usize| {
        history.operations[*index].outcome != Outcome::Refused
            && explains(*index, Some(wrong.clone())) == Some(false)
            && explains(*index, None) == Some(true)
            && needs_source
            && has_source(*index)
    };
    others.len() > MAX_OPERATIONS || others.iter().any(is_needless)
}

/// Number of answers about the same object before the wrong one, if some order is found to explain
/// them. A method without a search may report a contradiction that is not the first.
fn count_consistent_answers(
    recorded: &RecordedHistory,
    checked: &History<Object>,
    wrong: usize,
) -> Option<u64> {
    let wrong = &checked.operations[wrong];
    let (part, until) = (Object::part(&wrong.op), wrong.completed.order);
    let mut before = History::default();
    let mut count = 0;
    for (operation, line) in checked.operations.iter().zip(&recorded.lines) {
        let own = Object::part(&operation.op);
        if operation.invoked.order < until && (part.is_none() || own.is_none() || own == part) {
            let mut operation = operation.clone();
            if operation.completed.order >= until && operation.outcome != Outcome::Refused {
                operation.outcome = Outcome::Unknown;
            }
            count += u64::from(*line > 0 && matches!(operation.outcome, Outcome::Ok(_)));
            before.operations.push(operation);
        }
    }
    (linearizability::is_linearizable(&before, FIRST_BUDGET) == Some(true)).then_some(count)
}

/// An order that explains all operations except the wrong one.
fn order_others(history: &History<Object>, indices: &[usize], wrong: usize) -> Vec<usize> {
    let others: Vec<usize> = indices.iter().copied().filter(|index| *index != wrong).collect();
    let operations = others.iter().map(|index| history.operations[*index].clone()).collect();
    let order = witness(&History { operations }, ORDER_BUDGET).unwrap_or_default();
    order.into_iter().map(|at| others[at]).collect()
}
