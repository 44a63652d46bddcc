//! Ends a search quickly if most of its runs do something that is not simulated, since that can take seconds to notice.
//! A few such runs must not affect the others, or a failure could not be repeated after them.

use schism_core::node::Unreliable;
use std::panic::panic_any;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// A search always goes on until more than this number of runs have given up.
const TOLERATED: u64 = 2;

/// The runs of one check.
#[derive(Clone, Default)]
pub(crate) struct GiveUps(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    runs: u64,
    given_up: u64,
    first_reason: Option<String>,
}

/// One life of a node. It is counted when it is dropped.
pub(crate) struct Life {
    all: GiveUps,
    /// The reason for which its machine has given up.
    pub reason: Arc<OnceLock<String>>,
}

impl GiveUps {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a new run, or ends it without a verdict.
    pub(crate) fn begin_run(&self) {
        let mut counts = self.counts();
        let is_hopeless = counts.given_up > TOLERATED && 2 * counts.given_up > counts.runs;
        if let Some(reason) = counts.first_reason.clone().filter(|_| is_hopeless) {
            drop(counts);
            panic_any(Unreliable(reason));
        }
        counts.runs += 1;
    }

    pub(crate) fn begin_life(&self) -> Life {
        Life { all: self.clone(), reason: Arc::default() }
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        if let Some(reason) = self.reason.get() {
            let mut counts = self.all.counts();
            counts.given_up += 1;
            counts.first_reason.get_or_insert_with(|| reason.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::GiveUps;
    use std::panic::catch_unwind;

    /// Whether another run may begin after runs that have given up or not.
    fn goes_on_after(runs: &[bool]) -> bool {
        let all = GiveUps::default();
        for gives_up in runs {
            all.begin_run();
            let life = all.begin_life();
            if *gives_up {
                life.reason.get_or_init(|| "n1 spins".to_owned());
            }
        }
        catch_unwind(|| all.begin_run()).is_ok()
    }

    #[test]
    fn runs_end_at_once_only_if_most_have_given_up() {
        assert!(goes_on_after(&[true, true]));
        assert!(goes_on_after(&[false, false, false, true, true, true]));
        assert!(!goes_on_after(&[false, true, true, true]));
    }
}
