//! Checks expectations about gauges, such as `expect queue of n2 below 100 for 5s`. A node without a
//! value is down or has not reported the gauge yet. It neither meets nor breaks an expectation.

use super::describe_moment;
use crate::judge::join_nodes;
use schism_core::expectation::{
    ActiveExpectation, ExpectationResult, ExpectationWindow, GaugeRange,
};
use schism_core::gauge::{CLUSTER, GaugeRecord, describe_values};
use schism_core::node::Node;
use schism_history::id::NodeId;
use schism_recording::observation::Observation;
use std::collections::{BTreeMap, BTreeSet};

/// Checks an expectation about the gauge `name`. `result.nodes` holds the nodes that it names.
pub(super) fn check<N: Node>(
    result: &mut ExpectationResult,
    expectation: &ActiveExpectation,
    (name, expected): (&str, GaugeRange),
    observation: &Observation<'_, N>,
) {
    // These roundings keep the result of a comparison with a whole number.
    let round: fn(f64) -> f64 = match expected {
        GaugeRange::Below(_) => f64::floor,
        GaugeRange::Above(_) => f64::ceil,
        GaugeRange::Is(_) | GaugeRange::Back => |exact| exact,
    };
    let records = match find_gauge(observation, name, round) {
        Ok(records) => records,
        Err(reason) => {
            result.observed = reason;
            return;
        }
    };
    let mut records = records.iter().peekable();
    let start = expectation.at.order;
    let fault = observation.expectations.first_fault.map_or(start, |fault| fault.order);
    let mut gauge = GaugeState::new(expected, &result.nodes);
    while let Some(record) = records.next_if(|record| record.at.order < start) {
        gauge.set(record, record.at.order < fault);
    }
    let window = expectation.expect.window;
    let mut at = expectation.at.time;
    let is_decided = loop {
        let is_decided = match window {
            ExpectationWindow::Now => true,
            ExpectationWindow::Within(_) | ExpectationWindow::WithinOrAbort(_) => {
                gauge.is_met() && gauge.has_returned()
            }
            ExpectationWindow::For(_) => gauge.is_broken(),
        };
        gauge.had_value |= gauge.has_value();
        match records.next_if(|record| record.at.time <= expectation.deadline()) {
            Some(next) if !is_decided => {
                at = next.at.time;
                gauge.set(next, false);
            }
            _ => break is_decided,
        }
    };
    result.met = match window {
        _ if gauge.is_broken() => Some(false),
        ExpectationWindow::For(_) => gauge.had_value.then_some(true),
        ExpectationWindow::Now
        | ExpectationWindow::Within(_)
        | ExpectationWindow::WithinOrAbort(_) => gauge.is_met().then_some(true),
    };
    let Some(is_met) = result.met else {
        result.observed = gauge.describe_missing(name);
        return;
    };
    if is_decided {
        result.known_at = at;
    } else if is_met {
        // It held from the start.
        at = expectation.at.time;
    }
    let (nodes, actual) = gauge.describe(name, is_met);
    result.nodes = nodes.into_iter().filter(|node| *node != CLUSTER).collect();
    describe_moment(result, expectation, &actual, at);
}

/// The changes of a gauge, or why there are none. `round` applies to the metrics of processes.
pub(crate) fn find_gauge<N: Node>(
    observation: &Observation<'_, N>,
    name: &str,
    round: fn(f64) -> f64,
) -> Result<Vec<GaugeRecord>, String> {
    let gauges = observation.gauges();
    let records: Vec<_> = gauges.iter().filter(|record| record.name == name).copied().collect();
    match observation.remarks {
        _ if !records.is_empty() => Ok(records),
        Some(remarks) if !remarks.processes.scrapes.is_empty() => {
            remarks.processes.scrapes.gauge(name, round)
        }
        _ => Err(unknown_gauge(name, gauges)),
    }
}

