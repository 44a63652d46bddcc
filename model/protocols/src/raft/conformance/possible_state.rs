//! A state that a single node may be in while a real run is checked, and how the facts that the
//! node reports change it.

use std::collections::VecDeque;

use super::StepContext;
use crate::raft::Role;
use crate::raft::guards::{self, Guard, GuardResult, Voter, require};
use schism_history::id::NodeId;
use schism_reference::fact::{Config, Entry, Fact, NodeSet, ProtocolMessage};

/// A state that a node may be in.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct PossibleState {
    /// Its term.
    pub term: u64,
    /// The node that it voted for in its term.
    pub vote: Option<NodeId>,
    /// Whether it is a follower, candidate or leader.
    pub role: Role,
    /// On a candidate, the nodes that voted for it.
    pub votes: NodeSet,
    /// The highest index that it may know to be committed.
    pub commit: u64,
    /// Its log from index 1. Entries that an implementation has compacted stay here.
    pub log: Vec<Entry>,
    /// The last term that it led. `matched` is how far each node's log was known to match its own
    /// in that term.
    pub(super) last_led_term: u64,
    pub(super) matched: Vec<u64>,
    /// The terms in which it was a candidate and may still ask for votes, each with the term and
    /// index of its last entry at that time.
    pub(super) candidacies: Vec<(u64, (u64, u64))>,
    /// The answers that it may still send, oldest first.
    pub(super) pending_answers: VecDeque<PendingAnswer>,
    /// Terms with votes that were not reported durable yet, oldest first.
    pub(super) pending_terms: Vec<(u64, Option<NodeId>)>,
    /// Changes of the log that were not reported durable yet, oldest first.
    pub(super) pending_writes: VecDeque<LogWrite>,
}

/// An answer that a node may still send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PendingAnswer {
    pub(super) to: NodeId,
    /// The term that the answer carries.
    pub(super) term: u64,
    pub(super) answer: AnswerKind,
    /// Number of the node's pending writes that must be durable before it may be sent.
    pub(super) writes_before: usize,
    /// Number of times that it may be sent.
    pub(super) times: usize,
}

/// The content of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum AnswerKind {
    /// The node's log matches the leader's, at most up to this index.
    Appended(u64),
    /// The node's log differs from the leader's at this index.
    Refused(u64),
    /// A vote.
    Vote,
    /// No vote, because of this guard.
    NoVote(Guard),
    /// The other node's term is over.
    TermIsOver,
}

/// A change of a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum LogWrite {
    /// Writes an entry at this index and removes all later ones.
    Entry(u64, Entry),
    /// Replaces the whole log.
    Snapshot(Vec<Entry>),
}

/// Maximum number of pending answers. If there are more, the oldest one is dropped.
const PENDING_ANSWERS_MAX: usize = 256;

impl PossibleState {
    /// Takes the step that the node reported, or returns the guard that forbids it in this state.
    pub(super) fn apply_fact(&mut self, fact: &Fact, mut context: StepContext<'_>) -> GuardResult {
        let context = &mut context;
        match *fact {
            Fact::Handled { from, term, message } => {
                self.handle_message(from, term, message, context);
                Ok(())
            }
            Fact::Sent { to, term, message } => self.check_message(to, term, message, context),
            Fact::BecameCandidate { term } => self.become_candidate(term, context),
            Fact::LeaderAppended { index, entry } => self.append_as_leader(index, entry, context),
            Fact::Elected { term } => {
                require(term == self.term, Guard::OnlyCandidate)?;
                self.become_leader(context)?;
                require(context.reported.term >= term, Guard::DurableFirst)
            }
            Fact::Term { term, vote } => self.check_durable_term(term, vote, context),
            Fact::Appended { index, entry } => self.check_durable_entry(index, entry),
            Fact::Booted { log_last, .. } => self.check_durable_snapshot(log_last),
            Fact::Applied { index, entry, .. } => {
                require(index.checked_sub(1) == Some(context.reported.applied), Guard::ApplyOrder)?;
                self.check_commit(index, context)?;
                require(self.at(index) == Some(&entry), Guard::CommittedBeforeApplied)
            }
            // Some implementations use a new configuration as soon as it is in their log.
            Fact::Configured { index, .. } => require(index <= self.last(), Guard::LogContent),
            Fact::Committed { index } | Fact::Snapshot { index, .. } => {
                self.check_commit(index, context)
            }
            _ => Ok(()),
        }
    }
}

