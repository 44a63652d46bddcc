//! Keeps the places that the runs of a search have shown, and draws those at which the next faults are tried.
//!
//! A *place* is a moment at which a node did a kind of thing. Runs repeat, so a case with the same steps up to
//! that moment reaches it again. Rare kinds and those that were tried least come first.

use super::case::{Parent, set_up_of};
use schism_core::fault::Seen;
use schism_core::schedule::{Action, Schedule};
use schism_history::id::NodeId;
use schism_history::seed::Draws;
use schism_history::time::Time;
use schism_recording::sighting::Sighting;
use schism_recording::trace::StepRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

/// Maximum numbers of kinds, and of places for each.
const KINDS_MAX: usize = 4_096;
const PLACES_MAX: usize = 6;
/// A case with more steps, or with higher values, is not continued. Loads write values from 100,000 on.
const STEPS_MAX: usize = 800;
const UNIQUE_MAX: u64 = 90_000;

/// A case that has run.
pub struct PastCase<Op> {
    pub schedule: Schedule<Op>,
    pub steps: Vec<StepRecord>,
    /// The name that its branches have for it.
    pub name: Parent,
    /// None of its requests has a higher value.
    pub unique: u64,
    /// See [`set_up_of`].
    set_up: u64,
}

impl<Op: Display> PastCase<Op> {
    pub(crate) fn new(
        schedule: Schedule<Op>,
        steps: Vec<StepRecord>,
        name: Parent,
    ) -> PastCase<Op> {
        let highest_number = |op: &Op| {
            let text = op.to_string();
            text.split(|letter: char| !letter.is_ascii_digit())
                .filter_map(|digits| digits.parse().ok())
                .max()
        };
        let numbers = schedule.steps.iter().filter_map(|step| match &step.action {
            Action::Request { op, .. } => highest_number(op),
            _ => None,
        });
        PastCase {
            unique: numbers.max().unwrap_or(0),
            set_up: set_up_of(&schedule),
            schedule,
            steps,
            name,
        }
    }
}

/// A moment in a case.
pub struct Place<Op> {
    pub case: Arc<PastCase<Op>>,
    pub what: Seen,
    pub node: NodeId,
    pub at: Time,
    pub state: u64,
    pub tries: u64,
}

impl<Op> Clone for Place<Op> {
    fn clone(&self) -> Place<Op> {
        Place { case: Arc::clone(&self.case), what: self.what.clone(), ..*self }
    }
}

/// How often a kind of place was seen and tried.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct KindCounts {
    /// The number of cases of its search before the first one that showed it.
    pub first_case: u64,
    /// The number of cases that showed it, and of all cases before this search.
    pub cases: u64,
    pub earlier_cases: u64,
    /// The number of branches at its places, and of those that failed.
    pub tries: u64,
    pub failures: u64,
}

struct Kind<Op> {
    counts: KindCounts,
    places: Vec<Place<Op>>,
}

/// The places that a search knows.
pub struct Places<Op> {
    kinds: BTreeMap<Seen, Kind<Op>>,
    cases: u64,
    /// The number of kinds that are abstract states. They have a limit of their own.
    states: usize,
}

const fn is_state(what: &Seen) -> bool {
    matches!(what, Seen::State(..) | Seen::Rivals(..))
}

/// Messages to different nodes are of one kind, and so are states with different leaders.
pub(crate) fn kind_of(what: &Seen) -> Seen {
    match what {
        Seen::Message(size, _) => Seen::Message(*size, NodeId(1)),
        Seen::Reply(kind) => Seen::Reply(schism_core::fault::ReplyKind {
            caller: kind.caller.and(Some(NodeId(1))),
            ..kind.clone()
        }),
        Seen::State(digest, _) => Seen::State(*digest, None),
        Seen::Rivals(digest, _) => Seen::Rivals(*digest, NodeId(1)),
        other => other.clone(),
    }
}

/// The *hub* of a run: its first leader, or else the one node that has sent messages to the most others before the first
/// fault, and so seems to lead.
pub fn find_hub<Op>(
    schedule: &Schedule<Op>,
    steps: &[StepRecord],
    sightings: &[Sighting],
) -> Option<NodeId> {
    for sighting in sightings.iter().filter(|it| it.at == Some(Time::ZERO)) {
        if let Seen::State(_, leader @ Some(_)) = sighting.what {
            return leader;
        }
    }
    let steps = schedule.steps.iter().zip(steps);
    let faults =
        steps.filter(|(step, _)| matches!(&step.action, Action::Fault(it) if it.kind().is_some()));
    let first_fault = faults.filter_map(|(_, record)| record.ran_at).map(|at| at.time).min();
    let is_early = |at: Time| first_fault.is_none_or(|fault| at < fault);
    let mut receivers: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
    for sighting in sightings.iter().filter(|it| it.at.is_some_and(is_early)) {
        if let Seen::Message(_, to) = sighting.what {
            receivers.entry(sighting.node).or_default().insert(to);
        }
    }
    let most = receivers.values().map(BTreeSet::len).max()?;
    receivers.retain(|_, receivers| receivers.len() == most);
    receivers.pop_first().filter(|_| receivers.is_empty()).map(|(hub, _)| hub)
}

