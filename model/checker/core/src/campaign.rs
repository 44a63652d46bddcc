//! Runs numbered test cases on several threads until one fails or a limit is reached. The failing
//! case with the lowest number is returned. All cases below it are finished first, so the result
//! does not depend on the number of threads.
//!
//! Each worker has a simulator of its own.

pub use super::cancellation::is_cancelled;
pub use super::cancellation::{CancelScope, without_cancelling};
pub use super::shard::Shard;
pub use super::speculation::{Speculation, side_by_side};
pub use super::watchdog::TimeLimit;
use super::watchdog::{MemoryWatch, POLL_INTERVAL, ThreadClock, Watchdog};
use schism_history::error::Error;
pub use schism_hooks::aborts::print_at_abort;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// The runs of a replay whose runs differ from each other. Clones share the count.
#[derive(Clone, Default, Debug)]
pub struct ReplayRuns {
    /// Number of runs, if the user chose it.
    pub wanted: Option<u32>,
    begun: Arc<AtomicU32>,
    failed_again: Arc<AtomicU32>,
}

impl ReplayRuns {
    #[must_use]
    pub fn new(wanted: Option<u32>) -> ReplayRuns {
        ReplayRuns { wanted, ..ReplayRuns::default() }
    }

    /// Number of runs that have begun.
    #[must_use]
    pub fn begun(&self) -> u32 {
        self.begun.load(Ordering::Relaxed)
    }

    /// Number of runs that failed like the first one that did, without that.
    #[must_use]
    pub fn failed_again(&self) -> u32 {
        self.failed_again.load(Ordering::Relaxed)
    }

    pub fn set_failed_again(&self, runs: u32) {
        self.failed_again.store(runs, Ordering::Relaxed);
    }

    /// Counts a run that begins.
    pub fn begin(&self) {
        self.begun.fetch_add(1, Ordering::Relaxed);
    }
}

/// The limits of a campaign.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Effort {
    /// Maximum number of cases.
    pub cases: u64,
    /// Maximum real time, if it is limited.
    pub time: Option<Duration>,
    /// Number of threads; 0 for all cores.
    pub jobs: usize,
}

impl Effort {
    /// The value of `cases` if only the time is limited.
    pub const NO_LIMIT: u64 = u64::MAX / 2;

    /// Maximum number of cases; `None` if there is no limit.
    #[must_use]
    pub fn limit(&self) -> Option<u64> {
        (self.cases < Effort::NO_LIMIT).then_some(self.cases)
    }

    pub fn workers(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let wanted = if self.jobs == 0 { cores } else { self.jobs };
        wanted.min(usize::try_from(self.cases).unwrap_or(usize::MAX)).max(1)
    }
}

/// A request to stop, shared by all clones: a signal handler can hold one. Work that checks it ends
/// soon, and returns what it has found by then.
#[derive(Clone, Default, Debug)]
pub struct StopFlag(Arc<AtomicBool>);

impl StopFlag {
    /// Requests the stop.
    pub fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Withdraws the request.
    pub fn withdraw(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    /// Whether a stop was requested.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The time after which a case counts as stuck.
const STUCK: Duration = Duration::from_secs(30);
/// The same for cases outside of the simulator, which take real time.
const STUCK_IN_REAL_TIME: Duration = Duration::from_secs(300);

/// How long one case may take in real time, and the error if it takes longer. `error` gets the
/// number of the case, from 0, the limit, and what the case is doing.
pub struct CaseTimeout {
    pub limit: Duration,
    pub error: fn(u64, Duration, &StuckIn) -> Error,
}

impl CaseTimeout {
    /// The usual limit of a case, which is longer outside of the simulator.
    pub fn new(is_simulated: bool) -> CaseTimeout {
        let limit = if is_simulated { STUCK } else { STUCK_IN_REAL_TIME };
        CaseTimeout { limit, error: stuck_error }
    }
}

/// The activity of a stuck case.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StuckIn {
    /// A node handles an event.
    Node,
    /// The property with this name judges the run.
    Property(String),
    /// Something else, such as a simulation with very many events.
    Other,
}

/// The reason why a case will never have a result.
pub enum Stuck {
    /// It has exceeded its limit. The text is the time that has passed, such as `30 s of CPU time`.
    Overdue(String, StuckIn),
    /// Its thread has aborted.
    Aborted,
    /// It has taken this number of bytes, and the machine has fewer left.
    OutOfMemory(u64),
}

impl fmt::Display for Stuck {
    /// Writes the words that follow the name of the case.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stuck::Overdue(time, stuck_in) => write!(f, "has not ended after {time}: {stuck_in}"),
            Stuck::Aborted => f.write_str(
                "has aborted, as Rust does if a stack overflows, an allocation fails or a panic cannot unwind. Its message is above",
            ),
            Stuck::OutOfMemory(bytes) => write!(
                f,
                "has taken {} GiB of memory, which is more than the machine has left. Look for a node whose \
                 data grows without end",
                bytes >> 30
            ),
        }
    }
}

