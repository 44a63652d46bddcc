//! The facts about a file that every report has: what it holds, and how much its reads can show.

use schism::history::Operation;
use schism::spec::Spec;
use schism::spec::object::{Object, ObjectKind, Op, Value};
use schism::spec::workload::AnyWorkload;
use schism_history::evidence::Evidence;
use schism_history::formats::history_builder::{HistoryBuilder, RecordedHistory, initial_write};
use schism_history::formats::{HistoryReader, KeyNames};
use schism_history::internal::read_back::ReadBack;
use schism_report::explain::format_count;

/// The facts about the file itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadSummary {
    pub operations: u64,
    pub ignored_reads: u64,
    pub evidence: Evidence,
    pub coverage: Coverage,
    pub notes: Vec<String>,
}

/// Which acknowledged writes the reads of a file can show.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Coverage {
    /// Whether some answer shows the effect of a write.
    pub has_seen_write: bool,
    /// Why the reads are too few for a pass.
    pub shortfall: Option<String>,
    /// The writes that a pass says nothing about.
    pub unchecked: Option<String>,
}

/// Number of unread keys that a report names.
const KEYS_SHOWN: usize = 5;

impl ReadSummary {
    /// The summary of a workload. Its checker asks for the reads that it needs.
    pub fn of_recorded(recorded: &RecordedHistory<AnyWorkload>) -> ReadSummary {
        let mut read_back = ReadBack::<AnyWorkload>::new(AnyWorkload::init());
        let mut has_keys = true;
        for operation in &recorded.history.operations {
            let key = AnyWorkload::part(&operation.op);
            has_keys &= key.is_some();
            read_back.add(key.unwrap_or(0), operation);
        }
        let coverage = Coverage {
            has_seen_write: read_back.has_seen_write(),
            shortfall: None,
            unchecked: late_writes_text(&read_back).filter(|_| has_keys),
        };
        ReadSummary::with_coverage(recorded, coverage)
    }

    pub fn of_object(recorded: &RecordedHistory) -> ReadSummary {
        let (operations, initial) = recorded.history.operations.split_at(recorded.operations);
        let mut reads = ObjectReads::after(initial.first().map(|write| &write.op));
        operations.iter().for_each(|operation| reads.add(operation));
        ReadSummary::with_coverage(recorded, reads.coverage(&recorded.names))
    }

    fn with_coverage<S: Spec>(recorded: &RecordedHistory<S>, coverage: Coverage) -> ReadSummary {
        let RecordedHistory { operations, ignored_reads, evidence, .. } = *recorded;
        let notes = recorded.notes.clone();
        ReadSummary { operations: operations as u64, ignored_reads, evidence, coverage, notes }
    }

    pub(crate) fn of_streamed(reader: &HistoryReader<'_>, reads: &ObjectReads) -> ReadSummary {
        let HistoryBuilder { ignored_reads, evidence, .. } = reader.builder;
        ReadSummary {
            operations: reader.operations(),
            ignored_reads,
            evidence,
            coverage: reads.coverage(reader.names()),
            notes: reader.notes(),
        }
    }
}

/// Collects what the reads of an object can show, operation by operation.
pub(crate) struct ObjectReads {
    read_back: ReadBack<Object>,
    kind: Option<ObjectKind>,
    /// Whether a set is read as a whole.
    has_members: bool,
}

impl ObjectReads {
    pub(crate) fn new(kind: Option<ObjectKind>, init: &Value) -> ObjectReads {
        ObjectReads::after((*init != Value::Nil).then(|| initial_write(0, kind, init)).as_ref())
    }

    fn after(initial_write: Option<&Op>) -> ObjectReads {
        let mut state = Object::init();
        if let Some(write) = initial_write {
            Object::apply(&mut state, write);
        }
        ObjectReads { read_back: ReadBack::new(state), kind: None, has_members: false }
    }

    pub(crate) fn add(&mut self, operation: &Operation<Object>) {
        let kind = *self.kind.get_or_insert(operation.op.kind());
        self.has_members |= matches!(operation.op, Op::Members);
        let key = if kind == ObjectKind::Set { None } else { Object::part(&operation.op) };
        self.read_back.add(key.unwrap_or(0), operation);
    }

    pub(crate) const fn memory_bytes(&self) -> u64 {
        self.read_back.memory_bytes()
    }

    /// A counter or set must keep every write, so a pass needs reads of them. Most writes of a
    /// register are overwritten unread, so keys without reads are only named.
    fn coverage(&self, names: &KeyNames) -> Coverage {
        let name = |key: u64| names.replace_in(&format!("k{key}"));
        let (shortfall, unchecked) = match self.kind {
            Some(ObjectKind::Counter | ObjectKind::ListAppend) => {
                (self.read_back.shortfall(&name), late_writes_text(&self.read_back))
            }
            Some(ObjectKind::Set) if self.has_members => {
                let name = |_| "the set".to_owned();
                (self.read_back.shortfall(&name), late_writes_text(&self.read_back))
            }
            Some(ObjectKind::Register) => (None, self.unread_keys_text(&name)),
            _ => (None, None),
        };
        Coverage { has_seen_write: self.read_back.has_seen_write(), shortfall, unchecked }
    }

    fn unread_keys_text(&self, name: &dyn Fn(u64) -> String) -> Option<String> {
        let mut keys = self.read_back.unread_keys();
        let shown: Vec<String> = keys.by_ref().take(KEYS_SHOWN).map(name).collect();
        let more = match keys.count() {
            0 => String::new(),
            more => format!(" and {}", format_count(more as u64, "more key")),
        };
        (!shown.is_empty()).then(|| {
            format!("the writes of {}{more}, which were never read back", shown.join(", "))
        })
    }
}

fn late_writes_text<S: Spec>(read_back: &ReadBack<S>) -> Option<String> {
    let late = read_back.late_writes();
    (late > 0).then(|| format!("{} after the last read", format_count(late, "acknowledged write")))
}
