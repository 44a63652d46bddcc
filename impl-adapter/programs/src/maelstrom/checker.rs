//! The requests of the checker before the steps of a schedule. They go through a [`Cluster`], so they are
//! the same in real and in virtual time.

use super::exchange::Exchange;
use super::workload::to_number;
use schism::history::{History, Outcome};
use schism::{NodeId, Time};
use schism_recording::trace::End;
use schism_search::any_node::{AnyOp, AnySpec};
use serde_json::Value;
use std::cell::RefMut;
use std::io::{Error, Result};
use std::time::Duration;

/// The running nodes, as the checker sees them.
pub(super) trait Cluster {
    fn exchange(&self) -> RefMut<'_, Exchange>;
    fn history(&self) -> &History<AnySpec>;
    fn now(&self) -> Time;
    /// Whether the run has ended early.
    fn has_ended(&self) -> bool;
    fn end_run(&mut self, end: End);
    /// Whether a node has acknowledged its first messages.
    fn is_ready(&self, node: NodeId) -> bool;
    /// The text of the first violation of the protocol.
    fn protocol_error(&self) -> Option<String>;
    /// A sentence about what a node has printed to its standard error.
    fn last_errors(&self, node: NodeId) -> String;
    fn record_gauge(&mut self, name: &'static str, value: u64);
    /// Sends a request of the checker, and returns its index in the history.
    fn ask(&mut self, node: NodeId, op: AnyOp) -> usize;
    /// Handles events until `deadline`, or until one was handled.
    async fn handle_event(&mut self, deadline: Time) -> Result<()>;
}

/// How long nodes may take to start and to serve the first request. Some wait for several seconds before
/// they elect a leader.
const START_MAX: Duration = Duration::from_secs(30);
/// Time between two attempts of a request that must succeed.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// How long the next node may take to answer its first messages, as in Maelstrom.
const INIT_MAX: Duration = Duration::from_secs(10);
// Error codes of the protocol.
const NOT_SUPPORTED: u64 = 10;
const CRASH: u64 = 13;
pub(super) const NO_SUCH_KEY: u64 = 20;

/// Waits until all nodes are ready and one serves clients.
pub(super) async fn set_up(cluster: &mut impl Cluster) -> Result<()> {
    wait_until_ready(cluster).await?;
    wait_until_serving(cluster).await?;
    cluster.exchange().begin_run();
    Ok(())
}

async fn wait_until_ready(cluster: &mut impl Cluster) -> Result<()> {
    let limit = if cluster.exchange().dialect.is_legacy { START_MAX } else { INIT_MAX };
    let nodes = cluster.exchange().nodes();
    for node in nodes {
        let deadline = cluster.now() + limit;
        while !cluster.is_ready(node) {
            if cluster.has_ended() || cluster.now() >= deadline {
                let name = cluster.exchange().describe(node);
                let kind = cluster.exchange().unanswered_type();
                let seconds = limit.as_secs();
                let what = format!("{name} did not answer the message {kind} within {seconds} s");
                return Err(setup_error(cluster, node, &what));
            }
            cluster.handle_event(deadline).await?;
        }
    }
    Ok(())
}

async fn wait_until_serving(cluster: &mut impl Cluster) -> Result<()> {
    let deadline = cluster.now() + START_MAX;
    let read = cluster.exchange().clients.first_read();
    let nodes = cluster.exchange().nodes();
    for node in nodes.cycle() {
        let operation = cluster.ask(node, read.clone());
        let is_ok = succeeds(cluster, operation).await?;
        let error: Option<Value> = cluster
            .exchange()
            .errors
            .last()
            .and_then(|(_, it)| serde_json::from_str(&it.text).ok());
        let code = error.and_then(|error| to_number(&error["code"]));
        // Many nodes pass on the error of a service while nothing is written.
        if is_ok || matches!(code, Some(CRASH | NO_SUCH_KEY)) {
            break;
        }
        if cluster.has_ended() || code == Some(NOT_SUPPORTED) || cluster.now() > deadline {
            return Err(setup_error(cluster, node, &format!("no node served `{read}`")));
        }
        run_for(cluster, RETRY_PAUSE).await?;
    }
    Ok(())
}

/// Refuses a cluster that takes no write in a run without steps.
pub(super) fn verify_trial(cluster: &impl Cluster, end: &End) -> Result<()> {
    if cluster.exchange().is_trial && matches!(end, End::Unsettled { .. }) {
        return Err(setup_error(cluster, NodeId(1), "no write succeeded, even without faults"));
    }
    Ok(())
}

/// Explains why the cluster does not work even without faults.
fn setup_error(cluster: &impl Cluster, node: NodeId, what: &str) -> Error {
    Error::other(cluster.protocol_error().unwrap_or_else(|| {
        let errors = cluster.last_errors(node);
        let exchange = cluster.exchange();
        let last = exchange.errors.last().map(|(_, it)| &it.text).or(exchange.stray.as_ref());
        let last = last.map(|text| format!(": {text}")).unwrap_or_default();
        format!("{what}{last}. {errors}")
    }))
}

/// Whether the client still waits for an operation.
pub(super) fn is_open(cluster: &impl Cluster, operation: usize) -> bool {
    cluster.exchange().open.contains_key(&operation)
}

/// Waits until an operation or the run has ended, and returns whether the operation succeeded.
pub(super) async fn succeeds(cluster: &mut impl Cluster, operation: usize) -> Result<bool> {
    let timeout = cluster.exchange().timing.client_timeout.max(RETRY_PAUSE);
    while is_open(cluster, operation) && !cluster.has_ended() {
        cluster.handle_event(cluster.now() + timeout).await?;
    }
    Ok(matches!(cluster.history().operations[operation].outcome, Outcome::Ok(_)))
}

/// Handles events for this time, or until the run ends.
pub(super) async fn run_for(cluster: &mut impl Cluster, time: Duration) -> Result<()> {
    let end = cluster.now() + time;
    while cluster.now() < end && !cluster.has_ended() {
        cluster.handle_event(end).await?;
    }
    Ok(())
}