thread_local! {
    /// The activity of this thread. The thread that watches for stuck cases reads it.
    static ACTIVITY: Arc<Activity> = Arc::default();
}

#[derive(Default)]
struct Activity {
    /// Counts the begins and ends of calls to a node's code, so it is odd during a call.
    node_calls: AtomicU64,
    /// Name of the property that judges a run; empty if none does.
    property: Mutex<String>,
    has_aborted: AtomicBool,
}

impl Activity {
    /// Returns the activity of the thread, given the value that `node_calls` had some time ago. If it has
    /// changed, the nodes are still making progress.
    fn stuck_in(&self, node_calls: u64) -> StuckIn {
        let property = self.property.lock().unwrap_or_else(PoisonError::into_inner);
        match &**property {
            _ if self.node_calls.load(Ordering::Relaxed) != node_calls => StuckIn::Other,
            _ if !node_calls.is_multiple_of(2) => StuckIn::Node,
            "" => StuckIn::Other,
            name => StuckIn::Property(name.to_owned()),
        }
    }
}

/// Records that a call to a node's code begins or ends in this thread.
#[inline]
pub fn count_node_call() {
    ACTIVITY.with(|activity| {
        // Only this thread writes it, so this needs no atomic addition.
        let calls = activity.node_calls.load(Ordering::Relaxed);
        activity.node_calls.store(calls + 1, Ordering::Relaxed);
    });
}

/// Records which property judges a run in this thread; an empty name if none does.
pub fn set_property(name: &str) {
    ACTIVITY.with(|activity| {
        let mut property = activity.property.lock().unwrap_or_else(PoisonError::into_inner);
        property.clear();
        property.push_str(name);
    });
}

/// Stands for "no case" in place of a number.
const NO_CASE: u64 = u64::MAX;

/// Runs one piece of work on a thread of its own, and returns its result. Returns the reason if
/// there is none: it takes too long, or a stop is requested. Its thread is then left behind.
pub fn run_one<T: Send + 'static>(
    stop: &StopFlag,
    limit: TimeLimit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    let (sender, receiver) = channel();
    let clock = Arc::new(OnceLock::new());
    let own_clock = Arc::clone(&clock);
    #[expect(clippy::disallowed_methods, reason = "the campaign is where threads belong")]
    let thread = std::thread::spawn(move || {
        own_clock.get_or_init(ThreadClock::of_current_thread);
        // Ignore the error: the receiver is gone if nobody waits for the result any more.
        let _ = sender.send(work());
    });
    let mut watchdog = Watchdog::default();
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Timeout) if stop.is_requested() => {
                return Err("it was stopped".to_owned());
            }
            Err(RecvTimeoutError::Timeout) => {
                if let Some(time) = watchdog.poll(limit, clock.get()) {
                    return Err(format!("it has not ended after {time}"));
                }
            }
            Err(RecvTimeoutError::Disconnected) => {
                pass_on_broken_invariant(thread);
                return Err(
                    "its thread panicked outside of the nodes; the message of the panic is above"
                        .into(),
                );
            }
        }
    }
}

/// Waits for a thread that is ending. If it has found an invariant broken, the caller panics in the same way.
fn pass_on_broken_invariant(thread: std::thread::JoinHandle<()>) {
    drop(thread.join().map_err(schism_base::invariant::pass_on));
}

