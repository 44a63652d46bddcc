//! Tests that a log recovers exactly its complete writes.

use super::*;
use crate::fact::NodeSet;
use crate::{RequestId, Seed};
use schism_search::any_node::AnyNode;

/// The parts of a log that a recovery must restore.
type State = (HardState, Option<Snapshot>, Position, Vec<Entry>);

fn state_of(contents: &Contents<Plain>) -> State {
    (contents.state, contents.snapshot.clone(), contents.base, contents.entries.clone())
}

fn new_log() -> (DurableLog, Io<AnyNode>) {
    let mut io = Io::new(NodeId(1), [NodeId(1)].into(), Seed(0));
    (DurableLog::open(None, &mut io), io)
}

fn entry(index: u64, term: u64) -> Entry {
    Entry::new(index, term, vec![index as u8; 3])
}

fn snapshot(index: u64, term: u64) -> Snapshot {
    Snapshot {
        index,
        term,
        data: vec![7],
        config: Some(Config { voters: NodeSet(7), ..Config::default() }),
    }
}

/// A file with a write of each kind of change, and the end of each write with the state that it leaves.
fn some_writes() -> (Vec<u8>, Vec<(usize, State)>) {
    let changes: [fn(&mut DurableLog); 8] = [
        |log| log.set_state(HardState { term: 1, vote: Some(NodeId(2)), commit: 0 }),
        |log| (1..=5).for_each(|index| log.append(entry(index, 1))),
        |log| log.append(entry(4, 2).with_request(Some(RequestId::from(9_u64)))),
        |log| log.append(entry(5, 2).with_config(snapshot(0, 0).config)),
        |log| log.compact(snapshot(2, 1), 1),
        |log| log.compact(snapshot(3, 1), 3),
        |log| log.truncate(4),
        |log| log.install_snapshot(snapshot(9, 3)),
    ];
    let (mut log, mut io) = new_log();
    let mut ends = vec![(0, state_of(&log.contents))];
    for change in changes {
        change(&mut log);
        log.sync(&mut io);
        ends.push((io.disk().read("wal").len(), state_of(&log.contents)));
    }
    (io.disk().read("wal").to_vec(), ends)
}

#[test]
fn each_change_leaves_the_expected_entries() {
    let (_, ends) = some_writes();
    let indexes =
        |(_, (.., base, entries)): &(usize, State)| (base.index, base.index + entries.len() as u64);
    let expected = [(0, 0), (0, 0), (0, 5), (0, 4), (0, 5), (1, 5), (3, 5), (3, 4), (9, 9)];
    assert_eq!(Vec::from_iter(ends.iter().map(indexes)), expected);
    assert_eq!(ends[8].1.0, HardState { term: 3, vote: None, commit: 9 });
}

#[test]
fn every_prefix_recovers_its_complete_writes() {
    let (bytes, ends) = some_writes();
    for length in 0..=bytes.len() {
        let (end, expected) = ends.iter().rfind(|(end, _)| *end <= length).expect("one is empty");
        let mut found = Contents::default();
        assert_eq!(records::recover(&bytes[..length], &mut found), *end, "of {length} bytes");
        assert_eq!(&state_of(&found), expected, "of {length} bytes");
    }
}

#[test]
fn recovery_stops_before_a_write_with_a_flipped_bit() {
    let (bytes, ends) = some_writes();
    for bit in 0..8 * bytes.len() {
        let mut broken = bytes.clone();
        broken[bit / 8] ^= 1 << (bit % 8);
        let (end, _) = ends.iter().rfind(|(end, _)| *end <= bit / 8).expect("one is empty");
        assert_eq!(records::recover(&broken, &mut Contents::<Plain>::default()), *end, "bit {bit}");
    }
}

#[test]
fn a_log_goes_on_after_a_torn_write() {
    let (mut log, mut io) = new_log();
    log.append(entry(1, 3));
    log.set_state(HardState { term: 3, vote: Some(NodeId(2)), commit: 1 });
    let _ = log.write_separately(&mut io);
    let length = io.disk().read("wal").len();
    io.disk().truncate("wal", length - 1);
    let mut log: DurableLog = DurableLog::open(None, &mut io);
    assert_eq!(log.state(), HardState { term: 3, vote: None, commit: 0 });
    log.append(entry(2, 3));
    log.sync(&mut io);
    assert_eq!(DurableLog::<Plain>::open(None, &mut io).entries(), [entry(1, 3), entry(2, 3)]);
}

#[test]
#[should_panic(expected = "entry 3 does not join the log 1..=1")]
fn a_gap_is_not_accepted() {
    let (mut log, _) = new_log();
    log.append(entry(1, 1));
    log.append(entry(3, 1));
}
