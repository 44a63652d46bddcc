//! Records the requests that a client sends for one operation, and their answers, for the report.
//!
//! Each run records them, and without a system call. So a search and the run for its report are equal in virtual
//! time.

use super::excerpt;
use schism::NodeId;
use schism_recording::trace::Exchange;
use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum number of requests of one operation. If it has more, the last one replaces the one before it.
const EXCHANGES_MAX: usize = 32;

/// The number of requests of this process so far.
static REQUESTS: AtomicU64 = AtomicU64::new(0);

struct Transcript {
    /// The node that is being asked.
    node: NodeId,
    exchanges: Vec<Exchange>,
}

tokio::task_local! {
    static TRANSCRIPT: RefCell<Transcript>;
}

/// Runs an operation that begins at this node, and returns its exchanges too.
pub(super) async fn record<R>(node: NodeId, work: impl Future<Output = R>) -> (R, Vec<Exchange>) {
    let work = async {
        let result = work.await;
        (result, TRANSCRIPT.with(|it| std::mem::take(&mut it.borrow_mut().exchanges)))
    };
    TRANSCRIPT.scope(RefCell::new(Transcript { node, exchanges: Vec::new() }), work).await
}

/// Runs a login, whose requests and answers are secret.
pub(super) async fn leave_out<R>(login: impl Future<Output = R>) -> R {
    record(NodeId(1), login).await.0
}

fn update(change: impl FnOnce(&mut Transcript)) {
    // Ignore errors: questions for the leader and renewals of leases belong to no operation.
    let _ = TRANSCRIPT.try_with(|transcript| change(&mut transcript.borrow_mut()));
}

/// Notes that the next requests go to this node.
pub(super) fn redirected(node: NodeId) {
    update(|transcript| transcript.node = node);
}

/// Notes a request.
pub(super) fn sent(request: impl AsRef<[u8]>) {
    update(|Transcript { node, exchanges }| {
        exchanges.truncate(EXCHANGES_MAX - 1);
        let order = REQUESTS.fetch_add(1, Ordering::Relaxed);
        exchanges.push(Exchange { order, node: *node, sent: excerpt(request), received: None });
    });
}

/// Notes that the last request was not sent after all, because no connection could be opened.
pub(super) fn not_sent() {
    update(|transcript| _ = transcript.exchanges.pop());
}

/// Notes the answer to the last request, or one more part of it.
pub(super) fn received(answer: impl AsRef<[u8]>) {
    const LENGTH_MAX: usize = 400;
    update(|transcript| match transcript.exchanges.last_mut().map(|last| &mut last.received) {
        Some(Some(text)) if text.len() < LENGTH_MAX => text.extend([" ", &excerpt(answer)]),
        Some(Some(text)) if !text.ends_with("...") => text.push_str("..."),
        Some(none @ None) => *none = Some(excerpt(answer)),
        Some(Some(_)) | None => {}
    });
}