/// Returns the next case for a worker, or `None` if it gets no more. It may wait for other cases to end, unless its
/// argument says that the campaign is over.
pub type NextCase = Box<dyn Fn(&dyn Fn() -> bool) -> Option<u64> + Send + Sync>;

/// The cases from 0 on.
pub fn in_order(effort: &Effort) -> NextCase {
    let (next, cases) = (AtomicU64::new(0), effort.cases);
    Box::new(move |_| Some(next.fetch_add(1, Ordering::Relaxed)).filter(|number| *number < cases))
}

/// The state that the workers of a campaign share.
struct Shared {
    next_case: NextCase,
    /// The lowest case that stopped the campaign.
    first_stop: AtomicU64,
    done: AtomicU64,
    stop: AtomicU64,
    /// The case that each worker is running.
    current_cases: Vec<AtomicU64>,
    /// The activity and the clock of each worker, set when it starts.
    activities: Vec<OnceLock<(Arc<Activity>, ThreadClock)>>,
}

/// Runs cases from 0 on until the limits are reached or a case returns true. Returns the results of
/// each worker, and the lowest case that returned true.
///
/// # Errors
/// A case does not end, and its thread is left behind; or a worker panics.
pub fn run<W: Send + 'static>(
    effort: &Effort,
    stop: &StopFlag,
    new: impl Fn() -> W + Send + Sync + 'static,
    case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<W>, Option<u64>), Error> {
    run_within(
        effort,
        in_order(effort),
        stop,
        (TimeLimit::Cpu(STUCK), &describe_stuck_case),
        new,
        case,
        progress,
    )
}

/// Like [`run`], but `patience` limits the real time of each case, and has the error if a case exceeds
/// it.
pub fn run_with_timeout<W: Send + 'static>(
    effort: &Effort,
    stop: &StopFlag,
    patience: &CaseTimeout,
    new: impl Fn() -> W + Send + Sync + 'static,
    case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<W>, Option<u64>), Error> {
    let error = |number, stuck: &Stuck| match stuck {
        Stuck::Overdue(_, stuck_in) => (patience.error)(number, patience.limit, stuck_in),
        Stuck::Aborted | Stuck::OutOfMemory(_) => describe_stuck_case(number, stuck),
    };
    run_within(
        effort,
        in_order(effort),
        stop,
        (TimeLimit::Real(patience.limit), &error),
        new,
        case,
        progress,
    )
}

/// The time limit of each case, and the error for the case with a number if it is stuck.
type Patience<'a> = (TimeLimit, &'a dyn Fn(u64, &Stuck) -> Error);

/// Like [`run`], with any time limit and any order of the cases.
pub fn run_within<W: Send + 'static>(
    effort: &Effort,
    next_case: NextCase,
    stop: &StopFlag,
    patience: Patience<'_>,
    new: impl Fn() -> W + Send + Sync + 'static,
    case: impl Fn(&mut W, u64) -> bool + Send + Sync + 'static,
    progress: &mut dyn FnMut(u64),
) -> Result<(Vec<W>, Option<u64>), Error> {
    let results = Arc::new(Mutex::new(Vec::new()));
    let collected = results.clone();
    let work = move |shared: &Shared, worker: usize| {
        let mut gathered = new();
        while let Some(number) = shared.start_next(worker) {
            let stops = case(&mut gathered, number);
            shared.finish(number, stops);
        }
        collected.lock().unwrap_or_else(PoisonError::into_inner).push(gathered);
    };
    let first = supervise(effort, next_case, stop, patience, Arc::new(work), progress)?;
    let results = std::mem::take(&mut *results.lock().unwrap_or_else(PoisonError::into_inner));
    Ok((results, first))
}

/// The work of one thread, which takes cases until there are no more.
type Work = dyn Fn(&Shared, usize) + Send + Sync;

