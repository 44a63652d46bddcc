//! Runs the application's storage on a real tokio runtime. Each call runs to its end within one
//! event of the simulator, whatever threads it uses.

use schism_core::node::Unreliable;
use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, panic_any, resume_unwind};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};
use tokio::runtime::{Builder, Runtime};

/// The real runtime of one life of a node.
#[derive(Clone)]
pub(crate) struct StorageRuntime(Arc<OwnedRuntime>, Obstacle);

/// The reason why a storage cannot be checked, once there is one. All runs of a check share it.
pub(crate) type Obstacle = Arc<OnceLock<String>>;

/// Real time for which a call may wait. This proves no bug, so the verdict is then unknown.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// The advice after a call for snapshots has failed.
pub(crate) const SNAPSHOT_HINT: &str =
    "If the application never takes snapshots, add `.without_snapshots()` to the check";

/// `None` only while this is dropped.
struct OwnedRuntime(Option<WatchedRuntime>);

struct WatchedRuntime {
    runtime: Runtime,
    has_threads: Arc<AtomicBool>,
}

/// How long a dropped node waits for its blocking tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// Runtimes of nodes that are gone, without tasks and threads. To create one takes several system
    /// calls.
    static FREE_RUNTIMES: RefCell<Vec<WatchedRuntime>> = const { RefCell::new(Vec::new()) };
}

impl StorageRuntime {
    pub(crate) fn new(obstacle: &Obstacle) -> StorageRuntime {
        let free = FREE_RUNTIMES.with_borrow_mut(Vec::pop);
        let runtime = OwnedRuntime(Some(free.unwrap_or_else(WatchedRuntime::new)));
        StorageRuntime(Arc::new(runtime), obstacle.clone())
    }

    fn runtime(&self) -> &Runtime {
        &self.0.0.as_ref().expect("the runtime is taken only when it is dropped").runtime
    }

    /// Ends this run and all later ones without a verdict.
    pub(crate) fn give_up(&self, reason: String) -> ! {
        panic_any(Unreliable(self.1.get_or_init(|| reason).clone()))
    }

    /// Runs the call with this name to its end. Gives up if it does not end, or if it is a call for
    /// snapshots with `unimplemented!` or `todo!`.
    pub(crate) fn finish<T>(&self, name: &str, call: impl Future<Output = T>) -> T {
        let output = catch_unwind(AssertUnwindSafe(|| self.wait(call))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            let is_stub =
                text.starts_with("not implemented") || text.starts_with("not yet implemented");
            // openraft asks for the current snapshot at each start.
            if is_stub && name.contains("snapshot") && name != "get_current_snapshot" {
                self.give_up(format!("`{name}` is not implemented. {SNAPSHOT_HINT}"));
            }
            resume_unwind(panic)
        });
        output.unwrap_or_else(|| {
            let seconds = CALL_TIMEOUT.as_secs();
            let hint = if name == "append" {
                ". It ends when the log store calls its flush callback"
            } else {
                ""
            };
            self.give_up(format!("`{name}` has not ended after {seconds} s of real time{hint}"))
        })
    }

    /// Returns `None` after [`CALL_TIMEOUT`]. If the future needs no other thread, it never leaves this one.
    fn wait<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let runtime = self.runtime();
        let mut future = pin!(future);
        let first = {
            let _context = runtime.enter();
            future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        };
        match first {
            Poll::Ready(output) => Some(output),
            Poll::Pending => {
                runtime.block_on(async { tokio::time::timeout(CALL_TIMEOUT, future).await.ok() })
            }
        }
    }
}

impl WatchedRuntime {
    fn new() -> WatchedRuntime {
        let has_threads = Arc::new(AtomicBool::new(false));
        let started = has_threads.clone();
        let mut builder = Builder::new_current_thread();
        builder.enable_all().on_thread_start(move || started.store(true, Ordering::Relaxed));
        let runtime = builder.build();
        let runtime = runtime.expect("the system has no resources for another tokio runtime");
        WatchedRuntime { runtime, has_threads }
    }

    fn is_unused(&self) -> bool {
        !self.has_threads.load(Ordering::Relaxed) && self.runtime.metrics().num_alive_tasks() == 0
    }
}

impl Drop for OwnedRuntime {
    fn drop(&mut self) {
        match self.0.take() {
            Some(runtime) if runtime.is_unused() => {
                // Ignore errors: while the thread ends, the runtime is simply dropped.
                let _ = FREE_RUNTIMES.try_with(|free| free.borrow_mut().push(runtime));
            }
            Some(WatchedRuntime { runtime, .. }) => runtime.shutdown_timeout(SHUTDOWN_TIMEOUT),
            None => {}
        }
    }
}

/// A snapshot of the application. openraft reads and writes it in tasks of its own, where the
/// application's runtime does not exist, so each call runs to its end on that runtime.
pub struct InEvent<D> {
    data: D,
    runtime: StorageRuntime,
}

impl<D> InEvent<D> {
    pub(crate) fn new(data: D, runtime: &StorageRuntime) -> InEvent<D> {
        InEvent { data, runtime: runtime.clone() }
    }

    pub(crate) fn into_inner(self) -> D {
        self.data
    }

    /// Repeats a poll function until it is ready.
    fn finish<T>(
        &mut self,
        mut poll: impl FnMut(Pin<&mut D>, &mut Context<'_>) -> Poll<T>,
    ) -> Poll<T>
    where
        D: Unpin,
    {
        let InEvent { data, runtime } = self;
        let call = std::future::poll_fn(|context| poll(Pin::new(data), context));
        Poll::Ready(runtime.finish("SnapshotData::poll", call))
    }
}

impl<D: AsyncRead + Unpin> AsyncRead for InEvent<D> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.finish(|data, context| data.poll_read(context, buffer))
    }
}

impl<D: AsyncWrite + Unpin> AsyncWrite for InEvent<D> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.finish(|data, context| data.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.finish(AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.finish(AsyncWrite::poll_shutdown)
    }
}

impl<D: AsyncSeek + Unpin> AsyncSeek for InEvent<D> {
    fn start_seek(mut self: Pin<&mut Self>, position: io::SeekFrom) -> io::Result<()> {
        let InEvent { data, runtime } = &mut *self;
        let _context = runtime.runtime().enter();
        Pin::new(data).start_seek(position)
    }

    fn poll_complete(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<u64>> {
        self.finish(AsyncSeek::poll_complete)
    }
}
