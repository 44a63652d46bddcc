//! Simulates the clients, which send requests to nodes and wait for answers. Partitions do not
//! affect them. A node that is down refuses requests. After a fixed timeout the outcome of an
//! operation is unknown for good, and a later answer is dropped.
//!
//! A request can be sent more than once, because a client retries or the network duplicates it. All
//! attempts are one operation, from the first request to the first answer that decides it. It is
//! refused only if every attempt was refused; until then its outcome is open.

use super::run_step::{FaultStart, NoEffectReason};
use super::{Lane, Op, QueuedEvent, Ret, Simulator};
use schism_base::invariant;
use schism_core::fault::Target;
use schism_core::node::{Event, Node};
use schism_history::history::Outcome;
use schism_history::id::{ClientId, NodeId, RequestId};
use schism_history::internal::sorting::sort;
use schism_history::seed::Seed;
use schism_history::spec::Spec;
use schism_history::time::Time;
use schism_recording::trace::EventKind;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

impl<N: Node> Simulator<'_, N> {
    /// Sends a client's request to a node. Returns the index of the operation in the history.
    pub(crate) fn send_request(
        &mut self,
        step: Option<usize>,
        client: ClientId,
        node: NodeId,
        op: Op<N>,
    ) -> usize {
        let key = match step {
            Some(step) => self.plan.key(step),
            None => Seed(u64::from(self.clients.requests.next_id(client))).fork(0x9e0b).0,
        };
        self.send_request_with_key(step, key, client, node, op)
    }

    /// Like `send_request`, but with a given `key`, from which random decisions about the request
    /// are derived.
    pub(crate) fn send_request_with_key(
        &mut self,
        step: Option<usize>,
        key: u64,
        client: ClientId,
        node: NodeId,
        op: Op<N>,
    ) -> usize {
        let op =
            if step.is_some() { N::Spec::fill_in(op, client, &self.trace.history) } else { op };
        let op = N::Spec::bind_to_case(op, self.schedule.seed);
        let (operation, request) = self.clients.requests.add(client);
        invariant!(
            operation == self.trace.history.operations.len(),
            "the clients and the history count operations differently"
        );
        let at = self.moment();
        self.trace.begin_operation(request, node, op, step, at);
        if let Some(harness) = self.environment.harness {
            harness.request_sent(operation, &self.trace.history.operations[operation]);
        }
        if self.environment.operator.is_some() {
            self.record(Some(at.order), Some(node), || EventKind::Request(operation));
            return operation;
        }
        let timing = &self.schedule.timing;
        let arrives_at = self.now + timing.client_latency;
        let times_out_at = self.now + timing.client_timeout;
        let event = QueuedEvent::Request { node, operation, key, cause: self.order };
        self.enqueue(arrives_at, Lane::Client, event);
        if self.clients.retries.has_marks() {
            self.duplicate_request(operation, node);
        }
        self.enqueue(times_out_at, Lane::Timeout, QueuedEvent::ClientTimeout { operation });
        operation
    }

    pub(crate) fn request_arrives(&mut self, node: NodeId, operation: usize, key: u64, cause: u64) {
        invariant!(cause < self.order, "a request arrives before it was sent");
        self.record(Some(cause), Some(node), || EventKind::Request(operation));
        if self.process(node).is_down() {
            let at = self.now + self.schedule.timing.client_latency;
            let outcome = Outcome::Refused;
            let cause = self.order;
            let event = QueuedEvent::Answer { operation, node, outcome, cause };
            self.enqueue(at, Lane::Client, event);
            return;
        }
        let entry = &self.trace.history.operations[operation];
        let (id, op) = (entry.request, entry.op.clone());
        self.handle_event(node, Event::Request { id, op }, key, Some(cause));
    }

    /// Sends the answer of a node to the client.
    pub(crate) fn send_answer(
        &mut self,
        node: NodeId,
        request: RequestId,
        outcome: Outcome<Ret<N>>,
    ) {
        let Some(operation) = self.clients.requests.operation(request) else {
            self.record(Some(self.order), Some(node), || {
                EventKind::Note(format!("an answer to the unknown request {request}"))
            });
            return;
        };
        let at = self.now + self.schedule.timing.client_latency;
        let cause = self.order;
        self.enqueue(at, Lane::Client, QueuedEvent::Answer { operation, node, outcome, cause });
    }

    pub(crate) fn answer_arrives(
        &mut self,
        operation: usize,
        node: NodeId,
        outcome: Outcome<Ret<N>>,
        cause: u64,
    ) {
        invariant!(cause < self.order, "an answer arrives before it was sent");
        let accepted = self.clients.requests.is_waiting(operation);
        if self.records_events() {
            let text = match &outcome {
                Outcome::Ok(ret) => ret.to_string(),
                Outcome::Refused => "refused".to_owned(),
                Outcome::Unknown => "unknown".to_owned(),
            };
            self.record(Some(cause), Some(node), || EventKind::Answer {
                operation,
                text,
                accepted,
            });
        }
        if !accepted {
            return;
        }
        if let Some(outcome) = self.clients.retries.resolve(operation, node, outcome) {
            // If several nodes were asked, the history names the one that answered. The clients of a harness
            // know only the node that they asked.
            let entry = &mut self.trace.history.operations[operation];
            if self.environment.harness.is_none() || entry.was_resent {
                entry.node = Some(node);
            }
            self.complete_operation(operation, outcome, Some(node));
        }
    }

    pub(crate) fn time_out_request(&mut self, operation: usize) {
        if self.clients.requests.is_waiting(operation)
            && !self.clients.retries.awaits_retry(operation, self.now)
        {
            let invoked = self.trace.history.operations[operation].invoked;
            invariant!(
                self.now >= invoked.time + self.schedule.timing.client_timeout,
                "a client gives up before its timeout"
            );
            self.complete_operation(operation, Outcome::Unknown, None);
        }
    }

    pub(crate) fn complete_operation(
        &mut self,
        operation: usize,
        outcome: Outcome<Ret<N>>,
        node: Option<NodeId>,
    ) {
        let was_waiting = self.clients.requests.stop_waiting(operation);
        invariant!(was_waiting, "an operation ends twice");
        invariant!(
            self.trace.history.operations[operation].invoked.order < self.order,
            "an operation ends before it has begun"
        );
        let at = self.moment();
        let acked = self.trace.complete_operation(operation, outcome, at);
        let is_acked = acked.is_some();
        if let (Some(fact), Some(node)) = (acked, node) {
            self.record_fact(node, fact);
        }
        let entry = &self.trace.history.operations[operation];
        let (step, request, asked) = (entry.step, entry.request, entry.node);
        if let Some(harness) = self.environment.harness
            && let Some((op, asked)) = harness.request_ended(operation, entry).zip(asked)
        {
            self.order += 1;
            let key = Seed(u64::from(request.client.0)).fork(request.number.into());
            self.send_request_with_key(step, key.0, request.client, asked, op);
        }
        match step {
            Some(step) => self.plan.operation_answered(step, is_acked, at.time),
            None => self.continue_ending(),
        }
    }
}

