//! The trials: which faults each of them injects, and what it requires of a service or a client.

use super::report::{Criterion, Flags, Recovery, TrialResult, milliseconds};
use super::trial_connection::{
    Network, OpenResources, TENTH, TrialClient, TrialConnection, totals,
};
use super::{Policy, TrialKind};
use crate::faulty_transport::Phase;
use crate::runner::stall_watch::{StallWatch, explain_slow_work};
use schism::seed::Ratio;
use schism::{Seed, Time};
use std::io::{Error, Result};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

/// A trial of a service that takes longer than this is aborted.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of clients that work at once in the trial with many clients.
const CLIENTS: u64 = 12;
/// Number of rounds in which some of them are cut off. Each round takes a tenth of a second.
const ROUNDS: u32 = 12;

/// Runs one trial. `connect` creates a client, whose faults follow from the seed. `policy` is that of
/// the client of Schism; a client of the user has none, and is judged by the flags alone.
pub(super) async fn run<C: TrialClient, F: Future<Output = Result<C>>>(
    service: &str,
    kind: TrialKind,
    seed: Seed,
    policy: Option<Policy>,
    connect: impl Fn(Seed) -> F,
) -> TrialResult {
    let (seed, started_at) = (seed.fork_by_hash((service, kind.word())), Instant::now());
    let (expected, mut connections) = (kind.expected(), Vec::new());
    let flags = Flags { recovered: false, graceful_degradation: false, ..expected };
    let (criteria, throughput) = (Vec::new(), Vec::new());
    let mut trial = Trial { policy, flags, criteria, lost_write: None, is_slow: false, throughput };
    let names: Vec<String> = match kind {
        TrialKind::ManyClients => (0..CLIENTS).map(|number| format!("client {number}")).collect(),
        _ => vec!["line".to_owned(), "other".to_owned()],
    };
    let host = StallWatch::start(started_at);
    let work = async {
        let last_number = Arc::new(AtomicU64::new(kind.first_number()));
        for name in names {
            let client = connect(seed.fork_by_hash(name)).await?;
            connections.push(TrialConnection::new(client, Arc::clone(&last_number), started_at));
        }
        trial.run(kind, &mut connections, || connect(seed)).await
    };
    let error = match timeout(policy.map_or(Duration::MAX, |_| TRIAL_TIMEOUT), work).await {
        Ok(Ok(())) => trial.first_deviation(expected, &connections),
        Ok(Err(error)) => Some(format!("no connection: {error}")),
        Err(_) => Some(format!("it took more than {} s", TRIAL_TIMEOUT.as_secs())),
    };
    let took = started_at.elapsed();
    let mut stall = host.stalls().explain_miss(Time::ZERO + took, took);
    if stall.is_none() && trial.is_only_slow(expected) {
        stall = spawn_blocking(explain_slow_work).await.ok().flatten();
    }
    let stall = stall.filter(|_| !trial.flags.data_lost);
    let is_inconclusive = error.is_some() && stall.is_some();
    let error =
        error.map(|error| stall.map_or(error.clone(), |stall| format!("{error}, but {stall}")));
    let (_, counters) = totals(&connections);
    if !matches!(kind, TrialKind::Cascade | TrialKind::ManyClients) {
        connections.truncate(1);
    }
    let recoveries = connections.iter().flat_map(|connection| &connection.recoveries);
    let time = |recovery: &Recovery| recovery.recovery_ms.unwrap_or(f64::INFINITY);
    let recovery = recoveries.max_by(|a, b| time(a).total_cmp(&time(b))).copied();
    trial.criteria.extend(recovery.as_ref().map(Recovery::criterion));
    TrialResult {
        name: kind.title().to_owned(),
        kind: kind.word().to_owned(),
        service: service.to_owned(),
        passed: error.is_none(),
        is_inconclusive,
        duration_ms: milliseconds(took),
        flags: trial.flags,
        expected,
        criteria: trial.criteria,
        recovery,
        retries: counters.retries,
        queued: counters.queued,
        delivered: counters.delivered,
        cached: counters.cached,
        error,
        metrics: totals(&connections).0,
        throughput: trial.throughput,
    }
}

/// The observations of a trial so far.
struct Trial {
    policy: Option<Policy>,
    flags: Flags,
    criteria: Vec<Criterion>,
    /// Describes the first write that could not be read back.
    lost_write: Option<String>,
    /// Whether even the fastest reconnect missed its limit.
    is_slow: bool,
    /// Number of successful calls in each tenth of a second, if several clients worked at once.
    throughput: Vec<u64>,
}

/// The connection that gets the faults, and one that gets none.
type Pair<'a, C> = (&'a mut TrialConnection<C>, &'a mut TrialConnection<C>);

