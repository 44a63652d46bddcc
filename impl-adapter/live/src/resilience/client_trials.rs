//! The same trials for a client of your own: its retries, its queue and its cache are tested, not
//! those of [`Client`](super::Client). A [`TcpProxy`] breaks the network, so the client and its
//! server run unchanged.

use super::report::{Calls, CallsByPhase, Criterion, Flags, Report, TrialResult, milliseconds};
use super::trial_connection::{ROUNDS, TENTH, count_served, cut_in_round};
use super::{TrialKind, timestamp};
use crate::TcpProxy;
use schism::Seed;
use schism::seed::Ratio;
use std::future::Future;
use std::io::Result;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// A client on trial. It connects to the address that it gets, and deals with failures itself.
pub trait TestedClient: Send + Sync + 'static {
    /// Stores the value that belongs to a number. Each number is written once.
    fn write(&self, number: u64) -> impl Future<Output = WriteResult> + Send;

    /// Returns the value that is stored for a number, as text.
    fn read(&self, number: u64)
    -> impl Future<Output = std::result::Result<String, String>> + Send;

    /// The text that `read` must return for a number that was written.
    fn expected(&self, number: u64) -> String;
}

/// The result of a write, as the client reports it to its user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WriteResult {
    /// The service has stored the value.
    Stored,
    /// The service cannot be reached. The client keeps the write and delivers it later by itself.
    Queued,
    /// The write failed for this reason. It may have taken effect or not.
    Failed(String),
}

/// Runs all trials on a client, one after the other. `connect` creates a client of the server at the
/// given address; it is called several times, with the address of a proxy in front of `server`. No
/// call of the client may take longer than `call_limit`.
pub async fn client_trials<C, F>(
    name: &str,
    server: SocketAddr,
    seed: u64,
    call_limit: Duration,
    connect: impl Fn(SocketAddr) -> F,
) -> Report
where
    C: TestedClient,
    F: Future<Output = Result<C>>,
{
    let (started_at, mut results) = (Instant::now(), Vec::new());
    for kind in TrialKind::ALL {
        let seed = Seed(seed).fork_by_hash((name, kind.word()));
        let trial = ClientTrial { server, seed, call_limit, connect: &connect };
        let trial_started_at = Instant::now();
        let outcome = trial.run(kind).await;
        results.push(trial_result(name, kind, outcome, trial_started_at.elapsed()));
    }
    Report::new(timestamp(), seed, started_at.elapsed(), results)
}

struct ClientTrial<'a, F> {
    server: SocketAddr,
    seed: Seed,
    call_limit: Duration,
    connect: &'a F,
}

/// A client with its proxy, and what it has promised.
struct Line<C> {
    client: Arc<C>,
    proxy: Arc<TcpProxy>,
    call_limit: Duration,
    /// The numbers that the client stored or keeps for later.
    promised: Vec<u64>,
    queued: u64,
    /// The first call that took too long.
    late: Option<String>,
    /// Why the last call failed.
    failure: Option<String>,
}

/// The observations of a trial.
struct Outcome {
    flags: Flags,
    calls: CallsByPhase,
    queued: u64,
    failure: Option<String>,
    throughput: Vec<u64>,
}

/// Number of clients that work at once in the trial with many clients.
const CLIENTS: u64 = 8;
/// Number of writes before and after a failure.
const WRITES: u64 = 5;
/// How long a client may take to deliver what it keeps, after the network is back.
const DELIVERY_TIME: Duration = Duration::from_secs(10);

