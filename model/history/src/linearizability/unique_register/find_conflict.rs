//! Finds the first return that refutes a register, and the few operations that contradict each
//! other then. This is only needed once the register is known to be refuted.
//!
//! If two clusters must each come before the other, each has an operation that was called after the
//! first return of the other. The contradiction is certain at the later one of these operations'
//! returns. One of the two clusters has its first return before a later call, and few clusters do.
//! So only the operations of those few are examined; for all others the first returns are enough.

use super::super::parts::{CheckedOp, NO_RETURN, checked_op};
use super::{Cluster, NONE, RegisterPart, RegisterVerdict, UniqueRegisters, sort_nearly_sorted};
use crate::history::{History, Outcome};
use crate::internal::sorting::sort_by_key;
use crate::spec::access::Hinted;
use crate::spec::{RegisterAccess, Spec};

/// The operations that refute a part.
pub(crate) struct ConflictingOps {
    /// The return at which the part is refuted.
    pub(crate) moment: u64,
    /// The operations that contradict each other then, as places in the history. It also contains
    /// those that show whether a write was lost for good: the checker's own and the last read.
    pub(crate) places: Vec<usize>,
}

/// Largest number of clusters that are examined one by one.
const EXAMINED_CLUSTERS_MAX: usize = 64;

/// An operation of a cluster. Moments count from 1, as in [`Cluster`].
#[derive(Clone, Copy)]
struct Member {
    place: usize,
    cluster: u32,
    writes: bool,
    call: u64,
    /// When it is known to have taken effect.
    ret: u64,
}

/// Two clusters that contradict each other, and the moment at which that is certain.
#[derive(Clone, Copy)]
struct Pair {
    moment: u64,
    one: u32,
    other: u32,
}

impl UniqueRegisters {
    /// The keys of refuted parts with at least `len` operations.
    pub(crate) fn refuted_parts(&self, len: usize) -> Vec<u64> {
        let is_wanted = |part: &&RegisterPart| {
            part.verdict == RegisterVerdict::Refuted && part.len as usize >= len
        };
        if self.is_undivided {
            return Vec::new();
        }
        self.parts.iter().filter(is_wanted).map(|part| part.key).collect()
    }

    /// Finds the operations that refute a part. `None` if the part has other operations than plain
    /// reads and writes, or too many clusters to examine.
    pub(crate) fn conflicting_ops<S: Spec>(
        &self,
        history: &History<S>,
        key: u64,
    ) -> Option<ConflictingOps> {
        let part = self.keys.find(0, Some(key), |at| self.parts[at as usize].key == key)?;
        let RegisterPart { has_swaps, is_cleared, .. } = self.parts[part as usize];
        if has_swaps || is_cleared {
            return None;
        }
        let is_of_part =
            |(_, cluster): &(u32, &Cluster)| cluster.part == part && cluster.took_effect;
        let mut clusters: Vec<u32> =
            (0..).zip(&self.clusters).filter(is_of_part).map(|(at, _)| at).collect();
        sort_nearly_sorted(&mut clusters, |at| self.low(*at));
        let unwritten = clusters.iter().copied().filter(|at| self.is_unwritten(*at));
        let unwritten = unwritten
            .map(|at| Pair { moment: self.clusters[at as usize].first, one: at, other: NONE })
            .min_by_key(|pair| pair.moment);
        let (long, straddling) = self.clusters_to_examine(&clusters)?;
        let members = self.members(history, &[&long[..], &straddling[..]].concat());
        let pairs = long
            .iter()
            .filter_map(|long| self.earliest_conflict(*long, &clusters, &straddling, &members));
        let found = unwritten.into_iter().chain(pairs).min_by_key(|pair| pair.moment)?;
        // Include the write of the value that the last read saw, or that value would seem never to
        // have been written.
        let (last, seen) = self.last_read(history, part);
        let members = self.members(history, &[found.one, found.other, seen]);
        let mut places = self.conflicting_members(&found, &members);
        let wrote = |member: &&Member| member.cluster == seen && member.writes;
        places.extend(members.iter().filter(wrote).map(|member| member.place));
        let is_of_part = |place: &&usize| self.is_of(self.cluster_of[**place], part);
        places.extend(self.probes.iter().filter(is_of_part));
        places.extend(last);
        places.sort_unstable();
        places.dedup();
        Some(ConflictingOps { moment: found.moment - 1, places })
    }

    /// Whether the value was seen before it was written, or was never written.
    fn is_unwritten(&self, at: u32) -> bool {
        let cluster = &self.clusters[at as usize];
        !cluster.has_writer || cluster.first < cluster.written
    }