impl Trial {
    async fn run<C: TrialClient, F: Future<Output = Result<C>>>(
        &mut self,
        kind: TrialKind,
        connections: &mut Vec<TrialConnection<C>>,
        connect: impl Fn() -> F,
    ) -> Result<()> {
        let (line, others) = connections.split_at_mut(1);
        let (pair, half) = ((&mut line[0], &mut others[0]), Ratio::new(1, 2));
        self.flags.graceful_degradation = true;
        match kind {
            TrialKind::Loss => self.cut_off(pair, Network::Cut, 10).await,
            TrialKind::Recovery => self.cut_off(pair, Network::Silent, 5).await,
            TrialKind::Intermittent => {
                self.lossy(pair, Network::LosesRequests(Ratio::new(3, 10)), 20, 7).await;
            }
            TrialKind::Partial => self.lossy(pair, Network::LosesRequests(half), 10, 3).await,
            TrialKind::LostAnswers => self.lossy(pair, Network::LosesAnswers(half), 10, 3).await,
            TrialKind::Cascade => self.two_connections(pair).await,
            TrialKind::Reconnect => self.reconnect_repeatedly(pair).await,
            TrialKind::ManyClients => self.many_clients(connections).await?,
        }
        for connection in &*connections {
            self.flags.graceful_degradation &= connection.bad_call.is_none();
            if self.lost_write.is_none() {
                self.lost_write = connection.find_lost_write().await;
            }
            // The client of Schism does not use its cache for these reads.
            if self.lost_write.is_none() && self.policy.is_none() {
                self.lost_write = connection.find_private_write(&connect).await?;
            }
        }
        self.flags.connection_lost &= totals(connections).0.during.failed > 0;
        self.flags.data_lost = self.lost_write.is_some();
        Ok(())
    }

    /// The first deviation from what is expected, with its reason.
    fn first_deviation<C: TrialClient>(
        &self,
        expected: Flags,
        connections: &[TrialConnection<C>],
    ) -> Option<String> {
        let mut pairs = self.flags.named().into_iter().zip(expected.named());
        let first = match pairs.find(|(seen, expected)| seen != expected) {
            _ if self.flags.recovered && self.flags.data_lost => "data lost".to_owned(),
            Some(((flag, seen), _)) => format!("{}{flag}", if seen { "" } else { "not " }),
            None => {
                format!("not met: {}", self.criteria.iter().find(|criterion| !criterion.held)?.what)
            }
        };
        let reason = match connections {
            _ if !self.flags.recovered => {
                connections.iter().find_map(|one| one.failure_reason(Phase::After))
            }
            _ if self.flags.data_lost => self.lost_write.clone(),
            [_, other] if self.flags.cascading_failure => other.failure_reason(Phase::During),
            _ => connections.iter().find_map(|one| one.bad_call.clone()),
        };
        Some(reason.map_or(first.clone(), |reason| format!("{first}: {reason}")))
    }

    /// Whether the time to reconnect is the only deviation.
    fn is_only_slow(&self, expected: Flags) -> bool {
        let missed = self.criteria.iter().filter(|criterion| !criterion.held).count();
        self.is_slow && missed == 1 && self.flags == expected
    }

    fn require(&mut self, what: String, held: bool) {
        self.criteria.extend(self.policy.map(|_| Criterion { what, held }));
    }

    /// Requires that `count` is `all`.
    fn require_all(&mut self, count: u64, all: u64, what: &str) {
        self.require(format!("{count} of {all} {what}"), count == all);
    }

    /// Makes calls on the connection without a fault. They must succeed.
    async fn call_other<C: TrialClient>(
        &mut self,
        other: &mut TrialConnection<C>,
        calls: u64,
    ) -> u64 {
        other.phase = Phase::During;
        let ok = other.write(calls).await;
        self.flags.cascading_failure |= ok < calls;
        ok
    }

    /// Ends the failure, and makes calls that must succeed.
    async fn recover<C: TrialClient>(&mut self, line: &mut TrialConnection<C>, calls: u64) {
        line.heal().await;
        let ok = line.write(calls).await;
        self.require_all(ok, calls, "calls succeeded after the failure");
        self.flags.recovered = ok * 2 > calls;
    }

    /// Five calls, `during` calls while the server is cut off, and five calls after that.
    async fn cut_off<C: TrialClient>(
        &mut self,
        (line, other): Pair<'_, C>,
        network: Network,
        during: u64,
    ) {
        self.require_all(line.write(5).await, 5, "calls succeeded before the cut");
        self.lost_write = line.read_back(5).await;
        line.disturb(network);
        self.require_all(during - line.write(during).await, during, "calls failed during the cut");
        if self.policy.is_none() {
            line.read_during_cut().await;
        }
        let cached = line.count_cached(5);
        self.require_all(cached as u64, 5, "answers came from the cache");
        self.flags.graceful_degradation = cached == 5;
        self.call_other(other, 2).await;
        self.recover(line, 5).await;
    }

