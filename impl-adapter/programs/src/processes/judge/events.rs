//! The input of a judge: the history, the facts and the lives of the nodes as JSON lines, in one order.

use crate::processes::client::request_of;
use crate::processes::workload::Workload;
use schism::history::{Moment, Operation, Outcome};
use schism::internal::External;
use schism::{NodeId, Time};
use schism_recording::observation::Observation;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The events of a run.
pub(super) struct Events {
    /// A line for each.
    pub text: String,
    list: Vec<Event>,
    /// Number of facts and successful operations.
    pub content: usize,
    pub ended: Time,
}

/// An event, with what a report needs to show it.
pub(super) struct Event {
    /// From 1.
    pub number: usize,
    pub time: Time,
    pub node: Option<NodeId>,
    /// Its index in the history.
    pub operation: Option<usize>,
    /// A few words, which follow its number in a sentence.
    pub description: String,
    pub line: String,
}

/// The JSON of an event.
#[derive(Clone, Default, Serialize)]
struct Line {
    event: usize,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fields: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
    /// The number of the event that began the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    invoke: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    life: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<u32>,
    time_us: u64,
}

/// An event that has no number yet.
struct Draft {
    at: Moment,
    line: Line,
    operation: Option<usize>,
    description: String,
}

impl Draft {
    fn new(at: Moment, line: Line, description: String) -> Draft {
        Draft { at, line, operation: None, description }
    }
}

/// A line whose name is this field of an object, and whose fields are the others.
fn named_line(kind: &'static str, mut object: Value, key: &str) -> Line {
    let name = object.as_object_mut().and_then(|fields| fields.remove(key));
    Line { kind, name, fields: Some(object), ..Line::default() }
}

/// The start and the end of an operation; `None` if it lacked an earlier answer, and so was never sent.
fn drafts_of<W: Workload>(index: usize, operation: &Operation<W>) -> Option<[Draft; 2]> {
    let (client, op) = (operation.request.client, &operation.op);
    let invoke = Line {
        client: Some(client.to_string()),
        node: operation.node.map(|node| node.0),
        ..named_line("invoke", request_of(&W::to_request(op)).ok()?, "op")
    };
    let (kind, result, ending) = match &operation.outcome {
        Outcome::Ok(ret) => {
            ("ok", W::TO_RESULT.map(|write| write(ret)), format!("the answer {ret} to"))
        }
        Outcome::Refused => ("refused", None, "the refusal of".to_owned()),
        Outcome::Unknown => ("unknown", None, "the unknown outcome of".to_owned()),
    };
    let end = Line { kind, result, ..invoke.clone() };
    let drafts = [
        Draft::new(operation.invoked, invoke, format!("the request `{op}` of {client}")),
        Draft::new(operation.completed, end, format!("{ending} `{op}` of {client}")),
    ];
    Some(drafts.map(|draft| Draft { operation: Some(index), ..draft }))
}

/// All events between the first and the last, in their order.
fn sorted_drafts<W: Workload>(run: &Observation<'_, External<W>>) -> Vec<Draft> {
    let operations = run.history.operations.iter().enumerate();
    let mut drafts: Vec<Draft> =
        operations.filter_map(|(index, it)| drafts_of(index, it)).flatten().collect();
    // A judge may expect each read of `probe` to be complete.
    let superseded = run.superseded_reads();
    for draft in drafts.iter_mut().filter(|it| it.operation.is_some_and(|index| superseded[index]))
    {
        draft.line.client = draft.line.node.map(|node| format!("poll-n{node}"));
    }
    for fact in run.fact_lines() {
        let object = serde_json::from_str(&fact.text).unwrap_or_default();
        let (node, life) = (Some(fact.node.0), Some(fact.incarnation));
        let line = Line { node, life, ..named_line("fact", object, "fact") };
        let at = Moment { order: fact.order, time: fact.time };
        drafts.push(Draft::new(at, line, format!("a fact of {}", fact.node)));
    }
    for change in run.life_changes() {
        let (kind, description) = match change.down {
            Some(cause) => ("down", format!("at which {} {cause}", change.node)),
            None => ("up", format!("a start of {}", change.node)),
        };
        let (node, life) = (Some(change.node.0), Some(change.incarnation));
        let line = Line { kind, node, life, cause: change.down, ..Line::default() };
        drafts.push(Draft::new(change.at, line, description));
    }
    // A node can report a fact, go down and start again within one event of the simulator.
    drafts.sort_by_key(|Draft { at, line, .. }| {
        (at.order, line.life, line.kind != "up", line.kind == "down")
    });
    drafts
}