    /// The first return or the last call of a cluster, whichever is earlier.
    fn low(&self, at: u32) -> u64 {
        let cluster = &self.clusters[at as usize];
        cluster.first.min(cluster.last)
    }

    /// Finds two clusters that must each come before the other. Ignores the clusters in `ignored`.
    fn conflict(&self, clusters: &[u32], ignored: &[u32]) -> Option<[u32; 2]> {
        let (mut furthest, mut reach) = (NONE, 0);
        for at in clusters {
            let Cluster { first, last, .. } = self.clusters[*at as usize];
            let contradicts = first < reach;
            let further = first < last && reach < last;
            if (contradicts || further) && !ignored.contains(at) {
                if contradicts {
                    return Some([furthest, *at]);
                }
                (furthest, reach) = (*at, last);
            }
        }
        None
    }

    /// Selects the clusters to examine one by one. The first list has a cluster of each
    /// contradicting pair. The second has the clusters that were written before one of the first
    /// list had its first return, and were still used after it. `None` if one of the lists gets too
    /// long.
    fn clusters_to_examine(&self, clusters: &[u32]) -> Option<(Vec<u32>, Vec<u32>)> {
        let cluster = |at: &u32| &self.clusters[*at as usize];
        let length = |at: &u32| cluster(at).last.saturating_sub(cluster(at).first);
        // Takes the longer one of two contradicting clusters, until there are no such two left.
        let mut long: Vec<u32> = Vec::new();
        while let Some([one, other]) = self.conflict(clusters, &long) {
            long.push(if length(&one) < length(&other) { other } else { one });
            if long.len() > EXAMINED_CLUSTERS_MAX {
                return None;
            }
        }
        let straddles = |at: &&u32| {
            let Cluster { written, last, .. } = cluster(at);
            long.iter()
                .map(|long| cluster(long).first)
                .any(|first| *written <= first && first < *last)
        };
        let straddling: Vec<u32> =
            clusters.iter().filter(straddles).take(EXAMINED_CLUSTERS_MAX + 1).copied().collect();
        (straddling.len() <= EXAMINED_CLUSTERS_MAX).then_some((long, straddling))
    }

    /// The operations of these clusters.
    fn members<S: Spec>(&self, history: &History<S>, clusters: &[u32]) -> Vec<Member> {
        // The additional element is for operations without a cluster.
        let mut marked = vec![false; self.clusters.len() + 1];
        for at in clusters.iter().filter(|at| **at != NONE) {
            marked[*at as usize] = true;
        }
        let is_marked = |at: &u32| marked[(*at as usize).min(self.clusters.len())];
        let mut members = Vec::new();
        for (place, cluster) in self.cluster_of.iter().enumerate().filter(|(_, at)| is_marked(at)) {
            let operation = &history.operations[place];
            let ret = match &operation.outcome {
                Outcome::Ok(ret) => Some(ret),
                Outcome::Unknown | Outcome::Refused => None,
            };
            let writes =
                matches!(S::register_access(&operation.op, ret), Some(RegisterAccess::Write(_)));
            // A write had taken effect when its value was seen, whatever its own outcome.
            let ret = if writes {
                self.clusters[*cluster as usize].first
            } else {
                operation.completed.order.saturating_add(1)
            };
            let call = operation.invoked.order.saturating_add(1);
            members.push(Member { place, cluster: *cluster, writes, call, ret });
        }
        members
    }

    fn is_of(&self, cluster: u32, part: u32) -> bool {
        self.clusters.get(cluster as usize).is_some_and(|cluster| cluster.part == part)
    }

    /// The last read of a part, and the cluster of the value that it saw.
    fn last_read<S: Spec>(&self, history: &History<S>, part: u32) -> (Option<usize>, u32) {
        let mut places = self.cluster_of.iter().enumerate().rev();
        let found = places.find(|(place, cluster)| {
            self.is_of(**cluster, part) && S::is_read(&history.operations[*place].op)
        });
        found.map_or((None, NONE), |(place, cluster)| (Some(place), *cluster))
    }

