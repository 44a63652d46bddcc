//! Checks that a metric of a single run, such as a latency or the time without a leader, stays
//! within its limit.

use super::Property;
use super::expectations::find_gauge;
use crate::experiment::Stability;
use crate::measurements::{count_acked_writes, rank, share};
use schism_core::gauge::{CLUSTER, format_value};
use schism_core::metric::{Bound, Metric, MetricLimit};
use schism_core::node::Node;
use schism_history::history::{Operation, Outcome};
use schism_history::id::NodeId;
use schism_history::spec::Spec;
use schism_history::time::{Time, micros};
use schism_history::verdict::{Failure, Verdict, Violation};
use schism_recording::fault_timeline::Span;
use schism_recording::observation::Observation;
use std::time::Duration;

#[cfg(test)]
mod tests;

/// The property that a metric stays within its limit in each run.
#[derive(Clone, Debug)]
pub struct MetricWithinLimit {
    limit: MetricLimit,
    name: String,
}

impl MetricWithinLimit {
    /// Creates the property for this limit. Its name is for example `within latency.p99`.
    #[must_use]
    pub fn new(limit: MetricLimit) -> MetricWithinLimit {
        MetricWithinLimit { name: format!("within {}", limit.metric), limit }
    }
}

impl<N: Node> Property<N> for MetricWithinLimit {
    fn name(&self) -> &str {
        &self.name
    }

    fn judges_responses(&self) -> bool {
        false
    }

    fn needs_detailed_facts(&self) -> bool {
        false
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let excess = match (self.limit.metric, self.limit.bound) {
            (Metric::Latency(percent), Bound::Time(bound)) => latency(observation, percent, bound),
            (Metric::Recovery, Bound::Time(bound)) => recovery(observation, bound),
            (Metric::Leaderless, Bound::Time(bound)) => leaderless(observation, bound),
            (Metric::LeaderlessShare, Bound::Share(bound)) => leaderless_share(observation, bound),
            (Metric::Refused, Bound::Share(bound)) => outcomes(observation, bound, true),
            (Metric::Unknown, Bound::Share(bound)) => outcomes(observation, bound, false),
            (Metric::Availability, Bound::Share(bound)) => availability(observation, bound),
            (Metric::Stability, Bound::Share(bound)) => stability(observation, bound),
            (Metric::Outage, Bound::Time(bound)) => outage(observation, bound),
            (Metric::LostWrites, Bound::Count(bound)) => lost_writes(observation, bound),
            (Metric::Gauge(name), Bound::Count(bound)) => match gauge(observation, name, bound) {
                Ok(excess) => excess,
                Err(reason) => return Verdict::Unknown(reason),
            },
            // Parsing a limit ensures that its bound has the type of its metric.
            _ => None,
        };
        let Some(excess) = excess else { return Verdict::Pass };
        let ended = observation.ended.time;
        let stall = match self.limit.bound {
            Bound::Time(bound) => observation.stall_before(excess.at, bound),
            Bound::Share(_) => observation.stall_before(ended, ended.since(Time::ZERO)),
            Bound::Count(_) => None,
        };
        if let Some(stall) = stall {
            return Verdict::Unknown(format!("{}, but {stall}", excess.headline));
        }
        let asked = excess.operations.iter();
        let asked = asked.filter_map(|position| observation.history.operations[*position].node);
        Verdict::Fail(Violation {
            failure: Failure { property: self.name.clone(), clause: excess.clause.to_owned() },
            headline: excess.headline,
            explanation: excess.why,
            rule: excess.rule,
            at: excess.at,
            nodes: excess.node.into_iter().chain(asked).collect(),
            operations: excess.operations,
        })
    }
}

/// A metric that exceeds its limit, with the parts of the report.
struct ExceededLimit {
    clause: &'static str,
    headline: String,
    why: String,
    rule: String,
    at: Time,
    /// The node whose gauge exceeds its limit.
    node: Option<NodeId>,
    operations: Vec<usize>,
}

fn latency<N: Node>(
    observation: &Observation<'_, N>,
    percent: f64,
    bound: Duration,
) -> Option<ExceededLimit> {
    let took = |operation: &Operation<_>| operation.completed.time.since(operation.invoked.time);
    let ok = client_operations(observation)
        .filter(|(_, operation)| matches!(operation.outcome, Outcome::Ok(_)));
    let mut times: Vec<(Duration, usize)> = ok.map(|(position, ok)| (took(ok), position)).collect();
    let rank = rank(percent, times.len() as u64) as usize;
    times.sort_unstable();
    let (time, position) = *times.get(rank.checked_sub(1)?)?;
    if time <= bound {
        return None;
    }
    let operation = &observation.history.operations[position];
    let figure = Metric::Latency(percent).to_string().replace("latency.", "");
    let among = match times.len() {
        1 => "It is the only successful operation of the run".to_owned(),
        all => format!("It is number {rank} of {all} successful operations by latency"),
    };
    Some(ExceededLimit {
        clause: "an operation takes longer",
        headline: format!("{} took {}", operation.op, format_millis(time)),
        why: format!(
            "{}, was answered {} later. {among}, so the run's {figure} is {}; {} are allowed.",
            describe_operation(operation),
            format_millis(time),
            format_millis(time),
            format_millis(bound),
        ),
        rule: format!(
            "{percent}% of a run's operations that end ok take at most {} (a limit set by this \
             check)",
            format_millis(bound)
        ),
        at: operation.completed.time,
        node: None,
        operations: vec![position],
    })
}

