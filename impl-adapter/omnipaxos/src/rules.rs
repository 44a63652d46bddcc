//! Compares single steps of the library with the rules of Sequence Paxos and of its leader election that no fact shows. A
//! broken one rarely harms a client within a short run, so a gauge reports it at once.

use crate::store::{Command, State};
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::{PaxosMsg, Promise};
use omnipaxos::util::SequenceNumber;
use std::collections::BTreeMap;

type Rule = fn(&mut Monitor, &Step<'_>) -> bool;

/// Each rule, with the gauge that becomes 1 if a step breaks it.
pub(crate) const RULES: [(&str, Rule); 6] = [
    ("effects-of-stale-messages", Monitor::ignores_stale_message),
    ("miscounted-followers", Monitor::counts_acknowledgements),
    ("wrongly-adopted-logs", Monitor::adopts_newest_log),
    ("misreported-states", |_, step| step.reports_stored_state()),
    ("dropped-proposals", Monitor::keeps_proposals),
    ("needless-takeovers", Monitor::takes_over_with_quorum),
];

/// The cause of a step.
pub(crate) enum Input {
    Start,
    Tick,
    Proposal(Command),
    Message(Message<Command>),
}

/// One step of the library.
#[derive(Clone, Copy)]
pub(crate) struct Step<'a> {
    pub before: &'a State,
    pub input: &'a Input,
    pub after: &'a State,
    pub sent: &'a [Message<Command>],
    /// Whether the node is in the accept phase afterwards.
    pub is_accepting: bool,
    /// The length that a leader counts for the sender's log, if the input is an acknowledgement.
    pub counted: Option<usize>,
    pub nodes: usize,
}

impl Input {
    /// The sender and the content, if it is a message of Sequence Paxos.
    pub(crate) const fn paxos(&self) -> Option<(u64, &PaxosMsg<Command>)> {
        match self {
            Input::Message(Message::SequencePaxos(message)) => Some((message.from, &message.msg)),
            _ => None,
        }
    }
}

impl Step<'_> {
    fn sent_paxos(&self) -> impl Iterator<Item = &PaxosMsg<Command>> {
        self.sent.iter().filter_map(|message| match message {
            Message::SequencePaxos(message) => Some(&message.msg),
            Message::BLE(_) => None,
        })
    }

    /// Messages describe the state that the sender has stored.
    fn reports_stored_state(&self) -> bool {
        let State { promise, accepted_round, decided, log } = self.after;
        let round = accepted_round.unwrap_or_default();
        let stored = (promise.unwrap_or_default(), round, *decided, log.len());
        self.sent_paxos().all(|message| match message {
            PaxosMsg::Prepare(it) => {
                (it.n, it.n_accepted, it.decided_idx, it.accepted_idx) == stored
            }
            PaxosMsg::Promise(it) => {
                (it.n, it.n_accepted, it.decided_idx, it.accepted_idx) == stored
            }
            PaxosMsg::Accepted(it) => (it.n, it.accepted_idx) == (round, log.len()),
            PaxosMsg::AcceptSync(it) => {
                it.n == round && log.get(it.log_sync.sync_idx..) == Some(&it.log_sync.suffix)
            }
            _ => true,
        })
    }
}

/// The state that the rules keep between the steps of one node.
#[derive(Default)]
pub(crate) struct Monitor {
    /// The last message of a leader that the node has received without a gap since it was synchronised.
    position: Option<(Ballot, SequenceNumber)>,
    /// The highest ballot and length that each node has acknowledged.
    acknowledged: BTreeMap<u64, (Ballot, usize)>,
    /// The promise with the newest log, of those for the node's last ballot.
    newest: Option<Promise<Command>>,
    /// The proposals that it has neither appended nor forwarded.
    held: Vec<Command>,
    /// The current round of heartbeats, and whether each node that has answered in it is content with its leader.
    heartbeats: (u32, Vec<bool>),
}

