//! Sends the probes of a step `available`. Each must succeed at some node, and then mostly succeed there again.
//!
//! A client tries the nodes in turn, so the refusals of followers and of other shards do not count against a system.

use super::keys::{KEYS_MAX, Key, choose_keys, is_stale};
use super::{Phase, ProbeTest, Stopped};
use crate::ending::HealedCluster;
use crate::{Harness, Op};
use schism_core::fault::Fault;
use schism_core::node::Node;
use schism_core::schedule::Action;
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId};
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_recording::behaviour::Topic;
use schism_recording::missed_claim::{Miss, RequestKind};
use std::time::Duration;

/// The client that sends [`Probe::Write`].
const CLIENT: ClientId = ClientId(99);
/// Other requests to `n1` come from the client after this one, and so on. A system may promise consistent reads only
/// to a client that stays at its node.
const NODE_CLIENTS: ClientId = ClientId(500);
/// The first value of the writes. It lies between those of loads and those of the quiesce phase.
const FIRST_VALUE: u64 = 800_000;
/// The least time from a probe that has failed to the next.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// The number of messages in a row that a write may need.
const WRITE_HOPS: u32 = 8;
/// Number of operations that are generated to learn the keys of the workload.
const WORKLOAD_SAMPLES: u64 = 32;
/// The least numbers of probes that show that most succeed, and that most fail.
const PROBES_FOR_PASS: u64 = 5;
const PROBES_FOR_MISS: u64 = 32;

/// A request or a command that must succeed.
pub(super) enum Probe<Op> {
    /// The write of [`Spec::probe`].
    Write {
        has_served: bool,
    },
    /// A write to the key of this operation.
    WriteOfKey(Op),
    Read(Op),
    /// The test command with this name.
    Test(String),
}

/// The probes that have succeeded, each with the node at which it did.
type Routes<Op> = Vec<(Probe<Op>, Option<NodeId>)>;

/// The attempts of one probe, until one has succeeded or the time is over.
#[derive(Default)]
struct Attempts {
    /// Their indices in the history.
    requests: Vec<usize>,
    test_runs: u64,
    has_succeeded: bool,
    has_first_failed: bool,
    /// The node at which one has succeeded.
    server: Option<NodeId>,
}

impl<N: Node> Phase<'_, '_, N> {
    /// Waits until each test has succeeded once more, or else a write.
    pub(super) fn await_success(&mut self, has_served: bool) -> Result<(), Stopped> {
        self.basic_probes(has_served).iter().try_for_each(|probe| self.await_probe(probe).map(drop))
    }

    fn basic_probes(&self, has_served: bool) -> Vec<Probe<Op<N>>> {
        let mut probes: Vec<_> = self.tests().into_iter().map(|it| Probe::Test(it.name)).collect();
        probes.extend(probes.is_empty().then_some(Probe::Write { has_served }));
        probes
    }

    /// Waits until a read and a write of each key have succeeded.
    pub(super) fn probe_each_key(&mut self, lasts: Duration) -> Result<Routes<Op<N>>, Stopped> {
        let mut routes = Vec::from_iter(self.basic_probes(true).into_iter().map(|it| (it, None)));
        if !self.tests().is_empty() {
            self.leave_out("keys and reads", "its tests replace the requests");
            return Ok(routes);
        }
        let keys = self.keys();
        if keys.iter().all(|key| key.write.is_none()) {
            self.leave_out("a write to each key", "the workload defines none");
        }
        if keys.iter().all(|key| key.read.is_none()) {
            self.leave_out("reads", "the workload has none that must succeed");
        }
        // The other steps leave the data of the schedule to the final reads.
        let may_overwrite = !self.away.is_empty() && !lasts.is_zero();
        for Key { read, write, holds_data } in keys {
            if let Some(read) = read.clone().map(Probe::Read) {
                let server = self.await_probe(&read)?.server;
                routes.push((read, server));
            }
            let is_current = || read.is_none_or(|it| !is_stale(&self.simulator.trace.history, &it));
            let may_write = !holds_data || may_overwrite && is_current();
            if let Some(write) = write.filter(|_| may_write).map(Probe::WriteOfKey) {
                let server = self.await_probe(&write)?.server;
                routes.push((write, server));
            }
        }
        Ok(routes)
    }

    fn leave_out(&mut self, part: &str, reason: &str) {
        let text = format!("{part} in `available`, since {reason}");
        self.simulator.trace.remarks.account.leave_out(Topic::Property, part, text);
    }

