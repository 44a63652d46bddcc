//! Slows processes down: they are frozen again and again.

use super::super::process_tree::set_frozen;
use crate::Task;
use std::time::Duration;
use tokio::time::sleep;

/// Freezes the descendants of a supervisor by turns. Dropping this lets them go on.
pub(super) struct Throttle {
    root: u32,
    task: Option<Task>,
}

impl Throttle {
    /// Lets the processes run and stand still for these times, by turns.
    pub(super) fn start(root: u32, run: Duration, freeze: Duration) -> Throttle {
        let task = Task::spawn(async move {
            loop {
                set_frozen(root, true);
                sleep(freeze).await;
                set_frozen(root, false);
                sleep(run).await;
            }
        });
        Throttle { root, task: Some(task) }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        drop(self.task.take());
        set_frozen(self.root, false);
    }
}
