//! The foca targets of the `schism` command: healthy groups with their claims, mutants and
//! scenarios.

use crate::member::{self, Member, boot};
use crate::rules::RULES;
use crate::{Config, mutants};
use schism::check::Check;
use schism::metric::Bound;
use schism::{Io, Metric, Nemesis, check};
use schism_core::built_in::{MutantInfo, Scenario};
use schism_core::fault::FaultKind;
use schism_core::scenarios;
use schism_core::schedule::Timing;
use schism_properties::judge::Membership;
use schism_properties::judge::membership::MembershipBounds;
use schism_search::any_node::AnyNode;
use std::time::Duration;

/// How long runs continue after their last step, so that all members notice a fault that comes
/// last.
pub const NOTICED: Duration = Duration::from_millis(2_000);

/// The scenarios for `foca`.
pub const SCENARIOS: &[Scenario] = scenarios!("foca":
    "clean-partition",
    "asymmetric-partition",
    "flapping-partition",
    "cascading-failures",
    "network-congestion",
    "minority-partition",
    "member-crash",
    "rolling-restart",
    "full-restart",
    "stale-rejoin",
);

/// The name, description and check of each healthy group. The node type is erased here, so that this optimised crate compiles the
/// code for it.
pub fn targets() -> [(&'static str, &'static str, Check<AnyNode>); 3] {
    let config = Config::default();
    // No node is a member at first, so any of them may be the first one that others have to find.
    let grows = Config { joins_at_start: false, contacts: u32::MAX, ..config };
    let check = |config| group_check(config, boot(config));
    let five = |config| {
        with_library_limits(check(Config { checks_library: true, ..config })).erase().nodes(5)
    };
    [
        ("foca", "foca 2.0.0, a SWIM library: a group of 3 members", check(config).erase()),
        ("foca-five", "foca with 5 members", five(config)),
        ("foca-grows", "foca with 5 nodes that join one after the other", five(grows)),
    ]
}

/// The mutants, each with its check.
pub fn mutant_checks() -> Vec<(MutantInfo, Check<AnyNode>)> {
    let config = Config::default();
    let check = |mutant: &'static mutants::Mutant| group_check(config, mutant.boot(config)).erase();
    mutants::all().iter().map(|mutant| (mutant.info, check(mutant))).collect()
}

/// A check of a membership group with its full claim.
pub fn group_check(
    config: Config,
    boot: impl Fn(&mut Io<Member>) -> Member + Send + Sync + 'static,
) -> Check<Member> {
    boxed_group_check(config, Box::new(boot))
}

type Boot = Box<dyn Fn(&mut Io<Member>) -> Member + Send + Sync>;

/// Not generic, so that only this crate compiles the simulator for [`Member`].
fn boxed_group_check(config: Config, boot: Boot) -> Check<Member> {
    let timing = Timing { linger: NOTICED, ..Timing::DEFAULT };
    let check = check(boot).survives(group_claim()).timing(timing);
    check.property(membership(config))
}

/// The property with the limits and the number of indirect probes of this configuration.
pub(crate) fn membership(config: Config) -> Membership {
    let helpers = member::library_config(config, 1).num_indirect_probes.get();
    Membership::scaled(move |nodes| bounds(config, nodes)).with_indirect_probes(helpers as u32)
}

/// Claims that the library keeps its own promises, which no belief shows. That makes each case slower, so only the
/// groups of five claim it.
fn with_library_limits(check: Check<Member>) -> Check<Member> {
    let gauges = RULES.into_iter().map(|(name, _)| name).chain([member::MISREPORTED]);
    gauges.fold(check, |check, it| check.within(Metric::Gauge(it), Bound::Count(0)))
}

/// The check of the target or mutant with this name for runs in real time, at this speed. Also returns the
/// longest stall of the host that it tolerates, by the number of nodes.
pub fn live_check(
    name: &str,
    speed: f64,
) -> Option<(Check<Member>, impl Fn(u32) -> Duration + use<>)> {
    let config = Config::default();
    let config = Config { period: config.period.div_f64(speed), ..config };
    let check = match name.strip_prefix("mutant:") {
        Some(name) => {
            let mutant = mutants::all().iter().find(|mutant| mutant.info.is_called(name))?;
            group_check(config, mutant.boot(config))
        }
        None if name == "foca" => group_check(config, boot(config)),
        None => return None,
    };
    Some((check, move |nodes| config.suspicion(nodes) / 3))
}

/// The limits for a group of this size.
#[must_use]
pub fn bounds(config: Config, nodes: u32) -> MembershipBounds {
    let (period, suspicion) = (config.period, config.suspicion(nodes));
    let fanout = member::library_config(config, nodes).periodic_gossip;
    let fanout =
        fanout.map_or(0, |gossip| u32::try_from(gossip.num_members.get()).unwrap_or(u32::MAX));
    MembershipBounds {
        period,
        suspicion,
        spread_time: period * 2,
        fanout,
        max_messages: load(config, nodes),
    }
}

/// Upper limit for the number of messages that a member sends in one period, derived from the
/// library's configuration for the worst case.
///
/// On its own account a member sends:
///
/// - a probe, and indirect probes if that fails
/// - a round of gossip in each gossip interval
/// - announcements to each contact, to one member, and to some members that are down
/// - a notice to the member that it declares down, at most one per probe
/// - a round of gossip about its new identity, if it rejoins
///
/// For each other member it sends:
///
/// - an answer to its probe
/// - as a helper, a probe on its behalf and the forwarded answer
/// - an answer to each helper that probes on its behalf
/// - two feeds, since it may announce itself both to a contact and to members that are down
/// - a notice for each message that it sends before it knows that it was declared down: a round of
///   gossip in each interval, a probe, a request for help and an announcement
///
/// Broadcasts are attached to other messages. The sum is doubled, because late messages and their
/// answers can fall into the next period.
#[must_use]
pub fn load(config: Config, nodes: u32) -> u64 {
    let library = member::library_config(config, nodes);
    let others = u64::from(nodes.saturating_sub(1));
    let helpers = (library.num_indirect_probes.get() as u64).min(others);
    let gossip = library.periodic_gossip.map_or((0, 0), |params| {
        let rounds = config.period.as_micros().div_ceil(params.frequency.as_micros().max(1));
        (rounds as u64, (params.num_members.get() as u64).min(others))
    });
    let (rounds, fanout) = gossip;
    let announces_to_down = library.periodic_announce_to_down_members;
    let announces_to_down =
        announces_to_down.map_or(0, |params| params.num_members.get() as u64).min(others);
    let announces = u64::from(config.contacts).min(others) + 1 + announces_to_down;
    let own_messages = 1 + helpers + rounds * fanout + announces + 1 + helpers;
    let messages_per_peer = 1 + 2 + helpers + 2 + (rounds + 3);
    2 * (own_messages + others * messages_per_peer)
}

/// The faults that a membership group must survive. Members store nothing on disk, and the
/// checksums of UDP detect corrupt packets.
#[must_use]
pub fn group_claim() -> Nemesis {
    Nemesis::everything().without(FaultKind::DiskErrors).corruption().retries()
}