fn recovery<N: Node>(observation: &Observation<'_, N>, bound: Duration) -> Option<ExceededLimit> {
    let mut recoveries =
        observation.fault_timeline().recoveries(observation.history, observation.ended.time);
    let slow = recoveries.find(|recovery| recovery.unavailable > bound)?;
    let Span { from, until } = slow.span;
    let (kind, took) = (slow.fault.kind.word(), format_millis(slow.unavailable));
    let end = describe_next_write(observation, until, slow.acked_write);
    Some(ExceededLimit {
        clause: "no write is acknowledged for longer",
        headline: format!("{took} without a write after a fault had ended ({kind})"),
        why: format!(
            "The fault of step {} ({kind}) ended at {from}. {end}. For {took} of that time \
             {UNAVAILABLE}; {} are allowed.",
            slow.fault.step + 1,
            format_millis(bound),
        ),
        rule: format!(
            "once a fault has ended, a write is acknowledged after at most {} in which a client \
             waits for one, writes keep failing or nobody leads (a limit set by this check)",
            format_millis(bound)
        ),
        at: until,
        node: None,
        operations: writes_of(slow.first_waiting_write, slow.acked_write),
    })
}

/// The write that a client waited for first, and the one that was acknowledged.
fn writes_of(first_waiting: Option<usize>, acked: Option<usize>) -> Vec<usize> {
    first_waiting.into_iter().chain(acked.filter(|_| acked != first_waiting)).collect()
}

/// Describes the write that ended an interval without service, or why there was none.
fn describe_next_write<N: Node>(
    observation: &Observation<'_, N>,
    until: Time,
    acked_write: Option<usize>,
) -> String {
    match acked_write {
        Some(position) => {
            let acked = describe_operation(&observation.history.operations[position]);
            format!("The first write to be acknowledged after that was {acked}, at {until}")
        }
        None if until == observation.ended.time => {
            format!("No write was acknowledged until the end of the run, {until}")
        }
        None => format!("No write was acknowledged until another fault took effect, at {until}"),
    }
}

fn outage<N: Node>(observation: &Observation<'_, N>, bound: Duration) -> Option<ExceededLimit> {
    let mut outages =
        observation.fault_timeline().outages(observation.history, observation.ended.time);
    let Some(long) = outages.find(|outage| outage.unavailable > bound) else {
        return outage_without_fault(observation, bound);
    };
    let (kind, took) = (long.fault.kind.word(), format_millis(long.unavailable));
    let end = describe_next_write(observation, long.span.until, long.acked_write);
    let start = if long.span.from == long.fault.span.from {
        String::new()
    } else {
        format!(" Writes were still acknowledged until {}.", long.span.from)
    };
    Some(ExceededLimit {
        clause: "a fault interrupts the service for longer",
        headline: format!("{took} without a write after a fault had begun ({kind})"),
        why: format!(
            "The fault of step {} ({kind}) began at {}.{start} {end}. For {took} of that time \
             {UNAVAILABLE}; {} are allowed.",
            long.fault.step + 1,
            long.fault.span.from,
            format_millis(bound),
        ),
        rule: outage_rule(bound),
        at: long.span.until,
        node: None,
        operations: writes_of(long.first_waiting_write, long.acked_write),
    })
}

/// Finds an outage that began before any fault, or that is too long only with its time before one.
fn outage_without_fault<N: Node>(
    observation: &Observation<'_, N>,
    bound: Duration,
) -> Option<ExceededLimit> {
    let gaps = observation.fault_timeline().write_gaps(observation.history, observation.ended.time);
    let long = gaps.into_iter().find(|gap| gap.unavailable > bound)?;
    let took = format_millis(long.unavailable);
    let end = describe_next_write(observation, long.span.until, long.acked_write);
    Some(ExceededLimit {
        clause: "the service is interrupted for longer",
        headline: format!("an outage of {took} without a write"),
        why: format!(
            "A write was acknowledged at {}. {end}. For {took} of that time {UNAVAILABLE}; {} are \
             allowed.",
            long.span.from,
            format_millis(bound),
        ),
        rule: outage_rule(bound),
        at: long.span.until,
        node: None,
        operations: writes_of(long.first_waiting_write, long.acked_write),
    })
}

