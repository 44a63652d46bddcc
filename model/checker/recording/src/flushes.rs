//! Records the runs of the action `flush` of a target file, which make earlier writes durable.

use schism_history::history::Moment;

/// The name of the action.
pub const FLUSH_ACTION: &str = "flush";

/// The flushes of one run.
#[derive(Clone, Default, Debug)]
pub struct FlushLog {
    /// The start and the end of each one that has succeeded.
    pub completed: Vec<(Moment, Moment)>,
    /// The number of running flushes, and the start of the first of those that overlap them. An end does not say which
    /// of them it belongs to, and the earliest start promises the least.
    running: Option<(u32, Moment)>,
}

impl FlushLog {
    pub fn begin(&mut self, at: Moment) {
        self.running.get_or_insert((0, at)).0 += 1;
    }

    pub fn end(&mut self, at: Moment, has_succeeded: bool) {
        let Some((count, start)) = self.running else { return };
        self.completed.extend(has_succeeded.then_some((start, at)));
        self.running = (count > 1).then_some((count - 1, start));
    }
}
