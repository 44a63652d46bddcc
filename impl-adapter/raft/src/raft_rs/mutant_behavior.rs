//! Deliberately wrong behaviour of the Raft server. The hooks of mutants switch it on; the correct
//! server never runs this code.

use super::Server;
use crate::state_machine::{Command, StateMachine};
use ::raft::eraftpb::{Message, MessageType};
use schism::Io;

/// File of a persistent state machine. For each applied command it has the log index, the length of
/// the encoded command, and the command.
const STATE: &str = "state";

impl Server {
    /// Answers all writes that one follower has acknowledged, whether they are committed or not.
    #[cold]
    pub(super) fn answer_on_first_ack(&mut self, message: &Message, io: &mut Io<Self>) {
        let is_ack = message.msg_type == MessageType::MsgAppendResponse && !message.reject;
        if !is_ack || !self.leads() || message.term != self.raft.raft.term {
            return;
        }
        let log = self.raft.store().log.entries();
        let base = self.raft.store().log.base().index;
        let offset = |index: u64| index.saturating_sub(base) as usize;
        let new = offset(self.applied)..log.len().min(offset(message.index));
        let commands = log.get(new).unwrap_or_default();
        let commands: Vec<Command> =
            commands.iter().filter_map(|e| Command::decode(&e.data)).collect();
        let mut machine = self.machine.clone();
        for command in commands {
            let result = machine.apply(&command);
            self.answer(command.request, result, io);
        }
    }

    /// Commits what a majority has, whatever its term.
    #[cold]
    pub(super) fn commit_any_term(&mut self) {
        if self.leads() {
            let majority_index = self.raft.raft.mut_prs().maximal_committed_index().0;
            self.raft.raft.raft_log.commit_to(majority_index);
        }
    }

    /// Makes an append invalid if its first entry conflicts with the log, so that the library
    /// rejects it.
    #[cold]
    pub(super) fn invalidate_conflicting_append(&self, message: &mut Message) {
        let first = message.entries.first().map(|entry| (entry.index, entry.term));
        if let (MessageType::MsgAppend, Some((index, term))) = (message.msg_type, first) {
            let own = self.raft.raft.raft_log.term(index).unwrap_or_default();
            if own != 0 && own != term {
                message.log_term = u64::MAX;
            }
        }
    }

    /// Whether the last quorum check was more than three heartbeats ago and some other member has
    /// been silent since.
    #[cold]
    pub(super) fn has_silent_member(&self) -> bool {
        let raft = &self.raft.raft;
        let a_while = 3 * raft.heartbeat_timeout();
        raft.election_elapsed > a_while
            && raft.prs().iter().any(|(id, progress)| *id != raft.id && !progress.recent_active)
    }

    /// Stores an applied command, so that the map survives a restart.
    #[cold]
    pub(super) fn persist_command(index: u64, command: &[u8], io: &mut Io<Self>) {
        let mut bytes = index.to_le_bytes().to_vec();
        bytes.push(command.len() as u8);
        bytes.extend_from_slice(command);
        io.disk().append(STATE, &bytes);
        io.disk().sync(STATE);
    }

    /// Restores the stored map, and the log index up to which it was applied.
    #[cold]
    pub(super) fn restore_state_machine(io: &mut Io<Self>) -> (StateMachine, u64) {
        let mut stored = io.disk().read(STATE);
        let (mut machine, mut applied) = (StateMachine::default(), 0);
        while let Some((index, rest)) = stored.split_first_chunk::<8>()
            && let Some((length, rest)) = rest.split_first()
            && let Some((bytes, rest)) = rest.split_at_checked(usize::from(*length))
        {
            if let Some(command) = Command::decode(bytes) {
                machine.apply(&command);
            }
            (stored, applied) = (rest, u64::from_le_bytes(*index));
        }
        machine.clear_sessions();
        (machine, applied)
    }
}