/// Messages that the node handles.
impl PossibleState {
    /// Handles a message that was sent to this node.
    fn handle_message(
        &mut self,
        from: NodeId,
        term: u64,
        message: ProtocolMessage,
        context: &mut StepContext<'_>,
    ) {
        if let ProtocolMessage::Committed { index, term } = message {
            // A commit is valid in every term.
            self.learn_commit(index, term);
        }
        let newer = term > self.term;
        if newer && matches!(message, ProtocolMessage::Committed { .. }) {
            // The sender may lead that term or only be in it, so the node may also stay in its own
            // term.
            context.alternatives.push(self.clone());
        }
        if newer {
            self.enter_term(term, None);
            self.become_follower();
        }
        if term < self.term {
            match message {
                ProtocolMessage::Append { .. }
                | ProtocolMessage::Heartbeat { .. }
                | ProtocolMessage::Snapshot { .. } => {
                    self.add_pending_answer(from, AnswerKind::TermIsOver);
                }
                ProtocolMessage::VoteRequest { .. } => {
                    self.add_pending_answer(from, AnswerKind::NoVote(guards::Guard::CurrentTerm));
                }
                _ => {}
            }
            return;
        }
        match message {
            ProtocolMessage::VoteRequest { last, last_term, commit, commit_term } => {
                self.learn_commit(commit, commit_term);
                self.handle_vote_request(from, term, (last_term, last), context);
            }
            ProtocolMessage::VoteResponse { granted, commit, commit_term } => {
                self.learn_commit(commit, commit_term);
                if granted && self.role == Role::Candidate {
                    self.votes.0 |= [from].into_iter().collect::<NodeSet>().0;
                }
            }
            ProtocolMessage::Append { prev, prev_term, count, commit } => {
                self.step_down_if_candidate();
                self.handle_entries(from, (prev, prev_term), count, commit, context);
            }
            ProtocolMessage::Heartbeat { commit } => {
                self.step_down_if_candidate();
                let log = context.leader_logs.get(&term).map(|(_, log)| log);
                let leaders = log.and_then(|log| log.get((commit as usize).wrapping_sub(1)));
                if let Some(entry) = leaders {
                    self.learn_commit(commit, entry.term);
                }
            }
            ProtocolMessage::Snapshot { index, term } => {
                self.step_down_if_candidate();
                self.handle_snapshot(from, index, term, context);
            }
            ProtocolMessage::AppendAccepted { upto } if self.role == Role::Leader => {
                let matched = &mut self.matched[from.index()];
                *matched = (*matched).max(upto);
            }
            _ => {}
        }
    }

    /// A candidate that hears from the leader of its term becomes a follower.
    fn step_down_if_candidate(&mut self) {
        if self.role == Role::Candidate {
            self.become_follower();
        }
    }

    /// Handles a request for a vote. The node may vote if the guard allows it, but it need not.
    fn handle_vote_request(
        &mut self,
        from: NodeId,
        term: u64,
        last: (u64, u64),
        context: &mut StepContext<'_>,
    ) {
        let free = self.vote.is_none_or(|vote| vote == from);
        let voter = Voter {
            term: self.term,
            can_choose: free,
            role: self.role,
            last_entry: self.last_entry(),
        };
        match guards::can_vote(&voter, term, last) {
            Ok(()) => {
                if self.vote.is_none() {
                    context.alternatives.push(self.clone());
                    self.enter_term(term, Some(from));
                }
                self.add_pending_answer(from, AnswerKind::Vote);
            }
            Err(guard) => self.add_pending_answer(from, AnswerKind::NoVote(guard)),
        }
    }

