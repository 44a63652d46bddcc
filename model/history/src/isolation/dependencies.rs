//! Builds the graph of dependencies between transactions that must have no cycle.
//!
//! The nodes are, in this order:
//! - the commit of each transaction;
//! - for snapshot isolation, the start of each transaction, at which it reads;
//! - one node for each key, between the readers that miss all unordered versions and their writers;
//! - for real time, a chain of moments.
//!
//! The last two kinds keep the number of edges linear. The graph stores no causes: an explanation
//! produces the edges again to find them.

use super::graph::{Graph, Groups, NONE};
use super::versions::{Read, Versions};
use crate::history::{Operation, Outcome};
use crate::spec::Spec;
use crate::spec::workload::AnyWorkload;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

/// The dependencies through data that a graph has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Write-write dependencies.
    Writes,
    /// Write-read dependencies. With sessions they say that no client reads from its own future.
    Flow,
    /// Both. All later kinds include them.
    Committed,
    Atomic,
    Causal,
    Snapshot,
    Serial,
}

/// The transactions that must follow all that ended before they began.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timing {
    None,
    /// Those that write. No level demands this, but a store with stale reads often keeps it.
    Writers,
    All,
}

/// Selects the edges of a graph.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Rules {
    pub kind: Kind,
    pub has_sessions: bool,
    pub timing: Timing,
}

impl Rules {
    pub(super) const fn plain(kind: Kind) -> Rules {
        Rules { kind, has_sessions: false, timing: Timing::None }
    }

    pub(super) const fn in_sessions(kind: Kind) -> Rules {
        Rules { kind, has_sessions: true, timing: Timing::None }
    }

    /// The rules for the edges through which writes become visible.
    pub(super) const fn for_flow(self) -> Rules {
        Rules { kind: Kind::Flow, ..self }
    }

    /// Whether every history that keeps these rules keeps the others.
    pub(super) fn implies(self, other: Rules) -> bool {
        self.kind >= other.kind
            && (self.kind, other.kind) != (Kind::Flow, Kind::Writes)
            && self.has_sessions >= other.has_sessions
            && self.timing >= other.timing
    }

    pub(super) fn has_anti_dependencies(self) -> bool {
        self.kind >= Kind::Snapshot
    }

    pub(super) fn has_snapshots(self) -> bool {
        self.kind == Kind::Snapshot
    }
}

/// The reason for an edge. Numbers are versions. Explanations prefer the earlier variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    WriteRead(Read),
    WriteWrite(u32, u32),
    Session,
    RealTime,
    /// The read missed this later version. [`NONE`] if the edge leads to the node of a key.
    ReadWrite(Read, u32),
    /// The reader had to see this version, so the version that it read is a later one.
    Visible(Read, u32),
    /// The edge leads from the node of a key to the writer of this version.
    Missed(u32),
    /// The edge only continues the one before it.
    Continuation,
}

impl Cause {
    pub(super) const fn is_miss(self) -> bool {
        matches!(self, Cause::ReadWrite(..))
    }
}

/// An edge with its cause.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub from: u32,
    pub to: u32,
    pub cause: Cause,
}

pub(super) struct Dependencies<'a> {
    pub versions: &'a Versions<'a>,
    pub rules: Rules,
    /// Edges in addition to those that the history shows directly.
    pub inferred: Vec<Link>,
    /// Pairs of committed transactions that follow each other in a client.
    pub sessions: Vec<(u32, u32)>,
    /// For each transaction, the last moment before it and the first one after it, or [`NONE`].
    moments: Vec<(u32, u32)>,
    moment_count: u32,
    pub txn_count: u32,
    first_start: u32,
}