fn outage_rule(bound: Duration) -> String {
    format!(
        "an outage, which is a time without an acknowledged write, lasts at most {} (a limit set by \
         this check)",
        format_millis(bound)
    )
}

/// The time that counts for an outage or a recovery, as a part of a sentence.
const UNAVAILABLE: &str = "a client waited for a write, writes kept failing, or nobody led";

fn lost_writes<N: Node>(observation: &Observation<'_, N>, bound: u64) -> Option<ExceededLimit> {
    let writes = count_acked_writes(observation.history, observation.facts, observation.end)?;
    (writes.lost > bound).then(|| ExceededLimit {
        clause: "more acknowledged writes are lost",
        headline: format!("{} acknowledged writes were lost", writes.lost),
        why: format!(
            "Clients were told that {} writes had succeeded. After all faults had ended, the log \
             did not contain {} of them; {bound} are allowed.",
            writes.acked, writes.lost
        ),
        rule: format!("at most {bound} acknowledged writes are lost (a limit set by this check)"),
        at: observation.ended.time,
        node: None,
        operations: Vec::new(),
    })
}

fn leaderless<N: Node>(observation: &Observation<'_, N>, bound: Duration) -> Option<ExceededLimit> {
    // If no node ever reports that it leads, the metric is not checked.
    let long = |span: &&Span| observation.fault_timeline().had_leader && span.length() > bound;
    let span = observation.fault_timeline().leaderless.iter().find(long)?;
    let length = format_millis(span.length());
    Some(ExceededLimit {
        clause: "nobody leads for longer",
        headline: format!("there was no leader for {length}"),
        why: format!(
            "From {} to {}, for {length}, {NO_NODE_LEADS}; {} are allowed.",
            span.from,
            span.until,
            format_millis(bound)
        ),
        rule: format!(
            "a cluster is without a leader for at most {} (a limit set by this check)",
            format_millis(bound)
        ),
        at: span.from + bound,
        node: None,
        operations: Vec::new(),
    })
}

fn leaderless_share<N: Node>(
    observation: &Observation<'_, N>,
    bound: f64,
) -> Option<ExceededLimit> {
    let spans = || observation.fault_timeline().leaderless.iter();
    let part: u64 = spans().map(|span| micros(span.length())).sum();
    let ratio = share(part, observation.ended.time.0);
    if !observation.fault_timeline().had_leader || ratio <= bound {
        return None;
    }
    let longest = spans().max_by_key(|span| span.length())?;
    let part = format_millis(Duration::from_micros(part));
    Some(ExceededLimit {
        clause: "nobody leads for a larger share",
        headline: format!("there was no leader for {} of the run", format_percent(ratio)),
        why: format!(
            "For {part} of {} {NO_NODE_LEADS}: {}; {} are allowed. The longest time was from {} to \
             {}.",
            observation.ended.time,
            format_percent(ratio),
            format_percent(bound),
            longest.from,
            longest.until,
        ),
        rule: format!(
            "a cluster is without a leader for at most {} of a run (a limit set by this check)",
            format_percent(bound)
        ),
        at: longest.until,
        node: None,
        operations: Vec::new(),
    })
}

/// Checks that no node's gauge exceeds the bound. Returns an error if no node reports the gauge.
fn gauge<N: Node>(
    observation: &Observation<'_, N>,
    name: &str,
    bound: u64,
) -> Result<Option<ExceededLimit>, String> {
    let mut records = find_gauge(observation, name, f64::ceil)?.into_iter();
    let Some((record, value)) =
        records.find_map(|record| Some((record, record.value.filter(|value| *value > bound)?)))
    else {
        return Ok(None);
    };
    let (node, at) = (Some(record.node).filter(|node| *node != CLUSTER), record.at.time);
    let owner = node.map_or("the cluster".to_owned(), |node| node.to_string());
    let value = format_value(value);
    Ok(Some(ExceededLimit {
        clause: "a gauge is higher",
        headline: format!("{name} of {owner} was {value}"),
        why: format!("{owner} reported at {at} that its {name} is {value}; {bound} is allowed."),
        rule: format!("the gauge {name} is at most {bound} (a limit set by this check)"),
        at,
        node,
        operations: Vec::new(),
    }))
}

/// The definition of having no leader, as a part of a sentence.
const NO_NODE_LEADS: &str = "no node that was up and running said that it leads and could talk to \
                             a majority of the voters";

