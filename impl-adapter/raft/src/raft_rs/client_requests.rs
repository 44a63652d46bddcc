//! Requests of clients: a write is proposed, and answered once it is applied. A read is answered
//! once a leader has confirmed an index for it and the state machine has reached that.
//!
//! If the library drops a write, because there is no leader or too much of the log is uncommitted,
//! it will never be applied, so the client gets a refusal.

use super::Server;
use super::rules::Input;
use crate::Timer;
use crate::hooks::Hooks;
use crate::state_machine::{ApplyResult, Command};
use ::raft::ReadState;
use ::raft::eraftpb::{Message, MessageType};
use schism::spec::map::Op;
use schism::{Io, NodeId, RequestId, Time};
use std::time::Duration;

impl Server {
    pub(super) fn write(&mut self, id: RequestId, op: Op, io: &mut Io<Self>) {
        let command = Command { request: id, op };
        if self.hooks.requires_all_voters() && self.leads() && self.has_silent_member() {
            return;
        }
        let step = self.begin_step(|| Input::call(MessageType::MsgPropose, 0));
        let is_dropped = self.raft.propose(Vec::new(), command.encode()).is_err();
        self.end_step(step, io);
        if is_dropped {
            // The write was neither appended nor forwarded, so it will never be applied.
            if self.hooks.refuses_dropped() {
                io.refused(id);
            }
        } else if self.hooks.answers_on_proposal() {
            io.ok(id, self.machine.evaluate(op));
        } else {
            while self
                .writes
                .front()
                .is_some_and(|(_, since)| io.now().since(*since) > MAX_CLIENT_WAIT)
            {
                self.writes.pop_front();
            }
            self.writes.push_back((id, io.now()));
        }
    }

    pub(super) fn read(&mut self, id: RequestId, op: Op, io: &mut Io<Self>) {
        if self.hooks.reads_locally(self.leads()) {
            io.ok(id, self.machine.evaluate(op));
        } else {
            let context = self.reads.add(id, op, io.now());
            self.raft.read_index(context);
            self.schedule_read_retry(io);
        }
    }

    pub(super) fn retry_reads(&mut self, io: &mut Io<Self>) {
        for context in self.reads.due_retries(io.now()) {
            self.raft.read_index(context);
        }
        self.schedule_read_retry(io);
    }

    pub(super) fn schedule_read_retry(&mut self, io: &mut Io<Self>) {
        if let Some(wait) = self.reads.time_to_retry(io.now()) {
            io.after(wait, Timer::Reads);
        }
    }

    /// Answers all confirmed reads whose index the state machine has reached.
    pub(super) fn answer_reads(&mut self, io: &mut Io<Self>) {
        let upto = self.hooks.readable_index(self.applied, self.stall.last_waiting());
        while let Some((id, op)) = self.reads.take_answerable(upto) {
            io.ok(id, self.machine.evaluate(op));
        }
    }

    /// Answers a write, if the client sent it to this node.
    pub(super) fn answer(&mut self, request: RequestId, result: ApplyResult, io: &mut Io<Self>) {
        let Some(index) = self.writes.iter().position(|(id, _)| *id == request) else { return };
        self.writes.remove(index);
        match result {
            ApplyResult::Applied(ret) | ApplyResult::Duplicate(ret) => io.ok(request, ret),
            ApplyResult::Forgotten => io.unknown(request),
        }
    }
}

/// The unanswered reads of one node.
#[derive(Debug)]
pub(super) struct PendingReads {
    /// Node and incarnation. They distinguish confirmations for an earlier incarnation of the node.
    prefix: [u8; 8],
    next: u32,
    retry_after: Duration,
    waiting: Vec<Read>,
    /// Whether a timer for retries is running.
    retry_scheduled: bool,
}

#[derive(Clone, Copy, Debug)]
struct Read {
    number: u32,
    request: RequestId,
    op: Op,
    requested_at: Time,
    last_attempt: Time,
    /// The index that the state machine must reach; `None` until a leader has confirmed it.
    index: Option<u64>,
}

/// Requests older than this are forgotten, because no client waits longer.
const MAX_CLIENT_WAIT: Duration = Duration::from_secs(3);

impl PendingReads {
    /// Creates an empty set of reads. Unconfirmed ones are due for a retry after `retry_after`.
    #[must_use]
    pub(super) fn new(node: NodeId, incarnation: u32, retry_after: Duration) -> PendingReads {
        let mut prefix = [0; 8];
        prefix[..4].copy_from_slice(&node.0.to_le_bytes());
        prefix[4..].copy_from_slice(&incarnation.to_le_bytes());
        PendingReads { prefix, next: 0, retry_after, waiting: Vec::new(), retry_scheduled: false }
    }