    fn keys(&self) -> Vec<Key<Op<N>>> {
        let (simulator, harness) = (&*self.simulator, self.simulator.environment.harness);
        let mut draws = Seed(simulator.plan.key(self.step)).draws();
        let sample = |unique| match harness {
            Some(harness) => harness.load_op(NODE_CLIENTS, &mut draws, unique),
            None => Some(N::Spec::generate_background(&mut draws, unique)),
        };
        let samples: Vec<Op<N>> = (1..=WORKLOAD_SAMPLES).filter_map(sample).collect();
        let is_check = |step: usize| {
            matches!(simulator.schedule.steps[step].action, Action::Fault(Fault::Available { .. }))
        };
        let operations = simulator.trace.history.operations.iter().rev();
        let sent = operations.filter(|it| !it.step.is_some_and(is_check)).map(|it| &it.op);
        let mut keys =
            choose_keys::<N::Spec>(sent, &samples, |op| self.write_again(op, FIRST_VALUE));
        let mut reads = harness.map_or_else(Vec::new, Harness::probe_reads);
        reads.retain(N::Spec::is_read);
        for _ in 0..reads.len().min(KEYS_MAX) {
            let read = Some(reads.swap_remove(draws.below(reads.len() as u64) as usize));
            keys.push(Key { read, write: None, holds_data: false });
        }
        keys
    }

    /// Repeats the probes at the nodes that have served them, until most have succeeded at the first attempt. Reads
    /// and writes count separately. An election costs one probe, since the others follow to the new node.
    pub(super) fn await_most_successes(
        &mut self,
        mut routes: Routes<Op<N>>,
        lasts: Duration,
    ) -> Result<(), Stopped> {
        if self.away.is_empty() && lasts.is_zero() {
            return Ok(());
        }
        let mut reads = Vec::from_iter(routes.extract_if(.., |it| matches!(it.0, Probe::Read(_))));
        self.await_majority(&mut routes, lasts)?;
        self.await_majority(&mut reads, lasts)
    }

    fn await_majority(
        &mut self,
        routes: &mut Routes<Op<N>>,
        lasts: Duration,
    ) -> Result<(), Stopped> {
        let (since, within) = (self.now(), self.claim.within);
        let (mut failed, mut last) = (0, None);
        for (all, index) in (1..).zip((0..routes.len()).cycle()) {
            // After a failure the probes slow down, as a rate limit may demand.
            self.wait_for(if failed == 0 { lasts / 64 } else { within / 16 })?;
            let before = routes[index].1;
            let position = self.servers().iter().position(|node| Some(*node) == before);
            self.turn = position.unwrap_or(self.turn);
            let attempts = self.await_probe(&routes[index].0)?;
            if attempts.has_first_failed {
                (failed, last) = (failed + 1, attempts.requests.first().copied());
            }
            routes[index].1 = attempts.server;
            // Only once: the keys of different shards may move to different nodes.
            for (_, server) in routes.iter_mut().filter(|it| failed == 1 && it.1 == before) {
                *server = attempts.server;
            }
            if failed * 2 < all && all >= PROBES_FOR_PASS.max(routes.len() as u64) {
                break;
            } else if all >= PROBES_FOR_MISS && self.now() >= since + within * 2 {
                return Err(self.fail(Miss::MostProbes { failed, all, last }, since));
            }
        }
        Ok(())
    }

    /// Repeats a probe until it succeeds, and ends the run if it does not.
    fn await_probe(&mut self, probe: &Probe<Op<N>>) -> Result<Attempts, Stopped> {
        let since = self.now();
        let attempts = self.repeat_probe(probe)?;
        let kind = match probe {
            _ if attempts.has_succeeded => return Ok(attempts),
            Probe::Test(name) => {
                let ProbeTest { name, last_failure, .. } = self.results_of(name);
                let miss = Miss::Test { name, runs: attempts.test_runs, last_failure };
                return Err(self.fail(miss, since));
            }
            Probe::Write { has_served: false } => RequestKind::FirstWrite,
            Probe::Write { has_served: true } => RequestKind::LaterWrite,
            Probe::WriteOfKey(_) => RequestKind::WriteOfKey,
            Probe::Read(read) => {
                // A key that serves nothing has one name, whichever probe comes first.
                let key = self.keys().into_iter().find(|key| key.read.as_ref() == Some(read));
                let write = key.and_then(|key| key.write).map(Probe::WriteOfKey);
                self.await_probe(&write.unwrap_or(Probe::Write { has_served: true }))?;
                RequestKind::Read
            }
        };
        let miss = Miss::Requests { kind, server: self.only_server, requests: attempts.requests };
        Err(self.fail(miss, since))
    }

