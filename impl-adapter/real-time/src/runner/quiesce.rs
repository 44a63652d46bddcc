//! The quiesce phase of a [`Backend`]: all faults end, the nodes recover, and the backend carries out the tasks of an
//! [`Ending`].

use super::backend::{Backend, change_paused, update_links};
use super::state::{Clause, NodeState};
use schism::history::Outcome;
use schism::{ClientId, NodeId};
use schism_recording::trace::{End, EventKind};
use schism_simulator::Ret;
use schism_simulator::ending::{Ending, HealedCluster, Task};
use std::io::Result;
use std::time::Duration;
use tokio::time::Instant;

pub use schism_simulator::ending::{FIRST_PROBE, PROBE_PAUSE};

const NO_RECOVERY: Clause = Clause {
    property: "converges",
    name: "a node does not recover",
    rule: "after all faults have ended, each node serves clients and gets the data of the others",
};

/// Runs the quiesce phase and records its result as the end of the run. The recovery of the nodes, the
/// write and the reads may each take the settle time.
pub async fn quiesce<B: Backend + HealedCluster<<B as Backend>::Node>>(
    backend: &mut B,
) -> Result<()> {
    if backend.is_over() {
        return Ok(());
    }
    recover(backend).await?;
    backend.before_probe().await?;
    let Some(end) = run_ending(backend).await? else { return Ok(()) };
    backend.await_restarts().await?;
    backend.state_mut().recorder.trace.remarks.unsettled = backend.state().unsettled_reason();
    if !backend.is_over() {
        conclude(backend, end).await;
    }
    Ok(())
}

/// The quiesce phase of a cluster without clients: its nodes only have to become ready.
pub async fn quiesce_without_clients(backend: &mut impl Backend) -> Result<()> {
    recover(backend).await?;
    backend.await_restarts().await?;
    if !backend.is_over() && !doubt_actions(backend, true) {
        conclude(backend, End::Open).await;
    }
    Ok(())
}

/// Leaves the run without a verdict if an action is not over. Returns whether that is so.
fn doubt_actions(backend: &mut impl Backend, has_written: bool) -> bool {
    let doubt = backend.unfinished_action(has_written).filter(|_| !backend.is_over());
    backend.state_mut().recorder.trace.remarks.doubts.extend(doubt.clone());
    doubt.is_some()
}

/// Ends all faults and waits for the nodes, unless that has been done already.
pub async fn recover(backend: &mut impl Backend) -> Result<()> {
    if backend.state().quiesced_at.is_some() {
        return Ok(());
    }
    backend.state_mut().record_event(None, EventKind::Quiesce);
    backend.state_mut().quiesced_at = Some(backend.state().now());
    end_all_faults(backend).await?;
    wait_for_recovery(backend).await
}

/// Records the end of the run. Properties take it for that of a cluster whose nodes are all up, so it
/// stays open if a node is not ready.
async fn conclude(backend: &mut impl Backend, end: End) {
    let state = backend.state();
    let is_late = |node: &NodeId| !state.node(*node).is_ready && !state.node(*node).is_settled();
    // A command that fails may hold up all nodes, and a node that joins holds up those that wait for their turn.
    let blame = |node: &NodeId| {
        let is_waiting = state.node(*node).has_action && !state.node(*node).is_up;
        (backend.start_obstacle(*node).is_none(), is_waiting)
    };
    let Some(node) = state.ids().filter(is_late).min_by_key(blame) else {
        return backend.state_mut().recorder.end(end);
    };
    // The node that is not ready may be the cause.
    backend.state_mut().recorder.trace.remarks.ending.unconverged = None;
    let state = backend.state();
    let exits = state.node(node).late_exits;
    let late = match exits {
        0 => format!("{node} was not ready {:?} after all faults had ended", state.timing.settle),
        1 => format!("{node} died after all faults had ended, and did not recover"),
        _ => format!(
            "{node} keeps dying: it ended by itself {exits} times after all faults had ended"
        ),
    };
    if backend.start_obstacle(node).is_some() || exits == 0 && backend.is_starting(node).await {
        let advice = || "if it needs longer to start, raise `settle`".to_owned();
        let doubt = format!("{late}; {}", backend.start_obstacle(node).unwrap_or_else(advice));
        backend.state_mut().recorder.trace.remarks.doubts.push(doubt);
    } else {
        let writes = match end {
            End::Settled { node, .. } => format!(", though a write succeeded through {node}"),
            End::Open => String::new(),
            _ => ", and no write succeeded".to_owned(),
        };
        let obstacle = backend.last_obstacle(node).filter(|_| exits == 0);
        backend.state_mut().record_check_error(obstacle.clone());
        let obstacle = obstacle.map(|why| format!(" When it was last asked: {why}"));
        backend.state_mut().fail_unless_stalled(
            &NO_RECOVERY,
            vec![node],
            format!("{late}{writes}.{}", obstacle.unwrap_or_default()),
        );
        let violation = backend.state_mut().recorder.trace.remarks.violation.as_mut();
        if let Some(violation) = violation.filter(|_| exits > 1) {
            violation.headline = format!("{node} keeps dying");
        }
    }
}

