//! The moments of a run at which a fault can interrupt a node, and the share of them that a search has covered.

use schism_core::fault::{CrashPoint, DiskCall, FileCall, ServerError};
use schism_history::id::NodeId;
use schism_history::numbers::{format_count, format_number};
use schism_history::time::Time;

/// One effect of a node, with all that a step needs to hit it when the run is repeated.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InjectionPoint {
    pub node: NodeId,
    /// The role that the node had reported before.
    pub role: &'static str,
    pub at: Time,
    pub effect: PointEffect,
    /// A digest of the kind of effect. It contains no ids, so equivalent nodes have the same ones.
    pub kind: u64,
    /// The crash point that lies just before the effect, for a step at the same time. `None` if each would be reached
    /// by an earlier event of this instant.
    pub crash_point: Option<CrashPoint>,
}

impl InjectionPoint {
    /// Whether it is a timer that may have had no effect.
    pub const fn is_silent(&self) -> bool {
        matches!(self.effect, PointEffect::Timer { closes: None })
    }

    /// Whether it is a call on a file, which says nothing new about what its node does.
    pub const fn is_call(&self) -> bool {
        matches!(self.effect, PointEffect::Call { .. })
    }
}

/// The effect that makes a moment an [`InjectionPoint`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PointEffect {
    /// A message, or a request on a TCP connection. `nth` counts the packets of its link at this instant, from 1.
    Message { to: NodeId, nth: u32 },
    /// A reply on a TCP connection. `nth` counts the replies to the same caller at this instant, from 1.
    Reply {
        /// `None` for a client or a test command.
        caller: Option<NodeId>,
        /// The kind of request, if its protocol is known.
        request: Option<String>,
        nth: u32,
        /// Whether a step can cut it short or slow it down.
        is_editable: bool,
    },
    /// A request arrives that can get these errors. `nth` counts those of its kind and caller at this instant, from 1.
    Request { caller: Option<NodeId>, request: String, nth: u32, errors: Vec<ServerError> },
    /// The response of a node without connections to a client.
    Answer,
    /// An operation on a file. The numbers count the operations of its kind at this instant, from 1.
    Disk {
        call: FileCall,
        /// A pattern for the name of a real file.
        file: Option<String>,
        nth_of_file: u32,
        nth_of_disk: u32,
        /// Whether this is a sync before which a power loss can tear a truncation.
        has_cut: bool,
    },
    /// A call on a file that can fail or be short. `nth` counts the calls of its kind at this instant, from 1.
    Call { call: DiskCall, nth: u32, can_be_short: bool },
    /// A message or a response is sent while a truncation inside a page is unsynced.
    UnsyncedCut,
    /// The first segment of a TCP connection.
    Connection { to: NodeId },
    /// A timer of a program expires after a quiet time, or closes a connection with a node.
    Timer { closes: Option<NodeId> },
    /// The node reports that it owns a lease or a lock.
    Ownership,
}

impl PointEffect {
    /// The node at the other end of its link.
    pub const fn peer(&self) -> Option<NodeId> {
        match *self {
            PointEffect::Message { to, .. } | PointEffect::Connection { to } => Some(to),
            PointEffect::Reply { caller: peer, .. }
            | PointEffect::Request { caller: peer, .. }
            | PointEffect::Timer { closes: peer } => peer,
            PointEffect::Answer
            | PointEffect::Disk { .. }
            | PointEffect::Call { .. }
            | PointEffect::UnsyncedCut
            | PointEffect::Ownership => None,
        }
    }
}

/// The counts of the small cases with one number of faults.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct LevelCoverage {
    /// Number of cases that are known to exist.
    pub total: u64,
    /// Number of those that have run.
    pub tried: u64,
    /// Number of those that got a verdict, and in which each fault acted as planned.
    pub covered: u64,
}

impl LevelCoverage {
    fn add(&mut self, other: LevelCoverage) {
        self.total = self.total.max(other.total);
        self.tried = self.tried.saturating_add(other.tried);
        self.covered = self.covered.saturating_add(other.covered);
    }

    fn describe(self, noun: &str, place: &str, reason: &str) -> String {
        let all = format_count(self.total, noun);
        let share = match self.covered {
            count if count == self.total && count > 1 => format!("all {all}{place}"),
            count => format!("{} of {all}{place}", format_number(count)),
        };
        match self.tried.saturating_sub(self.covered) {
            0 => share,
            idle if self.tried == self.total => {
                format!("{share} (the other {} {reason})", format_number(idle))
            }
            idle => format!("{share} ({} more {reason})", format_number(idle)),
        }
    }
}

/// The part of the small cases that a search has covered. All of its shards have the same space.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct SmallCaseCoverage {
    /// Number of kinds of injection point in the runs without faults.
    pub points: u64,
    pub single_faults: LevelCoverage,
    pub pairs: LevelCoverage,
}

impl SmallCaseCoverage {
    /// Adds the counts of another worker or shard.
    pub fn add(&mut self, other: &SmallCaseCoverage) {
        self.points = self.points.max(other.points);
        self.single_faults.add(other.single_faults);
        self.pairs.add(other.pairs);
    }

    /// The line for a report; `None` if the search had no small cases.
    pub fn describe(&self) -> Option<String> {
        self.describe_search(false)
    }

    /// Like [`describe`](Self::describe), for a search in which some cases may have got no verdict.
    pub(crate) fn describe_search(&self, has_undecided: bool) -> Option<String> {
        let reason = if has_undecided { "did not act, or got no verdict" } else { "did not act" };
        let place = format!(" at {}", format_count(self.points, "point"));
        let singles = self.single_faults.describe("single fault", &place, reason);
        (self.single_faults.total > 0).then(|| match self.pairs.total {
            0 => singles,
            _ => format!("{singles}; {}", self.pairs.describe("pair", "", reason)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cases_whose_faults_acted_count_as_covered() {
        let line = |[total, tried, covered]: [u64; 3]| {
            let single_faults = LevelCoverage { total, tried, covered };
            let pairs = LevelCoverage { total: 2_900, tried: 340, covered: 340 };
            SmallCaseCoverage { points: 38, single_faults, pairs }.describe()
        };
        for (counts, singles) in [
            ([212, 212, 212], "all 212 single faults at 38 points"),
            ([212, 212, 208], "208 of 212 single faults at 38 points (the other 4 did not act)"),
            ([212, 50, 49], "49 of 212 single faults at 38 points (1 more did not act)"),
        ] {
            assert_eq!(line(counts), Some(format!("{singles}; 340 of 2,900 pairs")));
        }
        assert_eq!(line([0; 3]), None);
    }

    #[test]
    fn a_case_without_a_verdict_is_not_said_to_have_had_no_effect() {
        let single_faults = LevelCoverage { total: 4, tried: 4, covered: 0 };
        let coverage = SmallCaseCoverage { points: 2, single_faults, ..Default::default() };
        let line = "0 of 4 single faults at 2 points (the other 4 did not act, or got no verdict)";
        assert_eq!(coverage.describe_search(true).as_deref(), Some(line));
    }
}
