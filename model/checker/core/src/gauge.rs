//! Gauges: named numbers that nodes report about themselves, such as the length of a queue.

use schism_history::history::Moment;
use schism_history::id::NodeId;
use std::collections::BTreeMap;

/// Stands in for the node of a gauge that describes the whole cluster. No node has this id.
pub const CLUSTER: NodeId = NodeId(0);

/// A change of a gauge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GaugeRecord {
    /// When the value changed.
    pub at: Moment,
    /// The node that reported it, or [`CLUSTER`].
    pub node: NodeId,
    /// Name of the gauge.
    pub name: &'static str,
    /// The new value; `None` if the node went down.
    pub value: Option<u64>,
}

/// The changes of all gauges in a run.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct GaugeLog {
    /// The changes, in the total order of the run.
    pub records: Vec<GaugeRecord>,
    current: BTreeMap<(NodeId, &'static str), u64>,
}

impl GaugeLog {
    /// Sets the value of a gauge. Returns whether that changed it.
    pub fn set(&mut self, at: Moment, node: NodeId, name: &'static str, value: u64) -> bool {
        let has_changed = self.current.insert((node, name), value) != Some(value);
        if has_changed {
            self.records.push(GaugeRecord { at, node, name, value: Some(value) });
        }
        has_changed
    }

    /// Removes the values of a node that went down.
    pub fn clear(&mut self, at: Moment, node: NodeId) {
        let of_node = self.current.range((node, "")..).take_while(|((other, _), _)| *other == node);
        let names: Vec<&'static str> = of_node.map(|((_, name), _)| *name).collect();
        for name in names {
            self.current.remove(&(node, name));
            self.records.push(GaugeRecord { at, node, name, value: None });
        }
    }
}

/// The values of each gauge after these records, by name and node. Nodes without a value are left
/// out.
pub fn latest_values<'a>(
    records: impl Iterator<Item = &'a GaugeRecord>,
) -> BTreeMap<&'static str, BTreeMap<NodeId, u64>> {
    let mut latest: BTreeMap<&'static str, BTreeMap<NodeId, u64>> = BTreeMap::new();
    for record in records {
        let of_gauge = latest.entry(record.name).or_default();
        match record.value {
            Some(value) => of_gauge.insert(record.node, value),
            None => of_gauge.remove(&record.node),
        };
    }
    latest.retain(|_, values| !values.is_empty());
    latest
}

/// The values of a gauge in words: `3 at n1, 0 at n2 n4`.
pub fn describe_values(values: impl IntoIterator<Item = (NodeId, u64)>) -> String {
    let mut groups: Vec<(u64, String)> = Vec::new();
    for (node, value) in values {
        if node == CLUSTER {
            return format!("{} in the whole cluster", format_value(value));
        }
        match groups.iter_mut().find(|(other, _)| *other == value) {
            Some((_, nodes)) => nodes.push_str(&format!(" {node}")),
            None => groups.push((value, node.to_string())),
        }
    }
    let groups = groups.iter().map(|(value, nodes)| format!("{} at {nodes}", format_value(*value)));
    groups.collect::<Vec<String>>().join(", ")
}

/// The value of a gauge as text. The largest one stands for all that do not fit.
pub fn format_value(value: u64) -> String {
    if value == u64::MAX { "+Inf, or too large for 64 bits".to_owned() } else { value.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use schism_history::internal::testing::at;

    #[test]
    fn only_changes_are_recorded_and_nodes_that_go_down_lose_their_values() {
        let mut log = GaugeLog::default();
        let (a, b) = (NodeId(1), NodeId(2));
        assert!(log.set(at(1), a, "queue", 3) && log.set(at(1), b, "queue", 0));
        assert!(!log.set(at(2), a, "queue", 3) && log.set(at(3), a, "lag", 0));
        log.clear(at(4), a);
        log.clear(at(5), a);
        assert_eq!(log.records.len(), 5);
        let until =
            |ms| latest_values(log.records.iter().filter(move |record| record.at <= at(ms)));
        assert_eq!(describe_values(until(3)["queue"].clone()), "3 at n1, 0 at n2");
        assert_eq!(until(3)["lag"].len(), 1);
        let last: Vec<_> = until(4).into_iter().collect();
        assert_eq!(last, [("queue", [(b, 0)].into())]);
        assert!(log.set(at(6), a, "queue", 3), "it was down in between");
    }
}
