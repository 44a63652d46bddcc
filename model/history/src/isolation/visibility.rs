//! Infers the order of writes for read atomic and causal (Biswas and Enea 2019): if a write must be
//! visible to a transaction that read another version of its key, that version is the later one.

use super::checker::{Refutation, Stop};
use super::dependencies::{Cause, Dependencies, Kind, Link, SessionEnd, Timing};
use super::graph::{Groups, NONE};
use super::versions::Read;
use crate::history::{Operation, Outcome};
use crate::id::ClientId;
use crate::spec::workload::AnyWorkload;
use std::ops::Range;

/// Adds the edges that the rules imply. `spend` counts steps, and returns whether to go on.
pub(super) fn infer(
    dependencies: &mut Dependencies<'_>,
    spend: &mut dyn FnMut(usize) -> bool,
) -> Result<(), Stop> {
    match dependencies.rules.kind {
        Kind::Atomic if dependencies.rules.has_sessions => {
            add_atomic(dependencies)?;
            let timing = dependencies.rules.timing;
            if timing == Timing::All && dependencies.versions.has_ties {
                add_sessions(dependencies, Timing::None)?;
            }
            add_sessions(dependencies, timing)
        }
        Kind::Atomic => add_atomic(dependencies),
        Kind::Causal => add_causal(dependencies, spend),
        _ => Ok(()),
    }
}

/// Requires that a read returned the version `visible` or a later one.
fn require(dependencies: &mut Dependencies<'_>, read: Read, visible: u32) -> Result<(), Stop> {
    let versions = dependencies.versions;
    if visible == read.version {
        return Ok(());
    }
    let (from, to) = (versions.writer(visible), versions.writer(read.version));
    if from == to {
        return Ok(());
    }
    if read.version >= versions.key(visible).unordered.start {
        dependencies.inferred.push(Link { from, to, cause: Cause::Visible(read, visible) });
    } else if read.version < visible {
        return Err(Stop::Refuted(Refutation::MissedWrite(read, visible)));
    }
    Ok(())
}