    /// An attempt that hangs does not hold up the next, so each node has several turns.
    fn repeat_probe(&mut self, probe: &Probe<Op<N>>) -> Result<Attempts, Stopped> {
        let (since, within) = (self.now(), self.claim.within);
        let deadline = since + within * 2;
        let patience = within / (2 * self.healthy.len().max(2) as u32);
        // Without a probe shortly before the claimed time, a pause between two would count as the system's.
        let write_time = RETRY_PAUSE + self.simulator.schedule.timing.latency * WRITE_HOPS;
        let last_call = since + within.saturating_sub(write_time);
        let test = if let Probe::Test(name) = probe { Some(self.results_of(name)) } else { None };
        let mut attempts = Attempts::default();
        while self.now() < deadline {
            self.attempt(probe, &mut attempts);
            let mut next = self.now() + patience.max(RETRY_PAUSE);
            if self.now() < last_call {
                next = next.min(last_call);
            }
            while self.now() < next.min(deadline) {
                self.wait(next.min(deadline))?;
                if self.simulator.plan.take_answer(self.step).is_none() {
                    continue;
                }
                self.take_results(test.as_ref(), &mut attempts);
                if attempts.has_succeeded {
                    self.is_late |= self.now() > since + within;
                    return Ok(attempts);
                }
                next = next.min(self.now() + RETRY_PAUSE.max(self.now().since(since) / 8));
            }
            self.turn += 1;
        }
        Ok(attempts)
    }

    /// Call it after each response, which may be one to an earlier probe. `test` has the results before the attempts.
    fn take_results(&self, test: Option<&ProbeTest>, attempts: &mut Attempts) {
        if let Some(before) = test {
            let now = self.results_of(&before.name);
            attempts.has_succeeded = now.successes > before.successes;
            attempts.has_first_failed = now.failures > before.failures;
            return;
        }
        let operations = &self.simulator.trace.history.operations;
        let is_ok = |request: &&usize| {
            let operation = &operations[**request];
            matches!(operation.outcome, Outcome::Ok(_))
                && !self
                    .simulator
                    .environment
                    .harness
                    .is_some_and(|it| it.is_declined_probe(operation))
        };
        if let Some(&request) = attempts.requests.iter().find(is_ok) {
            (attempts.has_succeeded, attempts.server) = (true, operations[request].node);
            attempts.has_first_failed = request != attempts.requests[0];
        }
    }

    /// Starts the next attempt, unless no node can take it.
    fn attempt(&mut self, probe: &Probe<Op<N>>, attempts: &mut Attempts) {
        self.restart_healthy_nodes();
        self.simulator.order += 1;
        self.simulator.clients.load_requests += 1;
        let unique = FIRST_VALUE + self.simulator.clients.load_requests;
        let key = Seed(self.simulator.plan.key(self.step)).fork(unique);
        let servers = self.only_server.map_or_else(|| self.servers(), |node| vec![node]);
        let harness = self.simulator.environment.harness;
        let server = match harness.is_some_and(Harness::asks_only_leader) {
            true => self.leader_among(&servers).map(|(node, _)| node),
            false => servers.get(self.turn % servers.len().max(1)).copied(),
        };
        if let (Probe::Test(name), Some(operator)) = (probe, self.simulator.environment.operator) {
            attempts.test_runs += u64::from(operator.run_test(self.step, name, key).is_ok());
        } else if let Some(node) = server {
            let of_key = match probe {
                Probe::Read(op) => Some(op.clone()),
                Probe::WriteOfKey(op) => self.write_again(op, unique).pop(),
                Probe::Write { .. } | Probe::Test(_) => None,
            };
            let (client, op) = match of_key {
                Some(op) => (ClientId(NODE_CLIENTS.0 + node.0), op),
                None => {
                    let own = || self.simulator.probe_write(unique);
                    (CLIENT, harness.map_or_else(own, |it| it.probe(unique)))
                }
            };
            let step = Some(self.step);
            attempts
                .requests
                .push(self.simulator.send_request_with_key(step, key.0, client, node, op));
        }
        self.simulator.update_operator();
    }

    fn write_again(&self, op: &Op<N>, unique: u64) -> Vec<Op<N>> {
        let harness = self.simulator.environment.harness;
        harness.map_or_else(|| N::Spec::write_again(op, unique), |it| it.probe_key(op, unique))
    }

    /// The results that a test has by now.
    fn results_of(&self, name: &str) -> ProbeTest {
        self.tests().into_iter().find(|test| test.name == name).unwrap_or_default()
    }
}
