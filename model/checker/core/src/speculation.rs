//! Runs a series of jobs on several threads, although each job may make all later ones needless. The caller gets the
//! results in order, so it sees the same as with one thread.

use super::campaign::StopFlag;
use super::cancellation::{self, CancelScope};
use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

type Job<T> = Box<dyn FnOnce() -> ControlFlow<T, T> + Send>;

/// Jobs are numbered in the order of their submission.
struct Queue<T> {
    waiting: VecDeque<(u64, Job<T>)>,
    /// The jobs whose results are still wanted, each with the flag that cancels it.
    wanted: BTreeMap<u64, StopFlag>,
    results: BTreeMap<u64, thread::Result<T>>,
    /// Whether a job has ended the series.
    has_ended: bool,
    is_closed: bool,
}

impl<T> Queue<T> {
    fn cancel_from(&mut self, first: u64) {
        self.wanted.split_off(&first).values().for_each(StopFlag::request);
        self.waiting.retain(|(number, _)| *number < first);
        self.results.retain(|number, _| *number < first);
    }
}

struct Shared<T> {
    queue: Mutex<Queue<T>>,
    has_changed: Condvar,
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs jobs on this thread until `result` returns something.
    fn work_until<R>(&self, result: impl Fn(&mut Queue<T>) -> Option<R>) -> R {
        let mut queue = self.lock();
        loop {
            if let Some(result) = result(&mut queue) {
                return result;
            }
            let Some((number, job)) = queue.waiting.pop_front() else {
                queue = self.has_changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(queue);
            let flow = catch_unwind(AssertUnwindSafe(job));
            queue = self.lock();
            if queue.wanted.contains_key(&number) {
                if !matches!(flow, Ok(ControlFlow::Continue(_))) {
                    queue.cancel_from(number + 1);
                    queue.has_ended = true;
                }
                let value = flow.map(|(ControlFlow::Break(it) | ControlFlow::Continue(it))| it);
                queue.results.insert(number, value);
                self.has_changed.notify_all();
            }
        }
    }
}

/// A series of jobs, and the threads that help the calling one with them.
pub struct Speculation<T> {
    shared: Arc<Shared<T>>,
    helpers: Vec<JoinHandle<()>>,
    submitted: u64,
}

impl<T: Send + 'static> Speculation<T> {
    /// The calling thread counts as one of the `threads`.
    pub fn new(threads: usize) -> Speculation<T> {
        let queue = Mutex::new(Queue {
            waiting: VecDeque::new(),
            wanted: BTreeMap::new(),
            results: BTreeMap::new(),
            has_ended: false,
            is_closed: false,
        });
        let shared = Arc::new(Shared { queue, has_changed: Condvar::new() });
        #[expect(clippy::disallowed_methods, reason = "no result depends on these threads")]
        let spawn = |_| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || shared.work_until(|queue| queue.is_closed.then_some(())))
        };
        Speculation { helpers: (1..threads).map(spawn).collect(), shared, submitted: 0 }
    }

    /// Whether a helper could run out of jobs while the calling thread runs one.
    pub fn has_room(&self) -> bool {
        let queue = self.shared.lock();
        !queue.has_ended && queue.wanted.len() <= 3 * self.helpers.len()
    }

    /// Appends a job, unless the series has ended. A job ends the series by returning `Break`. It inherits the
    /// conditions that cancel the runs of this thread.
    pub fn submit(&mut self, job: impl FnOnce() -> ControlFlow<T, T> + Send + 'static) {
        let mut queue = self.shared.lock();
        if queue.has_ended {
            return;
        }
        let flag = StopFlag::default();
        let _scope = CancelScope::new(&flag, None);
        let conditions = cancellation::conditions();
        let job = move || cancellation::with_conditions(conditions, job);
        queue.waiting.push_back((self.submitted, Box::new(job)));
        queue.wanted.insert(self.submitted, flag);
        self.submitted += 1;
        self.shared.has_changed.notify_one();
    }

    /// Waits for the result of the oldest job; `None` if there is no job.
    pub fn take(&mut self) -> Option<T> {
        let oldest = *self.shared.lock().wanted.keys().next()?;
        let result = self.shared.work_until(|queue| queue.results.remove(&oldest));
        self.shared.lock().wanted.remove(&oldest);
        Some(result.unwrap_or_else(|panic| resume_unwind(panic)))
    }
}

impl<T> Speculation<T> {
    /// Cancels all jobs, and begins a new series.
    pub fn restart(&mut self) {
        let mut queue = self.shared.lock();
        queue.cancel_from(0);
        queue.has_ended = false;
    }
}

impl<T> Drop for Speculation<T> {
    fn drop(&mut self) {
        self.restart();
        self.shared.lock().is_closed = true;
        self.shared.has_changed.notify_all();
        // Ignore errors: the panics of jobs are caught.
        self.helpers.drain(..).for_each(|helper| _ = helper.join());
    }
}

/// Runs `own` on this thread, and `other` on a second one that inherits the conditions which cancel runs.
pub fn side_by_side<A, B: Send>(
    own: impl FnOnce() -> A,
    other: impl FnOnce() -> B + Send,
) -> (A, B) {
    let conditions = cancellation::conditions();
    thread::scope(|scope| {
        let helper = scope.spawn(|| cancellation::with_conditions(conditions, other));
        (own(), helper.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::is_cancelled;
    use std::sync::Barrier;

    #[test]
    fn results_keep_their_order_and_end_at_the_first_break() {
        for threads in [1, 2, 5] {
            let mut series = Speculation::new(threads);
            for last in [7, 3] {
                for number in 0..20 {
                    series.submit(move || match number < last {
                        true => ControlFlow::Continue(number),
                        false => ControlFlow::Break(number),
                    });
                }
                let results: Vec<u32> = std::iter::from_fn(|| series.take()).collect();
                assert_eq!(results, Vec::from_iter(0..=last));
                series.restart();
            }
        }
    }

    #[test]
    fn a_break_cancels_the_job_that_runs_beside_it() {
        let (mut series, both_run) = (Speculation::new(2), Arc::new(Barrier::new(2)));
        for number in 0..2 {
            let both_run = Arc::clone(&both_run);
            series.submit(move || {
                both_run.wait();
                while number == 1 && !is_cancelled() {
                    thread::yield_now();
                }
                ControlFlow::Break(number)
            });
        }
        assert_eq!([series.take(), series.take()], [Some(0), None]);
    }
}
