//! Counts, for each key, the acknowledged writes that no read could have shown. A system that lost
//! them would have given the same answers.

use crate::history::{Operation, Outcome};
use crate::linearizability::index_table::IndexTable;
use crate::numbers::format_count;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};

/// Which writes were read back. It takes a few bytes for each key, and none for an operation.
pub struct ReadBack<S: Spec> {
    initial: S::State,
    keys: Vec<KeyReads>,
    table: IndexTable,
    has_seen_write: bool,
}

/// The writes and reads of one key. Moments are positions in the order of events.
struct KeyReads {
    key: u64,
    acknowledged: u64,
    first_acknowledgement: u64,
    /// Whether a read began after a write was acknowledged, or saw the effect of one.
    is_read_back: bool,
    /// The last answer to a read.
    last_answer: u64,
    /// Number of acknowledged writes that began after it, and the first acknowledgement of these.
    late: u64,
    first_late_acknowledgement: u64,
    /// Whether a read that began after that acknowledgement got no answer or was refused.
    has_failed_read: bool,
}

/// A key has too little evidence if more than one in this many writes came after its last read.
const LATE_ONE_IN: u64 = 10;

impl<S: Spec> ReadBack<S> {
    /// Begins with no operations. Each key has the state `initial` before its first one.
    #[must_use]
    pub fn new(initial: S::State) -> ReadBack<S> {
        let table = IndexTable::with_capacity(0);
        ReadBack { initial, keys: Vec::new(), table, has_seen_write: false }
    }

    /// Counts an operation on a key. Operations must be added in the order of their calls.
    pub fn add(&mut self, key: u64, operation: &Operation<S>) {
        let is_read = S::is_read(&operation.op);
        let index = self.index(key);
        let reads = &mut self.keys[index];
        let call = operation.invoked.order;
        let end = operation.completed.order;
        let Outcome::Ok(answer) = &operation.outcome else {
            reads.has_failed_read |= is_read && reads.first_late_acknowledgement < call;
            return;
        };
        if !(self.has_seen_write && reads.is_read_back) {
            let access = S::register_access(&operation.op, Some(answer));
            let is_blind = matches!(access, Some(RegisterAccess::Write(_)));
            let initial_answer = || S::apply(&mut self.initial.clone(), &operation.op);
            let is_new = !is_blind && !S::is_same_answer(&operation.op, &initial_answer(), answer);
            let shows_state = is_read || access.is_some() && !is_blind;
            self.has_seen_write |= is_new;
            reads.is_read_back |= is_new || shows_state && reads.first_acknowledgement < call;
        }
        if is_read {
            reads.last_answer = reads.last_answer.max(end);
            reads.late = 0;
            reads.first_late_acknowledgement = u64::MAX;
            reads.has_failed_read = false;
            return;
        }
        reads.acknowledged += 1;
        reads.first_acknowledgement = reads.first_acknowledgement.min(end);
        if reads.last_answer <= call {
            reads.late += 1;
            reads.first_late_acknowledgement = reads.first_late_acknowledgement.min(end);
        }
    }

    fn index(&mut self, key: u64) -> usize {
        let keys = &self.keys;
        let is_key = |at: u32| keys[at as usize].key == key;
        let key_of = |at: u32| (0, Some(keys[at as usize].key));
        let new = keys.len();
        if let Some(known) = self.table.find(0, Some(key), is_key) {
            return known as usize;
        }
        self.table.find_or_insert(0, Some(key), new as u32, is_key, key_of);
        self.keys.push(KeyReads {
            key,
            acknowledged: 0,
            first_acknowledgement: u64::MAX,
            is_read_back: false,
            last_answer: 0,
            late: 0,
            first_late_acknowledgement: u64::MAX,
            has_failed_read: false,
        });
        new
    }

    /// Whether some answer differs from the one that the initial state gives.
    #[must_use]
    pub const fn has_seen_write(&self) -> bool {
        self.has_seen_write
    }

    /// The keys with acknowledged writes of which none was read back.
    pub fn unread_keys(&self) -> impl Iterator<Item = u64> {
        self.keys.iter().filter(|of| of.acknowledged > 0 && !of.is_read_back).map(|of| of.key)
    }

    /// Number of acknowledged writes that began after the last read of their key had ended.
    #[must_use]
    pub fn late_writes(&self) -> u64 {
        self.keys.iter().map(|of| of.late).sum()
    }

    /// Why the reads are too few for an object that must keep every write, such as a set, if they
    /// are. Some key was never read back; or writes came after its last answered read, and they are
    /// more than a tenth, or a later read failed.
    #[must_use]
    pub fn shortfall(&self, name: &dyn Fn(u64) -> String) -> Option<String> {
        self.keys.iter().find_map(|of| {
            let is_unread = of.acknowledged > 0 && !of.is_read_back;
            let are_many = of.late * LATE_ONE_IN > of.acknowledged;
            let unread = if is_unread { of.acknowledged } else { of.late };
            (is_unread || are_many || of.has_failed_read).then(|| {
                let writes = format_count(unread, "acknowledged write");
                let verb = if unread == 1 { "was" } else { "were" };
                let cause = if of.has_failed_read { ": its last read did not succeed" } else { "" };
                format!("{writes} of {} {verb} never read back{cause}", name(of.key))
            })
        })
    }

    /// The approximate number of bytes that the counts take.
    #[must_use]
    pub const fn memory_bytes(&self) -> u64 {
        (self.keys.len() * 2 * size_of::<KeyReads>()) as u64
    }
}