impl Monitor {
    /// Only a message of the promised ballot changes the log, and only if none before it is missing.
    fn ignores_stale_message(&mut self, step: &Step<'_>) -> bool {
        let promise = step.before.promise.unwrap_or_default();
        let mut advance = |ballot, number: SequenceNumber| {
            let previous = SequenceNumber { counter: number.counter.wrapping_sub(1), ..number };
            let is_next = ballot == promise && self.position == Some((ballot, previous));
            if is_next {
                self.position = Some((ballot, number));
            }
            is_next
        };
        let is_current = match step.input.paxos() {
            Some((_, PaxosMsg::Prepare(it))) => it.n >= promise,
            Some((_, PaxosMsg::Promise(it))) => it.n == promise,
            Some((_, PaxosMsg::Accepted(it))) => it.n == promise,
            Some((_, PaxosMsg::AcceptDecide(it))) => advance(it.n, it.seq_num),
            Some((_, PaxosMsg::Decide(it))) => advance(it.n, it.seq_num),
            Some((_, PaxosMsg::AcceptSync(it))) => {
                if step.sent_paxos().any(|it| matches!(it, PaxosMsg::Accepted(_))) {
                    self.position = Some((it.n, it.seq_num));
                }
                it.n == promise
            }
            _ => true,
        };
        is_current || step.after == step.before
    }

    /// A leader counts only the entries that a follower has acknowledged in the leader's ballot.
    fn counts_acknowledgements(&mut self, step: &Step<'_>) -> bool {
        let Some((from, PaxosMsg::Accepted(it))) = step.input.paxos() else { return true };
        let highest = self.acknowledged.entry(from).or_default();
        *highest = (it.n, it.accepted_idx).max(*highest);
        let length = if Some(highest.0) == step.after.promise { highest.1 } else { 0 };
        step.counted.is_none_or(|counted| counted <= length)
    }

    /// A new leader adopts the longest log of the latest round that it was promised.
    fn adopts_newest_log(&mut self, step: &Step<'_>) -> bool {
        let Step { before, after, .. } = step;
        let Some((_, PaxosMsg::Promise(promise))) = step.input.paxos() else { return true };
        let order = |it: &Promise<Command>| (it.n, it.n_accepted, it.accepted_idx);
        let newest = self.newest.get_or_insert_with(|| promise.clone());
        if order(promise) > order(newest) {
            *newest = promise.clone();
        }
        if after.accepted_round == before.accepted_round {
            return true;
        }
        if (newest.n_accepted, newest.accepted_idx)
            <= (before.accepted_round.unwrap_or_default(), before.log.len())
        {
            return after.log.starts_with(&before.log);
        }
        let sync = newest.log_sync.as_ref();
        sync.is_some_and(|it| after.log.get(it.sync_idx..newest.accepted_idx) == Some(&it.suffix))
    }

    /// A node appends or forwards each proposal, at the latest when it reaches the accept phase.
    fn keeps_proposals(&mut self, step: &Step<'_>) -> bool {
        if let Input::Proposal(command) = step.input {
            self.held.push(*command);
        } else if let Some((_, PaxosMsg::ProposalForward(commands))) = step.input.paxos() {
            self.held.extend(commands);
        }
        for message in step.sent_paxos() {
            if let PaxosMsg::ProposalForward(commands) = message {
                self.held.retain(|it| !commands.contains(it));
            }
        }
        !step.is_accepting || self.held.drain(..).all(|it| step.after.log.contains(&it))
    }