    /// Handles entries from a leader.
    fn handle_entries(
        &mut self,
        from: NodeId,
        prev: (u64, u64),
        count: u64,
        commit: u64,
        context: &mut StepContext<'_>,
    ) {
        let (prev, prev_term) = prev;
        let Some((_, log)) = context.leader_logs.get(&self.term) else { return };
        if guards::accepts_after(self.term_at(prev), prev_term).is_err() {
            return self.add_pending_answer(from, AnswerKind::Refused(prev));
        }
        let known = self.commit;
        let sent = log.get(prev as usize..(prev + count) as usize).unwrap_or_default();
        let new = (prev + 1..).zip(sent);
        let same =
            |(index, entry): &(u64, &Entry)| !guards::must_write(self.term_at(*index), entry.term);
        let matching = new.take_while(same).count();
        if matching < sent.len() {
            if prev < known {
                // A node may answer a message that starts below its commit index with that index,
                // and ignore the entries.
                let mut ignoring = self.clone();
                ignoring.add_pending_answer(from, AnswerKind::Appended(known));
                context.alternatives.push(ignoring);
            }
            self.log.truncate(prev as usize + matching);
            for entry in &sent[matching..] {
                self.log.push(*entry);
                self.pending_writes.push_back(LogWrite::Entry(self.last(), *entry));
            }
        }
        self.commit = known.max(guards::committed_after_append(prev, count, commit));
        self.add_pending_answer(from, AnswerKind::Appended((prev + count).max(self.commit)));
    }

    /// Handles a leader's snapshot, which replaces the whole log up to an index. If the log already
    /// has the last entry of the snapshot, it stays as it is.
    fn handle_snapshot(
        &mut self,
        from: NodeId,
        index: u64,
        term: u64,
        context: &mut StepContext<'_>,
    ) {
        let Some((_, log)) = context.leader_logs.get(&self.term) else { return };
        // A node that is no member of the snapshot's configuration ignores the snapshot.
        let mut ignoring = self.clone();
        ignoring.add_pending_answer(from, AnswerKind::Appended(ignoring.commit));
        if guards::must_write(self.term_at(index), term) && index > self.commit {
            context.alternatives.push(ignoring);
            self.log = log[..log.len().min(index as usize)].to_vec();
            self.pending_writes.push_back(LogWrite::Snapshot(self.log.clone()));
        }
        self.commit = self.commit.max(index);
        self.add_pending_answer(from, AnswerKind::Appended(self.commit));
    }
}

/// Messages that the node sends.
impl PossibleState {
    /// Checks a message that the node is about to send.
    fn check_message(
        &mut self,
        to: NodeId,
        term: u64,
        message: ProtocolMessage,
        context: &mut StepContext<'_>,
    ) -> GuardResult {
        match message {
            ProtocolMessage::VoteRequest { last, last_term, commit, commit_term } => {
                let candidacy = self.candidacies.iter().find(|(of, _)| *of == term);
                let (_, end) = candidacy.ok_or(Guard::OnlyCandidate)?;
                require(*end == (last_term, last), Guard::LogContent)?;
                require(context.reported.term >= term, Guard::DurableFirst)?;
                self.check_commit_claim(commit, commit_term, context)
            }
            ProtocolMessage::VoteResponse { granted, commit, commit_term } => {
                if granted {
                    self.check_vote(to, term, context)?;
                } else {
                    // A refusal says nothing except the term.
                    require(context.reported.term == term, Guard::CurrentTerm)?;
                }
                self.check_commit_claim(commit, commit_term, context)
            }
            ProtocolMessage::Append { prev, prev_term, count, commit } => {
                self.check_leader_message(term, context)?;
                let log = context.leader_logs.get(&term).map_or(&[][..], |(_, log)| log);
                let at = |index: u64| log.get((index as usize).wrapping_sub(1));
                let below = if prev == 0 { Some(0) } else { at(prev).map(|entry| entry.term) };
                require(below == Some(prev_term), Guard::LogContent)?;
                require(prev.saturating_add(count) <= log.len() as u64, Guard::LogContent)?;
                self.check_commit(commit, context)
            }
            ProtocolMessage::Heartbeat { commit } => {
                self.check_leader_message(term, context)?;
                let known = self.matched.get(to.index()).is_some_and(|upto| *upto >= commit);
                require(known && self.last_led_term == term, Guard::KnownToNode)?;
                self.check_commit(commit, context)
            }
            ProtocolMessage::Snapshot { index, term: of } => {
                self.check_leader_message(term, context)?;
                require(self.term_at(index) == Some(of), Guard::LogContent)?;
                self.check_commit(index, context)
            }
            ProtocolMessage::Committed { index, term: of } => {
                self.require_current_term(term, context)?;
                self.check_commit_claim(index, of, context)
            }
            ProtocolMessage::AppendAccepted { upto } => {
                self.check_answer(to, term, context, |answer| match answer {
                    AnswerKind::Appended(most) => require(upto <= most, Guard::KnownToNode),
                    AnswerKind::TermIsOver => require(upto == 0, Guard::KnownToNode),
                    _ => Err(Guard::AnswersRequest),
                })
            }
            ProtocolMessage::AppendRejected { prev } => {
                self.check_answer(to, term, context, |answer| match answer {
                    AnswerKind::Refused(at) => require(at == prev, Guard::LogContent),
                    AnswerKind::TermIsOver => Ok(()),
                    _ => Err(Guard::AnswersRequest),
                })
            }
            ProtocolMessage::TermOnly => self.require_current_term(term, context),
        }
    }