impl<C: TestedClient, F: Future<Output = Result<C>>, Connect: Fn(SocketAddr) -> F>
    ClientTrial<'_, Connect>
{
    async fn line(&self, name: &str) -> Result<Line<C>> {
        let proxy = TcpProxy::start(self.server, self.seed.fork_by_hash(name)).await?;
        let client = Arc::new((self.connect)(proxy.address()).await?);
        Ok(Line {
            client,
            proxy: Arc::new(proxy),
            call_limit: self.call_limit,
            promised: Vec::new(),
            queued: 0,
            late: None,
            failure: None,
        })
    }

    async fn run(&self, kind: TrialKind) -> Result<Outcome> {
        if kind == TrialKind::ManyClients {
            return self.many_clients().await;
        }
        let (mut line, mut other) = (self.line("line").await?, self.line("other").await?);
        let mut number = kind.first_number();
        let mut calls = CallsByPhase { before: line.write(&mut number, WRITES).await, ..zero() };
        let usual = other.write(&mut number, 2).await;
        // A lossy network lets some calls pass, so it takes more of them to see anything.
        let (cycles, writes) = match kind {
            TrialKind::Reconnect => (WRITES, 1),
            TrialKind::Intermittent | TrialKind::Partial | TrialKind::LostAnswers => (1, 12),
            _ => (1, 3),
        };
        for cycle in 1..=cycles {
            match kind {
                TrialKind::Intermittent => line.proxy.lose_requests(Ratio::new(3, 10)),
                TrialKind::Partial => line.proxy.lose_requests(Ratio::new(1, 2)),
                TrialKind::LostAnswers => line.proxy.lose_answers(Ratio::new(1, 2)),
                _ => line.proxy.cut(),
            }
            add(&mut calls.during, line.write(&mut number, writes).await);
            if cycle < cycles {
                line.proxy.heal();
                add(&mut calls.before, line.write(&mut number, 1).await);
            }
        }
        let meanwhile = other.write(&mut number, 2).await;
        line.proxy.heal();
        calls.after = line.write(&mut number, WRITES).await;
        let missing = match line.find_lost_write().await {
            None => other.find_lost_write().await,
            missing => missing,
        };
        let flags = Flags {
            connection_lost: kind.expected().connection_lost && calls.during.failed > 0,
            // The first calls may still find the old connection.
            recovered: calls.after.ok >= WRITES - 2,
            data_lost: missing.is_some(),
            cascading_failure: usual.ok + meanwhile.ok < 4,
            graceful_degradation: line.late.is_none(),
        };
        let failure = missing.or(line.late).or(line.failure);
        Ok(Outcome { flags, calls, queued: line.queued, failure, throughput: Vec::new() })
    }

    /// Many clients write at once. At any moment a third of them is cut off.
    async fn many_clients(&self) -> Result<Outcome> {
        let (mut lines, mut clients, started_at) = (Vec::new(), JoinSet::new(), Instant::now());
        for client in 0..CLIENTS {
            lines.push(self.line(&format!("client {client}")).await?);
        }
        let proxies: Vec<_> = lines.iter().map(|line| Arc::clone(&line.proxy)).collect();
        for (client, line) in (0..).zip(lines) {
            let number = TrialKind::ManyClients.first_number() + client * 1_000;
            clients.spawn(line.write_steadily(number, started_at));
        }
        for round in 0..ROUNDS {
            for (client, proxy) in (0..).zip(&proxies) {
                match cut_in_round(round, client) {
                    Some(true) => proxy.cut(),
                    Some(false) => proxy.heal(),
                    None => {}
                }
            }
            sleep(TENTH).await;
        }
        proxies.iter().for_each(|proxy| proxy.heal());
        let (mut calls, mut throughput, mut failure) = (zero(), Vec::new(), None);
        let (mut queued, mut spread, mut data_lost, mut late) = (0, 0, false, false);
        // Numbers that no client has used yet.
        let mut number = TrialKind::ManyClients.first_number() + 9_000;
        while let Some(client) = clients.join_next().await {
            let SteadyWrites { mut line, made, served, failed_in_a_row } =
                client.map_err(std::io::Error::other)?;
            add(&mut calls.before, made.before);
            add(&mut calls.during, made.during);
            add(&mut calls.after, line.write(&mut number, 3).await);
            count_served(&mut throughput, &served);
            let missing = line.find_lost_write().await;
            data_lost |= missing.is_some();
            late |= line.late.is_some();
            spread = spread.max(failed_in_a_row);
            queued += line.queued;
            failure = failure.or(missing).or(line.late).or(line.failure);
        }
        let flags = Flags {
            connection_lost: calls.during.failed > 0,
            recovered: calls.after.ok >= CLIENTS,
            data_lost,
            // The first call after a cut may still find the old connection.
            cascading_failure: spread > 1,
            graceful_degradation: !late,
        };
        Ok(Outcome { flags, calls, queued, failure, throughput })
    }
}

/// The work of one client among many.
struct SteadyWrites<C> {
    line: Line<C>,
    made: CallsByPhase,
    /// When calls succeeded.
    served: Vec<Duration>,
    /// The most calls in a row that failed although the network was fine.
    failed_in_a_row: u64,
}