    /// Adds a read and returns the context with which to request its index.
    pub(super) fn add(&mut self, request: RequestId, op: Op, now: Time) -> Vec<u8> {
        let number = self.next;
        self.next += 1;
        self.waiting.push(Read {
            number,
            request,
            op,
            requested_at: now,
            last_attempt: now,
            index: None,
        });
        self.context(number)
    }

    /// Number of waiting reads.
    #[must_use]
    pub(super) const fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Stores the indices that the library has confirmed.
    pub(super) fn confirm(&mut self, states: Vec<ReadState>) {
        for state in states {
            let Some((prefix, rest)) = state.request_ctx.split_first_chunk::<8>() else { continue };
            // A retry and the nodes on the way may have appended numbers of their own.
            let Some((number, _)) = rest.split_first_chunk::<4>() else { continue };
            let number = u32::from_le_bytes(*number);
            if *prefix != self.prefix {
                continue;
            }
            if let Some(read) = self.waiting.iter_mut().find(|read| read.number == number) {
                read.index.get_or_insert(state.index);
            }
        }
    }

    /// Appends a new number to the context of a read request from another node.
    ///
    /// The library identifies a request by its context alone. If the network repeats a request, a
    /// late answer to the first copy would confirm the second one, with all reads before it
    /// (docs/FINDINGS.md).
    #[inline]
    pub(super) fn rename_request(&mut self, message: &mut Message) {
        if message.msg_type != MessageType::MsgReadIndex {
            return;
        }
        for entry in message.mut_entries() {
            let context = [&entry.data[..], &self.next.to_le_bytes()].concat();
            entry.data = context.into();
            self.next += 1;
        }
    }

    /// Removes a read that can be answered now that the state machine has reached `applied`.
    pub(super) fn take_answerable(&mut self, applied: u64) -> Option<(RequestId, Op)> {
        let is_answerable = |read: &Read| read.index.is_some_and(|index| index <= applied);
        let index = self.waiting.iter().position(is_answerable)?;
        let read = self.waiting.remove(index);
        Some((read.request, read.op))
    }

    /// Time until the next retry is due. `None` if no read is unconfirmed, or if a timer for this
    /// is already running.
    pub(super) fn time_to_retry(&mut self, now: Time) -> Option<Duration> {
        if self.retry_scheduled {
            return None;
        }
        let unconfirmed = self.waiting.iter().filter(|read| read.index.is_none());
        let first = unconfirmed.map(|read| read.last_attempt).min()?;
        self.retry_scheduled = true;
        Some((first + self.retry_after).since(now))
    }

    /// The contexts of all reads that are due for a retry. Also forgets reads whose clients have
    /// given up.
    ///
    /// Each retry uses a new context. With the old one, a delayed copy of the first request could
    /// be queued at the leader behind another read. Acknowledgements of the first round that arrive
    /// after it would then confirm both, and a leader that was deposed in the meantime would answer
    /// with stale data. The new context begins like the old one, so that the answer to any attempt
    /// confirms the read: on a slow link, each answer comes after the next retry.
    pub(super) fn due_retries(&mut self, now: Time) -> Vec<Vec<u8>> {
        self.retry_scheduled = false;
        self.waiting.retain(|read| now.since(read.requested_at) < MAX_CLIENT_WAIT);
        let mut contexts = Vec::new();
        for index in 0..self.waiting.len() {
            let read = &mut self.waiting[index];
            if read.index.is_none() && now.since(read.last_attempt) >= self.retry_after {
                read.last_attempt = now;
                let number = read.number;
                contexts.push([&self.context(number)[..], &self.next.to_le_bytes()].concat());
                self.next += 1;
            }
        }
        contexts
    }

