//! Compares single steps of the library with the rules of Raft that no fact shows. A broken one rarely harms a client
//! within a short run, so a gauge reports it at once. The sections are those of Ongaro's thesis.

use super::Server;
use crate::log_store::LogStore;
use ::raft::eraftpb::MessageType::*;
use ::raft::eraftpb::{EntryType, Message, MessageType};
use ::raft::{INVALID_ID, Raft, StateRole};
use schism::Io;

type Rule = fn(&Step<'_>) -> bool;

/// Each rule, with the gauge that becomes 1 if a step breaks it.
pub(crate) const RULES: [(&str, Rule); 6] = [
    ("misdirected-transfers", |step| step.directs_transfer()),
    ("mistimed-transfers", |step| step.completes_transfer()),
    ("wrong-answers-to-candidates", |step| step.answers_candidate()),
    ("wrong-candidacies", |step| step.may_campaign()),
    ("effects-of-stale-messages", |step| step.ignores_stale_message()),
    ("appends-with-gaps", |step| step.sends_consecutive_entries()),
];

/// The state of a node, as far as the rules need it.
#[derive(Clone, Copy, PartialEq, Default)]
struct State {
    id: u64,
    term: u64,
    vote: u64,
    role: StateRole,
    leader: u64,
    /// Whether it has heard its leader within the shortest election timeout.
    hears_leader: bool,
    /// The term and the index of the last entry.
    last: (u64, u64),
    commit: u64,
    /// Whether it is a voter, and has applied each committed change of members.
    may_campaign: bool,
    /// The target of a transfer of leadership, and whether it has the whole log.
    transfer: Option<(u64, bool)>,
}

impl State {
    fn of(raft: &Raft<LogStore>) -> State {
        let log = &raft.raft_log;
        let newest = raft.store().log.entries().iter().rev();
        let mut unapplied = newest.take_while(|it| it.index > log.applied);
        let has_log = |id| raft.prs().get(id).is_some_and(|it| it.matched == log.last_index());
        State {
            id: raft.id,
            term: raft.term,
            vote: raft.vote,
            role: raft.state,
            leader: raft.leader_id,
            hears_leader: raft.check_quorum
                && raft.leader_id != INVALID_ID
                && raft.election_elapsed < raft.election_timeout(),
            last: (log.last_term(), log.last_index()),
            commit: log.committed,
            may_campaign: raft.prs().conf().voters().contains(raft.id)
                && unapplied
                    .all(|it| it.index > log.committed || it.entry_type == EntryType::EntryNormal),
            transfer: raft.lead_transferee.map(|id| (id, has_log(id))),
        }
    }
}

/// A message or a call, without its entries.
#[derive(Clone, Copy, Default)]
pub(super) struct Input {
    kind: MessageType,
    /// The sender, or the target of a transfer.
    from: u64,
    /// 0 for a call.
    term: u64,
    /// The term and the index of a candidate's last entry.
    last: (u64, u64),
    /// The term and the index of a candidate's last committed entry.
    commit: (u64, u64),
    is_for_transfer: bool,
}

impl Input {
    /// A call that acts like a message of this kind.
    pub(super) fn call(kind: MessageType, from: u64) -> Input {
        Input { kind, from, ..Input::default() }
    }

    pub(super) fn message(message: &Message) -> Input {
        Input {
            kind: message.msg_type,
            from: message.from,
            term: message.term,
            last: (message.log_term, message.index),
            commit: (message.commit_term, message.commit),
            is_for_transfer: !message.context.is_empty(),
        }
    }
}

/// One step of the library.
#[derive(Clone, Copy, Default)]
pub(crate) struct Step<'a> {
    before: State,
    input: Input,
    is_from_member: bool,
    is_from_voter: bool,
    /// Whether the node had the entry [`Input::commit`].
    has_committed_entry: bool,
    after: State,
    sent: &'a [Message],
    /// All messages that wait for the next `Ready`. A step may add entries to earlier ones.
    queued: &'a [Message],
}