impl Events {
    pub(super) fn of<W: Workload>(run: &Observation<'_, External<W>>) -> Events {
        Events::of_drafts(run, sorted_drafts(run), run.ended)
    }

    /// The text of a run that goes on, as if it ended with its last event.
    pub(super) fn text_so_far<W: Workload>(run: &Observation<'_, External<W>>) -> String {
        let drafts = sorted_drafts(run);
        let ended = drafts.last().map(|last| last.at).unwrap_or_default();
        Events::of_drafts(run, drafts, ended).text
    }

    /// The run before its keys were written again, if they were. A judge that looks only at the last reads would
    /// otherwise miss a loss.
    pub(super) fn before_rewrites<W: Workload>(
        run: &Observation<'_, External<W>>,
    ) -> Option<Events> {
        let start = run.history.rewrites_start();
        let first = run.history.operations.get(start)?;
        let is_own =
            matches!(W::to_request(&first.op), crate::processes::workload::ClientOp::Own(_));
        // Any other write belongs to a drain.
        (is_own || !W::write_again(&first.op, 0).is_empty()).then(|| Events::before(run, start))
    }

    /// The run before its probe write, which may overwrite what the final reads before it have shown: first with these
    /// reads, and then without. `None` unless the last round of them was served.
    pub(super) fn before_probe<W: Workload>(
        run: &Observation<'_, External<W>>,
    ) -> Option<[Events; 2]> {
        let (all, superseded) = (&run.history.operations, run.superseded_reads());
        let first = all.iter().position(Operation::is_probe)?;
        let probe = all.iter().position(|it| it.is_probe() && !W::is_read(&it.op))?;
        let last_round = || (first..probe).filter(|it| !superseded[*it]).map(|it| &all[it].outcome);
        let is_served = last_round().any(|it| matches!(it, Outcome::Ok(_)))
            && !last_round().any(|it| matches!(it, Outcome::Unknown));
        is_served.then(|| [probe, first].map(|length| Events::before(run, length)))
    }

    /// The run until the operation with this index was sent.
    fn before<W: Workload>(run: &Observation<'_, External<W>>, index: usize) -> Events {
        let sent = run.history.operations[index].invoked;
        let mut drafts = sorted_drafts(run);
        drafts.retain(|it| it.operation.map_or(it.at < sent, |earlier| earlier < index));
        let ended = drafts.last().map_or(sent, |last| last.at);
        Events::of_drafts(run, drafts, ended)
    }

    fn of_drafts<W: Workload>(
        run: &Observation<'_, External<W>>,
        drafts: Vec<Draft>,
        ended: Moment,
    ) -> Events {
        let begin = Line { kind: "begin", nodes: Some(run.nodes), ..Line::default() };
        let begin = Draft::new(Moment::default(), begin, "the start of the run".to_owned());
        let end = Line { kind: "end", ..Line::default() };
        let end = Draft::new(ended, end, "the end of the run".to_owned());
        let mut events =
            Events { text: String::new(), list: Vec::new(), content: 0, ended: ended.time };
        let mut invocations = BTreeMap::new();
        for (number, draft) in (1..).zip([begin].into_iter().chain(drafts).chain([end])) {
            let Draft { at: Moment { time, .. }, line, operation, description } = draft;
            let invoke = operation.and_then(|index| invocations.insert(index, number));
            let node = line.node.map(NodeId);
            events.content += usize::from(matches!(line.kind, "ok" | "fact"));
            let line = Line { event: number, invoke, time_us: time.0, ..line };
            let line = serde_json::to_string(&line).expect("it is plain data");
            events.text.extend([&line, "\n"]);
            events.list.push(Event { number, time, node, operation, description, line });
        }
        events
    }

    pub(super) fn get(&self, number: usize) -> Option<&Event> {
        self.list.get(number.checked_sub(1)?)
    }

    /// The text of a run of the same nodes in which nothing happens.
    pub(super) fn empty_run(&self) -> String {
        let end = Line { event: 2, kind: "end", ..Line::default() };
        let end = serde_json::to_string(&end).expect("it is plain data");
        format!("{}\n{end}\n", self.list[0].line)
    }
}
