//! Describes counts, durations, facts and faults in English.
//!
//! The same thing is described by the same words everywhere. A reader who saw `leads t2` in the
//! timeline finds it again in the full run.

#[cfg(test)]
mod tests;

use schism_core::fault::{
    ClockFault, CrashPoint, DiskFault, Fault, HostFault, LinkFault, OperatorStep, Overflow,
    RegionFault, Target,
};
use schism_core::schedule::size_text;
use schism_history::history::{Operation, Outcome};
use schism_history::id::{NodeId, RequestId};
use schism_history::internal::text::DurationText;
use schism_history::spec::Spec;
use schism_history::time::micros;
use schism_recording::trace::{LinkCount, LossCause};
use schism_reference::fact::Fact;
use std::fmt::Write;
use std::time::Duration;

pub use schism_history::numbers::{format_count, format_number};

/// A duration in real time, rounded for reading: `12 ms`, `0.9 s`, `3 min 20 s`.
pub fn format_duration(span: Duration) -> String {
    let ms = span.as_millis();
    match ms {
        0..100 => format!("{ms} ms"),
        100..59_950 => format!("{:.1} s", span.as_secs_f64()),
        _ => {
            let seconds = (ms + 500) / 1_000;
            format!("{} min {} s", seconds / 60, seconds % 60)
        }
    }
}

/// An ordinal number: `1st`, `2nd`, `11th`.
pub(crate) fn ordinal(n: u32) -> String {
    let end = match (n % 10, n % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{n}{end}")
}

/// Describes a fact as something that the node `who` does. `name` returns the operation that
/// belongs to a request, if it is known.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn describe_fact(
    who: NodeId,
    fact: &Fact,
    name: &dyn Fn(RequestId) -> Option<String>,
) -> String {
    let entry = |index: u64, entry: &schism_reference::fact::Entry| {
        let known = entry.request.and_then(name);
        known.unwrap_or_else(|| match entry.term {
            schism_reference::fact::Entry::UNKNOWN => format!("entry {index}"),
            term => format!("entry {index} (t{term})"),
        })
    };
    match fact {
        Fact::Booted { applied, log_last } => {
            format!("{}, applied {applied}", describe_log(*log_last))
        }
        Fact::Term { term, vote: Some(node) } if *node == who => {
            format!("votes for itself (t{term})")
        }
        Fact::Term { term, vote: Some(node) } => format!("votes for {node} (t{term})"),
        Fact::Term { term, .. } => format!("enters t{term}"),
        Fact::Elected { term } => format!("leads t{term}"),
        Fact::Appended { index, entry: e } => format!("appends {}", entry(*index, e)),
        Fact::Committed { index } => format!("commits to {index}"),
        Fact::Applied { index, entry: e, effective: true } => {
            format!("applies {}", entry(*index, e))
        }
        Fact::Applied { index, entry: e, .. } => {
            format!("skips {}", entry(*index, e))
        }
        Fact::Configured { config, .. } => describe_config(config),
        Fact::Snapshot { index, .. } => format!("snapshot to {index}"),
        Fact::BecameCandidate { term } => format!("stands for t{term}"),
        Fact::LeaderAppended { index, entry: e } => format!("takes {}", entry(*index, e)),
        Fact::Sent { to, term, message } => format!("to {to}: t{term} {message}"),
        Fact::Handled { from, term, message } => format!("from {from}: t{term} {message}"),
        Fact::Member(fact) => fact.to_string(),
        Fact::VoteGranted { from, term, .. } => format!("has the vote of {from} (t{term})"),
        Fact::Program { .. } => "reports facts".to_owned(),
        Fact::Truncated { last } => format!("cuts its log after {last}"),
        Fact::Matched { follower, index } => format!("counts {follower} up to {index}"),
        Fact::ChangeProposed { index } => format!("proposes a change at {index}"),
        Fact::FixedMembers => "has fixed members".to_owned(),
        Fact::Promised { epoch } => format!("promises t{epoch}"),
        Fact::Accepted { slot, epoch, .. } => format!("accepts slot {slot} (t{epoch})"),
        Fact::Chosen { slot, .. } => format!("learns slot {slot}"),
        Fact::Recovering { .. } => "lists its values".to_owned(),
        Fact::Quorums(it) => format!("{} elect, {} commit", it.elect, it.commit),
        Fact::Owns { token: Some(token), .. } => format!("owns token {token}"),
        Fact::Owns { .. } => "owns the lease".to_owned(),
        Fact::Damaged => "has a damaged disk".to_owned(),
        Fact::Released => "owns nothing".to_owned(),
        Fact::Protocol(protocol) => format!("follows {protocol}"),
        Fact::Custom { name, values } => format!("{name} {}", values[0]),
        Fact::Acked { request, .. } => match name(*request) {
            Some(op) => format!("acknowledges {op}"),
            None => format!("acknowledges {request}"),
        },
        _ => unreachable!(),
    }
}