fn outcomes<N: Node>(
    observation: &Observation<'_, N>,
    bound: f64,
    refused: bool,
) -> Option<ExceededLimit> {
    let has_outcome = |operation: &Operation<N::Spec>| match operation.outcome {
        Outcome::Ok(_) => false,
        Outcome::Refused => refused,
        Outcome::Unknown => !refused,
    };
    let all = client_operations(observation).count() as u64;
    let count = client_operations(observation)
        .filter(|(_, operation)| has_outcome(operation))
        .count() as u64;
    let ratio = share(count, all);
    if ratio <= bound {
        return None;
    }
    let (position, first) =
        client_operations(observation).find(|(_, operation)| has_outcome(operation))?;
    let word = if refused { "refused" } else { "unknown" };
    Some(ExceededLimit {
        clause: if refused { "more are refused" } else { "more are unknown" },
        headline: format!("{} of the operations ended {word}", format_percent(ratio)),
        why: format!(
            "{count} of the clients' {all} operations ended {word}: {}; {} are allowed. The first \
             was {}, until {}.",
            format_percent(ratio),
            format_percent(bound),
            describe_operation(first),
            first.completed.time,
        ),
        rule: format!(
            "at most {} of a run's operations end {word} (a limit set by this check)",
            format_percent(bound)
        ),
        at: first.completed.time,
        node: None,
        operations: vec![position],
    })
}

fn availability<N: Node>(
    observation: &Observation<'_, N>,
    objective: f64,
) -> Option<ExceededLimit> {
    let failed =
        || client_operations(observation).filter(|(_, one)| !matches!(one.outcome, Outcome::Ok(_)));
    let (position, first) = failed().next()?;
    let (count, all) = (failed().count(), client_operations(observation).count());
    let allowed = (1.0 - objective) * all as f64;
    // 1 of 1,000 meets 99.9%, which has no exact binary form.
    if count as f64 <= allowed + 1e-6 {
        return None;
    }
    let used = if allowed > 0.0 {
        format!(", {} of the error budget", format_percent(count as f64 / allowed))
    } else {
        String::new()
    };
    Some(ExceededLimit {
        clause: "the error budget is exceeded",
        headline: format!("{count} of {all} operations failed{used}"),
        why: format!(
            "{count} of the clients' {all} operations ended refused or unknown{used}. The first \
             was {}.",
            describe_operation(first)
        ),
        rule: format!(
            "at least {} of a run's operations end ok (a limit set by this check)",
            Bound::Share(objective)
        ),
        at: first.completed.time,
        node: None,
        operations: vec![position],
    })
}

fn stability<N: Node>(observation: &Observation<'_, N>, objective: f64) -> Option<ExceededLimit> {
    let stability = Stability::of_run(observation);
    let first = *stability.unstable.first()?;
    // 999 of 1,000 meet 99.9%, which has no exact binary form.
    if stability.share() >= objective - 1e-9 {
        return None;
    }
    let needed = format_percent(stability.needed);
    let objective = Bound::Share(objective);
    Some(ExceededLimit {
        clause: "fewer seconds are stable",
        headline: format!("{} of the seconds were stable", format_percent(stability.share())),
        why: format!(
            "In {} of the {} seconds with requests, fewer than {needed} of them succeeded. The \
             first was from {} to {}.",
            stability.unstable.len(),
            stability.seconds,
            first.from,
            first.until,
        ),
        rule: format!(
            "in at least {objective} of the seconds with requests, {needed} of them succeed (a \
             limit set by this check)"
        ),
        at: first.until,
        node: None,
        operations: Vec::new(),
    })
}

/// The clients' operations, without probes, with their positions in the history.
fn client_operations<'a, N: Node>(
    observation: &Observation<'a, N>,
) -> impl Iterator<Item = (usize, &'a Operation<N::Spec>)> {
    observation.history.operations.iter().enumerate().filter(|(_, operation)| !operation.is_probe())
}

/// Describes an operation: `c0's put k1 5, asked of n1 at 1.000 s`.
fn describe_operation<S: Spec>(operation: &Operation<S>) -> String {
    let node = operation.node.map_or_else(String::new, |node| format!(" of {node}"));
    let Operation { request, op, invoked, .. } = operation;
    format!("{}'s {op}, asked{node} at {}", request.client, invoked.time)
}

/// A duration in milliseconds, to the microsecond: `812 ms`, `1014.5 ms`.
pub fn format_millis(time: Duration) -> String {
    let us = time.as_micros();
    let rest = format!(".{:03}", us % 1_000);
    format!("{}{} ms", us / 1_000, rest.trim_end_matches('0').trim_end_matches('.'))
}

/// A share in percent, to one decimal place: `21.4%`, `5%`.
pub fn format_percent(share: f64) -> String {
    format!("{}%", (share * 1_000.0).round() / 10.0)
}
