//! Keeps the last lines that a program has printed, also in runs that record no events. The lines that repeat tell
//! failures of progress apart.

use crate::node::{Io, Node};
use schism_history::time::Time;
use std::time::Duration;

/// The age at which a line is dropped.
pub const OUTPUT_WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of lines of one node.
pub const OUTPUT_LINES_MAX: usize = 4_000;
/// Maximum number of characters of one line.
const LINE_MAX: usize = 1_000;

impl<N: Node> Io<N> {
    const fn without_jumps(&self, reading: Time) -> Time {
        Time(reading.0.wrapping_sub(self.jumped))
    }
}

#[doc(hidden)]
impl<N: Node> Io<N> {
    /// Records a line that the program of this node has printed.
    pub fn record_output(&mut self, line: &str) {
        let now = self.without_jumps(self.now);
        let lines = &mut self.host.recent_output;
        let is_old = |(at, _): &(Time, String)| now.since(*at) > OUTPUT_WINDOW;
        while lines.len() >= OUTPUT_LINES_MAX || lines.front().is_some_and(is_old) {
            lines.pop_front();
        }
        let end = line.char_indices().nth(LINE_MAX).map_or(line.len(), |(end, _)| end);
        lines.push_back((now, line[..end].to_owned()));
    }

    /// Takes the lines, each with its age when the node's clock shows `reading`.
    pub fn take_output(&mut self, reading: Time) -> impl Iterator<Item = (Duration, String)> {
        let now = self.without_jumps(reading);
        self.host.recent_output.drain(..).map(move |(at, line)| (now.since(at), line))
    }
}