/// The requests of all clients, and which of them still wait for an answer.
#[derive(Default)]
pub struct ClientRequests {
    /// For each client, the history indices of its operations, by request number. Those of a set-up have none.
    operations: BTreeMap<ClientId, Vec<Option<usize>>>,
    /// For each operation, whether its client is still waiting.
    is_waiting: Vec<bool>,
}

impl ClientRequests {
    /// The id of the client's next request.
    #[must_use]
    pub fn next_id(&self, client: ClientId) -> RequestId {
        let number = self.operations.get(&client).map_or(0, Vec::len) as u32;
        RequestId { client, number }
    }

    /// Adds a request. Returns the index of its operation in the history, and its id.
    pub fn add(&mut self, client: ClientId) -> (usize, RequestId) {
        let operation = self.is_waiting.len();
        let operations = self.operations.entry(client).or_default();
        let request = RequestId { client, number: operations.len() as u32 };
        operations.push(Some(operation));
        self.is_waiting.push(true);
        (operation, request)
    }

    /// The operation of a request; `None` if no client sent it.
    #[must_use]
    pub fn operation(&self, request: RequestId) -> Option<usize> {
        *self.operations.get(&request.client)?.get(request.number as usize)?
    }

    /// Starts a new history. The ids of earlier requests are not used again, so their answers are ignored.
    pub(crate) fn forget_operations(&mut self) {
        self.operations.values_mut().for_each(|operations| operations.fill(None));
        self.is_waiting.clear();
    }

    /// Whether the client still waits for the outcome of an operation.
    #[must_use]
    pub fn is_waiting(&self, operation: usize) -> bool {
        self.is_waiting[operation]
    }

    /// Ends the wait for an operation. Returns whether the client was still waiting.
    pub fn stop_waiting(&mut self, operation: usize) -> bool {
        std::mem::take(&mut self.is_waiting[operation])
    }