/// Says that no node reports this gauge, and names those that nodes do report.
fn unknown_gauge(name: &str, gauges: &[GaugeRecord]) -> String {
    let known: BTreeSet<&str> = gauges.iter().map(|record| record.name).collect();
    let known: Vec<&str> = known.into_iter().collect();
    match &known[..] {
        [] => format!("no node reports {name}, or any other gauge"),
        _ => format!("no node reports {name}; they report {}", known.join(", ")),
    }
}

/// The values of one gauge at a moment.
struct GaugeState {
    expected: GaugeRange,
    /// Whether the expectation names the nodes. Otherwise it is about all that have a value.
    are_named: bool,
    nodes: BTreeMap<NodeId, NodeGauge>,
    /// Whether any node had a value since the expectation started.
    had_value: bool,
}

#[derive(Clone, Copy, Default)]
struct NodeGauge {
    value: Option<u64>,
    /// The value before the first fault.
    before: Option<u64>,
    /// Whether it has had another value since then.
    has_changed: bool,
}

impl GaugeState {
    fn new(expected: GaugeRange, named: &[NodeId]) -> GaugeState {
        let nodes = named.iter().map(|node| (*node, NodeGauge::default())).collect();
        GaugeState { expected, are_named: !named.is_empty(), nodes, had_value: false }
    }

    fn set(&mut self, record: &GaugeRecord, is_before_fault: bool) {
        let node = match self.nodes.get_mut(&record.node) {
            Some(node) => node,
            None if self.are_named => return,
            None => self.nodes.entry(record.node).or_default(),
        };
        node.value = record.value;
        if is_before_fault {
            node.before = record.value;
        }
        let changed = node.before.zip(record.value).is_some_and(|(before, value)| before != value);
        node.has_changed |= changed;
    }

    /// Whether the value of a node is as expected; `None` if that is unknown.
    fn holds(&self, gauge: &NodeGauge) -> Option<bool> {
        let value = gauge.value?;
        Some(match self.expected {
            GaugeRange::Is(expected) => value == expected,
            GaugeRange::Below(limit) => value < limit,
            GaugeRange::Above(limit) => value > limit,
            GaugeRange::Back => value == gauge.before?,
        })
    }

    fn has_value(&self) -> bool {
        self.nodes.values().any(|gauge| self.holds(gauge).is_some())
    }

    fn is_met(&self) -> bool {
        let is_missing = |gauge: &NodeGauge| self.are_named && self.holds(gauge).is_none();
        self.has_value() && !self.is_broken() && !self.nodes.values().any(is_missing)
    }

    fn is_broken(&self) -> bool {
        self.nodes.values().any(|gauge| self.holds(gauge) == Some(false))
    }

    /// Whether a value that is expected back has been away. All other expectations are met by their
    /// value alone.
    fn has_returned(&self) -> bool {
        self.expected != GaugeRange::Back || self.nodes.values().any(|gauge| gauge.has_changed)
    }

    /// Says which nodes had no value to check.
    fn describe_missing(&self, name: &str) -> String {
        let missing = self.nodes.iter().filter(|(_, gauge)| self.holds(gauge).is_none());
        if self.nodes.is_empty() {
            return format!("no node had a value of {name} then");
        }
        let is_new = missing.clone().any(|(_, gauge)| gauge.value.is_some());
        let nodes = join_nodes(missing.map(|(node, _)| *node));
        let when = if is_new { "before the fault" } else { "then" };
        format!("{nodes} had no value of {name} {when}")
    }

    /// The nodes whose value is as expected, or is not, and their values in words.
    fn describe(&self, name: &str, is_expected: bool) -> (Vec<NodeId>, String) {
        let nodes =
            || self.nodes.iter().filter(|(_, gauge)| self.holds(gauge) == Some(is_expected));
        let values = nodes().filter_map(|(node, gauge)| Some((*node, gauge.value?)));
        let mut text = format!("{name} is {}", describe_values(values));
        if self.expected == GaugeRange::Back && !is_expected {
            let before = nodes().filter_map(|(node, gauge)| Some((*node, gauge.before?)));
            text.push_str(&format!(" (before the fault, {})", describe_values(before)));
        }
        (nodes().map(|(node, _)| *node).collect(), text)
    }
}
