//! Generates a case as a random walk: outages of a few kinds begin, pile up and end, mostly around one node, while
//! clients write and read. Waits and amounts come from all of their scales. An *episode* is a part of a walk whose
//! steps build on each other.
//!
//! A walk can start in the middle of an earlier case; see [`mutate`](crate::mutate). Steps have absolute times, so
//! that one which waits in vain holds up no other.

use super::endings::{Ending, Move};
use super::faults::random_node;
use super::focus::route_requests;
use super::groups::{Aim, aim_at_groups};
use super::simple_faults::hits_any_node;
pub(crate) use super::swarm::usable_kinds;
use super::swarm::{Feature, features, takes_down};
use super::{CaseSource, OPENINGS, Routing, Shape, Stage};
use crate::case::Case;
use schism_core::fault::{Fault, FaultKind};
use schism_core::schedule::{Action, Anchor, Schedule, Step, When};
use schism_history::id::NodeId;
use schism_history::seed::{Draws, Seed};
use schism_history::time::{Time, micros};
use schism_recording::sighting::Sighting;
use schism_recording::trace::StepRecord;
use std::time::Duration;

mod actions;
mod administration;
mod availability_checks;
mod elections;
mod handover;
mod inputs;
mod limits;
mod links;
mod lost_data;
mod operators;
mod outages;
mod recovery;
mod relay;
mod rivals;
mod scales;
mod stalls;
mod stranded_write;
mod succession;
#[cfg(test)]
mod tests;
mod traffic;

pub use availability_checks::AvailabilityChecks;
pub use limits::{Limits, Sizes};
use outages::{Outage, draw_kinds, weight_of};
pub(crate) use outages::{end_of, set_duration};
pub use scales::Scales;

/// The largest numbers of changes and of requests in one burst. The first cases of a search have fewer.
const CHANGES_MAX: u64 = 14;
const BURST_MAX: u64 = 600;
/// The largest number of keys that a case draws from.
const KEYS_MAX: u64 = 24;
/// A walk follows a timeout that is longer than a failover for this number of its periods.
const LONG_PERIODS_MAX: u32 = 5;
const MILLISECOND: Duration = Duration::from_millis(1);

/// The name of an episode, its weight, whether it is possible, and the function that writes it.
type Episode<W> = (&'static str, u64, bool, fn(&mut W));

/// A case while it is written.
pub struct Walk<'a, Op> {
    source: &'a CaseSource<'a, Op>,
    shape: &'a Shape,
    scales: &'a Scales,
    pub draws: Draws,
    /// Steps that wait for each other, and the time of the first. Their anchors count within the chain.
    chains: Vec<(Time, Vec<Step<Op>>)>,
    start: Time,
    now: Time,
    open: Vec<Outage>,
    timeout: Duration,
    tick: Duration,
    /// Whether each fault counts against a limit.
    is_bounded: bool,
    /// The number of cases before this one.
    age: u64,
    stage: Stage,
    /// The numbers of faults and requests before the walk.
    earlier: Sizes,
    /// See the fields of [`Case`].
    episodes: Vec<&'static str>,
    sightings: Vec<Sighting>,
    nodes: NodeGuess,
    choice: FaultChoice,
    workload: Workload<Op>,
}

/// The assumptions of a walk about the nodes at its current time.
struct NodeGuess {
    /// The nodes that are no members, if all steps have their effects.
    outside: Vec<NodeId>,
    /// The node that most faults hit.
    centre: NodeId,
    /// The node that seems to lead.
    hub: Option<NodeId>,
    /// Whether the centre has started again since the cluster last depended on it.
    has_recovered: bool,
    /// The node that the latest fault has hit.
    last_hit: Option<NodeId>,
}

/// The faults from which a walk draws.
struct FaultChoice {
    kinds: Vec<FaultKind>,
    /// The feature with which a walk of a narrowed fault model begins.
    main_feature: Option<Feature>,
    /// The feature that the outage which is being drawn must have.
    wanted: Option<Feature>,
}

/// The requests that a walk may send, and what it has written.
struct Workload<Op> {
    /// The number of keys, of requests in a burst, and of bytes for padded values that are left.
    keys: u64,
    volume: u64,
    bytes_left: u64,
    /// Whether the walk chooses the keys of its writes. Otherwise the runner generates them.
    has_own_keys: bool,
    /// The last value that was written, and the read that shows it.
    unique: u64,
    last_read: Option<Op>,
    /// The deletes of the values that the case has written so far.
    deletes: Vec<Op>,
    /// The sixths of the writes that go to the node with the main role.
    aimed_sixths: u64,
}