    /// The operations for which a client waits, oldest first.
    pub(crate) fn waiting_operations(
        &self,
        client: ClientId,
    ) -> impl DoubleEndedIterator<Item = usize> {
        let operations = self.operations.get(&client).map_or(&[][..], Vec::as_slice);
        operations.iter().flatten().copied().filter(|operation| self.is_waiting[*operation])
    }

    /// The clients that have sent a request, in ascending order.
    pub(crate) fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.operations.keys().copied()
    }
}

/// The requests that are sent more than once; empty in most runs.
#[derive(Default)]
pub(crate) struct Retries {
    marks: Vec<Mark>,
    /// The attempts of each such operation, by its index in the history.
    attempts: BTreeMap<usize, Attempts>,
}

/// A step that waits for the nth request of a client, to duplicate it.
struct Mark {
    client: ClientId,
    left: u32,
    by: Duration,
    step: usize,
}

struct Attempts {
    /// The node of each attempt that has no answer yet.
    waiting: Vec<NodeId>,
    /// Whether a node answered one of the attempts with [`Outcome::Unknown`].
    in_doubt: bool,
    /// When the client gives up on the last attempt.
    until: Time,
}

impl Retries {
    /// Whether any step waits for a request.
    #[inline]
    pub(crate) const fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// The values by which two states of a run are compared: unanswered attempts, remaining
    /// timeouts, and requests to duplicate. They are sorted, so the order in which they arose does
    /// not matter.
    pub(crate) fn fingerprint(
        &self,
        now: Time,
        request: impl Fn(usize) -> RequestId,
        key: impl Fn(usize) -> u64,
    ) -> impl Hash {
        let describe = |(operation, attempts): (&usize, &Attempts)| {
            let mut waiting = attempts.waiting.clone();
            sort(&mut waiting);
            (request(*operation), waiting, attempts.in_doubt, attempts.until.0.wrapping_sub(now.0))
        };
        let mut attempts: Vec<_> = self.attempts.iter().map(describe).collect();
        sort(&mut attempts);
        let mark = |mark: &Mark| (mark.client, mark.left, mark.by, key(mark.step));
        let mut marks: Vec<_> = self.marks.iter().map(mark).collect();
        sort(&mut marks);
        (attempts, marks)
    }

    /// The steps that wait for a request.
    pub(crate) fn waiting_steps(&self) -> impl Iterator<Item = usize> {
        self.marks.iter().map(|mark| mark.step)
    }

    pub(crate) fn mark(&mut self, client: ClientId, nth: u32, by: Duration, step: usize) {
        self.marks.push(Mark { client, left: nth.max(1), by, step });
    }

    /// Cancels the steps that wait for a request.
    pub(crate) fn stop(&mut self) {
        self.marks.clear();
    }

    /// Counts a client's request. Returns the steps that duplicate it, with the delay of each copy.
    fn count_request(&mut self, client: ClientId) -> Vec<(usize, Duration)> {
        let mut duplicated = Vec::new();
        self.marks.retain_mut(|mark| {
            if mark.client == client {
                invariant!(
                    mark.left > 0,
                    "a step still waits for a request that it has duplicated"
                );
                mark.left -= 1;
                if mark.left == 0 {
                    duplicated.push((mark.step, mark.by));
                }
            }
            mark.left > 0
        });
        duplicated
    }

    /// Records another attempt at `node`. `first` is the node that got the first one.
    fn attempt(&mut self, operation: usize, first: NodeId, node: NodeId, until: Time) {
        let fresh = || Attempts { waiting: vec![first], in_doubt: false, until };
        let attempts = self.attempts.entry(operation).or_insert_with(fresh);
        attempts.waiting.push(node);
        attempts.until = attempts.until.max(until);
    }

    /// Returns the outcome of the operation after an answer to one attempt; `None` while it is
    /// still open.
    pub(crate) fn resolve<R>(
        &mut self,
        operation: usize,
        node: NodeId,
        outcome: Outcome<R>,
    ) -> Option<Outcome<R>> {
        let Some(attempts) = self.attempts.get_mut(&operation) else { return Some(outcome) };
        invariant!(
            !attempts.waiting.is_empty(),
            "an operation is still open after all of its attempts were answered"
        );
        if matches!(outcome, Outcome::Ok(_)) {
            return Some(outcome);
        }
        attempts.in_doubt |= matches!(outcome, Outcome::Unknown);
        if let Some(index) = attempts.waiting.iter().position(|waiting| *waiting == node) {
            attempts.waiting.remove(index);
        }
        let all_answered = attempts.waiting.is_empty();
        all_answered.then_some(if attempts.in_doubt { Outcome::Unknown } else { Outcome::Refused })
    }

