//! `replay --against`: finds the first answer in which two targets differ on the same schedule.

use crate::console::Exit;
use crate::target::ReplayOutput;
use schism::check::ReplayResult;
use schism::history::{History, Operation, Outcome};
use schism::spec::Spec;
use schism_report::explain::{format_count, labelled};
use schism_search::any_node::AnySpec;
use serde::Serialize;
use std::collections::BTreeMap;

/// The comparison with the run of another target.
#[derive(Default, Serialize)]
pub(super) struct Comparison {
    target: String,
    verdict: &'static str,
    property: Option<String>,
    /// Why it has no verdict.
    #[serde(skip)]
    doubt: Option<String>,
    /// Number of requests that succeeded in both runs with the same answer.
    equal: u64,
    /// The first request that succeeded in both runs with different answers.
    first_difference: Option<Difference>,
    /// The first request before that which succeeded in only one run, or was not the same in both.
    first_unmatched: Option<Difference>,
}

#[derive(Serialize)]
struct Difference {
    /// Counted from 1.
    step: usize,
    /// The number of the request among those of its step, from 1.
    request: usize,
    /// The request with its outcome, in each of the two runs.
    answers: [String; 2],
}

type Request<'a> = &'a Operation<AnySpec>;

/// The requests of the schedule, by their step and their number in it.
fn requests(history: &History<AnySpec>) -> BTreeMap<(usize, usize), Request<'_>> {
    let (mut counts, mut requests) = (BTreeMap::new(), BTreeMap::new());
    for operation in &history.operations {
        let Some(step) = operation.step else { continue };
        let count = counts.entry(step).or_insert(0);
        *count += 1;
        requests.insert((step + 1, *count), operation);
    }
    requests
}

/// Whether the answers are equal; `None` unless the same request succeeded in both runs.
fn agree(one: Request<'_>, other: Request<'_>) -> Option<bool> {
    let (Outcome::Ok(first), Outcome::Ok(second)) = (&one.outcome, &other.outcome) else {
        return None;
    };
    if one.op == other.op {
        return Some(first == second);
    }
    if one.op.to_string() != other.op.to_string() {
        return None;
    }
    // Two specifications can have different words for the same answer.
    let access = AnySpec::HINTS.register_access;
    match access(&one.op, Some(first)).zip(access(&other.op, Some(second))) {
        Some((first, second)) => Some(first == second),
        None => (first.to_string() == second.to_string()).then_some(true),
    }
}

fn describe(request: Option<Request<'_>>) -> String {
    let Some(Operation { op, outcome, .. }) = request else { return "not sent".to_owned() };
    match outcome {
        Outcome::Ok(answer) => format!("{op} -> {answer}"),
        Outcome::Refused => format!("{op} was refused"),
        Outcome::Unknown => format!("{op} got no definite answer"),
    }
}

impl Comparison {
    /// Compares two runs, in the order in which the first one sent its requests.
    pub(super) fn new(own: &ReplayOutput, other: &ReplayOutput, target: &str) -> Comparison {
        let mut comparison = Comparison {
            target: target.to_owned(),
            verdict: other.checked.verdict.word(),
            property: other.checked.property.clone(),
            doubt: match &other.replayed {
                ReplayResult::Unknown(reason) => Some(reason.clone()),
                _ => None,
            },
            ..Comparison::default()
        };
        let runs = [requests(&own.history), requests(&other.history)];
        let only_other = runs[1].iter().filter(|(key, _)| !runs[0].contains_key(*key));
        let all = runs[0].iter().chain(only_other);
        let mut order: Vec<_> = all.map(|(key, request)| (request.invoked.time, *key)).collect();
        order.sort_unstable();
        for (_, (step, request)) in order {
            let pair = runs.each_ref().map(|run| run.get(&(step, request)).copied());
            let has_success =
                pair.iter().flatten().any(|one| matches!(one.outcome, Outcome::Ok(_)));
            let difference = || Difference { step, request, answers: pair.map(describe) };
            match pair[0].zip(pair[1]).and_then(|(one, other)| agree(one, other)) {
                Some(true) => comparison.equal += 1,
                Some(false) => {
                    comparison.first_difference = Some(difference());
                    break;
                }
                None if has_success => {
                    comparison.first_unmatched.get_or_insert_with(difference);
                }
                None => {}
            }
        }
        comparison
    }

    /// After an unmatched request the two can hold different data, so a difference shows nothing.
    pub(super) fn exit(&self) -> Exit {
        match (&self.first_unmatched, &self.first_difference) {
            (None, Some(_)) => Exit::Failed,
            (None, None) if self.equal > 0 => Exit::Passed,
            _ => Exit::Inconclusive,
        }
    }

    /// The lines of a report. `own` is the name of the first target.
    pub(super) fn report(&self, own: &str) -> String {
        let Comparison { target, verdict, .. } = self;
        let broken = self
            .property
            .as_ref()
            .or(self.doubt.as_ref())
            .map(|why| format!(" ({why})"))
            .unwrap_or_default();
        let equal = format_count(self.equal, "equal answer");
        let text = format!("{target}, whose own verdict is {verdict}{broken}: {equal}");
        let mut lines = labelled("against", &text, 8);
        for (label, found, what) in [
            ("unmatched", &self.first_unmatched, "request without two answers to compare"),
            ("differs", &self.first_difference, "answer that differs"),
        ] {
            let Some(Difference { step, request, answers }) = found else { continue };
            let nth = if *request > 1 { format!(", request {request}") } else { String::new() };
            lines.extend(labelled(label, &format!("step {step}{nth} has the first {what}"), 2));
            for (name, answer) in [own, target].into_iter().zip(answers) {
                lines.extend(labelled("", &format!("{name}: {answer}"), 4));
            }
        }
        lines.join("\n")
    }
}