impl<Op> Kind<Op> {
    /// Keeps places in different states of the cluster, and prefers those of the latest set-up.
    fn add(&mut self, place: Place<Op>) {
        let is_full = self.places.len() == PLACES_MAX;
        let is_old = |other: &Place<Op>| other.case.set_up != place.case.set_up;
        match self.places.iter_mut().find(|other| other.state == place.state) {
            Some(other) if is_old(other) || other.tries > 1 => *other = place,
            Some(_) => {}
            None if is_full => {
                let worst = self.places.iter_mut().max_by_key(|other| (is_old(other), other.tries));
                if let Some(worst) = worst.filter(|other| is_old(other) || other.tries > 0) {
                    *worst = place;
                }
            }
            None => self.places.push(place),
        }
    }

    /// The share of the faults that this kind gets among those of its class.
    fn weight(&self, what: &Seen, cases: u64, set_up: u64) -> u64 {
        let KindCounts { first_case, cases: own_cases, earlier_cases, tries, failures } =
            self.counts;
        let rarity = match what {
            // Each place in the code is reported only once.
            Seen::Code(_) => 1 + first_case,
            _ => (4 * (earlier_cases + cases) / own_cases.max(1)).isqrt(),
        };
        let is_cheap = self.places.iter().any(|place| place.case.set_up == set_up);
        // A search that goes on after a failure looks for other ones.
        1 + 1_000 * rarity * if is_cheap { 3 } else { 1 }
            / (1 + tries + 4 * failures).saturating_pow(2)
    }
}

impl<Op> Default for Places<Op> {
    fn default() -> Places<Op> {
        Places { kinds: BTreeMap::new(), cases: 0, states: 0 }
    }
}

