//! Lets a slow run find out that nobody waits for its result any more.

use super::campaign::StopFlag;
use std::cell::RefCell;
use std::time::{Duration, Instant};

type Conditions = Vec<(StopFlag, Option<Instant>)>;

thread_local! {
    /// One entry for each [`CancelScope`] of this thread.
    static CONDITIONS: RefCell<Conditions> = const { RefCell::new(Vec::new()) };
}

#[expect(clippy::disallowed_methods, reason = "a cancelled run has no verdict")]
fn now() -> Instant {
    Instant::now()
}

/// Whether the run on this thread should end at once, without a verdict: the user pressed Ctrl-C,
/// or the time for shrinking is over. A `Runner` polls this.
#[must_use]
pub fn is_cancelled() -> bool {
    CONDITIONS.with_borrow(|conditions| {
        conditions
            .iter()
            .any(|(stop, end)| stop.is_requested() || end.is_some_and(|end| now() >= end))
    })
}

/// Does some work that nothing cancels.
pub fn without_cancelling<T>(work: impl FnOnce() -> T) -> T {
    with_conditions(Vec::new(), work)
}

/// The conditions that cancel the runs of this thread.
pub(super) fn conditions() -> Conditions {
    CONDITIONS.with_borrow(Clone::clone)
}

/// Does some work that only these conditions cancel.
pub(super) fn with_conditions<T>(conditions: Conditions, work: impl FnOnce() -> T) -> T {
    let before = CONDITIONS.replace(conditions);
    let result = work();
    CONDITIONS.set(before);
    result
}

/// Until it is dropped, a stop request or a time limit cancels the runs of this thread.
pub struct CancelScope(());

impl CancelScope {
    pub fn new(stop: &StopFlag, limit: Option<Duration>) -> CancelScope {
        let end = limit.and_then(|limit| now().checked_add(limit));
        CONDITIONS.with_borrow_mut(|conditions| conditions.push((stop.clone(), end)));
        CancelScope(())
    }
}

impl Drop for CancelScope {
    fn drop(&mut self) {
        CONDITIONS.with_borrow_mut(Vec::pop);
    }
}
