//! The neighbours that the workload `broadcast` suggests to each node.

use serde_json::{Map, Value, json};
use std::str::FromStr;

/// An arrangement of nodes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Topology {
    /// Nodes in rows, each next to those left, right, above and below.
    Grid,
    /// Each node has up to this number of children. With one child, the tree is a line.
    Tree(usize),
    /// Each node is next to all others.
    Total,
}

impl Topology {
    /// The body of the message `topology` for nodes with these names.
    pub(super) fn message(self, names: &[String]) -> Value {
        let width = (1..names.len()).find(|width| width * width >= names.len()).unwrap_or(2);
        let are_neighbours = |low: usize, high: usize| match self {
            _ if low == high => false,
            Topology::Grid => {
                high - low == width || (high - low == 1 && low / width == high / width)
            }
            Topology::Tree(children) => (high - 1) / children == low,
            Topology::Total => true,
        };
        let mut topology = Map::new();
        for (node, name) in names.iter().enumerate() {
            let others = (0..names.len()).filter(|n| are_neighbours(node.min(*n), node.max(*n)));
            topology.insert(name.clone(), others.map(|other| names[other].clone()).collect());
        }
        json!({ "type": "topology", "topology": topology })
    }
}

impl FromStr for Topology {
    type Err = String;

    fn from_str(text: &str) -> Result<Topology, String> {
        match text {
            "grid" => Ok(Topology::Grid),
            "line" => Ok(Topology::Tree(1)),
            "tree" | "tree2" => Ok(Topology::Tree(2)),
            "tree3" => Ok(Topology::Tree(3)),
            "tree4" => Ok(Topology::Tree(4)),
            "total" => Ok(Topology::Total),
            _ => Err("expected grid, line, tree, tree2, tree3, tree4 or total".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_of_five_nodes_has_the_neighbours_of_maelstrom() {
        let names: Vec<String> = (0..5).map(|node| format!("n{node}")).collect();
        for (name, expected) in [
            ("grid", json!(["n0", "n2", "n4"])),
            ("line", json!(["n0", "n2"])),
            ("tree", json!(["n0", "n3", "n4"])),
            ("tree4", json!(["n0"])),
            ("total", json!(["n0", "n2", "n3", "n4"])),
        ] {
            let topology: Topology = name.parse().expect("it is known");
            assert_eq!(topology.message(&names)["topology"]["n1"], expected, "{name}");
        }
    }
}