impl<'a> Dependencies<'a> {
    pub(super) fn new(versions: &'a Versions<'a>, rules: Rules) -> Dependencies<'a> {
        // Real time without ties includes the sessions, but vector clocks need them.
        let has_sessions = rules.has_sessions
            && (rules.timing != Timing::All || rules.kind == Kind::Flow || versions.has_ties);
        let sessions = if has_sessions { sessions(versions) } else { Vec::new() };
        let (moments, moment_count) = moments(versions, rules.timing);
        let txn_count = versions.is_committed.len() as u32;
        let first_start = if rules.has_snapshots() { txn_count } else { 0 };
        Dependencies {
            versions,
            rules,
            inferred: Vec::new(),
            sessions,
            moments,
            moment_count,
            txn_count,
            first_start,
        }
    }

    /// The node at which a transaction reads. The node of its commit is its own number.
    pub(super) fn start(&self, txn: u32) -> u32 {
        self.first_start + txn
    }

    fn key_node(&self, key: u32) -> u32 {
        self.first_start + self.txn_count + key
    }

    fn moment_node(&self, moment: u32) -> u32 {
        self.key_node(self.versions.keys.len() as u32) + moment
    }

    /// The transaction that starts or commits at a node.
    pub(super) fn txn(&self, node: u32) -> Option<u32> {
        (node < self.key_node(0)).then(|| node.checked_sub(self.first_start).unwrap_or(node))
    }

    /// A topological order of the graph that follows a guess of when each transaction took effect.
    pub(super) fn likely_order(&self, graph: &Graph) -> Vec<u32> {
        let mut counts = BTreeMap::new();
        let likely_time = |operation: &Operation<AnyWorkload>| {
            let time = if !self.versions.has_real_time {
                *counts.entry(operation.request.client).and_modify(|count| *count += 1).or_insert(1)
            } else if matches!(operation.outcome, Outcome::Unknown) {
                operation.invoked.order
            } else {
                operation.invoked.order.midpoint(operation.completed.order)
            };
            // The earlier a transaction reads, the fewer writes it can miss.
            let is_early =
                self.rules.has_anti_dependencies() && AnyWorkload::is_read(&operation.op);
            if is_early { 0 } else { time }
        };
        let times: Vec<u64> = self.versions.history.operations.iter().map(likely_time).collect();
        graph.order_by(&|node| self.txn(node).map_or(0, |txn| times[txn as usize]))
    }

    /// Whether an edge adds nothing to the length of a path, because it only continues another.
    pub(super) fn is_free(&self, from: u32, to: u32) -> bool {
        self.txn(from).is_none_or(|txn| self.txn(to) == Some(txn))
    }

    pub(super) fn graph(&self) -> Graph {
        Graph::collect(self.moment_node(self.moment_count) as usize, |edges| {
            self.for_each_edge(|from, to, _| edges.add(from, to));
        })
    }

    fn for_each_edge(&self, mut visit: impl FnMut(u32, u32, Cause)) {
        let versions = self.versions;
        for (index, key) in (0..).zip(&versions.keys).filter(|_| self.rules.kind != Kind::Flow) {
            let last = key.unordered.start - 1;
            let ordered = (key.initial..last).map(|version| (version, version + 1));
            for (old, new) in ordered.chain(versions.unordered(key).map(|new| (last, new))) {
                let (from, to) = (versions.writer(old), versions.writer(new));
                if from != NONE && from != to {
                    visit(from, self.start(to), Cause::WriteWrite(old, new));
                }
                if old == last && self.rules.has_anti_dependencies() {
                    visit(self.key_node(index), to, Cause::Missed(new));
                }
            }
        }
        for &read in versions.reads.iter().filter(|_| self.rules.kind != Kind::Writes) {
            let writer = versions.writer(read.version);
            if writer != NONE {
                visit(writer, self.start(read.reader), Cause::WriteRead(read));
            }
            if self.rules.has_anti_dependencies() {
                self.anti_dependencies(read, &mut visit);
            }
        }
        (0..self.first_start).for_each(|txn| visit(self.start(txn), txn, Cause::Continuation));
        self.sessions.iter().for_each(|(from, to)| visit(*from, self.start(*to), Cause::Session));
        for (txn, &(before, after)) in (0..).zip(&self.moments) {
            if before != NONE {
                visit(self.moment_node(before), self.start(txn), Cause::Continuation);
            }
            if after != NONE {
                visit(txn, self.moment_node(after), Cause::RealTime);
            }
        }
        for node in self.moment_node(1)..self.moment_node(self.moment_count) {
            visit(node - 1, node, Cause::Continuation);
        }
        self.inferred.iter().for_each(|link| visit(link.from, link.to, link.cause));
    }

    /// Needs a history without lost updates, so that at most one reader of a version writes its key.
    fn anti_dependencies(&self, read: Read, visit: &mut impl FnMut(u32, u32, Cause)) {
        let versions = self.versions;
        let (version, key) = (versions.all[read.version as usize], versions.key(read.version));
        let update = Some(version.update).filter(|update| *update != NONE);
        let from = self.start(read.reader);
        let mut miss = |later: u32| {
            if versions.writer(later) != read.reader {
                visit(from, versions.writer(later), Cause::ReadWrite(read, later));
            }
        };
        if read.version >= key.unordered.start {
            update.into_iter().for_each(miss);
        } else if read.version + 1 < key.unordered.start {
            miss(read.version + 1);
        } else if update.is_some_and(|update| versions.writer(update) == read.reader) {
            versions.unordered(key).for_each(miss);
        } else {
            visit(from, self.key_node(version.key), Cause::ReadWrite(read, NONE));
        }
    }

    /// The edges that follow if the version `old`, which has these readers, precedes `new`.
    pub(super) fn order_edges(
        &self,
        (old, new): (u32, u32),
        readers: &[u32],
    ) -> impl Iterator<Item = Link> {
        let (from, to) = (self.versions.writer(old), self.versions.writer(new));
        let misses = readers.iter().filter(move |reader| **reader != to).map(move |&reader| {
            let cause = Cause::ReadWrite(Read { reader, version: old }, new);
            Link { from: self.start(reader), to, cause }
        });
        std::iter::once(Link { from, to: self.start(to), cause: Cause::WriteWrite(old, new) })
            .chain(misses)
    }

    /// Turns a path that begins at a transaction into edges between transactions. `more` has the
    /// edges of the path that are not in the graph.
    pub(super) fn links(&self, path: &[u32], more: &[Link]) -> Vec<Link> {
        let mut causes: BTreeMap<(u32, u32), Option<Cause>> =
            path.windows(2).map(|pair| ((pair[0], pair[1]), None)).collect();
        let mut is_on_path = vec![false; self.moment_node(self.moment_count) as usize];
        path.iter().for_each(|node| is_on_path[*node as usize] = true);
        self.for_each_edge(|from, to, cause| {
            if is_on_path[from as usize]
                && let Some(best) = causes.get_mut(&(from, to))
            {
                *best = Some(best.map_or(cause, |best| best.min(cause)));
            }
        });
        for link in more {
            causes.entry((link.from, link.to)).or_default().get_or_insert(link.cause);
        }
        let mut links: Vec<Link> = Vec::new();
        for pair in path.windows(2) {
            let [from, to] = [pair[0], pair[1]].map(|node| self.txn(node).unwrap_or(NONE));
            match (links.last_mut(), causes[&(pair[0], pair[1])].expect("an edge of the graph")) {
                (Some(last), Cause::Continuation) => last.to = to,
                (None, Cause::Continuation) => {}
                (
                    Some(Link { to: end, cause: Cause::ReadWrite(_, missed), .. }),
                    Cause::Missed(new),
                ) => {
                    (*end, *missed) = (to, new);
                }
                (_, cause) => links.push(Link { from, to, cause }),
            }
        }
        links
    }

    /// Replaces consecutive edges by one wherever sessions, real time or the order of a list allow
    /// it. The graph has only the edges between neighbours in these orders. The path may be a cycle.
    pub(super) fn shorten(&self, links: &[Link]) -> Vec<Link> {
        let is_cycle = links.first().map(|link| link.from) == links.last().map(|link| link.to);
        let writes = self.versions.by_writer();
        let mut rest: VecDeque<Link> = links.iter().copied().collect();
        let mut short = Vec::new();
        for _ in links {
            let reach = rest.len().saturating_sub(is_cycle.into());
            let Some((count, link)) = self.shortcut(&rest, reach, &writes) else { break };
            rest.drain(..count);
            if is_cycle { rest.push_back(link) } else { short.push(link) }
        }
        short.extend(rest);
        short
    }

    /// An edge that replaces as many of the first `reach` edges as possible, and their number.
    fn shortcut(
        &self,
        links: &VecDeque<Link>,
        reach: usize,
        writes: &Groups<u32>,
    ) -> Option<(usize, Link)> {
        /// Bounds the work for each edge of a very long cycle.
        const SKIPPED_MAX: usize = 1_000;
        let first = *links.front()?;
        let old = match first.cause {
            Cause::WriteWrite(old, _) | Cause::ReadWrite(Read { version: old, .. }, _) => old,
            Cause::Session | Cause::RealTime => {
                let same = links.iter().take(reach).take_while(|link| link.cause == first.cause);
                let count = same.count().max(1);
                return Some((count, Link { to: links[count - 1].to, ..first }));
            }
            _ => return Some((1, first)),
        };
        let key = self.versions.key(old);
        let skips = |count: usize| {
            let to = links[count - 1].to;
            let own = writes.of(to);
            let new = *own.get(own.partition_point(|version| *version <= old))?;
            let cause = match first.cause {
                // Two adjacent anti-dependencies would be another anomaly, which snapshots allow.
                Cause::ReadWrite(..)
                    if links.get(count).is_none_or(|next| next.cause.is_miss()) =>
                {
                    return None;
                }
                Cause::ReadWrite(read, _) => Cause::ReadWrite(read, new),
                _ => Cause::WriteWrite(old, new),
            };
            (new < key.unordered.end && to != first.from)
                .then_some((count, Link { to, cause, ..first }))
        };
        let reach =
            if key.is_list && old < key.unordered.start { reach.min(SKIPPED_MAX) } else { 1 };
        (2..=reach).rev().find_map(skips).or(Some((1, first)))
    }
}