    /// Checks that the term is the node's durable one, or the last that it led.
    fn require_current_term(&self, term: u64, context: &StepContext<'_>) -> GuardResult {
        let is_current = context.reported.term == term || self.last_led_term == term;
        require(is_current, Guard::CurrentTerm)
    }

    /// Checks that the node leads this term, or led it when it created the message: a message may
    /// leave after the leader has stepped down.
    fn check_leader_message(&mut self, term: u64, context: &mut StepContext<'_>) -> GuardResult {
        if self.role == Role::Candidate && self.term == term {
            self.become_leader(context)?;
        }
        require(self.last_led_term == term, Guard::OnlyLeader)?;
        // A node that is a majority by itself may lead before its term is durable. If a crash makes
        // it start this term again, its first entry is the same.
        require(context.reported.term >= term || context.is_alone(), Guard::DurableFirst)
    }

    /// Checks a commit index that the node sends, and the term of the entry there.
    fn check_commit_claim(
        &mut self,
        commit: u64,
        term: u64,
        context: &StepContext<'_>,
    ) -> GuardResult {
        if commit == 0 {
            return Ok(());
        }
        self.check_commit(commit, context)?;
        require(self.term_at(commit) == Some(term), Guard::LogContent)
    }

    fn check_vote(&mut self, to: NodeId, term: u64, context: &StepContext<'_>) -> GuardResult {
        self.check_answer(to, term, context, |answer| match answer {
            AnswerKind::Vote => Ok(()),
            AnswerKind::NoVote(guard) => Err(guard),
            _ => Err(Guard::AnswersRequest),
        })?;
        let reported = (context.reported.term, context.reported.vote);
        require(reported.0 > term || reported == (term, Some(to)), Guard::DurableFirst)
    }

    /// Checks that the node may still send this answer. Older pending answers are dropped, since
    /// they will not be sent any more.
    fn check_answer(
        &mut self,
        to: NodeId,
        term: u64,
        context: &StepContext<'_>,
        fits: impl Fn(AnswerKind) -> GuardResult,
    ) -> GuardResult {
        let theirs = |pending: &&PendingAnswer| pending.to == to;
        let place = self.pending_answers.iter().position(|pending| {
            pending.to == to && pending.term == term && fits(pending.answer).is_ok()
        });
        let Some(place) = place else {
            // Return the guard that forbids the newest answer that may have been meant.
            let near = self.pending_answers.iter().rev().filter(theirs);
            let kinds =
                |pending: &&PendingAnswer| fits(pending.answer) != Err(Guard::AnswersRequest);
            let guard = match near.clone().find(kinds).or_else(|| near.clone().next()) {
                Some(pending) if fits(pending.answer).is_ok() => Guard::CurrentTerm,
                Some(pending) => fits(pending.answer).err().unwrap_or(Guard::AnswersRequest),
                None => Guard::AnswersRequest,
            };
            return Err(guard);
        };
        require(
            context.reported.term >= term && self.pending_answers[place].writes_before == 0,
            Guard::DurableFirst,
        )?;
        self.pending_answers.drain(..place);
        match self.pending_answers.front_mut() {
            Some(pending) if pending.times > 1 => pending.times -= 1,
            _ => drop(self.pending_answers.pop_front()),
        }
        Ok(())
    }
}

/// Reports of what is on the disk.
impl PossibleState {
    /// The log that a restart finds, if `matches_disk` accepts one. The candidates are the
    /// durable log alone, and the durable log with any number of later writes, in order.
    pub(super) fn log_after_restart(
        &self,
        durable: &[Entry],
        matches_disk: impl Fn(&[Entry]) -> bool,
    ) -> Option<Vec<Entry>> {
        let mut log = durable.to_vec();
        for write in &self.pending_writes {
            if matches_disk(&log) {
                return Some(log);
            }
            match write {
                LogWrite::Entry(index, entry) => {
                    log.truncate(*index as usize - 1);
                    log.push(*entry);
                }
                LogWrite::Snapshot(whole) => log.clone_from(whole),
            }
        }
        matches_disk(&log).then_some(log)
    }

