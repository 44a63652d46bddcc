//! The figures that Maelstrom reports of a run: messages per operation, how long values take to spread,
//! and the share of the requests that succeed.

use super::checker::Cluster;
use super::clients::Clients;
use schism::history::{History, Outcome};
use schism::verdict::{Failure, Verdict, Violation};
use schism::{Node, Spec};
use schism_properties::judge::Property;
use schism_recording::observation::Observation;
use schism_search::any_node::AnySpec;

/// Records the figures as gauges of the cluster, so that they can be measured and limited.
pub(super) fn record_figures(cluster: &mut impl Cluster) {
    let operations = cluster.history().operations.len() as u64;
    let messages = cluster.exchange().messages();
    let latencies = stable_latencies(cluster.history(), &*cluster.exchange().clients);
    let figures = [
        ("msgs-per-op", (operations > 0).then(|| messages.div_ceil(operations))),
        ("stable-median-ms", latencies.get(latencies.len() / 2).copied()),
        ("stable-max-ms", latencies.last().copied()),
    ];
    for (name, value) in figures {
        if let Some(value) = value {
            cluster.record_gauge(name, value);
        }
    }
}

/// For each value that was added to a set, the milliseconds from its acknowledgement to the start of
/// the last read that missed it. They are sorted.
fn stable_latencies(history: &History<AnySpec>, clients: &dyn Clients) -> Vec<u64> {
    let (mut reads, mut writes) = (Vec::new(), Vec::new());
    for (index, operation) in history.operations.iter().enumerate() {
        let Some(mut values) = clients.elements(index) else { continue };
        if AnySpec::is_read(&operation.op) {
            values.sort_unstable();
            reads.push((operation.invoked.time, values));
        } else {
            writes.extend(values.into_iter().map(|value| (operation.completed.time, value)));
        }
    }
    let mut latencies = Vec::new();
    for (acknowledged, value) in writes {
        let mut later = reads.iter().rev().take_while(|(began, _)| *began > acknowledged);
        let missed = later.find(|(_, values)| values.binary_search(&value).is_err());
        latencies.push(missed.map_or(0, |(began, _)| began.since(acknowledged).as_millis() as u64));
    }
    latencies.sort_unstable();
    latencies
}

/// The property that at least this share of the clients' requests succeeds.
pub(super) struct Availability(pub f64);

const PROPERTY: &str = "availability";

impl<N: Node> Property<N> for Availability {
    fn name(&self) -> &str {
        PROPERTY
    }

    fn judge(&self, observation: &Observation<'_, N>) -> Verdict {
        let (mut all, mut succeeded, mut failed) = (0_u32, 0_u32, None);
        for (index, operation) in observation.history.operations.iter().enumerate() {
            all += u32::from(!operation.is_probe());
            match operation.outcome {
                _ if operation.is_probe() => {}
                Outcome::Ok(_) => succeeded += 1,
                _ => failed = failed.or(Some((index, operation))),
            }
        }
        let failed = failed.filter(|_| f64::from(succeeded) / f64::from(all) < self.0);
        let Some((index, first)) = failed else { return Verdict::Pass };
        let clause = "too few requests succeed";
        let waited = first.completed.time.since(first.invoked.time);
        if matches!(first.outcome, Outcome::Unknown)
            && let Some(stall) = observation.stall_before(first.completed.time, waited)
        {
            return Verdict::Unknown(format!("{clause}, but {stall}"));
        }
        Verdict::Fail(Violation {
            failure: Failure { property: PROPERTY.to_owned(), clause: clause.to_owned() },
            headline: clause.to_owned(),
            explanation: format!(
                "{succeeded} of {all} requests succeeded. The first that did not was {}.",
                first.op
            ),
            rule: format!(
                "the share of successful requests is at least {} (--availability)",
                self.0
            ),
            at: first.completed.time,
            nodes: first.node.into_iter().collect(),
            operations: vec![index],
        })
    }
}
