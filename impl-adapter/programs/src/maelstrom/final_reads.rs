//! Reads what the nodes hold after all faults have ended.
//!
//! For an eventually consistent workload, Maelstrom waits ten seconds and then reads each node once. A
//! short case would spend most of its time on that wait. So it reads early and repeats the read, but
//! only if the first one sent no messages: they could repair what a single read would have missed.

use super::checker::{Cluster, is_open, run_for, succeeds};
use super::exchange::ReadMode;
use super::figures::record_figures;
use schism::history::Outcome;
use schism::{NodeId, Time};
use schism_recording::trace::End;
use std::io::Result;
use std::time::Duration;

/// Shortest time between two equal reads.
const PAUSE: Duration = Duration::from_millis(10);
/// Longest time between two equal reads.
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// The value of the second write after all faults. The first has a smaller one.
const SECOND_PROBE: u64 = 990_000;

/// The result of reading all nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReadResult {
    Complete,
    /// The last answer of this node lacks something.
    Incomplete(NodeId),
    /// This read did not succeed.
    Unanswered(usize),
    /// An early read may have changed what its node holds.
    Disturbed,
}

/// The reads of one node.
struct Reader {
    node: NodeId,
    reads: Vec<usize>,
    /// Number of messages that the node had sent before the first read.
    sent: u64,
    pause: Duration,
    /// When the next read is due; `None` until the last one has ended.
    due: Option<Time>,
    /// A read that begins from then on is the last, unless it makes progress.
    deadline: Time,
    is_last: bool,
    result: Option<ReadResult>,
}

/// Reads before the checker's own write, which could make nodes send lost values again. Then records the figures.
pub(super) async fn read_before_probe(cluster: &mut impl Cluster) -> Result<()> {
    wait_for_answers(cluster).await?;
    let mode = cluster.exchange().read_mode;
    if mode != ReadMode::Repeated && !cluster.history().operations.is_empty() {
        match read_nodes(cluster).await? {
            ReadResult::Incomplete(node) if !cluster.has_ended() => {
                let (lagging, disagreeing) = (Vec::new(), Vec::new());
                cluster.end_run(End::Settled { node, lagging, disagreeing, unanswered_read: None });
            }
            ReadResult::Disturbed => cluster.exchange().read_mode = ReadMode::Once,
            _ if mode == ReadMode::Once => cluster.exchange().read_mode = ReadMode::Repeated,
            _ => {}
        }
    }
    record_figures(cluster);
    Ok(())
}

/// Reads after the checker's write. Returns a read that did not succeed.
pub(super) async fn read_after_probe(
    cluster: &mut impl Cluster,
    probe: usize,
) -> Result<Option<usize>> {
    let mut result = read_nodes(cluster).await?;
    if result == ReadResult::Disturbed {
        // No read has helped this write to spread.
        let node = cluster.history().operations[probe].node.unwrap_or(NodeId(1));
        let op = cluster.exchange().clients.probe(SECOND_PROBE);
        let write = cluster.ask(node, op);
        succeeds(cluster, write).await?;
        cluster.exchange().read_mode = ReadMode::Once;
        result = read_nodes(cluster).await?;
    }
    Ok(if let ReadResult::Unanswered(read) = result { Some(read) } else { None })
}

/// Ends the loads, and waits for the open requests if the run needs their outcomes.
async fn wait_for_answers(cluster: &mut impl Cluster) -> Result<()> {
    cluster.exchange().overdue.clear();
    if cluster.exchange().awaits_all_answers {
        let open: Vec<usize> = cluster.exchange().open.keys().copied().collect();
        for operation in open {
            succeeds(cluster, operation).await?;
        }
    }
    Ok(())
}

/// Waits for a moment without messages, but not for long.
async fn wait_for_silence(cluster: &mut impl Cluster) -> Result<()> {
    let moment = PAUSE * 2 + cluster.exchange().timing.latency * 2;
    for _ in 0..10 {
        let before = cluster.exchange().messages();
        run_for(cluster, moment).await?;
        if cluster.exchange().messages() == before {
            break;
        }
    }
    Ok(())
}