/// Describes a configuration: `voters n1 n2, leaving n3, learners n4`.
fn describe_config(config: &schism_reference::fact::Config) -> String {
    let part = |name: &str, nodes: schism_reference::fact::NodeSet| {
        let names: Vec<String> = nodes.iter().map(|node| node.to_string()).collect();
        (!names.is_empty()).then(|| format!("{name} {}", names.join(" ")))
    };
    let parts = [
        part("voters", config.voters),
        part("leaving", config.outgoing),
        part("learners", config.learners),
    ];
    parts.into_iter().flatten().collect::<Vec<String>>().join(", ")
}

/// Describes a log by its last index; 0 is an empty log.
pub(crate) fn describe_log(last: u64) -> String {
    if last == 0 { "log empty".to_owned() } else { format!("log to {last}") }
}

/// Describes how an operation ended: `ok`, the value that was read, `refused` or `no answer`.
pub(crate) fn describe_outcome<S: Spec>(operation: &Operation<S>) -> String {
    match &operation.outcome {
        Outcome::Ok(ret) => {
            let text = schism_core::secrets::Secrets::default().hidden(ret.to_string());
            // A write that returns nothing has succeeded.
            if text == "nothing" && !S::is_read(&operation.op) { "ok".to_owned() } else { text }
        }
        Outcome::Refused => "refused".to_owned(),
        Outcome::Unknown => "no answer".to_owned(),
    }
}

/// The description of a fault, and where the timeline shows it.
pub(crate) enum FaultText {
    /// In the column of the node that it affects.
    OnNode(String),
    /// Across all columns, because it affects the network or several nodes.
    AcrossColumns(String),
}

#[deny(clippy::wildcard_enum_match_arm)]
fn describe_operator_step(step: &OperatorStep) -> FaultText {
    match step {
        OperatorStep::Contact(_) => FaultText::OnNode("is the next action's contact".to_owned()),
        OperatorStep::Revive(_) => FaultText::OnNode("starts with its old data".to_owned()),
        OperatorStep::Form => FaultText::AcrossColumns("the cluster begins to form".to_owned()),
        OperatorStep::SkipSetupWrite => {
            FaultText::AcrossColumns("the setup has skipped its write".to_owned())
        }
        _ => unreachable!(),
    }
}

