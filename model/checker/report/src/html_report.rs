//! Writes results as one HTML page, which needs no network and no other file. It shows a failure as a
//! diagram of the run, with the state of every node at each moment.
//!
//! The page is a pure function of its [`Article`]s. Each contains its data as JSON, which the script
//! of the page draws. Without the script, the explanation and the text report can still be read.

pub(crate) mod causes;
mod diagram;
mod evidence;
pub mod json;
mod node_states;
mod operations;
#[cfg(test)]
mod tests;

use crate::explain::failure_context::{FailureContext, OpOf};
use crate::explain::failure_report::annotate;
use crate::explain::full_run::{EventPrinter, is_effect};
use crate::explain::late_messages::LateMessage;
use crate::explain::{NextCommands, decisive_moments, printable};
use diagram::Diagram;
use json::{Json, object};
use node_states::NodeStates;
pub use operations::{OperationBar, conflict_data, history_data};
use schism_core::expectation::ExpectationResult;
use schism_core::fault::FaultKind;
use schism_core::node::Node;
use schism_core::quote;
use schism_core::schedule::Schedule;
use schism_recording::trace::{EventKind, Trace};
use schism_search::any_node::AnyNode;
use schism_search::counterexample::DecisiveMoment;
use std::fmt::Write;

/// One result on a page.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Article {
    /// The test, the target or the file that was checked.
    pub name: String,
    /// The verdict: `failed`, `passed` or `unknown`.
    pub verdict: &'static str,
    /// The result in a few words.
    pub headline: String,
    /// The explanation, by paragraphs. One with a line feed keeps its lines.
    pub paragraphs: Vec<String>,
    /// Further facts, each with its label.
    pub facts: Vec<(&'static str, String)>,
    /// Commands to run next, each with its label.
    pub commands: Vec<(&'static str, String)>,
    /// The data that the script draws, as JSON.
    pub data: String,
    /// The report for terminals.
    pub report: String,
}

const STYLE: &str = include_str!("html_report/page.css");
const SCRIPT: &str = include_str!("html_report/page.js");

/// A page with this number of articles begins with a list of them.
const INDEX_MIN: usize = 2;

/// The page with these results.
#[must_use]
pub fn page(title: &str, articles: &[Article]) -> String {
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; \
         style-src 'unsafe-inline'; script-src 'unsafe-inline'\">\n<title>{}</title>\n\
         <style>\n{STYLE}</style>\n<main>\n",
        quote::html(title)
    );
    if articles.len() >= INDEX_MIN {
        write_index(&mut page, articles);
    }
    (1..).zip(articles).for_each(|(number, article)| article.write(number, &mut page));
    page.push_str("</main>\n<script>\n");
    page.push_str(SCRIPT);
    page.push_str("</script>\n</html>\n");
    page
}

fn write_index(page: &mut String, articles: &[Article]) {
    page.push_str("<nav class=\"index\" aria-label=\"Results\">\n<ol>\n");
    for (number, article) in (1..).zip(articles) {
        let [name, headline] = [&article.name, &article.headline].map(|text| quote::html(text));
        // Writing to a string cannot fail.
        let _ = writeln!(
            page,
            "<li>{} <a href=\"#result-{number}\">{name}</a> {headline}</li>",
            article.verdict_html()
        );
    }
    page.push_str("</ol>\n</nav>\n");
}

impl Article {
    fn verdict_html(&self) -> String {
        let mark = match self.verdict {
            "passed" => "✓",
            "failed" => "✗",
            _ => "?",
        };
        format!("<span class=\"verdict {0}\">{mark} {0}</span>", self.verdict)
    }

    fn write(&self, number: usize, page: &mut String) {
        let Article { name, headline, paragraphs, facts, commands, data, report, .. } = self;
        let (name, headline) = (quote::html(name), quote::html(headline));
        // Writing to a string cannot fail.
        let _ = writeln!(
            page,
            "<article>\n<header id=\"result-{number}\">\n<p class=\"name\">{} {name}</p>\n\
             <h1>{headline}</h1>",
            self.verdict_html()
        );
        for paragraph in paragraphs {
            let _ = match paragraph.contains('\n') {
                true => writeln!(page, "<pre class=\"quote\">{}</pre>", escape_text(paragraph)),
                false => writeln!(page, "<p>{}</p>", quote::html(paragraph)),
            };
        }
        write_list(page, "facts", facts, quote::html);
        page.push_str("</header>\n<div class=\"drawing\"></div>\n");
        if !commands.is_empty() {
            page.push_str("<section>\n<h2>Commands</h2>\n");
            let command = |text: &str| format!("<code>{}</code>", quote::html(text));
            write_list(page, "commands", commands, command);
            page.push_str("</section>\n");
        }
        let _ = writeln!(
            page,
            "<details class=\"report\" open>\n<summary>Report as text</summary>\n<pre>{}</pre>\n\
             </details>",
            escape_text(report)
        );
        // In JSON, `<` occurs only in strings.
        let data = if data.is_empty() { "{}".to_owned() } else { data.replace('<', "\\u003c") };
        let _ = writeln!(
            page,
            "<script type=\"application/json\" class=\"data\">{data}</script>\n</article>"
        );
    }
}