/// Repairs all links and machines, and starts the nodes that are down.
pub(super) async fn end_all_faults(backend: &mut impl Backend) -> Result<()> {
    backend.state_mut().links.end_all_faults();
    backend.state_mut().lasting_faults.clear();
    backend.end_own_faults(None)?;
    update_links(backend);
    for (from, to) in backend.state().pairs() {
        backend.clear_link(from, to);
    }
    for node in backend.state().ids() {
        change_paused(backend, node, false);
    }
    start_all(backend).await
}

/// Starts the nodes that are down. A fault of a machine can end a program after the fault is over.
async fn start_all(backend: &mut impl Backend) -> Result<()> {
    for node in backend.state().ids() {
        if !backend.is_over() {
            backend.start(node).await?;
        }
    }
    Ok(())
}

/// Waits until all nodes are ready and all actions are over, at most for the settle time.
pub async fn wait_for_recovery(backend: &mut impl Backend) -> Result<()> {
    let began = Instant::now();
    loop {
        let state = backend.state();
        let deadline =
            state.last_action_end.map_or(began, |end| end.max(began)) + state.timing.settle;
        if state.nodes.iter().all(NodeState::is_settled)
            || Instant::now() >= deadline
            || backend.is_over()
        {
            return Ok(());
        }
        start_all(backend).await?;
        backend.wait(deadline).await?;
    }
}

/// Sends the final requests. Returns `None` if the run ends early, or can have no verdict.
async fn run_ending<B: Backend + HealedCluster<<B as Backend>::Node>>(
    backend: &mut B,
) -> Result<Option<End>> {
    let mut ending = Ending::new(backend, backend.state().now());
    let (mut probe, mut unanswered, mut outage) = (0, None, None);
    let mut end = loop {
        if backend.is_over() {
            return Ok(None);
        }
        if !ending.has_violation() {
            outage.clone_from(&backend.state().expected_outage);
        }
        let now = backend.state().now();
        match ending.poll(backend, now) {
            Task::Send(node, op) => _ = backend.send(None, ClientId::PROBE, node, op)?,
            Task::Pause(until) => {
                run_for(backend, until.since(now)).await?;
                start_all(backend).await?;
            }
            Task::Wait(_) => backend.wait(Instant::now() + PROBE_PAUSE).await?,
            Task::Probed(write) => {
                probe = write;
                // Some nodes catch up only when there is a new write.
                wait_for_recovery(backend).await?;
                if doubt_actions(backend, true) {
                    return Ok(None);
                }
            }
            Task::Inspect => unanswered = backend.inspect_data(probe).await?,
            Task::End(end) => break end,
        }
    };
    if let End::Settled { unanswered_read, .. } = &mut end {
        *unanswered_read = unanswered.or(*unanswered_read);
    } else if doubt_actions(backend, false) {
        return Ok(None);
    }
    let is_served = matches!(end, End::Settled { unanswered_read: None, .. });
    let remarks = &mut backend.state_mut().recorder.trace.remarks;
    if let Some(doubt) = outage.filter(|_| !is_served || ending.has_violation()) {
        remarks.doubts.push(doubt);
        return Ok(Some(End::Open));
    }
    ending.add_findings(remarks);
    Ok(Some(end))
}

/// Waits until an operation has ended. Its outcome is unknown if the run ends first.
pub async fn outcome_of<B: Backend>(
    backend: &mut B,
    operation: usize,
) -> Result<Outcome<Ret<B::Node>>> {
    while backend.state().recorder.outcome(operation).is_none() && !backend.is_over() {
        backend.wait(Instant::now() + PROBE_PAUSE).await?;
    }
    Ok(backend.state().recorder.outcome(operation).cloned().unwrap_or(Outcome::Unknown))
}

/// Handles events for this time, or until the run ends.
pub async fn run_for(backend: &mut impl Backend, time: Duration) -> Result<()> {
    let end = Instant::now() + time;
    while Instant::now() < end && !backend.is_over() {
        backend.wait(end).await?;
    }
    Ok(())
}