/// Describes a fault. `resolved` is the node that its first target resolved to.
pub(crate) fn describe_fault(fault: &Fault, resolved: Option<NodeId>) -> FaultText {
    let name = |target: &Target| match (target, resolved) {
        (Target::Role(role), Some(node)) => format!("{role} ({node})"),
        _ => target.to_string(),
    };
    match fault {
        Fault::Crash { point: None, .. } => FaultText::OnNode("✗ crashes".to_owned()),
        Fault::Crash { point: Some(point), .. } => {
            FaultText::OnNode(format!("will crash {}", describe_crash_point(*point)))
        }
        Fault::PowerLoss { point: Some(point), .. }
        | Fault::PowerLossKeepingPages { point: Some(point), .. } => {
            FaultText::OnNode(format!("will lose power {}", describe_crash_point(*point)))
        }
        Fault::PowerLoss { kept_percent: 0, .. } => FaultText::OnNode("✗ loses power".to_owned()),
        Fault::PowerLoss { kept_percent, .. } => FaultText::OnNode(format!(
            "✗ loses power, {kept_percent}% of the unsynced data survives"
        )),
        Fault::PowerLossKeepingPages { pages, .. } => describe_kept_pages(*pages),
        Fault::Stop { .. } => FaultText::OnNode("✗ is stopped".to_owned()),
        Fault::Restart { .. } => FaultText::OnNode("▲ restarts".to_owned()),
        Fault::Pause { .. } => FaultText::OnNode("pauses".to_owned()),
        Fault::Resume { .. } => FaultText::OnNode("resumes".to_owned()),
        Fault::Hurry { by, .. } => {
            FaultText::OnNode(format!("clock jumps {} ahead", duration_text(*by)))
        }
        Fault::Disturb { name, argument, lasts, .. } => {
            FaultText::OnNode(describe_disturbance(name, *argument, *lasts))
        }
        Fault::Partition { groups } => {
            FaultText::AcrossColumns(format!("network split: {}", format_groups(groups)))
        }
        Fault::Isolate { node } => {
            FaultText::AcrossColumns(format!("{} cut off from all others", name(node)))
        }
        Fault::Cut { from, to, both: true } => {
            FaultText::AcrossColumns(format!("{} and {to} cut off from each other", name(from)))
        }
        Fault::Cut { from, to, both: false } => {
            FaultText::AcrossColumns(format!("{} cannot reach {to}", name(from)))
        }
        Fault::Manual(_) => FaultText::AcrossColumns(format!("manual step: {fault}")),
        Fault::Available { .. } => {
            FaultText::AcrossColumns("the needed nodes are healed, and must serve".to_owned())
        }
        Fault::Heal => FaultText::AcrossColumns("all links work again".to_owned()),
        Fault::Hold { from, to } => {
            FaultText::AcrossColumns(format!("messages from {} to {to} are held back", name(from)))
        }
        Fault::Release { from, to } => FaultText::AcrossColumns(format!(
            "held messages from {} to {to} are delivered",
            name(from)
        )),
        Fault::Clear { from, to } => FaultText::AcrossColumns(format!(
            "the link from {} to {to} works normally again",
            name(from)
        )),
        Fault::Mend { .. } => FaultText::OnNode("its machine works normally again".to_owned()),
        Fault::WriteBack { .. } => {
            FaultText::OnNode("its unsynced data reaches the disk".to_owned())
        }
        Fault::Act { name, .. } => FaultText::OnNode(format!("action {name} begins")),
        Fault::Operator(step) => describe_operator_step(step),
        Fault::Undo { name, .. } => FaultText::OnNode(format!("action {name} is to be undone")),
        Fault::Backup { .. } => FaultText::OnNode("a backup of its data is taken".to_owned()),
        _ => describe_machine_fault(fault, name),
    }
}

fn describe_kept_pages(pages: schism_core::fault::KeptPages) -> FaultText {
    FaultText::OnNode(match pages.tears_truncations() {
        true => "✗ loses power, which tears unsynced truncations".to_owned(),
        false => format!("✗ loses power, keeping unsynced {pages}"),
    })
}

fn describe_disturbance(name: &str, argument: u64, lasts: Option<Duration>) -> String {
    let text = match HostFault::parse(name) {
        Some(HostFault::LookupsFail) => "name lookups fail".to_owned(),
        Some(HostFault::LookupsSlow) => format!("name lookups take {argument}ms"),
        Some(HostFault::LookupsStale) => "name lookups return old addresses".to_owned(),
        Some(HostFault::NewAddress) => "moves to a new address".to_owned(),
        Some(HostFault::RefuseConnections) => "refuses connections".to_owned(),
        Some(HostFault::ResetConnections) => "its connections are reset".to_owned(),
        Some(HostFault::Descriptors) => format!("at most {}", format_count(argument, "descriptor")),
        Some(HostFault::MemoryMb) => format!("{argument} MB of memory left"),
        Some(HostFault::MemoryLeak) => format!("loses {argument} MB of memory a second"),
        _ if argument == 1 && name == schism_core::fault::UPGRADES => "is upgraded".to_owned(),
        _ if argument == 1 && name == schism_core::fault::DOWNGRADES => "is downgraded".to_owned(),
        _ if argument == 1 && (lasts.is_some() || name == schism_core::fault::REMOVE_MEMBER) => {
            name.to_owned()
        }
        _ => format!("{name} {argument}"),
    };
    match lasts {
        Some(lasts) => format!("{text} for {}", duration_text(lasts)),
        None => text,
    }
}

