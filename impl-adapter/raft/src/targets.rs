//! The raft-rs targets of the `schism` command: healthy clusters with their claims, mutants and
//! scenarios.

use crate::Config;
use crate::mutants::{self, Mutant};
use crate::raft_rs::limits::LIMITS;
use crate::raft_rs::rules::RULES;
use crate::raft_rs::{self, Server, membership};
use schism::check::Check;
use schism::metric::Bound;
use schism::{Metric, Nemesis, check};
use schism_core::availability::{Adversity, Availability, Guarantee};
use schism_core::built_in::{MutantInfo, Scenario};
use schism_core::scenarios;
use schism_core::warning::{WarningKind, WarningLevel};
use schism_properties::judge::Available;
use schism_protocols::Raft;
use schism_protocols::raft::Bounds;
use schism_protocols::raft::coverage::Coverage;
use schism_search::any_node::AnyNode;
use std::time::Duration;

/// Time limit for a write while a leader is undisturbed. Without faults a write takes 20 ms; the
/// rest is for a few heartbeats that repair lost messages.
pub const WRITE_TIME_LIMIT: Duration = Duration::from_millis(100);

/// Longest delay before an asynchronous write is synced.
pub const MAX_SYNC_DELAY: Duration = Duration::from_millis(20);

/// Longest stall of a state machine, in milliseconds.
pub const MAX_APPLY_STALL_MS: u64 = 150;

/// Names and descriptions of the raft-rs clusters in which all nodes vote.
const RAFT_TARGETS: [(&str, &str); 6] = [
    ("raft-rs", "raft 0.7.0, a Raft library: a replicated map on 3 nodes"),
    ("raft-rs-compacts", "raft-rs with a snapshot after every 8 entries"),
    ("raft-rs-async", "raft-rs-compacts with asynchronous disk writes"),
    ("raft-rs-tight", "raft-rs with very low limits for queues and messages"),
    ("raft-rs-batches", "raft-rs-async with low limits, whose leader batches events"),
    ("raft-rs-plain", "raft-rs without pre-vote and check-quorum"),
];

const SNAPSHOT_EVERY: Option<u64> = Some(8);

/// The configuration of the cluster with this name, based on `raft`.
pub fn raft_config(name: &str, raft: Config) -> Option<Config> {
    let compacts = Config { snapshot_every: SNAPSHOT_EVERY, ..raft };
    Some(match name {
        "raft-rs" => raft,
        "raft-rs-compacts" => compacts,
        "raft-rs-async" => Config { max_sync_delay: Some(MAX_SYNC_DELAY), ..compacts },
        "raft-rs-tight" => Config { low_limits: true, ..raft },
        "raft-rs-batches" => Config {
            low_limits: true,
            batch_time: Some(raft.tick / 2),
            ..raft_config("raft-rs-async", raft)?
        },
        "raft-rs-plain" => Config { pre_vote: false, check_quorum: false, ..raft },
        _ => return None,
    })
}

/// The scenarios for `raft-rs`.
pub const SCENARIOS: &[Scenario] = scenarios!("raft-rs":
    "clean-partition",
    "asymmetric-partition",
    "flapping-partition",
    "cascading-failures",
    "network-congestion",
    "leader-isolation",
    "follower-isolation",
    "minority-partition",
    "leader-crash",
    "follower-crash",
    "rolling-restart",
    "full-restart",
    "stale-rejoin",
);

/// The experiments for `raft-rs`: scenarios that compare the service with that before the faults.
pub const EXPERIMENTS: &[Scenario] = scenarios!("raft-rs":
    "primary-isolated",
    "overload-storm",
    "cascading-failure",
);

/// A healthy cluster of raft-rs.
pub struct Target {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its description in `schism list`.
    pub description: &'static str,
    /// Its check. The node type is erased here, so that this optimised crate compiles the code for it.
    pub check: Check<AnyNode>,
    /// Bounds besides [`Coverage::BOUNDS`] within which the Raft model takes the same steps as its nodes.
    pub models: Vec<Bounds>,
}

impl Target {
    fn new(name: &'static str, description: &'static str, config: Config) -> Target {
        let (check, mut models) = match config.initial_voters {
            Some(_) => (membership_change_check(config), vec![Coverage::CHANGES, Coverage::JOINT]),
            None => (raft_check(config), Vec::new()),
        };
        models.extend(config.snapshot_every.map(|_| Coverage::SNAPSHOTS));
        let limits = LIMITS.into_iter().chain(RULES.map(|(name, _)| (name, 0)));
        let limits = limits.filter(|_| config.low_limits);
        let check = limits.fold(check, |check, (name, most)| {
            check.within(Metric::Gauge(name), Bound::Count(most))
        });
        Target { name, description, check: with_raft_rules(check, config).erase(), models }
    }
}

