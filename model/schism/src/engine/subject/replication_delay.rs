//! Measures how long a write takes to reach all replicas, so that faults and the settle time can outlast that.
//!
//! This needs no run of its own: at the end of the run without steps, the checker writes, and then polls each replica.

use super::Subject;
use schism_core::node::Node;
use schism_history::history::{History, Outcome};
use schism_history::spec::Spec;
use schism_history::time::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// After a fault, an update may miss a round and then need several hops.
const DELAYS_TO_SETTLE: u32 = 4;

impl<N: Node> Subject<N> {
    /// Whether the checker still polled the replicas when the settle time was over.
    pub(super) fn lags_beyond_settle(&self, history: &History<N::Spec>) -> bool {
        let reads =
            history.operations.iter().filter(|it| it.is_probe() && N::Spec::is_read(&it.op));
        let mut times = reads.map(|it| it.invoked.time);
        let polled = times.next().zip(times.next_back()).map(|(first, last)| last.since(first));
        polled >= Some(self.shape.timing.settle)
    }

    /// Takes the delay from a run without faults, and lengthens the settle time unless the user has chosen it.
    pub(super) fn measure_replication_delay(&mut self, history: &History<N::Spec>) {
        let delay = longest_lag(history);
        // In real time, jitter should not change the cases of a seed.
        self.baseline.replication_delay = match self.capabilities().is_real_time {
            true => Duration::from_secs((delay + Duration::from_millis(500)).as_secs()),
            false => Duration::from_millis(delay.as_millis() as u64),
        };
        let needed =
            Duration::from_secs((self.baseline.replication_delay * DELAYS_TO_SETTLE).as_secs());
        if !self.has_chosen_settle() && needed > self.shape.timing.settle {
            self.shape.timing.settle = needed;
            self.defaults.default_settle = Some(needed);
        }
    }
}

/// The longest time after a write at which a node still changed its answer to a read.
fn longest_lag<S: Spec>(history: &History<S>) -> Duration {
    let (mut written, mut longest) = (Time::ZERO, Duration::ZERO);
    let mut answers = BTreeMap::new();
    for operation in history.operations.iter().filter(|it| it.is_probe()) {
        if !S::is_read(&operation.op) {
            written = operation.invoked.time;
            answers.clear();
        } else if let Outcome::Ok(answer) = &operation.outcome
            && let Some(earlier) =
                answers.insert((operation.node, operation.op.to_string()), answer)
            && !S::answers_agree(&operation.op, earlier, answer)
        {
            longest = longest.max(operation.completed.time.since(written));
        }
    }
    longest
}
