//! Turns a missed claim of [`Availability`](schism_core::availability::Availability) into a violation that says which nodes could
//! reach each other, and which led.

use super::join_nodes;
use schism_core::availability::{AVAILABLE, Guarantee};
use schism_core::node::Node;
use schism_history::history::Outcome;
use schism_history::id::NodeId;
use schism_history::internal::text::DurationText;
use schism_history::numbers::format_count;
use schism_history::time::{Time, micros};
use schism_history::verdict::{Failure, Violation};
use schism_recording::missed_claim::{Miss, MissedClaim, RequestKind};
use schism_recording::observation::Observation;

const NO_WRITES: &str = "the healthy nodes take no writes";

pub(super) fn violation<N: Node>(
    missed: &MissedClaim,
    observation: &Observation<'_, N>,
) -> Violation {
    let (headline, explanation) = explain(missed, observation);
    // The key and the moment at which writes fail depend on the schedule, and not on the bug.
    let clause = match missed.miss {
        Miss::Requests { kind, server: None, .. } if kind != RequestKind::Read => NO_WRITES,
        _ => headline,
    };
    let operations = match &missed.miss {
        Miss::Requests { requests, .. } => Vec::from_iter(requests.last().copied()),
        Miss::MostProbes { last, .. } => Vec::from_iter(*last),
        _ => Vec::new(),
    };
    Violation {
        failure: Failure { property: AVAILABLE.to_owned(), clause: clause.to_owned() },
        headline: headline.to_owned(),
        explanation,
        rule: format!(
            "the schedule claims `{AVAILABLE} {}`; a miss counts if it lasts twice as long, or happens twice",
            missed.claim
        ),
        at: observation.ended.time,
        nodes: missed.healthy.clone(),
        operations,
    }
}

/// The headline, and the sentences that explain it.
fn explain<N: Node>(
    missed: &MissedClaim,
    observation: &Observation<'_, N>,
) -> (&'static str, String) {
    let waited = DurationText(micros(missed.claim.within * 2));
    let healthy = join_nodes(missed.healthy.iter().copied());
    match &missed.miss {
        Miss::Requests { kind, server, requests } => {
            let probes = describe_requests(*kind, requests, observation);
            let at = server.map_or_else(String::new, |node| format!(" at {node}"));
            let text = format!("In the {waited} from {} on,{at} {probes}.", missed.since);
            let text = format!("{} {text} {}", describe_cluster(missed), describe_leaders(missed));
            (server.map_or(headline_of(*kind), |_| "a healthy node takes no writes"), text)
        }
        Miss::MostProbes { failed, all, .. } => {
            let text = format!(
                "From {} on, {failed} of {all} probes failed, each of which repeated one that had succeeded.",
                missed.since
            );
            let text = format!("{} {text} {}", describe_cluster(missed), describe_leaders(missed));
            ("the healthy nodes fail most requests", text)
        }
        Miss::Test { name, runs, last_failure } => {
            let runs = format_count(*runs, "run");
            let text = format!(
                "In the {waited} from {} on, {name} did not succeed in {runs}.",
                missed.since
            );
            let last = last_failure.as_deref().unwrap_or("None has ended.");
            (
                "a test does not succeed at the healthy nodes",
                format!("{} {text} {last}", describe_cluster(missed)),
            )
        }
        Miss::SecondLeader(node, group) => {
            let leaders = match group {
                Some(group) => format!("A healthy node led the same group, {group}."),
                None => describe_leaders(missed),
            };
            let text =
                format!("At {}, {node} still reported that it leads.", observation.ended.time);
            let cluster = describe_cluster(missed);
            ("a leader that is cut off does not step down", format!("{cluster} {text} {leaders}"))
        }
        Miss::Views(views) => {
            let view = |(node, members): &(NodeId, Vec<String>)| {
                format!("{node} counted {} ({})", members.len(), members.join(", "))
            };
            let all: Vec<String> = views.iter().map(view).collect();
            let text = format!("At {}, {} as members.", observation.ended.time, all.join(", "));
            let is_stale = missed.claim.guarantees.contains(&Guarantee::LiveMembers)
                && views.iter().all(|(_, it)| *it == views[0].1 && it.len() > views.len());
            let clause = match is_stale {
                true => "a node that is away stays a member",
                false => "the healthy nodes have wrong views of the members",
            };
            (clause, format!("{} {text}", describe_cluster(missed)))
        }
        Miss::Returns(returns) => {
            let [first, second] = returns.each_ref().map(describe_return);
            let text =
                format!("{first} To rule out chance, a follower was cut off for a while. {second}");
            ("a returning node deposes the leader", format!("{text} {healthy} had no other fault."))
        }
    }
}

fn describe_cluster(missed: &MissedClaim) -> String {
    let healthy = match missed.healthy[..] {
        [node] => format!("{node} had no fault"),
        _ => format!(
            "{} had no fault and could reach each other",
            join_nodes(missed.healthy.iter().copied())
        ),
    };
    let away: String =
        missed.away.iter().map(|(node, words)| format!(" {node} {words}.")).collect();
    format!("From {} on, {healthy}.{away}", missed.healed_at)
}

const fn headline_of(kind: RequestKind) -> &'static str {
    match kind {
        RequestKind::FirstWrite => NO_WRITES,
        RequestKind::LaterWrite => "the healthy nodes stop taking writes",
        RequestKind::WriteOfKey => "the healthy nodes take no writes to a key",
        RequestKind::Read => "the healthy nodes do not answer a read",
    }
}

fn describe_requests<N: Node>(
    kind: RequestKind,
    requests: &[usize],
    observation: &Observation<'_, N>,
) -> String {
    let operations = &observation.history.operations;
    let Some(last) = requests.last().map(|last| &operations[*last].op) else {
        return "no node that they could reach led, so clients had nobody to write to".to_owned();
    };
    let is_refused = |request: &&usize| !matches!(operations[**request].outcome, Outcome::Unknown);
    let refused = requests.iter().filter(is_refused).count();
    let mut errors = observation.remarks.iter().flat_map(|remarks| &remarks.clients.errors);
    let error = errors.rfind(|(operation, _)| requests.contains(operation));
    let error =
        error.map_or_else(String::new, |(_, text)| format!("; the last error was `{text}`"));
    let name = match kind {
        RequestKind::FirstWrite | RequestKind::LaterWrite => "write".to_owned(),
        RequestKind::WriteOfKey => format!("write such as `{last}`"),
        RequestKind::Read => format!("`{last}`"),
    };
    format!(
        "no {name} succeeded: {refused} were refused, and {} got no answer in time or an error{error}",
        requests.len() - refused
    )
}

fn describe_leaders(missed: &MissedClaim) -> String {
    let Some(leaders) = &missed.leaders else { return "No node reports that it leads.".to_owned() };
    let leaders = match leaders[..] {
        [] => "nobody".to_owned(),
        _ => join_nodes(leaders.iter().copied()),
    };
    match missed.elections {
        0 => format!("No leader was elected meanwhile, and at the end {leaders} led."),
        count => {
            let times = format_count(count as u64, "time");
            format!("A leader was elected {times}, and at the end {leaders} led.")
        }
    }
}

fn describe_return((at, nodes, leader): &(Time, Vec<NodeId>, NodeId)) -> String {
    let nodes = join_nodes(nodes.iter().copied());
    format!("At {at}, the links of {nodes} worked again, and then {leader} lost its leadership.")
}