async fn read_nodes(cluster: &mut impl Cluster) -> Result<ReadResult> {
    let settle = cluster.exchange().timing.settle;
    let mode = cluster.exchange().read_mode;
    match mode {
        ReadMode::Repeated => {}
        ReadMode::Early => wait_for_silence(cluster).await?,
        ReadMode::Once => run_for(cluster, settle).await?,
    }
    let began = cluster.now();
    let reader = |node: NodeId| Reader {
        node,
        reads: Vec::new(),
        sent: cluster.exchange().sent[node.index()],
        pause: PAUSE,
        due: Some(began),
        deadline: began + settle,
        is_last: false,
        result: None,
    };
    let nodes = cluster.exchange().nodes();
    let mut readers: Vec<Reader> = nodes.map(reader).collect();
    let mut acknowledged = cluster.exchange().acknowledged;
    while !cluster.has_ended() {
        // A late answer to a write can make a complete answer incomplete.
        if std::mem::replace(&mut acknowledged, cluster.exchange().acknowledged) != acknowledged {
            for reader in &mut readers {
                (reader.result, reader.is_last) = (None, false);
                reader.deadline = cluster.now() + settle;
            }
        }
        for reader in readers.iter_mut().filter(|reader| reader.result.is_none()) {
            reader.result = advance(cluster, reader);
            if reader.result == Some(ReadResult::Disturbed) {
                return Ok(ReadResult::Disturbed);
            }
        }
        if readers.iter().all(|reader| reader.result.is_some()) {
            break;
        }
        if cluster.now().since(began) > settle * 2 + Duration::from_secs(60) {
            let reason = "the final reads did not come to an end".to_owned();
            cluster.end_run(End::Unreliable { reason });
        }
        cluster.handle_event(cluster.now() + PAUSE).await?;
    }
    let mut results = readers.iter().filter_map(|reader| reader.result);
    Ok(results.find(|result| *result != ReadResult::Complete).unwrap_or(ReadResult::Complete))
}

/// Sends the next read of a node if it is due. Returns the result if no more reads follow.
fn advance(cluster: &mut impl Cluster, reader: &mut Reader) -> Option<ReadResult> {
    let (now, last) = (cluster.now(), reader.reads.last().copied());
    if last.is_some_and(|last| is_open(cluster, last)) || reader.due.is_some_and(|due| now < due) {
        return None;
    }
    let exchange = cluster.exchange();
    let Some(read) = exchange.clients.next_final_read(reader.node) else {
        return Some(ReadResult::Complete);
    };
    let operations = &cluster.history().operations;
    if let Some((index, last)) = last.map(|index| (index, &operations[index])) {
        let is_ok = matches!(last.outcome, Outcome::Ok(_));
        let earlier = reader.reads.iter().rev().skip(1).map(|index| &operations[*index]);
        let is_new =
            earlier.take(4).all(|other| other.op != last.op || other.outcome != last.outcome);
        let goes_on = is_new && (is_ok || last.op != read) && !exchange.clients.is_eventual();
        if reader.due.is_none() && !goes_on {
            if is_ok && (reader.is_last || exchange.read_mode == ReadMode::Once) {
                return Some(ReadResult::Incomplete(reader.node));
            }
            reader.due = Some(now + reader.pause);
            reader.pause = PAUSE_MAX.min(reader.pause * 2);
            return reader.is_last.then_some(ReadResult::Unanswered(index));
        }
        let has_sent = reader.reads.len() == 1 && exchange.sent[reader.node.index()] > reader.sent;
        if exchange.read_mode == ReadMode::Early && has_sent {
            return Some(ReadResult::Disturbed);
        }
    }
    drop(exchange);
    (reader.due, reader.is_last) = (None, now >= reader.deadline);
    reader.reads.push(cluster.ask(reader.node, read));
    None
}
