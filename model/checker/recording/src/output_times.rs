//! The time of each line that a simulated program has printed. Its own timestamps also count the setup and follow
//! its clock faults, so they differ from the times in a report.

use schism_history::time::Time;

/// Microseconds on the clock of reports. The setup has negative times.
pub type SignedTime = i64;

pub fn format_signed(time: SignedTime) -> String {
    format!("{}{}", if time <= -500 { "-" } else { "" }, Time(time.unsigned_abs()))
}

/// The times of the lines in the output of one node.
#[derive(Clone, Default, Debug)]
pub struct OutputTimes {
    pub lines: Vec<SignedTime>,
    /// The number of bytes in these lines.
    size: usize,
}

impl OutputTimes {
    /// Gives the new lines of the output this time.
    pub fn update(&mut self, output: &str, now: SignedTime) {
        if let Some(new) = output.get(self.size..) {
            self.lines.extend(new.matches('\n').map(|_| now));
            self.size = output.len();
        } else {
            // A huge output has lost its middle, so the times no longer match its lines.
            *self = OutputTimes { lines: Vec::new(), size: usize::MAX };
        }
    }
}
