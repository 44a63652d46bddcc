//! The places at which a mutant can differ from the correct Raft adapter.
//!
//! A server holds an `Option<Box<dyn Hooks>>`, which implements [`Hooks`] itself. The correct
//! server has `None`, and pays one predictable branch for each hook. A mutant overrides one or two
//! methods, so each planted bug is in one place.

use super::Config;
use super::log_store::Recovered;
use super::state_machine::StateMachine;
use ::raft::eraftpb::{ConfChangeV2, Entry, Message};
use schism::durable_log::HardState;

/// Defines the trait [`Hooks`], and implements it for `Option<Box<dyn Hooks>>`. `None` uses the
/// default bodies without a virtual call.
macro_rules! define_hooks {
    ($(
        $(#[$doc:meta])*
        fn $name:ident(&self $(, $argument:ident: $type:ty)*) $(-> $result:ty)? $default:block
    )*) => {
        /// Overridable decisions of the adapter. Each default is what a correct server does.
        #[allow(unused_variables)]
        pub(crate) trait Hooks: 'static {
            $(
                $(#[$doc])*
                #[inline]
                fn $name(&self $(, $argument: $type)*) $(-> $result)? $default
            )*
        }

        impl Hooks for Option<Box<dyn Hooks>> {
            $(
                #[inline]
                fn $name(&self $(, $argument: $type)*) $(-> $result)? {
                    match self {
                        None => Correct.$name($($argument),*),
                        Some(mutant) => mutant.$name($($argument),*),
                    }
                }
            )*
        }
    };
}

/// Overrides nothing.
struct Correct;

impl Hooks for Correct {}

define_hooks! {
    /// Changes the configuration of the server.
    fn configure(&self, config: &mut Config) {}

    /// Whether a restarted server syncs what it has read from its disk.
    fn syncs_recovered(&self) -> bool {
        true
    }

    /// Changes what a restarted server has read from its disk.
    fn alter_recovered(&self, recovered: &mut Recovered) {}

    /// Changes an outgoing message; returns false to drop it. `commit` is the sender's commit
    /// index.
    fn alter_message(&self, message: &mut Message, commit: u64) -> bool {
        true
    }

    /// Changes the hard state before it is written.
    fn alter_hard_state(&self, state: &mut HardState) {}

    /// Whether to write an entry to a log that ends at index `last`.
    fn writes_entry(&self, entry: &Entry, last: u64) -> bool {
        true
    }

    /// Whether to sync after a write. `required` is set if the library requires it, `state` if the
    /// term or the vote has changed.
    fn syncs_write(&self, required: bool, state: bool) -> bool {
        required
    }

    /// Whether messages that depend on an asynchronous write wait for its sync.
    fn answers_await_sync(&self) -> bool {
        true
    }

    /// Whether the library learns that a write is durable after its sync, and not before.
    fn durable_when_synced(&self) -> bool {
        true
    }

    /// The number of the last write to treat as durable after a sync that covered writes up to
    /// `upto`.
    fn durable_up_to(&self, upto: u64) -> u64 {
        upto
    }

    /// Whether the server syncs another node's snapshot before it continues, even if other writes
    /// are asynchronous.
    fn syncs_snapshot_first(&self) -> bool {
        true
    }

    /// Whether a node that is the only voter waits for its disk before it leads, although the
    /// library doesn't.
    fn guards_sole_voter(&self) -> bool {
        true
    }

    /// Changes the committed entries before they are applied.
    fn alter_batch(&self, entries: &mut [Entry]) {}

    /// Whether to apply the committed entry at this index.
    fn applies_entry(&self, index: u64, leads: bool) -> bool {
        true
    }

    /// Whether the map is kept on disk across restarts, but without sessions and without its
    /// applied index.
    fn persists_state_machine(&self) -> bool {
        false
    }

    /// Whether a write is answered as soon as it is proposed.
    fn answers_on_proposal(&self) -> bool {
        false
    }

    /// The state that is stored in a snapshot.
    fn snapshot_data(&self, machine: &StateMachine) -> Vec<u8> {
        machine.encode()
    }

    /// Added to the index of a snapshot.
    fn snapshot_index_offset(&self) -> u64 {
        0
    }

    /// Whether a leader ignores writes while it hasn't heard from some voter recently.
    fn requires_all_voters(&self) -> bool {
        false
    }

    /// Whether a leader answers a write as soon as one follower has it.
    fn answers_on_first_ack(&self) -> bool {
        false
    }

    /// Whether a read is answered from local state at once.
    fn reads_locally(&self, leads: bool) -> bool {
        false
    }

    /// Whether the server gives each read request from another node a context of its own.
    fn renames_read_requests(&self) -> bool {
        true
    }

    /// Whether a client gets a refusal if the library drops its write.
    fn refuses_dropped(&self) -> bool {
        true
    }

    /// Whether a leader leaves a joint configuration in which it is the only voter of both halves.
    fn leaves_sole_voter_joint(&self) -> bool {
        true
    }

    /// The index up to which reads may be answered. `applied` is the index of the state machine,
    /// `waiting` that of the last committed entry that waits for it (0 if none does).
    fn readable_index(&self, applied: u64, waiting: u64) -> u64 {
        applied
    }

    /// Whether a membership change waits until the previous one has been applied.
    fn one_change_at_a_time(&self) -> bool {
        true
    }

    /// Whether the commit index is made durable when a membership change is committed.
    fn persists_change_commit(&self) -> bool {
        true
    }

    /// Whether a crash keeps the entries and the hard state of a write together, if the membership
    /// can change.
    fn writes_atomically(&self) -> bool {
        true
    }

    /// Whether a leader commits entries of earlier terms by counting replicas (Raft thesis 3.6.2
    /// forbids that).
    fn commits_any_term(&self) -> bool {
        false
    }

    /// Whether a follower rejects an append whose first entry conflicts with its log.
    fn rejects_conflicting_append(&self) -> bool {
        false
    }

    /// The changes to apply for one committed membership change.
    fn split_change(&self, change: ConfChangeV2) -> Vec<ConfChangeV2> {
        vec![change]
    }
}