    /// A node raises its ballot only if a majority has answered its last heartbeat, and none of those has a leader.
    fn takes_over_with_quorum(&mut self, step: &Step<'_>) -> bool {
        let (round, answers) = &mut self.heartbeats;
        if let Input::Message(Message::BLE(message)) = step.input
            && let HeartbeatMsg::Reply(reply) = &message.msg
            && reply.round == *round
        {
            answers.push(reply.happy);
        }
        let may_take_over = answers.len() + 1 > step.nodes / 2 && !answers.contains(&true);
        for message in step.sent {
            if let Message::BLE(message) = message
                && let HeartbeatMsg::Request(request) = &message.msg
            {
                *round = request.round;
                answers.clear();
            }
        }
        // Each node may try its first ballot.
        let takes_over = matches!(step.input, Input::Tick)
            && step.after.promise != step.before.promise
            && step.after.promise.is_some_and(|it| it.n > 1);
        !takes_over || may_take_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use omnipaxos::messages::sequence_paxos::{Accepted, Decide, PaxosMessage};
    use omnipaxos::util::LogSync;

    const COMMAND: Command = Command { request: 1, key: 1, value: None };

    const fn ballot(n: u32) -> Ballot {
        Ballot { config_id: 1, n, priority: 0, pid: 1 }
    }

    fn state(promise: u32, round: u32, length: usize) -> State {
        let (promise, accepted_round) = (Some(ballot(promise)), Some(ballot(round)));
        State { promise, accepted_round, decided: 0, log: vec![COMMAND; length] }
    }

    fn message(msg: PaxosMsg<Command>) -> Message<Command> {
        Message::SequencePaxos(PaxosMessage { from: 2, to: 1, msg })
    }

    fn step<'a>(before: &'a State, input: &'a Input, after: &'a State) -> Step<'a> {
        Step { before, input, after, sent: &[], is_accepting: true, counted: None, nodes: 3 }
    }

    fn broken(step: Step<'_>) -> String {
        let mut monitor = Monitor::default();
        RULES.iter().filter(|(_, holds)| !holds(&mut monitor, &step)).map(|it| it.0).collect()
    }

    #[test]
    fn an_acknowledgement_is_true_and_counts_only_in_its_ballot() {
        let own = state(2, 2, 1);
        for (n, counted, reported) in
            [(2, "", ""), (1, "miscounted-followers", "misreported-states")]
        {
            let sent = [message(PaxosMsg::Accepted(Accepted { n: ballot(n), accepted_idx: 1 }))];
            let input = Input::Message(sent[0].clone());
            assert_eq!(broken(Step { counted: Some(1), ..step(&own, &input, &own) }), counted);
            assert_eq!(broken(Step { sent: &sent, ..step(&own, &Input::Tick, &own) }), reported);
        }
    }

    #[test]
    fn a_message_after_a_gap_decides_nothing() {
        let seq_num = SequenceNumber { session: 1, counter: 2 };
        let decide = Decide { n: ballot(2), seq_num, decided_idx: 1 };
        let (own, input) = (state(2, 2, 1), Input::Message(message(PaxosMsg::Decide(decide))));
        assert_eq!(broken(step(&own, &input, &own)), "");
        let decided = State { decided: 1, ..own.clone() };
        assert_eq!(broken(step(&own, &input, &decided)), "effects-of-stale-messages");
    }

    #[test]
    fn a_new_leader_adopts_a_longer_log() {
        let suffix = vec![COMMAND];
        let log_sync =
            Some(LogSync { decided_snapshot: None, suffix, sync_idx: 1, stopsign: None });
        let (n, n_accepted) = (ballot(2), ballot(1));
        let promise = Promise { n, n_accepted, decided_idx: 0, accepted_idx: 2, log_sync };
        let input = Input::Message(message(PaxosMsg::Promise(promise)));
        let adopt = |length| broken(step(&state(2, 1, 1), &input, &state(2, 2, length)));
        assert_eq!([1, 2].map(adopt), ["wrongly-adopted-logs", ""]);
    }

    #[test]
    fn a_proposal_is_appended_and_a_takeover_needs_answers() {
        let (own, input) = (state(2, 2, 0), Input::Proposal(COMMAND));
        assert_eq!(broken(step(&own, &input, &state(2, 2, 1))), "");
        assert_eq!(broken(step(&own, &input, &own)), "dropped-proposals");
        assert_eq!(broken(step(&own, &Input::Tick, &state(3, 2, 0))), "needless-takeovers");
    }
}