impl Step<'_> {
    fn find_sent(&self, kind: MessageType) -> Option<&Message> {
        self.sent.iter().find(|it| it.msg_type == kind)
    }

    /// A request for a transfer reaches the leader, and replaces an earlier one. The leader then takes no proposals (3.10).
    fn directs_transfer(&self) -> bool {
        let Step { before, input, after, .. } = self;
        if ![0, before.term].contains(&input.term) {
            return true;
        }
        let target = |state: &State| state.transfer.map(|(id, _)| id);
        match (input.kind, before.role) {
            (MsgTransferLeader, StateRole::Leader) if self.is_from_voter => {
                target(after) == Some(input.from).filter(|id| *id != before.id)
            }
            (MsgTransferLeader, StateRole::Leader) => target(after) == target(before),
            (MsgTransferLeader, StateRole::Follower) if before.leader != INVALID_ID => {
                self.find_sent(MsgTransferLeader).is_some_and(|it| it.to == before.leader)
            }
            (MsgPropose, _) => before.transfer.is_none() || after.last == before.last,
            _ => true,
        }
    }

    /// The target is asked to campaign as soon as it has the log, and not earlier (3.10). It does so at once, and only
    /// its requests for votes may disturb a leader (4.2.3).
    fn completes_transfer(&self) -> bool {
        let Step { before, input, after, .. } = self;
        let ready = after.transfer.filter(|(_, has_log)| *has_log).map(|(id, _)| id);
        let asks_in_time = match self.find_sent(MsgTimeoutNow) {
            Some(message) => ready == Some(message.to),
            None => ready.is_none() || after.transfer == before.transfer,
        };
        let is_asked = input.kind == MsgTimeoutNow;
        let must_campaign = is_asked
            && input.term >= before.term
            && before.role == StateRole::Follower
            && before.may_campaign;
        asks_in_time
            && (!must_campaign || after.term > input.term)
            && self.find_sent(MsgRequestVote).is_none_or(|it| it.context.is_empty() != is_asked)
    }

    /// A node that hears its leader ignores candidates (4.2.3). Otherwise it answers, and supports only one whose term and log
    /// are up to date (3.6.1). A pre-vote changes nothing (9.6). The library adds that a refusal reveals a commit.
    fn answers_candidate(&self) -> bool {
        let Step { before, input, after, .. } = self;
        let answer = match input.kind {
            MsgRequestVote if input.term >= before.term => self.find_sent(MsgRequestVoteResponse),
            MsgRequestPreVote if (after.term, after.vote) != (before.term, before.vote) => {
                return false;
            }
            MsgRequestPreVote => self.find_sent(MsgRequestPreVoteResponse),
            _ => return true,
        };
        if input.term > before.term && before.hears_leader && !input.is_for_transfer {
            return answer.is_none() && after.term == before.term;
        }
        let is_current = input.term >= before.term;
        let reveals_commit =
            is_current && self.has_committed_entry && after.role != StateRole::Leader;
        answer.is_some_and(|answer| match answer.reject {
            true => !reveals_commit || after.commit >= input.commit.1,
            false => is_current && input.last >= before.last,
        })
    }

    /// Only a voter campaigns (4.2.1). The library uses a change once it is applied, so that must come first.
    fn may_campaign(&self) -> bool {
        self.after.may_campaign
            || matches!(self.after.role, StateRole::Follower | StateRole::Leader)
    }

    /// A message of an earlier term changes nothing (3.3), and neither does the response of a node that is no member.
    fn ignores_stale_message(&self) -> bool {
        let is_response = matches!(
            self.input.kind,
            MsgAppendResponse
                | MsgHeartbeatResponse
                | MsgRequestVoteResponse
                | MsgRequestPreVoteResponse
        );
        let is_stale =
            (1..self.before.term).contains(&self.input.term) || is_response && !self.is_from_member;
        !is_stale || self.after == self.before
    }

    /// The entries of an append follow the one that it names (3.5).
    fn sends_consecutive_entries(&self) -> bool {
        let mut appends = self.queued.iter().filter(|it| it.msg_type == MsgAppend);
        appends.all(|it| it.entries.iter().zip(it.index + 1..).all(|(entry, at)| entry.index == at))
    }
}

