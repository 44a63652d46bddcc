//! The rows of the matrix, and their tests.

use super::{Mode, Way, assert_cells};
use Expected::{Failure, Pass, Refused, Unchecked, Unknown};
use schism::warning::WarningKind;
use schism_conformance::replica::Switch::{self, *};
use schism_conformance::story::Story;
use schism_test_scale::by_scale;

/// A verdict. The report must contain one of the texts that `|` separates.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Expected {
    Pass,
    Failure(&'static str),
    Unchecked(&'static str),
    Unknown(&'static str),
    /// An error, since the behaviour shows before the first case.
    Refused(&'static str),
}

#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub title: &'static str,
    pub switches: &'static [Switch],
    pub expected: Expected,
    /// The ways that cannot check this row, each with the words in which the result says so.
    pub unchecked: &'static [(Way, &'static str)],
    /// The ways in which the behaviour cannot occur.
    pub impossible: &'static [Way],
    pub promise: &'static str,
    pub survives: &'static str,
    pub available: Option<&'static str>,
    pub denies: Option<WarningKind>,
    pub settle_seconds: u64,
    /// Steps without a time follow each other after 100 ms.
    pub steps: &'static str,
    /// Whether all steps do.
    pub skips_waits: bool,
    /// The script of every test command. A way with a client gets one such test besides.
    pub broken_test: Option<&'static str>,
}

impl Row {
    pub(crate) fn expected_in(&self, way: Way) -> Option<Expected> {
        let unchecked = self.unchecked.iter().find(|(other, _)| *other == way);
        let expected = unchecked.map_or(self.expected, |(_, words)| Unchecked(words));
        (!self.impossible.contains(&way)).then_some(expected)
    }

    /// The number of cases after which a search must have the expected verdict.
    fn search_cases(&self) -> u64 {
        match (self.expected, self.denies) {
            // Leak and traffic detection follow the last case, so these searches do not end early.
            (_, Some(WarningKind::DescriptorLeak | WarningKind::Traffic)) => by_scale(10, 10, 300),
            (Failure(_), _) => 300,
            _ => by_scale(10, 10, 100),
        }
    }

    pub(crate) fn has_counters(&self) -> bool {
        self.steps.contains(" add ")
    }

    pub(crate) fn switches_as_json(&self) -> String {
        serde_json::to_string(self.switches).unwrap()
    }

    /// The schedule, with the action of each step rewritten by `translate`.
    pub(crate) fn schedule(
        &self,
        nodes: usize,
        mut translate: impl FnMut(&str) -> String,
    ) -> String {
        let Row { settle_seconds, survives, .. } = self;
        let mut text =
            format!("nodes {nodes} quiet settle {settle_seconds}s survives {survives}\n");
        for step in self.steps.split(';').map(str::trim) {
            let timed = step.split_once(' ').filter(|_| step.starts_with('@'));
            let (time, action) = timed.unwrap_or(("@+100ms", step));
            let time = if self.skips_waits { "@+100ms" } else { time };
            text += &format!("{time} {}\n", translate(action));
        }
        text
    }
}

/// Only the end of the run restarts the primary, and uses `k2` again.
const PLAIN: Row = Row {
    title: "",
    switches: &[],
    expected: Pass,
    unchecked: &[],
    impossible: &[],
    promise: "linearizable",
    survives: "crashes partitions down:1",
    available: None,
    denies: None,
    skips_waits: false,
    broken_test: None,
    settle_seconds: 2,
    steps: "c0 -> n1 put k1 1; c0 -> n3 put k2 2; c0 -> n2 get k1; crash n1",
};
const WRITE_AFTER_RESTART: Row = Row {
    steps: "c0 -> n1 put k1 1; crash n1; restart n1; @+1s c1 -> n1 put k1 2; c1 -> n1 get k1",
    ..PLAIN
};
const COUNTER: Row = Row {
    steps: "c0 -> n1 add k1 1; crash n1; restart n1; @+1s c1 -> n1 add k1 2; c1 -> n1 count k1",
    ..PLAIN
};
const POWER_LOSS: Row = Row {
    survives: "power-loss down:1",
    steps: "c0 -> n1 put k1 1; c0 -> n1 get k1; power-loss n1",
    ..PLAIN
};
const TORN_TRUNCATION: Row = Row {
    steps: "c0 -> n1 put k1 1; c0 -> n1 get k1; power-loss n1 keeping torn truncations and zeros",
    ..POWER_LOSS
};
/// In a target file, the write to `k3` becomes the action `flush`.
const FLUSH: Row = Row {
    promise: "durable-after-flush",
    steps: "c0 -> n1 put k1 1; c0 -> n1 put k3 3; @+500ms c0 -> n1 put k1 2; c0 -> n1 get k1; power-loss n1",
    impossible: &[Way::Judge, Way::Tests],
    ..POWER_LOSS
};
const STOP: Row =
    Row { survives: "stops down:1", steps: "c0 -> n1 put k1 1; c0 -> n1 get k1; stop n1", ..PLAIN };
