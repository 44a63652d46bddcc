//! The clients' operations as bars: those that contradict each other, in the order of their calls
//! and answers, and those of a whole run, over virtual time.

use super::json::{Json, object};
use crate::explain::describe_outcome;
use crate::explain::failure_context::FailureContext;
use schism_core::node::Node;
use schism_core::node::Op;
use schism_core::schedule::Schedule;
use schism_history::history::{History, Operation, Outcome};
use schism_history::spec::Spec;
use schism_recording::trace::Trace;

/// Operations that a failure does not name are drawn only up to this number of bars.
const BARS_MAX: usize = 16;

/// An operation, from its call to its answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OperationBar {
    /// The client, or the line in a file.
    pub label: String,
    /// The operation.
    pub operation: String,
    /// The answer.
    pub answer: String,
    /// Position of the call in the order of all calls and answers.
    pub called: u64,
    /// The same for the answer; `None` if there was none.
    pub answered: Option<u64>,
    /// Whether no order of the other operations explains this answer.
    pub is_wrong: bool,
}

/// Arranges operations so that only the order of their calls and answers shows.
pub(crate) fn operations_json(bars: &[OperationBar]) -> Json {
    let mut moments: Vec<u64> =
        bars.iter().flat_map(|bar| [Some(bar.called), bar.answered]).flatten().collect();
    moments.sort_unstable();
    let rank = |moment: u64| moments.partition_point(|other| *other < moment);
    // The wrong answer is certain because of what had ended before. A later operation could not get
    // it either.
    let wrong = bars.iter().find(|bar| bar.is_wrong);
    let before = wrong.into_iter().flat_map(|wrong| {
        bars.iter().filter_map(|bar| bar.answered).filter(|answered| *answered < wrong.called)
    });
    let forbidden = before.max().map(rank);
    let rows = bars.iter().map(|bar| {
        object! {
            label: bar.label.as_str(),
            operation: bar.operation.as_str(),
            answer: bar.answer.as_str(),
            from: rank(bar.called),
            to: bar.answered.map(rank),
            wrong: bar.is_wrong.then_some(true),
        }
    });
    object! { rows: Json::list(rows), forbidden: forbidden, moments: moments.len() }
}

/// The operations that a failure names, and those of the schedule.
pub(crate) fn bars_of_failure<N: Node>(context: &FailureContext<'_, N>) -> Vec<OperationBar> {
    let violation = &context.counterexample.violation;
    let wrong = violation.operations.last().copied();
    let wrong = wrong.filter(|of| context.completed_at(*of) == Some(violation.at));
    let shown = context.shown_operations.iter().copied();
    let shown = shown.filter(|of| context.operation(*of).invoked.time <= violation.at);
    let (mut shown, others): (Vec<usize>, Vec<usize>) =
        shown.partition(|of| context.is_accused(*of));
    shown.extend(others.iter().rev().take(BARS_MAX.saturating_sub(shown.len())));
    shown.sort_unstable();
    shown
        .into_iter()
        .map(|of| {
            let operation = context.operation(of);
            let is_open = context.is_unanswered(of) || operation.outcome == Outcome::Unknown;
            let node = operation.node.map_or_else(String::new, |node| format!(" at {node}"));
            OperationBar {
                label: format!("{}{node}", operation.request.client),
                operation: operation.op.to_string(),
                answer: describe_outcome(operation),
                called: operation.invoked.order,
                answered: (!is_open).then_some(operation.completed.order),
                is_wrong: Some(of) == wrong,
            }
        })
        .collect()
}

/// Maximum number of operations in the chart of a recorded history.
const RECORDED_MAX: usize = 400;

/// Maximum number of bars for a contradiction in a recorded history. The last ones are drawn.
const CONFLICT_MAX: usize = 200;

/// The data of an article on operations that contradict each other.
#[must_use]
pub fn conflict_data(bars: &[OperationBar]) -> String {
    object! { operations: operations_json(&bars[bars.len().saturating_sub(CONFLICT_MAX)..]) }
        .to_string()
}

/// The data of an article on a recorded history. Only the order of calls and answers is drawn, since
/// many histories have no times. Empty if there are too many operations for a chart.
#[must_use]
pub fn history_data<S: Spec>(history: &History<S>) -> String {
    let operations = &history.operations;
    if operations.len() > RECORDED_MAX {
        return String::new();
    }
    let moments = |operation: &Operation<S>| [operation.invoked.order, operation.completed.order];
    let mut all: Vec<u64> = operations.iter().flat_map(moments).collect();
    all.retain(|order| *order != u64::MAX);
    all.sort_unstable();
    let rank = |order: u64| all.partition_point(|other| *other < order) as u64;
    let operations = operations.iter().map(|operation| {
        let [from, until] = moments(operation).map(rank);
        operation_json(operation, from, until)
    });
    let chart = object! { ended: all.len(), is_order: true, operations: Json::list(operations) };
    object! { chart: chart }.to_string()
}

fn operation_json<S: Spec>(operation: &Operation<S>, from: u64, until: u64) -> Json {
    let outcome = match operation.outcome {
        Outcome::Ok(_) => "ok",
        Outcome::Refused => "refused",
        Outcome::Unknown => "unknown",
    };
    object! {
        client: operation.request.client.to_string(),
        operation: operation.op.to_string(),
        answer: describe_outcome(operation),
        from: from,
        until: until,
        outcome: outcome,
    }
}

/// Maximum number of operations in the chart of a run. Of longer runs, it shows the slowest operation of
/// each group of consecutive ones.
const CHART_MAX: usize = 3_000;

/// The operations and faults of a run over virtual time, in microseconds.
pub(crate) fn run_chart<N: Node>(schedule: &Schedule<Op<N>>, trace: &Trace<N>) -> Json {
    let operations = trace.history.operations.iter().filter(|operation| !operation.is_probe());
    let operations: Vec<_> = operations.collect();
    let group = operations.len().div_ceil(CHART_MAX).max(1);
    let latency = |operation: &&&Operation<N::Spec>| {
        operation.completed.time.0.saturating_sub(operation.invoked.time.0)
    };
    let slowest = operations.chunks(group).filter_map(|group| group.iter().max_by_key(latency));
    let operations = slowest.map(|operation| {
        operation_json(operation, operation.invoked.time.0, operation.completed.time.0)
    });
    let faults = trace.fault_timeline.faults.iter().map(|fault| {
        let text = schedule.steps.get(fault.step).map(|step| step.action.to_string());
        let (from, until) = (fault.span.from.0, fault.span.until.0);
        object! { text: text, kind: fault.kind.word(), from: from, until: until }
    });
    let leaderless = trace.fault_timeline.leaderless.iter();
    let leaderless = leaderless.filter(|_| trace.fault_timeline.had_leader);
    let leaderless = leaderless.map(|span| Json::list([span.from.0, span.until.0]));
    object! {
        ended: trace.ended.time.0,
        group: (group > 1).then_some(group),
        operations: Json::list(operations),
        faults: Json::list(faults),
        leaderless: Json::list(leaderless),
    }
}
