//! Reports the detailed facts of a Raft node, which a run needs to compare it with the Raft reference model. The
//! durable log reports the others.
//!
//! Some of the library's messages don't exist in Raft itself:
//!
//! - A snapshot means the whole log up to an index.
//! - A heartbeat carries the commit index.
//! - An answer to a heartbeat and a request for a leadership transfer carry only a term.
//! - A pre-vote request carries the commit index, and a refusal the term of the refusing node.
//!   Neither promises anything.

use crate::state_machine::Command;
use ::raft::eraftpb::{Entry, Message, MessageType};
use schism::fact::ProtocolMessage;
use schism::{Fact, Io, Node, NodeId};
use schism_history::internal::hasher::StableHasher;
use schism_reference::fact;
use std::hash::Hasher;

/// Converts an entry into a fact for the reference model.
#[must_use]
pub(crate) fn entry_fact(entry: &Entry) -> fact::Entry {
    let mut hasher = StableHasher::default();
    hasher.write(&entry.data);
    let request = Command::decode(&entry.data).map(|command| command.request);
    fact::Entry { term: entry.term, digest: hasher.finish(), request }
}

/// Reports that a message is about to be sent.
#[cold]
pub(crate) fn report_sent<N: Node>(message: &Message, io: &mut Io<N>) {
    if let Some((term, meaning)) = to_protocol_message(message) {
        io.record_fact(Fact::Sent { to: NodeId::from(message.to), term, message: meaning });
    }
}

/// The meaning of a message that is about to be passed to the library; empty if messages are not
/// recorded.
#[derive(Clone, Copy)]
pub(crate) struct ReceivedMessage(Option<(u64, ProtocolMessage)>);

impl ReceivedMessage {
    /// Translates the message, if messages are recorded.
    #[inline]
    pub(crate) fn new(message: &Message, is_recorded: bool) -> ReceivedMessage {
        ReceivedMessage(if is_recorded { to_protocol_message(message) } else { None })
    }

    /// Reports that the message was handled. `current_term` is the library's term
    /// afterwards: if it is still lower than the message's, the library ignored the message, as it
    /// does with vote requests while it has a leader.
    #[inline]
    pub(crate) fn report_handled<N: Node>(self, from: NodeId, current_term: u64, io: &mut Io<N>) {
        if let Some((term, meaning)) = self.0
            && (term <= current_term || matches!(meaning, ProtocolMessage::Committed { .. }))
        {
            io.record_fact(Fact::Handled { from, term, message: meaning });
        }
    }
}

/// Reports the entries that a leader has added to its log.
#[cold]
pub(crate) fn report_leader_entries<N: Node>(entries: &[Entry], io: &mut Io<N>) {
    for entry in entries {
        io.record_fact(Fact::LeaderAppended { index: entry.index, entry: entry_fact(entry) });
    }
}

/// The term and the meaning of a message; `None` if it has no meaning in Raft.
fn to_protocol_message(message: &Message) -> Option<(u64, ProtocolMessage)> {
    let m = message;
    let meaning = match m.msg_type {
        // Forwarded proposals and read requests of clients have no term.
        _ if m.term == 0 => return None,
        MessageType::MsgRequestVote => ProtocolMessage::VoteRequest {
            last: m.index,
            last_term: m.log_term,
            commit: m.commit,
            commit_term: m.commit_term,
        },
        MessageType::MsgRequestVoteResponse => ProtocolMessage::VoteResponse {
            granted: !m.reject,
            commit: m.commit,
            commit_term: m.commit_term,
        },
        MessageType::MsgRequestPreVoteResponse if m.reject => ProtocolMessage::VoteResponse {
            granted: false,
            commit: m.commit,
            commit_term: m.commit_term,
        },
        MessageType::MsgRequestPreVoteResponse => return None,
        MessageType::MsgRequestPreVote => {
            // A pre-vote request carries the next term, not the sender's own.
            return Some((
                m.term - 1,
                ProtocolMessage::Committed { index: m.commit, term: m.commit_term },
            ));
        }
        MessageType::MsgAppend => {
            let count = m.entries.len() as u64;
            let commit = m.commit.min(m.index + count);
            ProtocolMessage::Append { prev: m.index, prev_term: m.log_term, count, commit }
        }
        MessageType::MsgAppendResponse if m.reject => {
            ProtocolMessage::AppendRejected { prev: m.index }
        }
        MessageType::MsgAppendResponse => ProtocolMessage::AppendAccepted { upto: m.index },
        MessageType::MsgHeartbeat => ProtocolMessage::Heartbeat { commit: m.commit },
        MessageType::MsgSnapshot => {
            let metadata = m.get_snapshot().get_metadata();
            ProtocolMessage::Snapshot { index: metadata.index, term: metadata.term }
        }
        MessageType::MsgReadIndexResp => {
            ProtocolMessage::Committed { index: m.index, term: m.term }
        }
        _ => ProtocolMessage::TermOnly,
    };
    Some((m.term, meaning))
}