/// The latest acknowledged transactions of a client. There are several if the client sends one
/// before another has ended. Each comes with a version that it wrote, or [`NONE`].
#[derive(Clone, Default)]
pub(super) struct SessionEnd(pub Vec<(u32, u32)>);

impl SessionEnd {
    /// The entries that directly precede `txn`. Calls must follow the order of the history.
    /// `timing` is [`Timing::All`] if the entries are those of all clients.
    pub(super) fn before(
        &mut self,
        versions: &Versions<'_>,
        txn: u32,
        timing: Timing,
    ) -> impl Iterator<Item = (u32, u32)> {
        let operations = &versions.history.operations;
        let precedes = move |a: u32, b: u32| {
            let (early, late) = (&operations[a as usize], &operations[b as usize]);
            a < b
                && (!versions.has_real_time
                    || early.precedes(late)
                    || (timing != Timing::All && early.is_known_before(late)))
        };
        if let Some(&(latest, _)) = self.0.iter().rfind(|entry| precedes(entry.0, txn)) {
            self.0.retain(|entry| !precedes(entry.0, latest));
        }
        self.0.iter().copied().filter(move |entry| precedes(entry.0, txn))
    }
}

/// A transaction with an unknown outcome precedes nothing, because it may commit at any later time.
fn sessions(versions: &Versions<'_>) -> Vec<(u32, u32)> {
    let (mut ends, mut pairs) = (BTreeMap::<_, SessionEnd>::new(), Vec::new());
    for (txn, operation) in (0..).zip(&versions.history.operations) {
        if versions.is_committed[txn as usize] && !operation.is_probe() {
            let end = ends.entry(operation.request.client).or_default();
            pairs
                .extend(end.before(versions, txn, Timing::None).map(|(earlier, _)| (earlier, txn)));
            end.0.extend(matches!(operation.outcome, Outcome::Ok(_)).then_some((txn, NONE)));
        }
    }
    pairs
}

/// Places a moment wherever an invocation follows a completion. Also returns their number.
fn moments(versions: &Versions<'_>, timing: Timing) -> (Vec<(u32, u32)>, u32) {
    if timing == Timing::None {
        return (Vec::new(), 0);
    }
    let operations = &versions.history.operations;
    let mut starts: Vec<(u64, u32)> = operations.iter().map(|o| o.invoked.order).zip(0..).collect();
    starts.sort_unstable();
    let mut running = BinaryHeap::<Reverse<(u64, u32)>>::new();
    let (mut moments, mut count) = (vec![(NONE, NONE); operations.len()], 0_u32);
    for (start, txn) in starts {
        let before = running.len();
        while let Some(&Reverse((end, ended))) = running.peek()
            && end < start
        {
            moments[ended as usize].1 = count;
            running.pop();
        }
        count += u32::from(running.len() < before);
        let operation = &operations[txn as usize];
        if timing == Timing::All || !AnyWorkload::is_read(&operation.op) {
            moments[txn as usize].0 = count.checked_sub(1).unwrap_or(NONE);
        }
        if matches!(operation.outcome, Outcome::Ok(_)) {
            running.push(Reverse((operation.completed.order, txn)));
        }
    }
    (moments, count)
}