    /// Checks a term and vote that were reported durable.
    fn check_durable_term(
        &mut self,
        term: u64,
        vote: Option<NodeId>,
        context: &StepContext<'_>,
    ) -> GuardResult {
        if let Some(place) = self.pending_terms.iter().position(|known| *known == (term, vote)) {
            self.pending_terms.drain(..=place);
            return Ok(());
        }
        let again = (term, vote) == (context.reported.term, context.reported.vote);
        let asked = |pending: &&PendingAnswer| Some(pending.to) == vote && pending.term == term;
        let guard = match vote {
            Some(node) if node == context.node => Guard::NextTerm,
            Some(_) => {
                match self.pending_answers.iter().rev().find(asked).map(|pending| pending.answer) {
                    Some(AnswerKind::NoVote(guard)) => guard,
                    _ => Guard::OneVote,
                }
            }
            None => Guard::CurrentTerm,
        };
        require(again, guard)
    }

    /// Checks an entry that was reported durable. Earlier writes that are not durable must have
    /// been replaced by it.
    fn check_durable_entry(&mut self, index: u64, entry: Entry) -> GuardResult {
        let this = LogWrite::Entry(index, entry);
        let place =
            self.pending_writes.iter().position(|write| *write == this).ok_or(Guard::LogContent)?;
        let replaced = |write: &LogWrite| matches!(write, LogWrite::Entry(at, _) if *at >= index);
        require(self.pending_writes.iter().take(place).all(replaced), Guard::AppendAtEnd)?;
        self.finish_writes(place + 1);
        Ok(())
    }

    /// The log after the snapshot that ends at index `last`, if such a snapshot was received.
    pub(super) fn log_after_snapshot(&self, last: u64) -> Option<Vec<Entry>> {
        self.pending_writes.iter().find_map(|write| match write {
            LogWrite::Snapshot(log) if log.len() as u64 == last => Some(log.clone()),
            _ => None,
        })
    }

    /// Checks a snapshot from another node that was reported durable. The log ends with it.
    fn check_durable_snapshot(&mut self, last: u64) -> GuardResult {
        let this =
            |write: &LogWrite| matches!(write, LogWrite::Snapshot(log) if log.len() as u64 == last);
        let place = self.pending_writes.iter().position(this).ok_or(Guard::DurableAfterRestart)?;
        self.finish_writes(place + 1);
        Ok(())
    }
}

/// Operations that the handlers above share.
impl PossibleState {
    /// The entry at an index, if there is one.
    #[inline]
    #[must_use]
    pub fn at(&self, index: u64) -> Option<&Entry> {
        self.log.get((index as usize).wrapping_sub(1))
    }

    /// The term of the entry at an index, if there is one; 0 for index 0.
    #[inline]
    fn term_at(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { self.at(index).map(|entry| entry.term) }
    }

    /// The index of its last entry.
    #[inline]
    #[must_use]
    pub fn last(&self) -> u64 {
        self.log.len() as u64
    }

    /// The term and the index of its last entry.
    #[inline]
    pub(in crate::raft) fn last_entry(&self) -> (u64, u64) {
        (self.log.last().map_or(0, |entry| entry.term), self.last())
    }

    /// Enters a term, or changes its vote within a term.
    fn enter_term(&mut self, term: u64, vote: Option<NodeId>) {
        (self.term, self.vote) = (term, vote);
        self.pending_terms.push((term, vote));
    }

    /// Becomes a follower.
    fn become_follower(&mut self) {
        (self.role, self.votes) = (Role::Follower, NodeSet::default());
    }

    /// Becomes a candidate for this term.
    fn become_candidate(&mut self, term: u64, context: &StepContext<'_>) -> GuardResult {
        require(term == self.term + 1, Guard::NextTerm)?;
        // A leader that has lost its quorum becomes a follower without reporting it.
        if self.role == Role::Leader {
            self.become_follower();
        }
        guards::can_campaign(self.role)?;
        self.enter_term(term, Some(context.node));
        (self.role, self.votes) = (Role::Candidate, [context.node].into_iter().collect());
        self.candidacies.retain(|(of, _)| *of >= context.reported.term);
        self.candidacies.push((term, self.last_entry()));
        Ok(())
    }