/// Runs the work on several threads, reports progress and enforces the limits. Returns the lowest
/// case that stopped the campaign. Not generic, so that it is compiled only once.
fn supervise(
    effort: &Effort,
    next_case: NextCase,
    stop: &StopFlag,
    patience: Patience<'_>,
    work: Arc<Work>,
    progress: &mut dyn FnMut(u64),
) -> Result<Option<u64>, Error> {
    let workers = effort.workers();
    let shared = Arc::new(Shared {
        next_case,
        first_stop: AtomicU64::new(NO_CASE),
        done: AtomicU64::new(0),
        stop: AtomicU64::new(0),
        current_cases: std::iter::repeat_with(|| AtomicU64::new(NO_CASE)).take(workers).collect(),
        activities: vec![OnceLock::new(); workers],
    });
    let (sender, receiver) = channel();
    let mut threads = Vec::new();
    for worker in 0..workers {
        let (shared, work, sender) = (shared.clone(), work.clone(), sender.clone());
        let stop = stop.clone();
        #[expect(clippy::disallowed_methods, reason = "the campaign is where threads belong")]
        threads.push(std::thread::spawn(move || {
            let (activity, _) = shared.activities[worker]
                .get_or_init(|| (ACTIVITY.with(Arc::clone), ThreadClock::of_current_thread()));
            let _scope = (CancelScope::new(&stop, None), StopAtPanic(&shared));
            schism_hooks::aborts::delay_abort(&activity.has_aborted, || work(&shared, worker));
            drop(work);
            // Ignore the error: the receiver is gone only if the campaign was given up.
            let _ = sender.send(());
        }));
    }
    drop((sender, work));
    let mut finished = 0;
    let mut watch = StuckDetector {
        elapsed: Duration::ZERO,
        last_seen: vec![(NO_CASE, Watchdog::default(), 0); workers],
        memory: vec![MemoryWatch::default(); workers],
    };
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(()) => finished += 1,
            Err(RecvTimeoutError::Timeout) => {
                progress(shared.done.load(Ordering::Relaxed));
                if stop.is_requested() {
                    shared.stop.store(1, Ordering::Relaxed);
                }
                watch.poll(&shared, effort, patience)?;
            }
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    progress(shared.done.load(Ordering::Relaxed));
    if finished < workers {
        threads.into_iter().for_each(pass_on_broken_invariant);
        return Err(Error::new(
            "a worker thread panicked outside of the nodes; the message of the panic is above",
        ));
    }
    let first = shared.first_stop.load(Ordering::Relaxed);
    Ok((first != NO_CASE).then_some(first))
}

/// Ends the campaign if its worker panics. The others could wait for its case for ever.
struct StopAtPanic<'a>(&'a Shared);

impl Drop for StopAtPanic<'_> {
    fn drop(&mut self) {
        self.0.stop.fetch_or(std::thread::panicking().into(), Ordering::Relaxed);
    }
}

impl Shared {
    /// The next case for this worker, if there is one.
    fn start_next(&self, worker: usize) -> Option<u64> {
        self.current_cases[worker].store(NO_CASE, Ordering::Relaxed);
        let number = self.take();
        self.current_cases[worker].store(number.unwrap_or(NO_CASE), Ordering::Relaxed);
        number
    }

    fn take(&self) -> Option<u64> {
        let is_over = || self.stop.load(Ordering::Relaxed) != 0;
        let number = (!is_over()).then(|| (self.next_case)(&is_over))??;
        (number < self.first_stop.load(Ordering::Relaxed)).then_some(number)
    }

    fn finish(&self, number: u64, stops: bool) {
        if stops {
            self.first_stop.fetch_min(number, Ordering::Relaxed);
        }
        self.done.fetch_add(1, Ordering::Relaxed);
    }
}

/// Finds stuck cases, and ends a campaign whose time is over.
struct StuckDetector {
    elapsed: Duration,
    /// For each worker, its case, the watchdog of that, and the number of node calls at the last poll.
    last_seen: Vec<(u64, Watchdog, u64)>,
    /// For each worker, the growth of the process during its case.
    memory: Vec<MemoryWatch>,
}

