//! Finds the symptoms of a failure of progress: whether a node leads, the last errors, and the log lines that repeat.
//! They are the detail of its name, and its report shows them.
//!
//! One bug must keep one name while the nodes, the faults and the times vary. So symptoms are sets of patterns, without
//! counts and nodes. Messages about unreachable peers are left out, since they depend on the kind of fault.

use super::describe::{format_count, format_duration};
use super::layout::{labelled, truncate};
use super::log_line::{is_warning, shorten_line};
use schism_core::availability::AVAILABLE;
use schism_core::node::Node;
use schism_core::recent_output::{OUTPUT_LINES_MAX, OUTPUT_WINDOW};
use schism_history::id::NodeId;
use schism_history::internal::failure_name::{KEEPS_DYING, UPGRADE_JOB_FAILS, message_pattern};
use schism_history::internal::masks::{first_characters, without_digests};
use schism_history::internal::text::join_nodes;
use schism_history::verdict::Violation;
use schism_recording::missed_claim::Miss;
use schism_recording::observation::Observation;
use schism_recording::trace::LastActivity;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const ERRORS_MAX: usize = 2;
const LINES_MAX: usize = 3;
/// Maximum width of a pattern. The end of a long line mostly has fields that vary.
const PATTERN_MAX: usize = 90;

/// The clauses of `converges` that are about a wrong state, and not about a system that is stuck.
const OTHER_CLAUSES: [&str; 4] =
    ["the nodes hold different data", "the members disagree", KEEPS_DYING, UPGRADE_JOB_FAILS];

/// The words with which clients and runtimes say that a peer did not respond, in lower case.
const NETWORK_ERRORS: [&str; 15] = [
    "no answer within",
    "connection refused",
    "connection reset",
    "connection closed",
    "connection timed out",
    "connect timed out",
    "read timed out",
    "i/o timeout",
    "deadline exceeded",
    "broken pipe",
    "no route to host",
    "is unreachable",
    "dial tcp",
    "econnre",
    "etimedout",
];

/// The messages that have one pattern.
#[derive(Default)]
struct Messages {
    /// The last of them.
    text: String,
    nodes: BTreeSet<NodeId>,
    count: u64,
    is_warning: bool,
}

/// The symptoms of one failure. The maps have patterns as keys.
pub struct Symptoms {
    /// Without the nodes that are away; `None` if the nodes report no leader.
    leaders: Option<Vec<NodeId>>,
    errors: BTreeMap<String, Messages>,
    lines: BTreeMap<String, Messages>,
    /// If there are no other lines, those about unreachable peers. They are no part of the name.
    network_lines: BTreeMap<String, Messages>,
    /// The time before the end of the run from which the lines are.
    window: Duration,
}

impl Symptoms {
    /// `None` unless the violation says that the system did not serve or recover.
    pub fn of<N: Node>(
        violation: &Violation,
        observation: &Observation<'_, N>,
    ) -> Option<Symptoms> {
        let (failure, remarks) = (&violation.failure, observation.remarks?);
        if !failure.is_about_progress() || OTHER_CLAUSES.contains(&failure.wide_clause()) {
            return None;
        }
        let missed = match &*failure.property {
            AVAILABLE => {
                Some(remarks.ending.missed_claim.as_ref().filter(|it| it.miss.is_about_probes())?)
            }
            _ => None,
        };
        let (activity, ended) = (&remarks.ending.last_activity, observation.ended.time);
        let waited = missed.map_or(activity.healed_for, |missed| ended.since(missed.since));
        let is_healthy = |node: &NodeId| missed.is_none_or(|it| it.healthy.contains(node));
        let is_accused = |node: &NodeId| match missed.map(|missed| &missed.miss) {
            Some(Miss::Requests { server: Some(server), .. }) => node == server,
            _ => violation.nodes.is_empty() || violation.nodes.contains(node),
        };
        let leaders: Option<Vec<NodeId>> =
            activity.leaders.as_ref().map(|all| all.iter().copied().filter(is_healthy).collect());
        let mut errors = last_errors(observation, waited / 2);
        errors.retain(|node, _| is_accused(node));
        // The refusals of followers say nothing about a leader that is stuck.
        let leads = |node: &NodeId| leaders.iter().flatten().any(|leader| leader == node);
        if errors.keys().any(leads) {
            errors.retain(|node, _| leads(node));
        }
        let errors = errors.into_iter().map(|(node, text)| (Some(node), text));
        let is_this = |recorded: &Violation| {
            recorded.at == violation.at && recorded.failure.wide_clause() == failure.wide_clause()
        };
        let of_command = match missed.map(|missed| &missed.miss) {
            Some(Miss::Test { last_failure, .. }) => last_failure.as_deref(),
            _ => remarks
                .ending
                .check_error
                .as_deref()
                .filter(|_| remarks.violation.iter().any(is_this)),
        };
        let of_command = of_command.and_then(|text| Some((None, text.lines().last()?)));
        let errors = group_errors(errors.chain(of_command));
        let window = waited.min(OUTPUT_WINDOW);
        let repeated = |is_network| {
            let is_wanted = |node: &NodeId, line: &str| {
                is_healthy(node) && is_network_error(line) == is_network
            };
            repeated_lines(activity, window, &is_wanted)
        };
        let lines = repeated(false);
        // With a node that is away, such lines are to be expected.
        let has_network_lines = lines.is_empty() && missed.is_none();
        let network_lines = if has_network_lines { repeated(true) } else { BTreeMap::new() };
        Some(Symptoms { leaders, errors, lines, network_lines, window })
    }