impl<C: TestedClient> Line<C> {
    /// Writes new numbers, one every 20 ms, as long as other clients are cut off.
    async fn write_steadily(mut self, mut number: u64, started_at: Instant) -> SteadyWrites<C> {
        let (mut made, mut served) = (zero(), Vec::new());
        let (mut failed, mut failed_in_a_row) = (0, 0);
        while started_at.elapsed() < TENTH * ROUNDS as u32 {
            let was_cut = self.proxy.is_cut();
            let calls = self.write(&mut number, 1).await;
            let is_cut = was_cut || self.proxy.is_cut();
            add(if is_cut { &mut made.during } else { &mut made.before }, calls);
            if calls.ok > 0 {
                served.push(started_at.elapsed());
            }
            failed = if is_cut || calls.ok > 0 { 0 } else { failed + 1 };
            failed_in_a_row = failed_in_a_row.max(failed);
            sleep(TENTH / 5).await;
        }
        SteadyWrites { line: self, made, served, failed_in_a_row }
    }

    /// Writes new numbers. A queued write counts as failed, because its user has no result yet.
    async fn write(&mut self, number: &mut u64, count: u64) -> Calls {
        let mut calls = Calls { requests: count, ..Calls::default() };
        for _ in 0..count {
            *number += 1;
            match timeout(self.call_limit, self.client.write(*number)).await {
                Ok(WriteResult::Stored) => {
                    calls.ok += 1;
                    self.promised.push(*number);
                }
                Ok(WriteResult::Queued) => {
                    self.queued += 1;
                    self.promised.push(*number);
                }
                Ok(WriteResult::Failed(reason)) => self.failure = Some(reason),
                Err(_) => {
                    let limit = self.call_limit.as_millis();
                    self.late.get_or_insert(format!("a write took more than {limit} ms"));
                }
            }
        }
        calls.failed = count - calls.ok;
        calls
    }

    /// Describes the first promised write that is missing or was applied twice, after the client had
    /// time to deliver it.
    async fn find_lost_write(&self) -> Option<String> {
        let started_at = Instant::now();
        // Without a queue, only the connection has to come back.
        let patience = if self.queued > 0 { DELIVERY_TIME } else { TENTH * 5 };
        for number in &self.promised {
            let expected = self.client.expected(*number);
            loop {
                let read = timeout(self.call_limit, self.client.read(*number)).await;
                // A client without a queue has nothing left to deliver, so waiting would not help.
                let (wrong, waits) = match read {
                    Ok(Ok(value)) if value == expected => break,
                    Ok(Ok(value)) => {
                        (format!("{number} reads `{value}`, not `{expected}`"), self.queued > 0)
                    }
                    Ok(Err(reason)) => (format!("{number} cannot be read: {reason}"), true),
                    Err(_) => (format!("{number} cannot be read in time"), true),
                };
                if !waits || started_at.elapsed() > patience {
                    return Some(wrong);
                }
                sleep(TENTH).await;
            }
        }
        None
    }
}

fn zero() -> CallsByPhase {
    CallsByPhase::default()
}

const fn add(sum: &mut Calls, calls: Calls) {
    sum.requests += calls.requests;
    sum.ok += calls.ok;
    sum.failed += calls.failed;
}

fn trial_result(
    name: &str,
    kind: TrialKind,
    outcome: Result<Outcome>,
    duration: Duration,
) -> TrialResult {
    let expected = kind.expected();
    let outcome = outcome.unwrap_or_else(|error| Outcome {
        flags: Flags { recovered: false, graceful_degradation: false, ..expected },
        calls: zero(),
        queued: 0,
        failure: Some(format!("no connection: {error}")),
        throughput: Vec::new(),
    });
    let named = outcome.flags.named().into_iter().zip(expected.named());
    let deviation = named.into_iter().find(|(seen, expected)| seen.1 != expected.1);
    let error = deviation.map(|((flag, seen), _)| {
        let not = if seen { "" } else { "not " };
        let reason = outcome.failure.as_deref();
        let reason = reason.map_or(String::new(), |reason| format!(": {reason}"));
        format!("{not}{flag}{reason}")
    });
    TrialResult {
        name: kind.title().to_owned(),
        kind: kind.word().to_owned(),
        service: name.to_owned(),
        passed: error.is_none(),
        duration_ms: milliseconds(duration),
        flags: outcome.flags,
        expected,
        criteria: Vec::<Criterion>::new(),
        retries: 0,
        queued: outcome.queued,
        delivered: 0,
        cached: 0,
        error,
        metrics: outcome.calls,
        throughput: outcome.throughput,
    }
}