    fn context(&self, number: u32) -> Vec<u8> {
        let mut context = Vec::with_capacity(12);
        context.extend_from_slice(&self.prefix);
        context.extend_from_slice(&number.to_le_bytes());
        context
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::raft::eraftpb::Entry;
    use schism::ClientId;
    use schism::spec::map::Get;

    const AGAIN: Duration = Duration::from_millis(40);

    fn request(number: u32) -> RequestId {
        RequestId { client: ClientId(0), number }
    }

    fn state(index: u64, request_ctx: Vec<u8>) -> ReadState {
        ReadState { index, request_ctx }
    }

    #[test]
    fn a_read_is_answered_once_confirmed_and_applied() {
        let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
        let context = reads.add(request(0), Get(5), Time::ZERO);
        assert_eq!(reads.take_answerable(9), None);
        reads.confirm(vec![state(7, context)]);
        assert_eq!(reads.take_answerable(6), None);
        assert_eq!(reads.take_answerable(7), Some((request(0), Get(5))));
        assert_eq!(reads.take_answerable(7), None);
    }

    #[test]
    fn a_confirmation_from_before_a_restart_is_ignored() {
        let context = PendingReads::new(NodeId(1), 0, AGAIN).add(request(0), Get(5), Time::ZERO);
        let mut reads = PendingReads::new(NodeId(1), 1, AGAIN);
        reads.add(request(0), Get(5), Time::ZERO);
        reads.confirm(vec![state(0, context)]);
        assert_eq!(reads.take_answerable(9), None);
    }

    #[test]
    fn an_unconfirmed_read_is_retried_until_its_client_gives_up() {
        let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
        let mut contexts = vec![reads.add(request(0), Get(5), Time::ZERO)];
        assert_eq!(reads.due_retries(Time::millis(39)), Vec::<Vec<u8>>::new());
        contexts.extend(reads.due_retries(Time::millis(40)));
        assert_eq!(reads.due_retries(Time::millis(79)), Vec::<Vec<u8>>::new());
        contexts.extend(reads.due_retries(Time::millis(80)));
        contexts.dedup();
        assert_eq!(contexts.len(), 3, "no context is used twice");
        assert_eq!(reads.due_retries(Time::millis(3_000)), Vec::<Vec<u8>>::new());
        assert_eq!(reads.len(), 0);
    }

    #[test]
    fn the_answer_to_any_attempt_confirms_a_read() {
        for attempt in 0..3 {
            let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
            let mut contexts = vec![reads.add(request(0), Get(5), Time::ZERO)];
            contexts.extend(reads.due_retries(Time::millis(40)));
            contexts.extend(reads.due_retries(Time::millis(80)));
            reads.confirm(vec![state(4, contexts[attempt].clone())]);
            assert_eq!(reads.take_answerable(4), Some((request(0), Get(5))));
        }
    }

    #[test]
    fn a_repeated_request_has_another_context_and_confirms_the_same_read() {
        let mut asking = PendingReads::new(NodeId(1), 0, AGAIN);
        let context = asking.add(request(0), Get(5), Time::ZERO);
        let mut leader = PendingReads::new(NodeId(2), 0, AGAIN);
        let mut contexts = Vec::new();
        for _ in 0..2 {
            let entry = Entry { data: context.clone().into(), ..Entry::default() };
            let mut message = Message { msg_type: MessageType::MsgReadIndex, ..Message::default() };
            message.set_entries(vec![entry].into());
            leader.rename_request(&mut message);
            contexts.push(message.entries[0].data.to_vec());
        }
        assert_ne!(contexts[0], contexts[1]);
        asking.confirm(vec![state(3, contexts[1].clone())]);
        assert_eq!(asking.take_answerable(3), Some((request(0), Get(5))));
    }

    #[test]
    fn one_timer_serves_all_pending_reads() {
        let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
        assert_eq!(reads.time_to_retry(Time::ZERO), None);
        reads.add(request(0), Get(5), Time::ZERO);
        reads.add(request(1), Get(5), Time::millis(30));
        assert_eq!(reads.time_to_retry(Time::millis(30)), Some(Duration::from_millis(10)));
        assert_eq!(reads.time_to_retry(Time::millis(30)), None);
        assert_eq!(reads.due_retries(Time::millis(40)).len(), 1);
        assert_eq!(reads.time_to_retry(Time::millis(40)), Some(Duration::from_millis(30)));
    }

    #[test]
    fn confirmed_reads_need_no_retry() {
        let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
        let context = reads.add(request(0), Get(5), Time::ZERO);
        reads.confirm(vec![state(7, context)]);
        assert_eq!(reads.time_to_retry(Time::millis(50)), None);
    }

    #[test]
    fn the_first_confirmation_counts() {
        let mut reads = PendingReads::new(NodeId(1), 0, AGAIN);
        let context = reads.add(request(0), Get(5), Time::ZERO);
        reads.confirm(vec![state(3, context.clone()), state(8, context)]);
        assert_eq!(reads.take_answerable(3), Some((request(0), Get(5))));
    }
}