    /// The text for [`Failure::with_detail`](schism_history::verdict::Failure::with_detail); empty without any symptom.
    pub fn detail(&self) -> String {
        let lacks_leader = self.leaders.as_ref().is_some_and(Vec::is_empty);
        let mut parts = Vec::from_iter(lacks_leader.then(|| "no leader".to_owned()));
        parts.extend(self.errors.keys().map(|pattern| format!("error `{pattern}`")));
        parts.extend(self.lines.keys().map(|pattern| format!("log `{pattern}`")));
        parts.join("; ")
    }

    /// The lines of a report; none without any symptom.
    pub(crate) fn report_lines(&self) -> Vec<String> {
        if self.detail().is_empty() && self.network_lines.is_empty() {
            return Vec::new();
        }
        let leaders = self.leaders.as_ref().map(|leaders| match leaders[..] {
            [] => ("leader", "no healthy node led at the end".to_owned()),
            _ => ("leader", format!("{} led at the end", join_nodes(leaders.iter().copied()))),
        });
        let errors = self.errors.values().map(|Messages { text, nodes, .. }| match nodes.len() {
            0 => ("error", text.clone()),
            _ => ("error", format!("at {}: {text}", join_nodes(nodes.iter().copied()))),
        });
        let window = format_duration(self.window);
        let lines = self.lines.values().chain(self.network_lines.values()).map(
            |Messages { text, nodes, count, .. }| {
                let (times, nodes) =
                    (format_count(*count, "time"), join_nodes(nodes.iter().copied()));
                ("repeats", format!("{times} in the last {window} at {nodes}: {text}"))
            },
        );
        let all = leaders.into_iter().chain(errors).chain(lines);
        all.flat_map(|(label, text)| labelled(label, &without_digests(&text), 4)).collect()
    }
}

/// Leaves out the numbers at the end, since the same message can come with and without a value.
fn symptom_pattern(text: &str) -> String {
    let pattern = message_pattern(text);
    let pattern = pattern.trim_end_matches(['_', ' ', ':', ',']);
    let start = first_characters(pattern, PATTERN_MAX);
    truncate(pattern, PATTERN_MAX + start.len() - without_digests(start).len())
}

fn is_network_error(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    NETWORK_ERRORS.iter().any(|words| text.contains(words))
}

/// The last error from each node, if it came at most this long before the end of the run.
fn last_errors<'a, N: Node>(
    observation: &Observation<'a, N>,
    age_max: Duration,
) -> BTreeMap<NodeId, &'a str> {
    let errors = observation.remarks.into_iter().flat_map(|remarks| &remarks.clients.errors);
    let recent = errors.filter_map(|(index, error)| {
        let operation = observation.history.operations.get(*index)?;
        let text = observation.remarks?.clients.error_messages.get(index).unwrap_or(&error.text);
        let age = observation.ended.time.since(operation.completed.time);
        (age <= age_max).then_some((operation.node?, text.as_str()))
    });
    recent.collect()
}

fn group_errors<'a>(
    errors: impl Iterator<Item = (Option<NodeId>, &'a str)>,
) -> BTreeMap<String, Messages> {
    let mut groups: BTreeMap<String, Messages> = BTreeMap::new();
    for (node, text) in errors.filter(|(_, text)| !is_network_error(text)) {
        let group = groups.entry(symptom_pattern(text)).or_default();
        text.clone_into(&mut group.text);
        group.nodes.extend(node);
    }
    groups.remove("");
    groups.into_iter().take(ERRORS_MAX).collect()
}

/// The lines that a node has printed in both halves of the window. If there are many, only the warnings count.
fn repeated_lines(
    activity: &LastActivity,
    window: Duration,
    is_wanted: &dyn Fn(&NodeId, &str) -> bool,
) -> BTreeMap<String, Messages> {
    let mut by_node: BTreeMap<NodeId, Vec<(Duration, &str)>> = BTreeMap::new();
    for (node, age, line) in &activity.output {
        if *age <= window {
            by_node.entry(*node).or_default().push((*age, line));
        }
    }
    let mut groups: BTreeMap<String, Messages> = BTreeMap::new();
    let mut repeated = BTreeSet::new();
    for (node, lines) in by_node {
        // The lines of a node that prints very much do not reach back as far.
        let middle = if lines.len() >= OUTPUT_LINES_MAX { lines[0].0 / 2 } else { window / 2 };
        let mut early = BTreeSet::new();
        for (age, line) in lines.into_iter().filter(|(_, line)| is_wanted(&node, line)) {
            let text = shorten_line("", line);
            let pattern = symptom_pattern(&without_short_ids(&text));
            let group = groups.entry(pattern.clone()).or_default();
            group.nodes.insert(node);
            group.count += 1;
            (group.text, group.is_warning) = (text, is_warning("", line));
            if age > middle {
                early.insert(pattern);
            } else if early.contains(&pattern) {
                repeated.insert(pattern);
            }
        }
    }
    groups.retain(|pattern, _| repeated.contains(pattern) && !pattern.is_empty());
    if groups.len() > LINES_MAX {
        groups.retain(|_, group| group.is_warning);
    }
    groups.into_iter().take(LINES_MAX).collect()
}

/// Lets each id that [`shorten_line`] has cut count as a number, even if only letters are left of it.
fn without_short_ids(text: &str) -> String {
    text.replace('…', "0")
}