/// Describes faults of single machines and restarts; all others are faults of links.
fn describe_machine_fault(fault: &Fault, name: impl Fn(&Target) -> String) -> FaultText {
    match fault {
        Fault::CrashLoop { times, every, .. } => {
            let every = duration_text(*every);
            FaultText::OnNode(match times {
                1 => "✗ crashes, and restarts".to_owned(),
                _ => format!("✗ crashes {times} times, every {every}"),
            })
        }
        Fault::Region { node, what } => {
            #[deny(clippy::wildcard_enum_match_arm)]
            let what = match what {
                RegionFault::Crash => "crashes",
                RegionFault::PowerLoss => "loses power",
                RegionFault::Isolate => "is cut off from all others",
                RegionFault::Restart => "restarts",
                _ => unreachable!(),
            };
            FaultText::AcrossColumns(format!("the region of {} {what}", name(node)))
        }
        Fault::WakeLate { by, .. } => {
            FaultText::OnNode(format!("wakes {} late, so inputs pile up", duration_text(*by)))
        }
        Fault::RestartAll => FaultText::AcrossColumns("all nodes crash and restart".to_owned()),
        Fault::RollingRestart { every } => FaultText::AcrossColumns(format!(
            "one node after the other restarts, every {}",
            duration_text(*every)
        )),
        Fault::Slow { by, lasts, .. } => FaultText::OnNode(format!(
            "takes {} an event for {}",
            duration_text(*by),
            duration_text(*lasts)
        )),
        Fault::Disk { what: DiskFault::Wiped, .. } => {
            FaultText::OnNode("✗ loses its disk".to_owned())
        }
        Fault::Disk { what: DiskFault::Reverted, .. } => {
            FaultText::OnNode("✗ gets an old image of its disk".to_owned())
        }
        Fault::Disk { what, .. } => FaultText::OnNode(format!("disk {what}")),
        Fault::FileDamage { what, files, .. } => {
            FaultText::OnNode(format!("disk {what} in {files}"))
        }
        Fault::Clock { what, .. } => FaultText::OnNode(describe_clock_fault(*what)),
        Fault::AtFile { point, kept: None, .. } => FaultText::OnNode(format!("will crash {point}")),
        Fault::AtFile { point, .. } => FaultText::OnNode(format!("will lose power {point}")),
        Fault::Stall { by, .. } => {
            FaultText::OnNode(format!("some threads will stall for {}", duration_text(*by)))
        }
        Fault::Preempt { by, .. } => {
            FaultText::OnNode(format!("a thread will stall for {}", duration_text(*by)))
        }
        Fault::PadValues { bytes } => {
            FaultText::AcrossColumns(format!("clients pad values to {}", size_text(*bytes)))
        }
        other => describe_link_fault(other, name)
            .unwrap_or_else(|| FaultText::AcrossColumns(other.to_string())),
    }
}

/// Describes a fault of a clock.
#[deny(clippy::wildcard_enum_match_arm)]
fn describe_clock_fault(fault: ClockFault) -> String {
    match fault {
        ClockFault::Drifts { percent } => format!("clock runs {percent:+}%"),
        ClockFault::Wobbles { percent, every } => {
            format!("clock alternates by ±{percent}% every {}", duration_text(every))
        }
        ClockFault::Jitters { percent } => format!("clock runs unevenly, ±{percent}%"),
        ClockFault::Freezes { lasts } => format!("clock stops for {}", duration_text(lasts)),
        _ => unreachable!(),
    }
}

/// Groups of nodes, separated by bars: `n1 n2 | n3`, or `n1 n2 | all others` if only one is named.
pub(crate) fn format_groups(groups: &[Vec<Target>]) -> String {
    let side =
        |group: &Vec<Target>| group.iter().map(Target::to_string).collect::<Vec<_>>().join(" ");
    match groups {
        [only] => format!("{} | all others", side(only)),
        _ => groups.iter().map(side).collect::<Vec<_>>().join(" | "),
    }
}

