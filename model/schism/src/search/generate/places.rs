//! Learns from the runs of a search where faults can be placed, and generates cases with a fault there.
//!
//! A *place* is a moment at which a node did a kind of thing. Runs repeat, so a case with the same steps up to
//! that moment reaches it again. Rare kinds and those that were tried least come first.

use super::Shape;
use super::episodes::Walk;
use super::script::{allows_down, hits_any_node, outage};
use crate::fault::{DiskCall, DiskFault, Fault, FaultKind, FileCall, FilePattern, FilePoint};
use crate::fault::{KeptData, KeptPages, Seen, Target};
use crate::id::NodeId;
use crate::schedule::{Action, Schedule};
use crate::seed::Draws;
use crate::sighting::Sighting;
use crate::time::Time;
use crate::trace::StepRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Maximum numbers of kinds, and of places for each.
const KINDS_MAX: usize = 4_096;
const PLACES_MAX: usize = 6;
/// A case with more steps, or with higher values, is not continued. Loads write values from 100,000 on.
const STEPS_MAX: usize = 400;
const UNIQUE_MAX: u64 = 90_000;

/// A case that has run.
pub(crate) struct PastCase<Op> {
    pub schedule: Schedule<Op>,
    pub steps: Vec<StepRecord>,
    /// None of its requests has a higher value.
    pub unique: u64,
    /// Identifies its set-up. A case is cheaper if it has the same as the cases before it.
    pub cluster: u64,
}

struct Place<Op> {
    case: Arc<PastCase<Op>>,
    what: Seen,
    node: NodeId,
    at: Time,
    state: u64,
    tries: u64,
}

struct Kind<Op> {
    /// The number of cases before the first one that showed it, and of those that showed it.
    first_case: u64,
    cases: u64,
    tries: u64,
    places: Vec<Place<Op>>,
}

/// The places that a search knows.
pub(crate) struct Places<Op> {
    kinds: BTreeMap<Seen, Kind<Op>>,
    cases: u64,
    /// The latest set-up, and the node that seems to lead it.
    hub: Option<(u64, NodeId)>,
}

/// A fault at an operation on a file.
#[derive(Clone, Copy)]
enum FileFault {
    /// Holds whether the operation still happens, and what a power loss keeps.
    Outage(bool, Option<KeptData>),
    Error(DiskCall),
}

/// The faults that are tried at each kind of operation in turn, the most telling first.
fn file_faults(call: FileCall, shape: &Shape, draws: &mut Draws) -> Vec<FileFault> {
    use FileFault::{Error, Outage};
    let (before, after, crash) = (false, true, None);
    let nothing = Some(KeptData::Percent(0));
    let part = Some(KeptData::Percent(draws.between(50, 95) as u8));
    let pages = |mask, every| KeptPages::new(mask, every).map(KeptData::Pages);
    // Pages come with all changes of names, so the last selection keeps names without data.
    let [first, later, names] = [pages(1, 64), pages(!1, 64), pages(1 << 63, 64)];
    let mut faults = match call {
        FileCall::Syncs => vec![
            Outage(after, nothing),
            Outage(before, part),
            Outage(before, later),
            Outage(before, first),
            Error(DiskCall::Sync),
            Outage(before, crash),
            Outage(before, nothing),
        ],
        FileCall::Writes => vec![
            Outage(after, part),
            Outage(before, crash),
            Error(DiskCall::Write),
            Outage(after, first),
            Outage(after, later),
        ],
        _ => vec![
            Outage(after, names),
            Outage(before, crash),
            Outage(after, crash),
            Outage(after, nothing),
        ],
    };
    faults.retain(|fault| match fault {
        Outage(_, None) => hits_any_node(shape, FaultKind::Crashes),
        Outage(..) => hits_any_node(shape, FaultKind::PowerLoss),
        Error(_) => hits_any_node(shape, FaultKind::DiskErrors),
    });
    faults
}

/// Messages to different nodes are of one kind.
fn kind_of(what: &Seen) -> Seen {
    match what {
        Seen::Message(size, _) => Seen::Message(*size, NodeId(1)),
        other => other.clone(),
    }
}