/// Draws a number with the same chance for each order of magnitude, and keeps two of its digits.
pub(crate) fn spread(draws: &mut Draws, low: u64, high: u64) -> u64 {
    let (low, high) = (low.max(1), high.max(low).max(1));
    let bits = draws.between(low.ilog2().into(), high.ilog2().into());
    round(draws.between((1 << bits).max(low), ((2 << bits) - 1).min(high))).max(low)
}

fn round(number: u64) -> u64 {
    let unit = 10_u64.pow(number.max(1).ilog10().saturating_sub(1));
    number / unit * unit
}

/// A schedule has no shorter times.
fn whole_micros(time: Duration) -> Duration {
    Duration::from_micros(micros(time))
}

impl<'a, Op: Clone> Walk<'a, Op> {
    /// A walk without steps, for a search that has had `age` cases.
    pub fn new(
        source: &'a CaseSource<'a, Op>,
        shape: &'a Shape,
        scales: &'a Scales,
        (seed, age): (Seed, u64),
    ) -> Walk<'a, Op> {
        let mut draws = seed.draws();
        // A case with a long timeout costs more, so there are fewer of them.
        let roots = scales.timeouts.iter().map(|time| micros(*time).isqrt().max(1));
        let weights = roots.map(|root| 1_000_000_000 / (root * root.isqrt()));
        let timeout = scales.timeouts[draws.weighted(&weights.collect::<Vec<u64>>())];
        let members = shape.claim.actions.initial_members.unwrap_or(shape.nodes);
        let is_padded = scales.value_size_max > 0 && draws.chance(1, 4);
        Walk {
            source,
            shape,
            scales,
            chains: Vec::new(),
            start: scales.start,
            now: scales.start,
            open: Vec::new(),
            timeout,
            tick: scales.tick,
            nodes: NodeGuess {
                outside: (members + 1..=shape.nodes)
                    .map(NodeId)
                    .chain(shape.claim.actions.outsiders.iter().copied())
                    .collect(),
                centre: random_node(shape.nodes, &mut draws),
                hub: None,
                has_recovered: false,
                last_hit: None,
            },
            choice: FaultChoice {
                kinds: draw_kinds(shape, scales.is_cheap, &mut draws),
                main_feature: None,
                wanted: None,
            },
            workload: Workload {
                keys: spread(&mut draws, 3, KEYS_MAX),
                volume: if draws.chance(1, 2) && scales.limits.operations.is_none() {
                    spread(&mut draws, 8, BURST_MAX.min(16 * age))
                } else {
                    0
                },
                bytes_left: if is_padded { 2 * u64::from(Fault::VALUE_SIZE_MAX) } else { 0 },
                has_own_keys: !scales.focus.overlaps_requests,
                unique: 0,
                last_read: None,
                deletes: Vec::new(),
                aimed_sixths: if scales.is_cheap { draws.between(2, 5) } else { 0 },
            },
            is_bounded: scales.limits.faults.is_some(),
            age,
            stage: Stage::Early,
            earlier: Sizes::default(),
            episodes: Vec::new(),
            sightings: Vec::new(),
            draws,
        }
    }

    pub fn in_stage(self, stage: Stage) -> Walk<'a, Op> {
        Walk { stage, ..self }
    }

    /// A walk with a main feature has a narrowed fault model, and draws from all of that.
    pub fn with_main_feature(mut self, main_feature: Option<Feature>) -> Walk<'a, Op> {
        if let Some(main) = &main_feature {
            self.note("narrowed fault model");
            self.choice.kinds =
                features(self.shape).iter().chain([main]).map(Feature::kind).collect();
        }
        self.choice.main_feature = main_feature;
        self
    }

    /// Records that the case has an episode.
    pub(crate) fn note(&mut self, episode: &'static str) {
        if !self.episodes.contains(&episode) {
            self.episodes.push(episode);
        }
    }

    /// Goes on at a node after some steps, each with the record of its run. They have used values up to
    /// `unique`.
    pub(crate) fn resume<'s>(
        &mut self,
        steps: impl Iterator<Item = (&'s Step<Op>, &'s StepRecord)> + Clone,
        (node, at): (NodeId, Time),
        unique: u64,
    ) where
        Op: 's,
    {
        (self.nodes.centre, self.start, self.now, self.workload.unique) = (node, at, at, unique);
        let mut is_padded = false;
        self.earlier = Sizes::of(steps.clone());
        for (step, &StepRecord { node, took_effect, .. }) in steps {
            if let Action::Request { op, .. } = &step.action {
                self.workload.deletes.extend((self.source.operations.delete_of)(op));
            }
            let Action::Fault(fault) = &step.action else { continue };
            if let Fault::PadValues { bytes } = fault {
                is_padded = *bytes > 0;
            }
            self.open.retain(|outage| !outage.ends.contains(fault));
            if took_effect {
                self.track_members(fault, node);
            }
            let end = end_of(fault, node.unwrap_or(self.nodes.centre).into());
            if let Some(end) = end.filter(|end| self.is_possible_end(end)) {
                let is_down = matches!(end, Fault::Restart { .. } | Fault::Resume { .. });
                self.open.push(Outage { since: at, is_down, ends: vec![end], lasting: Vec::new() });
            }
        }
        if is_padded {
            self.add_fault(at + self.tick, Fault::PadValues { bytes: 0 });
        }
    }

    /// Writes a whole case of programs that a search watches. `hub` is the node that seems to lead.
    pub fn walk_from_start(&mut self, header: &Schedule<Op>, hub: Option<NodeId>) {
        self.nodes.hub = hub;
        self.nodes.centre = hub.filter(|_| self.draws.chance(1, 3)).unwrap_or(self.nodes.centre);
        if self.stage == Stage::Formation {
            return self.disturb_formation();
        }
        let is_free = self.stage == Stage::Early && self.scales.limits.operations.is_none();
        if is_free && self.can_succeed() && self.draws.chance(1, 6) {
            return self.succeed(header);
        }
        // Otherwise one unsynced file of the set-up could fail each power loss, and hide all else.
        if self.scales.can_lose_set_up && self.draws.chance(1, 2) {
            self.note("aged set-up");
            for node in (1..=self.shape.nodes).map(NodeId) {
                self.add_fault(self.now, Fault::WriteBack { node: node.into() });
            }
        }
        self.begin_traffic();
        if is_free && self.sometimes_stay_with_one_episode() {
            return;
        }
        self.sometimes_grow();
        self.begin_with_large_value();
        let has_rivals = self.sometimes_begin_with_rivals();
        self.begin_opening();
        if has_rivals {
            // Such a case is short, so it takes little time from the others.
            return self.walk_within_limits(0);
        }
        let changes = spread(&mut self.draws, 2, CHANGES_MAX.min(4 + self.age / 2));
        self.walk_within_limits(changes);
    }

    /// Some episodes need a healthy cluster, and a later restart or election would repair the harm that they do. So
    /// some walks have nothing else, mostly those whose main feature fits. Returns whether this is such a walk.
    fn sometimes_stay_with_one_episode(&mut self) -> bool {
        let episodes: [Episode<Self>; 3] = [
            ("maintenance", self.maintenance_weight(), self.can_maintain(), Self::maintain),
            ("interrupted join", self.join_weight(), self.can_join(), Self::interrupt_join),
            ("stranded write", 1, self.can_strand_write(), |walk| {
                (0..3).for_each(|_| walk.strand_write());
            }),
        ];
        let weights = episodes.map(|(_, weight, is_possible, _)| weight * u64::from(is_possible));
        let total: u64 = weights.iter().sum();
        if total == 0 || !self.draws.chance(total, total + 7) {
            return false;
        }
        let (name, _, _, write) = episodes[self.draws.weighted(&weights)];
        self.note(name);
        self.shorten_timeout();
        write(self);
        self.witness(self.now, self.nodes.centre);
        true
    }

    /// Lets the further waits follow the failover. The heartbeats of a cluster of programs make long waits costly.
    fn shorten_timeout(&mut self) {
        if let Some(election) = self.scales.election.filter(|_| !self.scales.is_cheap) {
            self.timeout = self.timeout.min(whole_micros(election));
        }
    }

    /// Begins the main feature, or an opening's share of all features. The rarest kinds come first.
    fn begin_opening(&mut self) {
        let mut share = Vec::from_iter(self.choice.main_feature.clone());
        if let Stage::Opening(turn) = self.stage {
            let mut all = features(self.shape);
            all.sort_by_key(|it| weight_of(it.kind(), self.scales.is_cheap));
            share.extend(all.into_iter().skip(turn as usize).step_by(OPENINGS as usize));
        }
        for feature in share {
            self.note("opening");
            let kind = self.choice.wanted.insert(feature).kind();
            self.begin_kind(kind);
            self.choice.wanted = None;
            let length = self.draw_delay();
            self.now = self.witnesses(self.now + self.tick, length).max(self.now + length);
        }
    }

    /// Lets every other opening write the largest value, so that faults meet one early.
    fn begin_with_large_value(&mut self) {
        let is_due = matches!(self.stage, Stage::Opening(turn) if turn % 2 == 1);
        if is_due && self.scales.value_size_max > 0 {
            self.note("large value");
            self.write_padded(self.now, self.scales.value_size_max.into());
            self.now = self.now + self.timeout / 10;
        }
    }

    /// These requests succeed, so they are evidence and leave data to lose.
    fn begin_traffic(&mut self) {
        self.witness(self.now, self.nodes.centre);
        let length = self.draw_short(self.timeout / 20).max(self.tick * 30);
        self.let_time_pass(length);
    }

    /// Lets an outage begin or end, and then time pass.
    fn change(&mut self) {
        let begins = [10, 6, 4, 2].get(self.open.len()).copied().unwrap_or(1);
        match self.draws.chance(begins, 10) {
            true if self.open.is_empty() => self.begin_episode(),
            true => self.begin_any(),
            false => self.end_some(),
        }
        self.wait();
    }

    /// Lets this number of outages begin or end, and then ends the others.
    fn walk(&mut self, changes: u64) {
        (0..changes).for_each(|_| self.change());
        self.end_one_by_one();
        if self.nodes.has_recovered && !self.is_bounded && self.draws.chance(1, 3) {
            self.depend_on_centre();
            self.end_one_by_one();
        }
        self.shorten_timeout();
        self.sometimes_end_with_action();
        // Nodes need time to catch up, and a later case may hit them meanwhile.
        let length = self.draw_long() / 2;
        self.let_time_pass(length);
        self.witness(self.now, self.nodes.centre);
    }

    /// Ends all outages, and adds an ending for the centre.
    pub(crate) fn add_ending(&mut self, ending: Ending) {
        self.note(ending.name());
        self.end_all();
        let pace = self.scales.pace();
        for step in ending.moves(self.shape, self.nodes.centre, pace) {
            match step {
                Move::Wait(time) => self.now = self.now + time,
                Move::Fault(fault) => self.add_fault(self.now, fault),
                Move::Write(node) => {
                    let (write, _) = self.draw_put(self.rare_key());
                    let step = self.request(When::At(self.now), node, write);
                    self.chains.push((self.now, vec![step]));
                }
            }
        }
        self.nodes.has_recovered = false;
    }

    /// Begins one outage in a healthy cluster, or several that build on each other.
    fn begin_episode(&mut self) {
        let episodes: [Episode<Self>; 15] = [
            ("outage", 9, true, Self::begin_any),
            ("handover", 3, self.can_hand_over(), Self::hand_over),
            ("relay", 5, self.can_relay() && !self.can_raise_rivals(), Self::relay),
            ("stall", self.stall_weight(), self.can_stall(), Self::stall),
            ("deposed leaders", 2, self.can_depose(), Self::depose),
            ("quick restarts", 2, self.can_bounce(), Self::bounce),
            ("lost data", 12, self.can_lose_data(), Self::lose_data),
            ("torn catch-up", 4, self.can_tear_catch_up(), Self::tear_catch_up),
            ("action", 8, self.can_act(), Self::act_and_reverse),
            ("rival leaders", 3, self.can_raise_rivals(), Self::raise_rivals),
            ("maintenance", 5, self.can_maintain(), Self::maintain),
            ("stranded write", 1, self.can_strand_write(), Self::strand_write),
            ("action at an old leader", 3, self.can_ask_deposed_leader(), Self::ask_deposed_leader),
            ("careless action", 8, self.can_act_carelessly(), Self::act_carelessly),
            ("former member", 8, self.can_revive(), Self::revive),
        ];
        let weights = episodes.map(|(_, weight, is_possible, _)| weight * u64::from(is_possible));
        let (name, _, _, write) = episodes[self.draws.weighted(&weights)];
        self.note(name);
        write(self);
    }

    fn end_all(&mut self) {
        while !self.open.is_empty() {
            self.end(0);
        }
    }

    /// Draws one of these kinds that may hit any node.
    fn draw_claimed(&mut self, kinds: &[FaultKind]) -> Option<FaultKind> {
        let mut kinds = kinds.to_vec();
        kinds.retain(|kind| hits_any_node(self.shape, *kind));
        self.draws.pick(&kinds).copied()
    }

    fn end_one_by_one(&mut self) {
        while !self.open.is_empty() {
            self.end_some();
            self.wait();
        }
    }

    /// Appends the steps to a schedule, in the order of their times.
    pub fn into_case(mut self, mut schedule: Schedule<Op>) -> Case<Op> {
        self.sometimes_wake_late();
        let steps = &mut schedule.steps;
        self.chains.sort_by_key(|(at, _)| *at);
        let first_new = steps.len();
        // Whole milliseconds are easier to read, and let events of simulated nodes coincide.
        let unit = if self.scales.is_cheap && self.tick * 2 >= MILLISECOND { 1_000 } else { 1 };
        for (at, mut chain) in self.chains {
            if let When::At(time) = &mut chain[0].when {
                *time = Time(at.0.next_multiple_of(unit));
            }
            for step in &mut chain {
                if let When::On(Anchor::Acked(index) | Anchor::Answered(index), _) = &mut step.when
                {
                    *index += steps.len();
                }
            }
            steps.append(&mut chain);
        }
        let routing = (self.scales.focus, self.source.operations.is_read);
        route_requests(&mut steps[first_new..], routing, self.shape.nodes);
        // The steps of a succession fit only the run that the generator has watched.
        if !self.episodes.contains(&succession::NAME) {
            let aim = Aim {
                moves_requests: self.scales.focus.routing == Routing::AnyNode,
                // Names are easier to read, so a search with many cases tries them first.
                has_numbers: !self.scales.is_cheap || self.stage == Stage::Late,
            };
            aim_at_groups(&mut steps[first_new..], self.shape, aim, &mut self.draws);
        }
        let mut case = Case {
            unique: Some(self.workload.unique),
            sightings: self.sightings,
            ..Case::new(schedule, "requests alone")
        };
        if !self.episodes.is_empty() {
            case.episodes = self.episodes;
        }
        case
    }

    /// Whether most nodes are down or paused, so that requests would show little.
    fn lacks_majority(&self) -> bool {
        2 * self.open.iter().filter(|outage| outage.is_down).count() as u32 > self.shape.nodes
    }

    /// Lets no time pass, or a short time, or about a timeout.
    pub(crate) fn wait(&mut self) {
        let length = match self.draws.weighted(&[3, 3, 4]) {
            0 => return,
            1 => self.draw_delay(),
            _ => self.draw_long(),
        };
        if self.lacks_majority() && self.draws.chance(3, 4) {
            self.now = self.now + length;
        } else {
            self.let_time_pass(length);
        }
    }

    /// Lets the time for a few messages pass, without any request.
    pub(crate) fn pause_briefly(&mut self) {
        self.now = self.now + self.scales.pace().soon;
    }

    /// A time between the start of this walk and now.
    fn draw_time_so_far(&mut self) -> Time {
        self.start + self.draw_within(self.now.since(self.start))
    }

    /// Each time up to this one has the same chance.
    fn draw_within(&mut self, most: Duration) -> Duration {
        let ticks = micros(most) / micros(self.tick);
        Duration::from_micros(self.draws.between(0, ticks) * micros(self.tick))
    }

    fn draw_short(&mut self, most: Duration) -> Duration {
        Duration::from_micros(spread(&mut self.draws, micros(self.tick), micros(most)))
    }

    /// A timeout was measured once, and is often random itself.
    fn draw_long(&mut self) -> Duration {
        let timeout = micros(self.timeout);
        Duration::from_micros(round(self.draws.between(timeout / 2, timeout * 5 / 2)))
    }

    /// The time by which something is late: just noticeable, or up to a timeout.
    fn draw_delay(&mut self) -> Duration {
        let least = if self.draws.chance(1, 2) { self.timeout / 16 } else { self.tick * 10 };
        Duration::from_micros(spread(&mut self.draws, micros(least), micros(self.timeout)))
    }

    fn add_fault(&mut self, at: Time, fault: Fault) {
        if self.now > self.start + self.timeout * LONG_PERIODS_MAX {
            self.shorten_timeout();
        }
        self.track_members(&fault, None);
        self.chains.push((at, vec![Step { when: When::At(at), action: Action::Fault(fault) }]));
    }
}