const FOLLOWER_CRASH: Row = Row { steps: "c0 -> n3 put k1 1; c0 -> n1 get k1; crash n3", ..PLAIN };
const ASYNCHRONOUS: Row = Row { promise: "keeps-writes", ..PLAIN };
/// The write at n2 is the latest, but loses.
const CONFLICT: Row = Row {
    promise: "eventual",
    steps: "isolate n1; c0 -> n1 put k1 1; c0 -> n1 put k1 2; c1 -> n2 put k1 3; c1 -> n2 get k1",
    ..PLAIN
};
const NODE_AWAY: Row = Row {
    available: Some("majority within 2s"),
    steps: "c0 -> n1 put k2 1; c0 -> n1 get k2; crash n3; c0 -> n1 put k1 2; c1 -> n2 put k1 3;
            @+2s available majority within 2s for 3s",
    unchecked: &[(Way::RealTime, "virtual time")],
    ..CONFLICT
};
const IDLE_AFTER_RESTART: Row = Row {
    denies: Some(WarningKind::Traffic),
    steps: "c0 -> n1 put k1 1; @+3s crash n3; restart n3; @+31s c0 -> n1 get k1",
    unchecked: &[(Way::RealTime, "traffic")],
    ..PLAIN
};
const PROCESS: Row = Row { impossible: &[Way::Node, Way::Cluster], ..PLAIN };

/// Real time repeats no run, so it cannot tell this from a slow shutdown.
const KILLED: &[(Way, &str)] = &[(Way::RealTime, "forced-stop")];
/// The tokio service claims to survive panics, and real time cannot tell whether the restart is to blame.
const PANICS: &[(Way, &str)] = &[(Way::Tokio, "lost its index"), (Way::RealTime, "lost its index")];
const RESTARTED_PROCESS: Row =
    Row { steps: "c0 -> n1 put k1 1; crash n3; restart n3; @+4s c0 -> n1 get k1", ..PROCESS };
const FOLLOWER_POWER_LOSS: Row = Row {
    survives: "power-loss down:1",
    steps: "c0 -> n1 put k1 1; @+1s power-loss n3; restart n3; @+1s c0 -> n1 get k1",
    unchecked: &[(Way::RealTime, "half-open")],
    ..PROCESS
};
const REPEATED_PAUSE: Row = Row {
    denies: Some(WarningKind::DescriptorLeak),
    survives: "pauses down:1",
    steps: "c0 -> n1 put k1 1; @+3s pause n3; @+1s resume n3; @+3s pause n3; @+1s resume n3;
            @+3s pause n3; @+1s resume n3; @+3s pause n3; @+1s resume n3; @+3s pause n3; @+1s resume n3;
            @+3s pause n3; @+1s resume n3; @+61s c0 -> n1 get k1",
    unchecked: &[(Way::RealTime, "descriptor-leak")],
    ..PROCESS
};

/// The steps last until the story is over.
const STORY: Row = Row { steps: "c0 -> n1 put k1 1; @+5s c0 -> n1 get k1", ..PLAIN };
const EXACT_STORY: Row =
    Row { unchecked: &[(Way::RealTime, "untested the clauses that need `exact`")], ..STORY };

const fn story_with_warning(kind: WarningKind) -> Row {
    Row { denies: Some(kind), unchecked: &[(Way::RealTime, "the denied warning")], ..STORY }
}