/// The one node that has sent messages to the most others before the first fault.
fn find_hub<Op>(case: &PastCase<Op>, sightings: &[Sighting]) -> Option<NodeId> {
    let steps = case.schedule.steps.iter().zip(&case.steps);
    let faults = steps.filter(|(step, _)| matches!(step.action, Action::Fault(_)));
    let first_fault = faults.filter_map(|(_, record)| record.ran_at).map(|at| at.time).min()?;
    let mut receivers: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
    for sighting in sightings.iter().filter(|it| it.at.is_some_and(|at| at < first_fault)) {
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
        let is_old = |other: &Place<Op>| other.case.cluster != place.case.cluster;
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
    fn weight(&self, what: &Seen, cases: u64, cluster: u64) -> u64 {
        let rarity = match what {
            // Each place in the code is reported only once.
            Seen::Code(_) => 1 + self.first_case,
            _ => (4 * cases / self.cases).isqrt(),
        };
        let is_cheap = self.places.iter().any(|place| place.case.cluster == cluster);
        1 + 1_000 * rarity * if is_cheap { 3 } else { 1 } / (1 + self.tries).pow(2)
    }
}

impl<Op: Clone> Places<Op> {
    pub(crate) const fn new() -> Places<Op> {
        Places { kinds: BTreeMap::new(), cases: 0, hub: None }
    }

    /// Adds the sightings of the next case. Those of code must be new ones.
    pub(crate) fn add(&mut self, case: &Arc<PastCase<Op>>, sightings: Vec<Sighting>) {
        self.cases += 1;
        self.hub = find_hub(case, &sightings).map(|hub| (case.cluster, hub)).or(self.hub);
        if case.schedule.steps.len() > STEPS_MAX || case.unique > UNIQUE_MAX {
            return;
        }
        let (mut counted, mut events_with_code) = (BTreeSet::new(), BTreeSet::new());
        for Sighting { what, node, at, state } in sightings {
            let (Some(at), key) = (at, kind_of(&what)) else { continue };
            let is_repeated = matches!(what, Seen::Code(_)) && !events_with_code.insert((node, at));
            if is_repeated || self.kinds.len() == KINDS_MAX && !self.kinds.contains_key(&key) {
                continue;
            }
            let new =
                || Kind { first_case: self.cases - 1, cases: 0, tries: 0, places: Vec::new() };
            let kind = self.kinds.entry(key.clone()).or_insert_with(new);
            kind.cases += u64::from(counted.insert(key));
            kind.add(Place { case: Arc::clone(case), what, node, at, state, tries: 0 });
        }
    }

    /// The node that seems to lead a new cluster with this set-up.
    pub(crate) fn hub(&self, cluster: u64) -> Option<NodeId> {
        self.hub.filter(|(known, _)| *known == cluster).map(|(_, hub)| hub)
    }

    /// At most this number of the cases that have places, those with the latest kinds first.
    pub(crate) fn unusual_cases(&self, count: usize) -> Vec<&Schedule<Op>> {
        let mut kinds: Vec<&Kind<Op>> = self.kinds.values().collect();
        kinds.sort_by_key(|kind| std::cmp::Reverse(kind.first_case));
        kinds.dedup_by_key(|kind| kind.first_case);
        kinds
            .iter()
            .filter_map(|kind| Some(&kind.places.first()?.case.schedule))
            .take(count)
            .collect()
    }

    /// Draws a place, and returns it with the number of earlier tries of its kind.
    fn draw(
        &mut self,
        shape: &Shape,
        cluster: u64,
        draws: &mut Draws,
    ) -> Option<(&Place<Op>, u64)> {
        let class_of = |what: &Seen| match what {
            Seen::File(..) => 0,
            Seen::Code(_) => 1,
            Seen::Log(_) => 2,
            Seen::Message(..) => 3,
            Seen::Timer(_) => 4,
        };
        let mut classes = [0; 5];
        for (what, kind) in &self.kinds {
            let weight = match what {
                Seen::File(call, _) => match file_faults(*call, shape, draws).len() as u64 {
                    0 => 1,
                    faults if kind.tries < faults => 12,
                    _ => 4,
                },
                Seen::Code(_) | Seen::Message(..) => 3,
                Seen::Log(_) | Seen::Timer(_) => 2,
            };
            classes[class_of(what)] = classes[class_of(what)].max(weight);
        }
        let class = (classes != [0; 5]).then(|| draws.weighted(&classes))?;
        let weight = |(what, kind): (&Seen, &Kind<Op>)| {
            if class_of(what) == class { kind.weight(what, self.cases, cluster) } else { 0 }
        };
        let weights: Vec<u64> = self.kinds.iter().map(weight).collect();
        let kind = self.kinds.values_mut().nth(draws.weighted(&weights))?;
        let places = kind.places.iter_mut();
        let place =
            places.min_by_key(|it| (it.tries + u64::from(it.case.cluster != cluster), it.at))?;
        (place.tries, kind.tries) = (place.tries + 1, kind.tries + 1);
        Some((place, kind.tries - 1))
    }

    /// Generates a case that repeats an earlier one up to a place, and then walks on from a fault there. Also returns
    /// the earlier case. `None` if no place is known.
    pub(crate) fn continue_case(
        &mut self,
        mut walk: Walk<'_, Op>,
        shape: &Shape,
        cluster: u64,
    ) -> Option<(Schedule<Op>, Arc<PastCase<Op>>)> {
        let (place, tries) = self.draw(shape, cluster, &mut walk.draws)?;
        let (case, node) = (&place.case, place.node);
        let has_run = |record: &StepRecord| record.ran_at.is_some_and(|at| at.time <= place.at);
        let mut schedule =
            case.schedule.filter_steps(&case.steps.iter().map(has_run).collect::<Vec<_>>());
        let kept =
            case.schedule.steps.iter().zip(&case.steps).filter(|(_, record)| has_run(record));
        walk.resume(kept.map(|(step, record)| (step, record.node)), (node, place.at), case.unique);
        let faults = match place.what {
            Seen::File(call, _) => file_faults(call, shape, &mut walk.draws),
            _ => Vec::new(),
        };
        let fault = faults.get(tries as usize % faults.len().max(1)).copied();
        match (&place.what, fault) {
            (Seen::File(call, name), Some(fault)) => {
                let point =
                    |is_after| FilePoint { is_after, call: *call, files: FilePattern::new(name) };
                begin_at_file(&mut walk, shape, node, fault, point);
            }
            (Seen::Message(_, to), _) if walk.draws.chance(2, 3) => {
                hit_message(&mut walk, shape, node, *to);
            }
            (Seen::Timer(_), _) => walk.meet_timer(),
            // The state itself may be what is rare.
            _ if walk.draws.chance(1, 4) => {}
            _ => walk.begin_any(),
        }
        walk.wait();
        let eighths = match fault {
            None => 1,
            Some(FileFault::Outage(_, None | Some(KeptData::Percent(0)))) => 4,
            // The node may now have a part of a record, and the others would hide what follows from that.
            Some(_) => 7,
        };
        let hands_over = walk.draws.chance(eighths, 8);
        if hands_over {
            walk.depend_on_centre();
        }
        let changes = if hands_over { 0 } else { walk.draws.between(1, 4) };
        walk.walk(changes);
        walk.add_to(&mut schedule.steps);
        Some((schedule, Arc::clone(case)))
    }
}

fn begin_at_file<Op: Clone>(
    walk: &mut Walk<'_, Op>,
    shape: &Shape,
    id: NodeId,
    fault: FileFault,
    point: impl Fn(bool) -> FilePoint,
) {
    let node = Target::Node(id);
    match fault {
        FileFault::Error(call) => {
            let kept_percent = if walk.draws.chance(1, 2) { 0 } else { 50 };
            walk.begin(vec![Fault::Disk { node, what: DiskFault::Fails { call, kept_percent } }]);
        }
        FileFault::Outage(is_after, kept) => {
            // Otherwise the other nodes hide what this one loses.
            let hits_all = allows_down(shape, shape.nodes) && walk.draws.chance(1, 4);
            let kind = if kept.is_some() { FaultKind::PowerLoss } else { FaultKind::Crashes };
            let others = (1..=shape.nodes).map(NodeId).filter(|other| hits_all && *other != id);
            let others = others.map(|other| outage(kind, other.into())).collect();
            walk.begin_together(Fault::AtFile { node, point: point(is_after), kept }, others);
        }
    }
}

/// Holds, loses or repeats the next messages of a link, as far as the claim allows that.
fn hit_message<Op: Clone>(walk: &mut Walk<'_, Op>, shape: &Shape, from: NodeId, to: NodeId) {
    if walk.draws.chance(1, 2) && walk.outlive_sender(from, to) {
        return;
    }
    let (from, to) = (Target::Node(from), Target::Node(to));
    let by = Duration::from_millis(super::episodes::spread(&mut walk.draws, 1, 2_000));
    let mut faults = vec![
        Fault::Hold { from: from.clone(), to: to.clone() },
        Fault::Cut { from: from.clone(), to: to.clone(), both: false },
        Fault::Delay { nth: 1, from: from.clone(), to: to.clone(), by },
        Fault::Double { nth: 1, from, to, by },
    ];
    faults.retain(|fault| fault.kind().is_some_and(|kind| hits_any_node(shape, kind)));
    match walk.draws.pick(&faults).cloned() {
        Some(fault) => walk.begin(vec![fault]),
        None => walk.begin_any(),
    }
}