/// Writes a list of texts with their labels, if there are any.
fn write_list(
    page: &mut String,
    class: &str,
    items: &[(&'static str, String)],
    to_html: impl Fn(&str) -> String,
) {
    if items.is_empty() {
        return;
    }
    // Writing to a string cannot fail.
    let _ = writeln!(page, "<dl class=\"{class}\">");
    for (label, text) in items {
        let _ = writeln!(page, "<dt>{}</dt><dd>{}</dd>", quote::html(label), to_html(text));
    }
    page.push_str("</dl>\n");
}

/// Escapes a text for HTML, but keeps its line breaks.
fn escape_text(text: &str) -> String {
    text.lines().map(quote::html).collect::<Vec<String>>().join("\n")
}

/// The article on a failure. `context` needs a fully recorded run.
pub fn failure_article<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
    next: &NextCommands,
) -> Article {
    let violation = &context.counterexample.violation;
    let (explanation, table) =
        violation.explanation.split_once('\n').unwrap_or((&violation.explanation, ""));
    let mut paragraphs = vec![explanation.to_owned()];
    if let Some(lost) = &context.lost_write {
        paragraphs.push(lost.explain());
    }
    paragraphs.extend((!table.is_empty()).then(|| printable(table) + "\n"));
    paragraphs.extend(context.set_up_cause.clone());
    paragraphs.extend(crate::explain::stalled_threads::describe_stalls(context));
    paragraphs.extend(context.harm.as_ref().map(|harm| format!("Harm: {harm}.")));
    let mut facts = Vec::from_iter(context.needed_messages.iter().map(LateMessage::describe));
    facts.extend(decisive.iter().flat_map(|found| decisive_moments(context, found)));
    facts.push(("rule", violation.rule.clone()));
    facts.extend(context.fact_advice().map(|advice| ("facts", advice)));
    let commands = [
        ("replay", &next.rerun),
        ("reproduce", &next.reproduce),
        ("explore", &next.explore),
        ("confirm a fix", &next.confirm),
        ("every event", &next.full_run),
    ];
    let commands = commands.into_iter();
    Article {
        name: context.counterexample.name.clone(),
        headline: violation.headline.clone(),
        paragraphs,
        facts,
        commands: commands.filter_map(|(label, command)| Some((label, command.clone()?))).collect(),
        data: failure_data(context, decisive).to_string(),
        ..Article::default()
    }
}

fn failure_data<N: Node>(
    context: &FailureContext<'_, N>,
    decisive: Option<&DecisiveMoment>,
) -> Json {
    let (schedule, trace) = (&context.counterexample.schedule, context.trace);
    let diagram = Diagram::new(context, decisive);
    let nodes = diagram.nodes.iter().map(|(node, _)| *node);
    let mut states = NodeStates::new(schedule, trace, nodes).with_log(context.log);
    let moments: Vec<Json> = (1..)
        .zip(&diagram.lines)
        .map(|(number, line)| {
            // The last line is the failure.
            let exited = if number == diagram.lines.len() {
                &trace.remarks.processes.exited[..]
            } else {
                &[]
            };
            states.advance(line.last, exited)
        })
        .collect();
    let columns = diagram.nodes.iter().map(|(node, heading)| {
        object! { name: node.to_string(), service: schedule.claim.name_of(*node), heading: heading.as_str() }
    });
    object! {
        columns: Json::list(columns),
        lines: diagram.lines_json(),
        arrows: diagram.arrows_json(),
        programs: evidence::programs_json(context),
        sequence: evidence::sequence_json(context),
        comparison: evidence::comparison_json(context),
        record: evidence::record_json(context),
        faults: fault_bars(trace, &diagram),
        steps: steps_json(schedule, trace, &diagram),
        moments: moments,
        entries: states.entries_json(|request| context.operation_text(request)),
        events: events_json(schedule, trace, &diagram),
        operations: operations::operations_json(&operations::bars_of_failure(context)),
    }
}

/// From which line to which one each fault was active.
fn fault_bars<N: Node>(trace: &Trace<N>, diagram: &Diagram) -> Json {
    Json::list(trace.fault_timeline.faults.iter().filter_map(|fault| {
        let from = diagram.line_of_step(fault.step)?;
        let until = diagram.lines.partition_point(|line| line.at.time < fault.span.until);
        let until = until.min(diagram.lines.len() - 1).max(from);
        let until = if fault.span.from == fault.span.until { from } else { until };
        Some(object! { step: fault.step + 1, from: from, until: until })
    }))
}

/// The lines of the schedule, each with the line of the diagram that shows its effect.
fn steps_json<N: Node>(schedule: &Schedule<OpOf<N>>, trace: &Trace<N>, diagram: &Diagram) -> Json {
    let text = schedule.to_string();
    let mut lines: Vec<String> = text.lines().map(|line| line.trim().to_owned()).collect();
    let first = lines.len().saturating_sub(schedule.steps.len());
    let records = schedule.steps.iter().zip(&trace.steps);
    for (line, (step, record)) in lines[first..].iter_mut().zip(records) {
        annotate(line, step, record);
    }
    let steps = lines.split_off(first);
    let steps = steps.into_iter().enumerate().map(|(place, text)| {
        object! { text: text, line: diagram.line_of_step(place) }
    });
    object! { header: lines.join(" "), steps: Json::list(steps) }
}

/// Maximum number of events that are listed for a moment.
const EVENTS_MAX: usize = 40;
/// Longer texts of events are cut off.
const EVENT_LENGTH_MAX: usize = 160;

/// For each line of the diagram, the events since the line before it, with the nodes' own log.
fn events_json<N: Node>(schedule: &Schedule<OpOf<N>>, trace: &Trace<N>, diagram: &Diagram) -> Json {
    let printer = EventPrinter::new(schedule, trace);
    let is_shown = evidence::event_filter(&printer, trace);
    let mut records = trace.events.iter().filter(|record| is_shown(record)).peekable();
    Json::list(diagram.lines.iter().map(|line| {
        let since = std::iter::from_fn(|| records.next_if(|record| record.at.order <= line.last));
        let since: Vec<_> = since.collect();
        let omitted = since.len().saturating_sub(EVENTS_MAX);
        let events = since[omitted..].iter().map(|record| {
            let text = printer.describe(record.node, &record.kind);
            object! {
                time: record.at.time.to_string(),
                node: record.node.map(|node| printer.name(node)),
                text: text.chars().take(EVENT_LENGTH_MAX).collect::<String>(),
                effect: is_effect(&record.kind).then_some(true),
                log: matches!(record.kind, EventKind::Log { .. }).then_some(true),
            }
        });
        object! { omitted: (omitted > 0).then_some(omitted), list: Json::list(events) }
    }))
}

/// The article on something that did not fail. `run` is an example, and needs a fault timeline.
/// `faults` are the faults that took effect in all runs, by kind.
pub fn chart_article(
    name: &str,
    headline: String,
    run: (&Schedule<OpOf<AnyNode>>, &Trace<AnyNode>),
    faults: &[(FaultKind, u64)],
) -> Article {
    let faults = faults.iter().map(|(kind, count)| object! { label: kind.word(), value: *count });
    let data =
        object! { chart: operations::run_chart(run.0, run.1), fault_counts: Json::list(faults) };
    Article { name: name.to_owned(), headline, data: data.to_string(), ..Article::default() }
}

/// Adds the expectations of a scenario and the chart of its run, which needs a fault timeline.
/// `not_reached` are the expectations whose time did not come.
pub fn add_scenario_data(
    article: &mut Article,
    run: (&Schedule<OpOf<AnyNode>>, &Trace<AnyNode>),
    results: &[ExpectationResult],
    not_reached: &[String],
) {
    let results = results.iter().map(|result| {
        object! {
            time: result.at.to_string(),
            met: result.met,
            expected: result.expected.as_str(),
            observed: result.observed.as_str(),
        }
    });
    let never = not_reached.iter().map(|text| object! { time: "never", expected: text.as_str() });
    let expectations = Json::list(results.chain(never));
    let data = object! { expectations: expectations, chart: operations::run_chart(run.0, run.1) };
    let data = data.to_string();
    // Both are objects, whose fields are joined.
    article.data = match article.data.strip_suffix('}') {
        Some(fields) => format!("{fields},{}", &data[1..]),
        None => data,
    };
}