/// Describes a fault of a link, a message or a request; returns `None` for any other fault. `name`
/// resolves the first target to a node.
pub(crate) fn describe_link_fault(
    fault: &Fault,
    name: impl Fn(&Target) -> String,
) -> Option<FaultText> {
    let message = |nth: u32, from: &Target, to: &Target| {
        format!("the {} message from here, {} to {to},", ordinal(nth), name(from))
    };
    Some(FaultText::AcrossColumns(match fault {
        Fault::Ring { .. } => "a ring: each node reaches another bare majority".to_owned(),
        Fault::Bridge { node } => {
            format!("two halves cut off from each other; both still reach {}", name(node))
        }
        Fault::Flap { groups, every, lasts } if every >= lasts => {
            format!("links cut for {}: {}", duration_text(*lasts), format_groups(groups))
        }
        Fault::Flap { groups, every, lasts } => {
            let (every, lasts) = (duration_text(*every), duration_text(*lasts));
            format!("links fail and recover every {every} for {lasts}: {}", format_groups(groups))
        }
        Fault::Drop { nth, from, to } => format!("{} is lost", message(*nth, from, to)),
        Fault::Delay { nth, from, to, by } => {
            format!("{} is {} late", message(*nth, from, to), duration_text(*by))
        }
        Fault::Double { nth, from, to, by } => {
            format!("{} arrives twice{}", message(*nth, from, to), delay_suffix(*by))
        }
        Fault::Echo { from, to } => {
            format!("old messages from {} to {to} arrive again", name(from))
        }
        Fault::ResetLink { from, to } => {
            format!("the connections between {} and {to} are reset", name(from))
        }
        Fault::Swap { nth, from, to } => {
            format!("{} is overtaken by the next one", message(*nth, from, to))
        }
        Fault::Corrupt { nth, from, to, .. } => {
            format!("a bit of {} is flipped", message(*nth, from, to))
        }
        Fault::Link { from, to, what, lasts } => {
            format!(
                "{} for {}",
                describe_lasting_link_fault(*what, &name(from), to),
                duration_text(*lasts)
            )
        }
        Fault::Retry { client, .. } => {
            return Some(FaultText::OnNode(format!(
                "{client} sends its request again, to this node"
            )));
        }
        Fault::DoubleRequest { nth, client, by } => {
            format!(
                "the {} request of {client} from here arrives twice{}",
                ordinal(*nth),
                delay_suffix(*by)
            )
        }
        _ => return None,
    }))
}

/// Lists what each link carried and lost, one line for each: `n1 -> n3  112 sent  4 cut off  1
/// dropped`.
pub(crate) fn link_counts(links: &[LinkCount]) -> String {
    let mut text = String::new();
    for link in links {
        let lost = LossCause::ALL.into_iter().zip(link.lost).filter(|(_, n)| *n > 0);
        let lost: String = lost.map(|(cause, n)| format!("  {n} {}", cause.label())).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(text, "  {} -> {}  {} sent{lost}", link.from, link.to, link.sent);
    }
    text
}

fn describe_crash_point(point: CrashPoint) -> String {
    match point {
        CrashPoint::AfterEffect(_) => "while it handles its next event".to_owned(),
        CrashPoint::Before(_) => point.to_string(),
    }
}

fn duration_text(duration: Duration) -> DurationText {
    DurationText(micros(duration))
}

fn delay_suffix(by: Duration) -> String {
    if by.is_zero() { String::new() } else { format!(", {} apart", duration_text(by)) }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn describe_lasting_link_fault(fault: LinkFault, from: &str, to: &Target) -> String {
    match fault {
        LinkFault::Loses { ratio } if ratio.numerator == ratio.denominator => {
            format!("all messages from {from} to {to} are lost")
        }
        LinkFault::Loses { ratio } => {
            format!(
                "{} in {} messages from {from} to {to} are lost",
                ratio.numerator, ratio.denominator
            )
        }
        LinkFault::Late { by } => {
            format!("messages from {from} to {to} take {} longer", duration_text(by))
        }
        LinkFault::Narrow { per_second, queue, overflow } => {
            let full = match overflow {
                Overflow::DropNewest => format!("{queue} wait, newer ones are lost,"),
                Overflow::DropOldest => format!("{queue} wait, older ones are lost,"),
                Overflow::Block => "the rest wait".to_owned(),
            };
            format!("{per_second} messages a second get from {from} to {to}, {full}")
        }
        _ => unreachable!(),
    }
}

/// The verb for a schedule that passes. Only a schedule that has failed before passes "now".
#[must_use]
pub const fn passes(saved: &schism_search::saved_failure::SavedFailure) -> &'static str {
    if saved.failure.is_some() { "passes now" } else { "passes" }
}