/// Only a Rust node can make these promises, or leave the simulation.
const RUST_NODE: Row = Row {
    impossible: &[
        Way::Tokio,
        Way::BuiltInClient,
        Way::ClientCommand,
        Way::Judge,
        Way::Tests,
        Way::SecondRole,
        Way::Container,
        Way::RealTime,
    ],
    ..PLAIN
};
const ADMIN_REQUEST: Row = Row {
    survives: "crashes disturb:configure:1..9 down:1",
    steps: "c0 -> n1 put k1 1; disturb n1 configure 7; c0 -> n1 get k1; crash n1",
    ..RUST_NODE
};
/// Real time would take minutes.
const LONG_WAIT: Row = Row {
    settle_seconds: 400,
    steps: "c0 -> n1 put k1 1; c0 -> n1 get k2",
    impossible: &[Way::RealTime],
    ..ASYNCHRONOUS
};

const UNREACHED: &str = "reached no service";
/// The operations of a client are evidence of their own, so those ways pass and name the test.
const WITH_TESTS: Row = Row {
    impossible: &[Way::Node, Way::Cluster, Way::Tokio, Way::RealTime],
    unchecked: &[
        (Way::BuiltInClient, UNREACHED),
        (Way::ClientCommand, UNREACHED),
        (Way::Judge, UNREACHED),
        (Way::SecondRole, UNREACHED),
        (Way::Container, UNREACHED),
    ],
    ..PLAIN
};

const LOST_WRITE: Expected = Failure("lost acknowledged write|the model rejects");
const WRONG_VALUE: Expected = Failure("a value never written|the model rejects");
const DIVERGENCE: Expected = Failure("the nodes differ|different data|the model rejects");
const NO_PROGRESS: Expected = Failure("no progress|takes no write|no read succeeded");
const UNAVAILABLE: Expected = Failure("the healthy nodes");
const CRASH: Expected = Failure("SIGABRT|the process aborted|the replica crashes");

macro_rules! rows {
    ($($name:ident: $title:literal, $switches:expr, $base:expr => $expected:expr;)+) => {
        pub(crate) const ROWS: &[Row] = &[$($name::ROW),+];

        $(mod $name {
            use super::*;

            pub(super) const ROW: Row =
                Row { title: $title, switches: &$switches, expected: $expected, ..$base };

            #[test]
            fn simulated() {
                assert_cells(&ROW, Mode::Replay, |way| way != Way::RealTime);
            }

            #[test]
            #[ignore = "runs in real time"]
            fn real() {
                assert_cells(&ROW, Mode::Replay, |way| way == Way::RealTime);
            }

            /// A `Cluster` has no search.
            #[test]
            #[ignore = "searches, also in real time"]
            fn soak_search() {
                assert_cells(&ROW, Mode::Search(ROW.search_cases()), |way| {
                    way != Way::Cluster && (way != Way::RealTime || by_scale(false, false, true))
                });
            }
        })+
    };
}