    /// The first cluster that is known to contradict this one.
    fn earliest_conflict(
        &self,
        long: u32,
        clusters: &[u32],
        straddling: &[u32],
        members: &[Member],
    ) -> Option<Pair> {
        let first = self.clusters[long as usize].first;
        let mut own: Vec<&Member> =
            members.iter().filter(|member| member.cluster == long).collect();
        own.sort_unstable_by_key(|member| member.call);
        // For each operation, the first return among it and those that were called after it.
        let mut first_returns: Vec<u64> = own.iter().map(|member| member.ret).collect();
        for at in (1..first_returns.len()).rev() {
            first_returns[at - 1] = first_returns[at - 1].min(first_returns[at]);
        }
        let first_return_after = |moment: u64| {
            let at = own.partition_point(|member| member.call <= moment);
            first_returns.get(at).copied().unwrap_or(NO_RETURN)
        };
        let pair = |other: u32, since: u64| {
            let moment = since.max(first_return_after(self.clusters[other as usize].first));
            (moment != NO_RETURN).then_some(Pair { moment, one: long, other })
        };
        let mut best: Option<Pair> = None;
        for at in clusters {
            // Clusters are sorted by their lower moments, so no later one can contradict this one
            // earlier.
            let soonest = self.low(*at).max(first_return_after(self.low(*at)));
            if best.is_some_and(|best| best.moment <= soonest) {
                break;
            }
            let cluster = &self.clusters[*at as usize];
            let is_later = *at != long && cluster.written > first;
            if let Some(pair) = is_later.then(|| pair(*at, cluster.first)).flatten()
                && best.is_none_or(|best| pair.moment < best.moment)
            {
                best = Some(pair);
            }
        }
        let straddling = straddling.iter().filter_map(|at| {
            let later =
                members.iter().filter(|member| member.cluster == *at && member.call > first);
            let since = later.map(|member| member.ret).min()?;
            (*at != long).then(|| pair(*at, since)).flatten()
        });
        best.into_iter().chain(straddling).min_by_key(|pair| pair.moment)
    }

    /// For each of two contradicting clusters: the write, the first read to return, and the first
    /// operation to return of those that were called after the other cluster's first return.
    fn conflicting_members(&self, pair: &Pair, members: &[Member]) -> Vec<usize> {
        let mut places = Vec::new();
        for (this, that) in [(pair.one, pair.other), (pair.other, pair.one)] {
            let own = || members.iter().filter(|member| member.cluster == this);
            places.extend(own().filter(|member| member.writes).map(|member| member.place));
            let reads = own().filter(|member| !member.writes);
            places.extend(reads.min_by_key(|member| member.ret).map(|member| member.place));
            if let Some(that) = self.clusters.get(that as usize) {
                let later = own().filter(|member| member.call > that.first);
                places.extend(
                    later
                        .min_by_key(|member| (member.ret, member.writes))
                        .map(|member| member.place),
                );
            }
        }
        places
    }
}

/// Number of operations to look back. A value hardly ever stays in a register for longer.
const RECENT_MIN: usize = 256;

impl UniqueRegisters {
    /// Returns a moment shortly before the part was refuted, and the operations that were under way
    /// then or came later. The value of the register at that moment is unknown.
    pub(crate) fn recent_ops<'a, S: Spec>(
        &self,
        history: &'a History<S>,
        key: u64,
        found: &ConflictingOps,
    ) -> (u64, Vec<CheckedOp<'a, S>>) {
        let all = &history.operations;
        let is_of = |place: usize| {
            let cluster = self.cluster_of.get(place).copied().unwrap_or(NONE);
            let cluster = self.clusters.get(cluster as usize);
            cluster.is_some_and(|cluster| self.parts[cluster.part as usize].key == key)
        };
        let is_wrong = |place: &&usize| all[**place].completed.order == found.moment;
        let wrong = found.places.iter().find(is_wrong).copied().unwrap_or(0);
        let mut places: Vec<usize> = Vec::new();
        let mut begins = found.moment;
        // An operation that was called earlier may still be under way, but for no longer than
        // `longest_op`.
        for place in (0..all.len().min(wrong + 1)).rev() {
            let call = all[place].invoked.order;
            let enough = places.len() > RECENT_MIN;
            if enough && call.saturating_add(self.longest_op) < begins {
                break;
            }
            if is_of(place) && (!enough || all[place].completed.order > begins) {
                places.push(place);
                begins = if enough { begins } else { call };
            }
        }
        let later = (wrong + 1..all.len()).take_while(|at| all[*at].invoked.order < found.moment);
        places.extend(later.filter(|place| is_of(*place)));
        places.extend(self.unanswered.iter().copied().filter(|place| is_of(*place)));
        places.sort_unstable();
        places.dedup();
        let ops = places.into_iter().map(|place| checked_op(history, place));
        // Operations that had returned by then do not matter, nor do reads that were called before.
        let matters = |operation: &CheckedOp<'a, S>| {
            operation.call >= begins || !operation.is_read && operation.ret > begins
        };
        let mut ops: Vec<CheckedOp<'a, S>> = ops.filter(matters).collect();
        sort_by_key(&mut ops, |operation| operation.call);
        (begins, ops)
    }
}