/// A step that has begun, and the number of messages that were queued before it.
pub(super) struct OpenStep(Step<'static>, usize);

impl Server {
    /// Call this before a step of the library, and [`Server::end_step`] after it. `None` unless the cluster claims the rules.
    #[inline(always)]
    pub(super) fn begin_step(&self, input: impl FnOnce() -> Input) -> Option<Box<OpenStep>> {
        self.checks_library().then(|| OpenStep::new(&self.raft.raft, input()))
    }

    /// Reports the [`RULES`] that the step has broken.
    #[inline(always)]
    pub(super) fn end_step(&self, step: Option<Box<OpenStep>>, io: &mut Io<Self>) {
        if let Some(step) = step {
            step.check(&self.raft.raft, io);
        }
    }
}

impl OpenStep {
    #[cold]
    fn new(raft: &Raft<LogStore>, input: Input) -> Box<OpenStep> {
        let (term, index) = input.commit;
        let step = Step {
            before: State::of(raft),
            input,
            is_from_member: raft.prs().get(input.from).is_some(),
            is_from_voter: raft.prs().conf().voters().contains(input.from),
            has_committed_entry: term > 0 && raft.raft_log.match_term(index, term),
            ..Step::default()
        };
        Box::new(OpenStep(step, raft.msgs.len()))
    }

    #[cold]
    fn check(&self, raft: &Raft<LogStore>, io: &mut Io<Server>) {
        let (sent, queued) = (&raft.msgs[self.1..], &raft.msgs[..]);
        let step = Step { after: State::of(raft), sent, queued, ..self.0 };
        for (name, _) in RULES.into_iter().filter(|(_, holds)| !holds(&step)) {
            io.gauge(name, 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::raft::eraftpb::Entry;

    fn message(msg_type: MessageType, to: u64) -> Message {
        Message { msg_type, to, ..Message::default() }
    }

    /// A step that changes nothing at n1, which has this role in term 2, and gets a message of n2.
    fn step(role: StateRole, kind: MessageType, term: u64) -> Step<'static> {
        let leader = if role == StateRole::Leader { 1 } else { 3 };
        let state = State { id: 1, term: 2, role, leader, last: (2, 5), ..State::default() };
        let before = State { may_campaign: true, ..state };
        let input = Input { term, last: (2, 5), ..Input::call(kind, 2) };
        let (is_from_member, is_from_voter) = (true, true);
        Step { before, after: before, input, is_from_member, is_from_voter, ..Step::default() }
    }

    fn broken(step: Step<'_>) -> String {
        RULES.iter().filter(|(_, holds)| !holds(&step)).map(|(name, _)| *name).collect()
    }

    #[test]
    fn a_leader_transfers_once_the_target_has_the_log() {
        let asked = step(StateRole::Leader, MsgTransferLeader, 0);
        let begun = |has_log, sent| {
            let after = State { transfer: Some((2, has_log)), ..asked.after };
            Step { after, sent, ..asked }
        };
        let campaign = [message(MsgTimeoutNow, 2)];
        assert_eq!(broken(asked), "misdirected-transfers");
        assert_eq!(broken(Step { is_from_voter: false, ..asked }), "");
        assert_eq!(broken(begun(false, &[])), "");
        assert_eq!(broken(begun(true, &campaign)), "");
        assert_eq!(broken(begun(false, &campaign)), "mistimed-transfers");
        assert_eq!(broken(begun(true, &[])), "mistimed-transfers");
        let before = begun(false, &[]).after;
        let (input, after) = (Input::call(MsgPropose, 1), State { last: (2, 6), ..before });
        assert_eq!(broken(Step { before, input, after, ..asked }), "misdirected-transfers");
    }

    #[test]
    fn only_a_target_with_a_vote_campaigns() {
        let asked = step(StateRole::Follower, MsgTimeoutNow, 2);
        let after = State { term: 3, role: StateRole::Candidate, ..asked.after };
        assert_eq!(broken(asked), "mistimed-transfers");
        assert_eq!(broken(Step { after, ..asked }), "");
        let unmarked = [message(MsgRequestVote, 3)];
        assert_eq!(broken(Step { after, sent: &unmarked, ..asked }), "mistimed-transfers");
        let after = State { may_campaign: false, ..after };
        assert_eq!(broken(Step { after, ..asked }), "wrong-candidacies");
    }

    #[test]
    fn a_pre_vote_needs_a_current_term_and_a_silent_leader() {
        let granted = [message(MsgRequestPreVoteResponse, 2)];
        let asked =
            |term| Step { sent: &granted, ..step(StateRole::Follower, MsgRequestPreVote, term) };
        assert_eq!(broken(asked(3)), "");
        assert_eq!(broken(asked(1)), "wrong-answers-to-candidates");
        let before = State { hears_leader: true, ..asked(3).before };
        assert_eq!(broken(Step { before, ..asked(3) }), "wrong-answers-to-candidates");
        assert_eq!(broken(Step { before, sent: &[], ..asked(3) }), "");
    }

    #[test]
    fn stale_messages_and_gaps_are_reported() {
        let current = step(StateRole::Leader, MsgAppendResponse, 2);
        let commits = Step { after: State { commit: 5, ..current.after }, ..current };
        assert_eq!(broken(commits), "");
        assert_eq!(broken(Step { is_from_member: false, ..commits }), "effects-of-stale-messages");
        for (index, expected) in [(1, ""), (2, "appends-with-gaps")] {
            let entries = vec![Entry { index, ..Entry::default() }].into();
            let sent = [Message { entries, ..message(MsgAppend, 2) }];
            assert_eq!(broken(Step { queued: &sent, ..current }), expected);
        }
    }
}