    /// Whether the client is still waiting for a later attempt.
    pub(crate) fn awaits_retry(&self, operation: usize, now: Time) -> bool {
        self.attempts.get(&operation).is_some_and(|attempts| attempts.until > now)
    }
}

impl<N: Node> Simulator<'_, N> {
    /// A client sends its latest unanswered request again.
    pub(crate) fn retry_request(
        &mut self,
        step: usize,
        client: ClientId,
        to: &Target,
    ) -> Result<FaultStart, NoEffectReason> {
        let node = self.resolve_server(to)?;
        let Some(operation) = self.clients.requests.waiting_operations(client).next_back() else {
            return Err(format!("{client} has no open request"));
        };
        let times_out_at = self.now + self.schedule.timing.client_timeout;
        let first = self.trace.history.operations[operation].node.unwrap_or(node);
        self.clients.retries.attempt(operation, first, node, times_out_at);
        self.trace.history.operations[operation].was_resent = true;
        let arrives_at = self.now + self.schedule.timing.client_latency;
        let (key, cause) = (self.plan.key(step), self.order);
        let event = QueuedEvent::Request { node, operation, key, cause };
        self.enqueue(arrives_at, Lane::Client, event);
        self.enqueue(times_out_at, Lane::Timeout, QueuedEvent::ClientTimeout { operation });
        Ok(FaultStart::Now(Some(node)))
    }

    /// Duplicates a request that has just been sent, if a step waits for it.
    pub(crate) fn duplicate_request(&mut self, operation: usize, node: NodeId) {
        let client = self.trace.history.operations[operation].request.client;
        let timing = &self.schedule.timing;
        let (arrives_at, times_out_at) =
            (self.now + timing.client_latency, self.now + timing.client_timeout);
        for (step, by) in self.clients.retries.count_request(client) {
            self.mark_effective(step);
            self.clients.retries.attempt(operation, node, node, times_out_at);
            self.trace.history.operations[operation].was_resent = true;
            let (key, cause) = (Seed(self.plan.key(step)).fork(2).0, self.order);
            let event = QueuedEvent::Request { node, operation, key, cause };
            self.enqueue(arrives_at + by, Lane::Client, event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn twice() -> Retries {
        let mut retries = Retries::default();
        retries.attempt(0, A, B, Time::millis(9));
        retries
    }

    #[test]
    fn an_operation_is_refused_only_if_every_attempt_was() {
        let mut retries = twice();
        assert_eq!(retries.resolve::<()>(0, A, Outcome::Refused), None);
        assert_eq!(retries.resolve::<()>(0, A, Outcome::Refused), None, "another word of the same");
        assert_eq!(retries.resolve::<()>(0, B, Outcome::Refused), Some(Outcome::Refused));
    }

    #[test]
    fn one_unknown_attempt_makes_the_outcome_unknown() {
        let mut retries = twice();
        assert_eq!(retries.resolve::<()>(0, A, Outcome::Unknown), None);
        assert_eq!(retries.resolve::<()>(0, B, Outcome::Refused), Some(Outcome::Unknown));
    }

    #[test]
    fn the_first_success_decides_the_outcome() {
        let mut retries = twice();
        assert_eq!(retries.resolve::<u64>(0, A, Outcome::Refused), None);
        assert_eq!(retries.resolve(0, B, Outcome::Ok(7_u64)), Some(Outcome::Ok(7)));
    }

    #[test]
    fn a_request_that_was_sent_once_gets_the_outcome_of_its_answer() {
        for outcome in [Outcome::Ok(7), Outcome::Refused, Outcome::Unknown] {
            let mut retries = Retries::default();
            assert_eq!(retries.resolve(0, A, outcome.clone()), Some(outcome));
        }
    }

    #[test]
    fn a_step_duplicates_the_nth_request_of_its_client() {
        let mut retries = Retries::default();
        let by = Duration::from_millis(3);
        retries.mark(ClientId(1), 2, by, 5);
        assert_eq!(retries.count_request(ClientId(0)), []);
        assert_eq!(retries.count_request(ClientId(1)), []);
        assert_eq!(retries.count_request(ClientId(1)), [(5, by)]);
        assert!(!retries.has_marks());
    }
}
