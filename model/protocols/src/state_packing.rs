//! Packs and renames the [`CheckerState`] that each state of a protocol model contains.

use crate::bit_packing::{BitPack, BitReader, BitWriter};
use crate::symmetry::{NodePermutation, renamed_number, renamed_set};
use schism_reference::internal::entry_content;
use schism_reference::internal::{CheckerState, PastCommit, PastEntry};

/// Returns a copy with the nodes renamed.
#[inline]
pub(crate) fn renamed(state: &CheckerState, names: &NodePermutation) -> CheckerState {
    let mut state = *state;
    for leader in state.leaders.iter_mut() {
        *leader = renamed_number(*leader, names);
    }
    for past_entry in state.entries.iter_mut() {
        past_entry.holders = renamed_set(past_entry.holders, names);
        past_entry.content = renamed_content(past_entry.content, names);
    }
    for commit in state.committed.iter_mut() {
        commit.content = renamed_content(commit.content, names);
    }
    state
}

fn renamed_content(content: u16, names: &NodePermutation) -> u16 {
    entry_content::voters(content).map_or(content, |(now, outgoing)| {
        entry_content::of_voters(renamed_set(now, names), renamed_set(outgoing, names))
    })
}

impl BitPack for CheckerState {
    fn write(&self, writer: &mut BitWriter<'_>) {
        writer.list(&self.leaders, |writer, leader| writer.write_bits(*leader, 3));
        writer.list(&self.entries, |writer, past_entry| {
            writer.write_bits(past_entry.index, 4);
            writer.write_bits(past_entry.term, 3);
            write_content(writer, past_entry.content);
            writer.write_bits(past_entry.below, 3);
            writer.write_bits(past_entry.holders, 5);
        });
        writer.list(&self.committed, |writer, commit| {
            writer.write_bits(commit.term, 3);
            write_content(writer, commit.content);
            writer.write_bits(commit.lowest_term, 3);
        });
        writer.write_bits(self.acked, 8);
    }

    fn read(reader: &mut BitReader<'_>) -> CheckerState {
        let leaders = reader.list(|reader| reader.read_u8(3));
        let entries = reader.list(|reader| PastEntry {
            index: reader.read_u8(4),
            term: reader.read_u8(3),
            content: read_content(reader),
            below: reader.read_u8(3),
            holders: reader.read_u8(5),
        });
        let committed = reader.list(|reader| PastCommit {
            term: reader.read_u8(3),
            content: read_content(reader),
            lowest_term: reader.read_u8(3),
        });
        CheckerState { leaders, entries, committed, acked: reader.read_u8(8) }
    }
}

fn write_content(writer: &mut BitWriter<'_>, content: u16) {
    if entry_content::voters(content).is_some() {
        writer.write_bits(15_u8, 4);
        writer.write_bits(content, 16);
    } else {
        writer.write_bits(content, 4);
    }
}

fn read_content(reader: &mut BitReader<'_>) -> u16 {
    match reader.read_u16(4) {
        15 => reader.read_u16(16),
        small => small,
    }
}
