//! Measures how late the timers of a cluster's thread are. That thread carries the requests and the
//! proxied data, and competes with the nodes for the same processors.

use crate::{Task, lock};
use schism::Time;
use schism_recording::trace::Stalls;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(10);
/// Tokio rounds both the deadline and the wait up to whole milliseconds.
const ROUNDING: Duration = Duration::from_millis(2);
/// The time for which [`explain_slow_work`] computes.
const PROBE: Duration = Duration::from_millis(200);

/// Records stalls until it is dropped.
pub(crate) struct StallWatch {
    record: Arc<Mutex<Record>>,
    _timer: Task,
}

struct Record {
    stalls: Stalls,
    started_at: Instant,
    /// From this time on, the timer is late.
    due: Time,
}

impl Record {
    fn update(&mut self) {
        let now = Time::ZERO + self.started_at.elapsed();
        if now > self.due {
            self.stalls.record(self.due, now);
        }
        self.due = now + INTERVAL + ROUNDING;
    }
}

impl StallWatch {
    /// Starts to watch a run whose times count from `started_at`.
    pub(crate) fn start(started_at: Instant) -> StallWatch {
        let record = Record { stalls: Stalls::default(), started_at, due: Time::ZERO + INTERVAL };
        let record = Arc::new(Mutex::new(record));
        let shared = Arc::clone(&record);
        let _timer = Task::spawn(async move {
            loop {
                lock(&shared).update();
                sleep(INTERVAL).await;
            }
        });
        StallWatch { record, _timer }
    }

    /// The stalls so far, including one after which the timer has not run yet.
    pub(crate) fn stalls(&self) -> Stalls {
        let mut record = lock(&self.record);
        record.update();
        record.stalls.clone()
    }
}

/// Says why slow work proves nothing: a thread that computes has to wait for a processor. A
/// [`StallWatch`] misses such a steady load, because the kernel prefers threads that mostly sleep.
pub(crate) fn explain_slow_work() -> Option<String> {
    #[expect(clippy::disallowed_methods, reason = "the host is measured, even if tokio is paused")]
    let started_at = std::time::Instant::now();
    let (mut last, mut waited) = (Duration::ZERO, Duration::ZERO);
    while last < PROBE {
        let now = started_at.elapsed();
        if now - last > Duration::from_millis(1) {
            waited += now - last;
        }
        last = now;
    }
    (waited * 4 > last).then(|| {
        format!(
            "the host stalled a busy thread for {} of {} ms; run fewer jobs or other programs",
            waited.as_millis(),
            last.as_millis()
        )
    })
}
