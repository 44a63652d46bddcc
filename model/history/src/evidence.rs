//! Decides whether enough operations succeeded for a pass to mean anything. A system that answers
//! nobody breaks no consistency model.

use crate::history::{History, Operation, Outcome};
use crate::numbers::format_count;
use crate::spec::{RegisterAccess, Spec};
use std::fmt;

/// How many writes and reads were requested, and how many of them succeeded.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Evidence {
    /// Number of operations that can change the state.
    pub writes: u64,
    /// Number of them that succeeded.
    pub acknowledged_writes: u64,
    /// Number of operations that only read.
    pub reads: u64,
    /// Number of them that succeeded.
    pub answered_reads: u64,
    /// Number of the user's test commands that succeeded.
    pub commands: u64,
    /// Number of the user's assertions that held, each counted once in a run.
    pub assertions: u64,
    /// Number of nodes that were healthy, or at least listened, in runs without clients and tests.
    pub healthy_nodes: u64,
    /// Number of acknowledged writes to a register whose answer says nothing about its state.
    blind_writes: u64,
}

/// Fewer requests than this can all fail by chance.
const REQUESTS_MIN: u64 = 5;
/// At least one in this many writes, and of reads, must succeed.
const ONE_IN: u64 = 10;
/// This number of successes is enough, whatever their share.
const ENOUGH: u64 = 100;

impl Evidence {
    /// Counts all operations of a history.
    #[must_use]
    pub fn of<S: Spec>(history: &History<S>) -> Evidence {
        let mut evidence = Evidence::default();
        history.operations.iter().for_each(|operation| evidence.add_operation(operation));
        evidence
    }

    /// Counts an operation of a history.
    pub fn add_operation<S: Spec>(&mut self, operation: &Operation<S>) {
        self.add(S::is_read(&operation.op), matches!(operation.outcome, Outcome::Ok(_)));
        if let Outcome::Ok(ret) = &operation.outcome {
            let access = (S::HINTS.register_access)(&operation.op, Some(ret));
            self.blind_writes += u64::from(matches!(access, Some(RegisterAccess::Write(_))));
        }
    }

    /// Counts one read or write.
    pub fn add(&mut self, is_read: bool, succeeded: bool) {
        if is_read {
            self.reads += 1;
            self.answered_reads += u64::from(succeeded);
        } else {
            self.writes += 1;
            self.acknowledged_writes += u64::from(succeeded);
        }
    }

    /// Adds the counts of other runs.
    pub const fn merge(&mut self, other: &Evidence) {
        self.writes += other.writes;
        self.acknowledged_writes += other.acknowledged_writes;
        self.reads += other.reads;
        self.blind_writes += other.blind_writes;
        self.answered_reads += other.answered_reads;
        self.commands += other.commands;
        self.assertions += other.assertions;
        self.healthy_nodes += other.healthy_nodes;
    }

    /// Whether no operation succeeded.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.acknowledged_writes + self.answered_reads == 0
    }

    /// Whether only plain writes succeeded. Any order of them is right, unless they are read back.
    #[must_use]
    pub const fn saw_no_state(&self) -> bool {
        self.answered_reads == 0 && self.blind_writes == self.acknowledged_writes
    }

    const fn has_only_own_checks(&self) -> bool {
        self.writes + self.reads == 0 && self.commands + self.assertions + self.healthy_nodes > 0
    }

    /// Why this is too little for a pass, if it is: no operation succeeded; or, of at least 5
    /// writes or reads, fewer than a tenth and fewer than 100 did. Without any operations, a
    /// command or an assertion is enough.
    #[must_use]
    pub fn shortfall(&self) -> Option<String> {
        if self.has_only_own_checks() {
            return None;
        }
        if self.is_empty() {
            return Some(match self.writes + self.reads {
                0 => "there are no operations".to_owned(),
                1 => "the only operation did not succeed".to_owned(),
                all => format!("none of {all} operations succeeded"),
            });
        }
        let too_few = |ok: u64, all: u64, what: &str| {
            let is_rare = all >= REQUESTS_MIN && ok * ONE_IN < all && ok < ENOUGH;
            is_rare.then(|| format!("only {ok} of {all} {what} succeeded"))
        };
        too_few(self.acknowledged_writes, self.writes, "writes")
            .or_else(|| too_few(self.answered_reads, self.reads, "reads"))
    }
}

impl fmt::Display for Evidence {
    /// Writes `12 writes acknowledged, 1 read answered`. If there are no reads, but other operations can
    /// return state, as a dequeue does, writes `12 operations succeeded`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_one_kind = self.reads == 0 && !self.saw_no_state();
        let has_two_kinds = !is_one_kind && !self.has_only_own_checks();
        let parts = [
            (self.acknowledged_writes, "operation", "succeeded", is_one_kind),
            (self.acknowledged_writes, "write", "acknowledged", has_two_kinds),
            (self.answered_reads, "read", "answered", has_two_kinds),
            (self.commands, "test command", "succeeded", self.commands > 0),
            (self.assertions, "assertion", "held", self.assertions > 0),
            (self.healthy_nodes, "check", "found a service running", self.healthy_nodes > 0),
        ];
        let shown = parts.into_iter().filter(|(.., is_shown)| *is_shown);
        let texts =
            shown.map(|(count, noun, verb, _)| format!("{} {verb}", format_count(count, noun)));
        f.write_str(&texts.collect::<Vec<String>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::Evidence;

    #[test]
    fn missing_reads_are_named_only_if_they_matter() {
        let queue = Evidence { writes: 3, acknowledged_writes: 2, ..Evidence::default() };
        assert_eq!(queue.to_string(), "2 operations succeeded");
        for other in [Evidence { reads: 1, ..queue }, Evidence { blind_writes: 2, ..queue }] {
            assert_eq!(other.to_string(), "2 writes acknowledged, 0 reads answered");
        }
    }

    #[test]
    fn a_pass_needs_enough_writes_and_enough_reads() {
        for ((acknowledged_writes, writes), (answered_reads, reads), expected) in [
            ((0, 2), (0, 1), Some("none of 3 operations succeeded")),
            ((5, 119), (100, 100), Some("only 5 of 119 writes succeeded")),
            ((50, 50), (0, 5), Some("only 0 of 5 reads succeeded")),
            ((12, 119), (0, 0), None),
            ((100, 9_000), (100, 9_000), None),
            ((0, 1), (1, 1), None),
        ] {
            let evidence = Evidence {
                writes,
                acknowledged_writes,
                reads,
                answered_reads,
                ..Evidence::default()
            };
            assert_eq!(evidence.shortfall().as_deref(), expected, "{evidence:?}");
        }
    }
}