    /// Three calls, `during` calls on a lossy network, and three calls after that.
    async fn lossy<C: TrialClient>(
        &mut self,
        (line, other): Pair<'_, C>,
        network: Network,
        during: u64,
        least: u64,
    ) {
        self.require_all(line.write(3).await, 3, "calls succeeded before the failure");
        line.disturb(network);
        let ok = line.write(during).await;
        let what =
            format!("{ok} of {during} calls succeeded during the failure, at least {least} must");
        self.require(what, ok >= least);
        self.call_other(other, 2).await;
        self.recover(line, 3).await;
    }

    /// Three calls on each of two connections, five on each while one of them is cut off, and one on
    /// each after that.
    async fn two_connections<C: TrialClient>(&mut self, (line, other): Pair<'_, C>) {
        self.require_all(
            line.write(3).await + other.write(3).await,
            6,
            "calls succeeded before the cut",
        );
        self.lost_write = line.read_back(3).await;
        line.disturb(Network::Cut);
        self.require_all(5 - line.write(5).await, 5, "calls failed on the lost connection");
        self.flags.graceful_degradation = line.count_cached(3) == 3;
        let ok = self.call_other(other, 5).await;
        self.require_all(ok, 5, "calls succeeded on the other connection");
        line.heal().await;
        other.phase = Phase::After;
        let back = line.write(1).await;
        self.require_all(back + other.write(1).await, 2, "calls succeeded after the cut");
        self.flags.recovered = back > 0;
    }

    /// Ten cycles of two calls and two more while the server is cut off, then three calls.
    async fn reconnect_repeatedly<C: TrialClient>(&mut self, (line, other): Pair<'_, C>) {
        const CYCLES: u64 = 10;
        let (mut up, mut down) = (line.write(2).await, 0);
        self.call_other(other, 1).await;
        let resources_before = OpenResources::current();
        for cycle in 1..=CYCLES {
            let is_read = self.flags.graceful_degradation && line.read_back(1).await.is_none();
            line.disturb(Network::Cut);
            down += 2 - line.write(2).await;
            self.flags.graceful_degradation = is_read && line.count_cached(1) == 1;
            line.heal().await;
            if cycle < CYCLES {
                up += line.write(2).await;
            }
        }
        let ok = line.write(3).await;
        self.flags.recovered = ok >= 2;
        self.require_all(up, 2 * CYCLES, "calls succeeded while connected");
        self.require_all(down, 2 * CYCLES, "calls failed while cut off");
        self.require(format!("{ok} of 3 calls succeeded at the end"), ok >= 2);
        self.call_other(other, 1).await;
        let Some(policy) = self.policy else { return };
        if let Some(took) =
            line.recoveries.iter().filter_map(|recovery| recovery.recovery_ms).reduce(f64::min)
        {
            let limit = milliseconds(policy.reconnect_time);
            let what = format!(
                "the fastest of {CYCLES} reconnects took {took:.0} ms, at most {limit} ms are allowed"
            );
            self.is_slow = took > limit;
            self.require(what, !self.is_slow);
        }
        let leaked = resources_before.leaked().await;
        self.require(
            format!("left behind: {}", leaked.as_deref().unwrap_or("nothing")),
            leaked.is_none(),
        );
    }

    /// All clients write all the time. At any moment a third of them is cut off, each time a slightly
    /// different one.
    async fn many_clients<C: TrialClient>(
        &mut self,
        connections: &mut Vec<TrialConnection<C>>,
    ) -> Result<()> {
        let (mut tasks, mut networks, began) = (JoinSet::new(), Vec::new(), Instant::now());
        for mut connection in connections.drain(..) {
            let (changes, seen) = watch::channel(0_u64);
            networks.push((Arc::clone(&connection.client), changes));
            tasks.spawn(async move {
                let calls = connection.write_steadily(seen).await;
                connection.heal().await;
                // Only the other task knew when the cuts began and ended.
                connection.recoveries.clear();
                (connection.write(1).await, calls, connection)
            });
        }
        for round in 0..=ROUNDS {
            for (number, (client, changes)) in (0..).zip(&networks) {
                let is_cut = round < ROUNDS && (round + number) % 6 < 2;
                changes.send_modify(|changes| {
                    if is_cut == changes.is_multiple_of(2) {
                        client.set_network(if is_cut { Network::Cut } else { Network::Clear });
                        *changes += 1;
                    }
                });
            }
            sleep(TENTH).await;
        }
        drop(networks);
        let (mut back, mut spread) = (0, 0);
        while let Some(task) = tasks.join_next().await {
            let (ok, (served, failed), connection) = task.map_err(Error::other)?;
            for at in served {
                let tenth = ((at - began).as_millis() / TENTH.as_millis()) as usize;
                self.throughput.resize(self.throughput.len().max(tenth + 1), 0);
                self.throughput[tenth] += 1;
            }
            (back, spread) = (back + ok, spread + failed);
            connections.push(connection);
        }
        self.require_all(back, CLIENTS, "clients came back");
        self.require(
            format!("{spread} calls failed although the service could be reached"),
            spread == 0,
        );
        (self.flags.recovered, self.flags.cascading_failure) = (back == CLIENTS, spread > 0);
        Ok(())
    }
}
