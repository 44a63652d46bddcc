//! Runs a long command while the operator goes on handling events.

use crate::Task;
use crate::processes::shell::Shell;
use std::time::Duration;
use tokio::sync::oneshot;

/// A task with a result. It is cancelled when this is dropped.
pub(super) struct Background<T> {
    result: oneshot::Receiver<T>,
    _task: Task,
}

impl<T: Send + 'static> Background<T> {
    pub(super) fn spawn(work: impl Future<Output = T> + Send + 'static) -> Background<T> {
        let (sender, result) = oneshot::channel();
        // Ignore errors: the task ends with the receiver.
        Background { result, _task: Task::spawn(async move { _ = sender.send(work.await) }) }
    }

    /// Returns the result once, after the task has ended.
    pub(super) fn take(&mut self) -> Option<T> {
        self.result.try_recv().ok()
    }
}

/// Lets the commands of a simulated shell run for as long as any run lasts.
pub(super) fn without_time_limit(mut shell: Shell) -> Shell {
    if let Shell::Simulated(remote) = &mut shell {
        remote.limit = Duration::from_secs(365 * 86_400);
    }
    shell
}
