//! Remembers the schedules that are running, so that one which never ends can be saved.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The text of each schedule, and whether its run has ended. Clones share the list.
#[derive(Clone, Default)]
pub(crate) struct RunningSchedules(Arc<Mutex<Vec<(String, bool)>>>);

impl RunningSchedules {
    fn list(&self) -> MutexGuard<'_, Vec<(String, bool)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists a schedule until a later one starts after the end of its run, since judging it can also take too long.
    pub(crate) fn track<T>(&self, schedule: &str, run: impl FnOnce() -> T) -> T {
        self.list().retain(|(_, has_ended)| !has_ended);
        self.list().push((schedule.to_owned(), false));
        let result = run();
        if let Some(entry) = self.list().iter_mut().find(|it| it.0 == schedule && !it.1) {
            entry.1 = true;
        }
        result
    }

    /// The schedule that has been running for the longest time.
    pub(crate) fn oldest(&self) -> Option<String> {
        self.list().iter().min_by_key(|(_, has_ended)| *has_ended).map(|(text, _)| text.clone())
    }
}
