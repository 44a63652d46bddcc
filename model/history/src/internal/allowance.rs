//! Limits the steps that all searches for an order take together on one thread. A caller that does not need a
//! verdict uses this to give up on hard histories, whichever properties it checks. The limit counts no time, so it is
//! deterministic. The module also counts the steps of all checkers, for budgets that span many histories.

use std::cell::Cell;

thread_local! {
    static STEPS_LEFT: Cell<u64> = const { Cell::new(u64::MAX) };
    static STEPS_COUNTED: Cell<u64> = const { Cell::new(0) };
}

/// Returns the steps that an inner allowance has held back from the outer one, also after a panic.
struct Restore(u64);

impl Drop for Restore {
    fn drop(&mut self) {
        STEPS_LEFT.set(STEPS_LEFT.get() + self.0);
    }
}

/// Returns the result of `judge`, or `None` if its searches needed this number of steps or more.
pub fn within_steps<T>(steps: u64, judge: impl FnOnce() -> T) -> Option<T> {
    let (result, is_complete) = try_within_steps(steps, judge);
    is_complete.then_some(result)
}

/// Like [`within_steps`], but always returns the result. Its verdicts count only if the flag is true.
pub fn try_within_steps<T>(steps: u64, judge: impl FnOnce() -> T) -> (T, bool) {
    let inner = steps.min(STEPS_LEFT.get());
    let _restore = Restore(STEPS_LEFT.replace(inner) - inner);
    (judge(), STEPS_LEFT.get() > 0)
}

/// Takes steps from the allowance, and returns whether any are left.
#[inline]
pub(crate) fn take(steps: u64) -> bool {
    count(steps);
    let left = STEPS_LEFT.get().saturating_sub(steps);
    STEPS_LEFT.set(left);
    left > 0
}

/// Counts the steps of a search that the allowance does not end.
#[inline]
pub(crate) fn count(steps: u64) {
    STEPS_COUNTED.set(STEPS_COUNTED.get().saturating_add(steps));
}

/// Returns the number of steps that this thread has taken since the last call.
#[must_use]
pub fn drain_step_count() -> u64 {
    STEPS_COUNTED.take()
}

#[cfg(test)]
mod tests {
    use super::within_steps;
    use crate::frontier::spend;

    #[test]
    fn a_spent_allowance_ends_each_search_until_its_scope_ends() {
        let search = |steps| spend(&mut 1_000, steps, &|_| {}).is_some();
        assert_eq!(within_steps(10, || search(9)), Some(true));
        assert_eq!(within_steps(10, || assert!(search(6) && !search(6) && !search(0))), None);
        assert!(search(999));
        assert_eq!(within_steps(10, || within_steps(4, || search(5))), Some(None));
        assert_eq!(within_steps(10, || within_steps(99, || search(11))), None);
    }
}
