//! Encodes the changes of a durable log as records, and recovers them up to the first incomplete one.
//!
//! Each record has its length and a checksum, so a tail that a power loss has torn is detected.

use super::{Contents, HardState, LogFormat, Position};
use crate::NodeId;
use schism_history::internal::hasher::StableHasher;
use std::hash::Hasher;

/// The first byte of a record.
const STATE: u8 = 1;
const ENTRY: u8 = 2;
/// Has the new base. If that is the snapshot's own index, the snapshot replaces the whole log.
const SNAPSHOT: u8 = 3;
const JOINED: u8 = 4;
const TRUNCATION: u8 = 5;
/// Like [`SNAPSHOT`], but the entries after the base always stay.
const COMPACTION: u8 = 6;

/// The size of the length and the checksum in front of each record.
const HEADER: usize = 8;

/// Appends a record: the length and the checksum of its content, and then the content.
pub fn append_record(bytes: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; HEADER]);
    content(bytes);
    let length = (bytes.len() - start - HEADER) as u32;
    let sum = checksum(&bytes[start + HEADER..]);
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
    bytes[start + 4..start + HEADER].copy_from_slice(&sum.to_le_bytes());
}

/// The content of the first record; `None` if it is incomplete or corrupt, or if there is none.
#[must_use]
pub fn first_record(bytes: &[u8]) -> Option<&[u8]> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    let (sum, rest) = rest.split_first_chunk::<4>()?;
    let content = rest.get(..u32::from_le_bytes(*length) as usize)?;
    (checksum(content) == u32::from_le_bytes(*sum)).then_some(content)
}

/// It only has to detect accidental damage.
fn checksum(content: &[u8]) -> u32 {
    let mut hasher = StableHasher::new(0x3a1);
    hasher.write(content);
    let sum = hasher.finish();
    (sum ^ (sum >> 32)) as u32
}

pub(super) fn write_numbers(bytes: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| bytes.extend_from_slice(&number.to_le_bytes()));
}

/// The numbers at the start of the bytes, and the rest.
pub(super) fn read_numbers<const COUNT: usize>(mut bytes: &[u8]) -> Option<([u64; COUNT], &[u8])> {
    let mut numbers = [0; COUNT];
    for number in &mut numbers {
        let (first, rest) = bytes.split_first_chunk::<8>()?;
        (*number, bytes) = (u64::from_le_bytes(*first), rest);
    }
    Some((numbers, bytes))
}

fn add(bytes: &mut Vec<u8>, kind: u8, numbers: &[u64], rest: impl FnOnce(&mut Vec<u8>)) {
    append_record(bytes, |bytes| {
        bytes.push(kind);
        write_numbers(bytes, numbers);
        rest(bytes);
    });
}

pub(super) fn add_state(bytes: &mut Vec<u8>, state: HardState) {
    add(bytes, STATE, &[state.term, state.vote.map_or(0, u64::from), state.commit], |_| {});
}

pub(super) fn add_entry<F: LogFormat>(bytes: &mut Vec<u8>, entry: &F::Entry) {
    add(bytes, ENTRY, &[], |bytes| F::encode_entry(entry, bytes));
}

pub(super) fn add_truncation(bytes: &mut Vec<u8>, last_index: u64) {
    add(bytes, TRUNCATION, &[last_index], |_| {});
}

/// Without a base, the snapshot replaces the whole log.
pub(super) fn add_snapshot<F: LogFormat>(
    bytes: &mut Vec<u8>,
    snapshot: &F::Snapshot,
    base: Option<Position>,
) {
    let own = F::summary(snapshot).position;
    let kind = if base.is_some_and(|base| base.index == own.index) { COMPACTION } else { SNAPSHOT };
    let Position { index, term } = base.unwrap_or(own);
    add(bytes, kind, &[index, term], |bytes| F::encode_snapshot(snapshot, bytes));
}

/// Makes one record of all, so that a crash keeps all of them or none.
pub(super) fn join(bytes: &mut Vec<u8>) {
    if !bytes.is_empty() {
        let records = std::mem::take(bytes);
        add(bytes, JOINED, &[], |bytes| bytes.extend_from_slice(&records));
    }
}

/// Applies the complete records at the start of `bytes`, and returns their total length.
pub(super) fn recover<F: LogFormat>(bytes: &[u8], contents: &mut Contents<F>) -> usize {
    let mut whole = 0;
    while let Some(content) = first_record(&bytes[whole..])
        && apply(content, contents).is_some()
    {
        whole += HEADER + content.len();
    }
    whole
}

/// Returns `None` if the record is invalid: its kind is unknown, or its entry would leave a gap.
fn apply<F: LogFormat>(record: &[u8], contents: &mut Contents<F>) -> Option<()> {
    match record.split_first()? {
        (&STATE, rest) => {
            let ([term, vote, commit], _) = read_numbers(rest)?;
            let vote = (vote != 0).then(|| NodeId::from(vote));
            contents.state = HardState { term, vote, commit };
        }
        (&ENTRY, rest) => contents.append(F::decode_entry(rest)?)?,
        (&TRUNCATION, rest) => contents.truncate(read_numbers::<1>(rest)?.0[0]),
        (&kind @ (SNAPSHOT | COMPACTION), rest) => {
            let ([index, term], rest) = read_numbers(rest)?;
            let snapshot = F::decode_snapshot(rest)?;
            let keeps_entries = kind == COMPACTION || index != F::summary(&snapshot).position.index;
            contents.replace_snapshot(snapshot, keeps_entries.then_some(Position { index, term }));
        }
        (&JOINED, rest) if recover(rest, contents) == rest.len() => {}
        _ => return None,
    }
    Some(())
}