/// The healthy clusters.
pub fn targets() -> Vec<Target> {
    let raft = Config::default();
    let all_vote = RAFT_TARGETS
        .into_iter()
        .filter_map(|(name, about)| Some((name, about, raft_config(name, raft)?)));
    let compacts = Config { snapshot_every: SNAPSHOT_EVERY, ..raft };
    let three = Config { initial_voters: Some(3), ..raft };
    let one = Config { initial_voters: Some(1), ..compacts };
    let all = Config { low_limits: true, max_sync_delay: Some(MAX_SYNC_DELAY), ..one };
    let clusters = [
        ("raft-rs-members", "raft-rs on 5 nodes, where voters are added and removed", three),
        ("raft-rs-grows", "raft-rs-members with snapshots, starting with one voter", one),
        ("raft-rs-all", "raft-rs-grows with low limits and asynchronous disk writes", all),
    ];
    all_vote.chain(clusters).map(|(name, about, config)| Target::new(name, about, config)).collect()
}

/// Denies what only protocols other than Raft may do.
fn with_raft_rules(check: Check<Server>, config: Config) -> Check<Server> {
    let has_changes = config.initial_voters.is_some();
    let kinds = WarningKind::ALL.iter().copied().filter(|kind| kind.is_about_protocol());
    let kinds = kinds.filter(|kind| has_changes || *kind != WarningKind::OverlappingChange);
    let check = kinds.fold(check, |check, kind| check.warning(kind, WarningLevel::Deny));
    if !config.low_limits || has_changes || config.batch_time.is_some() {
        return check;
    }
    // These are the promises of pre-vote and check-quorum. They make each case longer, so only one cluster claims them.
    let claim = Availability::majority_within(config.tick * config.election_ticks * 20);
    check.availability(
        claim.despite(Adversity::Returns).with(Guarantee::EachNode).with(Guarantee::OneLeader),
    )
}

/// The mutants, each with its check.
pub fn mutant_checks() -> Vec<(MutantInfo, Check<AnyNode>)> {
    let check = |mutant| mutant_check(mutant, Config::default()).erase();
    mutants::all().iter().map(|mutant| (mutant.info, check(mutant))).collect()
}

/// The faults that a cluster of raft-rs must survive. Its messages have checksums and its clients
/// have sessions, so corrupt messages and repeated requests are included.
#[must_use]
pub fn raft_claim() -> Nemesis {
    Nemesis::everything().corruption().retries()
}

/// Adds stalls of the state machine to a claim.
#[must_use]
pub fn with_apply_stalls(claim: Nemesis) -> Nemesis {
    claim.disturbance("stall-apply", 1..=MAX_APPLY_STALL_MS)
}

/// A check of a raft-rs cluster with its full claim.
pub fn raft_check(config: Config) -> Check<Server> {
    let claim = if config.may_lag() { with_apply_stalls(raft_claim()) } else { raft_claim() };
    let check = check(raft_rs::boot(config)).survives(claim);
    check.linearizable().property(availability(config))
}

/// A write takes a number of round trips, so its time limit grows on slow links.
fn availability(config: Config) -> Available {
    Available::within(write_time_limit(config)).scaled_with_latency()
}

/// Time limit for a write while a leader is undisturbed: [`WRITE_TIME_LIMIT`], scaled with the
/// length of a tick.
#[must_use]
pub fn write_time_limit(config: Config) -> Duration {
    config.tick * 10
}

/// A check of five nodes with its full claim and with membership changes.
pub fn membership_change_check(config: Config) -> Check<Server> {
    let claim = membership::with_admin_requests(Nemesis::everything(), 5);
    let claim = if config.may_lag() { with_apply_stalls(claim) } else { claim };
    let check = check(raft_rs::boot(config)).nodes(5).survives(claim);
    check.linearizable().property(availability(config))
}

/// Tick of servers that run in real time. That of simulated ones is too short for real disks.
pub const LIVE_TICK: Duration = Duration::from_millis(30);

/// The check of the target or mutant with this name for runs in real time, at this speed. Also returns the
/// longest stall of the host that it tolerates, by the number of nodes.
pub fn live_check(
    name: &str,
    speed: f64,
) -> Option<(Check<Server>, impl Fn(u32) -> Duration + use<>)> {
    let config = Config { tick: LIVE_TICK.div_f64(speed), ..Config::default() };
    let check = match name.strip_prefix("mutant:") {
        Some(mutant) => mutant_check(mutants::find(mutant)?, config),
        None => raft_check(raft_config(name, config)?),
    };
    Some((check, move |_| config.tick * config.election_ticks / 3))
}

/// A check of a mutant with the claim of the correct adapter.
pub fn mutant_check(mutant: &'static Mutant, config: Config) -> Check<Server> {
    let check = check(mutant.boot(config)).survives(mutant.claim());
    let check = check.linearizable().property(availability(config));
    if mutant.needs_raft_model() { check.refines(Raft) } else { check }
}