impl StuckDetector {
    fn poll(
        &mut self,
        shared: &Shared,
        effort: &Effort,
        (limit, error): Patience<'_>,
    ) -> Result<(), Error> {
        self.elapsed += POLL_INTERVAL;
        if effort.time.is_some_and(|time| self.elapsed >= time) {
            shared.stop.store(1, Ordering::Relaxed);
        }
        let workers = shared.current_cases.iter().zip(&shared.activities);
        for ((seen, memory), (now, activity)) in
            self.last_seen.iter_mut().zip(&mut self.memory).zip(workers)
        {
            let number = now.load(Ordering::Relaxed);
            let (activity, clock) =
                activity.get().map(|(activity, clock)| (activity, clock)).unzip();
            if activity.is_some_and(|it| it.has_aborted.load(Ordering::Relaxed)) {
                abort_with(&match number {
                    NO_CASE => Error::new(
                        "a worker thread aborted outside of a case; its message is above",
                    ),
                    _ => error(number, &Stuck::Aborted),
                });
            } else if number == NO_CASE || number != seen.0 {
                (seen.0, seen.1, *memory) = (number, Watchdog::default(), MemoryWatch::default());
            } else if let Some(bytes) = memory.poll() {
                return Err(error(number, &Stuck::OutOfMemory(bytes)));
            } else if let Some(time) = seen.1.poll(limit, clock) {
                let stuck_in =
                    activity.map_or(StuckIn::Other, |activity| activity.stuck_in(seen.2));
                return Err(error(number, &Stuck::Overdue(time, stuck_in)));
            }
            seen.2 = activity.map_or(0, |activity| activity.node_calls.load(Ordering::Relaxed));
        }
        Ok(())
    }
}

/// Completes the abort of a worker. It bypasses the capture of a test's output, which would be lost.
fn abort_with(error: &Error) -> ! {
    use std::io::Write;
    // Ignore the error: there is no other place to report it.
    let _ = writeln!(std::io::stderr(), "error: {error}");
    std::process::abort()
}

fn stuck_error(number: u64, limit: Duration, stuck_in: &StuckIn) -> Error {
    let time = format!("{} s of real time", limit.as_secs());
    describe_stuck_case(number, &Stuck::Overdue(time, stuck_in.clone()))
}

fn describe_stuck_case(number: u64, stuck: &Stuck) -> Error {
    Error::new(format!("case {} {stuck}", number + 1))
}

impl fmt::Display for StuckIn {
    /// Writes what takes so long, and what to do about it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StuckIn::Node => f.write_str(
                "a node does not return from handling an event. Look for a loop that waits for \
                 something",
            ),
            StuckIn::Property(name) => write!(
                f,
                "the nodes are done, but the property `{name}` is still judging the run. Make the \
                 property faster, or the cases shorter"
            ),
            StuckIn::Other => f.write_str(
                "the simulation still goes on, and no node hangs. Look for nodes that exchange messages \
                 without end, or make the cases shorter",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effort(jobs: usize) -> Effort {
        Effort { cases: 1_000, time: None, jobs }
    }

    #[test]
    fn the_first_stop_is_the_same_on_any_number_of_threads() {
        for jobs in [1, 2, 4, 7] {
            let case = |count: &mut u64, number: u64| {
                *count += 1;
                number % 300 == 299
            };
            let (counts, first) =
                run(&effort(jobs), &StopFlag::default(), || 0, case, &mut |_| {}).expect("it ends");
            assert_eq!(first, Some(299));
            assert!(counts.iter().sum::<u64>() >= 300);
        }
    }

    #[test]
    fn a_stop_request_ends_a_campaign_without_a_limit() {
        let unlimited = Effort { cases: Effort::NO_LIMIT, time: None, jobs: 2 };
        let (stop, progress_seen) = (StopFlag::default(), StopFlag::default());
        let stopper = stop.clone();
        let case = move |count: &mut u64, _: u64| {
            *count += 1;
            stopper.request();
            false
        };
        let progress = &mut |_| progress_seen.request();
        let (counts, first) = run(&unlimited, &stop, || 0, case, progress).expect("it ends");
        assert_eq!((first, stop.is_requested(), progress_seen.is_requested()), (None, true, true));
        assert!(counts.iter().sum::<u64>() > 0, "the results so far are returned");
    }

    #[test]
    fn every_case_runs_once_if_none_stops_the_campaign() {
        let case = |seen: &mut Vec<u64>, number: u64| {
            seen.push(number);
            false
        };
        let stop = StopFlag::default();
        let (seen, first) = run(&effort(4), &stop, Vec::new, case, &mut |_| {}).expect("it ends");
        let mut all: Vec<u64> = seen.into_iter().flatten().collect();
        all.sort_unstable();
        assert_eq!((all, first), ((0..1_000).collect(), None));
    }
}
