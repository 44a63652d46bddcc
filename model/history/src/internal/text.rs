//! Writes lists of nodes and durations, for reports and schedules.

use std::fmt;

/// A list as text: `n1`, `n1 and n2`, `n1, n2 and n3`.
pub fn join_nodes(nodes: impl IntoIterator<Item: fmt::Display>) -> String {
    let names: Vec<String> = nodes.into_iter().map(|node| node.to_string()).collect();
    match &names[..] {
        [] => "no node".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

/// Prints microseconds as schedules write durations: in the largest unit that needs no fraction,
/// such as `150ms`.
#[derive(Clone, Copy, Debug)]
pub struct DurationText(
    /// The number of microseconds.
    pub u64,
);

impl fmt::Display for DurationText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            us if us % 1_000_000 == 0 && us != 0 => write!(f, "{}s", us / 1_000_000),
            us if us % 1_000 == 0 => write!(f, "{}ms", us / 1_000),
            us => write!(f, "{us}us"),
        }
    }
}