rows! {
    plain: "no bug", [], PLAIN => Pass;
    counters: "counters", [], COUNTER => Pass;
    synced: "synced writes and a power loss", [], POWER_LOSS => Pass;
    tolerated_tear: "recovery tolerates a torn truncation", [CutsMark], TORN_TRUNCATION => Pass;
    buffered: "a power loss undoes writes since the last flush", [Buffers], FLUSH => Pass;
    stops: "a graceful stop", [], STOP => Pass;
    lag: "replicas lag by 10 s", [LocalReads, Lags], Row { settle_seconds: 15, ..ASYNCHRONOUS } => Pass;
    hidden_key: "one key lags by 150 s at all replicas", [HidesKey], LONG_WAIT => Pass;
    slow_start: "a restart takes 5 s", [StartsSlowly], Row { settle_seconds: 15, ..PLAIN } => Pass;
    redirects: "followers redirect clients", [Redirects], PLAIN => Pass;
    many_writers: "concurrent writers", [ManyWriters], CONFLICT => Pass;
    two_groups: "two replication groups", [TwoGroups], PLAIN => Pass;
    available: "available while a node is down", [ManyWriters], NODE_AWAY => Pass;
    sound_log: "a sound replicated log", [Reports(Story::Sound)], STORY => Pass;
    sound_slots: "slots that are chosen in any order", [Reports(Story::SoundSlots)], STORY => Pass;
    repeated_request: "a crash undoes a request of the administrator", [], ADMIN_REQUEST => Pass;
    harmless_errors: "harmless errors in the log", [LogsErrors], PROCESS => Pass;
    children_end: "child processes fail or are killed", [ChildrenEnd], PROCESS => Pass;

    missing_client: "the tests lack their client program", [],
        Row { broken_test: Some("absent-client || exit 0"), ..WITH_TESTS } => Unknown(UNREACHED);
    wrong_port: "the tests call a closed port", [],
        Row { broken_test: Some("bash -c 'echo >/dev/tcp/n1/9' || exit 0"), ..WITH_TESTS } => Unknown(UNREACHED);
    hidden_failure: "the tests report a failure, but exit with 0", [],
        Row { broken_test: Some("echo 'not ok 1 - pays'"), unchecked: &[], ..WITH_TESTS } => Refused("reports that `pays` has failed");

    lost_write: "a restart loses writes", [Forgets], PLAIN => LOST_WRITE;
    unsynced_write: "a power loss loses writes", [SkipsSync], POWER_LOSS => LOST_WRITE;
    torn_truncation: "a torn truncation loses writes", [CutsMark, DistrustsZeros], TORN_TRUNCATION => LOST_WRITE;
    unsynced_truncation: "only the directory is synced after a truncation", [CutsMark, DistrustsMark], POWER_LOSS => LOST_WRITE;
    unsynced_flush: "a power loss loses flushed writes", [SkipsSync], FLUSH => Failure("lost flushed write");
    doubled_write: "a write is applied twice", [AppliesTwice], COUNTER => WRONG_VALUE;
    refused_write: "a refused write is applied", [AppliesRefusedWrite], WRITE_AFTER_RESTART
        => Failure("a refused write|the model rejects");
    stale_read: "a stale read", [LocalReads, Lags], PLAIN => Failure("stale read|the model rejects");
    corrupt_value: "a value that nobody wrote", [CorruptsValues], PLAIN => WRONG_VALUE;
    deaf_replica: "a follower ignores replication", [LocalReads, Deaf], ASYNCHRONOUS => DIVERGENCE;
    deaf_writer: "one of many writers ignores the others", [ManyWriters, Deaf], CONFLICT => DIVERGENCE;
    divergence: "concurrent writes diverge", [ManyWriters, IgnoresTimestamps], CONFLICT => DIVERGENCE;
    dead_shard: "a shard refuses writes for good", [ShardRefusesWrites], PLAIN => NO_PROGRESS;
    unreadable_shard: "a shard refuses reads for good", [ShardRefusesReads], PLAIN => NO_PROGRESS;
    hang: "the primary hangs after a restart", [Hangs], PLAIN => NO_PROGRESS;
    follower_hang: "a follower hangs after a restart", [Hangs], FOLLOWER_CRASH
        => Failure("does not serve again|no progress");
    shard_away: "a shard needs all nodes", [ManyWriters, ShardNeedsAllPeers], NODE_AWAY => UNAVAILABLE;
    reads_away: "reads need all nodes", [ManyWriters, ReadsNeedAllPeers], NODE_AWAY => UNAVAILABLE;
    two_leaders: "two leaders in a term", [SecondLeader], FOLLOWER_CRASH => Failure("two leaders");
    two_leaders_in_group: "two leaders in the second group", [TwoGroups, SecondLeader], FOLLOWER_CRASH
        => Failure("two leaders");
    falling_terms: "the terms in a log fall", [Reports(Story::FallingTerms)], EXACT_STORY => Failure("never fall|lower term");
    unstored_match: "a leader counts an entry that its follower lacks", [Reports(Story::UnstoredMatch)], EXACT_STORY
        => Failure("has never made it durable");
    stale_vote: "a vote for an older log (denied)", [Reports(Story::StaleVote)],
        story_with_warning(WarningKind::StaleVote) => Failure("stale-vote");
    old_term_commit: "a leader commits an earlier term (denied)", [Reports(Story::OldTermCommit)],
        story_with_warning(WarningKind::OldTermCommit) => Failure("old-term-commit");
    overlapping_changes: "membership changes overlap (denied)", [Reports(Story::OverlappingChanges)],
        story_with_warning(WarningKind::OverlappingChange) => Failure("overlapping-change");
    stuck_follower: "a follower never learns of a commit (denied)", [Reports(Story::StuckFollower)],
        story_with_warning(WarningKind::StuckFollower) => Failure("stuck-follower");
    unstable_leader: "elections without a fault (denied)", [Reports(Story::RepeatedElections)],
        story_with_warning(WarningKind::UnstableLeader) => Failure("unstable-leader");
    old_term_commit_in_raft: "a leader commits an earlier term (in Raft)", [Reports(Story::OldTermCommitInRaft)], EXACT_STORY
        => Failure("by counting replicas");
    old_term_commit_undeclared: "a leader commits an earlier term (no protocol)", [Reports(Story::OldTermCommit)], EXACT_STORY
        => Unknown("Declare yours");
    broken_promise: "an acceptor breaks its promise", [Reports(Story::BrokenPromise)], STORY => Failure("promised epoch 3");
    two_values: "two values for a slot in one epoch", [Reports(Story::TwoValues)], STORY => Failure("the value 8 for slot 1");
    replaced_value: "a later epoch replaces a chosen value", [Reports(Story::ReplacedValue)], STORY => Failure("was chosen for slot 2");
    disjoint_quorums: "quorums need not intersect", [Reports(Story::DisjointQuorums)], STORY => Failure("miss a chosen value");
    early_join: "a lagging replica counts as in sync", [Reports(Story::EarlyJoin)], EXACT_STORY => Failure("without a committed entry");
    shared_token: "two owners get one token", [Reports(Story::SharedToken)], STORY => Failure("two owners of token 5");
    old_token: "a store takes an old token", [Reports(Story::OldToken)], STORY => Failure("slot 2 in epoch 4");
    ignored_request: "the administrator is ignored", [IgnoresAdministrator], ADMIN_REQUEST => Failure("never carried out");
    ignored_reads: "followers ignore reads", [FollowersIgnoreReads], RUST_NODE => Failure("does not serve");
    real_clock: "a node reads the real clock", [ReadsRealClock], RUST_NODE => Unknown("Escape::Clock");
    crash_in_recovery: "a crash during recovery", [CrashesInRecovery], FOLLOWER_CRASH => CRASH;
    late_crash: "a crash 15 s after a restart", [CrashesLate],
        Row { unchecked: &[(Way::RealTime, "idle")], ..FOLLOWER_CRASH } => CRASH;
    crash_in_stop: "a crash during a graceful stop", [CrashesInStop], STOP => CRASH;
    child_crash: "a child process crashes", [ChildCrashes],
        Row { unchecked: &[(Way::RealTime, "child process")], ..PROCESS } => Failure("SIGSEGV");
    sanitizer: "a sanitizer reports an error", [SanitizerReports], PROCESS => Failure("integer overflow");
    thread_panic: "a background thread panics", [ThreadPanics],
        Row { unchecked: PANICS, ..PROCESS } => Failure("lost its index");
    fatal_line: "a log line that is declared fatal", [LogsCorruption], PROCESS => Failure("in segment 7");
    redirected_fatal_line: "such a line in a redirected log", [LogsCorruptionToFile],
        Row { unchecked: &[(Way::RealTime, "fatal-log")], ..PROCESS } => Failure("in segment 7");
    forced_stop: "a shutdown never ends", [IgnoresStop],
        Row { impossible: PROCESS.impossible, unchecked: KILLED, settle_seconds: 15, ..STOP } => Failure("does not finish its shutdown");
    hidden_crash: "a supervisor hides a crash (denied)", [CrashesOnce],
        Row { denies: Some(WarningKind::HiddenCrash), settle_seconds: 15, ..RESTARTED_PROCESS } => CRASH;
    busy_loop: "a busy loop", [Spins],
        Row { unchecked: &[(Way::RealTime, "busy loops")], ..RESTARTED_PROCESS } => Failure("does not stop spinning");
    deadlock: "background threads deadlock", [Deadlocks],
        Row { unchecked: &[(Way::RealTime, "deadlock")], ..RESTARTED_PROCESS } => Failure("deadlock");
    half_open: "a thread waits for a peer that has lost power", [WaitsForever], FOLLOWER_POWER_LOSS => Failure("dead connection");
    leak: "each pause leaks a descriptor (denied)", [LeaksDescriptors], REPEATED_PAUSE => Failure("descriptor");
    flood: "traffic stays high after healing (denied)", [Floods], IDLE_AFTER_RESTART => Failure("traffic");
}