impl<Op> Places<Op> {
    /// The number of kinds.
    fn len(&self) -> usize {
        self.kinds.len()
    }

    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty()
    }

    /// `None` if there is no room for a new kind.
    fn kind(&mut self, key: Seen, counts: KindCounts) -> Option<&mut Kind<Op>> {
        let is_new = !self.kinds.contains_key(&key);
        let used = if is_state(&key) { self.states } else { self.len() - self.states };
        let has_room = used < KINDS_MAX || !is_new;
        self.states += usize::from(has_room && is_new && is_state(&key));
        has_room.then(|| self.kinds.entry(key).or_insert(Kind { counts, places: Vec::new() }))
    }

    /// Adds the sightings of the next case, and returns the first place of each new kind. Those of code must be new ones.
    pub(crate) fn add(
        &mut self,
        case: &Arc<PastCase<Op>>,
        sightings: Vec<Sighting>,
    ) -> Vec<Place<Op>> {
        let (mut firsts, new) =
            (Vec::new(), KindCounts { first_case: self.cases, ..KindCounts::default() });
        self.cases += 1;
        if case.schedule.steps.len() > STEPS_MAX || case.unique > UNIQUE_MAX {
            return firsts;
        }
        let (mut counted, mut events_with_code) = (BTreeSet::new(), BTreeSet::new());
        for Sighting { what, node, at, state } in sightings {
            let (Some(at), key) = (at, kind_of(&what)) else { continue };
            let is_repeated = matches!(what, Seen::Code(_)) && !events_with_code.insert((node, at));
            if !is_repeated && let Some(kind) = self.kind(key.clone(), new) {
                kind.counts.cases += u64::from(counted.insert(key));
                let place = Place { case: Arc::clone(case), what, node, at, state, tries: 0 };
                firsts.extend(kind.places.is_empty().then(|| place.clone()));
                kind.add(place);
            }
        }
        firsts
    }

    /// Adds a place of an earlier search. Shards try the same faults first, so their tries do not add up.
    pub(crate) fn add_earlier(&mut self, place: Place<Op>, counts: KindCounts) {
        if let Some(kind) = self.kind(kind_of(&place.what), counts) {
            kind.counts.tries = kind.counts.tries.max(counts.tries);
            kind.counts.failures = kind.counts.failures.max(counts.failures);
            kind.add(place);
        }
    }

    /// Notes that a branch at this kind of place has failed.
    pub(crate) fn count_failure(&mut self, kind: &Seen) {
        self.kinds.get_mut(kind).into_iter().for_each(|kind| kind.counts.failures += 1);
    }

    /// The places of each kind with its counts for a later search: operations on files first, and then the latest kinds.
    pub(crate) fn by_value(&self) -> Vec<(&[Place<Op>], KindCounts)> {
        // Abstract states are numerous, and would displace all other kinds.
        let mut kinds: Vec<(&Seen, &Kind<Op>)> =
            self.kinds.iter().filter(|(what, _)| !is_state(what)).collect();
        kinds.sort_by_key(|(what, kind)| {
            (class_of(what) > FILES, std::cmp::Reverse(kind.counts.first_case))
        });
        let counts = |counts: KindCounts| KindCounts {
            earlier_cases: counts.earlier_cases + self.cases,
            ..counts
        };
        kinds.into_iter().map(|(_, kind)| (&kind.places[..], counts(kind.counts))).collect()
    }

    /// Draws one of the places that are wanted, and returns it with the number of earlier tries of its kind. `faults`
    /// gives the number of faults that a kind gets in turn.
    pub(crate) fn draw(
        &mut self,
        is_wanted: impl Fn(&Place<Op>) -> bool,
        faults: impl Fn(&Seen) -> u64,
        set_up: u64,
        draws: &mut Draws,
    ) -> Option<(Place<Op>, u64)> {
        let is_possible = |kind: &Kind<Op>| kind.places.iter().any(&is_wanted);
        let mut classes = [0; CLASSES];
        for (what, kind) in self.kinds.iter().filter(|(_, kind)| is_possible(kind)) {
            let weight = match (what, faults(what)) {
                (Seen::Pages(..), faults) if kind.counts.tries < faults => 48,
                (Seen::Pages(..), _) | (Seen::Cut(_), 0) => 0,
                (Seen::Cut(_), _) if kind.counts.tries < CUT_TRIES => 48,
                (Seen::Cut(_), _) => 4,
                (Seen::Reply(reply), _) if reply.caller.is_some() && kind.counts.tries < 2 => 4,
                (Seen::Reply(_), _) if kind.counts.tries < 2 => 2,
                (Seen::Reply(_), _) | (Seen::File(..), 0) => 1,

                (Seen::Rivals(..), _) => 1 + u64::from(kind.counts.tries == 0),
                (Seen::File(..), faults) if kind.counts.tries < faults => 20,
                (Seen::File(..), _) => 6,
                (Seen::Code(_) | Seen::Message(..) | Seen::State(..), _) => 3,
                (Seen::Log(_) | Seen::Timer(_), _) => 2,
            };
            classes[class_of(what)] = classes[class_of(what)].max(weight);
        }
        let class = (classes != [0; CLASSES]).then(|| draws.weighted(&classes))?;
        let weight = |(what, kind): (&Seen, &Kind<Op>)| {
            let is_spent = matches!(what, Seen::Pages(..)) && kind.counts.tries >= faults(what);
            let is_drawn = class_of(what) == class && is_possible(kind) && !is_spent;
            if is_drawn { kind.weight(what, self.cases, set_up) } else { 0 }
        };
        let weights: Vec<u64> = self.kinds.iter().map(weight).collect();
        let kind = self.kinds.values_mut().nth(draws.weighted(&weights))?;
        let places = kind.places.iter_mut().filter(|place| is_wanted(place));
        let place =
            places.min_by_key(|it| (it.tries + u64::from(it.case.set_up != set_up), it.at))?;
        (place.tries, kind.counts.tries) = (place.tries + 1, kind.counts.tries + 1);
        Some((place.clone(), kind.counts.tries - 1))
    }
}

/// The effect of a torn cut depends on the data, so it comes first until it was tried at this number of places.
const CUT_TRIES: u64 = 8;

const CLASSES: usize = 9;
/// The last class with operations on files.
const FILES: usize = 1;

/// The kinds of one class share its part of the branches.
const fn class_of(what: &Seen) -> usize {
    match what {
        Seen::Pages(..) | Seen::Cut(_) => 0,
        Seen::File(..) => FILES,
        Seen::Code(_) => 2,
        Seen::Log(_) => 3,
        Seen::Message(..) => 4,
        Seen::Timer(_) => 5,
        Seen::Reply(_) => 6,
        Seen::State(..) => 8,
        Seen::Rivals(..) => 7,
    }
}