    /// Becomes leader of its term if it has the votes. Does nothing if it is leader already.
    fn become_leader(&mut self, context: &mut StepContext<'_>) -> GuardResult {
        if self.role == Role::Leader {
            return Ok(());
        }
        guards::can_lead(self.role, self.votes, context.config)?;
        // A candidate's log must be durable before it asks for votes.
        require(self.pending_writes.is_empty(), Guard::DurableFirst)?;
        let (leader, log) =
            context.leader_logs.entry(self.term).or_insert((context.node, Vec::new()));
        require(*leader == context.node, Guard::Quorum)?;
        // A sole voter may have led this term before a crash took the term and its entries.
        log.clone_from(&self.log);
        self.become_follower();
        (self.role, self.last_led_term) = (Role::Leader, self.term);
        self.matched.clear();
        self.matched.resize(context.nodes, 0);
        Ok(())
    }

    /// Appends a new entry as leader.
    fn append_as_leader(
        &mut self,
        index: u64,
        entry: Entry,
        context: &mut StepContext<'_>,
    ) -> GuardResult {
        if self.role == Role::Candidate {
            self.become_leader(context)?;
        }
        guards::require_leader(self.role)?;
        require(index == self.last() + 1 && entry.term == self.term, Guard::AppendAtEnd)?;
        self.log.push(entry);
        self.pending_writes.push_back(LogWrite::Entry(index, entry));
        if let Some((_, log)) = context.leader_logs.get_mut(&self.term)
            && log.len() as u64 + 1 == index
        {
            log.push(entry);
        }
        Ok(())
    }

    /// Checks that the node can know this index to be committed: it learned of it before, or it is
    /// leader and a majority has the entry.
    fn check_commit(&mut self, index: u64, context: &StepContext<'_>) -> GuardResult {
        if index <= self.commit {
            return Ok(());
        }
        require(self.role == Role::Leader, Guard::KnownToNode)?;
        let of = self.at(index).ok_or(Guard::LogContent)?.term;
        let mut holders = self.holders(index);
        if context.reported.last() >= index {
            holders.0 |= [context.node].into_iter().collect::<NodeSet>().0;
        }
        guards::can_commit(self.term, of, holders, context.config)?;
        self.commit = index;
        Ok(())
    }

    /// The other nodes that are known to have the leader's log up to an index.
    fn holders(&self, index: u64) -> NodeSet {
        let places = (0..self.matched.len()).filter(|place| self.matched[*place] >= index);
        places.map(NodeId::from_index).collect()
    }

    /// The highest index that the node may know to be committed, reported or not, if its whole log
    /// is durable.
    pub(super) fn known_commit(&self, node: NodeId, config: &Config) -> u64 {
        let me: NodeSet = [node].into_iter().collect();
        let committed = |index: &u64| {
            let holders = NodeSet(self.holders(*index).0 | me.0);
            self.term_at(*index)
                .is_some_and(|of| guards::can_commit(self.term, of, holders, config).is_ok())
        };
        let leads = self.role == Role::Leader;
        let more = (self.commit + 1..=self.last()).rev().filter(|_| leads).find(committed);
        more.unwrap_or(self.commit)
    }

    /// Learns from a message that the log is committed up to the entry with this index and term.
    fn learn_commit(&mut self, index: u64, term: u64) {
        if index > self.commit && self.term_at(index) == Some(term) {
            self.commit = index;
        }
    }

    /// Adds an answer that the node may send from now on.
    fn add_pending_answer(&mut self, to: NodeId, answer: AnswerKind) {
        if self.pending_answers.len() == PENDING_ANSWERS_MAX {
            self.pending_answers.pop_front();
        }
        // The answer that a term is over does not depend on the log.
        let rests_on = if answer == AnswerKind::TermIsOver { 0 } else { self.pending_writes.len() };
        let pending =
            PendingAnswer { to, term: self.term, answer, writes_before: rests_on, times: 1 };
        match self.pending_answers.back_mut() {
            Some(last) if *last == (PendingAnswer { times: last.times, ..pending }) => {
                last.times += 1;
            }
            _ => self.pending_answers.push_back(pending),
        }
    }

    /// Records that the oldest `count` writes are durable.
    fn finish_writes(&mut self, count: usize) {
        self.pending_writes.drain(..count);
        for pending in &mut self.pending_answers {
            pending.writes_before = pending.writes_before.saturating_sub(count);
        }
    }
}