/// Makes all writes of a transaction visible to those that read one of them.
fn add_atomic(dependencies: &mut Dependencies<'_>) -> Result<(), Stop> {
    let versions = dependencies.versions;
    let (reads, writes) = (versions.by_reader(), versions.by_writer());
    let mut last_reader = vec![NONE; reads.count() as usize];
    // The versions of a key are consecutive, so these ranges save a look-up for each write.
    let mut ranges: Vec<Range<u32>> = Vec::new();
    for reader in (0..reads.count()).filter(|reader| reads.of(*reader).len() > 1) {
        let reads = reads.of(reader);
        ranges.clear();
        ranges.extend(
            reads.iter().map(|read| versions.key(*read)).map(|k| k.initial..k.unordered.end),
        );
        for writer in reads.iter().map(|version| versions.writer(*version)) {
            if writer == NONE || last_reader[writer as usize] == reader {
                continue;
            }
            last_reader[writer as usize] = reader;
            let writes = writes.of(writer);
            if reads.len() < writes.len() {
                for (&version, range) in reads.iter().zip(&ranges) {
                    let rest = &writes[writes.partition_point(|write| *write < range.start)..];
                    for visible in rest.iter().take_while(|write| **write < range.end) {
                        require(dependencies, Read { reader, version }, *visible)?;
                    }
                }
            } else {
                for &visible in writes {
                    let first = ranges.partition_point(|range| range.end <= visible);
                    let rest = reads[first..].iter().zip(&ranges[first..]);
                    for (&version, _) in rest.take_while(|(_, range)| range.start <= visible) {
                        require(dependencies, Read { reader, version }, visible)?;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Makes each write visible to the later transactions of its session. Real time is like one
/// session of all clients.
fn add_sessions(dependencies: &mut Dependencies<'_>, timing: Timing) -> Result<(), Stop> {
    let versions = dependencies.versions;
    let operations = &versions.history.operations;
    let client = |operation: &Operation<AnyWorkload>| match operation.outcome {
        Outcome::Ok(_) if timing == Timing::All => ClientId(0),
        Outcome::Ok(_) => operation.request.client,
        _ => ClientId::PROBE,
    };
    let clients: Vec<ClientId> = operations.iter().map(client).collect();
    // The accesses to one key as client, transaction, whether it is a write, and version.
    let (mut accesses, mut end) = (Vec::new(), SessionEnd::default());
    let key = |read: &Read| versions.all[read.version as usize].key;
    for reads in versions.reads.chunk_by(|a, b| key(a) == key(b)) {
        let key = versions.key(reads[0].version);
        let writes = (key.initial + 1..key.unordered.end).map(|v| (versions.writer(v), true, v));
        let all = writes.chain(reads.iter().map(|read| (read.reader, false, read.version)));
        accesses.clear();
        accesses.extend(all.map(|(txn, is_write, v)| (clients[txn as usize], txn, is_write, v)));
        accesses.sort_unstable_by_key(|access| u64::from(access.0.0) << 32 | u64::from(access.1));
        for session in accesses.chunk_by(|a, b| a.0 == b.0).filter(|s| s[0].0 != ClientId::PROBE) {
            end.0.clear();
            for &(_, txn, is_write, version) in session {
                if is_write {
                    end.0.push((txn, version));
                    continue;
                }
                for (_, visible) in end.before(versions, txn, timing) {
                    require(dependencies, Read { reader: txn, version }, visible)?;
                }
            }
        }
    }
    Ok(())
}

/// Number of sessions that one pass over the history follows. It bounds the size of vector clocks.
const LANES: usize = 16;

/// For each session of a pass, the number of its transactions that precede or equal a transaction.
type Clock = [u32; LANES];

/// The cost in steps of computing a clock, and of finding a session's last write, which may add an edge.
const CLOCK_STEPS: usize = 1;
const LANE_STEPS: usize = 2;

/// Makes each write visible to all transactions that follow it through reads and sessions, or real time.
fn add_causal(
    dependencies: &mut Dependencies<'_>,
    spend: &mut dyn FnMut(usize) -> bool,
) -> Result<(), Stop> {
    let versions = dependencies.versions;
    let flow = Dependencies::new(versions, dependencies.rules.for_flow());
    let graph = flow.graph();
    let mut order = flow.likely_order(&graph);
    if order.len() < graph.count() as usize {
        // The caller's graph has the same cycle.
        return Ok(());
    }
    order.retain(|node| versions.is_committed.get(*node as usize) != Some(&false));
    let (positions, predecessors) = (graph.positions(&order), graph.reversed());
    let (reads, writes) = (versions.by_reader(), versions.by_writer());
    let key = |version: u32| versions.all[version as usize].key as usize;
    let mut last_read = vec![0; versions.keys.len()];
    for read in &versions.reads {
        let last = &mut last_read[key(read.version)];
        *last = positions[read.reader as usize].max(*last);
    }
    let (places, passes) = assign_lanes(&flow, &order);
    // For each key, the writes of this pass as lane, number in the session and version; sorted.
    let mut key_writes: Vec<Vec<(usize, u32, u32)>> = vec![Vec::new(); versions.keys.len()];
    let mut clocks = Vec::<Clock>::new();
    for pass in 0..passes.count() {
        let mut keys = Vec::new();
        for &txn in passes.of(pass) {
            let (session, number) = places[txn as usize];
            for &version in writes.of(txn) {
                keys.extend(key_writes[key(version)].is_empty().then_some(key(version)));
                key_writes[key(version)].push((session % LANES, number, version));
            }
        }
        keys.iter().for_each(|key| key_writes[*key].sort_unstable());
        let first = positions[passes.of(pass)[0] as usize];
        let last = keys.iter().fold(first, |last, key| last.max(last_read[*key]));
        clocks.clear();
        for &reader in &order[first as usize..=last as usize] {
            let clock_of = |txn: u32| {
                let offset = positions.get(txn as usize).and_then(|p| p.checked_sub(first));
                offset.map_or(&[0; LANES], |offset| &clocks[offset as usize])
            };
            let mut clock = [0; LANES];
            for other in predecessors.of(reader).iter().map(|txn| clock_of(*txn)) {
                clock = std::array::from_fn(|lane| other[lane].max(clock[lane]));
            }
            if flow.txn(reader).is_none() {
                clocks.push(clock);
                continue;
            }
            let mut steps = CLOCK_STEPS;
            for &version in reads.of(reader) {
                steps += LANE_STEPS * key_writes[key(version)].len().min(LANES);
                let known = clock_of(versions.writer(version));
                for visible in latest_writes(&key_writes[key(version)], known, &clock) {
                    require(dependencies, Read { reader, version }, visible)?;
                }
            }
            if !spend(steps) {
                return Err(Stop::OutOfSteps);
            }
            let (session, number) = places[reader as usize];
            if session / LANES == pass as usize {
                clock[session % LANES] = number;
            }
            clocks.push(clock);
        }
        keys.iter().for_each(|key| key_writes[*key] = Vec::new());
    }
    Ok(())
}

/// The last write of each session that `clock` includes and `known` does not.
fn latest_writes(
    writes: &[(usize, u32, u32)],
    known: &Clock,
    clock: &Clock,
) -> impl Iterator<Item = u32> {
    let mut rest = writes;
    let lanes = std::iter::from_fn(move || {
        let lane = rest.first()?.0;
        let own;
        (own, rest) = rest.split_at(rest.partition_point(|write| write.0 == lane));
        let last = own[..own.partition_point(|write| write.1 <= clock[lane])].last();
        Some(last.filter(|write| write.1 > known[lane]).map(|write| write.2))
    });
    lanes.flatten()
}

/// The session of each transaction with its number there, from 1, and the transactions of each
/// pass. A transaction with an unknown outcome is a session of its own, and overlapping transactions
/// of a client are in different sessions.
fn assign_lanes(flow: &Dependencies<'_>, order: &[u32]) -> (Vec<(usize, u32)>, Groups<u32>) {
    let operations = &flow.versions.history.operations;
    let (mut previous, mut has_next) =
        (vec![NONE; operations.len()], vec![false; operations.len()]);
    for &(from, to) in &flow.sessions {
        let is_free = previous[to as usize] == NONE && !has_next[from as usize];
        if is_free && matches!(operations[to as usize].outcome, Outcome::Ok(_)) {
            has_next[from as usize] = true;
            previous[to as usize] = from;
        }
    }
    let (mut places, mut count) = (vec![(0, 0); operations.len()], 0_usize);
    let txns = || order.iter().filter(|node| flow.txn(**node).is_some());
    for &txn in txns() {
        let (session, number) =
            places.get(previous[txn as usize] as usize).copied().unwrap_or((count, 0));
        count += usize::from(number == 0);
        places[txn as usize] = (session, number + 1);
    }
    let passes = Groups::collect(count.div_ceil(LANES), |passes| {
        txns().for_each(|txn| passes.add((places[*txn as usize].0 / LANES) as u32, *txn));
    });
    (places, passes)
}
